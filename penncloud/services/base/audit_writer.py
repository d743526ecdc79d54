"""Writes the entries of one row of the audit log, later if the store is busy or unavailable.

An action waits a moment for its entry, so that the log has it when the action is confirmed. Once the store
has been slower than that, nobody waits until the writer has caught up. One mutation is in flight at a time,
with all entries that have arrived meanwhile, so a burst of logins adds little to the load of the store.
"""

from __future__ import annotations

from collections import OrderedDict
from contextlib import suppress
from typing import Any, Final

from twisted.internet.defer import Deferred
from twisted.logger import Logger

from penncloud.platform.errors import PennCloudError
from penncloud.store.table import (
    AddToCell,
    Conflict,
    DeleteCell,
    IfVersion,
    PutCell,
    SubOperation,
    Table,
    prefix_stop,
)

ENTRY_PREFIX: Final = b"e/"
# Of the entries in memory: about 25,000 logins. Beyond it, the oldest go to the log of the process.
MAX_WAITING_BYTES: Final = 4_000_000
WAIT_S: Final = 1.0
RETRY_S: Final = 2.0
_DEADLINE_S: Final = 5.0
_BATCH_ENTRIES: Final = 100
_BATCH_BYTES: Final = 64_000
_COUNT: Final = b"count"


class AuditWriter:
    """The queue for one row. `max_entries` bounds the row, and then no column may be written twice."""

    _log = Logger()

    def __init__(self, table: Table, reactor: Any, row: bytes, max_entries: int = 0) -> None:
        self._table = table
        self._reactor = reactor
        self._row = row
        self._max_entries = max_entries
        self._waiting: OrderedDict[bytes, bytes] = OrderedDict()
        self._waiting_bytes = 0
        # It is repeated unchanged, so its first entry tells whether an earlier attempt has succeeded.
        self._batch: dict[bytes, bytes] = {}
        self._callers: dict[Deferred[None], None] = {}  # an ordered set
        self._retry: Any = None
        self._is_writing = self._is_behind = self._is_stopped = False

    @property
    def pending(self) -> int:
        """Number of entries that are not in the store yet."""
        return len(self._batch | self._waiting)

    async def write(self, column: bytes, entry: bytes) -> None:
        self._waiting_bytes += len(entry) - len(self._waiting.get(column, b""))
        self._waiting[column] = entry
        while self._waiting_bytes > MAX_WAITING_BYTES:
            self._give_up(self._take_oldest()[1])
        if not self._is_behind:
            await self.flush()

    async def flush(self, timeout_s: float = WAIT_S) -> None:
        """Wait until all entries are stored, an attempt has failed, or the time is over."""
        self._start()
        if self._is_writing:
            ended: Deferred[None] = Deferred(self._callers.pop)
            self._callers[ended] = None
            await ended.addTimeout(timeout_s, self._reactor, onTimeoutCancel=self._fall_behind)

    async def stop(self) -> None:
        """Make a last attempt before the process ends."""
        self._is_stopped = True
        await self.flush(_DEADLINE_S)
        for entry in (self._batch | self._waiting).values():
            self._give_up(entry)

    def _fall_behind(self, *_: object) -> None:
        self._is_behind = True

    def _give_up(self, entry: bytes) -> None:
        self._log.warn("cannot store {entry} in the audit log", entry=entry.decode())

    def _start(self) -> None:
        if self._retry is not None and self._retry.active():
            self._retry.cancel()
        if not self._is_writing:
            self._is_writing = True
            Deferred.fromCoroutine(self._write_all())

    async def _write_all(self) -> None:
        try:
            while self._batch or self._waiting:
                await self._write_batch()
            self._is_behind = False
        except PennCloudError as error:
            self._log.warn(
                "{count} audit entries are not stored yet: {error}", count=self.pending, error=error
            )
            self._is_behind = True
            if not self._is_stopped:
                self._retry = self._reactor.callLater(RETRY_S, self._start)
        finally:
            self._is_writing = False
            callers, self._callers = list(self._callers), {}
            for each in callers:
                if not each.called:
                    each.callback(None)

    def _take_oldest(self) -> tuple[bytes, bytes]:
        column, entry = self._waiting.popitem(last=False)
        self._waiting_bytes -= len(entry)
        return column, entry

    def _take_batch(self) -> dict[bytes, bytes]:
        batch: list[tuple[bytes, bytes]] = []
        rest_bytes = max(0, self._waiting_bytes - _BATCH_BYTES)
        while self._waiting_bytes > rest_bytes and len(batch) < _BATCH_ENTRIES:
            batch.append(self._take_oldest())
        return dict(batch)

    async def _write_batch(self) -> None:
        batch = self._batch = self._batch or self._take_batch()
        operations: list[SubOperation] = [PutCell(*each) for each in batch.items()]
        if self._max_entries:
            is_new = IfVersion(next(iter(batch)), 0)
            operations = [is_new, *operations, AddToCell(_COUNT, len(batch))]
        is_full = False
        with suppress(Conflict):
            result = await self._table.mutate(self._row, operations, deadline_s=_DEADLINE_S)
            is_full = any(count > self._max_entries for count in result.sums)
        self._batch = {}
        if is_full:
            await self._delete_oldest()

    async def _delete_oldest(self) -> None:
        stop, table = prefix_stop(ENTRY_PREFIX), self._table
        page = await table.scan(
            self._row, ENTRY_PREFIX, stop, limit=_BATCH_ENTRIES, deadline_s=_DEADLINE_S
        )
        # If another process deletes the same entries, only one of them may count that.
        conditions = [IfVersion(cell.col, cell.version) for cell in page.cells]
        deletions = [DeleteCell(cell.col) for cell in page.cells]
        count = AddToCell(_COUNT, -len(deletions))
        with suppress(Conflict):
            await table.mutate(self._row, [*conditions, *deletions, count], deadline_s=_DEADLINE_S)
