"""Calendar objects (RFC 4791, 4.1): one event, task or journal entry with its overrides and time zones."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, tzinfo
from functools import cached_property
from math import inf
from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.calendars.ical.components import (
    MAX_LINES,
    TOO_MANY_LINES,
    Component,
    Property,
    new_calendar,
    parse_calendar,
    unfold,
)
from penncloud.services.calendars.ical.series import Occurrence, Series
from penncloud.services.calendars.ical.times import parse_time, read_stamp
from penncloud.services.calendars.ical.zone_definitions import add_zones
from penncloud.services.calendars.ical.zones import Zones
from penncloud.services.collections.collections import BadObject, ObjectTooLarge, check_size

KINDS: Final = ("VEVENT", "VTODO", "VJOURNAL")
BUSY_TITLE: Final = "Busy"
_TIMES: Final = frozenset(
    {"UID", "DTSTAMP", "SEQUENCE", "TRANSP", "STATUS", "CLASS", "RECURRENCE-ID"}
    | {"DTSTART", "DTEND", "DUE", "DURATION", "RRULE", "RDATE", "EXRULE", "EXDATE"}
)


class NotOneObject(BadObject):
    """The data is valid iCalendar, but not exactly one calendar object."""


class UnsupportedComponent(NotOneObject):
    """The data has no event, task or journal entry, or one that this calendar does not take."""


def is_private(component: Component) -> bool:
    """Return whether a component is private. An unknown CLASS counts as that (RFC 5545, 3.8.1.3)."""
    return component.word("CLASS") not in ("", "PUBLIC")


class CalendarObject:
    """A parsed event, task or journal entry, with the bytes from which it was read.

    To change it, `build` a new object from `calendar.copy()`.
    """

    def __init__(self, data: bytes, calendar: Component | None = None) -> None:
        """Parse an object. Call `check` next, unless the data comes from the store. Raises BadObject."""
        check_size(data)
        # Once it is stored, it has to pass `parse_calendar`, or its whole calendar could not be shown.
        if calendar and data.count(b"\n") > MAX_LINES and unfold(data).count(b"\n") > MAX_LINES:
            raise ObjectTooLarge(TOO_MANY_LINES)
        self.data = data
        self.calendar = calendar or parse_calendar(data)
        self.components = [each for each in self.calendar.children if each.name in KINDS]
        if not self.components:
            raise UnsupportedComponent(tr("it has no event, task or journal entry"))
        self.kind = self.components[0].name
        self.uid = self.components[0].text("UID")
        self.zones = Zones(self.calendar)

    @classmethod
    def build(cls, calendar: Component) -> CalendarObject:
        """Return the object for a VCALENDAR, which gets the VTIMEZONEs that it needs. Raises BadObject."""
        add_zones(calendar)
        return cls(calendar.encode(), calendar)

    @cached_property
    def series(self) -> Series:
        return Series(self.components, self.zones)

    @cached_property
    def bounds(self) -> tuple[float, float]:
        return self.series.bounds()

    @property
    def main(self) -> Component:
        """The master component of the series, or else the first override."""
        return self.series.master or self.components[0]

    @property
    def is_private(self) -> bool:
        """Whether any occurrence is private."""
        return any(map(is_private, self.components))

    def check(self) -> None:
        """Raise BadObject unless the object is valid for storing in a calendar."""
        if not self.uid.strip():
            raise NotOneObject(tr("it has no UID"))
        if any((x.name, x.text("UID")) != (self.kind, self.uid) for x in self.components):
            raise NotOneObject(tr("its components have to be of one kind, and have the same UID"))
        if sum(each.get("RECURRENCE-ID") is None for each in self.components) > 1:
            raise NotOneObject(tr("two of its components have no RECURRENCE-ID"))
        _ = self.bounds
        self.zones.check()

    def occurrences(self, start_s: float, end_s: float, zone: tzinfo = UTC) -> Iterator[Occurrence]:
        """The occurrences in a range, see `Series.between`. `zone` applies to dates and floating times."""
        return self.series.between(start_s, end_s, zone)

    def find(self, key: str) -> Occurrence | None:
        """Return the occurrence with an `Occurrence.key`; for "", the first one. Raises BadObject."""
        if key:
            return self.series.find(parse_time(key))
        return self.series.first or next(iter(self.series.overrides.values()), None)

    def overlaps(self, start_s: float, end_s: float, zone: tzinfo = UTC) -> bool:
        """Return whether the object matches a CalDAV time range (RFC 4791, 9.9)."""
        if self.kind == "VTODO" and self.find("") is None:
            created_s = read_stamp(self.main, "CREATED", None)
            completed_s = read_stamp(self.main, "COMPLETED", None)
            if completed_s is None:
                return end_s > (-inf if created_s is None else created_s)
            times = completed_s, completed_s if created_s is None else created_s
            return start_s <= max(times) and end_s >= min(times)
        return any(self.occurrences(start_s, end_s, zone))

    def times_only(self) -> CalendarObject:
        """Return a copy with only the times, for somebody who may see only free/busy information."""
        calendar = new_calendar(self.calendar.named("VTIMEZONE"))
        for component in self.components:
            kept = [each for each in component.properties if each.name in _TIMES]
            calendar.children.append(Component(self.kind, [*kept, Property("SUMMARY", BUSY_TITLE)]))
        return CalendarObject(calendar.encode(), calendar)
