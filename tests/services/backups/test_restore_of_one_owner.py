"""The files and mail of one owner come back from a backup, and nothing else changes."""

import copy
import tarfile
from functools import partial
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.stored import unknown_fields
from penncloud.services.backups.storage.create import create_backup
from penncloud.services.backups.storage.one_owner import (
    DifferentOwner,
    not_restored,
    open_saved_cloud,
    restore_parts,
)
from penncloud.services.backups.storage.repository import Repository
from penncloud.services.base.restoration import Restoration
from penncloud.services.cloud import DECLARATIONS
from penncloud.services.files.history.trash import Trash
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.files.writing.editing import Editor
from penncloud.services.files.writing.uploads import Uploads
from penncloud.services.identity.accounts import NoSuchAccount, ProviderLink
from penncloud.services.identity.rows import DELETION_ROW, DELETIONS
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.references import mailbox_reference
from penncloud.services.mail.message.summary import summarize
from penncloud.services.migrations.files_shares import GRANT_LIMITS
from tests.harness.unknown_fields import UNKNOWN, add_unknown_fields
from tests.services.backups.case import MemorySnapshot
from tests.services.leaving_world import LARGE, LeavingWorld

RELEASES = Path(__file__).parents[2] / "compatibility/releases"


class RestoreTests(SynchronousTestCase):
    def setUp(self):
        self.world = world = LeavingWorld()
        self.wait = world.run
        self.wait(world.fill())
        self.tree, self.mailbox = (
            world.cloud.files.as_owner("leavy"),
            world.cloud.mail.mailbox("leavy"),
        )
        self.work = self.wait(self.mailbox.folder_list.create("Work/2026")).id
        self.wait(self.mailbox.editor.move("inbox", [1], self.work))
        self.repository = Repository(Path(self.mktemp()))
        self.repository.open_to_write()
        self.addCleanup(self.repository.close)
        self.label = self.wait(self.mailbox.label_list.create("工作", 3))
        self.wait(self.mailbox.editor.change_flags("sent", [1], lambda x: x | {self.label.keyword}))
        self.wait(add_unknown_fields(world.table))
        self.back_up()

    def back_up(self):
        world = self.world
        snapshot = MemorySnapshot(world.table, 3)
        self.manifest = self.wait(
            create_backup(
                snapshot,
                self.repository,
                world.environment,
                "c",
                lambda _: None,
                features=DECLARATIONS,
            )
        )

    def restore(self, owner="leavy", into_new_owner=False, **options):
        """Return the items that were restored."""
        cloud, items = self.world.cloud, []
        wanted = partial(
            Restoration, owner, "2026-01-02", lambda *x: items.append("".join(x)), **options
        )

        async def restore(saved):
            parts = {each.name: wanted() for each in cloud.features}
            done = restore_parts(cloud, saved, "admin", owner, parts, into_new_owner=into_new_owner)
            names = [name async for name in done]
            self.remarks = [text for name in names for text in parts[name].remarks]

        with open_saved_cloud(cloud, self.repository, self.manifest) as saved:
            self.wait(restore(saved))
            self.left = self.wait(not_restored(cloud, saved, owner, None))
        return sorted(items)

    async def mail(self):
        bodies = self.world.cloud.mail.bodies
        return {
            (
                status.folder.name,
                each.flags,
                each.entry.date,
                await bodies.read_all(each.entry.id, 9999),
            )
            for status in await self.mailbox.folders()
            if status.folder.is_selectable
            async for each in self.mailbox.all(status.folder.id)
        }

    async def lose_everything(self):
        deleted = await Editor(self.tree).delete([Item(ROOT, "Größe"), Item(ROOT, "note.txt")])
        await Trash(self.tree).delete_forever(deleted.trash_ids)
        await self.mailbox.editor.delete_folder(self.work)
        await self.mailbox.editor.delete("inbox", [2])
        await self.mailbox.editor.delete("sent", [1])
        await self.mailbox.label_list.remove(self.label.keyword)

    def test_files_and_folders_return_with_their_unknown_fields(self):
        self.wait(self.lose_everything())
        self.restore()
        for name in ("Größe", "note.txt"):
            self.assertEqual(unknown_fields(self.wait(self.tree.find(ROOT, name))), UNKNOWN)

    def test_lost_files_and_mail_return_to_their_places_once(self):
        world, mail = self.world, self.wait(self.mail())
        self.wait(self.lose_everything())
        self.wait(world.upload("leavy", "new.txt", b"since the backup"))
        world.clock.advance(100)
        others = {row: copy.copy(x) for row, x in world.table.rows().items() if b"/other" in row}
        self.assertEqual(len(self.restore()), 5)
        self.assertEqual(self.wait(world.read("leavy", "Größe", "large.bin")), LARGE)
        self.assertEqual(
            self.wait(world.names("leavy")), ["Größe", "new.txt", "note.txt", "theirs.txt"]
        )
        self.assertEqual(self.wait(self.mail()), mail)
        self.assertIn(self.label, self.wait(self.mailbox.labels()))
        self.assertEqual({row: world.table.rows()[row] for row in others}, others)
        self.assertEqual(self.restore(), [])

    def restore_with_damaged(self, row, column):
        """Restore from a backup that is not converted yet, and has a damaged cell."""
        self.wait(self.world.table.put(row, column.name, b"damaged"))
        self.back_up()
        self.wait(self.world.table.delete(row, column.name))
        self.wait(self.lose_everything())
        return self.restore()

    def test_damaged_data_of_others_does_not_matter(self):
        self.assertEqual(len(self.restore_with_damaged(DELETION_ROW.row(), DELETIONS["gone"])), 5)

    def test_a_failed_conversion_is_reported_and_the_rest_is_restored(self):
        items = self.restore_with_damaged(FILE_ROWS.row("leavy"), GRANT_LIMITS["item"])
        self.assertEqual(len(items), 6)
        self.assertEqual(sum("earlier release" in each for each in items), 1)

    def test_folder_below_the_trash_counts_as_deleted(self):
        mail = self.wait(self.mail())
        self.wait(self.mailbox.folder_list.rename(self.work, "Trash/2026"))
        self.assertEqual([len(self.restore()), len(self.restore())], [1, 0])
        self.assertLess(mail, self.wait(self.mail()))

    def test_what_was_moved_is_not_doubled_unless_it_is_in_the_trash(self):
        self.wait(Editor(self.tree).rename(Item(ROOT, "Größe"), "Size"))
        self.wait(self.mailbox.editor.move(self.work, [1], "archive"))
        self.assertEqual(self.restore(), [])
        self.wait(self.mailbox.editor.move("inbox", [2], "trash"))
        self.wait(Editor(self.tree).delete([Item(ROOT, "Size")]))
        self.assertEqual(self.restore(), ["Größe/large.bin", "INBOX: Only mine"])

    def test_draft_that_was_saved_again_is_not_doubled(self):
        def save(text):
            raw = b"Message-ID: <draft@b.test>\r\nSubject: Plan\r\n\r\n" + text
            writer = self.wait(self.world.cloud.mail.bodies.open())
            self.wait(writer.write(raw))
            self.wait(writer.finish([mailbox_reference("inbox", "leavy")]))
            entry = NewEntry(
                token=writer.message_id,
                id=writer.message_id,
                summary=summarize(raw, len(raw)),
                return_path="",
            )
            self.wait(self.world.cloud.mail.delivery.deliver(["leavy"], entry, "drafts"))

        save(b"first")
        self.world.clock.advance(60)
        self.back_up()
        self.wait(self.mailbox.editor.delete("drafts", [1]))
        save(b"the second version")
        self.assertEqual(self.restore(), [])
        self.wait(self.mailbox.editor.delete("drafts", [2]))
        self.assertEqual(len(self.restore()), 1)

    def test_changed_file_keeps_both_contents(self):
        world = self.world
        self.wait(Uploads(self.tree).create_file(ROOT, "note.txt", b"a NOTE", overwrite=True))
        self.assertEqual((self.restore(), self.restore()), (["note.txt"], []))
        self.assertEqual(self.wait(world.read("leavy", "note.txt")), b"a NOTE")
        self.assertEqual(
            self.wait(world.read("leavy", "note (backup of 2026-01-02).txt")), b"a note"
        )
        self.assertEqual(self.restore(replaces=True), ["note.txt"])
        self.assertEqual(self.wait(world.read("leavy", "note.txt")), b"a note")
        versions = self.wait(self.tree.versions(self.wait(self.tree.find(ROOT, "note.txt"))))
        self.assertEqual(len(versions), 2)

    def test_newer_file_in_the_trash_gets_the_name(self):
        world, uploads = self.world, Uploads(self.tree)
        folder = self.wait(self.tree.find(ROOT, "Größe"))
        old = self.wait(uploads.create_file(ROOT, "note.txt", b"newer", overwrite=True))
        self.wait(uploads.create_file(folder.id, "large.bin", b"small", overwrite=True))
        self.wait(Editor(self.tree).delete([Item(ROOT, "Größe"), Item(ROOT, "note.txt")]))
        self.assertEqual((self.restore(), self.restore()), (["Größe/large.bin", "note.txt"], []))
        for path, content in (
            (["note.txt"], b"newer"),
            (["note (backup of 2026-01-02).txt"], b"a note"),
            (["Größe", "large.bin"], b"small"),
            (["Größe", "large (backup of 2026-01-02).bin"], LARGE),
        ):
            self.assertEqual(self.wait(world.read("leavy", *path)), content)
        # Shares and links refer to the id.
        self.assertNotEqual(self.wait(self.tree.find(ROOT, "note.txt")).id, old.id)

    def test_replace_prefers_the_backup_to_the_trash(self):
        self.wait(Uploads(self.tree).create_file(ROOT, "note.txt", b"newer", overwrite=True))
        self.wait(Editor(self.tree).delete([Item(ROOT, "note.txt")]))
        self.assertEqual(self.restore(replaces=True), ["note.txt"])
        self.assertEqual(self.wait(self.world.read("leavy", "note.txt")), b"a note")
        self.assertIn("newer version is in the trash", self.remarks[0])

    def test_newer_file_that_was_deleted_elsewhere_is_only_named(self):
        self.wait(Editor(self.tree).rename(Item(ROOT, "note.txt"), "private.txt"))
        self.wait(Uploads(self.tree).create_file(ROOT, "private.txt", b"newer", overwrite=True))
        self.wait(Editor(self.tree).delete([Item(ROOT, "private.txt")]))
        self.assertEqual(self.restore(), ["note.txt"])
        self.assertEqual(self.wait(self.world.read("leavy", "note.txt")), b"a note")
        self.assertIn("“private.txt”", self.remarks[0])

    def test_new_account_needs_consent_unless_it_has_the_same_external_identity(self):
        def replace_kim(subject):
            self.wait(self.world.delete("kim"))
            self.world.clock.advance(4000)
            self.wait(self.world.cloud.deletions.release("kim", actor="admin"))
            create(subject)

        def create(subject):
            link = ProviderLink("https://id.test", subject)
            self.wait(self.world.cloud.accounts.create_without_password("kim", link))

        create("1")
        self.back_up()
        for subject in ("2", ""):
            replace_kim(subject)
            self.assertRaises(DifferentOwner, self.restore, "kim")
            self.restore("kim", into_new_owner=True)
        replace_kim("1")
        self.restore("kim")

    def test_deleted_user_who_was_renamed_is_named_by_both_names(self):
        cloud = self.world.cloud
        self.wait(cloud.accounts.create("kim", "correct horse"))
        self.wait(cloud.renaming.rename("admin", "kim", "lee"))
        self.back_up()
        self.wait(self.world.delete("kim"))
        self.wait(cloud.deletions.release("kim", actor="admin"))
        self.assertRaisesRegex(NoSuchAccount, "lee was first named kim", self.restore, "lee")
        self.wait(cloud.accounts.create("kim", "correct horse"))
        self.restore("kim", into_new_owner=True)
        self.assertIn("usernames and their mail addresses: lee", self.left)

    def test_group_is_not_the_user_of_another_cloud(self):
        self.world = LeavingWorld()
        self.wait = self.world.run
        self.wait(self.world.cloud.groups.create("leavy"))
        self.assertRaises(DifferentOwner, self.restore)

    def test_one_folder(self):
        self.wait(self.lose_everything())
        self.assertEqual(self.restore(folder=["Größe", "nothing"]), [])
        self.assertEqual(self.wait(self.world.names("leavy")), ["theirs.txt"])
        self.assertEqual(self.restore(folder=["gro\u0308sse"]), ["Größe/large.bin"])
        self.assertEqual(self.restore(folder=["work"]), ["Work/2026: For both of us"])

    def test_owner_has_to_be_in_the_backup_and_in_the_cloud(self):
        self.wait(self.world.cloud.accounts.create("later", "correct horse"))
        self.assertRaisesRegex(NoSuchAccount, "backup has no", self.restore, "later")
        self.wait(self.world.delete("leavy"))
        self.assertRaisesRegex(NoSuchAccount, "create it first", self.restore)

    def test_backups_of_releases(self):
        for release, count in (("0.1", 36), ("0.2", 36), ("0.3", 44)):
            directory = Path(self.mktemp())
            with tarfile.open(RELEASES / f"{release}.tar.xz") as archive:
                archive.extractall(directory, [each for each in archive if "backup/" in each.name])
            self.repository = Repository(directory / "backup")
            self.manifest = self.repository.latest()
            self.world = LeavingWorld()
            self.wait = self.world.run
            self.wait(self.world.cloud.accounts.create("alice", "correct horse"))
            restored = self.restore("alice", into_new_owner=True)
            self.assertIn("deleted chat messages", self.left)
            self.assertLessEqual({"INBOX: Grüße", "Sent: Lunch?", "Work/notes.txt"}, set(restored))
            again = self.restore("alice", into_new_owner=True)
            self.assertEqual((len(restored), again), (count, []))
        self.assertLessEqual({"filters", "profile", "signature"}, set(restored))
