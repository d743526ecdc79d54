"""The health checks report a mail server whose resolver does not answer."""

import contextlib

from prometheus_client import CollectorRegistry, generate_latest
from twisted.names.error import DNSNameError, DNSServerError
from twisted.trial.unittest import TestCase

from penncloud.platform.dns.lookups import LookupFailed
from penncloud.services.health.mail_findings import check_resolvers
from penncloud.services.health.reports import ServerReport, parse_metrics
from penncloud.smtp.watched_dns import WatchedDns


class ResolverTests(TestCase):
    def setUp(self):
        self.registry, self.problem = CollectorRegistry(), DNSServerError
        self.dns = WatchedDns(self, self.registry)

    async def find(self, name, record_type):
        raise self.problem()

    async def findings_after(self, *names):
        for name in names:
            with contextlib.suppress(LookupFailed):
                await self.dns.texts(name)
        samples = parse_metrics(generate_latest(self.registry).decode())
        return check_resolvers([ServerReport("smtp-1", samples=samples)])

    async def test_one_broken_domain_is_not_reported(self):
        self.assertEqual(await self.findings_after("a.example", "_dmarc.a.example"), [])

    async def test_reported_until_an_answer(self):
        [finding] = await self.findings_after("a.example", "b.example")
        self.assertIn("resolver of smtp-1 does not answer", finding.text)
        self.problem = DNSNameError
        self.assertEqual(await self.findings_after("a.example"), [])
