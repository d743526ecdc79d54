"""Ends the time in which a message can be undone: sends it, or returns it to Drafts if it must not leave."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.mail_causes import MailCause
from penncloud.services.common import Common
from penncloud.services.formats.addresses import parse_address
from penncloud.services.identity.accounts import find_account, find_unrevoked
from penncloud.services.mail.mailbox.mailbox import OpenMailbox
from penncloud.services.mail.mailbox.row import MailboxClosed
from penncloud.services.mail.queue.items import Claimed, Item, LeaseLost, Queue
from penncloud.services.mail.sending.drafts import save_unsent
from penncloud.services.mail.sending.notices import Notices
from penncloud.services.mail.sending.outbox import Outbox

REVOKED: Final = tr("your password was reset, or other access to your account was revoked")
DISABLED: Final = tr("your account was disabled")


def changed_hands(address: str) -> str:
    return tr("the user, group or alias {address} was deleted", address=address)


@frozen
class DelayedMail:
    """Checks delayed submissions again before they are sent. Every method raises Unavailable."""

    _common: Common
    _mailbox: OpenMailbox
    _queue: Queue
    _outbox: Outbox
    _notices: Notices

    async def process(self, outbox: Outbox, claimed: Claimed) -> None:
        """Send a submission with the `outbox` that has its lease, or return it. Raises LeaseLost."""
        item = claimed.item
        ended = await self._ended_names(item)
        if item.user in ended:  # Nobody is left who could be told.
            await outbox.cancel(claimed, "The account of the author has been deleted")
            return
        reason = await self._why_stopped(item) if item.delay_s else ""
        if ended and not reason:
            reason = changed_hands(min(ended))
        # After a crash, some recipients may have the message already.
        if reason and not await outbox.has_begun(item):
            await self._return_to_drafts(outbox, claimed, reason)
        else:
            await outbox.process(claimed)

    async def revoke(self, user: str) -> None:
        """Return the messages that a user could still undo to Drafts."""
        delayed = [x.id async for x in self._queue.all() if x.user == user and x.delay_s]
        for item_id in delayed:
            if claimed := await self._queue.claim_unsent(item_id):
                with suppress(LeaseLost):
                    await self._return_to_drafts(self._outbox, claimed, REVOKED)

    async def _ended_names(self, item: Item) -> set[str]:
        """Return the mailboxes and addresses of a submission that have changed hands while it waited."""
        names = [item.user, item.group, *item.lists, *await self._outbox.mailboxes_of(item)]
        return await self._common.references.ended(names, item.bindings, item.created)

    async def _why_stopped(self, item: Item) -> str:
        account = await find_unrevoked(self._common.table, item.user)
        if account is None:
            return REVOKED
        if account.is_suspended(self._common.environment.now()):
            return DISABLED
        addresses = self._outbox.addresses
        is_main = item.sender == addresses.renamed.address(item.user)
        if not (is_main or await self._outbox.can_send_from(item.user, parse_address(item.sender))):
            return tr("you cannot send mail from {address}", address=item.sender)
        for each in item.lists:
            found = await addresses.resolve(parse_address(each))
            if not (found.outside or found.lists):
                return tr("the address {address} has just been changed", address=each)
        return ""

    async def _return_to_drafts(self, outbox: Outbox, claimed: Claimed, reason: str) -> None:
        item = claimed.item
        account = await find_account(self._common.table, item.user)
        if account is not None:
            with suppress(MailboxClosed):
                draft_id = f"<{item.message_id}.unsent@{self._common.cluster.domain}>"
                subject = await save_unsent(self._mailbox(item.user), item, draft_id)
                if not account.disabled:
                    await self._tell(item, subject or tr("(no subject)"), reason)
        await outbox.cancel(claimed, f"Returned to Drafts: {reason}")

    async def _tell(self, item: Item, subject: str, reason: str) -> None:
        text = tr(
            "The cloud has stopped your message “{subject}” to {recipients}.\n\n"
            "The reason: {reason}.\n\nThe message is in your folder Drafts.\n",
            subject=subject,
            recipients=item.recipients_text,
            reason=reason,
        )
        await self._notices.send(
            self._common.renamed.address(item.user),
            tr("Not sent: {subject}", subject=subject),
            text,
            f"stopped {item.id}",
            cause=MailCause((item.user,)),
        )
