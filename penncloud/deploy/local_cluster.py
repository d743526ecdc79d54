"""The cluster that `penncloud up` runs: plans the servers, starts them and waits until they are ready."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager, suppress
from pathlib import Path
from typing import Any, Final, Protocol

import msgspec
import treq
from attrs import evolve
from treq.client import HTTPClient
from twisted.internet.defer import Deferred, gatherResults
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.endpoints import wrapClientTLS
from twisted.internet.error import ConnectError
from twisted.internet.task import deferLater
from twisted.logger import Logger
from twisted.web.client import Agent as HttpAgent
from twisted.web.client import ResponseFailed
from twisted.web.http_headers import Headers
from twisted.web.iweb import IAgentEndpointFactory
from zope.interface import implementer

from penncloud.deploy.agents.agent import SupervisingAgent
from penncloud.deploy.agents.configuration_duty import ConfigurationDuty
from penncloud.deploy.agents.coordinator_keeper import AgentCoordinators, CoordinatorKeeper
from penncloud.deploy.agents.processes import end_orphans
from penncloud.deploy.cloud_access import as_administrator, ensure_records_key
from penncloud.deploy.conversion_wait import wait_for_conversion
from penncloud.deploy.data_directory import cluster_file, url_choice
from penncloud.deploy.data_directory.certificates import (
    Renewal,
    agent_credentials,
    ensure_certificates,
)
from penncloud.deploy.data_directory.cloud_configuration import undo_trial
from penncloud.deploy.data_directory.configuration import (
    Document,
    Setting,
    balancer_url,
    copy_configuration,
    current_value,
    public_url,
    read_cluster,
    read_topology,
    remove_admin_password,
    restore_configuration,
    write_configuration,
)
from penncloud.deploy.data_directory.exchange import complete_exchange
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.legacy import convert_unused_workers
from penncloud.deploy.data_directory.topology import (
    NEW_CLUSTER,
    Options,
    Server,
    Topology,
    is_port_free,
    plan_topology,
)
from penncloud.deploy.dns.duty import DnsDuty
from penncloud.deploy.floating.duty import FloatingDuty
from penncloud.deploy.floor import check_other_machines
from penncloud.deploy.relay.keeper import RelayKeeper
from penncloud.deploy.running_copy import refuse_start_beside_copy
from penncloud.platform.addresses import local_address
from penncloud.platform.capacity import usable_memory_bytes
from penncloud.platform.children.supervisor import Launch, SupervisedProcess
from penncloud.platform.config import (
    Agent,
    Cluster,
    Http,
    Lb,
    Store,
    cluster_section,
    parse_address,
    read_file,
    section,
)
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.exposure import is_private
from penncloud.platform.http.request_url import request_url
from penncloud.platform.tls import UnverifiedTls
from penncloud.rpc.endpoints import address_text, can_connect, client_endpoint
from penncloud.rpc.registration import PROBE_AGENT
from penncloud.services.common import Common
from penncloud.services.identity.user_names import user_name
from penncloud.store.client.connect import check_store, connect_table, started
from penncloud.store.table import StorageFailed, Table, Unavailable

# A server that exits this often before it listens once will not start.
MAX_FAILED_STARTS: Final = 3
# Other clouds may have machines of a release without this key.
_FIRST_START_KEYS: Final = ("admin_name", "admin_password")
# The options that are checked only by starting. Each depends on the others.
_ADDRESS_OPTIONS: Final = ("host", "advertise", "tls")
_POLL_S: Final = 0.2
# After a power failure, the machine that starts first cannot serve before others have started.
OTHER_MACHINES_WAIT_S: Final = 10.0
_CONNECT_TIMEOUT_S: Final = 2.0
_RESPONSE_TIMEOUT_S: Final = 5.0
_LOG_LINES: Final = 15
_LOG_BYTES: Final = 16 * 1024
# A process that ends logs these for each port, after the cause.
_CLOSING: Final = re.compile(r"\] (\(\w+ Port \S+ Closed\)|Stopping factory )")


class NotReady(PennCloudError):
    """The cluster was started but does not serve. The text includes the ends of the logs."""


class Launcher(Protocol):
    """The interface for starting servers, either as separate processes or inside this one."""

    async def start(self) -> None:
        """Do any setup that is needed before servers can be launched."""
        ...

    async def stop(self) -> None:
        """Free all resources. The servers have been stopped."""
        ...

    def launch(self, server: Server) -> Launch:
        """Return a function that starts the server."""
        ...


class Duty(Protocol):
    """Work that an agent does in the background while its servers run."""

    def start(self) -> None: ...

    async def stop(self) -> None: ...


class LocalCluster:
    """The cluster in a locked data directory. `report` is called with progress messages for the user."""

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        layout: Layout,
        launcher: Launcher,
        report: Callable[[str], None],
    ) -> None:
        self._environment = environment
        self._layout = layout
        self._report = report
        self._agent: SupervisingAgent | None = None
        self._launcher = launcher
        self._have_listened: set[str] = set()
        self._failed = ""
        self._is_new = False
        self.is_serving = False
        # Why some of the only replicas cannot be read, if that has kept the cloud from becoming ready.
        self.damage = ""
        self._settings: Sequence[Setting] = ()
        self._previous_files: dict[Path, Document] = {}
        self._previous_urls = url_choice.Notes()
        self._previous_topology = NEW_CLUSTER
        self._duties: list[Duty] = []
        self._configuration: ConfigurationDuty | None = None

    @property
    def agent(self) -> SupervisingAgent:
        """The agent, after `start`."""
        assert self._agent is not None
        return self._agent

    async def start(self, options: Options, settings: Sequence[Setting]) -> None:
        """Configure and start the servers. Raises ConfigurationError."""
        layout, environment = self._layout, self._environment
        if layout.joining.exists():
            raise ConfigurationError(
                f"`penncloud join` was interrupted in {layout.root}: run the same command again"
            )
        starting = Deferred.fromCoroutine(self._launcher.start())
        await end_orphans(layout, environment.reactor, Agent().stop_wait_s)
        complete_exchange(layout)
        await check_other_machines(environment, layout)
        undo_trial(layout)
        convert_unused_workers(layout, usable_memory_bytes())
        present = read_topology(layout)
        self._is_new = present is None
        if present is not None and not present.is_alone:
            present, settings = _with_given_coordinators(present, settings)
        changes = {each.key: each.value for each in settings if each.section == "store"}
        before = read_cluster(layout).store
        store = msgspec.structs.replace(before, **changes)
        if present is not None and _engines(store) != _engines(before):
            raise ConfigurationError(
                "[store]: this does not move the data of an existing cloud; create a new one with --data, and"
                " restore a backup there"
            )
        await check_store(environment, Cluster(store=store))
        options = evolve(options, external_store=bool(store.url))
        topology = plan_topology(options, present, is_port_free)
        self._settings, self._previous_files = settings, copy_configuration(layout)
        self._previous_topology = present or NEW_CLUSTER
        self._previous_urls = url_choice.read(layout)
        try:
            write_configuration(layout, topology, settings)
            # A setting may have changed a port.
            await self._start_agent(read_topology(layout) or topology, starting)
        except ConfigurationError:
            self._restore_files()  # No server has run with them.
            raise
        self._duties = self._create_duties()
        for duty in self._duties:
            duty.start()

    def _restore_files(self) -> None:
        restore_configuration(self._layout, self._previous_files)
        url_choice.write(self._layout, self._previous_urls)

    def _create_duties(self) -> list[Duty]:
        agent = self.agent
        coordinators = AgentCoordinators(agent, self._layout)
        self._configuration = ConfigurationDuty(
            self._environment, self._layout, agent, self._has_login_page
        )
        return [
            FloatingDuty(self._environment, self._layout, agent),
            self._configuration,
            CoordinatorKeeper(
                self._environment, agent.topology.machine, agent.directory, coordinators
            ),
            DnsDuty(
                self._environment, self._layout, agent.cloud, lambda: agent.topology.coordinators
            ),
            RelayKeeper(
                self._environment.reactor, agent.calls, self._layout.first_configuration("lb")
            ),
            Renewal(self._environment, self._layout, lambda: self.agent.topology),
        ]

    async def _start_agent(self, topology: Topology, starting: Deferred[None]) -> None:
        """Create this machine's agent, wait for `starting`, and then have the agent start the servers.

        Raises ConfigurationError.
        """
        layout, environment = self._layout, self._environment
        await ensure_certificates(environment, layout, topology)
        ensure_records_key(environment, layout)
        as_agent = evolve(environment, credentials=agent_credentials(layout, topology))
        await refuse_start_beside_copy(as_agent, self._previous_topology)
        path = str(layout.configuration(topology.agent_id))
        document = read_file(path)
        self._agent = SupervisingAgent(
            as_agent,
            layout,
            topology,
            cluster=cluster_section(document, f"{path}: "),
            config=section(Agent, document["agent"], path),
            launch=self._launcher.launch,
            on_change=self._process_changed,
        )
        await starting
        await self._agent.start()

    async def stop(self) -> None:
        """Stop the servers in order."""
        for duty in self._duties:
            await duty.stop()
        if self._agent is not None:
            await self._agent.stop()
        await self._launcher.stop()

    def kill(self) -> None:
        """Kill all servers, so that `stop` returns at once."""
        if self._agent is not None:
            self._agent.kill()

    def open_table(self) -> AbstractAsyncContextManager[Table]:
        """Connect to the store with the administrator's certificate."""
        cluster = read_cluster(self._layout)
        return started(connect_table(as_administrator(self._environment, cluster), cluster))

    async def wait_until_ready(self, timeout_s: float, stop: Deferred[None]) -> str:
        """Wait until every server listens and the login page loads. Return the URL for browsers.

        In a new cloud, also wait for the first administrator, whose password is then removed from the
        configuration. Returns "" if `stop` fires first. Raises NotReady, after discarding the settings.
        If the cloud has other machines, the login page may depend on them: see `is_serving`. It may also
        depend on damaged files: see `damage`. The timeout begins again after a conversion of old data.
        """
        clock = self._environment.reactor
        deadline = clock.seconds() + timeout_s

        def cancelled() -> bool:
            return stop.called or bool(self._failed) or clock.seconds() >= deadline

        topology = self.agent.topology
        waits = [self._wait_for_port(server, cancelled) for server in topology.servers]
        await gatherResults([Deferred.fromCoroutine(wait) for wait in waits], consumeErrors=True)
        url = public_url(self._layout, topology)
        has_others = not topology.is_alone or bool(cluster_file.other_servers(self._layout))
        patience = clock.seconds() + OTHER_MACHINES_WAIT_S
        while not cancelled():
            if has_others and clock.seconds() >= patience:
                await self._share_configuration()
                return url
            if clock.seconds() >= patience:
                patience = clock.seconds() + OTHER_MACHINES_WAIT_S
                self.damage = await self._find_damage()
                if self.damage:
                    await self._share_configuration()
                    return url
            has_page = await self._has_login_page()
            if has_page and await self._wait_for_conversion(stop):
                deadline = clock.seconds() + timeout_s
                patience = clock.seconds() + OTHER_MACHINES_WAIT_S
            elif has_page and await self._is_admin_set_up():
                remove_admin_password(self._layout)
                self.is_serving = True
                await self._share_configuration()
                return url
            await deferLater(clock, _POLL_S)
        if stop.called:
            return ""
        self._discard_settings()
        raise NotReady(self._explain(timeout_s))

    @property
    def is_private(self) -> bool:
        """Whether the configuration keeps the cloud to this machine. Raises ConfigurationError."""
        cluster = read_cluster(self._layout)
        for role, kind in (("lb", Lb), ("http", Http)):
            keys = read_file(str(self._layout.first_configuration(role))).get(role, {})
            if not is_private(cluster, section(kind, keys, f"[{role}]")):
                return False
        return True

    async def _find_damage(self) -> str:
        with suppress(Unavailable, StorageFailed):
            async with self.open_table() as table:
                return next((each.reason for each in (await table.list_damage()).ranges), "")
        return ""

    async def _has_login_page(self) -> bool:
        topology = self.agent.topology
        url = balancer_url(self._layout, topology)
        return await has_login_page(self._environment.reactor, topology.host, url)

    async def _wait_for_conversion(self, stop: Deferred[None]) -> bool:
        """Return whether a frontend had old data to convert. Its login page loads meanwhile."""

        async def may_wait() -> bool:
            return not stop.called and await self._has_login_page()

        # The frontends of other machines can have the previous release, which converts nothing.
        has_frontend = any(server.role == "http" for server in self.agent.topology.servers)
        if self._is_new or not has_frontend:
            return False
        async with self.open_table() as table:
            return await wait_for_conversion(
                self._environment.reactor, table, may_wait, self._report
            )

    async def _share_configuration(self) -> None:
        assert self._configuration is not None
        if names := await self._configuration.machine_is_ready():
            self._report(f"All machines of the cloud get the new {', '.join(names)}")

    def _discard_settings(self) -> None:
        """Undo the settings of this start, because a value that a server refuses would fail each later one.

        The servers and their ports, the store and the first administrator stay: they may have data by now.
        """
        kept = [
            each
            for each in self._settings
            if each.section == "store" or (self._is_new and each.key in _FIRST_START_KEYS)
        ]
        topology = self.agent.topology
        before = {key: getattr(self._previous_topology, key) for key in _ADDRESS_OPTIONS}
        names = [f"--{key}" for key, value in before.items() if getattr(topology, key) != value]
        names += [f"{each.section}.{each.key}" for each in self._settings if each not in kept]
        if names:
            self._restore_files()
            write_configuration(self._layout, evolve(topology, **before), kept)
            self._report(f"The start has failed, so these are not saved: {', '.join(names)}")

    async def _is_admin_set_up(self) -> bool:
        """Return whether the first administrator exists and no longer needs the configured password."""
        password = current_value(self._layout, (), "http", "admin_password")
        if not password and not self._is_new:
            return True
        name = current_value(self._layout, (), "http", "admin_name") or Http().admin_name
        cluster = read_cluster(self._layout)
        name = user_name(name, cluster.domains)
        with suppress(Unavailable):
            async with self.open_table() as table:
                accounts = Common(table, self._environment, cluster).accounts
                if await accounts.needs_first_administrator(name):
                    return False
                if password and await accounts.has_default_password(name):
                    return False
                if password and not await accounts.verify(name, password):
                    self._report(
                        "The password was not used, because the cloud already has an administrator."
                        " Use `penncloud user passwd` to change a password."
                    )
                return True
        return False

    async def _wait_for_port(self, server: Server, cancelled: Callable[[], bool]) -> None:
        clock = self._environment.reactor
        host = local_address(self.agent.topology.host_of(server))
        # A coordinator that was replaced while the machine was off is deleted during the start.
        process = self.agent.processes.get(server.id)
        while not cancelled() and process is not None and server.id in self.agent.processes:
            if await can_connect(clock, host, server.port, _CONNECT_TIMEOUT_S):
                self._have_listened.add(server.id)
                self._report_server(server.id, f"ready (pid {process.pid})")
                return
            await deferLater(clock, _POLL_S)

    def _process_changed(self, process: SupervisedProcess) -> None:
        if process.state == "waiting":
            self._report_server(process.id, f"died: {process.last_exit}; restarting")
            if process.id not in self._have_listened and process.deaths >= MAX_FAILED_STARTS:
                self._failed = process.id
        elif process.state == "running" and process.id in self._have_listened:
            self._report_server(process.id, f"started (pid {process.pid})")
        elif process.state == "down":
            self._report_server(process.id, "stopped")

    def _report_server(self, node_id: str, text: str) -> None:
        topology = self.agent.topology
        port = next((server.port for server in topology.servers if server.id == node_id), 0)
        self._report(f"{node_id:<16}{address_text(topology.public_host, port):<24}{text}")

    def _explain(self, timeout_s: float) -> str:
        """Return an error message with the ends of the logs of the servers that are not ready."""
        servers = self.agent.topology.servers
        missing = [server.id for server in servers if server.id not in self._have_listened]
        if self._failed:
            missing = [self._failed]
            lines = [f"{self._failed} does not start"]
        elif missing:
            lines = [f"not ready after {timeout_s:g} s: {', '.join(missing)}"]
        else:
            lines = [
                f"all servers are running, but logging in is not possible after {timeout_s:g} s"
            ]
            missing = [server.id for server in servers if server.role == "http"]
        for node_id in missing:
            path = self._layout.log(node_id)
            last_end = self.agent.processes[node_id].last_exit
            lines += [f"{node_id}: {last_end}"] if last_end else []
            lines += [f"Last lines of {path}:", *last_lines(path)] if path.exists() else []
        return "\n".join(lines)


