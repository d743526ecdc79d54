"""Unread counts for webmail. They exclude messages that are marked as deleted.

The counter `unread` includes them, as IMAP requires. `unread-kept` does not, but servers of 0.4 do not write
it. So it is never shown, and only saves a read: if it is as new as the other one and equal to it, there is
nothing to subtract. Otherwise the listing tells what to subtract. If our change follows one of 0.4, the
counters can be equal by mistake until the upkeep that this change requests.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from attrs import evolve

from penncloud.services.base.rights import Read
from penncloud.services.mail.mailbox.cells import DELETED
from penncloud.services.mail.mailbox.listings import read_listings
from penncloud.services.mail.mailbox.mailbox import FolderStatus, Mailbox, Overview
from penncloud.services.mail.mailbox.uid_arrays import intersection


async def shown_overview(mailbox: Mailbox[Read], *, only_inbox: bool = False) -> Overview:
    """Return the overview with `FolderStatus.unseen_deleted`. Mostly that takes no further read."""
    overview = await (mailbox.inbox_overview() if only_inbox else mailbox.overview())
    found = await find_unseen_deleted(mailbox, [x for x in overview.folders if x.may_have_deleted])
    if not any(found.values()):
        return overview
    folders = [evolve(x, unseen_deleted=found.get(x.folder.id, ())) for x in overview.folders]
    return evolve(overview, folders=folders)


async def find_unseen_deleted(
    mailbox: Mailbox[Read], folders: Sequence[FolderStatus]
) -> Mapping[str, Sequence[int]]:
    listings = await read_listings(mailbox, folders) if folders else {}
    return {
        folder_id: await intersection(mailbox.environment, each.unread, each.with_flag(DELETED))
        for folder_id, each in listings.items()
    }
