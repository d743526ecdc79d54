"""Finds the rows that grow too fast, and prints the tables."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from operator import attrgetter

from attrs import frozen

from bench.features.costs import Cost
from bench.features.measuring import JOBS, NOISE_MS, Result
from bench.features.sizes import USUAL

ALLOWED = 1.5
_NOISE = 1.25  # Work that follows its output is not marked for a slow moment.
# Smaller differences are noise, or the odd further segment of an index.
_FLOORS = {"ms": NOISE_MS, "reads": 4, "cells": 60, "stamps": 60, "writes": 4}
_HEADINGS = "ms", "reads", "cells", "stamps", "writes", "output"
_SHOWN_CALLS = 25


@frozen
class Growth:
    name: str
    dimension: str
    state: str
    usual: Cost
    large: Cost

    def _factor(self, unit: str) -> float:
        usual, large = getattr(self.usual, unit), getattr(self.large, unit)
        if large - usual < _FLOORS.get(unit, 0):
            return 1
        return large / (usual or 1)

    @property
    def factor(self) -> float:
        """The growth of the time. If the output stays, that of a count, if it is greater.

        A page has a frame, so a longer list multiplies its cells by more than its size.
        """
        units = ["ms"] if self._factor("output") > ALLOWED else _FLOORS
        return max(map(self._factor, units))

    @property
    def is_marked(self) -> bool:
        return self.factor > max(ALLOWED, _NOISE * self._factor("output"))

    def _is_marked_only_for(self, *units: str) -> bool:
        return self.is_marked and max(map(self._factor, _FLOORS.keys() - units)) <= ALLOWED

    @property
    def is_doubtful(self) -> bool:
        """Whether it is marked although no count has grown. A busy machine can cause that."""
        return self._is_marked_only_for("ms")

    @property
    def mark(self) -> str:
        """A lesser mark if only the stamps grow. Each of them confirms a right, and takes microseconds."""
        if self._is_marked_only_for("stamps"):
            return "s"
        return "!" if self.is_marked else ""

    @property
    def rank(self) -> tuple[bool, float]:
        """Marked rows come first, and among them those whose time grows most."""
        return self.is_marked, self._factor("ms") + self.factor / 1000


def growths(result: Result) -> Iterator[Growth]:
    usual = result.costs.get(USUAL, {})
    for size, costs in result.costs.items():
        if size != USUAL:
            for state in usual.keys() & costs.keys():
                yield Growth(result.name, size, state, usual[state], costs[state])


def worst(results: Iterable[Result]) -> list[Growth]:
    """Return the worst growth of each row in each dimension, with its jobs apart, the worst first."""
    ranked = sorted((x for each in results for x in growths(each)), key=attrgetter("rank"))
    last = {(each.name, each.dimension, each.state == JOBS): each for each in ranked}
    return sorted(last.values(), key=attrgetter("rank"), reverse=True)


def print_growth(ranked: Sequence[Growth]) -> None:
    _print_head("", "growth", "dimension", "state", *_HEADINGS, "row")
    for each in ranked:
        pairs = map(" → ".join, zip(_numbers(each.usual), _numbers(each.large), strict=True))
        _print_row(each.mark, f"{each.factor:.1f}", each.dimension, each.state, *pairs, each.name)


def print_slowest(results: Sequence[Result], count: int) -> None:
    def request(result: Result) -> Cost:
        costs = (cost for state, cost in result.costs[USUAL].items() if state != JOBS)
        return max(costs, key=attrgetter("ms"))

    def jobs_ms(result: Result) -> float:
        return result.costs[USUAL][JOBS].ms if JOBS in result.costs[USUAL] else 0

    measured = [each for each in results if USUAL in each.costs]
    measured.sort(key=lambda each: request(each).ms + jobs_ms(each), reverse=True)
    _print_head(*_HEADINGS, "ms of jobs", "row")
    for each in measured[:count]:
        _print_row(*_numbers(request(each)), f"{jobs_ms(each):.1f}", each.name)


def print_details(result: Result) -> None:
    for size, costs in result.costs.items():
        for state, cost in costs.items():
            numbers = ", ".join(map(" ".join, zip(_numbers(cost), _HEADINGS, strict=True)))
            print(f"\n{result.name}\n{size}, {state}: {numbers}, {cost.calls.total():,} calls")
            for request in cost.requests:
                print(f"  {request}")
            for function, count in cost.calls.most_common(_SHOWN_CALLS):
                print(f"  {count:7,} {function}")


def _numbers(cost: Cost) -> list[str]:
    return [f"{cost.ms:.1f}", *(f"{getattr(cost, unit):,}" for unit in _HEADINGS[1:])]


def _print_head(*headings: str) -> None:
    _print_row(*headings)
    print("|---" * len(headings) + "|")


def _print_row(*cells: str) -> None:
    print(f"| {' | '.join(cells)} |")
