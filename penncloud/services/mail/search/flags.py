"""UIDs of unread, starred and answered messages, for searches with `is:`.

Reading the flags of all messages would take too long. So the index also has the cell `flags`, which each
search brings up to date with the mailbox's log of changes.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import chain
from typing import Final

import msgspec

from penncloud.services.base.concurrency import gather
from penncloud.services.mail.mailbox_cells import SEEN
from penncloud.services.mail.mailbox_reader import FolderStatus, MailboxReader
from penncloud.services.mail.search.segments import pack, unpack

# State -> flag, and whether messages in this state have it.
STATES: Final[Mapping[str, tuple[str, bool]]] = {
    "unread": (SEEN, False),
    "starred": ("\\Flagged", True),
    "answered": ("\\Answered", True),
}
_FLAGS: Final = b"flags"


class FolderFlags(msgspec.Struct, frozen=True):
    """UIDs by state of a folder's messages up to `last_uid`, after the changes up to `modseq`."""

    created: int
    modseq: int
    last_uid: int
    uids: dict[str, set[int]]


async def read_flags(
    row: bytes, mailbox: MailboxReader, folders: Sequence[FolderStatus]
) -> Mapping[str, FolderFlags]:
    """Return the present flags by folder. `row` is that of the index, where they are stored."""
    cell = await mailbox.row.table.get(row, _FLAGS)
    known: dict[str, FolderFlags] = (
        {} if cell is None else unpack(cell.value, dict[str, FolderFlags])
    )
    found = await gather(_update(mailbox, each, known.get(each.folder.id)) for each in folders)
    updated = {each.folder.id: flags for each, flags in zip(folders, found, strict=True)}
    if updated != known:
        # Another server may write at the same time. Both values are correct.
        await mailbox.row.table.put(row, _FLAGS, pack(updated))
    return updated


async def _update(
    mailbox: MailboxReader, status: FolderStatus, known: FolderFlags | None
) -> FolderFlags:
    folder = status.folder
    if known is None or known.created != folder.created or known.last_uid > status.last_uid:
        known = FolderFlags(folder.created, 0, 0, {})
    if known.modseq == status.modseq:
        return known
    changed: frozenset[int] = frozenset()
    deleted: frozenset[int] = frozenset()
    if known.last_uid:
        changes = await mailbox.changes(folder.id, known.modseq)
        changed, deleted = changes.changed, changes.deleted
        if not changes.is_complete:
            known = FolderFlags(folder.created, 0, 0, {})
    uids = {state: known.uids.get(state, set()) - changed - deleted for state in STATES}
    added = [each async for each in mailbox.flags(folder.id, known.last_uid + 1, status.last_uid)]
    for each in chain(await mailbox.flags_of(folder.id, changed), added):
        for state, (flag, has_flag) in STATES.items():
            if (flag in each.flags) == has_flag:
                uids[state].add(each.uid)
    return FolderFlags(folder.created, status.modseq, status.last_uid, uids)
