"""What calendars need to know about the events that visitors have booked. `booking` has the answers."""

from __future__ import annotations

from datetime import tzinfo
from typing import NamedTuple, Protocol

from penncloud.services.calendars.ical.components import Component
from penncloud.services.calendars.ical.fields import written_address
from penncloud.services.calendars.ical.objects import BUSY_TITLE, CalendarObject
from penncloud.services.identity.profiles import words_of


class MailedVisitor(NamedTuple):
    """The time zone of a booking's visitor, and the URL at which to change it, or ""."""

    zone: tzinfo
    url: str


class BookingVisitors(Protocol):
    async def visitor(self, owner: str, uid: str, address: str) -> MailedVisitor | None:
        """Return the visitor of a booking with `owner`, or None if the address is somebody else's."""

    async def expect_change(self, owner: str) -> None:
        """Prepare for a change of a booking's event, which can move its reminder."""


def without_visitor(data: bytes) -> bytes:
    """Return a booking for a public link: its times, and a title and location that name no attendee."""
    content = CalendarObject(data)
    public = content.times_only()
    for event, source in zip(public.components, content.components, strict=True):
        names = _words_of_guests(source)
        # Until the owner edits it, the title is "PAGE: NAME".
        title, location = source.text("SUMMARY").partition(": ")[0], source.text("LOCATION")
        event.set_text("SUMMARY", title if names.isdisjoint(words_of(title)) else BUSY_TITLE)
        if names.isdisjoint(words_of(location)):
            event.set_text("LOCATION", location)
    return public.calendar.encode()


def _words_of_guests(event: Component) -> set[str]:
    names = (
        f"{line.parameter('CN')} {written_address(line).rpartition('@')[0]}"
        for line in event.all("ATTENDEE")
        if line.parameter("ROLE").upper() != "CHAIR"
        and line.parameter("CUTYPE").upper() not in ("ROOM", "RESOURCE")
    )
    return {word for name in names for word in words_of(name) if word.isalpha()}
