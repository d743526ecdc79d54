"""SMTP server (RFC 5321) that receives mail from other servers, and from our users' mail programs (RFC 6409).

Replies keep the order of the commands, also if a client pipelines them. While a command waits for
the store, further input is buffered, and beyond `MAX_BUFFERED_BYTES` the client is no longer read.

A message is accepted (250) when all recipients have it. If that is uncertain, the reply is 451, and the
client sends the message again. The client's next command confirms that it has received the 250; until then,
an equal message counts as a repetition and is not delivered twice.
"""

from __future__ import annotations

import binascii
import re
import sys
from collections.abc import Coroutine
from typing import Any, Final

from prometheus_client import CollectorRegistry, Counter, Gauge
from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IOpenSSLServerConnectionCreator
from twisted.internet.protocol import ServerFactory, connectionDone
from twisted.internet.task import deferLater
from twisted.logger import Logger
from twisted.protocols.basic import LineReceiver
from twisted.protocols.policies import TimeoutMixin
from twisted.python.failure import Failure

from penncloud.platform.addresses import is_loopback
from penncloud.platform.config import Smtp
from penncloud.platform.connection_table import ConnectionTable
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.flow_control import FlowControl
from penncloud.services.mail.addresses import Address
from penncloud.services.mail.outbox import MAX_RECIPIENTS
from penncloud.services.throttle import TooManyAttempts
from penncloud.smtp.commands import MailCommand, Refusal, parse_mail, parse_rcpt
from penncloud.smtp.data import DataDecoder
from penncloud.smtp.inbound_delivery import Envelope, InboundDelivery, IncomingMessage
from penncloud.smtp.submission import SubmissionService, UserDelivery, UserMessage
from penncloud.store.table import StorageFull

# RFC 5321, 4.5.3.1.4 requires 512; parameters may add to that.
MAX_COMMAND_BYTES: Final = 2048
MAX_BUFFERED_BYTES: Final = 128 * 1024
MAX_ERRORS: Final = 100
# Time for the client to receive the last reply and close the connection.
_CLOSE_TIMEOUT_S: Final = 10.0
# Time for running deliveries when the server stops.
_STOP_TIMEOUT_S: Final = 10.0

_COMMANDS: Final = b"EHLO HELO STARTTLS AUTH MAIL RCPT DATA RSET NOOP QUIT VRFY HELP".split()
_NOT_IMPLEMENTED: Final = b"EXPN TURN BDAT ETRN".split()


class SmtpServer(ServerFactory):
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

    def configure(self, config: Smtp) -> None:
        self.config = config
        self.connections.limit = config.max_connections
        self.connections.limit_per_client = config.max_connections_per_client

    def buildProtocol(self, addr: Any) -> SmtpSession:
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


class SubmissionServer(ServerFactory):
    """Creates sessions for our users' mail programs on another port of an SMTP server."""

    noisy = False

    def __init__(
        self, server: SmtpServer, submission: SubmissionService, *, is_encrypted: bool
    ) -> None:
        self._server = server
        self._submission = submission
        self._is_encrypted = is_encrypted

    def buildProtocol(self, addr: Any) -> SmtpSession:
        return SmtpSession(self._server, self._submission, is_encrypted=self._is_encrypted)


