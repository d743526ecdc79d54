"""A simulated cluster of real coordinators and fake storage servers.

A fake storage server answers pings and assignments but stores no data. It has a record of its copies that
survives restarts (`FakeDisk`). As a primary it proposes to remove unreachable and leaving members, and to
add learners.

`FakeCluster.check` checks each assignment: there is one primary for each tablet and epoch, and no needed
copy is deleted.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from attrs import define, field
from prometheus_client import CollectorRegistry
from twisted.internet.defer import Deferred
from twisted.internet.task import LoopingCall
from twisted.python.failure import Failure

from penncloud.platform import config
from penncloud.platform.disks.disk import Disk
from penncloud.platform.environment import Environment
from penncloud.rpc.errors import RpcError
from penncloud.rpc.registration import (
    Assign,
    DiskStatus,
    PlacementAdvice,
    Propose,
    Proposed,
    ProposeSplit,
    Registration,
    ReplicaChanges,
    ReplicaStatus,
    Reserved,
    ReserveTablets,
    TabletAssignment,
    identity,
)
from penncloud.store.client.directory import CoordinatorClient
from penncloud.store.coordinator.messages import ClusterView
from penncloud.store.coordinator.node import CoordinatorNode
from tests.harness.simulation.host import Host, Node
from tests.harness.simulation.process import Process
from tests.harness.simulation.world import World

INTERVAL_S = 0.1
COPY_TIME_S = 0.5


@define
class FakeDisk:
    """`copies` has the epoch and version of the last log entry by tablet; None for an uninitialized copy."""

    copies: dict[int, tuple[int, int] | None] = field(factory=dict)
    size_bytes: dict[int, int] = field(factory=dict)
    dropped: list[int] = field(factory=list)
    status: DiskStatus | None = None


class FakeStorage:
    """One process of a storage server."""

    def __init__(
        self, environment: Environment, cluster: config.Cluster, name: str, world: FakeCluster
    ) -> None:
        self.world = world
        self.name = name
        self.disk = world.disks[name]
        self.assign = Assign(0, [])
        self.advice = PlacementAdvice()
        self._learner_since: dict[tuple[int, str], float] = {}
        self._clock = environment.reactor
        self._proposing: set[int] = set()
        host = world.world.hosts[name].address
        role = config.Storage(id=name, host=host)
        self.registration = Registration(
            environment,
            cluster,
            identity("storage", role, role.port, environment.pid),
            on_assign=self._assigned,
            replicas=self._replicas,
            disk=lambda: self.disk.status,
            on_advice=self._advised,
        )
        self._loop = LoopingCall(self._run)
        self._loop.clock = environment.reactor

    async def start(self) -> None:
        self.registration.start()
        self._loop.start(INTERVAL_S, now=False).addErrback(self._failed)

    async def stop(self) -> None:
        self._loop.stop()
        await self.registration.stop()

    def _failed(self, failure: Failure) -> None:
        self.world.world.report_error(self.name, failure)

    def _advised(self, advice: PlacementAdvice) -> None:
        self.advice = advice

    def _assigned(self, assign: Assign) -> None:
        if assign.map_version < self.assign.map_version:
            return
        self.world.check(self.name, assign)
        self.assign = assign
        for tablet in assign.tablets:
            if tablet.id not in self.disk.copies:
                fresh = self.name in tablet.members and not tablet.confirmed
                self.disk.copies[tablet.id] = (tablet.epoch, 0) if fresh else None
        for number in assign.dropped:
            self.disk.copies.pop(number, None)
            self.disk.dropped.append(number)

    def _replicas(self, _revision: int) -> ReplicaChanges:
        copies = self.disk.copies
        changed = [self._replica(number, place) for number, place in sorted(copies.items())]
        return ReplicaChanges(1, changed, [n for n in self.disk.dropped if n not in copies])

    def _replica(self, number: int, place: tuple[int, int] | None) -> ReplicaStatus:
        if place is None:
            return ReplicaStatus(number, 0, 0, eligible=False)
        return ReplicaStatus(number, *place, size_bytes=self.disk.size_bytes.get(number, 0))

    def serves(self, tablet: TabletAssignment) -> bool:
        mine = (self.name, self.registration.incarnation)
        return (tablet.primary, tablet.incarnation) == mine

    # -- as a primary ----------------------------------------------------------------------

    def _run(self) -> None:
        for tablet in self.assign.tablets:
            if self.serves(tablet) and tablet.id not in self._proposing:
                self._write(tablet)
                members = self._next_members(tablet)
                if members != tablet.members:
                    self._proposing.add(tablet.id)
                    work = Deferred.fromCoroutine(self._propose(tablet, members))
                    work.addErrback(self._failed)

    def _write(self, tablet: TabletAssignment) -> None:
        """Write to all connected members that have a copy."""
        place = self.disk.copies[tablet.id]
        assert place is not None, f"{self.name} is primary of {tablet.id} without a copy"
        latest = (tablet.epoch, place[1] + 1)
        for member in tablet.members:
            disk = self.world.disks[member]
            if (
                self.world.are_connected(self.name, member)
                and disk.copies.get(tablet.id) is not None
            ):
                disk.copies[tablet.id] = latest

    def _next_members(self, tablet: TabletAssignment) -> list[str]:
        now = self._clock.seconds()
        stay = [
            one
            for one in tablet.members
            if one == self.name
            or (
                one not in tablet.leaving
                and self.world.are_connected(self.name, one)
                and self.world.disks[one].copies.get(tablet.id) is not None
            )
        ]
        if stay != tablet.members:
            return stay
        for learner in tablet.learners:
            disk = self.world.disks[learner]
            since = self._learner_since.setdefault((tablet.id, learner), now)
            ready = self.world.are_connected(self.name, learner) and tablet.id in disk.copies
            if ready and now - since >= COPY_TIME_S:
                disk.copies[tablet.id] = self.disk.copies[tablet.id]
                disk.size_bytes[tablet.id] = self.disk.size_bytes.get(tablet.id, 0)
                return [*tablet.members, learner]
        return tablet.members

    async def _propose(self, tablet: TabletAssignment, members: list[str]) -> None:
        incarnation = self.registration.incarnation
        message = Propose(
            self.name, incarnation, tablet.id, tablet.epoch, self.name, incarnation, members
        )
        try:
            self.world.proposed.append(
                await self.registration.coordinators.call(message, Proposed, 1.0)
            )
        except RpcError:
            pass  # repeated after INTERVAL_S
        finally:
            self._proposing.discard(tablet.id)

    async def split(self, number: int) -> Proposed:
        """Split a tablet in the middle on all members."""
        [tablet] = [one for one in self.assign.tablets if one.id == number]
        reserved = await self.registration.coordinators.call(ReserveTablets(2), Reserved, 1.0)
        low, high = reserved.first, reserved.first + 1
        for member in tablet.members:
            held = self.world.disks[member].copies
            held[low] = held[high] = held.pop(number)
        incarnation = self.registration.incarnation
        at = (tablet.lo + tablet.hi) // 2
        call = ProposeSplit(self.name, incarnation, number, tablet.epoch, at, low, high)
        return await self.registration.coordinators.call(call, Proposed, 1.0)


class ViewNode:
    """A client of the coordinators."""

    def __init__(self, environment: Environment, cluster: config.Cluster) -> None:
        self.directory = CoordinatorClient(environment, cluster)

    async def start(self) -> None:
        self.directory.start()

    async def stop(self) -> None:
        await self.directory.stop()


class FakeCluster:
    """Coordinators, fake storage servers and one client. All of them are started."""

    def __init__(
        self,
        seed: int,
        coordinators: int = 3,
        storages: int = 3,
        *,
        tablets: int = 6,
        copies: int = 3,
        repair_after_s: float = 10.0,
    ) -> None:
        self.world = World(seed)
        # Conditions read the view after each event, but only an event of the leader changes it.
        self._viewed: CoordinatorNode | None = None
        self._view = ClusterView([], [], [])
        self.world.observers["view"] = self._forget_view
        self.disks: dict[str, FakeDisk] = {}
        self.proposed: list[Proposed] = []
        self._primaries: dict[tuple[int, int], tuple[str, int]] = {}
        self._role: dict[str, Any] = {
            "expect_storage": storages,
            "initial_tablets": tablets,
            "repair_after_s": repair_after_s,
        }
        self.cluster = config.Cluster(
            coordinators=[f"127.0.1.{n + 1}:8600" for n in range(coordinators)],
            replication_factor=copies,
        )
        self.coordinators = [
            self.world.add_host(f"coordinator-{n + 1}", self._coordinator(f"coordinator-{n + 1}"))
            for n in range(coordinators)
        ]
        self.client = self.world.add_host(
            "client", lambda environment, _: ViewNode(environment, self.cluster)
        )
        self.storages: dict[str, Host] = {}
        for number in range(storages):
            self.add(f"storage-{number + 1}")
        for host in self.world.hosts.values():
            host.start()

    def add(self, name: str) -> Host:
        """Add a storage server without starting it."""
        self.disks[name] = FakeDisk()
        self.storages[name] = self.world.add_host(
            name, lambda environment, _: FakeStorage(environment, self.cluster, name, self)
        )
        return self.storages[name]

    def _coordinator(self, name: str) -> Callable[[Environment, Disk], Node]:
        def build(environment: Environment, disk: Disk) -> Node:
            address = self.world.hosts[name].address
            role = config.Coordinator(id=name, host=address, data_dir=name, **self._role)
            return CoordinatorNode(environment, self.cluster, role, CollectorRegistry(), disk)

        return build

    # -- status ---------------------------------------------------------------------------------

    def storage(self, name: str) -> FakeStorage:
        node = self.storages[name].node
        assert isinstance(node, FakeStorage)
        return node

    def leader(self) -> CoordinatorNode | None:
        """Return the running leader with the highest term."""
        nodes = [host.node for host in self.coordinators if host.up]
        leading = [n for n in nodes if isinstance(n, CoordinatorNode) and n.raft.is_leader]
        return max(leading, key=lambda node: node.raft.term, default=None)

    def leader_host(self) -> Host:
        leader = self.leader()
        return next(host for host in self.coordinators if host.node is leader)

    def view(self) -> ClusterView:
        """Return the view of the leader, or an empty one if there is no leader."""
        leader = self.leader()
        if leader is None:
            return ClusterView([], [], [])
        if self._viewed is not leader:
            self._viewed, self._view = leader, leader.view()
        return self._view

    def _forget_view(self, process: Process) -> None:
        if process.host.node is self._viewed:
            self._viewed = None

    def are_connected(self, one: str, other: str) -> bool:
        """Whether both servers run and can reach each other."""
        here, there = self.storages[one], self.storages[other]
        cut = self.world.network.cut_links
        apart = (one, other) in cut or (other, one) in cut
        runs = there.up and there.process is not None and not there.process.paused
        return here is there or (runs and not apart)

    def served(self) -> dict[int, str]:
        """Return the primary of each tablet whose primary knows the latest epoch."""
        found = {}
        for tablet in self.view().tablets:
            host = self.storages.get(tablet.primary)
            if host is None or not host.up:
                continue
            for assigned in self.storage(tablet.primary).assign.tablets:
                latest = (assigned.id, assigned.epoch) == (tablet.id, tablet.epoch)
                if latest and self.storage(tablet.primary).serves(assigned):
                    found[assigned.id] = tablet.primary
        return found

    def all_served(self) -> bool:
        tablets = self.view().tablets
        return bool(tablets) and len(self.served()) == len(tablets)

    def is_complete(self) -> bool:
        """Whether every tablet is served by all its members, and none is joining or leaving."""
        copies = min(self.cluster.replication_factor, len(self.storages))
        return self.all_served() and all(
            len(tablet.members) == copies
            and not tablet.learners
            and not tablet.leaving
            and all(self.disks[member].copies.get(tablet.id) for member in tablet.members)
            for tablet in self.view().tablets
        )

    # -- running --------------------------------------------------------------------------------

    def run(self, seconds: float) -> None:
        self.world.run(seconds)
        self._no_errors()

    def until(self, done: Callable[[], bool], seconds: float = 60.0) -> float:
        """Run until `done` is true and return the simulated seconds. Fails after `seconds`."""
        start = self.world.timeline.now_s
        arrived = self.world.run(seconds, done)
        self._no_errors()
        assert arrived, f"timeout after {seconds} s: {self.view().tablets}"
        return self.world.timeline.now_s - start

    def call_client(self, call: Callable[[CoordinatorClient], Any], seconds: float = 10.0) -> Any:
        """Return the result of a call of the client."""
        node, process = self.client.node, self.client.process
        assert isinstance(node, ViewNode)
        assert process is not None
        return self.execute(self.client, lambda: call(node.directory), seconds)

    def execute(self, host: Host, call: Callable[[], Any], seconds: float = 10.0) -> Any:
        """Run a coroutine function in the process of a host and return its result."""
        results: list[Any] = []
        assert host.process is not None

        def begin() -> None:
            Deferred.fromCoroutine(call()).addBoth(results.append)

        host.process.execute(begin)
        self.until(lambda: bool(results), seconds)
        if isinstance(results[0], Failure):
            results[0].raiseException()
        return results[0]

    def _no_errors(self) -> None:
        assert not self.world.errors, self.world.errors[0]

    # -- checking --------------------------------------------------------------------------------

    def check(self, name: str, assign: Assign) -> None:
        """Check an assignment of the server `name`."""
        for tablet in assign.tablets:
            if tablet.primary:
                who = (tablet.primary, tablet.incarnation)
                place = (tablet.id, tablet.epoch)
                known = self._primaries.setdefault(place, who)
                assert known == who, f"two primaries of tablet {place}: {known} and {who}"
                assert tablet.primary in tablet.members, tablet
            assert name in (*tablet.members, *tablet.learners), tablet
            named = {*tablet.members, *tablet.learners}
            assert named <= assign.peers.keys(), assign
        here = {tablet.id for tablet in assign.tablets}
        assert not here & set(assign.dropped), assign
        for number in assign.dropped:
            copies = [
                other
                for other, disk in self.disks.items()
                if other != name and disk.copies.get(number) is not None
            ]
            split = all(number not in disk.copies for disk in self.disks.values())
            children = self.leader() is None or number not in self._tablets()
            assert split or children or len(copies) >= self.cluster.replication_factor, (
                f"{name} drops {number}, held by {copies}"
            )

    def _tablets(self) -> set[int]:
        return {tablet.id for tablet in self.view().tablets}
