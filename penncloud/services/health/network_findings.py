"""Checks that a machine has a public address and can send outbound mail. Problems are only warnings."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final

from attrs import frozen

from penncloud.platform.addresses import ip_version, is_public
from penncloud.platform.config import Smtp, parse_address
from penncloud.platform.dns.lookups import DnsClient, LookupFailed
from penncloud.platform.environment import Environment
from penncloud.platform.i18n import Listed, tr
from penncloud.rpc.endpoints import can_connect
from penncloud.rpc.errors import RpcError
from penncloud.services.base.agents import call_agent, live_agents
from penncloud.services.base.concurrency import both, gather
from penncloud.services.base.findings import Finding
from penncloud.services.cluster.agent_calls import (
    CheckNetwork,
    NetworkFindings,
)
from penncloud.services.formats.addresses import ascii_domain
from penncloud.store.client.directory import ClusterView, NodeInfo
from penncloud.store.coordinator.machines import machine_of

# A mail server on another port gets no mail from the internet, and is not checked.
SMTP_PORT: Final = 25
_CONNECT_TIMEOUT_S: Final = 5.0
# Two lookups and a connection.
_CALL_TIMEOUT_S: Final = 30.0
# RFC 2606, RFC 6762, RFC 8375, and ICANN's domain for private use.
_RESERVED_DOMAINS: Final = (
    *(
        ".example.com",
        ".example.net",
        ".example.org",
        ".example",
        ".invalid",
        ".localhost",
        ".test",
    ),
    *(".local", ".home.arpa", ".internal"),
)
_SMART_HOST: Final = tr(
    "send through a provider: `penncloud settings --set smtp.smart_host=HOST:587`"
)


def subject_of(machine: str) -> str:
    return tr("network of {machine}", machine=machine)


async def ask_machines(
    environment: Environment, view: ClusterView
) -> tuple[list[Finding], set[str]]:
    """Collect the results of the network checks that each mail machine's agent runs locally.

    Return the findings, and the subjects of the machines that did not respond.
    """
    machines = {machine_of(x) for x in view.nodes if x.role == "smtp" and x.port == SMTP_PORT}

    async def ask(agent: NodeInfo) -> list[Finding]:
        try:
            answer = await call_agent(
                environment, agent, CheckNetwork(), NetworkFindings, _CALL_TIMEOUT_S
            )
        except RpcError:
            return []  # Other checks report a machine that is down.
        return answer.findings

    answers = await gather(ask(each) for each in live_agents(view) if machine_of(each) in machines)
    findings = [each for answer in answers for each in answer]
    return findings, set(map(subject_of, machines)) - {each.subject for each in findings}


@frozen
class NetworkCheck:
    """Checks the network of the local machine. `addresses` are those on which its mail server listens."""

    _reactor: Any
    _dns: DnsClient
    _machine: str
    _addresses: Sequence[str]
    _domain: str
    _smtp: Smtp

    async def run(self) -> list[Finding]:
        return list(await both(self._check_address(), self._check_sending()))

    async def check_pointers(self) -> list[Finding]:
        """Check the PTR records of a new machine. `RecordChecker` does so once it is in DNS."""
        findings, name = [], self._hostname
        for address in () if self._smtp.smart_host else filter(is_public, self._addresses):
            advice = tr(
                "set it to {name} with the provider of the IP address, or {alternative}",
                name=name,
                alternative=_SMART_HOST,
            )
            try:
                found = await self._dns.names(address)
                names = ", ".join(found)
                text = (
                    tr("the PTR record of {address} is {names}", address=address, names=names)
                    if found
                    else tr("the PTR record of {address} is missing", address=address)
                )
            except LookupFailed:
                found, text = (
                    [],
                    tr("the PTR record of {address} cannot be looked up", address=address),
                )
            findings.append(self._finding("ptr", text, "" if name in found else advice))
        return findings

    def closed_for_ipv6(self, routed: Sequence[str], remedy: str) -> Finding:
        """Report a machine that listens only for IPv4. `routed` are the addresses of its default routes."""
        if found := [each for each in routed if ip_version(each) == 6]:
            text = tr(
                "has the address {address}, but its ports are closed for IPv6", address=found[0]
            )
            return self._finding(
                "ipv6", text, tr("to open them on all addresses, {remedy}", remedy=remedy)
            )
        text = tr("has no route for IPv6; to open the ports for it anyway, {remedy}", remedy=remedy)
        return self._finding("ipv6", text)

    @property
    def _hostname(self) -> str:
        return ascii_domain((self._smtp.hostname or self._domain).removesuffix(".")).lower()

    def _finding(self, key: str, text: str, advice: str = "") -> Finding:
        return Finding("warn" if advice else "ok", subject_of(self._machine), text, advice, key)

    async def _check_address(self) -> Finding:
        if public := ", ".join(filter(is_public, self._addresses)):
            return self._finding(
                "address", tr("has the public address {addresses}", addresses=public)
            )
        if not self._addresses:
            advice = tr("give the machine an address and a default route")
            return self._finding("address", tr("has no route to the internet"), advice)
        addresses, name = ", ".join(self._addresses), self._hostname
        ipv4, ipv6 = await self._look_up(name)
        if router := ", ".join(filter(is_public, ipv4 + ipv6)):
            text = tr(
                "has the private address {addresses}; {name} leads to {router}, which has to forward "
                "the ports",
                addresses=addresses,
                name=name,
                router=router,
            )
            return self._finding("address", text)
        advice = tr(
            "forward the cloud's ports from a public IP address, and publish that address for "
            "{name}: manually, or with `penncloud dns address {machine} ADDRESS`. A cloud used "
            "only on a local network needs neither",
            name=name,
            machine=self._machine,
        )
        return self._finding(
            "address",
            tr(
                "has the private address {addresses}, which the internet cannot reach",
                addresses=addresses,
            ),
            advice,
        )

    async def _check_sending(self) -> Finding:
        smtp = self._smtp
        if smtp.smart_host:
            return await self._check_smart_host()
        port = smtp.relay_port
        if reason := self._reason_not_to_probe():
            return self._finding(
                "sending",
                tr("outgoing port {port} is not checked: {reason}", port=port, reason=reason),
            )
        found = await gather(self._mail_servers(each) for each in smtp.probe_domains)
        servers = [each for addresses in found for each in addresses]
        domains = Listed.of(smtp.probe_domains, "or")
        if not servers:
            text = tr(
                "outgoing port {port} cannot be checked: DNS gives no mail server of {domains}",
                port=port,
                domains=domains,
            )
            advice = tr("check the DNS servers, or `resolver` and `probe_domains` in [smtp]")
            return self._finding("sending", text, advice)
        if any(await gather(self._can_connect(each, smtp.relay_port) for each in servers)):
            return self._finding("sending", tr("port {port} leads out", port=port))
        text = tr(
            "port {port} does not lead out, so mail to others waits: no server of {domains} "
            "answers",
            port=port,
            domains=domains,
        )
        advice = tr(
            "open the port in your firewall, ask your hosting company to open it, or {alternative}",
            alternative=_SMART_HOST,
        )
        return self._finding("sending", text, advice)

    def _reason_not_to_probe(self) -> str:
        if not self._smtp.probe_domains:
            return tr("probe_domains in [smtp] is empty")
        # Trial clouds connect only to servers that were configured.
        domain = self._domain.lower().removesuffix(".")
        is_trial = "." not in domain or f".{domain}".endswith(_RESERVED_DOMAINS)
        if is_trial and self._smtp.probe_domains == Smtp().probe_domains:
            return tr(
                "{domain} is not a domain on the internet, and probe_domains in [smtp] is not set",
                domain=domain,
            )
        return ""

    async def _check_smart_host(self) -> Finding:
        server = self._smtp.smart_host
        if await self._can_connect(*parse_address(server)):
            return self._finding(
                "sending", tr("reaches {server}, which sends its mail", server=server)
            )
        advice = tr("correct `smart_host` in [smtp], or open its port in your firewall")
        return self._finding(
            "sending", tr("does not reach {server}, so mail to others waits", server=server), advice
        )

    async def _can_connect(self, host: str, port: int) -> bool:
        return await can_connect(self._reactor, host, port, _CONNECT_TIMEOUT_S)

    async def _mail_servers(self, domain: str) -> list[str]:
        """Return up to one IPv4 and one IPv6 address of a domain's preferred MX host."""
        try:
            hosts = [host for _, host in await self._dns.mail_servers(domain)]
        except LookupFailed:
            return []
        ipv4, ipv6 = await self._look_up(hosts[0] if hosts else domain)  # RFC 5321, 5.1
        return ipv4[:1] + ipv6[:1]

    async def _look_up(self, name: str) -> tuple[list[str], list[str]]:
        async def texts(lookup: Any) -> list[str]:
            with suppress(LookupFailed):
                return [str(each) for each in await lookup(name)]
            return []

        return await both(texts(self._dns.ipv4_addresses), texts(self._dns.ipv6_addresses))
