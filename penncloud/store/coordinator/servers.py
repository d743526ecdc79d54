"""Servers that are registered with this coordinator: their connections, pings and latest reports.

Every server is connected to every coordinator. The leader pings all servers and sends the results to the
other coordinators. A coordinator that does not hear a leader continues the pings, so a new leader knows
which servers are alive. See `rpc.registration` for the messages.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

import msgspec
from attrs import define
from twisted.internet.defer import Deferred
from twisted.logger import Logger

from penncloud.platform import config
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.scheduling.periodic import Periodic
from penncloud.platform.tls.removed_machines import machine_number
from penncloud.rpc.coordinators import MAX_RECONNECT_PAUSE_S
from penncloud.rpc.errors import CallFailed, Disconnected, RpcBusy
from penncloud.rpc.protocol import Calls, RpcProtocol
from penncloud.rpc.registration import (
    Assign,
    Coordinators,
    DiskStatus,
    Identity,
    Leave,
    Left,
    Ping,
    PlacementAdvice,
    Pong,
    Register,
    Registered,
)
from penncloud.store.coordinator.commands import RegisterNode
from penncloud.store.coordinator.failover import Observations, ServerReport
from penncloud.store.coordinator.failure_detector import FailureDetector
from penncloud.store.coordinator.group import COORDINATORS, CoordinatorGroup
from penncloud.store.coordinator.invitations import removals_in
from penncloud.store.coordinator.machines import machine_of
from penncloud.store.coordinator.messages import PingResults
from penncloud.store.coordinator.peers import Peers
from penncloud.store.coordinator.raft_driver import NoLeader, OutcomeUnknown, RaftDriver, accepted
from penncloud.store.placement.capacity import ServerDisk, Space, space_of

# Time for servers to connect to a restarted coordinator: twice their longest pause between attempts.
GRACE_S: Final = 2 * MAX_RECONNECT_PAUSE_S
# A coordinator that sends no Raft message for longer counts as dead.
COORDINATOR_TIMEOUT_S: Final = 1.0
# Interval at which unchanged results are sent again, for coordinators that have restarted.
RESULTS_INTERVAL_S: Final = 1.0
# A change of the free space by this share of a disk can change the placement of replicas.
_NOTABLE_SHARE: Final = 0.01

_ID: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}\Z")


@define(eq=False)
class Session:
    """The connection of a registered server."""

    node: Identity
    incarnation: int
    connection: RpcProtocol
    report: ServerReport | None = None  # None before the first answer to a ping
    live_since: float = 0.0
    is_recording: bool = False
    known_coordinators: Coordinators | None = None  # as last sent to the server
    # Used by `assignments`: the last confirmed assignment, and when the next ones may be sent.
    assigned: Assign | None = None
    changes_from: Assign | None = None  # None: the next assignment is sent whole
    is_assigning: bool = False
    assign_after: float = 0.0
    drop_after: float = 0.0

    @property
    def id(self) -> str:
        return self.node.id

    @property
    def role(self) -> str:
        return self.node.role


class Servers:
    """Registers and pings servers. `on_change` is called when a server's state or report has changed."""

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        role: config.Coordinator,
        raft: RaftDriver,
        group: CoordinatorGroup,
        peers: Peers,
        *,
        on_change: Callable[[], None],
    ) -> None:
        self._environment = environment
        self._clock = environment.reactor
        self._role = role
        self._raft = raft
        self._group = group
        self._peers = peers
        self._on_change = on_change
        self._heartbeat_s = role.heartbeat_ms / 1000
        grace = round(GRACE_S / self._heartbeat_s) + role.dead_after_missed
        self.detector = FailureDetector(role.dead_after_missed, grace)
        self.sessions: dict[str, Session] = {}
        # The latest report of each storage server's disk, also of dead servers.
        self._disks: dict[str, DiskStatus] = {}
        self._server_disks: dict[str, ServerDisk] = {}
        # The free space of each disk when it last caused a call of `on_change`.
        self._noted_free_bytes: dict[str, int] = {}
        # The leader sends it to the storage servers with its pings.
        self.advice: PlacementAdvice | None = None
        self._by_connection: dict[RpcProtocol, Session] = {}
        self._is_running = False
        self._ping_number = 0
        self._sent_results = PingResults("", {})
        self._results_at = 0.0
        self._heartbeat = Periodic(self._clock, self._heartbeat_s, self._ping_all)

    def serve(self, calls: Calls) -> None:
        calls.on_call(Register, self._register)
        calls.on_call(Leave, self._leave)
        calls.on_notification(Pong, self._pong)
        calls.on_notification(PingResults, self._adopt_results, COORDINATORS)

    def start(self) -> None:
        self._is_running = True
        self.update()

    def stop(self) -> None:
        self._is_running = False
        self.update()

    def update(self) -> None:
        """Update pings, refused machines and notifications after the Raft state or the leader changed.

        It must run before anything else acts on the change.
        """
        self._expect_registered()
        removals = removals_in(self._raft.state)
        self._environment.refuse_machines(removals)
        self._announce(Coordinators(self._role.id, self._group.addresses(), removals))
        should_ping = self._is_running and not self._raft.hears_leader
        if should_ping and not self._heartbeat.is_running:
            for session in self.sessions.values():
                session.report = None  # may be old
            self._heartbeat.start(now=True)
        elif not should_ping:
            self._heartbeat.stop()

    def _expect_registered(self) -> None:
        """Give registered servers time to connect to this coordinator before they count as dead."""
        now = self._clock.seconds()
        for record in self._raft.state.nodes.values():
            if record.node.id not in self.detector:
                self.detector.expect(record.node.id, record.incarnation, now)

    def _announce(self, message: Coordinators) -> None:
        """Send the lists of coordinators and removed machines to each server that lacks the current ones."""
        for session in self.sessions.values():
            if session.known_coordinators != message and self._notify(session, message):
                session.known_coordinators = message

    def _notify(self, session: Session, message: msgspec.Struct) -> bool:
        """Send a notification to a server. Return False if that is not possible at the moment."""
        try:
            session.connection.notify(message)
        except (Disconnected, RpcBusy) as error:
            self.log.debug("no message to {id}: {why}", id=session.id, why=str(error))
            return False
        return True

    def reports(self) -> dict[str, ServerReport]:
        """Return the latest report of each connected server by id."""
        return {one.id: one.report for one in self.sessions.values() if one.report is not None}

    def observations(self) -> Observations:
        """Return what is known about the storage servers."""
        reports = {
            session.id: session.report
            for session in self.sessions.values()
            if session.role == "storage" and session.report is not None
        }
        return Observations(self.detector.liveness, reports)

    def space(self, copies: int, *, with_dead: bool = False) -> Space | None:
        """Return the space of the cloud; None unless all live storage servers have reported their disks.

        Servers that are being drained do not count. `with_dead`: dead ones count with their last report.
        """
        state, reports = self._raft.state, self.reports()
        disks = []
        for node_id, record in state.nodes.items():
            is_dead = self.detector.liveness(node_id) == "dead"
            if record.node.role != "storage" or record.draining or (is_dead and not with_dead):
                continue
            if node_id in self._disks and node_id in reports:
                self._server_disks[node_id] = self._server_disk(record.node, reports[node_id])
            elif node_id not in self._disks:
                self._server_disks.pop(node_id, None)
            if node_id in self._server_disks:
                disks.append(self._server_disks[node_id])
            elif not is_dead:
                return None
        sizes: dict[int, int] = {}
        for report in reports.values():
            for number in report.replicas.keys() & state.tablets.keys():
                sizes[number] = max(sizes.get(number, 0), report.replicas[number].size_bytes)
        return space_of(disks, sum(sizes.values()), copies) if disks else None

    def _server_disk(self, node: Identity, report: ServerReport) -> ServerDisk:
        disk = self._disks[node.id]
        return ServerDisk(
            server=node.id,
            machine=machine_of(node),
            free_bytes=disk.free_bytes,
            reserve_bytes=disk.reserve_bytes,
            held_bytes=sum(replica.size_bytes for replica in report.replicas.values()),
            file_system=disk.file_system or node.id,
            joined=machine_number(node.id),
        )

    # -- registration ----------------------------------------------------------------------------

    async def _register(self, connection: RpcProtocol, call: Register) -> Registered:
        self._check(connection, call)
        if self._raft.is_leader:  # other coordinators receive the record in the log
            await self._record(call.node, call.incarnation)
            # The server may have registered again or disconnected meanwhile.
            self._check(connection, call)
        if not connection.is_open:
            raise CallFailed("GONE", "the connection was lost")
        self._add_session(Session(call.node, call.incarnation, connection))
        return Registered(self._role.heartbeat_ms)

    def _check(self, connection: RpcProtocol, call: Register) -> None:
        node = call.node
        if not _ID.match(node.id) or not node.host or not 0 <= node.port < 65536:
            raise CallFailed("BAD_IDENTITY", "invalid id (letters, digits and ._-) or address")
        certificate = connection.peer_name
        if certificate is not None and (certificate.role, certificate.id) != (node.role, node.id):
            raise CallFailed("FORBIDDEN", f"{node.id} uses the certificate of {certificate}")
        if node.role == "coordinator" or node.id == self._role.id:
            raise CallFailed("BAD_IDENTITY", f"{node.id} is the id of a coordinator")
        present = self.sessions.get(node.id)
        if present is not None and present.incarnation > call.incarnation:
            raise CallFailed(
                "SUPERSEDED",
                f"a process of {node.id} that started later is registered: is the id used twice?",
            )

    async def _record(self, node: Identity, incarnation: int) -> None:
        """Record a server in the replicated state. Raises CallFailed, RpcBusy."""
        if self._is_recorded(node, incarnation):
            return
        known = self._raft.state.nodes.get(node.id)
        has_ended = node.id not in self.sessions and self.detector.liveness(node.id) == "dead"
        replaces = known.incarnation if known is not None and has_ended else 0
        command = RegisterNode(self._environment.now(), node, incarnation, replaces)
        accepted(await self._raft.propose_locally(command))

    def _is_recorded(self, node: Identity, incarnation: int) -> bool:
        known = self._raft.state.nodes.get(node.id)
        return known is not None and (known.node, known.incarnation) == (node, incarnation)

    def record_all(self) -> None:
        """Record servers that registered with this coordinator before it became the leader.

        Dead ones are left out: they may have been removed.
        """
        for session in self.sessions.values():
            if (
                not self._is_recorded(session.node, session.incarnation)
                and not session.is_recording
                and self.detector.liveness(session.id) != "dead"
            ):
                session.is_recording = True
                Deferred.fromCoroutine(self._record_session(session)).addErrback(
                    lambda failure: self.log.failure("registration failed", failure)
                )

    async def _record_session(self, session: Session) -> None:
        try:
            await self._record(session.node, session.incarnation)
        except NoLeader, OutcomeUnknown:
            pass  # repeated by the next `record_all`
        except CallFailed as error:
            session.connection.drop(f"registration of {session.id} rejected: {error.text}")
        except PennCloudError as error:
            self.log.debug("{id} is not recorded yet: {why}", id=session.id, why=str(error))
        finally:
            session.is_recording = False

    def _add_session(self, session: Session) -> None:
        previous = self.sessions.get(session.id)
        if previous is not None and previous.connection is not session.connection:
            self._by_connection.pop(previous.connection, None)
            previous.connection.drop(f"{session.id} has registered with another connection")
        self.sessions[session.id] = session
        self._by_connection[session.connection] = session
        now = self._clock.seconds()
        has_restarted = self.detector.register(session.id, session.incarnation, now)
        event = "restarted" if has_restarted else "connected"
        self.log.info("{role} {id} {event}", role=session.role, id=session.id, event=event)
        session.live_since = now
        self._on_change()

    def disconnected(self, connection: RpcProtocol) -> None:
        """Handle a lost connection. The pings will show whether its server is dead."""
        session = self._by_connection.pop(connection, None)
        if session is not None and self.sessions.get(session.id) is session:
            del self.sessions[session.id]

    def _leave(self, connection: RpcProtocol, call: Leave) -> Left:
        session = self._by_connection.get(connection)
        if session is not None:
            self.disconnected(connection)
            self.detector.leave(session.id)
            self.log.info("{id} is stopping", id=session.id)
            self._on_change()
        return Left()

    # -- pings -----------------------------------------------------------------------------------

    def _ping_all(self) -> None:
        changed = self.detector.adopt(self._silent_coordinators(), self._clock.seconds())
        changed += self.detector.tick()
        for node_id in changed:
            self._log_liveness(node_id)
        if changed:
            self._on_change()
        self._ping_number += 1
        for session in self.sessions.values():
            revision = session.report.revision if session.report is not None else 0
            advice = self.advice if self._raft.is_leader and session.role == "storage" else None
            self._notify(session, Ping(self._ping_number, revision, advice))
        if self._raft.is_leader:
            self._send_results()

    def _log_liveness(self, node_id: str) -> None:
        state = self.detector.liveness(node_id)
        if state == "live":
            return
        record = self._raft.state.nodes.get(node_id)
        # A frontend connects only when one of its workers has started, which can take a minute.
        if record and record.node.role == "http" and not self.detector.has_connected(node_id):
            self.log.info("{id} has not connected yet, and gets no requests", id=node_id)
        else:
            self.log.warn("{id} does not answer: {state}", id=node_id, state=state)

    def _silent_coordinators(self) -> dict[str, int]:
        """Return the missed pings of the coordinators. They answer Raft messages instead of pings."""
        return {
            node_id: self._role.dead_after_missed
            if node_id != self._role.id and self._raft.silence_s(node_id) > COORDINATOR_TIMEOUT_S
            else 0
            for node_id in self._raft.membership.everyone
        }

    def _send_results(self) -> None:
        results, now = PingResults(self._role.id, self.detector.missed()), self._clock.seconds()
        if results != self._sent_results or now - self._results_at >= RESULTS_INTERVAL_S:
            self._peers.notify_all(results)
            self._sent_results, self._results_at = results, now

    def _adopt_results(self, connection: RpcProtocol, results: PingResults) -> None:
        if results.sender != self._raft.leader_id:
            return
        now = self._clock.seconds()
        changed = self.detector.adopt(results.missed, now)
        for node_id in changed:
            if node_id in self.sessions and self.detector.liveness(node_id) == "live":
                self.sessions[node_id].live_since = now
        if changed:
            self._on_change()

    def _note_disk(self, node_id: str, disk: DiskStatus | None) -> None:
        if disk is None:
            self._disks.pop(node_id, None)
            return
        self._disks[node_id] = disk
        change = abs(disk.free_bytes - self._noted_free_bytes.get(node_id, 0))
        if change > _NOTABLE_SHARE * disk.capacity_bytes:
            self._noted_free_bytes[node_id] = disk.free_bytes
            self._on_change()

    def _pong(self, connection: RpcProtocol, pong: Pong) -> None:
        session = self._by_connection.get(connection)
        if session is None:
            return
        before, now = self.detector.liveness(session.id), self._clock.seconds()
        if not self.detector.answer(session.id, pong.incarnation, now):
            return
        self._note_disk(session.id, pong.disk)
        previous = session.report
        if before == "live" and previous is not None and previous.is_confirmed_by(pong):
            return
        report = (previous or ServerReport(session.incarnation, {})).updated(pong)
        session.report = report
        if before != "live":
            self.log.info("{id} answers pings again", id=session.id)
            session.live_since = now
        if before != "live" or previous is None or previous.differs(report):
            self._on_change()
