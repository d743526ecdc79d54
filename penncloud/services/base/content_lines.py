"""The lines of iCalendar (RFC 5545, 3.1) and vCard (RFC 6350, 3.2).

Each format has its own reader, because that of vCard also repairs the encodings and broken lines of 2.1.
"""

from __future__ import annotations

import re
from typing import Final

_LINE_BYTES: Final = 75
# Not at the beginning or end of a line, where they separate no words.
_OFFICE_BREAKS: Final = re.compile(r"(?<=[^\r\n\v\f])[\v\f]++(?=[^\r\n]|\r?\n[ \t])")


def folded(line: bytes) -> bytes:
    """Return a line of UTF-8 in pieces that do not split a character, with its line end."""
    pieces, start, room = [], 0, _LINE_BYTES
    while len(line) - start > room:
        stop = start + room
        while line[stop] & 0xC0 == 0x80:  # within a character
            stop -= 1
        pieces.append(line[start:stop])
        start, room = stop, _LINE_BYTES - 1
    return b"\r\n ".join([*pieces, line[start:]]) + b"\r\n"


def with_escaped_breaks(text: str) -> str:
    """Return lines with `\\n` for the vertical tabs and form feeds with which office programs break texts."""
    return _OFFICE_BREAKS.sub(lambda found: r"\n" * len(found[0]), text)
