"""Removes the values that a filter lists, but its column no longer has (ECMA-376 part 1, 18.3.2.8)."""

from __future__ import annotations

import re
from collections import defaultdict
from datetime import timedelta
from typing import Final
from xml.etree.ElementTree import Element

from penncloud.services.sheets.model import MAX_ROWS
from penncloud.services.sheets.xlsx import markup
from penncloud.services.sheets.xlsx.attachments import trees_of
from penncloud.services.sheets.xlsx.layout import range_of
from penncloud.services.sheets.xlsx.worksheet import Worksheet

_MAX_DIGITS: Final = 15
_MAX_DAYS: Final = 2_957_000
_DATE_FIELDS: Final = ("year", "month", "day", "hour", "minute", "second")


def remove_missing_values(sheet: Worksheet) -> None:
    for root in (sheet.root, *trees_of(sheet, "table", "namedSheetView")):
        for element in root.iter():
            if element.tag in ("autoFilter", "nsvFilter") and (area := range_of(element)):
                for criterion in element.iterfind(".//filters/.."):
                    column = area[1] + markup.integer(criterion.get("colId"))
                    _remove_from(criterion, _Column(sheet, area[0], column))


def _remove_from(criterion: Element, column: _Column) -> None:
    for values in criterion.iterfind("filters"):
        kept = [each for each in values if column.may_show(_text_of(each))]
        if len(values) and not kept:
            values.set("blank", "1")  # Excel refuses an empty list.
        values[:] = kept


def _text_of(value: Element) -> str:
    if value.tag == "dateGroupItem":
        return " ".join(value.get(each, "") for each in _DATE_FIELDS)
    return markup.decode_text(value.get("val", ""))


class _Column:
    """The values below a filter's button. A filter lists them as they were displayed, in any region."""

    def __init__(self, sheet: Worksheet, top: int, column: int) -> None:
        cells = sheet.within((top, column, MAX_ROWS - 1, column))
        values = [cell.value for _, _, cell in cells if cell.value is not None]
        self._texts = {str(each).strip().lower() for each in values}
        self._numbers = {abs(each) for each in values if not isinstance(each, str)}
        self._digits: dict[int, set[str]] = {}
        # The numbers that, as a date, have a year, month, day, hour, minute or second.
        self._dates: defaultdict[int, set[float]] = defaultdict(set)
        for number in self._numbers:
            if number < _MAX_DAYS:
                moment = sheet.shared.epoch + timedelta(seconds=round(number * 86_400))
                for field in (*moment.timetuple()[:6], moment.year % 100, moment.hour % 12 or 12):
                    self._dates[field].add(number)

    def may_show(self, text: str) -> bool:
        if text.strip().lower() in self._texts:
            return True
        fields = re.findall(r"[0-9]{1,20}", text)
        if not fields:
            # Numbers can be shown as the name of a month, or as "-".
            return len(self._numbers) > len(self._texts) / 2
        digits = "".join(fields).strip("0")
        if digits in self._rounded(len(digits)):
            return True
        return bool(set.intersection(*(self._dates[int(each)] for each in fields)))

    def _rounded(self, length: int) -> set[str]:
        """Return the digits of each number, rounded to so many significant ones."""
        length = min(max(length, 1), _MAX_DIGITS)
        if length not in self._digits:
            # Spreadsheets round halves up.
            texts = (f"{each * (1 + 1e-15):.{length - 1}e}" for each in self._numbers)
            self._digits[length] = {x.partition("e")[0].replace(".", "").strip("0") for x in texts}
        return self._digits[length]
