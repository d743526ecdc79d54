from __future__ import annotations

import operator
import os
import random
import smtplib
import time
from collections.abc import Callable, Iterable
from typing import Any

from attrs import define, field
from twisted.internet import reactor
from twisted.internet.defer import Deferred, gatherResults
from twisted.internet.threads import deferToThread
from twisted.trial.unittest import TestCase

from penncloud.deploy.data_directory.configuration import current_value
from penncloud.platform.process import real_environment
from penncloud.store.client.postgres_table import PostgresTable
from tests.disasters import disaster
from tests.harness.checkers import workloads
from tests.harness.checkers.workload import Access, User, Workload
from tests.harness.torture.client import TimedHistory
from tests.processes import user
from tests.processes.cluster import RunningCluster
from tests.processes.patroni import MISSING, PatroniCluster
from tests.processes.upgrade_load import retry
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

PASSWORD = "alice's password"
# Patroni replaces a dead leader after 20 s.
OUTAGE_S = 60
MIN_OUTAGE_S = 5
# Confirmed actions of each writer, before the failure and again after it.
MIN_CONFIRMED = 10
# Successful operations of each workload.
MIN_DONE = 20


@define
class Writer:
    """Repeats an action until `stop_at`, and records which were confirmed and why others were not."""

    act: Callable[[str], None]
    stop_at: list[float]
    confirmed: list[str] = field(factory=list)
    errors: set[str] = field(factory=set)
    longest_outage_s: float = 0.0

    def run(self) -> None:
        number, last = 0, time.monotonic()
        while time.monotonic() < self.stop_at[0]:
            number += 1
            try:
                self.act(str(number))
            except (user.RequestFailed, smtplib.SMTPException, OSError) as error:
                self.errors.add(str(error)[:60])
            else:
                self.confirmed.append(str(number))
                self.longest_outage_s = max(self.longest_outage_s, time.monotonic() - last)
                last = time.monotonic()
            time.sleep(0.2)


