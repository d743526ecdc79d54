"""Birthdays and other dates of cards, as `1980-03-22`, or as `--03-22` without a year. No I/O."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import date
from typing import Final

from penncloud.services.contacts.vcard import Line
from penncloud.services.formats.folding import fold

# Apple's programs write this leap year for a date without one.
_NO_YEAR: Final = "1604"
_ISO: Final = re.compile(r"(?:([0-9]{4})-?|--)([0-9]{2})-?([0-9]{2})(?:[T ][0-9:.+Z-]+)?")
NO_DATE: Final = re.compile(r"0{1,4}[./-]0{1,2}[./-]0{1,4}")  # as Outlook writes it
_TIME: Final = r"(?:,? [0-9:]+(?: ?[AaPp][Mm])?)?"
NUMERIC_DATE: Final = re.compile(
    r"([0-9]{1,2})([./-]) ?([0-9]{1,2})(?:[./-] ?([0-9]{4}|[0-9]{2})?" + _TIME + ")?"
)
_YEAR_FIRST: Final = re.compile(
    r"([0-9]{4})[./年년-] ?([0-9]{1,2})[./月월-] ?([0-9]{1,2})[.日号일]?" + _TIME
)
_MONTH_AND_DAY: Final = re.compile(r"([0-9]{1,2})月 ?([0-9]{1,2})[日号]?")
_DAY: Final = r"([0-9]{1,2})(?:st|nd|rd|th|er)?"
NAMED_DATE: Final = re.compile(
    rf"(?:[a-z]+, )?(?:{_DAY}[. /-]+(?:de )?([^\W\d]{{3,12}})\.?|([^\W\d]{{3,12}})[. ]+{_DAY})"
    r"(?:[, /-]+(?:de )?([0-9]{4}|[0-9]{2}))?"
)
_MONTHS: Final = (
    *("january janvier enero", "february fevrier febrero", "march marz mrz mars marzo"),
    *("april avril abril", "may mai mayo", "june juni juin junio", "july juli juillet julio"),
    *("august aout agosto", "september septembre septiembre", "october oktober octobre octubre"),
    *("november novembre noviembre", "december dezember decembre diciembre"),
)


def make_date(year: int, month: int, day: int) -> str:
    """Format a date as `1980-03-22`, or `--03-22` for the year 0. Return "" if there is no such day."""
    try:
        text = date(year or int(_NO_YEAR), month, day).isoformat()
    except ValueError, OverflowError:
        return ""
    return "-" + text[4:] if text.startswith(_NO_YEAR) else text


def iso_date(text: str) -> str:
    """Parse a date in any ISO 8601 form into the format of `make_date`, or return ""."""
    found = _ISO.fullmatch(text.strip())
    return make_date(int(found[1] or 0), int(found[2]), int(found[3])) if found else ""


def month_number(name: str, local_months: Mapping[str, int]) -> int:
    """Return the number of a month from its case-folded name or a prefix of it, or 0 if unknown."""
    months = [i for i, names in enumerate(_MONTHS, 1) if f" {name}" in f" {names}"]
    return local_months.get(name) or (months[0] if len(months) == 1 else 0)


def clear_date(text: str, local_months: Mapping[str, int] | None = None) -> str:
    """Convert an unambiguous date in any format to ISO format. For 3/4/1980 or 25.12.85, return ""."""
    text = fold(text.strip()[:100])
    if found := _YEAR_FIRST.fullmatch(text):
        return make_date(int(found[1]), int(found[2]), int(found[3]))
    if found := _MONTH_AND_DAY.fullmatch(text):
        return make_date(0, int(found[1]), int(found[2]))
    if (found := NAMED_DATE.fullmatch(text)) and len(found[5] or "") != 2:
        month = month_number(found[2] or found[3], local_months or {})
        return make_date(int(found[5] or 0), month, int(found[1] or found[4]))
    if (found := NUMERIC_DATE.fullmatch(text)) and len(found[4] or "") != 2:
        year, first, second = int(found[4] or 0), int(found[1]), int(found[3])
        day_first, month_first = make_date(year, second, first), make_date(year, first, second)
        # Where dates have points, the day comes first.
        if found[2] == "." or first == second or not (day_first and month_first):
            return day_first or month_first
    return iso_date(text.upper())


def split_date(text: str) -> tuple[int, int, int]:
    """Split a result of `make_date` into year (0 if unknown), month and day."""
    return 0 if text.startswith("--") else int(text[:4]), int(text[-5:-3]), int(text[-2:])


def read_date(line: Line) -> str:
    """Return the date of a property, or "" if it has another value, such as “circa 1800”."""
    text = iso_date(line.text) or clear_date(line.text)
    return "-" + text[4:] if text and text[:4] == line.param("X-APPLE-OMIT-YEAR") else text


def date_line(name: str, text: str, version: str) -> Line:
    if version == "4.0":
        return Line(name, text[:2] + text[2:].replace("-", ""))
    if text.startswith("--"):
        return Line(name, _NO_YEAR + text[1:], {"X-APPLE-OMIT-YEAR": [_NO_YEAR]})
    return Line(name, text)
