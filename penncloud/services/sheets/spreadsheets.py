"""Reads and changes spreadsheet files in confined processes, so that no server parses one."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import date, datetime, time, timedelta
from typing import Final

import msgspec

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Number, tr
from penncloud.platform.scheduling.long_bytes import stream_of
from penncloud.services.formats.media_types import extension_of
from penncloud.services.previews.renderer import CannotRender, Renderer
from penncloud.services.sheets import model
from penncloud.services.sheets.model import (
    Content,
    Dialect,
    Format,
    Kind,
    Operation,
    Range,
)
from penncloud.services.sheets.protocol import Answer, Problem, Request, Result

# Bytes are an array in JSON.
Operations = Sequence[Operation] | bytes
_KINDS: Final[dict[str, Kind]] = {"xlsx": "xlsx", "csv": "csv", "tsv": "csv"}
_COLUMN_PIXELS: Final = 150
_PROBLEMS: Final[dict[Problem, str]] = {
    "damaged": tr("this file is damaged, or its format is not supported"),
    "password": tr("this file is password-protected"),
    "old_format": tr("this file has an older format than its name says"),
    "not_text": tr("this is not a text file"),
    "too_large": tr(
        "this spreadsheet is too large: the limits are {megabytes} MB, {cells} cells and {sheets} sheets",
        megabytes=model.MAX_FILE_BYTES // 1_000_000,
        cells=Number(model.MAX_CELLS, has_commas=True),
        sheets=model.MAX_SHEETS,
    ),
}


class CannotOpen(PennCloudError):
    """The file is damaged, encrypted or too large. The message tells which."""


class NoSuchSheet(PennCloudError):
    """The workbook has no sheet with this name or id."""


def kind_of(name: str) -> Kind | None:
    return _KINDS.get(extension_of(name))


def format_of(kind: Kind, name: str, codec: str = "") -> Format:
    return kind if kind == "xlsx" else Dialect("\t" * name.lower().endswith(".tsv"), codec)


def check_size(size: int) -> None:
    """Raise CannotOpen for a file that is too large to load."""
    if size > model.MAX_FILE_BYTES:
        raise CannotOpen(_PROBLEMS["too_large"])


class Spreadsheets:
    """Reads, edits, creates and converts spreadsheet files, each time in a confined child process.

    The methods raise CannotOpen, RenderingFailed and QueueFull. `client` is as in `Renderer.render`.
    An empty file is an empty workbook. Between operations, a workbook can have twice MAX_CELLS.
    """

    def __init__(self, renderer: Renderer) -> None:
        self._renderer = renderer

    async def read(
        self, client: str, kind: Format, content: bytes, operations: Operations = ()
    ) -> Result:
        """Return a file's `Workbook` as JSON, with the operations applied."""
        return await self._ask(client, Request("read", kind, _raw(operations)), content)

    async def apply(
        self, client: str, kind: Format, content: bytes, operations: Operations
    ) -> Result:
        """Apply edits to a spreadsheet file, and return the new file unless it is too large to reopen.

        The cells are deterministic.
        """
        result = await self._ask(client, Request("apply", kind, _raw(operations)), content)
        check_size(len(result.data))
        if sum(each.cells for each in result.sheets) > model.MAX_CELLS:
            raise CannotOpen(_PROBLEMS["too_large"])
        return result

    async def values(  # noqa: PLR0917
        self,
        client: str,
        kind: Format,
        content: bytes,
        operations: Operations = (),
        sheet: int | str | None = None,
        area: Range | None = None,
        *,
        keeps_zeros: bool = False,
        prefers_whole: bool = False,
    ) -> Result:
        """Return rows of values in JSON, up to the sheet's last row and column. Dates are in ISO 8601.

        sheet: an id or a name, by default the first. Raises NoSuchSheet.
        keeps_zeros: numbers that are shown with leading zeros, such as postal codes, become texts.
        prefers_whole: if the values of the whole sheet can be kept for later requests, return them instead
            of `area`, and set `is_whole`.
        """
        request = Request("values", kind, _raw(operations), sheet, area)
        request.keeps_zeros, request.prefers_whole = keeps_zeros, prefers_whole
        return await self._ask(client, request, content)

    async def create(
        self, client: str, sheet_name: str, rows: Sequence[Sequence[Content | date]] = ()
    ) -> bytes:
        """Return a new xlsx file whose first row has headings. The sheet name is sanitized."""
        name = _valid_name(sheet_name)
        cells = [
            (at, column, _date_value(each) if isinstance(each, date) else each)
            for at, row in enumerate(rows)
            for column, each in enumerate(row)
        ]
        operations: list[Operation] = [model.RenameSheet(1, name), model.SetCells(1, cells)]
        formats = {
            column: model.SHORT_DATE_TIME if isinstance(each, datetime) else model.SHORT_DATE
            for row in rows
            for column, each in enumerate(row)
            if isinstance(each, date) and each.year > 1900
        }
        operations += (
            model.SetStyle(1, (1, column, len(rows) - 1, column), model.Style(format=each))
            for column, each in formats.items()
        )
        if width := len(rows[0]) if rows else 0:
            operations += [
                model.SetStyle(1, (0, 0, 0, width - 1), model.Style(bold=True)),
                model.Resize(1, "columns", 0, width, _COLUMN_PIXELS),
                model.Freeze(1, 1, 0),
            ]
        return (await self.apply(client, "xlsx", b"", operations)).data

    async def convert_csv(
        self, client: str, kind: Format, content: bytes, operations: Operations, sheet_name: str
    ) -> bytes:
        """Convert a CSV file to xlsx, with the operations applied."""
        request = Request("convert", kind, _raw(operations), _valid_name(sheet_name))
        return (await self._ask(client, request, content)).data

    async def _ask(self, client: str, request: Request, content: bytes) -> Result:
        if bytes(request.operations) == b"[]":
            check_size(len(content))
        # The operations may have line breaks between their values.
        line = msgspec.json.encode(request).replace(b"\n", b" ")
        try:
            output = await self._renderer.render(
                client, "sheet", "", stream_of(line, b"\n", content)
            )
        except CannotRender as error:
            if not request.calculates or request.kind != "xlsx":
                raise CannotOpen(_PROBLEMS["too_large"]) from error
            # One formula can use up the time or the memory. That must not prevent saving.
            return await self._ask(
                client, msgspec.structs.replace(request, calculates=False), content
            )
        line, _, data = output.partition(b"\n")
        try:
            answer = msgspec.json.decode(line, type=Answer)
        except msgspec.DecodeError:
            answer = Answer(problem="damaged")
        if answer.problem == "no_sheet":
            raise NoSuchSheet(tr("this spreadsheet has no such sheet"))
        if answer.problem:
            raise CannotOpen(_PROBLEMS[answer.problem])
        return Result(data, answer.sheets, answer.uncertain, answer.is_whole)


def _valid_name(sheet_name: str) -> str:
    return re.sub(r"[\x00-\x1f\\/?*:\[\]]", " ", sheet_name)[:31].strip("' ") or "Sheet1"


def _raw(operations: Operations) -> msgspec.Raw:
    return msgspec.Raw(
        operations if isinstance(operations, bytes) else msgspec.json.encode(operations)
    )


def _date_value(day: date) -> float | str:
    """Return the serial number of a date. Programs disagree about those until 1900, which stay texts."""
    moment = day if isinstance(day, datetime) else datetime.combine(day, time())
    return (moment - datetime(1899, 12, 30)) / timedelta(days=1) if day.year > 1900 else str(day)
