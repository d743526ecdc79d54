"""HTTP server of the web application: connections, security headers, request metrics and orderly shutdown."""

from __future__ import annotations

import math
from functools import cache
from typing import Final

from prometheus_client import CollectorRegistry, Counter, Histogram
from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IDelayedCall
from twisted.internet.protocol import connectionDone
from twisted.logger import Logger
from twisted.python.failure import Failure
from twisted.web.http import Request
from twisted.web.http_headers import Headers

from penncloud.platform.children.supervisor import GRACE_S
from penncloud.platform.connections.connection_table import ConnectionTable
from penncloud.platform.environment import Environment
from penncloud.platform.http.direct_http import Client, DirectFrontend, Forwarding
from penncloud.platform.http.http_head import Head, field_name
from penncloud.platform.http.http_server import ClientChannel, ClientRequest, ClientSite
from penncloud.platform.http.public_address import RELAYED, PublicAddress
from penncloud.platform.http.unencrypted import needs_encryption
from penncloud.platform.http.websockets import affinity_key
from penncloud.platform.i18n import tr
from penncloud.platform.monitoring import tracing
from penncloud.platform.monitoring.metrics import WAIT_BOUNDS_MS
from penncloud.platform.monitoring.saturation import report_connections
from penncloud.platform.tls.tunnels import Tunnel
from penncloud.rpc.registration import CERTIFICATE_PATH, PROXY_TOKEN_HEADER, SERVING_TARGET
from penncloud.web.core.application import Application
from penncloud.web.core.errors import WebError
from penncloud.web.core.handover import Handover
from penncloud.web.core.request import WebRequest
from penncloud.web.core.security import SECURITY_HEADERS, HostNames, is_same_token

# A load balancer can send a request that it cannot repeat on a connection that has been idle for less.
_KEPT_OPEN_S: Final = 1
# Other methods share one label, so that clients cannot create unlimited metrics.
_METHODS: Final = frozenset(
    {b"GET", b"HEAD", b"POST", b"PUT", b"PATCH", b"DELETE", b"OPTIONS"}
    | {b"PROPFIND", b"PROPPATCH", b"MKCOL", b"COPY", b"MOVE", b"LOCK", b"UNLOCK"}
    | {b"REPORT", b"MKCALENDAR"}
)
# Programs ask for these all the time, also if nobody uses the cloud.
_POLLED_PATHS: Final = (b"/healthz", CERTIFICATE_PATH.encode())
# The console updates itself with this query. Looking at the graphs must not change them.
_CONSOLE_UPDATE: Final = b"?live=1"
_PROXY_TOKEN: Final = field_name(PROXY_TOKEN_HEADER)


class WebChannel(ClientChannel):
    """Connection of a client or a balancer to the frontend's own port."""

    site: WebSite
    error_headers = ((b"server", b"PennCloud"), *SECURITY_HEADERS)
    _idle_since_s = 0.0
    _closing: IDelayedCall | None = None

    def connectionMade(self) -> None:
        self.site.channels.add(self)
        super().connectionMade()

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self.site.channels.discard(self)
        self._stop_closing()
        super().connectionLost(reason)
        self.site.end_if_idle()

    def writeHeaders(self, version: bytes, code: bytes, reason: bytes, headers: Headers) -> None:
        if self.site.is_ending:
            self.persistent = False
        if self.persistent and self._is_balancer:
            headers.setRawHeaders(b"keep-alive", [b"timeout=%d" % _KEPT_OPEN_S])
        super().writeHeaders(version, code, reason, headers)

    def requestDone(self, request: Request) -> None:
        self._idle_since_s = self.site.reactor.seconds()
        super().requestDone(request)
        if self.site.is_ending:
            self.close_if_idle()

    def close_if_idle(self) -> None:
        """Close the connection if it has no request, after a short grace period for a load balancer."""
        if self.requests or not self.persistent:
            return
        remaining_s = self._idle_since_s + _KEPT_OPEN_S - self.site.reactor.seconds()
        if self._is_balancer and remaining_s > 0:
            self._stop_closing()
            self._closing = self.callLater(remaining_s, self.close_if_idle)
        else:
            self.persistent = False
            self.loseConnection()

    def _stop_closing(self) -> None:
        if self._closing is not None and self._closing.active():
            self._closing.cancel()


