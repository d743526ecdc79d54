"""The benchmark of pages finds what it clicks on."""

import shutil
import subprocess
import sys

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.resources import static_dir
from penncloud.web.core.statics import Statics
from tests.processes.cluster import program_environment
from tests.tiers import second_tier

PHASE = "journeys"


@second_tier
class PagesTests(SynchronousTestCase):
    def test_each_step_of_mail_has_a_time(self):
        if not (shutil.which("chromium-headless-shell") or shutil.which("chromium")):
            self.skipTest("Chromium is not installed")
        if not Statics(static_dir()).has_bundles:
            self.skipTest("static files have changed (node static/minify.cjs)")
        options = ["--against=none", "--no-roundcube", "--only=mail", "--rounds=1"]
        done = subprocess.run(
            [sys.executable, "-m", "bench.pages", *options],
            env=program_environment(),
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        for step in ("empty cache", "warm cache", "open a message", "new mail"):
            self.assertRegex(done.stdout, rf"\| mail: {step} \| working tree \| [1-9]")
