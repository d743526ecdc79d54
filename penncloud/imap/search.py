"""SEARCH: keys and their evaluation.

Reading flags is cheap, reading the list of a mailbox takes longer, and reading messages much longer. So a
key is evaluated with what is known about a message: it returns None if more has to be read to decide. If
many messages would have to be read, the search index tells which of them contain a text.

Only the messages in the scope of the keys are evaluated, see `search_scope`.
"""

from __future__ import annotations

import operator
import re
from calendar import timegm
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Iterator, Sequence
from datetime import UTC, date, datetime
from typing import Final

from attrs import define, evolve, field, frozen

from penncloud.imap.connection import ConnectionLost
from penncloud.imap.fetch import MessageReader, message_size
from penncloud.imap.search_scope import (
    EVERYTHING,
    ChangedAfter,
    InAll,
    InAny,
    InField,
    InRanges,
    Narrowing,
    Received,
    Scope,
    WithFlag,
)
from penncloud.imap.selected import SelectedFolder
from penncloud.imap.syntax import MAX_DEPTH, Arguments, BadCommand, Ranges, Refused, is_in_ranges
from penncloud.platform.environment import Environment
from penncloud.services.base.concurrency import gather
from penncloud.services.base.folding import fold
from penncloud.services.mail import mime
from penncloud.services.mail.bodies import NoSuchMessage
from penncloud.services.mail.headers import MAX_HEADER_BYTES, Headers, parse_headers
from penncloud.services.mail.mailbox_cells import MAX_MS, Entry, added_fields
from penncloud.services.mail.mailbox_reader import MessageFlags, batches
from penncloud.services.mail.search.conditions import all_true, any_true
from penncloud.services.mail.search.dates import sent_day
from penncloud.services.mail.search.index import MailIndex, in_batches
from penncloud.services.mail.search.substrings import IndexedMessages, Text, find_texts
from penncloud.services.mail.search.texts import (
    MessageTexts,
    field_values,
    header_lines,
    is_indexed_whole,
    listed_headers,
    read_texts,
)
from penncloud.services.mail.summary import LISTED_FIELDS

# Keys in one command, without OR.
_MAX_KEYS: Final = 1000
# Keys BODY and TEXT, each of which is compared with all words of the index, and with whole messages.
_MAX_TEXTS: Final = 100
# Messages whose entries are held at the same time.
_BATCH: Final = 1000
# In smaller folders, reading all messages is faster than reading the index.
_MAX_WITHOUT_INDEX: Final = 50

_DAY_S: Final = 86_400
_MAX_DATE_CHARS: Final = 200
_ADDRESS_FIELDS: Final = ("from", "to", "cc", "bcc")
_SPACES: Final = re.compile(r"\s+")
_COMPARISONS: Final[dict[str, Callable[[date, date], bool]]] = {
    "BEFORE": operator.lt,
    "ON": operator.eq,
    "SINCE": operator.ge,
}
_FLAG_KEYS: Final = {
    "ANSWERED": "\\Answered",
    "DELETED": "\\Deleted",
    "DRAFT": "\\Draft",
    "FLAGGED": "\\Flagged",
    "SEEN": "\\Seen",
}


@define
class Candidate:
    """A message that may match, with the data read so far. `listed` are the fields in its entry."""

    number: int
    flags: MessageFlags
    entry: Entry | None = None
    indexed: IndexedMessages | None = None
    listed: Headers | None = None
    headers: Headers | None = None
    texts: MessageTexts | None = None
    # Decoded values that several keys may need, during one evaluation.
    decoded: dict[tuple[str, str], Collection[str]] = field(factory=dict)

    def once(self, kind: str, name: str, decode: Callable[[], Iterable[str]]) -> Collection[str]:
        """Return the result of `decode`, which is called only for the first key that needs it."""
        if (kind, name) not in self.decoded:
            self.decoded[kind, name] = set(decode())
        return self.decoded[kind, name]

    def headers_with(self, name: str) -> Headers | None:
        """Return a header section with all fields of this name, or None if it has to be read."""
        if self.headers is not None or self.entry is None or name not in LISTED_FIELDS:
            return self.headers
        self.listed = self.listed or listed_headers(self.entry)
        return self.listed


@frozen
class Key:
    """Tells whether a message matches, or None if more has to be read. All that match are in `scope`."""

    matches: Callable[[Candidate], bool | None]
    scope: Scope = EVERYTHING


@frozen
class Search:
    """The keys of a SEARCH command, and the texts that they look for, see `IndexedMessages`.

    `field_texts` are those in header fields that entries do not have.
    """

    key: Key
    texts: Sequence[Text]
    field_texts: Sequence[Text]
    has_modseq: bool  # RFC 7162, 3.1.6


