"""DNS lookups."""

from __future__ import annotations

import re
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path
from typing import Any, Final

from twisted.internet.defer import Deferred
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.interfaces import IResolutionReceiver
from twisted.names.error import DNSNameError, DNSServerError, DomainError
from zope.interface import implementer

from penncloud.platform.addresses import normal_host, parse_ip
from penncloud.platform.config import parse_address
from penncloud.platform.dns.resolver import RecordType, Resolver
from penncloud.platform.errors import PennCloudError

MAX_NAME_CHARS: Final = 253
MAX_LABEL_CHARS: Final = 63

RESOLV_CONF: Final = Path("/etc/resolv.conf")
# systemd-resolved listens at this address, and lists the servers that it asks in this file.
RESOLVED_ADDRESS: Final = "127.0.0.53"
RESOLVED_CONF: Final = Path("/run/systemd/resolve/resolv.conf")
DNS_PORT: Final = 53
# Names of one IP address that are checked.
_MAX_NAMES: Final = 10
# As in the C library.
_MAX_SERVERS: Final = 3
# The C library waits 5 s for a silent name server, for each search domain.
_HOST_TIMEOUT_S: Final = 60.0


class LookupFailed(PennCloudError):
    """No name server has given an answer. A later lookup may succeed."""


class NoSuchName(LookupFailed):
    """The name does not exist."""


def configured_resolver(reactor: Any, server: str = "", *, is_public: bool = False) -> Resolver:
    """Return a resolver that asks `server` (HOST:PORT), or the system's name servers if it is empty.

    `is_public` is for checks of what others see. It bypasses systemd-resolved, which has its own answers
    for the names in the hosts file and for the machine's name. Raises ConfigurationError.
    """
    host, port = parse_address(server) if server else ("", DNS_PORT)

    async def find_servers() -> list[tuple[str, int]]:
        if not host:
            return [(each, port) for each in _system_name_servers(is_public=is_public)]
        try:
            return [(each, port) for each in await host_addresses(reactor, host)][:_MAX_SERVERS]
        except LookupFailed as error:
            raise DNSServerError(str(error)) from error

    return Resolver(reactor, find_servers)


def _system_name_servers(*, is_public: bool) -> list[str]:
    servers = _name_servers_in(RESOLV_CONF)
    if is_public and RESOLVED_ADDRESS in servers:
        servers = _name_servers_in(RESOLVED_CONF) or servers
    return servers[:_MAX_SERVERS] or ["127.0.0.1"]  # the default of resolv.conf(5)


def _name_servers_in(path: Path) -> list[str]:
    """Return the name servers in a resolv.conf. Like the C library, ignore what is not valid."""
    try:
        text = path.read_text("ascii", "replace")
    except OSError:
        return []
    found = re.findall(r"^[ \t]*nameserver[ \t]+([^\s#;]+)", text, re.M)
    return [normal_host(each) for each in dict.fromkeys(found) if parse_ip(each)]


async def host_addresses(reactor: Any, host: str) -> list[str]:
    """Return the IP addresses of a host that the administrator has named. Raises LookupFailed.

    The system looks the name up as for any other program, with its hosts file and search domains.
    """
    if parse_ip(host):
        return [normal_host(host)]
    if not is_valid_name(host):
        raise NoSuchName(f"{host} is not a valid name")
    receiver = _AddressReceiver()
    reactor.nameResolver.resolveHostName(receiver, host)
    try:
        await receiver.complete.addTimeout(_HOST_TIMEOUT_S, reactor)
    except DeferredTimeout as error:
        raise LookupFailed(f"DNS lookup of {host} failed") from error
    if not receiver.addresses:
        raise LookupFailed(f"This machine finds no address for {host}")
    return list(dict.fromkeys(receiver.addresses))


@implementer(IResolutionReceiver)
class _AddressReceiver:
    def __init__(self) -> None:
        self.addresses: list[str] = []
        self.complete: Deferred[None] = Deferred()

    def resolutionBegan(self, resolutionInProgress: Any) -> None:
        """Do nothing: the system's lookups cannot be cancelled."""

    def addressResolved(self, address: Any) -> None:
        self.addresses.append(address.host)

    def resolutionComplete(self) -> None:
        if not self.complete.called:
            self.complete.callback(None)


class DnsClient:
    """Looks up records with a `Resolver`, which can be replaced. It is None if nothing is looked up.

    `lookup` raises NoSuchName; the other methods return an empty list then. All of them raise LookupFailed.
    """

    def __init__(self, resolver: Any) -> None:
        self.resolver = resolver

    async def lookup(self, name: str, record_type: RecordType) -> list[Any]:
        """Return the contents of the records of this type, as the methods below describe them."""
        if not is_valid_name(name):
            raise NoSuchName(f"{name} is not a valid name")
        try:
            values: list[Any] = await self.resolver.find(name, record_type)
        except DNSNameError as error:
            raise NoSuchName(f"{name} does not exist") from error
        except DomainError as error:
            raise LookupFailed(f"DNS lookup of {name} failed") from error
        return values

    async def _find(self, name: str, record_type: RecordType) -> list[Any]:
        try:
            return await self.lookup(name, record_type)
        except NoSuchName:
            return []

    async def exists(self, name: str) -> bool:
        """Return whether a name has records of any type, or names below it (RFC 8020)."""
        try:
            await self.lookup(name, "A")
        except NoSuchName:
            return False
        return True

    async def texts(self, name: str) -> list[str]:
        """Return the TXT records. Bytes that are not ASCII become surrogates."""
        return await self._find(name, "TXT")

    async def ipv4_addresses(self, name: str) -> list[IPv4Address]:
        return await self._find(name, "A")

    async def ipv6_addresses(self, name: str) -> list[IPv6Address]:
        return await self._find(name, "AAAA")

    async def mail_servers(self, name: str) -> list[tuple[int, str]]:
        """Return preference and host name of the MX records, the preferred first."""
        return sorted(await self._find(name, "MX"))

    async def name_servers(self, zone: str) -> list[str]:
        return await self._find(zone, "NS")

    async def services(self, name: str) -> list[tuple[str, int]]:
        """Return host name and port of the SRV records."""
        return await self._find(name, "SRV")

    async def names(self, address: str) -> list[str]:
        """Return the names of an IP address (PTR records)."""
        return await self._find(ip_address(address).reverse_pointer, "PTR")

    async def confirmed_name(self, address: str) -> str:
        """Return a name of an IP address that resolves to this address (RFC 8601, 3), or ""."""
        wanted = ip_address(address)
        look_up = self.ipv4_addresses if wanted.version == 4 else self.ipv6_addresses
        failure = None
        for name in (await self.names(address))[:_MAX_NAMES]:
            try:
                if wanted in await look_up(name):
                    return name
            except LookupFailed as error:
                failure = error
        if failure is not None:
            raise failure
        return ""


def is_valid_name(name: str) -> bool:
    """Return whether DNS can have this name. It may end with a dot."""
    name = name.removesuffix(".")
    return (
        name.isascii()
        and len(name) <= MAX_NAME_CHARS
        and all(0 < len(label) <= MAX_LABEL_CHARS for label in name.split("."))
    )
