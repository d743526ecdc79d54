"""A failover and a return with the tablets of 1,000 users, see `tests.store.placement.test_split_policy`."""

from collections import Counter

from twisted.internet.task import deferLater
from twisted.trial.unittest import SynchronousTestCase

from tests.harness.simulation.cluster import COORDINATOR_PORT, Cluster, Settings
from tests.harness.simulation.disk import DiskQuality
from tests.harness.simulation.world import World
from tests.tiers import second_tier

TABLETS = 512


@second_tier
class ManyTabletsTests(SynchronousTestCase):
    def setUp(self):
        self.world = World(1)
        self.written = 0
        # Bytes from and to the coordinator, by kind.
        self.traffic = Counter()
        self.world.network.observers.append(self.observe)
        disk = DiskQuality(stall_rate=0.0)
        settings = Settings(
            frontends=0, tablets=TABLETS, clients=0, memtable_bytes=2**25, disk=disk
        )
        self.cluster = Cluster(self.world, settings, self.write, self.write)

    async def write(self, access):
        while True:
            await access.table.put(b"row%d" % self.written, b"c", b"v")
            self.written += 1
            await deferLater(access.environment.reactor, 0.2)

    def observe(self, socket, data):
        if socket.getHost().port == COORDINATOR_PORT:
            self.traffic["maps" if data.startswith(b"+MAP") else "assignments"] += len(data)
        elif socket.getPeer().port == COORDINATOR_PORT:
            self.traffic["reports"] += len(data)

    def settle(self, members, primaries, simulated_s):
        """Run until all tablets have so many members, and each server is primary of at least so many."""
        for _ in range(10 * simulated_s):
            self.world.run(0.1)
            leading = [host.node.replicas.leading for host in self.cluster.storages if host.node]
            sizes = {len(tablet.members) for tablet in self.cluster.tablets().values()}
            if sizes == {members} and sum(leading) == TABLETS and min(leading) >= primaries:
                return
        self.fail(f"members: {sizes}, primaries: {leading}")

    def test_cost_follows_the_changes(self):
        self.cluster.start(0.1)
        self.settle(members=3, primaries=170, simulated_s=5)
        self.world.run(1)
        self.traffic.clear()
        self.cluster.storages[0].kill(power=False)
        self.settle(members=2, primaries=250, simulated_s=1)
        self.cluster.storages[0].start()
        self.settle(members=3, primaries=0, simulated_s=15)
        self.settle(members=3, primaries=170, simulated_s=45)
        self.assertLess(self.traffic["assignments"] / TABLETS, 2500)
        self.assertLess(self.traffic["reports"] / TABLETS, 4500)
        self.assertLess(self.traffic["maps"] / TABLETS, 1000)
        self.assertGreater(self.written, 100)
        self.assertEqual(self.world.errors, [])
