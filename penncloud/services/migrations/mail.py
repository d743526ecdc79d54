"""The conversions of the feature `mail`. Those of mailboxes, settings and the queue have their modules."""

from __future__ import annotations

from typing import Final

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import BYTES, TEXT, Row
from penncloud.services.base.rights import Edit, Read
from penncloud.services.mail.conversations.index import PROGRESS
from penncloud.services.mail.conversations.lists import Conversations
from penncloud.services.mail.mailbox.cells import (
    FOLDERS,
    FORMAT,
    FORMAT_VERSION,
    INDEX_ROWS,
    MAILBOX_ROWS,
    OVERVIEW,
    counters_of,
)
from penncloud.services.mail.mailbox.listings import find_unseen_deleted
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.mailbox.row import MailboxRow
from penncloud.services.mail.queue.items import Queue
from penncloud.services.mail.storage.bodies import Bodies
from penncloud.services.migrations.bound_addresses import bind_old_addresses
from penncloud.services.migrations.converter import Converter
from penncloud.services.migrations.mail_boxes import CONVERTED, convert_boxes
from penncloud.services.migrations.mail_queue import index_queue
from penncloud.services.migrations.mail_settings import (
    convert_filters,
    move_sender_name,
    restore_filter_labels,
)

# The versions of the data that need none of these conversions.
_WITHOUT_0_2: Final = 1
_INDEXED_QUEUE: Final = 5
_FULL_NAMES: Final = 8
_CORRECT_COUNTERS: Final = 12  # The maintenance after that migration has corrected them.

_STATE: Final = INDEX_ROWS.column("state", BYTES, "version 0.3: like `2-state`, with other terms")
_FLAGS: Final = INDEX_ROWS.column(
    "flags", BYTES, "version 0.3: UIDs of the unread, starred and answered messages"
)
_SEGMENTS: Final = INDEX_ROWS.columns(
    "segment/ID/PART", BYTES, "version 0.3: like `2-segment`, with other terms", key=(TEXT, TEXT)
)


class MailConverter(Converter):
    feature = "mail"

    async def convert_old_cloud(self, version: int) -> None:
        common = self._common
        if version < _INDEXED_QUEUE:
            queue = Queue(common.table, common.environment, common.role.id, common.incarnation)
            await index_queue(queue)
        await bind_old_addresses(common)

    async def convert_old_owner(self, owner: str, version: int) -> None:
        common = self._common
        row = MAILBOX_ROWS.open(common.table, owner)
        found = await row.get(FORMAT)
        is_open = found == FORMAT_VERSION or (found is None and await row.has_any())
        if not is_open:
            return
        mailbox: Mailbox[Edit] = Mailbox(
            MailboxRow(common.table, common.environment, common.jobs, owner),
            Bodies(common.table, common.environment),
        )
        if version < _WITHOUT_0_2:
            await convert_boxes(row, common.environment.now())
            await _delete_old_index(mailbox.row.index)
        await row.delete_all(CONVERTED)
        await restore_filter_labels(row)
        if version < _FULL_NAMES and await mailbox.row.is_in_use():
            await move_sender_name(common, row, owner)
        await _correct_counters(mailbox, checks_all=version < _CORRECT_COUNTERS)
        await self._regroup(mailbox)

    async def convert_finalized(self, owner: str) -> None:
        await convert_filters(MAILBOX_ROWS.open(self._common.table, owner))

    async def _regroup(self, mailbox: Mailbox[Read]) -> None:
        """Request a new index of conversations if 0.5 has written it, which dropped the labels."""
        progress = await mailbox.row.index.get(PROGRESS)
        if progress and progress.created and not progress.has_labels:
            await Conversations(mailbox, self._common.jobs).discard()


async def _delete_old_index(index: Row) -> None:
    """Delete the search index of 0.3, which split text into words differently."""
    await index.delete(_STATE)
    await index.delete(_FLAGS)
    await index.delete_all(_SEGMENTS)


@retry_on_conflict
async def _correct_counters(mailbox: Mailbox[Edit], *, checks_all: bool) -> None:
    """Set the counters `unread-kept`, which 0.4 and earlier releases did not write.

    One that is as new as its folder can still be wrong, if a later release has added to it.
    """
    # They are read first, so that every later change fails the condition.
    loaded = await mailbox.row.load_all(OVERVIEW)
    for status in await mailbox.folders() if loaded[FOLDERS] else ():
        counters = counters_of(status.folder.id)
        unseen, kept = loaded[counters.unseen], loaded[counters.unread_kept]
        is_new = kept.version >= status.modseq
        if unseen and (checks_all or not is_new):
            deleted = await find_unseen_deleted(mailbox, [status] if status.unseen else [])
            value = status.unseen - len(deleted.get(status.folder.id, ()))
            if kept.value != value or not is_new:
                await mailbox.row.write([unseen.if_unchanged(), kept.column.put(value)])
