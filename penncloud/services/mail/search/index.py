"""The search index of a user's mail: adds new messages, and merges segments.

The columns begin with the version of the terms.

The index refers to messages by their id in `bodies`, so moving a message does not change it. Deleted messages
stay in it until a merge or `purge`; searches leave out messages that are not in the mailbox.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence, Set
from functools import partial
from itertools import chain, groupby
from typing import Final

import msgspec
from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.scheduling.long_work import CHUNK_ITEMS, chunks, paced, paced_sorted
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import gather, retry_on_conflict
from penncloud.services.base.records import json_of
from penncloud.services.base.rights import Read
from penncloud.services.base.text_index.merging import Merged, SegmentMerger, segments_to_merge
from penncloud.services.base.text_index.segments import (
    Document,
    FilterEncoder,
    Postings,
    Segment,
    SegmentCell,
    SegmentReader,
    SegmentWriter,
    TermRange,
    add_terms,
    decode_block,
    encode_documents,
    encode_terms,
    new_segment_id,
)
from penncloud.services.mail.mailbox.cells import INDEX_ROWS, MESSAGES, Entry
from penncloud.services.mail.mailbox.labels import Label
from penncloud.services.mail.mailbox.listings import delete_listings, store_listings
from penncloud.services.mail.mailbox.mailbox import FolderStatus, Mailbox
from penncloud.services.mail.search.attachment_texts import ATTACHMENT_TEXTS
from penncloud.services.mail.search.places import SINGLE_LOOKUPS, find_places
from penncloud.services.mail.search.terms import HAS_MORE, ONLY_PATH, id_term, path_terms, terms_of
from penncloud.services.mail.search.uid_maps import store_maps
from penncloud.store.table import Conflict, IfVersion, PutCell

# Messages that are added at once, and segments that one update adds.
_NEW_PER_SEGMENT: Final = 2500
_SEGMENTS_PER_UPDATE: Final = 2
# A segment is written when it has more terms, which are in memory until then.
_MAX_NEW_TERMS: Final = 300_000
# A search first adds messages in such steps, for about this time.
_NEW_PER_STEP: Final = 250
_STEPS_PER_SEARCH: Final = 8
_CATCH_UP_S: Final = 3.0
# Messages that are read and parsed at the same time, and their size if there are several.
_CONCURRENT_READS: Final = 16
_CONCURRENT_BYTES: Final = 16 * 1024 * 1024

# More segments are merged.
_MAX_SEGMENTS: Final = 8
# Segments are rewritten if the index has more than this number of messages for each one in the mailbox.
_MAX_GARBAGE: Final = 1.25

# Characters of a term `id` that tell its time to some days, and ranges of such terms that are looked up.
_DAYS_CHARS: Final = len("id:") + 4
_MAX_ID_RANGES: Final = 8

# An index with another number counts as empty, so it is built again.
_FORMAT: Final = 1


class Progress(Stored, frozen=True):
    """The UID range of a folder, `first` to `last`, whose messages are in the search index.

    New messages are added behind `last`, and older ones before `first`. `created` is that of the folder: if
    it changes, UIDs may belong to other messages.
    """

    created: int
    first: int
    last: int


class DatedSegment(Segment, frozen=True):
    """A segment with the time of its newest message. If that is unknown, each search reads it."""

    newest: int = 2**62


class IndexState(Stored, frozen=True):
    segments: list[DatedSegment] = []
    folders: dict[str, Progress] = {}
    format: int = 0


STATE: Final = INDEX_ROWS.column(
    "2-state", json_of(IndexState), "the published segments and the indexed messages"
)


@frozen
class Snapshot:
    """The stored state of a search index, with the mailbox's folders and labels as read just after it."""

    version: int
    state: IndexState
    folders: Sequence[FolderStatus]
    labels: Sequence[Label]

    @property
    def is_complete(self) -> bool:
        return self.state.folders == {
            each.folder.id: Progress(each.folder.created, 1, each.last_uid)
            for each in self.folders
            if each.folder.is_selectable
        }


