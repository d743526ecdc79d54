"""Times for scripts and for people."""

from __future__ import annotations

from datetime import UTC, date, datetime, time, tzinfo


def utc_time(unix_s: float) -> datetime:
    """Return a time in whole seconds, which msgspec encodes as in 2026-01-31T12:00:00Z."""
    return datetime.fromtimestamp(int(unix_s), UTC)


def local_text(unix_s: float, zone: tzinfo) -> str:
    """Return a time with its zone, such as "2026-07-01 14:30 CEST"."""
    try:
        local = datetime.fromtimestamp(unix_s, zone)
    except (OverflowError, ValueError):  # It is on the first or last day of the calendar.
        local = datetime.fromtimestamp(unix_s, UTC)
    name = local.tzname() or ""
    # `strftime` takes several times as long, and lists have many times.
    text = local.isoformat(" ", "minutes")[:16].lstrip("0")
    return f"{text} {name if name.isalpha() else local.strftime('%z')}"


def weekday_text(day: date) -> str:
    """Return a day such as "Wed 1 Jul 2026"."""
    return f"{day:%a} {day.day} {day:%b %Y}"


def period_text(start: datetime, end: datetime) -> str:
    """Return the day and the times on the clock, without the name of the zone."""
    text = f"{weekday_text(start)}, {start:%H:%M}"
    if end.date() != start.date():
        return f"{text} \N{EN DASH} {weekday_text(end)}, {end:%H:%M}"
    return text if end == start else f"{text}\N{EN DASH}{end:%H:%M}"


def end_of_day(day: date, zone: tzinfo) -> float:
    """Return the Unix time at which a day ends in a zone."""
    return datetime.combine(day, time(23, 59, 59, fold=1), zone).timestamp() + 1


def day_ending_at(unix_s: float, zone: tzinfo) -> date:
    """Return the day for a result of `end_of_day`, also if that was for a zone some hours away."""
    try:
        return datetime.fromtimestamp(unix_s - 12 * 3600, zone).date()
    except (OverflowError, ValueError):
        return date.max if unix_s > 0 else date.min
