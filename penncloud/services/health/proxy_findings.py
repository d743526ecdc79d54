"""Health checks of the cloud's public URL, and of a reverse proxy or tunnel that serves it.

All problems are warnings: a machine may be unable to reach its own public address, although users can.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from penncloud.platform.addresses import ip_version
from penncloud.platform.config import Http
from penncloud.platform.dns.lookups import LookupFailed, host_addresses
from penncloud.platform.http.public_address import NAMES_CLIENT, RELAYED, PublicAddress
from penncloud.platform.i18n import tr
from penncloud.platform.text.sizes import size_text
from penncloud.services.base.concurrency import both, gather
from penncloud.services.base.findings import Finding
from penncloud.services.cluster.certificates import public_names
from penncloud.services.common import Common
from penncloud.services.health.proxy_probe import (
    ANNOUNCED_BYTES,
    SENT_BYTES,
    TOKEN_PURPOSE,
    Arrival,
    Probe,
)
from penncloud.services.health.reports import ServerReport
from penncloud.store.client.directory import NodeInfo

SUBJECT: Final = tr("public address")
_TOKEN_S: Final = 300
_MAX_ADDRESSES: Final = 16
_RELAYED: Final = "penncloud_http_relayed_requests_total"
_SET_ADDRESS: Final = tr(
    "set the URL that users type with `penncloud settings --set http.lb_url=URL`"
)


async def check_address(
    common: Common,
    http: Http | None,
    nodes: Sequence[NodeInfo],
    reports: Mapping[str, ServerReport],
) -> list[Finding]:
    """Check `lb_url`. It is probed only if it does not point at a load balancer. Raises Unavailable."""
    balancers = [each for each in nodes if each.role == "lb"]
    if http is None or not balancers:
        return []
    address = PublicAddress.of(http.lb_url)
    if address is None:
        return [_unreachable(http.lb_url, 0)]
    names = public_names(common.cluster)
    if http.lb_url == Http().lb_url or any(_is_at(address, each, names) for each in balancers):
        if not address.is_local or not any(each.highest(_RELAYED) for each in reports.values()):
            return []
        text = tr(
            "requests seem to come through a proxy, but links begin with {url}", url=address.origin
        )
        return [_warning("address", text, _SET_ADDRESS)]
    token = await common.authenticator.tokens.create(TOKEN_PURPOSE, "", _TOKEN_S)
    reactor = common.environment.reactor
    answers = await _ask_each_address(reactor, address, token)
    statuses = {ip: each for ip, each in answers.items() if isinstance(each, int)}
    arrivals = {ip: each for ip, each in answers.items() if isinstance(each, Arrival)}
    if not arrivals:
        return [_unreachable(address.origin, max(statuses.values(), default=0))]
    problems = [
        _unreachable(f"{address.origin} ({ip})", status, f"address {ip}")
        for ip, status in statuses.items()
        # This machine may have no route for one kind of addresses.
        if status or ip_version(ip) in map(ip_version, arrivals)
    ]
    first = next(iter(arrivals))
    probe = Probe(reactor, address, token, first)
    live, uploads = await both(_check_live(probe), _check_uploads(probe, http.max_upload_bytes))
    problems += [*_check_headers(address, arrivals[first]), *live, *uploads]
    return problems or [Finding("ok", SUBJECT, tr("{url} leads to this cloud", url=address.origin))]


async def _ask_each_address(
    reactor: Any, address: PublicAddress, token: str
) -> dict[str, Arrival | int]:
    """Probe each IP address and return the results by address: each machine can have its own proxy."""
    try:
        ips = (await host_addresses(reactor, address.host))[:_MAX_ADDRESSES]
    except LookupFailed:
        return {}
    answers = await gather(Probe(reactor, address, token, ip).arrival() for ip in ips)
    return dict(zip(ips, answers, strict=True))


def _is_at(address: PublicAddress, balancer: NodeInfo, names: Sequence[str]) -> bool:
    is_named = address.is_local or address.host in (balancer.host.lower(), *names)
    return is_named and address.port == balancer.port


def _warning(key: str, text: str, advice: str) -> Finding:
    return Finding("warn", SUBJECT, text, advice, key)


def _unreachable(url: str, status: int, key: str = "address") -> Finding:
    text = tr("{url} does not answer this machine", url=url)
    if status:
        text = tr("{url} does not lead to this cloud (status {status})", url=url, status=status)
    advice = tr(
        "correct lb_url in [http], its DNS record or the proxy's target; if the URL works for "
        "users, dismiss this warning"
    )
    return _warning(key, text, advice)


def _check_headers(address: PublicAddress, arrival: Arrival) -> list[Finding]:
    found = []
    if PublicAddress.of(f"{address.scheme}://{arrival.host}") != address:
        text = tr("the proxy replaces the host name with {host}", host=arrival.host[:100])
        advice = tr("forward the Host header; in nginx: `proxy_set_header Host $http_host`")
        found.append(_warning("host", text, advice))
    if not address.is_https and not address.is_local:
        text = tr("{url} is not encrypted, so others can read passwords", url=address.origin)
        advice = tr("let the proxy serve HTTPS, and change lb_url in [http]")
        found.append(_warning("encryption", text, advice))
    has_proxy = RELAYED in arrival.relay or (address.is_https and not arrival.is_encrypted)
    if has_proxy and NAMES_CLIENT not in arrival.relay:
        client = arrival.client[:100]
        text = tr(
            "for login limits and the audit log, all clients have the proxy's address {address}",
            address=client,
        )
        advice = tr(
            "let the proxy set X-Forwarded-For, and add {address} to trusted_proxies in [lb]",
            address=client,
        )
        found.append(_warning("clients", text, advice))
    return found


async def _check_live(probe: Probe) -> list[Finding]:
    found = []
    buffers, blocks_websockets = await both(probe.buffers(), probe.blocks_websockets())
    if buffers:
        text = tr("the proxy buffers responses, so live updates do not arrive")
        advice = tr("turn off its buffering; in nginx: `proxy_buffering off`")
        found.append(_warning("buffering", text, advice))
    if blocks_websockets:
        text = tr("the proxy does not pass WebSockets, so documents cannot be edited together")
        advice = tr(
            "forward the Upgrade and Connection headers; nginx also needs `proxy_http_version 1.1`"
        )
        found.append(_warning("websockets", text, advice))
    return found


async def _check_uploads(probe: Probe, max_bytes: int) -> list[Finding]:
    small, large = min(SENT_BYTES, max_bytes), min(ANNOUNCED_BYTES, max_bytes)
    refuses_small, refuses_large = await both(
        probe.refuses_body(small), probe.refuses_length(large)
    )
    if not refuses_small and not refuses_large:
        return []
    size = size_text(small if refuses_small else large)
    text = tr("the proxy refuses uploads of {size}", size=size)
    advice = tr("raise its limit; in nginx: `client_max_body_size 0`, in Caddy: remove `max_size`")
    return [_warning("uploads", text, advice)]
