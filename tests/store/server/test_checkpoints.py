"""Tests of transferring checkpoints between servers, with failures on both sides."""

from __future__ import annotations

from attrs import define, evolve, field
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import DiskFailed, DiskFull
from penncloud.store.lsm import tool, transfer
from penncloud.store.lsm.errors import Overloaded, StoreDamaged, TableDamaged, TabletDamaged
from penncloud.store.lsm.keys import HASH_SPACE
from penncloud.store.lsm.store import meta_path
from penncloud.store.replication.messages import Checkpoint, StagePiece
from penncloud.store.server.checkpoints import IDLE_S, SENT_S, CheckpointTransfers, PieceRead
from penncloud.store.server.throttle import Throttle
from tests.harness.memory_disk import Fault
from tests.store.lsm.machine import SMALL, Machine, Stuck, put

_BLOB = b"blob " * 300


@define
class Server:
    """A simulated machine with an engine."""

    seed: int
    bytes_per_s: int = 0
    max_transfers: int = 4
    reserve_bytes: int = 0
    machine: Machine = field(init=False)
    transfers: CheckpointTransfers = field(init=False)

    def __attrs_post_init__(self) -> None:
        self.machine = Machine(
            self.seed,
            evolve(SMALL, memtable_bytes=200_000, reserve_bytes=self.reserve_bytes),
        )
        self.machine.open()
        self._begin()

    def _begin(self) -> None:
        machine = self.machine
        self.transfers = CheckpointTransfers(
            machine.clock, machine.engine, self.bytes_per_s, self.max_transfers
        )
        machine.run(self.transfers.open())

    def crash(self) -> None:
        self.machine.reopen(crash=True)
        self._begin()

    def checkpoint(self) -> Checkpoint:
        state = self.machine.engine.checkpoint_of(1)
        return Checkpoint(state.checkpoint_no, state.version, state.entry_epoch)

    def read(self, number: int, offset: int) -> PieceRead | None:
        return self.machine.run(self.transfers.read(1, number, offset))


class Incomplete(AssertionError):
    """The installed checkpoint differs from the one that was sent."""


class NotAvailable(Exception):
    """The sender cannot read the checkpoint."""


def fetch(sender: Server, receiver: Server, checkpoint: Checkpoint) -> int:
    """Transfer the missing pieces and install the checkpoint. Return the number of pieces."""
    staged = receiver.transfers.staged(1)
    offset = 0
    if staged is not None and (staged.source, staged.checkpoint) == ("sender", checkpoint):
        offset = staged.size_bytes
    run, pieces = receiver.machine.run, 0
    while True:
        piece = sender.read(checkpoint.number, offset)
        if piece is None:
            raise NotAvailable
        run(receiver.transfers.stage(1, StagePiece("sender", checkpoint, offset, piece.data)))
        offset += len(piece.data)
        pieces += 1
        if piece.is_last:
            break
    found = run(receiver.transfers.install(1, "sender", checkpoint))
    if (found.version, found.meta) != (checkpoint.version, _BLOB):
        raise Incomplete(found)
    return pieces


