"""A per-request view of the table that prefetches, in one round trip, the cells the request will need.

Services read their cells one by one, and often the same ones. The caller that knows the whole request names
these cells in advance, and the services find them here. A wrong guess costs only time: all other cells are
read from the store.

So a cell can be as old as the `load` of its row. The view forgets everything when it changes the table, also
if that fails, so an operation that is repeated after a Conflict sees the current state. Its user calls
`forget` after waiting for anything else, such as a client. It also forgets when a `RowCache` computes a
result through it, which must not be older than the stamps that the cache has read just before.

Without it and the hints that need it, the uploads of `bench.webdav --only-tiny` take half as much CPU
time again. A small upload three folders deep then waits for 14 reads instead of 1 or 2.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Any, Final, TypeVar

from attrs import define, field

from penncloud.services.base.records import Column, Records, Row, Slot, Span, current_reading
from penncloud.store.damage import Damage, DamagedCell
from penncloud.store.table import (
    Cell,
    MutationResult,
    Page,
    Range,
    SubOperation,
    Subscription,
    Table,
)
from penncloud.store.wire.limits import MAX_GET_CELLS, MAX_SCAN_BYTES

# Cells of a row that are kept when they are read singly.
_MAX_KEPT: Final = 1000

_K = TypeVar("_K")
_T = TypeVar("_T")


@define
class _Row:
    cells: dict[bytes, Cell | None] = field(factory=dict)
    pages: dict[tuple[bytes, bytes], Page] = field(factory=dict)  # by start and stop
    heads: dict[tuple[bytes, int], Cell | None] = field(factory=dict)  # by column and `max_value`


class ReadAhead:
    """A `Table` that serves reads from prefetched cells where it can.

    The cells of the first `load` of a row are of one moment, and nothing that is read later is older.
    """

    def __init__(self, table: Table) -> None:
        self._table = table
        self._rows: dict[bytes, _Row] = {}
        self._generation = 0
        # A computation that began before everything in `_rows` was read.
        self._reading: object = None

    @property
    def generation(self) -> int:
        """A number that increases whenever the loaded cells are dropped."""
        self._usable()
        return self._generation

    def _usable(self) -> dict[bytes, _Row]:
        """Return the cached rows, dropping them first if they may be too old for the caller."""
        reading = current_reading()
        if reading is not None and reading is not self._reading:
            self._reading = reading
            self.forget()
        return self._rows

    def keep(self, row: Row, *slots: Slot[Any]) -> None:
        """Start caching the cells of a row, beginning with `slots`, which the caller has just read."""
        kept = self._rows.setdefault(row.name, _Row())
        kept.cells.update((each.column.name, each.cell) for each in slots)

    def slot(self, row: Row, column: Column[_T]) -> Slot[_T] | None:
        """Return a column's prefetched read result, or None if it was not prefetched. It may be stale.

        A missing cell also has a result. Use it only as a hint.
        """
        kept = self._rows.get(row.name)
        if kept is None or column.name not in kept.cells:
            return None
        return Slot(column, kept.cells[column.name])

    def page(self, row: Row, span: Span[_K, _T]) -> Records[_K, _T] | None:
        """Return the prefetched cells of a column range, or None. They may be out of date.

        Use them only as a hint.
        """
        kept = self._rows.get(row.name)
        page = None if kept is None else kept.pages.get((span.start, span.stop))
        return None if page is None else Records(span, page.cells, page.more)

    async def load(
        self, row: Row, columns: Iterable[Column[Any]], limits: Mapping[Span[Any, Any], int]
    ) -> bool:
        """Prefetch columns, and up to `limits[span]` cells of each span, of one row in one request.

        Return whether anything new was loaded. Nothing is if it is too much to be read at one moment.
        """
        kept = self._usable().get(row.name) or _Row()
        missing = [each.name for each in columns if each.name not in kept.cells]
        wanted = {(span.start, span.stop): limit for span, limit in limits.items()}
        if len(missing) > MAX_GET_CELLS or not (missing or wanted.keys() - kept.pages.keys()):
            return False
        generation = self._generation
        ranges = [Range(start, stop, limit) for (start, stop), limit in wanted.items()]
        cells, pages = await self._table.get_with_ranges(row.name, missing, ranges)
        is_outdated = generation != self._generation or self._rows.get(row.name, kept) is not kept
        if is_outdated or sum(cell.size for cell in cells if cell) >= MAX_SCAN_BYTES:
            return False
        self._rows[row.name] = kept
        kept.cells = dict(zip(missing, cells, strict=True)) | kept.cells
        kept.pages.update(zip(wanted, pages, strict=True))
        return True

    def forget(self) -> None:
        """Drop all cached cells, including those still being loaded."""
        self._rows = {}
        self._generation += 1

    # Table

    async def get(self, row: bytes, col: bytes, *, deadline_s: float | None = None) -> Cell | None:
        kept = self._usable().get(row)
        if kept is not None and col in kept.cells:
            return kept.cells[col]
        cell = await self._table.get(row, col, deadline_s=deadline_s)
        if kept is not None and len(kept.cells) < _MAX_KEPT:
            kept.cells.setdefault(col, cell)
        return cell

    async def get_many(
        self,
        row: bytes,
        cols: Sequence[bytes],
        *,
        max_value: int | None = None,
        deadline_s: float | None = None,
    ) -> list[Cell | None]:
        kept = self._usable().get(row) or _Row()
        if max_value is None:
            if all(col in kept.cells for col in cols):
                return [kept.cells[col] for col in cols]
            return await self._table.get_many(row, cols, deadline_s=deadline_s)
        keys = [(col, max_value) for col in cols]
        if all(key in kept.heads for key in keys):
            return [kept.heads[key] for key in keys]
        cells = await self._table.get_many(row, cols, max_value=max_value, deadline_s=deadline_s)
        # The heads of large values identify them, see `LargeValues`.
        if max_value and len(kept.heads) < _MAX_KEPT:
            kept.heads.update(zip(keys, cells, strict=True))
        return cells

    async def get_with_ranges(
        self,
        row: bytes,
        cols: Sequence[bytes],
        ranges: Sequence[Range],
        *,
        max_value: int | None = None,
        deadline_s: float | None = None,
    ) -> tuple[list[Cell | None], list[Page]]:
        return await self._table.get_with_ranges(
            row, cols, ranges, max_value=max_value, deadline_s=deadline_s
        )

    async def scan(
        self,
        row: bytes,
        start: bytes = b"",
        stop: bytes = b"",
        *,
        limit: int = 100,
        reverse: bool = False,
        max_value: int | None = None,
        deadline_s: float | None = None,
    ) -> Page:
        if row in self._usable() and stop and not reverse and max_value is None:
            for (first, end), page in self._rows[row].pages.items():
                if first <= start < end and stop <= end:
                    cells = tuple(cell for cell in page.cells if start <= cell.col < stop)
                    is_complete = not page.more or stop <= page.cells[-1].col
                    if is_complete or len(cells) >= limit:
                        return Page(cells[:limit], len(cells) > limit or not is_complete)
        return await self._table.scan(
            row,
            start,
            stop,
            limit=limit,
            reverse=reverse,
            max_value=max_value,
            deadline_s=deadline_s,
        )

    async def row_stamps(
        self, rows: Sequence[bytes], *, deadline_s: float | None = None
    ) -> list[int]:
        return await self._table.row_stamps(rows, deadline_s=deadline_s)

    async def put(
        self, row: bytes, col: bytes, value: bytes, *, deadline_s: float | None = None
    ) -> int:
        return await self._change(self._table.put(row, col, value, deadline_s=deadline_s))

    async def compare_and_put(
        self,
        row: bytes,
        col: bytes,
        expected: bytes,
        value: bytes,
        *,
        deadline_s: float | None = None,
    ) -> int:
        return await self._change(
            self._table.compare_and_put(row, col, expected, value, deadline_s=deadline_s)
        )

    async def put_if_version(
        self, row: bytes, col: bytes, version: int, value: bytes, *, deadline_s: float | None = None
    ) -> int:
        return await self._change(
            self._table.put_if_version(row, col, version, value, deadline_s=deadline_s)
        )

    async def delete(self, row: bytes, col: bytes, *, deadline_s: float | None = None) -> bool:
        return await self._change(self._table.delete(row, col, deadline_s=deadline_s))

    async def mutate(
        self, row: bytes, operations: Sequence[SubOperation], *, deadline_s: float | None = None
    ) -> MutationResult:
        return await self._change(self._table.mutate(row, operations, deadline_s=deadline_s))

    def watch(self, row: bytes, callback: Callable[[int], None]) -> Subscription:
        return self._table.watch(row, callback)

    async def poll_watches(self) -> None:
        await self._table.poll_watches()

    async def list_damage(self, after: DamagedCell | None = None) -> Damage:
        return await self._table.list_damage(after)

    async def _change(self, change: Awaitable[_T]) -> _T:
        try:
            return await change
        finally:
            self.forget()
