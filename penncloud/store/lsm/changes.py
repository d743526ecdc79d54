"""Incremental catch-up: finds the cells that bring a stale replica of a tablet (the base) up to date.

The sender sends its cells and tombstones that are newer than the base. These do not show all deletions:

- A flush drops the tombstones of keys that are in no table. Such a cell was written after the previous
  checkpoint.
- A merge up to the oldest table drops all tombstones.

So the sender also names a version, the *floor*: a cell that is not newer still exists, or has a tombstone.
Of its cells between the floor and the base it sends fingerprints, and the receiver deletes all others
between these versions. Neither reads tables that are older than the floor, or old large values.

After a merge that kept the oldest table apart, the floor is the version of that table, and its `cleared`
ranges take the place of the tombstones.

With the floor 0, all cells are compared. This is correct for any base, even one with another history.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from operator import itemgetter
from typing import Final

import google_crc32c
import mmh3
import msgspec

from penncloud.store.lsm.block import (
    RawCell,
    encode_cell,
    is_tombstone,
    reference_of,
    value_bytes_of,
    value_of,
    version_of,
    with_reference,
)
from penncloud.store.lsm.cleared import Cleared
from penncloud.store.lsm.errors import StoreDamaged
from penncloud.store.lsm.history import History
from penncloud.store.lsm.manifest import TabletState
from penncloud.store.lsm.memtable import Tombstone
from penncloud.store.lsm.merge_job import surviving
from penncloud.store.lsm.merging import merged_runs
from penncloud.store.lsm.table import Table
from penncloud.store.lsm.values import REFERENCE

# Shorter values are hashed as they are. If only one server has them in value files, the whole copy is sent.
_SHORT_VALUE_BYTES: Final = 512


class Changes(msgspec.Struct, array_like=True):
    """The updates that an outdated replica needs for the keys with low <= key < high.

    `high` is None at the end of the tablet.
    `cells` are newer than the base, and include large values. `kept` are the fingerprints. Both are in the
    order of keys. Only the last piece has the `history`.
    """

    floor: int
    low: bytes
    high: bytes | None = None
    cells: list[RawCell] = []
    kept: list[int] = []
    history: History = ()
    cleared: list[Cleared] = []

    def end_at(self, key: bytes) -> None:
        """Leave the keys from `key` on to the next piece."""
        self.high = key
        self.cleared = [each for each in self.cleared if each.low < key]


def newer_tables(state: TabletState, version: int) -> tuple[int, int]:
    """Return how many of the newest tables can have changes after `version`, and a base version.

    The other tables are the tablet as it was at that base version, which is at most `version`.
    """
    if state.version <= version:
        return 0, state.version
    # Not the oldest one: a merge can drop all tombstones and leave it as it is.
    for count, ref in enumerate(state.tables[:-1], 1):
        if 0 < ref.after <= version:
            return count, ref.after
    return len(state.tables), 0


def cleared_floor(state: TabletState, tables: Sequence[Table]) -> tuple[int, int]:
    """Return the version from which the oldest table's record of removed key ranges replaces tombstones.

    It is 0 if there is none. The second result is the oldest replica version that can use it.
    """
    # A merge changes the state before the open tables.
    if not (tables and state.tables and tables[-1].number == state.tables[-1].file):
        return 0, 0
    floor = state.tables[-1].until
    return floor, max(floor, tables[-1].properties.cleared_since or 0)


def fingerprint(cell: bytes) -> int:
    """Return a hash of the key, version and value of a cell, wherever the value is stored."""
    if value_bytes_of(cell) >= _SHORT_VALUE_BYTES:  # also true for a reference
        reference = reference_of(cell)
        if reference is None:
            value = value_of(cell)
            size, crc = len(value), google_crc32c.value(value)
        else:
            _, _, size, crc = REFERENCE.unpack(reference)
        cell = with_reference(cell, REFERENCE.pack(0, 0, size, crc))
    return mmh3.mmh3_x64_128_utupledigest(cell)[0]


def _cleared_cells(
    changes: Changes, tables: Sequence[Table], end: bytes
) -> Iterator[list[RawCell]]:
    """Yield the outdated replica's cells in the key ranges where the sender has removed cells.

    Cells that must be deleted are empty.
    """
    floor = changes.floor
    for each in changes.cleared:
        low, high = max(each.low, changes.low), min(each.end, end)
        for run in surviving(tables, low, high, drop_tombstones=False):
            yield [(key, x if version_of(x) > floor or is_tombstone(x) else b"") for key, x in run]


def find_updates(
    changes: Changes, base: TabletState, tables: Sequence[Table], end: bytes, version: int
) -> Iterator[list[RawCell]]:
    """Yield the cells and tombstones that bring the outdated replica `base` up to date, in key order.

    They come in lists, some of which are empty.
    `tables` are those of the base. `end` follows all keys of the tablet. New tombstones get `version`.
    Raises StoreDamaged if the base lacks an old cell, TableDamaged.
    """
    kept, floor, tombstone = set(changes.kept), changes.floor, Tombstone(version)
    found: list[int] = []
    start = 0
    count, _ = newer_tables(base, floor)
    if base.tables and 0 < base.tables[-1].until <= floor:
        count = min(count, len(base.tables) - 1)
    older = {ref.file for ref in base.tables[count:]}
    end = changes.high or end
    newer = [table.raw_runs(changes.low, end) for table in tables if table.number not in older]
    for run in merged_runs([_cleared_cells(changes, tables, end), *newer]):
        updates: dict[bytes, bytes] = {}
        for key, cell in run:
            if not cell:
                updates[key] = encode_cell(key, tombstone)
            elif version_of(cell) > floor and not is_tombstone(cell):
                if (mark := fingerprint(cell)) in kept:
                    found.append(mark)
                else:
                    updates[key] = encode_cell(key, tombstone)
        stop = bisect_right(changes.cells, run[-1][0], start, key=itemgetter(0))
        updates.update(changes.cells[start:stop])
        start = stop
        yield sorted(updates.items())
    # As lists, so that a deleted cell cannot survive by having the fingerprint of another one.
    if found != changes.kept:
        raise StoreDamaged("this copy has other cells than the primary had")
    yield changes.cells[start:]
