"""Finds channels by their names, and messages by their words, `in:#channel`, `from:@name` and dates.

Each channel that the user may read now yields candidates, newest first: those of its index, and the changes
that the index does not have yet. The newest of all are read and checked until a page is full.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from typing import Final

from attrs import define, field, frozen

from penncloud.platform.i18n import Listed, message_of, reader_locale, tr
from penncloud.platform.scheduling.long_work import paced
from penncloud.services.base.concurrency import both, gather_limited, retry_on_conflict
from penncloud.services.base.records import CachedReads
from penncloud.services.base.rights import Read
from penncloud.services.base.search_results import Found, Result, ResultKind
from penncloud.services.base.text_index.dates import DATE_FILTERS, BadDate, filtered_period
from penncloud.services.base.text_index.index import State, TextIndex
from penncloud.services.base.text_index.query import BadQuery, SearchQuery, parse_position, snippet
from penncloud.services.base.text_index.segments import Document, TermRange, only
from penncloud.services.chat.access import Access, find_access
from penncloud.services.chat.channels.channels import Channels
from penncloud.services.chat.channels.lists import Lists
from penncloud.services.chat.channels.notifications import mention_labels
from penncloud.services.chat.history import History
from penncloud.services.chat.indexing import (
    INDEXING,
    OUTSIDER,
    Progress,
    author_names,
    author_term,
    channel_index,
    document_of,
    parts_of,
    searched_text,
    typed_text,
)
from penncloud.services.chat.model import (
    BY_NAME,
    DIRECTORY,
    GENERAL_ID,
    GENERAL_NAME,
    Channel,
    Message,
    NoSuchChannel,
    channel_row,
)
from penncloud.services.chat.posting.messages import MAX_CHARACTERS
from penncloud.services.chat.text.markup import plain_text
from penncloud.services.common import Common
from penncloud.services.formats.folding import fold
from penncloud.services.identity.guests.recipients import matching
from penncloud.services.identity.profiles import Person, Persons

CHANNEL: Final = ResultKind("channel", tr("Channels"), "channel")
MESSAGE: Final = ResultKind("message", tr("Chat messages"), "chat")

# Of the channels that the user has not joined, those among this many names are searched.
MAX_CHANNELS: Final = 1000
# A page ends early when this many candidates have been read for it.
MAX_EXAMINED: Final = 2000
# Calls of `History.changes` for one channel.
_MAX_CATCH_UP: Final = 10
_NEWEST: Final = 200
_NAMESAKES: Final = 40
_AT_ONCE: Final = 16

_INCOMPLETE: Final = tr("Chat is still being indexed for search, so older messages may be missing.")
_INTERRUPTED: Final = tr(
    "This search has to read many messages, and has not reached the oldest ones."
)
_TOO_MANY: Final = tr(
    "Some channels that you have not joined were left out. Search them with in:#name."
)


@frozen
class _Wanted:
    """The criteria of a chat search: the query, and the authors to include and to exclude.

    Authors are compared with the result of `author_names`.
    """

    query: SearchQuery
    authors: Collection[str]
    other_authors: Collection[str]

    @property
    def ranges(self) -> list[TermRange]:
        authors = [only(author_term(each)) for each in self.authors]
        return [*self.query.ranges, *(authors if len(authors) == 1 else ())]

    def matches(self, message: Message) -> bool:
        names = author_names(message)
        return (
            not (message.is_deleted or message.copied_from)
            and (not self.authors or not names.isdisjoint(self.authors))
            and names.isdisjoint(self.other_authors)
            and self.query.is_in(searched_text(message))
        )


@frozen
class _ChannelIndex:
    """A channel's index, and the `recent` messages that it lacks. `is_complete`: it lacks no others."""

    channel_id: str
    index: TextIndex
    state: State
    recent: Sequence[Message]
    is_complete: bool


@define
class _Candidates:
    """Merges the index hits of several channels, newest first and without duplicates, down to `oldest_ms`."""

    oldest_ms: float
    is_complete: bool = True
    _heads: list[tuple[Document, AsyncIterator[Document]]] = field(factory=list)
    _known: set[Document] = field(factory=set)

    async def add(self, stream: AsyncIterator[Document]) -> None:
        async for document in stream:
            if document[0] < self.oldest_ms:
                return
            if document not in self._known:
                self._known.add(document)
                self._heads.append((document, stream))
                return

    async def take(self, count: int) -> list[Document]:
        taken: list[Document] = []
        while self._heads and len(taken) < count:
            self._heads.sort()
            document, stream = self._heads.pop()
            taken.append(document)
            await self.add(stream)
        return taken


