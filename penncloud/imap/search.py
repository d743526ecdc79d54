"""SEARCH: keys and their evaluation.

Reading flags is cheap, reading the list of a mailbox takes longer, and reading messages much longer. So a
key is evaluated with what is known about a message: it returns None if more has to be read to decide. If
many messages would have to be read, the search index tells which of them contain a text.
"""

from __future__ import annotations

import operator
import re
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Iterator, Sequence
from datetime import UTC, date, datetime
from typing import Final

from attrs import define, evolve, field, frozen

from penncloud.imap.connection import ConnectionLost
from penncloud.imap.fetch import MessageReader, message_size
from penncloud.imap.selected import SelectedFolder
from penncloud.imap.syntax import MAX_DEPTH, Arguments, BadCommand, Refused, is_in_ranges
from penncloud.platform.environment import Environment
from penncloud.services.base.concurrency import gather
from penncloud.services.base.folding import fold
from penncloud.services.mail import mime
from penncloud.services.mail.bodies import NoSuchMessage
from penncloud.services.mail.headers import MAX_HEADER_BYTES, Headers, parse_headers
from penncloud.services.mail.mailbox_cells import Entry, added_fields
from penncloud.services.mail.mailbox_reader import MessageFlags
from penncloud.services.mail.search.conditions import all_true, any_true
from penncloud.services.mail.search.dates import sent_day
from penncloud.services.mail.search.index import MailIndex, in_batches
from penncloud.services.mail.search.substrings import IndexedMessages, Text, find_texts
from penncloud.services.mail.search.texts import (
    MessageTexts,
    field_values,
    header_lines,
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


Key = Callable[[Candidate], bool | None]


@frozen
class Search:
    """The keys of a SEARCH command, and the texts that they look for, see `IndexedMessages`."""

    key: Key
    texts: Sequence[Text]
    has_modseq: bool  # RFC 7162, 3.1.6


def parse_search(arguments: Arguments, selected: SelectedFolder) -> Search:
    """Read the keys of a SEARCH command, up to its end. Raises BadCommand, Refused."""
    parser = _Parser(arguments, selected)
    return Search(parser.all_keys(), parser.texts, parser.has_modseq)


@define
class _Parser:
    _arguments: Arguments
    _selected: SelectedFolder
    texts: list[Text] = field(factory=list, init=False)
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
                return self._is_recent
            case "NEW":
                return _all([self._is_recent, _has_flag("\\Seen", False)])
            case "OLD":
                return _not(self._is_recent)
        arguments.space()
        return self._key_with_argument(name)

    def _is_recent(self, candidate: Candidate) -> bool:
        return self._selected.is_recent(candidate.flags.uid)

    def _is_in_set(self, *, are_uids: bool) -> Key:
        uids = self._selected.uid_ranges(self._arguments.message_set(), are_uids=are_uids)
        return lambda each: is_in_ranges(each.flags.uid, uids)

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
                return lambda each: each.flags.modseq >= modseq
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
                return _received(_COMPARISONS[name], arguments.date().date())
            case "SENTBEFORE" | "SENTON" | "SENTSINCE":
                return _sent(_COMPARISONS[name.removeprefix("SENT")], arguments.date().date())
            case "SUBJECT" | "FROM" | "TO" | "CC" | "BCC":
                return _has_text(name.lower(), arguments.text())
            case "HEADER":
                field_name = arguments.text().lower()
                arguments.space()
                return _has_text(field_name, arguments.text())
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


def _all(keys: Sequence[Key]) -> Key:
    return keys[0] if len(keys) == 1 else lambda each: all_true(key(each) for key in keys)


def _any(keys: Sequence[Key]) -> Key:
    return lambda each: any_true(key(each) for key in keys)


def _not(key: Key) -> Key:
    def matches(candidate: Candidate) -> bool | None:
        result = key(candidate)
        return None if result is None else not result

    return matches


def _has_flag(flag: str, expected: bool) -> Key:
    wanted = flag.lower()

    def matches(candidate: Candidate) -> bool:
        flags = candidate.once("flags", "", lambda: map(str.lower, candidate.flags.flags))
        return (wanted in flags) == expected

    return matches


def _with_entry(test: Callable[[Entry], bool]) -> Key:
    return lambda each: None if each.entry is None else test(each.entry)


def _received(compare: Callable[[date, date], bool], day: date) -> Key:
    return _with_entry(lambda entry: compare(datetime.fromtimestamp(entry.date, UTC).date(), day))


def _sent(compare: Callable[[date, date], bool], day: date) -> Key:
    def matches(candidate: Candidate) -> bool | None:
        headers = candidate.headers_with("date")
        if headers is None:
            return None
        # The time and the zone of the field are ignored (RFC 9051, 6.4.4).
        (text,) = candidate.once("date", "", lambda: [fold(headers.text("date"))[:_MAX_DATE_CHARS]])
        sent = sent_day(text)
        return sent is not None and compare(sent, day)

    return matches


def _has_text(name: str, text: str) -> Key:
    """Return a key for messages with `text` in a field. An empty text is in each field that exists."""
    wanted = _SPACES.sub(" ", fold(text))

    def matches(candidate: Candidate) -> bool | None:
        headers = candidate.headers_with(name)
        if headers is None:
            return None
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

    return matches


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
        indexed: IndexedMessages | None = None
        if search.texts and len(self._selected.uids) > _MAX_WITHOUT_INDEX:
            indexed = await find_texts(
                self._index, self._environment, self._selected.id, search.texts
            )
        undecided: list[Candidate] = []
        async for flags in self._selected.mailbox.flags(self._selected.id):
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
        found[each.number] = key(each)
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
        found[each.number] = search.key(each)
        each.headers = each.texts = None
        each.decoded.clear()
