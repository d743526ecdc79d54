"""Tests of scripts/torture."""

from __future__ import annotations

import signal
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

from twisted.trial.unittest import TestCase

from tests.disasters import disaster
from tests.harness.torture.faults import NEMESES
from tests.processes.cluster import program_environment
from tests.tiers import second_tier
from tests.waiting import wait_until

TIMEOUT_S = 240


def _processes_in(directory: Path) -> list[str]:
    """Return the command lines of all processes that contain a directory."""
    found = []
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            line = path.read_bytes().replace(b"\0", b" ").decode("utf-8", "replace")
        except OSError:
            continue
        if str(directory) in line:
            found.append(line)
    return found


@second_tier
class TortureTests(TestCase):
    timeout = 2 * TIMEOUT_S

    def setUp(self) -> None:
        self.directory = Path(self.mktemp()).absolute()
        self.report = Path(self.mktemp()).absolute()

    def _start(self, *options: str) -> subprocess.Popen[str]:
        command = [sys.executable, "-m", "tests.harness.torture", *options]
        process = subprocess.Popen(
            [*command, f"--data={self.directory}", f"--report={self.report}"],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env=program_environment(),
        )

        def end() -> None:
            if process.poll() is None:
                process.kill()
            process.wait()
            assert process.stdout is not None
            process.stdout.close()

        self.addCleanup(end)
        return process

    def check_cleanup(self, pid: int) -> None:
        wait_until(
            lambda: not _processes_in(self.directory),
            lambda: f"still running: {_processes_in(self.directory)}",
            20,
        )
        self.assertNotIn(str(self.directory), Path("/proc/mounts").read_text())
        namespaces = Path("/run/netns")
        names = [path.name for path in namespaces.iterdir()] if namespaces.exists() else []
        self.assertEqual([name for name in names if f"-{pid}-" in name], [])

    @disaster
    def test_short_run(self) -> None:
        """A short run succeeds, and leaves no processes or mounts."""
        process = self._start("--minutes=0.25", "--seed=2")
        output, _ = process.communicate(timeout=TIMEOUT_S)
        self.assertEqual(process.returncode, 0, output)
        self.assertIn("verdict: all checks passed", output)
        self.assertNotIn(" ok (0 of them during faults", output)
        texts = {element.text for element in ElementTree.parse(self.report).iter()}
        self.assertTrue(texts & set(NEMESES))
        self.check_cleanup(process.pid)

    @disaster
    def test_interrupted(self) -> None:
        """After Ctrl-C the exit code is 1, and no processes or mounts are left."""
        process = self._start("--minutes=5", "--seed=1")
        assert process.stdout is not None
        for line in process.stdout:
            if line.startswith("cluster ready"):
                break
        process.send_signal(signal.SIGINT)
        output, _ = process.communicate(timeout=TIMEOUT_S)
        self.assertEqual(process.returncode, 1, output)
        self.assertIn("interrupted", output)
        self.check_cleanup(process.pid)
