"""Lets the workers of a frontend in the load balancer's process serve the balancer's web clients.

The balancer still listens, and passes each new connection to a worker (`PassingFactory`). There, a
`WorkerFront` does the rest of the balancer's work, including TLS, and calls the frontend directly. While no
worker is ready, the balancer serves its clients itself.

Each connection comes with the balancer's settings, so a restart of the balancer needs none of the workers.
"""

from __future__ import annotations

import socket
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Final

import msgspec
from prometheus_client import CollectorRegistry
from twisted.internet.protocol import Protocol, ServerFactory
from twisted.internet.task import deferLater
from twisted.logger import Logger

from penncloud.lb.encryption import with_own_tls
from penncloud.lb.machines import IsolationGuard, LostMachines
from penncloud.lb.web_front import WebFront
from penncloud.platform.config import Cluster, Lb
from penncloud.platform.connections.connection_passing import ConnectionReceiver
from penncloud.platform.connections.dual_stack import adopt_connection
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.http.direct_http import FrontendWorkers
from penncloud.platform.tls import ServerCertificate, over_tls
from penncloud.platform.twisted_internals import close_without_shutdown
from penncloud.services.cluster.certificates import (
    CertificateUpdates,
    PublicCertificate,
    create_server_certificate,
)
from penncloud.store.client.directory import NodeInfo, ServerDirectory
from penncloud.store.table import Subscription

_DRAIN_POLL_S: Final = 0.1

_log = Logger()


class _PortSettings(msgspec.Struct, frozen=True):
    """The load balancer's settings for a connection. They are sent to the worker as its `note`."""

    role: Lb
    has_tls: bool


class _OutdatedConfig(PennCloudError):
    """The load balancer has restarted with a configuration that the worker lacks."""


class PassingFactory(ServerFactory):
    """Passes the connections of a port to the `workers`, or to `fallback` if no worker is ready."""

    noisy = False

    def __init__(
        self,
        workers: Callable[[], FrontendWorkers | None],
        role: Lb,
        fallback: Any,
        *,
        has_tls: bool,
    ) -> None:
        self._workers = workers
        self._note = msgspec.json.encode(_PortSettings(role, has_tls))
        self._fallback = fallback

    def buildProtocol(self, addr: Any) -> Any:
        workers = self._workers()
        if workers is None:
            return self._fallback.buildProtocol(addr)
        return _PassingProtocol(workers, self._note, self._fallback)


class _PassingProtocol(Protocol):
    transport: Any

    def __init__(self, workers: FrontendWorkers, note: bytes, fallback: Any) -> None:
        self._workers = workers
        self._note = note
        self._fallback = fallback

    def connectionMade(self) -> None:
        transport = self.transport
        if self._workers.take_client(transport.fileno(), self._note):
            close_without_shutdown(transport)
        else:
            transport.protocol = self._fallback.buildProtocol(transport.getPeer())
            transport.protocol.makeConnection(transport)


class WorkerFront:
    """Serves the connections that the load balancer passes to this process.

    environment, directory: have the balancer's credentials, which the frontends of other machines require.
    inbox: the receiving end of a `ConnectionSender`.
    on_ready: called once, when `is_ready` becomes true.
    """

    def __init__(
        self,
        environment: Environment,
        cluster: Cluster,
        directory: ServerDirectory,
        registry: CollectorRegistry,
        *,
        inbox: socket.socket,
        read_certificate: Callable[[], Awaitable[PublicCertificate | None]],
        on_ready: Callable[[], None],
    ) -> None:
        self._environment = environment
        self._reactor = reactor = environment.reactor
        self._directory = directory
        self._read_certificate = read_certificate
        self._on_ready = on_ready
        self._front = WebFront(environment, cluster, registry, max_clients=environment.max_clients)
        self._receiver = ConnectionReceiver(reactor, inbox, self._serve)
        self._lost_machines = LostMachines(reactor, cluster.machine, self._front.disconnect_machine)
        self._isolation = IsolationGuard(reactor, cluster, directory, self._set_refusing)
        self._acme_certificate = create_server_certificate(environment, cluster, Lb(), "[lb]")
        self._updates = CertificateUpdates(environment, self._acme_certificate, self._fetch)
        self._awaits_certificate = self._acme_certificate is not None
        self._subscription: Subscription | None = None
        # By note. Only a change of the balancer's configuration adds entries.
        self._factories: dict[bytes, Any] = {}
        self._is_draining = False
        self.is_ready = False

    def start(self) -> None:
        self._directory.start()
        self._subscription = self._directory.subscribe(self._update)
        self._updates.start([])
        self._receiver.start()

    async def drain(self, timeout_s: float, *, keep_idle: bool = False) -> None:
        """Stop accepting clients, and wait until the open requests are finished. See `WebSite.end`."""
        self._is_draining = True
        self._receiver.stop()
        self._front.close_websockets()
        clients = self._front.clients
        for channel in list(clients):
            if channel.requests:
                channel.persistent = False
            elif not keep_idle:
                channel.loseConnection()
        deadline = self._reactor.seconds() + timeout_s
        while self._reactor.seconds() < deadline:
            await deferLater(self._reactor, _DRAIN_POLL_S)
            # An idle client may never confirm the end of TLS.
            if not any(keep_idle or each.is_responding for each in clients):
                return
        self._front.abort_clients()

    async def stop(self) -> None:
        self._updates.stop()
        if self._subscription is not None:
            self._subscription.stop()
        self._lost_machines.stop()
        self._isolation.stop()
        await self._front.close()
        await self._directory.stop()

    def _update(self, nodes: Sequence[NodeInfo]) -> None:
        self._front.update(nodes)
        self._lost_machines.update(nodes)
        self._isolation.update(nodes)
        self._check_readiness()

    async def _fetch(self) -> PublicCertificate | None:
        certificate = await self._read_certificate()
        self._awaits_certificate = False
        self._check_readiness()
        return certificate

    def _check_readiness(self) -> None:
        if not self.is_ready and self._front.frontends.running() and not self._awaits_certificate:
            self.is_ready = True
            self._on_ready()

    def _set_refusing(self, is_refusing: bool) -> None:
        if is_refusing:  # The balancer's process refuses new connections.
            self._front.abort_clients()

    def _serve(self, connection: socket.socket, note: bytes) -> None:
        try:
            if note not in self._factories:
                settings = msgspec.json.decode(note, type=_PortSettings)
                self._factories[note] = self._create_factory(settings)
        except (_OutdatedConfig, msgspec.MsgspecError) as error:
            _log.error("takes no more clients of the load balancer: {error}", error=str(error))
            self._receiver.refuse_more()
            connection.close()
        except ConfigurationError as error:
            # The certificate is being renewed. The balancer passes no more clients until its files are valid.
            _log.error("cannot serve a client: {error}", error=str(error))
            connection.close()
        else:
            adopt_connection(self._reactor, connection, self._factories[note])

    def _create_factory(self, settings: _PortSettings) -> Any:
        """Return the factory for the connections of a port. Raises ConfigurationError, _OutdatedConfig."""
        role = settings.role
        site = self._front.proxy_site(role, lambda: self._is_draining)
        if not settings.has_tls:
            return with_own_tls(self._environment, role, site)
        files = ServerCertificate.configured(role.tls_cert, role.tls_key, "[lb]")
        certificate = files or self._acme_certificate
        if certificate is None:
            raise _OutdatedConfig("[cluster]: acme_names: restart the frontend to apply it")
        return over_tls(self._reactor, certificate, site)
