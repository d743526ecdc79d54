"""Endpoint of the JSON API for sending mail."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from datetime import datetime
from typing import Annotated

import msgspec
from attrs import evolve, frozen
from msgspec import Meta

from penncloud.platform.scheduling.long_bytes import stream_of
from penncloud.services.base.idempotency import KEPT_DAYS
from penncloud.services.formats.media_types import media_type
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.mail.addresses.destinations import ListsAreOff, MembersOnly
from penncloud.services.mail.mailbox.folders import BadFolder
from penncloud.services.mail.mailbox.withheld import PrivateLink
from penncloud.services.mail.message.compose import MAX_SUBJECT_CHARS, BadHeader
from penncloud.services.mail.sending import outbox
from penncloud.services.mail.sending.sending import ForeignSender, InvalidMessage
from penncloud.services.mail.sending_limits import TooManyRecipients, TooManyToday
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Base64, Body, IdempotencyKey, Refusal
from penncloud.web.mail._draft import MAX_FIELDS_BYTES, MAX_FILES, Draft, Upload
from penncloud.web.mail._messages import Messages
from penncloud.web.mail._outgoing import Composer
from penncloud.web.mail._recipients import read_recipients

api = Endpoints("mail")

_Address = Annotated[str, Meta(max_length=1000, examples=["Ada Lovelace <ada@example.org>"])]
_Addresses = Annotated[list[_Address], Meta(max_length=outbox.MAX_RECIPIENTS)]
_Text = Annotated[str, Meta(max_length=MAX_FIELDS_BYTES)]


class Attachment(Body, frozen=True):
    """A file to attach, with its `content` in base64.

    Without `content_type`, the type is derived from the name.
    """

    name: Annotated[str, Meta(max_length=1000)]
    content: Base64
    content_type: Annotated[str, Meta(max_length=255)] = ""


class NewMessage(Body, frozen=True):
    """A mail to send.

    A recipient without @ is a local user. `from` can be an address of your groups or aliases.

    `html` is cleaned like that of the editor, and gives the plain text if `text` is empty. `in_reply_to` is
    a Message-ID in angle brackets. With `send_at` (RFC 3339, within a year), the message waits in your folder
    Scheduled, and moving it out cancels it. If that time has passed, it is sent at once.
    """

    to: _Addresses = []
    cc: _Addresses = []
    bcc: _Addresses = []
    sender: Annotated[str, Meta(max_length=254)] = msgspec.field(name="from", default="")
    subject: Annotated[str, Meta(max_length=MAX_SUBJECT_CHARS)] = ""
    text: _Text = ""
    html: _Text = ""
    in_reply_to: Annotated[str, Meta(max_length=1000)] = ""
    attachments: Annotated[list[Attachment], Meta(max_length=MAX_FILES)] = []
    send_at: Annotated[datetime, Meta(tz=True)] | None = None


class Sent(msgspec.Struct):
    """The result of sending.

    `repeated` is true if nothing was done, because a message with this Idempotency-Key was already accepted.
    """

    repeated: bool


@frozen
class _Attachments:
    """Adapts the attachments of a JSON API request to the `Uploads` interface of the compose form."""

    _attachments: Sequence[Attachment]

    async def has_images(self) -> bool:
        return False

    async def has_uploads(self) -> bool:
        return bool(self._attachments)

    def images(self) -> AsyncIterator[Upload]:
        return _Attachments(()).uploads()

    async def uploads(self) -> AsyncIterator[Upload]:
        for each in self._attachments:
            kind = each.content_type or media_type(each.name)
            yield Upload(each.name, kind, stream_of(each.content), "")


@api.route(
    "POST",
    "/mail/send",
    Refusal(403, "foreign_sender", ForeignSender),
    Refusal(409, "list_is_off", ListsAreOff),
    Refusal(403, "members_only", MembersOnly),
    Refusal(409, "invalid_message", (InvalidMessage, BadHeader, BadFolder, PrivateLink)),
    Refusal(409, "unknown_recipients", outbox.UnknownRecipients),
    Refusal(409, "mailbox_full", outbox.MailboxesFull),
    Refusal(409, "quota_exceeded", QuotaExceeded),
    Refusal(429, "daily_limit", TooManyToday),
    Refusal(409, "too_many_recipients", TooManyRecipients),
    Refusal(413, "too_large", outbox.TooLarge),
    max_body_bytes=lambda cluster: cluster.max_message_bytes,
    key_days=KEPT_DAYS,
)
async def send_mail(call: Call, body: NewMessage, idempotency_key: IdempotencyKey = "") -> Sent:
    """Send a message, and keep a copy in your Sent folder, or in the group's if it is from a group mailbox.

    With the `Idempotency-Key` header, you can repeat the request for two days, and it is sent only once.
    """
    context, mail = call.context, call.cloud.mail
    token = f"api {idempotency_key or context.environment.entropy(16).hex()}"
    is_repeated = mail.scheduling.complete_earlier if body.send_at else mail.outbox.was_sent
    if await is_repeated(call.user, token):
        return Sent(repeated=True)
    recipients = await read_recipients(context, body.to, body.cc, body.bcc)
    draft = Draft(
        subject=" ".join(body.subject.split()),
        text=body.text,
        html=body.html,
        in_reply_to=body.in_reply_to,
        references=body.in_reply_to,
    )
    composer = Composer(context, Messages(call.cloud))
    message = await composer.message(call.user, draft, _Attachments(body.attachments), ())
    message = evolve(message, text=body.text or message.text)
    sent = call.user, token, body.sender, recipients, message
    if body.send_at and (send_at := body.send_at.timestamp()) > context.environment.now():
        requester = call.rights.account
        is_new = await mail.scheduling.schedule(*sent, send_at=send_at, requester=requester)
    else:
        is_new = await mail.sending.send(*sent)
    return Sent(repeated=not is_new)
