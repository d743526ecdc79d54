"""Computes the slots in the hours of a booking page. Times are Unix seconds."""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from datetime import date, datetime, time, timedelta, tzinfo
from itertools import accumulate
from typing import NamedTuple
from zoneinfo import ZoneInfo

from penncloud.services.calendars.booking.settings import (
    BookingSettings,
    parse_date_hours,
    parse_hours,
)


class Taken(NamedTuple):
    """A busy time. `buffer_s` is the time that has to stay free on each side of it."""

    start_s: float
    end_s: float
    buffer_s: int = 0


def first_instant(day: date, minutes: int, zone: tzinfo) -> int:
    """Return when the clocks of a zone first show a time of day, or skip it."""
    wall = datetime.combine(day, time()) + timedelta(minutes=minutes)
    found = int(min(wall.replace(tzinfo=zone, fold=fold).timestamp() for fold in (0, 1)))
    while datetime.fromtimestamp(found, zone).replace(tzinfo=None) < wall:
        found += 60
    return found


def bookable_period(settings: BookingSettings, now: float) -> tuple[float, float]:
    """Return the earliest start that a page allows, and the time before which the last slot begins.

    A page without weekly hours offers all its dates, however far ahead they are.
    """
    zone, earliest_s = ZoneInfo(settings.time_zone), now + settings.notice_hours * 3600
    spans = [
        (first_instant(day, periods[0][0], zone), first_instant(day, periods[-1][1], zone))
        for day, periods in map(parse_date_hours, settings.dates)
        if periods
    ]
    if any(settings.hours):
        last_day = _day(now, zone) + timedelta(settings.horizon_days)
        return earliest_s, first_instant(last_day, 24 * 60, zone)
    coming = [(start_s, end_s) for start_s, end_s in spans if end_s > earliest_s]
    if not coming:
        return earliest_s, earliest_s + 1
    return max(earliest_s, coming[0][0]), max(end_s for _, end_s in coming)


def free_starts(
    settings: BookingSettings,
    span: tuple[float, float],
    length_s: int,
    busy: Iterable[Taken],
    booked_starts: Iterable[float],
) -> list[int]:
    """Return the starts within `span` at which a booking of a length fits.

    The gap between two bookings is the larger one of their buffers. `booked_starts` are those of the page's
    bookings. They count for the day in the page's zone.
    """
    zone, buffer_s = ZoneInfo(settings.time_zone), settings.buffer_minutes * 60
    counts = Counter(_day(each, zone) for each in booked_starts)
    taken = sorted(
        (x.start_s - max(buffer_s, x.buffer_s), x.end_s + max(buffer_s, x.buffer_s)) for x in busy
    )
    starts = [start_s for start_s, _ in taken]
    latest_ends = list(accumulate((end_s for _, end_s in taken), max))

    def is_free(start_s: int) -> bool:
        before = bisect_left(starts, start_s + length_s)
        if before > 0 and latest_ends[before - 1] > start_s:
            return False
        return not 0 < settings.daily_limit <= counts[_day(start_s, zone)]

    first_s, stop_s = span
    dates = dict(map(parse_date_hours, settings.dates))
    offered: set[int] = set()
    day = _day(first_s, zone) - timedelta(1)  # Its hours can last beyond midnight.
    while day <= _day(stop_s, zone):
        offered.update(_starts_on(day, settings, dates, length_s))
        day += timedelta(1)
    return sorted(each for each in offered if first_s <= each < stop_s and is_free(each))


def _starts_on(
    day: date, settings: BookingSettings, dates: Mapping[date, list[tuple[int, int]]], length_s: int
) -> Iterator[int]:
    """Yield the starts in a day's hours. Slots have their full length also while the clocks change."""
    zone = ZoneInfo(settings.time_zone)
    step_s = (settings.duration_minutes + settings.buffer_minutes) * 60
    for period in dates[day] if day in dates else parse_hours(settings.hours[day.weekday()]):
        opening_s, closing_s = (first_instant(day, each, zone) for each in period)
        yield from range(opening_s, closing_s - length_s + 1, step_s)


def _day(unix_s: float, zone: tzinfo) -> date:
    return datetime.fromtimestamp(unix_s, zone).date()
