"""Reverse proxy: forwards requests to frontends and streams the responses back.

A body is forwarded while it arrives, in both directions, and each side is read only as fast as the other
side accepts data. So bodies can have any length and event streams can stay open.

If a frontend does not respond, the request is sent to another one, if that is safe: the frontend did not
receive it, or it changes nothing and has no body. Otherwise the client gets status 502. If a response
ends early, the client's connection is aborted, so that the client does not mistake the part for the
whole.

The balancer relays a WebSocket without reading its frames.
"""

from __future__ import annotations

from collections.abc import Collection, Sized
from typing import Any, Final

from attrs import field, frozen
from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.interfaces import IDelayedCall, IPushProducer
from twisted.logger import Logger
from twisted.python.failure import Failure
from zope.interface import implementer

from penncloud.lb.connections import (
    ConnectionEnded,
    FrontendConnection,
    FrontendConnections,
    Response,
)
from penncloud.lb.headers import TrustedProxies, request_headers, response_headers
from penncloud.lb.machines import is_lasting
from penncloud.lb.rotation import MAX_OWN_CONNECTIONS, Frontends
from penncloud.lb.site import (
    HSTS,
    Balancer,
    BodilessRequest,
)
from penncloud.platform.addresses import normal_host
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.flow_control import LARGE_TRANSFER_BYTES, use_large_buffers
from penncloud.platform.http.direct_http import Client
from penncloud.platform.http.http_head import Head
from penncloud.platform.http.http_server import ClientChannel
from penncloud.platform.http.public_address import RELAY_HEADER, SAYS_HTTPS
from penncloud.platform.http.websockets import WebSocketRelay, affinity_key
from penncloud.platform.monitoring import tracing
from penncloud.rpc.registration import BALANCER_HOST_HEADER, SERVING_TARGET
from penncloud.store.client.directory import NodeInfo

# Id of the client's frontend. It is not a secret and not trusted.
FRONTEND_COOKIE: Final = "penncloud_frontend"
MAX_ATTEMPTS: Final = 3
# Seconds from the end of a request to the beginning of its response.
RESPONSE_TIMEOUT_S: Final = 120.0
# RFC 9110, 9.2.1, and RFC 4918.
_SAFE_METHODS: Final = frozenset((b"GET", b"HEAD", b"OPTIONS", b"PROPFIND", b"REPORT"))
# After a response that comes before the end of the body, the rest of the body is discarded for this long.
# If the connection were closed at once, the client might not receive the response.
_MAX_DISCARDED_BYTES: Final = 16 * 1024 * 1024
_MAX_DISCARD_S: Final = 5.0


class NoResponse(PennCloudError):
    """A frontend did not respond. `status` is for the client, if no other frontend can be tried."""

    def __init__(self, reason: str, *, can_retry: bool, status: int = 502) -> None:
        super().__init__(reason)
        self.can_retry = can_retry
        self.status = status


class ResponseTimedOut(NoResponse):
    def __init__(self) -> None:
        super().__init__(
            f"no response within {RESPONSE_TIMEOUT_S:g} s", can_retry=False, status=504
        )


@implementer(IPushProducer)
class RequestBody:
    """Body of a request: passes data from the client's connection to a frontend's."""

    def __init__(self, request: ProxyRequest, length: int | None) -> None:
        self.length = length
        self.is_complete = False
        self._request = request
        self._connection: FrontendConnection | None = None
        self._buffer: list[bytes] = []
        self._is_stopped = False

    def send_to(self, connection: FrontendConnection) -> None:
        self._connection = connection
        connection.register_body(self)
        if self._buffer:
            self._request.resume_client()
            connection.write_body(b"".join(self._buffer))
            self._buffer.clear()
        if self.is_complete:
            self.end()

    def data_received(self, data: bytes) -> None:
        if self._is_stopped:
            return
        if self._connection is None:
            # This data came with the headers. Read no more until a frontend accepts it.
            self._buffer.append(data)
            self._request.pause_client()
        else:
            self._connection.write_body(data)

    def end(self) -> None:
        """End the body: the client has sent everything."""
        self.is_complete = True
        if self._connection is not None and not self._is_stopped:
            self._is_stopped = True
            self._connection.end_body()

    # IPushProducer, for the frontend's connection.

    def pauseProducing(self) -> None:
        if not self._is_stopped:
            self._request.pause_client()

    def resumeProducing(self) -> None:
        if not self._is_stopped:
            self._request.resume_client()

    def stopProducing(self) -> None:
        """Discard the rest of the body, because the frontend no longer reads it."""
        if not self._is_stopped:
            self._is_stopped = True
            self._request.resume_client()


