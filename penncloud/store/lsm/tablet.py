"""State of an open tablet, and reads, which merge its memtables and tables."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from itertools import chain, takewhile
from typing import Final, Protocol, TypeAlias

import msgspec
from attrs import define, field

from penncloud.platform.errors import PennCloudError
from penncloud.store.lsm.bloom import probe_of
from penncloud.store.lsm.entry import Entry, size_of
from penncloud.store.lsm.errors import TableDamaged, TabletDamaged
from penncloud.store.lsm.gaps import MIN_GAP_CELLS, Gaps
from penncloud.store.lsm.history import Span, add_entries
from penncloud.store.lsm.keys import ABOVE_ALL, hash_key, pack, row_interval, unpack
from penncloud.store.lsm.manifest import TabletState
from penncloud.store.lsm.memtable import LargeCell, Memtable, Slot, StoredCell, Tombstone
from penncloud.store.lsm.merging import merged_runs
from penncloud.store.lsm.table import Table
from penncloud.store.lsm.values import ValueDamaged, ValueReader

# Corrupt blocks of a tablet that are logged.
_MAX_REPORTED: Final = 100
# A scan reports the tombstones that it steps over in portions of this size. Fewer do not matter.
MANY_TOMBSTONES: Final = 64

# Receives a tablet and a number of tombstones.
OnTombstones: TypeAlias = Callable[["TabletStore", int], None]


class Source(Protocol):
    """Sorted cells: a memtable or a table."""

    def runs(
        self, first: bytes, last: bytes, reverse: bool = False
    ) -> Iterator[list[tuple[bytes, Slot]]]:
        """Yield the cells and tombstones with first <= key < last in non-empty lists, sorted or reversed."""
        ...


class ScannedCell(msgspec.Struct, frozen=True, gc=False):
    """A cell returned by a scan. `value` may be truncated; `size_bytes` is the size of the whole value."""

    row: bytes
    col: bytes
    version: int
    value: bytes
    size_bytes: int


class Pending(msgspec.Struct, frozen=True, gc=False):
    """A durable entry that is not committed. In the log, it is at or after `position`."""

    entry: Entry
    position: int


@define(eq=False)
class TabletStore:
    """An open tablet. `state` is its state in the manifest on disk."""

    tablet: int
    state: TabletState
    # Why the tablet cannot be used at all: unknown data is missing. Empty if it can be used.
    damaged: str
    # Why some blocks of its tables cannot be read. Only reads of these blocks fail.
    spoiled: str
    # Called once for each new reason.
    on_damage: Callable[[TabletStore, str], None]
    values: ValueReader
    active: Memtable
    # Version and epoch of the last committed entry.
    committed: int
    committed_epoch: int
    # Versions of the last durable entry, and of the last one that was appended.
    durable: int
    prepared: int
    # Version and epoch of the last durable entry. Each note in the log has those of all tablets.
    last_durable: tuple[int, int]
    # Up to the last committed entry.
    history: list[Span] = field(factory=list)
    pending: deque[Pending] = field(factory=deque)
    # Memtables that are being flushed, newest first.
    frozen: list[Memtable] = field(factory=list)
    tables: list[Table] = field(factory=list)
    # Number of entries that were committed since the last flush started.
    unflushed: int = 0
    # Tombstones that scans have stepped over since the last removal, see `tombstones`.
    tombstone_steps: int = 0
    gaps: Gaps = field(factory=Gaps)
    # `Engine.void` is in progress: the log may already say that entries in `pending` are void.
    voiding: bool = False
    # The tablet is being split, dropped or replaced: appends are refused.
    sealed: bool = False
    # Reasons that were reported for corrupt blocks.
    reported: set[str] = field(factory=set)

    @classmethod
    def from_checkpoint(
        cls,
        tablet: int,
        state: TabletState,
        on_damage: Callable[[TabletStore, str], None],
        values: ValueReader,
    ) -> TabletStore:
        """Create a tablet with the state of its last checkpoint. The tables are added by the caller."""
        version = state.version
        return cls(
            tablet=tablet,
            state=state,
            damaged=state.damaged,
            spoiled=state.spoiled,
            on_damage=on_damage,
            values=values,
            active=Memtable(state.log_position),
            committed=version,
            committed_epoch=state.entry_epoch,
            durable=version,
            prepared=version,
            last_durable=(version, state.entry_epoch),
            history=list(state.history),
            reported={state.spoiled} if state.spoiled else set(),
        )

    def check(self) -> None:
        """Raise TabletDamaged if the tablet cannot be used at all."""
        if self.damaged:
            raise TabletDamaged(self.tablet, self.damaged)

    def check_intact(self) -> None:
        """Raise TabletDamaged if any damage is known, even in a single block."""
        if self.damage:
            raise TabletDamaged(self.tablet, self.damage)

    @property
    def damage(self) -> str:
        """Why the tablet, or some of its blocks, cannot be read. Empty if no damage is known."""
        return self.damaged or self.spoiled

    def add_corrupt_block(self, error: PennCloudError) -> TabletDamaged:
        """Report a block that cannot be read. Return the exception that the caller should raise."""
        reason = str(error)
        if not self.spoiled:
            self.spoiled = reason
        if reason not in self.reported and len(self.reported) < _MAX_REPORTED:
            self.reported.add(reason)
            self.on_damage(self, reason)
        return TabletDamaged(self.tablet, reason)

    @property
    def mergeable_tables(self) -> list[Table]:
        """The tables that are newer than all with known damage."""
        if self.damaged or len(self.reported) >= _MAX_REPORTED:
            return []
        paths = {reason.partition(":")[0] for reason in self.reported}
        return list(takewhile(lambda table: table.path not in paths, self.tables))

    def mark_damaged(self, reason: str) -> None:
        """Refuse all use of the tablet, because unknown data is missing."""
        if not self.damaged:
            self.damaged = reason
            self.on_damage(self, reason)

    @property
    def memtables(self) -> list[Memtable]:
        """The tablet's memtables, newest first."""
        return [self.active, *self.frozen]

    @property
    def memory_bytes(self) -> int:
        """Size of all memtables."""
        return sum(memtable.size_bytes for memtable in self.memtables)

    def needed_from(self, flushed: Collection[Memtable] = ()) -> int | None:
        """Return the log position of the oldest entry that is not in a table, or None.

        The memtables `flushed` are already in tables.
        """
        for memtable in reversed(self.memtables):
            if memtable.entries and memtable not in flushed:
                return memtable.log_position
        return self.pending[0].position if self.pending else None

    def freeze(self) -> None:
        """Start a new memtable. The old one is not changed any more."""
        if self.active.entries:
            self.frozen.insert(0, self.active)
            self.active = Memtable(self.active.log_position)

    def add(self, entry: Entry, position: int) -> None:
        """Add an entry that has become durable."""
        self.pending.append(Pending(entry, position))
        self.durable = entry.version
        self.last_durable = entry.version, entry.entry_epoch

    def void(self, version: int) -> None:
        """Remove the uncommitted entries after `version`."""
        while self.pending and self.pending[-1].entry.version > version:
            self.pending.pop()
        self.durable = self.prepared = min(self.durable, version)
        epoch = self.pending[-1].entry.entry_epoch if self.pending else self.committed_epoch
        self.last_durable = self.durable, epoch

    def commit(self, version: int) -> int:
        """Add the durable entries up to `version` to the memtable. Return by how many bytes it grew."""
        if version > self.durable:
            raise ValueError(f"version {version} of tablet {self.tablet} is not durable")
        pending, active = self.pending, self.active
        if version <= self.committed:
            return 0
        if not active.entries:
            active.log_position = pending[0].position
        # Versions are contiguous, and the first pending entry follows the last committed one.
        taken = [pending.popleft().entry for _ in range(version - self.committed)]
        before = active.size_bytes
        active.apply(taken, self.gaps or None)
        add_entries(self.history, taken)
        last = taken[-1]
        assert last.version == version
        self.committed, self.committed_epoch = version, last.entry_epoch
        self.unflushed += len(taken)
        return active.size_bytes - before

    def get(self, row: bytes, col: bytes) -> StoredCell | None:
        """Return a committed cell, or None. Raises TabletDamaged."""
        if self.damaged:
            self.check()
        key = pack(row, col)
        slot = self.active.get(key)
        if slot is None:
            slot = get_slot(self.frozen, self.tables, key, self)
        return slot if type(slot) is StoredCell else self.cell_of(row, col, slot)

    def find(self, row: bytes, col: bytes) -> StoredCell | LargeCell | None:
        """Return a committed cell without reading a large value, or None. Raises TabletDamaged."""
        if self.damaged:
            self.check()
        key = pack(row, col)
        slot = self.active.get(key)
        if slot is None:
            slot = get_slot(self.frozen, self.tables, key, self)
        return None if isinstance(slot, Tombstone) else slot

    def get_many(
        self, row: bytes, cols: Iterable[bytes], max_value: int | None
    ) -> Iterator[ScannedCell]:
        """Return the requested cells that exist.

        Large values are truncated to `max_value` bytes.
        """
        self.check()
        memtables, prefix = self.memtables, pack(row, b"")
        for col in cols:
            slot = get_slot(memtables, self.tables, prefix + col, self)
            if type(slot) is StoredCell:
                yield ScannedCell(row, col, slot.version, slot.value, len(slot.value))
            elif type(slot) is LargeCell:
                yield self.large_cell(row, col, slot, max_value)

    def large_cell(
        self, row: bytes, col: bytes, slot: LargeCell, max_value: int | None
    ) -> ScannedCell:
        """Read the first `max_value` bytes of a large value. Raises ValueDamaged."""
        size = size_of(slot.reference)
        try:
            value = self.values.read_start(slot.reference, size if max_value is None else max_value)
        except TableDamaged as error:
            damaged = self.values.report(row, col, slot, error, is_wanted=True)
            raise ValueDamaged(self.tablet, damaged) from error
        return ScannedCell(row, col, slot.version, value, size)

    def cell_of(self, row: bytes, col: bytes, slot: Slot | None) -> StoredCell | None:
        """Return a lookup result as a cell, reading a large value from its file. None if it was deleted.

        Raises ValueDamaged.
        """
        if type(slot) is not LargeCell:
            return slot if type(slot) is StoredCell else None
        return StoredCell(slot.version, self.large_cell(row, col, slot, None).value)

    def scan(
        self,
        row: bytes,
        start: bytes,
        stop: bytes,
        reverse: bool,
        *,
        max_value: int | None,
        on_tombstones: OnTombstones,
    ) -> Iterator[ScannedCell]:
        """Return the cells of a row with start <= column < stop (empty: to the end)."""
        self.check()
        runs = self.runs(*row_interval(row, start, stop), reverse)
        return chain.from_iterable(_cells_of(runs, self, max_value, on_tombstones))

    def runs(self, first: bytes, last: bytes, reverse: bool) -> Iterator[list[tuple[bytes, Slot]]]:
        """Yield the cells and tombstones with first <= key < last, merged from all memtables and tables.

        Skip the ranges that are known to have only tombstones, and record new ones.
        """
        # The scan has met no cell since this key, and so many tombstones.
        empty_from, tombstones = None, 0
        while first < last:
            for run in merged_runs([s.runs(first, last, reverse) for s in self.sources], reverse):
                yield run
                key, slot = run[-1]
                if type(slot) is not Tombstone:
                    empty_from = None
                    continue
                if empty_from is None or has_cells(run):
                    empty_from, tombstones = key, 0
                elif (tombstones := tombstones + len(run)) >= MIN_GAP_CELLS:
                    self.gaps.add(empty_from, key)
                gap = self.gaps.around(key)
                if gap is not None and (gap[0] < key if reverse else key + b"\0" < gap[1]):
                    first, last = (first, gap[0]) if reverse else (gap[1], last)
                    tombstones = MIN_GAP_CELLS
                    break
            else:
                return

    def scan_from(self, row: bytes, col: bytes, max_value: int | None) -> Iterator[ScannedCell]:
        """Return the cells of the tablet from (row, col) on, in the order of keys."""
        self.check()
        first = max(pack(row, col), hash_key(self.state.lo)) if row else hash_key(self.state.lo)
        return scan_cells(
            self.sources, first, hash_key(self.state.hi), False, self, max_value=max_value
        )

    @property
    def sources(self) -> list[Source]:
        """Memtables and tables, newest first."""
        return [self.active, *self.frozen, *self.tables]


