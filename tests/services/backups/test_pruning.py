"""A target shrinks to what its backups need, and an interrupted pruning loses nothing."""

import contextlib
import random
import shutil
from itertools import count

from penncloud.services.backups.storage import checkpoints, pruning
from penncloud.services.backups.storage.create import create_backup
from penncloud.services.backups.storage.files import BackupDamaged, Directory
from penncloud.services.backups.storage.layers import SavedCell, read_frames
from penncloud.services.backups.storage.pruning import prune
from penncloud.services.backups.storage.reading import BackupPruned
from penncloud.services.backups.storage.repository import Repository
from penncloud.services.cloud import DECLARATIONS
from tests.cli.backups.release_backups import backup_of
from tests.services.backups.case import KEY, Killed, MemorySnapshot, TargetTestCase
from tests.services.backups.engine import Store
from tests.store.lsm.machine import delete, put


class PruningTestCase(TargetTestCase):
    def write(self, numbers, size=10_000):
        for number in numbers:
            self.put(b"row%d" % number, b"col", self.environment.entropy(size))

    def delete(self, numbers):
        for number in numbers:
            self.run_now(self.table.delete(b"row%d" % number, b"col"))
        self.put(b"busy", b"col", b"")  # A `MemorySnapshot` has the version of its newest cell.

    def prune(self, **options):
        """Return the bytes that were written."""
        self.restart()
        prune(self.repository, lambda: self.now, **options)
        return self.files.written_bytes


class PruningTests(PruningTestCase):
    def check_shrinks(self, size):
        # Smaller packs would often be wholly unneeded.
        self.patch(checkpoints, "MIN_INTERVAL_BYTES", 100_000)
        total = 2_000_000 // size
        self.write(range(total), size)
        first = self.save()
        self.delete(n for n in range(total) if n % 5)
        second = self.save()
        self.repository.remove(first.name)
        self.assertGreater(self.target_bytes(), 1_500_000)
        self.assertLess(self.prune(), 500_000)
        self.assertLess(self.target_bytes(), 1.25 * 400_000)
        self.assertEqual(self.saved(second.name), self.contents(self.table))
        self.assertEqual(self.prune(), 0)
        self.assertEqual(self.save().new_bytes, 0)

    def test_packs_shrink(self):
        self.check_shrinks(10_000)

    def test_layers_shrink(self):
        self.check_shrinks(2000)

    def test_small_deletion_is_neither_rewritten_nor_searched_for(self):
        self.write(range(200))
        self.write(range(200, 700), 2000)
        first = self.save()
        self.delete(range(0, 700, 10))
        self.save()
        self.repository.remove(first.name)
        self.assertEqual(self.prune(), 0)
        self.assertLess(self.files.read_bytes, 100_000)

    def test_only_the_emptiest_packs_are_rewritten(self):
        self.write(range(100))
        old = [self.save()]
        self.write(range(100, 200))
        old.append(self.save())
        self.delete([5, 50, *(n for n in range(100, 200) if n % 10)])
        self.save()
        self.repository.remove(*(each.name for each in old))
        self.assertLess(self.prune(), 150_000)

    def test_what_an_older_backup_needs_is_no_waste(self):
        self.write(range(100))
        self.save()
        self.delete(range(100))
        self.write(range(100, 200))
        self.save()
        self.assertEqual(self.prune(), 0)

    def test_purge_leaves_no_trace_of_deleted_data(self):
        self.write(range(100))
        large, small = self.environment.entropy(5000), self.environment.entropy(50)
        self.put(b"secret", b"large", large)
        self.put(b"secret", b"small", small)
        first = self.save()
        for col in b"large", b"small":
            self.run_now(self.table.delete(b"secret", col))
        second = self.save()
        self.repository.remove(first.name)
        self.assertLess(self.prune(is_thorough=True), 150_000)
        files = Directory(self.directory)
        for path in files.sizes("packs"):
            self.assertNotIn(large, files.read(path, 0, 10**7))
        for path in files.sizes("layers"):
            for frame in read_frames(files, path, list[SavedCell], skip=1):
                self.assertNotIn("secret", repr(frame))
        self.assertEqual(self.saved(second.name), self.contents(self.table))

    def test_damaged_value_keeps_its_pack_and_the_rest_is_pruned(self):
        self.write(range(200))
        first = self.save()
        self.delete(n for n in range(200) if n % 5)
        second = self.save()
        self.repository.remove(first.name)
        path = self.directory / "packs" / f"{second.packs[0]}.pack"
        whole = path.read_bytes()
        path.write_bytes(bytes(len(whole)))
        self.prune()
        self.assertLess(self.target_bytes(), 600_000)
        self.assertRaises(BackupDamaged, self.prune, is_thorough=True)
        path.write_bytes(whole)
        self.assertEqual(self.saved(second.name), self.contents(self.table))

    def test_reader_tells_a_pruning_from_damage(self):
        self.write(range(100))
        first = self.save()
        self.delete(range(80))
        second = self.save()
        self.repository.remove(first.name)
        for error in BackupPruned, BackupDamaged:
            reader = Repository(self.directory)
            cells = list(reader.all_cells(second.name, reader.latest().tablets))
            if error is BackupPruned:
                self.prune(is_thorough=True)
            else:
                (self.directory / "packs" / f"{reader.latest().packs[0]}.pack").unlink()
            self.assertRaises(error, reader.values, cells)

    def test_backups_of_all_earlier_releases_stay_readable(self):
        for release in "0.3", "0.5", "0.6", "0.8":
            repository = Repository(backup_of(self, release))
            repository.open_to_write()
            self.addCleanup(repository.close)
            digest = repository.latest().digest
            prune(repository, lambda: self.now, is_thorough=True)
            self.assertEqual(repository.verify(repository.latest()).hex(), digest)

    def test_any_history_of_a_real_engine_is_kept_and_continued(self):
        chance, store, expected = random.Random(4), Store(), {}
        events = [store.flush] * 4 + [store.compact, store.purge, store.restart, store.split]
        for step in range(30):
            for _ in range(15):
                name = f"r{chance.randrange(20)}", str(chance.randrange(3))
                value = chance.randbytes(chance.choice((10, 3000, 5000, 9000)))
                store.write(put(*name, value) if chance.random() < 0.6 else delete(*name))
                if chance.random() < 0.05:
                    chance.choice(events)()
            self.now += 60
            snapshot = self.run_now(store.take_snapshot(self.environment))
            arguments = snapshot, self.repository, self.environment, "c", self.messages.append
            made = store.machine.run(create_backup(*arguments, features=DECLARATIONS))
            self.run_now(snapshot.close())
            expected[made.name] = store.contents()
            if len(expected) > 3:
                removed = chance.choice(sorted(expected))
                self.repository.remove(removed)
                del expected[removed]
            self.prune(is_thorough=step % 5 == 0)
            self.assertEqual({name: self.saved(name) for name in expected}, expected)
            self.assertEqual(self.prune(), 0)
        self.assertEqual([each for each in self.messages if "everything" in each], [])


