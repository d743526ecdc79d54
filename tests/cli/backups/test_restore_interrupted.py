"""Restores continue after an interruption, and go on past damaged values."""

import errno
import io
import shutil
from contextlib import redirect_stderr, redirect_stdout

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._progress import Progress
from penncloud.cli.backups._restore_check import BackupCheck
from penncloud.services.backups.storage.contents import ContentsMissing
from penncloud.services.backups.storage.layers import LayerReader
from penncloud.services.backups.storage.repository import Repository
from penncloud.services.backups.storage.restore import restore_backup
from penncloud.services.files.history.trash import Trash
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.files.writing.editing import Editor
from penncloud.store.table import Unavailable
from tests.cli.exporting.case import MB, ExportCase, tree_of
from tests.harness.memory_connector import MemoryConnector
from tests.harness.memory_table import MemoryTable
from tests.services.backups.case import BackupTestCase


class PhotosCase(ExportCase):
    def add_photos(self, count, size):
        self.photos = {f"{x}.jpg": self.upload(f"{x}.jpg", size) for x in range(count)}
        return self.back_up()

    def assert_has_photos(self, found):
        self.assertEqual([name for name, x in self.photos.items() if found.get(name) != x], [])


class NewCloudTests(PhotosCase):
    def check(self, code=0, server=""):
        self.output = self.directory / f"output-{server}"
        self.extract(code, "--user=leavy", source=self.data / server)
        self.assert_has_photos(tree_of(self.output / "leavy/files/home"))

    def test_unplugged_target_repeats_little_and_damage_before_it_is_named(self):
        self.add_photos(128, MB // 2)
        first_pack = min(self.backups.glob("packs/*Z.pack"))
        name = next(
            x for x, photo in self.photos.items() if photo in first_pack.read_bytes()[: 2 * MB]
        )
        self.damage(self.backups, self.photos.pop(name)[:100])
        first = self.count_reads(limit=40 * MB)
        self.assertIn("run the same command again", self.restore_offline(3, "--single"))
        self.patched.restore()
        second = self.count_reads()
        output = self.restore_offline(1, "--single", "--close-access")
        self.assertIn(f"contents: 1\n  leavy: file '{name}'", output)
        self.assertIn("account (", output)  # The access cells of all tablets were found.
        self.assertLess(sum(second), (24 + 8) * MB)  # the rest, and a tablet
        self.assertGreater(sum(first + second), 64 * MB)
        self.check(1)

    def test_a_record_that_was_damaged_in_the_cloud_is_named(self):
        self.world.run(self.world.table.put(b"row", b"col", b"value"))
        self.world.table.damage(b"row", b"col")
        self.add_photos(1, 9000)
        self.assertIn("the column “col” of the row “row”", self.restore_offline(1, "--single"))
        self.check()

    def test_allow_missing_gives_the_exit_code_0(self):
        self.add_photos(2, 9000)
        self.damage(self.backups, self.photos.pop("0.jpg")[:100])
        self.assertIn("'0.jpg'", self.restore_offline(0, "--single", "--allow-missing"))
        self.check(1)

    def test_copies_for_the_servers_continue_without_the_backup_being_read(self):
        self.add_photos(2, 90_000)
        copies, copy = [], shutil.copy

        def fail_once(source, target):
            copies.append(copy(source, target))
            if len(copies) == 3:
                target.write_bytes(b"cut")
                raise OSError(errno.ENOSPC, "No space left on device", str(target))

        self.patch(shutil, "copy", fail_once)
        self.restore_offline(1, "--no-single")
        reads = self.count_reads()
        self.restore_offline(0, "--no-single")
        self.assertEqual(sum(reads), 0)
        for number in "123":
            self.check(server=f"storage-{number}")


class OneOwnerTests(PhotosCase):
    def restore(self, code, *options):
        self.connector = MemoryConnector(self.world.cloud, finish=self.world.run)
        words = "restore", self.backups, "--user=leavy", "--coordinators=127.0.0.1:1"
        return self.command(code, *words, *options)

    def lose_photos(self):
        tree = self.world.cloud.files.as_owner("leavy")
        deleted = self.world.run(Editor(tree).delete([Item(ROOT, x) for x in self.photos]))
        self.world.run(Trash(tree).delete_forever(deleted.trash_ids))

    def check(self):
        self.assert_has_photos(
            {x: self.world.run(self.world.read("leavy", x)) for x in self.photos}
        )

    def test_restored_files_are_not_downloaded_again(self):
        self.add_photos(40, 100_000)
        self.lose_photos()
        first = self.count_reads(limit=2_500_000)
        self.restore(3)
        self.patched.restore()
        second = self.count_reads()
        self.assertIn("files: 15 restored", self.restore(0))
        self.assertLess(sum(first + second), 4_200_000)
        self.check()

    def test_other_content_with_the_same_size_is_still_noticed(self):
        self.add_photos(1, MB + 5000)
        self.lose_photos()
        self.world.run(self.world.upload("leavy", "0.jpg", self.photos["0.jpg"][:-1] + b"!"))
        self.assertIn("files: 1 restored", self.restore(0, "--replace"))
        self.check()

    def test_one_file_needs_only_its_part_of_the_backup(self):
        for number in range(3000):
            self.world.run(
                self.world.table.put(b"other/%d" % (number // 1000), b"%d" % number, bytes(4000))
            )
        self.add_photos(2, 9000)
        self.lose_photos()
        self.damage(self.backups, self.photos.pop("0.jpg")[:100])
        blocks, cells = set(), LayerReader.cells
        self.patch(
            LayerReader, "cells", lambda *x: blocks.add((x[1].name, x[2].offset)) or cells(*x)
        )
        self.assertIn("Not restored: 0.jpg", self.restore(1))
        self.assertLess(len(blocks), 15)  # of about 190
        self.check()


class RunningCloudTests(PhotosCase):
    def setUp(self):
        super().setUp()
        self.manifest = self.add_photos(40, MB // 2)
        self.table, self.messages, self.now = MemoryTable(), [], 1.0

    def restore(self, *, allow_missing=False):
        """Take the steps of the command on a table in memory."""
        repository, environment = Repository(self.backups), self.world.environment
        check = BackupCheck(repository, self.manifest, Progress(), environment, self.table)
        with redirect_stdout(io.StringIO()):
            checked = self.world.run(check.run(allow_missing=allow_missing))
        self.world.run(check.save(checked.progress))
        target = BackupTestCase.target(self, self.table)
        self.world.run(
            restore_backup(repository, self.manifest, target, replace=True, lost=checked.lost)
        )

    def test_check_and_writes_continue_and_what_was_changed_meanwhile_is_undone(self):
        total = 0
        for limit in (12 * MB, 22 * MB):  # in the check, and in the writes
            reads = self.count_reads(limit)
            self.assertRaises(Unavailable, self.restore)
            self.patched.restore()
            total += sum(reads)
        row, cells = next(x for x in self.table.rows().items() if x[0].startswith(b"user/"))
        col, (_, value) = cells.peekitem()
        self.world.run(self.table.put(row, col, bytes(len(value))))
        self.world.run(self.table.put(b"stray", b"cell", b""))
        reads = self.count_reads()
        self.restore()  # It compares the result with the digest.
        self.assertLess(total + sum(reads), 2 * 20 * MB + 2 * 3 * MB)
        self.assertIsNone(self.world.run(self.table.get(b"stray", b"cell")))

    def test_damage_needs_an_option_also_after_an_interrupted_check(self):
        pack = min(self.backups.glob("packs/*Z.pack")).read_bytes()[: 2 * MB]
        name = next(x for x, photo in self.photos.items() if photo in pack)
        self.damage(self.backups, self.photos[name][:100])
        self.count_reads(12 * MB)
        self.assertRaises(Unavailable, self.restore)
        self.patched.restore()
        self.assertIn(name, str(self.assertRaises(ContentsMissing, self.restore)))
        self.restore(allow_missing=True)
        chunks = {x[b"data"][1] for row, x in self.table.rows().items() if row.startswith(b"blob/")}
        self.assertEqual([x for x, photo in self.photos.items() if photo not in chunks], [name])


class EstimateTests(SynchronousTestCase):
    def test_resumed_work_does_not_count_as_speed(self):
        now = 0.0
        with redirect_stdout(io.StringIO()), redirect_stderr(io.StringIO()) as errors:
            progress = Progress(logs=True, clock=lambda: now)
            progress.show("Restoring", 0.0)
            for now in range(1, 181):
                progress.show("Restoring", 0.5 + now / 10_000)
        self.assertEqual(errors.getvalue().splitlines()[-1], "52% Restoring, about 1 h 21 min left")
