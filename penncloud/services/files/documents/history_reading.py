"""Lists and shows the earlier states of a document, including the edits that are not saved yet."""

from __future__ import annotations

from collections.abc import Mapping, Set
from itertools import compress
from typing import Final, Generic, NamedTuple

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.rights import Checked, Edit
from penncloud.services.files.documents.access import Document, Guest
from penncloud.services.files.documents.history.recording import unpack
from penncloud.services.files.documents.history.replay import Piece, replay
from penncloud.services.files.documents.history.rows import INDEX, Index, Restore, State
from penncloud.services.files.documents.history.states import new_segment, with_edits
from penncloud.services.files.documents.replica import DocumentState, NoSuchDocument, Replica
from penncloud.services.files.documents.rows import HEAD, LAST, read_parts
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.tree.entries import Moment, NoSuchEntry

_MAX_RESTORES: Final = 20


class _Seen(NamedTuple):
    """A state that a reader may see. Without `shows_changes`, that is only its text."""

    state: State
    shows_changes: bool


def _seen_states(index: Index, visible: Set[Moment | None]) -> dict[tuple[str, int], _Seen]:
    """Return the states that a reader may see, newest first, by their segment's id and their number in it.

    A state's changes reveal the text before them, which is that of the previous state.
    """
    seen = {}
    numbers = {each.number for each in index.segments}
    shows_text = True  # The last state has the present text.
    for segment in reversed(index.segments):
        if segment.number + 1 not in numbers and segment is not index.segments[-1]:
            shows_text = False
        for number, state in reversed(list(enumerate(segment.states))):
            shows_changes = number > 0 and state.moment in visible
            if shows_changes or (shows_text and not number):
                seen[segment.id, number] = _Seen(state, shows_changes)
            elif shows_text:
                earlier = State(state.end, "earlier", state.time, state.time)
                seen[segment.id, number] = _Seen(earlier, shows_changes)
            if number:
                shows_text = shows_changes
    return seen


def _listed(index: Index, seen: Mapping[tuple[str, int], _Seen]) -> list[tuple[str, int, State]]:
    """Leave out the first state of a segment if it repeats the last one of the previous segment."""
    numbers = {each.number for each in index.segments}
    repeated = {(each.id, 0) for each in index.segments if each.number - 1 in numbers}
    return [(*key, each.state) for key, each in seen.items() if key not in repeated]


@frozen
class History(Generic[Checked]):
    """The history of a document, as far as a user who can read its file may see it. Raises FilesError."""

    _documents: Documents
    _document: Document[Checked]

    def __attrs_post_init__(self) -> None:
        if isinstance(self._document.visitor, Guest):
            raise NoSuchEntry(tr("a link does not show the history of a document"))

    @property
    def _environment(self) -> Environment:
        return self._documents.trees.environment

    @retry_on_conflict
    async def states(self) -> list[tuple[str, int, State]]:
        """Return the states, newest first, each with the id of its segment and its number in that."""
        cut, _, index = await self._read()
        return _listed(index, await self._seen(cut, index))

    @retry_on_conflict
    async def pieces(
        self, segment_id: str, number: int
    ) -> tuple[list[Piece], list[tuple[str, int, State]]]:
        """Return a past revision's text, split into pieces that mark its changes, and all revisions."""
        cut, stored, index = await self._read()
        seen = await self._seen(cut, index)
        if (segment_id, number) not in seen:
            raise NoSuchEntry(tr("this revision is no longer in the history"))
        segment = next(each for each in index.segments if each.id == segment_id)
        snapshot = cut.head.snapshot
        columns = snapshot.columns if segment.id == snapshot.id else segment.columns
        parts = await read_parts(cut.row, columns)
        base, updates = await self._environment.run_in_thread(unpack, parts)
        updates += next((x.tail for x in (index, stored) if x.segments[-1:] == (segment,)), ())
        end = segment.states[number].end
        start = segment.states[number - 1].end if seen[segment_id, number].shows_changes else end
        pieces = await replay(self._environment, base, updates[:start], updates[start:end])
        return pieces, _listed(index, seen)

    @retry_on_conflict
    async def expect_restore(self: History[Edit]) -> None:
        """Make the visitor's next edit begin a new state, so that the text before it stays in the history."""
        row, author = self._document.writable_row(), self._document.author
        head, last, slot = await row.read_many((HEAD, LAST, INDEX))
        if not head:
            raise NoSuchDocument
        index = slot.value_or(Index())
        restores = *index.restores, Restore(author, last.value_or(0), self._environment.now())
        new = replace(index, restores=restores[-_MAX_RESTORES:])
        await row.mutate([head.if_unchanged(), *slot.replace(new)])

    async def _seen(self, cut: DocumentState, index: Index) -> dict[tuple[str, int], _Seen]:
        stored = list({x.moment for each in index.segments for x in each.states})
        moments = [each or cut.head.unknown_moment for each in stored]
        answers = await self._document.may_see(self._documents.trees, moments)
        return _seen_states(index, set(compress(stored, answers)))

    async def _read(self) -> tuple[DocumentState, Index, Index]:
        """Return the document, its history index, and that index with unsaved edits. Raises Conflict."""
        document = self._document
        replica = await Replica.load(self._environment, self._documents.row(document.id))
        if replica.head.etag != document.file.etag:
            replica = await self._documents.save(document.id)
        stored = (await replica.catch_up([INDEX]))[INDEX].value_or(Index())
        cut = replica.cut()
        if stored.outdated_etag == cut.head.etag != document.file.etag:
            return cut, stored, Index()
        index = stored
        if cut.unsaved:
            moment = await document.present_moment(self._documents.trees)
            index = await with_edits(self._environment, stored, cut, cut.position, moment)
        if index.has_gap or not index.segments:
            index = Index((*index.segments, new_segment(index, cut)))
        return cut, stored, index
