"""Builds the ENVELOPE and BODYSTRUCTURE of a message, and locates its numbered MIME parts. No I/O."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final, NamedTuple
from urllib.parse import quote as percent_encode

from attrs import define, field, frozen

from penncloud.imap.syntax import quote
from penncloud.platform.cache import memoized
from penncloud.platform.scheduling.long_bytes import count_byte
from penncloud.services.formats.addresses import NamedAddress, parse_address_groups
from penncloud.services.mail.message import mime
from penncloud.services.mail.message.headers import Headers, raw_parameters

# Messages attached to each other. Deeper ones are described as files. So are all further ones once the budget
# of attached messages or `MAX_ENVELOPES_BYTES` is used up.
MAX_NESTED_MESSAGES: Final = 10
# Size limit for the envelopes of attached messages, and for the headers from which their addresses are read.
MAX_ENVELOPES_BYTES: Final = 512 * 1024
_MAX_ADDRESSES: Final = 1000
_SHORT_FIELD_BYTES: Final = 100
_MAX_LANGUAGES: Final = 20
_ADDRESS_FIELDS: Final = frozenset({"from", "sender", "reply-to", "to", "cc", "bcc"})
# Approximate memory for an index without its texts, and for each of its parts.
_OVERHEAD_BYTES: Final = 600
_SECTION: Final = re.compile(r"([^*]+)\*([0-9]{1,3})(\*?)")

# Numbers of a part and of the multiparts and messages that contain it, see RFC 9051, 6.4.5.1.
PartNumber = tuple[int, ...]


@frozen
class PartLocation:
    """Offsets of a part in the message: its header section, its content, and the end.

    `text_start`: if the part is a message, the offset of that message's text.
    """

    header_start: int
    start: int
    end: int
    encoding: str | None  # Content-Transfer-Encoding, in lower case; None for a multipart
    text_start: int | None = None


@frozen
class MessageIndex:
    """Positions and descriptions of the parts of a message, so that FETCH does not parse it again."""

    text_start: int
    body_structure: bytes
    body: bytes  # BODYSTRUCTURE without extension data
    parts: dict[PartNumber, PartLocation]

    @property
    def size_bytes(self) -> int:
        """Approximate memory used by this index."""
        return len(self.body_structure) + len(self.body) + _OVERHEAD_BYTES * (1 + len(self.parts))


def index_message(message: bytes, is_rev2: bool) -> MessageIndex:
    """Index the MIME parts of any bytes. With `is_rev2`, message/global parts are messages (RFC 9051, E)."""
    structure = mime.parse(message)
    indexer = _Indexer(message, is_rev2)
    body_structure, body = indexer.describe_message(structure, (), 0)
    return MessageIndex(structure.root.start, body_structure, body, indexer.parts)


@define
class _Indexer:
    _message: bytes
    _is_rev2: bool
    parts: dict[PartNumber, PartLocation] = field(factory=dict)
    _budget: mime.Budget = field(factory=mime.Budget)
    _envelopes_bytes: int = 0

    def describe_message(
        self, structure: mime.Structure, number: PartNumber, depth: int
    ) -> tuple[bytes, bytes]:
        """Return BODYSTRUCTURE and BODY of a message, and record its parts."""
        root = structure.root
        if isinstance(root, mime.Part):
            return self._describe_part(root, (*number, 1), depth)
        return self._describe_children(root, number, depth)

    def _describe(
        self, node: mime.Part | mime.Multipart, number: PartNumber, depth: int
    ) -> tuple[bytes, bytes]:
        if isinstance(node, mime.Part):
            return self._describe_part(node, number, depth)
        self.parts[number] = PartLocation(node.header_start, node.start, node.end, None)
        return self._describe_children(node, number, depth)

    def _describe_children(
        self, multipart: mime.Multipart, number: PartNumber, depth: int
    ) -> tuple[bytes, bytes]:
        children = [
            self._describe(child, (*number, position), depth)
            for position, child in enumerate(multipart.children, 1)
        ] or [(_EMPTY_PART, _EMPTY_PART)]
        subtype = quote(multipart.content_type.partition("/")[2])
        extension = _parameters(multipart.headers.raw("content-type")) + _extension(
            multipart.headers
        )
        full = b"".join(each for each, _ in children)
        short = b"".join(each for _, each in children)
        return b"(%b %b %b)" % (full, subtype, extension), b"(%b %b)" % (short, subtype)

    def _describe_part(
        self, part: mime.Part, number: PartNumber, depth: int
    ) -> tuple[bytes, bytes]:
        headers = part.headers
        inner = short_inner = b""
        text_start = None
        kind, _, subtype = part.content_type.partition("/")
        lines = count_byte(self._message, b"\n", part.start, part.end)
        is_message = part.content_type == "message/rfc822" or (
            self._is_rev2 and part.content_type == "message/global"
        )
        has_room = self._envelopes_bytes < MAX_ENVELOPES_BYTES and not self._budget.is_used_up
        if is_message and depth < MAX_NESTED_MESSAGES and has_room:
            nested = mime.parse(self._message, part.start, part.end, self._budget)
            text_start = nested.root.start
            fields = envelope(nested.headers)
            read = sum(
                len(value) for name, value in nested.headers.fields if name in _ADDRESS_FIELDS
            )
            self._envelopes_bytes += max(len(fields), read)
            inner, short_inner = (
                b" %b %b %d" % (fields, each, lines)
                for each in self.describe_message(nested, number, depth + 1)
            )
        elif is_message:
            kind, subtype = "application", "octet-stream"
        elif kind == "text":
            inner = short_inner = b" %d" % lines
        self.parts[number] = PartLocation(
            part.header_start, part.start, part.end, part.encoding, text_start
        )
        common = b"%b %b %b %b %b %b %d" % (
            quote(kind),
            quote(subtype),
            _parameters(headers.raw("content-type"), is_text=kind == "text"),
            quote(headers.raw("content-id")),
            quote(headers.raw("content-description")),
            quote(part.encoding or "7bit"),
            part.end - part.start,
        )
        extension = quote(headers.raw("content-md5")) + _extension(headers)
        return b"(%b%b %b)" % (common, inner, extension), b"(%b%b)" % (common, short_inner)


# For a multipart without parts. A response must contain one.
_EMPTY_PART: Final = b'("text" "plain" NIL NIL NIL "7bit" 0 0)'


def _parameters(value: bytes | None, *, is_text: bool = False) -> bytes:
    pairs = _join_continued(raw_parameters(value or b""))
    if is_text and not any(name.startswith("charset") for name in pairs):
        pairs["charset"] = "us-ascii"  # RFC 2046, 4.1.2
    return _list(quote(text) for pair in pairs.items() for text in pair)


def _join_continued(pairs: list[tuple[str, str]]) -> dict[str, str]:
    """Join the sections of long parameters (RFC 2231, 3), which clients expect (RFC 9051, 7.5.2)."""
    joined: dict[str, str] = {}
    sections: dict[str, dict[int, tuple[str, bool]]] = {}
    for name, value in pairs:
        if match := _SECTION.fullmatch(name):
            sections.setdefault(match[1], {})[int(match[2])] = value, bool(match[3])
        else:
            joined.setdefault(name, value)
    for name, numbered in sections.items():
        values = [numbered[number] for number in sorted(numbered)]
        if any(is_encoded for _, is_encoded in values):
            charset = "" if values[0][1] else "utf-8''"
            encoded = (
                text if is_encoded else percent_encode(text, "") for text, is_encoded in values
            )
            joined[f"{name}*"] = charset + "".join(encoded)
        else:
            joined[name] = "".join(text for text, _ in values)
    return joined


def _list(values: Iterable[bytes], separator: bytes = b" ") -> bytes:
    joined = separator.join(values)
    return b"(%b)" % joined if joined else b"NIL"


def _extension(headers: Headers) -> bytes:
    """Return a part's BODYSTRUCTURE extension data: disposition, language and location."""
    value = headers.raw("content-disposition")
    disposition = b"NIL"
    if value is not None:
        name = value.partition(b";")[0].strip()
        disposition = b"(%b %b)" % (quote(name or b"attachment"), _parameters(value))
    languages = (headers.raw("content-language") or b"").replace(b",", b" ").split()
    return b" %b %b %b" % (
        disposition,
        _list(map(quote, languages[:_MAX_LANGUAGES])),
        quote(headers.raw("content-location")),
    )


