"""A simulated cluster of the production nodes: coordinators, storage servers, frontends and clients."""

from __future__ import annotations

import random
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import Literal

from argon2 import PasswordHasher
from attrs import evolve, field, frozen
from prometheus_client import CollectorRegistry

from penncloud.deploy.agent_client import AgentControl
from penncloud.platform import config
from penncloud.platform.disks.disk import Disk
from penncloud.platform.environment import Environment, LocalServers
from penncloud.rpc.registration import Registration, identity
from penncloud.smtp.node import SmtpNode
from penncloud.store.client.cluster_table import ClusterTable
from penncloud.store.client.directory import CoordinatorClient
from penncloud.store.coordinator.commands import TabletRecord
from penncloud.store.coordinator.node import CoordinatorNode
from penncloud.store.server.node import StorageNode
from penncloud.web.node import HttpNode
from penncloud.web.server import Backend, SiteServer
from tests.harness.checkers.workload import Access
from tests.harness.simulation.disk import DiskQuality
from tests.harness.simulation.host import Host, Node
from tests.harness.simulation.world import World

COORDINATOR_PORT = 8600
STORAGE_PORT = 8700
HTTP_PORT = 8081
SMTP_PORT = 2500


@frozen
class Settings:
    """Size and configuration of a cluster."""

    coordinators: int = 1
    storages: int = 3
    frontends: int = 1
    # Run real web and mail servers. Otherwise frontends only register with the coordinators.
    services: bool = False
    clients: int = 2
    # Users also work in the processes of storage servers, and call these directly.
    local_clients: bool = False
    tablets: int = 6
    heartbeat_ms: int = 100
    dead_after_missed: int = 5
    memtable_bytes: int = 64 * 1024
    large_value_bytes: int = 64 * 1024
    checkpoint_writes: int = 0
    split_bytes: int = 50_000_000
    scrub_rest_s: float = 600.0
    purge_hours: float = 24
    repair_after_s: float = 60.0
    follow_machines: bool = False
    # Whether tablets are small, so that they split: never, in half of the runs, or always.
    splits: Literal["never", "sometimes", "always"] = "never"
    replication: Literal["2pc", "async"] = "2pc"
    read_mode: Literal["lease", "confirm"] = "lease"
    # Use read mode "confirm" in half of the runs.
    random_read_mode: bool = False
    raft_log_bytes: int = 4 * 1024 * 1024
    # Use a small limit for the coordinators' log in half of the runs, so that snapshots replace it
    # early.
    random_log_size: bool = False
    # Low latency, fast failure detection (before leases end) and a single tablet.
    fast: bool = False
    pipeline_depth: int = 256
    # Maximum error of clock rates.
    clock_error: float = 0.05
    disk: DiskQuality = field(factory=DiskQuality)
    disk_bytes: int = 2**30


# Called when a client host starts. Pending calls end with its process.
Program = Callable[[Access], Awaitable[None]]


class ClientNode:
    """Uses the cluster through the production client, as web frontends do."""

    def __init__(self, environment: Environment, cluster: config.Cluster, program: Program) -> None:
        table = ClusterTable(environment, cluster)
        self._access = Access(environment, table, CoordinatorClient(environment, cluster))
        self._program = program

    async def start(self) -> None:
        self._access.table.start()
        self._access.directory.start()
        await self._program(self._access)

    async def stop(self) -> None:
        self._access.table.stop()
        await self._access.directory.stop()


class StorageWithClient(StorageNode):
    """A storage server with a client in its process, as on a machine with one process."""

    def __init__(self, program: Program, environment: Environment, cluster, *others) -> None:
        environment = evolve(environment, local_servers=LocalServers())
        super().__init__(environment, cluster, *others)
        self._client = ClientNode(environment, cluster, program)

    async def start(self) -> None:
        await self._client.start()
        await super().start()


class FrontendNode:
    """A frontend that only registers with the coordinators."""

    def __init__(
        self, environment: Environment, cluster: config.Cluster, role: config.Http
    ) -> None:
        self._registration = Registration(
            environment, cluster, identity("http", role, HTTP_PORT, environment.pid)
        )

    async def start(self) -> None:
        self._registration.start()

    async def stop(self) -> None:
        await self._registration.stop()


