"""Which records the cloud makes, repairs and leaves alone."""

from msgspec.structs import replace

from penncloud.deploy.data_directory.configuration import read_cluster
from penncloud.deploy.dns.admin import MAX_CHALLENGE_CHANGES_PER_HOUR, NotConnected
from penncloud.deploy.dns.machine import KEY_SETTLED_S
from penncloud.deploy.dns.plan import OLD_KEY_KEPT_S
from penncloud.deploy.dns.survey import CHALLENGES_KEPT_S
from penncloud.deploy.dns.zones import ProviderFailed
from penncloud.platform.dns.lookups import DnsClient
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.services.cluster.dns_report import parse_includes
from penncloud.services.mail.authentication.dkim_keys import DkimKeys
from penncloud.services.mail.authentication.dns_records import RecordChecker
from tests.deploy.dns.cloud import ALL, CONNECTION, DOMAIN, HOST, CloudCase
from tests.services.dns_zone import Zone

PHASE = "servers"

SPF = "v=spf1 mx ip4:10.0.0.1 ip4:10.0.0.2 ip4:10.0.0.3 -all"
FOREIGN_MX, FOREIGN_SPF = "5 mx.elsewhere.test.", "v=spf1 include:elsewhere.test ~all"
DMARC, STS, CHALLENGE = f"_dmarc.{DOMAIN}", f"_mta-sts.{DOMAIN}", f"_acme-challenge.{HOST}"
# Longer than the interval of checks.
CHECK_S = 35


