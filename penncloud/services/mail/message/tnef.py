"""Converts winmail.dat, in which Outlook packs a message's text and files (MS-OXTNEF), to MIME.

The reader takes linear time and accepts any bytes. Checksums are ignored, because real files have wrong ones.
"""

from __future__ import annotations

import base64
from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from attrs import define, field, frozen
from compressed_rtf import decompress

from penncloud.services.formats.mail_charsets import decode_bytes
from penncloud.services.formats.rtf import read_rtf
from penncloud.services.mail.message.converted_parts import file_part, multipart, part, text_part
from penncloud.services.mail.message.mime import MAX_PARTS

_SIGNATURE: Final = bytes.fromhex("789f3e22")
# Attributes and values of properties in one file.
_MAX_VALUES: Final = 100_000
# Begins the value of a property that is an attached message.
_MESSAGE_INTERFACE: Final = bytes.fromhex("0703020000000000c000000000000046")

# Attributes (MS-OXTNEF, 2.1.3).
_ATT_SUBJECT: Final = 0x8004
_ATT_BODY: Final = 0x800C
_ATT_DATA: Final = 0x800F
_ATT_TITLE: Final = 0x8010
_ATT_NEW_ATTACHMENT: Final = 0x9002
_ATT_MESSAGE_PROPERTIES: Final = 0x9003
_ATT_ATTACHMENT_PROPERTIES: Final = 0x9005
_ATT_CODE_PAGE: Final = 0x9007
# Properties (MS-OXPROPS).
_SUBJECT: Final = 0x0037
_SENDER_NAME: Final = 0x0C1A
_DISPLAY_TO: Final = 0x0E04
_BODY: Final = 0x1000
_RTF: Final = 0x1009
_HTML: Final = 0x1013
_DISPLAY_NAME: Final = 0x3001
_DATA: Final = 0x3701
_SHORT_NAME: Final = 0x3704
_LONG_NAME: Final = 0x3707
_MEDIA_TYPE: Final = 0x370E
_CONTENT_ID: Final = 0x3712
_HTML_CODE_PAGE: Final = 0x3FDE
_FIRST_NAMED: Final = 0x8000
# Types of properties (MS-OXCDATA, 2.11.1).
_OBJECT: Final = 0x0D
_STRING: Final = 0x1E
_UNICODE: Final = 0x1F
_BINARY: Final = 0x102
_MULTIPLE: Final = 0x1000
_FIXED_SIZES: Final = (
    dict.fromkeys((0x01, 0x02, 0x03, 0x04, 0x0A, 0x0B), 4)
    | dict.fromkeys((0x05, 0x06, 0x07, 0x14, 0x40), 8)
    | {0x48: 16}
)
# Attributes that old programs write instead of properties.
_AS_PROPERTY: Final = {
    _ATT_SUBJECT: _SUBJECT,
    _ATT_BODY: _BODY,
    _ATT_DATA: _DATA,
    _ATT_TITLE: _SHORT_NAME,
}

# Id -> type and first value.
_Properties = dict[int, tuple[int, bytes]]


@frozen
class Converted:
    """A message in MIME format. `is_complete` is false if something was damaged or too large.

    `rtf_bytes` is the size of the compressed RTF that was read.
    """

    message: bytes
    is_complete: bool
    rtf_bytes: int


class _Unreadable(Exception):
    """The data ends too early, is invalid, or exceeds a limit."""


@define
class _Stream:
    data: bytes
    at: int = 0

    def take(self, size: int) -> bytes:
        if self.at + size > len(self.data):
            raise _Unreadable
        self.at += size
        return self.data[self.at - size : self.at]

    def number(self, size: int = 4) -> int:
        return int.from_bytes(self.take(size), "little")

    def padded(self, size: int) -> bytes:
        value = self.take(size)
        self.at += -size % 4
        return value