def parse_search(arguments: Arguments, selected: SelectedFolder) -> Search:
    """Read the keys of a SEARCH command, up to its end. Raises BadCommand, Refused."""
    parser = _Parser(arguments, selected)
    return Search(
        parser.all_keys(), parser.texts, parser.field_texts[:_MAX_TEXTS], parser.has_modseq
    )


@define
class _Parser:
    _arguments: Arguments
    _selected: SelectedFolder
    texts: list[Text] = field(factory=list, init=False)
    field_texts: list[Text] = field(factory=list, init=False)
    has_modseq: bool = field(default=False, init=False)
    _count: int = field(default=0, init=False)
    _depth: int = field(default=0, init=False)

    def all_keys(self) -> Key:
        keys = [self._key()]
        while self._arguments.skip_spaces() and not self._arguments.is_at_end:
            keys.append(self._key())
        self._arguments.end()
        return _all(keys)

    def _key(self) -> Key:
        self._count += 1
        self._depth += 1
        if self._count > _MAX_KEYS or self._depth > MAX_DEPTH:
            raise BadCommand(
                f"the search is too complex: at most {_MAX_KEYS} keys, {MAX_DEPTH} in each other"
            )
        try:
            return self._read_key()
        finally:
            self._depth -= 1

    def _read_key(self) -> Key:
        arguments = self._arguments
        if arguments.peek(b"("):
            keys = arguments.items(self._key)
            if not keys:
                raise BadCommand("missing search key")
            return _all(keys)
        if arguments.has_message_set():
            return self._is_in_set(are_uids=False)
        name = arguments.keyword()
        if name in _FLAG_KEYS:
            return _has_flag(_FLAG_KEYS[name], True)
        if name.startswith("UN") and name[2:] in _FLAG_KEYS:
            return _has_flag(_FLAG_KEYS[name[2:]], False)
        match name:
            case "ALL":
                return _all([])
            case "RECENT":
                return self._is_recent()
            case "NEW":
                return _all([self._is_recent(), _has_flag("\\Seen", False)])
            case "OLD":
                return _not(self._is_recent())
        arguments.space()
        return self._key_with_argument(name)

    def _is_recent(self) -> Key:
        return _is_in(self._selected.recent)

    def _is_in_set(self, *, are_uids: bool) -> Key:
        return _is_in(self._selected.uid_ranges(self._arguments.message_set(), are_uids=are_uids))

    def _key_with_argument(self, name: str) -> Key:
        arguments = self._arguments
        match name:
            case "NOT":
                return _not(self._key())
            case "OR":
                return _any(self._alternatives())
            case "UID":
                return self._is_in_set(are_uids=True)
            case "KEYWORD" | "UNKEYWORD":
                return _has_flag(arguments.flag(), name == "KEYWORD")
            case "MODSEQ":
                if not arguments.has_number():
                    arguments.string()  # the name of a flag, whose changes are not counted separately
                    arguments.space()
                    if arguments.keyword() not in ("PRIV", "SHARED", "ALL"):
                        raise BadCommand("expected priv, shared or all")  # RFC 7162, 3.1.5
                    arguments.space()
                modseq, self.has_modseq = arguments.number(), True
                return Key(
                    lambda each: each.flags.modseq >= modseq, ChangedAfter(max(0, modseq - 1))
                )
            case "LARGER" | "SMALLER":
                size = arguments.number()
                return _with_entry(
                    lambda entry: (
                        (message_size(entry) > size)
                        if name == "LARGER"
                        else (message_size(entry) < size)
                    )
                )
        return self._text_key(name)

    def _alternatives(self) -> list[Key]:
        """Read the keys of OR and of each OR in them. Clients nest hundreds, so this does not recurse."""
        keys: list[Key] = []
        missing = 2
        while True:
            if self._arguments.skip(b"OR "):
                self._arguments.skip_spaces()
                missing += 1
                continue
            keys.append(self._key())
            if len(keys) == missing:
                return keys
            self._arguments.space()

    def _text_key(self, name: str) -> Key:
        arguments = self._arguments
        match name:
            case "BEFORE" | "ON" | "SINCE":
                return _received(name, arguments.date().date())
            case "SENTBEFORE" | "SENTON" | "SENTSINCE":
                return _sent(_COMPARISONS[name.removeprefix("SENT")], arguments.date().date())
            case "SUBJECT" | "FROM" | "TO" | "CC" | "BCC":
                return self._field_key(name.lower(), arguments.text())
            case "HEADER":
                field_name = arguments.text().lower()
                arguments.space()
                return self._field_key(field_name, arguments.text())
            case "BODY" | "TEXT":
                text = fold(arguments.text().replace("\r\n", "\n"))
                if not text:
                    return _all([])
                if len(self.texts) == _MAX_TEXTS:
                    raise Refused(
                        f"[LIMIT] A search can have at most {_MAX_TEXTS} keys BODY and TEXT"
                    )
                self.texts.append((text, name == "TEXT"))
                return _contains(text, in_headers=name == "TEXT")
        raise BadCommand(f"unknown search key {name[:50]!r}")

    def _field_key(self, name: str, text: str) -> Key:
        wanted = _SPACES.sub(" ", fold(text))
        # Addresses also match without their comments and quotes, which changes the words.
        if name in _ADDRESS_FIELDS or not is_indexed_whole(name):
            return Key(_has_text(name, wanted, None))
        if name in LISTED_FIELDS:
            return Key(_has_text(name, wanted, None), InField(wanted))
        # The index also has the names of fields.
        words = f"{name}: {wanted}"
        self.field_texts.append((words, True))
        return Key(_has_text(name, wanted, words), InField(wanted or f" {name}:"))


