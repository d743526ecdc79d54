from __future__ import annotations

from threading import Event

from twisted.internet import reactor
from twisted.internet.defer import CancelledError
from twisted.trial.unittest import TestCase

from penncloud.platform.process import (
    BoundedThreadPool,
    TooManyCalls,
    real_environment,
)


class ThreadTests(TestCase):
    async def test_hashing_has_its_own_threads(self) -> None:
        environment = real_environment(reactor)
        release = Event()
        self.addCleanup(release.set)
        blocked = [environment.run_in_thread(release.wait) for _ in range(10)]
        self.assertEqual(await environment.hash_in_thread(str, 5), "5")
        release.set()
        for call in blocked:
            await call

    async def test_number_of_calls_is_limited(self) -> None:
        pool = BoundedThreadPool(reactor, workers=1, waiting=2)
        release = Event()
        self.addCleanup(release.set)
        calls = [pool(release.wait) for _ in range(3)]
        with self.assertRaises(TooManyCalls):
            await pool(release.wait)
        release.set()
        for call in calls:
            await call

    async def test_error(self) -> None:
        with self.assertRaises(ValueError):
            await BoundedThreadPool(reactor)(int, "x")

    async def test_cancelled_calls_count(self) -> None:
        """A cancelled call counts until its thread has finished."""
        pool = BoundedThreadPool(reactor, workers=1, waiting=0)
        await pool(str)
        release = Event()
        self.addCleanup(release.set)
        cancelled = pool(release.wait)
        cancelled.cancel()
        self.failureResultOf(cancelled, CancelledError)
        with self.assertRaises(TooManyCalls):
            await pool(str)
