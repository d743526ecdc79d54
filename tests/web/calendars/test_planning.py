"""Suggested times, the default reminder, attachments, meeting rooms, and links to events."""

import html
import json
import re
from types import SimpleNamespace
from urllib.parse import urlsplit

from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.components import unfold
from tests.services.calendars.case import event
from tests.web.calendars.pages_case import JSON, MONDAY, PagesCase

HOURS = {"work_start": "09:00", "work_end": "17:00", "work_days": list("01234")}
ROOM = "https://meet.example.org/abc"


class PlanningCase(PagesCase):
    async def prefer(self, browser=None, **fields):
        browser = browser or self.browser
        await browser.get("/calendar/preferences")
        return await browser.post("/calendar/preferences", HOURS | fields)

    async def stored(self, user="ada"):
        view = await self.cloud.calendars.open(user)
        return "".join([unfold(each.data).decode() async for each in view.items()])

    async def page(self, browser=None):
        browser = browser or self.browser
        return (await browser.get((await self.events(browser))[0]["url"])).text

    async def change(self, **fields):
        url = (await self.events())[0]["url"].replace("/events/", "/edit/")
        return await self.save(await self.form(url), **fields)


class SuggestionCase(PlanningCase):
    async def suggested(self, start="2023-12-01T14:00", **fields):
        form = await self.form(f"/calendar/new?start={start}")
        fields = form.fields | {"attendees": "grace"} | fields
        self.text = (await self.browser.post("/calendar/free-times", fields)).text
        return re.findall('data-start="2023-([^"]*)"', self.text)


class GroupCalendarTests(SuggestionCase):
    """ada plans a meeting with grace, whose group has an event until 16:00."""

    async def add_group_event(self, *lines, author="grace", members=("grace", "admin")):
        await self.cloud.groups.create("lab", members=members)
        await self.cloud.groups.update("lab", has_calendar=True)
        view = await self.cloud.calendars.open(author, "lab~default")
        times = "DTSTART:20231201T130000Z", "DTEND:20231201T150000Z"
        await view.put("a", event(*times, "SUMMARY:Budget", *lines), schedules=False)

    async def is_avoided(self):
        return {"12-01T16:00": True, "12-01T14:15": False}[(await self.suggested())[0]]

    async def test_it_makes_members_busy_and_tells_no_details(self):
        await self.add_group_event()
        self.assertTrue(await self.is_avoided())
        self.assertNotRegex(self.text, r"Budget|\blab\b")
        await self.cloud.groups.update("lab", has_calendar=False)
        self.assertFalse(await self.is_avoided())

    async def test_a_share_with_somebody_outside_the_group_does_not(self):
        await self.add_group_event(author="admin", members=["admin"])
        view = await self.cloud.calendars.as_owner("lab")
        await self.cloud.feature(CalendarsFeature).sharing.share(view, ["grace"], "write")
        self.assertFalse(await self.is_avoided())

    async def test_a_private_event_makes_its_author_busy(self):
        await self.add_group_event("CLASS:PRIVATE")
        self.assertTrue(await self.is_avoided())

    async def test_a_private_event_leaves_other_members_free(self):
        await self.add_group_event("CLASS:PRIVATE", author="admin")
        self.assertFalse(await self.is_avoided())

    async def test_a_member_who_has_declined_is_free(self):
        address = self.cloud.scheduling.addresses.main("grace")
        await self.add_group_event(f"ATTENDEE;PARTSTAT=DECLINED:mailto:{address}")
        self.assertFalse(await self.is_avoided())

    async def test_a_member_can_switch_it_off_and_on(self):
        await self.add_group_event()
        grace, path = await self.browser_of("grace"), "/calendar/lab~default/settings"
        await grace.get(path)
        for sent, is_busy in (
            ([], True),
            (["transparent"], False),
            ([], False),
            (["transparent", "opaque"], True),
        ):
            await grace.post(path, {"title": "lab", "transparency": sent})
            self.assertEqual(await self.is_avoided(), is_busy)


