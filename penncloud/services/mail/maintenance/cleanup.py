"""Completes interrupted deletions in a mailbox, and deletes what has expired.

A purge also removes deleted messages from the indexes, see `base.purging`.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from itertools import takewhile
from typing import Any, Final

from penncloud.services.base.records import INTEGER, Span
from penncloud.services.base.rights import Edit, Read
from penncloud.services.common import Common
from penncloud.services.mail.conversations.lists import Conversations
from penncloud.services.mail.junk.training import TrainingRequests
from penncloud.services.mail.mailbox.additions import DELIVERED
from penncloud.services.mail.mailbox.cells import CHANGES, INDEX_ROWS, MESSAGES
from penncloud.services.mail.mailbox.editor import ENTRIES_PER_MUTATION
from penncloud.services.mail.mailbox.folder_list import DELETED_FOLDERS
from penncloud.services.mail.mailbox.folders import JUNK, TRASH
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.mailbox.marks import TRAINING
from penncloud.services.mail.mailbox.row import MailboxRow
from penncloud.services.mail.mailbox.sent_records import SENT_RECORDS, SentRecords
from penncloud.services.mail.search.index import MailIndex
from penncloud.services.mail.sending_limits import AUTO_REPLIED, SendingLimits
from penncloud.services.mail.sharing.notes import NOTES, delete_orphaned_notes
from penncloud.services.mail.storage.bodies import TOMBSTONES, delete_old_tombstones

# Programs that were offline for longer have to compare all messages.
_KEEP_CHANGES_S: Final = 30 * 86400.0
_CHANGES_PER_MUTATION: Final = 200
# Mostly nothing has expired, which the oldest few cells tell.
_FIRST_PAGE: Final = 8
# Messages are deleted this time after they were added to Junk or Trash.
EXPIRE_DAYS: Final = 30
_EXPIRING: Final[Sequence[Span[Any, Any]]] = (
    CHANGES.entries,
    DELIVERED,
    MESSAGES.under(JUNK),
    MESSAGES.under(TRASH),
    AUTO_REPLIED,
    TRAINING,
    TOMBSTONES,
    SENT_RECORDS,
)

_PURGED: Final = INDEX_ROWS.column(
    "purged", INTEGER, "the messages that were deleted up to this `change` are in no index"
)
# With more changes, a purge is requested without reading on.
_MAX_READ: Final = 200
# After so many changes without a deletion, `_PURGED` moves past them.
_MAX_SKIPPED: Final = 50


async def clean_up(mailbox: Mailbox[Edit]) -> bool:
    """Clean up a mailbox that exists. Return whether something in it will expire later."""
    row = mailbox.row
    steps: list[tuple[Span[Any, Any], Callable[[], Awaitable[None]]]] = [
        (DELIVERED, mailbox.additions.delivered.delete_expired),
        (AUTO_REPLIED, SendingLimits(mailbox).answered.delete_expired),
        (SENT_RECORDS, SentRecords(row).delete_expired),
        (TRAINING, TrainingRequests(mailbox).delete_expired),
        (TOMBSTONES, partial(delete_old_tombstones, row.even_if_closed, row.now())),
        (CHANGES.entries, partial(_delete_old_changes, row)),
        (MESSAGES.under(JUNK), partial(_delete_expired, mailbox, JUNK)),
        (MESSAGES.under(TRASH), partial(_delete_expired, mailbox, TRASH)),
        (DELETED_FOLDERS, partial(_empty_removed_folders, mailbox)),
        (NOTES, partial(delete_orphaned_notes, mailbox)),
    ]
    # This follows each delivery, and most of the spans are empty.
    loaded = await row.load((), [span.first(1) for span, _ in steps], max_value=0)
    for span, step in steps:
        if loaded.page(span):
            await step()
    await mailbox.references.release_marked()
    for span in _EXPIRING:
        if await row.has_any(span):
            return True
    return False


async def _empty_removed_folders(mailbox: Mailbox[Edit]) -> None:
    async for removed in mailbox.row.scan(DELETED_FOLDERS):
        await mailbox.editor.empty_removed_folder(removed.key)


async def _delete_expired(mailbox: Mailbox[Edit], folder_id: str) -> None:
    """Delete the messages that were added to a folder too long ago."""
    messages, last = MESSAGES.under(folder_id), None
    timeline = await mailbox.row.jobs.retention.timeline()
    cutoff = timeline.cutoff(EXPIRE_DAYS * 86400)
    while True:
        expired: list[int] = []
        limit = ENTRIES_PER_MUTATION if last else _FIRST_PAGE
        for each in await mailbox.row.page(messages.after(last), limit):
            _, entry = each.value
            if entry.filed >= cutoff:
                break  # The others have been added later.
            expired.append(each.key)
        await mailbox.editor.delete(folder_id, expired)
        if len(expired) < limit:
            return
        last = expired[-1]


async def _delete_old_changes(row: MailboxRow[Edit]) -> None:
    cutoff, last = row.now() - _KEEP_CHANGES_S, None
    while True:
        page = await row.page(
            CHANGES.entries.after(last), _CHANGES_PER_MUTATION if last else _FIRST_PAGE
        )
        old = [each for each in page if each.value.time < cutoff]
        if not old:
            return
        await row.write(CHANGES.forget(old))
        last = old[-1].key


async def request_purge(common: Common, mailbox: Mailbox[Read]) -> None:
    """Request the job that erases what deleted mail leaves behind, if any was deleted since its last run."""
    row = mailbox.row
    unpurged = CHANGES.entries.after(await row.index.get(_PURGED))
    # Each run until the purge finds the first deletion again, so it must be among the first changes.
    for limit in (_MAX_SKIPPED, _MAX_READ):
        changes = await row.page(unpurged, limit)
        harmless = list(takewhile(lambda x: x.value.is_move or not x.value.deleted, changes))
        has_deletion = len(harmless) < len(changes)
        if has_deletion or not changes.more:
            break
    if has_deletion or changes.more:
        await common.purging.request("mail", mailbox.name)
    if len(harmless) >= _MAX_SKIPPED:
        await row.index.put(_PURGED, harmless[-1].key)


async def purge_mailbox(common: Common, mailbox: Mailbox[Edit]) -> None:
    row = mailbox.row
    if not await row.is_in_use():
        return
    await clean_up(mailbox)
    position = await CHANGES.position(row)
    while await Conversations(mailbox, common.jobs).group_more():
        pass
    await MailIndex(mailbox).purge()
    await row.index.put(_PURGED, position)
