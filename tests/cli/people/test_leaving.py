"""The commands that export and delete accounts."""

from __future__ import annotations

import contextlib
import io
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

from twisted.internet.task import deferLater
from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._main import run
from penncloud.services import cloud
from penncloud.services.base.declarations import convert_old_data
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.identity.accounts import find_account
from penncloud.services.mail.dependents import Dependents
from tests.harness.memory_connector import MemoryConnector
from tests.services.leaving_world import LeavingWorld, Notes


class Terminal(io.StringIO):
    def isatty(self):
        return True


class LeavingCommandTests(SynchronousTestCase):
    def setUp(self):
        self.world = world = LeavingWorld()
        world.run(convert_old_data(world.cloud.features))  # as its first server does
        world.run(world.fill())
        self.connector = MemoryConnector(world.cloud, finish=world.run)
        self.servers = self.connector.directory
        self.patch(sys, "stdin", io.StringIO("leavy\n"))
        self.directory = Path(self.mktemp())
        self.directory.mkdir()

    def command(self, code, *words):
        """Run a command that has to end with this exit code, and return all that it prints."""
        output = io.StringIO()
        with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
            actual = run([*map(str, words), "--coordinators=127.0.0.1:1"], self.connector)
        self.assertEqual(actual, code, output.getvalue())
        return output.getvalue()

    def test_files_go_to_a_team_folder_and_its_links_are_revoked(self):
        self.command(0, "group", "create", "lab")
        refused = self.command(1, "user", "delete", "leavy", "--yes", "--transfer-to", "lab")
        self.assertIn("penncloud group set lab --folder", refused)
        self.command(0, "group", "set", "lab", "--folder")
        told = self.command(0, "user", "delete", "leavy", "--yes", "--transfer-to", "Lab")
        self.assertIn("All members of lab can then read the files of leavy", told)
        self.assertIn("only in its export", told)
        self.assertIn(
            "Exported lab", self.command(0, "user", "export", "lab", self.directory / "a.zip")
        )

        address, owner, *_, path = (
            self.command(0, "link", "list", "--owner", "lab").split("\n")[1].split()
        )
        self.assertEqual((owner, path[:11]), ("lab", "/lab/leavy/"))
        self.assertIn(
            path, self.command(0, "link", "revoke", f"https://cloud.example{address}?x=1")
        )
        self.assertNotIn(address[3:], self.command(0, "link", "list", "--json"))
        self.assertIn("does not exist", self.command(1, "link", "revoke", address))
        self.assertIn("no user or group", self.command(1, "link", "list", "--owner", "nobody"))
        self.command(0, "group", "set", "lab", "--no-folder")
        self.assertIn("lose everything it stores", self.command(2, "group", "delete", "lab"))

    def test_a_dry_run_prints_the_consequences_and_writes_no_cell(self):
        version = self.world.table.version
        for line, told in (
            ("user delete leavy", "- Mail to solo@penncloud is rejected."),
            ("user delete leavy --transfer-to heir", "~ Mail to solo@penncloud goes to heir."),
            ("user disable leavy", "- The share of “Größe” with other is suspended."),
            ("user disable leavy --forward-to Heir", "~ Mail to leavy@penncloud goes to heir."),
            ("group delete team", "- Mail to team@penncloud is rejected."),
            ("group remove team leavy", "- leavy leaves the group team."),
        ):
            self.assertIn(told, self.command(0, *line.split(), "--dry-run"))
        self.assertIn("last administrator", self.command(1, "user", "delete", "admin", "--dry-run"))
        self.assertEqual(self.world.table.version, version)

    def test_the_mail_of_a_disabled_user_goes_where_it_is_chosen(self):
        for option, receivers in (
            ("--mail=keep", ["leavy"]),
            ("--forward-to=heir", ["heir"]),
            ("--mail=refuse", []),
        ):
            self.command(0, "user", "disable", "leavy", option)
            self.assertEqual(self.world.run(self.world.receivers("solo")), receivers)

    def test_a_real_action_prints_its_consequences_to_stderr(self):
        output, errors = io.StringIO(), io.StringIO()
        with contextlib.redirect_stdout(output), contextlib.redirect_stderr(errors):
            run(
                ["user", "disable", "leavy", "--mail=refuse", "--coordinators=127.0.0.1:1"],
                self.connector,
            )
        self.assertEqual(output.getvalue(), "")
        self.assertIn("Mail to solo@penncloud is rejected.", errors.getvalue())

    def test_a_failing_preview_does_not_stop_the_action(self):
        async def of_damaged_cell(feature, action):
            raise ValueError("a damaged cell")
            yield

        self.patch(FormsFeature, "consequences", of_damaged_cell)
        delete = "user delete leavy --yes --erase-now"
        for line in ("group remove team leavy", "user disable leavy", delete):
            self.assertIn("cannot be listed: a damaged cell", self.command(0, *line.split()))
        self.assertFalse(self.exists("leavy"))

    def test_only_a_dry_run_waits_for_a_slow_preview(self):
        async def of_slow_tablet(feature, action):
            await deferLater(self.world.clock, 20)
            return
            yield

        self.patch(FormsFeature, "consequences", of_slow_tablet)
        self.assertNotIn(
            "cannot be listed", self.command(0, "user", "disable", "leavy", "--dry-run")
        )
        began = self.world.clock.seconds()
        self.assertIn("no answer within 5 seconds", self.command(0, "user", "disable", "leavy"))
        self.assertLess(self.world.clock.seconds() - began, 20)
        self.assertTrue(self.world.run(find_account(self.world.cloud.table, "leavy")).disabled)

    def test_slow_and_failing_parts_of_a_preview_do_not_hide_the_others(self):
        async def of_many_accounts(*_):
            await deferLater(self.world.clock, 20)
            return []

        async def of_damaged_cell(*_):
            raise ValueError("a damaged cell")

        for part, line in (
            (of_damaged_cell, "user disable leavy --mail=refuse"),
            (of_many_accounts, "user delete leavy --yes"),
        ):
            self.world.run(self.world.cloud.user_admin.set_enabled("admin", "leavy", True))
            preview = self.command(0, *line.split(), "--dry-run").splitlines()[:-1]
            self.assertIn("- Mail to solo@penncloud is rejected.", map(str.strip, preview))
            patch = self.patch(Dependents, "consequences", part)
            output = self.command(0, *line.split())
            patch.restore()
            self.assertIn("cannot be listed", output)
            for each in preview:
                self.assertIn(each.strip(), output)

    def test_the_last_administrator_is_disabled_with_a_warning(self):
        advice = "penncloud user admin NAME"
        self.assertNotIn(advice, self.command(0, "user", "disable", "leavy"))
        self.assertIn(advice, self.command(0, "user", "disable", "admin"))
        self.assertTrue(self.world.run(find_account(self.world.cloud.table, "admin")).disabled)

    def exists(self, name):
        return self.world.run(self.world.cloud.accounts.exists(name))

    def test_export_is_a_private_zip_file(self):
        path = self.directory / "leavy.zip"
        path.write_text("an earlier export")
        self.command(0, "user", "export", "Leavy", path)
        self.assertEqual(list(self.directory.iterdir()), [path])
        self.assertEqual(path.stat().st_mode & 0o777, 0o600)
        with zipfile.ZipFile(path) as archive:
            self.assertIsNone(archive.testzip())
            self.assertIn("identity/account.json", archive.namelist())
        if shutil.which("unzip") is None:
            self.skipTest("unzip is not installed")
        subprocess.run(["unzip", "-tq", path], check=True, capture_output=True)

    def test_failed_export_keeps_the_earlier_file(self):
        path = self.directory / "leavy.zip"
        path.write_text("an earlier export")
        self.assertIn("no account nobody", self.command(1, "user", "export", "nobody", path))
        self.assertEqual(list(self.directory.iterdir()), [path])
        self.assertEqual(path.read_text(), "an earlier export")

    def test_incomplete_export_says_so_and_replaces_no_file(self):
        path = self.directory / "leavy.zip"
        for row in self.world.rows(b"blob/"):
            self.world.run(self.world.table.delete(row, b"data"))
        output = self.command(1, "user", "export", "leavy", path)
        self.assertIn("files/home/Größe/large.bin: missing", output)
        self.assertIn("MISSING.txt", output)
        self.assertTrue(zipfile.is_zipfile(path))
        path.write_text("an earlier export")
        self.assertIn("leavy.incomplete.zip", self.command(1, "user", "export", "leavy", path))
        self.assertEqual(path.read_text(), "an earlier export")
        self.assertTrue(zipfile.is_zipfile(self.directory / "leavy.incomplete.zip"))

    def test_export_to_a_bad_place_names_it(self):
        for path in (self.directory, self.directory / "missing" / "a.zip"):
            self.assertIn(f"cannot write {path}", self.command(1, "user", "export", "leavy", path))

    def test_deleting_needs_yes_or_the_name_on_a_terminal(self):
        self.assertIn("--yes", self.command(2, "user", "delete", "leavy"))
        self.patch(sys, "stdin", Terminal("y\nleavy\n"))
        self.assertIn("nothing was deleted", self.command(1, "user", "delete", "leavy"))
        self.assertTrue(self.exists("leavy"))
        self.assertIn("leavy --cancel", self.command(0, "user", "delete", "leavy"))
        self.patch(sys, "stdin", Terminal("y\nleavy\n"))
        self.assertRegex(self.command(1, "user", "erase", "leavy"), "Will be deleted: files.*mail")
        self.assertTrue(self.exists("leavy"))
        self.command(0, "user", "erase", "leavy")
        self.assertFalse(self.exists("leavy"))

    def test_what_the_heir_gets_is_told_before_and_afterwards(self):
        class NotesFeature(Notes):
            def __init__(self, common):
                super().__init__(common.table)

        self.patch(cloud, "FEATURES", (*cloud.FEATURES, NotesFeature))
        self.patch(sys, "stdin", Terminal("leavy\n"))
        output = self.command(0, "user", "delete", "leavy", "--transfer-to=heir")
        for text in output.split("Type leavy"):
            self.assertRegex(
                text,
                r"to heir: files.*; mail; [^\n]*addresses; calendars; booking pages; contacts; forms\.\n",
            )
            self.assertRegex(text, r"[Dd]eleted: .*trash of files.*; notes\.\n")

    def test_warning_about_a_group_that_loses_its_only_member(self):
        self.command(0, "group", "create", "lab")
        self.command(0, "group", "add", "lab", "leavy")
        self.patch(sys, "stdin", Terminal("no\n"))
        output = self.command(1, "user", "delete", "leavy")
        self.assertRegex(output, r"(?s)lab is left without an active member\..*Type leavy")

    def test_empty_heir_does_not_mean_no_heir(self):
        self.command(2, "user", "delete", "leavy", "--yes", "--transfer-to", " ")
        self.assertTrue(self.exists("leavy"))

    def test_transfer_list_and_release(self):
        self.command(0, "user", "delete", "leavy", "--yes", "--transfer-to", "Heir")
        self.assertEqual(self.world.run(self.world.names("heir")), ["leavy"])
        self.assertRegex(self.command(0, "user", "deletions"), r"leavy +\S+ +heir +deleted")
        self.assertIn("user erase leavy", self.command(1, "user", "release", "leavy"))
        self.assertIn("--yes", self.command(2, "user", "erase", "leavy"))
        self.command(0, "user", "erase", "leavy", "--yes")
        self.command(0, "user", "release", "leavy")
        self.assertIn("not reserved", self.command(1, "user", "release", "leavy"))

    def test_heir_who_runs_out_of_space_meanwhile(self):
        self.world.run(self.world.cloud.deletions.start("leavy", "heir", actor="admin"))
        self.command(0, "user", "quota", "heir", "--set=1 kB")
        delete = ("user", "delete", "leavy", "--yes", "--transfer-to=heir")
        self.assertIn("Nothing was deleted", self.command(1, *delete))
        self.assertRegex(self.command(0, "user", "deletions"), "transferring to heir .*heir")
        self.command(0, "user", "quota", "heir", "--set=none")
        self.command(0, *delete)
        self.assertEqual(self.world.run(self.world.read("heir", "leavy", "note.txt")), b"a note")

    def test_cancel(self):
        self.world.run(self.world.cloud.deletions.start("leavy", "heir", actor="admin"))
        self.command(0, "user", "delete", "leavy", "--cancel")
        self.assertIn("not being deleted", self.command(1, "user", "delete", "leavy", "--cancel"))

    def test_last_administrator(self):
        self.assertIn("last administrator", self.command(1, "user", "delete", "admin", "--yes"))

    def test_only_a_group_with_members_or_data_needs_yes(self):
        self.assertIn("cannot be undone", self.command(2, "group", "delete", "team"))
        self.command(0, "group", "delete", "team", "--yes")
        self.command(0, "group", "create", "team")
        self.assertNotIn("--yes", self.command(0, "group", "delete", "team"))
        self.command(0, "group", "create", "team")
        self.world.run(self.world.upload("team", "plan.txt", b"a plan"))
        self.assertIn("--yes", self.command(2, "group", "delete", "team"))
        self.command(0, "group", "delete", "team", "--yes")
        self.assertIn("release", self.command(1, "group", "create", "team"))
