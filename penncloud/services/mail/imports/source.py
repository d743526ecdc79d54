"""The interface of all mail import sources, and helpers for reading them."""

from __future__ import annotations

import codecs
import hashlib
import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from tempfile import SpooledTemporaryFile
from typing import Final, NamedTuple, Protocol, runtime_checkable

from attrs import frozen
from imapclient import imap_utf7

from penncloud.platform.environment import Environment, RunInThread
from penncloud.platform.i18n import Number, tr
from penncloud.services.formats.compression import decompress, peek
from penncloud.services.formats.sources import PIECE_BYTES, Skipped, Verdict
from penncloud.services.mail.message.headers import Headers, parse_date, parse_headers
from penncloud.services.mail.message.line_ends import LineEnds
from penncloud.services.mail.message.summary import HEAD_BYTES, listed_subject

# A keyword is an atom (RFC 9051, 9).
_NOT_IN_KEYWORD: Final = re.compile(r"[^!#$&\'+-\[^-z|}~]")
_MAX_KEYWORD_CHARS: Final = 100
_MAX_SHOWN_CHARS: Final = 100
_FIRST_LINE_ENDS_WITH_CR: Final = re.compile(rb"[^\r\n]*\r+[^\r\n]+\r(?!\r*\n)")
EMPTY_LINE: Final = re.compile(rb"^\r*\n", re.MULTILINE)
FIELD_NAME: Final = re.compile(rb"(?!--)[!-9;-~]+[ \t]*:")
_USUAL_FIELD: Final = re.compile(
    rb"^(from|to|cc|subject|date|message-id|received|return-path|delivered-to|mime-version"
    rb"|content-type|x-mozilla-status|x-gmail-labels)[ \t]*:",
    re.MULTILINE | re.IGNORECASE,
)

END_OF_KEYS: Final = 2**128 - 1
# The keys of the messages that a check has not found, by the id of their source and the name of their folder.
MissingMail = dict[tuple[str, str], set[int]]


@frozen
class SourceFolder:
    """A folder to import.

    `target` is its name in PennCloud. `has_copies`: some of its messages are copies of messages in other
    folders. These are not imported. `shows_junk`: it can also have those of Junk and Trash.
    """

    name: str
    target: str
    has_copies: bool = False
    shows_junk: bool = False


class Content:
    """Content of a message: in memory if it is small, otherwise in a temporary file.

    Of a message of more than `max_bytes`, only the head is kept, also after `close`.
    """

    def __init__(self, max_bytes: int) -> None:
        self.size = 0
        self._max_bytes = max_bytes
        self._digest = hashlib.sha256()
        self._file = SpooledTemporaryFile(max_size=PIECE_BYTES)  # noqa: SIM115 - see `close`
        self._line_ends = LineEnds(keeps_bare_cr=True)
        self._only_head = b""

    def write(self, data: bytes) -> None:
        if self.size + len(data) <= self._max_bytes:
            self._digest.update(data)
            self._file.write(data)
        else:
            head = self.head()
            self._only_head = head + data[: HEAD_BYTES - len(head)]
        self.size += len(data)

    def write_text(self, data: bytes) -> None:
        """Write data from a text file. Line ends become CRLF, as in mail."""
        for start in range(0, len(data), PIECE_BYTES):
            self.write(self._line_ends.convert(data[start : start + PIECE_BYTES]))

    @property
    def digest(self) -> str:
        return self._digest.hexdigest()[:32]

    @property
    def is_too_large(self) -> bool:
        return self.size > self._max_bytes

    def problem(self) -> str:
        """Return why the message cannot be imported, or ""."""
        if self.is_too_large:
            return too_large(self._max_bytes)
        head = self.head()
        if not FIELD_NAME.match(head) and not count_usual_fields(head):
            return tr("the message is damaged: it has no header")
        return ""

    def head(self) -> bytes:
        """Return the beginning of the message, for a summary."""
        if self.is_too_large:
            return self._only_head
        self._file.seek(0)
        return self._file.read(HEAD_BYTES)

    def pieces(self) -> Iterator[bytes]:
        """Yield the message's bytes in chunks. Several readers can be interleaved."""
        for start in range(0, self.size, PIECE_BYTES):
            self._file.seek(start)
            yield self._file.read(PIECE_BYTES)

    def close(self) -> None:
        self._file.close()


