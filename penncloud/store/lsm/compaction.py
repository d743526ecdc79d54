"""Compaction: merges tables of a tablet, so that reads search few tables and deleted data is removed.

The strategy is size-tiered ("universal" in RocksDB): the tables of a tablet are ordered by age, and
neighbours are merged when together they are several times as large as the largest of them. So each cell is
written again about once while its tablet grows fourfold, and the number of tables grows with the logarithm of
its size. Levels would limit the space of superseded cells more strictly, but write several times as much. All
tables are merged when the newer ones together are as large as the oldest.

A merge that includes the oldest table removes tombstones, because they have nothing left to hide. All
tables of a tablet are also merged when a third of its bytes was deleted, or a sixteenth if disk space is
low. The size of the tables alone would not cause this merge, because tombstones are small.

If a large tablet has changed little, such a merge keeps the recent cells in a table of their own. The cells
that change again are mostly among them, and then the next merge leaves the large table as it is. If it has
to remove cells from that one, it notes their places as `cleared` ranges.

Small compactions run in the reactor, in time slices. Large ones run in a child process, if there is a
`merge_process.ProcessMerger`. One runs at a time, except that a tablet whose writes would soon wait is
compacted beside the child. The manifest is changed once, from the inputs to the outputs, so a crash at any
time is harmless. Reads and snapshots that have started on the inputs keep them open.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Collection, Sequence
from itertools import accumulate, pairwise, takewhile
from typing import Final, Protocol

import msgspec
from attrs import frozen
from twisted.internet.defer import Deferred, DeferredLock
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.errors import DiskFailed, DiskFull
from penncloud.store.lsm.background import BackgroundWorker, Pacer
from penncloud.store.lsm.bloom import probe_of
from penncloud.store.lsm.errors import NoSuchTablet, Overloaded, TableDamaged
from penncloud.store.lsm.keys import ABOVE_ALL, hash_key
from penncloud.store.lsm.manifest import Manifest, TabletState
from penncloud.store.lsm.merge_job import MergeJob, output_of
from penncloud.store.lsm.merge_process import ChildFailed
from penncloud.store.lsm.sizes import has_foreign_rows
from penncloud.store.lsm.store import TABLES, Store, build_table, reference, table_path
from penncloud.store.lsm.table import Table
from penncloud.store.lsm.tablet import TabletStore

# Minimum number of tables in a merge.
_RUN: Final = 4
# Number of tables above which a tablet is compacted, even if they have different sizes.
MAX_TABLES: Final = 12
# Number of tables at which flushes of a tablet wait for a compaction.
STALL_TABLES: Final = 2 * MAX_TABLES
# Number of tables from which a tablet does not wait for the end of another compaction.
_URGENT_TABLES: Final = MAX_TABLES + _RUN
# Size of the inputs of a merge, relative to the largest one, from which it is worth its writes.
_GROWTH: Final = 3.5
# Recent cells stay apart from the oldest table up to this share of its size (a divisor).
_RECENT_SHARE: Final = 8
# Backoff after a failed compaction.
_RETRY_S: Final = 5.0
# Share of deleted bytes at which all tables are merged (a divisor), normally and if disk space is low.
_DELETED_SHARE: Final = 3
_DELETED_SHARE_IF_LOW: Final = 16
# Uncompressed size of the inputs from which a child process is used. Its start needs about 0.1 s of CPU.
_CHILD_BYTES: Final = 8 * 1024 * 1024


def pick_tables(sizes: Sequence[int]) -> tuple[int, int] | None:
    """Return the tables to merge as a range of indexes, or None. `sizes` starts with the newest table."""
    count = len(sizes)
    if count < _RUN:
        return None
    if sum(sizes[:-1]) >= sizes[-1]:
        return 0, count
    growth, best = 0.0, None
    for start in range(count - _RUN + 1):
        total = largest = 0
        for end, size in enumerate(sizes[start:], start + 1):
            total, largest = total + size, max(largest, size)
            if end - start >= _RUN and total > growth * largest:
                growth, best = total / largest, (start, end)
    return best if growth >= _GROWTH or count > MAX_TABLES else None


def _pick_within(sizes: Sequence[int], max_bytes: int) -> tuple[int, int] | None:
    """Like `pick_tables`, but only among the newest tables that total at most `max_bytes`."""
    return pick_tables(sizes[: bisect_right(list(accumulate(sizes)), max_bytes)])


def _oldest_until(state: TabletState) -> int:
    """Return the version up to which a tablet's oldest table file has its data (`TableRef.until`).

    The tablet must have several tables.
    """
    return state.tables[-1].until or state.tables[-2].after


async def hides_cells(
    table: Table, older: Sequence[Table], pacer: Pacer, is_closed: Callable[[], bool]
) -> bool:
    """Return whether a table shadows any key of the older tables. Raises TableDamaged, Overloaded."""
    for run in table.raw_runs(b"", ABOVE_ALL):
        for key, _cell in run:
            probe = probe_of(key)
            if any(each.get(key, probe) is not None for each in older):
                return True
        if pacer.due():
            await pacer.rest()
            if is_closed():
                raise Overloaded("the engine is closing")
    return False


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
    """Compacts tablets. `request` removes all dead cells of a tablet."""

    _log = Logger()

    def __init__(self, store: Store, merger: Merger | None, done: Callable[[], None]) -> None:
        """Set up the compactor. `done` is called after each compaction."""
        super().__init__(store.clock, _RETRY_S)
        self._store = store
        self._merger = merger
        self._done = done
        # The tables that a child process is merging.
        self._in_child: list[Table] = []
        # Held during a compaction beside the child.
        self._beside = DeferredLock()
        # The sizes of each tablet's tables when they last needed no merge.
        self._settled: dict[int, list[int]] = {}

    def check(self) -> None:
        super().check()
        if self._in_child and not self._beside.locked and not self.is_closed:
            job = self._choose_urgent()
            if job is not None:
                Deferred.fromCoroutine(self._run_beside(job))

    def forget(self, tablet: int) -> None:
        self._settled.pop(tablet, None)
        super().forget(tablet)

    def is_behind(self, tablet: TabletStore) -> bool:
        """Return whether a tablet has so many tables that its flushes should wait for a compaction.

        If compactions currently fail, flushes do not wait.
        """
        if len(tablet.tables) < STALL_TABLES or tablet.damage or self.is_paused:
            return False
        # The tables of a copy from another server follow each other, so a read searches only one of them.
        adjacent = sum(
            newer.properties.first_key > older.properties.last_key and not ref.after
            for (newer, older), ref in zip(
                pairwise(tablet.tables), tablet.state.tables, strict=False
            )
        )
        return len(tablet.tables) - adjacent >= STALL_TABLES

    def _choose(self, requested: Collection[int]) -> tuple[int, _Job] | None:
        for number in requested:
            tablet = self._store.tablets[number]
            return number, _Job(tablet, 0, len(tablet.tables))
        best = self._choose_by_deleted_bytes() or self._choose_by_sizes()
        return None if best is None else (best.tablet.tablet, best)

    def _choose_by_sizes(self) -> _Job | None:
        """Return a merge for the tablet with the most tables. Merges that lack free space come last."""
        too_large = None
        for tablet in sorted(self._store.tablets.values(), key=lambda each: -len(each.tables)):
            sizes = [table.size_bytes for table in tablet.mergeable_tables]
            if self._settled.get(tablet.tablet) == sizes:
                continue
            tables = pick_tables(sizes)
            if tables is None:
                self._settled[tablet.tablet] = sizes
                continue
            free = self._store.disk.free_bytes()
            fitting = tables if sum(sizes[slice(*tables)]) <= free else _pick_within(sizes, free)
            if fitting:
                return _Job(tablet, *fitting)
            too_large = too_large or _Job(tablet, *tables)
        return too_large

    def _choose_urgent(self) -> _Job | None:
        """Return a short merge of tables newer than the ones that the child process is merging."""
        for tablet in self._store.tablets.values():
            if len(tablet.tables) >= _URGENT_TABLES and not tablet.damage:
                idle = takewhile(lambda table: table not in self._in_child, tablet.tables)
                sizes = [table.properties.data_bytes for table in idle]
                if tables := _pick_within(sizes, MAX_TABLES * _CHILD_BYTES):
                    return _Job(tablet, *tables)
        return None

    async def _run_beside(self, job: _Job) -> None:
        async with self._beside:
            try:
                await self._run(job)
            except Exception:  # noqa: BLE001 - handled like the failure of any job
                self._must_pause(job, Failure())
                # The next attempt follows the child's end.
                self._in_child = []
        self._done()
        self.check()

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
        store, tablet = self._store, job.tablet
        inputs = [table.retain() for table in tablet.tables[job.start : job.end]]
        if not inputs:
            return
        has_oldest = job.end == len(tablet.tables)
        is_whole = has_oldest and not job.start
        # Merging all tables removes everything that was deleted so far.
        reclaimed = tablet.state.deleted_bytes if is_whole else 0
        outputs: list[Table] = []
        try:
            merges = await self._plan_whole(tablet, inputs) if is_whole else [(inputs, 0)]
            is_apart = len(merges[0][0]) < len(inputs)
            until = _oldest_until(tablet.state) if is_apart else 0
            for tables, clears_at in merges:
                if output := await self._merge(tablet, tables, has_oldest, clears_at):
                    outputs.append(output)
                elif clears_at:
                    until = 0  # Nothing is left of the oldest table.
            replaced = merges[-1][0]
            await self._store_result(tablet, replaced, outputs, has_oldest, reclaimed, until=until)
        except BaseException:
            for table in outputs:
                store.release_table(table)
                store.discard(table.path)
            raise
        else:
            first = tablet.tables.index(replaced[0])
            tablet.tables[first : first + len(replaced)] = outputs
            for table in replaced:
                store.release_table(table)
            store.metrics.compacted_bytes.inc(sum(table.size_bytes for table in outputs))
        finally:
            for table in inputs:
                store.release_table(table)

    async def _plan_whole(
        self, tablet: TabletStore, tables: list[Table]
    ) -> list[tuple[list[Table], int]]:
        """Plan the compactions that remove all deleted and overwritten cells of a tablet.

        Return the input tables of each, and its `clears_at` argument for `output_of`.
        """
        *recent, oldest = tables
        if (
            not 0 < sum(table.size_bytes for table in recent) * _RECENT_SHARE <= oldest.size_bytes
            or oldest.properties.data_bytes < self._store.options.memtable_bytes
            or oldest.properties.tombstones
            or has_foreign_rows(tablet)
        ):
            return [(tables, 0)]
        pacer = Pacer(self._store.clock)
        for table in recent:
            if await hides_cells(table, [oldest], pacer, lambda: self.is_closed):
                if not _oldest_until(tablet.state):
                    # Cleared ranges need that version. The flush after this merge tells it.
                    return [(tables, 0)]
                return [(recent, 0), (tables, tablet.state.version)]
        return [(recent, 0)]

    async def _store_result(
        self,
        tablet: TabletStore,
        inputs: list[Table],
        outputs: list[Table],
        has_oldest: bool,
        reclaimed: int,
        *,
        until: int,
    ) -> None:
        def change(manifest: Manifest) -> Manifest:
            state = manifest.tablets.get(tablet.tablet)
            if state is None or not self._store.is_open(tablet):
                raise NoSuchTablet(tablet.tablet)
            refs = list(state.tables)
            first = [ref.file for ref in refs].index(inputs[0].number)
            end = first + len(inputs)
            after = 0 if has_oldest else refs[end - 1].after
            refs[first:end] = [reference(table, after) for table in outputs]
            if until:
                refs[-1] = msgspec.structs.replace(refs[-1], until=until)
            new = msgspec.structs.replace(
                state, tables=tuple(refs), deleted_bytes=max(0, state.deleted_bytes - reclaimed)
            )
            return manifest.with_tablet(tablet.tablet, new)

        await self._store.edit(change)

    async def _merge(
        self, tablet: TabletStore, inputs: list[Table], drop_tombstones: bool, clears_at: int
    ) -> Table | None:
        store = self._store
        low, high = hash_key(tablet.state.lo), hash_key(tablet.state.hi)
        size = sum(table.size_bytes for table in (inputs[-1:] if clears_at else inputs))
        if store.disk.free_bytes() < size:
            # The remaining space is left to the log and to flushes.
            raise DiskFull(f"not enough disk space to merge {size} bytes")
        is_large = sum(table.properties.data_bytes for table in inputs) >= _CHILD_BYTES
        if self._merger is not None and is_large and not self._beside.locked:
            try:
                return await self._merge_in_child(
                    self._merger, tablet, inputs, drop_tombstones, clears_at
                )
            except ChildFailed as error:
                if self.is_closed:
                    raise
                # Merging in the reactor slows down requests, but too many tables would be worse.
                self._log.warn("compaction process failed, compacting here: {error}", error=error)
        return await build_table(store, *output_of(inputs, low, high, drop_tombstones, clears_at))

    async def _merge_in_child(
        self,
        merger: Merger,
        tablet: TabletStore,
        inputs: list[Table],
        drop_tombstones: bool,
        clears_at: int,
    ) -> Table | None:
        store, options = self._store, self._store.options
        number = store.new_file()
        job = MergeJob(
            inputs=[table.path for table in inputs],
            output=table_path(number),
            low=hash_key(tablet.state.lo),
            high=hash_key(tablet.state.hi),
            drop_tombstones=drop_tombstones,
            salt=store.salt(),
            block_bytes=options.block_bytes,
            bloom_bits_per_key=options.bloom_bits_per_key,
            compression=options.compression,
            clears_at=clears_at,
        )
        self._in_child = inputs
        try:
            self.check()
            if await merger.merge(job):
                await store.disk.sync_dir(TABLES)
                return store.open_table(number)
        except BaseException:
            store.discard(job.output)
            raise
        finally:
            self._in_child = []
            # The next job could choose the same tables.
            async with self._beside:
                pass
        store.discard(job.output)
        return None

    def close(self) -> Deferred[None]:
        ended = super().close()
        if self._merger is not None:
            self._merger.stop()
        return ended
