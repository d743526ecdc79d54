"""The agent's answers to `services.cluster.agent_calls`. Their code is loaded at the first call."""

from __future__ import annotations

from typing import Final

from penncloud.deploy.layout import Layout
from penncloud.platform.environment import Environment
from penncloud.rpc.protocol import Calls, RpcProtocol
from penncloud.services.cluster.agent_calls import CheckNetwork, NetworkFindings
from penncloud.services.health.latest import Latest

# Limits how often frontends can make the machine connect to other mail servers.
_KEPT_S: Final = 5.0


class NetworkCalls:
    def __init__(self, environment: Environment, layout: Layout) -> None:
        self._environment = environment
        self._layout = layout
        self._findings = Latest(environment.reactor, self._check)

    def serve(self, calls: Calls) -> None:
        calls.on_call(CheckNetwork, self._latest_findings)

    async def _latest_findings(
        self, connection: RpcProtocol, call: CheckNetwork
    ) -> NetworkFindings:
        return await self._findings.get(_KEPT_S)

    async def _check(self) -> NetworkFindings:
        from penncloud.deploy.network_check import check_network

        return NetworkFindings(await check_network(self._environment, self._layout))
