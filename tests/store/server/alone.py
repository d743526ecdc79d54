"""One storage server without connections, which is the only member of its tablets."""

from __future__ import annotations

import random
from collections.abc import Coroutine, Mapping
from typing import Any, cast

import msgspec
from twisted.internet.defer import Deferred, succeed

from penncloud.platform.environment import Environment
from penncloud.rpc.registration import Assign, TabletAssignment
from penncloud.store.lsm.disk_space import ServerSpace, Space
from penncloud.store.lsm.engine import TabletRecovery
from penncloud.store.replication.leases import LeaseTimes
from penncloud.store.replication.state import Options
from penncloud.store.server.checkpoints import CheckpointTransfers
from penncloud.store.server.context import ServerContext
from penncloud.store.server.lifecycle import ReplicaLifecycle
from penncloud.store.server.maintenance import Maintenance
from penncloud.store.server.peers import Peers
from penncloud.store.server.proposals import Proposals
from penncloud.store.server.purger import Purger
from penncloud.store.server.quarantine import Quarantine
from penncloud.store.server.reads import ReadResult
from penncloud.store.server.replica_driver import ReplicaDriver
from penncloud.store.server.replica_metadata import ReplicaMetadata, ReplicaMetadataFile
from penncloud.store.server.replicas import Replicas
from penncloud.store.server.router import RequestRouter
from penncloud.store.server.space import DiskSpace
from penncloud.store.server.tablet import Tablet
from penncloud.store.trace import Tracer
from penncloud.store.wire.messages import Mutation, RequestId
from tests.harness.memory_disk import MemoryDisk
from tests.store.server.memory_engine import MemoryEngine

# No other server can have a lease, so a primary serves immediately.
NO_LEASES = Options(leases=LeaseTimes(0.0, 0.0))


def mutate(
    target: RequestRouter | Tablet, mutation: Mutation, request_id: RequestId | None = None
) -> ReadResult:
    """Execute a mutation. Return its reply, or a Deferred if it is not answered immediately."""
    reply: Deferred[Any] = Deferred()
    target.mutate(mutation, request_id, reply.callback)
    return cast(ReadResult, reply.result) if reply.called else reply


class MemoryMetadata(ReplicaMetadataFile):
    """Metadata that is durable immediately, as long as this object exists."""

    def __init__(self, known: dict[int, ReplicaMetadata] | None = None) -> None:
        self.known = known or {}
        self.incarnation = 1

    def __iter__(self):
        return iter(self.known)

    def __getitem__(self, tablet: int) -> ReplicaMetadata:
        return self.known.get(tablet, ReplicaMetadata())

    def update(self, changes: Mapping[int, ReplicaMetadata | None]) -> Deferred[None]:
        for tablet, metadata in changes.items():
            if metadata is None:
                self.known.pop(tablet, None)
            else:
                self.known[tablet] = metadata
        return succeed(None)


class SingleServer:
    """The server storage-1 with a simulated clock."""

    def __init__(
        self,
        clock: Any,
        engine: Any = None,
        *,
        incarnation: int = 1,
        metadata: ReplicaMetadataFile | None = None,
        disk: Any = None,
        options: Options = NO_LEASES,
    ) -> None:
        self.clock = clock
        self.engine = cast(Any, engine or MemoryEngine())
        disk = disk or MemoryDisk(clock, random.Random(1))
        self.context = context = ServerContext(
            "storage-1",
            clock,
            disk,
            self.engine,
            CheckpointTransfers(clock, self.engine, 0, 4),
            Quarantine(disk, lambda: 0.0, 2**20),
            DiskSpace("storage-1", lambda: ServerSpace(Space.of(disk, 0))),
            options,
            tracer=Tracer("storage-1", clock, clock.seconds),
        )
        self.replicas = Replicas(context)
        self.lifecycle = ReplicaLifecycle(context, self.replicas)
        purger = Purger(context, self.replicas, lambda: self.engine.purged_at, 12 * 3600)
        self.maintenance = Maintenance(context, self.replicas, purger)
        self.router = RequestRouter(self.replicas, context)
        self.metadata = metadata or MemoryMetadata()
        self.incarnation = incarnation
        self.latest = Assign(0, [])
        context.peers = Peers(cast(Environment, None), "storage-1", incarnation, self.replicas)
        # There are no other servers.
        now(context.peers.stop())
        context.proposals = Proposals("storage-1", incarnation, lambda _: None, _ignore)

    def open(self, found: list[TabletRecovery] | None = None) -> None:
        """Start with the tablets that the engine has found. A MemoryEngine is opened here."""
        if found is None:
            found = now(self.engine.open())
        self.replicas.open(self.incarnation, self.metadata, found)

    def configure(self, assign: Assign) -> None:
        """Follow an assignment whose tablets exist."""
        self.replicas.configure(assign)
        self.router.assignment_changed()

    def assign(self, tablets: list[TabletAssignment], **more: Any) -> None:
        now(self.lifecycle.create(tablets))
        self.latest = Assign(self.latest.map_version + 1, list(tablets), **more)
        self.configure(self.latest)

    def lead(self, tablets: list[TabletAssignment]) -> None:
        """Create tablets, and become their primary."""
        self.assign([msgspec.structs.replace(tablet, epoch=0) for tablet in tablets])
        self.assign(
            [msgspec.structs.replace(tablet, incarnation=self.incarnation) for tablet in tablets]
        )
        self.settle()

    def settle(self) -> None:
        """Finish all work that does not wait for time to pass."""
        for _ in range(10):
            self.clock.advance(0)
            while getattr(self.engine, "waiting", None):
                self.engine.sync()
                self.clock.advance(0)

    def driver(self, tablet: int = 1) -> ReplicaDriver:
        return self.replicas.drivers[tablet]


async def _ignore(_assign: Assign) -> None:
    pass


def now[T](coroutine: Coroutine[Deferred[Any], Any, T]) -> T:
    """Return the result of a coroutine that does not wait."""
    results: list[T] = []
    Deferred.fromCoroutine(coroutine).addCallback(results.append)
    return results[0]
