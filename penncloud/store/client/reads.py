"""The multi-cell reads of `Table`, for implementations that can execute a `GetMany` request."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence

from penncloud.store.damage import Damage, DamagedCell
from penncloud.store.table import Cell, Page, Range, check_cell_name, check_scan
from penncloud.store.wire.limits import MAX_GET_CELLS, MAX_GET_RANGES, MAX_SCAN_CELLS
from penncloud.store.wire.messages import GetMany


class ReadMethods(ABC):
    """Base class with `get_many` and `get_with_ranges` of `table.Table`."""

    async def poll_watches(self) -> None:  # noqa: B027 - only PostgreSQL has to be asked
        """Do nothing. This is the default for stores that push their changes."""

    async def list_damage(self, after: DamagedCell | None = None) -> Damage:
        """Return no damage. This is the default for stores that repair their data themselves."""
        return Damage()

    async def row_stamps(
        self, rows: Sequence[bytes], *, deadline_s: float | None = None
    ) -> list[int]:
        """Return 0 (unknown) as the stamp of each row, which is always correct."""
        return [0] * len(rows)

    @abstractmethod
    async def _read_cells(self, request: GetMany, deadline_s: float | None) -> Page:
        """Execute a request. `Page.more` is true if the page ends before all of its cells."""

    @abstractmethod
    async def scan(
        self,
        row: bytes,
        start: bytes = b"",
        stop: bytes = b"",
        *,
        limit: int = 100,
        max_value: int | None = None,
        deadline_s: float | None = None,
    ) -> Page: ...

    async def get_many(
        self,
        row: bytes,
        cols: Sequence[bytes],
        *,
        max_value: int | None = None,
        deadline_s: float | None = None,
    ) -> list[Cell | None]:
        remaining = _checked(row, cols)
        found: dict[bytes, Cell] = {}
        while remaining:
            part = remaining[:MAX_GET_CELLS]
            page = await self._read_cells(GetMany(row, tuple(part), max_value), deadline_s)
            for cell in page.cells:
                found[cell.col] = cell
            del remaining[: part.index(page.cells[-1].col) + 1 if page.more else len(part)]
        return list(map(found.get, cols))

    async def get_with_ranges(
        self,
        row: bytes,
        cols: Sequence[bytes],
        ranges: Sequence[Range],
        *,
        max_value: int | None = None,
        deadline_s: float | None = None,
    ) -> tuple[list[Cell | None], list[Page]]:
        for each in ranges:
            check_scan(row, each.limit)
        request = GetMany(row, tuple(_checked(row, cols)), max_value, tuple(ranges))
        if (
            0 < len(ranges) <= MAX_GET_RANGES
            and len(request.cols) <= MAX_GET_CELLS
            and sum([each.limit for each in ranges]) <= MAX_SCAN_CELLS
        ):
            page = await self._read_cells(request, deadline_s)
            if not page.more:
                found = {cell.col: cell for cell in page.cells}
                return list(map(found.get, cols)), [_page_of(each, found) for each in ranges]
        cells = await self.get_many(row, cols, max_value=max_value, deadline_s=deadline_s)
        pages = [
            await self.scan(
                row, r.start, r.stop, limit=r.limit, max_value=max_value, deadline_s=deadline_s
            )
            for r in ranges
        ]
        return cells, pages


def _checked(row: bytes, cols: Sequence[bytes]) -> list[bytes]:
    """Validate the columns, and return them sorted and without duplicates. Raises InvalidRequest."""
    distinct = sorted(set(cols))
    if distinct:
        check_cell_name(row, distinct[0])  # An empty one comes first.
        check_cell_name(row, max(distinct, key=len))
    return distinct


def _page_of(wanted: Range, found: dict[bytes, Cell]) -> Page:
    """Return the page of a range. `found` has its first cells, and perhaps later ones."""
    start, stop = wanted.start, wanted.stop
    cols = sorted([col for col in found if start <= col and (col < stop or not stop)])
    return Page(tuple([found[col] for col in cols[: wanted.limit]]), len(cols) >= wanted.limit)
