"""Computes the slots in the weekly hours of a booking page. Times are Unix seconds."""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Iterator
from datetime import date, datetime, time, timedelta, tzinfo
from itertools import accumulate
from zoneinfo import ZoneInfo

from penncloud.services.calendars.booking.settings import BookingSettings, parse_hours


def first_instant(day: date, minutes: int, zone: tzinfo) -> int:
    """Return when the clocks of a zone first show a time of day, or skip it."""
    wall = datetime.combine(day, time()) + timedelta(minutes=minutes)
    found = int(min(wall.replace(tzinfo=zone, fold=fold).timestamp() for fold in (0, 1)))
    while datetime.fromtimestamp(found, zone).replace(tzinfo=None) < wall:
        found += 60
    return found


def bookable_period(settings: BookingSettings, now: float) -> tuple[float, float]:
    """Return the earliest start that the notice allows, and the end of the horizon's last day."""
    zone = ZoneInfo(settings.time_zone)
    last_day = _day(now, zone) + timedelta(settings.horizon_days)
    return now + settings.notice_hours * 3600, first_instant(last_day, 24 * 60, zone)


def free_starts(
    settings: BookingSettings,
    first_s: float,
    stop_s: float,
    busy: Iterable[tuple[float, float]],
    booked_starts: Iterable[float],
) -> Iterator[int]:
    """Yield the starts of the free slots from `first_s` on and before `stop_s`.

    `booked_starts` are those of the page's bookings. They count for the day in the page's zone.
    """
    zone, taken = ZoneInfo(settings.time_zone), sorted(busy)
    counts = Counter(_day(each, zone) for each in booked_starts)
    starts = [start_s for start_s, _ in taken]
    latest_ends = list(accumulate((end_s for _, end_s in taken), max))
    length_s, buffer_s = settings.duration_minutes * 60, settings.buffer_minutes * 60
    day = _day(first_s, zone)
    while day <= _day(stop_s, zone):
        is_full = 0 < settings.daily_limit <= counts[day]
        for start_s in () if is_full else _starts_on(day, settings):
            before = bisect_left(starts, start_s + length_s + buffer_s)
            is_taken = before > 0 and latest_ends[before - 1] > start_s - buffer_s
            if first_s <= start_s < stop_s and not is_taken:
                yield start_s
        day += timedelta(1)


def _starts_on(day: date, settings: BookingSettings) -> Iterator[int]:
    """Yield the starts of a day's slots. They have their full length also while the clocks change."""
    zone, length_s = ZoneInfo(settings.time_zone), settings.duration_minutes * 60
    for period in parse_hours(settings.hours[day.weekday()]):
        opening_s, closing_s = (first_instant(day, each, zone) for each in period)
        yield from range(
            opening_s, closing_s - length_s + 1, length_s + settings.buffer_minutes * 60
        )


def _day(unix_s: float, zone: tzinfo) -> date:
    return datetime.fromtimestamp(unix_s, zone).date()
