"""Storage servers on simulated hosts, and a coordinator that tests control."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import msgspec
from attrs import define, field
from prometheus_client import CollectorRegistry
from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IListeningPort
from twisted.internet.task import Clock

from penncloud.platform import config
from penncloud.platform.connections.listening import listen
from penncloud.platform.disks.disk import Disk
from penncloud.platform.environment import Environment
from penncloud.rpc.errors import CallFailed
from penncloud.rpc.protocol import Calls, Hooks, RpcProtocol
from penncloud.rpc.registration import (
    Assign,
    Assigned,
    FetchAssignment,
    Ping,
    Pong,
    Propose,
    Proposed,
    ProposeSplit,
    Register,
    Registered,
    ReplicaStatus,
    Reserved,
    ReserveTablets,
    TabletAssignment,
)
from penncloud.rpc.server import RpcServerFactory
from penncloud.store.coordinator.failover import choose_primary
from penncloud.store.placement.tablets import HASH_SPACE
from penncloud.store.replication.replica import Replica
from penncloud.store.server.node import StorageNode
from penncloud.store.server.reads import ReadResult
from penncloud.store.server.replica_driver import ReplicaDriver
from penncloud.store.wire.messages import Get, Mutation, Reply, RequestId, Scan
from tests.harness.simulation.disk import DiskQuality, SimulatedDisk
from tests.harness.simulation.host import Node
from tests.harness.simulation.world import World
from tests.store.server.alone import mutate

PORT = 8600
TABLET = 1


@define
class _Server:
    """The coordinator's record of a server."""

    connection: RpcProtocol
    incarnation: int
    last_pong_at: float
    tips: dict[int, ReplicaStatus] = field(factory=dict)
    revision: int = 0


