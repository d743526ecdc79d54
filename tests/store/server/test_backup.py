"""Holding writes for a backup, and reading a snapshot while writes continue."""

from __future__ import annotations

from contextlib import nullcontext
from typing import Any, cast

import msgspec
from twisted.internet.defer import Deferred, maybeDeferred, succeed
from twisted.internet.task import Clock
from twisted.python.failure import Failure
from twisted.trial.unittest import SynchronousTestCase

from penncloud.rpc.errors import CallFailed
from penncloud.rpc.protocol import Calls
from penncloud.rpc.registration import TabletAssignment
from penncloud.store.lsm.errors import NoSuchTablet, TabletDamaged
from penncloud.store.lsm.memtable import StoredCell
from penncloud.store.lsm.tablet import ScannedCell
from penncloud.store.placement.tablets import HASH_SPACE
from penncloud.store.server.backup import EXPIRY_S, MAX_BACKUPS, MAX_HOLD_S, BackupServer
from penncloud.store.server.backup_messages import (
    CloseSnapshots,
    Held,
    HeldTablet,
    HoldWrites,
    ReadCell,
    ReadSnapshot,
    ReleaseWrites,
    SnapshotPage,
    SnapshotsTaken,
    TakeSnapshots,
)
from penncloud.store.wire.messages import CompareAndPut, Error, Get, Missing, Ok, Put, Reply
from tests.store.server.alone import SingleServer, mutate
from tests.store.server.memory_engine import MemoryEngine

TABLET = HeldTablet(1, 0, 1 << 32, 4)
_CELLS = [(b"r", b"a", b"x" * 10), (b"r", b"b", b"y"), (b"s", b"a", b"z")]


class _Snapshot:
    version = 7
    history, cleared_floor = (), (0, 0)
    floors = ()

    def __init__(self, held: list[_Snapshot]) -> None:
        self._held = held
        held.append(self)

    def scan_tablet(self, row: bytes = b"", col: bytes = b"", max_value: int = 0) -> Any:
        for at_row, at_col, value in _CELLS:
            if (at_row, at_col) >= (row, col):
                yield ScannedCell(at_row, at_col, 3, value, len(value))

    def get(self, row: bytes, col: bytes) -> StoredCell | None:
        for at_row, at_col, value in _CELLS:
            if (at_row, at_col) == (row, col):
                return StoredCell(3, value)
        return None

    def close(self) -> None:
        self._held.remove(self)


class _Engine:
    def __init__(self) -> None:
        self.held: list[_Snapshot] = []
        self.cached_reads = nullcontext()

    def snapshot(self, tablet: int) -> Any:
        if tablet != 1:
            raise NoSuchTablet(tablet)
        return _Snapshot(self.held)


