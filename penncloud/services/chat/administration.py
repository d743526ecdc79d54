"""Lets administrators change any channel, and records the changes in the audit log."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Unpack

from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.long_work import chunks
from penncloud.services.base.rights import SYSTEM, Read
from penncloud.services.base.trash import CannotRestore
from penncloud.services.chat.access import Access, group_members
from penncloud.services.chat.channels.channels import ChannelChanges, Channels, channel_name
from penncloud.services.chat.model import BadChannel, Channel, NoSuchChannel
from penncloud.services.chat.trash import ChannelTrash
from penncloud.services.common import Common
from penncloud.services.identity.accounts import NoSuchAccount, check_not_foreign, get_account
from penncloud.services.identity.guests.recipients import stored_name
from penncloud.services.identity.rows import is_guest

_NAMES_IN_ENTRY: Final = 50


class ChannelAdministration:
    """Lets administrators create, change, delete and restore channels.

    `actor` is the name for the audit log. The methods raise NoSuchChannel, BadChannel and Unavailable.
    """

    def __init__(self, common: Common, channels: Channels, trash: ChannelTrash) -> None:
        self._table = common.table
        self._audit = common.audit
        self._guests = common.guests
        self._channels = channels
        self._trash = trash

    async def open(self, name: str) -> Access[Read]:
        """Return a channel by its name or id. Direct conversations are not for administrators."""
        access = await self._channels.open(SYSTEM, name)
        if access.channel.is_direct:
            raise NoSuchChannel
        return access

    async def create(
        self, actor: str, name: str, *, is_private: bool, topic: str, members: Sequence[str]
    ) -> Access[Read]:
        """Create a channel, which has no manager yet. Raises NoSuchAccount."""
        access = await self._channels.create(
            SYSTEM, name, is_private=is_private, topic=topic, members=members
        )
        await self._audit.record(actor, "create channel", access.channel.name)
        await self._record_members(actor, access.channel, members)
        return access

    async def update(
        self,
        actor: str,
        name: str,
        /,
        *,
        is_confirmed: bool = False,
        **changes: Unpack[ChannelChanges],
    ) -> Channel:
        access = await self.open(name)
        new = await self._channels.update(access, is_confirmed=is_confirmed, **changes)
        await self._channels.record_changes(actor, access.channel, new, changes)
        return new

    async def add(self, actor: str, name: str, users: Sequence[str]) -> None:
        """Add members to a channel. Raises NoSuchAccount."""
        access = await self.open(name)
        await self._channels.add(access, users)
        await self._record_members(actor, access.channel, users)

    async def remove(self, actor: str, name: str, users: Sequence[str]) -> None:
        """Remove members from a channel. Raises NoSuchAccount."""
        access = await self.open(name)
        for user in users:
            if not is_guest(await stored_name(self._guests, user)):
                check_not_foreign(user, NoSuchAccount)
                await get_account(self._table, user)
        for user in users:
            await self._channels.remove(access, user)
            await self._audit.record(actor, f"remove {user} from channel", access.channel.name)

    async def delete(self, actor: str, name: str) -> Channel:
        """Move a channel to the trash."""
        channel = (await self.open(name)).channel
        if channel.is_general:
            raise BadChannel(tr("#general cannot be deleted."))
        if await group_members(self._table, channel.group):
            raise BadChannel(
                tr(
                    "#{name} is the channel of the group {group}. Turn it off first.",
                    name=channel.name,
                    group=channel.group,
                )
            )
        entry = await self._audit.start(actor, "delete channel", channel.name)
        await self._trash.add(channel.id)
        await self._audit.finish(entry, "done")
        return channel

    async def restore(self, actor: str, name: str) -> tuple[Channel, Sequence[str]]:
        """Restore the channel with this id, or the last one with this name. Return it with remarks.

        Raises CannotRestore, NotInTrash.
        """
        async for trashed in self._trash.latest():
            channel = trashed.channel
            if name == channel.id or channel_name(name) == channel.name:
                restored = await self._trash.bring_back(actor, channel.id)
                return (await self.open(channel.id)).channel, restored.remarks
        raise CannotRestore(f"the trash has no channel {name}; see `penncloud channel trash`")

    async def _record_members(self, actor: str, channel: Channel, users: Sequence[str]) -> None:
        for some in chunks(users, _NAMES_IN_ENTRY):
            await self._audit.record(actor, f"add {', '.join(some)} to channel", channel.name)
