"""Purge: removes deleted and overwritten cells from all files of the engine.

1. The log continues in a new file. Flushes make the old segments unnecessary, and they are removed.
2. Tablets are compacted if their tables have such cells.
3. Large values without references are collected.

These are the engine's ordinary steps, so a crash or a full disk is as harmless as at other times. A step that
has nothing to remove writes nothing.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final
from weakref import WeakSet

from twisted.internet.defer import DeferredLock
from twisted.internet.task import deferLater

from penncloud.platform.errors import DiskFull, PennCloudError
from penncloud.store.lsm.background import Pacer
from penncloud.store.lsm.compaction import Compactor, hides_cells
from penncloud.store.lsm.content_directory import NEW_VALUES, OLD_VALUES
from penncloud.store.lsm.errors import Overloaded
from penncloud.store.lsm.flush import Flusher
from penncloud.store.lsm.manifest import Manifest
from penncloud.store.lsm.sizes import has_foreign_rows
from penncloud.store.lsm.store import LOG, ROOT, TABLES, VALUES, Store
from penncloud.store.lsm.table import Table
from penncloud.store.lsm.tablet import TabletStore
from penncloud.store.lsm.value_collector import ValueCollector

_POLL_S: Final = 0.02
# How long a purge waits for others, not counting the time of flushes and compactions.
_PATIENCE_S: Final = 10.0


class FilePurger:
    """Removes deleted data from the engine's files, one purge at a time. See `Engine.purge`."""

    def __init__(
        self, store: Store, flusher: Flusher, compactor: Compactor, collector: ValueCollector
    ) -> None:
        self._store = store
        self._flusher = flusher
        self._compactor = compactor
        self._collector = collector
        self._lock = DeferredLock()
        self._recorded: Manifest | None = None
        # That stays true, because older tables get no new keys.
        self._hiding_nothing: WeakSet[Table] = WeakSet()

    async def purge(self) -> None:
        store = self._store
        async with self._lock:
            self._check_open()
            if store.snapshots:
                raise Overloaded("a backup is running")
            for tablet in store.tablets.values():
                # The log can have the only copy of its last entries, and is not kept for it.
                tablet.check()
            value_files = store.values.numbers
            await store.values.close_active()
            await self._replace_log(value_files)
            errors = await self._compact_tablets()
            removed = {number for number, table in store.tables.items() if table.is_removed}
            await self._wait(
                lambda: removed.isdisjoint(store.tables),
                "a backup or another server is reading old files",
            )
            await self._collector.purge(value_files)
            store.remove_leftovers()
            if errors:
                raise errors[0]
            if {NEW_VALUES, OLD_VALUES} & {f"{ROOT}/{name}" for name in store.disk.listdir(ROOT)}:
                raise Overloaded(
                    "an unfinished `penncloud contents move` has a copy of the contents"
                )

    async def record(self, at: float) -> None:
        store = self._store
        async with self._lock:
            self._check_open()
            store.purged_at = at
            if store.manifest is not self._recorded:
                # Removed files must not return after a power failure.
                for directory in (LOG, TABLES):
                    await store.disk.sync_dir(directory)
                await store.content_disk.sync_dir(VALUES)
                await store.edit(lambda manifest: manifest)
                self._recorded = store.manifest

    async def when_ended(self) -> None:
        """Wait for the current purge. It ends early when the flusher is closed."""
        async with self._lock:
            pass

    async def _replace_log(self, value_files: set[int]) -> None:
        """Remove all entries from the log that are committed now."""
        store, wal = self._store, self._store.wal
        if wal.has_new_data or value_files - set(store.values.unused_by_log(store.needed_from())):
            if store.disk.free_bytes() < store.memory_bytes + 2 * store.options.segment_bytes:
                raise DiskFull("not enough disk space to replace the log")
            wal.expire_segments()
        await self._wait(wal.leave_expired, "the next segment of the log cannot be created")
        if wal.has_expired:
            await self._wait(self._flush_expired, "the log cannot be written to tables")
            await store.edit(lambda manifest: manifest)

    def _flush_expired(self) -> bool:
        self._flusher.check()
        return self._store.needed_from() >= self._store.wal.expired_below

    async def _compact_tablets(self) -> list[PennCloudError]:
        """Compact the tablets that have dead cells, and return the errors.

        One failure does not stop the rest.
        """
        store = self._store
        errors = []
        # Splits and transfers add tablets meanwhile.
        done: set[TabletStore] = set()
        while tablet := next((each for each in store.tablets.values() if each not in done), None):
            done.add(tablet)
            self._check_open()
            try:
                tablet.check_intact()
                if await self._has_dead_cells(tablet) and store.is_open(tablet):
                    await self._compactor.request(tablet.tablet)
            except PennCloudError as error:
                if store.is_open(tablet):
                    errors.append(error)
        return errors

    async def _has_dead_cells(self, tablet: TabletStore) -> bool:
        """Return whether the tables have anything but the tablet's present cells. Raises TableDamaged."""
        if has_foreign_rows(tablet) or any(table.properties.tombstones for table in tablet.tables):
            return True
        pacer = Pacer(self._store.clock)
        tables = [table.retain() for table in tablet.tables]
        try:
            for index, table in enumerate(tables[:-1]):
                if table not in self._hiding_nothing:
                    older = tables[index + 1 :]
                    if await hides_cells(table, older, pacer, lambda: self._flusher.is_closed):
                        return True
                    self._hiding_nothing.add(table)
        finally:
            for table in tables:
                self._store.release_table(table)
        return False

    async def _wait(self, is_done: Callable[[], bool], otherwise: str) -> None:
        store = self._store
        waited_s = 0.0
        while True:
            self._check_open()
            if is_done():
                return
            if waited_s >= _PATIENCE_S:
                raise Overloaded(otherwise)
            await deferLater(store.clock, _POLL_S)
            if not (self._flusher.is_running or self._compactor.is_running):
                waited_s += _POLL_S

    def _check_open(self) -> None:
        if self._flusher.is_closed:
            raise Overloaded("the engine is closing")
