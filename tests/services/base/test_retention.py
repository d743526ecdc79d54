"""A wrong clock shortens no retention period."""

from attrs import evolve
from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.jobs.queue import Jobs
from penncloud.services.base.jobs.retention import MIN_GAP_S, Gap, Timeline
from penncloud.store.table import StorageFailed
from tests.harness.environment import environment
from tests.harness.memory_table import MemoryTable

DAY_S = 86_400
YEAR_S = 365 * DAY_S
KEPT_S = 30 * DAY_S


class Machine:
    def __init__(self, case, error_s=0):
        self._case, self.error_s = case, error_s
        correct = environment(case.clock)
        self._environment = evolve(correct, now=lambda: correct.now() + self.error_s)
        self.restart()

    def restart(self):
        self._retention = Jobs(self._case.table, self._environment).retention
        self._case.successResultOf(self._retention.note_time())

    def timeline(self):
        return self._case.successResultOf(self._retention.timeline())

    def days_left(self, since):
        timeline = self.timeline()
        return round((timeline.end(since, KEPT_S) - timeline.now) / DAY_S)


class GapTests(SynchronousTestCase):
    def setUp(self):
        self.clock, self.table = Clock(), MemoryTable()

    def pass_days(self, days, *machines):
        for _ in range(days * 4):
            self.clock.advance(DAY_S / 4)
            for machine in machines:
                machine.timeline()

    def test_a_correction_keeps_the_whole_period_and_no_more(self):
        machine = Machine(self, -YEAR_S)
        deleted = machine.timeline().now
        machine.error_s = 0
        self.assertEqual(machine.days_left(deleted), 30)
        self.pass_days(30, machine)
        self.assertEqual(machine.days_left(deleted), 0)

    def test_a_correction_while_the_cloud_is_down(self):
        machine = Machine(self, -YEAR_S)
        deleted = machine.timeline().now
        self.assertEqual(Machine(self).days_left(deleted), 30)

    def test_other_machines_know_the_gap_of_a_machine_that_is_behind(self):
        right = Machine(self)
        deleted = Machine(self, -YEAR_S).timeline().now
        self.clock.advance(60)
        self.assertEqual(right.days_left(deleted), 30)

    def test_a_clock_that_is_ahead_erases_nothing_and_delays_nothing_afterwards(self):
        machine = Machine(self)
        deleted = machine.timeline().now
        self.pass_days(10, machine)
        machine.error_s = YEAR_S
        self.assertEqual(machine.days_left(deleted), 20)
        machine.error_s = 0
        self.pass_days(20, machine)
        self.assertEqual(machine.days_left(deleted), 0)

    def test_an_earlier_error_hides_no_later_one(self):
        machine = Machine(self)
        for error_s in (YEAR_S, 0, -YEAR_S):
            machine.error_s = error_s
            deleted = machine.timeline().now
        machine.error_s = 0
        self.assertEqual(machine.days_left(deleted), 30)

    def test_nights_without_power_count(self):
        machine = Machine(self)
        deleted = machine.timeline().now
        for _ in range(60):
            self.clock.advance(DAY_S / 2)
            machine.restart()
        self.assertEqual(machine.days_left(deleted), 0)

    def test_a_gap_counts_while_the_disks_are_full_and_is_stored_later(self):
        machine = Machine(self, -YEAR_S)
        deleted = machine.timeline().now

        async def refuse(*_, **__):
            raise StorageFailed("DISK", "the disk is full")

        self.table.mutate = refuse
        machine.error_s = 0
        self.assertEqual(machine.days_left(deleted), 30)
        del self.table.mutate
        machine.timeline()
        self.assertEqual(Machine(self).days_left(deleted), 30)


class TimelineTests(SynchronousTestCase):
    @settings(derandomize=True, deadline=None, database=None)
    @given(
        st.lists(st.tuples(st.integers(0, 60), st.integers(1, 40)), max_size=5),
        st.integers(0, 100),
        st.integers(1, 40),
    )
    def test_it_agrees_with_counting_the_days(self, spans, since, kept):
        gaps = [Gap(start * MIN_GAP_S, (start + days) * MIN_GAP_S) for start, days in spans]
        timeline = Timeline.of(100 * MIN_GAP_S, gaps)
        skipped = {day for start, days in spans for day in range(start, start + days)}
        age = len(set(range(since, 100)) - skipped)

        self.assertEqual(timeline.age_s(since * MIN_GAP_S), age * MIN_GAP_S)
        self.assertEqual(since * MIN_GAP_S <= timeline.cutoff(kept * MIN_GAP_S), age >= kept)
        ends = timeline.end(since * MIN_GAP_S, kept * MIN_GAP_S)
        self.assertEqual(ends, (100 + kept - age) * MIN_GAP_S)
