"""Load balancer server: listens for clients and learns the other servers from the coordinators."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from prometheus_client import CollectorRegistry
from twisted.internet.defer import maybeDeferred
from twisted.internet.interfaces import IListeningPort

from penncloud.lb.certificate import CertificateClient
from penncloud.lb.encryption import BalancerSite, with_own_tls
from penncloud.lb.machines import IsolationGuard, LostMachines
from penncloud.lb.mail import MailBalancer
from penncloud.lb.site import HttpsRedirect, bodiless_site
from penncloud.lb.web_front import WebFront
from penncloud.lb.worker_front import PassingFactory
from penncloud.platform.config import Cluster, Lb, Role
from penncloud.platform.connections.floating_ports import FloatingPorts
from penncloud.platform.connections.listening import listen, port_of, set_refusing
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.http.direct_http import FrontendWorkers
from penncloud.platform.http.http_server import ClientSite
from penncloud.platform.monitoring.metrics import Family
from penncloud.platform.tls import ServerCertificate, over_tls
from penncloud.rpc.registration import identity
from penncloud.services.cluster.certificates import (
    CertificateUpdates,
    create_server_certificate,
    public_names,
)
from penncloud.services.mail.authentication.host_names import app_hosts, policy_host
from penncloud.store.client.directory import NodeInfo, ServerDirectory, ServerRegistration
from penncloud.store.table import Subscription


class LbNode:
    """One load balancer. It has no state of its own, so any number can run side by side."""

    def __init__(
        self,
        environment: Environment,
        cluster: Cluster,
        role: Lb,
        directory: ServerDirectory,
        registry: CollectorRegistry,
    ) -> None:
        self._environment = environment
        self._cluster = cluster
        self._role = role
        self._directory = directory
        self._lost_machines = LostMachines(environment.reactor, cluster.machine, self._give_up)
        self._mail = MailBalancer(environment, role, registry, cluster.machine)
        self._web = WebFront(
            environment,
            cluster,
            registry,
            max_clients=environment.max_clients // (2 if self._mail.is_enabled else 1),
            redirects=role.mode != "proxy",
        )
        self._site: ClientSite
        if role.mode == "proxy":
            # Clients that have connected before the workers were ready move to them.
            self._site = self._web.proxy_site(role, lambda: self._ready_workers() is not None)
        else:
            self._site = BalancerSite(
                self._web.balancer, role, environment.reactor, self._web.clients
            )
        self._listening: IListeningPort | None = None
        self._web_ports: list[IListeningPort] = []
        self._floating_ports = FloatingPorts(
            environment.reactor, cluster.tls_dir, role.host, self._ports
        )
        self._refusal = IsolationGuard(environment.reactor, cluster, directory, self._set_refusing)
        self._subscription: Subscription | None = None
        self._registration: ServerRegistration | None = None
        self._certificate_updates: CertificateUpdates | None = None
        self._certificate_files: ServerCertificate | None = None

    @property
    def port(self) -> int:
        """The TCP port, once started."""
        return port_of(self._listening)

    def readiness_error(self) -> str:
        """Return why the balancer cannot serve clients, or ""."""
        if self._registration is None:
            return "not started"
        return self._registration.readiness_error() or (
            "" if self._web.frontends.running() else "no frontend is available"
        )

    def reload(self, role: Role) -> frozenset[str]:
        """Apply nothing and return no keys: every configuration change needs a restart of the balancer."""
        return frozenset()

    def worker_metrics(self) -> Mapping[str, Sequence[Family]]:
        """Return the metrics of the worker processes that serve this balancer's clients, by their number."""
        workers = self._workers()
        return {} if workers is None else workers.balancer_metrics()

    def _workers(self) -> FrontendWorkers | None:
        servers = self._environment.local_servers
        if servers is None:
            return None
        return next(iter(servers.all(FrontendWorkers)), None)  # type: ignore[type-abstract]

    def _ready_workers(self) -> FrontendWorkers | None:
        workers = self._workers()
        if workers is None or not workers.takes_clients:
            return None
        # After a failed renewal, only this process is sure to have the previous certificate.
        files = self._certificate_files
        return workers if files is None or files.has_valid_files() else None

    def _web_factory(self, certificate: Any) -> Any:
        """Return the factory for a port of web clients, which requires TLS if there is a certificate."""
        if certificate is None:
            own = with_own_tls(self._environment, self._role, self._site)
        else:
            own = over_tls(self._environment.reactor, certificate, self._site)
        if self._role.mode != "proxy" or self._environment.local_servers is None:
            return own
        return PassingFactory(self._ready_workers, self._role, own, has_tls=certificate is not None)

    async def start(self) -> None:
        """Listen and register. Raises ConfigurationError."""
        self._directory.start()
        role, reactor = self._role, self._environment.reactor
        environment, cluster = self._environment, self._cluster
        certificate = create_server_certificate(environment, cluster, role, "[lb]")
        if isinstance(certificate, ServerCertificate):
            self._certificate_files = certificate
        if role.clear_port and certificate is None:
            raise ConfigurationError(
                "[lb]: clear_port redirects to HTTPS and requires tls_cert or acme_names"
            )
        self._listening = await listen(
            reactor, role.host, role.port, self._web_factory(certificate)
        )
        self._web_ports.append(self._listening)
        if role.clear_port:
            redirect = HttpsRedirect(self._https_address, _redirected_names(cluster))
            site = bodiless_site(redirect, reactor, self._web.clients)
            self._web_ports.append(await listen(reactor, role.host, role.clear_port, site))
        if role.plain_port:
            plain = self._web_factory(None)
            self._web_ports.append(await listen(reactor, role.host, role.plain_port, plain))
        await self._mail.start()
        self._floating_ports.start()
        self._subscription = self._directory.subscribe(self._update)
        me = identity("lb", self._role, self.port, self._environment.pid)
        self._registration = self._directory.register(me)
        self._registration.start()
        client = CertificateClient(environment, self._web.frontends, cluster.machine)
        self._certificate_updates = CertificateUpdates(environment, certificate, client.fetch)
        self._certificate_updates.start([self._listening])

    def _update(self, nodes: Sequence[NodeInfo]) -> None:
        self._web.update(nodes)
        self._mail.update(nodes)
        self._lost_machines.update(nodes)
        self._refusal.update(nodes)

    def _give_up(self, machine: str) -> None:
        """Close the connections that would wait for a lost machine. Their clients connect again."""
        self._mail.disconnect(machine)
        self._web.disconnect_machine(machine)

    def _ports(self) -> list[IListeningPort]:
        return [*self._web_ports, *self._mail.listening]

    def _set_refusing(self, is_refusing: bool) -> None:
        for port in self._ports():
            set_refusing(port, is_refusing)
        if is_refusing:
            self._web.abort_clients()
            for client in list(self._mail.connections):
                client.transport.abortConnection()

    def _https_address(self) -> NodeInfo:
        role, pid = self._role, self._environment.pid
        return NodeInfo(
            role="lb",
            id=role.id,
            host=role.public_host,
            port=self.port,
            pid=pid,
            state="live",
            scheme="https",
        )

    async def stop(self) -> None:
        if self._certificate_updates is not None:
            self._certificate_updates.stop()
        if self._registration is not None:
            await self._registration.stop()
        if self._subscription is not None:
            self._subscription.stop()
        await self._floating_ports.stop()
        self._lost_machines.stop()
        self._refusal.stop()
        for listening in self._web_ports:
            await maybeDeferred(listening.stopListening)
        await self._mail.stop()
        await self._web.close()
        await self._directory.stop()


def _redirected_names(cluster: Cluster) -> dict[str, str]:
    """Map each public host name to the name that the HTTPS redirect uses for it.

    Optional names map to the main name: the certificate may lack them, and `advertise` may be private.
    """
    names = public_names(cluster)
    optional = [*app_hosts(cluster.domains), *map(policy_host, cluster.domains)] if names else []
    return {each: each if each in names else names[0] for each in (*optional, *names)}
