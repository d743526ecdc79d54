"""Bookings while their page, their event, their host or the visitor's address changes."""

from datetime import UTC, date, datetime
from unittest import mock

from penncloud.services.base.trash import CannotRestore
from penncloud.services.calendars.booking.bookings import CannotBook
from penncloud.services.calendars.booking.feature import BookingFeature
from penncloud.services.calendars.booking.mails import VisitorMails
from penncloud.services.calendars.booking.maintenance import KEPT_S
from penncloud.services.calendars.booking.slots import SlotTaken
from penncloud.services.calendars.ical.fields import EventFields
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.undo import steps_back, undo
from penncloud.services.calendars.view import ObjectChanged
from penncloud.services.cooperation import NoticeSender, PlannedEvent, Planner
from tests.services.calendars.invitations import YEAR, TrashCase, vevent

NINE = int(datetime(2027, 3, 8, 9, tzinfo=UTC).timestamp())
TEN, ELEVEN = NINE + 3600, NINE + 7200
SETTINGS = {
    "title": "Tea",
    "time_zone": "UTC",
    "hours": ("9-12", *[""] * 6),
    "duration_minutes": 60,
}


class BookingChangeTests(TrashCase):
    async def setUp(self):
        await super().setUp()
        self.booking = self.cloud.feature(BookingFeature)
        self.pages, self.bookings = self.booking.pages, self.booking.bookings
        self.visits = self.booking.visits

    async def ask(self, page, address="kim@far.example", start_s=NINE):
        """Request a slot, and return the secret that is mailed, if any."""
        opened = await self.pages.open_link(page.owner, page.secret)
        with mock.patch.object(VisitorMails, "ask_to_confirm", mock.AsyncMock()) as mail_link:
            await self.bookings.request(
                opened, start_s, name="Kim", address=address, time_zone="UTC", client="10.0.0.1"
            )
        return mail_link.call_args.args[-1][-32:] if mail_link.called else ""

    async def book(self, secret, start_s):
        await self.bookings.book(await self.visits.open("ada", secret), start_s)

    async def hours_of(self, room):
        booked = await (await self.scheduling.rooms.calendar(room)).occurrences(*YEAR)
        return [each.occurrence.start.hour for each in booked]

    async def test_undo_does_not_book_a_slot_twice(self):
        page, view = (
            await self.pages.create("ada", "default", SETTINGS),
            await self.calendars.open("ada"),
        )
        editor, guarded = self.feature.editor, self.bookings.guarding_slots

        async def take_back(steps):
            alarms = self.feature.alarms
            await undo(self.calendars, self.scheduling, alarms, "ada", steps, guarded=guarded)

        await self.book(await self.ask(page), NINE)
        [first] = [each async for each in view.items()]
        later = EventFields(start=datetime.fromtimestamp(TEN, UTC))
        move = await steps_back(view, first, moved := await editor.update(view, first.name, later))
        await self.book(await self.ask(page, "lee@far.example"), NINE)
        with self.assertRaisesRegex(ObjectChanged, "booked this time"):
            await take_back(move)
        await editor.delete(view, first.name)
        deletion = await steps_back(view, moved, None)
        secret = await self.ask(page, "max@far.example", TEN)
        await self.book(secret, TEN)
        with self.assertRaisesRegex(ObjectChanged, "booked this time"):
            await take_back(deletion)
        await self.book(secret, ELEVEN)
        await take_back(deletion)
        self.assertEqual(await self.times("ada"), [(8, 9), (8, 10), (8, 11)])

    async def test_the_trash_does_not_book_a_slot_twice(self):
        page = await self.pages.create("ada", "default", SETTINGS)
        view = await self.calendars.open("ada")
        await self.book(await self.ask(page), NINE)
        [first] = [each async for each in view.items()]
        await self.delete("ada", first.uid)
        [title] = await self.titles()
        await self.book(secret := await self.ask(page, "lee@far.example"), NINE)
        with self.assertRaisesRegex(CannotRestore, "booked this time"):
            await self.restore(title)
        await self.book(secret, TEN)
        await self.restore(title)
        self.assertEqual(await self.times("ada"), [(8, 9), (8, 10)])

    async def test_one_person_gets_the_link_wherever_the_mailbox_is(self):
        page, mail = await self.pages.create("ada", "default", SETTINGS), self.cloud.mail
        mail.old_system.configured = "old.test:25"
        await mail.old_system.mark("bob")
        await mail.aliases.put("alumnus", ["kim@far.example"])
        await mail.aliases.put("pair", ["cy", "kim@far.example"])
        names = ("cy", "bob", "not.here.yet", "alumnus", "pair", "lab")
        mailed = [each for each in names if await self.ask(page, self.address(each))]
        self.assertEqual(mailed, ["cy", "bob", "alumnus"])

    async def test_an_address_that_may_be_a_list_on_the_old_server_is_told_to_use_another(self):
        page = await self.pages.create("ada", "default", SETTINGS)
        self.cloud.mail.old_system.configured = "old.test:25"
        with mock.patch.object(type(self.cloud.offered(NoticeSender)), "send") as send:
            self.assertEqual(await self.ask(page, self.address("all.staff")), "")
        self.assertIn("Nothing was booked", send.call_args.args[2])

    async def test_an_address_that_has_become_a_group_cannot_confirm(self):
        page = await self.pages.create("ada", "default", SETTINGS)
        await self.cloud.mail.aliases.put("pair", ["cy"])
        secret = await self.ask(page, self.address("pair"))
        await self.cloud.mail.aliases.put("pair", ["cy", "bob"])
        with self.assertRaises(CannotBook):
            await self.book(secret, NINE)

    async def test_a_polls_date_goes_to_no_address_that_may_be_a_list_on_the_old_server(self):
        self.cloud.mail.old_system.configured = "old.test:25"
        await self.cloud.mail.old_system.mark("bob")
        day, send = date(2027, 3, 8), self.cloud.offered(Planner).send_copy
        event = PlannedEvent(uid="a", title="T", description="", start=day, end=day.replace(day=9))
        sent = [x for x in ("bob", "all.staff") if await send("ada", event, self.address(x))]
        self.assertEqual(sent, ["bob"])

    async def test_a_restored_booking_stays_canceled_until_its_visitor_is_invited_again(self):
        await self.scheduling.rooms.put("root", "aula")
        page = await self.pages.create("ada", "default", dict(SETTINGS, room="aula"))
        await self.book(secret := await self.ask(page), NINE)
        visit = await self.visits.open("ada", secret)
        self.assertEqual(visit.event[1].content.main.text("LOCATION"), "aula")
        await self.bookings.cancel(visit)
        await self.restore("Tea: Kim")
        self.assertEqual((await self.visits.open("ada", secret)).state, "canceled")
        item = await self.copy("ada", visit.uid)
        self.assertEqual(item.content.main.text("LOCATION"), "")
        renamed = CalendarObject(item.data.replace(b"Tea: Kim", b"Coffee"))
        await (await self.calendars.open("ada")).put(item.name, renamed)
        self.assertEqual((await self.visits.open("ada", secret)).state, "confirmed")

    async def test_a_host_who_tries_the_own_page_has_a_confirmed_booking(self):
        page = await self.pages.create("ada", "default", SETTINGS)
        for name, start_s in (("ada", ELEVEN), ("ada+test", TEN), ("bob", NINE)):
            await self.book(secret := await self.ask(page, self.address(name)), start_s)
            self.assertEqual((await self.visits.open("ada", secret)).state, "confirmed")

    async def test_a_booking_moves_only_to_times_at_which_its_own_room_is_free(self):
        for name in ("old", "new"):
            await self.scheduling.rooms.put("root", name)
        page = await self.pages.create("ada", "default", dict(SETTINGS, room="old"))
        await self.book(secret := await self.ask(page), NINE)
        await self.pages.edit("ada", page.key, "default", dict(SETTINGS, room="new"))
        await self.put("bob", vevent(*self.people("bob", "room+old"), hour=10))
        with self.assertRaises(SlotTaken):
            await self.book(secret, TEN)
        await self.book(secret, ELEVEN)
        self.assertEqual((await self.hours_of("old"), await self.hours_of("new")), ([10, 11], []))

    async def test_a_booking_that_an_app_moves_to_a_group_stays_until_it_is_canceled(self):
        page = await self.pages.create("ada", "default", SETTINGS)
        await self.book(secret := await self.ask(page), NINE)
        await self.sent()
        item = await self.copy("ada", (await self.visits.open("ada", secret)).uid)
        await (await self.calendars.open("ada", "lab~default")).put(item.name, item.content)
        await self.delete("ada", item.uid)
        visit = await self.visits.open("ada", secret)
        self.assertEqual((visit.state, visit.page, await self.sent()), ("confirmed", None, []))
        await self.bookings.cancel(visit)
        self.assertEqual([x.calendar.word("METHOD") for x in await self.sent_events()], ["CANCEL"])
        self.assertIn("Kim has canceled", " ".join(await self.news("ada")))
        self.assertEqual((await self.visits.open("ada", secret)).state, "canceled")

    async def test_the_link_outlasts_the_first_date_of_a_booking_that_is_postponed_in_a_group(self):
        page = await self.pages.create("ada", "default", SETTINGS)
        await self.book(secret := await self.ask(page), NINE)
        item = await self.copy("ada", (await self.visits.open("ada", secret)).uid)
        group = await self.calendars.open("ada", "lab~default")
        await group.put(item.name, item.content)
        await self.delete("ada", item.uid)
        await group.put(item.name, CalendarObject(item.data.replace(b"20270308T", b"20270408T")))
        await self.wait(TEN + KEPT_S + 60 - self.environment.now())
        self.assertEqual((await self.visits.open("ada", secret)).state, "confirmed")

    async def test_declining_cancels_a_booking_that_has_moved_to_a_group(self):
        await self.cloud.accounts.create_without_password("dan")
        page = await self.pages.create("ada", "default", SETTINGS)
        await self.book(secret := await self.ask(page, self.address("dan")), NINE)
        item = await self.copy("ada", (await self.visits.open("ada", secret)).uid)
        await (await self.calendars.open("ada", "lab~default")).put(item.name, item.content)
        await self.delete("ada", item.uid)
        await self.delete("dan", item.uid)
        self.assertEqual(await self.times("ada", "lab~default"), [])

    async def test_a_booking_by_the_host_counts_for_the_daily_limit(self):
        page = await self.pages.create("ada", "default", dict(SETTINGS, daily_limit=1))
        await self.book(await self.ask(page, self.address("ada")), NINE)
        self.assertEqual(await self.booking.slots.free(page, NINE, ELEVEN), [])

    async def test_a_revocation_pauses_the_link_in_a_group_that_its_maker_has_left(self):
        await self.pages.create("ada", "lab~default", SETTINGS)
        await self.cloud.groups.remove("lab", "ada")
        await self.cloud.given_access.pause("ada", ())
        [page] = await self.pages.owned_by("lab")
        self.assertEqual(await self.pages.link_state(page), "paused")
