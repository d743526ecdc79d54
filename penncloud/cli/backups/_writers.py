"""Stops the servers that write data for a restore, and starts them again."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from attrs import field, frozen
from msgspec.structs import replace
from twisted.internet.task import deferLater

from penncloud.deploy.agent_client import AgentControl
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.rpc.errors import RpcError
from penncloud.rpc.registration import DATA_ROLES
from penncloud.services.backups.plan.state import STOPPED
from penncloud.services.base.restoration import BACKUPS_ROW
from penncloud.services.health.reports import is_running, read_reports
from penncloud.store.client.directory import NodeInfo, ServerDirectory
from penncloud.store.table import Table, Unavailable

SERVING_WAIT_S: Final = 300.0
_POLL_S: Final = 0.2


@frozen
class Pause:
    """Stops and restarts servers. It records their ids, so that a repeated restore starts them too."""

    _table: Table
    _directory: ServerDirectory
    _control: AgentControl
    _report: Callable[[str], None]
    not_started: list[str] = field(init=False, factory=list)

    async def begin(self, writers: Sequence[str]) -> None:
        row = BACKUPS_ROW.open(self._table)
        if writers:
            await row.put(STOPPED, tuple(sorted({*await row.get(STOPPED, ()), *writers})))
        for node_id in writers:
            self._report(f"Stopping {node_id}")
            await self._control.stop(node_id)

    async def end(self, writers: Sequence[str]) -> list[NodeInfo]:
        """Start the stopped servers. Return the ones that an interrupted restore had stopped."""
        for node_id in writers:
            self._report(f"Starting {node_id}")
            await self._control.start(node_id)
        row = BACKUPS_ROW.open(self._table)
        earlier = set(await row.get(STOPPED, ())) - set(writers)
        started = []
        for node in (await self._directory.view()).nodes:
            if node.id in earlier:
                self._report(f"Starting {node.id}")
                try:
                    await self._control.start(node.id)
                except PennCloudError as error:  # Its machine may have failed since.
                    self._report(f"{node.id} has not started: {error}")
                    self.not_started.append(node.id)
                else:
                    started.append(replace(node, state="live"))
        await self.forget()
        return started

    async def forget(self) -> None:
        """End the pause without starting a server."""
        await BACKUPS_ROW.open(self._table).delete(STOPPED)


async def running_writers(directory: ServerDirectory, control: AgentControl) -> Sequence[str]:
    """Return the ids of web frontends and mail servers that are running or will be restarted."""
    view = await directory.view()
    found = {
        node.id
        for node in view.nodes
        if node.role in DATA_ROLES and node.state in ("live", "suspected")
    }
    for agent in {node.agent for node in view.nodes if node.agent}:
        try:
            servers = await control.servers(agent)
        except RpcError:
            continue  # The host is down.
        found |= {each.id for each in servers if each.role in DATA_ROLES and each.state != "down"}
    return sorted(found)


async def wait_until_serving(
    environment: Environment, directory: ServerDirectory, before: Sequence[NodeInfo]
) -> None:
    """Wait until the frontends and mail servers that ran `before` have started again. Raises Unavailable."""
    clock = environment.reactor
    deadline = clock.seconds() + SERVING_WAIT_S
    old = {x.id: x.incarnation for x in before if x.role in DATA_ROLES and is_running(x)}
    waiting = sorted(old)
    while waiting:
        if clock.seconds() >= deadline:
            raise Unavailable(
                f"the data is restored, but these servers are not ready after {SERVING_WAIT_S:g} s:"
                f" {', '.join(waiting)}; see `penncloud doctor`"
            )
        await deferLater(clock, _POLL_S)
        with suppress(Unavailable):
            waiting = await _not_ready(environment, (await directory.view()).nodes, old)


async def _not_ready(
    environment: Environment, nodes: Sequence[NodeInfo], old_incarnations: dict[str, int]
) -> list[str]:
    # A server registers when it listens.
    started = [
        node
        for node in nodes
        if node.state == "live" and old_incarnations.get(node.id) not in (None, node.incarnation)
    ]
    if missing := old_incarnations.keys() - {node.id for node in started}:
        return sorted(missing)
    if any(node.role == "http" and node.enabled for node in started):
        # Load balancers notice a new frontend later.
        started += [node for node in nodes if node.role == "lb"]
    # A firewall may hide the metrics ports from this machine, so a missing report counts as ready.
    return [each.id for each in await read_reports(environment, started) if each.not_ready]
