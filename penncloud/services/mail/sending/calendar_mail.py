"""Sends calendar invitations and replies by mail, for the calendar feature (iMIP, RFC 6047)."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from typing import Final

from attrs import evolve, frozen

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import message_of, speaking, translate
from penncloud.services.cooperation import CalendarMailer
from penncloud.services.formats.addresses import BadAddress, NamedAddress, comparable, parse_address
from penncloud.services.identity.rows import Group
from penncloud.services.mail.addresses.destinations import Author
from penncloud.services.mail.addresses.local_addresses import LocalAddresses
from penncloud.services.mail.message.compose import BadHeader, OutgoingMessage, compose
from penncloud.services.mail.sending.outbox import Outbox, Submission
from penncloud.services.mail.sending.sending import REFUSALS

_REFUSALS: Final = (BadAddress, BadHeader, *REFUSALS)


@frozen
class CalendarMail(CalendarMailer):
    """Sends iMIP messages and resolves their recipients. Every method raises Unavailable."""

    _environment: Environment
    _addresses: LocalAddresses
    _outbox: Outbox

    def is_local(self, address: str) -> bool:
        try:
            return self._addresses.is_local(parse_address(address))
        except BadAddress:
            return False

    async def recipients(
        self, address: str, author: str, *, about: str = ""
    ) -> tuple[Sequence[str], bool, Sequence[Group]]:
        """Resolve an invitee's address to (local users, whether mail must be sent too, groups).

        The result depends on whether `author` may write to the address.
        """
        try:
            parsed = parse_address(address)
        except BadAddress:
            return (), False, ()
        if not self._addresses.is_local(parsed):
            return (), True, ()
        addresses = self._addresses.about(about) if about else self._addresses
        found = await addresses.route(parsed)
        if not found.admits(Author(author)):
            return (), False, ()
        enabled = [each for each in found.enabled if not each.is_redirected]
        is_redirected = len(enabled) < len(found.enabled)
        for each in found.lists:
            if not each.command and author in each.group.members:
                enabled += each.behind.enabled
        users = [each.user for each in enabled if each.group is None]
        for group in (each.group for each in enabled if each.group):
            users += [each.user for each in await addresses.members(group) if not each.is_disabled]
        needs_mail = bool(found.outside or found.old_addresses or found.lists or is_redirected)
        return list(dict.fromkeys(users)), needs_mail, found.groups

    async def is_personal(self, address: str, author: str, *, if_unknown: bool = True) -> bool:
        if not self.is_local(address):
            return True
        found = await self._addresses.about(author).route(parse_address(address))
        if found.old_addresses and found.is_empty and not found.not_moved:
            return if_unknown
        # Somebody whose mail is still on the old system, or is forwarded, also counts.
        targets = [*found.enabled, *found.outside, *found.old_addresses]
        return len(targets) == 1 and not found.groups

    async def is_named_for(self, user: str, address: str) -> bool:
        return await self._addresses.is_named_for(user, parse_address(address))

    async def other_addresses(self, user: str) -> list[str]:
        addresses = self._addresses
        return [
            each
            for each in await addresses.other_addresses(user)
            if addresses.is_elsewhere(each)
            and await addresses.can_send_from(user, parse_address(each))
        ]

    async def account_addresses(self, user: str, address: str) -> list[str]:
        for account in await self._addresses.other_accounts(user):
            if address in (found := list(map(comparable, account.addresses))):
                return found
        return []

    async def without_tag(self, address: str) -> str:
        """Return a local address without its +tag, so that all its tagged forms compare equal."""
        return str(await self._addresses.without_tag(parse_address(address)))

    async def can_send_from(self, user: str, address: str) -> bool:
        return self.is_local(address) and await self._addresses.can_send_from(
            user, parse_address(address)
        )

    async def send(
        self,
        user: str,
        token: str,
        sender: NamedAddress,
        recipient: NamedAddress,
        *,
        subject: str,
        text: str,
        calendar: tuple[str, bytes],
        is_asked_for: bool = False,
    ) -> str:
        """Send an iTIP method with its data, once per token. Return the reason if refused, or else "".

        is_asked_for: the recipient has confirmed a booking, so the user's daily limit does not apply.
        """
        outbox = evolve(self._outbox, max_recipients_per_day=0) if is_asked_for else self._outbox

        def write(_body_id: str) -> AsyncIterator[bytes]:
            # The ids of bodies are consecutive. With those, a guest could forge the bounce of another.
            full_id = f"<{self._environment.entropy(16).hex()}@{self._addresses.domain}>"
            now = self._environment.now()
            message = OutgoingMessage(
                sender=sender,
                to=(recipient,),
                subject=subject,
                text=text,
                date=now,
                message_id=full_id,
                calendar=calendar,
            )
            return compose(message, self._environment.entropy(12).hex())

        try:
            addresses = (parse_address(recipient.address),)
            with speaking(await self._addresses.locale_of(addresses[0], user)):
                subject, text = translate(subject), translate(text)
            submission = Submission(user, sender.address, addresses, write, keeps_copy=False)
            await outbox.send(token, submission)
        except _REFUSALS as error:
            return message_of(error)
        return ""
