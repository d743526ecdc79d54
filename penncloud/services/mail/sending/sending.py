"""Sends a message that a user has written in webmail or through the API."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Final

from attrs import evolve, frozen

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.formats.addresses import Address, BadAddress, NamedAddress, parse_address
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.mail.addresses.destinations import ListsAreOff, MembersOnly
from penncloud.services.mail.addresses.local_addresses import LocalAddresses
from penncloud.services.mail.mailbox.withheld import PrivateLink
from penncloud.services.mail.message.compose import OutgoingMessage, compose
from penncloud.services.mail.message.directions import with_directions
from penncloud.services.mail.sending.outbox import (
    MailboxesFull,
    Outbox,
    Submission,
    TooLarge,
    UnknownRecipients,
)
from penncloud.services.mail.sending_limits import TooManyRecipients
from penncloud.services.mail.settings.mail_settings import SenderNames


class InvalidMessage(PennCloudError):
    """The user has to correct the message before it can be sent or saved. The message says what is wrong."""


class ForeignSender(InvalidMessage):
    """The user cannot send mail from this address."""


# Reasons why a message is not sent, which are for its author to read.
REFUSALS: Final = (
    InvalidMessage,
    UnknownRecipients,
    ListsAreOff,
    MembersOnly,
    MailboxesFull,
    PrivateLink,
    QuotaExceeded,
    TooManyRecipients,
    TooLarge,
)


@frozen
class Recipients:
    """The To, Cc and Bcc recipients of a message. `addresses` has the addresses of all of them."""

    to: tuple[NamedAddress, ...]
    cc: tuple[NamedAddress, ...]
    bcc: tuple[NamedAddress, ...]
    addresses: tuple[Address, ...]


@frozen
class Sending:
    _environment: Environment
    _addresses: LocalAddresses
    _outbox: Outbox
    _names: SenderNames

    async def send(
        self,
        user: str,
        token: str,
        sender: str,
        recipients: Recipients,
        message: OutgoingMessage,
        *,
        delay_s: float = 0.0,
    ) -> bool:
        """Add the addresses and a Message-ID to a message, and send it as `Outbox.send` does.

        An empty `sender` is the user's main address. Raises InvalidMessage, and the errors of `Outbox.send`.
        """
        message = await self.addressed(user, sender, recipients, message)

        def write(message_id: str) -> AsyncIterator[bytes]:
            full_id = f"<{message_id}@{self._addresses.domain}>"
            return compose(evolve(message, message_id=full_id), self._environment.entropy(12).hex())

        bcc = ", ".join(map(str, recipients.bcc))
        submission = Submission(
            user=user,
            sender=message.sender.address,
            recipients=recipients.addresses,
            write=write,
            delay_s=delay_s,
            bcc=bcc,
        )
        return await self._outbox.send(token, submission)

    async def addressed(
        self, user: str, sender: str, recipients: Recipients, message: OutgoingMessage
    ) -> OutgoingMessage:
        """Return a message as its recipients get it, except for its Message-ID. Raises InvalidMessage."""
        sender = await self.checked_sender(user, sender)
        group = await self._addresses.sending_group(user, sender)
        owner = await self._outbox.delegating_owner(user, sender)
        return evolve(
            message,
            delegate=await self._outbox.named_address(user) if owner else None,
            html=await self._environment.run_in_thread(with_directions, message.html),
            sender=NamedAddress(await self._names.get(group or owner or user), sender),
            to=recipients.to,
            cc=recipients.cc,
        )

    async def checked_sender(self, user: str, typed: str) -> str:
        """Return the sender address after checking that the user may use it now. Raises InvalidMessage."""
        main = self._addresses.renamed.address(user)
        if typed in ("", main):
            return main
        try:
            address = parse_address(typed)
        except BadAddress as error:
            raise InvalidMessage(
                tr("“{address}” is not an email address: {error}", address=typed, error=error)
            ) from error
        if not await self._outbox.can_send_from(user, address):
            raise ForeignSender(tr("you cannot send mail from {address}", address=typed))
        return str(address)