class Cluster:
    """All hosts by role.

    `program` starts on every client host, `audit` on a client host that no fault affects.
    """

    def __init__(self, world: World, settings: Settings, program: Program, audit: Program) -> None:
        self.world = world
        self.settings = settings
        self._program = program
        # Whether `heal` was called: faults that repeat themselves then stop.
        self.is_healed = False
        self._rng = world.random("cluster")
        # The coordinators are added first, so their addresses are known.
        self.configuration = config.Cluster(
            coordinators=[
                f"127.0.1.{n + 1}:{COORDINATOR_PORT}" for n in range(settings.coordinators)
            ],
            replication=settings.replication,
            read_mode=settings.read_mode,
            purge_hours=settings.purge_hours,
        )
        self.coordinators = [
            self._add(f"coordinator-{n + 1}", self._coordinator(f"coordinator-{n + 1}"))
            for n in range(settings.coordinators)
        ]
        self.storages = [
            self._add(f"storage-{n + 1}", self._storage(f"storage-{n + 1}"))
            for n in range(settings.storages)
        ]
        self.frontends = [
            self._add(f"http-{n + 1}", self._frontend(f"http-{n + 1}"))
            for n in range(settings.frontends)
        ]
        self.mail_servers = [
            self._add(name, self._mail_server(name)) for name in mail_servers(settings)
        ]
        if settings.services:
            # Twisted's web server sends the real time in its headers.
            world.network.nondeterministic_ports = {HTTP_PORT}
        self.clients = [
            self._add(f"client-{n + 1}", self._client(program)) for n in range(settings.clients)
        ]
        self.auditor = self._add("auditor", self._client(audit))

    @property
    def replication_factor(self) -> int:
        """Return the number of members of a healthy tablet."""
        return min(self.configuration.replication_factor, len(self.storages))

    def tablets(self) -> Mapping[int, TabletRecord]:
        """Return the tablets known to the coordinator that has applied the most entries."""
        machines = [
            (host.node.raft.node.log.applied, host.node.raft.state_machine)
            for host in self.coordinators
            if isinstance(host.node, CoordinatorNode) and host.node.raft.node is not None
        ]
        applied = max(machines, key=lambda one: one[0], default=None)
        return {} if applied is None else applied[1].state.tablets

    @property
    def servers(self) -> list[Host]:
        return [*self.coordinators, *self.storages, *self.frontends, *self.mail_servers]

    @property
    def hosts(self) -> list[Host]:
        return [*self.servers, *self.clients, self.auditor]

    def counts(self) -> dict[str, int]:
        """Return what has happened to this kind of cluster, for the summary of a run."""
        return {}

    def describe_unsettled(self) -> str:
        """Return what the cluster still has to do after all faults have ended, or ""."""
        return ""

    def start(self, within_s: float) -> None:
        """Start all hosts at random times within `within_s`."""
        for host in self.hosts:
            self.world.timeline.after(self._rng.uniform(0, within_s), host.start)

    def pause_jobs(self) -> None:
        """Pause the servers that run background jobs, so that the replicas can converge without load."""
        if self.settings.services:
            for host in (*self.frontends, *self.mail_servers):
                host.pause()

    def heal(self) -> None:
        """End all faults and start all stopped hosts."""
        self.is_healed = True
        network = self.world.network
        network.cut_links.clear()
        network.extra_latency_s.clear()
        network.quality.loss_rate = 0.0
        for link in list(network.bandwidth_limits):
            network.end_bandwidth_limit(link)
        for host in self.hosts:
            host.disk.operations_until_power_cut = None
            host.disk.slowdown = 1.0
            host.disk.fail_next_sync = False
            host.set_disk_full(False)
            host.resume()
            host.start()

    # -- the programs ----------------------------------------------------------------------------

    def _add(self, name: str, build: Callable[[Environment, Disk], Node]) -> Host:
        error = self.settings.clock_error
        return self.world.add_host(
            name,
            build,
            clock_rate=1 + self._rng.uniform(-error, error),
            wall_skew_s=self._rng.uniform(-30, 30),
            quality=self.settings.disk,
            capacity_bytes=self.settings.disk_bytes,
        )

    def _coordinator(self, name: str) -> Callable[[Environment, Disk], Node]:
        settings = self.settings

        def build(environment: Environment, disk: Disk) -> Node:
            role = config.Coordinator(
                id=name,
                host=self._address(name),
                port=COORDINATOR_PORT,
                data_dir=name,
                heartbeat_ms=settings.heartbeat_ms,
                dead_after_missed=settings.dead_after_missed,
                expect_storage=settings.storages,
                initial_tablets=settings.tablets,
                raft_log_bytes=settings.raft_log_bytes,
                repair_after_s=settings.repair_after_s,
                follow_machines=settings.follow_machines,
            )
            return CoordinatorNode(
                environment, self._configuration_of(name), role, CollectorRegistry(), disk
            )

        return build

    def _storage(self, name: str) -> Callable[[Environment, Disk], Node]:
        settings = self.settings

        def build(environment: Environment, disk: Disk) -> Node:
            role = config.Storage(
                id=name,
                host=self._address(name),
                port=STORAGE_PORT,
                data_dir=name,
                memtable_bytes=settings.memtable_bytes,
                large_value_bytes=settings.large_value_bytes,
                checkpoint_writes=settings.checkpoint_writes,
                split_bytes=settings.split_bytes,
                scrub_rest_s=settings.scrub_rest_s,
                pipeline_depth=settings.pipeline_depth,
            )
            create = (
                partial(StorageWithClient, self._program) if settings.local_clients else StorageNode
            )
            return create(
                environment, self._configuration_of(name), role, CollectorRegistry(), disk
            )

        return build

    def _frontend(self, name: str) -> Callable[[Environment, Disk], Node]:
        def build(environment: Environment, _disk: Disk) -> Node:
            # No daily limit, which a few simulated users would reach.
            role = config.Http(
                id=name, host=self._address(name), port=HTTP_PORT, max_recipients_per_day=0
            )
            if not self.settings.services:
                return FrontendNode(environment, self._configuration_of(name), role)

            return web_frontend(environment, self._configuration_of(name), role)

        return build

    def _mail_server(self, name: str) -> Callable[[Environment, Disk], Node]:
        def build(environment: Environment, _disk: Disk) -> Node:

            role = config.Smtp(
                id=name, host=self._address(name), port=SMTP_PORT, trusted_networks=["private"]
            )
            return mail_server(environment, self._configuration_of(name), role)

        return build

    def _client(self, program: Program) -> Callable[[Environment, Disk], Node]:
        return lambda environment, _disk: ClientNode(environment, self.configuration, program)

    def _configuration_of(self, name: str) -> config.Cluster:
        return self.configuration

    def _address(self, name: str) -> str:
        return self.world.hosts[name].address


