"""Delivery status notifications (RFC 3464): tells senders that a message failed or is delayed."""

from __future__ import annotations

import hashlib
import re
from collections.abc import AsyncIterator, Mapping, Sequence
from email.utils import formatdate

from attrs import define
from msgspec.structs import replace
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import speaking, tr, translate
from penncloud.services.formats.addresses import Address, BadAddress, NamedAddress, parse_address
from penncloud.services.mail.addresses.destinations import Author
from penncloud.services.mail.authentication.srs import VALID_DAYS
from penncloud.services.mail.delivery.forwarding import Origin
from penncloud.services.mail.delivery.local_delivery import LocalDelivery, RecipientsLeft
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.references import mailbox_reference
from penncloud.services.mail.message.automatic import REPLIED_FIELDS
from penncloud.services.mail.message.compose import OutgoingMessage
from penncloud.services.mail.message.compose import headers as compose_headers
from penncloud.services.mail.message.headers import parse_headers, select_fields
from penncloud.services.mail.message.summary import HEAD_BYTES, summarize
from penncloud.services.mail.queue.items import Forward, Item, Recipient
from penncloud.services.mail.sending.outbox import Outbox
from penncloud.services.mail.storage.bodies import NoSuchMessage
from penncloud.services.mail.trace.recorder import Traced
from penncloud.smtp.commands import Refusal
from penncloud.smtp.explanations import FORWARD_INCOMPLETE, explanation, meaning, plain_reason
from penncloud.smtp.forward_failures import MAIL_SYSTEM, Action, ForwardFailures, reports_failure

# A notification contains at most this much of the original's header section.
_ORIGINAL_BYTES = 32 * 1024

# What senders elsewhere get back of it. Other fields can name the addresses that a message has passed.
_AUTHOR_FIELDS = frozenset({"from", "to", "cc", "subject", "date", "message-id"})
# Stands for the forwarder if a return address does not name it.
_UNKNOWN_FORWARDER = "undisclosed-recipient"
_DAY_S = 86_400
_STATUS = re.compile(rb"(?im)^status:[ \t]*+([45]\.\d{1,3}\.\d{1,3})")

_SUBJECTS: dict[Action, str] = {
    "failed": tr("Undelivered mail returned to sender"),
    "delayed": tr("Delivery of your mail is delayed"),
}
_TEXTS: dict[Action, tuple[str, str]] = {
    "failed": (
        tr("Your message could not be delivered to:"),
        tr("No further delivery attempts will be made."),
    ),
    "delayed": (
        tr("Your message has not been delivered yet to:"),
        tr(
            "You do not need to do anything. Delivery will be retried for several days, and you "
            "will be notified if it fails."
        ),
    ),
}


