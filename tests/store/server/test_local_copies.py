"""Tests of reading chunks from a secondary in the client's process."""

from __future__ import annotations

import random

from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.table import BLOB_COLUMN, Unavailable
from tests.harness.simulation.cluster import Cluster, Settings
from tests.harness.simulation.world import World

ROW = b"blob/1/0"
CHUNK = random.Random(1).randbytes(100_000)


async def _idle(access):
    pass


class LocalCopyTests(SynchronousTestCase):
    """Three machines with one process each, and a chunk on all of them."""

    def setUp(self):
        self.world = World(1)
        settings = Settings(frontends=0, clients=0, tablets=1, local_clients=True)
        cluster = Cluster(self.world, settings, _idle, _idle)
        cluster.start(0)
        self.world.run(3)
        self.call(cluster.storages[0], "put", CHUNK)
        self.world.run(1)
        [(self.tablet, record)] = cluster.tablets().items()
        self.primary = self.world.hosts[record.primary]
        self.secondary = next(each for each in cluster.storages if each is not self.primary)
        self.traffic = []
        self.world.network.observers.append(lambda _, data: self.traffic.append(len(data)))

    def start(self, host, method, *values, **options):
        function = getattr(host.node._client._access.table, method)
        result = Deferred()
        work = function(ROW, BLOB_COLUMN, *values, **options)
        reactor = host.node._client._access.environment.reactor
        reactor.callLater(0, lambda: Deferred.fromCoroutine(work).chainDeferred(result))
        self.world.run(20, lambda: result.called)
        return result

    def call(self, host, method, *values):
        return self.successResultOf(self.start(host, method, *values))

    def assert_secondary_lags(self):
        self.assertEqual(self.secondary.node.engine.get(self.tablet, ROW, BLOB_COLUMN).value, CHUNK)

    def test_chunk_does_not_cross_the_network(self):
        self.assertEqual(self.call(self.secondary, "get"), self.call(self.primary, "get"))
        self.assertLess(sum(self.traffic), len(CHUNK) / 10)

    def test_deleted_chunk_is_gone_at_once(self):
        self.call(self.primary, "delete")
        self.assert_secondary_lags()
        self.assertIsNone(self.call(self.secondary, "get"))

    def test_outdated_copy_of_the_same_size_is_not_used(self):
        self.call(self.primary, "put", CHUNK[::-1])
        self.assert_secondary_lags()
        self.assertEqual(self.call(self.secondary, "get").value, CHUNK[::-1])

    def test_new_chunk_is_read_before_the_secondary_has_committed_it(self):
        self.call(self.primary, "delete")
        self.world.run(1)
        self.call(self.primary, "put", CHUNK)
        self.assertIsNone(self.secondary.node.engine.get(self.tablet, ROW, BLOB_COLUMN))
        self.assertEqual(self.call(self.secondary, "get").value, CHUNK)

    def test_machine_that_is_cut_off_does_not_use_its_copy(self):
        own = self.secondary.name
        self.call(self.secondary, "get")
        for other in self.world.hosts.keys() - {own}:
            self.world.network.cut_links |= {(own, other), (other, own)}
        self.failureResultOf(self.start(self.secondary, "get", deadline_s=1), Unavailable)

    def test_chunk_is_read_while_the_primary_is_replaced(self):
        self.primary.kill(power=True)
        self.assertEqual(self.call(self.secondary, "get").value, CHUNK)

    def test_damaged_copy_is_repaired(self):
        disk = self.secondary.disk
        [path] = disk.files_with(CHUNK[:32])
        disk.flip_bit(path, 8000)
        self.assertEqual(self.call(self.secondary, "get").value, CHUNK)
        self.world.run(1)
        self.assertEqual(disk.files_with(CHUNK), [path])
        self.traffic.clear()
        self.test_chunk_does_not_cross_the_network()
