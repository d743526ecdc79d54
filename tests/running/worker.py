"""Runs the tests that no other worker has taken, phase by phase, and writes their results as lines of JSON.

    python worker.py CLAIMS_DIRECTORY RESULTS_FD

A worker takes a whole class at a time, or a whole module if the phase only computes. It imports only what
it may run. Its parent has to be `process_tree`, and its working directory has `phases.json`.
"""

from __future__ import annotations

import json
import os
import sys
import time
from collections.abc import Iterator, Sequence
from itertools import groupby
from pathlib import Path
from typing import Any, TextIO

from twisted.logger import globalLogBeginner, textFileLogObserver
from twisted.python.failure import Failure
from twisted.trial._asyncrunner import _iterateTests
from twisted.trial.reporter import TestResult
from twisted.trial.runner import ErrorHolder, TestLoader, TrialSuite

from tests.disasters import is_disaster
from tests.running.phases import Phase, mentions_disasters
from tests.running.process_tree import processor_time_s
from tests.tiers import is_left_out


def _claim(claims: Path, name: str) -> bool:
    try:
        (claims / name).touch(exist_ok=False)
    except FileExistsError:
        return False
    return True


def _tests_of(module: str, phase: Phase) -> list[Any]:
    tests = [x for x in _iterateTests(TestLoader().loadByName(module)) if not is_left_out(x)]
    if not mentions_disasters(module):
        return tests
    # An ErrorHolder stands for a module that cannot be imported.
    return [x for x in tests if is_disaster(x) == phase.has_disasters or isinstance(x, ErrorHolder)]


def _claimed_tests(phase: Phase, claims: Path) -> Iterator[tuple[str, list[Any]]]:
    """Yield a module's name and tests of it, as long as any are left."""
    if phase.only_computes:
        for module in phase.modules:
            if _claim(claims, f"{phase.name} {module}"):
                yield module, _tests_of(module, phase)
        return
    classes = [
        (module, list(tests))
        for module in phase.modules
        for _, tests in groupby(_tests_of(module, phase), type)
    ]
    # Journeys with the same store share a cluster.
    classes.sort(key=lambda each: getattr(each[1][0], "store", ""))
    for module, tests in classes:
        if _claim(claims, f"{phase.name} {module} {type(tests[0]).__name__}"):
            yield module, tests


def _outcome(result: TestResult) -> tuple[str, str]:
    """Return trial's word for the result of one test, and the tracebacks or the reason for skipping it."""
    problems: list[Failure] = [failure for _, failure in (*result.errors, *result.failures)]
    if problems:
        text = "\n".join(each.getTraceback(elideFrameworkCode=True) for each in problems)
        return "ERROR" if result.errors else "FAIL", text
    if result.skips:
        return "SKIPPED", str(result.skips[0][1])
    return ("OK", "") if result.wasSuccessful() else ("FAIL", "an expected failure is missing")


def _main(phases: Sequence[Phase], claims: Path, results: TextIO) -> None:
    def send(**message: object) -> None:
        print(json.dumps(message), file=results, flush=True)

    wall_s, processor_s = time.monotonic(), processor_time_s(os.getppid())
    for phase in phases:
        send(kind="phase", name=phase.name, processor_s=processor_s)
        for module, tests in _claimed_tests(phase, claims):
            while tests:
                # A test is freed as soon as it has run.
                test, result = tests.pop(0), TestResult()
                send(kind="start", test=test.id())
                TrialSuite([test]).run(result)
                outcome, text = _outcome(result)
                send(kind="result", test=test.id(), outcome=outcome, text=text)
            now_s, used_s = time.monotonic(), processor_time_s(os.getppid())
            send(
                kind="times", module=module, wall_s=now_s - wall_s, processor_s=used_s - processor_s
            )
            wall_s, processor_s = now_s, used_s


if __name__ == "__main__":
    os.set_inheritable(int(sys.argv[2]), False)
    phases = [Phase(**each) for each in json.loads(Path("phases.json").read_bytes())]
    with open("test.log", "a", encoding="utf-8", errors="replace") as log:
        globalLogBeginner.beginLoggingTo([textFileLogObserver(log)], redirectStandardIO=False)
        with open(int(sys.argv[2]), "w") as results:
            _main(phases, Path(sys.argv[1]), results)
