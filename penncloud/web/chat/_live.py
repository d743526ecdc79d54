"""The live updates of chat: the topics `channel:ID`, `typing:ID`, `channels` and `channels:statuses`."""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from typing import Any

import msgspec
from attrs import field, frozen

from penncloud.platform.i18n import Locale, reader_locale, speaking
from penncloud.services.base.rights import Read
from penncloud.services.chat.access import Access, access_stamp, find_access
from penncloud.services.chat.channels.unread import UnreadCounts, UserCounts
from penncloud.services.chat.history import Changes, History, Post
from penncloud.services.chat.model import Channel, Message, NoSuchChannel, is_channel_id
from penncloud.services.chat.posting.typists import TYPING_ROWS
from penncloud.services.identity.group_changes import AccessStamp
from penncloud.services.identity.logins.sessions import Session
from penncloud.services.identity.profiles import Persons
from penncloud.web.chat._general_topic import GeneralTopic
from penncloud.web.chat._rendering import WatchedPeople, rendered
from penncloud.web.chat._statuses import StatusFeed
from penncloud.web.core.application import Application, json_response
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.request import WebRequest
from penncloud.web.core.topics import (
    AnnouncedFeed,
    Batch,
    Event,
    Feed,
    FullyStampedFeed,
    SelfWatchingFeed,
)


async def _event_data(
    context: WebContext,
    channel: Channel,
    after: str,
    changes: Changes,
    people: Persons | None = None,
) -> dict[str, Any]:
    messages = [*changes.new, *changes.changed]
    pieces = await rendered(context, channel, messages, people)
    items = [
        {
            "id": each.id,
            "thread": each.thread,
            "author": each.author,
            "client_id": each.client_id,
            "is_new": number < len(changes.new),
            "html": pieces[number],
        }
        for number, each in enumerate(messages)
    ]
    return {"after": after, "cursor": changes.cursor, "reset": changes.is_reset, "messages": items}


@frozen
class _ChannelFeed(SelfWatchingFeed, FullyStampedFeed, AnnouncedFeed):
    """Produces the live update events for a chat channel's changes, rendered once per locale.

    When permissions may have changed, each listener's access is rechecked.
    """

    context: WebContext = field(eq=False)
    channel: Channel
    history: History = field(eq=False)
    people: WatchedPeople = field(eq=False)
    locale: Locale = field(factory=reader_locale.get)

    @property
    def rows(self) -> tuple[bytes, ...]:
        return (self.channel.row,)

    def start(self, changed: Callable[[], None]) -> Callable[[], None]:
        self.people.acquire()
        return self.people.release

    async def read(self, cursor: str, version: int) -> Batch:
        if cursor:
            return await self._batch(cursor, await self.history.changes(cursor))
        return await self._batch(cursor, Changes(await self.history.position()))

    async def prepare(self, draft: Message) -> None:
        people = await self.people.of([draft])
        with speaking(self.locale):
            message_html: Any = self.context.templates.filters["message_html"]
            message_html(draft, people)

    async def read_announced(self, cursor: str, change: Post) -> Batch | None:
        changes = change.changes(cursor)
        return None if changes is None else await self._batch(cursor, changes)

    async def _batch(self, cursor: str, changes: Changes) -> Batch:
        channel, stamp = self.channel, AccessStamp(changes.stamp)
        if channel.group or not changes.stamp:
            stamp = await access_stamp(self.context.table, channel.id, channel.group)
        people = await self.people.of([*changes.new, *changes.changed])
        with speaking(self.locale):
            data = await _event_data(self.context, channel, cursor, changes, people)
        events = [] if changes.cursor == cursor else [Event(changes.cursor, data)]
        return Batch(events, changes.more, stamp)


