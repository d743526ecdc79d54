"""Fields of a line: percent-encoded names and decimal numbers."""

from __future__ import annotations

import re
from typing import Final

from penncloud.store.wire.limits import MAX_COUNTER

_UNSAFE: Final = re.compile(rb"[^\x20-\x24\x26-\x3a\x3c-\x7e]")
_SAFE: Final = _UNSAFE.sub(b"", bytes(range(256)))
_ESCAPE: Final = re.compile(rb"%([0-9A-Fa-f]{2})?")
_NUMBER: Final = re.compile(rb"[0-9]{1,19}\Z")
_SIGNED_NUMBER: Final = re.compile(rb"-?[0-9]{1,19}\Z")


class InvalidField(ValueError):
    """A field has the wrong format."""


def quote(name: bytes) -> bytes:
    """Replace bytes outside printable ASCII, `;` and `%` by `%XX`."""
    if not name.translate(None, _SAFE):  # much faster than a regular expression
        return name
    return _UNSAFE.sub(lambda match: b"%%%02X" % match.group()[0], name)


def unquote(text: bytes) -> bytes:
    """Return the name whose `quote` is given. Raises InvalidField."""
    if b"%" not in text:
        if _UNSAFE.search(text):
            raise InvalidField("bytes outside printable ASCII must be percent-encoded")
        return text
    if _UNSAFE.search(text.replace(b"%", b"")):
        raise InvalidField("bytes outside printable ASCII must be percent-encoded")
    return _ESCAPE.sub(_unescape, text)


def _unescape(match: re.Match[bytes]) -> bytes:
    digits = match.group(1)
    if digits is None:
        raise InvalidField("% must be followed by two hexadecimal digits")
    return bytes((int(digits, 16),))


def parse_number(text: bytes) -> int:
    """Parse a decimal number up to MAX_COUNTER. Raises InvalidField."""
    if not _NUMBER.match(text) or (value := int(text)) > MAX_COUNTER:
        raise InvalidField("expected a decimal number")
    return value


def parse_signed_number(text: bytes) -> int:
    """Parse a decimal number from -MAX_COUNTER to MAX_COUNTER. Raises InvalidField."""
    if not _SIGNED_NUMBER.match(text) or abs(value := int(text)) > MAX_COUNTER:
        raise InvalidField("expected a decimal number")
    return value
