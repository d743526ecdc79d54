"""Tests of recovery from a damaged log: only tablets that have lost entries are damaged."""

from __future__ import annotations

from attrs import evolve
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import DiskFull
from penncloud.store.lsm.entry import (
    Entries,
    Entry,
    Void,
    decode,
    encode,
    encode_entries,
    encode_note,
)
from penncloud.store.lsm.errors import StoreDamaged
from penncloud.store.lsm.keys import HASH_SPACE
from penncloud.store.lsm.manifest import TabletState
from penncloud.store.lsm.record import DiskRecord, read_records
from penncloud.store.lsm.recovery import Replay, TabletTail
from penncloud.store.lsm.store import LOG, TABLES
from penncloud.store.lsm.wal import Damage
from tests.harness.memory_disk import Fault
from tests.store.lsm.machine import SMALL, Machine, put


class LogDamageTests(SynchronousTestCase):
    """Two tablets with alternating writes, and a third one with a single write."""

    def _filled(self) -> Machine:
        machine = Machine(3, evolve(SMALL, segment_bytes=500))
        machine.open()
        for tablet in (1, 2, 3):
            machine.run(machine.engine.create_tablet(tablet, 0, HASH_SPACE))
        machine.write(3, 1, put("idle", "a", "x"))
        for version in range(1, 6):
            for tablet in (1, 2):
                machine.write(tablet, version, put("row", str(version), "y" * 60))
        # After a pause, the log writes a note with the last entries.
        machine.settle()
        machine.disk = machine.disk.crash()
        return machine

    def _owners(self, machine: Machine) -> dict[str, list[tuple[int, int, int]]]:
        """Return start, end and tablet of each record, by file. Records without entries have tablet 0."""
        found: dict[str, list[tuple[int, int, int]]] = {}
        for name in machine.disk.listdir(LOG):
            if not name.endswith(".log"):
                continue
            base = int(name[:8], 16) << 32
            for record in read_records(machine.disk.read(f"{LOG}/{name}"), base):
                assert isinstance(record, DiskRecord)
                tablet = 0
                if record.payload[:1] == b"D":
                    (entry,) = decode_entries(record.payload[1:])
                    tablet = entry.tablet
                found.setdefault(name, []).append(
                    (record.position - base, record.end - base, tablet)
                )
        return found

    def test_every_byte(self) -> None:
        """A corrupt byte damages at most the tablet of its record."""
        expected = {1: 5, 2: 5, 3: 1}
        damaged = 0
        for name, records in self._owners(self._filled()).items():
            for start, end, owner in records:
                for offset in range(start, end, 4):
                    machine = self._filled()
                    machine.disk.flip_bit(f"{LOG}/{name}", 8 * offset + offset % 8)
                    machine.engine = machine._engine()
                    try:
                        found = machine.open()
                    except StoreDamaged:
                        self.fail(f"{name} {offset}")
                    for tablet, recovery in found.items():
                        what = f"{name} {offset} tablet {tablet}: {recovery.damaged}"
                        if recovery.damaged:
                            self.assertEqual(tablet, owner, what)
                            damaged += 1
                        else:
                            self.assertEqual(len(recovery.tail), expected[tablet], what)
        self.assertGreater(damaged, 100)

    def test_missing_segment(self) -> None:
        """If a segment is missing, only the tablets with entries in it are damaged."""
        machine = self._filled()
        names = [name for name in machine.disk.listdir(LOG) if name.endswith(".log")]
        self.assertGreater(len(names), 2)
        machine.disk.remove(f"{LOG}/{names[1]}")
        machine.engine = machine._engine()
        found = machine.open()
        self.assertEqual([bool(found[tablet].damaged) for tablet in (1, 2, 3)], [True, True, False])


