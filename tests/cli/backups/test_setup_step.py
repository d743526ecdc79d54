"""The step of `penncloud setup` that turns on backups."""

import contextlib
import io
import sys

from penncloud.cli.running import _setup_backups
from penncloud.services.backups.plan.state import Made
from tests.cli.backups.case import LocalCloudCase


class Terminal(io.StringIO):
    def isatty(self):
        return True


class SetupStepTests(LocalCloudCase):
    def penncloud(self, *words):
        """Run a command, and stand for the agent that makes the first backup."""
        self.assertEqual(self.connector.call(*words), 0)
        plans = self.world.cloud.backup_plans
        stored, _ = self.successResultOf(plans.read())
        self.successResultOf(plans.record_backup(Made("first", 0, self.target, 1, 1), stored))

    def set_up(self, *options, typed=None):
        stream = io.StringIO if typed is None else Terminal
        self.patch(sys, "stdin", stream())
        self.patch(_setup_backups, "optional_input", lambda _: typed)
        arguments = self.connector.parse("setup", "a.test", f"--data={self.layout.root}", *options)
        with contextlib.redirect_stdout(stream()) as output, contextlib.redirect_stderr(output):
            _setup_backups.ask_for_target(arguments)
            step = _setup_backups.set_up_backups(self.world.cloud, arguments, self.penncloud)
            is_complete = self.successResultOf(step)
        self.output = output.getvalue()
        return is_complete

    def test_a_script_must_choose(self):
        self.assertFalse(self.set_up())
        self.assertIn("--no-backup", self.output)
        self.assertTrue(self.set_up("--no-backup"))
        path = self.mktemp()
        self.assertTrue(self.set_up(f"--backup={self.target}", f"--backup-key-file={path}"))
        self.assertIn(f"A new recovery key is in {path}", self.output)
        self.assertTrue(self.set_up())

    def test_a_terminal_is_asked_and_shows_the_key(self):
        self.assertFalse(self.set_up(typed=""))
        self.assertTrue(self.set_up(typed="None"))
        self.assertTrue(self.set_up(typed=self.target))
        self.assertIn(self.plan("show-key")[0].strip(), self.output)
