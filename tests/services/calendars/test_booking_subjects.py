"""What follows from the subject of a booking page, and from a booking as it now is."""

import re
from datetime import UTC, datetime

from penncloud.platform.config import Cluster
from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from penncloud.services.base.migrations import DataVersion, UpgradePending
from penncloud.services.calendars.booking.bookings import CannotBook
from penncloud.services.calendars.booking.feature import BookingFeature
from penncloud.services.calendars.booking.settings import BadBookingPage
from penncloud.services.calendars.booking.slots import SlotTaken
from penncloud.services.calendars.booking.visits import NoSuchBooking
from penncloud.services.calendars.ical.fields import Attendee, EventFields, attendees_of
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.preferences import OPAQUE, TRANSPARENCY
from penncloud.services.calendars.sharing import feed
from penncloud.services.calendars.view import SOURCE
from penncloud.services.cloud import Cloud
from tests.harness.memory_table import MemoryTable
from tests.services.calendars.invitations import WEEKLY, TrashCase, vcalendar, vevent

MIDNIGHT = int(datetime(2027, 3, 8, tzinfo=UTC).timestamp())
SETTINGS = {"title": "Tea", "time_zone": "UTC", "hours": ("9-13", *[""] * 6)}
ALL_HOURS = [9, 10, 11, 12]


def at(hour):
    return MIDNIGHT + int(hour * 3600)


class BookingCase(TrashCase):
    async def setUp(self):
        await super().setUp()
        self.booking = self.cloud.feature(BookingFeature)
        self.bookings, self.visits = self.booking.bookings, self.booking.visits
        for name in ("microscope", "centrifuge"):
            await self.scheduling.rooms.put("root", name, kind="instrument")

    async def page(self, user="ada", calendar="default", **changes):
        settings = SETTINGS | {"duration_minutes": 60} | changes
        return await self.booking.pages.create(user, calendar, settings)

    async def hours(self, page, *wish):
        starts = await self.booking.slots.free(page, at(0), at(48), *wish)
        return [(each - MIDNIGHT) / 3600 for each in starts]

    async def texts(self):
        return [each.get_body(("plain",)).get_content() for each in await self.sent()]

    async def book(self, page, hour, address="kim@far.example", **more):
        """Book as a visitor in Tokyo, and return the secret. `self.mails` has what was sent in the end."""
        opened = await self.booking.pages.open_link(page.owner, page.secret)
        await self.sent()
        await self.bookings.request(
            opened,
            at(hour),
            name="Kim Lee",
            address=address,
            time_zone="Asia/Tokyo",
            client="10.0.0.1",
            **more,
        )
        secret = secret_in((await self.texts())[-1])
        await self.bookings.book(await self.visits.open(page.owner, secret), at(hour))
        self.mails = await self.texts()
        return secret

    async def book_as(self, user, page, hour):
        opened = await self.booking.pages.open_link(page.owner, page.secret)
        return await self.bookings.book_as(user, opened, at(hour), time_zone="UTC")

    async def change(self, secret, **fields):
        view, item = (await self.visits.open("ada", secret)).event
        await self.feature.editor.update(view, item.name, EventFields(**fields))

    async def move(self, secret, start, end):
        start, end = (datetime.fromtimestamp(at(each), UTC) for each in (start, end))
        await self.change(secret, start=start, end=end)


def secret_in(text):
    return re.search(r"/booking/(\S+)", text)[1]


