"""The settings of a booking page, and how hours are written."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from datetime import date
from itertools import pairwise
from typing import Annotated, Final, NamedTuple
from unicodedata import normalize

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.base.fields import Choice, Field, Fields, Integer, Text
from penncloud.services.identity.profiles import check_time_zone

MAX_HOURS_CHARS: Final = 200
MAX_PERIODS: Final = 12
MAX_DATES: Final = 100
MAX_REMINDER_HOURS: Final = 168
_DAY_MINUTES: Final = 24 * 60
_NOON: Final = 12 * 60
# Somebody who writes an earlier start, as in "2-4", may mean the afternoon.
_MORNING: Final = 7 * 60
_YEARS: Final = range(2000, 2200)
_AS_STORED: Final = re.compile("[0-9]{2}:[0-9]{2} ?- ?[0-9]{2}:[0-9]{2}")
_TIME: Final = r"([0-9]{1,2})(?:[:.h]([0-5][0-9])?)? ?(?:([ap])\.?(?:m\.?)?)?"
_PERIOD: Final = re.compile(rf"{_TIME} ?(?:[-~\N{{EN DASH}}\N{{EM DASH}}]|to) ?{_TIME}")


class BadBookingPage(PennCloudError):
    """The settings of a booking page are invalid. The message gives the reason."""


class _Clock(NamedTuple):
    """A written time. Unless it `is_certain`, it can also mean twelve hours later."""

    minutes: int
    is_certain: bool


def parse_hours(text: str) -> list[tuple[int, int]]:
    """Return the periods of a text such as "9-12, 1pm-5pm" in minutes since midnight.

    A period can end on the next day, up to 24 hours after its start. Raises BadBookingPage.
    """
    if len(text) > MAX_HOURS_CHARS:
        raise _not_hours(text)
    parts = (" ".join(each.split()) for each in re.split("[,;]", normalize("NFKC", text)))
    periods: list[tuple[int, int]] = []
    for part in filter(None, parts):
        periods.append(_period(part, periods[-1][1] if periods else None))
    periods.sort()
    if len(periods) > MAX_PERIODS:
        raise BadBookingPage(tr("a day can have at most {limit} periods", limit=MAX_PERIODS))
    if any(end > start for (_, end), (start, _) in pairwise(periods)):
        raise BadBookingPage(tr("the hours “{text}” overlap", text=text.strip()))
    return periods


def hours_text(periods: Iterable[tuple[int, int]]) -> str:
    return ", ".join(f"{_clock_text(start)}-{_clock_text(end)}" for start, end in periods)


def parse_date_hours(text: str) -> tuple[date, list[tuple[int, int]]]:
    """Return the day and the periods of a text such as "2027-03-08 16:00-20:00". Raises BadBookingPage."""
    written, _, hours = " ".join(text.split()).partition(" ")
    try:
        day = date.fromisoformat(written.rstrip(":,"))
    except ValueError:
        day = date.min
    if day.year not in _YEARS:
        raise BadBookingPage(
            tr("“{text}” does not begin with a date such as 2027-03-31", text=text[:40])
        )
    return day, parse_hours(hours)


def _clock_text(minutes: int) -> str:
    hour, minute = divmod(minutes - _DAY_MINUTES if minutes > _DAY_MINUTES else minutes, 60)
    return f"{hour:02}:{minute:02}"


def _period(text: str, previous_end: int | None) -> tuple[int, int]:
    """Read one period. `previous_end` is the end of the period that is written before it."""
    match = _PERIOD.fullmatch(text.lower())
    if match is None:
        raise _not_hours(text)
    first, last = _clock(*match.group(1, 2, 3)), _clock(*match.group(4, 5, 6))
    if _AS_STORED.fullmatch(text):
        first, last = _Clock(first.minutes, True), _Clock(last.minutes, True)
    if first.minutes >= _DAY_MINUTES or last.minutes > _DAY_MINUTES:
        raise _not_hours(text)
    start, end = first.minutes, last.minutes
    if not first.is_certain and start < _NOON:
        if match[6] == "p":
            start += _NOON if start + _NOON < end else 0  # as in 1-5pm
        elif not last.is_certain:
            start = _uncertain_start(text, start, previous_end)
    if end <= start and not last.is_certain and end + _NOON > start:
        if first.is_certain and start > _NOON and not match[3]:  # as in 18-8
            raise _ambiguous(text)
        end += _NOON
    return start, end if end > start else end + _DAY_MINUTES


def _uncertain_start(text: str, start: int, previous_end: int | None) -> int:
    """Return the start of a period such as "2-4", in which nothing tells the half of the day."""
    if previous_end is not None and start >= previous_end:
        return start
    can_follow = previous_end is not None and start + _NOON >= previous_end
    if start < _MORNING and can_follow:
        return start + _NOON
    if start < _MORNING or (can_follow and previous_end is not None and previous_end <= _NOON):
        raise _ambiguous(text)
    return start


def _clock(hour: str, minute: str | None, half: str | None) -> _Clock:
    hours = int(hour)
    is_certain = bool(half) or hour.startswith("0") or hours > 12
    if half and hours <= 12:
        hours = hours % 12 + (12 if half == "p" else 0)
    return _Clock(hours * 60 + int(minute or 0), is_certain)


def _not_hours(text: str) -> BadBookingPage:
    return BadBookingPage(tr("“{text}” is not a period such as 9:00-17:00", text=text[:40]))


def _ambiguous(text: str) -> BadBookingPage:
    return BadBookingPage(
        tr(
            "“{text}” can mean two different times; write it like 02:00-04:00 or 14:00-16:00",
            text=text[:40],
        )
    )


def _check_dates(texts: Sequence[str]) -> tuple[str, ...]:
    """Return one text for each date, in order."""
    if len(texts) > MAX_DATES:
        raise BadBookingPage(tr("a booking page can have at most {limit} dates", limit=MAX_DATES))
    by_day: dict[date, list[tuple[int, int]]] = {}
    for day, periods in map(parse_date_hours, filter(str.strip, texts)):
        by_day[day] = parse_hours(hours_text([*by_day.get(day, ()), *periods]))
    return tuple(f"{day} {hours_text(by_day[day])}".strip() for day in sorted(by_day))


def _check_week(days: Sequence[str]) -> tuple[str, ...]:
    if len(days) != 7:
        raise BadBookingPage(tr("give the hours of seven days, from Monday on"))
    return tuple(hours_text(parse_hours(each)) for each in days)


class _Dates(Field):
    """A form sends one value for each date, or one for each of its periods."""

    def parse(self, texts: Sequence[str]) -> tuple[str, ...]:
        return tuple(line for each in texts for line in each.splitlines() if line.strip())

    def format(self, value: Sequence[str]) -> str:
        return "\n".join(value)


class _TimeZone(Field):
    def format(self, value: str) -> str:
        return value.replace("_", " ")

    def check(self, value: str) -> str:
        return check_time_zone(value) or "UTC"


class BookingSettings(Stored, frozen=True, kw_only=True):
    """The settings of a booking page."""

    title: Annotated[str, Text(tr("Title"), 200, is_required=True)]
    time_zone: Annotated[str, _TimeZone(tr("Time zone"))]
    hours: Annotated[
        tuple[str, ...],
        Field(
            tr("Weekly hours"),
            help='seven strings from Monday on, such as "09:00-12:00, 22:00-02:00", in `time_zone`',
            clean=_check_week,
        ),
    ]
    description: Annotated[str, Text(tr("Description"), 2000, rows=3)] = ""
    location: Annotated[str, Text(tr("Location"), 200)] = ""
    duration_minutes: Annotated[int, Integer(tr("Duration in minutes"), 5, 1440)] = 30
    buffer_minutes: Annotated[int, Integer(tr("Buffer before and after, in minutes"), 0, 1440)] = 0
    notice_hours: Annotated[int, Integer(tr("Minimum notice in hours"), 0, 2160)] = 4
    horizon_days: Annotated[int, Integer(tr("Days that can be booked ahead"), 1, 365)] = 60
    daily_limit: Annotated[int, Integer(tr("Bookings per day (0 for no limit)"), 0, 300)] = 0
    room: Annotated[
        str,
        Field(tr("Room or instrument"), help="the short name of what each booking reserves"),
    ] = ""
    subject: Annotated[
        str,
        Choice(
            tr("What visitors book"),
            {
                "auto": tr("Automatic: an instrument alone, or a room with the host"),
                "owner": tr("The host's time, with the room or instrument"),
                "room": tr("Only the room or instrument"),
            },
            help="who must be free besides `room`: `owner`, nobody for `room`, and with `auto`"
            " the owner unless `room` is an instrument",
        ),
    ] = "auto"
    dates: Annotated[
        tuple[str, ...],
        _Dates(
            tr("Hours on certain dates"),
            help='strings such as "2027-03-08 16:00-20:00", which replace the weekly hours of that'
            " day; a date alone closes it",
            clean=_check_dates,
        ),
    ] = ()
    person_limit: Annotated[
        int, Integer(tr("Upcoming bookings per person (0 for no limit)"), 0, 100)
    ] = 0
    question: Annotated[
        str, Text(tr("Question for the visitor"), 200, help="visitors must answer it to book")
    ] = ""
    reminder_hours: Annotated[
        int,
        Integer(
            tr("Remind the visitor, in hours before (0 for no reminder)"), 0, MAX_REMINDER_HOURS
        ),
    ] = 0


BOOKING_FIELDS: Final = Fields(BookingSettings, BadBookingPage)


def check_bookable(settings: BookingSettings) -> None:
    """Raise BadBookingPage if the settings together leave no time to book."""
    if any(settings.hours) and settings.notice_hours >= (settings.horizon_days + 1) * 24:
        raise BadBookingPage(
            tr("the minimum notice is longer than the time that can be booked ahead")
        )
    periods = _all_periods(settings)
    if not any(end - start >= settings.duration_minutes for start, end in periods):
        raise BadBookingPage(tr("no day has hours that are long enough for a booking"))


def needs_finalization(settings: BookingSettings) -> bool:
    """Return whether the previous release would ignore or misread a setting that matters."""
    is_overnight = any(end > _DAY_MINUTES for _, end in _all_periods(settings))
    return bool(settings.dates or settings.person_limit or settings.question or is_overnight)


def _all_periods(settings: BookingSettings) -> list[tuple[int, int]]:
    weekly = [period for day in settings.hours for period in parse_hours(day)]
    return weekly + [period for day in settings.dates for period in parse_date_hours(day)[1]]
