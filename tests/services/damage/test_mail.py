"""Damaged bodies get the names of their messages, and a damaged index is built again."""

from penncloud.services.mail.imports.holdings import find_exactly
from tests.services.damage.case import DamageCase


class MailTests(DamageCase):
    def test_each_mailbox_with_a_damaged_body_is_named(self):
        self.send("Intact")
        self.damage_body(self.send("Long"))
        self.damage_body(self.send("Short", "Hello\n"))
        self.assertEqual(
            self.labels(),
            [
                f"{owner}: the message “{subject}” of 2023-11-14 in “{folder}”"
                for owner, folder in (("alice", "Sent"), ("bob", "INBOX"))
                for subject in ("Long", "Short")
            ],
        )

    def test_a_message_that_only_the_queue_has_is_named(self):
        self.damage_body(self.send("Outgoing", to="carol@example.org"))
        self.do(self.cloud.mail.mailbox("alice").editor.delete("sent", [1]))
        [label] = self.labels()
        self.assertIn("in the mail queue", label)

    def test_a_damaged_index_is_built_again(self):
        self.send("Findable")
        mailbox = self.cloud.mail.mailbox("bob")
        index = self.cloud.mail.index(mailbox)
        self.do(index.rebuild())
        for column in list(self.table.rows()[b"mail-index/bob"]):
            self.table.damage(b"mail-index/bob", column)
        [item] = self.items()
        self.assertFalse(item.is_needed)
        self.do(item.remove())
        _, state = self.do(index.read_state())
        self.assertEqual([each.documents for each in state.segments], [1])

    def test_the_check_of_an_import_passes_a_damaged_message(self):
        self.damage_body(self.send("Short", "Hello"))
        [message] = self.messages("bob", "inbox")
        shapes = {(message.entry.message_id, message.entry.size)}
        self.assertEqual(self.do(find_exactly(self.cloud.mail.mailbox("bob"), shapes, ())), {})
