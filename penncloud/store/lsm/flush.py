"""Flushes: write memtables to tables, and keep the log short.

Each flush creates a numbered checkpoint of one tablet: the manifest refers to the new table, the version and
the owner's data together. The log is then removed up to the oldest entry that no checkpoint contains.

One flush runs at a time. A tablet is flushed if

- it has the largest memtable, and all memtables together are full
- it had `checkpoint_writes` entries since the last flush
- the log is long or has expired segments (see `purge`), and the tablet needs the oldest part of it
- a checkpoint was requested

Flushes that were not requested wait if the tablet has too many tables because compactions do not keep up. The
memtables then fill up, and appends wait (see `appending`).

If the disk is full, the frozen memtables are kept and can be read, and the flush is retried.

Log relocation: uncommitted entries are only in the log. While a replication group has no primary, which can
last for hours, they would keep their log segment and all later ones. They are therefore appended to the log
again. From then on, the manifest says that the entries of the tablet start there.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterator
from typing import Final

import msgspec
from attrs import frozen
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.errors import DiskFailed, DiskFull, PennCloudError
from penncloud.store.lsm.appending import Appender
from penncloud.store.lsm.background import MANY_CELLS, BackgroundWorker, Pacer, free_in_slices
from penncloud.store.lsm.block import Block, encode_runs
from penncloud.store.lsm.compaction import Compactor
from penncloud.store.lsm.entry import Entry, encode_entries
from penncloud.store.lsm.errors import NoSuchTablet, TableDamaged
from penncloud.store.lsm.manifest import Manifest, TabletState
from penncloud.store.lsm.memtable import Memtable, Slot, Tombstone
from penncloud.store.lsm.merging import merged_runs
from penncloud.store.lsm.sizes import Deletions, find_deletions
from penncloud.store.lsm.store import Store, build_table, meta_path, reference
from penncloud.store.lsm.tablet import TabletStore

# Backoff before a flush is retried on a full disk.
_RETRY_S: Final = 1.0
# Relocated entries are written in log records of this size, unless a single entry is larger.
_RECORD_BYTES: Final = 1024 * 1024

IDLE_S: Final = 10.0
# The most that an idle engine writes and reads in `IDLE_S`. Background jobs do a little of both.
_MAX_WRITTEN_BYTES: Final = 32 * 1024
_MAX_READ_BLOCKS: Final = 100
# Smaller memtables stay, because many small tables would cause more compactions.
MIN_FLUSHED_BYTES: Final = 1024 * 1024


@frozen
class _Job:
    """A pending flush of a tablet, or a copy of its uncommitted entries to the end of the write-ahead log."""

    tablet: TabletStore
    is_relocation: bool = False


def _without_tombstones(
    runs: Iterator[list[tuple[bytes, Slot]]], keys: Collection[bytes]
) -> Iterator[list[tuple[bytes, Slot]]]:
    """Drop the tombstones of keys that no table has, because they hide nothing."""
    for run in runs:
        yield [cell for cell in run if type(cell[1]) is not Tombstone or cell[0] not in keys]


class Flusher(BackgroundWorker[_Job]):
    """Writes memtables to table files in the background, and keeps the write-ahead log short.

    It also relocates log entries. `request` creates a checkpoint of a tablet.
    """

    _log = Logger()

    def __init__(self, store: Store, appender: Appender, compactor: Compactor) -> None:
        super().__init__(store.clock, _RETRY_S)
        self._store = store
        self._appender = appender
        self._max_segments = store.options.log_bytes // store.options.segment_bytes
        self._compactor = compactor
        self._providers: dict[int, Callable[[], bytes]] = {}
        # The disk had no space for the last flush.
        self.is_full = False

    def set_meta(self, tablet: int, provider: Callable[[], bytes]) -> None:
        """Set the function that returns the application metadata to store in a tablet's checkpoints."""
        self._providers[tablet] = provider

    def forget(self, tablet: int) -> None:
        self._providers.pop(tablet, None)
        super().forget(tablet)
        if self.is_full and not self._store.tablets:
            self.is_full = False
            self._job_ended()

    def committed(self, tablet: TabletStore) -> None:
        """Start a flush if one is due after entries of `tablet` were committed."""
        store, options = self._store, self._store.options
        if (
            store.memory_bytes >= options.memtable_bytes
            or (options.checkpoint_writes and tablet.unflushed >= options.checkpoint_writes)
            or self._log_is_long()
        ):
            self.check()

    def _log_is_long(self) -> bool:
        wal = self._store.wal
        return wal.segments > self._max_segments or wal.has_expired

    # -- choosing -----------------------------------------------------------------------------

    def _choose(self, requested: Collection[int]) -> tuple[int, _Job] | None:
        for tablet in requested:
            return tablet, _Job(self._store.tablets[tablet])
        due = self._choose_flush()
        if due is not None:
            return due.tablet, _Job(due)
        due = self._choose_relocation() if self._log_is_long() else None
        return None if due is None else (due.tablet, _Job(due, is_relocation=True))

    def _choose_flush(self) -> TabletStore | None:
        store, options = self._store, self._store.options
        flushable = [
            tablet
            for tablet in store.tablets.values()
            if (tablet.frozen or tablet.active.entries) and not self._must_compact(tablet)
        ]
        if self.is_full:
            # Writes are refused until a flush succeeds, so one is attempted even if nothing is to be flushed.
            return max(
                flushable or store.tablets.values(),
                key=lambda tablet: (bool(tablet.frozen), tablet.memory_bytes),
                default=None,
            )
        if not flushable:
            return None
        if store.memory_bytes >= options.memtable_bytes:
            return max(flushable, key=lambda tablet: tablet.memory_bytes)
        if options.checkpoint_writes:
            for tablet in flushable:
                if tablet.unflushed >= options.checkpoint_writes:
                    return tablet
        if self._log_is_long():
            oldest = min(flushable, key=lambda tablet: tablet.needed_from() or 0)
            # If it only needs the active segment, a flush would not make the log shorter.
            return oldest if (oldest.needed_from() or 0) < store.wal.active_from else None
        return None

    def _must_compact(self, tablet: TabletStore) -> bool:
        """Return whether a tablet must be compacted before it is flushed. Starts the compaction."""
        if not self._compactor.is_behind(tablet):
            return False
        self._compactor.check()
        return True

    def _choose_relocation(self) -> TabletStore | None:
        """Return a tablet that needs an old log segment only for uncommitted entries.

        None of its entries may be in flight: in the log, they would precede the copies of earlier entries.
        """
        for tablet in self._store.tablets.values():
            if tablet.frozen or tablet.active.entries or tablet.damaged or tablet.voiding:
                continue
            if tablet.prepared != tablet.durable:
                continue
            if tablet.pending and tablet.pending[0].position < self._store.wal.active_from:
                return tablet
        return None

    # -- results ------------------------------------------------------------------------------

    def _must_pause(self, job: _Job, failure: Failure | None) -> bool:
        is_full = failure is not None and failure.check(DiskFull) is not None
        if is_full and not self.is_full:
            self._log.warn("disk full: cannot flush memtables, so writes may soon be refused")
        self.is_full = is_full or (self.is_full and failure is not None)
        if failure is None or failure.check(NoSuchTablet):
            return False
        if not failure.check(DiskFull, DiskFailed):
            self._log.failure("flush of tablet {tablet} failed", failure, tablet=job.tablet.tablet)
        return True

    def _job_ended(self) -> None:
        self._appender.flushed(is_full=self.is_full)
        self._compactor.check()

    # -- flushing -----------------------------------------------------------------------------

    async def _run(self, job: _Job) -> None:
        if job.is_relocation:
            await self._relocate(job.tablet)
        else:
            await self._flush(job.tablet)

    async def _flush(self, tablet: TabletStore) -> None:
        """Create a checkpoint. Raises DiskError, NoSuchTablet if the tablet was dropped meanwhile."""
        store = self._store
        tablet.freeze()
        tablet.unflushed = 0
        flushed = list(tablet.frozen)
        version, entry_epoch = tablet.committed, tablet.committed_epoch
        history = tuple(tablet.history)
        position = store.uncommitted_from(tablet)
        provider = self._providers.get(tablet.tablet)
        blob = None if provider is None else provider()
        cells = sum(map(len, flushed))
        deletions = await self._find_deletions(tablet, flushed)
        table = None
        if cells:
            runs = merged_runs([memtable.all_runs() for memtable in flushed])
            if deletions.absent:
                runs = _without_tombstones(runs, deletions.absent)
            table = await build_table(store, encode_runs(runs))
        meta: int | None = None
        try:
            meta = None if blob is None else await store.write_meta(blob)

            def change(manifest: Manifest) -> Manifest:
                state = manifest.tablets.get(tablet.tablet)
                if state is None or not store.is_open(tablet):
                    raise NoSuchTablet(tablet.tablet)
                added = () if table is None else (reference(table, state.version),)
                new: TabletState = msgspec.structs.replace(
                    state,
                    checkpoint_no=state.checkpoint_no + 1,
                    version=version,
                    entry_epoch=entry_epoch,
                    log_position=position,
                    meta=state.meta if meta is None else meta,
                    tables=(*added, *state.tables),
                    deleted_bytes=state.deleted_bytes + deletions.size_bytes,
                    history=history,
                )
                return manifest.with_tablet(tablet.tablet, new)

            await store.edit(change, flushed=flushed)
        except BaseException:
            if table is not None:
                store.release_table(table)
                store.discard(table.path)
            if meta:
                store.discard(meta_path(meta))
            raise
        store.metrics.checkpoints.inc()
        if table is not None:
            tablet.tables.insert(0, table)
            store.metrics.flushed_bytes.inc(table.size_bytes)
        tablet.frozen = [memtable for memtable in tablet.frozen if memtable not in flushed]
        store.update_memory_bytes()
        # Only snapshots still read these memtables.
        if cells >= MANY_CELLS and not store.snapshots:
            for memtable in flushed:
                free_in_slices(store.clock, memtable.take_slots())
        store.on_checkpoint(tablet.tablet, tablet.state)

    async def _find_deletions(self, tablet: TabletStore, flushed: list[Memtable]) -> Deletions:
        """Return what the flushed memtables delete in the tablet's tables."""
        store = self._store
        # A compaction may replace the tables meanwhile.
        tables = [table.retain() for table in tablet.tables]
        try:
            block_bytes = store.options.block_bytes
            found = await find_deletions(flushed, tables, block_bytes, Pacer(store.clock))
            # A table that could not be opened may have any key.
            return Deletions(found.size_bytes) if tablet.damage else found
        except TableDamaged as error:
            # The memtables can still be flushed.
            tablet.add_corrupt_block(error)
            return Deletions()
        finally:
            for table in tables:
                store.release_table(table)

    # -- log relocation -----------------------------------------------------------------------

    async def _relocate(self, tablet: TabletStore) -> None:
        """Append the uncommitted entries of a tablet to the log again. Raises DiskError."""
        store = self._store
        copies: dict[tuple[int, int], int] = {}
        start = 2**63
        record: list[Entry] = []
        size = 0
        for pending in [*tablet.pending, None]:
            if record and (pending is None or size >= _RECORD_BYTES):
                position = store.wal.append(encode_entries(record))
                store.values.relocated(record, position)
                start = min(start, position)
                copies |= {(entry.version, entry.entry_epoch): position for entry in record}
                record, size = [], 0
            if pending is not None:
                record.append(pending.entry)
                size += pending.entry.size_bytes
        await store.wal.sync()
        # Meanwhile, entries may have been committed, voided or added.
        tablet.pending = deque(
            msgspec.structs.replace(
                pending,
                position=copies.get(
                    (pending.entry.version, pending.entry.entry_epoch), pending.position
                ),
            )
            for pending in tablet.pending
        )

        def change(manifest: Manifest) -> Manifest:
            state = manifest.tablets.get(tablet.tablet)
            if state is None or not store.is_open(tablet):
                return manifest
            moved = msgspec.structs.replace(state, log_position=start)
            return manifest.with_tablet(tablet.tablet, moved)

        await store.edit(change)


class IdleMemory:
    """Frees an engine's memtables and cached blocks when it becomes idle.

    Without writes, the memtables are flushed, which also shortens the next start. Without reads, the data
    blocks leave the cache; the operating system still caches the files. Indexes stay, because they take
    long to read.
    """

    def __init__(self, store: Store, flusher: Flusher) -> None:
        self._store = store
        self._flusher = flusher
        self._checked_at = store.clock.seconds()
        self._memory_bytes = 0
        self._read_blocks = 0

    def free(self) -> None:
        """Free the memory that has not been used since the last check. Call this periodically."""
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
