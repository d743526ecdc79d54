"""The release that each machine runs, from the metrics of its servers."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from twisted.internet.defer import Deferred

from penncloud.platform.environment import Environment
from penncloud.platform.releases import Release, date_of
from penncloud.services.base.concurrency import gather
from penncloud.services.health.reports import ServerReport, read_reports
from penncloud.store.client.directory import NodeInfo
from penncloud.store.coordinator.machines import Machine, by_machine

_METRIC: Final = "penncloud_release_seconds"
# A firewall may drop the connections to metrics ports.
_PATIENCE_S: Final = 2.0


def machine_releases(
    nodes: Sequence[NodeInfo], reports: Mapping[str, ServerReport]
) -> dict[str, Release]:
    """Return the oldest release on each machine that has reported one. `reports` are by server id."""
    found = {}
    for machine in by_machine(nodes):
        own = [_release(reports[node.id]) for node in machine.nodes if node.id in reports]
        if known := [each for each in own if each.version]:
            found[machine.name] = min(known, key=lambda each: each.date)
    return found


def _release(report: ServerReport) -> Release:
    date = report.highest(_METRIC) or date_of(report.version)
    return Release(report.version, report.info(_METRIC).get("build", ""), date)


async def read_releases(environment: Environment, nodes: Sequence[NodeInfo]) -> dict[str, Release]:
    """Ask one server of each machine. Machines that do not answer soon are left out."""

    async def ask(machine: Machine) -> list[ServerReport]:
        live = [node for node in machine.nodes if node.state == "live" and node.metrics_port]
        reading = Deferred.fromCoroutine(read_reports(environment, live[:1]))
        return await reading.addTimeout(_PATIENCE_S, environment.reactor, lambda *_: [])

    answers = await gather(map(ask, by_machine(nodes)))
    return machine_releases(nodes, {each.id: each for answer in answers for each in answer})
