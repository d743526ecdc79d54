"""The names that users, groups and aliases share, because each of them is a mail address."""

from __future__ import annotations

from typing import Final, Literal

from penncloud.store.table import Table, after, prefix_stop

USERS: Final = b"users/index"  # see `accounts`
GROUPS: Final = b"groups"  # see `groups`
ALIASES: Final = b"mail-aliases"  # see `mail.aliases`
DELETIONS: Final = b"deletions"  # see `leaving.deletions`
RESERVED_PREFIX: Final = b"owner/"
ADMINISTRATOR_DELETED: Final = b"administrator-deleted"


async def find_name(table: Table, name: str) -> Literal["group", "alias", ""]:
    """Return whether there is a group or an alias with this name. Raises Unavailable."""
    if await table.get(GROUPS, name.encode()) is not None:
        return "group"
    prefix = name.encode() + b"\0"
    page = await table.scan(ALIASES, prefix, prefix_stop(prefix), limit=1)
    return "alias" if page.cells else ""


async def next_owners(table: Table, last: str, limit: int) -> list[str]:
    """Return the first users and groups whose names follow `last`. Raises Unavailable."""
    names: set[bytes] = set()
    for row in (USERS, GROUPS):
        page = await table.scan(row, after(last.encode()), limit=limit, max_value=0)
        names.update(cell.col for cell in page.cells)
    return [name.decode() for name in sorted(names)[:limit]]


async def is_reserved(table: Table, name: str) -> bool:
    """Return whether an owner with this name is being deleted, or was deleted and has not been released."""
    return await table.get(DELETIONS, RESERVED_PREFIX + name.encode()) is not None


async def was_administrator_deleted(table: Table) -> bool:
    return await table.get(DELETIONS, ADMINISTRATOR_DELETED) is not None
