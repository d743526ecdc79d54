"""SEARCH: keys and their evaluation.

Reading flags is cheap, reading the list of a mailbox takes longer, and reading messages much longer. So a
key is evaluated with what is known about a message: it returns None if more has to be read to decide. If
many messages would have to be read, the search index tells which of them contain a text.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from typing import Final

from attrs import define, field, frozen

from penncloud.imap.fetch import MessageReader, message_size
from penncloud.imap.selected import SelectedFolder
from penncloud.imap.syntax import MAX_DEPTH, Arguments, BadCommand, is_in_ranges
from penncloud.platform.environment import Environment
from penncloud.services.concurrency import gather
from penncloud.services.mail import html, mime
from penncloud.services.mail.bodies import NoSuchMessage
from penncloud.services.mail.headers import decode_text
from penncloud.services.mail.mailbox_cells import Entry
from penncloud.services.mail.mailbox_reader import MessageFlags
from penncloud.services.mail.search.index import MailIndex
from penncloud.services.mail.search.substrings import IndexedMessages, find_texts
from penncloud.services.mail.search.terms import normalize

# Keys in one command, and characters of text that are searched in a message.
_MAX_KEYS: Final = 500
_MAX_TEXT_CHARS: Final = 1_000_000
_MAX_READ_BYTES: Final = 4 * 1024 * 1024
# Messages that are read at the same time, and messages whose entries are held at the same time.
_CONCURRENT_READS: Final = 16
_BATCH: Final = 1000
# In smaller folders, reading all messages is faster than reading the index.
_MAX_WITHOUT_INDEX: Final = 50

# Entries contain the beginning of some fields, see `Summary`. Longer values have to be read.
_SUMMARY_CHARS: Final = 290
_DAY_S: Final = 86_400

_FLAG_KEYS: Final = {
    "ANSWERED": "\\Answered",
    "DELETED": "\\Deleted",
    "DRAFT": "\\Draft",
    "FLAGGED": "\\Flagged",
    "SEEN": "\\Seen",
}


@define
class Candidate:
    """A message that may match, with the data read so far. `headers` and `texts` are normalized."""

    number: int
    flags: MessageFlags
    entry: Entry | None = None
    headers: list[tuple[str, str]] | None = None
    texts: list[str] | None = None
    indexed: IndexedMessages | None = None
    date: datetime | None = None  # of the Date field


Key = Callable[[Candidate], bool | None]


@frozen
class Search:
    """The keys of a SEARCH command, and the texts that they look for, see `IndexedMessages`."""

    key: Key
    texts: Sequence[tuple[str, bool]]
    has_modseq: bool  # RFC 7162, 3.1.6


def parse_search(arguments: Arguments, selected: SelectedFolder) -> Search:
    """Read the keys of a SEARCH command, up to its end. Raises BadCommand."""
    parser = _Parser(arguments, selected)
    return Search(parser.all_keys(), parser.texts, parser.has_modseq)


@define
class _Parser:
    _arguments: Arguments
    _selected: SelectedFolder
    texts: list[tuple[str, bool]] = field(factory=list, init=False)
    has_modseq: bool = field(default=False, init=False)
    _count: int = field(default=0, init=False)
    _depth: int = field(default=0, init=False)

    def all_keys(self) -> Key:
        keys = [self._key()]
        while self._arguments.skip(b" "):
            keys.append(self._key())
        self._arguments.end()
        return _all(keys)

    def _key(self) -> Key:
        self._count += 1
        self._depth += 1
        if self._count > _MAX_KEYS or self._depth > MAX_DEPTH:
            raise BadCommand("the search is too complex")
        try:
            return self._read_key()
        finally:
            self._depth -= 1

    def _read_key(self) -> Key:
        arguments = self._arguments
        if arguments.peek(b"("):
            return _all(arguments.items(self._key))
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
                one = self._key()
                arguments.space()
                return _any([one, self._key()])
            case "UID":
                return self._is_in_set(are_uids=True)
            case "KEYWORD" | "UNKEYWORD":
                return _has_flag(arguments.flag(), name == "KEYWORD")
            case "MODSEQ":
                if arguments.peek(b'"'):
                    arguments.string()  # the name of a flag, whose changes are not counted separately
                    arguments.space()
                    arguments.atom()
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

    def _text_key(self, name: str) -> Key:
        arguments = self._arguments
        match name:
            case "BEFORE" | "ON" | "SINCE":
                return _received(name, arguments.date())
            case "SENTBEFORE" | "SENTON" | "SENTSINCE":
                return _sent(name.removeprefix("SENT"), arguments.date())
            case "SUBJECT":
                return _has_text("subject", arguments.text(), lambda entry: entry.subject)
            case "FROM":
                return _has_text("from", arguments.text(), lambda entry: entry.sender)
            case "TO":
                return _has_text("to", arguments.text(), lambda entry: entry.to)
            case "CC" | "BCC":
                return _has_text(name.lower(), arguments.text(), None)
            case "HEADER":
                field_name = arguments.text().lower()
                arguments.space()
                return _has_text(field_name, arguments.text(), None)
            case "BODY" | "TEXT":
                text = normalize(arguments.text())
                self.texts.append((text, name == "TEXT"))
                return _contains(text, in_headers=name == "TEXT")
        raise BadCommand(f"unknown search key {name[:50]!r}")


def _all(keys: Sequence[Key]) -> Key:
    def matches(candidate: Candidate) -> bool | None:
        results = [key(candidate) for key in keys]
        return False if False in results else None if None in results else True

    return keys[0] if len(keys) == 1 else matches


def _any(keys: Sequence[Key]) -> Key:
    def matches(candidate: Candidate) -> bool | None:
        results = [key(candidate) for key in keys]
        return True if True in results else None if None in results else False

    return matches


def _not(key: Key) -> Key:
    def matches(candidate: Candidate) -> bool | None:
        result = key(candidate)
        return None if result is None else not result

    return matches


def _has_flag(flag: str, expected: bool) -> Key:
    wanted = flag.lower()

    def matches(candidate: Candidate) -> bool:
        return any(each.lower() == wanted for each in candidate.flags.flags) == expected

    return matches


def _with_entry(test: Callable[[Entry], bool]) -> Key:
    return lambda each: None if each.entry is None else test(each.entry)


def _received(name: str, day: datetime) -> Key:
    start, end = day.timestamp(), day.timestamp() + _DAY_S
    return _with_entry(lambda entry: _is_in_range(name, entry.date, start, end))


def _sent(name: str, day: datetime) -> Key:
    start, end = day.timestamp(), day.timestamp() + _DAY_S

    def matches(candidate: Candidate) -> bool | None:
        if candidate.headers is None:
            return None
        if candidate.date is None:
            return False
        # The time zone of the field is ignored (RFC 9051, 6.4.4).
        sent = candidate.date.replace(tzinfo=UTC).timestamp()
        return _is_in_range(name, sent, start, end)

    return matches


def _is_in_range(name: str, time: float, start: float, end: float) -> bool:
    match name:
        case "BEFORE":
            return time < start
        case "ON":
            return start <= time < end
        case _:
            return time >= start


def _has_text(name: str, text: str, summary: Callable[[Entry], str] | None) -> Key:
    """Return a key for messages with `text` in a field. `summary` returns the beginning of its value."""
    wanted = normalize(text)

    def matches(candidate: Candidate) -> bool | None:
        if candidate.headers is not None:
            return any(known == name and wanted in value for known, value in candidate.headers)
        if summary is None or candidate.entry is None:
            return None
        beginning = summary(candidate.entry)
        if wanted in normalize(beginning):
            return True
        return None if len(beginning) > _SUMMARY_CHARS or not wanted else False

    return matches


def _contains(text: str, *, in_headers: bool) -> Key:
    def matches(candidate: Candidate) -> bool | None:
        if candidate.texts is None or candidate.headers is None:
            if candidate.indexed is None or candidate.entry is None:
                return None
            return candidate.indexed.contains(
                candidate.flags.uid, candidate.entry.id, text, in_headers=in_headers
            )
        if in_headers and any(text in f"{name}: {value}" for name, value in candidate.headers):
            return True
        return any(text in each for each in candidate.texts)

    return matches


@frozen
class Searcher:
    """Finds messages in the selected folder."""

    _environment: Environment
    _reader: MessageReader
    _index: MailIndex
    _selected: SelectedFolder

    async def find(self, search: Search) -> AsyncIterator[Candidate]:
        """Yield the messages that match, in their order."""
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
                for each in await self._decide(search.key, undecided):
                    yield each
                undecided = []
        for each in await self._decide(search.key, undecided):
            yield each

    async def _decide(self, key: Key, candidates: list[Candidate]) -> list[Candidate]:
        """Return the messages that match, in their order."""
        found: dict[int, bool | None] = {each.number: key(each) for each in candidates}
        unknown = [each for each in candidates if found[each.number] is None]
        if unknown:
            first, last = unknown[0].flags.uid, unknown[-1].flags.uid
            found_entries = self._selected.mailbox.entries(self._selected.id, first, last)
            entries = {uid: entry async for uid, entry in found_entries}
            for each in unknown:
                each.entry = entries.get(each.flags.uid)
                # The message has been deleted meanwhile if it has no entry.
                found[each.number] = key(each) if each.entry is not None else False
            unknown = [each for each in unknown if found[each.number] is None]
        for start in range(0, len(unknown), _CONCURRENT_READS):
            batch = unknown[start : start + _CONCURRENT_READS]
            messages = await gather(self._read(each) for each in batch)
            parsed = await self._environment.run_in_thread(_parse_all, messages)
            for each, known in zip(batch, parsed, strict=True):
                each.headers, each.texts, each.date = known
                found[each.number] = bool(key(each))
                each.texts = None
        return [each for each in candidates if found[each.number]]

    async def _read(self, candidate: Candidate) -> bytes:
        assert candidate.entry is not None
        size = min(message_size(candidate.entry), _MAX_READ_BYTES)
        try:
            return await self._reader.read(candidate.entry, 0, size)
        except NoSuchMessage:
            return b""


_Parsed = tuple[list[tuple[str, str]], list[str], datetime | None]


def _parse_all(messages: list[bytes]) -> list[_Parsed]:
    return list(map(_parse, messages))


def _parse(message: bytes) -> _Parsed:
    """Return the normalized header fields and texts of a message, and its date."""
    structure = mime.parse(message)
    headers = structure.headers
    fields = [(name, normalize(decode_text(value))) for name, value in headers.fields]
    texts = []
    for part in structure.parts:
        if part.is_attachment:
            continue
        text = mime.text(message, part, _MAX_TEXT_CHARS)[0]
        texts.append(normalize(html.as_text(text) if part.content_type == "text/html" else text))
    try:
        date = parsedate_to_datetime(headers.text("date"))
    except (ValueError, OverflowError):
        date = None
    return fields, texts, date
