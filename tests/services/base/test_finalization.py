"""The week in which an upgrade can be rolled back, with frontends on a simulated clock."""

import msgspec
from msgspec.structs import replace
from twisted.internet.defer import Deferred

from penncloud.rpc.registration import COMPATIBILITY_FLOOR, DATA_VERSION
from penncloud.services.base.jobs.finalization import EXTENSION_S, MIGRATION, ROLLBACK_S
from penncloud.services.base.migrations import DataVersion, UpgradePending
from penncloud.services.base.upgrade_turn import TURN_RECORD, Turn
from penncloud.store.coordinator.cluster_records import update_record
from tests.services.base.jobs_case import FIRST, SECOND, CloudCase, node

BEFORE, AFTER = DataVersion(100, 100, 100), DataVersion(101, 101, 101)


class FinalizationTests(CloudCase):
    def upgrade(self, version=BEFORE):
        self.add_users("ann")
        self.do(self.cloud().migrations.advance(version))
        self.new = self.frontend()
        self.advance(10)

    def jump(self, seconds):
        self.clock.advance(seconds - 100)
        self.advance(100)

    def refusal(self, coroutine):
        return str(self.failureResultOf(Deferred.fromCoroutine(coroutine), UpgradePending).value)

    async def take_turn(self):
        turn = msgspec.json.encode(Turn("machine-1", self.environment.now() + 1800))
        await update_record(self.directory, TURN_RECORD, lambda _: turn)

    def restart(self):
        self.do(self.new.job_runner.stop())
        self.do(self.new.finalization.notice_rollback())
        self.new = self.frontend()

    def test_nothing_is_converted_for_a_week_despite_restarts(self):
        self.upgrade()
        self.jump(ROLLBACK_S - 100)
        self.restart()
        self.assertEqual((self.version(), self.converted()), (BEFORE, []))
        self.advance(200)
        self.assertEqual((self.version(), self.converted()), (AFTER, ["101 ann"]))
        [entry] = self.do(self.new.audit.page()).entries
        self.assertEqual((entry.actor, entry.action), ("(automatic)", "finalize upgrade"))

    def stay_down(self, seconds):
        self.do(self.new.job_runner.stop())
        self.clock.advance(seconds)
        self.new = self.frontend()
        self.advance(100)

    def test_a_cloud_that_was_down_at_the_deadline_gets_one_more_day(self):
        self.upgrade()
        self.stay_down(2 * ROLLBACK_S)
        self.jump(EXTENSION_S - 300)
        self.assertEqual(self.version(), BEFORE)
        self.stay_down(ROLLBACK_S)
        self.assertEqual(self.version(), AFTER)

    def test_the_week_begins_again_after_a_storage_server_was_rolled_back(self):
        self.upgrade()
        self.directory.set(replace(node("storage-1", COMPATIBILITY_FLOOR), role="storage"))
        self.jump(ROLLBACK_S - 1000)
        self.directory.set(replace(node("storage-1", DATA_VERSION), role="storage"))
        self.jump(2000)
        self.assertEqual(self.version(), BEFORE)

    def test_a_feature_waits_until_an_administrator_finalizes(self):
        self.upgrade()
        self.assertIn("--finalize", self.refusal(self.new.migrations.require_finalized(SECOND)))
        self.assertTrue(self.do(self.new.finalization.finalize("boss")))
        self.do(self.new.migrations.require_finalized(SECOND))
        self.assertFalse(self.do(self.new.finalization.finalize("boss")))
        self.assertEqual(self.do(self.new.finalization.postpone()), 101)

    def test_a_new_cloud_is_final_from_the_start(self):
        self.assertTrue(self.do(self.cloud().migrations.is_finalized(SECOND)))
        self.upgrade(DataVersion())
        self.assertEqual(self.version(), AFTER)

    def test_skipping_a_release_is_final_despite_its_stopped_servers(self):
        old = COMPATIBILITY_FLOOR - 1
        self.directory.set(node("http-2", old, "dead"))
        self.upgrade(DataVersion(old, old, old))
        self.assertEqual(self.version(), AFTER)

    def test_skipping_a_release_is_final_when_its_last_server_is_upgraded_much_later(self):
        old = COMPATIBILITY_FLOOR - 1
        migrations = self.cloud(migrations=[FIRST, SECOND]).migrations
        self.directory.set(node("http-2", old))
        self.do(migrations.advance(DataVersion(old, old, old)))
        self.do(migrations.exclude_old_releases(self.environment.now()))
        self.upgrade(DataVersion())
        self.jump(3 * 3600)
        self.directory.set(node("http-2", 101))
        self.advance(100)
        self.assertEqual(self.version(), AFTER)

    def test_the_week_begins_with_the_last_server(self):
        self.directory.set(node("http-2", 100, "dead"))
        self.upgrade()
        self.jump(2 * ROLLBACK_S)
        self.assertIn("http-2", self.refusal(self.new.finalization.finalize("boss")))
        self.directory.set(node("http-2", 101))
        self.jump(ROLLBACK_S - 100)
        self.assertEqual(self.version(), BEFORE)

    def test_the_week_begins_again_after_the_previous_release_has_run(self):
        self.upgrade()
        self.do(self.new.job_runner.stop())
        old = self.frontend(migrations=[FIRST])
        self.jump(2 * ROLLBACK_S)
        self.do(old.job_runner.stop())
        self.restart()
        self.advance(100)
        self.assertEqual(self.version(), BEFORE)

    def test_the_previous_migrations_are_completed_meanwhile(self):
        self.upgrade(DataVersion(DATA_VERSION, DATA_VERSION, 100))
        self.assertEqual((self.version(), self.converted()), (BEFORE, ["100 ann"]))
        self.assertIsNotNone(self.do(self.new.jobs.find(MIGRATION)))

    def test_a_rollback_at_the_last_moment_prevents_it(self):
        self.upgrade()

        async def roll_back(request):
            if request.row == b"migrations":
                hook.stop()
                await self.take_turn()
                self.assertEqual(await self.new.finalization.postpone(), 100)

        hook = self.table.before(["mutate"], roll_back)
        self.assertIn("machine-1", self.refusal(self.new.finalization.finalize("boss")))
        self.assertEqual(self.version(), BEFORE)
