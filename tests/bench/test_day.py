from __future__ import annotations

import re
import subprocess
import sys

from twisted.trial.unittest import SynchronousTestCase

from tests.processes import postgres, s3_server
from tests.processes.cluster import program_environment
from tests.tiers import second_tier

PHASE = "servers"


@second_tier
class DayTests(SynchronousTestCase):
    def check(self, setup, *options, sync="sync client polls"):
        sizes = ["--users=4", "--messages=60", "--files=250"]
        times = ["--arrival=0.1", "--seconds=2", "--speed=100"]
        done = subprocess.run(
            [sys.executable, "-m", "bench.day", f"--setups={setup}", *sizes, *times, *options],
            env=program_environment(),
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        work = done.stdout.partition(f"## {setup}: work")[2]
        for kind in (sync, "delivery until the idle program has it, large", "total"):
            self.assertRegex(work, rf"\| {re.escape(kind)} \| [\d.]*[1-9]")

    def test_single(self):
        """The second run, in which clients use push, begins with the data that the first has kept."""
        keep = f"--keep={self.mktemp()}"
        self.check("single", keep)
        self.check(
            "single", keep, "--push", sync="upload until the sync client has listed it, large"
        )

    def test_postgres_with_s3(self):
        self.check("postgres")

    if missing := postgres.MISSING or s3_server.MISSING:
        test_postgres_with_s3.skip = missing