def _with_given_coordinators(
    topology: Topology, settings: Sequence[Setting]
) -> tuple[Topology, Sequence[Setting]]:
    """Move `cluster.coordinators` from the settings to the topology. Raises ConfigurationError.

    A machine needs it if all coordinators that it knows were replaced while it was stopped.
    """
    given = [each for each in settings if (each.section, each.key) == ("cluster", "coordinators")]
    addresses = [address_text(*parse_address(text)) for each in given for text in each.value]
    others = tuple(dict.fromkeys([*addresses, *topology.other_coordinators]))
    return evolve(topology, other_coordinators=others), [
        one for one in settings if one not in given
    ]


def _engines(store: Store) -> tuple[bool, bool]:
    """Return whether the data are in PostgreSQL, and whether the blobs are in a bucket."""
    return bool(store.url), bool(store.blobs)


def last_lines(path: Path) -> list[str]:
    """Return the last lines of a log file."""
    try:
        with path.open("rb") as file:
            size = file.seek(0, 2)
            file.seek(max(0, size - _LOG_BYTES))
            text = file.read().decode("utf-8", "replace")
    except OSError as error:
        return [f"({error.strerror})"]
    return [each for each in text.splitlines() if not _CLOSING.search(each)][-_LOG_LINES:]


@implementer(IAgentEndpointFactory)
class _LocalEndpoints:
    """Connects all HTTP requests to `host`, because this machine may not reach its own public name."""

    def __init__(self, reactor: Any, host: str) -> None:
        self._reactor = reactor
        self._host = host

    def endpointForURI(self, uri: Any) -> Any:
        endpoint = client_endpoint(self._reactor, self._host, uri.port, _CONNECT_TIMEOUT_S)
        if uri.scheme != b"https":
            return endpoint
        return wrapClientTLS(UnverifiedTls(uri.host.decode("ascii", "replace")), endpoint)


async def has_login_page(reactor: Any, host: str, url: str) -> bool:
    """Return whether `url` leads to a page with a form. The load balancer listens on `host`."""
    endpoints = _LocalEndpoints(reactor, local_address(host))
    client = HTTPClient(HttpAgent.usingEndpointFactory(reactor, endpoints))

    async def load() -> bool:
        response = await client.get(
            request_url(url), headers=Headers({b"user-agent": [PROBE_AGENT]})
        )
        return response.code == 200 and b"<form" in await treq.content(response)

    try:
        return await Deferred.fromCoroutine(load()).addTimeout(_RESPONSE_TIMEOUT_S, reactor)
    except ConnectError, ResponseFailed, DeferredTimeout:
        return False
