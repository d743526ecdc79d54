"""Three simulated hosts with the configuration of scripts/ec2."""

from __future__ import annotations

import json
import os
import smtplib
import time
from collections.abc import Callable
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

from twisted.trial.unittest import SkipTest, SynchronousTestCase

from penncloud.platform.tls.authority import CertificateAuthority
from tests.disasters import disaster
from tests.harness.torture.network import NamespaceNetwork, NamespacesUnavailable
from tests.processes.cluster import RunningCluster
from tests.processes.hosts import Host, NetworkThread
from tests.processes.user import RequestFailed, User
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

_MISSING = "" if find_spec("boto3") else "boto3 is missing (pip install '.[test]')"
if TYPE_CHECKING or not _MISSING:
    from scripts.ec2 import machine_files
    from scripts.ec2.cloud import Instance
    from scripts.ec2.deployment import find_problem
    from scripts.ec2.description import machines_of, read_description

_DESCRIPTION = """
name = "cloud"
region = "eu-central-1"
key_name = "admin"
domain = "example.org"

[[machines]]
roles = ["coordinator", "storage", "lb", "http", "smtp"]
count = 2

[[machines]]
roles = ["coordinator", "storage"]
count = 1

[settings.http]
sign_up = "open"
"""
_PASSWORD = "correct horse battery"


@second_tier
class ThreeHostsTests(SynchronousTestCase):
    skip = _MISSING or None

    def setUp(self) -> None:
        directory = Path(self.mktemp()).absolute()
        directory.mkdir()
        try:
            self.lan = NamespaceNetwork()
            self.addCleanup(self.lan.remove)
            file = directory / "cluster.toml"
            file.write_text(_DESCRIPTION)
            self.description = read_description(file)
            self.machines = machines_of(self.description)
            self.hosts = [self.host(machine.name) for machine in self.machines]
        except NamespacesUnavailable as error:
            raise SkipTest(str(error)) from error
        self.client = NetworkThread(self.lan)
        self.addCleanup(self.client.stop)
        self.deploy(directory)

    def host(self, name: str) -> Host:
        host = Host(self.lan, name)
        self.addCleanup(host.destroy)
        return host

    def deploy(self, directory: Path) -> None:
        """Write certificates and configuration as scripts/ec2, and start all servers."""
        authority = CertificateAuthority(directory / "authority", time.time)
        authority.init()
        authority.publish(directory / "issued")
        instances = {
            host.name: Instance(host.name, host.name, "running", "zone", *[host.address] * 2)
            for host in self.hosts
        }
        for host, machine in zip(self.hosts, self.machines, strict=True):
            instance = instances[machine.name]
            for path in machine_files.certificates(
                authority, directory / "issued", machine, instance
            ):
                host.write(f"{machine_files.TLS}/{path.name}", path.read_bytes())
            text = machine_files.configuration(
                self.description, machine, self.machines, instances, "administrator"
            )
            host.write(machine_files.CONFIGURATION, text.encode())
        # The order does not matter.
        for host, machine in zip(self.hosts, self.machines, strict=True):
            for role in reversed(machine.roles):
                host.start(role, ["--config", machine_files.CONFIGURATION])

    def find_problem(self) -> str:
        """Return a problem in `penncloud status` on the first host, or "" if the cluster is healthy."""
        coordinators = ",".join(f"{host.address}:8600" for host in self.hosts)
        commands = RunningCluster("unused")
        commands.namespaces = self.hosts[0].namespaces
        done = commands.command(
            ["status", "--json", "--coordinators", coordinators, "--tls-dir", machine_files.TLS],
            expect=None,
        )
        if done.returncode != 0:
            return done.stderr.decode()
        self.status = json.loads(done.stdout)
        return find_problem(done.stdout.decode(), self.machines)

    def wait_until_healthy(self) -> None:
        def describe() -> str:
            return "\n".join(
                [self.find_problem(), *(text for each in self.hosts for text in each.errors())]
            )

        wait_until(lambda: not self.find_problem(), describe, PATIENCE_S, look_s=1.0)

    def frontends_with_mail(self) -> int:
        """Count the frontends that report a mail server. A server is live before its first report."""
        self.wait_until_healthy()
        return sum(node["role"] == "http" and bool(node["mail"]) for node in self.status["nodes"])

    def user(self, host: Host, name: str, port: int) -> User:
        return User(f"https://{host.address}:{port}", name)

    def send_mail(self, host: Host, subject: str) -> None:
        """Send mail to alice through the mail server of a host."""
        with smtplib.SMTP(host.address, 2500, timeout=PATIENCE_S) as client:
            text = f"Subject: {subject}\r\n\r\nhello\r\n"
            client.sendmail("x@example.com", ["alice@example.org"], text)

    def retry(self, what: str, action: Callable[..., object], *arguments: object) -> None:
        """Repeat an action until it succeeds: requests may still go to a server that has failed."""
        errors: list[str] = []

        def done() -> bool:
            try:
                self.client.call(action, *arguments)
            except (RequestFailed, OSError, smtplib.SMTPException) as error:
                errors.append(str(error))
                return False
            return True

        wait_until(done, lambda: f"{what}: {errors[-1]}", PATIENCE_S, look_s=0.5)

    @disaster
    def test_host_is_disconnected(self) -> None:
        """Mail, files and chat work through all hosts, while one is disconnected, and when it is back."""
        first, second, third = self.hosts
        self.retry("login page", self.user(first, "", 443).get, "/login")
        # On each host either the mail server or the frontend listens for mail.
        wait_until(lambda: self.frontends_with_mail() == 2, "no standby", PATIENCE_S, look_s=1.0)
        alice = self.user(first, "alice", 443)
        bob = self.user(second, "bob", 443)
        for user in (alice, bob):
            self.retry("sign-up", user.sign_up, _PASSWORD)
        self.client.call(self.send_mail, first, "first host")
        self.client.call(self.send_mail, second, "second host")
        self.client.call(alice.upload, "photo", b"\x89" * 700_000)
        self.client.call(alice.post_chat, "hello bob", os.urandom(16).hex())
        self.assertEqual(self.client.call(bob.chat_messages), ["hello bob"])

        for other in (first, third):
            self.lan.cut(second.name, other.name)
            self.lan.cut(other.name, second.name)
        self.retry(
            "chat while disconnected", alice.post_chat, "where are you?", os.urandom(16).hex()
        )
        self.retry("mail while disconnected", self.send_mail, first, "disconnected")
        self.retry("upload while disconnected", alice.upload, "second photo", b"\x88" * 700_000)
        self.assertEqual(self.client.call(alice.download, "photo"), b"\x89" * 700_000)
        self.assertIn(f"-{second.name.split('-')[-1]}", self.find_problem())

        for other in (first, third):
            self.lan.mend(second.name, other.name)
            self.lan.mend(other.name, second.name)
        # Use the frontend of the reconnected host.
        alice = self.user(second, "alice", 8081)
        self.retry("login after reconnecting", alice.log_in, _PASSWORD)
        self.wait_until_healthy()
        self.assertEqual(self.client.call(alice.chat_messages), ["hello bob", "where are you?"])
        self.assertEqual(self.client.call(alice.download, "second photo"), b"\x88" * 700_000)
        self.assertEqual(
            set(self.client.call(alice.inbox)),
            {"first host", "second host", "disconnected"},
        )
        self.assertEqual([text for host in self.hosts for text in host.errors()], [])