@define
class StatusNotifier:
    """Sends bounces and delay warnings to local or remote authors, with the null sender (RFC 5321, 6.1)."""

    _environment: Environment
    _local_delivery: LocalDelivery
    _outbox: Outbox
    _hostname: str

    log = Logger()

    @property
    def _forward_failures(self) -> ForwardFailures:
        return ForwardFailures(self._environment, self._local_delivery, self._outbox)

    async def notify(self, item: Item, recipients: Sequence[Recipient], action: Action) -> None:
        """Send the author or forwarder a failure or delay notice for these recipients. Idempotent."""
        if item.list_fields:
            if action == "failed":
                await self._local_delivery.lists.take_failure(item, recipients)
            return
        if item.ticket:
            causes = self._local_delivery.addresses.notice_causes
            reason = plain_reason(recipients[0].status, recipients[0].reply)
            await causes.tell(item.ticket, reason, is_delay=action == "delayed")
            return
        if item.forward and item.old_address and item.user:
            await self._report_old_server(item, item.forward, recipients[0], action)
            return
        references = self._local_delivery.addresses.references
        has_left = await references.ended([item.group or item.user], item.bindings, item.created)
        if not item.sender or not item.user or (has_left and item.forward is None):
            self.log.info("{id} {action}: no sender to notify", id=item.id, action=action)
            return
        if item.forward is None:
            await self._notify_user(item, recipients, action)
            return
        via = item.forward.via
        if not has_left:
            await self._forward_failures.report(item, item.forward, recipients, action)
        # A user who keeps no copy may never look into the mailbox.
        if not item.forward.has_copy and item.sender != via[-1]:
            # With this id, the sender gets one notification for all domains.
            whole = replace(item, id=item.message_id)
            await self._notify_sender(whole, [_forwarder(via[0], action)], action)

    async def _report_old_server(
        self, item: Item, forward: Forward, result: Recipient, action: Action
    ) -> None:
        tells_sender = forward.is_sender_proven and bool(item.sender)
        if action == "failed" and not item.is_deleted:
            has_arrived = await self._forward_failures.take_back(
                item, forward, result, tells_sender=tells_sender
            )
            tells_sender &= not has_arrived
        if tells_sender:
            # Only our users learn the name of the old server, and nobody the members of a group.
            is_direct = forward.is_own and forward.via == (result.address,)
            shown = result if is_direct else _forwarder(forward.via[0], action)
            await self._notify_sender(replace(item, id=item.message_id), [shown], action)

    async def take_bounce(self, bounce: NewEntry, return_address: Address, sender: str) -> None:
        """Handle mail to the return address of a message of `sender` that we have forwarded.

        The sender gets nothing of it: even the fields that it quotes can be those of the next server.
        """
        addresses = self._local_delivery.addresses
        names = await addresses.return_addresses.forwarders(return_address.local)
        # The address has no room for bindings, so it counts only for those who can have issued it.
        earliest_s = self._environment.now() - (VALID_DAYS + 1) * _DAY_S
        if await addresses.references.ended(names, made_s=earliest_s):
            names = []
        via = [f"{each}@{self._local_delivery.domain}" for each in names or [_UNKNOWN_FORWARDER]]
        if await self._forward_failures.take_bounce(via[-1], bounce) and sender != via[-1]:
            now, recipients = self._environment.now(), [_forwarder(via[0], "failed")]
            item = Item(
                id=f"{bounce.token} {sender}",
                message_id="",
                user="",
                sender=sender,
                recipients=recipients,
                created=now,
                due=now,
            )
            await self._notify_sender(item, recipients, "failed")

    async def take_notice_bounce(self, ticket: str, head: bytes) -> None:
        """Handle a bounce of a system mail: tell the users who triggered that mail why it failed.

        Nobody gets any of its text, because it quotes a login link, and may be forged.
        """
        summary = await self._environment.run_in_thread(summarize, head, len(head))
        if reports_failure(head, summary):
            status = _STATUS.search(head)
            reason = plain_reason(status[1].decode() if status else "")
            await self._local_delivery.addresses.notice_causes.tell(ticket, reason)

    async def refuse(self, received: NewEntry, refusals: Mapping[Address, Refusal]) -> None:
        """Notify the sender of a received message that some recipients have refused it, like `notify`."""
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
            original = select_fields(
                await self._original_headers(item), _AUTHOR_FIELDS, excluded=False
            )
            message_id = self._environment.entropy(16).hex()
            self._record_report(item, original, action)
            with speaking(await self._local_delivery.addresses.locale_of(sender)):
                report = self._report(item, recipients, action, original, message_id)
            yield report

        await self._outbox.send_notice(sender, content(), _token(item, recipients, action))

    async def _notify_user(
        self, item: Item, recipients: Sequence[Recipient], action: Action
    ) -> None:
        author, addresses = item.group or item.user, self._local_delivery.addresses
        locale = await addresses.locale_of(Address(author, addresses.domain))
        writer = await self._local_delivery.bodies.open()
        message_id = writer.message_id
        original = await self._original_headers(item)
        with speaking(locale):
            raw = self._report(item, recipients, action, original, message_id)
        references = [mailbox_reference("inbox", author)]
        await writer.write(raw)
        await writer.finish(references)
        summary = await self._environment.run_in_thread(summarize, raw, len(raw))
        entry = NewEntry(_token(item, recipients, action), message_id, summary, return_path="")
        origin = Origin(Author(), is_own=True, daily_limit=self._outbox.max_recipients_per_day)
        try:
            await self._local_delivery.receive([author], entry, origin)
        except RecipientsLeft:
            self.log.info("{id} {action}: the sender has left", id=item.id, action=action)
            await self._local_delivery.bodies.release(message_id, references[0])
        else:
            self._record_report(item, original, action)
        await writer.settle()

    def _record_report(self, item: Item, original: bytes, action: Action) -> None:
        traced = Traced.from_head(item.message_id, original, item.sender)
        detail = "Bounce" if action == "failed" else "Delay warning"
        self._local_delivery.trace.record("reported", traced, item.sender, detail)

    def _report(
        self,
        item: Item,
        recipients: Sequence[Recipient],
        action: Action,
        original: bytes,
        message_id: str,
    ) -> bytes:
        references = parse_headers(original)[0].message_ids("message-id", 1)
        domain = self._local_delivery.domain
        message = OutgoingMessage(
            sender=NamedAddress(translate(MAIL_SYSTEM), f"mailer-daemon@{domain}"),
            to=(NamedAddress("", item.sender),),
            subject=translate(_SUBJECTS[action]),
            text="",
            date=self._environment.now(),
            message_id=f"<{message_id}@{domain}>",
            in_reply_to=references[0] if references else "",
            references=tuple(references),
            extra=REPLIED_FIELDS,
        )
        return _compose(
            message, item, recipients, action, original=original, hostname=self._hostname
        )

    async def _original_headers(self, item: Item) -> bytes:
        if not item.message_id:
            return b""
        try:
            head = await self._local_delivery.bodies.read_all(item.message_id, HEAD_BYTES)
        except NoSuchMessage:
            return b""
        _, body_start = parse_headers(head)
        return head[: min(body_start, _ORIGINAL_BYTES)].rstrip(b"\r\n") + b"\r\n"


def _forwarder(address: str, action: Action) -> Recipient:
    """Return a generic result for a failed forward, which hides its target, the next server and its reply."""
    code, status = (550, "5.4.0") if action == "failed" else (451, "4.4.0")
    return Recipient(address, status, f"{code} {FORWARD_INCOMPLETE}")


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
    before, after = map(translate, _TEXTS[action])
    text = [before, ""]
    status = [f"Reporting-MTA: dns; {hostname}", f"Arrival-Date: {formatdate(item.created)}"]
    for recipient in recipients:
        host, reply = _one_line(recipient.remote), _one_line(recipient.reply)
        text += [
            f"  <{recipient.address}> {meaning(recipient.status)}".rstrip(),
            f"    {recipient.status} {translate(explanation(host, reply))}",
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
