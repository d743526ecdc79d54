"""The short form, duplicates, optional attendees, and rooms in the pages and the API."""

import html
import json
import re
from urllib.parse import quote

from tests.web.calendars.pages_case import JSON, MONDAY, Form, PagesCase

WEEKLY = {"repeat": "weekly", "ends": "after", "count": "3"}
EVENTS = "/calendars/default/events"
DECEMBER = "?start=2023-12-01&end=2024-01-01"


def text_of(page):
    return " ".join(html.unescape(re.sub("<[^>]*>", " ", page.text)).split())


class QuickEntryTests(PagesCase):
    async def roles(self):
        [event] = (await self.ada.call("GET", EVENTS + DECEMBER))["events"]
        return {x["address"].partition("@")[0]: x["role"][:3] for x in event["attendees"]}

    async def edit_form(self, index=0):
        return await self.form((await self.events())[index]["url"].replace("/events/", "/edit/"))

    async def test_the_short_form_creates_one_event_with_the_default_reminder(self):
        full = await self.form("/calendar/new?start=2023-12-04T09:00")
        form = await self.form("/calendar")
        times = {name: x for name, x in full.fields.items() if name.startswith(("start_", "end_"))}
        for _ in range(2):
            await self.save(form, title="Tea", nonce="once", **times)
        self.assertEqual(await self.shown(), ["12-04T09:00 Tea"])
        self.assertEqual((await self.edit_form()).fields["reminder"], full.fields["reminder"])

    async def test_the_short_form_invites_people_and_books_a_room(self):
        room = await self.cloud.scheduling.rooms.put("admin", "library", "Library")
        form = await self.form("/calendar")
        self.assertLessEqual({"attendees", "place"}, form.fields.keys())
        self.assertIn(f'name="rooms" value="{room.address}"', form.text)
        times = {"start_date": "2023-12-04", "start_time": "09:00"}
        times |= {"end_date": "2023-12-04", "end_time": "10:00"}
        await self.save(
            form, title="Tea", attendees="grace", place="Attic", rooms=room.address, **times
        )
        saved = (await self.edit_form()).fields
        self.assertEqual((saved["place"], saved["rooms"]), (["Attic"], [room.address]))
        self.assertIn("grace@penncloud", saved["attendees"][0])

    async def test_the_full_form_takes_over_the_location_and_the_rooms(self):
        room = await self.cloud.scheduling.rooms.put("admin", "library", "Library")
        fields = (await self.form(f"/calendar/new?place=Attic&rooms={quote(room.address)}")).fields
        self.assertEqual((fields["place"], fields["rooms"]), (["Attic"], [room.address]))

    async def test_the_attendees_follow_the_title(self):
        for path in ("/calendar", "/calendar/new"):
            names = list((await self.form(path)).fields)
            self.assertEqual(names[names.index("title") + 1], "attendees")

    async def test_a_refused_short_form_becomes_the_full_one(self):
        answer = await self.save(await self.form("/calendar"), title="Tea")
        self.assertEqual(Form(answer).fields["title"], ["Tea"])

    async def test_a_duplicate_of_an_invitation_invites_its_organizer(self):
        people = "ORGANIZER:mailto:kim@far.example", "ATTENDEE:mailto:ada@penncloud"
        optional = "ATTENDEE;ROLE=OPT-PARTICIPANT:mailto:grace@penncloud"
        await self.store("SUMMARY:Tea", *MONDAY, *people, optional)
        form = await self.form("/calendar/default/duplicate/one")
        self.assertEqual(form.fields["attendees"], ["kim@far.example"])
        self.assertEqual(form.fields["optional"], ["grace@penncloud"])
        await self.save(form, start_date="2023-12-05", end_date="2023-12-05")
        self.assertEqual(await self.shown(), ["12-04T09:00 Tea", "12-05T09:00 Tea"])

    async def test_attendees_become_optional_and_required(self):
        await self.create(attendees="kim@far.example", optional="grace")
        self.assertEqual(await self.roles(), {"ada": "CHA", "kim": "REQ", "grace": "OPT"})
        await self.save(await self.edit_form(), attendees="kim@far.example, grace")
        await self.save(await self.edit_form(), optional="kim@far.example")
        self.assertEqual(await self.roles(), {"ada": "CHA", "kim": "OPT", "grace": "REQ"})
        page = await self.browser.get((await self.events())[0]["url"])
        self.assertIn("kim@far.example Optional", text_of(page))

    async def test_a_busy_optional_attendee_does_not_prevent_suggestions(self):
        await self.store("DTSTART:20231101T000000Z", "DTEND:20240301T000000Z")
        grace = await self.browser_of("grace")
        fields = Form(await grace.get("/calendar/new?start=2023-12-04T09:00")).fields
        for name, wanted in (
            ("optional", "required attendees are free"),
            ("attendees", "no other"),
        ):
            page = await grace.post("/calendar/free-times", fields | {name: "ada"})
            self.assertIn(wanted, text_of(page))


