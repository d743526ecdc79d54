"""DIR/cluster.json: addresses and pids of a local cluster's servers, for `penncloud` commands and scripts.

The agent replaces the file atomically at every change. All users can read it. Each list has the servers of
this machine, and then those of the cloud's other machines.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import msgspec

from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.topology import Server, Topology
from penncloud.platform.disks.plain_files import replace_file
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.tls.removed_machines import machine_number
from penncloud.rpc.registration import DATA_VERSION


class ServerEntry(msgspec.Struct, frozen=True):
    """A server's id, address and process id, as listed in cluster.json.

    `pid` is that of the last process that was started, or None, also on another machine.
    """

    id: str
    host: str
    port: int
    pid: int | None
    metrics_port: int


class AgentEntry(msgspec.Struct, frozen=True):
    id: str
    host: str
    port: int
    pid: int | None


class ClientCertificate(msgspec.Struct, frozen=True):
    """Paths of the certificate that `penncloud` commands use."""

    ca: str
    cert: str
    key: str


class ClusterFile(msgspec.Struct, frozen=True):
    lb: list[ServerEntry]
    http: list[ServerEntry]
    smtp: list[ServerEntry]
    coordinators: list[ServerEntry]
    storage: list[ServerEntry]
    agent: AgentEntry
    domain: str
    tls: ClientCertificate | None = None
    imap: list[ServerEntry] = []
    # The load balancers, with the ports on which mail clients send mail.
    submission: list[ServerEntry] = []
    # The latest version of the data that the agent knows; 0 if unknown.
    data_version: int = 0

    @property
    def servers(self) -> list[ServerEntry]:
        """All servers, without the agent."""
        return [*self.coordinators, *self.storage, *self.http, *self.smtp, *self.imap, *self.lb]


def from_topology(
    topology: Topology,
    agent_id: str,
    agent_pid: int | None,
    pids: Mapping[str, int | None],
    tls: ClientCertificate | None = None,
    *,
    others: Sequence[ServerEntry] = (),
) -> ClusterFile:
    """Return the file's content for a topology. `pids` are by server id. `others` are on other machines."""

    def entries(role: str) -> list[ServerEntry]:
        own = [entry(server) for server in topology.of(role)]
        return own + [each for each in others if each.id.rpartition("-")[0] == role]

    def entry(server: Server) -> ServerEntry:
        return ServerEntry(
            id=server.id,
            host=topology.public_host,
            port=server.port,
            pid=pids.get(server.id),
            metrics_port=server.metrics_port,
        )

    return ClusterFile(
        lb=entries("lb"),
        http=entries("http"),
        smtp=entries("smtp"),
        imap=entries("imap"),
        submission=[
            msgspec.structs.replace(entry(server), port=server.submission_port)
            for server in topology.of("lb")
        ],
        coordinators=entries("coordinator"),
        storage=entries("storage"),
        agent=AgentEntry(agent_id, topology.public_host, topology.agent_port, agent_pid),
        domain=topology.domain,
        tls=tls,
        data_version=DATA_VERSION,
    )


def other_servers(layout: Layout) -> list[ServerEntry]:
    """Return the servers of other machines in the file; none if it is missing or damaged."""
    try:
        document = read(layout)
    except ConfigurationError:
        return []
    if document is None:
        return []
    own = machine_number(document.agent.id)
    return [each for each in document.servers if machine_number(each.id) != own]


def is_of_this_release(layout: Layout) -> bool:
    """Return whether the agent that last ran on this machine had the current release."""
    try:
        document = read(layout)
    except ConfigurationError:
        return False
    return document is not None and document.data_version == DATA_VERSION


def write(layout: Layout, document: ClusterFile) -> None:
    text = msgspec.json.format(msgspec.json.encode(document), indent=2)
    replace_file(layout.cluster_file, text + b"\n", 0o644)


def read(layout: Layout) -> ClusterFile | None:
    """Read the file. Return None if it is missing. Raises ConfigurationError if it is invalid."""
    try:
        return msgspec.json.decode(layout.cluster_file.read_bytes(), type=ClusterFile)
    except FileNotFoundError, NotADirectoryError:
        return None
    except OSError as error:
        raise ConfigurationError(f"{layout.cluster_file}: {error.strerror}") from error
    except msgspec.MsgspecError as error:
        raise ConfigurationError(f"{layout.cluster_file} is damaged: {error}") from error