class Listed(NamedTuple):
    """The metadata of a message in an import source. Its `key` is stable while it stays in its folder.

    Only an inventory has the other fields: `copies` is the number of its targets, `headers` has at least
    Message-ID and Subject unless the server fails to send them, and `digest` is known only of files.
    """

    key: int
    flags: frozenset[str]
    labels: Sequence[str]
    target: str
    position: str = ""
    size: int = 0
    date: float | None = None
    headers: Headers | None = None
    digest: str = ""
    copies: int = 1


@frozen
class Listing:
    """One page of the metadata of a source folder's messages, in key order.

    The folder has no other messages with keys in `covers`. After the last part, `stamp` is its state.
    """

    messages: Sequence[Listed]
    covers: range | None = None
    stamp: bytes = b""
    note: Skipped | None = None


@frozen
class SourceMessage:
    """A message read from an import source, or a placeholder that reports a problem or a note.

    `position` tells the user where it is. `progress` is the part of the folder that has been read, from 0 to
    1. If there is a `problem`, the message cannot be imported, and a check gives the `verdict`.
    A source can continue after `checkpoint`. For `key`, see `Listed`; it is 0 if there is none.

    `targets` replace the target of the folder. `digest` replaces the digest of the content, if that has parts
    that change between exports. `former_digest` can also have its marks: it is that of the text as the file
    has it, or without its quoting. `labels` are names. If its folders are derived from its labels or from a
    converter's file names, `root` is their parent, see `name_within`.

    With a `note`, it is no message, and only passes the note on to the user. With `known`, it stands for so
    many messages before the checkpoint, which have `known_bytes`.
    """

    position: str
    progress: float
    content: Content
    flags: frozenset[str] = frozenset()
    date: float | None = None  # Unix seconds; None: unknown
    problem: str = ""
    checkpoint: bytes = b""
    targets: Sequence[str] = ()
    digest: str = ""
    former_digest: str = ""
    root: str | None = None
    note: Skipped | None = None
    labels: Sequence[str] = ()
    known: int = 0
    known_bytes: int = 0
    key: int = 0
    verdict: Verdict = "refused"

    @property
    def id(self) -> str:
        """The digest by which imports recognize it."""
        return self.digest or self.content.digest

    @property
    def is_mail(self) -> bool:
        return not (self.problem or self.note or self.known)

    @property
    def omission(self) -> Skipped | None:
        """The report entry for this message's problem or note, or None."""
        if not self.problem:
            return self.note
        position = self.position
        if self.content.is_too_large:
            position = described(position, self.content.head())
        return Skipped(position, self.problem, verdict=self.verdict)

    def as_listed(self, folder: SourceFolder) -> Listed:
        targets = self.targets or [folder.target]
        copies = 1 if folder.has_copies else len(targets)
        return Listed(
            self.key,
            self.flags,
            self.labels,
            targets[0],
            self.position,
            date=self.date,
            copies=copies,
        )


class Source(Protocol):
    """A source of mail. All methods block, and raise SourceError."""

    @property
    def id(self) -> str:
        """A unique id of the source, under which its checkpoints are stored."""
        ...

    def folders(self) -> Sequence[SourceFolder | Skipped]: ...

    def messages(
        self, folder: SourceFolder, max_bytes: int, checkpoint: bytes
    ) -> Iterator[SourceMessage]:
        """Yield the messages of a folder in their order, except those before the checkpoint.

        A message with more than `max_bytes` is yielded with a problem. Unreadable ends only this folder.
        """
        ...


