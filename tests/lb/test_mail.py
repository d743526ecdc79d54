"""The balancer forwards mail programs, on real sockets, to servers that the test controls."""

from __future__ import annotations

from typing import Any

from attrs import define, evolve, field
from msgspec.structs import replace
from prometheus_client import CollectorRegistry
from twisted.internet import reactor as _reactor
from twisted.internet.defer import Deferred, maybeDeferred
from twisted.internet.endpoints import TCP4ClientEndpoint
from twisted.internet.interfaces import IHalfCloseableProtocol, ISSLTransport
from twisted.internet.protocol import Factory, Protocol, connectionDone
from twisted.internet.task import deferLater
from twisted.internet.tcp import Connection
from twisted.python.failure import Failure
from twisted.trial.unittest import TestCase
from zope.interface import implementer

from penncloud.lb.node import LbNode
from penncloud.platform.config import Cluster, Imap, Lb
from penncloud.platform.connections.listening import PausedPorts, port_of
from penncloud.platform.connections.proxy_protocol import listen_for_balancers
from penncloud.platform.environment import Environment, LocalServers
from penncloud.platform.process import real_environment
from penncloud.platform.tls import Credentials, ServerCertificate, UnverifiedTls, peer_of
from penncloud.rpc.endpoints import connect
from penncloud.store.client.directory import NodeInfo
from tests.certificates import TestAuthority
from tests.harness.memory_directory import MemoryDirectory
from tests.processes.ports import free_ports

reactor: Any = _reactor
_LARGE = b"x" * 64 * 1024 * 1024


@implementer(IHalfCloseableProtocol)
class End(Protocol):
    """One end of a forwarded connection."""

    transport: Any

    def __init__(self, greeting: bytes = b"") -> None:
        self.received = bytearray()
        self.has_ended = False
        self._greeting = greeting
        self._waiting: list[tuple[int, Deferred[None]]] = []
        self.lost: Deferred[None] = Deferred()

    def connectionMade(self) -> None:
        self.transport.write(self._greeting)

    def dataReceived(self, data: bytes) -> None:
        self.received += data
        for waiting in list(self._waiting):
            if len(self.received) >= waiting[0]:
                self._waiting.remove(waiting)
                waiting[1].callback(None)

    async def read(self, size: int) -> bytes:
        """Wait for `size` bytes and remove them."""
        if len(self.received) < size:
            enough: Deferred[None] = Deferred()
            self._waiting.append((size, enough))
            await enough
        data = bytes(self.received[:size])
        del self.received[:size]
        return data

    def readConnectionLost(self) -> None:
        self.has_ended = True
        self.transport.write(b"bye")
        self.transport.loseConnection()

    def writeConnectionLost(self) -> None:
        pass

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self.lost.callback(None)


@define
class MailServer:
    """A server that greets each client with its own id."""

    node: NodeInfo
    listening: Any
    connections: list[End] = field(factory=list)

    @classmethod
    async def start(cls, number: int, environment: Environment) -> MailServer:
        """With credentials, it is on another machine."""
        credentials = environment.credentials
        host = "127.0.0.2" if credentials else "127.0.0.1"
        connections: list[End] = []

        def build() -> End:
            connections.append(End(f"imap-{number}".encode()))
            return connections[-1]

        token = f"token {number}"
        role, services = Imap(id="imap", host=host), {"imap": Factory.forProtocol(build)}
        listening = await listen_for_balancers(environment, role, token, services)
        node = NodeInfo(
            "imap",
            f"imap-{number}",
            host,
            1,
            1,
            "live",
            proxy_token=token,
            proxy_port=port_of(listening),
            machine="machine-2" if credentials else "",
        )
        return cls(node, listening, connections)

    async def stop(self) -> None:
        await maybeDeferred(self.listening.stopListening)
        for connection in self.connections:
            connection.transport.abortConnection()


