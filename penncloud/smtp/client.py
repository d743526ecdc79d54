"""SMTP client: sends one message to one server (RFC 5321).

Twisted's client reports one result for all recipients and has one timeout for all steps. This one
returns a reply for each recipient, and each step has the timeout of RFC 5321, 4.5.3.2.
"""

from __future__ import annotations

import re
from base64 import b64encode
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing
from itertools import count, islice
from typing import Any

from attrs import define, evolve, frozen
from OpenSSL import SSL
from twisted.internet.defer import DeferredQueue
from twisted.internet.protocol import connectionDone
from twisted.internet.ssl import VerificationError
from twisted.protocols.basic import LineReceiver
from twisted.protocols.policies import TimeoutMixin
from twisted.python.failure import Failure

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.flow_control import FlowControl
from penncloud.services.mail.transfer_encodings import decode_base64
from penncloud.smtp.commands import Refusal
from penncloud.smtp.data import DataEncoder
from penncloud.smtp.extensions import (
    MECHANISMS,
    Extensions,
    envelope_address,
    login_response,
    parse_extensions,
    recipient_limit,
    size_limit,
)

MAX_REPLY_LINES = 100
# Bytes of a command without its CRLF (RFC 5321, 4.5.3.1.4).
_MAX_COMMAND_BYTES = 510

_REPLY_LINE = re.compile(rb"([2-5]\d\d)(?:([ \t-])(.*))?", re.S)
_STATUS = re.compile(r"([245]\.\d{1,3}\.\d{1,3})(?:\s+|$)")


@frozen
class Timeouts:
    """Seconds for each step."""

    connect: float = 30.0
    greeting: float = 300.0
    command: float = 300.0
    data: float = 120.0
    block: float = 180.0
    end: float = 600.0


@frozen
class Reply:
    """Reply of a server, or an error without a reply (code 0)."""

    code: int
    status: str  # enhanced status code (RFC 3463)
    text: str
    host: str = ""  # the server; empty if no server was contacted
    lines: Sequence[str] = ()

    @property
    def is_success(self) -> bool:
        return 200 <= self.code < 300

    @property
    def is_permanent(self) -> bool:
        return 500 <= self.code < 600

    @property
    def may_be_recipient_limit(self) -> bool:
        """Whether this reply to RCPT can mean "too many". Old servers use 552 (RFC 5321, 4.5.3.1.10)."""
        detail = self.status[1:]
        return detail == ".5.3" or (self.code in (452, 552) and not detail.startswith(".2."))


@frozen
class Content:
    """A message in the form for one server. `read` yields it in pieces, and can be called again."""

    size_bytes: int
    read: Callable[[], AsyncGenerator[bytes, None]]
    is_8bit: bool = False
    has_utf8_header: bool = False


@frozen
class Transaction:
    """Message to send.

    `prepare` returns its content for a server with these extensions, or raises Refusal. `may_commit` is
    called before the end of data, which makes the server responsible.
    """

    sender: str
    recipients: Sequence[str]
    prepare: Callable[[Extensions], Awaitable[Content]]
    may_commit: Callable[[], bool] = lambda: True


@frozen
class Outcome:
    """Result of a session: a reply for each recipient.

    `host_failed`: the server failed before it considered the recipients, so another host may accept
    them. `tls_failed`: the server offered STARTTLS, but the handshake failed. `ehlo_failed`: a server
    that does not announce ESMTP has closed the connection after EHLO.
    """

    replies: dict[str, Reply]
    host_failed: bool = False
    tls_failed: bool = False
    ehlo_failed: bool = False


@define
class _SessionFailed(Exception):
    """The session cannot continue. `reply` applies to all recipients that have none."""

    reply: Reply
    host_failed: bool = False
    tls_failed: bool = False
    ehlo_failed: bool = False


