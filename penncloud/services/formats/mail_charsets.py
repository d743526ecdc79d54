"""Decodes the text of mail by its charset label, which senders often omit or get wrong."""

from __future__ import annotations

import codecs
import re
from typing import Final

from penncloud.platform.text.charset_labels import codec_of
from penncloud.platform.text.decoding import byte_order_mark, decode, detect_charset

# Defaults of scripts that send UTF-8. Real text in these is hardly ever valid UTF-8.
_OFTEN_UTF8: Final = frozenset({"cp1250", "cp1252", "iso8859-2", "iso8859-15"})
_JIS_KANJI: Final = re.compile(rb"\x1b\$[B@]")
_JIS_SHIFT: Final = re.compile(rb"(\x1b\$[B@]|\x1b\([BHIJ]|[\x0e\x0f])")
_HALF_WIDTH_KANA: Final = bytes(n | 0x80 if 0x21 <= n <= 0x5F else n for n in range(256))


def decode_bytes(data: bytes, charset: str, *, is_cut: bool = False) -> str:
    """Decode text that is labelled with `charset`, or "" without label. Accepts any bytes.

    A byte order mark overrides the label. Without a usable label, or with one that is clearly wrong, the
    character set is detected. `is_cut`: `data` may end in the middle of a character.
    """
    if byte_order_mark(data):
        return decode(data).text
    codec = codec_of(charset) if charset else ""
    if codec.startswith("iso2022_jp") or (codec in ("", "utf-8") and _is_jis(data)):
        return _decode_jis(data, codec or "iso2022_jp", is_cut=is_cut)
    if codec in ("", "utf-8"):
        # Some UTF-16 is valid UTF-8, and its zero bytes would be dropped.
        text = None if b"\x00" in data[:100] else _utf8(data, is_cut=is_cut)
        return decode(data, is_cut=is_cut).text if text is None else text
    if codec in _OFTEN_UTF8 and (text := _utf8(data, is_cut=is_cut)) is not None:
        return text
    if codec == "utf-16":
        # Big-endian by RFC 2781, 4.3, but Windows leaves out the mark of little-endian text.
        codec = "utf-16-le" if data[1::2].count(0) > data[::2].count(0) else "utf-16-be"
    try:
        text = data.decode(codec)
    except ValueError:
        # Windows adds characters to EUC-JP, such as circled digits, which JIS X 0213 also has.
        larger = "euc_jis_2004" if codec == "euc_jp" else codec
        text = _utf8(data, is_cut=is_cut) or data.decode(larger, "replace")
    return re.sub("[\ud800-\udfff]", "\ufffd", text) if codec == "utf-7" else text


def decode_header_bytes(data: bytes, charset: str, *, is_cut: bool = False) -> str:
    """Decode a header field: UTF-8 (RFC 6532), or else `charset`, which is that of the message's text."""
    if data.isascii() and b"\x1b" not in data:
        return data.decode("ascii")
    if _is_8_bit(charset) and _utf8(data, is_cut=is_cut) is None:
        return decode_bytes(data, charset, is_cut=is_cut)
    return decode_bytes(data, "", is_cut=is_cut)


def header_charset(fields: bytes, label: str, body: bytes) -> str:
    """Return the charset of 8-bit header fields: that of the text, or a guess that the text supports."""
    if _is_8_bit(label) or _utf8(fields, is_cut=False) is not None:
        return label
    sample = fields if _utf8(body, is_cut=True) is not None else fields + b"\n" + body
    return detect_charset(sample, is_cut=True)


def _is_8_bit(label: str) -> bool:
    """Return whether a label names a legacy charset with 8-bit characters."""
    codec = codec_of(label)
    return codec != "" and not codec.startswith(("utf", "iso2022", "hz"))


def _utf8(data: bytes, *, is_cut: bool) -> str | None:
    try:
        return codecs.utf_8_decode(data, "strict", not is_cut)[0]
    except UnicodeDecodeError:
        return None


def _is_jis(data: bytes) -> bool:
    return data.isascii() and _JIS_KANJI.search(data) is not None


def _decode_jis(data: bytes, codec: str, *, is_cut: bool) -> str:
    """Decode ISO-2022-JP, also with the half-width kana and additional characters that Windows writes."""
    if b"\x0e" not in data:
        for each in (codec, "iso2022_jp_ext", "iso2022_jp_2", "iso2022_jp_2004"):
            try:
                text = data.decode(each)
            except ValueError, RuntimeError:  # The latter is for an invalid single shift.
                continue
            if "\x1b" not in text:
                return text
    if b"\x1b" not in data and not data.isascii():
        return _utf8(data, is_cut=is_cut) or data.decode("cp932", "replace")
    first, *rest = _JIS_SHIFT.split(data)
    converted = bytearray(first)
    for shift, run in zip(rest[::2], rest[1::2], strict=True):
        if shift in (b"\x1b(I", b"\x0e"):
            converted += run.translate(_HALF_WIDTH_KANA)
        elif _JIS_KANJI.match(shift):
            converted += re.sub(rb"[!-~]{2}", _shift_jis, run)
        else:
            converted += run
    return converted.decode("cp932", "replace")


def _shift_jis(pair: re.Match[bytes]) -> bytes:
    """Return the bytes in Shift-JIS for a row and cell of JIS X 0208."""
    row, cell = pair[0]
    first = (row + 1) // 2 + (0x70 if row <= 0x5E else 0xB0)
    second = cell + (0x7E if row % 2 == 0 else 0x1F if cell < 0x60 else 0x20)
    return bytes((first, second))
