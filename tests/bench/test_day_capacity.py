from twisted.trial.unittest import SynchronousTestCase

from bench.day.capacity import Capacity, search
from bench.day.meter import ENDED, Reading
from bench.day.record import Record, percentile
from tests.event_loops import run


def search_for(limit, most=2000, steps=6):
    """Return the result for a cloud that serves `limit` users, and the numbers that were tried."""
    tried = []

    async def passes(users):
        tried.append(users)
        return users <= limit

    return run(search(passes, most, steps)), tried


class SearchTests(SynchronousTestCase):
    def test_six_steps_come_within_a_fifth(self):
        for limit in range(10, 2000, 97):
            found, tried = search_for(limit)
            self.assertTrue(found.passed <= limit < found.failed <= 1.2 * found.passed, found)
            self.assertLessEqual(len(tried), 6)

    def test_without_a_failure_it_tries_the_most_users(self):
        self.assertEqual(search_for(5000)[0], Capacity(passed=2000))

    def test_no_number_is_tried_twice(self):
        self.assertEqual(search_for(0, most=4), (Capacity(failed=4), [4]))
        self.assertEqual(search_for(9, most=4), (Capacity(passed=4), [4]))


class TargetTests(SynchronousTestCase):
    def setUp(self):
        self.record = Record()
        self.record.foreground["page"] += [0.099] * 99
        self.record.background["listing"].append(5.0)

    def test_one_request_in_a_hundred_may_be_slow(self):
        self.assertTrue(self.record.meets_target)
        self.assertEqual(percentile(self.record.requests, 99), 0.099)
        self.record.background["listing"].append(0.1)
        self.assertFalse(self.record.meets_target)
        self.assertEqual(percentile(self.record.requests, 99), 0.1)

    def test_an_error_misses_the_target(self):
        self.record.errors["page"].append("503")
        self.assertFalse(self.record.meets_target)

    def test_a_late_notification_misses_the_target(self):
        self.record.delays["save"].append(29.0)
        self.assertTrue(self.record.meets_target)
        self.record.delays["save"].append(31.0)
        self.assertFalse(self.record.meets_target)


class ReadingTests(SynchronousTestCase):
    def test_a_child_that_ends_counts_only_since_the_first_reading(self):
        before = Reading({"server": 10, "backup": 3}, total_s=13)
        after = Reading({"server": 12, "worker": 1}, total_s=17)
        self.assertEqual(after.since(before), {"server": 2, "worker": 1, ENDED: 1})
