"""The commands for moves. No frontend runs their jobs here."""

import contextlib
import io
import json
import sys
from pathlib import Path

from twisted.internet.defer import Deferred

from penncloud.platform.errors import ConfigurationError
from penncloud.services.formats.ledger import Tally
from penncloud.services.formats.sources import Skipped, SourceError
from penncloud.services.mail.imports.logins import MasterUser
from penncloud.services.moving.feature import MovingFeature
from penncloud.services.moving.plans.rows import ACCESS, CREDENTIALS_ROW
from penncloud.services.moving.plans.systems import BadMigration, ImapServer
from penncloud.services.moving.plans.workers import COPY
from tests.cli.command_case import CommandCase
from tests.harness.memory_connector import MemoryConnector


class MoveCommandTests(CommandCase):
    def setUp(self):
        super().setUp()
        self.people = self.mktemp()
        Path(self.people).write_text("account;password\r\nbob;pässword\r\n", "utf-16")
        self.migration_id = self.move("create", self.people, "--imap", "old.test")["id"]

    def move(self, *words):
        return json.loads(self.run_command("move", *words, "--json"))["move"]

    def test_steps(self):
        self.assertIn("old.test:993", self.run_command("move", "list"))
        self.assertEqual(
            [x["id"] for x in json.loads(self.run_command("move", "list", "--json"))["moves"]],
            [self.migration_id],
        )
        self.assertRegex(self.run_command("move", "show", self.migration_id), r"bob +waiting")
        self.assertRaises(BadMigration, self.move, "start", self.migration_id, "--gradually")
        self.assertEqual(self.move("start", self.migration_id)["stage"], "copying")
        self.run_command("move", "switch", self.migration_id, "bob")
        self.assertEqual(self.move("finish", self.migration_id)["stage"], "finishing")
        self.assertIn("item,cause", self.run_command("move", "left-out", self.migration_id))
        self.run_command("move", "cancel", self.migration_id)
        self.patch(sys, "stdout", io.StringIO())
        self.assertEqual(self.connector.call("move", "show", self.migration_id, "--wait"), 1)
        self.run_command("move", "cancel", self.migration_id, "--delete")
        self.assertNotIn(self.migration_id, self.run_command("move", "list"))

    def test_unused_columns_are_named(self):
        Path(self.people).write_text("Email,Mailbox,Empty,Password\nbob,robert,,secret\n")
        output = self.run_command("move", "set", self.migration_id, "--people", self.people)
        self.assertIn("are not used: Mailbox.", output)

    def test_a_move_that_has_ended_without_a_check_proves_nothing(self):
        self.run_command("move", "cancel", self.migration_id)
        self.patch(sys, "stdout", output := io.StringIO())
        self.assertEqual(self.connector.call("move", "check", self.migration_id), 1)
        self.assertIn("bob: not checked", output.getvalue())

    def test_corrections(self):
        self.assertEqual(self.move("set", self.migration_id, "--remove", "bob")["people"], [])
        self.assertEqual(
            len(self.move("set", self.migration_id, "--people", self.people)["people"]), 1
        )
        self.patch(sys, "stdin", io.TextIOWrapper(io.BytesIO(b"secret\n")))
        self.move("set", self.migration_id, "--imap", "new.test:143", "--master-user", "boss")
        read = CREDENTIALS_ROW.open(self.connector.table).get(ACCESS[self.migration_id])
        stored = self.successResultOf(Deferred.fromCoroutine(read)).system
        self.assertEqual(stored, ImapServer("new.test", 143, MasterUser("boss", "secret")))

    def test_incomplete_options_are_refused(self):
        for options in ((), ("--pst", "/old"), ("--dav", "old.test", "--master-user", "a")):
            self.assertRaises(ConfigurationError, self.move, "create", self.people, *options)


class CheckCommandTests(CommandCase):
    """The test is the old system, and runs the job while the command waits."""

    found = 11
    absent = ()
    refusal = ""

    def setUp(self):
        super().setUp()
        people = Path(self.mktemp())
        people.write_text("account,password\nbob,secret\n")
        created = self.run_command("move", "create", str(people), "--imap", "old.test", "--json")
        self.migration_id = json.loads(created)["move"]["id"]
        self.run_job()
        self.connector = MemoryConnector(self.world.cloud, finish=self.finish_with_job)

    async def open(self, move, system, person, password):
        if self.refusal:
            raise SourceError(self.refusal)
        return self

    async def survey(self):
        return {}

    async def copy_to(self, destination):
        self.assertTrue(destination.is_check)
        destination.ledger.count("mail", Tally(present=self.found))
        for each in self.absent:
            destination.ledger.leave_out("mail", each)

    def run_job(self):
        job = MovingFeature(self.world.cloud, self.open).jobs()[COPY]
        self.successResultOf(job(f"{self.migration_id}/0"))

    def finish_with_job(self, coroutine):
        command = Deferred.fromCoroutine(coroutine)
        self.world.clock.advance(1)
        self.assertNoResult(command)
        self.run_job()
        self.world.clock.advance(1)
        return self.successResultOf(command)

    def check(self, *options):
        with contextlib.redirect_stdout(io.StringIO()) as output:
            code = self.connector.call("move", "check", self.migration_id, *options)
        return code, output.getvalue()

    def test_it_succeeds_if_everything_is_here(self):
        code, output = self.check()
        self.assertEqual(code, 0)
        self.assertRegex(output, r"^bob, checked .*: Everything has arrived\. Found here: 11\.\n$")

    def test_waiting_fails_after_a_check_that_has_missed_something(self):
        self.absent = [Skipped("a", "too large", verdict="refused")]
        self.check()
        self.connector = MemoryConnector(self.world.cloud)
        self.patch(sys, "stdout", io.StringIO())
        self.assertEqual(self.connector.call("move", "show", self.migration_id, "--wait"), 1)

    def test_it_succeeds_if_something_was_only_deleted_here(self):
        self.absent = [Skipped("a", "gone", verdict=each) for each in ("deleted", "expiring")]
        code, output = self.check()
        self.assertEqual((code, "Everything has arrived, but" in output), (0, True))

    def test_an_empty_old_system_proves_nothing(self):
        self.found = 0
        code, output = self.check()
        self.assertEqual((code, "Nothing was found to check." in output), (1, True))

    def test_it_fails_and_names_what_is_missing_without_control_characters(self):
        self.absent = [Skipped("INBOX \x1b[2J7", "it is missing")]
        code, output = self.check()
        self.assertEqual(code, 1)
        self.assertRegex(
            output, r"Keep the old account.*Missing: 1\.\n  INBOX .*7: it is missing\n$"
        )
        self.assertNotIn("\x1b", output)

    def test_json_has_the_counts_and_the_items_of_the_new_check(self):
        self.absent = [Skipped("INBOX 7", "it is damaged", verdict="refused")]
        code, output = self.check("--json")
        result = json.loads(output)
        [person], [item] = result["move"]["people"], result["absent"]
        counts = person["check"]["counts"]
        self.assertEqual((code, counts["found"], counts["refused"]), (1, 11, 1))
        self.assertEqual(
            (item["user"], item["position"], item["verdict"]), ("bob", "INBOX 7", "refused")
        )
        self.absent = []
        code, output = self.check("--json")
        self.assertEqual((code, json.loads(output)["absent"]), (0, []))

    def test_it_fails_if_the_old_system_cannot_be_read(self):
        self.refusal = "the login is refused"
        code, output = self.check()
        self.assertEqual(code, 1)
        self.assertIn("Verification failed. The login is refused.", output)
