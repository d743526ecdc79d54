"""Nextcloud's desktop app gets changes through `notify_push`. The tests print the delays."""

import os
import shutil
import subprocess
import sys

from twisted.trial.unittest import SynchronousTestCase

from tests.processes.cluster import program_environment

# Only loopback, and all processes end with the first.
_ISOLATED = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
_ISOLATED += ["--map-root-user"] if os.geteuid() else []


class DesktopTests(SynchronousTestCase):
    def check(self, setup):
        for program in (
            "ip",
            "nextcloud",
            "dbus-run-session",
            "secret-tool",
            "gnome-keyring-daemon",
        ):
            if not shutil.which(program):
                self.skipTest(f"{program} is not installed")
        if subprocess.run([*_ISOLATED, "true"], check=False).returncode:
            self.skipTest("cannot create a network namespace")
        arguments = ["-m", "tests.interop.isolated_desktop", os.path.abspath(self.mktemp()), setup]
        done = subprocess.run(
            [*_ISOLATED, sys.executable, *arguments],
            env=program_environment(),
            capture_output=True,
            text=True,
            check=False,
        )
        print(f"\n{done.stdout}", end="")
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_changes_arrive_from_one_process(self):
        self.check("single")

    def test_changes_arrive_from_a_cluster_also_after_a_failover(self):
        self.check("cluster")
