"""What a pruning must leave alone: an unfinished backup, and the last good copies."""

from types import SimpleNamespace

from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.backups.storage import pruning
from penncloud.services.backups.storage.create import create_backup
from penncloud.services.backups.storage.files import BackupDamaged
from penncloud.services.backups.storage.pruning import last_copies, prune
from penncloud.services.cloud import DECLARATIONS
from tests.services.backups.case import Killed, MemorySnapshot, TargetTestCase


class UnfinishedBackupTests(TargetTestCase):
    def test_waste_waits_for_it_unless_the_pruning_is_thorough(self):
        def write(numbers):
            for number in numbers:
                self.put(b"row%d" % number, b"col", self.environment.entropy(10_000))

        write(range(200))
        first = self.save()
        write(each for each in range(200) if each % 5)
        self.save()
        self.repository.remove(first.name)
        self.restart()
        write(range(30))
        self.files.is_killed = lambda: self.files.written_bytes >= 250_000
        arguments = self.repository, self.environment, "c", self.messages.append
        work = create_backup(MemorySnapshot(self.table, 1), *arguments, features=DECLARATIONS)
        self.failureResultOf(Deferred.fromCoroutine(work), Killed)
        self.restart()
        self.assertEqual(prune(self.repository, lambda: self.now), 0)
        self.assertIsNotNone(self.repository.checkpoint())
        prune(self.repository, lambda: self.now, is_thorough=True)
        self.assertIsNone(self.repository.checkpoint())


class RoundTests(TargetTestCase):
    def setUp(self):
        super().setUp()
        for numbers in (range(40), range(0, 40, 2)):
            for number in numbers:
                self.put(b"row%d" % number, b"col", self.environment.entropy(10_000))
            self.latest = self.save()
        self.repository.remove(min(self.repository.names()))
        self.restart()

    def prune(self, **options):
        return prune(self.repository, lambda: self.now, is_thorough=True, **options)

    def test_it_can_stop_after_a_round_and_tells_what_it_has_freed(self):
        self.patch(pruning, "ROUND_BYTES", 1)
        self.patch(pruning, "_ROUND_PER_LAYER_BYTE", 0)
        before, parts = self.target_bytes(), []
        first = self.prune(should_stop=lambda: True)
        rest = self.prune(progress=lambda _, part: parts.append(part))
        self.assertLess(0, first)
        self.assertLess(first, rest)
        self.assertApproximates(first + rest, before - self.target_bytes(), 1000)
        self.assertEqual((parts, parts[0], parts[-1]), (sorted(parts), 0, 1))
        self.assertEqual(self.saved(self.latest.name), self.contents(self.table))

    def test_backups_keep_sharing_their_small_values_and_differ_in_the_rest(self):
        for number in range(100):
            self.put(b"small%d" % number, b"col", self.environment.entropy(2000))
        expected = {}
        for number in range(3):
            self.run_now(self.table.delete(b"small%d" % number, b"col"))
            self.put(b"busy", b"col", b"%d" % number)
            expected[self.save().name] = self.contents(self.table)
        before = self.target_bytes()
        self.prune()
        self.assertLess(self.target_bytes(), before - 150_000)
        self.assertEqual({name: self.saved(name) for name in expected}, expected)

    def test_a_rewritten_backup_with_other_cells_replaces_nothing(self):
        self.patch(pruning, "_differences", lambda *_: ())
        self.assertRaises(BackupDamaged, self.prune)
        self.assertEqual(self.saved(self.latest.name), self.contents(self.table))


def backup(lacking="", holes=0, unlisted=0, cluster="ours"):
    """Return a manifest that lacks some letters, key ranges, and things that it does not name."""
    missing = len(lacking) + holes + unlisted
    return SimpleNamespace(
        lacking=lacking, holes=[None] * holes, missing=missing, cluster=cluster, tablets=[]
    )


def kept(*manifests):
    """Return the `last_copies` among backups, which are given oldest first and named by their positions."""
    for number, each in enumerate(manifests):
        each.name = number
    repository = SimpleNamespace(
        names=lambda: range(len(manifests)), manifest=manifests.__getitem__, indexed=list
    )
    return last_copies(repository)


class LastCopyTests(SynchronousTestCase):
    def test_a_complete_backup_needs_no_other(self):
        self.assertEqual((kept(), kept(backup("a"), backup())), (set(), set()))

    def test_nothing_is_known_if_the_latest_does_not_name_what_it_lacks(self):
        self.assertIsNone(kept(backup(), backup(unlisted=1)))

    def test_the_last_backup_without_holes_stays(self):
        self.assertEqual(kept(backup(), backup(), backup(holes=1), backup(holes=1)), {1})

    def test_the_search_goes_on_past_backups_that_prove_nothing(self):
        for doubtful in (backup(unlisted=1), backup(cluster="theirs")):
            self.assertEqual(kept(backup(), backup(), doubtful, backup("a")), {1, 2})
        self.assertEqual(kept(backup("a"), backup("a")), set())

    def test_each_lacking_item_keeps_the_last_backup_that_has_it(self):
        self.assertEqual(kept(backup(), backup("a"), backup("b"), backup("ab")), {1, 2})
