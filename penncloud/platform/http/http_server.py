"""HTTP/1.1 server for clients that are not trusted: strict parsing, and limits on connections."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

from twisted.internet.interfaces import (
    IDelayedCall,
    IPushProducer,
    ISSLTransport,
    ITCPTransport,
    IUNIXTransport,
)
from twisted.internet.protocol import Protocol, connectionDone
from twisted.python.failure import Failure
from twisted.web.http_headers import Headers
from twisted.web.server import Request, Site

from penncloud.platform.connections.connection_table import ConnectionTable
from penncloud.platform.connections.timeouts import BatchedTimeoutMixin, Timeout
from penncloud.platform.flow_control import (
    LARGE_BODY_BYTES,
    LARGE_TRANSFER_BYTES,
    use_large_buffers,
)
from penncloud.platform.http.http_body import body_decoder
from penncloud.platform.http.http_head import Fields, Head, InvalidHead, RequestParser
from penncloud.platform.twisted_internals import UpgradeHook, header_fields, set_header_fields

# Seconds without a byte from the client after which a connection is closed.
IDLE_S: Final = 60
# Seconds from the first byte of a request to the end of its headers.
_HEADERS_S: Final = 20.0
# Time for the client to receive buffered data: a fixed time, and more for large data. It is long
# because the system's buffers accept more data only after the client has received about a megabyte.
_SEND_S: Final = 300.0
_SEND_BYTES_PER_S: Final = 2048
# After so many pipelined requests that were answered at once, other clients have their turn.
_REQUESTS_IN_A_ROW: Final = 4
# During a request, the client is read until so much waits. Only reading shows that it has gone.
_MAX_PIPELINED_BYTES: Final = 16 * 1024
CONTINUE: Final = b"HTTP/1.1 100 Continue\r\n\r\n"


class ClientRequest(Request):
    """Request whose head has arrived.

    The channel calls `head_received`, `body_awaited` if a part of the body is missing, `handleContentChunk`
    for each part, and `requestReceived`.
    """

    channel: ClientChannel  # type: ignore[assignment]
    # Whether the connection has changed to another protocol.
    is_upgraded = False
    # Whether the client has closed the connection.
    is_gone = False

    def __init__(self, channel: ClientChannel, head: Head) -> None:
        super().__init__(channel)
        self.head = head
        self.method, self.uri, self.clientproto = head.method, head.target, head.version
        self.path = head.target.partition(b"?")[0]
        set_header_fields(self.requestHeaders, head.fields)
        self.received_cookies = head.cookies

    def connectionLost(self, reason: Any) -> None:
        self.is_gone = True
        super().connectionLost(reason)

    def head_received(self) -> None:
        self.gotLength(self.head.length)
        if self.head.expects_continue:
            self.channel.write(CONTINUE)

    def body_awaited(self) -> None:
        pass

    def response_begins(self, fields: Fields) -> None:
        """Complete the headers of the response, which are about to be sent."""

    def response_ended(self) -> None:
        """Called when the whole response has been written, or the connection was upgraded."""


class ClientChannel(BatchedTimeoutMixin, UpgradeHook, Protocol):
    """Connection of one client to a `ClientSite`. It has at most one request at a time.

    It has the methods of `HTTPChannel` that a `Request` calls. A subclass would need its private state.
    """

    site: ClientSite
    transport: Any
    # Whether another request may follow the current one.
    persistent: int = True
    has_whole_request = False
    # Headers of the responses to requests that cannot be parsed.
    error_headers: Sequence[tuple[bytes, bytes]] = ()
    _send_deadline: IDelayedCall | None = None
    _abort: IDelayedCall | None = None
    # What waits to be sent, at most.
    _unsent_bytes = 0
    # In the bodies of the current request and its response.
    _transferred_bytes = 0
    _headers_timeout: Timeout | None = None
    _next_turn: IDelayedCall | None = None
    # The protocol that has replaced HTTP.
    _successor: Any = None
    _buffer = b""
    # Takes the body of the current request, until that is complete.
    _decode: Callable[[bytes], None] | None = None
    _producer: IPushProducer | None = None
    _is_reading = False
    _is_send_buffer_full = False
    _is_client_paused = False
    _is_closing = False
    _is_balancer = False
    _has_responded = False

    def connectionMade(self) -> None:
        self.idle_timeout = Timeout(self.site.reactor, self.timeoutConnection)
        self._parser = RequestParser()
        self.requests: list[ClientRequest] = []
        # Twisted's UNIX connections claim to be TCP, too.
        if ITCPTransport.providedBy(self.transport) and not IUNIXTransport.providedBy(
            self.transport
        ):
            self.transport.setTcpNoDelay(True)
        self.setTimeout(self.timeOut)
        self.transport.registerProducer(self, True)
        self._host, self._peer = self.transport.getHost(), self.transport.getPeer()
        self._is_secure: bool = ISSLTransport.providedBy(self.transport)
        self.address = str(getattr(self._peer, "host", ""))
        surplus = self.site.connections.add(self, self.address)
        if surplus is not None:
            surplus.transport.abortConnection()

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self.site.connections.remove(self)
        self.idle_timeout.close()
        self._stop_headers_timeout()
        self._stop_send_deadline()
        for timer in (self._abort, self._next_turn):
            if timer is not None and timer.active():
                timer.cancel()
        for request in self.requests:
            request.connectionLost(reason)
        if self._successor is not None:
            self._successor.connectionLost(reason)

    def getHost(self) -> Any:
        return self._host

    def getPeer(self) -> Any:
        return self._peer

    def isSecure(self) -> bool:
        return self._is_secure

    @property
    def is_upgraded(self) -> bool:
        return self._successor is not None

    @property
    def is_responding(self) -> bool:
        """Whether there is a request, or much of the last response is not sent yet."""
        return bool(self.requests) or self._is_send_buffer_full

    def dataReceived(self, data: bytes) -> None:
        if self._is_closing:
            return
        self._buffer += data
        # A request that ends at once calls this again, for the data behind it.
        if self._is_reading or self._next_turn is not None:
            return
        self.resetTimeout()
        self._is_reading = True
        try:
            self._read_buffer()
        except InvalidHead as error:
            self.refuse(error.status)
        finally:
            self._is_reading = False
        self._update_silence()

    def _read_buffer(self) -> None:
        requests = 0
        while self._buffer and not self._is_closing:
            if self._successor is not None:
                self._successor.dataReceived(self._take_buffer())
            elif self._decode is not None:
                self._decode(self._take_buffer())
            elif self.has_whole_request:
                self._limit_pipelined_data()
                return
            elif self._is_send_buffer_full:
                # Further responses would pile up in memory. `resumeProducing` continues.
                self.transport.pauseProducing()
                return
            elif requests == _REQUESTS_IN_A_ROW:
                self._wait_for_turn()
                return
            else:
                head, self._buffer = self._parser.parse(self._buffer)
                if head is None:
                    self._start_headers_timeout()
                    return
                requests += 1
                self._begin_request(head)

    def _take_buffer(self) -> bytes:
        data, self._buffer = self._buffer, b""
        return data

    def _limit_pipelined_data(self) -> None:
        is_full = self.has_whole_request and len(self._buffer) > _MAX_PIPELINED_BYTES
        if is_full and not self._is_closing:
            self.transport.pauseProducing()

    def _wait_for_turn(self) -> None:
        self.transport.pauseProducing()
        self._next_turn = self.callLater(0, self._take_turn)

    def _take_turn(self) -> None:
        self._next_turn = None
        if not self._is_send_buffer_full:
            self.transport.resumeProducing()
        self.dataReceived(b"")

    def _begin_request(self, head: Head) -> None:
        self._stop_headers_timeout()
        self._parser = RequestParser()
        self._transferred_bytes = 0
        is_last = b"close" in head.first(b"Connection").lower().split(b" ")
        self.persistent = head.version == b"HTTP/1.1" and not is_last
        request = self.site.create_request(self, head)
        self.requests.append(request)
        request.head_received()
        if head.length == 0:
            self._body_ended(b"")
            return
        self._decode = body_decoder(head.length, self._body_received, self._body_ended, self.refuse)
        if head.length is None or head.length > len(self._buffer):
            request.body_awaited()

    def _body_received(self, data: bytes) -> None:
        self._count_transfer(len(data), LARGE_BODY_BYTES)
        if self.requests:
            self.requests[0].handleContentChunk(data)

    def _body_ended(self, rest: bytes) -> None:
        self._decode, self._buffer = None, rest + self._buffer
        # A request that expects "100 Continue" can end before its body.
        if self.requests:
            self.setTimeout(None)
            self.has_whole_request = True
            head = self.requests[0].head
            self.requests[0].requestReceived(head.method, head.target, head.version)

    def replace_request(self, request: ClientRequest) -> None:
        """Let `request` respond in place of the current request, which must not have written anything."""
        replaced, self.requests[0] = self.requests[0], request
        self.unregisterProducer()
        replaced.connectionLost(connectionDone)
        self.resume_client()

    def upgrade(self, protocol: Any) -> None:
        """Like `hand_over`, as the response to the current request."""
        self._leave_http(protocol)
        request = self.requests[0]
        request.is_upgraded, request.startedWriting, request.code = True, True, 101
        request.response_ended()
        if self._buffer and not self._is_reading:
            self._wait_for_turn()
        protocol.makeConnection(self.transport)

    def hand_over(self, protocol: Any) -> None:
        """Hand the connection to another protocol, which needs its own timeouts and flow control."""
        self._leave_http(protocol)
        protocol.makeConnection(self.transport)

    def _leave_http(self, successor: Any) -> None:
        self._successor = successor
        self.idle_timeout.close()
        self._stop_send_deadline()
        self._is_send_buffer_full = False
        self.transport.unregisterProducer()
        self.transport.resumeProducing()
        self._update_silence()

    def requestDone(self, request: Any) -> None:
        self.requests.remove(request)
        self._has_responded = True
        self._is_client_paused = False
        if not self._is_send_buffer_full:
            self.transport.resumeProducing()
        if not self.persistent:
            self.loseConnection()
            return
        self.has_whole_request = False
        self.setTimeout(self.site.timeOut)
        if self._buffer:
            self.dataReceived(b"")
        self._update_silence()

    def trust_balancer(self) -> None:
        """Exempt a load balancer's connection from the limits. The balancer applies them to its own clients.

        Here all its clients have the same address. Because of large buffers between the servers, a
        slow client seems to read nothing for minutes.
        """
        if self._is_balancer:
            return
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
        if not self.has_whole_request:
            self.setTimeout(self.site.timeOut)
        self.transport.resumeProducing()
        self._limit_pipelined_data()
        self._update_silence()

    def writeHeaders(self, version: bytes, code: bytes, reason: bytes, headers: Headers) -> None:
        fields = header_fields(headers)
        self.requests[0].response_begins(fields)
        if not self.persistent:
            fields[b"Connection"] = [b"close"]
        lines = [b"%b: %b\r\n" % (name, each) for name, values in fields.items() for each in values]
        self.transport.write(b"%b %b %b\r\n%b\r\n" % (version, code, reason, b"".join(lines)))

    def write(self, data: bytes) -> None:
        self._allow_time_to_send(len(data))
        self.transport.write(data)

    def writeSequence(self, iovec: Sequence[bytes]) -> None:
        self.write(b"".join(iovec))

    def registerProducer(self, producer: IPushProducer, streaming: bool) -> None:
        assert streaming, "only push producers are supported"
        self._producer = producer

    def unregisterProducer(self) -> None:
        self._producer = None

    def stopProducing(self) -> None:
        if self._producer is not None:
            self._producer.stopProducing()

    def pauseProducing(self) -> None:
        """Called by the transport when its send buffer is full."""
        self._is_send_buffer_full = True
        if self._producer is not None:
            self._producer.pauseProducing()
        if not self.has_whole_request:
            self.transport.pauseProducing()
        self._start_send_deadline()
        self._update_silence()

    def resumeProducing(self) -> None:
        """Called by the transport when its send buffer is empty."""
        self._stop_send_deadline()
        self._is_send_buffer_full = False
        if self._producer is not None:
            self._producer.resumeProducing()
        if not self.has_whole_request:
            self.transport.resumeProducing()
        if self._next_turn is not None:
            self.transport.pauseProducing()
        elif self._buffer and not self.requests:
            self._wait_for_turn()
        self._update_silence()

    def loseConnection(self) -> None:
        """Close the connection after sending the buffered data."""
        self._is_closing = True
        self._start_send_deadline()
        self._update_silence()
        self.transport.unregisterProducer()
        self.transport.loseConnection()

    # These log nothing, because an attack would fill the log.

    def timeoutConnection(self) -> None:
        self.loseConnection()

    def forceAbortClient(self) -> None:
        self.transport.abortConnection()

    def abort_after(self, seconds: float) -> None:
        """Abort the connection after this time. A later call restarts the timer."""
        if self._abort is not None and self._abort.active():
            self._abort.reset(seconds)
        else:
            self._abort = self.callLater(seconds, self.forceAbortClient)

    def refuse(self, status: bytes = b"400 Bad Request") -> None:
        """Answer a request that cannot be parsed, and close the connection."""
        self._stop_headers_timeout()
        lines = [b"HTTP/1.1 " + status, b"content-length: 0"]
        lines.extend(name + b": " + value for name, value in self.error_headers)
        self.transport.write(b"\r\n".join([*lines, b"connection: close", b"", b""]))
        self.loseConnection()

    def _update_silence(self) -> None:
        if self._is_reading:
            return  # `dataReceived` does it at its end.
        is_sending = self._is_send_buffer_full or self._is_closing
        is_working = self._successor is None and (self.has_whole_request or self._is_client_paused)
        is_in_use = bool(self.requests or self._buffer or self._headers_timeout or is_sending)
        is_spare = self._has_responded and not is_in_use
        self.site.connections.set_silent(self, is_sending or not is_working, is_spare=is_spare)

    def _start_headers_timeout(self) -> None:
        if self._headers_timeout is None:
            self._headers_timeout = Timeout(self.site.reactor, self.forceAbortClient)
            self._headers_timeout.start(_HEADERS_S)

    def _stop_headers_timeout(self) -> None:
        if self._headers_timeout is not None:
            self._headers_timeout.close()
            self._headers_timeout = None

    def _count_transfer(self, size_bytes: int, large_bytes: int) -> None:
        self._transferred_bytes += size_bytes
        if 0 <= self._transferred_bytes - large_bytes < size_bytes:
            use_large_buffers(self.transport)

    def _allow_time_to_send(self, size_bytes: int) -> None:
        self._count_transfer(size_bytes, LARGE_TRANSFER_BYTES)
        if not self._is_send_buffer_full:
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
    requestFactory: Any = ClientRequest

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

    def create_request(self, channel: ClientChannel, head: Head) -> ClientRequest:
        request: ClientRequest = self.requestFactory(channel, head)
        return request

    def startFactory(self) -> None:
        """Do nothing, instead of opening an access log file as Twisted would."""

    def stopFactory(self) -> None:
        """Do nothing, because there is no access log file to close."""

    def log(self, request: Any) -> None:
        """Do nothing, instead of writing an access log line. Twisted calls this after each response."""
        request.response_ended()
