"""What requests and replies have in common: lines with fields, which may end with a value of any bytes."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from attrs import define, field

from penncloud.store.wire.fields import InvalidField, parse_number
from penncloud.store.wire.limits import MAX_HEADER_BYTES, MAX_VALUE_BYTES

TOO_LARGE: Final = f"a value can have at most {MAX_VALUE_BYTES} bytes"
TOO_LONG: Final = f"a line is longer than {MAX_HEADER_BYTES} bytes"
WRONG_SIZE: Final = "a value does not end where its size says"
# Smaller pieces of a value are joined at once, because each piece needs additional memory.
_MIN_PIECE_BYTES: Final = 4096


class FramingError(Exception):
    """The stream is corrupt, so the start of the next message is unknown."""

    def __init__(self, code: str, text: str) -> None:
        super().__init__(code, text)
        self.code = code
        self.text = text


def parse_size(text: bytes) -> int:
    """Parse the size of a value. If it is invalid, the start of the next message is unknown."""
    try:
        return parse_number(text)
    except InvalidField as error:
        raise FramingError("SIZE", "a size must be a decimal number") from error


def before_value(counts: Mapping[bytes, int]) -> re.Pattern[bytes]:
    """Return the regex for a line up to its value. `counts` has the number of fields after each command."""
    heads = [re.escape(command) + b";" + b"[^;]*+;" * count for command, count in counts.items()]
    return re.compile(b"|".join(heads))


@define
class PartialLine:
    """A line whose value is still arriving. The pieces are joined at the end, to copy them only once.

    `is_skipped`: the value is too large, and is discarded.
    """

    fields: list[bytes]
    missing_bytes: int
    is_skipped: bool = False
    pieces: list[bytearray | memoryview] = field(factory=list)

    def add(self, piece: memoryview) -> None:
        self.missing_bytes -= len(piece)
        if self.is_skipped:
            return
        if len(piece) >= _MIN_PIECE_BYTES:
            self.pieces.append(piece)
        elif self.pieces and isinstance(self.pieces[-1], bytearray):
            self.pieces[-1].extend(piece)
        else:
            self.pieces.append(bytearray(piece))
