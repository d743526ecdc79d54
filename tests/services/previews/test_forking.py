"""The prepared parent of the decoders, and what its children inherit."""

import os
import signal
from io import BytesIO
from pathlib import Path

import msgspec
from PIL import ExifTags, Image
from twisted.internet.defer import CancelledError, Deferred
from twisted.trial.unittest import TestCase

from penncloud.platform.children.confinement import missing_mechanisms
from penncloud.platform.children.fork_client import KILL_S
from penncloud.platform.children.supervisor import ProcessExit
from penncloud.services.previews.renderer import Forker, Renderer, RenderingFailed
from tests.services.previews.watching_reactor import WatchingReactor, once, until


class ForkingTests(TestCase):
    def setUp(self):
        self.reactor = WatchingReactor(self)

    def render(self, content):
        return Deferred.fromCoroutine(Renderer(self.reactor).render("ann", "sizes", "", content))

    async def check_rendering(self):
        self.assertEqual(await self.render(once(b"[]\n")), b"\x90")

    async def waiting_child(self):
        """Return the pid of a new child, a function that ends its input, and its result."""
        known = set(self.reactor.children()) if self.reactor.parents else set()
        rest = Deferred()

        async def content():
            yield b"[]"
            yield await rest

        result = self.render(content())
        (pid,) = await until(lambda: set(self.reactor.children()) - known)
        # This is the last of its limits.
        await until(
            lambda: "unlimited" not in Path(f"/proc/{pid}/limits").read_text().split("\n")[1]
        )
        return pid, lambda: rest.callback(b"\n"), result

    async def test_one_parent_starts_on_demand_and_serves_all_renderers(self):
        Renderer(self.reactor)
        self.assertEqual(self.reactor.parents, [])
        for _ in range(3):
            await self.check_rendering()
        self.assertEqual((len(self.reactor.parents), self.reactor.children()), (1, []))

    async def test_child_reads_when_a_photo_was_taken(self):
        """It cannot import anything, which `strptime` does at its first call."""
        exif, photo = Image.Exif(), BytesIO()
        exif.get_ifd(ExifTags.IFD.Exif)[ExifTags.Base.DateTimeOriginal] = "1970:01:02 00:01:05"
        Image.new("RGB", (6, 4)).save(photo, "JPEG", exif=exif)
        answer = await self.render(once(b"[%d]\n%b" % (photo.tell(), photo.getvalue())))
        self.assertEqual(msgspec.msgpack.decode(answer), [[[6, 4], 86_465]])

    async def test_child_has_only_its_own_pipes_and_no_secrets(self):
        os.environ["FORKING_TEST_SECRET"] = "1"
        self.addCleanup(os.environ.pop, "FORKING_TEST_SECRET")
        children = [await self.waiting_child(), await self.waiting_child()]
        files = [
            os.readlink(each) for pid, *_ in children for each in Path(f"/proc/{pid}/fd").iterdir()
        ]
        variables = Path(f"/proc/{children[0][0]}/environ").read_bytes()
        for _, finish, result in children:
            finish()
            await result
        self.assertEqual([each.partition(":")[0] for each in set(files)], ["pipe"] * 6)
        self.assertNotIn(b"FORKING_TEST_SECRET", variables)

    async def test_child_is_confined(self):
        child = Forker(self.reactor).fork("text")
        await child.send(b'"/a.txt"\n', once(b"word " * 150_000))
        (pid,) = self.reactor.children()
        statuses, receive = [], child.childDataReceived

        def look(name, data):
            # The result is larger than the pipe, so the child is still writing.
            statuses[:] = statuses or [Path(f"/proc/{pid}/status").read_text()]
            receive(name, data)

        child.childDataReceived = look
        self.assertEqual((await child.wait()).exit_code, 0)
        self.assertRegex(statuses[0], r"NoNewPrivs:\s1\nSeccomp:\s2")

    if missing_mechanisms():
        test_child_is_confined.skip = "this system lacks Landlock or seccomp"

    async def test_dead_parent_ends_its_children_and_is_replaced(self):
        pid, finish, result = await self.waiting_child()
        os.kill(pid, signal.SIGSTOP)
        finish()
        await self.reactor.kill_parents()
        await self.assertFailure(result, RenderingFailed)
        await self.check_rendering()

    async def test_child_that_hangs_is_killed(self):
        pid, finish, result = await self.waiting_child()
        os.kill(pid, signal.SIGSTOP)
        finish()
        self.reactor.advance(60)
        self.assertIn("-9", str(await self.assertFailure(result, RenderingFailed)))

    async def test_cancelling_kills_only_that_child(self):
        _, _, cancelled = await self.waiting_child()
        other, finish, result = await self.waiting_child()
        cancelled.cancel()
        await self.assertFailure(cancelled, CancelledError)
        await until(lambda: self.reactor.children() == [other])
        finish()
        self.assertEqual(await result, b"\x90")

    async def test_parent_that_hangs_is_killed(self):
        child = Forker(self.reactor).fork("sizes")
        self.reactor.parents[0].signalProcess("STOP")
        child.kill()
        self.reactor.advance(KILL_S)
        self.assertEqual(await child.wait(), ProcessExit(None, None))

    async def test_parents_end_after_their_lifetime_and_lose_no_request(self):
        forker = Forker(self.reactor, lifetime_s=0.001)
        for _ in range(2):
            for child in [forker.fork("sizes") for _ in range(3)]:
                await child.send(b'""\n', once(b"[]\n"))
                self.assertEqual((await child.wait()).exit_code, 0)
        await until(self.reactor.has_no_parent)
        self.assertGreater(len(self.reactor.parents), 1)

    async def test_parent_ends_when_the_socket_of_its_frontend_is_closed(self):
        child = Forker(self.reactor).fork("sizes")
        await child.send(b'""\n', once(b"[]\n"))
        await child.wait()
        await until(self.reactor.has_no_parent)
