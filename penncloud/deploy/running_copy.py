"""Keeps two copies of a data directory from running at the same time.

Both have the same certificates, and their coordinators know the same addresses. So the servers of the copy
would read and write the original's data, even if they listen on other ports.
"""

from __future__ import annotations

from typing import Final

from twisted.internet.error import ConnectError, ConnectingCancelledError, DNSLookupError
from twisted.internet.protocol import Protocol

from penncloud.deploy.data_directory.topology import Topology
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.tls.handshake import HandshakeFailed, peer_of
from penncloud.rpc.endpoints import address_text, connect, internal_endpoint

_CONNECT_TIMEOUT_S: Final = 2.0


async def refuse_running_copy(environment: Environment, previous: Topology) -> None:
    """Raise ConfigurationError if this machine's agent already answers at the address of its last run.

    `environment` has the credentials of the data directory. Without TLS, clouds cannot be told apart.
    """
    if environment.credentials is None or not previous.agent_port:
        return
    host, port = previous.public_host, previous.agent_port
    endpoint = internal_endpoint(
        environment, host, port, _CONNECT_TIMEOUT_S, ("agent",), any_version=True
    )
    try:
        connection = await connect(endpoint, Protocol)
    except ConnectError, ConnectingCancelledError, DNSLookupError, HandshakeFailed, ValueError:
        return
    assert connection.transport is not None
    peer = peer_of(connection.transport)
    connection.transport.loseConnection()
    if peer is not None and peer.id == previous.agent_id:
        raise ConfigurationError(
            f"a cloud at {address_text(host, port)} is running with a copy of this data directory, and"
            " the two would mix their data; stop that cloud, or restore a backup into a new directory"
        )
