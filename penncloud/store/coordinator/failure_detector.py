"""Failure detector: determines from unanswered pings which servers are alive. Pure.

Each `tick` begins a round of pings. Missed pings are counted in rounds, not in seconds, so a coordinator
that was paused does not consider all servers dead.

    event                         state of the server
    register, answer              live
    tick without an answer        live -> suspected -> dead
    leave (orderly stop)          dead until it registers again
    expect (see below)            suspected; dead after `grace` rounds
    adopt                         as another coordinator has determined

A restarted coordinator expects the servers that registered earlier. They need some time to connect to it.

Only the leader sends pings. The others adopt its counts, so that a new leader continues them.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, Literal

from attrs import define

Liveness = Literal["live", "suspected", "dead"]

# Missed pings after which a server is suspected.
SUSPECTED_AFTER: Final = 2


@define
class _Server:
    missed: int
    dead_after: int  # missed pings
    incarnation: int
    answered_at: float
    is_awaited: bool = False  # a ping (after `expect`: the registration) was not answered yet
    has_left: bool = False
    has_connected: bool = True


class FailureDetector:
    """Tracks the liveness of all servers. A server is dead after `dead_after` missed pings."""

    def __init__(self, dead_after: int, grace: int) -> None:
        self._dead_after = max(dead_after, 1)
        self._suspected_after = min(SUSPECTED_AFTER, self._dead_after)
        self._grace = grace
        self._servers: dict[str, _Server] = {}

    def __contains__(self, node_id: str) -> bool:
        return node_id in self._servers

    def expect(self, node_id: str, incarnation: int, now: float) -> None:
        """Add a server that is registered but not connected yet."""
        dead_after = SUSPECTED_AFTER + self._grace
        self._servers[node_id] = _Server(
            SUSPECTED_AFTER, dead_after, incarnation, now, is_awaited=True, has_connected=False
        )

    def register(self, node_id: str, incarnation: int, now: float) -> bool:
        """Add a connected server. Return whether it has restarted since the last registration."""
        known = self._servers.get(node_id)
        self._servers[node_id] = _Server(0, self._dead_after, incarnation, now)
        return known is not None and known.incarnation != incarnation

    def answer(self, node_id: str, incarnation: int, now: float) -> bool:
        """Handle the answer to a ping. Return False if it does not come from the registered process."""
        server = self._servers.get(node_id)
        if server is None or server.has_left or server.incarnation != incarnation:
            return False
        server.missed = 0
        server.is_awaited = False
        server.answered_at = now
        return True

    def leave(self, node_id: str) -> None:
        if node_id in self._servers:
            server = self._servers[node_id]
            server.missed = server.dead_after
            server.has_left = True

    def tick(self) -> list[str]:
        """Begin a round of pings. Return the ids of servers whose state changed to suspected or dead."""
        return [node_id for node_id, server in self._servers.items() if self._tick(server)]

    def _tick(self, server: _Server) -> bool:
        before = self._liveness(server)
        if server.is_awaited:
            server.missed = min(server.missed + 1, server.dead_after)
        server.is_awaited = True
        return self._liveness(server) != before

    def missed(self) -> dict[str, int]:
        """Return each server's number of missed pings. A dead server counts as `dead_after`."""
        return {
            node_id: self._dead_after
            if self._liveness(server) == "dead"
            else min(server.missed, self._dead_after - 1)
            for node_id, server in self._servers.items()
        }

    def adopt(self, missed: Mapping[str, int], now: float) -> list[str]:
        """Adopt another coordinator's `missed` counts. Return the ids of servers whose state changed."""
        changed = []
        for node_id, count in missed.items():
            server = self._servers.get(node_id)
            if server is None or server.has_left:
                continue
            before = self._liveness(server)
            server.missed = server.dead_after if count >= self._dead_after else count
            server.is_awaited = False
            if not count:
                server.answered_at = now
            if self._liveness(server) != before:
                changed.append(node_id)
        return changed

    def liveness(self, node_id: str) -> Liveness:
        """Return a server's liveness. An unknown server counts as dead."""
        server = self._servers.get(node_id)
        return "dead" if server is None else self._liveness(server)

    def _liveness(self, server: _Server) -> Liveness:
        if server.missed >= server.dead_after:
            return "dead"
        return "suspected" if server.missed >= self._suspected_after else "live"

    def describe_silence(self, node_id: str) -> str:
        """Return why a server is suspected or dead, as the end of a sentence."""
        server = self._servers.get(node_id)
        if server is None:
            return "has not connected"
        if server.has_left:
            return "has stopped"
        return f"has missed {min(server.missed, self._dead_after)} heartbeats"

    def has_connected(self, node_id: str) -> bool:
        """Return whether a server has connected since this coordinator started."""
        return node_id in self._servers and self._servers[node_id].has_connected

    def seen_s(self, node_id: str, now: float) -> float:
        """Return the seconds since the last answer, or since `expect`."""
        server = self._servers.get(node_id)
        return 0.0 if server is None else max(0.0, now - server.answered_at)