class SuggestionTests(SuggestionCase):
    async def test_the_hours_above_the_busy_times_are_those_of_the_region(self):
        for region, expected in (("en-US", "3 PM"), ("en-GB", "15"), ("de", "15")):
            self.browser.headers = self.browser.headers | {"Accept-Language": region}
            await self.suggested()
            marks = re.findall("<text [^>]*>(.*?)<", self.text)
            self.assertEqual(marks[2].split(), expected.split())

    async def test_they_avoid_attendees_rooms_and_weekends_and_tell_no_titles(self):
        grace = await self.cloud.calendars.open("grace")
        await grace.put(
            "a", event("DTSTART:20231201T130000Z", "DTEND:20231201T144000Z", "SUMMARY:Doctor")
        )
        await self.admin.call("PUT", "/rooms/hall", {"title": "Hall"})
        [room] = [each.address for each in await self.cloud.scheduling.rooms.all()]
        await self.create(rooms=[room], is_free="on")
        times = await self.suggested(rooms=[room])
        self.assertEqual(times, ["12-01T15:45", "12-04T10:00", "12-04T11:00", "12-05T09:00"])
        self.assertIn("when everyone is free", self.text)
        self.assertNotIn("Doctor", self.text)

    async def test_they_are_in_the_future_and_in_the_chosen_hours(self):
        await self.prefer(work_start="07:30", work_end="08:30", work_days=["6"])
        times = await self.suggested("2023-01-02T10:00", attendees="grace, eve@far.example")
        self.assertEqual(times, ["11-19T07:30", "11-26T07:30", "12-03T07:30", "12-10T07:30"])
        self.assertNotRegex(self.text, "everyone is free|all are free")
        self.assertEqual(await self.suggested(end_time="18:00"), [])
        self.assertIn("there is no other time", self.text)

    async def test_they_are_in_the_hours_of_attendees_whose_zone_is_known(self):
        await self.prefer(await self.browser_of("grace"), work_start="10:00", work_days=["1"])
        self.assertEqual((await self.suggested())[0], "12-01T14:15")
        await self.cloud.people.update("grace", time_zone="America/New_York")
        times = await self.suggested()
        self.assertEqual(times, ["12-05T16:00", "12-12T16:00", "12-19T16:00", "12-26T16:00"])
        self.assertNotIn("only yours", self.text)

    async def test_the_day_of_an_attendee_can_be_another_one(self):
        await self.prefer(work_start="14:00", work_end="20:00", work_days=["4", "6"])
        await self.cloud.people.update("grace", time_zone="Asia/Tokyo")
        times = await self.suggested(zone="America/New_York")
        self.assertEqual(times, ["12-03T19:00", "12-10T19:00", "12-17T19:00", "12-24T19:00"])

    async def test_without_common_hours_they_are_in_those_of_the_organizer_and_say_so(self):
        await self.cloud.people.update("grace", time_zone="Asia/Tokyo")
        times = await self.suggested(zone="America/New_York")
        self.assertEqual(times, ["12-01T14:15", "12-01T15:15", "12-04T09:00", "12-04T10:00"])
        self.assertIn("only yours", self.text)

    async def test_impossible_hours_are_refused(self):
        self.assertIn("end before they start", (await self.prefer(work_end="08:00")).text)
        self.assertIn("at least one", (await self.prefer(work_days=[])).text)
        self.assertEqual((await self.prefer(work_end="late")).status, 400)


