"""Counts how much work is done between the moments at which it gives way."""

from __future__ import annotations

from typing import Any

from attrs import evolve

from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.long_work import SLICE_S


class _SlowReactor:
    """A reactor whose clock advances only by the items that are counted."""

    def __init__(self, reactor: Any, slices: Slices) -> None:
        self._reactor = reactor
        self._slices = slices

    def seconds(self) -> float:
        return self._slices.total * SLICE_S / Slices.ITEMS

    def __getattr__(self, name: str) -> Any:
        return getattr(self._reactor, name)


class Slices:
    """Give `environment` to the code under test, and call `count` for each item that it handles."""

    # Items that take as long as a slice.
    ITEMS = 10

    def __init__(self, environment: Environment) -> None:
        reactor = _SlowReactor(environment.reactor, self)
        self.environment = evolve(environment, reactor=reactor, give_way=self._give_way)
        self.total = 0
        self.reset()

    def reset(self) -> None:
        self.pauses = 0
        self.longest = 0
        self._current = 0

    def count(self, items: int = 1) -> None:
        self.total += items
        self._current += items
        self.longest = max(self.longest, self._current)

    async def _give_way(self) -> None:
        self.pauses += 1
        self._current = 0
