"""The record of the contents that files and messages refer to, and that the store does not have at all.

The store knows nothing of an absent cell. So backups, restores and recoveries, which follow all references,
note what they miss. The functions raise Unavailable.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from penncloud.platform.scheduling.long_work import chunks
from penncloud.services.backups.storage.contents import Gap
from penncloud.services.base.blobs import skipping_lost
from penncloud.services.base.damaged_items import CellName, scan_readable
from penncloud.services.damage.report import DAMAGE_ROW, MISSING, MissingCell, digest_of
from penncloud.store.table import Table

# Each frontend reads the record when it polls. The next backup notes more once these are cleared.
MAX_MISSING: Final = 10_000
_WRITTEN_AT_ONCE: Final = 200


async def list_missing(table: Table) -> set[CellName]:
    cells = set()
    with skipping_lost():
        async for each in scan_readable(DAMAGE_ROW.open(table), MISSING):
            cells.add((each.value.row, each.value.column))
    return cells


async def record_missing(table: Table, gaps: Mapping[CellName, Gap]) -> None:
    """Replace the record by the result of a search of all references. Without news, this writes nothing."""
    absent = sorted(name for name, gap in gaps.items() if gap.is_content and gap.is_absent)
    new = set(absent[:MAX_MISSING])
    old = await list_missing(table)
    await forget_missing(table, old - new)
    for names in chunks(sorted(new - old), _WRITTEN_AT_ONCE):
        puts = [MISSING[digest_of(name)].put(MissingCell(*name)) for name in names]
        await DAMAGE_ROW.open(table).mutate(puts)


async def forget_missing(table: Table, cells: Iterable[CellName]) -> None:
    for names in chunks(sorted(cells), _WRITTEN_AT_ONCE):
        await DAMAGE_ROW.open(table).mutate([MISSING[digest_of(name)].delete() for name in names])
