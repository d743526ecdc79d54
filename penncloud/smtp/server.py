"""SMTP server (RFC 5321) that receives mail from other servers, and from our users' mail clients (RFC 6409).

Replies keep the order of the commands, also if a client pipelines them. While a command waits for
the store, further input is buffered, and beyond `MAX_BUFFERED_BYTES` the client is no longer read.

A message is accepted (250) when all recipients have it. If that is uncertain, the reply is 451, and the
client sends the message again. The client's next command confirms that it has received the 250; until then,
an equal message counts as a repetition and is not delivered twice.
"""

from __future__ import annotations

import binascii
import sys
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from functools import partial
from typing import Any, Final

from attrs import frozen
from prometheus_client import CollectorRegistry, Counter, Gauge
from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IOpenSSLServerConnectionCreator
from twisted.internet.protocol import connectionDone
from twisted.internet.task import deferLater
from twisted.logger import Logger
from twisted.mail.imap4 import IllegalClientResponse, PLAINCredentials
from twisted.mail.smtp import COMMAND, ESMTP, IMessageDelivery, LOGINCredentials, SMTPFactory
from twisted.protocols.basic import LineReceiver
from twisted.python.failure import Failure

from penncloud.platform.addresses import is_loopback
from penncloud.platform.config import Smtp
from penncloud.platform.connections.connection_table import ConnectionTable
from penncloud.platform.connections.timeouts import BatchedTimeoutMixin, Timeout
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.flow_control import FlowControl
from penncloud.platform.monitoring.saturation import report_connections
from penncloud.platform.twisted_internals import LineBuffer
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.formats.addresses import Address
from penncloud.services.identity.logins.login_watches import WatchedLogin
from penncloud.services.identity.logins.ways import KeeperUnavailable
from penncloud.services.mail.sending.outbox import MAX_RECIPIENTS
from penncloud.services.mail.trace.recorder import Traced
from penncloud.services.mail.trace.steps import Event
from penncloud.smtp.commands import MailCommand, Refusal, parse_mail, parse_rcpt
from penncloud.smtp.data import DataDecoder
from penncloud.smtp.inbound_delivery import InboundDelivery
from penncloud.smtp.reception import Reception
from penncloud.smtp.submission import SubmissionService
from penncloud.store.table import StorageFull

# RFC 5321, 4.5.3.1.4 requires 512; parameters may add to that.
MAX_COMMAND_BYTES: Final = 2048
MAX_BUFFERED_BYTES: Final = 128 * 1024
MAX_ERRORS: Final = 100
# How many pipelined commands are executed before the session yields to others.
_COMMANDS_PER_SLICE: Final = 32
# Time for the client to receive the last reply and close the connection.
_CLOSE_TIMEOUT_S: Final = 10.0
# Time for running deliveries when the server stops.
_STOP_TIMEOUT_S: Final = 10.0

# Enhanced status codes (RFC 3463) for the replies that Twisted words.
_STATUSES: Final = {
    **dict.fromkeys((220, 221, 250), "2.0.0 "),
    **dict.fromkeys((500, 503), "5.5.1 "),
    235: "2.7.0 ",
    454: "4.7.0 ",
    504: "5.5.4 ",
}


@frozen
class _Attempt:
    """What a client is trying to do, for the mail log in case it is refused."""

    stage: str
    sender: str = ""
    recipients: Sequence[str | Address] = ()


_CONNECTING: Final = _Attempt("Connection")


