"""Tunnels: connections with mutual TLS from a load balancer to a server on another machine.

Frontends and mail servers accept them on the port that they have for unencrypted connections, and recognize
them by the first byte. A tunnel is invisible to the protocol in it, so a mail client still starts TLS of its
own before it sends a password.
"""

from __future__ import annotations

from typing import Any, Final

from twisted.internet.error import ConnectionDone
from twisted.internet.interfaces import ISSLTransport, ITLSTransport
from twisted.internet.protocol import Protocol, ServerFactory, connectionDone
from twisted.protocols.tls import TLSMemoryBIOFactory
from twisted.python.failure import Failure
from zope.interface import alsoProvides, implementer

from penncloud.platform.tls.credentials import Credentials
from penncloud.platform.tls.handshake import authenticated

# The type of a TLS record with a handshake (RFC 8446, 5.1). Neither HTTP nor a PROXY header begins with it.
_HANDSHAKE: Final = b"\x16"


def with_tunnels(reactor: Any, credentials: Credentials | None, factory: Any) -> Any:
    """Wrap a server factory so that its port also accepts TLS tunnels from load balancers.

    Both unencrypted connections and tunnels are passed to `factory`.
    Its protocols must wait for the client to begin. Raises ConfigurationError.
    """
    if credentials is None:
        return factory
    tunnels = ServerFactory.forProtocol(lambda: Tunnel(reactor, factory))
    tunnels.noisy = False
    return SharedPort(factory, authenticated(reactor, credentials, ("lb",), tunnels))


class SharedPort(ServerFactory):
    """Passes connections that begin with TLS to the factory `encrypted`, and all others to `plain`."""

    noisy = False

    def __init__(self, plain: Any, encrypted: Any) -> None:
        self._plain = plain
        self._encrypted = encrypted

    def startFactory(self) -> None:
        self._plain.doStart()
        self._encrypted.doStart()

    def stopFactory(self) -> None:
        self._plain.doStop()
        self._encrypted.doStop()

    def buildProtocol(self, addr: Any) -> _FirstByte:
        return _FirstByte(self._plain.buildProtocol(addr), self._encrypted)


class _FirstByte(Protocol):
    """Detects from a connection's first byte whether it is TLS, and hands it to the matching protocol.

    Until then, the limits of `plain` apply.
    """

    transport: Any

    def __init__(self, plain: Any, encrypted: Any) -> None:
        self._plain = plain
        self._encrypted = encrypted

    def connectionMade(self) -> None:
        self._plain.makeConnection(self.transport)

    def dataReceived(self, data: bytes) -> None:
        protocol = self._plain
        if data.startswith(_HANDSHAKE):
            self.transport.unregisterProducer()
            self._plain.connectionLost(Failure(ConnectionDone()))
            protocol = self._encrypted.buildProtocol(self.transport.getPeer())
            protocol.makeConnection(self.transport)
        self.transport.protocol = protocol
        protocol.dataReceived(data)

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self._plain.connectionLost(reason)


@implementer(ITLSTransport)
class Tunnel(Protocol):
    """The server end of a load balancer's TLS tunnel, which acts as the inner protocol's transport.

    Like the transport of a TCP connection, it has a `protocol`.
    """

    transport: Any
    protocol: Any

    def __init__(self, reactor: Any, factory: Any) -> None:
        self._reactor = reactor
        self._factory = factory
        self._output: Any = None
        self._producer: tuple[Any, bool] | None = None

    def connectionMade(self) -> None:
        self._output = self.transport
        self.protocol = self._factory.buildProtocol(self.transport.getPeer())
        self.protocol.makeConnection(self)

    def dataReceived(self, data: bytes) -> None:
        self.protocol.dataReceived(data)

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self.connected = 0
        self.protocol.connectionLost(reason)

    def abortConnection(self) -> None:
        if self.connected:  # Twisted's TLS fails otherwise.
            self._output.abortConnection()

    def registerProducer(self, producer: Any, streaming: bool) -> None:
        self._producer = producer, streaming
        self._output.registerProducer(producer, streaming)

    def unregisterProducer(self) -> None:
        self._producer = None
        self._output.unregisterProducer()

    def startTLS(self, contextFactory: Any) -> None:
        producer = self._producer
        self.unregisterProducer()
        factory: Any = TLSMemoryBIOFactory(contextFactory, False, self._factory, self._reactor)
        self.protocol = self._output = factory.protocol(factory, self.protocol, False)
        self.protocol.makeConnection(self.transport)
        alsoProvides(self, ISSLTransport)
        if producer is not None:
            self.registerProducer(*producer)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._output, name)
