"""Connections of untrusted clients, on a fake clock and transport."""

from __future__ import annotations

import re
from typing import Any

from twisted.internet.address import IPv4Address
from twisted.internet.protocol import Protocol
from twisted.internet.task import Clock
from twisted.internet.testing import StringTransportWithDisconnection
from twisted.logger import globalLogPublisher
from twisted.trial.unittest import SynchronousTestCase
from twisted.web.resource import Resource
from twisted.web.server import NOT_DONE_YET

from penncloud.platform.connections.connection_table import ConnectionTable
from penncloud.platform.http.http_server import ClientChannel, ClientSite

GET = b"GET / HTTP/1.1\r\nHost: a\r\n\r\n"
POST = b"POST / HTTP/1.1\r\nHost: a\r\n"


class _Transport(StringTransportWithDisconnection):
    """Transport of a client that does not read."""

    protocol: Any

    def abortConnection(self) -> None:
        if self.connected:
            self.connected = False
            self.protocol.connectionLost()

    def loseConnection(self) -> None:
        self.disconnecting = True


class _Root(Resource):
    """Keeps the requests, to be answered by the tests."""

    isLeaf = True

    def __init__(self) -> None:
        super().__init__()
        self.requests: list[Any] = []

    def render(self, request: Any) -> int:
        self.requests.append(request)
        return NOT_DONE_YET


class ClientSiteTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.root = _Root()
        self.site = ClientSite(self.root, reactor=self.clock, connections=ConnectionTable(4))
        self.addCleanup(lambda: self.assertEqual(self.clock.getDelayedCalls(), []))

    def connect(self, data: bytes = b"", address: str = "192.0.2.1") -> _Transport:
        peer = IPv4Address("TCP", address, 1)
        channel = self.site.buildProtocol(peer)
        assert isinstance(channel, ClientChannel)
        transport = _Transport(peerAddress=peer)
        transport.protocol = channel
        channel.makeConnection(transport)
        self.addCleanup(transport.abortConnection)
        if transport.connected:
            channel.dataReceived(data)
        return transport

    def test_requests_with_an_ambiguous_end_are_refused(self) -> None:
        for head in (
            b"Transfer-Encoding: identity\r\nTransfer-Encoding: chunked\r\n",
            b"Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n",
            b"Transfer-Encoding: identity, chunked\r\n",
            b"Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n",
            b"Transfer-Encoding: identity\r\nContent-Length: 5\r\n",
            b"Transfer-Encoding: chunked\r\nContent-Length: 5\r\n",
            b"Content-Length: 5\r\nTransfer-Encoding: chunked\r\n",
            b"Transfer-Encoding : chunked\r\n",
            b"Transfer-Encoding:\r\n chunked\r\n",
            b"X: a\r\n Transfer-Encoding: chunked\r\n",
            b"Transfer-Encoding: \x0bchunked\r\n",
            b"X: a\nTransfer-Encoding: chunked\r\n",
            b"X: a\rTransfer-Encoding: chunked\r\n",
            b"Content-Length: 5\r\nContent-Length: 5\r\n",
            b"Content-Length: 5, 5\r\n",
            b"Content-Length: +5\r\n",
            b"Content-Length: 0x5\r\n",
            b"Content-Length: 5 5\r\n",
            b"Content-Length: \r\n",
            b"Content-Length: " + b"0" * 5000 + b"5\r\n",
        ):
            with self.subTest(head=head[:60]):
                transport = self.connect(POST + head + b"\r\n5\r\nhello\r\n0\r\n\r\n")
                self.assertTrue(transport.value().startswith(b"HTTP/1.1 400 "), transport.value())
                self.assertTrue(transport.disconnecting)
                self.assertEqual(self.root.requests, [])
                transport.abortConnection()

    def test_chunked_needs_http_1_1(self) -> None:
        head = b"POST / HTTP/1.0\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
        self.assertIn(b" 400 ", self.connect(head).value())

    def test_valid_framing(self) -> None:
        self.connect(POST + b"Content-Length: 5\r\n\r\nhello")
        self.connect(POST + b"Transfer-Encoding: Chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n")
        self.assertEqual([each.content.read() for each in self.root.requests], [b"hello"] * 2)

    def test_request_that_offers_an_upgrade_keeps_its_body_and_the_next_request(self) -> None:
        """Java's client and `curl --http2` send these headers."""
        offer = b"Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMA\r\n"
        self.root.render = lambda request: b"[%b]" % request.content.read()
        sized = POST + offer + b"Content-Length: 3\r\n\r\none"
        chunked = POST + offer + b"Transfer-Encoding: chunked\r\n\r\n3\r\ntwo\r\n0\r\n\r\n"
        transport = self.connect(sized + chunked + GET)
        self.assertEqual(re.findall(rb"\[(.*?)]", transport.value()), [b"one", b"two", b""])

    def test_limits_start_again_with_each_request(self) -> None:
        self.root.render = lambda _: b"done"
        transport = self.connect((b"\r\n" + POST + b"a: " + b"b" * 1000 + b"\r\n\r\n") * 200)
        self.clock.advance(0)
        self.assertEqual(transport.value().count(b"done"), 200)

    def test_pipelined_requests_give_way_to_other_clients(self) -> None:
        self.root.render = lambda _: b"done"
        transport = self.connect(GET * 100)
        self.assertLess(transport.value().count(b"done"), 10)
        transport.protocol.resumeProducing()
        self.assertEqual(transport.producerState, "paused")
        self.clock.advance(0)
        self.assertEqual(transport.value().count(b"done"), 100)
        self.assertEqual(transport.producerState, "producing")

    def test_pipelined_request_waits_until_the_client_reads_the_earlier_response(self) -> None:
        transport = self.connect(GET * 2)
        transport.protocol.pauseProducing()
        self.root.requests[0].finish()
        self.clock.advance(1)
        self.assertEqual((len(self.root.requests), transport.producerState), (1, "paused"))
        transport.protocol.resumeProducing()
        self.clock.advance(0)
        self.assertEqual((len(self.root.requests), transport.producerState), (2, "producing"))

    def test_little_is_read_ahead_from_a_client_that_does_not_read(self) -> None:
        transport = self.connect(GET)
        transport.protocol.pauseProducing()
        transport.protocol.dataReceived(GET * 1000)
        self.assertEqual(transport.producerState, "paused")

    def test_little_is_read_ahead_behind_requests_with_bodies(self) -> None:
        transport = self.connect((POST + b"Content-Length: 1000\r\n\r\n" + bytes(1000)) * 30)
        self.assertEqual(transport.producerState, "paused")
        transport.protocol.resume_client()
        self.assertEqual(transport.producerState, "paused")
        for number in range(30):
            self.root.requests[number].finish()
        self.assertEqual(transport.producerState, "producing")

    def test_connection_whose_last_body_was_not_read_makes_room(self) -> None:
        idle = self.connect(POST + b"Content-Length: 5\r\n\r\n")
        idle.protocol.pause_client()
        idle.protocol.dataReceived(b"hello")
        self.root.requests[0].finish()
        self.connect(GET)
        self.assertTrue(self.connect(GET).connected)
        self.assertFalse(idle.connected)

    def test_silent_connections_make_room_for_new_ones(self) -> None:
        silent = self.connect(address="192.0.2.1")
        slow = self.connect(GET[:-2], address="192.0.2.2")
        busy = self.connect(GET, address="192.0.2.3")
        self.connect(GET, address="192.0.2.4")
        self.connect(GET, address="192.0.2.5")
        self.assertFalse(silent.connected)
        self.connect(GET, address="192.0.2.6")
        self.assertFalse(slow.connected)
        self.assertFalse(self.connect(address="192.0.2.7").connected)
        self.root.requests[0].finish()
        self.assertTrue(busy.connected)
        self.connect(GET, address="192.0.2.8")
        self.assertFalse(busy.connected)

    def test_connection_between_requests_is_closed_before_others_of_its_address(self) -> None:
        self.site.connections.limit_per_client = 3
        websocket = self.connect(GET)
        websocket.protocol.upgrade(Protocol())
        partial, kept_alive = self.connect(GET), self.connect(GET)
        for request in self.root.requests[1:]:
            request.finish()
        partial.protocol.dataReceived(b"GET / HT")
        kept_alive.protocol.dataReceived(GET)
        self.root.requests[-1].finish()

        self.connect()

        self.assertFalse(kept_alive.connected)
        self.assertTrue(websocket.connected and partial.connected)
        self.connect()
        self.assertFalse(websocket.connected)

    def test_client_that_does_not_read_makes_room(self) -> None:
        for number in range(1, 5):
            transport = self.connect(GET, address=f"192.0.2.{number}")
        transport.protocol.pauseProducing()
        self.assertTrue(self.connect(address="192.0.2.5").connected)
        self.assertFalse(transport.connected)

    def test_client_that_does_not_read(self) -> None:
        """A connection is closed if the client does not read its response in time."""
        reading, stalled = self.connect(GET), self.connect(GET)
        for transport in (reading, stalled):
            transport.protocol.pauseProducing()
        self.clock.advance(200)
        reading.protocol.resumeProducing()
        self.clock.advance(200)
        self.assertFalse(stalled.connected)
        self.assertTrue(reading.connected)

    def test_large_answers_may_take_long(self) -> None:
        """The time for an answer that was written at once grows with its size."""
        transport = self.connect(GET)
        [request] = self.root.requests
        transport.protocol.pauseProducing()
        request.write(bytes(10_000_000))
        request.finish()
        self.clock.advance(4000)
        self.assertTrue(transport.connected)
        self.clock.advance(2000)
        self.assertFalse(transport.connected)

    def test_client_that_stops_reading(self) -> None:
        """Data that the client has read earlier does not extend the time for the rest of the response."""
        transport = self.connect(GET)
        [request] = self.root.requests
        for _ in range(1000):
            request.write(bytes(10_000))
        transport.protocol.pauseProducing()
        self.clock.advance(310)
        self.assertFalse(transport.connected)

    def test_client_that_does_not_read_the_last_response(self) -> None:
        transport = self.connect(GET.replace(b"\r\n\r\n", b"\r\nConnection: close\r\n\r\n"))
        self.root.requests[0].finish()
        self.assertTrue(transport.connected)
        self.clock.advance(310)
        self.assertFalse(transport.connected)

    def test_clients_cannot_fill_the_log(self) -> None:
        """Connections that time out are not logged."""
        lines: list[Any] = []
        observe: Any = lines.append
        globalLogPublisher.addObserver(observe)
        self.addCleanup(globalLogPublisher.removeObserver, observe)
        silent, slow = self.connect(), self.connect(b"GET")
        self.clock.advance(60)
        self.clock.advance(300)
        self.assertFalse(silent.connected or slow.connected)
        self.assertEqual(lines, [])

    def test_paused_client_is_not_timed_out(self) -> None:
        """Reading stops while the server cannot take more of a body; the idle timeout is back afterwards."""
        transport = self.connect(POST + b"Content-Length: 5\r\n\r\n")
        channel = transport.protocol
        channel.pause_client()
        self.clock.advance(1000)
        self.assertTrue(transport.connected)
        channel.dataReceived(b"hello")
        self.root.requests[0].finish()
        self.clock.advance(59)
        self.assertTrue(transport.connected)
        self.clock.advance(1)
        self.assertTrue(transport.disconnecting)