class SmtpServer(SMTPFactory):
    """Creates a session for each connection and limits their number."""

    noisy = False

    def __init__(
        self,
        environment: Environment,
        delivery: InboundDelivery,
        registry: CollectorRegistry,
        config: Smtp,
        max_message_bytes: int,
    ) -> None:
        self.environment = environment
        self.delivery = delivery
        self.domain = delivery.hostname.encode()
        self.connections: ConnectionTable[SmtpSession] = ConnectionTable(0)
        self.configure(config)
        self.max_message_bytes = max_message_bytes
        self.certificate: IOpenSSLServerConnectionCreator | None = None
        self.is_stopping = False
        self.sessions: set[SmtpSession] = set()
        self.messages = Counter(
            "penncloud_smtp_messages",
            "Received messages by reply code.",
            ["code"],
            registry=registry,
        )
        Gauge("penncloud_smtp_sessions", "Open connections.", registry=registry).set_function(
            lambda: len(self.sessions)
        )
        report_connections(registry, "smtp", self.connections.usage)
        registry.register(delivery.trust)

    def configure(self, config: Smtp) -> None:
        self.delivery.trust.configure(config)
        self.config = config
        self.connections.limit = config.max_connections
        self.connections.limit_per_client = config.max_connections_per_client

    def protocol(self) -> SmtpSession:  # type: ignore[override]
        return SmtpSession(self)

    async def stop(self) -> None:
        """Close all sessions. Running deliveries are completed first, within a time limit."""
        self.is_stopping = True
        for session in list(self.sessions):
            if not session.is_busy:
                session.close("4.3.2 Shutting down")
        reactor = self.environment.reactor
        deadline_s = reactor.seconds() + _STOP_TIMEOUT_S
        while self.sessions and reactor.seconds() < deadline_s:
            await deferLater(reactor, 0.05, lambda: None)
        for session in list(self.sessions):
            session.transport.abortConnection()
        await self.delivery.stop()


class SubmissionServer(SMTPFactory):
    """Creates sessions for our users' mail clients on another port of an SMTP server."""

    noisy = False

    def __init__(
        self, server: SmtpServer, submission: SubmissionService, *, is_encrypted: bool
    ) -> None:
        self.domain = server.domain
        self.protocol: Any = partial(SmtpSession, server, submission, is_encrypted=is_encrypted)


