"""Measures the peak hour of an organisation, in each way to run PennCloud.

    python -m bench.day --users 100 --seconds 30           # a short run
    python -m bench.day --keep DIR --prepare               # only generates and loads the data
    python -m bench.day --keep DIR --against 73be7c579     # also an earlier commit, with the same clients
    python -m bench.day --keep DIR --search                # the most users that meet the target
    python -m bench.day --keep DIR --up=--set=http.workers=2

Each user has a mail client in IMAP IDLE and a sync client with notify_push, and every tenth one a browser
with an offline copy. All are in one group, whose folder they sync. They use TLS, and each 1,000 have the same
address, as in an office. docs/reference/benchmarks.md describes what they do.

The target is that 99% of all requests take less than 100 ms, that none fails, and that every change reaches
its recipients within 30 s. Every response is checked. Without --search, the exit code is 1 if one is wrong
or missing.
"""

from __future__ import annotations

import argparse
import asyncio
import signal
import sys
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from attrs import asdict

from bench.day import image
from bench.day.measurements import Outcome, measure_capacity, measure_load
from bench.day.office import Office, open_office, prepare_office
from bench.day.setups import SETUPS, in_child, seed
from bench.day.workload import SAVE_S, Day, Organisation
from bench.directories import temporary_directory
from bench.revisions import WORKING_TREE, Revision, checked_out
from penncloud.platform.resources import raise_descriptor_limit


def main() -> int:
    arguments = _parse_arguments()
    signal.signal(signal.SIGTERM, terminate)
    raise_descriptor_limit()
    organisation = Organisation(arguments.users, arguments.messages, arguments.files)
    errors = 0
    with ExitStack() as stack:
        root = arguments.keep
        if root is None:
            root = Path(stack.enter_context(temporary_directory()))
            root.chmod(0o755)  # for the user of PostgreSQL
        revisions = [WORKING_TREE]
        if arguments.against != "none":
            revisions.append(stack.enter_context(checked_out(arguments.against)))
        for setup in arguments.setups.split(","):
            outcomes = {}
            for revision in revisions:
                directory = prepare(organisation, setup, revision, root.absolute())
                if arguments.prepare:
                    continue
                print(f"\n## {setup}, {revision.name}\n", flush=True)
                options = arguments.up if revision is WORKING_TREE else []
                with open_office(setup, directory, revision, options) as office:
                    outcomes[revision.name] = asyncio.run(_measure(organisation, office, arguments))
            if outcomes:
                _print_figures(setup, outcomes)
                errors += outcomes[WORKING_TREE.name].errors
    return int(errors > 0)


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m bench.day",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--setups", default="single", help=f"some of {','.join(SETUPS)} (default: %(default)s)")
    add("--users", type=int, default=1000, help="with --search, the most (default: %(default)s)")
    add("--messages", type=int, default=2000, help="in the large mailbox (default: %(default)s)")
    add("--files", type=int, default=2000, help="in the large tree (default: %(default)s)")
    add("--seconds", type=float, help="duration of the work (default: 120, or 30 for each step)")
    add("--speed", type=float, default=1.0, help="factor of the rates per user (default: 1)")
    add("--search", action="store_true", help="search for the most users that meet the target")
    add("--steps", type=int, default=6, help="of the search (default: %(default)s)")
    add("--up", action="append", default=[], metavar="OPTION", help="for this `penncloud up`")
    add("--keep", type=Path, metavar="DIR", help="keep the data here, and use it again")
    add("--prepare", action="store_true", help="only create the data that DIR lacks")
    add("--against", default="none", metavar="REV", help="a commit to compare with (default: none)")
    arguments = parser.parse_args()
    if not set(arguments.setups.split(",")) <= set(SETUPS):
        parser.error(f"--setups: choose from {', '.join(SETUPS)}")
    amounts = arguments.messages, arguments.files, arguments.speed, arguments.steps
    if arguments.users < 2 or min(amounts) <= 0:
        parser.error("expected at least two users, a message, a file, a step and a positive speed")
    if arguments.prepare and not arguments.keep:
        parser.error("--prepare needs --keep")
    return arguments


def terminate(*_: object) -> None:
    # `timeout` sends the signal twice, and the second one would interrupt the cleanup.
    signal.signal(signal.SIGTERM, lambda *_: None)
    sys.exit("terminated")


def prepare(organisation: Organisation, setup: str, revision: Revision, root: Path) -> Path:
    """Create the data that `root` lacks, and return its directory."""
    if revision is not WORKING_TREE:
        root /= revision.name
    directory = root / f"{organisation.users}-{organisation.messages}-{organisation.files}" / setup
    if not (directory / "seeded").exists():
        print(f"creating the data: {setup}, {revision.name}", file=sys.stderr)
        if revision is WORKING_TREE:
            _seed(organisation, setup, directory)
        else:
            # Each commit writes the data in its own formats.
            options = [f"--{name}={size}" for name, size in asdict(organisation).items()]
            options += [f"--keep={root}", f"--setups={setup}"]
            revision.run("-m", "bench.day", "--prepare", *options)
    prepare_office(setup, directory, revision)
    return directory


def _seed(organisation: Organisation, setup: str, directory: Path) -> None:
    directory.parent.mkdir(parents=True, exist_ok=True)
    cells = directory.parent / "image"
    if not cells.exists():
        in_child(partial(image.generate, cells, organisation.fill))
    seed(setup, directory, cells)


async def _measure(
    organisation: Organisation, office: Office, arguments: argparse.Namespace
) -> Outcome:
    day, users = Day(organisation, office, arguments.speed), organisation.users
    async with day.running():
        if arguments.search:
            seconds = arguments.seconds or SAVE_S
            return await measure_capacity(day, office.servers, users, seconds, arguments.steps)
        return await measure_load(day, office.servers, users, arguments.seconds or 4 * SAVE_S)


def _print_figures(setup: str, outcomes: dict[str, Outcome]) -> None:
    """Print a column for each revision, and the ratio if there are two."""
    is_comparison = len(outcomes) > 1
    titles = [setup, *outcomes, "ratio"] if is_comparison else [setup, *outcomes]
    print(f"\n| {' | '.join(titles)} |\n{'|---' * len(titles)}|")
    for name in outcomes[WORKING_TREE.name].figures:
        figures = [each.figures[name] for each in outcomes.values()]
        cells = [f"{each:,.1f}".removesuffix(".0") for each in figures]
        if is_comparison:
            cells.append(f"{figures[0] / figures[1]:.2f}" if figures[1] > 0 else "")
        print(f"| {name} | {' | '.join(cells)} |")


if __name__ == "__main__":
    sys.exit(main())
