"""The providers, with real servers where there are any."""

import io
import json
from pathlib import Path
from unittest.mock import patch
from urllib.parse import urlsplit

import dns.message
import requests
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace
from twisted.internet import reactor
from twisted.internet.protocol import Factory
from twisted.protocols.basic import Int16StringReceiver
from twisted.trial.unittest import SynchronousTestCase, TestCase

from penncloud.cli.running.dns import read_provider
from penncloud.deploy.dns.lexicon import LexiconZones
from penncloud.deploy.dns.lexicon_child import Request, answer
from penncloud.deploy.dns.rfc2136 import Rfc2136Zones, parse_key
from penncloud.deploy.dns.zones import Change, ProviderFailed
from penncloud.platform.dns.dns_record import DnsRecord
from penncloud.platform.errors import ConfigurationError
from penncloud.services.cluster.dns_report import Provider
from tests.deploy.dns.imitations import google_options
from tests.deploy.dns.servers import Bind, PowerDns, Route53, tsig_key
from tests.tiers import second_tier

PHASE = "servers"

ZONE = "example.test"
FIRST, SECOND, SIXTH = (
    DnsRecord.of_address(f"cloud.{ZONE}", each)
    for each in ("192.0.2.1", "192.0.2.2", "2001:db8::1")
)
MX = DnsRecord(ZONE, "MX", f"10 cloud.{ZONE}.")
SPF = DnsRecord(ZONE, "TXT", "v=spf1 mx -all")
UNRELATED = DnsRecord(ZONE, "TXT", "verification=" + "x" * 300)
KEY = DnsRecord(f"a._domainkey.{ZONE}", "TXT", "v=DKIM1; p=" + "A" * 400)
SERVICE = DnsRecord(f"_imaps._tcp.{ZONE}", "SRV", f"0 1 993 cloud.{ZONE}.")
ALIAS = DnsRecord(f"autoconfig.{ZONE}", "CNAME", "cloud.other.test.")
BEFORE_ALIAS = DnsRecord(ALIAS.name, "A", "192.0.2.9")


def change(add=(), remove=(), ttl_s=300):
    name = (*add, *remove)[0].name
    return Change(name, name, tuple(add), tuple(remove), ttl_s)


def zones_of(provider):
    if provider.name == "rfc2136":
        return Rfc2136Zones(reactor, provider.server, provider.key)
    return LexiconZones(reactor, provider)


@second_tier
class RealServerTests(TestCase):
    async def check_changes(self, server):
        zones = zones_of(server.provider)
        self.assertEqual(await zones.find_zone(FIRST.name), ZONE)
        self.assertEqual(await zones.find_zone("unknown.test"), "")
        groups = [FIRST, SECOND, SIXTH], [MX], [SPF], [UNRELATED], [KEY], [SERVICE], [BEFORE_ALIAS]
        self.assertEqual(await zones.apply(ZONE, [change(each) for each in groups]), {})
        changes = [
            change([FIRST], [SECOND, SIXTH], 30),
            change([], [SPF], 60),
            change([ALIAS], [BEFORE_ALIAS]),
        ]
        self.assertEqual(await zones.apply(ZONE, changes), {})
        self.assertEqual(
            await zones.read(ZONE, [each[0].name for each in groups]),
            {FIRST: 30} | dict.fromkeys([MX, UNRELATED, KEY, SERVICE, ALIAS], 300),
        )

    async def check_failures(self, server, wrong_key):
        with self.assertRaisesRegex(ProviderFailed, "not accept"):
            await zones_of(replace(server.provider, key=wrong_key)).find_zone(ZONE)
        server.stop()
        with self.assertRaisesRegex(ProviderFailed, "does not answer|cannot connect"):
            await zones_of(server.provider).read(ZONE, [ZONE])

    async def test_server_without_keys_is_recognized(self):
        class Resolver(Int16StringReceiver):
            def stringReceived(self, data):
                question = dns.message.from_wire(data, question_only=True)
                self.sendString(dns.message.make_response(question).to_wire())

        port = reactor.listenTCP(0, Factory.forProtocol(Resolver), interface="127.0.0.1")
        self.addCleanup(port.stopListening)
        provider = Provider("rfc2136", tsig_key(), f"127.0.0.1:{port.getHost().port}")
        with self.assertRaisesRegex(ProviderFailed, "primary name server"):
            await zones_of(provider).find_zone(ZONE)

    async def test_bind(self):
        server = Bind(self)
        await self.check_changes(server)
        self.assertEqual(await zones_of(server.provider).find_zone(ALIAS.name), ZONE)
        await self.check_failures(server, tsig_key())

    async def test_powerdns(self):
        server = PowerDns(self)
        await self.check_changes(server)
        self.assertEqual(server.lookup(KEY.name, "TXT"), [KEY.zone_value])
        await self.check_failures(server, "wrong")

    async def test_alias_of_powerdns_is_listed(self):
        zones, alias = (
            zones_of(PowerDns(self).provider),
            DnsRecord(ZONE, "ALIAS", "web.other.test."),
        )
        await zones.apply(ZONE, [change([alias])])
        self.assertEqual(await zones.read(ZONE, [ZONE]), {alias: 300})

    async def test_server_as_other_programs_write_it(self):
        server = Bind(self)
        for text in (f"127.0.0.1{each}{server.port}" for each in "#@ "):
            self.assertEqual(
                await zones_of(replace(server.provider, server=text)).find_zone(ZONE), ZONE
            )
        with self.assertRaisesRegex(ConfigurationError, "^'tcp://127.0.0.1:1' is not"):
            zones_of(replace(server.provider, server="tcp://127.0.0.1:1"))

    async def test_route53(self):
        server = Route53(self)
        await self.check_changes(server)
        server.add_weighted(FIRST.name, "AAAA", SIXTH.value)
        refused = await zones_of(server.provider).apply(ZONE, [change([SIXTH])])
        self.assertIn("routing policy", refused[FIRST.name])

    async def test_wildcards_are_not_records_of_a_name(self):
        server = Bind(self, "* CNAME web.unknown.test.\ncloud A 192.0.2.1\n*.cloud A 192.0.2.7")
        found = await zones_of(server.provider).read(ZONE, [FIRST.name, ALIAS.name, KEY.name])
        self.assertEqual(found, {FIRST: 3600})

    async def test_delegated_name_is_recognized(self):
        zones = zones_of(Bind(self, "_domainkey NS ns").provider)
        self.assertEqual([each.type for each in await zones.read(ZONE, [KEY.name])], ["NS"])

    async def test_name_is_changed_in_its_own_zone_on_the_same_server(self):
        server = Bind(self, "_domainkey NS ns", zones={f"_domainkey.{ZONE}": "*.a TXT other"})
        zones = zones_of(server.provider)
        self.assertEqual(await zones.apply(ZONE, [change([KEY])]), {})
        self.assertEqual(await zones.read(ZONE, [KEY.name]), {KEY: 300})

    async def test_refusal_stops_only_its_change(self):
        server = Bind(self, '@ TXT "v=spf1 " "mx -all"', types="TXT")
        refused = await zones_of(server.provider).apply(ZONE, [change([FIRST]), change([], [SPF])])
        self.assertEqual(refused, {FIRST.name: f"{server.provider.server} answers REFUSED"})
        self.assertEqual(server.lookup(ZONE, "TXT"), [])


