"""Tests for the trash of calendars and contacts, and for their restore from a backup."""

from penncloud.services.base.restoration import Restoration
from penncloud.services.base.trash import KEPT_S, CannotRestore, NotInTrash
from penncloud.services.base.user_trash import UserTrash
from penncloud.services.calendars.cells import CALENDAR_ROWS
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.components import Property
from penncloud.services.calendars.ical.fields import EventFields
from penncloud.services.calendars.notes_index import AUDIENCE_KEY
from penncloud.services.calendars.subtasks import delete_with_subtasks
from penncloud.services.calendars.tasks import Task
from penncloud.services.calendars.undo import steps_back, undo
from penncloud.services.cloud import Cloud
from penncloud.services.collections.cells import TRASH_SIZE
from penncloud.services.collections.collections import NoSuchCollection, Put, UnknownToken
from penncloud.services.collections.trash import MAX_TRASH_BYTES, MIN_OBJECT_BYTES
from penncloud.services.contacts.feature import ContactsFeature
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.store.table import StorageFull
from tests.harness.memory_table import MemoryTable
from tests.services.calendars.case import component
from tests.services.calendars.invitations import ALARM, KIM, WEEKLY, TrashCase, vevent

LAB = "lab~default"


class ObjectTests(TrashCase):
    async def test_apps_see_the_deletion_and_then_the_same_bytes(self):
        item = await self.discard("Dentist", *ALARM)
        token = (await self.calendars.open("ada")).token
        self.assertEqual((await self.times("ada"), await self.used()), ([], 0))
        await self.restore("Dentist")
        [entry] = (await (await self.calendars.open("ada")).changes(token, 10)).entries
        self.assertEqual((entry.name, entry.etag), (item.name, item.etag))
        self.assertEqual((await self.times("ada"), await self.used()), ([(8, 9)], len(item.data)))
        self.assertEqual(await self.traces(b"trash"), [b"trash-size"])

    async def test_pages_miss_nothing_and_a_job_removes_all_after_30_days(self):
        for number in range(70):
            await self.discard(f"secret{number}", key=("default", "work")[number % 2])
            self.clock.advance(number % 9 == 0)
        await self.wait(KEPT_S - 60)
        listed = list(await self.bin.items("ada", 8, None))
        while page := await self.bin.items("ada", 8, listed[-1].position):
            listed += page
        self.assertCountEqual([x.title for x in listed], [f"secret{x}" for x in range(70)])
        await self.wait(400)
        self.assertEqual(await self.traces(b"trash"), [b"trash-size"])
        self.assertEqual(await CALENDAR_ROWS.open(self.table, "ada").get(TRASH_SIZE), 0)

    async def test_full_trash_loses_the_oldest(self):
        row = CALENDAR_ROWS.open(self.table, "ada")
        await row.put(TRASH_SIZE, MAX_TRASH_BYTES - 2 * MIN_OBJECT_BYTES)
        for title, key in ("a", "work"), ("b", "default"), ("c", "work"):
            await self.discard(title, key=key)
            self.clock.advance(1)
        await self.wait(400)
        self.assertEqual(await self.titles(), ["c", "b"])

    async def test_full_disk_does_not_prevent_a_deletion(self):
        def refuse(request):
            if "trashed-object" in repr(request):
                raise StorageFull("low")

        self.table.before(["mutate"], refuse)
        await self.discard("a")
        self.assertEqual(await self.times("ada"), [])
        [item] = await self.bin.items("ada", 10, None)
        self.assertIn("was full", item.problem)
        with self.assertRaisesRegex(CannotRestore, "was full"):
            await self.restore("a")

    async def test_event_that_was_deleted_twice_comes_back_without_a_complaint(self):
        for _ in range(2):
            await self.discard("a")
        trash = UserTrash({"calendars": self.bin}, "ada")
        outcome = await trash.restore(each.id for each in await trash.latest(2))
        self.assertEqual(([x.title for x in outcome.restored], outcome.refusals), (["a"], []))

    async def test_full_account_deletes_but_cannot_restore(self):
        await self.add("a")
        await self.add("b", key="work")
        await self.cloud.accounts.set_quota("ada", 10)
        await self.delete("ada", "a")
        await self.delete_work()
        for title in ("a", "Work"):
            with self.assertRaises(QuotaExceeded):
                await self.restore(title)
        self.assertCountEqual(await self.titles(), ["a", "Work"])

    async def test_move_by_an_app_leaves_nothing(self):
        await self.discard("a")
        await self.put("ada", vevent("SUMMARY:a", uid="a", stamp="20270301T000000Z"), key="work")
        await self.add("b", key="work")
        await self.discard("b")
        self.assertEqual(await self.titles(), [])
        await self.wait(400)
        self.assertEqual(await self.traces(b"trashed"), [])

    async def test_independent_copies_both_come_back(self):
        for key in ("default", "work"):
            await self.add("a", key=key)
        self.clock.advance(3600)
        for key in ("default", "work"):
            await self.delete("ada", "a", key)
        await self.restore("a")
        await self.restore("a")
        self.assertEqual(await self.times("ada") + await self.times("ada", "work"), [(8, 9)] * 2)

    async def test_taken_uid_or_name_is_not_overwritten(self):
        old = await self.discard("a")
        await self.add("a", "LOCATION:New")
        with self.assertRaises(CannotRestore):
            await self.restore("a")
        view = await self.calendars.open("ada")
        await view.delete(old.name, is_final=True)
        await view.put(old.name, (await self.add("b", key="work")).content)
        await self.restore("a")
        self.assertEqual((await view.get(old.name)).uid, "b")
        self.assertEqual((await view.find("a")).data, old.data)

    async def test_undo_takes_it_out_of_the_trash(self):
        item = await self.discard("a")
        steps = await steps_back(await self.calendars.open("ada"), item, None)
        await undo(self.calendars, self.scheduling, self.feature.alarms, "ada", steps)
        self.assertEqual(await self.traces(b"trashed"), [])

    async def test_task_brings_back_the_subtasks_that_went_with_it(self):
        for uid, parent in ("a", ""), ("b", "a"), ("c", "b"), ("old", "a"):
            lines = f"SUMMARY:{uid}", f"RELATED-TO:{parent}"
            await self.put("ada", component(*lines, uid=uid, kind="VTODO"))
        await self.delete("ada", "old")
        self.clock.advance(60)
        view = await self.calendars.open("ada")
        await delete_with_subtasks(self.feature.alarms, Task.of(view, await view.find("a")))
        trash = UserTrash({"calendars": self.bin}, "ada")
        outcome = await trash.restore(each.id for each in await trash.latest(2))
        self.assertEqual((outcome.refusals, await self.titles()), ([], ["old"]))

    async def test_any_text_can_be_a_key(self):
        for key in ("", "\ud800", "0" * 24 + ".default.ada", "0" * 24 + ".home.a/b"):
            with self.assertRaises(NotInTrash):
                await self.bin.restore("ada", key)


