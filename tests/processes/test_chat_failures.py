"""Chat while servers are killed."""

import subprocess
import sys

from twisted.trial.unittest import SynchronousTestCase

from tests.disasters import disaster
from tests.processes.cluster import ROOT
from tests.tiers import second_tier


@second_tier
@disaster
class ChatFailureTests(SynchronousTestCase):
    def test_every_listener_gets_every_message_once_and_in_order(self):
        options = ["--kill", "--people=30", "--channels=3", "--rate=10", "--seconds=30"]
        command = [sys.executable, "-m", "bench.chat", *options, "--set=http.workers=0"]
        done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
        expected = "300 messages, shown 3000 times; 0 missing, 0 repeated, 0 listeners with another"
        self.assertIn(expected, done.stdout, done.stderr)
        self.assertIn("killed http-1", done.stdout)
        self.assertIn("killed storage-1", done.stdout)
