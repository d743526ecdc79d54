"""Connections on a fake clock and transport: timeouts, and the shutdown."""

from __future__ import annotations

import re

from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater

from penncloud.platform.monitoring import tracing
from penncloud.web.core.request import WebRequest
from tests.web.core.case import GET, ConnectionCase


class ConnectionTests(ConnectionCase):
    def test_silent_connections_make_room(self) -> None:
        """A frontend serves clients however many silent connections are open."""
        _, oldest = self.connect()
        for _ in range(2 * self.world.max_clients):
            self.connect()
        channel, transport = self.connect()
        channel.dataReceived(GET)
        self.answers[0].callback(b"done")
        self.assertIn(b"done", transport.value())
        self.assertTrue(oldest.aborted)

    def test_headers_have_to_come_in_time(self) -> None:
        """Clients cannot keep a connection by sending one byte at a time (slowloris)."""
        channel, transport = self.connect()
        channel.dataReceived(b"GET / HTTP/1.1\r\n")
        for _ in range(4):
            self.clock.advance(4.0)
            channel.dataReceived(b"X-A: b\r\n")
        self.assertFalse(transport.aborted)
        self.clock.advance(4.0)
        self.assertTrue(transport.aborted)

    def test_request_line_has_to_come_in_time(self) -> None:
        """A client that never completes its first line is disconnected."""
        channel, transport = self.connect()
        for byte in b"GET /":
            self.assertFalse(transport.aborted)
            channel.dataReceived(bytes([byte]))
            self.clock.advance(4.0)
        self.assertTrue(transport.aborted)

    def test_address_beyond_the_limit_is_answered(self) -> None:
        """A line that is too long gets a status, not just a closed connection."""
        channel, transport = self.connect()
        channel.dataReceived(b"GET /" + b"a" * 20_000 + b" HTTP/1.1\r\n")
        self.assertTrue(transport.value().startswith(b"HTTP/1.1 414 "), transport.value()[:60])
        self.assertFalse(transport.connected)

    def test_header_beyond_the_limit_is_answered(self) -> None:
        channel, transport = self.connect()
        channel.dataReceived(GET[:-2] + b"X: " + b"a" * 20_000 + b"\r\n\r\n")
        self.assertTrue(transport.value().startswith(b"HTTP/1.1 431 "), transport.value()[:60])
        self.assertFalse(transport.connected)
        self.assertFalse(self.answers)

    def test_response_404_does_not_wait_for_the_body(self) -> None:
        channel, transport = self.connect()
        channel.dataReceived(
            b"POST /nowhere HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\n\r\n"
        )
        self.assertIn(b" 404 ", transport.value())
        channel.dataReceived(b"abcde")
        self.assertFalse(transport.connected)
        self.assertFalse(transport.aborted)

    def test_large_bodies_need_a_login(self) -> None:
        """Other clients are refused before the body arrives, so that they cannot fill the memory."""
        for path, length, status in (
            ("/login", 17_000, 413),
            ("/file/folder", 17_000, 401),
            ("/file/content", 17_000, 401),
        ):
            method = "PUT" if path == "/file/content" else "POST"
            channel, transport = self.connect()
            channel.dataReceived(
                f"{method} {path} HTTP/1.1\r\nHost: localhost\r\nAccept: application/json\r\n"
                f"Content-Length: {length}\r\n\r\n".encode()
            )
            self.assertIn(b" %d " % status, transport.value()[:20], path)

    def test_invalid_utf_8_in_a_header(self) -> None:
        """Invalid UTF-8 in a header is a client error."""
        channel, transport = self.connect()
        channel.dataReceived(
            b"POST /login HTTP/1.1\r\nHost: localhost\r\nX-CSRF-Token: \xff\xfe\r\n"
            b"Content-Type: \xff\r\nContent-Length: 0\r\n\r\n"
        )
        self.assertIn(b" 403 ", transport.value())

    def test_newer_codes_have_their_phrases(self) -> None:
        """Status codes that Twisted does not know have reason phrases too."""
        channel, transport = self.connect()
        channel.dataReceived(b"GET / HTTP/1.1\r\nHost: elsewhere.example\r\n\r\n")
        self.assertIn(b"421 Misdirected Request", transport.value())

    def test_host_name_of_a_balancer(self) -> None:
        """Only a balancer of the cluster can name it."""
        head = b"GET / HTTP/1.1\r\nHost: b.example:80\r\nX-PennCloud-Balancer-Host: %b\r\n%b\r\n"
        for name, token, is_refused in (
            (b"B.example", self.BALANCER, False),
            (b"b.example", b"", True),
            (b"c.example", self.BALANCER, True),
        ):
            channel, transport = self.connect()
            channel.dataReceived(head % (name, token))
            self.assertEqual(b" 421 " in transport.value(), is_refused)

    def test_timeout_ends_with_the_headers(self) -> None:
        """A slow response is not the fault of the client."""
        channel, transport = self.connect()
        channel.dataReceived(GET)
        self.clock.advance(300.0)
        self.assertTrue(transport.connected)
        self.answers[0].callback(b"done")
        self.assertIn(b"200 OK", transport.value())
        self.assertIn(b"done", transport.value())

    def test_idle_connections_are_closed(self) -> None:
        _, transport = self.connect()
        self.clock.advance(61.0)
        self.assertFalse(transport.connected)

    def test_shutdown(self) -> None:
        """Idle connections are closed, and requests in progress are completed."""
        _, idle = self.connect()
        busy_channel, busy = self.connect()
        busy_channel.dataReceived(GET)
        ending = Deferred.fromCoroutine(self.site.end())
        self.assertFalse(idle.connected)
        self.assertTrue(busy.connected)
        self.assertNoResult(ending)
        self.answers[0].callback(b"done")
        self.assertIn(b"connection: close", busy.value().lower())
        self.assertFalse(busy.connected)
        self.successResultOf(ending)
        self.assertEqual(self.clock.getDelayedCalls(), [])

    def test_shutdown_keeps_the_promise_to_a_balancer(self) -> None:
        """It may be sending a request that it cannot repeat."""
        request = GET.replace(b"\r\n\r\n", b"\r\n" + self.BALANCER + b"\r\n")
        (used_channel, used), (unused_channel, unused) = self.connect(), self.connect()
        for channel in (used_channel, unused_channel):
            channel.dataReceived(request)
            self.answers.pop().callback(b"done")
        self.assertIn(b"Keep-Alive: timeout=1", used.value())
        ending = Deferred.fromCoroutine(self.site.end())
        self.clock.advance(0.5)
        used_channel.dataReceived(request)
        self.clock.advance(0.5)
        self.assertEqual((used.connected, unused.connected), (True, False))
        self.answers.pop().callback(b"last")
        self.assertTrue(used.value().endswith(b"last"))
        self.successResultOf(ending)

    def test_shutdown_has_a_time_limit(self) -> None:
        """Requests that take longer than the grace period are aborted."""
        channel, transport = self.connect()
        channel.dataReceived(GET)
        ending = Deferred.fromCoroutine(self.site.end())
        self.clock.advance(10.0)
        self.assertTrue(transport.aborted)
        self.successResultOf(ending)
        self.answers[0].callback(b"too late")

    def test_shutdown_keeps_idle_connections(self) -> None:
        """During a shutdown, idle connections can be used for one more request."""
        idle_channel, idle = self.connect()
        _, unused = self.connect()
        ending = Deferred.fromCoroutine(self.site.end(300, keep_idle=True))
        self.assertTrue(idle.connected)
        idle_channel.dataReceived(GET)
        self.answers[0].callback(b"done")
        self.assertIn(b"200 OK", idle.value())
        self.assertIn(b"connection: close", idle.value().lower())
        self.assertFalse(idle.connected)
        self.assertNoResult(ending)
        self.clock.advance(61.0)
        self.assertFalse(unused.connected)
        self.successResultOf(ending)
        self.assertEqual(self.clock.getDelayedCalls(), [])

    def test_second_shutdown_is_only_faster(self) -> None:
        """A second shutdown can shorten the time limit, but not extend it."""
        channel, transport = self.connect()
        channel.dataReceived(GET)
        _, idle = self.connect()
        patient = Deferred.fromCoroutine(self.site.end(300, keep_idle=True))
        hasty = Deferred.fromCoroutine(self.site.end(8))
        self.assertFalse(idle.connected)
        slow = Deferred.fromCoroutine(self.site.end(500, keep_idle=True))
        self.clock.advance(8.0)
        self.assertTrue(transport.aborted)
        for ending in (patient, hasty, slow):
            self.successResultOf(ending)
        self.answers[0].callback(b"too late")

    def test_rest_of_a_refused_body_is_discarded(self) -> None:
        """After some time, the connection is closed."""
        channel, transport = self.connect()
        channel.dataReceived(
            b"POST /login HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9000000\r\n\r\n"
        )
        self.assertIn(b" 413 ", transport.value())
        for _ in range(6):
            self.clock.advance(1.5)
            channel.dataReceived(b"x" * 1000)
            self.assertTrue(transport.connected)
        self.clock.advance(1.5)
        channel.dataReceived(b"x" * 1000)
        self.assertTrue(transport.aborted)

    def test_connection_is_closed_after_the_rest_of_a_refused_body(self) -> None:
        """The connection is not aborted, so the client sees the response."""
        channel, transport = self.connect()
        channel.dataReceived(
            b"POST /login HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2000000\r\n\r\n"
        )
        channel.dataReceived(b"x" * 2_000_000)
        self.assertFalse(transport.connected)
        self.assertFalse(transport.aborted)

    def test_pipelined_requests_are_answered_in_order(self) -> None:
        """The second request waits for the first one."""
        channel, transport = self.connect()
        channel.dataReceived(GET + GET)
        self.assertEqual(len(self.answers), 1)
        self.answers[0].callback(b"first")
        self.answers[1].callback(b"second")
        first, second = transport.value().index(b"first"), transport.value().index(b"second")
        self.assertLess(first, second)

    def test_requests_are_counted_without_their_paths(self) -> None:
        """Metrics have only the method and the status."""
        channel, _ = self.connect()
        channel.dataReceived(b"GET /secret-name HTTP/1.1\r\nHost: localhost\r\n\r\n")
        channel.dataReceived(b"PURGE /pot HTTP/1.1\r\nHost: localhost\r\n\r\n")
        count = self.registry.get_sample_value
        labels = {"method": "GET", "status": "404"}
        self.assertEqual(count("penncloud_http_requests_total", labels), 1.0)
        labels = {"method": "other", "status": "404"}
        self.assertEqual(count("penncloud_http_requests_total", labels), 1.0)

    def test_wait_is_from_the_end_of_the_request_to_the_beginning_of_the_response(self):
        @self.site.application.route("/stream", access="open")
        async def stream(request):
            await deferLater(self.clock, 0.5)
            request.write(b"first")
            await deferLater(self.clock, 5)
            request.write(b"last")

        channel, transport = self.connect()
        for polled in (b"/healthz", b"/admin?live=1"):
            channel.dataReceived(b"GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n" % polled)
        channel.dataReceived(
            b"GET /stream HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n"
        )
        self.clock.advance(0.25)
        channel.dataReceived(b"x")
        self.clock.pump([0.5, 5])
        self.assertIn(b"last", transport.value())
        self.assertEqual(self.registry.get_sample_value("penncloud_http_wait_seconds_count"), 1)
        self.assertEqual(self.registry.get_sample_value("penncloud_http_wait_seconds_sum"), 0.5)

    def ids(self, request_head: bytes) -> tuple[str, str]:
        """Trace id during the request, and in the response."""
        seen: list[str] = []

        @self.site.application.route("/traced", access="open")
        async def traced(request: WebRequest) -> bytes:
            await deferLater(self.clock, 1)
            seen.append(tracing.current_id())
            return b""

        channel, transport = self.connect()
        channel.dataReceived(
            b"GET /traced HTTP/1.1\r\nHost: localhost\r\n" + request_head + b"\r\n"
        )
        self.clock.advance(1)
        found = re.search(rb"(?i)x-request-id: (\S+)", transport.value())
        assert found is not None, transport.value()
        return seen[0], found[1].decode()

    def test_a_new_request_id(self) -> None:
        """A request without an id gets one. It is in the log and in the response."""
        seen, told = self.ids(b"")
        self.assertEqual(seen, told)
        self.assertTrue(tracing.is_id(seen))
        self.assertEqual(tracing.current_id(), "")

    def test_a_given_request_id(self) -> None:
        """The balancer's id is used, unless it is invalid."""
        self.assertEqual(self.ids(b"X-Request-Id: lb.1-7\r\n"), ("lb.1-7", "lb.1-7"))
        seen, told = self.ids(b"X-Request-Id: <b>\r\n")
        self.assertEqual(seen, told)
        self.assertTrue(tracing.is_id(seen))

    def test_address_of_the_client(self) -> None:
        """Only load balancers can tell the address and the encryption of a client.

        Its token is not visible to the features.
        """
        seen: list[tuple[str, bool]] = []

        @self.site.application.route("/who", access="open")
        async def who(request: WebRequest) -> bytes:
            seen.append((request.client_address, request.is_encrypted))
            self.assertNotIn(b"secret", repr(request.getAllHeaders()).encode())
            return b""

        told = b"X-Forwarded-For: 192.0.2.7\r\nX-Forwarded-Proto: https\r\n"
        for token in (b"", b"X-PennCloud-Proxy-Token: forged\r\n", self.BALANCER):
            channel, _ = self.connect()
            head = b"GET /who HTTP/1.1\r\nHost: localhost\r\n" + token + told
            channel.dataReceived(head + b"\r\n")
        self.assertEqual(seen, [("127.0.0.1", False)] * 2 + [("192.0.2.7", True)])

    def test_connections_of_balancers_are_not_limited(self) -> None:
        """All clients behind a balancer have its address, and it applies the limits itself."""
        head = GET.removesuffix(b"\r\n") + self.BALANCER + b"\r\n"
        transports = []
        for _ in range(2 * self.world.max_clients):
            channel, transport = self.connect()
            channel.dataReceived(head)
            channel.pauseProducing()
            transports.append(transport)
        self.clock.advance(1000)
        for answer in self.answers:
            answer.callback(b"done")
        self.assertTrue(all(b"done" in transport.value() for transport in transports))
