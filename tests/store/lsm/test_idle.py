"""An engine that has become idle frees its memory, and a busy one keeps it."""

from __future__ import annotations

from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.lsm.flush import IDLE_S
from penncloud.store.lsm.keys import HASH_SPACE
from penncloud.store.lsm.options import EngineOptions
from tests.store.lsm.machine import Machine, put

VALUE = bytes(20_000)


class IdleTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.machine = Machine(options=EngineOptions())
        self.machine.open()
        self.engine = self.machine.engine
        self.machine.run(self.engine.create_tablet(1, 0, HASH_SPACE))
        self.version = 0

    def write(self, cells: int) -> None:
        self.version += 1
        effects = [put("row", f"{self.version}/{number}", VALUE) for number in range(cells)]
        self.machine.write(1, self.version, *effects)

    def wait(self) -> None:
        self.machine.clock.advance(IDLE_S)
        self.engine.free_idle_memory()
        self.machine.settle()

    def test_memtable_is_flushed_after_the_writes_have_ended(self) -> None:
        for cells in (60, 5, 5):
            self.write(cells)
            self.wait()
            self.assertGreater(self.machine.metric("memtable_bytes"), 60 * len(VALUE))
        self.wait()
        self.assertEqual(self.machine.metric("memtable_bytes"), 0)
        self.assertEqual(len(self.machine.cells(1)), 70)

    def test_small_memtable_stays(self) -> None:
        self.write(10)
        for _ in range(3):
            self.wait()
        self.assertGreater(self.machine.metric("memtable_bytes"), 10 * len(VALUE))

    def test_blocks_leave_the_cache_after_the_reads_have_ended(self) -> None:
        self.write(10)
        self.machine.run(self.engine.checkpoint(1))
        for number in range(200):
            self.engine.get(1, b"row", b"1/%d" % (number % 10))
        self.wait()
        self.assertGreater(self.machine.metric("cache_bytes"), 10 * len(VALUE))
        self.wait()
        self.assertLess(self.machine.metric("cache_bytes"), len(VALUE))
        self.assertEqual(self.engine.get(1, b"row", b"1/0").value, VALUE)


class CacheSizeTests(SynchronousTestCase):
    def test_cache_grows_with_the_tables_up_to_its_limit(self) -> None:
        for growth_bytes, expected in ((0, 100_000), (10_000, 110_000), (10**6, 130_000)):
            options = EngineOptions(
                block_cache_bytes=100_000,
                cache_growth_bytes=growth_bytes,
                block_bytes=500,
                compression="none",
            )
            machine = Machine(options=options)
            machine.open()
            machine.run(machine.engine.create_tablet(1, 0, HASH_SPACE))
            machine.write(1, 1, *(put("row", str(n), bytes(900)) for n in range(2000)))
            machine.run(machine.engine.checkpoint(1))
            list(machine.engine.scan(1, b"row"))
            self.assertApproximates(machine.metric("cache_bytes"), expected, 4000)
