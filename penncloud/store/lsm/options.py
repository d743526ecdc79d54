"""Options of the storage engine."""

from __future__ import annotations

from typing import Literal

from attrs import frozen

MIB = 1024 * 1024
# Bytes of tables for which the cache grows by one. Their indexes take about this share.
_STORED_PER_CACHED = 64


@frozen
class EngineOptions:
    """Tuning options of the storage engine. The defaults are those of the configuration file."""

    # Total size of the memtables at which the largest one is flushed.
    memtable_bytes: int = 32 * MIB
    # Committed entries after which a tablet is flushed. 0: flush by size only.
    checkpoint_writes: int = 0
    # Size of the cache for blocks of tables.
    block_cache_bytes: int = 32 * MIB
    # The most by which that cache grows with the tables.
    cache_growth_bytes: int = 0
    # Whether large values stay in the page cache after a read.
    keeps_values_cached: bool = True
    # Size at which a log segment is closed.
    segment_bytes: int = 16 * MIB
    # Approximate size of a table's blocks. Each read verifies a whole block.
    block_bytes: int = 8 * 1024
    # Size of the Bloom filter. With 12 bits per key, about 1% of the lookups of missing keys read a block.
    bloom_bits_per_key: int = 12
    # Values of at least this size are stored in value files, see `values`.
    large_value_bytes: int = 64 * 1024
    # Size at which a new value file is started.
    value_file_bytes: int = 256 * MIB
    compression: Literal["none", "zstd"] = "zstd"
    # Rate at which files are verified in the background. 0: never. "auto": see `scrub`.
    scrub_bytes_per_s: int | Literal["auto"] = 0
    # Pause before each round of this verification.
    scrub_rest_s: float = 600.0
    # Free disk space below which no checkpoints are received, and deleted data is removed sooner. 0: never.
    reserve_bytes: int = 0
    # The same for the disk of the large values, if they have their own.
    content_reserve_bytes: int = 0

    def cache_bytes(self, table_bytes: int) -> int:
        """Return the size of the cache for tables of this total size."""
        return self.block_cache_bytes + min(
            self.cache_growth_bytes, table_bytes // _STORED_PER_CACHED
        )

    @property
    def log_bytes(self) -> int:
        """Size of the log at which the tablet with the oldest entries is flushed.

        Limits the amount of log that is read at startup.
        """
        return max(2 * self.memtable_bytes, 4 * self.segment_bytes)

    @property
    def reclaimed_bytes(self) -> int:
        """Size of deleted large values from which their space is freed without waiting for a purge."""
        return self.value_file_bytes // 64

    @property
    def stall_bytes(self) -> int:
        """Total size of the memtables at which appends wait for a flush."""
        return 2 * self.memtable_bytes
