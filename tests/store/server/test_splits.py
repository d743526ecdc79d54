"""Tests of splitting tablets while they are used, with failures at different moments.

`scripts/test --long` tests many more moments.
"""

from __future__ import annotations

from random import Random

from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.placement.tablets import row_hash
from penncloud.store.wire.messages import (
    AppendCell,
    Busy,
    Get,
    Mutate,
    Ok,
    Put,
    RequestId,
    Value,
    Watch,
)
from tests.long import IS_LONG
from tests.store.server.servers import TABLET, Servers

LIMIT = 100_000
ROWS = [b"row%d" % number for number in range(150)]


class Watcher:
    """Records its notifications."""

    def __init__(self) -> None:
        self.notifications: list[tuple[bytes, int]] = []

    def changed(self, row: bytes, version: int) -> None:
        self.notifications.append((row, version))


class SplitCase(SynchronousTestCase):
    """Three servers that split tablets at 100 kB."""

    def serve(self, **settings: object) -> Servers:
        servers = Servers(split_bytes=LIMIT, memtable_bytes=64 * 1024, **settings)  # type: ignore[arg-type]
        servers.ready()
        self.addCleanup(self.check, servers)
        return servers

    def check(self, servers: Servers) -> None:
        self.flushLoggedErrors()
        self.assertFalse(servers.world.errors, "\n".join(servers.world.errors))

    def tablet_of(self, servers: Servers, row: bytes) -> int:
        place = row_hash(row)
        return next(one.id for one in servers.coordinator.tablets if one.lo <= place < one.hi)

    def put(self, servers: Servers, row: bytes, value: bytes, seq: int, col: bytes = b"c") -> Ok:
        """Repeat a write until it succeeds, always with the same request id."""
        for _attempt in range(200):
            primary = servers.primary(self.tablet_of(servers, row))
            if primary:
                answers = servers.send(primary, Put(row, col, value), RequestId(b"me", seq))
                if servers.world.run(2.0, lambda a=answers: bool(a)) and isinstance(answers[0], Ok):  # type: ignore[misc]
                    return answers[0]
            servers.run(0.05)
        raise AssertionError("\n".join([f"{row!r} cannot be written", *servers.last_trace_lines()]))

    def fill(self, servers: Servers, rows: list[bytes] = ROWS) -> dict[bytes, Ok]:
        return {row: self.put(servers, row, row * 150, n) for n, row in enumerate(rows)}

    def split(self, servers: Servers) -> None:
        servers.until(lambda: len(servers.coordinator.tablets) > 1, 30)
        self.wait_until_healthy(servers)

    def wait_until_healthy(self, servers: Servers) -> None:
        """Wait until all tablets have a primary and all members."""

        def done() -> bool:
            return all(
                set(tablet.members) == set(servers.hosts) and servers.primary(tablet.id)
                for tablet in servers.coordinator.tablets
            )

        servers.until(done, 60)

    def drop_old_tablets(self, servers: Servers) -> None:
        """Let the coordinator delete tablets that were split."""
        known = {tablet.id for tablet in servers.coordinator.tablets}
        for name in servers.hosts:
            old = set(servers.node(name).replicas.drivers) - known
            servers.coordinator.dropped[name] = sorted(old)
        servers.coordinator.map_version += 1
        servers.coordinator.assign_all()
        servers.run(1)

    def check_cells(self, servers: Servers, written: dict[bytes, Ok]) -> None:
        """All servers must have all rows in the right tablet, with the acknowledged versions."""
        servers.run(1)
        for row, reply in written.items():
            tablet = self.tablet_of(servers, row)
            for name in servers.hosts:
                self.assertEqual(
                    servers.cells(name, row, tablet)[b"c"], (reply.version, row * 150), (name, row)
                )
        for name in servers.hosts:
            self.assertEqual(
                sorted(servers.node(name).replicas.drivers),
                sorted(tablet.id for tablet in servers.coordinator.tablets),
            )


