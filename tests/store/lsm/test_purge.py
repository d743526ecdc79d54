"""Tests of purges in the engine. They search all files for a marker."""

from __future__ import annotations

from itertools import count

from attrs import evolve
from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import DiskFull, PennCloudError
from penncloud.store.lsm.entry import Effect
from penncloud.store.lsm.errors import Overloaded, TabletDamaged
from penncloud.store.lsm.options import EngineOptions
from penncloud.store.lsm.store import table_path
from tests.harness.memory_disk import Fault
from tests.store.lsm.machine import SMALL, Machine, delete, put

SECRET = b"SECRET"
LARGE = SECRET * 200


class PurgeTests(SynchronousTestCase):
    def start(self, seed: int = 0, options: EngineOptions = SMALL) -> Machine:
        machine = self.machine = Machine(seed, options)
        machine.open()
        machine.run(machine.engine.create_tablet(1, 0, 2**32))
        self.versions = count(1)
        return machine

    def write(self, *effects: Effect, flush: bool = False) -> None:
        self.machine.write(1, next(self.versions), *effects)
        if flush:
            self.machine.run(self.machine.engine.checkpoint(1))

    def with_secrets(self, seed: int = 0, options: EngineOptions = SMALL) -> Machine:
        """Return a machine with deleted data in the log, a table and a value file."""
        machine = self.start(seed, options)
        self.write(*(put(f"row {n}", "kept", "k" * 60 * n) for n in range(22)))
        self.write(put("SECRET", "SECRET", ""), put("r", "small", SECRET))
        self.write(put("r", "large", LARGE), put("r", "kept", "k" * 1000), flush=True)
        self.write(put("r", "only in the log", LARGE))
        self.write(delete("SECRET", "SECRET"), delete("r", "only in the log"))
        self.write(put("r", "small", "new"), put("r", "large", "new"))
        places = {path.split("/")[1] for path in machine.disk.files_with(SECRET)}
        self.assertEqual(places, {"log", "tables", "values"})
        return machine

    def purge(self) -> None:
        self.machine.run(self.machine.engine.purge())
        self.assertEqual(self.machine.disk.files_with(SECRET), [])
        self.machine.run(self.machine.engine.record_purge(5))

    def restart(self) -> None:
        for tablet, found in self.machine.reopen(crash=True).items():
            self.assertEqual(found.damaged, "")
            self.machine.engine.commit(tablet, found.version + len(found.tail))

    def test_power_cut_or_fault_at_each_step(self) -> None:
        """No cell is lost or returns, and the next purge completes the work."""
        machine = self.with_secrets()
        cells, first = machine.cells(1), machine.disk.operations
        self.purge()
        trace = enumerate(machine.disk.trace[first:])
        for step in [step for step, what in trace if not what.startswith("read")]:
            for fault in (None, Fault.FULL, Fault.FAIL):
                machine = self.with_secrets(step)
                machine.cells(1)
                self.interrupt_purge(machine.disk.operations + step, fault)
                self.assertEqual(machine.cells(1), cells)
                self.purge()
                self.restart()
                self.assertEqual((machine.cells(1), machine.disk.files_with(SECRET)), (cells, []))

    def interrupt_purge(self, operation: int, fault: Fault | None) -> None:
        machine, disk = self.machine, self.machine.disk
        if fault is None:
            disk.unplug_at = operation
        else:
            disk.faults[operation] = fault
        purging = Deferred.fromCoroutine(machine.engine.purge())
        purging.addErrback(lambda failure: failure.trap(PennCloudError))
        machine.until(lambda: purging.called or disk.dead or disk.failure)
        disk.faults.clear()
        if fault is not Fault.FULL:
            for call in list(machine.clock.getDelayedCalls()):
                call.cancel()
            self.restart()

    def test_overwritten_cell_without_any_tombstone(self) -> None:
        self.start()
        self.write(put("r", "c", SECRET), flush=True)
        self.write(put("r", "c", "new"))
        self.purge()

    def test_compressed_table(self) -> None:
        machine = self.start(options=evolve(SMALL, compression="zstd"))
        self.write(put("r", "c", SECRET * 100), flush=True)
        self.assertIn(table_path(1), machine.disk.files_with(SECRET * 100))
        self.write(delete("r", "c"))
        self.purge()

    def test_reused_segments_of_the_log(self) -> None:
        machine = self.start()
        for _ in range(2):
            for number in range(60):
                self.write(put("r", "c", SECRET * 150), flush=number % 20 == 19)
            self.write(delete("r", "c"))
            self.purge()
        self.assertIn("open_overwrite", " ".join(machine.disk.trace))

    def test_uncommitted_entry_is_kept_without_its_segment(self) -> None:
        machine = self.with_secrets()
        entry = machine.entry(1, next(self.versions), put("r", "c", "undecided"))
        machine.run(machine.engine.append([entry]))
        self.purge()
        self.assertEqual(machine.reopen(crash=True)[1].tail, [entry])

    def test_rows_of_a_dropped_half_of_a_split(self) -> None:
        machine = self.start()
        self.write(*(put(f"row {n}", "c", f"<{n}>") for n in range(10)))
        machine.run(machine.engine.split_tablet(1, 2**31, 2, 3))
        _, value = next(iter(machine.cells(3).values()))
        machine.run(machine.engine.drop_tablet(3))
        self.purge()
        self.assertEqual(machine.disk.files_with(value), [])

    def test_new_cells_cause_no_compaction_and_no_holes(self) -> None:
        machine = self.with_secrets()
        self.purge()
        compacted, first = machine.metric("compacted_bytes_total"), machine.disk.operations
        self.write(put("r", "added", "a" * 2000))
        self.purge()
        self.assertEqual(machine.metric("compacted_bytes_total"), compacted)
        self.assertNotIn("punch_holes", " ".join(machine.disk.trace[first:]))

    def test_idle_engine_writes_nothing(self) -> None:
        machine = self.with_secrets()
        self.purge()
        machine.settle()
        first = machine.disk.operations
        self.purge()
        self.assertEqual(machine.disk.trace[first:], [])

    def test_snapshot_during_a_purge_stays_readable(self) -> None:
        machine = self.start()
        self.write(put("r", "c", LARGE))
        purging = Deferred.fromCoroutine(machine.engine.purge())
        snapshot = machine.engine.snapshot(1)
        self.write(delete("r", "c"))
        self.assertRaises(Overloaded, machine.run, purging)
        self.assertEqual([cell.value for cell in snapshot.scan(b"r")], [LARGE])
        snapshot.close()
        self.purge()

    def test_checkpoint_that_is_being_sent(self) -> None:
        machine = self.with_secrets()
        export = machine.engine.export_checkpoint(1, machine.engine.checkpoint_of(1).checkpoint_no)
        self.assertRaises(Overloaded, self.purge)
        header = machine.run(export.read(0)).data
        self.assertIn(LARGE, machine.run(export.read(len(header))).data)
        export.close()
        self.purge()

    def test_slow_scrubber_gives_up_a_replaced_table(self) -> None:
        machine = self.with_secrets(options=evolve(SMALL, scrub_bytes_per_s=400, scrub_rest_s=1))
        machine.settle(2)
        self.purge()

    def test_full_disk_is_left_to_writes(self) -> None:
        machine = self.with_secrets()
        machine.disk.capacity_bytes -= machine.disk.free_bytes() - 100
        machine.settle()
        first = machine.disk.operations
        self.assertRaises(DiskFull, self.purge)
        self.assertNotIn("create", " ".join(machine.disk.trace[first:]))
        machine.disk.capacity_bytes *= 10
        self.purge()

    def test_damaged_tablet_keeps_its_log_and_values(self) -> None:
        machine = self.with_secrets()
        machine.disk.remove(table_path(machine.engine.checkpoint_of(1).tables[0].file))
        machine.run(machine.disk.sync_dir("lsm/tables"))
        machine.reopen()
        machine.settle()
        first = machine.disk.operations
        self.assertRaises(TabletDamaged, self.purge)
        self.assertEqual(machine.disk.trace[first:], [])

    def test_close_during_a_purge(self) -> None:
        for milliseconds in range(0, 90, 3):
            machine = self.with_secrets()
            cells = machine.cells(1)
            purging = Deferred.fromCoroutine(machine.engine.purge())
            machine.settle(milliseconds / 1000)
            machine.run(machine.engine.close())
            self.successResultOf(purging.addErrback(lambda failure: failure.trap(Overloaded)))
            self.assertEqual(+machine.disk.open_files, {})
            self.restart()
            self.assertEqual(machine.cells(1), cells)
