"""Formats the values of an OpenDocument spreadsheet for the reader. This runs only in `render_child`.

A cell has a value, and the text that its author saw. That text is right for everybody only if the cell's data
style names a language. Other styles are translated to Excel's format codes.
"""

from __future__ import annotations

import re
from copy import deepcopy
from datetime import datetime, timedelta
from typing import Final
from xml.etree.ElementTree import Element

from penncloud.services.previews.office_format_codes import LONG_DATE, short_date_code
from penncloud.services.previews.office_numbers import format_number
from penncloud.services.previews.office_packages import Package, integer

_KINDS: Final = {f"{x}-style" for x in ("number", "percentage", "currency", "date", "time", "text")}
# The short and the long form.
_FIELDS: Final = {
    "day": ("d", "dd"),
    "month": ("m", "mm"),
    "year": ("yy", "yyyy"),
    "day-of-week": ("ddd", "dddd"),
    "hours": ("h", "hh"),
    "minutes": ("m", "mm"),
    "seconds": ("s", "ss"),
    "text-content": ("@", "@"),
    "am-pm": ("am/pm", "am/pm"),
}
_DURATION: Final = re.compile(r"(-?)PT(\d+)H(\d+)M([\d.]+)S")
# A format code leaves these out. With them, it would be invalid, or get a second minus sign.
_IMPLIED_CONDITIONS: Final = re.compile(r">=0( <0)?|>0 <0( =0)?|<=1\.797\d*E\+308")
_MAX_DIGITS: Final = 30
_MAX_PARENTS: Final = 20


class DataStyles:
    def __init__(self, package: Package, region: str) -> None:
        self._region = region
        self._styles = {
            (each.tag == "style", each.get("name", "")): deepcopy(each)
            for each in package.styles({"style", *_KINDS})
        }
        self._codes: dict[str, str] = {}

    def text(self, cell: Element, style: str) -> str:
        """Format a cell's value by its cell style, or return "" if the text stored in the file applies."""
        kind = cell.get("value-type")
        if style not in self._codes:
            self._codes[style] = self._code_of_cells(style)
        code = self._codes[style]
        if code == "General" and kind != "float":
            is_day = kind == "date" and "T" not in cell.get("date-value", "")
            code = short_date_code(self._region) if is_day else ""
        try:
            text = code and format_number(_number(cell), code, self._region)
        except KeyError, ValueError:
            return ""
        # Unlike Excel, LibreOffice shows no decimal separator without decimals.
        return re.sub(r"(?<!\D)[.,](?!\d)", "", text, count=1) if ".#" in code else text

    def _code_of_cells(self, name: str) -> str:
        for _ in range(_MAX_PARENTS):
            if (style := self._styles.get((True, name))) is None:
                break
            if data_style := style.get("data-style-name"):
                try:
                    return self._code(self._styles[False, data_style])
                except KeyError, ValueError:
                    return ""
            name = style.get("parent-style-name", "")
        return "General"

    def _code(self, style: Element) -> str:
        """Return the Excel number format code for an OpenDocument data style.

        Raises KeyError for what no code expresses, such as a quarter.
        """
        if style.get("language") or style.find("*[@calendar]") is not None:
            return ""
        conditions, sections = [], []
        for each in style.findall("map"):
            conditions.append(each.get("condition", "").removeprefix("value()").replace("!=", "<>"))
            sections.append(self._section(self._styles[False, each.get("apply-style-name", "")]))
        rest = self._section(style)
        if conditions == [">0"]:
            return ";".join([*sections, rest, rest])
        if not _IMPLIED_CONDITIONS.fullmatch(" ".join(conditions)):
            sections = [f"[{x}]{section}" for x, section in zip(conditions, sections, strict=True)]
        return ";".join([*sections, rest])

    def _section(self, style: Element) -> str:
        parts = [_part(each, style) for each in style if each.tag not in ("map", "text-properties")]
        code = "".join(parts)
        if style.get("automatic-order") != "true":
            return code
        if "dddd" in parts and "mmmm" in parts:
            return LONG_DATE
        date = r'^(?:(?:dd?|mm?|y+)"[^"]*"){2}(?:dd?|mm?|y+)(?![dm])'
        return re.sub(date, lambda _: short_date_code(self._region), code)


def _part(part: Element, style: Element) -> str:
    if part.tag in ("text", "currency-symbol", "fill-character"):
        text = '"' + (part.text or "").replace('"', '"\\""') + '"'
        return text.replace("%", '"%"', 1) if style.tag == "percentage-style" else text
    places = min(integer(part.get("decimal-places"), 0), _MAX_DIGITS)
    if part.tag in ("number", "scientific-number") and not len(part):
        return _digits(part, places)
    code = _FIELDS[part.tag][part.get("style") == "long"] + "mm" * (part.get("textual") == "true")
    is_first = part is next(each for each in style if each.tag in _FIELDS)
    if is_first and style.get("truncate-on-overflow") == "false":
        code = f"[{code}]"
    return code + ("." + "0" * min(places, 3) if places else "")


def _digits(part: Element, places: int) -> str:
    if "decimal-places" not in part.attrib and "grouping" not in part.attrib:
        return "General"

    def zeros(name: str, default: int) -> str:
        return "0" * min(integer(part.get(name), default), _MAX_DIGITS)

    width = len(zeros("exponent-interval", 1))
    code = "#,#" * (part.get("grouping") == "true") + zeros("min-integer-digits", 1).rjust(
        width, "#"
    )
    if places:
        code += "." + zeros("min-decimal-places", places).ljust(places, "#")
    if part.tag == "scientific-number":
        return f"{code}E+{zeros('min-exponent-digits', 2)}"
    return code + "," * part.get("display-factor", "").count("000")


def _number(cell: Element) -> str:
    """Return the value of a cell as Excel stores it. Raises KeyError or ValueError if it could not."""
    if moment := cell.get("date-value"):
        return day_number(moment)
    if found := _DURATION.fullmatch(cell.get("time-value", "")):
        hours, minutes, seconds = map(float, found.groups()[1:])
        return f"{found[1]}{(hours * 3600 + minutes * 60 + seconds) / 86_400}"
    if cell.get("value-type") not in ("float", "percentage", "currency"):
        raise ValueError("not a number")
    return cell.attrib["value"]


def day_number(moment: str) -> str:
    """Return Excel's serial number for an ISO 8601 date. Raises ValueError, also before March 1900."""
    elapsed = datetime.fromisoformat(moment).replace(tzinfo=None) - datetime.fromisoformat(
        "1899-12-30"
    )
    if elapsed.days <= 60:
        raise ValueError("too early")
    return str(elapsed / timedelta(days=1))