def envelope(headers: Headers) -> bytes:
    """Return the ENVELOPE of a message. Encoded words are not decoded."""
    sender = _addresses(headers, "from")
    senders = [_addresses(headers, name) for name in ("sender", "reply-to")]
    return b"(%b)" % b" ".join(
        [
            quote(headers.raw("date")),
            quote(headers.raw("subject")),
            sender,
            *(sender if each == b"NIL" else each for each in senders),
            *(_addresses(headers, name) for name in ("to", "cc", "bcc")),
            quote(headers.raw("in-reply-to")),
            quote(headers.raw("message-id")),
        ]
    )


class EnvelopeAddress(NamedTuple):
    """An address. Without `host`, it begins the group `mailbox` or ends a group (RFC 9051, 7.5.2)."""

    name: str | None
    mailbox: str | None
    host: str | None


def envelope_addresses(headers: Headers, name: str, at_most: int) -> list[EnvelopeAddress]:
    """Return the addresses in all fields of this name. Bytes that are not UTF-8 become surrogates."""
    return _parse_addresses(_joined(headers, name), at_most)


def _joined(headers: Headers, name: str) -> bytes:
    return b", ".join([value for known, value in headers.fields if known == name])


def _parse_addresses(value: bytes, at_most: int) -> list[EnvelopeAddress]:
    text = value.replace(b"\r\n", b"").decode("utf-8", "surrogateescape")
    found = []
    for group, members in parse_address_groups(text, at_most):
        addresses = [_envelope_address(each) for each in members if each.address or group is None]
        if group is not None:
            start, end = EnvelopeAddress(None, group, None), EnvelopeAddress(None, None, None)
            addresses = [start, *addresses, end]
        found += addresses
    return found


def _envelope_address(address: NamedAddress) -> EnvelopeAddress:
    local, at, domain = address.address.rpartition("@")
    if not at:
        local, domain = domain, ""
    if len(local) > 1 and local[0] == local[-1] == '"':
        local = re.sub(r"\\(.)", r"\1", local[1:-1])
    return EnvelopeAddress(address.name or None, local, domain)


def _addresses(headers: Headers, name: str) -> bytes:
    if headers.raw(name) is None:
        return b"NIL"
    value = _joined(headers, name)
    return _short_address_list(value) if len(value) <= _SHORT_FIELD_BYTES else _address_list(value)


@memoized(2048)
def _short_address_list(value: bytes) -> bytes:
    """Format a short address header for ENVELOPE. Cached, because senders and recipients repeat."""
    return _address_list(value)


def _address_list(value: bytes) -> bytes:
    found = _parse_addresses(value, _MAX_ADDRESSES)
    return _list((b"(%b NIL %b %b)" % tuple(map(quote, each)) for each in found), b"")
