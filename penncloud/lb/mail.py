"""Forwards mail clients' TCP connections to the IMAP and submission servers.

Each connection goes to the next server in turn, preferably of this machine, and stays there. When a server
dies, its connections are closed: mail clients connect again, and get another server.

TLS ends at the mail servers, so the balancer cannot read what it forwards. It has no timeout for idle
connections, because clients wait for new mail in them (IMAP IDLE). The mail servers close those that are
idle for too long.

A server in this process gets the client's connection itself. It still counts for the balancer's limits.
"""

from __future__ import annotations

import socket
from collections.abc import Sequence
from functools import partial
from typing import Any, Final, cast

from prometheus_client import CollectorRegistry, Gauge
from twisted.internet.defer import CancelledError, Deferred, maybeDeferred
from twisted.internet.interfaces import (
    IDelayedCall,
    IHalfCloseableProtocol,
    IListeningPort,
    IProtocolFactory,
)
from twisted.internet.protocol import Protocol, ServerFactory, connectionDone
from twisted.logger import Logger
from twisted.protocols.policies import ProtocolWrapper
from twisted.python.failure import Failure
from zope.interface import implementer

from penncloud.lb.rotation import MAX_OWN_CONNECTIONS, ServerRotation, endpoint_of
from penncloud.platform.config import Lb
from penncloud.platform.connections.connection_table import ConnectionTable
from penncloud.platform.connections.listening import listen
from penncloud.platform.connections.proxy_protocol import ForwardedConnections, ProxyHeader
from penncloud.platform.environment import Environment
from penncloud.platform.monitoring.rejection_log import RejectionLog
from penncloud.platform.monitoring.saturation import report_connections
from penncloud.rpc.endpoints import connect
from penncloud.store.client.directory import NodeInfo

# The role whose servers offer each service. The balancer's port is in the key `SERVICE_port`.
_ROLES: Final = {"imap": "imap", "imaps": "imap", "submission": "smtp", "submissions": "smtp"}
# Time for the other side to receive the last data after one side has closed its connection.
_CLOSE_TIMEOUT_S: Final = 60.0
# TCP keepalive detects that the machine of a server has failed, also while a client waits for mail.
_KEEPALIVE: Final = (
    (socket.TCP_KEEPIDLE, 30),
    (socket.TCP_KEEPINTVL, 10),
    (socket.TCP_KEEPCNT, 3),
)


