"""Migrations, the sweep and the cost of idle users, with frontends on a simulated clock."""

from __future__ import annotations

from functools import partial

import msgspec
from twisted.internet.defer import Deferred

from penncloud.rpc.registration import COMPATIBILITY_FLOOR, DATA_VERSION
from penncloud.services.base.jobs.migrator import SWEEP, SWEEP_S, Migrator
from penncloud.services.base.jobs.runner import LEASE_S
from penncloud.services.base.migrations import (
    DataTooNew,
    DataVersion,
    Migration,
)
from penncloud.services.base.upgrade_turn import TURN_RECORD, Turn
from penncloud.services.identity.rows import next_owners
from penncloud.store.coordinator.cluster_records import update_record
from penncloud.store.table import Unavailable
from penncloud.taps._data_guard import DataGuard
from tests.harness.clouds import cloud_on
from tests.services.base.jobs_case import FIRST, SECOND, CloudCase, node
from tests.tiers import sample, second_tier


class MigrationTests(CloudCase):
    def test_the_declared_numbers_have_no_gap(self):
        migrations = cloud_on(self.table).migrations
        numbers = [each.number for each in migrations.between(COMPATIBILITY_FLOOR, 1000)]
        expected = list(range(COMPATIBILITY_FLOOR + 1, DATA_VERSION + 1))
        self.assertEqual(numbers, expected, "raise DATA_VERSION")
        twice = self.cloud(migrations=[FIRST, Migration(100, "Other.")])
        self.assertRaises(ValueError, lambda: twice.migrations.latest)

    def test_users_and_groups_are_converted_once_and_in_order(self):
        self.add_users("ann")
        self.do(self.cloud().groups.create("team"))
        self.frontend("http-1"), self.frontend("http-2")
        self.advance(10)
        self.assertEqual(self.version(), DataVersion(101, 101, 101))
        self.frontend("http-3")
        self.advance(10)
        self.assertEqual(self.converted(), ["100 ann", "101 ann", "100 team", "101 team"])

    @second_tier
    def test_all_of_many_owners_are_converted_and_get_their_jobs(self):
        names = [f"user{number}" for number in range(230)]
        self.add_users(*names)
        self.frontend(migrations=[FIRST])
        self.advance(60)
        expected = [f"{step} {name}" for step in ("100", "tidy") for name in names]
        self.assertEqual(sorted(self.keys()), sorted(expected))

    def test_a_later_release_runs_only_its_new_migrations(self):
        self.add_users("ann")
        old = self.frontend(migrations=[FIRST])
        self.advance(10)
        self.do(old.job_runner.stop())
        self.do(self.frontend().finalization.finalize("boss"))
        self.advance(10)
        self.assertEqual(self.converted(), ["100 ann", "101 ann"])

    def test_it_waits_as_long_as_an_upgrade_can_go_back(self):
        turn = msgspec.json.encode(Turn("machine-1", self.environment.now() + 1800))
        self.do(update_record(self.directory, TURN_RECORD, lambda _: turn))
        self.frontend()
        self.advance(60)
        self.assertEqual(self.version(), DataVersion())
        self.do(update_record(self.directory, TURN_RECORD, lambda _: b""))
        self.advance(20)
        self.assertEqual(self.version(), DataVersion(101, 101, 101))

    def test_it_waits_for_older_servers_also_if_they_are_dead(self):
        self.add_users("ann")
        others = node("http-1", 101), node("storage-1", DATA_VERSION), node("lb-1", 0)
        cloud = self.cloud(migrations=[FIRST, SECOND])
        self.directory.set(*others, node("imap-1", 0))
        self.frontend()
        for old in (node("imap-1", 0), node("smtp-1", 0, "dead"), node("http-2", 100)):
            self.directory.set(*others, old)
            self.advance(100)
            self.assertEqual((self.converted(), self.version()), ([], DataVersion()))
            status = self.do(cloud.job_admin.data_status(self.directory.current.nodes))
            self.assertEqual(status.older_servers, [old.id])
        self.do(self.directory.remove_server("http-2"))
        self.advance(30)
        self.assertEqual(self.version().complete, SECOND.number)

    def test_it_waits_for_older_storage_servers_and_running_agents(self):
        self.directory.set(node("storage-1", 0))
        self.frontend()
        for old in (node("storage-1", 0), node("storage-1", 0, "dead"), node("agent-1", 1)):
            self.directory.set(old)
            self.advance(20)
            self.assertEqual(self.version(), DataVersion())
        self.directory.set(node("agent-1", 0, "dead"), node("agent-2", DATA_VERSION))
        self.advance(20)
        self.assertEqual(self.version().complete, 101)

    def test_an_older_server_keeps_the_job_for_a_later_one(self):
        old = self.frontend("http-1", [FIRST])
        self.advance(10)
        self.directory.set(node("http-1", 100), node("http-2", 101))
        new = self.frontend("http-2")
        self.advance(100)
        self.do(old.job_runner.stop())
        self.directory.set(node("http-2", 101))
        self.advance(30)
        self.assertIsNotNone(self.do(new.migrations.deadline()))

    def test_another_server_continues_after_a_crash_at_any_mutation(self):
        for count in sample(range(1000), every=3):
            self.setUp()
            self.add_users("ann", "bob")
            self.table.mutations_left = count
            first = self.frontend("http-1")
            self.advance(3)
            if self.version().complete == 101:
                break
            first.table.is_cut, self.table.mutations_left = True, None
            self.frontend("http-2")
            self.advance(4 * LEASE_S)
            self.assertEqual(self.version().complete, 101)
            self.assertEqual(set(self.converted()), {"100 ann", "101 ann", "100 bob", "101 bob"})
        self.assertTrue(10 < count < 999)

    def test_a_failing_owner_delays_the_version_but_no_other_owner(self):
        self.add_users("ann", "bob")
        self.outcomes["100 ann"] = [Unavailable("the tablet is down")] * 5
        cloud = self.frontend()
        self.advance(60)
        self.assertEqual(self.version(), DataVersion(0, 101, 101))
        self.assertEqual([key for key in self.converted() if "bob" in key], ["100 bob", "101 bob"])
        failing = self.do(cloud.job_admin.all())[0]
        self.assertEqual(
            (failing.name, failing.error), ("owner-migration ann", "the tablet is down")
        )
        self.advance(300)
        self.assertEqual(self.version().complete, 101)


