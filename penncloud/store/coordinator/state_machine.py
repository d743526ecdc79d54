"""The state machine that the coordinators replicate with Raft.

`StateMachine.apply` is deterministic: equal commands in equal order give equal states on every coordinator
and after every restart. A command that cannot be applied is rejected and changes nothing, except that the
rejection of an administrator's request is remembered.

Changes of a tablet are compare-and-set: each names the epoch that it was decided for. Of two concurrent
changes, one is applied and the other is rejected.

An administrator's request has an id, which is the same in all attempts. The result of the first attempt
that is applied is stored and returned to the others, so a delayed attempt cannot undo a later request.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, Final, NoReturn

import msgspec

from penncloud.rpc.registration import DATA_ROLES, Reserved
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
    ForgetCoordinator,
    ForgetNode,
    PlanReplicas,
    RegisterNode,
    Rejected,
    ReserveIds,
    Result,
    SetEnabled,
    SetRecord,
    SplitTablet,
    TabletRecord,
)
from penncloud.store.coordinator.state import (
    ClusterRecord,
    NodeRecord,
    SplitRecord,
    State,
    decode_state,
    encode_state,
)
from penncloud.store.placement.tablets import Tablet, TabletMap

# Stored results of administrators' requests: many more than are repeated within the deadline of a call.
MAX_REQUESTS: Final = 1000
# Ids in one reservation.
MAX_RESERVED: Final = 64
# Records: their number, the size of one with its name, and the size of all.
MAX_RECORDS: Final = 1000
MAX_RECORD_BYTES: Final = 256 * 1024
MAX_RECORDS_BYTES: Final = 4 * 1024 * 1024


class _Rejection(Exception):
    def __init__(self, result: Rejected) -> None:
        super().__init__(result.text)
        self.result = result


def _reject(code: str, text: str, epoch: int = 0) -> NoReturn:
    """Reject the current command. Must be called before the state is changed."""
    raise _Rejection(Rejected(code, text, epoch))


class StateMachine:
    """The replicated state, and the functions that change it."""

    def __init__(self) -> None:
        self.state = State()
        self._tablet_map: TabletMap | None = None

    def apply(self, command: Command) -> Result:
        request: str = getattr(command, "request", "")
        requests = self.state.requests
        if request in requests:
            return requests[request] or Applied()
        try:
            result = _HANDLERS[type(command)](self, command)
        except _Rejection as rejection:
            result = rejection.result
        if request:
            requests[request] = result if isinstance(result, Rejected) else None
            if len(requests) > MAX_REQUESTS:
                del requests[next(iter(requests))]
        return result

    def snapshot(self) -> bytes:
        """Return the encoded state. Equal states give equal bytes."""
        return encode_state(self.state)

    def restore(self, snapshot: bytes) -> None:
        """Replace the state. Raises msgspec.MsgspecError, UnsupportedSnapshot."""
        self.state = decode_state(snapshot)
        self._tablet_map = None

    @property
    def tablet_map(self) -> TabletMap:
        cached = self._tablet_map
        if cached is None or cached.version != self.state.map_version:
            self._tablet_map = cached = _tablet_map(
                self.state.map_version, self.state.tablets.values()
            )
        return cached

    # -- servers ---------------------------------------------------------------------------------

    def _begin_term(self, command: BeginTerm) -> Result:
        if command.term <= self.state.term:
            _reject("STALE", f"term {self.state.term} has already begun")
        self.state.term = command.term
        return Applied()

    def _register_node(self, command: RegisterNode) -> Result:
        node = command.node
        known = self.state.nodes.get(node.id) or NodeRecord(node, command.incarnation)
        if known.node.role != node.role:
            _reject("WRONG_ROLE", f"{node.id} is registered with the role {known.node.role}")
        if command.incarnation < known.incarnation != command.replaces:
            _reject("SUPERSEDED", f"a process of {node.id} that started later is registered")
        highest = max(known.outranked, known.incarnation)
        self.state.nodes[node.id] = _replace(
            known,
            node=node,
            incarnation=command.incarnation,
            outranked=highest if highest > command.incarnation else 0,
        )
        return Applied()

    def _forget_coordinator(self, command: ForgetCoordinator) -> Result:
        self._node(command.id, "coordinator")
        del self.state.nodes[command.id]
        return Applied()

    def _set_enabled(self, command: SetEnabled) -> Result:
        known = self._node(command.id, "http")
        self.state.nodes[command.id] = _replace(known, enabled=command.enabled)
        return Applied()

    def _drain_node(self, command: DrainNode) -> Result:
        known = self._node(command.id, "storage")
        if known.draining == command.draining:
            return Applied()
        remaining = sum(
            record.node.role == "storage" and not record.draining and record.node.id != command.id
            for record in self.state.nodes.values()
        )
        if command.draining and remaining < command.keep:
            _reject(
                "TOO_FEW",
                f"without {command.id} only {remaining} storage servers remain for {command.keep}"
                " copies of each tablet: add a server first",
            )
        self.state.nodes[command.id] = _replace(known, draining=command.draining)
        return Applied()

    def _forget_node(self, command: ForgetNode) -> Result:
        removed = command.id
        known = self.state.nodes.get(removed)
        # A log must replay with its original results, and before the first record this was rejected.
        roles = (*DATA_ROLES, "lb", "agent") if self.state.records_version else DATA_ROLES
        if known is None or known.node.role not in roles:
            self._node(removed, "storage")
        tablets = [one for one in self.state.tablets.values() if removed in one.members]
        if tablets and not command.accept_data_loss:
            _reject("HOLDS_TABLETS", f"{removed} holds {len(tablets)} tablets: drain it first")
        for tablet in tablets:
            replacement = command.replacements.get(tablet.id, "")
            if tablet.members == [removed] and (
                replacement == removed or not self._is_storage(replacement)
            ):
                _reject("LAST_COPY", f"{removed} has the only copy of tablet {tablet.id}")
        for tablet in list(self.state.tablets.values()):
            if removed in tablet.learners:
                learners = [one for one in tablet.learners if one != removed]
                tablet = self._update(tablet, learners=learners)  # noqa: PLW2901
            if removed in tablet.members:
                self._remove_member(tablet, removed, command.replacements)
        del self.state.nodes[removed]
        return Applied()

    def _remove_member(
        self, tablet: TabletRecord, removed: str, replacements: dict[int, str]
    ) -> None:
        members = [member for member in tablet.members if member != removed]
        if not members:
            # The new member uses an old copy if it has one, and else creates an empty tablet.
            replacement = _replace(tablet, members=[replacements[tablet.id]], confirmed=[])
            self._configure_tablet(replacement, "", 0, replacement.members)
        elif tablet.primary in members:
            self._configure_tablet(tablet, tablet.primary, tablet.incarnation, members)
        else:
            self._configure_tablet(tablet, "", 0, members)

    def _node(self, node_id: str, role: str) -> NodeRecord:
        known = self.state.nodes.get(node_id)
        if known is None:
            _reject("NO_SUCH_NODE", f"there is no server {node_id}")
        if known.node.role != role:
            _reject("WRONG_ROLE", f"{node_id} has the role {known.node.role}, not {role}")
        return known

    def _is_storage(self, node_id: str) -> bool:
        known = self.state.nodes.get(node_id)
        return known is not None and known.node.role == "storage"

    # -- records ---------------------------------------------------------------------------------

    def _set_record(self, command: SetRecord) -> Result:
        name, records = command.name, self.state.records
        if records.get(name, ClusterRecord()).version != command.expected_version:
            _reject("STALE", f"the record {name} was changed meanwhile")
        others = [len(key) + len(one.value) for key, one in records.items() if key != name]
        size = sum(others) + len(name) + len(command.value)
        if command.value and (len(others) >= MAX_RECORDS or size > MAX_RECORDS_BYTES):
            _reject("TOO_MANY", f"the coordinators have no room for the record {name}")
        self.state.records_version += 1
        if command.value:
            records[name] = ClusterRecord(command.value, self.state.records_version)
        else:
            records.pop(name, None)
        return Applied()

    # -- tablets ---------------------------------------------------------------------------------

    def _create_tablets(self, command: CreateTablets) -> Result:
        if self.state.tablets:
            _reject("EXISTS", "the tablets have already been created")
        tablets = {record.id: record for record in command.tablets}
        if len(tablets) != len(command.tablets) or not tablets:
            _reject("BAD_TABLETS", "the tablet ids are not unique")
        for record in command.tablets:
            self._check_members(record.primary, record.members)
        try:
            _tablet_map(0, command.tablets)
        except ValueError as error:
            _reject("BAD_TABLETS", str(error))
        self.state.tablets = dict(sorted(tablets.items()))
        self.state.next_tablet = max(self.state.next_tablet, max(tablets) + 1)
        self.state.map_version += 1
        return Applied()

    def _configure(self, command: Configure) -> Result:
        tablet = self._tablet(command.tablet, command.expected_epoch)
        self._check_members(command.primary, command.members)
        is_confirmed = set(command.members) <= set(tablet.confirmed)
        if command.primary and tablet.is_new and not is_confirmed:
            _reject("NOT_CONFIRMED", f"not all members have created tablet {tablet.id}")
        return self._configure_tablet(tablet, command.primary, command.incarnation, command.members)

    def _change_members(self, command: ChangeMembers) -> Result:
        tablet = self._proposed_tablet(command)
        # Servers that were removed meanwhile are ignored, so that the primary gets an outcome.
        members = [member for member in command.members if self._is_storage(member)]
        self._check_members(command.primary, members)
        if not command.primary:
            _reject("BAD_MEMBERS", "the proposal names no primary", tablet.epoch)
        if len(set(members) - set(tablet.members)) > 1:
            _reject("BAD_MEMBERS", "only one member can join at a time", tablet.epoch)
        incarnation = command.incarnation
        if command.primary != command.proposer and not incarnation:
            incarnation = self.state.nodes[command.primary].incarnation
        return self._configure_tablet(tablet, command.primary, incarnation, members)

    def _plan_replicas(self, command: PlanReplicas) -> Result:
        tablet = self._tablet(command.tablet, command.expected_epoch)
        learners, leaving = command.learners, command.leaving
        for learner in learners:
            if not self._is_storage(learner):
                _reject("NO_SUCH_NODE", f"there is no storage server {learner}", tablet.epoch)
        named = [*learners, *leaving]
        if len(set(named)) != len(named) or set(learners) & set(tablet.members):
            _reject("BAD_MEMBERS", "a learner is already a member or named twice", tablet.epoch)
        if not set(leaving) < set(tablet.members) or tablet.primary in leaving:
            _reject("BAD_MEMBERS", "only members other than the primary can leave", tablet.epoch)
        if (learners, leaving) != (tablet.learners, tablet.leaving):
            self._update(tablet, learners=list(learners), leaving=list(leaving))
        return Applied(tablet.epoch)

    def _confirm_tablets(self, command: ConfirmTablets) -> Result:
        for number in command.tablets:
            tablet = self.state.tablets.get(number)
            if tablet and command.id in tablet.members and command.id not in tablet.confirmed:
                confirmed = sorted([*tablet.confirmed, command.id])
                self.state.tablets[number] = _replace(tablet, confirmed=confirmed)
        return Applied()

    def _reserve_ids(self, command: ReserveIds) -> Result:
        if not 1 <= command.count <= MAX_RESERVED:
            _reject("BAD_COUNT", f"from 1 to {MAX_RESERVED} ids can be reserved at a time")
        first = self.state.next_tablet
        self.state.next_tablet += command.count
        return Reserved(first)

    def _split_tablet(self, command: SplitTablet) -> Result:
        low, high = command.low, command.high
        tablets, splits = self.state.tablets, self.state.splits
        earlier = splits.get(command.tablet)
        if earlier is not None:
            if (earlier.low, earlier.high) != (low, high):
                _reject("SPLIT", f"tablet {command.tablet} was already split differently")
            return Applied(tablets[low].epoch if low in tablets else 0)
        tablet = self._proposed_tablet(command)
        for number in (low, high):
            if not 0 < number < self.state.next_tablet or number in tablets or number in splits:
                _reject("BAD_TABLETS", f"{number} is not a reserved id", tablet.epoch)
        if low == high or not tablet.lo < command.split_at < tablet.hi:
            _reject("BAD_TABLETS", "a split needs two ids and two non-empty ranges", tablet.epoch)
        # All members have the log entry of the split: a member without the new tablets has lost data.
        child = _replace(tablet, epoch=tablet.epoch + 1, confirmed=sorted(tablet.members))
        del tablets[tablet.id]
        tablets[low] = _replace(child, id=low, hi=command.split_at)
        tablets[high] = _replace(child, id=high, lo=command.split_at)
        splits[tablet.id] = SplitRecord(tablet.id, low, high)
        self.state.map_version += 1
        return Applied(child.epoch)

    def _force_primary(self, command: ForcePrimary) -> Result:
        primary = command.primary
        tablet = self._tablet(command.tablet, command.expected_epoch)
        self._check_members(primary, [primary])
        forced = _replace(tablet, members=[primary], confirmed=[primary])
        return self._configure_tablet(forced, primary, command.incarnation, [primary])

    def _tablet(self, number: int, expected_epoch: int) -> TabletRecord:
        tablet = self.state.tablets.get(number)
        if tablet is None:
            _reject("NO_SUCH_TABLET", f"there is no tablet {number}")
        if tablet.epoch != expected_epoch:
            text = f"tablet {number} is at epoch {tablet.epoch}, not {expected_epoch}"
            _reject("STALE", text, tablet.epoch)
        return tablet

    def _proposed_tablet(self, command: ChangeMembers | SplitTablet) -> TabletRecord:
        """Return the command's tablet. Reject the command unless the current primary process sent it."""
        tablet = self._tablet(command.tablet, command.expected_epoch)
        proposer = (command.proposer, command.proposer_incarnation)
        if proposer != (tablet.primary, tablet.incarnation):
            text = f"{command.proposer} is not the primary of tablet {tablet.id}"
            _reject("NOT_PRIMARY", text, tablet.epoch)
        return tablet

    def _check_members(self, primary: str, members: list[str]) -> None:
        for member in members:
            if not self._is_storage(member):
                _reject("NO_SUCH_NODE", f"there is no storage server {member}")
        if not members or len(set(members)) != len(members):
            _reject("BAD_MEMBERS", "a tablet needs at least one member, and each only once")
        if primary and primary not in members:
            _reject("BAD_MEMBERS", f"the primary {primary} is not a member")

    def _configure_tablet(
        self, tablet: TabletRecord, primary: str, incarnation: int, members: list[str]
    ) -> Result:
        """Increment the epoch. New members are confirmed, because the primary has checked their copies."""
        joined = set(members) - set(tablet.members)
        self._update(
            tablet,
            epoch=tablet.epoch + 1,
            primary=primary,
            incarnation=incarnation,
            members=list(members),
            confirmed=sorted(joined | (set(members) & set(tablet.confirmed))),
            learners=[one for one in tablet.learners if one not in members],
            leaving=[one for one in tablet.leaving if one in members and one != primary],
        )
        return Applied(tablet.epoch + 1)

    def _update(self, tablet: TabletRecord, **changes: Any) -> TabletRecord:
        self.state.tablets[tablet.id] = changed = _replace(tablet, **changes)
        self.state.map_version += 1
        return changed


