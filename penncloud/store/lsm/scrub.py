"""Scrubbing: reads all files periodically, to find damage while other servers still have intact replicas.

Each round reads all tables, large values and meta files, at a limited rate. There is a pause before each
round. A corrupt block is reported for every tablet that uses its table, and a corrupt value for its cell (see
`damaged_values`). A corrupt meta file is replaced by a new checkpoint, with what the owner has in memory.

The automatic rate is so low that an idle server does about the same work with any usual amount of data. A
round can then take days, so the manifest records how far it has come.

A round goes through each tablet in the order of keys, not table by table. Merges replace the tables more
often than a round ends, and they do not read the large values.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from operator import itemgetter
from typing import Any, Final

import msgspec
from twisted.internet.defer import Deferred, DeferredLock
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.errors import DiskError, PennCloudError
from penncloud.store.lsm.block import Block, large_cells
from penncloud.store.lsm.entry import size_of
from penncloud.store.lsm.errors import TableDamaged
from penncloud.store.lsm.flush import Flusher
from penncloud.store.lsm.keys import hash_key, hash_of, unpack
from penncloud.store.lsm.memtable import LargeCell
from penncloud.store.lsm.store import Store, read_blob
from penncloud.store.lsm.table import Table
from penncloud.store.lsm.table_index import Place
from penncloud.store.lsm.tablet import TabletStore

# Bytes that are read between two pauses.
_STEP_BYTES: Final = 64 * 1024
# The automatic rate completes a round in this time, within the two limits.
ROUND_S: Final = 14 * 24 * 3600
MIN_BYTES_PER_S: Final = 128 * 1024
_MAX_BYTES_PER_S: Final = 4 * 1024 * 1024
# A server with less data uses the highest rate, because it is done in seconds.
_LITTLE_BYTES: Final = 16 * 1024 * 1024
# A restart repeats at most so much of a round.
SAVE_S: Final = 3600.0
# A table that was removed during a pause is closed after this time.
_MAX_PAUSE_S: Final = 1.0


def automatic_rate(stored_bytes: int) -> int:
    """Return the automatic scrub rate, in bytes per second."""
    if stored_bytes < _LITTLE_BYTES:
        return _MAX_BYTES_PER_S
    return min(max(stored_bytes // ROUND_S, MIN_BYTES_PER_S), _MAX_BYTES_PER_S)


class Scrubber:
    """Verifies the files of `store` in the background. Disabled if `scrub_bytes_per_s` is 0."""

    _log = Logger()

    def __init__(self, store: Store, flusher: Flusher) -> None:
        self._store = store
        self._flusher = flusher
        self._next_round: Any = None
        self._pause: Deferred[None] | None = None
        self._closed = False
        self._bytes_per_s = 0
        self._saved_at = 0.0
        self._using_disk = DeferredLock()
        # Completed rounds since the start.
        self.rounds = 0

    def start(self) -> None:
        """Schedule the first round."""
        if self._store.options.scrub_bytes_per_s:
            self._schedule()

    async def close(self) -> None:
        """Stop, even in the middle of a round."""
        self._closed = True
        if self._next_round is not None:
            self._next_round.cancel()
            self._next_round = None
        self._end_pause()
        async with self._using_disk:
            pass

    def _schedule(self) -> None:
        delay = self._store.options.scrub_rest_s
        self._next_round = self._store.clock.callLater(delay, self._start_round)

    def _start_round(self) -> None:
        self._next_round = None
        Deferred.fromCoroutine(self._check_files()).addBoth(self._round_ended)

    def _round_ended(self, result: object) -> None:
        if isinstance(result, Failure):
            self._log.failure("verification of files failed", result)
        if not self._closed:
            self.rounds += 1
            self._schedule()

    async def _check_files(self) -> None:
        store = self._store
        rate = store.options.scrub_bytes_per_s
        self._bytes_per_s = automatic_rate(self._stored_bytes()) if rate == "auto" else rate
        self._saved_at = store.clock.seconds()
        store.values.close()  # An open file can be read even if it is missing.
        saved = store.manifest.scrubbed
        number, row_hash = (0, 0) if saved is msgspec.UNSET or self.rounds else saved
        while not self._closed:
            await self._check_tablet(number, hash_key(row_hash))
            # The halves of a tablet that is split meanwhile have higher numbers.
            later = [each for each in store.tablets if each > number]
            if not later:
                break
            number, row_hash = min(later), 0
        if store.manifest.scrubbed and not self._closed:
            await self._save(msgspec.UNSET)

    def _stored_bytes(self) -> int:
        values = (table.properties.values for table in self._store.tables.values())
        return self._store.table_bytes + sum(sum(sizes.values()) for sizes in values)

    async def _save(self, position: tuple[int, int] | msgspec.UnsetType) -> None:
        self._saved_at = self._store.clock.seconds()
        with suppress(DiskError):  # It only saves work after a restart.
            async with self._using_disk:
                await self._store.edit(lambda old: msgspec.structs.replace(old, scrubbed=position))

    def _must_stop(self, tables: Sequence[Table]) -> bool:
        """Return whether the scrubber is closed or one of `tables` was removed.

        While a removed table is open, its deleted values cannot be purged.
        """
        return self._closed or any(table.is_removed for table in tables)

    async def _check_tablet(self, number: int, first: bytes | None) -> None:
        store = self._store
        while first is not None and not self._closed and number in store.tablets:
            first = await self._check_tables(store.tablets[number], first)
        tablet = store.tablets.get(number)
        if tablet is not None and not tablet.damaged and not self._closed:
            await self._check_latest_values(tablet)
            await self._check_meta(number, tablet.state.meta)

    async def _check_tables(self, tablet: TabletStore, first: bytes) -> bytes | None:
        """Check the keys from `first` on. If a table is removed, return the key at which to continue."""
        store, read_bytes = self._store, 0
        first, last = max(first, hash_key(tablet.state.lo)), hash_key(tablet.state.hi)
        tables = [table.retain() for table in tablet.tables]
        try:
            steps = [self._steps(table, first, last) for table in tables]
            for key, size, slot in heapq.merge(*steps, key=itemgetter(0)):
                if read_bytes >= min(_STEP_BYTES, self._bytes_per_s):
                    if store.clock.seconds() - self._saved_at >= SAVE_S:
                        # Not the key, which would stay in the manifest after its deletion.
                        await self._save((tablet.tablet, hash_of(key)))
                    await self._limit_rate(read_bytes, tables)
                    read_bytes = 0
                    if self._must_stop(tables):
                        return key
                read_bytes += size
                if slot is not None:
                    await self._check_value(key, slot)
                    if self._closed:
                        return key
        finally:
            for table in tables:
                store.release_table(table)
        await self._limit_rate(read_bytes)
        return None

    def _steps(
        self, table: Table, first: bytes, last: bytes
    ) -> Iterator[tuple[bytes, int, LargeCell | None]]:
        """Yield the key and size of each block, and then check it. The caller checks large values."""
        with self._reporting(table):
            for start, place in table.blocks(first, last):
                yield max(start, first), place[1], None
                for key, slot in self._check_block(table, place):
                    if first <= key < last:
                        yield key, size_of(slot.reference), slot

    async def _check_value(self, key: bytes, slot: LargeCell) -> None:
        async with self._using_disk:
            await self._store.values.try_load(*unpack(key), slot)

    def _check_block(self, table: Table, place: Place) -> list[tuple[bytes, LargeCell]]:
        """Verify a block, and return its cells with large values."""
        with self._reporting(table):
            if table.properties.values:
                return large_cells(Block(table.read_part(*place)).raw())
            table.check_block(place)
        return []

    async def _check_latest_values(self, tablet: TabletStore) -> None:
        """Check the large values to which the memtables refer."""
        for memtable in tablet.memtables:
            for key, cell in memtable.large_cells():
                # Values that were overwritten or flushed in the meantime may have been removed since.
                if (
                    self._closed
                    or memtable not in tablet.memtables
                    or memtable.get(key) is not cell
                ):
                    continue
                await self._check_value(key, cell)
                await self._limit_rate(size_of(cell.reference))

    @contextmanager
    def _reporting(self, table: Table) -> Iterator[None]:
        try:
            yield
        except TableDamaged as error:
            for tablet in list(self._store.tablets.values()):
                if table in tablet.tables:
                    tablet.add_corrupt_block(error)

    async def _check_meta(self, number: int, meta: int) -> None:
        try:
            await self._limit_rate(len(read_blob(self._store.disk, meta)))
        except TableDamaged as error:
            tablet = self._store.tablets.get(number)
            if tablet is None or tablet.state.meta != meta or self._closed:
                return
            self._log.error("{error}: making a new checkpoint", error=error)
            try:
                await self._flusher.request(number)
            except PennCloudError as failure:
                self._log.warn(
                    "cannot make a new checkpoint of tablet {tablet}: {error}",
                    tablet=number,
                    error=failure,
                )

    async def _limit_rate(self, read_bytes: int, tables: Sequence[Table] = ()) -> None:
        """Pause for the time that `read_bytes` take at the rate of this round. `tables` are held open."""
        seconds = read_bytes / self._bytes_per_s
        while seconds > 0 and not self._must_stop(tables):
            await self._sleep(min(seconds, _MAX_PAUSE_S))
            seconds -= _MAX_PAUSE_S

    async def _sleep(self, seconds: float) -> None:
        pause: Deferred[None] = Deferred()
        self._pause = pause
        call = self._store.clock.callLater(seconds, self._end_pause)
        await pause
        if call.active():
            call.cancel()

    def _end_pause(self) -> None:
        pause, self._pause = self._pause, None
        if pause is not None:
            pause.callback(None)
