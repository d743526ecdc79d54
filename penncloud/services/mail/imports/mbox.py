"""Reader for mbox files of the variants mboxo, mboxrd, mboxcl and mboxcl2.

Most programs quote lines of the text that begin with "From " with ">", and write an empty line after each
message. Python's `mailbox` module keeps the quotes, and takes every line with "From " for a separator.

Programs store flags in fields of the header. These are removed, because they are not a part of the message
and may have changed when the file is imported again.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import closing, suppress
from itertools import islice
from typing import Final

from attrs import evolve

from penncloud.platform.i18n import tr
from penncloud.services.formats.sources import Skipped, Unreadable
from penncloud.services.mail.imports.folder_names import name_within
from penncloud.services.mail.imports.gmail_labels import LabelReader
from penncloud.services.mail.imports.mbox_splitter import RawMessage, Splitter, separator_date
from penncloud.services.mail.imports.source import (
    EMPTY_LINE,
    FIELD_NAME,
    Content,
    SourceMessage,
    count_usual_fields,
    described,
    failed_message,
    note_message,
    too_large,
)
from penncloud.services.mail.imports.status_fields import (
    FIELD,
    OWN_FIELDS,
    STATUS_FIELDS,
    is_expunged,
    read_fields,
    status_flags,
)
from penncloud.services.mail.message.headers import MAX_HEADER_BYTES

_QUOTE: Final = re.compile(rb"^>(?=>*From )", re.MULTILINE)
_TAKEOUT_FIELDS: Final = frozenset({"x-gmail-labels", "x-gm-thrid"})
_TAKEOUT_SEPARATOR: Final = re.compile(r"From \d+@xxx ")
_SAMPLE_MESSAGES: Final = 1000


def sample_labels(pieces: Iterator[bytes], max_bytes: int) -> Iterator[str]:
    """Yield the labels of the first messages, if a file is from Google Takeout."""
    with suppress(Unreadable):  # `read_mbox` reports it.
        for raw in islice(
            Splitter(pieces, max_bytes + MAX_HEADER_BYTES).messages(), _SAMPLE_MESSAGES
        ):
            if raw.text and _has_header(raw.text):
                fields = read_fields(_header_and_body(raw.text)[0])
                if not _is_from_takeout(raw, fields):
                    return
                yield fields.get("x-gmail-labels", "")


def read_mbox(
    pieces: Iterator[bytes],
    position: str,
    progress: Callable[[], float],
    max_bytes: int,
    parent: str,
    *,
    sample: Iterable[str] = (),
) -> Iterator[SourceMessage]:
    """Yield the messages of a file. Folders for labels are within `parent`. Raises Unreadable."""
    labels = LabelReader(sample)
    for _, message in read_mbox_from(0, pieces, position, max_bytes, labels, parent=parent):
        yield evolve(message, progress=progress())


def read_mbox_from(
    start: int,
    pieces: Iterator[bytes],
    position: str,
    max_bytes: int,
    labels: LabelReader,
    *,
    parent: str = "INBOX",
) -> Iterator[tuple[int, SourceMessage]]:
    """Yield each message with its offset. `pieces` begin at `start`, which is 0 or such an offset."""
    offset = start
    for raw in Splitter(pieces, max_bytes + MAX_HEADER_BYTES, start).messages():
        offset = start + raw.offset
        where = tr("{file}, byte {position}", file=position, position=offset)
        if not raw.separator and not _has_header(raw.text or b""):
            if raw.text is None or raw.text.strip():
                problem = tr("the file does not begin with a “From ” line")
                yield offset, failed_message(where, 0.0, problem)
        elif raw.text is None:
            yield offset, failed_message(described(where, raw.head), 0.0, too_large(max_bytes))
        elif message := _message(raw, raw.text, max_bytes, parent, labels):
            yield offset, evolve(message, position=where)
    # The last few messages do not tell whether the language is known.
    if not start and (warning := labels.warning()):
        note = Skipped(position, warning, is_failure=False, is_warning=True)
        yield offset, note_message(note, 0.0)


def _has_header(text: bytes) -> bool:
    return FIELD_NAME.match(text) is not None and count_usual_fields(text) > 0


def _message(
    raw: RawMessage, text: bytes, max_bytes: int, parent: str, reader: LabelReader
) -> SourceMessage | None:
    """Convert a raw mbox entry to a message, or return None if its mail client would not show it."""
    if own := OWN_FIELDS.match(text):
        exported, size = _QUOTE.sub(b"", text[own.end() :]), int(own[1])
        # Otherwise a program has changed the message.
        if exported[size:] in (b"\n", b"\n\n"):
            return _exported_message(raw, read_fields(own[0]), exported[:size], max_bytes)
    header, body = _header_and_body(text.rstrip(b"\0"))
    fields = read_fields(header)
    if is_expunged(fields) or _is_internal(raw, fields):
        return None
    # Dovecot and mutt rely on Content-Length and quote nothing (mboxcl2).
    is_verbatim = raw.is_counted and (
        "x-uid" in fields or "lines" in fields or body.startswith(b"From ") or b"\nFrom " in body
    )
    unquoted = _QUOTE.sub(b"", body) if b">From " in body else body
    body = body if is_verbatim else unquoted
    content = _content(header, body, STATUS_FIELDS, max_bytes)
    message = SourceMessage(
        position="",
        progress=0.0,
        content=content,
        flags=status_flags(fields),
        date=separator_date(raw.separator),
        problem=content.problem(),
    )
    if len(body) != len(unquoted):
        with closing(_content(header, unquoted, STATUS_FIELDS, max_bytes)) as other:
            message = evolve(message, former_digest=other.digest)
    if not _is_from_takeout(raw, fields):
        return message
    labels = reader.read(fields.get("x-gmail-labels", ""))
    with closing(_content(header, body, STATUS_FIELDS | _TAKEOUT_FIELDS, max_bytes)) as constant:
        return evolve(
            message,
            flags=message.flags | labels.flags,
            targets=list(dict.fromkeys(name_within(parent, each) for each in labels.folders)),
            root=parent,
            labels=labels.names,
            digest=constant.digest,
            former_digest=message.former_digest or content.digest,
        )


def _exported_message(
    raw: RawMessage, fields: Mapping[str, str], text: bytes, max_bytes: int
) -> SourceMessage | None:
    """Convert an mbox entry that PennCloud itself exported to a message, with its bytes unchanged."""
    if is_expunged(fields):
        return None
    content = Content(max_bytes)
    content.write(text)
    problem = too_large(max_bytes) if content.is_too_large else ""
    date = separator_date(raw.separator)
    return SourceMessage(
        position="",
        progress=0.0,
        content=content,
        flags=status_flags(fields),
        date=date,
        problem=problem,
    )


def _header_and_body(text: bytes) -> tuple[bytes, bytes]:
    """Split a message into its header with the empty line, and its body without mbox's final empty line."""
    if text and not text.endswith(b"\n"):
        text += b"\n"
    empty_line = EMPTY_LINE.search(text)
    start = empty_line.end() if empty_line else len(text)
    last_line = text.rfind(b"\n", 0, -1) + 1
    end = last_line if EMPTY_LINE.match(text, last_line) else len(text)
    return text[:start], text[start:end]


def _content(header: bytes, body: bytes, without: Collection[str], max_bytes: int) -> Content:
    content = Content(max_bytes)
    # Some forwarding programs write ">From ADDRESS DATE", which is no valid field.
    content.write_text(
        b"".join(
            field[0]
            for field in FIELD.finditer(header)
            if field[1].decode("latin-1").lower() not in without and not _QUOTE.match(field[0])
        )
    )
    content.write_text(body)
    return content


def _is_internal(raw: RawMessage, fields: Mapping[str, str]) -> bool:
    """Return whether Pine or Dovecot stores its own data in this message."""
    if "x-imap" not in fields:
        return False
    is_first = raw.offset == 0 and re.match(r"\d+ +\d+", fields["x-imap"]) is not None
    return is_first or "DELETE THIS MESSAGE" in fields.get("subject", "")


def _is_from_takeout(raw: RawMessage, fields: Mapping[str, str]) -> bool:
    """Return whether a message's Takeout labels apply. They are outdated if a client has refiled it."""
    if "x-mozilla-status" in fields or "x-uid" in fields:
        return False
    return "x-gmail-labels" in fields or (
        "x-gm-thrid" in fields and _TAKEOUT_SEPARATOR.match(raw.separator) is not None
    )
