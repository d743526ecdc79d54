"""Records sign-ups, logins and failed logins in the audit log.

Anybody can cause them, so they have a row of their own, in which new entries replace the oldest. Programs log
in with every request: each process records a user's login from one network only once in a while.
The workers of a frontend count as one process for that.

Failed logins need no account at all. They have yet another row, so that they replace no successful ones.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from twisted.internet.defer import Deferred
from twisted.logger import Logger

from penncloud.platform.cache import Cache
from penncloud.platform.connections.connection_table import client_key
from penncloud.platform.environment import Environment
from penncloud.platform.shared_cache import SharedCache
from penncloud.services.base.audit.entries import FAILURES_ROW, LOGINS_ROW, AuditEntry, AuditWriter
from penncloud.services.base.concurrency import gather
from penncloud.services.base.records import RowKind
from penncloud.services.identity.accounts import find_account
from penncloud.store.table import (
    Table,
    Unavailable,
)

MAX_ENTRIES: Final = 100_000
MAX_FAILURES: Final = 10_000
# For each user and process, so that one user cannot replace the entries of the others. Each kind of login
# has its own count, so that a busy script does not hide the logins with a password.
MAX_LOGINS_PER_DAY: Final = 50
_DAY_S: Final = 86_400.0
_BROWSER_PAUSE_S: Final = 600.0
_RECENT_BYTES: Final = 16_000_000
_BYTES_PER_LOGIN: Final = 200
# Instead of a name without an account, which may be a password that was typed into the wrong field.
_UNKNOWN: Final = "(unknown)"


class LoginLog:
    """Writes the audit entries for logins and sign-ups. `address` is the client's network address."""

    _log = Logger()

    def __init__(
        self,
        table: Table,
        environment: Environment,
        *,
        max_entries: int = MAX_ENTRIES,
        max_failures: int = MAX_FAILURES,
    ) -> None:
        self._table = table
        self._environment = environment
        self._writers = {
            row: AuditWriter(row.open(table), environment.reactor, limit)
            for row, limit in ((LOGINS_ROW, max_entries), (FAILURES_ROW, max_failures))
        }
        # For each row, user and kind of login, the times and sources of the entries of the last day.
        self._recent: Cache[tuple[RowKind, str, str], list[tuple[float, str]]] = Cache(
            "recent_logins", _RECENT_BYTES
        )
        # For each row, user, kind of login and source, the time of any worker's last entry.
        self._of_workers: SharedCache[tuple[str, ...], float] | None = None
        if environment.shared_memory is not None:
            self._of_workers = SharedCache(environment.shared_memory, "recent_logins", float)

    async def signed_up(self, name: str, address: str, action: str = "sign up") -> None:
        await self._write(LOGINS_ROW, name, action, address)

    async def browser_logged_in(self, name: str, address: str, device: str) -> None:
        action = f"log in with a browser ({device})"
        await self._record(LOGINS_ROW, name, address, action, _BROWSER_PAUSE_S, kind="browser")

    async def program_logged_in(self, name: str, address: str, secret: str) -> None:
        """Record a login by a non-browser client.

        `secret` is the kind of credential, such as "app password".
        """
        action = f"log in with a program's {secret}"
        await self._record(LOGINS_ROW, name, address, action, _DAY_S, kind=secret)

    async def application_used(self, name: str, address: str, application: str) -> None:
        action = f"log in to {application}"
        await self._record(LOGINS_ROW, name, address, action, _DAY_S, kind="application")

    def failed(self, name: str, address: str, secret: str) -> None:
        """Record a wrong secret in the background, so that no delay tells whether the account exists."""
        Deferred.fromCoroutine(self._failed(name, address, secret)).addErrback(
            lambda failure: self._log.failure("cannot record a failed login", failure)
        )

    async def stop(self) -> None:
        """Make a last attempt to write the pending entries to the store."""
        await gather(each.stop() for each in self._writers.values())

    async def _failed(self, name: str, address: str, secret: str) -> None:
        user = _UNKNOWN
        with suppress(Unavailable):
            user = name if await find_account(self._table, name) else _UNKNOWN
        article = "an" if secret[0].lower() in "aeiou" else "a"
        action = f"log in with {article} {secret}"
        await self._record(FAILURES_ROW, user, address, action, _BROWSER_PAUSE_S, kind=secret)

    async def _record(
        self, row: RowKind, name: str, address: str, action: str, pause_s: float, *, kind: str
    ) -> None:
        now, source = self._environment.now(), f"{client_key(address)} {action}"
        recent = self._recent.get((row, name, kind)) or []
        if any(each == source and abs(now - at) < pause_s for at, each in recent):
            return
        recent = [(at, each) for at, each in recent if abs(now - at) < _DAY_S]
        if len(recent) >= MAX_LOGINS_PER_DAY:
            return
        if self._of_workers is not None:
            key = row.pattern, name, kind, source
            written_at = self._of_workers.get(key)
            if written_at is not None and abs(now - written_at) < pause_s:
                return
            self._of_workers.put(key, now)
        recent.append((now, source))
        self._recent.put((row, name, kind), recent, size_bytes=len(recent) * _BYTES_PER_LOGIN)
        await self._write(row, name, action, address)

    async def _write(self, row: RowKind, name: str, action: str, address: str) -> None:
        outcome = "failed" if row == FAILURES_ROW else "done"
        entry_id = self._environment.entropy(4).hex()
        entry = AuditEntry(
            at=self._environment.now(),
            actor=name,
            action=action,
            target=address,
            outcome=outcome,
            id=entry_id,
        )
        await self._writers[row].write(entry)
