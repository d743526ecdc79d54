"""A restore sends no queued mail twice, and drops none that was not sent."""

from penncloud.services.calendars.cells import PERSONAL_ROWS, SENT
from penncloud.services.health.mail_findings import check_queue
from penncloud.services.mail.queue.items import SHARDS, AlreadyQueued, Item, Queue, Recipient
from penncloud.services.mail.queue.waiting import QueueList
from tests.services.backups.rule_case import RuleCase


class QueueTests(RuleCase):
    def setUp(self):
        super().setUp()
        self.queue = Queue(self.table, self.cloud.environment, "smtp-1", 1)
        self.wait(self.cloud.set_up_if_new())

    def back_up(self):
        super().back_up(allow_missing=True)  # The items have no bodies.

    def add(self, item_id, domain="example.org"):
        now = self.cloud.environment.now()
        recipients = [Recipient(f"{name}@example.org") for name in ("x", "y")]
        item = Item(item_id, "body", "ada", "ada@penncloud", recipients, now, now, domain)
        return item, self.wait(self.queue.schedule(item))

    def claim(self, added):
        return self.wait(self.queue.claim(*added))

    def due(self):
        found = [self.wait(self.queue.due(shard, 10))[0] for shard in range(SHARDS)]
        return {item.id: len(item.recipients) for some in found for item, _ in some}

    def listed(self):
        items = self.wait(QueueList(self.queue).following("", 10))
        return {each.id: each.is_held for each in items}

    def test_the_running_cloud_tells_what_was_delivered(self):
        sent, partly, _ = map(self.add, ("sent.1", "partly.1", "waiting.1"))
        self.back_up()
        self.wait(self.queue.finish(self.claim(sent)))
        claimed = self.claim(partly)
        self.wait(self.queue.keep(claimed, claimed.item.recipients[1:]))
        self.wait(self.queue.put_back(claimed, claimed.item))
        self.servers.clock.advance(60)
        self.restore()
        self.assertEqual(self.due(), {"partly.1": 1, "waiting.1": 2})
        self.assertEqual(self.listed(), {"partly.1": False, "waiting.1": False})

    def test_without_the_old_cloud_mail_waits_for_the_administrator(self):
        self.add("outgoing.1")
        self.add("submission", domain="")
        self.back_up()
        self.table.rows().clear()
        self.restore(reopened={"all"})
        self.assertEqual(self.due(), {})
        self.assertEqual(self.listed(), {"outgoing.1": True, "submission": True})
        held = [self.wait(self.queue.find(each)) for each in self.listed()]
        self.assertIn("a restore has put 2", check_queue(held, 0, has_more=False).text)
        for item_id in self.listed():
            self.wait(self.queue.release(item_id))
        self.assertEqual(self.due(), {"outgoing.1": 2, "submission": 2})
        self.assertEqual(self.listed(), {"outgoing.1": False})

    def test_mail_is_held_if_the_cloud_no_longer_remembers_it(self):
        sent = self.add("sent.1")
        self.back_up()
        self.wait(self.queue.finish(self.claim(sent)))
        self.servers.clock.advance(4 * 86400)
        self.restore()
        self.assertEqual((self.due(), self.listed()), ({}, {"sent.1": True}))
        self.assertIn("mail", self.kinds)

    def test_a_finished_submission_is_held_because_its_local_copies_are_gone(self):
        submission = self.add("submission", domain="")
        self.back_up()
        self.wait(self.queue.finish(self.claim(submission)))
        self.restore()
        self.assertEqual((self.due(), self.listed()), ({}, {"submission": True}))

    def test_a_restored_job_cannot_queue_a_notice_again_that_was_sent(self):
        self.back_up()
        self.wait(self.queue.finish(self.claim(self.add("notice", domain=""))))
        self.restore()
        self.assertRaises(AlreadyQueued, self.add, "notice")

    def test_a_final_backup_holds_nothing(self):
        self.add("outgoing.1")
        self.back_up()
        self.repository.mark_final(self.repository.latest().name)
        self.table.rows().clear()
        self.restore()
        self.assertEqual(self.due(), {"outgoing.1": 2})

    def test_a_reminder_stays_sent(self):
        row = PERSONAL_ROWS.open(self.table, "ada")
        self.assertIsNotNone(self.restored(row, SENT[1, "digest"], None, True))
