"""A view of the table for one request, which reads in one go what the request will need.

Services read their cells one by one, and often the same ones. The caller that knows the whole request names
these cells in advance, and the services find them here. A wrong guess costs only time: all other cells are
read from the store.

So a cell can be as old as the `load` of its row. The view forgets everything when it changes the table, also
if that fails, so an operation that is repeated after a Conflict sees the present state. Its user calls
`forget` after waiting for anything else, such as a client.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from typing import Final, TypeVar

from attrs import define, field

from penncloud.store.table import (
    Cell,
    MutationResult,
    Page,
    Range,
    SubOperation,
    Subscription,
    Table,
    prefix_stop,
)
from penncloud.store.wire.limits import MAX_GET_CELLS, MAX_SCAN_BYTES

# Cells of a row that are kept when they are read singly.
_MAX_KEPT: Final = 1000

_T = TypeVar("_T")


def view_of(service: _T) -> _T:
    """Return a shallow copy of a service, to give it another table. `copy.copy` takes five times as long."""
    view = object.__new__(type(service))
    view.__dict__ = service.__dict__.copy()
    return view


@define
class _Row:
    cells: dict[bytes, Cell | None] = field(factory=dict)
    pages: dict[bytes, Page] = field(factory=dict)  # by prefix


class ReadAhead:
    """A `Table` that answers reads with what it has loaded.

    The cells of the first `load` of a row are of one moment, and nothing that is read later is older.
    """

    def __init__(self, table: Table) -> None:
        self._table = table
        self._rows: dict[bytes, _Row] = {}
        self.generation = 0  # how often it has forgotten

    def keep(self, row: bytes, *cells: Cell) -> None:
        """Read each cell of a row only once. `cells` have just been read."""
        self._rows.setdefault(row, _Row()).cells.update((cell.col, cell) for cell in cells)

    def known(self, row: bytes) -> Mapping[bytes, Cell | None]:
        """Return the cells of a row that have been read, with None for those that do not exist."""
        return self._rows[row].cells if row in self._rows else {}

    def page(self, row: bytes, prefix: bytes) -> Page | None:
        """Return the cells that were loaded for a prefix."""
        return self._rows[row].pages.get(prefix) if row in self._rows else None

    async def load(self, row: bytes, cols: Collection[bytes], limits: Mapping[bytes, int]) -> bool:
        """Read cells, and up to `limits[prefix]` cells with each prefix, in one request. Keep the row.

        Return whether anything new was loaded. Nothing is if it is too much to be read at one moment.
        """
        kept = self._rows.get(row) or _Row()
        missing = [col for col in cols if col not in kept.cells]
        if len(missing) > MAX_GET_CELLS or not (missing or limits.keys() - kept.pages.keys()):
            return False
        generation = self.generation
        ranges = [Range(prefix, prefix_stop(prefix), limit) for prefix, limit in limits.items()]
        cells, pages = await self._table.get_with_ranges(row, missing, ranges)
        is_outdated = generation != self.generation or self._rows.get(row, kept) is not kept
        if is_outdated or sum(cell.size for cell in cells if cell) >= MAX_SCAN_BYTES:
            return False
        self._rows[row] = kept
        kept.cells = dict(zip(missing, cells, strict=True)) | kept.cells
        kept.pages.update(zip(limits, pages, strict=True))
        return True

    def forget(self) -> None:
        """Read everything from the store again, also what is being loaded."""
        self._rows = {}
        self.generation += 1

    # Table

    async def get(self, row: bytes, col: bytes, *, deadline_s: float | None = None) -> Cell | None:
        kept = self._rows.get(row)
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
        known = self.known(row)
        if max_value is None and all(col in known for col in cols):
            return [known[col] for col in cols]
        return await self._table.get_many(row, cols, max_value=max_value, deadline_s=deadline_s)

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
        if row in self._rows and stop and not reverse and max_value is None:
            for prefix, page in self._rows[row].pages.items():
                if start.startswith(prefix) and stop <= prefix_stop(prefix):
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

    async def _change(self, change: Awaitable[_T]) -> _T:
        try:
            return await change
        finally:
            self.forget()
