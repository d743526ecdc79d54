"""Reads the inputs for DNS: the configuration, the DKIM keys, and the addresses of all machines."""

from __future__ import annotations

import re
import socket
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from ipaddress import ip_address, ip_interface
from itertools import chain
from typing import Final
from urllib.parse import urlsplit

from msgspec.structs import replace
from twisted.internet.abstract import isIPAddress

from penncloud.deploy import serving
from penncloud.deploy.cloud_access import CloudAccess, as_administrator
from penncloud.deploy.data_directory.configuration import (
    chosen_url,
    current_value,
    read_cluster,
    read_topology,
)
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.dns.lexicon import LexiconZones
from penncloud.deploy.dns.plan import Owned, revocations
from penncloud.deploy.dns.rfc2136 import Rfc2136Zones
from penncloud.deploy.dns.state import DnsState
from penncloud.deploy.dns.wanted import Site
from penncloud.deploy.dns.zones import Zones, is_within
from penncloud.platform.addresses import (
    default_route_addresses,
    ip_version,
    is_loopback,
    is_public,
    is_wildcard,
    parse_ip,
)
from penncloud.platform.dns.dns_record import DnsRecord
from penncloud.platform.dns.lookups import DnsClient
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.cluster.dns_report import Provider
from penncloud.services.cluster.floating_address import Floating, read_floating
from penncloud.services.formats.addresses import ascii_domain
from penncloud.services.mail.authentication.dkim_keys import DkimKeys
from penncloud.services.mail.authentication.sts_policies import configured_policy
from penncloud.services.mail.authentication.wanted_records import dkim_record
from penncloud.store.client.connect import connect_table, started
from penncloud.store.client.directory import ClusterView
from penncloud.store.client.store_table import StoreTable
from penncloud.store.coordinator.dual_stack_machines import read_dual_stack
from penncloud.store.coordinator.machines import machine_of

# After this time in DNS, all mail servers have seen a new key, and sign with it.
KEY_SETTLED_S: Final = 86_400.0
# Frontends can write the keys, and must not choose other names in the zone that way.
_SELECTOR: Final = re.compile(r"[0-9]{8}-[0-9a-f]{4}")
_HOST: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9.-]*")
_LOOKUP_KEPT_S: Final = 300.0


