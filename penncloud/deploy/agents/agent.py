"""The agent: the process on each host that starts and stops the host's servers on request.

`HostAgent` is the part that all agents share: it serves the calls of `deploy.agent_client` and registers
with the coordinators. `SupervisingAgent` runs the servers of `penncloud up` as its child processes. Where
systemd runs the servers, the agent is `systemd_agent.SystemdAgent`.
"""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final, Protocol

from attrs import evolve, frozen
from twisted.internet.defer import DeferredLock, gatherResults, maybeDeferred
from twisted.internet.interfaces import IListeningPort
from twisted.internet.protocol import Factory
from twisted.logger import Logger

from penncloud.deploy.agent_client import (
    NO_SUCH_SERVER,
    AddServer,
    ListServers,
    RemoveServer,
    RenewCertificates,
    RestartServer,
    Servers,
    StartServer,
    StopServer,
    SupervisedServer,
)
from penncloud.deploy.agents.backup_host import BackupHost, PlanProtection
from penncloud.deploy.agents.backup_process import BackupProcess
from penncloud.deploy.agents.network_calls import NetworkCalls
from penncloud.deploy.cloud_access import connect_cloud
from penncloud.deploy.data_directory import cluster_file
from penncloud.deploy.data_directory.certificates import (
    admin_certificate,
    ensure_certificates,
    renew_certificates,
)
from penncloud.deploy.data_directory.cloud_configuration import agreed_settings
from penncloud.deploy.data_directory.cluster_file import ClusterFile, ServerEntry
from penncloud.deploy.data_directory.configuration import (
    Document,
    Setting,
    frontend_settings,
    has_workers,
    write_configuration,
)
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.leftovers import find_leftovers
from penncloud.deploy.data_directory.topology import (
    Server,
    Topology,
    add_server,
    in_stop_order,
    is_port_free,
    remove_server,
)
from penncloud.platform.addresses import internal_host
from penncloud.platform.children.supervisor import Launch, RestartPolicy, SupervisedProcess
from penncloud.platform.config import Agent, Cluster
from penncloud.platform.connections.listening import listen_internal, port_of
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.i18n import message_of
from penncloud.rpc.endpoints import address_text
from penncloud.rpc.errors import CallFailed
from penncloud.rpc.protocol import Calls, RpcProtocol
from penncloud.rpc.registration import DATA_VERSION, Identity, Registration
from penncloud.rpc.server import RpcServerFactory
from penncloud.services.backups.plan.agent_calls import RunBackupPlan, RunRepair
from penncloud.services.cluster.agent_calls import Leftovers, ListLeftovers
from penncloud.store.client.directory import CoordinatorClient, NodeInfo
from penncloud.store.client.table_directory import TableDirectory
from penncloud.store.coordinator.admission_messages import InvitationList, ListInvitations
from penncloud.store.coordinator.invitations import Invitations, change_invitations
from penncloud.store.coordinator.machine_password import MachinePassword

# The roles whose certificates may start and stop servers: the command line and the web frontends' admin
# console.
CLIENT_ROLES: Final = frozenset(("admin", "http"))
# Only the command line moves data before it removes a server.
SCALING_ROLES: Final = frozenset(("admin",))
# Calls can add and remove servers of these roles. Coordinators are left to `coordinator_keeper`.
SCALABLE: Final = frozenset(("storage",))
# The coordinators send changes at once. The subscription is renewed only to notice a silent coordinator.
_RENEW_S: Final = 30.0


class ManagedServer(Protocol):
    """A server that an agent can start and stop. Methods raise PennCloudError."""

    def start(self) -> Awaitable[None]: ...

    def stop(self) -> Awaitable[None]: ...

    def restart(self) -> Awaitable[None]: ...

    def describe(self) -> Awaitable[SupervisedServer]: ...


