"""Files over real sockets: pages, actions, uploads and downloads."""

from __future__ import annotations

import json
import random
import re
from collections.abc import Callable
from typing import Any
from urllib.parse import quote

from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.internet.endpoints import HostnameEndpoint, connectProtocol
from twisted.internet.interfaces import IPushProducer
from twisted.internet.protocol import Protocol
from twisted.internet.task import deferLater
from zope.interface import implementer

from penncloud.platform.config import Http
from penncloud.services.base import blobs
from penncloud.services.base.blobs import CHUNK_BYTES
from penncloud.services.files.tree.entries import ROOT
from penncloud.store.server.space import SMALL_BYTES
from penncloud.store.table import DeleteCell, PutCell
from penncloud.web.core.body import MAX_BODIES_PER_ACCOUNT
from tests.harness.memory_table import WRITES, Request
from tests.web.files.case import Client, FilesCase
from tests.web.frontend import Answer, start_frontend

ODD_NAMES = ("a b", ";%#?&=+", "100%25", "日本語.txt", "<b>&\"'", "..x", "C:\\x", "é" * 100)


class StorageFullTests(FilesCase):
    """Disk space is low: large values are refused."""

    async def test_people_can_log_in_and_delete(self) -> None:
        """Uploads get 507 and the reason. Logging in and deleting files work."""
        await self.client.put("old", b"x" * CHUNK_BYTES)
        self.table.accepted_bytes = SMALL_BYTES
        refused = await self.client.put("new", b"x" * CHUNK_BYTES)
        self.assertEqual(refused.status, 507)
        self.assertIn("Storage is full", json.loads(refused.body)["error"])
        browser = self.frontend.browser()
        self.assertEqual((await browser.log_in("ann")).status, 303)
        client = Client(browser)
        gone = await client.post("/file/delete", {"folder": ROOT, "items": [{"name": "old"}]})
        self.assertEqual(gone.status, 200)
        self.assertEqual(await client.entries(), {})


class Pages(FilesCase):
    async def test_one_user_leaves_room_for_others(self) -> None:
        """However many uploads of one user are in progress, another's is accepted."""
        data = bytes(100_000)
        other = self.frontend.browser()
        await other.sign_up("bob")
        self.table.hold = lambda row: row == b"files/ann"
        running = [
            Deferred.fromCoroutine(self.client.put(f"{number}", data))
            for number in range(MAX_BODIES_PER_ACCOUNT)
        ]
        while len(self.table.held) < MAX_BODIES_PER_ACCOUNT:
            await deferLater(reactor, 0, lambda: None)
        self.assertEqual((await self.client.put("one more", data)).status, 503)
        self.assertEqual((await Client(other).put("f", data)).status, 201)
        self.table.hold = lambda row: False
        self.table.release(len(self.table.held))
        for each in running:
            self.assertEqual((await each).status, 201)
        self.assertEqual((await self.client.put("one more", data)).status, 201)

    async def test_login_first(self) -> None:
        """All routes require a login."""
        stranger = self.frontend.browser()
        page = await stranger.get("/files/", accept="text/html")
        self.assertEqual((page.status, page.header("location")[:6]), (303, "/login"))
        self.assertEqual((await Client(stranger).put("f", b"x")).status, 401)
        self.assertEqual((await Client(stranger).get("/file/list", folder=ROOT)).status, 401)

    async def test_odd_names(self) -> None:
        """Every name appears escaped in the page, and its address leads to it."""
        for name in ODD_NAMES:
            folder = await self.client.folder(name)
            self.assertEqual((await self.client.put(name, name.encode(), folder)).status, 201)
        page = await self.browser.get("/files/", accept="text/html")
        self.assertNotIn("<b>", page.text)
        for name, entry in (await self.client.entries()).items():
            self.assertEqual(entry["url"], "/files/" + quote(name, safe=""))
            self.assertIn(f'href="{entry["url"]}?', page.text)
            inside = await self.browser.get(entry["url"], accept="text/html")
            self.assertEqual(inside.status, 200, name)
            [file] = (await self.client.entries(entry["id"])).values()
            content = await self.browser.get(file["url"])
            self.assertEqual(content.body, name.encode())

    async def test_unknown_paths(self) -> None:
        """The response is 404, also for paths below files and for ".."."""
        await self.client.put("f", b"x")
        for path in ("/files/x", "/files/f/", "/files/f/x", "/files/..%2ff", "/files/%2e%2e/f"):
            self.assertEqual((await self.browser.get(path)).status, 404, path)
        self.assertEqual((await self.browser.get("/files/%00")).status, 400)
        self.assertEqual((await self.client.get("/file/list", folder="../x")).status, 404)
        self.assertEqual((await self.client.get("/file/list", folder=ROOT, limit=0)).status, 400)
        self.assertEqual((await self.client.get("/file/list", folder=ROOT, cursor="é")).status, 404)

    async def test_long_folders_come_in_pages(self) -> None:
        """The page has the first entries and a way to the next ones, with and without scripts."""
        for number in range(450):
            answer = await self.client.put(f"{number:04}", b"")
            self.assertEqual(answer.status, 201)
        page = await self.browser.get("/files/", accept="text/html")
        self.assertIn('data-name="0199"', page.text)
        self.assertNotIn('data-name="0200"', page.text)
        cursor = page.text.partition("?from=")[2].partition('"')[0]
        following = await self.browser.get(f"/files/?from={cursor}", accept="text/html")
        self.assertIn('data-name="0200"', following.text)

    async def test_administrators_see_only_their_own_files(self) -> None:
        await self.client.put("f", b"x")
        other = self.frontend.browser()
        await other.sign_up("bob")
        self.assertEqual((await other.get("/files/f")).status, 404)


