"""`scripts/simulate`: run many seeds of simulated clusters in parallel processes.

For a failing seed it searches for a shorter failing run and prints the command that repeats it with a trace.
Exit code 0: no violation; 1: at least one; 2: usage error.
"""

from __future__ import annotations

import argparse
import gc
import os
import sys
import time
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from concurrent.futures import FIRST_COMPLETED, Future, ProcessPoolExecutor, wait
from itertools import count
from multiprocessing import get_context
from typing import TYPE_CHECKING, Any, Final

from attrs import define, field
from twisted.logger import globalLogBeginner

from penncloud.cli._command import DONE, FAILED
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.process import end_with_parent

# Importing the simulation is slow, so `--help` does without it.
if TYPE_CHECKING:
    from tests.harness.simulation.scenario import Limits, Result, Scenario
    from tests.harness.simulation.shrink import Shrunk

_SEEDS: Final = 100
# Stop after this number of failures.
_MAX_FAILURES: Final = 5


def parser() -> argparse.ArgumentParser:
    top = argparse.ArgumentParser(
        prog="scripts/simulate",
        description="Runs simulated clusters under faults and checks the results of all operations.",
        epilog="See docs/developing/simulation.md for the scenarios and rules.",
    )
    top.add_argument("--seeds", type=int, metavar="N", help=f"number of seeds (default: {_SEEDS})")
    top.add_argument("--from", type=int, default=0, dest="first", metavar="S", help="first seed")
    top.add_argument(
        "--scenario", metavar="NAME", help="run only this scenario (default: all in turn)"
    )
    top.add_argument(
        "--jobs", type=int, metavar="N", help="number of processes (default: one per core)"
    )
    top.add_argument("--minutes", type=float, metavar="M", help="run new seeds for M minutes")
    top.add_argument(
        "--break",
        dest="rule",
        default="",
        metavar="RULE",
        help="break a rule of the servers, to test the checkers",
    )
    top.add_argument("--faults", type=int, metavar="K", help="inject only the first K faults")
    top.add_argument(
        "--until", type=float, metavar="T", help="end all faults after T simulated seconds"
    )
    top.add_argument(
        "--trace", action="store_true", help="run one seed and print its faults and events"
    )
    top.set_defaults(run=run)
    return top


def run(arguments: argparse.Namespace) -> int:
    for name in ("seeds", "jobs", "minutes"):
        value = getattr(arguments, name)
        if value is not None and value <= 0:
            raise ConfigurationError(f"--{name} must be above 0")
    if arguments.scenario is not None and arguments.scenario not in _scenarios():
        known = ", ".join(sorted(_scenarios()))
        raise ConfigurationError(
            f"--scenario: unknown scenario {arguments.scenario} (known: {known})"
        )
    if arguments.rule and arguments.rule not in _rules():
        known = ", ".join(sorted(_rules()))
        raise ConfigurationError(f"--break: unknown rule {arguments.rule} (known: {known})")
    if arguments.trace:
        return _show(arguments)
    return _Sweep(arguments).run()


def _scenarios() -> Mapping[str, Scenario]:
    from tests.harness.simulation.scenarios import SCENARIOS

    return SCENARIOS


def _rules() -> Collection[str]:
    from tests.harness.mutants import MUTANTS

    return MUTANTS.keys()


# -- one run -------------------------------------------------------------------------------------


def _quiet() -> None:
    """Disable logging. Log messages are part of the trace."""
    globalLogBeginner.beginLoggingTo([], redirectStandardIO=False, discardBuffer=True)


def _begin_worker(parent: int) -> None:
    # Exit with the parent process.
    end_with_parent(parent)
    _quiet()
    _scenarios()
    gc.freeze()  # Each run collects garbage, which would visit all modules.


def _simulate(scenario: str, seed: int, rule: str, limits: Limits) -> Result:
    from tests.harness.mutants import mutant

    with mutant(rule):
        result = _scenarios()[scenario].simulate(seed, limits)
    gc.collect()
    return result


def _shrink(result: Result, rule: str) -> Shrunk:
    from tests.harness.mutants import mutant
    from tests.harness.simulation.shrink import shrink

    with mutant(rule):
        return shrink(_scenarios()[result.scenario], result)


def _show(arguments: argparse.Namespace) -> int:
    _quiet()
    from tests.harness.mutants import mutant
    from tests.harness.simulation.scenario import Limits

    name = arguments.scenario or next(iter(_scenarios()))
    limits = Limits(arguments.faults, arguments.until)
    with mutant(arguments.rule):
        result = _scenarios()[name].simulate(arguments.first, limits, keep_trace=True)
    print(*result.plan, "", *result.trace, "", _summary(result.counts), sep="\n")
    print(f"digest {result.digest}")
    for violation in result.violations:
        print(f"VIOLATION {violation}")
    return FAILED if result.failed else DONE


