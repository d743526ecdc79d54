"""The servers of an EC2 machine under a real systemd, in a container that has only loopback."""

from __future__ import annotations

import time
from pathlib import Path

from twisted.trial.unittest import SkipTest, SynchronousTestCase

from penncloud.deploy.data_directory.topology import ROLES
from penncloud.deploy.systemd_units import SERVICES
from penncloud.platform.tls.authority import CertificateAuthority
from scripts.ec2 import description, machine_files
from scripts.ec2.cloud import Instance
from tests.processes.systemd_machine import SystemdMachine, missing_requirement
from tests.waiting import PATIENCE_S, wait_until

PRIVATE, PUBLIC = "10.0.0.1", "192.0.2.1"
LOGIN = "admin:correct horse"
OUTSIDE_MAIL, OWN_MAIL = "/tmp/outside-mail", "/tmp/own-mail"
_KNOWS_NO_NAMES = "--no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/#/"


class MachineTests(SynchronousTestCase):
    def setUp(self):
        if missing := missing_requirement():
            raise SkipTest(missing)
        self.machine = machine = SystemdMachine(private_network=True)
        self.addCleanup(machine.destroy)
        machine.run("ip", "link", "set", "lo", "up")
        for address in (PRIVATE, PUBLIC):
            machine.run("ip", "address", "add", address, "dev", "lo")
        # Mail from outside is deferred without a name server, and refused with a sender of the cloud.
        machine.write("/etc/resolv.conf", "nameserver 127.0.0.1\n")
        machine.run("systemd-run", "dnsmasq", *_KNOWS_NO_NAMES.split())
        for path, sender in ((OUTSIDE_MAIL, "ann@example.net"), (OWN_MAIL, "admin@penncloud")):
            machine.write(path, f"From: {sender}\r\nSubject: hi\r\n\r\nHello\r\n")

    def deploy(self, **keys):
        group = description.MachineGroup(list(ROLES), 1)
        cluster = description.Description("cloud", "", "", [group], replication_factor=1, **keys)
        (host,) = description.machines_of(cluster)
        instance = Instance("i-1", host.name, "running", "", PRIVATE, PUBLIC)
        directory = Path(self.mktemp())
        directory.mkdir()
        authority = CertificateAuthority(directory / "ca", time.time)
        authority.init()
        authority.publish(directory / "tls")
        for path in machine_files.certificates(authority, directory / "tls", host, instance):
            self.machine.write(f"{machine_files.TLS}/{path.name}", path.read_text())
        text = machine_files.configuration(
            cluster, host, [host], {host.name: instance}, "correct horse"
        )
        self.machine.write(machine_files.CONFIGURATION, text)
        self.install()

    def install(self):
        """Start or restart all servers, and wait until they are ready."""
        before = {role: self.machine.show(f"penncloud-{role}", "MainPID") for role in SERVICES}
        options = f"--config={machine_files.CONFIGURATION}", "--bin=/opt/penncloud/bin", "--now"
        self.machine.run("penncloud", "install", *options)

        def is_ready(role):
            return (
                self.machine.show(f"penncloud-{role}", "MainPID") != before[role]
                and self.machine.show(f"penncloud-{role}", "ActiveState") == "active"
            )

        wait_until(lambda: all(map(is_ready, SERVICES)), "not restarted", 3 * PATIENCE_S)

    def curl(self, *arguments):
        """Repeat a request while no server answers, and return the output."""
        retry = "--retry", "30", "--retry-delay", "1", "--retry-all-errors"
        trust = "--cacert", f"{machine_files.TLS}/ca.pem"
        return self.machine.run("curl", "-fsS", *retry, *trust, *arguments).stdout

    def send(self, url, *options, mail=OUTSIDE_MAIL):
        self.curl(url, "--mail-rcpt", "admin@penncloud", "-T", mail, "--ssl-reqd", *options)

    def check_mail(self, *options):
        for port in (25, 2500):
            self.send(f"smtp://{PUBLIC}:{port}", *options)
        for url in (f"smtp://{PUBLIC}:587", f"smtps://{PUBLIC}"):
            self.send(url, "-u", LOGIN, "--mail-from", "admin@penncloud", *options, mail=OWN_MAIL)
        for scheme in ("imap", "imaps"):
            status = "-X", "STATUS INBOX (MESSAGES)", "--ssl-reqd", "-u", LOGIN
            self.assertIn("MESSAGES 4", self.curl(f"{scheme}://{PUBLIC}", *status, *options))

    def test_machine_without_a_name(self):
        self.deploy()
        for url in (f"https://{PUBLIC}/login", f"http://{PUBLIC}:8080/login"):
            self.assertIn("<form", self.curl("-L", url))
        self.check_mail()
        self.install()
        self.machine.run("systemctl", "stop", "penncloud-smtp")
        for port in (25, 2500):  # The frontend takes them over.
            self.send(f"smtp://{PUBLIC}:{port}")

    def test_machine_with_a_name_before_its_first_certificate(self):
        settings = {"cluster": {"acme_url": "https://127.0.0.1:1/"}}
        self.deploy(acme_names=["cloud.example.org"], settings=settings)
        names = [f"--resolve cloud.example.org:{port}:{PUBLIC}" for port in (80, 443)]
        page = self.curl("-kL", *" ".join(names).split(), "http://cloud.example.org/login")
        self.assertIn("<form", page)
        self.check_mail("-k")
