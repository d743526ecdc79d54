"""A calendar as a CalDAV collection, with its settings as WebDAV properties."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Sequence
from datetime import tzinfo
from typing import Any, Final

from penncloud.services.base.rights import Edit
from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.ical.calendar_files import read_sent
from penncloud.services.calendars.ical.objects import KINDS
from penncloud.services.calendars.preferences import OPAQUE, TRANSPARENCY, TRANSPARENT
from penncloud.services.calendars.view import (
    COLOR,
    COMPONENTS,
    ORDER,
    BusyTimes,
    CalendarView,
    Item,
)
from penncloud.services.collections.collections import Changes, Entry, etag_of
from penncloud.web.dav.core.xml import PropertyChange, stored_element
from penncloud.web.dav.homes.names import CAL
from penncloud.web.dav.homes.properties import DISPLAY_NAME
from penncloud.web.dav.homes.tree import Folder

DESCRIPTION: Final = f"{CAL}calendar-description"
KINDS_PROPERTY: Final = f"{CAL}supported-calendar-component-set"
TRANSPARENCY_PROPERTY: Final = f"{CAL}schedule-calendar-transp"
COLOR_PROPERTY: Final = "{http://apple.com/ns/ical/}calendar-color"
ORDER_PROPERTY: Final = "{http://apple.com/ns/ical/}calendar-order"
_HEX_COLOR: Final = re.compile(r"#[0-9a-fA-F]{6}(?:[0-9a-fA-F]{2})?")


class CalendarFolder(Folder):
    resource_type = "<cal:calendar/>"

    def __init__(self, calendars: Calendars, view: CalendarView[BusyTimes]) -> None:
        self._calendars = calendars
        self.view = view
        self.key, self.owner, self.title, self.token = view.key, view.owner, view.title, view.token
        self.properties = {
            name: xml for name, xml in view.properties.items() if name.startswith("{")
        }
        self.shows_details = view.can_read
        self.may_write = view.can_write
        self.may_configure = True  # For the calendar of somebody else, the settings are personal.
        self.schedules = True
        # The calendar and name of the object that this request moves here from the same owner.
        self.moved_from: tuple[CalendarView[Edit], str] | None = None

    async def objects(self, names: Sequence[str]) -> list[Item]:
        return await self.view.get_many(names)

    async def damaged_entry(self, name: str) -> Entry | None:
        return await self.view.damaged_entry(name)

    async def changes(self, token: str, limit: int) -> Changes:
        return await self.view.changes(token, limit)

    def select(
        self, kind: str, time_range: tuple[float, float] | None, zone: tzinfo
    ) -> AsyncIterator[Item]:
        """Yield the calendar objects of a kind ("" for all), optionally only those in a time range."""
        if time_range:
            return self.view.between(*time_range, zone, kind)
        return self.view.of_kind(kind, zone) if kind else self.view.items()

    async def put(self, name: str, data: bytes, etag: str | None) -> Item:
        spare_uid = etag_of(f"{self.owner}/{self.view.collection.id}/{name}".encode())
        content = await read_sent(self.view.environment, data, spare_uid)
        view, moved = self.view.require(Edit), None
        if self.moved_from:
            origin, old_name = self.moved_from
            moved = next(iter(await origin.stored().objects([old_name])), None)
        return await view.put(
            name, content, etag, schedules=self.schedules, moved=moved, source=self.source
        )

    async def delete(self, name: str, etag: str | None) -> None:
        await self.view.require(Edit).delete(name, etag, schedules=self.schedules)

    async def change_properties(self, changes: Sequence[PropertyChange]) -> None:
        await self._calendars.update(self.view, **settings_of(changes))

    async def remove(self) -> None:
        await self._calendars.delete(self.view)


def settings_of(changes: Sequence[PropertyChange]) -> dict[str, Any]:
    """Convert WebDAV property changes to the arguments for `Calendars.update`."""
    properties: dict[str, str | None] = {}
    settings: dict[str, Any] = {"properties": properties}
    for change in changes:
        if change.name == DISPLAY_NAME:
            settings["title"] = change.text or None
        elif change.name == DESCRIPTION:
            settings["description"] = change.text
        elif change.name == COLOR_PROPERTY:
            properties[COLOR] = hex_color(change.text)
        elif change.name == ORDER_PROPERTY:
            properties[ORDER] = change.text or None
        elif change.name == TRANSPARENCY_PROPERTY:
            properties[TRANSPARENCY] = transparency_in(change)
        elif change.name == KINDS_PROPERTY:
            properties[COMPONENTS] = ",".join(kinds_of(change))
        else:
            properties[change.name] = change.xml
    return settings


def hex_color(text: str) -> str | None:
    """Convert a CSS color, such as #f80 or teal, to the calendars' hex form. Return None if it is invalid."""
    if _HEX_COLOR.fullmatch(text):
        return text
    from PIL import ImageColor

    try:
        color = "#{:02x}{:02x}{:02x}".format(*ImageColor.getrgb(text))
    except ValueError, OverflowError:
        return None
    return color if _HEX_COLOR.fullmatch(color) else None


def transparency_in(change: PropertyChange) -> str | None:
    """Parse a transparency value, given as an element or as a word. Return None if it is invalid."""
    words = [each.tag.rpartition("}")[2] for each in stored_element(change.xml or "<none/>")]
    return next((x for x in (*words, change.text.lower()) if x in (OPAQUE, TRANSPARENT)), None)


def kinds_of(change: PropertyChange) -> list[str]:
    named = {each.get("name", "").upper() for each in stored_element(change.xml or "<none/>")}
    return [each for each in KINDS if each in named or not named]
