"""RPC messages of the coordinators, besides those of `rpc.registration`.

Each call names its answer and the codes of its errors. Besides, every call can fail with NOT_LEADER (nothing
was done) and UNKNOWN (it may have been executed): repeat it, at another coordinator if possible. Names and
tags are part of the protocol: servers of different versions run side by side during an upgrade.

Requests of administrators carry a `request` id, which is the same in all attempts: the request is executed
once, and all attempts have the same result.
"""

from __future__ import annotations

from enum import Enum
from typing import Any, Final, Literal, get_args

import msgspec

from penncloud.rpc.registration import MailStatus, Worker
from penncloud.store.coordinator.commands import Command, Result
from penncloud.store.placement.capacity import Space
from penncloud.store.raft.messages import Message

NodeState = Literal["live", "suspected", "dead", "drained"]
TabletState = Literal["ok", "degraded", "damaged", "unavailable"]
CoordinatorRole = Literal["leader", "follower", "candidate", "learner", "unreachable"]

# -- cluster view --------------------------------------------------------------------------------


class NodeInfo(msgspec.Struct, frozen=True):
    role: str  # "lb", "http", "smtp", "imap", "storage", "coordinator", "agent"
    id: str
    host: str
    port: int
    pid: int
    state: NodeState
    enabled: bool = True  # http: may be assigned new clients
    incarnation: int = 0  # changes at every start
    agent: str = ""  # host:port of the agent that can stop and start the server
    metrics_port: int = 0
    seen_s: float = 0.0  # seconds since its last answer
    draining: bool = False  # storage: its tablets are moved to other servers, or have been
    scheme: str = "http"  # http: protocol for browsers, "http" or "https"
    mail: MailStatus = ""  # http: state of the mail server in it
    workers: tuple[Worker, ...] = ()  # http: its worker processes, if it has several
    proxy_token: str = ""  # see `registration.Identity`; sent to load balancers only
    proxy_port: int = 0  # imap, smtp: for connections that load balancers forward
    data_version: int = 0  # the latest version of the data that it knows; 0 for lb and coordinator
    machine: str = ""  # as configured; see `machines.machine_of`


class TabletInfo(msgspec.Struct, frozen=True):
    """A tablet and its replicas. `lag` is the number of versions that each is behind the primary.

    `state`: `degraded` has fewer live members than configured, `damaged` has a member with an unusable copy,
    `unavailable` has no live primary. `learners` are joining members, `leaving` are members to be removed.
    `unusable` are members whose copy cannot become primary, and `damaged` those whose copy is damaged.
    """

    id: int
    lo: int
    hi: int
    epoch: int
    primary: str
    members: list[str]
    lag: dict[str, int]
    state: TabletState
    learners: list[str] = []
    leaving: list[str] = []
    unusable: list[str] = []
    damaged: list[str] = []


class CoordinatorInfo(msgspec.Struct, frozen=True):
    """A coordinator. A learner receives the log and does not vote yet."""

    id: str
    host: str
    port: int
    pid: int
    role: CoordinatorRole
    term: int


class ClusterView(msgspec.Struct, frozen=True):
    """State of the cluster. `balanced`: no replica is missing, being copied, or about to be moved.

    `copies` is the configured number of members of a tablet. `voters` are the coordinators that vote, also
    unreachable ones. `regrouping`: coordinators are being added or removed to follow the machines. `space` is
    None if the disks are unknown: with PostgreSQL or a bucket, or while a server of an older release runs.
    """

    nodes: list[NodeInfo]
    coordinators: list[CoordinatorInfo]
    tablets: list[TabletInfo]
    balanced: bool = False
    copies: int = 0
    voters: list[str] = []
    regrouping: bool = False
    space: Space | None = None


class ViewCluster(msgspec.Struct, tag="view-cluster", frozen=True):
    """Call: get the state of the cluster; the response is ClusterView."""


class Subscribe(msgspec.Struct, tag="subscribe", frozen=True):
    """Call: subscribe to the list of servers; the response and later notifications are NodesChanged."""


class NodesChanged(msgspec.Struct, tag="nodes-changed", frozen=True):
    """The current list of servers. Without a leader, the sender may be cut off or out of the group."""

    nodes: list[NodeInfo]
    has_leader: bool = True


# -- administration of servers -------------------------------------------------------------------


class EnableNode(msgspec.Struct, tag="enable-node", frozen=True):
    """Call: enable or disable a frontend; the response is Enabled. Errors: NO_SUCH_NODE, WRONG_ROLE."""

    id: str
    enabled: bool
    request: str = ""


class Enabled(msgspec.Struct, tag="enabled", frozen=True):
    pass


class DrainServer(msgspec.Struct, tag="drain-server", frozen=True):
    """Call: start or stop moving all tablets away from a storage server; the response is ServerChanged.

    The tablets are moved after the reply. Errors: NO_SUCH_NODE, WRONG_ROLE, TOO_FEW (storage servers would
    remain). With `is_leaving`, its machine leaves the cloud, and one other server is enough.
    """

    id: str
    draining: bool
    request: str = ""
    is_leaving: bool = False


