"""Migrations from their survey to their end, with an old system that the tests control."""

import msgspec
from twisted.internet.defer import Deferred
from twisted.logger import capturedLogs, eventAsText
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.records import WHOLE_ROW
from penncloud.services.base.rights import SYSTEM, NotAllowed
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.cluster.cell_browser import CellBrowser
from penncloud.services.formats.sources import Skipped, SourceError, TryLater
from penncloud.services.identity.cloud_space import CloudSpace
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.mail.imports.logins import PendingConsent
from penncloud.services.moving import imap_origin
from penncloud.services.moving.plans.lifetimes import LIFETIME_S, REPORT_KEPT_S
from penncloud.services.moving.plans.people_lists import PersonEntry, read_people
from penncloud.services.moving.plans.rows import ACCESS, CREDENTIALS_ROW, PROGRESS_ROWS
from penncloud.services.moving.plans.service import ATTEMPTS, MAX_OWN_MIGRATIONS, NoSuchMigration
from penncloud.services.moving.plans.stored_ledger import MAX_LISTED
from penncloud.services.moving.plans.systems import BadMigration, DavServer, ImapServer, normalized
from penncloud.services.moving.plans.workers import MAX_SILENCE_S
from penncloud.store.client.directory import ClusterView
from penncloud.store.placement.capacity import ServerDisk, space_of
from penncloud.store.table import BACKUP_ROW
from tests.harness.memory_directory import MemoryDirectory
from tests.services.moving.migration_case import SECRET, SERVER, MigrationCase


