"""The pages of the calendar, as a browser without scripts and as their scripts use them."""

import html
import json
import re
from unittest.mock import patch

from twisted.internet.defer import Deferred
from twisted.internet.testing import MemoryReactorClock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.web.calendars import _listing
from tests.harness.costs import CostCase
from tests.services.calendars.case import event
from tests.web.api.case import PASSWORD
from tests.web.calendars.pages_case import JSON, MONDAY, Form, PagesCase
from tests.web.core.stream_request import StreamRequest
from tests.web.frontend import start_frontend


class FormTests(PagesCase):
    async def test_the_address_of_a_new_event_fills_in_its_texts_and_attendees(self):
        query = "title=%3Cb%3ETea&description=One%0ATwo&attendees=Eve+%3Ceve@far.example%3E"
        await self.save(await self.form(f"/calendar/new?start=2023-12-04T09:00&{query}"))
        page = (await self.browser.get((await self.events())[0]["url"])).text
        for text in ("&lt;b&gt;Tea", "One\nTwo", "eve@far.example"):
            self.assertIn(text, page)

    async def test_a_form_that_is_sent_again_creates_one_event(self):
        form = await self.form("/calendar/new?start=2023-12-04T09:00")
        answers = [await self.save(form, title=x) for x in ("Tea", "Tea", "Walk")]
        self.assertEqual([each.status for each in answers], [200] * 3)
        self.assertEqual(sorted(await self.shown()), ["12-04T09:00 Tea", "12-04T09:00 Walk"])
        await self.create()
        self.assertEqual(len(await self.shown()), 3)

    async def test_an_event_is_in_the_zone_of_each_reader(self):
        await self.create(title="<b>Tea</b>", zone="new york", reminder=["10"], place="Lab")
        self.assertEqual(await self.shown(), ["12-04T15:00 <b>Tea</b>"])
        in_tokyo = await self.browser_of("ada", "Asia/Tokyo")
        self.assertEqual(await self.shown(in_tokyo), ["12-04T23:00 <b>Tea</b>"])
        page = (await self.browser.get((await self.events())[0]["url"])).text
        for text in ("&lt;b&gt;Tea", "15:00", "09:00 in America/New York", "10 minutes before"):
            self.assertIn(text, page.replace("</time>", ""))

    async def test_whole_days_include_the_last_one_in_every_zone(self):
        await self.create(all_day="on", end_date="2023-12-05")
        in_hawaii = await self.browser_of("ada", "Pacific/Honolulu")
        agenda = await in_hawaii.get("/calendar?view=agenda&date=2023-12-01")
        days = re.findall(r"<h2>\w+, (\d+) December", agenda.text)
        self.assertEqual((days, agenda.text.count(">All day<")), (["4", "5"], 2))

    async def test_repetitions_are_stored_and_told_in_words(self):
        weekly = {"repeat": "weekly", "days": ["MO", "TH"], "interval": "2"}
        monthly = {"repeat": "monthly", "monthly": "weekday", "ends": "on", "until": "2024-01-01"}
        for fields, days, words in (
            (
                weekly | {"ends": "after", "count": "3"},
                ["12-04", "12-07", "12-18"],
                "Every 2 weeks on Monday and Thursday, 3 times",
            ),
            (monthly, ["12-04", "01-01"], "Every month on the first Monday, until 1 January 2024"),
            ({"repeat": "monthly", "monthly": "last_day"}, ["12-31"], "month on the last day"),
            ({"repeat": "yearly"}, ["12-04"], "Every year on 4 December"),
        ):
            created = await self.create(**fields)
            self.assertEqual([each[:5] for each in await self.shown()], days)
            url = (await self.events())[0]["url"]
            self.assertIn(words, (await self.browser.get(url)).text)
            again = (await self.form(url.replace("/events/", "/edit/"))).fields
            for name, value in fields.items():
                self.assertEqual(again[name], value if isinstance(value, list) else [value])
            await self.undo(created)

    async def test_a_refused_form_names_the_cause_and_keeps_the_text(self):
        spring = {"start_date": "2024-03-31", "end_date": "2024-03-31", "start_time": "02:30"}
        for fields, cause in (
            ({"end_time": "08:00"}, "ends before it starts"),
            ({"zone": "Mars"}, "is not a time zone"),
            ({"start_date": "4.12."}, "such as 2027-01-31"),
            ({"repeat": "daily", "interval": "0"}, "from 1 to 9999"),
            ({"attendees": "kim@"}, "kim@"),
            ({"calendar": "gone"}, "does not exist"),
            (spring, "clocks go forward"),
        ):
            answer = await self.create(description="Bring cups", **fields)
            self.assertIn(cause, re.search('id="problem">(.*)', answer.text)[1])
            self.assertEqual(
                (answer.status, Form(answer).fields["description"]), (400, ["Bring cups"])
            )
        self.assertEqual(await self.shown(), [])

    async def test_what_the_user_does_not_change_stays_as_the_app_wrote_it(self):
        kept = (
            "DTSTART:20231204T080030Z",
            "RRULE:FREQ=YEARLY;BYWEEKNO=49",
            "LOCATION:Hall\\nMain Street",
            "X-APP:yes",
        )
        alarm = "BEGIN:VALARM", "ACTION:AUDIO", "TRIGGER:-PT7M", "END:VALARM"
        await self.store(*kept, *alarm)
        await self.save(await self.form(), title="New", scope="all")
        for line in (*kept, "SUMMARY:New", "ACTION:AUDIO", "TRIGGER:-PT7M"):
            self.assertIn(line, await self.data())

    async def test_this_the_following_or_all(self):
        await self.store(*MONDAY, "RRULE:FREQ=WEEKLY;BYDAY=MO;COUNT=4", "SUMMARY:a")
        for at, scope, changes in (
            ("20231204", "all", {"place": "Lab"}),
            (
                "20231211",
                "this",
                {"title": "b", "start_date": "2023-12-12", "end_date": "2023-12-12"},
            ),
            ("20231218", "following", {"title": "c"}),
        ):
            form = await self.form(f"/calendar/default/edit/one?at={at}T080000Z")
            self.assertEqual((await self.save(form, scope=scope, **changes)).status, 200)
        expected = ["12-04T09:00 a", "12-12T09:00 b", "12-18T09:00 c", "12-25T09:00 c"]
        self.assertEqual(await self.shown(), expected)
        self.assertEqual({each["place"] for each in await self.events()}, {"Lab"})

    async def test_the_form_of_a_deleted_event_can_add_it_again(self):
        await self.store(*MONDAY)
        form = await self.form()
        await (await self.cloud.calendars.open("ada")).delete("one")
        refused = await self.save(form, title="Typed")
        self.assertEqual((refused.status, await self.shown()), (409, []))
        await self.save(Form(refused))
        self.assertEqual(await self.shown(), ["12-04T09:00 Typed"])