class RemoveServer(msgspec.Struct, tag="remove-server", frozen=True):
    """Call: remove a stopped storage server that will not return; the response is ServerChanged.

    With `accept_data_loss` it can still have tablets. A tablet that has no other copy becomes empty.
    Errors: NO_SUCH_NODE, WRONG_ROLE, STILL_RUNS, HOLDS_TABLETS, LAST_COPY (no other server can take over a
    tablet).
    """

    id: str
    accept_data_loss: bool = False
    request: str = ""


class ForceTablet(msgspec.Struct, tag="force-tablet", frozen=True):
    """Call: make a storage server the primary and only member of a tablet; the response is ServerChanged.

    Writes that this server does not have are lost. Errors: NO_SUCH_TABLET, NO_SUCH_NODE, NOT_LIVE, NO_COPY,
    STALE (the tablet has changed meanwhile).
    """

    tablet: int
    primary: str
    request: str = ""


class ServerChanged(msgspec.Struct, tag="server-changed", frozen=True):
    pass


# -- the group of coordinators -------------------------------------------------------------------


class AddCoordinator(msgspec.Struct, tag="add-coordinator", frozen=True):
    """Call: add a coordinator to the group; the response is GroupChanged when it is a learner.

    A new coordinator makes this call when it starts. Before that, the call of an administrator fails with
    NOT_STARTED: a member with an empty disk would be considered to have lost its data. Errors: NOT_NOW
    (repeat), TOO_MANY, WRONG_ROLE.
    """

    id: str
    host: str
    port: int
    by_administrator: bool = msgspec.field(default=False, name="by_hand")
    machine: str = ""
    # The latest format of the state that it knows. A leader of the previous release requires it.
    format: int = 3


class RemoveCoordinator(msgspec.Struct, tag="remove-coordinator", frozen=True):
    """Call: remove a coordinator from the group; the response is GroupChanged.

    Errors: NOT_NOW (repeat), NO_SUCH_NODE, LAST.
    """

    id: str


class TransferLeadership(msgspec.Struct, tag="transfer-leadership", frozen=True):
    """Call: transfer leadership to a coordinator, or to any if `to` is empty; the response is GroupChanged.

    The reply is sent when the transfer has started. Errors: NO_SUCH_NODE, LAST.
    """

    to: str = ""


class GetSeats(msgspec.Struct, tag="get-seats", frozen=True):
    """Call of an agent: ask which machines should run a coordinator; the response is Seats."""


class Seats(msgspec.Struct, frozen=True):
    """Response to GetSeats: the machines that should run a coordinator, and the current coordinators' ids.

    Both are empty if the group does not follow the machines.
    """

    is_managed: bool
    machines: list[str] = []
    members: list[str] = []


class GroupChanged(msgspec.Struct, tag="group-changed", frozen=True):
    pass


# -- between coordinators ------------------------------------------------------------------------


class Phase(Enum):
    """How far a coordinator has come in creating or joining the Raft group, see `bootstrap`."""

    UNINITIALIZED = "blank"
    BOOTSTRAPPING = "founded"
    ACTIVE = "begun"


class GetStatus(msgspec.Struct, tag="who-is", frozen=True):
    """Call: get a coordinator's status; the response is CoordinatorStatus."""


class CoordinatorStatus(msgspec.Struct, frozen=True):
    id: str
    phase: Phase
    voters: list[str] = []
    learners: list[str] = []
    role: CoordinatorRole = "follower"
    term: int = 0
    leader: str = ""
    pid: int = 0
    # The latest format of the state that it knows. A leader of the previous release requires it.
    format: int = 3


class Execute(msgspec.Struct, tag="decide", frozen=True):
    """Call to the leader: execute a command; the response is Executed."""

    command: Command


class Executed(msgspec.Struct, frozen=True):
    result: Result


class PingResults(msgspec.Struct, tag="ping-results", frozen=True):
    """Notification, leader to the other coordinators: the missed pings of each server and coordinator.

    It is sent after each change, and every second.
    """

    sender: str
    missed: dict[str, int]


class EncodedRaftMessage(msgspec.Struct, tag="raft", frozen=True):
    """Notification: a Raft message. `kind` is the name of its class in `raft.messages`."""

    kind: str
    body: msgspec.Raw


# The deterministic order of sets makes simulations repeatable.
_RAFT_ENCODER: Final = msgspec.msgpack.Encoder(order="deterministic")
_RAFT_DECODERS: Final[dict[str, msgspec.msgpack.Decoder[Any]]] = {
    kind.__name__: msgspec.msgpack.Decoder(kind) for kind in get_args(Message)
}


def encode_raft_message(message: Message) -> EncodedRaftMessage:
    return EncodedRaftMessage(type(message).__name__, msgspec.Raw(_RAFT_ENCODER.encode(message)))


def decode_raft_message(encoded: EncodedRaftMessage) -> Message:
    """Decode the Raft message in an EncodedRaftMessage. Raises ValueError."""
    decoder = _RAFT_DECODERS.get(encoded.kind)
    if decoder is None:
        raise ValueError(f"unknown Raft message {encoded.kind}")
    try:
        message: Message = decoder.decode(encoded.body)
    except msgspec.MsgspecError as error:
        raise ValueError(f"invalid Raft message {encoded.kind}: {error}") from error
    return message
