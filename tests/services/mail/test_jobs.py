"""The jobs that changes of mail schedule."""

from __future__ import annotations

from twisted.internet.task import Clock
from twisted.trial.unittest import TestCase

from penncloud.services.base.jobs.migrator import OWNER_MIGRATION
from penncloud.services.mail.bulk_changes import BulkChange
from penncloud.services.mail.imports.rush import MAX_RUSH_S, RUSH_MESSAGES, ImportLoad
from penncloud.services.mail.mailbox.marks import TRAINING_JOB
from penncloud.services.mail.mailbox.row import INDEXED_TOGETHER, INDEXING, MAINTENANCE
from penncloud.services.mail.maintenance.cleanup import EXPIRE_DAYS
from penncloud.services.mail.maintenance.garbage_collector import COLLECTION
from penncloud.services.mail.maintenance.jobs import MAX_WAIT_S, QUIET_S
from penncloud.services.mail.search import index
from tests.services.mail.leaving_steps import add, letter
from tests.services.mail.world import MailWorld

DAY_S = 86400


class MailJobTests(TestCase):
    async def setUp(self):
        self.world = MailWorld()
        self.jobs, self.box = self.world.cloud.jobs, self.world.mail.mailbox("bob")
        await add(self.world, "bob", "inbox", letter("a"))

    async def test_new_mail_is_indexed(self):
        self.assertEqual(await self.world.run_jobs(), [("mail-upkeep", "bob")])
        _, state = await self.world.mail.index(self.box).read_state()
        self.assertEqual([each.documents for each in state.segments], [1])

    async def test_further_deliveries_do_not_touch_the_job(self):
        self.world.table.is_row_unavailable = lambda row: row.startswith(b"jobs/") and self.fail()
        await add(self.world, "bob", "inbox", letter("b"))
        self.assertEqual((await self.box.folder("inbox")).messages, 2)

    async def test_trash_expires_and_then_the_job_ends(self):
        await self.box.editor.move("inbox", [1], "trash")
        for _ in range(EXPIRE_DAYS - 1):
            await self.world.run_jobs(DAY_S)
        self.assertEqual((await self.box.folder("trash")).messages, 1)
        await self.world.run_jobs(2 * DAY_S)
        self.assertEqual(self.world.rows(b"message/"), [])
        await self.world.run_jobs(31 * DAY_S)
        await self.world.run_jobs(self.world.cloud.purging.delay_s)
        self.assertEqual(self.world.rows(b"jobs/"), [])

    async def test_interrupted_release_is_completed(self):
        await self.world.run_jobs()
        self.world.table.is_row_unavailable = lambda row: row.startswith(b"message/")
        await self.box.editor.delete("inbox", [1])
        self.world.table.is_row_unavailable = lambda row: False
        await self.world.run_jobs()
        self.assertEqual(self.world.rows(b"message/"), [])

    async def test_abandoned_change_is_completed(self):
        for number in range(100):
            await add(self.world, "bob", "inbox", letter(str(number)))
        self.world.offset_s += MAINTENANCE.delay_s - 10
        changes = self.world.mail.bulk_changes(self.box)
        await changes.run(await changes.start(BulkChange("read", folder="inbox", last_uid=101)))
        await self.world.run_jobs(10)
        self.assertEqual((await self.box.folder("inbox")).unread, 6)
        await self.world.run_jobs()
        self.assertEqual((await self.box.folder("inbox")).unread, 0)

    async def test_junk_is_passed_on_to_the_mail_servers(self):
        await self.world.run_jobs()
        self.assertIsNone(await self.jobs.find(TRAINING_JOB, "bob"))
        await self.box.editor.move("inbox", [1], "junk")
        await self.world.run_jobs()
        self.assertIsNotNone(await self.jobs.find(TRAINING_JOB, "bob"))

    async def test_body_of_a_crashed_writer_is_collected(self):
        await self.jobs.schedule(COLLECTION)
        writer = await self.world.bodies.open()
        await writer.finish(["inbox/bob"])
        await self.world.run_jobs()
        self.assertTrue(await self.world.bodies.exists(writer.message_id))
        await self.world.run_jobs(DAY_S)
        self.assertFalse(await self.world.bodies.exists(writer.message_id))

    async def test_owner_without_a_mailbox_gets_none(self):
        await self.jobs.schedule(MAINTENANCE, "carol")
        await self.world.run_jobs()
        self.assertEqual([row for row in self.world.rows(b"mail") if b"carol" in row], [])


