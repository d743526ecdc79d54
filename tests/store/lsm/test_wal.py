"""Tests of the write-ahead log: synced records survive crashes, and lost records are reported."""

from __future__ import annotations

import random

import msgspec
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import DiskFailed, DiskFull
from penncloud.store.lsm.errors import NewerFormat, StoreDamaged
from penncloud.store.lsm.record import encode
from penncloud.store.lsm.wal import Damage, WriteAheadLog
from penncloud.store.lsm.wal_reader import HEADER
from tests.harness.memory_disk import Fault, MemoryDisk
from tests.store.lsm.machine import Machine


class Node(Machine):
    """A simulated machine that only has a log."""

    def __init__(self, seed: int = 0, segment_bytes: int = 300) -> None:
        self.clock = Clock()
        self.random = random.Random(seed)
        self.disk = MemoryDisk(self.clock, self.random)
        self.segment_bytes = segment_bytes
        self.disk.makedirs("log")
        self.run(self.disk.sync_dir(""))
        self.log = self._log()

    def _log(self) -> WriteAheadLog:
        return WriteAheadLog(self.disk, "log", self.clock, self.segment_bytes)

    def start(self, first: int = 0) -> tuple[list[bytes], list[Damage]]:
        found: list[bytes] = []
        self.log = self._log()
        damages = self.run(self.log.open(first, lambda _position, data: found.append(data)))
        return found, damages

    def restart(self, first: int = 0) -> tuple[list[bytes], list[Damage]]:
        self.disk = self.disk.crash()
        return self.start(first)

    def add(self, *payloads: bytes) -> list[int]:
        positions = [self.log.append([payload]) for payload in payloads]
        self.run(self.log.sync())
        return positions

    def stop(self) -> None:
        self.run(self.log.close())
        self.settle()


class WriteAheadLogTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.node = Node()
        self.assertEqual(self.node.start(), ([], []))

    def test_records_survive_restarts(self) -> None:
        """All synced records are read in order after a stop and after a crash."""
        expected: list[bytes] = []
        for number in range(12):
            self.node.add(b"%d" % number, b"second")
            expected += [b"%d" % number, b"second"]
            if number % 2:
                self.node.stop()
            self.assertEqual(self.node.restart(), (expected, []))

    def test_log_continues_in_next_segment(self) -> None:
        """Positions increase across segments, and all segments are read."""
        positions = [self.node.add(bytes([n]) * 100)[0] for n in range(30)]
        self.assertEqual(positions, sorted(set(positions)))
        self.assertGreater(self.node.log.segments, 5)
        self.assertEqual(self.node.restart(), ([bytes([n]) * 100 for n in range(30)], []))

    def test_removes_old_segments(self) -> None:
        """`remove_before` keeps all records from its position on."""
        positions = [self.node.add(bytes([n]) * 100)[0] for n in range(30)]
        first = self.node.log.floor(positions[20])
        self.node.log.remove_before(positions[20])
        found, damages = self.node.restart(first)
        self.assertEqual(damages, [])
        self.assertIn(bytes([20]) * 100, found)
        self.assertLess(len(found), 15)

    def test_syncs_fire_in_order(self) -> None:
        """Records that are appended while a segment is sealed become durable in order."""
        fired: list[int] = []
        waiting: list[Deferred[None]] = []

        def synced(_ignored: None, number: int) -> None:
            fired.append(number)

        for number in range(200):
            self.node.log.append([b"%d" % number])
            waiting.append(self.node.log.sync().addCallback(synced, number))
            if number % 7 == 0:
                self.node.clock.advance(0.0005)
        self.node.settle()
        self.assertEqual(fired, list(range(200)))
        self.assertEqual(self.node.restart()[0], [b"%d" % number for number in range(200)])

    def test_unsynced_records_after_crash(self) -> None:
        """All synced records are read, and then the first unsynced ones, or none."""
        longest = 0
        for seed in range(60):
            node = Node(seed)
            node.start()
            node.add(b"a" * 50, b"b" * 50)
            unsynced = [bytes([n]) * 400 for n in range(1, 5)]
            for payload in unsynced:
                node.log.append([payload])
            node.log.sync()
            found, damages = node.restart()
            self.assertEqual(damages, [])
            self.assertEqual(found[:2], [b"a" * 50, b"b" * 50])
            self.assertEqual(found[2:], unsynced[: len(found) - 2])
            longest = max(longest, len(found))
            # These records are durable from now on.
            self.assertEqual(node.restart(), (found, []))
        self.assertGreater(longest, 2)

    def test_crash_at_every_operation(self) -> None:
        """After a crash at any disk operation, all acknowledged records are read."""
        for operation in range(1000):
            node = Node(operation)
            node.disk.unplug_at = node.disk.operations + operation
            acknowledged = self._work(node)
            found, damages = node.restart()
            self.assertEqual(damages, [], f"at {operation}")
            self.assertEqual(found[: len(acknowledged)], acknowledged, f"at {operation}")
            self.assertEqual(node.restart(), (found, []))
            if len(acknowledged) == 30:
                break
        else:
            self.fail("the work did not finish")

    def test_crash_while_segments_are_reused(self) -> None:
        """After a crash, the log has no gap, and all records that were not removed are read."""
        for operation in range(1000):
            node = Node(operation)
            node.start()
            node.disk.unplug_at = node.disk.operations + operation
            added: list[bytes] = []
            needed = 0
            try:
                for number in range(60):
                    [position] = node.add(b"%02d" % number * 30)
                    added.append(b"%02d" % number * 30)
                    if number % 10 == 9:
                        needed = number
                        node.log.remove_before(position)
            except AssertionError:
                pass
            found, damages = node.restart()
            self.assertEqual(damages, [], f"at {operation}")
            last = found.index(added[-1]) + 1 if added else 0
            self.assertEqual(found[:last], added[len(added) - last :], f"at {operation}")
            self.assertGreaterEqual(last, len(added) - needed, f"at {operation}")
            if len(added) == 60:
                break
        else:
            self.fail("the work did not finish")

    def _work(self, node: Node) -> list[bytes]:
        acknowledged: list[bytes] = []
        try:
            node.start()
            for number in range(30):
                node.add(b"%02d" % number * 30)
                acknowledged.append(b"%02d" % number * 30)
                if number == 15:
                    node.stop()
                    node.start()
        except AssertionError:
            pass
        return acknowledged


