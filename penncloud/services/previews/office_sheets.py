"""The visible cells of workbooks, as their texts. This runs only in `render_child`."""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import datetime, timedelta
from decimal import ROUND_HALF_UP, Decimal
from itertools import groupby
from typing import Final
from xml.etree.ElementTree import Element

from penncloud.services.previews.office_packages import TRUE, Package
from penncloud.services.previews.tables import MAX_ROWS

# The number of a row, and its texts by the number of their column. Both begin with 1.
Row = tuple[int, dict[int, str]]

_LAST_COLUMN: Final = 16_384
# The formats that a workbook does not have to define (ECMA-376, part 1, 18.8.30).
_FORMATS: Final = {
    str(number): code
    for code, numbers in {
        "0": (1,),
        "0.00": (2,),
        "#,##0": (3, 37, 38),
        "#,##0.00": (4, 39, 40),
        "0%": (9,),
        "0.00%": (10,),
        "y-m-d": (14, 15, 16, 17, 27, 28, 29, 30, 31, 36, 57, 58),
        "h:mm": (18, 20),
        "h:mm:ss": (19, 21, 45, 47),
        "y-m-d h:mm": (22,),
        "[h]:mm:ss": (46,),
    }.items()
    for number in numbers
}
# Quoted text, an escaped character, a currency, padding, and colours or conditions.
_LITERAL: Final = re.compile(
    r'"([^"]*)"|\\(.)|\[\$([^]-]*+)[^]]*+\]|([$€£¥%])|[_*].|\[(?![hHmMsS]+\])[^]]*\]'
)
_DIGITS: Final = re.compile(r"[\s\0]*((?:[#0,]*[#0])?)(?:\.(0*)(#*))?[\s\0]*")
_ESCAPED: Final = re.compile(r"_x([0-9A-Fa-f]{4})_")


def read_sheets(package: Package) -> Iterator[tuple[str, Iterator[Row]]]:
    """Yield the name of each sheet, and its rows that are not empty."""
    if package.is_open_document:
        for name, rows in groupby(_open_document_rows(package), lambda each: each[0]):
            yield name, (row for _, row in rows)
        return
    workbook, parts = _Workbook(package), package.relationships(package.main, "worksheet")
    for sheet in package.elements(package.main, {"sheet"}):
        if sheet.get("state", "visible") == "visible" and sheet.get("r:id") in parts:
            yield sheet.get("name", ""), workbook.rows(parts[sheet.attrib["r:id"]])


def _open_document_rows(package: Package) -> Iterator[tuple[str, Row]]:
    hiding_styles: set[str | None] = set()
    hidden: set[int] = set()
    name, is_shown, row, column = "", True, 1, 1
    for each in package.elements(package.main, {"style", "table-column", "table-row"}, {"table"}):
        is_visible = each.get("visibility", "visible") == "visible"
        if each.tag == "style":
            if each.find("table-properties[@display='false']") is not None:
                hiding_styles.add(each.get("name"))
        elif each.tag == "table":
            name, hidden, row, column = each.get("name", ""), set(), 1, 1
            is_shown = each.get("style-name") not in hiding_styles
        elif each.tag == "table-column":
            columns = _repeated_columns(each, column)
            hidden.update(() if is_visible else columns)
            column = columns.stop
        else:
            rows = range(row, row + int(each.get("number-rows-repeated", "1")))
            row = rows.stop
            if is_shown and is_visible and (cells := _open_document_cells(package, each, hidden)):
                yield from ((name, (number, cells)) for number in rows[: MAX_ROWS + 1])


def _open_document_cells(package: Package, row: Element, hidden: set[int]) -> dict[int, str]:
    cells, column = {}, 1
    for cell in row:
        columns = _repeated_columns(cell, column)
        column = columns.stop
        if text := package.text(cell) or cell.get("value") or cell.get("date-value"):
            cells.update({number: text for number in columns if number not in hidden})
    return cells


def _repeated_columns(element: Element, first: int) -> range:
    count = max(0, int(element.get("number-columns-repeated", "1")))
    return range(first, min(first + count, _LAST_COLUMN + 1))


