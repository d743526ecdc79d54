"""Calls from frontends to agents. `deploy.agents.network_calls` answers these, and those of `dns_calls`."""

from __future__ import annotations

from typing import Final, TypeVar

import msgspec

from penncloud.platform.environment import Environment
from penncloud.rpc.client import RpcClient
from penncloud.services.base.findings import Finding
from penncloud.store.client.directory import ClusterView, NodeInfo

_CONNECT_TIMEOUT_S: Final = 3.0

_T = TypeVar("_T")


class CheckNetwork(msgspec.Struct, tag="agent-check-network", frozen=True):
    """Call: check the machine's address, and whether its mail gets out."""


class NetworkFindings(msgspec.Struct, tag="agent-network-findings", frozen=True):
    findings: list[Finding]


def live_agents(view: ClusterView) -> list[NodeInfo]:
    return [each for each in view.nodes if each.role == "agent" and each.state != "dead"]


async def call_agent(
    environment: Environment,
    agent: NodeInfo,
    call: msgspec.Struct,
    answer: type[_T],
    timeout_s: float,
) -> _T:
    """Raises RpcError. Agents of 0.4, and of hosts that are configured by hand, answer BAD_MESSAGE."""
    client = RpcClient(environment, agent.host, agent.port, roles=("agent",))
    client.start()
    try:
        connection = await client.when_connected(_CONNECT_TIMEOUT_S)
        return await connection.call(call, answer, timeout_s)
    finally:
        await client.stop()
