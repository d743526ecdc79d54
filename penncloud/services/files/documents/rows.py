"""The stored form of a collaborative document: its head, a snapshot, and a log of later Yjs updates.

`tree.document_marks` connects a file with its document.
"""

from __future__ import annotations

import zlib
from collections.abc import Sequence
from typing import Final

from penncloud.platform.environment import Environment
from penncloud.platform.stored import Stored
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import (
    BYTES,
    COUNTER,
    HEX,
    INTEGER,
    TEXT,
    Column,
    Identity,
    ReadOnlyRow,
    RowKind,
    json_of,
    msgpack_of,
)
from penncloud.services.files.documents.shared_text import SharedText
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.tree.cells import new_id
from penncloud.services.files.tree.entries import Moment
from penncloud.store.table import Conflict, SubOperation
from penncloud.store.wire.limits import MAX_VALUE_BYTES

DOCUMENT_ROWS: Final = RowKind("document/{id}", "A text file as its editors share it.")
SAVING: Final = JobKind(
    "documents-saving",
    "Writes the edits of a document to its file if no editor's server has, and compacts it.",
    delay_s=10.0,
)


class Snapshot(Stored, frozen=True):
    """A stored Yjs state of a text. `overhead_bytes` is how much larger it is than the plain text."""

    id: str
    parts: int
    overhead_bytes: int

    @property
    def columns(self) -> list[Column[bytes]]:
        return [STATES[self.id, part] for part in range(self.parts)]


class Retired(Stored, frozen=True):
    """A document's last snapshot before a compaction, kept for editors that were offline, and its time."""

    generation: str
    snapshot: Snapshot
    time: float


class Head(Stored, frozen=True, omit_defaults=True):
    """A collaborative document's main record: which file it belongs to, and its latest saved snapshot.

    The snapshot includes the log up to `position`, and its text equals the file's content with `etag`.
    """

    owner: str
    file_id: str
    generation: str  # Yjs's ids and updates are valid within one generation, see `renewal`.
    snapshot: Snapshot
    position: int
    etag: str  # "" if it is not known
    codec: str
    byte_order_mark: bytes = b""
    trimmed: int = 0  # The log is deleted up to here.
    saved_at: float = 0.0
    stretch_began: float = 0.0  # when editing last made a version; 0 after a change from outside
    lacks_space: bool = False  # The owner's quota keeps the file from being written.
    retired: tuple[Retired, ...] = ()
    first_owner: Moment | None = None  # stands for unknown moments, after a move to another owner

    @property
    def address(self) -> Address:
        return Address(self.owner, self.file_id)

    @property
    def unknown_moment(self) -> Moment:
        """The moment of old text that has none. Only the file's first owner may see that."""
        return self.first_owner or Moment.for_owner(self.file_id)


class Change(Stored, frozen=True, array_like=True):
    """A Yjs update. `author` is a user, or `VISITOR` followed by the name that a guest has given."""

    author: Identity
    update: bytes
    is_from_file: bool = False  # Then the snapshot has it already.


HEAD: Final = DOCUMENT_ROWS.column(
    "head", json_of(Head), "the file, and the snapshot that equals it"
)
LAST: Final = DOCUMENT_ROWS.column("last", COUNTER, "the position of the log's last entry")
LOG: Final = DOCUMENT_ROWS.columns(
    "log/POSITION", msgpack_of(list[Change]), "confirmed changes", key=HEX
)
STATES: Final = DOCUMENT_ROWS.columns(
    "state/ID/PART", BYTES, "a part of a snapshot: a Yjs update in zlib", key=(TEXT, INTEGER)
)
COMMENT_CHANGES: Final = DOCUMENT_ROWS.column(
    "comment-changes", COUNTER, "how often the comments have changed"
)


async def new_snapshot(
    environment: Environment, state: bytes, text: str
) -> tuple[Snapshot, list[SubOperation]]:
    """Return a snapshot for the state of a text, and the operations that store it."""
    parts = split_parts(await environment.run_in_thread(zlib.compress, state, 1))
    snapshot = Snapshot(new_id(environment), len(parts), len(state) - len(text.encode()))
    return snapshot, [each.put(part) for each, part in zip(snapshot.columns, parts, strict=True)]


async def read_snapshot(
    environment: Environment, row: ReadOnlyRow, snapshot: Snapshot
) -> SharedText:
    """Load the text of a snapshot. Raises Conflict if the snapshot has been replaced."""
    parts = await read_parts(row, snapshot.columns)
    return await SharedText.of_state(environment, zlib.decompress(b"".join(parts)))


def split_parts(data: bytes) -> list[bytes]:
    return [data[at : at + MAX_VALUE_BYTES] for at in range(0, len(data), MAX_VALUE_BYTES)]


async def read_parts(row: ReadOnlyRow, columns: Sequence[Column[bytes]]) -> list[bytes]:
    """Return the values of the given columns. Raises Conflict if any of them has been deleted."""
    parts = [each for each in await row.get_many(columns) if each]
    if len(parts) < len(columns):
        raise Conflict(0, None)
    return parts
