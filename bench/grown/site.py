"""A cloud with the default settings whose machines are directories, each with one process on loopback."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from twisted.internet.task import deferLater

from bench.day.setups import call_with_cloud, growing_pauses_s
from bench.name_server import name_server
from bench.revisions import WORKING_TREE
from penncloud.deploy.data_directory.configuration import read_topology
from penncloud.services.base.jobs.queue import NoSuchJob
from penncloud.services.cloud import Cloud
from tests.processes.cluster import RunningCluster
from tests.processes.ports import free_base_port, port_options

LIMIT_S: Final = 4 * 3600
_START: Final = ("--detach", "--timeout=600")
# A job can lose its lease on a busy machine.
_MAX_FAILURES: Final = 3
# Work in several steps is due again within this time.
_SOON_S: Final = 10.0


class Machine(RunningCluster):
    def __init__(self, directory: Path) -> None:
        super().__init__(str(directory))
        self.process: int | None = None

    def run(self, *arguments: str) -> bytes:
        return WORKING_TREE.penncloud(self, arguments, timeout_s=LIMIT_S)

    def start_with(self, *arguments: str) -> None:
        """Run a command that leaves the machine running."""
        is_new = not self.layout.root.exists()
        self.run(*arguments, *(port_options(free_base_port()) if is_new else ()))
        self.process = self.document.agent.pid

    def shut_down(self) -> None:
        self.process = None
        self.run("down")

    def lose_power(self) -> None:
        self.process = None
        self.kill_all()

    def finish_jobs(self) -> None:
        """Let the jobs for the latest changes run now instead of in minutes, and wait for them."""
        call_with_cloud(self, _finish_jobs)

    @property
    def ports(self) -> tuple[int, int, int]:
        """The ports for the web, IMAP and SMTP."""
        topology = read_topology(self.layout)
        assert topology is not None
        balancer = topology.of("lb")[0]
        return balancer.port, balancer.imap_port, topology.of("smtp")[0].port


class Site:
    """Clients and commands use the machine `first`."""

    def __init__(self, directory: Path, dns_port: int) -> None:
        self.directory = directory
        self.options = ["--single", f"--set=smtp.resolver=127.0.0.1:{dns_port}"]
        paths = sorted(directory.glob("machine-*")) or [directory / "machine-1"]
        self.machines = list(map(Machine, paths))
        self.first = self.machines[0]

    def pids(self) -> list[int]:
        return [pid for each in self.machines if (pid := each.process)]

    def start(self) -> None:
        """Start the machines that are not running. They wait for each other."""
        stopped = [each for each in self.machines if not each.process]
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda each: each.start_with("up", *_START, *self.options), stopped))

    def stop(self) -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(Machine.shut_down, [each for each in self.machines if each.process]))

    def add_machine(self) -> None:
        number = int(self.machines[-1].layout.root.name.removeprefix("machine-")) + 1
        self.machines.append(Machine(self.directory / f"machine-{number}"))
        self.machines[-1].start_with("join", self.first.invite(), "--no-systemd", *_START)

    def grow_to(self, machines: int) -> None:
        while len(self.machines) < machines:
            self.add_machine()
        self.wait_for_copies()

    def wait_for_copies(self) -> dict[str, Any]:
        """Wait until each machine has each tablet, and return the status."""
        deadline, pauses_s = time.monotonic() + LIMIT_S, growing_pauses_s()
        while time.monotonic() < deadline:
            status: dict[str, Any] = json.loads(self.first.penncloud("status", "--json").stdout)
            copies = {len(each["members"]) for each in status["tablets"]}
            if copies == {len(self.machines)} and status["balanced"]:
                return status
            time.sleep(min(2.0, next(pauses_s)))
        raise SystemExit("the cloud does not finish copying its tablets")


@contextmanager
def running(directory: Path) -> Iterator[Site]:
    """Run the cloud in a directory, or a new one."""
    directory.mkdir(parents=True, exist_ok=True)
    with name_server() as port:
        site = Site(directory, port)
        try:
            site.start()
            yield site
            site.stop()
        finally:
            for machine in site.machines:
                machine.lose_power()


async def _finish_jobs(cloud: Cloud) -> int:
    jobs, now = cloud.jobs, cloud.environment.now
    kinds = [kind for kind in jobs.kinds if not kind.is_standing]
    for kind in kinds:
        soon = now() + kind.delay_s
        for key in [
            k async for k, job in jobs.all(kind) if job.requests and job.requests[0] < soon
        ]:
            with suppress(NoSuchJob):
                await jobs.retry(kind, key)
    deadline, pauses_s = now() + LIMIT_S, growing_pauses_s()
    while now() < deadline:
        found = [job for kind in kinds async for _, job in jobs.all(kind)]
        if failing := [job for job in found if job.failures > _MAX_FAILURES]:
            raise RuntimeError(f"a job fails: {failing[0].error}")
        if not any(job.lease or job.failures or (job.due or 0) < now() + _SOON_S for job in found):
            return 0
        await deferLater(cloud.environment.reactor, next(pauses_s))
    raise TimeoutError("the cloud does not finish its background work")
