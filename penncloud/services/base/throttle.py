"""Rate limits, counted in the store for the whole cluster.

The first two bytes of a key's SHA-256 select its counter. So an attacker who invents keys can neither fill
the store nor evict other counters.

Two keys share a counter with a probability of 1 in 65,536. Then they also share its limit.
"""

from __future__ import annotations

import hashlib
import math
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.base.records import Column, Row, RowKind, json_of
from penncloud.store.table import Table, Unavailable

_MAX_AHEAD_S: Final = 900.0


class TooManyAttempts(PennCloudError):
    """The limit is reached. The next attempt is allowed in `wait_s` seconds."""

    advice = ""  # for the user, instead of the usual text

    def __init__(self, wait_s: float) -> None:
        super().__init__(
            tr("too many attempts; try again in {seconds} s", seconds=math.ceil(wait_s))
        )
        self.wait_s = wait_s


@frozen
class Limit:
    """A rate limit: at most `events` per key within `window_s` seconds after the first event."""

    name: str
    events: int
    window_s: float


class _Count(Stored, array_like=True, frozen=True):
    since: float  # Unix seconds of the first event of the window
    events: int


THROTTLE_ROWS: Final = RowKind("throttle/{limit}/{hash}", "Counters of a rate limit.")
_COUNTS: Final = THROTTLE_ROWS.columns(
    "HASH",
    json_of(_Count),
    "the attempts of all clients or accounts whose SHA-256 begins with both hashes",
)


class Throttle:
    """A rate limiter that counts events by key. Its methods raise Unavailable if the store times out.

    `now` returns Unix seconds.
    """

    def __init__(self, table: Table, now: Callable[[], float]) -> None:
        self._table = table
        self._now = now

    async def check(self, limit: Limit, key: str) -> int:
        """Raise TooManyAttempts if the limit is reached for `key`. Return the number of its events."""
        row, column = self._counter(limit, key)
        return self._below(limit, await row.get(column)).events

    async def add(self, limit: Limit, key: str) -> None:
        """Count an event."""

        def increase(stored: _Count | None) -> _Count:
            count = self._current(limit, stored)
            return replace(count, events=count.events + 1)

        row, column = self._counter(limit, key)
        await row.update(column, increase)

    async def borrow(self, limit: Limit, key: str) -> None:
        """Count an event even if the limit is reached.

        Each event beyond the limit extends the window by its share, which keeps the average rate.
        """

        def increase(stored: _Count | None) -> _Count:
            count = self._current(limit, stored)
            if count.events < limit.events:
                return replace(count, events=count.events + 1)
            share_s = limit.window_s / limit.events
            # A later start would be taken for that of a wrong clock.
            latest = self._now() + min(limit.window_s, _MAX_AHEAD_S) - share_s
            return replace(count, since=min(count.since + share_s, latest), events=count.events + 1)

        row, column = self._counter(limit, key)
        await row.update(column, increase)

    async def take(self, limit: Limit, key: str) -> None:
        """Count an event, or raise TooManyAttempts. Simultaneous events cannot exceed the limit."""

        def increase(stored: _Count | None) -> _Count:
            count = self._below(limit, stored)
            return replace(count, events=count.events + 1)

        row, column = self._counter(limit, key)
        await row.update(column, increase)

    async def refund(self, limit: Limit, key: str) -> None:
        """Take back an event that has proven legitimate. Call it at most once for each event.

        It raises nothing, because the action that was the proof has succeeded.
        """

        def decrease(stored: _Count | None) -> _Count | None:
            count = self._current(limit, stored)
            return replace(count, events=count.events - 1) if count.events else stored

        row, column = self._counter(limit, key)
        with suppress(Unavailable):
            await row.update(column, decrease)

    async def forget(self, limit: Limit, key: str) -> None:
        """Delete the counter of a key that no longer exists."""
        row, column = self._counter(limit, key)
        await row.delete(column)

    def _below(self, limit: Limit, stored: _Count | None) -> _Count:
        """Return the count of the current window, or raise TooManyAttempts."""
        count = self._current(limit, stored)
        if count.events >= limit.events:
            raise TooManyAttempts(count.since + limit.window_s - self._now())
        return count

    def _current(self, limit: Limit, stored: _Count | None) -> _Count:
        """Return the count of the current window."""
        now = self._now()
        # A window that starts far in the future was written by a server with a wrong clock.
        if stored and -min(limit.window_s, _MAX_AHEAD_S) < now - stored.since < limit.window_s:
            return stored
        return _Count(now, 0)

    def _counter(self, limit: Limit, key: str) -> tuple[Row, Column[_Count]]:
        hashed = hashlib.sha256(key.encode()).hexdigest()
        return THROTTLE_ROWS.open(self._table, limit.name, hashed[:2]), _COUNTS[hashed[2:4]]
