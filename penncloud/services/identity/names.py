"""The names that users, groups and aliases share, because each of them is a mail address."""

from __future__ import annotations

from typing import Final, Literal

from penncloud.store.table import Table, prefix_stop

GROUPS: Final = b"groups"  # see `groups`
ALIASES: Final = b"mail-aliases"  # see `mail.aliases`


async def find_name(table: Table, name: str) -> Literal["group", "alias", ""]:
    """Return whether there is a group or an alias with this name. Raises Unavailable."""
    if await table.get(GROUPS, name.encode()) is not None:
        return "group"
    prefix = name.encode() + b"\0"
    page = await table.scan(ALIASES, prefix, prefix_stop(prefix), limit=1)
    return "alias" if page.cells else ""
