"""An attendee deletes occurrences of a series."""

from penncloud.services.calendars.ical.fields import Alarm, BadEvent, EventFields
from penncloud.services.calendars.undo import steps_back, undo
from tests.services.calendars.invitations import WEEKLY, TrashCase, vevent

EVE, LATER, ENDLESS = "eve@far.example", "20270302T000000Z", "RRULE:FREQ=WEEKLY"
KEYS = FIRST, SECOND, THIRD, FOURTH = [f"202703{day:02}T090000Z" for day in (8, 15, 22, 29)]
YES, NO = "ACCEPTED", "DECLINED"


class AbsenceCase(TrashCase):
    async def leave(self, key, scope="following"):
        """Delete as bob, and return the steps that undo it."""
        view, item = await self.calendars.open("bob"), await self.copy("bob")
        await self.feature.editor.delete(view, item.name, key=key, scope=scope)
        return await steps_back(view, item, None)

    async def days(self):
        return [day for day, _ in await self.times("bob")][:4]


class ColleagueTests(AbsenceCase):
    async def invite(self, rule):
        await self.put("ada", vevent(*self.people("ada", "bob", "cy"), rule))
        await self.answer("bob", YES)

    async def told(self, user="ada"):
        return [(await self.answers(user, key))["bob"] for key in KEYS]

    async def change(self, **fields):
        view = await self.calendars.open("ada")
        await self.feature.editor.update(view, "meeting.ics", EventFields(**fields))

    async def check_rest(self, rule):
        await self.invite(rule)
        await self.leave(THIRD)
        for user in ("ada", "cy"):
            self.assertEqual(await self.told(user), [YES, YES, NO, NO])
        self.assertRegex("\n".join(await self.news("ada")), "has declined “Review”: .*22")
        await self.change(title="Retro")
        self.assertEqual(await self.days(), [8, 15])
        await self.answer("bob", "TENTATIVE")
        self.assertEqual(await self.told(), ["TENTATIVE", "TENTATIVE", NO, NO])
        await self.delete("bob")
        self.assertEqual(await self.told(), [NO] * 4)

    async def test_a_short_rest_is_declined_and_stays_deleted(self):
        await self.check_rest(WEEKLY)

    async def test_an_endless_rest_is_declined_and_stays_deleted(self):
        await self.check_rest(ENDLESS)

    async def test_undo_takes_the_refusal_back(self):
        await self.invite(ENDLESS)
        for key, scope in ((SECOND, "this"), (THIRD, "following")):
            steps = await self.leave(key, scope)
            await undo(self.calendars, self.scheduling, self.feature.alarms, "bob", steps)
            self.assertEqual(await self.told(), [YES] * 4)
        await self.change(title="Retro")
        self.assertEqual(await self.days(), [8, 15, 22, 29])
        await self.answer("bob", NO)
        self.assertEqual(await self.told(), [NO] * 4)

    async def test_a_second_deletion_begins_earlier(self):
        await self.invite(ENDLESS)
        await self.leave(FOURTH)
        await self.leave(SECOND)
        self.assertEqual(await self.told(), [YES, NO, NO, NO])

    async def test_a_new_time_is_a_new_invitation(self):
        await self.invite(WEEKLY)
        await self.leave(THIRD)
        await self.put("ada", vevent(*self.people("ada", "bob"), WEEKLY, hour=15))
        self.assertEqual(await self.days(), [8, 15, 22, 29])
        self.assertEqual(await self.answers("bob"), {"bob": "NEEDS-ACTION"})

    async def test_dates_that_are_added_after_a_short_rest_arrive(self):
        await self.invite("RRULE:FREQ=WEEKLY;COUNT=3")
        await self.leave(SECOND)
        await self.change(rule="FREQ=WEEKLY;COUNT=4")
        self.assertEqual(await self.told(), [YES, NO, NO, YES])
        self.assertEqual(await self.days(), [8, 29])
        await self.change(title="Retro")
        self.assertEqual(await self.days(), [8, 29])

    async def test_one_of_two_single_invitations_is_declined(self):
        people = self.people("ada", "bob")
        overrides = [
            vevent(*people, f"RECURRENCE-ID:{key}", day=int(key[6:8])) for key in (SECOND, THIRD)
        ]
        await self.put("ada", vevent(*self.people("ada"), WEEKLY), *overrides)
        await self.leave(THIRD, "this")
        self.assertEqual(await self.answers("ada", THIRD), {"bob": NO})

    async def test_what_no_reply_can_express_is_refused(self):
        await self.invite("RRULE:FREQ=DAILY")
        with self.assertRaisesRegex(BadEvent, "ask the organizer"):
            await self.leave("20271201T090000Z")

    async def test_an_attendee_cannot_split_the_series(self):
        await self.invite(WEEKLY)
        view, name = await self.calendars.open("bob"), (await self.copy("bob")).name
        with self.assertRaisesRegex(BadEvent, "only the organizer"):
            fields = EventFields(alarms=[Alarm(3)])
            await self.feature.editor.update(view, name, fields, key=THIRD, scope="following")


class OutsiderTests(AbsenceCase):
    def event(self, *lines, **more):
        return vevent(*self.people(EVE, "bob"), *lines, **more)

    async def setUp(self):
        await super().setUp()
        await self.receive("bob", "REQUEST", self.event(WEEKLY))
        await self.answer("bob", YES)
        await self.sent()

    async def test_each_occurrence_is_declined_by_a_mail_of_its_own(self):
        await self.leave(THIRD)
        replies = [each.components for each in await self.sent_events()]
        self.assertEqual(
            sorted(
                (x.text("RECURRENCE-ID"), x.get("ATTENDEE").parameter("PARTSTAT"))
                for [x] in replies
            ),
            [(THIRD, NO), (FOURTH, NO)],
        )

    async def test_an_update_brings_back_only_the_occurrence_that_it_asks_about(self):
        await self.leave(SECOND, "this")
        await self.leave(FOURTH)
        await self.receive("bob", "REQUEST", self.event(WEEKLY, "LOCATION:Lab", stamp=LATER))
        self.assertEqual(await self.days(), [8, 22])
        moved = self.event(f"RECURRENCE-ID:{SECOND}", "SEQUENCE:1", day=16, stamp=LATER)
        await self.receive("bob", "REQUEST", moved)
        self.assertEqual(await self.days(), [8, 16, 22])
        self.assertEqual(await self.answers("bob", SECOND), {"bob": "NEEDS-ACTION"})
