"""Passes TURN over TLS from the HTTPS port to this machine's relay, for callers behind strict firewalls."""

from __future__ import annotations

from typing import Any, Final

from twisted.internet.defer import Deferred
from twisted.internet.protocol import ClientCreator, Protocol, connectionDone
from twisted.python.failure import Failure

from penncloud.platform.http.http_server import ClientChannel

# A client begins with a STUN request, whose type is below 256 (RFC 8489, 5). HTTP begins with a letter.
_STUN_REQUEST: Final = b"\0"
_CONNECT_TIMEOUT_S: Final = 5


class SharedChannel(ClientChannel):
    """A web client's connection, which turns into one to the relay if it begins with STUN.

    It stays subject to the limits on connections. The relay closes it when it has no allocation.
    """

    def __init__(self, relay: tuple[str, int]) -> None:
        self._relay = relay
        self._has_begun = False

    def dataReceived(self, data: bytes) -> None:
        if not self._has_begun:
            self._has_begun = True
            if data.startswith(_STUN_REQUEST) and self.isSecure():
                self.hand_over(_Caller(self.site.reactor, self._relay))
        super().dataReceived(data)


class _Caller(Protocol):
    """The browser's side. Each side is read only as fast as the other can send."""

    transport: Any

    def __init__(self, reactor: Any, relay: tuple[str, int]) -> None:
        self._creator = ClientCreator(reactor, _RelaySide, self)
        self._address = relay
        self._relay: Any = None
        self._early = b""
        self._connecting: Deferred[Any] | None = None

    def connectionMade(self) -> None:
        self.transport.pauseProducing()
        self._connecting = self._creator.connectTCP(*self._address, timeout=_CONNECT_TIMEOUT_S)
        self._connecting.addCallbacks(self._connected, lambda _: self.abort())

    def _connected(self, side: _RelaySide) -> None:
        self._relay = side.transport
        self._relay.setTcpNoDelay(True)
        self._relay.registerProducer(self.transport, True)
        self.transport.registerProducer(self._relay, True)
        self.transport.resumeProducing()
        self._relay.write(self._early)

    def dataReceived(self, data: bytes) -> None:
        if self._relay is None:
            self._early += data
        else:
            self._relay.write(data)

    def abort(self) -> None:
        if self.connected:  # Twisted's TLS fails otherwise.
            self.transport.abortConnection()

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self.connected = 0
        if self._relay is not None:
            self._relay.abortConnection()
        elif self._connecting is not None:
            self._connecting.cancel()


class _RelaySide(Protocol):
    transport: Any

    def __init__(self, caller: _Caller) -> None:
        self._caller = caller

    def dataReceived(self, data: bytes) -> None:
        self._caller.transport.write(data)

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self._caller.abort()
