"""Measures how soon chat messages are shown while many people are online.

    python -m bench.chat                        # 1,000 people, 100 messages a second in 50 channels
    python -m bench.chat --history 100,1000000  # also the time to open channels of these sizes
    python -m bench.chat --kill                 # with frontends and storage servers being killed

It starts a local cluster, and everybody uses its first frontend. Each person looks at one channel, follows
the unread counts of five, and reports the read position, as the page does. Then Prosody gets the same
messages, if it is installed. A delay lasts from when a message was due until a listener has received it.
The first 30 messages are not counted.
"""

from __future__ import annotations

import argparse
import asyncio
import random
import resource
import shutil
import signal
import statistics
import sys
import time
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from bench.chat.pages import READ_PAUSE_S, Page, open_pages, prepare
from bench.chat.prosody import Occupant, running_prosody
from bench.chat.tally import Result, Tally
from bench.directories import temporary_directory
from bench.idle import server_pids, server_usage
from tests.processes.cluster import WITHOUT_REPLICAS, RunningCluster

_CONNECTING_AT_ONCE: Final = 25


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.chat", description=__doc__)
    add = parser.add_argument
    add("--people", type=int, default=1000)
    add("--channels", type=int, default=50)
    add("--rate", type=float, default=100.0, help="messages a second")
    add("--seconds", type=float, default=30.0)
    add("--reading", type=float, default=1.0, help="share of people who report read positions")
    add("--read-pause", type=float, default=READ_PAUSE_S, help="seconds; 30 in version 0.4")
    add("--typing", type=float, default=0.0, help="reports of typing a second")
    add("--history", default="", help="numbers of messages in further channels")
    add("--kill", action="store_true", help="kill a server every few seconds")
    add("--one-copy", action="store_true", help="leave more of a small machine to the frontend")
    add("--no-peer", action="store_true")
    add("--set", action="append", default=[], metavar="SECTION.KEY=VALUE", help="configuration")
    arguments = parser.parse_args()
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    with temporary_directory() as directory:
        result = _measure_cloud(arguments, Path(directory))
        if not (arguments.no_peer or arguments.kill) and shutil.which("prosody"):
            _measure_prosody(arguments, Path(directory))
    sys.exit(bool(result.missing or result.repeated or result.disordered))


def _measure_cloud(arguments: argparse.Namespace, directory: Path) -> Result:
    options = [f"--set={each}" for each in arguments.set]
    options += WITHOUT_REPLICAS if arguments.one_copy else ()
    cluster = RunningCluster(str(directory / "data"), options)
    cluster.test_settings = ()
    sizes = [int(size) for size in arguments.history.split(",") if size]
    try:
        cluster.start()
        prepare(cluster, arguments.people, arguments.channels, sizes)
        ports = [each.port for each in cluster.document.http][: None if arguments.kill else 1]

        async def run() -> Result:
            tally = Tally()
            pages = open_pages(cluster, ports, arguments.channels, tally)
            for size in sizes:
                await _open_channel(pages[0], size)
            readers = pages[: int(len(pages) * arguments.reading)]
            beside: list[Callable[[], Awaitable[None]]] = [
                partial(page.read_along, arguments.read_pause) for page in readers
            ]
            if arguments.typing:
                beside.append(lambda: _type(pages, arguments.typing))
            if arguments.kill:
                beside.append(lambda: _kill(cluster))
            pids = server_pids(cluster.layout.root)
            return await _measure("PennCloud", arguments, pages, tally, pids=pids, beside=beside)

        return asyncio.run(run())
    finally:
        cluster.kill_all()


def _measure_prosody(arguments: argparse.Namespace, directory: Path) -> None:
    async def run(port: int, pid: int) -> None:
        tally = Tally()
        people = [Occupant(x, x % arguments.channels, port, tally) for x in range(arguments.people)]
        await _measure("Prosody", arguments, people, tally, pids={"prosody": pid}, beside=[])

    with running_prosody(directory) as (port, pid):
        asyncio.run(run(port, pid))


async def _measure(
    name: str,
    arguments: argparse.Namespace,
    people: Sequence[Page | Occupant],
    tally: Tally,
    *,
    pids: dict[str, int],
    beside: Sequence[Callable[[], Awaitable[None]]],
) -> Result:
    async with asyncio.TaskGroup() as group:
        listening = []
        for first in range(0, len(people), _CONNECTING_AT_ONCE):
            some = people[first : first + _CONNECTING_AT_ONCE]
            listening += [group.create_task(person.listen()) for person in some]
            for person in some:
                await person.is_listening.wait()
        # Servers load libraries and templates at their first message.
        await tally.talk(people, rate=10, seconds=3)
        tally.forget()
        others = [group.create_task(work()) for work in beside]
        before, own_s, began = server_usage(pids), time.process_time(), time.monotonic()
        await tally.talk(people, arguments.rate, arguments.seconds)
        for task in others:
            task.cancel()
        result = await tally.finish(people, patience_s=60)
        # A server that has fallen behind does a part of its work after the last message was sent.
        after, elapsed_s = server_usage(pids), time.monotonic() - began
        cpu_s = {key: after[key].cpu_s - before[key].cpu_s for key in pids}
        servers_s = sum(cpu_s.values())
        cpu_s["clients"] = time.process_time() - own_s
        for task in listening:
            task.cancel()
    for person in people:
        person.close()
    print(
        f"{name}: {result.messages} messages, shown {result.shown} times; {result.missing} missing,"
        f" {result.repeated} repeated, {result.disordered} listeners with another order"
    )
    delays = (f"{x:.0%} {result.percentile_ms(x):.0f} ms" for x in (0.5, 0.9, 0.99, 1))
    print(f"  shown within: {', '.join(delays)}")
    if not arguments.kill:
        shares = (f"{key} {x / elapsed_s:.0%}" for key, x in cpu_s.items() if x > elapsed_s / 50)
        print(f"  of a core: {', '.join(shares)}")
        print(f"  all servers, for each message: {1000 * servers_s / result.messages:.2f} ms")
    return result


async def _open_channel(page: Page, size: int) -> None:
    times = []
    for _ in range(50):
        began = time.monotonic()
        html = await page.get(f"/chat/c/history-{size}")
        times.append(time.monotonic() - began)
    if f"Message {size - 1}".encode() not in html:
        raise SystemExit("the page does not show the newest message")
    print(f"opening a channel with {size:,} messages: {statistics.median(times) * 1000:.1f} ms")


async def _type(pages: Sequence[Page], rate: float) -> None:
    async with asyncio.TaskGroup() as group:
        while True:
            group.create_task(random.choice(pages).report_typing())
            await asyncio.sleep(1 / rate)


async def _kill(cluster: RunningCluster) -> None:
    """Kill frontends and storage servers in turn, each when the one before runs again."""
    frontends, storage = cluster.document.http, cluster.document.storage
    while True:
        for number in range(len(storage)):
            for server in (frontends[number % len(frontends)], storage[number]):
                await asyncio.sleep(1)
                cluster.kill(server.id)
                print(f"killed {server.id}", flush=True)
                await asyncio.sleep(1)
                while not cluster.is_listening(server.id):
                    await asyncio.sleep(0.2)


if __name__ == "__main__":
    main()
