"""Extends a table over the rows that a script appends to it. The page does that in growth.js."""

from __future__ import annotations

from penncloud.services.sheets.model import (
    Cell,
    ExtendRanges,
    ExtendTable,
    Insert,
    Operation,
    Range,
    SetCells,
    SheetOutline,
    TableEnd,
)
from penncloud.services.sheets.references import copy_formula, extend_formula, shift_formula


def table_with_totals(sheet: SheetOutline, area: Range) -> TableEnd | None:
    """Return the table above whose totals the rows go that would otherwise be appended in `area`."""
    _, left, _, right = area
    crossed = [x for x in sheet.tables if x.range[1] <= right and left <= x.range[3]]
    lowest = max(crossed, key=lambda each: each.range[2], default=None)
    return lowest if lowest and lowest.has_totals else None


def inserting_above_totals(
    sheet: SheetOutline, table: TableEnd, appended: SetCells
) -> list[Operation]:
    """Return the operations that move a table's totals down, and write and count rows in their place."""
    top, left, first, right = table.range
    last = max(row for row, _, _ in appended.cells)
    insertion = Insert(sheet.id, "rows", first, last - first + 1)
    start = min(top + 1, first - 1)
    extension = ExtendRanges(sheet.id, "rows", (first, left, last, right), True, start)
    filled = {(row, column) for row, column, value in appended.cells if value is not None}
    formulas = _formulas(sheet, table, insertion, extension, range(first, last + 1))
    calculated = [x for x in formulas if x[:2] not in filled]
    return [insertion, extension, SetCells(sheet.id, [*appended.cells, *calculated])]


def extending_tables(sheet: SheetOutline, appended: SetCells) -> list[Operation]:
    """Return the operations that extend tables over the appended rows."""
    filled = {(row, column) for row, column, value in appended.cells if value is not None}
    operations: list[Operation] = []
    for table in (each for each in sheet.tables if not each.has_totals):
        top, left, bottom, right = table.range
        rows = [row for row, column in filled if left <= column <= right]
        is_adjacent = min(row for row, _, _ in appended.cells) <= bottom + 1
        if rows and is_adjacent and max(rows) > bottom:
            area = bottom + 1, left, max(rows), right
            extension = ExtendRanges(sheet.id, "rows", area, True, min(top + 1, bottom))
            operations += [ExtendTable(sheet.id, "rows", area, True, table.name), extension]
            formulas = _formulas(sheet, table, None, extension, range(bottom + 1, max(rows) + 1))
            if cells := [x for x in formulas if x[:2] not in filled]:
                operations.append(SetCells(sheet.id, [*cells]))
    return operations


def table_after(
    sheet: SheetOutline, table: TableEnd, insertion: Insert | None, extension: ExtendRanges
) -> TableEnd:
    """Return the end of a table after the operations of one of the functions above."""
    top, left, _, right = table.range
    last = extension.range[2]
    formulas = [""] * len(table.formulas)
    for _, column, cell in _formulas(sheet, table, insertion, extension, range(last, last + 1)):
        formulas[column - left] = copy_formula(cell.f or "", 1, 0)
    area = top, left, last + table.has_totals, right
    return TableEnd(table.name, area, formulas, table.has_totals)


def _formulas(
    sheet: SheetOutline,
    table: TableEnd,
    insertion: Insert | None,
    extension: ExtendRanges,
    rows: range,
) -> list[tuple[int, int, Cell]]:
    """Return the cells of the calculated columns in some of the new rows."""
    first, left, _, _ = extension.range
    cells = []
    for column, formula in enumerate(table.formulas, left):
        if formula:
            in_first = _after_insertion(formula, insertion, sheet.name) if insertion else formula
            for row in rows:
                text = copy_formula(in_first, row - first, 0)
                text = extend_formula(
                    text, extension, sheet.name, is_local=True, place=(row, column)
                )
                cells.append((row, column, Cell(f=text)))
    return cells


def _after_insertion(formula: str, insertion: Insert, sheet_name: str) -> str:
    # In the last old row, a reference to the formula's own row is not taken for one to the totals.
    in_old_row = copy_formula(formula, -1, 0)
    return copy_formula(shift_formula(in_old_row, insertion, sheet_name, is_local=True), 1, 0)
