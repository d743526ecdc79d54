"""Text protocol of a coordinator: the requests WHERE and MAP, which locate tablets.

docs/reference/wire-protocol.md describes it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IAddress, IHalfCloseableProtocol, ITCPTransport
from twisted.internet.protocol import Factory, connectionDone
from twisted.logger import Logger
from twisted.protocols.basic import LineReceiver
from twisted.protocols.policies import TimeoutMixin
from twisted.python.failure import Failure
from zope.interface import implementer

from penncloud.platform.errors import PennCloudError
from penncloud.store.placement.tablets import TabletMap
from penncloud.store.request_receiver import RequestReceiver
from penncloud.store.wire.limits import MAX_HEADER_BYTES
from penncloud.store.wire.messages import (
    At,
    Busy,
    Error,
    Malformed,
    Map,
    Reply,
    Request,
    TabletLine,
    Tablets,
    Where,
)
from penncloud.store.wire.replies import encode_reply

# A client that does not read its replies for this long is disconnected.
STALL_TIMEOUT_S: Final = 10.0
MAX_CONNECTIONS: Final = 10_000
# Sent in BUSY replies: before the tablets are created, and while there is no leader.
RETRY_MS: Final = 200
_SUPPORTED: Final = "a coordinator answers WHERE and MAP only"


def locate(request: Where | Map, tablets: TabletMap, address: Callable[[str], str]) -> Reply:
    """Return the reply to a request.

    `address` returns host:port of a storage server, or an empty string if it is unavailable.
    """
    if isinstance(request, Map):
        lines = [TabletLine(t.id, t.lo, t.hi, t.epoch, address(t.primary)) for t in tablets.tablets]
        return Tablets(tablets.version, tuple(lines))
    tablet = tablets.find(request.row)
    if tablet is None:
        return Busy(RETRY_MS)
    return At(tablet.id, tablet.epoch, address(tablet.primary))


class TextFactory(Factory):
    """Accepts the connections of clients that ask a coordinator where tablets and rows are.

    `locate` returns the reply to a request. It is called after `read_barrier` has fired.
    """

    log = Logger()
    noisy = False

    def __init__(
        self,
        reactor: Any,
        read_barrier: Callable[[], Deferred[None]],
        locate: Callable[[Where | Map], Reply],
    ) -> None:
        self.reactor = reactor
        self.read_barrier = read_barrier
        self.locate = locate
        # A dict instead of a set, because its order is deterministic.
        self.connections: dict[TextProtocol, None] = {}

    def buildProtocol(self, addr: IAddress | None) -> TextProtocol | None:
        if len(self.connections) >= MAX_CONNECTIONS:
            self.log.error("rejected a client: {count} are connected", count=MAX_CONNECTIONS)
            return None
        return TextProtocol(self)

    def close_all(self) -> None:
        """Close all connections after their last reply was sent."""
        for connection in list(self.connections):
            connection.close()


@implementer(IHalfCloseableProtocol)
class TextProtocol(LineReceiver, TimeoutMixin):
    """A client connection of the text protocol, which handles one request at a time.

    It does not read while it answers a request, nor while the client does not read: the transport calls
    `pauseProducing` when its write buffer is full, and `resumeProducing` when it is empty.
    """

    factory: Any
    transport: Any
    delimiter = RequestReceiver.delimiter
    MAX_LENGTH = RequestReceiver.MAX_LENGTH

    def __init__(self, factory: TextFactory) -> None:
        self.factory = factory
        self._is_answering = False
        self._is_stalled = False
        self._has_ended = False
        self._is_closing = False

    def connectionMade(self) -> None:
        self.transport.registerProducer(self, True)
        if ITCPTransport.providedBy(self.transport):
            self.transport.setTcpKeepAlive(True)
            self.transport.setTcpNoDelay(True)
        self.factory.connections[self] = None

    def lineReceived(self, line: bytes) -> None:
        self._is_answering = True
        super().pauseProducing()
        Deferred.fromCoroutine(self._answer(line)).addErrback(self._on_error)

    async def _answer(self, line: bytes) -> None:
        decoded = RequestReceiver().feed(line + self.delimiter)
        # Nothing is decoded if the request has a value that continues in the next line.
        request = decoded[0] if decoded else Malformed("COMMAND", _SUPPORTED, fatal=True)
        reply = await self._reply(request)
        if self._is_closing:
            return
        self.transport.write(encode_reply(reply))
        self._is_answering = False
        if isinstance(request, Malformed) and request.fatal:
            self.close()
        else:
            self._continue()

    async def _reply(self, request: Request | Malformed) -> Reply:
        if isinstance(request, Malformed):
            return Error(request.code, request.text)
        if not isinstance(request, Where | Map):
            return Error("COMMAND", _SUPPORTED)
        try:
            await self.factory.read_barrier()
        except PennCloudError:
            return Busy(RETRY_MS)
        reply: Reply = self.factory.locate(request)
        return reply

    def _on_error(self, failure: Failure) -> None:
        self.factory.log.failure("request failed", failure)
        self.transport.abortConnection()

    def _continue(self) -> None:
        if self._is_answering or self._is_stalled or self._is_closing:
            return
        super().resumeProducing()  # also handles lines that were received already
        if self._has_ended and not self._is_answering:
            self.close()

    def lineLengthExceeded(self, line: bytes) -> None:
        error = Error("LINE", f"a line has at most {MAX_HEADER_BYTES} bytes")
        self.transport.write(encode_reply(error))
        self.close()

    # -- flow control and closing ----------------------------------------------------------------

    def pauseProducing(self) -> None:
        self._is_stalled = True
        self.setTimeout(STALL_TIMEOUT_S)
        super().pauseProducing()

    def resumeProducing(self) -> None:
        self._is_stalled = False
        self.setTimeout(None)
        self._continue()

    def callLater(self, delay_s: float, call: Callable[[], None]) -> Any:
        return self.factory.reactor.callLater(delay_s, call)

    def timeoutConnection(self) -> None:
        self.transport.abortConnection()

    def readConnectionLost(self) -> None:
        """Answer the remaining requests of a client that has closed its sending side."""
        self._has_ended = True
        self._continue()

    def writeConnectionLost(self) -> None:
        self.close()

    def close(self) -> None:
        """Close the connection when the client has read all replies, or after STALL_TIMEOUT_S."""
        if not self._is_closing:
            self._is_closing = True
            self.clearLineBuffer()
            # The transport would wait for a paused producer forever.
            self.transport.unregisterProducer()
            self.transport.loseConnection()
            self.setTimeout(STALL_TIMEOUT_S)

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self._is_closing = True
        self.setTimeout(None)
        self.factory.connections.pop(self, None)
