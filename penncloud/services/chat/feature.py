"""The `Feature` declaration of chat, which builds its services."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from functools import partial
from typing import Self

from penncloud.platform.i18n import tr
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.declarations import (
    ExportedFile,
    Feature,
    GuestItem,
    Inheritance,
    json_file,
)
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.notifications import Source
from penncloud.services.base.parts import Part
from penncloud.services.base.records import WHOLE_ROW
from penncloud.services.base.restoration import Restoration, lacks_cells
from penncloud.services.base.revocable import Revocable
from penncloud.services.base.search_results import Found, ResultKind
from penncloud.services.base.text_index.query import SearchQuery
from penncloud.services.chat.administration import ChannelAdministration
from penncloud.services.chat.authorship import Authorship, as_json
from penncloud.services.chat.calls import ChannelsForCalls
from penncloud.services.chat.channels.access_rules import ACCESS_RULES
from penncloud.services.chat.channels.channels import Channels
from penncloud.services.chat.channels.lists import LIST_ROWS, Lists
from penncloud.services.chat.channels.membership import set_following
from penncloud.services.chat.channels.notifications import ChatNotifications
from penncloud.services.chat.channels.overview import Overview
from penncloud.services.chat.channels.thread_choices import ThreadChoices
from penncloud.services.chat.channels.threads import THREAD_ROWS
from penncloud.services.chat.channels.unread import UnreadCounts
from penncloud.services.chat.consequences import ChatConsequences
from penncloud.services.chat.damage import AttachmentFinder
from penncloud.services.chat.deletion import CHANNEL_DELETION, ChannelDeletion
from penncloud.services.chat.documents import ChannelAudiences, ChannelDocuments
from penncloud.services.chat.group_channels import GroupChannels
from penncloud.services.chat.indexing import INDEX_ROWS, INDEXING, Indexer
from penncloud.services.chat.model import (
    CHANNEL_ROWS,
    DIRECTORY,
    GENERAL_ID,
    MESSAGES,
    REPLIES,
    channel_row,
)
from penncloud.services.chat.posting.attachments import (
    COLLECTION,
    UPLOAD_ROWS,
    AttachmentReferences,
    Attachments,
)
from penncloud.services.chat.posting.expiry import EXPIRY, expire
from penncloud.services.chat.posting.forwarding import Forwarding
from penncloud.services.chat.posting.messages import Messages
from penncloud.services.chat.posting.notifier import NOTIFYING, Notifier
from penncloud.services.chat.posting.typists import TYPING_ROWS, Typing
from penncloud.services.chat.restoring import ChannelRestore
from penncloud.services.chat.saved import REMINDING, SAVED_ROWS, SavedMessages
from penncloud.services.chat.search import CHANNEL, MESSAGE, ChatSearch
from penncloud.services.chat.slack.records import IMPORTS_ROW, EarlierImports
from penncloud.services.chat.statuses import STATUS_ROW, Statuses
from penncloud.services.chat.trash import SETTLING, TRASH_ROW, ChannelTrash
from penncloud.services.chat.webhooks import Webhooks
from penncloud.services.common import Common
from penncloud.services.cooperation import SharedDocuments
from penncloud.services.identity.groups import find_group


class ChatFeature(Feature):
    """Channels and direct conversations."""

    name = "chat"
    parts = (
        Part(
            name,
            tr("Chat"),
            tr(
                "Channels, direct messages and statuses are hidden, and webhook requests are rejected."
            ),
            paths=("/chat",),
        ),
    )
    needs = ("files",)
    left_in_backup = (
        ("in/CHANNEL", "memberships in channels and direct conversations"),
        ("saved/CHANNEL/ID", "saved chat messages"),
        ("thread/CHANNEL/ROOT", "followed threads"),
        ("file/CHANNEL/ID", "files in chat"),
    )
    access_rules = ACCESS_RULES
    rows = (
        CHANNEL_ROWS,
        DIRECTORY,
        IMPORTS_ROW,
        INDEX_ROWS,
        LIST_ROWS,
        SAVED_ROWS,
        STATUS_ROW,
        THREAD_ROWS,
        TRASH_ROW,
        TYPING_ROWS,
        UPLOAD_ROWS,
    )
    references = AttachmentReferences
    has_pages = True
    result_kinds = (CHANNEL, MESSAGE)

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self._common = common
        self._environment = common.environment
        self.lists = Lists(common.table, common.notifications, common.environment.now)
        self.threads = self.lists.threads
        self.thread_choices = ThreadChoices(common.table, self.lists)
        self.saved = SavedMessages(common)
        self.statuses = Statuses(common.table, common.environment.now)
        self.channels = Channels(common, self.lists)
        self.attachments = Attachments(common)
        self._notifier = Notifier(common, self.channels, self.lists)
        self.messages = Messages(
            common, self.channels, self.lists, self._notifier, self.attachments
        )
        self.forwarding = Forwarding(common.people, self.messages, self.attachments)
        self.documents = ChannelDocuments(
            common.offered(SharedDocuments), self.channels, self.messages
        )
        self.webhooks = Webhooks(common, self.channels, self.lists, self.messages)
        self.typing = Typing(common.table, common.environment)
        self.unread = UnreadCounts(common.table, common.environment, self.lists)
        self.overview = Overview(common)
        self.deletion = ChannelDeletion(common, self.channels, self.lists, self.attachments)
        self.of_groups = GroupChannels(
            common.table, self.channels, self.lists, self.deletion, common.groups
        )
        self._authorship = Authorship(
            common.table, self.channels, self.lists, self.attachments, common.renamed
        )
        self._trash = ChannelTrash(
            common=common,
            channels=self.channels,
            lists=self.lists,
            attachments=self.attachments,
            authorship=self._authorship,
            deletion=self.deletion,
        )
        self.admin = ChannelAdministration(common, self.channels, self._trash)
        self._restore = ChannelRestore(
            common=common,
            of_groups=self.of_groups,
            attachments=self.attachments,
            authorship=self._authorship,
            deletion=self.deletion,
            trash=self._trash,
        )
        self._search = ChatSearch(common, self.channels, self.lists)
        self._indexer = Indexer(common)

    def notification_source(self) -> Source:
        return ChatNotifications(
            self._table, self.lists, self._common.people, self._environment.now
        )

    def trash(self) -> ChannelTrash:
        return self._trash

    def offers(self) -> Sequence[object]:
        return (
            ChannelAudiences(self._table, self.channels),
            AttachmentFinder(self._common),
            ChannelsForCalls(self._table, self.messages),
        )

    def jobs(self) -> Mapping[JobKind, Handler | None]:
        return {
            CHANNEL_DELETION: self.deletion.delete_data,
            SETTLING: self._trash.settle,
            COLLECTION: self.attachments.collect,
            NOTIFYING: self._notifier.handle_marks,
            REMINDING: self.saved.remind,
            INDEXING: self._indexer.run,
            EXPIRY: partial(expire, self._table, self._environment),
        }

    async def search(
        self, user: str, query: SearchQuery, limit: int, kind: ResultKind, after: str
    ) -> Found:
        if kind == CHANNEL:
            return await self._search.channels(user, query, limit)
        return await self._search.messages(user, query, limit, after)

    async def has_data(self, owner: str) -> bool:
        return await self.of_groups.has_messages(owner)

    async def group_changed(self, group: str) -> None:
        await self.of_groups.follow_group(group)

    async def membership_changed(self, group: str, user: str, *, is_member: bool) -> None:
        await self.of_groups.follow_member(group, user, is_member=is_member)

    async def account_disabled(self, user: str) -> None:
        await self.channels.name_successors(user)
        await self.statuses.clear(user)

    async def reached(self, guest: str) -> Sequence[GuestItem]:
        channels = [each.channel for each in await self.lists.of(guest)]
        return [GuestItem(f"#{each.name}", each.url(), "chat") for each in channels]

    async def promote_guest(self, guest: str, user: str) -> None:
        await EarlierImports(self._table).forget(guest, user)
        await self._authorship.forget(guest, user)
        await self.delete(guest)

    async def revocable(self, user: str) -> Sequence[Revocable]:
        return [
            Revocable(
                "webhooks",
                x.id,
                tr("Webhook “{name}” in #{channel}", name=x.name, channel=channel.name),
            )
            async for channel, x in self.webhooks.created_by(user)
        ]

    async def revoke(self, user: str, kept: Collection[str]) -> Mapping[str, int]:
        return {"webhooks": await self.webhooks.end_all(user, kept)}

    async def tokens_revoked(self, user: str, token_ids: Collection[str]) -> None:
        await self.webhooks.end_of_tokens(user, token_ids)

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        if await find_group(self._table, owner) and (channels := await self.of_groups.all(owner)):
            for channel in channels:
                name = "messages" if channel is channels[0] else f"messages-{channel.name}"
                yield ExportedFile(f"{name}.json", as_json(self._authorship.messages_in(channel)))
                async for file in self.attachments.export_channel(channel.id):
                    yield file
            return
        yield ExportedFile("messages.json", as_json(self._authorship.messages_of(owner)))
        created = self.webhooks.created_by(owner)
        if webhooks := [{"channel": x.name, "webhook": each} async for x, each in created]:
            yield json_file("webhooks.json", webhooks)
        if saved := await self.saved.of(owner):
            yield json_file("saved.json", [each.exported() for each in saved])
        if status := await self.statuses.of(owner):
            yield json_file("status.json", status.exported())
        async for file in self.attachments.export(owner):
            yield file

    async def restore(self, saved: Self, restoration: Restoration) -> None:
        if not restoration.folder:
            await self._restore.run(saved._restore, restoration)

    async def not_restored(self, saved: Self, owner: str) -> Sequence[str]:
        names = list(await super().not_restored(saved, owner))
        old, present = await saved.of_groups.find(owner), await self.of_groups.find(owner)
        if old and present:
            rows = channel_row(self._table, present.id), channel_row(saved._table, old.id)
            if await lacks_cells(*rows, MESSAGES) or await lacks_cells(*rows, REPLIES):
                names.append(f"deleted messages in #{old.name}")
        if await self._authorship.lacks_messages(saved._authorship, owner):
            names.append("deleted chat messages")
        return names

    def consequences(self, action: Action) -> AsyncIterator[Consequence]:
        return ChatConsequences(self._table, self.lists, self.of_groups, self.webhooks).of(action)

    def inheritance(self) -> Inheritance:
        # A user's messages stay, and the preview tells about a group's channel.
        return Inheritance()

    async def check_transfer(self, owner: str, new_owner: str) -> int:
        await self.of_groups.check_transfer(owner, new_owner)
        return 0  # Files in a channel count for their uploaders.

    async def hand_over(self, owner: str, new_owner: str) -> None:
        await self.of_groups.hand_over(owner, new_owner)

    async def delete(self, owner: str) -> None:
        await self._trash.forget_group(owner)
        await self.attachments.delete_unsent(owner)
        await self.statuses.clear(owner)
        await self.webhooks.end_all(owner)
        await EarlierImports(self._table).forget(owner)
        await self._authorship.forget(owner)
        await set_following(self._table, GENERAL_ID, owner, is_on=False)
        await self._indexer.request(self.lists.all_ever(owner))
        await super().delete(owner)

    async def empty_trash(self, key: str) -> None:
        await self._trash.purge(key)

    async def purge(self, key: str, *, is_urgent: bool) -> None:
        if is_urgent:
            if await self._common.jobs.find(CHANNEL_DELETION, key):
                await self._common.job_runner.run_now(CHANNEL_DELETION, key)
            await self.attachments.blobs.collect_now(channel_row(self._table, key))
        await self._indexer.purge(key)

    async def further_purge_keys(self) -> Sequence[str]:
        ids = {each.decode() for each in await DIRECTORY.open(self._table).values(WHOLE_ROW)}
        # The directory lacks deleted channels, and the conversations with deleted users.
        ids.update(await self._common.purging.requested_keys(self.name))
        ids.update([each.channel.id async for each in self._trash.latest()])
        for kind in (CHANNEL_DELETION, COLLECTION, INDEXING, SETTLING):
            ids.update([key async for key, _ in self._common.jobs.all(kind) if key])
        return sorted({GENERAL_ID, *ids})
