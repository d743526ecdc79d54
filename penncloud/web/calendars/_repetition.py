"""Converts recurrence rules (RRULE) to and from form fields, and describes them in plain words."""

from __future__ import annotations

import unicodedata
from calendar import monthrange
from collections.abc import Sequence
from datetime import UTC, date, datetime, timedelta, tzinfo
from typing import Final

import msgspec
from attrs import evolve

from penncloud.platform.i18n import Listed, message_of, tr, trc, trn
from penncloud.services.calendars.ical.fields import BadEvent
from penncloud.services.calendars.ical.rules import (
    WEEKDAYS,
    Rule,
    month_end_day,
    month_end_parts,
    parse_rule,
    rule_text,
)
from penncloud.services.calendars.ical.series import Occurrence, Series
from penncloud.services.calendars.ical.times import Time, later, time_text, wall_clock, zone_of
from penncloud.services.collections.collections import BadObject
from penncloud.web.calendars._dates import date_text, weekday_name
from penncloud.web.core.forms import parse_number

# The value of `Repetition.repeat` for what the form cannot express. It stays as it is.
KEPT: Final = "kept"
_UNITS: Final = {
    "DAILY": tr("Every day"),
    "WEEKLY": tr("Every week"),
    "MONTHLY": tr("Every month"),
    "YEARLY": tr("Every year"),
}
_MONTHLY: Final = ("last_day", "day", "last_weekday", "weekday")
_POSITIONS: Final = range(-1, 6)
_LEAP_YEAR: Final = 2000
_BAD_INTERVAL: Final = tr("the repeat interval must be a number from 1 to 9999")
_BAD_COUNT: Final = tr("the number of occurrences must be a number from 1 to 9999")
_OTHER_RULE: Final = tr("Repeats as set in another app")


class Repetition(msgspec.Struct, frozen=True):
    """The recurrence fields of the event form, as typed.

    Without `days`, an event repeats on the weekday of its start.
    """

    repeat: str = ""
    interval: str = "1"
    days: tuple[str, ...] = ()
    monthly: str = "day"
    ends: str = "never"
    until: str = ""
    count: str = "10"
    # Not typed: the day of the series, which an occurrence at the end of a short month does not tell.
    month_day: int = 0

    def rule(self, start: Time, until: date | None = None) -> str:
        """Return the RRULE value for these fields. `until` is the parsed `until` field. Raises BadEvent."""
        if not self.repeat:
            return ""
        if self.repeat.upper() not in _UNITS:
            raise BadEvent(tr("choose how often the event repeats"))
        interval = _number(self.interval, _BAD_INTERVAL)
        parts = {"FREQ": self.repeat.upper(), "INTERVAL": str(interval) if interval > 1 else ""}
        weekday, week = WEEKDAYS[start.weekday()], (start.day + 6) // 7
        if self.repeat == "weekly":
            parts["BYDAY"] = ",".join(self.days)
        elif self.repeat == "monthly" and self.monthly == "last_day":
            parts["BYMONTHDAY"] = "-1"
        elif self.repeat == "monthly" and self.monthly != "day":
            parts["BYDAY"] = f"{week if self.monthly == 'weekday' and week < 5 else -1}{weekday}"
        else:
            is_last = start.day == monthrange(start.year, start.month)[1]
            day = max(start.day, self.month_day if is_last else 0)
            parts |= month_end_parts(parts["FREQ"], start.month, day)
        if self.ends == "after":
            parts["COUNT"] = str(_number(self.count, _BAD_COUNT))
        elif self.ends == "on":
            if until is None:
                raise BadEvent(tr("enter the date on which the series ends"))
            parts["UNTIL"] = time_text(until)
        return rule_text(parts)

    def text(self, start: date | None = None, until: date | None = None) -> str:
        """Return the `rule` in plain words, or what is wrong with it."""
        if not self.repeat:
            return tr("Does not repeat")
        if self.repeat == KEPT:
            return _OTHER_RULE
        start = start or date(_LEAP_YEAR, 1, 1)
        try:
            return _rule_in_words(parse_rule(self.rule(start, until), start))
        except BadObject as error:
            return message_of(error)


def repetition_of(series: Series, shown: date) -> Repetition:
    """Return the recurrence form fields for a series, where the form shows the occurrence on `shown`."""
    if not series.repeats:
        return Repetition()
    if len(series.rules) != 1 or series.first is None or series.rules[0].frequency not in _UNITS:
        return Repetition(KEPT)
    rule, start = series.rules[0], series.first.start
    is_weekly = rule.frequency == "WEEKLY"
    days = tuple(WEEKDAYS[day] for _, day in sorted(rule.weekdays) if is_weekly)
    for monthly in _MONTHLY if rule.frequency == "MONTHLY" else ["day"]:
        day = month_end_day(rule) if monthly == "day" else 0
        plain = Repetition(rule.frequency.lower(), str(rule.interval), days, monthly, month_day=day)
        parsed = parse_rule(plain.rule(start), start)
        # The first day of the week matters only for several days in every second or later week.
        week_start = parsed.week_start if rule.interval > 1 and len(days) > 1 else rule.week_start
        same = evolve(parsed, count=rule.count, until=rule.until, week_start=week_start)
        if same == rule and not (rule.count and rule.until):
            return msgspec.structs.replace(
                plain,
                days=() if days == (WEEKDAYS[shown.weekday()],) else days,
                ends="after" if rule.count else "on" if rule.until else "never",
                until=str(_last_day(rule) or ""),
                count=str(rule.count or plain.count),
            )
    return Repetition(KEPT)


