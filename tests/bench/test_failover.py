"""`python -m bench.failover`: its judgement, and its short forms, which assert no durations."""

import subprocess
import sys
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from bench.failover.__main__ import missing
from bench.failover.work import Attempt, damage, has_open_alert, longest_pause_s
from tests.disasters import disaster
from tests.long import IS_LONG
from tests.processes.cluster import FEW_HEARTBEATS, program_environment
from tests.tiers import second_tier

PHASE = "servers"

ATTEMPTS = [
    Attempt("a", 0, 4, is_confirmed=True),
    Attempt("b", 5, 7, is_confirmed=False),
    Attempt("c", 8, 11, is_confirmed=True),
]
CLIENTS = ("chat", "sending", "fetching", "sync", "postfix")


class JudgementTests(SynchronousTestCase):
    def test_a_pause_lasts_from_a_failed_attempt_to_the_next_confirmation(self):
        self.assertEqual(longest_pause_s(ATTEMPTS), 6)

    def test_only_an_unconfirmed_attempt_may_be_missing(self):
        self.assertEqual(damage(ATTEMPTS, ["a"]), ["c is lost"])

    def test_no_attempt_may_be_doubled(self):
        self.assertEqual(damage(ATTEMPTS, ["a", "b", "b", "c"]), ["b is stored 2 times"])

    def test_a_warning_about_the_network_of_a_machine_is_no_alert(self):
        texts = ["* network of m: is private", "* m: is down", "* m (it was: is down)"]
        self.assertEqual([has_open_alert(texts[:n], "m") for n in (1, 2, 3)], [False, True, False])


@second_tier
@disaster
class RealClientsTests(SynchronousTestCase):
    def check(self, *options):
        if reason := missing(CLIENTS):
            self.skipTest(reason)
        options += FEW_HEARTBEATS
        options += (f"--keep={Path(self.mktemp()).absolute()}", "--patience=30", "--clients")
        done = subprocess.run(
            [sys.executable, "-m", "bench.failover", *options, *CLIENTS],
            env=program_environment(),
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertIn("the administrator is told", done.stdout)
        self.assertIn("none lost or doubled", done.stdout)

    def test_the_machine_with_the_floating_address_loses_power_and_one_is_upgraded(self):
        self.check("--floating", "--faults", "power", "upgrade")

    def test_a_machine_in_dns_is_cut_off(self):
        """Long tests repeat the faults of the test above."""
        self.check("--faults", "cut", *(("power", "upgrade") if IS_LONG else ()))
