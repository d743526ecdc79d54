"""Counts the reads and writes of deletions."""

from collections import Counter

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.chat.model import CHANNEL_ROWS
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.mail.maintenance.cleanup import request_purge
from tests.harness.chat import say
from tests.harness.memory_table import READS, WRITES
from tests.services.leaving_world import LeavingWorld

COUNT = 60


class DeletionCostTests(SynchronousTestCase):
    def setUp(self):
        self.world = LeavingWorld()
        self.cloud = self.world.cloud
        self.world.run(self.world.add_users())

    def cost_of_each(self, create, rows):
        """Return the reads and writes in some rows that deleting a user takes for each created thing."""
        for number in range(COUNT):
            self.world.run(create(f"thing-{number:04}"))
        requests = self.world.table.record(READS + WRITES)
        self.world.run(self.world.delete("leavy"))
        counts = Counter(each.kind in WRITES for each in requests if each.row.startswith(rows))
        return counts[False] / COUNT, counts[True] / COUNT

    def test_a_body_takes_one_read_and_one_write(self):
        costs = self.cost_of_each(lambda x: self.world.send("leavy", "leavy", x), b"message/")
        self.assertEqual(costs, (2, 2), "for Sent and for the inbox")
        self.assertEqual(self.world.rows(b"message/"), [])

    def test_files_share_their_writes(self):
        home = self.cloud.files.home("leavy")
        _, writes = self.cost_of_each(lambda x: home.create_file(ROOT, x, b"text"), b"files/")
        self.assertLess(writes, 0.4)

    def test_chat_messages_share_their_writes(self):
        _, writes = self.cost_of_each(
            lambda x: say(self.cloud, "leavy", "Hi", x), CHANNEL_ROWS.row("")
        )
        self.assertLess(writes, 0.4)

    def test_moving_mail_causes_no_purge_of_the_mailbox(self):
        run, mailbox = self.world.run, self.cloud.mail.mailbox("leavy")
        run(self.world.send("other", "leavy", "Hello"))
        for change, expected in (
            (lambda: mailbox.editor.move("inbox", [1], "archive"), []),
            (lambda: mailbox.editor.delete("archive", [1]), ["leavy"]),
        ):
            run(change())
            run(request_purge(self.cloud, mailbox))
            self.assertEqual(run(self.cloud.purging.requested_keys("mail")), expected)
