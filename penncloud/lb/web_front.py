"""The part of a load balancer that serves web clients, in its own process or in a worker (`worker_front`)."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from prometheus_client import CollectorRegistry

from penncloud.lb.connections import FrontendConnections
from penncloud.lb.headers import TrustedProxies
from penncloud.lb.proxy import Proxy
from penncloud.lb.proxy_site import ProxySite
from penncloud.lb.rotation import Frontends
from penncloud.lb.site import Balancer
from penncloud.platform.config import Cluster, Lb
from penncloud.platform.connections.connection_table import ConnectionTable
from penncloud.platform.environment import Environment
from penncloud.platform.exposure import is_private
from penncloud.platform.http.http_server import ClientChannel
from penncloud.platform.monitoring.saturation import report_connections
from penncloud.store.client.directory import NodeInfo


class WebFront:
    """The connections of web clients, and the frontends to which their requests go.

    `max_clients` is the number of connections for which the process has file descriptors.
    """

    def __init__(
        self,
        environment: Environment,
        cluster: Cluster,
        registry: CollectorRegistry,
        *,
        max_clients: int,
        redirects: bool = False,
    ) -> None:
        self._environment = environment
        self._cluster = cluster
        self._machine = machine = cluster.machine
        self.frontends = Frontends(environment.reactor, machine)
        self.clients = ConnectionTable[ClientChannel](min(max_clients, environment.max_connections))
        report_connections(registry, "web", self.clients.usage)
        report_connections(registry, "web_per_address", self.clients.usage_per_client)
        self.balancer = Balancer(self.frontends, registry, redirects=redirects)
        self._connections = FrontendConnections(environment, machine)
        # The id of the frontend of each WebSocket.
        self._websockets: dict[ClientChannel, str] = {}

    def proxy_site(self, role: Lb, is_last_request: Callable[[], bool]) -> ProxySite:
        """Return a site that forwards requests. Raises ConfigurationError."""
        proxy = Proxy(
            environment=self._environment,
            host=role.public_host,
            balancer=self.balancer,
            frontends=self.frontends,
            trusted_proxies=TrustedProxies(role.trusted_proxies),
            connections=self._connections,
            clients=self.clients,
            is_private=is_private(self._cluster, role),
            websockets=self._websockets,
        )
        return ProxySite(proxy, role, self.clients, is_last_request)

    def update(self, nodes: Sequence[NodeInfo]) -> None:
        """Update the list of servers. Close WebSockets to dead frontends, which would wait forever."""
        self.frontends.update(nodes)
        for channel, frontend_id in list(self._websockets.items()):
            if not self.frontends.is_running(frontend_id):
                channel.forceAbortClient()

    def disconnect_machine(self, machine: str) -> None:
        """Close the connections that would wait for a lost machine. Their clients connect again."""
        if machine == self._machine:
            self.close_websockets()  # The console still has to show the problem.
        else:
            self._connections.disconnect(machine)

    def close_websockets(self) -> None:
        for channel in list(self._websockets):
            channel.forceAbortClient()

    def abort_clients(self) -> None:
        for channel in list(self.clients):
            channel.forceAbortClient()

    async def close(self) -> None:
        self.close_websockets()
        await self._connections.close()
