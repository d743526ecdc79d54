"""Which relays a browser is told about."""

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.calls.relay_reports import RelayReport
from penncloud.services.calls.relays import MAX_MACHINES, relay_urls

MACHINES = [RelayReport(f"10.0.0.{number}", 3478) for number in range(1, 6)]


def hosts(urls):
    return [each[len("turn:") : each.rindex(":")] for each in urls if each.endswith("udp")]


class UrlTests(SynchronousTestCase):
    def test_one_machine_needs_only_the_name_that_the_browser_uses(self):
        self.assertEqual(
            relay_urls([RelayReport("127.0.0.1", 3478, True)], "2001:db8::1", [], "room", 8443),
            [
                "stun:[2001:db8::1]:3478",
                "turn:[2001:db8::1]:3478?transport=udp",
                "turn:[2001:db8::1]:3478?transport=tcp",
                "turns:[2001:db8::1]:8443?transport=tcp",
            ],
        )

    def test_round_robin_dns_gives_the_public_addresses(self):
        public = ["203.0.113.1", "203.0.113.2"]
        urls = relay_urls(MACHINES[:2], "cloud.test", [*public, "2001:db8::1"], "room", 443)
        self.assertCountEqual(hosts(urls), ["cloud.test", *public])

    def test_browsers_at_different_machines_share_some(self):
        first, second = (
            hosts(relay_urls(MACHINES, x.host, [x.host], "room", 443)) for x in MACHINES[:2]
        )
        self.assertEqual(len(set(first) & set(second)), MAX_MACHINES)
        self.assertLessEqual(len(first), MAX_MACHINES + 1)
