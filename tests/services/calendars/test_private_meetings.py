"""Changes of a meeting reach the attendees' copies, above all its privacy."""

from unittest import mock

from penncloud.services.calendars.ical.components import Property
from penncloud.services.calendars.ical.fields import EventFields
from penncloud.services.identity.quotas import QuotaExceeded
from tests.services.calendars.invitations import ALARM, WEEKLY, TrashCase, vevent

EVE, SECOND = "eve@far.example", "20270315T090000Z"


class CopyCase(TrashCase):
    """cy reads the calendar of bob."""

    async def setUp(self):
        await super().setUp()
        await self.feature.sharing.share(await self.calendars.open("bob"), ["cy"], "read")

    async def invite(self, *lines):
        await self.put("ada", vevent(*self.people("ada", "bob"), *lines))

    async def set_private(self, user, is_private):
        view = await self.calendars.open(user)
        name = (await view.find("meeting")).name
        await self.feature.editor.update(view, name, EventFields(is_private=is_private))

    async def is_hidden(self):
        return b"Review" not in (await self.copy("cy", key="bob~default")).data


class PrivacyTests(CopyCase):
    async def test_it_follows_the_organizer_and_keeps_the_answer(self):
        await self.invite()
        await self.answer("bob", "ACCEPTED")
        for is_private in (True, False):
            await self.set_private("ada", is_private)
            self.assertEqual(await self.is_hidden(), is_private)
        self.assertEqual(await self.answers("bob"), {"bob": "ACCEPTED"})

    async def test_that_of_the_attendee_stays(self):
        await self.invite()
        await self.set_private("bob", True)
        for is_private in (True, False):
            await self.set_private("ada", is_private)
            self.assertTrue(await self.is_hidden())

    async def test_an_app_of_the_attendee_cannot_drop_it(self):
        await self.invite("CLASS:PRIVATE")
        await self.edit("bob", lambda event: event.remove("CLASS"))
        self.assertTrue(await self.is_hidden())

    async def test_it_is_mailed(self):
        await self.put("ada", vevent(*self.people("ada", EVE)))
        await self.sent()
        await self.set_private("ada", True)
        self.assertEqual([each.is_private for each in await self.sent_events()], [True])

    async def test_it_reaches_an_attendee_of_another_occurrence(self):
        override = vevent(*self.people("ada", "bob"), f"RECURRENCE-ID:{SECOND}", day=15)
        for lines in ((), ("CLASS:CONFIDENTIAL",)):
            await self.put("ada", vevent(*self.people("ada"), WEEKLY, *lines), override)
        self.assertTrue(await self.is_hidden())

    async def test_it_reaches_an_attendee_whom_the_same_edit_removes(self):
        await self.invite()
        await self.put("ada", vevent(*self.people("ada"), "CLASS:PRIVATE"))
        self.assertTrue(await self.is_hidden())

    async def test_it_reaches_an_attendee_whom_an_earlier_edit_has_removed(self):
        await self.invite()
        await self.put("ada", vevent(*self.people("ada")))
        self.assertFalse(await self.is_hidden())
        await self.set_private("ada", True)
        self.assertTrue(await self.is_hidden())

    async def test_it_reaches_a_copy_in_the_trash(self):
        await self.feature.sharing.share(await self.calendars.open("bob"), ["cy"], "write")
        await self.invite()
        await self.wait(1)
        await self.delete("bob")
        self.assertEqual(await self.titles("cy"), ["Review"])
        await self.set_private("ada", True)
        self.assertEqual(await self.titles("cy"), [])
        await self.restore("Review", "bob")
        self.assertTrue(await self.is_hidden())

    async def test_it_reaches_a_full_calendar(self):
        await self.invite()
        change = self.calendars.collections.change

        async def change_within_quota(collection, *changes, ignores_quota):
            if collection.owner == "bob" and not ignores_quota:
                raise QuotaExceeded("full")
            return await change(collection, *changes, ignores_quota=ignores_quota)

        with mock.patch.object(
            type(self.calendars.collections), "change", staticmethod(change_within_quota)
        ):
            await self.set_private("ada", True)
        self.assertTrue(await self.is_hidden())


class OtherChangeTests(CopyCase):
    async def test_each_line_of_the_organizer_arrives(self):
        await self.invite(WEEKLY)
        for line in (
            Property("STATUS", "TENTATIVE"),
            Property("PRIORITY", "1"),
            Property("GEO", "52.5;13.4"),
            Property("X-GOOGLE-CONFERENCE", "https://meet.example/a"),
            Property("ATTACH", "https://files.example/a", ";FILENAME=a"),
            Property("ATTACH", "https://files.example/a", ";FILENAME=b"),
            Property("EXRULE", "FREQ=MONTHLY;BYMONTHDAY=22"),
        ):
            await self.edit("ada", lambda event, line=line: event.set(line))
            self.assertEqual((await self.copy("bob")).content.main.get(line.name), line)

    async def test_another_zone_at_the_same_instant_moves_the_series(self):
        def to_berlin(event):
            event.set(Property("DTSTART", "20270308T100000", ";TZID=Europe/Berlin"))
            event.set(Property("DTEND", "20270308T110000", ";TZID=Europe/Berlin"))

        await self.invite(WEEKLY)
        await self.edit("ada", to_berlin)
        self.assertEqual(await self.times("bob"), [(8, 10), (15, 10), (22, 10), (29, 10)])

    async def test_what_is_personal_to_the_organizer_sends_nothing(self):
        await self.invite()
        etag = (await self.copy("bob")).etag
        await self.invite("TRANSP:TRANSPARENT", "CATEGORIES:Work", "X-MOZ-GENERATION:2", *ALARM)
        self.assertEqual((await self.copy("bob")).etag, etag)

    async def test_an_app_renames_also_an_occurrence_that_somebody_has_declined(self):
        await self.invite(WEEKLY)
        await self.answer("bob", "DECLINED", SECOND)
        await self.edit("ada", lambda event: event.set_text("SUMMARY", "Retro"))
        event = (await self.copy("bob")).content.find(SECOND).component
        self.assertEqual(event.text("SUMMARY"), "Retro")
