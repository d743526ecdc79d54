"""Quotas for files and mails."""

from __future__ import annotations

from twisted.trial.unittest import TestCase

from penncloud.platform.text.sizes import GB, parse_quota, quota_text
from penncloud.services.base.declarations import Feature
from penncloud.services.base.records import BYTES, RowKind
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.files.writing.space import Space
from penncloud.services.files.writing.uploads import Uploads
from penncloud.services.identity.accounts import Accounts
from penncloud.services.identity.quotas import (
    QuotaExceeded,
    add_to_used,
)
from penncloud.services.mail.mailbox.cells import MAILBOX_ROWS
from penncloud.services.mail.sending.outbox import MailboxesFull
from penncloud.services.migrations.files_counters import count_used
from penncloud.store.table import LimitExceeded
from tests.harness.clouds import cloud_on
from tests.harness.memory_table import SCANS, WRITES, Request
from tests.services.files.case import ROW, FilesCase
from tests.services.mail.world import MailWorld

QUOTA = 1000


class FileQuotaTests(FilesCase):
    def setUp(self) -> None:
        super().setUp()
        cloud = cloud_on(self.world.table, self.world.environment, QUOTA)
        self.quotas, self.world.files = cloud.quotas, cloud.files
        self.home = self.world.home = self.world.files.home("ann")

    def used(self) -> int:
        return self.run_now(self.quotas.usage("ann")).total

    def test_changes(self) -> None:
        """Earlier contents and deleted files count until they are deleted permanently."""
        first = self.run_now(self.world.upload(ROOT, "a", b"x" * 600))
        folder = self.run_now(self.home.create_folder(ROOT, "folder"))
        self.run_now(self.home.move([Item(ROOT, "a")], folder.id))
        self.assertEqual(self.used(), 600)
        moved = self.run_now(self.home.find(folder.id, "a"))
        assert moved is not None
        self.run_now(self.world.upload(folder.id, "a", b"x" * 400, replace=moved.version))
        self.assertEqual(self.used(), 1000)
        self.assertEqual(first.size, 600)
        self.run_now(self.home.delete([Item(folder.id, "a")]))
        self.assertEqual(self.used(), 1000)
        self.run_now(self.home.trash.empty())
        self.assertEqual(self.used(), 0)

    def test_replacement_without_space_for_a_version(self) -> None:
        """If the quota has no space for both contents, the old one stays."""
        first = self.run_now(self.world.upload(ROOT, "a", b"x" * 600))
        self.fails(self.world.upload(ROOT, "a", b"x" * 900, replace=first.version), QuotaExceeded)
        self.assertEqual(self.used(), 600)

    def test_too_large(self) -> None:
        """An upload is refused before it begins if its size is known, and otherwise as soon as possible."""
        self.run_now(self.world.upload(ROOT, "a", b"x" * 600))
        error = self.fails(self.home.upload(ROOT, "b", size_bytes=401), QuotaExceeded)
        self.assertIn("not enough space", str(error))
        self.fails(self.world.upload(ROOT, "b", b"x" * 401), QuotaExceeded)
        self.run_now(self.world.upload(ROOT, "b", b"x" * 400))
        self.fails(self.world.upload(ROOT, "empty", b""), QuotaExceeded)

    def test_concurrent_uploads(self) -> None:
        """Uploads that began when there was space cannot exceed the quota together."""
        uploads = [self.run_now(self.home.upload(ROOT, name)) for name in "ab"]
        for upload in uploads:
            self.run_now(upload.write(b"x" * 600))
        self.run_now(uploads[0].finish())
        self.fails(uploads[1].finish(), QuotaExceeded)
        self.assertEqual(self.used(), 600)

    def test_usage_changes_during_an_upload(self) -> None:
        """Another upload has used the space since the usage was read."""
        upload = self.run_now(self.home.upload(ROOT, "a"))
        self.run_now(upload.write(b"x" * 600))

        async def overtake(write: Request) -> None:
            if write.row == b"files/ann":
                overtaking.stop()
                other = cloud_on(self.world.table, self.world.environment, QUOTA)
                await other.files.home("ann").create_file(ROOT, "b", b"x" * 600)

        overtaking = self.world.table.before(WRITES, overtake)
        self.fails(upload.finish(), QuotaExceeded)
        self.assertEqual(self.run_now(self.home.lookup(["b"])).size, 600)

    def test_move_while_counting(self) -> None:
        """A file that moves while all sizes are added up is counted once."""
        self.run_now(self.world.upload(ROOT, "a", b"x" * 600))
        moves = [Item(ROOT, "a")]

        async def move(scan):
            if scan.col == b"trash/" and moves:
                await self.home.delete([moves.pop()])

        self.world.table.before(SCANS, move)
        self.run_now(count_used(self.world.files.as_owner("ann")))
        self.assertEqual(moves, [])
        self.assertEqual(self.used(), 600)

    def test_deleted_folder(self) -> None:
        """The space of a folder that was deleted permanently can be used immediately."""
        folder = self.run_now(self.home.create_folder(ROOT, "folder"))
        self.run_now(self.world.upload(folder.id, "a", b"x" * 900))
        self.run_now(self.home.delete([Item(ROOT, "folder")]))
        self.fails(self.home.upload(ROOT, "b", size_bytes=900), QuotaExceeded)
        self.run_now(self.home.trash.empty())
        upload = self.run_now(self.home.upload(ROOT, "b", size_bytes=900))
        self.run_now(upload.write(b"x" * 900))
        self.run_now(upload.finish())
        self.assertEqual(self.used(), 900)

    def test_existing_files(self) -> None:
        """A migration counts files that were stored without a counter."""
        self.run_now(self.world.upload(ROOT, "a", b"x" * 600))
        self.run_now(self.world.table.delete(ROW, b"used"))
        self.run_now(count_used(self.world.files.as_owner("ann")))
        self.assertEqual(self.used(), 600)

    def test_text(self) -> None:
        """Saving a quota as it is shown does not change it. The smallest one is not "no limit"."""
        for quota in (None, 0, 1, 999, 5 * 10**9, 1_234_567_890_123):
            self.assertEqual(parse_quota(quota_text(quota)), quota)
        self.assertEqual(parse_quota("0.0000000001"), 1)

    def test_quota_of_an_account(self) -> None:
        """The quota of an account replaces the default, and 0 is no limit."""
        accounts = Accounts(self.world.table, self.world.environment)
        self.run_now(accounts.create("ann", "a long password"))
        for quota, expected in ((10, 10), (0, 0), (None, QUOTA)):
            self.run_now(accounts.set_quota("ann", quota))
            self.assertEqual(self.run_now(self.quotas.usage("ann")).quota, expected)


