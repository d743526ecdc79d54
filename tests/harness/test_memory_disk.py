from __future__ import annotations

import random
from collections.abc import Awaitable
from typing import TypeVar

from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.disks.disk import AppendFile
from penncloud.platform.errors import DiskError, DiskFailed, DiskFull
from tests.harness.memory_disk import Fault, MemoryDisk
from tests.platform import disk_contract

_T = TypeVar("_T")


class MemoryDiskContractTests(disk_contract.DiskContract):
    """The disk contract tests, run on MemoryDisk."""

    def setUp(self) -> None:
        self.clock = Clock()
        self.disk: MemoryDisk = MemoryDisk(self.clock, random.Random(0))

    def settle(self, result: Deferred[_T]) -> Awaitable[_T]:
        for _ in range(1000):
            if result.called:
                break
            self.clock.advance(0.001)
        return result

    def fail_next_write(self) -> None:
        self.disk.faults[self.disk.operations] = Fault.FULL

    def fail_next_sync(self) -> None:
        self.disk.faults[self.disk.operations] = Fault.FAIL


class CrashTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()

    def _disk(self, seed: int) -> MemoryDisk:
        return MemoryDisk(self.clock, random.Random(seed))

    def _durable_file(self, disk: MemoryDisk, path: str, content: bytes) -> AppendFile:
        file = disk.create(path)
        file.append(content)
        file.sync()
        disk.sync_dir("")
        self.clock.advance(1)
        return file

    def test_synced_bytes_survive(self) -> None:
        for seed in range(50):
            disk = self._disk(seed)
            self._durable_file(disk, "log", b"kept")
            self.assertEqual(disk.crash().read("log"), b"kept")

    def test_unsynced_bytes_tear(self) -> None:
        """Unsynced bytes survive, are cut off or miss sectors. Synced bytes always survive."""
        seen = set()
        tail = b"y" * 5000
        for seed in range(200):
            disk = self._disk(seed)
            self._durable_file(disk, "log", b"kept").append(tail)
            content = disk.crash().read("log")
            self.assertEqual(content[:4], b"kept")
            rest = content[4:]
            self.assertLessEqual(set(rest), {0, ord("y")})
            if not rest:
                seen.add("none")
            elif rest == tail:
                seen.add("all")
            elif 0 in rest:
                seen.add("sectors")
            else:
                seen.add("cut")
        self.assertEqual(seen, {"none", "all", "sectors", "cut"})

    def test_sync_during_a_crash(self) -> None:
        """A sync in flight at a crash guarantees nothing and never completes."""
        lost = 0
        for seed in range(50):
            disk = self._disk(seed)
            file = self._durable_file(disk, "log", b"")
            file.append(b"data")
            synced = file.sync()
            after = disk.crash()
            self.clock.advance(1)
            self.assertNoResult(synced)
            lost += after.read("log") != b"data"
        self.assertTrue(lost > 0)

    def test_names_without_sync_dir(self) -> None:
        """New names may be lost and removed ones restored."""
        outcomes = set()
        for seed in range(100):
            disk = self._disk(seed)
            self._durable_file(disk, "old", b"old")
            disk.remove("old")
            disk.create("new").close()
            self.clock.advance(1)
            outcomes.add(tuple(disk.crash().listdir("")))
        self.assertEqual(outcomes, {("old",), (), ("new",)})

    def test_lost_directory(self) -> None:
        """Files in a directory that was never durable are lost with it."""
        outcomes = set()
        for seed in range(100):
            disk = self._disk(seed)
            disk.makedirs("directory")
            disk.create("directory/file").close()
            disk.sync_dir("directory")
            self.clock.advance(1)
            outcomes.add(disk.crash().exists("directory/file"))
        self.assertEqual(outcomes, {True, False})

    def test_replace_is_atomic(self) -> None:
        """After a crash during a replacement the file has the old or the new content."""
        outcomes = set()
        for seed in range(100):
            disk = self._disk(seed)
            self._durable_file(disk, "manifest", b"old" * 1000)
            disk.replace("manifest", b"new" * 1000)
            outcomes.add(disk.crash().read("manifest"))
        self.assertEqual(outcomes, {b"old" * 1000, b"new" * 1000})

    def test_unplug(self) -> None:
        disk = self._disk(0)
        self._durable_file(disk, "log", b"kept")
        disk.unplug_at = disk.operations
        synced = disk.replace("manifest", b"never")
        self.clock.advance(1)
        self.assertNoResult(synced)
        self.assertEqual(disk.crash().listdir(""), ["log"])


class FaultTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.disk = MemoryDisk(self.clock, random.Random(1))

    def test_capacity(self) -> None:
        """A disk of limited size becomes full, and is usable again after a file was removed."""
        self.disk.capacity_bytes = 100
        first = self.disk.create("first")
        first.append(b"x" * 80)
        self.successResultOf(self._soon(first.close()))
        second = self.disk.create("second")
        second.append(b"y" * 50)
        self.failureResultOf(self._soon(second.sync()), DiskFull)
        self.disk.remove("first")
        second.append(b"y" * 50)
        self.successResultOf(self._soon(second.sync()))

    def _soon(self, result: Deferred[None]) -> Deferred[None]:
        self.clock.advance(0.01)
        return result

    def test_slow_sync(self) -> None:
        file = self.disk.create("log")
        self.disk.faults[self.disk.operations] = Fault.SLOW
        synced = file.sync()
        self.clock.advance(0.5)
        self.assertNoResult(synced)
        self.clock.advance(1)
        self.successResultOf(synced)

    def test_flipped_bits(self) -> None:
        file = self.disk.create("log")
        file.append(bytes(100))
        self.disk.faults[self.disk.operations] = Fault.FLIP
        self.successResultOf(self._soon(file.sync()))
        content = self.disk.read("log")
        self.assertEqual(sum(byte.bit_count() for byte in content), 1)
        self.disk.flip_bit("log", 8 * 7 + 3)
        self.assertNotEqual(self.disk.read("log"), content)

    def test_read_error(self) -> None:
        """A read error affects only that read."""
        file = self.disk.create("log")
        file.append(b"data")
        self.successResultOf(self._soon(file.sync()))
        self.disk.faults[self.disk.operations] = Fault.FAIL
        with self.assertRaises(DiskError):
            self.disk.read("log")
        self.assertEqual(self.disk.read("log"), b"data")

    def test_failing_name_change(self) -> None:
        self.disk.faults[self.disk.operations] = Fault.FULL
        with self.assertRaises(DiskFull):
            self.disk.create("log")
        self.disk.faults[self.disk.operations] = Fault.FAIL
        with self.assertRaises(DiskFailed):
            self.disk.create("log")