class RecordTests(CloudCase):
    def keys(self):
        data = {}
        for each in self.zones.records:
            value = each.target if each.type == "CNAME" else each.value
            if each.type in ("MX", "SRV"):
                value = [*map(int, value.split()[:-1]), each.target]
            data.setdefault(each.name, []).append({each.type: value})
        return DkimKeys(self.table, self.environment, DnsClient(Zone(data)), DOMAIN)

    def test_the_checks_of_mail_find_all_records(self):
        self.connect()
        keys, url = self.keys(), self.site.web_url
        checker = RecordChecker(keys.dns, keys, HOST, self.site.service_urls)
        checks = self.finish(checker.check()) + self.finish(checker.check_app_hosts(url))
        checks += self.finish(checker.check_calendar_records(url))
        checks += self.finish(checker.check_mta_sts(read_cluster(self.layout), url))
        self.assertEqual([each.status for each in checks if each.type != "PTR"], ["ok"] * 14)
        self.assertEqual(self.warnings(), {})

    def test_preview_has_the_changes_and_makes_none(self):
        preview = self.finish(self.admin.preview(CONNECTION))
        self.assertEqual((self.zones.records, self.directory.records), ({}, {}))
        self.connect()
        announced = [text for each in preview.entries for text in each.add]
        self.assertCountEqual(announced, map(str, self.zones.records))

    def test_key_that_fails_is_not_stored(self):
        self.zones.error = ProviderFailed("wrong key")
        self.assertRaises(ProviderFailed, self.connect)
        self.assertEqual(self.directory.records, {})

    def test_deleted_and_damaged_records_are_repaired(self):
        self.connect()
        before, self.zones.records = set(self.zones.records), {}
        self.add(self.finish(self.keys().all())[0].dns_name, "TXT", "v=DKIM1; p=cut")
        self.wait(CHECK_S)
        self.assertEqual(set(self.zones.records), before)

    def test_new_name_replaces_the_old_one(self):
        self.connect()
        self.configure("cluster.acme_names=new.example.org", "smtp.hostname=new.example.org")
        self.wait(10)
        self.assertEqual([each for each in self.zones.records if HOST in each.key], [])
        self.assertEqual((self.values("new.example.org"), self.warnings()), (ALL, {}))

    def test_name_that_the_pages_refuse_is_reported(self):
        self.configure("cluster.acme_names=[]")
        self.connect()
        self.assertIn("host_names", self.warnings()["notes"])
        self.configure(f"http.host_names={HOST}")
        self.wait(10)
        self.assertEqual(self.warnings(), {})

    def test_other_domains_are_kept_where_the_provider_has_them(self):
        self.configure("cluster.other_domains=example.net,example.com")
        self.connect()
        self.assertEqual(self.values("example.net", "MX"), [f"10 {HOST}."])
        self.assertIn("no zone for example.com", self.warnings()["notes"])
        self.configure("cluster.other_domains=[]")
        self.wait(10)
        self.assertEqual(self.values("example.net", "MX"), [])

    def test_spf_does_not_forbid_a_smart_host(self):
        self.configure("smtp.smart_host=relay.test:587")
        self.connect()
        self.assertEqual(self.values(DOMAIN, "TXT"), [SPF.replace("-all", "?all")])
        self.connect(replace(CONNECTION, spf_includes=("relay.test",)))
        self.assertEqual(
            self.values(DOMAIN, "TXT"), [SPF.replace("-all", "include:relay.test -all")]
        )

    def test_domains_for_spf_can_be_pasted(self):
        texts = ["include:_SPF.relay.test.", " a.test, b.test "]
        self.assertEqual(parse_includes(texts), ("_spf.relay.test", "a.test", "b.test"))
        with self.assertRaisesRegex(ConfigurationError, "“-all” is not a domain"):
            self.connect(replace(CONNECTION, spf_includes=("a.test", "-all")))

    def test_old_dkim_record_outlasts_its_key(self):
        def published(after_s):
            self.skipped_s += after_s
            self.wait(CHECK_S)
            return {each.name for each in self.zones.records if "_domainkey" in each.name}

        self.connect()
        (old,), new = published(0), self.finish(self.keys().rotate()).dns_name
        self.zones.refused = {f"DKIM:{new}"}
        self.assertEqual([published(0), published(KEY_SETTLED_S)], [{old}, {old}])
        self.assertEqual(self.finish(self.keys().find_published()).dns_name, old)
        self.zones.refused = set()
        self.assertEqual([published(0), published(KEY_SETTLED_S)], [{old, new}] * 2)
        self.assertEqual(published(OLD_KEY_KEPT_S), {new})
        self.assertEqual([each.dns_name for each in self.finish(self.keys().all())], [new])

    def test_a_stolen_dkim_key_and_its_predecessor_are_revoked_at_once(self):
        def valid(after_s=0):
            self.skipped_s += after_s
            self.wait(CHECK_S)
            return {
                x.name for x in self.zones.records if "DKIM1" in x.value and x.value[-2:] != "p="
            }

        self.connect()
        stolen = self.finish(self.keys().rotate())
        self.assertEqual([len(valid()), len(valid(KEY_SETTLED_S))], [2, 2])
        self.finish(self.keys().revoke(stolen.selector))
        (new,) = self.finish(self.keys().all())
        self.assertEqual([valid(), valid(OLD_KEY_KEPT_S)], [{new.dns_name}] * 2)
        self.assertNotIn(stolen.dns_name, {each.name for each in self.zones.records})

    def test_disconnecting_leaves_the_records_and_forgets_the_key(self):
        self.connect()
        self.assertNotIn("the secret", str(self.finish(self.directory.read_records("public/"))))
        self.finish(self.admin.disconnect("ada"))
        self.machines[1].problem = "no answer"
        self.wait(CHECK_S)
        self.assertEqual((self.values(), self.report()), (ALL, None))
        audit = self.finish(self.machines[0].audit.page()).entries
        self.assertEqual({x.action for x in audit}, {"connect DNS", "change DNS", "disconnect DNS"})
        self.assertNotIn("the secret", str((self.directory.records, audit)))

    def test_bad_options_are_refused(self):
        for options in (
            {"addresses": ["cloud"]},
            {"addresses": ["0.0.0.0"]},
            {"replace": ["MX:unknown.test"]},
            {"connection": replace(CONNECTION, ttl_s=0)},
            {"connection": replace(CONNECTION, spf_includes=("a.test +all",))},
        ):
            self.assertRaises(ConfigurationError, self.connect, **options)


