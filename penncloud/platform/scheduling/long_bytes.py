"""Operations on values of many megabytes, in pieces.

A single call of `bytes.count` or `bytes.find` keeps the interpreter's lock to its end. So it stops the
reactor even if it is made in a thread.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterable, Iterator
from io import BytesIO
from typing import Final

PIECE_BYTES: Final = 128 * 1024


def pieces_of(data: bytes) -> Iterator[bytes]:
    return (data[start : start + PIECE_BYTES] for start in range(0, len(data), PIECE_BYTES))


async def stream_of(*contents: bytes) -> AsyncGenerator[bytes]:
    """Yield contents from memory in pieces, for a function that reads a stream."""
    for content in contents:
        for piece in pieces_of(content):
            yield piece


async def join_pieces(pieces: AsyncIterable[bytes]) -> bytes:
    """Concatenate byte pieces, copying each as it arrives instead of all at the end."""
    joined = BytesIO()
    async for piece in pieces:
        joined.write(piece)
    return joined.getvalue()


def count_byte(data: bytes, byte: bytes, start: int, end: int) -> int:
    """Count a byte like `bytes.count`, but in chunks, so that the GIL is not held for long."""
    starts = range(start, end, PIECE_BYTES)
    return sum(data.count(byte, at, min(at + PIECE_BYTES, end)) for at in starts)


def find_bytes(data: bytes, wanted: bytes, start: int, end: int) -> int:
    """Search like `bytes.find`, but in chunks, so that the GIL is not held for long."""
    if end - start <= PIECE_BYTES:
        return data.find(wanted, start, end)
    for at in range(start, end, PIECE_BYTES):
        found = data.find(wanted, at, min(at + PIECE_BYTES + len(wanted), end))
        if found >= 0:
            return found
    return -1
