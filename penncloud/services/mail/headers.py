"""Bounded parser for the header section of a message.

Python's `email` package cannot be used for untrusted mail: `getaddresses` recurses on nested comments,
`decode_header` takes quadratic time, and the feed parser's time grows with the nesting of multiparts. This
parser takes linear time and accepts any bytes.
"""

from __future__ import annotations

import binascii
import codecs
import re
import unicodedata
from collections.abc import Mapping

from attrs import frozen

from penncloud.services.mail.addresses import NamedAddress, parse_address_list

# Bytes and fields of one header section; the rest is ignored.
MAX_HEADER_BYTES = 256 * 1024
MAX_FIELDS = 2000
# Characters of one decoded value; longer ones are cut.
MAX_VALUE_CHARS = 32 * 1024
# Parameters of one Content-Type or Content-Disposition.
MAX_PARAMETERS = 64

# Lines that begin with "--" are delimiters of multiparts.
_FIELD = re.compile(rb"(?!--)([!-9;-~]+)[ \t]*:(.*)", re.S)
_WHOLE_FIELD = re.compile(rb"([!-9;-~]+)[ \t]*:[^\n]*\n?(?:[ \t][^\n]*\n?)*")
_ENCODED_WORD = re.compile(r"=\?([!-)+-<>@-~]{1,60})(?:\*[^?]{0,60})?\?([bBqQ])\?([^?\s]*)\?=")
_PARAMETER = re.compile(
    r'\s*([^\s=;"]+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"?|([^;]*))[^;]*;?|[^;]*;?', re.S
)
_MESSAGE_ID = re.compile(r"<[^<>\s\x00-\x1f\x7f-\x9f]{1,900}>")
# Codecs that are not character sets or take quadratic time.
_REFUSED_CHARSETS = frozenset({"idna", "punycode", "unicode-escape", "raw-unicode-escape", "utf-7"})
# Python's codec name -> the codec to use instead, because senders mean the larger character set
# (https://encoding.spec.whatwg.org/#names-and-labels).
_SUPERSETS = {
    "iso8859-1": "cp1252",
    "iso8859-9": "cp1254",
    "iso8859-11": "cp874",
    "tis-620": "cp874",
    "gb2312": "gb18030",
    "gbk": "gb18030",
    "euc_kr": "cp949",
    "shift_jis": "cp932",
    "big5": "big5hkscs",
}


@frozen
class Headers:
    """Fields in the order of the message: (name in lower case, value with its line breaks)."""

    fields: tuple[tuple[str, bytes], ...]

    def raw(self, name: str) -> bytes | None:
        """Return the first field of this name, unfolded."""
        for known, value in self.fields:
            if known == name:
                return value.replace(b"\r\n", b"")
        return None

    def text(self, name: str) -> str:
        """Return the first field of this name, decoded (RFC 2047) and without control characters."""
        value = self.raw(name)
        return "" if value is None else decode_text(value)

    def addresses(self, name: str, at_most: int = 1000) -> list[NamedAddress]:
        """Return the addresses in a field such as To. Entries without an address have only a name.

        Names are decoded after the list was parsed, because an encoded name may contain commas and
        angle brackets, which do not separate addresses (RFC 2047, 6.2).
        """
        value = decode_bytes(self.raw(name) or b"", "")[:MAX_VALUE_CHARS]
        found = []
        for each in parse_address_list(clean_text(value), at_most):
            if "@" in each.address:
                found.append(NamedAddress(decode_text(each.name.encode()), each.address))
            else:
                found.append(NamedAddress(decode_text((each.name or each.address).encode()), ""))
        return found

    def message_ids(self, name: str, at_most: int = 50) -> list[str]:
        """Return the last `at_most` identifiers (`<...>`) of Message-ID, In-Reply-To or References."""
        value = self.raw(name) or b""
        return _MESSAGE_ID.findall(value.decode("utf-8", "replace"))[-at_most:]


def parse_headers(data: bytes, start: int = 0, end: int | None = None) -> tuple[Headers, int]:
    """Return the header section that begins at `start`, and the offset of the body.

    The section ends at an empty line, before a line that is not part of a field, at `end`, or after
    `MAX_HEADER_BYTES`. Lines may end in a bare LF, which occurs in messages that are attached to others.
    """
    stop = min(len(data) if end is None else end, start + MAX_HEADER_BYTES)
    found: list[tuple[str, list[bytes]]] = []
    at = start
    while at < stop:
        next_line = data.find(b"\n", at, stop) + 1 or stop
        line = data[at:next_line].rstrip(b"\r\n")
        if not line:
            at = next_line
            break
        if line[:1] in (b" ", b"\t") and found:
            found[-1][1].append(line)
        elif match := _FIELD.fullmatch(line):
            found.append((match[1].decode("ascii").lower(), [match[2]]))
        else:
            break
        at = next_line
    fields = ((name, b"\r\n".join(parts).strip()) for name, parts in found[:MAX_FIELDS])
    return Headers(tuple(fields)), at


def select_fields(header: bytes, names: frozenset[str], *, excluded: bool) -> bytes:
    """Return some fields of a header section, and an empty line.

    `names` are in lower case. `excluded`: return all other fields.
    """
    found = [
        match[0]
        for match in _WHOLE_FIELD.finditer(header)
        if (match[1].decode("ascii").lower() in names) != excluded
    ]
    return b"".join(found) + b"\r\n"