class FakeCoordinator:
    """Chooses primaries, and changes configurations by compare-and-set.

    It keeps its state when its process is restarted. With `is_silent`, it sends nothing and ignores messages.
    """

    def __init__(self, names: list[str], port: int) -> None:
        self.port = port
        self.is_silent = False
        self.succeeds = True
        self.map_version = 1
        self.tablets = [TabletAssignment(TABLET, 0, HASH_SPACE, 0, "", list(names))]
        self.configured: list[TabletAssignment] = []
        self.servers: dict[str, _Server] = {}
        self._created: set[tuple[int, str]] = set()
        self._alive: list[str] = []
        self._next_tablet = 101
        self.ignores_splits = False
        self.has_no_majority = False
        self.reservations_refused = 0
        self.damaged_step_down = False
        self.split_proposals = 0
        self.dropped: dict[str, list[int]] = {}
        # Servers that get no tablets.
        self.excluded: set[str] = set()
        self._environment: Environment
        self._listening: IListeningPort

    def build(self, environment: Environment, disk: Disk) -> Node:
        self._environment = environment
        return self

    async def start(self) -> None:
        calls = Calls()
        calls.on_call(Register, self._register)
        calls.on_call(Propose, self._propose)
        calls.on_call(ReserveTablets, self._reserve)
        calls.on_call(ProposeSplit, self._split)
        calls.on_call(FetchAssignment, lambda _, fetch: self.assignment(fetch.sender))
        calls.on_notification(Pong, self._pong)
        rpc = RpcServerFactory(self._environment, calls, hooks=Hooks())
        self._listening = await listen(self._environment.reactor, "127.0.1.1", PORT, rpc)
        self._tick()

    async def stop(self) -> None:
        await self._listening.stopListening()  # type: ignore[misc]

    def _register(self, connection: RpcProtocol, register: Register) -> Registered:
        now = self._environment.reactor.seconds()
        self.servers[register.node.id] = _Server(connection, register.incarnation, now)
        self._environment.reactor.callLater(0, self.assign_all)
        return Registered(100)

    def _pong(self, connection: RpcProtocol, pong: Pong) -> None:
        for server in self.servers.values():
            if server.connection is connection and not self.is_silent:
                server.last_pong_at = self._environment.reactor.seconds()
                server.revision = pong.replicas.revision
                server.tips |= {tip.tablet: tip for tip in pong.replicas.changed}
                for tablet in pong.replicas.removed:
                    server.tips.pop(tablet, None)

    def _tick(self) -> None:
        self._environment.reactor.callLater(0.1, self._tick)
        if self.is_silent:
            return
        for server in self.servers.values():
            if server.connection.is_open:
                server.connection.notify(Ping(1, server.revision))
        if self.alive() != self._alive:
            self._alive = self.alive()
            self.assign_all()
        if self.succeeds:
            for tablet in list(self.tablets):
                self._check_primary(tablet)

    def alive(self) -> list[str]:
        now = self._environment.reactor.seconds()
        return [name for name, server in self.servers.items() if now - server.last_pong_at < 0.5]

    def _check_primary(self, tablet: TabletAssignment) -> None:
        if not tablet.epoch:
            if {(tablet.id, member) for member in tablet.members} <= self._created:
                first = tablet.members[0]
                self.configure(tablet.id, first, tablet.members)
            return
        primary = self.servers.get(tablet.primary)
        tip = primary.tips.get(tablet.id) if primary else None
        is_working = (
            primary is not None
            and tablet.primary in self.alive()
            and primary.incarnation == tablet.incarnation
            and (tip is None or tip.declined != tablet.epoch)
            and not (tip is not None and tip.damaged and self.damaged_step_down)
        )
        if is_working:
            return
        last_entries = {
            name: (tip.entry_epoch, tip.version)
            for name in self.alive()
            if (tip := self.servers[name].tips.get(tablet.id)) is not None
            and tip.eligible
            and not (tip.damaged and self.damaged_step_down)
        }
        primary_id = choose_primary(tablet.members, last_entries)
        if primary_id is not None:
            self.configure(tablet.id, primary_id, tablet.members)

    # -- for tests -------------------------------------------------------------------------------

    def tablet(self, number: int = TABLET) -> TabletAssignment:
        return next(tablet for tablet in self.tablets if tablet.id == number)

    def configure(self, number: int, primary: str, members: list[str]) -> None:
        """Change the configuration of a tablet."""
        before = self.tablet(number)
        after = msgspec.structs.replace(
            before,
            epoch=before.epoch + 1,
            primary=primary,
            incarnation=self.servers[primary].incarnation,
            members=list(members),
        )
        self.tablets = [after if tablet is before else tablet for tablet in self.tablets]
        self.configured.append(after)
        self.map_version += 1
        self.assign_all()

    def _propose(self, connection: RpcProtocol, proposal: Propose) -> Proposed:
        tablet = next((one for one in self.tablets if one.id == proposal.tablet), None)
        if tablet is None:
            return Proposed(False, 0, "there is no such tablet")
        if tablet.epoch != proposal.expected_epoch or self.is_silent:
            return Proposed(False, tablet.epoch, "the epoch is different")
        self._environment.reactor.callLater(
            0, self.configure, tablet.id, proposal.primary, proposal.members
        )
        return Proposed(True, tablet.epoch + 1)

    def _reserve(self, _connection: RpcProtocol, wanted: ReserveTablets) -> Reserved:
        """Reserve tablet ids. With `has_no_majority`, this fails."""
        if self.has_no_majority:
            self.reservations_refused += 1
            raise CallFailed("NOT_LEADER", "there is no leader")
        first, self._next_tablet = self._next_tablet, self._next_tablet + wanted.count
        return Reserved(first)

    def _split(self, _connection: RpcProtocol, proposal: ProposeSplit) -> Proposed:
        """Replace a tablet by two. With `ignores_splits`, nothing happens."""
        whole = next((one for one in self.tablets if one.id == proposal.tablet), None)
        if whole is None:
            done = any(one.id == proposal.low for one in self.tablets)
            return Proposed(done, 0, "" if done else "there is no such tablet")
        self.split_proposals += 1
        if whole.epoch != proposal.expected_epoch or self.is_silent or self.ignores_splits:
            return Proposed(False, whole.epoch, "the epoch is different")
        self._environment.reactor.callLater(0, self.split, whole, proposal)
        return Proposed(True, whole.epoch + 1)

    def split(self, whole: TabletAssignment, proposal: ProposeSplit) -> None:
        low = msgspec.structs.replace(whole, id=proposal.low, hi=proposal.at, epoch=whole.epoch + 1)
        high = msgspec.structs.replace(
            whole, id=proposal.high, lo=proposal.at, epoch=whole.epoch + 1
        )
        if whole not in self.tablets:
            return
        self.tablets.remove(whole)
        self.tablets += [low, high]
        self._created |= {(new.id, member) for new in (low, high) for member in whole.members}
        self.map_version += 1
        self.assign_all()

    def assignment(self, name: str) -> Assign:
        """Return the tablets of a server. Servers that are alive and no members are learners."""
        alive = self.alive()
        tablets = [
            msgspec.structs.replace(
                tablet,
                confirmed=(tablet.id, name) in self._created,
                learners=[
                    other for other in alive if other not in {*tablet.members, *self.excluded}
                ],
            )
            for tablet in self.tablets
            if name not in self.excluded
        ]
        peers = {name: f"{name}:8700" for name in self.servers}
        suspects = [name for name in self.servers if name not in alive]
        return Assign(self.map_version, tablets, peers, suspects, self.dropped.get(name, []))

    def assign_all(self) -> None:
        """Send all servers their assignments."""
        if self.is_silent:
            return
        for name, server in self.servers.items():
            if server.connection.is_open:
                assign = self.assignment(name)
                done = server.connection.call(assign, Assigned, 5.0)
                done.addCallbacks(self._accepted, self._refused, callbackArgs=(name, assign))

    def _refused(self, _: object) -> None:
        self._environment.reactor.callLater(1.0, self.assign_all)

    def _accepted(self, _: Assigned, name: str, assign: Assign) -> None:
        for tablet in assign.tablets:
            if name in tablet.members:
                self._created.add((tablet.id, name))