class CourseTests(MigrationCase):
    def test_a_survey_copies_nothing_and_compares_with_quotas(self):
        self.do(self.cloud.accounts.set_quota("bob", 4000))
        self.create("ada\nbob")
        status = self.status()
        self.assertEqual(
            [(x.state, x.lacking_bytes) for x in status.people],
            [("surveyed", 0), ("surveyed", 6000)],
        )
        self.assertEqual((status.needed_bytes, self.ada.calls), (20_000, {}))
        self.assertIn("more space: bob", status.advice[0])

    def test_the_disks_have_to_hold_all_copies(self):
        disks = [ServerDisk(f"storage-{n}", f"machine-{n}", 6000) for n in range(4)]
        view = ClusterView([], [], [], space=space_of(disks, 0, 3))
        self.cloud.space = CloudSpace(self.cloud.environment, MemoryDirectory(view))
        self.create()
        self.assertEqual(self.status().free_bytes, 8000)
        self.assertIn("the disks", self.status().advice[0])

    def test_unknown_and_repeated_accounts_are_named(self):
        self.assertIn(
            "eve, ada@other.test",
            self.refusal(self.migrations.create(SERVER, read_people("eve\nada\nada@other.test"))),
        )
        twice = [PersonEntry("ada", "a"), PersonEntry("ada", "b")]
        self.assertIn("twice", self.refusal(self.migrations.create(SERVER, twice)))
        self.assertEqual(self.do(self.migrations.all()), [])

    def test_it_keeps_fetching_and_finishes_with_a_last_fetch(self):
        self.start()
        self.assertIn("Point the MX", self.status().advice[0])
        self.ada.messages = 11
        self.wait(SERVER.interval_s)
        self.assertEqual(self.status().people[0].counts["mail"].here, 11)
        self.assertTrue(self.has_credentials())
        self.ada.messages = 12
        self.do(self.migrations.finish(self.migration_id))
        tally = self.status().people[0].counts["mail"]
        self.assertEqual((self.status().stage, tally.found, tally.here), ("finished", 12, 12))
        self.assertFalse(self.has_credentials())
        self.assertIn("has ended", self.refusal(self.migrations.start(self.migration_id)))

    def test_a_failed_last_fetch_does_not_finish(self):
        self.start()
        self.ada.error = SourceError("refused")
        self.do(self.migrations.finish(self.migration_id))
        self.assertEqual((self.status().stage, self.states()), ("finishing", ["failed"]))

    def test_somebody_who_could_not_be_counted_is_missing_in_the_progress(self):
        async def refuse():
            raise SourceError("refused")

        self.ada.survey = refuse
        self.start("ada\nbob")
        self.assertEqual((self.states(), self.status().part), (["failed", "copied"], 0.5))

    def test_the_limit_holds_for_all_frontends(self):
        self.frontend(2)
        for each in self.old.values():
            each.is_slow = True
        self.start("ada\nbob\ncyd", at_once=2)
        self.clock.pump([2] * 10)
        self.assertEqual(self.states(), ["copying", "copying", "waiting"])
        first = self.status().people[0]
        self.assertEqual(first.part, 0.5)
        self.assertApproximates(first.remaining_s, 20, 3)
        self.ada.gate.callback(None)
        self.assertEqual(self.states(), ["copied", "copying", "copying"])

    def test_new_mail_is_fetched_while_all_lanes_copy_others(self):
        self.old["bob"].is_slow = True
        self.start("ada\nbob\ncyd", at_once=1)
        for messages in (11, 12):
            self.ada.messages = messages
            self.clock.pump([5] * (int(SERVER.interval_s / 5) + 2))
            self.assertEqual(self.status().people[0].counts["mail"].here, messages)
        self.assertEqual(self.states(), ["copied", "copying", "waiting"])
        self.assertEqual(self.old["bob"].calls, {"begun": 1})

    def test_another_frontend_continues(self):
        self.ada.is_slow = True
        self.start()
        self.do(self.runner.stop())
        self.ada.is_slow = False
        self.frontend(2)
        self.wait(1)
        self.assertEqual(
            (self.states(), self.ada.calls), (["copied"], {"begun": 2, "cancelled": 1})
        )

    def test_a_correction_restarts_the_run(self):
        self.ada.is_slow = True
        self.start()
        self.do(self.migrations.correct(self.migration_id, people=[PersonEntry("ada", "other")]))
        self.wait(2)
        self.assertEqual(self.ada.calls, {"begun": 2, "cancelled": 1})
        self.ada.gate.errback(SourceError("gone"))
        [ada] = self.status().people
        self.assertEqual((ada.login, ada.problem, ada.counts["mail"].here), ("other", "gone", 5))

    def test_a_silent_server_is_given_up(self):
        self.ada.is_slow = True
        self.do(self.runner.stop())
        self.start()
        [worker, *_] = self.feature.jobs().values()
        run = Deferred.fromCoroutine(worker(f"{self.migration_id}/0"))
        self.clock.pump([2, MAX_SILENCE_S + 1])
        self.successResultOf(run)
        self.assertEqual((self.states(), self.ada.calls["cancelled"]), (["paused"], 1))

    def test_it_waits_as_long_as_the_server_asks(self):
        self.ada.error = TryLater("busy", 500)
        self.start()
        self.ada.error = None
        self.wait(480)
        self.assertEqual((self.states(), self.do(self.feature.findings())), (["paused"], []))
        self.wait(20)
        self.assertEqual(self.states(), ["copied"])

    def test_a_refused_login_is_reported_and_waits_for_its_correction(self):
        self.ada.error = SourceError("wrong password")
        self.start("ada\nbob")
        self.wait(3 * 86400)
        self.assertEqual((self.states(), self.ada.calls["begun"]), (["failed", "copied"], 1))
        self.assertIn("ada: wrong password", self.do(self.feature.findings())[0].text)
        self.ada.error = None
        self.do(
            self.migrations.correct(self.migration_id, people=[PersonEntry("ada", password="new")])
        )
        self.assertEqual(self.ada.passwords[-1], ("old.test:993", "ada", "new"))
        self.assertEqual(self.do(self.feature.findings()), [])

    def test_a_full_account_continues_later(self):
        self.ada.error = QuotaExceeded()
        self.start()
        self.assertIn("full", self.status().people[0].problem)
        self.ada.error = None
        self.wait(3600)
        self.assertEqual(self.states(), ["copied"])

    def test_a_defect_stops_only_one_person(self):
        self.ada.error = KeyError()
        self.start("ada\nbob", at_once=1)
        self.assertEqual(self.states(), ["failed", "copied"])
        self.assertEqual(len(self.flushLoggedErrors(KeyError)), 1)

    def test_failures_are_listed_until_they_are_copied_and_changes_stay(self):
        self.ada.skipped = [Skipped("b/\udcff", "renamed", False, True), Skipped("=a", "x" * 10**6)]
        self.ada.absent = self.ada.skipped[1:]
        self.start()
        self.do(self.migrations.start(self.migration_id))
        [first] = self.do(self.migrations.left_out(self.migration_id, limit=1))
        [second] = self.do(self.migrations.left_out(self.migration_id, "ada", first.id))
        self.assertEqual((first.outcome, second.position), ("failed", "b/?"))
        self.assertIn(
            b"ada,mail,failed,'=a,x",
            self.listed(self.migrations.left_out_csv(self.migration_id))[1],
        )
        self.ada.skipped = []
        self.do(self.migrations.start(self.migration_id))
        self.assertEqual(self.do(self.migrations.left_out(self.migration_id)), [second])
        self.assertEqual(self.status().people[0].counts["mail"].failed, 0)

    def test_the_list_is_bounded_but_all_failures_are_counted(self):
        self.ada.skipped = [Skipped(str(each), "damaged") for each in range(MAX_LISTED + 5)]
        self.start()
        [ada] = self.status().people
        self.assertEqual((ada.left_out, ada.counts["mail"].failed), (MAX_LISTED, MAX_LISTED + 5))

    def test_people_switch_one_by_one(self):
        old_system = self.cloud.mail.old_system
        self.create("ada\nbob")
        self.assertIn(
            "old_server", self.refusal(self.migrations.start(self.migration_id, gradually=True))
        )
        old_system.configured = "old.test:25"
        self.do(self.migrations.start(self.migration_id, gradually=True))
        self.do(self.migrations.switch(self.migration_id, ["ada"]))
        self.do(self.migrations.start(self.migration_id, gradually=True))
        self.do(self.migrations.correct(self.migration_id, people=read_people("ada\ncyd")))
        self.assertEqual(
            [x.gets_mail_at_old_server for x in self.status().people], [False, True, True]
        )
        self.do(self.migrations.cancel(self.migration_id))
        self.assertEqual(self.do(old_system.marked()), [])

    def test_mail_follows_a_corrected_login_until_the_switch(self):
        old_system = self.cloud.mail.old_system
        old_system.configured = "old.test:25"
        self.create("ada\nbob")
        self.do(self.migrations.start(self.migration_id, gradually=True))
        self.do(self.migrations.switch(self.migration_id, ["bob"]))
        people = [PersonEntry("ada", "al@old.test"), PersonEntry("bob", "rob@old.test")]
        self.do(self.migrations.correct(self.migration_id, people=people))
        self.assertEqual(self.do(old_system.addresses(["ada", "bob"])), {"ada": "al@old.test"})