class KeyTests(SynchronousTestCase):
    def test_comments_and_order(self):
        key = parse_key(
            '# key "old"\r\nkey k. { /* x */ secret "ab//";\r\n algorithm HMAC-SHA512; };'
        )
        self.assertEqual(
            (str(key.name), key.secret, str(key.algorithm)), ("k.", b"i\xbf\xff", "hmac-sha512.")
        )

    def test_files_from_windows_and_from_word_processors(self):
        path, key = Path(self.mktemp()), tsig_key()
        for encoding in ("utf-16", "utf-8-sig", "cp1252"):
            path.write_text(f"# Schlüssel\n{key}", encoding, newline="\r\n")
            self.assertEqual(parse_key(read_provider("rfc2136", "", str(path)).key), parse_key(key))
        with self.assertRaisesRegex(ConfigurationError, "curly quote"):
            parse_key(key.replace('"', "”"))

    @settings(derandomize=True, deadline=None, database=None)
    @given(st.text(), st.text())
    def test_any_text_is_a_key_or_refused(self, name, secret):
        try:
            parse_key(f'key "{name}" {{ algorithm hmac-sha256; secret "{secret}"; }};')
        except ConfigurationError as error:
            self.assertIn("tsig-keygen", str(error))

    def test_incomplete_accounts_are_refused(self):
        for provider in (
            Provider("route53", "aws_access_key_id=x"),
            Provider("google", "file::key.json"),
            Provider("cloudflare", "two\nlines"),
            Provider("powerdns", "key", "powerdns.socket"),
        ):
            self.assertRaises(ConfigurationError, LexiconZones, None, provider)


class _MadeUpCase(SynchronousTestCase):
    """The library has fixed addresses, so its transport is replaced. `sent` has the changes."""

    def call(self, request, body_for, status=200):
        self.sent = []

        def send(_, request, **__):
            path = urlsplit(request.url).path
            if request.method != "GET" and not path.endswith("/token"):
                self.sent.append(
                    (request.method, path.rpartition("/")[2], json.loads(request.body))
                )
            response = requests.Response()
            response.status_code, response.headers["Retry-After"] = status, "120"
            response.raw = io.BytesIO(json.dumps(body_for(path)).encode())
            return response

        with patch("requests.Session.send", send):
            return answer(request)


