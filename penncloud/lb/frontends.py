"""Assignment of clients to frontends, and connections to the frontends.

A new client gets the next live, enabled frontend (round robin) and stays with it while that frontend is
live. The assignment is stored in a cookie, so balancers need no state and any of them can serve any
client.
"""

from __future__ import annotations

from collections.abc import Collection
from hashlib import sha256
from typing import Any, Final

from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IStreamClientEndpoint
from twisted.web.client import HTTPConnectionPool, _HTTP11ClientFactory

from penncloud.lb.rotation import CONNECT_TIMEOUT_S, ServerRotation
from penncloud.platform.cancellation import cancellable
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.tls import TlsEndpoint
from penncloud.rpc.endpoints import client_endpoint
from penncloud.store.client.directory import NodeInfo

# Frontends close idle connections after a minute. The balancer has to be first.
_IDLE_TIMEOUT_S: Final = 30
_MAX_IDLE_CONNECTIONS: Final = 64


class Frontends(ServerRotation):
    """Chooses a frontend for each client. `clock` has IReactorTime."""

    def __init__(self, clock: Any) -> None:
        super().__init__(clock, "http")

    def unavailable_reason(self) -> str:
        """Return a sentence that says why there is no frontend for new clients."""
        if not self._nodes:
            return "No web server has started yet."
        if not any(node.enabled for node in self._nodes.values()):
            return "The administrator has disabled all web servers."
        return "No web server is running at the moment."

    def choose(
        self, assigned_id: str, credentials: bytes = b"", failed: Collection[str] = ()
    ) -> NodeInfo | None:
        """Return the frontend for a request, or None.

        assigned_id: the client's present frontend; "" if the client sent no cookie.
        credentials: the Authorization header. Sync clients have it in every request and often keep no
        cookies: they get the same frontend each time by rendezvous hashing.
        failed: frontends that this request was already sent to.
        """
        return self._choose(
            assigned_id, credentials, [*failed, *self.backing_off()]
        ) or self._choose(assigned_id, credentials, failed)

    def _choose(
        self, assigned_id: str, credentials: bytes, excluded: Collection[str]
    ) -> NodeInfo | None:
        assigned = self._nodes.get(assigned_id)
        if assigned and assigned_id not in excluded and assigned.state in ("live", "suspected"):
            return assigned
        if not credentials:
            return self.next(excluded)
        candidates = [node for node in self.available if node.id not in excluded]
        return max(
            candidates, key=lambda n: sha256(credentials + n.id.encode()).digest(), default=None
        )


class _QuietFactory(_HTTP11ClientFactory):
    noisy = False


class FrontendConnections:
    """Pool of HTTP connections to the frontends.

    A frontend that uses HTTPS has to present the certificate of a frontend of this cluster.
    """

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._reusable = self._pool(persistent=True)
        self._single_use = self._pool(persistent=False)

    def connect(self, frontend: NodeInfo, *, reuse: bool) -> Deferred[Any]:
        """Return a connection for one request. Fails as the endpoint does, or with ConfigurationError.

        The frontend may close a reused connection just when a request is sent, so use a new one for requests
        that cannot be repeated.
        """
        pool = self._reusable if reuse else self._single_use
        key = (frontend.id, frontend.incarnation, frontend.host, frontend.port)
        connecting: Deferred[Any] = pool.getConnection(key, self._endpoint(frontend))
        return cancellable(connecting)

    def close(self) -> Deferred[Any]:
        """Close the idle connections."""
        closing: Deferred[Any] = self._reusable.closeCachedConnections()
        return closing

    def _pool(self, *, persistent: bool) -> HTTPConnectionPool:
        pool = HTTPConnectionPool(self._environment.reactor, persistent)
        pool.maxPersistentPerHost = _MAX_IDLE_CONNECTIONS
        pool.cachedConnectionTimeout = _IDLE_TIMEOUT_S
        # `ProxyRequest` retries, with another frontend.
        pool.retryAutomatically = False
        pool._factory = _QuietFactory
        return pool

    def _endpoint(self, frontend: NodeInfo) -> IStreamClientEndpoint:
        environment = self._environment
        endpoint = client_endpoint(
            environment.reactor, frontend.host, frontend.port, CONNECT_TIMEOUT_S
        )
        if frontend.scheme != "https":
            return endpoint
        if environment.credentials is None:
            raise ConfigurationError(
                f"{frontend.id} uses HTTPS; set tls_dir in [cluster] so that its certificate can be verified"
            )
        return TlsEndpoint(
            environment.reactor, environment.credentials, ("http",), endpoint, any_version=True
        )
