"""Tests of the sizes and split points of tablets whose bytes are mostly in large values."""

from __future__ import annotations

from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.lsm.keys import HASH_SPACE
from penncloud.store.placement.tablets import row_hash
from tests.store.lsm.machine import Machine, put

CHUNK_BYTES = 20_000
CHUNKS = [f"chunk{n}" for n in range(100)]


class LargeValueTests(SynchronousTestCase):
    def fill(self, entries: int) -> Machine:
        """Store chunks, and a folder with so many entries, which are nearly all of the table."""
        machine = Machine()
        machine.open()
        machine.run(machine.engine.create_tablet(1, 0, HASH_SPACE))
        machine.write(1, 1, *(put("folder", str(n), "x" * 100) for n in range(entries)))
        machine.write(1, 2, *(put(row, "c", bytes(CHUNK_BYTES)) for row in CHUNKS))
        machine.run(machine.engine.checkpoint(1))
        machine.run(machine.engine.compact(1))
        return machine

    def chunks_below(self, point: int) -> int:
        return sum(row_hash(row.encode()) < point for row in CHUNKS)

    def test_large_row_of_small_cells_does_not_prevent_a_split(self) -> None:
        point = self.fill(entries=2000).engine.split_point(1)
        self.assertIsNotNone(point)
        self.assertIn(self.chunks_below(point), range(40, 61))

    def test_halves_have_their_real_sizes_while_they_share_a_table(self) -> None:
        machine = self.fill(entries=500)
        machine.run(machine.engine.split_tablet(1, HASH_SPACE // 2, 2, 3, (2, 1)))
        below = self.chunks_below(HASH_SPACE // 2)
        for tablet, chunks in ((2, below), (3, len(CHUNKS) - below)):
            size_bytes = machine.engine.estimate(tablet).size_bytes
            self.assertApproximates(size_bytes, chunks * CHUNK_BYTES, 100_000)
