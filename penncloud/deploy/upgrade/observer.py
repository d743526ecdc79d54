"""Queries the cloud during an upgrade: its state, this machine's health, and whose turn it is to upgrade."""

from __future__ import annotations

import math
from collections.abc import AsyncIterator, Callable, Collection, Mapping
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext, suppress
from typing import Final

import msgspec

from penncloud.deploy.cloud_access import CloudAccess
from penncloud.deploy.data_directory.configuration import read_topology
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.machines.hand_over import hand_over
from penncloud.deploy.serving import probe, public_ports
from penncloud.deploy.upgrade.conditions import missing_servers, release_problem
from penncloud.deploy.upgrade.programs import UpgradeFailed
from penncloud.platform.addresses import local_address
from penncloud.platform.config import parse_address
from penncloud.platform.errors import PennCloudError
from penncloud.rpc.errors import CallFailed
from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from penncloud.services.base.upgrade_turn import TURN_RECORD, Turn, decode_turn
from penncloud.services.common import Common
from penncloud.services.health.reports import read_reports
from penncloud.store.client.directory import ClusterView, NodeInfo
from penncloud.store.coordinator.cluster_records import update_record
from penncloud.store.coordinator.machines import machine_of
from penncloud.store.table import Unavailable

_READ_S: Final = 3.0


class Observer:
    """Checks the health of this machine and the cloud during an upgrade, and holds the upgrade lock.

    `ids` are this machine's servers. A manually configured machine has no `layout`.
    """

    def __init__(
        self,
        common: Common,
        cloud: CloudAccess,
        ids: Collection[str],
        layout: Layout | None,
        report: Callable[[str], None],
    ) -> None:
        self.common = common
        self.cloud = cloud
        self.layout = layout
        self.ids = ids
        self._report = report
        self._environment = common.environment
        self._data_version = 0

    def own_servers(self, view: ClusterView) -> list[NodeInfo]:
        """Return the running servers of this machine."""
        return [node for node in view.nodes if node.id in self.ids and node.state != "dead"]

    def expected_servers(self, view: ClusterView) -> list[NodeInfo]:
        """Return the servers that have to run after a restart, even if the machine is broken now."""
        own = [node for node in view.nodes if node.id in self.ids]
        return [node for node in own if node.state != "dead" or node.role == "http"]

    def machine(self, view: ClusterView | None) -> str:
        """Return the name of this machine, which may be stopped."""
        for node in view.nodes if view else ():
            if node.id in self.ids:
                return machine_of(node)
        return self.common.cluster.machine or "this machine"

    def has_other_coordinators(self) -> bool:
        """Return whether the configuration names coordinators on several hosts."""
        return len({parse_address(each)[0] for each in self.common.cluster.coordinators}) > 1

    async def data_version(self) -> int:
        """Return the highest data format version to which a migration is known to have started."""
        with suppress(PennCloudError):
            self._data_version = (await self.common.migrations.version(_READ_S)).begun
        return self._data_version

    async def require_upgradable(self, view: ClusterView) -> None:
        """Raise UpgradeFailed unless this release can run beside the others, and be rolled back."""
        if problem := release_problem(view, self.ids):
            raise UpgradeFailed(problem)
        begun = (await self.common.migrations.version()).begun
        has_previous = any(x.data_version == COMPATIBILITY_FLOOR for x in self.own_servers(view))
        if has_previous and 0 < begun < COMPATIBILITY_FLOOR:
            raise UpgradeFailed(
                "the last upgrade is not final, so this one could not be rolled back. First run"
                " `penncloud upgrade --finalize` of the previous release"
            )

    async def problem(self, before: Mapping[str, str]) -> str:
        """Return why this machine does not serve, or "".

        See `missing_servers` for `before`, which is empty if the servers were not known.
        """
        try:
            view = await self.cloud.view()
            await self.data_version()  # The store may not answer later.
            before = before or {node.id: "" for node in self.expected_servers(view)}
            if not before:
                return "no server of this machine is running"
            if missing := missing_servers(view, before):
                return f"not running: {', '.join(missing)}"
            nodes = [node for node in view.nodes if node.id in before]
            for each in await read_reports(self._environment, nodes):
                if each.error or each.not_ready:
                    return f"{each.id}: {each.error or each.not_ready}"
            return await self._probe()
        except PennCloudError as error:
            return str(error)

    async def _probe(self) -> str:
        if self.layout is None or (topology := read_topology(self.layout)) is None:
            return ""
        host = local_address(topology.host)
        return await probe(self._environment.reactor, host, public_ports(self.layout))

    def handed_over(self) -> AbstractAsyncContextManager[None]:
        if self.layout is None:
            return nullcontext()
        reason = "it is being upgraded"
        return hand_over(self._environment, self.layout, self.cloud, reason, self._report)

    @asynccontextmanager
    async def turn(self, machine: str, duration_s: float) -> AsyncIterator[None]:
        """Hold the upgrade lock, so that no other machine is upgraded. Raises UpgradeFailed, Unavailable."""
        now = self._environment.now()

        def take(value: bytes) -> bytes:
            turn = decode_turn(value)
            if turn.machine != machine and turn.until > now:
                raise UpgradeFailed(
                    f"{turn.machine} is being upgraded: wait until that is done. If its command was"
                    f" killed, repeat it there, or wait {math.ceil((turn.until - now) / 60)} minutes"
                )
            return msgspec.json.encode(Turn(machine, now + duration_s))

        try:
            await update_record(self.cloud, TURN_RECORD, take)
        except CallFailed:  # With PostgreSQL, a host that is configured by hand has no records.
            self._report("Upgrade no other machine meanwhile: this cloud cannot check that.")
        try:
            yield
        finally:
            await self.end_turn(machine)

    async def record(self, actor: str, action: str, target: str, outcome: str) -> None:
        """Write a change of the release to the audit log."""
        audit = self.common.audit
        await audit.finish(await audit.start(actor, action, target), outcome)

    async def end_turn(self, machine: str) -> None:
        with suppress(CallFailed, Unavailable):
            await update_record(
                self.cloud, TURN_RECORD, lambda x: b"" if decode_turn(x).machine == machine else x
            )
