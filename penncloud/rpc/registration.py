"""Registration of servers with the coordinators, and the messages between them.

Each server keeps a connection to each coordinator and calls `Register` when it opens. Then the
coordinator sends a `Ping` every heartbeat, which the server answers with a `Pong`. A server that stops
calls `Leave`, so that the coordinators do not wait for missed heartbeats.

Storage servers also receive their tablets, with `Assign`, and can call the other messages at any
coordinator.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from inspect import isawaitable
from typing import Final, Literal
from weakref import WeakKeyDictionary

import msgspec
from twisted.internet.defer import Deferred, DeferredList
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.config import Cluster, Role
from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr
from penncloud.platform.tls.removed_machines import Removals, is_removed
from penncloud.rpc.client import RpcClient
from penncloud.rpc.coordinators import CoordinatorConnections
from penncloud.rpc.errors import CallFailed, Disconnected, RpcBusy, RpcError
from penncloud.rpc.protocol import Calls, Hooks, RpcProtocol

RoleName = Literal["lb", "http", "smtp", "imap", "storage", "coordinator", "agent"]
# The servers that read and write the data of services.
DATA_ROLES: Final = ("http", "smtp", "imap")
# The number of the latest migration, for storage servers and agents, which do not load the services.
DATA_VERSION: Final = 13
# `DATA_VERSION` of the previous release. No older server can run beside this release, or after a rollback.
COMPATIBILITY_FLOOR: Final = 12
# State of the mail server in a frontend; empty if it has none.
MailStatus = Literal["", "stands by for mail", "serves mail"]

REGISTER_TIMEOUT_S: Final = 5.0
LEAVE_TIMEOUT_S: Final = 1.0
# Header of requests that a balancer forwards. Its value is the frontend's `Identity.proxy_token`.
PROXY_TOKEN_HEADER: Final = b"x-penncloud-proxy-token"
# Header with the name or address of a balancer on another host, which the frontend accepts as a host name.
BALANCER_HOST_HEADER: Final = b"x-penncloud-balancer-host"
# Address at which balancers get the public certificate, with that token as the bearer token.
CERTIFICATE_PATH: Final = "/balancer/certificate"
# User-Agent of the requests with which `up` waits for the cloud. Balancers count them as health checks.
PROBE_AGENT: Final = b"penncloud-probe"
# A frontend answers "ok" to this if it can read from the store.
SERVING_TARGET: Final = b"/healthz?store"
_RANDOM_BITS: Final = 10


class Identity(msgspec.Struct, frozen=True):
    """Id and addresses of a server. `agent` is the address (host:port) of its agent, or empty.

    `proxy_token` is a secret that a frontend or mail server creates at each start and shares with the
    balancers. It proves that a request or connection was forwarded by a balancer, so that the server can
    trust the client address in it. Mail servers accept forwarded connections on `proxy_port`. The
    registration replaces the token when a machine is removed, see `Environment.proxy_tokens`.

    `data_version` is the latest version of the services' data that the server knows. `machine` is the key
    of that name in [cluster], and is filled in by the registration.
    """

    role: RoleName
    id: str
    host: str
    port: int
    pid: int
    agent: str = ""
    metrics_port: int = 0
    scheme: Literal["http", "https"] = "http"  # of a frontend
    proxy_token: str = ""
    proxy_port: int = 0
    data_version: int = 0
    machine: str = ""


def identity(
    name: RoleName,
    role: Role,
    port: int,
    pid: int,
    *,
    proxy_token: str = "",
    proxy_port: int = 0,
    data_version: int = 0,
) -> Identity:
    """Return the identity of a process. `role` is its configuration, and `port` the one it listens on."""
    return Identity(
        role=name,
        id=role.id,
        host=role.public_host,
        port=port,
        pid=pid,
        agent=role.agent,
        metrics_port=role.metrics_port,
        scheme="https" if getattr(role, "tls_cert", "") else "http",
        proxy_token=proxy_token,
        proxy_port=proxy_port,
        data_version=data_version,
    )


# -- all servers -------------------------------------------------------------------------------------


class Register(msgspec.Struct, tag="register", frozen=True):
    """Call, server to coordinator: register this process. `incarnation` increases at every start."""

    node: Identity
    incarnation: int


class Registered(msgspec.Struct, tag="registered", frozen=True):
    """The coordinator's response to a server's registration, with the heartbeat interval."""

    heartbeat_ms: int


class Coordinators(msgspec.Struct, tag="coordinators", frozen=True, omit_defaults=True):
    """Notification, coordinator to server: the members of the coordinator group, as id -> host:port.

    It is sent after the registration and after each change, so that servers find coordinators that are
    not in their configuration. `sender` is the id of the coordinator itself. `removed` are the machines
    whose certificates the server has to refuse.
    """

    sender: str
    members: dict[str, str]
    removed: Removals = {}


class Leave(msgspec.Struct, tag="leave", frozen=True):
    """Call, server to coordinator: this process is stopping."""


class Left(msgspec.Struct, tag="left", frozen=True):
    """The coordinator's acknowledgement of a server's notice that it is stopping (`Leave`)."""


class PlacementAdvice(msgspec.Struct, frozen=True):
    """What storage servers should do so that the coordinators can fill the disks evenly."""

    # Split tablets that are larger, with their large values. 0: no such limit.
    tablet_bytes: int = 0
    # Replicas can move away from a full disk, so writes to it should wait instead of failing.
    can_make_room: bool = False


class Ping(msgspec.Struct, tag="ping", frozen=True):
    """Notification, coordinator to server: a heartbeat, to which the server responds with a Pong."""

    number: int
    # `ReplicaChanges.revision` of the last Pong that the coordinator received from this process; or 0.
    revision: int = 0
    placement: PlacementAdvice | None = None  # only from the leader to storage servers


class DiskStatus(msgspec.Struct, frozen=True):
    """The disk that limits a storage server's file contents. Large writes leave `reserve_bytes` free.

    `file_system` is the same for the servers of a machine that share the space.
    """

    file_system: str
    capacity_bytes: int
    free_bytes: int
    reserve_bytes: int


class ReplicaStatus(msgspec.Struct, frozen=True):
    """Status of a storage server's replica of a tablet."""

    tablet: int
    entry_epoch: int  # of the last log entry
    version: int  # of the last log entry
    damaged: bool = False  # its files are damaged or missing
    eligible: bool = True  # can become primary: initialized, undamaged, with free disk space
    # The epoch in which this process was made primary but cannot serve, so that a new epoch is needed; or 0.
    declined: int = 0
    size_bytes: int = 0  # on disk
    lag: dict[str, int] = {}  # primary only: versions that each other replica has not acknowledged