class GridTests(PagesCase):
    async def test_a_moved_series_keeps_its_zone_and_can_be_taken_back(self):
        await self.store(*MONDAY, "RRULE:FREQ=WEEKLY;COUNT=3", "SUMMARY:a")
        self.browser.cookies["penncloud_zone"] = "Europe/London"
        before = await self.shown()
        moved = await self.move((await self.events())[1], "12-12T10:00", "12-12T12:00", "following")
        self.assertEqual(await self.shown(), ["12-04T08:00 a", "12-12T10:00 a", "12-19T10:00 a"])
        name = re.search("events/([^?]*)", (await self.events())[1]["url"])[1]
        self.assertIn("DTSTART;TZID=Europe/Berlin:20231212T110000", await self.data(name))
        await self.undo(moved)
        self.assertEqual(await self.shown(), before)

    async def test_neither_a_move_nor_an_undo_overwrites_a_newer_change(self):
        await self.store("DTSTART;VALUE=DATE:20231204", "SUMMARY:a")
        [old] = await self.events()
        moved = await self.move(old, "12-05T00:00", "12-07T00:00")
        self.assertEqual((await self.move(old, "12-09T00:00", "12-10T00:00")).status, 409)
        await self.save(await self.form(), title="b")
        self.assertEqual((await self.undo(moved)).status, 409)
        [new] = await self.events()
        self.assertEqual((new["title"], new["end"], new["allDay"]), ("b", "2023-12-07T00:00", True))

    async def test_a_deletion_can_be_taken_back_without_scripts(self):
        await self.store(*MONDAY, "SUMMARY:a")
        [shown] = await self.events()
        page = await self.browser.post("/calendar/default/delete/one", {"etag": shown["etag"]})
        self.assertEqual(await self.shown(), [])
        steps = html.unescape(re.search('name="undo" value="([^"]*)"', page.text)[1])
        await self.browser.post("/calendar/undo", {"undo": steps})
        self.assertEqual(await self.shown(), ["12-04T09:00 a"])

    async def test_tasks_are_not_listed_but_have_a_page(self):
        await self.store("SUMMARY:Sweep", kind="VTODO")
        await self.store("DUE:20231204T090000Z", name="due", kind="VTODO")
        self.assertEqual(await self.shown(), [])
        self.assertIn("Sweep", (await self.browser.get("/calendar/default/events/one")).text)
        self.assertEqual((await self.browser.get("/calendar/default/events/due")).status, 200)
        self.assertEqual((await self.browser.get("/calendar/default/edit/due")).status, 400)

    async def test_too_many_events_are_cut_with_a_message(self):
        await self.store(*MONDAY, "RRULE:FREQ=DAILY")
        with patch.object(_listing, "MAX_SHOWN", 3):
            self.assertEqual(len(await self.shown()), 3)
            self.assertIn(
                "Only the first 3", (await self.browser.get("/calendar?date=2023-12-06")).text
            )

    async def test_the_home_page_has_the_events_of_the_readers_day(self):
        await self.store("DTSTART:20231114T120000Z", "SUMMARY:Lunch")
        self.assertIn("Lunch", (await self.browser.get("/")).text)
        self.browser.cookies["penncloud_zone"] = "Asia/Tokyo"
        self.assertIn("No events today", (await self.browser.get("/")).text)

    async def test_calendars_are_created_renamed_hidden_and_deleted(self):
        await self.browser.post("/calendar/add", {"title": "Work", "color": "#d13b3b"})
        key = (await self.cloud.calendars.of("ada"))[1].key
        await self.create(calendar=key)
        await self.browser.post(f"/calendar/{key}/settings", {"title": "Job", "color": "#2f8f46"})
        self.assertEqual(
            [(x["note"], x["color"]) for x in await self.events()], [("Job", "#2f8f46")]
        )
        for is_shown, count in (("", 0), ("on", 1)):
            await self.browser.post(f"/calendar/{key}/visibility", {"is_shown": is_shown})
            self.assertEqual(len(await self.events()), count)
        self.assertEqual((await self.browser.post(f"/calendar/{key}/delete")).status, 400)
        await self.browser.post(f"/calendar/{key}/delete", {"confirmed": "on"})
        self.assertEqual(await self.shown(), [])

    async def test_others_see_and_change_only_what_their_right_allows(self):
        await self.store(*MONDAY, "SUMMARY:Tea")
        await self.store(*MONDAY, "SUMMARY:Doctor", "CLASS:PRIVATE", name="two")
        view, grace = await self.cloud.calendars.open("ada"), await self.browser_of("grace")
        etag = (await view.get("one")).etag
        fields = {"etag": etag, "start": "2023-12-05T09:00", "end": "2023-12-05T10:00"}
        step = {"calendar": "ada~default", "name": "one", "etag": etag, "earlier": ""}

        async def statuses():
            answers = [
                await grace.get(f"/calendar/ada~default/{x}/one") for x in ("events", "edit")
            ]
            answers += [
                await grace.post(f"/calendar/ada~default/{x}/one", fields)
                for x in ("move", "delete")
            ]
            answers.append(await grace.post("/calendar/undo", {"undo": json.dumps([step])}))
            return [each.status for each in answers]

        self.assertEqual(await statuses(), [404] * 5)
        await self.sharing.share(view, ["grace"], "read")
        self.assertEqual(await statuses(), [200, 403, 403, 403, 403])
        await self.sharing.share(view, ["grace"], "write")
        shown = [(each["title"], each["canMove"]) for each in await self.events(grace)]
        self.assertEqual(shown, [("Tea", True), ("Busy", False)])
        for action in ("events", "edit"):
            self.assertNotIn(
                "Doctor", (await grace.get(f"/calendar/ada~default/{action}/two")).text
            )
        await self.sharing.unshare(view, "grace")
        self.assertEqual((await statuses(), await self.events(grace)), ([404] * 5, []))


