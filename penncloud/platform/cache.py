"""The caches of a process. Each has a bound, and a name under which `usage_by_name` reports it.

`Cache` keeps values within a number of bytes, and `memoized` keeps the small results of a pure function.
"""

from __future__ import annotations

import os
from collections import OrderedDict, defaultdict
from collections.abc import Callable, Hashable
from functools import lru_cache
from typing import Any, Final, ParamSpec, Protocol, TypeVar, cast
from weakref import WeakSet, ref

from msgspec import Struct

from penncloud.platform.capacity import usable_memory_bytes

# What an entry with a short key and a small value takes, with the bookkeeping.
ENTRY_BYTES: Final = 400
# The caches of a process take so many percent of the memory per core, because each core can have a worker.
MEMORY_PERCENT: Final = 20
MIN_BUDGET_BYTES: Final = 96 * 1024 * 1024
# With the store and the code, a cloud in one process then stays within 512 MB.
MAX_BUDGET_BYTES: Final = 160 * 1024 * 1024
# A full budget frees two such parts, so that the caches are rarely added up.
_PARTS: Final = 256

V = TypeVar("V")
P = ParamSpec("P")


class Usage(Struct):
    hits: int = 0
    misses: int = 0
    entries: int = 0
    size_bytes: int | None = None  # unknown for a function


# The counts of a name outlive its caches, so that they never go back.
_lookups: Final[defaultdict[str, Usage]] = defaultdict(Usage)
# A plain set, which can be copied while another thread adds to it.
_caches: Final[set[ref[Cache[Any, Any]]]] = set()
_functions: Final[list[Any]] = []


class Budget:
    """A memory limit shared by several caches of one thread. The largest cache evicts, sparing small ones."""

    def __init__(self, max_bytes: int) -> None:
        self.caches: WeakSet[Cache[Any, Any]] = WeakSet()
        self._max_bytes = max_bytes
        self._free_bytes = max_bytes  # at least

    @classmethod
    def for_machine(cls, memory_bytes: int, cores: int) -> Budget:
        share_bytes = memory_bytes // cores * MEMORY_PERCENT // 100
        return cls(min(max(MIN_BUDGET_BYTES, share_bytes), MAX_BUDGET_BYTES))

    def spend(self, size_bytes: int) -> None:
        """Charge the bytes that a cache has just added to the budget."""
        self._free_bytes -= size_bytes
        if self._free_bytes >= 0:
            return
        caches, part_bytes = list(self.caches), self._max_bytes // _PARTS
        while (free := self._max_bytes - sum(x.size_bytes for x in caches)) < 2 * part_bytes:
            largest = max(caches, key=lambda each: each.size_bytes)
            largest.shrink(max(0, largest.size_bytes - part_bytes - 1))
        self._free_bytes = free


_OF_PROCESS: Final = Budget.for_machine(usable_memory_bytes(), os.cpu_count() or 1)


class Cache[K: Hashable, V]:
    """An LRU cache of at most `max_bytes`.

    A value is stored with the `version` of what it was made from, such as that of a cell, and is found only
    with the same version. A value without one must never change, or be a hint that its user verifies.

    Each use has a cache of its own, so that large mailboxes cannot push out the sessions. One that is used
    outside the reactor's thread must have no `budget`.
    """

    def __init__(self, name: str, max_bytes: int, budget: Budget | None = _OF_PROCESS) -> None:
        self.name = name
        self.lookups = _lookups[name]
        self._budget = budget
        if budget is not None:
            budget.caches.add(self)
        self.size_bytes = 0
        self._max_bytes = max_bytes
        self._entries: OrderedDict[K, tuple[V, object, int]] = OrderedDict()
        _caches.add(ref(self, _caches.discard))

    def __len__(self) -> int:
        return len(self._entries)

    def get(self, key: K, version: object = None) -> V | None:
        entry = self._entries.get(key)
        if entry is None or entry[1] != version:
            self.lookups.misses += 1
            return None
        self.lookups.hits += 1
        self._entries.move_to_end(key)
        return entry[0]

    def peek(self, key: K) -> V | None:
        """Return a cached value or None, like `get`, but without counting a hit or miss.

        It is for a caller that checks the value itself, and counts the outcome in `lookups`.
        """
        entry = self._entries.get(key)
        if entry is None:
            return None
        self._entries.move_to_end(key)
        return entry[0]

    def put(self, key: K, value: V, version: object = None, *, size_bytes: int = 0) -> None:
        """Keep a value, unless it is larger than the cache. `size_bytes` is added to `ENTRY_BYTES`."""
        self.discard(key)
        size_bytes += ENTRY_BYTES
        if size_bytes <= self._max_bytes:
            self._entries[key] = value, version, size_bytes
            self.size_bytes += size_bytes
            if self.size_bytes > self._max_bytes:
                self.shrink(self._max_bytes)
            if self._budget is not None:
                self._budget.spend(size_bytes)

    def shrink(self, max_bytes: int) -> None:
        while self.size_bytes > max_bytes:
            self.size_bytes -= self._entries.popitem(last=False)[1][2]

    def discard(self, key: K) -> None:
        if (entry := self._entries.pop(key, None)) is not None:
            self.size_bytes -= entry[2]

    def clear(self) -> None:
        self._entries.clear()
        self.size_bytes = 0


class Memoized(Protocol[P, V]):
    __wrapped__: Callable[P, V]

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> V: ...


def memoized(max_entries: int) -> Callable[[Callable[P, V]], Memoized[P, V]]:
    """Like `functools.lru_cache`, for a function that lives as long as the process."""

    def decorate(function: Callable[P, V]) -> Memoized[P, V]:
        cached = lru_cache(max_entries)(function)
        _functions.append(cached)
        return cast("Memoized[P, V]", cached)

    return decorate


def usage_by_name() -> dict[str, Usage]:
    """Return usage statistics by cache name. A memoized function is named `MODULE.FUNCTION`."""
    found = {name: Usage(x.hits, x.misses, size_bytes=0) for name, x in _lookups.copy().items()}
    for reference in _caches.copy():
        if (cache := reference()) is not None and (usage := found.get(cache.name)):
            usage.entries += len(cache)
            usage.size_bytes = (usage.size_bytes or 0) + cache.size_bytes
    for function in _functions:
        name = f"{function.__module__.rpartition('.')[2]}.{function.__name__}"
        usage, info = found.setdefault(name, Usage()), function.cache_info()
        usage.hits += info.hits
        usage.misses += info.misses
        usage.entries += info.currsize
    return {name: x for name, x in found.items() if x.hits or x.misses or x.entries}
