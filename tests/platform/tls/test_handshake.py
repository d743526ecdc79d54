"""Mutual TLS on real sockets."""

from __future__ import annotations

import shutil
import time
from pathlib import Path
from typing import Any

from attrs import evolve
from OpenSSL import crypto
from twisted.internet import reactor
from twisted.internet.defer import CancelledError, Deferred, DeferredQueue, gatherResults
from twisted.internet.endpoints import TCP4ClientEndpoint, connectProtocol
from twisted.internet.protocol import Factory, Protocol, connectionDone
from twisted.internet.task import Clock
from twisted.internet.testing import EventLoggingObserver, StringTransport
from twisted.logger import globalLogPublisher
from twisted.python.failure import Failure
from twisted.trial.unittest import SynchronousTestCase, TestCase

from penncloud.platform.connections.listening import listen, listen_internal, port_of
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.process import real_environment
from penncloud.platform.tls import Credentials, authenticated, handshake, peer_of
from penncloud.platform.tls.handshake import HANDSHAKE_TIMEOUT_S, HandshakeFailed
from penncloud.rpc.endpoints import internal_endpoint
from tests.certificates import TestAuthority


class _Echo(Protocol):
    """Sends data back, preceded by the name of the client."""

    made = 0

    def connectionMade(self) -> None:
        _Echo.made += 1

    def dataReceived(self, data: bytes) -> None:
        assert self.transport is not None
        self.transport.write(f"{peer_of(self.transport)}: ".encode() + data)


class _Client(Protocol):
    def __init__(self) -> None:
        self.heard: DeferredQueue[bytes] = DeferredQueue()
        self.ended: Deferred[None] = Deferred()

    def dataReceived(self, data: bytes) -> None:
        self.heard.put(data)

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self.ended.callback(None)


class _Relay(Protocol):
    """Forwards a connection to another port, and records what both sides send."""

    transport: Any

    def __init__(self, port: int, record: bytearray) -> None:
        self._port = port
        self._record = record
        self._other: Deferred[Any] = Deferred()

    def connectionMade(self) -> None:
        endpoint = TCP4ClientEndpoint(reactor, "127.0.0.1", self._port)
        connectProtocol(endpoint, _RelayEnd(self, self._record)).chainDeferred(self._other)

    def dataReceived(self, data: bytes) -> None:
        self._record += data
        self._other.addCallback(lambda end: end.transport.write(data) or end)

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self._other.addCallback(lambda end: end.transport.loseConnection())


class _RelayEnd(Protocol):
    def __init__(self, relay: _Relay, record: bytearray) -> None:
        self._relay = relay
        self._record = record

    def dataReceived(self, data: bytes) -> None:
        self._record += data
        self._relay.transport.write(data)

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self._relay.transport.loseConnection()


def _quiet(kind: type[Protocol]) -> Any:
    factory: Any = Factory.forProtocol(kind)
    factory.noisy = False
    return factory


