"""The frame around all chat pages: the user's channel list and the channel header."""

from __future__ import annotations

import sys
from typing import Any

import msgspec

from penncloud.platform.i18n import tr, translate
from penncloud.services.base.concurrency import both
from penncloud.services.base.rights import Read
from penncloud.services.chat.access import Access
from penncloud.services.chat.channels.lists import Level, Listed
from penncloud.services.chat.model import Channel
from penncloud.services.formats.collation import name_order
from penncloud.services.formats.folding import fold
from penncloud.services.identity.profiles import Person, Persons
from penncloud.web.chat._timeline import form_values, timeline_values
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest


class Title(msgspec.Struct, frozen=True):
    """A channel's title for one user. A direct conversation is titled with the names of the `others`."""

    channel: Channel
    others: tuple[Person, ...]
    is_own: bool  # the user's conversation without anybody else

    @classmethod
    def of(cls, channel: Channel, user: str, people: Persons) -> Title:
        names = [name for name in channel.people if name != user] or channel.people
        return cls(channel, tuple(people[name] for name in names), channel.people == (user,))

    @property
    def text(self) -> str:
        names = ", ".join(each.label for each in self.others)
        return (
            translate(tr("{name} (you)", name=names)) if self.is_own else names or self.channel.name
        )


class Header(msgspec.Struct, frozen=True):
    """The header of the open channel.

    `member_count` is None for `general`. `has_guests` is set only for the channel of a group.
    """

    title: Title
    is_member: bool
    level: Level
    member_count: int | None
    may_unarchive: bool
    has_guests: bool


async def frame_values(
    context: WebContext, request: WebRequest, access: Access[Read] | None = None
) -> dict[str, Any]:
    """Return the template values for the layout around every chat page, `chat/frame.html`.

    With a channel, they include those for its header.
    """
    return await _stored_values(context, request, access) | await setting_values(context)


async def setting_values(context: WebContext) -> dict[str, Any]:
    """Return the template values that depend on the cloud's settings.

    Outside a `RowCache`, they need no read.
    """
    return {"has_meetings": await context.cloud.meetings.is_offered()}


async def _stored_values(
    context: WebContext, request: WebRequest, access: Access[Read] | None
) -> dict[str, Any]:
    chat, user = context.cloud.chat, request.login.name
    current = access.channel.id if access else ""
    listed = await chat.lists.of(user)
    shown = [each for each in listed if each.is_shown or each.channel.id == current]
    channels = [each.channel for each in shown] + ([access.channel] if access else [])
    people = await context.cloud.people.get_many(x for each in channels for x in each.people)
    sidebar = [(Title.of(each.channel, user, people), each) for each in shown]
    order = name_order(fold)
    sidebar.sort(key=lambda x: (not x[0].channel.is_general, bool(x[0].others), order(x[0].text)))
    header = None
    if access is not None:
        own = next((each for each in shown if each.channel.id == current), None)
        header = Header(
            title=Title.of(access.channel, user, people),
            is_member=access.is_member,
            level=(own or await chat.lists.get(access)).level,
            member_count=await chat.overview.member_count(access.channel),
            may_unarchive=access.channel.is_archived and await access.may_manage(),
            has_guests=bool(access.channel.group and await chat.channels.guests(access.channel)),
        )
    return {
        "sidebar": _sidebar_html(context, sidebar, current),
        "header": header,
        "current_id": current,
        "is_place": request.method != b"POST",  # whether chat can open at this address next time
    }


def _sidebar_html(context: WebContext, sidebar: list[tuple[Title, Listed]], current: str) -> str:
    parts: Any = context.templates.get_template("chat/channel_parts.html").module
    cached: Any = context.templates.globals["cached"]
    channel_links: list[str] = []
    direct_links: list[str] = []
    for title, each in sidebar:
        link = cached(
            parts.channel_link, title, each.unread, each.level, each.channel.id == current
        )
        (direct_links if title.others else channel_links).append(link)
    html: str = parts.channel_list(channel_links, direct_links)
    return html


async def channel_values(
    context: WebContext, request: WebRequest, access: Access[Read]
) -> dict[str, Any]:
    """Load the template values for a channel's page: the surrounding layout and the messages.

    They are for `channel_page`, and do not include the `setting_values`.
    """
    frame, timeline = await both(
        _stored_values(context, request, access), timeline_values(context, request, access)
    )
    return {"access": access, "channel": access.channel, **frame, **timeline}


def size_of_values(values: dict[str, Any]) -> int:
    """Estimate the memory size of the result of `channel_values`, in bytes."""
    windows = filter(None, (values["window"], values["panel"]))
    parts = [values["sidebar"]]
    for each in windows:
        parts += [each.html, msgspec.json.encode(each.messages)]
    return 2 * sum(map(sys.getsizeof, parts))


def channel_page(context: WebContext, request: WebRequest, values: dict[str, Any]) -> bytes:
    """Render the page of a channel. Additional `values` override the `form_values`."""
    values = form_values(context, values["access"]) | values
    return context.page(request, "chat/channel.html", **values)
