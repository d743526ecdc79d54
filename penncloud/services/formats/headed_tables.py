"""Reads the CSV tables that people import: finds the heading row, and reports damage. No I/O.

Notes name a column, and never quote a cell: equal notes become one, and no password is shown.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Container, Iterator
from itertools import islice
from typing import Final

from attrs import frozen

from penncloud.platform.cache import memoized
from penncloud.platform.i18n import tr
from penncloud.services.formats.csv_tables import Row, read_rows, unguarded
from penncloud.services.formats.import_notes import ImportNotes

MAX_COLUMNS: Final = 500
_MAX_TITLE_ROWS: Final = 30
# How people and programs keep Excel from dropping leading zeros.
_AS_TEXT: Final = re.compile(r'="([^"]*)"|\'([0-9][0-9 /()-]*)')
_LINK: Final = re.compile(r'(?i)=HYPERLINK\("(?:mailto:)?([^"]+)"(?:[,;] ?"[^"]*")?\)')
_NOTHING: Final = frozenset({"-", "--", "n/a", "N/A", "n/A", "N/a", "null", "NULL", "NaN", "\\N"})
_ERROR: Final = re.compile(
    r"(?i)#(?:N/[AD]|NV|#{3,}|[¡¿]?(?:NAME|NOM|NOMBRE|REF|BEZUG|VALUE|WERT|VALEUR|VALOR|DIV/0|NUM|ZAHL"
    r"|NULL|SPILL|ERROR)[!?])|Err:5[0-9]{2}"
)
_SHORTENED_NUMBER: Final = re.compile(r"\A[0-9](?:[.,][0-9]+)?[Ee]\+[0-9]{1,3}\Z")
_DAMAGED_LETTERS: Final = re.compile(
    r"\ufffd|[ÃÅÄ][\x80-\x9f¡-¿Ÿœ\u2013„\u201a™]|â€|(?:[ÐÑ][^\0-\x7f]){2}|√[º§∂©®ü°≠≥±]"
)
_OPEN_QUOTE: Final = re.compile(r'\A"[^"]*\Z')
_LOST_LETTERS: Final = re.compile(r"\?[^\W\d]|\?\?|[^\W\d]\?")
_MADE_DATE: Final = re.compile(
    r"(?i)[0-9]{1,2}(?:-|\. )(?:MONTH)(?:-[0-9]{2})?|(?-i:(?=[A-Z]))(?:MONTH)-[0-9]{2}".replace(
        "MONTH", "jan|feb|mar|mrz|apr|ma[iy]|jun|jul|aug|sep|o[ck]t|nov|de[cz]"
    )
)


def is_placeholder(text: str) -> bool:
    """Return whether the text of a cell stands for no value, such as NULL or #N/A."""
    return text in _NOTHING or _ERROR.fullmatch(text) is not None


@frozen
class TableRow:
    """A row with a cell for each heading.

    `misfit` is the note for a row that had more cells. With `is_too_long`, they were not all blank.
    """

    line: int
    cells: list[str]
    misfit: str
    is_too_long: bool


