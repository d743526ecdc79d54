"""Jobs with an in-memory table and a simulated clock."""

from __future__ import annotations

import contextlib
import itertools

from attrs import evolve
from prometheus_client import CollectorRegistry
from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.task import deferLater

from penncloud.services.base.jobs.migrator import SWEEP
from penncloud.services.base.jobs.queue import MARGIN_S, MAX_REQUESTS, JobKind, NoSuchJob
from penncloud.services.base.jobs.runner import (
    FIRST_PAUSE_S,
    LEASE_S,
    LONGEST_PAUSE_S,
)
from penncloud.services.base.records import Row
from penncloud.store.table import PutCell, Unavailable
from penncloud.web.job_metrics import JobMetrics
from tests.harness.jobs import run_due_jobs
from tests.services.base.jobs_case import KIND, JobsCase, Server

OTHER = JobKind("other", "Does something else.")


class BacklogTests(JobsCase):
    def test_late_jobs_are_not_held_to_twenty_a_second(self):
        async def handle(server, key):
            await deferLater(self.clock, 0.005)
            self.runs.append(key)

        self.handle = handle
        for number in range(100):
            self.do(self.jobs.schedule(KIND, str(number)))
        self.advance(100)
        self.serve()
        self.advance(1)
        self.assertEqual(len(self.runs), 100)


class WrongClockTests(JobsCase):
    def setUp(self):
        super().setUp()
        self.ahead_s, now = 7200, self.environment.now
        self.environment = evolve(self.environment, now=lambda: now() + self.ahead_s)
        self.server = self.serve(kinds=(KIND, SWEEP))
        self.do(self.server.jobs.expect_change(KIND, "ann"))
        self.advance(1)

    def test_jobs_run_once_when_the_clock_is_set_back(self):
        self.ahead_s = 0
        self.advance(20)
        self.assertEqual(sorted(self.keys()), ["", "ann"])
        self.serve("http-2", kinds=(KIND, SWEEP))
        self.advance(20)
        self.assertEqual(len(self.runs), 2)
        self.do(self.server.jobs.expect_change(KIND, "ann"))
        self.advance(KIND.delay_s + 1)
        self.assertEqual(self.keys().count("ann"), 2)

    def test_jobs_run_at_the_first_start_after_the_correction(self):
        self.do(self.server.runner.stop())
        self.ahead_s = 0
        self.serve(kinds=(KIND, SWEEP))
        self.advance(1)
        self.assertIn("ann", self.keys())

    def test_jobs_run_when_the_clock_is_set_forward(self):
        self.ahead_s += 7200
        self.advance(20)
        self.assertIn("ann", self.keys())


