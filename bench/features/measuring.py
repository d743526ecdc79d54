"""Measures cases at all sizes.

Starting servers takes longer than most requests. So they are started once, and each case gets a copy of
the process. In it, the sizes follow each other within milliseconds, which makes their times comparable on a
busy machine. A request that writes cannot be repeated, so each size has one set of servers for each sample.
"""

from __future__ import annotations

import gc
import multiprocessing
import pkgutil
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from importlib import import_module
from pathlib import Path

from attrs import field, frozen

import penncloud.services
import penncloud.web
from bench.features import actions
from bench.features.cases import Case
from bench.features.commands import among_sample_files
from bench.features.costs import Cost, cost_of, typical
from bench.features.jobs import run_caused
from bench.features.metered_table import MeteredTable
from bench.features.sizes import USUAL, use
from tests.rights.servers import Servers
from tests.rights.world import World

# A request that writes is measured `once`, with its `jobs`. One that only reads is measured in the others.
STATES = ONCE, JOBS, REPEATED, CHANGED = "once", "jobs", "repeated", "changed"
# One sample is enough for slow work.
_SLOW_MS = 30
_LONGEST_CASE_S = 900  # A pool does not notice that a process has died.

_Samples = Iterator[tuple[str, Cost]]  # with their states


@frozen
class Result:
    name: str
    costs: Mapping[str, Mapping[str, Cost]] = field(factory=dict)  # by size and state
    failures: Mapping[str, str] = field(factory=dict)  # by size


class Bench:
    def __init__(self, worlds: Mapping[str, World], samples: int, *, is_detailed: bool) -> None:
        _import_all()
        self._samples, self._is_detailed = samples, is_detailed
        # The first sample in a new process also pays for copying its memory, so it is thrown away.
        self._first = _start(worlds[USUAL])
        self._worlds = {size: [_start(x) for _ in range(samples)] for size, x in worlds.items()}

    def results(self, cases: Sequence[Case], processes: int) -> Iterator[Result]:
        global _task  # noqa: PLW0603 - a forked process inherits it, so nothing is pickled
        _task = lambda index: self._measure(cases[index])  # noqa: E731
        gc.collect()
        gc.freeze()
        forks = multiprocessing.get_context("fork")
        with among_sample_files(), forks.Pool(processes, gc.disable, maxtasksperchild=1) as pool:
            results = pool.imap(_run_task, range(len(cases)))
            yield from (results.next(_LONGEST_CASE_S) for _ in cases)

    def _measure(self, case: Case) -> Result:
        costs, failures = {}, {}
        for size, worlds in self._worlds.items():
            try:
                if size == USUAL:
                    take_samples = self._choose_samples(case)
                costs[size] = _by_state(take_samples(case, worlds))
            except (Exception, SystemExit) as error:  # noqa: BLE001 - one row must not end the run
                failures[size] = f"{type(error).__name__}: {error}"[:300]
                worlds[0].servers.table.roll_back()
                if size == USUAL:
                    break
        return Result(case.name, costs, failures)

    def _choose_samples(self, case: Case) -> Callable[[Case, Sequence[World]], _Samples]:
        """Try the case, to see whether it can be repeated, and undo it."""
        table = self._first.servers.table
        actions.prepare(self._first, case)()
        kinds = {row.partition(b"/")[0] for row, _, _ in table.written}
        run_caused(self._first.servers, 0)
        table.roll_back()
        if kinds - {b"jobs"} or not case.is_repeatable:
            return self._write
        return self._read_with_jobs if kinds else self._read

    def _read_with_jobs(self, case: Case, worlds: Sequence[World]) -> _Samples:
        yield from self._write(case, worlds[1:])
        yield from self._read(case, worlds)

    def _write(self, case: Case, worlds: Sequence[World]) -> _Samples:
        for world in worlds:
            table = world.servers.table
            send = actions.prepare(world, case)
            first_write = len(table.written)
            request = self._cost(world, send)
            jobs = self._cost(world, partial(run_caused, world.servers, first_write))
            table.roll_back()
            yield ONCE, request
            if jobs.writes:
                yield JOBS, jobs
            if request.ms + jobs.ms > _SLOW_MS:
                return

    def _read(self, case: Case, worlds: Sequence[World]) -> _Samples:
        world = worlds[0]
        actions.prepare(world, case)()
        for state in (REPEATED, CHANGED):
            for _ in range(self._samples):
                if state == CHANGED:
                    actions.change(world, case)
                cost = self._cost(world, actions.prepare(world, case))
                yield state, cost
                if cost.ms > _SLOW_MS:
                    break

    def _cost(self, world: World, work: Callable[[], int]) -> Cost:
        return cost_of(work, world.servers.table, is_detailed=self._is_detailed)


def _run_task(index: int) -> Result:
    return _task(index)


def _by_state(samples: _Samples) -> dict[str, Cost]:
    by_state = defaultdict(list)
    for state, cost in samples:
        by_state[state].append(cost)
    return {state: typical(costs) for state, costs in by_state.items()}


def _start(original: World) -> World:
    """Return the world with servers that have been running for a while."""
    world = original.on(Servers(original.present, MeteredTable))
    world.count_from(1_000_000)
    web = Path(penncloud.web.__file__).parent
    for path in web.glob("**/templates/*.html"):
        package = path.parent.parent.relative_to(web).as_posix()
        name = path.name if package == "core" else f"{package}/{path.name}"
        world.servers.context.templates.get_template(name)
    use(world)
    world.servers.table.keep_changes()
    return world


def _import_all() -> None:
    """Otherwise each process would import again what the servers import at its first use."""
    for package in (penncloud.services, penncloud.web):
        for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
            if not module.name.endswith("__main__"):
                import_module(module.name)