class HostAgent:
    """Serves start, stop, restart and list requests for `servers` (by id).

    `advertise` is the host name for other machines. More calls can be added to `calls`.
    """

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        cluster: Cluster,
        servers: Mapping[str, ManagedServer],
        *,
        node_id: str,
        host: str,
        advertise: str,
        port: int,
    ) -> None:
        self._environment = environment
        self._cluster = cluster
        self._id = node_id
        self._host = host
        self._advertise = advertise
        self._port = port
        self._servers = servers
        self.calls = Calls()
        self.calls.on_call(StartServer, self._start)
        self.calls.on_call(StopServer, self._stop)
        self.calls.on_call(RestartServer, self._restart)
        self.calls.on_call(ListServers, self._list)
        self._rpc = RpcServerFactory(environment, self.calls)
        self._listening: IListeningPort | None = None
        self._registration: Registration | None = None

    @property
    def port(self) -> int:
        """The TCP port, after `start`."""
        return port_of(self._listening)

    async def start(self, guests: Factory | None = None) -> Identity:
        """Listen and register with the coordinators, if any. Raises ConfigurationError."""
        self._listening = await listen_internal(
            self._environment,
            internal_host(self._host, self._advertise),
            self._port,
            self._rpc,
            CLIENT_ROLES,
            guests=guests,
        )
        host = self._advertise or self._host
        identity = Identity(
            "agent",
            self._id,
            host,
            self.port,
            self._environment.pid,
            data_version=DATA_VERSION,
        )
        if self._cluster.coordinators:
            self._registration = Registration(self._environment, self._cluster, identity)
            self._registration.start()
        return identity

    async def stop(self) -> None:
        """Stop listening and unregister. Open connections remain until `close_connections`."""
        if self._listening is not None:
            await maybeDeferred(self._listening.stopListening)
        if self._registration is not None:
            await self._registration.stop()

    def close_connections(self) -> None:
        self._rpc.close_all()

    def find(self, node_id: str) -> ManagedServer:
        """Return the server with this id. Raises CallFailed if this host does not have it."""
        if node_id not in self._servers:
            raise CallFailed(NO_SUCH_SERVER, f"this agent has no server {node_id}")
        return self._servers[node_id]

    async def _start(self, connection: RpcProtocol, call: StartServer) -> Servers:
        server = self.find(call.id)
        self.log.info("{id}: start requested by {peer}", id=call.id, peer=connection.peer)
        await server.start()
        return Servers([await server.describe()])

    async def _stop(self, connection: RpcProtocol, call: StopServer) -> Servers:
        server = self.find(call.id)
        self.log.info("{id}: stop requested by {peer}", id=call.id, peer=connection.peer)
        await server.stop()
        return Servers([await server.describe()])

    async def _restart(self, connection: RpcProtocol, call: RestartServer) -> Servers:
        server = self.find(call.id)
        self.log.info("{id}: restart requested by {peer}", id=call.id, peer=connection.peer)
        await server.restart()
        return Servers([await server.describe()])

    async def _list(self, connection: RpcProtocol, call: ListServers) -> Servers:
        return Servers([await server.describe() for server in self._servers.values()])


@frozen
class _ChildServer:
    """A server that runs as a child process of the agent."""

    process: SupervisedProcess
    role: str
    can_replace_workers: Callable[[], bool]

    async def start(self) -> None:
        self.process.start()

    async def stop(self) -> None:
        await self.process.stop()

    async def restart(self) -> None:
        """Replace the workers one by one if there are any, so that no request fails."""
        if not (self.can_replace_workers() and self.process.reload()):
            await self.process.restart()

    async def describe(self) -> SupervisedServer:
        process = self.process
        return SupervisedServer(
            id=process.id,
            role=self.role,
            state=process.state,
            pid=process.pid,
            deaths=process.deaths,
            last_end=str(process.last_exit) if process.last_exit else "",
        )


