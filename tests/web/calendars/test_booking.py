"""Booking pages through their pages, the API and CalDAV. It is Tuesday, 14 November 2023, 22:13 UTC."""

import html
import re
from datetime import datetime
from zoneinfo import ZoneInfo

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.consequences import Action
from penncloud.services.base.edits import NO_BASE
from penncloud.services.calendars.booking.rows import BOOKINGS, MAINTENANCE, OWNER_ROWS, REQUESTS
from penncloud.services.calendars.booking.settings import BadBookingPage, hours_text, parse_hours
from penncloud.services.calendars.cells import CALENDAR_ROWS
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.fields import EventFields
from penncloud.services.cooperation import CalendarReceiver
from penncloud.services.identity.profiles import Photo, ProfileChange
from tests.services.calendars.case import component, ics
from tests.web.calendars.booking_case import NINE, SETTINGS, TEN, BookingCase


class HoursTests(SynchronousTestCase):
    def test_ordinary_spellings_are_understood(self):
        for typed, stored in (
            (" 13:00 \N{EN DASH} 17.30; 9-12,", "09:00-12:00, 13:00-17:30"),
            ("9 AM to 12 p.m., 1-5pm", "09:00-12:00, 13:00-17:00"),
            ("9-5pm", "09:00-17:00"),
            ("10pm-12am", "22:00-24:00"),
            ("", ""),
            ("10-12, 2-4", "10:00-12:00, 14:00-16:00"),
            ("9:00-13:00, 2:30-4", "09:00-13:00, 14:30-16:00"),
            ("9-5", "09:00-17:00"),
            ("11-1", "11:00-13:00"),
            ("6-22", "06:00-22:00"),
            ("02:00-04:00, 5-6", "02:00-04:00, 05:00-06:00"),
            ("22-2", "22:00-02:00"),
            ("10pm-2am", "22:00-02:00"),
            ("20:00-10:00", "20:00-10:00"),
            ("08:00-08:00", "08:00-08:00"),
        ):
            self.assertEqual(hours_text(parse_hours(typed)), stored)

    def test_unclear_hours_are_refused(self):
        for typed in (
            "9",
            "2-4",
            "18-8",
            "10-12, 7-9",
            "24-2",
            "22-2, 23-24",
            "9-25",
            "9-12, 11-14",
            "9:75-12",
            "closed",
        ):
            self.assertRaises(BadBookingPage, parse_hours, typed)

    def test_a_day_has_no_more_periods_than_its_field_can_hold(self):
        self.assertRaises(BadBookingPage, parse_hours, ",".join(f"{x}-{x + 1}" for x in range(20)))


