"""Tests of one connection of the key-value protocol: order, limits, errors, watches, and closing."""

from __future__ import annotations

from types import SimpleNamespace
from typing import cast

from attrs import define, field
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.internet.testing import StringTransport
from twisted.logger import (
    ILogObserver,
    LogEvent,
    LogLevel,
    capturedLogs,
    formatEvent,
    globalLogPublisher,
)
from twisted.python.failure import Failure
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import DiskError
from penncloud.platform.monitoring import tracing
from penncloud.rpc.registration import TabletAssignment
from penncloud.store.lsm.errors import TabletDamaged
from penncloud.store.placement.tablets import HASH_SPACE
from penncloud.store.server.factory import KeyValueFactory
from penncloud.store.server.flow_control import LINGER_S, STALL_TIMEOUT_S
from penncloud.store.server.protocol import (
    MAX_BLOCKED_BYTES,
    MAX_UNSENT_BYTES,
    READ_BYTES,
    WRITE_BYTES,
    KeyValueProtocol,
)
from penncloud.store.wire.limits import MAX_DISCARD_BYTES, MAX_VALUE_BYTES, MAX_WATCHES
from penncloud.store.wire.messages import (
    Changed,
    CompareAndPut,
    Delete,
    Error,
    Get,
    Malformed,
    Mismatch,
    Missing,
    Ok,
    Put,
    Reply,
    Request,
    RequestId,
    Scan,
    TraceId,
    Unknown,
    Unwatch,
    Value,
    Watch,
)
from penncloud.store.wire.replies import ReplyDecoder
from penncloud.store.wire.requests import encode_request
from tests.store.server.alone import SingleServer, mutate
from tests.store.server.memory_engine import MemoryEngine

ROW, COL = b"row", b"col"
DEPTH = 8


def one_tablet(primary: str = "storage-1") -> TabletAssignment:
    """Return one tablet for all rows."""
    return TabletAssignment(1, 0, HASH_SPACE, 1, primary, ["storage-1"])


class Transport(StringTransport):
    """Records whether the connection was aborted."""

    aborting = False
    on_write = None

    def write(self, data: bytes) -> None:
        super().write(data)
        if self.on_write is not None:
            self.on_write(data)

    def abortConnection(self) -> None:
        self.aborting = True


@define
class Client:
    """The client of a connection."""

    protocol: KeyValueProtocol
    transport: Transport = field(factory=Transport)
    decoder: ReplyDecoder = field(factory=ReplyDecoder)

    def send(self, *requests: Request) -> None:
        """Send requests in one piece."""
        self.protocol.dataReceived(b"".join(map(encode_request, requests)))

    def replies(self) -> list[Reply | Malformed]:
        """Return the replies since the last call."""
        data = self.transport.value()
        self.transport.clear()
        return self.decoder.feed(data)

    @property
    def paused(self) -> bool:
        return self.transport.producerState == "paused"

    def set_buffer_full(self, congested: bool) -> None:
        """Tell the protocol whether the transport's buffer is full."""
        assert self.transport.producer is not None
        if congested:
            self.transport.producer.pauseProducing()
        else:
            self.transport.producer.resumeProducing()


class ProtocolTestCase(SynchronousTestCase):
    """Connections to a server. Tests decide when its writes become durable."""

    def setUp(self) -> None:
        self.clock = Clock()
        self.engine = MemoryEngine()
        self.server = SingleServer(self.clock, self.engine)
        self.server.open()
        self.server.lead([one_tablet()])
        # The first version is the empty entry of the primary.
        self.engine.appends.clear()
        self.router = self.server.router
        self.factory = KeyValueFactory(self.clock, self.router, DEPTH, max_connections=3)

    def assign(self, assigned: list[TabletAssignment]) -> None:
        self.server.assign(assigned)

    def connect(self) -> Client:
        protocol = self.factory.buildProtocol(None)
        assert isinstance(protocol, KeyValueProtocol)
        client = Client(protocol)
        protocol.makeConnection(client.transport)
        return client

    def sync(self) -> None:
        self.clock.advance(0)
        while self.engine.waiting:
            self.engine.sync()
            self.clock.advance(0)

    def write(self, row: bytes, col: bytes, value: bytes) -> None:
        mutate(self.router, Put(row, col, value))
        self.sync()