class SupervisingAgent:
    """Runs the servers of `topology` as child processes and keeps the machine's files up to date.

    These are cluster.json, and the coordinators in the configuration, by which the servers find the cloud at
    their next start. `directory` is connected between `start` and `stop`, if the cloud has coordinators.
    `cloud` is the `CloudAccess` of all duties. They can add handlers to `calls`.
    `launch` returns the function that starts a server's process. `on_change` is called after each change of a
    process's state.
    """

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        layout: Layout,
        topology: Topology,
        *,
        cluster: Cluster,
        config: Agent,
        launch: Callable[[Server], Launch],
        on_change: Callable[[SupervisedProcess], None],
    ) -> None:
        self._environment = environment
        self._layout = layout
        self.topology = topology
        self._config = config
        self._launch = launch
        self._on_change = on_change
        self._written: ClusterFile | None = None
        self._others = cluster_file.other_servers(layout)
        self.directory = CoordinatorClient(environment, cluster, renew_s=_RENEW_S)
        self.cloud = connect_cloud(environment, layout, cluster)
        self.processes: dict[str, SupervisedProcess] = {}
        self._servers: dict[str, _ChildServer] = {}
        # The frontends that were started with workers, and their settings at that time.
        self._with_workers: dict[str, Document | None] = {}
        self._adding = DeferredLock()
        for server in topology.servers:
            self._supervise(server)
        self._agent = HostAgent(
            environment,
            cluster,
            self._servers,
            node_id=config.id,
            host=topology.host,
            advertise=topology.advertise,
            port=topology.agent_port,
        )
        self.calls = self._agent.calls
        self.calls.on_call(AddServer, self._add, SCALING_ROLES)
        self.calls.on_call(RemoveServer, self._remove, SCALING_ROLES)
        self.calls.on_call(RenewCertificates, self._renew, SCALING_ROLES)
        self.calls.on_call(ListLeftovers, lambda *_: Leftovers(find_leftovers(layout)))
        for call in (RunBackupPlan, RunRepair):
            BackupProcess(environment, [f"--data={layout.root}"], call).serve(self.calls)
        NetworkCalls(environment, layout, self.cloud, self.check_password).serve(self.calls)
        self._plan_protection = PlanProtection(environment, BackupHost(cluster, layout))
        self._password = MachinePassword(environment, self._change_invitations)
        self._database = None
        if isinstance(self.cloud, TableDirectory):
            # Other agents need less memory without the code of the coordinators.
            from penncloud.deploy.agents.database_machine import DatabaseMachine

            self._database = DatabaseMachine(
                environment,
                layout,
                self.cloud,
                self.calls,
                on_nodes=self._note_other_machines,
                on_removal=self._stop_servers,
            )
            self._password = self._database.admissions.password

    async def start(self) -> None:
        """Start every server. Raises ConfigurationError if the agent cannot listen, or was removed."""
        database = self._database
        identity = await self._agent.start(database.admissions.guests if database else None)
        self.cloud.start()
        if database is not None:
            await database.start(identity)
        for process in self.processes.values():
            process.start()
        self._plan_protection.start()
        if self.topology.coordinators:
            self.directory.start()
            self.directory.subscribe(self._nodes_changed)

    async def stop(self) -> None:
        """Stop all servers, each before the servers that it depends on."""
        await self._plan_protection.stop()
        await self.directory.stop()
        await self._agent.stop()
        if self._database is not None:
            await self._database.stop()
        await self.cloud.stop()
        await self._stop_servers()
        self._agent.close_connections()

    async def _stop_servers(self) -> None:
        for group in in_stop_order(self.topology.servers):
            # A server that is being removed may already be missing from `processes`.
            running = [self.processes[one.id] for one in group if one.id in self.processes]
            await gatherResults([process.stop() for process in running])

    def kill(self) -> None:
        """Kill all processes. A `stop` in progress then ends at once."""
        for process in self.processes.values():
            process.kill()

    async def check_password(self, password: str) -> None:
        """Check the password for adding machines. Raises like `MachinePassword.check`, and Unavailable."""
        await self._password.check(password)

    async def _change_invitations(self, change: Callable[[Invitations], None]) -> Invitations:
        # Only the coordinators know whether a rotation of the authority has ended the password.
        if not (await self.cloud.call(ListInvitations(), InvitationList)).has_password:
            change(empty := Invitations())
            return empty
        return await change_invitations(self.cloud, change)

    def _supervise(self, server: Server) -> SupervisedProcess:
        process = SupervisedProcess(
            server.id,
            self._launch(server),
            self._environment.reactor,
            RestartPolicy.of(self._config),
            self._process_changed,
        )
        self.processes[server.id] = process
        self._servers[server.id] = _ChildServer(
            process, server.role, lambda: self._can_replace_workers(server.id)
        )
        return process

    def _can_replace_workers(self, node_id: str) -> bool:
        """Return whether new workers can stand for a restart of a server."""
        if node_id not in self._with_workers:
            return False
        # In a single process, a restart applies all edits to the file, whatever the size of the machine.
        is_edited = frontend_settings(self._layout, node_id) != self._with_workers[node_id]
        return not (self.topology.single and is_edited)

    async def _renew(self, connection: RpcProtocol, call: RenewCertificates) -> Servers:
        await renew_certificates(self._environment, self._layout, self.topology, everything=True)
        return Servers([])

    # -- adding and removing servers -------------------------------------------------------------

    async def _add(self, connection: RpcProtocol, call: AddServer) -> Servers:
        if call.role not in SCALABLE:
            raise CallFailed("WRONG_ROLE", f"cannot add {call.role} servers to a running cluster")
        if self.topology.single:
            raise CallFailed(
                "NOT_POSSIBLE",
                "this cloud runs in one process; to add servers, start it with `penncloud up --no-single`",
            )
        try:
            server = await self.add_server(call.role)
        except ConfigurationError as error:
            raise CallFailed("NOT_POSSIBLE", message_of(error)) from error
        self.log.info("{id}: added by {peer}", id=server.id, peer=connection.peer)
        return Servers([await self._servers[server.id].describe()])

    async def add_server(self, role: str, node_id: str = "") -> Server:
        """Configure and start another storage server or coordinator. Raises ConfigurationError."""
        async with self._adding:
            planned, _ = add_server(self.topology, role, is_port_free, node_id)
            await ensure_certificates(self._environment, self._layout, planned)
            # The addresses of the coordinators may have changed meanwhile.
            topology, server = add_server(self.topology, role, is_port_free, node_id)
            write_configuration(self._layout, topology, agreed_settings(self._layout, role))
            self.topology = topology
        self._supervise(server).start()
        return server

    async def _remove(self, connection: RpcProtocol, call: RemoveServer) -> Servers:
        server = await self._agent.find(call.id).describe()
        if server.role not in SCALABLE:
            raise CallFailed(
                "WRONG_ROLE",
                f"{call.id}: cannot remove {server.role} servers from a running cluster",
            )
        self.log.info("{id}: removed by {peer}", id=call.id, peer=connection.peer)
        try:
            await self.remove_server(call.id)
        except ConfigurationError as error:
            raise CallFailed("NOT_POSSIBLE", message_of(error)) from error
        return Servers([server])

    async def remove_server(self, node_id: str) -> None:
        """Stop a server and delete its configuration, but not its data. Raises ConfigurationError."""
        # First, so that a start request during the stop cannot leave an unsupervised process running.
        self._servers.pop(node_id, None)
        await self.processes[node_id].stop()
        self.processes.pop(node_id, None)
        self.topology = remove_server(self.topology, node_id)
        self._write_cluster_file()
        self.configure(())
        # The authority goes with the last coordinator.
        await ensure_certificates(self._environment, self._layout, self.topology)

    # -- configuration and cluster.json ----------------------------------------------------------

    def configure(self, settings: Sequence[Setting]) -> None:
        """Write the servers' files, which they read at their next start. Raises ConfigurationError."""
        write_configuration(self._layout, self.topology, settings)

    def _note_other_machines(self, nodes: Sequence[NodeInfo]) -> list[NodeInfo]:
        """Write the servers of the other machines to cluster.json, and return them."""
        # Servers without a machine are configured by hand.
        others = [node for node in nodes if node.machine not in ("", self.topology.machine)]
        others.sort(key=lambda node: (len(node.id), node.id))
        self._others = [
            ServerEntry(node.id, node.host, node.port, None, node.metrics_port) for node in others
        ]
        self._write_cluster_file()
        return others

    def _nodes_changed(self, nodes: Sequence[NodeInfo]) -> None:
        if not any(node.role == "coordinator" for node in nodes):
            return  # The coordinator has no group yet.
        was_alone = not self._others
        others = self._note_other_machines(nodes)
        addresses = tuple(
            address_text(node.host, node.port) for node in others if node.role == "coordinator"
        )
        topology = evolve(self.topology, other_coordinators=addresses)
        self.cloud.use_coordinators(topology.coordinators)
        if topology != self.topology and topology.coordinators:
            try:
                write_configuration(self._layout, topology, ())
            except ConfigurationError as error:
                self.log.error("{error}", error=str(error))
            else:
                self.topology = topology
        if was_alone and others and self.topology.single:
            # The coordinator of a single process starts with slow heartbeats if there is no other machine.
            for server in self.topology.of("coordinator"):
                if self.processes[server.id].state == "running":
                    self.processes[server.id].restart()

    def _process_changed(self, process: SupervisedProcess) -> None:
        if process.state == "running":
            self._with_workers.pop(process.id, None)
            is_http = self._servers[process.id].role == "http"
            if is_http and has_workers(self._layout, process.id):
                self._with_workers[process.id] = frontend_settings(self._layout, process.id)
        self._write_cluster_file()
        self._on_change(process)

    def _write_cluster_file(self) -> None:
        """Write cluster.json if it changed. A disk error is only logged: the servers keep running."""
        pids = {node_id: process.pid for node_id, process in self.processes.items()}
        certificate = admin_certificate(self._layout, self.topology)
        document = cluster_file.from_topology(
            self.topology, self._config.id, os.getpid(), pids, certificate, others=self._others
        )
        if document == self._written:
            return
        try:
            cluster_file.write(self._layout, document)
        except ConfigurationError as error:
            self.log.error("{error}", error=str(error))
        else:
            self._written = document
