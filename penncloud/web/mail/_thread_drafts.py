"""Finds the draft of a conversation, and the message that a draft answers."""

from __future__ import annotations

from collections.abc import Iterable
from urllib.parse import urlencode

from penncloud.services.mail.conversations.members import thread_around
from penncloud.services.mail.mailbox.cells import THREADS
from penncloud.services.mail.mailbox.folders import DRAFTS
from penncloud.services.mail.mailbox.mailbox import MailboxMessage
from penncloud.web.mail._places import Place

# Mail programs leave earlier versions behind, which are marked as deleted.
_MAX_EXAMINED = 10


def latest_draft(thread: Iterable[MailboxMessage]) -> MailboxMessage | None:
    drafts = (each for each in thread if each.folder == DRAFTS and not each.is_deleted)
    return max(drafts, key=lambda each: each.uid, default=None)


async def find_latest_draft(place: Place, thread: str) -> MailboxMessage | None:
    mailbox = place.access.mailbox
    page = await mailbox.row.page(THREADS.under(thread).under(DRAFTS), _MAX_EXAMINED, reverse=True)
    return latest_draft(await mailbox.get_many(DRAFTS, sorted(page.keys()))) if page else None


def draft_url(place: Place, draft: MailboxMessage) -> str:
    """Return an address that also leads to later versions of a draft."""
    return f"{place.url}/{DRAFTS}/{draft.uid}?{urlencode({'id': draft.entry.message_id})}"


async def answered_url(place: Place, opened: MailboxMessage, message_id: str) -> str:
    """Return the address of the message that a form answers or forwards, or "" if it is gone.

    `opened` is that message, or the draft that names its `message_id`.
    """
    if opened.folder != DRAFTS:
        return f"{place.url}/{opened.folder}/{opened.uid}"
    for each in await thread_around(place.access.mailbox, opened):
        if each.entry.message_id == message_id and each.folder != DRAFTS:
            return f"{place.url}/{each.folder}/{each.uid}"
    return ""