class CheckTests(MigrationCase):
    def setUp(self):
        super().setUp()
        self.start("ada\nbob")
        self.ada.absent = [Skipped("INBOX, UID 3", "it is missing")]

    def checks(self):
        return [each.check for each in self.status().people]

    def named(self):
        return [
            (x.user, x.position, x.verdict)
            for x in self.do(self.migrations.absent(self.migration_id))
        ]

    def news(self, user):
        found = self.do(self.cloud.notifications.news(user)).notifications
        return [each.text for each in found]

    def test_a_check_names_what_is_missing_and_copies_nothing(self):
        self.ada.comes_when_asked = True
        self.do(self.migrations.check(self.migration_id))
        self.assertEqual([each.is_complete for each in self.checks()], [False, True])
        self.assertEqual(self.checks()[0].details, ["Found here: 9.", "Missing: 1."])
        self.assertEqual(self.named(), [("ada", "INBOX, UID 3", "missing")])
        self.assertEqual((self.ada.calls, self.states()), ({"begun": 1}, ["copied"] * 2))
        self.ada.absent = []
        self.do(self.migrations.check(self.migration_id))
        self.assertEqual((self.named(), self.status().is_busy, self.news("ada")), ([], False, []))

    def test_a_check_that_fails_proves_nothing(self):
        self.ada.error = TryLater("busy")
        self.do(self.migrations.check(self.migration_id))
        check = self.checks()[0]
        self.assertEqual((check.is_complete, check.problem), (False, "busy"))

    def test_a_failed_check_is_forgotten_when_the_old_system_works_again(self):
        self.ada.error = TryLater("busy")
        self.do(self.migrations.check(self.migration_id))
        self.ada.error = None
        self.wait(SERVER.interval_s)
        self.assertIsNone(self.checks()[0])

    def test_a_check_is_out_of_date_when_what_it_has_missed_may_have_come(self):
        self.do(self.migrations.check(self.migration_id))
        self.ada.messages = 0
        self.wait(SERVER.interval_s)
        self.assertIn("Missing: 1.", self.checks()[0].details)
        self.ada.messages = 10
        self.wait(SERVER.interval_s)
        ada, bob = self.checks()
        self.assertEqual((ada.details, bob.is_complete), ([], True))
        self.assertIn("out of date", ada.headline)
        self.assertIn("The mail is copied", self.status().advice[0])

    def test_the_advice_names_who_lacks_something_before_and_after_the_end(self):
        self.ada.skipped = self.ada.absent = [Skipped("INBOX", "too large", verdict="refused")]
        self.wait(SERVER.interval_s)
        advice = " ".join(self.status().advice)
        self.assertRegex(advice, r"^Not everything has arrived for ada\. Fix")
        self.assertNotIn("The mail is copied", advice)
        self.do(self.migrations.finish(self.migration_id))
        self.assertRegex(self.status().advice[0], r"for ada\. Keep their old accounts")

    def test_finishing_brings_what_the_check_has_missed(self):
        self.ada.comes_when_asked = True
        self.do(self.migrations.finish(self.migration_id))
        self.assertEqual((self.status().stage, self.named()), ("finished", []))
        self.assertEqual(self.news("ada"), ["Everything has arrived."])

    def test_the_credentials_stay_while_another_attempt_could_bring_something(self):
        hidden = Skipped("ada", "All Mail", is_failure=False, is_warning=True, verdict="hidden")
        for absent in (self.ada.absent, [hidden]):
            self.ada.absent = absent
            self.do(self.migrations.finish(self.migration_id))
            self.assertEqual(
                (self.status().stage, self.states()), ("finishing", ["failed", "copied"])
            )
            self.assertTrue(self.has_credentials())
        self.assertIn("Keep the old account", self.news("ada")[0])
        self.ada.absent = []
        self.wait(3600)
        self.assertEqual((self.status().stage, self.has_credentials()), ("finished", False))
        self.assertEqual(self.news("ada"), ["Everything has arrived."])

    def test_what_no_attempt_can_bring_is_named_and_does_not_hold_the_move(self):
        verdicts = "refused", "expiring", "deleted"
        self.ada.absent = [Skipped(each, "why", verdict=each) for each in reversed(verdicts)]
        self.do(self.migrations.finish(self.migration_id))
        self.assertEqual(self.status().stage, "finished")
        self.assertEqual(self.named(), [("ada", each, each) for each in verdicts])

    def test_a_later_check_keeps_the_move_open_for_somebody_who_had_passed(self):
        self.do(self.migrations.finish(self.migration_id))
        self.old["bob"].absent, self.ada.absent = self.ada.absent, []
        self.do(self.migrations.check(self.migration_id))
        self.do(self.migrations.remove_people(self.migration_id, ["ada"]))
        self.assertEqual((self.status().stage, self.states()), ("finishing", ["failed"]))

    def test_a_failure_that_the_check_has_repaired_is_not_counted(self):
        self.ada.skipped, self.ada.comes_when_asked = self.ada.absent, True
        self.do(self.migrations.finish(self.migration_id))
        ada = self.status().people[0]
        self.assertEqual((ada.counts["mail"].failed, ada.left_out), (0, 0))

    def test_the_result_for_a_wrong_login_goes_with_its_correction(self):
        self.do(self.migrations.check(self.migration_id))
        self.do(self.migrations.correct(self.migration_id, people=[PersonEntry("ada", "other")]))
        self.assertEqual(self.named(), [])

    def test_people_get_only_their_own_results(self):
        self.do(self.migrations.finish(self.migration_id))

        def result(user):
            return self.feature.own(user, SYSTEM).result(self.migration_id, "ada", "", 10)

        self.assertEqual([len(self.do(result(each)).items) for each in ("ada", "bob")], [1, 0])
        self.refusal(result("cyd"), NoSuchMigration)
        self.do(self.migrations.remove_people(self.migration_id, ["ada"]))
        self.assertEqual((self.named(), self.news("ada")), ([], []))


