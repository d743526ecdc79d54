from __future__ import annotations

import base64
import errno
import os
import shutil
from contextlib import closing
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

from msgspec.structs import replace
from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.config import Cluster
from penncloud.platform.errors import ConfigurationError, DirectoryLocked
from penncloud.rpc.registration import COMPATIBILITY_FLOOR, DATA_VERSION
from penncloud.services.backups.plan.agent_calls import BackupFailed
from penncloud.services.backups.plan.feature import BackupPlanFeature
from penncloud.services.backups.plan.key_folders import key_folder
from penncloud.services.backups.plan.plan import (
    NAME_FORMAT,
    BadPlan,
    Plan,
    checked_plan,
    names_to_remove,
    next_time,
)
from penncloud.services.backups.plan.plans import BACKUP, DeletesBackups
from penncloud.services.backups.plan.state import Made, RunProgress, State, StoredPlan, findings
from penncloud.services.backups.storage import files
from penncloud.services.backups.storage.create import create_backup
from penncloud.services.backups.storage.planned import PlannedRun
from penncloud.services.backups.storage.repository import Repository, no_progress
from penncloud.services.base.jobs.runner import MAX_ERROR_CHARACTERS
from penncloud.services.base.migrations import DataVersion
from penncloud.services.cloud import DECLARATIONS, Cloud
from penncloud.store.table import BACKUP_PLAN, BACKUP_ROW
from tests.harness.jobs import run_due_jobs
from tests.harness.memory_directory import MemoryDirectory
from tests.harness.memory_table import WRITES, MemoryTable
from tests.harness.unknown_fields import add_unknown_fields, structs_without_unknown
from tests.services.backups.case import DAY_S, BackupTestCase, MemorySnapshot, storage_on


class PlanTests(SynchronousTestCase):
    def next(self, after, **fields):
        at = next_time(Plan(target="/b", **fields), datetime.fromisoformat(f"{after}Z").timestamp())
        return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%d %H:%M")

    def test_schedules(self):
        self.assertEqual(self.next("2026-01-06 03:00"), "2026-01-07 03:00")
        self.assertEqual(self.next("2026-01-06 02:59"), "2026-01-06 03:00")
        self.assertEqual(
            self.next("2026-01-06 00:20", every="hour", at="03:15"), "2026-01-06 01:15"
        )
        self.assertEqual(self.next("2026-01-06 22:00", every="6-hours"), "2026-01-07 03:00")
        self.assertEqual(self.next("2026-01-06 22:00", every="week"), "2026-01-11 03:00")

    def test_local_time_stays_when_the_clocks_change(self):
        berlin = {"zone": "Europe/Berlin", "at": "04:00"}
        self.assertEqual(self.next("2026-03-27 03:00", **berlin), "2026-03-28 03:00")
        self.assertEqual(self.next("2026-03-28 03:00", **berlin), "2026-03-29 02:00")

    def test_thinning_keeps_the_last_of_each_period(self):
        start = datetime(2026, 1, 1, tzinfo=UTC)
        names = [(start + timedelta(hours=12 * n)).strftime(NAME_FORMAT) for n in range(2 * 63)]
        plan = Plan(target="/b", keep_latest=2, keep_daily=2, keep_weekly=3, keep_monthly=3)
        kept = sorted({*names, "keep"} - set(names_to_remove(plan, [*names, "keep"])))
        self.assertEqual(
            [name[4:11] for name in kept[:-1]],
            ["0131T12", "0222T12", "0228T12", "0301T12", "0303T12", "0304T00", "0304T12"],
        )
        self.assertEqual(kept[-1], "keep")

    def test_typed_values_get_their_clean_form(self):
        for typed, clean in (("3:30", "03:30"), (" 3 PM", "15:00"), ("12.05 a.m.", "00:05")):
            self.assertEqual(checked_plan(Plan(target="/b", at=typed)).at, clean)
        for typed, clean in ((' "/mnt/b/" ', "/mnt/b"), ("S3://b/p\n", "s3://b/p")):
            self.assertEqual(checked_plan(Plan(target=typed)).target, clean)

    def test_invalid_values_are_refused(self):
        for target in (
            "",
            "backup",
            "~/b",
            "s3:b",
            "https://b.example/",
            "s3://a:b@c",
            "/a\0b",
            "s3://[",
        ):
            self.assertRaises(BadPlan, checked_plan, Plan(target=target))
        for fields in ({"at": "24:00"}, {"zone": "Europe"}, {"zone": "../x"}, {"keep_latest": 0}):
            self.assertRaises(BadPlan, checked_plan, Plan(target="/b", **fields))


