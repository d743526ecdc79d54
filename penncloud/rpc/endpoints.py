"""Endpoints for connections between the cluster's servers."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from twisted.internet.defer import Deferred
from twisted.internet.endpoints import HostnameEndpoint, TCP4ClientEndpoint, TCP6ClientEndpoint
from twisted.internet.error import ConnectError, ConnectingCancelledError, DNSLookupError
from twisted.internet.interfaces import IAddress, IStreamClientEndpoint
from twisted.internet.protocol import Factory, Protocol

from penncloud.platform.addresses import ip_version, normal_host, url_host
from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.awaiting import cancellable
from penncloud.platform.tls import Roles, TlsEndpoint

# Roles that accept internal connections.
SERVERS: Final = frozenset(("coordinator", "storage", "agent"))


def internal_endpoint(
    environment: Environment,
    host: str,
    port: int,
    timeout_s: float,
    roles: Roles = SERVERS,
    *,
    any_version: bool = False,
) -> IStreamClientEndpoint:
    """Return an endpoint for a server of the cluster.

    It uses TLS if the environment has credentials. Then the server's certificate must have one of `roles`,
    and its version must be compatible, except with `any_version`.
    """
    endpoint = client_endpoint(environment.reactor, host, port, timeout_s)
    if environment.credentials is None:
        return endpoint
    return TlsEndpoint(
        environment.reactor, environment.credentials, roles, endpoint, any_version=any_version
    )


def client_endpoint(reactor: Any, host: str, port: int, timeout_s: float) -> IStreamClientEndpoint:
    """Return an endpoint for an IP address or a name, which is resolved at each connect."""
    if not (version := ip_version(host)):
        return HostnameEndpoint(reactor, host, port, timeout=timeout_s)
    endpoint = TCP4ClientEndpoint if version == 4 else TCP6ClientEndpoint
    return endpoint(reactor, normal_host(host), port, timeout=timeout_s)


def connect[P: Protocol](
    endpoint: IStreamClientEndpoint, build_protocol: Callable[[], P]
) -> Deferred[P]:
    """Connect to the endpoint and fire with the connected protocol."""
    connecting: Deferred[Any] = endpoint.connect(_ClientFactory(build_protocol))
    return cancellable(connecting)


async def can_connect(reactor: Any, host: str, port: int, timeout_s: float) -> bool:
    """Return whether a port accepts a connection, which is closed at once."""
    try:
        connection = await connect(client_endpoint(reactor, host, port, timeout_s), Protocol)
    except ConnectError, ConnectingCancelledError, DNSLookupError, ValueError:
        return False
    assert connection.transport is not None
    connection.transport.loseConnection()
    return True


class _ClientFactory(Factory):
    noisy = False

    def __init__(self, build_protocol: Callable[[], Protocol]) -> None:
        self._build_protocol = build_protocol

    def buildProtocol(self, addr: IAddress | None) -> Protocol:
        protocol = self._build_protocol()
        protocol.factory = self
        return protocol


def address_text(host: str, port: int) -> str:
    """Return `host:port`, with IPv6 addresses in brackets. The inverse is `config.parse_address`."""
    return f"{url_host(host)}:{port}"
