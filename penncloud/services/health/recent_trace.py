"""The latest events of the replication trace, for the admin consoles that poll this process.

The first read starts the trace. It stops, and its events are forgotten, when nobody has read for `IDLE_S`.
"""

from __future__ import annotations

import math
from collections import deque
from contextvars import Context
from typing import Final

from attrs import frozen
from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IDelayedCall

from penncloud.platform.environment import Environment
from penncloud.store.client.cluster_trace import ClusterTrace, TraceEvent
from penncloud.store.client.directory import ServerDirectory
from penncloud.store.trace import WRITE_KINDS

IDLE_S: Final = 10.0
# Of writes, and of other events, so that writes do not displace a failover.
MAX_EVENTS: Final = 300


@frozen
class TracePage:
    """Events, the oldest first, and the cursor for the next read."""

    events: list[TraceEvent]
    cursor: str


class RecentTrace:
    """Shares one `ClusterTrace` between all readers. The caller checks that they are administrators.

    A cursor is RUN_NUMBER_TIME: the run of the trace, and the number and time of the last event. A reader who
    comes from another run, such as that of another worker, continues after that time.
    """

    def __init__(self, environment: Environment, directory: ServerDirectory) -> None:
        self._environment = environment
        self._directory = directory
        self._trace: ClusterTrace | None = None
        self._idle_timer: IDelayedCall | None = None
        self._run = ""
        self._count = 0
        self._writes: deque[tuple[int, TraceEvent]] = deque(maxlen=MAX_EVENTS)
        self._others: deque[tuple[int, TraceEvent]] = deque(maxlen=MAX_EVENTS)

    def read(self, cursor: str) -> TracePage:
        """Return the events after `cursor`. With an empty or invalid one, return all that are kept."""
        # The trace belongs to no request.
        Context().run(self._keep_running)
        run, number, time = _parse_cursor(cursor)
        kept = sorted([*self._writes, *self._others], key=lambda each: each[0])
        if run == self._run:
            events = [event for position, event in kept if position > number]
        else:
            events = [event for _, event in kept if event.time > time]
        latest = max([time, *(event.time for event in events)])
        return TracePage(events, f"{self._run}_{self._count}_{latest!r}")

    async def stop(self) -> None:
        if self._idle_timer is not None and self._idle_timer.active():
            self._idle_timer.cancel()
        trace, self._trace, self._idle_timer = self._trace, None, None
        self._writes.clear()
        self._others.clear()
        if trace is not None:
            await trace.stop()

    def _keep_running(self) -> None:
        if self._idle_timer is not None:
            self._idle_timer.reset(IDLE_S)
            return
        self._run = self._environment.entropy(6).hex()
        self._idle_timer = self._environment.reactor.callLater(
            IDLE_S, lambda: Deferred.fromCoroutine(self.stop())
        )
        self._trace = ClusterTrace(self._environment, self._directory, self._add)
        self._trace.start()

    def _add(self, events: list[TraceEvent]) -> None:
        for event in events:
            self._count += 1
            kept = self._writes if event.kind in WRITE_KINDS else self._others
            kept.append((self._count, event))


def _parse_cursor(cursor: str) -> tuple[str, int, float]:
    try:
        run, number, time = cursor.split("_")
        if math.isfinite(float(time)):
            return run, int(number), float(time)
    except ValueError:
        pass
    return "", 0, 0.0
