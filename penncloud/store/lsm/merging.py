"""Merges sorted sources. For each key, the cell of the newest source is kept.

A source is an iterator of runs: lists of cells in order, with about the size of a block. In each step, the
lowest of the last keys of all current runs is the bound. The cells up to there are added to a dictionary,
oldest source first, so that newer cells overwrite older ones, and the dictionary is sorted. So `dict` and
`sort` do the work for each cell; a heap would need several Python calls.

A scan of a small row usually has one short run in each source. Then all runs are merged in a single step.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from operator import itemgetter
from typing import Any

from attrs import define

from penncloud.store.lsm.memtable import FIRST_RUN_CELLS

_key = itemgetter(0)


@define(eq=False)
class _Source:
    """The read position in one input of a merge, which arrives as sorted lists of cells.

    `run` is the current list, whose first `start` cells are consumed. `following` are the later lists.
    `ended`: it is known that there are no other runs.
    """

    run: list[tuple[bytes, Any]]
    following: Iterator[list[tuple[bytes, Any]]]
    ended: bool
    start: int = 0

    def take(self, bound: bytes, reverse: bool) -> list[tuple[bytes, Any]]:
        """Consume and return the cells up to the key `bound`, which must not be beyond the current list."""
        start = self.start
        if self.run[-1][0] == bound:
            taken = self.run[start:] if start else self.run
            self.run, self.start = next(self.following, []), 0
            return taken
        if reverse:
            self.start = _first_below(self.run, bound, start)
        else:
            self.start = bisect_right(self.run, bound, start, key=_key)
        return self.run[start : self.start]


def _first_below(run: list[tuple[bytes, Any]], bound: bytes, start: int) -> int:
    """Return the index of the first cell below `bound` in a run in descending order."""
    count = len(run)
    indexes = range(count)
    # The run is ascending if it is read from the end.
    below = bisect_left(indexes, bound, 0, count - start, key=lambda n: run[count - 1 - n][0])
    return count - below


def merged_runs[T](
    sources: Sequence[Iterator[list[tuple[bytes, T]]]], reverse: bool = False
) -> Iterator[list[tuple[bytes, T]]]:
    """Merge streams of sorted cell lists into one. For equal keys, the cell of the earlier source wins.

    `sources` are ordered from new to old. Their lists must not be empty.
    """
    remaining: list[_Source] = []
    # Oldest first.
    for runs in reversed(sources):
        run = next(runs, None)
        if run is None:
            continue
        ended = False
        if len(run) < FIRST_RUN_CELLS:
            more = next(runs, None)
            if more is None:
                ended = True
            else:
                run = run + more
        remaining.append(_Source(run, runs, ended))
    if len(remaining) > 1 and all(source.ended for source in remaining):
        whole: dict[bytes, T] = {}
        for source in remaining:
            whole.update(source.run)
        yield sorted(whole.items(), reverse=reverse)
        return
    choose = max if reverse else min
    while len(remaining) > 1:
        bound = choose([source.run[-1][0] for source in remaining])
        parts = [part for source in remaining if (part := source.take(bound, reverse))]
        remaining = [source for source in remaining if source.run]
        if len(parts) == 1:  # Sources hardly overlap if the cells were written in order.
            yield parts[0]
            continue
        merged: dict[bytes, T] = {}
        for part in parts:
            merged.update(part)
        # Keys are unique, so only keys are compared.
        yield sorted(merged.items(), reverse=reverse)
    for last in remaining:
        yield last.run[last.start :] if last.start else last.run
        yield from last.following
