from __future__ import annotations

import msgspec
from hypothesis import given
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.rpc.registration import Identity, Reserved
from penncloud.store.coordinator.commands import (
    Applied,
    BeginTerm,
    ChangeMembers,
    Command,
    Configure,
    ConfirmTablets,
    CreateTablets,
    DrainNode,
    ForcePrimary,
    ForgetNode,
    RegisterNode,
    Rejected,
    ReserveIds,
    Result,
    SetEnabled,
    TabletRecord,
)
from penncloud.store.coordinator.state import FORMAT, UnsupportedSnapshot
from penncloud.store.coordinator.state_machine import MAX_REQUESTS, StateMachine
from tests.store.coordinator.commands import (
    HTTP_1,
    SMALL_CLUSTER,
    STORAGE_1,
    STORAGE_2,
    TWO_TABLETS,
    commands,
)

HTTP_2 = msgspec.structs.replace(HTTP_1, id="http-2", port=8082)
STORAGE_3 = msgspec.structs.replace(STORAGE_2, id="storage-3", port=8703)


def machine(*more: Command) -> StateMachine:
    """Return the state machine of a small cluster after `more` commands."""
    result = StateMachine()
    for command in (*SMALL_CLUSTER, *more):
        result.apply(command)
    return result


def _without_confirmed(tablets: dict[int, TabletRecord]) -> list[TabletRecord]:
    return [msgspec.structs.replace(tablet, confirmed=[]) for tablet in tablets.values()]


def _configuration(tablet: TabletRecord) -> tuple[object, ...]:
    return tablet.epoch, tablet.primary, tablet.incarnation, tablet.members


# The cluster of `tests.store.coordinator.commands` in format 1, with tablet 1 confirmed and http-1 disabled.
FORMAT_1 = (
    b"\x86\xa4term\x01\xabmap_version\x01\xa5nodes\x93"
    b"\x83\xa4node\x87\xa4role\xa4http\xa2id\xa6http-1\xa4host\xa9127.0.0.1\xa4port\xcd\x1f\x91"
    b"\xa3pid\x15\xa5agent\xa0\xacmetrics_port\x00\xabincarnation\x03\xa7enabled\xc2"
    b"\x83\xa4node\x87\xa4role\xa7storage\xa2id\xa9storage-1\xa4host\xa9127.0.0.1\xa4port\xcd!\xfd"
    b"\xa3pid\x0b\xa5agent\xa0\xacmetrics_port\x00\xabincarnation\x01\xa7enabled\xc3"
    b"\x83\xa4node\x87\xa4role\xa7storage\xa2id\xa9storage-2\xa4host\xa9127.0.0.1\xa4port\xcd!\xfe"
    b"\xa3pid\x0c\xa5agent\xa0\xacmetrics_port\x00\xabincarnation\x02\xa7enabled\xc3\xa7tablets\x92"
    b"\x87\xa2id\x01\xa2lo\x00\xa2hi\xce\x80\x00\x00\x00\xa5epoch\x01\xa7primary\xa9storage-1"
    b"\xa7members\x91\xa9storage-1\xa5taken\x91\xa9storage-1"
    b"\x87\xa2id\x02\xa2lo\xce\x80\x00\x00\x00\xa2hi\xcf\x00\x00\x00\x01\x00\x00\x00\x00\xa5epoch\x01"
    b"\xa7primary\xa9storage-2\xa7members\x91\xa9storage-2\xa5taken\x90\xa5audit\x91"
    b"\x82\xa2at\xcb?\xf0\x00\x00\x00\x00\x00\x00\xa4text\xbbcoordinator-1 begins term 1"
    b"\xa8requests\x91\xa2r1"
)


