"""Rate limits, counted in the store for the whole cluster.

The first two bytes of a key's SHA-256 select its counter. So an attacker who invents keys can neither fill
the store nor evict other counters.

Two keys share a counter with a probability of 1 in 65,536. Then they also share its limit.
"""

from __future__ import annotations

import hashlib
import math
from collections.abc import Callable

import msgspec
from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.store.table import Table


class TooManyAttempts(PennCloudError):
    """The limit is reached. The next attempt is allowed in `wait_s` seconds."""

    advice = ""  # for the user, instead of the usual text

    def __init__(self, wait_s: float) -> None:
        super().__init__(f"too many attempts; try again in {math.ceil(wait_s)} s")
        self.wait_s = wait_s


@frozen
class Limit:
    """At most `events` per key within `window_s` seconds after the first event."""

    name: str
    events: int
    window_s: float


class _Count(msgspec.Struct, array_like=True, frozen=True):
    since: float  # Unix seconds of the first event of the window
    events: int


class Throttle:
    """Counts events by key. Every method raises Unavailable when the store does not answer in time.

    `now` returns Unix seconds.
    """

    def __init__(self, table: Table, now: Callable[[], float]) -> None:
        self._table = table
        self._now = now

    async def check(self, limit: Limit, key: str) -> None:
        """Raise TooManyAttempts if the limit is reached for `key`."""
        count, _ = await self._read(limit, key)
        if count.events >= limit.events:
            raise TooManyAttempts(count.since + limit.window_s - self._now())

    @retry_on_conflict
    async def add(self, limit: Limit, key: str) -> None:
        """Count an event."""
        count, version = await self._read(limit, key)
        changed = _Count(count.since, count.events + 1)
        await self._table.put_if_version(*_cell(limit, key), version, msgspec.json.encode(changed))

    async def forget(self, limit: Limit, key: str) -> None:
        """Delete the counter of a key that no longer exists."""
        await self._table.delete(*_cell(limit, key))

    async def _read(self, limit: Limit, key: str) -> tuple[_Count, int]:
        """Return the count of the current window and the version of its cell."""
        now = self._now()
        cell = await self._table.get(*_cell(limit, key))
        if cell is None:
            return _Count(now, 0), 0
        count = msgspec.json.decode(cell.value, type=_Count)
        # A window that starts far in the future was written by a server with a wrong clock.
        if abs(now - count.since) >= limit.window_s:
            count = _Count(now, 0)
        return count, cell.version


def _cell(limit: Limit, key: str) -> tuple[bytes, bytes]:
    digest = hashlib.sha256(key.encode()).hexdigest().encode()
    return b"throttle/%b/%b" % (limit.name.encode(), digest[:2]), digest[2:4]
