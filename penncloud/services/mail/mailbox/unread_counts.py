"""Unread counts for webmail. They exclude messages that are marked as deleted.

The counter `unread` includes them, as IMAP requires. `unread-kept` does not, but servers of 0.4 do not write
it. So it is never shown, and only saves a read: if it is as new as the other one and equal to it, there is
nothing to subtract. Otherwise the listing tells what to subtract. If our change follows one of 0.4, the
counters can be equal by mistake until the upkeep that this change requests.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress

from attrs import evolve

from penncloud.services.base.rights import Edit, Read
from penncloud.services.mail.mailbox.cells import DELETED, OVERVIEW, counters_of
from penncloud.services.mail.mailbox.listings import read_listings
from penncloud.services.mail.mailbox.mailbox import FolderStatus, Mailbox, Overview
from penncloud.services.mail.mailbox.uid_arrays import intersection
from penncloud.store.table import Conflict


async def shown_overview(mailbox: Mailbox[Read], *, only_inbox: bool = False) -> Overview:
    """Return the overview with `FolderStatus.unseen_deleted`. Mostly that takes no further read."""
    overview = await (mailbox.inbox_overview() if only_inbox else mailbox.overview())
    found = await _unseen_deleted(mailbox, [x for x in overview.folders if x.may_have_deleted])
    if not any(found.values()):
        return overview
    folders = [evolve(x, unseen_deleted=found.get(x.folder.id, ())) for x in overview.folders]
    return evolve(overview, folders=folders)


async def correct_counters(mailbox: Mailbox[Edit]) -> None:
    """Set the counters `unread-kept` of the folders that a server of 0.4 has changed."""
    # They are read first, so that every later change fails the condition.
    loaded = await mailbox.row.load_all(OVERVIEW)
    folders = await mailbox.folders()
    found = await _unseen_deleted(mailbox, [each for each in folders if each.unseen])
    for status in folders:
        counters = counters_of(status.folder.id)
        unseen, kept = loaded[counters.unseen], loaded[counters.unread_kept]
        value = status.unseen - len(found.get(status.folder.id, ()))
        if unseen and not (kept.value == value and kept.version >= status.modseq):
            with suppress(Conflict):  # That change has requested another upkeep.
                await mailbox.row.write([unseen.if_unchanged(), kept.column.put(value)])


async def _unseen_deleted(
    mailbox: Mailbox[Read], folders: Sequence[FolderStatus]
) -> Mapping[str, Sequence[int]]:
    listings = await read_listings(mailbox, folders) if folders else {}
    return {
        folder_id: await intersection(mailbox.environment, each.unread, each.with_flag(DELETED))
        for folder_id, each in listings.items()
    }
