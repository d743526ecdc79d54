"""Parses and evaluates the search keys (criteria) of the IMAP SEARCH command.

Only the messages in the scope of the keys are evaluated, see `search_scope`. Keys for UIDs and flags need
nothing more.

Reading an entry is much cheaper than reading a message. So a key is evaluated with what is known about a
message: it returns None if more has to be read to decide. If many messages would have to be read, the search
index tells which of them contain a text.
"""

from __future__ import annotations

import operator
import re
from array import array
from calendar import timegm
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress
from datetime import UTC, date, datetime
from typing import Final

from attrs import define, evolve, field, frozen

from penncloud.imap.connection import ConnectionLost
from penncloud.imap.fetch import MessageReader
from penncloud.imap.search_scope import (
    EVERYTHING,
    ChangedAfter,
    InAll,
    InAny,
    InField,
    InRanges,
    Narrowing,
    Outside,
    Received,
    Scope,
    WithFlag,
    WithText,
    required_texts,
)
from penncloud.imap.selected import SelectedFolder
from penncloud.imap.syntax import MAX_DEPTH, Arguments, BadCommand, Ranges, Refused, is_in_ranges
from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.long_work import chunks, paced
from penncloud.services.base.blobs import skipping_lost
from penncloud.services.base.concurrency import gather
from penncloud.services.base.text_index.dates import sent_day
from penncloud.services.formats.folding import fold
from penncloud.services.mail.mailbox.cells import (
    MAX_MS,
    Entry,
    MessageFlags,
    added_fields,
    message_size,
)
from penncloud.services.mail.mailbox.uid_arrays import (
    Uids,
    difference,
    intersection,
    uid_array,
    union,
)
from penncloud.services.mail.message import mime
from penncloud.services.mail.message.headers import MAX_HEADER_BYTES, Headers
from penncloud.services.mail.message.summary import LISTED_FIELDS
from penncloud.services.mail.search.conditions import all_true, any_true
from penncloud.services.mail.search.index import MailIndex, in_batches
from penncloud.services.mail.search.substrings import IndexedMessages, Text
from penncloud.services.mail.search.texts import (
    ADDRESS_FIELDS,
    MessageTexts,
    added_headers,
    addresses,
    field_values,
    header_lines,
    is_indexed_whole,
    is_not_listed,
    listed_headers,
    read_texts,
)
from penncloud.services.mail.storage.bodies import NoSuchMessage

# Keys in one command, without OR.
_MAX_KEYS: Final = 1000
# Keys BODY and TEXT, each of which is compared with all words of the index, and with whole messages.
_MAX_TEXTS: Final = 100
# Messages whose entries are held at the same time.
_BATCH: Final = 200
# In smaller folders, reading all messages is faster than reading the index.
_MAX_WITHOUT_INDEX: Final = 50

_DAY_S: Final = 86_400
_MAX_DATE_CHARS: Final = 200
# Fields of the index.
_IN_BODY: Final = ("body",)
_IN_HEADERS: Final = ("head", "header")
_IN_PATH: Final = ("path",)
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
    """A message being tested against a search, with the data read about it so far.

    `listed` are the header fields that are stored in its folder entry.
    """

    flags: MessageFlags
    entry: Entry
    indexed: IndexedMessages | None = None
    listed: Headers | None = None
    headers: Headers | None = None
    texts: MessageTexts | None = None
    # Decoded values that several keys may need, during one evaluation.
    decoded: dict[tuple[str, str], Collection[str]] = field(factory=dict)

    def once(self, kind: str, name: str, decode: Callable[[], Iterable[str]]) -> Collection[str]:
        """Return the result of `decode`, cached so that several search criteria decode a value only once."""
        if (kind, name) not in self.decoded:
            self.decoded[kind, name] = set(decode())
        return self.decoded[kind, name]

    def headers_with(self, name: str) -> Headers | None:
        """Return already loaded headers that include this field, or None if the message must be read."""
        if self.headers is not None or name not in LISTED_FIELDS:
            return self.headers
        self.listed = self.listed or listed_headers(self.entry)
        return self.listed

    def contains(self, text: Text) -> bool | None:
        """Return whether the message contains a string, or None if the search index cannot tell."""
        return self.indexed.contains(self.flags.uid, self.entry.id, text) if self.indexed else None


