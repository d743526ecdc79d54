"""Main program of a server whose wall clock can be changed: `deploy.child` with another `time.time`.

An environment variable names a file with the offset in seconds. The monotonic clock does not
change, as when an administrator or NTP sets the time. The clocks of C libraries (used to check
certificates) do not change either.

libfaketime cannot replace this: with an unchanged monotonic clock its `clock_nanosleep` fails, so
that timed waits return late.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

from penncloud.deploy import child

MODULE: Final = "tests.harness.torture.clock_skew"
VARIABLE: Final = "PENNCLOUD_TORTURE_CLOCK"
# Maximum age of the cached offset.
_FRESH_S: Final = 0.2


def skewed_clock(
    file: Path, wall: Callable[[], float], monotonic: Callable[[], float]
) -> Callable[[], float]:
    """Return `wall` plus the offset in the file. If the file cannot be read, the last offset stays."""
    ahead_s, looked_s = 0, float("-inf")

    def now() -> float:
        nonlocal ahead_s, looked_s
        moment_s = monotonic()
        if moment_s - looked_s > _FRESH_S:
            looked_s = moment_s
            try:
                ahead_s = int(file.read_text("ascii"))
            except OSError, ValueError:
                return wall() + ahead_s
        return wall() + ahead_s

    return now


def set_clock(file: Path, ahead_s: int) -> None:
    """Set the offset in seconds (negative: behind)."""
    new = file.with_name(file.name + ".new")
    new.write_text(f"{ahead_s}\n", "ascii")
    new.replace(file)


if __name__ == "__main__":
    real = time.time, time.monotonic
    time.time = skewed_clock(Path(os.environ[VARIABLE]), *real)
    child.main(sys.argv[1:])
