"""Change logs, with which a reader (the follower) learns of every change to a row.

A mutation appends an entry to a log in the row that it changes, so the log misses nothing. A follower keeps
its *position*, the number of the last entry that it knows, and reads on from there. A `Follower` tells
it when to do so. Old entries are deleted; a follower who has not seen them has to start over.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from typing import Any

from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.records._columns import Column, Columns, Record
from penncloud.services.base.records._rows import Loaded, ReadOnlyRow, Records
from penncloud.store.table import PAGE_CELLS, Range, SubOperation


class LogExpired(PennCloudError):
    """The log entries that a follower needs are deleted: all entries up to the number `floor`."""

    def __init__(self, floor: int) -> None:
        super().__init__("the changes since then are no longer known")
        self.floor = floor


@frozen
class ChangeLog[V]:
    """A row's log of changes.

    `floor` stores the number of the last deleted entry, unless the feature knows that number otherwise.
    If the log `is_consecutive`, a counter numbers its entries, and a gap shows that some are deleted.
    """

    entries: Columns[int, V]
    floor: Column[int] | None = None
    is_consecutive: bool = False

    async def position(self, row: ReadOnlyRow) -> int:
        """Return the number of the latest log entry, after which a new reader starts to follow the log.

        Call this before reading the current state.
        """
        last = await row.last(self.entries, max_value=0)
        if last is not None:
            return last.key
        return 0 if self.floor is None else await row.get(self.floor, 0)

    async def read(self, row: ReadOnlyRow, position: int, limit: int) -> Records[int, V]:
        """Return a page of the entries after a position, with one request. Raises LogExpired."""
        return (await self.read_with(row, position, limit))[0]

    async def read_with(
        self,
        row: ReadOnlyRow,
        position: int,
        limit: int,
        columns: Sequence[Column[Any]] = (),
        ranges: Sequence[Range] = (),
    ) -> tuple[Records[int, V], Loaded]:
        """Read a page of log entries after a position, and other cells of the row, in one request.

        This combines `read` and `Row.load`.
        """
        span = self.entries.after(position)
        columns = [self.floor, *columns] if self.floor else columns
        loaded = await row.load(columns, [span.first(limit), *ranges])
        if self.floor is not None and (floor := loaded[self.floor].value_or(0)) > position:
            raise LogExpired(floor)
        page = loaded.page(span)
        if self.is_consecutive and page and (floor := page[-1].key - len(page)) > position:
            raise LogExpired(floor)
        return page, loaded

    async def follow(
        self, row: ReadOnlyRow, position: int, page_size: int = PAGE_CELLS
    ) -> AsyncIterator[Record[int, V]]:
        """Yield all entries after a position. Raises LogExpired, also after some entries."""
        while True:
            page = await self.read(row, position, page_size)
            for entry in page:
                yield entry
            if not page.more:
                return
            position = page[-1].key

    def forget(self, oldest: Sequence[Record[int, V]]) -> list[SubOperation]:
        """Return the operations that delete the oldest entries and record the new `floor`."""
        moved = [self.floor.put(oldest[-1].key)] if self.floor and oldest else []
        return [*(each.delete() for each in oldest), *moved]
