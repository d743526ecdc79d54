"""Restores the channel of a group from a backup.

A channel that is gone is copied as if it were in the trash, and is then restored like any other. The trash
does not list the unfinished copy, and its job deletes one that is never finished. The copy has another id,
because the shares of documents with the old one have ended.
"""

from __future__ import annotations

import hashlib
from typing import Any, Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.scheduling.long_work import chunks
from penncloud.services.base.jobs.queue import MARGIN_S
from penncloud.services.base.records import Row, Span
from penncloud.services.base.restoration import Restoration
from penncloud.services.base.trash import CannotRestore
from penncloud.services.chat.authorship import Authorship
from penncloud.services.chat.deletion import CHANNEL_DELETION, ChannelDeletion
from penncloud.services.chat.group_channels import GroupChannels
from penncloud.services.chat.model import (
    COUNT,
    MESSAGES,
    PIN_COUNT,
    PINS,
    REPLIES,
    TRASHED,
    Channel,
    Message,
    TrashedChannel,
    channel_row,
    posted_id,
)
from penncloud.services.chat.posting.attachments import Attachments
from penncloud.services.chat.trash import SETTLING, ChannelTrash
from penncloud.services.common import Common
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.rows import Group

_COPIED_AT_ONCE: Final = 25


@frozen(eq=False)
class ChannelRestore:
    _common: Common
    _of_groups: GroupChannels
    _attachments: Attachments
    _authorship: Authorship
    _deletion: ChannelDeletion
    _trash: ChannelTrash

    async def run(self, saved: ChannelRestore, restoration: Restoration) -> None:
        group = await find_group(self._common.table, restoration.owner)
        old = await saved._of_groups.find(restoration.owner)
        if group is None or old is None or not await saved._of_groups.has_messages(group.name):
            return
        title, copy_id = f"#{old.name}", _copy_id(old, group)
        present = await self._of_groups.find(group.name)
        if present and present.id in (old.id, copy_id):
            restoration.present += 1
            return
        try:
            await self._check_unused(group)
            channel_id = await self._find_in_trash(group, copy_id, old.id)
            if not channel_id:
                channel_id = copy_id
                await self._copy(saved, old, group, restoration)
            await self._check_unused(group)
            if present:
                await self._deletion.start(present.id)
            restored = await self._trash.bring_back(restoration.actor, channel_id)
        except CannotRestore as error:
            restoration.add(title, str(error))
            return
        restoration.add(title)
        for remark in restored.remarks:
            restoration.remark(title, remark)

    async def _check_unused(self, group: Group) -> None:
        own = await self._of_groups.find(group.name)
        if own and await channel_row(self._common.table, own.id).first(MESSAGES):
            raise CannotRestore("the group has a new channel with messages; delete that first")

    async def _find_in_trash(self, group: Group, *ids: str) -> str:
        async for each in self._trash.latest():
            if each.channel.id in ids and each.group == group.identity:
                return each.channel.id
        return ""

    async def _copy(
        self, saved: ChannelRestore, old: Channel, group: Group, restoration: Restoration
    ) -> None:
        common, title = self._common, f"#{old.name}"
        copy = replace(old, id=_copy_id(old, group), is_followed=False, managers=())
        source, row = channel_row(saved._common.table, old.id), channel_row(common.table, copy.id)
        # This removes what an earlier run has left.
        await self._trash.purge(copy.id)
        await common.job_runner.run_now(CHANNEL_DELETION, copy.id)
        await common.jobs.schedule(SETTLING, copy.id, MARGIN_S)
        trashed = TrashedChannel(copy, int(common.environment.now() * 1000), group.identity)
        await row.put(TRASHED, trashed)
        await _copy_messages(source, row)
        authors = await self._authorship.adopt_copy(copy.id, saved._common.table)
        async for name in self._attachments.copy_all(saved._attachments, old.id, copy.id, authors):
            restoration.add(f"{title}: {name}", "its content is not in the backup")
        restoration.remark(title, "Its polls, webhooks and shares of documents are not restored.")


async def _copy_messages(source: Row, row: Row) -> None:
    """Copy a channel's messages, replies and pins from a backup. Raises CannotRestore."""
    last_id = ""
    spans: tuple[Span[Any, Message], ...] = MESSAGES, REPLIES
    for span in spans:
        async for page in source.pages(span):
            for batch in chunks(list(page), _COPIED_AT_ONCE):
                last_id = max(last_id, *(each.value.id.rpartition("-")[2] for each in batch))
                await row.mutate([x.column.put(replace(x.value, poll="")) for x in batch])
    pins = [PINS[each].mark() for each in await source.keys(PINS)]
    counters = PIN_COUNT.add(len(pins)), COUNT.add(await source.get(COUNT, 0))
    result = await row.mutate([*pins, *counters])
    if posted_id(result.version) <= last_id:
        raise CannotRestore(
            "new messages would appear before its old ones; it needs a restore of the whole cloud"
        )


def _copy_id(old: Channel, group: Group) -> str:
    """Return the id for the restored copy of a channel, which sorts next to the old id.

    A row next to the old one is almost surely in its tablet, whose versions order the messages.
    """
    digest = hashlib.sha256(f"{old.id} {group.identity}".encode()).hexdigest()
    return old.id[:-6] + digest[:6].upper()
