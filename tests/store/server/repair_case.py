"""The base class of tests with large values in simulated clusters."""

from __future__ import annotations

import random

from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.client.snapshot import CellDamaged, ClusterSnapshot
from penncloud.store.damage import Damage
from penncloud.store.table import StorageFailed
from penncloud.store.wire.limits import MAX_VALUE_BYTES
from tests.harness.memory_disk import Decay, Fault
from tests.harness.simulation.cluster import Cluster, Settings
from tests.harness.simulation.world import World

ROW = b"photos"
SIZE = 70_000
VALUES = {b"photo-%d" % n: random.Random(n).randbytes(SIZE) for n in range(6)}
COLS = list(VALUES)


async def _idle(access):
    pass


class RepairCase(SynchronousTestCase):
    """One tablet with six large values, in a table unless `is_flushed` is false."""

    def begin(self, storages, is_flushed=True, **settings):
        self.world = World(1)
        settings = Settings(
            storages=storages, frontends=0, clients=0, tablets=1, memtable_bytes=2**20, **settings
        )
        self.cluster = Cluster(self.world, settings, _idle, _idle)
        self.cluster.start(0)
        self.world.run(3)
        self.access = self.cluster.auditor.node._access
        self.table = self.access.table
        self.versions = {col: self.wait(self.table.put(ROW, col, VALUES[col])) for col in COLS}
        self.world.run(1)
        [(self.tablet, record)] = self.cluster.tablets().items()
        self.primary = self.world.hosts[record.primary]
        self.others = [each for each in self.cluster.storages if each is not self.primary]
        if is_flushed:
            for host in self.cluster.storages:
                self.wait(host.node.engine.checkpoint(self.tablet))
        self.traffic = []
        self.world.network.observers.append(lambda _, data: self.traffic.append(len(data)))
        self.addCleanup(self.check_log)

    def check_log(self):
        self.flushLoggedErrors()
        self.assertEqual([each for each in self.world.errors if "is damaged: " not in each], [])

    def start(self, work):
        result = Deferred()
        reactor = self.access.environment.reactor
        reactor.callLater(0, lambda: Deferred.fromCoroutine(_await(work)).chainDeferred(result))
        self.world.run(60, lambda: result.called)
        return result

    def wait(self, work):
        return self.successResultOf(self.start(work))

    def damage(self, host, col, how=Decay.FLIP):
        [path] = host.disk.files_with(VALUES[col])
        host.disk.damage(path, how, host.disk.read(path).index(VALUES[col]) + 2000)

    def read(self, col):
        return self.wait(self.table.get(ROW, col)).value

    def assert_unreadable(self, col):
        failure = self.failureResultOf(self.start(self.table.get(ROW, col)), StorageFailed)
        self.assertEqual(failure.value.code, "DAMAGED")

    def listed(self):
        damage = self.wait(self.table.list_damage())
        self.assertEqual(damage.ranges, ())
        for cell in damage.cells:
            self.assertEqual(cell.version, self.versions[cell.col])
            self.assertTrue(cell.matches(VALUES[cell.col]))
        return [cell.col for cell in damage.cells]

    def members(self):
        return sorted(self.cluster.tablets()[self.tablet].members)

    def until(self, condition):
        self.assertTrue(self.world.run(120, condition))

    def assert_all_intact(self):
        for host in self.cluster.storages:
            stored = {cell.col: cell.value for cell in host.node.engine.scan(self.tablet, ROW)}
            self.assertTrue(stored == VALUES, host.name)
        self.assertEqual(self.wait(self.table.list_damage()), Damage())

    def back_up(self):
        """Return the cells of a snapshot, with the damage in place of a value."""
        return self.wait(self.read_snapshot())

    async def read_snapshot(self):
        environment, cluster = self.access.environment, self.cluster.configuration
        snapshot = await ClusterSnapshot.take(environment, cluster, self.table)
        [tablet] = snapshot.tablets
        found = {}
        async for page in snapshot.cells(tablet, MAX_VALUE_BYTES):
            found |= {cell.col: cell.damaged or cell.value for cell in page}
        for col, expected in found.items():
            self.assertEqual(await snapshot.version(tablet, ROW, col), self.versions[col])
            try:
                value = await snapshot.value(tablet, ROW, col)
            except CellDamaged as error:
                value = error.cell
            self.assertTrue(value == expected)
        await snapshot.close()
        return found

    def fail_reads(self, host, seconds):
        end = self.access.environment.reactor.seconds() + seconds

        def fault(what):
            is_value = what.startswith("read lsm/values/")
            return (
                Fault.FAIL if is_value and self.access.environment.reactor.seconds() < end else None
            )

        host.disk.before = fault


async def _await(work):
    return await work
