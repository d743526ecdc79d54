"""Parses the dates that users type in searches, and the `Date` header of mail. No I/O."""

from __future__ import annotations

import calendar
import math
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import date, datetime, timedelta, tzinfo
from functools import reduce
from typing import Final

from penncloud.platform.cache import memoized
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import NEUTRAL, Listed, Locale, tr
from penncloud.platform.i18n.catalogues import ENGLISH
from penncloud.platform.i18n.locales import find_region
from penncloud.services.formats.folding import fold

DATE_FILTERS: Final = ("before", "after", "since", "until", "on", "older_than", "newer_than")
_MONTHS: Final = (
    "january february march april may june july august september october november december"
)
_TIME: Final = re.compile(r"\d{4}-\d\d-\d\d[t ]\d\d:\d\d.*")
_COMPACT: Final = re.compile(r"(\d{4})(\d\d)(\d\d)")
_PARTS: Final = re.compile(
    r"(\d+)(?:st|nd|rd|th|er|o\b)?|\b(?:del?|of)\b|[-/.,。\s年月日号년월일]|([^\W\d月]+)|(.)"
)
_DAYS_AGO: Final = {
    **dict.fromkeys(("today", "heute", "aujourd'hui", "hoy", "今天", "今日"), 0),
    **dict.fromkeys(("yesterday", "gestern", "hier", "ayer", "昨天", "昨日"), 1),
}
_AGE: Final = re.compile(r"(\d{1,5}) ?(h|hours?|d|days?|w|weeks?|m|months?|y|years?)")
_COMMENT: Final = re.compile(r"\([^()]*\)")
_SENT: Final = (
    re.compile(r"(?<![\d:])(?P<d>\d\d?)[-. ]*(?P<m>[a-z]{3})[a-z]*[-., ]*(?P<y>\d{2,4})(?![\d:])"),
    # As C's asctime writes it.
    re.compile(
        r"(?P<m>[a-z]{3})[a-z]* (?P<d>\d\d?),? (?:[\d:]{4,8} (?:[-+\w]+ )??)?(?P<y>\d{4})\b"
    ),
    re.compile(r"(?P<y>\d{4})[-/](?P<m>\d\d?)[-/](?P<d>\d\d?)"),
    re.compile(r"(?P<d>\d\d?)\.(?P<m>\d\d?)\.(?P<y>\d{4})"),
)


class BadDate(PennCloudError):
    """The text is no date, or can mean several. The message is shown to the user."""


def filtered_period(
    filters: Mapping[str, Sequence[str]], zone: tzinfo, now_s: float, locale: Locale
) -> tuple[float, float]:
    """Return the start and the end of the time that all `DATE_FILTERS` of a query allow. Raises BadDate."""
    start_s, end_s = -math.inf, math.inf
    for name in DATE_FILTERS:
        for text in map(fold, filters.get(name, ())):
            if name.endswith("_than"):
                first_s = last_s = time_ago(text, zone, now_s)
            else:
                first_s, last_s = parse_period(text, zone, now_s, locale)
            if name in ("after", "since", "on", "newer_than"):
                start_s = max(start_s, first_s)
            if name in ("before", "until", "on", "older_than"):
                end_s = min(end_s, first_s if name == "before" else last_s)
    return start_s, end_s


def parse_period(
    text: str, zone: tzinfo, now_s: float | None, locale: Locale = NEUTRAL
) -> tuple[float, float]:
    """Return the start and the end of a year, month, day or moment, in Unix seconds. `text` is folded.

    Raises BadDate.
    """
    with suppress(ValueError, OverflowError):
        if re.fullmatch(r"\d{9,11}", text):
            return int(text), int(text) + 1
        if _TIME.fullmatch(text):
            time = datetime.fromisoformat(text.upper())
            moment_s = time.replace(tzinfo=time.tzinfo or zone).timestamp()
            return moment_s, moment_s + 1
        if text in _DAYS_AGO and now_s is not None:
            first = datetime.fromtimestamp(now_s, zone).date() - timedelta(_DAYS_AGO[text])
            last = first
        else:
            first, last = _days(text, locale)
        start, end = (datetime(day.year, day.month, day.day, tzinfo=zone) for day in (first, last))
        return start.timestamp(), end.replace(hour=23, minute=59, second=59, fold=1).timestamp() + 1
    raise BadDate(
        tr(
            "“{text}” is not a date. Enter dates as in “2026-01-31”, “31.1.2026”, “2026-01” or "
            "“2026”.",
            text=text,
        )
    )


