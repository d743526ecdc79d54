"""The cleanup thins out the versions of files that nobody saves any more, as docs/reference/files.md says."""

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
