"""Sign-ups and logins for the audit log.

Anybody can cause them, so they have a row of their own, in which new entries replace the oldest. Programs log
in with every request: each process records a user's login from one network only once in a while.

Failed logins need no account at all. They have yet another row, so that they replace no successful ones.
"""

from __future__ import annotations

from collections import OrderedDict
from contextlib import suppress
from typing import Final

import msgspec
from twisted.internet.defer import Deferred
from twisted.logger import Logger

from penncloud.platform.connection_table import client_key
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.services.base.audit import ENTRY_PREFIX, FAILURES_ROW, LOGINS_ROW, AuditEntry
from penncloud.services.identity.accounts import find_account
from penncloud.store.table import (
    AddToCell,
    Conflict,
    DeleteCell,
    IfVersion,
    PutCell,
    SubOperation,
    Table,
    Unavailable,
    prefix_stop,
)

MAX_ENTRIES: Final = 100_000
MAX_FAILURES: Final = 10_000
# For each user and process, so that one user cannot replace the entries of the others.
MAX_LOGINS_PER_DAY: Final = 50
_DAY_S: Final = 86_400.0
_BROWSER_PAUSE_S: Final = 600.0
_MAX_REMEMBERED_USERS: Final = 10_000
_DELETED_AT_ONCE: Final = 100
# A login waits at most this long for its entry.
_DEADLINE_S: Final = 1.0
_COUNT: Final = b"count"
# Instead of a name without an account, which may be a password that was typed into the wrong field.
_UNKNOWN: Final = "(unknown)"


class LoginLog:
    """`address` is the client's network address. An entry that cannot be stored is only logged."""

    _log = Logger()

    def __init__(self, table: Table, environment: Environment) -> None:
        self._table = table
        self._environment = environment
        # For each row and user, the times and sources of the entries of the last day.
        self._recent: OrderedDict[tuple[bytes, str], list[tuple[float, str]]] = OrderedDict()

    async def signed_up(self, name: str, address: str, action: str = "sign up") -> None:
        await self._write(LOGINS_ROW, name, action, address)

    async def browser_logged_in(self, name: str, address: str, device: str) -> None:
        await self._record(LOGINS_ROW, name, address, f"a browser ({device})", _BROWSER_PAUSE_S)

    async def program_logged_in(self, name: str, address: str, secret: str) -> None:
        """`secret` is the kind of the program's secret, such as "app password"."""
        await self._record(LOGINS_ROW, name, address, f"a program's {secret}", _DAY_S)

    def failed(self, name: str, address: str, secret: str) -> None:
        """Record a wrong secret in the background, so that no delay tells whether the account exists."""
        Deferred.fromCoroutine(self._failed(name, address, secret)).addErrback(
            lambda failure: self._log.failure("cannot record a failed login", failure)
        )

    async def _failed(self, name: str, address: str, secret: str) -> None:
        with suppress(Unavailable):
            user = name if await find_account(self._table, name) else _UNKNOWN
            await self._record(FAILURES_ROW, user, address, f"a {secret}", _BROWSER_PAUSE_S)

    async def _record(
        self, row: bytes, name: str, address: str, means: str, pause_s: float
    ) -> None:
        now, source = self._environment.now(), f"{client_key(address)} {means}"
        recent = self._recent.get((row, name), [])
        if any(each == source and now - at < pause_s for at, each in recent):
            return
        recent = [(at, each) for at, each in recent if now - at < _DAY_S]
        if len(recent) >= MAX_LOGINS_PER_DAY:
            return
        self._recent[row, name] = [*recent, (now, source)]
        self._recent.move_to_end((row, name))
        if len(self._recent) > _MAX_REMEMBERED_USERS:
            self._recent.popitem(last=False)
        await self._write(row, name, f"log in with {means}", address)

    async def _write(self, row: bytes, name: str, action: str, address: str) -> None:
        outcome, limit = ("failed", MAX_FAILURES) if row == FAILURES_ROW else ("done", MAX_ENTRIES)
        entry_id = self._environment.entropy(4).hex()
        entry = AuditEntry(self._environment.now(), name, action, address, outcome, entry_id)
        operations: list[SubOperation] = [
            PutCell(entry.column, msgspec.json.encode(entry)),
            AddToCell(_COUNT, 1),
        ]
        try:
            result = await self._table.mutate(row, operations, deadline_s=_DEADLINE_S)
            if result.sums[0] > limit:
                await self._delete_oldest(row)
        except PennCloudError as error:
            self._log.warn(
                "cannot store {entry} in the audit log: {error}", entry=entry, error=error
            )

    async def _delete_oldest(self, row: bytes) -> None:
        stop, table = prefix_stop(ENTRY_PREFIX), self._table
        page = await table.scan(
            row, ENTRY_PREFIX, stop, limit=_DELETED_AT_ONCE, deadline_s=_DEADLINE_S
        )
        # If another process deletes the same entries, only one of them may count that.
        conditions = [IfVersion(cell.col, cell.version) for cell in page.cells]
        deletions = [DeleteCell(cell.col) for cell in page.cells]
        count = AddToCell(_COUNT, -len(deletions))
        with suppress(Conflict):
            await table.mutate(row, [*conditions, *deletions, count], deadline_s=_DEADLINE_S)
