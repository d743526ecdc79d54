"""Converts the texts of a CSV file to the cells of a workbook.

Only unambiguous numbers and ISO dates become values. Postal codes, long ids and formulas stay text.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import datetime, timedelta
from itertools import groupby
from typing import Final

from penncloud.services.sheets import model
from penncloud.services.sheets.protocol import Refused

_MAX_DIGITS: Final = 15  # that a spreadsheet keeps
_DATE_COLUMN_PIXELS: Final = 130
_NUMBERS: Final = {
    mark: re.compile(
        rf"-?(0|[1-9][0-9]*)([{mark}][0-9]+([eE][-+]?[0-9]{{1,2}})?|[eE][-+][0-9]{{1,2}})?"
    )
    for mark in ".,"
}
# Such as 1,234: a fraction or a thousand, depending on the decimal mark.
_AMBIGUOUS: Final = re.compile(r"-?[1-9][0-9]{0,2}[.,][0-9]{3}")
_DATE: Final = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}([T ][0-9]{2}:[0-9]{2}(:[0-9]{2})?)?")


def operations_for(rows: Sequence[Sequence[model.Value]], separator: str) -> list[model.Operation]:
    """Return the operations that fill an empty workbook with the rows of a CSV file. Raises Refused."""
    texts = [[str(each or "") for each in row] for row in rows]
    mark = _decimal_mark([each.strip() for row in texts for each in row], separator)
    cells: list[tuple[int, int, model.Content]] = []
    dates = []
    for row, line in enumerate(texts):
        for column, text in enumerate(line):
            if moment := _date(text.strip()):
                cells.append((row, column, (moment - datetime(1899, 12, 30)) / timedelta(days=1)))
                pattern = "yyyy-mm-dd hh:mm:ss" if ":" in text else "yyyy-mm-dd"
                dates.append((column, row, pattern))
            elif model.is_too_long(text):
                raise Refused("too_large")
            elif text:
                number = _number(text.strip(), mark)
                cells.append((row, column, text if number is None else number))
    return [model.SetCells(1, cells), *_date_formats(dates)]


def _date_formats(dates: list[tuple[int, int, str]]) -> list[model.Operation]:
    """Return operations that format dates and widen their columns. A date is (column, row, pattern)."""
    operations: list[model.Operation] = []
    # Dates in consecutive rows have the same difference between their row and their index.
    runs = groupby(enumerate(sorted(dates)), key=lambda x: (x[1][0], x[1][2], x[1][1] - x[0]))
    for (column, pattern, _), run in runs:
        lines = [row for _, (_, row, _) in run]
        area = (lines[0], column, lines[-1], column)
        operations.append(model.SetStyle(1, area, model.Style(format=pattern)))
    for column in sorted({column for column, _, _ in dates}):
        operations.append(model.Resize(1, "columns", column, 1, _DATE_COLUMN_PIXELS))
    return operations


def _decimal_mark(texts: list[str], separator: str) -> str:
    """Return the decimal mark that most numbers show, or else the usual one for the separator."""
    clear = [each for each in texts if not _AMBIGUOUS.fullmatch(each)]
    points, commas = (
        sum(x in each and bool(_NUMBERS[x].fullmatch(each)) for each in clear) for x in ".,"
    )
    if points == commas:
        return "," if separator == ";" else "."
    return "." if points > commas else ","


def _number(text: str, mark: str) -> float | None:
    if not _NUMBERS[mark].fullmatch(text):
        return None
    if text.lstrip("-").isdigit():
        return int(text) if len(text.lstrip("-")) <= _MAX_DIGITS else None
    return float(text.replace(",", "."))


def _date(text: str) -> datetime | None:
    try:
        moment = datetime.fromisoformat(text) if _DATE.fullmatch(text) else None
    except ValueError:
        return None
    return moment if moment and moment.year > 1900 else None