class SubjectTests(BookingCase):
    async def test_an_instrument_closes_only_itself(self):
        office = await self.page("bob")
        microscope = await self.page(calendar="lab~default", room="microscope")
        centrifuge = await self.page(calendar="lab~default", room="centrifuge")
        await self.put("ada", vevent(hour=12), key="lab~default")
        await self.book(microscope, 9)
        self.assertEqual(await self.hours(microscope), [10, 11, 12])
        self.assertEqual(await self.hours(centrifuge), ALL_HOURS)
        self.assertEqual(await self.hours(office), [9, 10, 11])
        busy = await self.scheduling.availability.busy("cy", self.address("bob"), at(0), at(12))
        self.assertEqual(busy, [])

    async def test_a_member_who_books_the_instrument_is_busy(self):
        microscope = await self.page(calendar="lab~default", room="microscope")
        for user, hour in (("bob", 9), ("ada", 10)):
            await self.book_as(user, microscope, hour)
        self.assertEqual(await self.hours(await self.page("bob")), [10, 11, 12])
        self.assertEqual(await self.hours(await self.page("ada")), [9, 11, 12])

    async def test_the_setting_decides_also_for_earlier_bookings(self):
        office, training = await self.page(), await self.page(room="microscope")
        await self.book(training, 9)
        self.assertEqual(await self.hours(office), ALL_HOURS)
        await self.booking.pages.edit("ada", training.key, "default", {"subject": "owner"})
        self.assertEqual(await self.hours(office), [10, 11, 12])
        await self.scheduling.rooms.put("root", "aula")
        self.assertEqual(await self.hours(await self.page(room="aula")), [10, 11, 12])
        self.assertEqual(await self.hours(await self.page(room="aula", subject="room")), ALL_HOURS)

    async def test_the_booking_of_one_instrument_is_restored_beside_that_of_another(self):
        secret = await self.book(await self.page(room="microscope"), 9)
        await self.bookings.cancel(await self.visits.open("ada", secret))
        await self.book(await self.page(room="centrifuge"), 9)
        await self.restore("Tea: Kim Lee")
        self.assertEqual(await self.times("ada"), [(8, 9), (8, 9)])

    async def test_a_public_link_shows_no_name_and_no_answer(self):
        page = await self.page(question="Why?", location="Hall")
        await self.book(page, 9, answer="Grades")
        await self.change(await self.book(page, 10, answer="Grades"), title="Talk to Kim")
        calendar = (await self.calendars.open("ada")).collection
        view = self.calendars.for_visitor(calendar, shows_details=True, is_of_group=False)
        data = b"".join([each async for each in feed(view)]).decode()
        self.assertNotRegex(data, "(?i)kim|grades")
        self.assertCountEqual(re.findall(r"SUMMARY:(\w+)", data), ["Tea", "Busy"])
        self.assertIn("LOCATION:Hall", data)

    async def test_the_visitors_of_a_disabled_owner_are_told_and_can_cancel(self):
        secret = await self.book(await self.page(), 9)
        await self.wait(600)
        for is_enabled, text in (
            (False, "not available"),
            (True, "again"),
            (False, "not available"),
        ):
            await self.cloud.user_admin.set_enabled("root", "ada", is_enabled)
            await self.wait(600)
            [mail] = await self.texts()
            self.assertIn(text, mail)
        await self.wait(86_400)
        self.assertEqual(await self.texts(), [])
        visit = await self.visits.open("ada", secret_in(mail))
        self.assertEqual((visit.is_host_absent, visit.page), (True, None))
        await self.bookings.cancel(visit)
        self.assertIn("is canceled", (await self.texts())[0])
        self.assertEqual((await self.visits.open("ada", secret)).state, "canceled")

    async def test_the_visitors_of_a_deleted_owner_are_told_while_the_data_is_kept(self):
        await self.book(await self.page("bob"), 9)
        await self.wait(600)
        await self.cloud.deletions.start("bob", actor="root")
        await self.wait(600)
        [mail] = await self.texts()
        self.assertIn("not available", mail)
        await self.cloud.deletions.cancel("bob", actor="root")
        await self.wait(600)
        [mail] = await self.texts()
        self.assertIn("available again", mail)

    async def test_the_bookings_of_a_group_outlast_their_host(self):
        page = await self.page(calendar="lab~default", room="microscope")
        first, second, third = [await self.book(page, hour) for hour in (9, 10, 11)]
        await self.cloud.accounts.set_enabled("ada", False)
        await self.bookings.cancel(await self.visits.open("lab", first))
        await self.cloud.groups.update("lab", managers=["ada", "bob"])
        await self.bookings.cancel(await self.visits.open("lab", second))
        self.assertIn("Kim Lee has canceled", " ".join(await self.news("bob")))
        await self.delete("cy", (await self.visits.open("lab", third)).uid, "lab~default")
        self.assertEqual(["is canceled" in each for each in await self.texts()], [True] * 3)
        self.assertEqual(await self.hours(page), ALL_HOURS)

    async def test_rescheduling_keeps_the_length_and_needs_the_added_attendee(self):
        secret = await self.book(await self.page(), 9)
        await self.move(secret, 9, 10.5)
        await self.sent()
        present = attendees_of((await self.visits.open("ada", secret)).event[1].content.main)
        await self.change(secret, attendees=[*present, Attendee(self.address("bob"))])
        self.assertRegex((await self.texts())[0], "(?s)has changed.*Who: .*bob")
        await self.put("bob", vevent(hour=12))
        visit = await self.visits.open("ada", secret)
        self.assertEqual(await self.hours(visit.page.page, visit.wish), [9, 10])
        with self.assertRaises(SlotTaken):
            await self.bookings.book(visit, at(11))
        await self.bookings.book(visit, at(10))
        self.assertEqual((await self.visits.open("ada", secret)).end_s, at(11.5))
        self.assertRegex((await self.texts())[0], r"7:00.PM.8:30.PM \(Asia/Tokyo\)")


