"""The RPC call with which frontends run the machines' relays for calls, and the findings about those."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import Listed, tr
from penncloud.rpc.errors import RpcError
from penncloud.services.base.agents import call_agent, live_agents
from penncloud.services.base.concurrency import gather
from penncloud.services.base.findings import Finding
from penncloud.store.client.directory import ClusterView, NodeInfo
from penncloud.store.coordinator.machines import machine_of

# An agent waits this long for a relay that is starting.
START_S: Final = 5.0
# Debian's own service would take the port.
INSTALL_COMMAND: Final = "systemctl mask coturn && apt install coturn"


class RunRelay(msgspec.Struct, tag="agent-run-relay", frozen=True):
    """RPC request: run the machine's relay with this secret, or stop it for "".

    Unless the console has `switched_on` calls, the agent obeys its `disabled_parts`, which commands may lack.
    """

    secret: str
    switched_on: bool = False

    def __repr__(self) -> str:
        return type(self).__name__


class RelayReport(msgspec.Struct, tag="agent-relay-report", frozen=True):
    """The response to `RunRelay`. `port` is 0 if the machine is not meant to run a relay.

    host: the machine's address among the others.
    has_tls: the load balancer accepts TURN over TLS.
    failure: why the relay keeps ending.
    """

    host: str = ""
    port: int = 0
    has_tls: bool = False
    is_installed: bool = True
    failure: str = ""

    @property
    def is_working(self) -> bool:
        return self.is_installed and not self.failure


async def run_relays(
    environment: Environment, view: ClusterView, call: RunRelay
) -> dict[str, RelayReport]:
    """Send the call to all agents. Return the reports of the machines that should have a relay, by name."""

    async def ask(agent: NodeInfo) -> RelayReport:
        try:
            return await call_agent(environment, agent, call, RelayReport, 2 * START_S)
        except RpcError:  # Other checks report agents that do not answer, or have an older release.
            return RelayReport()

    agents = sorted(live_agents(view), key=machine_of)
    reports = zip(agents, await gather(map(ask, agents)), strict=True)
    return {machine_of(agent): report for agent, report in reports if report.port}


def relay_findings(reports: Mapping[str, RelayReport]) -> list[Finding]:
    subject, found = tr("relay for calls"), []
    for machine, report in reports.items():
        if not report.is_installed:
            text = tr(
                "coturn is not installed on {machine}, so calls between networks may fail",
                machine=machine,
            )
            advice = tr("run `{command}` there", command=INSTALL_COMMAND)
            found.append(Finding("warn", subject, text, advice, machine))
        elif report.failure:
            text = tr("it does not start on {machine}: {why}", machine=machine, why=report.failure)
            advice = tr(
                "if another program has port {port}, stop that program or change turn_port in [lb]",
                port=str(report.port),
            )
            found.append(Finding("warn", subject, text, advice, machine))
    ports = sorted({each.port for each in reports.values() if each.is_working})
    if len(ports) > 1:
        text = tr("the machines use different ports: {ports}", ports=Listed.of(map(str, ports)))
        advice = tr("set the same turn_port in [lb] on each machine")
        found.append(Finding("warn", subject, text, advice, "ports"))
    elif ports:
        text = tr(
            "it listens on port {port}, which firewalls have to allow for UDP and TCP",
            port=str(ports[0]),
        )
        found.append(Finding("ok", subject, text))
    return found