class SplitTests(SplitCase):
    def test_split(self) -> None:
        """Both new tablets have the primary and the members of the old one."""
        servers = self.serve()
        primary = servers.primary()
        written = self.fill(servers)
        self.split(servers)
        self.assertEqual({t.primary for t in servers.coordinator.tablets}, {primary})
        self.assertEqual({t.epoch for t in servers.coordinator.tablets}, {2})
        self.check_cells(servers, written)
        sizes = [servers.node(primary).engine.estimate(t.id) for t in servers.coordinator.tablets]
        # Later, compaction removes the cells of the other tablet.
        engine = servers.node(primary).engine
        self.assertTrue(engine.has_foreign_rows(101))
        servers.run(40)
        for name in servers.hosts:
            for number in servers.node(name).replicas.drivers:
                self.assertFalse(servers.node(name).engine.has_foreign_rows(number))
        self.check_cells(servers, written)
        self.assertLess(max(s.size_bytes for s in sizes), 3 * min(s.size_bytes for s in sizes))

    def test_new_tablets_are_never_reported_as_empty(self) -> None:
        servers = self.serve()
        self.fill(servers)
        reported = servers.coordinator.servers["s1"].tips
        servers.until(lambda: {101, 102} <= reported.keys(), 30)
        self.assertNotIn(0, [reported[101].size_bytes, reported[102].size_bytes])

    def test_writes(self) -> None:
        """Writes are delayed for less than a second, and none is lost."""
        servers = self.serve()
        self.fill(servers)
        refused = 0.0
        last: dict[bytes, Ok] = {}
        seq = 1000
        while len(servers.coordinator.tablets) == 1 or seq < 1100:
            row = ROWS[seq % len(ROWS)]
            began = servers.world.timeline.now_s
            last[row] = self.put(servers, row, row * 150, seq)
            refused = max(refused, servers.world.timeline.now_s - began)
            seq += 1
            servers.run(0.01)
        self.assertLess(refused, 1.0)
        self.wait_until_healthy(servers)
        self.check_cells(servers, last)

    def test_request_ids(self) -> None:
        """The new tablets know the results of earlier mutations."""
        servers = self.serve()
        written = self.fill(servers)
        self.split(servers)
        for number, (row, reply) in enumerate(written.items()):
            self.assertEqual(self.put(servers, row, b"other", number), reply)
        self.check_cells(servers, written)

    def test_watches(self) -> None:
        """Clients are notified of changes in both new tablets."""
        servers = self.serve()
        self.fill(servers)
        watcher = Watcher()
        process = servers.hosts[servers.primary()].process
        assert process is not None
        tablets = servers.node(servers.primary())._router
        watched = ROWS[:10]
        process.execute(lambda: [tablets.watch(Watch(row), watcher) for row in watched])
        self.split(servers)
        self.assertEqual({self.tablet_of(servers, row) for row in watched}, {101, 102})
        watcher.notifications.clear()
        for number, row in enumerate(watched):
            reply = self.put(servers, row, b"new", 5000 + number)
            self.assertIn((row, reply.version), watcher.notifications)

    def test_mutations_are_refused(self) -> None:
        """From the split entry until the coordinators have the new tablets, mutations are refused.

        Reads continue.
        """
        servers = self.serve()
        servers.coordinator.ignores_splits = True
        self.fill(servers)
        servers.until(lambda: servers.coordinator.split_proposals > 3, 30)
        primary = servers.primary()
        self.assertIsInstance(servers.request(primary, Put(b"row1", b"d", b"")), Busy)
        self.assertIsInstance(servers.request(primary, Get(b"row1", b"c")), Value)
        servers.coordinator.ignores_splits = False
        self.split(servers)
        self.put(servers, b"row1", b"v", 9000, b"d")

    def test_without_majority(self) -> None:
        """Without a majority of the coordinators, no split begins."""
        servers = self.serve()
        servers.coordinator.has_no_majority = True
        self.fill(servers)
        servers.until(lambda: servers.coordinator.reservations_refused > 2, 60)
        self.put(servers, b"row1", b"v", 9000, b"d")
        self.assertEqual(servers.coordinator.split_proposals, 0)
        servers.coordinator.has_no_majority = False
        self.split(servers)

    def test_one_row(self) -> None:
        """A tablet with only one large row is not split."""
        servers = self.serve()
        primary = servers.primary()
        for number in range(150):
            append = Mutate(b"row", (AppendCell(b"", b"x" * 1000),))
            self.assertIsInstance(servers.request(primary, append, RequestId(b"me", number)), Ok)
        servers.run(20)
        self.assertEqual(len(servers.coordinator.tablets), 1)
        self.assertIsInstance(servers.request(primary, Put(b"row", b"d", b"")), Ok)

    def test_growing_row_is_rarely_examined(self) -> None:
        """A row grows to eight times the limit among small ones. Each attempt to split writes an entry."""
        servers = self.serve()
        self.fill(servers, ROWS[:5])
        for number in range(40):
            last = self.put(
                servers, b"row", Random(number).randbytes(20_000), 5 + number, b"%d" % number
            )
            servers.run(0.8)
        self.assertLessEqual(len(servers.coordinator.tablets), 2)
        self.assertIn(last.version - 45, range(1, 13))

    def test_split_waits_for_a_copy(self) -> None:
        servers = self.serve(transfer_bytes_per_s=200_000)
        servers.kill("s3")
        servers.hosts["s3"].wipe()
        # Large values make the copy long, and hardly count for the split.
        for number, size in enumerate([500_000] * 6 + [10_000] * 12):
            if number == 13:
                servers.hosts["s3"].start()
                servers.run(1)
            self.put(servers, ROWS[number], Random(number).randbytes(size), number)
        servers.until(lambda: len(servers.coordinator.tablets) > 1, 60)
        self.assertIn("s3", servers.coordinator.tablets[0].members)

    def test_deletion(self) -> None:
        """A server deletes a tablet only if the coordinators confirm it and no longer assign it."""
        servers = self.serve()
        coordinator = servers.coordinator
        other = next(name for name in servers.hosts if name != servers.primary())
        self.put(servers, b"row", b"v", 1)
        coordinator.dropped[other] = [TABLET]
        coordinator.assign_all()
        servers.run(1)
        self.assertTrue(servers.node(other).engine.has(TABLET))
        hidden = [tablet for tablet in coordinator.tablets if tablet.id == TABLET]
        coordinator.tablets = []
        coordinator.map_version += 1
        coordinator.assign_all()
        servers.run(1)
        self.assertFalse(servers.node(other).engine.has(TABLET))
        self.assertTrue(servers.node(servers.up()[0]).engine.has(TABLET) or hidden)


