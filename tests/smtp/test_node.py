"""The mail server as a whole, and how two of them share a port."""

from __future__ import annotations

import smtplib
import socket
import ssl
from collections.abc import Sequence
from typing import Any

import msgspec
from prometheus_client import CollectorRegistry
from twisted.internet.defer import Deferred
from twisted.internet.protocol import Factory, Protocol
from twisted.internet.task import Clock, deferLater
from twisted.internet.threads import deferToThread
from twisted.trial.unittest import SkipTest, TestCase

from penncloud.platform.config import Cluster, Smtp
from penncloud.platform.connections.listening import PortTaken, port_of
from penncloud.platform.errors import ConfigurationError
from penncloud.services.cluster.certificates import PublicCertificate
from penncloud.smtp.node import SmtpNode
from penncloud.smtp.standby import (
    HEAD_START_S,
    POLL_INTERVAL_S,
    TAKEOVER_INTERVAL_S,
    YIELD_S,
    Fallback,
    StandbyPort,
)
from penncloud.store.coordinator.messages import NodeInfo
from tests.certificates import TestAuthority
from tests.harness.memory_directory import MemoryDirectory
from tests.services.mail.report_samples import mail, tls
from tests.services.mail.world import MailWorld
from tests.smtp.fake_servers import NameServer, ScriptedMailServer, reactor
from tests.smtp.inbound_fixtures import MemoryTableClient
from tests.smtp.rspamd_server import GTUBE, MISSING, shared_server
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

PHASE = "servers"


