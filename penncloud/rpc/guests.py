"""Calls of guests: machines that want to join a cloud, and have no certificate yet.

A guest connects to a coordinator's usual port with TLS 1.3, and asks for `GUEST_PROTOCOL`. It knows the hash
of the cloud's root. It sends nothing secret until it has verified that this root has signed the certificate
of the coordinator. Anybody can connect in this way, so connections are few, short and small.
With PostgreSQL, agents take the place of the coordinators.
"""

from __future__ import annotations

from typing import Any, Final

import msgspec
from cryptography import x509
from cryptography.exceptions import InvalidSignature
from OpenSSL import SSL
from twisted.internet.defer import Deferred
from twisted.internet.endpoints import wrapClientTLS
from twisted.internet.error import ConnectError, ConnectingCancelledError, DNSLookupError
from twisted.internet.interfaces import IAddress, IOpenSSLClientConnectionCreator
from twisted.internet.protocol import Factory, connectionDone
from twisted.python.failure import Failure
from zope.interface import implementer

from penncloud.platform.config import parse_address
from penncloud.platform.environment import Environment
from penncloud.platform.tls import InvalidName, PeerName
from penncloud.platform.tls.authority import pin_of
from penncloud.platform.tls.credentials import GUEST_PROTOCOL
from penncloud.rpc.endpoints import client_endpoint, connect
from penncloud.rpc.errors import Disconnected, RpcError
from penncloud.rpc.protocol import Calls, Hooks, RpcProtocol

# One more connection closes the oldest one, so that idle connections cannot keep a machine out.
MAX_GUESTS: Final = 32
# What a guest may send over a connection, and how long the connection may last.
MAX_GUEST_BYTES: Final = 16 * 1024
MAX_GUEST_S: Final = 30.0
CONNECT_TIMEOUT_S: Final = 5.0


class OtherCloud(RpcError):
    """The server's certificate does not show it to be a coordinator of the cloud being joined.

    The cloud is identified by the expected root certificate. Nothing was sent to the server.
    """


class NotValidNow(RpcError):
    """The coordinator's certificate is not valid at this machine's time. Nothing was sent to it."""


class GuestFactory(Factory):
    """Accepts RPC connections from machines that want to join the cloud and have no certificate yet."""

    noisy = False

    def __init__(self, reactor: Any, calls: Calls) -> None:
        self._reactor = reactor
        self._calls = calls
        # A dict as an ordered set.
        self._connections: dict[RpcProtocol, None] = {}

    def buildProtocol(self, addr: IAddress | None) -> RpcProtocol:
        if len(self._connections) >= MAX_GUESTS:
            self._end(next(iter(self._connections)))
        hooks = Hooks(closed=lambda connection, _: self._connections.pop(connection, None))
        connection = _GuestConnection(self._reactor, self._calls, "server", hooks=hooks)
        self._connections[connection] = None
        return connection

    def close_all(self) -> None:
        for connection in list(self._connections):
            self._end(connection)

    def _end(self, connection: RpcProtocol) -> None:
        del self._connections[connection]
        connection.drop("")


class _GuestConnection(RpcProtocol):
    _received_bytes = 0

    def connectionMade(self) -> None:
        self._deadline = self._reactor.callLater(MAX_GUEST_S, self.drop, "")
        super().connectionMade()

    def dataReceived(self, data: bytes) -> None:
        self._received_bytes += len(data)
        if self._received_bytes > MAX_GUEST_BYTES:
            self.drop("")
        else:
            super().dataReceived(data)

    def drop(self, reason: str) -> None:
        """Close the connection without a line in the log, which strangers must not fill."""
        self._abort()

    def _handle_notification(self, notification: object) -> None:
        self.drop("")

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        if self._deadline.active():
            self._deadline.cancel()
        super().connectionLost(reason)


@implementer(IOpenSSLClientConnectionCreator)
class GuestTls:
    """TLS client settings for a joining machine, which does not have the cloud's root certificate yet.

    So `_verify` checks the chain after the handshake.
    """

    def clientConnectionForTLS(self, tlsProtocol: Any) -> SSL.Connection:
        context = SSL.Context(SSL.TLS_CLIENT_METHOD)
        context.set_min_proto_version(SSL.TLS1_3_VERSION)
        context.set_alpn_protos([GUEST_PROTOCOL])
        return SSL.Connection(context, None)


async def call_as_guest[T](
    environment: Environment,
    address: str,
    pin: bytes,
    message: msgspec.Struct,
    answer: type[T],
    *,
    role: str = "coordinator",
) -> T:
    """Make one RPC call without a client certificate, verifying the server by its root CA's hash `pin`.

    The server is the one of `role` at host:port.
    Raises OtherCloud, NotValidNow, and the errors of `RpcProtocol.call`.
    """
    reactor = environment.reactor
    greeted: Deferred[None] = Deferred()
    closed: Deferred[None] = Deferred()

    def on_close(connection: RpcProtocol, _: Failure) -> None:
        if not connection.was_open:
            greeted.errback(Disconnected(f"what answers there is no {role} that admits machines"))
        closed.callback(None)

    hooks = Hooks(lambda _: greeted.callback(None), on_close)
    endpoint = client_endpoint(reactor, *parse_address(address), CONNECT_TIMEOUT_S)
    try:
        connection = await connect(
            wrapClientTLS(GuestTls(), endpoint),
            lambda: RpcProtocol(reactor, Calls(), "client", hooks=hooks),
        )
    except (ConnectError, ConnectingCancelledError, DNSLookupError, ValueError) as error:
        raise Disconnected(str(error).rstrip(".")) from error
    transport: Any = connection.transport
    try:
        await greeted
        chain = [one.to_cryptography() for one in transport.getHandle().get_peer_cert_chain() or ()]
        _verify(chain, pin, role, environment.now())
        return await connection.call(message, answer, MAX_GUEST_S / 2)
    finally:
        if not closed.called:
            transport.abortConnection()
        await closed


def _verify(chain: list[x509.Certificate], pin: bytes, role: str, now: float) -> None:
    """Check that the first certificate has this role, and that the root with this pin has signed it."""
    try:
        own, *others = chain
        own.verify_directly_issued_by(next(one for one in others if pin_of(one) == pin))
        has_role = PeerName.of(own).role == role
    except StopIteration, ValueError, TypeError, InvalidSignature, InvalidName:
        has_role = False
    if not has_role:
        raise OtherCloud(f"it is no {role} of the cloud that has made the token")
    start, end = own.not_valid_before_utc, own.not_valid_after_utc
    if not start.timestamp() <= now <= end.timestamp():
        raise NotValidNow(f"valid from {start:%Y-%m-%d %H:%M} to {end:%Y-%m-%d %H:%M} UTC")