# -- many runs -----------------------------------------------------------------------------------


@define
class _Sweep:
    _arguments: argparse.Namespace
    _totals: Counter[str] = field(factory=Counter)
    _played: int = 0
    _failures: int = 0
    _begun_s: float = field(factory=time.monotonic)
    _tty: bool = field(factory=sys.stderr.isatty)

    def run(self) -> int:
        from tests.harness.simulation.scenario import Limits

        arguments = self._arguments
        jobs = arguments.jobs or os.cpu_count() or 1
        limits = Limits(arguments.faults, arguments.until)
        tasks = self._tasks()
        context = get_context("spawn")
        with ProcessPoolExecutor(jobs, context, _begin_worker, (os.getpid(),)) as pool:
            running: set[Future[Any]] = set()
            while True:
                while len(running) < 2 * jobs and (task := next(tasks, None)) is not None:
                    running.add(pool.submit(_simulate, *task, arguments.rule, limits))
                if not running:
                    break
                ended, running = wait(running, return_when=FIRST_COMPLETED)
                for future in ended:
                    shrinking = self._handle_result(future.result(), pool)
                    if shrinking is not None:
                        running.add(shrinking)
                self._progress()
        self._progress(last=True)
        return FAILED if self._failures else DONE

    def _tasks(self) -> Iterator[tuple[str, int]]:
        arguments = self._arguments
        names = [arguments.scenario] if arguments.scenario else list(_scenarios())
        seeds = arguments.seeds
        if seeds is None and arguments.minutes is None:
            seeds = _SEEDS
        for number in count() if seeds is None else range(seeds):
            late = arguments.minutes is not None and self._elapsed_s() > 60 * arguments.minutes
            if late or self._failures >= _MAX_FAILURES:
                return
            yield names[number % len(names)], arguments.first + number

    def _handle_result(
        self, ended: Result | Shrunk, pool: ProcessPoolExecutor
    ) -> Future[Any] | None:
        """Count a finished run. Start the search for a shorter run if it failed."""
        from tests.harness.simulation.scenario import Result

        if not isinstance(ended, Result):
            self._report(ended)
            return None
        self._played += 1
        self._totals.update(ended.counts)
        if not ended.failed:
            return None
        self._failures += 1
        self._clear()
        print(f"FAILED scenario {ended.scenario}, seed {ended.seed}:")
        for violation in ended.violations[:3]:
            print(f"  {violation}")
        return pool.submit(_shrink, ended, self._arguments.rule)

    def _report(self, shrunk: Shrunk) -> None:
        self._clear()
        result, limits = shrunk.result, shrunk.limits
        cut = "" if limits.faults is None else f" --faults {limits.faults}"
        cut += "" if limits.until_s is None else f" --until {limits.until_s:g}"
        rule = f" --break {self._arguments.rule}" if self._arguments.rule else ""
        print(
            f"seed {result.seed} also fails with fewer faults or less time (found in {shrunk.runs} runs):"
        )
        print(f"  {result.violations[0]}")
        print("  repeat it with")
        print(
            f"    scripts/simulate --scenario {result.scenario} --from {result.seed}"
            f"{cut}{rule} --trace"
        )

    # -- output ----------------------------------------------------------------------------------

    def _elapsed_s(self) -> float:
        return time.monotonic() - self._begun_s

    def _clear(self) -> None:
        if self._tty:
            print("\r\x1b[K", end="", file=sys.stderr, flush=True)

    def _progress(self, last: bool = False) -> None:
        text = (
            f"{self._played} runs, {self._failures} failed, {self._elapsed_s():.0f} s; "
            + _summary(self._totals)
        )
        if last:
            self._clear()
            print(text)
        elif self._tty:
            share = self._share()
            bar = "#" * round(20 * share)
            print(f"\r\x1b[K[{bar:<20}] {text[:110]}", end="", file=sys.stderr, flush=True)

    def _share(self) -> float:
        arguments = self._arguments
        by_time = 0.0 if arguments.minutes is None else self._elapsed_s() / 60 / arguments.minutes
        seeds = arguments.seeds or (None if arguments.minutes else _SEEDS)
        by_seeds = self._played / seeds if seeds else 0.0
        return min(1.0, max(by_time, by_seeds))


def _summary(counts: Any) -> str:
    return ", ".join(f"{value:,.0f} {name}" for name, value in counts.items())