class DamageTests(SynchronousTestCase):
    """Damage to synced records is reported."""

    def _filled(self) -> Node:
        node = Node()
        node.start()
        for number in range(8):
            node.add(b"%02d" % number * 20)
        # The log becomes idle and writes an M record.
        node.settle()
        return node

    def test_flipped_bits(self) -> None:
        """A flipped bit in any file has no effect, or is reported, and the other records are read."""
        expected = [b"%02d" % number * 20 for number in range(8)]
        reported = 0
        sample = self._filled().disk
        for name in sample.listdir("log"):
            for bit in range(0, sample.size_bytes(f"log/{name}") * 8, 3):
                node = self._filled()
                content = node.disk.read(f"log/{name}")
                if bit // 8 >= len(content.rstrip(b"\0")):
                    break
                node.disk = node.disk.crash()
                node.disk.flip_bit(f"log/{name}", bit)
                try:
                    found, damages = node.start()
                except StoreDamaged:
                    reported += 1
                    continue
                if damages:
                    reported += 1
                    rest = iter(expected)
                    self.assertTrue(all(payload in rest for payload in found))
                else:
                    self.assertEqual(found, expected, f"{name} bit {bit}")
        self.assertGreater(reported, 500)

    def test_missing_segment(self) -> None:
        """A missing segment is reported, and the segments before and after it are read."""
        for number in (1, 2):
            node = self._filled()
            node.disk = node.disk.crash()
            node.disk.remove(f"log/{number:08x}.log")
            try:
                found, damages = node.start(1)
            except StoreDamaged:
                self.assertEqual(number, 1)
                continue
            self.assertEqual(len(damages), 1)
            self.assertIn("missing", damages[0].reason)
            self.assertTrue(0 < len(found) < 8)

    def test_newer_format(self) -> None:
        """A log with a newer format version raises an error with this version."""
        node = Node()
        file = node.disk.create("log/00000001.log")
        header = HEADER.pack(b"H", 99, 1)
        file.append(encode([header], 1 << 32, 0))
        node.run(file.close())
        with self.assertRaisesRegex(NewerFormat, "99"):
            node.start()

    def test_damaged_ends(self) -> None:
        """The records are read without the file `ends` if that is damaged."""
        expected, _ = self._filled().start()
        node = self._filled()
        node.run(node.disk.replace("log/ends", msgspec.msgpack.encode({1: (0, 9)})))
        self.assertEqual(node.start(), (expected, []))


class FaultTests(SynchronousTestCase):
    """Full and failed disks."""

    def test_disk_full_at_every_operation(self) -> None:
        """Exactly the acknowledged records are read after a restart."""
        for operation in range(200):
            node = Node(operation)
            node.disk.faults[node.disk.operations + operation] = Fault.FULL
            try:
                node.start()
            except DiskFull:
                node.restart()
            acknowledged = []
            for number in range(20):
                payload = b"%02d" % number * 20
                try:
                    node.add(payload)
                except DiskFull:
                    continue
                acknowledged.append(payload)
            self.assertGreaterEqual(len(acknowledged), 19)
            node.settle(20)
            self.assertEqual(node.restart(), (acknowledged, []), f"at {operation}")

    def test_failed_sync(self) -> None:
        """After a failed sync, the disk refuses all operations. A restart reads the acknowledged records."""
        for operation in range(60):
            node = Node(operation)
            node.disk.faults[node.disk.operations + operation] = Fault.FAIL
            acknowledged = []
            try:
                node.start()
                for number in range(12):
                    node.add(b"%02d" % number * 20)
                    acknowledged.append(b"%02d" % number * 20)
            except DiskFailed:
                with self.assertRaises(DiskFailed):
                    node.disk.check()
            found, damages = node.restart()
            self.assertEqual(damages, [])
            self.assertEqual(found[: len(acknowledged)], acknowledged)
