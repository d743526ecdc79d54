from __future__ import annotations

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.addresses import (
    internal_host,
    is_loopback,
    normal_host,
    require_loopback,
    url_host,
)
from penncloud.platform.connections.connection_table import client_key
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.http.request_url import request_url
from penncloud.web.core.security import HostNames, host_name


class SpellingTests(SynchronousTestCase):
    def test_an_address_has_one_spelling(self) -> None:
        for text in ("2001:DB8::A", " [2001:db8::a]", "2001:0db8:0:0:0:0:0:000a"):
            self.assertEqual(normal_host(text), "2001:db8::a")
        self.assertEqual(normal_host("::FFFF:c000:201"), "192.0.2.1")
        for text in ("Cloud.example.org", "a:b", "", "[]"):
            self.assertEqual(normal_host(text), text)

    def test_brackets_are_added_once(self) -> None:
        self.assertEqual([url_host(x) for x in ("::1", "[::1]", "a")], ["[::1]", "[::1]", "a"])

    def test_host_header_matches_any_spelling(self) -> None:
        self.assertIn(host_name(b"[2001:db8:0::A]:443"), HostNames(["2001:0DB8::a"]))

    def test_url_for_treq(self) -> None:
        for host, sent in (("[2001:db8::a]:81", "[2001:db8::a]:81"), ("ä.test", "xn--4ca.test")):
            url = request_url(f"http://{host}/ä%2F?a=b").to_uri().to_text()
            self.assertEqual(url, f"http://{sent}/%C3%A4%2F?a=b")

    def test_clients_behind_a_translator_count_separately(self) -> None:
        self.assertEqual(client_key("64:ff9b::c000:201"), "192.0.2.1")

    def test_servers_that_use_ipv4_among_themselves_are_closed_for_ipv6(self) -> None:
        hosts = [internal_host("::", x) for x in ("10.0.0.1", "fd00::1", "a.test", "127.0.0.1")]
        self.assertEqual(hosts, ["0.0.0.0", "::", "::", "127.0.0.1"])


class LoopbackTests(SynchronousTestCase):
    def test_is_loopback(self) -> None:
        for host in ("localhost", "127.0.0.1", "127.3.2.1", "::1", "[::1]", "::ffff:127.0.0.1"):
            self.assertTrue(is_loopback(host), host)
        for host in ("0.0.0.0", "10.0.0.1", "::", "db.example", "localhost.example", ""):
            self.assertFalse(is_loopback(host), host)

    def test_require_loopback(self) -> None:
        require_loopback("127.0.0.1", "localhost")
        with self.assertRaisesRegex(ConfigurationError, r"tls_dir: db\.example is not"):
            require_loopback("127.0.0.1", "db.example")
