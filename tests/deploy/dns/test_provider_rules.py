"""The cloud keeps its records within the rules of each provider's API."""

from penncloud.deploy.dns.state import Connection
from penncloud.deploy.dns.zones import Change, ProviderFailed
from penncloud.platform.dns.dns_record import DnsRecord
from penncloud.services.cluster.dns_report import Provider
from tests.deploy.dns import imitations
from tests.deploy.dns.cloud import ALL, DOMAIN, HOST, CloudCase

MX = DnsRecord(DOMAIN, "MX", f"10 {HOST}.")
ODD_TEXT = r'"say \"a\"\; " "b"'


class _Rules:
    def setUp(self):
        super().setUp()
        self.connection = Connection(Provider(self.zones.name, "key"))

    def take_over(self, *ids):
        report = self.connect(self.connection, replace=ids)
        self.assertEqual([each for each in report.entries if each.state != "ok"], [])
        self.assertEqual(self.warnings(), {})

    def change(self, add=(), remove=()):
        return self.finish(self.zones.apply(DOMAIN, [Change("id", DOMAIN, add, remove, 300)]))

    def test_zone_that_was_typed_by_hand_is_taken_over(self):
        zones, aliases = self.zones, [f"autoconfig.{DOMAIN}", f"autodiscover.{DOMAIN}"]
        zones.add(HOST, "A", ALL[0])
        zones.add(DOMAIN, "MX", "5 a.other.test.", "9 a.other.test.", "9 b.other.test.")
        zones.add(DOMAIN, "TXT", ODD_TEXT, '"v=spf1 " "include:other.test -all"')
        zones.add(aliases[0], "CNAME", "other.test.")
        zones.add(aliases[1], "A", "192.0.2.9")
        self.take_over(f"MX:{DOMAIN}", f"SPF:{DOMAIN}", *(f"CNAME:{each}" for each in aliases))
        self.assertEqual(zones.values(HOST, "A"), dict.fromkeys(ALL, max(30, zones.min_ttl_s)))
        self.assertEqual(zones.values(DOMAIN, "MX"), {MX.value: 300})
        spf = '"v=spf1 mx ip4:10.0.0.1 ip4:10.0.0.2 ip4:10.0.0.3 -all"'
        self.assertEqual(zones.values(DOMAIN, "TXT"), {ODD_TEXT: 3600, spf: 3600})
        writes = zones.writes
        self.cut_off(self.machines[2])
        self.wait(20)
        self.assertEqual((list(zones.values(HOST, "A")), zones.writes), (ALL[:2], writes + 1))

    def test_records_on_later_pages_are_found(self):
        for number in range(500):
            self.zones.add(f"host-{number}.{DOMAIN}", "A", "192.0.2.9")
        self.zones.add(DOMAIN, "TXT", ODD_TEXT)
        found = self.finish(self.zones.read(DOMAIN, [DOMAIN]))
        self.assertEqual(found, {DnsRecord(DOMAIN, "TXT", 'say "a"; b'): 3600})

    def test_removal_leaves_the_ttl_of_other_texts(self):
        self.zones.add(DOMAIN, "TXT", ODD_TEXT, '"ours"')
        self.change(remove=[DnsRecord(DOMAIN, "TXT", "ours")])
        self.assertEqual(self.zones.values(DOMAIN, "TXT"), {ODD_TEXT: 3600})

    def test_two_changes_of_one_set_both_count(self):
        changes = [Change(x, DOMAIN, (DnsRecord(DOMAIN, "TXT", x),), (), 300) for x in "ab"]
        self.finish(self.zones.apply(DOMAIN, changes))
        self.assertEqual(list(self.zones.values(DOMAIN, "TXT")), ['"a"', '"b"'])


class _RelativeNames(_Rules):
    def test_names_without_a_final_dot_are_within_the_zone(self):
        self.zones.add(DOMAIN, "MX", "10 cloud", "20 @", f"30 {HOST}")
        self.zones.add(f"{HOST}.{DOMAIN}", "A", ALL[0])
        found = [each.value for each in self.finish(self.zones.read(DOMAIN, [DOMAIN, HOST]))]
        self.assertEqual(found, [MX.value, f"20 {DOMAIN}.", f"30 {HOST}.{DOMAIN}."])
        self.change(remove=[MX])
        self.assertEqual(list(self.zones.values(DOMAIN, "MX")), ["20 @", f"30 {HOST}"])


