"""Reads, sets and appends the values of a spreadsheet, for scripts."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from types import EllipsisType
from typing import Generic, NamedTuple

from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.idempotency import IdempotencyMarks
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.rights import Checked, Edit
from penncloud.services.files.documents.access import Document
from penncloud.services.files.sheets.changes import BadChange, encode_checked
from penncloud.services.files.sheets.log import MAX_UNSAVED_BYTES, Log
from penncloud.services.files.sheets.rows import APPENDED, SHEET_SAVING, LogEntry, size_of
from penncloud.services.files.sheets.service import Sheets
from penncloud.services.files.sheets.table_rows import (
    extending_tables,
    inserting_above_totals,
    table_with_totals,
)
from penncloud.services.files.tree.entries import Denied, FilesError
from penncloud.services.files.writing.locked_files import check_unlocked
from penncloud.services.sheets.model import (
    MAX_COLUMNS,
    MAX_ROWS,
    Content,
    Part,
    Range,
    SetCells,
    SheetOutline,
    Value,
)
from penncloud.services.sheets.protocol import Result
from penncloud.services.sheets.references import overlap, parse_range, quote_sheet, range_name
from penncloud.store.table import Unavailable

CellChange = Value | EllipsisType  # `...` leaves a cell as it is.
Rows = Sequence[Sequence[CellChange]]
_EVERYTHING: Range = 0, 0, MAX_ROWS - 1, MAX_COLUMNS - 1


class BadRange(FilesError):
    """A range is malformed, names no sheet of the file, or does not fit the values."""


class WouldDamage(FilesError):
    """A change would damage a part of the file, such as a signature."""

    def __init__(self, part: Part) -> None:
        super().__init__(f"this would damage a part of the file: {part.kind.replace('_', ' ')}")


class NoSpace(FilesError):
    """The owner's quota keeps earlier changes from being saved."""


class SheetChanged(FilesError):
    """The spreadsheet has changed since the writer read it."""


class Place(NamedTuple):
    sheet: str | None  # None is the first
    area: Range

    @staticmethod
    def parse(text: str) -> Place:
        """Parse a range such as "B2", "Costs!A1:C9", "'My costs'!A:C", "Costs" or "". Raises BadRange."""
        sheet, mark, cells = text.strip().rpartition("!")
        area = parse_range(cells) if cells else _EVERYTHING
        if area is None:
            if mark and not cells.endswith("'"):
                raise BadRange(f"“{cells}” is not a range such as A1:C9")
            sheet, area = text.strip(), _EVERYTHING
        if sheet.startswith("'") and sheet.endswith("'"):
            sheet = sheet[1:-1].replace("''", "'")
        return Place(sheet or None, area)

    def find(self, sheets: Sequence[SheetOutline]) -> SheetOutline:
        for each in sheets:
            if self.sheet is None or each.name.lower() == self.sheet.lower():
                return each
        names = ", ".join(each.name for each in sheets)
        raise BadRange(f"“{self.sheet}” is neither a range nor one of the sheets: {names}")

    def filled_by(self, rows: Rows, top: int | None) -> Range:
        """Return the cell range that `rows` would fill when written here, or starting at the row `top`."""
        first, left, bottom, right = self.area
        if (first, left) == (bottom, right):
            _, _, bottom, right = _EVERYTHING
        if top is not None:
            first, bottom = top, MAX_ROWS - 1
        height, width = len(rows), max(map(len, rows), default=0)
        if not width:
            raise BadRange("there are no values")
        if first + height - 1 > bottom or left + width - 1 > right:
            raise BadRange(f"the range is too small for {height} by {width} values")
        return first, left, first + height - 1, left + width - 1


