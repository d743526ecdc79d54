"""Extracts the case-folded texts of a message, for the index and for searches that read it. No I/O."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final

from attrs import evolve, frozen

from penncloud.services.formats.folding import fold
from penncloud.services.mail.mailbox.cells import Entry, added_fields
from penncloud.services.mail.message import contents
from penncloud.services.mail.message.headers import Headers, decode_text, parse_headers

# Stand for the text and the names of attachments where names of header fields are expected.
BODY: Final = ":body"
FILENAME: Final = ":filename"
ADDRESS_FIELDS: Final = ("from", "to", "cc", "bcc")

# Parts of a long field that are within the limits of `decode_text`.
_VALUE_PART: Final = re.compile(rb"(?s).{1,8000}\Z|.{1,8000},\s|.{1,8000}\s|.{1,30000}")
_PLAIN: Final = bytes(range(ord(" "), ord("~") + 1)) + b"\t\r\n"
# Signatures, keys and the data of spam filters would be most of the index, and contain any short word.
_ENCODED_FIELD: Final = re.compile(
    r"(?:.*-)?(?:signature|seal)|autocrypt.*|face|x-(?:gm|ymail|microsoft-antispam|ms-exchange-antispam)-.*"
)
_BASE64: Final = re.compile(r"[a-z0-9+/_=.-]{40,}")


@frozen
class MessageTexts:
    """A message's case-folded searchable texts. `inner_headers` are from its parts and attached messages."""

    headers: Headers
    inner_headers: Sequence[Headers]
    filenames: Sequence[str]
    bodies: Sequence[str]
    has_attachments: bool

    def values(self, name: str) -> Sequence[str]:
        """Return the texts of `BODY`, `FILENAME` or a header field."""
        if name == BODY:
            return self.bodies
        return self.filenames if name == FILENAME else field_values(self.headers, name)

    def header_lines(self) -> list[str]:
        """Return the fields of all header sections as "name: value", and the names of attachments."""
        sections = (self.headers, *self.inner_headers)
        return [*(line for each in sections for line in header_lines(each)), *self.filenames]


def read_texts(message: bytes) -> MessageTexts:
    """Extract the searchable texts of a message. Accepts any bytes."""
    found = contents.read(message)
    nested = list(found.walk())
    parts = [item.part for each in nested for item in each.items]
    sections = [*(each.headers for each in nested), *(each.headers for each in parts)]
    return MessageTexts(
        found.headers,
        [each for each in sections if each.fields != found.headers.fields],
        [fold(each.filename) for each in parts if each.filename],
        [fold(each) for each in contents.all_texts(message, found)],
        # Images within the text do not count.
        has_attachments=any(
            not (part.content_id and part.content_type.startswith("image/"))
            or part.disposition == "attachment"
            for part in (each.part for each in found.attachments)
        ),
    )


def listed_headers(entry: Entry) -> Headers | None:
    """Return the common headers cached in a message's mailbox entry, or None if the body must be read.

    They are all of `LISTED_FIELDS`.
    """
    if not entry.fields.isascii() or "\x1b" in entry.fields:
        return None  # They may be in the character set of the text.
    headers, _ = parse_headers(entry.fields.encode())
    return headers if headers.fields else None


def is_not_listed(entry: Entry, text: str) -> bool:
    """Return True only if no header in `LISTED_FIELDS` contains a folded string. Faster than parsing them."""
    if not entry.fields or not _is_plain(entry.fields.encode()):
        return False
    fields = entry.fields.lower()
    return not all(word in fields for word in text.split())


def added_headers(entry: Entry) -> Headers:
    """Return the headers that delivery added for this recipient, which the shared stored body lacks."""
    return parse_headers(added_fields(entry))[0]


def addresses(headers: Headers, name: str) -> Iterator[str]:
    """Yield the folded addresses as in the envelope, without quotes and comments (RFC 9051, 6.4.4)."""
    for each in headers.fields:
        if each[0] == name:
            for named in evolve(headers, fields=(each,)).addresses(name):
                yield fold(f"{named.name} <{named.address}>")


def field_values(headers: Headers, name: str) -> list[str]:
    """Return the case-folded values of all headers with this name."""
    return [_decode(value, headers.charset) for known, value in headers.fields if known == name]


def header_lines(headers: Headers) -> Iterator[str]:
    """Yield the case-folded headers as "name: value"."""
    for name, raw in headers.fields:
        value = _decode(raw, headers.charset)
        yield f"{name}: {_BASE64.sub(' ', value) if _ENCODED_FIELD.fullmatch(name) else value}"


def is_indexed_whole(name: str) -> bool:
    """Return whether the index has all words of the header fields with this name."""
    # Each copy of a message has its own `added_fields`.
    return name not in ("return-path", "x-junk-reason") and not _ENCODED_FIELD.fullmatch(name)


def _is_plain(value: bytes) -> bool:
    return not value.translate(None, _PLAIN) and value.find(b"=?") < 0


def _decode(value: bytes, charset: str) -> str:
    if _is_plain(value):
        return b" ".join(value.lower().split()).decode()  # Most fields, and much faster.
    parts = _VALUE_PART.findall(value.replace(b"\r\n", b""))
    return fold(" ".join(decode_text(each, charset) for each in parts))