def get_slot(
    memtables: Sequence[Memtable], tables: Sequence[Table], key: bytes, owner: TabletStore
) -> Slot | None:
    """Return the newest cell or tombstone of a key, or None. Raises TabletDamaged."""
    for memtable in memtables:
        slot = memtable.get(key)
        if slot is not None:
            return slot
    if tables:
        probe = probe_of(key)
        try:
            for table in tables:
                slot = table.get(key, probe)
                if slot is not None:
                    return slot
        except TableDamaged as error:
            raise owner.add_corrupt_block(error) from error
    return None


def scan_cells(
    sources: Sequence[Source],
    first: bytes,
    last: bytes,
    reverse: bool,
    owner: TabletStore,
    *,
    max_value: int | None = None,
    skips_longer: bool = False,
) -> Iterator[ScannedCell]:
    """Return the cells with first <= key < last.

    Large values are truncated to `max_value` bytes. With `skips_longer`, those that would be are not read
    at all. Raises TabletDamaged.
    """
    runs = merged_runs([source.runs(first, last, reverse) for source in sources], reverse)
    return chain.from_iterable(_cells_of(runs, owner, max_value, None, skips_longer))


def whole_or_nothing(slot: LargeCell, max_value: int | None) -> int | None:
    """Return 0 if a value is longer than `max_value`. Verifying its beginning would read all of it."""
    return 0 if max_value is not None and size_of(slot.reference) > max_value else None


