"""One simulated run of a cluster: workloads under faults, then checks.

    start     all hosts start; faults may begin before the cluster serves
    faults    workloads run while faults begin and end
    healed    all faults end and all hosts restart; workloads continue for a moment
    final     workloads have stopped; every operation must succeed, and the final state is read
    check     the histories are checked

`Limits` shorten a run to its first faults or first seconds, to find the shortest failing run.
"""

from __future__ import annotations

import gc
import random
from collections.abc import Callable
from typing import Any, Final, Protocol

from attrs import define, field, frozen
from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater
from twisted.python.failure import Failure

from penncloud.store.lsm.entry import PutEffect
from penncloud.store.server.quarantine import quarantined_entries, quarantined_files
from tests.harness.checkers.workload import Access, LivenessError, User, Workload
from tests.harness.simulation.cluster import Cluster, Settings, random_settings
from tests.harness.simulation.faults import Fault, Victims
from tests.harness.simulation.nemeses import Nemesis, draw_faults
from tests.harness.simulation.process import Process
from tests.harness.simulation.raft_invariants import RaftInvariants
from tests.harness.simulation.replication_invariants import ReplicationInvariants
from tests.harness.simulation.timeline import Livelock
from tests.harness.simulation.world import World

# Time for which workloads continue after the last fault.
HEALED_S: Final = 2.0
# Time limits: for pending operations to end (above the longest deadline), for the final operations, and for
# replicas to converge without load.
STOP_WITHIN_S: Final = 30.0
FINAL_WITHIN_S: Final = 120.0
CONVERGED_WITHIN_S: Final = 60.0
PURGED_WITHIN_S: Final = 60.0
# Different server errors that are reported per run.
MAX_ERRORS: Final = 5


@frozen
class Limits:
    """Maximum number of faults and duration of the fault phase. None: unlimited."""

    faults: int | None = None
    until_s: float | None = None


NO_LIMITS: Final = Limits()


@define
class Result:
    """Outcome of one run. Two runs of one seed have the same `digest`."""

    scenario: str
    seed: int
    violations: list[str] = field(factory=list)
    digest: str = ""
    plan: list[str] = field(factory=list)
    counts: dict[str, float] = field(factory=dict)
    fault_count: int = 0
    fault_phase_s: float = 0.0
    trace: list[str] = field(factory=list)

    @property
    def failed(self) -> bool:
        return bool(self.violations)


class Scenario(Protocol):
    """A kind of simulation that can be run with any seed."""

    @property
    def name(self) -> str: ...

    @property
    def about(self) -> str:
        """One line for `--help` and documentation."""
        ...

    def simulate(
        self, seed: int, limits: Limits = NO_LIMITS, keep_trace: bool = False
    ) -> Result: ...


@frozen
class ClusterScenario:
    """A cluster with workloads and nemeses. Each seed uses some of them."""

    name: str  # part of the seed of all random numbers
    about: str
    workloads: tuple[Callable[[random.Random], Workload], ...]
    nemeses: tuple[Nemesis, ...]
    settings: Settings = field(factory=Settings)
    # Bounds of the duration of the fault phase.
    fault_phase_s: tuple[float, float] = (5.0, 25.0)
    # Workloads that every seed uses.
    always: tuple[Callable[[random.Random], Workload], ...] = ()
    cluster: type[Cluster] = Cluster
    stop_within_s: float = STOP_WITHIN_S

    def simulate(self, seed: int, limits: Limits = NO_LIMITS, keep_trace: bool = False) -> Result:
        """Run one seed. Every error becomes a violation of the result."""
        world = World(f"{self.name}/{seed}", keep_trace)
        run = _Run(self, world, seed, limits)
        # Garbage collection would run `finally` blocks of killed programs at a random time.
        gc.collect()
        gc.disable()
        try:
            run.execute()
            return run.check()
        finally:
            gc.enable()