def repetition_text(series: Series, shown: Occurrence | None = None, zone: tzinfo = UTC) -> str:
    """Return a text such as "Every 2 weeks on Monday and Friday, 10 times", or "" if nothing repeats.

    Its days are those of a reader who sees the occurrence `shown` in `zone`, or else it names their zone.
    """
    if not series.rules:
        return tr("Part of a series") if series.repeats else ""
    if len(series.rules) > 1:
        return _OTHER_RULE
    rule = series.rules[0]
    if shown is None or not (days := days_ahead(shown.original, zone)):
        return _rule_in_words(rule)
    if rule.frequency in ("DAILY", "WEEKLY") and not rule.numbers:
        weekdays = frozenset((position, (day + days) % 7) for position, day in rule.weekdays)
        until = rule.until and wall_clock(later(rule.until, timedelta(days=days)))
        return _rule_in_words(evolve(rule, weekdays=weekdays, until=until))
    name = str(zone_of(shown.original)).replace("_", " ")
    return Listed.of((_rule_in_words(rule), f"({name})"), " ")


def days_ahead(start: Time, zone: tzinfo) -> int:
    """Return by how many days the date of a time is later in `zone` than in its own zone."""
    if not isinstance(start, datetime) or start.tzinfo is None:
        return 0
    return (start.astimezone(zone).date() - start.date()).days


def _last_day(rule: Rule) -> date | None:
    """Return the last day that UNTIL permits. It can be just before the time of an occurrence."""
    if rule.until is None:
        return None
    is_too_early = rule.frequency in _UNITS and rule.until.time() < rule.start.time()
    return wall_clock(later(rule.until, timedelta(days=-is_too_early))).date()


def _rule_in_words(rule: Rule) -> str:
    text = _pattern_text(rule) if rule.frequency in _UNITS else None
    if text is None:
        return _OTHER_RULE
    if rule.count:
        text = trn(
            "{every_week}, {count} time", "{every_week}, {count} times", rule.count, every_week=text
        )
    if last_day := _last_day(rule):
        text = tr("{every_week}, until {date}", every_week=text, date=date_text(last_day))
    return text


def _interval_text(rule: Rule) -> str:
    if rule.interval == 1:
        return _UNITS[rule.frequency]
    return {
        "DAILY": trn("Every {count} day", "Every {count} days", rule.interval),
        "WEEKLY": trn("Every {count} week", "Every {count} weeks", rule.interval),
        "MONTHLY": trn("Every {count} month", "Every {count} months", rule.interval),
        "YEARLY": trn("Every {count} year", "Every {count} years", rule.interval),
    }[rule.frequency]


def _pattern_text(rule: Rule) -> str | None:
    """Describe a rule's interval and days in words, or return None if it is too complex."""
    numbers = {name: sorted(values) for name, values in rule.numbers.items()}
    if "BYSETPOS" in numbers and (number := month_end_day(rule)):
        numbers = {"BYMONTHDAY": [number]}
    months, days = numbers.pop("BYMONTH", []), numbers.pop("BYMONTHDAY", [])
    weekdays = sorted(rule.weekdays, key=lambda each: each[::-1])
    if len(weekdays) == 1 and not weekdays[0][0] and len(months) < 2 and "BYSETPOS" in numbers:
        weekdays = [(each, weekdays[0][1]) for each in numbers.pop("BYSETPOS")]
    if numbers or (days and weekdays) or any(day < -1 for day in days):
        return None
    if any(position not in _POSITIONS for position, _ in weekdays):
        return None
    if months and not days and not weekdays:
        return None
    every = _interval_text(rule)
    if len(days) == len(months) == 1 and 0 < days[0] <= monthrange(_LEAP_YEAR, months[0])[1]:
        day = date_text(date(_LEAP_YEAR, months[0], days[0]), "MMMMd")
        return tr("{every_year} on {date}", every_year=every, date=day)
    text = _with_days(every, weekdays, days)
    names = Listed.of(date_text(date(_LEAP_YEAR, each, 1), "MMMM") for each in months)
    return (
        tr("{every_year_on_day} in {months}", every_year_on_day=text, months=names)
        if months
        else text
    )


def _with_days(every: str, weekdays: Sequence[tuple[int, int]], days: Sequence[int]) -> str:
    if weekdays == [(0, day) for day in range(5)]:
        return trc("Monday to Friday", "{every_week} on weekdays", every_week=every)
    names = [_weekday_text(position, weekday_name(day)) for position, day in weekdays]
    if names and not any(position for position, _ in weekdays):
        return tr(
            "{every_week} on {weekday_names}", every_week=every, weekday_names=Listed.of(names)
        )
    names += [
        trc("in days_of_month", "day {number}", number=day)
        if day > 0
        else trc("in days_of_month", "the last day")
        for day in days
    ]
    return (
        tr("{every_month} on {days_of_month}", every_month=every, days_of_month=Listed.of(names))
        if names
        else every
    )


def _weekday_text(position: int, name: str) -> str:
    if not position:
        return name
    return {
        1: trc("in days_of_month", "the first {weekday}", weekday=name),
        2: trc("in days_of_month", "the second {weekday}", weekday=name),
        3: trc("in days_of_month", "the third {weekday}", weekday=name),
        4: trc("in days_of_month", "the fourth {weekday}", weekday=name),
        5: trc("in days_of_month", "the fifth {weekday}", weekday=name),
        -1: trc("in days_of_month", "the last {weekday}", weekday=name),
    }[position]


def _number(text: str, refusal: str) -> int:
    number = parse_number(unicodedata.normalize("NFKC", text).strip())
    if number is None or not 1 <= number <= 9999:
        raise BadEvent(refusal)
    return number