class ReplayTests(SynchronousTestCase):
    @given(st.lists(commands, max_size=30), st.booleans())
    def test_equal_commands_give_equal_states(self, given: list[Command], founded: bool) -> None:
        whole = [*SMALL_CLUSTER, *given] if founded else given
        one, other = StateMachine(), StateMachine()
        self.assertEqual([one.apply(c) for c in whole], [other.apply(c) for c in whole])
        self.assertEqual(one.snapshot(), other.snapshot())

    @given(st.lists(commands, max_size=30), st.integers(0, 35))
    def test_restored_state_continues_like_the_original(
        self, given: list[Command], cut: int
    ) -> None:
        whole = [*SMALL_CLUSTER, *given]
        one, other = StateMachine(), StateMachine()
        for command in whole[:cut]:
            one.apply(command)
        other.restore(one.snapshot())
        for command in whole[cut:]:
            self.assertEqual(one.apply(command), other.apply(command))
        self.assertEqual(one.snapshot(), other.snapshot())
        self.assertEqual(one.tablet_map.tablets, other.tablet_map.tablets)

    @given(st.lists(commands, max_size=30))
    def test_invariants(self, given: list[Command]) -> None:
        """Epochs and the map version increase with each change, and rejected commands change nothing."""
        subject = machine()
        for command in given:
            before = subject.snapshot()
            tablets, version = dict(subject.state.tablets), subject.state.map_version
            result = subject.apply(command)
            if isinstance(result, Rejected):
                rejected, after = StateMachine(), StateMachine()
                rejected.restore(before)
                after.restore(subject.snapshot())
                # The rejection itself is stored.
                rejected.state.requests = after.state.requests
                self.assertEqual(after.snapshot(), rejected.snapshot())
            for number, tablet in subject.state.tablets.items():
                old = tablets.get(number, tablet)
                grows = _configuration(tablet) != _configuration(old)
                self.assertEqual(tablet.epoch, old.epoch + grows)
                self._check_tablet(tablet, subject)
            changed = _without_confirmed(subject.state.tablets) != _without_confirmed(tablets)
            self.assertEqual(subject.state.map_version > version, changed)
            # Raises for tablets that leave a gap or overlap.
            self.assertGreaterEqual(len(subject.tablet_map.tablets), 2)

    def _check_tablet(self, tablet: TabletRecord, subject: StateMachine) -> None:
        members = set(tablet.members)
        self.assertTrue(members)
        self.assertLessEqual(set(tablet.confirmed), members)
        self.assertLess(set(tablet.leaving), members)
        self.assertFalse(set(tablet.learners) & members)
        self.assertLessEqual(members | set(tablet.learners), set(subject.state.nodes))
        self.assertNotIn(tablet.primary, tablet.leaving)
        if tablet.primary:
            self.assertIn(tablet.primary, tablet.members)
        self.assertLess(tablet.id, subject.state.next_tablet)


class FormatTests(SynchronousTestCase):
    def test_reads_first_format(self) -> None:
        subject = StateMachine()
        subject.restore(FORMAT_1)
        state = subject.state
        self.assertEqual((state.term, state.map_version, list(state.requests)), (1, 1, ["r1"]))
        expected = msgspec.structs.replace(TWO_TABLETS[0], confirmed=["storage-1"])
        self.assertEqual(list(state.tablets.values()), [expected, TWO_TABLETS[1]])
        self.assertFalse(state.nodes["http-1"].enabled)
        self.assertFalse(state.nodes["storage-1"].draining)
        self.assertEqual(subject.apply(ReserveIds(1.0, 2)), Reserved(3))
        again = StateMachine()
        again.restore(subject.snapshot())
        self.assertEqual(again.snapshot(), subject.snapshot())

    def test_refuses_later_format(self) -> None:
        later = msgspec.msgpack.encode({"format": FORMAT + 1, "tablets": "unknown"})
        with self.assertRaisesRegex(UnsupportedSnapshot, f"format {FORMAT + 1}"):
            StateMachine().restore(later)

    def test_encoded_names_do_not_change(self) -> None:
        document = msgspec.msgpack.decode(machine().snapshot())
        fields = "term map_version nodes tablets requests format next_tablet splits refused"
        fields += " records records_version"
        self.assertEqual(" ".join(document), fields)
        record = "id lo hi epoch primary members taken incarnation learners leaving"
        self.assertEqual(" ".join(document["tablets"][0]), record)
        self.assertEqual(document["format"], 4)


