"""Commands, options and metrics of earlier releases."""

import contextlib
import io
import os
from pathlib import Path

from penncloud.cli import _main, legacy
from penncloud.cli.diagnosis import status
from penncloud.store.client.directory import ClusterView, TabletInfo
from tests.certificates import TestAuthority
from tests.compatibility.warning_case import WarningCase
from tests.harness.memory_connector import ending_with

PHASE = "servers"


class OptionTests(WarningCase):
    def parse(self, line):
        return _main.parser(line.split()[0]).parse_args(line.split())

    def test_within_sets_the_timeout_unless_that_is_given(self):
        for command, new in (
            ("up", "timeout"),
            ("node add", "wait-timeout"),
            ("node drain a", "wait-timeout"),
        ):
            for options, expected in (
                ("--within 5", 5),
                (f"--within 5 --{new} 7", 7),
                (f"--{new} 120 --within 5", 120),
            ):
                parsed = self.parse(f"{command} {options}")
                self.assertEqual(getattr(parsed, new.replace("-", "_")), expected)
        self.assertEqual(self.parse("node add --within 5").timeout, 15)

    def test_abbreviations_keep_their_meaning_beside_later_options(self):
        for line, expected in {
            "setup a.test --d x --a ada": {"data": "x", "admin": "ada"},
            "setup a.test --ad=ada": {"admin": "ada"},
            "restore --d x b --n one --s": {"data": "x", "name": "one", "stop_frontends": True},
            "node add --w 5": {"wait_timeout": 5},
            "node drain a --w 5": {"wait_timeout": 5},
            "node remove a --a --s x": {"accept_data_loss": True, "secret_file": "x"},
            "import imap ada --host a --l b --con c": {"login": "b", "config": "c"},
            "install --config c --d": {"dry_run": True},
        }.items():
            parsed = vars(self.parse(line))
            self.assertEqual({key: parsed[key] for key in expected}, expected)

    def test_a_secret_file_needs_tls(self):
        command = ["status", "--coordinators=127.0.0.1:1", "--secret-file=secret"]
        self.assertEqual(_main.run(command), 2)
        self.assertWarned("--secret-file without --tls-dir")

    def test_a_secret_file_is_ignored_with_a_warning(self):
        authority = TestAuthority(self.mktemp())
        authority.issue("admin", "admin")
        command = [
            "status",
            "--coordinators=127.0.0.1:1",
            "--secret-file=secret",
            f"--tls-dir={authority.out}",
        ]
        self.assertEqual(_main.run(command, ending_with(0)), 0)
        self.assertWarned("--secret-file is ignored")

    def test_help_does_not_show_old_names(self):
        with contextlib.redirect_stdout(io.StringIO()) as output:
            for command in ([], ["up"], ["node", "add"]):
                _main.run([*command, "--help"])
        self.assertNotRegex(output.getvalue(), "simulate|torture|--within|--secret-file")

    def test_status_has_the_epoch_under_its_old_name(self):
        view = ClusterView([], [], [TabletInfo(0, 0, 2**32, 7, "a", ["a"], {}, "ok")])
        (tablet,) = status.as_document(view)["tablets"]
        self.assertEqual((tablet["cfg"], tablet["epoch"]), (7, 7))


class ScriptTests(WarningCase):
    def command_of(self, line):
        """Return the command line that a command runs in this checkout."""
        commands = []
        self.patch(os, "execv", lambda path, command: commands.append(command))
        _main.run(line.split())
        ((script, *arguments),) = commands
        self.assertEqual(Path(script).name, line.split()[0])
        self.assertTrue(os.access(script, os.X_OK))
        return arguments

    def test_simulate_runs_the_script(self):
        arguments = self.command_of("simulate --seeds 3 --from 5 --trace --scenario calm")
        self.assertEqual(arguments, ["--trace", "--seeds=3", "--from=5", "--scenario=no-faults"])

    def test_torture_runs_the_script_with_its_names_and_absolute_paths(self):
        self.assertEqual(
            self.command_of("torture --members 2 --data d"),
            [f"--data={Path.cwd()}/d", f"--report={Path.cwd()}/torture.svg", "--clients=2"],
        )

    def test_an_installation_names_the_script(self):
        self.patch(legacy, "_CHECKOUT", Path(self.mktemp()))
        for name in ("simulate", "torture"):
            self.assertEqual(_main.run([name, "--minutes=1"]), 2)
            self.assertWarned(f"run scripts/{name} in a checkout")
