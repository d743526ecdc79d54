"""Tests of CoordinatorClient against simulated coordinators on the loopback interface.

`tests/store/coordinator/test_node.py` tests it with a real coordinator.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from twisted.internet import reactor as real_reactor
from twisted.internet.defer import Deferred, DeferredQueue, maybeDeferred
from twisted.internet.interfaces import IListeningPort
from twisted.internet.task import Clock, deferLater
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Cluster
from penncloud.platform.connections.listening import listen
from penncloud.platform.environment import Environment
from penncloud.rpc.errors import CallFailed
from penncloud.rpc.protocol import Calls, RpcProtocol
from penncloud.rpc.server import RpcServerFactory
from penncloud.store.client import directory
from penncloud.store.client.directory import ClusterView, CoordinatorClient, NodeInfo, NoSuchNode
from penncloud.store.coordinator.messages import (
    Enabled,
    EnableNode,
    NodesChanged,
    Subscribe,
    ViewCluster,
)
from penncloud.store.table import Unavailable
from tests.harness.environment import environment

reactor: Any = real_reactor


class _Coordinator:
    """A coordinator that knows one server, with the coordinator's `name` as its id.

    Calls raise `error`, or get no answer while `is_silent` is true.
    """

    def __init__(self, name: str) -> None:
        self.node = NodeInfo("http", name, "127.0.0.1", 80, 1, "live")
        self.error: CallFailed | None = None
        self.views = 0
        self.is_silent = False
        self.subscribers: DeferredQueue[RpcProtocol] = DeferredQueue()
        calls = Calls()
        calls.on_call(ViewCluster, self._view)
        calls.on_call(EnableNode, self._enable)
        calls.on_call(Subscribe, self._subscribe)
        self.factory = RpcServerFactory(environment(reactor), calls)
        self.listening: IListeningPort | None = None
        self.port = 0

    async def start(self) -> None:
        self.listening = await listen(reactor, "127.0.0.1", self.port, self.factory)
        host: Any = self.listening.getHost()
        self.port = host.port

    async def stop(self) -> None:
        if self.listening is not None:
            listening, self.listening = self.listening, None
            await maybeDeferred(listening.stopListening)
            self.factory.close_all()

    def _raise_error(self) -> None:
        if self.error is not None:
            raise self.error

    async def _view(self, connection: RpcProtocol, message: ViewCluster) -> ClusterView:
        self.views += 1
        self._raise_error()
        if self.is_silent:
            await Deferred()
        return ClusterView([self.node], [], [])

    def _enable(self, connection: RpcProtocol, message: EnableNode) -> Enabled:
        self._raise_error()
        return Enabled()

    async def _subscribe(self, connection: RpcProtocol, message: Subscribe) -> NodesChanged:
        if self.is_silent:
            await Deferred()
        self.subscribers.put(connection)
        return NodesChanged([self.node])


class DirectoryTests(TestCase):
    async def _start(self, *names: str, deadline_s: float = 5.0) -> list[_Coordinator]:
        coordinators = [_Coordinator(name) for name in names]
        for one in coordinators:
            await one.start()
            self.addCleanup(self._stop, one)
        cluster = Cluster(coordinators=[f"127.0.0.1:{one.port}" for one in coordinators])
        self.directory = CoordinatorClient(environment(reactor), cluster, deadline_s)
        self.directory.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(self.directory.stop()))
        return coordinators

    def _stop(self, one: _Coordinator) -> Deferred[None]:
        return Deferred.fromCoroutine(one.stop())

    def _addresses(self) -> list[str]:
        return [each.address for each in self.directory._coordinators.clients]

    def _subscribe(self) -> DeferredQueue[Sequence[str]]:
        states: DeferredQueue[Sequence[str]] = DeferredQueue()
        self.directory.subscribe(lambda nodes: states.put([f"{n.id} {n.state}" for n in nodes]))
        return states

    async def test_a_configured_coordinator_is_given_up_when_its_machine_is_removed(self) -> None:
        staying, leaving = await self._start("a", "b")
        states = self._subscribe()
        connection = await staying.subscribers.get()
        await states.get()
        nodes = [
            NodeInfo("coordinator", each.node.id, "127.0.0.1", each.port, 1, "live")
            for each in (staying, leaving)
        ]
        removed: set[str] = set()
        self.patch(Environment, "refuses", lambda _, node_id: node_id in removed)
        for listed in (nodes, nodes[:1]):
            connection.notify(NodesChanged(listed))
            await states.get()
            self.assertEqual(len(self._addresses()), 2)
        removed.add("b")
        connection.notify(NodesChanged(nodes[:1]))
        await states.get()
        self.assertEqual(self._addresses(), [f"127.0.0.1:{staying.port}"])

    async def test_second_coordinator_answers(self) -> None:
        """If a coordinator is stopped, another one is called."""
        first, _ = await self._start("one", "two")
        await first.stop()
        view = await self.directory.view()
        self.assertEqual(view.nodes[0].id, "two")

    async def test_not_the_leader(self) -> None:
        """A call that fails with NOT_LEADER goes to the next coordinator, which is then called first."""
        self.patch(directory, "ATTEMPT_S", 3600)
        first, second = await self._start("one", "two")
        await self.directory.view()
        for other in (first, second):
            other.error = CallFailed("NOT_LEADER", "ask another")
            self.assertNotEqual((await self.directory.view()).nodes[0].id, other.node.id)
            asked = other.views
            await self.directory.view()
            self.assertEqual(other.views, asked)
            other.error = None

    async def test_silent_coordinator(self) -> None:
        """After a time-out a coordinator is called after the others."""
        coordinators = await self._start("one", "two")
        await self.directory.view()
        [silent] = [one for one in coordinators if one.views]
        [other] = [one for one in coordinators if one is not silent]
        silent.is_silent = True
        for _ in range(3):
            self.assertEqual((await self.directory.view()).nodes[0].id, other.node.id)
        self.assertEqual(silent.views, 2)

    async def test_deadline(self) -> None:
        """If all coordinators fail until the deadline, Unavailable has the reason."""
        self.patch(directory, "ATTEMPT_S", 3600)
        [only] = await self._start("one", deadline_s=3600)
        await self.directory.view()
        clock = Clock()
        clock.advance(reactor.seconds())
        self.patch(self.directory, "_clock", clock)
        only.error = CallFailed("NOT_LEADER", "there is no leader")
        viewing = Deferred.fromCoroutine(self.directory.view())
        while not clock.getDelayedCalls():
            await deferLater(reactor, 0.01)
        clock.advance(3600)
        with self.assertRaisesRegex(Unavailable, "there is no leader"):
            await viewing

    async def test_permanent_errors(self) -> None:
        """Errors that every coordinator would return are raised without another attempt."""
        [only] = await self._start("one")
        await self.directory.set_enabled("one", True)
        only.error = CallFailed("NO_SUCH_NODE", "there is no server x")
        with self.assertRaisesRegex(NoSuchNode, "no server x"):
            await self.directory.set_enabled("x", True)
        only.error = CallFailed("WRONG_ROLE", "no http server")
        with self.assertRaises(CallFailed):
            await self.directory.set_enabled("one", True)

    async def test_changes(self) -> None:
        """A subscriber gets the present state and each change. A later one gets the last state at once."""
        [only] = await self._start("one")
        states = self._subscribe()
        connection = await only.subscribers.get()
        self.assertEqual(await states.get(), ["one live"])
        dead = NodeInfo("http", "one", "127.0.0.1", 80, 1, "dead")
        connection.notify(NodesChanged([dead]))
        self.assertEqual(await states.get(), ["one dead"])
        received: list[Sequence[NodeInfo]] = []
        self.directory.subscribe(received.append)
        self.assertEqual(received, [[dead]])

    async def test_changes_after_reconnection(self) -> None:
        """When a coordinator is back, subscribers get its present state."""
        [only] = await self._start("one")
        states = self._subscribe()
        await only.subscribers.get()
        self.assertEqual(await states.get(), ["one live"])
        await only.stop()
        only.node = NodeInfo("http", "one", "127.0.0.1", 80, 2, "suspected")
        await only.start()
        self.assertEqual(await states.get(), ["one suspected"])

    async def test_changes_from_another_coordinator(self) -> None:
        """If the connection to the source is lost, changes are received from another coordinator."""
        coordinators = await self._start("one", "two")
        await self.directory.view()
        states = self._subscribe()
        [received] = await states.get()
        by_name = {one.node.id: one for one in coordinators}
        present = by_name.pop(received.split()[0])
        [other] = by_name.values()
        await present.subscribers.get()
        await present.stop()
        self.assertEqual(await states.get(), [f"{other.node.id} live"])
        await other.subscribers.get()

    async def test_changes_after_silence(self) -> None:
        """If the source does not answer, changes are received from another coordinator."""
        coordinators = await self._start("one", "two")
        await self.directory.view()
        states = self._subscribe()
        [received] = await states.get()
        by_name = {one.node.id: one for one in coordinators}
        by_name.pop(received.split()[0]).is_silent = True
        [other] = by_name.values()
        self.assertEqual(await states.get(), [f"{other.node.id} live"])

    async def test_failing_callback(self) -> None:
        """An exception in a callback is logged and does not affect other subscribers."""
        await self._start("one")

        def broken(nodes: Sequence[NodeInfo]) -> None:
            raise ZeroDivisionError("broken")

        self.directory.subscribe(broken)
        states = self._subscribe()
        self.assertEqual(await states.get(), ["one live"])
        self.assertEqual(len(self.flushLoggedErrors(ZeroDivisionError)), 1)

    async def test_unsubscribed(self) -> None:
        """A callback is not called after its subscription was stopped."""
        [only] = await self._start("one")
        received: list[Sequence[NodeInfo]] = []
        subscription = self.directory.subscribe(received.append)
        states = self._subscribe()
        connection = await only.subscribers.get()
        await states.get()
        subscription.stop()
        subscription.stop()
        connection.notify(NodesChanged([]))
        self.assertEqual(await states.get(), [])
        self.assertEqual(len(received), 1)

    async def test_stopped(self) -> None:
        """Calls raise Unavailable after `stop`."""
        await self._start("one")
        await self.directory.view()
        await self.directory.stop()
        with self.assertRaises(Unavailable):
            await self.directory.view()
