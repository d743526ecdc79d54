"""What a frontend can have an agent do in DNS."""

from contextlib import nullcontext

from penncloud.deploy.dns import admin
from penncloud.deploy.dns.calls import TICKET_S, DnsCalls
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.rpc.errors import CallFailed
from penncloud.services.base.edits import Base
from penncloud.services.cluster import agent_calls as calls
from penncloud.services.cluster.dns_challenges import NAMES_PER_CALL, DnsChallenges, challenge_calls
from tests.deploy.dns.cloud import CONNECTION, DOMAIN, HOST, CloudCase
from tests.edits.races import before_next_call

MX, OTHER = f"MX:{DOMAIN}", "5 mx.elsewhere.test."


async def check_password(password):
    if password != "right":
        raise CallFailed("WRONG_PASSWORD", "wrong")


class CallTests(CloudCase):
    def setUp(self):
        super().setUp()
        self.calls = DnsCalls(self.environment, lambda: nullcontext(self.admin), check_password)
        self.add(DOMAIN, "MX", OTHER)

    def call(self, call):
        return self.finish(self.calls.answer(call))

    def preview(self, password="right"):
        return self.call(calls.PreviewDns("ada", password, CONNECTION.provider, 30, ())).ticket

    def test_wrong_password_reaches_no_provider_and_changes_nothing(self):
        self.assertRaises(CallFailed, self.preview, "wrong")
        self.assertEqual(self.zones.requests, 0)
        before = self.connect()
        for call in (
            calls.ReplaceDns("ada", "wrong", [MX]),
            calls.SetDnsAddresses("ada", "wrong", "machine-1", ["192.0.2.1"]),
            calls.DisconnectDns("ada", "wrong"),
        ):
            self.assertRaises(CallFailed, self.call, call)
        self.assertEqual(self.finish(self.admin.applied()).revision, before.revision)

    def test_addresses_that_are_set_during_a_call_stay(self):
        name = "machine-1"
        shown = self.connect().machines[name].addresses
        base = str(Base.of({name: ", ".join(shown)}))
        before_next_call(
            self,
            admin,
            "update_state",
            lambda: self.admin.set_addresses("bob", name, ["192.0.2.77"]),
        )
        changed = calls.SetDnsAddresses("ada", "right", name, ["192.0.2.88"], base)
        error = self.assertRaises(CallFailed, self.call, changed)
        self.assertEqual((error.code, error.text), (calls.OTHER_ADDRESSES, "192.0.2.77"))
        answer = self.call(calls.SetDnsAddresses("ada", "right", name, shown, base))
        self.assertEqual(answer.report.machines[name].addresses, ["192.0.2.77"])

    def test_ticket_works_once_for_its_administrator_until_it_expires(self):
        expired = self.preview()
        self.clock.advance(TICKET_S)
        for actor, ticket in (("ada", ""), ("ada", expired), ("bob", self.preview())):
            self.assertRaises(CallFailed, self.call, calls.ConnectDns(actor, ticket, []))
        self.assertEqual(self.zones.changes, 0)
        connect = calls.ConnectDns("ada", self.preview(), [MX])
        self.call(connect)
        self.assertEqual(self.values(DOMAIN, "MX"), [f"10 {HOST}."])
        self.assertRaises(CallFailed, self.call, connect)

    def test_consent_covers_only_what_the_preview_has_shown(self):
        ticket = self.preview()
        self.add(DOMAIN, "MX", "7 later.elsewhere.test.")
        self.assertRaises(PennCloudError, self.call, calls.ConnectDns("ada", ticket, [MX]))
        self.assertEqual(self.zones.changes, 0)

    def test_challenges_of_hundred_names_are_published_in_steps(self):
        hosts = [f"n{number}.{DOMAIN}" for number in range(100)]
        self.configure(f"cluster.acme_names={','.join(hosts)}")
        self.connect()
        for each in challenge_calls(dict.fromkeys(hosts, "a" * 43)):
            before = self.zones.changes
            self.call(each)
            self.assertLessEqual(self.zones.changes - before, NAMES_PER_CALL)
        self.assertTrue(all(self.values(f"_acme-challenge.{each}", "TXT") for each in hosts))

    def test_challenges_are_for_the_aliases_of_the_cloud_and_not_those_of_others(self):
        own, foreign, texts = f"mta-sts.{DOMAIN}", f"autoconfig.{DOMAIN}", ["a" * 43]
        self.add(foreign, "CNAME", "elsewhere.test.")
        self.connect(replace=[MX])
        hosts = self.finish(DnsChallenges(self.environment, self.directory, None).hosts())
        self.assertEqual(hosts, {HOST, own, f"autodiscover.{DOMAIN}"})
        self.call(calls.SetDnsChallenges({own: texts}))
        self.assertEqual(self.values(f"_acme-challenge.{own}", "TXT"), texts)
        self.assertRaises(ConfigurationError, self.call, calls.SetDnsChallenges({foreign: texts}))
