"""Audit log entries, the rows that store them, and the writer that stores them in batches.

The key of an entry begins with its time, so a reverse scan reads the newest entries first, and writing an
entry again replaces it.

An action waits a moment for its entry, so that the log has it when the action is confirmed. Once the store
has been slower than that, nobody waits until the writer has caught up. One mutation is in flight at a time,
with all entries that have arrived meanwhile, so a burst of logins adds little to the load of the store.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, Final

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from penncloud.platform.stored import Stored
from penncloud.services.base.audit.writer import DEADLINE_S, BufferedWriter
from penncloud.services.base.records import COUNTER, AccountKey, Layout, Row, RowKind, json_of
from penncloud.store.table import (
    Conflict,
    PutCell,
    SubOperation,
)

# Limit of the entries buffered in memory (about 25,000 logins). The oldest overflow into the process log.
MAX_WAITING_BYTES: Final = 4_000_000
_BATCH_ENTRIES: Final = 100
_BATCH_BYTES: Final = 64_000


class AuditEntry(Stored, frozen=True):
    """One action in the audit log. `at` is its start time in Unix seconds.

    `details` has the values that the action has set. They are never secrets.
    """

    at: float
    actor: AccountKey
    action: str
    target: str
    outcome: str = "started"
    id: str = ""
    details: str | UnsetType = UNSET

    @property
    def position(self) -> str:
        return f"{int(self.at * 1000):013}-{self.id}"

    @property
    def row(self) -> tuple[str, ...]:
        """The entry as a table row: the time in UTC, then the other fields."""
        time = f"{datetime.fromtimestamp(self.at, UTC):%Y-%m-%d %H:%M:%S}"
        return time, self.actor, self.action, self.target, self.outcome, self.details or ""

    def naming(self, label_of: Callable[[str], str]) -> AuditEntry:
        """Return the entry with other labels for its actor and its target."""
        return replace(self, actor=label_of(self.actor), target=label_of(self.target))


_LOG: Final = Layout()
ENTRIES: Final = _LOG.columns(
    "e/POSITION", json_of(AuditEntry), "an entry, by its time in milliseconds and its id"
)
_BOUNDED_LOG: Final = Layout([_LOG])
COUNT: Final = _BOUNDED_LOG.column("count", COUNTER, "the entries")

ACTIONS_ROW: Final = RowKind("audit", "The audit log.", includes=[_LOG])
LOGINS_ROW: Final = RowKind(
    "audit-logins", "The latest sign-ups and logins.", includes=[_BOUNDED_LOG]
)
FAILURES_ROW: Final = RowKind(
    "audit-failures", "The latest failed logins.", includes=[_BOUNDED_LOG]
)


class AuditWriter(BufferedWriter):
    """Buffers audit entries and writes them to one row, retrying while the store is busy or down.

    `max_entries` bounds the row, and then no entry may be written twice.
    """

    _entries_name = "audit entries"

    def __init__(self, row: Row, reactor: Any, max_entries: int = 0) -> None:
        super().__init__(reactor)
        self._row = row.with_deadline(DEADLINE_S)
        self._max_entries = max_entries
        self._waiting: OrderedDict[str, PutCell] = OrderedDict()
        self._waiting_bytes = 0
        # It is repeated unchanged, so its first entry tells whether an earlier attempt has succeeded.
        self._batch: dict[str, PutCell] = {}

    @property
    def pending(self) -> int:
        """Number of entries that are not in the store yet."""
        return len(self._batch | self._waiting)

    async def write(self, entry: AuditEntry) -> None:
        position = entry.position
        old, new = self._waiting.get(position), ENTRIES[position].put(entry)
        self._waiting_bytes += len(new.value) - (0 if old is None else len(old.value))
        self._waiting[position] = new
        while self._waiting_bytes > MAX_WAITING_BYTES:
            self._give_up(self._take_oldest()[1])
        if not self._is_behind:
            await self.flush()

    async def stop(self) -> None:
        """Try once more to store the pending entries before the process ends."""
        await super().stop()
        for entry in (self._batch | self._waiting).values():
            self._give_up(entry)

    def _give_up(self, entry: PutCell) -> None:
        self._log.warn("cannot store {entry} in the audit log", entry=entry.value.decode())

    def _has_work(self) -> bool:
        return bool(self._batch or self._waiting)

    def _take_oldest(self) -> tuple[str, PutCell]:
        position, entry = self._waiting.popitem(last=False)
        self._waiting_bytes -= len(entry.value)
        return position, entry

    def _take_batch(self) -> dict[str, PutCell]:
        batch: list[tuple[str, PutCell]] = []
        rest_bytes = max(0, self._waiting_bytes - _BATCH_BYTES)
        while self._waiting_bytes > rest_bytes and len(batch) < _BATCH_ENTRIES:
            batch.append(self._take_oldest())
        return dict(batch)

    async def _write_batch(self) -> None:
        batch = self._batch = self._batch or self._take_batch()
        operations: list[SubOperation] = [*batch.values()]
        if self._max_entries:
            is_new = ENTRIES[next(iter(batch))].if_missing()
            operations = [is_new, *operations, COUNT.add(len(batch))]
        is_full = False
        with suppress(Conflict):
            result = await self._row.mutate(operations)
            is_full = any(count > self._max_entries for count in result.sums)
        self._batch = {}
        if is_full:
            await self._delete_oldest()

    async def _delete_oldest(self) -> None:
        oldest = await self._row.page(ENTRIES, _BATCH_ENTRIES)
        # If another process deletes the same entries, only one of them may count that.
        conditions = [each.if_unchanged() for each in oldest]
        deletions = [each.delete() for each in oldest]
        with suppress(Conflict):
            await self._row.mutate([*conditions, *deletions, COUNT.add(-len(deletions))])