def mail_servers(settings: Settings) -> tuple[str, ...]:
    """Return the host names of the mail servers."""
    return ("smtp-1",) if settings.services else ()


def random_settings(rng: random.Random, modes: random.Random, base: Settings) -> Settings:
    """Return `base` with random sizes and timeouts.

    `modes` is the generator for settings that only some scenarios vary.
    """
    read_mode = base.read_mode
    if base.random_read_mode and modes.random() < 0.5:
        read_mode = "confirm"
    raft_log_bytes = base.raft_log_bytes
    if base.random_log_size and modes.random() < 0.5:
        raft_log_bytes = modes.choice((512, 2048))
    split_bytes, tablets = base.split_bytes, [1, 2, 6, 7]
    if base.splits == "always" or (base.splits == "sometimes" and rng.random() < 0.5):
        split_bytes, tablets = rng.choice((64, 128)) * 1024, [1, 2]
    heartbeats_ms, missed = [50, 100, 250], [3, 5]
    if base.fast:
        tablets, heartbeats_ms, missed = [1], [25, 50], [3]
    drawn = evolve(
        base,
        split_bytes=split_bytes,
        read_mode=read_mode,
        raft_log_bytes=raft_log_bytes,
        tablets=rng.choice(tablets),
        heartbeat_ms=rng.choice(heartbeats_ms),
        dead_after_missed=rng.choice(missed),
        memtable_bytes=rng.choice((64 * 1024, 256 * 1024)),
        large_value_bytes=rng.choice((16, 64, 64 * 1024)),
        checkpoint_writes=rng.choice((0, 0, 10, 50)),
        pipeline_depth=rng.choice((1, 4, 256)),
        clock_error=rng.choice((0.0, 0.05)),
        disk=DiskQuality(
            sync_s=rng.choice((0.0001, 0.001, 0.01)),
            stall_rate=rng.choice((0.0, 0.002, 0.02)),
        ),
    )
    return evolve(drawn, disk=DiskQuality(0.0001, 0.0)) if base.fast else drawn


class _RepeatableHasher(PasswordHasher):
    """Argon2 with minimal cost, and salt from the host's random generator."""

    def __init__(self, environment: Environment) -> None:
        super().__init__(time_cost=1, memory_cost=8, parallelism=1)
        self._entropy = environment.entropy

    def hash(self, password: str | bytes, *, salt: bytes | None = None) -> str:
        return super().hash(password, salt=salt or self._entropy(16))


def web_frontend(environment: Environment, cluster: config.Cluster, role: config.Http) -> Node:
    """Create a web frontend like `taps.http`."""
    table = ClusterTable(environment, cluster)
    directory = CoordinatorClient(environment, cluster)
    control = AgentControl(environment, directory, [role.agent])
    backend = Backend(table, table, directory, control, connections=(table, directory))
    hasher = _RepeatableHasher(environment)
    server = SiteServer(environment, cluster, role, backend, CollectorRegistry(), hasher=hasher)
    return HttpNode(environment, cluster, role, backend, server, hasher=hasher)


def mail_server(environment: Environment, cluster: config.Cluster, role: config.Smtp) -> Node:
    """Create a mail server like `taps.smtp`."""
    table = ClusterTable(environment, cluster)
    directory = CoordinatorClient(environment, cluster)
    return SmtpNode(environment, cluster, role, table, CollectorRegistry(), directory=directory)
