"""An interrupted backup continues, and its result is one snapshot."""

import contextlib
import random
from itertools import pairwise

from twisted.internet.defer import Deferred

from penncloud.services.backups.storage import checkpoints
from penncloud.services.backups.storage.checkpoints import MAX_OUTAGE_S, SNAPSHOT_S, keep_trying
from penncloud.services.backups.storage.create import create_backup
from penncloud.services.backups.storage.files import TargetUnreachable, Traffic
from penncloud.services.backups.storage.repository import no_progress
from penncloud.services.backups.storage.watch import PlanChanged
from penncloud.services.cloud import DECLARATIONS
from penncloud.store.client.snapshot import SnapshotLost
from tests.services.backups.case import KEY, Killed, MemorySnapshot, TargetTestCase
from tests.services.backups.engine import Store
from tests.store.lsm.machine import delete, put

TOTAL_BYTES = 2_000_000


class ResumingTestCase(TargetTestCase):
    def write(self, size, total=TOTAL_BYTES):
        for number in range(total // size):
            self.put(b"row%d" % number, b"col", self.environment.entropy(size))

    async def back_up(self, snapshot, cluster="c", **options):
        self.now += 1
        arguments = snapshot, self.repository, self.environment, cluster, self.messages.append
        return await create_backup(*arguments, features=DECLARATIONS, **options)

    def kill_after(self, size, tablets=1, **options):
        """Return the bytes that were sent."""
        self.files.is_killed = lambda: self.files.written_bytes >= size
        work = self.back_up(MemorySnapshot(self.table, tablets), **options)
        self.failureResultOf(Deferred.fromCoroutine(work), Killed)
        sent = self.files.written_bytes
        self.restart()
        return sent

    def finish(self, tablets=1, **options):
        """Complete the backup, check it, and return the bytes that were sent."""
        made = self.run_now(self.back_up(MemorySnapshot(self.table, tablets), **options))
        self.assertEqual(self.saved(made.name), self.contents(self.table))
        return self.files.written_bytes


class KillTests(ResumingTestCase):
    def test_at_most_5_percent_are_sent_twice(self):
        # Photos are in packs, and small messages in layers.
        for size, tablets, part in (
            (10_000, 1, 0.6),
            (10_000, 8, 0.9),
            (2000, 1, 0.6),
            (2000, 3, 0.3),
        ):
            self.repository.remove(*self.repository.names())
            self.table.__init__()
            self.write(size)
            once = self.finish(tablets)
            self.assertLess(once, 1.1 * TOTAL_BYTES)
            self.repository.remove(*self.repository.names())
            self.restart()
            sent = self.kill_after(part * once, tablets)
            self.assertEqual(self.repository.names(), [])
            self.assertLess(sent + self.finish(tablets), 1.05 * once, (size, tablets))
            self.restart()

    def test_any_two_interruptions_lose_at_most_5_percent(self):
        self.write(10_000)
        saved, save = [0], self.repository.save_checkpoint

        def note(checkpoint):
            saved.append(checkpoint.manifest.new_bytes)
            save(checkpoint)

        self.repository.save_checkpoint = note
        self.finish()
        gaps = sorted(b - a for a, b in pairwise(saved))
        self.assertLess(sum(gaps[-2:]), 0.052 * TOTAL_BYTES)

    def test_result_has_the_changes_and_splits_between_the_attempts(self):
        self.write(10_000)
        self.kill_after(1_500_000)
        for number in range(0, 200, 10):
            self.run_now(self.table.delete(b"row%d" % number, b"col"))
            self.put(b"row%d" % (number + 1), b"col", self.environment.entropy(10_000))
        self.assertLess(self.finish(tablets=2), 900_000)
        self.assertFalse((self.directory / "backups/checkpoint").exists())

    def test_removing_the_previous_backup_keeps_what_the_unfinished_one_needs(self):
        self.write(10_000, 500_000)
        self.finish()
        self.restart()
        for number in range(100):
            self.put(b"new%d" % number, b"col", self.environment.entropy(10_000))
        self.kill_after(800_000)
        self.repository.remove(*self.repository.names())
        self.assertLess(self.finish(), 450_000)

    def test_other_cloud_or_full_backup_does_not_continue(self):
        self.write(10_000, 500_000)
        for options in {"cluster": "other"}, {"is_full": True}:
            self.kill_after(400_000)
            self.assertGreater(self.finish(**options), 500_000)
            self.repository.remove(*self.repository.names())
            self.assertEqual(list(self.directory.glob("*/*")), [])
            self.restart()

    def test_full_backup_continues_a_full_one(self):
        self.write(10_000, 500_000)
        self.kill_after(400_000, is_full=True)
        self.assertLess(self.finish(is_full=True), 250_000)


class EncryptedKillTests(ResumingTestCase):
    key = KEY

    def test_damaged_progress_is_not_used(self):
        self.write(10_000, 500_000)
        for pattern in "backups/checkpoint", "packs/*", "layers/*":
            self.kill_after(400_000)
            min(self.directory.glob(pattern)).write_bytes(b"damaged")
            self.restart()
            self.finish()
            self.repository.remove(*self.repository.names())
            self.restart()

    def test_any_history_of_a_real_engine_with_kills_is_saved(self):
        chance, store, completed = random.Random(2), Store(), 0
        self.patch(checkpoints, "MIN_INTERVAL_BYTES", 10_000)
        events = [store.flush] * 4 + [store.compact, store.restart, store.split]
        for _ in range(40):
            for _ in range(12):
                name = f"r{chance.randrange(30)}", str(chance.randrange(3))
                value = chance.randbytes(chance.choice((10, 3000, 5000, 9000)))
                store.write(put(*name, value) if chance.random() < 0.8 else delete(*name))
                if chance.random() < 0.05:
                    chance.choice(events)()
            limit = chance.randrange(25)
            self.files.is_killed = lambda limit=limit: self.files.changes >= limit
            snapshot = self.run_now(store.take_snapshot(self.environment))
            with contextlib.suppress(Killed):
                made = store.machine.run(self.back_up(snapshot))
                self.assertEqual(self.saved(made.name), store.contents())
                completed += 1
            self.run_now(snapshot.close())
            self.restart()
        resumed = [each for each in self.messages if each.startswith("Continuing")]
        self.assertGreater(min(completed, len(resumed)), 5)
        self.assertEqual([each for each in self.messages if "everything" in each], [])


class RetryTests(ResumingTestCase):
    def start(self, fault=lambda: None, progress=no_progress):
        """Start a backup. `fault` is called at each report of progress."""
        self.snapshot_times = []

        async def attempt(show):
            def show_or_fail(step, part):
                show(step, part)
                fault()

            self.snapshot_times.append(self.now)
            return await self.back_up(MemorySnapshot(self.table, 2), progress=show_or_fail)

        self.repository.open_to_write = lambda: None  # A directory keeps its lock.
        arguments = self.environment, self.repository, attempt, self.messages.append, progress
        return Deferred.fromCoroutine(keep_trying(*arguments))

    def wait(self, seconds):
        for _ in range(seconds // 20):
            self.now += 20
            self.environment.reactor.advance(20)

    def test_backup_that_takes_days_uses_each_snapshot_for_hours(self):
        self.write(10_000)
        began = self.now

        def pass_time():
            self.now = max(self.now, began + self.files.written_bytes / TOTAL_BYTES * 2 * 86400)
            self.put(b"busy", b"col", b"%d" % self.now)

        self.successResultOf(self.start(pass_time))
        times = [*self.snapshot_times, self.now]
        self.assertLess(max(b - a for a, b in pairwise(times)), 3 * SNAPSHOT_S)
        self.assertLess(self.files.written_bytes, 1.1 * TOTAL_BYTES)

    def test_snapshots_may_be_lost_often_while_the_backup_gets_further(self):
        self.write(10_000)

        def restart_server():
            if self.files.written_bytes > len(self.snapshot_times) * 200_000:
                raise SnapshotLost("restarted")

        made = self.successResultOf(self.start(restart_server))
        self.assertGreater(len(self.snapshot_times), 8)
        self.assertEqual(self.saved(made.name), self.contents(self.table))

    def test_snapshot_that_is_always_lost_fails_the_backup(self):
        self.write(10_000, 100_000)

        def restart_server():
            raise SnapshotLost("restarted")

        self.failureResultOf(self.start(restart_server), SnapshotLost)

    def test_backup_waits_an_hour_for_its_target(self):
        self.write(10_000, 500_000)
        for outage_s in MAX_OUTAGE_S + 100, MAX_OUTAGE_S - 100:

            def fail(end=self.now + outage_s):
                if self.now < end:
                    raise TargetUnreachable("no route")

            result = self.start(fail)
            self.wait(outage_s + 40)
            if outage_s > MAX_OUTAGE_S:
                self.failureResultOf(result, TargetUnreachable)
        self.assertEqual(self.saved(self.successResultOf(result).name), self.contents(self.table))

    def test_short_outages_and_restarts_do_not_end_a_backup_that_is_catching_up(self):
        for error in TargetUnreachable, SnapshotLost:
            self.write(10_000, 500_000)
            self.kill_after(450_000)
            self.write(10_000, 1_000_000)

            def fail(error=error):
                if self.files.written_bytes > len(self.snapshot_times) * 150_000:
                    self.now += 2 * MAX_OUTAGE_S  # The upload has taken so long.
                    raise error("interrupted")

            result = self.start(fail)
            self.wait(400)
            self.assertEqual(
                self.saved(self.successResultOf(result).name), self.contents(self.table)
            )
            self.restart()

    def test_change_of_the_plan_ends_the_wait_for_the_target(self):
        self.write(10_000, 100_000)
        began = self.now

        def fail():
            self.repository.open_to_write = fail
            raise TargetUnreachable("no route")

        def progress(step, part):
            if self.now > began + 30:
                raise PlanChanged

        result = self.start(fail, progress)
        self.wait(100)
        self.failureResultOf(result, PlanChanged)

    def test_uploads_keep_their_limit_also_after_a_pause(self):
        def sleep(seconds):
            self.now += seconds

        traffic = Traffic(8, lambda: self.now, sleep)
        self.now += 3600
        began = self.now
        for _ in range(100):
            traffic.send(bytes(100_000))
        self.assertApproximates(self.now - began, 10, 0.2)
