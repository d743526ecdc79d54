"""Dates, times and durations of iCalendar (RFC 5545, 3.3)."""

from __future__ import annotations

import re
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from typing import Final, TypeAlias

from penncloud.platform.i18n import tr
from penncloud.services.calendars.ical.components import BadCalendarData, Component, Property

# A whole day, a `datetime` in a zone, or a floating one, which is the same on the clock in every zone.
Time: TypeAlias = date

DAY_S: Final = 86_400
# Times are kept within these, which leaves room to convert them to any zone.
EARLIEST: Final = datetime(2, 1, 1)
LATEST: Final = datetime(9998, 12, 31)
_EPOCH: Final = datetime(1970, 1, 1)
_TIME: Final = re.compile(
    r"(\d{4})-?(\d\d)-?(\d\d)(?:T(\d\d):?(\d\d)(?::?(\d\d))?)?(Z?)", re.ASCII | re.IGNORECASE
)
_DURATION: Final = re.compile(
    r"([+-]?)P(?:(\d{1,5})W)?(?:(\d{1,6})D)?T?(?:(\d{1,7})H)?(?:(\d{1,9})M)?(?:(\d{1,10})S)?",
    re.ASCII | re.IGNORECASE,
)


def parse_time(text: str, zone: tzinfo | None = None) -> Time:
    """Return a date, or a time in UTC or else in `zone`. Raises BadCalendarData."""
    if match := _TIME.fullmatch(text.strip()):
        year, month, day, hour, minute, second = (int(each or 0) for each in match.groups()[:6])
        try:
            local = datetime(year, month, day, hour, minute, 59 if second == 60 else second)
        except ValueError:
            pass
        else:
            local = min(max(local, EARLIEST), LATEST)
            return local.replace(tzinfo=UTC if match[7] else zone) if match[4] else local.date()
    raise BadCalendarData(tr("“{text}” is not a date or time", text=text[:40]))


def parse_duration(text: str) -> timedelta:
    """Parse an iCalendar duration such as `PT15M`. Raises BadCalendarData."""
    match = _DURATION.fullmatch(text.strip())
    if match is None:
        raise BadCalendarData(tr("“{text}” is not a duration", text=text[:40]))
    weeks, days, hours, minutes, seconds = (int(each or 0) for each in match.groups()[1:])
    length = timedelta(weeks=weeks, days=days, hours=hours, minutes=minutes, seconds=seconds)
    return -length if match[1] == "-" else length


def duration_text(length: timedelta) -> str:
    sign, length = "-" if length < timedelta() else "", abs(length)
    if length and not length.seconds:
        return f"{sign}P{length.days}D"
    minutes, seconds = divmod(int(length.total_seconds()), 60)
    return f"{sign}PT{minutes}M" + (f"{seconds}S" if seconds else "")


def zone_of(value: Time) -> tzinfo | None:
    return value.tzinfo if isinstance(value, datetime) else None


def wall_clock(value: Time) -> datetime:
    """Return a time without its zone, or the midnight at which a day begins."""
    if isinstance(value, datetime):
        return value.replace(tzinfo=None)
    return datetime.combine(value, time())


def instant(value: Time, zone: tzinfo = UTC) -> float:
    """Convert a time to Unix seconds. `zone` applies to dates and floating times."""
    if isinstance(value, datetime) and value.tzinfo is not None:
        return value.timestamp()
    return wall_clock(value).replace(tzinfo=zone).timestamp()


def clock_in_utc(unix_s: float) -> datetime:
    """Convert Unix seconds to a naive UTC datetime. Infinity becomes `LATEST`."""
    lowest, highest = (EARLIEST - _EPOCH).total_seconds(), (LATEST - _EPOCH).total_seconds()
    return _EPOCH + timedelta(seconds=min(max(unix_s, lowest), highest))


def later(value: Time, length: timedelta) -> Time:
    """Add a duration to a time in wall-clock terms, clamped to `EARLIEST` and `LATEST`."""
    local = wall_clock(value)
    return value + min(max(length, EARLIEST - local), LATEST - local)


def time_text(value: Time) -> str:
    """Return a time as 20260131, 20260131T120000 or, if it has a zone, 20260131T110000Z."""
    if isinstance(value, datetime) and value.tzinfo is not None:
        return _digits(value.astimezone(UTC)) + "Z"
    return _digits(value)


def time_property(name: str, value: Time) -> Property:
    """Return a property such as DTSTART. The name of a zone is its `str`; see `zones.add_zones`."""
    if not isinstance(value, datetime):
        return Property(name, _digits(value), ";VALUE=DATE")
    # A local time that occurs twice means the first of the two (RFC 5545, 3.3.5).
    if value.tzinfo is None or str(value.tzinfo) == "UTC" or value.fold:
        return Property(name, time_text(value))
    return Property(name, _digits(value)).with_parameters(tzid=str(value.tzinfo))


def stamp_property(name: str, unix_s: float) -> Property:
    """Return a property in UTC, such as DTSTAMP."""
    return Property(name, _digits(clock_in_utc(unix_s)) + "Z")


def read_stamp[T](component: Component, name: str, default: T) -> float | T:
    """Return a property such as DTSTAMP in Unix seconds, or `default` if it is missing or invalid."""
    try:
        return instant(parse_time(component.text(name)))
    except BadCalendarData:
        return default


def _digits(value: Time) -> str:
    day = f"{value.year:04}{value.month:02}{value.day:02}"
    return f"{day}T{value:%H%M%S}" if isinstance(value, datetime) else day
