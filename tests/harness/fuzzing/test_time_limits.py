"""Which work is a finding, on a simulated clock."""

from itertools import repeat

from twisted.trial.unittest import SynchronousTestCase

from tests.harness.fuzzing.time_limits import TimeLimit, TooSlow


class TimeLimitTests(SynchronousTestCase):
    now_s = 0.0

    def check(self, steps_of_size):
        timers = []
        limit = TimeLimit(lambda: self.now_s, timers.append)

        def parse(data):
            for step_s in steps_of_size(len(data)):
                self.now_s += step_s
                timers[-1] -= step_s
                if timers[-1] <= 0:
                    raise TooSlow("interrupted")
                limit.give_way()

        limit.check_growth(parse, bytes, 80)

    def test_long_work_in_equal_steps_is_accepted(self):
        self.check(lambda size: [0.1] * size)
        self.assertGreater(self.now_s, 8)

    def test_other_long_work_is_a_finding(self):
        for reason, steps in {
            "interrupted": lambda _: [0.1, 1.1],
            "grows faster": lambda size: [size / 1000] * size,
            "does not end": lambda _: repeat(0.5),
        }.items():
            with self.assertRaisesRegex(TooSlow, reason):
                self.check(steps)