class OpeningTests(SynchronousTestCase):
    """Startup with a damaged tablet, and others that need the log."""

    def test_other_tablets_keep_their_log(self) -> None:
        """Storing the damage in the manifest does not remove log entries of tablets that are opened later."""
        machine = Machine(3, evolve(SMALL, segment_bytes=500))
        machine.open()
        for tablet in (1, 2):
            machine.run(machine.engine.create_tablet(tablet, 0, HASH_SPACE))
        machine.write(1, 1, put("row", "1", "x"))
        machine.run(machine.engine.checkpoint(1))
        for version in range(1, 6):
            machine.write(2, version, put("row", str(version), "y" * 60))
        machine.settle()
        (ref,) = machine.engine.checkpoint_of(1).tables
        machine.disk.flip_bit(f"{TABLES}/{ref.file:08x}.table", 8 * (ref.bytes - 20))
        for _start in range(2):
            found = machine.reopen(crash=True)
            self.assertTrue(found[1].damaged)
            self.assertEqual((found[2].damaged, len(found[2].tail)), ("", 5))
            machine.settle()

    def test_log_that_begins_within_void_entries(self) -> None:
        """A tablet is intact if the first ones of its void entries were removed with their log segment."""
        machine = Machine(3, evolve(SMALL, segment_bytes=500))
        machine.open()
        engine = machine.engine
        machine.run(engine.create_tablet(1, 0, HASH_SPACE))
        machine.write(1, 1, put("row", "1", "x"))
        machine.run(engine.checkpoint(1))
        for version in (2, 3, 4):
            entry = machine.entry(1, version, put("row", str(version), "y" * 300))
            machine.run(engine.append([entry]))
        machine.run(engine.void(1, 1))
        machine.run(engine.create_tablet(2, 0, HASH_SPACE))  # removes unused segments
        last = machine.entry(1, 2, put("row", "2", "z"))
        machine.run(engine.append([last]))
        for crash in (True, False):
            found = machine.reopen(crash)[1]
            self.assertEqual((found.damaged, found.version, found.tail), ("", 1, [last]))

    def test_full_disk(self) -> None:
        """Damage that could not be stored because the disk was full is still known after a restart."""
        for operation in range(16):
            machine = Machine(3, evolve(SMALL, segment_bytes=500))
            machine.open()
            for tablet in (1, 2):
                machine.run(machine.engine.create_tablet(tablet, 0, HASH_SPACE))
            for version in range(1, 6):
                for tablet in (1, 2):
                    machine.write(tablet, version, put("row", str(version), "y" * 60))
            machine.run(machine.engine.checkpoint(2))
            machine.settle()
            machine.disk = machine.disk.crash()
            names = [name for name in machine.disk.listdir(LOG) if name.endswith(".log")]
            machine.disk.remove(f"{LOG}/{names[1]}")
            machine.disk.faults[machine.disk.operations + operation] = Fault.FULL
            machine.engine = machine._engine()
            try:
                self.assertTrue(machine.open()[1].damaged)
            except DiskFull:
                continue  # The engine could not start.
            for version in range(6, 16):
                machine.write(2, version, put("row", str(version), "y" * 60))
            machine.run(machine.engine.checkpoint(2))
            machine.settle()
            self.assertTrue(machine.reopen(crash=True)[1].damaged, operation)


def decode_entries(data: bytes) -> tuple[Entry, ...]:
    record = decode(data)
    assert isinstance(record, Entries)
    return record.entries


class ReplayTests(SynchronousTestCase):
    """Recovery of one tablet from a log that is damaged from position 10 to 20.

    The records are (position, version, epoch) for an entry, (position, "void", version) and
    (position, "note", version, epoch).
    """

    def tail(self, *records: object, state: TabletState | None = None) -> TabletTail:
        state = state or TabletState(0, HASH_SPACE, 0, 0, 0, 0)
        replay = Replay({1: state})
        for record in records:
            match record:
                case (int() as position, int() as version, int() as epoch):
                    entry = Entry(1, version, epoch, b"", 0, (), b"")
                    replay.read_record(position, b"".join(encode_entries([entry])))
                case (int() as position, "void", int() as version):
                    replay.read_record(position, b"".join(encode(Void(1, version))))
                case (int() as position, "note", int() as version, int() as epoch):
                    replay.read_note(position, encode_note({1: (version, epoch)}))
                case _:
                    raise AssertionError(record)
        replay.finish([Damage(10, 20, "lost")])
        return replay.tails[1]

    def test_nothing_lost(self) -> None:
        """A note, the checkpoint or later entries can prove that no entry is missing."""
        for records in (
            [(1, 1, 1), (20, "note", 1, 1)],
            [(1, 1, 1), (20, 2, 1)],
            [(20, 1, 3), (21, 2, 3)],
            # The epoch changes after the damage, but a note confirms the entry before.
            [(1, 1, 1), (20, "note", 1, 1), (21, 2, 2)],
        ):
            self.assertEqual(self.tail(*records).damaged, "", records)
        covered = TabletState(0, HASH_SPACE, 1, 7, 1, 30)
        self.assertEqual(self.tail((1, 6, 1), state=covered).damaged, "")
        # The missing entry 8 is void.
        tail = self.tail((30, 9, 1), (31, "note", 9, 1), (32, "void", 7), (33, 8, 2), state=covered)
        self.assertEqual((tail.damaged, tail.version, tail.entry_epoch), ("", 8, 2))

    def test_entries_lost(self) -> None:
        """The tablet is damaged if entries or void records are missing, or may be missing."""
        for records in (
            [(1, 1, 1)],
            [(1, 1, 1), (5, "note", 1, 1)],
            [(1, 1, 1), (20, 3, 1)],
            [(1, 1, 1), (20, "note", 2, 1)],
            # Entry 2 may have been voided and replaced in the damaged part.
            [(1, 1, 1), (2, 2, 1), (20, 3, 2)],
            [(1, 1, 1), (2, 2, 1), (20, 3, 2), (21, "note", 3, 2)],
            # Entry 1 may have been voided and replaced in the damaged part.
            [(1, 1, 1), (2, 2, 1), (20, "void", 1), (21, 2, 2), (22, "note", 2, 2)],
            # The void record is missing.
            [(1, 1, 1), (2, 2, 1), (20, 2, 2)],
            [(1, 1, 1), (2, 2, 1), (20, "note", 1, 1)],
            [(1, 1, 1), (2, 2, 1), (20, "note", 2, 2)],
            # Entry 2 is missing and not void.
            [(1, 1, 1), (20, 3, 1), (21, "void", 2), (22, "note", 2, 1)],
        ):
            self.assertNotEqual(self.tail(*records).damaged, "", records)

    def test_invalid_note(self) -> None:
        """An invalid note with a valid checksum raises StoreDamaged."""
        with self.assertRaises(StoreDamaged):
            Replay({}).read_note(1, b"\xc1")
