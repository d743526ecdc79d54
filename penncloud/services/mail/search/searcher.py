"""Runs a search query against a user's mailbox.

The index tells which messages may match. Of those, the newest are examined until a page is full: first their
folders and flags, then their entries, and only if necessary their texts.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections import defaultdict
from collections.abc import (
    AsyncGenerator,
    AsyncIterator,
    Callable,
    Collection,
    Iterable,
    Mapping,
    Sequence,
)
from contextlib import aclosing, suppress
from functools import partial
from itertools import chain, takewhile
from math import isqrt
from typing import Final

from attrs import define, evolve, field, frozen

from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.awaiting import next_or_none
from penncloud.platform.scheduling.long_work import Pace
from penncloud.services.base.concurrency import both, gather, retry_on_conflict
from penncloud.services.base.rights import Read
from penncloud.services.base.text_index.query import BadQuery
from penncloud.services.base.text_index.segments import (
    Document,
    Segment,
    TermRange,
    decode_numbers,
    encoded_terms,
    only,
)
from penncloud.services.formats.folding import fold
from penncloud.services.mail.mailbox.cells import ANSWERED, Entry
from penncloud.services.mail.mailbox.folder_labels import folder_label
from penncloud.services.mail.mailbox.folders import DRAFTS, JUNK, SEPARATOR, TRASH
from penncloud.services.mail.mailbox.listings import read_listings
from penncloud.services.mail.mailbox.mailbox import FolderStatus, Mailbox, MailboxMessage
from penncloud.services.mail.mailbox.row import INDEXING
from penncloud.services.mail.mailbox.uid_arrays import contains
from penncloud.services.mail.mailbox.views import label_view, uids_in
from penncloud.services.mail.search.attachment_texts import ATTACHMENT_TEXTS
from penncloud.services.mail.search.conditions import (
    AnyOf,
    Condition,
    Contains,
    Everything,
    Facts,
    Hits,
    Indexed,
    InFolder,
    InState,
    Lookup,
    combine,
    evaluate,
    lookup_of,
    required,
    simple_conditions,
    with_labels,
)
from penncloud.services.mail.search.index import (
    DatedSegment,
    MailIndex,
    Snapshot,
    document_of,
    in_batches,
)
from penncloud.services.mail.search.places import find_places
from penncloud.services.mail.search.query import Query
from penncloud.services.mail.search.terms import HAS_MORE, ONLY_PATH
from penncloud.services.mail.search.texts import BODY, read_texts
from penncloud.services.mail.search.unread_attachments import (
    ATTACHMENT_STATES,
    with_unread_attachments,
)
from penncloud.store.table import Conflict

# If so few messages have the right folder and flags, only they are examined.
_FEW: Final = 500

# Sorted UIDs of a folder by state.
_FolderFlags = Mapping[str, Sequence[int]]
# The newest segments with about so many messages are read first, and so many bytes of a segment's numbers
# are decoded first. Each further step is so many times as large.
_FIRST_DOCUMENTS: Final = 1000
_FIRST_NUMBER_BYTES: Final = 2000
_GROWTH: Final = 8
_MAX_BATCH: Final = 3200
# Up to this many candidates and entries are examined directly, which is faster than using a thread.
_MAX_DIRECT: Final = 12
# A page ends early when so many messages or bytes have been read for it.
_MAX_READ_MESSAGES: Final = 3000
_MAX_READ_BYTES: Final = 256 * 1024 * 1024

_ALL_FOLDERS: Final = ("anywhere", "all")
_OTHER_NAMES: Final = {"spam": JUNK, "bin": TRASH, "draft": DRAFTS}


@frozen
class SearchResult:
    """The newest messages that were found. `next` is the position of the next page, or None at the end.

    `is_complete` is false while some messages or attachments are not in the index yet. `is_interrupted`:
    the page is not full, because too many messages had to be read.
    """

    messages: list[MailboxMessage]
    next: Document | None
    is_complete: bool
    is_interrupted: bool = False


class MailSearch:
    """Searches in one user's mailbox."""

    def __init__(self, mailbox: Mailbox[Read]) -> None:
        self._environment = mailbox.environment
        self._mailbox = mailbox
        self._index = MailIndex(mailbox)

    async def search(
        self,
        query: Query,
        *,
        before: Document | None = None,
        limit: int = 50,
        known: Snapshot | None = None,
    ) -> SearchResult:
        """Return the newest matching messages. `before` is `SearchResult.next` of the previous page.

        Messages in Junk and Trash are only found with `in:`. `known` is a current snapshot of the index.
        Raises BadQuery.
        """
        known = known or await self._index.snapshot()
        if known.is_complete:
            with suppress(Conflict):
                return await self._search(known, query.condition, before, limit, is_complete=True)
        is_complete = await self._index.catch_up(known)

        @retry_on_conflict
        async def search_again() -> SearchResult:
            snapshot = await self._index.snapshot()
            return await self._search(snapshot, query.condition, before, limit, is_complete)

        return await search_again()

    async def _search(
        self,
        known: Snapshot,
        condition: Condition,
        before: Document | None,
        limit: int,
        is_complete: bool,
    ) -> SearchResult:
        """Find a page of results in an index snapshot. Raises Conflict if segments were merged meanwhile."""
        state, folders = known.state, known.folders
        flags: Mapping[str, _FolderFlags] = {}
        condition = with_labels(condition, partial(_label_or_folder, known))
        if states := {x.state for x, _ in simple_conditions(condition) if isinstance(x, InState)}:
            flags = await _read_flags(self._mailbox, folders, states)
        selection = _select(condition, folders, flags)
        page = _Page(condition, selection, limit)
        batch: list[_Candidate] = []
        batch_size = limit + 1
        async with aclosing(self._newest_first(state.segments, page)) as candidates:
            async for each in candidates:
                if before is None or each.document < before:
                    batch.append(each)
                if len(batch) == batch_size:
                    await self._examine(batch, page)
                    batch, batch_size = [], min(batch_size * 4, _MAX_BATCH)
                    if page.next is not None:
                        break
        await self._examine(batch, page)
        if state.segments:
            await self._index.check_not_merged(state)
        if page.lacks_attachments:
            is_complete = False
            await self._mailbox.row.jobs.report_change(INDEXING, self._mailbox.name)
        is_interrupted = page.next is not None and len(page.messages) < limit
        return SearchResult(page.messages, page.next, is_complete, is_interrupted)

    # -- the index -------------------------------------------------------------------------------

    async def _look_up(self, segments: Sequence[Segment], page: _Page) -> list[_Matches]:
        """Look a search condition up in each index segment, and return the first candidate messages."""
        condition = page.condition
        lookups = {
            each: lookup_of(each)
            for each, _ in simple_conditions(condition)
            if isinstance(each, Indexed)
        }
        ranges = {each for lookup in lookups.values() for each in chain(*lookup.groups)}
        has_words = any(isinstance(each, Contains) for each in lookups)
        with_more = {*ranges, only(HAS_MORE)} if has_words else ranges
        has_body = any(isinstance(each, Contains) and BODY in each.fields for each in lookups)
        read = self._index.segments.read_ranges
        blocks, page.lacks_attachments = await both(
            gather(read(each, with_more if each.has_more else ranges) for each in segments),
            self._lacks_attachments(segments if has_body else (), page),
        )
        matches = map(partial(_first_matches, condition, lookups), segments, blocks, strict=False)
        return await self._environment.run_in_thread(lambda: list(matches))

    async def _lacks_attachments(self, segments: Sequence[Segment], page: _Page) -> bool:
        """Return whether these segments, or those of the page so far, lack the words of attachments."""
        if page.lacks_attachments:
            return True
        read = self._index.segments.read_terms
        blocks = await gather(read(each, ATTACHMENT_STATES) for each in segments)
        return any(map(with_unread_attachments, blocks))

    async def _newest_first(
        self, segments: Sequence[DatedSegment], page: _Page
    ) -> AsyncGenerator[_Candidate]:
        """Yield the messages that may match."""
        condition, pace = page.condition, Pace(self._environment)
        needs_index = any(isinstance(each, Indexed) for each, _ in simple_conditions(condition))
        # With this many, reading them takes as long as finding a page of them among all messages.
        balance = 0 if needs_index else isqrt(page.limit * sum(each.documents for each in segments))
        few = await self._few(condition, page.selection, max(_FEW, balance))
        if few is not None and not (few and needs_index):
            for document in sorted(few.values(), reverse=True):
                yield _Candidate(document, 0, {})
            return
        waiting = sorted(segments, key=lambda each: each.newest)
        newest: dict[AsyncIterator[_Candidate], _Candidate] = {}
        documents = _FIRST_DOCUMENTS
        while waiting or newest:
            await pace.step()
            if waiting and all(each.document[0] <= waiting[-1].newest for each in newest.values()):
                matches = await self._look_up(_take_last(waiting, documents), page)
                documents = _GROWTH * max(documents, matches[0].segment.documents)
                streams = [self._candidates(each) for each in matches]
                firsts = zip(streams, await gather(map(next_or_none, streams)), strict=True)
                newest.update((stream, first) for stream, first in firsts if first)
                continue
            stream = max(newest, key=lambda each: newest[each].document)
            date, id_ = newest[stream].document
            if date != ONLY_PATH and (few is None or id_ in few):
                yield newest[stream]
            try:
                newest[stream] = await anext(stream)
            except StopAsyncIteration:
                del newest[stream]

    async def _candidates(self, matches: _Matches) -> AsyncIterator[_Candidate]:
        while True:
            found = self._index.segments.documents(matches.segment, matches.numbers)
            async for number, document in found:
                yield _Candidate(document, number, matches.hits)
            if matches.find_more is None:
                return
            matches = await self._environment.run_in_thread(matches.find_more)

    # -- the mailbox -----------------------------------------------------------------------------

    async def _few(
        self, condition: Condition, selection: _Selection, at_most: int
    ) -> dict[str, Document] | None:
        """If the search is limited to a small folder or flag, return those few messages by id; else None."""
        mailbox = self._mailbox
        for each in required(condition):
            if isinstance(each, InState):
                uids = {id_: selection.flags[id_][each.state] for id_ in selection.searched}
                if sum(map(len, uids.values())) <= at_most:
                    return _by_id(found.entry for found in await self._read_entries(uids))
            elif isinstance(each, InFolder):
                folders = selection.named[each.name]
                if sum(status.messages for status in folders.values()) <= at_most:
                    return _by_id(
                        [entry for id_ in folders async for _, entry in mailbox.entries(id_)]
                    )
        return None

    async def _examine(self, batch: Sequence[_Candidate], page: _Page) -> None:
        """Evaluate a batch of candidates, and add the matches to a result page until it is full."""
        if not batch:
            return
        ids = {each.document[1] for each in batch}
        places = await find_places(self._mailbox, ids)
        uids: dict[str, list[int]] = defaultdict(list)
        for each in batch:
            each.copies = page.selection.copies(each, places.get(each.document[1], ()))
            for (folder_id, uid), facts in each.copies.items():
                if evaluate(page.condition, facts) is not False:
                    uids[folder_id].append(uid)
        messages = {(each.folder, each.uid): each for each in await self._read_entries(uids)}
        run_in_thread = self._environment.run_in_thread
        if len(batch) + len(messages) <= _MAX_DIRECT:
            _add_entries(page.condition, batch, messages)
        else:
            await run_in_thread(_add_entries, page.condition, batch, messages)
        unread = in_batches([each for each in batch if not each.is_decided], _Candidate.size)
        for each in batch:
            if not each.is_decided:
                if page.is_exhausted:
                    page.next = page.examined
                    return
                part = next(unread)
                contents = await gather(self._index.read(other.document[1]) for other in part)
                attached = await gather(map(self._attachment_text, part))
                await run_in_thread(_add_texts, page.condition, part, contents, attached)
                page.read_messages += len(part)
                page.read_bytes += sum(map(len, contents))
            if each.message is not None:
                if len(page.messages) == page.limit:
                    page.next = page.examined
                    return
                page.messages.append(each.message)
            page.examined = each.document

    async def _attachment_text(self, candidate: _Candidate) -> str:
        if not any(each.entry.has_attachments for each in candidate.entries.values()):
            return ""
        return await self._index.row.get(ATTACHMENT_TEXTS[candidate.document[1]]) or ""

    async def _read_entries(self, uids: Mapping[str, Collection[int]]) -> list[MailboxMessage]:
        return [
            MailboxMessage(folder_id, known.uid, entry, known.flags)
            for folder_id, selected in uids.items()
            async for known, entry in self._mailbox.messages(folder_id, selected)
        ]


