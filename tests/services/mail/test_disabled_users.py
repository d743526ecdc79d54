"""The mail of a disabled user is kept, forwarded or refused."""

from __future__ import annotations

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.consequences import Action
from penncloud.services.base.rights import SYSTEM
from penncloud.services.formats.addresses import Address
from penncloud.services.mail.mailbox.folders import INBOX
from penncloud.services.mail.settings.mail_settings import MailSettings, Vacation, change_settings
from tests.services.leaving_world import LeavingWorld


class DisabledUserTests(SynchronousTestCase):
    def setUp(self):
        self.world = LeavingWorld()
        self.cloud, self.do = self.world.cloud, self.world.run
        self.do(self.world.add_users())

    def disable(self, name, mail=None, to=""):
        action = Action("disable", name, mail="forward" if to else mail, forward_to=to)
        return self.do(self.cloud.mail.disabled_users.disable("admin", action))

    def receivers(self, local):
        return self.do(self.world.receivers(local))

    def count(self, user):
        async def entries():
            return [each async for each in self.cloud.mail.mailbox(user).entries(INBOX)]

        return len(self.do(entries()))

    def test_without_a_choice_mail_is_kept_or_an_earlier_choice_stays(self):
        self.disable("leavy")
        self.assertEqual(self.receivers("leavy"), ["leavy"])
        self.disable("leavy", "refuse")
        self.assertEqual(self.receivers("leavy"), [])
        self.disable("leavy", to="heir")
        self.disable("leavy")
        self.assertEqual(self.receivers("leavy+tag"), ["heir"])

    def test_kept_mail_arrives_without_the_own_forwarding_or_vacation_reply(self):
        mail = self.cloud.mail
        mailbox = mail.mailbox("leavy")
        away = MailSettings(vacation=Vacation("Away", self.world.environment.now() + 3600))
        self.do(change_settings(mailbox, lambda _: away))
        self.do(
            mail.rules.set_forwarding("leavy", mailbox, ["heir"], keep_copy=False, requester=SYSTEM)
        )
        self.disable("leavy", "keep")
        self.do(self.world.send("other", "leavy", "Hello"))
        self.assertEqual([self.count(x) for x in ("leavy", "heir", "other")], [1, 0, 0])

    def test_forwarded_mail_arrives_until_the_user_is_enabled(self):
        self.disable("leavy", to="heir")
        self.do(self.world.send("other", "leavy", "Hello"))
        self.assertEqual((self.count("leavy"), self.count("heir")), (0, 1))
        self.do(self.cloud.user_admin.set_enabled("admin", "leavy", True))
        self.assertEqual(self.receivers("leavy"), ["leavy"])
        self.disable("leavy")
        self.assertEqual(self.receivers("leavy"), ["leavy"])

    def test_mail_to_an_outside_target_is_queued(self):
        async def queued():
            return [
                x.address async for item in self.cloud.mail.queue.all() for x in item.recipients
            ]

        self.disable("leavy", to="leavy@outside.test")
        self.do(self.world.send("other", "leavy", "Hello"))
        self.assertEqual(self.do(queued()), ["leavy@outside.test"])

    def test_nobody_acts_for_the_address(self):
        for mail, to, user in (("keep", "", "leavy"), ("forward", "heir", "heir")):
            self.disable("leavy", mail, to)
            address = Address("leavy", "penncloud")
            self.assertFalse(self.do(self.cloud.mail.addresses.can_send_from(user, address)))
            route = self.do(self.cloud.scheduling.addresses.route(str(address), "other"))
            self.assertEqual(list(route.users), [])

    def test_only_mail_that_reaches_nobody_else_is_forwarded(self):
        self.do(self.cloud.groups.create("team", members=["leavy", "other"]))
        self.do(self.cloud.groups.create("solo", members=["leavy"]))
        self.disable("leavy", to="heir")
        self.assertEqual((self.receivers("team"), self.receivers("solo")), (["other"], ["heir"]))

    def test_mail_is_kept_if_forwards_form_a_circle(self):
        self.do(self.cloud.groups.create("solo", members=["leavy"]))
        self.disable("leavy", to="solo")
        self.assertEqual(self.receivers("leavy"), ["leavy"])

    def test_a_target_that_forwards_back_keeps_the_mail(self):
        mail = self.cloud.mail
        mailbox = mail.mailbox("heir")
        self.do(
            mail.rules.set_forwarding("heir", mailbox, ["leavy"], keep_copy=False, requester=SYSTEM)
        )
        self.disable("leavy", to="heir")
        self.do(self.world.send("other", "leavy", "Hello"))
        self.assertEqual(self.count("heir"), 1)

    def test_a_forward_follows_a_new_owner_but_not_a_reused_name(self):
        self.disable("leavy", to="other")
        self.do(self.world.delete("other", "heir"))
        self.assertEqual(self.receivers("leavy"), ["heir"])
        self.do(self.world.delete("heir"))
        self.do(self.cloud.deletions.release("heir", actor="admin"))
        self.do(self.cloud.accounts.create_without_password("heir"))
        self.assertEqual(self.receivers("leavy"), ["leavy"])

    def test_the_postmaster_is_not_a_mailbox_that_nobody_reads(self):
        self.do(self.cloud.mail.aliases.put("postmaster", ["leavy"]))
        self.disable("leavy", "keep")
        self.assertEqual(self.receivers("postmaster"), ["admin"])

    def test_a_choice_leaves_the_directory_in_charge(self):
        accounts = self.cloud.accounts
        self.do(accounts.set_enabled_by_ldap(self.do(accounts.get("leavy")), False))
        account = self.disable("leavy", to="heir")
        self.assertTrue(account.is_disabled_by_ldap)
        self.assertEqual(self.do(accounts.set_enabled_by_ldap(account, True)).mail, "refuse")

    def test_an_alias_of_an_emptied_group_follows_the_new_owner(self):
        self.do(self.cloud.groups.create("board", members=["leavy"]))
        self.do(self.cloud.mail.aliases.put("treasurer", ["board"]))
        self.do(self.world.delete("leavy", "heir"))
        self.assertEqual(self.receivers("treasurer"), ["heir"])