@runtime_checkable
class WaitingSource(Protocol):
    """A source that waits for the network, and is therefore called in a thread of its own."""

    @property
    def run_in_thread(self) -> RunInThread: ...


@runtime_checkable
class Server(Source, WaitingSource, Protocol):
    """A live mail server as an import source. It can list messages without sending them."""

    def inventory(self, folder: SourceFolder, after: int) -> Iterator[Listing]:
        """Yield pages of metadata about a folder's messages whose keys are above `after`."""
        ...

    def changes(self, folder: SourceFolder, stamp: bytes) -> Iterator[Listing]:
        """List at least the messages changed since a `stamp` (a saved folder state), which can be empty."""
        ...

    def chosen(
        self, folder: SourceFolder, max_bytes: int, keys: Collection[int]
    ) -> Iterator[SourceMessage]:
        """Yield the messages with the given keys that still exist, without checkpoints."""
        ...


def thread_for(source: Source, environment: Environment) -> RunInThread:
    return source.run_in_thread if isinstance(source, WaitingSource) else environment.run_in_thread


def too_large(max_bytes: int) -> str:
    return tr("the message is larger than {limit} bytes", limit=Number(max_bytes, has_commas=True))


def with_subject(position: str, subject: str) -> str:
    if not subject:
        return position
    return tr("{position} “{subject}”", position=position, subject=subject[:_MAX_SHOWN_CHARS])


def described(position: str, head: bytes) -> str:
    """Append a message's subject, sender and date to `position`, so users can find it in the old system."""
    headers = parse_headers(head)[0]
    position = with_subject(position, listed_subject(headers))
    facts = [str(each)[:_MAX_SHOWN_CHARS] for each in headers.addresses("from", 1)]
    if sent := parse_date(headers.text("date")):
        with suppress(ValueError, OverflowError):
            facts.append(datetime.fromtimestamp(sent, UTC).date().isoformat())
    if not facts:
        return position
    return tr("{position} ({sender_and_date})", position=position, sender_and_date=", ".join(facts))


def failed_message(
    position: str, progress: float, problem: str, verdict: Verdict = "refused"
) -> SourceMessage:
    return SourceMessage(position, progress, Content(0), problem=problem, verdict=verdict)


def note_message(note: Skipped, progress: float, checkpoint: bytes = b"") -> SourceMessage:
    return SourceMessage(note.position, progress, Content(0), checkpoint=checkpoint, note=note)


def known_messages(count: int, size: int, progress: float) -> SourceMessage:
    return SourceMessage("", progress, Content(0), known=count, known_bytes=size)


def count_usual_fields(text: bytes) -> int:
    """Count the distinct typical mail headers in the first paragraph of a text."""
    end = EMPTY_LINE.search(text)
    names = _USUAL_FIELD.findall(text, 0, end.start() if end else len(text))
    return len({name.lower() for name in names})


def as_keywords(words: Iterable[str]) -> frozenset[str]:
    """Convert words to IMAP keywords. Like Thunderbird, use modified UTF-7 for non-ASCII characters."""
    encoded = (word if word.isascii() else imap_utf7.encode(word).decode() for word in words)
    return frozenset(
        _NOT_IN_KEYWORD.sub("_", word)[:_MAX_KEYWORD_CHARS] for word in encoded if word
    )


def text_pieces(pieces: Iterator[bytes]) -> Iterator[bytes]:
    """Yield the text of a file, with LF or CRLF at the ends of lines. Raises Unreadable."""
    start, pieces = peek(decompress(pieces), 4)
    if start.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        pieces = (text.encode() for text in codecs.iterdecode(pieces, "utf-16", "replace"))
    start, pieces = peek(pieces, 4096)
    if _FIRST_LINE_ENDS_WITH_CR.match(start):
        pieces = map(LineEnds(b"\n").convert, pieces)
    yield from pieces
