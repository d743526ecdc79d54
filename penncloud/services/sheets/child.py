"""Answers a request of `spreadsheets`. This runs only in `previews.render_child`."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

import msgspec

from penncloud.services.sheets.csv_file import CsvFile
from penncloud.services.sheets.model import MAX_CELLS, Dialect, Operation, SheetOutline, Value
from penncloud.services.sheets.protocol import Answer, Refused, Request
from penncloud.services.sheets.references import overlap
from penncloud.services.sheets.xlsx.book import Book
from penncloud.services.sheets.xlsx.calculation import calculate

_MAX_CPU_S: Final = 40
_MAX_CALCULATION_CPU_S: Final = 10
_MAX_VALUES: Final = 10 * MAX_CELLS  # with empty cells


def answer(message: bytes, limit_time: Callable[[int], None]) -> bytes:
    """`limit_time` sets the processor seconds since its start after which the process is ended."""
    line, _, content = message.partition(b"\n")
    try:
        sheets, data = perform(msgspec.json.decode(line, type=Request), content, limit_time)
    except Refused as error:
        return msgspec.json.encode(Answer(problem=error.problem))
    except MemoryError:
        raise
    except Exception:  # noqa: BLE001 - libraries raise anything for damaged files
        return msgspec.json.encode(Answer(problem="damaged"))
    return msgspec.json.encode(Answer(sheets)) + b"\n" + data


def perform(
    request: Request, content: bytes, limit_time: Callable[[int], None] = lambda _: None
) -> tuple[list[SheetOutline], bytes]:
    limit_time(_MAX_CPU_S)
    operations = msgspec.json.decode(request.operations, type=list[Operation])
    max_cells = MAX_CELLS * (2 if operations else 1)
    dialect = request.kind if isinstance(request.kind, Dialect) else Dialect()
    file: Book | CsvFile
    file = (
        Book(content, max_cells) if request.kind == "xlsx" else CsvFile(content, max_cells, dialect)
    )

    def calculate_in_time(book: Book) -> None:
        limit_time(min(int(time.process_time()) + _MAX_CALCULATION_CPU_S, _MAX_CPU_S))
        calculate(book, uses_engine=request.calculates)
        limit_time(_MAX_CPU_S)

    if isinstance(file, Book) and operations and file.has_current_values:
        calculate_in_time(file)  # This finds the formulas that the engine gets wrong.
    file.apply(operations)
    if isinstance(file, Book):
        calculate_in_time(file)
    sheets = file.outline()
    if request.action == "apply":
        return sheets, file.save() if operations else content
    result = file.workbook() if request.action == "read" else _values(file, sheets, request)
    return sheets, msgspec.json.encode(result)


def _values(
    file: Book | CsvFile, sheets: list[SheetOutline], request: Request
) -> list[list[Value]]:
    wanted = request.sheet.lower() if isinstance(request.sheet, str) else request.sheet
    sheet = next((each for each in sheets if wanted in (None, each.id, each.name.lower())), None)
    if sheet is None:
        raise Refused("no_sheet")
    used = (0, 0, sheet.rows - 1, sheet.columns - 1)
    if (area := overlap(used, request.range or used)) is None:
        return []
    rows, columns = range(area[0], area[2] + 1), range(area[1], area[3] + 1)
    if len(rows) * len(columns) > _MAX_VALUES:
        raise Refused("too_large")
    return file.values(sheet.id, rows, columns)
