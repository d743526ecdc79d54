"""Stores the public link of a calendar. See `identity.links` for its rules.

The link is in the properties of its calendar, and its URL names the owner. So it ends with the calendar.
A group's link without a creator depends on all managers until one of them saves it.
"""

from __future__ import annotations

from collections.abc import Collection as Names
from typing import Annotated, Final, Literal

import msgspec
from attrs import frozen

from penncloud.platform.stored import Stored, decode_json
from penncloud.services.base.concurrency import gather
from penncloud.services.base.records import UNKNOWN, Identity
from penncloud.services.base.strictness import ranked
from penncloud.services.calendars.cells import LINK_ROW, LINKS
from penncloud.services.calendars.view import LINK, LINK_RIGHT
from penncloud.services.collections.collections import Collection
from penncloud.services.identity.accounts import find_account
from penncloud.services.identity.links.kinds import LinkKind, is_manager
from penncloud.services.identity.links.link import Linked, PublicLink
from penncloud.services.identity.rows import Group
from penncloud.store.table import Table

LinkRight = Literal["busy", "read"]
LINK_PATH: Final = "/public/calendars/"
# Keys of `Collection.properties`, beside `LINK` and `LINK_RIGHT`.
LINK_MAKER: Final = "link-maker"  # `Maker` as JSON
_PAUSED: Final = "link-paused"  # the token of the link, while that is paused
_WIDENED: Final = "link-opened"  # begins with `PublicLink.widened`
_EXPIRES: Final = "link-expires"
_PROPERTIES: Final = LINK, LINK_RIGHT, LINK_MAKER, _PAUSED, _WIDENED, _EXPIRES


class CalendarLink(PublicLink, frozen=True):
    """A calendar's public link. It has no password, because apps fetch its feed unattended."""

    right: Annotated[LinkRight, ranked("read", "busy")] = "busy"


class Maker(Stored, frozen=True, omit_defaults=True):
    """The stored form of a link's creator and its `opened_by`."""

    name: Identity
    made: float
    secret: str  # It counts only for the link with this token.
    opened_by: tuple[Identity, float] | None = None
    also_opened_by: tuple[tuple[Identity, float], ...] = ()


@frozen(kw_only=True)
class _Kind(LinkKind):
    async def is_orphaned(self, table: Table, group: Group, link: PublicLink, now: float) -> bool:
        if link.creator:
            return await super().is_orphaned(table, group, link, now)
        managers = await gather(find_account(table, each) for each in group.editing_managers)
        is_one_gone = any(each is None or each.is_suspended(now) for each in managers)
        return is_one_gone or bool(group.former_managers)

    def makers(self, group: Group | None, link: PublicLink) -> Names[str]:
        return group.editing_managers if group and not link.creator else super().makers(group, link)


CALENDAR_LINK: Final = _Kind(
    name="calendar",
    url=LINK_PATH + "{owner}/{token}",
    index=LINK_ROW,
    entries=LINKS,
    is_dated=True,
    needs_creator=True,
    may_share=is_manager,
    is_offered=lambda group: group.has_calendar,
)


def link_of(calendar: Collection) -> Linked[CalendarLink] | None:
    """Return a calendar with its public link, if it has one."""
    properties = calendar.properties
    if not (token := properties.get(LINK)):
        return None
    maker = _stored_maker(properties, token) or Maker(UNKNOWN, 0.0, token)
    link = CalendarLink(
        token=token,
        right="read" if properties.get(LINK_RIGHT) == "read" else "busy",
        creator=maker.name,
        created=maker.made,
        opened_by=tuple(filter(None, (maker.opened_by, *maker.also_opened_by))),
        widened=float(properties.get(_WIDENED, "0").partition(" ")[0]),
        expires=float(properties[_EXPIRES]) if _EXPIRES in properties else None,
        is_paused=properties.get(_PAUSED) == token,
    )
    title = calendar.title or calendar.name
    return Linked(calendar.owner, calendar.id, link, title, calendar.is_trashed)


def with_link(properties: dict[str, str], link: CalendarLink | None) -> dict[str, str]:
    """Return the properties of a calendar with another link, or with none."""
    others = {key: value for key, value in properties.items() if key not in _PROPERTIES}
    if link is None:
        return others
    maker = msgspec.structs.replace(
        _stored_maker(properties, link.token) or Maker(UNKNOWN, 0.0, link.token),
        name=link.creator,
        made=link.created,
        opened_by=next(iter(link.opened_by), None),
        also_opened_by=link.opened_by[1:],
    )
    stored = {
        LINK: link.token,
        LINK_RIGHT: link.right,
        LINK_MAKER: link.creator and msgspec.json.encode(maker).decode(),
        _PAUSED: link.is_paused and link.token,
        _WIDENED: link.widened,
        _EXPIRES: link.expires,
    }
    return others | {key: str(value) for key, value in stored.items() if value}


def _stored_maker(properties: dict[str, str], token: str) -> Maker | None:
    maker = decode_json(properties[LINK_MAKER], Maker) if properties.get(LINK_MAKER) else None
    return maker if maker and maker.secret == token else None