@frozen
class _TypingFeed(FullyStampedFeed):
    """The feed of who is typing in a channel. The data is {"typing": [{"name", "label", "at"}]}."""

    context: WebContext = field(eq=False)
    channel: Channel

    @property
    def rows(self) -> tuple[bytes]:
        return (TYPING_ROWS.row(self.channel.id),)

    async def read(self, cursor: str, version: int) -> Batch:
        cloud, channel = self.context.cloud, self.channel
        typists = await cloud.chat.typing.typists(channel.id)
        position = _digest(typists)
        stamp = await access_stamp(cloud.table, channel.id, channel.group)
        if not typists or position == cursor:
            return Batch([], stamp=stamp)
        people = await cloud.people.get_many(each.name for each in typists)
        items = [{"name": x.name, "label": people[x.name].label, "at": x.at} for x in typists]
        return Batch([Event(position, {"typing": items})], stamp=stamp)


@frozen
class _ChannelTopic:
    context: WebContext
    make_feed: Callable[[Access[Read]], Feed]

    async def feed(self, session: Session, parameter: str) -> Feed | None:
        if not is_channel_id(parameter):
            return None
        access = await find_access(self.context.table, session.name, parameter)
        return None if access is None else self.make_feed(access)


@frozen
class _ListFeed(SelfWatchingFeed, FullyStampedFeed):
    """Produces live update events for a user's list of chat channels and their unread counts.

    The data is {"channels": {ID: {"unread": N}}, "version": TEXT}.
    """

    unread: UnreadCounts
    user: str
    by_user: dict[str, UserCounts] = field(eq=False)  # of this process

    def start(self, changed: Callable[[], None]) -> Callable[[], None]:
        self.by_user[self.user] = self.unread.follow(self.user, changed)
        return lambda: self.by_user.pop(self.user).stop()

    async def read(self, cursor: str, version: int) -> Batch:
        counts = self.by_user[self.user].counts
        if counts is None:
            return Batch([])
        channels = {channel: {"unread": unread} for channel, unread in counts.unread.items()}
        data = {"channels": channels, "version": counts.version}
        position = _digest(data)
        return Batch([] if position == cursor else [Event(position, data)])


@frozen
class _ListTopic:
    unread: UnreadCounts
    statuses: StatusFeed
    by_user: dict[str, UserCounts] = field(factory=dict)

    async def feed(self, session: Session, parameter: str) -> Feed | None:
        if parameter == "statuses":
            return None if session.is_guest else self.statuses
        return None if parameter else _ListFeed(self.unread, session.name, self.by_user)


class _Routes(Pages):
    async def changes(self, request: WebRequest, channel: str) -> bytes:
        """Return a channel's changes since the cursor `after`, in the format of a live event."""
        chat, after = self._cloud.chat, request.query.text("after", "")
        access = await chat.channels.open(request.login.name, channel)
        changes = await access.history.changes(after)
        data = await _event_data(self._context, access.channel, after, changes)
        return json_response(request, data | {"more": changes.more})

    async def typing(self, request: WebRequest, channel: str) -> bytes:
        chat = self._cloud.chat
        await chat.typing.report(await chat.channels.open(request.login.name, channel))
        return json_response(request, {})


def _digest(value: object) -> str:
    return hashlib.sha256(msgspec.json.encode(value)).hexdigest()[:12]


def mount(app: Application, context: WebContext) -> None:
    people = WatchedPeople(context)
    context.events.add(
        "channel",
        _ChannelTopic(context, lambda x: _ChannelFeed(context, x.channel, x.history, people)),
        guests=True,
    )
    context.events.add(
        "typing", _ChannelTopic(context, lambda x: _TypingFeed(context, x.channel)), guests=True
    )
    chat = context.cloud.chat
    chat.messages.post_listeners.append(context.events.feeds)
    context.events.add("channels", _ListTopic(chat.unread, StatusFeed(chat.statuses)), guests=True)
    context.events.add("chat", GeneralTopic(context.table))
    routes = _Routes(context)
    app.route("/chat/c/<channel>/changes", errors={NoSuchChannel: 404}, guests=True)(routes.changes)
    app.route(
        "/chat/c/<channel>/typing", methods=["POST"], errors={NoSuchChannel: 404}, guests=True
    )(routes.typing)