class Servers:
    """`count` storage servers s1, s2, ... and their coordinator."""

    def __init__(
        self,
        count: int = 3,
        seed: int = 1,
        **settings: Any,
    ) -> None:
        self.world = World(seed, keep_trace=True)
        names = [f"s{number + 1}" for number in range(count)]
        self.coordinator = FakeCoordinator(names, PORT)
        cluster_keys = {"replication", "read_mode", "min_members", "async_max_lag"}
        of_cluster = {key: settings.pop(key) for key in list(settings) if key in cluster_keys}
        self.cluster = config.Cluster(coordinators=[f"127.0.1.1:{PORT}"], **of_cluster)
        self.settings = settings
        self.world.add_host("coordinator", self.coordinator.build).start()
        self.hosts = {name: self.world.add_host(name, self._storage(name)) for name in names}
        for host in self.hosts.values():
            host.start()

    def _storage(self, name: str) -> Callable[[Environment, Disk], Node]:
        def build(environment: Environment, disk: Disk) -> Node:
            address = self.world.hosts[name].address
            role = config.Storage(id=name, host=address, port=8700, data_dir=name, **self.settings)
            return StorageNode(environment, self.cluster, role, CollectorRegistry(), disk)

        return build

    # -- state -----------------------------------------------------------------------------------

    def node(self, name: str) -> StorageNode:
        node = self.hosts[name].node
        assert isinstance(node, StorageNode)
        return node

    def driver(self, name: str, tablet: int = TABLET) -> ReplicaDriver:
        return self.node(name).replicas.drivers[tablet]

    def replica(self, name: str, tablet: int = TABLET) -> Replica:
        return self.driver(name, tablet).replica

    def up(self) -> list[str]:
        return [
            name
            for name, host in self.hosts.items()
            if host.node is not None and host.node._registration is not None  # type: ignore[attr-defined]
        ]

    def primary(self, tablet: int = TABLET) -> str:
        """Return the server that is primary, or an empty string."""
        for name in self.up():
            if (
                tablet in self.node(name).replicas.drivers
                and self.driver(name, tablet).tablet.is_serving
            ):
                return name
        return ""

    def cells(self, name: str, row: bytes, tablet: int = TABLET) -> dict[bytes, tuple[int, bytes]]:
        """Return the committed cells of a row on a server, whether or not it is primary."""
        engine = self.node(name).engine
        return {cell.col: (cell.version, cell.value) for cell in engine.scan(tablet, row)}

    # -- actions ---------------------------------------------------------------------------------

    def run(self, seconds: float) -> None:
        self.world.run(seconds)

    def until(self, done: Callable[[], bool], seconds: float = 20.0) -> None:
        """Simulate until `done` returns True. Raises AssertionError if that takes too long."""
        if not self.world.run(seconds, done):
            raise AssertionError(
                "\n".join(
                    [
                        "the condition is not fulfilled:",
                        *self.last_trace_lines(),
                        *self.world.errors,
                    ]
                )
            )

    def last_trace_lines(self) -> list[str]:
        return [line for line in self.world.trace.lines if " data to " not in line][-60:]

    def ready(self) -> str:
        """Wait until all servers are members. Return the primary."""
        all_servers = set(self.hosts)

        def done() -> bool:
            primary = self.primary()
            whole = set(self.coordinator.tablet().members) == all_servers
            return bool(primary) and whole and self.driver(primary).tablet.may_watch()

        self.until(done)
        return self.primary()

    def send(
        self, name: str, request: Mutation | Get | Scan, request_id: RequestId | None = None
    ) -> list[Reply]:
        """Send a request to a server. The reply is added to the returned list."""
        answers: list[Reply] = []
        process = self.hosts[name].process
        assert process is not None

        def act() -> None:
            router = self.node(name)._router
            answer: ReadResult
            if isinstance(request, Get | Scan):
                answer = router.read(request)
            else:
                answer = mutate(router, request, request_id)
            if isinstance(answer, Deferred):
                answer.addCallback(answers.append)
            else:
                answers.append(answer)

        process.execute(act)
        return answers

    def request(
        self, name: str, request: Mutation | Get | Scan, request_id: RequestId | None = None
    ) -> Reply:
        """Send a request to a server. Return the reply."""
        answers = self.send(name, request, request_id)
        self.until(lambda: bool(answers))
        return answers[0]

    def other_primary(self, other: str, tablet: int = TABLET) -> str:
        """Return a server that is primary, except `other`, which may believe that it still is."""
        serving = (n for n in self.up() if n != other and self.driver(n, tablet).tablet.is_serving)
        return next(serving, "")

    def kill(self, name: str, wipe: bool = False) -> None:
        """Cut the power of a server, and optionally wipe its disk."""
        host = self.hosts[name]
        host.kill(power=True)
        if wipe:
            host.disk = SimulatedDisk(Clock(), self.world.random(name), DiskQuality(), 2**30)

    def isolate(self, name: str, *others: str) -> None:
        """Cut the connections between a server and others, by default all."""
        for other in others or [o for o in self.world.hosts if o != name]:
            self.world.network.cut_links |= {(name, other), (other, name)}

    def reconnect(self) -> None:
        self.world.network.cut_links.clear()