class MailQuotaTests(TestCase):
    async def test_mails(self) -> None:
        """Mails count for the sender and the recipients until they delete them."""
        world = MailWorld()
        quotas = cloud_on(world.table).quotas
        await world.outbox.send("t1", world.submission("bob@penncloud"))
        inbox = world.local_delivery.mailbox("bob")
        [message] = (await inbox.page("inbox"))[0]
        size = message.entry.size
        self.assertGreater(size, 0)
        for name in ("alice", "bob"):
            self.assertEqual((await quotas.usage(name)).parts["mail"], size)
        await inbox.editor.delete("inbox", [message.uid])
        self.assertEqual((await quotas.usage("bob")).parts["mail"], 0)

    async def test_large_message(self) -> None:
        """A message that does not fit is not sent."""
        world = MailWorld(quota_gb=1000 / GB)
        large = world.submission("bob@penncloud", message=world.message("x\n" * 1000))
        with self.assertRaises(QuotaExceeded):
            await world.outbox.send("t1", large)
        self.assertEqual((await world.local_delivery.mailbox("bob").page("inbox"))[0], [])
        await world.outbox.send("t2", world.submission("bob@penncloud"))

    async def test_full(self) -> None:
        """Without space, a user neither sends nor receives messages."""
        world = MailWorld()
        await world.outbox.send("t1", world.submission("bob@penncloud"))
        world.restart(quota_gb=10 / GB)
        with self.assertRaises(QuotaExceeded):
            await world.outbox.send("t2", world.submission("carol@penncloud"))
        await world.table.delete(MAILBOX_ROWS.row("alice"), b"used")
        with self.assertRaisesRegex(MailboxesFull, "bob@penncloud"):
            await world.outbox.send("t3", world.submission("carol@penncloud", "bob@penncloud"))
        self.assertEqual((await world.local_delivery.mailbox("carol").page("inbox"))[0], [])


NOTES = RowKind("notes/{owner}", "The notes of an owner.", is_counted=True)
CONTENTS = NOTES.columns("NAME", BYTES, "a note")


class NotesFeature(Feature):
    name = "notes"
    rows = (NOTES,)


class NewFeatureTests(FilesCase):
    def setUp(self):
        super().setUp()
        self.cloud = cloud_on(self.world.table, self.world.environment, QUOTA)
        self.cloud.features.append(NotesFeature(self.world.table))

    async def write(self, owner="ann", **notes):
        size = sum(map(len, notes.values()))
        usage = await self.cloud.quotas.usage(owner)
        usage.check(size)
        puts = [CONTENTS[name].put(text) for name, text in notes.items()]
        counting = add_to_used(size, usage.maximum("notes"))
        await NOTES.open(self.world.table, owner).mutate([*puts, *counting])

    def usage(self, owner="ann"):
        return self.run_now(self.cloud.quotas.usage(owner))

    def test_written_cells_are_counted(self):
        self.run_now(self.write(a=bytes(100), b=bytes(50)))
        self.assertEqual({x: y for x, y in self.usage().parts.items() if y}, {"notes": 150})
        space = self.run_now(Space(self.cloud.files.as_owner("ann")).use())
        self.assertEqual(space.parts["notes"], 150)

    def test_features_share_the_quota(self):
        home = self.cloud.files.home("ann")
        self.run_now(home.create_file(ROOT, "a", bytes(600)))
        self.run_now(self.write(a=bytes(300)))
        error = self.fails(self.write(b=bytes(101)), QuotaExceeded)
        self.assertRegex(str(error), r"files with versions and trash 600 \w+, notes 300")
        self.assertIn(
            "notes 300", str(self.fails(home.create_file(ROOT, "b", bytes(101)), QuotaExceeded))
        )
        self.assertIsNone(self.run_now(self.world.table.get(NOTES.row("ann"), b"b")))

    def test_space_is_taken_after_the_usage_was_read(self):
        def overtake(_):
            overtaking.stop()
            self.run_now(self.write(a=bytes(600)))

        overtaking = self.world.table.before(WRITES, overtake)
        self.fails(self.write(b=bytes(600)), LimitExceeded)

    def test_group_has_a_quota_of_its_own(self):
        self.run_now(self.cloud.groups.create("lab"))
        self.assertEqual(self.usage("lab").quota, QUOTA)
        self.run_now(self.cloud.groups.update("lab", quota=10))
        self.run_now(self.cloud.groups.set_members("lab", []))
        self.fails(self.write("lab", a=bytes(11)), QuotaExceeded)
        self.fails(
            Uploads(self.cloud.files.as_owner("lab")).create_file(ROOT, "a", bytes(11)),
            QuotaExceeded,
        )
