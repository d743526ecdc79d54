"""An engine with a second disk for its large values."""

from __future__ import annotations

from attrs import evolve
from prometheus_client import CollectorRegistry
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.environment import Environment
from penncloud.platform.errors import DiskFull
from penncloud.store.lsm.content_directory import NEW_VALUES
from penncloud.store.lsm.engine import Engine
from penncloud.store.lsm.errors import Overloaded
from penncloud.store.lsm.keys import HASH_SPACE
from penncloud.store.lsm.store import VALUES
from penncloud.store.lsm.transfer import check_space
from penncloud.store.server.space import DiskSpace, SpaceLevel
from tests.harness.memory_disk import MemoryDisk
from tests.store.lsm.machine import SMALL, Machine, delete, no_threads, put

_RESERVE_BYTES = 100_000


class ContentDiskTests(SynchronousTestCase):
    def setUp(self) -> None:
        machine = self.machine = Machine()
        self.contents = MemoryDisk(machine.clock, machine.random)
        rng = machine.random
        environment = Environment(machine.clock, lambda: 0.0, rng, rng.randbytes, no_threads)
        options = evolve(SMALL, reserve_bytes=_RESERVE_BYTES, content_reserve_bytes=_RESERVE_BYTES)
        self.engine = machine.engine = Engine(
            machine.disk, environment, options, CollectorRegistry(), content_disk=self.contents
        )
        machine.open()
        machine.run(self.engine.create_tablet(1, 0, HASH_SPACE))
        machine.write(1, 1, put("row", "a", b"secret" * 1000), put("row", "b", b"kept" * 1000))

    def leave_free(self, disk: MemoryDisk, free_bytes: int) -> None:
        disk.capacity_bytes += free_bytes - disk.free_bytes()

    def test_only_the_second_disk_has_large_values_until_they_are_purged(self) -> None:
        self.assertEqual(self.machine.disk.files_with(b"secret"), [])
        self.assertFalse(self.machine.disk.exists(VALUES))
        self.assertEqual(len(self.contents.files_with(b"secret")), 1)
        self.machine.write(1, 2, delete("row", "a"))
        self.machine.run(self.engine.purge())
        self.assertEqual(self.contents.files_with(b"secret"), [])
        self.assertEqual(self.machine.cells(1), {(b"row", b"b"): (1, b"kept" * 1000)})

    def test_purge_is_incomplete_while_a_move_has_a_copy(self) -> None:
        self.machine.disk.makedirs(NEW_VALUES)
        self.assertRaises(Overloaded, self.machine.run, self.engine.purge())

    def test_both_disks_limit_writes_but_a_full_second_disk_allows_small_ones(self) -> None:
        for data_bytes, content_bytes, level in (
            (10**6, 10**6, SpaceLevel.NORMAL),
            (10**6, 0, SpaceLevel.LOW),
            (_RESERVE_BYTES - 1, 10**6, SpaceLevel.LOW),
            (1, 10**6, SpaceLevel.CRITICAL),
        ):
            self.leave_free(self.machine.disk, data_bytes)
            self.leave_free(self.contents, content_bytes)
            space = DiskSpace("storage-1", self.engine.space)
            space.measure()
            self.assertIs(space.level, level)

    def test_replica_needs_space_on_the_second_disk(self) -> None:
        self.leave_free(self.machine.disk, 2 * _RESERVE_BYTES)
        self.leave_free(self.contents, 10**7)
        check_space(self.engine._store, 10**6)
        self.assertRaises(DiskFull, check_space, self.engine._store, 10**7)
