"""The limit of SPF for terms that find nothing."""

from __future__ import annotations

from twisted.trial.unittest import TestCase

from penncloud.platform.dns.lookups import DnsClient
from penncloud.services.mail.authentication.spf import check_sender
from tests.services.dns_zone import Zone

HOSTS = [f"mx{number}.x.org" for number in range(5)]


class VoidLookupTests(TestCase):
    async def check(self, terms, client="2001:db8::1"):
        zone = Zone(
            {
                "x.org": [{"TXT": f"v=spf1 {terms} -all"}, *({"MX": (1, each)} for each in HOSTS)],
                **{each: [{"A": "192.0.2.1"}] for each in HOSTS},
                "9.2.0.192.in-addr.arpa": [{"PTR": f"{each}.gone.org"} for each in "abc"],
            }
        )
        return await check_sender(DnsClient(zone), client, "ann@x.org", "mail.x.org")

    async def test_mail_servers_without_ipv6_count_once(self):
        self.assertEqual(await self.check("a mx ip6:2001:db8::/32"), "pass")
        self.assertEqual(await self.check("a mx"), "fail")

    async def test_names_of_the_client_without_addresses_do_not_count(self):
        self.assertEqual(await self.check("ptr ip4:192.0.2.9", "192.0.2.9"), "pass")

    async def test_third_term_that_finds_nothing_is_an_error(self):
        for term in ("a:gone.org", "mx", "mx:gone.org", "exists:gone.org", "ptr"):
            self.assertEqual(await self.check(f"a mx {term} +all"), "permerror", term)