# Id of a folder, and UID.
_Place = tuple[str, int]


@frozen
class _Matches:
    """The messages of one index segment that may match a search, with the index hits for each condition."""

    segment: Segment
    numbers: Sequence[int]
    hits: Mapping[Indexed, Hits]
    find_more: Callable[[], _Matches] | None  # if older messages are left


@define
class _Candidate:
    """A message that the index suggests for a search, and that is still to be checked against the query.

    Once it `is_decided`, `message` is a copy that matches, or None.
    """

    document: Document
    number: int
    hits: Mapping[Indexed, Hits]
    copies: Mapping[_Place, Facts] = field(factory=dict)
    entries: dict[_Place, MailboxMessage] = field(factory=dict)
    is_decided: bool = False
    message: MailboxMessage | None = None

    def decide(self, condition: Condition) -> None:
        results = {place: evaluate(condition, self.copies[place]) for place in self.entries}
        self.message = next((self.entries[place] for place in results if results[place]), None)
        self.is_decided = self.message is not None or None not in results.values()

    def size(self) -> int:
        return max(each.entry.size for each in self.entries.values())


@frozen
class _Selection:
    """The scope of a search: the folders to look in, and the folder and flag data that its conditions need.

    `named` has the folders of each `InFolder`, and `preferred` those that the search asks for.
    """

    searched: Collection[str]
    preferred: Collection[str]
    named: Mapping[str, Mapping[str, FolderStatus]]
    flags: Mapping[str, _FolderFlags]

    def copies(self, candidate: _Candidate, places: Sequence[_Place]) -> dict[_Place, Facts]:
        """Return the `Facts` of each copy of a message. The first copy that matches is shown."""
        places = [each for each in places if each[0] in self.searched]
        names = [name for name, ids in self.named.items() if any(id_ in ids for id_, _ in places)]
        found = {}
        for folder_id, uid in sorted(places, key=lambda each: each[0] not in self.preferred):
            uids = self.flags[folder_id] if self.flags else {}
            states = [state for state in uids if contains(uids[state], uid)]
            found[folder_id, uid] = Facts(candidate.number, candidate.hits, names, states)
        return found


