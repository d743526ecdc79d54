"""Extends a table over the rows that a script appends to it. The page does that in growth.js."""

from __future__ import annotations

from collections.abc import Sequence

from penncloud.services.sheets.model import (
    Cell,
    Content,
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

    def after_insertion(formula: str) -> str:
        # In the last old row, a reference to the formula's own row is not taken for one to the totals.
        in_old_row = copy_formula(formula, -1, 0)
        return copy_formula(shift_formula(in_old_row, insertion, sheet.name, is_local=True), 1, 0)

    data = TableEnd(
        table.name, (top, left, first - 1, right), [after_insertion(x) for x in table.formulas]
    )
    filled = {(row, column) for row, column, value in appended.cells if value is not None}
    calculated = [x for x in _formulas(sheet, data, extension) if x[:2] not in filled]
    return [insertion, extension, SetCells(sheet.id, [*appended.cells, *calculated])]


def extending_tables(
    sheet: SheetOutline, later: Sequence[Operation], appended: SetCells
) -> list[Operation]:
    """Return the operations that extend tables over the appended rows.

    `later` are the operations since `sheet` was read from the file.
    """
    filled = {(row, column) for row, column, value in appended.cells if value is not None}
    operations: list[Operation] = []
    for table in (each for each in sheet.tables if not each.has_totals):
        top, left, bottom, right = table.range
        for each in later:
            if isinstance(each, ExtendTable) and (each.name, each.axis) == (table.name, "rows"):
                bottom = each.range[2]
        rows = [row for row, column in filled if left <= column <= right]
        is_adjacent = min(row for row, _, _ in appended.cells) <= bottom + 1
        if rows and is_adjacent and max(rows) > bottom:
            area = bottom + 1, left, max(rows), right
            extension = ExtendRanges(sheet.id, "rows", area, True, min(top + 1, bottom))
            operations += [ExtendTable(sheet.id, "rows", area, True, table.name), extension]
            if cells := [x for x in _formulas(sheet, table, extension) if x[:2] not in filled]:
                operations.append(SetCells(sheet.id, cells))
    return operations


def _formulas(
    sheet: SheetOutline, table: TableEnd, extension: ExtendRanges
) -> list[tuple[int, int, Content]]:
    """Return the cells of the calculated columns in the new rows."""
    first, left, last, right = extension.range
    origin = table.range[2] + 1
    since_outline = ExtendRanges(
        sheet.id, "rows", (origin, left, last, right), True, extension.start
    )
    cells: list[tuple[int, int, Content]] = []
    for column, formula in enumerate(table.formulas, left):
        if formula:
            for row in range(first, last + 1):
                text = copy_formula(formula, row - origin, 0)
                text = extend_formula(
                    text, since_outline, sheet.name, is_local=True, place=(row, column)
                )
                cells.append((row, column, Cell(f=text)))
    return cells
