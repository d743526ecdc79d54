"""`python -m tests.running [--installed WALL_S PROCESSOR_S] PHASE...`, which `scripts/test` calls."""

from __future__ import annotations

import argparse
import os
import signal
import sys
import tempfile
import time
from pathlib import Path

from twisted.python.filepath import FilePath
from twisted.trial.util import _unusedTestDirectory

from tests.running.budget import budget_warnings
from tests.running.phases import CI, ROOT, TESTS, all_phases
from tests.running.report import Report
from tests.running.run import Run
from tests.tiers import IS_FIRST_TIER

# Each further core adds two or three workers, with their clouds and browsers.
_MAX_CORES = 4


def main() -> int:
    phases = all_phases()
    description = "Runs the named phases side by side, or all. See docs/developing/testing.md."
    parser = argparse.ArgumentParser(".ci/run", ".ci/run [--all] [PHASE...]", description)
    parser.add_argument("--installed", nargs=2, type=float, default=(0, 0), help=argparse.SUPPRESS)
    parser.add_argument(
        "names", nargs="+", choices=[*phases, "all"], metavar="PHASE", help=", ".join(CI)
    )
    arguments = parser.parse_args()
    names = CI if "all" in arguments.names else arguments.names
    report = Report(sys.stdout)
    wall_s, processor_s = arguments.installed
    start_s = time.monotonic() - wall_s
    report.add_process("installation", start_s, start_s + wall_s, processor_s)

    signal.signal(signal.SIGTERM, signal.default_int_handler)
    place, lock = _unusedTestDirectory(FilePath(str(ROOT / "_trial_temp")))
    failures = place.child("failures")
    cores = min(len(os.sched_getaffinity(0)), _MAX_CORES)
    has_budget = IS_FIRST_TIER and set(TESTS) <= set(names)
    with tempfile.TemporaryDirectory(prefix="penncloud-tests-") as cache:
        environment = os.environ | {
            "PATH": f"{os.environ['PATH']}{os.pathsep}{Path(sys.executable).parent}",
            "PENNCLOUD_TEST_CACHE": cache,
            "PENNCLOUD_TEST_FAILURES": failures.path,
            "PYTHONPATH": str(ROOT),
        }
        try:
            selected = [phase for phase in phases.values() if phase.name in names]
            Run(Path(place.path), environment, report).run(selected, cores)
        except KeyboardInterrupt:
            report.add_result("the whole run", "ERROR", "interrupted")
            has_budget = False
        finally:
            lock.unlock()
    with open(place.child("times.tsv").path, "w") as table:
        for module, times in sorted(report.modules.items(), key=lambda x: -x[1].processor_s):
            print(f"{times.wall_s:.2f}\t{times.processor_s:.2f}\t{module}", file=table)
    warnings = budget_warnings(report.modules) if has_budget else []
    report.finish(time.monotonic() - start_s, warnings)
    if failures.exists():
        print(f"Screenshots, traces and logs of the failed journeys are in {failures.path}")
    return 0 if report.has_passed else 1


sys.exit(main())