class BackupTestCase(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        server = SingleServer(self.clock, MemoryEngine(instant=True))
        server.open()
        server.lead([TabletAssignment(1, 0, HASH_SPACE, 1, "storage-1", ["storage-1"])])
        self.router, self.cells = server.router, server.engine
        self.engine = _Engine()
        self.idle: Deferred[None] = succeed(None)
        self.server = BackupServer(
            self.clock,
            cast(Any, self.engine),
            self.router,
            lambda: [TABLET],
            lambda: self.idle,
        )
        self.calls = Calls()
        self.server.serve(self.calls)

    def start(self, call: object) -> Deferred[Any]:
        handler, message = self.calls.calls.decode(msgspec.Raw(msgspec.msgpack.encode(call)), None)
        return maybeDeferred(handler, None, message)

    def ask(self, call: object) -> Any:
        results: list[Any] = []
        self.start(call).addBoth(results.append)
        if isinstance(results[0], Failure):
            results[0].raiseException()
        return results[0]

    def refused(self, call: object) -> str:
        with self.assertRaises(CallFailed) as caught:
            self.ask(call)
        return str(caught.exception.code)

    def write(self, row: bytes) -> Deferred[Reply]:
        reply = mutate(self.router, Put(row, b"c", b""))
        return reply if isinstance(reply, Deferred) else succeed(reply)

    def done(self, reply: Deferred[Reply]) -> Reply:
        self.clock.advance(0)
        return self.successResultOf(reply)

    def snapshots(self) -> SnapshotsTaken:
        held: Held = self.ask(HoldWrites(1000))
        taken: SnapshotsTaken = self.ask(TakeSnapshots(held.hold, [1]))
        self.ask(ReleaseWrites(held.hold))
        return taken


class GivingWayTests(BackupTestCase):
    def test_reads_wait_for_other_requests(self) -> None:
        """A read uses its snapshot only afterwards, because that can be closed meanwhile."""
        number = self.snapshots().snapshot
        for call in (ReadSnapshot(number, 1, b"", b"", 10, 10), ReadCell(number, 1, b"r", b"a")):
            self.idle = Deferred()
            read = self.start(call)
            self.assertNoResult(read)
            if isinstance(call, ReadCell):
                self.ask(CloseSnapshots(number))
            self.idle.callback(None)
            if isinstance(call, ReadCell):
                self.failureResultOf(read, CallFailed)
            else:
                self.assertEqual(len(self.successResultOf(read).cells), 3)


class HoldTests(BackupTestCase):
    def test_writes_wait(self) -> None:
        """Mutations wait while writes are held, and are executed in order afterwards. Reads continue."""
        held = self.ask(HoldWrites(1000))
        self.assertEqual(held.tablets, [TABLET])
        first, second = self.write(b"first"), self.write(b"second")
        self.clock.advance(0)
        self.assertNoResult(first)
        self.assertEqual(self.router.read(Get(b"r", b"c")), Missing())
        self.ask(ReleaseWrites(held.hold))
        self.assertEqual((self.done(first), self.done(second)), (Ok(2), Ok(3)))
        self.assertEqual(self.done(self.write(b"third")), Ok(4))
        self.assertEqual(self.clock.getDelayedCalls(), [])

    def test_order_after_hold(self) -> None:
        """A mutation that arrives while held ones are executed takes effect after them."""
        held = self.ask(HoldWrites(1000))
        later: list[Deferred[Reply]] = []
        # A failed comparison is answered immediately. Then the connection sends its next request.
        self.router.mutate(
            CompareAndPut(b"first", b"c", b"x", b"y"),
            None,
            lambda _: later.append(self.write(b"later")),
        )
        second = self.write(b"second")
        self.ask(ReleaseWrites(held.hold))
        self.assertEqual((self.done(second), self.done(later[0])), (Ok(2), Ok(3)))

    def test_hold_expires(self) -> None:
        """A backup that was killed does not delay writes for longer than it has requested."""
        held = self.ask(HoldWrites(1000))
        waiting = self.write(b"r")
        self.clock.advance(1)
        self.assertEqual(self.done(waiting), Ok(2))
        self.assertEqual(self.refused(TakeSnapshots(held.hold, [1])), "HOLD_ENDED")
        self.ask(ReleaseWrites(held.hold))

    def test_error_of_a_held_mutation(self) -> None:
        """If a held mutation fails, the others are executed."""
        held = self.ask(HoldWrites(1000))
        damaged = mutate(self.router, CompareAndPut(b"damaged", b"c", b"", b""))
        fine = self.write(b"fine")
        self.cells.unreadable = TabletDamaged(1, "bad block")  # Only the comparison reads.
        self.ask(ReleaseWrites(held.hold))
        self.assertIsInstance(self.done(damaged), Error)
        self.assertEqual(self.done(fine), Ok(2))

    def test_limits(self) -> None:
        """There is one hold at a time, with a limited duration. Another backup cannot end it."""
        for lease_ms in (0, -1, round(MAX_HOLD_S * 1000) + 1):
            self.assertEqual(self.refused(HoldWrites(lease_ms)), "FORMAT")
        held = self.ask(HoldWrites(1000))
        self.assertEqual(self.refused(HoldWrites(1000)), "HELD")
        self.ask(ReleaseWrites(held.hold - 1))
        waiting = self.write(b"r")
        self.clock.advance(0)
        self.assertNoResult(waiting)
        self.ask(ReleaseWrites(held.hold))
        self.assertEqual(self.done(waiting), Ok(2))

    def test_stop(self) -> None:
        """A server that stops releases writes and snapshots."""
        self.snapshots()
        self.ask(HoldWrites(1000))
        waiting = self.write(b"r")
        self.server.stop()
        self.assertEqual(self.done(waiting), Ok(2))
        self.assertEqual(self.engine.held, [])
        self.assertEqual(self.clock.getDelayedCalls(), [])


class SnapshotTests(BackupTestCase):
    def read(self, snapshot: int, row: bytes = b"", col: bytes = b"", limit: int = 100) -> Any:
        page: SnapshotPage = self.ask(ReadSnapshot(snapshot, 1, row, col, limit, 4))
        return [(cell.row, cell.col, cell.size, cell.value) for cell in page.cells], page.more

    def test_pages(self) -> None:
        """Cells are returned in pages with truncated values. Single values are complete."""
        taken = self.snapshots()
        self.assertEqual([(t.tablet, t.version) for t in taken.tablets], [(1, 7)])
        page, more = self.read(taken.snapshot, limit=2)
        self.assertEqual(page, [(b"r", b"a", 10, b"xxxx"), (b"r", b"b", 1, b"y")])
        self.assertTrue(more)
        self.assertEqual(
            self.read(taken.snapshot, b"r", b"b\x00"), ([(b"s", b"a", 1, b"z")], False)
        )
        whole = self.ask(ReadCell(taken.snapshot, 1, b"r", b"a"))
        self.assertEqual(whole.cells[0].value, b"x" * 10)
        self.assertEqual(self.ask(ReadCell(taken.snapshot, 1, b"r", b"none")).cells, [])

    def test_closed(self) -> None:
        """A closed snapshot releases its files and cannot be read."""
        taken = self.snapshots()
        self.ask(CloseSnapshots(taken.snapshot))
        self.assertEqual(self.engine.held, [])
        self.assertEqual(
            self.refused(ReadSnapshot(taken.snapshot, 1, b"", b"", 1, 1)), "NO_SNAPSHOT"
        )
        self.ask(CloseSnapshots(taken.snapshot))

    def test_expiry(self) -> None:
        """A snapshot that nobody reads expires."""
        taken = self.snapshots()
        self.clock.advance(EXPIRY_S - 1)
        self.read(taken.snapshot)
        self.clock.advance(EXPIRY_S - 1)
        self.assertEqual(len(self.engine.held), 1)
        self.clock.advance(1)
        self.assertEqual(self.engine.held, [])

    def test_unknown_tablet(self) -> None:
        """If a tablet is not on this server, no snapshots are taken."""
        held = self.ask(HoldWrites(1000))
        self.assertEqual(self.refused(TakeSnapshots(held.hold, [1, 2])), "NO_SNAPSHOT")
        self.assertEqual(self.engine.held, [])
        self.ask(ReleaseWrites(held.hold))

    def test_snapshot_limits(self) -> None:
        """The number of snapshots and the size of pages are limited."""
        for _ in range(MAX_BACKUPS):
            taken = self.snapshots()
        held = self.ask(HoldWrites(1000))
        self.assertEqual(self.refused(TakeSnapshots(held.hold, [1])), "LIMIT")
        self.ask(ReleaseWrites(held.hold))
        for limit in (0, 1001):
            self.assertEqual(
                self.refused(ReadSnapshot(taken.snapshot, 1, b"", b"", limit, 1)), "FORMAT"
            )
        self.server.stop()