class WebSite(ClientSite, DirectFrontend):
    """The Twisted `Site` that serves an `Application`.

    host_names: allowed names in requests.
    public_address: `lb_url`, if it is set.
    is_private: whether the configuration is, see `exposure`.
    slow_s: requests that take longer are logged.
    proxy_token: secret in requests from load balancers, see `registration.Identity`.
    """

    _log = Logger()

    def __init__(
        self,
        application: Application,
        environment: Environment,
        host_names: HostNames,
        registry: CollectorRegistry,
        *,
        public_address: PublicAddress | None = None,
        is_private: bool = False,
        slow_s: float = math.inf,
        proxy_token: str = "",
    ) -> None:
        super().__init__(
            application.router,
            reactor=environment.reactor,
            connections=ConnectionTable(min(environment.max_clients, environment.max_connections)),
        )
        # Of clients without a load balancer, or of one that redirects.
        report_connections(registry, "web", self.connections.usage)
        report_connections(registry, "web_per_address", self.connections.usage_per_client)
        self.application = application
        self.environment = environment
        self._host_names = host_names
        self.public_address = public_address
        self.is_private = is_private
        self.slow_s = slow_s
        self._proxy_token = proxy_token
        self.handover: Handover | None = None  # of a worker
        self.channels: set[WebChannel] = set()
        # On the connections of the balancer in this process.
        self._direct_requests: set[WebRequest] = set()
        self.is_ending = False
        self._waiting_for_end: list[Deferred[None]] = []
        self._deadline: IDelayedCall | None = None
        requests = Counter(
            "penncloud_http_requests_total",
            "Requests, by method and status.",
            ["method", "status"],
            registry=registry,
        )
        self._requests = cache(requests.labels)
        self._relayed = Counter(
            "penncloud_http_relayed_requests_total",
            "Requests that seem to come through a proxy in front of the load balancer.",
            registry=registry,
        )
        self._sent = Counter(
            "penncloud_http_sent_bytes_total", "Bytes in bodies of responses.", registry=registry
        )
        self._duration = Histogram(
            "penncloud_http_request_seconds",
            "Time from the end of the headers to the end of the response.",
            registry=registry,
        )
        # Unlike the duration, this does not grow with live updates, large files or slow clients.
        self._wait = Histogram(
            "penncloud_http_wait_seconds",
            "Time from the end of a request to the beginning of its response.",
            buckets=[bound_ms / 1000 for bound_ms in WAIT_BOUNDS_MS],
            registry=registry,
        )

    def protocol(self) -> WebChannel:  # type: ignore[override]
        return WebChannel()

    def create_request(
        self, channel: ClientChannel, head: Head, forwarding: Forwarding | None = None
    ) -> ClientRequest:
        if self.handover and (key := affinity_key(head)) and self._has_proxy_token(head):
            channel.trust_balancer()
            if relayed := self.handover.create_request(channel, head, key):
                return relayed
        request = WebRequest(channel, head, self, forwarding)
        if forwarding is None:
            self._check_proxy_token(request)
        else:
            self._direct_requests.add(request)
        return request

    def is_for_other_worker(self, head: Head) -> bool:
        if self.handover is None or not (key := affinity_key(head)):
            return False
        return not self.handover.is_own(key)

    def check_head(self, request: WebRequest) -> None:
        """Check a request whose headers have arrived, and prepare it for the body that its route accepts."""
        try:
            request.check_head(self._host_names)
            self._check_encryption(request)
            if request.body.length != 0:
                route = self.application.find_route(request.method, request.path)
                # Without a route, the response (404, 405) does not depend on the body.
                if route is not None:
                    request.accept_body(route.max_body_bytes, is_streamed=route.streamed)
        except WebError as error:
            request.refuse(self.application.error_response(request, error) or b"")

    def _check_encryption(self, request: WebRequest) -> None:
        """Raise WebError for an unencrypted request from another machine. Balancers check their own."""
        if request.is_proxied or not needs_encryption(request.channel, request.head):
            return
        if not isinstance(request.transport, Tunnel):
            raise WebError(
                403,
                tr(
                    "This connection is not encrypted. Please use the load balancer's URL. If it sends"
                    " you here, an administrator has to set tls_cert in [http], or use the mode “proxy”."
                ),
            )

    def _has_proxy_token(self, head: Head) -> bool:
        received = head.fields.get(_PROXY_TOKEN)
        return received is not None and any(
            is_same_token(received[-1].decode(errors="replace"), each)
            for each in self.environment.proxy_tokens(self._proxy_token)
        )

    def _check_proxy_token(self, request: WebRequest) -> None:
        is_proxied = self._has_proxy_token(request.head)
        request.requestHeaders.removeHeader(PROXY_TOKEN_HEADER)
        if is_proxied:
            request.proxied_client = Client(
                request.getHeader("x-forwarded-for") or request.channel.address,
                request.getHeader(b"x-forwarded-proto") == b"https",
            )
            request.channel.trust_balancer()

    def response_begins(self, request: WebRequest) -> None:
        if request.path not in _POLLED_PATHS and not request.uri.endswith(_CONSOLE_UPDATE):
            self._wait.observe(self.reactor.seconds() - request.heard_at_s)

    def response_ended(self, request: WebRequest) -> None:
        """Update the metrics, and log slow requests."""
        if request.uri == SERVING_TARGET:
            return
        method = request.method if request.method in _METHODS else b"other"
        self._requests(method.decode(), int(request.code)).inc()
        if RELAYED in request.relay:
            self._relayed.inc()
        self._sent.inc(max(0, request.sentLength))
        duration_s = max(0.0, self.reactor.seconds() - request.started_at_s)
        self._duration.observe(duration_s)
        if duration_s >= self.slow_s:
            # Without the path, which can contain names of users and files.
            with tracing.context(request.trace_id):
                self._log.info(
                    "{method} took {ms} ms: {status}",
                    method=method.decode(),
                    ms=round(duration_s * 1000),
                    status=request.code,
                )

    async def end(self, timeout_s: float = GRACE_S, *, keep_idle: bool = False) -> None:
        """Complete the requests in progress, then close all connections. Abort them after `timeout_s`.

        Idle connections are closed at once, those of balancers after `_KEPT_OPEN_S`. With `keep_idle` they
        stay open until their next request or their idle timeout, so that a client that is about to use one
        does not fail. A second call can only shorten the time. WebSockets are always closed at once.
        """
        self.is_ending = True
        if self.handover:
            self.handover.stop()
        for each in [*self.channels, *(request.channel for request in self._direct_requests)]:
            if each.is_upgraded:
                each.forceAbortClient()
        if not keep_idle:
            for channel in list(self.channels):
                channel.close_if_idle()
        if not self.channels and not self._direct_requests:
            return
        self._set_deadline(timeout_s)
        ended: Deferred[None] = Deferred()
        self._waiting_for_end.append(ended)
        await ended

    def _set_deadline(self, seconds: float) -> None:
        deadline = self._deadline
        if deadline is not None and deadline.active():
            if deadline.getTime() <= self.reactor.seconds() + seconds:
                return
            deadline.cancel()
        self._deadline = self.reactor.callLater(seconds, self._abort_all)

    def forget(self, request: WebRequest) -> None:
        self._direct_requests.discard(request)
        self.end_if_idle()

    def end_if_idle(self) -> None:
        """Finish the shutdown that `end` started, if no connection or request is left."""
        if not self.is_ending or self.channels or self._direct_requests:
            return
        if self._deadline is not None and self._deadline.active():
            self._deadline.cancel()
        waiting, self._waiting_for_end = self._waiting_for_end, []
        for ended in waiting:
            ended.callback(None)

    def _abort_all(self) -> None:
        for channel in list(self.channels):
            channel.forceAbortClient()
        for request in list(self._direct_requests):
            request.abort()
