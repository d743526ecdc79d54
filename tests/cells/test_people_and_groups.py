"""Counts the reads of account and group administration at two sizes, and checks that long scans yield."""

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.consequences import Action
from penncloud.services.base.purging import PURGE
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.migrations.files_transfers import EARLIER_TRANSFERS
from tests.harness.memory_table import READS
from tests.services.calendars.invitations import vcalendar, vevent
from tests.services.leaving_world import LeavingWorld

_READ_S = 0.0001


class _Case(SynchronousTestCase):
    def setUp(self):
        self.world = LeavingWorld()
        self.do, self.cloud = self.world.run, self.world.cloud
        self.do(self.world.add_users())
        self.requests = self.world.table.record(READS)

    async def add_account(self, name):
        await self.cloud.accounts.create_without_password(name)

    async def add_group(self, name):
        await self.cloud.groups.create(name, members=["leavy", "other"])
        await self.cloud.groups.update(name, has_folder=True, has_calendar=True)

    def grow(self, add, numbers):
        for number in numbers:
            self.do(add(f"a{number:03}"))


class GrowthTests(_Case):
    def added_reads(self, add, work, is_counted=lambda _: True):
        """Return how many more round trips `work` takes with 20 things than with 10, with warm caches."""
        counts = []
        for numbers in range(10), range(10, 20):
            self.grow(add, numbers)
            for _ in range(3):
                self.requests.clear()
                self.do(work())
            counts.append(sum(map(is_counted, self.requests)))
        return counts[1] - counts[0]

    def test_shares_of_groups_are_not_read_again(self):
        given = self.cloud.given_access

        async def work():
            await given.revocable("leavy")
            await given.paused("leavy")
            await given.pause("leavy", ())

        self.assertEqual(self.added_reads(self.add_group, work), 0)

    def test_cached_shares_do_not_hide_a_new_one_from_a_revocation(self):
        self.do(self.add_group("lab"))
        self.do(self.cloud.groups.update("lab", managers=["leavy", "other"]))
        folder = self.do(self.cloud.files.home("leavy").lookup(["lab"]))
        calendar = self.do(self.cloud.calendars.open("leavy", "lab~default"))
        for share in (
            lambda: self.cloud.sharing.share("leavy", folder, ["heir"], can_edit=False),
            lambda: self.cloud.feature(CalendarsFeature).sharing.share(calendar, ["heir"], "read"),
        ):
            self.assertEqual([self.pause() for _ in range(3)], [0, 0, 0])
            self.do(share())
            self.assertEqual(self.pause(), 1)

    def pause(self):
        return self.do(self.cloud.given_access.pause("leavy", ()))

    def test_a_known_administrator_is_found_without_a_scan(self):
        accounts = self.cloud.accounts
        self.do(accounts.set_administrator("other", True))

        def has_second():
            return accounts.has_administrator(lambda each: each.name != "admin")

        self.assertEqual(self.added_reads(self.add_account, has_second), 0)
        self.assertTrue(self.do(has_second()))
        self.do(accounts.set_administrator("other", False))
        self.assertFalse(self.do(has_second()))

    def test_replacing_the_members_checks_only_the_new_ones(self):
        members = []
        self.do(self.cloud.groups.create("lab"))

        async def add_member(name):
            await self.add_account(name)
            members.append(name)

        added = self.added_reads(add_member, lambda: self.cloud.groups.set_members("lab", members))
        self.assertEqual(added, 0)

    def preview_removal(self):
        return self.cloud.previews.of(Action.removal("lab", ["leavy"]), actor="admin")

    def test_preview_of_a_removal_with_links_of_other_members(self):
        self.do(self.add_group("lab"))
        home = self.cloud.files.home("other")
        folder = self.do(home.lookup(["lab"]))

        async def add_link(name):
            entry = await home.create_folder(folder.id, name)
            await self.cloud.sharing.create_link(
                "other", entry, last_day=None, password="", can_upload=False
            )

        self.assertEqual(self.added_reads(add_link, self.preview_removal), 0)

    def test_preview_of_a_removal_reads_the_shares_of_an_owner_together(self):
        self.do(self.add_group("lab"))

        async def add_share(name):
            entry = await self.cloud.files.home("heir").create_folder(ROOT, name)
            await self.cloud.sharing.share("heir", entry, ["lab"], can_edit=False)

        self.assertLessEqual(self.added_reads(add_share, self.preview_removal), 2)

    def test_empty_trashes_of_forms(self):
        trash = self.cloud.feature(FormsFeature).trash()
        self.assertEqual(self.added_reads(self.add_group, lambda: trash.items("leavy", 9, None)), 0)

    def test_trash_lists_the_calendars_once(self):
        trash = self.cloud.feature(CalendarsFeature).trash()

        async def add_deleted_event(name):
            await self.add_group(name)
            view = await self.cloud.calendars.open("leavy", f"{name}~default")
            await view.put("a.ics", CalendarObject(vcalendar(vevent()).encode()))
            await view.delete("a.ics")

        added = self.added_reads(
            add_deleted_event,
            lambda: trash.items("leavy", 50, None),
            lambda each: each.kind == "stamps",
        )
        self.assertEqual(added, 0)


class YieldingTests(_Case):
    """Each read takes some time but does not wait, like one from a replica in the same process."""

    def setUp(self):
        super().setUp()
        self.grow(self.add_account, range(300))

    def assert_yields(self, work):
        clock, waits = self.world.clock, [0]
        call_later = clock.callLater

        def take_time(_):
            clock.rightNow += _READ_S

        def note_wait(delay_s, *call):
            waits.append(len(self.requests))
            return call_later(delay_s, *call)

        self.patch(clock, "callLater", note_wait)
        self.world.table.before(READS, take_time)
        self.requests.clear()
        self.do(work)
        ends = [*waits[1:], len(self.requests)]
        self.assertGreater(len(self.requests), 300)
        self.assertLess(max(end - start for start, end in zip(waits, ends, strict=True)), 200)

    def test_administrators(self):
        self.assert_yields(self.cloud.accounts.administrators())

    def test_invitations_of_a_former_administrator(self):
        async def links():
            return [each async for each in self.cloud.accounts.links_made_by("admin")]

        self.assert_yields(links())

    def test_preview_of_a_deletion(self):
        self.assert_yields(self.cloud.previews.of(Action("delete", "leavy"), actor="admin"))

    def test_purge_of_notifications(self):
        self.assert_yields(self.cloud.jobs.handlers[PURGE]("notifications"))

    def test_earlier_transfers(self):
        self.assert_yields(self.cloud.jobs.handlers[EARLIER_TRANSFERS](""))

    def test_revocation_in_many_groups(self):
        for number in range(100):
            self.do(self.cloud.groups.create(f"group{number}"))
        self.assert_yields(self.cloud.given_access.pause("leavy", ()))
