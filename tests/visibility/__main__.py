"""Runs any seeds: `python -m tests.visibility --seeds 7 100-199 --steps 60`."""

import argparse
import sys

import tests.speed  # noqa: F401 - for its effect
from tests.visibility.client import Mismatch
from tests.visibility.runs import run


def _seeds(text: str) -> range:
    first, _, last = text.partition("-")
    return range(int(first), int(last or first) + 1)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.visibility", description=__doc__)
    parser.add_argument("--seeds", type=_seeds, nargs="+", required=True, metavar="FIRST[-LAST]")
    parser.add_argument("--steps", type=int, default=40)
    arguments = parser.parse_args()
    failed = []
    for seed in (seed for each in arguments.seeds for seed in each):
        try:
            run(seed, arguments.steps)
        except Mismatch as error:
            failed.append(seed)
            print(error, end="\n\n", flush=True)
    print("Failed seeds:", *failed or ["none"])
    return 1 if failed else 0


sys.exit(main())
