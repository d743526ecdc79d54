"""A connection between two servers of the cluster, over which both can make calls.

Greeting
    The connecting side sends `Hello` with its protocol version, and the other side answers with its own.
    Before that, other messages are not handled and only small frames are accepted.
Messages
    A call gets an answer or an error. A notification gets none. Handlers are called in the order of arrival;
    answers are sent as soon as they are ready. A message is a msgspec Struct with a tag that is unique
    among those that one side handles. Servers of different versions can be connected: unknown fields are
    ignored, and new fields have defaults.
Failure detection
    A side that has nothing else to send sends a `Heartbeat` every HEARTBEAT_S. A connection on which
    nothing was received for SILENCE_TIMEOUT_S is closed.
Limits
    The number of calls in progress is limited in each direction, and so is the size of the write buffer.
    A connection is closed if the peer reads nothing from a full buffer for WRITE_TIMEOUT_S.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from inspect import isawaitable
from typing import Any, Final, Literal, TypeVar, Union, cast

import msgspec
from attrs import define, field
from twisted.internet.defer import CancelledError, Deferred, fail
from twisted.internet.interfaces import IPushProducer, ITCPTransport
from twisted.internet.protocol import Protocol, connectionDone
from twisted.logger import Logger
from twisted.python.failure import Failure
from zope.interface import implementer

from penncloud.platform.addresses import url_host
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import message_of
from penncloud.platform.i18n.encoding import with_messages
from penncloud.platform.stored import decode_msgpack
from penncloud.platform.tls import ANY_ROLE, PROTOCOL_VERSION, PeerName, Roles, peer_of
from penncloud.rpc.errors import (
    CallFailed,
    CallTimedOut,
    Disconnected,
    MessageTooLarge,
    RpcBusy,
    RpcError,
)
from penncloud.rpc.frames import (
    MAX_FRAME_BYTES,
    MAX_GREETING_BYTES,
    Answer,
    BadFrame,
    Call,
    Envelope,
    Failed,
    FrameDecoder,
    Heartbeat,
    Hello,
    Notification,
    answer_of,
    decode_envelope,
    encode_body,
    encode_frame,
    encode_notification,
    failure_of,
)

VERSION: Final = PROTOCOL_VERSION
GREETING_TIMEOUT_S: Final = 5.0
HEARTBEAT_S: Final = 2.0
SILENCE_TIMEOUT_S: Final = 6.0
CHECK_INTERVAL_S: Final = 1.0
WRITE_TIMEOUT_S: Final = 10.0
# Calls in progress, in each direction.
MAX_CALLS: Final = 1024
# Bytes of the frames that wait while the transport's buffer is full: two of the largest messages.
MAX_BACKLOG_BYTES: Final = 2 * MAX_FRAME_BYTES

_T = TypeVar("_T")
_M = TypeVar("_M", bound=msgspec.Struct)


@define
class _Handlers:
    """The handler and the permitted roles for each message type."""

    _handlers: dict[type[msgspec.Struct], tuple[Callable[..., Any], frozenset[str]]] = field(
        factory=dict
    )
    _decoder: msgspec.msgpack.Decoder[Any] | None = None

    def add(self, kind: type[msgspec.Struct], handler: Callable[..., Any], roles: Roles) -> None:
        self._handlers[kind] = handler, frozenset(roles)
        self._decoder = None

    def decode(
        self, body: msgspec.Raw, sender: PeerName | None
    ) -> tuple[Callable[..., Any], msgspec.Struct]:
        """Decode an RPC message, check the sender's role, and return the handler and the message.

        Raises CallFailed.
        `sender` is None if the connection is not encrypted. Then all roles are permitted.
        """
        if not self._handlers:
            raise CallFailed("UNKNOWN_CALL", "this server does not handle such messages")
        if self._decoder is None:
            self._decoder = msgspec.msgpack.Decoder(Union[tuple(self._handlers)])  # noqa: UP007
        try:
            try:
                message: msgspec.Struct = self._decoder.decode(body)
            except msgspec.ValidationError:  # It may contain a record with unknown fields.
                message = decode_msgpack(body, cast(Any, self._decoder.type))
        except msgspec.MsgspecError as error:
            raise CallFailed("BAD_MESSAGE", str(error)) from error
        handler, roles = self._handlers[type(message)]
        if sender is not None and sender.role not in roles:
            raise CallFailed("FORBIDDEN", f"{sender} may not send {type(message).__name__}")
        return handler, message


class Calls:
    """The calls and notifications that one side of a connection handles.

    `check_caller` sees the certificate of each call first, and may raise CallFailed.
    """

    def __init__(self, check_caller: Callable[[PeerName], None] = lambda _: None) -> None:
        self.check_caller = check_caller
        self.calls = _Handlers()
        self.notifications = _Handlers()

    def on_call(
        self,
        kind: type[_M],
        handler: Callable[[RpcProtocol, _M], Awaitable[msgspec.Struct] | msgspec.Struct],
        roles: Roles = ANY_ROLE,
    ) -> None:
        """Answer calls of this type with the result of `handler(connection, message)`.

        If the handler raises CallFailed, so does the call at the other side. The caller's certificate
        must have one of `roles`.
        """
        self.calls.add(kind, handler, roles)

    def on_notification(
        self, kind: type[_M], handler: Callable[[RpcProtocol, _M], None], roles: Roles = ANY_ROLE
    ) -> None:
        """Call `handler(connection, message)` for notifications of this type."""
        self.notifications.add(kind, handler, roles)


@define
class Hooks:
    """Functions that are called when a connection is established (after the greeting) and when it ends."""

    opened: Callable[[RpcProtocol], None] = field(default=lambda connection: None)  # noqa: ARG005
    closed: Callable[[RpcProtocol, Failure], None] = field(default=lambda connection, why: None)  # noqa: ARG005


@define
class _PendingCall:
    result: Deferred[Any]
    answer: Any


@implementer(IPushProducer)
class RpcProtocol(Protocol):
    """One side of an RPC connection. `side` is "client" for the side that connected.

    `hooks.closed` is called for every connection, even if the greeting has failed (see `was_open`).
    """

    log = Logger()

    def __init__(
        self,
        reactor: Any,
        calls: Calls,
        side: Literal["client", "server"],
        *,
        hooks: Hooks | None = None,
    ) -> None:
        self.is_open = False
        self.was_open = False
        self._reactor = reactor
        self._calls = calls
        self._side = side
        self._hooks = hooks or Hooks()
        self._frames = FrameDecoder(MAX_GREETING_BYTES)
        self._is_aborted = False
        self._is_lost = False
        self._last_call_id = 0
        self._pending: dict[int, _PendingCall] = {}
        self._handler_count = 0
        # Frames that wait until the transport's buffer is empty. It would join all of them, and for
        # many large messages that takes more CPU time than sending them.
        self._backlog: deque[bytes] = deque()
        self._backlog_bytes = 0
        self._stalled_since: float | None = None
        self._created_at = self._received_at = self._sent_at = reactor.seconds()
        self._closing_since: float | None = None
        self._timer: Any = None

    @property
    def peer(self) -> str:
        """The peer's address, for log messages."""
        if self.transport is None:
            return "unknown"
        address = self.transport.getPeer()
        return f"{url_host(str(getattr(address, 'host', address)))}:{getattr(address, 'port', '')}"

    @property
    def peer_name(self) -> PeerName | None:
        """Role and id in the peer's certificate, or None if the connection is not encrypted."""
        return peer_of(self.transport)

    # -- sending ---------------------------------------------------------------------------------

    def call(self, message: msgspec.Struct, answer: type[_T], timeout_s: float) -> Deferred[_T]:
        """Make a call and fire with its response, which must be of type `answer`.

        Fails with CallFailed (the handler reported an error), CallTimedOut, Disconnected, RpcBusy,
        MessageTooLarge, or RpcError for an answer of another type.
        """
        try:
            self._check_can_send()
            if len(self._pending) >= MAX_CALLS:
                raise RpcBusy(f"{MAX_CALLS} calls to {self.peer} are in progress")
            self._last_call_id += 1
            call_id = self._last_call_id
            frame = encode_frame(Call(call_id, encode_body(message)))
        except RpcError as error:
            return fail(error)

        def cancel(_: Deferred[_T]) -> None:
            self._pending.pop(call_id, None)

        def time_out(value: Any, waited_s: float) -> Any:
            if isinstance(value, Failure) and value.check(CancelledError):
                kind = type(message).__name__
                raise CallTimedOut(f"{self.peer} did not answer {kind} within {waited_s:g} s")
            return value

        result: Deferred[_T] = Deferred(cancel)
        self._pending[call_id] = _PendingCall(result, answer)
        result.addTimeout(timeout_s, self._reactor, onTimeoutCancel=time_out)
        self._write(frame)
        return result

    def notify(self, message: msgspec.Struct, end: Sequence[bytes] = ()) -> None:
        """Send a notification, which gets no response. Raises Disconnected, RpcBusy, MessageTooLarge.

        `end` has encoded values that are missing at the end of the message. Large ones are copied only once.
        """
        self._check_can_send()
        self._write(encode_notification(message, end))

    def drop(self, reason: str) -> None:
        """Close the connection at once, and log the reason."""
        if not self._is_aborted and not self._is_lost and self.transport is not None:
            self.log.warn("closed connection to {peer}: {reason}", peer=self.peer, reason=reason)
            self._abort()

    def close(self) -> None:
        """Close the connection when everything written so far has been sent."""
        if not self._is_lost and self._closing_since is None and self.transport is not None:
            self._closing_since = self._reactor.seconds()
            # The transport would wait for a paused producer forever.
            transport: Any = self.transport
            transport.writeSequence(self._backlog)
            self._backlog.clear()
            transport.unregisterProducer()
            transport.loseConnection()

    def _check_can_send(self) -> None:
        if not self.is_open or self._closing_since is not None:
            raise Disconnected("there is no connection")
        if self._backlog_bytes > MAX_BACKLOG_BYTES:
            raise RpcBusy(f"{self.peer} does not read")

    def _abort(self) -> None:
        self.is_open = False
        self._is_aborted = True
        transport: Any = self.transport
        transport.abortConnection()

    def _write(self, frame: bytes) -> None:
        transport: Any = self.transport
        if self._is_lost or transport is None:
            return
        self._sent_at = self._reactor.seconds()
        if self._stalled_since is None or self._closing_since is not None:
            transport.write(frame)
        else:
            self._backlog.append(frame)
            self._backlog_bytes += len(frame)

    # -- transport -------------------------------------------------------------------------------

    def connectionMade(self) -> None:
        transport: Any = self.transport
        if ITCPTransport.providedBy(transport):
            transport.setTcpNoDelay(True)
            transport.setTcpKeepAlive(True)
        transport.registerProducer(self, True)
        self._schedule_check()
        if self._side == "client":
            self._write(encode_frame(Hello(VERSION)))

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self._is_lost = True
        self.is_open = False
        self._backlog.clear()
        if self._timer is not None:
            self._timer.cancel()
        pending, self._pending = self._pending, {}
        for call in pending.values():
            call.result.errback(Disconnected(f"the connection was lost: {reason.value}"))
        self._hooks.closed(self, reason)

    def pauseProducing(self) -> None:
        """Queue outgoing frames from now on, because the transport's buffer is full."""
        self._stalled_since = self._reactor.seconds()

    def resumeProducing(self) -> None:
        transport: Any = self.transport
        self._stalled_since = None
        while self._backlog and self._stalled_since is None:
            frame = self._backlog.popleft()
            self._backlog_bytes -= len(frame)
            transport.write(frame)

    def stopProducing(self) -> None:
        """Do nothing: `connectionLost` follows."""

    def _schedule_check(self) -> None:
        # All connections are checked at the same time, so that an idle process wakes up only once.
        delay_s = CHECK_INTERVAL_S - self._reactor.seconds() % CHECK_INTERVAL_S
        self._timer = self._reactor.callLater(delay_s, self._check_timeouts)

    def _check_timeouts(self) -> None:
        self._schedule_check()
        now = self._reactor.seconds()
        if self._closing_since is not None:
            if now - self._closing_since >= WRITE_TIMEOUT_S:
                self.drop(f"the remaining data was not read within {WRITE_TIMEOUT_S:g} s")
        elif not self.is_open:
            if now - self._created_at >= GREETING_TIMEOUT_S:
                self.drop(f"no greeting within {GREETING_TIMEOUT_S:g} s")
        elif now - self._received_at >= SILENCE_TIMEOUT_S:
            self.drop(f"nothing received for {SILENCE_TIMEOUT_S:g} s")
        elif self._stalled_since is not None:
            if now - self._stalled_since >= WRITE_TIMEOUT_S:
                self.drop(f"no data read for {WRITE_TIMEOUT_S:g} s")
        elif now - self._sent_at >= HEARTBEAT_S:
            self._write(encode_frame(Heartbeat()))

    # -- receiving -------------------------------------------------------------------------------

    def dataReceived(self, data: bytes) -> None:
        self._received_at = self._reactor.seconds()
        self._frames.feed(data)
        try:
            while not self._is_aborted and (payload := self._frames.next()) is not None:
                self._handle(decode_envelope(payload))
        except BadFrame as error:
            self.drop(str(error))

    def _handle(self, envelope: Envelope) -> None:
        if not self.is_open:
            self._handle_greeting(envelope)
        elif isinstance(envelope, Notification):
            self._handle_notification(envelope)
        elif isinstance(envelope, Call):
            self._handle_call(envelope)
        elif isinstance(envelope, Answer | Failed):
            self._handle_answer(envelope)
        elif not isinstance(envelope, Heartbeat):
            raise BadFrame("second greeting")

    def _handle_greeting(self, envelope: Envelope) -> None:
        if not isinstance(envelope, Hello):
            raise BadFrame("message before the greeting")
        if envelope.version != VERSION:
            raise BadFrame(
                f"unsupported protocol version {envelope.version} (supported: {VERSION})"
            )
        if self._side == "server":
            self._write(encode_frame(Hello(VERSION)))
        self._frames.limit_bytes = MAX_FRAME_BYTES
        self.is_open = self.was_open = True
        self._hooks.opened(self)

    def _handle_call(self, call: Call) -> None:
        if self._handler_count >= MAX_CALLS:
            self._answer(Failed(call.id, "BUSY", f"{MAX_CALLS} calls are in progress"))
            return
        try:
            if (caller := self.peer_name) is not None:
                self._calls.check_caller(caller)
            handler, message = self._calls.calls.decode(call.body, caller)
        except CallFailed as error:
            self._answer(Failed(call.id, error.code, error.text))
            return
        self._handler_count += 1
        running = Deferred.fromCoroutine(self._run_handler(call.id, handler, message))
        running.addErrback(
            lambda failure: self.log.failure("cannot answer {peer}", failure, peer=self.peer)
        )

    async def _run_handler(
        self, call_id: int, handler: Callable[..., Any], message: msgspec.Struct
    ) -> None:
        answer: Answer | Failed
        try:
            result = handler(self, message)
            if isawaitable(result):
                result = await result
            answer = answer_of(call_id, result)
        except CallFailed as error:
            answer = failure_of(call_id, error.code, error.text)
        except RpcBusy as error:
            answer = failure_of(call_id, "BUSY", message_of(error))
        except PennCloudError as error:
            answer = failure_of(call_id, "FAILED", message_of(error))
        except Exception:  # noqa: BLE001 (a bug in the handler)
            kind = type(message).__name__
            self.log.failure("{kind} from {peer} failed", Failure(), kind=kind, peer=self.peer)
            answer = Failed(call_id, "INTERNAL", "internal error, see the server's log")
        finally:
            self._handler_count -= 1
        if self._backlog_bytes > MAX_BACKLOG_BYTES:
            self.drop("answers are not read")
        else:
            self._answer(answer)

    def _answer(self, answer: Answer | Failed) -> None:
        try:
            frame = encode_frame(answer)
        except MessageTooLarge as error:
            frame = encode_frame(Failed(answer.id, "TOO_LARGE", str(error)))
        self._write(frame)

    def _handle_notification(self, notification: Notification) -> None:
        try:
            handler, message = self._calls.notifications.decode(notification.body, self.peer_name)
        except CallFailed as error:
            self.log.warn(
                "invalid notification from {peer}: {text}", peer=self.peer, text=error.text
            )
            return
        try:
            handler(self, message)
        except Exception:  # noqa: BLE001 (a bug in the handler)
            kind = type(message).__name__
            self.log.failure("{kind} from {peer} failed", kind=kind, peer=self.peer)

    def _handle_answer(self, answer: Answer | Failed) -> None:
        call = self._pending.pop(answer.id, None)
        if call is None:
            return  # The call has timed out.
        if isinstance(answer, Failed):
            text = with_messages(answer.text, answer.wordings)
            is_busy = answer.code == "BUSY"
            call.result.errback(RpcBusy(text) if is_busy else CallFailed(answer.code, text))
            return
        try:
            result = decode_msgpack(answer.body, call.answer)
        except msgspec.MsgspecError as error:
            call.result.errback(RpcError(f"unexpected answer from {self.peer}: {error}"))
        else:
            call.result.callback(with_messages(result, answer.wordings))