def _all(keys: Sequence[Key]) -> Key:
    if len(keys) == 1:
        return keys[0]
    scope = InAll([key.scope for key in keys])
    return Key(lambda each: all_true(key.matches(each) for key in keys), scope)


def _any(keys: Sequence[Key]) -> Key:
    scope = InAny([key.scope for key in keys])
    return Key(lambda each: any_true(key.matches(each) for key in keys), scope)


def _not(key: Key) -> Key:
    def matches(candidate: Candidate) -> bool | None:
        result = key.matches(candidate)
        return None if result is None else not result

    if isinstance(key.scope, WithFlag):
        return Key(matches, WithFlag(key.scope.flag, not key.scope.is_set))
    return Key(matches)


def _is_in(uids: Ranges) -> Key:
    return Key(lambda each: is_in_ranges(each.flags.uid, uids), InRanges(uids))


def _has_flag(flag: str, expected: bool) -> Key:
    wanted = flag.lower()

    def matches(candidate: Candidate) -> bool:
        flags = candidate.once("flags", "", lambda: map(str.lower, candidate.flags.flags))
        return (wanted in flags) == expected

    return Key(matches, WithFlag(wanted, expected))


def _with_entry(test: Callable[[Entry], bool], scope: Scope = EVERYTHING) -> Key:
    return Key(lambda each: None if each.entry is None else test(each.entry), scope)


def _received(name: str, day: date) -> Key:
    compare, midnight_s = _COMPARISONS[name], timegm(day.timetuple())
    # With a second to spare, because dates are rounded.
    start_s = 0 if name == "BEFORE" else midnight_s - 1
    stop_s = {"BEFORE": midnight_s, "ON": midnight_s + _DAY_S, "SINCE": MAX_MS}[name]
    return _with_entry(
        lambda entry: compare(datetime.fromtimestamp(entry.date, UTC).date(), day),
        Received(start_s, stop_s),
    )


def _sent(compare: Callable[[date, date], bool], day: date) -> Key:
    def matches(candidate: Candidate) -> bool | None:
        headers = candidate.headers_with("date")
        if headers is None:
            return None
        # The time and the zone of the field are ignored (RFC 9051, 6.4.4).
        (text,) = candidate.once("date", "", lambda: [fold(headers.text("date"))[:_MAX_DATE_CHARS]])
        sent = sent_day(text)
        return sent is not None and compare(sent, day)

    return Key(matches)


def _has_text(name: str, wanted: str, words: str | None) -> Callable[[Candidate], bool | None]:
    """Return a test for a folded text in a field. An empty text is in each field that exists.

    `words` is one of `Search.field_texts`. The index has all its parts for each message that matches.
    """

    def matches(candidate: Candidate) -> bool | None:
        headers, entry, indexed = candidate.headers_with(name), candidate.entry, candidate.indexed
        if headers is None:
            if words is None or entry is None or indexed is None:
                return None
            found = indexed.contains(candidate.flags.uid, entry.id, words, in_headers=True)
            return False if found is False else None
        values = candidate.once("values", name, lambda: field_values(headers, name))
        if any(wanted in value for value in values):
            return True
        is_address = name in _ADDRESS_FIELDS and not wanted.isalnum()
        return is_address and any(
            wanted in each
            for each in candidate.once("addresses", name, lambda: _addresses(headers, name))
        )

    return matches


def _addresses(headers: Headers, name: str) -> Iterator[str]:
    """Yield the addresses as in the envelope, without quotes and comments (RFC 9051, 6.4.4)."""
    for each in headers.fields:
        if each[0] == name:
            for named in evolve(headers, fields=(each,)).addresses(name):
                yield fold(f"{named.name} <{named.address}>")