class BusyTests(BookingCase):
    async def test_an_invitation_from_outside_counts_once_it_is_answered(self):
        page = await self.page()
        await self.receive("ada", "REQUEST", vevent(*self.people("eve@far.example", "ada")))
        await self.put("bob", vevent(*self.people("bob", "ada"), hour=10, uid="inside"))
        self.assertEqual(await self.hours(page), [9, 11, 12])
        await self.answer("ada", "TENTATIVE")
        self.assertEqual(await self.hours(page), [11, 12])

    async def test_the_free_days_of_a_feed_count_if_it_shows_its_subscriber_as_busy(self):
        page = await self.page()
        view = await self.calendars.create("ada", "Holidays")
        day = [
            "BEGIN:VEVENT",
            "UID:day",
            "DTSTART;VALUE=DATE:20270308",
            "TRANSP:TRANSPARENT",
            "END:VEVENT",
        ]
        await view.put("day.ics", CalendarObject(vcalendar(day).encode()))
        self.assertEqual(await self.hours(page), ALL_HOURS)
        await view.configure(properties={SOURCE: "https://feeds.example/holidays.ics"})
        self.assertEqual(await self.hours(page), ALL_HOURS)
        await self.calendars.update(view, properties={TRANSPARENCY: OPAQUE})
        self.assertEqual(await self.hours(page), [])

    async def test_a_buffer_counts_on_other_pages(self):
        await self.book(await self.page(buffer_minutes=30), 9)
        self.assertEqual(await self.hours(await self.page()), [11, 12])
        await self.book(
            await self.page(calendar="lab~default", room="microscope", buffer_minutes=30), 9
        )
        self.assertEqual(await self.hours(await self.page("bob", room="microscope")), [11, 12])


