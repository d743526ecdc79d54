"""Frees the memory that an engine has filled under load, when it has become idle.

Without writes, the memtables are flushed, which also shortens the next start. Without reads, the data blocks
leave the cache; the operating system still caches the files. Indexes stay, because they take long to read.
"""

from __future__ import annotations

from typing import Final

from penncloud.platform.errors import PennCloudError
from penncloud.store.lsm.block import Block
from penncloud.store.lsm.flush import Flusher
from penncloud.store.lsm.store import Store

IDLE_S: Final = 10.0
# The most that an idle engine writes and reads in `IDLE_S`. Background jobs do a little of both.
_MAX_WRITTEN_BYTES: Final = 32 * 1024
_MAX_READ_BLOCKS: Final = 100
# Smaller memtables stay, because many small tables would cause more compactions.
MIN_FLUSHED_BYTES: Final = 1024 * 1024


class IdleMemory:
    def __init__(self, store: Store, flusher: Flusher) -> None:
        self._store = store
        self._flusher = flusher
        self._checked_at = store.clock.seconds()
        self._memory_bytes = 0
        self._read_blocks = 0

    def free(self) -> None:
        """Free what has not been in use since the last check. Call this periodically."""
        store, cache = self._store, self._store.cache
        now = store.clock.seconds()
        if now - self._checked_at < IDLE_S:
            return
        self._checked_at = now
        written_bytes = store.memory_bytes - self._memory_bytes
        read_blocks = cache.hits + cache.misses - self._read_blocks
        self._memory_bytes += written_bytes
        self._read_blocks += read_blocks
        if read_blocks <= _MAX_READ_BLOCKS:
            cache.remove_kind(Block)
        if 0 <= written_bytes <= _MAX_WRITTEN_BYTES and store.memory_bytes >= MIN_FLUSHED_BYTES:
            self._flush()

    def _flush(self) -> None:
        for tablet in self._store.tablets.values():
            if tablet.active.size_bytes >= MIN_FLUSHED_BYTES and not tablet.damaged:
                flushed = self._flusher.request(tablet.tablet)
                flushed.addErrback(lambda failure: failure.trap(PennCloudError))
