"""A backup saves the rest of a cloud with damaged values, and the last good copy is kept."""

from penncloud.services.backups.storage.contents import verify_backup
from penncloud.services.backups.storage.pruning import last_copies
from penncloud.services.cloud import DECLARATIONS
from tests.services.backups.case import MailAndFiles, MemorySnapshot, TargetTestCase


class DamageTests(TargetTestCase):
    def setUp(self):
        super().setUp()
        self.cloud = MailAndFiles()
        self.table = self.cloud.table
        self.photo = self.upload("photo")
        self.upload("other")

    def upload(self, name):
        """Return the cell with the content of a new file."""
        entry = self.run_now(self.cloud.upload(name, self.environment.entropy(9000)))
        return f"blob/{entry.blob.id}/0".encode(), b"data"

    def lacking(self, manifest):
        gaps = verify_backup(self.repository, manifest, DECLARATIONS)
        return sorted(gap.needed_by for gap in gaps.values())

    def test_the_rest_is_saved_and_the_file_is_named(self):
        expected = self.contents(self.table)
        del expected[self.photo]
        self.table.damage(*self.photo)
        for _ in range(2):
            made = self.save()
            self.assertEqual((made.missing, self.saved(made.name)), (1, expected))
            self.assertIn("alice: file 'photo'", self.messages[-1])
            self.assertEqual(len(self.lacking(made)), 1)

    def test_value_that_is_repaired_with_its_version_is_saved_next_time(self):
        self.table.damage(*self.photo)
        self.save()
        self.table.repair(*self.photo)
        made = self.save()
        self.assertEqual((made.missing, self.saved(made.name)), (0, self.contents(self.table)))

    def test_good_copy_is_passed_on_also_to_a_full_backup(self):
        self.save()
        self.table.damage(*self.photo)
        for is_full in False, True:
            made = self.save(MemorySnapshot(self.table, 2), is_full=is_full)
            self.repository.remove(*self.repository.names()[:-1])
            self.assertEqual((made.missing, self.saved(made.name)), (0, self.contents(self.table)))

    def test_chunk_that_nothing_refers_to_is_not_missed(self):
        self.put(b"blob/" + b"0" * 32 + b"/0", b"data", b"x" * 9000)
        self.table.damage(b"blob/" + b"0" * 32 + b"/0", b"data")
        self.assertEqual(self.save().missing, 0)

    def test_other_cell_is_listed_and_its_older_value_is_not_passed_off(self):
        self.put(b"row", b"col", b"old")
        first = self.save()
        self.put(b"row", b"col", b"new")
        self.table.damage(b"row", b"col")
        made = self.save()
        self.assertNotIn((b"row", b"col"), self.saved(made.name))
        self.assertEqual(self.lacking(made), ["the column “col” of the row “row”"])
        self.assertEqual(last_copies(self.repository), {first.name})

    def test_last_backup_before_each_loss_is_kept_until_the_loss_is_gone(self):
        later = self.upload("later")
        names = [self.save().name for _ in range(2)]
        for cell in self.photo, later:
            self.run_now(self.table.delete(*cell))
            self.put(b"busy", b"col", b"")
            names += [self.save(allow_missing=True).name for _ in range(2)]
        self.assertEqual(last_copies(self.repository), {names[1], names[3]})
        self.put(*self.photo, bytes(9000))
        self.save(allow_missing=True)
        self.assertEqual(last_copies(self.repository), {names[3]})
