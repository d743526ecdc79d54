"""Sign-ups and logins for the audit log.

Anybody can cause them, so they have a row of their own, in which new entries replace the oldest. Programs log
in with every request: each process records a user's login from one network only once in a while.
"""

from __future__ import annotations

from collections import OrderedDict
from contextlib import suppress
from typing import Final

import msgspec
from twisted.logger import Logger

from penncloud.platform.connection_table import client_key
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.services.base.audit import ENTRY_PREFIX, LOGINS_ROW, AuditEntry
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

MAX_ENTRIES: Final = 100_000
# For each user and process, so that one user cannot replace the entries of the others.
MAX_LOGINS_PER_DAY: Final = 50
_DAY_S: Final = 86_400.0
_BROWSER_PAUSE_S: Final = 600.0
_MAX_REMEMBERED_USERS: Final = 10_000
_DELETED_AT_ONCE: Final = 100
# A login waits at most this long for its entry.
_DEADLINE_S: Final = 1.0
_COUNT: Final = b"count"


class LoginLog:
    """`address` is the client's network address. An entry that cannot be stored is only logged."""

    _log = Logger()

    def __init__(self, table: Table, environment: Environment) -> None:
        self._table = table
        self._environment = environment
        # For each user, the times and sources of the entries of the last day.
        self._recent: OrderedDict[str, list[tuple[float, str]]] = OrderedDict()

    async def signed_up(self, name: str, address: str, action: str = "sign up") -> None:
        await self._write(name, action, address)

    async def browser_logged_in(self, name: str, address: str, device: str) -> None:
        await self._logged_in(name, address, f"a browser ({device})", _BROWSER_PAUSE_S)

    async def program_logged_in(self, name: str, address: str, secret: str) -> None:
        """`secret` is the kind of the program's secret, such as "app password"."""
        await self._logged_in(name, address, f"a program's {secret}", _DAY_S)

    async def _logged_in(self, name: str, address: str, means: str, pause_s: float) -> None:
        now, source = self._environment.now(), f"{client_key(address)} {means}"
        recent = self._recent.get(name, [])
        if any(each == source and now - at < pause_s for at, each in recent):
            return
        recent = [(at, each) for at, each in recent if now - at < _DAY_S]
        if len(recent) >= MAX_LOGINS_PER_DAY:
            return
        self._recent[name] = [*recent, (now, source)]
        self._recent.move_to_end(name)
        if len(self._recent) > _MAX_REMEMBERED_USERS:
            self._recent.popitem(last=False)
        await self._write(name, f"log in with {means}", address)

    async def _write(self, name: str, action: str, address: str) -> None:
        entry_id = self._environment.entropy(4).hex()
        entry = AuditEntry(self._environment.now(), name, action, address, "done", entry_id)
        operations: list[SubOperation] = [
            PutCell(entry.column, msgspec.json.encode(entry)),
            AddToCell(_COUNT, 1),
        ]
        try:
            result = await self._table.mutate(LOGINS_ROW, operations, deadline_s=_DEADLINE_S)
            if result.sums[0] > MAX_ENTRIES:
                await self._delete_oldest()
        except PennCloudError as error:
            self._log.warn(
                "cannot store {entry} in the audit log: {error}", entry=entry, error=error
            )

    async def _delete_oldest(self) -> None:
        stop, table = prefix_stop(ENTRY_PREFIX), self._table
        page = await table.scan(
            LOGINS_ROW, ENTRY_PREFIX, stop, limit=_DELETED_AT_ONCE, deadline_s=_DEADLINE_S
        )
        # If another process deletes the same entries, only one of them may count that.
        conditions = [IfVersion(cell.col, cell.version) for cell in page.cells]
        deletions = [DeleteCell(cell.col) for cell in page.cells]
        count = AddToCell(_COUNT, -len(deletions))
        with suppress(Conflict):
            await table.mutate(LOGINS_ROW, [*conditions, *deletions, count], deadline_s=_DEADLINE_S)
