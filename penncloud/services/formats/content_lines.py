"""Folds and repairs the content lines of iCalendar (RFC 5545, 3.1) and vCard (RFC 6350, 3.2).

Each format has its own reader, because that of vCard also repairs the encodings and broken lines of 2.1.
"""

from __future__ import annotations

import binascii
import re
from collections.abc import Iterable, Iterator
from typing import Final

from penncloud.platform.i18n import tr
from penncloud.platform.text.charset_labels import codec_of
from penncloud.platform.text.decoding import decode, marked_charset

# What the imports of both formats say about their repairs.
INDENTED: Final = tr("an indented line is read as a property of its own")
BROKEN_TEXT: Final = tr("a line that is not a property is read as part of the previous line")
CONTROL_CHARACTERS: Final = tr("control characters are left out, or become line breaks")
LOST_CHARACTERS: Final = tr("some characters are damaged, and appear as “\ufffd”")
# Programs fold only lines that are longer.
FOLDED_BYTES: Final = 60
_PROPERTY: Final = re.compile(rb"(?:item\d+\.)?[A-Z][A-Z0-9-]*[;:]|X-[\w-]+[;:]")
_NEVER_FOLDED: Final = re.compile(rb"(?:\xef\xbb\xbf)?(?:(?:BEGIN|END):[A-Z]+|VERSION:\d\.\d)\s*")
_LINE_BYTES: Final = 75
_FOLD: Final = re.compile(rb"\r{0,2}\n[ \t]")
# It begins with the hyphen, which is found quickly.
_QUOTED_PRINTABLE: Final = re.compile(rb"-(?i:PRINTABLE)")
_QUOTED_LINE: Final = re.compile(rb"-(?i:PRINTABLE)(?:=\r{0,2}\n|[^\r\n])*+")
_CHARSET: Final = re.compile(rb'[^:]{1,200}?;CHARSET="?([\w-]{1,40})', re.IGNORECASE)
# Not at the beginning or end of a line, where they separate no words.
_OFFICE_BREAKS: Final = re.compile(r"(?<=[^\r\n\v\f])[\v\f]++(?=[^\r\n]|\r?\n[ \t])")


def folded(line: bytes) -> bytes:
    """Fold a UTF-8 line to the maximum line length without splitting a character, and append CRLF."""
    pieces, start, room = [], 0, _LINE_BYTES
    while len(line) - start > room:
        stop = start + room
        while line[stop] & 0xC0 == 0x80:  # within a character
            stop -= 1
        pieces.append(line[start:stop])
        start, room = stop, _LINE_BYTES - 1
    return b"\r\n ".join([*pieces, line[start:]]) + b"\r\n"


def in_utf8_if_wide(data: bytes, codec: str = "") -> bytes:
    """Return a file in which lines can be found: UTF-16 and UTF-32 become UTF-8."""
    wide = marked_charset(data) or codec
    return decode(data, codec).text.encode() if wide.startswith(("utf-16", "utf-32")) else data


def undeclared_text(data: bytes) -> bytes:
    """Return the lines that are not UTF-8 and name no charset, unfolded and without quoted-printable."""
    if _is_utf8(data) and not _QUOTED_PRINTABLE.search(data):
        return b""
    lines = []
    for line in _FOLD.sub(b"", _QUOTED_LINE.sub(_without_soft_breaks, data)).splitlines():
        head, colon, value = line.partition(b":")
        plain = head + colon + binascii.a2b_qp(value) if _QUOTED_PRINTABLE.search(head) else line
        if not _is_utf8(plain) and not declared_codec(line):
            lines.append(plain.replace(b"\0", b""))
    return b"\n".join([*lines, b""]) if lines else b""


def declared_codec(line: bytes) -> str:
    """Return the codec that the `CHARSET` parameter of a line names, or ""."""
    label = _CHARSET.match(line)
    codec = codec_of(label[1].decode()) if label else ""
    # The parameter was found as ASCII, so the line cannot be UTF-16.
    return "" if codec.startswith(("utf-16", "utf-32")) else codec


def _without_soft_breaks(line: re.Match[bytes]) -> bytes:
    return re.sub(rb"=\r*\n", b"", line[0])


def _is_utf8(data: bytes) -> bool:
    try:
        data.decode()
    except UnicodeDecodeError:
        return False
    return True


def unindented(lines: Iterable[bytes]) -> Iterator[tuple[bytes, bool]]:
    """Yield each line without the indentation of a template, and whether it is a property that had one.

    A space at the beginning normally continues the line before. So an indentation is recognized only at
    or after a line such as BEGIN:VCARD, and lasts until a property has none.
    """
    depth, previous = 0, b""
    for line in lines:
        text = line.lstrip(b" \t")
        width = len(line) - len(text)
        is_property = bool(width or depth) and _PROPERTY.match(text) is not None
        if is_property and (
            width in (0, depth)
            or _NEVER_FOLDED.fullmatch(previous)
            or ((width < depth or len(previous) < FOLDED_BYTES) and _NEVER_FOLDED.fullmatch(text))
        ):
            depth, previous = width, text
            yield text, width > 0
        else:
            previous = line if text else previous
            yield line[depth:] if width > depth or not text else line, False


def with_escaped_breaks(text: str) -> str:
    """Return lines with `\\n` for the vertical tabs and form feeds with which office programs break texts."""
    return _OFFICE_BREAKS.sub(lambda found: r"\n" * len(found[0]), text)
