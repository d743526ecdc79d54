"""One torture run: set up a cluster, run rounds of workloads and faults, check each round, clean up.

    start      users start with row names that no earlier round has used
    faults     faults begin and end while the users work
    healed     all faults have ended; users continue for a moment, then stop
    final      all operations must succeed, and every tablet must have all its copies again
    check      the histories of all processes are merged and checked

Rounds are short, so that the linearizability check and the memory use stay small. The run ends with the first
round that has violations, or when its time is over.
"""

from __future__ import annotations

import os
import random
import re
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, Final

from attrs import define, field, frozen
from twisted.internet.defer import Deferred, FirstError, gatherResults
from twisted.internet.interfaces import IDelayedCall
from twisted.internet.task import LoopingCall, deferLater
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from tests.harness.torture.client import WORKLOADS
from tests.harness.torture.client_process import ClientFailed, ClientProcess
from tests.harness.torture.client_protocol import (
    CheckHistories,
    ClientConfig,
    FinalReads,
    GetTablets,
    StartUsers,
    StopUsers,
    TabletStatus,
    WriteReport,
    frontend_of,
)
from tests.harness.torture.faults import Damage, Fault, Victims, draw
from tests.harness.torture.results import FaultRecord, Results, read_reports
from tests.harness.torture.steal_time import StealTime
from tests.harness.torture.testbed import Testbed

# Maximum duration of the faults of a round, and time for which users continue afterwards.
ROUND_S: Final = 60.0
HEALED_S: Final = 3.0
# Time limit for a new cluster to serve, and for a cluster to recover after the last fault.
READY_S: Final = 90.0
# Attempts of the final reads while the hypervisor steals more than this share of the CPU time.
_TRIES: Final = 10
_MAX_STEAL: Final = 0.3
# Interval at which the coordinators are asked for the tablets.
_POLL_S: Final = 0.25
# Time that an exclusive fault waits for a healthy cluster.
_RECOVERY_S: Final = 15.0
# Maximum number of log lines that are reported per server.
_MAX_ERRORS: Final = 3
# Log lines that indicate a bug.
_INTERNAL_ERROR: Final = re.compile(
    r"#critical\]|Unhandled [Ee]rror|Traceback \(most recent call last\)|of a checkpoint are missing"
)
# These indicate a bug only in a run that damages no files.
_DAMAGE_REPORT: Final = re.compile(r"#critical\] (the log|tablet \d+) is damaged: ")


@frozen
class RunOptions:
    """`length_s` is the duration of all rounds, without start and end of the cluster."""

    seed: int
    length_s: float
    nemeses: tuple[str, ...]
    gap_s: float = 0.05
    deadline_s: float = 10.0
    writers: int = 4
    readers: int = 2


@define(eq=False)
class _Active:
    """An active fault. `timer` ends it."""

    fault: Fault
    begun_s: float
    timer: IDelayedCall | None = None


