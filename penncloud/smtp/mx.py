"""Finds the mail servers of a domain and their IP addresses in DNS (RFC 5321, 5; RFC 7505)."""

from __future__ import annotations

import re
from ipaddress import ip_address, ip_network
from typing import Any, Final

from twisted.internet.defer import Deferred, succeed
from twisted.mail.relaymanager import MXCalculator
from twisted.names import dns

from penncloud.platform.addresses import is_public, parse_ip
from penncloud.platform.config import Smtp
from penncloud.platform.dns.lookups import DnsClient, LookupFailed, NoSuchName
from penncloud.platform.dns.resolver import RecordType
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.services.formats.addresses import BadAddress, ascii_domain

MAX_HOSTS: Final = 10
MAX_ADDRESSES: Final = 6
# A machine that has only IPv6 needs some of its addresses, however many others there are.
_MAX_IPV6_RESERVED: Final = MAX_ADDRESSES // 2
_MAX_BAD_HOSTS: Final = 1000


class NoRoute(PennCloudError):
    """No server can be found for a domain. `status` is an enhanced status code (RFC 3463)."""

    def __init__(self, status: str, text: str) -> None:
        super().__init__(text)
        self.status = status
        self.is_permanent = status.startswith("5")


class MailRouter(MXCalculator):
    """Orders the MX hosts of a domain. Hosts passed to `markBad` come last for a while."""

    timeOutBadMX = 5 * 60

    def __init__(self, environment: Environment, config: Smtp, dns_client: DnsClient) -> None:
        """Create the router from the SMTP configuration. Raises ConfigurationError."""
        super().__init__(resolver=self, clock=environment.reactor)
        self._random = environment.random
        self._config = config
        self._dns = dns_client
        self._candidates: list[dns.Record_MX] = []
        try:
            self._private_networks = [ip_network(text) for text in config.private_mx_networks]
        except ValueError as error:
            raise ConfigurationError(f"[smtp]: private_mx_networks: {error}") from error

    async def hosts(self, domain: str) -> list[str]:
        """Return the domain's mail servers, names or IP addresses, in order of preference. Raises NoRoute."""
        if domain.startswith("["):
            return [self._parse_literal(domain)]
        name = dns_name(domain)
        usable = self._usable(await self._query(name, "MX"), name)
        left = [dns.Record_MX(rank, host.encode()) for rank, host in enumerate(usable)]
        hosts = []
        # Twisted chooses one server, but all of them have to be tried (RFC 5321, 5.1).
        while left:
            self._candidates = left
            best = await self.getMX(name)
            left.remove(best)
            hosts.append(usable[best.preference])
        return hosts

    def lookupMailExchange(self, name: str) -> Deferred[Any]:
        """Give `getMX` the servers that it has not chosen yet."""
        answers = [dns.RRHeader(name.encode(), dns.MX, payload=each) for each in self._candidates]
        return succeed((answers, [], []))

    def markBad(self, mx: str) -> None:
        if len(self.badMXs) >= _MAX_BAD_HOSTS:
            del self.badMXs[next(iter(self.badMXs))]
        super().markBad(mx)

    def _usable(self, servers: list[tuple[int, str]], domain: str) -> list[str]:
        if not servers:
            return [domain]  # RFC 5321, 5.1: without MX records the domain itself is the server
        if [host for _, host in servers] == [""]:
            raise NoRoute("5.1.10", f"{domain} does not accept mail (null MX)")
        own = [preference for preference, host in servers if host == self._config.hostname.lower()]
        if own:
            # Ignore servers at or above our own preference, to avoid loops (RFC 5321, 5.1).
            servers = [server for server in servers if server[0] < min(own)]
            if not servers:
                raise NoRoute("5.4.6", f"Mail for {domain} would loop back to this server")
        self._random.shuffle(servers)
        servers.sort(key=lambda server: server[0])
        return [host for _, host in servers if host][:MAX_HOSTS]

    def _parse_literal(self, domain: str) -> str:
        if not self._config.address_literals:
            raise NoRoute("5.7.1", "Mail to address literals is disabled")
        text = re.sub(r"(?i)^ipv6:", "", domain.strip("[]"))
        try:
            return str(ip_address(text))
        except ValueError as error:
            raise NoRoute("5.1.2", f"Invalid address {domain}") from error

    async def addresses(self, host: str, *, allow_private: bool = False) -> list[str]:
        """Return the IP addresses of a server. Raises NoRoute if there are none.

        Anyone can point a domain at this host or at servers in its private network. Such addresses
        are excluded, unless they are in `private_mx_networks`. Connect to the returned addresses,
        since another query may return different ones.
        """
        try:
            found = [str(ip_address(host))]
        except ValueError:
            found = await self._look_up(host)
        if not allow_private:
            found = [address for address in found if self._is_allowed(address)]
            if not found:
                raise NoRoute("5.4.4", f"{host} has no public address")
        return found

    async def first_addresses(self, host: str) -> list[str]:
        """Return the beginning of `addresses`, which needs no lookup of IPv6 addresses. Raises NoRoute."""
        if parse_ip(host):
            return []
        found = (await self._query(host, "A"))[: MAX_ADDRESSES - _MAX_IPV6_RESERVED]
        return list(filter(self._is_allowed, map(str, found)))

    async def _look_up(self, host: str) -> list[str]:
        found = await self._query(host, "A")
        try:
            ipv6 = await self._query(host, "AAAA")
        except NoRoute:
            # Some name servers fail, or deny that the name exists, when asked for AAAA (RFC 4074).
            if not found:
                raise
            ipv6 = []
        del found[MAX_ADDRESSES - min(len(ipv6), _MAX_IPV6_RESERVED) :]
        found += ipv6
        if not found:
            raise NoRoute("5.1.2", f"{host} has no address")
        return [str(each) for each in found[:MAX_ADDRESSES]]

    def _is_allowed(self, address: str) -> bool:
        return is_public(address) or any(
            ip_address(address) in network for network in self._private_networks
        )

    async def _query(self, name: str, record_type: RecordType) -> list[Any]:
        """Return the records of this type. Raises NoRoute."""
        try:
            return await self._dns.lookup(name, record_type)
        except NoSuchName as error:
            raise NoRoute("5.1.2", f"The domain {name} does not exist") from error
        except LookupFailed as error:
            raise NoRoute("4.4.3", str(error)) from error


def dns_name(domain: str) -> str:
    """Return the ASCII form of a domain. Raises NoRoute."""
    try:
        return ascii_domain(domain)
    except BadAddress as error:
        raise NoRoute("5.1.2", f"Invalid domain {domain}") from error
