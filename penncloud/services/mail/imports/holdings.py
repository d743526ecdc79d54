"""An in-memory summary of the messages in a mailbox, against which the import check compares a source."""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import AsyncIterator, Collection, Set
from contextlib import aclosing, suppress

from attrs import define, field

from penncloud.platform.scheduling.long_work import Pace
from penncloud.services.base.blobs import skipping_lost
from penncloud.services.base.rights import Read
from penncloud.services.mail.imports.folder_names import is_discarded
from penncloud.services.mail.mailbox.cells import DELETED, MESSAGES, Entry
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.storage.bodies import NoSuchMessage


def identity_of(message_id: str, subject: str, size: int, date: float | None) -> int:
    """Return a message's identity: a hash that its copies share. Different messages can share it, too."""
    return hash(message_id or (subject, size, int(date or 0)))


@define
class MailboxInventory:
    """Counts a mailbox's messages by identity (see `identity_of`), using about 250 bytes per message."""

    everywhere: Counter[int] = field(factory=Counter)
    discarded: Counter[int] = field(factory=Counter)  # in Junk or Trash, or marked as deleted
    _traits: set[int] = field(factory=set)

    @classmethod
    async def of(cls, mailbox: Mailbox[Read]) -> MailboxInventory:
        holdings = cls()
        async for entries in _entries(mailbox):
            for entry, is_doomed in entries:
                date = entry.first_date or entry.date
                identity = identity_of(entry.message_id, entry.subject, entry.size, date)
                holdings.everywhere[identity] += 1
                if is_doomed:
                    holdings.discarded[identity] += 1
                holdings._traits.add(hash((identity, "size", entry.size)))
                holdings._traits.add(hash((identity, "date", int(date))))
        return holdings

    def has_size(self, identity: int, size: int) -> bool:
        return hash((identity, "size", size)) in self._traits

    def has_similar(self, identity: int, size: int, date: float | None) -> bool:
        """Return whether the mailbox has a message with this Message-ID hash and the same size or date.

        The date is enough, because Exchange estimates sizes, and an export can add fields.
        """
        if self.has_size(identity, size):
            return True
        return date is not None and hash((identity, "date", int(date))) in self._traits


async def find_exactly(
    mailbox: Mailbox[Read], shapes: Set[tuple[str, int]], body_ids: Collection[str]
) -> dict[str, bool]:
    """Find messages in a mailbox by content, and map each to whether all its copies are to be discarded.

    The keys are the `body_ids` that the mailbox has, and the digests of the messages whose Message-ID or
    subject, and size, are among the `shapes`.
    """
    found: dict[str, bool] = {}
    async for entries in _entries(mailbox):
        for entry, is_doomed in entries:
            keys = [entry.id] if entry.id in body_ids else []
            if (entry.message_id or entry.subject, entry.size) in shapes:
                with suppress(NoSuchMessage), skipping_lost():
                    keys.append(await _digest_of(mailbox, entry))
            for key in keys:
                found[key] = is_doomed and found.get(key, True)
    return found


async def _digest_of(mailbox: Mailbox[Read], entry: Entry) -> str:
    """Return the digest of a stored message, computed like `Content.digest`."""
    digest = hashlib.sha256()
    async with aclosing(mailbox.bodies.read(entry.id)) as pieces:
        async for piece in pieces:
            digest.update(piece)
    return digest.hexdigest()[:32]


async def _entries(mailbox: Mailbox[Read]) -> AsyncIterator[list[tuple[Entry, bool]]]:
    """Yield the metadata of all messages in pages, each with whether it is junk, trashed or deleted."""
    if not await mailbox.row.exists():
        return
    pace = Pace(mailbox.environment)
    for status in await mailbox.folders():
        is_doomed = is_discarded(status.folder.name)
        async for page in mailbox.row.pages(MESSAGES.under(status.folder.id)):
            yield [(entry, is_doomed or DELETED in flags) for flags, entry in page.values()]
            await pace.step()
