"""SMTP client: sends messages to one server (RFC 5321).

Twisted's `ESMTPClient` leads the conversation; docs/decisions/twisted-mail.md lists what is changed in it.
Each recipient gets a reply of its own, and each step has the timeout of RFC 5321, 4.5.3.2.
"""

from __future__ import annotations

import re
from base64 import b64encode
from collections.abc import (
    AsyncGenerator,
    Awaitable,
    Callable,
    Coroutine,
    Iterator,
    Mapping,
    Sequence,
)
from contextlib import aclosing
from itertools import islice
from typing import Any

from attrs import evolve, field, frozen
from OpenSSL import SSL
from twisted.internet.defer import Deferred
from twisted.internet.protocol import connectionDone
from twisted.internet.ssl import VerificationError
from twisted.mail import imap4, smtp
from twisted.python.failure import Failure

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.flow_control import FlowControl
from penncloud.platform.tls.contexts import ssl_reason
from penncloud.platform.twisted_internals import SmtpClientState
from penncloud.services.formats.addresses import BadAddress, ascii_domain
from penncloud.services.mail.message.transfer_encodings import decode_base64
from penncloud.services.mail.remote_text import without_secrets
from penncloud.smtp.commands import Refusal
from penncloud.smtp.data import DataEncoder

# Keywords with their parameters, all in upper case.
Extensions = Mapping[str, Sequence[str]]

MAX_REPLY_LINES = 100
# Some providers ask for no more.
MAX_MESSAGES_PER_SESSION = 100
_MAX_REPLY_CHARS = 500
# Bytes of a command without its CRLF (RFC 5321, 4.5.3.1.4).
_MAX_COMMAND_BYTES = 510

# In the order of preference. Passwords are sent only over TLS, where CRAM-MD5 has no advantage.
# The PLAIN of `smtp` would also send an identity to act as.
_AUTHENTICATORS = (
    imap4.PLAINAuthenticator,
    smtp.LOGINAuthenticator,
    smtp.CramMD5ClientAuthenticator,
)
_MAX_CHALLENGES = 2

OPENING_STEPS = ("greeting", "EHLO", "HELO", "STARTTLS", "AUTH")
# If one of these steps is refused, the mail waits with this status instead of being returned.
_DELAYS = {"STARTTLS": "4.7.5", "AUTH": "4.7.8", "RSET": "4.5.0"}

_NUMBER = re.compile(r"[0-9]{1,20}")
_REPLY_LINE = re.compile(rb"[2-5]\d\d(?:[ \t-]|\Z)")
_STATUS = re.compile(r"([245]\.\d{1,3}\.\d{1,3})(?:\s+|$)")


@frozen
class Timeouts:
    """The timeout in seconds for each step of an SMTP session."""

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
    step: str = field(default="", eq=False)  # such as "MAIL"; empty for the reply to RCPT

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
    read: Callable[[], AsyncGenerator[bytes]]
    is_8bit: bool = False
    has_utf8_header: bool = False


@frozen
class Transaction:
    """One SMTP transaction: the envelope and the content of a message to send.

    `prepare` returns its content for a server with these extensions, or raises Refusal. `may_commit` is
    called before the end of data, which makes the server responsible. A reply can repeat the `subject`,
    which has to be removed before the reply is logged.
    """

    sender: str
    recipients: Sequence[str]
    prepare: Callable[[Extensions], Awaitable[Content]]
    may_commit: Callable[[], bool] = lambda: True
    is_probe: bool = False
    subject: str = field(default="", repr=False)

    @classmethod
    def probe(cls, recipient: str) -> Transaction:
        """Return a transaction that ends after RCPT. Failures of earlier steps get the code 0."""

        async def read() -> AsyncGenerator[bytes]:
            yield b""

        async def prepare(_: Extensions) -> Content:
            return Content(0, read)

        return cls("", [recipient], prepare, is_probe=True)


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
    is_connected: bool = True


class _Path(smtp.Address):
    """Address that Twisted sends as it is. It would parse others, and only if they are ASCII."""

    def __init__(self, text: str) -> None:
        self.text = text

    def __bytes__(self) -> bytes:
        return self.text.encode()