@second_tier
class FailoverTests(TestCase):
    skip = MISSING or None

    @disaster
    async def test_the_leader_and_one_of_two_machines_are_killed(self) -> None:
        """Nothing that was confirmed is lost, and service returns in less than a minute."""
        environment = real_environment(reactor)
        in_thread = environment.run_in_thread
        postgres = await in_thread(PatroniCluster)
        self.addCleanup(postgres.stop)
        first = RunningCluster(self.mktemp(), ["--single", f"--set=store.url={postgres.url}"])
        self.addCleanup(first.kill_all)
        await in_thread(first.start)
        cluster = RunningCluster(self.mktemp())
        self.addCleanup(cluster.kill_all)
        await in_thread(cluster.join, await in_thread(first.invite), "--no-single")
        alice = user.User(cluster.url, "alice", timeout_s=60)
        await in_thread(alice.sign_up, PASSWORD)

        # A time in the future, which is replaced when the new leader has worked for a while.
        stop_at = [time.monotonic() + 600]
        self.addCleanup(stop_at.insert, 0, 0.0)
        writers = [
            Writer(lambda number: alice.post_chat(number, f"message-{number}"), stop_at),
            Writer(self.uploader(cluster), stop_at),
            Writer(self.mailer(cluster), stop_at),
        ]
        writing = [deferToThread(writer.run) for writer in writers]
        table = PostgresTable(environment, postgres.url)
        table.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(table.stop()))
        checked = self.create_workloads()
        users = self.start_users(environment, table, checked, stop_at)

        await self.wait_for_progress(writers, checked)
        killed = await in_thread(postgres.kill_leader)
        killed_at = time.monotonic()
        await in_thread(first.kill_all)
        await in_thread(postgres.wait_for_successor, killed)
        await table.put(b"after", b"failover", b"", deadline_s=OUTAGE_S)
        outage_s = time.monotonic() - killed_at
        self.assertLess(outage_s, OUTAGE_S)
        await self.wait_for_progress(writers, checked)
        stop_at[0] = 0.0
        await gatherResults(writing)
        await gatherResults(users)

        await self.check_workloads(environment, table, checked)
        await in_thread(self.check_services, alice, writers)
        await in_thread(self.check_machines, first, cluster)

    async def wait_for_progress(self, writers: list[Writer], checked: list[Workload]) -> None:
        """Wait until all writers and workloads have had enough further successes."""

        def counts() -> list[int]:
            return [len(each.confirmed) for each in writers] + [x.counts()[0] for x in checked]

        more = [MIN_CONFIRMED] * len(writers) + [MIN_DONE] * len(checked)
        goals = list(map(operator.add, counts(), more, strict=False))
        deadline = time.monotonic() + PATIENCE_S
        while any(map(operator.lt, counts(), goals, strict=False)):
            errors = [each.errors for each in writers]
            self.assertLess(time.monotonic(), deadline, f"{counts()} instead of {goals}: {errors}")
            await self.sleep(0.2)

    def check_machines(self, first: RunningCluster, second: RunningCluster) -> None:
        """The survivor changes the settings, and the other machine can do without it after its return."""
        output = second.penncloud("settings", "--set=smtp.hostname=mx.test").stderr
        self.assertIn(b"machine-1 is down", output)
        first.start()
        second.kill_all()
        wait_until(
            lambda: current_value(first.layout, (), "smtp", "hostname") == "mx.test",
            "machine-1 does not get the setting",
            PATIENCE_S,
        )
        first.invite()
        retry(lambda: user.User(first.url, "alice", timeout_s=60).log_in(PASSWORD))

    def sleep(self, seconds: float) -> Deferred[None]:
        done: Deferred[None] = Deferred()
        clock: Any = reactor
        clock.callLater(seconds, done.callback, None)
        return done

    # -- services --------------------------------------------------------------------------------

    def uploader(self, cluster: RunningCluster) -> Callable[[str], None]:
        client = user.User(cluster.url, "alice", timeout_s=60)
        client.log_in(PASSWORD)
        return lambda number: client.upload(number, number.encode() * 100_000)

    def mailer(self, cluster: RunningCluster) -> Callable[[str], None]:
        port = cluster.document.smtp[0].port

        def send(number: str) -> None:
            with smtplib.SMTP("127.0.0.1", port, timeout=60) as client:
                text = f"Subject: mail-{number}\r\n\r\nx\r\n"
                client.sendmail("bob@example.org", ["alice@penncloud"], text)

        return send

    def check_services(self, alice: user.User, writers: list[Writer]) -> None:
        chat, files, mails = writers
        self.assertLessEqual({*chat.confirmed}, {*alice.chat_messages()})
        self.assertLessEqual({f"mail-{number}" for number in mails.confirmed}, {*alice.inbox()})
        for number in files.confirmed:
            self.assertEqual(alice.download(number), number.encode() * 100_000)
        for writer in writers:
            self.assertGreater(len(writer.confirmed), MIN_CONFIRMED)
            self.assertLess(writer.longest_outage_s, OUTAGE_S)
            self.assertGreater(writer.longest_outage_s, MIN_OUTAGE_S)
        # Requests get 503, or outlast the failover. One that the killed machine has taken gets 502.
        errors = {error for error in chat.errors | files.errors if ": 502: " not in error}
        self.assertTrue(not errors or any("503" in error for error in errors), errors)
        # The mail server holds a message until the database answers again, or refuses it for a while.
        self.assertEqual([error for error in mails.errors if "451" not in error], [])

    # -- the table -------------------------------------------------------------------------------

    def create_workloads(self) -> list[Workload]:
        rng = random.Random(os.urandom(8))
        kinds = (
            workloads.Registers,
            workloads.Counters,
            workloads.Bank,
            workloads.Appends,
            workloads.Watched,
        )
        checked: list[Workload] = [kind(rng, "checked-") for kind in kinds]
        for workload in checked:
            workload.history = TimedHistory(clock=time.monotonic)
        return checked

    def user(self, name: str, environment: Any, table: Any) -> User:
        access = Access(environment, table)
        return User(name, access, random.Random(name), time.monotonic, 10.0)

    def start_users(
        self, environment: Any, table: Any, checked: list[Workload], stop_at: list[float]
    ) -> list[Deferred[None]]:
        async def work(user: User) -> None:
            while time.monotonic() < stop_at[0]:
                await user.rng.choice(checked).step(user)
                await self.sleep(user.rng.uniform(0, 0.2))

        users = [self.user(f"user-{number}", environment, table) for number in range(6)]
        for workload in checked:
            workload.start(users[0])
        return [Deferred.fromCoroutine(work(user)) for user in users]

    async def check_workloads(
        self, environment: Any, table: Any, checked: Iterable[Workload]
    ) -> None:
        reader = self.user("reader", environment, table)
        for workload in checked:
            await workload.settle(reader)
            self.assertEqual(workload.check(), [])
            done, total = workload.counts()
            self.assertGreater(done, MIN_DONE, f"{workload.name}: {total} operations")
