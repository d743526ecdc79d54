"""Finds the lists that end with a row of totals, so that a script's new rows can go above that row."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Sequence
from itertools import count
from typing import Final

from penncloud.services.sheets.model import Range, TableEnd
from penncloud.services.sheets.references import overlap, ranges_in
from penncloud.services.sheets.xlsx.tables import Table, next_formula
from penncloud.services.sheets.xlsx.worksheet import EVERYTHING, StoredCell, Worksheet

_TOTAL: Final = re.compile(r"\b(SUM|SUBTOTAL|AVERAGE|COUNTA?)\(", re.IGNORECASE)
_MAX_FOOTER_ROWS: Final = 20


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
    """Return whether no other list follows a table. Notes may, and so may rows that have missed the table."""
    _, left, bottom, right = area
    typed: dict[int, list[StoredCell]] = defaultdict(list)
    for row, _, cell in sheet.within((bottom + 1, left, EVERYTHING[2], right)):
        if cell.value is not None and not cell.formula:
            typed[row].append(cell)
    gap = next(row for row in count(bottom + 1) if row not in typed)
    records = {row for row, cells in typed.items() if row > gap and _is_record(cells)}
    return not any(row + 1 in records for row in records)


def _totaled_list(sheet: Worksheet, height: int) -> Range | None:
    """Return the list that the totals at the end of a sheet add up, with the row that follows it.

    Notes and further results, such as a tax on the total, can follow the totals.
    """
    for row in reversed(range(max(height - _MAX_FOOTER_ROWS, 0), height)):
        if area := _totaled_by(sheet, row):
            return area
        if _is_record([each for each in _filled(sheet, row) if not each.formula]):
            break
    return None


def _is_record(typed: Sequence[StoredCell]) -> bool:
    """Return whether the cells without formulas in a row look like part of a list, and not like a note."""
    return len(typed) > 1 or any(not isinstance(each.value, str) for each in typed)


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
