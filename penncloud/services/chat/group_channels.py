"""The channel of a group: creating it, listing it for the members, and transferring or deleting it.

Access follows from the cell of the group. So nothing is written when the channel is switched off: the
messages and the members' read positions stay, and are not shown.

A group can have further channels, which deleted groups have left to it.
"""

from __future__ import annotations

from contextlib import suppress
from itertools import count
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import MARK
from penncloud.services.base.rights import SYSTEM
from penncloud.services.chat.access import find_access, open_channel
from penncloud.services.chat.channels.channels import Channels
from penncloud.services.chat.channels.lists import Lists
from penncloud.services.chat.deletion import ChannelDeletion
from penncloud.services.chat.model import (
    BY_GROUP,
    CHANNEL_ROWS,
    DIRECTORY,
    INFO,
    MESSAGES,
    RECEIVED,
    REMOVALS,
    BadChannel,
    Channel,
    ChannelNameTaken,
    channel_row,
)
from penncloud.services.identity.accounts import NoSuchAccount
from penncloud.services.identity.groups import Groups, find_group, group_members
from penncloud.services.identity.rows import Group
from penncloud.store.table import Table

_LISTED: Final = CHANNEL_ROWS.column(
    "listed", MARK, "the channel of a group is in the lists of its members"
)


@frozen(eq=False)
class GroupChannels:
    """Keeps the channels of groups in step with the groups. The methods raise Unavailable."""

    _table: Table
    _channels: Channels
    _lists: Lists
    _deletion: ChannelDeletion
    _groups: Groups

    async def find(self, group: str) -> Channel | None:
        """Return the channel of a group, also while it is switched off."""
        channel_id = await self._find_id(group)
        access = await find_access(self._table, SYSTEM, channel_id) if channel_id else None
        return None if access is None else access.channel

    async def all(self, group: str) -> list[Channel]:
        """Return a group's own channel, followed by the channels that were transferred to the group."""
        found = [await find_access(self._table, SYSTEM, each) for each in await self._ids(group)]
        return [access.channel for access in found if access]

    async def has_messages(self, group: str) -> bool:
        rows = [channel_row(self._table, each) for each in await self._ids(group)]
        return any([await row.first(MESSAGES) for row in rows])

    async def follow_group(self, name: str) -> None:
        """Create a group's channel if it should have one, or delete the channels of a deleted group."""
        group = await find_group(self._table, name)
        if group is None:
            for channel_id in await self._ids(name):
                await self._deletion.start(channel_id)
                await self._deletion.delete_data(channel_id)
                await self._channels.release(RECEIVED[name, channel_id], channel_id)
        elif group.has_channel:
            channel = await self._ensure_channel(group)
            row = channel_row(self._table, channel.id)
            if not await row.get(_LISTED):
                # The members are read again. Later ones get the channel from `follow_member`.
                for user in await group_members(self._table, name):
                    await self._list(user, channel)
                await row.mark(_LISTED)

    async def follow_member(self, group: str, user: str, *, is_member: bool) -> None:
        for channel in await self.all(group):
            if is_member:
                await self._list(user, channel)
            else:
                await self._lists.remove_if_listed(user, channel.id)

    async def check_transfer(self, group: str, new_owner: str) -> None:
        """Raise BadChannel if a group's messages would be moved into a channel that is turned off."""
        receiver = await find_group(self._table, new_owner)
        if receiver is None or receiver.has_channel or not await self.find(new_owner):
            return
        if await self.has_messages(group):
            raise BadChannel(
                tr(
                    "The channel of {new_owner} is turned off, so its members could not read the channel of"
                    " {name}. Turn it on, or choose another new owner.",
                    new_owner=account_name(new_owner),
                    name=group,
                )
            )

    async def hand_over(self, group: str, new_owner: str) -> None:
        """Turn a deleted group's channels into private channels of a user, or into those of another group."""
        receiver = await find_group(self._table, new_owner)
        members = receiver.members if receiver else (new_owner,)
        for channel in await self.all(group):
            if receiver:
                await self._give_to_group(channel, receiver)
            else:
                await self._give_to_user(channel, new_owner)
            for user in await group_members(self._table, group):
                if user not in members:
                    await self._channels.drop_member(channel, user)
            await self._channels.release(BY_GROUP[group], channel.id)
            await self._channels.release(RECEIVED[group, channel.id], channel.id)

    async def _give_to_user(self, channel: Channel, user: str) -> None:
        await self._set_owner(channel, "", (user,))
        # The user can be in too many channels, or deleted.
        with suppress(BadChannel, NoSuchAccount):
            await self._channels.add(await open_channel(self._table, SYSTEM, channel.id), [user])

    async def _give_to_group(self, channel: Channel, group: Group) -> None:
        """Make a channel that of a group without one, or else a further channel of the group."""
        directory = DIRECTORY.open(self._table)
        await self._set_owner(channel, group.name, ())
        own_id = await directory.update(BY_GROUP[group.name], lambda present: present or channel.id)
        if own_id != channel.id:
            await directory.put(RECEIVED[group.name, channel.id], channel.id)
        elif not group.has_channel:
            await self._groups.update(group.name, has_channel=True)
        for user in await group_members(self._table, group.name):
            await self._list(user, channel)

    @retry_on_conflict
    async def _set_owner(self, channel: Channel, group: str, managers: tuple[str, ...]) -> None:
        row = channel_row(self._table, channel.id)
        info = await row.read(INFO)
        if info.value is not None and info.value.group != group:
            transferred = replace(info.value, group=group, managers=managers)
            await row.mutate([*info.replace(transferred), REMOVALS.add(1)])

    async def _ids(self, group: str) -> list[str]:
        received = await DIRECTORY.open(self._table).values(RECEIVED.under(group))
        return [each for each in dict.fromkeys((await self._find_id(group), *received)) if each]

    async def _ensure_channel(self, group: Group) -> Channel:
        """Return a group's channel, creating it under the group's name or, if taken, NAME-2 and so on."""
        numbers = count(1)
        while (channel := await self.find(group.name)) is None:
            await self._release_if_deleted(group.name)
            name = f"{group.name}-{next(numbers)}".removesuffix("-1")
            with suppress(ChannelNameTaken):
                await self._channels.create(SYSTEM, name, group=group.name)
        return channel

    async def _release_if_deleted(self, group: str) -> None:
        """Delete the group-to-channel index entry if an interrupted channel deletion left it behind."""
        channel_id = await self._find_id(group)
        if channel_id and await find_access(self._table, SYSTEM, channel_id) is None:
            await self._channels.release(BY_GROUP[group], channel_id)

    async def _list(self, user: str, channel: Channel) -> None:
        try:
            await self._lists.add(user, channel)
        except BadChannel:  # A member whose list is full finds the channel by its name.
            await self._lists.note_author(user, channel.id)

    async def _find_id(self, group: str) -> str:
        return await DIRECTORY.open(self._table).get(BY_GROUP[group], "")