class ReplicaChanges(msgspec.Struct, frozen=True):
    """The changes to a storage server's replicas since the last report that the coordinator received.

    The Ping names the revision of that report.
    """

    revision: int = 0
    changed: Sequence[ReplicaStatus] = ()
    removed: Sequence[int] = ()  # tablets


class Worker(msgspec.Struct, frozen=True):
    """A worker process of a frontend. `pid` is 0 before its first start.

    A waiting worker has died and is restarted after a backoff. A retiring worker completes its requests,
    while its successor with the same number accepts new requests.
    """

    number: int
    pid: int
    state: Literal["starting", "serving", "retiring", "waiting"]


class Pong(msgspec.Struct, tag="pong", frozen=True):
    """Notification, server to coordinator: the response to the Ping with the same number.

    `replicas` and `disk` are sent by storage servers, `mail` and `workers` by frontends.
    """

    number: int
    pid: int
    incarnation: int
    replicas: ReplicaChanges = ReplicaChanges()
    mail: MailStatus = ""
    workers: tuple[Worker, ...] = ()
    disk: DiskStatus | None = None


# -- storage servers ---------------------------------------------------------------------------------


class TabletAssignment(msgspec.Struct, frozen=True):
    """A tablet with the rows lo <= row_hash < hi, and the ids of its servers.

    A tablet that is being created has epoch 0 and no primary.
    """

    id: int
    lo: int
    hi: int
    epoch: int
    primary: str
    members: list[str]
    # The receiver has confirmed earlier that it holds the tablet. If it has no replica now, the data was
    # lost, and it must not create an empty one.
    confirmed: bool = msgspec.field(default=False, name="taken")
    # Incarnation of the process that was made primary. A later one of that server must not act as primary.
    incarnation: int = 0
    learners: list[str] = []  # copy the tablet and become members when they have caught up
    leaving: list[str] = []  # members whose removal the primary has to propose