class AttendeeTests(PagesCase):
    async def test_an_invitation_is_answered_and_survives_an_undone_deletion(self):
        await self.create(attendees="grace")
        grace = await self.browser_of("grace")
        [invited] = await self.events(grace)
        self.assertEqual((invited["state"], invited["canMove"]), ("unanswered", False))
        self.assertIn("Going?", (await grace.get(invited["url"])).text)
        form = Form(await grace.get(invited["url"].replace("/events/", "/edit/")))
        await grace.post(form.action, form.fields | {"reminder": ["5"]})
        await grace.post(invited["url"].replace("/events/", "/answer/"), {"answer": "TENTATIVE"})
        self.assertIn("5 minutes before", (await grace.get(invited["url"])).text)
        [own] = await self.events()
        self.assertIn(">Maybe<", (await self.browser.get(own["url"])).text)
        path = own["url"].replace("/events/", "/delete/")
        deleted = await self.browser.post(path, {"etag": own["etag"]}, accept=JSON)
        self.now += 5
        await self.undo(deleted)
        [again] = await self.events(grace)
        self.assertNotEqual(again["state"], "cancelled")

    async def meeting_of_a_colleague(self):
        """Return the browser of an attendee outside the group. `browser` becomes another member's."""
        for name in ("kim", "lee"):
            await self.cloud.accounts.create(name, PASSWORD)
        await self.cloud.groups.create("lab", members=["ada", "kim"])
        await self.cloud.groups.update("lab", has_calendar=True)
        await self.create(
            calendar="lab~default", attendees="lee", repeat="daily", ends="after", count="3"
        )
        self.browser = await self.browser_of("kim")
        return await self.browser_of("lee")

    async def test_attendees_keep_the_following_events_that_a_colleague_changes(self):
        attendee = await self.meeting_of_a_colleague()
        await self.move((await self.events())[1], "12-05T11:00", "12-05T12:00", "following")
        expected = ["12-04T09:00 Tea", "12-05T11:00 Tea", "12-06T11:00 Tea"]
        self.assertEqual(sorted(await self.shown(attendee)), expected)

    async def test_there_is_no_undo_that_would_leave_attendees_with_a_cancellation(self):
        await self.meeting_of_a_colleague()
        first = (await self.events())[0]
        path = first["moveUrl"].replace("/move/", "/delete/")
        answer = await self.browser.post(path, {"etag": first["etag"], "scope": "all"}, accept=JSON)
        self.assertEqual((await self.shown(), json.loads(answer.text)["undo"]), ([], ""))

    async def test_saving_and_moving_tell_that_a_room_is_taken(self):
        room = await self.cloud.scheduling.rooms.put("admin", "lab", title="Lab")
        answers = [await self.create(title=x, rooms=room.address) for x in ("A", "B")]
        for start, end in (("12-04T11:00", "12-04T12:00"), ("12-04T09:30", "12-04T10:30")):
            [second] = [each for each in await self.events() if each["title"] == "B"]
            answers.append(await self.move(second, start, end))
        refused = answers.pop()
        self.assertEqual(
            [json.loads(each.text)["message"] for each in answers],
            [
                "Event created",
                "Event created, but Lab is not available",
                "Event moved",
            ],
        )
        self.assertEqual(refused.status, 400)
        self.assertIn("Lab is not available at the new time", refused.text)
        [second] = [each for each in await self.events() if each["title"] == "B"]
        form = await self.form(second["url"].replace("/events/", "/edit/"))
        times = {"start_time": "09:30", "end_time": "10:30"}
        self.assertIn('name="release_rooms"', (await self.save(form, **times)).text)
        saved = await self.save(form, **times, release_rooms="1")
        self.assertEqual(json.loads(saved.text)["message"], "Event saved, but Lab is not available")

    async def test_free_times_show_people_and_rooms_but_no_titles(self):
        await self.cloud.scheduling.rooms.put("admin", "lab", title="Lab")
        [room] = await self.cloud.scheduling.rooms.all()
        await self.create(title="Secret", rooms=room.address)
        grace = await self.browser_of("grace")
        form = Form(await grace.get("/calendar/new?start=2023-12-04T09:30"))
        asked = form.fields | {"attendees": "ada, kim@example.org", "rooms": room.address}
        page = (await grace.post("/calendar/free-times", asked)).text
        states = re.findall(r'class="state \w+">(\w+)', page)
        self.assertEqual(states, ["Free", "Busy", "Busy", "Unknown"])
        self.assertNotIn("Secret", page)
        await self.cloud.groups.create("team", members=["ada", "grace"])
        page = (await grace.post("/calendar/free-times", form.fields | {"attendees": "team"})).text
        rows = re.findall(r'(?s)<bdi>(\w+).*?class="state \w+">(\w+)', page)
        self.assertEqual(rows, [("You", "Free"), ("ada", "Busy")])


