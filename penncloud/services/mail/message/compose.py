"""Writes messages (RFC 5322, MIME) as a stream of bytes with CRLF line ends.

The output is 7-bit with short lines, except for forwarded parts, which are copied as they were received.
Attachments are encoded piece by piece, so memory does not depend on their size. Header values with line
breaks or control characters are refused.
"""

from __future__ import annotations

import base64
import quopri
from collections.abc import AsyncIterator, Iterable
from email.header import Header
from email.utils import formatdate
from urllib.parse import quote

from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.formats.addresses import NamedAddress
from penncloud.services.mail.message.headers import parse_parameters
from penncloud.services.mail.message.mime import Part
from penncloud.services.mail.message.transfer_encodings import encode_base64

MAX_SUBJECT_CHARS = 500
# 57 bytes make a base64 line of 76 columns.
_BASE64_BYTES = 57
# Parts of a file name that fit into a line of 78 columns: in an encoded word, and in a section of RFC 2231.
_ENCODED_WORD_BYTES = 42
_SECTION_BYTES = 18
_MAX_SECTION_CHARS = 67
# Forwarded parts are copied in pieces of this size.
_COPIED_BYTES = 256 * 1024


class BadHeader(PennCloudError):
    """The header value contains a line break or another control character."""


@frozen
class Attachment:
    """A file to attach. `pieces` yields its content once; it is sent in base64.

    Images in the HTML text have a `content_id` (without angle brackets).
    """

    name: str
    content_type: str
    pieces: AsyncIterator[bytes]
    content_id: str = ""

    async def written(self) -> AsyncIterator[bytes]:
        """Yield the header section and the encoded content."""
        yield _file_header(self) + b"\r\n"
        held = b""
        async for piece in self.pieces:
            held += piece
            whole = len(held) - len(held) % (_BASE64_BYTES * 100)
            if whole:
                yield encode_base64(held[:whole])
                held = held[whole:]
        yield encode_base64(held)


@frozen
class ForwardedPart:
    """A part of another message, sent as it was received.

    It keeps its encoding (message/rfc822 must not be encoded again: RFC 2046, 5.2.1) and its parameters,
    such as the character set.
    """

    message: bytes
    part: Part

    async def written(self) -> AsyncIterator[bytes]:
        """Yield the header section and the encoded content."""
        headers = self.part.headers
        fields = [each for each in headers.fields if each[0].startswith("content-")]
        if headers.raw("content-type") is None:
            fields.append(("content-type", self.part.content_type.encode()))
        if self.part.filename:
            fields = [(name, self._with_name(name, value)) for name, value in fields]
        lines = [b"%s: %s\r\n" % (name.title().encode(), value) for name, value in fields]
        yield b"".join(lines) + b"\r\n"
        for at in range(self.part.start, self.part.end, _COPIED_BYTES):
            yield self.message[at : min(at + _COPIED_BYTES, self.part.end)]

    def _with_name(self, field: str, value: bytes) -> bytes:
        """Add the file name to a Content-Type that has none."""
        if field != "content-type" or "name" in parse_parameters(value)[1]:
            return value
        return value.rstrip(b"; \t\r\n") + f";\r\n {_name_parameter(self.part.filename)}".encode()


@frozen
class _Text:
    """The text of a message, as `subtype` plain or html."""

    subtype: str
    text: str
    parameters: str = ""

    async def written(self) -> AsyncIterator[bytes]:
        """Yield the header section and the encoded text."""
        lines = self.text.replace("\r\n", "\n").replace("\r", "\n")
        if lines and not lines.endswith("\n"):
            lines += "\n"
        encoded = quopri.encodestring(lines.encode("utf-8", "replace"), quotetabs=False)
        yield (
            f"Content-Type: text/{self.subtype}; charset=utf-8{self.parameters}\r\n"
            "Content-Transfer-Encoding: quoted-printable\r\n\r\n"
        ).encode() + encoded.replace(b"\n", b"\r\n")


