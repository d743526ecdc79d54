"""Mailed invitations and replies do not tell who is behind a group, a mailing list or an alias."""

import re

from penncloud.services.base.rights import SYSTEM
from penncloud.services.mail.list_feature import ListsFeature
from tests.harness.jobs import run_due_jobs
from tests.services.calendars.invitations import InvitationCase, vevent

EVE, KIM = "eve@far.example", "kim@far.example"


def named_in(mail):
    text = b" ".join(each.get_payload(decode=True) or b"" for each in mail.walk()).decode()
    return " ".join(sorted(set(re.findall(r"\b(bob|cy|eve|kim)@", text.replace("\r\n ", "")))))


class MailedAttendeeTests(InvitationCase):
    async def setUp(self):
        await super().setUp()
        await self.cloud.groups.create("lab", members=["ada", "bob", "cy"])

    async def new_mail(self):
        """Return the recipient of each new mail, and which of bob, cy, eve and kim it names."""
        await run_due_jobs(self.cloud.jobs, self.table, self.environment)
        return {mail["To"].partition("@")[0]: named_in(mail) for mail in await self.sent()}

    async def check_meeting(self, names, mail):
        """Check the invitation, an update and the cancellation."""
        await self.put("ada", vevent(*self.people("ada", *names)))
        self.assertEqual(await self.new_mail(), mail)
        await self.answer("bob", "ACCEPTED")
        self.assertEqual(await self.new_mail(), {})
        await self.edit("ada", lambda event: event.set_text("SUMMARY", "Other title"))
        self.assertEqual(await self.new_mail(), mail)
        self.assertIn("bob", await self.answers("ada"))
        await self.delete("ada")
        self.assertEqual(await self.new_mail(), mail)

    async def test_the_subscribers_of_a_list(self):
        await self.cloud.groups.update("lab", is_list=True)
        await (await self.cloud.feature(ListsFeature).manage(SYSTEM, "lab", "root")).add(
            KIM.encode()
        )
        await self.check_meeting(["lab"], {"lab": ""})

    async def test_the_outside_members_of_a_group(self):
        await self.cloud.groups.update("lab", outside=[KIM])
        await self.check_meeting(["lab"], {"lab": ""})

    async def test_the_outside_targets_of_an_alias(self):
        await self.cloud.mail.aliases.put("pair", ["bob", "cy", KIM])
        await self.check_meeting(["pair"], {"pair": ""})

    async def test_outsiders_beside_a_group_see_only_those_whom_the_organizer_named(self):
        await self.check_meeting(["lab", EVE, KIM], {"eve": "eve kim", "kim": "eve kim"})

    async def test_a_member_who_has_replied_to_a_stranger(self):
        await self.cloud.groups.remove("lab", "ada")
        await self.check_meeting(["lab", EVE], {"eve": "eve"})

    async def test_an_app_that_drops_the_group_of_a_member_changes_nothing(self):
        await self.put("ada", vevent(*self.people("ada", "lab", EVE)))
        await self.put("ada", vevent(*self.people("ada", "bob", "cy", EVE), hour=10))
        await self.delete("ada")
        self.assertEqual(list(map(named_in, await self.sent())), ["eve"] * 3)

    async def test_a_reply_to_a_groups_address_stays_with_its_members_here(self):
        await self.cloud.groups.update("lab", outside=[KIM])
        await self.put("ada", vevent(*self.people("lab", "bob")))
        await self.answer("bob", "ACCEPTED")
        self.assertEqual(await self.new_mail(), {})
        self.assertEqual((await self.answers("ada"))["bob"], "ACCEPTED")