class ReminderTests(PlanningCase):
    async def test_new_events_with_a_time_get_the_default(self):
        await self.prefer(reminder_minutes="15")
        form = await self.form("/calendar/new?start=2023-12-04T00:00&all_day=on")
        await self.save(form)
        self.assertNotIn("VALARM", await self.stored())
        await self.create()
        self.assertIn("TRIGGER:-PT15M", await self.stored())

    async def test_an_invitation_gets_it_when_it_is_accepted_and_only_for_the_attendee(self):
        grace = await self.browser_of("grace")
        await self.prefer(grace, reminder_minutes="0")
        await self.create(attendees="grace")
        url = (await self.events(grace))[0]["url"].replace("/events/", "/answer/")
        for answer, count in (("DECLINED", 0), ("TENTATIVE", 1), ("ACCEPTED", 1)):
            await grace.post(url, {"answer": answer}, accept=JSON)
            self.assertEqual((await self.stored("grace")).count("TRIGGER:PT0M"), count)
        self.assertNotIn("VALARM", await self.stored())


class LinkTests(PlanningCase):
    async def test_attachments_reach_attendees_and_those_of_apps_stay(self):
        of_apps = (
            "ATTACH;ENCODING=BASE64;VALUE=BINARY;X-FILENAME=scan.png:AAAA",
            "ATTACH:file:///home/ada/notes.txt",
            "ATTACH;SIZE=5:https://far.example/plan%20b.pdf",
        )
        await self.store(*MONDAY, *of_apps, "ATTACH:https://far.example/old")
        kept = json.loads((await self.form()).fields["attachments"][0])[:1]
        new = {
            "url": "https://cloud.example/f/ada/1",
            "name": 'A; "b".pdf',
            "type": "application/pdf",
        }
        await self.change(attachments=json.dumps([*kept, new]), attendees="grace")
        line = "ATTACH;FMTTYPE=application/pdf;FILENAME=\"A; ^'b^'.pdf\":" + new["url"]
        self.assertEqual(re.findall("(?m)^ATTACH.*", await self.stored()), [*of_apps, line])
        page = await self.page(await self.browser_of("grace"))
        part = re.search('<ul class="event-files".*?</ul>', page, re.S)[0]
        names = list(map(html.unescape, re.findall("<bdi>(.*?)<", part)))
        self.assertEqual(names, ["scan.png", "notes.txt", "plan b.pdf", new["name"]])
        self.assertEqual(re.findall('<a href="([^"]*)"', part), [kept[0]["url"], new["url"]])

    async def test_only_web_addresses_are_accepted(self):
        for url in ("ftp://far.example/a", "meet.example.org", "https://far.example/a\nb"):
            for fields in ({"meeting": url}, {"attachments": json.dumps([{"url": url}])}):
                self.assertIn("begins with https://", (await self.create(**fields)).text)

    async def test_a_form_without_the_new_fields_keeps_them(self):
        await self.store(*MONDAY, "ATTACH:https://far.example/a", f"CONFERENCE;VALUE=URI:{ROOM}")
        form = await self.form()
        del form.fields["attachments"], form.fields["meeting"]
        await self.save(form, title="Other")
        self.assertRegex(await self.stored(), f"ATTACH:https://far.example/a\nCONFERENCE.*{ROOM}")

    async def test_a_meeting_room_is_also_where_apps_show_it_until_it_is_removed(self):
        await self.create(meeting=ROOM, description="Agenda", attendees="grace")
        self.assertIn(f"LOCATION:{ROOM}", await self.stored("grace"))
        self.assertIn(
            f"CONFERENCE;VALUE=URI;FEATURE=AUDIO,VIDEO:{ROOM}", await self.stored("grace")
        )
        self.assertRegex(await self.page(await self.browser_of("grace")), f'href="{ROOM}".*Join')
        await self.change(place="Lab")
        self.assertIn(f"DESCRIPTION:Agenda\\n\\nVideo call: {ROOM}", await self.stored("grace"))
        self.assertIn("LOCATION:Lab", await self.stored("grace"))
        await self.change(meeting="")
        self.assertNotIn(ROOM, await self.stored("grace"))
        self.assertIn("DESCRIPTION:Agenda\n", await self.stored("grace"))

    async def test_the_line_of_a_meeting_room_is_removed_in_another_language(self):
        english = self.browser.headers
        self.browser.headers = english | {"Accept-Language": "de"}
        await self.create(meeting=ROOM, description="Agenda", place="Lab")
        self.assertIn(f"Videoanruf: {ROOM}", await self.stored())
        self.browser.headers = english
        await self.change(meeting="")
        self.assertIn("DESCRIPTION:Agenda\n", await self.stored())

    async def test_the_form_offers_a_room_once_a_service_is_named(self):
        self.assertNotIn("Add a meeting link", (await self.form("/calendar/new")).text)
        await self.cloud.settings.change("admin", meeting_service="meet.example.org")
        self.assertIn("Add a meeting link", (await self.form("/calendar/new")).text)