@implementer(IPushProducer)
@frozen
class _ResponseFlow:
    """Applies backpressure: pauses reading a frontend's response while the client is slow to take it."""

    _transport: Any

    def pauseProducing(self) -> None:
        self._transport.pauseProducing()

    def resumeProducing(self) -> None:
        self._transport.resumeProducing()

    def stopProducing(self) -> None:
        """Do nothing: the request cancels its forwarding when the client is gone."""


@frozen
class Proxy:
    """The state that all proxied requests of the balancer at `host` share."""

    environment: Environment
    host: str
    balancer: Balancer
    frontends: Frontends
    trusted_proxies: TrustedProxies
    connections: FrontendConnections
    clients: Sized
    is_private: bool
    # The id of the frontend of each WebSocket.
    websockets: dict[ClientChannel, str] = field(factory=dict)

    def host_for(self, head: Head, channel: ClientChannel) -> str:
        """Return the balancer's host name, or the IP address in `Host` if the request arrived there."""
        given = head.first(b"Host").decode("ascii", "replace")
        name = normal_host(given.partition("]" if given.startswith("[") else ":")[0])
        is_address = name[-1:].isdigit() or ":" in name
        is_other = name != self.host and is_address and name == channel.getHost().host
        return name if is_other else self.host

    def choose(self, head: Head, failed: Collection[str] = ()) -> NodeInfo | None:
        """Choose the frontend for a request, or return None.

        This is the document's or the client's frontend. Long-running requests prefer a frontend on this
        machine.
        """
        frontends = self.frontends
        if head.target == SERVING_TARGET and not frontends.available:
            return frontends.next_running(failed) or frontends.stalled(failed)
        if (key := affinity_key(head)) and (common := frontends.choose_common(key, failed)):
            return common
        chosen = frontends.choose(_assigned_id(head), head.first(b"Authorization"), failed)
        is_remote = chosen is not None and frontends.is_remote(chosen)
        if is_remote and len(self.clients) <= MAX_OWN_CONNECTIONS and is_lasting(head):
            return frontends.next_own(failed) or chosen
        return chosen or frontends.stalled(failed)

    def cookie(self, head: Head, frontend: NodeInfo, *, is_secure: bool) -> bytes:
        """Return the cookie that assigns a client to its frontend, or b"" if the assignment stays."""
        assigned = _assigned_id(head)
        if frontend.id == assigned or (self.frontends.is_running(assigned) and is_lasting(head)):
            return b""
        if affinity_key(head):
            return b""
        cookie = f"{FRONTEND_COOKIE}={frontend.id}; Path=/; HttpOnly; SameSite=Lax"
        is_secure |= SAYS_HTTPS in head.first(RELAY_HEADER)
        return (f"{cookie}; Secure" if is_secure else cookie).encode()


def _assigned_id(head: Head) -> str:
    return head.cookies.get(FRONTEND_COOKIE.encode(), b"").decode("ascii", "replace")


def is_repeatable(head: Head) -> bool:
    return head.method in _SAFE_METHODS and head.length == 0


