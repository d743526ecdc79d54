"""Caches results that are computed from rows, for as long as those rows are unchanged.

The stamps of the rows are read before the computation begins. If they are the same later, the rows have
not changed from before the first read until now, so the result is the one that reading again would give.
Which rows a computation needs is known from the last time. A result that needed others is not kept.

A row's *stamp* is a value that changes with every write to the row.
"""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable, Hashable, Iterable, Mapping
from contextvars import ContextVar
from typing import Final, TypeVar

from msgspec import Struct

from penncloud.platform.cache import Cache
from penncloud.services.base.concurrency import gather
from penncloud.store.table import Cell, StorageFailed, Table, Unavailable

# The memory overhead of a decoded cell, in addition to twice the cell's bytes.
_OBJECT_BYTES: Final = 300
_ROW_BYTES: Final = 120
_STAMPS_S: Final = 2.0
# A result that needs more rows is not kept. This has room for the longest list of chat channels.
_MAX_ROWS: Final = 1024

V = TypeVar("V")


class Reading(Struct, eq=False):
    """The rows that a computation has read so far, and the time until which its result is valid."""

    rows: dict[bytes, None] = {}  # an ordered set
    size_bytes: int = 0
    until: float = math.inf

    def add(self, rows: Iterable[bytes], size_bytes: int, until: float = math.inf) -> None:
        # Bounded, because a background task that the computation starts keeps adding rows.
        if len(self.rows) <= _MAX_ROWS:
            self.rows.update(dict.fromkeys(rows))
        self.size_bytes += size_bytes
        self.until = min(self.until, until)

    async def note(
        self, row: bytes, read: Awaitable[V], cells_of: Callable[[V], Iterable[Cell | None]]
    ) -> V:
        try:
            result = await read
        except BaseException:
            self.until = 0  # If the caller catches the error, its result is incomplete.
            raise
        self.add((row,), sum([2 * len(x.value) + _OBJECT_BYTES for x in cells_of(result) if x]))
        return result


_reading: Final[ContextVar[Reading | None]] = ContextVar("reading", default=None)
# Returns the innermost computation of a `RowCache` for which the caller works, or None.
current_reading: Final = _reading.get


def valid_until(unix_s: float) -> None:
    """Declare that the result being cached expires at this time even if no row changes. 0: at once."""
    if (reading := current_reading()) is not None:
        reading.until = min(reading.until, unix_s)


class _Result[V](Struct, eq=False):
    value: V
    stamps: list[int]
    size_bytes: int
    until: float


class RowCache[K: Hashable, V]:
    """Caches results of functions that read rows, up to `max_bytes`. It never returns a stale result.

    The size of a result is `size_of(result)`, the length of a string, or else estimated from the cells that
    were read. `now` is the clock for `valid_until`.
    """

    def __init__(
        self,
        name: str,
        table: Table,
        max_bytes: int,
        now: Callable[[], float],
        size_of: Callable[[V], int] | None = None,
    ) -> None:
        self._table = table
        self._now = now
        self._size_of = size_of
        self._known: Cache[K, tuple[tuple[bytes, ...], _Result[V] | None]] = Cache(name, max_bytes)

    @property
    def size_bytes(self) -> int:
        return self._known.size_bytes

    async def get(self, key: K, compute: Callable[[], Awaitable[V]]) -> V:
        """Return `await compute()`, or its cached result if the rows that it read are unchanged.

        The result must follow from the key and from what `compute` reads through `Row` or another
        `RowCache`. For anything else, such as the clock, it calls `valid_until`. Errors are not kept.

        Do not modify the result.
        """
        rows, kept = self._known.peek(key) or ((), None)
        stamps = await self._stamps(rows, (key,))
        if kept is not None and self._reuse(kept, rows, stamps):
            return kept.value
        return await self._compute(key, compute, dict(zip(rows, stamps, strict=True)))

    async def get_many(self, computes: Mapping[K, Callable[[], Awaitable[V]]]) -> list[V]:
        """Like `get` for several independent results, which are validated in one round trip."""
        known = {key: self._known.peek(key) or ((), None) for key in computes}
        asked = tuple({row: None for rows, _ in known.values() for row in rows})
        stamps = dict(zip(asked, await self._stamps(asked, known), strict=True))
        values = {
            key: kept.value
            for key, (rows, kept) in known.items()
            if kept is not None and self._reuse(kept, rows, [stamps[row] for row in rows])
        }
        if missing := [key for key in known if key not in values]:
            computed = await gather(self._compute(key, computes[key], stamps) for key in missing)
            values.update(zip(missing, computed, strict=True))
        return [values[key] for key in known]

    async def _stamps(self, rows: tuple[bytes, ...], keys: Iterable[K]) -> list[int]:
        try:
            return await self._table.row_stamps(rows, deadline_s=_STAMPS_S) if rows else []
        except Unavailable, StorageFailed:
            # Compute again: the function may wait longer, or may not need the unavailable row.
            for key in keys:
                self._known.discard(key)
            return [0] * len(rows)

    def _reuse(self, kept: _Result[V], rows: tuple[bytes, ...], stamps: list[int]) -> bool:
        """Return whether a cached result is still valid. If so, an outer computation inherits its rows."""
        if kept.stamps != stamps or kept.until <= self._now():
            return False
        if (outer := current_reading()) is not None:
            outer.add(rows, kept.size_bytes, kept.until)
        self._known.lookups.hits += 1
        return True

    async def _compute(
        self, key: K, compute: Callable[[], Awaitable[V]], before: dict[bytes, int]
    ) -> V:
        self._known.lookups.misses += 1
        outer, reading = current_reading(), Reading()
        _reading.set(reading)
        try:
            value = await compute()
        finally:
            # A coroutine that never ends is closed in another context.
            if current_reading() is reading:
                _reading.set(outer)
            if outer is not None:
                outer.add(reading.rows, reading.size_bytes, reading.until)
        rows = tuple(reading.rows)
        if len(rows) > _MAX_ROWS or reading.until <= self._now():
            self._known.discard(key)
            return value
        stamps = [before.get(row, 0) for row in rows]
        kept = None
        # A key can contain a string of any length from a client.
        size_bytes = _ROW_BYTES * len(rows) + _text_bytes(key)
        if all(stamps):
            kept = _Result(value, stamps, self._size(value, reading), reading.until)
            size_bytes += kept.size_bytes
        self._known.put(key, (rows, kept), size_bytes=size_bytes)
        return value

    def _size(self, value: V, reading: Reading) -> int:
        if self._size_of is not None:
            return self._size_of(value)
        return _text_bytes(value) if isinstance(value, str | bytes) else reading.size_bytes


def _text_bytes(value: object) -> int:
    if isinstance(value, tuple):
        return sum(map(_text_bytes, value))
    return value.__sizeof__()