class MailBalancerTests(TestCase):
    local_servers = None

    def environment(self, role, node_id):
        environment = real_environment(reactor, self.credentials(role, node_id))
        return evolve(environment, local_servers=self.local_servers)

    def credentials(self, role: str, node_id: str) -> Credentials | None:
        return None

    async def setUp(self) -> None:  # type: ignore[override]
        self.directory = MemoryDirectory()
        self.port = free_ports(1)
        role = Lb(id="lb-1", port=0, imap_port=self.port, max_mail_connections_per_client=3)
        self.balancer = LbNode(
            self.environment("lb", "lb-1"),
            Cluster(machine="machine-1"),
            role,
            self.directory,
            CollectorRegistry(),
        )
        await self.balancer.start()
        self.servers = [
            await MailServer.start(number, self.environment("imap", f"imap-{number}"))
            for number in (1, 2)
        ]
        self.directory.set(*(server.node for server in self.servers))
        self.clients: list[End] = []

    async def tearDown(self) -> None:  # type: ignore[override]
        for client in self.clients:
            client.transport.abortConnection()
            await client.lost
        for server in self.servers:
            await server.stop()
        await self.balancer.stop()
        for server in self.servers:
            for connection in server.connections:
                await connection.lost

    async def connect(self) -> End:
        endpoint = TCP4ClientEndpoint(reactor, "127.0.0.1", self.port)
        client: End = await connect(endpoint, End)
        self.clients.append(client)
        return client

    async def greeting(self) -> bytes:
        return await (await self.connect()).read(6)

    async def test_round_robin(self) -> None:
        """New connections go to live, enabled servers in turn."""
        self.assertEqual(
            [await self.greeting() for _ in range(3)], [b"imap-1", b"imap-2", b"imap-1"]
        )
        self.directory.set(replace(self.servers[0].node, state="dead"), self.servers[1].node)
        self.assertEqual([await self.greeting() for _ in range(2)], [b"imap-2", b"imap-2"])
        self.directory.set(self.servers[0].node, replace(self.servers[1].node, enabled=False))
        self.assertEqual([await self.greeting() for _ in range(2)], [b"imap-1", b"imap-1"])

    async def test_servers_of_the_own_machine_are_preferred(self):
        other, own = self.servers
        for state in ("live", "suspected"):
            self.directory.set(other.node, replace(own.node, machine="machine-1", state=state))
            self.assertEqual([await self.greeting() for _ in range(2)], [b"imap-2", b"imap-2"])
        await own.stop()
        self.assertEqual(await self.greeting(), b"imap-1")

    async def test_a_stalled_server_is_better_than_none(self):
        for state in ("suspected", "dead"):
            self.directory.set(replace(self.servers[1].node, machine="machine-1", state=state))
        self.assertEqual(await self.greeting(), b"imap-2")

    async def test_connections_to_a_silent_machine_are_closed(self):
        node = replace(self.servers[0].node, machine="machine-3")
        self.directory.set(node, self.servers[1].node)
        for _ in self.servers:
            await self.greeting()
        self.directory.set(replace(node, state="dead"), self.servers[1].node)
        await self.clients[0].lost
        self.assertFalse(self.clients[1].lost.called)

    async def test_refused_connection(self) -> None:
        """The next server gets the client, before the coordinators notice that the first one is dead."""
        await self.servers[0].stop()
        self.assertEqual([await self.greeting() for _ in range(2)], [b"imap-2", b"imap-2"])

    async def test_no_server(self) -> None:
        """The client's connection is closed."""
        self.directory.set()
        await (await self.connect()).lost

    async def test_server_dies(self) -> None:
        """The clients of a dead server are disconnected, so that they connect to another server."""
        client = await self.connect()
        await client.read(6)
        await self.servers[0].stop()
        await client.lost
        self.assertEqual(await self.greeting(), b"imap-2")

    async def test_half_closed_connection(self) -> None:
        """A client that sends nothing more still receives the response."""
        client = await self.connect()
        await client.read(6)
        client.transport.write(b"LOGOUT")
        client.transport.loseWriteConnection()
        self.assertEqual(await client.read(3), b"bye")
        await client.lost
        self.assertEqual(bytes(self.servers[0].connections[0].received), b"LOGOUT")

    async def test_flow_control(self) -> None:
        """The balancer does not read from one side what the other side does not accept."""
        client = await self.connect()
        await client.read(6)
        server = self.servers[0].connections[0]
        for sender, receiver in (client, server), (server, client):
            receiver.transport.pauseProducing()
            sender.transport.write(_LARGE)
            for _ in range(2000):  # enough turns of the reactor to read everything
                await deferLater(reactor, 0)
            unsent = len(sender.transport.dataBuffer) - sender.transport.offset
            self.assertGreater(unsent + sender.transport._tempDataLen, len(_LARGE) // 4)
            receiver.transport.resumeProducing()
            self.assertEqual(len(await receiver.read(len(_LARGE))), len(_LARGE))

    async def test_limit_per_client(self) -> None:
        """At the limit, a new connection replaces the client's longest idle connection."""
        clients = [await self.connect() for _ in range(3)]
        for client in clients:
            await client.read(6)
        clients[0].transport.write(b"NOOP")
        await self.servers[0].connections[0].read(4)
        await self.greeting()
        await clients[1].lost
        self.assertFalse(clients[0].lost.called or clients[2].lost.called)


class DirectTests(MailBalancerTests):
    """The same with servers in the balancer's process."""

    def setUp(self):
        self.local_servers = LocalServers()
        return Deferred.fromCoroutine(super().setUp())

    async def test_server_has_the_clients_socket_and_can_start_tls(self):
        client = await self.connect()
        await client.read(6)
        [server] = self.servers[0].connections
        self.assertEqual(server.transport.getHandle().getsockname()[1], self.port)
        files = TestAuthority(self.mktemp()).issue("imap", "public")
        server.transport.startTLS(ServerCertificate.configured(files.certificate, files.key, ""))
        client.transport.startTLS(UnverifiedTls("public"))
        client.transport.write(b"LOGIN")
        self.assertEqual(await server.read(5), b"LOGIN")
        server.transport.write(b"OK")
        server.transport.loseConnection()
        self.assertEqual(await client.read(2), b"OK")

    async def test_clients_wait_while_the_server_fetches_its_certificate(self):
        paused = PausedPorts(reactor, [self.servers[0].listening], 60)
        client = await self.connect()
        self.assertEqual(await self.greeting(), b"imap-2")
        self.assertEqual(self.servers[0].connections, [])
        paused.resume()
        self.assertEqual(await client.read(6), b"imap-1")


class TunnelTests(MailBalancerTests):
    """The same with servers on another machine."""

    def setUp(self):
        self.authority = TestAuthority(self.mktemp())
        return Deferred.fromCoroutine(super().setUp())

    async def tearDown(self):
        await super().tearDown()
        # The balancer's ends of the tunnels close a little later.
        while any(isinstance(each, Connection) for each in reactor.getReaders()):
            await deferLater(reactor, 0.001)

    def credentials(self, role, node_id):
        return self.authority.issue(role, node_id)

    async def test_half_closed_connection(self):
        client = await self.connect()
        await client.read(6)
        client.transport.write(b"LOGOUT")
        client.transport.loseWriteConnection()
        await client.lost
        self.assertEqual(bytes(self.servers[0].connections[0].received), b"LOGOUT")

    async def test_client_starts_tls_of_its_own(self):
        """The server does not take the tunnel for an encryption that begins at the client."""
        client = await self.connect()
        await client.read(6)
        [server] = self.servers[0].connections
        self.assertEqual(peer_of(server.transport.transport).id, "lb-1")
        self.assertFalse(ISSLTransport.providedBy(server.transport))
        files = self.authority.issue("imap", "public")
        server.transport.startTLS(ServerCertificate.configured(files.certificate, files.key, ""))
        client.transport.startTLS(UnverifiedTls("public"))
        client.transport.write(b"LOGIN")
        self.assertEqual(await server.read(5), b"LOGIN")
        server.transport.write(b"OK")
        server.transport.loseConnection()
        self.assertEqual(await client.read(2), b"OK")
        self.assertEqual(client.transport.getPeerCertificate().get_subject().CN, "public")
