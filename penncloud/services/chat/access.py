"""The check whether a user may read a channel. Every request in chat begins with `open_channel`."""

from __future__ import annotations

from attrs import frozen

from penncloud.services.base.concurrency import gather
from penncloud.services.chat.model import (
    COUNT,
    INFO,
    MEMBER,
    REMOVALS,
    Channel,
    NoSuchChannel,
    channel_row,
    counter_value,
    decode_channel,
)
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.names import GROUPS
from penncloud.store.table import Table


@frozen
class Access:
    """A user may read this channel, as checked during this request.

    `user` is "" for a command, which may do everything. `count` is the channel's counter of messages.
    `may_administer` is False if the request cannot use the rights of an administrator's account.
    """

    channel: Channel
    user: str
    is_member: bool
    count: int = 0
    may_administer: bool = True


async def find_access(table: Table, user: str, channel_id: str) -> Access | None:
    """Return a user's access to a channel, or None. Everybody may read a public channel."""
    columns = [INFO, COUNT, MEMBER + user.encode()]
    info, count, member = await table.get_many(channel_row(channel_id), columns)
    channel = decode_channel(channel_id, info)
    if channel is None:
        return None
    if not user or channel.is_general:
        is_member = True
    elif channel.is_direct:
        is_member = user in channel.people
    elif channel.group:
        is_member = user in await group_members(table, channel.group)
    else:
        is_member = member is not None
    if channel.is_private and not is_member:
        return None
    return Access(channel, user, is_member, counter_value(count))


async def open_channel(table: Table, user: str, channel_id: str) -> Access:
    """Like `find_access`, but raise NoSuchChannel."""
    access = await find_access(table, user, channel_id)
    if access is None:
        raise NoSuchChannel
    return access


async def group_members(table: Table, name: str) -> tuple[str, ...]:
    """Return the members of a group's channel, which has none while it is switched off."""
    group = await find_group(table, name)
    return group.members if group is not None and group.has_channel else ()


async def readers_among(table: Table, channel: Channel, users: list[str]) -> list[str]:
    """Return those of some users who may read a channel, with one read for many."""
    if not channel.is_private:
        return users
    if channel.has_own_members:
        cells = await table.get_many(channel.row, [MEMBER + user.encode() for user in users])
        return [user for user, cell in zip(users, cells, strict=True) if cell is not None]
    members = set(channel.people or await group_members(table, channel.group))
    return [user for user in users if user in members]


async def access_stamp(table: Table, channel_id: str, group: str) -> str:
    """Return a text that changes whenever somebody may have lost access to a channel."""

    async def of_row() -> str:
        cells = await table.get_many(channel_row(channel_id), [INFO, REMOVALS], max_value=0)
        return " ".join(str(cell.version if cell else 0) for cell in cells)

    async def of_group() -> str:
        cell = await table.get(GROUPS, group.encode()) if group else None
        return str(cell.version if cell else 0)

    return " ".join(await gather([of_row(), of_group()] if group else [of_row()]))
