"""What `penncloud dns connect` says before it changes records."""

from contextlib import redirect_stdout
from io import StringIO
from unittest.mock import AsyncMock

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli.running.dns import connect_provider
from penncloud.services.cluster.dns_report import DnsReport, Entry


class PreviewTests(SynchronousTestCase):
    def connect(self, kind, address):
        entry = Entry("A:example.org", "example.org", "foreign", [f"{kind} {address}"])
        dns, report = AsyncMock(), DnsReport("rfc2136", 30, entries=[entry])
        dns.preview.return_value = dns.applied.return_value = report
        with redirect_stdout(StringIO()) as output:
            connecting = connect_provider(dns, None, [], [], may_ask=False)
            self.assertTrue(self.successResultOf(connecting))
        return output.getvalue()

    def test_a_loopback_address_gets_a_warning_and_is_not_refused(self):
        for kind, address in (("A", "127.0.0.1"), ("AAAA", "::1")):
            text = self.connect(kind, address)
            self.assertIn(f"{address}, which no other computer can reach", text)
            self.assertIn("penncloud up --host ADDRESS", text)
            self.assertNotIn("private", text)

    def test_a_private_address_gets_a_note(self):
        text = self.connect("A", "10.0.0.1")
        self.assertIn("10.0.0.1 is private", text)
        self.assertNotIn("--host", text)
