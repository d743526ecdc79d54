"""Reads and writes CSV files (RFC 4180) as spreadsheet programs do.

The reader finds the charset and the separator. A quote that is never closed is an ordinary character, so that
it spoils only its own row; Python's `csv` would put all following rows into that cell.
"""

from __future__ import annotations

import csv
import io
import re
from collections import Counter
from collections.abc import Iterable, Iterator
from decimal import Decimal
from itertools import islice
from typing import Final

from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.text.decoding import decode
from penncloud.services.formats.import_notes import ImportNotes
from penncloud.services.formats.readings import readings_of

# If two fit equally well, the earlier one is taken: commas are also in numbers and names.
_SEPARATORS: Final = "\t;|,"
_SAMPLE_CHARS: Final = 50_000
_SAMPLE_ROWS: Final = 50
# Excel's first line that names the separator.
_SEP_LINE: Final = re.compile(r'"?sep=([^"\n])"?[,;\t]*+(?:\n|\Z)', re.IGNORECASE)
_LINE_END: Final = re.compile(r"\r{0,2}\n|\r")
_WORKBOOKS: Final = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0")
# Where a spreadsheet would begin a formula, also if it takes another separator than the comma.
_CELL_START: Final = r"(?:\A|(?<=[;\t\r\n]))"
_FORMULA: Final = r"""(?=[ '"]*+[-+=@\uff0d\uff0b\uff1d\uff20])"""
_UNGUARDED: Final = re.compile(_CELL_START + _FORMULA)
_GUARD: Final = re.compile(f"{_CELL_START}'{_FORMULA}")


class NotATable(PennCloudError):
    """The file is not text. The message tells what to do."""


@frozen
class Row:
    """A row with at least one cell that is not blank. `line` is where it begins in the file, from 1."""

    line: int
    cells: list[str]
    separator: str


def decode_table(data: bytes, codec: str = "", notes: ImportNotes | None = None) -> str:
    """Return the text of a CSV file. Without a `codec`, `notes` name a detected one. Raises NotATable."""
    if data.startswith(_WORKBOOKS):
        raise NotATable(tr("this is a workbook; save it as CSV in your spreadsheet app"))
    text = decode(data, codec).text
    if "\0" in text:
        raise NotATable(tr("this is not a text file"))
    if not codec and notes is not None and (readings := readings_of(data)):
        notes.add(0, readings[0].note)
    return text.removesuffix("\x1a")  # MS-DOS ends a file with it.


def read_rows(text: str) -> Iterator[Row]:
    """Yield the rows of a table, without empty ones. They can differ in length. Accepts any text."""
    text = _LINE_END.sub("\n", text.lstrip("\ufeff"))
    if named := _SEP_LINE.match(text):
        return _rows("\n" + text[named.end() :], named[1])
    return _rows(text, find_separator(text) or _SEPARATORS[0])


def find_separator(text: str) -> str:
    """Return the separator that fits the first rows best, or "" if they have none."""
    sample = _LINE_END.sub("\n", text[:_SAMPLE_CHARS])
    candidates: list[str] = ["", *_SEPARATORS]
    return max(candidates, key=lambda each: _fit(sample, each) if each else 0)


def _fit(sample: str, separator: str) -> int:
    """Return how many rows a separator divides into the same number of cells."""
    widths = Counter(len(row.cells) for row in islice(_rows(sample, separator), _SAMPLE_ROWS))
    return max((rows for width, rows in widths.items() if width > 1), default=0)


def _rows(text: str, separator: str) -> Iterator[Row]:
    end, spaces = re.escape(separator) + r"\n", "" if separator == " " else " *+"
    cell = re.compile(rf'(?:{spaces}"((?:[^"]++|"")*+)"{spaces}|([^{end}]*+))([{end}]|\Z)')
    # Spreadsheets write up to a million empty rows, and callers can yield only after the others.
    empty_rows = re.compile(rf"[ {end}]*\n")
    line = first_line = 1
    at, ending = 0, "\n"
    cells: list[str] = []
    while ending and (found := cell.match(text, at)):
        at = found.end()
        quoted, plain, ending = found.groups()
        cells.append(plain if quoted is None else quoted.replace('""', '"'))
        line += found[0].count("\n")
        if ending != separator:
            if any(each.strip() for each in cells):
                yield Row(first_line, cells, separator)
            elif empty := empty_rows.match(text, at):
                at, line = empty.end(), line + empty[0].count("\n")
            first_line, cells = line, []


def write_rows(rows: Iterable[Iterable[object]], *, is_start: bool = True) -> bytes:
    """Return rows as CSV, with formula-like cells escaped by an apostrophe. `unguarded` undoes that.

    The start of a file has a byte order mark, without which Excel does not read UTF-8. A `Decimal` stays a
    number, also if it is negative.
    """
    text = io.StringIO()
    csv.writer(text).writerows(
        [x if isinstance(x, Decimal) else _UNGUARDED.sub("'", str(x)) for x in row] for row in rows
    )
    return text.getvalue().encode("utf-8-sig" if is_start else "utf-8", "replace")


def unguarded(cell: str) -> str:
    """Return a cell without the apostrophes that keep spreadsheets from taking it for a formula."""
    return _GUARD.sub("", cell)
