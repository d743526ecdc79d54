from __future__ import annotations

import json
from email.parser import BytesParser
from email.policy import HTTP
from urllib.parse import urlsplit

import msgspec
from attrs import frozen
from hypothesis import given
from hypothesis import strategies as st
from prometheus_client import CollectorRegistry
from twisted.internet.address import IPv4Address
from twisted.internet.task import Clock
from twisted.internet.testing import StringTransport
from twisted.trial.unittest import SynchronousTestCase

from penncloud.lb.rotation import Frontends
from penncloud.lb.site import (
    RETRY_AFTER_S,
    BadRequest,
    Balancer,
    bodiless_site,
    origin_form,
    requested_host,
    url_at,
)
from penncloud.platform.connections.connection_table import ConnectionTable
from penncloud.platform.http.http_head import Head
from penncloud.platform.http.http_server import IDLE_S
from tests.lb.proxy_case import http


@frozen
class Response:
    code: int
    headers: dict[str, str]
    body: bytes


class SiteTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.frontends = Frontends(self.clock)
        self.registry = CollectorRegistry()
        self.site = bodiless_site(
            Balancer(self.frontends, self.registry), self.clock, ConnectionTable(100)
        )
        self.site.startFactory()
        self.addCleanup(self.site.stopFactory)

    def connect(self) -> tuple[StringTransport, object]:
        transport = StringTransport()
        protocol = self.site.buildProtocol(IPv4Address("TCP", "127.0.0.1", 50000))
        assert protocol is not None
        protocol.makeConnection(transport)
        self.addCleanup(self.clock.advance, 10 * IDLE_S)
        return transport, protocol

    def ask(self, raw: bytes) -> Response:
        transport, protocol = self.connect()
        protocol.dataReceived(raw)  # type: ignore[attr-defined]
        head, _, body = transport.value().partition(b"\r\n\r\n")
        status, _, headers = head.partition(b"\r\n")
        parsed = BytesParser(policy=HTTP).parsebytes(headers + b"\r\n\r\n")
        found = {name.lower(): str(value) for name, value in parsed.items()}
        return Response(int(status.split()[1]), found, body)

    def get(self, path: bytes = b"/", host: bytes = b"localhost:8080") -> Response:
        return self.ask(b"GET " + path + b" HTTP/1.1\r\nHost: " + host + b"\r\n\r\n")

    def test_redirects_in_turn(self) -> None:
        """Each request goes to the next frontend by 307, with its path and query, and is not cached."""
        self.frontends.update([http(1), http(2)])
        answers = [self.get(b"/files?dir=%2Fa") for _ in range(3)]
        self.assertEqual([answer.code for answer in answers], [307] * 3)
        self.assertEqual(
            [answer.headers["location"] for answer in answers],
            [f"http://localhost:{port}/files?dir=%2Fa" for port in (8081, 8082, 8081)],
        )
        self.assertEqual(answers[0].headers["cache-control"], "no-store")

    def test_redirect_with_body(self) -> None:
        """The balancer discards the body. With status 307, the client sends it again to the frontend."""
        self.frontends.update([http(1)])
        answer = self.ask(
            b"POST /login HTTP/1.1\r\nHost: localhost\r\nContent-Length: 300000\r\n"
            b"Content-Type: application/x-www-form-urlencoded\r\n\r\n" + b"x" * 300000
        )
        self.assertEqual(answer.code, 307)
        chunked = self.ask(
            b"PUT /f HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n"
            b"5\r\nhello\r\n0\r\n\r\n"
        )
        self.assertEqual(chunked.code, 307)
        head = self.ask(b"HEAD / HTTP/1.1\r\nHost: localhost\r\n\r\n")
        self.assertEqual((head.code, head.body), (307, b""))

    def test_waiting_page(self) -> None:
        """Without a frontend: 503 with a page that tries again, and Retry-After."""
        answer = self.get(b"/mail")
        self.assertEqual(answer.code, 503)
        self.assertEqual(answer.headers["retry-after"], str(RETRY_AFTER_S))
        self.assertEqual(answer.headers["cache-control"], "no-store")
        self.assertTrue(answer.headers["content-type"].startswith("text/html"))
        page = answer.body.decode()
        self.assertIn(f'<meta http-equiv="refresh" content="{RETRY_AFTER_S}">', page)
        self.assertIn("No web server has started yet", page)

    def test_waiting_page_has_the_language_of_the_browser(self) -> None:
        request = b"GET %b HTTP/1.1\r\nHost: localhost\r\nAccept-Language: en-XB\r\n\r\n"
        page = self.ask(request % b"/").body.decode()
        for text in ('lang="en-XB" dir="rtl"', "<h1>⟦", "⟦No web server", "⟦This page reloads"):
            self.assertIn(text, page)
        self.assertNotIn("⟦", self.ask(request % b"/api/v1/users").body.decode())

    def test_api_gets_its_own_form_of_errors(self) -> None:
        answer = self.get(b"/api/v1/users")
        self.assertEqual((answer.code, answer.headers["content-type"]), (503, "application/json"))
        error = {"code": "unavailable", "message": "No web server has started yet."}
        self.assertEqual(json.loads(answer.body), {"error": error})

    def test_waiting_page_says_why(self) -> None:
        """The waiting page distinguishes dead frontends from disabled ones."""
        self.frontends.update([http(1, "dead"), http(2, enabled=False)])
        self.assertIn(b"No web server is running", self.get().body)
        self.frontends.update([http(1, enabled=False)])
        self.assertIn(b"has disabled all web servers", self.get().body)

    def test_apps_and_probes_reach_the_last_frontend_after_it_was_disabled(self) -> None:
        self.frontends.update([http(1, enabled=False)])
        head = b"GET /dav/ HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer token\r\n\r\n"
        self.assertEqual(self.ask(head).code, 307)
        self.assertEqual(self.get(b"/healthz?store").code, 200)
        self.assertEqual(self.get().code, 503)

    def test_invalid_hosts(self) -> None:
        """The response is 400 (RFC 9112, 3.2) and does not repeat the host."""
        self.frontends.update([http(1)])
        for host in (
            b"<script>alert(1)</script>",
            b"",
            b"a b",
            b"user@host",
            b"host/path",
            b"host:port",
            b"x" * 300,
        ):
            response = self.get(host=host)
            self.assertEqual(response.code, 400, host)
            self.assertNotIn(b"script", response.body)
        missing = self.ask(b"GET / HTTP/1.1\r\n\r\n")
        self.assertEqual(missing.code, 400)
        twice = self.ask(b"GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n")
        self.assertEqual(twice.code, 400)
        self.assertEqual(self.ask(b"GET / HTTP/1.0\r\n\r\n").code, 307)

    def location(self, target: bytes = b"/", host: bytes = b"cloud.example") -> str:
        return self.get(target, host).headers.get("location", "")

    def test_location(self) -> None:
        """Location has the frontend's advertised address and the unchanged target. Host is ignored."""
        self.frontends.update([msgspec.structs.replace(http(1), host="web1.example.org")])
        for host in (b"evil.example", b"localhost", b"127.0.0.1"):
            self.assertEqual(self.location(b"/x", host), "http://web1.example.org:8081/x")
        for target in (b"/", b"/a/../b?x=%2F&y=1;2", b"//evil.example/x"):
            self.assertEqual(
                self.location(target), "http://web1.example.org:8081" + target.decode()
            )
        for target, path in (
            (b"http://evil.example/a?b", "/a?b"),
            (b"http://evil.example", "/"),
            (b"HTTP://evil.example?b", "/?b"),
        ):
            self.assertEqual(self.location(target), "http://web1.example.org:8081" + path)
        self.frontends.update([msgspec.structs.replace(http(1), host="2001:db8::1")])
        self.assertEqual(self.location(), "http://[2001:db8::1]:8081/")

    def test_localhost(self) -> None:
        """Browsers that use `localhost` stay there, because they do not share its cookies with 127.0.0.1."""
        self.frontends.update([http(1)])
        self.assertEqual(self.location(host=b"LocalHost:8080"), "http://localhost:8081/")
        self.assertEqual(self.location(host=b"127.0.0.1:8080"), "http://127.0.0.1:8081/")

    def test_invalid_targets(self) -> None:
        self.frontends.update([http(1)])
        self.assertEqual(self.get(b"ftp://evil.example/").code, 400)
        for target in (b"", b"*", b"evil.example:80", b"/\xc3\xa9", b"/a\tb", b"/a\x00"):
            with self.assertRaises(BadRequest, msg=target):
                origin_form(target)

    @given(st.binary(max_size=40), st.binary(max_size=40))
    def test_only_to_frontends(self, host: bytes, target: bytes) -> None:
        """No request can make the balancer redirect anywhere else."""
        self.frontends.update([http(1)])
        head = Head(b"GET", b"/", b"HTTP/1.1", {b"Host": [host]})
        try:
            url = url_at(http(1), requested_host(head), origin_form(b"/" + target))
        except BadRequest:
            return
        parts = urlsplit(url.decode("ascii"))
        self.assertIn(parts.netloc, ("127.0.0.1:8081", "localhost:8081"))
        self.assertEqual(parts.scheme, "http")

    def test_health(self) -> None:
        """`/healthz` says that the balancer works, with frontends or without."""
        answer = self.get(b"/healthz")
        self.assertEqual((answer.code, answer.body), (200, b"ok\n"))

    def test_counted(self) -> None:
        """The counters tell redirects, refusals and health checks apart."""
        self.get()
        self.frontends.update([http(1), http(2)])
        self.get()
        self.get(b"/healthz")
        self.get(host=b"a b")

        def value(outcome: str) -> float | None:
            return self.registry.get_sample_value(
                "penncloud_lb_answers_total", {"outcome": outcome}
            )

        outcomes = ("unavailable", "redirect", "health", "bad_request")
        self.assertEqual([value(outcome) for outcome in outcomes], [1, 1, 1, 1])
        self.assertEqual(self.registry.get_sample_value("penncloud_lb_frontends"), 2)

    def test_start_of_a_cloud_is_no_error(self) -> None:
        self.ask(b"GET / HTTP/1.1\r\nHost: localhost\r\nUser-Agent: penncloud-probe\r\n\r\n")
        count = self.registry.get_sample_value
        self.assertIsNone(count("penncloud_lb_answers_total", {"outcome": "unavailable"}))
        self.assertEqual(count("penncloud_lb_answers_total", {"outcome": "health"}), 1)

    def test_incomplete_request(self) -> None:
        """The connection of a client that never finishes its request is closed."""
        transport, protocol = self.connect()
        protocol.dataReceived(b"GET / HT")  # type: ignore[attr-defined]
        self.assertFalse(transport.disconnecting)
        self.clock.pump([1] * (IDLE_S + 1))
        self.assertTrue(transport.disconnecting)