class MailIndex:
    """The search index of one user's mailbox."""

    def __init__(self, mailbox: Mailbox[Read]) -> None:
        self.environment = mailbox.environment
        self.mailbox = mailbox
        self.row = mailbox.row.index
        self.segments = SegmentReader(self.row, self.environment)
        self._merger = SegmentMerger(self.row, self.environment, has_filters=True)

    async def read_state(self) -> tuple[int, IndexState]:
        """Read the index's stored state, and return its version and the state."""
        stored = await self.row.read(STATE)
        state = stored.value
        return stored.version, state if state and state.format == _FORMAT else IndexState()

    async def check_not_merged(self, state: IndexState) -> None:
        """Raise Conflict if a segment was merged since `state` was read. A search may have missed terms."""
        _, present = await self.read_state()
        if not set(state.segments) <= set(present.segments):
            raise Conflict(0, None)

    async def snapshot(self) -> Snapshot:
        version, state = await self.read_state()
        overview = await self.mailbox.overview()
        return Snapshot(version, state, overview.folders, overview.labels)

    async def progress(self, state: IndexState, folder_id: str) -> Progress:
        """Return which messages of a folder are in the index. Raises NoSuchFolder."""
        return _progress(state, await self.mailbox.folder(folder_id))

    # -- adding messages -------------------------------------------------------------------------

    async def catch_up(self, known: Snapshot | None = None) -> bool:
        """Add messages for as long as a search can wait. Return whether the index is complete."""
        clock = self.environment.reactor
        end_s = clock.seconds() + _CATCH_UP_S
        for step in range(_STEPS_PER_SEARCH):
            if not await self.add_new(_NEW_PER_STEP, None if step else known):
                return True
            if clock.seconds() >= end_s:
                break
        return False

    async def add_new(self, at_most: int, known: Snapshot | None = None) -> bool:
        """Add messages to the index, the newest first. Return whether there are more."""
        known = known or await self.snapshot()
        version, state = known.version, known.state
        statuses = [each for each in known.folders if each.folder.is_selectable]
        progress = {each.folder.id: _progress(state, each) for each in statuses}
        entries: dict[str, Entry] = {}
        for status in statuses:
            await self._find_new(status, progress, entries, at_most)
        for status in statuses:
            await self._find_old(status, progress, entries, at_most)
        has_more = any(
            progress[each.folder.id].first > 1 or progress[each.folder.id].last < each.last_uid
            for each in statuses
        )
        if progress == state.folders:
            return has_more
        documents = _new_documents(entries.values(), await self._known(state, entries))
        writer = SegmentWriter(self.row)
        segments = [*state.segments, *await self._write(writer, documents)]
        try:
            await writer.publish(*_put_state(version, IndexState(segments, progress)))
        except Conflict:
            return True  # Another server is adding messages.
        return has_more

    async def _find_new(
        self,
        status: FolderStatus,
        progress: dict[str, Progress],
        entries: dict[str, Entry],
        at_most: int,
    ) -> None:
        """Collect a folder's unindexed messages above the indexed UID range, and extend that range.

        The messages are added to `entries`, and the range is in `progress`.
        """
        folder_id = status.folder.id
        last = progress[folder_id].last
        if last >= status.last_uid or len(entries) >= at_most:
            return
        async for uid, entry in self.mailbox.entries(folder_id, last + 1, status.last_uid):
            entries[id_term(entry)] = entry
            last = uid
            if len(entries) >= at_most:
                break
        else:
            last = status.last_uid
        progress[folder_id] = msgspec.structs.replace(progress[folder_id], last=last)

    async def _find_old(
        self,
        status: FolderStatus,
        progress: dict[str, Progress],
        entries: dict[str, Entry],
        at_most: int,
    ) -> None:
        """Collect a folder's unindexed messages below the indexed UID range, and extend that range.

        The messages are added to `entries`, and the range is in `progress`.
        """
        folder_id = status.folder.id
        first = progress[folder_id].first
        while first > 1 and len(entries) < at_most:
            count = min(at_most - len(entries), CHUNK_ITEMS)
            older = MESSAGES.under(folder_id).before(first)
            page = await self.mailbox.row.page(older, count, reverse=True)
            entries.update((id_term(entry), entry) for _, entry in page.values())
            first = page[-1].key if page.more else 1
        progress[folder_id] = msgspec.structs.replace(progress[folder_id], first=first)

    async def _known(self, state: IndexState, id_terms: Collection[str]) -> set[str]:
        """Look up which of these messages are already indexed, as moved or copied ones are.

        The result is a set of indexed `id` terms, which includes all of `id_terms` that exist.
        """
        # Ids begin with their time. One range from an old message to a new one would be most of the index.
        groups = [[*each] for _, each in groupby(sorted(id_terms), lambda term: term[:_DAYS_CHARS])]
        if len(groups) > _MAX_ID_RANGES:
            groups = [[groups[0][0], groups[-1][-1]]]
        ranges = [TermRange(each[0].split()[0], each[-1].split()[0] + "!") for each in groups]
        prefixes = {each: [each.prefix] for each in ranges}
        found = await gather(self.segments.read_with_words(x, prefixes) for x in state.segments)
        if not any(found):
            return set()
        ids = {each.split()[0] for each in id_terms}

        def find() -> set[str]:
            terms = chain.from_iterable(decode_block(each.terms) for each in chain(*found))
            return {each for each in terms if each.partition(" ")[0] in ids}

        return await self.environment.run_in_thread(find)

    async def _write(
        self, writer: SegmentWriter, new: Mapping[Document, list[Entry]]
    ) -> list[DatedSegment]:
        """Index new messages into one new index segment, or several if they have very many words."""
        ordered = sorted(new, reverse=True)
        segments: list[DatedSegment] = []
        documents: list[Document] = []
        postings: Postings = defaultdict(bytearray)
        run_in_thread = self.environment.run_in_thread
        batches = in_batches(ordered, lambda each: new[each][0].size)
        async for batch in paced(self.environment, batches):
            messages = await gather(self.read(id_) for _, id_ in batch)
            terms = map(_terms, batch, map(new.__getitem__, batch), messages, strict=False)
            await run_in_thread(add_terms, postings, len(documents), terms)
            documents += batch
            if len(postings) > _MAX_NEW_TERMS or batch[-1] is ordered[-1]:
                id_ = new_segment_id(self.environment)
                segment = DatedSegment(id_, len(documents), HAS_MORE in postings, documents[0][0])
                await writer.add(encode_documents(id_, documents))
                await writer.add(await run_in_thread(_encode, segment, postings))
                segments.append(segment)
                documents, postings = [], defaultdict(bytearray)
        return segments

    async def extend(
        self, segment: Segment, documents: Sequence[Document], postings: Postings
    ) -> None:
        """Add terms to some documents of a segment, unless another server replaces that segment first.

        They are written as a segment that is never published, and merged with the other one.
        """
        added = Segment(new_segment_id(self.environment), len(documents))
        writer = SegmentWriter(self.row)
        await writer.add(encode_documents(added.id, documents))
        await writer.add(await self.environment.run_in_thread(encode_terms, added.id, postings))
        await writer.publish()
        publish = partial(self._replace, [segment])
        if not await self._merger.merge([segment, added], self._existing, publish):
            await self._merger.delete([added])

    async def read(self, message_id: str) -> bytes:
        """Return a message's bytes, or b"" if it is deleted or damaged."""
        try:
            return b"".join([piece async for piece in self.mailbox.bodies.read(message_id)])
        except PennCloudError as error:
            if error.retryable:
                raise
            return b""

    # -- maintenance -----------------------------------------------------------------------------

    async def update(self) -> bool:
        """Do one round of index maintenance: add some messages, merge segments, and delete unused data.

        Return whether more messages are to add.

        It also stores the folder listings.
        """
        known = await self.snapshot()
        await store_listings(self.mailbox, known.folders)
        for step in range(_SEGMENTS_PER_UPDATE):
            has_more = await self.add_new(_NEW_PER_SEGMENT, None if step else known)
            version, state = await self._merge_small()
            if not has_more:
                break
        # The folders are read again, because messages may have arrived meanwhile.
        if _has_garbage(state, known.folders) and _has_garbage(state, await self.mailbox.folders()):
            for each in state.segments:
                await self._merge([each])
            version, state = await self.read_state()
        await self._merger.delete_abandoned(STATE.if_version(version), state.segments)
        if not has_more:  # Otherwise the segments will soon be merged.
            await store_maps(self.mailbox, state.segments)
        return has_more

    @retry_on_conflict
    async def purge(self) -> None:
        """Rewrite each segment that has a deleted message, and delete the texts of its attachments."""
        async for page in self.row.pages(ATTACHMENT_TEXTS, max_value=1):
            existing = await self._existing(page.keys())
            for deletions in chunks(
                [x.delete() for x in page if x.key not in existing], SINGLE_LOOKUPS
            ):
                await self.row.mutate(deletions)
        _, state = await self.read_state()
        await self._merger.purge(state.segments, self._existing, self._replace)
        version, state = await self.read_state()
        await self._merger.delete_abandoned(
            STATE.if_version(version), state.segments, at_any_age=True
        )
        await store_maps(self.mailbox, state.segments)

    async def rebuild(self) -> int:
        """Create the index again. Return the number of messages in it."""
        _, old = await self.read_state()
        await self.row.put(STATE, IndexState())
        await self._merger.delete(old.segments)
        while await self.add_new(_NEW_PER_SEGMENT):
            await self._merge_small()
        await delete_listings(self.mailbox)
        await store_listings(self.mailbox)
        _, state = await self.read_state()
        await store_maps(self.mailbox, state.segments)
        return sum(each.documents for each in state.segments)

    async def _merge_small(self) -> tuple[int, IndexState]:
        """Merge segments of similar size until there are few. Return the last result of `read_state`."""
        while True:
            version, state = await self.read_state()
            chosen = segments_to_merge(state.segments, _MAX_SEGMENTS)
            if not chosen or not await self._merge(chosen):
                return version, state

    async def _merge(self, sources: Sequence[Segment]) -> bool:
        """Merge index segments, dropping deleted messages. Return False if another server was first."""
        return await self._merger.merge(sources, self._existing, partial(self._replace, sources))

    async def _existing(self, ids: Iterable[str]) -> set[str]:
        """Return the subset of message ids that are still in the mailbox."""
        existing: set[str] = set()
        for part in chunks(await paced_sorted(self.environment, ids), 2 * SINGLE_LOOKUPS):
            existing.update(await find_places(self.mailbox, set(part)))
            # Look up the others one by one, because a scan can miss messages that were just moved.
            for missing in chunks(set(part) - existing, SINGLE_LOOKUPS):
                existing.update(await find_places(self.mailbox, set(missing)))
        return existing

    @retry_on_conflict
    async def _replace(self, old: Sequence[Segment], merged: Merged) -> bool:
        """Swap old index segments for their merged one. Return False if another server merged them."""
        version, state = await self.read_state()
        others = [each for each in state.segments if each not in old]
        if len(others) + len(old) != len(state.segments):
            return False
        id_, count, has_more = msgspec.structs.astuple(merged.segment)
        new = [DatedSegment(id_, count, has_more, merged.documents[0][0])] if count else []
        await merged.writer.publish(
            *_put_state(version, IndexState([*others, *new], state.folders))
        )
        return True


