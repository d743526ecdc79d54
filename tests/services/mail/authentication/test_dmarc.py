"""DMARC policies and alignment."""

from __future__ import annotations

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.dns.lookups import DnsClient, LookupFailed
from penncloud.services.mail.authentication.dmarc import (
    Policy,
    find_policy,
    is_aligned,
    organizational_domain,
)
from tests.services.dns_zone import Zone


class DmarcTests(SynchronousTestCase):
    def zone(self, **records: str | list[str]) -> Zone:
        """The keywords are domains, with "_" for dots, and their records."""
        return Zone(
            {
                "_dmarc." + name.replace("_", "."): [
                    {"TXT": text} for text in ([texts] if isinstance(texts, str) else texts)
                ]
                for name, texts in records.items()
            }
        )

    def result(self, coroutine):
        return self.successResultOf(Deferred.fromCoroutine(coroutine))

    def policy(self, domain: str, **records: str | list[str]) -> Policy | None:
        return self.result(find_policy(DnsClient(self.zone(**records)), domain))

    def test_policy_of_the_domain(self) -> None:
        record = "v=DMARC1; p=reject; adkim=s; aspf=s; pct=20; rua=mailto:a@x.org"
        self.assertEqual(
            self.policy("x.org", x_org=record),
            Policy("reject", is_dkim_strict=True, is_spf_strict=True, percent=20),
        )

    def test_policy_for_subdomains(self) -> None:
        """A subdomain without its own policy has that of the organizational domain."""
        record = "v=DMARC1;p=reject;sp=quarantine"
        self.assertEqual(self.policy("a.b.x.org", x_org=record), Policy("quarantine"))
        self.assertEqual(self.policy("a.x.org", x_org="v=DMARC1;p=reject"), Policy("reject"))
        self.assertEqual(
            self.policy("a.x.org", x_org=record, a_x_org="v=DMARC1; p=none"), Policy("none")
        )

    def test_record_of_a_name_between_applies_only_if_it_is_an_organization(self) -> None:
        for tag, request in (("", "reject"), ("psd=n", "none")):
            records = {"x_org": "v=DMARC1; p=reject", "b_x_org": f"v=DMARC1; p=none; {tag}"}
            self.assertEqual(self.policy("a.b.x.org", **records), Policy(request))

    def test_policy_of_a_public_suffix_is_the_last_choice(self) -> None:
        suffix = "v=DMARC1; p=none; sp=reject; psd=y"
        self.assertEqual(self.policy("a.x.gov.uk", gov_uk=suffix), Policy("reject"))
        own = "v=DMARC1; p=quarantine"
        self.assertEqual(
            self.policy("a.x.gov.uk", gov_uk=suffix, x_gov_uk=own), Policy("quarantine")
        )

    def test_policy_for_subdomains_that_do_not_exist(self) -> None:
        zone = self.zone(x_org="v=DMARC1; p=quarantine; sp=none; np=reject")
        zone.records["text.x.org"] = [("TXT", "no address")]
        found = [
            self.result(find_policy(DnsClient(zone), each)).request
            for each in ("x.org", "text.x.org", "missing.x.org")
        ]
        self.assertEqual(found, ["quarantine", "none", "reject"])

    def test_domain_that_tests_its_policy_gets_the_next_milder_one(self) -> None:
        for tags, request in (
            ("p=reject; t=y", "quarantine"),
            ("p=quarantine; T = Y;", "none"),
            ("p=none; t=y", "none"),
            ("p=none; np=reject; t=y", "quarantine"),
            ("p=reject; t=n", "reject"),
            ("p=reject; t=yes", "reject"),
        ):
            self.assertEqual(
                self.policy("a.x.org", x_org=f"v=DMARC1; {tags}"), Policy(request), tags
            )

    def test_walk_looks_up_at_most_eight_names(self) -> None:
        zone = self.zone(x_org="v=DMARC1; p=reject")
        found = self.result(find_policy(DnsClient(zone), "a." * 100 + "x.org"))
        self.assertEqual((found, len(zone.asked)), (Policy("reject"), 8))

    def test_failure_of_the_top_level_domain_does_not_hide_a_policy(self) -> None:
        found = self.policy("a.x.org", x_org="v=DMARC1; p=reject", org="TIMEOUT")
        self.assertEqual(found, Policy("reject"))

    @settings(derandomize=True, max_examples=100, deadline=None, database=None)
    @given(
        st.lists(st.sampled_from(["p", "sp", "np", "t", "pct", "=", ";", "y", "none", "\xff", " "]))
    )
    def test_any_record_gives_a_policy_or_none(self, parts) -> None:
        found = self.policy("a.x.org", x_org="v=DMARC1;p=none;" + "".join(parts))
        self.assertIn(found, (None, Policy("none")))

    def test_invalid_records(self) -> None:
        """A domain that asks for reports has the policy "none"."""
        self.assertIsNone(self.policy("x.org", x_org="v=spf1 -all"))
        self.assertIsNone(self.policy("x.org", x_org="v=DMARC1; p=delete"))
        self.assertIsNone(self.policy("x.org", x_org="v=DMARC1; p=reject; np=delete"))
        self.assertIsNone(self.policy("x.org", x_org=["v=DMARC1; p=reject", "v=DMARC1; p=none"]))
        self.assertEqual(
            self.policy("x.org", x_org="v=DMARC1; p=delete; rua=mailto:a@x.org"), Policy("none")
        )

    def test_failed_lookup(self) -> None:
        finding = find_policy(DnsClient(Zone({"_dmarc.x.org": ["TIMEOUT"]})), "x.org")
        self.failureResultOf(Deferred.fromCoroutine(finding), LookupFailed)

    def test_alignment(self) -> None:
        zone = self.zone(x_org="v=DMARC1; p=reject", own_x_org="v=DMARC1; p=none; psd=n")
        zone.records["_dmarc.broken.org"] = [("TXT", "TIMEOUT")]
        for domain, other, is_strict, expected in (
            ("x.org", "", False, False),
            ("x.org", "bounces.x.org", False, True),
            ("a.x.org", "b.x.org", False, True),
            ("x.org", "evil-x.org", False, False),
            ("x.org", "broken.org", False, False),
            ("x.org", "a.own.x.org", False, False),
            ("x.co.uk", "y.co.uk", False, False),
            ("x.org", "bounces.x.org", True, False),
            ("x.org", "x.org", True, True),
        ):
            found = self.result(is_aligned(DnsClient(zone), domain, other, is_strict=is_strict))
            self.assertEqual(found, expected, (domain, other))

    def test_organizational_domain(self) -> None:
        record = "v=DMARC1; p=none"
        for records, expected in (
            ({}, "a.b.x.org"),
            ({"b_x_org": record, "x_org": record}, "x.org"),
            ({"b_x_org": f"{record}; psd=n", "x_org": record}, "b.x.org"),
            ({"org": f"{record}; psd=y"}, "x.org"),
            ({"a_b_x_org": f"{record}; psd=y", "x_org": record}, "a.b.x.org"),
        ):
            dns = DnsClient(self.zone(**records))
            self.assertEqual(self.result(organizational_domain(dns, "a.b.x.org")), expected)
