"""Runs `isolated_firefox` in a namespace with only a loopback interface."""

import shutil
import subprocess
import sys
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.processes.cluster import program_environment

_UNSHARE = ["unshare", "--map-root-user", "--net"]
_SCRIPT = 'ip link set lo up && exec "$0" -m twisted.trial tests.interop.isolated_firefox'


class FirefoxTests(SynchronousTestCase):
    def test_push_messages_offline_page_and_spreadsheet(self):
        for program in ("unshare", "ip", "openssl", "firefox-esr"):
            if not shutil.which(program):
                self.skipTest(f"{program} is not installed")
        if subprocess.run([*_UNSHARE, "true"], capture_output=True, check=False).returncode:
            self.skipTest("this user cannot create namespaces")
        directory = Path(self.mktemp())
        directory.mkdir()
        done = subprocess.run(
            [*_UNSHARE, "sh", "-c", _SCRIPT, sys.executable],
            cwd=directory,
            env=program_environment(),
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