class TransferTests(SynchronousTestCase):
    """The sender has two tables and a meta file, which are sent in small pieces."""

    def setUp(self) -> None:
        self.patch(transfer, "PIECE_BYTES", 700)
        self.patch(transfer, "_TABLE_BYTES", 2000)
        self.sender = Server(1)
        machine = self.sender.machine
        machine.run(machine.engine.create_tablet(1, 0, HASH_SPACE))
        machine.engine.set_meta(1, lambda: _BLOB)
        for version in (1, 2):
            cells = [put(f"row{n}", str(version), "x" * 90) for n in range(20)]
            machine.write(1, version, *cells)
            machine.run(machine.engine.checkpoint(1))
        self.cells = machine.cells(1)
        self.checkpoint = self.sender.checkpoint()

    def test_transfer(self) -> None:
        """The receiver has the same cells, also after a crash, and no temporary files."""
        receiver = Server(2)
        self.assertGreater(fetch(self.sender, receiver, self.checkpoint), 8)
        self.assertEqual(receiver.machine.cells(1), self.cells)
        receiver.crash()
        self.assertEqual(receiver.machine.cells(1), self.cells)
        self.assertIsNone(receiver.transfers.staged(1))

    def test_compaction(self) -> None:
        """A compaction does not change the number of a checkpoint, or its pieces. A flush does."""
        machine = self.sender.machine
        first = self.sender.read(self.checkpoint.number, 0)
        assert first is not None
        second = self.sender.read(self.checkpoint.number, len(first.data))
        machine.run(machine.engine.compact(1))
        machine.settle(IDLE_S + 1)
        self.assertEqual(self.sender.checkpoint(), self.checkpoint)
        self.assertEqual(self.sender.read(self.checkpoint.number, len(first.data)), second)
        machine.write(1, 3, put("row1", "1", "changed"))
        machine.run(machine.engine.checkpoint(1))
        receiver = Server(2)
        fetch(self.sender, receiver, self.checkpoint)
        self.assertEqual(receiver.machine.cells(1), self.cells)
        machine.settle(IDLE_S + 1)
        self.assertIsNone(self.sender.read(self.checkpoint.number, 0))
        fetch(self.sender, Server(3), self.sender.checkpoint())

    def test_sender_restarts(self) -> None:
        """A restarted sender can continue at any position."""
        first = self.sender.read(self.checkpoint.number, 0)
        assert first is not None
        second = self.sender.read(self.checkpoint.number, len(first.data))
        self.sender.crash()
        self.assertEqual(self.sender.read(self.checkpoint.number, len(first.data)), second)

    def test_invalid_offset(self) -> None:
        self.assertIsNone(self.sender.read(self.checkpoint.number, 1))

    def test_limit(self) -> None:
        """The number of transfers is limited."""
        sender = self.sender
        machine = sender.machine
        machine.run(machine.engine.create_tablet(2, 0, 1))
        transfers = CheckpointTransfers(machine.clock, machine.engine, 0, 1)
        self.assertIsNotNone(machine.run(transfers.read(1, self.checkpoint.number, 0)))
        self.assertIsNone(machine.run(transfers.read(2, 0, 0)))
        self.assertEqual(transfers.in_progress, 1)
        machine.settle(IDLE_S + 1)
        self.assertEqual(transfers.in_progress, 0)
        self.assertIsNotNone(machine.run(transfers.read(2, 0, 0)))
        transfers.stop()
        self.assertEqual(machine.clock.getDelayedCalls(), [])

    def test_finished_transfer(self) -> None:
        """A finished transfer does not count for the limit, and its files are released later."""
        machine = self.sender.machine
        machine.run(machine.engine.create_tablet(2, 0, 1))
        transfers = CheckpointTransfers(machine.clock, machine.engine, 0, 1)
        offset = 0
        while True:
            piece = machine.run(transfers.read(1, self.checkpoint.number, offset))
            assert piece is not None
            if piece.is_last:
                break
            offset += len(piece.data)
        self.assertIsNotNone(machine.run(transfers.read(2, 0, 0)))
        # The last piece may have been lost, so it can be read again.
        again = machine.run(transfers.read(1, self.checkpoint.number, offset))
        self.assertEqual(again, piece)
        self.assertEqual(transfers.in_progress, 2)
        machine.settle(SENT_S + 1)
        self.assertEqual(transfers.in_progress, 1)
        transfers.stop()

    def test_crash_at_every_operation(self) -> None:
        """After a crash, the receiver continues the transfer or has finished it."""
        saved = False
        for operation in range(2000):
            receiver = Server(operation)
            disk = receiver.machine.disk
            disk.unplug_at = disk.operations + operation
            try:
                fetch(self.sender, receiver, self.checkpoint)
                ended = True
            except Stuck:
                ended = False
            found = receiver.machine.reopen(crash=True)
            receiver._begin()
            if 1 not in found:
                staged = receiver.transfers.staged(1)
                pieces = fetch(self.sender, receiver, self.checkpoint)
                saved = saved or (staged is not None and pieces < 5)
            self.assertEqual(receiver.machine.cells(1), self.cells, f"crash at {operation}")
            if ended:
                break
        else:
            self.fail("the transfer was never finished")
        self.assertTrue(saved, "no transfer was continued")

    def test_full_at_every_operation(self) -> None:
        """A transfer that failed because of a full disk is finished later."""
        refused = 0
        for operation in range(2000):
            receiver = Server(2)
            disk = receiver.machine.disk
            fault_at = disk.operations + operation
            disk.faults[fault_at] = Fault.FULL
            for _attempt in range(4):
                try:
                    fetch(self.sender, receiver, self.checkpoint)
                    break
                except DiskFull:
                    refused += 1
            else:
                self.fail(f"full at {operation}: it is still refused")
            self.assertEqual(receiver.machine.cells(1), self.cells)
            receiver.machine.settle()
            self.assertEqual(tool.inspect(disk).unused_files, ())
            if disk.operations <= fault_at:
                break
        self.assertGreater(refused, 10)

    def test_failure_at_every_operation(self) -> None:
        """After a failure of its disk, a restarted receiver continues the transfer."""
        failed = 0
        for operation in range(2000):
            receiver = Server(2)
            disk = receiver.machine.disk
            fault_at = disk.operations + operation
            disk.faults[fault_at] = Fault.FAIL
            try:
                fetch(self.sender, receiver, self.checkpoint)
            except DiskFailed, TableDamaged, Incomplete:
                # Data that cannot be read is received again.
                failed += 1
            reached = disk.operations > fault_at
            found = receiver.machine.reopen(crash=True)
            receiver._begin()
            if 1 not in found or found[1].damaged:
                fetch(self.sender, receiver, self.checkpoint)
            self.assertEqual(receiver.machine.cells(1), self.cells, f"failure at {operation}")
            if not reached:
                break
        self.assertGreater(failed, 10)

    def test_checkpoint_larger_than_the_disk(self) -> None:
        """A checkpoint that does not fit is refused before it fills the disk."""
        receiver = Server(2)
        receiver.machine.disk.capacity_bytes -= receiver.machine.disk.free_bytes() - 3000
        with self.assertRaises(DiskFull):
            fetch(self.sender, receiver, self.checkpoint)

    def test_reserved_space(self) -> None:
        """A checkpoint that would fit is refused when it would use the reserve."""
        receiver = Server(2, reserve_bytes=1_000_000)
        disk = receiver.machine.disk
        disk.capacity_bytes -= disk.free_bytes() - 1_003_000
        with self.assertRaises(DiskFull):
            fetch(self.sender, receiver, self.checkpoint)
        disk.capacity_bytes += 10_000_000
        fetch(self.sender, receiver, self.checkpoint)
        self.assertEqual(receiver.machine.cells(1), self.cells)

    def test_flipped_bits(self) -> None:
        """Data that is damaged on the way or on the disk is detected and received again."""
        spoiled = damaged = 0
        for operation in range(2000):
            receiver = Server(2)
            disk = receiver.machine.disk
            fault_at = disk.operations + operation
            disk.faults[fault_at] = Fault.FLIP
            for _attempt in range(3):
                try:
                    fetch(self.sender, receiver, self.checkpoint)
                    break
                except StoreDamaged, TableDamaged:
                    spoiled += 1
                    self.assertIsNone(receiver.transfers.staged(1))
            try:
                self.assertEqual(receiver.machine.cells(1), self.cells, f"flip at {operation}")
            except TabletDamaged:
                damaged += 1
            if disk.operations <= fault_at:
                break
        self.assertGreater(spoiled, 2)
        # Later damage, in the manifest or the log, is not detected by transfers.
        self.assertLess(damaged, 3)

    def test_received_files_are_damaged(self) -> None:
        """If a received table or meta file is damaged after a restart, the checkpoint is received again."""
        for number in range(4):
            receiver = Server(2)
            run, offset = receiver.machine.run, 0
            while True:
                piece = self.sender.read(self.checkpoint.number, offset)
                assert piece is not None
                if piece.is_last:
                    break
                received = StagePiece("sender", self.checkpoint, offset, piece.data)
                run(receiver.transfers.stage(1, received))
                offset += len(piece.data)
            disk = receiver.machine.disk
            names = [x for x in disk.listdir("lsm/tables") if disk.size_bytes(f"lsm/tables/{x}")]
            name = names[number % len(names)]
            disk.flip_bit(f"lsm/tables/{name}", 8 * disk.size_bytes(f"lsm/tables/{name}") - 100)
            receiver.crash()
            try:
                fetch(self.sender, receiver, self.checkpoint)
            except TableDamaged:
                fetch(self.sender, receiver, self.checkpoint)
            self.assertEqual(receiver.machine.cells(1), self.cells)

    def test_damaged_table_of_the_sender(self) -> None:
        """A damaged table is not sent, but reported."""
        machine = self.sender.machine
        name = machine.disk.listdir("lsm/tables")[0]
        machine.disk.flip_bit(f"lsm/tables/{name}", 801)
        with self.assertRaises(NotAvailable):
            fetch(self.sender, Server(2), self.checkpoint)
        self.assertIn("checksum", machine.engine.damage(1))
        machine.settle()
        self.assertIn("checksum", machine.engine.checkpoint_of(1).spoiled)

    def test_damaged_meta_file_of_the_sender(self) -> None:
        """A damaged meta file is not sent. The next checkpoint replaces it."""
        for damage in ("flipped", "gone"):
            self.setUp()
            machine = self.sender.machine
            path = meta_path(machine.engine.checkpoint_of(1).meta)
            if damage == "gone":
                machine.disk.remove(path)
            else:
                machine.disk.flip_bit(path, 801)
            self.assertIsNone(self.sender.read(self.checkpoint.number, 0))
            machine.settle()
            receiver = Server(2)
            fetch(self.sender, receiver, self.sender.checkpoint())
            self.assertEqual(receiver.machine.cells(1), self.cells)
            self.assertEqual(machine.engine.damage(1), "")

    def test_damage_while_sending(self) -> None:
        """A table that is damaged during the transfer is not sent either."""
        machine = self.sender.machine
        first = self.sender.read(self.checkpoint.number, 0)
        assert first is not None
        name = machine.disk.listdir("lsm/tables")[-2]
        machine.disk.flip_bit(f"lsm/tables/{name}", 801)
        with self.assertRaises(NotAvailable):
            fetch(self.sender, Server(2), self.checkpoint)
        self.assertEqual(self.sender.transfers.in_progress, 0)

    def test_invalid_pieces(self) -> None:
        """Pieces of other transfers or positions, and changed pieces, are refused."""
        receiver = Server(2)
        first = self.sender.read(self.checkpoint.number, 0)
        assert first is not None
        second = self.sender.read(self.checkpoint.number, len(first.data))
        assert second is not None
        run, transfers = receiver.machine.run, receiver.transfers
        place = len(first.data)
        for piece in (
            StagePiece("sender", self.checkpoint, place, second.data),
            StagePiece("sender", evolve(self.checkpoint, version=7), 0, first.data),
            StagePiece("sender", self.checkpoint, 0, b"?" + first.data[1:]),
        ):
            with self.assertRaises(StoreDamaged):
                run(transfers.stage(1, piece))
        run(transfers.stage(1, StagePiece("sender", self.checkpoint, 0, first.data)))
        for piece in (
            StagePiece("other", self.checkpoint, place, second.data),
            StagePiece("sender", evolve(self.checkpoint, number=9), place, second.data),
            StagePiece("sender", self.checkpoint, place + 1, second.data),
        ):
            with self.assertRaises(StoreDamaged):
                run(transfers.stage(1, piece))
        with self.assertRaises(StoreDamaged):
            run(transfers.install(1, "sender", self.checkpoint))
        changed = StagePiece("sender", self.checkpoint, place, second.data[:-1] + b"?")
        with self.assertRaises(StoreDamaged):
            run(transfers.stage(1, changed))
        self.assertIsNone(transfers.staged(1))

    def test_rate(self) -> None:
        """The limit applies to the size of the pieces."""
        sender = Server(5, bytes_per_s=10_000)
        machine = sender.machine
        machine.run(machine.engine.create_tablet(1, 0, HASH_SPACE))
        machine.engine.set_meta(1, lambda: _BLOB)
        machine.write(1, 1, *(put(f"row{n}", "x", "y" * 1000) for n in range(100)))
        machine.run(machine.engine.checkpoint(1))
        began = machine.clock.seconds()
        fetch(sender, Server(2), sender.checkpoint())
        self.assertApproximates(machine.clock.seconds() - began, 10.5, 0.5)


