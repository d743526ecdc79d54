"""Keeps a data directory from being used while a copy of it is running.

Both have the same certificates, and know the same addresses. So the servers and commands of the stopped
one would read and write the other's data. Without TLS, clouds cannot be told apart.
"""

from __future__ import annotations

from typing import Final

from twisted.internet.error import ConnectError, ConnectingCancelledError, DNSLookupError
from twisted.internet.protocol import Protocol

from penncloud.deploy.data_directory import cluster_file
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.topology import Topology
from penncloud.platform.disks.lockfile import is_locked
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.tls.handshake import HandshakeFailed, peer_of
from penncloud.rpc.endpoints import address_text, connect, internal_endpoint

_CONNECT_TIMEOUT_S: Final = 2.0


async def refuse_start_beside_copy(environment: Environment, previous: Topology) -> None:
    """Raise ConfigurationError if this machine's agent already answers at the address of its last run.

    `environment` has the credentials of the data directory.
    """
    host, port = previous.public_host, previous.agent_port
    if port and await _answers(environment, previous.agent_id, host, port):
        raise _refusal(
            host,
            port,
            "the two would mix their data; stop that cloud, or restore a backup into a new directory",
        )


async def refuse_command_beside_copy(environment: Environment, layout: Layout) -> None:
    """Raise ConfigurationError if this machine's agent answers, although the directory is not in use."""
    document = cluster_file.read(layout)
    if document is None or document.tls is None or is_locked(layout.root):
        return
    agent = document.agent
    # The directory's own agent may have started in the meantime.
    if await _answers(environment, agent.id, agent.host, agent.port) and not is_locked(layout.root):
        raise _refusal(
            agent.host,
            agent.port,
            "this command would act on it; use --data with the directory of the running cloud",
        )


async def _answers(environment: Environment, agent_id: str, host: str, port: int) -> bool:
    if environment.credentials is None:
        return False
    endpoint = internal_endpoint(
        environment, host, port, _CONNECT_TIMEOUT_S, ("agent",), any_version=True
    )
    try:
        connection = await connect(endpoint, Protocol)
    except ConnectError, ConnectingCancelledError, DNSLookupError, HandshakeFailed, ValueError:
        return False
    assert connection.transport is not None
    peer = peer_of(connection.transport)
    connection.transport.loseConnection()
    return peer is not None and peer.id == agent_id


def _refusal(host: str, port: int, consequence: str) -> ConfigurationError:
    return ConfigurationError(
        f"a cloud at {address_text(host, port)} is running with a copy of this data directory, and"
        f" {consequence}"
    )
