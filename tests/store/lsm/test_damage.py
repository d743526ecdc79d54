"""Tests of verifying files, and of reporting damage."""

from __future__ import annotations

from attrs import evolve
from twisted.logger import capturedLogs, formatEvent
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.lsm.errors import TabletDamaged
from penncloud.store.lsm.keys import HASH_SPACE
from penncloud.store.lsm.scrub import MIN_BYTES_PER_S, ROUND_S, SAVE_S, automatic_rate
from tests.store.lsm.machine import SMALL, Machine, put

_REST_S = 60.0
_OPTIONS = evolve(
    SMALL,
    scrub_bytes_per_s=1000,
    scrub_rest_s=_REST_S,
    memtable_bytes=200_000,
    block_cache_bytes=10_000_000,
)


class DamageTests(SynchronousTestCase):
    """Two tablets, each with a table and a meta file."""

    def setUp(self) -> None:
        self.machine = machine = Machine(options=_OPTIONS)
        machine.open()
        self.reported: list[tuple[int, str]] = []
        machine.engine.on_damage(lambda tablet, reason: self.reported.append((tablet, reason)))
        for tablet in (1, 2):
            self._make(tablet)

    def _make(self, tablet: int) -> None:
        machine = self.machine
        machine.run(machine.engine.create_tablet(tablet, 0, HASH_SPACE))
        machine.engine.set_meta(tablet, lambda: b"blob")
        machine.write(tablet, 1, *(put(f"row{n}", "c", "x" * 100) for n in range(40)))
        machine.run(machine.engine.checkpoint(tablet))

    def _flip(self, tablet: int, offset: int = 700) -> None:
        (ref,) = self.machine.engine.checkpoint_of(tablet).tables
        self.machine.disk.flip_bit(f"lsm/tables/{ref.file:08x}.table", 8 * offset)

    def test_scrub_finds_a_block(self) -> None:
        """A corrupt block is found within one round, at the configured rate, and reported once."""
        machine = self.machine
        self._flip(2)
        machine.settle(_REST_S + 2)
        self.assertEqual(self.reported, [])
        machine.settle(3 * _REST_S)
        self.assertEqual([tablet for tablet, _reason in self.reported], [2])
        self.assertGreater(machine.engine.scrubs, 1)
        self.assertIn("checksum", machine.engine.damage(2))
        self.assertEqual(machine.engine.damage(1), "")

    def test_tables_that_are_newer_than_a_corrupt_block_are_merged(self) -> None:
        machine = self.machine
        self._flip(2)
        machine.settle(3 * _REST_S)
        for version in range(2, 30):
            machine.write(2, version, put("new", str(version), "y" * 100))
            machine.run(machine.engine.checkpoint(2))
        machine.settle()
        self.assertLess(len(machine.engine.checkpoint_of(2).tables), 10)
        self.assertEqual(len(list(machine.engine.get_many(2, b"new", [b"2", b"29"]))), 2)

    def test_scrub_continues_after_a_restart(self) -> None:
        """Restarts that are more frequent than rounds do not hide damage, and the next round reads all."""
        machine = self.machine
        machine.options = evolve(_OPTIONS, scrub_bytes_per_s=1)
        machine.reopen(crash=False)
        machine.settle(2 * SAVE_S)
        self._flip(1)
        self._flip(2)
        machine.options = _OPTIONS
        machine.reopen(crash=True)
        machine.settle(1.5 * _REST_S)
        self.assertEqual([bool(machine.engine.damage(n)) for n in (1, 2)], [False, True])
        machine.reopen(crash=True)
        machine.settle(1.5 * _REST_S)
        self.assertIn("checksum", machine.engine.damage(1))

    def test_scrub_reaches_all_values_although_merges_replace_their_tables(self) -> None:
        """A round takes several times as long as the interval of purges."""
        machine = self.machine
        machine.write(2, 2, *(put("file", f"{n:02}", "v" * 10_000) for n in range(30)))
        machine.run(machine.engine.checkpoint(2))
        path = f"lsm/values/{max(machine.disk.listdir('lsm/values'))}"
        machine.disk.flip_bit(path, 8 * machine.disk.size_bytes(path) - 1)
        for _ in range(8):
            machine.settle(100)
            machine.run(machine.engine.compact(2))
        [found] = machine.engine.damaged_values.found.values()
        self.assertIn("checksum of a value", found.reason)

    def test_automatic_rate_grows_only_to_end_a_round_in_time(self) -> None:
        self.assertEqual({automatic_rate(10**8), automatic_rate(10**11)}, {MIN_BYTES_PER_S})
        self.assertEqual(automatic_rate(10**12), 10**12 // ROUND_S)

    def test_logged_once(self) -> None:
        """Each corrupt block is logged once, and each tablet is reported once."""
        machine = self.machine
        for offset in (700, 2500):
            self._flip(2, offset)
        refused = 0
        with capturedLogs() as events:
            for _ in range(5):
                for number in range(40):
                    try:
                        machine.engine.get(2, b"row%d" % number, b"c")
                    except TabletDamaged:
                        refused += 1
        self.assertGreater(refused, 20)
        logged = [formatEvent(event) for event in events]
        self.assertEqual(len(logged), 2, logged)
        self.assertEqual(len(set(logged)), 2)
        self.assertEqual([tablet for tablet, _reason in self.reported], [2])
        machine.settle()

    def test_scrub_bypasses_the_cache(self) -> None:
        """Cached blocks are verified on disk."""
        for flipped in (False, True):
            for number in range(40):
                self.assertIsNotNone(self.machine.engine.get(2, b"row%d" % number, b"c"))
            if not flipped:
                self._flip(2)
        self.machine.settle(3 * _REST_S)
        self.assertEqual([tablet for tablet, _reason in self.reported], [2])

    def test_scrub_after_a_split(self) -> None:
        """A corrupt block is reported for both tablets that share a file after a split."""
        self.machine.run(self.machine.engine.split_tablet(2, HASH_SPACE // 2, 3, 4))
        self._flip(3)
        self.machine.settle(3 * _REST_S)
        self.assertEqual(sorted(tablet for tablet, _reason in self.reported), [3, 4])

    def test_scrub_replaces_a_meta_file(self) -> None:
        """A corrupt meta file is replaced by a new checkpoint."""
        machine = self.machine
        number = machine.engine.checkpoint_of(1).meta
        machine.disk.flip_bit(f"lsm/tables/{number:08x}.meta", 8 * 22)
        machine.settle(3 * _REST_S)
        self.assertNotEqual(machine.engine.checkpoint_of(1).meta, number)
        self.assertEqual(self.reported, [])
        self.assertEqual(machine.reopen(crash=True)[1].meta, b"blob")

    def test_close_stops_the_scrub(self) -> None:
        """No timers remain after `close`, or if scrubbing is disabled."""
        self.machine.settle(_REST_S + 1)
        self.machine.run(self.machine.engine.close())
        self.machine.settle(1)
        self.assertEqual(self.machine.clock.getDelayedCalls(), [])
        machine = Machine()
        machine.open()
        machine.settle(1)
        self.assertEqual(machine.clock.getDelayedCalls(), [])