@define
class _Page:
    """A page of search results that is being filled. It is complete once the cursor `next` is set."""

    condition: Condition
    selection: _Selection
    limit: int
    messages: list[MailboxMessage] = field(factory=list)
    examined: Document | None = None  # the oldest message so far
    next: Document | None = None
    read_messages: int = 0
    read_bytes: int = 0
    lacks_attachments: bool = False

    @property
    def is_exhausted(self) -> bool:
        return self.read_messages >= _MAX_READ_MESSAGES or self.read_bytes >= _MAX_READ_BYTES


def _take_last(segments: list[DatedSegment], documents: int) -> list[Segment]:
    """Pop and return segments from the end of the list: at least one, and more up to `documents` in total."""
    taken: list[Segment] = [segments.pop()]
    while segments and sum(each.documents for each in (*taken, segments[-1])) <= documents:
        taken.append(segments.pop())
    return taken


def _first_matches(
    condition: Condition,
    lookups: Mapping[Indexed, Lookup],
    segment: Segment,
    blocks: Mapping[TermRange, list[bytes]],
) -> _Matches:
    encoded = {
        terms: [bytes(value) for _, value in encoded_terms(each, terms)]
        for terms, each in blocks.items()
    }
    size = sum(map(len, chain(*encoded.values())))
    stop = 1 + segment.documents * _FIRST_NUMBER_BYTES // max(1, size)
    return _match(condition, lookups, segment, encoded, range(max(stop, _FIRST_DOCUMENTS)))


