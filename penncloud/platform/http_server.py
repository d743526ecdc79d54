"""HTTP/1.1 server for clients that are not trusted: strict parsing, and limits on connections."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from twisted.internet.interfaces import IDelayedCall
from twisted.internet.protocol import connectionDone
from twisted.python.failure import Failure
from twisted.web.http import HTTPChannel, Request
from twisted.web.http_headers import Headers
from twisted.web.server import Site

from penncloud.platform.connection_table import ConnectionTable
from penncloud.platform.flow_control import use_large_buffers
from penncloud.platform.timeouts import BatchedTimeoutMixin, Timeout

# Seconds without a byte from the client after which a connection is closed.
IDLE_S: Final = 60
# Seconds from the first byte of a request to the end of its headers.
_HEADERS_S: Final = 20.0
# Time for the client to receive buffered data: a fixed time, and more for large data. It is long
# because the system's buffers accept more data only after the client has received about a megabyte.
_SEND_S: Final = 300.0
_SEND_BYTES_PER_S: Final = 2048
# Digits of a Content-Length: more than any limit on a body needs, and less than int() refuses.
_LENGTH_DIGITS: Final = 18


class ClientChannel(BatchedTimeoutMixin, HTTPChannel):
    """Connection of one client to a `ClientSite`.

    Refuses requests whose end is ambiguous. Twisted would accept some of them, and a proxy that
    reads them differently could be made to take part of a body for the next request (RFC 9112,
    11.2).
    """

    site: ClientSite
    transport: Any
    # Twisted sends a bare 400 for more than this; forms and cookies of ours are far smaller.
    totalHeadersSize = 32 * 1024
    maxHeaders = 100
    # Headers of the answers to requests that cannot be parsed.
    error_headers: Sequence[tuple[bytes, bytes]] = ()
    _send_deadline: IDelayedCall | None = None
    _abort: IDelayedCall | None = None
    # What waits to be sent, at most.
    _unsent_bytes = 0
    _has_request_line = False
    _is_client_paused = False
    _is_closing = False
    _is_balancer = False

    def connectionMade(self) -> None:
        self.idle_timeout = Timeout(self.site.reactor, self.timeoutConnection)
        self._headers_timeout = Timeout(self.site.reactor, self.forceAbortClient)
        super().connectionMade()
        # Twisted would find these out again for each request.
        self._host, self._is_secure = super().getHost(), super().isSecure()
        address = str(getattr(self.transport.getPeer(), "host", ""))
        surplus = self.site.connections.add(self, address)
        if surplus is not None:
            surplus.transport.abortConnection()

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self.site.connections.remove(self)
        self.idle_timeout.close()
        self._headers_timeout.close()
        self._stop_send_deadline()
        if self._abort is not None and self._abort.active():
            self._abort.cancel()
        super().connectionLost(reason)

    def getHost(self) -> Any:
        return self._host

    def isSecure(self) -> bool:
        return bool(self._is_secure)

    def dataReceived(self, data: bytes) -> None:
        if self.line_mode and not self.requests:
            self._start_deadline()
        super().dataReceived(data)
        self._update_silence()

    def lineReceived(self, line: bytes) -> None:
        self._start_deadline()
        if self._has_request_line and line.startswith((b" ", b"\t")):
            # A header continued on the next line: obsolete (RFC 9112, 5.2).
            self.refuse(b"400 Bad Request")
            return
        super().lineReceived(line)
        self._has_request_line = bool(self.line_mode and (self._has_request_line or line))

    def headerReceived(self, line: bytes) -> bool:
        name, _, value = line.partition(b":")
        if not self._is_framing_valid(name.lower(), value.strip(b" \t")):
            self.refuse(b"400 Bad Request")
            return False
        return bool(super().headerReceived(line))

    def _is_framing_valid(self, name: bytes, value: bytes) -> bool:
        if name == b"transfer-encoding":
            return value.lower() == b"chunked" and self._version == b"HTTP/1.1"
        return name != b"content-length" or len(value) <= _LENGTH_DIGITS

    def allHeadersReceived(self) -> None:
        self.headers_complete()
        super().allHeadersReceived()

    def headers_complete(self) -> None:
        """Stop the timeout of the headers. Subclasses call this if they replace `allHeadersReceived`."""
        self._headers_timeout.stop()
        self._has_request_line = False

    def lineLengthExceeded(self, line: bytes) -> None:
        # Without an answer a person would see a broken connection and try again.
        if self._has_request_line:
            self.refuse(b"431 Request Header Fields Too Large")
        else:
            self.refuse(b"414 URI Too Long")

    def requestDone(self, request: Request) -> None:
        # Twisted would restore the timeout of the moment at which the body was complete, see
        # `pause_client`.
        self._savedTimeOut = self.site.timeOut
        super().requestDone(request)
        self._update_silence()

    def trust_balancer(self) -> None:
        """Remove the limits of a load balancer, which applies them to its own clients.

        Here all its clients have the same address. Because of large buffers between the servers, a
        slow client seems to read nothing for minutes.
        """
        self._is_balancer = True
        use_large_buffers(self.transport)
        self._stop_send_deadline()
        self.site.connections.remove(self)

    def pause_client(self) -> None:
        """Do not read from the client until `resume_client`. Meanwhile it does not count as idle."""
        self._is_client_paused = True
        self.setTimeout(None)
        self.transport.pauseProducing()
        self._update_silence()

    def resume_client(self) -> None:
        self._is_client_paused = False
        if not self._handlingRequest:
            self.setTimeout(self.site.timeOut)
        self.transport.resumeProducing()
        self._update_silence()

    def writeHeaders(self, version: bytes, code: bytes, reason: bytes, headers: Headers) -> None:
        # Twisted hands four pieces for each header to the transport, which checks each.
        lines = [
            b"%b: %b\r\n" % (name, value)
            for name, values in headers.getAllRawHeaders()
            for value in values
        ]
        self.transport.write(b"%b %b %b\r\n%b\r\n" % (version, code, reason, b"".join(lines)))

    def write(self, data: bytes) -> None:
        self._allow_time_to_send(len(data))
        super().write(data)

    def writeSequence(self, iovec: Sequence[bytes]) -> None:
        self._allow_time_to_send(sum(map(len, iovec)))
        super().writeSequence(iovec)

    def pauseProducing(self) -> None:
        """Called by the transport when its send buffer is full."""
        super().pauseProducing()
        self._start_send_deadline()
        self._update_silence()

    def resumeProducing(self) -> None:
        """Called by the transport when its send buffer is empty."""
        self._stop_send_deadline()
        super().resumeProducing()
        self._update_silence()

    def loseConnection(self) -> None:
        """Close the connection after sending the buffered data."""
        self._is_closing = True
        self._start_send_deadline()
        self._update_silence()
        super().loseConnection()

    # These replace methods that log each closed connection, which would fill the log during an
    # attack.

    def timeoutConnection(self) -> None:
        self.loseConnection()

    def forceAbortClient(self) -> None:
        self.transport.abortConnection()

    def abort_after(self, seconds: float) -> None:
        """Abort the connection after this time, which a later call starts again."""
        if self._abort is not None and self._abort.active():
            self._abort.reset(seconds)
        else:
            self._abort = self.callLater(seconds, self.forceAbortClient)

    def refuse(self, status: bytes) -> None:
        """Answer a request that cannot be parsed, and close the connection."""
        self._headers_timeout.stop()
        lines = [b"HTTP/1.1 " + status, b"content-length: 0"]
        lines.extend(name + b": " + value for name, value in self.error_headers)
        self.transport.write(b"\r\n".join([*lines, b"connection: close", b"", b""]))
        self.loseConnection()

    def _respondToBadRequestAndDisconnect(self) -> None:
        # Twisted's answer to what it cannot parse has no headers at all.
        self.refuse(b"400 Bad Request")

    def _update_silence(self) -> None:
        is_sending = self._waitingForTransport or self._is_closing
        is_working = self._handlingRequest or self._is_client_paused
        self.site.connections.set_silent(self, is_sending or not is_working)

    def _start_deadline(self) -> None:
        if not self._headers_timeout.is_running:
            self._headers_timeout.start(_HEADERS_S)

    def _allow_time_to_send(self, size_bytes: int) -> None:
        if not self._waitingForTransport:
            # Of earlier writes the transport has at most 512 KiB left, for which _SEND_S is enough.
            self._unsent_bytes = 0
        self._unsent_bytes += size_bytes
        if self._send_deadline is not None:
            self._send_deadline.delay(size_bytes / _SEND_BYTES_PER_S)

    def _start_send_deadline(self) -> None:
        if self._send_deadline is None and not self._is_balancer:
            seconds = _SEND_S + self._unsent_bytes / _SEND_BYTES_PER_S
            self._send_deadline = self.callLater(seconds, self._send_late)

    def _send_late(self) -> None:
        self._send_deadline = None
        self.forceAbortClient()

    def _stop_send_deadline(self) -> None:
        if self._send_deadline is not None:
            self._send_deadline.cancel()
        self._send_deadline = None


class ClientSite(Site):
    """Site whose connections are `ClientChannel`s. `connections` may be shared by several sites of a process.

    There is no access log: it would name users and paths, and Twisted dates it by the reactor's
    clock.
    """

    timeOut: float

    def __init__(
        self,
        *args: Any,
        connections: ConnectionTable[ClientChannel],
        **keys: Any,
    ) -> None:
        super().__init__(*args, timeout=IDLE_S, parsePOSTFormSubmission=False, **keys)
        self.displayTracebacks = False
        self.connections = connections

    def protocol(self) -> ClientChannel:  # type: ignore[override]
        return ClientChannel()

    def startFactory(self) -> None:
        """Open no log file."""

    def stopFactory(self) -> None:
        """Close no log file."""

    def log(self, request: Request) -> None:
        """Write no line for a request."""
