"""Tells the feature for calls who may be in a channel's call, and posts its messages."""

from __future__ import annotations

from attrs import frozen

from penncloud.services.chat.access import access_stamp, find_access
from penncloud.services.chat.model import is_channel_id
from penncloud.services.chat.posting.messages import Messages
from penncloud.services.cooperation import CallChannel, CallChannels
from penncloud.services.identity.group_changes import AccessStamp
from penncloud.store.table import Table


@frozen
class ChannelsForCalls(CallChannels):
    _table: Table
    _messages: Messages

    async def open(self, user: str, channel_id: str) -> CallChannel | None:
        access = (
            await find_access(self._table, user, channel_id) if is_channel_id(channel_id) else None
        )
        if access is None or access.channel.is_archived:
            return None
        channel = access.channel
        return CallChannel(channel.id, channel.name, channel.group, channel.people)

    async def stamp(self, channel: CallChannel) -> AccessStamp:
        return await access_stamp(self._table, channel.id, channel.group)

    async def post(self, user: str, channel_id: str, text: str, token: str) -> None:
        access = await find_access(self._table, user, channel_id)
        if access is not None and not access.channel.is_archived:
            await self._messages.post(access, text, token)