@define(eq=False)
class Run:
    """`print` receives progress messages."""

    _environment: Environment
    _testbed: Testbed
    _options: RunOptions
    _directory: Path
    _print: Callable[[str], None]
    results: Results = field(factory=Results)
    _begun_s: float = 0.0
    _clients: list[ClientProcess] = field(factory=list)
    _auditor: ClientProcess | None = None
    _tablets: list[TabletStatus] | None = None
    _copies: int = 1
    _active: list[_Active] = field(factory=list)
    _is_polling: bool = False

    log = Logger()

    async def execute(self) -> None:
        """Execute all rounds. Raises ClientFailed. `end` must be called in any case."""
        clock = self._environment.reactor
        self._begun_s = clock.seconds()
        self._testbed.start()
        self._start_clients()
        await self._wait_until_ready()
        polling = LoopingCall(self._poll_tablets)
        polling.clock = clock
        polling.start(_POLL_S).addErrback(
            lambda failure: self.log.failure("polling tablets failed", failure)
        )
        try:
            end_s = clock.seconds() + self._options.length_s
            while clock.seconds() < end_s - 1 and not self.results.violations:
                await self._round(min(ROUND_S, end_s - clock.seconds()))
        finally:
            polling.stop()

    async def end(self) -> None:
        """Stop all processes, clean up and check the servers' logs."""
        clients = [*self._clients, *([self._auditor] if self._auditor else [])]
        for client in clients:
            client.kill()
        await gatherResults([client.ended for client in clients])
        await self._testbed.remove()
        self.results.add_violations(self._internal_errors())

    # -- start -----------------------------------------------------------------------------------

    def _start_clients(self) -> None:
        for name in (*self._testbed.clients, self._testbed.auditor):
            client = ClientProcess(name, self._environment.reactor)
            is_auditor = name == self._testbed.auditor
            client_config = ClientConfig(
                name=name,
                parent=os.getpid(),
                coordinators=self._testbed.cluster.coordinators,
                tls_dir=self._testbed.cluster.tls_dir,
                begun_s=self._begun_s,
                node=is_auditor,
            )
            client.start(client_config, self._testbed.command_prefix(name))
            if is_auditor:
                self._auditor = client
            else:
                self._clients.append(client)

    async def _wait_until_ready(self) -> None:
        """Wait until every tablet has a primary. Raises ClientFailed."""
        if not await self._wait_until_healthy(READY_S):
            raise ClientFailed(f"the cluster is not ready after {READY_S:g} s")
        assert self._tablets is not None
        self._copies = min(tablet.copies for tablet in self._tablets)
        self._print(f"cluster ready: {len(self._tablets)} tablets with {self._copies} copies")

    # -- tablets ---------------------------------------------------------------------------------

    @property
    def _now_s(self) -> float:
        """Return the time since the start of the run."""
        seconds: float = self._environment.reactor.seconds()
        return seconds - self._begun_s

    async def _update_tablets(self) -> None:
        assert self._auditor is not None
        answer = await self._auditor.call(GetTablets)
        self._tablets = answer.tablets
        if answer.tablets is not None:
            self.results.record_tablets(answer.tablets, self._now_s)

    def _poll_tablets(self) -> None:
        """Start an update unless one is running: it takes long while coordinators are down."""
        if not self._is_polling:
            self._is_polling = True
            update = Deferred.fromCoroutine(self._update_tablets())
            update.addErrback(lambda failure: failure.trap(ClientFailed) and None)
            update.addBoth(self._poll_ended)

    def _poll_ended(self, _: object) -> None:
        self._is_polling = False

    def _is_healthy(self) -> bool:
        return bool(self._tablets) and all(
            tablet.state == "ok" and tablet.copies >= self._copies for tablet in self._tablets or ()
        )

    async def _wait_until_healthy(self, seconds: float) -> bool:
        clock = self._environment.reactor
        until_s = clock.seconds() + seconds
        while True:
            await self._update_tablets()
            if self._is_healthy():
                return True
            if clock.seconds() >= until_s:
                return False
            await deferLater(clock, _POLL_S)

    # -- a round ---------------------------------------------------------------------------------

    async def _round(self, length_s: float) -> None:
        number = self.results.rounds + 1
        auditor, clients = self._auditor, self._clients
        assert auditor is not None
        begun_s = self._now_s
        names = list(WORKLOADS)
        seed = f"{self._options.seed}/{number}"
        parameters: dict[str, Any] = {
            "prefix": f"r{number}-",
            "workloads": names,
            "seed": seed,
            "gap_s": self._options.gap_s,
            "deadline_s": self._options.deadline_s,
        }
        self._testbed.certify("http", frontend_of(parameters["prefix"]))
        await auditor.call(StartUsers, **parameters, writers=0, readers=0)
        users = {"writers": self._options.writers, "readers": self._options.readers}
        await self._call_all(clients, StartUsers, **parameters, **users)
        await self._inject_faults(random.Random(seed), length_s)
        fault_phase_s = self._now_s - begun_s
        await deferLater(self._environment.reactor, HEALED_S)
        await self._call_all(clients, StopUsers)
        violations = await self._run_final_reads([*clients, auditor])
        files = [str(self._directory / f"{client.name}.report") for client in clients]
        await _gather(
            [
                client.call(WriteReport, file=file)
                for client, file in zip(clients, files, strict=True)
            ]
        )
        self.results.add_round(read_reports(files), begun_s, fault_phase_s)
        if not violations:
            checked = await auditor.call(CheckHistories, files=files)
            violations += checked.violations
            violations += [f"undecided: {text}" for text in checked.undecided]
        self.results.add_violations(f"round {number}: {text}" for text in violations)
        for file in files:
            if not violations:
                Path(file).unlink()
        counts = self.results.counts
        self._print(
            f"round {number}: {counts['operations']:,} operations so far, {counts['ok']:,} ok;"
            f" {len(self.results.faults)} faults, {len(self.results.takeovers)} takeovers,"
            f" {len(self.results.violations)} violations"
        )

    async def _run_final_reads(self, clients: list[ClientProcess]) -> list[str]:
        """Return the violations of the final reads. Repeat them if the machine lacked CPU time."""
        for left in reversed(range(_TRIES)):
            steal_time, violations = StealTime(), []
            if not await self._wait_until_healthy(READY_S):
                violations.append(
                    f"liveness: {READY_S:g} s after the last fault {self._describe_unhealthy()}"
                )
            for client in clients:
                violations += (await client.call(FinalReads)).violations
            share = steal_time.share
            if not violations or not left or share < _MAX_STEAL:
                break
            self._print(
                f"repeating the final reads, because the hypervisor took {share:.0%}"
                f" of the CPU time: {violations[0]}"
            )
        return violations

    async def _call_all(
        self, clients: list[ClientProcess], command: type[Any], **fields: Any
    ) -> None:
        await _gather([client.call(command, **fields) for client in clients])

    def _describe_unhealthy(self) -> str:
        if not self._tablets:
            return "the coordinators do not answer"
        bad = [
            f"tablet {tablet.id} is {tablet.state} with {tablet.copies} copies"
            for tablet in self._tablets
            if tablet.state != "ok" or tablet.copies < self._copies
        ]
        return ", ".join(bad[:3])

    # -- faults ----------------------------------------------------------------------------------

    async def _inject_faults(self, rng: random.Random, length_s: float) -> None:
        """Inject the faults of a round. Returns when all have ended."""
        clock, testbed = self._environment.reactor, self._testbed
        victims = Victims(
            tuple(testbed.of("coordinator")), tuple(testbed.of("storage")), tuple(testbed.clients)
        )
        begun_s = clock.seconds()
        try:
            for fault in draw(rng, victims, self._options.nemeses, length_s):
                await deferLater(clock, max(0.0, begun_s + fault.at_s - clock.seconds()))
                if fault.is_exclusive and not await self._can_begin_exclusive():
                    self.results.counts["faults skipped"] += 1
                    continue
                if clock.seconds() - begun_s >= length_s:
                    break
                await self._begin(fault)
                if fault.is_exclusive:
                    await self._wait_for_faults()
                    await self._wait_until_healthy(_RECOVERY_S)
            await self._wait_for_faults()
            await deferLater(clock, max(0.0, begun_s + length_s - clock.seconds()))
        finally:
            self._end_all()

    async def _begin(self, fault: Fault) -> None:
        self.log.info("{fault} for {seconds:.1f} s", fault=str(fault), seconds=fault.duration_s)
        active = _Active(fault, self._now_s)
        self._active.append(active)
        # Applying a fault may take longer than its duration on a busy machine, so start the timer
        # afterwards.
        await fault.begin(self._testbed)
        active.timer = self._environment.reactor.callLater(fault.duration_s, self._end, active)

    def _end(self, active: _Active) -> None:
        if active.timer is not None and active.timer.active():
            active.timer.cancel()
        self._active.remove(active)
        fault = active.fault
        fault.end(self._testbed)
        reports = FaultRecord(fault.kind, str(fault), active.begun_s, self._now_s)
        self.results.faults.append(reports)

    def _end_all(self) -> None:
        for active in list(self._active):
            self._end(active)

    async def _wait_for_faults(self) -> None:
        while self._active:
            await deferLater(self._environment.reactor, 0.05)

    async def _can_begin_exclusive(self) -> bool:
        """Wait until no fault is active and every tablet has several copies. Return False on timeout."""
        if self._copies < 2:
            return False
        await self._wait_for_faults()
        return await self._wait_until_healthy(_RECOVERY_S)

    # -- end -------------------------------------------------------------------------------------

    def _internal_errors(self) -> Iterator[str]:
        """Return the log lines of all servers that indicate a bug."""
        for server in self._testbed.servers:
            path = self._testbed.log(server)
            found = 0
            for file in sorted(path.parent.glob(f"{path.name}*")):
                for line in file.read_text("utf-8", "replace").splitlines():
                    if self._indicates_bug(line) and found < _MAX_ERRORS:
                        found += 1
                        yield f"internal error: {server}: {line.strip()[:200]} (see {file})"

    def _indicates_bug(self, line: str) -> bool:
        if Damage.kind in self._options.nemeses and _DAMAGE_REPORT.search(line):
            return False
        return bool(_INTERNAL_ERROR.search(line))


async def _gather[T](parameters: Sequence[Deferred[T]]) -> list[T]:
    """Wait for all results. Raises the first failure itself instead of FirstError."""
    try:
        return await gatherResults(parameters, consumeErrors=True)
    except FirstError as error:
        error.subFailure.raiseException()
        raise AssertionError from error