class _Run:
    def __init__(self, scenario: ClusterScenario, world: World, seed: int, limits: Limits) -> None:
        self.result = Result(scenario.name, seed)
        self._world = world
        rng = world.random("plan")
        self._settings = random_settings(rng, world.random("modes"), scenario.settings)
        self._gap_s = rng.choice((0.05, 0.2, 0.5))
        self._writers = rng.choice((1, 3))
        self._readers = rng.choice((0, 1, 2))
        self._deadline_s = rng.choice((2.0, 5.0, 15.0))
        self._stop_within_s = scenario.stop_within_s
        chosen = [kind for kind in scenario.workloads if rng.random() < 0.6]
        kinds = [*scenario.always, *chosen] or [rng.choice(scenario.workloads)]
        self._workloads = [kind(world.random(f"workload/{n}")) for n, kind in enumerate(kinds)]
        network = world.network.quality
        network.max_latency_s = rng.choice((0.0005, 0.005, 0.05))
        if scenario.settings.fast:
            network.max_latency_s, self._gap_s, self._readers = 0.0005, 0.05, 2
        network.split_rate = rng.choice((0.05, 0.5))
        fault_phase_s = rng.uniform(*scenario.fault_phase_s)
        first_s = rng.uniform(0.0, 4.0)
        faults: list[Fault] = []
        if scenario.nemeses:
            victims = Victims.of(self._settings)
            faults = draw_faults(
                world.random("faults"), victims, scenario.nemeses, first_s, fault_phase_s
            )
        self._fault_phase_s = fault_phase_s if limits.until_s is None else limits.until_s
        self._faults = [f for f in faults if f.at_s < self._fault_phase_s][: limits.faults]
        self._stopping = False
        self._active_users: dict[object, Process] = {}
        self._auditor: Access | None = None
        self._cluster = scenario.cluster(
            world, self._settings, self._start_users, self._start_auditor
        )
        self._raft = RaftInvariants(self._cluster.coordinators)
        self._replication = ReplicationInvariants(
            self._cluster.storages, self._cluster.replication_factor, self._cluster.tablets
        )
        world.observers["raft"] = self._raft.observe
        world.observers["replication"] = self._replication.observe
        self.result.fault_count = len(self._faults)
        self.result.fault_phase_s = self._fault_phase_s
        self.result.plan = [
            f"{self._settings}",
            f"users pause up to {self._gap_s} s; deadline {self._deadline_s} s; workloads "
            + ", ".join(workload.name for workload in self._workloads),
            *(f"{fault}" for fault in self._faults),
        ]

    # -- phases ----------------------------------------------------------------------------------

    def execute(self) -> None:
        try:
            self._run_phases()
        except Livelock as livelock:
            self._report(f"liveness: time stands still: {livelock}")

    def _run_phases(self) -> None:
        world, cluster = self._world, self._cluster
        cluster.start(world.random("boot").choice((0.0, 2.0)))
        for fault in self._faults:
            world.timeline.after(fault.at_s, self._begin_fault, fault)
        world.run(self._fault_phase_s)
        self.result.counts["answered during faults"] = self._answered()
        world.trace.record("-", "all faults end")
        cluster.heal()
        world.run(HEALED_S)
        self._stopping = True
        if not world.run(self._stop_within_s, self._users_stopped):
            self._report("liveness: operations take longer than their deadline")
            return
        self._run_final_operations()
        deadline_s = world.timeline.now_s + CONVERGED_WITHIN_S
        while (unsettled := cluster.describe_unsettled()) and world.timeline.now_s < deadline_s:
            world.run(0.25)
        if unsettled:
            self._report(f"liveness: after {CONVERGED_WITHIN_S} s {unsettled}")
        cluster.pause_jobs()
        for checker in (self._raft, self._replication):
            if self.result.violations:
                return
            if not world.run(CONVERGED_WITHIN_S, checker.has_converged):
                differences = checker.describe_differences()
                self._report(f"liveness: no agreement in {CONVERGED_WITHIN_S} s: {differences}")
        self._wait_for_purges()

    def _wait_for_purges(self) -> None:
        deleted = [marker for workload in self._workloads for marker in workload.deleted]
        deadline_s = self._world.timeline.now_s + PURGED_WITHIN_S
        for marker in reversed(deleted):
            for host in self._cluster.servers:
                while files := host.disk.files_with(marker):
                    if self._world.timeline.now_s >= deadline_s:
                        self._report(f"{marker!r} was deleted, but {host.name} has it in {files}")
                        return
                    self._world.run(0.5)

    def _begin_fault(self, fault: Fault) -> None:
        self._world.trace.record("-", f"{fault}")
        fault.begin(self._cluster)
        remaining_s = max(0.0, self._fault_phase_s - self._world.timeline.now_s)
        self._world.timeline.after(min(fault.duration_s, remaining_s), fault.end, self._cluster)

    def _users_stopped(self) -> bool:
        return all(process.dead for process in self._active_users.values())

    def _run_final_operations(self) -> None:
        world = self._world
        process, access = self._cluster.auditor.process, self._auditor
        assert process is not None
        assert access is not None
        user = self._user("auditor", access)
        outcome: list[object] = []

        async def settle() -> None:
            for workload in self._workloads:
                await workload.settle(user)

        def begin() -> None:
            Deferred.fromCoroutine(settle()).addBoth(outcome.append)

        world.timeline.after(0, process.execute, begin)
        if not world.run(FINAL_WITHIN_S, lambda: bool(outcome)):
            self._report(f"liveness: the final operations take longer than {FINAL_WITHIN_S} s")
        elif isinstance(outcome[0], Failure):
            failure = outcome[0]
            if failure.check(LivenessError):
                self._report(f"liveness: {failure.getErrorMessage()}")
            else:
                world.report_error("auditor", failure)

    def _report(self, violation: str) -> None:
        self.result.violations.append(violation)

    # -- users -----------------------------------------------------------------------------------

    def _user(self, name: str, access: Access) -> User:
        timeline = self._world.timeline
        rng = self._world.random(f"user/{name}")
        return User(name, access, rng, lambda: timeline.now_s, self._deadline_s)

    async def _start_auditor(self, access: Access) -> None:
        self._auditor = access

    async def _start_users(self, access: Access) -> None:
        """Start the users of one client host. Each performs one operation at a time."""
        process: Process = access.environment.reactor
        host = process.host
        for number in range(self._writers + self._readers):
            user = self._user(f"{host.name}/{host.counts.starts}/{number}", access)
            if number == 0:
                for workload in self._workloads:
                    workload.start(user)
            key = object()
            self._active_users[key] = process
            running = Deferred.fromCoroutine(self._run_user(user, number >= self._writers))
            running.addErrback(lambda failure: self._world.report_error(host.name, failure))
            running.addCallback(self._user_stopped, key)

    async def _run_user(self, user: User, only_reads: bool) -> None:
        clock: Any = user.access.environment.reactor
        while not self._stopping:
            await deferLater(clock, user.rng.uniform(0, self._gap_s))
            workload = user.rng.choice(self._workloads)
            if not self._stopping:
                await (workload.read(user) if only_reads else workload.step(user))

    def _user_stopped(self, _: object, key: object) -> None:
        self._active_users.pop(key, None)

    # -- checks ----------------------------------------------------------------------------------

    def _answered(self) -> int:
        return sum(workload.counts()[0] for workload in self._workloads)

    def _lost_without_trace(self) -> list[str]:
        """Return a violation if confirmed writes are lost (async mode) and not in a server's quarantine."""
        lost = {value for workload in self._workloads for value in workload.lost}
        for host in self._cluster.storages if lost else ():
            for file in quarantined_files(host.disk):
                for entry in quarantined_entries(host.disk, file.name):
                    written = [e.value for e in entry.effects if isinstance(e, PutEffect)]
                    lost -= {value.partition(b" ")[0] for value in written}
        if not lost:
            return []
        return [f"{len(lost)} confirmed writes are lost and in no quarantine, as {min(lost)!r}"]

    def check(self) -> Result:
        world, result = self._world, self.result
        if not result.violations:
            for workload in self._workloads:
                result.violations.extend(workload.check())
                # A history that is too long to check must not count as correct.
                result.violations.extend(f"undecided: {text}" for text in workload.undecided)
        result.violations.extend(self._lost_without_trace())
        result.violations.extend(self._raft.check())
        result.violations.extend(self._replication.check())
        # A server that cannot start repeats its error at each attempt.
        errors = list(dict.fromkeys(world.errors))[:MAX_ERRORS]
        result.violations.extend(f"internal error: {error}" for error in errors)
        hosts = self._cluster.hosts
        result.counts |= {
            "operations": sum(workload.counts()[1] for workload in self._workloads),
            "answered": self._answered(),
            "faults": len(self._faults),
            **self._cluster.counts(),
            "kills": sum(host.counts.kills for host in hosts),
            "pauses": sum(host.counts.pauses for host in hosts),
            "disk failures": sum(host.counts.disk_failures for host in hosts),
            "elections": self._raft.elections,
            "snapshots installed": self._raft.snapshots_installed,
            "takeovers": self._replication.takeovers,
            "rejoins": self._replication.rejoins,
            "checkpoints fetched": self._replication.checkpoints_fetched,
            "splits": self._replication.splits,
            "confirmed writes lost": sum(len(workload.lost) for workload in self._workloads),
            "simulated s": round(world.timeline.now_s, 3),
            "events": world.timeline.count,
        }
        result.digest = world.trace.digest()
        result.trace = world.trace.lines
        return result
