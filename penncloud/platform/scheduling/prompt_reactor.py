"""Twisted's epoll reactor with fewer system calls for small responses.

Twisted's reactor needs three system calls to send a response on an idle connection: it registers
the socket for write events with epoll, waits until the socket is writable, and removes the
registration. This reactor writes directly before it waits for events the next time, and uses epoll
only if the kernel does not accept all data.

An iteration of the main loop consists of `runUntilCurrent` (calls from threads and timers) and
`doPoll` (events). After each of them, every connection that has requested to write gets one
`doWrite`. The rest of its data waits for epoll, so that no connection delays the others. All of
this happens before the main loop computes its next timeout, so new timers are respected.

Twisted also calls `callWithLogger` for each event, which creates a logging context. This reactor
uses one context for all events of an iteration and replaces its content.

With Twisted's reactor, a read in the cluster of `bench.kv` takes the storage servers 1.3 times the CPU
time with one client, and 1.6 times with 64. Without our `doPoll` alone it takes 1.2 times, and without
`send_small` 1.1 times.

A thread and the reactor share the interpreter's lock, so they should meet only when the reactor polls. The
reactor wakes a thread there (`call_before_poll`), and a thread signals the reactor only while it waits there.
That saves up to a tenth of the CPU time of a replicated write in `bench.kv`.

Twisted's own reactor tests pass with it (see `tests/platform`).
"""

from __future__ import annotations

import errno
import sys
import time
from collections.abc import Callable
from select import EPOLLIN, EPOLLOUT
from typing import Any, Final

from twisted.internet.epollreactor import EPollReactor
from twisted.internet.tcp import Client, Connection, Port, Server
from twisted.python import context, log

from penncloud.platform.twisted_internals import EPollState, PromptTimers, send_small

# Key of `twisted.python.log` in its context.
_LOG_CONTEXT: Final[Any] = log.ILogContext
# Twisted's own TCP connections. Subclasses may write in another way.
_PLAIN: Final = frozenset((Client, Server))
_SOCKETS: Final = (Connection, Port)


class PromptReactor(EPollState, PromptTimers, EPollReactor):
    def __init__(self) -> None:
        # Connections that will be written next, in the order of their requests, and those being
        # written now.
        self._pending: dict[Any, None] = {}
        self._current: dict[Any, None] = {}
        # The connection in `doWrite`, until it has no more data.
        self._writing: Any = None
        # The last poll found no event.
        self.is_idle = True
        # The total time between polls.
        self._worked_s = 0.0
        self._polled_at_s = time.monotonic()
        self._before_poll: list[Callable[[], None]] = []
        self._is_polling = False
        # `wakeUp` was called since the last `runUntilCurrent` began.
        self._is_woken = False
        super().__init__()

    @property
    def busy_s(self) -> float:
        """The total time in which the reactor has not been waiting for events."""
        return self._worked_s + time.monotonic() - self._polled_at_s

    def call_before_poll(self, function: Callable[[], None]) -> None:
        """Call `function` when the output of this turn has been sent. It must not use the reactor."""
        self._before_poll.append(function)

    def wakeUp(self) -> None:
        # `_poll` uses the two flags in the opposite order, so at least one side sees the other.
        self._is_woken = True
        if self._is_polling:
            super().wakeUp()

    def addWriter(self, writer: Any) -> None:
        # A connecting socket becomes writable when it is connected, so it has to wait for epoll.
        if isinstance(writer, Connection) and writer.connected:
            if writer.fileno() not in self.polled_writers:
                self._pending[writer] = None
        else:
            super().addWriter(writer)

    def removeWriter(self, writer: Any) -> None:
        if writer is self._writing:
            self._writing = None
        elif writer in self._pending:
            del self._pending[writer]
        elif writer in self._current:
            del self._current[writer]
        else:
            super().removeWriter(writer)

    def removeAll(self) -> Any:
        writers = {**self._current, **self._pending}
        self._current.clear()
        self._pending.clear()
        removed = super().removeAll()
        return removed + [writer for writer in writers if writer not in removed]

    def getWriters(self) -> Any:
        return [*super().getWriters(), *self._current, *self._pending]

    def runUntilCurrent(self) -> None:
        self._is_woken = False
        super().runUntilCurrent()
        if self._pending:
            self._write_pending()
        if self.has_just_stopped:
            # Run the shutdown triggers before the main loop waits for events.
            EPollReactor.runUntilCurrent(self)

    def doPoll(self, timeout: float | None) -> None:
        try:
            events = self._poll(-1 if timeout is None else timeout)
        except OSError as error:
            if error.errno == errno.EINTR:
                return
            raise
        self.is_idle = not (events or self._is_woken)
        selectables = self.selectables
        contexts = context.theContextTracker.currentContext().contexts
        contexts.append({})
        try:
            for fd, event in events:
                selectable = selectables.get(fd)
                if isinstance(selectable, _SOCKETS):
                    contexts[-1] = {_LOG_CONTEXT: {"system": selectable.logPrefix()}}
                    self._handle_event(selectable, fd, event)
                elif selectable is self.waker:
                    # Each finished sync of a disk wakes the reactor.
                    self._handle_event(selectable, fd, event)
                elif selectable is not None:
                    log.callWithLogger(selectable, self.read_or_write, selectable, fd, event)
        finally:
            contexts.pop()
        if self._pending:
            self._write_pending()

    doIteration = doPoll

    def _poll(self, timeout: float) -> Any:
        while self._before_poll:
            self._before_poll.pop()()
        self._worked_s += time.monotonic() - self._polled_at_s
        self._is_polling = True
        try:
            return self.poller.poll(0 if self._is_woken else timeout, len(self.selectables))
        finally:
            self._is_polling = False
            self._polled_at_s = time.monotonic()

    def _handle_event(self, connection: Any, fd: int, event: int) -> None:
        try:
            if event == EPOLLIN:
                # The most frequent case: a fast version of `read_or_write`.
                try:
                    reason: Any = connection.doRead()
                except BaseException:  # noqa: BLE001 - as in Twisted, any error closes the connection
                    reason = sys.exc_info()[1]
                    log.err()
                if reason:
                    self.disconnect(connection, reason, True)
            else:
                self.read_or_write(connection, fd, event)
        except KeyboardInterrupt:
            raise
        except BaseException:  # noqa: BLE001 - an error of one connection must not affect others
            log.err()

    def _write_pending(self) -> None:
        """Call `doWrite` once for each pending connection. Connections with more data wait for epoll."""
        self._current, self._pending = self._pending, self._current
        contexts = context.theContextTracker.currentContext().contexts
        contexts.append({})
        try:
            for writer in list(self._current):
                if writer not in self._current:
                    continue  # It was removed by an earlier write.
                if type(writer) in _PLAIN and send_small(writer):
                    del self._current[writer]
                else:
                    contexts[-1] = {_LOG_CONTEXT: {"system": writer.logPrefix()}}
                    self._write(writer)
        finally:
            contexts.pop()
        for writer in list(self._pending):
            super().addWriter(writer)
        self._pending.clear()

    def _write(self, writer: Connection) -> None:
        del self._current[writer]
        self._writing = writer
        try:
            self._handle_event(writer, writer.fileno(), EPOLLOUT)
        finally:
            unfinished, self._writing = self._writing, None
        if unfinished is not None and writer.connected:
            super().addWriter(writer)


def install() -> None:
    """Install the reactor, as `twistd --reactor prompt` does."""
    from twisted.internet.main import installReactor

    installReactor(PromptReactor())
