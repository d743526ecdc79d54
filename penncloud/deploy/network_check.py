"""Checks the network of the machine in a data directory, for its agent, `setup` and `join`."""

from __future__ import annotations

from contextlib import suppress

from penncloud.deploy.configuration import read_topology
from penncloud.deploy.layout import Layout
from penncloud.deploy.topology import Topology
from penncloud.platform.addresses import default_route_addresses, is_loopback
from penncloud.platform.config import Smtp, read_file, section
from penncloud.platform.dns import DnsClient, LookupFailed, configured_resolver, host_addresses
from penncloud.platform.environment import Environment
from penncloud.services.base.findings import Finding
from penncloud.services.health.network_findings import SMTP_PORT, NetworkCheck


async def check_network(
    environment: Environment, layout: Layout, *, with_pointers: bool = False
) -> list[Finding]:
    """Return nothing unless the machine takes mail from others on port 25. Raises ConfigurationError."""
    topology, path = read_topology(layout), layout.first_configuration("smtp")
    if topology is None or is_loopback(topology.host) or not path.exists():
        return []
    smtp = section(Smtp, read_file(str(path)).get("smtp", {}), f"{path}: [smtp]")
    if smtp.port != SMTP_PORT:
        return []
    reactor = environment.reactor
    dns = DnsClient(configured_resolver(reactor, smtp.resolver, is_public=True))
    addresses = await _own_addresses(environment, topology)
    check = NetworkCheck(reactor, dns, topology.machine, addresses, topology.domain, smtp)
    return await check.run() + (await check.check_pointers() if with_pointers else [])


async def _own_addresses(environment: Environment, topology: Topology) -> list[str]:
    listens_everywhere = topology.host in ("0.0.0.0", "::")
    found = default_route_addresses() if listens_everywhere else []
    host = topology.public_host if listens_everywhere else topology.host
    with suppress(LookupFailed):
        found += await host_addresses(environment.reactor, host.strip("[]"))
    return [each for each in dict.fromkeys(found) if not is_loopback(each)]
