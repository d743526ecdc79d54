"""Frees the space of large values to which no cell refers any more.

Value files are not rewritten. The space of unused values is returned to the file system by holes in the file,
and a file without used values is removed. This changes no references, and a crash at any point is harmless,
because only values without references are affected.

A value is in use if a table refers to it. Files to which entries that are not yet in tables can refer are
left alone, until a flush ends that (see `reclaim`).

A round counts only the tables that are new or gone, and measures only the files whose use has changed.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import Any, Final

from twisted.internet.defer import Deferred
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.errors import DiskError
from penncloud.store.lsm.background import Pacer
from penncloud.store.lsm.errors import Overloaded, TableDamaged
from penncloud.store.lsm.store import VALUES, Store
from penncloud.store.lsm.values import REFERENCE

# A file is searched for unused values if this share of it is unused (a divisor), or `reclaimed_bytes`. The
# blocks at both ends of a value are only freed with its neighbour, so a few percent can remain.
_UNUSED_SHARE: Final = 4
# Files that are searched for at the same time. Limits the memory for references.
_MAX_FILES: Final = 64
# The same for a purge, which can concern all files, and reads the tables once for each group.
_MAX_PURGED_FILES: Final = 128
# Backoff after a failed search. It doubles, because some file systems never make holes.
_RETRY_S: Final = 60.0
_MAX_RETRY_S: Final = 24 * 3600.0


class ValueCollector:
    """Collects unused values in the background, one round at a time."""

    _log = Logger()

    def __init__(self, store: Store) -> None:
        self._store = store
        self._running = False
        self._closed = False
        # Another round follows the current one.
        self._is_due = False
        self._retry_at = 0.0
        self._retry_s = _RETRY_S
        self._idle: list[Deferred[None]] = []
        # Bytes that are not in holes, for the files that got holes since the start.
        self._kept_bytes: dict[int, int] = {}
        # For each file, the bytes to which the counted tables refer. `_counted` has the share of each table.
        self._used: Counter[int] = Counter()
        self._counted: dict[int, Mapping[int, int]] = {}
        # The used bytes of each file when it last had nothing to free.
        self._settled: dict[int, int] = {}

    def check(self) -> None:
        """Start a round, now or after the current one."""
        self._is_due = self._running
        if not self._running and not self._closed:
            self._running = True
            Deferred.fromCoroutine(self._round()).addBoth(self._ended)

    def free_files(self) -> list[int]:
        """Return the value files that the log does not need."""
        return self._store.values.unused_by_log(self._store.needed_from())

    async def _round(self) -> None:
        pacer = Pacer(self._store.clock)
        await self._count(pacer)
        if not self._may_collect():
            return
        # The count and the files must be from the same moment. Afterwards, the use of a file only shrinks.
        used = self._used_bytes()
        changed = {x: used[x] for x in self.free_files() if self._settled.get(x) != used[x]}
        sparse: Counter[int] = Counter()
        for number, used_bytes in changed.items():
            if not used_bytes:
                self._remove(number)
            elif unused_bytes := self._bytes_to_free(number, used_bytes):
                sparse[number] = unused_bytes
            else:
                self._settled[number] = used_bytes
            await self._step(pacer)
        if sparse and self._store.clock.seconds() >= self._retry_at:
            chosen = [number for number, _ in sparse.most_common(_MAX_FILES)]
            await self._collect(chosen)
            self._settled |= {
                x: changed[x] for x in self._store.values.numbers.intersection(chosen)
            }
            self._retry_s = _RETRY_S
            self._is_due |= len(sparse) > len(chosen)

    async def _count(self, pacer: Pacer) -> None:
        """Make `_used` agree with the open tables."""
        tables = self._store.tables
        while differences := self._counted.keys() ^ tables.keys():
            for number in differences:
                if number in self._counted:
                    self._used.subtract(self._counted.pop(number))
                elif number in tables:
                    self._counted[number] = tables[number].properties.values
                    self._used.update(self._counted[number])
                await self._step(pacer)

    async def _step(self, pacer: Pacer) -> None:
        if pacer.due():
            await pacer.rest()
            if self._closed:
                raise Overloaded("the engine is closing")

    def _bytes_to_free(self, number: int, used_bytes: int) -> int:
        """Return the unused space of a file, or 0 if it is not worth a search."""
        stored_bytes = self._store.values.allocated_bytes(number)
        unused_bytes = stored_bytes - used_bytes
        least_bytes = min(stored_bytes // _UNUSED_SHARE, self._store.options.reclaimed_bytes)
        return unused_bytes if unused_bytes >= least_bytes else 0

    async def purge(self, files: set[int]) -> None:
        """Collect all unused values in `files`, however few. Raises Overloaded, DiskError, TableDamaged."""
        store = self._store
        while self._running:
            await self._when_idle()
        if self._closed or not self._may_collect():
            raise Overloaded("a backup is running" if store.snapshots else "tables are not open")
        files = files & store.values.numbers
        free = files.intersection(self.free_files())
        # Not of all open tables: the inputs and the output of a compaction would count a value twice.
        used: Counter[int] = Counter()
        for number in store.manifest.tables():
            used.update(store.tables[number].properties.values)
        due = [number for number in sorted(free) if used[number] != self._stored_bytes(number)]
        self._running = True
        try:
            for start in range(0, len(due), _MAX_PURGED_FILES):
                await self._collect(due[start : start + _MAX_PURGED_FILES])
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
        return self._used

    async def _collect(self, sparse: list[int]) -> None:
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
        for known in (self._kept_bytes, self._settled, self._used):
            known.pop(number, None)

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
                    await self._step(pacer)
        finally:
            for table in tables:
                store.release_table(table)
        return used

    def _ended(self, result: Any) -> None:
        self._running = False
        if isinstance(result, Failure) and not result.check(Overloaded):
            self._retry_at = self._store.clock.seconds() + self._retry_s
            self._retry_s = min(2 * self._retry_s, _MAX_RETRY_S)
            if result.check(DiskError, TableDamaged):
                self._log.warn(
                    "cannot free space of deleted values: {error}", error=result.getErrorMessage()
                )
            else:
                self._log.failure("freeing the space of deleted values failed", result)
        idle, self._idle = self._idle, []
        for waiter in idle:
            waiter.callback(None)
        if self._is_due:
            self.check()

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