def _match(
    condition: Condition,
    lookups: Mapping[Indexed, Lookup],
    segment: Segment,
    encoded: Mapping[TermRange, list[bytes]],
    part: range,
) -> _Matches:
    """Evaluate a search condition on the index data for one range of a segment's document numbers."""
    stop = min(part.stop, segment.documents)
    numbers = {
        terms: set(chain.from_iterable(takewhile(stop.__gt__, decode_numbers(x)) for x in values))
        for terms, values in encoded.items()
    }
    hits = {}
    for each, lookup in lookups.items():
        groups = [set[int]().union(*(numbers[terms] for terms in group)) for group in lookup.groups]
        found = set.intersection(*groups)
        incomplete = numbers.get(only(HAS_MORE), set()) if isinstance(each, Contains) else set()
        hits[each] = Hits(found if lookup.is_exact else set(), found | incomplete)
    everything = Everything(stop)
    possible = combine(condition, hits, everything).possible
    ordered: Sequence[int] = range(stop) if possible is everything else sorted(possible)
    more = partial(_match, condition, lookups, segment, encoded, range(stop, _GROWTH * stop))
    new = ordered[bisect_left(ordered, part.start) :]
    return _Matches(segment, new, hits, more if stop < segment.documents else None)


def _by_id(entries: Iterable[Entry]) -> dict[str, Document]:
    return {each.id: document_of(each) for each in entries}


