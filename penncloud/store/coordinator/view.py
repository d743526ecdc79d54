"""The cluster view of a coordinator, which combines replicated state and observations, and its metrics."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping

from attrs import field, frozen
from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from penncloud.rpc.endpoints import address_text
from penncloud.rpc.registration import Identity, ReplicaStatus
from penncloud.store.coordinator.commands import TabletRecord
from penncloud.store.coordinator.failover import ServerReport
from penncloud.store.coordinator.failure_detector import FailureDetector
from penncloud.store.coordinator.messages import (
    ClusterView,
    CoordinatorInfo,
    CoordinatorRole,
    CoordinatorStatus,
    NodeInfo,
    Phase,
    TabletInfo,
    TabletState,
)
from penncloud.store.coordinator.state import NodeRecord, State
from penncloud.store.placement.capacity import Space


@frozen
class ViewBuilder:
    """Builds the cluster status (`ClusterView`) from the Raft state and the results of server pings.

    `reports` are by id; only the leader has them. `group` is the status of this coordinator. `copies` is the
    configured number of members of a tablet. `is_balanced`, `is_regrouping` and `space` are called for the
    fields of `ClusterView` with these names. `connected` has the servers that are connected to this
    coordinator, by id. Without a quorum, their records still describe the processes that they replaced.
    """

    state: State
    detector: FailureDetector
    reports: Mapping[str, ServerReport] = field(factory=dict)
    group: CoordinatorStatus = field(factory=lambda: CoordinatorStatus("", Phase.UNINITIALIZED))
    copies: int = 1
    is_balanced: Callable[[], bool] = lambda: False
    is_regrouping: Callable[[], bool] = lambda: False
    space: Callable[[], Space | None] = lambda: None
    connected: Mapping[str, Identity] = field(factory=dict)

    def cluster(self, now: float) -> ClusterView:
        """Return the complete view. `now` is the time of the detector's clock."""
        return ClusterView(
            nodes=self.nodes(now),
            coordinators=list(self._coordinators()),
            tablets=[self._tablet(tablet) for tablet in self.state.tablets.values()],
            balanced=self.is_balanced(),
            copies=self.copies,
            voters=self.group.voters,
            regrouping=self.is_regrouping(),
            space=self.space(),
        )

    def nodes(self, now: float, *, proxy_tokens: bool = False) -> list[NodeInfo]:
        """Return all servers, by role and id.

        `proxy_tokens`: include the secrets that servers share with balancers.
        """
        records = self.state.nodes.values()
        ordered = sorted(records, key=lambda record: (record.node.role, _sort_key(record.node.id)))
        return [self._node(record, now, proxy_tokens) for record in ordered]

    def address(self, node_id: str) -> str:
        """Return host:port of a server; an empty string if it is dead or unknown."""
        record = self.state.nodes.get(node_id)
        if record is None or self.detector.liveness(node_id) == "dead":
            return ""
        return address_text(record.node.host, record.node.port)

    def _node(self, record: NodeRecord, now: float, proxy_tokens: bool) -> NodeInfo:
        node = record.node
        liveness = self.detector.liveness(node.id)
        is_drained = liveness == "live" and record.draining and not self._holds_tablets(node.id)
        report = self.reports.get(node.id)
        return NodeInfo(
            role=node.role,
            id=node.id,
            host=node.host,
            port=node.port,
            pid=node.pid,
            state="drained" if is_drained else liveness,
            enabled=record.enabled,
            incarnation=record.incarnation,
            agent=node.agent,
            metrics_port=node.metrics_port,
            seen_s=round(self.detector.seen_s(node.id, now), 3),
            draining=record.draining,
            scheme=node.scheme,
            mail=report.mail if report else "",
            workers=tuple(report.workers) if report else (),
            proxy_token=node.proxy_token if proxy_tokens else "",
            proxy_port=node.proxy_port,
            data_version=self.connected.get(node.id, node).data_version,
            machine=node.machine,
        )

    def _holds_tablets(self, node_id: str) -> bool:
        return any(
            node_id in (*tablet.members, *tablet.learners) for tablet in self.state.tablets.values()
        )

    def _coordinators(self) -> Iterable[CoordinatorInfo]:
        for node_id in sorted((*self.group.voters, *self.group.learners), key=_sort_key):
            record = self.state.nodes.get(node_id)
            if record is not None:
                node, role = record.node, self._role(node_id)
                yield CoordinatorInfo(
                    id=node_id,
                    host=node.host,
                    port=node.port,
                    pid=node.pid,
                    role=role,
                    term=self.group.term,
                )

    def _role(self, node_id: str) -> CoordinatorRole:
        if node_id == self.group.id:
            return self.group.role
        if self.detector.liveness(node_id) == "dead":
            return "unreachable"
        if node_id == self.group.leader:
            return "leader"
        return "learner" if node_id in self.group.learners else "follower"

    def _tablet(self, tablet: TabletRecord) -> TabletInfo:
        return TabletInfo(
            id=tablet.id,
            lo=tablet.lo,
            hi=tablet.hi,
            epoch=tablet.epoch,
            primary=tablet.primary,
            members=tablet.members,
            lag=self._lag(tablet),
            state=self._tablet_state(tablet),
            learners=tablet.learners,
            leaving=tablet.leaving,
            unusable=[
                one
                for one in tablet.members
                if (replica := self._replica(tablet.id, one)) and not replica.eligible
            ],
            damaged=[
                one
                for one in tablet.members
                if (replica := self._replica(tablet.id, one)) and replica.damaged
            ],
        )

    def _tablet_state(self, tablet: TabletRecord) -> TabletState:
        # Without a report a replica counts as usable.
        healthy = ReplicaStatus(tablet.id, 0, 0)
        replicas = {one: self._replica(tablet.id, one) or healthy for one in tablet.members}
        if not self.address(tablet.primary) or replicas[tablet.primary].declined == tablet.epoch:
            return "unavailable"
        if any(replica.damaged for replica in replicas.values()):
            return "damaged"
        usable = sum(
            self.detector.liveness(one) != "dead" and replica.eligible
            for one, replica in replicas.items()
        )
        storage = sum(record.node.role == "storage" for record in self.state.nodes.values())
        return "degraded" if usable < min(self.copies, storage) else "ok"

    def _replica(self, tablet: int, node_id: str) -> ReplicaStatus | None:
        report = self.reports.get(node_id)
        return report.replicas.get(tablet) if report is not None else None

    def _lag(self, tablet: TabletRecord) -> dict[str, int]:
        """Return how many versions each replica with a report is behind the primary."""
        primary = self._replica(tablet.id, tablet.primary)
        if primary is None:
            return {}
        lag = {
            one: max(0, primary.version - replica.version)
            for one in (*tablet.members, *tablet.learners)
            if (replica := self._replica(tablet.id, one)) is not None
        }
        return {**lag, **primary.lag}


