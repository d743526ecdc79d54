"""What people see of the meetings and birthdays of a user who has left."""

import re

from penncloud.services.contacts.feature import ContactsFeature
from tests.web.team_case import TeamCase

CARD = b"BEGIN:VCARD\r\nVERSION:3.0\r\nUID:k\r\nFN:Kim\r\nBDAY:1990-12-04\r\nEND:VCARD\r\n"


class HeirTests(TeamCase):
    async def setUp(self):
        await super().setUp()
        await self.cloud.groups.update("lab", has_calendar=True)

    async def leave(self, new_owner):
        await self.cloud.deletions.start("ann", new_owner, actor="admin", erase_now=True)
        await self.cloud.deletions.complete("ann")

    async def test_a_group_gets_no_birthdays(self):
        await (await self.cloud.address_books.open("ann", "default")).put("k.vcf", CARD)
        await self.leave("lab")
        await self.cloud.feature(ContactsFeature).copy_birthdays("lab")
        self.assertEqual([x.key for x in await self.cloud.calendars.owned_by("lab")], ["default"])

    async def leave_meeting(self, new_owner):
        attendees = [{"address": f"bob@{self.cloud.cluster.domain}"}]
        body = {"title": "Review", "start": "2023-12-04T10:00:00Z", "attendees": attendees}
        await self.api("ann").call("POST", "/calendars/default/events", body)
        await self.leave(new_owner)

    async def linked_events(self, user, address="/calendar?view=agenda&date=2023-12-04"):
        page = await (await self.pages(user)).get(address)
        return set(re.findall(r'href="(/calendar/[^/"]+/events/[^"]+)"', page.text))

    async def test_a_member_sees_only_the_invitation_which_leads_to_the_meeting_of_the_group(self):
        await self.leave_meeting("lab")
        [meeting], [invitation] = await self.linked_events("rita"), await self.linked_events("bob")
        self.assertIn("/default/", invitation)
        self.assertIn(meeting, await self.linked_events("bob", invitation))

    async def test_an_heir_who_was_invited_sees_the_meeting_once(self):
        await self.leave_meeting("bob")
        [meeting] = await self.linked_events("bob")
        self.assertIn("/from-", meeting)
