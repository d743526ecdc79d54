"""Batched timeouts, on fake clocks."""

from __future__ import annotations

import gc
import weakref

from hypothesis import given, seed, settings
from hypothesis import strategies as st
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase
from txaio.tx import config

from penncloud.platform.connections.timeouts import Timeout

QUARTERS = st.integers(1, 40).map(lambda n: n / 4)


class TimeoutTests(SynchronousTestCase):
    def setUp(self):
        self.clock = Clock()
        self.expired = []

    def started(self, seconds, name="", clock=None):
        timeout = Timeout(clock or self.clock, lambda: self.expired.append(name))
        timeout.start(seconds)
        return timeout

    @seed(1)
    @settings(max_examples=100, database=None)
    @given(st.lists(st.tuples(st.none() | QUARTERS, st.integers(0, 30))))
    def test_expires_once_never_early_and_less_than_a_second_late(self, steps):
        clock, expired = Clock(), []
        timeout = Timeout(clock, lambda: expired.append(clock.seconds()))
        for seconds, quarters in steps:
            expired.clear()
            deadline = clock.seconds() + (seconds or 1000)
            timeout.stop() if seconds is None else timeout.start(seconds)
            clock.pump([0.25] * quarters)
            self.assertTrue(all(deadline <= each < deadline + 1 for each in expired))
            self.assertIn(len(expired), [1] if clock.seconds() >= deadline + 1 else [0, 1])

    def test_deadlines_of_one_second_share_a_call_of_the_clock(self):
        for n in range(1, 3001):
            self.started(60 + n / 1000)
        self.assertEqual(len(self.clock.getDelayedCalls()), 3)
        self.clock.advance(63)
        self.assertEqual(len(self.expired), 3000)

    def test_later_deadline_does_not_touch_the_clock(self):
        timeout = self.started(60)
        calls = list(self.clock.getDelayedCalls())
        self.clock.advance(30)
        timeout.stop()
        timeout.start(60)
        self.assertEqual(self.clock.getDelayedCalls(), calls)

    def test_closed_timeout_leaves_nothing_on_the_clock(self):
        timeout = self.started(60)
        timeout.close()
        timeout.start(60)
        self.assertEqual(self.clock.getDelayedCalls(), [])

    def test_expiry_can_close_a_timeout_of_the_same_second(self):
        Timeout(self.clock, lambda: other.close()).start(5)  # noqa: PLW0108
        other = self.started(5, "closed")
        self.started(5, "open")
        self.clock.advance(5)
        self.assertEqual(self.expired, ["open"])

    def test_each_clock_has_its_own_timeouts(self):
        other = Clock()
        self.started(5, "first")
        self.started(5, "second", other)
        other.advance(5)
        self.assertEqual((self.expired, config.loop), (["second"], None))

    def test_clock_with_running_timeouts_is_freed(self):
        clock = Clock()
        self.started(5, clock=clock)
        reference = weakref.ref(clock)
        del clock
        gc.collect()
        self.assertIsNone(reference())