@frozen
class _Multipart:
    """A MIME multipart that consists of the part `first`, followed by `others`."""

    subtype: str
    boundary: str
    first: _Part
    others: AsyncIterator[_Part]

    async def written(self) -> AsyncIterator[bytes]:
        """Yield the header section and the parts."""
        delimiter = f"--{self.boundary}".encode()
        yield f'Content-Type: multipart/{self.subtype}; boundary="{self.boundary}"\r\n\r\n'.encode()
        yield delimiter + b"\r\n"
        async for piece in self.first.written():
            yield piece
        async for part in self.others:
            yield b"\r\n" + delimiter + b"\r\n"
            async for piece in part.written():
                yield piece
        yield b"\r\n" + delimiter + b"--\r\n"


_Part = Attachment | ForwardedPart | _Text | _Multipart


@frozen
class OutgoingMessage:
    """A message to compose. `date` is in Unix seconds; Message-IDs include their angle brackets.

    `bcc` is only for drafts: in a sent message, all recipients could read it. `html` is the text with
    formatting, and `images` are those that it contains.
    """

    sender: NamedAddress
    to: tuple[NamedAddress, ...]
    subject: str
    text: str
    date: float
    message_id: str
    delegate: NamedAddress | None = None  # who has written it on behalf of `sender`
    cc: tuple[NamedAddress, ...] = ()
    bcc: tuple[NamedAddress, ...] = ()
    in_reply_to: str = ""
    forwarded: str = ""  # Message-ID of the message that this one forwards
    references: tuple[str, ...] = ()
    # None: the message consists of the text only.
    attachments: AsyncIterator[Attachment | ForwardedPart] | None = None
    extra: tuple[tuple[str, str], ...] = ()
    kept_headers: bytes = b""  # see `draft_headers`
    html: str = ""
    images: AsyncIterator[Attachment | ForwardedPart] | None = None
    # Instead of `html`: the method of an iTIP message, and its data.
    calendar: tuple[str, bytes] | None = None


async def compose(message: OutgoingMessage, boundary: str) -> AsyncIterator[bytes]:
    """Yield the message in pieces. `boundary` must be unpredictable for the author of the text."""
    yield b"".join(line + b"\r\n" for line in headers(message))
    root: _Part = _Text("plain", message.text)
    if message.html:
        html: _Part = _Text("html", message.html)
        if message.images is not None:
            html = _Multipart("related", f"=_r{boundary}", html, message.images)
        root = _Multipart("alternative", f"=_a{boundary}", root, _only(html))
    elif message.calendar:
        # Outlook offers its buttons only for an alternative, and not for an attachment.
        method, data = message.calendar
        calendar = _Text("calendar", data.decode(), f"; method={checked(method)}")
        root = _Multipart("alternative", f"=_a{boundary}", root, _only(calendar))
    if message.attachments is not None:
        root = _Multipart("mixed", f"=_m{boundary}", root, message.attachments)
    async for piece in root.written():
        yield piece


async def _only(part: _Part) -> AsyncIterator[_Part]:
    yield part


def headers(message: OutgoingMessage) -> list[bytes]:
    """Return the header fields without Content-Type. Folded fields contain CRLF."""
    lines = [
        _line("Date", formatdate(message.date)),
        address_field("From", (message.sender,)),
    ]
    if message.delegate:  # RFC 5322, 3.6.2
        lines.append(address_field("Sender", (message.delegate,)))
    recipients = (("To", message.to), ("Cc", message.cc), ("Bcc", message.bcc))
    lines += [address_field(name, addresses) for name, addresses in recipients if addresses]
    lines += [_line("Message-ID", message.message_id), unstructured("Subject", message.subject)]
    if message.in_reply_to:
        lines.append(_line("In-Reply-To", message.in_reply_to))
    if message.forwarded:
        lines.append(_line("X-Forwarded-Message-Id", message.forwarded))
    if message.references:
        lines.append(b"References: " + "\r\n ".join(map(checked, message.references)).encode())
    lines += [_line(name, value) for name, value in message.extra]
    lines += message.kept_headers.splitlines()
    lines.append(b"MIME-Version: 1.0")
    return lines


