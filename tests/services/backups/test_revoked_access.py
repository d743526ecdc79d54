"""A restore keeps revoked access closed, and carries over nothing that gives access."""

import re
from pathlib import Path

from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import ConfigurationError
from penncloud.rpc.registration import COMPATIBILITY_FLOOR, DATA_VERSION
from penncloud.services.backups.plan.feature import BackupPlanFeature
from penncloud.services.base.consequences import Action
from penncloud.services.base.migrations import MIGRATIONS_ROW, VERSION, DataVersion
from penncloud.services.cloud import DECLARATIONS
from penncloud.services.identity.accounts import find_account
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.rows import GROUP_ROW, GROUPS
from penncloud.services.mail.settings.mail_settings import (
    AutoForward,
    MailSettings,
    change_settings,
    read_settings,
)
from tests.rights.servers import Servers, Snapshot
from tests.rights.ways import Login, begin
from tests.rights.world import PASSWORD, _browse
from tests.services.backups.restoring import back_up, restore

NEW_PASSWORD = "another-horse-8"


class Crash(Exception):
    pass


class RevocationTests(SynchronousTestCase):
    def setUp(self):
        self.servers = Servers(Snapshot({}))
        self.cloud, self.wait = self.servers.cloud, self.servers.wait
        self.accounts = self.cloud.accounts
        for name in ("admin", "ada"):
            self.wait(self.accounts.create(name, PASSWORD, reserved_names=True))

    def back_up(self):
        self.repository = back_up(self.cloud, self.wait, Path(self.mktemp()))
        self.addCleanup(self.repository.close)
        self.servers.clock.advance(60)

    def restore(self, **options):
        found = restore(self.cloud, self.wait, self.repository, **options)
        return {(each.kind, each.subject) for each in found}

    def can_log_in(self, name, password=PASSWORD):
        servers, login = Servers(self.servers.snapshot()), Login(name)
        _browse(servers, login, "GET /login")
        answer = begin(servers, login, f"POST /login name={name}&password={password}").finish()
        return "session" in answer.head.lower() and answer.is_ok

    def change_password(self, name):
        self.wait(self.accounts.set_password(name, NEW_PASSWORD))

    def test_mail_of_a_user_who_stays_disabled_does_not_start_to_bounce(self):
        self.back_up()
        for choice, target, expected in (
            ("keep", "", "keep"),
            ("forward", "admin", "keep"),
            ("refuse", "", "refuse"),
        ):
            action = Action("disable", "ada", mail=choice, forward_to=target)
            self.wait(self.cloud.mail.disabled_users.disable("admin", action))
            self.assertEqual(("forwarding", "ada") in self.restore(), bool(target))
            self.assertEqual(self.wait(find_account(self.cloud.table, "ada")).mail, expected)

    def managers_after_return(self):
        """Let the directory add ada to lab again, and return the managers."""
        self.wait(self.cloud.groups.add("lab", "ada", is_delegated=True))
        return self.wait(self.cloud.groups.restore_managers("lab", ["ada"])).managers

    def create_managed_group(self):
        self.wait(self.cloud.groups.create("lab", members=["ada"]))
        row = GROUP_ROW.open(self.cloud.table)
        self.wait(row.update(GROUPS["lab"], lambda old: replace(old, managers=("ada",))))

    def test_absent_manager_who_was_removed_since_does_not_get_the_role_back(self):
        self.create_managed_group()
        self.wait(self.cloud.groups.remove("lab", "ada", is_delegated=True))
        self.back_up()
        self.assertEqual(self.managers_after_return(), ("ada",))
        self.wait(self.cloud.groups.remove("lab", "ada"))
        self.assertEqual(self.restore(), {("membership", "lab")})
        self.assertEqual(self.managers_after_return(), ())

    def test_manager_whom_the_directory_has_removed_since_can_get_the_role_back(self):
        self.create_managed_group()
        self.back_up()
        self.wait(self.cloud.groups.remove("lab", "ada", is_delegated=True))
        self.restore()
        self.assertEqual(self.managers_after_return(), ("ada",))

    def test_neither_password_works_after_a_change(self):
        self.back_up()
        self.change_password("ada")
        self.assertEqual(self.restore(), {("password", "ada")})
        self.assertFalse(self.can_log_in("ada"))
        self.assertFalse(self.can_log_in("ada", NEW_PASSWORD))
        self.assertTrue(self.can_log_in("admin"))

    def test_the_administrator_can_choose_either_password(self):
        self.back_up()
        self.change_password("ada")
        self.restore(trusts_new_secrets=True)
        self.assertTrue(self.can_log_in("ada", NEW_PASSWORD))
        self.restore(reopened={"password:ada"})
        self.assertTrue(self.can_log_in("ada"))

    def test_a_mistyped_choice_changes_nothing(self):
        self.back_up()
        self.change_password("ada")
        self.assertRaises(ConfigurationError, self.restore, reopened={"password:eda"})
        self.assertTrue(self.can_log_in("ada", NEW_PASSWORD))

    def test_the_last_administrator_is_told_the_way_back(self):
        self.back_up()
        self.change_password("admin")
        self.assertIn(("lockout", "admin"), self.restore())
        self.change_password("admin")
        self.assertTrue(self.can_log_in("admin", NEW_PASSWORD))

    def test_a_deleted_account_returns_disabled_in_its_groups_and_a_new_one_is_gone(self):
        self.wait(self.cloud.groups.create("lab"))
        self.wait(self.cloud.groups.add("lab", "ada"))
        self.back_up()
        self.wait(self.cloud.deletions.start("ada", actor="admin", erase_now=True))
        self.wait(self.cloud.deletions.complete("ada"))
        self.wait(self.accounts.create("eve", PASSWORD))
        self.wait(self.cloud.groups.add("lab", "eve"))
        self.assertEqual(self.restore(), {("account", "ada")})
        self.assertTrue(self.wait(find_account(self.cloud.table, "ada")).disabled)
        self.assertEqual(self.wait(find_group(self.cloud.table, "lab")).members, ("ada",))
        self.assertFalse(self.can_log_in("eve"))

    def test_only_forwarding_that_both_have_stays(self):
        def forward(*addresses):
            settings = MailSettings(forwarding=AutoForward(addresses))
            self.wait(change_settings(self.cloud.mail.mailbox("ada"), lambda _: settings))

        forward("old@evil.test", "ada@home.test")
        self.back_up()
        forward("new@evil.test", "ada@home.test")
        self.restore()
        mailbox = Servers(self.servers.snapshot()).cloud.mail.mailbox("ada")
        self.assertEqual(self.wait(read_settings(mailbox)).forwarding_targets, {"ada@home.test"})

    def test_an_interrupted_restore_opens_nothing_and_loses_no_revocation(self):
        def crash_at(stage):
            def progress(text, _):
                if text == stage:
                    raise Crash

            return progress

        self.back_up()
        self.change_password("ada")
        self.wait(self.cloud.audit.record("admin", "later", ""))
        plan = self.cloud.feature(BackupPlanFeature)
        for stage in ("Restoring", "Comparing"):
            self.assertRaises(Crash, self.restore, progress=crash_at(stage))
            self.assertFalse(self.can_log_in("ada"))
            self.assertIn("unfinished", [each.key for each in self.wait(plan.findings())])
            self.servers.table.rows().pop(b"audit")
        self.assertEqual(self.restore(), {("password", "ada"), ("interruption", "")})
        self.assertTrue(self.can_log_in("admin"))
        actions = [each.action for each in self.wait(self.cloud.audit.page()).entries]
        self.assertLessEqual({"later", "restore backup", "restore: password"}, set(actions))
        self.assertEqual(list(self.servers.table.rows()[b"backup/cluster"]), [b"restored"])

    def test_a_finalized_upgrade_stays_final_after_an_interrupted_restore(self):
        def crash(*_):
            raise Crash

        row = MIGRATIONS_ROW.open(self.cloud.table)
        self.wait(row.put(VERSION, DataVersion(begun=COMPATIBILITY_FLOOR)))
        self.back_up()
        self.wait(row.put(VERSION, DataVersion(begun=DATA_VERSION)))
        self.assertRaises(Crash, self.restore, progress=crash)
        self.restore()
        self.assertEqual(self.wait(row.get(VERSION)).begun, DATA_VERSION)

    def test_the_journal_is_void_after_a_restore_by_the_previous_release(self):
        def crash(*_):
            raise Crash

        self.back_up()
        self.assertRaises(Crash, self.restore, progress=crash)
        row = self.servers.table.rows()[b"backup/cluster"]
        left = dict(row)
        self.servers.clock.advance(60)
        self.restore()
        row = self.servers.table.rows()[b"backup/cluster"]
        row.update(left | {b"restored": row[b"restored"]})  # It knows only this cell.
        self.change_password("ada")
        findings = self.wait(self.cloud.feature(BackupPlanFeature).findings())
        self.assertEqual(self.restore(), {("password", "ada")})
        self.assertFalse(self.can_log_in("ada"))
        self.assertNotIn("unfinished", [each.key for each in findings])

    def test_another_cloud_closes_all_accounts_until_they_are_reopened(self):
        self.back_up()
        self.servers.table.rows().clear()
        self.wait(self.accounts.create("admin", NEW_PASSWORD, reserved_names=True))
        self.assertLess({("access", ""), ("account", "ada")}, self.restore())
        self.assertFalse(self.can_log_in("ada"))
        self.restore(reopened={"all:ada"})
        self.assertTrue(self.can_log_in("ada"))


class CompletenessTests(SynchronousTestCase):
    def test_each_column_has_a_rule_or_is_known_to_need_none(self):
        """For a new column, declare an `AccessRule`. If it gives no access, add it to the file."""
        ruled = {(x.rows, x.pattern) for feature in DECLARATIONS for x in feature.access_rules}
        without_rule = {
            f"{rows.pattern} {column.pattern}".replace("\0", "\\0")
            for feature in DECLARATIONS
            for rows in feature.rows
            for column in rows.declarations()
            if (rows, column.pattern) not in ruled and rows not in feature.kept_in_restore
        }
        text = Path(__file__).with_name("columns_without_access.txt").read_text()
        known = set()
        for rows, columns in re.findall(r"(?m)^([^#\s]\S*): (.*(?:\n  .*)*)", text):
            known |= {f"{rows} {each.strip()}" for each in columns.split(",")}
        self.assertEqual(sorted(without_rule - known), [])
