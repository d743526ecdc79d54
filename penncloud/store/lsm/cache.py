"""Cache for parts of tables, limited by size.

Each table has a dictionary of its cached items, so a lookup is one dictionary access and sets `Cached.used`.
The cache has a queue of all items and evicts the oldest ones. An item that was used since its last turn moves
to the end of the queue instead (the CLOCK or second-chance algorithm, an approximation of LRU).
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Any, Final

_NO_ITEMS: Final[dict[int, Any]] = {}


class Cached:
    """Base class of cached items. Lookups set `used`."""

    __slots__ = ("cache_key", "items", "size_bytes", "used")

    def __init__(self, size_bytes: int) -> None:
        self.size_bytes = size_bytes
        self.used = False
        # Set by `BlockCache.put`.
        self.items: dict[int, Any] = _NO_ITEMS
        self.cache_key = 0


class BlockCache:
    """Evicts items when they exceed `limit_bytes`. Tables count `hits` and `misses`."""

    def __init__(self, limit_bytes: int) -> None:
        self._limit_bytes = limit_bytes
        self._queue: OrderedDict[Cached, None] = OrderedDict()
        self.size_bytes = 0
        self.hits = 0
        self.misses = 0

    def put(self, items: dict[int, Any], key: int, item: Cached) -> None:
        """Store `item` as `items[key]`, and evict other items if necessary."""
        item.items, item.cache_key = items, key
        items[key] = item
        self._queue[item] = None
        self.size_bytes += item.size_bytes
        while self.size_bytes > self._limit_bytes and len(self._queue) > 1:
            oldest, _ = self._queue.popitem(last=False)
            if oldest.used or oldest is item:
                oldest.used = False
                self._queue[oldest] = None
                continue
            del oldest.items[oldest.cache_key]
            self.size_bytes -= oldest.size_bytes

    def accepts(self, size_bytes: int) -> bool:
        """Return whether a data block of this size should be cached.

        A large one would replace many others, and the operating system caches it anyway.
        """
        return size_bytes * 64 <= self._limit_bytes

    def remove_kind(self, kind: type[Cached]) -> None:
        """Remove all items of this class."""
        for item in [each for each in self._queue if isinstance(each, kind)]:
            del self._queue[item], item.items[item.cache_key]
            self.size_bytes -= item.size_bytes

    def remove_all(self, items: dict[int, Any]) -> None:
        """Remove all items of a table."""
        for item in items.values():
            del self._queue[item]
            self.size_bytes -= item.size_bytes
        items.clear()