class IndexingTests(TestCase):
    def setUp(self):
        self.world, self.count = MailWorld(), 0
        self.box = self.world.mail.mailbox("bob")

    async def deliver(self, count):
        for _ in range(count):
            self.count += 1
            await add(self.world, "bob", "inbox", letter(str(self.count)))

    async def unindexed(self, folder_id="inbox"):
        index, status = self.world.mail.index(self.box), await self.box.folder(folder_id)
        progress = await index.progress((await index.read_state())[1], folder_id)
        return status.last_uid - (progress.last - progress.first + 1)

    async def test_many_messages_are_indexed_within_a_second(self):
        await self.deliver(INDEXED_TOGETHER + 3)
        self.assertEqual(await self.world.run_jobs(1), [("mail-indexing", "bob")])
        self.assertEqual(await self.unindexed(), 0)
        await self.box.editor.copy("inbox", range(1, self.count + 1), "archive")
        await self.world.run_jobs(1)
        self.assertEqual(await self.unindexed("archive"), 0)

    async def test_requests_do_not_grow_with_the_messages(self):
        calls = []
        self.world.table.is_row_unavailable = lambda row: row == INDEXING.row and calls.append(row)
        await self.deliver(INDEXED_TOGETHER - 1)
        self.assertEqual(calls, [])
        await self.deliver(2 * INDEXED_TOGETHER + 1)
        self.assertEqual(len(calls), 2)  # a read and a write

    async def test_indexing_waits_for_a_burst_but_not_for_ever(self):
        await self.deliver(INDEXED_TOGETHER)
        waited_s = 0
        while await self.unindexed() == self.count:
            await self.deliver(1)
            await self.world.run_jobs(QUIET_S / 2)
            waited_s += QUIET_S / 2
        self.assertEqual(round(waited_s), MAX_WAIT_S)
        self.assertEqual(await self.unindexed(), 0)

    async def test_indexing_waits_for_a_fast_import(self):
        await self.deliver(3)
        self.world.mail.import_rush.count(RUSH_MESSAGES)
        await self.world.run_jobs()
        self.assertEqual(await self.unindexed(), 3)
        self.world.clock.advance(MAX_RUSH_S)
        await self.world.run_jobs()
        self.assertEqual(await self.unindexed(), 0)

    def test_only_fast_imports_make_indexes_wait_and_not_for_ever(self):
        for per_second, expected_s in ((5, 0), (RUSH_MESSAGES, MAX_RUSH_S)):
            rush, waited_s = ImportLoad((clock := Clock()).seconds), 0
            for _ in range(3600):
                rush.count(per_second)
                waited_s += rush.remaining_s() > 0
                clock.advance(1)
            self.assertEqual(waited_s, expected_s)

    async def test_burst_causes_few_runs(self):
        runs = []
        for _ in range(16):
            await self.deliver(8)
            runs += await self.world.run_jobs(QUIET_S / 2)
        self.assertEqual(runs, [("mail-indexing", "bob")])
        await self.world.run_jobs(MAX_WAIT_S)
        self.assertEqual(await self.unindexed(), 0)

    async def test_large_backlog_is_left_to_the_indexing_job(self):
        self.patch(index, "_NEW_PER_SEGMENT", 5)
        await self.deliver(12)
        self.assertEqual(
            await self.world.run_jobs(), [("mail-upkeep", "bob"), ("mail-indexing", "bob")]
        )
        self.assertEqual(await self.unindexed(), 0)

    async def test_mailbox_of_an_earlier_release_is_indexed(self):
        await self.deliver(3)
        jobs = self.world.cloud.jobs
        await jobs.cancel(MAINTENANCE, "bob")  # Earlier releases request no jobs.
        await jobs.schedule(OWNER_MIGRATION, "bob")
        await self.world.run_jobs(1)
        self.assertEqual(await self.unindexed(), 0)
