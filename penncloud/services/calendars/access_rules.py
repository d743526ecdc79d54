"""Keeps the public links of calendars revoked after a restore."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from penncloud.services.base.access_rules import AccessRule, Comparison, Difference, keep_present
from penncloud.services.calendars.calendars import link_position
from penncloud.services.calendars.cells import CALENDAR_ROWS, LINK_ROW, LINKS, PERSONAL_ROWS
from penncloud.services.calendars.sharing import LINK_MAKER, LINK_PAUSED
from penncloud.services.calendars.view import LINK, LINK_RIGHT
from penncloud.services.collections.cells import COLLECTIONS, TRASHED_COLLECTIONS
from penncloud.services.collections.collections import Collection
from penncloud.services.identity.access_rules import was_deleted


async def _calendar(cell: Difference[Collection]) -> Collection | None:
    saved = cell.saved
    if LINK not in saved.properties or await was_deleted(cell.comparison, cell.owner):
        return saved
    row = CALENDAR_ROWS.open(cell.comparison.present, cell.owner)
    calendars = list(await row.values(COLLECTIONS))
    # Revoking the link of a calendar in the trash only removes it from this list.
    listed = await LINK_ROW.open(cell.comparison.present).keys(LINKS)
    if any(saved.properties[LINK] in each for each in listed):
        calendars += await row.values(TRASHED_COLLECTIONS)
    present = next((each.properties for each in calendars if each.id == saved.id), {})
    properties = dict(saved.properties)
    if present.get(LINK) != properties[LINK]:
        for name in (LINK, LINK_RIGHT, LINK_MAKER):
            properties.pop(name, None)
    elif properties.get(LINK_RIGHT) == "read" and present.get(LINK_RIGHT) != "read":
        properties[LINK_RIGHT] = "busy"
    if present.get(LINK_PAUSED) == saved.properties[LINK]:
        properties[LINK_PAUSED] = present[LINK_PAUSED]
    closed = replace(saved, properties=properties)
    return cell.choose(closed, "link", *_revocation(cell.owner, saved))


async def _listed_link(cell: Difference[int]) -> int | None:
    """Keep a link unlisted whose calendar is in both trashes, where `_calendar` sees no difference."""
    if cell.present is not None:
        return cell.saved
    owner, comparison = cell.key.partition(" ")[0], cell.comparison
    saved = await CALENDAR_ROWS.open(comparison.saved, owner).values(TRASHED_COLLECTIONS)
    present = await CALENDAR_ROWS.open(comparison.present, owner).values(TRASHED_COLLECTIONS)
    for each in saved:
        if each in present and link_position(owner, each.properties.get(LINK, "")) == cell.key:
            return cell.choose(None, "link", *_revocation(owner, each))
    return cell.saved


def _revocation(owner: str, calendar: Collection) -> tuple[str, str]:
    """Return the name and the text for the list of revocations."""
    title = calendar.title or calendar.name
    text = f"The public link to the calendar “{title}” of {owner} stays revoked or limited."
    return f"{owner}/{calendar.id[:8]}", text


async def _name_calendar(comparison: Comparison, owner: str, calendar_id: str) -> str:
    calendars = await CALENDAR_ROWS.open(comparison.saved, owner).values(COLLECTIONS)
    return next((each.title for each in calendars if each.id == calendar_id), "")


ACCESS_RULES: Final = (
    AccessRule(CALENDAR_ROWS, "collection/NAME", _calendar, name_item=_name_calendar),
    AccessRule(LINK_ROW, "POSITION", _listed_link),
    AccessRule(CALENDAR_ROWS, "trashed-collection/ID", _calendar),
    AccessRule(PERSONAL_ROWS, "sent/TIME/DIGEST", keep_present, sees_new=True),  # no reminder twice
)
