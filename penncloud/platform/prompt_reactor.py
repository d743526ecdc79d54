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

Twisted wakes up for timers that were cancelled or postponed. This reactor sleeps until one is due.
Calls without a delay stay out of the heap of timers, where each would be compared with many others.

Twisted's own reactor tests pass with it (see `tests/platform`).
"""

from __future__ import annotations

import errno
import sys
from collections import deque
from collections.abc import Callable
from heapq import heappop, heapreplace
from select import EPOLLIN
from typing import Any, Final

from twisted.internet.base import DelayedCall
from twisted.internet.epollreactor import EPollReactor
from twisted.internet.tcp import Client, Connection, Port, Server
from twisted.logger import Logger
from twisted.python import context, log

# Key of `twisted.python.log` in its context.
_LOG_CONTEXT: Final[Any] = log.ILogContext
# Twisted's own TCP connections. Subclasses may write in another way.
_PLAIN: Final = frozenset((Client, Server))
_SOCKETS: Final = (Connection, Port)
# Up to this size, data usually fits into the buffer of a socket.
_SMALL_BYTES: Final = 16 * 1024
_CALL_FAILURES: Final = Logger().failureHandler("while handling timed call")


class PromptReactor(EPollReactor):
    def __init__(self) -> None:
        # Connections that will be written next, in the order of their requests, and those being
        # written now.
        self._pending: dict[Any, None] = {}
        self._current: dict[Any, None] = {}
        # The connection in `doWrite`, until it has no more data.
        self._writing: Any = None
        # The last poll found no event.
        self.is_idle = True
        self._soon: deque[DelayedCall] = deque()
        self._due_count = 0
        super().__init__()

    def callLater(
        self, delay: float, callable: Callable[..., Any], *args: object, **kw: object
    ) -> DelayedCall:
        call = super().callLater(delay, callable, *args, **kw)
        if not delay:
            self._soon.append(self._newTimedCalls.pop())
        return call

    def _insertNewDelayedCalls(self) -> None:
        # Twisted does this before it runs timers. What these add waits until events were handled.
        self._due_count = len(self._soon)
        super()._insertNewDelayedCalls()

    def getDelayedCalls(self) -> Any:
        return [*super().getDelayedCalls(), *(call for call in self._soon if call.active())]

    def addWriter(self, writer: Any) -> None:
        # A connecting socket becomes writable when it is connected, so it has to wait for epoll.
        if isinstance(writer, Connection) and writer.connected:
            if writer.fileno() not in self._writes:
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
        super().runUntilCurrent()
        for _ in range(self._due_count):
            call = self._soon.popleft()
            if call.cancelled or call.delayed_time > 0:
                self._newTimedCalls.append(call)
            else:
                with _CALL_FAILURES:
                    call.called = 1
                    call.func(*call.args, **call.kw)
        if self._pending:
            self._write_pending()
        if self._justStopped:
            # Run the shutdown triggers before the main loop waits for events.
            super().runUntilCurrent()

    def timeout(self) -> float | None:
        if self._soon:
            return 0
        self._insertNewDelayedCalls()
        timers = self._pendingTimedCalls
        while timers and (timers[0].cancelled or timers[0].delayed_time > 0):
            if timers[0].cancelled:
                heappop(timers)
                self._cancellations -= 1
            else:
                timers[0].activate_delay()
                heapreplace(timers, timers[0])
        return super().timeout()

    def doPoll(self, timeout: float | None) -> None:
        try:
            events = self._poller.poll(-1 if timeout is None else timeout, len(self._selectables))
        except OSError as error:
            if error.errno == errno.EINTR:
                return
            raise
        self.is_idle = not events
        selectables = self._selectables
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
                    log.callWithLogger(selectable, self._doReadOrWrite, selectable, fd, event)
        finally:
            contexts.pop()
        if self._pending:
            self._write_pending()

    doIteration = doPoll

    def _handle_event(self, connection: Any, fd: int, event: int) -> None:
        try:
            if event == EPOLLIN:
                # The most frequent case: a fast version of `_doReadOrWrite`.
                try:
                    reason: Any = connection.doRead()
                except BaseException:  # noqa: BLE001 - as in Twisted, any error closes the connection
                    reason = sys.exc_info()[1]
                    log.err()
                if reason:
                    self._disconnectSelectable(connection, reason, True)
            else:
                self._doReadOrWrite(connection, fd, event)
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
                if _send_small(writer):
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
            self._handle_event(writer, writer.fileno(), self._POLL_OUT)
        finally:
            unfinished, self._writing = self._writing, None
        if unfinished is not None and writer.connected:
            super().addWriter(writer)


def _send_small(connection: Any) -> bool:
    """Send a small response, in place of `doWrite`. Return False if that has anything left to do."""
    size: int = connection._tempDataLen
    if (
        not 0 < size <= _SMALL_BYTES
        or type(connection) not in _PLAIN
        or connection.dataBuffer
        or connection.disconnecting
        or connection._aborting
        or connection._writeDisconnecting
        or connection.producerPaused
        or (connection.producer is not None and not connection.streamingProducer)
    ):
        return False
    data = b"".join(connection._tempDataBuffer)
    try:
        sent: int = connection.socket.send(data)
    except OSError:
        return False  # `doWrite` tries again, and handles the error.
    connection._tempDataBuffer = [data[sent:]] if sent < size else []
    connection._tempDataLen = size - sent
    return sent == size


def install() -> None:
    """Install the reactor, as `twistd --reactor prompt` does."""
    from twisted.internet.main import installReactor

    installReactor(PromptReactor())