@frozen
class HeadedTable:
    _text: str
    header: Row

    @property
    def headings(self) -> list[str]:
        return [each.strip() for each in self.header.cells[:MAX_COLUMNS]]

    def column_name(self, index: int) -> str:
        heading = "".join(self.header.cells[index : index + 1])[:100].strip()
        return _quoted(heading or str(index + 1))

    def records(self, notes: ImportNotes, ignored: Container[int] = ()) -> Iterator[TableRow]:
        """Yield the rows below the headings. The cells of `ignored` columns are empty."""
        headings = self.headings
        if len(self.header.cells) > MAX_COLUMNS:
            notes.add(
                self.header.line, tr("only the first {limit} columns were read", limit=MAX_COLUMNS)
            )
        needed = max(index for index, each in enumerate(headings, 1) if each)
        for row in read_rows(self._text):
            if row.line < self.header.line:
                notes.add(row.line, tr("skipped as a title above the headings"))
            elif row.cells == ["```"]:  # The table was copied from Markdown.
                continue
            # Files that were joined repeat their headings.
            elif [each.lstrip("\ufeff").strip() for each in row.cells[:MAX_COLUMNS]] != headings:
                if len(row.cells) < needed:
                    notes.add(
                        row.line, tr("fewer cells than headings; the last columns stay empty")
                    )
                written, misfit = self._fitted(row)
                cells = [
                    self._value(row.line, index, cell, notes)
                    if cell and index not in ignored
                    else ""
                    for index, cell in enumerate(written[:MAX_COLUMNS])
                ]
                is_too_long = any(map(str.strip, row.cells[len(self.header.cells) :]))
                yield TableRow(
                    row.line, cells + [""] * (len(headings) - len(cells)), misfit, is_too_long
                )

    def check_words(self, record: TableRow, index: int, notes: ImportNotes) -> None:
        """Add an import note if a cell, which should hold neither a date nor free text, looks damaged."""
        cell = record.cells[index]
        if _LOST_LETTERS.search(cell):
            damage = tr(
                "{column} has question marks, probably for lost characters; save the original "
                "as “CSV UTF-8”",
                column=self.column_name(index),
            )
        elif _MADE_DATE.fullmatch(cell):
            damage = tr(
                "{column} has a date, which a spreadsheet probably converted from another value",
                column=self.column_name(index),
            )
        elif "\n" in cell and self.header.separator in cell:
            damage = tr(
                "{column} has several lines; a stray quote may have joined rows",
                column=self.column_name(index),
            )
        else:
            return
        notes.add(record.line, damage)

    def _fitted(self, row: Row) -> tuple[list[str], str]:
        """Return the cells and the `misfit` of a row. "Lovelace, Ada" is one cell if the row then fits."""
        width = len(self.header.cells)
        if len(row.cells) <= width:
            return row.cells, ""
        parts: list[list[str]] = []
        for cell in row.cells:
            if parts and cell.startswith(" ") and cell.strip() and "@" not in cell:
                parts[-1].append(cell)
            else:
                parts.append([cell])
        if len(parts) == width and not self.header.cells[-1].startswith(" "):
            cells = [row.separator.join(each) for each in parts]
            return cells, tr(
                "more cells than headings; “{separator} ” was read as part of a cell",
                separator=row.separator,
            )
        return row.cells, tr("more cells than headings, so values may be in the wrong columns")

    def _damage(self, index: int, text: str) -> str:
        if _SHORTENED_NUMBER.search(text):
            return tr(
                "{column} has a number that a spreadsheet has shortened, as in 4.9E+11;"
                " format the column as text, and enter it again",
                column=self.column_name(index),
            )
        if _DAMAGED_LETTERS.search(text):
            return tr(
                "{column} has garbled characters; save the original as “CSV UTF-8”",
                column=self.column_name(index),
            )
        if _OPEN_QUOTE.search(text):
            return tr("{column} has a quote that is not closed", column=self.column_name(index))
        return ""

    def _value(self, line: int, index: int, cell: str, notes: ImportNotes) -> str:
        text = unguarded(cell).strip()
        damage = self._damage(index, text)
        if found := _AS_TEXT.fullmatch(text) or _LINK.fullmatch(cell):
            text = found[found.lastindex or 0]
        elif _ERROR.fullmatch(text):
            damage = tr(
                "{column} has the spreadsheet's error {value}, which was left out",
                column=self.column_name(index),
                value=text[:10],
            )
            text = ""
        elif text in _NOTHING:
            damage = tr(
                "{column} has “{value}”, which was read as empty",
                column=self.column_name(index),
                value=text,
            )
            text = ""
        elif cell.startswith("="):
            damage = tr(
                "{column} has a formula, which was read as text", column=self.column_name(index)
            )
        if damage:
            notes.add(line, damage)
        return text


def find_table(text: str, rate: Callable[[list[str]], int]) -> HeadedTable | None:
    """Return the table under the row that `rate` finds most like headings, or None if it rates all 0."""
    header, best, has_addresses = None, 0, False
    for row in islice(read_rows(text), _MAX_TITLE_ROWS):
        cells = row.cells[:MAX_COLUMNS]
        if any("@" in cell for cell in cells):
            has_addresses = True
        # A single word within a list of addresses must not hide those above it.
        elif (rating := rate(cells)) > max(best, has_addresses):
            header, best = row, rating
    return None if header is None else HeadedTable(text, header)


@memoized(MAX_COLUMNS)  # Readers ask for the name of a column at each of its cells.
def _quoted(heading: str) -> str:
    return tr("“{title}”", title=heading)
