"""Turns bytes into text: by a byte order mark, a given codec, as UTF-8, or as Firefox's detector reads them.

The detector, chardetng, can be wrong about short texts, and knows no code pages of DOS or the Macintosh. So
whatever stores the result lets its user choose another encoding, see `services.formats.readings`.
"""

from __future__ import annotations

import codecs
import re
from typing import Final

from attrs import frozen

from penncloud.platform.text.charset_labels import codec_of

# UTF-32 is first, because one of its marks begins like one of UTF-16.
_BYTE_ORDER_MARKS: Final = {
    codecs.BOM_UTF32_LE: "utf-32le",
    codecs.BOM_UTF32_BE: "utf-32be",
    codecs.BOM_UTF8: "utf-8",
    codecs.BOM_UTF16_LE: "utf-16le",
    codecs.BOM_UTF16_BE: "utf-16be",
}
# Two Latin characters serve as a mark, as in XML 1.0, appendix F.
_UNMARKED_UTF16: Final = re.compile(rb"([^\0]\0[^\0]\0)|\0[^\0]\0[^\0]")
# ISO-2022-JP has only the bytes of ASCII, so it is valid UTF-8.
_JIS_ESCAPE: Final = b"\x1b$"
_NOT_ASCII: Final = re.compile(rb"[\x80-\xff]|\x1b\$")
# The detector holds the GIL, so it gets only this much.
_SAMPLE_BYTES: Final = 16 * 1024
_CONTEXT_BYTES: Final = 32
# The detector takes the £ and ¥ of Windows-1252 for Ł and Ľ. These bytes are signs unless they are in a word,
# an initial, or a four-byte character of GB 18030.
_CURRENCY_SIGN: Final = re.compile(rb"(?<![@-\xff])(?<![\x81-\xfe]\d)[\xa3\xa5](?![.@-\xff])")
# The detector allows the characters that Windows adds to these.
_SUPERSETS: Final = {"euc_jp": "euc_jis_2004", "iso2022_jp": "iso2022_jp_ext"}


@frozen
class Decoded:
    """A text without its byte order mark, and the name of the Python codec that has decoded it."""

    text: str
    codec: str


def decode(data: bytes, codec: str = "", *, is_cut: bool = False) -> Decoded:
    """Decode any bytes. Invalid ones become U+FFFD. See `find_codec` for the arguments."""
    codec = find_codec(data, codec, is_cut=is_cut)
    decoder = codecs.getincrementaldecoder(codec)("replace")
    return Decoded(decoder.decode(data.removeprefix(byte_order_mark(data)), not is_cut), codec)


def find_codec(data: bytes, codec: str = "", *, is_cut: bool = False) -> str:
    """Return the Python codec of a text. Only a byte order mark overrides a declared or chosen `codec`.

    `is_cut`: `data` is the beginning of the text, and may end within a character.
    """
    if codec and not byte_order_mark(data):
        return codec
    detected = codec_of(detect_charset(data, is_cut=is_cut))
    return _SUPERSETS.get(detected, detected)


def detect_charset(data: bytes, *, is_cut: bool = False) -> str:
    """Return the charset of a text that declares none, as browsers name it."""
    if charset := marked_charset(data):
        return charset
    if _JIS_ESCAPE not in data and is_utf8(data, is_cut=is_cut):
        return "utf-8"
    import chardetng_py

    first = _NOT_ASCII.search(data)
    start = max(0, first.start() - _CONTEXT_BYTES) if first else 0
    end = start + _SAMPLE_BYTES
    detector = chardetng_py.EncodingDetector()
    sample = _CURRENCY_SIGN.sub(b"$", data[start:end])
    detector.feed(sample, last=not is_cut and end >= len(data))
    guess: str = detector.guess(tld=None, allow_utf8=_JIS_ESCAPE in data).lower()
    return guess.replace("cp874", "windows-874")  # The library has renamed this one for Python.


def byte_order_mark(data: bytes) -> bytes:
    return next((mark for mark in _BYTE_ORDER_MARKS if data.startswith(mark)), b"")


def marked_charset(data: bytes) -> str:
    """Return the Unicode encoding that the first bytes of a text name, or ""."""
    if mark := byte_order_mark(data):
        return _BYTE_ORDER_MARKS[mark]
    if unmarked := _UNMARKED_UTF16.match(data):
        return "utf-16le" if unmarked[1] else "utf-16be"
    return ""


def is_utf8(data: bytes, *, is_cut: bool = False) -> bool:
    """Return whether a text is UTF-8, apart from a few damaged characters.

    After one invalid byte, the detector would choose an encoding that garbles all other characters.
    """
    text = codecs.utf_8_decode(data, "replace", not is_cut)[0]
    if "\ufffd" not in text:
        return True
    invalid = text.count("\ufffd") - data.count("\ufffd".encode())
    valid = len(text) - len(text.encode("ascii", "ignore")) - invalid
    return valid >= 3 * invalid
