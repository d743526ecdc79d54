"""Deleted channels come back with their contents, and without the rights that have ended."""

from msgspec.structs import replace

from penncloud.services.base.rights import SYSTEM
from penncloud.services.base.trash import KEPT_S, CannotRestore, NotInTrash
from penncloud.services.chat.channels.lists import LIST_ROWS
from penncloud.services.chat.model import NoSuchChannel, channel_row
from penncloud.services.chat.webhooks import NoSuchWebhook
from penncloud.services.cooperation import Poll
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.identity.accounts import ACCOUNT
from penncloud.services.identity.rows import USER_ROWS
from tests.harness.chat import attach, latest
from tests.harness.guests import allow_guests
from tests.harness.jobs import run_due_jobs
from tests.services.chat.case import ChatCase
from tests.services.leaving_world import PASSWORD


class TrashTests(ChatCase):
    def setUp(self):
        super().setUp()
        self.trash, self.forms = self.chat.trash(), self.cloud.feature(FormsFeature).forms
        self.do(
            USER_ROWS.open(self.table, "carl").update(
                ACCOUNT, lambda x: replace(x, administrator=True)
            )
        )
        self.lab = self.create(is_private=True, members=["berta"])
        self.key = self.lab.channel.id
        self.file = self.do(attach(self.cloud, "anna", "a.txt", b"x" * 2000, channel="lab"))
        self.do(self.messages.post(self.lab, "Plan", "a" * 8, attachments=[self.file]))
        self.poll = self.do(self.messages.post_poll(self.lab, Poll("Tea?", "AB"), "1")).poll

    def delete(self, name="lab"):
        return self.do(self.chat.admin.delete("carl", name)).id

    def restore(self):
        return " ".join(self.do(self.trash.restore("carl", self.key)).remarks)

    def wait(self, *seconds):
        for each in seconds:
            self.clock.advance(each)
            self.do(run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment))

    def used(self):
        return self.do(self.chat.attachments.used_bytes("anna"))

    def test_messages_files_polls_and_read_positions_return(self):
        for _ in range(2):
            self.delete()
            self.refuses(NoSuchChannel, self.channels.open("anna", self.key))
            self.assertIsNone(self.do(self.forms.find("anna", self.poll)))
            self.assertNotIn("lab", self.unread("berta"))
            self.wait(KEPT_S - 10)
            self.assertEqual(self.used(), 0)
            self.assertEqual(self.restore(), "")
            self.wait(100, 100)
            berta = self.open("berta", "lab")
            self.assertEqual(self.texts(berta.channel), ["Plan", "Tea?"])
            self.assertEqual((self.used(), self.unread("berta")["lab"]), (2000, 2))
            file = self.do(self.chat.attachments.find(berta, self.file))
            self.assertEqual(self.do(_joined(self.chat.attachments.read(file))), b"x" * 2000)
            self.assertIsNotNone(self.do(self.forms.find("berta", self.poll)))

    def test_each_end_leaves_nothing(self):
        for end in (
            lambda: self.wait(KEPT_S),
            lambda: self.do(self.trash.remove("carl", self.key)),
        ):
            self.setUp()
            self.delete()
            end()
            self.refuses(NotInTrash, self.trash.restore("carl", self.key))
            self.wait(100)
            for row in (channel_row(self.table, self.key), self.forms.row(self.poll)):
                self.assertFalse(self.do(row.has_any()))
            self.assertEqual(self.used(), 0)

    def test_a_new_channel_keeps_the_name(self):
        self.delete()
        new = self.create().channel.id
        self.assertIn("#lab-2", self.restore())
        self.wait(100)
        self.assertEqual(
            [self.open("anna", x).channel.id for x in ("lab", "lab-2")], [new, self.key]
        )

    def test_guests_and_webhooks_do_not_return(self):
        self.do(allow_guests(self.cloud))
        self.do(self.channels.add(self.open(SYSTEM, "lab"), ["eve@example.org"], notifies=False))
        [guest] = self.do(self.channels.guests(self.lab.channel))
        _, token = self.do(
            self.chat.webhooks.create(self.lab, "Freezer", actor="anna", requester=SYSTEM)
        )
        self.delete()
        self.refuses(NoSuchWebhook, self.chat.webhooks.verify(token))
        self.assertRegex(self.restore(), "Freezer.*eve@example.org")
        self.refuses(NoSuchWebhook, self.chat.webhooks.verify(token))
        self.refuses(NoSuchChannel, self.channels.open(guest, self.key))

    def delete_with_guest_and_webhook(self):
        self.do(allow_guests(self.cloud))
        self.do(self.channels.add(self.open(SYSTEM, "lab"), ["eve@example.org"], notifies=False))
        [self.guest] = self.do(self.channels.guests(self.lab.channel))
        _, self.token = self.do(
            self.chat.webhooks.create(self.lab, "Freezer", actor="anna", requester=SYSTEM)
        )
        self.delete()
        self.wait(100)
        [item] = self.do(self.trash.items("carl", 9, None))
        self.assertEqual([x.label for x in item.access], ["Webhook “Freezer”", "eve@example.org"])
        return [each.key for each in item.access]

    def test_selected_guests_and_webhooks_return(self):
        keys = self.delete_with_guest_and_webhook()
        self.refuses(NoSuchChannel, self.channels.open(self.guest, self.key))
        self.assertEqual(self.do(self.trash.restore("carl", self.key, keys)).remarks, ())
        self.assertEqual(self.do(self.chat.webhooks.verify(self.token)).webhook.name, "Freezer")
        self.assertEqual(self.texts(self.open(self.guest, self.key).channel)[0], "Plan")

    def test_access_that_has_ended_meanwhile_does_not_return(self):
        keys = self.delete_with_guest_and_webhook()
        self.do(self.chat.revoke("anna", ()))
        self.do(self.cloud.settings.change("admin", guests="off"))
        self.assertEqual(self.do(self.trash.restore("carl", self.key, keys)).access, ())
        self.do(allow_guests(self.cloud))
        self.refuses(NoSuchWebhook, self.chat.webhooks.verify(self.token))
        self.refuses(NoSuchChannel, self.channels.open(self.guest, self.key))

    def check_namesake(self):
        self.assertIn("anna (former member)", self.restore())
        self.refuses(NoSuchChannel, self.channels.open("anna", self.key))
        authors = {each.author for each in self.do(latest(self.cloud, self.key))}
        self.assertEqual(authors, {"anna (former member)"})
        self.assertEqual(self.open("berta", "lab").channel.managers, ("berta",))
        self.assertEqual(self.used(), 0)

    def replace_anna(self):
        self.do(self.world.delete("anna"))
        self.wait(4000)
        self.do(self.cloud.deletions.release("anna", actor="carl"))
        self.do(self.cloud.accounts.create("anna", PASSWORD))

    def test_the_namesake_of_a_deleted_manager_gets_nothing(self):
        self.delete()
        self.replace_anna()
        self.check_namesake()

    def test_also_if_the_deletion_has_not_looked_into_the_trash(self):
        self.delete()
        self.do(LIST_ROWS.open(self.table, "anna").delete_all())
        self.replace_anna()
        self.check_namesake()

    def switch(self, *, is_on):
        self.do(self.cloud.groups.update("team", has_channel=is_on))

    def delete_channel_of_group(self):
        self.do(self.cloud.groups.create("team"))
        self.do(self.cloud.groups.add("team", "anna"))
        self.switch(is_on=True)
        self.say("Ours", channel="team")
        self.switch(is_on=False)
        self.key = self.delete("team")

    def test_the_channel_of_a_group_has_its_present_members(self):
        self.delete_channel_of_group()
        self.do(self.cloud.groups.set_members("team", ["berta"]))
        self.switch(is_on=True)
        self.assertRaises(CannotRestore, self.restore)
        self.switch(is_on=False)
        self.delete("team")
        self.restore()
        self.switch(is_on=True)
        self.assertEqual(self.texts(self.open("berta", "team").channel), ["Ours"])
        self.assertIn("team", self.unread("berta"))
        self.refuses(NoSuchChannel, self.channels.open("anna", "team"))

    def test_it_ends_with_its_group(self):
        self.delete_channel_of_group()
        self.do(self.cloud.deletions.delete_group("team", actor="carl", is_confirmed=True))
        self.assertRaises(NotInTrash, self.restore)


async def _joined(pieces):
    return b"".join([each async for each in pieces])
