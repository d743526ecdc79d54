"""Reopens access that a restore has closed because nothing told what was revoked, while the cloud runs.

The rules give the same cells each time. So the cells to write are the difference between their results
without and with the new choices. What somebody has changed since the restore stays.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any

from attrs import frozen
from msgspec import Struct
from msgspec.structs import replace

from penncloud.platform.errors import ConfigurationError
from penncloud.platform.stored import known_fields
from penncloud.services.backups.plan.state import CLOSED, ClosedAccess
from penncloud.services.backups.storage.access import Closure, SavedAccess
from penncloud.services.backups.storage.closed_access import is_reopenable
from penncloud.services.base.access_rules import Choices
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.consequences import Consequence
from penncloud.services.base.records import COUNTER, Codec
from penncloud.services.base.restoration import BACKUPS_ROW
from penncloud.services.identity.accounts import find_person_account, revocation_id
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import DeleteCell, IfVersion, PutCell, Table


async def find_closed(table: Table) -> ClosedAccess:
    """Return what the latest restore has closed. Raises ConfigurationError if that is nothing."""
    closed = await BACKUPS_ROW.open(table).get(CLOSED)
    if closed is None:
        raise ConfigurationError(
            "--access-only is for a cloud whose latest restore has closed all access, as on a new machine"
        )
    return closed


@frozen
class Reopening:
    """Reopens parts of `closed`. `saved` are the cells of its backup. Methods raise Unavailable."""

    _table: Table
    _saved: SavedAccess
    _closed: ClosedAccess

    async def consequences(self, reopened: Collection[str]) -> list[Consequence]:
        """Return what would still be closed with these choices. Raises ConfigurationError."""
        return list(filter(is_reopenable, (await self._closure(reopened)).consequences))

    async def reopen(self, reopened: Collection[str], audit: AuditLog, actor: str) -> list[str]:
        """Write the cells, and return the names of those that stay because of a later change.

        It can be repeated after a failure. Raises ConfigurationError if a choice selects nothing.
        """
        before, after = await self._closure(()), await self._closure(reopened)
        await audit.record(actor, "reopen access", " ".join(sorted(reopened)))
        changed_people = await self._changed_people()
        leavers = await self._leavers()
        skipped = []
        for address in sorted(before.substitutes.keys() | after.substitutes.keys()):
            saved = self._saved.cells.get(address)
            old = before.substitutes.get(address, saved)
            new = after.substitutes.get(address, saved)
            if old == new:
                continue
            row, column = address
            owner = row.decode().partition("/")[2]
            if owner in leavers:
                continue
            is_deleted, is_revoked = changed_people.get(owner, (False, False))
            is_ended = is_deleted or (is_revoked and USER_ROWS.matches(row))
            if is_ended or not await self._write(row, column, old, new):
                skipped.append(f"{row.decode()} {column.decode().partition('/')[0]}")
        closed = replace(self._closed, reopened=tuple(sorted({*self._closed.reopened, *reopened})))
        await BACKUPS_ROW.open(self._table).put(CLOSED, closed)
        return list(dict.fromkeys(skipped))

    async def _closure(self, reopened: Collection[str]) -> Closure:
        choices = Choices({*self._closed.reopened, *reopened})
        return await self._saved.close(choices, self._closed.at)

    async def _leavers(self) -> set[str]:
        """Return the people whose deletion had begun before the backup, and has not been canceled."""
        found = set()
        with self._saved.table() as saved:
            for name in self._saved.people():
                old = await find_person_account(saved, name)
                if old and old.is_leaving:
                    live = await find_person_account(self._table, name)
                    if live is None or live.is_leaving:
                        found.add(name)
        return found

    async def _changed_people(self) -> dict[str, tuple[bool, bool]]:
        """Return for each person of the backup whether they were deleted, and revoked, since the restore."""
        found = {}
        with self._saved.table() as saved:
            for name in self._saved.people():
                old = await find_person_account(saved, name)
                live = await find_person_account(self._table, name)
                is_deleted = not (old and live and live.created == old.created) or live.is_leaving
                stamps = [await revocation_id(each, name) for each in (saved, self._table)]
                found[name] = is_deleted, stamps[0] != stamps[1]
        return found

    @retry_on_conflict
    async def _write(self, row: bytes, column: bytes, old: bytes | None, new: bytes | None) -> bool:
        """Change a cell from `old` to `new`. Return False if a later change prevents that."""
        cell = await self._table.get(row, column)
        live = cell.value if cell else None
        if live not in (old, new):
            if old is None or new is None or live is None:
                return False
            new = _merged(self._saved.codec(row, column), (old, new, live))
            if new is None:
                return False
        change = DeleteCell(column) if new is None else PutCell(column, new)
        await self._table.mutate(row, [IfVersion(column, cell.version if cell else 0), change])
        return True


def _merged(codec: Codec[Any], values: Sequence[bytes]) -> bytes | None:
    """Apply the change from an old to a new value to the live one. Return None if they conflict."""
    old, new, live = map(codec.decode, values)
    if codec is COUNTER:
        return codec.encode(live + new - old)
    if not isinstance(live, Struct):
        return None
    changes = {name: x for name, x in known_fields(new).items() if x != getattr(old, name)}
    if any(getattr(live, name) not in (getattr(old, name), x) for name, x in changes.items()):
        return None
    return codec.encode(replace(live, **changes))
