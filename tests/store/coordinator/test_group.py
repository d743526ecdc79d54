"""Several coordinators in one process, with real sockets and simulated disks."""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from typing import Any

from prometheus_client import CollectorRegistry
from twisted.internet import reactor as real_reactor
from twisted.internet.defer import Deferred, gatherResults
from twisted.internet.task import deferLater
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Cluster, Coordinator
from penncloud.rpc.errors import CallFailed
from penncloud.rpc.registration import Assign, Identity, Registration
from penncloud.store.client.directory import ClusterView, CoordinatorClient
from penncloud.store.client.locator import TabletLocator
from penncloud.store.coordinator.cluster_records import read_record, update_record
from penncloud.store.coordinator.messages import Phase
from penncloud.store.coordinator.node import CoordinatorNode
from penncloud.store.raft.log import RaftLog
from penncloud.store.table import Unavailable
from tests.harness.environment import environment
from tests.harness.memory_disk import MemoryDisk
from tests.processes.ports import free_ports

PHASE = "servers"

reactor: Any = real_reactor


class GroupTests(TestCase):
    def setUp(self) -> None:
        self.first_port = free_ports(6)
        self.size = 3
        self.log_bytes = Coordinator().raft_log_bytes
        self.nodes: dict[int, CoordinatorNode] = {}
        self.disks: dict[int, MemoryDisk] = {}
        self.directories = 0

    def tearDown(self) -> Deferred[None]:  # type: ignore[override]
        return Deferred.fromCoroutine(self._stop_all())

    async def _stop_all(self) -> None:
        for number in list(self.nodes):
            await self._crash(number)

    def _cluster(self, size: int = 0) -> Cluster:
        ports = range(self.first_port, self.first_port + (size or self.size))
        return Cluster(coordinators=[f"127.0.0.1:{port}" for port in ports])

    async def _start(self, *numbers: int, size: int = 0) -> None:
        for number in numbers:
            role = Coordinator(
                id=f"coordinator-{number}",
                port=self.first_port + number - 1,
                heartbeat_ms=50,
                expect_storage=2,
                initial_tablets=4,
                raft_log_bytes=self.log_bytes,
            )
            disk = self.disks.setdefault(number, MemoryDisk(reactor, random.Random(number)))
            node = CoordinatorNode(
                environment(reactor, seed=number),
                self._cluster(size),
                role,
                CollectorRegistry(),
                disk,
            )
            self.nodes[number] = node
            await node.start()

    async def _crash(self, number: int) -> None:
        """Stop a coordinator without a transfer of leadership."""
        node = self.nodes.pop(number)
        node.raft._has_failed = True
        await node.stop()
        self.disks[number] = self.disks[number].crash()

    async def _until(self, done: Callable[[], object]) -> None:
        while not done():
            await deferLater(reactor, 0.01)

    def _leader(self) -> int:
        """Return the number of the leader, or 0."""
        terms = {n: node.raft.term for n, node in self.nodes.items() if node.raft.is_leader}
        return max(terms, key=lambda n: terms[n], default=0)

    def _directory(self, *numbers: int) -> CoordinatorClient:
        """Return a client of these coordinators, or of all."""
        cluster = self._cluster()
        if numbers:
            addresses = [cluster.coordinators[number - 1] for number in numbers]
            cluster = Cluster(coordinators=addresses)
        # With equal random numbers, two clients would use the same request ids.
        self.directories += 1
        directory = CoordinatorClient(environment(reactor, seed=50 + self.directories), cluster)
        directory.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(directory.stop()))
        return directory

    def _server(self, role: Any, number: int) -> Registration:
        info = Identity(role, f"{role}-{number}", "127.0.0.1", 7000 + number, 100 + number)

        def take(assign: Assign) -> None:
            self.assertTrue(assign.tablets)

        registration = Registration(
            environment(reactor, seed=100 + number),
            self._cluster(),
            info,
            on_assign=take if role == "storage" else None,
        )
        registration.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(registration.stop()))
        return registration

    def _log(self, number: int) -> RaftLog:
        node = self.nodes[number].raft.node
        assert node is not None
        return node.log

    async def _until_all(self, view: Callable[[ClusterView], object]) -> None:
        """Wait until the condition holds for the view of every running coordinator."""
        await self._until(lambda: all(view(node.view()) for node in self.nodes.values()))

    async def _until_equal(self) -> bytes:
        """Wait until all coordinators have the same state and return it."""

        def states() -> set[bytes]:
            return {node.raft.state_machine.snapshot() for node in self.nodes.values()}

        await self._until(lambda: self._leader() and len(states()) == 1)
        return states().pop()

    @staticmethod
    def _roles(view: ClusterView) -> list[str]:
        return sorted(one.role for one in view.coordinators)

    async def test_bootstrap(self) -> None:
        await self._start(1, 2, 3)
        await self._until_all(lambda v: self._roles(v) == ["follower", "follower", "leader"])
        self._server("storage", 1)
        self._server("storage", 2)
        machine = self.nodes[1].raft.state_machine
        await self._until(
            lambda: len([t for t in machine.state.tablets.values() if t.primary]) == 4
        )
        await self._until_equal()
        views = [await self._directory(number).view() for number in (1, 2, 3)]
        self.assertEqual([len(view.tablets) for view in views], [4, 4, 4])
        for number in (1, 2, 3):
            locator = TabletLocator(
                environment(reactor), [self._cluster().coordinators[number - 1]]
            )
            found = await locator.map()
            self.assertEqual(len(found.tablets), 4)
            self.assertTrue(all(tablet.primary for tablet in found.tablets))
            locator.close()

    async def test_records_are_updated_concurrently_while_a_follower_is_down(self) -> None:
        await self._start(1, 2, 3)
        await self._until_equal()
        client = self._directory()
        await client.write_record("count", b"1", 0)
        await self._crash(next(number for number in self.nodes if number != self._leader()))
        updates = [update_record(client, "count", lambda value: value + b"1") for _ in range(3)]
        await gatherResults([Deferred.fromCoroutine(update) for update in updates])
        self.assertEqual((await read_record(client, "count")).value, b"1111")

    async def test_bootstrap_waits_for_all_coordinators(self) -> None:
        await self._start(1, 2)
        await deferLater(reactor, 1.0)
        self.assertEqual(self._leader(), 0)
        await self._start(3)
        await self._until(self._leader)

    async def test_every_coordinator_accepts_changes(self) -> None:
        await self._start(1, 2, 3)
        self._server("http", 1)
        await self._until_all(lambda v: "http-1" in {node.id for node in v.nodes})
        for number in (1, 2, 3):
            await self._directory(number).set_enabled("http-1", number % 2 == 0)
            for other in (1, 2, 3):
                view = await self._directory(other).view()
                [http] = [node for node in view.nodes if node.id == "http-1"]
                self.assertEqual(http.enabled, number % 2 == 0)

    async def test_no_acknowledged_change_is_lost_when_leaders_crash(self) -> None:
        await self._start(1, 2, 3)
        self._server("http", 1)
        await self._until_all(lambda v: "http-1" in {node.id for node in v.nodes})
        directory = self._directory()
        for round_ in range(4):
            await self._until(self._leader)
            dead = self._leader()
            await self._crash(dead)
            await directory.set_enabled("http-1", round_ % 2 == 0)
            [http] = [node for node in (await directory.view()).nodes if node.id == "http-1"]
            self.assertEqual(http.enabled, round_ % 2 == 0)
            await self._start(dead)
        await self._until_equal()

    async def test_restart_of_all(self) -> None:
        await self._start(1, 2, 3)
        self._server("storage", 1)
        self._server("storage", 2)

        def all_served() -> bool:
            tablets = self.nodes[1].raft.state.tablets.values()
            return len(tablets) == 4 and all(
                tablet.primary and len(tablet.confirmed) == len(tablet.members)
                for tablet in tablets
            )

        await self._until(all_served)
        await self._until_equal()
        before = self.nodes[1].raft.state
        for number in (1, 2, 3):
            await self._crash(number)
        await self._start(1, 2, 3)
        await self._until(self._leader)
        await self._until_equal()
        after = self.nodes[1].raft.state
        self.assertEqual(after.tablets, before.tablets)
        self.assertEqual(after.map_version, before.map_version)
        self.assertGreater(after.term, before.term)

    async def test_orderly_stop_transfers_leadership(self) -> None:
        await self._start(1, 2, 3)
        await self._until(self._leader)
        await self._until_all(lambda v: len(v.coordinators) == 3)
        leader = self._leader()
        node = self.nodes.pop(leader)
        term = node.raft.term
        await node.raft.close()
        self.assertEqual(node.raft.term, term + 1)
        self.assertNotIn(node.raft.leader_id, ("", f"coordinator-{leader}"))
        await node.stop()
        await self._until(self._leader)

    async def test_minority_does_not_answer_reads(self) -> None:
        await self._start(1, 2, 3)
        await self._until(self._leader)
        await self._until_all(lambda v: len(v.coordinators) == 3)
        await self._crash(1)
        await self._crash(2)
        cluster = Cluster(coordinators=[self._cluster().coordinators[2]])
        directory = CoordinatorClient(environment(reactor), cluster, deadline_s=1.0)
        directory.start()
        with self.assertRaises(Unavailable):
            await directory.view()
        await directory.stop()
        locator = TabletLocator(environment(reactor), cluster.coordinators)
        with self.assertRaises(Unavailable):
            await locator.map()
        locator.close()

    async def test_coordinators_join_and_are_removed(self) -> None:
        self.size = 1
        await self._start(1)
        self.size = 3
        await self._start(2, 3)
        await self._until_all(lambda v: self._roles(v) == ["follower", "follower", "leader"])
        directory = self._directory()
        await directory.transfer_leadership("coordinator-3")
        await self._until(lambda: self._leader() == 3)
        await directory.remove_coordinator("coordinator-3")
        await self._until(lambda: self._leader() in (1, 2))
        leader = self.nodes[self._leader()]
        self.assertEqual(leader.raft.membership.voters, {"coordinator-1", "coordinator-2"})
        await self._until(lambda: "coordinator-3" not in leader.raft.state.nodes)
        with self.assertRaises(CallFailed):
            await directory.remove_coordinator("coordinator-9")

    async def test_clients_learn_of_new_coordinators(self) -> None:
        self.size = 1
        await self._start(1)
        first_alone = self._cluster()
        told: list[Sequence[str]] = []
        info = Identity("http", "http-1", "127.0.0.1", 7001, 101)
        registration = Registration(
            environment(reactor, seed=70), first_alone, info, on_coordinators=told.append
        )
        registration.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(registration.stop()))
        directory = self._directory()
        locator = TabletLocator(environment(reactor), first_alone.coordinators)
        self.addCleanup(locator.close)
        self.size = 3
        await self._start(2, 3)
        await self._until_all(lambda v: self._roles(v) == ["follower", "follower", "leader"])
        await self._until(lambda: len(registration.coordinators.connections) == 3)
        self.assertEqual(sorted(told[-1]), sorted(self._cluster().coordinators))
        await directory.view()
        await self._crash(1)
        await self._until(lambda: self._leader() in (2, 3))
        await self._until(lambda: "http-1" in {n.id for n in self.nodes[2].view().nodes})
        view = await directory.view()
        self.assertIn("http-1", {node.id for node in view.nodes})
        with self.assertRaises(Unavailable):
            await locator.map()
        locator.use_coordinators(told[-1])
        self.assertEqual((await locator.map()).tablets, ())
        others = [each for each in told[-1] if each not in first_alone.coordinators]
        locator.use_coordinators(others)
        self.assertCountEqual(locator.coordinators, others)

    async def test_group_of_five_survives_two_failures(self) -> None:
        await self._start(1, 2, 3)
        await self._until(self._leader)
        self.size = 5
        await self._start(4, 5)
        everyone = ["follower"] * 4 + ["leader"]
        await self._until_all(lambda v: self._roles(v) == everyone)
        self._server("http", 1)
        await self._until_all(lambda v: "http-1" in {node.id for node in v.nodes})
        leader = self._leader()
        await self._crash(leader)
        await self._crash(leader % 5 + 1)
        directory = self._directory()
        await directory.set_enabled("http-1", False)
        [http] = [node for node in (await directory.view()).nodes if node.id == "http-1"]
        self.assertFalse(http.enabled)
        locator = TabletLocator(environment(reactor), self._cluster().coordinators)
        self.addCleanup(locator.close)
        self.assertEqual((await locator.map()).tablets, ())
        await self._until_equal()

    async def test_coordinator_must_be_started_before_it_is_added(self) -> None:
        await self._start(1, 2, 3)
        await self._until(self._leader)
        directory = self._directory()
        address = "127.0.0.1", self.first_port + 3
        with self.assertRaises(CallFailed) as refused:
            await directory.add_coordinator("coordinator-4", *address)
        self.assertEqual(refused.exception.code, "NOT_STARTED")
        self.size = 4
        await self._start(4)
        await self._until_all(lambda v: self._roles(v) == ["follower"] * 3 + ["leader"])
        await directory.add_coordinator("coordinator-4", *address)
        await self._until_equal()

    async def test_late_coordinator_receives_a_snapshot(self) -> None:
        self.log_bytes = 4096
        await self._start(1, 2, 3)
        self._server("http", 1)
        await self._until_all(lambda v: "http-1" in {node.id for node in v.nodes})
        late = 1 + self._leader() % 3
        last_index = self._log(late).last_index
        await self._crash(late)
        directory = self._directory()
        number = 0
        while min(self._log(other).snapshot.index for other in self.nodes) <= last_index:
            number += 1
            await directory.set_enabled("http-1", number % 2 == 0)
        await self._start(late)
        await self._until(lambda: self.nodes[late].raft.node)
        await self._until_equal()
        self.assertGreater(self._log(late).snapshot.index, last_index)
        await self._crash(late)
        await self._start(late)
        await self._until_equal()

    async def test_lost_disk(self) -> None:
        """The coordinator does not vote until it was removed; then it joins again."""
        await self._start(1, 2, 3)
        await self._until(self._leader)
        await self._until_all(lambda v: len(v.coordinators) == 3)
        lost = 1 + self._leader() % 3
        await self._crash(lost)
        self.disks[lost] = MemoryDisk(reactor, random.Random(9))
        await self._start(lost)
        await deferLater(reactor, 1.0)
        self.assertEqual(self.nodes[lost].group.status().phase, Phase.UNINITIALIZED)
        await self._directory().remove_coordinator(f"coordinator-{lost}")
        await self._until_all(lambda v: self._roles(v) == ["follower", "follower", "leader"])
        await self._until_equal()
