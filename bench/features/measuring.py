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
from contextlib import nullcontext
from functools import cache, partial
from importlib import import_module
from operator import attrgetter
from pathlib import Path

from attrs import evolve, field, frozen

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
ONCE, JOBS, REPEATED, CHANGED = "once", "jobs", "repeated", "changed"
# One sample is enough for slow work.
_SLOW_MS = 50
NOISE_MS = 2.5  # Smaller differences mean nothing.
# A `RowCache` learns the rows of a result from the first read, and keeps the result of the second.
_WARMING_READS = 2
_LONGEST_CASE_S = 900  # A pool does not notice that a process has died.


@frozen
class Result:
    name: str
    costs: Mapping[str, Mapping[str, Cost]] = field(factory=dict)  # by size and state
    failures: Mapping[str, str] = field(factory=dict)  # by size

    def with_faster(self, other: Result) -> Result:
        """Return it with those costs of another measurement that have a shorter time."""
        costs = {size: dict(each) for size, each in self.costs.items()}
        for size, by_state in costs.items():
            for state, cost in other.costs.get(size, {}).items():
                by_state[state] = min(cost, by_state.get(state, cost), key=attrgetter("ms"))
        return evolve(self, costs=costs)


class Bench:
    def __init__(self, worlds: Mapping[str, World], samples: int, *, is_detailed: bool) -> None:
        _import_all()
        self._samples, self._is_detailed = samples, is_detailed
        # The first sample in a new process also pays for copying its memory, so it is thrown away.
        self._first = _start(worlds[USUAL])
        self._worlds = {size: [_start(x) for _ in range(samples)] for size, x in worlds.items()}

    def results(self, cases: Sequence[Case], processes: int) -> Iterator[Result]:
        gc.collect()
        gc.freeze()
        forks = multiprocessing.get_context("fork")
        with forks.Pool(processes, _adopt, (self, cases), maxtasksperchild=1) as pool:
            results = pool.imap(_measure_adopted, range(len(cases)))
            yield from (results.next(_LONGEST_CASE_S) for _ in cases)

    def measure(self, case: Case) -> Result:
        """This uses up the servers."""
        costs: dict[str, dict[str, Cost]] = {}
        failures = {}
        for size, worlds in self._worlds.items():
            try:
                if size == USUAL:
                    writes = self._try(case)
                trial = _Trial(case, costs.get(USUAL, {}), self._samples, self._is_detailed)
                if writes:
                    trial.write(worlds[1:] if case.is_safe else worlds)
                if case.is_safe or not writes:
                    trial.read(worlds[0])
                costs[size] = trial.costs()
            except (Exception, SystemExit) as error:  # noqa: BLE001 - one row must not end the run
                failures[size] = f"{type(error).__name__}: {error}"[:300]
                if size == USUAL:
                    break
        return Result(case.name, costs, failures)

    def _try(self, case: Case) -> bool:
        """Carry out a case, and undo it. Return whether it has written."""
        servers = self._first.servers
        send = actions.prepare(self._first, case)
        before = len(servers.table.written)
        send()
        writes = len(servers.table.written) > before
        run_caused(servers, before)
        servers.table.roll_back()
        return writes or bool(case.row.then)


class _Trial:
    """Takes the samples of a case at one size. One is enough if it is no slower than at the usual size."""

    def __init__(
        self, case: Case, usual: Mapping[str, Cost], samples: int, is_detailed: bool
    ) -> None:
        self._case, self._usual, self._count = case, usual, samples
        self._is_detailed = is_detailed
        self._samples: dict[str, list[Cost]] = defaultdict(list)

    def write(self, worlds: Sequence[World]) -> None:
        for world in worlds:
            table = world.servers.table
            send = actions.prepare(world, self._case)
            jobs = partial(run_caused, world.servers, len(table.written))
            is_enough = [self._take(ONCE, world, send), self._take(JOBS, world, jobs)]
            table.roll_back()
            if all(is_enough):
                return

    def read(self, world: World) -> None:
        prepare: Callable[[], Callable[[], int]] = partial(actions.prepare, world, self._case)
        if self._case.is_prepared_once:
            prepare = cache(prepare)
        for _ in range(_WARMING_READS):
            prepare()()
        # What refuses the request, such as an archived channel, may also refuse the change.
        for state in (REPEATED,) if self._case.is_refused else (REPEATED, CHANGED):
            for _ in range(self._count):
                if state == CHANGED:
                    actions.change(world, self._case)
                if self._take(state, world, prepare()):
                    break

    def costs(self) -> dict[str, Cost]:
        costs = {state: typical(samples) for state, samples in self._samples.items()}
        return {state: cost for state, cost in costs.items() if state != JOBS or cost.writes}

    def _take(self, state: str, world: World, work: Callable[[], int]) -> bool:
        """Take a sample, and return whether no further one is needed."""
        cost = cost_of(work, world.servers.table, is_detailed=self._is_detailed)
        self._samples[state].append(cost)
        if cost.ms > _SLOW_MS or (state == JOBS and not cost.writes):
            return True
        return state in self._usual and cost.ms < self._usual[state].ms + NOISE_MS


def _adopt(bench: Bench, cases: Sequence[Case]) -> None:
    """Begin a forked process. It inherits these arguments, while those of a task are pickled."""
    global _adopted  # noqa: PLW0603 - a pool offers no other place
    _adopted = bench, cases
    gc.disable()


def _measure_adopted(index: int) -> Result:
    bench, cases = _adopted
    is_command = cases[index].row.request.startswith("COMMAND ")
    with among_sample_files() if is_command else nullcontext():
        return bench.measure(cases[index])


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
