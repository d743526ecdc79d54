"""Tests of RpcClient and RpcServerFactory on the loopback interface."""

from __future__ import annotations

from itertools import pairwise
from typing import Any

from twisted.internet import reactor as real_reactor
from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IListeningPort
from twisted.internet.testing import MemoryReactorClock
from twisted.python.failure import Failure
from twisted.trial.unittest import SynchronousTestCase, TestCase

from penncloud.platform.connections.listening import listen
from penncloud.rpc.client import RpcClient
from penncloud.rpc.endpoints import address_text
from penncloud.rpc.errors import CallFailed, Disconnected
from penncloud.rpc.protocol import Calls, Hooks, RpcProtocol
from penncloud.rpc.server import RpcServerFactory
from tests.harness.environment import environment
from tests.rpc.pair import Add, Sum

reactor: Any = real_reactor


def adding() -> Calls:
    calls = Calls()
    calls.on_call(Add, lambda _, add: Sum(add.a + add.b))
    return calls


class LoopbackTests(TestCase):
    async def _start_server(self, port: int = 0) -> tuple[RpcServerFactory, int]:
        factory = RpcServerFactory(environment(reactor), adding())
        self.port: IListeningPort = await listen(reactor, "127.0.0.1", port, factory)
        self.addCleanup(self._stop_server, self.port, factory)
        host: Any = self.port.getHost()
        return factory, host.port

    async def _stop_server(self, port: IListeningPort, factory: RpcServerFactory) -> None:
        stopped: Any = port.stopListening()
        await (stopped or _now())
        factory.close_all()

    def _client(self, port: int, **more: Any) -> RpcClient:
        client = RpcClient(environment(reactor), "127.0.0.1", port, longest_pause_s=0.1, **more)
        client.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(client.stop()))
        return client

    async def test_call(self) -> None:
        """A call waits until the connection is established."""
        _, port = await self._start_server()
        client = self._client(port)
        self.assertEqual(await client.call(Add(2, 3), Sum, 5.0), Sum(5))

    async def test_many_calls(self) -> None:
        """Many concurrent calls get their own answers."""
        _, port = await self._start_server()
        client = self._client(port)
        number = 1 << 62
        results = [
            Deferred.fromCoroutine(client.call(Add(number, n), Sum, 5.0)) for n in range(300)
        ]
        self.assertEqual([(await result).value - number for result in results], list(range(300)))

    async def test_reconnects(self) -> None:
        """The client connects again after a restart of the server."""
        opened: list[RpcProtocol] = []
        lost: Deferred[None] = Deferred()

        def closed(connection: RpcProtocol, why: Failure) -> None:
            if not lost.called:
                lost.callback(None)

        factory, port = await self._start_server()
        client = self._client(port, hooks=Hooks(opened.append, closed))
        await client.call(Add(1, 1), Sum, 5.0)
        await self._stop_server(self.port, factory)
        await lost
        self.assertIsNone(client.connection)
        await self._start_server(port=port)
        self.assertEqual(await client.call(Add(1, 1), Sum, 5.0), Sum(2))
        self.assertEqual(len(opened), 2)

    async def test_stop(self) -> None:
        """Calls fail at once after `stop`."""
        _, port = await self._start_server()
        client = self._client(port)
        await client.call(Add(1, 1), Sum, 5.0)
        await client.stop()
        self.assertIsNone(client.connection)
        with self.assertRaises(Disconnected):
            await client.call(Add(1, 1), Sum, 5.0)

    async def test_error_of_handler(self) -> None:
        """CallFailed raised by the server's handler is raised at the client."""
        _, port = await self._start_server()
        client = self._client(port)
        with self.assertRaises(CallFailed):
            await client.call(Sum(1), Sum, 5.0)


def _now() -> Deferred[None]:
    done: Deferred[None] = Deferred()
    done.callback(None)
    return done


class UnreachableTests(SynchronousTestCase):
    """Tests with a fake reactor, whose connections never succeed."""

    def setUp(self) -> None:
        self.reactor = MemoryReactorClock()
        self.client = RpcClient(environment(self.reactor), "10.0.0.9", 8600)
        self.client.start()

    def _fail_connection(self) -> None:
        from twisted.internet.error import ConnectionRefusedError

        factory = self.reactor.tcpClients[-1][2]
        factory.clientConnectionFailed(
            self.reactor.connectors[-1], Failure(ConnectionRefusedError())
        )

    def test_backoff(self) -> None:
        """The pauses between attempts increase up to a limit."""
        starts = []
        for _ in range(12):
            attempts = len(self.reactor.tcpClients)
            self._fail_connection()
            while len(self.reactor.tcpClients) == attempts:
                self.reactor.advance(0.01)
            starts.append(self.reactor.seconds())
        pauses = [later - earlier for earlier, later in pairwise(starts)]
        self.assertLess(pauses[0], 0.25)
        self.assertGreater(pauses[-1], 0.9)
        self.assertLess(max(pauses), 2.1)

    def test_deadline_without_connection(self) -> None:
        """A call fails at its deadline if there is no connection."""
        result = Deferred.fromCoroutine(self.client.call(Add(1, 1), Sum, 0.5))
        self.reactor.advance(0.4)
        self.assertNoResult(result)
        self.reactor.advance(0.2)
        self.failureResultOf(result, Disconnected)

    def test_stop_without_connection(self) -> None:
        """`stop` fails waiting calls and cancels the timer of the next attempt."""
        result = Deferred.fromCoroutine(self.client.call(Add(1, 1), Sum, 5))
        self._fail_connection()
        self.successResultOf(Deferred.fromCoroutine(self.client.stop()))
        self.failureResultOf(result, Disconnected)
        self.assertEqual(self.reactor.getDelayedCalls(), [])

    def test_addresses(self) -> None:
        """IPv6 addresses are supported, and displayed in brackets."""
        self.assertEqual(self.client.address, "10.0.0.9:8600")
        self.assertEqual(address_text("::1", 80), "[::1]:80")
        client = RpcClient(environment(self.reactor), "::1", 8600)
        client.start()
        self.assertEqual(self.reactor.tcpClients[-1][:2], ("::1", 8600))
