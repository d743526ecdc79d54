"""One port for two protocols: internal calls (`rpc.protocol`) and the key-value protocol (`store.wire`).

The first byte of a connection selects the protocol: an rpc frame starts with a zero byte, and a key-value
request with a letter.

A second port would be a second address in the configuration, the tablet map, firewalls and certificates. So
no firewall can separate the protocols; the roles in the certificates do.
"""

from __future__ import annotations

from typing import Any, Final

from twisted.internet.interfaces import IHalfCloseableProtocol, IProtocolFactory
from twisted.internet.protocol import Factory, Protocol, connectionDone
from twisted.logger import Logger
from twisted.python.failure import Failure
from zope.interface import implementer

from penncloud.platform.monitoring.rejection_log import RejectionLog
from penncloud.platform.tls import ANY_ROLE, PeerName, Roles, peer_of
from penncloud.store.wire.messages import Error
from penncloud.store.wire.replies import encode_reply

# A connection is closed if the client sends nothing for this long, or does not close a rejected connection.
FIRST_BYTE_TIMEOUT_S: Final = 30.0


class SharedPortFactory(Factory):
    """Passes each connection to the factory `rpc` or `key_value`.

    With TLS, the client's certificate must have one of the roles for the protocol.
    """

    log = Logger()
    noisy = False

    def __init__(
        self,
        reactor: Any,
        rpc: IProtocolFactory,
        key_value: IProtocolFactory,
        *,
        rpc_roles: Roles = ANY_ROLE,
        key_value_roles: Roles = ANY_ROLE,
    ) -> None:
        self.reactor = reactor
        self.rpc = rpc
        self.key_value = key_value
        self.rpc_roles = frozenset(rpc_roles)
        self.key_value_roles = frozenset(key_value_roles)
        self.rejections = RejectionLog(reactor, self.log)
        self.is_stopped = False

    def startFactory(self) -> None:
        self.rpc.doStart()
        self.key_value.doStart()

    def stopFactory(self) -> None:
        self.is_stopped = True
        self.rpc.doStop()
        self.key_value.doStop()

    def buildProtocol(self, addr: Any) -> Protocol:
        return _Connection(self, addr)


@implementer(IHalfCloseableProtocol)
class _Connection(Protocol):
    """Waits for the first byte, and then forwards everything to the selected protocol."""

    transport: Any

    def __init__(self, port: SharedPortFactory, address: Any) -> None:
        self.factory = port
        self._port = port
        self._address = address
        self._selected: Any = None
        self._is_rejected = False
        self._timeout = port.reactor.callLater(FIRST_BYTE_TIMEOUT_S, self._timed_out)

    def dataReceived(self, data: bytes) -> None:
        if self._selected is None and not self._is_rejected:
            self._select(is_rpc=data.startswith(b"\0"))
        if self._selected is not None:
            self._selected.dataReceived(data)

    def _select(self, is_rpc: bool) -> None:
        port = self._port
        client = peer_of(self.transport)
        if client is not None and client.role not in (
            port.rpc_roles if is_rpc else port.key_value_roles
        ):
            self._reject(client, is_rpc)
            return
        self._timeout.cancel()
        factory = port.rpc if is_rpc else port.key_value
        # A stopped server would never close this connection, and its process can outlive it.
        selected: Any = None if port.is_stopped else factory.buildProtocol(self._address)
        if selected is None:  # also if there are too many connections
            self._is_rejected = True
            self.transport.abortConnection()
        else:
            self._selected = selected
            selected.makeConnection(self.transport)

    def _reject(self, client: PeerName, is_rpc: bool) -> None:
        self._is_rejected = True
        text = f"{client} may not use {'internal calls' if is_rpc else 'the key-value protocol'}"
        self._port.rejections.warn(str(client), text)
        if not is_rpc:
            self.transport.write(encode_reply(Error("FORBIDDEN", text)))
        self.transport.loseConnection()
        self._timeout.reset(FIRST_BYTE_TIMEOUT_S)

    def _timed_out(self) -> None:
        self.transport.abortConnection()

    def readConnectionLost(self) -> None:
        """Let the key-value protocol reply to the last requests of a client that has finished sending."""
        if IHalfCloseableProtocol.providedBy(self._selected):
            self._selected.readConnectionLost()
        elif self.transport is not None:
            self.transport.loseConnection()

    def writeConnectionLost(self) -> None:
        if IHalfCloseableProtocol.providedBy(self._selected):
            self._selected.writeConnectionLost()

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        if self._timeout.active():
            self._timeout.cancel()
        if self._selected is not None:
            self._selected.connectionLost(reason)
            self._selected = None
