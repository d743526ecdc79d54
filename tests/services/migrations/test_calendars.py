"""The conversions and repairs of the calendars of earlier releases."""

from datetime import date, timedelta

from msgspec.structs import replace

from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.migrations import DataVersion
from penncloud.services.base.rights import Right
from penncloud.services.calendars.birthdays import KEY, Birthdays
from penncloud.services.calendars.booking.feature import BookingFeature
from penncloud.services.calendars.calendars import ROOMS
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.subtasks import subtasks_of
from penncloud.services.calendars.tasks import Task
from penncloud.services.calendars.time_index import ENDLESS, index_entries
from penncloud.services.collections.collections import Put
from penncloud.services.migrations.calendars_meetings import PRIVATE_MEETINGS
from tests.harness.memory_directory import OLD_SERVER, MemoryDirectory
from tests.services.calendars.case import CalendarCase, at, event
from tests.services.calendars.invitations import TrashCase, vcalendar, vevent
from tests.services.identity.lab_case import LabCase
from tests.services.migrations.converting import convert_again


class IndexTests(CalendarCase):
    def write_as_0_4(self, view, *contents):
        """Store objects without the days of anniversaries, the entries of tasks, and the marks."""
        for content in contents:
            index = {key[: len(ENDLESS)]: x for key, x in index_entries(content).items()}
            unmarked = replace(view.collection, index_level=0, has_parent_index=False)
            put = Put(content.uid, content.uid, content.data, index)
            view.collection = self.do(self.calendars.collections.change(unmarked, [put]))

    def write_tasks(self, view):
        child = event("RELATED-TO:parent", kind="VTODO", uid="child")
        self.write_as_0_4(view, event(kind="VTODO", uid="parent"), child)

    def check_tasks(self, view):
        self.do(view.refresh())
        tasks = {each.uid: each for each in self.do(view.tasks(9, are_done=False))}
        self.assertCountEqual(tasks, ["parent", "child"])
        subtasks = self.do(subtasks_of(Task.of(view, tasks["parent"])))
        self.assertEqual([each.item.uid for each in subtasks], ["child"])

    def cells_of_new_year(self, view):
        self.do(view.refresh())
        self.table.cost.clear()
        found = self.do(view.occurrences(at("20260101"), at("20260102")))
        self.assertEqual([each.item.uid for each in found], ["1990-01-01"])
        return self.table.cost["cells"]

    def test_anniversaries_get_their_days_without_a_sync(self):
        days = [date(1990, 1, 1) + timedelta(number) for number in range(50)]
        birthdays = [event(f"DTSTART:{x}", "RRULE:FREQ=YEARLY", uid=str(x)) for x in days]
        room = self.calendars.owned(self.do(self.calendars.collections.create(ROOMS, "hall")))
        for view in (self.view, room):
            self.write_as_0_4(view, *birthdays)
            token = view.token
            self.assertGreater(self.cells_of_new_year(view), 50)
            self.do(convert_again(self.cloud))
            self.assertLess(self.cells_of_new_year(view), 10)
            self.assertEqual(view.token, token)

    def test_tasks_are_indexed_once(self):
        self.write_tasks(self.view)
        self.do(convert_again(self.cloud))
        self.check_tasks(self.view)
        version = self.view.collection.version
        self.do(convert_again(self.cloud))
        self.assertEqual(self.do(self.view.refresh()).version, version)

    def test_tasks_of_a_deleted_list_are_indexed(self):
        view = self.do(self.calendars.create("ann", "Work", name="work"))
        self.write_tasks(view)
        key = self.do(self.calendars.delete(view))
        self.do(convert_again(self.cloud))
        self.do(self.cloud.feature(CalendarsFeature).trash().restore("ann", key))
        self.check_tasks(self.do(self.calendars.open("ann", "work")))


