"""The restore of one owner replaces what is there, but unreadable."""

from penncloud.services.backups.storage.one_owner import open_saved_cloud, restore_parts
from penncloud.services.base.restoration import Restoration
from penncloud.services.files.tree.entries import ROOT
from tests.services.backups.restoring import restore
from tests.services.damage.case import LONG_TEXT, PHOTO, DamageCase


class RestoreTests(DamageCase):
    def restore(self, part, manifest, owner="alice", **options):
        """Return how many items were restored, were present, and have failed."""
        wanted = Restoration(owner, "2023-11-14", lambda *_: None, **options)

        async def restore(saved):
            return [
                x async for x in restore_parts(self.cloud, saved, "admin", owner, {part: wanted})
            ]

        with open_saved_cloud(self.cloud, self.repository, manifest) as saved:
            self.do(restore(saved))
        return wanted.restored, wanted.present, wanted.failed

    def test_a_damaged_file_is_replaced_and_leaves_no_version(self):
        photo = self.upload("a.jpg")
        manifest = self.back_up()
        self.damage_blob(photo.blob)
        self.assertEqual(
            self.restore("files", manifest, folder=["a.jpg"], replaces=True), (1, 0, 0)
        )
        self.assertEqual(self.read("a.jpg"), PHOTO)
        self.assertEqual(self.labels(), [])
        self.assertEqual(
            self.restore("files", manifest, folder=["a.jpg"], replaces=True), (0, 1, 0)
        )

    def test_a_damaged_file_that_has_changed_is_replaced_only_on_request(self):
        photo = self.upload("a.jpg")
        manifest = self.back_up()
        self.damage_blob(self.upload("a.jpg", PHOTO[::-1], replace=photo.version).blob)
        self.restore("files", manifest, folder=["a.jpg"])
        self.assertEqual(self.read("a (backup of 2023-11-14).jpg"), PHOTO)
        self.assertEqual(self.labels(), ["alice: the file “a.jpg”"])
        self.restore("files", manifest, folder=["a.jpg"], replaces=True)
        self.assertEqual(self.read("a.jpg"), PHOTO)
        self.assertEqual(self.labels(), [])

    def test_a_backup_without_the_content_is_a_failure(self):
        photo = self.upload("a.jpg")
        self.do(self.table.delete(f"blob/{photo.blob.id}/1".encode(), b"data"))
        manifest = self.back_up(allow_missing=True)
        self.assertEqual(
            self.restore("files", manifest, folder=["a.jpg"], replaces=True), (0, 0, 1)
        )
        self.assertEqual(self.do(self.tree.find(ROOT, "a.jpg")).blob, photo.blob)

    def test_a_damaged_message_is_replaced_in_its_present_folder(self):
        body_id = self.send("Long")
        self.send("Intact")
        manifest = self.back_up()
        editor = self.cloud.mail.mailbox("bob").editor
        self.do(editor.change_flags("inbox", [1], lambda flags: flags | {"\\Flagged"}))
        self.do(editor.move("inbox", [1], "archive"))
        self.damage_body(body_id)
        self.assertEqual(self.restore("mail", manifest, "bob", folder=["INBOX"]), (1, 1, 0))
        [message] = self.messages("bob", "archive")
        self.assertTrue(message.is_starred)
        content = self.do(self.cloud.mail.bodies.read_all(message.entry.id, message.entry.size))
        self.assertIn(LONG_TEXT.encode(), content.replace(b"\r", b""))

    def test_a_contact_that_the_backup_lacks_is_not_listed_after_a_restore_of_the_cloud(self):
        cell = self.add_contact("Ada Lovelace")
        self.add_contact("Grace Hopper")
        self.table.damage(*cell)
        self.back_up()
        restore(self.cloud, self.do, self.repository)
        book = self.do(self.cloud.address_books.open("alice", "default"))
        self.assertEqual([x.label for x in self.do(book.first_summaries(9))], ["Grace Hopper"])
        self.assertEqual(len(self.do(book.changes("", 9)).entries), 1)
        self.assertEqual(book.collection.count, 1)

    def add_friends(self):
        """Add two contacts to a category, and return the cell of the first, who has another one too."""
        cell = self.add_contact("Ada Lovelace", groups=("Friends", "Poets"))
        self.add_contact("Grace Hopper", groups=("Friends",))
        return cell

    def categories(self):
        return dict(
            self.do(self.cloud.address_books.open("alice", "default")).categories().values()
        )

    def test_a_contact_that_the_backup_lacks_leaves_its_categories(self):
        self.table.damage(*self.add_friends())
        self.back_up()
        restore(self.cloud, self.do, self.repository)
        self.assertEqual(self.categories(), {"Friends": 1})

    def test_a_contact_that_an_administrator_deletes_leaves_its_categories(self):
        self.table.damage(*self.add_friends())
        [item] = self.items()
        self.do(item.remove())
        self.assertEqual(self.categories(), {"Friends": 1})

    def test_a_restored_contact_counts_once_in_its_categories(self):
        cell = self.add_friends()
        manifest = self.back_up()
        self.table.damage(*cell)
        self.restore("contacts", manifest, replaces=True)
        self.assertEqual(self.categories(), {"Friends": 2, "Poets": 1})

    def test_a_damaged_contact_is_replaced(self):
        cell = self.add_contact("Ada Lovelace")
        self.add_contact("Grace Hopper")
        manifest = self.back_up()
        used = self.do(self.cloud.quotas.usage("alice"))
        self.table.damage(*cell)
        self.assertEqual(self.restore("contacts", manifest, replaces=True), (1, 1, 0))
        self.assertIn(b"Ada Lovelace", self.do(self.table.get(*cell)).value)
        self.assertEqual(self.do(self.cloud.quotas.usage("alice")), used)