class SchedulingTests(JobsCase):
    def test_a_job_runs_when_it_is_due_and_leaves_nothing(self):
        self.serve()
        self.do(self.jobs.schedule(KIND, "a/b é", 100))
        self.advance(1000)
        self.assertEqual((self.keys(), self.times()), (["a/b é"], [100]))
        self.assertEqual(self.table.columns(KIND.row), [])

    def test_jobs_that_are_due_later_are_not_all_read(self):
        server, read = self.serve(), []
        for count in (10, 100):
            for number in range(count):
                self.do(self.jobs.schedule(KIND, f"{count}.{number}", 1000))
            self.advance(1)
            read.append(len(server.runner.first_due[KIND]))
        self.assertEqual(read[0], read[1])

    def test_scheduling_twice_is_one_job(self):
        for _ in range(2):
            self.do(self.jobs.schedule(KIND, "ann"))
            self.advance(1)
        self.serve()
        self.advance(1000)
        self.assertEqual(self.keys(), ["ann"])

    def test_an_early_run_does_not_take_later_requests(self):
        self.serve()
        for delay_s in (5000, 0, 300):
            self.do(self.jobs.schedule(KIND, "ann", delay_s))
        self.advance(6000)
        self.assertEqual(self.times(), [0, 300, 5000])

    def test_many_requests_are_joined_with_later_ones(self):
        for delay_s in range(10, 1001, 10):
            self.do(self.jobs.schedule(KIND, "ann", delay_s))
        self.serve()
        self.advance(2000)
        self.assertEqual((len(self.runs), self.times()[-1]), (MAX_REQUESTS, 1000))

    def test_a_request_during_a_run_causes_another(self):
        self.outcomes["ann"] = [work := Deferred()]
        self.serve()
        for _ in range(2):
            self.do(self.jobs.schedule(KIND, "ann"))
            self.advance(1)
        self.assertEqual(self.keys(), ["ann"])
        work.callback(None)
        self.advance(100)
        self.assertEqual(self.keys(), ["ann", "ann"])

    def test_a_job_can_ask_to_run_again(self):
        self.outcomes["ann"] = [self.environment.now() + 86_400]
        self.do(self.jobs.schedule(KIND, "ann"))
        self.serve()
        self.advance(200_000)
        self.assertEqual(self.times(), [0, 86_400])

    def test_a_standing_job_is_requested_when_the_store_answers(self):
        self.table.unavailable = True
        self.serve(kinds=[JobKind("watch", "Watches.", delay_s=60, is_standing=True)])
        self.advance(30)
        self.table.unavailable = False
        self.advance(70)
        self.assertEqual(self.keys(), [""])

    def test_an_unknown_kind_is_left_alone(self):
        self.do(self.jobs.schedule(OTHER, "ann"))
        before = dict(self.table.rows()[OTHER.row])
        self.serve()
        self.advance(10_000)
        self.assertEqual(dict(self.table.rows()[OTHER.row]), before)
        self.serve("http-2", [OTHER])
        self.assertEqual(self.keys(), ["ann"])

    def test_a_cancelled_job_is_interrupted_and_stays_away(self):
        self.outcomes["ann"] = [work := Deferred()]
        self.do(self.jobs.schedule(KIND, "ann"))
        self.serve()
        self.do(self.jobs.cancel(KIND, "ann"))
        self.advance(LEASE_S)
        self.assertTrue(work.called)
        self.assertEqual(self.table.columns(KIND.row), [])

    def test_the_helper_runs_what_is_due(self):
        server = Server(self, "test", [KIND])
        self.do(self.jobs.schedule(KIND, "ann", 10))
        self.do(self.jobs.schedule(KIND, "bob", 20))
        self.clock.advance(10)
        runs = self.do(run_due_jobs(server.jobs, self.table, self.environment))
        self.assertEqual((runs, self.keys()), ([("tidy", "ann")], ["ann"]))