class OrderTests(ProtocolTestCase):
    def test_order_of_replies(self) -> None:
        """Replies have the order of the requests, even if a later one is ready first."""
        client = self.connect()
        client.send(Put(ROW, COL, b"v"), Get(ROW, b"none"), Put(ROW, b"d", b""))
        self.assertEqual(client.replies(), [])
        self.sync()
        self.assertEqual(client.replies(), [Ok(2), Missing(), Ok(3)])

    def test_order_within_a_row(self) -> None:
        """A read sees exactly the earlier writes of its connection, although all share one append."""
        client = self.connect()
        writes = [Put(ROW, COL, b"%d" % i) for i in range(3)]
        client.send(*[r for write in writes for r in (write, Get(ROW, COL))], Get(b"other", COL))
        self.assertEqual(client.replies(), [])
        self.sync()
        values = [Value(i + 2, b"%d" % i) for i in range(3)]
        pairs = [reply for value in values for reply in (Ok(value.version), value)]
        self.assertEqual(client.replies(), [*pairs, Missing()])

    def test_many_requests_to_a_row(self) -> None:
        """Requests that waited for the same write, and are then answered immediately, do not nest."""
        self.factory = KeyValueFactory(self.clock, self.router, 256)
        client = self.connect()
        client.send(Put(ROW, COL, b"x"), Get(ROW, COL), *[Delete(ROW, b"none")] * 250)
        self.sync()
        self.assertEqual(client.replies(), [Ok(2), Value(2, b"x"), *[Missing()] * 250])

    def test_other_rows(self) -> None:
        """A read that waits for a write does not delay writes to other rows."""
        client = self.connect()
        client.send(Put(ROW, COL, b""), Get(ROW, COL), Put(b"other", COL, b""))
        self.clock.advance(0)
        self.assertEqual(self.engine.appends, [2])
        self.sync()
        self.assertEqual(client.replies(), [Ok(2), Value(2, b""), Ok(3)])

    def test_byte_by_byte(self) -> None:
        self.write(ROW, COL, b"v;\r\n")
        client = self.connect()
        for byte in encode_request(Get(ROW, COL)) * 2:
            client.protocol.dataReceived(bytes((byte,)))
        self.assertEqual(client.replies(), [Value(2, b"v;\r\n")] * 2)

    def test_lines_can_end_in_lf(self) -> None:
        client = self.connect()
        client.protocol.dataReceived(b"PUTV;row;col;2;v\r\nGET;row;col\n")
        self.sync()
        self.assertEqual(client.replies(), [Ok(2), Value(2, b"v\r")])

    def test_shared_write(self) -> None:
        """Replies to requests that arrive together are written together."""
        client = self.connect()
        written: list[bytes] = []
        client.transport.on_write = written.append
        client.send(*[Get(ROW, COL)] * 5)
        self.assertEqual(written, [b"-MISSING\r\n" * 5])

    def test_slow_read(self) -> None:
        """Replies stay in order after a slow read, and a write to its row waits for it."""
        answers: list[Reply | Deferred[Reply]] = [Missing(), Deferred(), Ok(3), Ok(4)]
        later = answers[1]
        assert isinstance(later, Deferred)
        router = SimpleNamespace(get=lambda _: answers.pop(0), mutate=self.router.mutate)
        self.factory = KeyValueFactory(self.clock, router, DEPTH)
        client = self.connect()
        client.send(*[Get(b"%d" % i, COL) for i in range(3)])
        self.assertEqual(client.replies(), [Missing()])
        client.send(Get(b"3", COL), Put(b"1", COL, b"v"))
        self.sync()
        self.assertEqual((client.replies(), self.engine.appends), ([], []))
        later.callback(Ok(2))
        self.sync()
        self.assertEqual(client.replies(), [Ok(2), Ok(3), Ok(4), Ok(2)])

    def test_reads_before_a_write(self) -> None:
        """A read that was sent before a write does not see it."""
        client = self.connect()
        client.send(Get(ROW, COL), Put(ROW, COL, b"v"), Get(ROW, COL))
        self.assertEqual(client.replies(), [Missing()])
        self.sync()
        self.assertEqual(client.replies(), [Ok(2), Value(2, b"v")])

    def test_other_connections(self) -> None:
        """A read does not wait for writes of other connections."""
        writer, reader = self.connect(), self.connect()
        writer.send(Put(ROW, COL, b"v"))
        reader.send(Get(ROW, COL))
        self.assertEqual((writer.replies(), reader.replies()), ([], [Missing()]))


