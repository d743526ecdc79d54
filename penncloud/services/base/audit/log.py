"""Audit log: the actions of administrators on servers, accounts, mail addresses and queued mail.

An unavailable store must not prevent an action: it may be the start of the storage server that holds this
row. So the writer keeps entries in memory until the store takes them. The process log has all of them.

Sign-ups and logins have the same form in separate rows, see `identity.logins.login_log`.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Mapping
from itertools import count
from typing import Final, Literal, get_args

import msgspec
from attrs import frozen
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.services.base.audit.entries import (
    ACTIONS_ROW,
    ENTRIES,
    FAILURES_ROW,
    LOGINS_ROW,
    AuditEntry,
    AuditWriter,
)
from penncloud.services.base.concurrency import gather
from penncloud.services.base.records import RowKind
from penncloud.services.formats.csv_tables import write_rows
from penncloud.store.table import Table

# Longer actions and targets are cut, because an entry that fits into no cell would block all later ones.
MAX_TEXT_CHARS: Final = 50_000
_CURSOR: Final = "e/"  # followed by a position
_EXPORTED_AT_ONCE: Final = 200

AuditKind = Literal["all", "actions", "logins"]
AUDIT_KINDS: Final[tuple[AuditKind, ...]] = get_args(AuditKind)
_ROWS: Final[Mapping[AuditKind, tuple[RowKind, ...]]] = {
    "all": (ACTIONS_ROW, LOGINS_ROW, FAILURES_ROW),
    "actions": (ACTIONS_ROW,),
    "logins": (LOGINS_ROW, FAILURES_ROW),
}


@frozen
class AuditPage:
    """Entries, newest first. `older` is the cursor of the next page, or "" on the last one."""

    entries: list[AuditEntry]
    older: str


class AuditLog:
    _log = Logger()

    def __init__(self, table: Table, environment: Environment) -> None:
        self.table = table
        self.environment = environment
        self._writer = AuditWriter(ACTIONS_ROW.open(table), environment.reactor)
        self._numbers = count()

    async def start(self, actor: str, action: str, target: str, details: str = "") -> AuditEntry:
        """Record that an action starts. Pass the returned entry to `finish`."""
        # The number keeps the order of this process's entries within a millisecond.
        entry_id = f"{next(self._numbers):08x}{self.environment.entropy(4).hex()}"
        action, target = action[:MAX_TEXT_CHARS], target[:MAX_TEXT_CHARS]
        entry = AuditEntry(self.environment.now(), actor, action, target, id=entry_id)
        if details:
            entry = msgspec.structs.replace(entry, details=details[:MAX_TEXT_CHARS])
        await self._write(entry)
        return entry

    async def finish(self, entry: AuditEntry, outcome: str) -> None:
        """Record how an action ended."""
        await self._write(msgspec.structs.replace(entry, outcome=outcome[:MAX_TEXT_CHARS]))

    async def record(self, actor: str, action: str, target: str, details: str = "") -> None:
        """Record an action that is already done."""
        await self.finish(await self.start(actor, action, target, details), "done")

    async def page(
        self, older: str = "", limit: int = 50, kind: AuditKind = "actions"
    ) -> AuditPage:
        """Return the newest entries, or those before the cursor `older`. Raises Unavailable."""
        await self._writer.flush()
        position = older.encode("ascii", "replace").decode().removeprefix(_CURSOR)
        span = ENTRIES.before(position if older else None)
        pages = await gather(
            row.open(self.table).page(span, limit, reverse=True) for row in _ROWS[kind]
        )
        # If a row's page was truncated, older entries of that row could be missing.
        end = max((page[-1].key for page in pages if page.more), default="")
        found = [each for page in pages for each in page if each.key >= end]
        shown = sorted(found, key=lambda each: each.key, reverse=True)[:limit]
        cursor = _CURSOR + shown[-1].key if end or len(found) > limit else ""
        return AuditPage([each.value for each in shown], cursor)

    async def as_csv(
        self, kind: AuditKind, label_of: Callable[[str], str] = str
    ) -> AsyncGenerator[bytes]:
        """Yield the whole log as CSV, newest entry first. Raises Unavailable."""
        page = await self.page("", _EXPORTED_AT_ONCE, kind)
        yield write_rows([("time (UTC)", "user", "action", "target", "outcome", "details")])
        while True:
            yield write_rows((each.naming(label_of).row for each in page.entries), is_start=False)
            if not page.older:
                return
            page = await self.page(page.older, _EXPORTED_AT_ONCE, kind)

    @property
    def pending(self) -> int:
        """Number of entries that are not in the store yet."""
        return self._writer.pending

    async def stop(self) -> None:
        """Try once more to store the pending entries before the process ends."""
        await self._writer.stop()

    async def _write(self, entry: AuditEntry) -> None:
        self._log.info(
            "audit: {actor}: {action} {target}: {outcome}{details}",
            actor=entry.actor,
            action=entry.action,
            target=entry.target,
            outcome=entry.outcome,
            details=f" ({entry.details})" if entry.details else "",
        )
        await self._writer.write(entry)
