"""Recognizes that the wall clock has been set, and the times that were stored while it was ahead."""

from __future__ import annotations

from typing import Final

from twisted.internet.task import deferLater

from penncloud.platform.environment import Environment

# A smaller error is a usual difference between machines, and is waited out.
TOLERANCE_S: Final = 600.0
POLL_S: Final = 10.0


def is_ahead(at: float, latest: float) -> bool:
    """Return whether a stored time is from a wrong clock. A right one gives at most `latest`."""
    return at > latest + TOLERANCE_S


def is_pending(until: float, now: float, longest_s: float) -> bool:
    """Return whether a pause of at most `longest_s` still lasts. One from a wrong clock does not."""
    return now < until and not is_ahead(until, now + longest_s)


class ClockWatch:
    """Compares the wall clock with the monotonic one."""

    def __init__(self, environment: Environment) -> None:
        self._now = environment.now
        self._clock = environment.reactor
        self._offset_s: float = self._now() - self._clock.seconds()

    def has_jumped(self) -> bool:
        """Return whether the clock has been set since the last call."""
        before_s, self._offset_s = self._offset_s, self._now() - self._clock.seconds()
        return abs(self._offset_s - before_s) > TOLERANCE_S

    async def wait(self, at_most_s: float) -> bool:
        """Wait until the clock `has_jumped`, and return whether it has."""
        end = self._clock.seconds() + at_most_s
        while True:
            await deferLater(self._clock, max(0.0, min(POLL_S, end - self._clock.seconds())))
            if (has_jumped := self.has_jumped()) or self._clock.seconds() >= end:
                return has_jumped
