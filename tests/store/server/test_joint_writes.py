"""Tests of writing a new cell and a mutation of another row with one append."""

from __future__ import annotations

import contextlib
from itertools import count

from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import DiskFull
from penncloud.rpc.registration import TabletAssignment
from penncloud.store.placement.tablets import HASH_SPACE, row_hash
from penncloud.store.server.space import SpaceLevel
from penncloud.store.table import Conflict, Unavailable
from penncloud.store.wire.messages import (
    Busy,
    CompareVersionAndPut,
    Get,
    IfVersion,
    Mismatch,
    Ok,
    Put,
    PutCell,
    Unknown,
)
from tests.harness.simulation.cluster import Cluster, Settings
from tests.harness.simulation.world import World
from tests.store.server.alone import SingleServer, mutate

MIDDLE = HASH_SPACE // 2
_ROWS = [b"row-%d" % number for number in range(50)]
OWNER, NEIGHBOUR, *_ = [row for row in _ROWS if row_hash(row) < MIDDLE]
CHUNK, OTHER_CHUNK, *_ = [row for row in _ROWS if row_hash(row) >= MIDDLE]
MEGABYTE = bytes(2**20)


class JointWriteTests(SynchronousTestCase):
    def setUp(self):
        self.clock = Clock()
        self.server = SingleServer(self.clock)
        self.server.open()
        ranges = {1: (0, MIDDLE), 2: (MIDDLE, HASH_SPACE)}
        self.server.lead(
            [TabletAssignment(n, *ranges[n], 1, "storage-1", ["storage-1"]) for n in ranges]
        )
        self.engine, self.router = self.server.engine, self.server.router
        self.engine.appends.clear()

    def write(self, chunk=CHUNK, content=b"content", col=b"c"):
        reply = Deferred()
        mutation = CompareVersionAndPut(OWNER, col, 0, b"reference")
        self.router.joint_writes.write(Put(chunk, b"c", content), mutation, reply.callback)
        return reply

    def outcome(self, reply):
        self.server.settle()
        return type(self.successResultOf(reply))

    def values(self, *rows):
        return [getattr(self.router.get(Get(row, b"c")), "value", None) for row in rows]

    def put(self, row, value=b"earlier"):
        mutate(self.router, Put(row, b"c", value))

    def test_both_rows_take_one_append(self):
        for chunk, content in ((CHUNK, b"content"), (NEIGHBOUR, b"content"), (CHUNK, MEGABYTE)):
            self.setUp()
            reply = self.write(chunk, content)
            self.clock.advance(0)
            self.assertNoResult(reply)
            self.assertEqual(self.values(chunk, OWNER), [None, None])
            self.assertIs(self.outcome(reply), Ok)
            self.assertEqual(self.values(chunk, OWNER), [content, b"reference"])
            self.assertEqual(self.engine.appends, [2])

    def test_writes_that_wait_for_the_disk_share_the_next_append(self):
        self.put(NEIGHBOUR)
        self.clock.advance(0)
        replies = [self.write(CHUNK), self.write(OTHER_CHUNK, col=b"d")]
        self.assertEqual([self.outcome(each) for each in replies], [Ok, Ok])
        self.assertEqual(self.engine.appends, [1, 4])

    def test_cell_precedes_the_mutation_although_its_row_was_written_later(self):
        self.put(NEIGHBOUR)
        self.write()
        self.clock.advance(0)
        [(entries, _)] = self.engine.waiting
        self.assertEqual([each.effects[0].row for each in entries], [NEIGHBOUR, CHUNK, OWNER])

    def test_failed_mutation_leaves_no_cell(self):
        self.put(OWNER)
        self.assertIs(self.outcome(self.write()), Mismatch)
        self.assertEqual(self.values(CHUNK, OWNER), [None, b"earlier"])
        self.assertEqual(len(self.engine.appends), 1)

    def test_existing_cell_is_kept(self):
        self.put(CHUNK)
        self.assertIs(self.outcome(self.write()), Busy)
        self.assertEqual(self.values(CHUNK, OWNER), [b"earlier", None])

    def test_refused_cell_prevents_the_mutation(self):
        self.server.context.space.set_level("storage-1", SpaceLevel.LOW)
        self.assertIs(self.outcome(self.write(content=MEGABYTE)), Busy)
        self.assertEqual(self.engine.appends, [])

    def test_refused_if_the_append_could_end_between_them(self):
        for _ in range(4):
            self.put(NEIGHBOUR, MEGABYTE)
        self.assertIs(self.outcome(self.write()), Busy)
        self.assertEqual(self.values(CHUNK, OWNER), [None, None])

    def test_refused_while_a_backup_holds_mutations(self):
        reply = self.write()
        self.router.hold_mutations()
        self.assertIs(self.outcome(reply), Busy)
        self.assertEqual(self.engine.appends, [])

    def test_full_disk_stores_neither(self):
        reply = self.write()
        self.clock.advance(0)
        self.engine.fail(DiskFull("no room"))
        self.assertIs(self.outcome(reply), Unknown)
        self.assertEqual([each.tail for each in self.engine.tablets.values()], [[], []])


async def _idle(access):
    pass


class MachineTests(SynchronousTestCase):
    """Machines with one process each, and real engines."""

    def start(self, seed, storages):
        self.world = World(seed)
        settings = Settings(storages=storages, frontends=0, clients=0, local_clients=True)
        cluster = Cluster(self.world, settings, _idle, _idle)
        cluster.start(0)
        self.world.run(3)
        self.hosts = cluster.storages

    def begin(self, work, host):
        access, result = host.node._client._access, Deferred()
        access.environment.reactor.callLater(
            0, lambda: Deferred.fromCoroutine(work(access.table)).chainDeferred(result)
        )
        return result

    def call(self, work, host):
        result = self.begin(work, host)
        self.world.run(30, lambda: result.called)
        return self.successResultOf(result)

    def test_replicated_rows_are_refused(self):
        self.start(1, storages=3)

        async def write(table):
            return await table.write_jointly(Put(CHUNK, b"c", b""), OWNER, [PutCell(b"c", b"")])

        self.assertEqual([self.call(write, each) for each in self.hosts], [None] * 3)

    def test_power_failure_leaves_both_or_neither(self):
        for seed in range(8):
            self.check_power_failure(seed)

    def check_power_failure(self, seed):
        self.start(seed, storages=1)
        [host], numbers, begun, confirmed = self.hosts, count(), [], []

        async def write(table):
            for number in numbers:
                # Some are large values, and every third mutation fails.
                new = Put(b"chunk-%d" % number, b"c", bytes(10 ** (number % 4 + 2)))
                operations = [IfVersion(b"-", int(number % 3 == 0)), PutCell(new.row, b"")]
                begun.append(new.row)
                with contextlib.suppress(Conflict, Unavailable):
                    if await table.write_jointly(new, OWNER, operations):
                        confirmed.append(new.row)
                    else:
                        return

        async def read(table):
            chunks = [row for row in begun if await table.get(row, b"c")]
            return chunks, [row for row in begun if await table.get(OWNER, row)]

        for _ in range(3):
            self.begin(write, host)
        self.world.run(5, lambda: len(confirmed) > 5 + seed)
        self.world.run(seed / 2000)
        host.kill(power=True, back_in_s=0.1)
        self.world.run(5)
        chunks, references = self.call(read, host)
        self.assertEqual(chunks, references)
        self.assertGreater(len(confirmed), 5)
        self.assertLessEqual(set(confirmed), set(chunks))
