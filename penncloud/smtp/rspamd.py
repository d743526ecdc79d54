"""Client of the spam filter rspamd, and the job that trains it together with our own filter.

Its protocol is described at https://rspamd.com/doc/developers/protocol.html.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec
import treq
from attrs import frozen
from treq.client import HTTPClient
from twisted.internet.defer import Deferred
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.error import ConnectError, ConnectionClosed, DNSLookupError
from twisted.internet.error import TimeoutError as ConnectTimeout
from twisted.logger import Logger
from twisted.web.client import (
    Agent,
    RequestGenerationFailed,
    RequestTransmissionFailed,
    ResponseFailed,
)
from twisted.web.http_headers import Headers

from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.http.request_url import request_url
from penncloud.platform.scheduling.awaiting import cancellable
from penncloud.services.mail.feature import MailFeature
from penncloud.services.mail.junk.learning import TrainingRun
from penncloud.services.mail.junk.training import TrainingRequest, TrainingRequests
from penncloud.services.mail.storage.bodies import NoSuchMessage
from penncloud.smtp.commands import Refusal

# The beginning of a message is scanned and learned. It usually contains the text. The mail server holds it in
# memory while it receives the message.
MAX_SCANNED_BYTES: Final = 1024 * 1024

# rspamd itself stops after 8 s by default.
_TIMEOUT_S: Final = 12.0
_CONNECT_TIMEOUT_S: Final = 3.0
_MAX_RECIPIENTS: Final = 100
_MAX_SYMBOLS: Final = 20
# Signatures of a message that is not complete cannot be verified.
_INCOMPLETE: Final = '{"symbols_disabled": ["DKIM_CHECK", "DMARC_CHECK", "ARC_CHECK"]}'
_CONNECTION_ERRORS: Final = (
    ConnectError,
    ConnectTimeout,
    ConnectionClosed,
    DNSLookupError,
    RequestGenerationFailed,
    RequestTransmissionFailed,
    ResponseFailed,
)

# Actions of rspamd for junk. "greylist" only means that the score suggests it: if rspamd has a database and
# greylists the message, the action is "soft reject".
_JUNK_ACTIONS: Final = frozenset({"add header", "rewrite subject", "quarantine", "discard"})

_REQUESTS_PER_READ: Final = 100


class SpamFilterFailed(PennCloudError):
    """rspamd cannot be reached or has reported an error."""


class _Symbol(msgspec.Struct, frozen=True):
    score: float = 0.0


class _Reply(msgspec.Struct, frozen=True):
    action: str
    score: float = 0.0
    symbols: dict[str, _Symbol] = {}


@frozen
class SpamVerdict:
    """Decision about a message that is accepted. `fields` are header fields with the reasons."""

    is_junk: bool = False
    fields: bytes = b""


class Rspamd:
    """Scans messages at the worker `url` and learns them at the worker `controller_url`."""

    log = Logger()

    def __init__(self, environment: Environment, url: str, controller_url: str) -> None:
        """Create the client. Raises ConfigurationError if a URL is invalid."""
        for key, each in (("rspamd", url), ("rspamd_controller", controller_url)):
            if each and not each.lower().startswith(("http://", "https://")):
                raise ConfigurationError(f"[smtp]: {key}: expected http://HOST:PORT, not {each}")
        self._reactor = environment.reactor
        self._url = url.rstrip("/")
        self._controller_url = controller_url.rstrip("/")
        self.can_learn = bool(controller_url)
        self._client = HTTPClient(Agent(environment.reactor, connectTimeout=_CONNECT_TIMEOUT_S))

    async def scan(
        self,
        message: bytes,
        *,
        is_complete: bool,
        client: str,
        helo: str,
        sender: str,
        recipients: Sequence[str],
        user: str = "",
        client_name: str = "",
        server_name: str = "",
        message_id: str = "",
        mailbox: str = "",
    ) -> SpamVerdict:
        """Return the verdict on the beginning of a message with this envelope.

        `user` is the account that sends the message, if it has logged in; rspamd then omits the checks of
        other servers. `client_name` is the client's confirmed name in DNS; rspamd adds points without it.
        `mailbox` is the address of the only account that receives the message, as it is given to `learn`.

        Raises Refusal if rspamd rejects the message, and a temporary one if rspamd fails.
        """
        headers = {
            "IP": [client],
            "Helo": [helo],
            "From": [f"<{sender}>"],
            "Rcpt": [f"<{each}>" for each in recipients[:_MAX_RECIPIENTS]],
        }
        if not is_complete:
            headers["Settings"] = [_INCOMPLETE]
        optional = {
            "User": user,
            "Hostname": client_name,
            "MTA-Name": server_name,
            "Queue-Id": message_id,
            "Deliver-To": mailbox,
        }
        headers |= {name: [value] for name, value in optional.items() if value}
        try:
            reply = await self._check(message, headers)
        except SpamFilterFailed as error:
            self.log.warn(
                "message from <{sender}> deferred, because it was not scanned for spam: {error}",
                sender=sender,
                error=str(error),
            )
            raise Refusal(451, "4.3.0", "Cannot check for spam now, try again later") from error
        if reply.action == "reject":
            raise Refusal(554, "5.7.1", "The message was classified as spam")
        if reply.action == "soft reject":
            raise Refusal(
                451, "4.7.1", "Try again later", cause="rspamd: greylisting or rate limit"
            )
        is_junk = reply.action in _JUNK_ACTIONS
        return SpamVerdict(is_junk, _fields(reply, is_junk=is_junk))

    async def _check(self, message: bytes, headers: Mapping[str, list[str]]) -> _Reply:
        status, body = await self._post(f"{self._url}/checkv2", message, headers)
        try:
            return msgspec.json.decode(body, type=_Reply)
        except msgspec.MsgspecError as error:
            raise SpamFilterFailed(f"rspamd: unexpected reply with status {status}") from error

    async def learn(self, message: bytes, recipient: str, *, is_spam: bool) -> None:
        """Train the filter with the beginning of a message. Raises SpamFilterFailed.

        Messages that rspamd does not want to learn, for example because it has learned them before, are no
        error.
        """
        command = "learnspam" if is_spam else "learnham"
        headers = {"Rcpt": [f"<{recipient}>"]}  # for statistics per user
        status, body = await self._post(f"{self._controller_url}/{command}", message, headers)
        if not (status < 300 or status in (400, 404)):
            text = body[:200].decode("utf-8", "replace")
            raise SpamFilterFailed(f"rspamd does not learn: status {status} {text}")

    async def _post(
        self, url: str, message: bytes, headers: Mapping[str, list[str]]
    ) -> tuple[int, bytes]:
        async def post() -> tuple[int, bytes]:
            response: Any = await self._client.post(
                request_url(url), headers=Headers(headers), data=message
            )
            return response.code, await treq.content(response)

        posting = cancellable(Deferred.fromCoroutine(post()))
        try:
            return await posting.addTimeout(_TIMEOUT_S, self._reactor)
        except DeferredTimeout as error:
            raise SpamFilterFailed(f"no reply from rspamd at {url}") from error
        except _CONNECTION_ERRORS as error:
            raise SpamFilterFailed(f"no connection to rspamd at {url}: {error}") from error


def _fields(reply: _Reply, *, is_junk: bool) -> bytes:
    """Return the fields X-Spam-Flag and X-Spam-Status, which mail clients know from SpamAssassin."""
    symbols = {name: each.score for name, each in reply.symbols.items() if each.score}
    names = sorted(symbols, key=lambda name: -abs(symbols[name]))[:_MAX_SYMBOLS]
    status = f"X-Spam-Status: {'Yes' if is_junk else 'No'}, score={reply.score:.2f}"
    if names:
        status += " tests=" + ",\r\n\t".join(f"{name}={symbols[name]:.2f}" for name in names)
    return (("X-Spam-Flag: YES\r\n" if is_junk else "") + status + "\r\n").encode()


@frozen
class SpamTrainer:
    """Trains our own spam filter from a mailbox, and also rspamd if it is configured."""

    _rspamd: Rspamd
    _mail: MailFeature

    async def train(self, owner: str) -> float | None:
        """Run `TRAINING_JOB`, and return the time of its next run. Raises SpamFilterFailed, Unavailable."""
        course = await self._mail.junk_filter(self._mail.mailbox(owner)).begin()
        if course is None:
            if self._rspamd.can_learn:
                await self._execute_requests(owner, None)
            return None
        await course.read_folders()
        try:
            await self._execute_requests(owner, course)
        except SpamFilterFailed:
            await course.finish()
            raise
        return await course.finish()

    async def _execute_requests(self, owner: str, course: TrainingRun | None) -> None:
        requests = TrainingRequests(self._mail.mailbox(owner))
        while oldest := await requests.oldest(_REQUESTS_PER_READ):
            if course is not None:
                for request in oldest:
                    await course.learn(request)
            for request in oldest:
                if self._rspamd.can_learn:
                    await self._teach_rspamd(owner, request)
                await requests.finish(request)

    async def _teach_rspamd(self, owner: str, request: TrainingRequest) -> None:
        recipient = f"{owner}@{self._mail.delivery.domain}"
        with suppress(NoSuchMessage):  # The owner has deleted it.
            message = await self._mail.bodies.read_all(request.message_id, MAX_SCANNED_BYTES)
            await self._rspamd.learn(message, recipient, is_spam=request.is_spam)
