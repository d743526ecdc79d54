"""Headers of requests and responses that the balancer forwards. No I/O.

Hop-by-hop headers (RFC 9110, 7.6.1) are removed in both directions. `X-Forwarded-*` headers describe the
client, but any client can send them: the balancer replaces them, and uses the received values only if
they come from a trusted proxy. Frontends accept these headers only together with their secret token, which
the balancer sends in `PROXY_TOKEN_HEADER`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from attrs import frozen

from penncloud.platform.addresses import parse_forwarded_ip, parse_ip, parse_network
from penncloud.platform.cache import memoized
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.http.direct_http import Client
from penncloud.platform.http.http_head import Fields, Head
from penncloud.platform.http.public_address import (
    EXPOSED,
    NAMES_CLIENT,
    RELAY_HEADER,
    RELAYED,
    SAYS_HTTPS,
    UNENCRYPTED_HOP,
    shows_proxy,
)
from penncloud.rpc.registration import BALANCER_HOST_HEADER, PROXY_TOKEN_HEADER

_HOP_BY_HOP: Final = frozenset(
    (
        b"connection",
        b"keep-alive",
        b"proxy-authenticate",
        b"proxy-authorization",
        b"proxy-connection",
        b"te",
        b"trailer",
        b"transfer-encoding",
        b"upgrade",
    )
)
_REPLACED: Final = frozenset(
    (
        b"forwarded",
        b"x-forwarded-for",
        b"x-forwarded-host",
        b"x-forwarded-port",
        b"x-forwarded-proto",
        b"x-real-ip",
        PROXY_TOKEN_HEADER,
        BALANCER_HOST_HEADER,
        # The balancer sends its own framing and its own "100 Continue".
        b"content-length",
        b"expect",
    )
)
# `Connection` can name any header as hop-by-hop. A client must not remove these on the way.
_ALWAYS_FORWARDED: Final = frozenset((b"host", b"cookie", b"authorization", b"x-csrf-token"))

Header = tuple[bytes, bytes]


def forwarded_fields(fields: Fields) -> Fields:
    """Return the client's headers that a frontend gets."""
    removed = _removed_with(b",".join(fields.get(b"Connection", ())))
    forwarded = {name: values for name, values in fields.items() if name.lower() not in removed}
    if asks_for_websocket(fields):
        forwarded |= {b"Connection": [b"Upgrade"], b"Upgrade": [b"websocket"]}
    return forwarded


@memoized(8)
def _removed_with(connection: bytes) -> frozenset[bytes]:
    return _hop_by_hop([connection]) | _REPLACED


def asks_for_websocket(fields: Fields) -> bool:
    """Return whether a request asks for an upgrade to WebSocket (RFC 6455, 4.1).

    Upgrades to other protocols are not forwarded: they could carry unchecked requests.
    """
    return (
        b"Upgrade" in fields
        and _tokens(fields[b"Upgrade"]) == {b"websocket"}
        and b"upgrade" in _tokens(fields.get(b"Connection", ()))
    )


def original_client(fields: Fields, peer: Client, trusted: TrustedProxies) -> Client:
    """Return the client that a trusted proxy describes, or else `peer`."""
    if peer.address not in trusted:
        return peer
    # Only this field counts. A proxy that sets it passes on the others as the client has sent them.
    addresses = _elements(fields, b"X-Forwarded-For")
    return Client(
        trusted.client(peer.address, addresses),
        _says_https(fields) if b"X-Forwarded-Proto" in fields else peer.is_secure,
    )


def _says_https(fields: Fields) -> bool:
    """Return whether `X-Forwarded-Proto` says HTTPS. In a proxy chain, the first value is the client's."""
    return fields.get(b"X-Forwarded-Proto", [b""])[0].partition(b",")[0].strip().lower() == b"https"


def _elements(fields: Fields, name: bytes) -> list[str]:
    """Return the non-empty elements of a comma-separated header, over all its lines (RFC 9110, 5.6.1)."""
    return b",".join(fields.get(name, ())).decode("latin-1").replace(",", " ").split()


def mark_relayed(
    head: Head, peer: Client, trusted: TrustedProxies, *, is_private: bool = True
) -> None:
    """Replace `RELAY_HEADER` with what the balancer knows about a request's way to it."""
    fields = head.fields
    fields.pop(RELAY_HEADER, None)
    words = [] if is_private else [EXPOSED]
    if shows_proxy(head):
        facts = {
            RELAYED: True,
            UNENCRYPTED_HOP: not peer.is_secure,
            SAYS_HTTPS: _says_https(fields),
            NAMES_CLIENT: b"X-Forwarded-For" in fields and peer.address in trusted,
        }
        words += [word for word, holds in facts.items() if holds]
    if words:
        fields[RELAY_HEADER] = [b" ".join(words)]


def request_headers(
    received: Fields, client: Client, trusted: TrustedProxies, request_id: str, proxy_token: str
) -> list[Header]:
    """Return the headers of a request for the frontend that has `proxy_token`."""
    original = original_client(received, client, trusted)
    hosts = received.get(b"X-Forwarded-Host") if client.address in trusted else None
    fields = forwarded_fields(received) | {
        b"X-Forwarded-For": [original.address.encode()],
        b"X-Forwarded-Proto": [b"https" if original.is_secure else b"http"],
        b"X-Forwarded-Host": (hosts or received.get(b"Host", [b""]))[:1],
        b"X-Request-Id": [request_id.encode("ascii")],
    }
    if proxy_token:
        fields[PROXY_TOKEN_HEADER] = [proxy_token.encode("ascii")]
    return [(name, value) for name, values in fields.items() for value in values]


def response_headers(headers: Sequence[Header]) -> list[Header]:
    """Return the headers of a frontend's response that the client gets. The names are in lower case."""
    removed = _hop_by_hop([value for name, value in headers if name == b"connection"])
    return [header for header in headers if header[0] not in removed]


def _hop_by_hop(connection: Sequence[bytes]) -> frozenset[bytes]:
    """Return the names of the hop-by-hop headers, given the values of the `Connection` header."""
    named = _tokens(connection)
    return _HOP_BY_HOP | (named - _ALWAYS_FORWARDED) if named else _HOP_BY_HOP


def _tokens(values: Sequence[bytes]) -> set[bytes]:
    return {each.strip().lower() for value in values for each in value.split(b",")}


@frozen
class TrustedProxies:
    """Addresses and networks of trusted proxies. Raises ConfigurationError if one is invalid."""

    networks: Sequence[str] = ()

    def __attrs_post_init__(self) -> None:
        for network in self.networks:
            try:
                parse_network(network)
            except ValueError as error:
                raise ConfigurationError(
                    f"trusted_proxies: {network!r} is not an address or network"
                ) from error

    def __contains__(self, address: object) -> bool:
        if not self.networks or (found := parse_ip(str(address))) is None:
            return False
        return any(found in parse_network(network) for network in self.networks)

    def client(self, peer: str, forwarded_for: Sequence[str]) -> str:
        """Return the address of the client.

        This is the last address in `forwarded_for` (the values of X-Forwarded-For) and `peer` that
        is not a trusted proxy. Earlier addresses could be forged.
        """
        client = peer
        for address in reversed(forwarded_for):
            if client not in self or (found := parse_forwarded_ip(address)) is None:
                break
            client = str(found)
        return client
