"""The next times at which a group of people is free."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta
from itertools import islice
from math import inf
from typing import Final

from penncloud.services.calendars.busy import Busy
from penncloud.services.calendars.preferences import Preferences

SEARCHED_DAYS: Final = 28
OFF: Final = "BUSY-UNAVAILABLE"  # the `Busy.kind` of times outside the working hours
_SUGGESTED: Final = 4
_PER_DAY: Final = 2
_STEP: Final = timedelta(minutes=15)


def free_starts(
    busy: Iterable[Busy], earliest: datetime, length: timedelta, hours: Preferences
) -> list[datetime]:
    """Return starts within the working hours, which apply in the zone of `earliest`."""
    taken, found = sorted(busy), list[datetime]()
    for day in (earliest.date() + timedelta(offset) for offset in range(SEARCHED_DAYS)):
        if day.weekday() in hours.work_days and len(found) < _SUGGESTED:
            opening, closing = (
                datetime.combine(day, each, earliest.tzinfo)
                for each in (hours.work_start, hours.work_end)
            )
            found += islice(_within(taken, max(opening, earliest), closing, length), _PER_DAY)
    return found[:_SUGGESTED]


def time_off(hours: Preferences, earliest: datetime) -> Iterator[Busy]:
    """Yield the times outside working hours in the zone of `earliest`, for all searched days."""
    first, zone, since_s = earliest.date(), earliest.tzinfo, -inf
    for day in (first + timedelta(offset) for offset in range(SEARCHED_DAYS + 1)):
        if day.weekday() in hours.work_days:
            yield Busy(since_s, datetime.combine(day, hours.work_start, zone).timestamp(), OFF)
            since_s = datetime.combine(day, hours.work_end, zone).timestamp()
    yield Busy(since_s, inf, OFF)


def _within(
    taken: list[Busy], start: datetime, closing: datetime, length: timedelta
) -> Iterator[datetime]:
    """Yield starts at quarters of an hour. Their times do not overlap."""
    taken = [x for x in taken if x.end_s > start.timestamp() and x.start_s < closing.timestamp()]
    start += (start.replace(minute=0, second=0, microsecond=0) - start) % _STEP
    while start + length <= closing:
        first_s, last_s = start.timestamp(), (start + length).timestamp()
        if any(each.start_s < last_s and each.end_s > first_s for each in taken):
            start += _STEP
        else:
            yield start
            start += max(length + -length % _STEP, 2 * _STEP)
