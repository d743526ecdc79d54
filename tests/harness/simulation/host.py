"""A simulated host: address, disk, clock and one program.

Each start of the program gets a new `Environment` and the disk as the last run left it. A program that
fails to start, or whose disk fails, is restarted after a delay, as an agent or systemd would do.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final, Protocol

from attrs import define
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.python.failure import Failure

import tests.harness.power_loss  # noqa: F401 (changes how locks are released)
from penncloud.platform.disks.disk import Disk
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from tests.harness.simulation.disk import DiskQuality, SimulatedDisk
from tests.harness.simulation.process import Process
from tests.harness.simulation.timeline import Event

if TYPE_CHECKING:
    from tests.harness.simulation.world import World

# Wall clock at the start of every run; the value is arbitrary.
EPOCH_S: Final = 1_750_000_000.0
RESTART_S: Final = 0.5
# A program that takes longer to stop is killed.
STOP_WITHIN_S: Final = 15.0


class Node(Protocol):
    """The program, with the interface of the nodes that the taps run."""

    async def start(self) -> None: ...

    async def stop(self) -> None: ...


Build = Callable[[Environment, Disk], Node]


@define
class Counts:
    """Counters of one host."""

    starts: int = 0
    kills: int = 0
    pauses: int = 0
    disk_failures: int = 0


class Host:
    """`clock_rate`: seconds that the host's clock advances per simulated second."""

    def __init__(
        self,
        world: World,
        name: str,
        address: str,
        build: Build,
        *,
        clock_rate: float = 1.0,
        wall_skew_s: float = 0.0,
        quality: DiskQuality | None = None,
        capacity_bytes: int = 2**40,
    ) -> None:
        self.world = world
        self.name = name
        self.address = address
        self.clock_rate = clock_rate
        self.clock_origin_s = 1000.0
        self.wall_skew_s = wall_skew_s
        self.powered = True
        self.counts = Counts()
        self.process: Process | None = None
        self.node: Node | None = None
        # Whether the program has started, and failed attempts since it last did.
        self.is_serving = False
        self.failed_starts = 0
        # Whether a fault corrupted its disk. Its program may then log critical errors.
        self.is_corrupted = False
        self._build = build
        self._full_bytes = capacity_bytes
        self._quality = quality or DiskQuality()
        # The process that is being stopped. A second `restart` does not stop it again.
        self._stopping: Process | None = None
        self._pending_start: Event | None = None
        # References to killed programs: garbage collection would run their `finally` blocks at a
        # random time.
        self._killed_processes: list[tuple[Process, Node | None]] = []
        # The clock of the disk starts with the program.
        self.disk = SimulatedDisk(Clock(), self._rng("disk"), self._quality, capacity_bytes)

    @property
    def up(self) -> bool:
        """Whether the program runs (it may be paused)."""
        return self.process is not None

    def _rng(self, purpose: str) -> random.Random:
        """Return a generator for this start of the program. It does not depend on earlier starts."""
        return self.world.random(f"{self.name}/{self.counts.starts}/{purpose}")

    # -- the program -----------------------------------------------------------------------------

    def start(self) -> None:
        """Switch the host on and start the program."""
        self.powered = True
        if self._pending_start is not None:
            self._pending_start.cancel()
            self._pending_start = None
        if self.process is not None:
            return
        self.counts.starts += 1
        world = self.world
        process = self.process = Process(self, world.next_pid())
        self.disk = self.disk.restarted(
            process, self._rng("disk"), lambda: self.kill(power=True, back_in_s=RESTART_S)
        )
        self.disk.on_failure(lambda _: self._disk_failed(process))
        environment = Environment(
            reactor=process,
            now=lambda: EPOCH_S + self.wall_skew_s + process.seconds(),
            random=self._rng("program"),
            entropy=self._rng("entropy").randbytes,
            run_in_thread=process.run_in_thread,
            pid=process.pid,
        )
        world.trace.record(self.name, f"starts as {process.pid}")
        process.execute(self._run, process, environment)

    def _run(self, process: Process, environment: Environment) -> None:
        node = self.node = self._build(environment, self.disk)
        starting = Deferred.fromCoroutine(_coroutine(node.start()))
        starting.addCallbacks(
            self._started, self._not_started, callbackArgs=(process,), errbackArgs=(process,)
        )

    def _started(self, _: None, process: Process) -> None:
        if process is self.process:
            self.is_serving, self.failed_starts = True, 0

    def _not_started(self, failure: Failure, process: Process) -> None:
        if not failure.check(PennCloudError):
            self.world.report_error(self.name, failure)
        if process is self.process:
            self.failed_starts += 1
            self.world.trace.record(self.name, "cannot start")
            self.world.trace.note(self.name, failure.getErrorMessage())
            self._kill_and_restart(RESTART_S)

    def _disk_failed(self, process: Process) -> None:
        """Restart the program, but not in the middle of the current event."""
        self.counts.disk_failures += 1
        self.world.timeline.after(0, self._restart_after_disk_failure, process)

    def _restart_after_disk_failure(self, process: Process) -> None:
        if process is self.process:
            self.world.trace.record(self.name, "ends: its disk has failed")
            self._kill_and_restart(RESTART_S)

    def _kill_and_restart(self, back_in_s: float) -> None:
        self.kill(power=False, back_in_s=back_in_s)

    # -- faults ----------------------------------------------------------------------------------

    def kill(self, power: bool, back_in_s: float | None = None) -> None:
        """Kill the program (SIGKILL), or with `power` switch off the whole host.

        It restarts after `back_in_s` seconds; with None, when `start` is called.
        """
        if self.process is None:
            return
        self.counts.kills += 1
        self.world.trace.record(self.name, "loses its power" if power else "is killed")
        process, self.process = self.process, None
        self.powered, self.is_serving = not power, False
        process.kill(power)
        self._killed_processes.append((process, self.node))
        self.node = None
        if back_in_s is not None:
            self._pending_start = self.world.timeline.after(back_in_s, self.start)

    def restart(self) -> None:
        """Stop the program cleanly and start it again."""
        process, node = self.process, self.node
        if process is None or node is None or process.paused or process is self._stopping:
            return
        self._stopping = process
        self.world.trace.record(self.name, "stops in order")
        process.execute(self._stop, process, node)
        self.world.timeline.after(STOP_WITHIN_S, self._stopped, process)

    def _stop(self, process: Process, node: Node) -> None:
        stopping = Deferred.fromCoroutine(_coroutine(node.stop()))
        stopping.addErrback(self._not_stopped)
        stopping.addCallback(lambda _: self.world.timeline.after(0, self._stopped, process))

    def _not_stopped(self, failure: Failure) -> None:
        if not failure.check(PennCloudError):
            self.world.report_error(self.name, failure)

    def _stopped(self, process: Process) -> None:
        if process is self.process:
            self._kill_and_restart(0.1)

    def pause(self) -> None:
        """Pause the program (SIGSTOP). Its connections stay open."""
        if self.process is not None and not self.process.paused:
            self.counts.pauses += 1
            self.world.trace.record(self.name, "is paused")
            self.process.pause()

    def resume(self) -> None:
        if self.process is not None and self.process.paused:
            self.world.trace.record(self.name, "goes on")
            self.process.resume()

    def wipe(self) -> None:
        """Replace the disk by an empty one. The program must not be running."""
        assert self.process is None
        self.is_corrupted = False
        self.disk = SimulatedDisk(Clock(), self._rng("wiped disk"), self._quality, self._full_bytes)

    def set_disk_full(self, is_full: bool) -> None:
        """Fill the disk, or restore its capacity."""
        if is_full:
            self.disk.fill()
        else:
            self.disk.capacity_bytes = self._full_bytes


async def _coroutine(awaitable: Any) -> None:
    await awaitable
