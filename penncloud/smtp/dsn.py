"""Delivery status notifications (RFC 3464): tells senders that a message failed or is delayed."""

from __future__ import annotations

import hashlib
from collections.abc import AsyncIterator, Mapping, Sequence
from email.utils import formatdate
from typing import Literal

from attrs import define
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.services.base.addresses import Address, BadAddress, NamedAddress, parse_address
from penncloud.services.mail.additions import NewEntry
from penncloud.services.mail.bodies import NoSuchMessage
from penncloud.services.mail.compose import OutgoingMessage
from penncloud.services.mail.compose import headers as compose_headers
from penncloud.services.mail.destinations import Author
from penncloud.services.mail.forwarding import Origin
from penncloud.services.mail.headers import parse_headers
from penncloud.services.mail.local_delivery import LocalDelivery, RecipientsLeft
from penncloud.services.mail.mailbox_references import mailbox_reference
from penncloud.services.mail.outbox import Outbox
from penncloud.services.mail.queue import Item, Recipient
from penncloud.services.mail.summary import HEAD_BYTES, summarize
from penncloud.smtp.commands import Refusal

# A notification contains at most this much of the original's header section.
_ORIGINAL_BYTES = 32 * 1024

Action = Literal["failed", "delayed"]

_SUBJECTS: dict[Action, str] = {
    "failed": "Undelivered mail returned to sender",
    "delayed": "Delivery of your mail is delayed",
}
_TEXTS: dict[Action, tuple[str, str]] = {
    "failed": (
        "Your message could not be delivered to:",
        "No further delivery attempts will be made.",
    ),
    "delayed": (
        "Your message has not been delivered yet to:",
        "You do not need to do anything. Delivery will be retried for several days, and you will be"
        " notified if it fails.",
    ),
}


@define
class StatusNotifier:
    """Sends notifications to authors, here or elsewhere, with the null sender (RFC 5321, 6.1)."""

    _environment: Environment
    _local_delivery: LocalDelivery
    _outbox: Outbox
    _hostname: str

    log = Logger()

    async def notify(self, item: Item, recipients: Sequence[Recipient], action: Action) -> None:
        """Notify the author about these recipients. A repeated call has no effect."""
        if not item.sender or not item.user:
            self.log.info("{id} {action}: no sender to notify", id=item.id, action=action)
            return
        if item.forward is None:
            await self._notify_user(item, recipients, action)
        else:
            await self._notify_sender(item, recipients, action)

    async def refuse(self, received: NewEntry, refusals: Mapping[Address, Refusal]) -> None:
        """Tell the sender of a received message that some recipients do not take it, like `notify`."""
        now, sender = self._environment.now(), received.return_path or ""
        recipients = [
            Recipient(str(address), each.status, f"{each.code} {each.text}")
            for address, each in refusals.items()
        ]
        item = Item(received.token, received.id, "", sender, recipients, created=now, due=now)
        await self._notify_sender(item, recipients, "failed")

    async def _notify_sender(
        self, item: Item, recipients: Sequence[Recipient], action: Action
    ) -> None:
        try:
            sender = parse_address(item.sender)
        except BadAddress:
            return

        async def content() -> AsyncIterator[bytes]:
            yield await self._report(item, recipients, action, self._environment.entropy(16).hex())

        await self._outbox.send_notice(sender, content(), _token(item, recipients, action))

    async def _notify_user(
        self, item: Item, recipients: Sequence[Recipient], action: Action
    ) -> None:
        writer = await self._local_delivery.bodies.open()
        message_id = writer.message_id
        raw = await self._report(item, recipients, action, message_id)
        author = item.group or item.user
        references = [mailbox_reference("inbox", author)]
        await writer.write(raw)
        await writer.finish(references)
        summary = await self._environment.run_in_thread(summarize, raw, len(raw))
        entry = NewEntry(_token(item, recipients, action), message_id, summary, return_path="")
        try:
            await self._outbox.forwarding.deliver([author], entry, Origin(Author(), is_own=True))
        except RecipientsLeft:
            self.log.info("{id} {action}: the sender has left", id=item.id, action=action)
            await self._local_delivery.bodies.release(message_id, references[0])
        await writer.settle()

    async def _report(
        self, item: Item, recipients: Sequence[Recipient], action: Action, message_id: str
    ) -> bytes:
        original = await self._original_headers(item)
        message = self._outgoing_message(item, action, original, message_id)
        return _compose(
            message, item, recipients, action, original=original, hostname=self._hostname
        )

    async def _original_headers(self, item: Item) -> bytes:
        try:
            head = await self._local_delivery.bodies.read_all(item.message_id, HEAD_BYTES)
        except NoSuchMessage:
            return b""
        _, body_start = parse_headers(head)
        return head[: min(body_start, _ORIGINAL_BYTES)].rstrip(b"\r\n") + b"\r\n"

    def _outgoing_message(
        self, item: Item, action: Action, original: bytes, message_id: str
    ) -> OutgoingMessage:
        references = parse_headers(original)[0].message_ids("message-id", 1)
        return OutgoingMessage(
            sender=NamedAddress(
                "Mail Delivery System", f"mailer-daemon@{self._local_delivery.domain}"
            ),
            to=(NamedAddress("", item.sender),),
            subject=_SUBJECTS[action],
            text="",
            date=self._environment.now(),
            message_id=f"<{message_id}@{self._local_delivery.domain}>",
            in_reply_to=references[0] if references else "",
            references=tuple(references),
            extra=(("Auto-Submitted", "auto-replied"),),
        )


