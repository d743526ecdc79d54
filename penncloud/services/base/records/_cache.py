"""Caches results that are computed from rows, for as long as those rows are unchanged.

The stamps of the rows are read before the computation begins. If they are the same later, the rows have
not changed from before the first read until now, so the result is the one that reading again would give.
Which rows a computation needs is known from the last time. A result that needed others is not kept.

A row's *stamp* is a value that changes with every write to the row.

All groups are in one row, which changes much more often than any of them. So a result can also depend on
single cells, see `LargeValues` and `Row.marked_by`. When their row has a new stamp, they are read again
and compared.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Awaitable, Callable, Hashable, Iterable, Mapping, Sequence
from contextlib import suppress
from contextvars import ContextVar
from functools import partial
from typing import Any, Final, TypeVar

from msgspec import Struct

from penncloud.platform.cache import Cache
from penncloud.services.base.concurrency import gather
from penncloud.store.table import Cell, StorageFailed, Table, Unavailable

# The memory overhead of a decoded cell, in addition to twice the cell's bytes.
_OBJECT_BYTES: Final = 300
_ROW_BYTES: Final = 120
_STAMPS_S: Final = 2.0
# A result that needs more rows and single cells is not kept. This has room for a thousand groups or sharers.
_MAX_ROWS: Final = 8192
# Single cells are compared by their versions and by this many bytes.
HEAD_BYTES: Final = 1024
MAX_READS_BYTES: Final = 48 * 1024 * 1024

V = TypeVar("V")
# The `_fingerprint` of each cell, by row and column.
_Cells = dict[tuple[bytes, bytes], tuple[int, int]]


class Reading(Struct, eq=False):
    """The rows and single cells that a computation has read so far, and until when its result is valid."""

    rows: dict[bytes, None] = {}  # an ordered set
    cells: _Cells = {}
    size_bytes: int = 0
    until: float = math.inf

    def add(self, rows: Iterable[bytes], size_bytes: int, until: float = math.inf) -> None:
        # Bounded, because a background task that the computation starts keeps adding rows.
        if len(self.rows) <= _MAX_ROWS:
            for row in rows:
                self.rows[row] = None
        self.size_bytes += size_bytes
        self.until = min(self.until, until)

    def add_cell(self, row: bytes, column: bytes, cell: Cell | None) -> None:
        """Depend on one cell of a row. The first `HEAD_BYTES` of its value must change with the rest."""
        self.add_cells({(row, column): _fingerprint(cell)})

    def add_cells(self, cells: _Cells) -> None:
        if len(self.cells) <= _MAX_ROWS:
            for key, fingerprint in cells.items():
                if self.cells.setdefault(key, fingerprint) != fingerprint:
                    self.until = 0  # The result is made from two versions of the cell.

    async def note(
        self,
        rows: Iterable[bytes],
        read: Awaitable[V],
        cells_of: Callable[[V], Iterable[Cell | None]],
    ) -> V:
        try:
            result = await read
        except BaseException:
            self.until = 0  # If the caller catches the error, its result is incomplete.
            raise
        self.add(rows, sum([2 * len(x.value) + _OBJECT_BYTES for x in cells_of(result) if x]))
        return result


_reading: Final[ContextVar[Reading | None]] = ContextVar("reading", default=None)
# Returns the innermost computation of a `RowCache` for which the caller works, or None.
current_reading: Final = _reading.get


def valid_until(unix_s: float) -> None:
    """Declare that the result being cached expires at this time even if no row changes. 0: at once."""
    if (reading := current_reading()) is not None:
        reading.until = min(reading.until, unix_s)


class _Result[V](Struct, eq=False):
    """A cached result. `stamps` are those of `whole_rows`, followed by those of the rows of `cells`."""

    value: V
    whole_rows: tuple[bytes, ...]
    cells: _Cells
    stamps: list[int]
    size_bytes: int
    until: float

    def may_be_current(self, stamps: list[int]) -> bool:
        """Return whether the result is still valid if its `cells` are unchanged."""
        count = len(self.whole_rows)
        return bool(self.cells) and self.stamps[:count] == stamps[:count] and all(stamps)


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
        if kept is not None:
            if kept.stamps != stamps and kept.may_be_current(stamps):
                await self._renew([(kept, stamps)])
            if kept.stamps == stamps and kept.until > self._now():
                self._reuse([kept])
                return kept.value
        return await self._compute(key, compute, dict(zip(rows, stamps, strict=True)))

    async def get_many(self, computes: Mapping[K, Callable[[], Awaitable[V]]]) -> list[V]:
        """Like `get` for several independent results, which are validated in one round trip."""
        return await self.get_each(list(computes), lambda key: computes[key]())

    async def get_each(self, keys: Sequence[K], compute: Callable[[K], Awaitable[V]]) -> list[V]:
        """Like `get_many`, for results of one function of the key."""
        known = [self._known.peek(key) or ((), None) for key in keys]
        asked = tuple({row: None for rows, _ in known for row in rows})
        stamps = dict(zip(asked, await self._stamps(asked, keys), strict=True))
        found = [(kept, [stamps[row] for row in rows]) for rows, kept in known]
        if doubtful := [
            (kept, new)
            for kept, new in found
            if kept is not None and kept.stamps != new and kept.may_be_current(new)
        ]:
            await self._renew(doubtful)
        now = self._now()
        valid = [x if x and x.stamps == new and x.until > now else None for x, new in found]
        self._reuse([each for each in valid if each])
        computed = await gather(
            self._compute(key, partial(compute, key), stamps)
            for key, kept in zip(keys, valid, strict=True)
            if not kept
        )
        computed.reverse()
        return [kept.value if kept else computed.pop() for kept in valid]

    async def _stamps(self, rows: tuple[bytes, ...], keys: Iterable[K]) -> list[int]:
        try:
            return await self._table.row_stamps(rows, deadline_s=_STAMPS_S) if rows else []
        except Unavailable, StorageFailed:
            # Compute again: the function may wait longer, or may not need the unavailable row.
            for key in keys:
                self._known.discard(key)
            return [0] * len(rows)

    async def _renew(self, results: Sequence[tuple[_Result[V], list[int]]]) -> None:
        """Give results their new stamps, if the single cells on which they depend are unchanged."""
        columns = defaultdict(set)
        for kept, _ in results:
            for row, column in kept.cells:
                columns[row].add(column)
        present: _Cells = {}
        with suppress(Unavailable, StorageFailed):
            for row, names in columns.items():
                asked = sorted(names)
                cells = await self._table.get_many(
                    row, asked, max_value=HEAD_BYTES, deadline_s=_STAMPS_S
                )
                for column, cell in zip(asked, cells, strict=True):
                    present[row, column] = _fingerprint(cell)
        for kept, stamps in results:
            if kept.cells.items() <= present.items():
                kept.stamps = stamps

    def _reuse(self, results: Sequence[_Result[V]]) -> None:
        """Count valid results as hits, and let an outer computation inherit their rows."""
        self._known.lookups.hits += len(results)
        if (outer := current_reading()) is not None:
            for each in results:
                outer.add(each.whole_rows, each.size_bytes, each.until)
                outer.add_cells(each.cells)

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
                outer.add_cells(reading.cells)
        if len(reading.rows) + len(reading.cells) > _MAX_ROWS or reading.until <= self._now():
            self._known.discard(key)
            return value
        cells = {name: each for name, each in reading.cells.items() if name[0] not in reading.rows}
        whole_rows = tuple(reading.rows)
        rows = whole_rows + tuple({row: None for row, _ in cells})
        stamps = [before.get(row, 0) for row in rows]
        kept = None
        # A key can contain a string of any length from a client.
        size_bytes = _ROW_BYTES * len(rows) + _OBJECT_BYTES * len(cells) + _text_bytes(key)
        if all(stamps):
            kept = _Result(
                value=value,
                whole_rows=whole_rows,
                cells=cells,
                stamps=stamps,
                size_bytes=self._size(value, reading),
                until=reading.until,
            )
            size_bytes += kept.size_bytes
        self._known.put(key, (rows, kept), size_bytes=size_bytes)
        return value

    def _size(self, value: V, reading: Reading) -> int:
        if self._size_of is not None:
            return self._size_of(value)
        return _text_bytes(value) if isinstance(value, str | bytes) else reading.size_bytes


class CachedReads:
    """Reads the same thing for many owners, such as the mailboxes of a user's groups, in one round trip.

    Each owner's result is cached on its own, so a change costs only the reads of that owner.
    """

    def __init__(self, table: Table, now: Callable[[], float]) -> None:
        self.table = table
        self._results: RowCache[tuple[Any, ...], Any] = RowCache(
            "reads_by_owner", table, MAX_READS_BYTES, now
        )

    async def map[*Shared, Item: Hashable, Result](
        self,
        read: Callable[[*Shared, Item], Awaitable[Result]],
        items: Iterable[Item],
        *shared: *Shared,
    ) -> list[Result]:
        """Return `await read(*shared, item)` for each item. The rules of `RowCache.get` apply.

        The function and its arguments are the key. So pass values, and objects that outlive the request.
        """
        keys = [(read, *shared, item) for item in items]
        return await self._results.get_each(keys, _call) if keys else []


def _call(key: tuple[Any, ...]) -> Any:
    return key[0](*key[1:])


def _fingerprint(cell: Cell | None) -> tuple[int, int]:
    # With the value, because a restored cloud can repeat versions.
    return (0, 0) if cell is None else (cell.version, hash(cell.value[:HEAD_BYTES]))


def _text_bytes(value: object) -> int:
    if isinstance(value, tuple | frozenset):
        return sum(map(_text_bytes, value))
    return value.__sizeof__()