def _contains(text: str, *, in_headers: bool) -> Key:
    def matches(candidate: Candidate) -> bool | None:
        entry, texts = candidate.entry, candidate.texts
        if entry is None:
            return None
        if in_headers and any(
            text in each
            for each in candidate.once("added", "", lambda: header_lines(_added_headers(entry)))
        ):
            return True
        if texts is not None:
            return any(text in each for each in texts.bodies) or (
                in_headers
                and any(text in each for each in candidate.once("lines", "", texts.header_lines))
            )
        if candidate.indexed is None:
            return None
        return candidate.indexed.contains(
            candidate.flags.uid, entry.id, text, in_headers=in_headers
        )

    return Key(matches)


def _added_headers(entry: Entry) -> Headers:
    """Return the fields that only this copy of a message has. They are not in the index."""
    return parse_headers(added_fields(entry))[0]


@frozen
class Searcher:
    """Finds messages in the selected folder."""

    _environment: Environment
    _reader: MessageReader
    _index: MailIndex
    _selected: SelectedFolder
    _is_client_gone: Callable[[], bool] = lambda: False

    async def find(self, search: Search) -> AsyncIterator[Candidate]:
        """Yield the messages that match, in their order. Raises ConnectionLost."""
        self._check_client()
        selected, texts = self._selected, [*search.texts, *search.field_texts]
        uids: set[int] | None = None
        if not selected.are_few(selected.uids):
            uids = await Narrowing(self._index, selected).find(search.key.scope)
        indexed: IndexedMessages | None = None
        if texts and len(selected.uids if uids is None else uids) > _MAX_WITHOUT_INDEX:
            indexed = await find_texts(self._index, self._environment, selected.id, texts)
        undecided: list[Candidate] = []
        async for flags in (
            selected.mailbox.flags(selected.id) if uids is None else self._flags(uids)
        ):
            number = self._selected.number_of(flags.uid)
            if number is None:
                continue
            candidate = Candidate(number, flags, indexed=indexed)
            undecided.append(candidate)
            if len(undecided) == _BATCH:
                for each in await self._decide(search, undecided):
                    yield each
                undecided = []
        for each in await self._decide(search, undecided):
            yield each

    async def _flags(self, uids: Iterable[int]) -> AsyncIterator[MessageFlags]:
        for batch in batches(uids, _BATCH):
            for each in await self._selected.mailbox.flags_of(self._selected.id, batch):
                yield each

    async def _decide(self, search: Search, candidates: list[Candidate]) -> list[Candidate]:
        """Return the messages that match, in their order."""
        self._check_client()
        key, run_in_thread = search.key, self._environment.run_in_thread
        found: dict[int, bool | None] = {}
        unknown = await run_in_thread(_evaluate, key, candidates, found)
        if unknown:
            uids = [each.flags.uid for each in unknown]
            messages = self._selected.mailbox.messages(self._selected.id, uids)
            entries = {flags.uid: entry async for flags, entry in messages}
            for each in unknown:
                each.entry = entries.get(each.flags.uid)
            # A message without an entry has been deleted meanwhile.
            existing = [each for each in unknown if each.entry is not None]
            unknown = await run_in_thread(_evaluate, key, existing, found)

        def size_of(candidate: Candidate) -> int:
            assert candidate.entry is not None
            size = candidate.entry.size
            return size if search.texts else min(size, MAX_HEADER_BYTES)

        for batch in in_batches(unknown, size_of):
            self._check_client()
            contents = await gather(self._read(each, size_of(each)) for each in batch)
            await run_in_thread(_evaluate_contents, search, batch, contents, found)
        return [each for each in candidates if found[each.number]]

    def _check_client(self) -> None:
        if self._is_client_gone():
            raise ConnectionLost("nobody waits for the result of the search")

    async def _read(self, candidate: Candidate, size: int) -> bytes:
        """Return the beginning of a message as it is stored, without added fields."""
        assert candidate.entry is not None
        start = len(added_fields(candidate.entry))
        try:
            return await self._reader.read(candidate.entry, start, start + size)
        except NoSuchMessage:
            return b""


def _evaluate(
    key: Key, candidates: Sequence[Candidate], found: dict[int, bool | None]
) -> list[Candidate]:
    """Put the results into `found`. Return the messages of which more has to be read."""
    for each in candidates:
        found[each.number] = key.matches(each)
        each.decoded.clear()
    return [each for each in candidates if found[each.number] is None]


def _evaluate_contents(
    search: Search,
    candidates: Sequence[Candidate],
    contents: Sequence[bytes],
    found: dict[int, bool | None],
) -> None:
    for each, content in zip(candidates, contents, strict=True):
        assert each.entry is not None
        each.texts = read_texts(content) if search.texts else None
        stored = mime.parse(content).headers if each.texts is None else each.texts.headers
        each.headers = evolve(stored, fields=_added_headers(each.entry).fields + stored.fields)
        found[each.number] = search.key.matches(each)
        each.headers = each.texts = None
        each.decoded.clear()
