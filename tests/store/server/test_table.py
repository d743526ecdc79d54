"""Tests of the Table interface with real servers."""

from __future__ import annotations

import random
from pathlib import Path

from attrs import evolve
from msgspec.structs import replace
from prometheus_client import CollectorRegistry
from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater

from penncloud.platform.config import Cluster, Coordinator, Storage
from penncloud.platform.disks.real_disk import RealDisk
from penncloud.platform.environment import LocalServers
from penncloud.platform.monitoring import tracing
from penncloud.platform.process import real_environment
from penncloud.store.client.cluster_table import ClusterTable
from penncloud.store.client.snapshot import ClusterSnapshot
from penncloud.store.coordinator.node import CoordinatorNode
from penncloud.store.placement.tablets import row_hash
from penncloud.store.server.local import TURN_READS
from penncloud.store.server.node import StorageNode
from penncloud.store.table import PutCell, Table
from tests.harness.memory_disk import MemoryDisk
from tests.processes.ports import free_ports
from tests.store.table_contract import TableContract

PHASE = "servers"

SERVERS = 3
# Creating the files of four servers takes most of a test's time. These depend on files or their threads.
ON_REAL_DISKS = (
    "test_put_get",
    "test_linearizable",
    "test_lost_connections",
    "test_restart",
    "test_snapshot_outlives_its_connections",
    "test_stored_value_does_not_follow_the_buffer_of_its_caller",
    "test_text_in_place_of_bytes_does_not_reach_the_log",
)


class StoredTableContract(TableContract):
    def make_table(self) -> Table:
        self.directory = Path(self.mktemp())
        self.cluster = Cluster(coordinators=[f"127.0.0.1:{free_ports(1)}"])
        self.environment = evolve(real_environment(reactor), local_servers=self.neighbours())
        self.nodes: list[CoordinatorNode | StorageNode] = []
        table = ClusterTable(self.environment, self.cluster)
        table.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(self.end(table)))
        started = Deferred.fromCoroutine(self.start())
        self.addCleanup(lambda: started)
        return table

    def neighbours(self):
        return None

    def disk(self, name: str) -> RealDisk | MemoryDisk:
        """Return the disk of a server, with the same directory after a restart."""
        if self._testMethodName not in ON_REAL_DISKS:
            return MemoryDisk(reactor, random.Random(name), sync_s=0)
        directory = self.directory / name
        directory.mkdir(parents=True, exist_ok=True)
        return RealDisk(str(directory), reactor)

    async def start(self) -> None:
        port = int(self.cluster.coordinators[0].rpartition(":")[2])
        role = Coordinator(id="coordinator-1", port=port, expect_storage=SERVERS, initial_tablets=6)
        role = replace(role, raft_heartbeat_ms=10, election_timeout_ms=40)
        if self._testMethodName != "test_restart":
            # A busy machine would cause failovers, which also replace the stamps of unchanged rows.
            role = replace(role, dead_after_missed=600)
        coordinator = CoordinatorNode(
            self.environment, self.cluster, role, CollectorRegistry(), self.disk(role.id)
        )
        self.nodes.append(coordinator)
        await coordinator.start()
        for number in range(1, SERVERS + 1):
            server = Storage(id=f"storage-{number}", port=0)
            node = StorageNode(
                self.environment, self.cluster, server, CollectorRegistry(), self.disk(server.id)
            )
            self.nodes.append(node)
            await node.start()

    def lose_connections(self) -> None:
        """Abort some of the client's connections."""
        assert isinstance(self.table, ClusterTable)
        for connections in self.table._connections.values():
            for each in connections:
                if each._protocol is not None and random.random() < 0.3:
                    each._protocol.transport.abortConnection()

    async def end(self, table: ClusterTable) -> None:
        table.stop()
        for node in reversed(self.nodes):
            await node.stop()

    async def test_distribution(self) -> None:
        """Rows are spread over all tablets, and each server becomes the primary of at least one tablet."""
        table = self.table
        for index in range(60):
            await table.mutate(b"row-%d" % index, [PutCell(b"c", b"%d" % index)])
        for index in range(60):
            cell = await table.get(b"row-%d" % index, b"c")
            assert cell is not None
            self.assertEqual(cell.value, b"%d" % index)
        assert isinstance(table, ClusterTable)
        tablets = (await table.tablet_map()).tablets
        self.assertEqual(len(tablets), 6)
        hashes = [row_hash(b"row-%d" % index) for index in range(60)]
        for tablet in tablets:
            self.assertTrue(any(tablet.lo <= each < tablet.hi for each in hashes), tablet)
        for node in self.nodes[1:]:
            assert isinstance(node, StorageNode)
            # After a failover on a busy machine, the coordinator balances the primaries again.
            while not node._router.served_tablets:
                await deferLater(self.environment.reactor, 0.05)

    async def test_snapshot_outlives_its_connections(self) -> None:
        """Servers close the connections of a backup that is busy with its files for some seconds."""
        await self.table.put(b"row", b"c", b"v")
        snapshot = await ClusterSnapshot.take(self.environment, self.cluster, self.table)
        self.addCleanup(lambda: Deferred.fromCoroutine(snapshot.close()))
        [tablet] = [each for each in snapshot.tablets if each.lo <= row_hash(b"row") < each.hi]
        reading = Deferred.fromCoroutine(snapshot.value(tablet, b"row", b"c"))
        snapshot._clients[tablet.server].connection.drop("nothing received")
        self.assertEqual(await reading, b"v")

    async def test_restart(self) -> None:
        """Requests wait while a server is restarted."""
        table = self.table
        await table.put(b"row", b"c", b"v")
        holder = next(
            node
            for node in self.nodes[1:]
            if isinstance(node, StorageNode)
            and any(t.committed for t in node._router.served_tablets)
        )
        await holder.stop()
        reading = Deferred.fromCoroutine(table.get(b"row", b"c"))
        await deferLater(reactor, 0)
        if self.environment.local_servers is None:  # Else the new primary may have answered.
            self.assertNoResult(reading)
        again = StorageNode(
            self.environment,
            self.cluster,
            holder._role,
            CollectorRegistry(),
            self.disk(holder._role.id),
        )
        self.nodes[self.nodes.index(holder)] = again
        await again.start()
        cell = await reading
        assert cell is not None
        self.assertEqual(cell.value, b"v")


