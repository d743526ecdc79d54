"""The month in which a visitor chooses a day with free slots. Days are those of the visitor's zone."""

from __future__ import annotations

from calendar import Calendar
from collections.abc import Awaitable, Callable, Mapping, Sequence
from datetime import date, datetime, timedelta, tzinfo
from itertools import groupby
from typing import Any, Final

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.platform.i18n.formats import first_weekday
from penncloud.services.calendars.booking.bookings import is_ambiguous
from penncloud.services.calendars.booking.hours import first_instant
from penncloud.services.identity.profiles import city_zones
from penncloud.web.calendars._dates import date_text
from penncloud.web.core.errors import WebError
from penncloud.web.core.forms import Form

# A page opens with the first of so many months that has a free slot.
_SEARCHED_MONTHS: Final = 3
_LATEST_S: Final = 2**35

# Returns the starts of the free slots from one time on and before another, in Unix seconds.
type FreeSlots = Callable[[int, int], Awaitable[Sequence[int]]]


@frozen
class Month:
    """A month with the starts of its free slots by day. `earliest` and `last` are the bookable days."""

    first: date
    starts: Mapping[date, Sequence[datetime]]
    earliest: date
    last: date

    @property
    def weeks(self) -> list[list[date]]:
        return Calendar(first_weekday()).monthdatescalendar(self.first.year, self.first.month)

    @property
    def previous(self) -> date | None:
        """The first day of the month before, if that can be booked."""
        return (self.first - timedelta(1)).replace(day=1) if self.first > self.earliest else None

    @property
    def following(self) -> date | None:
        first = _next_month(self.first)
        return first if first <= self.last else None

    def nearest_day(self, wanted: date) -> date | None:
        """Return the first day with slots from `wanted` on, or else the last one before it."""
        later = (day for day in self.starts if day >= wanted)
        return next(later, max(self.starts, default=None))


async def month_values(
    query: Form, zone: tzinfo, earliest: date, last: date, free: FreeSlots
) -> dict[str, Any]:
    """Return the values for booking_slots.html. The parameter `from` names the day to show."""

    async def read(first: date) -> Month:
        span = first_instant(first, 0, zone), first_instant(_next_month(first), 0, zone)
        times = (datetime.fromtimestamp(each, zone) for each in await free(*span))
        starts = {day: list(some) for day, some in groupby(times, datetime.date)}
        return Month(first, starts, earliest, last)

    asked = _asked_day(query, zone)
    wanted = max(min(asked or earliest, last), earliest)
    month = await read(wanted.replace(day=1))
    for _ in range(0 if asked else _SEARCHED_MONTHS - 1):
        if month.starts or month.following is None:
            break
        month = await read(month.following)
    day = month.nearest_day(wanted)
    return {
        "month": month,
        "chosen_day": day,
        "slots": [(int(x.timestamp()), time_text(x)) for x in month.starts[day]] if day else [],
        "zones_by_region": _zones_by_region(str(zone)),
    }


def start_of(fields: Form) -> int:
    """Return the start of the chosen slot in Unix seconds, or 0."""
    return fields.integer("start", 0, 0, _LATEST_S)


def time_text(moment: datetime, skeleton: str = "jm") -> str:
    """Format a time, with the zone's abbreviation if the clocks show that time twice."""
    text = date_text(moment, skeleton)
    return f"{text} ({moment.tzname()})" if is_ambiguous(moment) else text


def _asked_day(query: Form, zone: tzinfo) -> date | None:
    if start_s := start_of(query):  # That slot has been taken, so the others of its day are shown.
        return datetime.fromtimestamp(start_s, zone).date()
    text = query.text("from", "").strip()
    try:
        return date.fromisoformat(text) if text else None
    except ValueError as error:
        raise WebError(400, tr("Enter a date such as 2026-03-31.")) from error


def _next_month(first: date) -> date:
    return (first + timedelta(31)).replace(day=1)


def _zones_by_region(chosen: str) -> dict[str, list[tuple[str, str]]]:
    """Return the names of the zones with their cities. A city fits a phone, and can be found by typing."""
    regions: dict[str, list[tuple[str, str]]] = {}
    for name in sorted({*city_zones(), "UTC", chosen}):
        # The sign of a name such as Etc/GMT+5 is the opposite of its offset, so it stays whole.
        label = name if name.startswith("Etc/") else name.rpartition("/")[2].replace("_", " ")
        regions.setdefault(name.partition("/")[0], []).append((name, label))
    return regions
