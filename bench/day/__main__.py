"""Measures a busy hour of an organisation with years of data, in each way to run PennCloud.

    python -m bench.day --keep DIR --prepare     # generates the data, and loads it into each setup
    python -m bench.day --keep DIR               # about four minutes for each setup
    python -m bench.day --users 20 --messages 2000 --files 2000 --setups single
    python -m bench.day --keep DIR --against 233cdc49    # also an earlier commit, with the same clients

Each user has a mail program in IMAP IDLE and a sync client, and every tenth one a browser. First they
connect, as after a restart. Then they send the mix of docs/reference/benchmarks.md. At last the jobs
run that this has requested for some minutes later. All users have the same address, as in an office. Every
answer is checked; the exit code is 1 if one is wrong or missing.
"""

from __future__ import annotations

import argparse
import asyncio
import signal
import sys
import time
from collections import defaultdict
from collections.abc import Awaitable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Final

from attrs import asdict, frozen

from bench.day import image
from bench.day.setups import SETUPS, Servers, in_child, run_requested_jobs, seed, start_seeded
from bench.day.workload import Day, Organisation, Record
from bench.directories import temporary_directory
from bench.idle import Usage, server_usage
from bench.revisions import WORKING_TREE, Revision, checked_out
from penncloud.platform.resources import raise_descriptor_limit

_SAMPLE_S: Final = 1.0


@frozen
class _Outcome:
    errors: int
    cpu_s: float


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m bench.day",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--setups", default=",".join(SETUPS), help="default: %(default)s")
    add("--users", type=int, default=1000, help="default: %(default)s")
    add("--messages", type=int, default=200_000, help="in the large mailbox (default: %(default)s)")
    add("--files", type=int, default=200_000, help="in the large tree (default: %(default)s)")
    add("--arrival", type=float, default=10.0, help="seconds in which all connect (default: 10)")
    add("--seconds", type=float, default=120.0, help="duration of the work (default: 120)")
    add("--speed", type=float, default=1.0, help="factor of all rates (default: 1)")
    add("--push", action="store_true", help="sync clients use notify_push instead of polling")
    add("--keep", type=Path, metavar="DIR", help="keep the data here, and use it again")
    add("--prepare", action="store_true", help="only create the data that DIR lacks")
    add("--against", default="none", metavar="REV", help="a commit to compare with (default: none)")
    arguments = parser.parse_args()
    setups = arguments.setups.split(",")
    if not set(setups) <= set(SETUPS):
        parser.error(f"--setups: choose from {', '.join(SETUPS)}")
    if arguments.users < 2 or min(arguments.messages, arguments.files, arguments.speed) <= 0:
        parser.error("expected at least two users, a message, a file and a positive speed")
    if arguments.prepare and not arguments.keep:
        parser.error("--prepare needs --keep")
    signal.signal(signal.SIGTERM, _terminate)
    raise_descriptor_limit()
    organisation = Organisation(arguments.users, arguments.messages, arguments.files)
    errors = 0
    with ExitStack() as stack:
        root = arguments.keep
        if root is None:
            root = Path(stack.enter_context(temporary_directory()))
            root.chmod(0o755)  # for the user of PostgreSQL
        earlier = None
        if arguments.against != "none":
            earlier = stack.enter_context(checked_out(arguments.against))
        for setup in setups:
            ours = _run(organisation, setup, WORKING_TREE, root.absolute(), arguments)
            errors += sum(each.errors for each in ours.values())
            if earlier:
                other = _run(
                    organisation, setup, earlier, root.absolute() / earlier.name, arguments
                )
                if not arguments.prepare:
                    _print_comparison(setup, earlier.name, ours, other)
    return int(errors > 0)


def _terminate(*_: object) -> None:
    # `timeout` sends the signal twice, and the second one would interrupt the cleanup.
    signal.signal(signal.SIGTERM, lambda *_: None)
    sys.exit("terminated")


def _run(
    organisation: Organisation,
    setup: str,
    revision: Revision,
    root: Path,
    arguments: argparse.Namespace,
) -> dict[str, _Outcome]:
    """Create the data that `root` lacks, and return the outcome of each phase."""
    directory = root / f"{arguments.users}-{arguments.messages}-{arguments.files}"
    if revision is WORKING_TREE:
        title = setup
        _prepare(organisation, setup, directory)
    else:
        title = f"{setup} of {revision.name}"
        # Each commit writes the data in its own formats.
        sizes = [f"--{name}={size}" for name, size in asdict(organisation).items()]
        revision.run("-m", "bench.day", "--prepare", f"--keep={root}", f"--setups={setup}", *sizes)
    if arguments.prepare:
        return {}
    with start_seeded(setup, directory / setup, revision) as servers:
        return asyncio.run(_measure(organisation, title, servers, arguments))