class ClientSession(SmtpClientState, smtp.ESMTPClient):
    """Connection to a server. Call `send` or `transact` as soon as it is connected.

    `tls` (IOpenSSLClientConnectionCreator) is used if the server offers STARTTLS. `login` has a username
    and a password, which are sent only over TLS. With `requires_tls`, so is the message. Without `uses_ehlo`,
    the client greets with HELO. The replies that it returns never contain the password.
    """

    delimiter = b"\n"  # Some servers leave out the CR.
    debug = False
    __setattr__ = object.__setattr__  # Twisted's bypasses properties.
    transport: Any
    timeout: Any
    callLater: Any

    def __init__(
        self,
        environment: Environment,
        hostname: str,
        timeouts: Timeouts,
        tls: Any = None,
        *,
        login: tuple[str, str] | None = None,
        uses_ehlo: bool = True,
        requires_tls: bool = False,
    ) -> None:
        super().__init__(login[1].encode() if login else None, tls, hostname)
        self.callLater = environment.reactor.callLater
        self.timeout = timeouts.greeting
        self.requireTransportSecurity = requires_tls or login is not None
        if login is not None:
            self.authenticators = [kind(login[0].encode()) for kind in _AUTHENTICATORS]
        self._secrets = [login[1]] if login else []
        self._timeouts = timeouts
        self._uses_ehlo = uses_ehlo
        self._announces_esmtp = False
        self._extensions: Extensions = {}
        self._step = "greeting"
        self._flow = FlowControl()
        self._sent_messages = 0
        self._is_closed = False
        self._reset()

    def _reset(self) -> None:
        self.is_reusable = False  # The server has taken a message, and waits for the next.
        self._content: Content | None = None
        self._pending: dict[str, _Path] = {}  # recipients that have no reply
        self._accepted: list[str] = []  # in this transaction
        self._sent_ahead = 0  # commands that are sent already when Twisted comes to them
        self._replies: dict[str, Reply] = {}
        self._outcome: Deferred[Outcome] = Deferred()

    async def send(self, transaction: Transaction) -> Outcome:
        """Send a message like `transact`, and close the connection."""
        try:
            return await self.transact(transaction)
        finally:
            self.close()

    async def transact(self, transaction: Transaction) -> Outcome:
        """Send the first message, or another one while `is_reusable`. Network errors get the code 0."""
        self._transaction = transaction
        if self.is_reusable:
            self._reset()
            self.setTimeout(self._timeouts.command)
            self.smtpState_from(0, b"")
        return await self._outcome

    def close(self) -> None:
        # The timeout of the last step still applies if the server does not close the connection.
        if not self._is_closed:
            self._is_closed, self.is_reusable = True, False
            self.transport.write(b"QUIT\r\n")
            self.transport.loseConnection()

    # -- opening the session ------------------------------------------------------------------------

    def connectionMade(self) -> None:
        super().connectionMade()
        self.expected_codes = smtp.SUCCESS

    def esmtpState_ehlo(self, code: int, resp: bytes) -> None:
        self._announces_esmtp |= self.is_encrypted or b"ESMTP" in resp.upper()
        (super().esmtpState_ehlo if self._uses_ehlo else self.smtpState_helo)(code, resp)

    def smtpState_helo(self, code: int, resp: bytes) -> None:
        self._extensions = {}
        self.on_unexpected = self._refused  # Twisted would repeat a refused HELO without end.
        super().smtpState_helo(code, resp)

    def esmtpState_serverConfig(self, code: int, resp: bytes) -> None:
        self._extensions = offered = parse_extensions(resp.decode("utf-8", "replace").split("\n"))
        self._items = {name.encode(): " ".join(words).encode() for name, words in offered.items()}
        # A server that offers no login may know us by our address.
        self.requireAuthentication = (
            self.secret is not None and "AUTH" in offered and self.is_encrypted
        )
        self.tryTLS(code, resp, self._items)

    def esmtpState_starttls(self, code: int, resp: bytes) -> None:
        self.clearLineBuffer()  # RFC 3207, 4.2: discard everything that was received in plain text.
        super().esmtpState_starttls(code, resp)

    def esmtpTLSRequired(self, code: int = -1, resp: Any = None) -> None:
        self._step = "AUTH"
        withheld = "message" if self.secret is None else "password"
        text = f"The server does not offer STARTTLS, so the {withheld} is not sent"
        self._end(Reply(0, "4.7.5", text))

    def esmtpAUTHRequired(self, code: int = -1, resp: Any = None) -> None:
        self._step = "AUTH"
        offered = ", ".join(self._extensions["AUTH"]) or "no mechanism"
        known = b", ".join(each.getName() for each in self.authenticators).decode()
        text = f"The server offers the login with {offered}, but one of {known} is needed"
        self._end(Reply(0, "4.7.8", text if self.secret else "The password for the login is empty"))

    def authenticate(self, code: int, resp: bytes, items: Any) -> None:
        self._challenges = 0
        super().authenticate(code, resp, items)
        if self._step == "AUTH":
            self.on_expected = self.on_unexpected = self.esmtpState_challenge

    def esmtpState_challenge(self, code: int, resp: bytes) -> None:
        """Handle a reply during the login (RFC 4954). If an offered mechanism fails, try the next one."""
        self._challenges += 1
        others = self.authenticators[self.authenticators.index(self.authenticator) + 1 :]
        if code in smtp.SUCCESS:
            self.smtpState_from(code, resp)
        elif code == 334 and self._challenges <= _MAX_CHALLENGES:
            challenge = b"".join(decode_base64([resp]))
            self.sendLine(b64encode(self.authenticator.challengeResponse(self.secret, challenge)))
        elif code == 334 and self._challenges == _MAX_CHALLENGES + 1:
            self.sendLine(b"*")
        elif code >= 500 and any(each.getName() in self._items[b"AUTH"].split() for each in others):
            self.authenticators = others
            self.authenticate(code, resp, self._items)
        else:
            self._refused(code, resp)

    # -- transactions -------------------------------------------------------------------------------

    def smtpState_from(self, code: int, resp: bytes) -> None:
        self._run("sender", self._send_sender())

    async def _send_sender(self) -> None:
        """Begin a transaction for the next recipients, up to the server's limit."""
        if self._content is None:
            for recipient in self._transaction.recipients:
                try:
                    self._pending[recipient] = _Path(envelope_address(recipient, self._extensions))
                except Refusal as refusal:
                    self._replies[recipient] = Reply(refusal.code, refusal.status, refusal.text)
        if not self._pending:
            self._outcome.callback(Outcome(self._replies))
            return
        sender = envelope_address(self._transaction.sender, self._extensions)
        content = self._content = self._content or await self._transaction.prepare(self._extensions)
        limit = size_limit(self._extensions)
        if limit is not None and limit < content.size_bytes:
            text = f"The message has {content.size_bytes} bytes; the server accepts at most {limit}"
            raise Refusal(552, "5.3.4", text)
        self._group = list(islice(self._pending, recipient_limit(self._extensions)))
        addresses = sender + "".join(self._pending[each].text for each in self._group)
        needs_utf8 = content.has_utf8_header or not addresses.isascii()
        parameters = (
            ("SIZE", f" SIZE={content.size_bytes}"),
            ("8BITMIME", " BODY=8BITMIME" if content.is_8bit else ""),  # RFC 6152, 3
            ("SMTPUTF8", " SMTPUTF8" if needs_utf8 else ""),  # RFC 6531, 3.4
        )
        offered = "".join(text for name, text in parameters if name in self._extensions)
        self.expected_codes, self.on_expected = smtp.SUCCESS, self.smtpState_to
        self.sendLine(f"MAIL FROM:<{sender}>{offered}".encode())
        # With more recipients, each reply decides whether another fits into the transaction.
        is_single = len(self._pending) == 1 and not self._transaction.is_probe
        if is_single and "PIPELINING" in self._extensions:  # RFC 2920, 3.1
            self._write_command(b"RCPT TO:" + smtp.quoteaddr(self._pending[self._group[0]]))
            self._write_command(b"DATA")
            self._sent_ahead = 2

    def getMailTo(self) -> Iterator[_Path]:
        """Yield recipients until the server's limit is reached. Twisted sends one RCPT at a time."""
        self._accepted = []
        for recipient in self._group:
            yield self._pending[recipient]
            reply = self._parse_reply(*self.toAddressesResult[-1][1:])
            if self._transaction.is_probe:
                self._outcome.callback(Outcome({recipient: reply}))
                return
            if reply.is_success:
                self._accepted.append(recipient)
            elif self._accepted and reply.may_be_recipient_limit:
                return
            else:
                self._replies[recipient] = self._unless_login_is_missing(reply)
                del self._pending[recipient]

    def _unless_login_is_missing(self, reply: Reply) -> Reply:
        """Turn a permanent refusal into a temporary one if it may be due to the server offering no AUTH."""
        is_anonymous = self.secret is not None and "AUTH" not in self._extensions
        if is_anonymous and reply.is_permanent and reply.status.startswith(("5.7.", "5.0.")):
            return Reply(0, "4.7.8", f"The server offers no login, and replies: {reply.text}")
        return reply

    def smtpState_data(self, code: int, resp: bytes) -> None:
        self._run("message", self._send_data())

    async def _send_data(self) -> None:
        assert self._content is not None
        encoder = DataEncoder()
        self.transport.registerProducer(self._flow, True)
        async with aclosing(self._content.read()) as chunks:
            async for chunk in chunks:
                await self._flow.wait()
                if self._outcome.called:
                    return
                self.setTimeout(self._timeouts.block)
                self.transport.write(encoder.feed(chunk))
        await self._flow.wait()
        if self._outcome.called or not self._transaction.may_commit():
            self._fail("4.3.2", "Another server has taken over the message")
            return
        self._step = "end of message"
        self.expected_codes, self.on_expected = smtp.SUCCESS, self.smtpState_msgSent
        self.setTimeout(self._timeouts.end)
        self.transport.write(encoder.finish())
        self.transport.unregisterProducer()

    def smtpTransferFailed(self, code: int, resp: bytes) -> None:
        if self._step in ("DATA", "end of message") and code not in smtp.SUCCESS:
            self.smtpState_msgSent(code, resp)
        else:
            self._refused(code, resp)

    def smtpState_msgSent(self, code: int, resp: bytes) -> None:
        for recipient in self._accepted:
            self._replies[recipient] = evolve(self._parse_reply(code, resp), step=self._step)
            del self._pending[recipient]
        if self._pending:
            super().smtpState_msgSent(code, resp)
            return
        if self._step == "end of message" and code in smtp.SUCCESS:
            self._sent_messages += 1
            self.is_reusable = self._sent_messages < _message_limit(self._extensions)
        self._outcome.callback(Outcome(self._replies))

    def _run(self, step: str, work: Coroutine[Deferred[Any], Any, None]) -> None:
        """Run a step that reads the message from the store. Until it ends, no reply is expected."""

        def failed(failure: Failure) -> None:
            error = failure.value
            if isinstance(error, Refusal):
                self._end(Reply(error.code, error.status, error.text))
            elif isinstance(error, PennCloudError):
                self._end(Reply(0, "4.3.0", f"Cannot read the message: {error}"))
            elif not self._outcome.called:
                self._outcome.errback(failure)

        self._step, self.expected_codes, self.on_unexpected = step, (), self.smtpTransferFailed
        Deferred.fromCoroutine(work).addErrback(failed)

    # -- commands and replies -----------------------------------------------------------------------

    def sendLine(self, line: bytes) -> None:
        if self._outcome.called:
            return
        if self._step != "AUTH" or b" " in line:  # Error messages must not contain the password.
            self._step = line.partition(b" ")[0].decode()
        self.setTimeout(self._timeouts.data if line == b"DATA" else self._timeouts.command)
        if self._sent_ahead:
            self._sent_ahead -= 1
        else:
            self._write_command(line)

    def _write_command(self, line: bytes) -> None:
        if line.startswith(b"AUTH PLAIN ") and len(line) > _MAX_COMMAND_BYTES:  # RFC 4954, 4
            line = b"AUTH PLAIN"
        if line.startswith(b"RCPT ") and not self._transaction.sender and "DSN" in self._extensions:
            line += b" NOTIFY=NEVER"  # RFC 3834, 3.3
        self.transport.write(line + b"\r\n")

    def resetTimeout(self) -> None:
        """Do nothing: a timeout is for the whole reply, not for each of its lines."""

    def lineReceived(self, line: bytes) -> None:
        line = line.rstrip()
        if line and self.is_reusable:
            self.close()  # The server is ending the idle session.
        if not line or self._outcome.called:
            return
        has_code = _REPLY_LINE.match(line)
        if not (has_code or self.resp) or len(self.resp) == MAX_REPLY_LINES:
            self._fail("4.5.0", "Invalid reply")
        elif has_code:
            if line.startswith(b"421"):  # ends the session in every step (RFC 5321, 3.8)
                self.expected_codes, self.on_unexpected = (), self._refused
            super().lineReceived(line)
        else:
            self.resp.append(line)  # of a text with line breaks

    def lineLengthExceeded(self, line: bytes) -> None:
        self._fail("4.5.0", "Reply too long")

    def timeoutConnection(self) -> None:
        if self.is_reusable:
            self.setTimeout(self._timeouts.connect)
            self.close()
        else:
            self._fail("4.4.2", "Timeout")

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        super().connectionLost(reason)
        self.connected = self.is_reusable = False
        self._is_closed = True
        if reason.check(VerificationError):
            self._fail("4.7.5", "The certificate is not valid: it is for another name")
        elif isinstance(reason.value, SSL.Error):
            cause = ssl_reason(reason.value, "no reason is known")
            self._fail("4.7.5", f"TLS failed, or the certificate is not valid: {cause}")
        else:
            self._fail("4.4.2", "Connection lost")

    def _parse_reply(self, code: int, resp: bytes) -> Reply:
        reply = parse_reply(code, resp)
        return evolve(reply, text=without_secrets(reply.text, self._secrets)[:_MAX_REPLY_CHARS])

    def _fail(self, status: str, text: str) -> None:
        self.transport.abortConnection()
        self._end(Reply(0, status, f"{text} ({self._step})"))

    def _refused(self, code: int = -1, resp: Any = b"") -> None:
        reply = self._parse_reply(code, resp)
        if self._step in _DELAYS:
            reply = evolve(reply, code=0, status=_DELAYS[self._step])
        elif reply.is_success:
            reply = Reply(0, "4.5.0", f"Unexpected reply ({self._step}): {reply.text}")
        self._end(self._unless_login_is_missing(reply) if self._step == "MAIL" else reply)

    smtpConnectionFailed = esmtpTLSFailed = _refused
    esmtpEHLORequired = esmtpTLSRequired

    def _end(self, reply: Reply) -> None:
        """End the session. The reply applies to all recipients that have none."""
        if self._outcome.called:
            return
        if self._transaction.is_probe:
            reply = evolve(reply, code=0)
        step = self._step
        reply = evolve(reply, step=step)
        if step == "message":
            self.transport.abortConnection()  # no other way to end incomplete data
        # Another address of the host must not get the recipients that have the message.
        is_unused = not any(each.is_success for each in self._replies.values())
        host_failed = step in OPENING_STEPS or (step == "MAIL" and not reply.is_permanent)
        has_no_hello = step in ("EHLO", "HELO") and reply.code == 0
        outcome = Outcome(
            {each: self._replies.get(each, reply) for each in self._transaction.recipients},
            host_failed=host_failed and is_unused,
            tls_failed=step == "STARTTLS" or (has_no_hello and self.is_encrypted),
            ehlo_failed=has_no_hello and not self.connected and not self._announces_esmtp,
        )
        self._outcome.callback(outcome)
        self._flow.resumeProducing()


