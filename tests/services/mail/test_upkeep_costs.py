"""Work that follows each change of a mailbox, or precedes each message, does not grow with the cloud."""

from twisted.trial.unittest import TestCase

from penncloud.services.base.purging import PURGE
from penncloud.services.mail.mailbox.cells import FLAGGED
from penncloud.services.mail.maintenance.cleanup import request_purge
from tests.harness.memory_table import SCANS
from tests.services.mail.world import MailWorld


class CostTests(TestCase):
    def setUp(self):
        self.world = MailWorld()

    def scanned_cells(self):
        cells = []
        self.world.table.after(SCANS, lambda _, page: cells.extend(page.cells))
        return cells

    async def test_a_deletion_that_waits_for_its_purge_is_found_among_few_changes(self):
        cloud, mailbox = self.world.cloud, self.world.mail.mailbox("bob")
        for token in "ab":
            await self.world.outbox.send(token, self.world.submission("bob@penncloud"))

        async def change_often():
            for _ in range(120):
                await mailbox.editor.change_flags("inbox", [1], lambda old: old ^ {FLAGGED})

        await change_often()
        await mailbox.editor.delete("inbox", [2])
        await change_often()
        await request_purge(cloud, mailbox)
        await cloud.jobs.cancel(PURGE, "mail/bob")
        cells = self.scanned_cells()
        await request_purge(cloud, mailbox)
        self.assertIsNotNone(await cloud.jobs.find(PURGE, "mail/bob"))
        self.assertEqual(len(cells), 50)

    async def test_senders_follow_the_aliases_without_reading_those_of_others(self):
        mail = self.world.mail
        for number in range(30):
            await mail.aliases.put(f"other{number}", ["bob"])
        await mail.aliases.put("info", ["alice", "bob"])
        for _ in range(2):
            await mail.addresses.sender_addresses("alice")
        cells = self.scanned_cells()
        own = ["alice@penncloud", "info@penncloud"]
        self.assertEqual((await mail.addresses.sender_addresses("alice"), cells), (own, []))
        await self.world.server("http-2").mail.aliases.put("info", ["bob"])
        self.assertEqual(await mail.addresses.sender_addresses("alice"), own[:1])
