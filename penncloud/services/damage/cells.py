"""Lists, deletes and rewrites the cells that the store cannot read. The functions raise Unavailable."""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from typing import Final

import msgspec

from penncloud.services.base.blobs import skipping_lost
from penncloud.services.base.damaged_items import CellName, CellVersion
from penncloud.store.damage import DamagedCell
from penncloud.store.table import Conflict, DeleteCell, IfVersion, Table

# More cells wait until these are repaired or deleted.
MAX_CELLS: Final = 100_000


async def list_cells(table: Table) -> dict[CellName, DamagedCell]:
    damage = await table.list_damage()
    cells = list(damage.cells)
    while damage.more and damage.cells and len(cells) < MAX_CELLS:
        damage = await table.list_damage(cells[-1])
        cells += damage.cells
    return {(each.row, each.col): each for each in cells}


def digest_of(value: object) -> str:
    return hashlib.sha256(msgspec.msgpack.encode(value)).hexdigest()[:32]


async def write_back(table: Table, cell: DamagedCell, value: bytes) -> bool:
    """Give a cell its value again. Return False if it is another value, or the cell has changed meanwhile."""
    if cell.matches(value):
        with suppress(Conflict), skipping_lost():
            await table.put_if_version(cell.row, cell.col, cell.version, value)
            return True
    return False


async def delete_cells(table: Table, cells: Iterable[DamagedCell]) -> None:
    """Delete those cells that have not changed since they were listed."""
    for cell in cells:
        with suppress(Conflict), skipping_lost():
            await table.mutate(cell.row, [IfVersion(cell.col, cell.version), DeleteCell(cell.col)])


async def is_any_unreadable(table: Table, cells: Collection[CellName]) -> bool:
    """Read cells again. A disk that has failed for a moment must not cause a deletion."""
    with skipping_lost():
        for row, column in cells:
            await table.get(row, column)
        return False
    return True


async def are_unchanged(table: Table, cells: Sequence[CellVersion]) -> bool:
    for row in dict.fromkeys(row for row, _, _ in cells):
        versions = {column: version for each, column, version in cells if each == row}
        found = await table.get_many(row, list(versions), max_value=0)
        if [each.version if each else 0 for each in found] != list(versions.values()):
            return False
    return True
