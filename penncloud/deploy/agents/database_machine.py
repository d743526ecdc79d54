"""What an agent does instead of the coordinators, in a cloud whose data is in PostgreSQL.

Every machine has the certificate authority and the key of the records. So each admits machines and renews its
own certificates, whichever other machine is lost.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Final

from twisted.internet.task import LoopingCall
from twisted.logger import Logger

from penncloud.deploy.cloud_access import read_records_key, write_records_key
from penncloud.deploy.data_directory import cluster_file
from penncloud.deploy.data_directory.certificates import forget_authority
from penncloud.deploy.data_directory.configuration import read_cluster
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.machines.rotation import UseRecordsKey
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.tls import ADMIN
from penncloud.platform.tls.removed_machines import Removals
from penncloud.rpc.errors import CallFailed
from penncloud.rpc.protocol import Calls, RpcProtocol
from penncloud.rpc.registration import DATA_ROLES, Identity
from penncloud.store.client.database_records import RecordsKey
from penncloud.store.client.directory import NodeInfo, ServerRegistration
from penncloud.store.client.table_directory import TableDirectory
from penncloud.store.coordinator.admission import Admissions
from penncloud.store.coordinator.admission_messages import AuthorityFiles, Done, FetchAuthority
from penncloud.store.coordinator.invitations import bar_machine, read_invitations, removals_of
from penncloud.store.coordinator.shared_authority import SharedAuthority

CHECK_INTERVAL_S: Final = 3.0


class DatabaseMachine:
    """Manages a machine's membership in a cloud that uses PostgreSQL instead of coordinators.

    It keeps the agent in the directory, admits machines, and follows removals. Implements `Members`.
    `on_nodes` gets the servers of all machines regularly. `on_removal` stops the servers of this one.
    """

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        layout: Layout,
        cloud: TableDirectory,
        calls: Calls,
        *,
        on_nodes: Callable[[Sequence[NodeInfo]], object],
        on_removal: Callable[[], Awaitable[None]],
    ) -> None:
        self._environment = environment
        self._layout = layout
        self._cloud = cloud
        self._on_nodes = on_nodes
        self._on_removal = on_removal
        self._removals: Removals = {}
        self._registration: ServerRegistration | None = None
        self._loop = LoopingCall(self._check)
        self._loop.clock = environment.reactor
        cluster, key = read_cluster(layout), read_records_key(layout.tls)
        assert key is not None
        authority = SharedAuthority(environment, cluster.tls_dir, self._fetch_authority)
        authority.serve(calls, ADMIN)
        self.admissions = Admissions(
            environment, self, cloud, authority, store=cluster.store, records_key=key.secret
        )
        self.admissions.serve(calls)
        calls.on_call(UseRecordsKey, self._use_key, (ADMIN,))

    async def start(self, agent: Identity) -> None:
        """Register the agent and start watching the other machines.

        Raises ConfigurationError if the servers must not start.
        """
        if self._environment.credentials is None and cluster_file.other_servers(self._layout):
            raise ConfigurationError("--tls off: the other machines of this cloud use TLS")
        try:
            await self._follow_cloud()
            await self._cloud.forget_foreign_agents()
        except PennCloudError as error:
            if refusal := self._refusal(error):
                raise ConfigurationError(refusal) from error
        self._registration = self._cloud.register(agent)
        self._registration.start()
        self._loop.start(CHECK_INTERVAL_S, now=False).addErrback(
            lambda failure: self.log.failure("following the machines failed", failure)
        )

    async def stop(self) -> None:
        if self._loop.running:
            self._loop.stop()
        self.admissions.guests.close_all()
        registration, self._registration = self._registration, None
        if registration is not None:
            await registration.stop()

    async def _check(self) -> None:
        try:
            await self._follow_cloud()
        except PennCloudError as error:  # The registration logs that the database is away.
            if refusal := self._refusal(error):
                # The database cannot refuse these servers, because all machines have one password.
                self.log.error("stopping all servers: {why}", why=refusal)
                await self._on_removal()
                await self.stop()

    def _refusal(self, error: PennCloudError) -> str:
        """If the error says that this machine was removed, delete the CA and return the message."""
        if not (isinstance(error, CallFailed) and error.code == "REMOVED"):
            return ""
        with suppress(ConfigurationError):
            forget_authority(self._layout)
        return error.text

    async def _follow_cloud(self) -> None:
        await self.catch_up()
        nodes = await self.nodes()
        machines = {node.machine for node in nodes if node.role == "agent"}
        self._on_nodes([node for node in nodes if node.machine in machines])

    def _use_key(self, connection: RpcProtocol, call: UseRecordsKey) -> Done:
        write_records_key(self._layout.tls, call.secret)
        self._cloud.use_key(RecordsKey(call.secret))
        self.admissions.records_key = call.secret
        return Done()

    async def _fetch_authority(self, source: str) -> AuthorityFiles:
        return await self._cloud.call(FetchAuthority(), AuthorityFiles, source)

    # -- Members ---------------------------------------------------------------------------------

    async def nodes(self) -> list[NodeInfo]:
        return list((await self._cloud.view()).nodes)

    async def space(self) -> None:
        """PostgreSQL does not tell its free space."""

    def admits(self, node: NodeInfo) -> bool:
        return node.role == "agent"

    def removals(self) -> Removals:
        return self._removals

    async def catch_up(self) -> None:
        credentials = self._environment.credentials
        if credentials is None:
            return
        barred = set((await read_invitations(self._cloud)).barred)
        if barred - self._removals.keys():
            # Frontends write the directory, so it must not exempt an agent or an administrator.
            machines = {
                node.id: node.machine
                for node in await self.nodes()
                if node.id.partition("-")[0] in (*DATA_ROLES, "lb")
            }
            self._removals |= removals_of(barred - self._removals.keys(), machines)
            # Also this machine: its commands and duties find out from the list.
            credentials.removed.add(
                self._removals, self._environment.now(), self._environment.entropy
            )
        # The record may have been deleted, or restored from a backup of the database.
        for number in set(credentials.removed.numbers) - barred:
            await bar_machine(self._cloud, number)
