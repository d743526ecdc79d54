"""Membership of the group of coordinators: bootstrap, joining, adding and removing members.

`CoordinatorGroup.reconcile` is called periodically and after each event that may require an action: a new
status of another coordinator, an applied command, a new leader. It takes the next bootstrap step or
registers this coordinator's address; on the leader it also makes the next change of the plan (`seating`), or
without a plan promotes learners that have caught up.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, Final

import msgspec
from twisted.internet.defer import Deferred
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.rpc.endpoints import address_text
from penncloud.rpc.errors import CallFailed, RpcError
from penncloud.rpc.protocol import Calls, RpcProtocol
from penncloud.rpc.registration import Identity
from penncloud.store.coordinator.bootstrap import (
    Activate,
    DataLost,
    Initialize,
    Join,
    Wait,
    next_step,
)
from penncloud.store.coordinator.commands import ForgetCoordinator, RegisterNode
from penncloud.store.coordinator.messages import (
    AddCoordinator,
    CoordinatorRole,
    CoordinatorStatus,
    EncodedRaftMessage,
    Execute,
    Executed,
    GetStatus,
    GroupChanged,
    Phase,
    RemoveCoordinator,
    TransferLeadership,
    decode_raft_message,
)
from penncloud.store.coordinator.peers import Peers
from penncloud.store.coordinator.raft_driver import PROPOSAL_TIMEOUT_S, RaftDriver, accepted
from penncloud.store.coordinator.raft_store import PersistentState, RaftStore
from penncloud.store.coordinator.state import FORMAT
from penncloud.store.placement.seats import Change, GroupPlan
from penncloud.store.raft.messages import Membership
from penncloud.store.raft.node import InvalidMembershipChange

# More voters would slow down every command.
MAX_MEMBERS: Final = 9
COORDINATORS: Final = ("coordinator",)
# Roles that may change the group. Coordinators forward the calls of administrators.
ADMINISTRATORS: Final = ("admin", "coordinator")
# Interval at which a coordinator outside of a group requests the status of the others.
STATUS_INTERVAL_S: Final = 0.2
# Interval at which a member reconciles without an event.
MAINTENANCE_INTERVAL_S: Final = 1.0
# Backoff after a failed attempt to reconcile.
RETRY_S: Final = 0.5
# The reason for waiting is logged again after this time.
LOG_INTERVAL_S: Final = 30.0


class CoordinatorGroup:
    """Manages this coordinator's membership in the Raft group. `store` must be open.

    `prepare` fetches what a member needs besides the log, and returns whether it has succeeded. `plan` is
    `CoordinatorPlacement.plan`.
    """

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        cluster: Cluster,
        store: RaftStore,
        raft: RaftDriver,
        peers: Peers,
        *,
        prepare: Callable[[], Awaitable[bool]],
        plan: Callable[[], GroupPlan | None],
    ) -> None:
        self._prepare = prepare
        self._plan = plan
        self._environment = environment
        self._clock = environment.reactor
        self._cluster = cluster
        self._store = store
        self._raft = raft
        self._peers = peers
        self._identity = Identity("coordinator", raft.id, "", 0, 0)
        self._incarnation = 0
        self._phase = Phase.UNINITIALIZED
        self._stored: PersistentState | None = None
        self._is_reconciling = False
        self._is_requested = False
        self._is_stopped = False
        self._timer: Any = None
        self._retry_at = 0.0
        self._register_at = 0.0
        self._logged = ""
        self._logged_at = 0.0

    def serve(self, calls: Calls) -> None:
        calls.on_call(GetStatus, lambda _, __: self.status(), COORDINATORS)
        calls.on_call(Execute, self._execute, COORDINATORS)
        calls.on_notification(EncodedRaftMessage, self._receive, COORDINATORS)
        calls.on_call(AddCoordinator, self._add, ADMINISTRATORS)
        calls.on_call(RemoveCoordinator, self._remove, ADMINISTRATORS)
        calls.on_call(TransferLeadership, self._transfer, ADMINISTRATORS)

    async def start(
        self, identity: Identity, incarnation: int, stored: PersistentState | None
    ) -> None:
        """Resume from the stored state, or create or join a group if there is none.

        Raises RaftStoreDamaged, DiskError.
        """
        identity = msgspec.structs.replace(identity, machine=self._cluster.machine)
        self._identity, self._incarnation, self._stored = identity, incarnation, stored
        self._peers.start(self._address)
        if stored is not None:
            self._phase = Phase.BOOTSTRAPPING
            is_new = not (stored.hard_state.term or stored.snapshot.index or stored.entries)
            is_alone = stored.snapshot.membership.voters <= {identity.id}
            if is_alone or not is_new:
                self._activate(stored)
        elif len(self._cluster.coordinators) <= 1:
            self._activate(await self._store.initialize(Membership(frozenset({identity.id}))))
        self._poll()

    def stop(self) -> None:
        self._is_stopped = True
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _activate(self, stored: PersistentState) -> None:
        self._raft.start(stored)
        self._phase = Phase.ACTIVE

    # -- status ----------------------------------------------------------------------------------

    @property
    def _address(self) -> str:
        return address_text(self._identity.host, self._identity.port)

    def status(self) -> CoordinatorStatus:
        """Return the status of this coordinator."""
        raft = self._raft
        members = raft.membership
        if self._phase == Phase.BOOTSTRAPPING and self._stored is not None:
            members = self._stored.snapshot.membership
        role: CoordinatorRole = "candidate" if raft.role == "pre-candidate" else raft.role
        return CoordinatorStatus(
            id=self._identity.id,
            phase=self._phase,
            voters=sorted(members.voters),
            learners=sorted(members.learners),
            role="learner" if self._identity.id in raft.membership.learners else role,
            term=raft.term,
            leader=raft.leader_id,
            pid=self._identity.pid,
            format=FORMAT,
        )

    def addresses(self) -> dict[str, str]:
        """Return host:port of every member with a known address, by id."""
        nodes = self._raft.state.nodes
        return {
            node_id: address_text(nodes[node_id].node.host, nodes[node_id].node.port)
            for node_id in sorted(self._raft.membership.everyone)
            if node_id in nodes and nodes[node_id].node.port
        }

    # -- calls -----------------------------------------------------------------------------------

    def _receive(self, connection: RpcProtocol, encoded: EncodedRaftMessage) -> None:
        try:
            message = decode_raft_message(encoded)
        except ValueError as error:
            self.log.warn("message from {peer}: {why}", peer=connection.peer, why=str(error))
            return
        certificate = connection.peer_name
        if certificate is not None and certificate.id != message.sender:
            connection.drop(f"{certificate} sent a message in the name of {message.sender}")
        else:
            self._raft.receive(message)

    async def _execute(self, connection: RpcProtocol, call: Execute) -> Executed:
        return Executed(await self._raft.propose_locally(call.command))

    async def _add(self, connection: RpcProtocol, call: AddCoordinator) -> GroupChanged:
        if not self._raft.is_leader:
            return await self._raft.call_leader(call, GroupChanged)
        members = self._raft.membership
        if call.id not in members.everyone:
            if call.by_administrator:
                raise CallFailed(
                    "NOT_STARTED",
                    f"{call.id} has not asked to join: start it first, with"
                    f" {address_text(call.host, call.port)} and the group's addresses in `coordinators`",
                )
            if len(members.everyone) >= MAX_MEMBERS:
                raise CallFailed("TOO_MANY", f"a group has at most {MAX_MEMBERS} coordinators")
            await self._change(Membership(members.voters, members.learners | {call.id}))
            self.log.info("added {id} as a learner", id=call.id)
        if call.id not in self._raft.state.nodes:
            identity = Identity(
                "coordinator", call.id, call.host, call.port, 0, machine=call.machine
            )
            command = RegisterNode(self._environment.now(), identity, 0)
            accepted(await self._raft.propose_locally(command))
        self.reconcile()
        return GroupChanged()

    async def _remove(self, connection: RpcProtocol, call: RemoveCoordinator) -> GroupChanged:
        if not self._raft.is_leader:
            return await self._raft.call_leader(call, GroupChanged)
        members = self._raft.membership
        if call.id not in members.everyone:
            raise CallFailed("NO_SUCH_NODE", f"there is no coordinator {call.id}")
        if members.voters == {call.id}:
            raise CallFailed("LAST", f"{call.id} is the last coordinator")
        if call.id == self._identity.id:
            # The next leader removes this one, so that the caller gets a reply.
            self._transfer_leadership("")
            raise CallFailed("NOT_LEADER", f"{call.id} is transferring its leadership")
        await self._change(Membership(members.voters - {call.id}, members.learners - {call.id}))
        self.reconcile()
        return GroupChanged()

    async def _transfer(self, connection: RpcProtocol, call: TransferLeadership) -> GroupChanged:
        if not self._raft.is_leader:
            if call.to and self._raft.leader_id == call.to:
                return GroupChanged()
            return await self._raft.call_leader(call, GroupChanged)
        if call.to != self._identity.id:
            self._transfer_leadership(call.to)
        return GroupChanged()

    def _transfer_leadership(self, to: str) -> None:
        """Transfer leadership to `to`, or if it is empty to the coordinator with the longest log."""
        assert self._raft.node is not None
        others = self._raft.node.voters_by_progress()
        if not others:
            raise CallFailed("LAST", "there is no other coordinator")
        try:
            self._raft.transfer_leadership(to or others[0])
        except InvalidMembershipChange as error:
            raise CallFailed("NO_SUCH_NODE", str(error)) from error

    async def _change(self, membership: Membership) -> None:
        try:
            await self._raft.change_membership(membership)
        except InvalidMembershipChange as error:
            raise CallFailed("NOT_NOW", f"{error}; try again") from error

    # -- reconciliation --------------------------------------------------------------------------

    def _poll(self) -> None:
        is_member = self._identity.id in self._raft.membership.everyone
        interval_s = MAINTENANCE_INTERVAL_S if is_member else STATUS_INTERVAL_S
        self._timer = self._clock.callLater(interval_s, self._poll)
        self._peers.request_statuses(again=not is_member)
        self.reconcile()

    def reconcile(self) -> None:
        """Start the next bootstrap step or membership change in the background, if one is due."""
        self._is_requested = True
        if not self._is_reconciling and not self._is_stopped:
            self._is_reconciling = True
            Deferred.fromCoroutine(self._reconcile()).addErrback(self._on_error)

    async def _reconcile(self) -> None:
        try:
            while self._is_requested and not self._is_stopped:
                self._is_requested = False
                self._peers.connect_to(self._peer_addresses())
                if self._phase != Phase.ACTIVE:
                    await self._bootstrap()
                elif self._clock.seconds() >= self._retry_at:
                    await self._maintain()
        finally:
            self._is_reconciling = False

    def _on_error(self, failure: Failure) -> None:
        self._retry_at = self._clock.seconds() + RETRY_S
        if failure.check(PennCloudError, InvalidMembershipChange):
            self._log_once(f"cannot update the group yet: {failure.getErrorMessage()}")
        else:
            self.log.failure("updating the group of coordinators failed", failure)

    def _log_once(self, reason: str) -> None:
        """Log a reason for waiting when it is new, and then every LOG_INTERVAL_S."""
        now = self._clock.seconds()
        if reason != self._logged or now - self._logged_at >= LOG_INTERVAL_S:
            self._logged, self._logged_at = reason, now
            self.log.warn("{id}: {reason}", id=self._identity.id, reason=reason)

    def _peer_addresses(self) -> list[str]:
        """Return the configured addresses, and those of members that were added later."""
        configured = self._cluster.coordinators if len(self._cluster.coordinators) > 1 else []
        registered = [
            address_text(record.node.host, record.node.port)
            for record in self._raft.state.nodes.values()
            if record.node.role == "coordinator" and record.node.id != self._identity.id
        ]
        return list(dict.fromkeys([*configured, *registered]))

    async def _bootstrap(self) -> None:
        addresses = self._cluster.coordinators
        others = self._peers.statuses_at(addresses)
        if len(others) >= len(addresses):
            self._log_once(f"this coordinator's address {self._address} is not in `coordinators`")
            return
        step = next_step(self.status(), others)
        if isinstance(step, Wait):
            self._log_once(step.reason)
        elif isinstance(step, Initialize):
            self._stored = await self._store.initialize(Membership(step.members))
            self._phase = Phase.BOOTSTRAPPING
            members = ", ".join(sorted(step.members))
            self.log.info("creating a group of coordinators: {members}", members=members)
        elif isinstance(step, Activate):
            assert self._stored is not None
            self._activate(self._stored)
        elif isinstance(step, Join):
            self._activate(await self._store.initialize(Membership(frozenset())))
        elif isinstance(step, DataLost):
            own_id = self._identity.id
            self._log_once(
                f"{own_id} is a member of the group, but its data directory is empty. Run"
                f" `penncloud coordinator remove {own_id}`; then it joins the group again"
            )

    async def _maintain(self) -> None:
        is_prepared = await self._prepare()
        members = self._raft.membership
        if not members.everyone:
            if not is_prepared:
                self._retry_at = self._clock.seconds() + RETRY_S
                self._log_once("waiting for the certificate authority of another coordinator")
                return
            await self._ask_to_join()
            return
        if self._identity.id in members.everyone and self._raft.leader_id:
            await self._register()
        if self._raft.is_leader:
            await self._forget_removed()
            if (plan := self._plan()) is None:
                await self._promote_learner(self._raft.membership)
            elif plan.change is not None:
                await self._follow(plan.change)

    async def _ask_to_join(self) -> None:
        own = self._identity
        call = AddCoordinator(own.id, own.host, own.port, machine=own.machine, format=FORMAT)
        self._retry_at = self._clock.seconds() + RETRY_S
        for member in self._peers.statuses():
            if member.phase == Phase.ACTIVE and member.voters:
                try:
                    await self._peers.call(member.id, call, GroupChanged, PROPOSAL_TIMEOUT_S)
                except RpcError as error:
                    self._log_once(f"{member.id} has not added this coordinator yet: {error}")
                else:
                    return

    async def _register(self) -> None:
        """Register the address and the incarnation of this coordinator."""
        own, now = self._identity, self._clock.seconds()
        known = self._raft.state.nodes.get(own.id)
        is_registered = (
            known is not None and known.node == own and known.incarnation == self._incarnation
        )
        if is_registered or now < self._register_at:
            return
        # The registration takes a moment to arrive here in the log.
        self._register_at = now + RETRY_S
        replaces = 0
        if known is not None and (known.node.host, known.node.port) == (own.host, own.port):
            # This process has the address now, so the registered one has ended. Its clock may have been
            # ahead.
            replaces = known.incarnation
        command = RegisterNode(self._environment.now(), own, self._incarnation, replaces)
        accepted(await self._raft.propose(command))

    async def _promote_learner(self, members: Membership) -> None:
        assert self._raft.node is not None
        for learner in sorted(members.learners):
            if self._raft.node.caught_up(learner):
                promoted = Membership(members.voters | {learner}, members.learners - {learner})
                await self._raft.change_membership(promoted)
                self.log.info("{id} has caught up and is a voter now", id=learner)
                self._is_requested = True
                return

    async def _follow(self, change: Change) -> None:
        members, changed = self._raft.membership, frozenset({change.member})
        voters, learners = members.voters - changed, members.learners - changed
        if change.action == "lead":
            self._transfer_leadership(change.member)
            self._retry_at = self._clock.seconds() + RETRY_S
            return
        if change.action == "promote":
            voters |= changed
        elif change.action == "demote":
            learners |= changed
        if voters < members.voters and not _have_majority(self._raft, voters):
            self._retry_at = self._clock.seconds() + RETRY_S
            return
        await self._raft.change_membership(Membership(voters, learners))
        self.log.info(
            "following the machines: {action} {id}", action=change.action, id=change.member
        )
        self._is_requested = True

    async def _forget_removed(self) -> None:
        for record in list(self._raft.state.nodes.values()):
            members = self._raft.membership
            if record.node.role == "coordinator" and record.node.id not in members.everyone:
                command = ForgetCoordinator(self._environment.now(), record.node.id)
                await self._raft.propose_locally(command)


def _have_majority(raft: RaftDriver, voters: frozenset[str]) -> bool:
    """Return whether most of these voters have answered this leader.

    A new leader's view of who is live can be outdated, and a group without a majority cannot undo a change.
    """
    assert raft.node is not None
    return 2 * sum(one == raft.id or raft.node.caught_up(one) for one in voters) > len(voters)
