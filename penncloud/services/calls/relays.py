"""Tells browsers through which relays they can connect.

A relay passes data only among its own allocations, so two browsers need the same machine. That is why they
get the addresses of several machines beside the cloud's name, which may lead each to another one.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import lru_cache, partial
from hashlib import sha256
from typing import Final
from urllib.parse import urlsplit

import msgspec

from penncloud.platform.addresses import ip_version, is_loopback, url_host
from penncloud.platform.dns.lookups import host_addresses
from penncloud.platform.scheduling.cached_call import CachedCall
from penncloud.platform.turn_credentials import Ticket
from penncloud.rpc.errors import RpcError
from penncloud.services.base.findings import Finding
from penncloud.services.base.signed_tokens import SignedTokens
from penncloud.services.calls.relay_reports import RelayReport, RunRelay, relay_findings, run_relays
from penncloud.services.calls.rooms import Room
from penncloud.services.common import Common
from penncloud.store.table import Unavailable

# The relay ends an allocation with its credentials, so a browser has to replace its connection earlier.
CREDENTIALS_S: Final = 600
# Each further machine costs every connection two allocations.
MAX_MACHINES: Final = 3
_KEPT_S: Final = 10.0
_PATIENCE_S: Final = 1.0
_MAX_NAMES: Final = 16
_HTTPS_PORT: Final = 443


class IceServer(msgspec.Struct, frozen=True):
    """An entry of `iceServers` in the browser's `RTCConfiguration`."""

    urls: list[str]
    username: str
    credential: str


class Relays:
    """Has the agents run their relays, and issues credentials. The methods raise Unavailable."""

    def __init__(self, common: Common) -> None:
        self._common = common
        self._tokens = SignedTokens(common.table, common.environment)
        self._working: list[RelayReport] = []
        self._reading = CachedCall(common.environment.reactor, self._read_working)
        self._lookup_of = lru_cache(_MAX_NAMES)(self._create_lookup)

    async def for_peer(self, room: Room, peer_id: str, authority: str) -> list[IceServer]:
        """Return the relays with new credentials. `authority` is the `Host` header of the browser."""
        await self._reading.refresh(_KEPT_S, _PATIENCE_S)
        reports = self._working
        if not reports:
            return []
        url = urlsplit(f"https://{authority}")
        host = url.hostname or ""
        addresses = await self._addresses_of(host) if len(reports) > 1 else []
        secret = await self._secret()
        expires_at = int(self._common.environment.now()) + CREDENTIALS_S

        ticket = Ticket.issue(secret, room.user or f"visitor {peer_id}", expires_at, room.name)
        urls = relay_urls(reports, host, addresses, room.name, url.port or _HTTPS_PORT)
        return [IceServer(urls, ticket.username, ticket.password(secret))]

    async def findings(self) -> list[Finding]:
        """Report on the relays. This also starts or stops them, if calls were turned on or off."""
        return relay_findings(await self._run_relays())

    async def _secret(self) -> str:
        return await self._tokens.sign("relay secret")

    async def _run_relays(self) -> Mapping[str, RelayReport]:
        common = self._common
        if common.directory is None:
            return {}
        switch = await common.settings.calls_switch()
        call = RunRelay("") if switch is False else RunRelay(await self._secret(), bool(switch))
        return await run_relays(common.environment, await common.directory.view(), call)

    async def _read_working(self) -> None:
        with suppress(Unavailable, RpcError):
            reports = await self._run_relays()
            self._working = [each for each in reports.values() if each.is_working]

    def _create_lookup(self, host: str) -> CachedCall[list[str]]:
        reactor = self._common.environment.reactor
        return CachedCall(reactor, partial(host_addresses, reactor, host))

    async def _addresses_of(self, host: str) -> list[str]:
        lookup = self._lookup_of(host)
        await lookup.refresh(_KEPT_S, _PATIENCE_S)
        return lookup.outcome if isinstance(lookup.outcome, list) else []


def relay_urls(
    reports: Sequence[RelayReport], host: str, addresses: Sequence[str], room: str, https_port: int
) -> list[str]:
    """Return the URLs (RFC 7064, 7065) for a browser that knows the cloud as `host`, with `addresses`.

    `https_port` is the one that the browser uses, which a router may forward to another port.
    """
    first = next((each for each in reports if each.host == host), reports[0])
    # Round-robin DNS knows the public addresses of machines behind a NAT, as on EC2.
    public = [each for each in addresses if ip_version(each) == 4] or addresses
    if len(public) > 1:
        machines = [(each, first.port) for each in public]
    elif len(reports) > 1:
        machines = [(each.host, each.port) for each in reports if not is_loopback(each.host)]
    else:
        machines = []
    machines.sort(key=lambda each: sha256(f"{room} {each}".encode()).digest())
    urls = [f"stun:{url_host(host)}:{first.port}"]
    for name, port in dict.fromkeys([(host, first.port), *machines[:MAX_MACHINES]]):
        urls += [f"turn:{url_host(name)}:{port}?transport={each}" for each in ("udp", "tcp")]
    if first.has_tls:
        urls.append(f"turns:{url_host(host)}:{https_port}?transport=tcp")
    return urls
