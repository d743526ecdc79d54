"""`Child` with real processes."""

from signal import SIGKILL, SIGTERM

from twisted.internet import reactor
from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import TestCase

from penncloud.platform.children.child import MAX_ERROR_BYTES, MAX_OUTPUT_BYTES, Child
from penncloud.platform.children.supervisor import ProcessExit

ENDLESS = ["sleep", "infinity"]


class ChildTests(TestCase):
    def setUp(self):
        self.clock = Clock()
        self.clock.spawnProcess = reactor.spawnProcess
        self.child = Child(self.clock, request=b"question")
        self.addCleanup(self.child.wait)
        self.addCleanup(self.child.kill)

    async def ending_signal(self):
        """Return SIGKILL if the process was killed before this call, and else SIGTERM."""
        self.child.signal("TERM")
        return (await self.child.wait()).signal

    async def test_exit_has_the_code_and_the_end_of_stderr(self):
        script = f"cat; printf '%{2 * MAX_ERROR_BYTES}s' cause >&2; exit 3"
        status = await self.child.run(["sh", "-c", script])
        self.assertEqual(status, ProcessExit(3, None, "cause".rjust(MAX_ERROR_BYTES)))
        self.assertEqual(self.child.output, b"question")

    async def test_output_up_to_the_bound_is_complete(self):
        status = await self.child.run(["head", "-c", str(MAX_OUTPUT_BYTES), "/dev/zero"])
        self.assertEqual((status.exit_code, len(self.child.output)), (0, MAX_OUTPUT_BYTES))

    async def test_more_output_kills_the_process(self):
        status = await self.child.run(["head", "-c", str(2 * MAX_OUTPUT_BYTES), "/dev/zero"])
        self.assertEqual(status.signal, SIGKILL)
        self.assertGreater(len(self.child.output), MAX_OUTPUT_BYTES)

    async def test_timeout_kills_the_process(self):
        running = Deferred.fromCoroutine(self.child.run(ENDLESS, timeout_s=10))
        self.clock.advance(9)
        self.assertFalse(self.child.has_timed_out)
        self.clock.advance(1)
        self.assertTrue(self.child.has_timed_out)
        self.assertEqual(await self.ending_signal(), SIGKILL)
        self.successResultOf(running)

    async def test_exit_ends_the_timeout(self):
        self.child.spawn(["true"])
        self.child.kill_after(10)
        await self.child.wait()
        self.assertEqual(self.clock.getDelayedCalls(), [])

    async def test_cancelling_a_run_kills_the_process(self):
        running = Deferred.fromCoroutine(self.child.run(ENDLESS, timeout_s=10))
        running.cancel()
        self.failureResultOf(running, CancelledError)
        self.assertEqual(self.clock.getDelayedCalls(), [])
        self.assertEqual(await self.ending_signal(), SIGKILL)

    async def test_cancelling_a_wait_leaves_the_process_running(self):
        self.child.spawn(ENDLESS)
        waiting = self.child.wait()
        waiting.cancel()
        self.failureResultOf(waiting, CancelledError)
        self.assertEqual(await self.ending_signal(), SIGTERM)