class HandshakeTests(TestCase):
    async def setUp(self) -> None:  # type: ignore[override]
        self.ca = TestAuthority(self.mktemp())
        self.world = real_environment(reactor)
        self.events = EventLoggingObserver.createWithCleanup(self, globalLogPublisher)
        _Echo.made = 0
        server = self.as_(self.ca.issue("storage", "storage-1"))
        listening = await listen_internal(server, "127.0.0.1", 0, _quiet(_Echo), ("http", "admin"))
        self.addCleanup(listening.stopListening)
        self.port = port_of(listening)
        self.factory = listening.factory

    async def test_handshake_that_ends_after_the_stop(self) -> None:
        """The stopped server gets no connection that it would never close."""
        self.factory.wrappedFactory.doStop()
        client = await self.connect(self.ca.issue("http", "http-1"))
        await client.ended
        self.assertEqual(_Echo.made, 0)

    def as_(self, credentials: Credentials | None) -> Environment:
        return evolve(self.world, credentials=credentials)

    async def connect(
        self,
        credentials: Credentials,
        *roles: str,
        host: str = "127.0.0.1",
        port: int = 0,
        any_version: bool = False,
    ) -> _Client:
        """Connect to a server with one of `roles`."""
        endpoint = internal_endpoint(
            self.as_(credentials),
            host,
            port or self.port,
            5,
            roles or ("storage",),
            any_version=any_version,
        )
        client: Any = await endpoint.connect(_quiet(_Client))
        self.addCleanup(lambda: client.ended)
        self.addCleanup(lambda: client.ended.called or client.transport.abortConnection())
        return client  # type: ignore[no-any-return]

    def rejections(self) -> list[str]:
        return [
            str(event["reason"])
            for event in self.events
            if str(event.get("log_format")).startswith("rejected connection")
        ]

    async def assert_rejected(self, credentials: Credentials, *, any_version: bool = False) -> None:
        """Connect, and expect the server to close the connection."""
        client = await self.connect(credentials, any_version=any_version)
        client.transport.write(b"let me in")  # type: ignore[union-attr]
        await client.ended
        self.assertEqual(client.heard.size or len(client.heard.pending), 0)

    async def test_both_sides_know_the_peer(self) -> None:
        client = await self.connect(self.ca.issue("http", "http-7"))
        self.assertEqual(str(peer_of(client.transport)), "storage-1 (storage)")
        client.transport.write(b"hello")  # type: ignore[union-attr]
        self.assertEqual(await client.heard.get(), b"http-7 (http): hello")

    async def record_exchange(self, credentials: Credentials, host: str = "127.0.0.1") -> bytes:
        """Exchange two messages through a relay that listens on `host`. Return all transmitted data."""
        record = bytearray()
        factory: Any = Factory.forProtocol(lambda: _Relay(self.port, record))
        factory.noisy = False
        listening = await listen(reactor, host, 0, factory)
        self.addCleanup(listening.stopListening)
        client = await self.connect(credentials, host=host, port=port_of(listening))
        for message in (b"hello", b"again"):
            client.transport.write(message)  # type: ignore[union-attr]
            self.assertEqual(await client.heard.get(), b"http-7 (http): " + message)
        return bytes(record)

    async def test_connection_within_the_machine(self) -> None:
        """Only the handshake is encrypted."""
        record = await self.record_exchange(self.ca.issue("http", "http-7"))
        self.assertEqual(record.count(b"hello"), 2)
        self.assertEqual(record.count(b"http-7 (http): again"), 1)

    async def test_connection_between_addresses(self) -> None:
        record = await self.record_exchange(self.ca.issue("http", "http-7"), "127.0.0.2")
        self.assertNotIn(b"hello", record)

    async def test_connection_through_a_tunnel(self) -> None:
        """The other machine seems to be local, but its kernel has another id."""
        client = self.ca.issue("http", "http-7")
        client.local_protocol = b"penncloud-local-other"
        self.assertNotIn(b"hello", await self.record_exchange(client))

    async def test_incompatible_version(self) -> None:
        """Both sides reject the other one, and say why."""
        client = self.ca.issue("http", "http-7")
        client.protocol = client.local_protocol = b"penncloud-1"
        with self.assertRaisesRegex(HandshakeFailed, r"storage-1 \(storage\) runs an incompatible"):
            await self.connect(client)
        # Earlier versions do not check the server's version.
        await self.assert_rejected(client, any_version=True)
        self.assertEqual(
            self.rejections(), ["http-7 (http) runs an incompatible version of PennCloud"]
        )
        self.assertEqual(_Echo.made, 0)

    async def test_program_of_administrator(self) -> None:
        """An administrator's program names no version."""
        admin = self.ca.issue("admin", "admin")
        admin.protocol = admin.local_protocol = b"other"
        client = await self.connect(admin, any_version=True)
        client.transport.write(b"hello")  # type: ignore[union-attr]
        self.assertEqual(await client.heard.get(), b"admin (admin): hello")

    async def test_client_with_wrong_role(self) -> None:
        await self.assert_rejected(self.ca.issue("lb", "lb-1"))
        self.assertEqual(self.rejections(), ["lb-1 (lb) is not one of admin, http"])
        self.assertEqual(_Echo.made, 0)

    async def test_client_of_another_cluster(self) -> None:
        other = TestAuthority(self.mktemp())
        stranger = other.issue("http", "http-1")
        mixed = Credentials(str(self.ca.out / "ca.pem"), stranger.certificate, stranger.key)
        await self.assert_rejected(mixed)
        self.assertIn("authority", self.rejections()[0])

    async def test_expired_certificate(self) -> None:
        self.ca.authority.now = lambda: 1_000_000_000.0
        await self.assert_rejected(self.ca.issue("http", "http-1"))
        self.assertEqual(self.rejections(), ["the certificate has expired"])

    async def test_certificate_from_a_clock_that_was_ahead(self) -> None:
        """It is accepted, with the usual check of its role."""
        self.ca.authority.now = lambda: time.time() + 7200
        await self.assert_rejected(self.ca.issue("smtp", "smtp-1"))
        self.assertIn("is not one of", self.rejections()[0])
        client = await self.connect(self.ca.issue("http", "http-1"))
        client.transport.write(b"x")
        self.assertEqual(await client.heard.get(), b"http-1 (http): x")
        client.transport.loseConnection()
        await client.ended

    async def test_server_with_wrong_role(self) -> None:
        client = self.ca.issue("http", "http-7")
        with self.assertRaisesRegex(HandshakeFailed, r"storage-1 \(storage\) is not one of coord"):
            await self.connect(client, "coordinator")
        self.assertEqual(_Echo.made, 0)

    async def test_server_without_tls(self) -> None:
        """An attempt can be cancelled, and fails if the server closes the connection."""
        accepted: DeferredQueue[Any] = DeferredQueue()

        def accept() -> _Client:
            client = _Client()
            accepted.put(client)
            return client

        listening = await listen(reactor, "127.0.0.1", 0, Factory.forProtocol(accept))
        self.addCleanup(listening.stopListening)
        environment = self.as_(self.ca.issue("http", "http-7"))
        endpoint = internal_endpoint(environment, "127.0.0.1", port_of(listening), 5, ("storage",))

        attempt = endpoint.connect(_quiet(_Client))
        server = await accepted.get()
        await server.heard.get()
        attempt.cancel()
        with self.assertRaises(CancelledError):
            await attempt
        await server.ended

        attempt = endpoint.connect(_quiet(_Client))
        server = await accepted.get()
        await server.heard.get()
        server.transport.loseConnection()
        with self.assertRaisesRegex(HandshakeFailed, "closed the connection"):
            await attempt

    async def test_client_without_tls(self) -> None:
        """A client without TLS causes one log line and no traceback."""
        endpoint = TCP4ClientEndpoint(reactor, "127.0.0.1", self.port)
        for words in (b"GET;a;b\r\n", b"\0\0\0\x04abcd", b"GET / HTTP/1.1\r\n\r\n"):
            client: Any = await connectProtocol(endpoint, _Client())
            client.transport.write(words)
            await client.ended
        self.assertEqual(len(self.rejections()), 1)
        self.assertIn("not a TLS connection", self.rejections()[0])
        self.assertEqual(_Echo.made, 0)
        self.assertEqual([each for each in self.events if "log_failure" in each], [])

    async def test_port_check_is_not_logged(self) -> None:
        endpoint = TCP4ClientEndpoint(reactor, "127.0.0.1", self.port)
        client: Any = await connectProtocol(endpoint, _Client())
        client.transport.loseConnection()
        await client.ended
        await self.connect(self.ca.issue("http", "http-7"))
        self.assertEqual(self.rejections(), [])

    async def test_renewed_certificate(self) -> None:
        """Invalid files are logged, and the previous certificate stays in use."""
        mine = self.ca.issue("http", "http-7")
        await self.connect(mine)
        before = mine.context()
        key = (self.ca.out / "http-7.key").read_bytes()
        self.ca.issue("http", "http-7")
        await self.connect(mine)
        self.assertIsNot(mine.context(), before)
        renewed = mine.context()
        (self.ca.out / "http-7.key").write_bytes(key)  # of the certificate before
        await self.connect(mine)
        await self.connect(mine)
        self.assertIs(mine.context(), renewed)
        errors = [each for each in self.events if each["log_level"].name == "error"]
        self.assertEqual(len(errors), 1)

    async def test_replacement_of_the_authority(self) -> None:
        old = self.ca.issue("http", "http-old")
        for name in ("ca.pem", "http-old.pem", "http-old.key"):
            (self.ca.out / f"kept-{name}").write_bytes((self.ca.out / name).read_bytes())
        authority, out = self.ca.authority, self.ca.out
        authority.rotate("begin", out)
        await self.connect(old)
        authority.rotate("switch")
        authority.publish(out)
        await self.connect(old)
        new = self.ca.issue("http", "http-new")
        self.ca.issue("storage", "storage-1")
        for member in (old, new):
            client = await self.connect(member)
            client.transport.write(b"hello")  # type: ignore[union-attr]
            self.assertIn(b"hello", await client.heard.get())
        authority.rotate("finish", out)
        await self.connect(new)
        stale = Credentials(
            str(out / "ca.pem"), str(out / "kept-http-old.pem"), str(out / "kept-http-old.key")
        )
        await self.assert_rejected(stale)

    async def test_open_connections_are_checked_again(self) -> None:
        self.patch(handshake, "CHECK_INTERVAL_S", 0.05)
        authority, out = self.ca.authority, self.ca.out
        old = self.ca.issue("http", "http-1")
        apart = self.mktemp()
        shutil.copytree(out, apart)
        # This client always trusts the old authority, so only the server can close the connection.
        stale = await self.connect(Credentials.at(apart, "http-1"))
        # The server trusts this client, but the client will no longer trust the server.
        renewed = await self.connect(old)
        authority.rotate("begin", out)
        authority.rotate("switch")
        authority.publish(out)
        self.ca.issue("http", "http-1")
        self.ca.issue("storage", "storage-1")
        good = await self.connect(old)
        authority.rotate("finish", out)
        await gatherResults([stale.ended, renewed.ended])
        good.transport.write(b"hello")  # type: ignore[union-attr]
        self.assertIn(b"hello", await good.heard.get())
        self.assertFalse(good.ended.called)
        errors = [
            str(event["error"])
            for event in self.events
            if str(event["log_format"]).startswith("closed connection")
        ]
        self.assertEqual(set(errors), {"the certificate is from an untrusted authority"})

    def test_verification_errors(self) -> None:
        def certificate(of: Credentials) -> crypto.X509:
            pem = Path(of.certificate).read_bytes()
            return crypto.load_certificate(crypto.FILETYPE_PEM, pem)

        mine = self.ca.issue("http", "http-1")
        self.assertEqual(mine.verification_error(certificate(mine)), "")
        self.ca.authority.now = lambda: 1_000_000_000.0
        old = self.ca.issue("http", "http-2")
        self.assertEqual(mine.verification_error(certificate(old)), "the certificate has expired")
        self.ca.authority.now = lambda: time.time() + 86400.0
        young = self.ca.issue("http", "http-3")
        self.assertEqual(mine.verification_error(certificate(young)), "")
        stranger = TestAuthority(self.mktemp()).issue("http", "http-1")
        self.assertIn("authority", mine.verification_error(certificate(stranger)))


