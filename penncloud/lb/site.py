"""Responses of the balancer itself: redirects to frontends, error pages and `/healthz`.

A redirect always leads to the advertised address of a server. A forged Host header must not lead
anywhere else (open redirect, cache poisoning). The only names taken from it are the configured public ones,
and `localhost`: browsers do not share cookies between `localhost` and `127.0.0.1`, so a browser that uses one
of these names must stay with it.
"""

from __future__ import annotations

import html
import re
from collections.abc import Callable, Mapping
from functools import cache
from io import BytesIO
from typing import Any, Final

import msgspec
from prometheus_client import CollectorRegistry, Counter, Gauge
from twisted.web.iweb import IRequest
from twisted.web.resource import Resource
from twisted.web.server import Request

from penncloud.lb.rotation import Frontends
from penncloud.platform.addresses import is_loopback, normal_host, parse_ip, url_host
from penncloud.platform.connections.connection_table import ConnectionTable
from penncloud.platform.errors import PennCloudError
from penncloud.platform.http.http_head import Head
from penncloud.platform.http.http_server import ClientChannel, ClientRequest, ClientSite
from penncloud.platform.i18n import Listed, as_sentence, message_of, speaking, tr, translate, trn
from penncloud.platform.i18n.locales import choose_locale
from penncloud.rpc.registration import PROBE_AGENT, SERVING_TARGET
from penncloud.store.client.directory import NodeInfo

# Seconds after which a client may try again. A frontend that was restarted is ready by then.
RETRY_AFTER_S: Final = 2
# Browsers use only HTTPS for a year after the first response.
HSTS: Final = b"max-age=31536000"

# RFC 3986, 3.2.2, without percent-encoding and user names, which browsers do not send.
_HOST: Final = re.compile(
    rb"(?P<name>[A-Za-z0-9._-]{1,255}|\[[0-9A-Fa-f:.]{2,45}\])(?::(?P<port>[0-9]{1,5})?)?"
)
_TARGET: Final = re.compile(rb"[\x21-\x7e]*")

_PAGE: Final = """<!DOCTYPE html>
<html lang="{language}" dir="{direction}">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
{refresh}<title>{title}</title>
</head>
<body>
<main>
<h1>{title}</h1>
<p>{text}</p>
</main>
</body>
</html>
"""


class BadRequest(PennCloudError):
    """The request is not valid HTTP."""


def requested_host(head: Head) -> str:
    """Return the name in the Host header in lower case, without port; "" if an HTTP/1.0 client sent none.

    Raises BadRequest if there are several, none in HTTP/1.1, or an invalid one (RFC 9112, 3.2).
    """
    hosts = head.fields.get(b"Host", [])
    if not hosts and head.version != b"HTTP/1.1":
        return ""
    if len(hosts) != 1:
        raise BadRequest(tr("exactly one Host header is required"))
    match = _HOST.fullmatch(hosts[0].strip(b" \t"))
    if match is None:
        raise BadRequest(tr("the Host header is not a valid host name"))
    return match["name"].decode("ascii").lower()


def origin_form(target: bytes) -> bytes:
    """Return path and query of a request target, unchanged. Raises BadRequest.

    Servers also have to accept the absolute form (RFC 9112, 3.2.2). Its authority is ignored.
    """
    if not _TARGET.fullmatch(target):
        raise BadRequest(tr("the URL contains characters that must be percent-encoded"))
    if target.startswith(b"/"):
        return target
    absolute = re.match(rb"https?://[^/?]*/?", target, re.IGNORECASE)
    if absolute is None:
        raise BadRequest(tr("the URL must begin with /"))
    return b"/" + target[absolute.end() :]


def url_at(server: NodeInfo, requested: str, target: bytes) -> bytes:
    """Return the URL of `target` at a server, for a client that used the host name `requested`."""
    host = server.host
    if requested == "localhost" and is_loopback(host):
        host = requested
    return f"{server.scheme}://{url_host(host)}:{server.port}".encode("ascii") + target


class BodilessRequest(ClientRequest):
    """A request whose body is discarded, because the client resends it to the frontend after the redirect."""

    def gotLength(self, length: int | None) -> None:
        self.content = BytesIO()  # Twisted would open a file for a large body.

    def handleContentChunk(self, data: bytes) -> None:
        pass


