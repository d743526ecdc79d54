"""Idempotency marks: cells that record an operation, so that repeating it has no further effect.

The mutation that executes an operation also writes a cell `PREFIX + DAY/ID`, the mark, on the condition that
there is none yet. ID identifies the operation in all its attempts. Marks are kept for at least `KEPT_DAYS`
days; DAY, in days since 1970, allows deleting the expired ones as one range.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Final

from attrs import frozen

from penncloud.platform.scheduling.long_work import chunks
from penncloud.services.base.records import TEXT, Columns, ReadOnlyRow, Row, Slot, digits
from penncloud.store.table import (
    SubOperation,
)

# The key with which a feature declares its marks.
DAY_AND_ID: Final = digits(6), TEXT
KEPT_DAYS: Final = 2
_DAY_S: Final = 86_400
# One mutation may have 256 sub-operations.
_DELETED_AT_ONCE: Final = 250


def day_of(now: float) -> int:
    """Return the day of a Unix time, in days since 1970."""
    return int(now // _DAY_S)


def days_with_marks(now: float, kept_days: int = KEPT_DAYS) -> range:
    """Return the day numbers under which an unexpired deduplication record may be stored.

    Tomorrow is included because the clock of another server may be ahead.
    """
    today = day_of(now)
    return range(today - kept_days, today + 2)


async def find_mark[V](
    row: ReadOnlyRow,
    marks: Columns[tuple[int, str], V],
    operation_id: str,
    now: float,
    kept_days: int = KEPT_DAYS,
) -> Slot[V] | None:
    """Return the stored record which shows that an operation has already been executed, or None."""
    columns = [marks[day, operation_id] for day in days_with_marks(now, kept_days)]
    return next(filter(None, await row.read_many(columns)), None)


@frozen
class IdempotencyMarks[V]:
    """Records in one row which operations have been executed, so that a retry does not repeat them.

    An instance handles the records (marks) of one kind. `now` returns Unix seconds.
    """

    _row: Row
    _marks: Columns[tuple[int, str], V]
    _now: Callable[[], float]
    _kept_days: int = KEPT_DAYS

    async def find(self, operation_id: str) -> Slot[V] | None:
        """Return the stored record which shows that an operation has already been executed, or None."""
        return await find_mark(self._row, self._marks, operation_id, self._now(), self._kept_days)

    async def get(self, operation_id: str) -> V | None:
        """Return the value recorded when an operation was executed, or None if it has no record."""
        mark = await self.find(operation_id)
        return None if mark is None else mark.value

    def put(self, operation_id: str, value: V) -> list[SubOperation]:
        """Return writes that record an operation as executed, and that fail if it is recorded already."""
        now = self._now()
        return [
            *(
                self._marks[day, operation_id].if_missing()
                for day in days_with_marks(now, self._kept_days)
            ),
            self._marks[day_of(now), operation_id].put(value),
        ]

    async def delete(self, operation_ids: Collection[str]) -> None:
        """Delete the deduplication records of some operations, so that they can be executed again.

        This covers records that this server has written in the last hour.
        """
        now = self._now()
        days = {day_of(now - 3600), day_of(now)}
        operations = [self._marks[day, each].delete() for each in operation_ids for day in days]
        for some in chunks(operations, _DELETED_AT_ONCE):
            await self._row.mutate(some)

    async def delete_expired(self) -> None:
        first = days_with_marks(self._now(), self._kept_days)[0]
        await self._row.delete_all(self._marks.to_start_of(self._marks.under(first)))

    async def next_expiry(self) -> float | None:
        """Return the Unix time at which the oldest mark expires, if there is a mark."""
        oldest = await self._row.first(self._marks, max_value=0)
        return None if oldest is None else (oldest.key[0] + self._kept_days + 1) * _DAY_S
