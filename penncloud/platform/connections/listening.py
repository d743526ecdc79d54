"""Listening TCP ports, also ones that several processes share."""

from __future__ import annotations

import errno
import socket
from collections.abc import Sequence
from typing import Any, Final, cast

from twisted.internet import tcp
from twisted.internet.address import IPv4Address, IPv6Address
from twisted.internet.endpoints import TCP4ServerEndpoint, TCP6ServerEndpoint
from twisted.internet.error import CannotListenError
from twisted.internet.interfaces import IListeningPort
from twisted.internet.protocol import ServerFactory

from penncloud.platform.addresses import ALL_ADDRESSES, require_loopback, url_host
from penncloud.platform.connections.dual_stack import DualStackPort, bindable_host, unmap_clients
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.tls import Roles, authenticated

# Connections that wait to be accepted. After a restart, all clients come at once.
BACKLOG: Final = 4096


class PortTaken(ConfigurationError):
    """Another process uses the port."""


async def listen(reactor: Any, host: str, port: int, factory: Any) -> IListeningPort:
    """Listen on a port. Raises PortTaken, ConfigurationError."""
    host = bindable_host(host)
    listening: IListeningPort
    try:
        if host == ALL_ADDRESSES:
            listening = DualStackPort(port, factory, BACKLOG, host, reactor)
            listening.startListening()
        else:
            kind = TCP6ServerEndpoint if ":" in host else TCP4ServerEndpoint
            endpoint = kind(reactor, port, interface=host, backlog=BACKLOG)
            listening = await endpoint.listen(factory)
    except CannotListenError as error:
        reason = getattr(error.socketError, "strerror", None) or error.socketError
        is_taken = getattr(error.socketError, "errno", None) == errno.EADDRINUSE
        exception = PortTaken if is_taken else ConfigurationError
        raise exception(f"cannot listen on {url_host(host)}:{port}: {reason}") from error
    if isinstance(listening, tcp.Port):
        send_without_delay(listening.socket)
    return listening


def send_without_delay(port: socket.socket) -> None:
    """Switch Nagle's algorithm off for the connections that a port accepts.

    It holds the end of a response back until the beginning is acknowledged, which takes up to 40 ms.
    The reactor already sends the writes of one turn together.
    """
    port.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)


async def listen_internal(
    environment: Environment,
    host: str,
    port: int,
    factory: Any,
    roles: Roles,
    *,
    any_version: bool = False,
    guests: Any = None,
    removed: Any = None,
) -> IListeningPort:
    """Listen for servers of the cluster that have one of `roles`. Raises ConfigurationError.

    Servers of incompatible versions are rejected, except with `any_version`. Without credentials, connections
    are not encrypted, and `host` must be a loopback address. For `guests` and `removed`, see
    `tls.authenticated`.
    """
    if environment.credentials is None:
        require_loopback(host)
    else:
        factory = authenticated(
            environment.reactor,
            environment.credentials,
            roles,
            factory,
            any_version=any_version,
            guests=guests,
            removed=removed,
        )
    return await listen(environment.reactor, host, port, factory)


def port_of(listening: IListeningPort | None) -> int:
    """Return the TCP port of a server that has started."""
    assert listening is not None
    address = listening.getHost()
    assert isinstance(address, IPv4Address | IPv6Address)
    return int(address.port)


class PausedPorts:
    """Ports that accept no connections until `resume` is called or `timeout_s` has passed.

    Meanwhile, new connections wait in the kernel's backlog.
    """

    def __init__(self, reactor: Any, ports: Sequence[IListeningPort], timeout_s: float) -> None:
        self._ports: list[Any] = list(ports)
        self._timeout = reactor.callLater(timeout_s, self.resume)
        for port in self._ports:
            port.stopReading()

    def resume(self) -> None:
        """Accept connections again. Further calls have no effect."""
        if self._timeout.active():
            self._timeout.cancel()
        while self._ports:
            self._ports.pop().startReading()


def set_refusing(port: Any, is_refusing: bool) -> None:
    """Refuse connections to a listening port, or accept them again. The port stays bound."""
    if is_refusing:
        port.stopReading()
        port.socket.shutdown(socket.SHUT_RD)
    else:
        port.socket.listen(BACKLOG)
        port.startReading()


async def hold_port(reactor: Any, host: str, port: int) -> IListeningPort:
    """Open a port without accepting connections. Child processes inherit it and accept them.

    Raises ConfigurationError.
    """
    factory = ServerFactory()
    factory.noisy = False
    held: Any = await listen(reactor, host, port, factory)
    held.stopReading()
    return cast(IListeningPort, held)


def descriptor_of(held: IListeningPort | None) -> int:
    """Return the file descriptor of a held port."""
    return int(cast(Any, held).fileno())


def accept_from(reactor: Any, descriptor: int, factory: Any) -> IListeningPort:
    """Accept connections from an inherited port, whose descriptor is closed."""
    inherited = socket.socket(fileno=descriptor)
    port: IListeningPort = reactor.adoptStreamPort(descriptor, inherited.family, factory)
    if inherited.family == socket.AF_INET6:
        unmap_clients(port)
    inherited.close()  # `port` has a duplicate
    return port
