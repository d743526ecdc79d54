"""Backups, restores and damage reports, for contents that several files share."""

from pathlib import Path

from penncloud.services.backups.storage.one_owner import open_saved_cloud, restore_parts
from penncloud.services.base.restoration import Restoration
from penncloud.services.damage.healing import repair
from penncloud.services.files.tree.entries import ROOT, Item
from tests.services.backups.restoring import back_up, restore
from tests.services.damage.case import PHOTO, DamageCase


class SharedContentTests(DamageCase):
    """Bob has a copy of Alice's `a.jpg`."""

    def setUp(self):
        super().setUp()
        self.photo, self.bob = self.upload("a.jpg"), self.cloud.files.home("bob")
        self.do(self.cloud.files.shares("alice").share(self.photo, "bob", can_edit=False))
        self.do(self.bob.copy(Item(ROOT, "a.jpg"), ROOT, "copy.jpg"))

    def erase(self, user, name):
        self.do(self.cloud.files.home(user).delete_forever(Item(ROOT, name)))
        self.do(self.cloud.files.purge(user, is_urgent=True))

    def read_copy(self):
        return self.do(self.world.read("bob", "copy.jpg"))

    def test_damage_names_the_files_of_all_owners_and_one_repair_heals_them(self):
        self.back_up()
        self.damage_blob(self.photo.blob)
        labels = ["alice: the file “a.jpg”", "bob: the file “copy.jpg”"]
        self.assertEqual(self.labels(), labels)
        repaired = self.do(repair(self.cloud, self.repository, "admin"))
        self.assertEqual(len(repaired), 2)
        self.assertEqual((self.read("a.jpg"), self.read_copy()), (PHOTO, PHOTO))

    def test_damaged_content_that_one_owner_has_deleted_is_still_needed(self):
        self.do(self.home.delete_forever(Item(ROOT, "a.jpg")))
        self.damage_blob(self.photo.blob)
        found = [(each.label, each.is_needed) for each in self.items()]
        self.assertEqual(found, [("bob: the file “copy.jpg”", True)])

    def test_damaged_file_is_copied_with_its_folder(self):
        folder = self.do(self.home.create_folder(ROOT, "Photos"))
        self.damage_blob(self.upload("b.jpg", folder=folder.id).blob)
        self.do(self.home.copy(Item(ROOT, "Photos"), ROOT, "Copy"))
        labels = ["alice: the file “Copy/b.jpg”", "alice: the file “Photos/b.jpg”"]
        self.assertEqual(self.labels(), labels)

    def test_one_owner_is_restored_from_a_backup_without_the_original(self):
        self.erase("alice", "a.jpg")
        manifest = self.back_up()
        self.erase("bob", "copy.jpg")
        wanted = {"files": Restoration("bob", "2023-11-14", lambda *_: None)}

        async def restore_bob(saved):
            return [x async for x in restore_parts(self.cloud, saved, "admin", "bob", wanted)]

        with open_saved_cloud(self.cloud, self.repository, manifest) as saved:
            self.do(restore_bob(saved))
        self.assertEqual(self.read_copy(), PHOTO)

    def test_contents_are_still_shared_after_a_restore_of_the_cloud(self):
        repository = back_up(self.cloud, self.do, Path(self.mktemp()))
        self.addCleanup(repository.close)
        self.erase("bob", "copy.jpg")
        self.erase("alice", "a.jpg")
        restore(self.cloud, self.do, repository)
        self.erase("alice", "a.jpg")
        self.assertEqual(self.read_copy(), PHOTO)
        self.erase("bob", "copy.jpg")
        self.assertIsNone(
            self.do(self.table.get(b"blob/%s/0" % self.photo.blob.id.encode(), b"data"))
        )
