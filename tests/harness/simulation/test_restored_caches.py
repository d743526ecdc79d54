"""A client keeps its cache while the cluster is replaced by a restored one."""

from functools import partial

from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.records import Row, RowCache
from tests.harness.checkers.cache_workload import VALUE
from tests.harness.simulation.cluster import Cluster, Settings
from tests.harness.simulation.world import World


class RestoreTests(SynchronousTestCase):
    def test_other_value_with_the_same_version_is_noticed(self):
        world, clients = World("restore", keep_trace=False), []

        async def connect(access):
            clients.append(access)

        def run(coroutine):
            ended = []
            start = partial(Deferred.fromCoroutine, coroutine)
            cluster.auditor.process.execute(lambda: start().addBoth(ended.append))
            world.run(60, lambda: bool(ended))
            return ended[0]

        cluster = Cluster(world, Settings(storages=1, tablets=1, clients=0), connect, connect)
        cluster.start(0.0)
        world.run(5)
        row = Row(clients[0].table, b"register/1")
        cache = RowCache("test", row.table, 2**20, clients[0].environment.now)
        read = partial(cache.get, "key", partial(row.read, VALUE))
        version = run(row.put(VALUE, b"allowed"))
        run(read())
        self.assertIs(run(read()), run(read()))
        for host in cluster.servers:
            host.kill(power=True)
            host.wipe()
            host.start()
        world.run(5)
        self.assertEqual(run(row.put(VALUE, b"revoked")), version)
        self.assertEqual(run(read()).value, b"revoked")