class ChatSearch:
    """Searches the channels and messages that a user may read. The methods raise Unavailable and BadQuery."""

    def __init__(self, common: Common, channels: Channels, lists: Lists) -> None:
        self._common = common
        self._table = common.table
        self._channels = channels
        self._lists = lists

    async def channels(self, user: str, query: SearchQuery, limit: int) -> Found:
        """Return the channels whose names contain all words, the shortest names first."""
        words = [part for each in query.words for part in fold(each).lstrip("#").split()]
        if query.filters or not words:
            return Found()
        reads = self._common.reads
        [ids] = await reads.map(_read_channel_ids, [reads])
        names = [x for x in ids if all(word in fold(x) for word in words) and not query.excludes(x)]
        results: list[Result] = []
        for name in sorted(names, key=len):
            access = await find_access(self._table, user, ids[name])
            if access is not None and (channel := access.channel).name == name:
                if len(results) == limit:
                    return Found(results, has_more=True)
                place = (
                    tr("Archived")
                    if channel.is_archived
                    else tr("Private")
                    if channel.is_private
                    else ""
                )
                results.append(Result(CHANNEL.name, name, channel.url(), channel.topic, place))
        return Found(results)

    @retry_on_conflict
    async def messages(self, user: str, query: SearchQuery, limit: int, after: str) -> Found:
        """Return the newest matching messages and replies."""
        if not {"in", "from", "-in", "-from", *DATE_FILTERS}.issuperset(query.filters):
            return Found()
        authors, others = (query.filters.get(each, ()) for each in ("from", "-from"))
        channels, note = await self._searched(user, query.filters)
        guests = await self._guests_in(channels.values()) if authors or others else []
        wanted = _Wanted(
            query, await self._names(user, authors, guests), await self._names(user, others, guests)
        )
        start_s, end_s = await self._period(user, query.filters)
        candidates, before = _Candidates(start_s * 1000), parse_position(after)
        if before is None and end_s < math.inf:
            before = int(end_s * 1000), ""
        indexes = await self._common.reads.map(self._read_index, channels)
        await gather_limited(_AT_ONCE, (self._add(candidates, x, wanted, before) for x in indexes))
        found, end = await self._examine(channels, candidates, wanted, limit)
        if end and len(found) < limit:
            note = _INTERRUPTED
        hits = [(channels[parts_of(id_)[0]].channel, message) for (_, id_), message in found]
        environment = self._common.environment
        people = await self._common.people.get_many(
            name
            for channel, message in hits
            for name in (message.author, *message.shown_mentions, *channel.people)
        )
        return Found(
            [_result(*each, user, people, query) async for each in paced(environment, hits)],
            has_more=end is not None,
            next="-".join(map(str, end or ())),
            note=note if candidates.is_complete else _INCOMPLETE,
        )

    async def _period(self, user: str, filters: Mapping[str, Sequence[str]]) -> tuple[float, float]:
        """Return the time range that satisfies all date filters, which mean the same as in mail search."""
        if filters.keys().isdisjoint(DATE_FILTERS):
            return -math.inf, math.inf
        zone = (await self._common.people.get(user)).zone
        try:
            now_s = self._common.environment.now()
            return filtered_period(filters, zone, now_s, reader_locale.get())
        except BadDate as error:
            raise BadQuery(message_of(error)) from error

    async def _guests_in(self, channels: Collection[Access[Read]]) -> list[Person]:
        found = await gather_limited(_AT_ONCE, (self._channels.guests(x.channel) for x in channels))
        people = await self._common.people.get_many(name for each in found for name in each)
        return list(people.values())

    async def _names(
        self, user: str, typed: Sequence[str], guests: Sequence[Person] = ()
    ) -> set[str]:
        """Return the usernames for `me`, `@grace`, addresses and full names; other names are of outsiders."""
        names: set[str] = set()
        for text in typed:
            name = fold(self._common.renamed.parse_accepted(text)) or text
            if text.lower() == "me":
                names.add(user)
            elif text.startswith("@") and await self._common.accounts.exists(name):
                names.add(name)
            else:
                found = (
                    await self._common.people.search(name, _NAMESAKES) if "@" not in name else None
                )
                people = [x.name for x in found.people if not x.is_group] if found else []
                people += [each.name for each in matching(guests, name)] if found else []
                if not people and not await self._common.accounts.exists(name):
                    name = OUTSIDER + name
                names.update([name] if name in people else people or [name])
        return names

    async def _searched(
        self, user: str, filters: Mapping[str, Sequence[str]]
    ) -> tuple[dict[str, Access[Read]], str]:
        """Return the channels to search, by id, and a note for the user if there are too many."""
        if "in" in filters:
            channels, note = await self._chosen(user, filters["in"]), ""
        else:
            named, entries = await both(
                _read_channel_ids(self._common.reads), self._lists.entries(user)
            )
            channels = await self._lists.readable(user, {*named.values(), *entries})
            note = _TOO_MANY if len(named) > MAX_CHANNELS else ""
        left_out = {x.channel.id for x in await self._chosen(user, filters.get("-in", ()))}
        return {x.channel.id: x for x in channels if x.channel.id not in left_out}, note

    async def _chosen(self, user: str, places: Sequence[str]) -> list[Access[Read]]:
        """Return the channels for `#name`, and the conversations with `@name`."""
        channels: list[Access[Read]] = []
        if names := await self._names(user, [each for each in places if each.startswith("@")]):
            own = await self._lists.readable(user, await self._lists.entries(user))
            channels += [each for each in own if not names.isdisjoint(each.channel.people)]
        for place in (each for each in places if not each.startswith("@")):
            try:
                channels.append(await self._channels.open(user, place))
            except NoSuchChannel as error:
                # Without the sign, it can be a folder of mail.
                if place.startswith("#") and place != "#":
                    raise BadQuery(
                        tr("There is no channel {place}, or you are not in it.", place=place)
                    ) from error
        return channels

    async def _read_index(self, channel_id: str) -> _ChannelIndex:
        index = channel_index(self._table, self._common.environment, channel_id)
        state = await index.read_state()
        progress = Progress.of(state)
        history = History(channel_row(self._table, channel_id))
        recent, has_all = await self._not_indexed(history, progress.cursor)
        return _ChannelIndex(channel_id, index, state, recent, has_all and not progress.unread)

    async def _add(
        self,
        candidates: _Candidates,
        known: _ChannelIndex,
        wanted: _Wanted,
        before: Document | None,
    ) -> None:
        if not known.is_complete:
            candidates.is_complete = False
        if known.recent or not known.is_complete:
            await self._common.jobs.report_change(INDEXING, known.channel_id)
        if known.recent:
            matching = [
                document_of(known.channel_id, each)
                async for each in paced(self._common.environment, known.recent)
                if wanted.matches(each)
            ]
            await candidates.add(_newest_first(matching, before))
        if known.state.segments:
            await candidates.add(known.index.find(known.state, wanted.ranges, before))

    async def _not_indexed(self, history: History, cursor: str) -> tuple[list[Message], bool]:
        """Return the messages that are new or changed after a cursor, and whether these are all."""
        messages: list[Message] = []
        for _ in range(_MAX_CATCH_UP):
            changes = await history.changes(cursor)
            messages += [*changes.new, *changes.changed]
            if changes.is_reset:
                break
            if not changes.more:
                return messages, True
            cursor = changes.cursor
        newest = await history.latest(limit=_NEWEST)
        return [*messages, *newest.messages], False

    async def _examine(
        self,
        channels: Mapping[str, Access[Read]],
        candidates: _Candidates,
        wanted: _Wanted,
        limit: int,
    ) -> tuple[list[tuple[Document, Message]], Document | None]:
        """Return a page of the candidates that match, and where the next page begins."""
        found: list[tuple[Document, Message]] = []
        examined, count = 0, limit + 1
        while batch := await candidates.take(count):
            present = await self._read(channels, batch)
            async for each in paced(self._common.environment, batch):
                if each in present and wanted.matches(present[each]):
                    if len(found) == limit:
                        return found, found[-1][0]
                    found.append((each, present[each]))
            examined += len(batch)
            if examined >= MAX_EXAMINED:
                return found, batch[-1]
            count = min(4 * count, MAX_EXAMINED - examined)
        return found, None

    async def _read(
        self, channels: Mapping[str, Access[Read]], documents: Sequence[Document]
    ) -> dict[Document, Message]:
        ids: dict[str, list[str]] = defaultdict(list)
        for channel_id, message_id in (parts_of(id_) for _, id_ in documents):
            ids[channel_id].append(message_id)
        pages = await gather_limited(_AT_ONCE, (channels[x].history.get_many(ids[x]) for x in ids))
        return {
            document_of(channel_id, each): each
            for channel_id, messages in zip(ids, pages, strict=True)
            for each in messages
        }


