"""Transfers of checkpoints between two engines."""

from __future__ import annotations

from attrs import evolve
from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import DiskFull
from penncloud.services.base.concurrency import gather
from penncloud.store.lsm import background, transfer
from penncloud.store.lsm.errors import NoSuchTablet, StoreDamaged
from penncloud.store.lsm.keys import HASH_SPACE
from penncloud.store.lsm.transfer import CheckpointExport, CheckpointImport, Piece
from tests.harness.memory_disk import Fault
from tests.store.lsm.machine import SMALL, Machine, Stuck, delete, put

_META = b"meta " * 300


class TransferTests(SynchronousTestCase):
    """The sender has two tables, some large values, and meta data. Pieces and received tables are small."""

    def setUp(self) -> None:
        self.patch(transfer, "PIECE_BYTES", 700)
        self.patch(transfer, "_TABLE_BYTES", 2000)
        self.sender = sender = Machine(1)
        sender.open()
        sender.run(sender.engine.create_tablet(1, 0, HASH_SPACE))
        sender.engine.set_meta(1, lambda: _META)
        for version in (1, 2):
            cells = [put(f"row{n}", str(version), "x" * 90) for n in range(20)]
            large = [put(f"large{n}", str(version), bytes([n]) * 3000) for n in range(3)]
            sender.write(1, version, *cells, *large, delete("row3", "1"))
            sender.run(sender.engine.checkpoint(1))
        self.export = self._export()
        self.cells = sender.cells(1)

    def _export(self) -> CheckpointExport:
        engine = self.sender.engine
        export = engine.export_checkpoint(1, engine.checkpoint_of(1).checkpoint_no)
        assert export is not None
        return export

    def _receiver(self, seed: int = 2) -> Machine:
        machine = Machine(seed, evolve(SMALL, memtable_bytes=100_000))
        machine.open()
        return machine

    def _begin(self, machine: Machine, export: CheckpointExport) -> CheckpointImport:
        header = self.sender.run(export.read(0)).data
        return machine.run(machine.engine.begin_import("sender", 2, header))

    def _receive_cells(
        self, machine: Machine, export: CheckpointExport, incoming: CheckpointImport
    ) -> int:
        """Receive the remaining pieces, and return their number."""
        count = 0
        while True:
            piece = self.sender.run(export.read(incoming.received_bytes))
            machine.run(incoming.write(piece.data))
            count += 1
            if piece.is_last:
                return count

    def _receive(self, machine: Machine) -> int:
        """Receive the checkpoint, or the rest of it after a restart. Return the number of pieces."""
        incoming = machine.run(machine.engine.open_imports()).get(1)
        if incoming is None:
            incoming = self._begin(machine, self.export)
        count = self._receive_cells(machine, self.export, incoming)
        found = machine.run(machine.engine.finish_import(incoming))
        self.assertEqual((found.version, found.meta), (2, _META))
        return count

    def test_transfer(self) -> None:
        """The receiver has the same cells, accepts writes, and keeps everything after a crash."""
        machine = self._receiver()
        self.assertGreater(self._receive(machine), 10)
        self.assertEqual(machine.cells(1), self.cells)
        machine.write(1, 3, put("row0", "new", "here"))
        found = machine.reopen(crash=True)[1]
        self.assertEqual((found.version, len(found.tail), found.meta), (2, 1, _META))
        machine.engine.commit(1, 3)
        self.assertEqual(len(machine.cells(1)), len(self.cells) + 1)
        self.assertEqual(machine.run(machine.engine.open_imports()), {})

    def test_a_large_value_as_long_as_its_reference(self) -> None:
        self.sender = sender = Machine(1, evolve(SMALL, large_value_bytes=8))
        sender.open()
        sender.run(sender.engine.create_tablet(1, 0, HASH_SPACE))
        sender.engine.set_meta(1, lambda: _META)
        for version in (1, 2):
            sender.write(1, version, put("row", str(version), "x" * 16))
        sender.run(sender.engine.checkpoint(1))
        self.export, machine = self._export(), self._receiver()
        self._receive(machine)
        self.assertEqual(machine.cells(1), sender.cells(1))

    def test_a_piece_is_read_in_several_turns(self) -> None:
        self.patch(transfer, "_RUN", 2)
        self.test_transfer()
        reading = Deferred.fromCoroutine(self.export.read(self.export._starts[1].offset))
        self.assertNoResult(reading)
        self.export.close()
        self.sender.settle()
        self.failureResultOf(reading, ValueError)

    def test_sender_continues(self) -> None:
        """Writes, checkpoints, compactions and deleted values at the sender do not change the pieces."""
        sender = self.sender
        sender.write(
            1, 3, put("row0", "1", "changed"), *(delete(f"large{n}", "1") for n in range(3))
        )
        sender.run(sender.engine.checkpoint(1))
        sender.run(sender.engine.compact(1))
        sender.engine.reclaim()
        sender.settle()
        machine = self._receiver()
        self._receive(machine)
        self.assertEqual(machine.cells(1), self.cells)
        self.export.close()

    def test_pieces_do_not_depend_on_files(self) -> None:
        """After a compaction, and with no memory of earlier pieces, every offset has the same piece."""
        pieces = {}
        offset = 0
        while True:
            piece = self.sender.run(self.export.read(offset))
            pieces[offset] = piece
            offset += len(piece.data)
            if piece.is_last:
                break
        self.sender.run(self.sender.engine.compact(1))
        again = self._export()
        # The estimated size in the header may differ.
        del pieces[0]
        for offset, piece in reversed(pieces.items()):
            self.assertEqual(self.sender.run(again.read(offset)), piece)
        with self.assertRaises(ValueError):
            self.sender.run(again.read(offset + 3000))

    def _last_piece(self) -> tuple[int, Piece]:
        """Return the last piece with its offset."""
        offset = 0
        while not (piece := self.sender.run(self.export.read(offset))).is_last:
            offset += len(piece.data)
        return offset, piece

    def test_last_piece_is_requested_twice(self) -> None:
        """A receiver repeats its request while the sender is still working on the first one."""
        self.patch(background, "_SLICE_STEPS", 1)
        offset, last = self._last_piece()
        export = self._export()
        pieces = self.sender.run(gather([export.read(offset), export.read(offset)]))
        self.assertEqual(pieces, [last, last])

    def test_closed_during_a_read(self) -> None:
        """The sender does not report the end of the cells when its tables are gone."""
        self.patch(background, "_SLICE_STEPS", 1)
        offset = 0
        for _ in range(5):  # the header, the meta data and one piece with cells
            offset += len(self.sender.run(self.export.read(offset)).data)
        export = self._export()
        reading = Deferred.fromCoroutine(export.read(offset))
        export.close()
        with self.assertRaises(ValueError):
            self.sender.run(reading)

    def test_full_disk_at_the_end(self) -> None:
        """Large values of a transfer that cannot be finished yet are kept."""
        machine = self._receiver()
        incoming = self._begin(machine, self.export)
        self._receive_cells(machine, self.export, incoming)
        first = machine.disk.operations
        machine.disk.faults.update(dict.fromkeys(range(first, first + 9), Fault.FULL))
        with self.assertRaises(DiskFull):
            machine.run(machine.engine.finish_import(incoming))
        machine.disk.faults.clear()
        machine.run(machine.engine.create_tablet(2, 0, HASH_SPACE))
        for version in range(1, 30):
            machine.write(2, version, put("row", "c", "x" * 3000))
        machine.run(machine.engine.checkpoint(2))
        machine.engine.reclaim()
        machine.settle()
        self._receive_cells(machine, self.export, incoming)
        machine.run(machine.engine.finish_import(incoming))
        self.assertEqual(machine.cells(1), self.cells)

    def test_replaces_an_older_tablet(self) -> None:
        machine = self._receiver()
        machine.run(machine.engine.create_tablet(1, 0, HASH_SPACE))
        for version in (1, 2, 3, 4):
            machine.write(1, version, put("other", "history", "x"))
        self._receive(machine)
        self.assertEqual(machine.cells(1), self.cells)
        self.assertEqual(machine.reopen(crash=True)[1].tail, [])
        self.assertEqual(machine.cells(1), self.cells)

    def test_replaces_a_tablet_during_a_flush(self) -> None:
        """A checkpoint of the older tablet, whenever it begins, does not become one of the new tablet."""
        for events in range(40):
            machine = self._receiver()
            machine.run(machine.engine.create_tablet(1, 0, HASH_SPACE))
            for version in range(1, 5):
                machine.write(1, version, put("row1", "1", "another history"))
            incoming = self._begin(machine, self.export)
            self._receive_cells(machine, self.export, incoming)
            installed = Deferred.fromCoroutine(machine.engine.finish_import(incoming))
            for _ in range(events):
                machine.clock.advance(0.0001)
            made = machine.engine.checkpoint(1)
            made.addErrback(lambda failure: failure.trap(NoSuchTablet))
            self.assertEqual(machine.run(installed).version, 2)
            machine.settle()
            found = machine.reopen(crash=True)[1]
            self.assertEqual((found.version, found.meta), (2, _META), events)
            self.assertEqual(machine.cells(1), self.cells, events)

    def test_invalid_pieces(self) -> None:
        """Truncated pieces and missing cells are errors."""
        machine = self._receiver()
        incoming = self._begin(machine, self.export)
        self._receive_cells(machine, self.export, incoming)
        incoming.close()
        incoming = self._begin(machine, self.export)
        with self.assertRaises(StoreDamaged):
            machine.run(machine.engine.finish_import(incoming))
        offset = incoming.received_bytes
        pieces: list[Piece] = []
        while not pieces or not pieces[-1].is_last:
            pieces.append(self.sender.run(self.export.read(offset)))
            offset += len(pieces[-1].data)
        for piece in pieces[:6]:
            machine.run(incoming.write(piece.data))
        with self.assertRaises(StoreDamaged):
            machine.run(incoming.write(pieces[6].data[:-1]))
        with self.assertRaises(StoreDamaged):
            machine.run(incoming.write(pieces[-1].data))

    def test_discard(self) -> None:
        machine = self._receiver()
        incoming = self._begin(machine, self.export)
        self._receive_cells(machine, self.export, incoming)
        self.assertNotEqual(machine.disk.listdir("lsm/tables"), [])
        machine.run(incoming.discard())
        self.assertEqual(machine.disk.listdir("lsm/tables"), [])
        self.assertEqual(machine.reopen(crash=True), {})

    def test_crash_at_every_operation(self) -> None:
        """A receiver that crashes at any moment continues after its last finished table."""
        least = most = 0
        for operation in range(1000):
            machine = self._receiver(operation)
            machine.disk.unplug_at = machine.disk.operations + operation
            try:
                self._receive(machine)
                is_finished = True
            except Stuck:
                is_finished = False
            found = machine.reopen(crash=True)
            if 1 not in found:
                count = self._receive(machine)
                least, most = min(least or count, count), max(most, count)
            self.assertEqual(machine.cells(1), self.cells, f"crash at {operation}")
            if is_finished:
                break
        self.assertLess(2 * least, most)
        self.assertGreater(most, 10)