class UnrelatedTextTests(_MadeUpCase):
    """SPF is added beside a text that consists of several strings."""

    def add_spf(self, provider, body_for, **options):
        request = Request(provider, options, zone=ZONE, names=[ZONE], changes=[change([SPF])])
        found = self.call(request, body_for)
        self.assertEqual((found.error, found.refused, found.records), ("", {}, [(UNRELATED, 300)]))
        [(_, _, body)] = self.sent
        return body

    def test_gandi(self):
        found = {
            "rrset_name": "@",
            "rrset_type": "TXT",
            "rrset_ttl": 300,
            "rrset_values": [UNRELATED.zone_value],
        }
        body = self.add_spf(
            "gandi",
            lambda path: [found] if path.endswith("/records") else found,
            auth_token="t0ken",
            api_protocol="rest",
        )
        self.assertEqual(body["rrset_values"], [UNRELATED.zone_value, SPF.zone_value])

    def test_hetzner(self):
        found = {
            "name": "@",
            "type": "TXT",
            "ttl": 300,
            "records": [{"value": UNRELATED.zone_value}],
        }
        answers = {
            "zone": {"id": 1},
            "rrsets": [found],
            "meta": {"pagination": {"page": 1, "last_page": 1}},
            "action": {"status": "success"},
        }
        body = self.add_spf("hetzner", lambda _: answers, auth_token="t0ken")
        self.assertEqual(body, {"ttl": 300, "records": [{"value": SPF.zone_value}]})

    def test_google(self):
        found = {"name": f"{ZONE}.", "type": "TXT", "ttl": 300, "rrdatas": [UNRELATED.zone_value]}
        answers = {
            "access_token": "t0ken",
            "managedZones": [{"id": 1, "dnsName": f"{ZONE}."}],
            "rrsets": [found],
        }
        body = self.add_spf("google", lambda _: answers, **google_options())
        self.assertEqual(body["additions"][0]["rrdatas"], [UNRELATED.zone_value, SPF.zone_value])

    def test_google_key_that_may_not_list_zones_names_the_permission(self):
        request = Request("google", google_options(), find=ZONE)
        error = self.call(request, lambda _: {"error": {"message": "Forbidden"}}, 403).error
        self.assertIn("dns.managedZones.list", error)
        self.assertIn("Forbidden", error)

    def test_token_for_the_closed_api_of_hetzner_is_refused(self):
        zones = LexiconZones(None, Provider("hetzner", "t" * 32))
        failure = self.failureResultOf(zones.find_zone(ZONE), ProviderFailed)
        self.assertRegex(failure.getErrorMessage(), "shut down.*Hetzner Console")


class CloudflareTests(_MadeUpCase):
    def ask(self, listed=(), status=200, **fields):
        def body_for(path):
            result = [{"name": ZONE, "id": "z"}] if path.endswith("/zones") else listed
            return {"success": True, "result": result, "result_info": {"page": 1, "total_pages": 1}}

        request = Request("cloudflare", {"auth_token": "t0ken"}, zone=ZONE, **fields)
        return self.call(request, body_for, status)

    def test_records_without_priorities_are_recognized(self):
        contents = {
            MX: MX.target,
            SERVICE: f"1 993 {MX.target}",
            KEY: KEY.zone_value,
            SPF: SPF.value,
        }
        listed = [
            {"id": "1", "name": each.name, "type": each.type, "content": content, "ttl": 1}
            for each, content in contents.items()
        ]
        found = self.ask(listed, names=[each.name for each in contents]).records
        self.assertEqual([each.key for each, _ in found], [each.key for each in contents])

    def test_adds_before_it_removes(self):
        listed = [{"id": "old", "name": ZONE, "type": "MX", "content": "mx.other.test", "ttl": 1}]
        self.ask(listed, changes=[change([MX], [DnsRecord(ZONE, "MX", "mx.other.test")])])
        body = {
            "type": "MX",
            "name": ZONE,
            "content": MX.target,
            "ttl": 300,
            "priority": 10,
        }
        self.assertEqual(self.sent, [("POST", "dns_records", body), ("DELETE", "old", {})])

    def test_automatic_ttl_is_five_minutes_and_is_shortened_after_a_removal(self):
        listed = [
            {"id": each.value, "name": each.name, "type": "A", "content": each.value, "ttl": 1}
            for each in (FIRST, SECOND)
        ]
        found = self.ask(listed, names=[FIRST.name], changes=[change([FIRST], [SECOND], 60)])
        self.assertEqual(found.records, [(FIRST, 300), (SECOND, 300)])
        self.assertEqual(
            self.sent, [("DELETE", SECOND.value, {}), ("PATCH", FIRST.value, {"ttl": 60})]
        )

    def test_delegated_name_is_recognized(self):
        kinds = {ZONE: "NS", f"_domainkey.{ZONE}": "NS", KEY.name: "TXT"}
        listed = [
            {"id": "1", "name": name, "type": kind, "content": "ns.other.test", "ttl": 1}
            for name, kind in kinds.items()
        ]
        found = self.ask(listed, names=[ZONE, FIRST.name, KEY.name]).records
        self.assertEqual([(each.name, each.type) for each, _ in found], [(KEY.name, "NS")])

    def test_rate_limit_is_passed_on(self):
        found = self.ask(status=429)
        self.assertEqual((found.error, found.retry_after_s), ("too many requests", 120))
