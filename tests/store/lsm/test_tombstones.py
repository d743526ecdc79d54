"""Scans that step over many tombstones cause their removal."""

from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.lsm.gaps import Gaps
from penncloud.store.lsm.keys import HASH_SPACE
from penncloud.store.lsm.options import EngineOptions
from penncloud.store.lsm.tombstones import MIN_PAUSE_S, MIN_STEPS
from tests.harness.memory_disk import Fault
from tests.store.lsm.machine import Machine, delete, put


class RemovalTests(SynchronousTestCase):
    def setUp(self):
        self.machine = Machine(options=EngineOptions(block_bytes=512))
        self.machine.open()
        self.engine = self.machine.engine
        self.machine.run(self.engine.create_tablet(1, 0, HASH_SPACE))
        self.version = 0
        self.write([put("inbox", "z", "kept")])

    def write(self, effects):
        self.version += 1
        self.machine.write(1, self.version, *effects)

    def add_and_delete(self, count, *, flush):
        cols = [f"{self.version}/{number}" for number in range(count)]
        self.write([put("inbox", col, "message") for col in cols])
        if flush:
            self.machine.run(self.engine.checkpoint(1))
        self.write([delete("inbox", col) for col in cols])

    def scan(self):
        """Return how many blocks the scan has used. It knows no gaps, as after a restart."""
        self.engine._store.tablet(1).gaps = Gaps()
        metric = self.machine.metric
        before = metric("cache_hits") + metric("cache_misses")
        self.assertEqual([cell.col for cell in self.engine.scan(1, b"inbox")], [b"z"])
        return metric("cache_hits") + metric("cache_misses") - before

    def compacted_bytes(self):
        return self.machine.metric("compacted_bytes_total")

    def checkpoints(self):
        return self.engine.checkpoint_of(1).checkpoint_no

    def test_scan_costs_the_same_after_any_number_of_deletions(self):
        # With these, the deleted share of the tablet is too small to cause a compaction.
        self.write([put("other", str(number), bytes(50_000)) for number in range(60)])
        for count in (MIN_STEPS + 100, 3 * MIN_STEPS):
            self.machine.clock.advance(60)
            self.add_and_delete(count, flush=True)
            self.assertGreater(self.scan(), 20)
            self.machine.settle(10)
            self.assertLessEqual(self.scan(), 2)
        self.machine.reopen(crash=True)
        self.assertEqual(len(self.machine.cells(1)), 61)

    def test_flush_is_enough_for_cells_that_no_table_has(self):
        self.add_and_delete(MIN_STEPS + 100, flush=False)
        self.scan()
        self.machine.settle()
        self.assertEqual((self.checkpoints(), self.compacted_bytes(), self.scan()), (1, 0, 1))

    def test_fewer_tombstones_are_removed_after_more_scans(self):
        self.add_and_delete(MIN_STEPS // 4, flush=False)
        for scans, checkpoints in ((2, 0), (4, 1)):
            for _ in range(scans):
                self.scan()
            self.machine.settle()
            self.assertEqual(self.checkpoints(), checkpoints)

    def test_some_tombstones_cause_no_work(self):
        self.add_and_delete(20, flush=False)
        for _ in range(200):
            self.scan()
        self.machine.settle()
        self.assertEqual(self.checkpoints(), 0)

    def test_pause_after_a_removal(self):
        for _ in range(3):
            self.add_and_delete(MIN_STEPS + 100, flush=False)
            self.scan()
            self.machine.settle(MIN_PAUSE_S / 5)
        self.assertEqual(self.checkpoints(), 1)

    def test_removals_continue_after_a_full_disk(self):
        disk = self.machine.disk
        for is_full in (True, False):
            self.add_and_delete(MIN_STEPS + 100, flush=False)
            if is_full:
                disk.faults[disk.operations] = Fault.FULL
            self.scan()
            self.machine.settle(10)
            self.machine.clock.advance(60)
        self.assertEqual((self.checkpoints(), self.scan()), (2, 1))
