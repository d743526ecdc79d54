"""Derives the outlines of sheets from the log, so that the write of a script reads no file. No I/O.

Where new rows go depends on formulas and tables, which only the child process can examine. So the rules here
cover the usual edits, and say so if they cannot tell.
"""

from __future__ import annotations

from collections.abc import Sequence

from attrs import frozen
from msgspec.structs import replace

from penncloud.services.files.sheets.changes import extents_after, extents_of, moves_cells
from penncloud.services.files.sheets.rows import LogEntry, SheetHead
from penncloud.services.files.sheets.table_rows import table_after
from penncloud.services.sheets.model import (
    Cell,
    ExtendRanges,
    Insert,
    Operation,
    SetCells,
    SheetOutline,
)
from penncloud.services.sheets.references import shift_range


@frozen
class Outlines:
    """The outlines of all sheets at a position of the log. Their `columns` and `cells` are not updated.

    unsure: the ids of the sheets whose `rows` and `tables` may be outdated. Rows cannot be appended there.
    """

    position: int
    sheets: Sequence[SheetOutline]
    unsure: frozenset[int] = frozenset()

    @staticmethod
    def of_bare(head: SheetHead) -> Outlines | None:
        """Return the outlines at the last save, if the sizes of the sheets tell all that a write needs."""
        if not all(each.is_bare for each in head.extents):
            return None
        sheets = [
            SheetOutline(x.id, x.name, x.rows, x.columns, x.cells, parts=[], is_plain=True)
            for x in head.extents
        ]
        return Outlines(head.position, sheets)

    def after(self, entry: LogEntry) -> Outlines | None:
        """Return the outlines after the next entry of the log, or None if the file has to tell them."""
        operations = entry.decode()
        edited = {each.sheet for each in operations}
        only_sets = all(isinstance(each, SetCells) for each in operations)
        if entry.reloads or not (only_sets or entry.appends):
            return None
        # The formulas of a table can refer to any sheet.
        unsure = self.unsure | {x.id for x in self.sheets if x.tables and edited - {x.id}}
        sheets = list(self.sheets)
        for index, sheet in enumerate(self.sheets):
            if sheet.id in edited:
                follow = _after_append if entry.appends else _after_setting
                if sheet.id not in unsure and (changed := follow(sheet, operations)):
                    sheets[index] = changed
                elif moves_cells(operations):
                    return None
                else:
                    unsure |= {sheet.id}
        return Outlines(self.position + 1, sheets, unsure)


def _after_append(sheet: SheetOutline, operations: Sequence[Operation]) -> SheetOutline | None:
    extension = next((each for each in operations if isinstance(each, ExtendRanges)), None)
    if extension is None:
        # Rows at the end of the sheet can hide its totals.
        return None if any(x.has_totals for x in sheet.tables) else _grown(sheet, operations)
    if len(sheet.tables) != 1:
        return None
    insertion = next((each for each in operations if isinstance(each, Insert)), None)
    parts = [
        replace(each, range=shift_range(each.range, insertion))
        if insertion and each.range
        else each
        for each in sheet.parts
    ]
    table = table_after(sheet, sheet.tables[0], insertion, extension)
    return replace(_grown(sheet, operations), tables=[table], parts=parts)


def _after_setting(sheet: SheetOutline, operations: Sequence[Operation]) -> SheetOutline | None:
    if not sheet.is_plain:
        return None
    for operation in (each for each in operations if isinstance(each, SetCells)):
        cells = {(row, column): content for row, column, content in operation.cells}
        if any(isinstance(each, Cell) or each == "" for each in cells.values()):
            return None
        filled = max((row for (row, _), each in cells.items() if each is not None), default=-1)
        emptied = max((row for row, _, each in operation.cells if each is None), default=-1)
        if emptied > filled and emptied >= sheet.rows - 1:
            return None  # The sheet may end earlier now.
        sheet = _grown(sheet, [operation])
    return sheet


def _grown(sheet: SheetOutline, operations: Sequence[Operation]) -> SheetOutline:
    (extent,) = extents_after(extents_of([sheet]), operations)
    return replace(sheet, rows=extent.rows)
