"""Formats times for scripts and for people."""

from __future__ import annotations

import unicodedata
from datetime import UTC, date, datetime, time, tzinfo
from email.utils import parsedate_to_datetime

from penncloud.platform.i18n import Listed, Message, Moment


def utc_time(unix_s: float) -> datetime:
    """Convert Unix seconds to a UTC datetime in whole seconds, encoded like 2026-01-31T12:00:00Z."""
    return datetime.fromtimestamp(int(unix_s), UTC)


def parse_http_date(text: str) -> float | None:
    """Return the Unix time for a date in one of HTTP's three formats (RFC 9110, 5.6.7), or None."""
    try:
        moment = parsedate_to_datetime(text)
    except ValueError, OverflowError:
        return None
    return (moment if moment.tzinfo else moment.replace(tzinfo=UTC)).timestamp()


def local_text(unix_s: float, zone: tzinfo) -> str:
    """Return a time with its zone, such as "2026-07-01 14:30 CEST"."""
    try:
        local = datetime.fromtimestamp(unix_s, zone)
    except OverflowError, ValueError:  # It is on the first or last day of the calendar.
        local = datetime.fromtimestamp(unix_s, UTC)
    name = local.tzname() or ""
    # `strftime` takes several times as long, and lists have many times.
    text = local.isoformat(" ", "minutes")[:16].lstrip("0")
    return f"{text} {name if name.isalpha() else local.strftime('%z')}"


def weekday_text(day: date) -> str:
    """Return a day such as "Wed 1 Jul 2026"."""
    return f"{day:%a} {day.day} {day:%b %Y}"


def period_text(start: datetime, end: datetime) -> str:
    """Format a period as its day and clock times, without the name of the zone."""
    text = f"{weekday_text(start)}, {start:%H:%M}"
    if end.date() != start.date():
        return f"{text} \N{EN DASH} {weekday_text(end)}, {end:%H:%M}"
    return text if end == start else f"{text}\N{EN DASH}{end:%H:%M}"


def local_message(unix_s: float, zone: tzinfo) -> Message:
    """Return `local_text` as a message, which a reader gets in the format of the region."""
    text, _, zone_name = local_text(unix_s, zone).rpartition(" ")
    return Listed.of(
        (Moment(datetime.fromisoformat(text.zfill(16)), "yMMMdjm", text), zone_name), " "
    )


def day_message(day: date, skeleton: str = "yMMMd", neutral: str = "") -> Message:
    """Return a date as a message that is formatted for each reader's region.

    Its English text is `neutral`, or else YYYY-MM-DD.
    """
    start = datetime(day.year, day.month, day.day)
    return Listed.of([Moment(start, skeleton, neutral or start.date().isoformat())])


def period_message(start: datetime, end: datetime) -> Message:
    """Format a period like `period_text`, but as a message that is localized for each reader's region."""
    first, last = (
        Moment(x.replace(tzinfo=None), "yMMMEdjm", period_text(x, x)) for x in (start, end)
    )
    if end.date() != start.date():
        return Listed.of((first, last), " \N{EN DASH} ")
    clock = Moment(last.time, "jm", f"{end:%H:%M}")
    return Listed.of([first] if end == start else [first, clock], "\N{EN DASH}")


def read_clock(text: str) -> time:
    """Parse a time of day such as 14:30. Raises ValueError and OverflowError."""
    hour, minute = map(int, unicodedata.normalize("NFKC", text).split(":")[:2])
    return time(hour, minute)


def end_of_day(day: date, zone: tzinfo) -> float:
    """Return the Unix time at which a day ends in a zone."""
    return datetime.combine(day, time(23, 59, 59, fold=1), zone).timestamp() + 1


def day_ending_at(unix_s: float, zone: tzinfo) -> date:
    """Return the day that ends at a Unix time: the inverse of `end_of_day`, even for a nearby zone."""
    try:
        return datetime.fromtimestamp(unix_s - 12 * 3600, zone).date()
    except OverflowError, ValueError:
        return date.max if unix_s > 0 else date.min