def has_cells(run: list[tuple[bytes, Slot]]) -> bool:
    """Return whether a list of scan results has anything but tombstones."""
    return {type(slot) for _, slot in run} != {Tombstone}


def _cells_of(
    runs: Iterator[list[tuple[bytes, Slot]]],
    owner: TabletStore,
    max_value: int | None,
    on_tombstones: OnTombstones | None,
    skips_longer: bool = False,
) -> Iterator[list[ScannedCell]]:
    row, prefix, length = b"", ABOVE_ALL, 0
    tombstones = 0
    try:
        for run in runs:
            cells: list[ScannedCell] = []
            for key, slot in run:
                if type(slot) is Tombstone:
                    tombstones += 1
                    continue
                if not key.startswith(prefix):
                    row, col = unpack(key)
                    length = len(key) - len(col)
                    prefix = key[:length]
                if type(slot) is StoredCell:
                    value = slot.value
                    cells.append(ScannedCell(row, key[length:], slot.version, value, len(value)))
                elif type(slot) is LargeCell:
                    # The value is read only when the caller wants this cell.
                    yield cells
                    limit = whole_or_nothing(slot, max_value) if skips_longer else max_value
                    cells = [owner.large_cell(row, key[length:], slot, limit)]
            if tombstones >= MANY_TOMBSTONES and on_tombstones is not None:
                on_tombstones(owner, tombstones)
                tombstones = 0
            yield cells
    except TableDamaged as error:
        raise owner.add_corrupt_block(error) from error
