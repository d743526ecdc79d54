"""Files keep the fields of a later release."""

from penncloud.platform.stored import unknown_fields
from penncloud.services.files.tree.entries import ROOT, Item
from tests.harness.unknown_fields import UNKNOWN, add_unknown_fields
from tests.services.files.case import SharingCase


class UnknownFieldsTests(SharingCase):
    def setUp(self):
        super().setUp()
        self.share(self.photos, can_edit=True)
        self.run_now(add_unknown_fields(self.world.table))

    def check_kept(self, *path, home=None):
        entry = self.run_now((home or self.home).lookup(path))
        self.assertEqual(unknown_fields(entry), UNKNOWN)
        return entry

    def test_new_content_keeps_those_of_the_file_and_its_version_those_of_the_blob(self):
        self.upload(self.home, self.summer.id, "sea.jpg", b"new", overwrite=True)
        file = self.check_kept("photos", "summer", "sea.jpg")
        self.assertEqual(unknown_fields(file.blob), {})
        [version] = self.run_now(self.home.versions(file))
        self.run_now(self.home.restore_version(Item(file.folder, file.name), version.number))
        file = self.check_kept("photos", "summer", "sea.jpg")
        self.assertEqual(unknown_fields(file.blob), UNKNOWN)

    def test_copy_to_another_owner(self):
        self.run_now(self.bob.copy(Item(self.seen_by_bob("photos").id, "summer"), ROOT))
        self.check_kept("summer", home=self.bob)
        self.check_kept("summer", "sea.jpg", home=self.bob)

    def test_move_and_trash(self):
        self.run_now(self.home.rename(Item(self.summer.id, "sea.jpg"), "a.jpg", ROOT))
        [trash_id] = self.run_now(self.home.delete([Item(ROOT, "a.jpg")])).trash_ids
        self.run_now(self.home.restore(trash_id))
        self.check_kept("a.jpg")

    def test_save_through_temporary_names(self):
        folder = self.summer.id
        self.upload(self.home, folder, "~WRD0001.tmp", b"new")
        self.run_now(self.home.rename(Item(folder, "sea.jpg"), "~WRL0002.tmp"))
        self.run_now(self.home.rename(Item(folder, "~WRD0001.tmp"), "sea.jpg"))
        self.check_kept("photos", "summer", "sea.jpg")
