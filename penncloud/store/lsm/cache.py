"""Cache for parts of tables, limited by size.

Each table has a dictionary of its cached items, so a lookup is one dictionary access and sets `Cached.used`.
The cache has queues of items and evicts the oldest ones. An item that was used since its last turn moves
to the end of the queue instead (the CLOCK or second-chance algorithm, an approximation of LRU).

Index pages and data blocks have a queue each, and the larger one makes room. So reading many blocks does not
evict the pages, which every lookup needs.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Any, ClassVar, Final

_NO_ITEMS: Final[dict[int, Any]] = {}


class Cached:
    """Base class of cached items. Lookups set `used`."""

    __slots__ = ("cache_key", "items", "size_bytes", "used")

    is_index: ClassVar[bool] = False

    def __init__(self, size_bytes: int) -> None:
        self.size_bytes = size_bytes
        self.used = False
        # Set by `BlockCache.put`.
        self.items: dict[int, Any] = _NO_ITEMS
        self.cache_key = 0


class BlockCache:
    """Evicts items when they exceed `limit_bytes`. Tables count `hits` and `misses`."""

    def __init__(self, limit_bytes: int) -> None:
        self.limit_bytes = limit_bytes
        # Both by `Cached.is_index`.
        self._queues: list[OrderedDict[Cached, None]] = [OrderedDict(), OrderedDict()]
        self._sizes = [0, 0]
        self.hits = 0
        self.misses = 0

    @property
    def size_bytes(self) -> int:
        return sum(self._sizes)

    def put(self, items: dict[int, Any], key: int, item: Cached) -> None:
        """Store `item` as `items[key]`, and evict other items if necessary."""
        sizes = self._sizes
        room_bytes = max(self.limit_bytes - item.size_bytes, 0)
        while sizes[0] + sizes[1] > room_bytes:
            queue = self._queues[sizes[1] > sizes[0]]
            oldest, _ = queue.popitem(last=False)
            if oldest.used:
                oldest.used = False
                queue[oldest] = None
                continue
            del oldest.items[oldest.cache_key]
            sizes[oldest.is_index] -= oldest.size_bytes
        item.items, item.cache_key = items, key
        items[key] = item
        self._queues[item.is_index][item] = None
        sizes[item.is_index] += item.size_bytes

    def accepts(self, size_bytes: int) -> bool:
        """Return whether a data block of this size should be cached.

        A large one would replace many others, and the operating system caches it anyway.
        """
        return size_bytes * 64 <= self.limit_bytes

    def remove_kind(self, kind: type[Cached]) -> None:
        """Remove all data blocks or all index pages."""
        queue = self._queues[kind.is_index]
        for item in queue:
            del item.items[item.cache_key]
        queue.clear()
        self._sizes[kind.is_index] = 0

    def remove_all(self, items: dict[int, Any]) -> None:
        """Remove all items of a table."""
        for item in items.values():
            del self._queues[item.is_index][item]
            self._sizes[item.is_index] -= item.size_bytes
        items.clear()