class ProxyRequest(BodilessRequest):
    """A client's request that is streamed to a web frontend as it arrives.

    Without a `frontend`, `Balancer` answers it.
    """

    log = Logger()

    def __init__(
        self, channel: ClientChannel, head: Head, proxy: Proxy, frontend: NodeInfo | None
    ) -> None:
        super().__init__(channel, head)
        self._proxy = proxy
        self._frontend = frontend
        self._failed: list[str] = []
        self._error_status = 502
        self._request_id = tracing.received_or_new_id(
            head.first(b"X-Request-Id"), proxy.environment.entropy
        )
        self._relay: WebSocketRelay | None = None
        self._body: RequestBody | None = None
        self._forwarding: Deferred[None] | None = None
        self._is_received = False
        self._is_finish_pending = False
        self._frontend_transport: Any = None
        self._forwarded_bytes = 0
        self._discarded_bytes = 0
        self._discard_deadline: IDelayedCall | None = None

    def head_received(self) -> None:
        super().head_received()
        if self._frontend is not None:
            if self.head.length != 0:
                self._body = RequestBody(self, self.head.length)
            self._start()

    def take_over(self, error: NoResponse) -> None:
        """Continue a request that the in-process frontend has failed to respond to."""
        self.channel.replace_request(self)
        self._is_received = self.channel.has_whole_request
        self._choose_another(error)
        self._start()

    def _start(self) -> None:
        self._forwarding = Deferred.fromCoroutine(self._forward())
        self._forwarding.addErrback(self._forwarding_failed)

    def handleContentChunk(self, data: bytes) -> None:
        if self._forwarding is None or self._is_finish_pending:
            self._discarded_bytes += len(data)
            if self._discarded_bytes > _MAX_DISCARDED_BYTES:
                self._abort()
        elif self._body is not None:
            self.adjust_buffers(len(data))
            self._body.data_received(data)

    def requestReceived(self, command: bytes, path: bytes, version: bytes) -> None:
        self._is_received = True
        self._cancel_discard_deadline()
        if self._forwarding is None:
            super().requestReceived(command, path, version)
            return
        if self._body is not None:
            self._body.end()
        if self._is_finish_pending:
            self._is_finish_pending = False
            self.finish()

    def connectionLost(self, reason: Any) -> None:
        self._cancel_discard_deadline()
        self._proxy.websockets.pop(self.channel, None)
        super().connectionLost(reason)
        if self._forwarding is not None:
            self._forwarding.cancel()

    # Forwarding

    async def _forward(self) -> None:
        while frontend := self._frontend:
            try:
                response = await self._send_to(frontend)
            except NoResponse as error:
                self._choose_another(error)
                continue
            self._proxy.frontends.record_success(frontend)
            if response.code == 101:
                self._proxy.websockets[self.channel] = frontend.id
                await self._relay_websocket(response)
            else:
                await self._send_response(frontend, response)
            return
        self._proxy.balancer.count("bad_gateway")
        self._close_unless_received()
        self.write(self._proxy.balancer.no_response_page(self, self._error_status))
        self._finish_response()

    def _choose_another(self, error: NoResponse) -> None:
        """Record the failure of the frontend, and choose another one if the request can be sent again."""
        failed, self._frontend = self._frontend, None
        assert failed is not None
        self._proxy.frontends.record_failure(failed)
        with tracing.context(self._request_id):
            self.log.warn("{id}: {error}", id=failed.id, error=str(error))
        self._failed.append(failed.id)
        is_unavailable = error.can_retry and not self._proxy.frontends.available
        self._error_status = 503 if is_unavailable else error.status
        if error.can_retry and len(self._failed) < MAX_ATTEMPTS:
            self._frontend = self._proxy.choose(self.head, self._failed)
        if self._frontend is not None:
            self._proxy.balancer.count("retried")

    async def _send_to(self, frontend: NodeInfo) -> Response:
        """Send the request to a frontend and return the headers of its response. Raises NoResponse."""
        can_repeat = is_repeatable(self.head)
        try:
            connection = await self._proxy.connections.connect(frontend, can_repeat=can_repeat)
        except CancelledError:
            raise
        except Exception as error:  # Endpoints fail in many ways, all before anything was sent.
            raise NoResponse(f"cannot connect: {error}", can_retry=True) from error
        self._frontend_transport = connection.transport
        headers = request_headers(
            self.head.fields,
            Client(self.channel.address, self.channel.isSecure()),
            self._proxy.trusted_proxies,
            self._request_id,
            frontend.proxy_token,
        )
        host = self._proxy.host_for(self.head, self.channel)
        if frontend.host != host:
            headers.append((BALANCER_HOST_HEADER, host.encode()))
        body = self._body
        length = 0 if body is None else body.length
        responding = connection.request(self.method, self.uri, headers, length, self._write_body)
        if body is not None:
            body.send_to(connection)
        timeout = _ResponseTimeout(self._proxy.environment.reactor, responding, body)
        try:
            return await responding
        except ConnectionEnded as error:
            raise NoResponse(f"no response: {error}", can_retry=can_repeat) from error
        except CancelledError as error:
            if not timeout.has_expired:
                raise
            raise ResponseTimedOut from error
        finally:
            timeout.cancel()

    def _write_body(self, data: bytes) -> None:
        if self._relay is not None:
            self._relay.send_to_client(data)
        else:
            self.adjust_buffers(len(data))
            self.write(data)

    async def _relay_websocket(self, response: Response) -> None:
        self._proxy.balancer.count("proxied")
        self._relay = relay = WebSocketRelay(
            self._proxy.environment.reactor, self._frontend_transport
        )
        self.channel.upgrade(relay)
        lines = [b"HTTP/1.1 101 " + response.phrase, *map(b": ".join, response.headers)]
        relay.send_to_client(b"\r\n".join(lines) + b"\r\n\r\n")
        await response.is_whole
        relay.close()

    async def _send_response(self, frontend: NodeInfo, response: Response) -> None:
        """Send headers and body of a frontend's response to the client."""
        self.setResponseCode(response.code, response.phrase)
        for name, value in response_headers(response.headers):
            self.responseHeaders.addRawHeader(name, value)
        if cookie := self._proxy.cookie(self.head, frontend, is_secure=self.isSecure()):
            self.responseHeaders.addRawHeader(b"set-cookie", cookie)
        if self.isSecure() and not self.responseHeaders.hasHeader(b"strict-transport-security"):
            self.responseHeaders.setRawHeaders(b"strict-transport-security", [HSTS])
        self._close_unless_received()
        self.registerProducer(_ResponseFlow(self._frontend_transport), True)
        self.write(b"")
        is_whole = await response.is_whole
        if is_whole:
            self._proxy.balancer.count("proxied")
            self.unregisterProducer()
            self._finish_response()
        else:
            self._proxy.balancer.count("broken")
            self.log.warn("{id}: connection lost within a response", id=frontend.id)
            self._abort()

    def _close_unless_received(self) -> None:
        """Close the connection after this response if the client is still sending the request."""
        if not self._is_received and self.head.length != 0:
            self.channel.persistent = False

    def _finish_response(self) -> None:
        if self._is_received:
            self.finish()
            return
        self._is_finish_pending = True
        if self._body is not None:
            self._body.stopProducing()
        self._discard_deadline = self._proxy.environment.reactor.callLater(
            _MAX_DISCARD_S, self._abort
        )

    def _forwarding_failed(self, failure: Failure) -> None:
        if not self.is_gone and not failure.check(CancelledError):
            self.log.failure("forwarding a request failed", failure)
            self._abort()

    def _abort(self) -> None:
        self._cancel_discard_deadline()
        if self.channel is not None:
            self.channel.forceAbortClient()

    def _cancel_discard_deadline(self) -> None:
        if self._discard_deadline is not None and self._discard_deadline.active():
            self._discard_deadline.cancel()
        self._discard_deadline = None

    def adjust_buffers(self, size_bytes: int) -> None:
        """Count forwarded bytes, and enlarge the buffers towards the frontend for a large transfer."""
        before, self._forwarded_bytes = self._forwarded_bytes, self._forwarded_bytes + size_bytes
        if before < LARGE_TRANSFER_BYTES <= self._forwarded_bytes:
            use_large_buffers(self._frontend_transport)

    def pause_client(self) -> None:
        """Stop reading from the client."""
        if self.channel is not None and self.channel.transport is not None:
            self.channel.pause_client()

    def resume_client(self) -> None:
        if (
            self.channel is not None
            and self.channel.transport is not None
            and not self._is_received
        ):
            self.channel.resume_client()


class _ResponseTimeout:
    """Cancels `responding` when RESPONSE_TIMEOUT_S have passed since the request was complete.

    It is checked only once in that time, so it may expire up to twice as late.
    """

    def __init__(self, clock: Any, responding: Deferred[Any], body: RequestBody | None) -> None:
        self._clock = clock
        self._responding = responding
        self._body = body
        self.has_expired = False
        self._start()

    def cancel(self) -> None:
        if self._timer.active():
            self._timer.cancel()

    def _start(self) -> None:
        was_complete = self._body is None or self._body.is_complete
        self._timer: IDelayedCall = self._clock.callLater(
            RESPONSE_TIMEOUT_S, self._check, was_complete
        )

    def _check(self, was_complete: bool) -> None:
        if was_complete:
            self.has_expired = True
            self._responding.cancel()
        else:
            self._start()
