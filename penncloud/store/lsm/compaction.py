"""Compaction: merges tables of a tablet, so that reads search few tables and deleted data is removed.

The strategy is size-tiered ("universal" in RocksDB): the tables of a tablet are ordered by age, and
neighbours of similar size are merged. Each cell is written again about once per doubling of the tablet, and
the number of tables grows with the logarithm of its size. Levels would limit the space of superseded cells
more strictly, but write several times as much. Tablets are split at 50 MB, so a whole tablet is merged in a
second or two. All tables are merged when the newer ones together are as large as the oldest.

A merge that includes the oldest table removes tombstones, because they have nothing left to hide. All
tables of a tablet are also merged when a third of its bytes was deleted, or a sixteenth if disk space is
low. The size of the tables alone would not cause this merge, because tombstones are small.

One compaction runs at a time. Small ones run in the reactor, in time slices. Large ones run in a child
process, if there is a `merge_process.ProcessMerger`. The manifest is changed once, from the inputs to the
output, so a crash at any time is harmless. Reads and snapshots that have started on the inputs keep them
open.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from typing import Final, Protocol

import msgspec
from attrs import frozen
from twisted.internet.defer import Deferred
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.errors import DiskFailed, DiskFull
from penncloud.store.lsm.background import BackgroundWorker
from penncloud.store.lsm.errors import NoSuchTablet, TableDamaged
from penncloud.store.lsm.keys import hash_key
from penncloud.store.lsm.manifest import Manifest
from penncloud.store.lsm.merge_job import MergeJob, surviving
from penncloud.store.lsm.merge_process import ChildFailed
from penncloud.store.lsm.store import TABLES, Store, build_table, reference, table_path
from penncloud.store.lsm.table import Table
from penncloud.store.lsm.tablet import TabletStore

# Minimum number of tables in a merge.
_RUN: Final = 4
# Number of tables above which a tablet is compacted, even if they have different sizes.
MAX_TABLES: Final = 12
# Number of tables at which flushes of a tablet wait for a compaction.
STALL_TABLES: Final = 2 * MAX_TABLES
# Maximum size of a table in a merge, relative to the total of the newer ones.
_RATIO: Final = 1.5
# Pause after a failed compaction.
_RETRY_S: Final = 5.0
# Share of deleted bytes at which all tables are merged (a divisor), normally and if disk space is low.
_DELETED_SHARE: Final = 3
_DELETED_SHARE_IF_LOW: Final = 16
# Size of the inputs from which a child process is used. Its start needs about 0.1 s of CPU.
_CHILD_BYTES: Final = 8 * 1024 * 1024


def pick_tables(sizes: Sequence[int]) -> tuple[int, int] | None:
    """Return the tables to merge as a range of indexes, or None. `sizes` starts with the newest table."""
    count = len(sizes)
    if count < _RUN:
        return None
    if sum(sizes[:-1]) >= sizes[-1]:
        return 0, count
    for start in range(count - _RUN + 1):
        end, total = start + 1, sizes[start]
        while end < count and sizes[end] <= total * _RATIO:
            total += sizes[end]
            end += 1
        if end - start >= _RUN:
            return start, end
    if count <= MAX_TABLES:
        return None
    # No neighbours have similar sizes, so the smallest ones are merged.
    start = min(range(count - _RUN + 1), key=lambda first: sum(sizes[first : first + _RUN]))
    return start, start + _RUN


class Merger(Protocol):
    """Merges tables outside the reactor."""

    def merge(self, job: MergeJob) -> Deferred[bool]:
        """Write and sync the output file. Fires with false if no cells remain.

        The caller must sync the directory. Fails with TableDamaged, DiskError or ChildFailed. The caller
        must then remove the output file.
        """
        ...

    def stop(self) -> None:
        """Abort the current merge."""
        ...


@frozen
class _Job:
    """A merge of the tables `start` to `end` (exclusive) of a tablet."""

    tablet: TabletStore
    start: int
    end: int


class Compactor(BackgroundWorker[_Job]):
    """Compacts tablets. `request` merges all tables of a tablet."""

    _log = Logger()

    def __init__(self, store: Store, merger: Merger | None, done: Callable[[], None]) -> None:
        """`done` is called after each compaction."""
        super().__init__(store.clock, _RETRY_S)
        self._store = store
        self._merger = merger
        self._done = done

    def is_behind(self, tablet: TabletStore) -> bool:
        """Return whether a tablet has so many tables that its flushes should wait for a compaction.

        If compactions currently fail, flushes do not wait.
        """
        return len(tablet.tables) >= STALL_TABLES and not tablet.damage and not self.is_paused

    def _choose(self, requested: Collection[int]) -> tuple[int, _Job] | None:
        for number in requested:
            tablet = self._store.tablets[number]
            return number, _Job(tablet, 0, len(tablet.tables))
        best = self._choose_by_deleted_bytes()
        if best is not None:
            return best.tablet.tablet, best
        for tablet in self._store.tablets.values():
            if tablet.damage:
                continue
            tables = pick_tables([table.size_bytes for table in tablet.tables])
            if tables and (best is None or len(tablet.tables) > len(best.tablet.tables)):
                best = _Job(tablet, *tables)
        return None if best is None else (best.tablet.tablet, best)

    def _choose_by_deleted_bytes(self) -> _Job | None:
        """Return a merge that frees much space, if there is enough free space for its output."""
        store = self._store
        with_deletions = [
            (tablet.state.deleted_bytes, tablet, sum(table.size_bytes for table in tablet.tables))
            for tablet in store.tablets.values()
            if tablet.state.deleted_bytes and tablet.tables and not tablet.damage
        ]
        if not with_deletions:
            return None
        free = store.disk.free_bytes()
        divisor = _DELETED_SHARE_IF_LOW if store.space_is_low else _DELETED_SHARE
        due = [
            (deleted, tablet)
            for deleted, tablet, size in with_deletions
            if deleted * divisor >= size and size <= free
        ]
        if not due:
            return None
        _, tablet = max(due, key=lambda one: one[0])
        return _Job(tablet, 0, len(tablet.tables))

    def _must_pause(self, job: _Job, failure: Failure | None) -> bool:
        tablet = job.tablet
        if failure is None or failure.check(NoSuchTablet):
            return False
        if failure.check(DiskFailed):
            return True
        if not self._store.is_open(tablet):
            # The tablet was dropped, so its files may be missing.
            return False
        if isinstance(failure.value, TableDamaged):
            tablet.add_corrupt_block(failure.value)
            return False
        self._log.warn(
            "compaction of tablet {tablet} failed, retrying: {error}",
            tablet=tablet.tablet,
            error=failure.getErrorMessage(),
        )
        return True

    def _job_ended(self) -> None:
        self._done()

    async def _run(self, job: _Job) -> None:
        store, tablet, start, end = self._store, job.tablet, job.start, job.end
        inputs = [table.retain() for table in tablet.tables[start:end]]
        try:
            if not inputs:
                return
            has_oldest = end == len(tablet.tables)
            # Merging all tables removes everything that was deleted so far.
            reclaimed = tablet.state.deleted_bytes if has_oldest and not start else 0
            output = await self._merge(tablet, inputs, drop_tombstones=has_oldest)
            replaced = {table.number for table in inputs}

            def change(manifest: Manifest) -> Manifest:
                state = manifest.tablets.get(tablet.tablet)
                if state is None or not store.is_open(tablet):
                    raise NoSuchTablet(tablet.tablet)
                first = next(n for n, ref in enumerate(state.tables) if ref.file in replaced)
                kept = [ref for ref in state.tables if ref.file not in replaced]
                if output is not None:
                    after = 0 if has_oldest else state.tables[first + len(inputs) - 1].after
                    kept.insert(first, reference(output, after))
                new = msgspec.structs.replace(
                    state,
                    tables=tuple(kept),
                    deleted_bytes=max(0, state.deleted_bytes - reclaimed),
                )
                return manifest.with_tablet(tablet.tablet, new)

            try:
                await store.edit(change)
            except BaseException:
                if output is not None:
                    store.release_table(output)
                    store.discard(output.path)
                raise
            first = tablet.tables.index(inputs[0])
            tablet.tables[first : first + len(inputs)] = [] if output is None else [output]
            for table in inputs:
                store.release_table(table)
            if output is not None:
                store.metrics.compacted_bytes.inc(output.size_bytes)
        finally:
            for table in inputs:
                store.release_table(table)

    async def _merge(
        self, tablet: TabletStore, inputs: list[Table], drop_tombstones: bool
    ) -> Table | None:
        store = self._store
        low, high = hash_key(tablet.state.lo), hash_key(tablet.state.hi)
        size = sum(table.size_bytes for table in inputs)
        if store.disk.free_bytes() < size:
            # The remaining space is left to the log and to flushes.
            raise DiskFull(f"not enough disk space to merge {size} bytes")
        if self._merger is not None and size >= _CHILD_BYTES:
            try:
                return await self._merge_in_child(self._merger, inputs, low, high, drop_tombstones)
            except ChildFailed as error:
                if self.is_closed:
                    raise
                # Merging in the reactor slows down requests, but too many tables would be worse.
                self._log.warn("compaction process failed, compacting here: {error}", error=error)
        max_cells = sum(table.properties.cells for table in inputs)
        return await build_table(store, surviving(inputs, low, high, drop_tombstones), max_cells)

    async def _merge_in_child(
        self, merger: Merger, inputs: list[Table], low: bytes, high: bytes, drop_tombstones: bool
    ) -> Table | None:
        store, options = self._store, self._store.options
        number = store.new_file()
        job = MergeJob(
            [table.path for table in inputs],
            table_path(number),
            low,
            high,
            drop_tombstones,
            store.salt(),
            options.block_bytes,
            options.bloom_bits_per_key,
            options.compression,
        )
        try:
            if await merger.merge(job):
                await store.disk.sync_dir(TABLES)
                return store.open_table(number)
        except BaseException:
            store.discard(job.output)
            raise
        store.discard(job.output)
        return None

    def close(self) -> Deferred[None]:
        ended = super().close()
        if self._merger is not None:
            self._merger.stop()
        return ended
