"""Notifies the users whom a message concerns, and withdraws notifications after an edit or deletion.

A mutation of a message that may concern somebody appends a *mark* to the channel's row. The process then
handles the mark in the background, so the author waits for no recipient. A job handles the marks with many
recipients, and those that a crash has left. Other messages have no mark, and cost nothing here.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

from twisted.internet.defer import Deferred
from twisted.logger import Logger

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import TaskPool
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.notifications import Kind, Notification
from penncloud.services.base.records import HEX, json_of
from penncloud.services.base.rights import SYSTEM, Read
from penncloud.services.chat.access import Access, find_access, members_among, readers_among
from penncloud.services.chat.channels.channels import Channels
from penncloud.services.chat.channels.lists import Lists
from penncloud.services.chat.channels.membership import followers
from penncloud.services.chat.channels.notifications import (
    ALL_MESSAGES,
    DIRECT,
    EDITED,
    MENTION,
    REPLY,
    excerpt,
)
from penncloud.services.chat.channels.thread_choices import ThreadChoices, participants
from penncloud.services.chat.channels.threads import Position
from penncloud.services.chat.model import (
    CHANNEL_ROWS,
    Channel,
    Message,
    channel_row,
    notification_prefix,
    posted_id,
)
from penncloud.services.chat.text.markup import EVERYBODY
from penncloud.services.common import Common
from penncloud.services.cooperation import MeetingLinks
from penncloud.services.identity.accounts import is_person_name
from penncloud.store.table import Unavailable

NOTIFYING: Final = JobKind(
    "chat-notifications",
    "Notifies the users whom the messages of a channel concern.",
    delay_s=180.0,
)
# A message for more users, or while more are being handled in this process, is left to the job.
MAX_AT_ONCE: Final = 20
_MAX_RUNNING: Final = 100
_USERS_AT_ONCE: Final = 16


class Mark(Stored, frozen=True, omit_defaults=True):
    """A record that a message's notifications still have to be handled.

    changed: the id of an edited or deleted message. If empty, the message is new, and the mark's
        version is its own id.
    mentions: the mentions that the changed message had before.
    """

    thread: str = ""
    changed: str = ""
    mentions: tuple[str, ...] = ()


MARKS: Final = CHANNEL_ROWS.columns(
    "notify/VERSION",
    json_of(Mark),
    "the notifications about a message are not complete yet",
    key=HEX,
)


def mark_of_post(channel: Channel, message: Message, thread: str) -> Mark | None:
    concerns_somebody = thread or message.mentions or channel.is_direct or channel.is_followed
    return Mark(thread) if concerns_somebody else None


def mark_of_change(channel: Channel, old: Message, new: Message) -> Mark | None:
    if old.copied_from:  # The notifications are about its reply.
        return None
    if new.is_deleted:
        is_needed = mark_of_post(channel, old, old.thread) is not None
    else:
        is_needed = set(old.mentions) != set(new.mentions)
    return Mark(old.thread, old.id, old.mentions) if is_needed else None


class Notifier:
    """Sends and withdraws the notifications for chat messages. The methods raise Unavailable."""

    _log = Logger()

    def __init__(self, common: Common, channels: Channels, lists: Lists) -> None:
        self._common = common
        self._table = common.table
        self._channels = channels
        self._lists = lists
        self._choices = ThreadChoices(common.table, lists)
        self._running = 0

    async def start(self, access: Access[Read], version: int, mark: Mark) -> None:
        """Start processing, in the background, the notifications for a message just posted or changed.

        `mark` is the pending record that the mutation with `version` has appended.
        """
        if self._running < _MAX_RUNNING:
            self._running += 1
            Deferred.fromCoroutine(self._handle_soon(access, version, mark))
        else:
            with suppress(Unavailable):
                await self._common.jobs.schedule(NOTIFYING, access.channel.id)

    async def handle_marks(self, channel_id: str) -> None:
        """Run the `NOTIFYING` job: process a channel's messages whose notifications are still pending."""
        if access := await find_access(self._table, SYSTEM, channel_id):
            async for mark in channel_row(self._table, channel_id).scan(MARKS):
                await self._handle(access, mark.key, mark.value, is_job=True)

    async def _handle_soon(self, access: Access[Read], version: int, mark: Mark) -> None:
        try:
            await self._handle(access, version, mark, is_job=False)
        except PennCloudError as error:
            self._log.warn("notifications are left to their job: {error}", error=str(error))
        finally:
            self._running -= 1

    async def _handle(
        self, access: Access[Read], version: int, mark: Mark, *, is_job: bool
    ) -> None:
        channel, message_id = access.channel, mark.changed or posted_id(version, mark.thread)
        ids = [message_id, *filter(None, [mark.thread])]
        found = {each.id: each for each in await access.history.get_many(ids)}
        message, root = found.get(message_id), found.get(mark.thread)
        if message is not None and message.is_deleted:
            message = None
        before = await self._mentioned(channel, mark.mentions)
        now = await self._mentioned(channel, message.mentions) if message else set()
        choices = await self._choices_after(channel, mark, message)
        left = {user for user, follows in choices.items() if not follows}
        if message is None:
            added = {}
            withdrawn = before | left | set(await self._others(channel, mark.thread, root, choices))
        elif mark.changed:
            added = dict.fromkeys(now - before, MENTION)
            withdrawn = (
                before - now - set(await self._others_in(channel, mark.thread, root, choices))
            )
        else:
            added = await self._others_in(channel, mark.thread, root, choices)
            added |= dict.fromkeys(now, MENTION)
            if message.has_copy:
                added = await self._others(channel, "", None, {}) | added
            withdrawn = set()
        if not is_job and len(added) + len(withdrawn) > MAX_AT_ONCE:
            await self._common.jobs.schedule(NOTIFYING, channel.id)
            return
        key = notification_prefix(channel.id) + message_id
        pool = TaskPool(_USERS_AT_ONCE)
        for user in filter(is_person_name, sorted(withdrawn)):
            await pool.start(self._common.notifications.withdraw, user, key)
        if message is not None and added:
            # Who runs a bot is not the author of its messages.
            author = "" if message.shown_as else message.author
            people = await self._common.people.get_many([author, *message.shown_mentions])
            name = message.shown_as or people[author].label
            key += EDITED if mark.changed else ""
            text, url = excerpt(message, people), channel.url(message.id)
            users = [each for each in added if is_person_name(each) and each != author]
            for user in await readers_among(self._table, channel, users):
                title = _title(added[user], channel, name)
                notification = Notification(
                    key=key, kind=added[user].name, title=title, text=text, url=url, actor=author
                )
                if message.thread and added[user] != ALL_MESSAGES and user not in left:
                    await pool.start(self._list_and_notify, user, channel, message, notification)
                else:
                    await pool.start(self._notify, user, channel, message, notification)
        if message is not None and not (mark.changed or message.shown_as):
            step = self._follow_own if mark.thread else self._ring_for_link
            await pool.start(step, channel, message)
        await pool.finish()
        await channel_row(self._table, channel.id).delete(MARKS[version])

    async def _ring_for_link(self, channel: Channel, message: Message) -> None:
        """Ring the other person of a conversation of two, if a message has a link to the meeting service."""
        if len(channel.people) != 2 or "://" not in message.text:
            return
        service = (await self._common.settings.stored()).meeting_service
        if service and service in message.text:
            callee = next(each for each in channel.people if each != message.author)
            url = channel.url(message.id)
            for each in self._common.all_offered(MeetingLinks):
                await each.link_posted(
                    message.author, callee, channel.id, url=url, sent=message.sent
                )

    async def _choices_after(
        self, channel: Channel, mark: Mark, message: Message | None
    ) -> Mapping[str, bool]:
        """Return who follows a message's thread by choice, and who has left it. A new reply can end that."""
        choices = await self._choices.of(channel.id, mark.thread) if mark.thread else {}
        if message is not None and not mark.changed:
            for user in _involved(message):
                if choices.get(user) is False:
                    await self._choices.rejoin(channel.id, mark.thread, user)
                    choices[user] = True
        return choices

    async def _mentioned(self, channel: Channel, mentions: Sequence[str]) -> set[str]:
        """Expand a message's mentions of users, groups and everybody to the users they stand for."""
        users = set(mentions) - EVERYBODY
        for group in await self._common.groups.find_all(sorted(users)) if users else ():
            users = (users - {group.name}) | set(group.members)
        if words := EVERYBODY.intersection(mentions):
            members = {each async for each in self._channels.members(channel)}
            users |= (
                members & await self._common.presence.online() if words == {"here"} else members
            )
        return users

    async def _others(
        self, channel: Channel, thread: str, root: Message | None, choices: Mapping[str, bool]
    ) -> dict[str, Kind]:
        """Return the users to notify of a message although it does not mention them, with the reason."""
        if not thread:
            users = channel.people or await followers(self._table, channel)
            return dict.fromkeys(users, DIRECT if channel.is_direct else ALL_MESSAGES)
        following = [*(participants(root) if root else ()), *choices]
        kinds = dict.fromkeys(channel.people, DIRECT) | dict.fromkeys(following, REPLY)
        return {user: kind for user, kind in kinds.items() if choices.get(user, True)}

    async def _others_in(
        self, channel: Channel, thread: str, root: Message | None, choices: Mapping[str, bool]
    ) -> dict[str, Kind]:
        """Return the `_others` without those who have left a public channel, and can still read it."""
        others = await self._others(channel, thread, root, choices)
        if not thread or channel.is_private:
            return others
        members = await members_among(self._table, channel, list(others))
        return {user: others[user] for user in members}

    async def _follow_own(self, channel: Channel, reply: Message) -> None:
        if is_person_name(reply.author):
            await self._lists.threads.follow(
                reply.author, channel.id, Position(reply.id, reply.sent)
            )
            await self._lists.threads.mark_read(reply.author, channel.id, reply.id)

    async def _list_and_notify(
        self, user: str, channel: Channel, reply: Message, notification: Notification
    ) -> None:
        await self._lists.threads.follow(user, channel.id, Position(_id_before(reply)))
        await self._notify(user, channel, reply, notification)

    async def _notify(
        self, user: str, channel: Channel, message: Message, notification: Notification
    ) -> None:
        level = await self._lists.level_for_message(user, channel, message.id)
        is_personal = notification.kind in (MENTION.name, REPLY.name)
        if level == "all" or (level == "mentions" and is_personal):
            await self._common.notifications.add(user, notification)
        elif message.thread and notification.kind == MENTION.name:
            # Replies are not counted, so nothing else would mark the muted channel.
            access = await find_access(self._table, user, channel.id)
            if access is not None:
                await self._lists.count_as_unread(access)


def _involved(reply: Message) -> set[str]:
    """Return the users whom a reply brings back to its thread: its author, and those that it names."""
    return set(reply.mentions) if reply.shown_as else {reply.author, *reply.mentions}


def _id_before(reply: Message) -> str:
    """Return a read position just before a reply, so that the reply is the first unread one."""
    own = reply.id.rpartition("-")[2]
    return posted_id(int(own[:16], 16) - ("." not in own), reply.thread)


def _title(kind: Kind, channel: Channel, name: str) -> str:
    if not channel.is_direct:
        if kind == MENTION:
            return tr("{name} mentioned you in #{channel}", name=name, channel=channel.name)
        if kind == REPLY:
            return tr("{name} replied in #{channel}", name=name, channel=channel.name)
        return tr("{name} in #{channel}", name=name, channel=channel.name)
    if len(channel.people) > 2:
        if kind == MENTION:
            return tr("{name} mentioned you in a conversation", name=name)
        if kind == REPLY:
            return tr("{name} replied in a conversation", name=name)
        return tr("{name} in a conversation", name=name)
    if kind == MENTION:
        return tr("{name} mentioned you", name=name)
    return tr("{name} replied", name=name) if kind == REPLY else name
