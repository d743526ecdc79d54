"""Channels and their members as lists show them, for pages, the API and commands."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from typing import Final

import msgspec

from penncloud.services.base.concurrency import gather
from penncloud.services.base.records import AccountKey
from penncloud.services.base.rights import Read
from penncloud.services.chat.access import Access, find_access, group_members
from penncloud.services.chat.channels.channels import channel_name
from penncloud.services.chat.model import (
    BY_NAME,
    DIRECTORY,
    GENERAL_ID,
    GENERAL_NAME,
    MEMBER_COUNT,
    MEMBERS,
    BadChannel,
    Channel,
    channel_row,
)
from penncloud.services.common import Common
from penncloud.services.formats.times import utc_time

# A search matches substrings in up to this many names, and only prefixes in the others.
MAX_SEARCHED_NAMES: Final = 900
# Some of the matching channels are private.
_CANDIDATES: Final = 50


class ChatChannel(msgspec.Struct, frozen=True):
    """A channel, or a direct conversation, which has `people` and an empty `name`.

    `group` is the group whose members it has, or empty. Without `managers`, only administrators manage it.
    `member_count` is null for `general`, which has everybody, and so is `created`.
    """

    id: str
    name: str
    topic: str
    private: bool
    archived: bool
    group: str
    people: tuple[AccountKey, ...]
    managers: tuple[AccountKey, ...]
    member_count: int | None
    message_count: int
    created: datetime | None
    url: str


class Overview:
    """Describes, lists and searches channels and their members. The methods raise Unavailable."""

    def __init__(self, common: Common) -> None:
        self._table = common.table
        self._accounts = common.accounts
        self._groups = common.groups
        self._reads = common.reads

    async def describe(self, access: Access[Read]) -> ChatChannel:
        """Return a channel as the API and `--json` show it."""
        return _described(access, await self.member_count(access.channel))

    async def describe_all(self, accesses: Sequence[Access[Read]]) -> list[ChatChannel]:
        counts = await self.member_counts([each.channel for each in accesses])
        return [_described(*each) for each in zip(accesses, counts, strict=True)]

    async def member_counts(self, channels: Sequence[Channel]) -> list[int | None]:
        """Return the `member_count` of each channel, with a few reads."""
        own = [each.id for each in channels if each.has_own_members]
        counts = dict(zip(own, await self._reads.map(self._own_count, own), strict=True))
        groups = await self._groups.find_all([each.group for each in channels if each.group])
        sizes = {each.name: len(each.members) for each in groups if each.has_channel}
        return [
            None if x.is_general else counts.get(x.id, len(x.people) or sizes.get(x.group, 0))
            for x in channels
        ]

    async def _own_count(self, channel_id: str) -> int:
        return await channel_row(self._table, channel_id).get(MEMBER_COUNT, 0)

    async def member_count(self, channel: Channel) -> int | None:
        """Return the number of members, or None for `general`."""
        return (await self.member_counts([channel]))[0]

    async def members_after(self, channel: Channel, last: str, limit: int) -> list[str]:
        """Return a page of a channel's members whose names sort after `last`, which can be any string."""
        last = last[:100]
        if channel.is_general:
            return await self._accounts.find_names("", limit, last)
        if channel.has_own_members:
            row = channel_row(self._table, channel.id)
            return (await row.take(MEMBERS.after(last), limit)).keys()
        names = channel.people or await group_members(self._table, channel.group)
        return [name for name in names if name > last][:limit]

    async def search(self, user: str, typed: str) -> list[Access[Read]]:
        """Return channels that a user may read and whose names contain a text, the best matches first."""
        text = ""
        with suppress(BadChannel):
            text = channel_name(typed)
        if not text:
            return []
        starting = BY_NAME.starting_with(text)
        ranges = [starting.first(_CANDIDATES), BY_NAME.first(MAX_SEARCHED_NAMES)]
        loaded = await DIRECTORY.open(self._table).load([], ranges)
        ids: dict[str, str] = {}
        for page in (loaded.page(starting), loaded.page(BY_NAME)):
            ids.update(zip(page.keys(), page.values(), strict=True))
        ids[GENERAL_NAME] = GENERAL_ID
        names = sorted((x for x in ids if text in x), key=lambda x: (not x.startswith(text), x))
        del names[_CANDIDATES:]
        found = await gather(find_access(self._table, user, ids[name]) for name in names)
        pairs = zip(names, found, strict=True)
        return [access for name, access in pairs if access and access.channel.name == name]


def _described(access: Access[Read], member_count: int | None) -> ChatChannel:
    channel = access.channel
    return ChatChannel(
        id=channel.id,
        name=channel.name,
        topic=channel.topic,
        private=channel.is_private,
        archived=channel.is_archived,
        group=channel.group,
        people=channel.people,
        managers=channel.managers,
        member_count=member_count,
        message_count=access.count,
        created=utc_time(channel.created) if channel.created else None,
        url=channel.url(),
    )
