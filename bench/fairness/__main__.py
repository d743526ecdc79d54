"""Measures how long a small request waits while another user makes a long one.

    python -m bench.fairness --items 10000 [--single] [--only fetch,files]

One user has a mailbox and a folder with this number of items. During each of her long requests, another user
fetches a message by IMAP and a file by WebDAV, again and again, from the same servers.

The wait is the CPU time that a server uses during such a small request, minus what the request needs
alone. Unlike the time on the clock, it depends little on other programs on the machine. In a cluster, it is
that of the busiest server. The last column has the sum of all servers, which work at the same time.
"""

from __future__ import annotations

import argparse
import multiprocessing
import signal
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from itertools import cycle
from multiprocessing.connection import Connection
from operator import sub
from pathlib import Path
from typing import Any, Final

from bench.day import history, image
from bench.directories import temporary_directory
from bench.fairness.clients import TIMEOUT_S, Dav, Imap
from bench.fairness.work import GROUPS, OWNER, Work, wait_for_jobs
from penncloud.cli._cluster import with_table
from penncloud.services.cloud import Cloud
from tests.processes.cluster import RunningCluster
from tests.processes.user import User

_OTHER: Final = "bob"
_OTHER_ITEMS: Final = 10
# Between small requests. A wait can be longer by this time than it is measured.
_GAP_S: Final = 0.004
_CALIBRATIONS: Final = 30
_HEADER: Final = """\
| long request | its CPU time, s | small requests | median wait, ms | 99 % | longest | in all servers |
|---|---|---|---|---|---|---|"""


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m bench.fairness",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--items", type=int, default=100_000, help="messages, and files (default: 100000)")
    add("--single", action="store_true", help="all servers in one process")
    add("--only", default=",".join(GROUPS), help="groups of requests (default: %(default)s)")
    add("--alone", action="store_true", help="make no small requests, to time the long ones")
    add("--keep", type=Path, metavar="DIR", help="keep the data in DIR, and use it again")
    arguments = parser.parse_args()
    if unknown := set(arguments.only.split(",")) - GROUPS.keys():
        parser.error(f"--only: unknown groups: {', '.join(sorted(unknown))}")
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with temporary_directory() as name:
        directory = arguments.keep or Path(name)
        with _cloud(directory, arguments.items, is_single=arguments.single) as cluster:
            _compile_templates(cluster)
            meter = _Meter(cluster, is_alone=arguments.alone)
            print(_HEADER)
            with closing(meter):
                for group in arguments.only.split(","):
                    GROUPS[group](Work(cluster, arguments.items, meter.measure))


@contextmanager
def _cloud(directory: Path, items: int, *, is_single: bool) -> Iterator[RunningCluster]:
    """Run a cloud with both users. Its data is generated and loaded unless the directory has it."""

    async def fill(cloud: Cloud) -> None:
        for name, count in ((OWNER, items), (_OTHER, _OTHER_ITEMS)):
            await history.add_user(cloud, name)
            await history.add_messages(cloud, name, count)
            await history.add_files(cloud, name, count, per_folder=count)

    async def load(table: Any, _: object) -> int:
        await image.load(cells, table)
        return 0

    directory.mkdir(parents=True, exist_ok=True)
    cells = directory / f"cells-{items}"
    data = directory / f"{'single' if is_single else 'cluster'}-{items}"
    loaded = data.with_suffix(".loaded")
    # With one frontend, both users share it.
    servers = "--single" if is_single else "--http=1"
    cluster = RunningCluster(str(data), [servers, "--set=coordinator.initial_tablets=1"])
    if not cells.exists():
        _in_process(image.generate, cells, fill)
    try:
        cluster.start()
        if not loaded.exists():
            options = argparse.Namespace(data=str(data), coordinators=None, config=None)
            _in_process(with_table, options, load)
            cluster.stop()
            loaded.touch()
            cluster.start()
        wait_for_jobs(cluster)
        yield cluster
    finally:
        cluster.kill_all()


