from __future__ import annotations

from attrs import evolve
from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from penncloud.rpc.registration import ReplicaStatus
from penncloud.store.coordinator.commands import Configure, DrainNode, ForgetNode
from penncloud.store.coordinator.failover import ServerReport
from penncloud.store.coordinator.failure_detector import FailureDetector
from penncloud.store.coordinator.state_machine import StateMachine
from penncloud.store.coordinator.view import ViewBuilder
from tests.store.coordinator.commands import SMALL_CLUSTER


class TabletStateTests(SynchronousTestCase):
    """Two tablets, one on storage-1 and one on storage-2."""

    def setUp(self) -> None:
        self.machine = StateMachine()
        for command in SMALL_CLUSTER:
            self.machine.apply(command)
        self.detector = FailureDetector(5, 5)
        for name in ("storage-1", "storage-2"):
            self.detector.register(name, 1, 0.0)
        self.replicas: dict[str, dict[int, ReplicaStatus]] = {
            "storage-1": {1: ReplicaStatus(1, 1, 7)},
            "storage-2": {2: ReplicaStatus(2, 1, 0, damaged=True)},
        }

    def _view(self) -> ViewBuilder:
        reports = {name: ServerReport(1, replicas) for name, replicas in self.replicas.items()}
        return ViewBuilder(self.machine.state, self.detector, reports, copies=2)

    def _states(self) -> list[str]:
        return [tablet.state for tablet in self._view().cluster(0.0).tablets]

    def _second_member(self) -> None:
        members = ["storage-1", "storage-2"]
        self.machine.apply(Configure(9.0, 1, 1, "storage-1", members, 1))
        self.replicas["storage-1"][1] = ReplicaStatus(1, 1, 7, lag={"storage-2": 3})

    def test_server_that_is_not_recorded_yet_has_the_version_of_its_process(self) -> None:
        recorded = self.machine.state.nodes["storage-1"].node
        upgraded = replace(recorded, data_version=recorded.data_version + 1)
        view = evolve(self._view(), connected={"storage-1": upgraded})
        versions = {each.id: each.data_version for each in view.nodes(0.0)}
        self.assertEqual(versions["storage-1"], versions["storage-2"] + 1)

    def test_damaged(self) -> None:
        self.assertEqual(self._states(), ["degraded", "damaged"])
        self._second_member()
        self.assertEqual(self._states()[0], "ok")
        self.replicas["storage-2"][1] = ReplicaStatus(1, 1, 0, damaged=True)
        self.assertEqual(self._states()[0], "damaged")

    def test_degraded(self) -> None:
        """A tablet is not degraded merely because the cluster has fewer servers than copies."""
        self._second_member()
        self.detector.leave("storage-2")
        self.assertEqual(self._states()[0], "degraded")
        self.machine.apply(ForgetNode(9.0, "storage-2", True, {2: "storage-1"}))
        self.assertEqual(self._states()[0], "ok")

    def test_primary_that_declined_its_epoch_is_unavailable(self) -> None:
        self.replicas["storage-1"][1] = ReplicaStatus(1, 1, 7, declined=1)
        self.assertEqual(self._states()[0], "unavailable")
        self.replicas["storage-1"][1] = ReplicaStatus(1, 1, 7, declined=0)
        self.assertEqual(self._states()[0], "degraded")

    def test_lag_reported_by_the_primary(self) -> None:
        self._second_member()
        [tablet, _] = self._view().cluster(0.0).tablets
        self.assertEqual(tablet.lag, {"storage-1": 0, "storage-2": 3})

    def test_drained_server_has_no_tablets(self) -> None:
        self.machine.apply(DrainNode(9.0, "storage-2", True, 1))
        state = lambda: {n.id: n.state for n in self._view().nodes(0.0)}["storage-2"]  # noqa: E731
        self.assertEqual(state(), "live")
        self.machine.apply(Configure(9.0, 2, 1, "storage-1", ["storage-1"], 1))
        self.assertEqual(state(), "drained")

    def test_dead_primary_is_unavailable(self) -> None:
        self.detector.leave("storage-2")
        self.assertEqual(self._states(), ["degraded", "unavailable"])
