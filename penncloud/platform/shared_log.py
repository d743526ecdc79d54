"""An append-only file in memory that the workers of a frontend share, for large results that never change.

There are no locks: the kernel does not interleave the writes to a file with `O_APPEND`. If a process is
killed while it writes, the entries after its own are not found.
"""

from __future__ import annotations

import fcntl
import os
import struct
from collections.abc import Iterator
from contextlib import suppress
from hashlib import blake2s
from typing import Final

from penncloud.platform.memory_files import create_memory_file

MAX_BYTES: Final = 64 * 1024 * 1024
# Precedes each value: the hash of its key, its own hash, and its length.
_HEADER: Final = struct.Struct("32s32sI")


def create_shared_log() -> int:
    """Return the file descriptor of a new file for `SharedLog`. Raises OSError."""
    descriptor = create_memory_file("penncloud-results")
    fcntl.fcntl(descriptor, fcntl.F_SETFL, os.O_APPEND)
    return descriptor


class SharedLog:
    """A process's view of the file. Entries that would exceed `max_bytes` are dropped."""

    def __init__(self, descriptor: int, max_bytes: int = MAX_BYTES) -> None:
        self._descriptor = descriptor
        self._max_bytes = max_bytes

    def get(self, key: str) -> bytes | None:
        """Return the first value of a key. This reads all headers before it."""
        wanted = _hash(key.encode())
        for key_hash, value_hash, length, start in self._headers():
            if key_hash == wanted:
                value = os.pread(self._descriptor, length, start)
                return value if _hash(value) == value_hash else None
        return None

    def set(self, key: str, value: bytes) -> None:
        entry = _HEADER.pack(_hash(key.encode()), _hash(value), len(value)) + value
        if os.fstat(self._descriptor).st_size + len(entry) <= self._max_bytes:
            # If no memory is left, other processes compute the value themselves.
            with suppress(OSError):
                os.write(self._descriptor, entry)

    def _headers(self) -> Iterator[tuple[bytes, bytes, int, int]]:
        """Yield the fields of each header, and the offset of its value."""
        offset = 0
        while len(header := os.pread(self._descriptor, _HEADER.size, offset)) == _HEADER.size:
            key_hash, value_hash, length = _HEADER.unpack(header)
            yield key_hash, value_hash, length, offset + _HEADER.size
            offset += _HEADER.size + length


def _hash(data: bytes) -> bytes:
    return blake2s(data).digest()
