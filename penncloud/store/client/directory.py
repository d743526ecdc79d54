"""Client of the coordinators: the directory of the cluster's servers with their state, and administration."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, Protocol, TypeVar

import msgspec
from attrs import define, field
from twisted.internet.defer import Deferred
from twisted.internet.task import LoopingCall, deferLater
from twisted.logger import Logger

from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.rpc.coordinators import RETRYABLE_CODES, CoordinatorConnections
from penncloud.rpc.endpoints import address_text
from penncloud.rpc.errors import CallFailed, RpcError
from penncloud.rpc.protocol import Calls, Hooks, RpcProtocol
from penncloud.rpc.registration import (
    Identity,
    MailStatus,
    OnCoordinators,
    Registration,
    Worker,
)
from penncloud.store.coordinator.admission_messages import InvitationList, Invite, ListInvitations
from penncloud.store.coordinator.cluster_records import (
    ReadRecords,
    RecordsRead,
    RecordWritten,
    WriteRecord,
)
from penncloud.store.coordinator.messages import (
    AddCoordinator,
    ClusterView,
    CoordinatorInfo,
    DrainServer,
    Enabled,
    EnableNode,
    ForceTablet,
    GroupChanged,
    NodeInfo,
    NodesChanged,
    NodeState,
    RemoveCoordinator,
    RemoveServer,
    ServerChanged,
    Subscribe,
    TabletInfo,
    TransferLeadership,
    ViewCluster,
)
from penncloud.store.coordinator.state import ClusterRecord
from penncloud.store.table import Subscription, Unavailable

__all__ = [
    "CallbackList",
    "ClusterView",
    "CoordinatorClient",
    "CoordinatorInfo",
    "NoSuchNode",
    "NodeInfo",
    "NodeState",
    "OnCoordinators",
    "ServerDirectory",
    "ServerRegistration",
    "TabletInfo",
    "Worker",
]

DEADLINE_S: Final = 5.0
# Time after which the next coordinator is called. It doubles when all have failed.
ATTEMPT_S: Final = 0.5
LONGEST_ATTEMPT_S: Final = 2.0
RETRY_S: Final = 0.1
# Interval at which the subscription at a coordinator is renewed.
RENEW_S: Final = 1.0

_T = TypeVar("_T")

Callback = Callable[[Sequence[NodeInfo]], None]


class ServerRegistration(Protocol):
    """Keeps a server in the directory between `start` and `stop`."""

    def start(self) -> None: ...

    async def stop(self) -> None: ...

    def readiness_error(self) -> str:
        """Return why this server is not yet in the directory, or ""."""
        ...


class NoSuchNode(PennCloudError):
    """The cluster has no server with this id."""


class ServerDirectory(Protocol):
    """The servers of the cluster and their state, as the coordinators report them.

    Coroutines raise Unavailable if no coordinator answers.
    """

    def start(self) -> None: ...

    async def stop(self) -> None: ...

    def register(
        self,
        identity: Identity,
        *,
        incarnation: int | None = None,
        on_coordinators: OnCoordinators | None = None,
        mail: Callable[[], MailStatus] = lambda: "",
        workers: Callable[[], Sequence[Worker]] = tuple,
    ) -> ServerRegistration:
        """Return the registration of a server, see `rpc.registration.Registration`."""
        ...

    async def view(self) -> ClusterView: ...

    async def read_records(self, prefix: str) -> dict[str, ClusterRecord]:
        """Return cluster records by name prefix. Servers get only public records. Raises CallFailed.

        See `store.coordinator.cluster_records`.
        """
        ...

    async def set_enabled(self, node_id: str, enabled: bool) -> None:
        """Set whether a frontend receives new clients. The setting is durable.

        Raises NoSuchNode, and CallFailed if the server is not a frontend.
        """
        ...

    async def remove_server(self, node_id: str) -> None:
        """Remove a stopped frontend, mail or IMAP server. Raises CallFailed."""
        ...

    def subscribe(self, callback: Callback) -> Subscription:
        """Call `callback` with all servers as soon as they are known, and after each change of a server."""
        ...


@define
class CallbackList:
    """A list of subscriber callbacks. An exception in one callback does not affect the others."""

    log = Logger()

    _callbacks: list[Callback] = field(factory=list)

    def __bool__(self) -> bool:
        return bool(self._callbacks)

    def add(self, callback: Callback) -> Subscription:
        self._callbacks.append(callback)
        return _Subscription(self._callbacks, callback)

    def call(self, nodes: Sequence[NodeInfo]) -> None:
        for callback in list(self._callbacks):
            with self.log.failuresHandled("a subscriber of the directory failed"):
                callback(nodes)


@define
class _Subscription:
    _callbacks: list[Callback]
    _callback: Callback

    def stop(self) -> None:
        if self._callback in self._callbacks:
            self._callbacks.remove(self._callback)


class CoordinatorClient:
    """Calls the coordinators. Implements `ServerDirectory`, and administers coordinators and storage servers.

    Calls go to one coordinator after the other until one answers. They can be repeated safely. Changes of
    servers are received from one coordinator at a time, the source.

    The administrative methods raise Unavailable, and CallFailed if the coordinators reject the change. The
    possible codes are listed at the calls in `store.coordinator.messages`.
    """

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        cluster: Cluster,
        deadline_s: float = DEADLINE_S,
        *,
        renew_s: float = RENEW_S,
    ) -> None:
        self._environment = environment
        self._clock = environment.reactor
        self._cluster = cluster
        self._deadline_s = deadline_s
        self._renew_s = renew_s
        calls = Calls()
        calls.on_notification(NodesChanged, self._nodes_changed)
        hooks = Hooks(opened=self._connection_changed, closed=self._connection_changed)
        self._coordinators = CoordinatorConnections(environment, cluster, calls, hooks)
        # The id of the last known coordinator at each configured address, or "".
        self._configured = dict.fromkeys(cluster.coordinators, "")
        self._source: RpcProtocol | None = None
        self._nodes: list[NodeInfo] | None = None
        self._callbacks = CallbackList()
        self._is_subscribing = False
        self._source_has_leader = False
        self._has_new_connection = False
        self._renewal = LoopingCall(self._renew_subscription)
        self._renewal.clock = environment.reactor

    def start(self) -> None:
        """Connect to the coordinators. Raises ConfigurationError if TLS is needed and not configured."""
        self._coordinators.start()
        self._renewal.start(self._renew_s, now=False)

    async def stop(self) -> None:
        """Close the connections. Calls in progress raise Unavailable."""
        if self._renewal.running:
            self._renewal.stop()
        await self._coordinators.stop()

    def use_coordinators(self, addresses: Sequence[str]) -> None:
        """Use the coordinators at these addresses (host:port) and the configured ones that remain."""
        if not self._coordinators.clients:
            return  # stopped
        wanted = set(addresses)
        for address, node_id in self._configured.items():
            if address not in wanted and not self._environment.refuses(node_id):
                wanted.add(address)
        for client in list(self._coordinators.clients):
            if client.address not in wanted:
                self._coordinators.remove(client)
        connected = {client.address for client in self._coordinators.clients}
        for address in addresses:
            if address not in connected:
                self._coordinators.add(address)

    def register(
        self,
        identity: Identity,
        *,
        incarnation: int | None = None,
        on_coordinators: OnCoordinators | None = None,
        mail: Callable[[], MailStatus] = lambda: "",
        workers: Callable[[], Sequence[Worker]] = tuple,
    ) -> ServerRegistration:
        return Registration(
            self._environment,
            self._cluster,
            identity,
            incarnation=incarnation,
            on_coordinators=on_coordinators,
            mail=mail,
            workers=workers,
        )

    # -- calls -----------------------------------------------------------------------------------

    async def view(self) -> ClusterView:
        view = await self.call(ViewCluster(), ClusterView)
        self._use_coordinators_of(view.nodes)
        return view

    async def set_enabled(self, node_id: str, enabled: bool) -> None:
        try:
            await self.call(EnableNode(node_id, enabled, self._new_request_id()), Enabled)
        except CallFailed as error:
            if error.code == "NO_SUCH_NODE":
                raise NoSuchNode(error.text) from error
            raise

    async def add_coordinator(self, node_id: str, host: str, port: int) -> None:
        """Add a running coordinator to the group. It votes as soon as it has caught up."""
        await self.call(AddCoordinator(node_id, host, port, by_administrator=True), GroupChanged)

    async def remove_coordinator(self, node_id: str) -> None:
        """Remove a coordinator from the group."""
        await self.call(RemoveCoordinator(node_id), GroupChanged)

    async def transfer_leadership(self, node_id: str = "") -> None:
        """Start to transfer leadership to this coordinator, or to any other if the id is empty."""
        await self.call(TransferLeadership(node_id), GroupChanged)

    async def drain_server(self, node_id: str, draining: bool, *, is_leaving: bool = False) -> None:
        """Start to move all tablets away from a storage server, or allow tablets on it again."""
        call = DrainServer(node_id, draining, self._new_request_id(), is_leaving)
        await self.call(call, ServerChanged)

    async def remove_server(self, node_id: str, accept_data_loss: bool = False) -> None:
        """Remove a stopped server from the cluster."""
        call = RemoveServer(node_id, accept_data_loss, self._new_request_id())
        await self.call(call, ServerChanged)

    async def force_primary(self, tablet: int, node_id: str) -> None:
        """Make a storage server the primary and only member of a tablet.

        Mutations that its replica does not have are lost.
        """
        await self.call(ForceTablet(tablet, node_id, self._new_request_id()), ServerChanged)

    async def read_records(self, prefix: str) -> dict[str, ClusterRecord]:
        """Return the cluster records whose name starts with `prefix`. See `ClusterRecords`."""
        return (await self.call(ReadRecords(prefix), RecordsRead)).records

    async def write_record(self, name: str, value: bytes, expected_version: int) -> None:
        """Set or delete a cluster record, if it has the expected version. See `ClusterRecords`."""
        call = WriteRecord(name, value, expected_version, self._new_request_id())
        await self.call(call, RecordWritten)

    def _new_request_id(self) -> str:
        """Return an id by which coordinators recognize repeated attempts of a change."""
        return self._environment.entropy(12).hex()

    async def call(self, message: msgspec.Struct, answer: type[_T]) -> _T:
        """Retry a call until a coordinator responds to it or rejects it."""
        attempt_s, longest_s = ATTEMPT_S, LONGEST_ATTEMPT_S
        if isinstance(message, Invite) and message.password:
            # Each repetition would count as a guess. So find a coordinator that answers, and wait for it.
            await self.call(ListInvitations(), InvitationList)
            attempt_s = longest_s = self._deadline_s
        deadline = self._clock.seconds() + self._deadline_s
        reason = "all connections are closed"
        while self._coordinators.clients and self._clock.seconds() < deadline:
            try:
                return await self._coordinators.call(message, answer, attempt_s, deadline)
            except CallFailed as error:
                if error.code not in RETRYABLE_CODES:
                    raise
                reason = error.text
            except RpcError as error:
                reason = str(error)
            attempt_s = min(2 * attempt_s, longest_s)
            await deferLater(self._clock, RETRY_S)
        raise Unavailable(f"no coordinator has answered: {reason}")

    # -- changes of servers ----------------------------------------------------------------------

    def subscribe(self, callback: Callback) -> Subscription:
        subscription = self._callbacks.add(callback)
        if self._nodes is not None:
            callback(self._nodes)
        self._renew_subscription()
        return subscription

    def _connection_changed(self, connection: RpcProtocol, *_: object) -> None:
        if self._source is None or not self._source.is_open or not self._source_has_leader:
            self._has_new_connection = True
            self._renew_subscription()

    def _renew_subscription(self) -> None:
        if self._callbacks and not self._is_subscribing:
            self._is_subscribing, self._has_new_connection = True, False
            Deferred.fromCoroutine(self._subscribe()).addBoth(self._subscribed)

    def _subscribed(self, result: object) -> object:
        self._is_subscribing = False
        if self._has_new_connection and not self._source_has_leader:
            self._renew_subscription()
        return result

    async def _subscribe(self) -> None:
        """Renew the subscription, switching coordinators if the current one is silent or leaderless."""
        connections = self._coordinators.connections
        if self._source in connections:
            connections.remove(self._source)
            connections.insert(0, self._source)
        has_answer = False
        for connection in connections:
            try:
                changed = await connection.call(Subscribe(), NodesChanged, ATTEMPT_S)
            except RpcError as error:
                self.log.info("{peer}: {why}", peer=connection.peer, why=str(error))
                continue
            self._source_has_leader = changed.has_leader
            if connection is not self._source and (changed.has_leader or not has_answer):
                self._source = connection
                self._update(changed.nodes)
            if changed.has_leader:
                return
            has_answer = True

    def _nodes_changed(self, connection: RpcProtocol, changed: NodesChanged) -> None:
        if connection is self._source:
            self._update(changed.nodes)

    def _update(self, nodes: list[NodeInfo]) -> None:
        self._use_coordinators_of(nodes)
        self._nodes = nodes
        self._callbacks.call(nodes)

    def _use_coordinators_of(self, nodes: Sequence[NodeInfo]) -> None:
        ids = {address_text(n.host, n.port): n.id for n in nodes if n.role == "coordinator"}
        self._configured |= {address: ids[address] for address in ids.keys() & self._configured}
        if ids:  # a coordinator without a group does not know any
            self.use_coordinators(list(ids))