@frozen
class Cells(Generic[Checked]):
    """Reads and writes the cell values of one spreadsheet.

    The methods raise the errors of `Sheets` and of `Spreadsheets`.
    """

    _sheets: Sheets
    _document: Document[Checked]

    async def read(self, place: Place, codec: str = "") -> Result:
        """Return the calculated values of a range as JSON, row by row.

        `codec` replaces that of a CSV file that is not Unicode.
        """
        if not self._document.file.can_download and not self._document.can_edit:
            raise Denied("download")
        return await self._sheets.values(self._document, *place, codec)

    async def choose_codec(self: Cells[Edit], codec: str) -> None:
        """Set the encoding of a CSV file that is not Unicode, for all editors. "" changes nothing."""
        if codec:
            await self._sheets.choose_codec(self._document, codec)

    async def write(
        self: Cells[Edit],
        place: Place,
        rows: Rows,
        *,
        appends: bool,
        request_id: str = "",
        seen_position: int | None = None,
    ) -> str:
        """Write values to a range, or append them, once per `request_id`. Return the written range.

        The values are durable in the log. The job writes them to the file, unless a reader needs it before.
        Raises SheetChanged if the log is no longer at a given `seen_position`.
        """
        document_id = self._document.id
        async with self._sheets.turn(document_id, "write"):
            log, written = await self._store(
                place, rows, request_id, seen_position, appends=appends
            )
        if log is None or not await self._must_save(log):
            return written
        try:
            saved = await self._sheets.save(document_id, log.position)
        except PennCloudError:
            return written  # The change is durable, and the job saves it.
        if saved.head.skipped == log.position:
            await self._marks().delete([request_id] if request_id else [])
            raise BadChange("the file cannot be saved with these values")
        return written

    async def _must_save(self, log: Log) -> bool:
        """Return whether a write has to wait for the file instead of leaving it to the job."""
        # A file from another program may turn out to be impossible to save. The script should learn that.
        is_untried = log.head.cleaned_etag != log.head.etag
        if is_untried or size_of(log.unsaved) > MAX_UNSAVED_BYTES // 2:
            return True
        # Earlier releases replace and lock a file without writing the values that wait.
        return not await self._sheets.trees.storage.common.migrations.is_finalized(NEW_FORMATS)

    async def _find_sheet(self, place: Place, *, appends: bool) -> tuple[Log, SheetOutline]:
        """Return the log, and the outline of a sheet at its end."""
        author = self._document.author
        log, outlines = await self._sheets.outlines(self._document)
        # Only a version keeps the values that somebody else overwrites.
        others = (each for each in log.unsaved if each.author != author and each.is_by_script)
        needs_version = any(not (appends and each.appends) for each in others)
        if outlines and not needs_version:
            sheet = place.find(outlines.sheets)
            if not appends or sheet.id not in outlines.unsure:
                return log, sheet
        log, outlines = await self._sheets.exact_outlines(self._document)
        return log, place.find(outlines.sheets)

    def _marks(self: Cells[Edit]) -> IdempotencyMarks[str]:
        now = self._sheets.trees.environment.now
        return IdempotencyMarks(self._document.writable_row(), APPENDED, now)

    @retry_on_conflict
    async def _store(
        self: Cells[Edit],
        place: Place,
        rows: Rows,
        request_id: str,
        seen_position: int | None,
        *,
        appends: bool,
    ) -> tuple[Log | None, str]:
        """Append an entry to the log. Return the log, or None for a repeated request, and the range."""
        document, trees = self._document, self._sheets.trees
        marks = self._marks()
        if request_id and (earlier := await marks.get(request_id)):
            return None, earlier
        await check_unlocked(trees.tree(document.address.owner), document.address.entry_id)
        log, sheet = await self._find_sheet(place, appends=appends)
        await trees.storage.common.jobs.report_change(SHEET_SAVING, document.id)
        if seen_position not in (None, log.position):
            raise SheetChanged("the spreadsheet has changed in the meantime")
        if log.is_full:
            if log.head.lacks_space:
                raise NoSpace("the owner of the file has no space left")
            raise Unavailable("earlier changes are still being saved")
        extents = await log.extents()
        area = place.filled_by(rows, sheet.rows if appends else None)
        table = table_with_totals(sheet, area) if appends else None
        if table:
            area = place.filled_by(rows, table.range[2])
            _check_insertion(sheet, table.range[2])
        rows = [list(map(_as_text, row)) for row in rows] if log.head.kind == "csv" else rows
        setting = _setting(sheet, area, rows)
        operations = encode_checked(log.head.kind, extents, [setting])
        if table:
            insertion = inserting_above_totals(sheet, table, setting)
            operations = encode_checked(log.head.kind, extents, insertion)
        elif appends:
            extension = extending_tables(sheet, setting)
            # The values are stored also if the table cannot follow.
            with suppress(BadChange):
                operations = encode_checked(log.head.kind, extents, [setting, *extension])
        written = f"{quote_sheet(sheet.name)}!{range_name(area)}"
        entry = LogEntry(author=document.author, operations=operations, appends=appends)
        await self._sheets.check_growth(log, [entry])
        await log.append([entry], marks.put(request_id, written) if request_id else ())
        await trees.storage.common.jobs.report_change(SHEET_SAVING, document.id)
        return log, written


def _as_text(value: CellChange) -> CellChange:
    if isinstance(value, bool):
        return str(value).upper()
    return value if value is None or value is ... else str(value)


def _check_insertion(sheet: SheetOutline, row: int) -> None:
    """Raise WouldDamage if new rows before `row` would split a part of the file, such as a pivot table."""
    for part in sheet.parts:
        top, _, bottom, _ = part.range or _EVERYTHING
        if "insert" in part.damaged_by and top < row <= bottom:
            raise WouldDamage(part)


def _setting(sheet: SheetOutline, area: Range, rows: Rows) -> SetCells:
    for part in sheet.parts:
        # The fonts within a text belong to the value that a script means to replace.
        if (
            part.kind != "rich_text"
            and "set" in part.damaged_by
            and overlap(part.range or area, area)
        ):
            raise WouldDamage(part)
    cells: list[tuple[int, int, Content]] = [
        (row, column, None if value == "" else value)
        for row, values in enumerate(rows, area[0])
        for column, value in enumerate(values, area[1])
        if value is not ...
    ]
    return SetCells(sheet.id, cells)
