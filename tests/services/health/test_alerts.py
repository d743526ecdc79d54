"""Administrators are told of a problem once, and again when it is over."""

from functools import partial

import msgspec
from msgspec.structs import replace
from twisted.internet.defer import Deferred

from penncloud.platform.config import Cluster
from penncloud.platform.i18n import NEUTRAL, Locale
from penncloud.platform.i18n.catalogues import PSEUDO
from penncloud.services.base.findings import Finding
from penncloud.services.base.upgrade_turn import TURN_RECORD, Turn
from penncloud.services.cloud import Cloud
from penncloud.services.health.checks import Checks
from penncloud.services.health.machines import MachinePoll
from penncloud.services.health.watch import WATCH
from penncloud.store.client.directory import ClusterView, CoordinatorInfo, NodeInfo, TabletInfo
from penncloud.store.table import Unavailable
from tests.harness.memory_table import WRITES
from tests.services.health.alert_case import HOUR_S, MINUTE_S, OLD_BACKUP, TIDY, AlertCase


class AlertTests(AlertCase):
    def test_problems_are_told_once_and_again_when_they_are_over(self):
        self.assertEqual(self.told(), [])
        self.set_down("imap-1")
        self.findings = [OLD_BACKUP]
        self.advance(7 * MINUTE_S)
        self.assertEqual(self.told(), ["Warning: imap-1, archive"])
        self.assertIn("penncloud node start imap-1", self.inbox()[0].get_content())
        link = r"Help: http\S+/help/running/repair#a-service-is-down\s"
        self.assertRegex(self.inbox()[0].get_content(), link)
        self.frontend("http-3")
        self.advance(2 * HOUR_S)
        self.set_down()
        self.advance(HOUR_S)
        self.assertEqual(self.told(), ["Warning: imap-1, archive", "Resolved: imap-1"])
        self.assertEqual(self.inbox("ada"), [])

    def test_each_administrator_is_told_in_their_language(self):
        async def locale_of(_, user):
            return Locale(PSEUDO) if user == "ada" else NEUTRAL

        self.patch(type(self.cloud.locales), "of", locale_of)
        self.do(self.cloud.user_admin.set_administrator("admin", "ada", True))
        for down in (["imap-1"], []):
            self.set_down(*down)
            self.advance(10 * MINUTE_S)
        self.assertEqual(self.told(), ["Warning: imap-1", "Resolved: imap-1"])
        begun, ended = self.inbox("ada")
        self.assertIn("⟦Warning", begun["subject"])
        self.assertIn("⟦run `penncloud node start", begun.get_content())
        self.assertIn("⟦dead for", ended.get_content())

    def test_a_restart_is_not_told(self):
        for _ in range(10):
            self.set_down("imap-1", "imap-2")
            self.advance(100)
            self.set_down()
            self.advance(130)
        self.assertEqual(self.told(), [])

    def test_a_problem_that_comes_and_goes_causes_few_messages(self):
        for _ in range(12):
            for down in (["imap-1"], []):
                self.set_down(*down)
                self.advance(10 * MINUTE_S)
        self.assertEqual(self.told(), ["Warning: imap-1", "Resolved: imap-1", "Warning: imap-1"])
        self.advance(HOUR_S)
        self.assertEqual(self.told()[3:], ["Resolved: imap-1"])

    def test_a_warning_is_told_again_when_it_gets_serious_but_not_when_it_eases(self):
        for level in ("warn", "bad", "warn", "bad"):
            self.findings = [replace(OLD_BACKUP, level=level)]
            self.advance(10 * MINUTE_S)
        self.assertEqual(self.told(), ["Warning: archive", "Problem: archive"])

    def test_a_machine_without_coordinators_is_told_how_to_take_over(self):
        self.directory.unavailable = True
        cluster = Cluster(machine="machine-2", coordinators=("10.0.0.1:8600", "10.0.0.2:8600"))
        cloud = Cloud(self.table, self.environment, cluster, directory=self.directory)
        checkup = self.do(Checks(cloud, None).run(only={"servers"}))
        [finding] = [each for result in checkup.results.values() for each in result.findings]
        self.assertIn("`penncloud node take-over MACHINE`", finding.advice)

    def test_a_problem_is_not_over_while_its_check_fails(self):
        self.findings = [OLD_BACKUP]
        self.advance(10 * MINUTE_S)
        self.findings = Unavailable("no primary")
        self.advance(20 * MINUTE_S)
        self.assertEqual(self.told(), ["Warning: archive", "Warning: checks"])

    def test_an_accepted_warning_is_silent_until_it_is_over(self):
        self.findings = [OLD_BACKUP]
        self.do(self.health.accept("admin", "archive"))
        self.advance(HOUR_S)
        self.findings = []
        self.advance(HOUR_S)
        self.assertEqual(self.told(), [])
        self.findings = [OLD_BACKUP]
        self.advance(10 * MINUTE_S)
        self.assertEqual(self.told(), ["Warning: archive"])

    def is_delivered(self):
        return self.do(self.cloud.mail.mailbox("admin").folder("inbox")).messages > 0

    def test_a_frontend_that_dies_after_sending_does_not_cause_a_second_message(self):
        sent = []

        async def die_after_sending(write, _):
            writer = max(self.clouds, key=lambda each: each.table.written_at)
            if write.row.startswith(b"message/") and self.is_delivered():
                sent.append(writer)
                if len(sent) == 1:
                    sent[0].table.is_cut = True
                    await Deferred()

        self.table.after(WRITES, die_after_sending)
        self.set_down("imap-1")
        self.advance(HOUR_S)
        self.assertEqual(set(sent), set(self.clouds))
        sent[0].table.is_cut = False
        self.assertEqual(self.told(), ["Warning: imap-1"])

    def test_a_failing_job_is_told_without_waiting_for_the_next_regular_check(self):
        self.do(self.jobs.schedule(TIDY))
        self.advance(10 * MINUTE_S)
        self.assertEqual(self.told(), ["Warning: jobs"])

    def test_a_former_administrator_sees_no_notification(self):
        self.do(self.cloud.accounts.set_administrator("ada", True))
        self.set_down("imap-1")
        self.advance(10 * MINUTE_S)
        self.assertEqual(self.do(self.cloud.notifications.news("ada")).counts["health"], 1)
        self.do(self.cloud.accounts.set_administrator("ada", False))
        self.assertEqual(self.do(self.cloud.notifications.news("ada")).counts["health"], 0)


