"""Compression of large appends to the log."""

from __future__ import annotations

from attrs import evolve
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.lsm.store import MANIFEST
from tests.store.lsm.machine import SMALL, Machine, put

OPTIONS = evolve(
    SMALL,
    memtable_bytes=200_000,
    segment_bytes=100_000,
    large_value_bytes=64_000,
    compression="zstd",
)
TEXT = b"some text " * 2000


class PackingTests(SynchronousTestCase):
    def setUp(self) -> None:
        machine = self.machine = Machine(options=OPTIONS)
        machine.open()
        machine.run(machine.engine.create_tablet(1, 0, 2**32))

    def logged(self, version: int, value: bytes) -> float:
        before = self.machine.metric("logged_bytes_total")
        self.machine.write(1, version, put("r", "c", value))
        return self.machine.metric("logged_bytes_total") - before

    def test_large_appends_are_compressed_from_the_start(self) -> None:
        machine = self.machine
        self.assertEqual(machine.disk.read(MANIFEST)[20], 3)
        self.assertLess(self.logged(1, TEXT), 200)
        tail = machine.reopen(crash=True)[1].tail
        self.assertEqual(tail, [machine.entry(1, 1, put("r", "c", TEXT))])

    def test_small_appends_stay_plain(self) -> None:
        self.assertGreater(self.logged(1, TEXT[:15_000]), 15_000)

    def test_recovery_gets_no_more_entries(self) -> None:
        """A cell that is overwritten never fills the memtable."""
        for version in range(1, 101):
            self.logged(version, TEXT)
        tail = self.machine.reopen(crash=True)[1].tail
        self.assertLess(len(tail) * len(TEXT), 2 * OPTIONS.log_bytes)

    def test_purge(self) -> None:
        self.logged(1, TEXT)
        self.logged(2, b"")
        self.assertNotEqual(self.machine.disk.files_with(b"some text"), [])
        self.machine.run(self.machine.engine.purge())
        self.assertEqual(self.machine.disk.files_with(b"some text"), [])
