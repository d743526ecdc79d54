"""Frontend server: web application, registration with the coordinators, and background jobs.

It also creates the first admin account. Requests are served in this process (`SiteServer`) or in worker
processes (`WorkerPool`).
"""

from __future__ import annotations

import contextlib
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from typing import Any, Final, Protocol

import msgspec
from argon2 import PasswordHasher
from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.task import deferLater
from twisted.logger import Logger

from penncloud.platform.children.scratch import remove_abandoned
from penncloud.platform.config import Cluster, Http, Role
from penncloud.platform.dns.lookups import DnsClient
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.exposure import is_loopback_only, is_private
from penncloud.platform.http.outside_http import Outside
from penncloud.platform.i18n import tr
from penncloud.platform.monitoring.metrics import Family
from penncloud.rpc.registration import MailStatus, Worker, identity
from penncloud.services.base.blobs import skipping_lost
from penncloud.services.cloud import Cloud
from penncloud.services.cluster.certificates import LocalCertificateReader
from penncloud.services.damage.feature import DamageFeature
from penncloud.services.health.machines import MachinePoll
from penncloud.services.health.watch import WATCH
from penncloud.services.identity.accounts import ADMIN, Accounts, BadName, NameTaken
from penncloud.services.identity.logins.published_passwords import mark_demo_users
from penncloud.services.identity.passwords import DEFAULT_PASSWORD, BadPassword
from penncloud.services.identity.user_names import user_name
from penncloud.store.client.directory import ServerRegistration
from penncloud.store.table import StorageFailed, Unavailable
from penncloud.web.server import Backend

# Pauses between attempts to reach the store, which may start later than the frontend.
_MIN_RETRY_S: Final = 0.25
_MAX_RETRY_S: Final = 5.0
_FIRST_CHECK_S: Final = 5.0

_log = Logger()


class RequestServer(Protocol):
    """Serves HTTP requests on the frontend's port."""

    @property
    def port(self) -> int: ...

    @property
    def workers(self) -> Sequence[Worker]: ...

    async def start(self) -> None:
        """Start serving requests. Raises ConfigurationError."""
        ...

    async def stop(self) -> None: ...

    def readiness_error(self) -> str: ...

    def reload(self, role: Role) -> frozenset[str]: ...

    def use_coordinators(self, addresses: Sequence[str]) -> None: ...

    def metrics(self) -> Mapping[str, Sequence[Family]]: ...


