"""Lists the queued messages that wait for other mail servers, for administrators, oldest first.

Each has a cell `waiting/POSITION`, see `items`.
"""

from __future__ import annotations

from typing import Final

from penncloud.services.base.concurrency import gather
from penncloud.services.mail.queue.items import SHARDS, WAITING, Item, Queue, item_id_at

# Messages that are counted in each of the rows of the queue.
MAX_COUNTED: Final = 250


class QueueList:
    """Pages through and counts the waiting messages in the queue. Every method raises Unavailable."""

    def __init__(self, queue: Queue) -> None:
        self._rows = [queue.row(shard) for shard in range(SHARDS)]
        self._queue = queue

    async def following(self, position: str, limit: int) -> list[Item]:
        """Return the first `limit` messages whose `queue_position` is greater than `position`."""
        items: list[Item] = []
        # It takes another round if messages are sent meanwhile.
        while len(items) < limit:
            count = limit - len(items)
            pages = await gather(row.take(WAITING.after(position), count) for row in self._rows)
            positions = sorted(each.key for page in pages for each in page)[:count]
            found = await gather(self._queue.find(item_id_at(each)) for each in positions)
            items += [each for each in found if each is not None and each.is_waiting]
            if len(positions) < count:
                break
            position = positions[-1]
        return items

    async def count(self) -> tuple[int, bool]:
        """Return the number of waiting messages, and whether the count was cut off at its limit."""
        pages = await gather(row.page(WAITING, MAX_COUNTED) for row in self._rows)
        return sum(map(len, pages)), any(page.more for page in pages)