class CredentialTests(MigrationCase):
    def test_the_password_of_a_disabled_user_is_deleted_and_no_longer_used(self):
        self.ada.is_slow = True
        self.start(f"account,password\nada,{SECRET}\nbob,other", ImapServer("old.test"))
        self.do(self.cloud.user_admin.set_enabled("boss", "ada", False))
        self.assertFalse(self.has_credentials())
        self.wait(2)
        self.assertEqual(self.states(), ["failed", "copied"])
        self.do(
            self.migrations.correct(self.migration_id, people=[PersonEntry("ada", password=SECRET)])
        )
        self.assertIn("disabled", self.status().people[0].problem)
        self.assertEqual(self.ada.calls, {"begun": 1, "cancelled": 1})

    def test_a_master_user_still_copies_for_a_disabled_user(self):
        self.do(self.cloud.user_admin.set_enabled("boss", "ada", False))
        self.start()
        self.assertEqual(self.states(), ["copied"])

    def test_nothing_shows_them(self):
        self.start(f"account,password\nada,{SECRET}")
        row, browser = CREDENTIALS_ROW.open(self.table), CellBrowser(None, self.table, self.clock)
        cells = [self.do(browser.read(row.name, each)) for each in self.do(row.keys(WHOLE_ROW))]
        held = self.listed(self.feature.secrets()[0].find())
        audit = self.do(self.cloud.audit.page()).entries
        self.assertEqual((len(cells), len(held), audit[0].action), (2, 1, "start move"))
        shown = [x.value for x in cells + held], audit, self.status(), SERVER
        self.assertNotIn(SECRET, repr(shown))

    def test_they_are_in_no_other_row_and_no_export_or_log(self):
        self.migrations, self.ada.error = self.feature.own("ada", SYSTEM), KeyError()
        with capturedLogs() as events:
            self.start(f"account,password\nada,{SECRET}")
        self.assertEqual(len(self.flushLoggedErrors(KeyError)), 1)
        rows = [name for name, cells in self.table.rows().items() if SECRET in repr(dict(cells))]
        self.assertEqual(rows, [BACKUP_ROW])
        [exported] = self.listed(self.feature.export("ada"))
        shown = repr((self.listed(exported.content), [eventAsText(each) for each in events]))
        self.assertIn("old.test", shown)
        self.assertNotIn(SECRET, shown)

    def test_an_abandoned_request_for_consent_is_deleted(self):
        async def start(environment, guard, tenant, client_id):
            return PendingConsent(tenant, client_id, "https://login.test", "ABC", SECRET, 5, 900)

        self.patch(imap_origin, "start_consent", start)
        for _ in range(2):  # The end of the first request must not delete the second.
            self.do(self.feature.own("ada", SYSTEM).consent("club", "7"))
            self.wait(3000)
            self.assertTrue(self.has_credentials())
        self.wait(600)
        self.assertFalse(self.has_credentials())

    def test_another_server_gets_no_stored_password(self):
        self.start(f"account,password\nada,{SECRET}", ImapServer("old.test"))
        self.do(self.migrations.correct(self.migration_id, ImapServer("other.test")))
        self.assertEqual(set(self.ada.passwords), {("old.test:993", "ada", SECRET)})
        self.assertIn("enter the password", self.status().people[0].problem)

    def test_they_can_be_entered_again_after_a_restore(self):
        self.start()
        self.do(CREDENTIALS_ROW.open(self.table).delete(ACCESS[self.migration_id]))
        self.wait(SERVER.interval_s)
        self.assertIn("enter them again", self.status().people[0].problem)
        self.do(self.migrations.correct(self.migration_id, SERVER))
        self.assertEqual(self.states(), ["copied"])

    def _assert_ends(self, end):
        self.ada.is_slow = True
        self.start(f"account,password\nada,{SECRET}")
        self.do(end())
        self.assertFalse(self.has_credentials())
        self.wait(2)
        self.assertEqual(self.ada.calls, {"begun": 1, "cancelled": 1})

    def test_cancelling_ends_them(self):
        self._assert_ends(lambda: self.migrations.cancel(self.migration_id))

    def test_they_end_with_the_role_of_the_maker(self):
        self.do(self.cloud.accounts.create_without_password("successor"))
        self.do(self.cloud.accounts.set_administrator("successor", True))
        self._assert_ends(lambda: self.cloud.user_admin.set_administrator("test", "boss", False))

    def test_own_ones_end_with_a_revocation(self):
        self.migrations = self.feature.own("ada", SYSTEM)
        self._assert_ends(lambda: self.cloud.user_admin.revoke("boss", "ada"))

    def test_own_ones_end_when_the_account_is_disabled(self):
        self.migrations = self.feature.own("ada", SYSTEM)
        self._assert_ends(lambda: self.cloud.user_admin.set_enabled("boss", "ada", False))

    def test_a_deleted_account_leaves_nothing(self):
        self.ada.skipped = [Skipped("a", "b")]
        self.start(f"account,password\nada,{SECRET}", DavServer("old.test"))
        self.do(self.feature.delete("ada"))
        self.assertFalse(self.has_credentials())
        self.assertFalse(self.do(PROGRESS_ROWS.open(self.table, self.migration_id).has_any()))

    def test_a_forgotten_move_ends_and_its_report_later(self):
        self.create()
        self.wait(LIFETIME_S)
        self.assertEqual((self.status().stage, self.has_credentials()), ("cancelled", False))
        self.wait(REPORT_KEPT_S)
        self.assertEqual(self.do(self.migrations.all()), [])


