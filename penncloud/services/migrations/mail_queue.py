"""Indexes the queue items that version 0.3 has stored without a `waiting/` index cell."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from penncloud.services.base.records import MARK, Row
from penncloud.services.mail.queue.items import (
    ITEMS,
    QUEUE_ROWS,
    SHARDS,
    WAITING,
    Queue,
    item_id_at,
    queue_position,
)
from penncloud.store.table import Conflict

_INDEXED: Final = QUEUE_ROWS.column(
    "indexed", MARK, "`waiting/` includes what version 0.3 has queued"
)


async def index_queue(queue: Queue) -> None:
    """Add the missing cells to the index of waiting messages, and delete the stale ones."""
    for row in map(queue.row, range(SHARDS)):
        if not await row.get(_INDEXED):
            async for item in row.scan(ITEMS):
                await _repair(row, queue_position(item.value))
            async for listed in row.scan(WAITING):
                await _repair(row, listed.key)
            await row.mark(_INDEXED)


async def _repair(row: Row, position: str) -> None:
    """Write or delete a cell of the index."""
    item, listed = await row.read_many((ITEMS[item_id_at(position)], WAITING[position]))
    is_waiting = item.value is not None and item.value.is_waiting
    if is_waiting != bool(listed):
        change = listed.column.mark() if is_waiting else listed.column.delete()
        with suppress(Conflict):  # A server has changed the item, and with it the index.
            await row.mutate([item.if_unchanged(), change])
