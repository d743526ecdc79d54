"""When a backup saves a checkpoint, and how long it keeps trying. Nothing is stored."""

from types import SimpleNamespace

from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.backups.storage.checkpoints import (
    MAX_OUTAGE_S,
    SNAPSHOT_S,
    Checkpoints,
    SnapshotTooOld,
    keep_trying,
)
from penncloud.services.backups.storage.files import TargetUnreachable
from penncloud.services.backups.storage.repository import Checkpoint, Manifest, Totals
from penncloud.store.client.snapshot import SnapshotLost

MIB = 1024 * 1024
BLANK = Manifest("b", 0.0, "c", [], 0, 0, "0", [], 0)


class FakeCase(SynchronousTestCase):
    """The fakes append their calls to `steps`."""

    def setUp(self):
        async def run_in_thread(function, *arguments):
            return function(*arguments)

        self.clock, self.steps = Clock(), []
        self.environment = SimpleNamespace(
            now=self.clock.seconds, reactor=self.clock, run_in_thread=run_in_thread
        )
        self.repository = SimpleNamespace(
            saved_checkpoints=0,
            save_checkpoint=self.steps.append,
            open_to_write=lambda: self.steps.append("open"),
        )
        self.writer = SimpleNamespace(
            written_bytes=0,
            finish_pack=lambda: self.steps.append("finish"),
            keep_files=lambda: self.steps.append("keep"),
        )


class SavingTests(FakeCase):
    def begin(self, resumed=None, *, is_full=False):
        parts = self.environment, self.repository, self.writer, BLANK
        return Checkpoints(*parts, resumed, is_full=is_full)

    def save(self, checkpoints):
        return Deferred.fromCoroutine(checkpoints.save(["tablet"], Totals()))

    def test_a_checkpoint_follows_its_files_and_continues_the_earlier_one(self):
        self.writer.written_bytes = 5 * MIB
        first = self.begin(is_full=True)
        first.advance(0.5)
        self.successResultOf(self.save(first))
        self.assertFalse(first.is_due())
        *before, saved = self.steps
        self.assertEqual((before, saved.manifest.tablets), (["finish", "keep"], ["tablet"]))
        self.writer.written_bytes = 1
        second = self.begin(saved)
        second.advance(0.25)
        self.assertEqual((first.is_resumed, second.is_resumed), (False, True))
        self.assertFalse(second.is_due())
        self.successResultOf(self.save(second))
        last = self.steps[-1]
        self.assertEqual((last.manifest.new_bytes, last.part), (5 * MIB + 1, 0.5))
        self.assertTrue(last.is_full)

    def test_the_interval_is_a_share_of_the_expected_total_within_limits(self):
        for written_mib, part, interval_mib in (
            (1, 0.5, 3),
            (40, 0.0, 10),
            (500, 0.5, 18),
            (100_000, 0.5, 128),
        ):
            self.writer.written_bytes = written_mib * MIB
            checkpoints = self.begin()
            checkpoints.advance(part)
            self.assertAlmostEqual(checkpoints.step_bytes / MIB, min(interval_mib / 4, 8), 3)

    def test_a_cheap_checkpoint_is_due_at_half_the_interval(self):
        checkpoints, found = self.begin(), []
        for self.writer.written_bytes in (3 * MIB // 2 - 1, 3 * MIB // 2, 3 * MIB):
            found.append((checkpoints.is_due(is_cheap=True), checkpoints.is_due()))
        self.assertEqual(found, [(False, False), (True, False), (True, True)])

    def test_the_age_of_a_snapshot_counts_from_when_the_backup_has_caught_up(self):
        checkpoints = self.begin(Checkpoint(BLANK, 0.5, is_full=False))
        for part in (0.5, 0.6):
            self.clock.advance(SNAPSHOT_S)
            checkpoints.advance(part)
            self.successResultOf(self.save(checkpoints))
        self.clock.advance(SNAPSHOT_S)
        checkpoints.advance(0.7)
        self.failureResultOf(self.save(checkpoints), SnapshotTooOld)
        self.assertEqual(self.steps[-1].part, 0.7)


class TryingTests(FakeCase):
    def start(self, *attempts):
        """Each attempt is the part that it reaches, and its error. The one after the last succeeds."""
        remaining, self.shown = iter(attempts), []

        async def attempt(show):
            part, error = next(remaining, (1.0, None))
            if part == "checkpoint":
                self.repository.saved_checkpoints += 1
                part = 0.0
            show("Saving", part)
            if error:
                raise error("fault")
            return BLANK

        def progress(_step, part):
            self.shown.append(part)

        parts = self.environment, self.repository, attempt
        return Deferred.fromCoroutine(keep_trying(*parts, self.steps.append, progress))

    def test_the_third_loss_without_getting_further_fails(self):
        stuck = (0.5, SnapshotLost)
        self.failureResultOf(self.start(stuck, stuck, stuck), SnapshotLost)
        self.failureResultOf(self.start(*[(0.0, SnapshotLost)] * 3), SnapshotLost)
        for further in (0.6, "checkpoint"):
            self.successResultOf(self.start(stuck, stuck, (further, SnapshotLost), stuck))
            result = self.start(stuck, (further, SnapshotLost), stuck, stuck)
            self.failureResultOf(result, SnapshotLost)

    def test_an_old_snapshot_is_no_loss(self):
        self.successResultOf(self.start(*[(0.0, SnapshotTooOld)] * 4))
        self.assertEqual((len(self.steps), self.shown[-1]), (4, 1.0))

    def test_an_outage_is_reported_once_and_the_target_is_locked_again(self):
        def open_to_write():
            self.steps.append("open")
            if self.steps.count("open") == 1:
                raise TargetUnreachable("fault")

        self.repository.open_to_write = open_to_write
        result = self.start((0.5, TargetUnreachable), (0.5, SnapshotLost))
        self.assertNoResult(result)
        self.clock.pump([20, 20])
        self.successResultOf(result)
        self.assertEqual(
            self.steps,
            ["Waiting for the target: fault", "open", "open", "Taking a new snapshot: fault"],
        )
        self.assertEqual(self.shown, [0.5] * 4 + [1.0])

    def test_an_outage_ends_the_backup_after_an_hour(self):
        self.clock.advance(5 * MAX_OUTAGE_S)
        result = self.start(*[(0.0, TargetUnreachable)] * 3)
        self.clock.advance(MAX_OUTAGE_S / 2)
        self.assertNoResult(result)
        self.clock.advance(MAX_OUTAGE_S / 2)
        self.failureResultOf(result, TargetUnreachable)
