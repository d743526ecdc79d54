"""Finds the lists that end with a row of totals, so that a script's new rows can go above that row."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from penncloud.services.sheets.model import Range, TableEnd
from penncloud.services.sheets.references import overlap, ranges_in
from penncloud.services.sheets.xlsx.tables import Table, next_formula
from penncloud.services.sheets.xlsx.worksheet import EVERYTHING, StoredCell, Worksheet

_TOTAL: Final = re.compile(r"\b(SUM|SUBTOTAL|AVERAGE|COUNTA?)\(", re.IGNORECASE)
_MAX_FOOTER_ROWS: Final = 10


def ends_with_totals(sheet: Worksheet, tables: Sequence[Table], height: int) -> list[TableEnd]:
    """Return the sheet's tables with a totals row that no other list follows, and a plain list with one.

    `height` is the number of rows up to the last value.
    """
    ends = [each.end() for each in tables if each.has_totals and _is_last(sheet, each.range)]
    area = _totaled_list(sheet, height)
    if area and not any(overlap(each.range, area) for each in tables):
        top, left, bottom, right = area
        formulas = [next_formula(sheet, top, bottom - 1, x) for x in range(left, right + 1)]
        ends.append(TableEnd("", area, formulas, has_totals=True))
    return ends


def _is_last(sheet: Worksheet, area: Range) -> bool:
    """Return whether all filled rows below a range follow it without a gap, like rows that have missed it."""
    _, left, bottom, right = area
    below = sheet.within((bottom + 1, left, EVERYTHING[2], right))
    rows = {row for row, _, cell in below if cell.value is not None or cell.formula}
    return max(rows, default=bottom) == bottom + len(rows)


def _totaled_list(sheet: Worksheet, height: int) -> Range | None:
    """Return the list that the totals at the end of a sheet add up, with the row that follows it."""
    for row in reversed(range(max(height - _MAX_FOOTER_ROWS, 0), height)):
        if area := _totaled_by(sheet, row):
            return area
        cells = _filled(sheet, row)
        has_input = any(not x.formula and isinstance(x.value, int | float) for x in cells)
        if has_input or (cells and not any(each.formula for each in cells)):
            break  # It is no row of results, such as a tax on the total.
    return None


def _filled(sheet: Worksheet, row: int) -> list[StoredCell]:
    return [x for x in sheet.cells.get(row, {}).values() if x.value is not None or x.formula]


def _totaled_by(sheet: Worksheet, row: int) -> Range | None:
    """Return the rows that the totals in a row add up, with the next row. Return None if it has no total."""
    cells = sheet.cells.get(row, {})
    summed = [
        each
        for column in cells
        # In a column of moving averages, the row above has such a formula too.
        if not _summed_rows(sheet, row - 1, column)
        for each in _summed_rows(sheet, row, column)
    ]
    if not summed:
        return None
    top, bottom = max(summed)
    return top, 0, bottom + 1, max([*cells, *sheet.cells.get(bottom, ())])


def _summed_rows(sheet: Worksheet, row: int, column: int) -> list[tuple[int, int]]:
    """Return the first and last rows of the ranges that a cell adds up, if only empty rows are between."""
    cell = sheet.get(row, column)
    if cell is None or cell.formula is None or not _TOTAL.search(cell.formula.text):
        return []
    return [
        (top, bottom)
        for name, (top, left, bottom, right) in ranges_in(cell.formula.text)
        if not name and top < bottom < row <= bottom + _MAX_FOOTER_ROWS and left == right == column
        if not any(_filled(sheet, each) for each in range(bottom + 1, row))
    ]
