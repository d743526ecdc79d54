"""Exports messages, and replaces the name of a deleted account in them.

The messages of a deleted account stay. Their author becomes "NAME (former member)", which is nobody's name,
because somebody else may get NAME. An export and a deletion read every channel in which the user has been.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from itertools import chain
from typing import Any, Final

import msgspec
from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.scheduling.long_work import chunks
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import Record, Row
from penncloud.services.base.rights import SYSTEM, Read
from penncloud.services.chat.access import Access, find_access, unchecked_access
from penncloud.services.chat.channels.channels import Channels
from penncloud.services.chat.channels.lists import Lists
from penncloud.services.chat.channels.membership import drop_from_trashed, present_managers
from penncloud.services.chat.channels.thread_choices import forget_choices
from penncloud.services.chat.deletion import delete_row
from penncloud.services.chat.history import History
from penncloud.services.chat.model import (
    ANY_CHANGES,
    CHANGES,
    INFO,
    MEMBERS,
    MESSAGES,
    REPLIES,
    SENT,
    TRASHED,
    BadChannel,
    Channel,
    Message,
    by_people,
    channel_row,
)
from penncloud.services.chat.posting.attachments import Attachments, exported_path
from penncloud.services.chat.posting.typists import forget_typists
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.accounts import NoSuchAccount, find_person_account, is_person_name
from penncloud.services.identity.groups import is_same_owner
from penncloud.services.identity.profiles import former_member
from penncloud.services.identity.renamed_users import RenamedUsers
from penncloud.services.identity.rows import is_guest
from penncloud.store.table import PAGE_CELLS, Conflict, Table

_RENAMED_AT_ONCE: Final = 25


async def as_json(messages: AsyncIterator[tuple[Channel, Message]]) -> AsyncIterator[bytes]:
    """Yield the file `messages.json` of an export."""
    yield b"["
    separator = b"\n"
    async for channel, message in messages:
        fields = {
            "author": message.author,
            "sent": utc_time(message.sent),
            "text": message.text,
            "channel": channel.name or ", ".join(channel.people),
            "id": message.id,
        }
        if message.shown_as:
            fields["shown_as"] = message.shown_as
        if message.thread:
            fields["thread"] = message.thread
        if message.poll:
            fields["poll"] = message.poll
        if message.attachments:
            fields["attachments"] = list(map(exported_path, message.attachments))
        yield separator + msgspec.json.encode(fields)
        separator = b",\n"
    yield b"\n]\n"


@frozen(eq=False)
class Authorship:
    _table: Table
    _channels: Channels
    _lists: Lists
    _attachments: Attachments
    _renamed: RenamedUsers

    async def messages_of(self, author: str) -> AsyncIterator[tuple[Channel, Message]]:
        async for access in self._channels_of(author):
            async for message in access.history.everything():
                if message.author == author:
                    yield access.channel, message

    async def messages_in(self, channel: Channel) -> AsyncIterator[tuple[Channel, Message]]:
        async for message in unchecked_access(self._table, channel, SYSTEM).history.everything():
            if not message.is_deleted:
                yield channel, message

    async def forget(self, user: str, successor: str = "") -> None:
        """End a deleted user's memberships, and replace the user's name in the messages.

        The `successor` is the user that a guest becomes, and gets both.
        """
        async for channel_id in self._lists.all_ever(user):
            row = channel_row(self._table, channel_id)
            await forget_choices(row, user, successor)
            access = await find_access(self._table, SYSTEM, channel_id)
            if access is None:
                await self._forget_in_trash(channel_id, user, successor)
                continue
            channel = access.channel
            if successor:
                await self._pass_on(access, user, successor)
            await _rename_everywhere(row, user, successor or self._former(user))
            await forget_typists(self._table, channel.id)
            if user in channel.people:
                await self._channels.release(by_people(channel.people), channel.id)
                await self._leave_conversation(channel, user)
            elif channel.has_own_members:
                await self._channels.drop_member(channel, user)

    def _former(self, user: str) -> str:
        return former_member(self._renamed.username(user))

    @retry_on_conflict
    async def _forget_in_trash(self, channel_id: str, user: str, successor: str) -> None:
        row = channel_row(self._table, channel_id)
        slot, member = await row.read_many((TRASHED, MEMBERS[user]))
        if (trashed := slot.value) is None:
            return
        if successor:
            await self._lists.note_author(successor, channel_id)
        await _rename_everywhere(row, user, successor or self._former(user))
        await forget_typists(self._table, channel_id)
        await drop_from_trashed(self._table, channel_id, user)
        if member:
            trashed = replace(trashed, departed=(*trashed.departed, self._former(user)))
        if user in trashed.channel.managers:
            managers = await present_managers(self._table, trashed.channel)
            trashed = replace(trashed, channel=replace(trashed.channel, managers=managers))
        await row.mutate(slot.replace(trashed))

    async def forget_departed(self, channel_id: str, since: float) -> None:
        """Anonymize in a channel the accounts that were deleted after `since` without a call of `forget`."""
        row = channel_row(self._table, channel_id)
        for name in await _people_in(row):
            if not await self._lists.has_been_in(name, channel_id):
                account = await find_person_account(self._table, name)
                if account is None or account.created >= int(since):
                    await _rename_everywhere(row, name, former_member(name))

    async def adopt_copy(self, channel_id: str, saved: Table) -> set[str]:
        """Replace the names of deleted accounts in a channel from a backup. Return the other names."""
        row, remaining = channel_row(self._table, channel_id), set()
        for name in await _people_in(row):
            if await is_same_owner(self._table, saved, name):
                await self._lists.note_author(name, channel_id)
                remaining.add(name)
            else:
                await _rename_everywhere(row, name, former_member(name))
        return remaining

    async def lacks_messages(self, saved: Authorship, author: str) -> bool:
        """Return whether a backup has messages of an author that are gone."""
        async for access in saved._channels_of(author):
            own = [x.id async for x in access.history.everything() if x.author == author]
            history = History(channel_row(self._table, access.channel.id))
            for ids in chunks(own, PAGE_CELLS):
                if sum(not each.is_deleted for each in await history.get_many(ids)) < len(ids):
                    return True
        return False

    async def _pass_on(self, access: Access[Read], guest: str, user: str) -> None:
        await self._lists.note_author(user, access.channel.id)
        if own := await find_access(self._table, guest, access.channel.id):
            with suppress(
                BadChannel, NoSuchAccount
            ):  # The user's list is full, or the user is gone.
                await self._channels.add(access, [user], notifies=False)
                level = (await self._lists.get(own)).level
                await self._lists.set_level(unchecked_access(self._table, own.channel, user), level)

    async def _channels_of(self, user: str) -> AsyncIterator[Access[Read]]:
        async for channel_id in self._lists.all_ever(user):
            if access := await find_access(self._table, SYSTEM, channel_id):
                yield access

    @retry_on_conflict
    async def _leave_conversation(self, channel: Channel, user: str) -> None:
        """Remove the user from a conversation. Delete it if no member is left."""
        row = channel_row(self._table, channel.id)
        info = await row.read(INFO)
        if info.value is None:
            return
        people = tuple(self._former(x) if x == user else x for x in info.value.people)
        if all(each.endswith(former_member("")) for each in people):
            await self._attachments.delete_all(channel.id)
            await delete_row(row, last=INFO)
        else:
            await row.put_if_version(INFO, info.version, replace(info.value, people=people))


async def _people_in(row: Row) -> list[str]:
    names = set(await row.keys(MEMBERS))
    async for message in History(row).everything():
        names.update((message.author, message.pinned_by), *message.reactions.values())
    return sorted(filter(is_person_name, names))


async def _rename_everywhere(row: Row, user: str, new: str) -> None:
    has_changed = False
    for pages in (row.pages(MESSAGES), row.pages(REPLIES)):
        async for page in pages:
            named = [each for each in page if _names(each.value, user)]
            for batch in chunks(named, _RENAMED_AT_ONCE):
                await _rename(row, batch, user, new)
                has_changed = True
    if has_changed:
        await row.mutate([CHANGES.append(ANY_CHANGES)])
    await row.delete_all(SENT.under(user))


async def _rename(row: Row, messages: Sequence[Record[Any, Message]], user: str, new: str) -> None:
    try:
        await row.mutate(
            [step for x in messages for step in x.replace(_without(x.value, user, new))]
        )
    except Conflict:
        for each in messages:
            await row.update(each.column, lambda x: x and _without(x, user, new))


def _names(message: Message, user: str) -> bool:
    """Return whether a message refers to a user: a fast test of whether `_without` would change it."""
    named = message.author, message.pinned_by, *message.mentions, *message.quoted, *message.repliers
    return user in named or user in chain.from_iterable(message.reactions.values())


def _without(message: Message, user: str, new: str) -> Message:
    """Replace a user in a message by `new`, which is a `former_member` or the user that a guest becomes."""
    successor = new if is_person_name(new) else ""

    def renamed(name: str) -> str:
        return new if name == user else name

    def mentioned(names: tuple[str, ...]) -> tuple[str, ...]:
        if successor:
            return tuple(dict.fromkeys(map(renamed, names)))
        # Nobody else gets the name of a guest, which would be shown as it is stored.
        return tuple(each for each in names if each != user or is_guest(each))

    return replace(
        message,
        author=renamed(message.author),
        pinned_by=renamed(message.pinned_by),
        text=message.text.replace(f"@{user}", f"@{successor}") if successor else message.text,
        mentions=mentioned(message.mentions),
        quoted=mentioned(message.quoted),
        repliers=tuple(map(renamed, message.repliers)),
        reactions={emoji: tuple(map(renamed, users)) for emoji, users in message.reactions.items()},
    )
