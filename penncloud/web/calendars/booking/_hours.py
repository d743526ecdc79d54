"""The hours of a booking page as the rows of its form. Times are HH:MM, as time inputs have them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import zip_longest
from typing import Any, NamedTuple

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.calendars.booking.settings import (
    BadBookingPage,
    BookingSettings,
    hours_text,
    parse_date_hours,
    parse_hours,
)
from penncloud.web.core.forms import Form


class Period(NamedTuple):
    """A row of the form. A date without times is closed."""

    start: str = ""
    end: str = ""
    date: str = ""

    @property
    def text(self) -> str:
        """The period as the settings have it. Raises BadBookingPage."""
        if bool(self.start) != bool(self.end):
            raise BadBookingPage(tr("choose both a start and an end for each period"))
        return f"{self.start}-{self.end}" if self.start else ""


@frozen
class ChosenHours:
    """The periods of each weekday from Monday on, and those of certain dates."""

    week: Sequence[Sequence[Period]]
    dates: Sequence[Period]

    @classmethod
    def of(cls, settings: BookingSettings) -> ChosenHours:
        dates = [
            period._replace(date=day.isoformat())
            for day, minutes in map(parse_date_hours, settings.dates)
            for period in _periods(minutes) or [Period()]
        ]
        return cls([_periods(parse_hours(each)) for each in settings.hours], dates)

    @classmethod
    def read(cls, form: Form) -> ChosenHours:
        return cls([_read_rows(form, str(day)) for day in range(7)], _read_rows(form, "dates"))


def read_hours(form: Form) -> dict[str, Any]:
    """Return the settings `hours` and `dates` of a submitted form. Raises BadBookingPage."""
    if "start-0" not in form.fields:  # The previous release has rendered the form.
        return {"hours": tuple(form.text(f"hours-{day}", "") for day in range(7))}
    chosen = ChosenHours.read(form)
    if not all(each.date for each in chosen.dates):
        raise BadBookingPage(tr("choose the date for these hours"))
    week = (", ".join(each.text for each in periods) for periods in chosen.week)
    return {
        "hours": tuple(hours_text(parse_hours(each)) for each in week),
        "dates": tuple(f"{each.date} {each.text}" for each in chosen.dates),
    }


def _read_rows(form: Form, name: str) -> list[Period]:
    columns = (form.all(f"{field}-{name}") for field in Period._fields)
    return [Period(*row) for row in zip_longest(*columns, fillvalue="") if any(row)]


def _periods(minutes: Iterable[tuple[int, int]]) -> list[Period]:
    return [Period(_clock(start), _clock(end)) for start, end in minutes]


def _clock(minutes: int) -> str:
    return f"{minutes // 60 % 24:02}:{minutes % 60:02}"
