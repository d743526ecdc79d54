"""The settings of a booking page, and how weekly hours are written."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from itertools import pairwise
from typing import Annotated, Final
from unicodedata import normalize

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.base.fields import Field, Fields, Integer, Text
from penncloud.services.identity.profiles import check_time_zone

MAX_HOURS_CHARS: Final = 200
MAX_PERIODS: Final = 12
_DAY_MINUTES: Final = 24 * 60
_TIME: Final = r"([0-9]{1,2})(?:[:.h]([0-5][0-9])?)? ?(?:([ap])\.?(?:m\.?)?)?"
_PERIOD: Final = re.compile(rf"{_TIME} ?(?:[-~\N{{EN DASH}}\N{{EM DASH}}]|to) ?{_TIME}")


class BadBookingPage(PennCloudError):
    """The settings of a booking page are invalid. The message gives the reason."""


def parse_hours(text: str) -> list[tuple[int, int]]:
    """Return the periods of a text such as "9-12, 1pm-5pm" in minutes of the day. Raises BadBookingPage."""
    if len(text) > MAX_HOURS_CHARS:
        raise _not_hours(text)
    parts = (" ".join(each.split()) for each in re.split("[,;]", normalize("NFKC", text)))
    periods = sorted(_period(each) for each in parts if each)
    if len(periods) > MAX_PERIODS:
        raise BadBookingPage(tr("a day can have at most {limit} periods", limit=MAX_PERIODS))
    if any(end > start for (_, end), (start, _) in pairwise(periods)):
        raise BadBookingPage(tr("the hours “{text}” overlap", text=text.strip()))
    return periods


def hours_text(periods: Iterable[tuple[int, int]]) -> str:
    return ", ".join("-".join(f"{x // 60:02}:{x % 60:02}" for x in each) for each in periods)


def _period(text: str) -> tuple[int, int]:
    match = _PERIOD.fullmatch(text.lower())
    if match is None:
        raise _not_hours(text)
    end = _minutes(match[4], match[5], match[6]) or _DAY_MINUTES
    start = _minutes(match[1], match[2], match[3])
    if match[6] == "p" and not match[3] and start + 12 * 60 < end:  # as in 1-5pm
        start += 12 * 60
    if not start < end <= _DAY_MINUTES:
        raise _not_hours(text)
    return start, end


def _minutes(hour: str, minute: str | None, half: str | None) -> int:
    hours = int(hour)
    if half and hours <= 12:
        hours = hours % 12 + (12 if half == "p" else 0)
    return hours * 60 + int(minute or 0)


def _not_hours(text: str) -> BadBookingPage:
    return BadBookingPage(
        tr("“{text}” is not a period within one day, such as 9:00-17:00", text=text[:40])
    )


def _check_week(days: Sequence[str]) -> tuple[str, ...]:
    if len(days) != 7:
        raise BadBookingPage(tr("give the hours of seven days, from Monday on"))
    return tuple(hours_text(parse_hours(each)) for each in days)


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
            help='seven strings from Monday on, such as "09:00-12:00, 13:00-17:00", in `time_zone`',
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


BOOKING_FIELDS: Final = Fields(BookingSettings, BadBookingPage)


def check_bookable(settings: BookingSettings) -> None:
    """Raise BadBookingPage if the settings together leave no time to book."""
    if settings.notice_hours >= (settings.horizon_days + 1) * 24:
        raise BadBookingPage(
            tr("the minimum notice is longer than the time that can be booked ahead")
        )
    periods = (period for day in settings.hours for period in parse_hours(day))
    if not any(end - start >= settings.duration_minutes for start, end in periods):
        raise BadBookingPage(tr("no day has hours that are long enough for a booking"))
