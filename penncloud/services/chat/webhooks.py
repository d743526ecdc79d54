"""Incoming webhooks: secret URLs through which programs write in one channel.

A webhook acts for the member who has created it, and works only as long as that member could write. Its
messages have this `author`, and are `shown_as` a bot. A token is the id of the channel, the id of the webhook
and a secret, of which only a hash is stored.
"""

from __future__ import annotations

import hmac
import re
from collections.abc import AsyncIterator, Collection
from datetime import datetime
from typing import Final

import msgspec
from attrs import frozen
from twisted.internet.task import deferLater

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import both
from penncloud.services.base.records import AccountKey
from penncloud.services.base.rights import Edit, Manage, NotAllowed, Read
from penncloud.services.chat.access import Access, find_access
from penncloud.services.chat.channels.channels import Channels
from penncloud.services.chat.channels.lists import Lists
from penncloud.services.chat.channels.membership import (
    WEBHOOKS,
    StoredWebhook,
    end_webhooks,
    read_webhooks,
)
from penncloud.services.chat.model import Channel, channel_row
from penncloud.services.chat.posting.flood import MAX_WAIT_S, FloodLimit
from penncloud.services.chat.posting.mentions import resolve_names
from penncloud.services.chat.posting.messages import Messages, clean_text
from penncloud.services.chat.slack import mattermost
from penncloud.services.chat.slack.content import Json
from penncloud.services.chat.slack.payloads import MAX_SHOWN_CHARACTERS, read_message
from penncloud.services.common import Common
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.accounts import find_unrevoked
from penncloud.services.identity.credentials import hash_token
from penncloud.services.identity.logins.api_tokens import check_unrevoked
from penncloud.services.identity.logins.requesters import Requester, account_for

MAX_WEBHOOKS: Final = 50
_TOKEN: Final = re.compile(r"(C[0-9A-F]{12})([0-9a-f]{8})([0-9a-f]{32})")


class NoSuchWebhook(PennCloudError):
    """The webhook never existed, was revoked, or has ended with the access of its creator."""

    def __init__(self) -> None:
        super().__init__(tr("There is no such webhook."))


class BadWebhook(PennCloudError):
    """The webhook cannot be created. The text gives the reason."""


class Webhook(msgspec.Struct, frozen=True):
    """An incoming webhook. `name` is shown as the sender, unless a message has a `username`."""

    id: str
    name: str
    creator: AccountKey
    created: datetime


@frozen
class Sender:
    """A webhook whose token has been checked, with the access of its creator."""

    webhook: Webhook
    access: Access[Read]


def webhook_url(cloud_url: str, token: str) -> str:
    return f"{cloud_url.rstrip('/')}/hooks/{token}"


