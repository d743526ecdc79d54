"""Size estimates of tablets: total size, deleted data, and the hash at which to split a tablet.

The estimates use the indexes and filters of tables. Only the places of large values need data blocks.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final

from attrs import define, field, frozen

from penncloud.store.lsm.background import Pacer
from penncloud.store.lsm.block import Block, large_cells
from penncloud.store.lsm.bloom import probe_of
from penncloud.store.lsm.entry import size_of
from penncloud.store.lsm.errors import TableDamaged
from penncloud.store.lsm.keys import hash_key, hash_of
from penncloud.store.lsm.memtable import LARGE_VALUE_SHARE, LargeCell, Memtable, Tombstone
from penncloud.store.lsm.table import Table
from penncloud.store.lsm.tablet import TabletStore

# Keys that are looked up in about the time that other steps of a `Pacer` take.
_KEYS_PER_STEP: Final = 32
# Blocks of each kind that are read to find a table's large values, see `_large_values`.
_SAMPLED_BLOCKS: Final = 128
# The large values in a shared table up to this size are counted. In a larger one, they are estimated.
_COUNTED_TABLE_BYTES: Final = 128 * 1024


@frozen
class Estimate:
    """Size of a tablet. Superseded cells and tombstones count until they are compacted.

    `size_bytes` is the stored size with large values, `cell_bytes` the uncompressed size without them.
    """

    size_bytes: int
    cell_bytes: int
    cells: int


def estimate(tablet: TabletStore) -> Estimate:
    """Return the estimated size of a tablet. Raises TabletDamaged.

    If a table is shared with other tablets, only the part with the tablet's own rows counts.
    """
    low, high = hash_key(tablet.state.lo), hash_key(tablet.state.hi)
    memtables = (tablet.active, *tablet.frozen)
    size = cell_bytes = sum(memtable.size_bytes for memtable in memtables)
    values = sum(memtable.large_value_bytes for memtable in memtables)
    values -= values // LARGE_VALUE_SHARE  # which is in `size` already
    cells = sum(map(len, memtables))
    try:
        for table in tablet.tables:
            found = table.properties
            is_shared = found.first_key < low or found.last_key >= high
            part = table.stored_bytes(low, high) if is_shared else table.size_bytes
            cell_bytes += max(part, found.data_bytes * part // table.size_bytes)
            size += part
            if is_shared and table.size_bytes <= _COUNTED_TABLE_BYTES:
                values += sum(size for _key, size in _large_values(table, low, high))
            else:
                values += sum(found.values.values()) * part // table.size_bytes
            cells += found.cells * part // table.size_bytes
    except TableDamaged as error:
        raise tablet.add_corrupt_block(error) from error
    return Estimate(size + values, cell_bytes, cells)


@define
class Deletions:
    """The estimated size of what tombstones delete in tables, and the keys that are surely in no table."""

    size_bytes: int = 0
    absent: set[bytes] = field(factory=set)


async def find_deletions(
    memtables: Sequence[Memtable], tables: Sequence[Table], block_bytes: int, pacer: Pacer
) -> Deletions:
    """Estimate how much data in `tables` the tombstones of `memtables` delete, using Bloom filters.

    `tables` are ordered from new to old. A cell larger than `block_bytes` has a block of its own, so its
    size is known. Others count as average cells of their table. Raises TableDamaged.
    """
    size = checked = 0
    absent = set()
    for memtable in memtables:
        for key in memtable.deleted:
            if not isinstance(memtable.get(key), Tombstone):
                continue
            probe = probe_of(key)
            for table in tables:
                found = table.block_bytes(key, probe)
                if found:
                    average = table.size_bytes // table.properties.cells
                    size += found if found > 2 * block_bytes else min(found, average)
                    slot = table.get(key, probe) if table.properties.values else None
                    if isinstance(slot, LargeCell):
                        size += size_of(slot.reference)
                    break
            else:
                absent.add(key)
            checked += 1
            if not checked % _KEYS_PER_STEP and pacer.due():
                await pacer.rest()
    return Deletions(size, absent)


def has_foreign_rows(tablet: TabletStore) -> bool:
    """Return whether the tables of a tablet contain rows of other tablets."""
    low, high = hash_key(tablet.state.lo), hash_key(tablet.state.hi)
    return any(
        table.properties.first_key < low or table.properties.last_key >= high
        for table in tablet.tables
    )


def _large_values(table: Table, low: bytes, high: bytes) -> Iterator[tuple[bytes, int]]:
    """Return the keys and sizes of a table's large values in a key range. Raises TableDamaged.

    Of a large table, only a sample of the blocks is read, and each value stands for several. Blocks inside
    one row are sampled separately, so that a large row does not hide the other rows.
    """
    if not table.properties.values:
        return
    inside_a_row, others = [], []
    for (key, place), (next_key, _) in pairwise([*table.blocks(low, high), (high, (0, 0))]):
        if hash_of(key) == hash_of(next_key):
            inside_a_row.append(place)
        else:
            others.append(place)
    for places in (inside_a_row, others):
        step = len(places) // _SAMPLED_BLOCKS + 1
        for place in places[::step]:
            for key, cell in large_cells(Block(table.read_part(*place)).raw()):
                if low <= key < high:
                    yield key, step * size_of(cell.reference)


def split_point(tablet: TabletStore) -> int | None:
    """Return the hash that divides a tablet into two parts of similar size, or None.

    Large values count. Memtables are ignored because they are small. Raises TabletDamaged.
    """
    low, high = hash_key(tablet.state.lo), hash_key(tablet.state.hi)
    try:
        blocks = [block for table in tablet.tables for block in table.spread(low, high)]
        values = [value for table in tablet.tables for value in _large_values(table, low, high)]
    except TableDamaged as error:
        raise tablet.add_corrupt_block(error) from error
    # A tablet with many cells is split to make its merges smaller, even if one row has all large values.
    return _middle(tablet, blocks + values) or _middle(tablet, blocks)


def _middle(tablet: TabletStore, sizes: list[tuple[bytes, int]]) -> int | None:
    """Return the hash with about half of the bytes below it, or None. `sizes` has keys and their bytes."""
    total = sum(size for _key, size in sizes)
    below = 0
    best: tuple[int, int] | None = None
    last = -1
    for key, size in sorted(sizes):
        point = hash_of(key)
        # If the row started in an earlier block, that block would be in the upper part as well.
        if point != last and tablet.state.lo < point < tablet.state.hi:
            difference = abs(total - 2 * below)
            if best is None or difference < best[0]:
                best = (difference, point)
        below += size
        last = point
    # A split is not worthwhile if one part would have less than an eighth of the data.
    return best[1] if best is not None and best[0] * 4 <= total * 3 else None
