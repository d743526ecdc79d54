"""Describes changes of the cluster as events of the trace, see `store.trace`.

While somebody listens, each coordinator compares its state with the previous one. Only the leader reports
the differences. A coordinator that hears no leader keeps its previous state, so that it can report the
changes during an election if it wins.
"""

from __future__ import annotations

from attrs import frozen

from penncloud.store.coordinator.commands import TabletRecord
from penncloud.store.coordinator.failure_detector import FailureDetector, Liveness
from penncloud.store.coordinator.raft_driver import RaftDriver
from penncloud.store.coordinator.servers import COORDINATOR_TIMEOUT_S
from penncloud.store.trace import Tracer


@frozen
class _Server:
    liveness: Liveness
    incarnation: int


@frozen
class _Known:
    """The state that was last compared. `term` is that of the last leader."""

    term: int
    leader: str
    servers: dict[str, _Server]
    tablets: dict[int, TabletRecord]


class ClusterChanges:
    """Reports new leaders, missed heartbeats, dead and returned servers, and changes of tablets."""

    def __init__(self, tracer: Tracer, raft: RaftDriver, detector: FailureDetector) -> None:
        self._tracer = tracer
        self._raft = raft
        self._detector = detector
        self._known = _Known(0, "", {}, {})
        self._heard_leader = False
        tracer.on_start = self._remember

    def report(self) -> None:
        """Record what has changed since the last call. The tracer must be on."""
        raft, before = self._raft, self._known
        if raft.is_leader:
            self._remember()
            self._compare(before, self._known)
        elif raft.hears_leader:
            self._remember()
        elif self._heard_leader:
            self._heard_leader = False
            detail = f"no heartbeat from {before.leader}, the Raft leader"
            self._tracer.event("MISSED", detail, peer=before.leader)

    def _remember(self) -> None:
        raft = self._raft
        servers = {
            node_id: _Server(self._liveness(node_id), record.incarnation)
            for node_id, record in raft.state.nodes.items()
        }
        self._known = _Known(raft.state.term, raft.leader_id, servers, dict(raft.state.tablets))
        # A leader that has lost its majority becomes a follower of nobody.
        self._heard_leader = raft.hears_leader and bool(raft.leader_id)

    def _liveness(self, node_id: str) -> Liveness:
        # Followers do not talk to each other. So a new leader's detector takes its voters for dead at first.
        if self._raft.silence_s(node_id) <= COORDINATOR_TIMEOUT_S:
            return "live"
        return self._detector.liveness(node_id)

    def _compare(self, before: _Known, now: _Known) -> None:
        if now.term != before.term:
            self._tracer.event("LEADER", f"is the Raft leader in term {now.term}")
        for node_id, server in now.servers.items():
            if server != before.servers.get(node_id):
                self._report_server(node_id, before.servers.get(node_id), server)
        for tablet in before.tablets.values():
            if tablet.id in now.tablets:
                self._report_tablet(tablet, now.tablets[tablet.id])
            elif split := self._raft.state.splits.get(tablet.id):
                detail = f"into tablets {split.low} and {split.high}"
                self._tracer.event("SPLIT", detail, tablet, epoch=tablet.epoch)

    def _report_server(self, node_id: str, before: _Server | None, now: _Server) -> None:
        if now.liveness == "live":
            has_restarted = before is not None and before.liveness == "live"
            kind, detail = "ALIVE", "has restarted" if has_restarted else "answers heartbeats"
        elif before is None or before.liveness in ("dead", now.liveness):
            return  # It has registered, and is about to connect.
        elif node_id in self._raft.membership.everyone:
            kind, detail = "DEAD", "does not answer Raft messages"
        else:
            kind = "DEAD" if now.liveness == "dead" else "MISSED"
            detail = self._detector.describe_silence(node_id)
        self._tracer.event(kind, f"{node_id} {detail}", peer=node_id)

    def _report_tablet(self, before: TabletRecord, now: TabletRecord) -> None:
        if now.epoch == before.epoch:
            return

        def report(kind: str, peer: str, detail: str) -> None:
            self._tracer.event(kind, f"{peer} {detail}", now, epoch=now.epoch, peer=peer)

        if now.primary and (now.primary, now.incarnation) != (before.primary, before.incarnation):
            is_other = before.primary not in ("", now.primary)
            successor = f", after {before.primary}" if is_other else ""
            report("PRIMARY", now.primary, f"is the new primary{successor}")
        members = f"members: {', '.join(now.members)}"
        for member in before.members:
            if member not in now.members:
                report("REMOVED", member, f"is no longer a member; {members}")
        for member in now.members:
            if member not in before.members:
                report("CAUGHT-UP", member, f"has caught up; {members}")