def _add_entries(
    condition: Condition, batch: Sequence[_Candidate], messages: Mapping[_Place, MailboxMessage]
) -> None:
    for each in batch:
        for place, facts in each.copies.items():
            if place in messages:
                each.entries[place], facts.entry = messages[place], messages[place].entry
        each.decide(condition)


def _add_texts(
    condition: Condition,
    batch: Sequence[_Candidate],
    contents: Sequence[bytes],
    attached: Sequence[str],
) -> None:
    for each, content, text in zip(batch, contents, attached, strict=True):
        texts = read_texts(content)
        texts = evolve(texts, bodies=[*texts.bodies, *text.splitlines()])
        for facts in each.copies.values():
            facts.texts = texts
        each.decide(condition)
        each.copies = {}  # frees the texts


def _select(
    condition: Condition, folders: Sequence[FolderStatus], flags: Mapping[str, _FolderFlags]
) -> _Selection:
    """Choose the folders to search. Junk and Trash count only if the query names them. Raises BadQuery."""
    named: dict[str, Mapping[str, FolderStatus]] = {}
    preferred: set[str] = set()
    for each, is_met in simple_conditions(condition):
        if isinstance(each, InFolder):
            named[each.name] = {status.folder.id: status for status in _named(each.name, folders)}
            preferred.update(named[each.name] if is_met else ())
    searched = ({each.folder.id for each in folders} - {JUNK, TRASH}) | preferred
    return _Selection(searched, preferred, named, flags)


def _label_or_folder(known: Snapshot, name: str) -> Condition:
    """Return the condition for `label:name`. Imports make folders of Gmail's labels, so both count."""
    found: list[Condition] = [
        InState(label_view(each.keyword))
        for each in known.labels
        if each.is_named(name) or _label(each.title) == _label(name)
    ] or [InState(label_view(x.keyword)) for x in known.labels if x.keyword == name.lower()]
    with suppress(BadQuery):
        _named(name, known.folders)
        found.append(InFolder(name))
    if not found:
        raise BadQuery(tr("There is no folder or label “{name}”.", name=name))
    return found[0] if len(found) == 1 else AnyOf(tuple(found))


def _named(name: str, folders: Sequence[FolderStatus]) -> list[FolderStatus]:
    """Return the folders for `in:name` and those below them. Raises BadQuery."""
    wanted = _label(name)
    paths = [each.folder.name for each in folders]
    # A folder of the user can have the name under which a standard folder is shown.
    translated = [
        each.folder.name
        for each in folders
        if (label := folder_label(each.folder)) != each.folder.name and _label(label) == wanted
    ]
    found = (
        [path for path in paths if path.casefold() == name.casefold()] + translated
        or [path for path in paths if _label(path) == wanted]
        or [
            each.folder.name
            for each in folders
            if each.folder.id == _OTHER_NAMES.get(wanted, name) or wanted in _ALL_FOLDERS
        ]
        or [path for path in paths if _label(path.rpartition(SEPARATOR)[2]) == wanted]
    )
    if not found:
        raise BadQuery(tr("There is no folder “{name}”.", name=name))
    prefixes = tuple(path + SEPARATOR for path in found)
    return [each for each in folders if (each.folder.name + SEPARATOR).startswith(prefixes)]


def _label(name: str) -> str:
    """Return the name of a folder with hyphens for spaces and slashes, as Gmail writes labels."""
    return re.sub(r"[\s/-]+", "-", fold(name))


async def _read_flags(
    mailbox: Mailbox[Read], folders: Sequence[FolderStatus], states: Collection[str]
) -> Mapping[str, _FolderFlags]:
    """Return, for each folder, the UIDs of the messages in each searched state, such as unread.

    A state is "answered" or the id of a view.
    """
    return {
        folder_id: {
            state: listing.with_flag(ANSWERED)
            if state == "answered"
            else await uids_in(mailbox.environment, state, listing, with_deleted=state != "unread")
            for state in states
        }
        for folder_id, listing in (await read_listings(mailbox, folders)).items()
    }
