"""Caches the latest result of a slow call, so that many callers share it."""

from __future__ import annotations

import math
from collections.abc import Callable, Coroutine
from typing import Any, Final

from twisted.internet.defer import Deferred, succeed
from twisted.python.failure import Failure

CALL_TIMEOUT_S: Final = 60.0


class CachedCall[T]:
    """A cached async call, repeated on demand once its result is stale. At most one call runs at a time.

    `outcome` is None before the first call has ended.
    """

    def __init__(self, clock: Any, call: Callable[[], Coroutine[Any, Any, T]]) -> None:
        self._clock = clock
        self._call = call
        self._started_s = self._ended_s = -math.inf
        self._is_running = False
        self._waiting: list[Deferred[None]] = []
        self.outcome: T | Failure | None = None

    @property
    def age_s(self) -> float:
        return float(self._clock.seconds() - self._ended_s)

    def refresh(self, keep_s: float, patience_s: float | None = None) -> Deferred[None]:
        """Call the function unless the outcome is newer than `keep_s`, and wait for it.

        Wait only until the call has run for `patience_s`. It goes on without the caller.
        """
        if not self._is_running and self.age_s >= keep_s:
            self._is_running, self._started_s = True, self._clock.seconds()
            self._waiting = []
            running = Deferred.fromCoroutine(self._call())
            running.addTimeout(CALL_TIMEOUT_S, self._clock).addBoth(self._end)
        if not self._is_running:
            return succeed(None)
        ended: Deferred[None] = Deferred(self._waiting.remove)
        self._waiting.append(ended)
        if patience_s is not None:
            left_s = max(0.0, self._started_s + patience_s - self._clock.seconds())
            ended.addTimeout(left_s, self._clock, onTimeoutCancel=lambda *_: None)
        return ended

    async def get(self, keep_s: float) -> T:
        """Return the function's result, or raise its error, from a call at most `keep_s` seconds old."""
        await self.refresh(keep_s)
        if isinstance(self.outcome, Failure):
            self.outcome.raiseException()
        assert self.outcome is not None
        return self.outcome

    def _end(self, outcome: T | Failure) -> None:
        self.outcome, self._ended_s, self._is_running = outcome, self._clock.seconds(), False
        waiting = self._waiting  # A waiter can start the next call, which has a new list.
        while waiting:
            waiting.pop(0).callback(None)
