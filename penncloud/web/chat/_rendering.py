"""Renders chat messages as HTML.

The HTML is the same for all readers of a locale, so a frontend renders it only once.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any, Final

import msgspec
from jinja2 import Environment as Templates
from markupsafe import Markup, escape

from penncloud.platform.cache import Cache
from penncloud.platform.i18n import trc
from penncloud.platform.i18n.formats import date_text
from penncloud.platform.scheduling.long_work import Pace
from penncloud.platform.stored import decode_json
from penncloud.services.chat.model import Channel, Message
from penncloud.services.identity.profiles import DIRECTORY_ROW, Person, Persons
from penncloud.store.table import Subscription
from penncloud.web.core.context import WebContext
from penncloud.web.core.time_zones import reader_zone

# As in chat/message.html
_NAMED_PER_REACTION: Final = 10
_SHOWN_REPLIERS: Final = 3
# A message continues the one before it if the same author writes it within this time.
_CONTINUED_S: Final = 300
_PEOPLE_BYTES: Final = 2 * 1024 * 1024
_NEW: Final = trc("unread messages", "New")


class WatchedPeople:
    """A cache of profiles for live updates, which would otherwise read the people directory for each message.

    A changed name appears once the directory's watch reports it. No permission depends on this cache.
    """

    def __init__(self, context: WebContext) -> None:
        self._context = context
        self._known: Cache[str, Person] = Cache("chat_people", _PEOPLE_BYTES)
        self._users = 0
        self._watch: Subscription | None = None
        self._version: object = None  # None while the directory is not watched

    def acquire(self) -> None:
        """Start watching the people directory. Each call must be matched by a call to `release`."""
        self._users += 1
        if self._watch is None:
            self._watch = DIRECTORY_ROW.open(self._context.table).watch(self._changed)

    def release(self) -> None:
        self._users -= 1
        if self._watch is not None and not self._users:
            self._watch.stop()
            self._watch = self._version = None

    def _changed(self, version: int) -> None:
        self._version = object()

    async def of(self, messages: Sequence[Message]) -> Persons:
        """Return the profiles of everybody in the messages, like `people_of` but cached."""
        version, names = self._version, [name for each in messages for name in _names(each)]
        people = Persons({x: person for x in names if (person := self._known.get(x, version))})
        if missing := [name for name in names if name not in people]:
            for name, person in (await self._context.cloud.people.get_many(missing)).items():
                people[name] = person
                if version is not None:
                    self._known.put(name, person, version)
        return people


async def people_of(context: WebContext, messages: Sequence[Message]) -> Persons:
    """Return the profiles of everybody who appears in the messages, in one read."""
    return await context.cloud.people.get_many(name for each in messages for name in _names(each))


async def rendered_for_author(
    context: WebContext, channel: Channel, message: Message, author: Person
) -> str:
    """Render one message whose author's profile is known.

    This needs no read unless the message shows other people.
    """
    people = Persons({author.name: author}) if _names(message) == [author.name] else None
    return (await rendered(context, channel, [message], people))[0]


async def rendered(
    context: WebContext,
    channel: Channel,
    messages: Sequence[Message],
    people: Persons | None = None,
) -> list[str]:
    """Return the HTML of each message, or "" for a message that is gone."""
    if people is None:
        people = await people_of(context, messages)
    pieces: list[str] = []
    pace = Pace(context.environment)
    for message in messages:
        if pieces:
            await pace.step()
        # Scripts show the times in each reader's zone.
        token = reader_zone.set(UTC)
        try:
            pieces.append("" if message.is_gone else _html(context, channel, message, people))
        finally:
            reader_zone.reset(token)
    return pieces


def rendered_list(
    context: WebContext,
    channel: Channel,
    messages: Sequence[Message],
    people: Persons,
    first_unread: str = "",
) -> Markup:
    """Render consecutive messages, with a divider before each day and before the first unread message."""
    lines: list[str] = []
    before, last_day, zone = None, None, reader_zone.get()
    for each in messages:
        day = datetime.fromtimestamp(each.sent, zone).date()
        if day != last_day:
            lines.append(
                f'<h2 class="separator">{escape(date_text(day, "yMMMMEEEEd") or day)}</h2>'
            )
            before = None
        if each.id == first_unread:
            lines.append(f'<p class="separator new-line">{escape(_NEW)}</p>')
            before = None
        follows = before is not None and _continues(before, each)
        lines.append(_html(context, channel, each, people, follows=follows))
        before, last_day = each, day
    return Markup("\n".join([*lines, ""]))


def _continues(before: Message, message: Message) -> bool:
    return (
        (before.author, before.shown_as) == (message.author, message.shown_as)
        and message.sent - before.sent < _CONTINUED_S
        and not (message.pinned_by or message.is_deleted)
        and before.thread == message.thread
    )


def _html(
    context: WebContext,
    channel: Channel,
    message: Message,
    people: Persons,
    *,
    follows: bool = False,
) -> str:
    cached: Any = context.templates.globals["cached"]
    # A message has dictionaries, so it cannot be a key itself.
    encoded, shown = msgspec.json.encode(message), map(people.__getitem__, _names(message))
    html: str = cached(_render, context.templates, channel.id, encoded, follows, *shown)
    return html


def _render(
    templates: Templates, channel_id: str, encoded: bytes, follows: bool, *shown: Person
) -> str:
    macros: Any = templates.get_template("chat/message.html").module
    message, people = decode_json(encoded, Message), Persons({each.name: each for each in shown})
    return str(macros.message(Channel(channel_id), message, people, follows))


def _names(message: Message) -> list[str]:
    names = [message.author, *message.shown_mentions, *message.repliers[-_SHOWN_REPLIERS:]]
    if message.pinned_by:
        names.append(message.pinned_by)
    for users in message.reactions.values():
        names += users[:_NAMED_PER_REACTION]
    return names
