"""Measures whether a t2.micro of Amazon EC2, with one core and 1 GiB of memory, is enough. Needs root.

    python -m bench.micro                                  # about four minutes
    python -m bench.micro --cases single --megabytes 400 --keep DIR

An instance is a control group with one core, without swap, and with the memory that Debian leaves. Each cloud
serves the users of `bench.day`: first with the whole core, and then with the 10 % that remain of it when the
CPU credits are used up. If the work is not done after twice `--seconds`, the whole core returns. The clients
run outside these limits.

    install   the first `scripts/up` of a checkout, with empty caches; it downloads the libraries
    single    a cloud in one process
    cluster   the cloud of `scripts/up`, with all its processes on one instance
    ec2       the layout of scripts/ec2: three instances with a coordinator and a storage server each, and
              one with the load balancer, a frontend and the mail servers
"""

from __future__ import annotations

import argparse
import signal
import sys
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from bench.day.__main__ import prepare, terminate
from bench.day.workload import SAVE_S, Organisation
from bench.directories import temporary_directory
from bench.micro.cases import MIB, Column, Trials
from bench.revisions import WORKING_TREE

_CASES: Final = ("install", "single", "cluster", "ec2")
# Of 1,024 MiB, the rest is for the kernel, systemd, sshd and the journal.
_MEGABYTES: Final = 800
_LARGE: Final = 200


def main() -> None:
    arguments = _parse_arguments()
    signal.signal(signal.SIGTERM, terminate)
    organisation = Organisation(arguments.users, messages=_LARGE, files=_LARGE)
    trials = Trials(organisation, arguments.megabytes * MIB, arguments.percents, arguments.seconds)
    columns: dict[str, Column] = {}
    with ExitStack() as stack:
        root = arguments.keep or Path(stack.enter_context(temporary_directory()))
        for case in arguments.cases:
            measured = _measure(trials, case, root.absolute())
            print(measured, file=sys.stderr, flush=True)
            columns |= measured
    print(f"| | {' | '.join(columns)} |\n|---{'|---' * len(columns)}|")
    for title in dict.fromkeys(title for column in columns.values() for title in column):
        print(f"| {title} | {' | '.join(each.get(title, '') for each in columns.values())} |")


def _measure(trials: Trials, case: str, root: Path) -> dict[str, Column]:
    if case == "install":
        return {case: trials.install()}
    setup = "cluster" if case == "ec2" else case
    data = prepare(trials.organisation, setup, WORKING_TREE, root)
    columns = trials.ec2(data) if case == "ec2" else trials.one_instance(setup, data)
    return {f"{case}, {percent} %": column for percent, column in columns.items()}


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m bench.micro",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--cases", nargs="+", choices=_CASES, default=_CASES, help="default: all")
    add("--users", type=int, default=20, help="default: %(default)s")
    add("--megabytes", type=int, default=_MEGABYTES, help="memory in MiB (default: %(default)s)")
    add("--percents", nargs="+", type=int, default=[100, 10], help="of a core (default: 100 10)")
    add("--seconds", type=float, default=SAVE_S, help="for each share (default: %(default)g)")
    add("--keep", type=Path, metavar="DIR", help="keep the data here, and use it again")
    arguments = parser.parse_args()
    if arguments.users < 2 or arguments.megabytes < 1:
        parser.error("expected at least two users, and some memory")
    if not all(4 <= percent <= 100 for percent in arguments.percents):
        parser.error("--percents: expected 4 to 100")  # The least quota is a millisecond.
    return arguments


if __name__ == "__main__":
    main()