class Webhooks:
    """Creates, verifies and revokes webhooks, and posts their messages. The methods raise Unavailable."""

    def __init__(
        self, common: Common, channels: Channels, lists: Lists, messages: Messages
    ) -> None:
        self._common = common
        self._table = common.table
        self._environment = common.environment
        self._channels = channels
        self._lists = lists
        self._messages = messages
        self._flood = FloodLimit(common.environment, "webhook_rates")

    async def create(
        self,
        access: Access[Read],
        name: str,
        *,
        actor: str,
        requester: Requester,
        token_id: str = "",
    ) -> tuple[Webhook, str]:
        """Create a webhook, and return it with its token. In a public channel, the user also joins.

        `token_id` is that of the requester's API token, with which the webhook will be revoked.
        Raises AccessChanged, BadWebhook, BadChannel, NotAllowed.
        """
        channel, name = access.channel, " ".join(clean_text(name).split())
        if channel.is_direct:
            raise BadWebhook(tr("Only channels have webhooks. Create a private one for yourself."))
        if not 0 < len(name) <= MAX_SHOWN_CHARACTERS:
            raise BadWebhook(
                tr("A webhook name must have 1 to {limit} characters.", limit=MAX_SHOWN_CHARACTERS)
            )
        editor = await access.require(Edit)
        if len(await self.all(access)) >= MAX_WEBHOOKS:
            raise BadWebhook(tr("A channel can have at most {limit} webhooks.", limit=MAX_WEBHOOKS))
        await self._channels.join(access)
        if channel.group:
            # A revocation finds webhooks through the list, which follows a group with a delay.
            await self._lists.note_author(access.user, channel.id)
        webhook_id, secret = (self._environment.entropy(size).hex() for size in (4, 16))
        stored = StoredWebhook(
            id=webhook_id,
            name=name,
            creator=access.user,
            created=self._environment.now(),
            secret_hash=hash_token(secret),
            token_id=token_id,
        )
        row = editor.writable_row()
        await row.put(WEBHOOKS[webhook_id], stored)
        try:
            await account_for(self._table, access.user, requester)
            if token_id:
                await check_unrevoked(self._table, access.user, token_id)
        except PennCloudError:
            await row.delete(WEBHOOKS[webhook_id])
            raise
        await self._common.audit.record(actor, "create webhook", f"{channel.id} {webhook_id}")
        title, page = (
            tr("New webhook “{name}” in #{channel}", name=name, channel=channel.name),
            f"/chat/c/{channel.id}/webhooks",
        )
        await self._common.credential_issuer.announce(access.user, title, page, place=channel.id)
        return _public(stored), channel.id + webhook_id + secret

    async def all(self, access: Access[Read]) -> list[Webhook]:
        """Return the webhooks of a channel, the oldest first."""
        stored = await read_webhooks(self._table, access.channel.id)
        return [_public(each) for each in sorted(stored, key=lambda each: each.created)]

    async def revoke(self, access: Access[Read], webhook_id: str, *, actor: str) -> None:
        """Revoke one of the user's webhooks, or any as a manager. Raises NoSuchWebhook, NotAllowed."""
        channel = access.channel
        stored = await self._get(channel.id, webhook_id[:100])
        if stored.creator == access.user:
            row = channel_row(self._table, channel.id)
        else:
            refusal = tr("Only its creator and the managers of the channel can revoke a webhook.")
            row = (await access.require(Manage, refusal)).writable_row()
        await row.delete(WEBHOOKS[stored.id])
        await self._common.audit.record(actor, "revoke webhook", f"{channel.id} {webhook_id}")

    async def verify(self, token: str) -> Sender:
        """Check a webhook's token, and return the `Sender` with which it can post.

        Raises NoSuchWebhook, and NotAllowed while the account of its creator is disabled.
        """
        parts = _TOKEN.fullmatch(token)
        if parts is None:
            raise NoSuchWebhook
        channel_id, webhook_id, secret = parts.groups()
        stored = await self._get(channel_id, webhook_id)
        if not hmac.compare_digest(stored.secret_hash, hash_token(secret)):
            raise NoSuchWebhook
        return await self._sender(channel_id, stored)

    async def _sender(self, channel_id: str, stored: StoredWebhook) -> Sender:
        account, access = await both(
            find_unrevoked(self._table, stored.creator),
            find_access(self._table, stored.creator, channel_id),
        )
        if account is None or access is None or not access.is_member:
            raise NoSuchWebhook
        if account.is_suspended(self._environment.now()):
            raise NotAllowed(tr("The account that created this webhook is disabled."))
        return Sender(_public(stored), access)

    async def post(self, sender: Sender, payload: Json) -> None:
        """Post a webhook's message.

        Raises BadPayload, NoSuchMessage, NoSuchWebhook, NotAllowed, TooManyMessages.
        """
        await sender.access.require(Edit)
        if wait_s := self._flood.take(sender.webhook.id, MAX_WAIT_S):
            await deferLater(self._environment.reactor, wait_s)
            channel_id = sender.access.channel.id
            sender = await self._sender(channel_id, await self._get(channel_id, sender.webhook.id))
        # A long text with much markup takes some tenths of a second.
        message = await self._environment.run_in_thread(read_message, payload, sender.webhook.name)
        for _ in message.parts[1:]:
            self._flood.add(sender.webhook.id)
        for part in message.parts:
            text = await self._with_channel_links(sender.access.user, part)
            client_id = self._environment.entropy(16).hex()
            await self._messages.post(
                sender.access, text, client_id, thread=message.thread, shown_as=message.shown_as
            )

    async def _with_channel_links(self, user: str, text: str) -> str:
        names = " ".join(f"#{each}" for each in mattermost.channel_names(text))
        if not names:
            return text
        return mattermost.link_channels(
            text, (await resolve_names(self._table, self._common.renamed, user, names)).channels
        )

    async def created_by(self, user: str) -> AsyncIterator[tuple[Channel, Webhook]]:
        async for channel_id in self._lists.all_ever(user):
            own = [x for x in await read_webhooks(self._table, channel_id) if x.creator == user]
            if own and (access := await find_access(self._table, user, channel_id)):
                for each in own:
                    yield access.channel, _public(each)

    async def end_all(self, user: str, kept: Collection[str] = ()) -> int:
        """Revoke the webhooks of a user that are not `kept`, and return their number."""
        channel_ids = self._lists.all_ever(user)
        return sum(
            [await end_webhooks(self._table, each, user, kept) async for each in channel_ids]
        )

    async def end_of_tokens(self, user: str, token_ids: Collection[str]) -> None:
        """Revoke the webhooks that these API tokens of a user have created."""
        async for channel_id in self._lists.all_ever(user):
            for each in await read_webhooks(self._table, channel_id):
                if each.creator == user and each.token_id in token_ids:
                    await channel_row(self._table, channel_id).delete(WEBHOOKS[each.id])

    async def _get(self, channel_id: str, webhook_id: str) -> StoredWebhook:
        stored = await channel_row(self._table, channel_id).get(WEBHOOKS[webhook_id])
        if stored is None:
            raise NoSuchWebhook
        return stored


def _public(stored: StoredWebhook) -> Webhook:
    return Webhook(stored.id, stored.name, stored.creator, utc_time(stored.created))
