"""The public links to calendars, for listing, revoking and pausing them."""

from __future__ import annotations

from collections.abc import Iterable

from attrs import evolve

from penncloud.platform.i18n import tr
from penncloud.services.base.rights import Manage
from penncloud.services.calendars.calendars import FEATURE, Calendars
from penncloud.services.calendars.links import CALENDAR_LINK, CalendarLink, link_of, with_link
from penncloud.services.calendars.view import CalendarView
from penncloud.services.common import Common
from penncloud.services.identity.links.link import Linked
from penncloud.services.identity.links.sources import PublicLinks
from penncloud.store.table import Conflict


class CalendarLinks(PublicLinks[CalendarLink]):
    kind = CALENDAR_LINK
    page = "/calendar"
    parts = (FEATURE,)

    def __init__(self, common: Common, calendars: Calendars) -> None:
        super().__init__(common)
        self._calendars = calendars

    async def owned_by(self, owner: str) -> list[Linked[CalendarLink]]:
        return _links_of(await self._calendars.owned_by(owner))

    async def trashed(self, owner: str) -> list[Linked[CalendarLink]]:
        return _links_of(await self._calendars.deleted_of(owner))

    async def store(self, item: Linked[CalendarLink], link: CalendarLink | None) -> None:
        for view in await self._calendars.owned_by(item.owner):
            if (stored := link_of(view.collection)) and stored.link == item.link:
                return await view.configure(properties=with_link(view.collection.properties, link))
        raise Conflict(0, None)

    def label(self, item: Linked[CalendarLink]) -> str:
        return tr("Public link to the calendar “{title}”", title=item.title)


def _links_of(views: Iterable[CalendarView[Manage]]) -> list[Linked[CalendarLink]]:
    return [
        evolve(item, title=view.shown_title) for view in views if (item := link_of(view.collection))
    ]
