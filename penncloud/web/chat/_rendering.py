"""Messages as HTML. It is the same for all readers, so a frontend renders a change once."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import UTC
from typing import Any, Final

from penncloud.platform.long_work import paced
from penncloud.services.chat.model import Channel, Message
from penncloud.services.identity.profiles import Persons
from penncloud.web.core.context import WebContext
from penncloud.web.core.time_zones import reader_zone

# As in chat/message.html
_NAMED_PER_REACTION: Final = 10
_SHOWN_REPLIERS: Final = 3


async def people_of(context: WebContext, messages: Sequence[Message]) -> Persons:
    """Return everybody whom the messages show, with one read."""
    return await context.cloud.people.get_many(name for each in messages for name in _names(each))


async def rendered(context: WebContext, channel: Channel, messages: Sequence[Message]) -> list[str]:
    """Return the HTML of each message. It is "" for one that is gone."""
    people = await people_of(context, messages)
    macros: Any = context.templates.get_template("chat/message.html").module

    def render(message: Message) -> str:
        # Scripts show the times in each reader's zone.
        token = reader_zone.set(UTC)
        try:
            return "" if message.is_gone else str(macros.message(channel, message, people))
        finally:
            reader_zone.reset(token)

    return [render(each) async for each in paced(context.environment, messages)]


def _names(message: Message) -> Iterator[str]:
    yield from (message.author, message.pinned_by, *message.mentions)
    yield from message.repliers[-_SHOWN_REPLIERS:]
    for users in message.reactions.values():
        yield from users[:_NAMED_PER_REACTION]