class Assign(msgspec.Struct, tag="assign", frozen=True):
    """RPC request with which a coordinator tells a storage server all the tablets that it should hold.

    These are the tablets of which the server is a member or learner.
    Messages may arrive repeatedly and out of order. Ignore one with a lower (`map_version`, `term`) than
    the last, and a tablet with a lower epoch than the known one. Keep replicas of tablets that are not in
    `tablets`, except those in `dropped`.
    """

    map_version: int  # increases with every change of the tablet map
    tablets: list[TabletAssignment]
    peers: dict[str, str] = {}  # id -> host:port of the other servers in `tablets`
    suspects: list[str] = []  # peers that the coordinators consider dead
    dropped: list[int] = []  # tablets whose replica can be deleted
    # Peers whose incarnation decreased, because they lost their disk and their clock was set back: their
    # present incarnation and the highest earlier one.
    outranked: dict[str, tuple[int, int]] = {}
    term: int = 0  # of the coordinators' leader


class AssignChanges(msgspec.Struct, tag="assign-changes", frozen=True):
    """RPC request that tells a storage server only what has changed in its assigned tablets.

    It is sent in place of an Assign, with the differences from the previous Assign on this connection.
    """

    since: int  # `map_version` of the previous one
    assign: Assign  # with only the new and the changed tablets
    removed: list[int]

    @classmethod
    def between(cls, previous: Assign, new: Assign) -> AssignChanges:
        known = {tablet.id: tablet for tablet in previous.tablets}
        changed = [tablet for tablet in new.tablets if known.pop(tablet.id, None) != tablet]
        return cls(previous.map_version, msgspec.structs.replace(new, tablets=changed), list(known))

    def applied_to(self, previous: Assign) -> Assign:
        tablets = {tablet.id: tablet for tablet in (*previous.tablets, *self.assign.tablets)}
        for number in self.removed:
            tablets.pop(number, None)
        return msgspec.structs.replace(self.assign, tablets=list(tablets.values()))


class Assigned(msgspec.Struct, tag="assigned", frozen=True):
    """A storage server's confirmation that it has saved its tablet assignment and created new tablets.

    It is the response to Assign. The assignment is durable.
    """


class FetchAssignment(msgspec.Struct, tag="fetch-assignment", frozen=True):
    """RPC request with which a storage server asks a coordinator which tablets it should hold.

    The response is the current Assign. Its `dropped` is empty.
    """

    sender: str


class Propose(msgspec.Struct, tag="propose", frozen=True):
    """RPC request in which a tablet's primary asks a coordinator to change its primary or replica set.

    The response is Proposed.
    The change is applied only if the tablet's epoch is `expected_epoch` and `sender` is its primary, with the
    incarnation `sender_incarnation`. It can remove members and add one. After the errors NOT_LEADER and
    UNKNOWN send it again.
    """

    sender: str
    sender_incarnation: int
    tablet: int
    expected_epoch: int = msgspec.field(name="expect")
    primary: str
    incarnation: int  # of the new primary's process; 0: the registered one
    members: list[str]


class Proposed(msgspec.Struct, tag="proposed", frozen=True):
    """The coordinator's decision on a request to split a tablet or change its replica set.

    It is the response to Propose and ProposeSplit. Applied changes are also sent with Assign.
    """

    applied: bool
    epoch: int  # of the tablet now; 0: there is no such tablet
    text: str = ""  # why it was not applied


class ReserveTablets(msgspec.Struct, tag="reserve-tablets", frozen=True):
    """Call, storage server to coordinator: reserve `count` tablet ids for a split."""

    count: int


class Reserved(msgspec.Struct, tag="reserved", frozen=True):
    """The coordinator's response to a request for new tablet ids: they start at `first`."""

    first: int


