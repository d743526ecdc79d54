"""Finds the lists that end with a row of totals, so that a script's new rows can go above that row."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from penncloud.services.sheets.model import Range, TableEnd
from penncloud.services.sheets.references import overlap, ranges_in
from penncloud.services.sheets.xlsx.tables import Table, next_formula
from penncloud.services.sheets.xlsx.worksheet import EVERYTHING, Worksheet

_TOTAL: Final = re.compile(r"\b(SUM|SUBTOTAL|AVERAGE|COUNTA?)\(", re.IGNORECASE)


def ends_with_totals(sheet: Worksheet, tables: Sequence[Table], height: int) -> list[TableEnd]:
    """Return the sheet's tables with a totals row that no other list follows, and a plain list with one.

    `height` is the number of rows up to the last value.
    """
    ends = [each.end() for each in tables if each.has_totals and _is_last(sheet, each.range)]
    area = _totaled_by(sheet, height - 1)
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


def _totaled_by(sheet: Worksheet, row: int) -> Range | None:
    """Return the rows that the totals in a row add up, with that row. Return None if it has no total."""
    cells = sheet.cells.get(row, {})
    tops = [
        top
        for column in cells
        # In a column of moving averages, the row above has such a formula too.
        if not _summed_tops(sheet, row - 1, column)
        for top in _summed_tops(sheet, row, column)
    ]
    if not tops:
        return None
    return max(tops), 0, row, max([*cells, *sheet.cells.get(row - 1, ())])


def _summed_tops(sheet: Worksheet, row: int, column: int) -> list[int]:
    """Return the first rows of the ranges directly above a cell that its formula adds up."""
    cell = sheet.get(row, column)
    if cell is None or cell.formula is None or not _TOTAL.search(cell.formula.text):
        return []
    return [
        top
        for name, (top, left, bottom, right) in ranges_in(cell.formula.text)
        if not name and top < bottom == row - 1 and left == right == column
    ]
