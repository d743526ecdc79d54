"""The cells of a spreadsheet: all of them for its editor, and ranges in the JSON API."""

from __future__ import annotations

from typing import Annotated, Final, cast

import msgspec
from msgspec import Meta

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.idempotency import KEPT_DAYS
from penncloud.services.base.rights import Edit, Level, Read
from penncloud.services.files.contents.text_formats import NotEditable
from penncloud.services.files.documents.service import BeingMoved
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.public_forms import names_in
from penncloud.services.files.sheets.cells import BadRange, Cells, NoSpace, Place, WouldDamage
from penncloud.services.files.sheets.changes import BadChange
from penncloud.services.files.tree.entries import Denied, ReadOnly
from penncloud.services.files.writing.locked_files import FileLocked
from penncloud.services.formats.readings import chosen_codec
from penncloud.services.sheets.model import MAX_TEXT_LENGTH, Value, is_too_long
from penncloud.services.sheets.spreadsheets import CannotOpen, NoSuchSheet, kind_of
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.application import Application, json_response
from penncloud.web.core.context import WebContext
from penncloud.web.core.encodings import UNKNOWN_ENCODING, Encoding
from penncloud.web.core.endpoints import Body, IdempotencyKey, Refusal
from penncloud.web.core.request import WebRequest
from penncloud.web.files._api import NO_SUCH_FILE
from penncloud.web.files._entries import with_error_responses
from penncloud.web.files.documents._page import DOCUMENT_URL, open_document

api = Endpoints("files")


class _BadValue(PennCloudError):
    """A value of a request cannot be stored in the file."""


_MAX_BODY_BYTES: Final = 500_000
_READING: Final = (
    NO_SUCH_FILE,
    UNKNOWN_ENCODING,
    Refusal(400, "bad_range", (BadRange, NoSuchSheet)),
    Refusal(403, "not_allowed", Denied),
    Refusal(409, "not_editable", (NotEditable, CannotOpen, BeingMoved)),
)
_WRITING: Final = (
    *_READING,
    Refusal(400, "invalid_request", _BadValue),
    Refusal(403, "read_only", ReadOnly),
    Refusal(409, "would_damage", WouldDamage),
    Refusal(413, "too_large", BadChange),
    Refusal(423, "locked", FileLocked),
    Refusal(507, "storage_full", NoSpace),
)
_Path = Annotated[str, Meta(min_length=1, max_length=10_000, examples=["/Budget.xlsx"])]
_Range = Annotated[str, Meta(max_length=200, examples=["Costs!A1:C9"])]


class CellValues(Body, frozen=True, omit_defaults=True):
    """Cell values, row by row. An empty cell is null. A string is always text, even if it begins with "=".

    In a response, `uncertain` names the cells whose formulas are not calculated, are random, or depend on
    such cells.
    """

    values: list[list[Value]]
    uncertain: list[str] = []


class WrittenCells(msgspec.Struct):
    """The result of a write. `range` is where the values were written, such as `Costs!A7:C8`."""

    range: str


@api.route("GET", "/cells", *_READING)
async def get_cells(
    call: Call, path: _Path, range: _Range = "", encoding: Encoding = ""
) -> CellValues:
    """Return the calculated values of a range of an xlsx or CSV file, by default of its first sheet."""
    result = await (await _open(call, path, Read)).read(Place.parse(range), chosen_codec(encoding))
    values = msgspec.Raw(result.data)  # Decoding many would block the server.
    return CellValues(cast("list[list[Value]]", values), result.uncertain)


@api.route("PUT", "/cells", *_WRITING, max_body_bytes=lambda _: _MAX_BODY_BYTES)
async def set_cells(
    call: Call, path: _Path, range: _Range, body: CellValues, encoding: Encoding = ""
) -> WrittenCells:
    """Set values, beginning at the first cell of a range."""
    cells = await _open(call, path, Edit)
    if not range.strip():
        raise BadRange("the range is empty")
    await cells.choose_codec(chosen_codec(encoding))
    return WrittenCells(await cells.write(Place.parse(range), _rows(body, path), appends=False))


@api.route(
    "POST", "/cells", *_WRITING, max_body_bytes=lambda _: _MAX_BODY_BYTES, key_days=KEPT_DAYS
)
async def append_rows(
    call: Call,
    path: _Path,
    body: CellValues,
    range: _Range = "",
    idempotency_key: IdempotencyKey = "",
    *,
    encoding: Encoding = "",
) -> WrittenCells:
    """Append rows below the last value of a sheet or above its totals, only once for each Idempotency-Key."""
    cells, key = await _open(call, path, Edit), call.uid(idempotency_key)
    await cells.choose_codec(chosen_codec(encoding))
    rows = _rows(body, path)
    written = await cells.write(Place.parse(range), rows, appends=True, request_id=key)
    return WrittenCells(written)


def _rows(body: CellValues, path: str) -> list[list[Value]]:
    texts = [each for row in body.values for each in row if isinstance(each, str)]
    if any(map(is_too_long, texts)):
        raise _BadValue(f"A cell holds at most {MAX_TEXT_LENGTH} UTF-16 code units.")
    if kind_of(path) == "csv" and any("\0" in each for each in texts):
        raise _BadValue("A CSV file cannot hold the character U+0000.")
    return body.values


async def _open(call: Call, path: str, level: type[Level]) -> Cells[Level]:
    home = call.cloud.files.for_request(call.rights.account).home(call.user)
    sheets = call.cloud.feature(FilesFeature).sheets
    return Cells(sheets, await sheets.open_path(home, names_in(path), level))


def mount_cells(app: Application, context: WebContext) -> None:
    async def workbook(request: WebRequest, document_id: str) -> bytes:
        document = await open_document(context.cloud, request, document_id)
        log, result = await context.cloud.feature(FilesFeature).sheets.workbook(document)
        await open_document(context.cloud, request, document_id)  # The wait can outlast the right.
        return json_response(request, {"tip": log.tip, "workbook": msgspec.Raw(result.data)})

    route = app.route(f"{DOCUMENT_URL}/workbook", access="public", guests=True)
    route(with_error_responses(workbook))
    api.mount(app, context)
