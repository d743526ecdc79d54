"""Client of ClamAV's daemon, with one connection for each command. `man 8 clamd` has the protocol."""

from __future__ import annotations

import struct
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import aclosing, asynccontextmanager
from typing import Any, Final, Literal

from attrs import frozen
from twisted.internet.defer import Deferred
from twisted.internet.endpoints import HostnameEndpoint, UNIXClientEndpoint, connectProtocol
from twisted.internet.error import ConnectError, DNSLookupError
from twisted.internet.protocol import Protocol, connectionDone
from twisted.python.failure import Failure

from penncloud.platform.config import parse_address
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.scheduling.awaiting import cancellable

# ClamAV cannot scan more, whatever its configuration says.
MAX_STREAM_BYTES: Final = 2**31 - 2
_CONNECT_TIMEOUT_S: Final = 5
_MAX_REPLY_BYTES: Final = 1024
_TOO_LONG: Final = "INSTREAM size limit exceeded"
_EXCEEDED: Final = "Heuristics.Limits.Exceeded"

# Yields a content from its beginning, in pieces of a bounded size.
Content = Callable[[], AsyncGenerator[bytes]]


class ClamdFailed(PennCloudError):
    """clamd cannot be reached, or has reported an error."""


@frozen
class Verdict:
    """The result of a scan. `name` is the signature that matched, or the limit that ended the scan."""

    kind: Literal["passed", "infected", "incomplete"]
    name: str = ""


def parse_reply(reply: str) -> Verdict:
    """Return the meaning of a reply to INSTREAM. Raises ClamdFailed."""
    text = reply.removeprefix("stream: ")
    if text == "OK":
        return Verdict("passed")
    if text.startswith(_TOO_LONG):
        return Verdict("incomplete", "StreamMaxLength")
    if text.startswith("Time limit reached"):
        return Verdict("incomplete", "MaxScanTime")
    if not text.endswith(" FOUND"):
        raise ClamdFailed(f"unexpected reply {reply!r}" if reply else "connection closed")
    name = text.removesuffix(" FOUND")
    if name.startswith(_EXCEEDED):
        return Verdict("incomplete", name.removeprefix(_EXCEEDED).lstrip(".") or "a limit")
    return Verdict("infected", name)


@frozen
class Clamd:
    """A clamd client. `address` is HOST:PORT or a socket path. The methods raise ClamdFailed.

    Callers limit the time by cancelling, which closes the connection.
    """

    _reactor: Any
    address: str

    async def scan(self, content: Content, size_bytes: int) -> Verdict:
        """Return the verdict on a content of this size. Also raises the errors of `content`."""
        if size_bytes > MAX_STREAM_BYTES:
            return Verdict("incomplete", "2 GiB")
        # We announce the whole size at once, so clamd can refuse a large file before we read it.
        async with self._stream(size_bytes) as connection, aclosing(content()) as pieces:
            sent_bytes = 0
            async for piece in pieces:
                if connection.has_ended:
                    break
                await connection.send(piece)
                sent_bytes += len(piece)
            is_sent = sent_bytes == size_bytes
            if is_sent and size_bytes:
                await connection.send(_chunk_header(0))
            if not is_sent and not connection.has_ended:
                raise ClamdFailed(f"the content has {sent_bytes} bytes, not {size_bytes}")
            reply = await connection.reply()
        # clamd closes the connection after a refusal, so a write can fail before the reply is read.
        if not reply and not await self.takes(size_bytes):
            reply = _TOO_LONG
        verdict = parse_reply(reply)
        if verdict.kind == "passed" and not is_sent:
            raise ClamdFailed("reply before the end of the content")
        return verdict

    async def takes(self, size_bytes: int) -> bool:
        """Return whether clamd's StreamMaxLength allows this size.

        The size is announced, but no data is sent.
        """
        if size_bytes > MAX_STREAM_BYTES:
            return False
        async with self._stream(size_bytes) as connection:
            connection.end_request()
            return not (await connection.reply()).startswith(_TOO_LONG)

    @asynccontextmanager
    async def _stream(self, size_bytes: int) -> AsyncIterator[_Connection]:
        """Connect, and begin the command INSTREAM with a chunk of this size."""
        connection = _Connection()
        try:
            await cancellable(connectProtocol(self._endpoint(), connection))
        except (ConnectError, DNSLookupError, ConfigurationError, ValueError) as error:
            raise ClamdFailed(str(error).rstrip(".")) from error
        try:
            await connection.send(b"zINSTREAM\0" + _chunk_header(size_bytes))
            yield connection
        finally:
            connection.close()

    def _endpoint(self) -> Any:
        if self.address.startswith("/"):
            return UNIXClientEndpoint(self._reactor, self.address, _CONNECT_TIMEOUT_S)
        host, port = parse_address(self.address)
        return HostnameEndpoint(self._reactor, host, port, _CONNECT_TIMEOUT_S)


def _chunk_header(size_bytes: int) -> bytes:
    return struct.pack(">I", size_bytes)


class _Connection(Protocol):
    """One connection to clamd, with flow control, for a single reply. It is the transport's producer."""

    transport: Any

    def __init__(self) -> None:
        self.has_ended = False
        self._received = b""
        self._is_paused = False
        self._changed: Deferred[None] | None = None

    async def send(self, data: bytes) -> None:
        """Return when there is room for more, or the connection has ended."""
        if not self.has_ended:
            self.transport.write(data)
        while self._is_paused and not self.has_ended:
            await self._next_change()

    def end_request(self) -> None:
        self.transport.unregisterProducer()
        self.transport.loseWriteConnection()

    async def reply(self) -> str:
        """Return the reply in printable ASCII, or "" if the connection ends without a complete one."""
        while not self.has_ended:
            await self._next_change()
        reply, end, _ = self._received.partition(b"\0")
        return "".join(chr(x) if 32 <= x < 127 else "?" for x in reply) if end else ""

    def close(self) -> None:
        self.transport.abortConnection()

    def _next_change(self) -> Deferred[None]:
        self._changed = Deferred()
        return self._changed

    def _wake(self) -> None:
        changed, self._changed = self._changed, None
        if changed is not None and not changed.called:
            changed.callback(None)

    def connectionMade(self) -> None:
        self.transport.registerProducer(self, True)

    def dataReceived(self, data: bytes) -> None:
        self._received = (self._received + data)[:_MAX_REPLY_BYTES]
        if b"\0" in self._received or len(self._received) == _MAX_REPLY_BYTES:
            self.has_ended = True
            self._wake()

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self.has_ended = True
        self._wake()

    def pauseProducing(self) -> None:
        self._is_paused = True

    def resumeProducing(self) -> None:
        self._is_paused = False
        self._wake()

    def stopProducing(self) -> None:
        """Do nothing, because `connectionLost` follows."""
