"""Creates a channel's shared documents, and defines the channel's members as their audience of editors."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Collection
from typing import Final

from attrs import frozen

from penncloud.platform.i18n import tr, translate
from penncloud.services.base.rights import SYSTEM, Edit, Read
from penncloud.services.chat.access import Access, access_stamp, find_access
from penncloud.services.chat.channels.channels import Channels
from penncloud.services.chat.model import INFO, TRASHED, audience_of, channel_row
from penncloud.services.chat.posting.messages import Messages
from penncloud.services.cooperation import Document, DocumentFolder, SharedDocuments
from penncloud.services.identity.audiences import AudienceSource
from penncloud.services.identity.group_changes import NO_STAMP, AccessStamp
from penncloud.store.table import Table

_MARKUP: Final = re.compile(r"[\[\]_~`@#&]")


@frozen
class ChannelAudiences(AudienceSource):
    """Tells who may open a channel's documents and polls: its members. The key is the channel id."""

    _table: Table
    _channels: Channels

    async def includes(self, key: str, user: str) -> bool:
        access = await find_access(self._table, user, key)
        return access is not None and access.is_member

    async def members(self, key: str) -> Collection[str]:
        access = await find_access(self._table, SYSTEM, key)
        if access is None:
            return []
        members = [each async for each in self._channels.members(access.channel)]
        return sorted(members, key=lambda each: each not in access.channel.managers)

    async def shows_members(self, key: str, user: str) -> bool:
        return await self.includes(key, user)

    async def stamp(self, key: str) -> AccessStamp:
        access = await find_access(self._table, SYSTEM, key)
        return await access_stamp(self._table, key, access.channel.group) if access else NO_STAMP

    async def is_archived(self, key: str) -> bool:
        access = await find_access(self._table, SYSTEM, key)
        return access is None or access.channel.is_archived

    async def shows_poll(self, key: str, poll_id: str) -> bool:
        access = await find_access(self._table, SYSTEM, key)
        if access is None:
            # The polls of a channel in the trash return with it.
            return any(await channel_row(self._table, key).read_many((INFO, TRASHED)))
        page = await access.history.latest()
        while not any(each.poll == poll_id for each in page.messages):
            if not (page.more and page.messages):
                return page.more
            page = await access.history.latest(page.messages[0].id)
        return True


@frozen
class ChannelDocuments:
    _documents: SharedDocuments
    _channels: Channels
    _messages: Messages

    async def create(self, access: Access[Read], title: str, request_id: str) -> Document:
        """Create a document and post its link in the channel. A retry with the same arguments is harmless.

        Raises the errors of `Messages.post` and `SharedDocuments.create`.
        """
        access.require_user()  # The folder can be a new one in the files of this user.
        access = await self._channels.join(await access.require(Edit))
        channel, user = access.channel, access.user
        label = ", ".join(channel.people) or f"#{channel.name}"
        folder = DocumentFolder(
            audience_of(channel.id),
            label,
            translate(tr("Documents of {channel}", channel=label)),
            team=channel.group,
        )
        token = hashlib.sha256(repr((channel.id, user, request_id, title)).encode()).hexdigest()
        document = await self._documents.create(user, folder, title, token)
        name = _MARKUP.sub(r"\\\g<0>", document.name.removesuffix(".md"))
        await self._messages.post(access, f"[{name}]({document.url})", token)
        return document
