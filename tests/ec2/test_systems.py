"""Machines with different systems in one cluster: their Pythons, and their users for SSH."""

import os
import subprocess
import sys
from pathlib import Path
from unittest import mock

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import ConfigurationError
from scripts.ec2 import interpreters
from scripts.ec2.ssh import CommandFailed, Ssh
from tests.ec2.case import Ec2TestCase, write_wheel
from tests.tiers import second_tier

# Admits one user on each of two machines.
_SSH = """#!/bin/sh
for each; do login=$command command=$each; done
echo "$login" >>"$0.log"
case $login in ubuntu@new | admin@old) echo "$login" ;; *) echo "Permission denied" >&2 && exit 255 ;; esac
"""


class LocalShell:
    """A connection on which each address is a directory with all programs of a machine."""

    def run(self, address, command):
        command = command.replace("/opt/penncloud/bin", f"{address}/installed")
        return subprocess.check_output(["/bin/sh", "-c", command], env={"PATH": address}, text=True)


class InterpreterTests(SynchronousTestCase):
    def choose(self, minor, *programs):
        directory = Path(self.mktemp()).absolute()
        (directory / "installed").mkdir(parents=True)
        for name in programs:
            (directory / name).symlink_to(sys.executable)
        write_wheel(directory / "a.whl", "", python=f"3.{minor}")
        found = interpreters.choose(LocalShell(), {"cloud-1": str(directory)}, directory / "a.whl")
        return found["cloud-1"].removeprefix(f"{directory}/")

    def test_the_installation_comes_first_and_then_the_version_of_the_wheel(self):
        minor = sys.version_info.minor
        programs = ["installed/python", f"python3.{minor}", "python3"]
        for first, expected in enumerate(programs):
            self.assertEqual(self.choose(minor, *programs[first:]), expected)

    def test_a_rollback_returns_to_the_python_of_its_wheel_if_the_machine_has_it(self):
        minor = sys.version_info.minor - 1
        own = f"python3.{minor}"
        self.assertEqual(self.choose(minor, "installed/python", own, "python3"), own)
        self.assertEqual(self.choose(minor, "installed/python", "python3"), "installed/python")

    def test_a_newer_python_suits_and_an_older_one_does_not(self):
        minor = sys.version_info.minor
        self.assertEqual(self.choose(minor - 1, "python3"), "python3")
        with self.assertRaisesRegex(ConfigurationError, rf"Python 3\.{minor + 1} .* cloud-1"):
            self.choose(minor + 1, "installed/python", "python3")


@second_tier
class OldPythonTests(Ec2TestCase):
    def setUp(self):
        super().setUp()
        self.deployment.launch()
        self.address = self.deployment.cloud.instances()["cloud-5"].public_ip

    def test_no_machine_changes_while_one_lacks_the_python(self):
        self.connection.pythons[self.address] = ""
        for command, *arguments in (
            (self.deployment.deploy, "a password"),
            (self.deployment.upgrade,),
            (self.deployment.roll_back,),
        ):
            with self.assertRaisesRegex(ConfigurationError, r"on cloud-5\. .*bin/python3\.14"):
                command(self.wheel, *arguments)
        self.assertEqual(self.connection.files, {})
        self.assertFalse(self.deployment.secrets.exists())

    def test_each_machine_installs_with_its_own_python(self):
        self.connection.pythons[self.address] = "python3.14"
        self.deployment.upgrade(self.wheel)
        setups = [each for _, each in self.connection.commands if each.startswith("bash ")]
        self.assertEqual([each.split()[-1] for each in setups], [*["python3"] * 4, "python3.14"])


class UserTests(SynchronousTestCase):
    def setUp(self):
        directory = Path(self.mktemp()).absolute()
        directory.mkdir()
        (directory / "ssh").write_text(_SSH)
        (directory / "ssh").chmod(0o755)
        self.enterContext(mock.patch.dict(os.environ, PATH=str(directory)))
        self.log = directory / "ssh.log"

    def test_each_machine_gets_the_user_of_its_image(self):
        ssh = Ssh()
        for _ in range(2):
            self.assertEqual(ssh.run("new", "id"), "ubuntu@new\n")
            self.assertEqual(ssh.run("old", "id"), "admin@old\n")
        self.assertEqual(self.log.read_text().split().count("ubuntu@old"), 1)

    def test_the_error_names_both_users(self):
        with self.assertRaisesRegex(CommandFailed, "as ubuntu: .*denied\nas admin: .*denied"):
            Ssh().run("other", "id")

    def test_only_a_described_user_is_tried(self):
        self.assertRaises(CommandFailed, Ssh("ada").run, "new", "id")
        self.assertEqual(self.log.read_text(), "ada@new\n")
