from __future__ import annotations

import contextlib
import imaplib
import os
import socket
import ssl
import subprocess
import sys
from pathlib import Path

from twisted.trial.unittest import SkipTest, SynchronousTestCase

from tests.harness.torture.network import NamespaceNetwork, NamespacesUnavailable
from tests.processes.cluster import RunningCluster, program_environment
from tests.processes.hosts import NetworkThread
from tests.services.cluster.pebble import MISSING, Pebble
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

PASSWORD = "correct horse battery"


@second_tier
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
        self.backups = Path(self.mktemp()).absolute()

    def run_setup(self) -> str:
        """Return the output. The exit code is 1, because most DNS records are missing."""
        done = self.cluster.command(
            [
                *("setup", "example.org", f"--data={self.cluster.layout.root}", "--admin=ada"),
                *(f"--backup={self.backups}", f"--backup-key-file={self.backups}.key"),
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
        self.addCleanup(self.cluster.kill_all)
        self.assertIn("Certificate: ok", output)
        self.assertIn("Backups: ok", output)
        self.assertIn("port 25 is not checked: example.org is not a domain on the internet", output)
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
        self.check_only_the_standard_ports_are_public()
        settings = self.machine.call(self.cluster.penncloud, "settings")
        self.assertIn(b"guests: users", settings.stdout)
        pid = self.cluster.pid("lb-1")
        self.assertIn("Certificate: ok", self.machine.call(self.run_setup))
        self.assertEqual(self.cluster.pid("lb-1"), pid)
        output = self.machine.call(self.run_mail_command, "dns")
        self.assertIn("_domainkey.example.org", output)
        output = self.machine.call(self.run_mail_command, "dkim", "rotate")
        self.assertIn("is not in DNS yet", output)
        doctor = self.machine.call(self.cluster.penncloud, "doctor").stdout.decode()
        self.assertRegex(doctor, "warn +network of machine-1 +has no route to the internet")
        self.machine.call(self.cluster.stop)
        self.check_sample_users_are_refused()
        self.check_first_clients_after_a_restart_get_the_public_certificate()

    def check_only_the_standard_ports_are_public(self) -> None:
        sockets = self.machine.call(subprocess.getoutput, "ss -Hltnp")
        everywhere = "*" if Path("/proc/net/if_inet6").exists() else "0.0.0.0"
        owner = f"pid={self.cluster.document.agent.pid},"
        addresses = {line.split()[3] for line in sockets.splitlines() if owner in line}
        self.assertEqual(
            {address for address in addresses if not address.startswith("127.0.0.1:")},
            {f"{everywhere}:{port}" for port in (25, 80, 143, 443, 465, 587, 993)},
        )

    def check_sample_users_are_refused(self) -> None:
        """Their passwords are known, and the cloud is public although it advertises a loopback address."""
        up = ["up", "--detach", "--demo", f"--data={self.cluster.layout.root}"]
        done = self.machine.call(self.cluster.command, up, b"", None)
        self.assertIn(b"--demo: everyone knows the passwords", done.stdout + done.stderr)

    def check_first_clients_after_a_restart_get_the_public_certificate(self) -> None:
        context = ssl.create_default_context(cadata=self.machine.call(self.pebble.root))
        waiting_ports = {443, 465, 993}

        def have_all_ports_answered() -> bool:
            for port in sorted(waiting_ports, reverse=True):
                # The load balancer closes the connections of mail programs while it has no server for them.
                with (
                    contextlib.suppress(ConnectionError, ssl.SSLEOFError),
                    socket.create_connection(("127.0.0.1", port), PATIENCE_S) as client,
                ):
                    context.wrap_socket(client, server_hostname="cloud.example.org").close()
                    waiting_ports.remove(port)
            return not waiting_ports

        def restart_and_connect() -> None:
            data = f"--data={self.cluster.layout.root}"
            up = [sys.executable, "-m", "penncloud.cli", "up", "--detach", data]
            with subprocess.Popen(up, stdout=subprocess.DEVNULL, env=program_environment()):
                wait_until(have_all_ports_answered, "no answer with TLS", PATIENCE_S)

        self.machine.call(restart_and_connect)