class _Workbook:
    """A workbook of Excel, whose cells have values and formats instead of texts."""

    def __init__(self, package: Package) -> None:
        self._package = package
        self._strings = [
            package.text(each)
            for part in package.related(package.main, "sharedStrings")
            for each in package.elements(part, {"si"})
        ]
        settings = package.elements(package.main, {"workbookPr"})
        self._is_from_1904 = any(each.get("date1904") in TRUE for each in settings)
        self._formats: dict[str, str] = {}
        codes = dict(_FORMATS)
        for part in package.related(package.main, "styles"):
            for listing in package.elements(part, {"numFmts", "cellXfs"}):
                for number, each in enumerate(listing):
                    if each.tag == "numFmt":
                        codes[each.get("numFmtId", "")] = each.get("formatCode", "")
                    else:
                        self._formats[str(number)] = codes.get(each.get("numFmtId", ""), "")

    def rows(self, part: str) -> Iterator[Row]:
        hidden: set[int] = set()
        number = 0
        for each in self._package.elements(part, {"col", "row"}):
            is_hidden = each.get("hidden") in TRUE
            if each.tag == "col":
                last = min(int(each.get("max", "0")), _LAST_COLUMN)
                hidden.update(
                    range(max(1, int(each.get("min", "1"))), last + 1) if is_hidden else ()
                )
                continue
            number, column, cells = int(each.get("r", number + 1)), 0, {}
            for cell in each.findall("c"):
                column = _column_number(cell.get("r", "")) or column + 1
                if column not in hidden and (text := self._text(cell)):
                    cells[column] = _ESCAPED.sub(lambda found: chr(int(found[1], 16)), text)
            if cells and not is_hidden:
                yield number, cells

    def _text(self, cell: Element) -> str:
        kind, value = cell.get("t", "n"), cell.findtext("v", "").strip()
        if not value:
            # Libraries write formulas without their results.
            formula = cell.findtext("f") if kind == "n" else ""
            return f"={formula}" if formula else self._package.text(cell)
        if kind == "s":
            return self._strings[int(value)]
        if kind == "b":
            return "TRUE" if value in TRUE else "FALSE"
        code = self._formats.get(cell.get("s", "0"), "")
        return format_number(value, code, is_from_1904=self._is_from_1904) if kind == "n" else value


def _column_number(reference: str) -> int:
    number = 0
    for letter in filter(str.isalpha, reference[:3].upper()):
        number = 26 * number + ord(letter) - ord("A") + 1
    return number


def format_number(value: str, code: str, *, is_from_1904: bool = False) -> str:
    """Return a number in a format of Excel. Dates are in ISO 8601, and rare formats give the plain number."""
    literals = ["".join(groups) for groups in _LITERAL.findall(code)]
    pattern = _LITERAL.sub("\0", code).partition(";")[0].lower()
    try:
        if re.search("[ymdhs]", pattern):
            return _format_time(float(value), pattern, is_from_1904)
        plain = f"{float(value):.15g}"
        digits = _DIGITS.fullmatch(pattern)
        if digits is None or not digits[1]:
            return plain
        whole, needed, optional = digits.groups("")
        is_percent = "%" in re.sub(r'"[^"]*"|[\\_].', "", code).partition(";")[0]
        number = Decimal(plain) * (100 if is_percent else 1)
        places = max(len(needed), min(len(needed + optional), len(plain.partition(".")[2])))
        rounded = abs(number).quantize(Decimal(10) ** -places, ROUND_HALF_UP)
    except (ValueError, ArithmeticError):
        return value
    width = whole.count("0") + places + bool(places)
    text = f"{rounded:,f}" if "," in whole else f"{rounded:f}".zfill(width)
    shown = re.sub(r"\0|[#0,.]+", lambda at: literals.pop(0) if at[0] == "\0" else text, pattern)
    return "-" * (number < 0) + shown.strip()


def _format_time(days: float, pattern: str, is_from_1904: bool) -> str:
    seconds = round(days * 86_400)
    if "[" in pattern:  # a duration
        minutes, rest = divmod(abs(seconds), 60)
        return f"{'-' * (days < 0)}{minutes // 60}:{minutes % 60:02}:{rest:02}"
    # Excel counts 29 February 1900, which did not exist.
    start = "1904-01-01" if is_from_1904 else "1899-12-31" if days < 60 else "1899-12-30"
    moment = datetime.fromisoformat(start) + timedelta(seconds=seconds)
    time = "%H:%M:%S" if "s" in pattern else "%H:%M" if "h" in pattern else ""
    has_date = "y" in pattern or "d" in pattern or not time
    return moment.strftime(f"%Y-%m-%d {time}" if has_date else time).strip()