async def _newest_first(
    documents: Sequence[Document], before: Document | None
) -> AsyncIterator[Document]:
    for each in sorted(documents, reverse=True):
        if before is None or each < before:
            yield each


def _result(
    channel: Channel, message: Message, user: str, people: Persons, query: SearchQuery
) -> Result:
    place = f"#{channel.name}"
    if channel.is_direct:
        others = [people[each].label for each in channel.people if each != user]
        place = (
            tr("Conversation with {names}", names=", ".join(others))
            if others
            else tr("Conversation with yourself")
        )
    text, labels = typed_text(message), mention_labels(message, people)
    author = message.shown_as or people[message.author].label
    return Result(
        kind=MESSAGE.name,
        title=tr("{name} (bot)", name=author) if message.shown_as and message.author else author,
        url=channel.url(message.id),
        # Imported messages can be much longer, and would take too long to format.
        snippet=snippet(plain_text(text, labels) if len(text) <= MAX_CHARACTERS else text, query),
        place=Listed.of((place, tr("Thread")), " · ") if message.thread else place,
        time=message.sent,
    )


async def _read_channel_ids(reads: CachedReads) -> dict[str, str]:
    """Return the ids of the channels by name. The names give no access."""
    named = await DIRECTORY.open(reads.table).take(BY_NAME, MAX_CHANNELS)
    return {GENERAL_NAME: GENERAL_ID} | dict(zip(named.keys(), named.values(), strict=True))
