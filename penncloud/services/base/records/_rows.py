"""`Row` and `ReadOnlyRow`: typed reads and writes of one row of the table.

A span is a range of columns, and a slot is a column together with what was read for it, see `_columns`.
"""

from __future__ import annotations

from collections.abc import (
    AsyncIterator,
    Awaitable,
    Callable,
    Coroutine,
    Iterable,
    Iterator,
    Sequence,
)
from itertools import chain, repeat
from operator import attrgetter
from typing import Any, Final, Generic, Literal, Protocol, Self, TypeVar, overload

from attrs import define
from msgspec import Struct

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records._cache import current_reading
from penncloud.services.base.records._codecs import BYTES
from penncloud.services.base.records._columns import Column, KeyFormat, Record, Slot, Span
from penncloud.store.table import (
    PAGE_CELLS,
    Cell,
    MutationResult,
    Page,
    Range,
    SubOperation,
    Subscription,
    Table,
    after,
    delete_all,
)
from penncloud.store.wire.limits import MAX_SCAN_CELLS

_K = TypeVar("_K")
_V = TypeVar("_V")
_V_co = TypeVar("_V_co", covariant=True)
_A = TypeVar("_A")
_B = TypeVar("_B")
_C = TypeVar("_C")
_D = TypeVar("_D")

WHOLE_ROW: Final[Span[bytes, bytes]] = Span(
    prefix=b"",
    format=KeyFormat([(BYTES, b"")]),
    encode=bytes,
    decode=attrgetter("value"),
    start=b"",
    stop=b"",
)


class _Readable(Protocol[_V_co]):
    """A covariant stand-in for `Column`, which mypy needs to infer an optional result."""

    name: bytes

    @property
    def decode(self) -> Callable[[Cell], _V_co]: ...


class Records(Struct, Generic[_K, _V], eq=False):
    """One page of the cells of a span. `more` is true if more cells may follow."""

    _span: Span[_K, _V]
    _cells: Sequence[Cell]
    more: bool

    def __len__(self) -> int:
        return len(self._cells)

    def __iter__(self) -> Iterator[Record[_K, _V]]:
        return map(Record, repeat(self._span), self._cells)

    def __getitem__(self, index: int) -> Record[_K, _V]:
        return Record(self._span, self._cells[index])

    def keys(self) -> list[_K]:
        decode, start = self._span.format.decode, len(self._span.prefix)
        return [decode(cell.col[start:]) for cell in self._cells]

    def values(self) -> list[_V]:
        return list(map(self._span.decode, self._cells))


class Loaded(Struct, eq=False):
    """The result of `Row.load`: cells that were read together. Cells not requested appear missing."""

    _cells: dict[bytes, Cell]
    _pages: dict[tuple[bytes, bytes], Page]

    def __getitem__(self, column: Column[_V]) -> Slot[_V]:
        return Slot(column, self._cells.get(column.name))

    def page(self, span: Span[_K, _V]) -> Records[_K, _V]:
        """Return the loaded page of cells for a column range that was requested with `span.first`."""
        page = self._pages[span.start, span.stop]
        return Records(span, page.cells, page.more)

    def within(self, span: Span[_K, _V]) -> Records[_K, _V]:
        """Return the individually loaded cells that lie in a span. Cells of pages are not included."""
        return Records(span, [x for x in self._cells.values() if span.has(x.col)], more=False)


