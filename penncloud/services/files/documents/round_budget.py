"""Limits the time that the rounds of a room take from its process.

A round begins as soon as there is an update. Only when rounds have used more than their share of the recent
time does the next one wait, and then it serves more updates at once.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

SHARE: Final = 1 / 3
# Unused time is saved up for this long, so that a single slow round delays nothing.
BURST_S: Final = 0.1
LONGEST_INTERVAL_S: Final = 0.075


class RoundBudget:
    """A leaky bucket for the measured duration of rounds. `seconds` is the reactor's clock."""

    def __init__(self, seconds: Callable[[], float]) -> None:
        self._seconds = seconds
        self._began_s = self._free_s = 0.0
        self._next_s = -math.inf

    def begin(self) -> None:
        self._began_s, self._free_s = self._seconds(), 0.0

    @contextmanager
    def free(self) -> Iterator[None]:
        """Do not count a block that waits for the disks. The process serves others meanwhile."""
        began_s = self._seconds()
        try:
            yield
        finally:
            self._free_s += self._seconds() - began_s

    def end(self, part: float) -> float:
        """Return the time from the beginning of this round to the earliest beginning of the next.

        `part` is this process's fraction of the document's editors. Each write causes a round in each of
        their processes, so these divide one share among them.
        """
        began_s = self._began_s
        cost_s = self._seconds() - began_s - self._free_s
        next_s = max(self._next_s, began_s - BURST_S) + cost_s / (SHARE * part)
        self._next_s = min(next_s, began_s + LONGEST_INTERVAL_S)
        return max(0.0, self._next_s - began_s)
