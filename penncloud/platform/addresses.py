"""Reads, compares and prints network addresses and sets of networks, of IPv4 and IPv6 alike."""

from __future__ import annotations

import re
import socket
from collections.abc import Iterable
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network
from typing import Final

from attrs import frozen

from penncloud.platform.cache import memoized
from penncloud.platform.errors import ConfigurationError

# Stands for all addresses that are not reachable on the Internet.
PRIVATE: Final = "private"
LOOPBACK: Final = ("127.0.0.0/8", "::1")
_MAPPED_PREFIX_BITS: Final = 96
_FORWARDED_PORT: Final = re.compile(r"[0-9]{1,5}|_[\w.-]+")

# To listen on: all addresses of both kinds (see `connections.dual_stack`), and all of IPv4.
ALL_ADDRESSES: Final = "::"
ALL_IPV4: Final = "0.0.0.0"
# IPv4 addresses behind a NAT64 gateway (RFC 6052).
NAT64: Final = IPv6Network("64:ff9b::/96")
# Linux's numbers for RFC 5014.
_IPV6_ADDR_PREFERENCES: Final = 72
_IPV6_PREFER_SRC_PUBLIC: Final = 2


@frozen
class Networks:
    """A set of IP networks. `has_private` says whether the keyword `PRIVATE` was listed."""

    _named: tuple[IPv4Network | IPv6Network, ...]
    has_private: bool

    @classmethod
    def parse(cls, texts: Iterable[str], key: str) -> Networks:
        """Parse a configuration value. Each string can list several networks. Raises ConfigurationError."""
        joined = "/".join(part.strip() for part in " ".join(texts).lower().split("/"))
        words = re.findall(r"[^\s,;]+", joined)
        named = []
        for word in words:
            try:
                if word != PRIVATE:
                    named.append(parse_network(word))
            except ValueError:
                raise ConfigurationError(
                    f"{key}: “{word}” is neither an IP address nor a network such as 192.168.1.0/24"
                ) from None
        return cls(tuple(named), PRIVATE in words)

    @property
    def has_all(self) -> bool:
        """Whether one of the networks has every address of IPv4 or IPv6."""
        return any(each.prefixlen == 0 for each in self._named)

    def names(self, address: str) -> bool:
        """Return whether an IP address is in an explicitly listed network, ignoring the `PRIVATE` keyword."""
        found = parse_network(address).network_address
        return any(found in each for each in self._named)


def parse_network(text: str) -> IPv4Network | IPv6Network:
    """Parse a network, allowing Postfix-style brackets. IPv4-mapped IPv6 becomes IPv4. Raises ValueError."""
    found = ip_network(re.sub(r"^\[(.*)\]", r"\1", text), strict=False)
    if isinstance(found, IPv6Network) and (mapped := found.network_address.ipv4_mapped) is not None:
        return IPv4Network((mapped, found.prefixlen - _MAPPED_PREFIX_BITS))
    return found


@memoized(256)
def parse_ip(host: str) -> IPv4Address | IPv6Address | None:
    """Parse an IP address in any spelling, or return None for a host name. `::ffff:192.0.2.1` is IPv4."""
    try:
        found = ip_address(host.strip().strip("[]"))
    except ValueError:
        return None
    return (found.ipv4_mapped or found) if isinstance(found, IPv6Address) else found


def parse_forwarded_ip(text: str) -> IPv4Address | IPv6Address | None:
    """Return the address in a proxy's field, which can have quotation marks and a port (RFC 7239, 6)."""
    node = text.strip().strip('"')
    host, _, port = node.rpartition(":")
    # Without brackets, a last group of IPv6 is no port.
    found = parse_ip(node) or (parse_ip(host) if _FORWARDED_PORT.fullmatch(port) else None)
    # This drops a zone such as `%eth0`, which can be any text, and means nothing on this machine.
    return ip_address(found.packed) if found else None


def ip_version(host: str) -> int:
    """Return the IP version of an address, 4 or 6, or 0 for a host name."""
    return found.version if (found := parse_ip(host)) else 0


def normal_host(host: str) -> str:
    """Return the canonical form of an IP address (RFC 5952), without brackets. Host names are unchanged."""
    return str(parse_ip(host) or host) if ":" in host or "[" in host else host


def url_host(host: str) -> str:
    """Return a host as it stands in a URL or before a port: an IPv6 address has brackets."""
    return f"[{host.strip('[]')}]" if ":" in host else host


def is_wildcard(host: str) -> bool:
    """Return whether a server that listens on `host` does so on all interfaces."""
    return normal_host(host) in (ALL_ADDRESSES, ALL_IPV4)


def local_address(host: str) -> str:
    """Return the address at which this machine reaches a server that listens on `host`."""
    # Not ::1, which a machine lacks if IPv6 is switched off.
    return "127.0.0.1" if is_wildcard(host) else host


def is_loopback(host: str) -> bool:
    """Return whether only this machine can reach `host`. Names other than localhost count as remote."""
    if host.lower() == "localhost":
        return True
    found = parse_ip(host)
    return found is not None and found.is_loopback


def is_public(address: str) -> bool:
    """Return whether an IP address, or the IPv4 address embedded in it, is reachable on the Internet."""
    found = ip_address(address)
    if isinstance(found, IPv6Address):
        embedded = found.ipv4_mapped or found.sixtofour
        if found in NAT64:
            embedded = IPv4Address(found.packed[-4:])
        if embedded is not None:
            return is_public(str(embedded))
        if found.is_site_local:
            return False
    return found.is_global and not found.is_multicast and not found.is_reserved


def default_route_addresses() -> list[str]:
    """Return the IPv4 and the IPv6 address from which this machine would reach the internet, if any."""
    found = []
    for family, anywhere in ((socket.AF_INET, "203.0.113.1"), (socket.AF_INET6, "2001:db8::1")):
        # Connecting a UDP socket only chooses the route, and sends nothing.
        with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as unused:
            if family == socket.AF_INET6:  # Temporary addresses (RFC 8981) change every day.
                unused.setsockopt(
                    socket.IPPROTO_IPV6, _IPV6_ADDR_PREFERENCES, _IPV6_PREFER_SRC_PUBLIC
                )
            unused.connect((anywhere, 9))
            found.append(unused.getsockname()[0])
    return [each for each in found if not ip_address(each).is_link_local]


def internal_host(host: str, advertise: str) -> str:
    """Return the address on which a server listens for the other servers of its cluster.

    If `advertise` is a loopback address, all servers are on this machine, even if `host` is public.
    Servers that use IPv4 among themselves stay closed for IPv6, which often bypasses their NAT or firewall.
    """
    if is_loopback(advertise):
        return advertise
    return ALL_IPV4 if is_wildcard(host) and ip_version(advertise) == 4 else host


def require_loopback(*hosts: str) -> None:
    """Raise ConfigurationError if an unencrypted connection to one of `hosts` could leave this machine."""
    for host in hosts:
        if not is_loopback(host):
            raise ConfigurationError(
                f"[cluster]: tls_dir: {host} is not a loopback address, so connections between servers"
                " need TLS: set the directory with this host's certificates (see `penncloud ca`)"
            )
