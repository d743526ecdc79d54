"""A table whose columns have their meanings: yields its rows, and reports damaged cells.

Notes name a column, and never quote a cell: equal notes become one, and no password is shown.
"""

from __future__ import annotations

import re
from collections.abc import Container, Iterator, Sequence
from functools import cached_property
from itertools import islice
from typing import Final, Literal

from attrs import frozen

from penncloud.platform.cache import memoized
from penncloud.platform.i18n import Message, tr
from penncloud.services.formats.csv_tables import Row, read_rows, unguarded
from penncloud.services.formats.import_notes import ImportNotes
from penncloud.services.formats.tables.fields import IGNORE, Field
from penncloud.services.formats.tables.sources import LINE_BREAK
from penncloud.services.formats.tables.words import is_error, is_placeholder, is_totals_row

# Why a column has its field.
type Reason = Literal["heading", "contents", "choice", "none"]

MAX_COLUMNS: Final = 500
# How people and programs keep Excel from dropping leading zeros.
_AS_TEXT: Final = re.compile(r'="([^"]*)"|\'([0-9][0-9 /()-]*)')
_LINK: Final = re.compile(r'(?i)=HYPERLINK\("(?:mailto:)?([^"]+)"(?:[,;] ?"[^"]*")?\)')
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


@frozen
class TableColumn:
    """A column with its meaning. `heading` is "" if it has none. `is_empty`: no row has a value."""

    index: int
    heading: str
    field: Field
    reason: Reason
    is_empty: bool

    @property
    def is_ignored(self) -> bool:
        return self.field.name == IGNORE.name

    @property
    def title(self) -> str:
        """The heading, or else the number."""
        return self.heading[:100] or str(self.index + 1)


@frozen
class TableRow:
    """A row with a cell for each heading.

    `misfit` is the note for a row that had more cells. With `is_too_long`, they were not all blank.
    `written` has the cells as they are in the file.
    """

    line: int
    cells: list[str]
    misfit: str
    is_too_long: bool
    written: list[str]


@frozen(kw_only=True)
class Table:
    """The result of `find_table`. The lines before `first_line` are titles.

    has_known_headings: `header` was recognized by its words, and not only by its place.
    is_list: nothing shows that the text has columns. It may be a list of addresses.
    """

    text: str
    header: Row | None
    first_line: int
    columns: Sequence[TableColumn]
    has_known_headings: bool
    is_list: bool

    @cached_property
    def headings(self) -> list[str]:
        return [each.heading for each in self.columns]

    @property
    def shown_columns(self) -> list[TableColumn]:
        """The columns whose meaning matters. Exports have dozens without any value."""
        return [each for each in self.columns if not each.is_empty or each.field.is_read_if_empty]

    def columns_of(self, *fields: Field) -> list[TableColumn]:
        names = {each.name for each in fields}
        return [each for each in self.columns if each.field.name in names]

    def column_name(self, index: int) -> str:
        return _quoted(self.columns[index].title if index < len(self.columns) else str(index + 1))

    def first_rows(self, count: int) -> list[TableRow]:
        return list(islice(self.records(ImportNotes()), count))

    def cells_by_field(self, row: TableRow) -> dict[str, list[str]]:
        """Return the cells of a row that are not empty, by the names of their fields."""
        cells: dict[str, list[str]] = {}
        for column, cell in zip(self.columns, row.cells, strict=False):
            if cell and not column.is_ignored:
                cells.setdefault(column.field.name, []).append(cell)
        return cells

    def records(self, notes: ImportNotes, ignored: Container[int] = ()) -> Iterator[TableRow]:
        """Yield the rows below the headings. The cells of `ignored` columns are empty."""
        for row in read_rows(self.text):
            if row.line >= self.first_line:
                break
            notes.add(row.line, tr("skipped as a title above the headings"))
        if self.header and len(self.header.cells) > MAX_COLUMNS:
            notes.add(
                self.header.line, tr("only the first {limit} columns were read", limit=MAX_COLUMNS)
            )
        needed = max((x.index + 1 for x in self.columns if x.heading), default=0)
        for row in data_rows(self.text, self.header, self.first_line):
            if is_totals_row(row.cells):
                notes.add(row.line, tr("skipped as a row of totals"))
                continue
            if len(row.cells) < needed:
                notes.add(row.line, tr("fewer cells than headings; the last columns stay empty"))
            written, misfit = self._fitted(row)
            for index, cell in enumerate(written[:MAX_COLUMNS]):
                if _has_whole_rows(cell, row.separator, len(written)):
                    notes.add(row.line, self._joined_rows(index))
            cells = [
                self._value(row.line, index, cell, notes) if cell and index not in ignored else ""
                for index, cell in enumerate(written[:MAX_COLUMNS])
            ]
            cells += [""] * (len(self.columns) - len(cells))
            surplus = row.cells[len(self.header.cells) :] if self.header else []
            yield TableRow(row.line, cells, misfit, any(map(str.strip, surplus)), written)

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
        elif "\n" in cell and self.header and self.header.separator in cell:
            damage = self._joined_rows(index)
        else:
            return
        notes.add(record.line, damage)

    def _joined_rows(self, index: int) -> Message:
        return tr(
            "{column} has several lines; a stray quote may have joined rows",
            column=self.column_name(index),
        )

    def _fitted(self, row: Row) -> tuple[list[str], str]:
        """Return the cells and the `misfit` of a row. "Lovelace, Ada" is one cell if the row then fits."""
        if self.header is None or len(row.cells) <= len(self.header.cells):
            return row.cells, ""
        width = len(self.header.cells)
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
        text = unguarded(cell.replace(LINE_BREAK, "\n")).strip()
        damage = self._damage(index, text)
        if found := _AS_TEXT.fullmatch(text) or _LINK.fullmatch(cell):
            text = found[found.lastindex or 0]
        elif is_error(text):
            damage = tr(
                "{column} has the spreadsheet's error {value}, which was left out",
                column=self.column_name(index),
                value=text[:10],
            )
            text = ""
        elif is_placeholder(text):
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


def data_rows(text: str, header: Row | None, first_line: int) -> Iterator[Row]:
    """Yield the rows of a text from `first_line` on, without its headings."""
    headings = [each.strip() for each in header.cells[:MAX_COLUMNS]] if header else []
    for row in read_rows(text):
        if row.line < first_line or row.cells == ["```"]:  # The table was copied from Markdown.
            continue
        # Files that were joined repeat their headings.
        if [each.lstrip("\ufeff").strip() for each in row.cells[:MAX_COLUMNS]] != headings:
            yield row


@memoized(MAX_COLUMNS)  # Readers ask for the name of a column at each of its cells.
def _quoted(heading: str) -> str:
    return tr("“{title}”", title=heading)


def _has_whole_rows(cell: str, separator: str, width: int) -> bool:
    """Return whether a cell has the separators of a whole row for each of its line breaks."""
    return "\n" in cell and cell.count(separator) == cell.count("\n") * (width - 1)
