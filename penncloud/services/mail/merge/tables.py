"""Reads the table of a mail merge, and finds the rows with problems. Nothing here does I/O."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import Number, tr, trn
from penncloud.services.formats.addresses import (
    Address,
    BadAddress,
    comparable,
    parse_address,
    parse_address_list,
    parse_plain_address,
)
from penncloud.services.formats.csv_tables import decode_table
from penncloud.services.formats.import_notes import ImportNotes
from penncloud.services.formats.merge_fields import distinct_headings, field_key
from penncloud.services.formats.tables.columns import Choices, find_table
from penncloud.services.formats.tables.fields import Layout
from penncloud.services.formats.tables.person_fields import EMAIL, FIRST_NAME, FULL_NAME, LAST_NAME
from penncloud.services.formats.tables.records import TableRow
from penncloud.services.formats.tables.sources import TableFile
from penncloud.services.mail.merge.records import BadMerge, MergeRow, Problem

MAX_ROWS: Final = 5000
MAX_TABLE_BYTES: Final = 10_000_000
_MAX_ROW_CHARS: Final = 50_000
_MAX_ADDRESS_CHARS: Final = 300
_MAX_HEADING_CHARS: Final = 400
_LISTED_HEADINGS: Final = 30
_LAYOUT: Final = Layout((EMAIL, FULL_NAME, FIRST_NAME, LAST_NAME), needs=(EMAIL.name,))


@frozen
class MergeTable:
    """A table with distinct headings. `notes` say what was skipped or changed in reading it."""

    headings: Sequence[str]
    rows: Sequence[TableRow]
    notes: Sequence[str]
    _proposed_address: int | None

    @classmethod
    def read(cls, file: TableFile) -> MergeTable:
        """Raises BadMerge, NotATable."""
        notes = ImportNotes()
        text = decode_table(file.data, file.codec, notes)
        table = find_table(text, _LAYOUT, Choices(has_headings=True))
        records = (each for each in table.records(notes) if any(each.cells))
        rows = list(islice(records, MAX_ROWS + 1))
        if table.header is None or not rows:
            raise BadMerge(tr("the table needs a row of headings, and rows below it"))
        if len(rows) > MAX_ROWS:
            raise BadMerge(tr("the table has more than {limit} rows", limit=Number(MAX_ROWS)))
        titles = (each.heading[:_MAX_HEADING_CHARS] or each.title for each in table.columns)
        headings = distinct_headings(" ".join(each.split()) for each in titles)
        address = next((each.index for each in table.columns_of(EMAIL)), None)
        return cls(headings, rows, [*_remarks(file), *notes.sentences()], address)

    def column(self, name: str) -> int:
        """Return the index of the column that a field names. Raises BadMerge."""
        keys = list(map(field_key, self.headings))
        if field_key(name) not in keys:
            raise BadMerge(
                tr(
                    "the table has no column “{name}”; its columns are {headings}",
                    name=name[:100],
                    headings=", ".join(each[:100] for each in self.headings[:_LISTED_HEADINGS]),
                )
            )
        return keys.index(field_key(name))

    def columns(self, names: Iterable[str]) -> list[int]:
        """Return the columns that some fields name, each once. Raises BadMerge."""
        return sorted(set(map(self.column, set(names))))

    def address_column(self, heading: str) -> int:
        """Return the column with a heading, or without one, that which has addresses. Raises BadMerge."""
        if heading:
            return self.column(heading)
        if self._proposed_address is None:
            raise BadMerge(tr("choose the column that has the email addresses"))
        return self._proposed_address

    def checked_rows(
        self, address_column: int, columns: Sequence[int], is_local: Callable[[Address], bool]
    ) -> list[MergeRow]:
        """Return the rows with the values of `columns`, and with their problems. Raises BadMerge."""
        rows = [_checked(each, address_column, columns, is_local) for each in self.rows]
        seen: set[str] = set()
        # Of several rows with one address, the first complete one is not the duplicate.
        for index, row in sorted(enumerate(rows), key=lambda each: len(each[1].problems)):
            if "address" in row.problems or "misfit" in row.problems:
                continue
            # No two people have addresses that differ only in case.
            key = comparable(row.address).lower()
            if key in seen:
                rows[index] = replace(row, problems=(*row.problems, "duplicate"))
            seen.add(key)
        return rows


def _remarks(file: TableFile) -> Iterator[str]:
    if file.remark:
        yield file.remark
    if count := file.hidden_count:
        yield trn("{count} hidden row is left out.", "{count} hidden rows are left out.", count)


def _checked(
    row: TableRow, address_column: int, columns: Sequence[int], is_local: Callable[[Address], bool]
) -> MergeRow:
    values = tuple(row.cells[each] for each in columns)
    if sum(map(len, values)) > _MAX_ROW_CHARS:
        raise BadMerge(tr("row {line} has too much text", line=row.line))
    typed = row.cells[address_column][:_MAX_ADDRESS_CHARS]
    address = _single_address(typed, is_local)
    found: dict[Problem, bool] = {
        "address": not address,
        "misfit": row.is_too_long,
        "empty": not all(values),
    }
    problems = tuple(name for name, is_found in found.items() if is_found)
    return MergeRow(row.line, address or typed, values, problems)


def _single_address(cell: str, is_local: Callable[[Address], bool]) -> str:
    """Return the address in a cell such as "Ada <ada@example.org>", or "" unless it has exactly one."""
    found = [each.address for each in parse_address_list(cell) if each.address]
    if len(found) != 1 or cell.count("@") != 1:
        return ""
    try:
        address = parse_address(found[0])
        return str(address if is_local(address) else parse_plain_address(found[0]))
    except BadAddress:
        return ""
