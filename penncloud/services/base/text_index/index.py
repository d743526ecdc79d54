"""A full-text index stored in one row: adds documents, and finds them by their terms, newest first.

A document is a time and an id. The index only tells which documents *may* match, so check each hit against
the current document. A removed document stays until a merge or `purge`. One that is added again has both
its old and its new terms; to be rid of the old ones, put a version into the id.

A job adds what has changed, and stores with it how far it has come:

    state = await index.read_state()
    changes, progress = await changes_after(state.progress)
    await index.add(state, {(each.time, each.id): terms_in(each.text) for each in changes}, progress)
    await index.tidy(existing)
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import (
    AsyncGenerator,
    AsyncIterator,
    Collection,
    Iterable,
    Mapping,
    Sequence,
    Set,
)
from functools import partial
from itertools import chain
from typing import Final

from msgspec.structs import replace

from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.awaiting import next_or_none
from penncloud.platform.scheduling.long_work import Pace
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import Layout, Row, json_of
from penncloud.services.base.text_index.merging import (
    Existing,
    Merged,
    SegmentMerger,
    segments_to_merge,
)
from penncloud.services.base.text_index.segments import (
    SEGMENT_CELLS,
    Document,
    Postings,
    Segment,
    SegmentCell,
    SegmentReader,
    SegmentWriter,
    TermRange,
    add_terms,
    blocks_of,
    decode_terms,
    encode_documents,
    encode_terms,
    first_terms,
    new_segment_id,
)
from penncloud.services.base.text_index.words import indexed_words
from penncloud.services.formats.folding import fold
from penncloud.store.table import IfVersion, PutCell, SubOperation

# More segments are merged.
_MAX_SEGMENTS: Final = 3
# All segments are rewritten when this fraction of their documents is removed.
_MAX_GARBAGE: Final = 0.2
# Decoding smaller blocks takes less time than handing them to a thread.
_THREAD_BYTES: Final = 16 * 1024
# An index gets blocks of this size while it has few. Then it gets large ones, which keep its state short.
_SMALL_BLOCK_BYTES: Final = 6 * 1024
_FEW_BLOCKS: Final = 256


class ListedSegment(Segment, frozen=True):
    """A segment with the times of its newest and oldest document, and the first term of each block."""

    newest: int = 0
    oldest: int = 0
    first_terms: tuple[str, ...] = ()

    def blocks_of(self, terms: TermRange) -> Sequence[str]:
        return [self.first_terms[each] for each in blocks_of(self.first_terms, terms)]


class State(Stored, frozen=True):
    """The stored state of an index, with the list of its segments.

    `progress` belongs to the caller. `removed` counts the documents removed since the last full rewrite.
    """

    segments: list[ListedSegment] = []
    progress: str = ""
    removed: int = 0
    version: int = 0  # of its cell; 0 if there is no index


INDEX_CELLS: Final = Layout([SEGMENT_CELLS])
INDEX_STATE: Final = INDEX_CELLS.column(
    "2-state", json_of(State), "the published segments, and how far the index has come"
)


def terms_in(text: str) -> set[str]:
    """Return the terms under which a text is indexed. `SearchQuery.ranges` looks them up."""
    portions = indexed_words(fold(text))
    terms = next(portions, set())
    terms.update(*portions)
    return terms


class TextIndex:
    """A full-text index in a row whose kind includes `INDEX_CELLS`. Other cells must not begin with `2-`.

    With smaller `block_bytes`, a search reads less of each segment, and the state becomes longer.
    Without it, the size follows that of the index.
    """

    def __init__(self, row: Row, environment: Environment, *, block_bytes: int = 0) -> None:
        self._block_bytes = block_bytes
        self._environment = environment
        self._row = row
        self._segments = SegmentReader(row, environment)

    def _new_block_bytes(self, state: State) -> int:
        has_few = sum(len(each.first_terms) for each in state.segments) < _FEW_BLOCKS
        return self._block_bytes or (_SMALL_BLOCK_BYTES if has_few else 0)

    def _merger(self, state: State) -> SegmentMerger:
        return SegmentMerger(self._row, self._environment, self._new_block_bytes(state))

    async def read_state(self) -> State:
        stored = await self._row.read(INDEX_STATE)
        return replace(stored.value or State(), version=stored.version)

    async def add(
        self,
        state: State,
        documents: Mapping[Document, Set[str]],
        progress: str = "",
        *,
        removed: int = 0,
        operations: Sequence[SubOperation] = (),
    ) -> None:
        """Add documents with their terms, as one segment. Raises Conflict if the state has changed.

        `removed`: how many other documents no longer exist. `operations` are executed in the same mutation.
        """
        writer, segments = SegmentWriter(self._row), [*state.segments]
        if documents:
            id_, ordered = new_segment_id(self._environment), sorted(documents, reverse=True)
            terms = [documents[each] for each in ordered]
            await writer.add(encode_documents(id_, ordered))
            block_bytes = self._new_block_bytes(state)
            cells = await self._environment.run_in_thread(_encode, id_, terms, block_bytes)
            await writer.add(cells)
            segments.append(_listed(id_, ordered, first_terms(cells)))
        new = replace(state, segments=segments, progress=progress, removed=state.removed + removed)
        await writer.publish(*_put(new), *operations)

    async def clear(self, state: State, progress: str = "") -> None:
        """Remove all documents. Raises Conflict if the state has changed."""
        await self._row.mutate(_put(State(progress=progress, version=state.version)))
        await self._merger(state).delete(state.segments)

    async def tidy(self, existing: Existing) -> None:
        """Merge small segments, and drop the documents that `existing` does not return. Call it in a job."""
        state = await self.read_state()
        merger = self._merger(state)
        if state.removed > _MAX_GARBAGE * sum(each.documents for each in state.segments):
            for each in state.segments:
                removed = state.removed if each is state.segments[-1] else 0
                await merger.merge([each], existing, partial(self._replace, [each], removed))
            state = await self.read_state()
        while chosen := segments_to_merge(state.segments, _MAX_SEGMENTS):
            if not await merger.merge(chosen, existing, partial(self._replace, chosen, 0)):
                return
            state = await self.read_state()
        await merger.delete_abandoned(INDEX_STATE.if_version(state.version), state.segments)

    @retry_on_conflict
    async def purge(self, existing: Existing) -> None:
        """Rewrite each segment with a document that `existing` does not return."""
        state = await self.read_state()
        merger = self._merger(state)
        await merger.purge(
            state.segments,
            existing,
            lambda old, new: self._replace(old, old[0].documents - len(new.documents), new),
        )
        state = await self.read_state()
        await merger.delete_abandoned(
            INDEX_STATE.if_version(state.version), state.segments, at_any_age=True
        )

    @retry_on_conflict
    async def _replace(self, old: Sequence[Segment], removed: int, merged: Merged) -> bool:
        state = await self.read_state()
        segments = [each for each in state.segments if each not in old]
        if len(segments) + len(old) != len(state.segments):
            return False
        if merged.documents:
            segments.append(_listed(merged.segment.id, merged.documents, merged.first_terms))
        new = replace(state, segments=segments, removed=max(0, state.removed - removed))
        await merged.writer.publish(*_put(new))
        return True

    async def find(
        self, state: State, ranges: Collection[TermRange], before: Document | None = None
    ) -> AsyncGenerator[Document]:
        """Yield the documents that have a term of each range, newest first, and each once.

        Older segments are read only when their turn comes. Raises Conflict if one was merged meanwhile:
        read the state again then, as `retry_on_conflict` does.
        """
        waiting = [each for each in state.segments if before is None or each.oldest <= before[0]]
        waiting.sort(key=lambda each: each.newest)
        heads: dict[AsyncIterator[Document], Document] = {}
        pace = Pace(self._environment)

        async def advance(stream: AsyncIterator[Document]) -> None:
            heads.pop(stream, None)
            if (document := await next_or_none(stream)) is not None:
                heads[stream] = document

        while waiting or heads:
            await pace.step()
            if waiting and (not heads or waiting[-1].newest >= max(heads.values())[0]):
                await advance(self._matching(waiting.pop(), ranges))
                continue
            stream = max(heads, key=heads.__getitem__)
            if before is None or heads[stream] < before:
                before = heads[stream]
                yield before
            await advance(stream)

    async def _matching(
        self, segment: ListedSegment, ranges: Collection[TermRange]
    ) -> AsyncIterator[Document]:
        firsts = {each: segment.blocks_of(each) for each in ranges}
        if not all(firsts.values()):
            return
        wanted = sorted(set(chain(*firsts.values())))
        read = await self._segments.read_blocks(segment, wanted) if wanted else {}
        blocks = {terms: [read[first] for first in each] for terms, each in firsts.items()}
        if sum(map(len, read.values())) < _THREAD_BYTES:
            numbers = _numbers_with_all(segment, blocks)
        else:
            numbers = await self._environment.run_in_thread(_numbers_with_all, segment, blocks)
        async for _, document in self._segments.documents(segment, numbers):
            yield document


def _listed(segment_id: str, documents: Sequence[Document], firsts: list[str]) -> ListedSegment:
    newest, oldest = documents[0][0], documents[-1][0]
    return ListedSegment(
        id=segment_id,
        documents=len(documents),
        has_more=False,
        newest=newest,
        oldest=oldest,
        first_terms=tuple(firsts),
    )


def _encode(segment_id: str, terms: Sequence[Set[str]], block_bytes: int) -> list[SegmentCell]:
    postings: Postings = defaultdict(bytearray)
    add_terms(postings, 0, terms)
    return encode_terms(segment_id, postings, block_bytes)


def _put(state: State) -> tuple[IfVersion, PutCell]:
    return INDEX_STATE.if_version(state.version), INDEX_STATE.put(state)


def _numbers_with_all(segment: Segment, blocks: Mapping[TermRange, list[bytes]]) -> Iterable[int]:
    """Return the numbers of the documents that have a term of each range, in ascending order."""
    found: set[int] | None = None
    # Longer words are rarer, and the first one that is missing ends the search.
    for terms in sorted(blocks, key=lambda each: -len(each.start)):
        lists = [numbers for _, numbers in decode_terms(blocks[terms], terms)]
        if len(blocks) == len(lists) == 1:
            return lists[0]  # A search mostly needs only the first few.
        found = set(chain(*lists)) if found is None else found.intersection(chain(*lists))
        if not found:
            break
    return range(segment.documents) if found is None else sorted(found)