class OwnMoveTests(MigrationCase):
    def setUp(self):
        super().setUp()
        self.migrations = self.feature.own("ada", SYSTEM)

    def test_it_is_only_for_its_user(self):
        self.start()
        self.assertEqual(self.states(), ["copied"])
        self.refusal(self.migrations.correct(self.migration_id, people=[PersonEntry("bob")]))
        self.refusal(self.migrations.switch(self.migration_id, None), NotAllowed)
        self.refusal(self.feature.administered("ada").all(), NotAllowed)
        for other in (self.feature.own("bob", SYSTEM), self.feature.administered("boss")):
            self.refusal(other.status(self.migration_id), NoSuchMigration)

    def test_moves_and_attempts_are_limited(self):
        for _ in range(MAX_OWN_MIGRATIONS):
            self.create()
        self.assertIn(
            "migrations can run at once",
            self.refusal(self.migrations.create(SERVER, [PersonEntry("ada")])),
        )
        for _ in range(ATTEMPTS.events - MAX_OWN_MIGRATIONS - 1):
            self.do(self.migrations.correct(self.migration_id, SERVER))
        self.refusal(self.migrations.correct(self.migration_id, SERVER), TooManyAttempts)


class InputTests(SynchronousTestCase):
    def test_lists(self):
        for text, expected in {
            "ada\r\n\r\n Bob B <bob@x.test>\n": [("ada", "", ""), ("Bob B <bob@x.test>", "", "")],
            "a@x.test; b@x.test": [("a@x.test", "", ""), ("b@x.test", "", "")],
            "EmailAddress,UserName,Password\na@x.test,corp\\a, '=$! ": [
                ("a@x.test", "corp\\a", " '=$! ")
            ],
            "Staff\naccount, login, password\nada, a, null\nbob": [
                ("ada", "a", "null"),
                ("bob", "", ""),
            ],
            "Konto;Login;Passwort\nada;bob;x": [("ada", "bob", "x")],
            "E-Mail;Benutzername;Kennwort\na@x.test;bob;x": [("a@x.test", "bob", "x")],
            "Email,IMAP user,IMAP password\na@x.test,web12,x": [("a@x.test", "web12", "x")],
            "E-Mail;IMAP-Benutzername;IMAP-Passwort\na@x.test;web12;x": [
                ("a@x.test", "web12", "x")
            ],
            "EmailAddress,UserName,IMAP login\na@x.test,Ada,web12": [("a@x.test", "web12", "")],
            "account,login,password,IMAP user,IMAP password\nada,a,b,c,d": [("ada", "a", "b")],
            "Email,Password,IMAP user,IMAP Kennwort\na@x.test,b,c,d": [("a@x.test", "c", "d")],
            'Password;User\n"a;""b";ada': [("ada", "", 'a;"b')],
            "Email Address [Required],Password [Required]\na@x.test,****": [("a@x.test", "", "")],
        }.items():
            self.assertEqual(list(map(msgspec.structs.astuple, read_people(text))), expected)

    def test_unclear_lists_are_refused_without_showing_a_password(self):
        for text in ("ada,hunter2", "ada hunter2", "ada:hunter2", "user,password\nada,hunter2,x"):
            self.assertNotIn("hunter2", str(self.assertRaises(BadMigration, read_people, text)))

    def test_old_and_new_names_are_not_confused(self):
        for headings in (
            "Tili;Login",
            "E-Mail;Alte Adresse",
            "Email;New address",
            "email;old_email",
        ):
            error = self.assertRaises(
                BadMigration, read_people, f"{headings}\nada@x.test;bob@x.test"
            )
            self.assertIn("is unknown", str(error))

    def test_a_login_under_an_unknown_heading_is_not_ignored(self):
        self.assertRaises(BadMigration, read_people, "account,old name\nada,lovelace")

    def test_addresses_of_servers(self):
        for typed, place in {
            " imaps://Old.test/": "old.test:993",
            "old.test:143": "old.test:143",
            "::1": "[::1]:993",
        }.items():
            self.assertEqual(normalized(ImapServer(typed)).place, place)
        for system in (ImapServer(""), ImapServer("a:0"), DavServer("https://a:b@old.test")):
            self.assertRaises(BadMigration, normalized, system)
