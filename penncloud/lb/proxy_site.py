"""The site for proxy mode.

It chooses a frontend for each request, and calls in-process frontends directly.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from penncloud.lb.encryption import BalancerSite
from penncloud.lb.headers import asks_for_websocket, forwarded_fields, mark_relayed, original_client
from penncloud.lb.proxy import (
    RESPONSE_TIMEOUT_S,
    NoResponse,
    Proxy,
    ProxyRequest,
    ResponseTimedOut,
    is_repeatable,
)
from penncloud.lb.site import BadRequest, origin_form, requested_host
from penncloud.platform.addresses import parse_ip
from penncloud.platform.config import Lb
from penncloud.platform.connections.connection_table import ConnectionTable
from penncloud.platform.connections.timeouts import Timeout
from penncloud.platform.http.direct_http import Client, DirectFrontend
from penncloud.platform.http.http_head import Fields, Head
from penncloud.platform.http.http_server import CONTINUE, ClientChannel, ClientRequest
from penncloud.rpc.registration import SERVING_TARGET
from penncloud.store.client.directory import NodeInfo


class ProxySite(BalancerSite):
    """While `is_last_request` returns true, each response closes its connection."""

    def __init__(
        self,
        proxy: Proxy,
        role: Lb,
        connections: ConnectionTable[ClientChannel],
        is_last_request: Callable[[], bool],
    ) -> None:
        super().__init__(proxy.balancer, role, proxy.environment.reactor, connections)
        self.proxy = proxy
        self._is_last_request = is_last_request

    def create_accepted_request(self, channel: ClientChannel, head: Head) -> ClientRequest:
        if self._is_last_request() and not asks_for_websocket(head.fields):
            channel.persistent = False
        peer = Client(channel.address, channel.isSecure())
        mark_relayed(head, peer, self.proxy.trusted_proxies, is_private=self.proxy.is_private)
        frontend = self._choose(head)
        neighbour = None if frontend is None else self._neighbour(frontend)
        if frontend is None or neighbour is None or neighbour.is_for_other_worker(head):
            return ProxyRequest(channel, head, self.proxy, frontend)
        if head.expects_continue:
            channel.write(CONTINUE)
        forwarded = replace(head, fields=forwarded_fields(head.fields))
        forwarding = _DirectForwarding(channel, head, self.proxy, frontend)
        return neighbour.create_request(channel, forwarded, forwarding)

    def _choose(self, head: Head) -> NodeInfo | None:
        """Return the frontend for a request, or None if the balancer answers it."""
        if head.target.partition(b"?")[0] == b"/healthz" and head.target != SERVING_TARGET:
            return None
        try:
            requested_host(head)
            head.target = origin_form(head.target)
        except BadRequest:
            return None
        return self.proxy.choose(head)

    def _neighbour(self, frontend: NodeInfo) -> DirectFrontend | None:
        servers = self.proxy.environment.local_servers
        if servers is None:
            return None
        return servers.find(f"{frontend.host}:{frontend.port}", DirectFrontend)  # type: ignore[type-abstract]


class _DirectForwarding:
    """Tracks a request passed directly to a frontend in this process, and handles its failure.

    It is a `direct_http.Forwarding`. If the frontend does not respond, a `ProxyRequest` takes over.
    """

    def __init__(
        self, channel: ClientChannel, head: Head, proxy: Proxy, frontend: NodeInfo
    ) -> None:
        self._channel = channel
        self._head = head
        self._proxy = proxy
        self._frontend = frontend
        self._timeout: Timeout | None = None
        self._peer = Client(channel.address, channel.isSecure())
        self.client = original_client(head.fields, self._peer, proxy.trusted_proxies)

    def hosts(self) -> list[str]:
        if parse_ip(self._frontend.host):
            return [self._proxy.host_for(self._head, self._channel)]
        # Over a connection, the frontend would accept the address for which its name stands.
        return [self._proxy.host, self._channel.getHost().host]

    def response_pending(self) -> None:
        self._timeout = Timeout(
            self._proxy.environment.reactor, lambda: self._take_back(ResponseTimedOut())
        )
        self._timeout.start(RESPONSE_TIMEOUT_S)

    def response_begins(self, fields: Fields) -> None:
        self._stop_timeout()
        self._proxy.frontends.record_success(self._frontend)
        if cookie := self._proxy.cookie(self._head, self._frontend, is_secure=self._peer.is_secure):
            fields.setdefault(b"Set-Cookie", []).append(cookie)

    def response_ended(self, *, is_whole: bool) -> None:
        self._stop_timeout()
        self._proxy.balancer.count("proxied" if is_whole else "broken")
        if self._channel.is_upgraded:
            self._proxy.websockets[self._channel] = self._frontend.id

    def client_gone(self) -> None:
        self._proxy.websockets.pop(self._channel, None)
        self._stop_timeout()

    def frontend_gone(self) -> None:
        self._take_back(
            NoResponse("stopped without a response", can_retry=is_repeatable(self._head))
        )

    def _take_back(self, error: NoResponse) -> None:
        ProxyRequest(self._channel, self._head, self._proxy, self._frontend).take_over(error)

    def _stop_timeout(self) -> None:
        if self._timeout is not None:
            self._timeout.close()