class IncompleteFindingTests(SynchronousTestCase):
    def test_unreadable_parts_of_tables_are_not_counted_as_files(self):
        for holes, expected in (0, "3 files and mails"), (2, "a table of the store is damaged"):
            state = State(Made("a", 1.0, "/b", 1, 1, missing=3, holes=holes, shares_disk=False))
            (warning,) = (x for x in findings(None, state, 1.0) if x.key in ("holes", "incomplete"))
            self.assertIn(expected, warning.text)


class DiskFindingTests(SynchronousTestCase):
    def found(self, plan, latest, *kept):
        state = State(latest, kept)
        return [(x.level, x.key) for x in findings(plan, state, 1.0) if "disk" in x.key]

    def made(self, shares_disk):
        return Made("a", 1.0, "/b", 1, 1, shares_disk=shares_disk)

    def test_shared_disk_is_a_warning_and_an_unknown_one_is_named(self):
        for plan in (None, Plan(target="/b")):
            self.assertEqual(self.found(plan, self.made(True)), [("warn", "disk")])
            self.assertEqual(self.found(plan, self.made(None)), [("ok", "disk-unknown")])
            self.assertEqual(self.found(plan, self.made(False)), [])

    def test_the_automatic_backups_count_while_they_run(self):
        plan, shared, separate = Plan(target="/b"), self.made(True), self.made(False)
        self.assertEqual(self.found(plan, separate, shared), [("warn", "disk")])
        self.assertEqual(self.found(plan, shared, separate), [])
        self.assertEqual(
            self.found(replace(plan, paused=True), shared, separate), [("warn", "disk")]
        )


class DirectoryTests(SynchronousTestCase):
    def refusal(self, directory, number, service="penncloud-machine.service"):
        def mkdir(*_, **__):
            raise OSError(number, os.strerror(number))

        groups = Path(self.mktemp())
        groups.write_text(f"0::/system.slice/{service}\n")
        self.patch(files, "_CONTROL_GROUPS", groups)
        self.patch(Path, "mkdir", mkdir)
        text = str(self.assertRaises(ConfigurationError, files.Directory(Path(directory)).lock))
        self.assertLess(len(text), MAX_ERROR_CHARACTERS)
        return text

    def test_refusal_says_what_to_do(self):
        read_only = self.refusal("/data/b", errno.EROFS)
        self.assertIn("systemctl edit penncloud-machine", read_only)
        self.assertIn("ReadWritePaths=-/data/b", read_only)
        self.assertIn("'/mnt/my disk'`", self.refusal("/mnt/my disk", errno.EACCES))
        self.assertNotIn("systemctl", self.refusal("/mnt/b", errno.EROFS))
        self.assertNotIn("systemctl", self.refusal("/data/b", errno.EROFS, "cron.service"))

    def test_service_refuses_directories_that_systemd_hides_or_deletes(self):
        for directory in ("/var/tmp/b", "/home/ada/b"):
            self.assertIn("below /mnt", self.refusal(directory, errno.EIO))