class LimitTests(BookingCase):
    async def test_invitations_to_visitors_do_not_use_up_the_mail_of_the_host(self):
        self.cloud.mail.outbox.max_recipients_per_day = 1
        page = await self.page()
        for hour in (9, 10):
            secret = await self.book(page, hour)
            self.assertIn("is confirmed", self.mails[0])
            self.assertEqual((await self.visits.open("ada", secret)).invitation, "sent")

    async def test_an_invitation_that_was_refused_is_not_announced(self):
        self.cloud.mail.outbox.max_bytes = 1500
        secret = await self.book(await self.page(description="x" * 2000), 9)
        visit = await self.visits.open("ada", secret)
        self.assertEqual((self.mails, visit.state, visit.invitation), ([], "confirmed", "failed"))

    async def test_attempts_at_a_taken_slot_do_not_count_as_changes(self):
        page = await self.page()
        secret = await self.book(page, 9)
        await self.book_as("bob", page, 10)
        for _ in range(11):
            with self.assertRaises(SlotTaken):
                await self.bookings.book(await self.visits.open("ada", secret), at(10))

    async def test_a_person_has_a_limited_number_of_upcoming_bookings(self):
        page = await self.page(person_limit=1)
        secret = await self.book(page, 9)
        with self.assertRaisesRegex(CannotBook, "1 upcoming booking"):
            await self.book(page, 10, "Kim+2@far.example")
        await self.bookings.book(await self.visits.open("ada", secret), at(10))
        await self.book_as("bob", page, 11)
        with self.assertRaises(CannotBook):
            await self.book_as("bob", page, 12)
        await self.bookings.cancel(await self.visits.open("ada", secret))
        await self.book(page, 12)


