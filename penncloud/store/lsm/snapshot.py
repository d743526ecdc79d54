"""Snapshots: consistent reads of a tablet while writes and compactions continue.

A snapshot freezes the memtable and keeps the current memtables and tables, which never change. The files stay
readable after a compaction because they are open, so cells do not need several versions. Many snapshots would
cause many small memtables, but they are rare: checkpoints for other servers, backups and dumps use them.
"""

from __future__ import annotations

from collections.abc import Iterator

from penncloud.store.lsm.changes import cleared_floor
from penncloud.store.lsm.cleared import Cleared
from penncloud.store.lsm.errors import TableDamaged
from penncloud.store.lsm.keys import ABOVE_ALL, hash_key, pack, row_interval, unpack
from penncloud.store.lsm.memtable import LargeCell, StoredCell
from penncloud.store.lsm.merging import merged_runs
from penncloud.store.lsm.store import Store
from penncloud.store.lsm.tablet import (
    ScannedCell,
    Source,
    TabletStore,
    get_slot,
    scan_cells,
    whole_or_nothing,
)


class Snapshot:
    """The cells of a tablet at `version`. Reads raise TabletDamaged. The snapshot must be closed."""

    def __init__(self, store: Store, tablet: TabletStore) -> None:
        tablet.freeze()
        store.snapshots += 1
        self.version = tablet.committed
        self.history = tuple(tablet.history)
        self._tablet = tablet
        self._state = tablet.state
        # The versions after which the memtables and each table begin, or 0. Not the oldest table: a merge can
        # drop all tombstones and leave it as it is.
        self._beginnings = [tablet.state.version, *(ref.after for ref in tablet.state.tables[:-1])]
        self._low, self._high = hash_key(tablet.state.lo), hash_key(tablet.state.hi)
        self._memtables = list(tablet.frozen)
        self.tables = [table.retain() for table in tablet.tables]
        self.cleared_floor = cleared_floor(self._state, self.tables)
        self._store = store
        self._closed = False

    def get(self, row: bytes, col: bytes) -> StoredCell | None:
        slot = get_slot(self._memtables, self.tables, pack(row, col), self._tablet)
        return self._tablet.cell_of(row, col, slot)

    def scan(
        self, row: bytes, start: bytes = b"", stop: bytes = b"", reverse: bool = False
    ) -> Iterator[ScannedCell]:
        """Return the cells of a row with start <= column < stop (empty: to the end)."""
        first, last = row_interval(row, start, stop)
        return scan_cells(self._sources, first, last, reverse, self._tablet)

    def scan_tablet(
        self, row: bytes = b"", col: bytes = b"", max_value: int | None = None
    ) -> Iterator[ScannedCell]:
        """Return the cells from (row, col) on, in the order of keys. See `Engine.scan_tablet`.

        Large values that are longer than `max_value` are empty.
        """
        first = max(pack(row, col), self._low) if row else self._low
        return scan_cells(
            self._sources,
            first,
            self._high,
            False,
            self._tablet,
            max_value=max_value,
            skips_longer=True,
        )

    @property
    def floors(self) -> list[int]:
        """The versions since which `scan_changes` can list all changes, ascending. See `changes`."""
        return sorted({0, *self._beginnings})

    def cleared(self, known: int) -> list[Cleared]:
        """Return the key ranges from which compactions removed cells after the version `known`.

        They cover the cells up to the version `cleared_floor`.
        """
        try:
            return self.tables[-1].cleared(known) if self.tables else []
        except TableDamaged as error:
            raise self._tablet.add_corrupt_block(error) from error

    def scan_changes(
        self, floor: int, known: int, row: bytes, col: bytes, max_value: int
    ) -> Iterator[ScannedCell]:
        """Yield the cells written or deleted after version `floor`, in the order of `scan_tablet`.

        Tombstones have the size -1.
        Cells up to the version `known` come without their values.
        """
        count = len(self._state.tables)
        if floor:
            count = count - 1 if floor == self.cleared_floor[0] else self._beginnings.index(floor)
        older = {ref.file for ref in self._state.tables[count:]}
        sources: list[Source] = [*self._memtables]
        sources += [table for table in self.tables if table.number not in older]
        first = max(pack(row, col), self._low) if row else self._low
        prefix = ABOVE_ALL  # of the keys of `row`
        try:
            for run in merged_runs([source.runs(first, self._high) for source in sources]):
                for key, slot in run:
                    if slot.version <= floor:
                        continue
                    if key.startswith(prefix):
                        col = key[len(prefix) :]
                    else:
                        row, col = unpack(key)
                        prefix = key[: len(key) - len(col)]
                    limit = max_value if slot.version > known else 0
                    if type(slot) is StoredCell:
                        value = slot.value
                        yield ScannedCell(row, col, slot.version, value[:limit], len(value))
                    elif type(slot) is LargeCell:
                        yield self._tablet.large_cell(row, col, slot, whole_or_nothing(slot, limit))
                    else:
                        yield ScannedCell(row, col, slot.version, b"", -1)
        except TableDamaged as error:
            raise self._tablet.add_corrupt_block(error) from error

    @property
    def _sources(self) -> list[Source]:
        return [*self._memtables, *self.tables]

    def close(self) -> None:
        """Release the files."""
        if self._closed:
            return
        self._closed = True
        self._store.snapshots -= 1
        for table in self.tables:
            self._store.release_table(table)
        self.tables = []
        self._memtables = []
