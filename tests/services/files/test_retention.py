"""The cleanup thins out the versions of files that nobody saves any more, as docs/reference/files.md says."""

from penncloud.services.files.history.versions import superseded_version, thin_out
from tests.services.files.case import run_now
from tests.services.files.transfer_case import TransferCase

DAY_S = 86_400


class RetentionTests(TransferCase):
    def setUp(self):
        super().setUp()
        for day in range(57):
            self.file = self.save("ann", "diary.txt", b"day %d" % day)
            self.world.time += DAY_S

    def versions_after(self, days):
        self.world.time += days * DAY_S
        run_now(self.files.clean_up("ann"))
        self.used("ann")
        versions = run_now(self.home.versions(self.file))
        return [run_now(self.world.content(each.of(self.file))) for each in versions]

    def test_eight_weeks_of_daily_versions_become_weekly_monthly_and_one(self):
        # 56 days touch nine weeks, and three periods of four weeks. The latest version always stays.
        self.assertEqual(len(self.versions_after(30)), 9 + 1)
        self.assertEqual(len(self.versions_after(60)), 3 + 1)
        self.assertEqual(self.versions_after(275), [b"day 55"])
        self.assertEqual(self.versions_after(1000), [b"day 55"])

    def test_it_waits_until_an_upgrade_is_finalized(self):
        self.begin_upgrade()
        before = len(run_now(self.home.versions(self.file)))
        self.assertEqual(len(self.versions_after(400)), before)

    def test_a_save_deletes_no_old_versions_until_an_upgrade_is_finalized(self):
        self.begin_upgrade()
        before = self.versions_after(400)
        self.file = self.save("ann", "diary.txt", b"a year later")
        self.assertEqual(set(self.versions_after(0)), {*before, b"day 56"})

    def test_a_save_deletes_old_versions_after_the_finalization(self):
        before = len(self.versions_after(100))
        self.world.time += 400 * DAY_S
        self.file = self.save("ann", "diary.txt", b"a year later")
        self.assertLess(len(run_now(self.home.versions(self.file))), before)

    def test_a_save_that_adds_no_version_keeps_the_latest_one(self):
        self.assertEqual(self.versions_after(400), [b"day 55"])
        self.save("ann", "diary.tmp", b"day 56")
        self.file = self.move("ann", "diary.tmp", "diary.txt", overwrite=True)
        self.assertEqual(self.versions_after(0), [b"day 55"])

    def test_the_last_content_that_somebody_else_replaced_stays(self):
        for number, user in enumerate(("ann", "bob", "ann", "ann")):
            self.save(user, "work/list.txt", b"%d" % number)
        self.file = self.entry("ann", "work/list.txt")
        self.assertEqual(sorted(self.versions_after(400)), [b"0", b"1", b"2"])


class CleanupTests(TransferCase):
    def setUp(self):
        super().setUp()
        for number in range(4):
            self.file = self.save("ann", "diary.txt", b"%d" % number)
            self.world.time += 60

    def versions_after(self, seconds):
        self.world.time += seconds
        run_now(thin_out(self.files.as_owner("ann")))
        return len(run_now(self.home.versions(self.file)))

    def test_it_reads_the_versions_once_a_day(self):
        self.assertEqual([self.versions_after(x) for x in (0, 0, DAY_S - 1, 1)], [3, 3, 3, 2])

    def test_a_replaced_content_takes_only_the_place_of_its_authors_version(self):
        for user in ("bob", "ann", "bob"):
            self.save(user, "work/list.txt", user.encode() + b"%d" % self.world.time)
            self.world.time += 60
        tree, file = self.files.as_owner("ann"), self.entry("ann", "work/list.txt")
        self.assertEqual(run_now(superseded_version(tree, file)).author, "bob")