class NodeTests(TestCase):
    async def setUp(self) -> None:  # type: ignore[override]
        self.world = MailWorld(reactor)
        self.names = NameServer()
        self.remote = ScriptedMailServer()
        self.remote_port = self.remote.listen()
        self.node = self.make(0)
        await self.node.start()

    def make(
        self,
        port: int,
        waits_for_port: bool = False,
        acme_names: Sequence[str] = (),
        may_be_private: bool = True,
        **keys: Any,
    ) -> SmtpNode:
        role = Smtp(
            id="smtp-1",
            port=port,
            resolver=self.names.address,
            relay_port=self.remote_port,
            private_mx_networks=["127.0.0.0/8"],
            **keys,
        )
        client: Any = MemoryTableClient(self.world.table)
        cluster = Cluster(
            coordinators=["127.0.0.1:1"], max_message_bytes=1_000_000, acme_names=list(acme_names)
        )
        return SmtpNode(
            self.world.environment,
            cluster,
            role,
            client,
            CollectorRegistry(),
            directory=MemoryDirectory(),
            waits_for_port=waits_for_port,
            may_be_private=may_be_private,
        )

    async def tearDown(self) -> None:  # type: ignore[override]
        await self.node.stop()
        await self.remote.stop()
        await self.names.stop()

    async def test_received_message_is_in_the_mailbox(self) -> None:
        def send() -> Any:
            with smtplib.SMTP("127.0.0.1", self.node.port, timeout=PATIENCE_S) as client:
                client.ehlo()
                self.assertEqual(client.esmtp_features["size"], "1000000")
                return client.sendmail("x@y.org", ["bob@penncloud"], "Subject: in\r\n\r\nx\r\n")

        await deferToThread(send)
        ((received,), _) = await self.world.local_delivery.mailbox("bob").page("inbox")
        self.assertEqual(received.entry.subject, "in")

    async def test_mail_from_this_machine_is_checked_unless_the_cloud_is_private(self) -> None:
        def send() -> None:
            with smtplib.SMTP("127.0.0.1", self.node.port, timeout=PATIENCE_S) as client:
                client.sendmail("x@y.org", ["bob@penncloud"], "From: alice@penncloud\r\n\r\nx\r\n")

        await deferToThread(send)
        await self.node.stop()
        self.node = self.make(0, may_be_private=False)
        await self.node.start()
        await deferToThread(send)
        for folder in ("inbox", "junk"):
            self.assertEqual(len((await self.world.mail.mailbox("bob").page(folder))[0]), 1)

    async def test_report_without_proof_is_refused_with_the_reason(self) -> None:
        def send() -> None:
            with smtplib.SMTP("127.0.0.1", self.node.port, timeout=PATIENCE_S) as client:
                client.sendmail("x@y.org", ["postmaster+cloud-reports@penncloud"], mail(tls(0)))

        with self.assertRaisesRegex(smtplib.SMTPDataError, "550.*neither SPF nor DKIM"):
            await deferToThread(send)

    @second_tier
    async def test_spam_is_rejected(self) -> None:
        if MISSING:
            raise SkipTest(MISSING)
        await self.node.stop()
        rspamd = shared_server()
        self.node = self.make(0, rspamd=rspamd.url, rspamd_controller=rspamd.controller_url)
        await self.node.start()

        def send() -> None:
            with smtplib.SMTP("127.0.0.1", self.node.port, timeout=PATIENCE_S) as client:
                client.sendmail("x@y.org", ["bob@penncloud"], b"Subject: in\r\n\r\n" + GTUBE)

        with self.assertRaises(smtplib.SMTPDataError) as caught:
            await deferToThread(send)
        self.assertEqual(caught.exception.smtp_code, 554)

    async def test_certificate_in_the_store(self) -> None:
        """STARTTLS uses a self-signed certificate until the server has read the stored one."""
        ca = TestAuthority(self.mktemp())
        ca.issue("smtp", "smtp-1", "mx.penncloud")
        chain, key = ((ca.out / f"smtp-1.{kind}").read_text() for kind in ("pem", "key"))
        certificate = PublicCertificate("", ["mx.penncloud"], 0.0, 1e10, chain, key)
        context = ssl.create_default_context(cafile=str(ca.out / "ca.pem"))
        node = self.make(0, acme_names=["mx.penncloud"])
        await node.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(node.stop()))

        def is_trusted() -> bool:
            with socket.create_connection(("127.0.0.1", node.port), PATIENCE_S) as client:
                replies = client.makefile("rb")
                replies.readline()
                client.sendall(b"STARTTLS\r\n")
                self.assertEqual(replies.readline()[:3], b"220")
                try:
                    context.wrap_socket(client, server_hostname="mx.penncloud").close()
                except ssl.SSLCertVerificationError:
                    return False
                return True

        self.assertFalse(await deferToThread(is_trusted))
        await self.world.table.put(b"certificate", b"current", msgspec.json.encode(certificate))
        await deferToThread(wait_until, is_trusted, "the old certificate is used", PATIENCE_S)

    async def test_outgoing_message_is_sent(self) -> None:
        self.names.zone.mx["x.org"] = [(10, "mail.x.org")]
        self.names.zone.a["mail.x.org"] = ["127.0.0.1"]
        arrived: Deferred[None] = Deferred()
        self.remote.on_message = lambda: arrived.callback(None)
        await self.world.outbox.send("t", self.world.submission("b@x.org"))
        await arrived
        self.assertIn(b"Subject: hi\r\n", self.remote.messages[0])
        self.assertIn("RCPT TO:<b@x.org>", self.remote.lines)

    async def test_port_in_use_is_an_error(self) -> None:
        second = self.make(self.node.port)
        with self.assertRaises(ConfigurationError) as caught:
            await second.start()
        self.assertIn(f"cannot listen on 127.0.0.1:{self.node.port}", str(caught.exception))
        await second.stop()

    async def test_second_server_takes_over_the_port(self) -> None:
        second = self.make(self.node.port, waits_for_port=True)
        await second.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(second.stop()))
        port = self.node.port
        await self.node.stop()
        self.node = self.make(0)
        await self.node.start()

        def greeting() -> int:
            while True:
                try:
                    with smtplib.SMTP("127.0.0.1", port, timeout=PATIENCE_S) as client:
                        return client.noop()[0]
                except ConnectionRefusedError:
                    continue

        self.assertEqual(await deferToThread(greeting), 250)
        self.assertEqual(second.port, port)


