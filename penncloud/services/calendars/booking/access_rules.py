"""Keeps the links of booking pages revoked after a restore."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from penncloud.services.base.access_rules import AccessRule, Difference
from penncloud.services.calendars.booking.rows import (
    BOOKING_LINK,
    OWNER_ROWS,
    PAGES,
    Booking,
    BookingPage,
)
from penncloud.services.calendars.cells import CALENDAR_ROWS
from penncloud.services.identity.links.access_rules import LinkRestore
from penncloud.services.identity.links.link import Linked, PublicLink
from penncloud.store.table import Table


async def _find_link(table: Table, owner: str, key: str) -> Linked[PublicLink] | None:
    items = (page.linked for page in await OWNER_ROWS.open(table, owner).get(PAGES, []))
    return next((each for each in items if each and BOOKING_LINK.key_of(each) == key), None)


_LINKS: Final = LinkRestore(BOOKING_LINK, _find_link, "the booking page")


async def _pages(cell: Difference[list[BookingPage]]) -> list[BookingPage]:
    return [
        page.with_link(await _LINKS.link(cell.comparison, page.linked)) if page.linked else page
        for page in cell.saved
    ]


async def _booking(cell: Difference[Booking]) -> Booking | None:
    if cell.present is None or not cell.present.is_link_ended:
        return cell.saved
    text = f"A visitor's link to a booking with {cell.owner} stays revoked."
    name = f"{cell.owner}/{cell.key[:8]}"
    return cell.choose(replace(cell.saved, is_link_ended=True), "link", name, text)


ACCESS_RULES: Final = (
    AccessRule(OWNER_ROWS, "pages", _pages),
    AccessRule(CALENDAR_ROWS, "booking/ID", _booking),
)
