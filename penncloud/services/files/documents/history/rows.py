"""The stored form of a document's edit history.

The history is a list of segments. Each has a copy of a snapshot and the Yjs updates that followed it,
divided into the states that users can view.
"""

from __future__ import annotations

from typing import Final, Literal

from penncloud.platform.stored import Stored
from penncloud.services.base.records import (
    BYTES,
    INTEGER,
    TEXT,
    Column,
    Identity,
    msgpack_of,
)
from penncloud.services.files.documents.rows import DOCUMENT_ROWS
from penncloud.services.files.tree.entries import Moment

Cause = Literal["edit", "deletion", "restore", "outside", "initial", "earlier"]
# An author as in the log, and a Yjs update.
AuthoredUpdate = tuple[Identity, bytes]


class State(Stored, frozen=True, array_like=True):
    """A revision in a document's history: the text after the first `end` updates of its `Segment`.

    The other fields describe the updates since the previous state.
    """

    end: int
    cause: Cause
    began: float
    time: float
    authors: tuple[Identity, ...] = ()
    has_more_authors: bool = False
    moment: Moment | None = None  # at which the file lost the text of the previous state


class Segment(Stored, frozen=True, array_like=True):
    """A self-contained stretch of a document's history: a copy of snapshot `id`, and the updates after it.

    Its `number` follows that of the segment before it, unless changes in between are missing.
    """

    id: str
    number: int
    generation: str
    states: tuple[State, ...]
    text_length: int
    base_parts: int
    update_parts: int = 0
    update_bytes: int = 0
    stored_bytes: int = 0

    @property
    def columns(self) -> list[Column[bytes]]:
        return [PARTS[self.id, part] for part in range(self.base_parts + self.update_parts)]


class Restore(Stored, frozen=True, array_like=True):
    """Records that an author's next edit after this log position restores an old revision of the text."""

    author: Identity
    position: int
    time: float


class Index(Stored, frozen=True, omit_defaults=True):
    segments: tuple[Segment, ...] = ()
    tail: tuple[AuthoredUpdate, ...] = ()  # the updates of the last segment that are in no part yet
    has_gap: bool = False  # The latest changes are not recorded.
    restores: tuple[Restore, ...] = ()
    # After a deletion, the content of a snapshot that the file had replaced. It must not return.
    outdated_etag: str | None = None


INDEX: Final = DOCUMENT_ROWS.column(
    "history", msgpack_of(Index), "the states of the history, and its latest updates"
)
PARTS: Final = DOCUMENT_ROWS.columns(
    "history-part/SEGMENT/PART",
    BYTES,
    "a part of an earlier snapshot, or later updates with their authors, in zlib",
    key=(TEXT, INTEGER),
)
