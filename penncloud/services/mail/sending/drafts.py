"""Drafts: unfinished messages in the folder Drafts, where mail clients find them, too.

Each version of a draft is a complete message and replaces the previous one with the same Message-ID. So
saving can be repeated, also by another server.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from typing import Final

from attrs import evolve, frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.rights import Edit
from penncloud.services.identity.quotas import Quotas
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.cells import DRAFT, SEEN, Revision
from penncloud.services.mail.mailbox.editor import StoredVersion
from penncloud.services.mail.mailbox.folders import DRAFTS
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.mailbox.withheld import PrivateLink
from penncloud.services.mail.message.summary import Summary
from penncloud.services.mail.queue.items import Item, LeaseLost
from penncloud.services.mail.sending.outbox import Outbox, TooLarge
from penncloud.services.mail.sending.sent_copies import with_bcc

_MESSAGE_ID: Final = re.compile(rb"(?<=\r\nMessage-ID: )[^\r\n]*")


class AlreadySent(PennCloudError):
    """The message has been sent or is being sent, so it can no longer be changed."""

    def __init__(self) -> None:
        super().__init__(tr("the message has already been sent"))


@frozen
class Drafts:
    """Saves drafts of up to `max_bytes`."""

    _quotas: Quotas
    max_bytes: int

    async def save(
        self,
        mailbox: Mailbox[Edit],
        content: AsyncIterator[bytes],
        revision: Revision | None = None,
        expected: StoredVersion | None = None,
    ) -> int:
        """Store a draft and delete its previous version. Return its UID.

        `content` is a message with a Message-ID. Raises TooLarge, QuotaExceeded, OutdatedRevision,
        ReplacedMeanwhile, PrivateLink, Unavailable; then the previous version still exists.
        """
        async with mailbox.storing(self.limited(mailbox.name, content)) as new_entry:
            draft = evolve(_as_draft(new_entry), revision=revision)
            return await mailbox.editor.replace(DRAFTS, draft, expected=expected)

    async def limited(self, user: str, content: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
        """Yield a message's content, enforcing size limit and quota. Raises TooLarge, QuotaExceeded."""
        size = 0
        async for piece in content:
            size += len(piece)
            if size > self.max_bytes:
                raise TooLarge(self.max_bytes)
            yield piece
        await self._quotas.check(user, size)

    async def undo_send(
        self, outbox: Outbox, user: str, token: str, message_id: str, mailbox: Mailbox[Edit]
    ) -> int | None:
        """Cancel a message that was sent with a delay, and save it as a draft. Return the draft's UID.

        `message_id` is that of the draft. It must be new, because a token sends only one message. If this
        server fails meanwhile, another one sends the message. `mailbox` gets the draft.
        Return None if it is withheld from delegates. Raises AlreadySent and the errors of `save`.
        """
        claimed = await outbox.claim_unsent(user, token)
        if claimed is None:
            raise AlreadySent
        content = self.limited(mailbox.name, _draft_content(mailbox, claimed.item, message_id))
        async with mailbox.storing(content) as new_entry:
            uid = await _add_unsent(mailbox, new_entry)
        try:
            await outbox.cancel(claimed, "Sending was undone")
        except LeaseLost as error:
            await mailbox.editor.delete(DRAFTS, [uid] if uid else [])
            raise AlreadySent from error
        return uid


async def save_unsent(mailbox: Mailbox[Edit], item: Item, message_id: str) -> str:
    """Save a submission as the draft with this Message-ID, even above the quota. Return its subject."""
    async with mailbox.storing(_draft_content(mailbox, item, message_id)) as new_entry:
        await _add_unsent(mailbox, new_entry)
    return new_entry.summary.subject


async def _add_unsent(mailbox: Mailbox[Edit], new_entry: NewEntry) -> int | None:
    """Add a message that was not sent to Drafts. Return its UID, or None if it is withheld."""
    try:
        return await mailbox.editor.replace(DRAFTS, _as_draft(new_entry))
    except PrivateLink:
        await mailbox.additions.add(DRAFTS, _as_draft(new_entry))
        return None


def _as_draft(entry: NewEntry) -> NewEntry:
    return evolve(entry, summary=_in_thread(entry.summary), flags=frozenset({DRAFT, SEEN}))


def _in_thread(draft: Summary) -> Summary:
    """Return the summary of a draft, adjusted so that an unsent forward joins its original's thread."""
    forwarded = tuple(draft.headers.message_ids("x-forwarded-message-id", 1))
    return evolve(draft, in_reply_to=draft.in_reply_to or forwarded)


async def _draft_content(
    mailbox: Mailbox[Edit], item: Item, message_id: str
) -> AsyncIterator[bytes]:
    """Yield a submitted message from `compose` with a new `Message-ID` and the `Bcc` header."""
    content = with_bcc(mailbox.bodies, item)
    first = await anext(content)  # Pieces are larger than the header section.
    yield _MESSAGE_ID.sub(lambda _: message_id.encode(), first, count=1)
    async for piece in content:
        yield piece
