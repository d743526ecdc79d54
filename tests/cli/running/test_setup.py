from __future__ import annotations

import builtins
import contextlib
import errno
import getpass
import io
import os
import re
import socket
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any
from unittest.mock import MagicMock

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli import _main
from penncloud.deploy.data_directory.configuration import parse_setting, write_configuration
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.topology import Options, plan_topology
from tests.harness.memory_connector import ending_with
from tests.processes.ports import all_free


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


class SetupTests(SynchronousTestCase):
    """`penncloud setup` without the commands that it runs. By default, the first one fails."""

    def setUp(self) -> None:
        self.layout = Layout.at(self.mktemp())
        self.commands: list[list[str]] = []
        self.input = ""
        self.exit_code = 1
        self.patch(subprocess, "run", self.run_command)
        self.patch(socket, "socket", MagicMock())  # All ports are free.
        self.patch(os, "geteuid", lambda: 1000)

    def become_root_with_systemd(self) -> None:
        is_dir = Path.is_dir
        self.patch(os, "geteuid", lambda: 0)
        self.patch(Path, "is_dir", lambda path: str(path) == "/run/systemd/system" or is_dir(path))

    def run_command(self, command: list[str], **options: Any) -> subprocess.CompletedProcess[str]:
        self.commands.append(command)
        self.input = options["input"]
        return subprocess.CompletedProcess(command, self.exit_code)

    def setup_cloud(self, *arguments: str, stdin: io.StringIO | None = None) -> str:
        """Return the output with the errors. By default, stdin has a password."""
        self.patch(sys, "stdin", stdin or io.StringIO("correct horse\n"))
        output = io.StringIO()
        with contextlib.redirect_stderr(output), contextlib.redirect_stdout(output):
            self.assertNotEqual(
                _main.run(["setup", *arguments, "--data", str(self.layout.root)], ending_with(1)), 0
            )
        return output.getvalue()

    def test_domain_of_an_existing_cloud(self) -> None:
        """Another domain is refused. The error has the command that adds it."""
        self.layout.create()
        topology = plan_topology(Options(domain="club.example"), None, all_free)
        write_configuration(self.layout, topology, [])
        output = self.setup_cloud("other.example")
        self.assertEqual(self.commands, [])
        self.assertIn("has the domain club.example", output)
        self.assertIn("--set cluster.other_domains=other.example", output)
        self.assertIn("other_domains=other.example", self.setup_cloud("Other.Example."))

    def test_a_proxy_keeps_the_ports_of_the_web(self) -> None:
        def bind(address: tuple[str, int]) -> None:
            if address[1] in (80, 443):
                raise OSError(errno.EADDRINUSE, "in use")

        arguments = "club.example", "--set=http.lb_url=club.example"
        self.setup_cloud(*arguments)
        self.assertIn("--base-port=443", self.commands.pop())
        socket.socket().bind = socket.socket().__enter__().bind = bind
        self.assertIn("add --set http.lb_url=", self.setup_cloud("club.example"))
        self.setup_cloud(*arguments)
        [up] = self.commands
        self.assertLess({"--base-port=8443", "--set=lb.plain_port=8080", arguments[1]}, set(up))

    def test_a_script_gets_no_backups_whose_key_is_only_in_its_log(self) -> None:
        self.assertIn(
            "needs --backup-key-file", self.setup_cloud("club.example", "--backup=/mnt/b")
        )
        self.assertEqual(self.commands, [])

    def test_invalid_names(self) -> None:
        """Nothing is written if the domain or the name of the machine is not a full name in DNS."""
        for arguments in (
            ("bad_domain!",),
            ("https://club.example/",),
            ("me@club.example",),
            ("club",),
            ("192.0.2.1",),
            ("club.example", "--hostname=cloud"),
        ):
            output = self.setup_cloud(*arguments)
            self.assertIn("is not a full name in DNS such as", output, arguments)
        self.assertEqual(self.commands, [])
        self.assertFalse(Path(self.layout.root).exists())

    def test_retry_after_a_failed_start(self) -> None:
        """The administrator is still created if the first attempt did not write all files."""
        self.layout.create()
        self.layout.configuration("agent-1").write_text("[agent]\n")
        self.setup_cloud("club.example", "--admin=chair")
        [up] = self.commands
        self.assertIn("--admin-password-stdin", up)
        self.assertIn("--set=http.admin_name=chair", up)
        self.assertEqual(self.input, "correct horse\n")

    def test_sign_up_needs_an_invitation(self) -> None:
        """Strangers cannot create accounts, unless the administrator allows it."""
        self.setup_cloud("club.example")
        self.setup_cloud("club.example", "--set=http.sign_up=open")
        self.assertEqual(
            [[each for each in up if "http.sign_up" in each] for up in self.commands],
            [["--set=http.sign_up=invitation"], ["--set=http.sign_up=open"]],
        )

    def test_machine_that_others_reach(self) -> None:
        """--advertise opens a cloud to other machines, and a later run does not close it."""
        self.setup_cloud("club.example")
        self.setup_cloud("club.example", "--advertise=192.0.2.1")
        self.layout.create()
        options = Options(domain="club.example", host="0.0.0.0", advertise="192.0.2.2")
        write_configuration(self.layout, plan_topology(options, None, all_free), [])
        self.setup_cloud("club.example")
        self.assertEqual(
            [[each for each in up if re.match("--(adv|single)", each)] for up in self.commands],
            [
                ["--single", "--advertise=127.0.0.1"],
                ["--single", "--advertise=192.0.2.1"],
                ["--advertise=192.0.2.2"],
            ],
        )

    def test_only_a_new_cloud_is_opened_for_ipv6_unasked(self) -> None:
        self.setup_cloud("club.example")
        self.assertIn("--host=::", self.commands.pop())
        self.layout.create()
        settings = [parse_setting(x) for x in ("cluster.acme_names=a.example", "http.sign_up=open")]
        for before, option, after in (
            ("0.0.0.0", "--hostname=b.example", "0.0.0.0"),
            ("0.0.0.0", "--ipv6", "::"),
            ("0.0.0.0", "--advertise=[2001:db8::1]", "::"),
            ("::", "--hostname=b.example", "::"),
            ("::", "--no-ipv6", "0.0.0.0"),
        ):
            options = Options(domain="club.example", host=before, advertise="127.0.0.1")
            write_configuration(self.layout, plan_topology(options, None, all_free), settings)
            self.setup_cloud("club.example", option)
            self.assertIn(f"--host={after}", self.commands.pop())

    def test_installation_in_a_home_directory(self) -> None:
        """Nothing is started if systemd cannot run the program, as after `pipx install`."""
        self.become_root_with_systemd()
        self.patch(sys, "executable", "/root/.local/pipx/venvs/penncloud/bin/python")
        self.assertIn("install PennCloud in /opt/penncloud", self.setup_cloud("club.example"))
        self.assertEqual(self.commands, [])

    def test_retry_after_a_failed_installation(self) -> None:
        """The next run installs the service, although the configuration is complete."""
        # The tests may be in a home directory, which a service cannot use.
        self.layout = Layout.at(self.enterContext(tempfile.TemporaryDirectory(dir="/tmp")))
        self.patch(sys, "executable", "/opt/penncloud/bin/python")
        self.layout.create()
        topology = plan_topology(Options(domain="club.example", single=True), None, all_free)
        settings = ["cluster.acme_names=cloud.club.example", "http.sign_up=invitation"]
        write_configuration(self.layout, topology, [parse_setting(each) for each in settings])
        self.become_root_with_systemd()
        self.exit_code = 0
        output = self.setup_cloud("club.example")
        self.assertIn("install", [command[3] for command in self.commands])
        self.assertIn("Started the cloud as a systemd service", output)

    def test_invalid_answers(self) -> None:
        """Only the question with the invalid answer is asked again."""
        answers = iter(["cloud", "cloud.club.example", "chair", "", "The Chair", "chair"])
        passwords = iter(["correct horse", "wrong horse", "short", "short", *["correct horse"] * 2])
        self.patch(getpass, "getpass", lambda _: next(passwords))
        self.patch(builtins, "input", lambda _: next(answers))
        output = self.setup_cloud("club.example", stdin=Terminal())
        self.assertIn("The passwords do not match", output)
        self.assertEqual(self.input, "correct horse\n")
        self.assertEqual(list(answers), [])

    def test_addresses_for_certificate_notices(self) -> None:
        """The certificate authority would refuse the order, which is long after the question."""
        self.assertIn("is not an email address", self.setup_cloud("club.example", "--email=chair"))
        self.assertEqual(self.commands, [])
        self.setup_cloud("club.example", "--email=a@mail.example, b@mail.example")
        self.assertIn("--set=cluster.acme_email=a@mail.example, b@mail.example", self.commands[0])

    def test_invalid_options_for_dns_and_machines_start_nothing(self) -> None:
        key = Path(self.mktemp())
        key.write_text("token")
        gandi = f"--dns=gandi --dns-key-file={key}"
        for options, error in {
            "--dns=gandi": "--dns-key-file is missing",
            f"--dns-key-file={key}": "name the provider",
            "--dns=gandi --dns-key-file=-": "must be in a file",
            f"{gandi}.missing": ".missing",
            f"--dns=rfc2136 --dns-key-file={key}": "the server is missing",
            f"{gandi} --dns-address=router": "not an IP address",
            "--invite=2": "needs --advertise",
            "--invite=-1 --advertise=192.0.2.1": "must be from 0",
        }.items():
            self.assertIn(error, self.setup_cloud("club.example", *options.split()))
        self.assertEqual(self.commands, [])

    def test_provider_is_asked_for_until_the_answers_are_valid(self) -> None:
        key = Path(self.mktemp())
        key.write_text("token")
        answers = iter(["", "", "", "bind", "PowerDNS", "", "http://127.0.0.1", "none", str(key)])
        self.patch(getpass, "getpass", lambda _: "correct horse")
        self.patch(builtins, "input", lambda _: next(answers))

        def up(command: list[str], **_: Any) -> subprocess.CompletedProcess[str]:
            self.layout.create()
            write_configuration(self.layout, plan_topology(Options(), None, all_free), [])
            return subprocess.CompletedProcess(command, 0)

        self.patch(subprocess, "run", up)
        terminal = Terminal()
        terminal.fileno = self.enterContext(Path(os.devnull).open()).fileno  # always readable
        self.assertIn("Type one of these", self.setup_cloud("club.example", stdin=terminal))
        self.assertEqual(list(answers), [])
