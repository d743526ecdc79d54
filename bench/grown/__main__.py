"""Measures a cloud with years of data beside a small one, both with the default settings.

    python -m bench.grown CORPUS                             # one process; three hours and 25 GB
    python -m bench.grown CORPUS --machines 3 --scale 0.334
    python -m bench.grown CORPUS --keep DIR --only size,cold

`bench.corpus` says where to get CORPUS. Twenty people bring a million messages, 300,000 files and 200,000
chat messages. The largest account has 200,000 of the messages and 100,000 of the files. The small cloud has
the same people with about a two-hundredth of that. A cost includes all servers, their child processes, and
the command. Every answer is checked; the exit code is 1 if one is wrong.

With --keep, later runs use the same clouds. Give them the same sizes. Only the last can include `deletion`.
`restore` leaves a cloud of one machine in DIR/grown/restored, which `bench.mail_search` can use.
"""

from __future__ import annotations

import argparse
import signal
import sys
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Final

from bench.corpus import Corpus
from bench.day.clients import WrongAnswer
from bench.directories import temporary_directory
from bench.grown import measurements
from bench.grown.data import Organisation, fill
from bench.grown.measurements import Rows, Subject
from bench.grown.site import running

_SMALL_SCALE: Final = 0.005
_STEPS: Final = "cold,size,everybody,idle,restart,absence,replacement,backup,deletion,purge,restore"


def main() -> None:
    arguments = _parse_arguments()
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    corpus = Corpus(arguments.corpus)
    scales = {"grown": arguments.scale, "small": min(_SMALL_SCALE, arguments.scale)}
    with ExitStack() as stack:
        directory = Path(arguments.keep or stack.enter_context(temporary_directory())).absolute()
        names = ["grown"] if arguments.alone else list(scales)
        # All start before any grows, or a new machine could take the ports of a kept cloud.
        sites = {name: stack.enter_context(running(directory / name)) for name in names}
        subjects = []
        for name, site in sites.items():
            site.grow_to(arguments.machines)
            mail = arguments.mail if name == "grown" else ()
            organisation = Organisation.of(arguments.users, scales[name], mail)
            subjects.append(Subject(site, organisation, corpus))
            fill(site, organisation, corpus)
        try:
            if "cold" in arguments.only:
                _print_cold_requests(subjects, arguments.rounds)
            _print_costs(subjects, arguments)
        except WrongAnswer as error:
            sys.exit(f"wrong answer: {error}")


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m bench.grown",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("corpus", type=Path, metavar="CORPUS")
    add("--machines", type=int, choices=(1, 3), default=1, help="default: 1")
    add("--scale", type=float, default=1.0, help="factor for the amount of data (default: 1)")
    add(
        "--mail",
        type=int,
        nargs=2,
        default=(),
        metavar=("LARGEST", "OTHERS"),
        help="messages of the largest account, and of all others together (default: by --scale)",
    )
    add("--users", type=int, default=20, help="default: 20")
    add("--keep", metavar="DIR", help="keep the clouds in this directory")
    add("--alone", action="store_true", help="leave out the small cloud")
    add("--only", default=_STEPS, metavar="NAMES", help="default: %(default)s")
    add("--rounds", type=int, default=5, help="of the requests with cold caches (default: 5)")
    add("--idle", type=float, default=60.0, metavar="SECONDS", help="default: 60")
    add("--away", type=float, default=0.0, metavar="SECONDS", help="least absence of a machine")
    arguments = parser.parse_args()
    arguments.only = arguments.only.split(",")
    if not set(arguments.only) <= set(_STEPS.split(",")):
        parser.error(f"--only: choose from {_STEPS}")
    if arguments.users < 2 or arguments.rounds < 1:
        parser.error("expected at least two users and one round")
    return arguments


def _print_cold_requests(subjects: Sequence[Subject], rounds: int) -> None:
    results = measurements.cold_requests(subjects, rounds)
    names = [each.site.directory.name for each in subjects]
    _print_head("cold caches: CPU time (wait) in ms", *names, *["ratio"] * len(names[1:]))
    for title, pairs in results.items():
        times = [f"{cpu_ms:.1f} ({wait_ms:.0f})" for cpu_ms, wait_ms in pairs]
        _print_row(title, *times, *(f"{pairs[0][0] / cpu_ms:.2f}" for cpu_ms, _ in pairs[1:]))


def _print_costs(subjects: Sequence[Subject], arguments: argparse.Namespace) -> None:
    steps: dict[str, Callable[[Subject], Rows]] = {
        "size": measurements.size,
        "everybody": measurements.everybody,
        "idle": partial(measurements.idle, seconds=arguments.idle),
        "restart": measurements.restart,
        "absence": partial(measurements.absence, seconds=arguments.away),
        "replacement": measurements.replacement,
        "backup": measurements.backup,
        "deletion": measurements.deletion,
        "purge": measurements.purge,
        "restore": measurements.restore,
    }
    if arguments.machines == 1:
        del steps["absence"], steps["replacement"]
    _print_head("", *(each.site.directory.name for each in subjects))
    for name, step in steps.items():
        if name in arguments.only:
            columns = [dict(step(each)) for each in subjects]
            for title in columns[0]:
                _print_row(title, *(column[title] for column in columns))


def _print_head(*titles: str) -> None:
    print()
    _print_row(*titles)
    print("|" + "---|" * len(titles))


def _print_row(*cells: object) -> None:
    print(f"| {' | '.join(map(str, cells))} |", flush=True)


if __name__ == "__main__":
    main()
