"""Recognizes requests whose passwords and cookies would cross a network unencrypted. No I/O."""

from __future__ import annotations

from typing import Final

from penncloud.platform.addresses import is_loopback, normal_host
from penncloud.platform.http.http_head import Head
from penncloud.platform.http.http_server import ClientChannel
from penncloud.platform.http.public_address import PublicAddress

# Health checks, the test of a proxy and the challenges of a certificate authority have no secrets of users.
_HARMLESS_PATHS: Final = (b"/healthz", b"/proxy-check")
_CHALLENGES: Final = b"/.well-known/acme-challenge/"


def needs_encryption(channel: ClientChannel, head: Head) -> bool:
    """Return whether a request has come from another machine without TLS, and must not be served."""
    if channel.isSecure() or not channel.address or is_loopback(channel.address):
        return False
    if normal_host(channel.address) == normal_host(getattr(channel.getHost(), "host", "")):
        return False
    path = head.target.partition(b"?")[0]
    if path in _HARMLESS_PATHS or path.startswith(_CHALLENGES):
        return False
    # A client that connects to localhost comes through a container's published port, or an SSH tunnel. One
    # that lies about this exposes only its own secrets.
    asked = PublicAddress.of("http://" + head.first(b"Host").decode("latin-1"))
    return asked is None or not asked.is_local
