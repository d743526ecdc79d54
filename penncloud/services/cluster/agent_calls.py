"""RPC calls from frontends to machine agents. `deploy.agents.network_calls` handles them.

Some of them change DNS, because the agent has the provider's key. See `deploy.dns.calls`.
"""

from __future__ import annotations

from typing import Final

import msgspec

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.rpc.errors import CallFailed, Disconnected, RpcError
from penncloud.services.base.agents import call_agent, live_agents
from penncloud.services.base.edits import EditConflict, FieldConflict
from penncloud.services.base.findings import Finding
from penncloud.services.cluster.dns_report import DnsReport, Provider
from penncloud.store.client.directory import ServerDirectory

# Less than a load balancer waits for a page.
CALL_TIMEOUT_S: Final = 100.0
NO_TICKET: Final = "NO_TICKET"
# The addresses of a machine were changed elsewhere. The error text has the current addresses.
OTHER_ADDRESSES: Final = "OTHER_ADDRESSES"


class CheckNetwork(msgspec.Struct, tag="agent-check-network", frozen=True):
    """RPC request: check the machine's public address, and whether it can send outbound mail."""


class NetworkFindings(msgspec.Struct, tag="agent-network-findings", frozen=True):
    findings: list[Finding]


class ListLeftovers(msgspec.Struct, tag="agent-list-leftovers", frozen=True):
    """RPC request: list the earlier data that was set aside on the machine."""


class Leftover(msgspec.Struct, frozen=True):
    """A file or directory that no purge reaches. `contents` is a noun phrase."""

    path: str
    contents: str


class Leftovers(msgspec.Struct, tag="agent-leftovers", frozen=True):
    leftovers: list[Leftover]


class GuardedCall(msgspec.Struct, frozen=True):
    """An RPC request by the administrator `actor`, authorized by the password for adding machines."""

    actor: str
    password: str

    def __repr__(self) -> str:
        return type(self).__name__


class PreviewDns(GuardedCall, tag="agent-dns-preview", frozen=True):
    """RPC request: preview connecting a DNS provider. The agent keeps the API key for `ConnectDns`."""

    provider: Provider
    ttl_s: int
    spf_includes: tuple[str, ...]


class ConnectDns(msgspec.Struct, tag="agent-dns-connect", frozen=True):
    """RPC request: connect the previewed DNS provider, overwriting entries in `replace`. Error: NO_TICKET."""

    actor: str
    ticket: str
    replace: list[str]


class ReplaceDns(GuardedCall, tag="agent-dns-replace", frozen=True):
    ids: list[str]


class SetDnsAddresses(GuardedCall, tag="agent-dns-addresses", frozen=True):
    machine: str
    addresses: list[str]
    base: str = ""  # with a field for each machine, see `base.edits`


class DisconnectDns(GuardedCall, tag="agent-dns-disconnect", frozen=True):
    pass


class SetDnsChallenges(msgspec.Struct, tag="agent-dns-challenges", frozen=True):
    """RPC request: replace the ACME TXT records, by host. Returns once the DNS provider has them."""

    texts: dict[str, list[str]]


class DnsAnswer(msgspec.Struct, tag="agent-dns-answer", frozen=True):
    """Response to a DNS call. `report` is a preview with its `ticket`, or the new state if already known."""

    report: DnsReport | None = None
    ticket: str = ""


DnsCall = GuardedCall | ConnectDns | SetDnsChallenges
DNS_CALLS: Final[tuple[type[DnsCall], ...]] = (
    PreviewDns,
    ConnectDns,
    ReplaceDns,
    SetDnsAddresses,
    DisconnectDns,
    SetDnsChallenges,
)


class DnsCallFailed(PennCloudError):
    """An agent could not execute a DNS call. The message says why."""


async def call_dns(
    environment: Environment, directory: ServerDirectory, call: DnsCall
) -> DnsAnswer:
    """Send a DNS RPC to the first agent that supports it. Raises DnsCallFailed, EditConflict, Unavailable."""
    reason: str = tr(
        "this needs an upgraded machine that was set up with `penncloud setup`, `up` or `join`"
    )
    for agent in live_agents(await directory.view()):
        try:
            return await call_agent(environment, agent, call, DnsAnswer, CALL_TIMEOUT_S)
        except CallFailed as error:
            if error.code == OTHER_ADDRESSES and isinstance(call, SetDnsAddresses):
                conflict = FieldConflict(call.machine, ", ".join(call.addresses), error.text)
                raise EditConflict([conflict]) from error
            if error.code == NO_TICKET:
                reason = error.text
            elif error.code != "BAD_MESSAGE":
                raise DnsCallFailed(error.text) from error
        except Disconnected:
            reason = tr("the agent {server} is not responding", server=agent.id)
        except RpcError as error:
            raise DnsCallFailed(
                tr(
                    "the agent {server} has not confirmed this: {reason}",
                    server=agent.id,
                    reason=error,
                )
            ) from error
    raise DnsCallFailed(reason)