def _token(item: Item, recipients: Sequence[Recipient], action: Action) -> str:
    token = f"{action}-{item.id}"
    if action == "failed":
        # A repeated attempt may fail for other recipients, which need a notification of their own.
        addresses = "\n".join(sorted(recipient.address for recipient in recipients))
        token += f"-{hashlib.sha256(addresses.encode()).hexdigest()[:16]}"
    return token


def _compose(
    message: OutgoingMessage,
    item: Item,
    recipients: Sequence[Recipient],
    action: Action,
    *,
    original: bytes,
    hostname: str,
) -> bytes:
    """Return a multipart/report of a text, a machine-readable status and the original's header section."""
    boundary = f"=_report_{message.message_id.strip('<>').partition('@')[0]}"
    before, after = _TEXTS[action]
    text = [before, ""]
    status = [f"Reporting-MTA: dns; {hostname}", f"Arrival-Date: {formatdate(item.created)}"]
    for recipient in recipients:
        host, reply = _one_line(recipient.remote), _one_line(recipient.reply)
        text += [
            f"  <{recipient.address}>",
            f"    {recipient.status} {host + ' said: ' if host else ''}{reply}",
            "",
        ]
        address_type = "rfc822" if recipient.address.isascii() else "utf-8"
        status += [
            "",
            f"Final-Recipient: {address_type}; {recipient.address}",
            f"Action: {action}",
            f"Status: {recipient.status or '5.0.0'}",
        ]
        if host:
            status.append(f"Remote-MTA: dns; {host}")
        if reply:
            status.append(f"Diagnostic-Code: smtp; {reply}")
    parts = [
        f'Content-Type: multipart/report; report-type=delivery-status; boundary="{boundary}"',
        "",
        f"--{boundary}",
        "Content-Type: text/plain; charset=utf-8",
        "Content-Transfer-Encoding: 8bit",
        "",
        *text,
        after,
        "",
        f"--{boundary}",
        "Content-Type: message/delivery-status",
        "",
        *status,
        "",
        f"--{boundary}",
        "Content-Type: text/rfc822-headers",
        "",
    ]
    lines = [line.encode("utf-8", "replace") for line in parts]
    end = f"--{boundary}--".encode()
    return b"\r\n".join([*compose_headers(message), *lines, original.rstrip(b"\r\n"), end, b""])


def _one_line(text: str) -> str:
    return "".join(char if char.isprintable() else " " for char in text)[:600]
