"""A cache in memory that the workers of a frontend share, for small results and rates.

The cache has no locks. An entry that is read while it is written fails its checksum, and counts as missing.
"""

from __future__ import annotations

import fcntl
import mmap
import os
import weakref
from collections import deque
from collections.abc import Hashable
from hashlib import blake2s
from typing import Final

import msgspec

from penncloud.platform.cache import Cache
from penncloud.platform.memory_files import create_memory_file

_KEY_BYTES: Final = 32
# A slot has the id of its key, a checksum, the length of the value, and the value.
_ID_BYTES: Final = 8
_CHECKSUM_BYTES: Final = 16
_SLOT_BYTES: Final = 128
_MAX_VALUE_BYTES: Final = _SLOT_BYTES - _ID_BYTES - _CHECKSUM_BYTES - 1
_FREE: Final = bytes(_ID_BYTES)
SLOTS: Final = 32_768
# The cache is set-associative: a key can be in this many consecutive slots.
_WAYS: Final = 8
# Fewer than the eight bytes of a signed file offset.
_OFFSET_BYTES: Final = 7
_MAX_OVERDUE_LOCKS: Final = 256


def create_shared_memory() -> int:
    """Return the file descriptor of new memory for `SharedMemory`. Raises OSError."""
    descriptor = create_memory_file("penncloud-workers")
    os.write(descriptor, os.urandom(_KEY_BYTES))
    os.ftruncate(descriptor, _KEY_BYTES + SLOTS * _SLOT_BYTES)
    return descriptor


class SharedMemory:
    """A process's view of the memory. `key` is a secret that only the processes with this memory know."""

    def __init__(self, descriptor: int) -> None:
        self.content = mmap.mmap(descriptor, 0)
        self.key = self.content[:_KEY_BYTES]
        # The keys for which this process has given up waiting, because their holder seems to hang.
        self.overdue_locks: deque[Hashable] = deque(maxlen=_MAX_OVERDUE_LOCKS)
        self._descriptor = os.dup(descriptor)
        weakref.finalize(self, os.close, self._descriptor)

    def try_lock(self, key: Hashable) -> bool:
        """Lock a key unless another process has locked it. The kernel unlocks it if this process dies."""
        try:
            fcntl.lockf(self._descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, self._lock_offset(key))
        except BlockingIOError, PermissionError:
            return False
        return True

    def unlock(self, key: Hashable) -> None:
        fcntl.lockf(self._descriptor, fcntl.LOCK_UN, 1, self._lock_offset(key))

    def _lock_offset(self, key: Hashable) -> int:
        """Return the offset of the byte that is locked for a key. It can be beyond the end of the file."""
        digest = blake2s(msgspec.msgpack.encode(key), key=self.key, digest_size=_OFFSET_BYTES)
        return int.from_bytes(digest.digest())


class SharedCache[K: Hashable, V]:
    """Like `cache.Cache`, for small values of type `kind`. A new entry may evict a random other one."""

    def __init__(self, memory: SharedMemory, name: str, kind: type[V]) -> None:
        self._memory = memory.content
        self._secret = memory.key
        self._name = name
        self._decoder = msgspec.msgpack.Decoder(kind)

    def get(self, key: K, version: object = None) -> V | None:
        for start in self._find(*self._locate(key)):
            entry = self._memory[start + _ID_BYTES : start + _SLOT_BYTES]
            checksum, rest = entry[:_CHECKSUM_BYTES], entry[_CHECKSUM_BYTES:]
            value = rest[1 : 1 + rest[0]]
            if checksum == self._digest(key, version, value):
                return self._decoder.decode(value)
        return None

    def put(self, key: K, value: V, version: object = None) -> None:
        """Keep a value, unless it is too large."""
        encoded = msgspec.msgpack.encode(value)
        if len(encoded) > _MAX_VALUE_BYTES:
            self.discard(key)
            return
        checksum = self._digest(key, version, encoded)
        key_id, starts = self._locate(key)
        slot = key_id + checksum + bytes([len(encoded)]) + encoded
        # An entry is replaced in its slot, so that other processes do not miss it in the meantime.
        targets = self._find(key_id, starts) or self._find(_FREE, starts)[:1]
        evicted = starts[checksum[0] % _WAYS]
        for start in targets or [evicted]:
            self._memory[start : start + len(slot)] = slot

    def discard(self, key: K) -> None:
        for start in self._find(*self._locate(key)):
            self._memory[start : start + _ID_BYTES] = _FREE

    def _locate(self, key: K) -> tuple[bytes, range]:
        """Return the id of a key, and the offsets of the slots that it can be in."""
        digest = self._digest(key)
        first_slot = int.from_bytes(digest[_ID_BYTES:]) % (SLOTS // _WAYS) * _WAYS
        first = _KEY_BYTES + first_slot * _SLOT_BYTES
        return digest[:_ID_BYTES], range(first, first + _WAYS * _SLOT_BYTES, _SLOT_BYTES)

    def _find(self, key_id: bytes, starts: range) -> list[int]:
        return [each for each in starts if self._memory[each : each + _ID_BYTES] == key_id]

    def _digest(self, *parts: object) -> bytes:
        text = msgspec.msgpack.encode((self._name, parts))
        return blake2s(text, key=self._secret, digest_size=_CHECKSUM_BYTES).digest()


def frontend_cache[V](
    memory: SharedMemory | None, name: str, kind: type[V], max_bytes: int
) -> Cache[Hashable, V] | SharedCache[Hashable, V]:
    """Return a cache that all workers of a frontend share, or one of `max_bytes` outside a worker."""
    return Cache(name, max_bytes) if memory is None else SharedCache(memory, name, kind)
