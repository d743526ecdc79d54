"""Keeps the public links of calendars, and the meeting notes of guests, revoked after a restore."""

from __future__ import annotations

from functools import partial
from typing import Final

from msgspec.structs import replace

from penncloud.services.base.access_rules import AccessRule, Comparison, Difference, keep_present
from penncloud.services.calendars.cells import CALENDAR_ROWS, PERSONAL_ROWS
from penncloud.services.calendars.links import CALENDAR_LINK, CalendarLink, link_of, with_link
from penncloud.services.collections.cells import COLLECTIONS, TRASHED_COLLECTIONS
from penncloud.services.collections.collections import Collection
from penncloud.services.identity.links.access_rules import LinkRestore
from penncloud.services.identity.links.link import Linked
from penncloud.store.table import Table


async def _find_link(table: Table, owner: str, key: str) -> Linked[CalendarLink] | None:
    row = CALENDAR_ROWS.open(table, owner)
    for calendar in await row.values(COLLECTIONS) + await row.values(TRASHED_COLLECTIONS):
        item = link_of(replace(calendar, owner=owner))
        if item and CALENDAR_LINK.key_of(item) == key:
            return item
    return None


_LINKS: Final = LinkRestore(CALENDAR_LINK, _find_link, "the calendar")


async def _calendar(cell: Difference[Collection], *, is_trashed: bool = False) -> Collection:
    saved = link_of(replace(cell.saved, owner=cell.owner, is_trashed=is_trashed))
    if saved is None or (link := await _LINKS.link(cell.comparison, saved)) == saved.link:
        return cell.saved
    return replace(cell.saved, properties=with_link(cell.saved.properties, link))


async def _name_calendar(comparison: Comparison, owner: str, calendar_id: str) -> str:
    calendars = await CALENDAR_ROWS.open(comparison.saved, owner).values(COLLECTIONS)
    return next((each.title for each in calendars if each.id == calendar_id), "")


ACCESS_RULES: Final = (
    AccessRule(CALENDAR_ROWS, "collection/NAME", _calendar, name_item=_name_calendar),
    _LINKS.index_rule,
    AccessRule(CALENDAR_ROWS, "notes-withdrawn/KEY", keep_present, sees_new=True),
    AccessRule(CALENDAR_ROWS, "trashed-collection/ID", partial(_calendar, is_trashed=True)),
    AccessRule(PERSONAL_ROWS, "sent/TIME/DIGEST", keep_present, sees_new=True),  # no reminder twice
)
