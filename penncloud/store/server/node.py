"""A storage server: stores tablets, and serves clients and other storage servers on one port."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from prometheus_client import CollectorRegistry
from twisted.internet.defer import DeferredLock, maybeDeferred
from twisted.internet.interfaces import IListeningPort
from twisted.internet.task import deferLater
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform import config
from penncloud.platform.capacity import usable_memory_bytes
from penncloud.platform.connections.listening import listen_internal, port_of
from penncloud.platform.disks.disk import Disk
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, DiskError, DiskFull
from penncloud.rpc.endpoints import address_text
from penncloud.rpc.protocol import Calls, Hooks, RpcProtocol
from penncloud.rpc.registration import (
    DATA_VERSION,
    Assign,
    DiskStatus,
    PlacementAdvice,
    Registration,
    identity,
    new_incarnation,
)
from penncloud.rpc.server import RpcServerFactory
from penncloud.store.lsm.compaction import Merger
from penncloud.store.lsm.engine import Engine
from penncloud.store.lsm.errors import NewerFormat, StoreDamaged
from penncloud.store.lsm.options import MIB, EngineOptions
from penncloud.store.placement.capacity import default_reserve_bytes
from penncloud.store.placement.split_policy import SplitPolicy, first_split_bytes
from penncloud.store.replication.state import Options
from penncloud.store.server.assignment import AssignmentFile
from penncloud.store.server.backup import BackupServer
from penncloud.store.server.backup_messages import HeldTablet
from penncloud.store.server.checkpoints import CheckpointTransfers
from penncloud.store.server.context import ServerContext
from penncloud.store.server.dedup import CorruptTable
from penncloud.store.server.factory import KeyValueFactory
from penncloud.store.server.lifecycle import ReplicaLifecycle
from penncloud.store.server.local import LocalStorage
from penncloud.store.server.maintenance import Maintenance
from penncloud.store.server.metrics import StorageCollector, export
from penncloud.store.server.peers import Peers
from penncloud.store.server.proposals import Proposals
from penncloud.store.server.purger import Purger
from penncloud.store.server.quarantine import Quarantine
from penncloud.store.server.repair import ValueRepair
from penncloud.store.server.replica_metadata import CorruptMetadata, ReplicaMetadataFile
from penncloud.store.server.replicas import Replicas
from penncloud.store.server.restore import RestoreServer
from penncloud.store.server.router import RequestRouter
from penncloud.store.server.space import DiskSpace
from penncloud.store.server.splitter import Splitter
from penncloud.store.server.stamps import RowStamps
from penncloud.store.shared_port import SharedPortFactory
from penncloud.store.trace import LISTENER_ROLES, Tracer

# Limits for the steps of an orderly stop: until other members are primary, until requests are answered and
# clients have read the replies, and until the disk has finished.
HAND_OVER_TIMEOUT_S: Final = 1.0
ANSWER_TIMEOUT_S: Final = 2.0
DISK_TIMEOUT_S: Final = 10.0
_POLL_S: Final = 0.02
# Errors in the data directory that prevent the start.
_STARTUP_ERRORS: Final = (
    StoreDamaged,
    NewerFormat,
    CorruptTable,
    CorruptMetadata,
    DiskError,
)
_HOW_TO_RECOVER: Final = (
    ". On a single machine, run `penncloud recover`."
    " If other servers have replicas, move this directory away"
)
# Roles that can use the key-value protocol, and internal calls. Each call has its own roles too.
KEY_VALUE_ROLES: Final = frozenset(("http", "smtp", "imap", "admin"))
RPC_ROLES: Final = frozenset(("storage", "coordinator", "admin", *LISTENER_ROLES))


class StorageNode:
    """A storage server on `disk`, its data directory, which `stop` closes.

    It registers with the coordinators, and stores its assignment. After a restart, it follows the known
    primaries. It is primary again when the coordinators decide so. After a failure of the disk
    (`disk.on_failure`) it writes nothing more, and must be stopped.
    """

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        cluster: config.Cluster,
        role: config.Storage,
        registry: CollectorRegistry,
        disk: Disk,
        *,
        merger: Merger | None = None,
        content_disk: Disk | None = None,
    ) -> None:
        """Set up the storage server.

        `merger` executes large compactions. Without it, they run in the reactor. Large values are stored on
        `content_disk` if there is one, which is closed and can fail like `disk`.

        Raises ConfigurationError.
        """
        _check_role(role)
        _check_cluster(cluster)
        self._environment = environment
        self._cluster = cluster
        self._role = role
        self._disk = disk
        self._content_disk = content_disk
        self._file_system = (content_disk or disk).file_system
        clock = environment.reactor
        options = engine_options(role, disk, content_disk)
        self._engine = Engine(
            disk, environment, options, registry, merger, content_disk=content_disk
        )
        transfers = CheckpointTransfers(
            clock, self._engine, role.transfer_bytes_per_s, role.transfers
        )
        quarantine = Quarantine(
            disk,
            environment.now,
            role.quarantine_bytes,
            self._engine.read_values,
            answers_early=cluster.replication == "async",
        )
        context = self._context = ServerContext(
            server_id=role.id,
            clock=clock,
            disk=disk,
            engine=self._engine,
            transfers=transfers,
            quarantine=quarantine,
            space=DiskSpace(role.id, self._engine.space, options.large_value_bytes),
            options=_replication_options(cluster),
            stamps=RowStamps(1 + int.from_bytes(environment.entropy(7))),
            tracer=Tracer(role.id, clock, environment.now),
        )
        self._replicas = Replicas(context)
        self._lifecycle = ReplicaLifecycle(context, self._replicas)
        self._purger = Purger(context, self._replicas, environment.now, cluster.purge_share_s)
        self._maintenance = Maintenance(context, self._replicas, self._purger)
        policy = SplitPolicy(
            role.split_bytes, options.reserve_bytes, first_split_bytes(disk.capacity_bytes)
        )
        self._splitter = Splitter(context, self._replicas, policy)
        self._router = RequestRouter(self._replicas, context)
        self._repair = ValueRepair(context, self._replicas)
        self._backup = BackupServer(
            clock,
            self._engine,
            self._router,
            self._find_led_tablets,
            environment.give_way,
            settle=self._repair.settle,
            is_only_replica=self._is_only_replica,
        )
        self._connections = KeyValueFactory(
            clock, self._router, role.pipeline_depth, slow_s=role.slow_s
        )
        self._local = LocalStorage(clock, self._router, role.slow_s)
        self._assignment: AssignmentFile | None = None
        self._assignment_lock = DeferredLock()
        self._rpc: RpcServerFactory | None = None
        self._listening: IListeningPort | None = None
        self._registration: Registration | None = None
        self._is_open = False
        collector = StorageCollector(
            router=self._router,
            connections=self._connections,
            replicas=self._replicas,
            lifecycle=self._lifecycle,
            transfers=transfers,
            quarantine=quarantine,
            space=context.space,
        )
        export(registry, collector)

    @property
    def port(self) -> int:
        """The TCP port of a started server."""
        return port_of(self._listening)

    @property
    def replicas(self) -> Replicas:
        """The replicas of this server, exposed so that tests can check their state."""
        return self._replicas

    @property
    def engine(self) -> Engine:
        """The storage engine, exposed so that tests can check its state."""
        return self._engine

    def readiness_error(self) -> str:
        """Return why the server cannot work right now, or an empty string."""
        if self._registration is None:
            return "not started"
        return self._registration.readiness_error()

    def reload(self, role: config.Role) -> frozenset[str]:
        """Apply `log_slower_ms`, the only key that needs no restart, and return its name."""
        self._connections.set_slow_s(role.slow_s)
        self._local.slow_s = role.slow_s
        return frozenset(("log_slower_ms",))

    # -- start and stop -----------------------------------------------------------------------

    async def start(self) -> None:
        """Open the data directory, serve clients, and register. Raises ConfigurationError."""
        role, context = self._role, self._context
        try:
            found = await self._engine.open()
            self._is_open = True
            await context.transfers.open()
            metadata = ReplicaMetadataFile(self._disk)
            incarnation = await metadata.start_incarnation(new_incarnation(self._environment))
            self._replicas.open(incarnation, metadata, found)
            self._assignment = AssignmentFile(self._disk)
        except _STARTUP_ERRORS as error:
            advice = "" if isinstance(error, NewerFormat | DiskError) else _HOW_TO_RECOVER
            raise ConfigurationError(f"data directory {role.data_dir}: {error}{advice}") from error
        context.peers = Peers(self._environment, role.id, incarnation, self._replicas)
        context.proposals = Proposals(
            role.id, incarnation, self._replicas.proposal_applied, self._assigned
        )
        await self._listen()
        self._follow_assignment()
        self._replicas.start()
        self._repair.start()
        self._registration = Registration(
            self._environment,
            self._cluster,
            identity("storage", role, self.port, self._environment.pid, data_version=DATA_VERSION),
            on_assign=self._assigned,
            replicas=self._replicas.changes,
            incarnation=incarnation,
            disk=self._disk_status,
            on_advice=self._follow_advice,
        )
        context.proposals.registration = self._registration
        self._splitter.start(self._registration.coordinators.call)
        self._registration.start()

    def _follow_advice(self, advice: PlacementAdvice) -> None:
        self._splitter.set_tablet_bytes(advice.tablet_bytes)
        self._context.space.can_make_room = advice.can_make_room

    def _disk_status(self) -> DiskStatus:
        space = self._context.space.of_disks().for_contents
        return DiskStatus(
            self._file_system, space.capacity_bytes, space.free_bytes, space.reserve_bytes
        )

    async def _listen(self) -> None:
        environment, peers = self._environment, self._context.peers
        calls = Calls()
        peers.serve(calls)
        self._backup.serve(calls)
        self._repair.serve(calls)
        RestoreServer(self._router, self._splitter).serve(calls)
        self._purger.serve(calls)
        self._context.tracer.serve(calls)
        self._rpc = RpcServerFactory(environment, calls, hooks=Hooks(closed=self._disconnected))
        factory = SharedPortFactory(
            environment.reactor,
            self._rpc,
            self._connections,
            rpc_roles=RPC_ROLES,
            key_value_roles=KEY_VALUE_ROLES,
        )
        self._listening = await listen_internal(
            environment, self._role.host, self._role.port, factory, RPC_ROLES | KEY_VALUE_ROLES
        )
        if environment.local_servers is not None:
            address = address_text(self._role.public_host, self.port)
            environment.local_servers.add(address, self._local)

    def _disconnected(self, connection: RpcProtocol, _why: Failure) -> None:
        self._context.peers.connection_lost(connection)
        self._context.tracer.forget(connection)

    async def stop(self) -> None:
        """Hand over to other members, answer all requests, and close the files."""
        clock = self._environment.reactor
        self._splitter.stop()
        if self._registration is not None and self._replicas.hand_over():
            await _wait(clock, HAND_OVER_TIMEOUT_S, lambda: not self._replicas.hand_over())
        self._router.is_stopping = True
        if self._environment.local_servers is not None:
            self._environment.local_servers.remove(self._local)
        if self._listening is not None:
            await maybeDeferred(self._listening.stopListening)
        if self._registration is not None:
            await self._registration.stop()
        self._backup.stop()
        self._repair.stop()
        await _wait(clock, ANSWER_TIMEOUT_S, lambda: not self._replicas.in_flight)
        self._replicas.stop()
        self._local.stop()
        idle = self._context.log_writer.when_idle()
        await idle.addTimeout(DISK_TIMEOUT_S, clock, self._disk_timed_out)
        self._context.transfers.stop()
        try:
            if self._is_open:
                await self._engine.close()
        except DiskError as error:
            self.log.error("cannot close the storage engine: {error}", error=error)
        await self._purger.when_ended()
        if self._registration is not None:
            await self._context.peers.stop()
        await self._connections.stop(ANSWER_TIMEOUT_S)
        if self._rpc is not None:
            self._rpc.close_all()
        if self._content_disk is not None:
            await self._content_disk.close()
        await self._disk.close()

    def _disk_timed_out(self, result: object, seconds: float) -> None:
        self.log.error("the disk has not finished within {seconds:g} s", seconds=seconds)

    # -- assignments --------------------------------------------------------------------------

    async def _assigned(self, assign: Assign) -> None:
        # A tablet that is being deleted can be in the next assignment.
        async with self._assignment_lock:
            await self._update_assignment(assign)

    async def _update_assignment(self, assign: Assign) -> None:
        assert self._assignment is not None
        try:
            is_new = await self._assignment.update(assign, self._lifecycle.create)
        except DiskFull:
            # The coordinators send it again until it is stored.
            self._follow_assignment()
            raise
        if is_new:
            self._follow_assignment()
            await self._lifecycle.drop(assign.dropped)

    def _follow_assignment(self) -> None:
        assert self._assignment is not None
        self._replicas.configure(self._assignment.latest)
        self._router.assignment_changed()
        self._purger.assignment_changed()

    def _is_only_replica(self, tablet: int) -> bool:
        assert self._assignment is not None
        assigned = self._assignment.latest.tablets
        return any(each.id == tablet and len(each.members) == 1 for each in assigned)

    def _find_led_tablets(self) -> list[HeldTablet]:
        """Return the tablets of which this server is surely primary."""
        return [
            HeldTablet(tablet.id, tablet.lo, tablet.hi, tablet.epoch)
            for tablet in self._router.served_tablets
            if tablet.may_watch()
        ]


async def _wait(clock: Any, timeout_s: float, is_done: Callable[[], bool]) -> None:
    deadline = clock.seconds() + timeout_s
    while not is_done() and clock.seconds() < deadline:
        await deferLater(clock, _POLL_S)


# -- configuration --------------------------------------------------------------------------------


def _replication_options(cluster: config.Cluster) -> Options:
    return Options(
        mode=cluster.replication,
        read_mode=cluster.read_mode,
        min_members=cluster.min_members,
        async_max_lag=cluster.async_max_lag,
    )


def _check_cluster(cluster: config.Cluster) -> None:
    for key, value in (
        ("async_max_lag", cluster.async_max_lag),
        ("min_members", cluster.min_members),
    ):
        if value < 1:
            raise ConfigurationError(f"[cluster]: {key}: must be at least 1")
    if cluster.min_members > cluster.replication_factor:
        raise ConfigurationError(
            f"[cluster]: min_members: {cluster.min_members} is more than"
            f" replication_factor = {cluster.replication_factor}"
        )


def engine_options(
    role: config.Storage, disk: Disk, content_disk: Disk | None = None
) -> EngineOptions:
    defaults = EngineOptions()
    # The log and the reserve grow with the memtables, and must leave most of a small disk to the data.
    memtable_bytes = min(role.memtable_bytes, max(MIB, disk.capacity_bytes // 200))
    # Space for the log, the memtables, and the compaction of a large tablet.
    split_bytes = role.split_bytes or first_split_bytes(disk.capacity_bytes)
    working_bytes = 4 * memtable_bytes + 2 * split_bytes
    if role.block_cache_bytes == "auto":
        cache_bytes = defaults.block_cache_bytes
        # The operating system caches the files too, so a larger cache would gain little.
        growth_bytes = min(2 * cache_bytes, usable_memory_bytes() // 64)
    else:
        cache_bytes, growth_bytes = role.block_cache_bytes, 0
    return EngineOptions(
        # Small memtables need only a short log.
        segment_bytes=min(defaults.segment_bytes, memtable_bytes),
        memtable_bytes=memtable_bytes,
        large_value_bytes=role.large_value_bytes,
        value_file_bytes=8 * memtable_bytes,
        checkpoint_writes=role.checkpoint_writes,
        block_cache_bytes=cache_bytes,
        cache_growth_bytes=growth_bytes,
        scrub_bytes_per_s=role.scrub_bytes_per_s,
        scrub_rest_s=role.scrub_rest_s,
        reserve_bytes=role.reserve_bytes
        or default_reserve_bytes(disk.capacity_bytes, working_bytes),
        content_reserve_bytes=role.reserve_bytes
        or default_reserve_bytes((content_disk or disk).capacity_bytes),
    )


def _check_role(role: config.Storage) -> None:
    for key, minimum in (
        ("memtable_bytes", 64 * 1024),
        ("large_value_bytes", 16),
        ("checkpoint_writes", 0),
        ("block_cache_bytes", 0),
        ("pipeline_depth", 1),
        ("transfer_bytes_per_s", 0),
        ("transfers", 1),
        ("quarantine_bytes", 0),
        ("scrub_bytes_per_s", 0),
        ("scrub_rest_s", 1),
        ("split_bytes", 64 * 1024 if role.split_bytes else 0),
        ("reserve_bytes", 0),
    ):
        if (value := getattr(role, key)) != "auto" and value < minimum:
            raise ConfigurationError(f"[storage]: {key}: must be at least {minimum}")