class NewerDataTests(CloudCase):
    def test_data_is_refused_as_soon_as_a_migration_has_begun(self):
        self.add_users("ann")
        self.outcomes["101 ann"] = [Deferred()]
        self.frontend()
        check = self.cloud(migrations=[FIRST]).migrations.check()
        error = self.failureResultOf(Deferred.fromCoroutine(check), DataTooNew).value
        self.assertIn("version 101, but this release of PennCloud knows only", str(error))

    def test_an_unknown_format_of_the_version_is_refused(self):
        self.do(self.table.put(b"migrations", b"version", b'{"begun": "2.0"}'))
        self.failureResultOf(Deferred.fromCoroutine(self.cloud().migrations.check()), DataTooNew)

    def guard(self):
        reasons = []
        guard = DataGuard(self.clock, self.cloud().migrations, reasons.append, self.table)
        self.do(guard.start())
        return guard, reasons

    def test_a_running_server_is_stopped(self):
        _, reasons = self.guard()
        self.assertEqual(reasons, [])
        self.frontend()
        self.assertEqual(len(reasons), 1)
        self.assertIn("install the release", reasons[0])

    def test_a_server_is_stopped_when_the_store_comes_back(self):
        self.frontend()
        self.table.unavailable = True
        _, reasons = self.guard()
        self.advance(5)
        self.assertEqual(reasons, [])
        self.table.unavailable = False
        self.advance(2)
        self.assertEqual(len(reasons), 1)

    def test_a_stopped_guard_leaves_nothing(self):
        self.table.unavailable = True
        guard, _ = self.guard()
        self.do(guard.stop())
        self.assertEqual((self.clock.getDelayedCalls(), self.table.watched_rows()), ([], []))


class SweepTests(CloudCase):
    def test_one_of_the_frontends_visits_one_owner_after_the_other(self):
        self.frontend("http-1"), self.frontend("http-2")
        self.advance(10)
        self.add_users("ann", "cyd")
        self.do(self.cloud().groups.create("band"))
        self.advance(4 * SWEEP_S)
        self.assertEqual(self.keys(), ["tidy ann", "tidy band", "tidy cyd", "tidy ann"])

    @second_tier
    def test_a_round_takes_most_of_a_day_with_many_owners(self):
        visited, now = set(), 0.0

        class Visits:
            async def schedule_owner(self, owner):
                visited.add(owner)

        self.add_users(*(f"user{number}" for number in range(3000)))
        owners = partial(next_owners, self.table)
        sweep = Migrator(self.table, lambda: now, Visits(), None, None, owners, None).jobs()[SWEEP]
        while len(visited) < 3000:
            now = self.do(sweep(""))
        self.assertIn(now // 3600, range(18, 24))

    def calls_in_two_hours(self, users):
        self.setUp()
        self.directory.set(node("lb-1", 0))
        clouds = [self.cloud(f"http-{number}") for number in (1, 2)]
        for cloud in clouds:
            cloud.job_runner.start()
        self.advance(10)
        self.add_users(*(f"user{number}" for number in range(users)))
        for cloud in clouds:
            cloud.table.calls.clear()
        self.advance(7200)
        return clouds[0].table.calls + clouds[1].table.calls

    def test_100_idle_users_cause_no_more_reads_than_10(self):
        few, many = (
            calls["get"] + calls["scan"] for calls in map(self.calls_in_two_hours, (10, 100))
        )
        self.assertLessEqual(many, few)
        self.assertLess(few / 120, 20, "reads per minute")
