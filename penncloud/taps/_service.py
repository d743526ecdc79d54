"""Runs the server of a role, as a `twistd` service or as a part of a process.

A role is implemented by a *node*, which is created from an `Environment` and the configuration. An
error in the configuration ends the process with one line on stderr and exit code 1.
"""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Protocol

import msgspec
from attrs import evolve
from prometheus_client import CollectorRegistry
from twisted.application.service import Service
from twisted.internet.defer import Deferred, maybeDeferred
from twisted.internet.error import ReactorNotRunning
from twisted.internet.interfaces import IListeningPort
from twisted.logger import Logger
from twisted.python.failure import Failure
from twisted.python.usage import UsageError

from penncloud.platform.addresses import require_loopback
from penncloud.platform.allocator import return_memory_when_idle
from penncloud.platform.config import SECTIONS, Cluster, Role
from penncloud.platform.connections.listening import listen_internal
from penncloud.platform.disks.disk import Disk
from penncloud.platform.disks.disk_problems import (
    explained,
    remedy_for,
    require_access,
    require_disk,
)
from penncloud.platform.disks.lockfile import DirectoryLock
from penncloud.platform.disks.real_disk import RealDisk
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.garbage import freeze_heap, loading_code
from penncloud.platform.monitoring.metrics import metrics_site, process_registry
from penncloud.platform.monitoring.service_manager import ServiceManager
from penncloud.platform.process import real_environment, use_monotonic_clock
from penncloud.platform.tls import ANY_ROLE, Credentials, PeerName
from penncloud.platform.tls.certificate_metrics import CertificateMetrics
from penncloud.store.client.floor import require_floor
from penncloud.taps._options import RoleOptions

_log = Logger()


class Node(Protocol):
    async def start(self) -> None:
        """Start this server component, so that it serves requests. Raises ConfigurationError."""
        ...

    async def stop(self) -> None:
        """Complete running requests, and close all connections."""
        ...

    def readiness_error(self) -> str:
        """Return why this server component cannot serve requests now, or "" if it can."""
        ...

    def reload(self, role: Role) -> frozenset[str]:
        """Apply a changed configuration. Return the names of the keys that need no restart."""
        ...


class RoleServer:
    """Starts and stops one cluster server, such as a frontend, with its data directory and metrics port.

    One process can run several servers. Each consists of components that implement `Node`.

    `build` creates the role's node, and possibly additional ones that are started after it.
    """

    def __init__(self, options: RoleOptions, build: Callable[[RoleServer], Sequence[Node]]) -> None:
        self.environment: Environment
        self.registry: CollectorRegistry
        self._options = options
        self._cluster = options.cluster
        self._role = options.role
        self._build = build
        self._nodes: Sequence[Node] = ()
        self._metrics_port: IListeningPort | None = None
        self._locks: list[DirectoryLock] = []
        self._failed: Callable[[str], None] = lambda _: None
        self._is_stopping = False
        self.is_ready = False

    @property
    def id(self) -> str:
        return self._role.id

    async def require_floor(self, environment: Environment) -> None:
        """Raise ConfigurationError if the cluster has servers too old to run beside this release."""
        if not self._options.is_floor_checked:
            environment = with_credentials(environment, self._cluster, self._role)
            await require_floor(environment, self._cluster, {self.id})

    async def start(self, environment: Environment, failed: Callable[[str], None]) -> None:
        """Start to serve. `failed(reason)` is called if the server has to stop. Raises ConfigurationError."""
        self._failed = failed
        self.environment = with_credentials(environment, self._cluster, self._role)
        self.registry = process_registry(environment.now)
        public = getattr(self._role, "tls_cert", "")
        self.registry.register(CertificateMetrics(self.environment.credentials, public))
        # First, because it also frees what an earlier server of this process has left.
        freeze_heap()
        with loading_code():
            self._nodes = self._build(self)
        if self._role.metrics_port:
            site = metrics_site(
                self.registry,
                environment.reactor,
                self._readiness_error,
                getattr(self._nodes[0], "worker_metrics", dict),
            )
            self._metrics_port = await listen_internal(
                self.environment,
                self._role.internal_host,
                self._role.metrics_port,
                site,
                ANY_ROLE,
                any_version=True,
            )
        for node in self._nodes:
            await node.start()
            if self._is_stopping:
                return
        self.is_ready = True
        _log.info("{id} is ready", id=self.id)

    async def stop(self) -> None:
        """Stop the server's components and unlock its data directory, even during or after a failed start."""
        self._is_stopping = True
        self.is_ready = False
        for node in reversed(self._nodes):
            await node.stop()
        if self._metrics_port is not None:
            await maybeDeferred(self._metrics_port.stopListening)
        while self._locks:
            self._locks.pop().release()

    def fail(self, reason: str) -> None:
        """Stop the server with an error."""
        _log.error("{id}: {error}", id=self.id, error=reason)
        self._failed(reason)

    def open_disk(self, data_dir: str) -> Disk:
        """Lock a directory with data until `stop`, and return its disk. Raises ConfigurationError."""

        def failed(error: BaseException) -> None:
            _log.error(
                "stopping {id} because its disk has failed: {error}",
                id=self.id,
                error=explained(error),
            )
            self._failed("the disk has failed")

        require_disk(data_dir)
        self._locks.append(DirectoryLock(data_dir))
        # The storage engine would take a file that it cannot read for a damaged one.
        require_access(Path(data_dir, "lsm"))
        disk = RealDisk(data_dir, self.environment.reactor)
        disk.on_failure(failed)
        return disk

    def _readiness_error(self) -> str:
        if not self.is_ready:
            return "the server starts or stops"
        return next(filter(None, (node.readiness_error() for node in self._nodes)), "")

    def reload(self) -> None:
        """Read the configuration again. An invalid one is logged and has no effect."""
        if not self.is_ready:
            return
        try:
            cluster, role = self._options.read()
            reloaded = self._nodes[0].reload(role)
        except (ConfigurationError, UsageError) as error:
            _log.error("{id}: not reloaded: {error}", id=self.id, error=str(error))
        else:
            fixed = [f"[cluster] {key}" for key in changed_keys(self._cluster, cluster)]
            fixed += [key for key in changed_keys(self._role, role) if key not in reloaded]
            for key in fixed:
                _log.warn("{id}: restart to apply the new {key}", id=self.id, key=key)
            _log.info("{id}: configuration reloaded", id=self.id)


