"""Reads the visible cells of workbooks, formatted for the reader. This runs only in `render_child`."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import groupby
from string import digits
from typing import Final
from xml.etree.ElementTree import Element

from penncloud.platform.cache import memoized
from penncloud.platform.i18n import reader_locale, translate, trc
from penncloud.services.formats import stored_results
from penncloud.services.previews.office_data_styles import DataStyles, day_number
from penncloud.services.previews.office_format_codes import built_in_code
from penncloud.services.previews.office_numbers import format_number, format_text
from penncloud.services.previews.office_packages import TRUE, Package, integer
from penncloud.services.previews.tables import MAX_ROWS

# The number of a row, and its texts by the number of their column. Both begin with 1.
Row = tuple[int, dict[int, str]]

_LAST_COLUMN: Final = 16_384
_BOOLEANS: Final = (trc("in a spreadsheet", "FALSE"), trc("in a spreadsheet", "TRUE"))
_ESCAPED: Final = re.compile(r"_x([0-9A-Fa-f]{4})_")


class Uncertain(str):
    """The stored result of a formula, which may not be what a calculation would give."""

    __slots__ = ()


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
    styles = DataStyles(package, reader_locale.get().region)
    column_styles: dict[int, str] = {}
    name, is_shown, row, column = "", True, 1, 1
    for each in package.elements(package.main, {"style", "table-column", "table-row"}, {"table"}):
        is_visible = each.get("visibility", "visible") == "visible"
        if each.tag == "style":
            if each.find("table-properties[@display='false']") is not None:
                hiding_styles.add(each.get("name"))
        elif each.tag == "table":
            name, hidden, row, column = each.get("name", ""), set(), 1, 1
            column_styles = {}
            is_shown = each.get("style-name") not in hiding_styles
        elif each.tag == "table-column":
            columns = _repeated_columns(each, column)
            hidden.update(() if is_visible else columns)
            column_styles |= dict.fromkeys(columns, each.get("default-cell-style-name", ""))
            column = columns.stop
        else:
            rows = range(row, row + int(each.get("number-rows-repeated", "1")))
            row = rows.stop
            found = _open_document_cells(package, each, styles, column_styles)
            if (
                is_shown
                and is_visible
                and (cells := {at: x for at, x in found if at not in hidden})
            ):
                yield from ((name, (number, cells)) for number in rows[: MAX_ROWS + 1])


def _open_document_cells(
    package: Package, row: Element, styles: DataStyles, column_styles: dict[int, str]
) -> Iterator[tuple[int, str]]:
    column = 1
    for cell in row:
        columns = _repeated_columns(cell, column)
        column = columns.stop
        style = cell.get("style-name") or row.get("default-cell-style-name")
        if cell.get("value-type") == "boolean":
            text = translate(_BOOLEANS[cell.get("boolean-value") in TRUE])
        else:
            text = package.text(cell) or cell.get("value") or cell.get("date-value") or ""
        for at in columns if text else ():
            yield at, styles.text(cell, style or column_styles.get(at, "")) or text


def _repeated_columns(element: Element, first: int) -> range:
    count = max(0, int(element.get("number-columns-repeated", "1")))
    return range(first, min(first + count, _LAST_COLUMN + 1))


class _Workbook:
    """An Excel workbook, whose cells store values and number formats instead of formatted text."""

    def __init__(self, package: Package) -> None:
        self._package = package
        self._strings = [
            package.text(each)
            for part in package.related(package.main, "sharedStrings")
            for each in package.elements(part, {"si"})
        ]
        settings = package.elements(package.main, {"workbookPr"})
        self._is_from_1904 = any(each.get("date1904") in TRUE for each in settings)
        calculation = next((x.attrib for x in package.elements(package.main, {"calcPr"})), {})
        self._is_own = stored_results.are_ours(calculation)
        self._has_current_values = self._is_own or stored_results.are_current(calculation)
        self._formats: dict[str, str] = {}
        self._region = reader_locale.get().region
        codes: dict[int, str] = {}
        for part in package.related(package.main, "styles"):
            for listing in package.elements(part, {"numFmts", "cellXfs"}):
                for number, each in enumerate(listing):
                    key = integer(each.get("numFmtId"), 0)
                    if each.tag == "numFmt":
                        codes[key] = each.get("formatCode", "")
                    else:
                        self._formats[str(number)] = codes.get(key) or built_in_code(
                            key, self._region
                        )

    def rows(self, part: str) -> Iterator[Row]:
        hidden: set[int] = set()
        uncertain_until: dict[int, int] = {}  # for each column, the last row of an uncertain result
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
                column = _column_number(cell.get("r", "").rstrip(digits)) or column + 1
                if self._is_uncertain(cell):
                    last_row, last_column = _end_of_results(cell) or (number, column)
                    uncertain_until |= dict.fromkeys(range(column, last_column + 1), last_row)
                if column not in hidden and (text := self._text(cell)):
                    if "_x" in text:
                        text = _ESCAPED.sub(lambda found: chr(int(found[1], 16)), text)
                    is_uncertain = number <= uncertain_until.get(column, 0)
                    cells[column] = Uncertain(text) if is_uncertain else text
            if cells and not is_hidden:
                yield number, cells

    def _is_uncertain(self, cell: Element) -> bool:
        formula = cell.find("f")
        if formula is None or not cell.findtext("v"):
            return False
        return not self._has_current_values or (self._is_own and formula.get("ca") in TRUE)

    def _text(self, cell: Element) -> str:
        kind, value = cell.get("t", "n"), cell.findtext("v", "").strip()
        if not value:
            # Libraries write formulas without their results.
            formula = cell.findtext("f") if kind == "n" else ""
            return f"={formula}" if formula else self._package.text(cell)
        code = self._formats.get(cell.get("s", "0"), "")
        if kind in ("s", "str"):
            return format_text(self._strings[int(value)] if kind == "s" else value, code)
        if kind == "b":
            return translate(_BOOLEANS[value in TRUE])
        if kind == "n":
            return format_number(value, code, self._region, is_from_1904=self._is_from_1904)
        if kind == "d" and code not in ("", "General"):
            with suppress(ValueError):
                return format_number(day_number(value), code, self._region)
        return value


def _end_of_results(cell: Element) -> tuple[int, int] | None:
    """Return the last row and column that the array formula in a cell fills."""
    array = cell.find("f[@t='array']")
    end = re.search(r":([A-Z]{1,3})(\d{1,7})$", "" if array is None else array.get("ref", ""))
    return (int(end[2]), _column_number(end[1])) if end else None


@memoized(_LAST_COLUMN)
def _column_number(reference: str) -> int:
    number = 0
    for letter in filter(str.isalpha, reference[:3].upper()):
        number = 26 * number + ord(letter) - ord("A") + 1
    return number
