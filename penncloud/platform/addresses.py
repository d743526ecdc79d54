"""Network addresses."""

from __future__ import annotations

from ipaddress import ip_address

from penncloud.platform.errors import ConfigurationError


def is_loopback(host: str) -> bool:
    """Return whether only this machine can reach `host`. Names other than localhost count as remote."""
    if host.lower() == "localhost":
        return True
    try:
        return ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return False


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