class OccurrenceTests(TrashCase):
    SECOND = "20270315T090000Z"

    async def skip_second(self, user="ada", key="default"):
        await self.edit(user, lambda event: event.set(Property("EXDATE", self.SECOND)), key)

    async def test_it_returns_with_its_own_changes_and_the_series_keeps_later_ones(self):
        moved = vevent(f"RECURRENCE-ID:{self.SECOND}", *ALARM, day=16)
        await self.put("bob", vevent("SUMMARY:Old", WEEKLY), moved, key=LAB)
        await self.put("cy", vevent("SUMMARY:New", WEEKLY, f"EXDATE:{self.SECOND}"), key=LAB)
        both = "EXDATE;VALUE=DATE:20270315,20270322"
        await self.put("cy", vevent("SUMMARY:New", WEEKLY, both), key=LAB)
        await self.wait(400)
        self.assertEqual([x.start.day for x in await self.bin.items("cy", 9, None)], [22, 16])
        await self.bin.restore("cy", (await self.bin.items("cy", 9, None))[-1].key)
        self.assertEqual(await self.times("cy", LAB), [(8, 9), (16, 9), (29, 9)])
        await self.restore("New", "cy")
        self.assertEqual(len(await self.times("cy", LAB)), 4)
        of_bob, of_cy = [await self.copy(each, key=LAB) for each in ("bob", "cy")]
        self.assertEqual([b"VALARM" in each.data for each in (of_bob, of_cy)], [True, False])
        self.assertEqual([x.text("SUMMARY") for x in of_cy.content.components], ["New", ""])
        self.assertEqual(of_cy.content.main.text("SEQUENCE"), "2")

    async def delete_following(self):
        view, item = await self.calendars.find("ada", "meeting")
        await self.feature.editor.delete(view, item.name, key=self.SECOND, scope="following")

    async def test_following_events_return_with_their_exceptions(self):
        moved = vevent(f"RECURRENCE-ID:{self.SECOND}", day=16)
        await self.put("ada", vevent("SUMMARY:Tea", WEEKLY, "EXDATE:20270322T090000Z"), moved)
        await self.delete_following()
        await self.wait(400)
        self.assertEqual((await self.titles(), await self.times("ada")), (["Tea"], [(8, 9)]))
        await self.restore("Tea")
        self.assertCountEqual(await self.times("ada"), [(8, 9), (16, 9), (29, 9)])
        self.assertEqual(await self.titles(), [])

    async def test_following_events_that_an_app_has_deleted_return_with_their_changes(self):
        moved = vevent(f"RECURRENCE-ID:{self.SECOND}", day=16)
        ends = ("RRULE:FREQ=WEEKLY;COUNT=1", "RRULE:FREQ=WEEKLY;UNTIL=20270315T085959Z", "X-A:b")
        for end in ends:
            await self.setUp()
            await self.put("ada", vevent("SUMMARY:Tea", WEEKLY), moved)
            await self.put("ada", vevent("SUMMARY:Tea", end))
            self.assertEqual(await self.titles(), ["Tea"], end)
            await self.restore("Tea")
            self.assertCountEqual(await self.times("ada"), [(8, 9), (16, 9), (22, 9), (29, 9)])

    async def test_one_change_can_exclude_an_event_and_end_the_series(self):
        await self.add("meeting", WEEKLY)
        await self.add("meeting", "RRULE:FREQ=WEEKLY;COUNT=3", f"EXDATE:{self.SECOND}")
        for _ in range(2):
            await self.restore("meeting")
        self.assertCountEqual(await self.times("ada"), [(8, 9), (15, 9), (22, 9), (29, 9)])

    async def test_more_than_100_excluded_events_return(self):
        rule = "RRULE:FREQ=DAILY;COUNT=200"
        days = [f"2027{month:02}{day:02}T090000Z" for month in range(4, 9) for day in range(1, 31)]
        await self.add("meeting", rule)
        await self.add("meeting", rule, f"EXDATE:{','.join(days)}")
        for each in await self.bin.items("ada", 9, None):
            await self.bin.restore("ada", each.key)
        self.assertEqual(len(await self.times("ada")), 200)

    async def test_a_longer_series_and_an_edit_of_the_following_events_leave_nothing(self):
        await self.add("meeting", WEEKLY)
        item = await self.add("meeting", "RRULE:FREQ=WEEKLY;COUNT=5")
        view, fields = await self.calendars.open("ada"), EventFields(title="New")
        await self.feature.editor.update(
            view, item.name, fields, key=self.SECOND, scope="following"
        )
        self.assertEqual(await self.titles(), [])

    async def test_following_events_that_are_back_are_not_doubled(self):
        await self.add("meeting", WEEKLY)
        await self.delete_following()
        [item] = await self.bin.items("ada", 9, None)
        await self.add("meeting", WEEKLY)
        with self.assertRaises(NotInTrash):
            await self.bin.restore("ada", item.key)

    async def test_following_meetings_return_silently_and_earlier_answers_stay(self):
        await self.put("ada", vevent(WEEKLY, *self.people("ada", "bob", "eve@far.example")))
        await self.answer("bob", "ACCEPTED")
        await self.delete_following()
        await self.sent()
        self.assertIn("No invitations", (await self.restore("Review")).remarks[0])
        await self.wait(400)
        self.assertEqual((await self.sent(), len(await self.times("bob"))), ([], 1))
        self.assertEqual(len(await self.times("ada")), 4)
        self.assertEqual((await self.answers("ada"))["bob"], "ACCEPTED")

    async def test_moving_the_series_or_undoing_leaves_nothing(self):
        await self.put("ada", vevent("RRULE:FREQ=DAILY", "EXDATE:20270314T090000Z", day=7))
        await self.put("ada", vevent("RRULE:FREQ=DAILY", f"EXDATE:{self.SECOND}"))
        self.assertEqual(await self.titles(), [])
        await self.add("meeting", WEEKLY)
        await self.skip_second()
        await self.add("meeting", WEEKLY, "LOCATION:Hall")
        await self.wait(400)
        self.assertEqual(await self.traces(b"trashed"), [])

    async def test_series_has_to_be_there_with_this_time_and_not_private(self):
        await self.add("meeting", WEEKLY, key=LAB)
        await self.skip_second(key=LAB)
        [item] = await self.bin.items("bob", 9, None)
        await self.add("meeting", key=LAB)
        with self.assertRaisesRegex(CannotRestore, "no event"):
            await self.bin.restore("bob", item.key)
        await self.add("meeting", WEEKLY, f"EXDATE:{self.SECOND}", "CLASS:PRIVATE", key=LAB)
        with self.assertRaises(NotInTrash):
            await self.bin.restore("bob", item.key)
        await self.delete("ada", key=LAB)
        with self.assertRaisesRegex(CannotRestore, "deleted or moved"):
            await self.bin.restore("ada", item.key)

    async def test_meeting_returns_silently_without_answers_and_removed_attendees(self):
        people = self.people("ada", "bob", "eve@far.example")
        everybody = self.people("ada", "bob", "cy", "eve@far.example")
        await self.put("ada", vevent(WEEKLY, *everybody))
        await self.answer("bob", "ACCEPTED")
        await self.answer("cy", "TENTATIVE", self.SECOND)
        await self.put("ada", vevent(WEEKLY, *people, f"EXDATE:{self.SECOND}"))
        await self.sent()
        self.assertIn("No invitations", (await self.restore("Review")).remarks[0])
        await self.wait(400)
        self.assertEqual((await self.sent(), len(await self.times("bob"))), ([], 3))
        answers = await self.answers("ada", self.SECOND)
        self.assertEqual(answers, {"bob": "NEEDS-ACTION", "eve": "NEEDS-ACTION"})
        await self.edit("ada", lambda event: event.set(Property("LOCATION", "Hall")))
        self.assertEqual(len(await self.times("bob")), 4)

    async def test_attendee_can_accept_it_again(self):
        await self.put("ada", vevent(WEEKLY, *self.people("ada", "bob")))
        await self.answer("bob", "ACCEPTED")
        await self.skip_second("bob")
        await self.restore("Review", "bob")
        self.assertEqual(await self.answers("ada", self.SECOND), {"bob": "DECLINED"})
        await self.answer("bob", "ACCEPTED", self.SECOND)
        self.assertEqual(await self.answers("ada", self.SECOND), {"bob": "ACCEPTED"})


