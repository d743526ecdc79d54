"""The trace of a simulated cluster, as its reader gets it."""

from __future__ import annotations

from collections import Counter

from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.placement.tablets import row_hash
from penncloud.store.trace import ABANDONED_S, WRITE_KINDS
from tests.store.traced_cluster import TracedCluster

WHOLE_WRITE = {"PREP": 2, "ACK": 2, "COMMIT": 3}


def kinds_by_write(events):
    writes = {}
    for event in events:
        if event.kind in WRITE_KINDS:
            writes.setdefault((event.tablet, event.version), Counter())[event.kind] += 1
    return writes


class WriteTests(SynchronousTestCase):
    def test_two_phase_commit_is_in_order_although_clocks_differ(self):
        for seed in range(1, 31):
            self.check_order(TracedCluster(seed))

    def check_order(self, cloud):
        cloud.trace()
        version = cloud.put(b"secret row")
        cloud.run(2)
        note, *events = cloud.events
        self.assertEqual(note.detail, "tracing 4 of 4 servers")
        self.assertEqual(kinds_by_write(events), {(1, version): WHOLE_WRITE})
        steps = [(event.server, event.kind, event.peer) for event in events]
        committed = steps.index((cloud.primary, "COMMIT", ""))
        for secondary in cloud.secondaries:
            prepared = steps.index((cloud.primary, "PREP", secondary))
            acknowledged = steps.index((secondary, "ACK", cloud.primary))
            applied = steps.index((secondary, "COMMIT", ""))
            self.assertTrue(prepared < acknowledged < committed < applied, steps)
        self.assertNotIn("secret", repr(events))

    def test_filters(self):
        for name, writes in (("row", 1), ("tablet", 2), ("writes", 0)):
            cloud = TracedCluster(tablets=2)
            rows = [b"row %d" % number for number in range(20)]
            mine, neighbour = [row for row in rows if row_hash(row) < 2**31][:2]
            cloud.trace(**{name: {"row": mine, "tablet": 1, "writes": False}[name]})
            versions = [cloud.put(mine), cloud.put(neighbour)]
            cloud.put(next(row for row in rows if row_hash(row) >= 2**31))
            cloud.run(2)
            expected = {(1, version): WHOLE_WRITE for version in versions[:writes]}
            self.assertEqual(kinds_by_write(cloud.events), expected, name)

    def test_sample_has_whole_writes_and_ends_with_the_load(self):
        cloud = TracedCluster(tablets=2)
        trace = cloud.trace()

        def load(seconds):
            for _ in range(10 * seconds):
                for number in range(20):
                    cloud.begin("client-1", cloud.writer.table.put(b"%d" % number, b"c", b"v"))
                cloud.run(0.1)

        load(4)
        one_in, started = trace.one_in, len(cloud.events)
        self.assertEqual(cloud.found("SAMPLING")[-1].detail, f"1 write in {one_in}")
        load(3)
        cloud.wait_for("SAMPLING", detail="all writes")
        earlier = kinds_by_write(cloud.events[:started])
        writes = [v for k, v in kinds_by_write(cloud.events).items() if k not in earlier]
        self.assertTrue(20 < len(writes) < 100, len(writes))
        self.assertEqual(writes, [WHOLE_WRITE] * len(writes))

    def test_abort(self):
        cloud = TracedCluster()
        cloud.trace()
        old = cloud.primary
        for other in [*cloud.secondaries, "coordinator-1"]:
            cloud.world.network.cut_links |= {(old, other), (other, old)}
        cloud.begin("client-1", cloud.writer.table.put(b"row", b"col", b"value"))
        prepared = cloud.wait_for("PREP", server=old)
        cloud.wait_for("PRIMARY")
        cloud.world.network.cut_links.clear()
        aborted = cloud.wait_for("ABORT", server=old)
        self.assertEqual((aborted.epoch, aborted.version), (prepared.epoch, prepared.version))
        self.assertEqual(cloud.found("COMMIT", epoch=aborted.epoch, version=aborted.version), [])

    def test_reject(self):
        cloud = TracedCluster()
        cloud.trace()
        full = cloud.secondaries[0]
        cloud.hosts[full].set_disk_full(True)
        cloud.put(b"row", cloud.world.random("value").randbytes(200_000))
        rejected = cloud.wait_for("REJECT", server=full)
        self.assertEqual(rejected.detail, f"to {cloud.primary}: the entries cannot be stored")

    def test_checkpoints_and_split(self):
        cloud = TracedCluster(split_bytes=100_000)
        cloud.trace(writes=False)
        for number in range(30):
            cloud.put(b"%d" % number, cloud.world.random(f"{number}").randbytes(5000))
        self.assertEqual(cloud.wait_for("SPLIT", tablet=1).detail, "into tablets 2 and 3")
        self.assertEqual(len({event.server for event in cloud.found("CHECKPOINT")}), 3)


