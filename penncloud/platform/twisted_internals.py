"""All private names of Twisted that we use. Compare them with each new version before allowing it.

A mixin stands before Twisted's class among the bases. Large parts of Twisted are imported only when they are
used, because every server imports this module.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from heapq import heappop, heapreplace
from operator import attrgetter
from typing import Any, Final

from twisted.internet.base import DelayedCall, ReactorBase
from twisted.logger import Logger
from twisted.python.failure import Failure

# Up to this size, data usually fits into the buffer of a socket.
_SMALL_BYTES: Final = 64 * 1024
_CALL_FAILURES: Final = Logger().failureHandler("while handling timed call")


def _alias(name: str) -> Any:
    """Return a property that reads and writes the attribute `name`."""
    return property(attrgetter(name), lambda self, value: setattr(self, name, value))


# -- reactor ----------------------------------------------------------------------------------------


class EPollState:
    """Mixin that exposes the private state of `EPollReactor`."""

    poller = _alias("_poller")
    selectables = _alias("_selectables")
    polled_writers = _alias("_writes")
    has_just_stopped = _alias("_justStopped")
    read_or_write = _alias("_doReadOrWrite")
    disconnect = _alias("_disconnectSelectable")


class PromptTimers:
    """Mixin for a reactor, which then does not wake up for timers that were cancelled or postponed.

    Calls without a delay stay out of the heap of timers, where each would be compared with many others.
    This gains 7 % in reads and pages. It stays because `bench.kv` would otherwise lose a tenth in all.
    """

    def __init__(self) -> None:
        self._soon: deque[DelayedCall] = deque()
        self._due_count = 0
        super().__init__()

    def callLater(
        self: Any, delay: float, callable: Callable[..., Any], *args: object, **kw: object
    ) -> DelayedCall:
        call: DelayedCall = ReactorBase.callLater(self, delay, callable, *args, **kw)
        if not delay:
            self._soon.append(self._newTimedCalls.pop())
        return call

    def _insertNewDelayedCalls(self: Any) -> None:
        # Twisted does this before it runs timers. What these add waits until events were handled.
        self._due_count = len(self._soon)
        ReactorBase._insertNewDelayedCalls(self)

    def getDelayedCalls(self: Any) -> Any:
        return [*ReactorBase.getDelayedCalls(self), *(call for call in self._soon if call.active())]

    def runUntilCurrent(self: Any) -> None:
        ReactorBase.runUntilCurrent(self)
        for _ in range(self._due_count):
            call = self._soon.popleft()
            if call.cancelled or call.delayed_time > 0:
                self._newTimedCalls.append(call)
            else:
                with _CALL_FAILURES:
                    call.called = 1
                    call.func(*call.args, **call.kw)

    def timeout(self: Any) -> float | None:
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
        return ReactorBase.timeout(self)


def close_without_shutdown(transport: Any) -> None:
    """Close this process's descriptor of a TCP connection, which stays open for another process."""
    transport._shouldShutdown = False
    transport.loseConnection()


def send_small(connection: Any) -> bool:
    """Write a connection's small pending output straight to its socket, bypassing Twisted's `doWrite`.

    Return False if `doWrite` has anything left to do.
    """
    size: int = connection._tempDataLen
    if (
        not 0 < size <= _SMALL_BYTES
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


# -- HTTP -------------------------------------------------------------------------------------------


def header_fields(headers: Any) -> dict[bytes, list[bytes]]:
    """Return the dictionary of a `Headers`. Its public methods would check each value again."""
    fields: dict[bytes, list[bytes]] = headers._rawHeaders
    return fields


def set_header_fields(headers: Any, fields: dict[bytes, list[bytes]]) -> None:
    headers._rawHeaders = fields


class UpgradeHook:
    """Base class for an HTTP channel on which `WebSocketResource` calls `upgrade(protocol)`."""

    _protocolUpgradeForWebsockets = _alias("upgrade")


def buffered_message_size(websocket: Any) -> int:
    """Return how much of an incomplete message the protocol of a WebSocket holds."""
    return len(websocket._textBuffer.data) + len(websocket._bytesBuffer.data)


# -- mail and DNS -----------------------------------------------------------------------------------


class LineBuffer:
    """Mixin that exposes the private buffer of `LineReceiver`."""

    unread: bytes = _alias("_buffer")


class SmtpClientState:
    """Mixin that exposes the private state of `ESMTPClient`."""

    # A reply goes to `on_expected` if it has one of these codes, and otherwise to `on_unexpected`.
    expected_codes = _alias("_expected")
    on_expected = _alias("_okresponse")
    on_unexpected = _alias("_failresponse")
    authenticator = _alias("_authinfo")
    is_encrypted = _alias("_tlsMode")


# -- TLS --------------------------------------------------------------------------------------------


class TlsHooks:
    """Mixin that gives public names to private members of Twisted's `TLSMemoryBIOProtocol`.

    The protocol then calls `decrypt()` after a read, and `encrypt(data)`.
    """

    _flushReceiveBIO = _alias("decrypt")
    _write = _alias("encrypt")
    tls = _alias("_tlsConnection")
    is_handshake_done = _alias("_handshakeDone")
    is_tls_lost = _alias("_lostTLSConnection")
    is_aborted = _alias("_aborted")
    send_encrypted = _alias("_flushSendBIO")
    postpone_write = _alias("_bufferedWrite")
    shut_down_tls = _alias("_shutdownTLS")
    tls_ended = _alias("_tlsShutdownFinished")

    def encrypt(self, data: bytes) -> None:
        """Send data, one record at a time."""
        super()._write(data)  # type: ignore[misc]


def client_tls(options: Any, host: str) -> Any:
    """Like `optionsForClientTLS`, with `CertificateOptions` that several hosts can share."""
    from twisted.internet._sslverify import ClientTLSOptions

    return ClientTLSOptions(options._makeTLSConnection, host)


def send_end_of_tls(transport: Any) -> None:
    """Send close_notify, and leave the connection below open."""
    transport.getHandle().shutdown()
    transport._flushSendBIO()
    transport._lostTLSConnection = True


def abort_tls(transport: Any, reason: Failure) -> None:
    """Abort a TLS connection, and report this reason to its protocol."""
    transport._reason = reason
    transport.abortConnection()


# -- logs -------------------------------------------------------------------------------------------


class LogFileHook:
    """Mixin that lets a subclass of `LogFile` override how the file is opened."""

    _openFile = _alias("open_file")

    def open_file(self) -> None:
        """Open the file at the start, and after each rotation."""
        super()._openFile()  # type: ignore[misc]