def _sort_key(node_id: str) -> tuple[str, int, str]:
    """Return a natural sort key, which puts http-2 before http-10."""
    name, _, number = node_id.rpartition("-")
    return (name, int(number), "") if number.isdecimal() else (node_id, 0, node_id)


class ClusterMetrics(Collector):
    def __init__(self, view: Callable[[], ClusterView]) -> None:
        self._view = view

    def describe(self) -> Iterable[Metric]:
        """Describe no metrics, so that registering the collector does not need a cluster view yet."""
        return []

    def collect(self) -> Iterable[Metric]:
        view = self._view()
        nodes = GaugeMetricFamily(
            "penncloud_coordinator_nodes", "Servers by role and state", labels=["role", "state"]
        )
        for (role, state), count in Counter((n.role, n.state) for n in view.nodes).items():
            nodes.add_metric([role, state], count)
        tablets = GaugeMetricFamily(
            "penncloud_coordinator_tablets", "Tablets by state", labels=["state"]
        )
        for tablet_state, count in Counter(tablet.state for tablet in view.tablets).items():
            tablets.add_metric([tablet_state], count)
        term = GaugeMetricFamily(
            "penncloud_coordinator_term", "Raft term by coordinator", labels=["id"]
        )
        leads = GaugeMetricFamily("penncloud_coordinator_leads", "1 for the leader", labels=["id"])
        for coordinator in view.coordinators:
            term.add_metric([coordinator.id], coordinator.term)
            leads.add_metric([coordinator.id], coordinator.role == "leader")
        space = GaugeMetricFamily(
            "penncloud_coordinator_space_bytes",
            "Space of the cloud, for one replica of the data",
            labels=["kind"],
        )
        if view.space is not None:
            space.add_metric(["used"], view.space.used_bytes)
            space.add_metric(["free"], view.space.free_bytes)
        return nodes, tablets, term, leads, space
