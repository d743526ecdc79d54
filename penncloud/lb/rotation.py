"""Chooses a server for each new client, round robin.

A new client gets the next live, enabled frontend (round robin) and stays with it while that frontend is
live. The assignment is stored in a cookie, so balancers need no state and any of them can serve any
client.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Sequence
from hashlib import sha256
from typing import Any, Final

from attrs import frozen
from twisted.internet.interfaces import IStreamClientEndpoint

from penncloud.platform.addresses import is_loopback
from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr
from penncloud.platform.tls import TlsEndpoint
from penncloud.rpc.endpoints import client_endpoint
from penncloud.store.client.directory import NodeInfo

# A server that failed gets no clients for this time, which doubles with each further failure.
FIRST_BACKOFF_S: Final = 0.5
MAX_BACKOFF_S: Final = 8.0
# On a busy machine, a server can count as dead for a moment. For this time, it is better than none.
MAX_STALL_S: Final = 5.0
CONNECT_TIMEOUT_S: Final = 2.0
# A balancer with more web or mail connections prefers no servers, because one machine may not hold them.
MAX_OWN_CONNECTIONS: Final = 2000


def endpoint_of(
    environment: Environment, machine: str, node: NodeInfo, port: int
) -> IStreamClientEndpoint:
    """Return an endpoint for a backend server's port: over TLS, unless the server is on `machine`, too.

    A server that is configured by hand may name no machine. Then only a loopback address shows that.
    """
    reactor, credentials = environment.reactor, environment.credentials
    endpoint = client_endpoint(reactor, node.host, port, CONNECT_TIMEOUT_S)
    is_here = node.machine == machine if node.machine else is_loopback(node.host)
    if credentials is None or is_here:
        return endpoint
    return TlsEndpoint(reactor, credentials, (node.role,), endpoint)


class ServerRotation:
    """Live, enabled servers of a role. `clock` provides IReactorTime. `machine` is that of the balancer."""

    def __init__(self, clock: Any, role: str, machine: str = "") -> None:
        self._machine = machine
        self._own: list[NodeInfo] = []
        self._own_turns = itertools.count()
        self._clock = clock
        self._role = role
        self._nodes: dict[str, NodeInfo] = {}
        self._backoffs: dict[str, _Backoff] = {}
        self._stalled_at: dict[str, float] = {}
        # An id, not an index, so that the order survives changes of the list.
        self._last_id = ""
        self.available: Sequence[NodeInfo] = ()
        """Servers that get new clients, by id."""

    def update(self, nodes: Sequence[NodeInfo]) -> None:
        """Update the servers to balance between, from the current list of the cluster's servers.

        Suspected servers have missed heartbeats. They get new clients only if no server is live.
        """
        servers = sorted((node for node in nodes if node.role == self._role), key=lambda n: n.id)
        suspected = {node.id for node in self._nodes.values() if node.state == "suspected"}
        self._nodes = {node.id: node for node in servers}
        enabled = [node for node in servers if node.enabled]
        live = [node for node in enabled if node.state == "live"]
        self.available = live or [node for node in enabled if node.state == "suspected"]
        own = [node for node in enabled if self._machine and node.machine == self._machine]
        self._own = [x for x in own if x in live] or [x for x in own if x.state == "suspected"]
        # A server that stops is dead without being suspected first.
        since = self._stalled_at | dict.fromkeys(suspected, self._clock.seconds())
        self._stalled_at = {x.id: since[x.id] for x in own if x.state == "dead" and x.id in since}

    def stalled(self, excluded: Collection[str] = ()) -> NodeInfo | None:
        """Return a local server that has only just stopped sending heartbeats, as a last resort."""
        for node_id, since in self._stalled_at.items():
            if node_id not in excluded and self._clock.seconds() - since < MAX_STALL_S:
                return self._nodes[node_id]
        return None

    def is_remote(self, node: NodeInfo) -> bool:
        return bool(self._machine) and node.machine != self._machine

    def next_own(self, excluded: Collection[str] = ()) -> NodeInfo | None:
        """Return the next working local server, whose connections survive other machines' failures."""
        excluded = [*excluded, *self.backing_off()]
        candidates = [node for node in self._own if node.id not in excluded]
        return candidates[next(self._own_turns) % len(candidates)] if candidates else None

    def next(self, excluded: Collection[str] = ()) -> NodeInfo | None:
        """Return the next server in turn, or None."""
        candidates = [node for node in self.available if node.id not in excluded]
        if not candidates:
            return None
        later = (node for node in candidates if node.id > self._last_id)
        chosen = next(later, candidates[0])
        self._last_id = chosen.id
        return chosen

    def record_failure(self, server: NodeInfo) -> None:
        previous = self._backoffs.get(server.id)
        if previous is None or previous.incarnation != server.incarnation:
            duration_s = FIRST_BACKOFF_S
        else:
            duration_s = min(MAX_BACKOFF_S, 2 * previous.duration_s)
        until = self._clock.seconds() + duration_s
        self._backoffs[server.id] = _Backoff(server.incarnation, until, duration_s)

    def record_success(self, server: NodeInfo) -> None:
        self._backoffs.pop(server.id, None)

    def backing_off(self) -> list[str]:
        """Return the ids of servers that have failed recently. Use them only if there is no other."""
        return [
            each for each in self._backoffs if each in self._nodes and self._is_backing_off(each)
        ]

    def _is_backing_off(self, node_id: str) -> bool:
        backoff = self._backoffs[node_id]
        return (
            # A restarted server has a new incarnation.
            backoff.incarnation == self._nodes[node_id].incarnation
            and self._clock.seconds() < backoff.until
        )


