from __future__ import annotations

import imaplib
import os
import ssl
from pathlib import Path

from twisted.trial.unittest import SkipTest, SynchronousTestCase

from tests.harness.torture.network import NamespaceNetwork, NamespacesUnavailable
from tests.processes.cluster import RunningCluster
from tests.processes.hosts import NetworkThread
from tests.services.pebble import MISSING, Pebble
from tests.waiting import PATIENCE_S, wait_until

PASSWORD = "correct horse battery"


class SetupTests(SynchronousTestCase):
    """`penncloud setup` on a machine of its own, with the standard ports and a certificate authority."""

    if MISSING:
        skip = MISSING

    def setUp(self) -> None:
        if Path("/run/systemd/system").exists():
            raise SkipTest("this would install systemd units on this machine")
        try:
            network = NamespaceNetwork()
        except NamespacesUnavailable as error:
            raise SkipTest(str(error)) from error
        self.addCleanup(network.remove)
        self.machine = NetworkThread(network, "cloud")
        self.addCleanup(self.machine.stop)
        self.pebble = self.machine.call(Pebble, self.mktemp(), 80)
        self.addCleanup(self.pebble.stop)
        self.patch(os, "environ", os.environ | {"REQUESTS_CA_BUNDLE": self.pebble.ca})
        self.cluster = RunningCluster(self.mktemp())

    def run_setup(self) -> str:
        """Return the output. The exit code is 1, because most DNS records are missing."""
        done = self.cluster.command(
            [
                *("setup", "example.org", f"--data={self.cluster.layout.root}", "--admin=ada"),
                *(
                    f"--set=cluster.acme_url={self.pebble.url}",
                    f"--set=smtp.resolver={self.pebble.dns}",
                ),
            ],
            stdin=PASSWORD.encode(),
            expect=1,
        )
        return done.stdout.decode()

    def run_mail_command(self, *arguments: str) -> str:
        """Return the output. The exit code is 1, because the DNS records are missing."""
        return self.cluster.penncloud("mail", *arguments, expect=1).stdout.decode()

    def test_new_machine(self) -> None:
        """The administrator can log in over TLS. The second run changes nothing."""
        output = self.machine.call(self.run_setup)
        self.addCleanup(self.machine.call, self.cluster.stop)
        self.assertIn("Certificate: ok", output)
        self.assertIn("The cloud is at https://cloud.example.org/", output)
        self.assertNotIn(PASSWORD, self.cluster.layout.configuration("http-1").read_text())
        data = f"--data {self.cluster.layout.root}"
        self.assertIn(f"\nStop it: penncloud down {data}\n", output)
        self.assertIn(f"problems above: penncloud setup example.org {data}\n", output)
        context = ssl.create_default_context(cadata=self.machine.call(self.pebble.root))
        context.check_hostname = False  # the client uses the address

        def can_log_in() -> bool:
            try:
                client = imaplib.IMAP4_SSL("127.0.0.1", ssl_context=context, timeout=PATIENCE_S)
            except ssl.SSLCertVerificationError:
                return False
            with client:
                return client.login("ada", PASSWORD)[0] == "OK"

        self.machine.call(wait_until, can_log_in, "the certificate is not used", PATIENCE_S)
        pid = self.cluster.pid("lb-1")
        self.assertIn("Certificate: ok", self.machine.call(self.run_setup))
        self.assertEqual(self.cluster.pid("lb-1"), pid)
        output = self.machine.call(self.run_mail_command, "dns")
        self.assertIn("_domainkey.example.org", output)
        output = self.machine.call(self.run_mail_command, "dkim", "rotate")
        self.assertIn("is not in DNS yet", output)
