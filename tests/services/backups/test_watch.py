"""A run of the plan records its progress, and follows changes of the plan."""

from msgspec.structs import replace

from penncloud.platform.config import Cluster
from penncloud.services.backups.storage.repository import no_progress
from penncloud.services.backups.storage.watch import INTERVAL_S, PlanChanged, Watch
from penncloud.services.cloud import Cloud
from tests.harness.memory_directory import MemoryDirectory
from tests.services.backups.case import BUCKET, OTHER_PREFIX, BackupTestCase


class WatchTests(BackupTestCase):
    def setUp(self):
        super().setUp()
        cloud = Cloud(self.table, self.environment, Cluster(), directory=MemoryDirectory())
        self.plans, self.signs = cloud.backup_plans, []
        self.run_now(self.plans.set("admin", BUCKET))
        stored, _ = self.run_now(self.plans.read())
        self.watch = Watch(
            self.environment, self.plans, stored, no_progress, lambda: self.signs.append(self.now)
        )
        self.running = self.watch.running()
        self.run_now(self.running.__aenter__())
        self.addCleanup(self.end)
        self.show = self.watch.progress("backup")

    def end(self):
        self.run_now(self.running.__aexit__(None, None, None))

    def after(self, seconds):
        self.now += seconds
        self.environment.reactor.advance(seconds)
        return self.run_now(self.plans.status()).progress

    def test_estimate_leaves_out_what_an_earlier_attempt_has_done(self):
        self.show("", 0.5)
        self.assertEqual(self.after(3600).text, "Backing up: 50%")
        self.show("", 0.5)
        self.after(3600)
        self.show("", 0.625)
        self.assertEqual(self.after(INTERVAL_S).text, "Backing up: 62%, about 3 hours left")
        self.watch.progress("verify")("", 0.1)
        self.assertEqual(self.after(INTERVAL_S).text, "Verifying: 10%")
        self.end()
        self.assertIsNone(self.after(0))

    def test_estimate_follows_a_new_speed(self):
        for minute in range(600):
            self.show("", minute / 6000)
            slow = self.after(60)
        for minute in range(150):
            self.show("", 0.1 + minute / 300)
            fast = self.after(60)
        self.assertEqual((round(slow.left_s / 3600), round(fast.left_s / 3600)), (90, 2))

    def test_run_that_hangs_gives_no_sign_of_life(self):
        self.show("", 0.1)
        self.after(INTERVAL_S)
        self.assertIsNone(self.after(3600))
        self.assertEqual(len(self.signs), 1)
        self.watch.traffic.send(b"slow upload")
        self.after(INTERVAL_S)
        self.assertEqual(len(self.signs), 2)

    def test_new_limit_applies_at_once_and_a_new_target_ends_the_run(self):
        self.run_now(self.plans.set("admin", replace(BUCKET, upload_limit=5)))
        self.after(INTERVAL_S)
        self.show("", 0.1)
        self.assertEqual(self.watch.traffic.upload_limit, 5)
        self.run_now(self.plans.set("admin", OTHER_PREFIX))
        self.after(INTERVAL_S)
        self.assertRaises(PlanChanged, self.show, "", 0.2)
