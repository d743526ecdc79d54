"""Connections to the frontends, and the client's side of HTTP/1.1 on them.

With Twisted's client, the home page of `bench.everyday` takes 1.2 times the CPU time of all servers,
if it passes through such a connection.

This client relies on the checks of the balancer's server: `request` must get a valid method, target and
headers.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

from attrs import define, field
from twisted.internet.defer import Deferred, DeferredList
from twisted.internet.interfaces import IPushProducer, IStreamClientEndpoint, ITCPTransport
from twisted.internet.protocol import Factory, Protocol, connectionDone
from twisted.python.failure import Failure
from twisted.web.http import NO_BODY_CODES, toChunk

from penncloud.lb.headers import Header
from penncloud.lb.rotation import CONNECT_TIMEOUT_S, endpoint_of
from penncloud.platform.connections.timeouts import Timeout
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.http.http_body import body_decoder
from penncloud.platform.http.http_head import InvalidHead, ResponseHead, ResponseParser
from penncloud.platform.scheduling.awaiting import cancellable
from penncloud.platform.tls import TlsEndpoint
from penncloud.rpc.endpoints import client_endpoint
from penncloud.store.client.directory import NodeInfo

# Frontends close idle connections after a minute. The balancer has to be first.
_IDLE_TIMEOUT_S: Final = 30
_MAX_IDLE_CONNECTIONS: Final = 64
# A frontend that sends a `Keep-Alive` header keeps the connection for a second, even if it is stopped.
_KEPT_OPEN_S: Final = 0.25


class ConnectionEnded(PennCloudError):
    """The connection was lost before the headers of the response were complete, or they are invalid."""


@define
class Response:
    """The head of a response. The names of the headers are in lower case.

    `is_whole` fires at the end of the body, with whether it was complete. Cancelling it closes the
    connection.
    """

    code: int
    phrase: bytes
    headers: list[Header]
    is_whole: Deferred[bool]


@define
class _Exchange:
    """The state of the request in progress on a connection."""

    is_head: bool
    is_chunked: bool
    is_sent: bool
    write: Callable[[bytes], None]
    responding: Deferred[Response]
    may_upgrade: bool
    parser: ResponseParser = field(factory=ResponseParser)
    # The part of the head that has arrived.
    unparsed: bytes = b""
    response: Response | None = None
    # Without it, the body of the response ends with the connection.
    decode: Callable[[bytes], None] | None = None
    is_persistent: bool = False


class FrontendConnection(Protocol):
    """An HTTP/1.1 connection to a frontend, for one request at a time.

    `on_idle` is called when it is ready for the next request.
    """

    transport: Any

    def __init__(self, clock: Any, on_idle: Callable[[FrontendConnection], None]) -> None:
        self._clock = clock
        self._on_idle = on_idle
        self._exchange: _Exchange | None = None
        self._idle_timeout = Timeout(clock, self.close)
        self._has_producer = False
        self._is_promised = False
        self._idle_since_s = 0.0
        self._close_reason = ""
        self.is_open = True
        self.lost: Deferred[None] = Deferred()

    @property
    def is_kept_open(self) -> bool:
        """Whether the frontend will keep the connection open long enough for a request sent now."""
        return self._is_promised and self._clock.seconds() - self._idle_since_s < _KEPT_OPEN_S

    def connectionMade(self) -> None:
        if ITCPTransport.providedBy(self.transport):
            self.transport.setTcpNoDelay(True)

    def request(
        self,
        method: bytes,
        target: bytes,
        headers: Sequence[Header],
        length: int | None,
        write: Callable[[bytes], None],
    ) -> Deferred[Response]:
        """Send the head of a request. Fails with ConnectionEnded. Cancelling it closes the connection.

        length: of the body, or None if it is unknown. Unless it is 0, call `write_body` and `end_body`.
        write: gets the body of the response, after the result has fired. After status 101, that is all
        further data.
        """
        self._idle_timeout.stop()
        lines = [b"%b %b HTTP/1.1" % (method, target), *map(b": ".join, headers)]
        if length is None:
            lines.append(b"Transfer-Encoding: chunked")
        elif length or method in (b"POST", b"PUT"):
            lines.append(b"Content-Length: %d" % length)
        self.transport.write(b"\r\n".join(lines) + b"\r\n\r\n")
        responding: Deferred[Response] = Deferred(self._cancel)
        may_upgrade = length == 0 and (b"Upgrade", b"websocket") in headers
        self._exchange = _Exchange(
            is_head=method == b"HEAD",
            is_chunked=length is None,
            is_sent=length == 0,
            write=write,
            responding=responding,
            may_upgrade=may_upgrade,
        )
        return responding

    def register_body(self, producer: IPushProducer) -> None:
        """Register the source of the request's body. It is paused while the frontend does not read."""
        self._has_producer = True
        self.transport.registerProducer(producer, True)

    def write_body(self, data: bytes) -> None:
        if self._exchange is not None and data:
            if self._exchange.is_chunked:
                self.transport.writeSequence(toChunk(data))
            else:
                self.transport.write(data)

    def end_body(self) -> None:
        if self._exchange is not None:
            self._exchange.is_sent = True
            if self._exchange.is_chunked:
                self.transport.write(b"0\r\n\r\n")
            if self._has_producer:
                self._has_producer = False
                self.transport.unregisterProducer()

    def close(self, reason: str = "the response is invalid") -> None:
        if self.is_open:
            self._close_reason = reason
            self.is_open = False
            self.transport.abortConnection()

    def dataReceived(self, data: bytes) -> None:
        exchange = self._exchange
        if exchange is None or not self.is_open:
            self.close()
        elif exchange.response is not None:
            self._body_received(exchange, data)
        else:
            self._read_head(exchange, data)

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        was_open, self.is_open = self.is_open, False
        self._idle_timeout.close()
        exchange, self._exchange = self._exchange, None
        if exchange is not None and exchange.response is not None:
            exchange.response.is_whole.callback(exchange.decode is None and was_open)
        elif exchange is not None:
            text = reason.getErrorMessage() if was_open else self._close_reason
            exchange.responding.errback(ConnectionEnded(text))
        self.lost.callback(None)

    def _read_head(self, exchange: _Exchange, data: bytes) -> None:
        try:
            head, rest = exchange.parser.parse(exchange.unparsed + data)
        except InvalidHead:
            self.close()
            return
        if head is None:
            exchange.unparsed = rest
        else:
            exchange.parser, exchange.unparsed = ResponseParser(), b""
            self._head_received(exchange, head, rest)

    def _head_received(self, exchange: _Exchange, head: ResponseHead, rest: bytes) -> None:
        code = head.code
        by_name = dict(head.headers)
        length = by_name.get(b"content-length")
        callbacks = exchange.write, self._response_ended, self.close
        if code == 101 and exchange.may_upgrade:
            pass  # The response ends with the connection.
        elif code < 200:
            self.dataReceived(rest)
            return
        elif exchange.is_head or code in NO_BODY_CODES:
            exchange.decode = self._response_ended
        elif by_name.get(b"transfer-encoding", b"").lower() == b"chunked":
            exchange.decode = body_decoder(None, *callbacks)
        elif length is not None:
            exchange.decode = body_decoder(int(length), *callbacks)
        is_last = b"close" in by_name.get(b"connection", b"").lower()
        exchange.is_persistent = head.version == b"HTTP/1.1" and not is_last
        self._is_promised = b"keep-alive" in by_name
        exchange.response = Response(code, head.phrase, head.headers, Deferred(self._cancel))
        exchange.responding.callback(exchange.response)
        if self._exchange is exchange:
            self._body_received(exchange, rest)

    def _body_received(self, exchange: _Exchange, data: bytes) -> None:
        if exchange.decode is not None:
            exchange.decode(data)
        elif data:
            exchange.write(data)

    def _response_ended(self, rest: bytes) -> None:
        exchange, self._exchange = self._exchange, None
        if exchange is None or exchange.response is None:
            return  # It has been cancelled.
        if rest or not (exchange.is_persistent and exchange.is_sent):
            self.close()
        else:
            # A slow client may have paused it with the last piece.
            self.transport.resumeProducing()
            self._idle_since_s = self._clock.seconds()
            self._idle_timeout.start(_IDLE_TIMEOUT_S)
            self._on_idle(self)
        exchange.response.is_whole.callback(True)

    def _cancel(self, _: Deferred[Any]) -> None:
        self._exchange = None
        self.close()