@frozen
class _Backoff:
    incarnation: int
    until: float
    duration_s: float


class Frontends(ServerRotation):
    """Chooses a frontend for each client. `clock` provides IReactorTime."""

    def __init__(self, clock: Any, machine: str = "") -> None:
        super().__init__(clock, "http", machine)

    def unavailable_reason(self) -> str:
        """Return a sentence that says why there is no frontend for new clients."""
        if not self._nodes:
            return tr("No web server has started yet.")
        if not any(node.enabled for node in self._nodes.values()):
            return tr("The administrator has disabled all web servers.")
        return tr("No web server is running at the moment.")

    def is_running(self, frontend_id: str) -> bool:
        node = self._nodes.get(frontend_id)
        return node is not None and node.state in ("live", "suspected")

    def running(self) -> list[NodeInfo]:
        """Return the frontends that serve their present clients, including the disabled ones."""
        return [node for node in self._nodes.values() if self.is_running(node.id)]

    def next_running(self, excluded: Collection[str] = ()) -> NodeInfo | None:
        """Return a frontend for a request that is not from a new client. Prefer an enabled one."""
        others = (node for node in self.running() if node.id not in excluded)
        return self.next(excluded) or next(others, None)

    def choose(
        self, assigned_id: str, credentials: bytes = b"", failed: Collection[str] = ()
    ) -> NodeInfo | None:
        """Return the frontend for a request, or None.

        assigned_id: the client's present frontend; "" if the client sent no cookie.
        credentials: the Authorization header. Sync clients have it in every request and often keep no
        cookies: they get the same frontend each time by rendezvous hashing. They do not count as new
        clients, so a disabled frontend serves them if there is no other.
        failed: frontends that this request was already sent to.
        """
        return self._choose(
            assigned_id, credentials, [*failed, *self.backing_off()]
        ) or self._choose(assigned_id, credentials, failed)

    def choose_common(self, key: bytes, failed: Collection[str]) -> NodeInfo | None:
        """Return the frontend for a key by rendezvous hashing, so that all balancers choose the same.

        It is chosen even if it has missed heartbeats.
        """
        excluded = [*failed, *self.backing_off()]
        return _rendezvous(key, [x for x in self.running() if x.enabled and x.id not in excluded])

    def _choose(
        self, assigned_id: str, credentials: bytes, excluded: Collection[str]
    ) -> NodeInfo | None:
        if assigned_id not in excluded and self.is_running(assigned_id):
            return self._nodes[assigned_id]
        if not credentials:
            return self.next(excluded)
        candidates = self.available or self.running()
        return _rendezvous(credentials, [x for x in candidates if x.id not in excluded])


def _rendezvous(key: bytes, candidates: Sequence[NodeInfo]) -> NodeInfo | None:
    if len(candidates) == 1:
        return candidates[0]
    return max(candidates, key=lambda n: sha256(key + n.id.encode()).digest(), default=None)
