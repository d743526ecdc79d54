"""Derives inputs from others without knowledge of the parser."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

_SPECIAL = (*(bytes([each]) for each in b'\0\r\n\t "\\()<>[]{}@:;,=*%&-\x80\xff'), b"9" * 30)


def mutate(random: Random, samples: Sequence[bytes]) -> bytes:
    """Return a sample in which a few places were removed or replaced."""
    data = random.choice(samples)
    for _ in range(random.randint(0, 4)):
        at = random.randint(0, len(data))
        other = random.choice(samples)
        start = random.randint(0, len(other))
        new = random.choice((b"", random.choice(_SPECIAL), other[start : start + 20]))
        data = data[:at] + new + data[at + random.choice((0, 1, 5)) :]
    return data


def stretch(random: Random, data: bytes, size: int) -> bytes:
    """Repeat a piece of the data until it has `size` bytes. This reveals work that grows too fast."""
    start = random.randint(0, len(data))
    end = start + random.choice((1, 1, 2, 3, 4, random.randint(5, 20), random.randint(20, 200)))
    piece = data[start:end] or random.choice(_SPECIAL)
    return data[:start] + piece * max(1, (size - len(data)) // len(piece)) + data[end:]
