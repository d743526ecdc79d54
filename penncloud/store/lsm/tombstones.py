"""Removes the tombstones of a tablet when they slow down its scans.

A tombstone needs little space, so it can stay for a long time before the size of the tables causes a
compaction. But each scan of its range steps over it, and over the cell that it hides.

The tombstones that scans step over are counted for each tablet. When that work has reached a share of the
work of a compaction, the tablet is flushed, which drops the tombstones that hide nothing, as in a queue. If
many remain, all its tables are merged. So the effort is proportional to what the scans have wasted, and
tombstones that nobody scans cause none.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from twisted.internet.defer import Deferred

from penncloud.platform.errors import PennCloudError
from penncloud.store.lsm.store import Store
from penncloud.store.lsm.tablet import MANY_TOMBSTONES, TabletStore

# Tombstones that scans step over before a removal: at least so many, and this share (a divisor) of the cells.
MIN_STEPS: Final = 1000
_SHARE: Final = 16
# Merging this many bytes takes as long as a further cell.
_BYTES_PER_CELL: Final = 512
# The pause after a removal, relative to its duration, and at least.
_PAUSE_FACTOR: Final = 4
MIN_PAUSE_S: Final = 0.5


class TombstoneRemover:
    """Works on one tablet at a time. `flush` and `compact` get the number of the tablet."""

    def __init__(
        self,
        store: Store,
        flush: Callable[[int], Deferred[None]],
        compact: Callable[[int], Deferred[None]],
    ) -> None:
        self._store = store
        self._flush = flush
        self._compact = compact
        self._is_running = False
        self._paused_until = float("-inf")

    def stepped_over(self, tablet: TabletStore, count: int) -> None:
        """Count tombstones of a scan, and begin a removal if one is due. The scan can continue."""
        tablet.tombstone_steps += count
        if (
            not self._is_running
            and not tablet.damage
            and tablet.tombstone_steps >= max(MIN_STEPS, _merge_work(tablet) // _SHARE)
            and self._store.clock.seconds() >= self._paused_until
        ):
            self._is_running = True
            Deferred.fromCoroutine(self._remove(tablet))

    async def _remove(self, tablet: TabletStore) -> None:
        store = self._store
        started_s = store.clock.seconds()
        try:
            if any(memtable.deleted for memtable in tablet.memtables):
                await self._flush(tablet.tablet)
            remaining = sum(table.properties.tombstones for table in tablet.tables)
            if remaining >= MANY_TOMBSTONES and store.is_open(tablet):
                await self._compact(tablet.tablet)
        except PennCloudError:
            pass  # The flush or compaction has logged it. Later scans cause another attempt.
        finally:
            now_s = store.clock.seconds()
            self._paused_until = now_s + max(MIN_PAUSE_S, (now_s - started_s) * _PAUSE_FACTOR)
            self._is_running = False
            tablet.tombstone_steps = 0


def _merge_work(tablet: TabletStore) -> int:
    """Return the work of flushing a tablet and merging its tables, in cells."""
    return sum(map(len, tablet.memtables)) + sum(
        table.properties.cells + table.size_bytes // _BYTES_PER_CELL for table in tablet.tables
    )
