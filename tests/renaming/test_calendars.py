"""Meetings and tasks from before a rename, and apps that still use the old address."""

from __future__ import annotations

from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.todo_details import assignees_of
from penncloud.services.calendars.scheduling.participants import participants
from tests.services.calendars.invitations import InvitationCase, vevent

EVE = "eve@far.example"


class MeetingTests(InvitationCase):
    async def rename(self, old, new):
        await self.cloud.renaming.rename("admin", old, new)

    async def test_replies_reach_a_renamed_organizer(self):
        await self.put("ada", vevent(*self.people("ada", "bob", EVE)))
        await self.rename("ada", "king")
        await self.answer("bob", "ACCEPTED")
        reply = (
            f"ORGANIZER:mailto:{self.address('ada')}",
            f"ATTENDEE;PARTSTAT=DECLINED:mailto:{EVE}",
        )
        await self.receive("ada", "REPLY", vevent(*reply, stamp="20270301T000000Z"))
        answers = await self.answers("ada")
        self.assertEqual((answers["bob"], answers["eve"]), ("ACCEPTED", "DECLINED"))

    async def test_a_renamed_organizer_changes_and_cancels(self):
        await self.put("ada", vevent(*self.people("ada", "ada", "bob", EVE)))
        await self.sent()
        await self.rename("ada", "king")
        await self.put("ada", vevent(*self.people("ada", "ada", "bob", EVE), hour=11))
        self.assertEqual(await self.times("bob"), [(8, 11)])
        [update] = await self.sent_events()
        self.assertEqual(update.main.get("ORGANIZER").value, f"mailto:{self.address('ada')}")
        await self.delete("ada")
        self.assertEqual(await self.times("bob"), [])

    async def test_a_renamed_attendee_answers(self):
        await self.put("ada", vevent(*self.people("ada", "bob")))
        await self.rename("bob", "rob")
        await self.answer("bob", "ACCEPTED")
        answers = await self.answers("ada")
        self.assertEqual((answers["bob"], "rob" in answers), ("ACCEPTED", False))

    async def test_an_outside_organizer_gets_the_answer_of_the_invited_address(self):
        await self.put("bob", vevent(*self.people(EVE, "bob")))
        await self.rename("bob", "rob")
        await self.answer("bob", "ACCEPTED")
        [mail] = await self.sent()
        self.assertIn(self.address("bob"), mail["from"])
        reply = CalendarObject(mail.get_payload(1).get_payload(decode=True))
        answers = {each.address: each.answer for each in participants(reply.main)}
        self.assertEqual(answers[self.address("bob")], "ACCEPTED")

    async def test_a_member_of_an_invited_group_is_not_added_again(self):
        await self.cloud.groups.create("lab", members=["ada", "bob", "cy"])
        await self.put("ada", vevent(*self.people("ada", "lab")))
        await self.rename("bob", "rob")
        await self.edit("ada", lambda event: event.set_text("LOCATION", "Lab"))
        self.assertEqual(len({"bob", "rob"} & set(await self.answers("ada"))), 1)

    async def test_an_app_with_the_old_address_still_invites(self):
        await self.rename("ada", "king")
        await self.put("ada", vevent(*self.people("ada", "bob")))
        await self.answer("bob", "ACCEPTED")
        self.assertEqual((await self.answers("ada"))["bob"], "ACCEPTED")

    async def test_an_app_assigns_a_task_to_the_new_address(self):
        await self.cloud.groups.create("lab", members=["ada", "bob"])
        await self.cloud.groups.update("lab", has_calendar=True)
        await self.rename("bob", "rob")
        [view] = [each for each in await self.cloud.calendars.of("ada") if each.is_of_group]
        lines = ["UID:t", "SUMMARY:Order", f"ATTENDEE:mailto:{self.address('rob')}"]
        task = ["BEGIN:VTODO", *lines, "END:VTODO"]
        await self.put("ada", task, key=view.key)
        self.assertIn("assigned a task to you", "".join(await self.news("bob")))

    async def test_a_deleted_assignee_keeps_the_last_username(self):
        await self.cloud.groups.create("lab", members=["ada", "bob"])
        await self.cloud.groups.update("lab", has_calendar=True)
        [view] = [each for each in await self.cloud.calendars.of("ada") if each.is_of_group]
        task = ["BEGIN:VTODO", "UID:t", f"ATTENDEE:mailto:{self.address('bob')}", "END:VTODO"]
        await self.put("ada", task, key=view.key)
        await self.rename("bob", "rob")
        await self.cloud.deletions.start("bob", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("bob")
        content = (await self.copy("ada", "t", view.key)).content
        self.assertEqual(assignees_of(content, self.domain, str), ["rob (former member)"])