class FirstWeekTests(BookingCase):
    async def test_certain_dates_replace_the_weekly_hours(self):
        page = await self.page(dates=("2027-03-09 16-17", "2027-03-08", " 2027-03-09 9-10", ""))
        self.assertEqual(page.settings.dates, ("2027-03-08", "2027-03-09 09:00-10:00, 16:00-17:00"))
        self.assertEqual(await self.hours(page), [24 + 9, 24 + 16])
        with self.assertRaisesRegex(BadBookingPage, "does not begin with a date"):
            await self.page(dates=("8.3. 9-10",))

    async def test_a_page_with_only_dates_offers_them_beyond_the_horizon(self):
        page = await self.page(
            hours=("",) * 7, dates=("2027-03-08 22-2",), horizon_days=1, duration_minutes=90
        )
        self.assertEqual(await self.hours(page), [22, 23.5])
        await self.book(page, 23.5)
        self.assertEqual(await self.hours(page), [22])

    async def test_the_invitation_has_a_link_that_no_reader_of_the_calendar_sees(self):
        secret = await self.book(await self.page(), 9)
        link = secret_in(self.mails[0])
        await self.move(secret, 10, 11)
        [update] = await self.sent_events()
        self.assertEqual(secret_in(update.main.text("DESCRIPTION")), link)
        visit = await self.visits.open("ada", link)
        self.assertEqual(visit.start_s, at(10))
        self.assertEqual(await self.traces(link[-32:].encode()), [])
        for wrong in (f"{visit.id}.", f"{visit.id}.{'0' * 32}", visit.id, f"{visit.id}.user"):
            with self.assertRaises(NoSuchBooking):
                await self.visits.open("ada", wrong, "bob")

    async def test_another_attendee_does_not_get_the_link(self):
        secret = await self.book(await self.page(), 9)
        present = attendees_of((await self.visits.open("ada", secret)).event[1].content.main)
        await self.change(secret, attendees=[*present, Attendee("lee@far.example")])
        has_link = {
            x["to"].addresses[0].username: b"/booking/" in bytes(x) for x in await self.sent()
        }
        self.assertEqual(has_link, {"kim": True, "lee": False})

    async def test_one_reminder_follows_the_event(self):
        page = await self.page(reminder_hours=24)
        secret, canceled = await self.book(page, 11), await self.book(page, 12)
        await self.bookings.cancel(await self.visits.open("ada", canceled))
        await self.wait(at(-24) - self.environment.now())
        await self.move(secret, 9, 10)
        await self.sent()
        await self.wait(8.9 * 3600)
        self.assertEqual(await self.texts(), [])
        await self.wait(0.2 * 3600)
        [mail] = await self.texts()
        self.assertRegex(mail, r"(?s)Reminder.*6:00.PM.*Asia/Tokyo")
        self.assertEqual((await self.visits.open("ada", secret_in(mail))).start_s, at(9))
        await self.book(page, 10, "lee@far.example")
        for _ in range(3):
            await self.wait(7 * 3600)
        self.assertEqual(["lee@" in x["to"] for x in await self.sent()], [True])

    async def check_booking_moves_from(self, source, target):
        page = await self.page(calendar=source, reminder_hours=24)
        secret = await self.book(page, 11)
        await self.wait(at(-24) - self.environment.now())
        view, item = (await self.visits.open(page.owner, secret)).event
        other = await self.calendars.open("ada", target)
        await other.put(item.name, item.content)  # This is how apps move an event.
        await view.delete(item.name)
        await self.wait(600)
        start, end = (datetime.fromtimestamp(at(each), UTC) for each in (9, 10))
        await self.feature.editor.update(other, item.name, EventFields(start=start, end=end))
        [update] = await self.texts()
        self.assertRegex(update, r"(?s)6:00.*Asia/Tokyo.*/booking/")
        await self.wait(8.7 * 3600)
        self.assertEqual(await self.texts(), [])
        await self.wait(0.3 * 3600)
        [reminder] = await self.texts()
        self.assertRegex(reminder, r"(?s)Reminder.*6:00.PM.*Asia/Tokyo")

    async def test_the_mails_follow_a_booking_into_the_calendar_of_a_group(self):
        await self.check_booking_moves_from("default", "lab~default")

    async def test_the_mails_follow_a_booking_out_of_the_calendar_of_a_group(self):
        await self.check_booking_moves_from("lab~default", "default")

    async def test_the_host_learns_why_the_link_in_the_event_does_not_open(self):
        link = await self.book_as("bob", await self.page(), 9)
        with self.assertRaisesRegex(NoSuchBooking, "Only the person who has booked"):
            await self.visits.open("ada", link, "ada")

    async def test_what_the_previous_release_would_misread_waits_for_the_finalization(self):
        self.table = MemoryTable()
        self.cloud = Cloud(self.table, self.environment, Cluster(quota_gb=0))
        self.booking = self.cloud.feature(BookingFeature)
        await self.cloud.migrations.advance(DataVersion(*[COMPATIBILITY_FLOOR] * 3))
        await self.cloud.accounts.create_without_password("ada")
        page = await self.page(reminder_hours=24, subject="room")
        for name, value in (
            ("hours", ("22-2",) * 7),
            ("dates", ("2027-03-08",)),
            ("person_limit", 1),
            ("question", "Why?"),
        ):
            with self.assertRaises(UpgradePending):
                await self.page(**{name: value})
            with self.assertRaises(UpgradePending):
                await self.booking.pages.edit("ada", page.key, "default", {name: value})

    async def test_a_booking_at_short_notice_gets_no_reminder(self):
        await self.wait(at(0) - self.environment.now())
        await self.book(await self.page(reminder_hours=24), 9)
        await self.wait(600)
        self.assertEqual(await self.texts(), [])


class TrashTests(TrashCase):
    async def test_deleting_a_series_forever_takes_its_deleted_occurrences_along(self):
        view = await self.calendars.open("ada")
        for uid in ("Therapy", "Choir"):
            item = await self.add(uid, WEEKLY)
            await self.feature.editor.delete(view, item.name, key="20270315T090000Z", scope="this")
        await self.delete("ada", "Therapy")
        [series] = [x for x in await self.bin.items("ada", 9, None) if x.label == "Event"]
        await self.bin.remove("ada", series.key)
        self.assertEqual(await self.titles(), ["Choir"])

    async def test_an_occurrence_whose_series_is_already_gone_is_not_listed(self):
        view, item = await self.calendars.open("ada"), await self.add("Therapy", WEEKLY)
        await self.feature.editor.delete(view, item.name, key="20270315T090000Z", scope="this")
        await self.wait(60)
        await self.delete("ada", "Therapy")
        self.assertEqual(await self.titles(), ["Therapy", "Therapy"])
        trash = self.calendars.collections.trash("ada")
        await trash.remove(await trash.latest(view.collection.id, 1))  # as release 0.8 did
        self.assertEqual(await self.titles(), [])
