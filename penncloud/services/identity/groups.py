"""Groups of users.

Cell in the row `groups`
    NAME     `Group` as JSON, without its name
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Final

import msgspec

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.identity.accounts import (
    Accounts,
    BadName,
    NameTaken,
    NoSuchAccount,
    check_not_foreign,
    check_not_reserved,
    is_valid_name,
)
from penncloud.services.identity.names import GROUPS, find_name
from penncloud.store.table import Cell, Conflict, DeleteCell, IfVersion, Table, scan_all

_ROW: Final = GROUPS


class NoSuchGroup(PennCloudError):
    """There is no group with this name."""


class Group(msgspec.Struct, frozen=True, omit_defaults=True):
    """A group. `members` are names of users in alphabetical order."""

    members: tuple[str, ...] = ()
    description: str = ""
    quota: int | None = None  # in bytes, see `quotas`; None: the default
    name: str = ""


async def find_group(table: Table, name: str) -> Group | None:
    """Return the group with this name, or None. Raises Unavailable."""
    cell = await table.get(_ROW, name.encode()) if is_valid_name(name) else None
    return None if cell is None else _group(cell)


async def group_members(table: Table, name: str) -> tuple[str, ...]:
    """Return the members of a group, or () if it does not exist. Raises Unavailable."""
    group = await find_group(table, name)
    return () if group is None else group.members


class Groups:
    """All groups. Every method raises Unavailable."""

    def __init__(self, table: Table, accounts: Accounts) -> None:
        self._table = table
        self._accounts = accounts

    async def create(
        self, name: str, description: str = "", members: Collection[str] = ()
    ) -> Group:
        """Create a group. Raises BadName, NoSuchAccount.

        Raises NameTaken if a user, group or alias has this name.
        """
        check_not_foreign(name)
        if not is_valid_name(name):
            raise BadName("Group names have lowercase letters, digits, “.”, “_” and “-”.")
        if await self._accounts.exists(name):
            raise NameTaken(f"There is already a user {name}.")
        if await find_name(self._table, name) == "alias":
            raise NameTaken(f"There is already an alias {name}.")
        if await find_group(self._table, name) is None:
            await check_not_reserved(self._table, name)
        await self._check_accounts(members)
        group = Group(tuple(sorted({*members})), description)
        try:
            await self._table.put_if_version(_ROW, name.encode(), 0, msgspec.json.encode(group))
        except Conflict as conflict:
            raise NameTaken(f"There is already a group {name}.") from conflict
        return msgspec.structs.replace(group, name=name)

    async def get(self, name: str) -> Group:
        """Return a group. Raises NoSuchGroup."""
        return (await self._read(name))[0]

    async def all(self) -> list[Group]:
        """Return all groups in the order of their names."""
        return [_group(cell) async for cell in scan_all(self._table, _ROW)]

    async def add(self, name: str, *users: str) -> Group:
        """Add users to a group. Raises NoSuchGroup, NoSuchAccount."""
        await self._check_accounts(users)
        return await self._change(name, lambda members: {*members, *users})

    async def remove(self, name: str, *users: str) -> Group:
        """Remove users from a group. Raises NoSuchGroup."""
        return await self._change(name, lambda members: {*members} - {*users})

    async def set_members(self, name: str, users: Collection[str]) -> Group:
        """Replace the members of a group. Raises NoSuchGroup, NoSuchAccount."""
        await self._check_accounts(users)
        return await self._change(name, lambda _: {*users})

    async def set_groups(self, user: str, names: Collection[str]) -> None:
        """Add a user to all groups in `names`, and remove them from all others. Raises NoSuchAccount."""
        for group in await self.all():
            if group.name in names and user not in group.members:
                await self.add(group.name, user)
            elif group.name not in names and user in group.members:
                await self.remove(group.name, user)

    @retry_on_conflict
    async def set_quota(self, name: str, quota: int | None) -> None:
        """Set how many bytes a group may store (0: no limit, None: the default). Raises NoSuchGroup."""
        group, version = await self._read(name)
        await self._put(msgspec.structs.replace(group, quota=quota), version)

    @retry_on_conflict
    async def delete(self, name: str) -> None:
        """Delete a group. Its members keep their accounts. Raises NoSuchGroup."""
        _, version = await self._read(name)
        column = name.encode()
        await self._table.mutate(_ROW, [IfVersion(column, version), DeleteCell(column)])

    @retry_on_conflict
    async def _change(self, name: str, change: Callable[[tuple[str, ...]], set[str]]) -> Group:
        group, version = await self._read(name)
        changed = msgspec.structs.replace(group, members=tuple(sorted(change(group.members))))
        await self._put(changed, version)
        return changed

    async def _put(self, group: Group, version: int) -> None:
        value = msgspec.json.encode(msgspec.structs.replace(group, name=""))
        await self._table.put_if_version(_ROW, group.name.encode(), version, value)

    async def _check_accounts(self, names: Collection[str]) -> None:
        for name in names:
            check_not_foreign(name, NoSuchAccount)
            if not await self._accounts.exists(name):
                raise NoSuchAccount(f"There is no account {name}.")

    async def _read(self, name: str) -> tuple[Group, int]:
        cell = await self._table.get(_ROW, name.encode()) if is_valid_name(name) else None
        if cell is None:
            raise NoSuchGroup(f"There is no group {name}.")
        return _group(cell), cell.version


def _group(cell: Cell) -> Group:
    group = msgspec.json.decode(cell.value, type=Group)
    return msgspec.structs.replace(group, name=cell.col.decode())
