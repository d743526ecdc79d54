"""The cluster state that the coordinators agree on, and the format of its snapshots.

A snapshot is a MessagePack map with lists ordered by id, so that equal states have equal snapshots. Fields
that a format adds have defaults: earlier formats are read, later ones are refused.

    format  added
    1       (no `format` field) nodes, tablets, requests
    2       incarnation, learners and leaving members of tablets; draining servers; reserved ids; splits
    3       rejected requests with their reason; outranked incarnations
    4       records
"""

from __future__ import annotations

from typing import ClassVar, Final

import msgspec

from penncloud.platform.errors import PennCloudError
from penncloud.rpc.registration import Identity
from penncloud.store.coordinator.commands import Rejected, TabletRecord

FORMAT: Final = 4


class UnsupportedSnapshot(PennCloudError):
    """The snapshot was written by a later version of PennCloud."""

    retryable: ClassVar[bool] = False


class NodeRecord(msgspec.Struct, frozen=True):
    """A server as it last registered.

    `enabled`: a frontend may be assigned new clients. `draining`: a storage server is to hold no tablets.
    `outranked`: the highest earlier incarnation, if it is higher than the current one because a clock was
    set back; else 0.
    """

    node: Identity
    incarnation: int
    enabled: bool = True
    draining: bool = False
    outranked: int = 0


class SplitRecord(msgspec.Struct, frozen=True):
    """A tablet that was split, and the two tablets that replaced it."""

    id: int
    low: int
    high: int


class ClusterRecord(msgspec.Struct, frozen=True):
    """A named, versioned value that the cluster shares, see `cluster_records`.

    No version is used twice, also after a deletion.
    """

    value: bytes = b""
    version: int = 0


class State(msgspec.Struct):
    """The cluster state that the coordinators replicate with Raft: servers, tablets and shared records.

    `map_version` increases with each change of the tablets. `next_tablet` is the lowest id that was never
    used. `records_version` increases with each change of a record.
    """

    term: int = 0
    map_version: int = 0
    nodes: dict[str, NodeRecord] = {}
    tablets: dict[int, TabletRecord] = {}
    # Results of the latest requests of administrators, oldest first; None if the request was executed.
    requests: dict[str, Rejected | None] = {}
    next_tablet: int = 1
    splits: dict[int, SplitRecord] = {}
    records: dict[str, ClusterRecord] = {}
    records_version: int = 0

    def current_tablets(self, tablet: int) -> list[TabletRecord]:
        """Return the tablet, or the tablets that it was split into; an empty list for an unknown id."""
        if tablet in self.splits:
            split = self.splits[tablet]
            return self.current_tablets(split.low) + self.current_tablets(split.high)
        return [self.tablets[tablet]] if tablet in self.tablets else []


class _Format(msgspec.Struct, frozen=True):
    format: int = 1


class _Snapshot(msgspec.Struct, frozen=True):
    term: int
    map_version: int
    nodes: list[NodeRecord]
    tablets: list[TabletRecord]
    requests: list[str] = []
    format: int = 1
    next_tablet: int = 0
    splits: list[SplitRecord] = []
    refused: dict[str, Rejected] = {}
    records: dict[str, ClusterRecord] = {}
    records_version: int = 0


_FORMAT_DECODER: Final = msgspec.msgpack.Decoder(_Format)
_DECODER: Final = msgspec.msgpack.Decoder(_Snapshot)


def encode_state(state: State) -> bytes:
    snapshot = _Snapshot(
        state.term,
        state.map_version,
        [state.nodes[node_id] for node_id in sorted(state.nodes)],
        [state.tablets[number] for number in sorted(state.tablets)],
        requests=list(state.requests),
        format=FORMAT,
        next_tablet=state.next_tablet,
        splits=[state.splits[number] for number in sorted(state.splits)],
        refused={request: result for request, result in state.requests.items() if result},
        records=dict(sorted(state.records.items())),
        records_version=state.records_version,
    )
    return msgspec.msgpack.encode(snapshot)


def decode_state(snapshot: bytes) -> State:
    """Decode a snapshot; no bytes are the initial state. Raises msgspec.MsgspecError, UnsupportedSnapshot."""
    if not snapshot:
        return State()
    version = _FORMAT_DECODER.decode(snapshot).format
    if version > FORMAT:
        raise UnsupportedSnapshot(
            f"unsupported snapshot format {version} (supported: up to {FORMAT})"
        )
    found = _DECODER.decode(snapshot)
    return State(
        term=found.term,
        map_version=found.map_version,
        nodes={record.node.id: record for record in found.nodes},
        tablets={record.id: record for record in found.tablets},
        requests={request: found.refused.get(request) for request in found.requests},
        next_tablet=found.next_tablet
        or max((record.id for record in found.tablets), default=0) + 1,
        splits={record.id: record for record in found.splits},
        records=found.records,
        records_version=found.records_version,
    )
