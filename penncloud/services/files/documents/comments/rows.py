"""The stored form of a document's comments.

A thread is attached to a passage of the text by its anchor, a pair of Yjs ids. Each change replaces the
index of all threads, which orders the changes and enforces the limits.
"""

from __future__ import annotations

from typing import Annotated, Final

import msgspec
from attrs import frozen
from msgspec import Meta
from msgspec.structs import replace

from penncloud.platform.i18n import Number, Size, tr
from penncloud.platform.stored import Stored, keep_unknown
from penncloud.services.base.records import ReadOnlyRow, json_of
from penncloud.services.files.documents.replica import NoSuchDocument
from penncloud.services.files.documents.rows import COMMENT_CHANGES, DOCUMENT_ROWS, HEAD, Head
from penncloud.services.files.tree.entries import FilesError, Moment
from penncloud.store.table import SubOperation

MAX_THREADS: Final = 500
MAX_THREAD_COMMENTS: Final = 100
MAX_COMMENT_CHARS: Final = 4000
MAX_MENTIONS: Final = 20
MAX_QUOTE_CHARS: Final = 1000
MAX_THREAD_BYTES: Final = 256 * 1024
MAX_COMMENTS_BYTES: Final = 2 * 1024 * 1024
_KEPT_DELETIONS: Final = 100

_Number = Annotated[int, Meta(ge=0, lt=2**53)]
_Context = Annotated[str, Meta(max_length=32)]
# The Yjs ids of the first and the last unit of a passage.
Anchor = tuple[tuple[_Number, _Number], tuple[_Number, _Number]]


class BadComment(FilesError):
    """A comment is refused. The message tells why."""


class Passage(Stored, frozen=True):
    """A commented passage with its context, with which editors find it again if its anchor is lost.

    See static/js/documents/comment-passages.js.
    """

    quote: Annotated[str, Meta(min_length=1, max_length=MAX_QUOTE_CHARS)]
    length: _Number
    before: _Context = ""
    after: _Context = ""
    rival: Annotated[int, Meta(ge=-1, le=64)] = -1


class Author(Stored, frozen=True, omit_defaults=True):
    """A comment's author. `key` is the account's creation time, or a hash of a guest's browser secret."""

    name: str
    key: str
    is_guest: bool = False

    def is_same(self, other: Author) -> bool:
        """Return whether two authors are one person. Guests can change names, and account names be reused."""
        if self.is_guest and other.is_guest:
            return bool(self.key) and self.key == other.key
        return self == other


class Comment(Stored, frozen=True, omit_defaults=True):
    id: str
    author: Author
    text: str
    time: float
    is_edited: bool = False


class Thread(Stored, frozen=True, omit_defaults=True):
    """A comment with its replies. `quote` is the passage as it was at first; `resolution` has no text."""

    quote: str
    passage: Passage
    comments: tuple[Comment, ...]
    resolution: Comment | None = None
    moment: Moment | None = None  # at which the file had the quote

    @property
    def id(self) -> str:
        return self.comments[0].id

    @property
    def events(self) -> tuple[Comment, ...]:
        return (*self.comments, self.resolution) if self.resolution else self.comments

    def find(self, comment_id: str) -> Comment | None:
        return next((each for each in self.comments if each.id == comment_id), None)


class Listed(Stored, frozen=True, array_like=True):
    """A comment thread's size and text anchor, as stored in the document's list of threads.

    `change` is `COMMENT_CHANGES` after the thread's last change.
    """

    change: int
    size_bytes: int
    anchor: Anchor | None


class Index(Stored, frozen=True):
    """The list of a document's comment threads.

    Anchors refer to the document's current generation. `deleted` keeps a retry from reviving those ids.
    """

    threads: dict[str, Listed] = {}
    deleted: tuple[str, ...] = ()


INDEX: Final = DOCUMENT_ROWS.column(
    "comment-index", json_of(Index), "the threads of comments, with their places in the text"
)
THREADS: Final = DOCUMENT_ROWS.columns("comment/ID", json_of(Thread), "a comment and its replies")


@frozen
class StoredThread:
    """A comment thread read from the store, with the conditions for writing it back safely.

    Its operations conflict with any other change, a renewal and a deletion.
    """

    id: str
    thread: Thread | None
    head: Head
    index: Index
    _changes: int
    _conditions: list[SubOperation]

    @staticmethod
    async def read(row: ReadOnlyRow, thread_id: str) -> StoredThread:
        """Read a thread, with the conditions for changing it. Raises NoSuchDocument."""
        head, index, changes, thread = await row.read_many(
            (HEAD, INDEX, COMMENT_CHANGES, THREADS[thread_id])
        )
        if head.value is None:
            raise NoSuchDocument
        return StoredThread(
            id=thread_id,
            thread=thread.value,
            head=head.value,
            index=index.value_or(Index()),
            changes=changes.value_or(0),
            conditions=[head.if_unchanged(), index.if_unchanged()],
        )

    @property
    def anchor(self) -> Anchor | None:
        listed = self.index.threads.get(self.id)
        return listed.anchor if listed else None

    def check_room(self, thread: Thread) -> None:
        """Raise BadComment if storing the thread would exceed a limit."""
        others = [x.size_bytes for key, x in self.index.threads.items() if key != self.id]
        size_bytes = len(msgspec.json.encode(thread))
        if len(thread.comments) > MAX_THREAD_COMMENTS or size_bytes > MAX_THREAD_BYTES:
            raise BadComment(tr("this thread is full; add a new comment instead"))
        if len(others) >= MAX_THREADS or sum(others) + size_bytes > MAX_COMMENTS_BYTES:
            raise BadComment(
                tr(
                    "a document can have up to {limit} threads with {size} of comments; delete some first",
                    limit=Number(MAX_THREADS),
                    size=Size(MAX_COMMENTS_BYTES),
                )
            )

    def replace(
        self, thread: Thread | None, anchor: Anchor | None = None, *, deleted: str = ""
    ) -> list[SubOperation]:
        """Return the operations that store or delete the thread. By default, its anchor stays."""
        index, column = replace(self.index, threads=dict(self.index.threads)), THREADS[self.id]
        if thread:
            size_bytes = len(msgspec.json.encode(thread))
            listed = Listed(self._changes + 1, size_bytes, None)
            listed = keep_unknown(index.threads.get(self.id), listed)
            index.threads[self.id] = replace(listed, anchor=anchor or self.anchor)
        else:
            index.threads.pop(self.id, None)
        if deleted:
            index = replace(index, deleted=(*index.deleted, deleted)[-_KEPT_DELETIONS:])
        change = column.put(thread) if thread else column.delete()
        return [*self._conditions, change, INDEX.put(index), COMMENT_CHANGES.add(1)]
