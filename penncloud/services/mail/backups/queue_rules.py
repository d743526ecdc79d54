"""Keeps a restore from sending queued mail again, and from dropping mail that was not sent.

A message that the running cloud still has continues as it is there. One that it has finished is dropped.
Any other is held until an administrator releases or deletes it.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from penncloud.services.base.access_rules import AccessRule, Comparison, Difference
from penncloud.services.base.consequences import Consequence
from penncloud.services.base.idempotency import days_with_marks
from penncloud.services.mail.queue.items import (
    DONE,
    ITEMS,
    QUEUE_ROWS,
    WAITING,
    Done,
    Item,
    item_id_at,
    queue_position,
)


async def _is_finished(comparison: Comparison, shard: str, item_id: str) -> bool:
    """Return whether the running cloud has sent or returned a message that the backup has for another server.

    A submission does not count, because the restore deletes the copies of its local recipients.
    """
    saved = await QUEUE_ROWS.open(comparison.saved, shard).get(ITEMS[item_id])
    row = QUEUE_ROWS.open(comparison.present, shard)
    if saved is None or not saved.domain or await row.read(ITEMS[item_id]):
        return False
    marks = [DONE[day, item_id] for day in days_with_marks(comparison.now)]
    return any(await row.read_many(marks))


async def _item(cell: Difference[Item]) -> Item | None:
    saved = cell.saved
    if cell.present is not None:
        return cell.present
    if await _is_finished(cell.comparison, cell.owner, saved.id):
        return None
    if saved.is_deleted:
        return saved
    text = (
        f"The message from {saved.envelope_text} may have been sent after the backup, and is on hold."
        f" Run `penncloud mail release {saved.id}` or `penncloud mail delete {saved.id}`."
    )
    cell.comparison.report(Consequence("unknown", "mail", saved.id, text))
    cell.new_cells.append(WAITING[queue_position(saved)].mark())
    return replace(saved, is_held=True, is_restored=True, lease=None)


async def _index_cell[V](cell: Difference[V], item_id: str, *, lists_held: bool) -> V | None:
    """Return the cell of an index that matches what `_item` returns."""
    comparison, shard = cell.comparison, cell.owner
    saved = await QUEUE_ROWS.open(comparison.saved, shard).get(ITEMS[item_id])
    if saved is None or await _is_finished(comparison, shard, item_id):
        return None
    if await QUEUE_ROWS.open(comparison.present, shard).read(ITEMS[item_id]):
        return cell.present
    return cell.saved if lists_held or saved.is_deleted else None


async def _due(cell: Difference[str]) -> str | None:
    return await _index_cell(cell, cell.key.partition("/")[2], lists_held=False)


async def _waiting(cell: Difference[bool]) -> bool | None:
    return await _index_cell(cell, item_id_at(cell.key), lists_held=True)


async def _done(cell: Difference[Done | None]) -> Done | None:
    """Keep the mark of mail that was sent after the backup, so that no restored job queues it again."""
    if cell.saved is not None:
        return cell.saved
    comparison, item_id = cell.comparison, cell.key.partition("/")[2]
    if await _is_finished(comparison, cell.owner, item_id):
        return cell.present
    # The mark would release the body of a message that the restored queue still has to send.
    parts = ITEMS.starting_with(item_id.partition(".")[0])
    for table in (comparison.saved, comparison.present):
        if await QUEUE_ROWS.open(table, cell.owner).has_any(parts):
            return None
    return cell.present


QUEUE_RULES: Final = (
    AccessRule(QUEUE_ROWS, "item/ID", _item),
    AccessRule(QUEUE_ROWS, "due/MS/ID", _due, sees_new=True),
    AccessRule(QUEUE_ROWS, "waiting/POSITION", _waiting, sees_new=True),
    AccessRule(QUEUE_ROWS, "done/DAY/ID", _done, sees_new=True),
)
