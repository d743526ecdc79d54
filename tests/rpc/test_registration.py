"""Tests of Registration against simulated coordinators on the loopback interface."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec
from twisted.internet import reactor as real_reactor
from twisted.internet.defer import Deferred, DeferredQueue
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase, TestCase

from penncloud.platform.config import Cluster, Storage
from penncloud.platform.connections.listening import listen
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.tls.removed_machines import Removals
from penncloud.rpc.errors import CallFailed, Disconnected
from penncloud.rpc.protocol import Calls, RpcProtocol
from penncloud.rpc.registration import (
    Assign,
    AssignChanges,
    Assigned,
    Coordinators,
    FetchAssignment,
    Identity,
    Leave,
    Left,
    Ping,
    Pong,
    Propose,
    Proposed,
    Register,
    Registered,
    Registration,
    ReplicaChanges,
    ReplicaStatus,
    TabletAssignment,
    identity,
    new_incarnation,
)
from penncloud.rpc.server import RpcServerFactory
from tests.harness.environment import environment

reactor: Any = real_reactor

INFO = Identity("storage", "storage-1", "127.0.0.1", 8700, 4711)
TABLET = TabletAssignment(1, 0, 2**32, 1, "storage-1", ["storage-1"])


class _Coordinator:
    """A coordinator that records messages. It rejects the next registration if `reject` is true."""

    def __init__(self) -> None:
        self.registered: DeferredQueue[tuple[RpcProtocol, Register]] = DeferredQueue()
        self.pongs: DeferredQueue[Pong] = DeferredQueue()
        self.left = 0
        self.reject = False
        self.calls = Calls()
        self.calls.on_call(Register, self._register)
        self.calls.on_call(Leave, self._leave)
        self.calls.on_notification(Pong, lambda _, pong: self.pongs.put(pong))
        self.factory = RpcServerFactory(environment(reactor), self.calls)

    def _register(self, connection: RpcProtocol, register: Register) -> msgspec.Struct:
        reject, self.reject = self.reject, False
        self.registered.put((connection, register))
        if reject:
            raise CallFailed("NOT_YET", "not now")
        return Registered(heartbeat_ms=100)

    def _leave(self, connection: RpcProtocol, leave: Leave) -> Left:
        self.left += 1
        return Left()


class RegistrationTests(TestCase):
    async def _start(self, coordinators: int = 1, **more: Any) -> list[_Coordinator]:
        simulated = [_Coordinator() for _ in range(coordinators)]
        addresses = []
        for one in simulated:
            port = await listen(reactor, "127.0.0.1", 0, one.factory)
            self.addCleanup(port.stopListening)
            host: Any = port.getHost()
            addresses.append(f"127.0.0.1:{host.port}")
        cluster = Cluster(coordinators=addresses)
        self.registration = Registration(environment(reactor), cluster, INFO, **more)
        self.registration.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(self.registration.stop()))
        return simulated

    async def test_registers_with_all_coordinators(self) -> None:
        """Each coordinator receives the identity and the incarnation."""
        for one in await self._start(coordinators=2):
            _, register = await one.registered.get()
            self.assertEqual(register, Register(INFO, self.registration.incarnation))
        self.assertEqual(len(self.registration.coordinators.connections), 2)

    async def test_pong(self) -> None:
        """A ping is answered with pid, incarnation and the replicas that have changed."""

        def replicas(revision: int) -> ReplicaChanges:
            return ReplicaChanges(revision + 1, [ReplicaStatus(1, 2, 3)], [4])

        [coordinator] = await self._start(replicas=replicas)
        connection, _ = await coordinator.registered.get()
        connection.notify(Ping(9, 5))
        pong = await coordinator.pongs.get()
        expected = Pong(9, 4711, self.registration.incarnation, replicas(5))
        self.assertEqual(pong, expected)

    async def test_registers_again(self) -> None:
        """The server registers again after a lost connection and after an error."""
        [coordinator] = await self._start()
        connection, first = await coordinator.registered.get()
        coordinator.reject = True
        connection.close()
        _, second = await coordinator.registered.get()
        _, third = await coordinator.registered.get()
        self.assertEqual([second, third], [first, first])

    async def test_assign(self) -> None:
        """An assignment is answered when it is durable. The coordinator gets errors of the server."""
        durable: Deferred[None] = Deferred()
        given: list[Assign] = []

        async def on_assign(assign: Assign) -> None:
            given.append(assign)
            if len(given) == 2:
                raise PennCloudError("no room")
            await durable

        [coordinator] = await self._start(on_assign=on_assign)
        connection, _ = await coordinator.registered.get()
        result = connection.call(Assign(3, [TABLET]), Assigned, 5.0)
        with self.assertRaisesRegex(CallFailed, "no room"):
            await connection.call(Assign(4, [TABLET]), Assigned, 5.0)
        self.assertNoResult(result)
        durable.callback(None)
        self.assertEqual(await result, Assigned())
        self.assertEqual(given, [Assign(3, [TABLET]), Assign(4, [TABLET])])

    async def test_changes_of_an_assignment(self) -> None:
        """The server gets whole assignments. Changes of one that it has not got are refused."""
        given: list[Assign] = []
        [coordinator] = await self._start(on_assign=given.append)
        connection, _ = await coordinator.registered.get()
        kept, removed, added = (msgspec.structs.replace(TABLET, id=n) for n in (11, 12, 13))
        changed = msgspec.structs.replace(TABLET, epoch=99)
        first, second = Assign(3, [kept, TABLET, removed]), Assign(5, [kept, changed, added])
        changes = AssignChanges.between(first, second)
        self.assertEqual(changes.assign.tablets, [changed, added])
        await connection.call(first, Assigned, 5.0)
        await connection.call(changes, Assigned, 5.0)
        with self.assertRaisesRegex(CallFailed, "unknown"):
            await connection.call(changes, Assigned, 5.0)
        self.assertEqual(given, [first, second])

    async def test_changed_coordinator_group(self) -> None:
        """The server connects to new members of the group and disconnects from removed ones.

        A coordinator whose configured address differs from its address in the group has one connection.
        """
        one, other = _Coordinator(), _Coordinator()
        ports = []
        for each in (one, other):
            listening = await listen(reactor, "127.0.0.1", 0, each.factory)
            self.addCleanup(listening.stopListening)
            host: Any = listening.getHost()
            ports.append(host.port)
        told: list[Sequence[str]] = []
        self.registration = Registration(
            environment(reactor),
            Cluster(coordinators=[f"localhost:{ports[0]}"]),
            INFO,
            on_coordinators=told.append,
        )
        self.registration.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(self.registration.stop()))
        connection, _ = await one.registered.get()
        members = {"one": f"127.0.0.1:{ports[0]}", "other": f"127.0.0.1:{ports[1]}"}
        connection.notify(Coordinators("one", members))
        second, _ = await other.registered.get()
        second.notify(Coordinators("other", members))
        self.assertEqual(told, [[f"localhost:{ports[0]}", f"127.0.0.1:{ports[1]}"]])
        connection.notify(Ping(1))
        await one.pongs.get()
        self.assertEqual(len(self.registration.coordinators.connections), 2)
        without = {"one": members["one"]}
        second.notify(Coordinators("other", without))
        connection.notify(Coordinators("one", without))
        connection.notify(Ping(2))
        await one.pongs.get()
        self.assertEqual(told[-1], [f"localhost:{ports[0]}"])
        self.assertEqual(len(self.registration.coordinators.connections), 1)

    async def test_gives_up_the_coordinators_of_removed_machines(self) -> None:
        """A coordinator that has died never says that it is no member."""
        one, configured, learned = _Coordinator(), _Coordinator(), _Coordinator()
        addresses = []
        for each in (one, configured, learned):
            listening = await listen(reactor, "127.0.0.1", 0, each.factory)
            self.addCleanup(listening.stopListening)
            host: Any = listening.getHost()
            addresses.append(f"127.0.0.1:{host.port}")
        told: list[Sequence[str]] = []
        cluster = Cluster(coordinators=addresses[:2])
        registration = Registration(
            environment(reactor), cluster, INFO, on_coordinators=told.append
        )
        registration.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(registration.stop()))
        ids = "coordinator-1", "coordinator-201", "coordinator-301"
        members = dict(zip(ids, addresses, strict=True))
        connections = []
        for node_id, each in zip(ids, (one, configured, learned), strict=True):
            connection, _ = await each.registered.get()
            connection.notify(Coordinators(node_id, members))
            connection.notify(Ping(1))
            await each.pongs.get()
            connections.append(connection)
        removed: Removals = {2: frozenset(), 3: frozenset()}
        connections[0].notify(Coordinators(ids[0], {ids[0]: addresses[0]}, removed))
        connections[0].notify(Ping(2))
        await one.pongs.get()
        self.assertEqual(told[-1], addresses[:1])

    async def test_calls_another_coordinator(self) -> None:
        """After NOT_LEADER the next coordinator is called, also by later calls."""
        simulated = await self._start(coordinators=2)
        for one in simulated:
            await one.registered.get()
        asked: list[int] = []

        def leads(number: int, error_code: str) -> None:
            def propose(connection: RpcProtocol, message: Propose) -> Proposed:
                asked.append(number)
                if error_code:
                    raise CallFailed(error_code, "no")
                return Proposed(True, message.expected_epoch + 1)

            simulated[number].calls.on_call(Propose, propose)

        leads(0, "NOT_LEADER")
        leads(1, "")
        message = Propose("storage-1", 5, 1, 7, "storage-1", 5, ["storage-1"])
        answer = await self.registration.coordinators.call(message, Proposed, 5.0)
        again = await self.registration.coordinators.call(message, Proposed, 5.0)
        self.assertEqual([answer, again], [Proposed(True, 8)] * 2)
        self.assertEqual(asked, [0, 1, 1])

    async def test_failed_calls(self) -> None:
        """Calls fail if there is no connection, or with an error that all coordinators would return."""
        [one] = await self._start()
        with self.assertRaises(Disconnected):
            await self.registration.coordinators.call(FetchAssignment("storage-1"), Assign, 5.0)
        await one.registered.get()
        with self.assertRaisesRegex(CallFailed, "fetch-assignment"):
            await self.registration.coordinators.call(FetchAssignment("storage-1"), Assign, 5.0)

    async def test_stop(self) -> None:
        """`stop` sends Leave before it closes the connections."""
        [coordinator] = await self._start()
        await coordinator.registered.get()
        await self.registration.stop()
        self.assertEqual(coordinator.left, 1)
        self.assertEqual(len(self.registration.coordinators.connections), 0)


class IdentityTests(SynchronousTestCase):
    def test_from_section(self) -> None:
        """The identity has the advertised address and the actual port."""
        role = Storage(id="storage-2", host="0.0.0.0", advertise="db2", agent="db2:9000")
        self.assertEqual(
            identity("storage", role, 8701, pid=5),
            Identity("storage", "storage-2", "db2", 8701, 5, agent="db2:9000"),
        )

    def test_incarnations_increase(self) -> None:
        """Incarnations increase and can be represented in JavaScript."""
        clock = Clock()
        world = environment(clock)
        numbers = []
        for _ in range(20):
            numbers.append(new_incarnation(world))
            clock.advance(0.001)
        self.assertEqual(numbers, sorted(set(numbers)))
        self.assertLess(numbers[-1], 2**53)

    def test_unencrypted_only_on_loopback(self) -> None:
        """Without certificates, a server does not connect to coordinators on other machines."""
        cluster = Cluster(coordinators=["10.0.0.1:8600"])
        registration = Registration(environment(Clock()), cluster, INFO)
        self.assertRaises(ConfigurationError, registration.start)