def _compile_templates(cluster: RunningCluster) -> None:
    """Open some pages. A frontend compiles each template when it is first used."""
    user = User(cluster.url, _OTHER, timeout_s=TIMEOUT_S)
    user.log_in(history.PASSWORD)
    for path in ("/mail", "/mail/inbox/1", "/files/", "/file/search?q=note"):
        user.get(path)


def _in_process(function: Callable[..., object], *arguments: object) -> None:
    process = multiprocessing.get_context("fork").Process(target=function, args=arguments)
    process.start()
    process.join()
    if process.exitcode:
        raise SystemExit("the data cannot be prepared")


class _Meter:
    """Makes the small requests in a process of their own, where the long ones cannot delay them."""

    def __init__(self, cluster: RunningCluster, *, is_alone: bool) -> None:
        self._document = cluster.document
        self._is_alone = is_alone
        # What clock_getcpuclockid(3) returns on Linux.
        self._clocks = {~each.pid << 3 | 2 for each in self._document.servers if each.pid}
        self._pipe, other_end = multiprocessing.Pipe()
        context = multiprocessing.get_context("fork")
        self._process = context.Process(target=self._serve, args=(other_end,), daemon=True)
        self._process.start()
        other_end.close()
        self._pipe.recv()

    def close(self) -> None:
        self._process.kill()
        self._process.join()

    @contextmanager
    def measure(self, name: str) -> Iterator[None]:
        """Print the waits during the block, and its CPU time without that of the small requests."""
        began_s = self._processor_s()
        self._pipe.send("start")
        yield
        self._pipe.send("stop")
        waits_s, own_s = self._pipe.recv()
        used_s = sum(self._processor_s()) - sum(began_s) - own_s
        longest_s = sorted(map(max, waits_s)) or [0.0]
        figures_s = [
            statistics.median(longest_s),
            longest_s[len(longest_s) * 99 // 100],
            longest_s[-1],
            max(map(sum, waits_s), default=0.0),
        ]
        figures = " | ".join(f"{each * 1000:.0f}" for each in figures_s)
        print(f"| {name} | {used_s:.2f} | {len(waits_s):,} | {figures} |", flush=True)

    def _processor_s(self) -> list[float]:
        """Return the CPU time of each server."""
        return list(map(time.clock_gettime, self._clocks))

    def _time(self, request: Callable[[], object]) -> list[float]:
        began_s = self._processor_s()
        request()
        return list(map(sub, self._processor_s(), began_s, strict=False))

    def _cost(self, request: Callable[[], object]) -> list[float]:
        times_s = [self._time(request) for _ in range(_CALIBRATIONS)]
        return [min(each) for each in zip(*times_s, strict=True)]

    def _serve(self, pipe: Connection) -> None:
        self._pipe.close()
        imap, dav = (
            Imap(self._document.imap[0].port, _OTHER),
            Dav(self._document.lb[0].port, _OTHER),
        )
        imap.run("EXAMINE INBOX")
        path = "/".join(history.file_path(0))
        requests = (lambda: imap.run("FETCH 1 BODY.PEEK[]"), lambda: dav.run("GET", path))
        costs_s = list(map(self._cost, requests))
        pipe.send("ready")
        while True:
            # Meanwhile, the servers would close idle connections.
            while not pipe.poll(1):
                dav.run("GET", path)
            pipe.recv()
            waits_s, own_s = [], 0.0
            for request, cost_s in cycle(zip(requests, costs_s, strict=True)):
                if not self._is_alone:
                    waits_s.append(list(map(sub, self._time(request), cost_s, strict=False)))
                    own_s += sum(cost_s)
                if pipe.poll(None if self._is_alone else _GAP_S):
                    break
            pipe.recv()
            pipe.send((waits_s, own_s))


if __name__ == "__main__":
    main()