class PeopleTests(TrashCase):
    async def test_meeting_comes_back_silently_and_a_change_invites_again(self):
        await self.put("ada", vevent(*self.people("ada", "bob", "eve@far.example")))
        await self.answer("bob", "ACCEPTED")
        await self.delete("ada")
        await self.sent()
        self.assertIn("No invitations", (await self.restore("Review")).remarks[0])
        await self.wait(400)
        self.assertEqual((await self.sent(), await self.times("bob")), ([], []))
        self.assertEqual((await self.answers("ada"))["bob"], "NEEDS-ACTION")
        await self.edit("ada", lambda event: event.set(Property("LOCATION", "Hall")))
        self.assertEqual((len(await self.sent()), await self.times("bob")), (1, [(8, 9)]))

    async def test_invitation_can_be_accepted_again(self):
        await self.put("ada", vevent(*self.people("ada", "bob")))
        await self.answer("bob", "ACCEPTED")
        await self.delete("bob")
        await self.restore("Review", "bob")
        self.assertEqual(await self.answers("ada"), {"bob": "DECLINED"})
        await self.answer("bob", "ACCEPTED")
        self.assertEqual(await self.answers("ada"), {"bob": "ACCEPTED"})

    async def test_private_event_keeps_its_author_and_alarm(self):
        item = await self.discard("Doctor", "CLASS:PRIVATE", *ALARM, user="bob", key=LAB)
        seen = [await self.titles(each) for each in ("ada", "bob", "cy")]
        self.assertEqual(seen, [["Private"], ["Doctor"], []])
        await self.restore("Private")
        self.assertEqual((await self.copy("bob", "Doctor", LAB)).data, item.data)
        self.assertTrue((await self.copy("ada", "Doctor", LAB)).is_masked)

    async def test_nothing_of_a_deleted_user_comes_back(self):
        await self.feature.sharing.share(self.work, ["bob"], "write")
        await self.add("a", *ALARM, user="bob", key="ada~work")
        await self.delete_work()
        await self.discard("b", *ALARM, user="bob", key=LAB)
        await self.discard("c", "CLASS:PRIVATE", user="bob", key=LAB)
        await self.cloud.deletions.start("bob", actor="ada", erase_now=True)
        await self.wait(400)
        await self.wait(400)
        await self.restore("b")
        self.assertEqual((await self.titles(), await self.used()), (["Work"], 0))
        self.assertEqual(await self.traces(b"VALARM") + await self.traces(b"VALARM", "lab"), [])

    async def test_rights_to_notes_stay_ended(self):
        for key in ("default", "work"):
            item = await self.add(key, key=key)
            await self.feature.notes.create(await self.calendars.open("ada", key), item.name)
        await self.delete("ada", "default")
        await self.delete_work()
        for title, key in ("default", "default"), ("Work", "work"):
            self.assertIn("notes", (await self.restore(title)).remarks[0])
            self.assertNotIn(AUDIENCE_KEY, (await self.copy("ada", key, key)).notes)