@frozen
class Key:
    """A search criterion. `matches` tests a message, and returns None if more of it has to be read.

    All matching messages are in `scope`. With `is_exact`, every message in the scope matches. With
    `is_indexed`, so does every message in the scope except those in `Narrowing.uncertain`.
    """

    matches: Callable[[Candidate], bool | None]
    scope: Scope = EVERYTHING
    is_exact: bool = False
    is_indexed: bool = False


@frozen
class Search:
    """A parsed SEARCH command: its keys, and the strings that they look for (see `IndexedMessages`).

    `field_texts` are the strings that are searched for only in headers. `reads_fields` is true if some of
    those headers are not stored in the messages' entries.
    """

    key: Key
    texts: Sequence[Text]
    field_texts: Sequence[Text]
    reads_fields: bool
    has_modseq: bool  # RFC 7162, 3.1.6


@frozen
class Found:
    """The UIDs of the messages that match a search.

    `modseqs` has their modification sequences if a search key asks for any.
    """

    uids: Uids = field(factory=uid_array)
    modseqs: array[int] = field(factory=lambda: array("Q"))


def parse_search(arguments: Arguments, selected: SelectedFolder) -> Search:
    """Read the keys of a SEARCH command, up to its end. Raises BadCommand, Refused."""
    parser = _Parser(arguments, selected)
    key = parser.all_keys()
    field_texts = parser.field_texts[: 2 * _MAX_TEXTS]
    return Search(key, parser.texts, field_texts, parser.reads_fields, parser.has_modseq)


@define
class _Parser:
    _arguments: Arguments
    _selected: SelectedFolder
    texts: list[Text] = field(factory=list, init=False)
    field_texts: list[Text] = field(factory=list, init=False)
    reads_fields: bool = field(default=False, init=False)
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
                return _is_in(self._selected.recent)
            case "NEW":
                return _all([_is_in(self._selected.recent), _has_flag("\\Seen", False)])
            case "OLD":
                return _not(_is_in(self._selected.recent))
        arguments.space()
        return self._key_with_argument(name)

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
                compare = operator.gt if name == "LARGER" else operator.lt
                return Key(lambda each: compare(message_size(each.entry), size))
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
                return self._content_key(text, in_headers=name == "TEXT")
        raise BadCommand(f"unknown search key {name[:50]!r}")

    def _content_key(self, wanted: str, *, in_headers: bool) -> Key:
        text = Text(wanted, _IN_BODY + _IN_HEADERS if in_headers else _IN_BODY)
        self.texts.append(text)
        scopes = [WithText(text)]
        if in_headers:
            self.field_texts.append(Text(wanted, _IN_PATH))
            scopes.append(WithText(self.field_texts[-1], is_decisive=False))
        scope = InAny(scopes) if in_headers else scopes[0]
        return Key(_contains(text, in_headers=in_headers), scope, is_indexed=True)

    def _field_key(self, name: str, raw: str) -> Key:
        wanted = _SPACES.sub(" ", fold(raw))
        if not is_indexed_whole(name):
            return Key(_has_text(name, wanted, None))
        is_listed = name in LISTED_FIELDS
        if _matches_envelope(name, wanted):
            text, whole = Text(wanted, (name, "address")), ""
        elif name in (*ADDRESS_FIELDS, "subject"):
            text, whole = Text(wanted, (name,)), ""
        else:  # The index also has the names of fields.
            text, whole = Text(f"{name}: {wanted}", _IN_HEADERS), wanted or f" {name}:"
        self.field_texts.append(text)
        self.reads_fields |= not is_listed
        scope = WithText(text, is_listed)
        matches = _has_text(name, wanted, text)
        if whole:
            return Key(matches, InAll([InField(whole), scope]))
        return Key(matches, scope, is_indexed=True)


