"""Validates changes before they enter a spreadsheet's log, without reading the workbook's cells.

A change is a list of *operations*, such as setting cells or inserting rows, see `sheets.model`. An *extent*
is the size of a sheet in rows and columns.
"""

from __future__ import annotations

import csv
import io
from collections.abc import Iterable, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.files.sheets.rows import Extent, LogEntry
from penncloud.services.files.tree.entries import FilesError
from penncloud.services.sheets import model
from penncloud.services.sheets.chart_model import can_combine
from penncloud.services.sheets.model import MAX_CELLS, MAX_COLUMNS, MAX_ROWS, MAX_SHEETS, Operation
from penncloud.services.sheets.references import cell_name, overlap, quote_sheet

# An entry is one cell of the store.
MAX_CHANGE_BYTES: Final = 1_000_000
MAX_OPERATIONS: Final = 2000
_MANY_ROWS: Final = 10_000
# After these, an address or the name of a sheet can mean something else.
_MOVING: Final = (
    model.Insert,
    model.Delete,
    model.Reorder,
    model.AddSheet,
    model.RenameSheet,
    model.RemoveSheet,
)


class BadChange(FilesError):
    """A change is invalid or exceeds a limit. The message tells which."""


def moves_cells(operations: Iterable[Operation]) -> bool:
    return any(isinstance(each, _MOVING) for each in operations)


def crosses(operations: Sequence[Operation], unseen: LogEntry) -> bool:
    """Return whether operations conflict with a log entry that their author has not seen.

    The author then has to adapt them to that entry.
    """
    others = unseen.decode()
    if unseen.reloads or moves_cells(others):
        return True
    if not _commented_cells(operations).isdisjoint(_commented_cells(others)):
        return True  # The change would overwrite a comment that its author has not seen.
    sort = next((each for each in operations if isinstance(each, model.Reorder)), None)
    if sort and any(_sets_beside(each, sort) for each in others):
        return True  # The sort may have to take a new column along.
    if not unseen.appends or not (own := written_rows(operations)):
        return False
    return moves_cells(operations) or not own.isdisjoint(written_rows(others))


def _commented_cells(operations: Iterable[Operation]) -> set[tuple[int, int, int]]:
    return {(x.sheet, x.row, x.column) for x in operations if isinstance(x, model.SetComment)}


def _sets_beside(operation: Operation, sort: model.Reorder) -> bool:
    if not isinstance(operation, model.SetCells) or operation.sheet != sort.sheet:
        return False
    top, left, bottom, right = sort.range
    return any(top <= row <= bottom and not left <= at <= right for row, at, _ in operation.cells)


def written_rows(operations: Iterable[Operation]) -> set[tuple[int, int]]:
    """Return the sheets and rows in which operations set cells."""
    sets = (each for each in operations if isinstance(each, model.SetCells))
    return {(each.sheet, row) for each in sets for row, _, _ in each.cells}


def encode_checked(
    kind: model.Kind, extents: Sequence[Extent], operations: Sequence[Operation]
) -> msgspec.Raw:
    """Return operations as the log stores them. Raises BadChange."""
    encoded = msgspec.json.encode(operations)
    if len(encoded) > MAX_CHANGE_BYTES or len(operations) > MAX_OPERATIONS:
        raise BadChange(tr("this change is too large; make it in several parts"))
    if kind == "csv" and not all(isinstance(x, model.CSV_OPERATIONS) for x in operations):
        raise BadChange(tr("a CSV file has only one sheet, and no formatting"))
    after = extents_after(extents, operations)
    is_in_grid = all(each.rows <= MAX_ROWS and each.columns <= MAX_COLUMNS for each in after)
    if not is_in_grid or not all(map(_is_valid, operations)):
        raise BadChange(tr("this change does not fit the rows and columns of the sheet"))
    if len(after) > MAX_SHEETS:
        raise BadChange(tr("the limit on sheets in a spreadsheet is {limit}", limit=MAX_SHEETS))
    if any(_styled_cells(x) > MAX_CELLS for x in operations if isinstance(x, model.SetStyle)):
        raise BadChange(tr("the limit on cells in a spreadsheet is {limit}", limit=MAX_CELLS))
    return msgspec.Raw(encoded)