class VisitorTests(BookingCase):
    async def setUp(self):
        await super().setUp()
        await self.new_page()

    async def test_slots_are_in_the_zone_of_the_visitor(self):
        self.assertEqual(await self.slots(), ["09:00", "10:00"])
        self.visitor.cookies["penncloud_zone"] = "Asia/Kathmandu"
        self.assertEqual(await self.slots(), ["13:45", "14:45"])
        page = await self.visitor.get(f"{self.path}?zone=Pacific/Honolulu")
        self.assertRegex(page.text, r"(?s)Tuesday, 14 November.*>22:00<.*>23:00<")

    async def test_an_event_from_caldav_blocks_its_slot_and_stays_secret(self):
        link = await self.link()
        data = ics(component("SUMMARY:Dentist", "DTSTART:20231115T083000Z", "DURATION:PT10M"))
        headers = {"content-type": "text/calendar"}
        put = await self.api.browser.send("PUT", "/calendars/ada/default/one.ics", data, headers)
        self.assertEqual(put.status, 201)
        self.assertEqual(await self.slots(), ["10:00"])
        refused = await self.visitor.post(link, {"start": str(NINE)})
        self.assertEqual(refused.status, 409)
        self.assertNotIn("Dentist", refused.text)
        self.assertEqual((await self.visitor.post(link, {"start": str(TEN)})).status, 303)

    async def test_a_visitor_books_moves_and_cancels(self):
        link = await self.booked()
        self.assertRegex(await self.invitation(), r"(?s)METHOD:REQUEST.*Berlin:20231115T090000")
        self.assertEqual(await self.slots(), ["10:00"])
        await self.visitor.post(link, {"start": str(TEN)})
        self.assertRegex(moved := await self.invitation(), "Berlin:20231115T100000")
        self.assertIn("SEQUENCE:1", moved)
        self.assertNotIn(link[-32:], moved.replace("\r\n ", ""))
        self.assertEqual(await self.slots(), ["09:00"])
        self.assertIn("Kim has rescheduled “Office hours”", await self.news())
        await self.visitor.post(link, {"cancel": "1"})
        self.assertIn("METHOD:CANCEL", await self.invitation())
        self.assertEqual(await self.news(), ["Kim has canceled “Office hours”"])
        self.assertEqual((await self.visitor.post(link, {"start": str(NINE)})).status, 409)
        self.assertEqual(await self.slots(), ["09:00", "10:00"])

    async def test_opening_links_changes_nothing(self):
        link = await self.link()
        for query in ("", f"?start={NINE}", "?choose=1"):
            self.assertEqual(await self.status(link + query), 200)
        self.assertEqual(await self.slots(), ["09:00", "10:00"])
        for _ in range(2):
            await self.visitor.post(link, {"start": str(NINE)})
        for query in ("?cancel=1", f"?start={TEN}"):
            self.assertEqual(await self.status(link + query), 200)
        self.assertEqual(await self.slots(), ["10:00"])
        self.assertEqual(await self.news(), ["Kim has booked “Office hours”"])

    async def test_the_visitor_is_told_when_the_owner_moves_or_deletes_the_event(self):
        link = await self.booked()
        await self.mails()
        view = await self.cloud.calendars.open("ada")
        (name,) = [each.name async for each in view.items()]
        start, end = (datetime.fromisoformat(f"2023-11-15T{x}:00Z") for x in ("09", "10"))
        editor = self.cloud.feature(CalendarsFeature).editor
        await editor.update(view, name, EventFields(start=start, end=end))
        self.assertIn("METHOD:REQUEST", await self.invitation())
        self.assertEqual(await self.slots(), ["09:00"])
        self.assertIn("18:00 to 19:00", (await self.visitor.get(link)).text)
        await view.delete(name)
        self.assertIn("METHOD:CANCEL", await self.invitation())
        self.assertIn("is canceled", (await self.visitor.get(link)).text)

    async def reply(self, answer, *lines, author="kim@example.org", method="REPLY"):
        (item,) = [each async for each in (await self.cloud.calendars.open("ada")).items()]
        text = "\r\n".join(
            (
                *("BEGIN:VCALENDAR", "VERSION:2.0", f"METHOD:{method}", "BEGIN:VEVENT"),
                *(f"UID:{item.uid}", f"DTSTAMP:20231114T23{len(answer):02}00Z", *lines),
                f"ORGANIZER:{item.content.main.get('ORGANIZER').value}",
                f"ATTENDEE;PARTSTAT={answer}:mailto:kim@example.org",
                *("END:VEVENT", "END:VCALENDAR", ""),
            )
        )
        receiver = self.cloud.offered(CalendarReceiver)
        await receiver.receive_mail("ada", text, "kim@example.org", author, is_named=True)

    async def test_only_a_verified_refusal_of_the_invitation_frees_the_slot(self):
        link = await self.booked()
        await self.reply("DECLINED", author="")
        self.assertIn("<h2>Your booking is confirmed.", (await self.visitor.get(link)).text)
        self.assertEqual(await self.slots(), ["10:00"])
        await self.reply("ACCEPTED")
        self.assertEqual(await self.slots(), ["10:00"])
        await self.reply("DECLINED")
        self.assertEqual(await self.slots(), ["09:00", "10:00"])
        self.assertIn("Kim has canceled “Office hours”", await self.news())
        self.assertIn("is canceled", (await self.visitor.get(link)).text)

    async def test_declining_the_former_time_cancels_nothing(self):
        await self.visitor.post(await self.booked(), {"start": str(TEN)})
        await self.reply("DECLINED", "SEQUENCE:0")
        self.assertEqual(await self.slots(), ["09:00"])

    async def test_proposing_another_time_cancels_nothing(self):
        await self.booked()
        await self.reply("DECLINED", "DTSTART:20231115T150000Z", "DURATION:PT1H", method="COUNTER")
        self.assertEqual(await self.slots(), ["10:00"])

    async def test_after_a_theft_the_link_of_a_visitor_ends_and_the_booking_stays(self):
        link = await self.booked()
        (secret,) = self.feature.secrets()
        for each in [each async for each in secret.find()]:
            await secret.replace(each)
        self.assertEqual([each async for each in secret.find()], [])
        self.assertEqual((await self.visitor.post(link, {"cancel": "1"})).status, 404)
        self.path = (await self.feature.pages.start_link("ada", self.page["key"])).path
        self.assertEqual(await self.slots(), ["10:00"])

    async def test_links_outlast_a_rename_and_show_the_current_name(self):
        link, domain = await self.booked(), self.cloud.cluster.domain
        declined = f"ATTENDEE;PARTSTAT=DECLINED:mailto:ada@{domain}"
        data = ics(component(declined, "DTSTART:20231115T090000Z", "DURATION:PT1H"))
        headers = {"content-type": "text/calendar"}
        await self.api.browser.send("PUT", "/calendars/ada/default/one.ics", data, headers)
        await self.cloud.renaming.rename("root", "ada", "countess")
        await self.mails()
        self.assertIn("<bdi>countess</bdi>", (await self.visitor.get(self.path)).text)
        self.assertEqual(await self.slots(), ["10:00"])
        await self.visitor.post(link, {"cancel": "1"})
        self.assertIn("METHOD:CANCEL", await self.invitation())
        await self.booked()
        self.assertIn(f"mailto:countess@{domain}", (await self.invitation()).replace("\r\n ", ""))

    async def test_requests_and_past_bookings_expire(self):
        link = await self.link(TEN)
        await self.booked()
        self.now += 3601
        self.assertEqual((await self.visitor.post(link, {"start": str(TEN)})).status, 404)
        self.now = await self.feature.jobs()[MAINTENANCE]("ada")
        self.assertFalse(await OWNER_ROWS.open(self.cloud.table, "ada").has_any(REQUESTS))
        self.assertIsNone(await self.feature.jobs()[MAINTENANCE]("ada"))
        self.assertFalse(await CALENDAR_ROWS.open(self.cloud.table, "ada").has_any(BOOKINGS))

    async def test_strangers_get_few_mails_and_none_of_the_text(self):
        link = await self.link(name="Cheap pills", address=" Cheap pills <kim@Example.org> ")
        self.assertNotIn("pills", self.mail.as_string() + (await self.visitor.get(link)).text)
        statuses = [(await self.ask(address=f"kim+{x}@example.org")).status for x in range(3)]
        self.assertEqual(statuses, [200, 200, 429])
        self.assertEqual(len(await self.mails()), 2)

    async def test_confirmed_bookings_do_not_count_against_the_limit_for_strangers(self):
        await self.new_page(duration_minutes=10)
        for start in range(NINE, TEN + 3000, 600):
            link = await self.link(start)
            self.assertEqual((await self.visitor.post(link, {"start": str(start)})).status, 303)
            self.assertIn("METHOD:REQUEST", await self.invitation())

    async def test_a_logged_in_user_books_at_once_and_nobody_else_can_use_the_link(self):
        grace = await self.browser_of("grace")
        await grace.get(f"{self.path}?start={NINE}")
        links = {
            (await grace.post(self.path, {"start": str(NINE)})).header("location") for _ in "12"
        }
        [link] = links
        self.assertIn("Your booking is confirmed.", (await grace.get(link)).text)
        self.assertEqual(await self.mails(), [])
        [copy] = [each async for each in (await self.cloud.calendars.open("grace")).items()]
        self.assertIn(link, copy.content.main.text("DESCRIPTION"))
        self.assertIn("/login?next=", (await self.visitor.get(link)).header("location"))
        self.assertEqual((await self.browser.get(link)).status, 404)
        await grace.post(link, {"start": str(TEN)})
        self.assertEqual(await self.slots(), ["09:00"])

    async def test_the_page_does_not_announce_an_invitation_that_was_refused(self):
        await self.new_page(description="x" * 2000)
        self.cloud.mail.outbox.max_bytes = 1500
        page = (await self.visitor.get(await self.booked())).text
        self.assertEqual(await self.mails(), [])
        self.assertIn("Your booking is confirmed.", page)
        self.assertNotIn("The invitation goes to", page)

    async def test_the_photo_of_the_host_needs_the_open_link(self):
        await self.cloud.people.change("ada", ProfileChange(photo=Photo(b"small", b"large")))
        source = re.search(r'src="(\?photo=[^"]+)"', (await self.visitor.get(self.path)).text)[1]
        self.assertEqual((await self.visitor.get(self.path + source)).body, b"large")
        link = f"/booking-pages/{self.page['key']}/link"
        await self.api.call("PATCH", link, {"password": "Wind"})
        self.assertIn("This link is protected.", (await self.visitor.get(self.path + source)).text)
        await self.api.call("DELETE", link)
        self.assertEqual(await self.status(self.path + source), 404)

    async def test_the_answer_is_required_and_reaches_the_owner(self):
        await self.new_page(question="Which class?")
        self.assertIn("Answer the question", (await self.ask()).text)
        fields = {"start": str(NINE), "name": "Kim", "address": "kim@example.org", "answer": "7b"}
        await self.visitor.post(self.path, fields)
        text = (await self.mails())[0].get_body(["plain"]).get_content()
        self.assertNotIn("7b\n", text)
        await self.visitor.post(re.search(r"/book/\S+", text)[0], {"start": str(NINE)})
        [item] = [each async for each in (await self.cloud.calendars.open("ada")).items()]
        self.assertEqual(item.content.main.text("DESCRIPTION"), "Which class?\n7b")

    async def test_the_owner_edits_a_booking_of_a_former_release_in_the_own_zone(self):
        await self.booked()
        await self.cloud.people.update("ada", time_zone="America/New_York")
        view = await self.cloud.calendars.open("ada")
        [item] = [each async for each in view.items()]
        start, end = (datetime.fromtimestamp(x, ZoneInfo("Asia/Tokyo")) for x in (NINE, TEN))
        editor = self.cloud.feature(CalendarsFeature).editor
        item = await editor.update(view, item.name, EventFields(start=start, end=end))
        self.assertIn(b"Asia/Tokyo", item.data)
        form = (await self.browser.get(f"/calendar/default/edit/{item.name}")).text
        self.assertRegex(form, 'name="start_time"[^>]* value="03:00"')
        self.assertNotIn('name="zone" value="Asia/Tokyo"', form)

    async def test_bad_input_is_named_and_kept(self):
        for address, reason in (("kim", "needs a domain"), ("a@b.org, c@d.org", "only one")):
            page = await self.ask(address=address)
            self.assertEqual(page.status, 422)
            self.assertIn(reason, page.text)
            self.assertIn('value="Kim"', page.text)
        self.assertEqual((await self.ask(NINE + 60)).status, 409)
        self.assertEqual(await self.mails(), [])


