"""Runs tests against mutants. The tests are imported once, and each attempt gets a forked process."""

from __future__ import annotations

import os
import pickle
import re
import resource
import signal
import tempfile
import time
import traceback
from collections.abc import Callable, Mapping, Sequence
from enum import IntEnum
from functools import partial
from typing import Final
from unittest import TestCase

from attrs import frozen
from twisted.trial.reporter import TestResult

from tests.harness.mutation.mutants import Mutant, Target

_MAX_WAIT_S: Final = 300
_UNKNOWN_TIME_S: Final = 2
_MAX_MEMORY_BYTES: Final = 4 << 30
# After a crash, some more tests get the chance to notice the mutant with an assertion.
_MAX_CRASHES: Final = 5
# `successResultOf` turns a crash into a failed assertion, whose message has the traceback.
_WRAPPED_CRASH: Final = re.compile(r"^builtins\.(?!Assertion)\w+Error\b", re.MULTILINE)


class Outcome(IntEnum):
    """What the tests made of a mutant, from the worst to the best."""

    UNREACHED = 0
    SURVIVED = 1
    TIMEOUT = 2
    CRASH = 3
    ASSERTION = 4


@frozen(order=True)
class Verdict:
    outcome: Outcome
    killer: str = ""  # the ID of a test


class Runner:
    """Tries mutants. A test times out after five times its usual CPU time, plus `slack_s`."""

    def __init__(
        self, targets: Mapping[str, Target], tests: Mapping[str, TestCase], slack_s: float
    ) -> None:
        self._targets = targets
        self._tests = tests
        self._slack_s = slack_s
        self._passes_alone: dict[str, bool] = {}
        self.cpu_times_s: dict[str, float] = {}

    def find_reaching(
        self, mutants: Sequence[Mutant], tests: Sequence[str]
    ) -> dict[Mutant, list[str]]:
        """Run the tests once, and return for each mutant those that pass and can notice it."""
        reaching = {each: [] for each in mutants}
        traced = _in_child(partial(self._trace, mutants, tests))
        if traced is None:
            raise RuntimeError("The tests do not finish, even without a mutant.")
        for test, cpu_time_s, numbers in traced:
            self.cpu_times_s[test] = cpu_time_s
            for number in numbers:
                reaching[mutants[number]].append(test)
        return reaching

    def judge(self, mutant: Mutant, tests: Sequence[str]) -> Verdict:
        """Run tests against a mutant, until an assertion fails."""
        tests = [x for x in tests if x in self._tests and self._passes_alone.get(x, True)]
        if not tests:
            return Verdict(Outcome.UNREACHED)
        verdict = _in_child(partial(self._attempt, mutant, tests)) or Verdict(Outcome.TIMEOUT)
        killer = verdict.killer
        # A test that also fails without the mutant proves nothing.
        if killer and killer not in self._passes_alone:
            self._passes_alone[killer] = _in_child(partial(self._run, killer)) == Outcome.SURVIVED
        return self.judge(mutant, tests) if killer and not self._passes_alone[killer] else verdict

    def _trace(
        self, mutants: Sequence[Mutant], tests: Sequence[str]
    ) -> list[tuple[str, float, set[int]]]:
        reached, found = set(), []
        for name, target in self._targets.items():
            target.add_probes(((n, x) for n, x in enumerate(mutants) if x.module == name), reached)
        for test in tests:
            reached.clear()
            started_s = time.process_time()
            if self._run(test) == Outcome.SURVIVED:
                found.append((test, time.process_time() - started_s, set(reached)))
            else:
                print(f"left out, because it fails without a mutant: {test}", flush=True)
        return found

    def _attempt(self, mutant: Mutant, tests: Sequence[str]) -> Verdict:
        self._targets[mutant.module].apply(mutant)
        os.dup2(os.open(os.devnull, os.O_WRONLY), 2)  # Failing tests print warnings.
        crashes = []
        for test in tests:
            usual_s = self.cpu_times_s.get(test, _UNKNOWN_TIME_S)
            signal.setitimer(signal.ITIMER_PROF, self._slack_s + 5 * usual_s)
            outcome = self._run(test)
            if outcome == Outcome.ASSERTION:
                return Verdict(outcome, test)
            if outcome == Outcome.CRASH:
                crashes.append(test)
            if len(crashes) == _MAX_CRASHES:
                break
        return Verdict(Outcome.CRASH, crashes[0]) if crashes else Verdict(Outcome.SURVIVED)

    def _run(self, test: str) -> Outcome:
        signal.alarm(_MAX_WAIT_S)
        result = TestResult()
        self._tests[test].run(result)
        messages = [failure.getErrorMessage() for _, failure in result.failures]
        if result.errors or any(map(_WRAPPED_CRASH.search, messages)):
            return Outcome.CRASH
        return Outcome.ASSERTION if messages else Outcome.SURVIVED


def _in_child(function: Callable[[], object]) -> object:
    """Return the result of a function from a forked process, or None if a timer's signal ends that."""
    with (
        tempfile.TemporaryDirectory(prefix="mutant-") as directory,
        tempfile.TemporaryFile() as output,
    ):
        if (pid := os.fork()) == 0:
            try:
                os.chdir(directory)
                resource.setrlimit(resource.RLIMIT_DATA, (_MAX_MEMORY_BYTES, _MAX_MEMORY_BYTES))
                pickle.dump(function(), output)
                output.flush()
            except Exception:  # noqa: BLE001
                traceback.print_exc()
            finally:
                os._exit(0)
        if os.WIFSIGNALED(os.waitpid(pid, 0)[1]):
            return None
        output.seek(0)
        return pickle.load(output)
