from __future__ import annotations

from twisted.trial.unittest import SynchronousTestCase
from twisted.web.http_headers import Headers

from penncloud.lb.headers import (
    Client,
    TrustedProxies,
    mark_relayed,
    request_headers,
    response_headers,
)
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.http.http_head import Head
from penncloud.platform.http.public_address import RELAY_HEADER, RELAYED


class HeaderTests(SynchronousTestCase):
    def forwarded(self, trusted: tuple[str, ...] = (), **given: str) -> dict[str, list[str]]:
        headers = Headers({name.replace("_", "-"): [value] for name, value in given.items()})
        sent = request_headers(
            dict(headers.getAllRawHeaders()),
            Client("10.0.0.9", True),
            TrustedProxies(trusted),
            "r1",
            "token",
        )
        by_name: dict[str, list[str]] = {}
        for name, value in sent:
            by_name.setdefault(name.decode().lower(), []).append(value.decode())
        return by_name

    def test_proxies_that_write_ipv4_as_ipv6(self) -> None:
        trusted = TrustedProxies(("[::1]", "10.0.0.0/8"))
        self.assertEqual(trusted.client("::1", ["[2001:DB8::1]", "::ffff:10.0.0.1"]), "2001:db8::1")

    def test_addresses_with_ports_and_quotation_marks(self) -> None:
        for field, client in (
            ("192.0.2.1:4711", "192.0.2.1"),
            ("1.2.3.4, 192.0.2.1:4711,, 10.0.0.1:80,", "192.0.2.1"),
            ("192.0.2.1 10.0.0.1", "192.0.2.1"),
            ("::ffff:192.0.2.1:4711", "192.0.2.1"),
            ('"[2001:DB8::1]:4711"', "2001:db8::1"),
            ("2001:db8::1:4711", "2001:db8::1:4711"),
            ("2001:db8:1:2:3:4:5:6:54711", "2001:db8:1:2:3:4:5:6"),
            ("[fe80::1%any\x1btext]:4711", "fe80::1"),
            ("1.2.3.4, unknown", "10.0.0.9"),
            ("1.2.3.4, 192.0.2.1:x", "10.0.0.9"),
        ):
            sent = self.forwarded(("10.0.0.0/8",), x_forwarded_for=field)
            self.assertEqual(sent["x-forwarded-for"], [client], field)

    def test_each_field_can_tell_that_a_request_is_relayed(self) -> None:
        for name, value in (
            (b"X-Forwarded-For", b"127.0.0.1:4711, [::1]:80"),
            (b"X-Real-Ip", b"192.0.2.1:4711"),
            (b"Forwarded", b"for=_hidden"),
            (b"Via", b"1.1 proxy"),
        ):
            head = Head(b"GET", b"/", b"HTTP/1.1", {name: [value]})
            mark_relayed(head, Client("127.0.0.1", False), TrustedProxies())
            self.assertIn(RELAYED, head.fields[RELAY_HEADER][0].split(), value)

    def test_hop_by_hop(self) -> None:
        """Hop-by-hop headers and those named by `Connection` are removed, except cookies."""
        sent = self.forwarded(
            connection="close, x-private, cookie",
            x_private="1",
            cookie="s=1",
            upgrade="websocket",
            te="trailers",
            accept="*/*",
        )
        for name in ("connection", "x-private", "upgrade", "te"):
            self.assertNotIn(name, sent)
        self.assertEqual((sent["cookie"], sent["accept"]), (["s=1"], ["*/*"]))
        cookies = [(b"set-cookie", b"a=1"), (b"set-cookie", b"b=2")]
        back = [(b"connection", b"X-Own"), (b"x-own", b"1"), (b"keep-alive", b"timeout=1")]
        self.assertEqual(response_headers(back + cookies), cookies)

    def test_headers_of_untrusted_clients(self) -> None:
        """Forwarding headers are used only if they come from a trusted proxy."""
        claims = {
            "host": "cloud.example",
            "x_forwarded_for": "1.2.3.4",
            "x_forwarded_proto": "http",
            "x_forwarded_host": "other.example",
            "forwarded": "for=1.2.3.4",
            "x_real_ip": "1.2.3.4",
        }
        stranger = self.forwarded((), **claims)
        self.assertEqual(stranger["x-forwarded-for"], ["10.0.0.9"])
        self.assertEqual(stranger["x-forwarded-proto"], ["https"])
        self.assertEqual(stranger["x-forwarded-host"], ["cloud.example"])
        self.assertNotIn("forwarded", stranger)
        self.assertNotIn("x-real-ip", stranger)
        proxy = self.forwarded(("10.0.0.0/24",), **claims)
        self.assertEqual(proxy["x-forwarded-for"], ["1.2.3.4"])
        self.assertEqual(proxy["x-forwarded-proto"], ["http"])
        self.assertEqual(proxy["x-forwarded-host"], ["other.example"])

    def test_client_address_behind_several_proxies(self) -> None:
        """The last address that is not a trusted proxy is the client."""
        for forwarded_for, client in (
            ("6.6.6.6, 1.2.3.4, 10.0.0.7", "1.2.3.4"),
            ("1.2.3.4, unknown, 10.0.0.7", "10.0.0.7"),
            ("", "10.0.0.9"),
        ):
            sent = self.forwarded(("10.0.0.0/24",), x_forwarded_for=forwarded_for)
            self.assertEqual(sent["x-forwarded-for"], [client])

    def test_proxy_token_is_the_frontends(self) -> None:
        """A client cannot send a token of its own."""
        sent = self.forwarded(x_penncloud_proxy_token="forged")
        self.assertEqual(sent["x-penncloud-proxy-token"], ["token"])

    def test_bad_network(self) -> None:
        with self.assertRaisesRegex(ConfigurationError, "10.0.0"):
            TrustedProxies(("10.0.0",))