class ThrottleTests(SynchronousTestCase):
    def test_order_and_limit(self) -> None:
        """Requests are delayed in their order. Too many are refused."""
        clock = Clock()
        throttle = Throttle(clock, 100, 2)
        passed: list[int] = []
        for number in range(3):
            throttle.pass_bytes(100).addCallback(lambda _none, n: passed.append(n), number)
        self.assertEqual(passed, [0])
        self.failureResultOf(throttle.pass_bytes(1), Overloaded)
        for expected in ([0, 1], [0, 1, 2]):
            clock.advance(1.0)
            self.assertEqual(passed, expected)

    def test_cancel_and_stop(self) -> None:
        """A cancelled request makes room for another one. After a stop, there are no timers."""
        clock = Clock()
        throttle = Throttle(clock, 100, 2)
        self.successResultOf(throttle.pass_bytes(100))
        waiting: list[Deferred[None]] = [throttle.pass_bytes(100) for _ in range(2)]
        waiting[0].addErrback(lambda _failure: None)
        waiting[0].cancel()
        another = throttle.pass_bytes(1)
        throttle.stop()
        self.failureResultOf(waiting[1], Overloaded)
        self.failureResultOf(another, Overloaded)
        self.assertEqual(clock.getDelayedCalls(), [])

    def test_unlimited_rate(self) -> None:
        throttle = Throttle(Clock(), 0, 1)
        for _ in range(5):
            self.successResultOf(throttle.pass_bytes(1 << 30))
