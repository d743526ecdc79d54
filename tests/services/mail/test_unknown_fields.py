"""Edits and copies of mail keep the fields of a later release."""

from msgspec.structs import replace
from twisted.trial.unittest import TestCase

from penncloud.platform.stored import unknown_fields
from penncloud.services.base.restoration import Restoration
from penncloud.services.base.rights import SYSTEM
from penncloud.services.mail.export import export_mailbox
from penncloud.services.mail.mailbox.cells import Entry
from penncloud.services.mail.mailbox.labels import Label
from penncloud.services.mail.settings.filters import FilterCondition, MailFilter
from penncloud.services.mail.settings.mail_settings import AutoForward
from penncloud.services.mail.settings.signatures import Signature, set_main_signature, set_signature
from penncloud.services.mail.sharing.exchange import MailFolder, MessageTransfer
from tests.harness.unknown_fields import UNKNOWN, add_unknown_fields, structs_without_unknown
from tests.services.mail.leaving_steps import add, leave, letter, lock
from tests.services.mail.world import MailWorld

RULE = MailFilter([FilterCondition("from", "a"), FilterCondition("to", "b")], labels=["Work"])


class UnknownFieldTests(TestCase):
    async def setUp(self):
        self.world = MailWorld()
        self.mail = self.world.mail
        self.box = self.mail.mailbox("bob")
        self.folder = await self.box.folder_list.create("Old")
        await add(self.world, "bob", self.folder.id, letter("hi"))
        await self.mail.rules.set_filters("bob", self.box, [RULE], SYSTEM)
        await self.sign("Bob")
        await add_unknown_fields(self.world.table)

    async def sign(self, text):
        await set_main_signature(self.box, Signature.from_text(text))
        await set_signature(self.box, "bob@penncloud", Signature.from_text(text), ["bob@penncloud"])

    def assert_kept(self, world, *classes):
        self.assertEqual(structs_without_unknown(world.table, *classes), [])

    async def assert_folder_kept(self, box, name):
        [folder] = [each.folder for each in await box.folders() if each.folder.name == name]
        self.assertEqual(unknown_fields(folder), UNKNOWN)

    async def test_a_filter_that_is_sent_with_another_condition(self):
        edited = replace(RULE, conditions=[FilterCondition("from", "c"), RULE.conditions[1]])
        await self.mail.rules.set_filters("bob", self.box, [edited], SYSTEM)
        self.assert_kept(self.world, MailFilter, FilterCondition)

    async def test_settings_and_labels(self):
        rules = self.mail.rules
        await rules.set_filters("bob", self.box, [replace(RULE, star=True)], SYSTEM)
        for addresses in ([], ["a@far.org"]):
            await rules.set_forwarding("bob", self.box, addresses, keep_copy=True, requester=SYSTEM)
        await rules.end_forwarding(self.box, ())
        await self.sign("Robert")
        [label] = await self.box.labels()
        await self.box.label_list.change(label.keyword, "Job", 2)
        self.assert_kept(self.world, MailFilter, FilterCondition, AutoForward, Signature, Label)

    async def test_a_filter_with_only_an_unknown_action_can_be_sent_back(self):
        await self.mail.rules.set_filters("bob", self.box, [MailFilter(RULE.conditions)], SYSTEM)
        self.assert_kept(self.world, MailFilter)

    async def test_copies_and_moves(self):
        exchange = MessageTransfer(self.mail.delivery.quotas)
        source = MailFolder(self.box, self.folder.id)
        for owner in ("bob", "alice"):
            await exchange.copy(source, [1], MailFolder(self.mail.mailbox(owner), "inbox"))
        await exchange.move(source, [1], MailFolder(self.box, "trash"))
        self.assert_kept(self.world, Entry)

    async def test_inheritance(self):
        await lock(self.world, "bob", "alice")
        await leave(self.mail, "bob", "alice")
        self.assert_kept(self.world, Entry, Label)
        await self.assert_folder_kept(self.mail.mailbox("alice"), "bob/Old")

    async def test_restore_of_one_owner(self):
        new = MailWorld()
        restoration = Restoration("bob", "2030-01-01", lambda *_: None)
        restoration.is_new_owner = True
        await new.mail.restore(self.mail, restoration)
        self.assert_kept(new, Entry, Label, MailFilter, FilterCondition, Signature)
        await self.assert_folder_kept(new.mail.mailbox("bob"), "Old")

    async def test_export_has_none(self):
        async for file in export_mailbox(self.box, self.mail.bodies, ["bob@penncloud"], []):
            self.assertNotIn(b"later_release", b"".join([each async for each in file.content]))
