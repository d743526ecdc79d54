"""Frees the space of large values to which no cell refers any more.

Value files are not rewritten. The space of unused values is returned to the file system by holes in the file,
and a file without used values is removed. This changes no references, and a crash at any point is harmless,
because only values without references are affected.

A value is in use if a table refers to it. Files to which entries that are not yet in tables can refer are
left alone.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection
from typing import Any, Final

from twisted.internet.defer import Deferred
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.errors import DiskError, PennCloudError
from penncloud.store.lsm.background import Pacer
from penncloud.store.lsm.errors import Overloaded, TableDamaged
from penncloud.store.lsm.store import VALUES, Store
from penncloud.store.lsm.values import REFERENCE

# Files are searched for unused values if at least this share of them is unused (a divisor). The blocks at
# both ends of a value are only freed with its neighbour, so a few percent can remain.
_UNUSED_SHARE: Final = 4
# Files that are searched for at the same time. Limits the memory for references.
_MAX_FILES: Final = 16
# The same for a purge, which can concern all files, and reads the tables once for each group.
_MAX_PURGED_FILES: Final = 128
_RETRY_S: Final = 60.0


class ValueCollector:
    """Collects unused values in the background, one round at a time."""

    _log = Logger()

    def __init__(self, store: Store, flush: Callable[[int], Deferred[None]]) -> None:
        self._store = store
        self._flush = flush
        self._running = False
        self._closed = False
        self._retry_at = 0.0
        self._idle: list[Deferred[None]] = []
        # Bytes that are not in holes, for the files that got holes since the start.
        self._kept_bytes: dict[int, int] = {}

    def check(self) -> None:
        """Start a round if there is enough unused space."""
        store = self._store
        if self._running or self._closed or store.clock.seconds() < self._retry_at:
            return
        if not self._may_collect():
            return
        used = self._used_bytes()
        files = store.values.unused_by_log(store.needed_from())
        unused = {number: store.values.allocated_bytes(number) - used[number] for number in files}
        removable = [number for number in files if not used[number]]
        sparse = [
            number
            for number in files
            if used[number] and unused[number] * _UNUSED_SHARE >= used[number] + unused[number]
        ]
        if store.space_is_low:
            self._release_log(files)
        if removable or sparse:
            sparse.sort(key=lambda number: -unused[number])
            self._running = True
            round_ = self._collect(removable, sparse[:_MAX_FILES])
            Deferred.fromCoroutine(round_).addBoth(self._ended)

    async def purge(self, files: set[int]) -> None:
        """Collect all unused values in `files`, however few. Raises Overloaded, DiskError, TableDamaged."""
        store = self._store
        while self._running:
            await self._when_idle()
        if self._closed or not self._may_collect():
            raise Overloaded("a backup is running" if store.snapshots else "tables are not open")
        files = files & store.values.numbers
        free = files.intersection(store.values.unused_by_log(store.needed_from()))
        # Not of all open tables: the inputs and the output of a compaction would count a value twice.
        used: Counter[int] = Counter()
        for number in store.manifest.tables():
            used.update(store.tables[number].properties.values)
        due = [number for number in sorted(free) if used[number] != self._stored_bytes(number)]
        self._running = True
        try:
            for start in range(0, len(due), _MAX_PURGED_FILES):
                await self._collect([], due[start : start + _MAX_PURGED_FILES])
            if due:
                await store.content_disk.sync_dir(VALUES)
        finally:
            self._ended(None)
        if free != files:
            raise Overloaded("unfinished writes keep a file with large values")

    def _stored_bytes(self, number: int) -> int:
        return self._kept_bytes.get(number) or self._store.values.size_bytes(number)

    def _may_collect(self) -> bool:
        """Return whether collecting is safe: the open tables contain all references that are in use."""
        store = self._store
        return not store.snapshots and store.manifest.tables() <= store.tables.keys()

    def _used_bytes(self) -> Counter[int]:
        used: Counter[int] = Counter()
        for table in self._store.tables.values():
            used.update(table.properties.values)
        return used

    def _release_log(self, files: Collection[int]) -> None:
        """Flush tablets and close the current value file, so that all value files can be cleaned up."""
        store = self._store
        if len(files) == store.values.count:
            return
        closed = Deferred.fromCoroutine(store.values.close_active())
        closed.addErrback(lambda failure: failure.trap(DiskError))
        for tablet in store.tablets.values():
            if tablet.needed_from() is not None and not tablet.damaged:
                self._flush(tablet.tablet).addErrback(lambda failure: failure.trap(PennCloudError))

    async def _collect(self, removable: list[int], sparse: list[int]) -> None:
        for number in removable:
            self._remove(number)
        if not sparse:
            return
        used = await self._find_used(sparse)
        for number, ranges in used.items():
            if not ranges:
                self._remove(number)
                continue
            values = self._store.values
            if size_bytes := values.size_bytes(number):
                await self._store.content_disk.punch_holes(
                    values.path(number), _between(ranges, size_bytes)
                )
            self._kept_bytes[number] = sum(end - start for start, end in set(ranges))

    def _remove(self, number: int) -> None:
        self._store.values.remove(number)
        self._kept_bytes.pop(number, None)

    async def _find_used(self, files: list[int]) -> dict[int, list[tuple[int, int]]]:
        """Return the ranges of the values in `files` to which tables refer.

        Tables that are created meanwhile have no other references to these files.
        """
        store = self._store
        if not store.manifest.tables() <= store.tables.keys():
            raise Overloaded("tables are not open")
        used: dict[int, list[tuple[int, int]]] = {number: [] for number in files}
        pacer = Pacer(store.clock)
        tables = [
            table.retain()
            for table in store.tables.values()
            if used.keys() & table.properties.values
        ]
        try:
            for table in tables:
                for references in table.references():
                    for reference in references:
                        number, offset, size, _ = REFERENCE.unpack(reference)
                        if number in used:
                            used[number].append((offset, offset + size))
                    if pacer.due():
                        await pacer.rest()
                        if self._closed:
                            raise Overloaded("the engine is closing")
        finally:
            for table in tables:
                store.release_table(table)
        return used

    def _ended(self, result: Any) -> None:
        self._running = False
        if isinstance(result, Failure) and not result.check(Overloaded):
            self._retry_at = self._store.clock.seconds() + _RETRY_S
            if result.check(DiskError, TableDamaged):
                self._log.warn(
                    "cannot free space of deleted values: {error}", error=result.getErrorMessage()
                )
            else:
                self._log.failure("freeing the space of deleted values failed", result)
        idle, self._idle = self._idle, []
        for waiter in idle:
            waiter.callback(None)

    def close(self) -> Deferred[None]:
        """Start no more rounds. Fires when the current one has ended."""
        self._closed = True
        return self._when_idle()

    def _when_idle(self) -> Deferred[None]:
        ended: Deferred[None] = Deferred()
        if self._running:
            self._idle.append(ended)
        else:
            ended.callback(None)
        return ended


def _between(used: list[tuple[int, int]], size_bytes: int) -> list[tuple[int, int]]:
    """Return the ranges of a file that are not in `used`."""
    unused = []
    position = 0
    for start, end in sorted(used):
        if start > position:
            unused.append((position, start))
        position = max(position, end)
    if position < size_bytes:
        unused.append((position, size_bytes))
    return unused
