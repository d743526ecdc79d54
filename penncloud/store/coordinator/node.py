"""Creates and connects the parts of a coordinator, and listens for RPC and the text protocol."""

from __future__ import annotations

from functools import partial
from typing import Final

from prometheus_client import CollectorRegistry
from twisted.internet.defer import maybeDeferred
from twisted.internet.interfaces import IListeningPort
from twisted.internet.task import deferLater
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform import config
from penncloud.platform.connections.listening import listen_internal, port_of
from penncloud.platform.disks.disk import Disk
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, DiskError
from penncloud.platform.tls import ANY_ROLE
from penncloud.rpc.protocol import Calls, Hooks, RpcProtocol
from penncloud.rpc.registration import identity, new_incarnation
from penncloud.rpc.server import RpcServerFactory
from penncloud.store.coordinator.admission import Admissions, GroupMembers
from penncloud.store.coordinator.api import CoordinatorApi
from penncloud.store.coordinator.assignments import Assignments
from penncloud.store.coordinator.group import CoordinatorGroup
from penncloud.store.coordinator.messages import ClusterView
from penncloud.store.coordinator.peers import Peers
from penncloud.store.coordinator.raft_driver import RaftDriver, Timing
from penncloud.store.coordinator.raft_store import RaftStore, RaftStoreDamaged
from penncloud.store.coordinator.records_api import CoordinatorRecords
from penncloud.store.coordinator.seating import CoordinatorPlacement
from penncloud.store.coordinator.servers import Servers
from penncloud.store.coordinator.shared_authority import SharedAuthority, fetch_from_peer
from penncloud.store.coordinator.tablet_manager import TabletManager
from penncloud.store.coordinator.text_protocol import TextFactory, locate
from penncloud.store.coordinator.trace import ClusterChanges
from penncloud.store.coordinator.view import ClusterMetrics, ViewBuilder
from penncloud.store.placement.capacity import Space
from penncloud.store.placement.seats import GroupPlan
from penncloud.store.shared_port import SharedPortFactory
from penncloud.store.trace import Tracer
from penncloud.store.wire.messages import Map, Reply, Where

# A coordinator without others leads as soon as its disk has stored its vote.
SINGLE_START_TIMEOUT_S: Final = 30.0
_POLL_S: Final = 0.01
# Each write waits for all members.
MAX_COPIES: Final = 7
RPC_ROLES: Final = ANY_ROLE - {"monitor"}
TEXT_ROLES: Final = frozenset(("http", "smtp", "imap", "admin"))