class CalendarTests(TrashCase):
    async def test_comes_back_with_meetings_and_without_shares_and_link(self):
        sharing = self.feature.sharing
        await sharing.share(self.work, ["bob"], "write")
        link = await sharing.set_link(self.work, "read")
        await self.add("a", key="work")
        await self.put("ada", vevent(*self.people("ada", "eve@far.example"), day=9), key="work")
        await self.discard("old", key="work")
        token = (await self.calendars.open("ada", "work")).token
        await self.delete_work()
        await self.sent()
        self.assertEqual((await self.titles(), await self.titles("bob")), (["Work", "old"], []))
        with self.assertRaises(CannotRestore):
            await self.restore("old")
        self.assertEqual(len((await self.restore("Work")).remarks), 2)
        await self.wait(400)
        self.assertEqual(await self.times("ada", "work"), [(8, 9), (9, 9)])
        self.assertEqual((await self.sent(), await self.titles()), ([], ["old"]))
        view = await self.calendars.open("ada", "work")
        self.assertEqual(await self.used(), view.collection.size)
        with self.assertRaises(UnknownToken):
            await view.changes(token, 10)
        with self.assertRaises(NoSuchCollection):
            await self.calendars.open("bob", "ada~work")
        with self.assertRaises(NoSuchCollection):
            await sharing.open_link("ada", link.path.rpartition("/")[2])

    async def test_gets_a_free_name_and_reminds_again(self):
        await self.add("Dentist", *ALARM, key="work")
        await self.delete_work()
        await self.calendars.create("ada", "Other", name="work")
        await self.wait(7 * 86_400 + 8 * 3600)
        await self.restore("Work")
        await self.wait(400)
        await self.wait(3000)
        self.assertIn("Dentist", " ".join(await self.news("ada")))
        self.assertEqual((await self.calendars.open("ada", "work")).title, "Other")

    async def test_deleting_it_forever_also_removes_its_trash(self):
        await self.add("secret1", key="work")
        await self.discard("secret2", key="work")
        await self.delete_work()
        await self.wait(400)
        await self.bin.remove("ada", (await self.bin.items("ada", 1, None))[0].key)
        self.assertEqual(await self.titles(), [])
        await self.wait(400)
        self.assertEqual(await self.traces(b"secret"), [])


