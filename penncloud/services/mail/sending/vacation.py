"""Sends vacation (out-of-office) replies. `sending_limits` decides how often an address gets one."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence, Set
from contextlib import suppress
from itertools import islice
from typing import Final

from attrs import frozen
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import speaking, tr, translate
from penncloud.services.base.mail_causes import MailCause
from penncloud.services.formats.addresses import (
    Address,
    BadAddress,
    NamedAddress,
    ascii_domain,
    comparable,
    parse_address,
    without_tag,
)
from penncloud.services.mail.delivery.local_delivery import LocalDelivery
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.message.automatic import REPLIED_FIELDS, allows_reply
from penncloud.services.mail.message.compose import OutgoingMessage, compose
from penncloud.services.mail.message.summary import Summary
from penncloud.services.mail.sending_limits import SendingLimits
from penncloud.services.mail.settings.mail_settings import SenderNames, Vacation
from penncloud.services.mail.trace.recorder import Traced

_RECIPIENT_FIELDS: Final = ("to", "cc", "bcc", "resent-to", "resent-cc", "resent-bcc")
# Addresses of one owner that are looked up for a message.
_MAX_RESOLVED: Final = 10


@frozen
class VacationReplies:
    """Sends vacation replies through `_send_notice`, which is `Outbox.send_notice`."""

    _environment: Environment
    _local_delivery: LocalDelivery
    _names: SenderNames
    _send_notice: Callable[..., Awaitable[None]]
    _log = Logger()

    async def send(self, vacations: Mapping[str, Vacation], received: NewEntry) -> None:
        """Send the vacation replies to a message (RFC 3834). Never raises: the message was delivered."""
        return_path = received.return_path or ""
        if not vacations or not allows_reply(received.summary.headers, return_path):
            return
        if received.evidence and received.evidence.failed_check:
            return  # The reply would go to somebody whose address was forged.
        named = self._named(received.summary)
        for owner, vacation in vacations.items():
            try:
                await self._answer(owner, vacation, received, parse_address(return_path), named)
            except PennCloudError as error:
                self._log.warn("no vacation reply of {user}: {error}", user=owner, error=str(error))

    async def _answer(
        self,
        owner: str,
        vacation: Vacation,
        received: NewEntry,
        recipient: Address,
        named: Sequence[Address],
    ) -> None:
        addresses, summary = self._local_delivery.addresses, received.summary
        if await addresses.is_suspended(owner):
            return
        reached = comparable(received.recipient(owner, addresses.domain))
        preferred = sorted(
            filter(addresses.is_local, named), key=lambda each: comparable(str(each)) != reached
        )
        own = set(map(comparable, await addresses.local_sender_addresses(owner)))
        sender = await self._first_personal(owner, own, preferred)
        further = set(map(comparable, vacation.addresses))
        if sender is None and further and any(_is_among(further, each) for each in named):
            sender = Address(owner, addresses.domain)
        if sender is None or _is_among(further, recipient):
            return
        if await self._first_personal(owner, own, [recipient]):
            return
        if comparable(vacation.sender) in own:
            sender = parse_address(vacation.sender)
        limits = SendingLimits(self._local_delivery.mailbox(owner))
        if not await limits.may_answer(str(recipient), f"{vacation.until} {vacation.text}"):
            return
        with speaking(await addresses.locale_of(recipient, owner)):
            subject = translate(
                tr("Automatic reply: {subject}", subject=summary.subject)
                if summary.subject
                else tr("Automatic reply")
            )
        earlier = summary.references or summary.in_reply_to[:1]  # RFC 5322, 3.6.4
        reply = OutgoingMessage(
            sender=NamedAddress(await self._names.get(owner), str(sender)),
            to=(NamedAddress("", str(recipient)),),
            subject=subject,
            text=vacation.text,
            date=self._environment.now(),
            message_id=f"<{self._environment.entropy(16).hex()}@{ascii_domain(sender.domain)}>",
            in_reply_to=summary.message_id,
            references=(*earlier, summary.message_id) if summary.message_id else earlier,
            extra=(*REPLIED_FIELDS, ("Precedence", "bulk")),  # Old responders know only the last.
        )
        cause = MailCause((owner,), "/mail", is_recurring=True)
        await self._send_notice(
            recipient, compose(reply, "reply"), cause=cause, subject=subject, is_reply=True
        )
        trace, detail = self._local_delivery.trace, f"Vacation reply {reply.message_id}"
        trace.record("auto_replied", Traced.of(received), str(sender), detail, mailbox=owner)

    def _named(self, summary: Summary) -> list[Address]:
        """Return the recipients in the header. Only they may send a vacation reply (RFC 5230, 4.5)."""
        found = []
        for each in (x for name in _RECIPIENT_FIELDS for x in summary.headers.addresses(name)):
            with suppress(BadAddress):
                address = parse_address(each.address)
                found.append(Address(address.local.lower(), address.domain))
        return list(dict.fromkeys(found))

    async def _first_personal(
        self, owner: str, own: Set[str], candidates: Iterable[Address]
    ) -> Address | None:
        """Return the first candidate address that belongs to the owner and delivers to nobody else."""
        for each in islice((x for x in candidates if _is_among(own, x)), _MAX_RESOLVED):
            if (await self._local_delivery.addresses.resolve(each)).is_only_for(owner):
                return each
        return None


def _is_among(known: Set[str], address: Address) -> bool:
    """Return whether an address, with or without its plus tag, is in a set of normalized addresses."""
    untagged = Address(without_tag(address.local), address.domain)
    return any(comparable(str(each)) in known for each in (address, untagged))
