"""Tests of finding the tablet for a request."""

from __future__ import annotations

from typing import Any

import msgspec
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.rpc.registration import TabletAssignment
from penncloud.store.lsm.errors import TabletDamaged
from penncloud.store.placement.tablets import even_ranges, row_hash
from penncloud.store.server.reads import NOT_SERVING_RETRY_MS
from penncloud.store.wire.messages import (
    Busy,
    CompareAndPut,
    Get,
    Missing,
    Moved,
    Ok,
    Put,
    ScanTablet,
    Unknown,
    Value,
    Watch,
)
from tests.store.server.alone import SingleServer, mutate
from tests.store.server.memory_engine import MemoryEngine


def assigned(count: int, here: set[int], epoch: int = 1) -> list[TabletAssignment]:
    """Return `count` tablets of two servers. Those in `here` have storage-1 as their primary."""
    return [
        TabletAssignment(
            n, lo, hi, epoch, "storage-1" if n in here else "storage-2", ["storage-1", "storage-2"]
        )
        for n, (lo, hi) in enumerate(even_ranges(count), 1)
    ]


def without_others(tablets: list[TabletAssignment]) -> list[TabletAssignment]:
    """Make the primary of each tablet its only member."""
    return [
        msgspec.structs.replace(tablet, members=[tablet.primary], incarnation=1)
        for tablet in tablets
    ]


class UnusedWatcher:
    def changed(self, row: bytes, version: int) -> None:
        raise AssertionError("unexpected notification")


class RouterTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.engine = MemoryEngine(instant=True)
        self.server = SingleServer(self.clock, self.engine)
        self.server.open()
        self.router = self.server.router

    def create(self, tablets: list[TabletAssignment]) -> None:
        """Create tablets without a primary."""
        self.server.assign([msgspec.structs.replace(t, epoch=0, primary="") for t in tablets])

    def assign(self, tablets: list[TabletAssignment], **more: Any) -> None:
        self.server.assign(tablets, **more)
        self.server.settle()

    def put(self, row: bytes) -> object:
        answer = mutate(self.router, Put(row, b"c", row))
        self.clock.advance(0)
        return self.successResultOf(answer) if isinstance(answer, Deferred) else answer

    def test_nothing_assigned(self) -> None:
        self.assertEqual(self.put(b"row"), Moved("", 0))
        self.assertEqual(self.server.replicas.changes(0).changed, [])

    def test_rows(self) -> None:
        """Rows are written to the tablet with their hash, or the client is redirected to the primary."""
        tablets = assigned(4, {1, 3}, epoch=5)
        self.create(tablets)
        mine = without_others(tablets)
        theirs = [tablets[1], tablets[3]]
        self.assign([mine[0], mine[2], *theirs], peers={"storage-2": "host:1"})
        for index in range(50):
            row = b"row-%d" % index
            number = row_hash(row) // 2**30 + 1
            if number in (1, 3):
                self.assertIsInstance(self.put(row), Ok)
                self.assertEqual(self.engine.tablets[number].cells[(row, b"c")].value, row)
            else:
                self.assertEqual(self.put(row), Moved("host:1", 5))

    def test_suspected_primary(self) -> None:
        """Clients are not redirected to a server that may be dead."""
        tablets = assigned(1, set(), epoch=5)
        self.create(tablets)
        self.assign(tablets, peers={"storage-2": "host:1"}, suspects=["storage-2"])
        self.assertEqual(self.put(b"row"), Moved("", 5))

    def test_unknown_tablets(self) -> None:
        mine = [a for a in without_others(assigned(4, {2})) if a.id == 2]
        self.create(mine)
        self.assign(mine)
        answers = {type(self.put(b"row-%d" % index)) for index in range(50)}
        self.assertEqual(answers, {Ok, Moved})

    def test_takeover(self) -> None:
        """Requests are refused until the primary is ready."""
        tablets = assigned(1, {1})
        self.create(tablets)
        self.assertEqual(self.put(b"row"), Busy(NOT_SERVING_RETRY_MS))
        self.assign([msgspec.structs.replace(tablets[0], incarnation=1)])
        for request in (Get(b"row", b"c"), ScanTablet(1, b"", b"", 1, 0)):
            self.assertEqual(self.router.read(request), Busy(NOT_SERVING_RETRY_MS))
        self.assertEqual(
            self.router.watch(Watch(b"row"), UnusedWatcher()), Busy(NOT_SERVING_RETRY_MS)
        )

    def test_restart(self) -> None:
        """After a restart, requests are refused until there is a new configuration."""
        mine = without_others(assigned(1, {1}))
        self.create(mine)
        self.assign(mine)
        self.put(b"row")
        again = SingleServer(
            self.clock,
            self.engine.restarted(),
            incarnation=2,
            metadata=self.server.metadata,
        )
        again.open()
        again.assign(mine)
        again.settle()
        self.assertEqual(again.router.read(Get(b"row", b"c")), Busy(NOT_SERVING_RETRY_MS))
        again.assign([msgspec.structs.replace(mine[0], epoch=2, incarnation=2)])
        again.settle()
        self.assertEqual(again.router.read(Get(b"row", b"c")), Value(2, b"row"))

    def test_lost_tablet(self) -> None:
        """A tablet that was confirmed and is missing is reported as damaged, and not created again."""
        whole = msgspec.structs.replace(without_others(assigned(1, {1}))[0], confirmed=True)
        self.assign([whole])
        for request in (Get(b"row", b"c"), ScanTablet(1, b"", b"", 1, 0), Watch(b"row")):
            with self.assertRaisesRegex(TabletDamaged, "tablet 1 is damaged: .* missing"):
                match request:
                    case Get() | ScanTablet():
                        self.router.read(request)
                    case Watch():
                        self.router.watch(request, UnusedWatcher())
        with self.assertRaises(TabletDamaged):
            self.put(b"row")
        self.assertEqual(self.engine.tablets, {})
        [tip] = self.server.replicas.changes(0).changed
        self.assertEqual((tip.damaged, tip.eligible, tip.declined), (True, False, 1))

    def test_lost_tablet_of_a_secondary(self) -> None:
        """Clients are redirected to the primary, and the damage is reported."""
        whole = msgspec.structs.replace(assigned(1, set())[0], confirmed=True)
        self.assign([whole])
        self.assertEqual(self.router.read(Get(b"row", b"c")), Moved("", 1))
        [tip] = self.server.replicas.changes(0).changed
        self.assertEqual((tip.damaged, tip.eligible), (True, False))

    def test_learner(self) -> None:
        """A missing tablet is not damaged if the server is a learner."""
        whole = msgspec.structs.replace(
            assigned(1, set())[0], members=["storage-2"], learners=["storage-1"]
        )
        self.assign([whole])
        [tip] = self.server.replicas.changes(0).changed
        self.assertEqual((tip.damaged, tip.eligible), (False, False))
        self.assertEqual(self.engine.tablets, {})

    def test_error_of_a_held_mutation(self) -> None:
        """After an unexpected error of one held mutation, the others are executed."""
        mine = without_others(assigned(1, {1}))
        self.create(mine)
        self.assign(mine)
        self.router.hold_mutations()
        mutations = CompareAndPut(b"1", b"c", b"", b""), Put(b"2", b"c", b"")
        replies = [mutate(self.router, each) for each in mutations]
        self.engine.unreadable = ZeroDivisionError()  # Only the comparison reads.
        self.router.release_mutations()
        self.clock.advance(0)
        found = [self.successResultOf(one) for one in replies if isinstance(one, Deferred)]
        self.assertEqual(found, [Unknown(), Ok(2)])
        self.assertEqual(len(self.flushLoggedErrors(ZeroDivisionError)), 1)
        self.assertIsInstance(self.put(b"3"), Ok)

    def test_stopping(self) -> None:
        """While the server stops, requests are refused."""
        mine = without_others(assigned(1, {1}))
        self.create(mine)
        self.assign(mine)
        self.assertEqual(self.router.read(Get(b"row", b"c")), Missing())
        self.router.is_stopping = True
        self.assertIsInstance(self.put(b"other"), Busy)
        self.assertIsInstance(self.router.read(Get(b"row", b"c")), Busy)