class OwnerTests(BookingCase):
    async def test_the_question_about_a_conflict_does_not_contain_the_typed_password(self):
        await self.new_page()
        listing = (await self.browser.get("/calendar/booking")).text
        base = html.unescape(re.search('name="base" value="([^"]*)"', listing)[1])
        fields = {"key": self.page["key"], "action": "save-link", "base": base}
        await self.browser.post("/calendar/booking", fields | {"expires": "2100-01-01"})
        typed = {"expires": "2100-02-02", "password": "blue-heron"}
        question = await self.browser.post("/calendar/booking", fields | typed)
        self.assertEqual(question.status, 409)
        self.assertNotIn("blue-heron", question.text)

    async def test_the_form_keeps_its_input_and_creates_a_page(self):
        await self.browser.get("/calendar/booking-page")
        fields = {"title": "Tea", "time_zone": "New York", "hours-2": "2-4"}
        fields |= {"duration_minutes": "30", "horizon_days": "7"}
        page = await self.browser.post("/calendar/booking-page", fields)
        self.assertIn("“2-4” can mean two different times", html.unescape(page.text))
        self.assertIn('value="Tea"', page.text)
        await self.browser.post("/calendar/booking-page", fields | {"hours-2": "9-10"})
        (page,) = (await self.api.call("GET", "/booking-pages"))["pages"]
        self.assertIn(page["path"], (await self.browser.get("/calendar/booking")).text)
        slots = await self.api.call("GET", f"/booking-pages/{page['key']}/slots")
        self.assertEqual(slots["starts"], ["2023-11-15T14:00:00Z", "2023-11-15T14:30:00Z"])

    async def test_the_api_takes_dates_and_tells_the_subject(self):
        await self.cloud.scheduling.rooms.put("root", "laser", kind="instrument")
        await self.new_page(hours=[""] * 7, dates=["2023-11-20 11-12, 2-3"], room="laser")
        self.assertEqual(self.page["subject"], "instrument")
        self.assertEqual(self.page["settings"]["dates"], ["2023-11-20 11:00-12:00, 14:00-15:00"])
        slots = await self.api.call("GET", f"/booking-pages/{self.page['key']}/slots")
        self.assertEqual(slots["starts"], ["2023-11-20T10:00:00Z", "2023-11-20T13:00:00Z"])

    async def test_after_an_administrator_ends_the_link_visitors_can_only_cancel(self):
        await self.new_page()
        waiting, link = await self.link(TEN), await self.booked()
        (listed,) = await self.cloud.link_admin.following("", 10)
        self.assertEqual((listed.kind, listed.address), ("booking", self.path))
        await self.cloud.link_admin.revoke("admin", f"https://cloud.example{self.path}")
        self.assertEqual([await self.status(), await self.status(waiting)], [404, 404])
        self.assertEqual((await self.visitor.post(link, {"start": str(TEN)})).status, 409)
        self.assertEqual((await self.visitor.post(link, {"cancel": "1"})).status, 303)
        renewed = await self.api.call("PUT", f"/booking-pages/{self.page['key']}/link")
        self.assertEqual([await self.status(), await self.status(renewed["path"])], [404, 200])

    async def test_the_link_of_a_group_ends_with_the_right_of_its_maker(self):
        await self.cloud.groups.create("lab", members=["ada", "grace"])
        await self.cloud.groups.update("lab", has_calendar=True, managers=["ada"])
        await self.new_page(calendar="lab~default")
        link = await self.booked()
        self.assertIn("METHOD:REQUEST", await self.invitation())
        self.assertEqual(await self.news(), ["Kim has booked “Office hours”"])
        of_other = self.feature.consequences(Action.removal("lab", ["grace"]))
        self.assertEqual([each async for each in of_other], [])
        for action in (Action.removal("lab", ["ada"]), Action("delete", "ada")):
            ended = [(x.kind, x.subject) async for x in self.feature.consequences(action)]
            self.assertEqual(ended, [("link", self.path)])
        await self.cloud.groups.remove("lab", "ada")
        self.assertEqual([await self.status(), await self.status(link)], [404, 200])

    async def test_previews_count_the_bookings_that_stay_without_their_links(self):
        async def is_listed(action):
            return "booking" in [each.kind async for each in self.feature.consequences(action)]

        await self.new_page()
        secret = (await self.booked()).rpartition("/")[2]
        disabling = Action("disable", "ada")
        actions = disabling, Action("delete", "ada", new_owner="grace"), Action("delete", "ada")
        self.assertEqual([await is_listed(each) for each in actions], [True, True, False])
        await self.feature.bookings.cancel(await self.feature.visits.open("ada", secret))
        self.assertFalse(await is_listed(disabling))

    async def test_links_end_with_the_switch_and_the_account(self):
        await self.new_page()
        link = await self.booked()
        for is_on, status in ((False, 404), (True, 200)):
            configured = self.cloud.parts.configured
            wanted = {**configured, "calendars": is_on}
            await self.cloud.settings.switch_parts("admin", wanted, configured, NO_BASE)
            self.assertEqual([await self.status(), await self.status(link)], [status] * 2)
        await self.cloud.accounts.set_enabled("ada", False)
        self.assertEqual([await self.status(), await self.status(link)], [404, 200])

    async def test_a_password_protects_the_page_and_its_form(self):
        await self.new_page()
        link = f"/booking-pages/{self.page['key']}/link"
        self.assertTrue((await self.api.call("PATCH", link, {"password": "Wind"}))["has_password"])
        asked = {"start": str(NINE), "name": "Kim", "address": "kim@example.org"}
        for response in (
            await self.visitor.get(self.path),
            await self.visitor.post(self.path, asked),
            await self.visitor.post(self.path, {"password": "Rain"}),
        ):
            self.assertIn("This link is protected.", response.text)
            self.assertNotIn("Office hours", response.text)
        self.assertFalse(await OWNER_ROWS.open(self.cloud.table, "ada").has_any(REQUESTS))
        unlocked = await self.visitor.post(self.path, {"password": "Wind", "next": "//far.example"})
        self.assertEqual((unlocked.status, unlocked.header("location")), (303, self.path))
        self.assertEqual(await self.slots(), ["09:00", "10:00"])
        await self.api.call("PATCH", link, {"password": "Snow"})
        self.assertIn("This link is protected.", (await self.visitor.get(self.path)).text)

    async def test_a_link_that_replaces_a_paused_one_keeps_its_password(self):
        await self.new_page()
        link = f"/booking-pages/{self.page['key']}/link"
        await self.api.call("PATCH", link, {"password": "Wind"})
        await self.cloud.given_access.pause("ada", ())
        renewed = await self.api.call("PUT", link)
        self.assertNotEqual(renewed["path"], self.path)
        self.assertEqual((renewed["link"], renewed["has_password"]), ("active", True))

    async def test_another_manager_takes_over_the_link_on_the_page(self):
        await self.cloud.groups.create("lab", members=["ada", "grace"])
        await self.cloud.groups.update("lab", has_calendar=True, managers=["ada", "grace"])
        page = await self.feature.pages.create("grace", "lab~default", SETTINGS)
        self.path = page.path
        await self.cloud.groups.remove("lab", "grace")
        self.assertEqual(await self.status(), 404)
        self.assertIn("Take over", (await self.browser.get("/calendar/booking")).text)
        await self.browser.post("/calendar/booking", {"key": page.key, "action": "save-link"})
        self.assertEqual(await self.status(), 200)

    async def test_a_revocation_pauses_the_links_that_are_not_kept(self):
        await self.new_page()
        given = self.cloud.given_access
        [link] = await given.revocable("ada")
        self.assertEqual(await given.pause("ada", [link.key]), 0)
        self.assertEqual(await given.pause("ada", ()), 1)
        self.assertEqual(await self.status(), 404)
        await given.resume("ada", [each.id for each in await given.paused("ada")])
        self.assertEqual(await self.status(), 200)

    async def test_pages_are_exported_and_transferred_without_their_links(self):
        await self.new_page()
        (file,) = [each async for each in self.feature.export("ada")]
        self.assertIn(b"09:00-11:00", b"".join([each async for each in file.content]))
        for _ in range(2):
            await self.feature.hand_over("ada", "grace")
        await self.feature.delete("ada")
        self.assertEqual(await self.status(), 404)
        self.assertEqual(await self.cloud.link_admin.following("", 10), [])
        (page,) = await self.feature.pages.of("grace")
        self.path = (await self.feature.pages.start_link("grace", page.key)).path
        self.assertEqual(await self.slots(), ["09:00", "10:00"])
