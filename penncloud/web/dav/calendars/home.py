"""The calendars that a user sees, as the collections of a home."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final

from penncloud.services.calendars.objects import (
    NotOneObject,
    UnsupportedComponent,
)
from penncloud.services.calendars.rules import TooManyRepetitions
from penncloud.services.calendars.view import (
    ORDER,
    Item,
    NoSuchObject,
    NotAllowed,
    ObjectChanged,
)
from penncloud.services.identity.collections import MAX_OBJECT_BYTES, BadObject
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import sentence
from penncloud.web.dav.calendars.filters import READER
from penncloud.web.dav.calendars.folder import (
    COLOR_PROPERTY,
    DESCRIPTION,
    KINDS_PROPERTY,
    ORDER_PROPERTY,
    CalendarFolder,
    hex_color,
    kinds_of,
    settings_of,
)
from penncloud.web.dav.calendars.reports import REPORTS, TIME_ZONE, parse_zone
from penncloud.web.dav.core.errors import DavError
from penncloud.web.dav.core.resources import Property
from penncloud.web.dav.core.server import WebDav, reports
from penncloud.web.dav.core.xml import (
    BAD_VALUE,
    OK,
    PropertyChange,
    escape,
    stored_text,
)
from penncloud.web.dav.homes.names import CAL, CALENDARS_URL
from penncloud.web.dav.homes.properties import DISPLAY_NAME, common_properties, of_folder
from penncloud.web.dav.homes.reports import MAX_REPORT_ELEMENTS
from penncloud.web.dav.homes.tree import Folder, Home, Node, make_collection

_DATA: Final = f"{CAL}calendar-data"
# The first class that matches counts.
_CONDITIONS: Final = {
    UnsupportedComponent: "supported-calendar-component",
    NotOneObject: "valid-calendar-object-resource",
    TooManyRepetitions: "max-instances",
}


def _of_calendar(value: Any, *, in_allprop: bool = False) -> Property:
    """Return a property that only calendars have. `value` is called with the `CalendarView`."""
    return of_folder(
        lambda folder: value(folder.view) if isinstance(folder, CalendarFolder) else None,
        in_allprop=in_allprop,
    )


_PROPERTIES: Final[Mapping[str, Property]] = {
    **common_properties(_DATA, REPORTS, "cal:read-free-busy"),
    DESCRIPTION: _of_calendar(lambda view: escape(view.description) or None),
    COLOR_PROPERTY: _of_calendar(lambda view: view.color or None, in_allprop=True),
    ORDER_PROPERTY: _of_calendar(lambda view: escape(view.properties.get(ORDER, "")) or None),
    KINDS_PROPERTY: _of_calendar(
        lambda view: "".join(f'<cal:comp name="{x}"/>' for x in view.kinds)
    ),
    f"{CAL}supported-calendar-data": _of_calendar(
        lambda _: '<cal:calendar-data content-type="text/calendar" version="2.0"/>'
    ),
    f"{CAL}max-resource-size": _of_calendar(lambda _: str(MAX_OBJECT_BYTES)),
    f"{CAL}supported-collation-set": _of_calendar(lambda _: READER.collations),
}


class CalendarHome(Home[Folder]):
    methods = (*Home.methods, "MKCALENDAR")
    properties = _PROPERTIES
    errors = {
        **Home.errors,
        NoSuchObject: 404,
        ObjectChanged: 412,
        NotAllowed: 403,
        TooManyRepetitions: 507,
    }
    prefix = "cal"
    collection_type = f"{CAL}calendar"
    data_property = _DATA
    invalid_data = "valid-calendar-data"
    media_type = "text/calendar"
    settings = frozenset((DISPLAY_NAME, DESCRIPTION, COLOR_PROPERTY, ORDER_PROPERTY))

    async def folders(self) -> list[Folder]:
        calendars = self.cloud.calendars
        return [CalendarFolder(calendars, view) for view in await calendars.of(self.user)]

    async def folder(self, key: str) -> Folder:
        return CalendarFolder(self.cloud.calendars, await self.cloud.calendars.open(self.user, key))

    async def create(self, key: str, settings: Sequence[PropertyChange]) -> None:
        arguments = settings_of(settings)
        title = arguments.pop("title", None) or ""
        await self.cloud.calendars.create(self.user, title, name=key, **arguments)

    def refusal(self, error: BadObject) -> DavError:
        for kind, condition in _CONDITIONS.items():
            if isinstance(error, kind):
                return DavError(403, sentence(error), f"<cal:{condition}/>")
        return super().refusal(error)

    def check_setting(self, change: PropertyChange, *, is_new: bool) -> str:
        if change.name == KINDS_PROPERTY and is_new:
            return OK if kinds_of(change) else BAD_VALUE
        if change.name == COLOR_PROPERTY and change.text:
            return OK if hex_color(change.text) else BAD_VALUE
        if change.name == ORDER_PROPERTY and change.text:
            return OK if re.fullmatch(r"-?[0-9]{1,10}", change.text) else BAD_VALUE
        if change.name == TIME_ZONE and change.xml and change.text:
            return OK if parse_zone(stored_text(change.xml)) else BAD_VALUE
        return super().check_setting(change, is_new=is_new)

    def prepare_move(self, source: Node[Folder], destination: Folder) -> None:
        origin = source.folder
        if not isinstance(origin, CalendarFolder) or not isinstance(destination, CalendarFolder):
            raise NotAllowed("events can only be moved between calendars")
        if isinstance(source.stored, Item) and source.stored.is_masked:
            raise NotAllowed("this event is private")
        # For the attendees, nothing changes when the organizer files an event elsewhere.
        origin.schedules = destination.schedules = origin.owner != destination.owner


def mount_calendars(app: Application, context: WebContext) -> None:
    WebDav(app, context, CalendarHome).mount(
        f"{CALENDARS_URL}/<user>",
        REPORT=reports(REPORTS, MAX_REPORT_ELEMENTS),
        MKCOL=make_collection,
        MKCALENDAR=make_collection,
    )
