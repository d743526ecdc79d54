from __future__ import annotations

import io
import subprocess
import sys
from contextlib import redirect_stderr, redirect_stdout

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._main import run_parser
from tests.harness.simulation.command import parser
from tests.processes.cluster import program_environment
from tests.tiers import second_tier
from tests.waiting import wait_until


def simulate(*arguments: str) -> tuple[int, str, str]:
    """Return exit code, standard output and standard error."""
    out, err = io.StringIO(), io.StringIO()
    with redirect_stdout(out), redirect_stderr(err):
        code = run_parser(parser(), arguments)
    return code, out.getvalue(), err.getvalue()


def children(pid: int) -> list[int]:
    """Return the child processes of a process."""
    with open(f"/proc/{pid}/task/{pid}/children") as file:
        return [int(child) for child in file.read().split()]


def is_running(pid):
    try:
        with open(f"/proc/{pid}/cmdline", "rb") as file:
            return bool(file.read())  # That of a zombie is empty.
    except OSError:
        return False


@second_tier
class SimulateTests(SynchronousTestCase):
    def test_clean(self) -> None:
        code, out, _ = simulate(
            "--scenario", "no-faults", "--seeds", "2", "--jobs", "1", "--until", "1"
        )
        self.assertEqual(code, 0)
        self.assertIn("2 runs, 0 failed", out)

    def test_failing(self) -> None:
        """A failing seed is reported with its violation and the command that repeats it."""
        code, out, _ = simulate(
            *("--scenario", "storage", "--from", "4", "--seeds", "1", "--jobs", "1"),
            *("--break", "answer-when-durable"),
        )
        self.assertEqual(code, 1)
        self.assertIn("FAILED scenario storage, seed 4", out)
        self.assertIn("scripts/simulate --scenario storage --from 4 --faults", out)
        self.assertIn("--break answer-when-durable --trace", out)

    def test_killed(self) -> None:
        """Worker processes exit when the command is killed."""
        command = [sys.executable, "-um", "tests.harness.simulation", "--minutes=5", "--jobs=1"]
        # The failure is reported before the search for a shorter run.
        failing = ["--scenario=storage", "--from=4", "--break=answer-when-durable"]
        with subprocess.Popen(
            [*command, *failing], stdout=subprocess.PIPE, env=program_environment()
        ) as running:
            assert running.stdout is not None
            self.assertIn(b"FAILED", running.stdout.readline())
            workers = children(running.pid)
            running.kill()
        self.assertNotEqual(workers, [])
        wait_until(lambda: not any(map(is_running, workers)), "a worker is left", 60)

    def test_usage(self) -> None:
        for arguments in (("--seeds", "0"), ("--minutes", "-1"), ("--scenario", "none")):
            code, _, err = simulate(*arguments)
            self.assertEqual(code, 2, arguments)
            self.assertIn(arguments[0], err)