class _ClockWithSockets(Clock):
    listenTCP = reactor.listenTCP


class StandbyPortTests(TestCase):
    async def setUp(self) -> None:  # type: ignore[override]
        self.clock = _ClockWithSockets()
        self.first = self.make(0)
        await self.first.open(wait=False)
        self.port = port_of(self.first.listening)

    def make(self, port: int, host: str = "127.0.0.1") -> StandbyPort:
        made = StandbyPort(self.clock, host, port, Factory.forProtocol(Protocol))
        self.addCleanup(lambda: Deferred.fromCoroutine(made.close()))
        return made

    async def test_one_waiting_process_takes_over(self) -> None:
        second, third = self.make(self.port), self.make(self.port)
        await second.open(wait=True)
        await third.open(wait=True)
        self.clock.advance(TAKEOVER_INTERVAL_S)
        self.assertIsNone(second.listening)
        await self.first.close()
        self.clock.advance(TAKEOVER_INTERVAL_S)
        self.assertEqual(port_of(second.listening), self.port)
        self.assertIsNone(third.listening)
        await second.close()
        self.clock.advance(TAKEOVER_INTERVAL_S)
        self.assertEqual(port_of(third.listening), self.port)

    async def test_free_port_is_opened_immediately(self) -> None:
        other = self.make(0)
        await other.open(wait=True)
        self.assertIsNotNone(other.listening)
        self.assertEqual(self.clock.getDelayedCalls(), [])

    async def test_closed_port_does_not_take_over(self) -> None:
        second = self.make(self.port)
        await second.open(wait=True)
        await second.close()
        await self.first.close()
        self.clock.advance(TAKEOVER_INTERVAL_S)
        self.assertIsNone(second.listening)
        self.assertEqual(self.clock.getDelayedCalls(), [])

    def frontend(self):
        self.directory = MemoryDirectory()
        port = self.make(self.port)
        fallback = Fallback(self.clock, self.directory, Smtp(port=self.port))
        fallback.start([port])
        self.addCleanup(lambda: Deferred.fromCoroutine(fallback.stop()))
        return port

    def report(self, state, mail=""):
        self.directory.set(
            NodeInfo(
                role="smtp",
                id="smtp-1",
                host="127.0.0.1",
                port=self.port,
                pid=1,
                state=state,
                mail=mail,
            )
        )

    def wait(self, seconds):
        self.clock.pump([TAKEOVER_INTERVAL_S] * round(seconds / TAKEOVER_INTERVAL_S + 2))

    async def test_frontend_that_starts_leaves_the_port_to_the_mail_server(self):
        await self.first.close()
        frontend = self.frontend()
        self.report("dead")
        self.wait(HEAD_START_S / 2)
        self.assertIsNone(frontend.listening)
        self.wait(HEAD_START_S / 2 + POLL_INTERVAL_S)
        self.assertEqual(port_of(frontend.listening), self.port)

    async def test_frontend_has_the_port_only_while_the_mail_server_is_down(self):
        frontend = self.frontend()
        self.report("live")
        self.wait(POLL_INTERVAL_S)
        await self.first.close()
        # The coordinators have not noticed the end of the mail server yet.
        self.wait(POLL_INTERVAL_S)
        self.assertEqual(port_of(frontend.listening), self.port)
        restarted = self.make(self.port)
        await restarted.open(wait=True)
        self.report("live", "stands by for mail")
        self.wait(POLL_INTERVAL_S)
        await deferLater(reactor, 0)  # The real reactor closes the socket.
        self.wait(YIELD_S)
        self.assertEqual((port_of(restarted.listening), frontend.listening), (self.port, None))
        self.report("dead")
        await restarted.close()
        self.wait(POLL_INTERVAL_S)
        self.assertEqual(port_of(frontend.listening), self.port)

    async def test_unknown_address_is_an_error(self) -> None:
        with self.assertRaises(ConfigurationError) as caught:
            await self.make(self.port, "192.0.2.1").open(wait=True)
        self.assertNotIsInstance(caught.exception, PortTaken)
