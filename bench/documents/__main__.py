"""Measures people who type in one document, and the opening of a document after many edits.

    python -m bench.documents             # 30 people, 5 keys a second each, 100 kB; 100,000 edits
    python -m bench.documents --single    # on a cloud of one process
    python -m bench.documents --against df7ab23f    # also an earlier commit, with the same clients

It starts a local cluster, and everybody uses its load balancer. Then Yjs's own server, which npm installs,
gets the same load. A delay lasts from when a key was due until the last of the others has received it.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import shutil
import signal
import sys
import time
from collections.abc import Sequence
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from typing import Final

import pycrdt

from bench.day.setups import in_child, start
from bench.directories import temporary_directory
from bench.documents.contents import TEXT_BYTES, prepare, sample_text
from bench.documents.opening import opening_ms, wear
from bench.documents.peer import running_peer
from bench.documents.sockets import connected
from bench.documents.typists import Keystrokes, PageTypist, PeerTypist, Typist
from bench.idle import server_usage
from bench.revisions import WORKING_TREE, Revision, checked_out
from penncloud.web.core.request import SESSION_COOKIE
from tests.harness.fuzzing.shared_texts import new_text
from tests.journeys.browser import find_chromium

_PATIENCE_S: Final = 120.0


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.documents", description=__doc__)
    add = parser.add_argument
    add("--people", type=int, default=30)
    add("--rate", type=float, default=5.0, help="keys a second of each")
    add("--seconds", type=float, default=60.0)
    add("--warm-up", type=float, default=10.0, help="seconds of typing that are not counted")
    add("--edits", type=int, default=100_000, help="before the opening; 0 skips it")
    add("--openings", type=int, default=9)
    add("--single", action="store_true")
    add("--against", default="none", metavar="REV", help="a commit to compare with")
    add("--no-peer", action="store_true")
    add("--set", action="append", default=[], metavar="SECTION.KEY=VALUE", help="configuration")
    arguments = parser.parse_args()
    if arguments.people < 2 or arguments.rate * arguments.seconds < 1 or arguments.openings < 1:
        parser.error("it takes at least two people, one key of each, and one opening")
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with temporary_directory() as directory:
        print("PennCloud")
        _measure_cloud(arguments, Path(directory) / "ours", WORKING_TREE)
        if arguments.against != "none":
            with checked_out(arguments.against) as revision:
                print(f"PennCloud at {revision.name}")
                _measure_cloud(arguments, Path(directory) / "earlier", revision)
        if not arguments.no_peer and shutil.which("npm"):
            with running_peer(Path(directory) / "peer") as (port, pid):
                asyncio.run(_measure_peer(arguments, port, pid))


def _measure_cloud(arguments: argparse.Namespace, directory: Path, revision: Revision) -> None:
    setup = "single" if arguments.single else "cluster"
    options = [f"--set={each}" for each in arguments.set]
    directory.mkdir()
    with start(setup, directory, revision, options) as servers:
        cluster, prepared = servers.cluster, directory / "people.json"
        in_child(partial(prepare, cluster.layout.root, arguments.people, prepared))
        sessions, paths = json.loads(prepared.read_text("utf-8"))
        port, pids = servers.web_port, servers.pids
        cookies = [f"{SESSION_COOKIE}={each}" for each in sessions]
        asyncio.run(
            _measure(arguments, PageTypist, [(port, paths["shared"], x) for x in cookies], pids)
        )
        if arguments.edits and (chromium := find_chromium()):
            count = asyncio.run(wear(port, paths["worn"], cookies[0], arguments.edits))
            urls = [
                f"http://localhost:{port}/file/edit?folder=root&name={x}.md"
                for x in ("new", "worn")
            ]
            new, worn = opening_ms(chromium, urls, sessions[0], arguments.openings)
            print(
                f"  opening: new {new:.0f} ms, after {count:,} edits {worn:.0f} ms ({worn / new:.2f} x)"
            )


async def _measure_peer(arguments: argparse.Namespace, port: int, pid: int) -> None:
    print("Yjs's server, which stores nothing")
    async with connected(port, "/shared") as socket:
        socket.send(pycrdt.create_update_message(new_text(sample_text()).state()))
        while len(await socket.receive()) < TEXT_BYTES:
            pass
    await _measure(arguments, PeerTypist, [(port, "/shared", "")] * arguments.people, {"node": pid})


async def _measure(
    arguments: argparse.Namespace,
    kind: type[Typist],
    addresses: Sequence[tuple[int, str, str]],
    pids: dict[str, int],
) -> None:
    keys = Keystrokes(len(addresses))

    async def type_for(seconds: float) -> None:
        keys.delays.clear()
        await asyncio.gather(*(each.type(arguments.rate, seconds) for each in people))
        deadline_s = time.monotonic() + _PATIENCE_S
        while keys.on_the_way:
            if time.monotonic() > deadline_s:
                raise TimeoutError(f"{len(keys.on_the_way)} keys have not reached everybody")
            await asyncio.sleep(0.01)

    async with AsyncExitStack() as stack, asyncio.TaskGroup() as group:
        people = [kind(await stack.enter_async_context(connected(*x)), keys) for x in addresses]
        listening = [group.create_task(each.listen()) for each in people]
        for each in people:
            await asyncio.wait_for(each.has_text.wait(), _PATIENCE_S)
        await type_for(arguments.warm_up)
        before = server_usage(pids)
        await type_for(arguments.seconds)
        after = server_usage(pids)
        for task in listening:
            task.cancel()
    delays = sorted(keys.delays)
    within = (
        f"{x:.0%} {delays[round(x * (len(delays) - 1))] * 1000:.0f} ms" for x in (0.5, 0.99, 1)
    )
    print(f"  {len(delays)} keys are with all others within: {', '.join(within)}")
    shares = {key: (after[key].cpu_s - before[key].cpu_s) / arguments.seconds for key in pids}
    parts = ", ".join(f"{key} {share:.0%}" for key, share in shares.items() if share >= 0.01)
    print(f"  of a core: {sum(shares.values()):.0%} ({parts})", flush=True)


if __name__ == "__main__":
    main()
