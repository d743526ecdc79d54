"""Lists, deletes and rewrites the cells that the store cannot read. The functions raise Unavailable."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from itertools import filterfalse
from typing import Final

from penncloud.services.base.blobs import skipping_lost
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.damaged_items import CellName, CellVersion
from penncloud.services.damage.missing import forget_missing, list_missing
from penncloud.store.damage import DamagedCell
from penncloud.store.table import Conflict, DeleteCell, IfVersion, Table

# More cells wait until these are repaired or deleted.
MAX_CELLS: Final = 100_000
_READ_AT_ONCE: Final = 16


async def list_cells(table: Table) -> dict[CellName, DamagedCell]:
    """Return the damaged cells and the cells known to be missing. No value matches a missing cell."""
    damage = await table.list_damage()
    cells = list(damage.cells)
    while damage.more and damage.cells and len(cells) < MAX_CELLS:
        damage = await table.list_damage(cells[-1])
        cells += damage.cells
    missing = [DamagedCell(*x, version=0, size=-1, crc32c=0) for x in await list_missing(table)]
    return {(each.row, each.col): each for each in (*missing, *cells)}


def is_missing(cell: DamagedCell) -> bool:
    return cell.version == 0


async def write_back(table: Table, cell: DamagedCell, value: bytes) -> bool:
    """Give a cell its value again. Return False if it is another value, or the cell has changed meanwhile."""
    if cell.matches(value):
        with suppress(Conflict), skipping_lost():
            await table.put_if_version(cell.row, cell.col, cell.version, value)
            return True
    return False


async def delete_cells(table: Table, cells: Collection[DamagedCell]) -> None:
    """Delete those cells that have not changed since they were listed, and forget the missing ones."""
    await forget_missing(table, [(each.row, each.col) for each in cells if is_missing(each)])
    for cell in filterfalse(is_missing, cells):
        with suppress(Conflict), skipping_lost():
            await table.mutate(cell.row, [IfVersion(cell.col, cell.version), DeleteCell(cell.col)])


async def is_any_unreadable(table: Table, cells: Collection[CellName]) -> bool:
    """Read cells again. A disk that has failed for a moment must not cause a deletion."""
    with skipping_lost():
        for row, column in cells:
            if await table.get(row, column) is None:
                return True
        return False
    return True


async def are_unchanged(table: Table, cells: Sequence[CellVersion]) -> bool:
    for row in dict.fromkeys(row for row, _, _ in cells):
        versions = {column: version for each, column, version in cells if each == row}
        found = await table.get_many(row, list(versions), max_value=0)
        if [each.version if each else 0 for each in found] != list(versions.values()):
            return False
    return True


async def find_present(table: Table, cells: Iterable[CellName]) -> set[CellName]:
    """Return the cells that exist, for example because a bucket has its objects again."""
    names = list(cells)
    reads = (table.get_many(row, [column], max_value=0) for row, column in names)
    found = await gather_limited(_READ_AT_ONCE, reads)
    return {name for name, [cell] in zip(names, found, strict=True) if cell is not None}