class Actions(FilesCase):
    async def test_csrf(self) -> None:
        for path in (
            "/file/folder",
            "/file/rename",
            "/file/move",
            "/file/delete",
            "/file/selection",
        ):
            answer = await self.client.post(path, {"folder": ROOT, "name": "x"}, csrf="wrong")
            self.assertEqual(answer.status, 403, path)
        self.browser.csrf = "wrong"
        self.assertEqual((await self.client.put("f", b"x")).status, 403)
        self.assertEqual(self.table.chunk_rows(), [])

    async def test_folders(self) -> None:
        """Create, rename, move and delete. Conflicts have the existing entry in the response."""
        a = await self.client.folder("a")
        b = await self.client.folder("b")
        taken = await self.client.post("/file/folder", {"folder": ROOT, "name": "a"})
        self.assertEqual(taken.status, 409)
        self.assertEqual(json.loads(taken.body)["reason"], "taken")
        await self.client.put("f", b"x", a)
        moved = await self.client.post(
            "/file/move", {"folder": ROOT, "items": [{"name": "a"}], "target": b}
        )
        self.assertEqual(json.loads(moved.body)["done"], 1)
        self.assertEqual((await self.browser.get("/files/b/a/f")).body, b"x")
        cycle = await self.client.post(
            "/file/move", {"folder": ROOT, "items": [{"name": "b"}], "target": a}
        )
        self.assertEqual(json.loads(cycle.body)["refused"][0]["reason"], "into-itself")
        renamed = await self.client.post(
            "/file/rename", {"folder": ROOT, "name": "b", "new_name": "c d"}
        )
        self.assertEqual(json.loads(renamed.body)["entry"]["url"], "/files/c%20d")
        await self.client.post("/file/delete", {"folder": ROOT, "items": [{"name": "c d"}]})
        self.assertEqual(await self.client.entries(), {})
        self.assertEqual((await self.client.put("g", b"x", a)).status, 404)

    async def test_stale_versions(self) -> None:
        """A page that is out of date cannot change newer files."""
        await self.client.put("f", b"1")
        old = (await self.client.entries())["f"]["version"]
        self.assertEqual((await self.client.put("f", b"2", replace=old)).status, 201)
        stale = [{"name": "f", "version": old}]
        for path, more in (("/file/delete", {}), ("/file/move", {"target": ROOT})):
            answer = await self.client.post(path, {"folder": ROOT, "items": stale, **more})
            self.assertEqual(json.loads(answer.body)["refused"][0]["reason"], "changed")
        answer = await self.client.post(
            "/file/rename", {"folder": ROOT, "name": "f", "version": old, "new_name": "g"}
        )
        self.assertEqual(answer.status, 409)
        self.assertEqual((await self.browser.get("/files/f")).body, b"2")

    async def test_bad_requests(self) -> None:
        """The response has a status 4xx and an explanation."""
        for path, value in (
            ("/file/folder", {"folder": ROOT, "name": "a/b"}),
            ("/file/folder", {"folder": ROOT, "name": ""}),
            ("/file/folder", {"folder": ROOT, "name": "x" * 300}),
            ("/file/folder", {"folder": 5}),
            ("/file/folder", [1]),
            ("/file/rename", {"folder": ROOT, "name": "x", "version": "-1", "new_name": "y"}),
            ("/file/delete", {"folder": ROOT}),
            ("/file/delete", {"folder": ROOT, "items": [{"name": "x"}] * 501}),
        ):
            answer = await self.client.post(path, value)
            self.assertEqual(answer.status, 400, (path, value))
            self.assertTrue(json.loads(answer.body)["error"])
        headers = {"X-CSRF-Token": self.browser.csrf, "Content-Type": "application/json"}
        nested = b'{"x":' + b"[" * 100_000
        answer = await self.browser.send("POST", "/file/folder", nested, headers)
        self.assertEqual(answer.status, 400)
        missing = await self.client.post("/file/folder", {"folder": "nope", "name": "x"})
        self.assertEqual(missing.status, 404)

    async def test_plain_forms(self) -> None:
        """Everything can be done without scripts."""
        html = {"accept": "text/html"}
        made = await self.browser.post("/file/folder", {"folder": ROOT, "name": "a b"}, **html)
        self.assertEqual((made.status, made.header("location")), (303, "/files/"))
        await self.client.put("f;x", b"x")
        version = (await self.client.entries())["f;x"]["version"]
        item = {"folder": ROOT, "item": f"{version}:f;x"}
        for doing in ("rename", "move", "copy"):
            page = await self.browser.post("/file/selection", {**item, "do": doing}, **html)
            self.assertEqual(page.status, 200)
            self.assertIn("f;x", page.text)
        moved = await self.browser.post("/file/move", {**item, "target_path": "a b"}, **html)
        self.assertEqual(moved.status, 303)
        self.assertEqual((await self.browser.get("/files/a%20b/f%3Bx")).body, b"x")
        gone = await self.browser.post("/file/delete", item, **html)
        self.assertEqual(gone.status, 409)
        self.assertIn("does not exist", gone.text)
        nothing = await self.browser.post("/file/selection", {"folder": ROOT, "do": "move"}, **html)
        self.assertEqual(nothing.status, 400)

    async def test_store_is_unavailable(self) -> None:
        """The response is 503 with Retry-After, for pages and scripts."""
        self.table.mutations_left = 0
        answer = await self.client.post("/file/folder", {"folder": ROOT, "name": "x"})
        self.assertEqual(answer.status, 503)
        self.assertTrue(answer.header("retry-after"))
        self.assertEqual((await self.client.put("f", b"x")).status, 503)
        self.table.mutations_left = None
        self.assertEqual(await self.client.entries(), {})


