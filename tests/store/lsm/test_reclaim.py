"""The space of deleted large values returns without further writes."""

from __future__ import annotations

from collections import Counter

from attrs import evolve
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.lsm.keys import HASH_SPACE
from penncloud.store.lsm.store import VALUES
from tests.store.lsm.machine import SMALL, Machine, delete, put

_SIZE = 2000


class ReclaimTests(SynchronousTestCase):
    """Memtables never fill up. Tablet 2 keeps the beginning of the log."""

    def begin(self, values_per_file: int) -> None:
        options = evolve(
            SMALL,
            memtable_bytes=10**7,
            segment_bytes=10**6,
            value_file_bytes=values_per_file * _SIZE,
        )
        self.machine = Machine(options=options)
        self.machine.open()
        for tablet in (1, 2):
            self.machine.run(self.machine.engine.create_tablet(tablet, 0, HASH_SPACE))
        self.machine.write(2, 1, put("idle", "c", "x"))
        self.version = 0

    def write(self, *effects) -> None:
        self.version += 1
        self.machine.write(1, self.version, *effects)

    def put(self, count: int) -> None:
        for number in range(count):
            self.write(put(f"row{number}", "c", b"%04d" % number * (_SIZE // 4)))

    def delete(self, numbers) -> None:
        self.write(*(delete(f"row{number}", "c") for number in numbers))

    def flush(self) -> None:
        self.machine.run(self.machine.engine.checkpoint(1))

    def reclaim(self) -> None:
        for _ in range(2):
            self.machine.engine.reclaim()
            self.machine.settle(10)

    def assert_keeps(self, count: int) -> None:
        self.reclaim()
        disk = self.machine.disk
        stored = sum(disk.allocated_bytes(f"{VALUES}/{name}") for name in disk.listdir(VALUES))
        self.assertEqual(stored / _SIZE, count)
        self.machine.reopen(crash=True)
        self.assertEqual(len(self.machine.cells(1)), count)

    def test_values_in_tables(self) -> None:
        self.begin(10)
        self.put(35)
        self.flush()
        self.delete(range(35))
        self.assert_keeps(0)

    def test_values_that_were_never_flushed(self) -> None:
        self.begin(100)
        self.put(35)
        self.delete(range(30))
        self.assert_keeps(5)

    def test_few_values_in_each_of_many_files(self) -> None:
        self.begin(5)
        self.put(500)
        self.flush()
        self.delete(range(0, 500, 5))
        self.assert_keeps(400)

    def test_deletions_that_a_backup_has_frozen(self) -> None:
        self.begin(10)
        self.put(35)
        self.flush()
        self.delete(range(35))
        self.machine.engine.snapshot(1).close()
        self.assert_keeps(0)

    def test_deletions_of_small_cells_cause_no_flush(self) -> None:
        self.begin(10)
        self.put(35)
        self.write(put("small", "c", "x"))
        self.flush()
        self.write(delete("small", "c"))
        self.reclaim()
        self.assertEqual(self.machine.metric("checkpoints_total"), 1)

    def test_unchanged_files_are_not_measured_again(self) -> None:
        self.begin(5)
        self.put(100)
        self.flush()
        self.reclaim()
        measured: Counter[str] = Counter()
        allocated_bytes = self.machine.disk.allocated_bytes

        def measure(path: str) -> int:
            measured[path] += 1
            return allocated_bytes(path)

        self.patch(self.machine.disk, "allocated_bytes", measure)
        self.delete([0])
        self.reclaim()
        self.assertEqual(len(measured), 1)
