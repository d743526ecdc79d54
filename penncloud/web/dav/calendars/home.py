"""The CalDAV calendar home: the collection of all calendars that a user can see."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from itertools import groupby
from typing import Any, Final

from penncloud.services.base.concurrency import both
from penncloud.services.base.rights import Edit, NotAllowed
from penncloud.services.calendars.ical.objects import (
    NotOneObject,
    UnsupportedComponent,
)
from penncloud.services.calendars.ical.rules import TooManyRepetitions
from penncloud.services.calendars.preferences import (
    calendar_for_invitations,
    choose_for_invitations,
    takes_invitations,
    transparency_of,
)
from penncloud.services.calendars.scheduling.scheduler import TooManyAttendees
from penncloud.services.calendars.view import (
    ORDER,
    ORGANIZER,
    BusyTimes,
    CalendarView,
    Item,
    NoSuchObject,
    ObjectChanged,
)
from penncloud.services.collections.collections import (
    DEFAULT,
    MAX_OBJECT_BYTES,
    BadObject,
    NoSuchCollection,
)
from penncloud.services.collections.store import AppProperties
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.dav.calendars.boxes import Box
from penncloud.web.dav.calendars.filters import READER
from penncloud.web.dav.calendars.folder import (
    COLOR_PROPERTY,
    DESCRIPTION,
    KINDS_PROPERTY,
    ORDER_PROPERTY,
    TRANSPARENCY_PROPERTY,
    CalendarFolder,
    hex_color,
    kinds_of,
    settings_of,
    transparency_in,
)
from penncloud.web.dav.calendars.reports import REPORTS, TIME_ZONE, parse_zone
from penncloud.web.dav.calendars.scheduling import check_tag, post, tag_of
from penncloud.web.dav.core.errors import DavError
from penncloud.web.dav.core.resources import Property, Target
from penncloud.web.dav.core.server import WebDav, reports
from penncloud.web.dav.core.xml import (
    BAD_VALUE,
    OK,
    PROTECTED,
    PropertyChange,
    escape,
    stored_text,
)
from penncloud.web.dav.homes.names import CAL, CALENDARS_URL, INBOX, OUTBOX, href_of
from penncloud.web.dav.homes.properties import DISPLAY_NAME, common_properties, of_folder, setting
from penncloud.web.dav.homes.reports import MAX_REPORT_ELEMENTS
from penncloud.web.dav.homes.tree import Folder, Home, Node, make_collection

_TAG: Final = f"{CAL}schedule-tag"
_FOR_INVITATIONS: Final = f"{CAL}schedule-default-calendar-URL"
_DATA: Final = f"{CAL}calendar-data"
# The first class that matches counts.
_CONDITIONS: Final = {
    UnsupportedComponent: "supported-calendar-component",
    NotOneObject: "valid-calendar-object-resource",
    TooManyRepetitions: "max-instances",
    TooManyAttendees: "max-attendees-per-instance",
}


def _of_calendar(value: Any, *, in_allprop: bool = False) -> Property:
    """Return a property that only calendars have. `value` is called with the `CalendarView`."""
    return of_folder(
        lambda folder: value(folder.view) if isinstance(folder, CalendarFolder) else None,
        in_allprop=in_allprop,
    )


_PROPERTIES: Final[Mapping[str, Property]] = {
    **common_properties(_DATA, REPORTS, "cal:read-free-busy"),
    DESCRIPTION: setting(DESCRIPTION, _of_calendar(lambda view: escape(view.description) or None)),
    COLOR_PROPERTY: setting(
        COLOR_PROPERTY, _of_calendar(lambda view: view.color or None, in_allprop=True)
    ),
    ORDER_PROPERTY: setting(
        ORDER_PROPERTY, _of_calendar(lambda view: escape(view.properties.get(ORDER, "")) or None)
    ),
    KINDS_PROPERTY: _of_calendar(
        lambda view: "".join(f'<cal:comp name="{x}"/>' for x in view.kinds)
    ),
    f"{CAL}supported-calendar-data": _of_calendar(
        lambda _: '<cal:calendar-data content-type="text/calendar" version="2.0"/>'
    ),
    f"{CAL}max-resource-size": _of_calendar(lambda _: str(MAX_OBJECT_BYTES)),
    f"{CAL}supported-collation-set": _of_calendar(lambda _: READER.collations),
    _TAG: Property(lambda node, _: tag_of(node), in_allprop=False),
    TRANSPARENCY_PROPERTY: _of_calendar(lambda view: f"<cal:{transparency_of(view)}/>"),
    _FOR_INVITATIONS: Property(
        lambda node, home: (
            href_of(CALENDARS_URL, home.user, home.for_invitations)
            if node.path == (INBOX,)
            else None
        ),
        in_allprop=False,
    ),
}


class CalendarHome(Home[Folder]):
    methods = (*Home.methods, "MKCALENDAR", "POST")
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
    virtual_paths = frozenset(((), (INBOX,), (OUTBOX,)))
    for_invitations = DEFAULT  # the key of that calendar, once the inbox is opened for a listing

    def app_properties(self) -> AppProperties:
        return self.cloud.calendars.collections.app_properties(self.user)

    async def folders(self) -> list[Folder]:
        calendars = self.cloud.calendars
        views, inbox = await both(calendars.of(self.user), self.folder(INBOX))
        return [*(CalendarFolder(calendars, x) for x in views), inbox, await self.folder(OUTBOX)]

    async def folder(self, key: str) -> Folder:
        inbox = self.cloud.scheduling.reception.inbox
        if key == INBOX and _FOR_INVITATIONS in self.listed_names:
            box, chosen = await both(
                Box.open(inbox, self.user, key),
                calendar_for_invitations(self.cloud.calendars, self.user),
            )
            self.for_invitations = chosen.key
            return box
        if key in (INBOX, OUTBOX):
            return await Box.open(inbox, self.user, key)
        return CalendarFolder(self.cloud.calendars, await self.cloud.calendars.open(self.user, key))

    async def create(self, key: str, settings: Sequence[PropertyChange]) -> None:
        arguments = settings_of(settings)
        title = arguments.pop("title", None) or ""
        await self.cloud.calendars.create(self.user, title, name=key, **arguments)

    async def prepare(
        self, resources: Sequence[Node[Folder]], names: frozenset[str]
    ) -> Sequence[Node[Folder]]:
        unread = [x for x in resources if _TAG in names and not x.is_collection and not x.stored]
        # With `Depth: infinity`, they come from several calendars.
        for folder, members in groupby(unread, lambda each: each.folder):
            assert folder is not None
            by_name = {each.path[1]: each for each in members}
            for stored in await folder.readable_objects(list(by_name)):
                by_name[stored.name].stored = stored
        return await super().prepare(resources, names)

    def add_headers(self, resource: Node[Folder]) -> None:
        super().add_headers(resource)
        if tag := tag_of(resource):
            self.request.setHeader("schedule-tag", tag)

    async def put(
        self, target: Target[Node[Folder]], data: bytes, *, overwrite: bool
    ) -> Node[Folder]:
        has_tag = self.request.method == b"PUT" and check_tag(self.request, target.existing)
        return await super().put(target, data, overwrite=overwrite and not has_tag)

    async def delete(self, resource: Node[Folder]) -> None:
        check_tag(self.request, resource)
        folder, item = resource.folder, resource.stored
        is_silent = (self.request.getHeader("schedule-reply") or "").strip().upper() == "F"
        if is_silent and isinstance(folder, CalendarFolder) and isinstance(item, Item):
            folder.schedules = ORGANIZER in item.notes  # Only replies are left out (RFC 6638, 8.1).
        await super().delete(resource)

    def refusal(self, error: BadObject) -> DavError:
        for kind, condition in _CONDITIONS.items():
            if isinstance(error, kind):
                return DavError(403, sentence(error), f"<cal:{condition}/>")
        return super().refusal(error)

    def check_setting(self, change: PropertyChange, *, is_new: bool) -> str:
        if change.name == KINDS_PROPERTY and is_new:
            return OK if kinds_of(change) else BAD_VALUE
        if change.name == TRANSPARENCY_PROPERTY:
            return OK if change.xml is None or transparency_in(change) else BAD_VALUE
        if change.name == COLOR_PROPERTY and change.text:
            return OK if hex_color(change.text) else BAD_VALUE
        if change.name == ORDER_PROPERTY and change.text:
            return OK if re.fullmatch(r"-?[0-9]{1,10}", change.text) else BAD_VALUE
        if change.name == TIME_ZONE and change.xml and change.text:
            return OK if parse_zone(stored_text(change.xml)) else BAD_VALUE
        return super().check_setting(change, is_new=is_new)

    def check_property(self, resource: Node[Folder], change: PropertyChange) -> str:
        if change.name == _FOR_INVITATIONS and resource.path == (INBOX,):
            return OK
        if change.name == TRANSPARENCY_PROPERTY and resource.path in self.virtual_paths:
            return PROTECTED
        return super().check_property(resource, change)

    async def change_properties(
        self, resource: Node[Folder], changes: Sequence[PropertyChange]
    ) -> None:
        addresses = [each.text for each in changes if each.name == _FOR_INVITATIONS]
        chosen = await self._calendar_for_invitations(addresses[-1]) if addresses else None
        await super().change_properties(
            resource, [x for x in changes if x.name != _FOR_INVITATIONS]
        )
        if chosen:
            await choose_for_invitations(self.cloud.calendars, chosen)

    async def _calendar_for_invitations(self, address: str) -> CalendarView[BusyTimes]:
        """Return the calendar at a URL, or the default calendar for "". Raises DavError."""
        with suppress(WebError, ValueError, NoSuchCollection):
            (key,) = (
                self.root.path_of_url(self.request, address.encode()) if address else (DEFAULT,)
            )
            if takes_invitations(view := await self.cloud.calendars.open(self.user, key)):
                return view
        text = "Invitations can only go to a calendar of your own that takes events."
        raise DavError(403, text, "<cal:valid-schedule-default-calendar-URL/>")

    def prepare_move(self, source: Node[Folder], destination: Folder) -> None:
        origin = source.folder
        if not isinstance(origin, CalendarFolder) or not isinstance(destination, CalendarFolder):
            raise NotAllowed("events can only be moved between calendars")
        if isinstance(source.stored, Item) and source.stored.is_masked:
            raise NotAllowed("this event is private")
        # For the attendees, nothing changes when the organizer files an event elsewhere.
        origin.schedules = destination.schedules = origin.owner != destination.owner
        if source.stored and origin.owner == destination.owner:
            destination.moved_from = origin.view.require(Edit), source.stored.name


def mount_calendars(app: Application, context: WebContext) -> None:
    WebDav(app, context, CalendarHome).mount(
        f"{CALENDARS_URL}/<user>",
        REPORT=reports(REPORTS, MAX_REPORT_ELEMENTS),
        POST=post,
        MKCOL=make_collection,
        MKCALENDAR=make_collection,
    )
