"""Times every operation of the cloud at the usual size, and at ten times that in one dimension at a time.

    python -m bench.features                       # everything
    python -m bench.features --keep /tmp/sizes --only '^files: GET /file/recent' --dimension groups --show

Times are the CPU time of one process that has the servers, a simple client, and the store in memory. They
leave out the store's own work, sockets, TLS, the real hashing of passwords, and waiting. So a round trip
looks almost free: read the counts beside the time. docs/developing/timing.md explains the tables.

The exit code is 1 if an operation has no row, or if a row does not succeed.
"""

from __future__ import annotations

import argparse
import re
import sys
from collections.abc import Sequence
from pathlib import Path

from tqdm import tqdm

from bench.features import cases, report, sizes
from bench.features.completeness import gaps
from bench.features.growers import DIMENSIONS
from bench.features.measuring import Bench, Result


def _pattern(text: str) -> re.Pattern[str]:
    try:
        return re.compile(text)
    except re.PatternError as error:
        raise argparse.ArgumentTypeError(f"not a regular expression: {error}") from None


def _count(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError("must be a whole number, at least 1")
    return int(text)


def _directory(text: str) -> Path:
    path = Path(text)
    if path.exists() and not path.is_dir():
        raise argparse.ArgumentTypeError(f"{path} is not a directory")
    return path


def _arguments(words: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("--only", metavar="REGEX", type=_pattern, default="", help="selects rows by their name")
    add("--dimension", action="append", choices=DIMENSIONS, help="can be repeated; default: all")
    add("--seed", type=int, default=1, help="chooses the sizes and the contents")
    add("--keep", metavar="DIRECTORY", type=_directory, help="save the built clouds, or reuse them")
    add("--samples", type=_count, default=2, help="of each time")
    add("--top", type=int, default=30, help="rows in each table, besides the marked ones")
    add("--processes", type=_count, default=1, help="rows that are measured at once")
    add("--show", action="store_true", help="print reads and calls; this inflates the times")
    add("--list", action="store_true", help="only print the names of the rows")
    return parser.parse_args(words)


def _measure(bench: Bench, chosen: Sequence[cases.Case], processes: int) -> list[Result]:
    """Measure all cases, and once more those of which only the time has grown."""
    measured = bench.results(chosen, processes)
    results = list(tqdm(measured, total=len(chosen), disable=None, leave=False))
    doubtful = [
        index
        for index, each in enumerate(results)
        if any(growth.is_doubtful for growth in report.growths(each))
    ]
    repeated = bench.results([chosen[index] for index in doubtful], processes)
    for index, again in zip(doubtful, repeated, strict=True):
        results[index] = results[index].with_faster(again)
    return results


def main(words: Sequence[str]) -> int:
    arguments = _arguments(words)
    everything = cases.everything()
    chosen = [each for each in everything if arguments.only.search(each.name)]
    if not chosen:
        raise SystemExit(
            "No row matches. --list prints their names. A new route, command or job has no row"
            " until you add one; see docs/developing/timing.md."
        )
    if arguments.list:
        print(*(each.name for each in chosen), sep="\n")
        return 0
    worlds = sizes.build(arguments.dimension or DIMENSIONS, arguments.seed, arguments.keep)
    if missing := list(gaps(worlds[sizes.USUAL], everything)):
        raise SystemExit("\n".join(missing))
    bench = Bench(worlds, arguments.samples, is_detailed=arguments.show)
    results = _measure(bench, chosen, arguments.processes)
    if arguments.show:
        for each in results:
            report.print_details(each)
    ranked = report.worst(results)
    marked = [each for each in ranked if each.is_marked]
    names = {each.name for each in marked}
    lesser = names - {each.name for each in marked if each.mark == "!"}
    print(f"\n{len(names)} of {len(results)} rows grow too fast, {len(lesser)} only in stamps.")
    print("The worst growth:\n")
    report.print_growth(ranked[: len(marked) + arguments.top])
    print("\nThe slowest rows at the usual size:\n")
    report.print_slowest(results, arguments.top)
    failures = [(each.name, *failure) for each in results for failure in each.failures.items()]
    for name, size, cause in failures:
        print(f"FAILED {name}, {size}: {cause}")
    return 1 if failures else 0


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