class CommandTests(SynchronousTestCase):
    def _rejected(self, result: Result, code: str) -> None:
        assert isinstance(result, Rejected)
        self.assertEqual(result.code, code)

    def test_begin_term(self) -> None:
        self.assertEqual(machine(BeginTerm(9.0, "coordinator-1", 2)).state.term, 2)

    def test_one_of_two_concurrent_configurations_is_applied(self) -> None:
        subject = machine()
        members = ["storage-1", "storage-2"]
        self.assertEqual(subject.apply(Configure(9, 1, 1, "storage-2", members)), Applied(2))
        self._rejected(subject.apply(Configure(9, 1, 1, "storage-1", members)), "STALE")
        tablet = subject.tablet_map.tablets[0]
        self.assertEqual((tablet.epoch, tablet.primary), (2, "storage-2"))
        self.assertEqual(subject.apply(Configure(9, 1, 2, "", members)), Applied(3))
        self.assertEqual(subject.tablet_map.tablets[0].primary, "")

    def test_invalid_members(self) -> None:
        subject = machine()
        self._rejected(subject.apply(Configure(9, 7, 1, "", ["storage-1"])), "NO_SUCH_TABLET")
        self._rejected(subject.apply(Configure(9, 1, 1, "", ["http-1"])), "NO_SUCH_NODE")
        self._rejected(subject.apply(Configure(9, 1, 1, "", [])), "BAD_MEMBERS")
        twice = Configure(9, 1, 1, "", ["storage-1", "storage-1"])
        self._rejected(subject.apply(twice), "BAD_MEMBERS")
        outside = Configure(9, 1, 1, "storage-2", ["storage-1"])
        self._rejected(subject.apply(outside), "BAD_MEMBERS")

    def test_tablets_are_created_once_and_cover_the_hash_space(self) -> None:
        self._rejected(machine().apply(CreateTablets(9.0, TWO_TABLETS)), "EXISTS")
        fresh = StateMachine()
        for command in SMALL_CLUSTER[:-1]:
            fresh.apply(command)
        self._rejected(fresh.apply(CreateTablets(9.0, [])), "BAD_TABLETS")
        self._rejected(fresh.apply(CreateTablets(9.0, TWO_TABLETS[:1])), "BAD_TABLETS")
        self._rejected(fresh.apply(CreateTablets(9.0, [*TWO_TABLETS[:1] * 2])), "BAD_TABLETS")
        self.assertEqual(fresh.tablet_map.tablets, ())

    def test_confirmed_members(self) -> None:
        one = machine(
            ConfirmTablets(6.0, "storage-1", [1, 2, 9]), ConfirmTablets(6.5, "storage-9", [1])
        )
        confirmed = lambda: [one.state.tablets[number].confirmed for number in (1, 2)]  # noqa: E731
        self.assertEqual(confirmed(), [["storage-1"], []])
        # A new member is confirmed by the primary that proposed it.
        one.apply(Configure(7.0, 1, 1, "storage-2", ["storage-2", "storage-1"]))
        self.assertEqual(confirmed(), [["storage-1", "storage-2"], []])
        one.apply(ConfirmTablets(8.0, "storage-2", [1, 2]))
        one.apply(Configure(9.0, 1, 2, "storage-2", ["storage-2"]))
        self.assertEqual(confirmed(), [["storage-2"], ["storage-2"]])

    def test_disabled_frontend_stays_disabled_after_registration(self) -> None:
        subject = machine(SetEnabled(9.0, "http-1", False))
        moved = msgspec.structs.replace(HTTP_1, port=8099)
        subject.apply(RegisterNode(10.0, moved, 8))
        record = subject.state.nodes["http-1"]
        self.assertEqual((record.enabled, record.node.port), (False, 8099))

    def test_delayed_attempt_does_not_undo_a_later_request(self) -> None:
        subject = machine(SetEnabled(9.0, "http-1", False, "request-1"))
        subject.apply(SetEnabled(10.0, "http-1", True, "request-2"))
        restored = StateMachine()
        restored.restore(subject.snapshot())
        for each in (subject, restored):
            late = each.apply(SetEnabled(11.0, "http-1", False, "request-1"))
            self.assertIsInstance(late, Applied)
            self.assertTrue(each.state.nodes["http-1"].enabled)

    def test_delayed_attempt_of_a_rejected_request_is_rejected(self) -> None:
        subject = machine()
        refused = subject.apply(SetEnabled(9.0, "http-2", False, "request-1"))
        self._rejected(refused, "NO_SUCH_NODE")
        self._rejected(subject.apply(DrainNode(9.0, "storage-2", True, 2, "request-2")), "TOO_FEW")
        self._rejected(
            subject.apply(ForgetNode(9.0, "storage-2", request="request-3")), "HOLDS_TABLETS"
        )
        for server in (HTTP_2, STORAGE_3):
            subject.apply(RegisterNode(10.0, server, 9))
        subject.apply(ForgetNode(10.0, "storage-2", True, {2: "storage-1"}))
        restored = StateMachine()
        restored.restore(subject.snapshot())
        for each in (subject, restored):
            late = each.apply(SetEnabled(11.0, "http-2", False, "request-1"))
            self.assertEqual(late, refused)
            self.assertTrue(each.state.nodes["http-2"].enabled)
            self._rejected(
                each.apply(DrainNode(11.0, "storage-3", True, 1, "request-2")), "TOO_FEW"
            )
            self._rejected(
                each.apply(ForgetNode(11.0, "storage-3", request="request-3")), "HOLDS_TABLETS"
            )
            self.assertEqual(each.snapshot(), subject.snapshot())

    def test_repeated_request_has_the_first_result(self) -> None:
        """A retry gets the first result, even if the request would be rejected now."""
        subject = machine()
        gone = ForgetNode(9.0, "storage-2", True, {2: "storage-1"}, "request-1")
        for _ in range(2):
            self.assertIsInstance(subject.apply(gone), Applied)
        # Not executed again, although it was reverted since.
        subject.apply(RegisterNode(10.0, STORAGE_3, 9))
        drain = DrainNode(10.0, "storage-3", True, 1, "request-2")
        subject.apply(drain)
        subject.apply(DrainNode(11.0, "storage-3", False, 1, "request-3"))
        self.assertIsInstance(subject.apply(drain), Applied)
        self.assertFalse(subject.state.nodes["storage-3"].draining)

    def test_delayed_force_primary_discards_no_later_writes(self) -> None:
        subject = machine()
        force = ForcePrimary(9.0, 1, 1, "storage-2", 2, "request-1")
        self.assertEqual(subject.apply(force), Applied(2))
        subject.apply(
            ChangeMembers(10.0, "storage-2", 2, 1, 2, "storage-2", 2, ["storage-2", "storage-1"])
        )
        subject.apply(ChangeMembers(11.0, "storage-2", 2, 1, 3, "storage-1", 1, ["storage-1"]))
        restored = StateMachine()
        restored.restore(subject.snapshot())
        for each in (subject, restored):
            # A delayed coordinator reads the present epoch before it proposes the command.
            late = each.apply(ForcePrimary(12.0, 1, 4, "storage-2", 2, "request-1"))
            self.assertIsInstance(late, Applied)
            self.assertEqual(each.state.tablets[1].members, ["storage-1"])

    def test_stored_requests_are_bounded(self) -> None:
        subject = machine()
        for number in range(MAX_REQUESTS + 10):
            subject.apply(SetEnabled(9.0, "http-1", False, f"request-{number}"))
        self.assertEqual(len(subject.state.requests), MAX_REQUESTS)

    def test_enable_needs_a_frontend(self) -> None:
        subject = machine()
        self._rejected(subject.apply(SetEnabled(9.0, "http-9", True)), "NO_SUCH_NODE")
        self._rejected(subject.apply(SetEnabled(9.0, "storage-1", True)), "WRONG_ROLE")

    def test_clock_set_back(self) -> None:
        """A lower incarnation registers only if the leader knows that the previous process has ended."""
        subject = machine()
        earlier = RegisterNode(9.0, STORAGE_2, 1)
        self._rejected(subject.apply(earlier), "SUPERSEDED")
        self._rejected(subject.apply(msgspec.structs.replace(earlier, replaces=1)), "SUPERSEDED")
        follows = msgspec.structs.replace(earlier, replaces=2)
        self.assertEqual(subject.apply(follows), Applied())
        record = subject.state.nodes["storage-2"]
        self.assertEqual((record.incarnation, record.outranked), (1, 2))
        # The highest incarnation is stored until a process has a higher one.
        subject.apply(RegisterNode(10.0, STORAGE_2, 0, 1))
        self.assertEqual(subject.state.nodes["storage-2"].outranked, 2)
        subject.apply(RegisterNode(10.0, STORAGE_2, 3))
        self.assertEqual(subject.state.nodes["storage-2"].outranked, 0)

    def test_role_of_a_server_cannot_change(self) -> None:
        other = Identity("smtp", STORAGE_1.id, "127.0.0.1", 1, 1)
        self._rejected(machine().apply(RegisterNode(9.0, other, 9)), "WRONG_ROLE")