_HANDLERS: Final[dict[type[Any], Callable[[StateMachine, Any], Result]]] = {
    BeginTerm: StateMachine._begin_term,
    RegisterNode: StateMachine._register_node,
    ForgetCoordinator: StateMachine._forget_coordinator,
    SetEnabled: StateMachine._set_enabled,
    CreateTablets: StateMachine._create_tablets,
    Configure: StateMachine._configure,
    ChangeMembers: StateMachine._change_members,
    PlanReplicas: StateMachine._plan_replicas,
    ConfirmTablets: StateMachine._confirm_tablets,
    ReserveIds: StateMachine._reserve_ids,
    SplitTablet: StateMachine._split_tablet,
    DrainNode: StateMachine._drain_node,
    ForgetNode: StateMachine._forget_node,
    ForcePrimary: StateMachine._force_primary,
    SetRecord: StateMachine._set_record,
}


def _replace[R: (NodeRecord, TabletRecord)](record: R, **changes: Any) -> R:
    """Typed `msgspec.structs.replace`."""
    return msgspec.structs.replace(record, **changes)


def _tablet_map(version: int, records: Iterable[TabletRecord]) -> TabletMap:
    """Return the map of these tablets. Raises ValueError if they do not cover the hash space."""
    return TabletMap(
        version,
        [
            Tablet(
                id=t.id,
                lo=t.lo,
                hi=t.hi,
                epoch=t.epoch,
                primary=t.primary,
                members=tuple(t.members),
            )
            for t in records
        ],
    )
