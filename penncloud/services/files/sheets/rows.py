"""The stored form of a collaborative spreadsheet, its head and change log, in the row of its document."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import msgspec

from penncloud.platform.stored import Stored
from penncloud.services.base.idempotency import DAY_AND_ID
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import HEX, Identity, json_of, msgpack_of
from penncloud.services.files.documents.presence import Present
from penncloud.services.files.documents.rows import DOCUMENT_ROWS
from penncloud.services.sheets.model import Format, Kind, Operation

SHEET_SAVING: Final = JobKind(
    "sheets-saving",
    "Writes the edits of a spreadsheet to its file if no editor's server has, and deletes its old log.",
    delay_s=10.0,
)
_OPERATIONS: Final = msgspec.json.Decoder(list[Operation])
_ENTRY_BYTES: Final = 500
_APPENDED: Final = b'{"op":"appended","operations":%b}'  # see `model.Appended`


class Extent(Stored, frozen=True):
    """The size of a sheet. No value lies beyond `rows` and `columns`.

    is_bare: when it was saved, it had no formula, no table, and no part that a new value could damage.
    """

    id: int
    name: str
    rows: int = 0
    columns: int = 0
    cells: int = 0
    is_bare: bool = False


class SheetHead(Stored, frozen=True, omit_defaults=True):
    """The state of a spreadsheet at its last save.

    The content with the SHA-256 `digest` includes the log up to `position`.
    """

    format: Format  # It has the code page, because an edit could change the guess.
    position: int
    digest: str
    etag: str  # of the file with that content; "" if it is not known
    extents: tuple[Extent, ...]
    saved_at: float
    file_bytes: int = 0
    stretch_began: float = 0.0  # as for a text
    lacks_space: bool = False
    skipped: int = -1  # the position of the last change that could not be saved
    # The saved entries after this position have `recent_bytes`. Those before it are deleted next.
    recent_from: int = 0
    recent_bytes: int = 0
    # The ETag after the last save that has removed the copies of deleted values. Earlier releases left them.
    cleaned_etag: str = ""

    @property
    def kind(self) -> Kind:
        return "xlsx" if self.format == "xlsx" else "csv"


class Tip(Stored, frozen=True):
    """A position in the change log, with a random `key` that proves that an editor has seen it."""

    position: int
    key: str


class LogEntry(Stored, frozen=True, omit_defaults=True):
    """One edit in a spreadsheet's change log.

    It leads from the state with the key `after` to the state with `key`.
    """

    id: str = ""
    author: Identity = Identity("")
    operations: msgspec.Raw = msgspec.Raw(b"[]")
    appends: bool = False  # A script has filled rows that others may still believe empty.
    reloads: bool = False  # The workbook has changed in a way that no operations describe.
    after: str = ""
    key: str = ""

    def decode(self) -> list[Operation]:
        return _OPERATIONS.decode(self.operations)

    @property
    def is_by_script(self) -> bool:
        """The changes of an editor have an id, and those of the cloud itself have no author."""
        return bool(self.author) and not self.id


def size_of(entries: Iterable[LogEntry]) -> int:
    return sum(_ENTRY_BYTES + len(each.operations) for each in entries)


def joined(entries: Iterable[LogEntry]) -> bytes:
    """Return the operations of all log entries as one JSON array, for the child process."""
    items = (
        _APPENDED % bytes(each.operations) if each.appends else bytes(each.operations)[1:-1]
        for each in entries
    )
    return b"[%b]" % b",".join(filter(None, items))


SHEET: Final = DOCUMENT_ROWS.column(
    "sheet", json_of(SheetHead), "how much of the spreadsheet's log the file has"
)
TIP: Final = DOCUMENT_ROWS.column("sheet-tip", json_of(Tip), "the end of that log")
SHEET_LOG: Final = DOCUMENT_ROWS.columns(
    "sheet-log/POSITION", json_of(LogEntry), "a confirmed change of the spreadsheet", key=HEX
)
SHEET_PRESENT: Final = DOCUMENT_ROWS.columns(
    "sheet-present/ROOM", msgpack_of(Present), "who has the spreadsheet open at one process"
)
APPENDED: Final = DOCUMENT_ROWS.columns(
    "sheet-appended/DAY/ID",
    json_of(str),
    "the idempotency mark of appended rows: their range",
    key=DAY_AND_ID,
)
