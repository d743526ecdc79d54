"""The workloads on features accept correct histories and detect wrong ones."""

from __future__ import annotations

import copy
import random

from attrs import evolve
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.jobs.queue import Jobs
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.collections.contents import Contents
from penncloud.services.collections.store import Collections
from penncloud.services.mail.later import snoozing
from penncloud.services.mail.later.scheduling import Scheduling
from penncloud.store.table import StorageFailed
from tests.harness.checkers.calendar_workload import Calendars
from tests.harness.checkers.chat_workload import Chat
from tests.harness.checkers.delayed_mail_workload import DelayedMail
from tests.harness.checkers.deletion_workload import Deletions
from tests.harness.checkers.document_workload import Documents
from tests.harness.checkers.job_workload import BackgroundJobs
from tests.harness.checkers.workload import Access, LivenessError, User
from tests.services.leaving_world import LeavingWorld


class WorkloadCase(SynchronousTestCase):
    def setUp(self):
        self.world = LeavingWorld()
        access = Access(self.world.environment, self.world.table)
        self.user = User("ann", access, random.Random(1), self.world.clock.seconds, 10.0)

    def start_jobs(self):
        jobs = BackgroundJobs(random.Random(1))
        jobs.start(self.user)
        return jobs

    def record(self, workload, steps=12):
        for _ in range(steps):
            self.world.run(workload.step(self.user))
            self.world.run(workload.read(self.user))
        self.world.run(workload.settle(self.user))
        return workload

    def violations(self, workload, falsify=lambda _: None):
        """Return the violations of a copy of a recorded history, after `falsify` has changed it."""
        other = copy.copy(workload)
        other.history, other.violations = copy.deepcopy(workload.history), workload.violations[:]
        other.found = copy.deepcopy(getattr(workload, "found", None))
        falsify(other)
        return "\n".join(other.check())


def of_kind(workload, kind):
    return [each for each in workload.history.operations if each.kind == kind]


class ChatTests(WorkloadCase):
    def test_histories(self):
        chat = self.record(Chat(random.Random(1)))
        self.assertEqual(self.violations(chat), "")
        for text, falsify in {
            "in the channel 0 times": lambda x: x.found.pop(),
            "in the channel 2 times": lambda x: x.found.append(x.found[0]),
            "was never posted": lambda x: x.found.append("other"),
            "differs from the channel": lambda x: x.found.reverse(),
            " lacks ": lambda x: of_kind(x, "get")[-1].result["new"].clear(),
        }.items():
            self.assertIn(text, self.violations(chat, falsify))


class DocumentTests(WorkloadCase):
    def test_histories(self):
        documents = self.record(Documents(random.Random(1)), 30)
        self.assertEqual(self.violations(documents), "")
        for text, falsify in {
            "in the file 0 times": lambda x: x.found.pop(),
            "in the file 2 times": lambda x: x.found.append(x.found[0]),
            "was never added": lambda x: x.found.append("other"),
        }.items():
            self.assertIn(text, self.violations(documents, falsify))


class DelayedMailTests(WorkloadCase):
    def record_mail(self):
        self.start_jobs()
        mail = DelayedMail(random.Random(1))
        mail.start(self.user)
        return self.record(mail, 25)

    def test_histories(self):
        mail = self.record_mail()
        self.assertEqual(self.violations(mail), "")
        sent, cancelled, snoozed = (
            of_kind(mail, x)[-1].key for x in ("hasten", "cancel", "snooze")
        )
        places = of_kind(mail, "get")[0].result
        for subject, wrong in (
            (sent, ["sent"]),
            (sent, ["sent", "arrived", "arrived"]),
            (sent, ["drafts"]),
            (cancelled, []),
            (cancelled, ["drafts", "arrived"]),
            (snoozed, []),
            ("other", ["arrived"]),
        ):
            of_kind(mail, "get")[0].result = places | {subject: wrong}
            self.assertIn(f"{subject} is in {wrong}", self.violations(mail))

    def test_cancellation_without_effect(self):
        async def ignore(*_):
            pass

        self.patch(Scheduling, "cancel", ignore)
        self.assertRegex(self.violations(self.record_mail()), "'arrived'] after.* cancel ")

    def test_message_that_returns_twice(self):
        async def wake_twice(mailbox, folder_id, due):
            for transfer in mailbox.editor.copy, mailbox.editor.move:
                await transfer(folder_id, [each.uid for each in due], "inbox")

        self.patch(snoozing, "_wake", wake_twice)
        self.assertIn("is in ['inbox', 'inbox'", self.violations(self.record_mail()))


