"""The C library's heap, in processes of their own."""

from __future__ import annotations

import subprocess
import sys

from twisted.trial.unittest import SynchronousTestCase

from tests.processes.cluster import program_environment

_IDLE_AFTER_WORK = """
import resource
from twisted.internet.task import Clock
from penncloud.platform import allocator

def resident_mb():
    return int(open("/proc/self/statm").read().split()[1]) * resource.getpagesize() >> 20

allocator.keep_freed_memory()
clock = Clock()
allocator.return_memory_when_idle(clock)
before = resident_mb()
values = [b"x" * 2**20 for _ in range(20)]
del values
kept = resident_mb() - before
clock.pump([allocator.IDLE_S] * 2)
print(kept, resident_mb() - before)
"""


class AllocatorTests(SynchronousTestCase):
    def test_freed_memory_is_kept_until_the_process_is_idle(self) -> None:
        command = [sys.executable, "-c", _IDLE_AFTER_WORK]
        output = subprocess.check_output(command, env=program_environment())
        kept_mb, idle_mb = map(int, output.split())
        self.assertGreater(kept_mb, 15)
        self.assertLess(idle_mb, 5)