del TableContract


class LocalTableContract(StoredTableContract):
    """The same with servers that the client calls directly."""

    def neighbours(self):
        return LocalServers()

    async def test_no_connection_is_made(self):
        notified = Deferred()
        watch = self.table.watch(b"row", lambda _: notified.called or notified.callback(None))
        await notified
        watch.stop()
        for value in (b"small", bytes(500_000)):
            await self.table.put(b"row", b"c", value)
            self.assertIs(type((await self.table.get(b"row", b"c")).value), bytes)
        self.assertEqual([len(x._connections.connections) for x in self.nodes[1:]], [0] * SERVERS)

    async def test_loop_of_reads_lets_others_run(self):
        await self.table.put(b"row", b"c", b"v")
        other = deferLater(reactor, 0)
        for _ in range(3 * TURN_READS):
            await self.table.get(b"row", b"c")
        self.assertTrue(other.called)

    async def test_loop_of_reads_does_not_delay_the_reads_of_another_request(self):
        await self.table.put(b"row", b"c", b"v")

        async def loop():
            for _ in range(3 * TURN_READS):
                await self.table.get(b"row", b"c")

        with tracing.context("long"):
            looping = Deferred.fromCoroutine(loop())
        with tracing.context("short"):
            read = Deferred.fromCoroutine(self.table.get(b"row", b"c"))
        was_waiting = not looping.called, not read.called
        await looping
        await read
        self.assertEqual(was_waiting, (True, False))

    async def test_stored_value_does_not_follow_the_buffer_of_its_caller(self):
        value = bytearray(b"old")
        await self.table.mutate(b"row", [PutCell(b"c", value)])
        value[:] = b"new"
        self.assertEqual((await self.table.get(b"row", b"c")).value, b"old")

    async def test_text_in_place_of_bytes_does_not_reach_the_log(self):
        await self.table.put(b"row", b"c", b"old")
        for col, value in (b"c", "new"), ("c", b"new"):
            with self.assertRaises(TypeError):
                await self.table.put(b"row", col, value)
        self.assertEqual((await self.table.get(b"row", b"c")).value, b"old")
