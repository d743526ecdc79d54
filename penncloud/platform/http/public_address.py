"""The cloud's public URL, and what a request reveals about a proxy in front of the cloud. No I/O."""

from __future__ import annotations

import re
from contextlib import suppress
from ipaddress import IPv6Address
from typing import Final
from urllib.parse import urlsplit

from attrs import frozen

from penncloud.platform.addresses import is_loopback
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.http.http_head import Head

# The load balancer adds this header to a request that seems to come through another proxy, trusted or not,
# and to all requests if it is not private. A client can cause it, so it must not give a right.
RELAY_HEADER: Final = b"X-Penncloud-Relay"
# The words in it. The last one is missing if the client has the proxy's address.
EXPOSED: Final = b"exposed"
RELAYED: Final = b"relayed"
UNENCRYPTED_HOP: Final = b"unencrypted-hop"
SAYS_HTTPS: Final = b"says-https"
NAMES_CLIENT: Final = b"names-client"

_SIGNS_OF_PROXY: Final = frozenset(
    (
        b"Forwarded",
        b"Via",
        b"X-Forwarded-For",
        b"X-Forwarded-Host",
        b"X-Forwarded-Proto",
        b"X-Real-Ip",
    )
)
_PORTS: Final = {"http": 80, "https": 443}
_NAME: Final = re.compile(r"[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*")


@frozen
class PublicAddress:
    """An origin, spelled as browsers do (RFC 6454, 6.2). `host` has no brackets."""

    scheme: str
    host: str
    port: int

    @classmethod
    def of(cls, url: str) -> PublicAddress | None:
        """Return the origin of a URL, or None if it has none."""
        with suppress(ValueError):
            parts = urlsplit(url.strip())
            host = _ascii_host(parts.hostname or "")
            if parts.scheme in _PORTS and parts.port != 0:
                return cls(parts.scheme, host, parts.port or _PORTS[parts.scheme])
        return None

    @property
    def is_https(self) -> bool:
        return self.scheme == "https"

    @property
    def is_local(self) -> bool:
        return is_loopback(self.host)

    @property
    def authority(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return host if self.port == _PORTS[self.scheme] else f"{host}:{self.port}"

    @property
    def origin(self) -> str:
        return f"{self.scheme}://{self.authority}"

    def is_meant_by(self, host: str, relay: bytes) -> bool:
        """Return whether the client uses this origin, given the `Host` and `RELAY_HEADER` headers."""
        asked = self.of(f"{self.scheme}://{host}")
        if asked is None or asked == self:
            return asked == self
        if UNENCRYPTED_HOP not in relay:
            return False  # The configured address may be that of the balancer, not of the proxy.
        # By default, nginx and Apache send the address of their upstream. nginx's `$host` lacks the port.
        is_replaced = asked.is_local and (self.is_https or not self.is_local)
        return is_replaced or (self.is_https and asked == PublicAddress("https", self.host, 443))


def shows_proxy(head: Head) -> bool:
    """Return whether a request seems to come through a proxy."""
    # By default, nginx adds no header, but speaks HTTP/1.0.
    return head.version == b"HTTP/1.0" or not _SIGNS_OF_PROXY.isdisjoint(head.fields)


def typed_url(text: str, context: str) -> str:
    """Normalize a URL that a user has typed. Raises ConfigurationError.

    The scheme is HTTPS if there is none. An empty text stays empty.
    """
    if not (text := text.strip()):
        return ""
    url = text if ":/" in text else f"https://{text}"
    address = PublicAddress.of(url)
    if address is None or "@" in url:
        raise ConfigurationError(
            f"{context}: expected an address such as https://cloud.example.org"
        )
    if any(each.strip("/") for each in urlsplit(url)[2:]):
        raise ConfigurationError(
            f"{context}: the cloud needs a host name of its own, and cannot be below a path"
        )
    return f"{address.origin}/"


def _ascii_host(host: str) -> str:
    """Return the ASCII form of a host name or IP address. Raises ValueError."""
    if ":" in host:
        return str(IPv6Address(host))
    if not host.isascii():
        import idna

        host = idna.encode(host, uts46=True).decode()
    if not _NAME.fullmatch(host := host.removesuffix(".")):
        raise ValueError("not a host name")
    return host
