"""An IMAP server on a loopback port, with mail services on an in-memory table."""

from __future__ import annotations

from typing import Any

from attrs import define
from prometheus_client import CollectorRegistry
from twisted.internet import reactor
from twisted.internet.defer import Deferred, maybeDeferred
from twisted.internet.endpoints import HostnameEndpoint, connectProtocol
from twisted.internet.protocol import connectionDone
from twisted.protocols.basic import LineReceiver
from twisted.python.failure import Failure
from twisted.trial.unittest import TestCase

from penncloud.imap.context import ImapContext
from penncloud.imap.node import ImapServer
from penncloud.imap.open_connections import ImapConnections
from penncloud.platform.config import Imap
from penncloud.platform.connections.listening import listen, port_of
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.message.summary import summarize
from tests.harness.environment import SkippingReactor
from tests.services.mail.world import PASSWORD, MailWorld

HELLO = b"From: a@example.org\r\nSubject: Hello\r\n\r\ntext\r\n"


class RawClient(LineReceiver):
    """Sends commands as they are given, and returns the lines of the responses."""

    MAX_LENGTH = 1_000_000
    transport: Any

    def __init__(self) -> None:
        self._lines: list[str] = []
        self._waiting: Deferred[None] | None = None
        self._count = 0
        self.lost: Deferred[None] = Deferred()

    def lineReceived(self, line: bytes) -> None:
        self._lines.append(line.decode())
        waiting, self._waiting = self._waiting, None
        if waiting is not None:
            waiting.callback(None)

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self.lost.callback(None)

    async def line(self) -> str:
        """Return the next line."""
        if not self._lines:
            self._waiting = Deferred()
            await self._waiting
        return self._lines.pop(0)

    async def command(self, text: str) -> list[str]:
        """Send a command, and return the lines of its response. The last one has no tag."""
        self._count += 1
        tag = f"a{self._count} "
        self.sendLine((tag + text).encode())
        lines = [await self.line()]
        while not lines[-1].startswith(tag):
            lines.append(await self.line())
        return [*lines[:-1], lines[-1].removeprefix(tag)]


@define
class ImapWorld:
    """`port` is the port of the server. The users are alice and bob."""

    mail: MailWorld
    port: int
    connections: ImapConnections
    context: ImapContext
    _listening: Any

    @classmethod
    async def start(
        cls, reactor: Any, config: Imap | None = None, mail: MailWorld | None = None, **parts: Any
    ) -> ImapWorld:
        """With `mail`, it is a further server of that cloud. `parts` are for `ImapContext`."""
        mail = mail or MailWorld(reactor)
        config = config or Imap(id="imap-1")
        context = ImapContext(mail.cloud, config, None, **parts)
        connections = ImapConnections(reactor, CollectorRegistry(), config)
        server = ImapServer(context, connections, is_encrypted=False)
        listening = await listen(reactor, "127.0.0.1", 0, server)
        return cls(mail, port_of(listening), connections, context, listening)

    async def stop(self) -> None:
        await maybeDeferred(self._listening.stopListening)
        await self.connections.stop()

    async def client(self, name: str = "bob") -> RawClient:
        """Return a client that has logged in, or has just connected if `name` is empty."""
        endpoint = HostnameEndpoint(self.mail.clock, "127.0.0.1", self.port)
        client: RawClient = await connectProtocol(endpoint, RawClient())
        await client.line()
        if name:
            await client.command(f'LOGIN {name} "{PASSWORD}"')
        return client

    def mailbox(self, name: str = "bob") -> Mailbox:
        return self.mail.local_delivery.mailbox(name)

    async def deliver(self, raw: bytes, name: str = "bob", return_path: str = "x@y.org") -> None:
        writer = await self.mail.bodies.open()
        await writer.write(raw)
        await writer.finish([f"inbox/{name}"])
        summary = summarize(raw, len(raw))
        entry = NewEntry(writer.message_id, writer.message_id, summary, return_path)
        await self.mailbox(name).additions.add("inbox", entry)


class SessionTestCase(TestCase):
    async def setUp(self) -> None:  # type: ignore[override]
        self.world = await ImapWorld.start(SkippingReactor(reactor))

    def session_on(self, transport: Any) -> Any:
        """Return a session that is connected to a transport in memory."""
        connections = ImapConnections(reactor, CollectorRegistry(), self.world.context.config)
        session = ImapServer(self.world.context, connections, is_encrypted=False).buildProtocol(
            None
        )
        session.makeConnection(transport)
        self.addCleanup(session.connectionLost, connectionDone)
        return session

    async def other_server(self, **parts: Any) -> ImapWorld:
        other = await ImapWorld.start(reactor, mail=self.world.mail, **parts)
        self.addCleanup(lambda: Deferred.fromCoroutine(other.stop()))
        return other

    async def tearDown(self) -> None:  # type: ignore[override]
        await self.world.stop()
