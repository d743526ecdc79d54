"""Tablet splits in a cluster under load, also while servers fail."""

from __future__ import annotations

from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.server.node import StorageNode
from penncloud.store.table import AppendCell, Unavailable
from tests.disasters import disaster
from tests.harness.checkers.workload import Access
from tests.harness.simulation.cluster import Cluster, Settings
from tests.harness.simulation.world import World
from tests.tiers import second_tier

_ROWS = 60


class _Clients:
    """Append to all rows until stopped."""

    def __init__(self) -> None:
        # Row -> columns of confirmed appends.
        self.confirmed: dict[bytes, list[bytes]] = {}
        self.read: dict[bytes, list[bytes]] = {}
        self.longest_s = 0.0
        self.unavailable = 0
        self.booted = self.stopped = False
        self.working = 0

    async def work(self, access: Access) -> None:
        for offset in range(2):
            self.working += 1
            working = Deferred.fromCoroutine(self._append(access, offset))
            working.addErrback(lambda failure: failure.printTraceback())

    async def _append(self, access: Access, offset: int) -> None:
        clock = access.environment.reactor
        number = 0
        while not self.stopped:
            row = b"row%d" % ((offset + 2 * number) % _ROWS)
            number += 1
            await deferLater(clock, 0.02)
            began = clock.seconds()
            try:
                done = await access.table.mutate(
                    row, (AppendCell(b"", b"x" * 4000),), deadline_s=20
                )
            except Unavailable:
                self.unavailable += 1
                continue
            if self.booted:
                self.longest_s = max(self.longest_s, clock.seconds() - began)
            self.confirmed.setdefault(row, []).append(b"%d" % done.version)
        self.working -= 1

    async def audit(self, access: Access) -> None:
        self.access = access

    async def read_all(self) -> None:
        for row in self.confirmed:
            cells = (await self.access.table.scan(row, limit=1000)).cells
            self.read[row] = [b"%d" % cell.version for cell in cells]


@second_tier
class SplitsUnderLoadTests(SynchronousTestCase):
    def simulate(self, seed: int, kills: bool) -> _Clients:
        world = World(f"splits/{seed}", keep_trace=False)
        clients = _Clients()
        settings = Settings(tablets=2, clients=1, split_bytes=256 * 1024)
        cluster = Cluster(world, settings, clients.work, clients.audit)
        cluster.start(0.0)
        world.run(5)
        clients.booted = True
        for round_ in range(3):
            victim = cluster.storages[round_ % 3]
            if kills:
                victim.kill(power=True)
            world.run(1.5)
            victim.start()
            world.run(3.5)
        clients.stopped = True
        self.assertTrue(world.run(30, lambda: clients.working == 0))
        self.settle(world, cluster, clients)
        self.assertEqual(world.errors, [])
        return clients

    def settle(self, world: World, cluster: Cluster, clients: _Clients) -> None:
        """Check that every confirmed append exists."""
        world.run(20)
        process = cluster.auditor.process
        assert process is not None
        ended: list[object] = []

        def begin() -> None:
            Deferred.fromCoroutine(clients.read_all()).addBoth(ended.append)

        process.execute(begin)
        self.assertTrue(world.run(60, lambda: bool(ended)))
        self.assertEqual(ended, [None])
        for row, columns in clients.confirmed.items():
            self.assertEqual(len(set(columns)), len(columns))
            self.assertLessEqual(set(columns), set(clients.read[row]), row)
        self.router = [self._tablets(host.node) for host in cluster.storages]

    def _tablets(self, node: object) -> list[int]:
        assert isinstance(node, StorageNode)
        return sorted(node.replicas.drivers)

    @disaster
    def test_without_faults(self) -> None:
        """No request fails or takes long, and all servers end with the same tablets."""
        clients = self.simulate(1, kills=False)
        self.assertEqual(clients.unavailable, 0)
        self.assertLess(clients.longest_s, 1.0)
        self.assertGreater(len(self.router[0]), 3)
        self.assertEqual(self.router, [self.router[0]] * 3)

    @disaster
    def test_while_servers_die(self) -> None:
        """No confirmed append is lost."""
        for seed in (2,):
            self.simulate(seed, kills=True)
            self.flushLoggedErrors()
            self.assertGreater(len(self.router[0]), 3)
            # A replica that was down during a split may still wait for permission to drop the old
            # tablet.
            common = set.intersection(*map(set, self.router))
            self.assertGreater(len(common), len(self.router[0]) // 2)