@define(eq=False)
class ReadOnlyRow:
    """The read methods of `Row`. Those that take a `max_value` truncate values to that size."""

    table: Table
    name: bytes
    deadline_s: float | None = None

    def with_deadline(self, deadline_s: float | None) -> Self:
        return type(self)(self.table, self.name, deadline_s)

    @overload
    async def get(self, column: _Readable[_V]) -> _V | None: ...
    @overload
    async def get(self, column: _Readable[_V], default: _V) -> _V: ...
    async def get(self, column: _Readable[_V], default: _V | None = None) -> _V | None:
        cell = await self._cell(column.name)
        return default if cell is None else column.decode(cell)

    async def get_many(self, columns: Sequence[_Readable[_V]]) -> list[_V | None]:
        found = zip(columns, await self._cells(columns, None), strict=True)
        return [None if cell is None else column.decode(cell) for column, cell in found]

    async def read(self, column: Column[_V]) -> Slot[_V]:
        """Read a column as a `Slot`, which also has the version for a conditional write."""
        return Slot(column, await self._cell(column.name))

    @overload
    async def read_many(
        self, columns: tuple[Column[_A], Column[_B]], *, max_value: int | None = None
    ) -> tuple[Slot[_A], Slot[_B]]: ...
    @overload
    async def read_many(
        self, columns: tuple[Column[_A], Column[_B], Column[_C]], *, max_value: int | None = None
    ) -> tuple[Slot[_A], Slot[_B], Slot[_C]]: ...
    @overload
    async def read_many(
        self,
        columns: tuple[Column[_A], Column[_B], Column[_C], Column[_D]],
        *,
        max_value: int | None = None,
    ) -> tuple[Slot[_A], Slot[_B], Slot[_C], Slot[_D]]: ...
    @overload
    async def read_many(
        self, columns: list[Column[_V]], *, max_value: int | None = None
    ) -> Sequence[Slot[_V]]: ...
    async def read_many(
        self, columns: Sequence[Column[Any]], *, max_value: int | None = None
    ) -> Sequence[Slot[Any]]:
        """Read a tuple of different columns, or a list of columns of one type."""
        return tuple(map(Slot, columns, await self._cells(columns, max_value), strict=False))

    async def load(
        self,
        columns: Sequence[Column[Any]],
        ranges: Sequence[Range] = (),
        *,
        max_value: int | None = None,
    ) -> Loaded:
        """Read individual columns and the first pages of column ranges in one request.

        `ranges` come from `Span.first`. See `Table.get_with_ranges`.
        """
        pages: list[Page] = []
        if ranges:
            names = [each.name for each in columns]
            read = self.table.get_with_ranges(
                self.name, names, ranges, max_value=max_value, deadline_s=self.deadline_s
            )
            cells, pages = await self._noted(read, _cells_with_ranges)
        else:
            cells = await self._cells(columns, max_value)
        by_range = {(x.start, x.stop): page for x, page in zip(ranges, pages, strict=True)}
        return Loaded({cell.col: cell for cell in cells if cell}, by_range)

    async def load_all(self, span: Span[Any, Any]) -> Loaded:
        """Read all cells of a short span in which there are columns of several types."""
        return Loaded(
            {cell.col: cell for cell in await self._all(span, lambda page: page._cells)}, {}
        )

    async def load_around(self, span: Span[Any, Any], gap: Span[Any, Any]) -> Loaded:
        """Read a span like `load_all`, but skip its part `gap` unless the rest needs several pages."""
        parts = span.to_start_of(gap), span.from_end_of(gap)
        loaded = await self.load((), [each.first(PAGE_CELLS) for each in parts])
        pages = [loaded.page(each) for each in parts]
        if any(each.more for each in pages):
            return await self.load_all(span)
        return Loaded({cell.col: cell for each in pages for cell in each._cells}, {})

    async def page(
        self, span: Span[_K, _V], limit: int, *, reverse: bool = False, max_value: int | None = None
    ) -> Records[_K, _V]:
        """Read one page of a span. It can have fewer than `limit` cells even though more follow."""
        page = await self._scan(span.start, span.stop, limit, max_value, reverse=reverse)
        return Records(span, page.cells, page.more)

    async def take(self, span: Span[_K, _V], limit: int) -> Records[_K, _V]:
        """Return the first `limit` cells of a span, or all of them if it has fewer."""
        cells: list[Cell] = []
        more = True
        while more and len(cells) < limit:
            start = after(cells[-1].col) if cells else span.start
            page = await self._scan(start, span.stop, min(limit - len(cells), MAX_SCAN_CELLS), None)
            cells += page.cells
            more = page.more
        return Records(span, cells, more)

    async def first(
        self, span: Span[_K, _V], *, max_value: int | None = None
    ) -> Record[_K, _V] | None:
        return next(iter(await self.page(span, 1, max_value=max_value)), None)

    async def last(
        self, span: Span[_K, _V], *, max_value: int | None = None
    ) -> Record[_K, _V] | None:
        return next(iter(await self.page(span, 1, reverse=True, max_value=max_value)), None)

    async def has_any(self, span: Span[Any, Any] = WHOLE_ROW) -> bool:
        return bool(await self.page(span, 1, max_value=0))

    async def scan(
        self, span: Span[_K, _V], *, max_value: int | None = None
    ) -> AsyncIterator[Record[_K, _V]]:
        """Yield all cells of a span. They are read in pages, between which the row may change."""
        start: bytes | None = span.start
        while start is not None:
            page = await self._scan(start, span.stop, PAGE_CELLS, max_value)
            for cell in page.cells:
                yield Record(span, cell)
            start = _next_start(page)

    async def pages(
        self, span: Span[_K, _V], *, max_value: int | None = None
    ) -> AsyncIterator[Records[_K, _V]]:
        """Yield all cells of a column range in pages, which is faster than `scan` for many cells.

        Use the `keys` and `values` of each page for the best speed.
        """
        start: bytes | None = span.start
        while start is not None:
            page = await self._scan(start, span.stop, PAGE_CELLS, max_value)
            yield Records(span, page.cells, page.more)
            start = _next_start(page)

    async def keys(self, span: Span[_K, Any]) -> list[_K]:
        """Return all keys of a span whose length is bounded."""
        return await self._all(span, Records.keys)

    async def values(self, span: Span[Any, _V]) -> list[_V]:
        """Return all values of a span whose length is bounded."""
        return await self._all(span, Records.values)

    async def marked_by(self, column: Column[Any]) -> ReadOnlyRow:
        """Return the row for reading cells that change only together with the small cell `column`.

        If that exists, a `RowCache` result depends on it instead of the whole row.
        """
        untracked = UntrackedRow(self.table, self.name, self.deadline_s)
        reading = current_reading()
        if reading is None or (cell := await untracked._cell(column.name)) is None:
            return self
        reading.add_cell(self.name, column.name, cell)
        return untracked

    def watch(self, callback: Callable[[int], None]) -> Subscription:
        return self.table.watch(self.name, callback)

    def _noted(
        self, read: Awaitable[_A], cells_of: Callable[[_A], Iterable[Cell | None]]
    ) -> Awaitable[_A]:
        """Record the read as a dependency of the running `RowCache` computation, if there is one."""
        reading = current_reading()
        return read if reading is None else reading.note((self.name,), read, cells_of)

    def _cell(self, name: bytes) -> Awaitable[Cell | None]:
        read = self.table.get(self.name, name, deadline_s=self.deadline_s)
        return self._noted(read, lambda cell: (cell,))

    async def _cells(
        self, columns: Iterable[_Readable[Any]], max_value: int | None
    ) -> list[Cell | None]:
        names = [each.name for each in columns]
        if not names:
            return []
        read = self.table.get_many(
            self.name, names, max_value=max_value, deadline_s=self.deadline_s
        )
        return await self._noted(read, iter)

    async def _all(
        self, span: Span[_K, _V], items_of: Callable[[Records[_K, _V]], Sequence[_A]]
    ) -> list[_A]:
        # Most spans have one page, for which an asynchronous generator only takes time.
        items: list[_A] = []
        start: bytes | None = span.start
        while start is not None:
            page = await self._scan(start, span.stop, PAGE_CELLS, None)
            items += items_of(Records(span, page.cells, page.more))
            start = _next_start(page)
        return items

    def _scan(
        self, start: bytes, stop: bytes, limit: int, max_value: int | None, *, reverse: bool = False
    ) -> Awaitable[Page]:
        read = self.table.scan(
            self.name,
            start,
            stop,
            limit=limit,
            reverse=reverse,
            max_value=max_value,
            deadline_s=self.deadline_s,
        )
        return self._noted(read, attrgetter("cells"))


