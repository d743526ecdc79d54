"""The automatic reply of a user who is away. `sending_limits` tells how often an address gets it."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping

from attrs import frozen
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import speaking, tr, translate
from penncloud.services.formats.addresses import Address, NamedAddress, parse_address
from penncloud.services.mail.delivery.local_delivery import LocalDelivery
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.message.compose import OutgoingMessage, compose
from penncloud.services.mail.sending_limits import SendingLimits
from penncloud.services.mail.settings.mail_settings import Vacation
from penncloud.services.mail.settings.sender_names import SenderNames


@frozen
class VacationReplies:
    """`_send_notice` is that of the `Outbox`."""

    _environment: Environment
    _local_delivery: LocalDelivery
    _names: SenderNames
    _send_notice: Callable[[Address, AsyncIterator[bytes]], Awaitable[None]]
    _log = Logger()

    async def send(self, vacations: Mapping[str, Vacation], received: NewEntry) -> None:
        """Answer a message for users who are away (RFC 3834). Never fails: the message was delivered."""
        summary = received.summary
        if not received.return_path or summary.is_automatic:
            return
        domain = self._local_delivery.domain
        for user, vacation in vacations.items():
            try:
                recipient = parse_address(received.return_path)
                if not await SendingLimits(self._local_delivery.mailbox(user)).may_answer(
                    str(recipient)
                ):
                    continue
                name = await self._names.get(user)
                with speaking(await self._local_delivery.addresses.locale_of(recipient)):
                    subject = translate(tr("Automatic reply: {subject}", subject=summary.subject))
                reply = OutgoingMessage(
                    sender=NamedAddress(name, f"{user}@{domain}"),
                    to=(NamedAddress("", str(recipient)),),
                    subject=subject,
                    text=vacation.text,
                    date=self._environment.now(),
                    message_id=f"<{self._environment.entropy(16).hex()}@{domain}>",
                    in_reply_to=summary.message_id,
                    references=(summary.message_id,) if summary.message_id else (),
                    extra=(("Auto-Submitted", "auto-replied"),),
                )
                await self._send_notice(recipient, compose(reply, "reply"))
            except PennCloudError as error:
                self._log.warn("no vacation reply of {user}: {error}", user=user, error=str(error))