def may_outgrow(
    kind: model.Format,
    extents: Sequence[Extent],
    operations: Sequence[Operation],
    file_bytes: int,
    changes_bytes: int,
) -> bool:
    """Return whether a change may push the file over a limit. `changes_bytes` covers all unsaved changes."""
    states = extents, extents_after(extents, operations)
    old_cells, cells = (sum(x.cells for x in each) for each in states)
    old_places, places = (sum(x.rows * x.columns for x in each) for each in states)
    if isinstance(kind, model.Dialect):
        # A character takes up to four bytes. If the code page lacks it, the file becomes UTF-8.
        changes_bytes = 4 * (changes_bytes + max(places - old_places, 0))
        if not kind.codec.startswith("utf-") and not msgspec.json.encode(operations).isascii():
            file_bytes *= 3
    else:
        file_bytes += file_bytes // 10  # Other programs compress better.
        file_bytes *= 1 + sum(isinstance(each, model.CopySheet) for each in operations)
    return (
        cells > max(MAX_CELLS, old_cells)
        or places > max(model.MAX_PLACES, old_places)
        or file_bytes + changes_bytes > model.MAX_FILE_BYTES
        # Extents know neither sheets with only a chart, nor where cells have only a style.
        or len(states[1]) > max(MAX_SHEETS // 2, len(extents))
        or sum(map(_reach, operations)) > model.MAX_PLACES // 10
    )


def _reach(operation: Operation) -> int:
    """Estimate how many empty cell positions an operation adds to a sheet."""
    match operation:
        case model.SetStyle(range=(top, _, bottom, right)) if _styled_cells(operation):
            return (bottom - top + 1) * (right + 1)
        case model.Insert(axis="columns", count=count):
            return count * _MANY_ROWS
    return 0


def _styled_cells(operation: model.SetStyle) -> int:
    """Return how many cells a style operation needs. Whole rows and columns need none."""
    top, left, bottom, right = operation.range
    height, width = bottom - top + 1, right - left + 1
    return height * width if height < MAX_ROWS and width < MAX_COLUMNS else 0


def _is_valid(operation: Operation) -> bool:
    match operation:
        case model.Reorder(range=(top, left, bottom, right)):
            return top <= bottom and left <= right and operation.is_valid()
        case (
            model.SetStyle(range=area)
            | model.Merge(range=area)
            | model.ExtendTable(range=area)
            | model.ExtendRanges(range=area)
            | model.SetFilter(filter=model.Filter(range=area))
        ):
            return area[0] <= area[2] and area[1] <= area[3]
        case model.AddChart(chart=chart):
            return chart.is_writable()
        case model.EditChart(series=list(series)):
            return can_combine(series)
        case model.SetRule(rule=rule):
            return rule.is_complete() and all(overlap(each, each) for each in rule.ranges)
        case model.Insert() | model.Delete() | model.Resize():
            end = MAX_ROWS if operation.axis == "rows" else MAX_COLUMNS
            return operation.at + operation.count <= end
    return True


def extents_of(outlines: Iterable[model.SheetOutline]) -> tuple[Extent, ...]:
    return tuple(
        Extent(
            id=x.id, name=x.name, rows=x.rows, columns=x.columns, cells=x.cells, is_bare=_is_bare(x)
        )
        for x in outlines
    )


def _is_bare(sheet: model.SheetOutline) -> bool:
    return sheet.is_plain and not any("set" in each.damaged_by for each in sheet.parts)


def extents_after(extents: Iterable[Extent], operations: Iterable[Operation]) -> list[Extent]:
    """Return upper bounds for the sheets' sizes after some operations. Names and order are not updated."""
    sheets = {each.id: each for each in extents}
    for each in operations:
        if isinstance(each, model.CopySheet):
            if source := sheets.get(each.source):
                sheets.setdefault(each.sheet, replace(source, id=each.sheet, name=each.name))
        elif isinstance(each, model.AddSheet):
            sheets.setdefault(each.sheet, Extent(each.sheet, each.name))
        elif isinstance(each, model.RemoveSheet) and len(sheets) > 1:
            sheets.pop(each.sheet, None)
        elif each.sheet in sheets:
            sheets[each.sheet] = _extent_after(sheets[each.sheet], each)
    return list(sheets.values())


def _extent_after(old: Extent, operation: Operation) -> Extent:
    rows, columns, cells = old.rows, old.columns, old.cells
    match operation:
        case model.SetCells():
            for row, column, content in operation.cells:
                if content is not None:
                    rows, columns = max(rows, row + 1), max(columns, column + 1)
                    cells += 1
        case model.SetStyle():
            cells += _styled_cells(operation)
        case model.Insert(at=at, count=count) | model.Delete(at=at, count=count):
            size = rows if operation.axis == "rows" else columns
            if at < size:
                size = (
                    size + count if isinstance(operation, model.Insert) else max(at, size - count)
                )
            rows, columns = (size, columns) if operation.axis == "rows" else (rows, size)
        case model.ExtendTable(axis="columns", included=True, range=(top, left, _, right)):
            rows, columns = max(rows, top + 1), max(columns, right + 1)
            cells += right - left + 1  # New columns get headings.
        case model.Reorder(range=(_, _, bottom, _)):
            rows = max(rows, bottom + 1)
    return replace(old, rows=rows, columns=columns, cells=cells)


def list_values(extents: Iterable[Extent], entries: Iterable[LogEntry]) -> str:
    """Return the values and formulas that log entries set, in blocks that can be pasted."""
    names, text = {each.id: each.name for each in extents}, io.StringIO()
    writer = csv.writer(text, delimiter="\t", lineterminator="\n")
    for operation in (each for entry in entries for each in entry.decode()):
        if isinstance(operation, model.AddSheet | model.RenameSheet):
            names[operation.sheet] = operation.name
        elif isinstance(operation, model.SetComment) and operation.text:
            sheet = quote_sheet(names.get(operation.sheet, ""))
            text.write(f"\n{sheet}!{cell_name(operation.row, operation.column)} 💬\n")
            writer.writerow([operation.text])
        elif isinstance(operation, model.SetCells):
            sheet, below = quote_sheet(names.get(operation.sheet, "")), None
            for row, column, values in _adjacent(operation):
                if any(each is not None for each in values):
                    if (row, column, len(values)) != below:
                        text.write(f"\n{sheet}!{cell_name(row, column)}\n")
                    writer.writerow(values)
                    below = row + 1, column, len(values)
    return text.getvalue()


def _adjacent(operation: model.SetCells) -> list[tuple[int, int, list[model.Value]]]:
    """Group an operation's cells into horizontal runs: (row, first column, values)."""
    runs: list[tuple[int, int, list[model.Value]]] = []
    for row, column, content in sorted(operation.cells, key=lambda each: each[:2]):
        if not runs or (row, column - len(runs[-1][2])) != runs[-1][:2]:
            runs.append((row, column, []))
        cell = content if isinstance(content, model.Cell) else model.Cell(content)
        runs[-1][2].append(f"={cell.f}" if cell.f else cell.v)
    return runs
