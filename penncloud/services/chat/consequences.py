"""Previews the effects of an action on channels and webhooks."""

from __future__ import annotations

from collections.abc import AsyncIterator

from attrs import frozen

from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.chat.channels.lists import Lists
from penncloud.services.chat.channels.membership import find_successor, read_webhooks
from penncloud.services.chat.group_channels import GroupChannels
from penncloud.services.chat.model import Channel
from penncloud.services.chat.webhooks import Webhooks
from penncloud.store.table import Table


@frozen
class ChatConsequences:
    """Finds the consequences of an action in chat."""

    _table: Table
    _lists: Lists
    _of_groups: GroupChannels
    _webhooks: Webhooks

    def of(self, action: Action) -> AsyncIterator[Consequence]:
        return self._of_group(action) if action.is_group else self._of_user(action.name)

    async def _of_group(self, action: Action) -> AsyncIterator[Consequence]:
        for channel in await self._of_groups.all(action.name):
            async for each in self._of_channel(channel, action):
                yield each

    async def _of_channel(self, channel: Channel, action: Action) -> AsyncIterator[Consequence]:
        if action.new_owner:
            text = tr(
                "#{channel} becomes a private channel of {new_owner}, with all its messages. The other"
                " members of {name} lose access to it.",
                channel=channel.name,
                new_owner=account_name(action.new_owner),
                name=action.name,
            )
            yield Consequence("loss", "channel", channel.name, text)
        elif action.verb == "delete":
            text = tr("The channel of {name} is deleted, with all its messages.", name=action.name)
            yield Consequence("loss", "channel", channel.name, text)
        for user in action.members:
            text = tr(
                "{user} loses access to #{channel}.", user=account_name(user), channel=channel.name
            )
            yield Consequence("loss", "channel", channel.name, text)
        for webhook in await read_webhooks(self._table, channel.id):
            if action.verb == "delete" or webhook.creator in action.members:
                yield _ended_webhook(channel, webhook.id, webhook.name)

    async def _of_user(self, user: str) -> AsyncIterator[Consequence]:
        for channel in (each.channel for each in await self._lists.of(user)):
            if successor := await find_successor(self._table, channel, user):
                text = tr(
                    "{user} becomes a manager of #{channel}.",
                    user=account_name(successor),
                    channel=channel.name,
                )
                yield Consequence("change", "channel", channel.name, text)
            elif channel.managers == (user,):
                text = tr("#{channel} is left without an active manager.", channel=channel.name)
                yield Consequence("loss", "channel", channel.name, text)
        async for channel, webhook in self._webhooks.created_by(user):
            yield _ended_webhook(channel, webhook.id, webhook.name)


def _ended_webhook(channel: Channel, webhook_id: str, name: str) -> Consequence:
    text = tr("The webhook “{name}” in #{channel} stops working.", name=name, channel=channel.name)
    return Consequence("loss", "webhook", webhook_id, text)
