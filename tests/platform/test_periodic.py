from __future__ import annotations

from itertools import pairwise

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.scheduling.periodic import MAX_SHIFT, Periodic


class PeriodicTests(SynchronousTestCase):
    def setUp(self):
        self.clock = Clock()

    def start(self):
        times = []
        Periodic(self.clock, 0.1, lambda: times.append(self.clock.seconds())).start()
        return times

    def run_calls(self, count):
        for _ in range(count):
            self.clock.advance(self.clock.getDelayedCalls()[0].getTime() - self.clock.seconds())

    def test_calls_come_together_without_short_intervals(self):
        self.clock.advance(0.013)
        first = self.start()
        self.clock.advance(0.078)
        second = self.start()
        self.run_calls(60)
        for one, other in zip(first[-5:], second[-5:], strict=True):
            self.assertAlmostEqual(one, other)
        for before, after in pairwise(second):
            self.assertLess(abs(after - before - 0.1), 0.1 * MAX_SHIFT + 1e-9)

    def test_one_call_after_a_pause(self):
        times = self.start()
        self.clock.advance(10)
        self.assertEqual(times, [10])

    def test_continues_after_an_error_until_it_is_stopped(self):
        periodic = Periodic(self.clock, 0.1, lambda: 1 / 0)
        periodic.start(now=True)
        self.run_calls(2)
        periodic.stop()
        self.assertEqual(len(self.flushLoggedErrors(ZeroDivisionError)), 3)
        self.assertEqual(self.clock.getDelayedCalls(), [])
