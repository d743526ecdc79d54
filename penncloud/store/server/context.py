"""Objects that all replicas of a storage server share."""

from __future__ import annotations

from typing import Any

from attrs import define, field

from penncloud.platform.disks.disk import Disk
from penncloud.store.lsm.engine import Engine
from penncloud.store.replication.leases import Servers
from penncloud.store.replication.state import Options
from penncloud.store.server.checkpoints import CheckpointTransfers
from penncloud.store.server.log_writer import LogWriter
from penncloud.store.server.peers import Peers
from penncloud.store.server.proposals import Proposals
from penncloud.store.server.quarantine import Quarantine
from penncloud.store.server.replica_metadata import ReplicaMetadataFile
from penncloud.store.server.space import DiskSpace
from penncloud.store.server.stamps import RowStamps
from penncloud.store.server.watches import Watches
from penncloud.store.trace import Tracer


@define(eq=False)
class ServerContext:
    """The engine, disk and other objects that a server's replicas share. `clock` provides IReactorTime."""

    server_id: str
    clock: Any
    disk: Disk
    engine: Engine
    transfers: CheckpointTransfers
    quarantine: Quarantine
    space: DiskSpace
    options: Options = field(factory=Options)
    watches: Watches = field(factory=Watches)
    stamps: RowStamps = field(factory=RowStamps)
    tracer: Tracer = field(kw_only=True)
    # Set while the server starts.
    log_writer: LogWriter = field(init=False)
    incarnation: int = field(default=0, init=False)
    metadata: ReplicaMetadataFile = field(init=False)
    servers: Servers = field(init=False)
    peers: Peers = field(init=False)
    proposals: Proposals = field(init=False)