class Balancer(Resource):
    """Answers `/healthz`, and redirects all other paths to a frontend.

    Without `redirects`, other requests get status 503: `ProxyRequest` forwards them if there is a frontend.
    """

    isLeaf = True

    def __init__(
        self, frontends: Frontends, registry: CollectorRegistry, *, redirects: bool = True
    ) -> None:
        super().__init__()
        self._frontends = frontends
        self._redirects = redirects
        responses = Counter(
            "penncloud_lb_answers", "Responses, by outcome.", ["outcome"], registry=registry
        )
        self._responses = cache(responses.labels)
        Gauge(
            "penncloud_lb_frontends", "Frontends that get new clients.", registry=registry
        ).set_function(lambda: len(frontends.available))

    def render(self, request: IRequest) -> bytes:
        assert isinstance(request, ClientRequest)
        _set_common_headers(request)
        try:
            host = requested_host(request.head)
            lacks_frontend = request.uri == SERVING_TARGET and not self._frontends.running()
            if request.path == b"/healthz" and not lacks_frontend:
                self.count("health")
                request.setHeader(b"content-type", b"text/plain; charset=utf-8")
                return b"ok\n"
            target = origin_form(request.uri)
        except BadRequest as error:
            self.count("bad_request")
            return error_page(request, 400, tr("Bad request"), as_sentence(message_of(error)))
        frontend = self._choose(request) if self._redirects else None
        if frontend is None:
            is_probe = request.getHeader(b"user-agent") == PROBE_AGENT
            self.count("health" if is_probe else "unavailable")
            request.setHeader(b"retry-after", b"%d" % RETRY_AFTER_S)
            reason = self._frontends.unavailable_reason()
            return error_page(request, 503, tr("The cloud is not available"), reason, RETRY_AFTER_S)
        self.count("redirect")
        return redirect(request, 307, url_at(frontend, host, target))

    def _choose(self, request: ClientRequest) -> NodeInfo | None:
        # Apps come here with each request, so they do not count as new clients.
        if request.getHeader(b"authorization"):
            return self._frontends.next_running()
        return self._frontends.next()

    def count(self, outcome: str) -> None:
        self._responses(outcome).inc()

    def no_response_page(self, request: Request, status: int) -> bytes:
        """Return the page for a request that no frontend has answered."""
        _set_common_headers(request)
        request.setHeader(b"retry-after", b"%d" % RETRY_AFTER_S)
        text = tr("The web server did not respond. It may or may not have completed your request.")
        page = error_page(request, status, tr("The cloud is not available"), text)
        request.setHeader(b"content-length", b"%d" % len(page))
        return page


class HttpsRedirect(Resource):
    """Redirects every path to the balancer's HTTPS port, whose address `balancer` returns.

    `names` has the public host names, each with the one to which its clients are sent.
    """

    isLeaf = True

    def __init__(self, balancer: Callable[[], NodeInfo], names: Mapping[str, str]) -> None:
        super().__init__()
        self._balancer = balancer
        self._names = names

    def render(self, request: IRequest) -> bytes:
        assert isinstance(request, ClientRequest)
        try:
            host, target = requested_host(request.head), origin_form(request.uri)
        except BadRequest as error:
            return error_page(request, 400, tr("Bad request"), as_sentence(message_of(error)))
        balancer = self._balancer()
        if host in self._names:
            balancer = msgspec.structs.replace(balancer, host=self._names[host])
        elif parse_ip(balancer.host) and normal_host(host) == request.channel.getHost().host:
            # The client may be unable to reach the advertised address, such as one of the other kind.
            balancer = msgspec.structs.replace(balancer, host=normal_host(host))
        return redirect(request, 308, url_at(balancer, host, target))


def bodiless_site(
    root: Resource, reactor: Any, connections: ConnectionTable[ClientChannel]
) -> ClientSite:
    return ClientSite(
        root, requestFactory=BodilessRequest, reactor=reactor, connections=connections
    )


def _set_common_headers(request: Request) -> None:
    request.setHeader(b"cache-control", b"no-store")
    request.setHeader(b"x-content-type-options", b"nosniff")
    if request.isSecure():
        request.setHeader(b"strict-transport-security", HSTS)


def redirect(request: Request, status: int, url: bytes) -> bytes:
    request.setResponseCode(status)
    request.setHeader(b"location", url)
    request.setHeader(b"content-type", b"text/plain; charset=utf-8")
    return b"Redirecting to " + url + b"\n"


def error_page(
    request: Request, status: int, title: str, text: str, refresh_s: int | None = None
) -> bytes:
    """Set the status and return an error page that reloads after `refresh_s`, or JSON for API requests."""
    request.setResponseCode(status)
    if request.uri.startswith(b"/api/"):
        request.setHeader(b"content-type", b"application/json")
        code = "invalid_request" if status == 400 else "unavailable"
        return msgspec.json.encode({"error": {"code": code, "message": str(text)}})
    request.setHeader(b"content-type", b"text/html; charset=utf-8")
    request.setHeader(
        b"content-security-policy", b"default-src 'none'; base-uri 'none'; frame-ancestors 'none'"
    )
    refresh = f'<meta http-equiv="refresh" content="{refresh_s}">\n' if refresh_s else ""
    if refresh_s:
        reloads = trn(
            "This page reloads every {count} second.",
            "This page reloads every {count} seconds.",
            refresh_s,
        )
        text = Listed.of((text, reloads), " ")
    locale = choose_locale((request.getHeader(b"accept-language") or b"").decode("latin-1"))
    with speaking(locale):
        title, text = (html.escape(translate(each), quote=False) for each in (title, text))
    return _PAGE.format(
        title=title,
        text=text,
        refresh=refresh,
        language=locale.language,
        direction=locale.direction,
    ).encode()