def checked(value: str) -> str:
    """Return a header value unchanged. Raises BadHeader if it has line breaks or control characters."""
    if any(ord(char) < 32 or ord(char) == 127 for char in value if char != "\t"):
        raise BadHeader(tr("header fields cannot contain line breaks or control characters"))
    return value


def unstructured(name: str, value: str) -> bytes:
    """Return a folded free-text field, with non-ASCII characters as encoded words (RFC 2047)."""
    if checked(value).isascii() and "=?" not in value and len(name) + len(value) < 76:
        return f"{name}: {value}".encode()
    encoded = Header(value, "utf-8", header_name=name, maxlinelen=76).encode(linesep="\r\n")
    return f"{name}: {encoded}".encode()


def _line(name: str, value: str) -> bytes:
    return f"{name}: {checked(value)}".encode()


def address_field(name: str, addresses: Iterable[NamedAddress]) -> bytes:
    """Return a folded field with addresses.

    In drafts, an entry can be a name alone. It is encoded, so that no part of it is taken for an address.
    """
    written = []
    for each in addresses:
        checked(each.name)
        checked(each.address)
        if each.name and (not each.name.isascii() or "=?" in each.name or not each.address):
            encoded = Header(each.name, "utf-8", maxlinelen=60).encode(linesep="\r\n")
            written.append(f"{encoded} <{each.address}>" if each.address else encoded)
        else:
            written.append(str(each))
    return f"{name}: ".encode() + ",\r\n ".join(written).encode()


def _file_header(file: Attachment) -> bytes:
    disposition, content_id = "attachment", ""
    if file.content_id:
        disposition, content_id = "inline", f"Content-ID: <{checked(file.content_id)}>\r\n"
    return (
        f"Content-Type: {checked(file.content_type)};\r\n {_name_parameter(file.name)}\r\n"
        f"{content_id}Content-Transfer-Encoding: base64\r\n"
        f"Content-Disposition: {disposition};\r\n {_filename_parameter(file.name)}\r\n"
    ).encode()


def _quoted(name: str) -> str | None:
    """Return a file name in quotes, or None if it has to be encoded."""
    if not checked(name).isascii() or "=?" in name:
        return None
    return '"' + name.replace("\\", "\\\\").replace('"', '\\"') + '"'


def _name_parameter(name: str) -> str:
    """Return a file name for Content-Type.

    Programs that do not know RFC 2231, such as older versions of Outlook, read encoded words there, although
    RFC 2047 (5) does not allow them in parameters.
    """
    if quoted := _quoted(name):
        return f"name={quoted}"
    words = (
        f"=?utf-8?b?{base64.b64encode(piece).decode()}?="
        for piece in _whole_characters(name, _ENCODED_WORD_BYTES)
    )
    return 'name="' + "\r\n ".join(words) + '"'


def _filename_parameter(name: str) -> str:
    """Return a file name for Content-Disposition, in several sections if it is long (RFC 2231, 4.1)."""
    if quoted := _quoted(name):
        return f"filename={quoted}"
    whole = "utf-8''" + quote(name, safe="", errors="replace")
    if len(whole) <= _MAX_SECTION_CHARS:
        return f"filename*={whole}"
    sections = [quote(piece, safe="") for piece in _whole_characters(name, _SECTION_BYTES)]
    sections[0] = "utf-8''" + sections[0]
    return ";\r\n ".join(f"filename*{number}*={each}" for number, each in enumerate(sections))


def _whole_characters(text: str, at_most: int) -> list[bytes]:
    """Return the text as UTF-8, in pieces of up to `at_most` bytes that can be decoded on their own."""
    pieces = [b""]
    for char in text:
        encoded = char.encode("utf-8", "replace")
        if len(pieces[-1]) + len(encoded) > at_most:
            pieces.append(b"")
        pieces[-1] += encoded
    return pieces