@define
class _Reader:
    message: _Properties = field(factory=dict)
    attachments: list[_Properties] = field(factory=list)
    charset: str = ""
    is_complete: bool = True
    rtf_bytes: int = 0
    _values: int = 0

    def read(self, data: bytes) -> None:
        stream = _Stream(data, len(_SIGNATURE) + 2)
        try:
            # Some files end with a few bytes, such as a line break, that are too short for an attribute.
            while stream.at + 11 <= len(data):
                self._count()
                is_of_attachment = stream.number(1) == 2
                attribute = stream.number() & 0xFFFF
                self._attribute(attribute, stream.take(stream.number()), is_of_attachment)
                stream.at += 2
        except _Unreadable:
            self.is_complete = False
            if self.attachments and _DATA not in self.attachments[-1]:
                self.attachments.pop()  # It would look like an empty file.

    def _attribute(self, attribute: int, value: bytes, is_of_attachment: bool) -> None:
        if is_of_attachment and (attribute == _ATT_NEW_ATTACHMENT or not self.attachments):
            if len(self.attachments) == MAX_PARTS:
                raise _Unreadable
            self.attachments.append({})
        properties = self.attachments[-1] if is_of_attachment else self.message
        if attribute == _ATT_CODE_PAGE:
            self.charset = _code_page(value)
        elif attribute in _AS_PROPERTY:
            properties.setdefault(_AS_PROPERTY[attribute], (_STRING, value))
        elif attribute in (_ATT_MESSAGE_PROPERTIES, _ATT_ATTACHMENT_PROPERTIES):
            try:
                self._properties(_Stream(value), properties)
            except _Unreadable:
                self.is_complete = False

    def _properties(self, stream: _Stream, properties: _Properties) -> None:
        """Read a list of properties (MS-OXTNEF, 2.1.3.4)."""
        for _ in range(stream.number()):
            self._count()
            flagged, id_ = stream.number(2), stream.number(2)
            if id_ >= _FIRST_NAMED:
                stream.take(16)
                stream.padded(stream.number() if stream.number() else 4)
            kind = flagged & ~_MULTIPLE
            is_variable = kind in (_OBJECT, _STRING, _UNICODE, _BINARY)
            if not is_variable and kind not in _FIXED_SIZES:
                raise _Unreadable
            for position in range(stream.number() if is_variable or flagged & _MULTIPLE else 1):
                self._count()
                value = stream.padded(stream.number() if is_variable else _FIXED_SIZES[kind])
                # The attribute has the file itself where the property has an OLE object.
                is_ole = kind == _OBJECT and not value.startswith(_MESSAGE_INTERFACE)
                if position == 0 and value and not (is_ole and id_ in properties):
                    properties[id_] = (kind, value)

    def _count(self) -> None:
        self._values += 1
        if self._values > _MAX_VALUES:
            raise _Unreadable

    def text(self, properties: _Properties, *ids: int, charset: str = "") -> str:
        """Decode and return the first non-empty string among the properties with the given ids."""
        for id_ in ids:
            kind, value = properties.get(id_, (_STRING, b""))
            label = "utf-16le" if kind == _UNICODE else charset or self.charset
            if text := decode_bytes(value, label).rstrip("\x00"):
                return text
        return ""

    def body(self, max_rtf_bytes: int) -> Iterator[bytes]:
        """Yield the message's text as a MIME part, if it has one."""
        charset = _code_page(self.message.get(_HTML_CODE_PAGE, (0, b""))[1])
        text, is_html = self.text(self.message, _HTML, charset=charset), True
        if not text and _RTF in self.message:
            text, is_html = self._rich_text(self.message[_RTF][1], max_rtf_bytes)
        if not text.strip():
            text, is_html = self.text(self.message, _BODY), False
        if text.strip():
            yield text_part(text.encode(), "html" if is_html else "plain", "utf-8")

    def _rich_text(self, compressed: bytes, max_bytes: int) -> tuple[str, bool]:
        data = None
        if len(compressed) <= max_bytes:
            self.rtf_bytes = len(compressed)
            with suppress(Exception):  # The library has no exception class of its own.
                data = decompress(compressed)
        if data is None:
            self.is_complete = False
            return "", False
        rich = read_rtf(data)
        return rich.text, rich.is_html

    def files(self) -> Iterator[bytes]:
        """Yield the attachments as MIME parts."""
        for properties in self.attachments:
            kind, data = properties.get(_DATA, (_BINARY, b""))
            name = self.text(properties, _LONG_NAME, _SHORT_NAME, _DISPLAY_NAME)
            if kind == _OBJECT and data.startswith(_MESSAGE_INTERFACE):
                yield _attached_message(data[len(_MESSAGE_INTERFACE) :])
            elif data or name:
                yield file_part(
                    data[len(_MESSAGE_INTERFACE) :] if kind == _OBJECT else data,
                    name,
                    self.text(properties, _MEDIA_TYPE),
                    self.text(properties, _CONTENT_ID),
                )


def to_mime(data: bytes, max_rtf_bytes: int) -> Converted | None:
    """Convert TNEF `data` to a MIME message with its text and files. Return None if it is not TNEF.

    Compressed RTF is slow to read, so it is left out if it has more than `max_rtf_bytes`.
    """
    if not data.startswith(_SIGNATURE):
        return None
    reader = _Reader()
    reader.read(data)
    message = multipart((*reader.body(max_rtf_bytes), *reader.files()))
    return Converted(message, reader.is_complete, reader.rtf_bytes)


def _attached_message(data: bytes) -> bytes:
    """Wrap an attached TNEF message in a MIME part. Its contents are converted when it is read."""
    reader = _Reader()
    reader.read(data)
    fields = ""
    for name, id_ in (("From", _SENDER_NAME), ("To", _DISPLAY_TO), ("Subject", _SUBJECT)):
        if text := reader.text(reader.message, id_)[:150]:
            fields += f"{name}: =?utf-8?B?{base64.b64encode(text.encode()).decode()}?=\r\n"
    fields += 'MIME-Version: 1.0\r\nContent-Type: application/ms-tnef; name="winmail.dat"\r\n'
    return b"Content-Type: message/rfc822\r\n\r\n" + part(fields, data)


def _code_page(value: bytes) -> str:
    number = int.from_bytes(value[:4], "little")
    return f"cp{number}" if number else ""
