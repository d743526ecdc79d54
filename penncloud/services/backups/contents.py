"""Checks that a backup has every content to which its cells refer.

Files refer to blobs, also as versions, in the trash, and as parts of unfinished uploads. Mailboxes and the
queue refer to bodies, and large bodies to blobs. Nothing else counts as a reference, because a blob or body
that is being written or deleted may be incomplete.

The structures here have only the fields that all releases have written. A cell with another format is
ignored, because programs can store their own cells in any row.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final, TypeAlias, TypeVar

import msgspec
from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.services.backups.repository import Manifest, Repository, SavedCell
from penncloud.services.base.blobs import BlobRef, chunk_cells
from penncloud.store.table import BLOB_ROWS

_FILES: Final = b"files/"
_BODIES: Final = b"message/"
# Until 0.2, the messages of a mailbox were in `inbox/` and `sent/`.
_MESSAGES: Final = (b"message/", b"inbox/", b"sent/")
_MAX_LISTED: Final = 20

_T = TypeVar("_T")
CellName: TypeAlias = tuple[bytes, bytes]


@frozen
class Gap:
    """A cell that is absent or has the wrong size. `needed_by` describes the file or message."""

    needed_by: str
    is_absent: bool = True


class ContentsMissing(PennCloudError):
    """The contents of some files or messages are missing. The message lists them."""

    def __init__(self, gaps: dict[CellName, Gap], consequence: str) -> None:
        super().__init__(f"{describe_gaps(gaps)}\n{consequence}")


def describe_gaps(gaps: dict[CellName, Gap]) -> str:
    """Return lines with the number of incomplete files and messages, and the first of them."""
    names = sorted({gap.needed_by for gap in gaps.values()})
    lines = [f"files and messages with missing contents: {len(names):,}"]
    lines += [f"  {name}" for name in names[:_MAX_LISTED]]
    if len(names) > _MAX_LISTED:
        lines.append(f"  and {len(names) - _MAX_LISTED:,} more")
    return "\n".join(lines)


def find_gaps(
    cells: Callable[[], Iterable[SavedCell]], read: Callable[[SavedCell], bytes]
) -> dict[CellName, Gap]:
    """Return the missing cells. `cells` is called twice, and `read` returns the value of a cell."""
    search = _Search(read)
    for cell in cells():
        search.remember(cell)
    for cell in cells():
        search.check(cell)
    return search.gaps


def verify_backup(repository: Repository, manifest: Manifest) -> dict[CellName, Gap]:
    """Read a backup completely, and return its missing cells. Raises BackupDamaged."""
    repository.verify(manifest)
    return find_gaps(
        lambda: repository.all_cells(manifest.name, manifest.tablets), repository.value
    )


class _Content(msgspec.Struct):
    """A file, a version, a part of an upload, or a body."""

    blob: BlobRef | None = None
    name: str = ""
    owner: str = ""  # of a shared file, whose content is in the row of that user


class _Trashed(msgspec.Struct):
    entry: _Content


class _Upload(msgspec.Struct):
    key: str
    state: str = "open"


class _Message(msgspec.Struct):
    id: str
    subject: str = ""


class _QueueItem(msgspec.Struct):
    id: str
    message_id: str


class _Search:
    def __init__(self, read: Callable[[SavedCell], bytes]) -> None:
        self.gaps: dict[CellName, Gap] = {}
        self._read = read
        self._chunks: dict[CellName, SavedCell] = {}
        self._inline_bodies: set[bytes] = set()
        self._large_bodies: dict[bytes, BlobRef] = {}
        # Rows and keys. The parts of other uploads belong to a file, or are being deleted.
        self._open_uploads: set[tuple[bytes, bytes]] = set()

    def remember(self, cell: SavedCell) -> None:
        """Record a cell to which others can refer."""
        row, col = cell.row, cell.col
        if row.startswith(BLOB_ROWS):
            self._chunks[row, col] = cell
        elif row.startswith(_BODIES):
            if col == b"raw":
                self._inline_bodies.add(row)
            elif col == b"body" and (body := _decode(self._read(cell), _Content)) and body.blob:
                self._large_bodies[row] = body.blob
        elif row.startswith(_FILES):
            if col.startswith(b"content/"):
                # Only the size is needed, and all small files together may not fit into memory.
                self._chunks[row, col] = SavedCell(row, col, cell.version, cell.size)
            elif col.startswith(b"upload/"):
                upload = _decode(self._read(cell), _Upload)
                if upload is not None and upload.state == "open":
                    self._open_uploads.add((row, upload.key.encode()))

    def check(self, cell: SavedCell) -> None:
        """Record the gaps in the content to which a cell refers."""
        kind, _, name = cell.row.partition(b"/")
        if kind == b"files":
            self._check_file(cell, name.decode(errors="replace"))
        elif kind == b"mail" and cell.col.startswith(_MESSAGES):
            # Since 0.3, a line with the flags comes first.
            if message := _decode(self._read(cell).rpartition(b"\n")[2], _Message):
                user = name.decode(errors="replace")
                self._check_body(message.id, f"{user}: message {message.subject!r} ({message.id})")
        elif kind == b"queue" and cell.col.startswith(b"item/"):
            item = _decode(self._read(cell), _QueueItem)
            if item is not None:
                self._check_body(item.message_id, f"mail queue: item {item.id}")

    def _check_file(self, cell: SavedCell, user: str) -> None:
        match cell.col.split(b"/"):
            case [b"e", *_]:
                kind, content = "file", _decode(self._read(cell), _Content)
            case [b"trash", *_]:
                trashed = _decode(self._read(cell), _Trashed)
                kind, content = "file in the trash", trashed.entry if trashed else None
            case [b"version", *_]:
                kind, content = "earlier version of a file", _decode(self._read(cell), _Content)
            case [b"part", key, _] if (cell.row, key) in self._open_uploads:
                kind, content = "part of an upload", _decode(self._read(cell), _Content)
            case _:
                return
        if content is not None and content.blob is not None and not content.owner:
            name = f" {content.name!r}" if content.name else ""
            self._check_blob(content.blob, f"{user}: {kind}{name} (blob {content.blob.id})")

    def _check_body(self, message_id: str, needed_by: str) -> None:
        row = _BODIES + message_id.encode()
        if row in self._large_bodies:
            self._check_blob(self._large_bodies[row], needed_by)
        elif row not in self._inline_bodies:
            self.gaps[row, b"raw"] = Gap(needed_by)

    def _check_blob(self, ref: BlobRef, needed_by: str) -> None:
        if self._check_chunks(ref, needed_by) and ref.parts_bytes:
            names = [(row, col) for row, col, _ in chunk_cells(ref)]
            text = b"".join(self._read(self._chunks[name]) for name in names)
            parts = _decode(text, list[BlobRef])
            if parts is None:
                self.gaps[names[0]] = Gap(needed_by, is_absent=False)
            for part in parts or ():
                self._check_chunks(part, needed_by)

    def _check_chunks(self, ref: BlobRef, needed_by: str) -> bool:
        """Return whether the blob's own chunks are complete."""
        is_complete = True
        for row, col, size in chunk_cells(ref):
            chunk = self._chunks.get((row, col))
            if chunk is None or chunk.size != size:
                self.gaps[row, col] = Gap(needed_by, is_absent=chunk is None)
                is_complete = False
        return is_complete


def _decode(value: bytes, kind: type[_T]) -> _T | None:
    try:
        return msgspec.json.decode(value, type=kind)
    except (msgspec.MsgspecError, UnicodeDecodeError):
        return None