class AccessTests(LabCase):
    def setUp(self):
        super().setUp()
        self.calendars = self.cloud.calendars
        self.view = self.do(self.calendars.create("lab", "Work", name="work"))

    def share_as_0_4(self, *users):
        for user in users:
            item = self.view.collection.id
            self.do(self.cloud.grants.give("calendars", "lab", item, user, can_edit=True))

    def access(self, user):
        return {x.key: x.right for x in self.do(self.calendars.of(user))}.get("lab~work")

    def test_a_share_with_a_present_or_former_manager_counts_as_their_own(self):
        self.share_as_0_4("ada", "bob", "rita")
        self.change(managers=["bob"], readers=["ada"])
        self.do(convert_again(self.cloud))
        self.assertEqual(self.access("ada"), Right.READ)
        self.change(members=[])
        self.assertEqual(list(map(self.access, ("ada", "bob", "rita"))), [None, None, Right.EDIT])

    def test_such_a_share_does_not_return_from_the_trash(self):
        self.share_as_0_4("ada", "gus")
        key = self.do(self.calendars.delete(self.do(self.calendars.open("bob", "lab~work"))))
        self.remove("ada")
        self.do(convert_again(self.cloud))
        trash = self.cloud.feature(CalendarsFeature).trash()
        self.do(trash.restore("bob", key, access=["share:ada", "share:gus"]))
        self.assertEqual([self.access("ada"), self.access("gus")], [None, Right.EDIT])

    def test_only_a_group_loses_its_birthdays(self):
        for owner in ("lab", "ada"):
            self.do(Birthdays(self.calendars).show(owner, [("Kim", 1990, 12, 4)]))
        self.do(convert_again(self.cloud))
        keys = [each.key for each in self.do(self.calendars.of("ada"))]
        self.assertEqual([each for each in keys if KEY in each], [KEY])
        self.assertEqual(self.do(self.calendars.deleted_of("lab")), [])


class PrivateMeetingTests(TrashCase):
    async def setUp(self):
        await super().setUp()
        await self.feature.sharing.share(await self.calendars.open("bob"), ["cy"], "read")
        await self.put("ada", vevent(*self.people("ada", "bob")))
        await self.cloud.migrations.advance(DataVersion(*[COMPATIBILITY_FLOOR] * 3))

    async def make_private_as_0_8(self):
        view, item = await self.calendars.open("ada"), await self.copy("ada")
        private = vcalendar(vevent(*self.people("ada", "bob"), "CLASS:PRIVATE")).encode()
        await view.put(item.name, CalendarObject(private), schedules=False)
        self.assertFalse(await self.is_hidden())

    async def is_hidden(self):
        return b"Review" not in (await self.copy("cy", key="bob~default")).data

    async def start_frontend(self):
        await self.cloud.jobs.schedule(PRIVATE_MEETINGS)
        await self.wait(1)

    async def test_copies_are_hidden_when_a_frontend_starts(self):
        await self.make_private_as_0_8()
        await self.start_frontend()
        self.assertTrue(await self.is_hidden())

    async def test_copies_are_hidden_again_when_the_last_older_server_has_gone(self):
        self.cloud.directory = MemoryDirectory()
        self.cloud.directory.set(
            replace(OLD_SERVER, state="live", data_version=COMPATIBILITY_FLOOR)
        )
        await self.start_frontend()
        await self.make_private_as_0_8()
        await self.wait(100)
        self.cloud.directory.set()
        await self.wait(100)
        self.assertTrue(await self.is_hidden())

    async def test_copies_are_hidden_again_after_the_finalization(self):
        await self.start_frontend()
        await self.make_private_as_0_8()
        await self.cloud.migrations.conversions[NEW_FORMATS]("ada")
        self.assertTrue(await self.is_hidden())


class NightHoursTests(TrashCase):
    async def test_the_host_is_asked_about_hours_that_may_mean_the_afternoon(self):
        days = ("02:00-04:00, 10:00-12:00", "01:30-05:00", "00:00-24:00", "06:00-12:00")
        create = self.cloud.feature(BookingFeature).pages.create
        pages = [
            await create("ada", "default", {"title": x, "time_zone": "UTC", "hours": (x,) * 7})
            for x in days
        ]
        for _ in range(2):
            await self.cloud.migrations.conversions[NEW_FORMATS]("ada")
        found = (await self.cloud.notifications.news("ada")).notifications
        self.assertCountEqual(
            [(each.title, each.url) for each in found],
            [
                (
                    f"“{x.settings.title}” offers times at night",
                    f"/calendar/booking-page?key={x.key}",
                )
                for x in pages[:2]
            ],
        )
