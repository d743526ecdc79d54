"""Tests of flushes, compactions and back-pressure."""

from __future__ import annotations

from typing import Any

from attrs import evolve
from twisted.internet.defer import Deferred, fail
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import DiskError, DiskFull
from penncloud.store.lsm import compaction, tool
from penncloud.store.lsm.background import MANY_CELLS
from penncloud.store.lsm.compaction import MAX_TABLES, pick_tables
from penncloud.store.lsm.errors import Overloaded, TableDamaged, TabletDamaged
from penncloud.store.lsm.keys import HASH_SPACE
from penncloud.store.lsm.memtable import StoredCell
from penncloud.store.lsm.merge_job import MergeJob
from penncloud.store.lsm.merge_process import ChildFailed
from tests.harness.memory_disk import Fault
from tests.store.lsm.machine import SMALL, Machine, Stuck, delete, put


def _machine(**changes: Any) -> Machine:
    options = evolve(SMALL, large_value_bytes=10_000)
    machine = Machine(options=evolve(options, **changes))
    machine.open()
    machine.run(machine.engine.create_tablet(1, 0, HASH_SPACE))
    return machine


class FlushTests(SynchronousTestCase):
    """Flushes write memtables to tables and create checkpoints."""

    def test_flush_by_size(self) -> None:
        """Memory stays limited if much more data is written than fits in the memtables."""
        machine = _machine()
        value = "x" * 500
        for version in range(1, 401):
            machine.write(1, version, put(f"row{version % 40}", str(version), value))
            self.assertLess(machine.engine._store.memory_bytes, SMALL.stall_bytes + 2000)
        machine.settle()
        self.assertEqual(len(machine.cells(1)), 400)
        self.assertLess(machine.engine._store.wal.segments, 14)
        found = machine.reopen(crash=True)[1]
        self.assertGreater(found.checkpoint_no, 3)
        self.assertEqual(found.version + len(found.tail), 400)
        machine.engine.commit(1, 400)
        cells = machine.cells(1)
        for version in range(1, 401):
            key = (f"row{version % 40}".encode(), str(version).encode())
            self.assertEqual(cells[key], (version, value.encode()))
            self.assertEqual(machine.engine.get(1, *key), StoredCell(version, value.encode()))

    def test_cells_are_freed_in_slices(self) -> None:
        """After a flush, the memtable is emptied in the background, unless a snapshot reads it."""
        for has_snapshot in (False, True):
            machine = _machine()
            machine.write(1, 1, *(put("row", str(number), "x") for number in range(MANY_CELLS)))
            memtable = machine.engine._store.tablet(1).active
            snapshot = machine.engine.snapshot(1) if has_snapshot else None
            sizes = []
            machine.run(
                machine.engine.checkpoint(1).addCallback(
                    lambda _, sizes=sizes, memtable=memtable: sizes.append(len(memtable))
                )
            )
            machine.settle()
            self.assertEqual(
                [*sizes, len(memtable)], [MANY_CELLS, MANY_CELLS if has_snapshot else 0]
            )
            self.assertEqual(len(machine.cells(1)), MANY_CELLS)
            if snapshot is not None:
                self.assertEqual(len(list(snapshot.scan(b"row"))), MANY_CELLS)

    def test_flush_by_count(self) -> None:
        """With `checkpoint_writes`, a checkpoint is created after that number of writes."""
        machine = _machine(checkpoint_writes=10)
        for version in range(1, 36):
            machine.write(1, version, put("row", "col", str(version)))
            machine.settle(0.02)
        found = machine.reopen(crash=True)[1]
        self.assertEqual((found.checkpoint_no, found.version), (3, 30))

    def test_idle_tablet_is_flushed_if_the_log_is_long(self) -> None:
        """A tablet with one old entry is flushed so that the log can be removed."""
        machine = _machine()
        machine.run(machine.engine.create_tablet(2, 0, HASH_SPACE))
        machine.write(2, 1, put("idle", "a", "x"))
        self._busy(machine, 1, 300)
        self.assertLess(machine.engine._store.wal.segments, 14)
        self.assertEqual(machine.engine.checkpoint_of(2).version, 1)

    def _busy(self, machine: Machine, first: int, last: int) -> None:
        for version in range(first, last + 1):
            machine.write(1, version, put(f"row{version % 40}", "c", "x" * 1000))
        machine.settle()

    def test_uncommitted_entries_are_relocated(self) -> None:
        """Uncommitted entries do not keep old log segments, and can still be voided or committed."""
        for crash in (False, True):
            machine = _machine()
            engine = machine.engine
            machine.run(engine.create_tablet(2, 0, HASH_SPACE))
            machine.write(2, 1, put("stuck", "a", "one"))
            for version in (2, 3):
                machine.run(engine.append([machine.entry(2, version, put("stuck", "a", "more"))]))
                self._busy(machine, 1 + 150 * (version - 2), 150 * (version - 1))
            self._busy(machine, 301, 600)
            self.assertLess(engine._store.wal.segments, 14)
            # More entries are appended and voided.
            machine.run(engine.append([machine.entry(2, 4), machine.entry(2, 5)]))
            machine.run(engine.void(2, 3))
            found = machine.reopen(crash)
            self.assertEqual(found[2].damaged, "")
            self.assertEqual([entry.version for entry in found[2].tail][-2:], [2, 3])
            machine.engine.commit(2, 3)
            self.assertEqual(machine.cells(2)[b"stuck", b"a"], (3, b"more"))

    def test_fault_during_relocation(self) -> None:
        """A power failure or full disk during the relocation neither loses nor duplicates entries."""
        for fault in (None, Fault.FULL):
            for operation in range(60):
                machine = _machine(segment_bytes=2000, memtable_bytes=2000)
                engine = machine.engine
                machine.run(engine.create_tablet(2, 0, HASH_SPACE))
                waiting = [machine.entry(2, n, put("stuck", str(n), "x")) for n in (1, 2, 3)]
                for entry in waiting:
                    machine.run(engine.append([entry]))
                version, has_fault = 0, False
                try:
                    while version < 12 or not has_fault:
                        if not has_fault and machine.engine._store.wal.segments >= 4:
                            has_fault = True
                            at = machine.disk.operations + operation
                            if fault is None:
                                machine.disk.unplug_at = at
                            else:
                                machine.disk.faults[at] = fault
                        version += 1
                        machine.write(1, version, put("row", str(version), "x" * 700))
                        machine.settle(0.2)
                except Stuck, DiskFull:
                    pass
                found = machine.reopen(crash=True)
                self.assertEqual((found[2].damaged, found[2].tail), ("", waiting), operation)
                self.assertGreaterEqual(found[1].version + len(found[1].tail), version - 1)

    def test_full_disk_leaves_no_files(self) -> None:
        """A flush that fails because the disk is full removes the files that it has written."""
        refused = 0
        for operation in range(12):
            machine = _machine()
            machine.engine.set_meta(1, lambda: b"meta")
            machine.write(1, 1, put("row", "a", "one"))
            machine.disk.faults[machine.disk.operations + operation] = Fault.FULL
            try:
                machine.run(machine.engine.checkpoint(1))
            except DiskFull:
                refused += 1
            machine.settle(5)  # the flush is repeated
            self.assertEqual(tool.inspect(machine.disk).unused_files, (), operation)
        self.assertGreater(refused, 3)

    def test_explicit_checkpoint(self) -> None:
        """A checkpoint has the version, epoch and owner's data of the last commit."""
        machine = _machine()
        blobs = [b"", b"one", b"two"]
        machine.engine.set_meta(1, lambda: blobs[machine.engine._tablets[1].committed])
        machine.write(1, 1, put("row", "a", "one"))
        machine.run(machine.engine.checkpoint(1))
        machine.write(1, 2, put("row", "a", "two"))
        found = machine.reopen(crash=True)[1]
        self.assertEqual((found.version, found.entry_epoch, found.meta), (1, 1, b"one"))
        machine.engine.commit(1, 2)
        machine.engine.set_meta(1, lambda: b"two")
        machine.run(machine.engine.checkpoint(1))
        found = machine.reopen()[1]
        self.assertEqual((found.version, found.meta, found.tail), (2, b"two", []))
        self.assertEqual(len(machine.disk.listdir("lsm/tables")), 3)

    def test_no_cells(self) -> None:
        """A flush of entries without effects creates a checkpoint without a table."""
        machine = _machine()
        for version in range(1, 4):
            machine.write(1, version)
        machine.run(machine.engine.checkpoint(1))
        found = machine.reopen()[1]
        self.assertEqual((found.version, found.tail), (3, []))
        self.assertEqual(machine.disk.listdir("lsm/tables"), [])

    def test_uncommitted_entries_stay_in_the_log(self) -> None:
        """A checkpoint does not contain uncommitted entries. They are still in the log after a restart."""
        machine = _machine()
        entries = [machine.entry(1, n, put("row", str(n), "x")) for n in range(1, 6)]
        machine.run(machine.engine.append(entries))
        machine.engine.commit(1, 2)
        machine.run(machine.engine.checkpoint(1))
        for number in range(2, 200):
            # Writes to another tablet start new log segments.
            if number == 2:
                machine.run(machine.engine.create_tablet(2, 0, 10))
            machine.write(2, number - 1, put("row", "a", "y" * 300))
        found = machine.reopen(crash=True)[1]
        self.assertEqual(found.version, 2)
        self.assertEqual([entry.version for entry in found.tail], [3, 4, 5])

    def test_quiet_tablet_does_not_keep_the_log(self) -> None:
        """A small tablet with an old entry is flushed when the log is long."""
        machine = _machine()
        machine.run(machine.engine.create_tablet(2, 0, 10))
        machine.write(2, 1, put("row", "a", "old"))
        for version in range(1, 500):
            machine.write(1, version, put("row", "a", "y" * 300))
        machine.settle()
        self.assertLess(machine.engine._store.wal.segments, 14)
        self.assertEqual(machine.engine.get(2, b"row", b"a"), StoredCell(1, b"old"))

    def test_back_pressure(self) -> None:
        """Appends wait, in order, if the memtables are too large. If too many wait, they are refused."""
        machine = _machine()
        engine = machine.engine
        fired: list[int] = []

        def committed(_ignored: object, version: int) -> None:
            engine.commit(1, version)
            fired.append(version)

        waiting: list[Deferred[None]] = []
        most = 0
        for version in range(1, 200):
            entry = machine.entry(1, version, put("row", str(version), "x" * 5000))
            waiting.append(engine.append([entry]).addCallback(committed, version))
            if version % 20 == 0:
                machine.clock.advance(0.001)
                most = max(most, len(engine._appender._waiting))
        self.assertGreater(most, 50)
        machine.settle(10)
        self.assertEqual(fired, list(range(1, 200)))
        self.assertEqual(len(machine.cells(1)), 199)
        engine._appender._waiting.extend([None] * 10_000)  # type: ignore[list-item]
        with self.assertRaises(Overloaded):
            machine.run(engine.append([machine.entry(1, 200)]))
        engine._appender._waiting.clear()

    def test_closing(self) -> None:
        """`close` finishes the operations in flight and refuses those that have not started."""
        machine = _machine()
        engine = machine.engine
        outcomes: list[Deferred[Any]] = []
        for version in range(1, 60):
            entry = machine.entry(1, version, put("row", str(version), "x" * 5000))
            outcomes.append(engine.append([entry]))
        self.assertGreater(engine._appender.waiting, 10)
        outcomes += [engine.checkpoint(1), engine.compact(1)]
        closed = Deferred.fromCoroutine(engine.close())
        outcomes += [engine.append([machine.entry(1, 60)]), engine.checkpoint(1)]
        machine.run(closed)
        kinds = []
        for outcome in outcomes:
            try:
                machine.run(outcome)
                kinds.append("done")
            except Overloaded:
                kinds.append("refused")
        durable = kinds.count("done")
        self.assertEqual(kinds, ["done"] * durable + ["refused"] * (len(kinds) - durable))
        self.assertEqual(len(machine.reopen(crash=True)[1].tail), durable)

    def test_full_disk(self) -> None:
        """If the disk is full, reads work and writes are refused until there is space."""
        machine = _machine()
        machine.settle()
        version = 0
        machine.disk.capacity_bytes = 0
        refused = 0
        while refused < 3:
            entry = machine.entry(1, version + 1, put("row", str(version + 1), "x" * 800))
            try:
                machine.run(machine.engine.append([entry]))
            except DiskFull:
                refused += 1
                continue
            version += 1
            machine.engine.commit(1, version)
            machine.settle(0.01)
        self.assertGreater(version, 3)
        self.assertEqual(len(machine.cells(1)), version)
        machine.disk.capacity_bytes = 10**9
        machine.settle(20)
        machine.write(1, version + 1, put("row", "after", "x"))
        found = machine.reopen(crash=True)[1]
        self.assertEqual(found.version + len(found.tail), version + 1)

    def test_full_disk_without_writes(self) -> None:
        """A flush that failed because the disk was full is retried without further writes."""
        for write_something in (True, False):
            machine = _machine(checkpoint_writes=3)
            machine.settle()
            if write_something:
                machine.write(1, 1, put("row", "col", "x"))
            machine.disk.capacity_bytes = 0
            with self.assertRaises(DiskFull):
                machine.run(machine.engine.checkpoint(1))
            self.assertTrue(machine.engine.full)
            machine.settle(5)
            self.assertTrue(machine.engine.full)
            machine.disk.capacity_bytes = 10**9
            machine.settle(5)
            self.assertFalse(machine.engine.full)
            machine.run(machine.engine.drop_tablet(1))

    def test_full_disk_without_tablets(self) -> None:
        """The disk no longer counts as full when the last tablet is dropped."""
        machine = _machine()
        machine.disk.capacity_bytes = 0
        with self.assertRaises(DiskFull):
            machine.run(machine.engine.checkpoint(1))
        machine.disk.capacity_bytes = 10**9
        machine.run(machine.engine.drop_tablet(1))
        self.assertFalse(machine.engine.full)

    def test_bad_writes(self) -> None:
        """If a write of a flush is corrupted, the flush is repeated, or the damage is reported later."""
        outcomes = set()
        for ahead in range(16):
            machine = _machine()
            machine.engine.set_meta(1, lambda: b"blob")
            machine.write(1, 1, put("row", "a", "one"))
            machine.settle()
            machine.disk.faults[machine.disk.operations + ahead] = Fault.FLIP
            try:
                machine.run(machine.engine.checkpoint(1))
            except TableDamaged:
                outcomes.add("repeated")
                machine.settle(5)
                machine.run(machine.engine.checkpoint(1))
                self.assertEqual(len(self.flushLoggedErrors(TableDamaged)), 1)
            found = machine.reopen()[1]  # A damaged manifest has an intact copy.
            try:
                self.assertEqual(machine.engine.get(1, b"row", b"a"), StoredCell(1, b"one"))
                self.assertEqual(found.meta, b"blob")
            except TabletDamaged:
                outcomes.add("damaged")
        self.assertIn("damaged", outcomes)