class SplitFailureTests(SplitCase):
    def _until_frozen(self, servers: Servers) -> str:
        servers.coordinator.ignores_splits = True
        primary = servers.primary()
        servers.until(lambda: servers.driver(primary).tablet.committed_split is not None, 30)
        return primary

    def test_primary_fails(self) -> None:
        """The new primary finishes the split."""
        for power in (False, True):
            servers = self.serve()
            written = self.fill(servers)
            primary = self._until_frozen(servers)
            servers.hosts[primary].kill(power=power)
            servers.coordinator.ignores_splits = False
            servers.until(lambda s=servers: len(s.coordinator.tablets) > 1, 30)  # type: ignore[misc]
            servers.hosts[primary].start()
            self.wait_until_healthy(servers)
            self.check_cells(servers, written)

    def test_all_servers_fail(self) -> None:
        """A split that was only committed continues after a restart, from the log or from a checkpoint."""
        for flushed in (False, True):
            servers = self.serve()
            written = self.fill(servers)
            self._until_frozen(servers)
            servers.run(1)
            if flushed:
                for name in servers.hosts:
                    servers.node(name).engine.checkpoint(TABLET)
                servers.run(1)
            for host in servers.hosts.values():
                host.kill(power=True)
            servers.coordinator.ignores_splits = False
            for host in servers.hosts.values():
                host.start()
            servers.until(lambda s=servers: len(s.coordinator.tablets) > 1, 30)  # type: ignore[misc]
            self.wait_until_healthy(servers)
            self.check_cells(servers, written)

    def test_member_is_absent_at_the_end(self) -> None:
        """A member that was down when the map changed splits its copy later."""
        servers = self.serve()
        written = self.fill(servers)
        primary = self._until_frozen(servers)
        servers.run(0.5)
        other = next(name for name in servers.hosts if name != primary)
        servers.hosts[other].kill(power=True)
        servers.coordinator.ignores_splits = False
        servers.until(lambda: len(servers.coordinator.tablets) > 1, 30)
        fetched = sum(servers.node(name)._context.transfers.sent_bytes for name in servers.up())
        servers.hosts[other].start()
        self.wait_until_healthy(servers)
        self.check_cells(servers, written)
        now = sum(servers.node(name)._context.transfers.sent_bytes for name in servers.up())
        self.assertEqual(now, fetched, "it copied data that it already had")

    def test_member_is_absent(self) -> None:
        """A server without the split entry copies both new tablets."""
        servers = self.serve()
        primary = servers.primary()
        other = next(name for name in servers.hosts if name != primary)
        self.put(servers, b"row1", b"v", 10_000)
        servers.hosts[other].kill(power=True)
        servers.until(lambda: other not in servers.coordinator.tablet().members)
        written = self.fill(servers)
        servers.until(lambda: len(servers.coordinator.tablets) > 1, 30)
        servers.hosts[other].start()
        self.wait_until_healthy(servers)
        servers.run(1)
        self.assertIn(TABLET, servers.node(other).replicas.drivers)
        self.drop_old_tablets(servers)
        self.check_cells(servers, written)

    def test_wiped_member(self) -> None:
        servers = self.serve()
        written = self.fill(servers)
        self.split(servers)
        other = next(n for n in servers.hosts if n != servers.coordinator.tablets[0].primary)
        servers.kill(other, wipe=True)
        servers.run(2)
        servers.hosts[other].start()
        self.wait_until_healthy(servers)
        self.drop_old_tablets(servers)
        self.check_cells(servers, written)

    def test_power_cuts(self) -> None:
        """After a power failure while a copy is split, the server has the old tablet or both new ones."""
        for operation in range(0, 40, 1 if IS_LONG else 7):
            servers = self.serve(seed=operation)
            written = self.fill(servers)
            primary = self._until_frozen(servers)
            other = next(name for name in servers.hosts if name != primary)
            servers.run(0.5)
            servers.hosts[other].disk.operations_until_power_cut = operation
            servers.coordinator.ignores_splits = False
            servers.until(lambda s=servers: len(s.coordinator.tablets) > 1, 30)  # type: ignore[misc]
            servers.run(2)
            servers.hosts[other].kill(power=True)
            servers.hosts[other].disk.operations_until_power_cut = None
            servers.hosts[other].start()
            self.wait_until_healthy(servers)
            self.drop_old_tablets(servers)
            self.check_cells(servers, written)

    def test_repeated_failures(self) -> None:
        """No data is lost if primaries fail while tablets are split."""
        servers = self.serve()
        written: dict[bytes, Ok] = {}
        seq = 0
        for round_ in range(6):
            rows = [b"r%d-%d" % (round_, n) for n in range(60)]
            for row in rows:
                written[row] = self.put(servers, row, row * 150, seq)
                seq += 1
            victim = servers.coordinator.tablets[round_ % len(servers.coordinator.tablets)].primary
            servers.hosts[victim].kill(power=True)
            servers.run(1)
            servers.hosts[victim].start()
        servers.until(lambda: len(servers.coordinator.tablets) > 2, 60)
        self.wait_until_healthy(servers)
        self.drop_old_tablets(servers)
        self.wait_until_healthy(servers)
        self.check_cells(servers, written)
