"""Large values are written once, and their space is freed when no cell refers to them."""

from __future__ import annotations

from attrs import evolve
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import DiskFull
from penncloud.store.lsm.errors import TableDamaged, TabletDamaged
from penncloud.store.lsm.keys import HASH_SPACE
from penncloud.store.lsm.store import LOG, TABLES, VALUES
from tests.harness.memory_disk import Decay, Fault
from tests.store.lsm.machine import SMALL, Machine, delete, put

_SIZE = 2000


def value(number: int) -> bytes:
    return b"%04d" % number * (_SIZE // 4)


class ValueTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.machine = Machine(options=evolve(SMALL, value_file_bytes=10 * _SIZE))
        self.machine.open()
        self.machine.run(self.machine.engine.create_tablet(1, 0, HASH_SPACE))

    def _write(self, count: int, first: int = 1) -> None:
        for version in range(first, first + count):
            self.machine.write(1, version, put(f"row{version}", "c", value(version)))

    def _value_bytes(self) -> int:
        disk = self.machine.disk
        return sum(disk.allocated_bytes(f"{VALUES}/{name}") for name in disk.listdir(VALUES))

    def _free_space(self) -> None:
        """Make a checkpoint, release the log, and collect unused values."""
        machine = self.machine
        version = machine.engine.checkpoint_of(1).version
        for _ in range(3):
            machine.run(machine.engine.checkpoint(1))
            machine.run(machine.engine.compact(1))
            machine.reopen()
            version = machine.engine.checkpoint_of(1).version
            machine.write(1, version + 1, put("small", "c", "x"))
        machine.run(machine.engine.checkpoint(1))
        machine.engine.reclaim()
        machine.settle()

    def test_written_once(self) -> None:
        """The log and the tables contain references only, also after flushes and compactions."""
        self._write(30)
        self.machine.run(self.machine.engine.checkpoint(1))
        self._write(30, 31)
        self.machine.run(self.machine.engine.checkpoint(1))
        self.machine.run(self.machine.engine.compact(1))
        disk = self.machine.disk
        self.assertEqual(self._value_bytes(), 60 * _SIZE)
        for directory in (LOG, TABLES):
            for name in disk.listdir(directory):
                self.assertNotIn(value(7), disk.read(f"{directory}/{name}"))
        for version in range(1, 61):
            cell = self.machine.engine.get(1, b"row%d" % version, b"c")
            assert cell is not None
            self.assertEqual((cell.version, cell.value), (version, value(version)))

    def test_size_of_the_tablet(self) -> None:
        """Large values count fully, also before they are flushed."""
        self._write(3)
        self.machine.write(1, 4, delete("row3", "c"))
        for _ in range(2):
            self.assertEqual(self.machine.engine.estimate(1).size_bytes // _SIZE, 2)
            self.machine.run(self.machine.engine.checkpoint(1))

    def test_scan(self) -> None:
        """A scan can return the beginning of large values, with their size."""
        self._write(3)
        for at_most, expected in ((None, value(2)), (5, value(2)[:5]), (0, b"")):
            [cell] = self.machine.engine.scan(1, b"row2", max_value=at_most)
            self.assertEqual((cell.value, cell.size_bytes), (expected, _SIZE))

    def test_recovery(self) -> None:
        """After a crash, entries in the log refer to values that are there."""
        for seed in range(30):
            machine = Machine(seed)
            machine.open()
            machine.run(machine.engine.create_tablet(1, 0, HASH_SPACE))
            for version in (1, 2, 3):
                machine.write(1, version, put("row", str(version), value(version)))
            machine.engine.append([machine.entry(1, 4, put("row", "4", value(4)))])
            for _ in range(seed % 6):
                machine.clock.advance(0.0005)
            tail = machine.reopen(crash=True)[1].tail
            self.assertGreaterEqual(len(tail), 3)
            machine.engine.commit(1, len(tail))
            cells = machine.cells(1)
            self.assertEqual(
                cells, {(b"row", b"%d" % n): (n, value(n)) for n in range(1, len(tail) + 1)}
            )

    def test_space_of_deleted_values(self) -> None:
        """Files without used values are removed, and unused space in other files is freed."""
        self._write(100)
        self.assertEqual(self._value_bytes(), 100 * _SIZE)
        version = 100
        for number in range(1, 101):
            if number <= 50 or number % 2:
                version += 1
                self.machine.write(1, version, delete(f"row{number}", "c"))
        self._free_space()
        self.assertLess(self._value_bytes(), 40 * _SIZE)
        self.assertLess(len(self.machine.disk.listdir(VALUES)), 8)
        for number in range(52, 101, 2):
            cell = self.machine.engine.get(1, b"row%d" % number, b"c")
            assert cell is not None
            self.assertEqual(cell.value, value(number))

    def test_collection_during_a_write(self) -> None:
        """A new file is not removed before anything refers to it."""
        machine = self.machine
        for version in range(1, 30):
            done = machine.engine.append(
                [machine.entry(1, version, put("row", "c", value(version)))]
            )
            while not done.called:
                machine.engine.reclaim()
                machine.clock.advance(0.0001)
            machine.engine.commit(1, version)
            self.assertEqual(machine.cells(1), {(b"row", b"c"): (version, value(version))})

    def test_values_of_relocated_entries(self) -> None:
        """The value of an uncommitted entry stays when the entry is written to the log again."""
        machine = self.machine
        engine = machine.engine
        machine.run(engine.create_tablet(2, 0, HASH_SPACE))
        machine.run(engine.append([machine.entry(2, 1, put("waiting", "c", value(1)))]))
        for version in range(1, 200, 2):
            machine.write(1, version, put("row", "c", value(version)))
            machine.write(1, version + 1, put("small", "c", "x" * 900))
            machine.settle()
            engine.reclaim()
        self.assertLess(self._value_bytes(), 40 * _SIZE)
        engine.commit(2, 1)
        cell = engine.get(2, b"waiting", b"c")
        assert cell is not None
        self.assertEqual(cell.value, value(1))

    def test_snapshots_keep_values(self) -> None:
        """Values that a snapshot can read are not freed before it is closed."""
        self._write(20)
        engine = self.machine.engine
        snapshot = engine.snapshot(1)
        for number in range(1, 21):
            self.machine.write(1, 20 + number, delete(f"row{number}", "c"))
        for version in range(41, 400):
            self.machine.write(1, version, put("small", "c", "x" * 300))
        self.machine.run(engine.checkpoint(1))
        self.machine.run(engine.compact(1))
        engine.reclaim()
        self.machine.settle()
        self.assertEqual([cell.size_bytes for cell in snapshot.scan_tablet()], [_SIZE] * 20)
        snapshot.close()
        engine.reclaim()
        self.machine.settle()
        self.assertLess(self._value_bytes(), 11 * _SIZE)

    def test_full_disk(self) -> None:
        """If a value does not fit, the append fails and the next one succeeds."""
        machine = self.machine
        entry = machine.entry(1, 1, put("row", "c", value(1)))
        machine.disk.faults[machine.disk.operations + 2] = Fault.FULL
        later = machine.engine.append([entry])
        following = machine.engine.append([machine.entry(1, 2, put("row", "d", "x"))])
        for done in (later, following):
            with self.assertRaises(DiskFull):
                machine.run(done)
        machine.write(1, 1, put("row", "c", value(1)))

    def test_damaged_value(self) -> None:
        """Reading a damaged value is an error that names the file. Other cells can be read."""
        self._write(2)
        disk = self.machine.disk
        [name] = disk.listdir(VALUES)
        disk.flip_bit(f"{VALUES}/{name}", 100)
        with self.assertRaisesRegex(TabletDamaged, name):
            self.machine.engine.get(1, b"row1", b"c")
        self.assertIsNotNone(self.machine.engine.get(1, b"row2", b"c"))
        self._assert_only_damage(name)

    def _assert_only_damage(self, name: str) -> None:
        [found] = self.machine.engine.damaged_values.found.values()
        self.assertEqual(found.row, b"row1")
        self.assertIn(name, found.reason)
        self.assertEqual(self.machine.engine.damage(1), "")

    def test_beginning_of_a_value_is_verified(self) -> None:
        self._write(2)
        engine, disk = self.machine.engine, self.machine.disk
        for _ in range(2):
            [cell] = engine.get_many(1, b"row1", [b"c"], 20)
            self.assertEqual(cell.value, value(1)[:20])
        disk.flip_bit(f"{VALUES}/{disk.listdir(VALUES)[0]}", 100)
        for size in (20, 21):
            with self.assertRaises(TabletDamaged):
                list(engine.get_many(1, b"row1", [b"c"], size))

    def test_number_of_a_missing_file_is_not_used_again(self) -> None:
        """A repair would otherwise overwrite the values of the new file."""
        machine = self.machine
        self._write(2)
        [name] = machine.disk.listdir(VALUES)
        machine.disk.damage(f"{VALUES}/{name}", Decay.REMOVE, 0)
        machine.reopen(crash=True)
        machine.write(1, 3, put("new", "c", value(3)))
        self.assertNotIn(name, machine.disk.listdir(VALUES))

    def test_mark_that_0_8_gave_the_tablet_is_replaced_by_the_damaged_value(self) -> None:
        machine = self.machine
        self._write(2)
        machine.run(machine.engine.checkpoint(1))
        [name] = machine.disk.listdir(VALUES)
        machine.disk.flip_bit(f"{VALUES}/{name}", 100)
        machine.engine.report_damage(1, TableDamaged(f"{VALUES}/{name}", 0, "missing"))
        machine.settle()
        machine.reopen()
        machine.settle()
        self._assert_only_damage(name)

    def test_values_are_scrubbed(self) -> None:
        self._check_scrub(is_flushed=True)

    def test_latest_values_are_scrubbed(self) -> None:
        """The scrub also verifies values that only the log and the memtable refer to."""
        self._check_scrub(is_flushed=False)

    def _check_scrub(self, is_flushed: bool) -> None:
        self.machine.options = evolve(
            self.machine.options, scrub_bytes_per_s=1_000_000, scrub_rest_s=1.0
        )
        self.machine.reopen()
        self._write(2)
        if is_flushed:
            self.machine.run(self.machine.engine.checkpoint(1))
        disk = self.machine.disk
        name = disk.listdir(VALUES)[0]
        disk.flip_bit(f"{VALUES}/{name}", 100)
        self.machine.settle(5)
        self._assert_only_damage(name)