class _OptionalTtl(_RelativeNames):
    def test_records_without_a_ttl_have_that_of_the_zone(self):
        self.zones.add(HOST, "A", *ALL, ttl=None)
        self.zones.add(DOMAIN, "MX", "5 other.test.", ttl=None)
        self.zones.add(DOMAIN, "TXT", ODD_TEXT, ttl=None, comment="keep")
        before = dict(self.zones.sets[DOMAIN, "TXT"][0])
        self.take_over(f"MX:{DOMAIN}")
        self.assertEqual(self.zones.values(HOST, "A"), dict.fromkeys(ALL, 60))
        self.assertEqual(self.zones.sets[DOMAIN, "TXT"][0], before)


class HetznerTests(_OptionalTtl, CloudCase):
    new_zones = imitations.Hetzner

    def test_failed_action_is_a_refusal_with_its_reason(self):
        self.zones.action_error = {"code": "action_failed", "message": "no room"}
        self.assertEqual(self.change([MX]), {"id": "no room"})

    def test_protection_stops_one_change_and_a_busy_zone_is_tried_again(self):
        self.zones.refusal = imitations.Refusal(423, "protected")
        self.assertIn("protected", self.change([MX])["id"])
        for each in ((423, "locked"), (409, "conflict")):
            self.zones.refusal = imitations.Refusal(*each)
            self.assertRaises(ProviderFailed, self.change, [MX])


class GandiTests(_RelativeNames, CloudCase):
    new_zones = imitations.Gandi


class GoogleTests(_Rules, CloudCase):
    new_zones = imitations.Google

    def test_set_with_a_routing_policy_is_foreign(self):
        self.zones.add(HOST, "A", "", instead={"routingPolicy": {"wrr": {}}})
        self.connect(self.connection)
        self.assertIn(f"A:{HOST}", self.warnings()["foreign"])
        self.take_over(f"A:{HOST}")


class CloudflareTests(_Rules, CloudCase):
    new_zones = imitations.Cloudflare

    def test_proxied_mail_host_is_a_warning_until_the_proxy_is_off(self):
        self.zones.add(HOST, "A", *ALL, ttl=1, proxied=True)
        self.zones.add(DOMAIN, "MX", "5 other.test.")
        self.assertIn("DNS only", self.finish(self.admin.preview(self.connection)).notes[0])
        report = self.connect(self.connection, replace=[f"MX:{DOMAIN}"])
        self.assertFalse(report.has_failed)
        self.assertEqual([x.id for x in report.entries if x.state != "ok"], [f"A:{HOST}"])
        self.assertRegex(self.warnings()["notes"], f"{HOST} through Cloudflare's proxy.*DNS only")
        for each in self.zones.sets[HOST, "A"]:
            each["proxied"] = False
        self.take_over()

    def test_proxy_behind_an_alias_of_the_mail_host_is_noticed(self):
        self.configure(f"cluster.acme_names={HOST},www.{DOMAIN}", f"smtp.hostname={HOST}")
        self.zones.add(HOST, "CNAME", f"www.{DOMAIN}.")
        self.zones.add(f"www.{DOMAIN}", "A", *ALL, ttl=1, proxied=True)
        self.assertIn(f"www.{DOMAIN}", self.finish(self.admin.preview(self.connection)).notes[0])

    def test_names_for_the_web_keep_their_proxy(self):
        self.configure(f"cluster.acme_names={HOST},www.{DOMAIN}", f"smtp.hostname={HOST}")
        self.zones.add(f"www.{DOMAIN}", "A", ALL[0], ttl=1, proxied=True)
        self.zones.add(f"autoconfig.{DOMAIN}", "CNAME", f"{HOST}.", ttl=1, proxied=True)
        self.take_over()
        self.assertEqual([x["proxied"] for x in self.zones.sets[f"www.{DOMAIN}", "A"]], [True] * 3)

    def test_proxy_of_a_replaced_website_ends(self):
        self.zones.add(HOST, "A", "192.0.2.9", ttl=1, proxied=True)
        preview = self.admin.preview(self.connection, replace=[f"A:{HOST}"])
        self.assertEqual(self.finish(preview).notes, [])
        self.take_over(f"A:{HOST}")