class ProposeSplit(msgspec.Struct, tag="propose-split", frozen=True):
    """RPC request in which a tablet's primary asks a coordinator to split the tablet in two.

    The response is Proposed.
    Tablet `low` gets the rows with a hash below `at`, and `high` the others. Both ids are reserved ones.
    The new tablets have the old one's primary and members, and the next epoch. The conditions are those
    of Propose. Repeating an applied split succeeds.
    """

    sender: str
    sender_incarnation: int
    tablet: int
    expected_epoch: int = msgspec.field(name="expect")
    at: int
    low: int
    high: int


# -- the server's side -------------------------------------------------------------------------------

OnAssign = Callable[[Assign], Awaitable[None] | None]
OnCoordinators = Callable[[Sequence[str]], None]


class Registration:
    """Keeps a process registered with all coordinators between `start` and `stop`.

    These are the configured coordinators and the members of their group, whose addresses are passed to
    `on_coordinators` when they change. `on_assign` handles assignments of a storage server and returns
    when they are durable; if it raises an error, the coordinator sends the assignment again. `replicas`
    (with the revision in the Ping), `mail`, `workers` and `disk` return the content of each Pong.
    `on_advice` gets the advice in a Ping. `incarnation` is created from the clock by default.
    """

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        cluster: Cluster,
        info: Identity,
        on_assign: OnAssign | None = None,
        replicas: Callable[[int], ReplicaChanges] = lambda _: ReplicaChanges(),
        *,
        incarnation: int | None = None,
        on_coordinators: OnCoordinators | None = None,
        mail: Callable[[], MailStatus] = lambda: "",
        workers: Callable[[], Sequence[Worker]] = tuple,
        disk: Callable[[], DiskStatus | None] = lambda: None,
        on_advice: Callable[[PlacementAdvice], None] = lambda _: None,
    ) -> None:
        self.info = msgspec.structs.replace(info, machine=cluster.machine)
        self.incarnation = new_incarnation(environment) if incarnation is None else incarnation
        self._environment = environment
        self._proxy_secret = info.proxy_token
        self._configured = set(cluster.coordinators)
        self._on_assign = on_assign
        self._replicas = replicas
        self._mail = mail
        self._workers = workers
        self._disk = disk
        self._on_advice = on_advice
        self._on_coordinators = on_coordinators
        calls = Calls()
        calls.on_notification(Ping, self._ping)
        calls.on_notification(Coordinators, self._group_changed)
        if on_assign is not None:
            calls.on_call(Assign, self._assign)
            calls.on_call(AssignChanges, self._assign_changes)
        self._assigned: WeakKeyDictionary[RpcProtocol, Assign] = WeakKeyDictionary()
        self.coordinators = CoordinatorConnections(
            environment, cluster, calls, Hooks(opened=self._connected)
        )
        # The last `Coordinators` message from each coordinator.
        self._groups: dict[RpcClient, Coordinators] = {}
        # The address of each coordinator that has been a member, by its id.
        self._addresses: dict[str, str] = {}

    def start(self) -> None:
        """Connect and register. Raises ConfigurationError if TLS is needed and not configured."""
        self._update_proxy_token()
        self.coordinators.start()

    async def stop(self) -> None:
        """Tell the coordinators that this process stops, and close the connections."""
        leaving = [
            connection.call(Leave(), Left, LEAVE_TIMEOUT_S)
            for connection in self.coordinators.connections
        ]
        await DeferredList(leaving, consumeErrors=True)
        await self.coordinators.stop()

    def readiness_error(self) -> str:
        """Return why the cluster does not know this process, or ""."""
        return "" if self.coordinators.connections else tr("no coordinator is connected")

    # -- registration ----------------------------------------------------------------------------

    def _update_proxy_token(self) -> None:
        """Register again if the token has changed, so that the load balancers get the new one."""
        tokens = self._environment.proxy_tokens(self._proxy_secret)
        if tokens and tokens[0] != self.info.proxy_token:
            self.info = msgspec.structs.replace(self.info, proxy_token=tokens[0])
            for connection in self.coordinators.connections:
                self._connected(connection)

    def _connected(self, connection: RpcProtocol) -> None:
        Deferred.fromCoroutine(self._register(connection)).addErrback(self._failed, connection)

    async def _register(self, connection: RpcProtocol) -> None:
        message = Register(self.info, self.incarnation)
        await connection.call(message, Registered, REGISTER_TIMEOUT_S)
        self.log.info(
            "{id} is registered with the coordinator at {peer}",
            id=self.info.id,
            peer=connection.peer,
        )

    def _failed(self, failure: Failure, connection: RpcProtocol) -> None:
        """Close the connection, so that the registration is retried after a backoff."""
        if failure.check(Disconnected):
            return
        if not failure.check(RpcError):
            self.log.failure("registration of {id} failed", failure, id=self.info.id)
        connection.drop(f"registration failed: {failure.getErrorMessage()}")

    def _ping(self, connection: RpcProtocol, ping: Ping) -> None:
        if ping.placement is not None:
            self._on_advice(ping.placement)
        pong = Pong(
            number=ping.number,
            pid=self.info.pid,
            incarnation=self.incarnation,
            replicas=self._replicas(ping.revision),
            mail=self._mail(),
            workers=tuple(self._workers()),
            disk=self._disk(),
        )
        try:
            connection.notify(pong)
        except (Disconnected, RpcBusy) as error:
            self.log.debug("cannot answer {peer}: {error}", peer=connection.peer, error=str(error))

    async def _assign(self, connection: RpcProtocol, assign: Assign) -> Assigned:
        self._assigned[connection] = assign
        if self._on_assign is not None:
            done = self._on_assign(assign)
            if isawaitable(done):
                await done
        return Assigned()

    async def _assign_changes(self, connection: RpcProtocol, changes: AssignChanges) -> Assigned:
        previous = self._assigned.get(connection)
        if previous is None or previous.map_version != changes.since:
            raise CallFailed("GAP", "the previous assignment is unknown")
        return await self._assign(connection, changes.applied_to(previous))

    # -- the coordinator group -------------------------------------------------------------------

    def _group_changed(self, connection: RpcProtocol, group: Coordinators) -> None:
        """Connect to new coordinators and disconnect from removed coordinators."""
        clients = self.coordinators.clients
        client = next((each for each in clients if each.connection is connection), None)
        if client is None or self._groups.get(client) == group:
            return
        self._groups[client] = group
        self._environment.refuse_machines(group.removed)
        self._update_proxy_token()
        before = {each.address for each in clients}
        self._addresses |= group.members
        # The last message of a coordinator that has died with its machine still lists it.
        gone = {x for x in self._addresses if x != group.sender and is_removed(group.removed, x)}
        members = {
            node_id: address
            for known in self._groups.values()
            for node_id, address in known.members.items()
            if node_id not in gone
        }
        self._configured -= {self._addresses[each] for each in gone} - {*members.values()}
        for each in list(clients):
            is_member = each.address in members.values()
            if each.address not in self._configured and (not is_member or self._is_duplicate(each)):
                self._groups.pop(each, None)
                self.coordinators.remove(each)
        connected_ids = {known.sender for known in self._groups.values()}
        connected = {each.address for each in clients}
        for node_id, address in members.items():
            if node_id not in connected_ids and address not in connected:
                self.log.info("connecting to coordinator {id} at {at}", id=node_id, at=address)
                self.coordinators.add(address)
        addresses = [each.address for each in clients]
        if set(addresses) != before and self._on_coordinators is not None:
            self._on_coordinators(addresses)

    def _is_duplicate(self, client: RpcClient) -> bool:
        """Return whether another connection leads to the same coordinator.

        Its address in the configuration may differ from the one that the group knows.
        """
        group = self._groups.get(client)
        return group is not None and any(
            other is not client and known.sender == group.sender
            for other, known in self._groups.items()
        )


def new_incarnation(environment: Environment) -> int:
    """Return an id for this run of a server, which grows with every start unless the clock was set back.

    It consists of the Unix time in milliseconds and some random bits. It is below 2**53, so that JavaScript
    can represent it.
    """
    milliseconds = int(environment.now() * 1000)
    return milliseconds << _RANDOM_BITS | environment.random.getrandbits(_RANDOM_BITS)
