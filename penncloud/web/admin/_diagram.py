"""The contents of the cluster diagram and of the trace beside it. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Final, Literal

from attrs import frozen

from penncloud.platform.i18n import tr, trc
from penncloud.services.cluster.admin import Overview, Server
from penncloud.store.client.directory import TabletInfo
from penncloud.store.trace import WRITE_KINDS, TraceEvent
from penncloud.web.core.time_zones import reader_zone

# Colour and text.
STATES: Final = {
    "live": ("good", tr("Running")),
    "suspected": ("warn", tr("Not responding")),
    "dead": ("bad", tr("Offline")),
    "drained": ("off", tr("Drained")),
    "stopped": ("off", tr("Stopped")),
}

ReplicaKind = Literal["primary", "secondary", "joining"]


@frozen
class Replica:
    tablet: int
    kind: ReplicaKind


@frozen
class Box:
    """A server in the diagram. `status` is its duty while it runs, and otherwise its state."""

    server: Server
    tone: str
    status: str
    replicas: Sequence[Replica]

    def tablets(self, kind: ReplicaKind) -> list[int]:
        return [each.tablet for each in self.replicas if each.kind == kind]


def boxes_by_role(overview: Overview) -> dict[str, list[Box]]:
    boxes: dict[str, list[Box]] = {}
    for server in overview.servers:
        replicas = _replicas(server.id, overview.tablets)
        tone, status = _status(server, replicas, overview)
        boxes.setdefault(server.role, []).append(Box(server, tone, status, replicas))
    return boxes


def _replicas(server_id: str, tablets: Sequence[TabletInfo]) -> list[Replica]:
    replicas = []
    for tablet in sorted(tablets, key=lambda each: each.id):
        if server_id == tablet.primary:
            replicas.append(Replica(tablet.id, "primary"))
        elif server_id in (*tablet.learners, *tablet.unusable):
            replicas.append(Replica(tablet.id, "joining"))
        elif server_id in tablet.members:
            replicas.append(Replica(tablet.id, "secondary"))
    return replicas


def _status(server: Server, replicas: Sequence[Replica], overview: Overview) -> tuple[str, str]:
    if server.state != "live":
        return STATES[server.state]
    kinds = {each.kind for each in replicas}
    raft_role = next((each.role for each in overview.coordinators if each.id == server.id), "")
    if raft_role == "leader":
        return "lead", trc("Raft", "Leader")
    if raft_role == "follower":
        return "good", trc("Raft", "Follower")
    if "primary" in kinds:
        return "lead", trc("replica", "Primary")
    if "joining" in kinds or raft_role == "learner":
        return "warn", tr("Catching up")
    if kinds:
        return "good", trc("replica", "Secondary")
    return STATES["live"]


def facts_of(event: TraceEvent) -> list[str]:
    """Return the second line of an event. That of a write lacks its server, which is in the first."""
    numbers = {"tablet": event.tablet, "epoch": event.epoch, "version": event.version}
    facts = [f"{name} {number}" for name, number in numbers.items() if number]
    if event.server and event.kind not in WRITE_KINDS:
        facts.append(f"on {event.server}")
    return facts


def clock_time(unix_s: float) -> str:
    """Return the time of an event in the reader's zone, with milliseconds."""
    return datetime.fromtimestamp(unix_s, reader_zone.get()).time().isoformat("milliseconds")
