"""Limits how fast somebody writes. Each frontend counts for itself, which needs no write."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from penncloud.services.base.throttle import TooManyAttempts

BURST: Final = 120
PER_SECOND: Final = 2
_MAX_REMEMBERED: Final = 20_000


class TooManyMessages(TooManyAttempts):
    """The sender has to wait."""

    advice = "You are sending messages too fast. Wait a moment, and try again."


class FloodLimit:
    """A token bucket for each sender. `now` returns seconds."""

    def __init__(
        self, now: Callable[[], float], burst: int = BURST, per_second: float = PER_SECOND
    ) -> None:
        self._now = now
        self._burst = burst
        self._per_second = per_second
        # When each bucket will be full again. The least recent sender is first.
        self._full_at: dict[str, float] = {}

    def take(self, sender: str) -> None:
        """Count a message or a change of one. Raises TooManyMessages."""
        now = self._now()
        full_at = max(now, self._full_at.get(sender, now)) + 1 / self._per_second
        wait_s = full_at - now - self._burst / self._per_second
        if wait_s > 0:
            raise TooManyMessages(wait_s)
        self._full_at.pop(sender, None)
        self._full_at[sender] = full_at
        if len(self._full_at) > _MAX_REMEMBERED:
            del self._full_at[next(iter(self._full_at))]

    def add(self, sender: str) -> None:
        """Count a further part of the message that was just taken, even beyond the limit."""
        self._full_at[sender] += 1 / self._per_second
