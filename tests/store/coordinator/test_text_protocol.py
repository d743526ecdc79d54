from __future__ import annotations

from typing import Any

from twisted.internet.defer import Deferred, succeed
from twisted.internet.task import Clock
from twisted.internet.testing import StringTransport
from twisted.protocols.basic import LineReceiver
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.coordinator import text_protocol
from penncloud.store.coordinator.raft_driver import NoLeader
from penncloud.store.coordinator.text_protocol import (
    STALL_TIMEOUT_S,
    TextFactory,
    TextProtocol,
    locate,
)
from penncloud.store.placement.tablets import HASH_SPACE, Tablet, TabletMap, row_hash
from penncloud.store.wire.limits import MAX_HEADER_BYTES
from penncloud.store.wire.messages import At, Busy, Map, TabletLine, Tablets, Where

HALF = HASH_SPACE // 2
TABLETS = TabletMap(
    7,
    [
        Tablet(1, 0, HALF, 3, "storage-1", ("storage-1",)),
        Tablet(2, HALF, HASH_SPACE, 4, "", ("storage-2",)),
    ],
)


def address(node_id: str) -> str:
    return {"storage-1": "10.0.0.1:8700"}.get(node_id, "")


class LocateTests(SynchronousTestCase):
    def test_where(self) -> None:
        rows = {row_hash(row) < HALF: row for row in (b"a", b"b", b"c", b"d", b"e")}
        first = locate(Where(rows[True], b"c"), TABLETS, address)
        self.assertEqual(first, At(1, 3, "10.0.0.1:8700"))
        without_primary = locate(Where(rows[False], b"c"), TABLETS, address)
        self.assertEqual(without_primary, At(2, 4, ""))

    def test_map(self) -> None:
        expected = (
            TabletLine(1, 0, HALF, 3, "10.0.0.1:8700"),
            TabletLine(2, HALF, HASH_SPACE, 4, ""),
        )
        self.assertEqual(locate(Map(), TABLETS, address), Tablets(7, expected))

    def test_before_tablets_are_created(self) -> None:
        self.assertIsInstance(locate(Where(b"r", b"c"), TabletMap(0, []), address), Busy)


class ConnectionTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.read_barrier: Deferred[None] = succeed(None)
        self.factory = TextFactory(
            self.clock, lambda: self.read_barrier, lambda request: locate(request, TABLETS, address)
        )
        self.transport = _Transport()
        protocol = self.factory.buildProtocol(None)
        assert protocol is not None
        self.protocol: TextProtocol = protocol
        self.protocol.makeConnection(self.transport)

    def _replies(self) -> list[bytes]:
        """Return the beginning of each reply."""
        lines = self.transport.value().split(b"\r\n")
        return [line.split(b";")[0] for line in lines if line[:1] in (b"+", b"-")]

    def test_is_a_line_receiver(self) -> None:
        self.assertIsInstance(self.protocol, LineReceiver)

    def test_pipelined_requests_are_answered_in_order(self) -> None:
        self.protocol.dataReceived(b"WHERE;a;b\r\nGET;a;b\r\nWHERE;a\r\nMA")
        self.protocol.dataReceived(b"P\r\n")
        self.assertEqual(self._replies(), [b"+AT", b"-ERR", b"-ERR", b"+MAP"])

    def test_lines_can_end_in_lf(self) -> None:
        self.protocol.dataReceived(b"WHERE;a;b\nMAP\r\nPUTV;a;b;1;\r\nMAP\n")
        self.assertEqual(self._replies(), [b"+AT", b"+MAP", b"-ERR", b"+MAP"])

    def test_request_with_value(self) -> None:
        """A value in the same line is skipped; after one with a line end the framing is lost."""
        self.protocol.dataReceived(b"PUTV;a;b;1;x\r\nMAP\r\n")
        self.assertEqual(self._replies(), [b"-ERR", b"+MAP"])
        self.protocol.dataReceived(b"PUTV;a;b;5;\r\nMAP\r\n")
        self.assertEqual(self._replies(), [b"-ERR", b"+MAP", b"-ERR"])
        self.assertTrue(self.transport.disconnecting)

    def test_stops_while_client_does_not_read(self) -> None:
        self.protocol.pauseProducing()
        self.protocol.dataReceived(b"MAP\r\n" * 3)
        self.assertEqual(self.transport.value(), b"")
        self.assertEqual(self.transport.producerState, "paused")
        self.protocol.resumeProducing()
        self.assertEqual(self._replies(), [b"+MAP"] * 3)
        self.assertEqual(self.transport.producerState, "producing")
        self.assertEqual(self.clock.getDelayedCalls(), [])

    def test_full_write_buffer_stops_a_pipeline(self) -> None:
        self.transport.room = 2
        self.protocol.dataReceived(b"MAP\r\n" * 5)
        self.assertEqual(self._replies(), [b"+MAP"] * 2)
        self.transport.room = 99
        self.protocol.resumeProducing()
        self.assertEqual(self._replies(), [b"+MAP"] * 5)

    def test_disconnects_client_that_never_reads(self) -> None:
        self.protocol.pauseProducing()
        self.clock.advance(STALL_TIMEOUT_S)
        self.assertTrue(self.transport.aborted)

    def test_line_too_long(self) -> None:
        self.protocol.dataReceived(b"MAP\r\n" + b"x" * (MAX_HEADER_BYTES + 3))
        self.assertEqual(self._replies(), [b"+MAP", b"-ERR"])
        self.assertIn(b"-ERR;LINE", self.transport.value())
        self.assertTrue(self.transport.disconnecting)

    def test_lost_connection_leaves_nothing_behind(self) -> None:
        self.protocol.pauseProducing()
        self.protocol.connectionLost()
        self.assertEqual(self.clock.getDelayedCalls(), [])
        self.assertFalse(self.factory.connections)

    def test_connection_limit(self) -> None:
        self.factory.connections.update(
            (object(), None) for _ in range(text_protocol.MAX_CONNECTIONS - 1)
        )
        self.assertIsNone(self.factory.buildProtocol(None))
        self.protocol.connectionLost()
        self.assertIsNotNone(self.factory.buildProtocol(None))

    def test_close_has_a_deadline(self) -> None:
        self.factory.close_all()
        self.assertTrue(self.transport.disconnecting)
        self.clock.advance(STALL_TIMEOUT_S)
        self.assertTrue(self.transport.aborted)

    def test_answers_after_read_barrier(self) -> None:
        """One request is answered after the other, and meanwhile nothing is read."""
        self.read_barrier = Deferred()
        self.protocol.dataReceived(b"MAP\r\nWHERE;a;b\r\n")
        self.assertEqual(self.transport.value(), b"")
        self.assertEqual(self.transport.producerState, "paused")
        first, self.read_barrier = self.read_barrier, Deferred()
        first.callback(None)
        self.assertEqual(self._replies(), [b"+MAP"])
        self.assertEqual(self.transport.producerState, "paused")
        self.read_barrier.callback(None)
        self.assertEqual(self._replies(), [b"+MAP", b"+AT"])
        self.assertEqual(self.transport.producerState, "producing")

    def test_busy_without_majority(self) -> None:
        for request, reply in ((b"MAP", b"-BUSY"), (b"GET;a;b", b"-ERR"), (b"WHERE;a;b", b"-BUSY")):
            self.read_barrier = Deferred()
            self.protocol.dataReceived(request + b"\r\n")
            self.read_barrier.errback(NoLeader("no majority"))
            self.read_barrier.addErrback(lambda _: None)
            self.assertEqual(self._replies()[-1], reply)

    def test_client_disconnects_before_the_answer(self) -> None:
        self.read_barrier = Deferred()
        self.protocol.dataReceived(b"MAP\r\n")
        self.protocol.connectionLost()
        self.read_barrier.callback(None)
        self.assertEqual(self.transport.value(), b"")


class _Transport(StringTransport):
    """Pauses its producer after `room` writes."""

    aborted = False
    room = 99

    def write(self, data: bytes) -> None:
        super().write(data)
        self.room -= 1
        if not self.room:
            producer: Any = self.producer
            producer.pauseProducing()

    def abortConnection(self) -> None:
        self.aborted = True
