"""What strangers, colleagues and later owners of a name cannot do to a calendar."""

import re
import tracemalloc

from penncloud.services.base.text_index.query import parse_search
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical import rules
from penncloud.services.calendars.ical.components import MAX_LINES
from penncloud.services.calendars.ical.fields import EventFields
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.series import MAX_CHECK_STEPS, MAX_QUERY_STEPS
from penncloud.services.calendars.importing import import_file
from penncloud.services.calendars.scheduling.incoming import apply_cancel
from penncloud.services.calendars.search import EVENT
from penncloud.services.collections.collections import ObjectTooLarge
from penncloud.services.formats.ledger import Ledger
from tests.services.calendars.invitations import (
    ALARM,
    WEEKLY,
    YEAR,
    InvitationCase,
    vcalendar,
    vevent,
)

EVE = "eve@far.example"
LAB = "lab~default"


def occurrences(days, year=2027):
    return [
        vevent(f"ORGANIZER:mailto:{EVE}", f"RECURRENCE-ID:{year}04{x:02}T090000Z") for x in days
    ]


class MailTest(InvitationCase):
    def event(self, *lines):
        return vevent(*self.people(EVE, "ada"), *lines)

    async def test_an_event_never_grows_until_it_cannot_be_read(self):
        lines = ["X:1"] * (MAX_LINES // 20)
        await self.receive("ada", "REQUEST", self.event("RRULE:FREQ=DAILY;COUNT=60", *lines))
        await self.receive("ada", "CANCEL", *occurrences(range(1, 21)))
        self.assertEqual(len(await self.times("ada")), 60)

    def test_a_small_message_cannot_copy_a_large_event_many_times(self):
        event = self.event("RRULE:FREQ=DAILY", "DESCRIPTION:" + "x" * 100_000)
        stored = CalendarObject(vcalendar(event).encode())
        message = CalendarObject(vcalendar(*occurrences(range(1, 21)), method="CANCEL").encode())
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        self.assertRaises(ObjectTooLarge, apply_cancel, stored, message)
        _, peak_bytes = tracemalloc.get_traced_memory()
        self.assertLess(peak_bytes, 10 * 100_000, "the 20 copies were made")

    async def test_a_long_series_is_not_counted_again_for_each_occurrence(self):
        await self.receive("ada", "REQUEST", self.event("RRULE:FREQ=DAILY;COUNT=3000"))
        spent, spend = [], rules.Budget.spend
        self.patch(rules.Budget, "spend", lambda x, steps=1: (spent.append(steps), spend(x, steps)))
        await self.receive("ada", "CANCEL", *occurrences(range(1, 31), 2035))
        self.assertEqual(len((await self.copy("ada")).content.components), 31)
        self.assertLess(sum(spent), MAX_CHECK_STEPS + MAX_QUERY_STEPS)

    async def test_an_invitation_that_would_crowd_out_other_events_waits_for_the_user(self):
        await self.receive("ada", "REQUEST", self.event("RRULE:FREQ=HOURLY"), is_proven=False)
        self.assertIsNone(await self.copy("ada"))
        await self.receive("ada", "REQUEST", self.event())
        await self.receive("ada", "REQUEST", self.event("RRULE:FREQ=HOURLY", "SEQUENCE:1"))
        self.assertEqual(await self.times("ada"), [(8, 9)])

    async def test_a_public_link_shows_it_only_after_the_answer(self):
        sharing = self.cloud.feature(CalendarsFeature).sharing
        link = await sharing.set_link(await self.cloud.calendars.open("ada"), "read")

        async def shown():
            view = await sharing.open_link(*link.path.split("/")[-2:])
            return len(await view.occurrences(*YEAR))

        await self.receive("ada", "REQUEST", self.event(), is_proven=False)
        self.assertEqual(await shown(), 0)
        await self.answer("ada", "ACCEPTED")
        self.assertEqual(await shown(), 1)


class ColleaguesTest(InvitationCase):
    async def setUp(self):
        await super().setUp()
        self.feature = self.cloud.feature(CalendarsFeature)
        await self.cloud.groups.create("lab", members=["ada", "cy"])
        await self.cloud.groups.update("lab", has_calendar=True)

    async def test_a_copy_of_a_meeting_sends_nothing_in_the_name_of_its_organizer(self):
        people = self.people("ada", "bob", EVE)
        await self.put("ada", vevent(*people), key=LAB)
        await self.sent()
        await self.put("cy", vevent(*people))
        await self.cloud.groups.remove("lab", "cy")
        await self.put("cy", vevent(*people, hour=20))
        self.assertEqual((await self.times("bob"), await self.sent()), ([(8, 9)], []))

    async def test_an_heir_sends_only_from_addresses_that_are_the_heirs(self):
        await self.put("ada", vevent(*self.people("ada", EVE)))
        await self.sent()
        await self.feature.hand_over("ada", "bob")
        inherited = (await self.cloud.calendars.of("bob"))[1]
        await self.put("bob", vevent(*self.people("ada", EVE), hour=20), key=inherited.key)
        self.assertEqual([x["from"] for x in await self.sent()], [self.address("bob")])

    async def test_a_search_does_not_tell_that_a_private_event_matches(self):
        await self.put("ada", vevent("SUMMARY:Lawyer", "CLASS:PRIVATE", day=20), key=LAB)
        await self.put("cy", vevent("SUMMARY:Lawyer", uid="probe"), key=LAB)
        found = [
            await self.feature.search(user, parse_search("lawyer"), 1, EVENT, "")
            for user in ("ada", "cy")
        ]
        self.assertEqual([x.has_more for x in found], [True, False])

    async def test_private_events_and_alarms_are_deleted_with_their_user(self):
        await self.scheduling.rooms.put("root", "hall")
        secret = vevent(*self.people("ada", "room+hall"), "CLASS:PRIVATE", uid="secret", day=9)
        await self.put("ada", secret, key=LAB)
        for user in ("ada", "cy"):
            await self.put(user, vevent(*ALARM), key=LAB)
        view = await self.cloud.calendars.open("bob")
        await self.feature.sharing.share(view, ["ada"], "write")
        await self.put("ada", vevent(*ALARM), key="bob~default")
        await self.feature.delete("ada")
        self.assertEqual(await self.times("ada", LAB), [(8, 9)])
        self.assertEqual(await self.times("cy", "_rooms~hall"), [])
        for key in (LAB, "bob~default"):
            self.assertNotIn(b"VALARM", (await self.copy("ada", key=key)).data)
        self.assertIn(b"VALARM", (await self.copy("cy", key=LAB)).data)

    async def test_an_event_that_is_moved_away_sends_nothing_in_the_name_of_its_organizer(self):
        item = await self.put("ada", vevent(*self.people("ada")), key=LAB)
        lab, own = [await self.cloud.calendars.open("cy", key) for key in (LAB, "default")]
        await self.feature.editor.update(lab, item.name, EventFields(), target=own)
        await self.put("cy", vevent(*self.people("ada", EVE)))
        self.assertEqual(await self.sent(), [])

    async def test_an_export_has_the_own_private_events_of_groups_and_the_subscriptions(self):
        for user in ("ada", "cy"):
            await self.put(user, vevent("CLASS:PRIVATE", uid=user), key=LAB)
        await self.put("ada", vevent(), key=LAB)
        await self.feature.subscriptions.subscribe_later(
            "ada", "ada:secret@far.example/a.ics", "Fair"
        )
        files = {
            each.path: b"".join([piece async for piece in each.content])
            async for each in self.feature.export("ada")
        }
        self.assertEqual(re.findall(rb"UID:(\w+)", files["Private events in lab.ics"]), [b"ada"])
        self.assertEqual(files["Subscriptions.txt"], b"Fair: https://far.example/a.ics\n")


class LeavingOrganizerTest(InvitationCase):
    async def setUp(self):
        await super().setUp()
        await self.cloud.groups.create("lab", members=["ada", "cy"])
        await self.cloud.groups.update("lab", has_calendar=True, has_folder=True)
        await self.scheduling.rooms.put("root", "hall")
        self.lines = [*self.people("ada", "ada", "bob", "cy", EVE, "room+hall"), WEEKLY]

    async def invite(self, *lines, key="default"):
        await self.put("ada", vevent(*self.lines, *lines), key=key)
        await self.sent()

    async def delete_owner(self, name, new_owner=""):
        deletions = self.cloud.deletions
        start = deletions.start_group if name == "lab" else deletions.start
        await start(name, new_owner, actor="root", erase_now=True)
        await deletions.run(name)

    async def mailed(self):
        return [(x["from"], x["subject"].partition(":")[0]) for x in await self.sent()]

    async def assert_cancelled_by(self, sender):
        self.assertEqual(await self.mailed(), [(self.address(sender), "Canceled")])
        self.assertEqual([*await self.times("bob"), *await self.times("bob", "_rooms~hall")], [])

    async def test_deleting_a_calendar_cancels_its_meetings_but_not_imported_ones(self):
        view = await self.cloud.calendars.create("ada", "Work", name="work")
        imported = vcalendar(vevent(*self.people("ada", EVE), uid="old")).encode()
        await import_file(self.cloud.calendars, "ada", imported, Ledger(), view)
        await self.invite(key="work")
        await self.cloud.calendars.delete(view)
        await self.assert_cancelled_by("ada")

    async def test_deleting_a_user_cancels_the_meetings(self):
        await self.invite()
        await self.delete_owner("ada")
        await self.assert_cancelled_by("ada")

    async def test_deleting_a_user_declines_the_invitations_also_with_an_heir(self):
        await self.invite()
        await self.receive("bob", "REQUEST", vevent(*self.people(EVE, "bob"), uid="far"))
        for user in ("bob", "cy"):
            await self.answer(user, "ACCEPTED")
        await self.sent()
        await self.delete_owner("bob")
        self.assertEqual(await self.mailed(), [(self.address("bob"), "Declined")])
        await self.delete_owner("cy", "ada")
        answers = await self.answers("ada")
        self.assertEqual([answers["bob"], answers["cy"]], ["DECLINED"] * 2)
        self.assertEqual(len(await self.times("ada")), 4)

    async def test_deleting_a_group_cancels_also_its_private_meetings(self):
        await self.invite("CLASS:PRIVATE", key=LAB)
        await self.delete_owner("lab")
        await self.assert_cancelled_by("ada")

    async def test_meetings_go_on_with_an_heir(self):
        await self.invite()
        await self.delete_owner("ada", "cy")
        self.assertEqual(await self.mailed(), [])
        for key in ("default", "_rooms~hall"):
            self.assertEqual(len(await self.times("bob", key)), 4)
        await self.cloud.calendars.delete((await self.cloud.calendars.owned_by("cy"))[1])
        await self.assert_cancelled_by("ada")

    async def test_the_member_who_changes_a_meeting_takes_over_from_one_who_has_left(self):
        await self.invite(key=LAB)
        await self.cloud.groups.remove("lab", "ada")
        await self.put("cy", vevent(*self.lines, *ALARM), key=LAB)
        self.assertEqual(await self.mailed(), [])
        # The second change still names ada, as an undo does.
        for hour, news in ((11, "Invitation"), (14, "Updated invitation")):
            await self.put("cy", vevent(*self.lines, hour=hour), key=LAB)
            self.assertEqual(await self.mailed(), [(self.address("cy"), news)])
            for key in ("default", "_rooms~hall"):
                self.assertEqual((await self.times("bob", key))[0], (8, hour))
        await self.answer("bob", "ACCEPTED")
        self.assertEqual((await self.answers("cy", calendar=LAB))["bob"], "ACCEPTED")
        self.assertEqual([await self.copy(user) for user in ("ada", "cy")], [None, None])

    async def test_a_member_cancels_the_meeting_of_a_deleted_user_under_the_own_address(self):
        await self.invite(key=LAB)
        await self.delete_owner("ada")
        await self.delete("cy", key=LAB)
        await self.assert_cancelled_by("cy")
