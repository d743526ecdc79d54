"""A raw client, and the base classes of the tests of servers that receive mail."""

from __future__ import annotations

import os
import smtplib
from collections.abc import Callable
from typing import Any
from unittest import mock

from attrs import evolve
from prometheus_client import CollectorRegistry
from twisted.internet import reactor
from twisted.internet.defer import Deferred, maybeDeferred
from twisted.internet.endpoints import TCP4ClientEndpoint, connectProtocol
from twisted.internet.protocol import Protocol
from twisted.internet.threads import deferToThread
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Cluster, Smtp
from penncloud.platform.connections.listening import listen, port_of
from penncloud.platform.dns.lookups import DnsClient
from penncloud.platform.environment import Environment
from penncloud.smtp.inbound_delivery import InboundDelivery
from penncloud.smtp.relay import Relay
from penncloud.smtp.server import SmtpServer, SubmissionServer
from penncloud.smtp.submission import SubmissionService
from tests.certificates import issue_certificate
from tests.harness.memory_table import MemoryTable
from tests.services.dns_zone import Zone
from tests.services.mail.world import PASSWORD, MailWorld
from tests.smtp.outbound_fixtures import transaction_to
from tests.waiting import PATIENCE_S

MESSAGE = (
    "From: Alice <alice@penncloud>\nTo: bob@penncloud\nBcc: carol@penncloud\nSubject: s\n\ntext\n"
)


class RawClient(Protocol):
    """Client that sends bytes as they are."""

    transport: Any

    def __init__(self) -> None:
        self.received = b""
        self.closed: Deferred[None] = Deferred()
        self._waiting: tuple[int, Deferred[list[str]]] | None = None

    def dataReceived(self, data: bytes) -> None:
        self.received += data
        self._check()

    def connectionLost(self, reason: Any = None) -> None:
        self._check(is_lost=True)
        self.closed.callback(None)

    def final_lines(self) -> list[str]:
        lines = self.received.decode().split("\r\n")[:-1]
        return [line for line in lines if line[3:4] == " "]

    def replies(self, count: int) -> Deferred[list[str]]:
        """Wait for this number of replies since the connection was opened, or for its end."""
        waiting: Deferred[list[str]] = Deferred()
        self._waiting = (count, waiting)
        self._check()
        return waiting

    def _check(self, is_lost: bool = False) -> None:
        if self._waiting is not None and (is_lost or len(self.final_lines()) >= self._waiting[0]):
            (_, waiting), self._waiting = self._waiting, None
            waiting.callback(self.final_lines())

    def send(self, data: bytes) -> None:
        assert self.transport is not None
        self.transport.write(data)


class ServerCase(TestCase):
    config = Smtp()
    max_message_bytes = Cluster().max_message_bytes

    async def setUp(self) -> None:  # type: ignore[override]
        self.world = MailWorld(reactor)
        self.world.offset_s = 1_700_000_000.0 - reactor.seconds()
        self.dns = DnsClient(Zone({}))
        self.start(self.world.environment)

    async def restart(self, **changes: Any) -> None:
        """Replace the server by one with these changes to its environment."""
        await self.tearDown()
        self.start(evolve(self.world.environment, **changes))

    def start(self, environment: Environment) -> None:
        self.server = SmtpServer(
            environment,
            InboundDelivery(
                environment,
                self.world.local_delivery,
                self.world.outbox,
                "mx.penncloud",
                self.dns,
                is_private=True,
            ),
            CollectorRegistry(),
            self.config,
            self.max_message_bytes,
        )
        self.port: Any = reactor.listenTCP(0, self.server, interface="127.0.0.1")
        self.clients: list[RawClient] = []

    async def tearDown(self) -> None:  # type: ignore[override]
        await self.port.stopListening()
        for client in self.clients:
            if client.transport is not None:
                client.transport.abortConnection()
        for client in self.clients:
            await client.closed
        await self.server.stop()

    async def wait_for(self, condition: Callable[[], bool]) -> None:
        for _ in range(10_000):
            if condition():
                return
            turn: Deferred[None] = Deferred()
            reactor.callLater(0, turn.callback, None)
            await turn

    async def connect(self, source: str = "127.0.0.1") -> RawClient:
        port = self.port.getHost().port
        endpoint = TCP4ClientEndpoint(reactor, "127.0.0.1", port, bindAddress=(source, 0))
        client: RawClient = await connectProtocol(endpoint, RawClient())
        self.clients.append(client)
        await client.replies(1)
        return client

    async def send_commands(self, *lines: bytes, count: int | None = None) -> list[str]:
        """Send EHLO and these commands at once. Return the replies to the commands."""
        client = await self.connect()
        client.send(b"EHLO me\r\n" + b"".join(line + b"\r\n" for line in lines))
        replies = await client.replies(2 + (len(lines) if count is None else count))
        return replies[2:]

    async def send_message(self, body: bytes, *more: bytes, count: int = 0) -> list[str]:
        """Send a message to bob. Return the replies that follow 354."""
        client = await self.connect()
        client.send(b"EHLO me\r\nMAIL FROM:<x@y.org>\r\nRCPT TO:<bob@penncloud>\r\nDATA\r\n")
        replies = await client.replies(5)
        self.assertEqual(replies[-1][:3], "354")
        client.send(body)
        replies = await client.replies(6 + count)
        return replies[5:]

    async def inbox(self, name: str = "bob") -> list[Any]:
        return (await self.world.local_delivery.mailbox(name).page("inbox"))[0]

    async def raw(self, received: Any) -> bytes:
        return await self.world.bodies.read_all(received.entry.id, 100_000_000)

    async def smtplib(self, f: Callable[[smtplib.SMTP], Any]) -> Any:
        port = self.port.getHost().port

        def run() -> Any:
            with smtplib.SMTP("127.0.0.1", port, timeout=PATIENCE_S) as client:
                return f(client)

        return await deferToThread(run)


