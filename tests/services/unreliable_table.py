"""An in-memory table whose calls can be delayed and can fail."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from attrs import define, field
from twisted.internet.defer import Deferred

from penncloud.store.table import (
    AppendCell,
    Cell,
    MutationResult,
    Page,
    PutCell,
    StorageFull,
    SubOperation,
    Unavailable,
)
from tests.harness.memory_table import MemoryTable

__all__ = ["UnreliableTable"]


@define
class UnreliableTable(MemoryTable):
    """`hold(row)`: calls on this row wait in `held` until they are released.

    `is_row_unavailable(row)`: calls on this row raise Unavailable. `mutations_left`: after this number of
    mutations the others raise Unavailable. With `loses_responses` those are executed nevertheless.
    `accepted_bytes`: disk space is low, and mutations with larger values raise StorageFull.
    `before_mutation` is called before each mutation.
    """

    before_mutation: Callable[[], None] = lambda: None
    hold: Callable[[bytes], bool] = lambda row: False
    is_row_unavailable: Callable[[bytes], bool] = lambda row: False
    accepted_bytes: int | None = None
    mutations_left: int | None = None
    loses_responses: bool = False
    held: list[Deferred[None]] = field(factory=list)
    max_held: int = 0

    async def mutate(
        self, row: bytes, operations: Sequence[SubOperation], *, deadline_s: float | None = None
    ) -> MutationResult:
        await self._wait(row)
        self.before_mutation()
        puts = [one for one in operations if isinstance(one, PutCell | AppendCell)]
        if (
            self.accepted_bytes is not None
            and sum(len(p.value) for p in puts) > self.accepted_bytes
        ):
            raise StorageFull("storage is full")
        if self.mutations_left is not None:
            if self.mutations_left == 0:
                if self.loses_responses:
                    await MemoryTable.mutate(self, row, operations)
                raise Unavailable("no answer within the deadline")
            self.mutations_left -= 1
        return await MemoryTable.mutate(self, row, operations)

    async def get(self, row: bytes, col: bytes, *, deadline_s: float | None = None) -> Cell | None:
        await self._wait(row)
        return await MemoryTable.get(self, row, col)

    async def get_many(self, row: bytes, *args: Any, **kwargs: Any) -> list[Cell | None]:
        await self._wait(row)
        return await MemoryTable.get_many(self, row, *args, **kwargs)

    async def get_with_ranges(self, row: bytes, *args: Any, **kwargs: Any) -> Any:
        await self._wait(row)
        return await MemoryTable.get_with_ranges(self, row, *args, **kwargs)

    async def row_stamps(self, rows: Sequence[bytes], **kwargs: Any) -> list[int]:
        for row in rows:
            await self._wait(row)
        return await MemoryTable.row_stamps(self, rows, **kwargs)

    async def delete(self, row: bytes, col: bytes, *, deadline_s: float | None = None) -> bool:
        self._check_row_available(row)
        return await MemoryTable.delete(self, row, col)

    async def scan(self, row: bytes, *args: Any, **kwargs: Any) -> Page:
        self._check_row_available(row)
        return await MemoryTable.scan(self, row, *args, **kwargs)

    def _check_row_available(self, row: bytes) -> None:
        if self.is_row_unavailable(row):
            raise Unavailable("the tablet does not answer")

    async def _wait(self, row: bytes) -> None:
        self._check_row_available(row)
        if self.hold(row):
            released: Deferred[None] = Deferred()
            self.held.append(released)
            self.max_held = max(self.max_held, len(self.held))
            await released

    def release(self, count: int = 1) -> None:
        """Continue the oldest held calls."""
        for _ in range(count):
            self.held.pop(0).callback(None)

    def release_one(self, index: int) -> None:
        """Continue the held call at this index."""
        self.held.pop(index).callback(None)

    def interleave(
        self, row: bytes, first: Callable[[], Any], steps: int, second: Callable[[], Any]
    ) -> tuple[Deferred[Any], Deferred[Any]]:
        """Run two coroutines. `second` starts after `steps` calls of `first` on `row`."""
        self.hold = lambda held: held == row
        one = Deferred.fromCoroutine(first())
        calls = list(self.held)
        for _ in range(steps):
            if calls:
                self.held.remove(calls[0])
                calls.pop(0).callback(None)
                calls += [call for call in self.held if call not in calls]
        two = Deferred.fromCoroutine(second())
        while self.held:
            self.release_one(-1)
        self.hold = lambda _: False
        return one, two

    def chunk_rows(self) -> list[bytes]:
        """Return the rows of all existing blob chunks."""
        return sorted(
            row for row, cells in self._rows.items() if row.startswith(b"blob/") and cells
        )

    def columns(self, row: bytes) -> list[bytes]:
        return list(self._rows.get(row, {}))
