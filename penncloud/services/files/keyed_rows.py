"""Lets other features keep rows of a spreadsheet up to date, with the rights of a user.

Columns are found by their headings and rows by their keys, so people can sort rows and add columns. A write
is refused if the sheet has changed since it was read, because the rows may have moved.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Final

import msgspec
from attrs import frozen

from penncloud.platform.i18n import message_of, tr
from penncloud.services.base.rights import Edit, NotAllowed
from penncloud.services.common import Common
from penncloud.services.cooperation import CannotWriteSheet, SheetIsBusy, SheetRows, SheetWriter
from penncloud.services.files.documents.access import Document, User
from penncloud.services.files.documents.service import BeingMoved
from penncloud.services.files.home.addresses import addresses_of
from penncloud.services.files.service import Files
from penncloud.services.files.sheets.cells import CellChange, Cells, Place, SheetChanged
from penncloud.services.files.sheets.service import Sheets
from penncloud.services.files.table_files import address_in_link
from penncloud.services.files.tree.entries import ROOT, FilesError
from penncloud.services.files.writing.locked_files import FileLocked
from penncloud.services.formats.merge_fields import field_key
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.sheets.model import MAX_COLUMNS, MAX_ROWS, Value
from penncloud.services.sheets.spreadsheets import CannotOpen, kind_of

_EVERYTHING: Final = 0, 0, MAX_ROWS - 1, MAX_COLUMNS - 1
_NOT_IN_NAMES: Final = re.compile(r'[/\\:*?"<>|\s]+')
_MAX_TITLE_CHARS: Final = 60
_SEARCHED_SHEETS: Final = 10


@frozen
class _Table:
    """The values of a sheet at a position of its log. `top` is the index of the row with the headings."""

    sheet: str
    position: int
    values: Sequence[Sequence[Value]]
    top: int

    @property
    def headings(self) -> Sequence[Value]:
        return self.values[self.top] if self.values else []

    def present(self) -> dict[str, int]:
        """Return the first column with each heading, by the heading's `field_key`."""
        return {field_key(str(x)): at for at, x in reversed(list(enumerate(self.headings))) if x}

    def columns(self, rows: SheetRows) -> dict[str, int]:
        """Return the column of each heading of some rows. Missing ones follow the last column."""
        found = self.present()
        for heading, former in rows.former_headings.items():
            if field_key(former) in found:
                found.setdefault(field_key(heading), found[field_key(former)])
        missing = [key for key in map(field_key, rows.headings) if key not in found]
        found |= {key: at for at, key in enumerate(missing, len(self.headings))}
        return {each: found[field_key(each)] for each in rows.headings}

    def has_values(self, column: int) -> bool:
        return any(self.value(at, column) != "" for at in range(self.top + 1, len(self.values)))

    def keys(self, column: int) -> dict[int, str]:
        """Return the key of each row that has one, by the row's index."""
        below = range(self.top + 1, len(self.values))
        return {at: str(key) for at in below if (key := self.value(at, column))}

    def value(self, row: int, column: int) -> Value:
        cells = self.values[row] if row < len(self.values) else ()
        value = cells[column] if column < len(cells) else None
        return "" if value is None else value


