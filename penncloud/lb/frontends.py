"""Assignment of clients to frontends.

A new client gets the next live, enabled frontend (round robin) and stays with it while that frontend is
live. The assignment is stored in a cookie, so balancers need no state and any of them can serve any
client.
"""

from __future__ import annotations

from collections.abc import Collection
from hashlib import sha256
from typing import Any

from penncloud.lb.rotation import ServerRotation
from penncloud.platform.i18n import tr
from penncloud.store.client.directory import NodeInfo


class Frontends(ServerRotation):
    """Chooses a frontend for each client. `clock` has IReactorTime."""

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
        if assigned_id not in excluded and self.is_running(assigned_id):
            return self._nodes[assigned_id]
        if not credentials:
            return self.next(excluded)
        candidates = [node for node in self.available if node.id not in excluded]
        if len(candidates) == 1:
            return candidates[0]
        return max(
            candidates, key=lambda n: sha256(credentials + n.id.encode()).digest(), default=None
        )
