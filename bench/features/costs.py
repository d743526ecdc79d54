"""What a piece of work costs."""

from __future__ import annotations

import cProfile
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from pathlib import Path
from statistics import median_low

from attrs import evolve, field, frozen

import penncloud
from bench.features.metered_table import MeteredTable
from tests.harness.memory_table import Request

_OURS = str(Path(penncloud.__file__).parent), "<template>"


@frozen
class Cost:
    """`output` is the size of the answer, or the number of cells that jobs write."""

    ms: float
    reads: int
    cells: int
    writes: int
    output: int
    stamps: int = 0
    # Only for `--show`.
    requests: Sequence[str] = ()
    calls: Counter[str] = field(factory=Counter)


def cost_of(work: Callable[[], int], table: MeteredTable, *, is_detailed: bool = False) -> Cost:
    table.requests.clear()
    table.cells_read = table.stamps_read = 0
    with cProfile.Profile(builtins=False) if is_detailed else nullcontext() as profile:
        start_s = time.thread_time()
        output = work()
        ms = 1000 * (time.thread_time() - start_s)
    writes = sum(each.kind == "mutate" for each in table.requests)
    reads = len(table.requests) - writes
    cost = Cost(ms, reads, table.cells_read, writes, output, table.stamps_read)
    if profile is None:
        return cost
    return evolve(cost, requests=list(map(_describe, table.requests)), calls=_calls(profile))


def typical(samples: Sequence[Cost]) -> Cost:
    """Return the sample with the median time; of two in the middle, the faster one."""
    ms = median_low(each.ms for each in samples)
    return next(each for each in samples if each.ms == ms)


def _describe(request: Request) -> str:
    return f"{request.kind} {request.row[:70]!r} {request.col[:50]!r}"


def _calls(profile: cProfile.Profile) -> Counter[str]:
    calls: Counter[str] = Counter()
    for each in profile.getstats():
        # Python 3.15 lists built-in functions anyway, with their names as `code`.
        if not isinstance(each.code, str) and each.code.co_filename.startswith(_OURS):
            calls[f"{Path(each.code.co_filename).stem}.{each.code.co_qualname}"] += each.callcount
    return calls