def in_batches[T](messages: Iterable[T], size_of: Callable[[T], int]) -> Iterator[list[T]]:
    """Divide messages into groups that can be read and held in memory at the same time."""
    batch: list[T] = []
    total = 0
    for each in messages:
        size = size_of(each)
        if len(batch) == _CONCURRENT_READS or (batch and total + size > _CONCURRENT_BYTES):
            yield batch
            batch, total = [], 0
        batch.append(each)
        total += size
    if batch:
        yield batch


def document_of(entry: Entry) -> Document:
    return int(entry.date), entry.id


def _has_garbage(state: IndexState, folders: Sequence[FolderStatus]) -> bool:
    messages = sum(each.messages for each in folders)
    return sum(each.documents for each in state.segments) > messages * _MAX_GARBAGE + 100


def _new_documents(entries: Iterable[Entry], known: Set[str]) -> dict[Document, list[Entry]]:
    """Group the mailbox entries that still need indexing by message, keyed by their index document.

    `known` has the `id_term` of the indexed ones.
    """
    known_ids = {each.removeprefix("id:").split()[0] for each in known}
    by_id: dict[str, list[Entry]] = defaultdict(list)
    for entry in entries:
        if entry.id not in known_ids or (
            entry.return_path is not None and id_term(entry) not in known
        ):
            by_id[entry.id].append(entry)
    return {
        (ONLY_PATH, id_) if id_ in known_ids else document_of(copies[0]): copies
        for id_, copies in by_id.items()
    }


def _terms(document: Document, copies: Sequence[Entry], message: bytes) -> set[str]:
    first = path_terms(copies[0]) if document[0] == ONLY_PATH else terms_of(copies[0], message)
    first.update(*map(path_terms, copies[1:]))
    return first


def _encode(segment: Segment, postings: Postings) -> list[SegmentCell]:
    cells, filters = encode_terms(segment.id, postings), FilterEncoder(segment)
    if not filters.is_wanted:
        return cells
    filters.add(cells)
    return cells + filters.cells()


def _progress(state: IndexState, status: FolderStatus) -> Progress:
    """Return the UID range of a folder that is in the search index, or an empty range to start from."""
    folder = status.folder
    known = state.folders.get(folder.id)
    if known is None and state.folders:
        return Progress(folder.created, 1, 0)  # All messages of a new folder are new.
    if known is None or known.created != folder.created or known.last > status.last_uid:
        return Progress(folder.created, status.last_uid + 1, status.last_uid)
    return known


def _put_state(version: int, state: IndexState) -> tuple[IfVersion, PutCell]:
    return STATE.if_version(version), STATE.put(msgspec.structs.replace(state, format=_FORMAT))