@define(eq=False)
class Row(ReadOnlyRow):
    """A row of a table, see `RowKind.open`."""

    def put(self, column: Column[_V], value: _V) -> Coroutine[Any, Any, int]:
        return self.table.put(
            self.name, column.name, column.encode(value), deadline_s=self.deadline_s
        )

    def mark(self, column: Column[Literal[True]]) -> Coroutine[Any, Any, int]:
        return self.put(column, True)

    def put_if_version(
        self, column: Column[_V], version: int, value: _V
    ) -> Coroutine[Any, Any, int]:
        return self.table.put_if_version(
            self.name, column.name, version, column.encode(value), deadline_s=self.deadline_s
        )

    def delete(self, column: Column[Any]) -> Coroutine[Any, Any, bool]:
        return self.table.delete(self.name, column.name, deadline_s=self.deadline_s)

    def mutate(self, operations: Sequence[SubOperation]) -> Coroutine[Any, Any, MutationResult]:
        return self.table.mutate(self.name, operations, deadline_s=self.deadline_s)

    @retry_on_conflict
    async def update(
        self,
        column: Column[_V],
        change: Callable[[_V | None], _V | None],
        *,
        write: Callable[[Sequence[SubOperation]], Coroutine[Any, Any, object]] | None = None,
    ) -> _V | None:
        """Apply `change` to a column's value atomically, retrying on conflict. Return the new value.

        None stands for no cell. Nothing is written if `change` returns its argument, which it must not
        modify. `write` replaces `mutate`, for rows whose mutations need more.
        """
        old = await self.read(column)
        new = change(old.value)
        if new is not old.value:
            await (write or self.mutate)(old.replace(new))
        return new

    async def delete_all(self, span: Span[Any, Any] = WHOLE_ROW) -> None:
        """Delete all cells of a span, in several mutations."""
        await delete_all(self.table, self.name, span.start, span.stop)

    async def delete_all_but(self, column: Column[Any]) -> None:
        await delete_all(self.table, self.name, b"", column.name)
        await delete_all(self.table, self.name, after(column.name), b"")


class UntrackedRow(ReadOnlyRow):
    """A row on which a `RowCache` result does not depend as a whole. Its reader declares the cells."""

    def _noted(
        self, read: Awaitable[_A], cells_of: Callable[[_A], Iterable[Cell | None]]
    ) -> Awaitable[_A]:
        reading = current_reading()
        return read if reading is None else reading.note((), read, cells_of)


def _cells_with_ranges(found: tuple[list[Cell | None], list[Page]]) -> Iterable[Cell | None]:
    return chain(found[0], *[page.cells for page in found[1]])


def _next_start(page: Page) -> bytes | None:
    return after(page.cells[-1].col) if page.more else None