class SubmissionCase(TestCase):
    async def setUp(self, **settings: Any) -> None:  # type: ignore[override]
        self.world = world = MailWorld(reactor, **settings)
        authenticator = world.cloud.authenticator
        self.server = SmtpServer(
            world.environment,
            InboundDelivery(
                world.environment,
                world.local_delivery,
                world.outbox,
                "mx.test",
                DnsClient(Zone({})),
            ),
            CollectorRegistry(),
            Smtp(id="smtp-1"),
            100_000,
        )
        service = SubmissionService(
            world.environment, authenticator, world.local_delivery, world.outbox, "mx.test"
        )
        submission = SubmissionServer(self.server, service, is_encrypted=False)
        self.listening: Any = await listen(reactor, "127.0.0.1", 0, submission)

    async def tearDown(self) -> None:  # type: ignore[override]
        await maybeDeferred(self.listening.stopListening)
        await self.server.stop()

    async def run_client(self, use: Callable[[smtplib.SMTP], Any], login: str = "alice") -> Any:
        def run() -> Any:
            with smtplib.SMTP("127.0.0.1", port_of(self.listening), timeout=30) as client:
                if login:
                    client.login(login, PASSWORD)
                return use(client)

        return await deferToThread(run)

    async def refused(self, error: type[smtplib.SMTPException], *args: Any, **more: Any) -> str:
        """Send a message, and return the text of the refusal."""
        with self.assertRaises(error) as caught:
            await self.run_client(lambda client: client.sendmail(*args), **more)
        return str(caught.exception)

    async def check_smart_host(self) -> None:
        """Another cloud sends its mail through this server, after a login over TLS."""
        self.server.certificate, ca = issue_certificate(self.mktemp(), "127.0.0.1")
        authorities = mock.patch.dict(os.environ, SSL_CERT_FILE=str(ca))
        authorities.start()
        self.addCleanup(authorities.stop)
        for password, code in ((PASSWORD, 250), ("wrong", 0)):
            config = Smtp(
                hostname="mx.example.org",
                smart_host=f"127.0.0.1:{port_of(self.listening)}",
                smart_host_user="alice",
                smart_host_password=password,
            )
            relay = Relay(self.world.environment, config, DnsClient(Zone({})), self.world.table)
            content = MESSAGE.replace("\n", "\r\n").encode()
            transaction = transaction_to("bob@penncloud", content=content)
            replies = await relay.send("penncloud", transaction)
            self.assertEqual(replies["bob@penncloud"].code, code, replies)
        self.assertEqual(len((await self.world.local_delivery.mailbox("bob").page("inbox"))[0]), 1)


class MemoryTableClient:
    """The in-memory table as a client with connections."""

    def __init__(self, table: MemoryTable) -> None:
        self.table = table

    def start(self) -> None: ...

    def stop(self) -> None: ...

    def use_coordinators(self, addresses: object) -> None: ...

    def __getattr__(self, name: str) -> Any:
        return getattr(self.table, name)
