"""The disk of a simulated host: `MemoryDisk` with random latency and faults.

Faults can slow it down, fail a sync, fill it, flip bits, or cut the power after a number of operations,
which reaches states between two syncs that a power cut at a random time rarely hits.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Final

from attrs import frozen
from twisted.internet.interfaces import IReactorTime

from tests.harness.memory_disk import Fault, MemoryDisk

# Upper bound of any sync, so that operations in flight finish soon after the faults end.
LONGEST_SYNC_S: Final = 5.0


@frozen
class DiskQuality:
    """`sync_s`: minimum duration of a sync. `stall_rate`: share of syncs that take 100 times as long."""

    sync_s: float = 0.0005
    stall_rate: float = 0.002


class SimulatedDisk(MemoryDisk):
    """`power_cut` is called when the power fails during an operation."""

    def __init__(
        self, clock: IReactorTime, rng: random.Random, quality: DiskQuality, capacity_bytes: int
    ) -> None:
        super().__init__(clock, rng, quality.sync_s, capacity_bytes)
        self.slowdown = 1.0
        self.cached_share = 0.5
        self.fail_next_sync = False
        # Operations until the power fails. Only operations whose name contains `power_cut_path`
        # count.
        self.operations_until_power_cut: int | None = None
        self.power_cut_path = ""
        self.power_cut: Callable[[], None] = lambda: None
        # Called with the description of each operation, before it. Returns its fault, if any.
        self.before: Callable[[str], Fault | None] = lambda what: None
        self._quality = quality

    def restarted(
        self, clock: IReactorTime, rng: random.Random, power_cut: Callable[[], None]
    ) -> SimulatedDisk:
        """Return the disk as the next process finds it. This object is dead afterwards."""
        after = SimulatedDisk(clock, rng, self._quality, self.capacity_bytes)
        after.slowdown = self.slowdown
        after.power_cut = power_cut
        return self._crash_into(after)

    def fill(self) -> None:
        """Use up all free space."""
        self.capacity_bytes -= self.free_bytes()

    def flip_random_bit(self, position: float) -> str:
        """Flip one durable bit at `position`, from 0 to 1 of all bytes.

        Return the path of the file, or an empty string if nothing is durable.
        """
        files = [
            (path, inode.data) for path, inode in sorted(self._durable.items()) if inode is not None
        ]
        place = int(position * sum(len(data) for _, data in files))
        for path, data in files:
            if place < len(data):
                data[place] ^= 1 << place % 8
                return path
            place -= len(data)
        return ""

    def is_cached(self) -> bool:
        return self._rng.random() < self.cached_share

    def begin(self, what: str) -> Fault | None:
        if self.dead:
            return None
        self.operations += 1
        if self.operations_until_power_cut is not None and self.power_cut_path in what:
            self.operations_until_power_cut -= 1
            if self.operations_until_power_cut < 0:
                self.dead = True
                self.power_cut()
                return None
        if self.fail_next_sync and what.startswith("sync"):
            self.fail_next_sync = False
            return Fault.FAIL
        return self.before(what)

    def later(self, fault: Fault | None, f: Callable[[], None]) -> None:
        if self.dead:
            return
        rng = self._rng
        delay_s = self._quality.sync_s * rng.uniform(1, 3) * self.slowdown
        if rng.random() < self._quality.stall_rate:
            delay_s *= 100
        delay_s = min(delay_s, LONGEST_SYNC_S)
        self._clock.callLater(delay_s, lambda: None if self.dead else f())