class ConsentTests(CloudCase):
    def test_mail_that_goes_elsewhere_is_not_disturbed(self):
        self.add(DOMAIN, "MX", FOREIGN_MX)
        self.connect()
        others = [x for x in self.zones.records if x.name != HOST and "_domainkey" not in x.name]
        self.assertEqual([each.value for each in others], [FOREIGN_MX])
        self.assertIn(f"MX:{DOMAIN}", self.warnings()["foreign"])

    def test_consent_covers_one_record(self):
        self.add(DOMAIN, "MX", FOREIGN_MX)
        self.add(DOMAIN, "TXT", FOREIGN_SPF, "verification=1")
        self.connect(replace=[f"mx:{DOMAIN}."])
        self.assertEqual(self.values(DOMAIN, "MX"), [f"10 {HOST}."])
        self.assertEqual(self.values(DOMAIN, "TXT"), [FOREIGN_SPF, "verification=1"])
        self.assertEqual(self.values(DMARC, "TXT"), [])
        self.apply(self.admin.replace("ada", [f"SPF:{DOMAIN}"]))
        self.assertEqual(self.values(DOMAIN, "TXT"), [SPF, "verification=1"])
        self.assertEqual(len(self.values(DMARC, "TXT")), 1)

    def test_consent_publishes_a_record_that_waits(self):
        self.add(DOMAIN, "TXT", FOREIGN_SPF)
        self.connect(replace=[f"DMARC:{DMARC}"])
        self.assertEqual(len(self.values(DMARC, "TXT")), 1)

    def test_policies_end_when_the_mail_is_moved_back(self):
        self.add(DOMAIN, "MX", FOREIGN_MX)
        self.connect(replace=[f"MX:{DOMAIN}"])
        self.delete(DOMAIN, "MX")
        self.add(DOMAIN, "MX", FOREIGN_MX)
        self.wait(CHECK_S)
        self.assertEqual(self.values(DOMAIN, "MX"), [FOREIGN_MX])
        self.assertEqual([self.values(each, "TXT") for each in (DOMAIN, DMARC, STS)], [[]] * 3)

    def test_policies_wait_if_the_provider_refuses_the_mx(self):
        self.add(DOMAIN, "MX", FOREIGN_MX)
        self.zones.refused = {f"MX:{DOMAIN}"}
        self.assertTrue(self.connect(replace=[f"MX:{DOMAIN}"]).has_failed)
        self.assertEqual([self.values(each, "TXT") for each in (DOMAIN, DMARC, STS)], [[]] * 3)

    def test_second_mail_server_is_not_forbidden(self):
        self.connect()
        self.add(DOMAIN, "MX", FOREIGN_MX)
        self.wait(CHECK_S)
        self.assertEqual(self.values(DOMAIN, "MX"), [f"10 {HOST}.", FOREIGN_MX])
        self.assertEqual((self.values(STS, "TXT"), self.values(DOMAIN, "TXT")), ([], [SPF]))

    def test_own_policies_are_no_lasting_warning(self):
        self.add(DOMAIN, "TXT", FOREIGN_SPF)
        self.add(DMARC, "TXT", "v=DMARC1; p=reject")
        self.connect()
        self.assertEqual(self.warnings(), {})

    def test_reports_are_asked_for_also_after_an_earlier_release(self):
        self.add(DMARC, "TXT", "v=DMARC1; p=quarantine")
        self.connect()
        rua = f"rua=mailto:postmaster+cloud-reports@{DOMAIN}"
        self.assertEqual(self.values(DMARC, "TXT"), [f"v=DMARC1; p=quarantine; {rua}"])
        self.assertEqual(self.values(f"_smtp._tls.{DOMAIN}", "TXT"), [f"v=TLSRPTv1; {rua}"])

    def test_own_addresses_for_reports_stay(self):
        own = {
            DMARC: "v=DMARC1; p=quarantine; rua=mailto:a@b.test",
            f"_smtp._tls.{DOMAIN}": "v=TLSRPTv1; rua=mailto:a@b.test",
        }
        for name, text in own.items():
            self.add(name, "TXT", text)
        self.connect()
        self.assertEqual([self.values(x, "TXT") for x in own], [[x] for x in own.values()])
        self.assertEqual(self.warnings(), {})

    def test_spf_is_never_doubled(self):
        self.connect()
        self.add(DOMAIN, "TXT", FOREIGN_SPF)
        self.wait(CHECK_S)
        self.assertEqual(self.values(DOMAIN, "TXT"), [FOREIGN_SPF])

    def test_website_stays_and_gets_no_mail(self):
        for kind, value in (
            ("A", "192.0.2.80"),
            ("AAAA", "2001:db8::80"),
            ("ALIAS", "web.test."),
            ("CNAME", "web.test."),
        ):
            self.zones.records = {}
            self.add(HOST, kind, value)
            self.connect()
            self.assertEqual(
                [x.value for x in self.zones.records if "_domainkey" not in x.name], [value]
            )
        self.assertFalse(self.apply(self.admin.replace("ada", [f"A:{HOST}"])).has_failed)
        self.assertEqual((self.values(), self.values(HOST, "CNAME")), (ALL, []))

    def test_working_mx_is_not_replaced_by_one_that_leads_to_a_website(self):
        for host in (HOST, DOMAIN):
            self.configure(f"cluster.acme_names={host}", f"smtp.hostname={host}")
            self.wait(CHECK_S)
            self.zones.records = {}
            self.add(host, "A", "192.0.2.80")
            self.add(DOMAIN, "MX", FOREIGN_MX)
            with self.assertRaisesRegex(ConfigurationError, f"until the cloud has A:{host}"):
                self.connect(replace=[f"MX:{DOMAIN}"])
            self.assertEqual(self.values(DOMAIN, "MX"), [FOREIGN_MX])
            self.connect(replace=[f"MX:{DOMAIN}", f"A:{host}"])
            self.assertEqual(self.values(DOMAIN, "MX"), [f"10 {host}."])

    def test_foreign_aliases_and_dmarc_stay(self):
        self.add(f"autodiscover.{DOMAIN}", "CNAME", "elsewhere.test.")
        self.add(f"mta-sts.{DOMAIN}", "A", "192.0.2.80")
        self.add(DMARC, "TXT", "v=DMARC1; p=none")
        before = dict(self.zones.records)
        self.connect()
        names = {STS, *(each.name for each in before)}
        self.assertEqual(self.finish(self.zones.read(DOMAIN, names)), before)

    def test_records_typed_by_hand_are_taken_over(self):
        self.add(HOST, "A", *ALL[:2])
        self.add(DOMAIN, "MX", f"20 {HOST}.")
        self.add(DOMAIN, "TXT", "v=spf1 mx -all")
        self.assertEqual(self.connect().ttl_s, 30)
        self.assertEqual(
            (self.values(), self.values(DOMAIN, "TXT"), self.warnings()), (ALL, [SPF], {})
        )
        self.assertEqual(self.values(DOMAIN, "MX"), [f"20 {HOST}."])

    def test_ownership_survives_a_crash_during_a_change(self):
        self.connect()
        self.zones.loses_answers = True
        self.finish(self.admin.set_addresses("ada", "machine-2", ["10.9.9.9"]))
        self.wait(5)
        self.assertIn("10.9.9.9", self.values())
        self.machines[0].candidate.stop()
        self.zones.loses_answers = False
        self.apply(self.admin.set_addresses("ada", "machine-2", []))
        self.assertEqual(self.values(), ALL)


