"""Compares the engine with a dict, for random sequences of operations and crashes.

`scripts/test --long` runs more and longer sequences (some minutes).
"""

from __future__ import annotations

from functools import partial

from attrs import evolve
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.lsm.engine import TabletRecovery
from penncloud.store.lsm.entry import DeleteEffect, Effect, PutEffect
from penncloud.store.lsm.keys import HASH_SPACE
from penncloud.store.lsm.snapshot import Snapshot
from penncloud.store.placement.tablets import row_hash
from tests.long import IS_LONG
from tests.store.lsm.machine import SMALL, Machine

Cells = dict[tuple[bytes, bytes], tuple[int, bytes]]

_rows = st.sampled_from([b"a", b"b", b"row \0\xff", b"c" * 30, b"d", b"e", b"f"])
_cols = st.sampled_from([b"", b"0", b"1", b"2\0", b"2\0\1", b"3" * 20])
_values = st.one_of(
    st.binary(max_size=20), st.sampled_from([b"", b"v" * 300, b"w" * 3000, b"x" * 9000])
)
_effects: st.SearchStrategy[Effect] = st.one_of(
    st.builds(PutEffect, _rows, _cols, _values), st.builds(DeleteEffect, _rows, _cols)
)


class EngineAgainstDict(RuleBasedStateMachine):
    """An engine whose tablets cover the hash space. `cells` are the expected cells."""

    def __init__(self) -> None:
        super().__init__()
        self.machine = Machine(
            seed=1, options=evolve(SMALL, memtable_bytes=4000, segment_bytes=3000)
        )
        self.machine.open()
        self.machine.run(self.machine.engine.create_tablet(1, 0, HASH_SPACE))
        self.cells: Cells = {}
        # Range and version of each tablet.
        self.tablets: dict[int, tuple[int, int]] = {1: (0, HASH_SPACE)}
        self.versions: dict[int, int] = {1: 0}
        self.snapshots: list[tuple[int, Snapshot, Cells]] = []
        self.next_tablet = 2
        self._set_meta()

    def _set_meta(self) -> None:
        for tablet in self.tablets:
            self.machine.engine.set_meta(tablet, partial(self._meta, tablet))

    def _meta(self, tablet: int) -> bytes:
        return b"at %d" % self.versions[tablet]

    def _tablet_of(self, row: bytes) -> int:
        position = row_hash(row)
        return next(t for t, (lo, hi) in self.tablets.items() if lo <= position < hi)

    def _cells_of(self, tablet: int) -> Cells:
        return {key: cell for key, cell in self.cells.items() if self._tablet_of(key[0]) == tablet}

    def _apply(self, effect: Effect, version: int) -> None:
        key = (effect.row, effect.col)
        if isinstance(effect, PutEffect):
            self.cells[key] = (version, effect.value)
        else:
            self.cells.pop(key, None)

    @rule(effects=st.lists(_effects, min_size=1, max_size=4))
    def write(self, effects: list[Effect]) -> None:
        """Append one entry for each tablet that the effects change."""
        by_tablet: dict[int, list[Effect]] = {}
        for effect in effects:
            by_tablet.setdefault(self._tablet_of(effect.row), []).append(effect)
        engine = self.machine.engine
        entries = [
            self.machine.entry(tablet, self.versions[tablet] + 1, *chosen)
            for tablet, chosen in by_tablet.items()
        ]
        self.machine.run(engine.append(entries))
        for entry in entries:
            self.versions[entry.tablet] = entry.version
            for effect in entry.effects:
                self._apply(effect, entry.version)
            engine.commit(entry.tablet, entry.version)

    @rule(seconds=st.sampled_from([0.0, 0.001, 0.003, 0.01, 0.2]))
    def wait(self, seconds: float) -> None:
        self.machine.settle(seconds)

    @rule(crash=st.booleans())
    def restart(self, crash: bool) -> None:
        self.snapshots.clear()
        self._check_recovery(self.machine.reopen(crash))

    @rule(effects=st.lists(_effects, min_size=1, max_size=2), steps=st.integers(0, 8))
    def crash_with_a_write_in_flight(self, effects: list[Effect], steps: int) -> None:
        """Crash during a write, which must be either complete or missing afterwards."""
        tablet = self._tablet_of(effects[0].row)
        mine = [effect for effect in effects if self._tablet_of(effect.row) == tablet]
        version = self.versions[tablet] + 1
        self.machine.disk.unplug_at = self.machine.disk.operations + steps
        self.machine.engine.append([self.machine.entry(tablet, version, *mine)])
        self.machine.settle(0.005)
        self.snapshots.clear()
        self._check_recovery(self.machine.reopen(crash=True), tablet, mine)

    def _check_recovery(
        self,
        found: dict[int, TabletRecovery],
        in_flight: int = 0,
        effects: list[Effect] | None = None,
    ) -> None:
        assert set(found) == set(self.tablets)
        for tablet, recovery in found.items():
            assert recovery.damaged == ""
            assert (recovery.lo, recovery.hi) == self.tablets[tablet]
            assert recovery.meta in (b"", b"at %d" % recovery.version)
            last = recovery.version + len(recovery.tail)
            if tablet == in_flight and last == self.versions[tablet] + 1:
                self.versions[tablet] = last
                for effect in effects or ():
                    self._apply(effect, last)
            assert last == self.versions[tablet], (tablet, last, self.versions[tablet])
            self.machine.engine.commit(tablet, last)
        self._set_meta()

    @rule(data=st.data())
    def checkpoint(self, data: st.DataObject) -> None:
        tablet = data.draw(st.sampled_from(sorted(self.tablets)))
        self.machine.run(self.machine.engine.checkpoint(tablet))

    @rule(data=st.data())
    def compact(self, data: st.DataObject) -> None:
        tablet = data.draw(st.sampled_from(sorted(self.tablets)))
        self.machine.run(self.machine.engine.compact(tablet))

    @precondition(lambda self: len(self.tablets) < 5)
    @rule(data=st.data(), noops=st.integers(0, 2))
    def split(self, data: st.DataObject, noops: int) -> None:
        """Split a tablet at its last committed entry, which `noops` entries without effects follow."""
        tablet = data.draw(st.sampled_from(sorted(self.tablets)))
        point = self.machine.engine.split_point(tablet)
        lo, hi = self.tablets[tablet]
        if point is None:
            point = (lo + hi) // 2
        left, right = self.next_tablet, self.next_tablet + 1
        self.next_tablet += 2
        version = self.versions[tablet]
        for number in range(noops):
            entry = self.machine.entry(tablet, version + 1 + number)
            self.machine.run(self.machine.engine.append([entry]))
        self.machine.run(self.machine.engine.split_tablet(tablet, point, left, right, (version, 1)))
        del self.tablets[tablet]
        version = self.versions.pop(tablet)
        self.tablets |= {left: (lo, point), right: (point, hi)}
        self.versions |= {left: version, right: version}
        self._set_meta()

    @precondition(lambda self: len(self.snapshots) < 3)
    @rule(data=st.data())
    def snapshot(self, data: st.DataObject) -> None:
        tablet = data.draw(st.sampled_from(sorted(self.tablets)))
        taken = self.machine.engine.snapshot(tablet)
        self.snapshots.append((tablet, taken, self._cells_of(tablet)))

    @precondition(lambda self: self.snapshots)
    @rule()
    def close_snapshot(self) -> None:
        self.snapshots.pop(0)[1].close()

    @invariant()
    def same_cells(self) -> None:
        engine = self.machine.engine
        for tablet in self.tablets:
            assert self.machine.cells(tablet) == self._cells_of(tablet)
        for (row, col), (version, value) in self.cells.items():
            stored = engine.get(self._tablet_of(row), row, col)
            assert stored is not None
            assert (stored.version, stored.value) == (version, value)
        row = b"a"
        cols = [cell.col for cell in engine.scan(self._tablet_of(row), row, b"1", b"3", True)]
        assert cols == sorted(
            (c for r, c in self.cells if r == row and b"1" <= c < b"3"), reverse=True
        )

    @invariant()
    def same_snapshots(self) -> None:
        for _tablet, taken, cells in self.snapshots:
            seen = {(c.row, c.col): (c.version, c.value) for c in taken.scan_tablet()}
            assert seen == cells

    @invariant()
    def few_files(self) -> None:
        names = self.machine.disk.listdir("lsm/tables")
        manifest = self.machine.engine._store.manifest
        live = len(manifest.tables()) + len(manifest.metas())
        # Files that are being written or have just been replaced.
        assert len(names) <= live + 4, (names, live)


class StatefulTests(SynchronousTestCase):
    """Runs the comparison."""

    def test_engine_against_dict(self) -> None:
        """The engine has the same cells as a dict after any sequence of operations and crashes."""
        run_state_machine_as_test(
            EngineAgainstDict,
            settings=settings(
                max_examples=600 if IS_LONG else 60,
                stateful_step_count=60 if IS_LONG else 40,
                deadline=None,
                suppress_health_check=list(HealthCheck),
            ),
        )
