"""The mailbox of the group info, with the members alice and bob: what arrives in it, and its end."""

from io import BytesIO
from zipfile import ZipFile

from twisted.trial.unittest import TestCase

from penncloud.services.leaving.deletions import NotConfirmed
from penncloud.services.mail.sending.outbox import MailboxesFull
from tests.services.mail.world import MailWorld


class SharedMailboxTests(TestCase):
    async def setUp(self):
        self.world = MailWorld()
        self.cloud = self.world.cloud
        await self.cloud.groups.create("info", members=["alice", "bob"])
        await self.cloud.groups.update("info", has_mailbox=True)
        await self.world.outbox.send("first", self.world.submission("info@penncloud"))

    async def inboxes(self, *owners):
        return [(await self.world.mail.mailbox(each).folder("inbox")).messages for each in owners]

    async def test_mail_arrives_once_also_by_alias_and_without_members(self):
        await self.cloud.groups.set_members("info", [])
        await self.world.mail.aliases.put("help", ["info"])
        submission = self.world.submission("help@penncloud", "Info+web@penncloud")
        await self.world.outbox.send("second", submission)
        self.assertEqual(await self.inboxes("info", "alice", "bob"), [2, 0, 0])

    async def test_mail_counts_in_the_quota_of_the_group(self):
        used = (await self.cloud.quotas.usage("info")).total
        await self.cloud.groups.update("info", quota=used)
        with self.assertRaises(MailboxesFull):
            await self.world.outbox.send("second", self.world.submission("info@penncloud"))
        self.assertEqual((await self.cloud.quotas.usage("bob")).total, 0)

    async def test_mail_outlives_its_members_and_is_exported(self):
        await self.cloud.deletions.start("alice", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("alice")
        pieces = [piece async for piece in self.cloud.exports.zip("info", actor="admin")]
        self.assertIn(b"hello", ZipFile(BytesIO(b"".join(pieces))).read("mail/INBOX.mbox"))

    async def test_deleting_the_group_needs_a_confirmation_and_leaves_nothing(self):
        await self.cloud.groups.update("info", has_mailbox=False)
        with self.assertRaises(NotConfirmed):
            await self.cloud.deletions.delete_group("info", actor="admin")
        await self.world.mail.mailbox("alice").editor.delete("sent", [1])
        await self.cloud.deletions.start_group("info", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("info")
        self.assertEqual(self.world.rows(b"mail/info") + self.world.rows(b"message/"), [])
        self.assertEqual(
            (await self.world.mail.mailbox("bob").overview(with_groups=True)).groups, []
        )

    async def test_heir_gets_the_mail_and_the_address(self):
        await self.cloud.deletions.start_group("info", "carol", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("info")
        await self.world.outbox.send("second", self.world.submission("info@penncloud"))
        folders = await self.world.mail.mailbox("carol").folders()
        self.assertEqual(
            [each.folder.name for each in folders if each.messages], ["INBOX", "info/INBOX"]
        )
