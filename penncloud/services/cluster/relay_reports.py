"""What the agents report about their machines' relays for calls, and the secret of those relays."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from penncloud.platform.i18n import Listed, tr
from penncloud.services.base.findings import Finding
from penncloud.services.base.signed_tokens import SignedTokens
from penncloud.services.cluster.floating_address import running_agents
from penncloud.store.client.directory import ServerDirectory
from penncloud.store.coordinator.cluster_records import PUBLIC

# The name of the machine follows. A machine that is not meant to run a relay has no record.
RECORD: Final = f"{PUBLIC}relays/"
# Debian's own service would take the port, and relay for everybody.
INSTALL_COMMAND: Final = "systemctl mask coturn && apt install coturn"


class RelayReport(msgspec.Struct, frozen=True):
    """An agent's report. `host` is the machine's address among the others.

    https_port: where the load balancer accepts TURN over TLS, or 0.
    failure: why the relay keeps ending.
    """

    host: str
    port: int
    https_port: int = 0
    is_installed: bool = True
    failure: str = ""

    @property
    def is_working(self) -> bool:
        return self.is_installed and not self.failure


async def read_secret(tokens: SignedTokens) -> str:
    """Return the secret from which passwords for the relays are derived. Raises Unavailable."""
    return await tokens.sign("relay secret")


async def read_relays(directory: ServerDirectory) -> dict[str, RelayReport]:
    """Return the reports of the running machines, by name. Raises CallFailed, Unavailable."""
    records = await directory.read_records(RECORD)
    if not records:
        return {}
    running = running_agents((await directory.view()).nodes)
    return {
        machine: msgspec.json.decode(record.value, type=RelayReport)
        for machine in sorted(running)
        if (record := records.get(RECORD + machine))
    }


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
