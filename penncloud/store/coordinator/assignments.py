"""Sends storage servers their tablet assignments. Only the leader does this.

A server receives a new assignment immediately when anything in it has changed: its tablets, or the address
or failure of another replica. A tablet whose primary has failed is unavailable until then. Only the
changed tablets are sent, except on a new connection and after an error.

A server is told to delete its replica of a tablet only when the tablet has enough others, and after a
majority has confirmed that this coordinator still leads. Otherwise the server could have become a member
again meanwhile.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace
from twisted.internet.defer import Deferred
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.rpc.endpoints import address_text
from penncloud.rpc.errors import Disconnected
from penncloud.rpc.registration import Assign, AssignChanges, Assigned, TabletAssignment
from penncloud.store.coordinator.commands import ConfirmTablets, TabletRecord
from penncloud.store.coordinator.raft_driver import RaftDriver
from penncloud.store.coordinator.servers import Servers, Session
from penncloud.store.placement.capacity import file_systems
from penncloud.store.placement.planner import MAX_FILL

ASSIGN_TIMEOUT_S: Final = 5.0
# Backoff after a failed assignment.
RETRY_S: Final = 1.0
# Delay before a server is again told to delete replicas.
DROP_INTERVAL_S: Final = 5.0


class Assignments:
    """Tells each storage server which tablets it should hold.

    `copies` is the configured number of members of a tablet.
    """

    log = Logger()

    def __init__(
        self, environment: Environment, copies: int, raft: RaftDriver, servers: Servers
    ) -> None:
        self._environment = environment
        self._clock = environment.reactor
        self._copies = copies
        self._raft = raft
        self._servers = servers

    def assignment(self, node_id: str) -> Assign:
        """Return the tablets that a storage server should hold, and the addresses of their other replicas."""
        state = self._raft.state
        tablets = [
            t for t in state.tablets.values() if node_id in t.members or node_id in t.learners
        ]
        replicas = {one for t in tablets for one in (*t.members, *t.learners)}
        nodes = {one: state.nodes[one] for one in sorted(replicas) if one in state.nodes}
        return Assign(
            state.map_version,
            [_tablet_assignment(tablet, node_id) for tablet in tablets],
            peers={one: address_text(r.node.host, r.node.port) for one, r in nodes.items()},
            suspects=[one for one in nodes if self._servers.detector.liveness(one) == "dead"],
            outranked={
                one: (record.incarnation, record.outranked)
                for one, record in nodes.items()
                if record.outranked
            },
            term=state.term,
        )

    def reset(self) -> None:
        """Forget which tablet lists the servers have confirmed, so that all of them are sent again.

        An earlier leader may have sent others meanwhile.
        """
        for session in self._servers.sessions.values():
            session.assigned = None

    def send_all(self) -> None:
        """Send each storage server its current assignment, unless it has already confirmed it."""
        for session in list(self._servers.sessions.values()):
            if session.role == "storage":
                self._send_if_due(session)

    def _send_if_due(self, session: Session) -> None:
        if not self._raft.is_leader or not self._raft.state.map_version:
            return
        if session.is_assigning or session.assign_after > self._clock.seconds():
            return
        assignment = self.assignment(session.id)
        dropped = self._unneeded_copies(session, assignment)
        if dropped or session.assigned != assignment:
            session.is_assigning = True
            work = Deferred.fromCoroutine(self._send(session, assignment, dropped))
            work.addBoth(self._on_result, session)

    async def _send(self, session: Session, assignment: Assign, dropped: list[int]) -> None:
        if dropped:
            await self._raft.read_barrier()
            if self.assignment(session.id) != assignment:
                return  # the new one is sent next
            self.log.info("{id} may delete tablets {tablets}", id=session.id, tablets=dropped)
        whole = replace(assignment, dropped=dropped)
        previous, session.changes_from = session.changes_from, None
        message = whole if previous is None else AssignChanges.between(previous, whole)
        await session.connection.call(message, Assigned, ASSIGN_TIMEOUT_S)
        session.changes_from = assignment
        if dropped:
            session.drop_after = self._clock.seconds() + DROP_INTERVAL_S
        created = [t.id for t in assignment.tablets if not t.confirmed and session.id in t.members]
        if created:
            command = ConfirmTablets(self._environment.now(), session.id, created)
            await self._raft.propose_locally(command)
        session.assigned = assignment

    def _on_result(self, result: object, session: Session) -> None:
        session.is_assigning = False
        if not isinstance(result, Failure):
            if self._servers.sessions.get(session.id) is session:
                self._send_if_due(session)  # the state may have changed meanwhile
            return
        session.assign_after = self._clock.seconds() + RETRY_S
        if result.check(Disconnected):
            return
        if result.check(PennCloudError):
            why = result.getErrorMessage()
            self.log.warn("{id} did not accept its assignment: {why}", id=session.id, why=why)
        else:
            self.log.failure("assignment of {id} failed", result, id=session.id)

    # -- deleting copies -------------------------------------------------------------------------

    def _unneeded_copies(self, session: Session, assignment: Assign) -> list[int]:
        if session.report is None or session.drop_after > self._clock.seconds():
            return []
        unassigned = session.report.replicas.keys() - {tablet.id for tablet in assignment.tablets}
        if not unassigned:
            return []
        copies = self._copies_without(session.id)
        return sorted(number for number in unassigned if self._is_replaced(number, session, copies))

    def _copies_without(self, node_id: str) -> int:
        """Return how many members a tablet needs before this server may delete its copy.

        An optional server that is nearly full cannot wait for a replacement, see `placement.capacity`.
        """
        space = self._servers.space(self._copies)
        if space is None or node_id not in space.optional:
            return self._copies
        disk = next(each for each in file_systems(space.disks) if node_id in each.servers)
        held = sum(each.held_bytes for each in space.disks if each.server in disk.servers)
        if held <= MAX_FILL * disk.room_bytes:
            return self._copies
        return min(self._copies, len(space.disks) - len(space.optional))

    def _is_replaced(self, number: int, session: Session, copies: int) -> bool:
        """Whether the tablet, or each tablet split from it, has enough replicas without this server's."""
        current = self._raft.state.current_tablets(number)
        assert session.report is not None
        return bool(current) and all(
            self._is_healthy(tablet, copies)
            and (session.id not in tablet.members or tablet.id in session.report.replicas)
            for tablet in current
        )

    def _is_healthy(self, tablet: TabletRecord, copies: int) -> bool:
        observed = self._servers.observations()
        primary = observed.reports.get(tablet.primary)
        return (
            primary is not None
            and primary.incarnation == tablet.incarnation
            and len(tablet.members) >= copies
            and all(observed.can_use(tablet.id, member) for member in tablet.members)
        )


def _tablet_assignment(tablet: TabletRecord, node_id: str) -> TabletAssignment:
    return TabletAssignment(
        id=tablet.id,
        lo=tablet.lo,
        hi=tablet.hi,
        epoch=tablet.epoch,
        primary=tablet.primary,
        members=tablet.members,
        confirmed=node_id in tablet.confirmed,
        incarnation=tablet.incarnation,
        learners=tablet.learners,
        leaving=tablet.leaving,
    )
