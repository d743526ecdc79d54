from __future__ import annotations

import re
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

from twisted.trial.unittest import SkipTest, SynchronousTestCase

from bench.micro.instance import instance
from tests.processes.cluster import program_environment
from tests.tiers import second_tier

PHASE = "servers"
MIB = 1024 * 1024


class MicroCase(SynchronousTestCase):
    def setUp(self):
        self.stack = ExitStack()
        self.addCleanup(self.stack.close)
        try:
            self.instance = self.stack.enter_context(instance(64 * MIB))
        except SystemExit as error:
            raise SkipTest(str(error)) from None


class InstanceTests(MicroCase):
    def start(self, code):
        python = self.instance.write_launcher(Path(self.mktemp()).absolute(), sys.executable)
        process = subprocess.Popen([python, "-c", code], stdout=subprocess.PIPE)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process

    @second_tier
    def test_too_much_memory_is_an_oom_kill(self):
        self.assertEqual(self.start(f"b'x' * {128 * MIB}").wait(), -9)
        self.assertEqual(self.instance.oom_kills, 1)

    @second_tier
    def test_memory_and_cores_are_seen_and_nothing_is_left(self):
        process = self.start(
            f"import os, signal; kept = b'x' * {32 * MIB}\n"
            "print(len(os.sched_getaffinity(0)), flush=True); signal.pause()"
        )
        self.assertEqual(process.stdout.readline(), b"1\n")
        self.instance.sample()
        self.assertGreater(self.instance.peak_bytes, 30 * MIB)
        names = re.findall(r"penncloud-bench-\w+", Path(f"/proc/{process.pid}/cgroup").read_text())
        groups = [group for name in names for group in Path("/sys/fs/cgroup").rglob(name)]
        self.assertTrue(groups)
        self.stack.close()
        self.assertEqual(process.wait(), -9)
        self.assertEqual([group for group in groups if group.exists()], [])


@second_tier
class MicroTests(MicroCase):
    def test_layout_of_ec2(self):
        options = ["--cases", "ec2", "--users=2", "--seconds=1", "--percents=100"]
        done = subprocess.run(
            [sys.executable, "-m", "bench.micro", *options],
            env=program_environment(),
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertRegex(done.stdout, r"\| peak memory, MiB \| \d+, \d+, \d+, \d+ \|")
        self.assertIn("| OOM kills | 0 |", done.stdout)