class RoomPageTests(PagesCase):
    async def setUp(self):
        await super().setUp()
        self.lab = (await self.cloud.scheduling.rooms.put("admin", "lab", title="Lab")).address
        await self.create(rooms=self.lab, start_date="2023-12-11", end_date="2023-12-11")

    async def state(self, form, **changes):
        url = html.unescape(re.search('data-free-rooms="([^"]*)"', form.text)[1])
        return text_of(await self.browser.post(url, form.fields | changes))

    async def test_the_list_tells_what_a_room_would_answer(self):
        form = await self.form("/calendar/new?start=2023-12-04T09:00")
        self.assertEqual(await self.state(form), "Free")
        self.assertEqual(await self.state(form, **WEEKLY), "Partly free Taken on 2023-12-11")
        taken = await self.state(form, start_date="2023-12-11", end_date="2023-12-11")
        self.assertRegex(taken, "^Busy ada.* has booked it")
        self.assertEqual(await self.state(form, start_date=""), "")

    async def test_the_list_follows_the_scope_and_ignores_the_own_booking(self):
        await self.create(title="Series", rooms=self.lab, **WEEKLY)
        form = await self.form((await self.events())[-1]["url"].replace("/events/", "/edit/"))
        found = [await self.state(form, scope=x) for x in ("this", "following", "all")]
        self.assertEqual(found, ["Free", "Free", "Partly free Taken on 2023-12-11"])

    async def test_a_series_names_the_taken_day_and_shows_the_room_as_its_location(self):
        answer = await self.create(title="Series", place="East", rooms=self.lab, **WEEKLY)
        message = json.loads(answer.text)["message"]
        self.assertEqual(message, "Event created, but Lab is not available on 2023-12-11")
        events = [each for each in await self.events() if each["title"] == "Series"]
        self.assertEqual([x["place"] for x in events], ["Lab, East", "East", "Lab, East"])
        first, second = [text_of(await self.browser.get(x["url"])) for x in events[:2]]
        self.assertIn("Location Lab, East Bookings Lab Booked Taken on 2023-12-11", first)
        self.assertIn("Lab Not available", second)
        self.assertNotIn("Yes", first)
        form = await self.form(events[0]["url"].replace("/events/", "/edit/"))
        self.assertEqual(form.fields["place"], ["East"])
        await self.save(form, scope="all", start_time="11:00", end_time="12:00")
        events = [each for each in await self.events() if each["title"] == "Series"]
        self.assertEqual([x["place"] for x in events], ["Lab, East"] * 3)

    async def test_moving_to_a_taken_time_and_undoing_changes_the_location(self):
        await self.create(title="Mine", rooms=self.lab)
        days = {"start_date": "2023-12-11", "end_date": "2023-12-11"}
        times = {"start_time": "09:30", "end_time": "10:30"}
        form = await self.form((await self.events())[0]["url"].replace("/events/", "/edit/"))
        answer = await self.save(form, **days, **times, release_rooms="on")
        self.assertEqual((await self.events())[-1]["place"], "")
        await self.browser.post(
            "/calendar/undo", {"undo": json.loads(answer.text)["undo"]}, accept=JSON
        )
        self.assertEqual((await self.events())[0]["place"], "Lab")

    async def test_scripts_read_the_place_that_they_have_written(self):
        body = {"start": "2023-12-04T08:00Z", "rule": "FREQ=WEEKLY;COUNT=3"}
        event = await self.ada.call("POST", EVENTS, body | {"attendees": [{"address": self.lab}]})
        self.assertEqual((event["place"], event["location"]), ("", "Lab"))
        self.assertEqual(event["occurrences_without_room"], ["20231211T080000Z"])
        for place, location in (("Lab", "Lab"), ("East", "Lab, East"), ("", "Lab")):
            event = await self.ada.call("PATCH", f"{EVENTS}/{event['name']}", {"place": place})
            self.assertEqual((event["place"], event["location"]), (place, location))
