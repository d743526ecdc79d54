"""The links of booking pages, for listing, revoking and pausing them."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Final

from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.base.secrets import StoredSecret
from penncloud.services.calendars.booking.pages import BookingPages
from penncloud.services.calendars.booking.rows import BOOKING_LINK, BOOKINGS, MAINTENANCE
from penncloud.services.calendars.calendars import FEATURE
from penncloud.services.calendars.cells import CALENDAR_ROWS
from penncloud.services.common import Common
from penncloud.services.identity.accounts import Account
from penncloud.services.identity.links.link import Linked, LinkState, PublicLink
from penncloud.services.identity.links.sources import PublicLinks
from penncloud.services.identity.rows import Group
from penncloud.store.table import Conflict

_OF_VISITOR: Final = "booking:"


class BookingLinks(PublicLinks[PublicLink]):
    """The links of booking pages. After a stolen disk, those of the visitors' bookings end too.

    Only a digest of a visitor's link is stored, but the disk may have the mail with the link.
    """

    kind = BOOKING_LINK
    page = "/calendar/booking"
    parts = (FEATURE,)

    def __init__(self, common: Common, pages: BookingPages) -> None:
        super().__init__(common)
        self._pages = pages

    async def owned_by(self, owner: str) -> list[Linked[PublicLink]]:
        return [page.linked for page in await self._pages.owned_by(owner) if page.linked]

    async def store(self, item: Linked[PublicLink], link: PublicLink | None) -> None:
        page = await self._pages.find_linked(item.owner, item.link.token)
        if page is None or page.linked != item:
            raise Conflict(0, None)
        await self._pages.store_link(page, link)

    def label(self, item: Linked[PublicLink]) -> str:
        return tr("Link of the booking page “{title}”", title=item.title)

    async def state(self, owner: Account | Group | None, item: Linked[PublicLink]) -> LinkState:
        page = await self._pages.find_linked(item.owner, item.link.token)
        is_open = page and await self._pages.find_open(page)
        return item.link.state(self._services.environment.now(), is_suspended=not is_open)

    async def stolen(self) -> AsyncIterator[StoredSecret]:
        async for each in super().stolen():
            yield each
        # The job of an owner exists for as long as there are bookings.
        async for owner, _ in self._services.jobs.all(MAINTENANCE):
            async for record in CALENDAR_ROWS.open(self._table, owner).scan(BOOKINGS):
                if not record.value.is_link_ended:
                    yield StoredSecret(_OF_VISITOR + record.key, owner)

    async def end_stolen(self, held: StoredSecret) -> None:
        if not held.value.startswith(_OF_VISITOR):
            await super().end_stolen(held)
            return
        row = CALENDAR_ROWS.open(self._table, held.holder)
        column = BOOKINGS[held.value.removeprefix(_OF_VISITOR)]
        await row.update(column, lambda old: old and replace(old, is_link_ended=True))
