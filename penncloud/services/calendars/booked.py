"""Hides the visitors of bookings at public links, and declares how invitations look them up."""

from __future__ import annotations

import re
from datetime import tzinfo
from typing import NamedTuple, Protocol

from penncloud.services.calendars.ical.components import Component
from penncloud.services.calendars.ical.fields import written_address
from penncloud.services.calendars.ical.objects import BUSY_TITLE, CalendarObject


class MailedVisitor(NamedTuple):
    """The time zone of a booking's visitor, and the URL at which to change it, or ""."""

    zone: tzinfo
    url: str


class BookingVisitors(Protocol):
    async def visitor(self, owner: str, uid: str, address: str) -> MailedVisitor | None:
        """Return the visitor of a booking at a page that `owner` has or manages, if the address is theirs."""

    async def expect_change(self, owner: str, event: CalendarObject) -> None:
        """Prepare for a change of a booking in a calendar of `owner`, which can move its reminder."""


def without_visitor(data: bytes) -> bytes:
    """Return a booking for a public link: its times, and a title and location that name no attendee."""
    content = CalendarObject(data)
    public = content.times_only()
    for event, source in zip(public.components, content.components, strict=True):
        names = _names_of_guests(source)
        # Until the owner edits it, the title is "PAGE: NAME".
        title, location = source.text("SUMMARY").partition(": ")[0], source.text("LOCATION")
        event.set_text("SUMMARY", BUSY_TITLE if _mentions(title, names) else title)
        if not _mentions(location, names):
            event.set_text("LOCATION", location)
    return public.calendar.encode()


def _names_of_guests(event: Component) -> set[str]:
    """Return the words in the names and addresses of the people who are invited."""
    names = (
        f"{line.parameter('CN')} {written_address(line).rpartition('@')[0]}"
        for line in event.all("ATTENDEE")
        if line.parameter("ROLE").upper() != "CHAIR"
        and line.parameter("CUTYPE").upper() not in ("ROOM", "RESOURCE")
    )
    return {word for name in names for word in re.findall(r"\w{2,}", name.casefold())}


def _mentions(text: str, names: set[str]) -> bool:
    text = text.casefold()
    words = re.findall(r"\w+", text)
    # Some scripts have no spaces between words.
    return any(name in words if name.isascii() else name in text for name in names)
