"""Sends RPC requests to the agents of the machines."""

from __future__ import annotations

from typing import Final

import msgspec

from penncloud.platform.environment import Environment
from penncloud.rpc.client import RpcClient
from penncloud.store.client.directory import ClusterView, NodeInfo

_CONNECT_TIMEOUT_S: Final = 3.0


def live_agents(view: ClusterView) -> list[NodeInfo]:
    return [each for each in view.nodes if each.role == "agent" and each.state != "dead"]


async def call_agent[T](
    environment: Environment,
    agent: NodeInfo,
    call: msgspec.Struct,
    answer: type[T],
    timeout_s: float,
) -> T:
    """Send an RPC request to an agent, and return its response.

    Raises RpcError. Agents on manually configured hosts respond with BAD_MESSAGE.
    """
    client = RpcClient(environment, agent.host, agent.port, roles=("agent",))
    client.start()
    try:
        connection = await client.when_connected(_CONNECT_TIMEOUT_S)
        return await connection.call(call, answer, timeout_s)
    finally:
        await client.stop()