def _all(keys: Sequence[Key]) -> Key:
    return keys[0] if len(keys) == 1 else _combined(keys, all_true, InAll)


def _any(keys: Sequence[Key]) -> Key:
    return _combined(keys, any_true, InAny)


def _combined(
    keys: Sequence[Key],
    decide: Callable[[Iterable[bool | None]], bool | None],
    scope: type[InAll | InAny],
) -> Key:
    return Key(
        lambda each: decide(key.matches(each) for key in keys),
        scope([key.scope for key in keys]),
        is_exact=all(key.is_exact for key in keys),
        is_indexed=all(key.is_exact or key.is_indexed for key in keys),
    )


def _not(key: Key) -> Key:
    def matches(candidate: Candidate) -> bool | None:
        result = key.matches(candidate)
        return None if result is None else not result

    return Key(matches, Outside(key.scope), is_exact=True) if key.is_exact else Key(matches)


def _is_in(uids: Ranges) -> Key:
    return Key(lambda each: is_in_ranges(each.flags.uid, uids), InRanges(uids), is_exact=True)


def _has_flag(flag: str, expected: bool) -> Key:
    wanted = flag.lower()

    def matches(candidate: Candidate) -> bool:
        flags = candidate.once("flags", "", lambda: map(str.lower, candidate.flags.flags))
        return (wanted in flags) == expected

    return Key(matches, WithFlag(wanted) if expected else Outside(WithFlag(wanted)), is_exact=True)


