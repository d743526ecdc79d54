"""Connections to all coordinators of a cluster."""

from __future__ import annotations

from typing import Final, TypeVar

import msgspec
from twisted.internet.defer import Deferred, DeferredList
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.addresses import require_loopback
from penncloud.platform.config import Cluster, parse_address
from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr
from penncloud.rpc.client import RpcClient
from penncloud.rpc.errors import CallFailed, Disconnected, RpcError
from penncloud.rpc.protocol import Calls, Hooks, RpcProtocol

# Servers have to reach a restarted coordinator soon, or it considers them dead.
MAX_RECONNECT_PAUSE_S: Final = 1.0
# Error codes after which another coordinator, or the same one later, may execute the call.
RETRYABLE_CODES: Final = frozenset({"NOT_LEADER", "NOT_NOW", "UNKNOWN", "FAILED", "INTERNAL"})

_T = TypeVar("_T")


class CoordinatorConnections:
    """Keeps a connection to each configured coordinator, and to others that are added.

    `calls` are what coordinators may call on these connections. `clients` are in the order in which `call`
    uses them.
    """

    log = Logger()

    def __init__(
        self, environment: Environment, cluster: Cluster, calls: Calls, hooks: Hooks
    ) -> None:
        self.clients: list[RpcClient] = []
        self._environment = environment
        self._cluster = cluster
        self._calls = calls
        self._hooks = hooks
        # A dict as an ordered set.
        self._stopping: dict[Deferred[None], None] = {}

    def start(self) -> None:
        """Connect. Raises ConfigurationError if TLS is needed and not configured."""
        addresses = self._cluster.coordinators
        if self._environment.credentials is None:
            require_loopback(*(parse_address(address)[0] for address in addresses))
        for address in addresses:
            self.add(address)

    async def stop(self) -> None:
        """Close all connections."""
        for client in list(self.clients):
            self.remove(client)
        await DeferredList(list(self._stopping))

    def add(self, address: str) -> None:
        """Connect to another coordinator at host:port."""
        client = RpcClient(
            self._environment,
            *parse_address(address),
            calls=self._calls,
            hooks=self._hooks,
            longest_pause_s=MAX_RECONNECT_PAUSE_S,
            roles=("coordinator",),
        )
        self.clients.append(client)
        client.start()

    def remove(self, client: RpcClient) -> None:
        """Close a connection in the background."""
        self.clients.remove(client)
        stopping = Deferred.fromCoroutine(client.stop())
        self._stopping[stopping] = None
        stopping.addBoth(self._stopped, stopping)

    def _stopped(self, result: object, stopping: Deferred[None]) -> None:
        del self._stopping[stopping]
        if isinstance(result, Failure):
            self.log.failure("closing a connection to a coordinator failed", result)

    @property
    def connections(self) -> list[RpcProtocol]:
        """The connections that are open now."""
        return [client.connection for client in self.clients if client.connection is not None]

    async def call(
        self,
        message: msgspec.Struct,
        answer: type[_T],
        timeout_s: float,
        deadline: float = float("inf"),
    ) -> _T:
        """Call the coordinators one after the other until one returns an `answer`.

        Each has `timeout_s` to reply; none is called after `deadline` (reactor time). Raises the last
        error if all fail. The call may have been executed then.
        """
        reasons = {f"{client.address}: {client.error}" for client in self.clients if client.error}
        error: RpcError = Disconnected(
            "; ".join(sorted(reasons)) or tr("no coordinator is connected")
        )
        for client in list(self.clients):
            remaining_s = deadline - self._environment.reactor.seconds()
            if client.connection is None or remaining_s <= 0:
                continue
            try:
                return await client.connection.call(message, answer, min(timeout_s, remaining_s))
            except CallFailed as failed:
                if failed.code not in RETRYABLE_CODES:
                    raise
                error = failed
            except RpcError as failed:
                error = failed
            self.use_last(client)
        raise error

    def use_last(self, client: RpcClient) -> None:
        """Call this coordinator after the others from now on, because it did not answer."""
        if client in self.clients:
            self.clients.remove(client)
            self.clients.append(client)
