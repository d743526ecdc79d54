"""`Follower`: watches rows of the table to keep in-memory state up to date with them."""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from contextvars import Context
from functools import partial
from typing import Any, Final

from attrs import define, field
from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IDelayedCall, IReactorTime
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.services.base.records import Row
from penncloud.store.table import Subscription, Table, Unavailable

RETRY_S: Final = 1.0
# The report of a write can arrive after the next writes.
_OWN_WRITES: Final = 4

DueRead = Callable[[], Coroutine[Any, Any, None]]

_log = Logger()


def _start_now(read: DueRead) -> None:
    # A read belongs to no request, not even to the request whose write caused it.
    Context().run(Deferred.fromCoroutine, read())


def _log_failure(failure: Failure) -> None:
    _log.failure("cannot follow the changes of a row", failure)


@define(eq=False)
class Follower:
    """Watches database rows, and calls the callback `read` whenever they may have changed.

    `read` finds out what has changed, and applies it. If the row has a `ChangeLog`, that gives it the next
    entries in their order, or tells it to start over.

    - One read runs at a time. It is started by a timer, and never within a method of this class.
    - After each change another read begins, also if a connection was lost. Several changes can share it.
    - Two reads begin at least `interval_s` apart. A read can set this for the next one.
    - After one of the `temporary` errors, the read is repeated in `RETRY_S`, for as long as they last.
    - Any other error goes to `failed`. The next change is read as usual.
    - `start` gets each read that is due, and can let it wait in a queue.

    `read` is called when a watch begins, after each change, and on request, until `stop`.
    """

    _table: Table
    _clock: IReactorTime
    _read: Callable[[], Awaitable[None]]
    interval_s: float = 0.0
    _temporary: tuple[type[Exception], ...] = (Unavailable,)
    _failed: Callable[[Failure], None] = _log_failure
    _start: Callable[[DueRead], None] = _start_now

    is_reading: bool = field(default=False, init=False)
    is_stopped: bool = field(default=False, init=False)
    _is_retrying: bool = field(default=False, init=False)
    _began_s: float = field(default=-math.inf, init=False)
    _due_s: float = field(default=math.inf, init=False)
    _timer: IDelayedCall | None = field(default=None, init=False)
    _watches: dict[bytes, Subscription] = field(factory=dict, init=False)
    # Changes (row, version) since the read began. With more than `_OWN_WRITES`, one is somebody else's.
    _changes: set[tuple[bytes, int]] = field(factory=set, init=False)
    _own_writes: deque[tuple[bytes, int]] = field(
        factory=lambda: deque(maxlen=_OWN_WRITES), init=False
    )

    @property
    def is_requested(self) -> bool:
        return self._due_s < math.inf

    def watch(self, rows: Sequence[bytes], changed: Callable[[int], None] | None = None) -> None:
        """Replace the set of watched rows. Get their names from `RowKind.row`.

        `changed` gets the version of each change, and then has to request the reads.
        """
        for row in self._watches.keys() - rows:
            self._watches.pop(row).stop()
        for row in rows:
            if row not in self._watches and not self.is_stopped:
                callback = changed or partial(self._changed, row)
                self._watches[row] = Row(self._table, row).watch(callback)

    def read_soon(self, delay_s: float = 0.0) -> None:
        """Request a read after a delay. Any read that begins earlier replaces it."""
        due_s = self._clock.seconds() + delay_s
        if due_s < self._due_s:
            self._due_s = due_s
            self._schedule()

    def skip_own_write(self, row: bytes, version: int) -> None:
        """Do not read again when the watch reports this write of the current read.

        That report can include an earlier change by somebody else, so also request reads from time to time.
        """
        self._own_writes.append((row, version))

    def stop(self) -> None:
        """End the watches, and begin no more reads. A running read continues."""
        self.is_stopped = True
        self._schedule()
        self.watch(())

    def _changed(self, row: bytes, version: int) -> None:
        change = row, version
        if self.is_reading:
            if len(self._changes) <= _OWN_WRITES:
                self._changes.add(change)
        elif change not in self._own_writes:
            self.read_soon()

    def _schedule(self) -> None:
        if self._timer is not None:
            self._timer.cancel()  # `reset` would search all timers of the reactor.
            self._timer = None
        if self.is_requested and not (self.is_reading or self.is_stopped):
            wait_s = max(self._due_s, self._began_s + self.interval_s) - self._clock.seconds()
            self._timer = self._clock.callLater(max(0.0, wait_s), self._begin)

    def _begin(self) -> None:
        self._timer, self.is_reading = None, True
        self._start(self._run)

    async def _run(self) -> None:
        self._began_s, self._due_s = self._clock.seconds(), math.inf
        self._changes.clear()
        try:
            if not self.is_stopped:
                await self._read()
            self._is_retrying = False
        except self._temporary as error:
            if not self._is_retrying:
                _log.warn("live updates have to wait: {error}", error=str(error))
            self._is_retrying = True
            self.read_soon(RETRY_S)
        except Exception:  # noqa: BLE001 - the read has no caller to raise to
            self._failed(Failure())
        if self._changes.difference(self._own_writes):
            self.read_soon()
        self.is_reading = False
        self._schedule()