class CoordinatorNode:
    """One coordinator. `disk` is its data directory; `stop` closes it.

    After a disk error (`disk.on_failure`) the coordinator stops working and has to be stopped. Raises
    ConfigurationError.
    """

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        cluster: config.Cluster,
        role: config.Coordinator,
        registry: CollectorRegistry,
        disk: Disk,
    ) -> None:
        _check(cluster, role)
        self._environment = environment
        self._cluster = cluster
        self._role = role
        self._registry = registry
        self._disk = disk
        self._store = RaftStore(disk, environment.reactor)
        self._peers = Peers(environment, role.id, self._reconcile_group)
        self.raft = RaftDriver(
            environment,
            role.id,
            self._store,
            timing=Timing(role.raft_heartbeat_ms / 1000, role.election_timeout_ms / 1000),
            peers=self._peers,
            on_change=self._on_change,
            compact_bytes=role.raft_log_bytes,
        )
        self._authority = SharedAuthority(
            environment, cluster.tls_dir, partial(fetch_from_peer, self._peers)
        )
        self.group = CoordinatorGroup(
            environment,
            cluster,
            self._store,
            self.raft,
            self._peers,
            prepare=lambda: self._authority.obtain(peer.id for peer in self._peers.statuses()),
            plan=self._plan_group,
        )
        self.records = CoordinatorRecords(environment, self.raft)
        self._servers = Servers(
            environment,
            role,
            self.raft,
            self.group,
            self._peers,
            on_change=self._on_change,
        )
        self._tracer = Tracer(role.id, environment.reactor, environment.now)
        self._changes = ClusterChanges(self._tracer, self.raft, self._servers.detector)
        self._seating = CoordinatorPlacement(environment, role, self.raft, self._servers)
        copies = cluster.replication_factor
        assignments = Assignments(environment, copies, self.raft, self._servers)
        self.tablet_manager = TabletManager(
            environment,
            role,
            copies,
            raft=self.raft,
            servers=self._servers,
            assignments=assignments,
        )
        self._api = CoordinatorApi(
            environment, copies, self.raft, self._servers, assignments, view=self.view_builder
        )
        self._admissions = Admissions(
            environment,
            GroupMembers(
                self.raft,
                lambda: self.view_builder().nodes(environment.reactor.seconds()),
                self._api.view,
            ),
            self.records,
            self._authority,
            store=cluster.store,
        )
        self._text = TextFactory(environment.reactor, self.raft.read_barrier, self._locate)
        self._rpc: RpcServerFactory | None = None
        self._listening: IListeningPort | None = None
        self._is_serving = False

    @property
    def port(self) -> int:
        """The TCP port, once started."""
        return port_of(self._listening)

    async def start(self) -> None:
        """Load the stored state and listen. The group is found or created in the background.

        Raises ConfigurationError.
        """
        environment, role = self._environment, self._role
        directory = f"data directory {role.data_dir}"
        if any(name.startswith("log-") for name in self._disk.listdir("")):
            raise ConfigurationError(f"{directory}: written by a version before the first release")
        try:
            stored = await self._store.open()
        except (RaftStoreDamaged, DiskError) as error:
            raise ConfigurationError(f"{directory}: {error}") from error
        calls = Calls()
        for part in (self._servers, self.group, self._api, self._seating, self.records):
            part.serve(calls)
        self._authority.serve(calls, "coordinator")
        self._admissions.serve(calls)
        self._tracer.serve(calls)
        self._rpc = RpcServerFactory(environment, calls, hooks=Hooks(closed=self._disconnected))
        switch = SharedPortFactory(
            environment.reactor,
            self._rpc,
            self._text,
            rpc_roles=RPC_ROLES,
            key_value_roles=TEXT_ROLES,
        )
        self._listening = await listen_internal(
            environment,
            role.host,
            role.port,
            switch,
            RPC_ROLES,
            guests=self._admissions.guests,
            removed=self._admissions.removed,
        )
        own = identity("coordinator", role, self.port, environment.pid)
        try:
            await self.group.start(own, new_incarnation(environment), stored)
        except (RaftStoreDamaged, DiskError) as error:
            raise ConfigurationError(f"{directory}: {error}") from error
        self._is_serving = True
        self._servers.start()
        await self._wait_if_single()
        self._registry.register(ClusterMetrics(self.view))

    async def _wait_if_single(self) -> None:
        """Wait until a coordinator without others leads, so that it can serve immediately after its start."""
        clock = self._environment.reactor
        deadline = clock.seconds() + SINGLE_START_TIMEOUT_S
        while self.raft.membership.voters == {self._role.id}:
            known = self.raft.state.nodes.get(self._role.id)
            if self.raft.is_leader and known is not None:
                if known.node.role != "coordinator":
                    raise ConfigurationError(
                        f"[coordinator]: id: {self._role.id} is registered with the role"
                        f" {known.node.role}"
                    )
                return
            if clock.seconds() >= deadline:
                raise ConfigurationError(f"{self._role.id}: cannot write to its data directory")
            await deferLater(clock, _POLL_S)

    async def stop(self) -> None:
        """Transfer leadership, refuse new calls, finish the running calls, and close the files."""
        self._is_serving = False
        self.group.stop()
        self._servers.stop()
        self.tablet_manager.stop()
        await self.raft.close()
        if self._listening is not None:
            await maybeDeferred(self._listening.stopListening)
        self._api.stop()
        self._admissions.guests.close_all()
        self._admissions.removed.close_all()
        await self._peers.stop()
        await self._disk.close()
        self._text.close_all()
        if self._rpc is not None:
            self._rpc.close_all()

    def readiness_error(self) -> str:
        """Return why the coordinator is not ready, or an empty string if it is."""
        if not self._is_serving:
            return "not started"
        return (
            "" if self.raft.leader_id else "no leader: is a majority of the coordinators running?"
        )

    def reload(self, role: config.Role) -> frozenset[str]:
        """Apply nothing and return no keys: every configuration change needs a restart."""
        return frozenset()

    def view(self) -> ClusterView:
        """Return the cluster as this coordinator sees it now. Its state may be behind the leader's."""
        return self.view_builder().cluster(self._environment.reactor.seconds())

    def view_builder(self) -> ViewBuilder:
        return ViewBuilder(
            state=self.raft.state,
            detector=self._servers.detector,
            reports=self._servers.reports(),
            group=self.group.status(),
            copies=self._cluster.replication_factor,
            is_balanced=self.tablet_manager.is_balanced,
            is_regrouping=self._seating.is_regrouping,
            space=self._space,
            connected={key: each.node for key, each in self._servers.sessions.items()},
        )

    def _space(self) -> Space | None:
        if self._cluster.store.blobs:
            return None  # The bucket has the contents of files.
        return self._servers.space(self._cluster.replication_factor, with_dead=True)

    def _plan_group(self) -> GroupPlan | None:
        return self._seating.plan()

    def _locate(self, request: Where | Map) -> Reply:
        return locate(request, self.raft.state_machine.tablet_map, self.view_builder().address)

    # -- events ----------------------------------------------------------------------------------

    def _on_change(self) -> None:
        """React to a change of the replicated state, the leader or a server's liveness."""
        self._servers.update()
        if self._tracer.is_on:
            self._changes.report()
        self._api.notify_soon()
        self.tablet_manager.run_soon()
        self._reconcile_group()

    def _reconcile_group(self) -> None:
        if self._is_serving:
            self.group.reconcile()

    def _disconnected(self, connection: RpcProtocol, why: Failure) -> None:
        self._servers.disconnected(connection)
        self._api.disconnected(connection)
        self._tracer.forget(connection)


def _check(cluster: config.Cluster, role: config.Coordinator) -> None:
    if not 1 <= cluster.replication_factor <= MAX_COPIES:
        raise ConfigurationError(f"[cluster]: replication_factor: must be from 1 to {MAX_COPIES}")
    for key in (
        "heartbeat_ms",
        "dead_after_missed",
        "raft_heartbeat_ms",
        "raft_log_bytes",
        "expect_storage",
        "initial_tablets",
        "moves_at_once",
    ):
        if getattr(role, key) < 1:
            raise ConfigurationError(f"[coordinator]: {key}: must be at least 1")
    if role.repair_after_s < 0:
        raise ConfigurationError("[coordinator]: repair_after_s: must be at least 0")
    if role.election_timeout_ms < 4 * role.raft_heartbeat_ms:
        raise ConfigurationError(
            "[coordinator]: election_timeout_ms: must be at least four times raft_heartbeat_ms"
            f" ({4 * role.raft_heartbeat_ms}), so that one late heartbeat causes no election"
        )
