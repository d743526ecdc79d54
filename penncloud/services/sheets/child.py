"""Handles a request of `spreadsheets` in the child process. This runs only in `previews.render_child`."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import Final

import msgspec

from penncloud.platform.stored import decode_json
from penncloud.services.sheets.appends import merged
from penncloud.services.sheets.csv_conversion import operations_for
from penncloud.services.sheets.csv_file import CsvFile
from penncloud.services.sheets.model import (
    MAX_CELLS,
    Appended,
    Dialect,
    Operation,
    RenameSheet,
    SheetOutline,
)
from penncloud.services.sheets.protocol import MAX_UNCERTAIN, Answer, Refused, Request, Result
from penncloud.services.sheets.references import overlap
from penncloud.services.sheets.xlsx.book import Book
from penncloud.services.sheets.xlsx.calculation import (
    calculate,
    give_up,
    halfway_to,
    uncertain_cells,
)

_MAX_CPU_S: Final = 40
_CALCULATION_SHARE: Final = 0.75  # The rest of the time is for storing the results, and for saving.
_MAX_OPENING_CPU_S: Final = 3
_MAX_VALUES: Final = 10 * MAX_CELLS  # with empty cells
_MAX_KEPT_VALUES: Final = 2 * MAX_CELLS
_Changes = Sequence[Operation | Appended]


def answer(message: bytes, limit_time: Callable[[int], None]) -> bytes:
    """Handle an encoded request, and return the encoded response.

    `limit_time` sets the CPU time, in seconds since its start, after which the process is killed.
    """
    line, _, content = message.partition(b"\n")
    try:
        result = perform(decode_json(line, Request), content, limit_time)
    except Refused as error:
        return msgspec.json.encode(Answer(problem=error.problem))
    except MemoryError:
        raise
    except Exception:  # noqa: BLE001 - libraries raise anything for damaged files
        return msgspec.json.encode(Answer(problem="damaged"))
    head = Answer(result.sheets, uncertain=result.uncertain, is_whole=result.is_whole)
    return msgspec.json.encode(head) + b"\n" + result.data


def perform(
    request: Request,
    content: bytes,
    limit_time: Callable[[int], None] = lambda _: None,
    max_cpu_s: float = _MAX_CPU_S,
) -> Result:
    """Apply a request's operations to a file, and return the new file, the workbook or its values.

    Slow formulas are stopped early enough that the request takes about `max_cpu_s` at most.
    """
    deadline_s = time.process_time() + _CALCULATION_SHARE * max_cpu_s
    limit_time(_MAX_CPU_S)
    operations = msgspec.json.decode(request.operations, type=list[Operation | Appended])
    max_cells = MAX_CELLS * (2 if operations else 1)
    file: Book | CsvFile
    if request.kind == "xlsx":
        file = Book(content, max_cells)
        # The page calculates too, so it needs no new results.
        if operations or request.action != "read" or not file.has_own_results():
            _change_and_calculate(file, request, operations, deadline_s)
    else:
        dialect = request.kind if isinstance(request.kind, Dialect) else Dialect()
        file = CsvFile(content, max_cells, dialect)
        file.apply(merged(operations, lambda _: ""))
        if request.action == "convert":
            return _as_workbook(file, str(request.sheet))
    sheets = file.outline()
    if request.action == "apply":
        # Without operations, saving a workbook still removes the copies of deleted values.
        return Result(file.save() if operations or request.kind == "xlsx" else content, sheets)
    if request.action == "read":
        return Result(msgspec.json.encode(file.workbook()), sheets)
    return _values(file, sheets, request)


def _as_workbook(file: CsvFile, sheet_name: str) -> Result:
    (sheet,) = file.outline()
    rows = file.values(sheet.id, range(sheet.rows), range(sheet.columns))
    book = Book(b"", MAX_CELLS)
    book.apply([RenameSheet(1, sheet_name), *operations_for(rows, file.separator)])
    return Result(book.save(), book.outline())


def _change_and_calculate(
    book: Book, request: Request, operations: _Changes, deadline_s: float
) -> None:
    if request.action == "read" and book.has_stamp and book.trusted_values == "none":
        # The page can calculate all of these values itself, so it need not wait for slow ones.
        deadline_s = min(deadline_s, time.process_time() + _MAX_OPENING_CPU_S)
    if request.calculates and operations and book.trusted_values != "none":
        # This finds the formulas for which the file contradicts us.
        calculate(book, deadline_s=halfway_to(deadline_s))
    before = book.pivot_values() if operations else {}
    _apply(book, request, operations, deadline_s)
    if before and (clearing := book.clearing_pivots(before)):
        _apply(book, request, clearing, deadline_s)


def _apply(book: Book, request: Request, operations: _Changes, deadline_s: float) -> None:
    book.apply(merged(operations, book.sheet_name))
    if request.action == "read":
        book.mark_outdated()  # Only the engine finds `Formula.may_spill`, which the page gets.
    if request.calculates:
        calculate(book, has_changed=bool(operations), deadline_s=deadline_s)
    else:
        give_up(book, has_changed=bool(operations))


def _values(file: Book | CsvFile, sheets: list[SheetOutline], request: Request) -> Result:
    wanted = request.sheet.lower() if isinstance(request.sheet, str) else request.sheet
    sheet = next((each for each in sheets if wanted in (None, each.id, each.name.lower())), None)
    if sheet is None:
        raise Refused("no_sheet")
    used = (0, 0, sheet.rows - 1, sheet.columns - 1)
    is_whole = request.prefers_whole and _can_be_kept(file, sheet)
    if (area := overlap(used, used if is_whole else request.range or used)) is None:
        return Result(b"[]", sheets)
    rows, columns = range(area[0], area[2] + 1), range(area[1], area[3] + 1)
    if len(rows) * len(columns) > _MAX_VALUES:
        raise Refused("too_large")
    if isinstance(file, Book):
        uncertain = uncertain_cells(file, sheet.id, area)
        values = file.values(sheet.id, rows, columns, keeps_zeros=request.keeps_zeros)
    else:
        uncertain, values = [], file.values(sheet.id, rows, columns)
    return Result(msgspec.json.encode(values), sheets, uncertain[:MAX_UNCERTAIN], is_whole)


def _can_be_kept(file: Book | CsvFile, sheet: SheetOutline) -> bool:
    """Return whether the values of a whole sheet can answer later requests for any of its ranges."""
    if sheet.rows * sheet.columns > _MAX_KEPT_VALUES:
        return False
    if not isinstance(file, Book) or sheet.is_plain:
        return True
    uncertain = uncertain_cells(file, sheet.id, (0, 0, sheet.rows - 1, sheet.columns - 1))
    return len(uncertain) <= MAX_UNCERTAIN and not file.may_be_volatile()