def _days(text: str, locale: Locale) -> tuple[date, date]:
    """Return the first and the last day of a period. Raises BadDate, ValueError."""
    compact = _COMPACT.fullmatch(text)
    parts: list[str] = list(compact.groups()) if compact else []
    for number, word, other in () if compact else _PARTS.findall(text):
        if other:
            raise ValueError
        parts += [number or word] if number or word else []
    match parts:
        case [year] if len(year) == 4:
            return date(int(year), 1, 1), date(int(year), 12, 31)
        case [one, two]:
            year, month = (one, two) if len(one) == 4 and one.isdecimal() else (two, one)
            if len(year) == 4:
                first = date(int(year), _local_month(month, locale), 1)
                return first, first.replace(day=calendar.monthrange(first.year, first.month)[1])
        case [_, _, _]:
            day = _day(text, parts, locale)
            return day, day
    raise ValueError


def _day(text: str, parts: list[str], locale: Locale) -> date:
    """Return the one day that the three components of a date can mean. Raises BadDate, ValueError."""
    found: dict[str, date] = {}
    for order in ("dmy", "mdy", "ymd"):
        day, month, year = (parts[order.index(each)] for each in "dmy")
        if len(year) in (2, 4) and len(day) <= 2:
            with suppress(ValueError):
                found[order] = date(_year(year), _local_month(month, locale), int(day))
    if day_meant := found.get(_order_meant(text, parts, locale)):
        return day_meant
    days = sorted(set(found.values()))
    if len(days) > 1:
        meanings = reduce(
            lambda one, other: Listed.of((one, other), "or"), [f"“{x}”" for x in days]
        )
        raise BadDate(
            tr("“{text}” can mean different days. Enter {days}.", text=text, days=meanings)
        )
    if not days:
        raise ValueError
    return days[0]


def _order_meant(text: str, parts: list[str], locale: Locale) -> str:
    """Return the order of a date's components, such as "dmy", or "" if form and region are ambiguous."""
    usual = _order_in(locale.region)
    if "年" in text or "년" in text:
        return "ymd"
    if parts[1].isalpha():
        return "dmy"
    if "." in text:
        # Where the year comes first, "26.04.03" can begin with it.
        return "" if usual == "ymd" and len(parts[2]) == 2 else "dmy"
    # "26-04-03" can be ISO 8601 without the century.
    return "" if "-" in text and len(parts[2]) == 2 else usual


def _order_in(region: str) -> str:
    """Return a locale's usual order of day, month and year. English without a country has none."""
    data = None if region == ENGLISH else find_region(region)
    pattern = data.date_formats["short"].pattern.lower() if data else ""
    return "".join(dict.fromkeys(each for each in pattern if each in "dmy"))


def _local_month(text: str, locale: Locale) -> int:
    """Like `_month`, also for the names in a locale's language and region. Raises ValueError."""
    names = () if text.isdecimal() else _month_names(locale)
    found = {number for name, number in names if name == text} or {
        number for name, number in names if len(text) >= 3 and name.startswith(text)
    }
    if len(found) > 1:
        raise ValueError
    return found.pop() if found else _month(text)


@memoized(100)
def _month_names(locale: Locale) -> frozenset[tuple[str, int]]:
    return frozenset(
        (fold(name).rstrip(".月"), number)
        for data in filter(None, map(find_region, locale))
        for use in ("format", "stand-alone")
        for width in ("wide", "abbreviated")
        for number, name in data.months[use][width].items()
    )


def _month(text: str) -> int:
    """Return the month for a number or an English month name. Raises ValueError."""
    for number, name in enumerate(_MONTHS.split(), 1):
        if len(text) >= 3 and name.startswith(text):
            return number
    return int(text)


def _year(text: str) -> int:
    """Add the century to two or three digits as in RFC 5322, 4.3."""
    year = int(text)
    return year if len(text) == 4 else year + (2000 if year < 50 else 1900)


def time_ago(text: str, zone: tzinfo, now_s: float | None) -> float:
    """Return the time at which a message of an age such as "2d" arrived. Raises BadDate."""
    match = _AGE.fullmatch(text)
    if match is None or now_s is None:
        raise BadDate(
            tr(
                "“{text}” is not an age. Enter a number with h, d, w, m or y, as in “older_than:2d”.",
                text=text,
            )
        )
    count, unit = int(match[1]), match[2][0]
    if unit in "hdw":
        return now_s - count * 3600 * {"h": 1, "d": 24, "w": 7 * 24}[unit]
    now = datetime.fromtimestamp(now_s, zone)
    year, month = divmod(now.year * 12 + now.month - 1 - count * (12 if unit == "y" else 1), 12)
    year = max(year, 2)
    day = min(now.day, calendar.monthrange(year, month + 1)[1])
    return now.replace(year, month + 1, day).timestamp()


def sent_day(field: str) -> date | None:
    """Return the day in a case-folded `Date` header, ignoring time and zone, or None if it has none."""
    text = " ".join(_COMMENT.sub(" ", field[:200]).split())
    for pattern in _SENT:
        for match in pattern.finditer(text):
            with suppress(ValueError):
                return date(_year(match["y"]), _month(match["m"]), int(match["d"]))
    return None
