"""Reads and changes comment threads. Requests are idempotent, since editors choose the ids.

A thread is attached to a passage of the text by its *anchor*, a pair of Yjs ids. Anchors are valid only
within one *generation* of the document, see `documents.renewal`.
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec
from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import Number, tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.documents.access import Document, Guest
from penncloud.services.files.documents.comments.notifications import notify
from penncloud.services.files.documents.comments.people import mentioned_names, with_successors
from penncloud.services.files.documents.comments.quotes import as_seen
from penncloud.services.files.documents.comments.rows import (
    INDEX,
    MAX_COMMENT_CHARS,
    MAX_MENTIONS,
    THREADS,
    Anchor,
    Author,
    BadComment,
    Comment,
    Index,
    Passage,
    StoredThread,
    Thread,
)
from penncloud.services.files.documents.replica import NoSuchDocument
from penncloud.services.files.documents.rows import COMMENT_CHANGES, HEAD
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.cells import new_id
from penncloud.services.files.tree.entries import NoSuchEntry
from penncloud.services.identity.rows import is_guest


class Place(msgspec.Struct, frozen=True):
    """The text that a comment refers to, as the editor reports it: the passage and its Yjs position."""

    passage: Passage
    generation: str = ""
    anchor: Anchor | None = None


class Listing(NamedTuple):
    """The anchors of all threads as of change number `changes`, and the threads that the reader lacks."""

    changes: int
    generation: str
    anchors: dict[str, Anchor | None]
    threads: list[Thread]


async def list_threads(
    trees: Trees, document: Document[Read], since: int, reader: Author | None = None
) -> Listing:
    """Return the anchors of a document's threads, and the threads that have changed after `since`.

    `since` is the `changes` of the reader's last listing, or 0. Threads quote only what the reader may see,
    see `quotes`. Raises NoSuchEntry.
    """
    if isinstance(document.visitor, Guest) and not document.can_edit:
        raise NoSuchEntry(tr("this link does not show comments"))
    head, index, counter = await document.row.read_many((HEAD, INDEX, COMMENT_CHANGES))
    if head.value is None:
        raise NoSuchDocument
    listed, changes = index.value_or(Index()).threads, counter.value_or(0)
    # A restore sets the counter back.
    new = [THREADS[key] for key, each in listed.items() if not each.change <= since <= changes]
    threads = list(filter(None, await document.row.get_many(new))) if new else []
    anchors = {key: each.anchor for key, each in listed.items()}
    seen = await as_seen(trees, document, head.value, threads, anchors, reader=reader)
    hidden = {each.id for each in threads} - {each.id for each in seen}
    anchors = {key: each for key, each in anchors.items() if key not in hidden}
    return Listing(changes, head.value.generation, anchors, seen)


def base_of(comment: Comment) -> Base:
    return Base.of({"text": comment.text})


def may_delete(editor: Author, owner: str, comment: Comment) -> bool:
    """Return whether `editor` may delete a comment.

    Besides their own comments, users delete those of visitors, and the file's owner deletes all.
    """
    is_user = not (editor.is_guest or is_guest(editor.name))
    moderates = is_user and (editor.name == owner or comment.author.is_guest)
    return moderates or editor.is_same(comment.author)


@frozen
class Commenter:
    """Somebody who may change the comments of a document. The methods raise FilesError."""

    _trees: Trees
    _document: Document[Edit]
    _author: Author

    async def write(
        self, thread_id: str, comment_id: str, text: str, place: Place | None, base: Base = NO_BASE
    ) -> list[str]:
        """Add or edit a comment. A thread's first comment has the thread's id, and needs a `Place`.

        Return the mentioned users without access. Visitors and guests do not learn who has an account.
        Raises EditConflict.
        """
        new = Comment(comment_id, self._author, _check_text(text), self._trees.environment.now())
        outsiders = await notify(
            self._trees, self._document, *await self._store(thread_id, new, place, base)
        )
        return [] if self._author.is_guest or is_guest(self._author.name) else outsiders

    @retry_on_conflict
    async def _store(
        self, thread_id: str, comment: Comment, place: Place | None, base: Base
    ) -> tuple[Thread, Comment]:
        stored = await StoredThread.read(self._document.row, thread_id)
        thread, anchor = await self._thread(stored), None
        if comment.id in stored.index.deleted:
            raise _deleted()
        if thread is None:
            if place is None or comment.id != thread_id:
                raise _deleted()
            moment = await self._document.present_moment(self._trees)
            thread = Thread(place.passage.quote, place.passage, (comment,), moment=moment)
            anchor = place.anchor if place.generation == stored.head.generation else None
        elif old := thread.find(comment.id):
            if not self._author.is_same(old.author):
                raise BadComment(tr("you can edit only your own comments"))
            text = base.merge({"text": comment.text}, {"text": old.text})["text"]
            if old.text == text:
                return thread, old
            comment = replace(old, text=_check_text(text), is_edited=True)
            comments = tuple(comment if each is old else each for each in thread.comments)
            thread = replace(thread, comments=comments)
        else:
            thread = replace(thread, comments=(*thread.comments, comment), resolution=None)
        stored.check_room(thread)
        await self._document.writable_row().mutate(stored.replace(thread, anchor))
        return thread, comment

    @retry_on_conflict
    async def delete(self, thread_id: str, comment_id: str) -> None:
        """Delete a reply, or the first comment with its whole thread."""
        stored = await StoredThread.read(self._document.row, thread_id)
        if (thread := await self._thread(stored)) and (comment := thread.find(comment_id)):
            if not may_delete(self._author, self._document.address.owner, comment):
                raise BadComment(tr("you can delete only your own comments"))
            others = tuple(each for each in thread.comments if each is not comment)
            rest = None if comment_id == thread_id else replace(thread, comments=others)
            await self._document.writable_row().mutate(stored.replace(rest, deleted=comment_id))

    @retry_on_conflict
    async def resolve(self, thread_id: str, *, is_resolved: bool) -> None:
        stored = await StoredThread.read(self._document.row, thread_id)
        if (thread := await self._thread(stored)) is None:
            raise _deleted()
        if is_resolved != bool(thread.resolution):
            environment = self._trees.environment
            resolution = Comment(new_id(environment), self._author, "", environment.now())
            thread = replace(thread, resolution=resolution if is_resolved else None)
            await self._document.writable_row().mutate(stored.replace(thread))
        if thread.resolution:
            await notify(self._trees, self._document, thread, thread.resolution)

    @retry_on_conflict
    async def move(self, thread_id: str, place: Place) -> None:
        """Store the new anchor at which an editor has found a passage, unless its text is outdated."""
        stored = await StoredThread.read(self._document.row, thread_id)
        is_new = place.generation == stored.head.generation and place.anchor not in (
            None,
            stored.anchor,
        )
        if stored.thread and is_new:
            thread = replace(stored.thread, passage=place.passage)
            stored.check_room(thread)
            await self._document.writable_row().mutate(stored.replace(thread, place.anchor))

    async def _thread(self, stored: StoredThread) -> Thread | None:
        """Return the stored thread. Raises NoSuchEntry if it is hidden, because a reply would reveal it."""
        if stored.thread is None:
            return None
        threads = await with_successors(self._trees.storage.common, [stored.thread])
        anchors = {stored.id: stored.anchor}
        if not await as_seen(
            self._trees, self._document, stored.head, threads, anchors, reader=self._author
        ):
            raise _deleted()
        return threads[0]


def _deleted() -> NoSuchEntry:
    return NoSuchEntry(tr("this comment has been deleted"))


def _check_text(text: str) -> str:
    text = "\n".join(text.replace("\0", "").splitlines()).strip()
    if not text:
        raise BadComment(tr("the comment is empty"))
    if len(text) > MAX_COMMENT_CHARS:
        raise BadComment(
            tr(
                "a comment can have up to {limit} characters",
                limit=Number(MAX_COMMENT_CHARS, has_commas=True),
            )
        )
    if len(mentioned_names(text)) > MAX_MENTIONS:
        raise BadComment(
            tr("a comment can mention up to {limit} people", limit=Number(MAX_MENTIONS))
        )
    return text
