"""The agent's background task that syncs its machine's configuration with the cloud's.

Local changes go to the cloud once the machine has started with them. The cloud's changes are written to the
files, and the servers whose file has changed restart. Machines take turns, so the others serve meanwhile. If
a server does not start, the machine reverts to the earlier values. See also `cloud_configuration`.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

from attrs import evolve
from msgspec.structs import replace
from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.task import deferLater
from twisted.logger import Logger

from penncloud.deploy.agents.agent import SupervisingAgent
from penncloud.deploy.data_directory import cloud_configuration as shared
from penncloud.deploy.data_directory import cluster_file
from penncloud.deploy.data_directory.cloud_configuration import CloudConfiguration, Values
from penncloud.deploy.data_directory.configuration import Document, read_cluster
from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.addresses import ALL_ADDRESSES, default_route_addresses, normal_host
from penncloud.platform.config import read_sections
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.i18n import message_of, shortened_cause, tr
from penncloud.platform.i18n.encoding import encode_worded
from penncloud.rpc.errors import CallFailed
from penncloud.services.cluster import configuration as reports
from penncloud.services.cluster.configuration import ConfigurationReport, decode_report
from penncloud.store.client.directory import ClusterView
from penncloud.store.coordinator.cluster_records import read_record, update_record
from penncloud.store.coordinator.dual_stack_machines import write_dual_stack
from penncloud.store.table import Unavailable

CHECK_INTERVAL_S: Final = 3.0
# Interval at which files that keys name are read again, such as a certificate that another program renews.
FILES_INTERVAL_S: Final = 300.0
# Time for a server to start, and for the tablets to regain their replicas.
START_TIMEOUT_S: Final = 120.0
# A machine that is silent for this long loses its turn. It can look dead while a coordinator restarts.
TURN_LOST_AFTER_S: Final = 30.0
MAX_ERROR_CHARACTERS: Final = 500
_POLL_S: Final = 0.25
# Times to wait for the view: before a restart, and between two looks at the process.
_FIRST_VIEW_S: Final = 5.0
_VIEW_S: Final = 1.0


class ConfigurationDuty:
    """Syncs this machine's configuration with the cloud's, from `machine_is_ready` on.

    `serves` returns whether this machine's login page loads.
    """

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        layout: Layout,
        agent: SupervisingAgent,
        serves: Callable[[], Awaitable[bool]],
    ) -> None:
        self._clock = environment.reactor
        self._layout = layout
        self._agent = agent
        self._machine = agent.topology.machine
        self._serves = serves
        self._cloud = agent.cloud
        self._running: Deferred[None] | None = None
        self._is_stopped = False
        self._has_published = False
        self._files_due = 0.0
        self._revision = -1  # the latest revision that this process has handled
        self._logged = ""
        self._addresses: list[str] | None = None

    def start(self) -> None:
        """Do nothing: the work begins in `machine_is_ready`."""

    async def stop(self) -> None:
        self._is_stopped = True
        if self._running is not None:
            self._running.cancel()

    async def machine_is_ready(self) -> list[str]:
        """Publish this machine's configuration changes, and start following the cloud's.

        Returns the names of the keys that other machines get. Raises ConfigurationError if the cloud has
        removed this machine.
        """
        if self._is_stopped:
            return []
        names: list[str] = []
        try:
            await self._publish_addresses()
            names = await self._publish()
        except PennCloudError as error:
            # `_run` repeats it after other errors.
            if isinstance(error, CallFailed) and error.code == "REMOVED":
                raise ConfigurationError(error.text) from error
        self._running = Deferred.fromCoroutine(self._run())
        has_others = not self._agent.topology.is_alone or cluster_file.other_servers(self._layout)
        return names if has_others else []

    async def _run(self) -> None:
        with suppress(CancelledError):
            while not self._is_stopped:
                is_waiting = False
                try:
                    is_waiting = await self._check()
                except CancelledError:
                    raise
                except PennCloudError as error:
                    if str(error) != self._logged and not self._is_stopped:
                        self._logged = str(error)
                        self.log.warn("configuration of the cloud: {why}", why=self._logged)
                except Exception:  # noqa: BLE001 - the next check may succeed
                    self.log.failure("following the configuration of the cloud failed")
                await self._pause(_POLL_S if is_waiting else CHECK_INTERVAL_S)

    async def _pause(self, seconds: float) -> None:
        if self._is_stopped:
            raise CancelledError
        await deferLater(self._clock, seconds)

    async def _read(self) -> CloudConfiguration:
        data = (await read_record(self._cloud, shared.RECORD)).value
        if not data:
            # Whoever deletes the record from PostgreSQL must not reset all keys to their defaults.
            report = decode_report((await read_record(self._cloud, reports.RECORD)).value)
            own = replace(
                shared.read_local(self._layout),
                values=shared.agreed_values(self._layout) or {},
                revision=max(report.revision, self._revision) + 1,
            )
            data = await update_record(
                self._cloud, shared.RECORD, lambda old: old or shared.encode(own)
            )
        return shared.decode(data)

    async def _check(self) -> bool:
        """Sync the configuration once. Return True if another machine has to finish first."""
        await self._publish_addresses()
        if not self._has_published or self._clock.seconds() >= self._files_due:
            await self._publish()
        configuration = await self._read()
        if configuration.revision == self._revision:
            return False
        error = ""
        if self._can_try(configuration.proposed) or self._changes(configuration.values):
            if not await self._take_turn():
                return True
            configuration, error = await self._follow(await self._read())
        await self._report(configuration, error)
        # A proposal may have arrived during the turn, or wait for a server that is stopped here.
        self._revision = -1 if configuration.proposed else configuration.revision
        return False

    # -- from this machine to the cloud ----------------------------------------------------------

    async def _publish_addresses(self) -> None:
        """Publish this machine's IP addresses if they changed: routers can announce a prefix any time."""
        is_dual_stack = normal_host(self._agent.topology.host) == ALL_ADDRESSES
        addresses = default_route_addresses() if is_dual_stack else None
        if not self._has_published or addresses != self._addresses:
            await write_dual_stack(self._cloud, self._machine, addresses)
            self._addresses = addresses

    async def _publish(self) -> list[str]:
        """Copy local configuration edits to the cloud-wide configuration.

        After startup, only changes to referenced files count.
        Another edit may be unfinished, and no server has started with it.
        """
        self._files_due = self._clock.seconds() + FILES_INTERVAL_S
        local = shared.read_local(self._layout)
        agreed = shared.agreed_values(self._layout)
        agreed = local.values if agreed is None else agreed
        changes = shared.differences(agreed, local.values)
        if self._has_published:
            changes = {name: new for name, new in changes.items() if shared.is_file(name) and new}
            if not changes:
                return []
        is_alone = self._agent.topology.is_alone

        def merge(data: bytes) -> bytes:
            present = shared.decode(data) if data else replace(local, revision=1)
            values = shared.changed(present.values, changes)
            paths = {name: path for name, path in local.paths.items() if name in changes}
            return shared.encode(
                replace(
                    present,
                    values=values,
                    paths=present.paths | paths,
                    ports=local.ports if is_alone else present.ports,
                    revision=present.revision + (values != present.values),
                )
            )

        await update_record(self._cloud, shared.RECORD, merge)
        shared.agree(self._layout, shared.changed(agreed, changes))
        self._has_published = True
        if changes:
            self.log.info("changed for all machines: {names}", names=", ".join(changes))
        return list(changes)

    # -- from the cloud to this machine ----------------------------------------------------------

    def _changes(self, values: Values) -> Values:
        return shared.differences(shared.agreed_values(self._layout) or {}, values)

    def _can_try(self, proposed: Values) -> bool:
        """Return whether each key is used by a server that runs here. Otherwise a restart tests nothing."""
        processes = self._agent.processes
        roles = {each.rpartition("-")[0] for each in processes if processes[each].state != "down"}
        if not self._agent.topology.coordinators:
            roles |= {"coordinator", "storage"}  # With PostgreSQL, their keys have no effect.
        return bool(proposed) and all(
            name.partition(".")[0] in ("cluster", *roles) for name in proposed
        )

    async def _take_turn(self) -> bool:
        running = machines_keeping_turn(await self._cloud.view())

        def take(data: bytes) -> bytes:
            report = decode_report(data)
            if report.restarting in running - {self._machine}:
                return data
            return encode_worded(replace(report, restarting=self._machine))

        report = decode_report(await update_record(self._cloud, reports.RECORD, take))
        return report.restarting == self._machine

    async def _follow(self, configuration: CloudConfiguration) -> tuple[CloudConfiguration, str]:
        """Apply the cloud-wide settings to this machine, then test the proposed changes to them.

        Return the updated configuration, and why the shared values failed, or "".
        """
        error = await self._try(configuration.values, configuration.paths)
        if not self._can_try(configuration.proposed):
            return configuration, error
        # The proposal may correct the values that have failed.
        wanted = shared.changed(configuration.values, configuration.proposed)
        refusal = await self._try(wanted, configuration.paths)

        def decide(data: bytes) -> bytes:
            present = shared.decode(data) if data else configuration
            present = replace(present, revision=present.revision + 1)
            if refusal:
                text = f"{self._machine}: {refusal}"
                return shared.encode(replace(present, proposed={}, refusal=text))
            values = shared.changed(present.values, configuration.proposed)
            rest = shared.differences(values, shared.changed(present.values, present.proposed))
            return shared.encode(replace(present, values=values, proposed=rest))

        decided = shared.decode(await update_record(self._cloud, shared.RECORD, decide))
        if refusal and error:
            return decided, error
        return decided, await self._try(decided.values, decided.paths)

    async def _report(self, configuration: CloudConfiguration, error: str) -> None:
        """Report this machine's configuration revision, and end its turn to restart."""

        def report(data: bytes) -> bytes:
            others: ConfigurationReport = decode_report(data).without(self._machine)
            if configuration.revision >= others.revision:
                values = shared.shown(configuration)
                others = replace(others, values=values, revision=configuration.revision)
            revisions = others.revisions | {self._machine: configuration.revision}
            errors = others.errors | ({self._machine: error} if error else {})
            return encode_worded(
                replace(others, revisions=revisions, errors=errors), order="sorted"
            )

        await update_record(self._cloud, reports.RECORD, report)

    # -- restarts --------------------------------------------------------------------------------

    async def _try(self, values: Values, paths: dict[str, str]) -> str:
        """Restart the servers with these values. Return "", or the error that caused a rollback."""
        changes = self._changes(values)
        if not changes:
            return ""
        self.log.info("applying {names}", names=", ".join(changes))
        before = self._files()
        restarted: list[str] = []
        try:
            shared.begin_trial(self._layout, changes, paths)
            self._configure()
            for node_id, document in self._files().items():
                if document != before.get(node_id):
                    restarted.append(node_id)
                    await self._restart(node_id)
            await self._until_serving(restarted)
        except ConfigurationError as error:
            self.log.error("taking back {names}: {why}", names=", ".join(changes), why=str(error))
            shared.undo_trial(self._layout)
            self._configure()
            # Restart the failed server first, because the others may need it.
            for node_id in restarted[-1:] + restarted[:-1]:
                with suppress(ConfigurationError):  # The supervisor repeats the start.
                    await self._restart(node_id)
            return shortened_cause(message_of(error), MAX_ERROR_CHARACTERS)
        shared.agree(self._layout, values)
        return ""

    def _configure(self) -> None:
        domain = read_cluster(self._layout).domain
        self._agent.topology = evolve(self._agent.topology, domain=domain)
        self._agent.configure(())

    def _files(self) -> dict[str, Document]:
        """Return the file of each server, in the order of their start."""
        files = {}
        for server in self._agent.topology.servers:
            files[server.id] = read_sections(self._layout.configuration(server.id))
            files[server.id]["cluster"].pop("coordinators", None)  # Servers learn them.
        return files

    async def _restart(self, node_id: str) -> None:
        """Restart a server unless it is stopped, and wait for it. Raises ConfigurationError."""
        process = self._agent.processes.get(node_id)
        if process is None or process.state == "down":
            return
        before = await self._view(_VIEW_S if process.deaths else _FIRST_VIEW_S)
        old = {(node.id, node.incarnation) for node in before.nodes}
        await process.restart()

        async def is_back() -> bool:
            self._require_running([node_id])
            nodes = (await self._view()).nodes
            return node_id not in self._agent.processes or any(
                node.id == node_id
                and node.state != "dead"
                and (node_id, node.incarnation) not in old
                for node in nodes
            )

        async def has_copies() -> bool:
            view = await self._view()
            return bool(view.nodes) and _weak_tablets(view) <= _weak_tablets(before)

        if not await self._until(is_back):
            raise ConfigurationError(
                tr(
                    "{server} is not ready after {seconds} s",
                    server=node_id,
                    seconds=f"{START_TIMEOUT_S:g}",
                )
            )
        await self._until(has_copies)

    async def _until_serving(self, restarted: list[str]) -> None:
        """Wait for the login page to load. Raises ConfigurationError, as the next `up` would."""
        is_stopped = any(process.state == "down" for process in self._agent.processes.values())

        async def serves() -> bool:
            self._require_running(restarted)
            return is_stopped or await self._serves()

        if not await self._until(serves):
            raise ConfigurationError(tr("the login page does not load"))

    def _require_running(self, node_ids: list[str]) -> None:
        for node_id in node_ids:
            process = self._agent.processes.get(node_id)
            if process is not None and process.state != "down" and process.deaths:
                raise ConfigurationError(
                    tr(
                        "{server} does not start: {reason}",
                        server=node_id,
                        reason=process.last_exit,
                    )
                )

    async def _until(self, is_done: Callable[[], Awaitable[bool]]) -> bool:
        deadline = self._clock.seconds() + START_TIMEOUT_S
        while not await is_done():
            if self._clock.seconds() >= deadline:
                return False
            await self._pause(_POLL_S)
        return True

    async def _view(self, timeout_s: float = _VIEW_S) -> ClusterView:
        """Return the cluster view, or an empty view if no coordinator responds, as during its restart."""
        try:
            return await Deferred.fromCoroutine(self._cloud.view()).addTimeout(
                timeout_s, self._clock
            )
        except Unavailable, DeferredTimeout:
            return ClusterView([], [], [])


def machines_keeping_turn(view: ClusterView) -> set[str]:
    """Return the machines that are up or were seen recently, and so keep their turn to restart."""
    return {
        node.machine
        for node in view.nodes
        if node.role == "agent" and (node.state != "dead" or node.seen_s < TURN_LOST_AFTER_S)
    }


def _weak_tablets(view: ClusterView) -> int:
    return sum(tablet.state != "ok" for tablet in view.tablets)