class CredentialsTests(SynchronousTestCase):
    def test_invalid_files(self) -> None:
        ca = TestAuthority(self.mktemp())
        good = ca.issue("http", "http-1")
        ca.issue("http", "http-2")
        nothing = ca.out / "nothing.pem"
        nothing.write_bytes(b"")
        for paths, text in (
            ((good.ca, good.certificate, str(ca.out / "gone.key")), "gone.key: No such file"),
            ((good.ca, good.certificate, str(ca.out / "http-2.key")), "http-2.key: .*mismatch"),
            ((good.ca, str(nothing), good.key), "nothing.pem"),
            ((str(nothing), good.certificate, good.key), "nothing.pem"),
            ((good.ca, good.ca, good.key), "ca.pem: .*not the name of a PennCloud server"),
        ):
            with self.assertRaisesRegex(ConfigurationError, text):
                Credentials(*paths).context()

    def test_handshake_timeout(self) -> None:
        ca = TestAuthority(self.mktemp())
        clock = Clock()
        factory = authenticated(clock, ca.issue("http", "http-1"), ("http",), _quiet(_Echo))
        protocol = factory.buildProtocol(None)
        transport = StringTransport()
        protocol.makeConnection(transport)
        clock.advance(HANDSHAKE_TIMEOUT_S - 1)
        self.assertFalse(transport.disconnected)
        clock.advance(1)
        self.assertTrue(transport.disconnected)
        protocol.connectionLost(Failure(ConnectionError()))
        self.assertEqual(clock.getDelayedCalls(), [])
