"""Tests of the key-value protocol with real connections."""

from __future__ import annotations

import socket
import ssl
from collections.abc import Callable
from typing import Any, TypeVar

import msgspec
from attrs import evolve
from twisted.internet import reactor
from twisted.internet.defer import Deferred, maybeDeferred
from twisted.internet.interfaces import IListeningPort
from twisted.internet.protocol import Factory
from twisted.internet.task import deferLater
from twisted.internet.threads import deferToThread
from twisted.trial.unittest import TestCase

from penncloud.platform.connections.listening import listen_internal
from penncloud.platform.process import real_environment
from penncloud.rpc.registration import TabletAssignment
from penncloud.store.placement.tablets import HASH_SPACE
from penncloud.store.server.factory import KeyValueFactory
from penncloud.store.shared_port import SharedPortFactory
from penncloud.store.wire.limits import MAX_DISCARD_BYTES, MAX_VALUE_BYTES
from penncloud.store.wire.messages import Put
from tests.certificates import TestAuthority
from tests.store.server.alone import SingleServer, mutate
from tests.store.server.memory_engine import MemoryEngine

_T = TypeVar("_T")
# Timeout of the client. It must be shorter than that of the test.
TIMEOUT_S = 60.0


class SocketTestCase(TestCase):
    """A client with a blocking socket, which runs in a thread."""

    def setUp(self) -> Any:
        return Deferred.fromCoroutine(self.start())

    async def start(self) -> None:
        server = SingleServer(reactor, MemoryEngine(instant=True))
        server.open()
        whole = TabletAssignment(1, 0, HASH_SPACE, 1, "storage-1", ["storage-1"], incarnation=1)
        server.assign([msgspec.structs.replace(whole, epoch=0)])
        server.assign([whole])
        self.router = server.router
        while not server.driver().tablet.is_serving:
            await deferLater(reactor, 0)
        self.text = KeyValueFactory(reactor, self.router, 32)
        self.port = await self.listen()
        self.addCleanup(lambda: Deferred.fromCoroutine(self.close()))

    async def listen(self) -> IListeningPort:
        tcp: Any = reactor
        factory = SharedPortFactory(reactor, Factory(), self.text)
        port: IListeningPort = tcp.listenTCP(0, factory, interface="127.0.0.1")
        return port

    async def close(self) -> None:
        await maybeDeferred(self.port.stopListening)
        await self.text.stop(1.0)

    async def run_client(self, conversation: Callable[[socket.socket], _T]) -> _T:
        """Connect, and call `conversation` in a thread."""
        address: Any = self.port.getHost()

        def connected() -> _T:
            with socket.create_connection((address.host, address.port), TIMEOUT_S) as client:
                return conversation(client)

        return await deferToThread(connected)


class SocketTests(SocketTestCase):
    async def test_half_closed_connection(self) -> None:
        """All replies arrive before the connection is closed, as for `printf ... | nc -N`."""

        def conversation(client: socket.socket) -> bytes:
            client.sendall(b"PUTV;r;c;3;a\r\n\r\nGET;r;c\r\n" + b"GET;r;none\r\n" * 100)
            client.shutdown(socket.SHUT_WR)
            return _read_all(client)

        expected = b"+OK;2\r\n+VAL;2;3;a\r\n\r\n" + b"-MISSING\r\n" * 100
        self.assertEqual(await self.run_client(conversation), expected)

    async def test_byte_by_byte(self) -> None:
        def conversation(client: socket.socket) -> bytes:
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for byte in b"PUTV;r;c;1;x\r\nGET;r;c\r\n":
                client.sendall(bytes((byte,)))
            client.shutdown(socket.SHUT_WR)
            return _read_all(client)

        self.assertEqual(await self.run_client(conversation), b"+OK;2\r\n+VAL;2;1;x\r\n")

    async def test_fatal_error(self) -> None:
        """The error arrives although the client is still sending."""

        def conversation(client: socket.socket) -> bytes:
            client.sendall(b"GET;r;c\r\nPUTV;r;c;%d;" % (MAX_DISCARD_BYTES + 1))
            client.sendall(b"v" * 2_000_000)
            client.shutdown(socket.SHUT_WR)
            return _read_all(client)

        answer = await self.run_client(conversation)
        self.assertTrue(answer.startswith(b"-MISSING\r\n-ERR;SIZE;"), answer)

    async def test_slow_client(self) -> None:
        """The server does not keep all replies in memory."""
        await self.write(b"v" * MAX_VALUE_BYTES)
        count = 200

        def conversation(client: socket.socket) -> tuple[int, int]:
            client.sendall(b"GET;r;c\r\n" * count)
            self.assertTrue(client.recv(1))
            held = max(
                len(protocol.transport.dataBuffer)  # type: ignore[union-attr]
                for protocol in self.text.connections
            )
            client.shutdown(socket.SHUT_WR)
            return held, len(_read_all(client)) + 1

        held, received = await self.run_client(conversation)
        self.assertLess(held, 4 * MAX_VALUE_BYTES)
        self.assertEqual(
            received, count * len(b"+VAL;2;%d;\r\n" % MAX_VALUE_BYTES) + count * MAX_VALUE_BYTES
        )

    async def write(self, value: bytes) -> None:
        answer = mutate(self.router, Put(b"r", b"c", value))
        assert isinstance(answer, Deferred)
        await answer


class TlsTests(SocketTestCase):
    async def listen(self) -> IListeningPort:
        authority = TestAuthority(self.mktemp())
        server = authority.issue("storage", "storage-1")
        client = authority.issue("http", "http-1")
        self.context = ssl.create_default_context(cafile=client.ca)
        self.context.check_hostname = False
        self.context.load_cert_chain(client.certificate, client.key)
        self.context.set_alpn_protocols([client.protocol.decode()])
        environment = evolve(real_environment(reactor), credentials=server)
        roles = frozenset(("http",))
        factory = SharedPortFactory(
            reactor, Factory(), self.text, rpc_roles=roles, key_value_roles=roles
        )
        return await listen_internal(environment, "127.0.0.1", 0, factory, roles)

    async def test_fatal_error(self) -> None:
        def conversation(plain: socket.socket) -> bytes:
            with self.context.wrap_socket(plain) as client:
                client.sendall(b"GET;r;c\r\nPUTV;r;c;%d;" % (MAX_DISCARD_BYTES + 1))
                answer = _read_all(client)
                client.unwrap()
                return answer

        answer = await self.run_client(conversation)
        self.assertTrue(answer.startswith(b"-MISSING\r\n-ERR;SIZE;"), answer)
        while self.text.connections:
            await deferLater(reactor, 0)
        self.assertEqual(self.flushLoggedErrors(), [])


def _read_all(client: socket.socket) -> bytes:
    received = bytearray()
    while data := client.recv(65536):
        received += data
    return bytes(received)
