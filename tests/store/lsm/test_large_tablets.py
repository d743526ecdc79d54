"""The work of compactions and purges follows the changes of a tablet, not its size."""

from __future__ import annotations

from itertools import count

from attrs import evolve
from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.lsm import compaction
from penncloud.store.lsm.entry import Effect
from penncloud.store.lsm.merge_job import MergeJob
from penncloud.store.lsm.merge_process import ChildFailed
from tests.store.lsm.machine import SMALL, Machine, delete, put

OLD_CELLS = 400


class _EndlessMerger:
    def __init__(self) -> None:
        self.merges: list[Deferred[bool]] = []

    def merge(self, job: MergeJob) -> Deferred[bool]:
        self.merges.append(Deferred())
        return self.merges[-1]

    def stop(self) -> None:
        """There is no process."""


class LargeTabletTests(SynchronousTestCase):
    """The tablet has a table of 400 blocks."""

    def setUp(self) -> None:
        self.merger = _EndlessMerger()
        machine = self.machine = Machine(0, evolve(SMALL, memtable_bytes=100_000), self.merger)
        machine.open()
        machine.run(machine.engine.create_tablet(1, 0, 2**32))
        self.versions = count(1)
        self.flush(
            *(put("old", str(n), "x" * 900) for n in range(OLD_CELLS)),
            *(put("r", col, "SECRET") for col in ("counter", "rare")),
            put("r", "large", "kept" * 500),
        )

    def flush(self, *effects: Effect) -> None:
        self.machine.write(1, next(self.versions), *effects)
        self.machine.run(self.machine.engine.checkpoint(1))
        self.machine.settle()

    def purge(self) -> tuple[float, int]:
        """Return the bytes that a purge compacts, and its number of reads."""
        machine = self.machine
        cells = machine.cells(1)
        compacted, first = machine.metric("compacted_bytes_total"), machine.disk.operations
        machine.run(machine.engine.purge())
        reads = sum(what.startswith("read") for what in machine.disk.trace[first:])
        self.assertEqual(machine.cells(1), cells)
        return machine.metric("compacted_bytes_total") - compacted, reads

    def test_cell_that_keeps_changing_leaves_the_large_table_alone(self) -> None:
        self.flush(put("r", "counter", "FIRST"), delete("r", "rare"), put("BRIEF", "c", ""))
        self.purge()
        self.flush(put("r", "counter", "second"), delete("BRIEF", "c"))
        self.assertLess(self.purge()[0], 1000)
        for gone in (b"SECRET", b"rare", b"FIRST", b"BRIEF"):
            self.assertEqual(self.machine.disk.files_with(gone), [])
        cells = self.machine.cells(1)
        self.machine.reopen(crash=True)
        self.assertEqual(self.machine.cells(1), cells)

    def test_unchanged_tables_are_searched_once(self) -> None:
        self.flush(*(put("new", str(n), "x" * 900) for n in range(50)))
        self.purge()
        self.assertEqual(self.purge(), (0, 0))

    def test_unused_values_are_found_without_reading_the_cells(self) -> None:
        self.machine.write(1, next(self.versions), put("r", "file", "GONE" * 500))
        self.flush(delete("r", "file"))
        self.assertLess(self.purge()[1], 10)
        self.assertEqual(self.machine.disk.files_with(b"GONE"), [])

    def test_deleting_half_of_the_cells_frees_their_space(self) -> None:
        before = self.machine.metric("table_bytes")
        self.flush(*(delete("old", str(n)) for n in range(0, OLD_CELLS, 2)))
        self.assertLess(self.machine.metric("table_bytes"), 0.6 * before)

    def test_new_tables_are_merged_during_a_long_merge(self) -> None:
        machine = self.machine
        self.patch(compaction, "_CHILD_BYTES", 100_000)
        compacted = machine.engine.compact(1)
        for number in range(2 * compaction.STALL_TABLES):
            self.flush(delete("old", str(number)))
            self.assertLess(machine.metric("most_tables"), compaction.STALL_TABLES)
        cells = machine.cells(1)
        self.assertNotIn((b"old", b"0"), cells)
        self.merger.merges.pop().errback(ChildFailed("killed"))
        machine.run(compacted)
        machine.reopen(crash=True)
        self.assertEqual(machine.cells(1), cells)

    def test_new_tables_are_merged_without_space_for_the_large_ones(self) -> None:
        machine = self.machine
        self.flush(*(put("new", str(n), "x" * 900) for n in range(OLD_CELLS + 10)))
        machine.disk.capacity_bytes -= machine.disk.free_bytes() - 100_000
        for number in range(20):
            self.flush(put("r", str(number), "x"))
        machine.settle(10)
        self.assertLess(machine.metric("most_tables"), compaction.MAX_TABLES)
