"""Birthdays and other dates of cards, as `1980-03-22`, or as `--03-22` without a year. No I/O."""

from __future__ import annotations

import re
from datetime import date
from typing import Final

from penncloud.services.contacts.vcard import Line

# Apple's programs write this leap year for a date without one.
_NO_YEAR: Final = "1604"
_ISO: Final = re.compile(r"(?:([0-9]{4})-?|--)([0-9]{2})-?([0-9]{2})(?:[T ][0-9:.+Z-]+)?")


def make_date(year: int, month: int, day: int) -> str:
    """Return "" if there is no such day. The year 0 is unknown."""
    try:
        text = date(year or int(_NO_YEAR), month, day).isoformat()
    except (ValueError, OverflowError):
        return ""
    return "-" + text[4:] if text.startswith(_NO_YEAR) else text


def iso_date(text: str) -> str:
    """Return the date in one of the forms of ISO 8601, or ""."""
    found = _ISO.fullmatch(text.strip())
    return make_date(int(found[1] or 0), int(found[2]), int(found[3])) if found else ""


def split_date(text: str) -> tuple[int, int, int]:
    """Return what `make_date` takes."""
    return 0 if text.startswith("--") else int(text[:4]), int(text[-5:-3]), int(text[-2:])


def read_date(line: Line) -> str:
    """Return the date of a property, or "" if it has another value, such as “circa 1800”."""
    text = iso_date(line.text)
    return "-" + text[4:] if text and text[:4] == line.param("X-APPLE-OMIT-YEAR") else text


def date_line(name: str, text: str, version: str) -> Line:
    if version == "4.0":
        return Line(name, text[:2] + text[2:].replace("-", ""))
    if text.startswith("--"):
        return Line(name, _NO_YEAR + text[1:], {"X-APPLE-OMIT-YEAR": [_NO_YEAR]})
    return Line(name, text)
