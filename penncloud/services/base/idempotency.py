"""Idempotency marks: with them, a repeated operation takes effect only once.

The mutation that executes an operation also writes a cell `PREFIX + DAY/ID`, the mark, on the condition that
there is none yet. ID identifies the operation in all its attempts. Marks are kept for at least `KEPT_DAYS`
days; DAY, in days since 1970, allows deleting the expired ones as one range.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Final

from attrs import frozen

from penncloud.store.table import (
    Cell,
    DeleteCell,
    IfVersion,
    PutCell,
    SubOperation,
    Table,
    delete_all,
    prefix_stop,
)

KEPT_DAYS: Final = 2
_DAY_S: Final = 86_400
# One mutation may have 256 sub-operations.
_DELETED_AT_ONCE: Final = 250


def day_of(now: float) -> int:
    """Return the day of a Unix time."""
    return int(now // _DAY_S)


def days_with_marks(now: float) -> range:
    """Return the days under which a valid mark may be stored.

    Tomorrow is included because the clock of another server may be ahead.
    """
    today = day_of(now)
    return range(today - KEPT_DAYS, today + 2)


@frozen
class IdempotencyMarks:
    """The marks in one row under one prefix. `now` returns Unix seconds."""

    _table: Table
    _row: bytes
    _prefix: bytes
    _now: Callable[[], float]

    async def find(self, operation_id: str) -> Cell | None:
        """Return the mark of an operation, or None."""
        columns = [self._column(day, operation_id) for day in days_with_marks(self._now())]
        marks = await self._table.get_many(self._row, columns)
        return next((mark for mark in marks if mark is not None), None)

    def put(self, operation_id: str, value: bytes) -> list[SubOperation]:
        """Return operations that write a mark, and fail if there is one already."""
        now = self._now()
        return [
            *(IfVersion(self._column(day, operation_id), 0) for day in days_with_marks(now)),
            PutCell(self._column(day_of(now), operation_id), value),
        ]

    async def delete(self, operation_ids: Collection[str]) -> None:
        """Delete marks that this server has put in the last hour, so that the operations can be repeated."""
        now = self._now()
        days = {day_of(now - 3600), day_of(now)}
        operations = [DeleteCell(self._column(day, each)) for each in operation_ids for day in days]
        for start in range(0, len(operations), _DELETED_AT_ONCE):
            await self._table.mutate(self._row, operations[start : start + _DELETED_AT_ONCE])

    async def delete_expired(self) -> None:
        first = days_with_marks(self._now())[0]
        await delete_all(self._table, self._row, self._prefix, self._column(first, ""))

    async def next_expiry(self) -> float | None:
        """Return the Unix time at which the oldest mark expires, if there is a mark."""
        stop = prefix_stop(self._prefix)
        page = await self._table.scan(self._row, self._prefix, stop, limit=1, max_value=0)
        if not page.cells:
            return None
        day = int(page.cells[0].col.removeprefix(self._prefix).partition(b"/")[0])
        return (day + KEPT_DAYS + 1) * _DAY_S

    def _column(self, day: int, operation_id: str) -> bytes:
        return self._prefix + f"{day:06}/{operation_id}".encode()