class HttpNode:
    """The web frontend as a cluster server: starts and stops HTTP serving and the store connections.

    It is a `taps._service.Node`. `mail` returns the state of the mail server in its process.
    `may_be_private` is False if the load balancer's configuration shows that others can reach the cloud.
    """

    def __init__(
        self,
        environment: Environment,
        cluster: Cluster,
        role: Http,
        backend: Backend,
        server: RequestServer,
        *,
        proxy_token: str = "",
        mail: Callable[[], MailStatus] = lambda: "",
        hasher: PasswordHasher | None = None,
        dns: DnsClient | None = None,
        may_be_private: bool = True,
    ) -> None:
        self._environment = environment
        self._cluster = cluster
        self._role = role
        self._may_be_private = may_be_private
        self._backend = backend
        self._server = server
        self._proxy_token = proxy_token
        self._mail = mail
        self.cloud = Cloud(
            backend.table,
            environment,
            cluster,
            role,
            hasher=hasher,
            directory=backend.directory,
            outside=Outside(environment.reactor, dns),
        )
        self._machine_poll = MachinePoll(
            environment, backend.directory, lambda: self.cloud.jobs.schedule(WATCH)
        )
        self._registration: ServerRegistration | None = None
        self._preparing: Deferred[None] | None = None
        self._certificate_reader = LocalCertificateReader(backend.table)

    @property
    def port(self) -> int:
        """The TCP port, once started."""
        return self._server.port

    def readiness_error(self) -> str:
        if self._registration is None:
            return tr("not started")
        return self._server.readiness_error() or self._registration.readiness_error()

    def reload(self, role: Role) -> frozenset[str]:
        # The password is only needed at the first start, and is then removed from the file.
        return self._server.reload(role) | {"admin_password"}

    def worker_metrics(self) -> Mapping[str, Sequence[Family]]:
        """Return the metrics of the worker processes by their number."""
        return self._server.metrics()

    async def start(self) -> None:
        """Serve requests, and wait until the admin account exists. Raises ConfigurationError."""
        remove_abandoned()
        self._backend.start()
        if local_servers := self._environment.local_servers:
            local_servers.add(f"certificate of {self._role.id}", self._certificate_reader)
        # Nothing is served from data that is too new. But if the store is down, users need the page that says
        # so, and administrators the console.
        if not await self._unless_stopped(self._check_data_briefly()):
            return
        await self._server.start()
        self._registration = self._backend.directory.register(
            identity(
                "http",
                self._role,
                self.port,
                self._environment.pid,
                proxy_token=self._proxy_token,
                data_version=self.cloud.migrations.latest,
            ),
            on_coordinators=self._use_coordinators,
            mail=self._mail,
            workers=lambda: self._server.workers,
        )
        self._registration.start()
        await self._unless_stopped(self._prepare())

    async def _unless_stopped(self, step: Coroutine[Any, Any, None]) -> bool:
        """Run a startup step, and return False if `stop` has interrupted it."""
        self._preparing = Deferred.fromCoroutine(step)
        try:
            await self._preparing
        except CancelledError:
            return False
        return True

    async def _check_data_briefly(self) -> None:
        with contextlib.suppress(Unavailable, StorageFailed):
            await self.cloud.migrations.check(_FIRST_CHECK_S)

    async def _prepare(self) -> None:
        with contextlib.suppress(StorageFailed):
            await _when_available(self._environment, self.cloud.migrations.check)
            await _when_available(self._environment, self.cloud.finalization.notice_rollback)
        # A cloud with unreadable accounts is not new, and has to serve the other users.
        with skipping_lost():
            await _when_available(self._environment, self.cloud.set_up_if_new)
        with skipping_lost():
            await _when_available(self._environment, self.cloud.settings.hold_back_calls)
        with skipping_lost():
            await ensure_admin(self.cloud, self._cluster, self._role)
        if not (self.cloud.is_private and self._may_be_private):
            await _when_available(self._environment, lambda: mark_demo_users(self.cloud.accounts))
        # Jobs have to know which features are off.
        self.cloud.settings.follow()
        await self.cloud.settings.refresh()
        self.cloud.job_runner.start()
        self.cloud.feature(DamageFeature).start_polling()
        self.cloud.mail.trace.start()
        if self._cluster.machine:
            self._machine_poll.start()

    async def stop(self) -> None:
        """Unregister, complete the requests in progress and close all connections."""
        if self._preparing is not None:
            self._preparing.cancel()
        self._machine_poll.stop()
        if local_servers := self._environment.local_servers:
            local_servers.remove(self._certificate_reader)
        await self.cloud.job_runner.stop()
        if self._registration is not None:
            await self._registration.stop()
        await self._server.stop()
        await self.cloud.stop()
        await self._backend.stop()

    def _use_coordinators(self, addresses: Sequence[str]) -> None:
        self._backend.use_coordinators(addresses)
        self._server.use_coordinators(addresses)


async def ensure_admin(cloud: Cloud, cluster: Cluster, role: Http) -> None:
    """Create the first administrator if the cloud has none. Wait until the store is available.

    If the account still has the default password, a configured password replaces it. That is a
    revocation, because anybody can have logged in.

    Raises ConfigurationError if a password has to be configured: the default password is allowed only if
    other machines cannot reach the cluster.
    """
    accounts = cloud.accounts
    role = msgspec.structs.replace(role, admin_name=user_name(role.admin_name, cluster.domains))

    async def ensure() -> None:
        if await accounts.needs_first_administrator(role.admin_name):
            await _create_admin(accounts, cluster, role)
        elif role.admin_password and await accounts.has_default_password(role.admin_name):
            await cloud.revocations.revoke(
                "configuration",
                role.admin_name,
                role.admin_password,
                may_be_common=is_private(cluster, role),
            )

    try:
        await _when_available(cloud.environment, ensure)
    except BadName as error:
        raise ConfigurationError(f"[http]: admin_name: {error}") from error
    except BadPassword as error:
        raise ConfigurationError(f"[http]: admin_password: {error}") from error


async def _when_available(environment: Environment, step: Callable[[], Awaitable[object]]) -> None:
    """Retry a step until the store is available."""
    pause_s = _MIN_RETRY_S
    while True:
        try:
            await step()
            return
        except PennCloudError as error:
            if not error.retryable:
                raise
            _log.info("waiting for the store: {error}", error=str(error))
        await deferLater(environment.reactor, pause_s, lambda: None)
        pause_s = min(pause_s * 2, _MAX_RETRY_S)


async def _create_admin(accounts: Accounts, cluster: Cluster, role: Http) -> None:
    if not role.admin_password and not is_loopback_only(cluster, role):
        raise ConfigurationError(
            "[http]: admin_password: required for a new cluster that other machines can reach"
        )
    try:
        await accounts.create(
            role.admin_name,
            role.admin_password or DEFAULT_PASSWORD,
            reserved_names=True,
            default_password=not role.admin_password,
            may_be_common=is_private(cluster, role),
            administrator=role.admin_name != ADMIN,  # `admin` always is one
        )
    except NameTaken:
        return  # Another frontend has just created it.
    _log.info("created the administrator {name}", name=role.admin_name)