class _SlowMerger:
    """Merger whose merges end when the test fires their Deferreds."""

    def __init__(self) -> None:
        self.waiting: list[Deferred[bool]] = []
        self.can_fork = True

    def merge(self, job: MergeJob) -> Deferred[bool]:
        if not self.can_fork:
            return fail(ChildFailed("cannot fork"))
        self.waiting.append(Deferred())
        return self.waiting[-1]

    def stop(self) -> None:
        """There is no process to stop."""


class CompactionPressureTests(SynchronousTestCase):
    """Compactions that are slower than flushes."""

    def setUp(self) -> None:
        self.patch(compaction, "_CHILD_BYTES", 0)
        self.merger = _SlowMerger()
        self.machine = Machine(merger=self.merger, options=evolve(SMALL, large_value_bytes=10_000))
        self.machine.open()
        self.machine.run(self.machine.engine.create_tablet(1, 0, HASH_SPACE))
        self.version = 0

    def _write(self) -> Deferred[None]:
        self.version += 1
        machine, version = self.machine, self.version
        entry = machine.entry(1, version, put("row", str(version), "x" * 2000))
        appended = machine.engine.append([entry])
        return appended.addCallback(lambda _ignored: machine.engine.commit(1, version))

    def _fill(self) -> list[Deferred[None]]:
        """Write until appends have to wait. Return three waiting appends."""
        for _ in range(300):
            written = self._write()
            self.machine.settle(0.05)
            if not written.called:
                return [written, self._write(), self._write()]
        raise AssertionError("no append had to wait")

    def test_writes_wait(self) -> None:
        """Appends wait while a tablet has too many tables, and continue after a compaction."""
        waiting = self._fill()
        machine = self.machine
        self.assertEqual(len(machine.engine._tablets[1].tables), compaction.STALL_TABLES)
        self.assertLess(machine.engine._store.memory_bytes, SMALL.stall_bytes + 5000)
        self.assertEqual(machine.metric("most_tables"), compaction.STALL_TABLES)
        self.assertEqual(machine.metric("stalled_appends"), 3)
        self.assertGreaterEqual(machine.metric("stalls_total"), 3)
        self.assertEqual(len(machine.cells(1)), self.version - 3)
        self.assertEqual(len(self.merger.waiting), 1)
        machine.settle(60)
        self.assertFalse(waiting[0].called)
        # The next compactions run in the reactor.
        self.merger.can_fork = False
        self.merger.waiting.pop().errback(ChildFailed("killed"))
        for one in waiting:
            machine.run(one)
        machine.settle(60)
        self.assertEqual(len(machine.cells(1)), self.version)
        self.assertLess(machine.metric("most_tables"), 6)
        self.assertEqual(machine.metric("stalled_appends"), 0)

    def test_failing_compactions(self) -> None:
        """Appends do not wait for compactions that fail."""
        waiting = self._fill()
        self.merger.waiting.pop().errback(DiskError("refused"))
        for one in waiting:
            self.machine.run(one)
        tables = len(self.machine.engine._tablets[1].tables)
        self.assertGreater(tables, compaction.STALL_TABLES)

    def test_no_processes(self) -> None:
        """If no process can be started, compactions run in the reactor."""
        self._fill()
        before = self.machine.cells(1)
        self.merger.can_fork = False
        self.merger.waiting.pop().errback(ChildFailed("cannot fork"))
        self.machine.settle(5)
        self.assertLess(len(self.machine.engine._tablets[1].tables), 6)
        after = self.machine.cells(1)
        self.assertEqual({key: after[key] for key in before}, before)

    def test_tablet_dropped_during_compaction(self) -> None:
        """Missing files of a dropped tablet are not reported as damage."""
        machine = self.machine
        self._fill()
        machine.settle(1)
        while machine.engine._appender.waiting:
            # A tablet cannot be dropped while appends wait.
            machine.run(machine.engine.checkpoint(1))
        reported: list[int] = []
        machine.engine.on_damage(lambda tablet, _why: reported.append(tablet))
        machine.run(machine.engine.drop_tablet(1))
        self.merger.waiting.pop().errback(TableDamaged("lsm/tables/x.table", 0, "missing"))
        machine.settle(10)
        self.assertEqual(reported, [])

    def test_requested_checkpoint(self) -> None:
        """A requested checkpoint does not wait for compactions."""
        self._fill()
        self.machine.run(self.machine.engine.checkpoint(1))
        self.assertEqual(len(self.machine.engine._tablets[1].tables), compaction.STALL_TABLES + 1)


