"""Sends test requests to the cloud's own public URL, to see how a reverse proxy treats them.

`web/proxy_check.py` answers them. Twisted's HTTP client hides the status 101, so these are written
by hand. The certificate is not verified: it can be from a private authority, and the token opens no data.
"""

from __future__ import annotations

from contextlib import suppress
from io import BytesIO
from typing import Any, Final

import msgspec
from attrs import frozen
from twisted.internet.defer import Deferred
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.endpoints import wrapClientTLS
from twisted.internet.error import ConnectError, ConnectingCancelledError, DNSLookupError
from twisted.internet.protocol import Protocol, connectionDone
from twisted.protocols.basic import FileSender
from twisted.python.failure import Failure

from penncloud.platform.http.http_head import InvalidHead, ResponseHead, ResponseParser
from penncloud.platform.http.public_address import PublicAddress
from penncloud.platform.tls import UnverifiedTls
from penncloud.rpc.endpoints import client_endpoint, connect

PATH: Final = "/proxy-check"
TOKEN_HEADER: Final = "x-penncloud-check"
TOKEN_PURPOSE: Final = "proxy-check"
# The header of a response with `Arrival` as JSON.
ARRIVAL_HEADER: Final = "x-penncloud-arrival"
# A stream has these events, with a pause between them. A proxy that buffers delivers them together.
FIRST_EVENT: Final = b"data: first\n\n"
LAST_EVENT: Final = b"data: last\n\n"
PAUSE_S: Final = 10.0
# nginx refuses a body for its announced length, but Caddy only when it has counted too many bytes.
ANNOUNCED_BYTES: Final = 1_000_000_000
SENT_BYTES: Final = 17_000_000

_CONNECT_S: Final = 5.0
_ANSWER_S: Final = 25.0
_REFUSAL_S: Final = 3.0
_MAX_ANSWER_BYTES: Final = 64 * 1024
_END_OF_HEAD: Final = b"\r\n\r\n"
# Stands for the response if the other side has closed the connection without one.
_CLOSED: Final = b"closed"
_HANDSHAKE: Final = (
    "Connection: Upgrade",
    "Upgrade: websocket",
    "Sec-WebSocket-Version: 13",
    f"Sec-WebSocket-Key: {'A' * 22}==",
)


class Arrival(msgspec.Struct, frozen=True):
    """A request as the frontend has seen it. `relay` is the value of `RELAY_HEADER`."""

    host: str
    client: str
    is_encrypted: bool
    relay: bytes


@frozen
class Probe:
    """Sends raw HTTP test requests through the reverse proxy.

    The methods never raise. Those that test for a problem return False if they get no response.
    """

    _reactor: Any
    _address: PublicAddress
    _token: str
    _ip_address: str = ""  # Empty: any address of the host.

    async def arrival(self) -> Arrival | int:
        """Return how the frontend sees a request. If it never arrives, return the response status, or 0."""
        answer = await self._ask("GET")
        head = _head(answer)
        if head and (found := dict(head.headers).get(ARRIVAL_HEADER.encode())):
            with suppress(msgspec.DecodeError, UnicodeDecodeError, RecursionError):
                return msgspec.json.decode(found, type=Arrival)
        return _status(answer)

    async def buffers(self) -> bool:
        return LAST_EVENT in await self._ask("GET", "Accept: text/event-stream", until=FIRST_EVENT)

    async def blocks_websockets(self) -> bool:
        return _status(await self._ask("GET", *_HANDSHAKE)) not in (0, 101)

    async def refuses_length(self, size_bytes: int) -> bool:
        """Return whether the proxy rejects a `Content-Length` with 413. The body is never sent."""
        answer = await self._ask("PUT", f"Content-Length: {size_bytes}", wait_s=_REFUSAL_S)
        return _status(answer) == 413

    async def refuses_body(self, size_bytes: int) -> bool:
        answer = await self._ask("PUT", f"Content-Length: {size_bytes}", body_bytes=size_bytes)
        # Caddy 2.6 sends 502. The answer is lost if the proxy resets the connection.
        return _status(answer) in (413, 502) or answer == _CLOSED

    async def _ask(
        self,
        method: str,
        *headers: str,
        body_bytes: int = 0,
        until: bytes = _END_OF_HEAD,
        wait_s: float = _ANSWER_S,
    ) -> bytes:
        """Send a request; return the bytes received up to `until` or the close, or nothing on a timeout."""
        address = self._address
        host = self._ip_address or address.host
        endpoint: Any = client_endpoint(self._reactor, host, address.port, _CONNECT_S)
        if address.is_https:
            endpoint = wrapClientTLS(UnverifiedTls(address.host), endpoint)
        lines = [f"{method} {PATH} HTTP/1.1", f"Host: {address.authority}", "User-Agent: PennCloud"]
        lines += [f"{TOKEN_HEADER}: {self._token}", *headers]

        async def exchange() -> bytes:
            reader = await connect(endpoint, lambda: _Reader(until))
            try:
                reader.transport.write("\r\n".join(lines).encode() + _END_OF_HEAD)
                if body_bytes:
                    body = BytesIO(bytes(body_bytes))
                    # It fails if the answer comes first.
                    FileSender().beginFileTransfer(body, reader.transport).addErrback(
                        lambda _: None
                    )
                return await reader.done
            finally:
                reader.transport.abortConnection()

        try:
            return await Deferred.fromCoroutine(exchange()).addTimeout(wait_s, self._reactor)
        except (
            ConnectError,
            ConnectingCancelledError,
            DNSLookupError,
            DeferredTimeout,
            ValueError,
        ):
            return b""


def _head(answer: bytes) -> ResponseHead | None:
    try:
        return ResponseParser().parse(answer)[0]
    except InvalidHead:
        return None


def _status(answer: bytes) -> int:
    head = _head(answer)
    return head.code if head else 0


class _Reader(Protocol):
    transport: Any

    def __init__(self, until: bytes) -> None:
        self._until = until
        self._data = b""
        self.done: Deferred[bytes] = Deferred()

    def dataReceived(self, data: bytes) -> None:
        if not self.done.called:
            self._data += data
            if self._until in self._data or len(self._data) > _MAX_ANSWER_BYTES:
                self.done.callback(self._data)

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        if not self.done.called:
            self.done.callback(self._data or _CLOSED)
