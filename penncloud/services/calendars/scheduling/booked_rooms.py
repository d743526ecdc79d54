"""Tells the editor whether an event would lose a room that it has booked."""

from __future__ import annotations

from collections.abc import Sequence

from attrs import frozen
from msgspec import UNSET

from penncloud.platform.i18n import tr
from penncloud.services.calendars.editing import RoomGuard, RoomTaken
from penncloud.services.calendars.ical.components import Component
from penncloud.services.calendars.ical.fields import EventFields
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.scheduling.participants import answer_of, attendees, is_resource
from penncloud.services.calendars.scheduling.rooms import Rooms
from penncloud.services.common import Common
from penncloud.services.formats.addresses import comparable


@frozen
class BookedRooms(RoomGuard):
    _common: Common
    _rooms: Rooms

    def booked(self, events: Sequence[Component], fields: EventFields) -> list[str]:
        booked = {
            address
            for event in events
            for address, line in attendees(event).items()
            if is_resource(line) and answer_of(line) == "ACCEPTED"
        }
        if fields.attendees is not UNSET:
            booked &= {comparable(each.address) for each in fields.attendees}
        return sorted(booked)

    async def check(
        self, user: str, addresses: Sequence[str], planned: CalendarObject, *, is_moved: bool
    ) -> None:
        zone = (await self._common.people.get(user)).zone
        for address in addresses:
            if (room := await self._rooms.at(address)) is None:
                continue
            verdict = await self._rooms.check(room.name, planned, zone)
            reason = verdict.refusal
            # Days that a new rule adds have no booking to lose.
            if is_moved and verdict.taken:
                reason = verdict.taken[0].reason
            if reason:
                raise RoomTaken(
                    tr(
                        "{room} is not available at the new time. {reason} Choose another time, or "
                        "edit the event to give up the room",
                        room=room.title,
                        reason=reason,
                    )
                )
