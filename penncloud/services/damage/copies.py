"""The record of the cells that a repair could not read in a backup.

An incremental backup shares old values without reading them, and a repair does not write to the target. So
the next backup reads these cells in its predecessor, and stores everything again if one is damaged there.
The functions raise Unavailable.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from penncloud.services.base.blobs import skipping_lost
from penncloud.services.damage.report import COPIES, DAMAGE_ROW, DamagedCopy
from penncloud.store.table import Table

# A single one leads to a full backup. The others leave room for several targets.
_MAX_OF_A_REPAIR: Final = 4
_MAX_COPIES: Final = 32


async def list_copies(table: Table) -> tuple[DamagedCopy, ...]:
    with skipping_lost():
        return await DAMAGE_ROW.open(table).get(COPIES, ())
    return ()


async def record_copies(table: Table, found: Sequence[DamagedCopy]) -> None:
    """Add what a repair has found, which begins with the newest backup."""
    new = found[:_MAX_OF_A_REPAIR]

    def change(old: tuple[DamagedCopy, ...] | None) -> tuple[DamagedCopy, ...]:
        others = [each for each in old or () if each not in new]
        return (*new, *others)[:_MAX_COPIES]

    if new:
        await DAMAGE_ROW.open(table).update(COPIES, change)


async def forget_copies(table: Table, copies: Collection[DamagedCopy]) -> None:
    def change(old: tuple[DamagedCopy, ...] | None) -> tuple[DamagedCopy, ...] | None:
        return tuple(each for each in old or () if each not in copies) or None

    if copies:
        await DAMAGE_ROW.open(table).update(COPIES, change)