def parse_reply(code: int, resp: bytes) -> Reply:
    lines = [line.strip() for line in resp.decode("utf-8", "replace").split("\n")]
    match = _STATUS.match(lines[0])
    # Each line repeats the status (RFC 2034, 4).
    texts = (line.removeprefix(match[1]) for line in lines) if match else lines
    text = " ".join(" ".join(texts).split())
    if match:
        return Reply(code, match[1], text)
    return Reply(code, "4.0.0" if 300 <= code < 400 else f"{code // 100}.0.0", text)


def parse_extensions(lines: Sequence[str]) -> Extensions:
    """Parse the lines of a reply to EHLO. Old servers write `AUTH=LOGIN`, also beside `AUTH PLAIN`."""
    extensions: dict[str, list[str]] = {}
    for line in lines[1:]:
        if words := re.findall(r"[^\s=,]+", line.upper()):
            extensions.setdefault(words[0], []).extend(words[1:])
    return extensions


def size_limit(extensions: Extensions) -> int | None:
    """Return the size of the largest message. `SIZE` and `SIZE 0` name no limit (RFC 1870, 4)."""
    return _limit(extensions.get("SIZE", ()))


def recipient_limit(extensions: Extensions) -> int | None:
    """Return the number of recipients in one transaction (RFC 9422, 4.2)."""
    return _named_limit(extensions, "RCPTMAX")


