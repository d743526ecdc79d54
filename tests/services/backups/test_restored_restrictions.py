"""A restore keeps channels restricted, and does not continue a deletion that was replaced."""

from msgspec.structs import replace

from penncloud.services.chat.model import CHANNEL_ROWS, INFO, Channel
from tests.rights.world import PASSWORD
from tests.services.backups.rule_case import RuleCase


class ChannelTests(RuleCase):
    saved = Channel("c1", "plans", managers=("ada", "bob"))

    def channel(self, saved, present, **choices):
        return self.restored(CHANNEL_ROWS.open(self.table, "c1"), INFO, saved, present, **choices)

    def test_each_restriction_of_the_backup_or_the_cloud_stays(self):
        for change in {"is_private": True}, {"is_archived": True}, {"managers": ("bob",)}:
            closed = replace(self.saved, **change)
            self.assertEqual(self.channel(self.saved, closed), closed)
            self.assertEqual(self.channel(closed, self.saved), closed)

    def test_an_archived_channel_can_be_reopened(self):
        archived = replace(self.saved, is_archived=True)
        found = self.channel(self.saved, archived, reopened=["channel:plans"])
        self.assertEqual(found, self.saved)


class DeletionTests(RuleCase):
    def setUp(self):
        super().setUp()
        self.deletions = self.cloud.deletions
        self.wait(self.cloud.accounts.create("cleo", PASSWORD))
        self.wait(self.deletions.start("ada", "bob", actor="root"))
        self.back_up()

    def is_paused_by_a_restore(self):
        self.restore()
        return self.wait(self.deletions.get("ada")).is_paused

    def test_it_is_paused_if_another_new_owner_was_chosen(self):
        self.wait(self.deletions.cancel("ada", actor="root"))
        self.wait(self.deletions.start("ada", "cleo", actor="root"))
        self.assertTrue(self.is_paused_by_a_restore())

    def test_it_continues_if_it_has_only_advanced(self):
        self.wait(self.deletions.erase("ada", actor="root"))
        self.assertFalse(self.is_paused_by_a_restore())