class SmtpSession(LineReceiver, TimeoutMixin):
    """Connection of one client.

    `submission`: the client has to log in, as a user of this service. `is_encrypted`: it begins with TLS.
    """

    log = Logger()
    # Scripts and devices also end commands with a bare LF.
    delimiter = b"\n"
    MAX_LENGTH = sys.maxsize  # `dataReceived` enforces MAX_COMMAND_BYTES
    transport: Any
    timeOut: Any
    callLater: Any

    def __init__(
        self,
        server: SmtpServer,
        submission: SubmissionService | None = None,
        *,
        is_encrypted: bool = False,
    ) -> None:
        self.callLater = server.environment.reactor.callLater
        self.client = ""  # IP address
        self.is_busy = False  # a command is running
        self.is_closing = False
        self._server = server

        self._is_line_too_long = False
        self._errors = 0
        self._helo = ""
        self._protocol = "SMTP"
        self._submission = submission
        self._is_encrypted = is_encrypted
        self._delivery: InboundDelivery | UserDelivery | None = None
        if submission is None:
            self._delivery = server.delivery
        self._response: Deferred[bytes] | None = None  # to a challenge of AUTH
        self._mail: MailCommand | None = None
        self._recipients: list[tuple[Address, list[str]]] = []  # with their accounts
        self._decoder = DataDecoder()
        self._message: IncomingMessage | UserMessage | None = None
        self._message_error: Refusal | None = None
        # The client may not have received our 250.
        self._unconfirmed: IncomingMessage | UserMessage | None = None
        self._data_timer: Any = None
        self._close_timer: Any = None
        self._flow = FlowControl()

    # -- connection ---------------------------------------------------------------------------------

    def connectionMade(self) -> None:
        self.transport.registerProducer(self._flow, True)
        peer = self.transport.getPeer()
        self.client = str(getattr(peer, "host", peer))
        self._server.sessions.add(self)
        if self._server.is_stopping:
            self.close("4.3.2 Shutting down")
            return
        surplus = self._server.connections.add(self, self.client)
        if surplus is not None:
            surplus.close("4.7.0 Too many connections")
        if surplus is self:
            return
        self._reply(220, f"{self._server.delivery.hostname} ESMTP PennCloud")
        self.setTimeout(self._server.config.idle_timeout_s)

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self.is_closing = True
        self._end_challenge(b"*")
        self.setTimeout(None)
        self._cancel_data_timer()
        if self._close_timer is not None and self._close_timer.active():
            self._close_timer.cancel()
        self._server.sessions.discard(self)
        self._server.connections.remove(self)
        if not self.is_busy:
            self._discard_message()

    def timeoutConnection(self) -> None:
        self.close("4.4.2 Timeout")

    def close(self, reason: str) -> None:
        """Send 421 with this status and text, and close the connection."""
        if not self.is_closing:
            self._reply(421, reason)
            self._close()

    def _close(self) -> None:
        self.is_closing = True
        self.clearLineBuffer()
        self.setTimeout(None)
        self._cancel_data_timer()
        self.transport.unregisterProducer()
        self._flow.resumeProducing()
        self.transport.resumeProducing()  # TLS ends with a message from the client
        self.transport.loseConnection()
        self._close_timer = self.callLater(_CLOSE_TIMEOUT_S, self.transport.abortConnection)
        if not self.is_busy:
            self._discard_message()

    def _cancel_data_timer(self) -> None:
        timer, self._data_timer = self._data_timer, None
        if timer is not None and timer.active():
            timer.cancel()

    # -- input --------------------------------------------------------------------------------------

    def dataReceived(self, data: bytes) -> None:
        if self.is_closing:
            return
        self.resetTimeout()
        super().dataReceived(data)
        is_idle = not self.is_busy and bool(self.line_mode)
        self._server.connections.set_silent(self, is_idle)
        if self.paused and len(self._buffer) > MAX_BUFFERED_BYTES:
            self.transport.pauseProducing()
        elif self.line_mode and len(self._buffer) > MAX_COMMAND_BYTES and b"\n" not in self._buffer:
            self.clearLineBuffer()
            self._is_line_too_long = True

    def lineReceived(self, line: bytes) -> None:
        if self._response is None:
            self._run(self._handle_line(line))
        else:
            self._end_challenge(line)

    def rawDataReceived(self, data: bytes) -> None:
        content, rest = self._decoder.feed(data)
        if rest is not None:
            self.setLineMode(rest)
            self._run(self._end_message(content))
        elif content:
            self._run(self._store(content))

    def _run(self, work: Coroutine[Deferred[Any], Any, None]) -> None:
        """Run a coroutine. Further input is buffered until it ends."""
        self.is_busy = True
        Deferred.fromCoroutine(work).addBoth(self._finished)
        if self.is_busy and self._response is None:
            self.paused = True
            self.setTimeout(None)

    def _finished(self, failure: Failure | None) -> None:
        if failure is not None:
            self.log.failure("command of {client} failed", failure, client=self.client)
            self.close("4.3.0 Internal error")
        self.is_busy = False
        if self.is_closing:
            self._discard_message()
        elif self._server.is_stopping:
            self.close("4.3.2 Shutting down")
        else:
            self.setTimeout(self._server.config.idle_timeout_s)
            if self.paused:
                self.resumeProducing()

    # -- commands -----------------------------------------------------------------------------------

    async def _handle_line(self, line: bytes) -> None:
        if self._unconfirmed is not None:
            self._unconfirmed.confirm()
            self._unconfirmed = None
        verb = b""
        try:
            verb, argument = _split_word(self._check_line(line))
            if verb in _NOT_IMPLEMENTED:
                raise Refusal(502, "5.5.1", "Command not implemented")
            if verb not in _COMMANDS:
                raise Refusal(500, "5.5.1", "Unknown command")
            await getattr(self, f"do_{verb.decode()}")(argument)
        except PennCloudError as error:
            self._refuse(self._as_refusal(error))
            if verb == b"DATA" and self._buffer:
                # The client did not wait for the reply. Do not execute its message as commands.
                self.close("4.7.0 Input received before the reply to DATA")
        if self._flow.is_paused:
            await self._wait_for_client()

    async def _wait_for_client(self) -> None:
        """Wait until the client reads the replies, so that they do not fill the memory."""
        timeout_s = self._server.config.idle_timeout_s
        timer = self.callLater(timeout_s, self.transport.abortConnection)
        await self._flow.wait()
        if timer.active():
            timer.cancel()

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

    async def do_EHLO(self, argument: bytes) -> None:
        self._start_session(argument, "ESMTP")
        extensions = [
            "PIPELINING",
            f"SIZE {self._server.max_message_bytes}",
            "8BITMIME",
            "SMTPUTF8",
            "ENHANCEDSTATUSCODES",
            "HELP",
        ]
        if self._server.certificate is not None and not self._is_encrypted:
            extensions.append("STARTTLS")
        if self._can_log_in:
            extensions.append("AUTH PLAIN LOGIN")
        self._reply(250, self._server.delivery.hostname, *extensions)

    async def do_HELO(self, argument: bytes) -> None:
        self._start_session(argument, "SMTP")
        self._reply(250, self._server.delivery.hostname)

    def _start_session(self, argument: bytes, protocol: str) -> None:
        if not argument:
            raise Refusal(501, "5.5.4", "Expected a host name")
        self._helo = argument.decode("utf-8", "replace")
        self._protocol = protocol
        self._reset_transaction()

    async def do_STARTTLS(self, argument: bytes) -> None:
        if self._server.certificate is None:
            raise Refusal(502, "5.5.1", "Command not implemented")
        if argument:
            raise Refusal(501, "5.5.4", "STARTTLS takes no argument")
        if self._is_encrypted:
            raise Refusal(503, "5.5.1", "The connection is already encrypted")
        self._reply(220, "2.0.0 Start the TLS handshake")
        # RFC 3207, 4.2: discard everything that was received in plain text.
        self.clearLineBuffer()
        self._reset_transaction()
        self._helo = ""
        self._is_encrypted = True
        self.transport.startTLS(self._server.certificate)

    @property
    def _can_log_in(self) -> bool:
        """Whether passwords can be sent: the connection is encrypted, or does not leave this machine."""
        is_private = self._is_encrypted or is_loopback(self.client)
        return self._submission is not None and is_private

    async def do_AUTH(self, argument: bytes) -> None:
        """Log in (RFC 4954)."""
        submission = self._submission
        if submission is None:
            raise Refusal(502, "5.5.1", "Command not implemented")
        if not self._can_log_in:
            raise Refusal(538, "5.7.11", "Use STARTTLS to log in")
        if self._delivery is not None:
            raise Refusal(503, "5.5.1", "Already logged in")
        mechanism, initial = _split_word(argument)
        initial = initial.lstrip(b"=")  # stands for an empty response (RFC 4954, 4)
        try:
            if mechanism == b"PLAIN":
                response = initial or await self._ask("")
                _, login, password = _decode(response).split("\0")
            elif mechanism == b"LOGIN":
                login = _decode(initial or await self._ask("VXNlcm5hbWU6"))  # "Username:"
                password = _decode(await self._ask("UGFzc3dvcmQ6"))  # "Password:"
            else:
                raise Refusal(504, "5.5.4", "Use AUTH PLAIN or AUTH LOGIN")
        except ValueError as error:
            raise Refusal(501, "5.5.2", "The response is invalid or was cancelled") from error
        try:
            self._delivery = await submission.log_in(login, password, self.client)
        except TooManyAttempts as error:
            raise Refusal(454, "4.7.0", f"Too many attempts, {error}") from error
        if self._delivery is None:
            raise Refusal(
                535,
                "5.7.8",
                "Wrong username or password. With two-factor authentication, use an app password",
            )
        self._reply(235, "2.7.0 Logged in")

    async def _ask(self, challenge: str) -> bytes:
        """Send a challenge and return the client's response."""
        response = self._response = Deferred()
        self._reply(334, challenge)
        self.setTimeout(self._server.config.idle_timeout_s)
        self.resumeProducing()
        line = await response
        self.paused = True
        self.setTimeout(None)
        return line.rstrip(b"\r")

    def _end_challenge(self, line: bytes) -> None:
        response, self._response = self._response, None
        if response is not None:
            response.callback(line)

    async def do_MAIL(self, argument: bytes) -> None:
        if self._mail is not None:
            raise Refusal(503, "5.5.1", "Nested MAIL command")
        if self._delivery is None:
            raise Refusal(530, "5.7.0", "Authentication required")
        mail = parse_mail(argument)
        if isinstance(self._delivery, UserDelivery):
            await self._delivery.authorize_sender(mail.sender)
        self._check_size(mail.size_bytes)
        self._mail = mail
        self._reply(250, "2.1.0 Sender accepted")

    async def do_RCPT(self, argument: bytes) -> None:
        if self._mail is None or self._delivery is None:
            raise Refusal(503, "5.5.1", "Send MAIL first")
        limit = self._server.config.max_recipients
        if self._submission is not None:
            limit = min(limit, MAX_RECIPIENTS)
        if len(self._recipients) >= limit:
            raise Refusal(452, "4.5.3", "Too many recipients, send them separately")
        recipient = parse_rcpt(argument)
        users = await self._delivery.find_users(recipient, self._mail.size_bytes)
        self._recipients.append((recipient, users))
        self._reply(250, "2.1.5 Recipient accepted")

    async def do_DATA(self, argument: bytes) -> None:
        if argument:
            raise Refusal(501, "5.5.4", "DATA takes no argument")
        if self._mail is None or self._delivery is None or not self._recipients:
            raise Refusal(503, "5.5.1", "Send MAIL and a valid RCPT first")
        protocol = "UTF8SMTP" if self._mail.has_smtputf8 else self._protocol
        # RFC 3848 has no name for an encrypted session with HELO.
        if self._is_encrypted and protocol != "SMTP":
            protocol += "S"
        if self._submission is not None:
            protocol += "A"
        envelope = Envelope(
            sender=self._mail.sender,
            recipients=tuple(address for address, _ in self._recipients),
            users=tuple(dict.fromkeys(user for _, users in self._recipients for user in users)),
            client=self.client,
            helo=self._helo,
            protocol=protocol,
        )
        self._message = await self._delivery.begin(envelope)
        if self.is_closing:
            return
        self._message_error = None
        self._decoder = DataDecoder()
        self._data_timer = self.callLater(
            self._server.config.data_timeout_s, self.timeoutConnection
        )
        self._reply(354, "End data with <CR><LF>.<CR><LF>")
        self.setRawMode()

    async def do_RSET(self, argument: bytes) -> None:
        self._reset_transaction()
        self._reply(250, "2.0.0 Ok")

    async def do_NOOP(self, argument: bytes) -> None:
        self._reply(250, "2.0.0 Ok")

    async def do_QUIT(self, argument: bytes) -> None:
        self._reply(221, "2.0.0 Bye")
        self._close()

    async def do_VRFY(self, argument: bytes) -> None:
        # Does not reveal which accounts exist (RFC 5321, 7.3).
        self._reply(252, "2.5.2 Cannot verify the user, but will accept mail")

    async def do_HELP(self, argument: bytes) -> None:
        self._reply(
            214, "2.0.0 EHLO HELO MAIL RCPT DATA RSET NOOP VRFY HELP QUIT", "2.0.0 See RFC 5321"
        )

    def _reset_transaction(self) -> None:
        self._mail = None
        self._recipients = []

    def _check_size(self, size_bytes: int) -> None:
        limit = self._server.max_message_bytes
        if size_bytes > limit:
            raise Refusal(552, "5.3.4", f"The message is larger than {limit} bytes")

    # -- message ------------------------------------------------------------------------------------

    async def _store(self, content: bytes) -> None:
        """Store a part of the message. After an error, the rest of the message is discarded."""
        message = self._message
        if message is None or self._message_error is not None:
            return
        try:
            # A stranger's server may have passed on text that is meant as a second message.
            if self._decoder.has_false_end and self._submission is None:
                raise Refusal(554, "5.6.0", "A line with only a dot has a bare CR or LF")
            self._check_size(message.size_bytes + len(content))
            await message.write(content)
        except PennCloudError as error:
            self._message_error = self._as_refusal(error)

    async def _end_message(self, content: bytes) -> None:
        self._cancel_data_timer()
        await self._store(content)
        message = self._message
        assert message is not None
        if self._message_error is None:
            try:
                await message.deliver()
            except PennCloudError as error:
                self._message_error = self._as_refusal(error)
        self._reset_transaction()
        self._server.messages.labels(str(getattr(self._message_error, "code", 250))).inc()
        if self._message_error is not None:
            self._discard_message()
            self._refuse(self._message_error)
        else:
            self._message, self._unconfirmed = None, message
            self._reply(250, f"2.0.0 Delivered as {message.id}")

    def _discard_message(self) -> None:
        message, self._message = self._message, None
        if message is not None:
            Deferred.fromCoroutine(message.abort()).addErrback(
                lambda failure: self.log.failure("cannot remove an incomplete message", failure)
            )

    # -- replies ------------------------------------------------------------------------------------

    def _reply(self, code: int, *lines: str) -> None:
        if self.is_closing:
            return
        for line in lines[:-1]:
            self.transport.write(f"{code}-{line}\r\n".encode("ascii", "replace"))
        self.transport.write(f"{code} {lines[-1]}\r\n".encode("ascii", "replace"))

    def _as_refusal(self, error: PennCloudError) -> Refusal:
        if isinstance(error, Refusal):
            return error
        refusal = Refusal(451, "4.3.0", "Mail store unavailable, try again later")
        if isinstance(error, StorageFull):  # RFC 5321, 4.2.3; RFC 3463, 3.4
            refusal = Refusal(452, "4.3.1", "Storage full, try again later")
        self.log.warn(
            "{code} to {client}: {error}", code=refusal.code, client=self.client, error=str(error)
        )
        return refusal

    def _refuse(self, refusal: Refusal) -> None:
        self._reply(refusal.code, f"{refusal.status} {refusal.text}")
        self._errors += refusal.code >= 500
        if self._errors > MAX_ERRORS:
            self.close("4.7.0 Too many errors")


def _split_word(line: bytes) -> tuple[bytes, bytes]:
    """Return the first word in upper case, and the rest."""
    word, *rest = re.split(rb"[ \t]+", line.strip(b" \t"), maxsplit=1)
    return word.upper(), b"".join(rest)


def _decode(response: bytes) -> str:
    """Return the text of a response in base64. Raises ValueError."""
    return binascii.a2b_base64(response, strict_mode=True).decode()