def _message_limit(extensions: Extensions) -> int:
    """Return the number of messages in one session (RFC 9422, 4.1)."""
    limit = _named_limit(extensions, "MAILMAX") or MAX_MESSAGES_PER_SESSION
    return min(limit, MAX_MESSAGES_PER_SESSION)


def _named_limit(extensions: Extensions, name: str) -> int | None:
    words = extensions.get("LIMITS", ())
    return _limit(words[words.index(name) + 1 :]) if name in words else None


def _limit(words: Sequence[str]) -> int | None:
    return int(words[0]) or None if words and _NUMBER.fullmatch(words[0]) else None


def envelope_address(address: str, extensions: Extensions) -> str:
    """Return an address for MAIL or RCPT. Its domain is ASCII, which every server takes. Raises Refusal."""
    local, at, domain = address.rpartition("@")
    try:
        written = f"{local}{at}{ascii_domain(domain)}" if at else address
    except BadAddress as error:
        raise Refusal(553, "5.1.2", f"{domain} is not a valid international domain") from error
    if not written.isascii() and "SMTPUTF8" not in extensions:  # RFC 6531, 3.2
        text = f"The server does not support non-ASCII addresses (SMTPUTF8) such as {address}"
        raise Refusal(550, "5.6.7", text)
    return written