def _prepare(organisation: Organisation, setup: str, directory: Path) -> None:
    if (directory / setup / "seeded").exists():
        return
    directory.mkdir(parents=True, exist_ok=True)
    cells = directory / "image"
    if not cells.exists():
        print("generating the data", file=sys.stderr)
        in_child(partial(image.generate, cells, organisation.fill))
    print(f"loading the data: {setup}", file=sys.stderr)
    seed(setup, directory / setup, cells)


async def _measure(
    organisation: Organisation, setup: str, servers: Servers, arguments: argparse.Namespace
) -> dict[str, _Outcome]:
    """Print the figures of each phase, and return its outcome."""
    day = Day(organisation, servers, arguments.speed, uses_push=arguments.push)
    try:
        arrival = await _phase(f"{setup}: arrival", day, servers, day.arrive(arguments.arrival))
        print(f"mail programs that had to connect again: {day.reconnections:,}")
        work = await _phase(f"{setup}: work", day, servers, day.work(arguments.seconds))
        jobs = asyncio.to_thread(run_requested_jobs, servers)
        later = await _phase(f"{setup}: jobs for this work", day, servers, jobs)
        return {"arrival": arrival, "work": work, "jobs": later}
    finally:
        await day.leave()


async def _phase(title: str, day: Day, servers: Servers, requests: Awaitable[None]) -> _Outcome:
    record = day.record = Record()
    samples, began = [_usage_by_role(servers)], time.monotonic()
    running = asyncio.ensure_future(requests)
    while not running.done():
        await asyncio.wait([running], timeout=_SAMPLE_S)
        samples.append(await asyncio.to_thread(_usage_by_role, servers))
    await running
    seconds = time.monotonic() - began
    print(f"\n## {title}, {seconds:,.0f} s\n")
    if record.latencies or record.errors:
        _print_latencies(record)
    _print_usage(samples, seconds)
    for kind, errors in record.errors.items():
        print(f"first error of {kind}: {errors[0]}")
    sys.stdout.flush()
    cpu_s = samples[-1]["total"].cpu_s - samples[0]["total"].cpu_s
    return _Outcome(sum(map(len, record.errors.values())), cpu_s)


def _usage_by_role(servers: Servers) -> dict[str, Usage]:
    roles = defaultdict(list)
    usage = server_usage(servers.pids)
    for name, each in usage.items():
        roles[name.rstrip("-0123456789")].append(each)
    roles["total"] = list(usage.values())
    return {
        role: Usage(sum(each.cpu_s for each in found), sum(each.pss_mb for each in found))
        for role, found in roles.items()
    }


def _print_comparison(
    setup: str, name: str, ours: dict[str, _Outcome], earlier: dict[str, _Outcome]
) -> None:
    print(f"| {setup} | working tree, CPU s | {name}, CPU s | ratio |\n|---|---|---|---|")
    for phases in (["arrival"], ["work"], ["jobs"], ["work", "jobs"]):
        ours_s, earlier_s = (sum(run[each].cpu_s for each in phases) for run in (ours, earlier))
        ratio = f"{ours_s / earlier_s:.2f}" if earlier_s else ""
        print(f"| {' and '.join(phases)} | {ours_s:,.1f} | {earlier_s:,.1f} | {ratio} |")


def _print_latencies(record: Record) -> None:
    print(
        "| request | answered | errors | p50 ms | p99 ms | slowest ms |\n|---|---|---|---|---|---|"
    )
    for kind in sorted({*record.latencies, *record.errors}):
        times = sorted(record.latencies.get(kind, ()))
        shown = [
            f"{1000 * times[int(share * (len(times) - 1) + 0.5)]:,.1f}" if times else ""
            for share in (0.5, 0.99, 1)
        ]
        print(
            f"| {kind} | {len(times):,} | {len(record.errors.get(kind, ())):,} | {' | '.join(shown)} |"
        )


def _print_usage(samples: list[dict[str, Usage]], seconds: float) -> None:
    print("\n| servers | CPU s | % of a core | MB at first | MB at most | MB at the end |")
    print("|---|---|---|---|---|---|")
    for role, first in samples[0].items():
        last, most = samples[-1][role], max(sample[role].pss_mb for sample in samples)
        cpu_s = last.cpu_s - first.cpu_s
        memory = f"{first.pss_mb:,.0f} | {most:,.0f} | {last.pss_mb:,.0f}"
        print(f"| {role} | {cpu_s:,.1f} | {100 * cpu_s / seconds:,.1f} | {memory} |")
    print()


if __name__ == "__main__":
    sys.exit(main())
