"""Notifications about new mail. They are not stored: they are the unread messages at the top of an inbox.

So delivery writes nothing for them, and reading, moving or deleting a message clears its notification through
every protocol. Only a mailbox whose settings have `has_push` requests a job when a message arrives.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from attrs import frozen

from penncloud.services.base.addresses import parse_address_list
from penncloud.services.base.concurrency import gather
from penncloud.services.base.notifications import (
    Current,
    Kind,
    Notification,
    Settings,
    Source,
    shortened,
)
from penncloud.services.common import Common
from penncloud.services.mail.folders import INBOX
from penncloud.services.mail.mailbox_cells import Entry, mailbox_row
from penncloud.services.mail.mailbox_reader import MailboxMessage
from penncloud.services.mail.mailbox_storage import MailboxClosed
from penncloud.services.mail.shared_mailboxes import (
    ListedMailbox,
    SharedMailboxes,
    set_has_push,
)

OWN_MAIL: Final = Kind("mail", "New mail", is_mailed=False)
SHARED_MAIL: Final = Kind("shared_mail", "New mail in shared mailboxes", is_mailed=False)
# The newest messages of an inbox, of which the unread ones are notifications.
MAX_NEW_MAILS: Final = 25


@frozen
class MailNotifications(Source):
    """The count is that of all unread messages in the inboxes."""

    name = "mail"
    kinds = (OWN_MAIL, SHARED_MAIL)

    _common: Common
    _shared: SharedMailboxes

    async def current(
        self, user: str, stored: Sequence[Notification], settings: Settings
    ) -> Current:
        if all(settings.level(each.name) == "off" for each in self.kinds):
            return Current([], 0)
        mailboxes = await self._mailboxes(user)
        wanted = [each for each in mailboxes if settings.level(_kind(each).name) != "off"]
        found = await gather(self._new(each) for each in wanted if _unread(each))
        return Current(
            [each for some in found for each in some],
            sum(map(_unread, wanted)),
            [mailbox_row(each.access.owner) for each in mailboxes],
        )

    async def follow_push(self, user: str, *, has_push: bool) -> None:
        for each in await self._mailboxes(user):
            # Other members of a group may have devices.
            if has_push or not each.access.is_shared:
                await set_has_push(each.access.mailbox, has_push)

    async def _mailboxes(self, user: str) -> list[ListedMailbox]:
        with suppress(MailboxClosed):
            return await self._shared.all(user)
        return []

    async def _new(self, listed: ListedMailbox) -> list[Notification]:
        messages, _ = await listed.access.mailbox.page(INBOX, limit=MAX_NEW_MAILS)
        # Messages that were moved or imported are not new.
        return [
            self._notification(listed, each)
            for each in messages
            if each.unread and each.entry.added is None and not self._is_notice(each.entry)
        ]

    def _is_notice(self, entry: Entry) -> bool:
        """The cloud's own mails repeat other notifications."""
        address = f"<postmaster@{self._common.cluster.domain}>"
        return not entry.is_external and entry.sender.endswith(address)

    def _notification(self, listed: ListedMailbox, message: MailboxMessage) -> Notification:
        owner, entry = listed.access.owner, message.entry
        title = self._sender(entry)
        place = "/mail"
        if listed.access.is_shared:
            title, place = f"{title} to {owner}", f"/mail/@{owner}"
        return shortened(
            Notification(
                f"mail/{owner}/{message.uid}",
                _kind(listed).name,
                title,
                " · ".join(filter(None, (entry.subject or "(no subject)", entry.snippet))),
                f"{place}/{INBOX}/{message.uid}",
                time=entry.date,
            )
        )

    def _sender(self, entry: Entry) -> str:
        senders = parse_address_list(entry.sender, 1)
        if not senders:
            return entry.sender or "(unknown sender)"
        domain = senders[0].address.rpartition("@")[2].lower()
        if entry.is_external and domain in self._common.cluster.domains:
            return f"Unverified sender: {senders[0].address}"
        return senders[0].name or senders[0].address


def _kind(listed: ListedMailbox) -> Kind:
    return SHARED_MAIL if listed.access.is_shared else OWN_MAIL


def _unread(listed: ListedMailbox) -> int:
    return next(each.unread for each in listed.overview.folders if each.folder.id == INBOX)