def _received(name: str, day: date) -> Key:
    compare, midnight_s = _COMPARISONS[name], timegm(day.timetuple())
    # With a second to spare, because dates are rounded.
    start_s = 0 if name == "BEFORE" else midnight_s - 1
    stop_s = {"BEFORE": midnight_s, "ON": midnight_s + _DAY_S, "SINCE": MAX_MS}[name]
    return Key(
        lambda each: compare(datetime.fromtimestamp(each.entry.date, UTC).date(), day),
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


def _matches_envelope(name: str, wanted: str) -> bool:
    """Return whether a header search must also compare addresses stripped of comments and quotes."""
    return name in ADDRESS_FIELDS and not wanted.isalnum()


def _has_text(name: str, wanted: str, text: Text | None) -> Callable[[Candidate], bool | None]:
    """Return a predicate that finds a case-folded string in a header. "" matches any header that exists.

    `text` is one of `Search.field_texts`. The index has all its parts for each message that matches.
    """
    in_envelope = _matches_envelope(name, wanted)
    is_literal = name in LISTED_FIELDS and not in_envelope

    def matches(candidate: Candidate) -> bool | None:
        if text is not None and candidate.contains(text) is False:
            return False
        if is_literal and candidate.headers is None and is_not_listed(candidate.entry, wanted):
            return False
        headers = candidate.headers_with(name)
        if headers is None:
            return None
        values = candidate.once("values", name, lambda: field_values(headers, name))
        if any(wanted in value for value in values):
            return True
        return in_envelope and any(
            wanted in each
            for each in candidate.once("addresses", name, lambda: addresses(headers, name))
        )

    return matches


def _contains(text: Text, *, in_headers: bool) -> Callable[[Candidate], bool | None]:
    wanted, in_path = text.text, Text(text.text, _IN_PATH)

    def matches(candidate: Candidate) -> bool | None:
        entry, texts = candidate.entry, candidate.texts
        if in_headers and candidate.contains(in_path) is not False:
            added = candidate.once("added", "", lambda: header_lines(added_headers(entry)))
            if any(wanted in each for each in added):
                return True
        if texts is None:
            return candidate.contains(text)
        return any(wanted in each for each in texts.bodies) or (
            in_headers
            and any(wanted in each for each in candidate.once("lines", "", texts.header_lines))
        )

    return matches


@frozen
class Searcher:
    """Finds messages in the selected folder."""

    _environment: Environment
    _reader: MessageReader
    _index: MailIndex
    _selected: SelectedFolder
    _is_client_gone: Callable[[], bool]

    async def find(self, search: Search) -> Found:
        """Return the messages that match a search. Raises ConnectionLost."""
        self._check_client()
        selected, environment = self._selected, self._environment
        texts = [*search.texts, *search.field_texts]
        key = search.key
        narrowing = Narrowing(environment, self._index, selected, texts, required_texts(key.scope))
        uids = known = selected.uids
        certain = uid_array()
        if not selected.are_few(uids):
            uids = await narrowing.narrow(key.scope, uids)
            if key.is_exact or (key.is_indexed and not selected.are_few(uids)):
                certain = await difference(environment, uids, narrowing.uncertain)
                uids = await intersection(environment, uids, narrowing.uncertain)
        # The client may not know of some deletions.
        if certain and (present := (await narrowing.listing()).uids) != known:
            certain = await intersection(environment, certain, present)
        if (search.texts or search.reads_fields) and len(uids) > _MAX_WITHOUT_INDEX:
            await narrowing.look_up_texts()
        found = Found()
        async for batch in paced(environment, chunks(uids, _BATCH)):
            messages = selected.mailbox.messages(selected.id, batch)
            candidates = [Candidate(*each, narrowing.indexed) async for each in messages]
            for each in await self._decide(search, candidates):
                found.uids.append(each.flags.uid)
                if search.has_modseq:
                    found.modseqs.append(each.flags.modseq)
        return Found(await union(environment, certain, found.uids)) if certain else found

    async def _decide(self, search: Search, candidates: list[Candidate]) -> list[Candidate]:
        """Return the candidates that match a search, in order, reading their content only if needed."""
        self._check_client()
        run_in_thread = self._environment.run_in_thread
        found: dict[int, bool | None] = {}
        unknown = await run_in_thread(_evaluate, search.key, candidates, found)

        def size_of(candidate: Candidate) -> int:
            size = candidate.entry.size
            return size if search.texts else min(size, MAX_HEADER_BYTES)

        async for batch in paced(self._environment, in_batches(unknown, size_of)):
            self._check_client()
            contents = await gather(self._read(each, size_of(each)) for each in batch)
            await run_in_thread(_evaluate_contents, search, batch, contents, found)
        return [each for each in candidates if found[each.flags.uid]]

    def _check_client(self) -> None:
        if self._is_client_gone():
            raise ConnectionLost("nobody waits for the result of the search")

    async def _read(self, candidate: Candidate, size: int) -> bytes:
        """Return the beginning of a message as it is stored, without added fields.

        A message that is deleted or damaged is empty.
        """
        start = len(added_fields(candidate.entry))
        with suppress(NoSuchMessage), skipping_lost():
            return await self._reader.read(candidate.entry, start, start + size)
        return b""


def _evaluate(
    key: Key, candidates: Sequence[Candidate], found: dict[int, bool | None]
) -> list[Candidate]:
    """Store each message's match result in `found` by UID. Return the messages that need more data."""
    for each in candidates:
        found[each.flags.uid] = key.matches(each)
        each.decoded.clear()
    return [each for each in candidates if found[each.flags.uid] is None]


def _evaluate_contents(
    search: Search,
    candidates: Sequence[Candidate],
    contents: Sequence[bytes],
    found: dict[int, bool | None],
) -> None:
    for each, content in zip(candidates, contents, strict=True):
        each.texts = read_texts(content) if search.texts else None
        stored = mime.parse(content).headers if each.texts is None else each.texts.headers
        each.headers = evolve(stored, fields=added_headers(each.entry).fields + stored.fields)
        found[each.flags.uid] = search.key.matches(each)
        each.headers = each.texts = None
        each.decoded.clear()
