"""An organizer learns when a meeting no longer reaches an attendee, whichever address was invited."""

from __future__ import annotations

from twisted.internet.defer import Deferred

from penncloud.services.calendars.scheduling.reception import Reception
from tests.services.calendars.invitations import InvitationCase, vevent


class AttendeeTests(InvitationCase):
    async def delete_user(self, name, new_owner=""):
        await self.cloud.deletions.start(name, new_owner, actor="admin", erase_now=True)
        await self.cloud.deletions.complete(name)

    async def test_a_deletion_declines_for_a_tagged_address_and_an_alias(self):
        await self.cloud.mail.aliases.put("sales", ["cy"])
        await self.put("ada", vevent(*self.people("ada", "BOB+talks", "sales")))
        for name in ("bob", "cy"):
            await self.delete_user(name)
        self.assertEqual(await self.answers("ada"), {"bob+talks": "DECLINED", "sales": "DECLINED"})
        self.assertEqual(len(await self.news("ada")), 2)

    async def test_a_transfer_declines_for_a_former_username(self):
        await self.put("ada", vevent(*self.people("ada", "bob")))
        await self.cloud.renaming.rename("admin", "bob", "rob")
        await self.delete_user("bob", "cy")
        self.assertEqual(await self.answers("ada"), {"bob": "DECLINED"})

    async def test_a_deletion_does_not_decline_for_an_alias_that_has_other_users(self):
        await self.cloud.groups.create("desk", members=["bob", "cy"])
        await self.cloud.mail.aliases.put("help", ["desk"])
        await self.put("ada", vevent(*self.people("ada", "help")))
        await self.delete_user("bob")
        self.assertNotIn("DECLINED", (await self.answers("ada")).values())

    async def test_the_release_of_an_invited_name_is_announced(self):
        await self.cloud.renaming.rename("admin", "bob", "meant")
        await self.put("ada", vevent(*self.people("ada", "meant")))
        await self.put("cy", vevent(*self.people("cy", "bob"), uid="other"))
        await self.cloud.renaming.rename("admin", "meant", "bob")
        await self.cloud.deletions.release("meant", actor="admin")
        [news] = await self.news("ada")
        self.assertIn(f"{self.address('meant')} gets no more updates of “Review”", news)
        self.assertEqual(await self.news("cy"), [])

    async def test_two_addresses_of_one_user_cause_one_delivery(self):
        """Two deliveries at the same time would take each other's copy for a foreign event."""
        receive, users = Reception.receive, []

        def counted(reception, user, *arguments):
            users.append(user)
            return Deferred.fromCoroutine(receive(reception, user, *arguments))

        self.patch(Reception, "receive", counted)
        await self.put("ada", vevent(*self.people("ada", "bob", "bob+talks")))
        self.assertEqual((users, await self.times("bob")), (["bob"], [(8, 9)]))