class PickTablesTests(SynchronousTestCase):
    """Tests of the function that chooses the tables of a compaction."""

    def test_few_tables(self) -> None:
        """Fewer than four tables are not merged."""
        self.assertIsNone(pick_tables([]))
        self.assertIsNone(pick_tables([1, 1, 1]))

    def test_similar_tables(self) -> None:
        """Neighbours of similar size are merged without a large old table."""
        self.assertEqual(pick_tables([1, 1, 1, 1, 100]), (0, 4))
        self.assertEqual(pick_tables([1, 10, 10, 10, 10, 100]), (0, 5))

    def test_large_new_tables(self) -> None:
        """All tables are merged if the newer ones together are as large as the oldest."""
        self.assertEqual(pick_tables([3, 3, 3, 9]), (0, 4))

    def test_cost(self) -> None:
        """With many flushes, there are few tables, and each byte is written a logarithmic number of times."""
        sizes: list[int] = []
        written = 0
        for _ in range(2000):
            sizes.insert(0, 1)
            while run := pick_tables(sizes):
                start, end = run
                merged = sum(sizes[start:end])
                written += merged
                sizes[start:end] = [merged]
            self.assertLessEqual(len(sizes), MAX_TABLES)
        self.assertLess(written / 2000, 5)

    def test_different_sizes(self) -> None:
        """Tables are merged if there are more than `MAX_TABLES`, whatever their sizes."""
        sizes = [2**n for n in range(30)]
        while len(sizes) > MAX_TABLES:
            run = pick_tables(sizes)
            assert run is not None
            self.assertGreaterEqual(run[1] - run[0], 2)
            sizes[run[0] : run[1]] = [sum(sizes[run[0] : run[1]])]