def decode_bytes(data: bytes, charset: str, *, is_cut: bool = False) -> str:
    """Decode text that is labelled with `charset`, or "" without label.

    Text without a usable or with a wrong label is UTF-8 if it is valid UTF-8. Text without a label is
    otherwise windows-1252. `is_cut`: `data` may end in the middle of a character.
    """
    try:
        name = codecs.lookup(charset).name if charset else "ascii"
    except (LookupError, ValueError):
        name = "ascii"
    if name not in _REFUSED_CHARSETS and name != "ascii":
        name = _SUPERSETS.get(name, name)
        try:
            return data.decode(name)
        except ValueError:
            if not _is_utf8(data, is_cut=is_cut):
                return data.decode(name, "replace")
    try:
        return codecs.utf_8_decode(data, "strict", not is_cut)[0]
    except UnicodeDecodeError:
        return data.decode("cp1252", "replace")


def _is_utf8(data: bytes, *, is_cut: bool) -> bool:
    try:
        codecs.utf_8_decode(data, "strict", not is_cut)
    except UnicodeDecodeError:
        return False
    return True


def decode_text(value: bytes) -> str:
    """Decode an unstructured field (RFC 2047). Control characters and bidi overrides are removed."""
    limit = MAX_VALUE_CHARS * 4
    text = decode_bytes(value[:limit], "", is_cut=len(value) > limit)[:MAX_VALUE_CHARS]
    if "=?" not in text:
        return clean_text(text)
    pieces: list[str] = []
    pending: tuple[str, bytes] | None = None  # encoded words of one charset may split a character
    at = 0
    for match in _ENCODED_WORD.finditer(text):
        between = text[at : match.start()]
        charset, word = match.group(1).lower(), _encoded_word(match.group(2), match.group(3))
        adjacent = pending is not None and not between.strip()
        if pending is not None and adjacent and pending[0] == charset:
            pending = (charset, pending[1] + word)
        else:
            if pending is not None:
                pieces.append(decode_bytes(pending[1], pending[0]))
            if not adjacent:
                pieces.append(between)
            pending = (charset, word)
        at = match.end()
    if pending is not None:
        pieces.append(decode_bytes(pending[1], pending[0]))
    pieces.append(text[at:])
    return clean_text("".join(pieces))


def _encoded_word(encoding: str, text: str) -> bytes:
    raw = text.encode("utf-8")
    if encoding in "qQ":
        return binascii.a2b_qp(raw, header=True)
    try:
        return binascii.a2b_base64(raw + b"=" * (-len(raw) % 4))
    except binascii.Error:
        return raw


def clean_text(text: str) -> str:
    """Return one line of text without control characters, direction overrides and surrogates."""
    if not (text.isascii() and text.isprintable()):
        text = "".join(
            " " if char in "\t\r\n" else char
            for char in text
            if char in "\t\r\n" or unicodedata.category(char) not in ("Cc", "Cs", "Co")
        )
        text = re.sub("[\u202a-\u202e\u2066-\u2069\u200e\u200f\u061c\ufeff]", "", text)
    return (re.sub(r" {2,}", " ", text) if "  " in text else text).strip()


def parse_parameters(value: bytes) -> tuple[str, Mapping[str, str]]:
    """Split `text/plain; charset=utf-8; name="x"` into value and parameters (RFC 2045, 2231)."""
    text = decode_bytes(value[: MAX_VALUE_CHARS * 4], "")[:MAX_VALUE_CHARS]
    main, _, rest = text.partition(";")
    plain: dict[str, str] = {}
    parts: dict[str, dict[int, tuple[str, bool]]] = {}
    for name, given in _pairs(rest):
        base, star, tail = name.partition("*")
        if not star:
            plain.setdefault(base, given)
        elif tail == "":
            parts.setdefault(base, {})[0] = (given, True)
        else:
            number = tail.removesuffix("*")
            if number.isdecimal() and len(number) < 4:
                parts.setdefault(base, {})[int(number)] = (given, tail.endswith("*"))
    for base, numbered in parts.items():
        plain[base] = _continued(numbered)
    return clean_text(main).lower(), plain


def raw_parameters(value: bytes) -> list[tuple[str, str]]:
    """Return names and values of the parameters of a field as they are written, without decoding them."""
    return _pairs(decode_bytes(value[: MAX_VALUE_CHARS * 4], "").partition(";")[2])


def _pairs(text: str) -> list[tuple[str, str]]:
    found: list[tuple[str, str]] = []
    at = 0
    while at < len(text) and len(found) < MAX_PARAMETERS:
        match = _PARAMETER.match(text, at)
        if match is None or match.end() == at:
            break
        at = match.end()
        if match.group(1):
            quoted = match.group(2)
            value = re.sub(r"\\(.)", r"\1", quoted) if quoted is not None else match.group(3)
            found.append((match.group(1).lower(), value.strip()))
    return found


def _continued(numbered: Mapping[int, tuple[str, bool]]) -> str:
    charset = "utf-8"
    joined = b""
    for position, number in enumerate(sorted(numbered)):
        value, is_encoded = numbered[number]
        if position == 0 and is_encoded and value.count("'") >= 2:
            charset, _, value = value.split("'", 2)
        raw = value.encode("utf-8")
        if is_encoded:
            raw = re.sub(rb"%([0-9A-Fa-f]{2})", lambda m: bytes.fromhex(m.group(1).decode()), raw)
        joined += raw
    return decode_bytes(joined, charset)
