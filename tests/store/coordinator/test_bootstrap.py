from __future__ import annotations

from hypothesis import example, given
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.coordinator.bootstrap import (
    Activate,
    DataLost,
    Initialize,
    Join,
    Step,
    Wait,
    next_step,
)
from penncloud.store.coordinator.messages import CoordinatorStatus, Phase

ALL = ["c1", "c2", "c3"]


def uninitialized(node_id: str) -> CoordinatorStatus:
    return CoordinatorStatus(node_id, Phase.UNINITIALIZED)


def bootstrapping(node_id: str, members: list[str] = ALL) -> CoordinatorStatus:
    return CoordinatorStatus(node_id, Phase.BOOTSTRAPPING, members)


def active(node_id: str, members: list[str] = ALL) -> CoordinatorStatus:
    return CoordinatorStatus(node_id, Phase.ACTIVE, members)


class StepTests(SynchronousTestCase):
    def test_steps(self) -> None:
        cases: list[tuple[CoordinatorStatus, list[CoordinatorStatus | None], type[Step]]] = [
            (uninitialized("c1"), [None, uninitialized("c3")], Wait),
            (uninitialized("c1"), [uninitialized("c2"), uninitialized("c3")], Initialize),
            (uninitialized("c1"), [bootstrapping("c2"), uninitialized("c3")], Initialize),
            (uninitialized("c1"), [active("c2"), None], DataLost),
            (uninitialized("c4"), [active("c1"), active("c2"), None], Join),
            (bootstrapping("c1"), [uninitialized("c2"), bootstrapping("c3")], Wait),
            (bootstrapping("c1"), [None, bootstrapping("c3")], Wait),
            (bootstrapping("c1"), [bootstrapping("c2"), bootstrapping("c3")], Activate),
            (bootstrapping("c1"), [None, active("c3")], Activate),
        ]
        for own, others, expected in cases:
            self.assertIsInstance(next_step(own, others), expected, (own, others))

    def test_join_needs_a_majority(self) -> None:
        """A minority may not know that a member was added, which then has lost its disk, or removed."""
        more = [*ALL, "c4"]
        learning = CoordinatorStatus("c2", Phase.ACTIVE, ALL, ["c4"])
        removed = [active("c2", ["c2", "c4"]), active("c4", ["c2", "c4"])]
        cases: list[tuple[CoordinatorStatus, list[CoordinatorStatus | None], type[Step]]] = [
            (uninitialized("c4"), [None, None, active("c3")], Wait),
            (uninitialized("c4"), [None, active("c2", more), active("c3")], DataLost),
            (
                uninitialized("c4"),
                [active("c1", more), active("c2", more), active("c3", more)],
                DataLost,
            ),
            (uninitialized("c4"), [None, active("c3"), learning], DataLost),
            (uninitialized("c3"), [active("c1"), *removed], Join),
        ]
        for own, others, expected in cases:
            self.assertIsInstance(next_step(own, others), expected, (own, others))

    def test_misconfiguration(self) -> None:
        other_group = bootstrapping("c2", ["c2", "c9"])
        for others, reason in (
            ([uninitialized("c2"), uninitialized("c2")], "same id"),
            ([other_group, uninitialized("c3")], "other coordinators: c2, c9"),
        ):
            step = next_step(uninitialized("c1"), others)
            assert isinstance(step, Wait)
            self.assertIn(reason, step.reason)

    def test_initial_members(self) -> None:
        step = next_step(uninitialized("c1"), [uninitialized("c2"), uninitialized("c3")])
        self.assertEqual(step, Initialize(frozenset(ALL)))

    @given(st.lists(st.tuples(st.sampled_from(ALL), st.integers(0, 7), st.booleans()), max_size=60))
    @example([(f"c{n}", 7, step == 4) for step, n in enumerate((1, 2, 3, 1, 1, 1, 2, 1))])
    def test_coordinator_that_lost_its_data_never_votes(
        self, moves: list[tuple[str, int, bool]]
    ) -> None:
        """Steps happen in random order, with random unreachable coordinators."""
        phases: dict[str, Phase] = dict.fromkeys(ALL, Phase.UNINITIALIZED)
        lost: set[str] = set()
        for node_id, reachable, lose in moves:
            if lose and Phase.ACTIVE in phases.values():
                phases[node_id] = Phase.UNINITIALIZED
                lost.add(node_id)
                continue
            others = [
                self._status(other, phases[other]) if reachable >> bit & 1 else None
                for bit, other in enumerate(ALL)
                if other != node_id
            ]
            step = next_step(self._status(node_id, phases[node_id]), others)
            if phases[node_id] == Phase.ACTIVE:
                continue
            if isinstance(step, Initialize):
                # No other one is active, so none relies on a vote or entry that this one has lost.
                self.assertNotIn(Phase.ACTIVE, phases.values())
                lost.discard(node_id)
                phases[node_id] = Phase.BOOTSTRAPPING
            elif isinstance(step, Activate):
                phases[node_id] = Phase.ACTIVE
                self.assertNotIn(Phase.UNINITIALIZED, {phases[o] for o in ALL if o not in lost})
            self.assertNotIsInstance(step, Join)
            survivors = {other for other in ALL if phases[other] == Phase.ACTIVE} - lost
            answered = {other.id for other in others if other is not None}
            if node_id in lost and survivors & answered:
                self.assertIsInstance(step, DataLost)

    @staticmethod
    def _status(node_id: str, phase: Phase) -> CoordinatorStatus:
        return CoordinatorStatus(node_id, phase, [] if phase == Phase.UNINITIALIZED else ALL)
