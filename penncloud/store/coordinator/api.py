"""A coordinator's handlers for the RPC calls of clients, administrators and storage servers.

Every coordinator answers them: it confirms that its state is up to date before it reads, and forwards
commands to the leader. It also forwards calls that depend on the reports of servers, which only the leader
receives. Errors of `RaftDriver` are sent to the caller as they are.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.rpc.errors import CallFailed, RpcError
from penncloud.rpc.protocol import Calls, RpcProtocol
from penncloud.rpc.registration import (
    Assign,
    FetchAssignment,
    Propose,
    Proposed,
    ProposeSplit,
    Reserved,
    ReserveTablets,
)
from penncloud.store.coordinator.assignments import Assignments
from penncloud.store.coordinator.commands import (
    Applied,
    ChangeMembers,
    DrainNode,
    ForcePrimary,
    ForgetNode,
    Rejected,
    ReserveIds,
    SetEnabled,
    SplitTablet,
    TabletRecord,
)
from penncloud.store.coordinator.failover import choose_primary
from penncloud.store.coordinator.messages import (
    ClusterView,
    DrainServer,
    Enabled,
    EnableNode,
    ForceTablet,
    NodesChanged,
    RemoveServer,
    ServerChanged,
    Subscribe,
    ViewCluster,
)
from penncloud.store.coordinator.raft_driver import RaftDriver, accepted
from penncloud.store.coordinator.servers import Servers
from penncloud.store.coordinator.view import ViewBuilder

ADMINISTRATORS: Final = ("admin",)
# Coordinators forward the calls of administrators.
FORWARDED: Final = ("admin", "coordinator")
# The admin console in a frontend can disable frontends, too.
ENABLERS: Final = ("admin", "http")
STORAGE: Final = ("storage",)


class CoordinatorApi:
    """Handlers of the RPC calls.

    `copies` is the configured number of members of a tablet. `view` returns the current view.
    """

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        copies: int,
        raft: RaftDriver,
        servers: Servers,
        assignments: Assignments,
        *,
        view: Callable[[], ViewBuilder],
    ) -> None:
        self._environment = environment
        self._clock = environment.reactor
        self._copies = copies
        self._raft = raft
        self._servers = servers
        self._assignments = assignments
        self._view = view
        # A dict instead of a set, because its order is deterministic.
        self._subscribers: dict[RpcProtocol, None] = {}
        self._notify_call: Any = None

    def serve(self, calls: Calls) -> None:
        calls.on_call(ViewCluster, self._view_cluster)
        calls.on_call(Subscribe, self._subscribe)
        calls.on_call(EnableNode, self._enable, ENABLERS)
        calls.on_call(DrainServer, self._drain, ADMINISTRATORS)
        calls.on_call(RemoveServer, self._remove, FORWARDED)
        calls.on_call(ForceTablet, self._force, FORWARDED)
        calls.on_call(FetchAssignment, self._fetch_assignment, STORAGE)
        calls.on_call(Propose, self._change_members, STORAGE)
        calls.on_call(ProposeSplit, self._split, STORAGE)
        calls.on_call(ReserveTablets, self._reserve, STORAGE)

    # -- view and subscriptions ------------------------------------------------------------------

    async def _view_cluster(self, connection: RpcProtocol, call: ViewCluster) -> ClusterView:
        return await self.view()

    async def view(self) -> ClusterView:
        """Return the leader's view of the cluster."""
        if not self._raft.is_leader:
            return await self._raft.call_leader(ViewCluster(), ClusterView)
        await self._raft.read_barrier()
        return self._view().cluster(self._clock.seconds())

    def _subscribe(self, connection: RpcProtocol, call: Subscribe) -> NodesChanged:
        self._subscribers[connection] = None
        return self._nodes_for(connection)

    def _nodes_for(self, connection: RpcProtocol) -> NodesChanged:
        # On an unencrypted connection, which has no certificate, the subscriber may be a balancer.
        is_balancer = connection.peer_name is None or connection.peer_name.role == "lb"
        nodes = self._view().nodes(self._clock.seconds(), proxy_tokens=is_balancer)
        return NodesChanged(nodes, self._raft.is_leader or self._raft.hears_leader)

    def notify_soon(self) -> None:
        """Send the servers to all subscribers, once for all changes of this reactor turn."""
        if self._notify_call is None and self._subscribers:
            self._notify_call = self._clock.callLater(0, self._notify)

    def _notify(self) -> None:
        self._notify_call = None
        for connection in list(self._subscribers):
            try:
                connection.notify(self._nodes_for(connection))
            except RpcError as error:
                # The client connects and subscribes again, and receives the current servers.
                self.disconnected(connection)
                connection.drop(f"cannot send a change: {error}")

    def disconnected(self, connection: RpcProtocol) -> None:
        self._subscribers.pop(connection, None)

    def stop(self) -> None:
        self._subscribers.clear()
        if self._notify_call is not None:
            self._notify_call.cancel()
            self._notify_call = None

    # -- administration --------------------------------------------------------------------------

    async def _enable(self, connection: RpcProtocol, call: EnableNode) -> Enabled:
        now = self._environment.now()
        accepted(await self._raft.propose(SetEnabled(now, call.id, call.enabled, call.request)))
        return Enabled()

    async def _drain(self, connection: RpcProtocol, call: DrainServer) -> ServerChanged:
        now = self._environment.now()
        keep = 1 if call.is_leaving else self._copies
        command = DrainNode(now, call.id, call.draining, keep, call.request)
        accepted(await self._raft.propose(command))
        return ServerChanged()

    async def _remove(self, connection: RpcProtocol, call: RemoveServer) -> ServerChanged:
        if not self._raft.is_leader:
            return await self._raft.call_leader(call, ServerChanged)
        await self._raft.read_barrier()
        state = self._raft.state
        is_repeated = call.request in state.requests
        if not is_repeated and self._servers.detector.liveness(call.id) != "dead":
            raise CallFailed("STILL_RUNS", f"{call.id} is running or has just stopped: stop it")
        replacements = {}
        if call.accept_data_loss:
            last = [tablet for tablet in state.tablets.values() if tablet.members == [call.id]]
            replacements = {tablet.id: self._replacement(tablet, call.id) for tablet in last}
        now = self._environment.now()
        command = ForgetNode(now, call.id, call.accept_data_loss, replacements, call.request)
        accepted(await self._raft.propose(command))
        return ServerChanged()

    def _replacement(self, tablet: TabletRecord, removed: str) -> str:
        """Return the server that replaces the only member of a tablet, or an empty string.

        This is the live server with the newest stale replica, or else the server with the fewest tablets.
        """
        observed = self._servers.observations()
        live = [
            one
            for one in sorted(observed.reports)
            if one != removed and observed.liveness(one) == "live"
        ]
        if latest := choose_primary(live, observed.last_entries(tablet.id)):
            return latest
        tablets = self._raft.state.tablets.values()
        return min(live, key=lambda one: sum(one in t.members for t in tablets), default="")

    async def _force(self, connection: RpcProtocol, call: ForceTablet) -> ServerChanged:
        if not self._raft.is_leader:
            return await self._raft.call_leader(call, ServerChanged)
        await self._raft.read_barrier()
        epoch = incarnation = 0
        if call.request not in self._raft.state.requests:
            tablet = self._raft.state.tablets.get(call.tablet)
            if tablet is None:
                raise CallFailed("NO_SUCH_TABLET", f"there is no tablet {call.tablet}")
            observed = self._servers.observations()
            report = observed.reports.get(call.primary)
            if report is None or observed.liveness(call.primary) == "dead":
                raise CallFailed("NOT_LIVE", f"{call.primary} is not a live storage server")
            if not report.can_use(call.tablet):
                text = f"{call.primary} has no usable copy of tablet {call.tablet}"
                raise CallFailed("NO_COPY", text)
            epoch, incarnation = tablet.epoch, report.incarnation
        now = self._environment.now()
        command = ForcePrimary(
            at=now,
            tablet=call.tablet,
            expected_epoch=epoch,
            primary=call.primary,
            incarnation=incarnation,
            request=call.request,
        )
        accepted(await self._raft.propose(command))
        return ServerChanged()

    # -- storage servers -------------------------------------------------------------------------

    async def _fetch_assignment(self, connection: RpcProtocol, call: FetchAssignment) -> Assign:
        _check_sender(connection, call.sender)
        await self._raft.read_barrier()
        return self._assignments.assignment(call.sender)

    async def _change_members(self, connection: RpcProtocol, call: Propose) -> Proposed:
        _check_sender(connection, call.sender)
        return await self._propose(
            ChangeMembers(
                at=self._environment.now(),
                proposer=call.sender,
                proposer_incarnation=call.sender_incarnation,
                tablet=call.tablet,
                expected_epoch=call.expected_epoch,
                primary=call.primary,
                incarnation=call.incarnation,
                members=call.members,
            )
        )

    async def _split(self, connection: RpcProtocol, call: ProposeSplit) -> Proposed:
        _check_sender(connection, call.sender)
        return await self._propose(
            SplitTablet(
                at=self._environment.now(),
                proposer=call.sender,
                proposer_incarnation=call.sender_incarnation,
                tablet=call.tablet,
                expected_epoch=call.expected_epoch,
                split_at=call.at,
                low=call.low,
                high=call.high,
            )
        )

    async def _propose(self, command: ChangeMembers | SplitTablet) -> Proposed:
        result = await self._raft.propose(command)
        if isinstance(result, Rejected):
            return Proposed(False, result.epoch, result.text)
        assert isinstance(result, Applied)
        return Proposed(True, result.epoch)

    async def _reserve(self, connection: RpcProtocol, call: ReserveTablets) -> Reserved:
        command = ReserveIds(self._environment.now(), call.count)
        result = accepted(await self._raft.propose(command))
        assert isinstance(result, Reserved)
        return result


def _check_sender(connection: RpcProtocol, sender: str) -> None:
    certificate = connection.peer_name
    if certificate is not None and certificate.id != sender:
        raise CallFailed("FORBIDDEN", f"{sender} uses the certificate of {certificate}")
