"""Returns the space of deleted large values, also if nothing else is written.

A tombstone is small, so deletions alone do not fill a memtable. But the space of a value is freed only after
a flush has found the deletion, a compaction has removed the reference, and the log no longer needs the
value's file. The reclaimer starts the flushes when they are worth it. The other steps follow by themselves.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import Final
from weakref import WeakKeyDictionary

from attrs import define
from twisted.internet.defer import Deferred, DeferredLock
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.errors import PennCloudError
from penncloud.store.lsm.background import Pacer
from penncloud.store.lsm.compaction import Compactor
from penncloud.store.lsm.entry import size_of
from penncloud.store.lsm.errors import TabletDamaged
from penncloud.store.lsm.flush import Flusher
from penncloud.store.lsm.memtable import LargeCell, Memtable
from penncloud.store.lsm.store import Store
from penncloud.store.lsm.tablet import TabletStore, get_slot
from penncloud.store.lsm.value_collector import ValueCollector

# Keys that are looked up in about the time that other steps of a `Pacer` take.
_KEYS_PER_STEP: Final = 32
# If the log keeps more value files, they are released without measuring them.
_MAX_FILES_IN_LOG: Final = 16


@define
class _Deleted:
    """The size of the large values that the first `keys` deletions of a memtable have deleted."""

    keys: int = 0
    size_bytes: int = 0


class Reclaimer:
    """Flushes the tablets that keep the space of deleted data from being freed."""

    _log = Logger()

    def __init__(
        self, store: Store, flusher: Flusher, compactor: Compactor, collector: ValueCollector
    ) -> None:
        self._store = store
        self._flusher = flusher
        self._compactor = compactor
        self._collector = collector
        self._deleted: WeakKeyDictionary[Memtable, _Deleted] = WeakKeyDictionary()
        self._running = DeferredLock()

    def check(self) -> None:
        """Start a round, unless one is running."""
        self._collector.check()
        if not self._running.locked and not self._flusher.is_closed:
            Deferred.fromCoroutine(self._round()).addErrback(self._failed)

    async def when_ended(self) -> None:
        """Wait for the current round. It ends early when the flusher is closed."""
        async with self._running:
            pass

    def _failed(self, failure: Failure) -> None:
        # A flush reports its own errors, and the next round tries again.
        if not failure.check(PennCloudError):
            self._log.failure("freeing the space of deleted values failed", failure)

    async def _round(self) -> None:
        async with self._running:
            is_low = self._store.space_is_low
            if is_low:
                self._compactor.check()
                await self._flush(filter(_has_deletions, self._store.tablets.values()))
            else:
                await self._flush(await self._with_deleted_values())
            files = self._store.values.numbers.difference(self._collector.free_files())
            if files and (is_low or self._is_worth_releasing(files)):
                await self._release(files)

    async def _flush(self, tablets: Iterable[TabletStore]) -> None:
        for tablet in list(tablets):
            if self._store.is_open(tablet) and not tablet.damaged:
                await self._flusher.request(tablet.tablet)

    async def _with_deleted_values(self) -> list[TabletStore]:
        """Return the tablets whose memtables delete older large values, if these take enough space."""
        store, pacer = self._store, Pacer(self._store.clock)
        if not store.values.count:
            return []
        found, total_bytes = [], 0
        for tablet in list(store.tablets.values()):
            sizes = [await self._deleted_bytes(tablet, each, pacer) for each in tablet.memtables]
            if any(sizes):
                found.append(tablet)
                total_bytes += sum(sizes)
        return found if total_bytes >= store.options.reclaimed_bytes else []

    async def _deleted_bytes(self, tablet: TabletStore, memtable: Memtable, pacer: Pacer) -> int:
        """Return the size of the older large values that a memtable deletes. Each key is looked up once."""
        deleted = self._deleted.setdefault(memtable, _Deleted())
        end = len(memtable.deleted)
        while deleted.keys < end:
            memtables = tablet.memtables
            if (
                self._flusher.is_closed
                or not self._store.is_open(tablet)
                or memtable not in memtables
            ):
                return 0
            older = memtables[memtables.index(memtable) + 1 :]
            tables = [table for table in tablet.tables if table.properties.values]
            for key in memtable.deleted[deleted.keys : deleted.keys + _KEYS_PER_STEP]:
                deleted.keys += 1
                with suppress(TabletDamaged):  # The lookup has reported it.
                    if isinstance(slot := get_slot(older, tables, key, tablet), LargeCell):
                        deleted.size_bytes += size_of(slot.reference)
            if pacer.due():
                await pacer.rest()
        return deleted.size_bytes

    def _is_worth_releasing(self, files: set[int]) -> bool:
        """Return whether the value files that the log keeps seem to have enough unused space."""
        store = self._store
        if len(files) > _MAX_FILES_IN_LOG:
            return True
        memtables = (each for tablet in store.tablets.values() for each in tablet.memtables)
        used_bytes = sum(memtable.large_value_bytes for memtable in memtables)
        for table in store.tables.values():
            used_bytes += sum(table.properties.values.get(number, 0) for number in files)
        stored_bytes = sum(map(store.values.allocated_bytes, files))
        return stored_bytes - used_bytes >= store.options.reclaimed_bytes

    async def _release(self, files: set[int]) -> None:
        """Make the log independent of value files, so that the collector may change them."""
        store = self._store
        position = store.values.used_until(files)
        await store.values.stop_appending_to(files)
        await self._flush(each for each in store.tablets.values() if _needs_log(each, position))
        self._collector.check()


def _has_deletions(tablet: TabletStore) -> bool:
    return any(memtable.deleted for memtable in tablet.memtables)


def _needs_log(tablet: TabletStore, position: int) -> bool:
    """Return whether a memtable has entries at or before a position of the log."""
    return any(each.entries and each.log_position <= position for each in tablet.memtables)
