"""The servers of an EC2 machine run on this machine, with the configuration from scripts/ec2."""

from __future__ import annotations

import random
import signal
import smtplib
import time
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Any

from twisted.internet import reactor as _reactor
from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater
from twisted.internet.threads import deferToThread
from twisted.trial.unittest import TestCase

from penncloud.platform.tls.authority import CertificateAuthority
from tests.processes.role_process import RoleProcess
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S

PHASE = "servers"

if TYPE_CHECKING or find_spec("boto3"):
    from scripts.ec2 import description, machine_files
    from scripts.ec2.cloud import Instance

reactor: Any = _reactor
MX_PORT = 2525


@second_tier
class SmtpStandbyTests(TestCase):
    skip = None if find_spec("boto3") else "boto3 is missing (pip install '.[test]')"

    def setUp(self) -> None:
        # The ports are fixed, so the servers get a loopback address of their own.
        self.address = f"127.{random.randint(64, 126)}.{random.randint(1, 254)}.1"
        group = description.MachineGroup(["coordinator", "storage", "http", "smtp", "lb"], 1)
        cluster = description.Description("cloud", "", "", [group], replication_factor=1)
        machines = description.machines_of(cluster)
        instance = Instance("i-1", machines[0].name, "running", "", self.address, self.address)
        directory = Path(self.mktemp()).absolute()
        directory.mkdir()
        authority = CertificateAuthority(directory / "ca", time.time)
        authority.init()
        machine_files.certificates(authority, directory / "tls", machines[0], instance)
        text = machine_files.configuration(
            cluster, machines[0], machines, {instance.name: instance}, "correct horse"
        )
        for installed, here in (
            ("0.0.0.0", self.address),
            (machine_files.TLS, str(directory / "tls")),
            (machine_files.DATA, str(directory / "data")),
        ):
            text = text.replace(f'"{installed}', f'"{here}')
        # Only root can listen on port 25.
        text = text.replace("\nport = 25\n", f"\nport = {MX_PORT}\n")
        self.configuration = directory / "penncloud.toml"
        self.configuration.write_text(text)

    async def start(self, role: str) -> RoleProcess:
        process = RoleProcess(reactor, role, {"config": self.configuration})
        self.addCleanup(process.signal, signal.SIGKILL)
        await process.wait_for_output(f"{role}-1 is ready")
        return process

    async def send_mail(self) -> None:
        """Send a message to each port, and try again while no server listens."""

        def send(port: int) -> bool:
            try:
                with smtplib.SMTP(self.address, port, timeout=PATIENCE_S) as client:
                    client.sendmail("x@example.org", ["admin@penncloud"], "Subject: hi\r\n\r\n")
            except ConnectionRefusedError:
                return False
            return True

        for port in (MX_PORT, description.PORTS["smtp"]):
            while not await deferToThread(send, port):
                await deferLater(reactor, 0.1, lambda: None)

    async def test_frontend_replaces_killed_mail_server(self) -> None:
        coordinator = Deferred.fromCoroutine(self.start("coordinator"))
        storage = Deferred.fromCoroutine(self.start("storage"))
        await coordinator
        await storage
        mail_server = await self.start("smtp")
        frontend = await self.start("http")
        await self.send_mail()
        await mail_server.signal(signal.SIGKILL)
        await self.send_mail()
        self.assertIn(f"took over {self.address}:2500", frontend.output)
        # The mail server starts again, and waits for the port.
        await self.start("smtp")
        await frontend.signal(signal.SIGKILL)
        await self.send_mail()
