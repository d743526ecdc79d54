"""Runs `isolated_push` in a namespace with only loopback, because its program listens on all addresses."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.processes.cluster import program_environment
from tests.tiers import second_tier

PHASE = "servers"
_SCRIPT = 'ip link set lo up && exec "$0" -m twisted.trial tests.web.isolated_push'
_FIND = "require.resolve('web-push-testing/src/bin/server.js')"


@second_tier
class WebPushTestingTests(SynchronousTestCase):
    def test_push_notifications_with_other_features(self):
        for program in ("unshare", "ip", "node"):
            if not shutil.which(program):
                self.skipTest(f"{program} is not installed")
        found = subprocess.run(
            ["node", "--print", _FIND],
            cwd=Path(__file__).parent,
            capture_output=True,
            text=True,
            check=False,
        )
        if found.returncode:
            self.skipTest("the npm package web-push-testing is not installed")
        # All processes end with the first.
        isolated = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
        isolated += ["--map-root-user"] if os.geteuid() else []
        if subprocess.run([*isolated, "true"], check=False).returncode:
            self.skipTest("cannot create a network namespace")
        directory = Path(self.mktemp())
        directory.mkdir()
        done = subprocess.run(
            [*isolated, "sh", "-c", _SCRIPT, sys.executable],
            cwd=directory,
            env=program_environment() | {"WEB_PUSH_SERVER": found.stdout.strip()},
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertIn("PASSED (successes=", done.stdout)