class Uploads(FilesCase):
    config = Http(id="http-1", port=0, max_upload_bytes=8 * CHUNK_BYTES)

    async def test_sizes(self) -> None:
        """Downloads are complete for sizes around the limits of chunks."""
        for size in (
            0,
            1,
            65536,
            CHUNK_BYTES - 1,
            CHUNK_BYTES,
            CHUNK_BYTES + 1,
            5 * CHUNK_BYTES + 7,
        ):
            data = random.Random(size).randbytes(size)
            answer = await self.client.put(f"f{size}", data, size=size)
            self.assertEqual(answer.status, 201)
            entry = json.loads(answer.body)["entry"]
            self.assertEqual(entry["size"], size)
            got = await self.browser.get(entry["url"])
            self.assertEqual(got.body, data)

    async def test_taken_names(self) -> None:
        """The response 409 has the version with which the file can be replaced."""
        await self.client.put("f.x", b"1")
        taken = await self.client.put("f.x", b"2")
        self.assertEqual(taken.status, 409)
        told = json.loads(taken.body)
        self.assertEqual((told["reason"], told["kind"]), ("taken", "file"))
        both = await self.client.put("f.x", b"3", keep="both")
        self.assertEqual(json.loads(both.body)["entry"]["name"], "f (2).x")
        self.assertEqual((await self.client.put("f.x", b"4", replace=told["version"])).status, 201)
        late = await self.client.put("f.x", b"5", replace=told["version"])
        self.assertEqual(json.loads(late.body)["reason"], "changed")
        self.assertEqual((await self.browser.get("/files/f.x")).body, b"4")
        check = await self.client.get("/file/entry", folder=ROOT, name="f.x")
        self.assertEqual(json.loads(check.body)["entry"]["size"], 1)
        check = await self.client.get("/file/entry", folder=ROOT, name="none")
        self.assertIsNone(json.loads(check.body)["entry"])

    async def test_refused_early(self) -> None:
        """Nothing is stored if the file is too large, or its folder or name is invalid."""
        self.assertEqual((await self.client.put("f", bytes(8 * CHUNK_BYTES + 1))).status, 413)
        self.assertEqual((await self.client.put("f", b"x", "nope")).status, 404)
        self.assertEqual((await self.client.put("a/b", b"x")).status, 400)
        self.assertEqual((await self.client.put("f", b"x", replace="x")).status, 400)
        self.assertEqual(self.table.chunk_rows(), [])

    async def test_incomplete(self) -> None:
        """A file that is shorter than announced does not become visible."""
        answer = await self.client.put("f", bytes(2 * CHUNK_BYTES), size=2 * CHUNK_BYTES + 1)
        self.assertEqual(answer.status, 400)
        self.assertEqual(await self.client.entries(), {})
        self.assertEqual(self.table.chunk_rows(), [])

    async def test_response_does_not_wait_for_the_cleanup(self) -> None:
        """The client gets the error before the stored data is removed."""
        held = []

        def hold_deletions(write: Request) -> Deferred[None] | None:
            if write.row.startswith(b"blob/") and isinstance(write.operations[0], DeleteCell):
                held.append(Deferred())
                return held[-1]
            return None

        self.table.before(WRITES, hold_deletions)
        answer = await self.client.put("f", bytes(2 * CHUNK_BYTES), size=3 * CHUNK_BYTES)
        self.assertEqual((answer.status, bool(held)), (400, True))

    async def test_the_store_fails_midway(self) -> None:
        """The response is 503, no file is visible, and the cleanup removes the data."""
        self.table.mutations_left = 3
        answer = await self.client.put("f", bytes(6 * CHUNK_BYTES))
        self.assertEqual(answer.status, 503)
        self.table.mutations_left = None
        self.assertEqual(await self.client.entries(), {})
        self.assertEqual(len([c for c in self.table.columns(b"files/ann") if b"pending" in c]), 1)

    async def test_a_broken_connection(self) -> None:
        """The stored data is removed."""
        raw = await self._begin_put("f", 4 * CHUNK_BYTES)
        raw.transport.write(bytes(2 * CHUNK_BYTES + 5))
        await self._until(lambda: len(self.table.chunk_rows()) == 2)
        raw.transport.abortConnection()
        await self._until(lambda: not self.table.columns(b"files/ann"))
        self.assertEqual(self.table.chunk_rows(), [])
        self.assertEqual(await self.client.entries(), {})

    async def test_memory_stays_flat(self) -> None:
        """While the store does not respond, the connection is paused and uses little memory."""
        self.patch(blobs, "_CHUNKS_PER_WRITER", 4)
        self.table.hold = lambda row: row.startswith(b"blob/")
        raw = await self._begin_put("f", 8 * CHUNK_BYTES)
        await self._until(lambda: any(each.requests for each in self.frontend.site.channels))
        [channel] = [each for each in self.frontend.site.channels if each.requests]
        body = channel.requests[0].body
        readers: Any = reactor
        # One piece at a time, because the kernel would join several into reads of varying size.
        piece = bytes(64 * 1024)
        sent = 0
        while sent < 7 * CHUNK_BYTES:
            if len(self.table.held) == 4 and channel.transport not in readers.getReaders():
                break
            if body.received_bytes == sent:
                raw.transport.write(piece)
                sent += len(piece)
            await self._turn()
        sender = _Sender(raw, 8 * CHUNK_BYTES - sent)
        # Four chunks wait for the store and the next one is being filled.
        self.assertLessEqual(body.received_bytes, 5 * CHUNK_BYTES + 512 * 1024)
        self.assertEqual(len(self.table.held), 4)
        while not raw.received:
            if self.table.held:
                self.table.release()
            await self._turn()
        self.assertIn(b"201 Created", raw.received)
        self.assertEqual(self.table.max_held, 4)
        self.assertEqual(sender.left, 0)
        self.table.hold = lambda row: False
        self.assertEqual((await self.client.entries())["f"]["size"], 8 * CHUNK_BYTES)
        raw.transport.loseConnection()

    async def test_sent_again(self) -> None:
        """After a lost response, another frontend responds with the file of the first upload."""
        upload = "0123456789abcdef"
        await self.client.put("f", b"old")
        self.table.mutations_left, self.table.loses_responses = 0, True
        lost = await self.client.put("f", b"new", keep="both", upload=upload)
        self.assertEqual(lost.status, 503)
        self.table.mutations_left = None
        other = start_frontend(reactor, table=self.table, config=self.config)
        self.addCleanup(lambda: Deferred.fromCoroutine(other.stop()))
        self.browser.base = other.url
        for _ in range(2):
            again = await self.client.put("f", b"new", keep="both", upload=upload)
            self.assertEqual(again.status, 201)
            self.assertEqual(json.loads(again.body)["entry"]["name"], "f (2)")
        self.assertEqual(set(await self.client.entries()), {"f", "f (2)"})
        for asked, known in ((upload, True), (upload[::-1], False)):
            told = await self.client.get("/file/entry", folder=ROOT, name="f", upload=asked)
            self.assertEqual(json.loads(told.body)["is_stored"], known)
        bad = await self.client.put("g", b"x", upload="../" * 10)
        self.assertEqual(bad.status, 400)

    async def test_a_form_sent_again(self) -> None:
        """If a form is sent twice, each file is stored once, unless its content has changed."""
        page = await self.browser.get("/files/")
        [token] = re.findall(r'name="upload" value="([^"]+)"', page.text)
        fields = [("csrf", self.browser.csrf), ("folder", ROOT), ("upload", token)]
        for _ in range(2):
            answer = await self._form(fields, [("a.txt", b"1"), ("b.txt", b"1")])
            self.assertEqual(answer.status, 303)
        self.assertEqual(set(await self.client.entries()), {"a.txt", "b.txt"})
        await self._form(fields, [("a.txt", b"2")])
        self.assertEqual(set(await self.client.entries()), {"a.txt", "a (2).txt", "b.txt"})

    async def test_two_tabs(self) -> None:
        """One of two simultaneous uploads with the same name fails."""
        self.table.hold = lambda row: row.startswith(b"blob/")
        contents = [digit * 20_000 for digit in (b"1", b"2")]
        running = [Deferred.fromCoroutine(self.client.put("f", data)) for data in contents]
        await self._until(lambda: len(self.table.held) == 2)
        self.table.hold = lambda row: False
        self.table.release(2)
        answers = [await each for each in running]
        self.assertEqual(sorted(answer.status for answer in answers), [201, 409])
        self.assertIn((await self.browser.get("/files/f")).body, contents)
        self.assertEqual(len(self.table.chunk_rows()), 1)

    async def test_multipart_form(self) -> None:
        """Without scripts, a form can have several files. Names that exist get a number."""
        files = [("a b.txt", b"1" * 70_000), ("é.bin", bytes(range(256)) * 3000), ("", b"")]
        answer = await self._form([("csrf", self.browser.csrf), ("folder", ROOT)], files)
        self.assertEqual((answer.status, answer.header("location")), (303, "/files/"))
        await self._form([("csrf", self.browser.csrf), ("folder", ROOT)], files[:1])
        names = await self.client.entries()
        self.assertEqual(set(names), {"a b (2).txt", "a b.txt", "é.bin"})
        got = await self.browser.get(names["é.bin"]["url"])
        self.assertEqual(got.body, files[1][1])
        empty = await self._form([("csrf", self.browser.csrf)], files[2:])
        self.assertEqual(empty.status, 400)

    async def test_multipart_refusals(self) -> None:
        """Nothing is stored if the CSRF token is wrong, missing or behind the files."""
        files = [("f", b"x")]
        for fields in ([("csrf", "wrong")], [("folder", ROOT)], []):
            self.assertEqual((await self._form(fields, files)).status, 403)
        self.assertEqual(self.table.columns(b"files/ann"), [])
        bad = await self._form([("csrf", self.browser.csrf)], [("a/b", b"x"), ("good", b"y")])
        self.assertEqual(bad.status, 409)
        self.assertEqual(set(await self.client.entries()), {"good"})
        headers = {"Content-Type": "multipart/form-data; boundary=xx", "Accept": "text/html"}
        cut = await self.browser.send("POST", "/file/upload", b"--xx\r\n", headers)
        self.assertEqual(cut.status, 400)
        other = await self.browser.send("POST", "/file/upload", b"x", {"Accept": "text/html"})
        self.assertEqual(other.status, 400)

    async def _form(self, fields: list[tuple[str, str]], files: list[tuple[str, bytes]]) -> Answer:
        body = b""
        for name, value in fields:
            body += f'--xx\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n'.encode()
            body += value.encode() + b"\r\n"
        for filename, data in files:
            head = f'--xx\r\nContent-Disposition: form-data; name="file"; filename="{filename}"'
            body += head.encode() + b"\r\nContent-Type: text/html\r\n\r\n" + data + b"\r\n"
        body += b"--xx--\r\n"
        headers = {"Content-Type": "multipart/form-data; boundary=xx", "Accept": "text/html"}
        return await self.browser.send("POST", "/file/upload", body, headers)

    async def _begin_put(self, name: str, length: int) -> _Raw:
        endpoint = HostnameEndpoint(reactor, "127.0.0.1", self.frontend.port)
        raw: _Raw = await connectProtocol(endpoint, _Raw())
        cookies = "; ".join(f"{key}={value}" for key, value in self.browser.cookies.items())
        raw.transport.write(
            f"PUT /file/content?folder={ROOT}&name={name} HTTP/1.1\r\nHost: localhost\r\n"
            f"Cookie: {cookies}\r\nX-CSRF-Token: {self.browser.csrf}\r\n"
            f"Content-Length: {length}\r\nConnection: close\r\n\r\n".encode()
        )
        return raw

    async def _turn(self) -> None:
        turned: Deferred[None] = Deferred()
        reactor.callLater(0, turned.callback, None)
        await turned

    async def _until(self, condition: Callable[[], bool]) -> None:
        """Wait until the condition is true."""
        while not condition():
            await self._turn()