class MailBalancer:
    """Listens on the ports for mail clients that are configured in `[lb]`."""

    log = Logger()

    def __init__(
        self, environment: Environment, role: Lb, registry: CollectorRegistry, machine: str
    ) -> None:
        self._machine = machine
        self.environment = environment
        self.connections: ConnectionTable[_Client] = ConnectionTable(
            min(environment.max_clients // 2, environment.max_connections),
            role.max_mail_connections_per_client,
        )
        report_connections(registry, "mail", self.connections.usage)
        report_connections(registry, "mail_per_address", self.connections.usage_per_client)
        self._host = role.host
        self._ports = {service: getattr(role, f"{service}_port") for service in _ROLES}
        self._rotations = {
            name: ServerRotation(environment.reactor, name, machine)
            for name in set(_ROLES.values())
        }
        self.listening: list[IListeningPort] = []
        self._clients: set[_Client] = set()
        self._rejections = RejectionLog(environment.reactor, self.log)
        Gauge(
            "penncloud_lb_mail_connections", "Connections of mail clients.", registry=registry
        ).set_function(lambda: len(self._clients))

    @property
    def is_enabled(self) -> bool:
        return any(self._ports.values())

    async def start(self) -> None:
        """Listen on all ports. Raises ConfigurationError."""
        for service, port in self._ports.items():
            if port:
                factory = ServerFactory.forProtocol(partial(_Client, self, service))
                factory.noisy = False
                self.listening.append(
                    await listen(self.environment.reactor, self._host, port, factory)
                )

    async def stop(self) -> None:
        """Close all connections."""
        for listening in self.listening:
            await maybeDeferred(listening.stopListening)
        for client in list(self._clients):
            client.transport.abortConnection()

    def update(self, nodes: Sequence[NodeInfo]) -> None:
        """Update the mail servers to forward to, from the current list of the cluster's servers."""
        for rotation in self._rotations.values():
            rotation.update([node for node in nodes if node.proxy_port])

    def disconnect(self, machine: str) -> None:
        """Close all forwarded connections to the servers of a machine."""
        for client in list(self._clients):
            if client.machine == machine:
                client.transport.abortConnection()

    def add(self, client: _Client) -> None:
        self._clients.add(client)
        surplus = self.connections.add(client, client.transport.getPeer().host)
        if surplus is not None:
            surplus.transport.abortConnection()

    def remove(self, client: _Client) -> None:
        self._clients.discard(client)
        self.connections.remove(client)

    async def connect(self, service: str, client: _Client) -> Protocol | None:
        """Connect to a mail server and return the connection, or None if all servers fail.

        For a server in this process, return its protocol instead.
        """
        rotation = self._rotations[_ROLES[service]]
        source, destination = client.transport.getPeer(), client.transport.getHost()
        header = ProxyHeader(
            (source.host, source.port), (destination.host, destination.port), service
        )
        failed: list[str] = []
        while node := self._choose(rotation, failed):
            if factory := self._local_factory(node, service):
                client.machine = node.machine
                return cast(Protocol | None, factory.buildProtocol(source))
            endpoint = endpoint_of(self.environment, self._machine, node, node.proxy_port)
            try:
                server = await connect(endpoint, lambda: _Server(client))
            except CancelledError:
                raise
            except Exception as error:  # noqa: BLE001 - endpoints fail in many ways
                self.log.warn("{id}: cannot connect: {error}", id=node.id, error=str(error))
                rotation.record_failure(node)
                failed.append(node.id)
                continue
            client.machine = node.machine
            rotation.record_success(node)
            server.transport.write(header.encode(node.proxy_token))
            return server
        self._rejections.warn(source.host, f"no server for {service} is available")
        return None

    def _choose(self, rotation: ServerRotation, failed: Sequence[str]) -> NodeInfo | None:
        if len(self._clients) <= MAX_OWN_CONNECTIONS and (own := rotation.next_own(failed)):
            return own
        return (
            rotation.next([*failed, *rotation.backing_off()])
            or rotation.next(failed)
            or rotation.stalled(failed)
        )

    def _local_factory(self, node: NodeInfo, service: str) -> IProtocolFactory | None:
        servers = self.environment.local_servers
        if servers is None:
            return None
        server = servers.find(f"{node.host}:{node.proxy_port}", ForwardedConnections)
        return None if server is None else server.services.get(service)


class _Side(Protocol):
    """One side of a forwarded connection. Data is read only as fast as the other side can send it on."""

    transport: Any

    def __init__(self, reactor: Any) -> None:
        self.reactor = reactor
        self._close_timer: IDelayedCall | None = None

    def close(self) -> None:
        """Send what was received from the other side, and close the connection."""
        if self._close_timer is None and self.transport.connected:
            self.transport.unregisterProducer()
            self.transport.loseConnection()
            self._close_timer = self.reactor.callLater(
                _CLOSE_TIMEOUT_S, self.transport.abortConnection
            )

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        if self._close_timer is not None and self._close_timer.active():
            self._close_timer.cancel()


@implementer(IHalfCloseableProtocol)
class _Client(_Side):
    """The connection from a mail client."""

    log = Logger()

    def __init__(self, balancer: MailBalancer, service: str) -> None:
        super().__init__(balancer.environment.reactor)
        self._balancer = balancer
        self._service = service
        self.machine = ""  # of its server
        self._server: _Server | None = None
        self._local: Any = None  # in place of `_server`
        self._connecting: Deferred[None] | None = None

    def connectionMade(self) -> None:
        self.transport.pauseProducing()
        self.transport.setTcpKeepAlive(True)
        self._connecting = Deferred.fromCoroutine(self._connect())
        self._connecting.addErrback(self._connecting_failed)
        self._balancer.add(self)

    async def _connect(self) -> None:
        server = await self._balancer.connect(self._service, self)
        if server is None:
            self.transport.abortConnection()
            return
        if not isinstance(server, _Server):
            self._local = server
            self.transport.resumeProducing()
            server.makeConnection(self.transport)
            return
        self._server = server
        self.transport.registerProducer(server.transport, True)
        server.transport.registerProducer(self.transport, True)
        self.transport.resumeProducing()

    def _connecting_failed(self, failure: Failure) -> None:
        if not failure.check(CancelledError):
            self.log.failure("forwarding a connection failed", failure)
            self.transport.abortConnection()

    def dataReceived(self, data: bytes) -> None:
        if self._local is not None:
            self._local.dataReceived(data)
        elif self._server is not None:
            self._server.transport.write(data)
        # If there are too many connections, those without a command for the longest time are closed.
        self._balancer.connections.set_silent(self, True)

    def readConnectionLost(self) -> None:
        """The client sends nothing more, but may still wait for responses."""
        if IHalfCloseableProtocol.providedBy(self._local):
            self._local.readConnectionLost()
        elif self._server is None:
            self.close()
        elif self._server.is_tunnel:
            # The end of TLS closes one direction only (RFC 8446, 6.1).
            self._server.close()
        else:
            self._server.transport.unregisterProducer()
            self._server.transport.loseWriteConnection()

    def writeConnectionLost(self) -> None:
        pass

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        super().connectionLost(reason)
        self._balancer.remove(self)
        if self._local is not None:
            self._local.connectionLost(reason)
        elif self._server is not None:
            self._server.close()
        elif self._connecting is not None:
            self._connecting.cancel()


class _Server(_Side):
    """Connection to a mail server. When the server closes it, the client's connection is closed, too."""

    def __init__(self, client: _Client) -> None:
        super().__init__(client.reactor)
        self._client = client

    @property
    def is_tunnel(self) -> bool:
        return isinstance(self.transport, ProtocolWrapper)

    def connectionMade(self) -> None:
        tcp = self.transport.transport if self.is_tunnel else self.transport
        tcp.setTcpNoDelay(True)
        tcp.setTcpKeepAlive(True)
        for option, value in _KEEPALIVE:
            tcp.getHandle().setsockopt(socket.IPPROTO_TCP, option, value)

    def dataReceived(self, data: bytes) -> None:
        self._client.transport.write(data)

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        super().connectionLost(reason)
        self._client.close()