class SmtpSession(BatchedTimeoutMixin, LineBuffer, ESMTP, LineReceiver):
    """Connection of one client. docs/decisions/twisted-mail.md lists what it changes in `ESMTP`.

    `submission`: the client has to log in, as a user of this service. `is_encrypted`: it begins with TLS.
    """

    log = Logger()
    # Scripts and devices also end commands with a bare LF.
    delimiter = b"\n"
    MAX_LENGTH = sys.maxsize  # `dataReceived` enforces MAX_COMMAND_BYTES
    transport: Any
    timeout: Any
    ctx: Any
    portal: Any
    delivery: Reception | None  # None until the client has logged in, if it has to

    def __init__(
        self,
        server: SmtpServer,
        submission: SubmissionService | None = None,
        *,
        is_encrypted: bool = False,
    ) -> None:
        super().__init__(
            {b"PLAIN": PLAINCredentials, b"LOGIN": LOGINCredentials}, server.certificate
        )
        self.timeout = server.config.idle_timeout_s
        self.startedTLS = is_encrypted
        if submission is None:
            self.delivery = Reception(server.delivery, server.max_message_bytes)
        self.idle_timeout = Timeout(server.environment.reactor, self.timeoutConnection)
        # For the whole message, or for the end of the connection. Input does not extend it.
        self.deadline = Timeout(server.environment.reactor, self.timeoutConnection)
        self.client = ""  # IP address
        self.is_busy = False  # a command is running
        self.is_closing = False
        self._server = server
        self._submission = submission
        self._watched_login: WatchedLogin | None = None
        self._has_login_ended = False
        self._is_line_too_long = False
        self._errors = 0
        self._commands_in_slice = 0
        self._protocol = "SMTP"
        self._client_name = b""
        self._mail: MailCommand | None = None
        self._recipients: list[Address] = []
        self._rest_of_command: Awaitable[Any] | None = None  # if it needs the store
        self._attempt: _Attempt | None = None
        self._decoder = DataDecoder()
        self._flow = FlowControl()

    # -- connection ---------------------------------------------------------------------------------

    def connectionMade(self) -> None:
        self.transport.registerProducer(self._flow, True)
        peer = self.transport.getPeer()
        self.client = str(getattr(peer, "host", peer))
        self._server.sessions.add(self)
        self._attempt = _CONNECTING
        if self._server.is_stopping:
            self.close("4.3.2 Shutting down")
            return
        surplus = self._server.connections.add(self, self.client)
        if surplus is not None:
            surplus.close("4.7.0 Too many connections")
        if surplus is not self:
            self._attempt = None
            super().connectionMade()

    def greeting(self) -> bytes:
        return b"%s ESMTP PennCloud" % self.host

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        super().connectionLost(reason)
        self.is_closing = True
        self.idle_timeout.close()
        self.deadline.close()
        self._server.sessions.discard(self)
        self._server.connections.remove(self)
        if self._submission is not None and self._watched_login is not None:
            self._submission.authenticator.login_watches.remove(self._watched_login)
        if not self.line_mode:
            self._record("interrupted", "The connection ended before the message was complete")
        if not self.is_busy:
            self._discard_message()

    def timeoutConnection(self) -> None:
        if self.is_closing:
            self.transport.abortConnection()
        else:
            self.close("4.4.2 Timeout")

    def close(self, reason: str) -> None:
        """Send 421 with this status and text, and close the connection."""
        if not self.is_closing:
            self._record("refused", f"421 {reason}")
            self._reply(421, reason)
            self._close()

    def _close(self) -> None:
        self.is_closing = True
        self.clearLineBuffer()
        self.idle_timeout.close()
        self.deadline.start(_CLOSE_TIMEOUT_S)
        self.transport.unregisterProducer()
        self._flow.resumeProducing()
        self.transport.resumeProducing()  # TLS ends with a message from the client
        self.transport.loseConnection()
        if not self.is_busy:
            self._discard_message()

    # -- input --------------------------------------------------------------------------------------

    def dataReceived(self, data: bytes) -> None:
        if self.is_closing:
            return
        self._commands_in_slice = 0
        LineReceiver.dataReceived(self, data)  # ESMTP's own receiver cannot pause
        is_idle = not self.is_busy and bool(self.line_mode)
        self._server.connections.set_silent(self, is_idle)
        if self.paused and len(self.unread) > MAX_BUFFERED_BYTES:
            self.transport.pauseProducing()
        elif self.line_mode and len(self.unread) > MAX_COMMAND_BYTES and b"\n" not in self.unread:
            self.clearLineBuffer()
            self._is_line_too_long = True

    def rawDataReceived(self, data: bytes) -> None:
        message = self.delivery
        assert message is not None
        content, rest = self._decoder.feed(data)
        # A stranger's server may have passed on text that is meant as a second message.
        if self._decoder.has_false_end and self._submission is None and message.error is None:
            message.error = Refusal(554, "5.6.0", "A line with only a dot has a bare CR or LF")
        if rest is not None:
            self.setLineMode(rest)
            self._run(self._end_message(message, content))
        elif content:
            self._run(message.lineReceived(content))

    def _run(self, work: Coroutine[Deferred[Any], Any, None]) -> None:
        """Run a coroutine. Further input is buffered until it ends (RFC 2920, 3.2)."""
        self.is_busy = True
        self.setTimeout(None)
        Deferred.fromCoroutine(work).addBoth(self._finished)
        self.paused = self.is_busy

    def _finished(self, failure: Failure | None) -> None:
        if failure is not None:
            self.log.failure("command of {client} failed", failure, client=self.client)
            self.close("4.3.0 Internal error")
        self.is_busy = False
        if self.is_closing:
            self._discard_message()
        elif self._server.is_stopping:
            self.close("4.3.2 Shutting down")
        elif self._has_login_ended:
            self._end_login()
        else:
            self.setTimeout(self._server.config.idle_timeout_s)
            if self.paused:
                self.resumeProducing()

    def lineReceived(self, line: bytes) -> None:
        self._commands_in_slice += 1
        self._attempt = None
        if self.delivery is not None:
            self.delivery.confirm()
        try:
            super().lineReceived(self._check_line(line))
        except Refusal as refusal:
            self.mode = COMMAND
            self._refuse(refusal)
        rest, self._rest_of_command = self._rest_of_command, None
        if rest is not None or self._flow.is_paused:
            self._run(self._complete_command(line, rest))
        elif self._commands_in_slice >= _COMMANDS_PER_SLICE and self.unread:
            self._run(self._give_way())

    async def _give_way(self) -> None:
        self._commands_in_slice = 0
        await self._server.environment.give_way()

    async def _complete_command(self, line: bytes, rest: Awaitable[Any] | None) -> None:
        try:
            if rest is not None:
                await rest
        except PennCloudError as error:
            self._refuse(error)
            if line.upper().split()[:1] == [b"DATA"] and self.unread:
                # The client did not wait for the reply. Do not execute its message as commands.
                self.close("4.7.0 Input received before the reply to DATA")
        if self._flow.is_paused:
            # Wait until the client reads the replies, so that they do not fill the memory.
            self.setTimeout(self._server.config.idle_timeout_s)
            await self._flow.wait()

    def _check_line(self, line: bytes) -> bytes:
        """Return the line without its CR. Raises Refusal."""
        is_too_long, self._is_line_too_long = self._is_line_too_long, False
        if is_too_long or len(line) >= MAX_COMMAND_BYTES:
            raise Refusal(500, "5.5.2", f"Line longer than {MAX_COMMAND_BYTES} bytes")
        line = line.rstrip(b"\r")
        if b"\r" in line:
            raise Refusal(500, "5.5.2", "Line contains a bare CR")
        if b"\x00" in line:
            raise Refusal(500, "5.5.2", "Line contains NUL")
        return line

    def lookupMethod(self, command: bytes) -> Callable[[bytes], None]:
        """Return a command's handler. Unlike Twisted's, this supports non-ASCII commands and coroutines."""
        method = (command.isascii() and super().lookupMethod(command)) or self.do_UNKNOWN

        def start(rest: bytes) -> None:
            self._rest_of_command = method(rest) or self._rest_of_command

        return start

    # -- session ------------------------------------------------------------------------------------

    def do_EHLO(self, rest: bytes) -> None:
        self._start_session(rest, "ESMTP")
        super().do_EHLO(rest)

    def do_HELO(self, rest: bytes) -> None:
        self._start_session(rest, "SMTP")
        super().do_HELO(rest)

    def _start_session(self, name: bytes, protocol: str) -> None:
        if not name:  # RFC 5321, 4.1.1.1
            raise Refusal(501, "5.5.4", "Expected a host name")
        self._client_name, self._protocol = name, protocol
        self._forget_envelope()

    def do_RSET(self, rest: bytes) -> None:
        self._forget_envelope()
        super().do_RSET(rest)

    def _forget_envelope(self) -> None:
        self._mail, self._recipients = None, []

    def extensions(self) -> dict[bytes, list[bytes] | None]:
        extensions = {
            b"SIZE": [b"%d" % self._server.max_message_bytes],
            **dict.fromkeys(b"PIPELINING 8BITMIME SMTPUTF8 ENHANCEDSTATUSCODES HELP".split()),
            **super().extensions(),
        }
        if not self._can_log_in:
            del extensions[b"AUTH"]
        return extensions

    def ext_STARTTLS(self, rest: bytes) -> None:
        if self.ctx is None:
            raise Refusal(502, "5.5.1", "Command not implemented")
        if rest:
            raise Refusal(501, "5.5.4", "STARTTLS takes no argument")
        if not self.startedTLS:
            # RFC 3207, 4.2: discard everything that was received in plain text.
            self.clearLineBuffer()
            self._client_name = b""
            self._forget_envelope()
        super().ext_STARTTLS(rest)

    def do_QUIT(self, rest: bytes) -> None:
        self._reply(221, "2.0.0 Bye")
        self._close()

    def do_NOOP(self, rest: bytes) -> None:
        self._reply(250, "2.0.0 Ok")

    def do_VRFY(self, rest: bytes) -> None:
        # Does not reveal which accounts exist (RFC 5321, 7.3).
        self._reply(252, "2.5.2 Cannot verify the user, but will accept mail")

    def do_HELP(self, rest: bytes) -> None:
        self._reply(
            214, "2.0.0 EHLO HELO MAIL RCPT DATA RSET NOOP VRFY HELP QUIT\n2.0.0 See RFC 5321"
        )

    def do_EXPN(self, rest: bytes) -> None:
        raise Refusal(502, "5.5.1", "Command not implemented")

    do_TURN = do_BDAT = do_ETRN = do_EXPN

    # -- login (RFC 4954) ---------------------------------------------------------------------------

    @property
    def _can_log_in(self) -> bool:
        """Whether passwords can be sent: the connection is encrypted, or does not leave this machine."""
        return self._submission is not None and (self.startedTLS or is_loopback(self.client))

    def ext_AUTH(self, rest: bytes) -> None:
        if self._submission is None:
            raise Refusal(502, "5.5.1", "Command not implemented")
        if not self._can_log_in:
            raise Refusal(538, "5.7.11", "Use STARTTLS to log in")
        self.portal = self  # see `login`
        # "=" is an empty response (RFC 4954, 4). Twisted fails if the mechanism is missing.
        super().ext_AUTH(rest.removesuffix(b" =") or b"NONE")

    def state_AUTH(self, response: bytes | None) -> None:
        try:
            binascii.a2b_base64(response or b"", strict_mode=True).decode()  # RFC 4954, 4
            super().state_AUTH(response)
        except (ValueError, IllegalClientResponse) as error:
            raise Refusal(501, "5.5.2", "The response is invalid or was cancelled") from error

    def login(self, credentials: Any, mind: None, *interfaces: Any) -> Deferred[Any]:
        """Check the password. Replaces a Portal, whose checkers do not learn the client's address."""
        login = self._log_in(credentials.username.decode(), credentials.password.decode())
        # Twisted learns only of success. After a failure, `_complete_command` replies with the cause.
        accepted: Deferred[Any] = Deferred()
        self._rest_of_command = Deferred.fromCoroutine(login).addCallback(accepted.callback)
        return accepted

    async def _log_in(self, login: str, password: str) -> tuple[Any, Reception, None]:
        assert self._submission is not None
        try:
            delivery = await self._submission.log_in(login, password, self.client)
        except TooManyAttempts as error:
            raise Refusal(454, "4.7.0", f"Login refused: {error}") from error
        if delivery is None:
            text = "Wrong username or password. With two-factor authentication, use an app password"
            raise Refusal(535, "5.7.8", text)
        if not self.is_closing:
            self._watched_login = WatchedLogin(
                delivery.user, delivery.is_logged_in, self._end_login
            )
            self._submission.authenticator.login_watches.add(self._watched_login)
        return IMessageDelivery, Reception(delivery, self._server.max_message_bytes), None

    def _end_login(self) -> None:
        """Close the connection after the running command, whose reply may confirm a message."""
        self._has_login_ended = True
        if not self.is_busy:
            self.close("4.7.0 Please log in again")

    # -- transaction --------------------------------------------------------------------------------

    async def do_MAIL(self, rest: bytes) -> None:
        self._attempt = _Attempt("MAIL", _path_in(rest))
        if self._mail is not None:
            raise Refusal(503, "5.5.1", "Nested MAIL command")
        if self.delivery is None:
            raise Refusal(530, "5.7.0", "Authentication required")
        self._mail = await self.delivery.validateFrom(
            (self._client_name, self.client), parse_mail(rest)
        )
        self._attempt = None
        self._reply(250, "2.1.0 Sender accepted")

    async def do_RCPT(self, rest: bytes) -> None:
        if self._mail is None or self.delivery is None:
            raise Refusal(503, "5.5.1", "Send MAIL first")
        self._attempt = _Attempt("RCPT", str(self._mail.sender or ""), [_path_in(rest)])
        recipient = parse_rcpt(rest)
        is_full = len(self._recipients) >= self._server.config.max_recipients
        if self._submission is not None:  # A repeated address counts once.
            is_full |= len({recipient, *self._recipients}) > MAX_RECIPIENTS
        if is_full:
            raise Refusal(452, "4.5.3", "Too many recipients, send them separately")
        await self.delivery.validateTo(recipient)
        self._recipients.append(recipient)
        self._attempt = None
        self._reply(250, "2.1.5 Recipient accepted")

    async def do_DATA(self, rest: bytes) -> None:
        if rest:
            raise Refusal(501, "5.5.4", "DATA takes no argument")
        if self._mail is None or self.delivery is None or not self._recipients:
            raise Refusal(503, "5.5.1", "Send MAIL and a valid RCPT first")
        self._attempt = _Attempt("DATA", str(self._mail.sender or ""), self._recipients)
        protocol = "UTF8SMTP" if self._mail.has_smtputf8 else self._protocol
        # RFC 3848 has no name for an encrypted session with HELO.
        if self.startedTLS and protocol != "SMTP":
            protocol += "S"
        if self.authenticated:
            protocol += "A"
        helo = self._client_name.decode("utf-8", "replace")
        await self.delivery.begin(self.client, helo, protocol)
        self._forget_envelope()
        if not self.is_closing:
            self._decoder = DataDecoder()
            self.deadline.start(self._server.config.data_timeout_s)
            self._reply(354, "End data with <CR><LF>.<CR><LF>")
            self.setRawMode()

    async def _end_message(self, message: Reception, content: bytes) -> None:
        self.deadline.stop()
        await message.lineReceived(content)
        try:
            code = 250
            self._reply(code, f"2.0.0 Delivered as {await message.eomReceived()}")
            self._attempt = None
        except PennCloudError as error:
            code = self._refuse(error)
            self._discard_message()
        self._server.messages.labels(str(code)).inc()

    def _discard_message(self) -> None:
        if self.delivery is not None:
            self.delivery.connectionLost()

    # -- replies ------------------------------------------------------------------------------------

    def sendLine(self, line: bytes) -> None:
        if not self.is_closing:
            self.transport.write(line + b"\r\n")

    def sendCode(self, code: int, message: bytes = b"") -> None:
        """Add a status to a reply of Twisted's, unless it is a greeting (RFC 2034, 3)."""
        status = "" if message.startswith(self.host + b" ") else _STATUSES.get(code, "")
        self._reply(code, status + message.decode())

    def _reply(self, code: int, text: str) -> None:
        super().sendCode(code, text.encode("ascii", "replace"))
        self._errors += code >= 500
        if code >= 500 and self._errors > MAX_ERRORS:
            self.close("4.7.0 Too many errors")

    def _refuse(self, error: PennCloudError) -> int:
        """Send the reply for an error, and return its code."""
        if isinstance(error, Refusal):
            refusal = error
        else:
            refusal = Refusal(451, "4.3.0", "Mail store unavailable, try again later")
            if isinstance(error, StorageFull):  # RFC 5321, 4.2.3; RFC 3463, 3.4
                refusal = Refusal(452, "4.3.1", "Storage full, try again later")
            elif isinstance(error, KeeperUnavailable):  # RFC 4954, 6
                refusal = Refusal(454, "4.7.0", error.for_users)
            self.log.warn(
                "{code} to {client}: {error}",
                code=refusal.code,
                client=self.client,
                error=str(error),
            )
        text = f"{refusal} ({refusal.cause})" if refusal.cause else str(refusal)
        self._record("refused", text, refusal.mailbox)
        self._reply(refusal.code, f"{refusal.status} {refusal.text}")
        return refusal.code

    def _record(self, event: Event, text: str, mailbox: str = "") -> None:
        """Record in the mail log that the client's attempt has failed, if it is making one."""
        attempt, self._attempt = self._attempt, None
        if attempt is None:
            return
        reception = self.delivery
        self._server.delivery.local_delivery.trace.record_refusal(
            event,
            Traced(message_id=reception.message_id if reception else "", sender=attempt.sender),
            list(map(str, attempt.recipients)),
            f"{attempt.stage}: {text}",
            remote=self.client,
            mailbox=mailbox,
            user=reception.user if reception else "",
        )


def _path_in(argument: bytes) -> str:
    """Return the address in the argument of MAIL or RCPT, also if it is invalid."""
    path = argument.partition(b":")[2].strip().partition(b">")[0]
    return path.removeprefix(b"<").decode(errors="replace")