class AutomaticBackupTests(BackupTestCase):
    """The job runs as in a frontend, and `run_at_agent` stands for the process that an agent starts."""

    room_for_backups = 1000
    lock_wait_s = 0

    def setUp(self):
        super().setUp()
        self.servers = MemoryDirectory()
        self.servers.set(storage_on(1), storage_on(2))
        self.cloud = Cloud(self.table, self.environment, Cluster(), directory=self.servers)
        self.plans = self.cloud.backup_plans
        self.root = Path(self.mktemp()).absolute()
        self.plan = Plan(target=str(self.root), machine="machine-2", keep_latest=1, keep_daily=2)
        self.plan = replace(self.plan, keep_weekly=0, keep_monthly=0)
        self.agents = []
        self.cloud.features.remove(self.cloud.feature(BackupPlanFeature))
        self.cloud.features.append(BackupPlanFeature(self.cloud, self.run_at_agent))
        self.put(b"r", b"c", b"v" * 5000)

    async def run_at_agent(self, environment, agent):
        self.agents.append(agent)
        stored, _ = await self.plans.read()
        repository = Repository(Path(stored.plan.target), stored.key)

        def back_up(is_full):
            if len(repository.names()) >= self.room_for_backups:
                raise OSError(errno.ENOSPC, "No space left on device")
            snapshot = MemorySnapshot(self.table, 1)
            return create_backup(
                snapshot,
                repository,
                environment,
                "c",
                len,
                features=DECLARATIONS,
                is_full=is_full,
                plan=stored,
            )

        try:
            await PlannedRun(
                environment,
                self.plans,
                stored,
                repository,
                back_up,
                len,
                no_progress,
                features=DECLARATIONS,
                lock_wait_s=self.lock_wait_s,
            ).run()
        finally:
            repository.close()

    def start(self):
        self.recovery_key = self.run_now(self.plans.set("admin", self.plan))
        return self.after(0)

    def jobs(self):
        return Deferred.fromCoroutine(run_due_jobs(self.cloud.jobs, self.table, self.environment))

    def after(self, seconds):
        self.now += seconds
        self.successResultOf(self.jobs())
        return self.run_now(self.plans.status())

    def names(self):
        return Repository(self.root, self.recovery_key).names()

    def problems(self):
        found = self.run_now(self.cloud.feature(BackupPlanFeature).findings())
        return {each.id: each.level for each in found if each.level != "ok"}

    def test_first_backup_is_made_and_checked_at_once_on_the_machine_with_the_directory(self):
        self.assertEqual(self.problems(), {"backups:never": "warn"})
        status = self.start()
        self.assertEqual(self.names(), [status.latest.name])
        self.assertEqual((status.check.name, status.check.problem), (status.latest.name, ""))
        self.assertEqual(
            (self.agents, self.problems(), status.running), (["127.0.0.2:2"], {}, False)
        )

    def test_bucket_is_written_by_a_running_machine_that_has_its_keys(self):
        find = self.cloud.feature(BackupPlanFeature).find_agent
        bucket = Plan(target="s3://saved")
        self.run_now(self.plans.add_holders(StoredPlan(bucket, b"key"), ["storage-2"]))
        self.assertEqual(self.run_now(find(bucket)), storage_on(2).agent)
        self.servers.set(storage_on(1), replace(storage_on(2), state="dead"))
        self.assertEqual(self.run_now(find(bucket)), storage_on(1).agent)

    def test_plan_whose_machine_has_left_is_reported_at_once(self):
        self.start()
        self.servers.set(storage_on(1))
        self.assertEqual(self.problems(), {"backups:machine": "bad"})

    def test_last_backup_before_the_finalization_is_kept_for_30_days(self):
        self.run_now(self.cloud.migrations.advance(DataVersion(begun=COMPATIBILITY_FLOOR)))
        self.start()
        last = self.after(DAY_S).latest.name
        self.run_now(self.cloud.migrations.advance(DataVersion(begun=DATA_VERSION)))
        later = [self.after(9 * DAY_S).latest.name for _ in range(3)]
        self.assertEqual(self.names(), [last, *later[-2:]])
        self.after(4 * DAY_S)
        self.assertNotIn(last, self.names())

    def test_shorter_retention_makes_room_in_a_full_target(self):
        self.room_for_backups = 2
        self.start()
        second = self.after(DAY_S).latest.name
        self.now += DAY_S
        self.failureResultOf(self.jobs(), OSError)
        shorter = replace(self.plan, keep_daily=0)
        self.run_now(self.plans.set("admin", shorter, may_delete=self.names()[:1]))
        status = self.after(3600)
        self.assertEqual(status.problem, "")
        self.assertGreater(status.latest.name, second)

    def test_run_waits_until_the_lock_of_a_dead_process_has_expired(self):
        self.recovery_key = self.run_now(self.plans.set("admin", self.plan))
        self.lock_wait_s = 150
        for held_s in 200, 120:
            self.now += 3600
            with closing(Repository(self.root, self.recovery_key)) as holder:
                holder.open_to_write()
                run = Deferred.fromCoroutine(self.run_at_agent(self.environment, ""))
                self.environment.reactor.pump([10] * (held_s // 10))
            self.environment.reactor.advance(10)
            if held_s > self.lock_wait_s:
                self.failureResultOf(run, DirectoryLocked)
        self.successResultOf(run)
        self.assertEqual(len(self.names()), 1)

    def test_failure_is_not_shown_while_the_next_attempt_advances(self):
        self.room_for_backups = 0
        self.run_now(self.plans.set("admin", self.plan))
        self.failureResultOf(self.jobs(), OSError)
        self.run_now(self.plans.record_progress(RunProgress("backup", 0.6, self.now)))
        self.assertEqual(self.run_now(self.plans.status()).problem, "")
        self.run_now(self.plans.record_progress(None))
        self.assertNotEqual(self.run_now(self.plans.status()).problem, "")

    def test_a_killed_run_is_not_shown_as_running(self):
        async def be_killed(environment, agent):
            await self.plans.record_progress(RunProgress("backup", 0.6, self.now))
            raise BackupFailed("it was killed")

        self.cloud.features[-1] = BackupPlanFeature(self.cloud, be_killed)
        self.run_now(self.plans.set("admin", self.plan))
        self.failureResultOf(self.jobs(), BackupFailed)
        status = self.run_now(self.plans.status())
        self.assertEqual((status.running, status.progress), (False, None))
        self.assertIn("it was killed", status.problem)

    def manual_backups(self, count):
        self.recovery_key = self.run_now(self.plans.set("admin", self.plan))
        with closing(Repository(self.root, self.recovery_key)) as self.repository:
            self.repository.open_to_write()
            return [self.save().name for _ in range(count)]

    def test_manual_backups_stay_and_displace_no_automatic_ones(self):
        manual = self.manual_backups(5)
        automatic = [self.after(DAY_S).latest.name for _ in range(4)]
        self.assertEqual(self.names(), [*manual, *automatic[-2:]])

    def test_adopted_backups_are_named_before_they_are_deleted(self):
        manual = self.manual_backups(3)
        latest = self.after(DAY_S).latest.name
        adopt = partial(self.plans.set, "admin", self.plan, adopts_backups=True)
        self.assertEqual(self.failureResultOf(adopt(), DeletesBackups).value.names, manual[:2])
        self.run_now(adopt(may_delete=manual[:2]))
        newest = self.after(DAY_S).latest.name
        self.assertEqual(self.names(), [latest, newest])

    def test_adoption_in_a_new_place_is_refused_because_it_would_adopt_nothing(self):
        self.start()
        moved = replace(self.plan, target=self.plan.target + "-moved")
        refusal = self.failureResultOf(self.plans.set("admin", moved, adopts_backups=True), BadPlan)
        self.assertIn("after its first backup", str(refusal.value))

    def test_edit_of_the_plan_keeps_unknown_fields(self):
        self.start()
        self.run_now(add_unknown_fields(self.table))
        self.run_now(self.plans.set("admin", replace(self.plan, keep_daily=5)))
        self.after(DAY_S)
        self.assertEqual(structs_without_unknown(self.table, Plan, StoredPlan, State), [])

    def test_backups_follow_the_schedule_and_are_thinned_and_checked_weekly(self):
        first = self.start()
        self.assertEqual(self.after(first.next - self.now - 1).latest, first.latest)
        self.assertEqual(len(self.agents), 1)
        days = [self.after(1), *(self.after(DAY_S) for _ in range(7))]
        self.assertEqual(self.names(), [day.latest.name for day in days[-2:]])
        self.assertEqual(days[-1].backups, [days[-1].latest, days[-2].latest])
        self.assertEqual([day.check != first.check for day in days], [False] * 7 + [True])

    def test_damage_is_reported_stops_thinning_and_ends_with_a_full_backup(self):
        self.plan = replace(self.plan, check_days=0, keep_daily=0)
        self.start()
        [pack] = self.root.glob("packs/*")
        pack.write_bytes(pack.read_bytes()[::-1])
        self.assertIn(pack.name, self.after(DAY_S).check.problem)
        self.assertEqual((self.problems(), len(self.names())), ({"backups:check": "bad"}, 2))
        self.run_now(self.plans.request("admin", is_check=False))
        self.assertEqual(self.after(1).check.problem, "")
        self.assertEqual((self.problems(), len(self.names()), pack.exists()), ({}, 1, False))

    def test_target_shrinks_when_the_plan_removes_a_backup(self):
        self.plan = replace(self.plan, keep_daily=0)
        for number in range(20):
            self.put(b"photo%d" % number, b"col", self.environment.entropy(200_000))
        self.start()
        for number in range(16):
            self.run_now(self.table.delete(b"photo%d" % number, b"col"))
        self.after(DAY_S)
        self.assertLess(sum(each.stat().st_size for each in self.root.glob("*/*")), 1_000_000)

    def test_incomplete_backups_are_thinned_but_the_last_complete_one_stays(self):
        self.start()
        complete = self.after(DAY_S).latest.name
        self.put(b"row", b"damaged", b"x" * 9000)
        self.table.damage(b"row", b"damaged")
        later = [self.after(DAY_S).latest.name for _ in range(4)]
        self.assertEqual(self.names(), [complete, *later[-2:]])
        self.assertEqual(self.problems(), {"backups:incomplete": "warn"})
        self.run_now(self.table.delete(b"row", b"damaged"))
        latest = self.after(DAY_S).latest.name
        self.assertEqual((self.names(), self.problems()), ([later[-1], latest], {}))

    def test_dead_machine_is_named_and_the_backup_is_repeated(self):
        self.start()
        self.servers.set(storage_on(1), storage_on(2, "dead"))
        self.now += 3 * DAY_S
        self.failureResultOf(self.jobs(), BackupFailed)
        self.assertIn("machine-2", self.after(0).problem)
        self.assertEqual(self.problems(), {"backups:old": "bad"})
        self.servers.set(storage_on(1), storage_on(2))
        self.assertEqual((self.after(5).problem, self.problems()), ("", {}))

    def test_disk_that_is_not_mounted_gets_no_backup(self):
        self.start()
        shutil.rmtree(self.root)
        self.now += DAY_S
        self.assertIn(
            "mounted", self.failureResultOf(self.jobs(), ConfigurationError).getErrorMessage()
        )
        self.assertFalse(self.root.exists())
        self.assertTrue(self.run_now(self.plans.status()).is_target_empty)
        self.run_now(self.plans.start_over("admin"))
        status = self.after(0)
        self.assertEqual([each.name for each in status.backups], self.names())
        self.assertEqual((len(status.backups), status.is_target_empty), (1, False))

    def test_saving_the_plan_or_turning_it_off_and_on_keeps_the_guard_of_the_disk(self):
        self.start()
        shutil.rmtree(self.root)
        self.now += DAY_S
        self.run_now(self.plans.set("admin", replace(self.plan, at="04:00")))
        self.assertIn("mounted", self.failureResultOf(self.jobs()).getErrorMessage())
        self.run_now(self.plans.remove("admin"))
        self.run_now(self.plans.set("admin", self.plan, key=self.recovery_key))
        self.assertIn("mounted", self.failureResultOf(self.jobs()).getErrorMessage())
        self.assertFalse(self.root.exists())

    def test_starting_over_is_refused_once_the_disk_is_back(self):
        self.start()
        away = self.root.rename(self.mktemp())
        self.now += DAY_S
        self.failureResultOf(self.jobs(), ConfigurationError)
        away.rename(self.root)
        self.after(3600)
        self.failureResultOf(Deferred.fromCoroutine(self.plans.start_over("admin")), BadPlan)
        self.assertEqual(len(self.after(0).backups), 2)

    def test_key_that_is_shown_after_turning_backups_off_and_on_opens_the_next_backup(self):
        self.start()
        earlier = self.names()
        self.run_now(self.plans.remove("admin"))
        key = self.run_now(self.plans.set("admin", self.plan))
        status = self.after(60)
        self.assertEqual(status.plan.target, key_folder(self.plan.target, key.id))
        with closing(Repository(Path(status.plan.target), key)) as repository:
            repository.prove_key()
            self.assertEqual(repository.names(), [status.latest.name])
        self.assertEqual(self.names(), earlier)

    def test_key_that_is_shown_opens_the_next_backup_after_the_target_is_corrected(self):
        self.start()
        self.run_now(self.plans.remove("admin"))
        mistyped = replace(self.plan, target=f"{self.plan.target}x")
        key = self.run_now(self.plans.set("admin", mistyped))
        self.run_now(self.plans.set("admin", self.plan))
        self.assertEqual(self.after(60).plan.target, key_folder(self.plan.target, key.id))

    def test_backup_waits_for_another_writer(self):
        self.start()
        other = Repository(self.root, self.recovery_key)
        other.open_to_write()
        self.addCleanup(other.close)
        self.now += DAY_S
        self.failureResultOf(self.jobs(), DirectoryLocked)
        self.assertEqual(len(self.names()), 1)

    def test_paused_plan_makes_backups_only_on_request(self):
        self.start()
        self.run_now(self.plans.pause("admin", is_paused=True))
        self.assertEqual(len(self.after(2 * DAY_S).backups), 1)
        self.assertEqual(self.problems(), {"backups:paused": "warn"})
        self.run_now(self.plans.request("admin", is_check=False))
        self.assertEqual(len(self.after(0).backups), 2)

    def test_key_stays_with_its_target(self):
        self.start()
        again = Deferred.fromCoroutine(self.plans.set("admin", self.plan, is_new_key=True))
        self.failureResultOf(again, BadPlan)
        elsewhere = replace(self.plan, target=f"{self.root}2")
        self.assertNotIn(
            self.run_now(self.plans.set("admin", elsewhere, is_new_key=True)),
            (None, self.recovery_key),
        )

    def test_new_key_is_shown_if_the_store_fails_after_the_plan_is_saved(self):
        failure = self.table.refuse(WRITES, lambda _: BACKUP_ROW in self.table.rows())
        self.recovery_key = self.run_now(self.plans.set("admin", self.plan))
        failure.stop()
        self.assertEqual([self.after(BACKUP.delay_s).latest.name], self.names())

    def test_backup_from_a_wrong_clock_does_not_count_as_recent(self):
        self.now += 400 * DAY_S
        self.start()
        self.now -= 400 * DAY_S
        self.assertEqual(self.problems(), {"backups:future": "bad"})
        self.run_now(self.plans.request("admin", is_check=False))
        self.assertLess(self.after(0).next, self.now + DAY_S)
        self.assertEqual(self.problems(), {})

    def test_backup_is_due_after_one_from_a_wrong_clock(self):
        self.now += 400 * DAY_S
        self.start()
        self.now -= 400 * DAY_S
        self.assertEqual(self.run_now(self.plans.status()).next, self.now)

    def test_directory_needs_its_machine(self):
        for machine in ("", "machine-3"):
            setting = Deferred.fromCoroutine(
                self.plans.set("admin", replace(self.plan, machine=machine))
            )
            self.assertIn(
                "machine-1, machine-2", self.failureResultOf(setting, BadPlan).getErrorMessage()
            )

    def test_secrets_are_in_no_unencrypted_backup(self):
        self.start()
        manifest = self.save()
        cells = list(self.repository.all_cells(manifest.name, manifest.tablets))
        secret = base64.b64encode(self.recovery_key.secret)
        self.assertIn(secret, self.run_now(self.table.get(BACKUP_ROW, BACKUP_PLAN)).value)
        self.assertEqual([cell for cell in cells if secret in cell.value], [])
        self.assertIsNone(manifest.plan)

    def test_restored_cloud_has_the_plan_paused(self):
        self.start()
        saved = Repository(self.root, self.recovery_key).latest().plan
        cloud = Cloud(MemoryTable(), self.environment, Cluster(), directory=self.servers)
        self.assertTrue(self.run_now(cloud.backup_plans.adopt(saved)))
        self.assertEqual(
            self.run_now(cloud.backup_plans.status()).plan, replace(self.plan, paused=True)
        )
        self.assertTrue(self.run_now(cloud.backup_plans.is_key(self.recovery_key)))

    def test_the_only_machine_of_a_restored_cloud_has_the_directory(self):
        self.start()
        saved = Repository(self.root, self.recovery_key).latest().plan
        self.servers.set(storage_on(1))
        cloud = Cloud(MemoryTable(), self.environment, Cluster(), directory=self.servers)
        self.run_now(cloud.backup_plans.adopt(saved))
        self.assertEqual(self.run_now(cloud.backup_plans.status()).plan.machine, "machine-1")

    def test_schedule_goes_on_after_a_restore_has_deleted_its_job(self):
        self.start()
        self.run_now(self.cloud.jobs.cancel(BACKUP))
        self.assertFalse(self.run_now(self.plans.adopt(None)))
        self.assertEqual(len(self.after(DAY_S).backups), 2)
