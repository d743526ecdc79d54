"""A simulated cluster with real servers, a client that writes, and one that reads the trace."""

from __future__ import annotations

from twisted.internet.defer import Deferred

from penncloud.store.client.cluster_trace import ClusterTrace, TraceEvent, TraceFilter
from tests.harness.simulation.cluster import Cluster, Settings
from tests.harness.simulation.world import World


class TracedCluster:
    """The hosts' clocks differ by up to a minute. The reader's host is "auditor", the writer's "client-1"."""

    def __init__(self, seed: int = 1, **settings) -> None:
        self.world = World(seed)
        self.events: list[TraceEvent] = []
        settings = {"frontends": 0, "clients": 1, "tablets": 1, "clock_error": 0.0, **settings}
        self.cluster = Cluster(self.world, Settings(**settings), self._writer, self._reader)
        self.hosts = self.world.hosts
        self.cluster.start(0.01)
        self.until(self.cluster.tablets)
        self.until(lambda: all(tablet.epoch for tablet in self.cluster.tablets().values()))
        self.put(b"first")
        self.run(2)

    async def _writer(self, access) -> None:
        self.writer = access

    async def _reader(self, access) -> None:
        self.reader = access

    def run(self, seconds: float) -> None:
        self.world.run(seconds)
        assert not self.world.errors, self.world.errors

    def until(self, done) -> None:
        is_done = self.world.run(30, lambda: bool(done()))
        assert not self.world.errors, self.world.errors
        assert is_done, "\n".join(map(repr, self.events[-40:]))

    def begin(self, host: str, coroutine) -> list:
        """Start a coroutine on a host. Its result or failure is added to the returned list."""
        results = []
        self.hosts[host].process.execute(
            lambda: Deferred.fromCoroutine(coroutine).addBoth(results.append)
        )
        return results

    def put(self, row: bytes, value: bytes = b"secret value", col: bytes = b"secret column") -> int:
        results = self.begin("client-1", self._put(row, col, value))
        self.until(lambda: results)
        assert isinstance(results[0], int), results
        return results[0]

    async def _put(self, row: bytes, col: bytes, value: bytes) -> int:
        return await self.writer.table.put(row, col, value)

    def trace(self, **filter_) -> ClusterTrace:
        """Start a trace into `events`, and wait for its first note."""
        reader = self.reader
        trace = ClusterTrace(
            reader.environment, reader.directory, self.events.extend, TraceFilter(**filter_)
        )
        self.hosts["auditor"].process.execute(trace.start)
        self.wait_for("NOTE")
        return trace

    def found(self, kind: str, **fields) -> list[TraceEvent]:
        return [
            event
            for event in self.events
            if event.kind == kind and all(getattr(event, k) == v for k, v in fields.items())
        ]

    def wait_for(self, kind: str, **fields) -> TraceEvent:
        self.until(lambda: self.found(kind, **fields))
        return self.found(kind, **fields)[0]

    @property
    def primary(self) -> str:
        return self.cluster.tablets()[1].primary

    @property
    def secondaries(self) -> list[str]:
        return sorted(set(self.cluster.tablets()[1].members) - {self.primary})

    def traced_servers(self) -> list[str]:
        """Return the servers whose tracer is on."""
        tracers = {host.name: host.node._context.tracer for host in self.cluster.storages}
        tracers |= {host.name: host.node._tracer for host in self.cluster.coordinators}
        return [name for name, tracer in tracers.items() if tracer.is_on]