class FailureTests(SynchronousTestCase):
    def test_primary_dies_and_catches_up(self):
        cloud = TracedCluster(coordinators=3)
        cloud.trace()
        old = cloud.primary
        cloud.hosts[old].kill(power=False)
        cloud.wait_for("REMOVED", peer=old)
        cloud.put(b"missed")
        cloud.hosts[old].start()
        cloud.wait_for("CAUGHT-UP", peer=old)
        cloud.wait_for("NOTE", detail=f"{old} is traced")
        story = [e.kind for e in cloud.events if e.peer == old and e.kind not in WRITE_KINDS]
        story = [kind for kind in story if kind != "NOTE"]
        self.assertEqual(story, ["MISSED", "DEAD", "REMOVED", "ALIVE", "CATCH-UP", "CAUGHT-UP"])
        self.assertEqual(cloud.found("DEAD")[0].detail, f"{old} has missed 5 heartbeats")
        self.assertIn(f"is the new primary, after {old}", cloud.found("PRIMARY")[0].detail)
        cloud.wait_for("COMMIT", server=old, version=cloud.put(b"later"))

    def test_raft_leader_dies_with_a_primary(self):
        cloud = TracedCluster(coordinators=3)
        cloud.trace()
        leader = next(host for host in cloud.cluster.coordinators if host.node.raft.is_leader)
        primary = cloud.primary
        leader.kill(power=False)
        cloud.hosts[primary].kill(power=False)
        cloud.wait_for("PRIMARY")
        cloud.run(3)
        (elected,) = cloud.found("LEADER")
        self.assertTrue(cloud.hosts[elected.server].node.raft.is_leader)
        self.assertTrue(cloud.found("MISSED", peer=leader.name))
        dead = [event.peer for event in cloud.found("DEAD")]
        self.assertCountEqual(dead, [leader.name, primary])

    def test_coordinator_without_a_leader_misses_nobody(self):
        cloud = TracedCluster(coordinators=3)
        cloud.trace()
        new_owner, other, leader = sorted(
            cloud.cluster.coordinators, key=lambda host: host.node.raft.is_leader
        )
        leader.process.execute(lambda: leader.node.raft.transfer_leadership(new_owner.name))
        cloud.until(lambda: new_owner.node.raft.is_leader)
        leader.kill(power=False)
        other.kill(power=False)
        cloud.run(5)
        self.assertEqual(cloud.found("MISSED", peer=""), [])

    def test_server_that_hangs_delays_no_other(self):
        cloud = TracedCluster(coordinators=3)
        cloud.trace()
        next(host for host in cloud.cluster.coordinators if not host.node.raft.is_leader).pause()
        version = cloud.put(b"row")
        cloud.run(0.8)
        self.assertTrue(cloud.found("COMMIT", version=version))


class EndTests(SynchronousTestCase):
    def setUp(self):
        self.cloud = TracedCluster()
        self.assertEqual(self.cloud.traced_servers(), [])
        self.trace = self.cloud.trace()
        self.assertEqual(len(self.cloud.traced_servers()), 4)

    def test_reader_stops(self):
        self.cloud.begin("auditor", self.trace.stop())
        self.cloud.run(0.1)
        self.assertEqual(self.cloud.traced_servers(), [])

    def test_reader_hangs_and_continues(self):
        self.cloud.hosts["auditor"].pause()
        self.cloud.put(b"row")
        self.cloud.run(ABANDONED_S)
        self.assertEqual(self.cloud.traced_servers(), [])
        self.cloud.hosts["auditor"].resume()
        self.cloud.run(3)
        self.assertTrue(self.cloud.found("NOTE", peer="storage-1"))
        self.cloud.wait_for("COMMIT", version=self.cloud.put(b"row"))
