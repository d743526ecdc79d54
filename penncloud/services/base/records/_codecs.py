"""Codecs that convert cell values, and the variable parts of column names, to and from bytes."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable
from functools import partial
from typing import Final, Literal

import msgspec
from attrs import frozen

from penncloud.platform.i18n.encoding import decode_worded, encode_worded
from penncloud.platform.stored import decode_json, decode_msgpack
from penncloud.platform.text.msgspec_texts import plain_text


@frozen
class Codec[T]:
    """Converts between values and their bytes. `label` names the type on the page of the data model.

    `decode_known` is a faster `decode` that raises msgspec.ValidationError for unknown fields.
    """

    label: str
    encode: Callable[[T], bytes]
    decode: Callable[[bytes], T]
    decode_known: Callable[[bytes], T] | None = None


def json_of[T](kind: type[T], *, stored: Callable[[T], T] | None = None) -> Codec[T]:
    """Return the codec for a type as JSON. `stored` clears the fields that are not to be written."""
    encode = msgspec.json.Encoder(enc_hook=plain_text).encode
    return Codec(
        f"`{_name(kind)}` as JSON",
        encode if stored is None else lambda value: encode(stored(value)),
        partial(decode_json, kind=kind),
        msgspec.json.Decoder(kind).decode,
    )


def worded_json_of[S: msgspec.Struct](kind: type[S]) -> Codec[S]:
    """Like `json_of`, for a struct whose messages are to stay translatable."""
    return Codec(f"`{_name(kind)}` as JSON", encode_worded, partial(decode_worded, kind=kind))


def msgpack_of[T](kind: type[T]) -> Codec[T]:
    encoder = msgspec.msgpack.Encoder(enc_hook=plain_text)
    decoder = msgspec.msgpack.Decoder(kind)
    return Codec(
        f"`{_name(kind)}` as MessagePack",
        encoder.encode,
        partial(decode_msgpack, kind=kind),
        decoder.decode,
    )


def digits(count: int) -> Codec[int]:
    """Return the codec for zero-padded decimal numbers, whose bytes sort in numeric order."""
    return Codec(f"{count} digits", (b"%%0%dd" % count).__mod__, int)


def hex_digits(count: int) -> Codec[int]:
    """Like `digits`, for hexadecimal numbers."""
    return Codec(f"{count} hex digits", (b"%%0%dx" % count).__mod__, partial(int, base=16))


def digest(count: int = 64) -> Codec[str]:
    """Return the codec that stores a string in a key as its SHA-256. Such a key cannot be decoded."""

    def encode(text: str) -> bytes:
        return hashlib.sha256(text.encode()).hexdigest()[:count].encode()

    def decode(data: bytes) -> str:
        raise TypeError(f"{data!r} is only a digest")

    return Codec(f"{count} hex digits of a SHA-256", encode, decode)


def _name(kind: object) -> str:
    name = kind.__name__ if isinstance(kind, type) else str(kind)
    return re.sub(r"\b(\w+\.)*_?(?=\w)", "", name)


BYTES: Final[Codec[bytes]] = Codec("bytes", bytes, bytes)
TEXT: Final[Codec[str]] = Codec("text", str.encode, bytes.decode)
INTEGER: Final[Codec[int]] = Codec("number", b"%d".__mod__, int)
# A number that is changed with `Column.add`.
COUNTER: Final[Codec[int]] = Codec("counter", INTEGER.encode, int)
# The number with which `Columns.append` ends a name.
HEX: Final = hex_digits(16)
# A cell whose existence is its only information, see `Column.mark`.
MARK: Final[Codec[Literal[True]]] = Codec("empty", lambda _: b"", lambda _: True)