class MachineTests(AlertCase):
    def have(self, machines, copies, dead=0, seconds=10 * MINUTE_S):
        """Run these machines, with the data on `copies`."""
        nodes = [
            NodeInfo(role, f"{role}-{n}", f"192.0.2.{n}", 1, 1, state, machine=f"machine-{n}")
            for n in machines
            for state in ["dead" if n == dead else "live"]
            for role in ("coordinator", "storage")
        ]
        coordinators = [
            CoordinatorInfo(f"coordinator-{n}", "", 1, 1, "leader" if n == 1 else "follower", 1)
            for n in machines
        ]
        members = [f"storage-{n}" for n in copies]
        state = "ok" if len(copies) >= min(3, len(machines)) else "degraded"
        tablets = [TabletInfo(1, 0, 1, 1, members[0], members, {}, state)]
        self.directory.current = ClusterView(nodes, coordinators, tablets, copies=3)
        self.advance(seconds)

    def poll(self):
        for cloud in self.clouds:
            MachinePoll(
                self.environment, self.directory, partial(cloud.jobs.schedule, WATCH)
            ).start()

    def test_a_dead_machine_is_told_within_two_minutes_although_it_ran_the_checks(self):
        self.poll()
        self.have([1, 2, 3], copies=[1, 2, 3])
        runner = []

        def die_with_the_lease(write, _):
            if not runner and b'"lease"' in b"".join(
                getattr(each, "value", b"") for each in write.operations
            ):
                runner.append(max(self.clouds, key=lambda each: each.table.written_at))
                runner[0].table.is_cut = True

        self.table.after(["mutate"], die_with_the_lease)
        self.have([1, 2, 3], copies=[1, 2], dead=3, seconds=100)
        runner[0].table.is_cut = False
        self.assertEqual(self.told(), ["Problem: machine-3"])

    def test_short_restarts_of_a_machine_are_not_told(self):
        self.poll()
        for _ in range(5):
            self.have([1, 2, 3], copies=[1, 2], dead=3, seconds=30)
            self.have([1, 2, 3], copies=[1, 2, 3], seconds=15)
        self.assertEqual(self.told(), [])

    def upgrade(self, machine):
        self.poll()
        turn = Turn(machine, self.environment.now() + HOUR_S)
        self.do(self.directory.write_record(TURN_RECORD, msgspec.json.encode(turn), 0))

    def test_an_upgrade_is_told_only_if_the_machine_stays_away(self):
        self.upgrade("machine-3")
        self.findings = [Finding("warn", "versions", "differ")]
        self.have([1, 2, 3], copies=[1, 2], dead=3, seconds=9 * MINUTE_S)
        self.assertEqual(self.told(), [])
        self.advance(2 * MINUTE_S)
        self.assertEqual(self.told(), ["Problem: machine-3"])

    def test_an_upgrade_does_not_hide_another_machine(self):
        self.upgrade("machine-2")
        self.have([1, 2, 3], copies=[1, 2], dead=3, seconds=MINUTE_S)
        self.assertEqual(self.told(), ["Problem: machine-3"])

    def test_a_machine_that_returns_causes_two_messages(self):
        self.have([1, 2, 3], copies=[1, 2], dead=3)
        self.have([1, 2, 3], copies=[1, 2])
        self.assertEqual(self.told(), ["Problem: machine-3"])
        self.have([1, 2, 3], copies=[1, 2, 3])
        self.assertEqual(self.told(), ["Problem: machine-3", "Resolved: machine-3"])

    def test_a_machine_that_is_replaced_causes_two_messages(self):
        self.have([1, 2, 3], copies=[1, 2], dead=3)
        self.have([1, 2, 3, 4], copies=[1, 2], dead=3)
        self.have([1, 2, 3, 4], copies=[1, 2, 4], dead=3)
        self.have([1, 2, 4], copies=[1, 2, 4])
        self.assertEqual(self.told(), ["Problem: machine-3", "Resolved: machine-3"])

    def test_earlier_warnings_are_not_over_while_a_machine_is_down(self):
        for dead in (0, 2, 0):
            self.have([1, 2], copies=[1] if dead else [1, 2], dead=dead)
        self.assertEqual(self.told()[1:], ["Problem: machine-2", "Resolved: machine-2"])

    def test_copies_that_are_missing_without_a_failure_are_told(self):
        self.have([1, 2, 3], copies=[1, 2])
        self.assertEqual(self.told(), ["Warning: tablets, copies"])


class TrialTests(AlertCase):
    host = "127.0.0.1"

    def test_a_cloud_on_loopback_tells_of_failures_but_gives_no_advice(self):
        self.findings = [OLD_BACKUP]
        self.advance(HOUR_S)
        self.set_down("imap-1")
        self.advance(10 * MINUTE_S)
        self.assertEqual(self.told(), ["Warning: imap-1"])
