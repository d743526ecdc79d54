"""DMARC policies and alignment."""

from __future__ import annotations

from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.dns import DnsClient, LookupFailed
from penncloud.services.mail.dmarc import Policy, find_policy, is_authentic, organizational_domain
from tests.services.dns_zone import Zone


class DmarcTests(SynchronousTestCase):
    def policy(self, domain: str, **records: str | list[str]) -> Policy | None:
        """Look up the policy of a domain. The keywords are domains, with "_" for dots, and their records."""
        zone = Zone(
            {
                "_dmarc." + name.replace("_", "."): [
                    {"TXT": text} for text in ([texts] if isinstance(texts, str) else texts)
                ]
                for name, texts in records.items()
            }
        )
        return self.successResultOf(Deferred.fromCoroutine(find_policy(DnsClient(zone), domain)))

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
        self.assertIsNone(self.policy("x.co.uk", co_uk=record))

    def test_invalid_records(self) -> None:
        """A domain that asks for reports has the policy "none"."""
        self.assertIsNone(self.policy("x.org", x_org="v=spf1 -all"))
        self.assertIsNone(self.policy("x.org", x_org="v=DMARC1; p=delete"))
        self.assertIsNone(self.policy("x.org", x_org=["v=DMARC1; p=reject", "v=DMARC1; p=none"]))
        self.assertEqual(
            self.policy("x.org", x_org="v=DMARC1; p=delete; rua=mailto:a@x.org"), Policy("none")
        )

    def test_failed_lookup(self) -> None:
        finding = find_policy(DnsClient(Zone({"_dmarc.x.org": ["TIMEOUT"]})), "x.org")
        self.failureResultOf(Deferred.fromCoroutine(finding), LookupFailed)

    def test_alignment(self) -> None:
        relaxed, strict = Policy("reject"), Policy("reject", True, True)
        for policy, spf_domain, dkim_domains, expected in (
            (relaxed, "", [], False),
            (relaxed, "bounces.x.org", [], True),
            (relaxed, "y.org", ["y.org", "x.org"], True),
            (relaxed, "y.org", ["evil-x.org"], False),
            (strict, "bounces.x.org", ["mail.x.org"], False),
            (strict, "x.org", [], True),
            (strict, "", ["x.org"], True),
        ):
            with self.subTest(policy=policy, spf=spf_domain, dkim=dkim_domains):
                found = is_authentic(
                    policy, "x.org", spf_domain=spf_domain, dkim_domains=dkim_domains
                )
                self.assertEqual(found, expected)

    def test_organizational_domain(self) -> None:
        for domain, expected in (
            ("a.b.x.co.uk", "x.co.uk"),
            ("x.co.uk", "x.co.uk"),
            ("co.uk", "co.uk"),
            ("mail.penncloud", "mail.penncloud"),
        ):
            self.assertEqual(organizational_domain(domain), expected)