class LimitTests(ProtocolTestCase):
    def test_pipeline_depth(self) -> None:
        """With too many requests in progress, no more are read from the connection."""
        client = self.connect()
        client.send(*[Put(ROW, b"%d" % i, b"") for i in range(DEPTH * 2 + 1)])
        self.clock.advance(0)
        self.assertEqual((self.engine.appends, client.paused), ([DEPTH], True))
        self.sync()
        self.assertEqual(client.replies(), [Ok(v) for v in range(2, DEPTH * 2 + 3)])
        self.assertFalse(client.paused)

    def test_large_replies(self) -> None:
        """The size of replies that wait for a slow request is limited."""
        self.write(ROW, COL, b"v" * (MAX_UNSENT_BYTES // 2))
        client = self.connect()
        client.send(Put(b"slow", COL, b""), *[Get(ROW, COL)] * 5)
        self.assertTrue(client.paused)
        self.sync()
        self.assertEqual(len(client.replies()), 6)
        self.assertFalse(client.paused)

    def test_reads_that_wait_for_a_write(self) -> None:
        """The number of reads that wait for a write is limited, because their replies can be large."""
        self.factory = KeyValueFactory(self.clock, self.router, 1000)
        client = self.connect()
        client.send(Put(ROW, COL, b"v"), *[Get(ROW, COL)] * ((MAX_BLOCKED_BYTES // READ_BYTES) + 5))
        self.assertTrue(client.paused)
        self.sync()
        self.assertEqual(
            client.replies(), [Ok(2), *[Value(2, b"v")] * ((MAX_BLOCKED_BYTES // READ_BYTES) + 5)]
        )
        self.assertFalse(client.paused)

    def test_large_requests_that_wait_for_a_read(self) -> None:
        """The size of requests that wait for a read is limited."""
        self.factory = KeyValueFactory(self.clock, self.router, 1000)
        client = self.connect()
        value = b"v" * (MAX_BLOCKED_BYTES // 2)
        client.send(Put(ROW, COL, b""), Get(ROW, COL))
        client.send(*[Put(ROW, COL, value)] * 2)
        self.assertFalse(client.paused)
        client.send(Put(b"other", COL, b""))
        self.assertTrue(client.paused)
        self.sync()
        self.assertFalse(client.paused)
        self.assertEqual(len(client.replies()), 5)

    def test_full_buffer(self) -> None:
        """No requests are executed while the buffer of the connection is full."""
        self.write(ROW, COL, b"v" * WRITE_BYTES)
        client = self.connect()
        client.transport.on_write = lambda _: client.set_buffer_full(True)
        client.send(*[Get(ROW, COL)] * 3)
        self.assertEqual((len(client.replies()), client.paused), (1, True))
        for _ in range(2):
            client.set_buffer_full(False)
            self.assertEqual(len(client.replies()), 1)
        self.assertFalse(client.paused)

    def test_client_that_does_not_read(self) -> None:
        """A client that reads no replies does not affect others, and is disconnected after a time."""
        slow, other = self.connect(), self.connect()
        slow.set_buffer_full(True)
        slow.send(Get(ROW, COL))
        self.assertEqual((slow.replies(), slow.paused), ([], True))
        other.send(Get(ROW, COL))
        self.assertEqual(other.replies(), [Missing()])
        self.clock.advance(STALL_TIMEOUT_S - 1)
        self.assertFalse(slow.transport.disconnected)
        slow.set_buffer_full(False)
        self.assertEqual((slow.replies(), slow.paused), ([Missing()], False))
        slow.set_buffer_full(True)
        self.clock.advance(STALL_TIMEOUT_S)
        self.assertTrue(slow.transport.aborting)
        self.assertFalse(other.transport.aborting)

    def test_writes_of_a_slow_client_commit(self) -> None:
        client = self.connect()
        client.send(Put(ROW, COL, b"v"))
        client.set_buffer_full(True)
        self.sync()
        self.assertEqual(client.replies(), [])
        client.set_buffer_full(False)
        self.assertEqual(client.replies(), [Ok(2)])

    def test_too_many_connections(self) -> None:
        clients = [self.connect() for _ in range(3)]
        transport = StringTransport()
        self.factory.buildProtocol(None).makeConnection(transport)
        self.assertEqual((transport.value(), transport.disconnecting), (b"-BUSY;1000\r\n", True))
        clients[0].protocol.connectionLost(Failure(Exception()))
        self.connect()


class ErrorTests(ProtocolTestCase):
    def test_invalid_request(self) -> None:
        """The connection stays open after an invalid request."""
        client = self.connect()
        client.protocol.dataReceived(b"GET;row;col\r\nHELLO\r\nPUTV;row;;2;\r\n\r\nGET;row;col\r\n")
        first, second, third, last = client.replies()
        self.assertEqual((first, last), (Missing(), Missing()))
        assert isinstance(second, Error)
        assert isinstance(third, Error)
        self.assertEqual((second.code, third.code), ("COMMAND", "FORMAT"))
        self.assertFalse(client.transport.disconnecting)

    def test_large_value(self) -> None:
        """A value that is too large is refused, and the next request is executed."""
        client = self.connect()
        client.protocol.dataReceived(b"PUTV;row;col;%d;" % (MAX_VALUE_BYTES + 1))
        for _ in range(16):
            client.protocol.dataReceived(b"v" * (MAX_VALUE_BYTES // 16))
        client.protocol.dataReceived(b"v\r\nGET;row;col\r\n")
        error, missing = client.replies()
        assert isinstance(error, Error)
        self.assertEqual((error.code, missing), ("FORMAT", Missing()))

    def test_value_without_end(self) -> None:
        """After a value of impossible size, the connection is closed."""
        client = self.connect()
        client.send(Put(ROW, COL, b"v"))
        client.protocol.dataReceived(b"PUTV;r;c;%d;x" % (MAX_DISCARD_BYTES + 1))
        client.send(Get(ROW, COL))
        self.assertFalse(client.transport.disconnecting)
        self.sync()
        first, error = client.replies()
        assert isinstance(error, Error)
        self.assertEqual((first, error.code), (Ok(2), "SIZE"))
        self.assertTrue(client.transport.disconnecting)

    def test_where_and_map(self) -> None:
        """Only coordinators execute these requests."""
        client = self.connect()
        client.protocol.dataReceived(b"WHERE;r;c\r\nMAP\r\n")
        for reply in client.replies():
            assert isinstance(reply, Error)
            self.assertEqual(reply.code, "COMMAND")

    def test_request_ids(self) -> None:
        """A request id applies only to the mutation that follows it."""
        client = self.connect()
        me = RequestId(b"me", 1)
        client.send(me, Put(ROW, COL, b"1"), Put(ROW, COL, b"2"), me, Put(ROW, COL, b"1"))
        self.sync()
        self.assertEqual(client.replies(), [Ok(2), Ok(3), Ok(2)])
        wrong = Error("RQID", "RQID must be followed by a mutation")
        client.send(me, Get(ROW, COL), Get(ROW, COL))
        self.assertEqual(client.replies(), [wrong, Value(3, b"2")])
        client.send(me)
        client.send(Get(ROW, COL), Get(ROW, COL))
        self.assertEqual(client.replies(), [wrong, Value(3, b"2")])
        client.send(me, RequestId(b"me", 2), Put(ROW, COL, b"3"))
        self.sync()
        self.assertEqual(client.replies(), [wrong, Ok(4)])
        client.send(me)
        client.protocol.dataReceived(b"HELLO\r\n")
        client.send(Put(ROW, COL, b"4"))
        self.sync()
        self.assertEqual(client.replies(), [Error("COMMAND", "unknown command"), Ok(5)])

    def test_unreadable_cell(self) -> None:
        """An error while reading affects only one request."""
        client = self.connect()

        self.engine.unreadable = DiskError("bad block")
        client.send(Get(ROW, COL), Scan(ROW, b"", b"", 1), CompareAndPut(ROW, COL, b"", b""))
        for reply in client.replies():
            assert isinstance(reply, Error)
            self.assertEqual(reply.code, "DISK")
        self.engine.unreadable = TabletDamaged(1, "bad block")
        with capturedLogs() as logged:
            client.send(Get(ROW, COL))
            self.assertEqual(client.replies(), [Error("DAMAGED", "tablet 1 is damaged: bad block")])
        self.assertEqual([e for e in logged if e["log_level"] >= LogLevel.warn], [])
        self.engine.unreadable = None
        client.send(Get(ROW, COL))
        self.assertEqual(client.replies(), [Missing()])

    def test_unexpected_error(self) -> None:
        """After an unexpected error, the result of the mutation is unknown."""

        def fail(*_arguments: object) -> None:
            raise ZeroDivisionError

        self.factory = KeyValueFactory(self.clock, SimpleNamespace(mutate=fail), DEPTH)
        client = self.connect()
        client.send(Put(ROW, COL, b""))
        self.assertEqual(client.replies(), [Unknown()])
        self.assertEqual(len(self.flushLoggedErrors(ZeroDivisionError)), 1)

    def test_tablet_on_another_server(self) -> None:
        """The client is redirected. While the server stops, all requests are refused."""
        self.assign([])
        client = self.connect()
        client.protocol.dataReceived(b"GET;r;c\r\nDELE;r;c\r\nWATCH;r\r\nSCAN;r;;;1\r\n")
        self.assertEqual(client.transport.value(), b"-MOVED;;0\r\n" * 4)
        client.transport.clear()
        self.router.is_stopping = True
        client.protocol.dataReceived(b"GET;r;c\r\nSCANT;1;;;1;0\r\n")
        self.assertEqual(client.transport.value(), b"-BUSY;100\r\n" * 2)


class WatchTests(ProtocolTestCase):
    def test_notifications(self) -> None:
        """Clients are notified of all changes of watched rows, including their own."""
        client, other = self.connect(), self.connect()
        client.send(Watch(ROW))
        self.assertEqual(client.replies(), [Ok(1)])
        other.send(Put(ROW, COL, b""), Put(b"other", COL, b""))
        self.sync()
        self.assertEqual(client.replies(), [Changed(ROW, 2)])
        client.send(Put(ROW, COL, b""))
        self.sync()
        self.assertEqual(client.replies(), [Ok(4), Changed(ROW, 4)])
        client.send(Unwatch(ROW))
        self.assertEqual(client.replies(), [Ok(4)])
        self.write(ROW, COL, b"")
        self.assertEqual(client.replies(), [])

    def test_notification_after_reply(self) -> None:
        """Notifications of a watch are sent after its reply."""
        client = self.connect()
        client.send(Put(b"slow", COL, b""), Watch(ROW))
        self.assertEqual(client.replies(), [])
        mutate(self.router, Put(ROW, COL, b""))
        self.sync()
        self.assertEqual(client.replies(), [Ok(2), Ok(1), Changed(ROW, 3)])

    def test_slow_client(self) -> None:
        """A slow client gets only the latest version of each row."""
        client = self.connect()
        client.send(Watch(ROW), Watch(b"other"))
        client.replies()
        client.set_buffer_full(True)
        for _ in range(3):
            self.write(ROW, COL, b"")
        self.write(b"other", COL, b"")
        client.set_buffer_full(False)
        self.assertEqual(client.replies(), [Changed(ROW, 4), Changed(b"other", 5)])

    def test_limit(self) -> None:
        """The number of watched rows is limited. Watching a row again does not count."""
        client = self.connect()
        for index in range(MAX_WATCHES):
            client.protocol._watches._rows[b"%d" % index] = True
        client.send(Watch(ROW), Watch(b"7"), Unwatch(b"7"), Watch(ROW))
        error, *others = client.replies()
        assert isinstance(error, Error)
        self.assertEqual((error.code, others), ("LIMIT", [Ok(1)] * 3))

    def test_closed_connection(self) -> None:
        client = self.connect()
        client.send(Watch(ROW))
        client.protocol.connectionLost(Failure(Exception()))
        self.assertEqual(self.router._watches.rows, [])

    def test_moved_tablet(self) -> None:
        """When a tablet moves to another server, clients are told to read its watched rows again."""
        client = self.connect()
        client.send(Watch(ROW))
        client.replies()
        self.assign([])
        self.assertEqual(client.replies(), [Changed(ROW, 0)])
        client.send(Watch(ROW))
        client.replies()
        self.assertEqual(self.router._watches.rows, [])


class CloseTests(ProtocolTestCase):
    def test_half_closed_connection(self) -> None:
        """All requests are answered before the connection is closed (`printf ... | nc`)."""
        client = self.connect()
        client.send(*[Put(ROW, b"%d" % i, b"") for i in range(DEPTH + 2)])
        client.protocol.readConnectionLost()
        self.assertFalse(client.transport.disconnecting)
        self.sync()
        self.assertEqual(len(client.replies()), DEPTH + 2)
        self.assertTrue(client.transport.disconnecting)

    def test_half_closed_connection_that_is_not_read(self) -> None:
        client = self.connect()
        client.protocol.readConnectionLost()
        self.clock.advance(max(STALL_TIMEOUT_S, LINGER_S))
        self.assertTrue(client.transport.aborting)

    def test_lost_connection(self) -> None:
        """Writes of a lost connection are committed, and no timers remain."""
        client = self.connect()
        client.send(Put(ROW, COL, b"v"))
        client.set_buffer_full(True)
        client.protocol.connectionLost(Failure(Exception()))
        self.sync()
        self.assertEqual(self.clock.getDelayedCalls(), [])
        self.assertEqual(self.router.read(Get(ROW, COL)), Value(2, b"v"))

    def test_stopping(self) -> None:
        """All requests are answered, and connections that do not end are aborted."""
        quick, hanging = self.connect(), self.connect()
        quick.send(Put(ROW, COL, b"v"))
        hanging.set_buffer_full(True)
        done = Deferred.fromCoroutine(self.factory.stop(5.0))
        self.sync()
        self.assertEqual(quick.replies(), [Ok(2)])
        self.assertTrue(quick.transport.disconnecting)
        quick.protocol.connectionLost(Failure(Exception()))
        self.assertNoResult(done)
        self.clock.advance(5.0)
        self.assertTrue(hanging.transport.aborting)
        hanging.protocol.connectionLost(Failure(Exception()))
        self.successResultOf(done)
        self.assertEqual(self.clock.getDelayedCalls(), [])

    def test_order_of_failed_comparisons(self) -> None:
        client = self.connect()
        client.protocol.dataReceived(
            b"PUTV;row;col;1;a\r\nCPUT;row;col;1;1;x;y\r\nCPUV;row;col;0;1;z\r\nGET;row;col\r\n"
        )
        self.sync()
        expected = [Ok(2), Mismatch(2, b"a"), Mismatch(2, b"a"), Value(2, b"a")]
        self.assertEqual(client.replies(), expected)


class TraceTests(ProtocolTestCase):
    """Trace ids of requests in the log."""

    def setUp(self) -> None:
        super().setUp()
        self.factory = KeyValueFactory(self.clock, self.router, DEPTH, slow_s=0.5)
        self.events: list[tuple[str, str]] = []

        def record(event: LogEvent) -> None:
            self.events.append((tracing.current_id(), formatEvent(event)))

        observer = cast(ILogObserver, record)
        globalLogPublisher.addObserver(observer)
        self.addCleanup(globalLogPublisher.removeObserver, observer)

    def test_slow_mutation(self) -> None:
        """Slow requests with a trace id are logged."""
        client = self.connect()
        client.send(TraceId(b"abc"), RequestId(b"me", 1), Put(ROW, COL, b"v"))
        client.send(TraceId(b"def"), Get(b"other", COL))
        self.clock.advance(0.7)
        self.sync()
        self.assertEqual(client.replies(), [Ok(2), Missing()])
        self.assertEqual(self.events, [("abc", "Put took 700 ms: Ok")])

    def test_scope(self) -> None:
        """A trace id applies only to the next request, even if that has to wait."""
        client = self.connect()
        client.send(Put(ROW, COL, b"v"), TraceId(b"abc"), Get(ROW, COL), Get(ROW, b"d"))
        self.clock.advance(1)
        self.sync()
        self.assertEqual(len(client.replies()), 3)
        self.assertEqual([traced for traced, text in self.events], ["", "abc", ""])

    def test_errors(self) -> None:
        client = self.connect()
        self.router.read = raise_disk_error  # type: ignore[method-assign]
        client.send(RequestId(b"me", 1), TraceId(b"abc"), Get(ROW, COL))
        client.send(TraceId(b"abc"), Get(ROW, COL))
        (first, second) = client.replies()
        self.assertEqual(first.code, "RQID")  # type: ignore[union-attr]
        self.assertEqual(second.code, "DISK")  # type: ignore[union-attr]
        self.assertEqual(self.events, [("abc", "Get: unreadable")])

    def test_slow_read(self) -> None:
        client = self.connect()

        def slow(request: Get) -> Reply:
            self.clock.advance(0.6)
            return Missing()

        self.router.read = self.router.get = slow  # type: ignore[method-assign]
        client.send(TraceId(b"abc"), Get(ROW, COL), Get(ROW, COL))
        self.assertEqual(client.replies(), [Missing(), Missing()])
        self.assertEqual(
            self.events, [("abc", "Get took 600 ms: Missing"), ("", "Get took 600 ms: Missing")]
        )


def raise_disk_error(request: Get) -> Reply:
    raise DiskError("unreadable")
