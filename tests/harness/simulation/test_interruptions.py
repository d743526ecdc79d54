"""Work that a fault interrupts does not block the cluster afterwards."""

from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from tests.harness.simulation.cluster import Cluster, Settings
from tests.harness.simulation.faults import NarrowLink
from tests.harness.simulation.world import World

_SLOTS = 4


class InterruptedCopyTests(SynchronousTestCase):
    """One server sends as many tablets as it may to another. Further tablets wait."""

    def setUp(self):
        async def connect(access):
            self.table = access.table

        self.world = World("interruptions", keep_trace=False)
        self.cluster = Cluster(self.world, Settings(storages=2, clients=0), connect, connect)
        self.cluster.start(0.0)
        self.world.run(5)
        self.sender, self.learner = self.cluster.storages
        self.write()
        self.learner.kill(power=True)
        self.write()
        self.transfers = self.sender.node._context.transfers
        # No copy is finished before the others have started.
        self.world.network.extra_latency_s[self.learner.name, self.sender.name] = 0.15
        self.learner.start()
        self.assertTrue(self.world.run(30, lambda: self.transfers.in_progress == _SLOTS))

    def write(self):
        """Give each tablet a new checkpoint."""

        async def put():
            for number in range(120):
                await self.table.put(b"row%d" % number, b"v", b"x" * 40_000, deadline_s=30)

        ended = []
        process = self.cluster.auditor.process
        process.execute(lambda: Deferred.fromCoroutine(put()).addBoth(ended.append))
        self.world.run(60, lambda: bool(ended))
        self.assertEqual(ended, [None])
        self.world.run(2)

    def is_repaired(self):
        return all(len(tablet.members) == 2 for tablet in self.cluster.tablets().values())

    def test_abandoned_copies_make_room(self):
        self.learner.kill(power=True)
        self.write()
        self.learner.start()
        self.assertTrue(self.world.run(20, self.is_repaired))

    def test_running_copies_keep_their_places(self):
        opened = []
        export = self.sender.node.engine.export_checkpoint
        self.patch(
            self.sender.node.engine,
            "export_checkpoint",
            lambda tablet, number: opened.append(tablet) or export(tablet, number),
        )
        self.assertTrue(self.world.run(20, self.is_repaired))
        self.assertEqual(len(opened), self.cluster.settings.tablets - _SLOTS)

    def test_narrow_link_ends_for_queued_bytes_too(self):
        narrow = NarrowLink(0, 1, self.sender.name, self.learner.name, 1000)
        self.assertTrue(self.world.run(5, lambda: self.transfers.sent_bytes > 100_000))
        narrow.begin(self.cluster)
        self.assertFalse(self.world.run(1, self.is_repaired))
        narrow.end(self.cluster)
        self.assertTrue(self.world.run(20, self.is_repaired))