class ChallengeTests(CloudCase):
    def challenge(self, texts):
        self.finish(self.admin.set_challenges(texts))
        return self.values(CHALLENGE, "TXT")

    def test_challenges_come_and_go_beside_those_of_others(self):
        self.assertRaises(NotConnected, self.challenge, {})
        self.add(CHALLENGE, "TXT", "other")
        self.connect()
        self.assertEqual(self.challenge({HOST: ["a" * 43]}), ["a" * 43, "other"])
        self.assertEqual(self.challenge({}), ["other"])
        self.challenge({HOST: ["b" * 43]})
        self.skipped_s += CHALLENGES_KEPT_S
        self.wait(5)
        self.assertEqual(self.values(CHALLENGE, "TXT"), ["other"])

    def test_names_texts_and_rate_are_limited(self):
        self.connect()
        for texts in ({DOMAIN: ["a" * 43]}, {HOST: ["text"]}, {HOST: [x * 43 for x in "abc"]}):
            self.assertRaises(ConfigurationError, self.challenge, texts)
        for number in range(MAX_CHALLENGE_CHANGES_PER_HOUR):
            self.challenge({HOST: [f"{number:043}"]})
        self.assertRaises(PennCloudError, self.challenge, {HOST: ["a" * 43]})
        self.assertEqual(self.challenge({}), [])

    def test_refusal_is_an_error(self):
        self.connect()
        self.zones.refused = {f"ACME:{CHALLENGE}"}
        self.assertRaises(ProviderFailed, self.challenge, {HOST: ["a" * 43]})