class AddressTests(PlanningCase):
    async def link(self):
        return html.unescape(re.search(r'href="(/calendar/event\?[^"]*)"', await self.page())[1])

    async def preview(self, user, link):
        session = SimpleNamespace(name=user, person=SimpleNamespace(time_zone="Asia/Tokyo"))
        request = SimpleNamespace(login=session, session=session)
        found = await self.frontend.context.link_previews.describe(request, urlsplit(link))
        return found and (found.title, found.detail)

    async def test_the_link_works_for_attendees_and_readers_and_after_a_move(self):
        await self.create(attendees="grace", repeat="daily")
        link, admin = await self.link(), await self.browser_of("admin")
        other = await self.cloud.calendars.create("ada", "Other", name="other")
        await self.change(calendar=other.key, scope="all")
        self.assertEqual((await admin.get(link)).status, 404)
        self.assertIsNone(await self.preview("admin", link))
        await self.ada.call("PUT", "/calendars/other/shares/admin", {"right": "busy"})
        self.assertIsNone(await self.preview("admin", link))
        await self.ada.call("PUT", "/calendars/other/shares/admin", {"right": "read"})
        for name, browser in (("admin", admin), ("grace", await self.browser_of("grace"))):
            page = (await browser.get(link)).header("location")
            self.assertIn("Tea", (await browser.get(page)).text)
            for each in (link, page):
                when = "Mon 4 Dec 2023, 17:00\N{EN DASH}18:00 (Asia/Tokyo)"
                self.assertEqual(await self.preview(name, each), ("Tea", when))


class ZoneTests(PlanningCase):
    async def test_a_new_event_is_on_the_chosen_day_also_late_in_the_evening(self):
        form = await self.form("/calendar/new?date=2023-12-04")
        self.assertEqual(form.fields["start_date"], ["2023-12-04"])

    async def test_the_text_for_push_messages_has_the_zone_of_the_settings(self):
        grace = await self.browser_of("grace", "Asia/Tokyo")
        await grace.get("/notifications/settings")
        settings = {"quiet_from": "", "quiet_until": "", "missed_mail": "off"}
        self.assertEqual((await grace.post("/notifications/settings", settings)).status, 303)
        await self.create(attendees="grace", zone="UTC")
        [invitation] = (await self.cloud.notifications.news("grace")).notifications
        self.assertEqual(invitation.text, "Mon 4 Dec 2023, 18:00\N{EN DASH}19:00 (Asia/Tokyo)")

    async def test_an_invitation_has_the_zone_of_the_browser_without_a_chosen_one(self):
        await self.create(attendees="grace", zone="UTC", repeat="weekly")
        grace = await self.browser_of("grace", "America/New_York")
        for path in ("/", "/notifications"):
            text = (await grace.get(path)).text
            self.assertIn("Mon 4 Dec 2023, 04:00\N{EN DASH}05:00, repeating", text)

    async def test_a_search_shows_a_whole_day_as_that_day(self):
        await self.store("DTSTART;VALUE=DATE:20231204", "SUMMARY:Holiday")
        in_hawaii = await self.browser_of("ada", "Pacific/Honolulu")
        page = (await in_hawaii.get("/search?q=holiday")).text
        self.assertIn('<time datetime="2023-12-04" data-short>2023-12-04<', page)