class _Raw(Protocol):
    """Client that sends exactly the given data."""

    transport: Any

    def __init__(self) -> None:
        self.received = b""

    def dataReceived(self, data: bytes) -> None:
        self.received += data


@implementer(IPushProducer)
class _Sender:
    """Sends zeros as fast as the connection takes them."""

    def __init__(self, raw: _Raw, length: int) -> None:
        self.left = length
        self._raw = raw
        self._paused = False
        raw.transport.registerProducer(self, True)
        self.resumeProducing()

    def resumeProducing(self) -> None:
        self._paused = False
        while self.left and not self._paused:
            piece = min(self.left, 65536)
            self.left -= piece
            self._raw.transport.write(bytes(piece))
        if not self.left:
            self._raw.transport.unregisterProducer()

    def pauseProducing(self) -> None:
        self._paused = True

    def stopProducing(self) -> None:
        self.left = 0


class Downloads(FilesCase):
    async def test_ranges(self) -> None:
        """Single ranges, also across chunks, conditional ranges and invalid ones."""
        data = random.Random(3).randbytes(2 * CHUNK_BYTES + 100)
        await self.client.put("f", data)
        url = "/files/f"
        start, stop = CHUNK_BYTES - 3, 2 * CHUNK_BYTES + 5
        part = await self.browser.get(url, range=f"bytes={start}-{stop}")
        self.assertEqual((part.status, part.body), (206, data[start : stop + 1]))
        self.assertEqual(part.header("content-range"), f"bytes {start}-{stop}/{len(data)}")
        tail = await self.browser.get(url, range="bytes=-10")
        self.assertEqual((tail.status, tail.body), (206, data[-10:]))
        beyond = await self.browser.get(url, range=f"bytes={len(data)}-")
        self.assertEqual(beyond.status, 416)
        self.assertEqual(beyond.header("content-range"), f"bytes */{len(data)}")
        etag = part.header("etag")
        same = await self.browser.get(url, range="bytes=0-1", if_range=etag)
        self.assertEqual(same.status, 206)
        other = await self.browser.get(url, range="bytes=0-1", if_range='"other"')
        self.assertEqual((other.status, len(other.body)), (200, len(data)))
        several = await self.browser.get(url, range="bytes=0-1,4-5")
        self.assertEqual((several.status, len(several.body)), (200, len(data)))
        cached = await self.browser.get(url, if_none_match=etag)
        self.assertEqual((cached.status, cached.body), (304, b""))

    async def test_head(self) -> None:
        """HEAD has the headers of GET and no body."""
        await self.client.put("f", b"12345")
        head = await self.browser.send("HEAD", "/files/f")
        self.assertEqual((head.status, head.body), (200, b""))
        self.assertEqual(head.header("content-length"), "5")
        self.assertEqual(head.header("accept-ranges"), "bytes")
        # The connection can still be used.
        self.assertEqual((await self.browser.get("/files/f")).body, b"12345")

    async def test_files_cannot_run_scripts(self) -> None:
        """Files are downloads in a sandbox. Pictures and text can be displayed."""
        for name, shown in (
            ("x.html", "text/plain; charset=utf-8"),
            ("x.svg", "text/plain; charset=utf-8"),
            ("x.js", "text/plain; charset=utf-8"),
            ("x.png", "image/png"),
            ("x.pdf", None),
            ("x", None),
        ):
            await self.client.put(name, b"<script>alert(1)</script>")
            plain = await self.browser.get(f"/files/{name}")
            self.assertTrue(plain.header("content-disposition").startswith("attachment;"))
            viewed = await self.browser.get(f"/files/{name}?view=1")
            kind = viewed.header("content-disposition").partition(";")[0]
            self.assertEqual(kind, "attachment" if shown is None else "inline", name)
            if shown is not None:
                self.assertEqual(viewed.header("content-type"), shown)
            for answer in (plain, viewed):
                self.assertNotRegex(answer.header("content-type"), "html|svg|script")
                self.assertIn("sandbox", answer.header("content-security-policy"))
                self.assertNotIn("script", answer.header("content-security-policy"))
                self.assertEqual(answer.header("x-content-type-options"), "nosniff")

    async def test_icon_in_a_sandbox(self) -> None:
        """Browsers request the icon from the sandbox of a displayed file."""
        icon = await self.browser.get("/favicon.ico")
        self.assertEqual(icon.header("cross-origin-resource-policy"), "cross-origin")

    async def test_empty_file(self) -> None:
        """Empty files have a length, but no ranges."""
        await self.client.put("f", b"")
        whole = await self.browser.get("/files/f")
        self.assertEqual((whole.status, whole.body), (200, b""))
        head = await self.browser.send("HEAD", "/files/f")
        self.assertEqual(head.header("content-length"), "0")
        self.assertEqual((await self.browser.get("/files/f", range="bytes=0-")).status, 416)

    async def test_missing_chunk(self) -> None:
        """The response is 500, or the connection is closed if the download has begun."""
        await self.client.put("f", bytes(2 * CHUNK_BYTES))
        first, second = self.table.chunk_rows()
        await self.table.delete(second, b"data")
        with self.assertRaises(Exception):  # noqa: B017 - whatever the client calls it
            await self.browser.get("/files/f")
        await self.table.mutate(second, [PutCell(b"data", bytes(CHUNK_BYTES))])
        await self.table.delete(first, b"data")
        answer = await self.browser.get("/files/f")
        self.assertEqual(answer.status, 500)
        self.assertIn("damaged on the server", answer.text)
        self.assertEqual(self.flushLoggedErrors(), [], "damage is no fault of the program")