class ChangeTests(JobsCase):
    def change(self, jobs, table=None):
        row = Row(table or self.table, b"files/ann")
        self.do(jobs.mutate(row, [PutCell(b"mark", b"")], KIND, "ann"))

    def test_further_changes_cost_only_their_own_mutation(self):
        writer = Server(self, "smtp-1", [])
        self.change(writer.jobs, writer.connection)
        writer.connection.calls.clear()
        for _ in range(200):
            self.advance(1)
            self.change(writer.jobs, writer.connection)
        self.assertEqual(writer.connection.calls, {"mutate": 200})

    def test_every_change_is_followed_by_a_run_although_others_run_the_job_early(self):
        self.serve()
        changes = []
        for _ in range(30):
            self.do(self.jobs.schedule(KIND, "ann"))
            self.advance(1)
            self.change(self.jobs)
            changes.append(self.clock.seconds())
            self.advance(36)
        self.advance(1000)
        for at in changes:
            self.assertTrue(
                any(MARGIN_S - 1 <= run - at <= KIND.delay_s + 1 for run in self.times())
            )

    def test_processes_share_a_request(self):
        self.change(self.jobs)
        self.advance(10)
        writer = Server(self, "smtp-1", [])
        self.change(writer.jobs, writer.connection)
        self.assertEqual(writer.connection.calls, {"get": 1, "mutate": 1})

    def test_requests_for_many_keys_are_stored_together(self):
        keys = [f"user{number:02}" for number in range(72)]
        self.do(self.jobs.schedule(KIND, keys[0], 100))
        self.do(self.jobs.schedule(KIND, keys[1], 1000))
        writer = Server(self, "smtp-1", [])
        self.do(writer.jobs.prepare_changes(KIND, keys))
        for key in keys:
            self.do(writer.jobs.expect_change(KIND, key))
        self.assertEqual(writer.connection.calls, {"get_many": 2, "mutate": 2})
        self.serve()
        self.advance(2000)
        runs = sorted((key, at // 100) for _, key, at in self.runs)
        self.assertEqual(
            runs, [(keys[0], 1), (keys[1], 3), (keys[1], 10), *((x, 3) for x in keys[2:])]
        )

    def test_request_that_fails_together_with_others_is_stored_alone(self):
        self.table.is_row_unavailable = lambda row: row == KIND.row
        self.do(self.jobs.prepare_changes(KIND, ["ann", "bob"]))
        self.table.is_row_unavailable = lambda row: False
        self.change(self.jobs)
        self.assertIsNotNone(self.job("ann"))

    def test_the_job_is_stored_before_the_change(self):
        self.table.mutations_left = 1
        change = self.jobs.mutate(
            Row(self.table, b"files/ann"), [PutCell(b"mark", b"")], KIND, "ann"
        )
        self.failureResultOf(Deferred.fromCoroutine(change), Unavailable)
        self.assertIsNotNone(self.job("ann"))

    def test_a_change_succeeds_without_the_row_of_jobs_and_the_next_one_schedules(self):
        self.table.is_row_unavailable = lambda row: row == KIND.row
        self.change(self.jobs)
        self.assertEqual(self.table.columns(b"files/ann"), [b"mark"])
        self.table.is_row_unavailable = lambda row: False
        self.change(self.jobs)
        self.assertIsNotNone(self.job("ann"))


class FailureTests(JobsCase):
    def test_pauses_grow_up_to_a_bound_and_the_error_is_kept(self):
        self.outcomes["ann"] = [Unavailable(f"attempt {n}") for n in range(1, 100)]
        self.do(self.jobs.schedule(KIND, "ann"))
        self.serve()
        self.advance(8 * LONGEST_PAUSE_S)
        pauses = [b[2] - a[2] for a, b in itertools.pairwise(self.runs)]
        self.assertLess(pauses[0], FIRST_PAUSE_S + 1)
        self.assertEqual(pauses[:10], sorted(pauses[:10]))
        self.assertTrue(0.8 * LONGEST_PAUSE_S <= max(pauses) <= LONGEST_PAUSE_S + 1)
        job = self.job("ann")
        self.assertEqual((job.failures, job.error), (len(self.runs), f"attempt {len(self.runs)}"))

    def test_requests_do_not_shorten_a_pause_but_a_retry_does(self):
        self.outcomes["ann"] = [Unavailable("no")]
        self.do(self.jobs.schedule(KIND, "ann"))
        self.serve()
        self.do(self.jobs.schedule(KIND, "ann"))
        self.advance(1)
        self.assertEqual(len(self.runs), 1)
        self.do(self.jobs.retry(KIND, "ann"))
        self.advance(1)
        self.assertEqual((len(self.runs), self.job("ann")), (2, None))
        self.failureResultOf(Deferred.fromCoroutine(self.jobs.retry(KIND, "ann")), NoSuchJob)

    def test_failing_jobs_block_no_others(self):
        for number in range(20):
            self.outcomes[f"bad{number}"] = [KeyError("damaged")] * 100
            self.do(self.jobs.schedule(KIND, f"bad{number}"))
        self.do(self.jobs.schedule(KIND, "good"))
        self.serve()
        self.advance(2)
        self.assertIn("good", self.keys())
        self.assertEqual(self.job("bad0").error, "KeyError: 'damaged'")
        self.assertEqual(len(self.flushLoggedErrors(KeyError)), 20)

    def test_a_damaged_cell_blocks_no_others(self):
        for key in ("ann", "bob"):
            self.do(self.jobs.schedule(KIND, key))
        self.do(self.table.put(KIND.row, b"job/ann", b"{"))
        self.serve()
        self.advance(10)
        self.assertEqual(sorted(self.keys()), ["ann", "bob"])
        self.assertEqual(self.table.columns(KIND.row), [])

    def test_metrics_show_failures_and_the_backlog(self):
        self.outcomes = {"ann": [Unavailable("no")] * 9, "bob": [Deferred()], "cyd": [Deferred()]}
        for key in ("ann", "bob", "cyd", "dan"):
            self.do(self.jobs.schedule(KIND, key))
        registry = CollectorRegistry()
        registry.register(JobMetrics(self.serve().runner, self.environment.now))
        self.advance(100)
        kind, value = {"kind": "tidy"}, registry.get_sample_value
        self.assertEqual(value("penncloud_job_runs_total", kind | {"outcome": "failure"}), 1)
        self.assertEqual(value("penncloud_jobs_failing", kind), 1)
        self.assertEqual(value("penncloud_jobs_delay_seconds", kind), 100)

    def test_long_jobs_are_limited_and_block_no_other_kind(self):
        for number in range(10):
            self.outcomes[f"long{number}"] = [Deferred()]
            self.do(self.jobs.schedule(KIND, f"long{number}"))
        self.serve(kinds=[KIND, OTHER])
        self.do(self.jobs.schedule(OTHER, "short"))
        self.advance(100)
        self.assertEqual((len(self.runs), self.keys()[-1]), (KIND.runs + 1, "short"))

    def test_kind_can_have_more_runs_at_once(self):
        kind = JobKind("waiting", "Waits.", runs=5)
        for number in range(10):
            self.outcomes[f"long{number}"] = [Deferred()]
            self.do(self.jobs.schedule(kind, f"long{number}"))
        self.serve(kinds=[kind])
        self.advance(100)
        self.assertEqual(len(self.runs), 5)


class SeveralServersTests(JobsCase):
    def start_long_job(self):
        self.outcomes["ann"] = [work := Deferred()]
        self.do(self.jobs.schedule(KIND, "ann"))
        return self.serve("http-1"), work

    def servers(self):
        return [server for server, _, _ in self.runs]

    def test_two_servers_run_each_job_once_also_if_their_calls_overlap(self):
        keys = [f"user{number:02}" for number in range(20)]
        for key in keys:
            self.do(self.jobs.schedule(KIND, key))
        self.table.hold = lambda row: True
        self.serve("http-1"), self.serve("http-2")
        for _ in range(1000):
            if self.table.held:
                self.table.release_one(self.environment.random.randrange(len(self.table.held)))
            self.advance(0.01)
        self.assertEqual(sorted(self.keys()), keys)
        self.assertEqual(set(self.servers()), {"http-1", "http-2"})

    def test_a_long_job_keeps_its_lease_although_the_clocks_differ(self):
        _, work = self.start_long_job()
        self.serve("http-2", clock_offset_s=3600)
        self.advance(20 * LEASE_S)
        work.callback(None)
        self.advance(100)
        self.assertEqual((self.servers(), self.job("ann")), (["http-1"], None))

    def test_the_job_of_a_dead_server_is_stopped_there_and_run_by_another(self):
        first, work = self.start_long_job()
        self.serve("http-2")
        first.connection.is_cut = True
        self.advance(LEASE_S + 1)
        self.assertTrue(work.called)
        self.assertIn("http-1 has stopped", self.job("ann").error)
        self.advance(FIRST_PAUSE_S)
        self.assertEqual((self.servers(), self.job("ann")), (["http-1", "http-2"], None))

    def test_a_server_that_stops_hands_its_job_over_at_once(self):
        first, _ = self.start_long_job()
        self.do(first.runner.stop())
        self.assertEqual((self.clock.getDelayedCalls(), self.table.watched_rows()), ([], []))
        self.assertEqual(self.job("ann").failures, 0)
        self.serve("http-2")
        self.assertEqual(self.servers(), ["http-1", "http-2"])

    def test_a_job_that_ignores_its_cancellation_does_not_keep_a_server_from_stopping(self):
        async def go_on():
            with contextlib.suppress(CancelledError):
                await Deferred()
            await Deferred()

        self.outcomes["ann"] = [Deferred.fromCoroutine(go_on())]
        self.do(self.jobs.schedule(KIND, "ann"))
        stopping = Deferred.fromCoroutine(self.serve().runner.stop())
        self.advance(3)
        self.successResultOf(stopping)

    def test_a_command_waits_for_the_server_and_then_runs_the_job(self):
        _, work = self.start_long_job()
        command = Deferred.fromCoroutine(Server(self, "cli", [KIND]).runner.run_now(KIND, "ann"))
        self.advance(3 * LEASE_S)
        self.assertNoResult(command)
        work.callback(None)
        self.advance(1)
        self.successResultOf(command)
        self.assertEqual(self.servers(), ["http-1", "cli"])

    def test_a_command_takes_over_from_a_dead_server(self):
        first, _ = self.start_long_job()
        first.connection.is_cut = True
        command = Deferred.fromCoroutine(Server(self, "cli", [KIND]).runner.run_now(KIND, "ann"))
        self.advance(LEASE_S + 2)
        self.successResultOf(command)

    def test_servers_continue_the_failed_job_of_a_command(self):
        self.outcomes["ann"] = [Unavailable("not now")]
        command = Server(self, "cli", [KIND]).runner.run_now(KIND, "ann")
        self.failureResultOf(Deferred.fromCoroutine(command), Unavailable)
        self.serve()
        self.advance(FIRST_PAUSE_S + 1)
        self.assertEqual(self.servers(), ["cli", "http-1"])
