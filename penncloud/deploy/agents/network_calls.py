"""The agent's handlers for the calls in `agent_calls`. Their code is imported on first use."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import cached_property, partial
from typing import Final

from penncloud.deploy.cloud_access import CloudAccess
from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.cached_call import CachedCall
from penncloud.rpc.protocol import Calls, RpcProtocol
from penncloud.services.cluster import agent_calls
from penncloud.services.cluster.agent_calls import CheckNetwork, NetworkFindings

# Limits how often frontends can make the machine connect to other mail servers.
_KEPT_S: Final = 5.0


class NetworkCalls:
    def __init__(
        self,
        environment: Environment,
        layout: Layout,
        cloud: CloudAccess,
        check_password: Callable[[str], Awaitable[None]],
    ) -> None:
        self._environment = environment
        self._layout = layout
        self._cloud = cloud
        self._check_password = check_password
        self._findings = CachedCall(environment.reactor, self._check)

    def serve(self, calls: Calls) -> None:
        calls.on_call(CheckNetwork, self._latest_findings)
        for kind in agent_calls.DNS_CALLS:
            calls.on_call(kind, lambda _, call: self._answer_dns(call))

    @cached_property
    def _answer_dns(self) -> Callable[[agent_calls.DnsCall], Awaitable[agent_calls.DnsAnswer]]:
        from penncloud.deploy.dns.admin import open_dns_admin
        from penncloud.deploy.dns.calls import DnsCalls

        open_admin = partial(open_dns_admin, self._environment, self._layout, self._cloud)
        return DnsCalls(self._environment, open_admin, self._check_password).answer

    async def _latest_findings(
        self, connection: RpcProtocol, call: CheckNetwork
    ) -> NetworkFindings:
        return await self._findings.get(_KEPT_S)

    async def _check(self) -> NetworkFindings:
        from penncloud.deploy.machines.network_check import check_network

        return NetworkFindings(await check_network(self._environment, self._layout))
