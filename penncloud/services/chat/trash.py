"""The trash of channels. Only administrators delete channels, so only they see it.

One mutation replaces the cell `info` by `trashed`, which ends all access. Messages,
files, polls and the members' read positions stay where they are. After deleting and after restoring, `settle`
brings the other rows in line, and a job repeats it.

A channel in the trash can still name a deleted account, so restoring checks all names.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import suppress
from itertools import count
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import Listed, tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.jobs.queue import MARGIN_S, JobKind
from penncloud.services.base.records import Identity, Row, RowKind
from penncloud.services.base.trash import (
    KEPT_S,
    CannotRestore,
    FormerAccess,
    NotInTrash,
    Restored,
    TrashBin,
    TrashItem,
    returning,
)
from penncloud.services.base.trash_list import TRASH_CELLS, latest_entries
from penncloud.services.chat.authorship import Authorship
from penncloud.services.chat.channels.channels import MAX_NAME_CHARACTERS, Channels
from penncloud.services.chat.channels.lists import Lists
from penncloud.services.chat.channels.membership import (
    GUEST_MEMBERS,
    WEBHOOKS,
    StoredWebhook,
    drop_from_trashed,
    present_managers,
)
from penncloud.services.chat.deletion import ChannelDeletion
from penncloud.services.chat.indexing import INDEXING
from penncloud.services.chat.model import (
    BY_GROUP,
    DIRECTORY,
    INFO,
    MEMBERS,
    RECEIVED,
    TRASHED,
    BadChannel,
    Channel,
    ChannelNameTaken,
    TrashedChannel,
    audience_of,
    channel_row,
    is_channel_id,
)
from penncloud.services.chat.posting.attachments import Attachments
from penncloud.services.chat.posting.notifier import MARKS
from penncloud.services.common import Common
from penncloud.services.cooperation import SharedDocuments
from penncloud.services.identity.accounts import find_account, find_identity, find_unrevoked
from penncloud.services.identity.groups import find_group, group_members
from penncloud.services.identity.profiles import former_member, name_message
from penncloud.services.identity.restored_access import check_grantee
from penncloud.services.identity.rows import is_guest

TRASH_ROW: Final = RowKind("chat-trash", "The channels in the trash.", includes=[TRASH_CELLS])
SETTLING: Final = JobKind(
    "chat-trash",
    "Moves a channel into the trash and back, and deletes it when its retention period ends.",
)
# The beginnings of a `FormerAccess.key`.
_WEBHOOK: Final = "webhook:"
_GUEST: Final = "guest:"


@frozen(eq=False)
class ChannelTrash(TrashBin):
    """The trash of deleted channels, keyed by channel id. The methods raise Unavailable."""

    _common: Common
    _channels: Channels
    _lists: Lists
    _attachments: Attachments
    _authorship: Authorship
    _deletion: ChannelDeletion

    async def items(
        self, user: str, limit: int, before: tuple[float, str] | None
    ) -> Sequence[TrashItem]:
        if not await self._is_administrator(user):
            return []
        items = []
        async for trashed in self.latest(before):
            channel, title = trashed.channel, f"#{trashed.channel.name}"
            items.append(
                TrashItem(
                    key=channel.id,
                    kind="channel",
                    label=tr("Channel"),
                    icon="chat",
                    title=title,
                    deleted_at=trashed.deleted_at,
                    place=channel.group,
                    access=await self._access(trashed),
                )
            )
            if len(items) == limit:
                break
        return items

    async def restore(self, user: str, key: str, access: Collection[str] = ()) -> Restored:
        await self._open(user, key)
        return await self.bring_back(user, key, access)

    async def remove(self, user: str, key: str) -> None:
        trashed = await self._open(user, key)
        await self._discard(trashed)
        await self._common.audit.record(user, "delete channel forever", trashed.channel.name)

    async def _open(self, user: str, key: str) -> TrashedChannel:
        may_look = is_channel_id(key) and await self._is_administrator(user)
        trashed = await self._row(key).get(TRASHED) if may_look else None
        if trashed is None:
            raise NotInTrash
        return trashed

    async def _is_administrator(self, user: str) -> bool:
        account = await find_account(self._common.table, user)
        return account is not None and account.is_admin

    # The callers of the following methods check the right.

    async def latest(
        self, before: tuple[float, str] | None = None
    ) -> AsyncIterator[TrashedChannel]:
        async for deleted_ms, channel_id in latest_entries(self._list, before):
            trashed = await self._row(channel_id).get(TRASHED)
            if trashed and trashed.deleted_ms == deleted_ms:
                yield trashed

    @retry_on_conflict
    async def add(self, channel_id: str) -> None:
        """Move a channel to the trash, which ends all access to it and frees its name."""
        common, row = self._common, self._row(channel_id)
        info = await row.read(INFO)
        if (channel := info.value) is None:
            return
        group = await find_identity(common.table, channel.group)
        trashed = TrashedChannel(channel, int(common.environment.now() * 1000), group)
        await common.jobs.schedule(SETTLING, channel_id, MARGIN_S)
        await self._list.mark(trashed.entry)
        await row.mutate([*info.replace(None), TRASHED.put(trashed)])
        await self._deletion.release_names(channel)
        await common.offered(SharedDocuments).audience_changed(audience_of(channel_id))

    @retry_on_conflict
    async def bring_back(
        self, actor: str, channel_id: str, access: Collection[str] = ()
    ) -> Restored:
        """Restore a channel from the trash, with the webhooks and guests that have the keys `access`.

        `actor` is for the audit log. Raises NotInTrash, CannotRestore.
        """
        common, row = self._common, self._row(channel_id)
        slot = await row.read(TRASHED)
        if (trashed := slot.value) is None:
            raise NotInTrash
        old = trashed.channel
        await self._check_group(trashed)
        await self._authorship.forget_departed(channel_id, trashed.deleted_at)
        former = await self._access(trashed)
        remarks = await self._end_rights(old, trashed.departed, returning(former, access))
        await row.delete_all(MARKS)
        managers = await present_managers(common.table, old)
        await common.jobs.schedule(SETTLING, channel_id, MARGIN_S)
        channel = replace(old, name=await self._claim_names(old), managers=managers)
        await row.mutate([*slot.replace(None), INFO.put(channel)])
        await common.audit.record(actor, "restore channel", channel.name)
        await self._list.delete(trashed.entry)
        await self.settle(channel_id)
        if channel.name != old.name:
            remarks.append(
                tr(
                    "The name #{old} is taken, so the channel is now #{new}.",
                    old=old.name,
                    new=channel.name,
                )
            )
        if channel.group:
            remarks.append(
                tr(
                    "Members see #{channel} while the channel of their group is turned on.",
                    channel=channel.name,
                )
            )
        # An administrator need not be a member of a private channel.
        path = "/chat/channels" if channel.is_private else channel.url()
        return Restored(path, tuple(remarks), title=f"#{channel.name}").with_access(former, access)

    async def settle(self, channel_id: str) -> float | None:
        """Run the `SETTLING` job: finish trashing or restoring a channel, or delete an expired one."""
        info, slot = await self._row(channel_id).read_many((INFO, TRASHED))
        # That job deletes the index of a channel in the trash, and builds that of a restored one.
        await self._common.jobs.schedule(INDEXING, channel_id)
        if info.value is not None:
            await self._settle_restored(info.value)
        if (trashed := slot.value) is None:
            return None
        timeline = await self._common.jobs.retention.timeline()
        ends = timeline.end(trashed.deleted_at, KEPT_S)
        if ends <= timeline.now:
            await self._discard(trashed)
            return None
        await self._deletion.release_all_names(trashed.channel)
        await self._attachments.set_counted(channel_id, is_counted=False)
        return ends

    async def purge(self, channel_id: str) -> None:
        """Begin to delete a channel forever, if it is in the trash."""
        if trashed := await self._row(channel_id).get(TRASHED):
            await self._discard(trashed)

    async def forget_group(self, name: str) -> None:
        """Begin to delete the channels of a deleted group forever."""
        async for trashed in self.latest():
            if trashed.channel.group == name:
                await self._discard(trashed)

    async def _discard(self, trashed: TrashedChannel) -> None:
        await self._deletion.start_for_trashed(trashed)
        await self._list.delete(trashed.entry)

    async def _settle_restored(self, channel: Channel) -> None:
        # A run that had found the channel in the trash may have released its names again.
        with suppress(ChannelNameTaken):
            await self._channels.claim_name(channel.name, channel.id)
        await self._claim_group(channel)
        await self._attachments.set_counted(channel.id, is_counted=True)
        members = await self._row(channel.id).keys(MEMBERS)
        for user in members or await group_members(self._common.table, channel.group):
            try:
                await self._lists.add(user, channel)
            except BadChannel:  # A member whose list is full finds the channel by its name.
                await self._lists.note_author(user, channel.id)

    async def _check_group(self, trashed: TrashedChannel) -> None:
        channel, table = trashed.channel, self._common.table
        if not channel.group:
            return
        group = await find_group(table, channel.group)
        if group is None or group.identity != trashed.group:
            raise CannotRestore(
                tr("The group of #{channel} has been deleted.", channel=channel.name)
            )
        own, received = await DIRECTORY.open(table).get_many(
            [BY_GROUP[group.name], RECEIVED[group.name, channel.id]]
        )
        if own not in (None, channel.id) and not received:
            raise CannotRestore(
                tr(
                    "The group {group} has a new channel. Turn it off and delete it first.",
                    group=group.name,
                )
            )

    async def _claim_group(self, channel: Channel) -> None:
        if channel.group:
            directory = DIRECTORY.open(self._common.table)
            await directory.update(BY_GROUP[channel.group], lambda present: present or channel.id)

    async def _claim_names(self, channel: Channel) -> str:
        """Reserve and return a name for a restored channel: its own or, if taken, NAME-2 and so on."""
        await self._claim_group(channel)
        name, numbers = channel.name, count(2)
        while True:
            with suppress(ChannelNameTaken):
                await self._channels.claim_name(name, channel.id)
                return name
            suffix = f"-{next(numbers)}"
            name = channel.name[: MAX_NAME_CHARACTERS - len(suffix)] + suffix

    async def _access(self, trashed: TrashedChannel) -> tuple[FormerAccess, ...]:
        """Return the webhooks and guests of a channel. Its other members return in any case."""
        common, row = self._common, self._row(trashed.channel.id)
        found = [
            FormerAccess(
                _WEBHOOK + each.id,
                tr("Webhook “{name}”", name=each.name),
                await self._check_webhook(each, trashed.channel),
            )
            for each in await row.values(WEBHOOKS)
        ]
        addresses = await common.guests.addresses(await row.keys(GUEST_MEMBERS))
        now = common.environment.now()
        for name, address in addresses.items():
            problem = await check_grantee(common.table, Identity(name), trashed.deleted_at, now)
            found.append(FormerAccess(_GUEST + name, address, problem))
        return tuple(found)

    async def _check_webhook(self, webhook: StoredWebhook, channel: Channel) -> str:
        """Return why a webhook cannot be restored, or "". Revoking an account deletes its webhooks."""
        table, creator = self._common.table, webhook.creator
        if channel.group:
            is_member = creator in await group_members(table, channel.group)
        else:
            is_member = bool(await self._row(channel.id).read(MEMBERS[creator]))
        account = await find_unrevoked(table, creator)
        is_active = account is not None and not account.disabled
        if is_active and is_member and await self._lists.has_been_in(creator, channel.id):
            return ""
        return tr("Its creator no longer has access to the channel.")

    async def _end_rights(
        self, channel: Channel, departed: Sequence[str], kept: Collection[str]
    ) -> list[str]:
        """Remove a restored channel's deleted members, and the webhooks and guests that are not `kept`.

        Return remarks about the deleted members.
        """
        row = self._row(channel.id)
        remarks: list[str] = []
        for webhook_id in await row.keys(WEBHOOKS):
            if _WEBHOOK + webhook_id not in kept:
                await row.delete(WEBHOOKS[webhook_id])
        members = [each.key async for each in row.scan(MEMBERS) if _GUEST + each.key not in kept]
        ended = [each for each in members if not await self._returns(each, channel)]
        for name in ended:
            await self._lists.remove_if_listed(name, channel.id)
            await drop_from_trashed(self._common.table, channel.id, name)
        if shown := [*departed, *(former_member(each) for each in ended if not is_guest(each))]:
            people = Listed.of(map(name_message, shown), ", ")
            remarks.append(
                tr(
                    "These people are no longer in #{channel}: {names}.",
                    channel=channel.name,
                    names=people,
                )
            )
        return remarks

    async def _returns(self, member: str, channel: Channel) -> bool:
        account = None if is_guest(member) else await find_account(self._common.table, member)
        if account is None or account.is_leaving:
            return False
        return await self._lists.has_been_in(member, channel.id)

    def _row(self, channel_id: str) -> Row:
        return channel_row(self._common.table, channel_id)

    @property
    def _list(self) -> Row:
        return TRASH_ROW.open(self._common.table)
