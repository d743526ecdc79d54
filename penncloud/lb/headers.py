"""Headers of requests and responses that the balancer forwards. No I/O.

Hop-by-hop headers (RFC 9110, 7.6.1) are removed in both directions. `X-Forwarded-*` headers describe the
client, but any client can send them: the balancer replaces them, and uses the received values only if
they come from a trusted proxy. Frontends accept these headers only together with their secret token, which
the balancer sends in `PROXY_TOKEN_HEADER`.
"""

from __future__ import annotations

from collections.abc import Sequence
from ipaddress import ip_address, ip_network
from typing import Final

from attrs import frozen
from twisted.web.http_headers import Headers

from penncloud.platform.errors import ConfigurationError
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
        b"x-request-id",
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


@frozen
class Client:
    """Client of the balancer: a browser, or another proxy."""

    address: str
    is_secure: bool


def request_headers(
    headers: Headers, client: Client, trusted: TrustedProxies, request_id: str, proxy_token: str
) -> list[Header]:
    """Return the headers of a request for the frontend that has `proxy_token`."""
    removed = _hop_by_hop(headers.getRawHeaders(b"connection", [])) | _REPLACED
    forwarded = [
        (name, value)
        for name, values in headers.getAllRawHeaders()
        if name.lower() not in removed
        for value in values
    ]
    address, is_trusted = client.address, client.address in trusted
    if is_trusted:
        values = b",".join(headers.getRawHeaders(b"x-forwarded-for", [])).decode("latin-1")
        address = trusted.client(address, [each.strip() for each in values.split(",")])
    forwarded.append((b"x-forwarded-for", address.encode()))
    for name, own_value in (
        (b"x-forwarded-proto", b"https" if client.is_secure else b"http"),
        (b"x-forwarded-host", headers.getRawHeaders(b"host", [b""])[0]),
    ):
        received = headers.getRawHeaders(name) if is_trusted else None
        forwarded.append((name, received[0] if received else own_value))
    forwarded.append((b"x-request-id", request_id.encode("ascii")))
    if proxy_token:
        forwarded.append((PROXY_TOKEN_HEADER, proxy_token.encode("ascii")))
    return forwarded


def response_headers(headers: Sequence[Header]) -> list[Header]:
    """Return the headers of a frontend's response that the client gets. The names are in lower case."""
    removed = _hop_by_hop([value for name, value in headers if name == b"connection"])
    return [header for header in headers if header[0] not in removed]


def _hop_by_hop(connection: Sequence[bytes]) -> frozenset[bytes]:
    """Return the names of the hop-by-hop headers, given the values of the header Connection."""
    named = {name.strip().lower() for value in connection for name in value.split(b",")}
    return _HOP_BY_HOP | (named - _ALWAYS_FORWARDED) if named else _HOP_BY_HOP


@frozen
class TrustedProxies:
    """Addresses and networks of trusted proxies. Raises ConfigurationError if one is invalid."""

    networks: Sequence[str] = ()

    def __attrs_post_init__(self) -> None:
        for network in self.networks:
            try:
                ip_network(network, strict=False)
            except ValueError as error:
                raise ConfigurationError(
                    f"trusted_proxies: {network!r} is not an address or network"
                ) from error

    def __contains__(self, address: object) -> bool:
        if not self.networks or not _is_address(str(address)):
            return False
        found = ip_address(str(address))
        return any(found in ip_network(network, strict=False) for network in self.networks)

    def client(self, peer: str, forwarded_for: Sequence[str]) -> str:
        """Return the address of the client.

        This is the last address in `forwarded_for` (the values of X-Forwarded-For) and `peer` that
        is not a trusted proxy. Earlier addresses could be forged.
        """
        client = peer
        for address in reversed(forwarded_for):
            if client not in self or not _is_address(address):
                break
            client = address
        return client


def _is_address(text: str) -> bool:
    try:
        ip_address(text)
    except ValueError:
        return False
    return True
