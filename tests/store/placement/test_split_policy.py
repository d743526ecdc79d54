"""Tests of the number of tablets that a cloud gets."""

from __future__ import annotations

from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.lsm.entry import PutEffect
from penncloud.store.lsm.options import EngineOptions
from penncloud.store.placement.split_policy import SplitPolicy
from penncloud.store.placement.tablets import HASH_SPACE
from tests.store.lsm.machine import Machine

MB, GB = 10**6, 10**9
AUTOMATIC = SplitPolicy(0, 2**30)


def tablets(cells: int, files: int = 0, servers: int = 3, policy: SplitPolicy = AUTOMATIC) -> int:
    """Return the number of tablets for so many bytes, if they are spread evenly."""
    count = 1
    size = cells + files
    while policy.fullness(cells // count, size // count, HASH_SPACE // count, servers) > 1:
        count *= 2
    return count


class SplitPolicyTests(SynchronousTestCase):
    def test_small_cloud_splits_at_50_mb(self) -> None:
        self.assertEqual([tablets(size * MB) for size in (50, 51, 101, 201)], [1, 2, 4, 8])

    def test_grown_cloud_has_larger_tablets(self) -> None:
        self.assertEqual(tablets(5 * GB), 16)
        self.assertEqual(tablets(5 * GB, files=100 * GB), 16)
        self.assertEqual(tablets(400 * GB, files=5000 * GB), 512)

    def test_files_alone_cause_splits(self) -> None:
        self.assertEqual(tablets(MB, files=11 * GB), 2)
        self.assertEqual(tablets(GB, files=5000 * GB), 256)

    def test_many_servers_get_enough_tablets(self) -> None:
        self.assertEqual(tablets(5 * GB, servers=30), 64)

    def test_merges_fit_into_a_small_reserve(self) -> None:
        self.assertEqual(tablets(5 * GB, policy=SplitPolicy(0, 250 * MB)), 32)

    def test_cells_count_before_compression(self) -> None:
        machine = Machine(options=EngineOptions(compression="zstd"))
        machine.open()
        machine.run(machine.engine.create_tablet(1, 0, HASH_SPACE))
        machine.write(1, 1, *(PutEffect(b"%d" % n, b"c", bytes(1000)) for n in range(100)))
        machine.run(machine.engine.checkpoint(1))
        estimate = machine.engine.estimate(1)
        self.assertLess(estimate.size_bytes, 20_000)
        self.assertIn(estimate.cell_bytes, range(100_000, 105_000))

    def test_configured_size_wins(self) -> None:
        self.assertEqual(tablets(5 * GB, policy=SplitPolicy(50 * MB, 2**30)), 128)
        self.assertEqual(tablets(5 * GB, 100 * GB, policy=SplitPolicy(5 * GB, 2**30)), 1)
