"""Serves the key-value protocol on one client connection of a storage server.

Requests are executed as soon as they arrive, and replies are sent in the order of the requests. Requests
for the same row take effect in order: a read waits for earlier mutations of its row, and later requests for
the row wait for the read.

While one of the limits below is reached, no further requests are read, so TCP makes the client wait.

Without the order within a row, a `GET` directly behind a `PUTV` would return the old value: linearizability
allows that, but clients do not expect it. Other rows are not delayed, and `SCANT` and `STAMPS` take no part.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable
from typing import Any, Final

from attrs import define
from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IHalfCloseableProtocol
from twisted.internet.protocol import connectionDone
from twisted.logger import Logger
from twisted.python.failure import Failure
from zope.interface import implementer

from penncloud.platform.monitoring import tracing
from penncloud.store.request_receiver import RequestReceiver
from penncloud.store.server.errors import error_reply
from penncloud.store.server.flow_control import FlowControl
from penncloud.store.server.reads import ReadResult
from penncloud.store.server.router import RequestRouter
from penncloud.store.server.watches import ConnectionWatches
from penncloud.store.wire.messages import (
    CompareAndPut,
    CompareVersionAndPut,
    Delete,
    Error,
    Get,
    GetMany,
    Malformed,
    Mutate,
    Put,
    Reply,
    RequestId,
    Scan,
    ScanTablet,
    Stamps,
    TraceId,
    Unwatch,
    Watch,
)
from penncloud.store.wire.replies import encode_reply

# Replies that are written together.
WRITE_BYTES: Final = 64 * 1024
# Limit for replies that wait for earlier ones.
MAX_UNSENT_BYTES: Final = 1024 * 1024
# Limit for requests that wait for earlier ones to the same row. A read counts as READ_BYTES, because many
# replies can become available at the same time.
MAX_BLOCKED_BYTES: Final = 1024 * 1024
READ_BYTES: Final = 64 * 1024

_MUTATIONS: Final = frozenset((Put, CompareAndPut, CompareVersionAndPut, Delete, Mutate))
_ROW_READS: Final = frozenset((Get, GetMany, Scan))
# Requests that take effect in order if they refer to the same row.
_ORDERED: Final = _MUTATIONS | _ROW_READS
_MISPLACED_ID: Final = Error("RQID", "RQID must be followed by a mutation")


@define(eq=False)
class _Call:
    """A request whose reply was not sent yet."""

    protocol: KeyValueProtocol
    request: Any
    request_id: RequestId | None = None
    trace_id: str = ""
    started_at: float = 0.0
    # It waits for earlier requests to its row.
    is_blocked: bool = False
    reply: bytes | None = None
    on_sent: Callable[[], None] | None = None

    @property
    def is_read(self) -> bool:
        return type(self.request) not in _MUTATIONS

    def respond(self, reply: Reply) -> None:
        self.protocol.finish(self, reply)


@implementer(IHalfCloseableProtocol)
class KeyValueProtocol(RequestReceiver):
    """Executes the requests that its base class, a `LineReceiver`, parses in `lineReceived`."""

    log = Logger()

    def __init__(
        self,
        clock: Any,
        router: RequestRouter,
        pipeline_depth: int,
        on_closed: Callable[[KeyValueProtocol], None],
        slow_s: float = math.inf,
    ) -> None:
        """Allow `pipeline_depth` requests in progress, and log requests slower than `slow_s`.

        `clock` provides IReactorTime.
        """
        super().__init__()
        self._clock = clock
        self._router = router
        self._depth = pipeline_depth
        self._on_closed = on_closed
        self.slow_s = slow_s
        self._flow = FlowControl(clock, self._work)
        self._watches = ConnectionWatches(router, self._send_notifications)
        # Prefixes of the next request.
        self._request_id: RequestId | None = None
        self._trace_id = ""
        # Calls in the order of their requests, and those without a reply by row.
        self._calls: deque[_Call] = deque()
        self._rows: dict[bytes, list[_Call]] = {}
        # Rows whose blocked calls are being started.
        self._releasing: set[bytes] = set()
        self._blocked_bytes = 0
        self._unsent_bytes = 0
        # Replies that can be sent now. They precede those in `_calls`.
        self._output: list[bytes] = []
        self._output_bytes = 0
        self._is_working = False
        self._is_reading = True
        # No further requests are accepted, for the second reason because the start of the next one is
        # unknown.
        self._is_finishing = False
        self._has_lost_framing = False

    # -- connection ---------------------------------------------------------------------------

    def connectionMade(self) -> None:
        self._flow.connected(self.transport)

    def requests_received(self) -> None:
        if not self._is_finishing:
            self._work()

    def readConnectionLost(self) -> None:
        """Respond to the remaining requests of a client that has finished sending."""
        if self._flow.is_closing:
            transport: Any = self.transport
            transport.loseConnection()
        else:
            self.finish_all()

    def writeConnectionLost(self) -> None:
        """Do nothing: `FlowControl.close` has closed this direction."""

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self._is_finishing = True
        self.ignore_input()
        self._flow.disconnected()
        self._watches.clear()
        self.received.clear()
        self._calls.clear()
        self._rows.clear()
        self._output.clear()
        self._on_closed(self)

    def finish_all(self) -> None:
        """Answer all received requests, and then close the connection."""
        self._is_finishing = True
        self.ignore_input()
        self._work()

    def abort(self) -> None:
        """Close the connection immediately."""
        self._flow.abort()

    # -- work ---------------------------------------------------------------------------------

    def _work(self) -> None:
        """Start requests and send replies, as far as the limits allow."""
        if self._is_working or self._flow.is_closing:
            return
        self._is_working = True
        received = self.received
        try:
            while True:
                while received and self._may_start():
                    self._start(received.popleft())
                    if self._output_bytes >= WRITE_BYTES:
                        self._send()
                if not self._send() or not received:
                    break
        finally:
            self._is_working = False
        self._send_notifications()
        if bool(received) is self._is_reading or self._is_finishing:
            self._update_reading()

    def _may_start(self) -> bool:
        if self._flow.is_congested:
            return False
        return not self._calls or (
            len(self._calls) < self._depth
            and self._unsent_bytes < MAX_UNSENT_BYTES
            and self._blocked_bytes < MAX_BLOCKED_BYTES
        )

    def _update_reading(self) -> None:
        transport: Any = self.transport
        if not self._is_finishing:
            self._is_reading = not self.received
            if self._is_reading:
                transport.resumeProducing()
            else:
                transport.pauseProducing()
        elif not self.received and not self._calls and not self._output:
            must_discard = self._flow.close(self._has_lost_framing)
            if must_discard and not self._is_reading:
                transport.resumeProducing()

    # -- requests -----------------------------------------------------------------------------

    def _start(self, request: Any) -> None:
        kind = type(request)
        if kind is TraceId:
            self._trace_id = request.id.decode("utf-8", "backslashreplace")
            return
        if kind is RequestId:
            if self._request_id is not None:
                self._reply(_MISPLACED_ID)
            self._request_id = request
            return
        request_id, self._request_id = self._request_id, None
        trace_id, self._trace_id = self._trace_id, ""
        started_at = self._clock.seconds()
        if kind in _ROW_READS and request_id is None and request.row not in self._rows:
            # The most frequent requests. Usually they are answered immediately, without a `_Call`.
            # That saves 14 % of the server's CPU time for a GET of 100 bytes, with 64 clients.
            result: Any = self._execute_read(request, trace_id)
            if type(result) is not Deferred:
                self._reply(result)
                self._log_slow(kind, trace_id, started_at, result)
                return
            call = _Call(self, request, None, trace_id, started_at)
            self._calls.append(call)
            self._rows[request.row] = [call]
            result.addCallback(call.respond)
            return
        call = _Call(self, request, request_id, trace_id, started_at)
        self._calls.append(call)
        if kind is Malformed:
            self._has_lost_framing = request.fatal
            self._is_finishing = self._is_finishing or request.fatal
            call.respond(Error(request.code, request.text))
        elif request_id is not None and kind not in _MUTATIONS:
            call.respond(_MISPLACED_ID)
        elif kind not in _ORDERED:
            self._execute(call)
        elif request.row not in self._rows:
            self._rows[request.row] = [call]
            self._execute(call)
        else:
            calls = self._rows[request.row]
            call.is_blocked = _must_wait(call, calls)
            calls.append(call)
            if call.is_blocked:
                self._blocked_bytes += _blocked_bytes(call)
            else:
                self._execute(call)

    def _execute(self, call: _Call) -> None:
        request = call.request
        if call.is_read:
            result = self._execute_read(request, call.trace_id)
            if type(request) is Watch:
                call.on_sent = lambda: self._watches.reply_sent(request.row)
            if isinstance(result, Deferred):
                result.addCallback(call.respond)
            else:
                call.respond(result)
            return
        try:
            if call.trace_id:
                with tracing.context(call.trace_id):
                    self._router.mutate(request, call.request_id, call.respond)
            else:
                self._router.mutate(request, call.request_id, call.respond)
        except Exception as error:  # noqa: BLE001 - one request must not affect others
            call.respond(self._error_reply(error, request, call.trace_id))

    def _execute_read(self, request: Any, trace_id: str) -> ReadResult:
        """Execute a request that is not a mutation. The Deferred never fails."""
        try:
            if type(request) is Get and not trace_id:  # This saves 8 % of its CPU time.
                result = self._router.get(request)
            else:
                with tracing.context(trace_id):
                    result = self._route(request)
        except Exception as error:  # noqa: BLE001 - one request must not affect others
            return self._error_reply(error, request, trace_id)
        # `isinstance` is slow for a Deferred, which has an abstract base class.
        if type(result) is Deferred:
            failed: Callable[[Failure], Reply]
            failed = lambda failure: self._error_reply(failure.value, request, trace_id)  # noqa: E731
            return result.addErrback(failed)
        return result

    def _route(self, request: Any) -> ReadResult:
        match request:
            case Get() | GetMany() | Stamps() | Scan() | ScanTablet():
                return self._router.read(request)
            case Watch(row):
                return self._watches.watch(row)
            case Unwatch(row):
                return self._watches.unwatch(row)
            case _:
                return Error("COMMAND", "WHERE and MAP are answered by coordinators")

    @staticmethod
    def _error_reply(error: BaseException | None, request: Any, trace_id: str) -> Reply:
        with tracing.context(trace_id):
            return error_reply(error, type(request).__name__)

    # -- replies ------------------------------------------------------------------------------

    def finish(self, call: _Call, reply: Reply) -> None:
        """Send the reply to a call when all earlier ones were answered."""
        if self._flow.is_closing:
            return
        call.reply = encode_reply(reply)
        self._unsent_bytes += len(call.reply)
        self._log_slow(type(call.request), call.trace_id, call.started_at, reply)
        row = getattr(call.request, "row", None)
        if row in self._rows:
            self._release_row(row, call)
        if not self._is_working:
            self._work()

    def _release_row(self, row: bytes, call: _Call) -> None:
        """Start the requests that have waited for `call`."""
        calls = self._rows[row]
        if call in calls:
            calls.remove(call)
        if not calls:
            del self._rows[row]
            return
        if row in self._releasing:
            return  # `call` was answered immediately by the loop below, which continues.
        self._releasing.add(row)
        try:
            while waiting := next((one for one in calls if one.is_blocked), None):
                if _must_wait(waiting, calls[: calls.index(waiting)]):
                    break
                waiting.is_blocked = False
                self._blocked_bytes -= _blocked_bytes(waiting)
                self._execute(waiting)
        finally:
            self._releasing.remove(row)

    def _reply(self, reply: Reply) -> None:
        """Send a reply that is available immediately."""
        data = encode_reply(reply)
        if self._calls:
            call = _Call(self, None, None, "", 0.0)
            call.reply = data
            self._unsent_bytes += len(data)
            self._calls.append(call)
        else:
            self._output.append(data)
            self._output_bytes += len(data)

    def _log_slow(self, kind: type, trace_id: str, started_at: float, reply: Reply) -> None:
        duration_s = self._clock.seconds() - started_at
        if duration_s >= self.slow_s:
            log_slow(kind, trace_id, duration_s, reply)

    def _send(self) -> bool:
        """Write all replies that are due, unless the client does not read. Return whether there were any."""
        if self._flow.is_congested:
            return False
        calls, output = self._calls, self._output
        while calls and calls[0].reply is not None:
            call = calls.popleft()
            reply = call.reply or b""
            output.append(reply)
            self._unsent_bytes -= len(reply)
            if call.on_sent is not None:
                call.on_sent()
        if not output:
            return False
        data = output[0] if len(output) == 1 else b"".join(output)
        output.clear()
        self._output_bytes = 0
        transport: Any = self.transport
        transport.write(data)
        return True

    def _send_notifications(self) -> None:
        if self._is_working or self._flow.is_congested or self._flow.is_closing:
            return
        data = self._watches.take_notifications()
        if data:
            transport: Any = self.transport
            transport.write(data)


def log_slow(kind: type, trace_id: str, duration_s: float, reply: Reply) -> None:
    with tracing.context(trace_id):
        KeyValueProtocol.log.info(
            "{kind} took {ms} ms: {reply}",
            kind=kind.__name__,
            ms=round(duration_s * 1000),
            reply=type(reply).__name__,
        )


def _must_wait(call: _Call, earlier: list[_Call]) -> bool:
    """Return whether a call must wait for earlier ones to the same row.

    Mutations are decided in the order in which they start, so they wait only for reads, and for other calls
    that wait.
    """
    if not earlier:
        return False
    return call.is_read or earlier[-1].is_read or earlier[-1].is_blocked


def _blocked_bytes(call: _Call) -> int:
    """Return the bytes that a queued request counts towards the limit MAX_BLOCKED_BYTES."""
    if call.is_read:
        return READ_BYTES
    request = call.request
    if isinstance(request, Mutate):
        return sum(len(getattr(operation, "value", b"")) for operation in request.operations)
    return len(getattr(request, "value", b"")) + len(getattr(request, "expected", b""))
