"""Writes the values of damaged cells back from a backup, or deletes their items."""

from __future__ import annotations

from collections.abc import Callable
from itertools import filterfalse

from penncloud.services.backups.storage.lookup import find_values
from penncloud.services.backups.storage.planned import target_of
from penncloud.services.backups.storage.repository import Manifest, Repository
from penncloud.services.base.damaged_items import CellName, DamagedItem
from penncloud.services.common import Common
from penncloud.services.damage.cells import is_any_unreadable, is_missing, list_cells, write_back
from penncloud.services.damage.copies import record_copies
from penncloud.services.damage.naming import find_items
from penncloud.services.damage.notifications import tell_repaired
from penncloud.services.damage.report import FOLLOW_DAMAGE, Cleared, DamagedCopy, record_cleared
from penncloud.store.damage import DamagedCell


async def repair(
    common: Common, repository: Repository, actor: str, advance: Callable[[], None] = lambda: None
) -> list[Cleared]:
    """Repair what the backups in a target have, tell the administrators, and return the repaired items.

    `advance` is called after each value. Raises Unavailable and the errors of the target.
    """
    written: dict[CellName, str] = {}
    copies: list[DamagedCopy] = []

    def note_damage(cell: DamagedCell, manifest: Manifest) -> None:
        copies.append(DamagedCopy(cell.row, cell.col, target_of(repository), manifest.name))

    cells = await list_cells(common.table)
    found = find_values(repository, filterfalse(is_missing, cells.values()), note_damage)
    try:
        while (each := await common.environment.run_in_thread(next, found, None)) is not None:
            cell, manifest, value = each
            if await write_back(common.table, cell, value):
                written[cell.row, cell.col] = manifest.name
            advance()
    finally:
        # Also if the target has gone away, because the next attempt will not see these cells.
        repaired = await _report(common, written, set(cells), actor) if written else []
        await record_copies(common.table, copies)
    return repaired


async def delete_item(common: Common, item: DamagedItem, actor: str) -> bool:
    """Delete an item for good. Return False if it cannot be deleted, or is readable again."""
    if item.remove is None or not await is_any_unreadable(common.table, item.cells):
        return False
    await item.remove()
    await common.audit.record(actor, "delete damaged item", item.owner)
    return True


async def _report(
    common: Common, written: dict[CellName, str], damaged: set[CellName], actor: str
) -> list[Cleared]:
    now = common.environment.now()
    repaired = [
        Cleared(item.label, "repaired", now, written[item.cells[0]])
        for item in await find_items(common, damaged)
        if item.is_needed and all(each in written for each in item.cells)
    ]
    backups = ", ".join(sorted(set(written.values())))
    await common.audit.record(actor, "repair damaged data", backups, f"values: {len(written)}")
    if repaired:
        await common.jobs.schedule(FOLLOW_DAMAGE)
        await record_cleared(common.table, now, repaired)
        await tell_repaired(common, repaired)
    return repaired