class WastefulTargetCase(PruningTestCase):
    """A target whose only backup, `kept`, needs a fifth of its 2 MB."""

    key = KEY

    def setUp(self):
        super().setUp()
        self.write(range(200))
        first = self.save()
        self.delete(n for n in range(200) if n % 5)
        self.kept = self.save()
        self.repository.remove(first.name)
        self.restart()


class ReaderTests(WastefulTargetCase):
    def setUp(self):
        super().setUp()
        self.reader = Repository(self.directory, KEY)
        self.reader.latest()

    def test_pruned_layers_are_no_damage(self):
        self.prune()
        self.assertRaises(BackupPruned, self.reader.verify, self.kept)

    def test_removed_backup_is_no_damage(self):
        cells = list(self.reader.all_cells(self.kept.name, self.kept.tablets))
        self.save(is_full=True)
        self.repository.remove(self.kept.name)
        self.assertRaises(BackupPruned, self.reader.values, cells)

    def test_lost_pack_is_damage_beside_the_files_of_a_killed_pruning(self):
        self.files.is_killed = lambda: any(self.directory.glob("layers/*p.*.cells"))
        self.assertRaises(Killed, prune, self.repository, lambda: self.now)
        (self.directory / "packs" / f"{self.kept.packs[0]}.pack").unlink()
        self.assertRaises(BackupDamaged, self.reader.verify, self.kept)


class FullTargetTests(WastefulTargetCase):
    def test_pruning_needs_room_for_little_more_than_one_pack(self):
        self.files.capacity = self.target_bytes() + 150_000
        prune(self.repository, lambda: self.now)
        self.assertLess(self.target_bytes(), 800_000)
        self.assertEqual(self.saved(self.kept.name), self.contents(self.table))

    def test_pruning_without_any_room_fails_and_leaves_nothing(self):
        self.files.capacity = before = self.target_bytes()
        self.assertRaises(OSError, prune, self.repository, lambda: self.now)
        self.assertEqual(self.target_bytes(), before)

    def test_target_that_fills_up_before_the_manifests_are_replaced_can_be_opened(self):
        self.files.is_killed = (self.directory / "backups/replacements").exists
        self.assertRaises(Killed, prune, self.repository, lambda: self.now)
        self.files.is_killed, self.files.capacity = bool, 0
        self.assertRaises(OSError, self.repository.remove_incomplete)
        self.repository.remove_incomplete()
        self.assertEqual(self.saved(self.kept.name), self.contents(self.table))


class KillTests(PruningTestCase):
    key = KEY

    def test_kill_at_each_step_loses_nothing_and_the_next_pruning_ends_the_work(self):
        self.patch(pruning, "ROUND_BYTES", 50_000)
        self.patch(pruning, "_ROUND_PER_LAYER_BYTE", 0)
        chance, expected = random.Random(7), {}
        self.write(range(60))
        self.write(range(60, 90), 500)
        first = self.save(MemorySnapshot(self.table, 1))
        self.delete(chance.sample(range(90), 70))
        for tablets in 1, 2, 2:
            self.write(chance.sample(range(90), 2))
            self.delete(chance.sample(range(90), 10))
            expected[self.save(MemorySnapshot(self.table, tablets)).name] = self.contents(
                self.table
            )
        self.repository.remove(first.name)
        original = shutil.copytree(self.directory, self.mktemp())
        self.prune()
        pruned_bytes = self.target_bytes()
        for limit in count():
            shutil.rmtree(self.directory)
            shutil.copytree(original, self.directory)
            self.restart()
            self.files.is_killed = lambda limit=limit: self.files.changes >= limit
            with contextlib.suppress(Killed):
                prune(self.repository, lambda: self.now)
                break
            # A restore reads the target as it was left.
            self.assertEqual({name: self.saved(name) for name in expected}, expected, limit)
            self.prune()
            self.assertEqual({name: self.saved(name) for name in expected}, expected, limit)
            self.assertLess(self.target_bytes(), 1.25 * pruned_bytes, limit)
        self.assertGreater(limit, 20)
