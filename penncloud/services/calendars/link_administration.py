"""The public links to the calendars of all owners, for administrators."""

from __future__ import annotations

import re
from typing import Final

from attrs import frozen

from penncloud.services.base.concurrency import gather
from penncloud.services.base.records import Row
from penncloud.services.calendars.calendars import Calendars, link_position
from penncloud.services.calendars.cells import LINKS
from penncloud.services.calendars.sharing import (
    LINK_PATH,
    CalendarSharing,
    is_link_paused,
    maker_of,
)
from penncloud.services.calendars.view import LINK, SEPARATOR, BusyTimes, CalendarView
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.people import People
from penncloud.services.identity.public_links import LinkInfo, LinkSource, LinkState

_ID_OR_ADDRESS: Final = re.compile(
    rf"(?:\A|{LINK_PATH})([a-z0-9._-]{{1,64}})[/{SEPARATOR}]([0-9a-f]{{32}})\b"
)


@frozen
class CalendarLinks(LinkSource):
    """The `LinkSource` for public calendar links. Every method raises Unavailable."""

    _row: Row
    _calendars: Calendars
    _sharing: CalendarSharing
    _people: People

    async def following(self, position: str, limit: int, owner: str) -> list[LinkInfo]:
        span, found = LINKS.starting_with(f"{owner} ") if owner else LINKS, list[LinkInfo]()
        while missing := limit - len(found):
            page = await self._row.take(span.after(position), missing)
            found += filter(None, await gather(map(self._describe, page.keys(), page.values())))
            if len(page) < missing:
                break
            position = page[-1].key
        return found

    async def find(self, text: str) -> LinkInfo | None:
        if (named := _ID_OR_ADDRESS.search(text)) is None:
            return None
        position = link_position(named[1], named[2])
        created_s = await self._row.get(LINKS[position])
        return None if created_s is None else await self._describe(position, created_s)

    async def delete(self, link: LinkInfo) -> None:
        view = await self._linked(link.id)
        if view and view.collection.is_trashed:
            # Without its entry, the link cannot be restored.
            await self._row.delete(LINKS[link.position])
        elif view:
            await self._sharing.set_link(view, None)

    async def makers(self, link: LinkInfo) -> list[str]:
        view = await self._linked(link.id)
        return await self._sharing.link_makers(view) if view else []

    async def _linked(self, link_id: str) -> CalendarView[BusyTimes] | None:
        owner, _, secret = link_id.partition(SEPARATOR)
        views = await self._calendars.owned_by(owner) + await self._calendars.deleted_of(owner)
        return next((each for each in views if each.properties.get(LINK) == secret), None)

    async def _describe(self, position: str, created_s: int) -> LinkInfo | None:
        """Return the `LinkInfo` for an index entry, or None if an interrupted change has left it stale."""
        owner, _, link_id = position.partition(" ")
        if (view := await self._linked(link_id)) is None:
            return None
        maker = maker_of(view.collection)
        creator = (await self._people.identify([maker.name]))[maker.name].name if maker else None
        state: LinkState = "suspended" if await self._sharing.is_suspended(view) else "active"
        if is_link_paused(view.collection):
            state = "paused"
        return LinkInfo(
            id=link_id,
            kind="calendar",
            address=LINK_PATH + link_id.replace(SEPARATOR, "/"),
            owner=owner,
            path=view.title,
            state="deleted" if view.collection.is_trashed else state,
            creator=None if creator == owner else creator,
            created=utc_time(created_s),
        )