class CompactionTests(SynchronousTestCase):
    """Compactions merge tables and remove deleted data."""

    def test_overwrites_and_deletions(self) -> None:
        """Merging all tables keeps only the newest cells and no tombstones."""
        machine = _machine()
        for version in range(1, 61):
            col = str(version % 6)
            effect = delete("row", col) if version > 54 else put("row", col, f"v{version}")
            machine.write(1, version, effect, put("other", "x", str(version)))
            if version % 10 == 0:
                machine.run(machine.engine.checkpoint(1))
        machine.settle(10)
        machine.run(machine.engine.compact(1))
        self.assertEqual(machine.cells(1), {(b"other", b"x"): (60, b"60")})
        tables = machine.engine._tablets[1].tables
        self.assertEqual([table.properties.cells for table in tables], [1])
        machine.settle()
        self.assertEqual(len(machine.disk.listdir("lsm/tables")), 1)
        machine.reopen(crash=True)
        self.assertEqual(machine.cells(1), {(b"other", b"x"): (60, b"60")})

    def test_deleted_bytes_are_freed(self) -> None:
        """All tables are merged when a third of the tablet's bytes was deleted."""
        machine = _machine()
        large = [put(f"row{n}", "c", "x" * 5000) for n in range(12)]
        machine.write(1, 1, *large)
        machine.run(machine.engine.checkpoint(1))
        machine.write(1, 2, *(delete(f"row{n}", "c") for n in range(3)))
        machine.run(machine.engine.checkpoint(1))
        machine.settle(10)
        self.assertEqual(len(machine.engine._tablets[1].tables), 2)
        machine.write(1, 3, *(delete(f"row{n}", "c") for n in range(3, 6)))
        machine.run(machine.engine.checkpoint(1))
        machine.settle(10)
        (table,) = machine.engine._tablets[1].tables
        self.assertLess(table.size_bytes, 7 * 5000)
        self.assertEqual(machine.engine.checkpoint_of(1).deleted_bytes, 0)

    def test_deleted_bytes_are_freed_sooner_on_low_space(self) -> None:
        """If disk space is low, `reclaim` frees the space of a single deleted cell."""
        machine = _machine(reserve_bytes=500_000)
        machine.write(1, 1, *(put(f"row{n}", "c", "x" * 5000) for n in range(12)))
        machine.run(machine.engine.checkpoint(1))
        machine.write(1, 2, delete("row0", "c"))
        machine.engine.reclaim()
        machine.settle(10)
        self.assertEqual(machine.engine.checkpoint_of(1).version, 1)
        machine.disk.capacity_bytes -= machine.disk.free_bytes() - 150_000
        machine.engine.reclaim()
        machine.settle(10)
        (table,) = machine.engine._tablets[1].tables
        self.assertEqual(table.properties.cells, 11)

    def test_all_deleted(self) -> None:
        """If all cells are deleted, a compaction leaves no table."""
        machine = _machine()
        machine.write(1, 1, put("row", "a", "x"))
        machine.run(machine.engine.checkpoint(1))
        machine.write(1, 2, delete("row", "a"))
        machine.run(machine.engine.checkpoint(1))
        machine.run(machine.engine.compact(1))
        self.assertEqual(machine.engine._tablets[1].tables, [])
        self.assertEqual(machine.disk.listdir("lsm/tables"), [])

    def test_partial_merge_keeps_tombstones(self) -> None:
        """Tombstones are kept while older tables can have the deleted cells."""
        machine = _machine()
        machine.write(1, 1, *(put("row", str(n), "x" * 400) for n in range(40)))
        machine.run(machine.engine.checkpoint(1))
        for version in range(2, 7):
            machine.write(1, version, delete("row", str(version)))
            machine.run(machine.engine.checkpoint(1))
            machine.settle(1)
        self.assertLess(len(machine.engine._tablets[1].tables), 5)
        expected = {str(n).encode() for n in range(40) if not 2 <= n <= 6}
        self.assertEqual({col for _row, col in machine.cells(1)}, expected)

    def test_damaged_input(self) -> None:
        """A compaction that finds a corrupt block fails and reports it."""
        machine = _machine()
        for version in (1, 2):
            machine.write(1, version, put("row", str(version), "x" * 2000))
            machine.run(machine.engine.checkpoint(1))
        name = machine.disk.listdir("lsm/tables")[0]
        machine.disk.flip_bit(f"lsm/tables/{name}", 8 * 500)
        with self.assertRaises(TableDamaged):
            machine.run(machine.engine.compact(1))
        with self.assertRaises(TabletDamaged):
            machine.engine.get(1, b"row", b"1")
        # The other blocks can be read and written, also after a restart.
        for _ in range(2):
            self.assertIn("checksum", machine.engine.damage(1))
            stored = machine.engine.get(1, b"row", b"2")
            self.assertEqual(None if stored is None else stored.version, 2)
            with self.assertRaises(TabletDamaged):
                machine.run(machine.engine.compact(1))
            machine.settle()
            self.assertEqual(machine.reopen()[1].damaged, "")
        machine.write(1, 3, put("row", "1", "new"))
        machine.run(machine.engine.checkpoint(1))
        stored = machine.engine.get(1, b"row", b"1")
        self.assertEqual(None if stored is None else stored.value, b"new")
