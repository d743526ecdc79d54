"""Notifications about new mail. They are not stored: they are the unread messages at the top of an inbox.

So delivery writes nothing for them, and reading, moving or deleting a message clears its notification through
every protocol. Only a mailbox whose settings have `has_push` requests a job when a message arrives.
A conversation has one notification, for its newest unread message.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from attrs import field, frozen

from penncloud.platform.cache import Cache
from penncloud.platform.i18n import Listed, account_name, tr
from penncloud.services.base.concurrency import gather
from penncloud.services.base.notifications import (
    Kind,
    Notification,
    Settings,
    Source,
    SourceNotifications,
    shortened,
)
from penncloud.services.common import Common
from penncloud.services.formats.addresses import parse_address_list
from penncloud.services.identity.profiles import Person
from penncloud.services.identity.rows import is_guest
from penncloud.services.mail.mailbox.cells import MAILBOX_ROWS, Entry
from penncloud.services.mail.mailbox.folders import INBOX
from penncloud.services.mail.mailbox.mailbox import MailboxMessage
from penncloud.services.mail.mailbox.row import MailboxClosed
from penncloud.services.mail.message.summary import shown_snippet
from penncloud.services.mail.sharing.shared_mailboxes import ListedMailbox, SharedMailboxes

OWN_MAIL: Final = Kind("mail", tr("New mail"), is_mailed=False)
SHARED_MAIL: Final = Kind("shared_mail", tr("New mail in shared mailboxes"), is_mailed=False)
TEAMWORK: Final = Kind("mail_teamwork", tr("Assigned conversations and delegated mailboxes"))
# The newest messages of an inbox, of which the unread ones are notifications.
MAX_NEW_MAILS: Final = 25
_KEPT_BYTES: Final = 4 * 1024 * 1024


def teamwork_key(owner: str, subject: str) -> str:
    """Return the key of a `TEAMWORK` notification. These are stored, and end with access to the mailbox."""
    return f"mail/{owner}/teamwork/{subject}"


@frozen
class MailNotifications(Source):
    """Provides the notifications about new mail.

    Its count covers all inboxes that notify. Pages show the count of the user's own inbox.
    """

    name = "mail"
    kinds = (OWN_MAIL, SHARED_MAIL, TEAMWORK)

    _common: Common
    _shared: SharedMailboxes
    # By owner and message, with the sender as the message names it.
    _kept: Cache[tuple[str, MailboxMessage], Notification] = field(
        factory=lambda: Cache("mail_notifications", _KEPT_BYTES), init=False, eq=False
    )

    async def current(
        self, user: str, stored: Sequence[Notification], settings: Settings
    ) -> SourceNotifications:
        mailboxes = await self._mailboxes(user)
        wanted = [each for each in mailboxes if settings.level(_kind(each).name) != "off"]
        found = await gather(self._new(each) for each in wanted if _unread(each))
        prefixes = tuple(teamwork_key(each.access.owner, "") for each in mailboxes)
        teamwork = [each for each in stored if each.key.startswith(prefixes)]
        return SourceNotifications(
            [*(each for some in found for each in some), *teamwork],
            sum(map(_unread, wanted)) + len(teamwork),
            [MAILBOX_ROWS.row(each.access.owner) for each in mailboxes],
            shown_count=sum(_unread(each) for each in mailboxes if not each.access.is_shared),
        )

    async def follow_push(self, user: str, *, has_push: bool) -> None:
        if is_guest(user):
            return
        with suppress(MailboxClosed):
            await self._shared.follow_push(user, has_push=has_push)

    async def _mailboxes(self, user: str) -> list[ListedMailbox]:
        if is_guest(user):
            return []  # Reading a mailbox would create it.
        with suppress(MailboxClosed):
            return await self._shared.all(user, only_inbox=True)
        return []

    async def _new(self, listed: ListedMailbox) -> list[Notification]:
        messages = await listed.access.mailbox.unread(
            _unread(listed), MAX_NEW_MAILS, listed.overview.inbox_view
        )
        # Messages that were moved or imported are not new.
        messages = [x for x in messages if x.entry.added is None and not self._is_notice(x.entry)]
        if listed.overview.shows_conversations:
            newest = {x.entry.thread: x for x in sorted(messages, key=lambda each: each.uid)}
            messages = [each for each in messages if newest[each.entry.thread] is each]
        new = {each: self._as_sent(listed, each) for each in messages}
        people = await self._common.people.get_many(each.actor for each in new.values())
        return [
            _notification(listed, message, name, each.actor)
            if each.actor and (name := people[each.actor].full_name)
            else each
            for message, each in new.items()
        ]

    def _as_sent(self, listed: ListedMailbox, message: MailboxMessage) -> Notification:
        key = listed.access.owner, message
        found = self._kept.get(key)
        if found is None:
            sender = self._sender(message.entry)
            found = _notification(listed, message, sender.label, sender.name)
            self._kept.put(key, found, size_bytes=2 * message.memory_bytes)
        return found

    def _is_notice(self, entry: Entry) -> bool:
        """Return whether a message is the cloud's own system mail, which repeats another notification."""
        address = f"<postmaster@{self._common.cluster.domain}>"
        return not entry.is_external and entry.sender.endswith(address)

    def _sender(self, entry: Entry) -> Person:
        """Return a message's sender. Only local users get a `name`; other servers can forge their address."""
        senders = parse_address_list(entry.sender, 1)
        if not senders:
            return Person("", entry.sender or tr("(unknown sender)"))
        user, _, domain = senders[0].address.lower().rpartition("@")
        if domain not in self._common.cluster.domains:
            return Person("", senders[0].name or senders[0].address)
        if entry.is_external:
            return Person("", tr("Unverified sender: {sender}", sender=senders[0].address))
        return Person(user, senders[0].name)


def _notification(
    listed: ListedMailbox, message: MailboxMessage, sender: str, actor: str
) -> Notification:
    owner, entry, is_shared = listed.access.owner, message.entry, listed.access.is_shared
    place = f"/mail/@{listed.access.name}" if is_shared else "/mail"
    notification = Notification(
        key=f"mail/{owner}/{message.uid}",
        kind=_kind(listed).name,
        title=tr("{sender} to {recipients}", sender=sender, recipients=account_name(owner))
        if is_shared
        else sender,
        text=_text(entry),
        url=f"{place}/{INBOX}/{message.uid}",
        actor=actor,
        time=entry.delivered,
    )
    return shortened(notification)


def _text(entry: Entry) -> str:
    snippet = shown_snippet(entry.own_text)
    if entry.subject:
        return " · ".join(filter(None, (entry.subject, snippet)))
    return Listed.of(filter(None, (tr("(no subject)"), snippet)), " · ")


def _kind(listed: ListedMailbox) -> Kind:
    return SHARED_MAIL if listed.access.is_shared else OWN_MAIL


def _unread(listed: ListedMailbox) -> int:
    return listed.overview.inbox_unread
