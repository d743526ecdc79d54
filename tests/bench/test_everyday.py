from __future__ import annotations

import subprocess
import sys

from twisted.trial.unittest import SynchronousTestCase

from tests.processes.cluster import ROOT, program_environment
from tests.tiers import second_tier

PHASE = "servers"


@second_tier
class EverydayTests(SynchronousTestCase):
    if not (ROOT / ".git").exists():
        skip = "needs a git repository"

    def bench(self, *options):
        return subprocess.run(
            [sys.executable, "-m", "bench.everyday", *options],
            env=program_environment(),
            capture_output=True,
            text=True,
            check=False,
        )

    def test_prints_each_request_beside_that_of_a_commit(self):
        done = self.bench("--against=HEAD", "--requests=10", "--rounds=1", "--settle=0")
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        unchanged, changing = done.stdout.split("with changing data")
        self.assertEqual((unchanged.count(" page |"), changing.count(" page |")), (4, 4))
        self.assertRegex(changing, r"\| folder page( \| [\d.]*[1-9][\d.]*){3} \|")

    def test_unknown_commit_is_refused(self):
        done = self.bench("--against=no-such-commit")
        self.assertEqual(done.returncode, 1)
        self.assertIn("git cannot read the commit no-such-commit", done.stderr)
