"""Fault injection: crashes, full disks, failed syncs and flipped bits at every disk operation.

A workload uses all features: appends to several tablets, checkpoints, compactions, a split and a drop. It
knows the acknowledged state and the state after the current operation. After any fault, a restart must find
one of the two, or report the damage.

With `scripts/test --long`, ten times as many bits are flipped (some minutes).
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any

from attrs import evolve, frozen
from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import DiskError, DiskFailed, DiskFull
from penncloud.store.lsm.entry import Effect, PutEffect
from penncloud.store.lsm.errors import StoreDamaged, TableDamaged, TabletDamaged
from penncloud.store.lsm.keys import HASH_SPACE
from penncloud.store.lsm.store import LOG, MANIFEST, TABLES, VALUES
from penncloud.store.placement.tablets import row_hash
from tests.harness.memory_disk import Fault
from tests.long import IS_LONG
from tests.store.lsm.machine import SMALL, Machine, Stuck, delete, put

# Number of bits to flip in each file.
_BITS = 2000 if IS_LONG else 200
_ROWS = [f"row{number}" for number in range(6)]


@frozen
class Tablet:
    """Expected content of a tablet."""

    lo: int
    hi: int
    version: int
    cells: dict[tuple[bytes, bytes], tuple[int, bytes]]

    def with_effects(self, effects: list[Effect]) -> Tablet:
        version = self.version + 1
        cells = dict(self.cells)
        for effect in effects:
            if isinstance(effect, PutEffect):
                cells[effect.row, effect.col] = (version, effect.value)
            else:
                cells.pop((effect.row, effect.col), None)
        return evolve(self, version=version, cells=cells)

    def between(self, lo: int, hi: int) -> Tablet:
        cells = {key: cell for key, cell in self.cells.items() if lo <= row_hash(key[0]) < hi}
        return evolve(self, lo=lo, hi=hi, cells=cells)


State = dict[int, Tablet]


class Workload:
    """A sequence of operations. After a crash, the state must be `known` or `attempt`."""

    def __init__(self, machine: Machine) -> None:
        self.machine = machine
        self.known: State = {}
        self.attempt: State = {}
        self.on_full: Callable[[], None] = lambda: None
        self.refusals = 0

    def run(self) -> None:
        """Execute all steps. Raises Stuck after a power failure, DiskFailed after a disk failure."""
        machine, middle = self.machine, HASH_SPACE // 2
        machine.open()
        self._step({1: Tablet(0, HASH_SPACE, 0, {})}, self._create(1, 0, HASH_SPACE))
        for number in range(4):
            self._write({1: [put(row, str(number), f"{row} {number} " * 30) for row in _ROWS]})
        self._step(self.known, lambda: machine.engine.checkpoint(1))
        self._step(
            {**self.known, 2: Tablet(0, HASH_SPACE, 0, {})},
            self._create(2, 0, HASH_SPACE),
        )
        self._write({1: [delete("row1", "0"), put("row2", "0", b"")], 2: [put("x", "y", "z")]})
        self._step(self.known, lambda: machine.engine.checkpoint(1))
        self._step(self.known, lambda: machine.engine.compact(1))
        one = self.known[1]
        halves = {3: one.between(0, middle), 4: one.between(middle, HASH_SPACE)}
        self._step(
            {2: self.known[2], **halves},
            lambda: machine.engine.split_tablet(1, middle, 3, 4),
        )
        for number in range(4, 7):
            effects: dict[int, list[Effect]] = {}
            for row in _ROWS:
                half = 3 if row_hash(row.encode()) < middle else 4
                value = "v" * (1200 if row == _ROWS[number % len(_ROWS)] else 300)
                effects.setdefault(half, []).append(put(row, str(number), value))
            self._write(effects)
        self._step(self.known, lambda: machine.engine.compact(3))
        self._step(
            {tablet: state for tablet, state in self.known.items() if tablet != 2},
            lambda: machine.engine.drop_tablet(2),
        )
        self._step(self.known, lambda: machine.engine.checkpoint(4))
        machine.settle(0.1)

    def _create(self, tablet: int, lo: int, hi: int) -> Callable[[], Coroutine[Any, Any, None]]:
        return lambda: self.machine.engine.create_tablet(tablet, lo, hi)

    def _step(
        self, after: State, work: Callable[[], Coroutine[Any, Any, Any] | Deferred[Any]]
    ) -> None:
        self.attempt = after
        while True:
            try:
                self.machine.run(work())
            except DiskFull:
                # Nothing was changed, so the step can be repeated.
                self.attempt = self.known
                self.refusals += 1
                self.on_full()
                self.attempt = after
                continue
            break
        self.known = after

    def _write(self, effects: dict[int, list[Effect]]) -> None:
        after = dict(self.known)
        entries = []
        for tablet, chosen in effects.items():
            after[tablet] = self.known[tablet].with_effects(chosen)
            entries.append(self.machine.entry(tablet, after[tablet].version, *chosen))
        self._step(after, lambda: self.machine.engine.append(entries))
        for entry in entries:
            self.machine.engine.commit(entry.tablet, entry.version)


def start(machine: Machine) -> State:
    """Start a machine and return its state. Raises TabletDamaged, StoreDamaged."""
    state: State = {}
    for tablet, recovery in machine.open().items():
        if recovery.damaged:
            raise TabletDamaged(tablet, recovery.damaged)
        version = recovery.version + len(recovery.tail)
        machine.engine.commit(tablet, version)
        state[tablet] = Tablet(recovery.lo, recovery.hi, version, machine.cells(tablet))
        for (row, col), (_version, value) in state[tablet].cells.items():
            cell = machine.engine.get(tablet, row, col)
            assert cell is not None
            assert cell.value == value
    return state


def restarted(machine: Machine) -> Machine:
    """Return the machine after a power failure. It is not started yet."""
    after = Machine(options=machine.options)
    after.clock = machine.clock
    after.disk = machine.disk.crash()
    after.engine = after._engine()
    return after


class EveryOperationTests(SynchronousTestCase):
    """Runs the workload with a fault at operation 0, 1, 2, ..."""

    options = evolve(SMALL, segment_bytes=4000, memtable_bytes=15_000)

    def _each(self, seeds: int = 1) -> Any:
        """Yield workloads on new machines, until one needs fewer than `at` operations."""
        for at in range(10_000):
            for seed in range(seeds):
                machine = Machine(seed=at * 10 + seed, options=self.options)
                workload = Workload(machine)
                yield at, workload
            if machine.disk.operations <= at:
                return

    def test_crash(self) -> None:
        """After a power failure, all acknowledged writes exist, and writes continue."""
        runs = 0
        for at, workload in self._each(seeds=2):
            machine = workload.machine
            machine.disk.unplug_at = at
            try:
                workload.run()
            except Stuck:
                runs += 1
            again = restarted(machine)
            state = start(again)
            self.assertIn(state, (workload.known, workload.attempt), f"crash at {at}")
            for tablet, expected in state.items():
                again.write(tablet, expected.version + 1, put("row0", "after", "crash"))
            last = start(restarted(again))
            self.assertEqual(
                {tablet: one.version - 1 for tablet, one in last.items()},
                {tablet: one.version for tablet, one in state.items()},
            )
        self.assertGreater(runs, 150)

    def test_full(self) -> None:
        """An operation that fails because the disk is full changes nothing, and can be repeated."""
        refusals = 0
        for at, workload in self._each():
            machine = workload.machine
            machine.disk.faults[at] = Fault.FULL
            try:
                workload.run()
            except DiskFull:
                # The first start has failed.
                self.assertEqual(workload.known, {}, f"full at {at}")
                machine.engine = machine._engine()
                workload.run()
            refusals += workload.refusals
            self.assertEqual(start(restarted(machine)), workload.known, f"full at {at}")
        self.assertGreater(refusals, 20)

    def test_full_until_space_is_freed(self) -> None:
        """While the disk is full, reads work. Writes succeed when there is space, without a restart."""
        for at in range(40, 200, 7):
            machine = Machine(seed=at, options=self.options)
            workload = Workload(machine)

            def free(machine: Machine = machine, workload: Workload = workload) -> None:
                for tablet, expected in workload.known.items():
                    self.assertEqual(machine.cells(tablet), expected.cells)
                if workload.refusals % 5 == 0:
                    machine.disk.capacity_bytes = 2**40
                    machine.settle(2)

            workload.on_full = free
            machine.disk.faults[at] = Fault.FULL
            machine.disk.capacity_bytes = 30_000 + at * 100
            workload.run()
            self.assertEqual(start(restarted(machine)), workload.known, f"full at {at}")

    def test_failed(self) -> None:
        """After an I/O error, no wrong data is acknowledged, read, or found after a restart."""
        failures = 0
        for at, workload in self._each():
            machine = workload.machine
            machine.disk.faults[at] = Fault.FAIL
            try:
                workload.run()
            except DiskFailed, DiskError, TabletDamaged, TableDamaged, Stuck:
                failures += 1
            self.flushLoggedErrors(DiskError, TableDamaged)
            try:
                state = start(restarted(machine))
            except TabletDamaged:
                continue
            self.assertIn(state, (workload.known, workload.attempt), f"failure at {at}")
        self.assertGreater(failures, 80)

    def test_corrupted_write(self) -> None:
        """A write that is silently corrupted is reported, or has no effect on the cells."""
        reported = 0
        for at, workload in self._each():
            machine = workload.machine
            machine.disk.faults[at] = Fault.FLIP
            try:
                workload.run()
                machine.settle(10)
                self.flushLoggedErrors(TableDamaged)
                self.assertEqual(start(restarted(machine)), workload.known, f"flip at {at}")
            except TabletDamaged, TableDamaged, StoreDamaged:
                self.flushLoggedErrors(TableDamaged)
                reported += 1
        self.assertGreater(reported, 8)


class FlippedBitTests(SynchronousTestCase):
    """Flips single bits in the files of a stopped engine."""

    def test_every_kind_of_file(self) -> None:
        """After a bit flip, the cells are unchanged, or an error names the damaged file."""
        machine = Machine(options=EveryOperationTests.options)
        workload = Workload(machine)
        workload.run()
        machine.engine.set_meta(3, lambda: b"the owner's data")
        machine.run(machine.engine.checkpoint(3))
        # An entry that is only in the log. After a pause, the log writes a note with the last entries.
        row = next(row for row in _ROWS if row_hash(row.encode()) < HASH_SPACE // 2)
        workload._write({3: [put(row, "last", "x" * 200)]})
        machine.settle(1)
        disk = restarted(machine).disk
        kinds: dict[str, list[int]] = {}
        files = [MANIFEST] + [f"{d}/{n}" for d in (LOG, TABLES, VALUES) for n in disk.listdir(d)]
        for path in files:
            content = disk.read(path).rstrip(b"\0")
            step = max(1, len(content) * 8 // _BITS)
            counts = kinds.setdefault(path.rpartition(".")[2], [0, 0])
            for bit in range(0, len(content) * 8, step):
                again = restarted(machine)
                again.disk.flip_bit(path, bit)
                try:
                    self.assertEqual(start(again), workload.known, f"{path} bit {bit}")
                    counts[0] += 1
                except (TabletDamaged, StoreDamaged) as error:
                    self.assertRegex(str(error), "lsm/|log: ")
                    counts[1] += 1
        self.assertEqual(set(kinds), {MANIFEST, "log", LOG + "/ends", "table", "meta", "values"})
        # The manifest has a copy, and the notes in the log take the place of `ends`.
        for kind in (MANIFEST, LOG + "/ends"):
            self.assertEqual(kinds.pop(kind)[1], 0, kind)
        for kind, (_harmless, reported) in kinds.items():
            self.assertGreater(reported, 20, kind)
