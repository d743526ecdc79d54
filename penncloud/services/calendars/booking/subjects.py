"""Derives from a page what visitors book there, whose calendars count, and who hosts a booking now.

The *subject* of a page is a person, a group or an instrument. An instrument can also be a room that is booked
without a host. Nothing here is stored, so every answer follows changes of the page, the room and the group.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Literal

from attrs import frozen

from penncloud.services.base.records import Identity
from penncloud.services.base.rights import Manage
from penncloud.services.calendars.booking.pages import BookingPages, NoSuchBookingPage
from penncloud.services.calendars.booking.rows import UID_PREFIX, BookingPage
from penncloud.services.calendars.busy import RoomBookings
from penncloud.services.calendars.calendars import FEATURE, Calendars
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.preferences import OPAQUE, opaque_calendars, transparency_of
from penncloud.services.calendars.scheduling.participants import is_resource
from penncloud.services.calendars.scheduling.rooms import Room, Rooms
from penncloud.services.calendars.scheduling.versions import organizer_of
from penncloud.services.calendars.view import ORGANIZER, BusyTimes, CalendarView, Item
from penncloud.services.collections.collections import Collection
from penncloud.services.common import Common
from penncloud.services.identity.accounts import find_identity
from penncloud.services.identity.groups import find_group


@frozen
class Subject:
    """The person, group or instrument of a page. `room` is also set if a person or group needs one."""

    kind: Literal["person", "group", "instrument"]
    room: Room | None


@frozen
class KnownPages:
    """Booking pages by their ids, with which to interpret the events that were booked there."""

    pages: Mapping[str, BookingPage]
    _rooms: Mapping[str, Room]

    def page_of(self, uid: str) -> BookingPage | None:
        page_id = uid.removeprefix(UID_PREFIX).partition("-")[0]
        return self.pages.get(page_id) if uid.startswith(UID_PREFIX) else None

    def buffer_s(self, uid: str) -> int:
        page = self.page_of(uid)
        return page.settings.buffer_minutes * 60 if page else 0

    def is_for_room(self, item: Item) -> bool:
        """Return whether an event is a booking that occupies only its instrument, and not the owner."""
        return is_booking(item) and self.needs_only_room(item.content)

    def needs_only_room(self, booking: CalendarObject) -> bool:
        rooms = list(filter(is_resource, booking.main.all("ATTENDEE")))
        if (page := self.page_of(booking.uid)) is None:
            return any(each.parameter("CUTYPE").upper() == "RESOURCE" for each in rooms)
        return bool(rooms) and _needs_no_host(page, self._rooms.get(page.settings.room))


@frozen
class Subjects(RoomBookings):
    """Answers the questions about the subjects of pages. Every method raises Unavailable."""

    _common: Common
    _calendars: Calendars
    _rooms: Rooms
    _pages: BookingPages

    async def of(self, page: BookingPage) -> Subject:
        room = (await self._rooms_for([page])).get(page.settings.room)
        if _needs_no_host(page, room):
            return Subject("instrument", room)
        is_person = await self._common.accounts.exists(page.owner)
        return Subject("person" if is_person else "group", room)

    async def busy_calendars(
        self, page: BookingPage, subject: Subject, owned: Sequence[CalendarView[BusyTimes]]
    ) -> list[CalendarView[BusyTimes]]:
        """Return the calendars that have to be free besides that of the room. `owned` are the owner's."""
        if subject.kind == "instrument":
            return []
        views = [
            x for x in owned if x.collection.id == page.calendar or transparency_of(x) == OPAQUE
        ]
        if subject.kind == "person":
            opaque = await opaque_calendars(self._calendars, page.owner)
            views += [each for each in opaque if not each.is_own]
        return views

    async def pages_of(self, owner: str) -> KnownPages:
        return await self._known(await self._pages.owned_by(owner))

    async def pages_in_room(self, owner: str, items: Sequence[Item]) -> KnownPages:
        """Return an owner's pages, and those of others at which events of a room's calendar were booked."""
        known = await self.pages_of(owner)
        foreign = (x for x in items if x.uid.startswith(UID_PREFIX) and not known.page_of(x.uid))
        pages = list(known.pages.values())
        for name in sorted({organizer_of(each.content).rpartition("@")[0] for each in foreign}):
            if await self._common.accounts.exists(host := self._common.renamed.key(name)):
                pages += await self._pages.of(host)
        return await self._known(pages)

    async def room_bookings(self, owner: str) -> Callable[[Item], bool]:
        return (await self.pages_of(owner)).is_for_room

    async def host_view(self, first_host: Identity, calendar: Collection) -> CalendarView[Manage]:
        """Open a booking's calendar for the visitor's changes. Raises NoSuchBookingPage.

        They are made in the name of the first host, or else of another manager, or else of the owner.
        """
        table, owner = self._common.table, calendar.owner
        if view := await self._pages.as_host(first_host, owner, calendar.id):
            return view
        group = await find_group(table, owner)
        if not self._common.parts.is_on(FEATURE) or (group and not group.has_calendar):
            raise NoSuchBookingPage
        for name in group.managers if group else ():
            manager = await find_identity(table, name)
            if view := await self._pages.as_host(manager, owner, calendar.id):
                return view
        return self._calendars.owned(calendar)

    async def _known(self, pages: Sequence[BookingPage]) -> KnownPages:
        return KnownPages({each.id: each for each in pages}, await self._rooms_for(pages))

    async def _rooms_for(self, pages: Sequence[BookingPage]) -> dict[str, Room]:
        if not any(each.settings.room for each in pages):
            return {}
        return {each.name: each for each in await self._rooms.all()}


def is_booking(item: Item) -> bool:
    """Return whether an event in an owner's calendar was booked at a page."""
    # An invitation from somebody else can have any UID. A booking by the host has no organizer.
    return item.uid.startswith(UID_PREFIX) and (
        ORGANIZER in item.notes or item.content.main.get("ORGANIZER") is None
    )


def _needs_no_host(page: BookingPage, room: Room | None) -> bool:
    if room is None or page.settings.subject == "owner":
        return False
    return page.settings.subject == "room" or room.kind == "instrument"
