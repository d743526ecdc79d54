"""Measures the CPU time of a write in the storage servers, without kernel, disk and clients.

`python -m bench.write_path [--clients 1,16,64,256] [--tablets N] [--seconds S] [--profile FILE]`
runs three production storage servers in the simulation. Each client writes 100 bytes at a
time for S simulated seconds. The CPU time of this process during events of the storage servers is
measured, including the simulated sockets and disk. Runs are deterministic, so two versions can be
compared by their calls too (`--profile`, for pstats).
"""

from __future__ import annotations

import argparse
import cProfile
import time
from collections.abc import Callable
from typing import Any, Final

from attrs import frozen

from tests.harness.checkers.workload import Access
from tests.harness.simulation.cluster import Cluster, Settings
from tests.harness.simulation.disk import DiskQuality
from tests.harness.simulation.process import Process
from tests.harness.simulation.world import World

_WARM_UP_S: Final = 3.0
_VALUE: Final = b"x" * 100


class _Measured(World):
    """A world that measures the CPU time of the storage servers."""

    def __init__(self) -> None:
        super().__init__(1)
        self.cpu_ns = 0
        self.events = 0
        self.profile: cProfile.Profile | None = None

    def run_as(self, process: Process, call: Callable[..., object], *arguments: Any) -> None:
        if not process.host.name.startswith("storage"):
            super().run_as(process, call, *arguments)
            return
        self.events += 1
        if self.profile is not None:
            self.profile.enable()
        begun = time.process_time_ns()
        try:
            super().run_as(process, call, *arguments)
        finally:
            self.cpu_ns += time.process_time_ns() - begun
            if self.profile is not None:
                self.profile.disable()


class _Load:
    """Clients that write continuously, each to its own rows."""

    def __init__(self) -> None:
        self.written = 0
        self._clients = 0

    async def run(self, access: Access) -> None:
        self._clients += 1
        number, count = self._clients, 0
        while True:
            count += 1
            await access.table.put(b"row%d-%d" % (number, count % 1000), b"col", _VALUE)
            self.written += 1


async def _nothing(access: Access) -> None:
    pass


@frozen
class Cost:
    """Average cost of a write, summed over all three servers."""

    writes: int
    cpu_us: float
    events: float
    disk_operations: float


def measure(
    clients: int, seconds: float, profile: cProfile.Profile | None = None, tablets: int = 1
) -> Cost:
    """Measure the writes of `clients` clients. Raises RuntimeError if a server reports an error."""
    world, load = _Measured(), _Load()
    network = world.network.quality
    network.split_rate, network.min_latency_s, network.max_latency_s = 0.0, 0.00005, 0.0001
    settings = Settings(
        frontends=0,
        tablets=tablets,
        clients=clients,
        memtable_bytes=32 * 1024 * 1024,
        clock_error=0.0,
        disk=DiskQuality(stall_rate=0.0),
    )
    cluster = Cluster(world, settings, load.run, _nothing)
    cluster.start(1.0)
    world.run(_WARM_UP_S)
    written, events, cpu_ns = load.written, world.events, world.cpu_ns
    synced = sum(host.disk.operations for host in cluster.storages)
    world.profile = profile
    world.run(seconds)
    if world.errors:
        raise RuntimeError(world.errors[0])
    writes = load.written - written
    operations = sum(host.disk.operations for host in cluster.storages) - synced
    return Cost(
        writes,
        (world.cpu_ns - cpu_ns) / writes / 1000,
        (world.events - events) / writes,
        operations / writes,
    )


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.write_path", description=__doc__)
    parser.add_argument("--clients", default="1,16,64,256")
    parser.add_argument("--tablets", type=int, default=1)
    parser.add_argument("--seconds", type=float, default=1.0)
    parser.add_argument(
        "--profile", metavar="FILE", help="write a profile of the servers' calls in all runs"
    )
    arguments = parser.parse_args()
    profile = cProfile.Profile(time.process_time) if arguments.profile else None
    print(" clients   writes   CPU us/write  events/write  disk operations/write")
    for clients in arguments.clients.split(","):
        cost = measure(int(clients), arguments.seconds, profile, arguments.tablets)
        print(
            f"{clients:>8} {cost.writes:>8} {cost.cpu_us:>13.0f} {cost.events:>12.2f}"
            f" {cost.disk_operations:>22.2f}",
            flush=True,
        )
    if profile is not None:
        profile.dump_stats(arguments.profile)


if __name__ == "__main__":
    main()