class LiveTests(SynchronousTestCase):
    def test_changes_arrive_only_while_a_calendar_is_shared(self):
        context = start_frontend(MemoryReactorClock()).context
        cloud, sharing = context.cloud, context.cloud.feature(CalendarsFeature).sharing

        def do(coroutine):
            return self.successResultOf(Deferred.fromCoroutine(coroutine))

        def is_told_of(coroutine):
            do(coroutine)
            return bool(request.events())

        _, bob = (do(cloud.accounts.create(name, "a good password")) for name in ("ann", "bob"))
        request = StreamRequest(do(cloud.sessions.start(bob)), "calendars")
        self.addCleanup(self.successResultOf, Deferred.fromCoroutine(context.events.serve(request)))
        self.addCleanup(context.events.end)
        self.assertEqual(request.events(), ["calendars"])
        view = do(cloud.calendars.open("ann"))
        self.assertFalse(is_told_of(view.put("a", event(*MONDAY, uid="a"))))
        self.assertTrue(is_told_of(sharing.share(view, ["bob"], "read")))
        self.assertTrue(is_told_of(view.put("b", event(*MONDAY, uid="b"))))
        self.assertTrue(is_told_of(sharing.unshare(view, "bob")))
        self.assertFalse(is_told_of(view.put("c", event(*MONDAY, uid="c"))))


class CostTests(CostCase):
    async def add(self, number):
        view = await self.cloud.calendars.open(self.user)
        await view.put(
            str(number),
            event(f"DTSTART:{2023 - number}1114T120000Z", "SUMMARY:Tea", uid=str(number)),
        )

    async def requests(self):
        paths = "/", "/calendar?view=month", "/calendar?view=agenda", "/calendar/default/edit/0"
        return {path: ("Tea", "GET", path) for path in paths}

    async def test_pages_cost_the_same_with_more_events_at_other_times(self):
        await self.check_costs(5, 40)