class ContactTests(TrashCase):
    async def test_book_and_contact_come_back_with_groups(self):
        self.bin = self.cloud.feature(ContactsFeature).trash()
        book = await self.cloud.address_books.create("ada", "friends", title="Friends")
        await book.put("k.vcf", KIM)
        await book.delete("k.vcf")
        await book.remove()
        await self.restore("Friends")
        await self.restore("Kim")
        await book.refresh()
        self.assertEqual(await book.stored().data_of("k.vcf"), KIM)
        self.assertEqual(book.categories(), {"club": ("Club", 1)})

    async def test_unreadable_card_can_be_deleted(self):
        book = await self.cloud.address_books.open("ada", "default")
        await book.change([Put("k.vcf", "kim", b"no card")])
        self.assertTrue(await book.delete("k.vcf"))


class BackupTests(TrashCase):
    async def back_up(self):
        table = MemoryTable()
        for row, cells in self.table.rows().items():
            for column, (_, value) in cells.items():
                await table.put(row, column, value)
        self.saved = Cloud(table, self.environment, self.cloud.cluster)

    async def from_backup(self, owner="ada", kind=CalendarsFeature):
        self.done = Restoration(owner, "2027-03-01", lambda *_: None)
        await self.cloud.feature(kind).restore(self.saved.feature(kind), self.done)
        return self.done.restored, self.done.present, self.done.failed

    async def test_adds_what_is_missing_once_and_sends_nothing(self):
        await self.feature.sharing.share(self.work, ["bob"], "read")
        await self.put("ada", vevent(*self.people("ada", "eve@far.example")), key="work")
        await self.add("moved", key="work")
        await self.add("changed")
        await self.back_up()
        await self.add("moved")
        changed = await self.add("changed", "LOCATION:New")
        await self.delete_work()
        await self.feature.empty_trash("ada")
        await self.feature.purge("ada", is_urgent=True)
        await self.calendars.create("ada", "Other", name="work")
        await self.sent()
        self.assertEqual(await self.from_backup(), (2, 2, 0))
        self.assertIn("shares with bob", str(self.done.remarks))
        self.assertEqual(await self.from_backup(), (0, 3, 0))
        await self.wait(400)
        counts = {x.title: x.collection.count for x in await self.calendars.owned_by("ada")}
        self.assertEqual(counts, {"Calendar": 2, "Work": 1, "Other": 0})
        self.assertEqual((await self.copy("ada", "changed")).data, changed.data)
        self.assertEqual(await self.sent(), [])

    async def test_calendar_in_the_trash_is_not_doubled_and_a_subscription_returns(self):
        await self.add("a", key="work")
        feed = await self.feature.subscriptions.subscribe_later("ada", "https://feed.test/a")
        await self.back_up()
        await self.delete_work()
        await self.calendars.delete(feed)
        self.assertEqual(await self.from_backup(), (2, 1, 0))
        self.assertEqual((await self.titles(), await self.from_backup()), ([], (0, 2, 0)))

    async def test_each_ended_share_and_link_of_a_calendar_in_the_trash_is_named_once(self):
        sharing = self.feature.sharing
        await sharing.share(self.work, ["bob", "cy"], "read")
        await sharing.set_link(self.work, "read")
        await self.back_up()
        await sharing.unshare(self.work, "cy")
        await self.delete_work()
        await self.from_backup()
        remarks = str(self.done.remarks).lower()
        self.assertEqual([remarks.count(each) for each in ("bob", "cy", "link")], [1, 1, 1])

    async def test_private_event_of_a_group_stays_private(self):
        await self.add("a", "CLASS:PRIVATE", user="bob", key=LAB)
        await self.back_up()
        await self.delete("bob", "a", LAB)
        self.assertEqual(await self.from_backup("lab"), (1, 0, 0))
        seen = [(await self.copy(each, "a", LAB)).is_masked for each in ("bob", "cy")]
        self.assertEqual(seen, [False, True])

    async def test_contacts_that_do_not_fit_are_named_and_come_later(self):
        await (await self.cloud.address_books.create("ada", "friends")).put("k.vcf", KIM)
        await self.back_up()
        await self.cloud.feature(ContactsFeature).delete("ada")
        for quota, counts in (10, (1, 0, 1)), (0, (1, 0, 0)), (0, (0, 1, 0)):
            await self.cloud.accounts.set_quota("ada", quota)
            self.assertEqual(await self.from_backup(kind=ContactsFeature), counts)
        book = await self.cloud.address_books.open("ada", "friends")
        self.assertEqual(book.categories(), {"club": ("Club", 1)})

    async def test_newer_event_in_the_trash_returns_instead(self):
        await self.add("a")
        await self.add("moved")
        await self.back_up()
        self.clock.advance(10)
        await self.discard("a", "LOCATION:Second")
        self.clock.advance(10)
        newest = await self.discard("a", "LOCATION:Third")
        await self.delete("ada", "moved")
        moved = await self.discard("moved", "LOCATION:New", key="work")
        self.assertEqual(await self.from_backup(), (2, 0, 0))
        self.assertEqual((await self.copy("ada", "a")).data, newest.data)
        self.assertEqual((await self.copy("ada", "moved", "work")).data, moved.data)
        self.assertEqual(await self.from_backup(), (0, 2, 0))

    async def test_older_event_in_the_trash_stays_there(self):
        await self.discard("a", "LOCATION:Old")
        self.clock.advance(10)
        saved = await self.add("a")
        await self.back_up()
        await self.delete("ada", "a")
        await self.bin.remove("ada", (await self.bin.items("ada", 10, None))[0].key)
        self.assertEqual(await self.from_backup(), (1, 0, 0))
        self.assertEqual((await self.copy("ada", "a")).data, saved.data)

    async def test_newer_event_in_a_deleted_calendar_is_named(self):
        await self.add("a")
        await self.back_up()
        self.clock.advance(10)
        later = await self.calendars.create("ada", "Later", name="later")
        await self.delete("ada", "a")
        await self.add("a", "LOCATION:New", key="later")
        await self.calendars.delete(await self.calendars.open("ada", later.collection.name))
        self.assertEqual(await self.from_backup(), (0, 0, 0))
        self.assertRegex(str(self.done.remarks), "newer version.*“Later”")

    async def test_newer_contact_in_the_trash_returns_instead(self):
        book = await self.cloud.address_books.create("ada", "friends")
        await book.put("k.vcf", KIM)
        await self.back_up()
        self.clock.advance(10)
        newer = KIM.replace(b"END:VCARD", b"NOTE:New\r\nEND:VCARD")
        await (await self.cloud.address_books.open("ada", "friends")).put("k.vcf", newer)
        await (await self.cloud.address_books.open("ada", "friends")).delete("k.vcf")
        self.assertEqual(await self.from_backup(kind=ContactsFeature), (1, 0, 0))
        collections = self.cloud.address_books.collections
        self.assertEqual(await collections.contents(book.collection).data_of("k.vcf"), newer)
        self.assertEqual(await collections.trash("ada").places(), [])
