"""What runs on the instances: the installation, or a cloud with the users of `bench.day`."""

from __future__ import annotations

import asyncio
import os
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final

from attrs import evolve, frozen

from bench.day.measurements import arrive, run_phase
from bench.day.office import Office, open_office
from bench.day.record import percentile
from bench.day.setups import Servers, wait_until_settled
from bench.day.workload import Day, Organisation
from bench.directories import temporary_directory
from bench.install import Trial, time_up
from bench.micro.instance import Instance, instance
from bench.revisions import WORKING_TREE
from penncloud.deploy.agents.processes import CHILD_MODULE
from tests.processes.cluster import RunningCluster, program_environment
from tests.waiting import PATIENCE_S, wait_until

MIB: Final = 1024 * 1024
_IDLE_S: Final = 3.0
# The machines of the example in scripts/ec2/description.py, without the second one for clients.
_EC2_MACHINES: Final = (
    *((f"coordinator-{number}", f"storage-{number}") for number in (1, 2, 3)),
    ("lb-1", "http-1", "smtp-1", "imap-1"),
)
# No server is stopped, so each of these lines in a log is a false alarm. Equal lines count once.
_FALSE_ALARMS: Final = {
    "servers declared dead": re.compile(r"\S+ does not answer: dead"),
    "new primaries": re.compile(r"tablet \d+: \S+ replaces \S+ as primary in epoch \d+"),
    "new Raft leaders": re.compile(r"is the leader in term \d+"),
}

# The cells of a column of the results, by the title of their row.
Column = dict[str, str]


@frozen
class Trials:
    """`percents` are the shares of a core, each of which is measured for `seconds`."""

    organisation: Organisation
    limit_bytes: int
    percents: Sequence[int]
    seconds: float

    def install(self) -> Column:
        """Measure the first `scripts/up` of a checkout, until it has served a page."""
        with temporary_directory() as name, instance(self.limit_bytes) as machine:
            launcher = machine.write_launcher(Path(name) / "launcher")
            trial = Trial(Path(name), WORKING_TREE.name, is_verbose=False)
            times = time_up(trial, prefix=[launcher])
            return _memory([machine]) | {"duration, s": f"{times.wall_s:.0f}"}

    def one_instance(self, setup: str, data: Path) -> dict[int, Column]:
        with self._office(setup, data) as (office, machine):
            return asyncio.run(self._measure(office, [machine]))

    def ec2(self, data: Path) -> dict[int, Column]:
        """Start a cluster on one instance, which sizes its caches, and then spread its servers.

        Each server starts again as a program of its own, as under systemd. A forked one has the code of all
        roles in its memory.
        """
        with ExitStack() as stack:
            machines = [stack.enter_context(instance(self.limit_bytes)) for _ in _EC2_MACHINES]
            office, _ = stack.enter_context(self._office("cluster", data))
            cluster, pids = office.servers.cluster, office.servers.pids
            for name in pids.keys() - {"agent"}.union(*_EC2_MACHINES):
                cluster.penncloud("node", "stop", name)
            for machine, names in zip(machines, _EC2_MACHINES, strict=True):
                machine.reserve_like(pids["agent"])
                for name in names:
                    pids[name] = stack.enter_context(_moved(cluster, name, machine))
            wait_until_settled(cluster)
            return asyncio.run(self._measure(office, machines))

    @contextmanager
    def _office(self, setup: str, data: Path) -> Iterator[tuple[Office, Instance]]:
        with temporary_directory() as name, instance(self.limit_bytes) as machine:
            python = machine.write_launcher(Path(name) / "python", sys.executable)
            with open_office(setup, data, evolve(WORKING_TREE, python=python), ()) as office:
                yield office, machine

    async def _measure(self, office: Office, machines: Sequence[Instance]) -> dict[int, Column]:
        day, servers = Day(self.organisation, office, speed=1), office.servers
        columns = {}
        async with day.running():
            arrival = await run_phase(day, servers, arrive(day, self.organisation.users))
            if arrival.record.error_count:
                raise SystemExit("the users cannot connect")
            idle = await run_phase(day, servers, asyncio.sleep(_IDLE_S))
            idle_percent = 100 * idle.total_cpu_s / idle.seconds
            for percent in self.percents:
                # An overloaded cloud would need many minutes for its backup.
                with _throttled(machines, percent, longest_s=2 * self.seconds):
                    column = await self._work(day, servers)
                column["idle before, % of a core"] = f"{idle_percent:.0f}"
                columns[percent] = _memory(machines) | column
        return columns

    async def _work(self, day: Day, servers: Servers) -> Column:
        before = _false_alarms(servers)
        work = await run_phase(day, servers, day.work(self.seconds))
        after, requests = _false_alarms(servers), work.record.requests
        return {
            "duration, s": f"{work.seconds:.0f}",
            "requests": f"{len(requests):,}",
            "errors": f"{work.record.error_count:,}",
            "median latency, ms": f"{1000 * percentile(requests, 50):,.0f}",
            "p99 latency, ms": f"{1000 * percentile(requests, 99):,.0f}",
            **{title: str(len(after[title] - before[title])) for title in _FALSE_ALARMS},
            "CPU time of all servers, s": f"{work.total_cpu_s:.1f}",
        }


@contextmanager
def _moved(cluster: RunningCluster, name: str, machine: Instance) -> Iterator[int]:
    """Take a server away from its agent, run it on `machine`, and yield its pid."""
    cluster.penncloud("node", "stop", name)
    layout, role = cluster.layout, name.partition("-")[0]
    python = machine.write_launcher(layout.root.parent / f"python-{name}", sys.executable)
    command = [python, "-m", CHILD_MODULE, str(os.getpid()), str(layout.log(name))]
    command += [f"penncloud-{role}", "--config", str(layout.configuration(name))]
    with subprocess.Popen(command, cwd=layout.root, env=program_environment()) as process:
        try:
            wait_until(lambda: cluster.is_listening(name), f"{name} listens", PATIENCE_S)
            yield process.pid
        finally:
            process.kill()


@contextmanager
def _throttled(machines: Sequence[Instance], percent: int, longest_s: float) -> Iterator[None]:
    def allow(percent: int) -> None:
        for machine in machines:
            machine.throttle(percent)

    allow(percent)
    release = asyncio.get_running_loop().call_later(longest_s, allow, 100)
    try:
        yield
    finally:
        release.cancel()
        allow(100)


def _memory(machines: Sequence[Instance]) -> Column:
    return {
        "peak memory, MiB": ", ".join(f"{each.peak_bytes / MIB:.0f}" for each in machines),
        "OOM kills": str(sum(each.oom_kills for each in machines)),
    }


def _false_alarms(servers: Servers) -> dict[str, Counter[str]]:
    logs = servers.cluster.layout.root.glob("logs/*.log*")
    text = "".join(log.read_text("utf-8", "replace") for log in logs)
    return {title: Counter(pattern.findall(text)) for title, pattern in _FALSE_ALARMS.items()}