class ServerProcess(Service):
    """A `twistd` service that runs one server, and reports its state to systemd."""

    def __init__(self, server: RoleServer) -> None:
        self._server = server
        self._manager: ServiceManager | None = None

    def startService(self) -> None:
        super().startService()
        Deferred.fromCoroutine(self._start()).addErrback(start_failed, self._server.id)

    async def _start(self) -> None:
        from twisted.internet import reactor

        use_monotonic_clock(reactor)
        return_memory_when_idle(reactor)
        core: Any = reactor
        signal.signal(signal.SIGHUP, lambda *_: core.callFromThread(self._reload))
        self._manager = ServiceManager(reactor, self._server.id)
        self._manager.starting()

        def failed(reason: str) -> None:
            print(f"{self._server.id}: {reason}", file=sys.__stderr__, flush=True)
            stop_with_error(reactor)

        environment = real_environment(reactor)
        await self._server.require_floor(environment)
        if not self.running:
            return
        await self._server.start(environment, failed)
        if self._server.is_ready:
            self._manager.ready()

    def stopService(self) -> Deferred[None]:
        super().stopService()
        return Deferred.fromCoroutine(self._stop())

    async def _stop(self) -> None:
        if self._manager is not None:
            self._manager.stopping()
        await self._server.stop()
        if self._manager is not None:
            self._manager.stopped()

    def _reload(self) -> None:
        if self._manager is None or not self._server.is_ready:
            return
        self._manager.reloading()
        self._server.reload()
        self._manager.ready()


def changed_keys(old: msgspec.Struct, new: msgspec.Struct) -> list[str]:
    names = old.__struct_fields__
    return [name for name in names if getattr(old, name) != getattr(new, name)]


def with_credentials(environment: Environment, cluster: Cluster, role: Role) -> Environment:
    """Return the environment with this server's TLS credentials for connections within the cluster.

    Raises ConfigurationError.
    """
    if not cluster.tls_dir:
        require_loopback(role.host)
        return environment
    credentials = Credentials.at(cluster.tls_dir, role.id)
    section = next(name for name, kind in SECTIONS.items() if type(role) is kind)
    expected = PeerName(section, role.id)
    if credentials.name != expected:
        raise ConfigurationError(
            f"{credentials.certificate}: the certificate is for {credentials.name}, not {expected}"
        )
    return evolve(environment, credentials=credentials)


def start_failed(failure: Failure, name: str) -> None:
    """Report why a server or cloud cannot start, and end the process."""
    from twisted.internet import reactor

    error = failure.value
    if error is not None and (isinstance(error, PennCloudError) or remedy_for(error)):
        # twistd redirects sys.stderr to the log.
        print(f"{name}: {explained(error)}", file=sys.__stderr__, flush=True)
        _log.error("{id}: {error}", id=name, error=explained(error))
    else:
        _log.failure("{id} cannot start", failure, id=name)
    stop_with_error(reactor)


def stop_with_error(reactor: Any) -> None:
    """Shut the process down cleanly with exit code 1. (twistd always exits with 0.)"""
    reactor.addSystemEventTrigger("after", "shutdown", os._exit, 1)
    if reactor.running:
        with suppress(ReactorNotRunning):  # it is stopping already
            reactor.stop()
    else:
        reactor.callWhenRunning(reactor.stop)