class FrontendConnections:
    """Pool of connections to the frontends.

    A frontend that uses HTTPS has to present the certificate of a frontend of this cluster. `machine` is that
    of the balancer.
    """

    def __init__(self, environment: Environment, machine: str = "") -> None:
        self._machine = machine
        self._environment = environment
        # By frontend, in the order in which they became idle.
        self._idle: dict[tuple[object, ...], list[FrontendConnection]] = {}
        self._machines: dict[FrontendConnection, str] = {}
        self._is_closed = False

    async def connect(self, frontend: NodeInfo, *, can_repeat: bool) -> FrontendConnection:
        """Return a connection for one request. Fails as the endpoint does, or with ConfigurationError.

        The frontend may close an idle connection just when a request is sent. So a request that cannot be
        repeated gets one only if it `is_kept_open`.
        """
        key = frontend.id, frontend.incarnation, frontend.host, frontend.port
        idle = self._idle.get(key)
        if idle and idle[-1].is_open and (can_repeat or idle[-1].is_kept_open):
            return idle.pop()
        clock = self._environment.reactor
        factory = Factory.forProtocol(
            lambda: FrontendConnection(clock, lambda each: self._keep(key, each))
        )
        factory.noisy = False
        connecting: Deferred[Any] = self._endpoint(frontend).connect(factory)
        connection: FrontendConnection = await cancellable(connecting)
        self._machines[connection] = frontend.machine
        connection.lost.addCallback(lambda _: self._forget(key, connection))
        return connection

    def disconnect(self, machine: str) -> None:
        """Close all connections to a machine. Their requests fail."""
        for connection in [each for each, name in self._machines.items() if name == machine]:
            connection.close("its machine is down")

    async def close(self) -> None:
        """Close the idle connections, and the others when they become idle."""
        self._is_closed = True
        idle = [each for connections in self._idle.values() for each in connections]
        for connection in idle:
            connection.close()
        await DeferredList([each.lost for each in idle])

    def _keep(self, key: tuple[object, ...], connection: FrontendConnection) -> None:
        if self._is_closed:
            connection.close()
            return
        idle = self._idle.setdefault(key, [])
        idle.append(connection)
        if len(idle) > _MAX_IDLE_CONNECTIONS:
            idle.pop(0).close()

    def _forget(self, key: tuple[object, ...], connection: FrontendConnection) -> None:
        del self._machines[connection]
        idle = self._idle.get(key, [])
        if connection in idle:
            idle.remove(connection)
        if not idle:
            self._idle.pop(key, None)

    def _endpoint(self, frontend: NodeInfo) -> IStreamClientEndpoint:
        environment = self._environment
        if frontend.scheme != "https":
            return endpoint_of(environment, self._machine, frontend, frontend.port)
        endpoint = client_endpoint(
            environment.reactor, frontend.host, frontend.port, CONNECT_TIMEOUT_S
        )
        if environment.credentials is None:
            raise ConfigurationError(
                f"{frontend.id} uses HTTPS; set tls_dir in [cluster] so that its certificate can be verified"
            )
        return TlsEndpoint(
            environment.reactor, environment.credentials, ("http",), endpoint, any_version=True
        )
