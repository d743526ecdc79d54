"""Turns rows of cells into the text of a table, as a spreadsheet app does when they are copied.

So workbooks, the responses to forms, pasted cells and CSV files all take the same way from here.
"""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Sequence
from typing import Final, NamedTuple

# Stands for a line break within a cell, so that the number of a line is that of its row.
LINE_BREAK: Final = "\v"
_LINE_END: Final = re.compile(r"\r\n?|\n")
# Rows are padded with empty cells up to this width, because imports warn about short rows.
_MAX_PADDED_CELLS: Final = 100


class TableFile(NamedTuple):
    """A file with a table. `codec` is "" if it is not known. `remark` says what was left out."""

    data: bytes
    codec: str = ""
    remark: str = ""
    hidden_count: int = 0  # the rows of a sheet that were left out because it hides them


def is_workbook(data: bytes) -> bool:
    """Return whether a file is probably an xlsx file, without parsing it."""
    return data.startswith(b"PK\x03\x04") and b"xl/workbook" in data


def file_of_rows(rows: Sequence[Sequence[object]]) -> bytes:
    """Return rows of values as tab-separated UTF-8. None is an empty cell."""
    text = io.StringIO()
    writer = csv.writer(text, delimiter="\t", lineterminator="\n")
    width = min(max(map(len, rows), default=0), _MAX_PADDED_CELLS)
    for row in rows:
        cells = [_LINE_END.sub(LINE_BREAK, _text_of(value)) for value in row]
        if cells:
            cells += [""] * (width - len(cells))
        # Without any tab, the commas in a single column would count as separators.
        writer.writerow(cells if len(cells) > 1 else [*cells, ""])
    return text.getvalue().encode(errors="replace")


def _text_of(value: object) -> str:
    if value is None:
        return ""
    if isinstance(value, bool):
        return "TRUE" if value else "FALSE"
    if isinstance(value, float):
        return f"{value:.15g}"  # Spreadsheets show 15 digits.
    return str(value).replace("\0", "")