class CalendarTests(WorkloadCase):
    def test_lost_event(self):
        calendars = self.record(Calendars(random.Random(1)))
        self.assertEqual(self.violations(calendars), "")
        view = self.world.run(calendars.open(self.user))
        self.world.run(view.delete(self.world.run(view.changes("", 9)).entries[0].name))
        self.world.run(calendars.settle(self.user))
        self.assertIn("is not linearizable", self.violations(calendars))

    def test_token_that_hides_a_change(self):
        changes = Contents.changes

        async def without_deletions(*arguments):
            found = await changes(*arguments)
            return evolve(found, entries=[each for each in found.entries if each.etag])

        self.patch(Contents, "changes", without_deletions)
        calendars = self.record(Calendars(random.Random(1)), 30)
        self.assertIn("is not linearizable", self.violations(calendars))

    def test_doubled_event(self):
        calendars = self.record(Calendars(random.Random(1)))
        row = b"calendars/planner"
        for col, (_, value) in list(self.world.table.rows()[row].items()):
            if col.startswith(b"log/"):
                self.world.run(self.world.table.put(row, col[:-3] + b"0" + col[-3:], value))
        self.world.run(calendars.settle(self.user))
        self.assertIn("the listing has", self.violations(calendars))


class JobTests(WorkloadCase):
    def test_histories(self):
        jobs = self.record(self.start_jobs())
        self.assertEqual(self.violations(jobs), "")

        def drop_run(other):
            other.history.operations.remove(of_kind(other, "run")[-1])

        def double_run(other):
            other.history.operations.append(evolve(of_kind(other, "run")[-1]))

        self.assertIn("no run follows", self.violations(jobs, drop_run))
        self.assertIn("overlaps", self.violations(jobs, double_run))

    def test_job_that_keeps_failing(self):
        async def fail(*_):
            raise StorageFailed("DAMAGED", "no copy is left")

        self.patch(Collections, "clean_up", fail)
        jobs = self.start_jobs()
        kind = self.world.cloud.calendars.collections.cleanup
        self.world.run(Jobs(self.world.table, self.world.environment).schedule(kind, "ann"))
        error = self.assertRaises(LivenessError, self.world.run, jobs.settle(self.user))
        self.assertRegex(str(error), "calendars-cleanup ann.*no copy is left")


class DeletionTests(WorkloadCase):
    def record_deletions(self):
        self.start_jobs()
        return self.record(Deletions(random.Random(1), most_items=4), 30)

    def test_histories(self):
        deletions = self.record_deletions()
        self.assertEqual(self.violations(deletions), "")
        leavers = {x.arguments[0]: x.key for x in of_kind(deletions, "delete")}
        items = {x.arguments[1]: x.arguments[0] for x in of_kind(deletions, "add")}
        inherited, deleted = items[leavers["heir"]], items[leavers[""]]

        def end(other):
            return next(x.result for x in of_kind(other, "get") if x.key == leavers[""])

        for pattern, falsify in {
            "heir has .* 0 times": lambda x: x.found["heir"].pop(inherited),
            "heir has .* 2 times": lambda x: x.found["heir"].update([inherited]),
            "neither added nor inherited": lambda x: x.found["heir"].update([deleted]),
            "bystander has .* 0 times": lambda x: x.found["bystander"].popitem(),
            "has deleted nothing": lambda x: end(x).update(is_deleted=False),
        }.items():
            self.assertRegex(self.violations(deletions, falsify), pattern)

    def test_data_that_stays(self):
        async def keep(*_):
            pass

        self.patch(CalendarsFeature, "delete", keep)
        violations = self.violations(self.record_deletions())
        self.assertIn("has outlasted the deletion", violations)
        self.assertIn("is deleted, except for", violations)