class ClientSession(LineReceiver, TimeoutMixin):
    """Connection to a server. Call `send` once after connecting.

    `tls` (IOpenSSLClientConnectionCreator) is used if the server offers STARTTLS. `login` has a username
    and a password, which are sent only over TLS. `is_encrypted`: the connection begins with TLS.
    Without `uses_ehlo`, the client greets with HELO.
    """

    delimiter = b"\n"  # Some servers leave out the CR.
    MAX_LENGTH = 16 * 1024
    transport: Any
    timeOut: Any
    callLater: Any

    def __init__(
        self,
        environment: Environment,
        hostname: str,
        timeouts: Timeouts,
        tls: Any = None,
        *,
        login: tuple[str, str] | None = None,
        is_encrypted: bool = False,
        uses_ehlo: bool = True,
    ) -> None:
        self.callLater = environment.reactor.callLater
        self._hostname = hostname
        self._timeouts = timeouts
        self._tls = tls
        self._login = login
        self._is_encrypted = is_encrypted
        self._uses_ehlo = uses_ehlo
        self._extensions: Extensions = {}
        self._step = "greeting"
        self._lines: list[str] = []  # of an incomplete reply
        self._replies: DeferredQueue[Reply] = DeferredQueue()
        self._flow = FlowControl()

    async def send(self, transaction: Transaction) -> Outcome:
        """Send the message and close the connection. Network errors become replies with code 0."""
        replies: dict[str, Reply] = {}
        try:
            await self._open()
            await self._send_to_all(transaction, replies)
        except _SessionFailed as error:
            # Another address of the host must not get the recipients that have the message.
            host_failed = error.host_failed and not any(r.is_success for r in replies.values())
            replies = {each: replies.get(each, error.reply) for each in transaction.recipients}
            return Outcome(replies, host_failed, error.tls_failed, error.ehlo_failed)
        finally:
            # The timeout of the last step still applies if the server does not close the connection.
            self.transport.write(b"QUIT\r\n")
            self.transport.loseConnection()
        return Outcome(replies)

    # -- opening the session ------------------------------------------------------------------------

    async def _open(self) -> None:
        greeting = await self._read_reply(self._timeouts.greeting)
        if not greeting.is_success:
            raise _SessionFailed(greeting, host_failed=True)
        try:
            await self._hello()
        except _SessionFailed as error:
            is_lost = error.reply.code == 0 and not self.connected
            error.ehlo_failed = is_lost and "ESMTP" not in greeting.text.upper()
            raise
        if self._tls is not None and not self._is_encrypted and "STARTTLS" in self._extensions:
            await self._start_tls()
        if self._login is not None:
            await self._log_in(self._login)

    async def _hello(self) -> None:
        """Send EHLO, or HELO if the server does not know it (RFC 5321, 3.2)."""
        self._extensions = {}
        if self._uses_ehlo:
            reply = await self._command(f"EHLO {self._hostname}")
            if reply.is_success:
                self._extensions = parse_extensions(reply.lines)
                return
            if reply.code in (0, 421):
                raise _SessionFailed(reply, host_failed=True)
        reply = await self._command(f"HELO {self._hostname}")
        if not reply.is_success:
            raise _SessionFailed(reply, host_failed=True)

    async def _start_tls(self) -> None:
        reply = await self._command("STARTTLS")
        if reply.code != 220:
            raise _SessionFailed(_delayed(reply, "4.7.5"), host_failed=True, tls_failed=True)
        # RFC 3207, 4.2: discard everything that was received in plain text.
        self.clearLineBuffer()
        self._replies = DeferredQueue()
        self.transport.startTLS(self._tls)
        self._is_encrypted = True
        try:
            await self._hello()
        except _SessionFailed as error:
            error.tls_failed = error.reply.code == 0
            raise

    async def _log_in(self, login: tuple[str, str]) -> None:
        """Log in (RFC 4954). If an offered mechanism fails, the next one is tried."""
        if not self._is_encrypted:
            reply = Reply(
                0, "4.7.5", "The server does not offer STARTTLS, so the password is not sent"
            )
            raise _SessionFailed(reply, host_failed=True)
        offered = self._extensions.get("AUTH")
        if offered is None:
            return  # It may know us by our address.
        reply = Reply(
            0,
            "4.7.8",
            f"The server offers the login with {', '.join(offered) or 'no mechanism'},"
            f" but one of {', '.join(MECHANISMS)} is needed",
        )
        for mechanism in (each for each in MECHANISMS if each in offered):
            reply = await self._authenticate(mechanism, login)
            if reply.is_success:
                return
            if not reply.is_permanent:
                break
        raise _SessionFailed(_delayed(reply, "4.7.8"), host_failed=True)

    async def _authenticate(self, mechanism: str, login: tuple[str, str]) -> Reply:
        command = f"AUTH {mechanism}"
        if mechanism == "PLAIN":
            initial = b64encode(login_response(mechanism, login, 0, b"") or b"").decode()
            if len(f"{command} {initial}") <= _MAX_COMMAND_BYTES:  # RFC 4954, 4
                command += f" {initial}"
        reply = await self._command(command)
        for number in count():
            if reply.code != 334:
                break
            challenge = b"".join(decode_base64([reply.text.encode()]))
            response = login_response(mechanism, login, number, challenge)
            # Not `_command`, which would put the password into error messages.
            self.transport.write((b"*" if response is None else b64encode(response)) + b"\r\n")
            reply = await self._read_reply(self._timeouts.command)
            if response is None:
                break
        return reply

    # -- transactions -------------------------------------------------------------------------------

    async def _send_to_all(self, transaction: Transaction, replies: dict[str, Reply]) -> None:
        """Add the reply for each recipient. Uses as many transactions as the server's limits require."""
        pending: dict[str, str] = {}  # with the form for RCPT
        for recipient in transaction.recipients:
            try:
                pending[recipient] = envelope_address(recipient, self._extensions)
            except Refusal as refusal:
                replies[recipient] = Reply(refusal.code, refusal.status, refusal.text)
        if not pending:
            return
        try:
            sender = envelope_address(transaction.sender, self._extensions)
            content = await transaction.prepare(self._extensions)
        except Refusal as refusal:
            raise _SessionFailed(Reply(refusal.code, refusal.status, refusal.text)) from refusal
        except PennCloudError as error:
            raise _SessionFailed(Reply(0, "4.3.0", f"Cannot read the message: {error}")) from error
        while pending:
            group = dict(islice(pending.items(), recipient_limit(self._extensions)))
            await self._send_sender(sender, list(group.values()), content)
            accepted = await self._send_recipients(group, replies)
            if accepted:
                reply = await self._send_message(content, transaction)
                if reply.code in (0, 421):
                    raise _SessionFailed(reply)
                replies |= dict.fromkeys(accepted, reply)
            pending = {each: written for each, written in pending.items() if each not in replies}
            if pending and not (reply := await self._command("RSET")).is_success:
                raise _SessionFailed(_delayed(reply, "4.5.0"))

    async def _send_sender(self, sender: str, recipients: Sequence[str], content: Content) -> None:
        limit = size_limit(self._extensions)
        if limit is not None and limit < content.size_bytes:
            text = f"The message has {content.size_bytes} bytes; the server accepts at most {limit}"
            raise _SessionFailed(Reply(552, "5.3.4", text))
        needs_utf8 = content.has_utf8_header or not "".join((sender, *recipients)).isascii()
        parameters = (
            ("SIZE", f" SIZE={content.size_bytes}"),
            ("8BITMIME", " BODY=8BITMIME" if content.is_8bit else ""),  # RFC 6152, 3
            ("SMTPUTF8", " SMTPUTF8" if needs_utf8 else ""),  # RFC 6531, 3.4
        )
        offered = "".join(text for name, text in parameters if name in self._extensions)
        reply = self._unless_login_is_missing(await self._command(f"MAIL FROM:<{sender}>{offered}"))
        if not reply.is_success:
            raise _SessionFailed(reply, host_failed=not reply.is_permanent)

    async def _send_recipients(
        self, recipients: Mapping[str, str], replies: dict[str, Reply]
    ) -> list[str]:
        """Return the accepted recipients, and add replies for refused ones. Stops at the server's limit."""
        accepted: list[str] = []
        for recipient, written in recipients.items():
            reply = await self._command(f"RCPT TO:<{written}>")
            if reply.code in (0, 421):
                raise _SessionFailed(reply)
            if reply.is_success:
                accepted.append(recipient)
            elif accepted and reply.may_be_recipient_limit:
                break
            else:
                replies[recipient] = self._unless_login_is_missing(reply)
        return accepted

    def _unless_login_is_missing(self, reply: Reply) -> Reply:
        """Return the reply, as a temporary one if the cause may be that the server offers no login."""
        is_anonymous = self._login is not None and "AUTH" not in self._extensions
        if is_anonymous and reply.is_permanent and reply.status.startswith(("5.7.", "5.0.")):
            return Reply(0, "4.7.8", f"The server offers no login, and replies: {reply.text}")
        return reply

    async def _send_message(self, content: Content, transaction: Transaction) -> Reply:
        reply = await self._command("DATA", self._timeouts.data)
        if reply.code == 354:
            reply = await self._send_data(content, transaction)
        elif reply.is_success:
            reply = Reply(0, "4.5.0", f"Unexpected reply to DATA: {reply.text}")
        return reply

    async def _send_data(self, content: Content, transaction: Transaction) -> Reply:
        self._step = "message"
        encoder = DataEncoder()
        self.transport.registerProducer(self._flow, True)
        try:
            async with aclosing(content.read()) as chunks:
                async for chunk in chunks:
                    await self._flow.wait()
                    if self._replies.pending:
                        break
                    self.setTimeout(self._timeouts.block)
                    self.transport.write(encoder.feed(chunk))
            await self._flow.wait()
        except PennCloudError as error:
            self._fail("4.3.0", f"Cannot read the message: {error}")
        if not self._replies.pending and not transaction.may_commit():
            self._fail("4.3.2", "Another server has taken over the message")
        if self._replies.pending:
            self.transport.abortConnection()  # no other way to end incomplete data
            reply = await self._replies.get()
            return Reply(0, "4.5.0", f"Early reply: {reply.text}") if reply.is_success else reply
        self._step = "end of message"
        self.transport.write(encoder.finish())
        self.transport.unregisterProducer()
        return await self._read_reply(self._timeouts.end)

    # -- commands and replies -----------------------------------------------------------------------

    async def _command(self, line: str, timeout_s: float | None = None) -> Reply:
        self._step = line.partition(" ")[0]
        self.transport.write(line.encode() + b"\r\n")
        return await self._read_reply(timeout_s or self._timeouts.command)

    async def _read_reply(self, timeout_s: float) -> Reply:
        self.setTimeout(timeout_s)
        return await self._replies.get()

    def lineReceived(self, line: bytes) -> None:
        line = line.rstrip()
        if not line:
            return
        match = _REPLY_LINE.fullmatch(line)
        if (match is None and not self._lines) or len(self._lines) == MAX_REPLY_LINES:
            self._fail("4.5.0", "Invalid reply")
            return
        # A text with line breaks has lines without a code.
        self._lines.append((match[3] or b"" if match else line).decode("utf-8", "replace"))
        if match and match[2] != b"-":
            lines, self._lines = self._lines, []
            self._add_reply(_parse_reply(int(match[1]), lines))

    def lineLengthExceeded(self, line: bytes) -> None:
        self._fail("4.5.0", "Reply too long")

    def timeoutConnection(self) -> None:
        self._fail("4.4.2", "Timeout")

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self.setTimeout(None)
        self.connected = False
        if reason.check(SSL.Error, VerificationError):
            self._fail("4.7.5", f"TLS failed, or the certificate is not valid: {reason.value}")
        else:
            self._fail("4.4.2", "Connection lost")

    def _fail(self, status: str, text: str) -> None:
        """Close the connection, and end the current step with an error."""
        self.transport.abortConnection()
        self._add_reply(Reply(0, status, f"{text} ({self._step})"))

    def _add_reply(self, reply: Reply) -> None:
        self._replies.put(reply)
        self._flow.resumeProducing()


def _delayed(reply: Reply, status: str) -> Reply:
    """Return a temporary error in place of a reply, so that the mail waits instead of being returned."""
    return evolve(reply, code=0, status=status) if reply.code else reply


def _parse_reply(code: int, lines: Sequence[str]) -> Reply:
    match = _STATUS.match(lines[0].lstrip())
    # Each line repeats the status (RFC 2034, 4).
    texts = (line.strip().removeprefix(match[1]) for line in lines) if match else lines
    text = " ".join(" ".join(texts).split())[:500]
    if match:
        return Reply(code, match[1], text, lines=lines)
    status = "4.0.0" if 300 <= code < 400 else f"{code // 100}.0.0"
    return Reply(code, status, text, lines=lines)
