"""Network addresses."""

from __future__ import annotations

import socket
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, IPv6Network, ip_address

from penncloud.platform.errors import ConfigurationError

# IPv4 addresses behind a NAT64 gateway (RFC 6052).
_NAT64 = IPv6Network("64:ff9b::/96")


def is_loopback(host: str) -> bool:
    """Return whether only this machine can reach `host`. Names other than localhost count as remote."""
    if host.lower() == "localhost":
        return True
    try:
        return ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return False


def is_public(address: str) -> bool:
    """Return whether an IP address, or the IPv4 address embedded in it, is reachable on the Internet."""
    found = ip_address(address)
    if isinstance(found, IPv6Address):
        embedded = found.ipv4_mapped or found.sixtofour
        if found in _NAT64:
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
            unused.connect((anywhere, 9))
            found.append(unused.getsockname()[0])
    return found


def internal_host(host: str, advertise: str) -> str:
    """Return the address on which a server listens for the other servers of its cluster.

    If `advertise` is a loopback address, all servers are on this machine, even if `host` is public.
    """
    return advertise if is_loopback(advertise) else host


def require_loopback(*hosts: str) -> None:
    """Raise ConfigurationError if an unencrypted connection to one of `hosts` could leave this machine."""
    for host in hosts:
        if not is_loopback(host):
            raise ConfigurationError(
                f"[cluster]: tls_dir: {host} is not a loopback address, so connections between servers"
                " need TLS: set the directory with this host's certificates (see `penncloud ca`)"
            )