class Machine:
    """Reads what DNS management needs: this machine's settings, the DKIM keys and all machines' addresses.

    Methods raise PennCloudError.
    """

    def __init__(
        self, environment: Environment, layout: Layout, cloud: CloudAccess, table: StoreTable
    ) -> None:
        topology = read_topology(layout)
        if topology is None:
            raise ConfigurationError(f"{layout.root} is not the data directory of a cloud")
        self.environment = environment
        self.cloud = cloud
        self.name = topology.machine
        self.audit = AuditLog(table, environment)
        self._listens_everywhere = is_wildcard(topology.host)
        self._layout = layout
        self._table = table
        self._keys: dict[str, DkimKeys] = {}
        self._lookups: dict[str, tuple[float, list[str]]] = {}

    def use_coordinators(self, addresses: Sequence[str]) -> None:
        """Connect to the store through these coordinators, as the configured ones may be gone."""
        self._table.use_coordinators(addresses)

    def zones(self, provider: Provider) -> Zones:
        if provider.name == "rfc2136":
            return Rfc2136Zones(self.environment.reactor, provider.server, provider.key)
        return LexiconZones(self.environment.reactor, provider)

    async def probe(self, name: str, view: ClusterView) -> str:
        """Return why a machine cannot serve, or "". See `serving.probe`."""
        ports = serving.public_ports(self._layout)
        nodes = [each for each in view.nodes if machine_of(each) == name]
        web, mail = ([each.port for each in nodes if each.role == role] for role in ("lb", "smtp"))
        if any(its and not {each.port for each in ports} & set(its) for its in (web, mail)):
            # It has other ports than this machine, and the view has only these.
            ports = [replace(ports[0], port=each) for each in web[:1]]
            ports += [serving.PublicPort("smtp", each) for each in mail[:1]]
        return await serving.probe(self.environment.reactor, agent_hosts(view)[name], ports)

    def withdrawal(self) -> str:
        return serving.withdrawal(self._layout)

    def site(self) -> Site:
        cluster = read_cluster(self._layout)
        certified = [_name(each) for each in cluster.acme_names]
        mail_host = _name(self._setting("smtp", "hostname") or cluster.domain)
        domains = list(dict.fromkeys(map(_name, cluster.domains)))
        accepted = current_value(self._layout, (), "http", "host_names") or ()
        names = (each.lower().removesuffix(".") for each in accepted if _HOST.fullmatch(each))
        named = [each for each in names if any(is_within(each, domain) for domain in domains)]
        hosts = list(dict.fromkeys([*certified, *named, mail_host]))

        def public(key: str) -> str:
            """Return a setting's URL with the public host name.

            Without `acme_names`, the configured URLs have the address of one machine.
            """
            url = urlsplit(self._setting("http", key))
            return f"{url.scheme}://{hosts[0]}{f':{url.port}' if url.port else ''}"

        # Its name gets no address, because the proxy or tunnel can be elsewhere.
        chosen = chosen_url(self._layout)
        name = urlsplit(chosen).hostname or ""
        web_url = chosen if "." in name and not isIPAddress(name) else ""
        return Site(
            domains=domains,
            hosts=hosts,
            mail_host=mail_host,
            web_url=web_url or public("lb_url"),
            service_urls=[public("imap_url"), public("submission_url")],
            policy=configured_policy(cluster, [mail_host]),
            certified_hosts=certified,
            smart_host=self._setting("smtp", "smart_host"),
            has_old_server=bool(self._setting("smtp", "old_server")),
            has_web_name=bool(certified or accepted or web_url)
            or urlsplit(self._setting("http", "lb_url")).hostname in hosts,
        )

    def _setting(self, section: str, key: str) -> str:
        return str(current_value(self._layout, (), section, key) or "")

    async def key_records(self, site: Site, owned: Mapping[str, Owned]) -> list[DnsRecord]:
        """Return the DKIM records to publish, deleting an old key once its successor has long been in DNS."""
        records = []
        for domain in site.domains:
            if domain not in self._keys:
                no_dns = DnsClient(None)
                self._keys[domain] = DkimKeys(self._table, self.environment, no_dns, domain)
            keys = [
                x for x in (await self._keys[domain].all())[-2:] if _SELECTOR.fullmatch(x.selector)
            ]
            newest = owned.get(dkim_record(keys[1]).key) if len(keys) == 2 else None
            if newest and newest.is_published_for(KEY_SETTLED_S, self.environment.now()):
                await self._keys[domain].forget_predecessor(keys[1])
            records += [dkim_record(each) for each in keys]
            records += revocations(domain, await self._keys[domain].revoked(), records, owned)
        return records

    async def floating_addresses(self, state: DnsState) -> list[str]:
        """Return the IP addresses to publish in DNS for a cloud that uses a floating IP.

        These are the addresses of the router in front of it, or else the floating address while it works.
        """
        floating = await read_floating(self.cloud)
        if floating is None:
            return []
        if router := router_addresses(floating, state.addresses):
            return router
        address, reports = floating.setting.address, floating.reports.values()
        # While it moves, no machine has it.
        is_moving = any(each.record.value == address for each in state.owned.values()) and not all(
            each.defect for each in reports
        )
        return [address] if is_moving or any(each.holds for each in reports) else []

    async def addresses(
        self, view: ClusterView, given: Mapping[str, Sequence[str]]
    ) -> dict[str, list[str]]:
        """Return the addresses at which users reach each machine.

        Users of a public address cannot reach a private one, so these are not mixed unless they are given.
        """
        routed = await read_dual_stack(self.cloud)
        found = {
            name: list(
                given.get(name)
                or _with_routed(await self._addresses_of(host), routed.get(name, ()))
            )
            for name, host in agent_hosts(view).items()
        }
        # Those of a removed machine count, too: the users are still on the internet.
        if not any(map(is_public, chain(*found.values(), *given.values()))):
            return found
        return {
            name: [each for each in addresses if name in given or is_public(each)]
            for name, addresses in found.items()
        }

    async def _addresses_of(self, host: str) -> list[str]:
        if is_loopback(host) and self._listens_everywhere:
            return [each for each in default_route_addresses() if ip_version(each) == 4]
        if address := parse_ip(host):
            return [str(address)]
        now: float = self.environment.reactor.seconds()
        due, addresses = self._lookups.get(host, (now, []))
        if now >= due:
            with suppress(OSError):
                found = await self.environment.run_in_thread(socket.getaddrinfo, host, None)
                # Debian's hosts file has a loopback address for the machine's own name.
                addresses = sorted(
                    x for x in {str(each[4][0]) for each in found} if not is_loopback(x)
                )
            self._lookups[host] = (now + _LOOKUP_KEPT_S, addresses)
        return addresses


def _with_routed(advertised: list[str], routed: Sequence[str]) -> list[str]:
    """Add the default routes' addresses, unless an equally public one of that IP version is advertised."""
    return advertised + [
        each
        for each in routed
        if not any(
            ip_version(x) == ip_version(each) and is_public(x) >= is_public(each)
            for x in advertised
        )
    ]


@asynccontextmanager
async def open_machine(
    environment: Environment, layout: Layout, cloud: CloudAccess
) -> AsyncIterator[Machine]:
    """Connect to the store, and yield a reader of the settings, keys and addresses to publish in DNS.

    Raises ConfigurationError.
    """
    cluster = read_cluster(layout)
    async with started(connect_table(as_administrator(environment, cluster), cluster)) as table:
        yield Machine(environment, layout, cloud, table)


def agent_hosts(view: ClusterView) -> dict[str, str]:
    """Return the address of each machine within the cloud, by name."""
    return dict(sorted((machine_of(x), x.host) for x in view.nodes if x.role == "agent"))


def router_addresses(floating: Floating | None, given: Mapping[str, Sequence[str]]) -> list[str]:
    """Return the `given` addresses that may belong to a NAT router in front of a private floating IP.

    Such a router can forward ports to the floating address.
    """
    if floating is None or is_public(floating.setting.address):
        return []
    network = ip_interface(str(floating.setting)).network
    addresses = map(ip_address, set(chain(*given.values())))
    return sorted(str(x) for x in addresses if x.version == network.version and x not in network)


def machine_names(view: ClusterView) -> list[str]:
    """Return the names by which machines reach each other."""
    hosts = agent_hosts(view).values()
    return [each.lower().removesuffix(".") for each in hosts] if len(hosts) > 1 else []


def _name(text: str) -> str:
    return ascii_domain(text.removesuffix(".")).lower()