@frozen
class KeyedRows(SheetWriter):
    _common: Common
    _files: Files
    _sheets: Sheets

    async def create(self, user: str, title: str, headings: Sequence[str], token: str) -> str:
        name = _NOT_IN_NAMES.sub(" ", title)[:_MAX_TITLE_CHARS].strip(". ") or "Table"
        home = self._files.home(user)
        with _refusals():
            content = await self._sheets.spreadsheets.create(user, name, [headings])
            file = await home.create_file(
                ROOT, f"{name}.xlsx", content, upload_id=token, keep_both=True
            )
            [address] = await addresses_of(home.places, [file])
        return f"/f/{address.key}"

    async def check(self, user: str, link: str, key_heading: str) -> str:
        with _refusals():
            document = await self._open(user, link)
            await self._read(document, key_heading)
        return f"/f/{document.address.key}"

    async def columns(self, user: str, link: str, key_heading: str) -> dict[str, bool]:
        with _refusals():
            table = await self._read(await self._open(user, link), key_heading)
        return await self._common.environment.run_in_thread(
            lambda: {key: table.has_values(at) for key, at in table.present().items()}
        )

    async def put(self, user: str, link: str, rows: SheetRows) -> None:
        with _refusals():
            document = await self._open(user, link)
            cells, key_heading = Cells(self._sheets, document), rows.headings[0]
            table = await self._read(document, key_heading)
            if changes := _changes(table, rows):
                grid = [changes.get(at, []) for at in range(max(changes) + 1)]
                place = Place(table.sheet, _EVERYTHING)
                await cells.write(place, grid, appends=False, seen_position=table.position)
                table = await self._read(document, key_heading)
            if added := _additions(table, rows):
                place = Place(table.sheet, _EVERYTHING)
                await cells.write(place, added, appends=True, seen_position=table.position)

    async def _open(self, user: str, link: str) -> Document[Edit]:
        address = address_in_link(link, self._common.renamed)
        if address is None:
            raise CannotWriteSheet(tr("this is not the link of a file in this cloud"))
        home = self._files.home(user)
        _, file = await home.find_address(address)
        if file.is_folder or kind_of(file.name) != "xlsx":
            raise CannotWriteSheet(tr("“{name}” is not an xlsx file", name=file.name))
        [address] = await addresses_of(home.places, [file])
        return (await self._sheets.open_file(User(user), address)).require(Edit)

    async def _read(self, document: Document[Edit], key_heading: str) -> _Table:
        """Read the first sheet with the heading of the keys, or else the first sheet if it is empty."""
        log, _, _ = await self._sheets.current(document)
        cells, wanted = Cells(self._sheets, document), field_key(key_heading)
        first = await cells.read(Place(None, _EVERYTHING))
        for index, sheet in enumerate(first.sheets[:_SEARCHED_SHEETS]):
            result = await cells.read(Place(sheet.name, _EVERYTHING)) if index else first
            values, top = await self._common.environment.run_in_thread(_parse, result.data, wanted)
            if top is not None:
                return _Table(sheet.name, log.position, values, top)
        if not first.sheets[0].rows:
            return _Table(first.sheets[0].name, log.position, [], 0)
        raise CannotWriteSheet(
            tr("the spreadsheet is not empty, and has no column “{heading}”", heading=key_heading)
        )


def _parse(data: bytes, heading_key: str) -> tuple[list[list[Value]], int | None]:
    """Return a sheet's values, and the index of the first row that has a heading."""
    values = msgspec.json.decode(data, type=list[list[Value]])
    for index, row in enumerate(values):
        if any(isinstance(each, str) and field_key(each) == heading_key for each in row):
            return values, index
    return values, None


def _changes(table: _Table, rows: SheetRows) -> dict[int, list[CellChange]]:
    """Return the headings and the existing rows that have to be written, by their indexes."""
    columns, present = table.columns(rows), table.present()
    key_heading, *others = rows.headings
    by_key = {row[0]: dict(zip(rows.headings, row, strict=True)) for row in rows.rows}
    wanted: dict[int, Mapping[str, Value]] = {
        table.top: {x: x for x in rows.headings if field_key(x) not in present}
    }
    for at, key in table.keys(columns[key_heading]).items():
        if key in by_key:
            wanted[at] = by_key[key]
        elif rows.is_deleted(key):
            wanted[at] = dict.fromkeys(others, "") | dict(rows.deleted)
    return {
        at: _cells({columns[heading]: value for heading, value in values.items()})
        for at, values in wanted.items()
        if any(table.value(at, columns[heading]) != value for heading, value in values.items())
    }


def _additions(table: _Table, rows: SheetRows) -> list[list[CellChange]]:
    columns = list(table.columns(rows).values())
    present = set(table.keys(columns[0]).values())
    return [_cells(dict(zip(columns, x, strict=True))) for x in rows.rows if x[0] not in present]


def _cells(values: Mapping[int, Value]) -> list[CellChange]:
    return [values.get(column, ...) for column in range(max(values) + 1)]


@contextmanager
def _refusals() -> Iterator[None]:
    try:
        yield
    except (SheetChanged, FileLocked, BeingMoved) as error:
        raise SheetIsBusy(message_of(error)) from error
    except (FilesError, NotAllowed, CannotOpen, QuotaExceeded) as error:
        raise CannotWriteSheet(message_of(error)) from error
