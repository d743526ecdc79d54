"""The latencies and errors of a run, and whether they meet the target."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager
from typing import Final

from attrs import Factory, define

LIMIT_S: Final = 0.1
# Without this limit, a server could keep its requests fast by never notifying anybody.
DELAY_LIMIT_S: Final = 30.0
_SLOW_PERCENT: Final = 1

# Times its block as a request that a program makes in the background. The argument is the kind of request.
Timer = Callable[[str], AbstractContextManager[None]]
Times = defaultdict[str, list[float]]


def _times() -> Times:
    return defaultdict(list)


@define
class Record:
    """Times in seconds and errors, by kind.

    foreground: requests that begin at a planned time, such as a page or a delivery.
    background: requests with which sync clients and offline copies catch up.
    delays: the time until a change has reached its recipients. These are not requests.
    """

    foreground: Times = Factory(_times)
    background: Times = Factory(_times)
    delays: Times = Factory(_times)
    errors: defaultdict[str, list[str]] = Factory(lambda: defaultdict(list))

    @property
    def requests(self) -> list[float]:
        return all_times(self.foreground) + all_times(self.background)

    @property
    def error_count(self) -> int:
        return sum(map(len, self.errors.values()))

    @property
    def longest_delay_s(self) -> float:
        return max(all_times(self.delays), default=0.0)

    @property
    def meets_target(self) -> bool:
        requests = self.requests
        slow = sum(each >= LIMIT_S for each in requests)
        is_fast = 100 * slow <= _SLOW_PERCENT * len(requests)
        return is_fast and self.longest_delay_s < DELAY_LIMIT_S and not self.error_count


def all_times(times: Times) -> list[float]:
    return [each for of_kind in times.values() for each in of_kind]


def percentile(times: Iterable[float], percent: int) -> float:
    """Return the smallest time that so many percent do not exceed, or 0 without any times."""
    ordered = sorted(times)
    rank = -(-percent * len(ordered) // 100)
    return ordered[rank - 1] if ordered else 0.0
