"""The `Mailbox` class: reads a mailbox's folders and messages, and holds the objects that change it."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from typing import Final, Generic, TypeVar

import msgspec
from attrs import field, frozen

from penncloud.platform.cache import memoized
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.records import Columns, Loaded, LogExpired
from penncloud.services.base.rights import Checked, Edit, Manage
from penncloud.services.mail.mailbox.additions import Additions, NewEntry
from penncloud.services.mail.mailbox.apart import INBOX_VIEW, is_apart
from penncloud.services.mail.mailbox.cells import (
    ANSWERED,
    BY_MESSAGE_ID,
    BY_POSITION,
    CHANGES,
    CONVERSATIONS,
    CUT_OFF,
    DELETED,
    DRAFT,
    FLAGGED,
    FOLDERS,
    FORWARDED,
    MAX_UID,
    MESSAGE_FLAGS,
    MESSAGES,
    OVERVIEW,
    PLACES,
    READING_PANE,
    SCHEDULED,
    SHARED,
    Change,
    Entry,
    MessageFlags,
    ReferenceKind,
    StoredMessage,
    counters_of,
    date_ms,
    is_unread,
    position_of,
    uid_at,
    wake_time,
)
from penncloud.services.mail.mailbox.delegates import DELEGATES, Delegate
from penncloud.services.mail.mailbox.editor import Editor
from penncloud.services.mail.mailbox.folder_list import FolderList
from penncloud.services.mail.mailbox.folders import (
    DRAFTS,
    INBOX,
    JUNK,
    SENT,
    Folder,
    find_folder,
    purpose_of,
)
from penncloud.services.mail.mailbox.labels import LABELS, Label, LabelList
from penncloud.services.mail.mailbox.references import References, mailbox_reference
from penncloud.services.mail.mailbox.row import MailboxRow
from penncloud.services.mail.mailbox.subscriptions import Subscriptions
from penncloud.services.mail.mailbox.threads import uids_of
from penncloud.services.mail.message.headers import decode_text
from penncloud.services.mail.message.summary import HEAD_BYTES, summarize
from penncloud.services.mail.storage.bodies import Bodies
from penncloud.store.table import PAGE_CELLS, Subscription

_MESSAGES_PER_PAGE: Final = 50
_MESSAGES_PER_READ: Final = 200
# Part of a message's cell that contains the flags, unless there are very many.
_FLAGS_BYTES: Final = 100
FIRST_FLAGS_PAGE: Final = 20
# Unread messages are searched among the newest ones.
_SEARCHED_FOR_UNREAD: Final = 500
_MESSAGE_OBJECTS_BYTES: Final = 600

# For the ids of existing folders. Naming their columns is half the work of an overview with many of them.
_stored_counters: Final = memoized(2048)(counters_of)

V = TypeVar("V")


@frozen
class FolderStatus:
    """A folder with its counters. `modseq` is its highest modification sequence (RFC 7162).

    `listed_uid` is the UID of the newest message that a mail client has listed; later ones are recent.
    `mailbox_version`: all changes of the mailbox up to this version were made before the folder was read.
    `unseen_deleted` are sorted UIDs. Only `shown_overview` finds them, if the folder `may_have_deleted` ones.
    """

    folder: Folder
    last_uid: int
    messages: int
    unseen: int
    listed_uid: int
    modseq: int
    mailbox_version: int
    may_have_deleted: bool = False
    unseen_deleted: Sequence[int] = ()

    @property
    def unread(self) -> int:
        return max(0, self.unseen - len(self.unseen_deleted))


@frozen
class Overview:
    """A mailbox's folders in creation order, and the owner's webmail display settings.

    `groups` and users may share a mailbox with the owner, see `shared_mailboxes`. For `stamp`, see
    `overview_stamp`. Both are empty unless they were requested `with_groups`.
    `delegates` includes expired ones until their job has run.
    With an `inbox_view`, `shown_overview` counts `unread_by_view` for the views that have mail of the inbox.
    """

    folders: list[FolderStatus]
    has_reading_pane: bool
    shows_conversations: bool
    groups: Sequence[str] = ()
    labels: Sequence[Label] = ()
    stamp: str = ""
    inbox_view: str = ""
    unread_by_view: Mapping[str, int] = field(factory=dict)
    delegates: Sequence[Delegate] = ()
    was_delegated: bool = False

    @property
    def inbox_unread(self) -> int:
        """The inbox's unread count, as all pages show it."""
        if self.inbox_view:
            return self.unread_by_view.get(self.inbox_view, 0)
        return find_status(self.folders, INBOX).unread


@frozen(cache_hash=True)
class MailboxMessage:
    """A message in a folder."""

    folder: str
    uid: int
    entry: Entry
    flags: frozenset[str]

    @property
    def unread(self) -> bool:
        return is_unread(self.flags)

    @property
    def is_deleted(self) -> bool:
        return DELETED in self.flags

    @property
    def is_draft(self) -> bool:
        return DRAFT in self.flags

    @property
    def is_answered(self) -> bool:
        return ANSWERED in self.flags

    @property
    def is_forwarded(self) -> bool:
        return FORWARDED.lower() in map(str.lower, self.flags)

    @property
    def is_starred(self) -> bool:
        return FLAGGED in self.flags

    @property
    def is_scheduled(self) -> bool:
        return SCHEDULED in self.flags and purpose_of(self.folder) == "scheduled"

    @property
    def wakes_at(self) -> int | None:
        """When a snoozed message returns to the inbox, in Unix seconds."""
        return wake_time(self.flags) if purpose_of(self.folder) == "snoozed" else None

    @property
    def is_outgoing(self) -> bool:
        """Whether the message is outgoing, so that lists show its recipients instead of its sender."""
        is_reminder = self.entry.reference == "sent" and (self.wakes_at or self.entry.first_date)
        return self.folder in (SENT, DRAFTS) or self.is_scheduled or bool(is_reminder)

    @property
    def junk_reason(self) -> str:
        """Why the message was delivered to Junk, while it is there."""
        value = self.entry.junk_reason.replace("\r\n", "")
        return decode_text(value.encode()) if self.folder == JUNK else ""

    @property
    def memory_bytes(self) -> int:
        """The estimated memory use of this object, for caches."""
        texts = len(msgspec.json.encode(self.entry)) + sum(map(len, self.flags))
        return _MESSAGE_OBJECTS_BYTES + 2 * texts

    @property
    def position(self) -> str:
        """The message's sort key by date and UID, which also serves as a paging cursor."""
        return position_of(date_ms(self.entry.date), self.uid)


@frozen
class Changes:
    """Changes of a folder after a modification sequence, up to `modseq`.

    `is_complete` is false if a part of the changes is no longer known. `sizes`: see `Change`.
    """

    changed: frozenset[int]
    deleted: frozenset[int]
    modseq: int
    is_complete: bool
    sizes: Mapping[int, int] = field(factory=dict)


class NoSuchEntry(PennCloudError):
    """The mailbox does not contain this message."""


class Mailbox(Generic[Checked]):
    """The mailbox of a user or group, see `MailboxAccess`. It is created when its folders are first read.

    Its parts change it, and raise MailboxClosed after its owner has left.
    """

    def __init__(self, row: MailboxRow[Checked], bodies: Bodies) -> None:
        self.name = row.owner
        self.row: Final = row
        self.environment = row.environment
        self.bodies = bodies

    @property
    def editor(self: Mailbox[Edit]) -> Editor:
        return Editor(self.row, self.folder_list, self.references, self.additions)

    @property
    def additions(self: Mailbox[Edit]) -> Additions:
        return Additions(self.row, self.folder_list, self.references, self.bodies)

    @property
    def folder_list(self: Mailbox[Edit]) -> FolderList:
        return FolderList(self.row)

    @property
    def label_list(self: Mailbox[Edit]) -> LabelList:
        return LabelList(self.row)

    @property
    def references(self: Mailbox[Edit]) -> References:
        return References(self.row, self.bodies)

    @property
    def subscriptions(self: Mailbox[Manage]) -> Subscriptions:
        return Subscriptions(self.row)

    @asynccontextmanager
    async def storing(
        self: Mailbox[Edit], content: AsyncIterator[bytes], reference: ReferenceKind = "inbox"
    ) -> AsyncIterator[NewEntry]:
        """Store a message body, and yield the new entry, which the `async with` block must add."""
        writer = await self.bodies.open()
        head = bytearray()
        try:
            async for piece in content:
                head += piece[: HEAD_BYTES - len(head)]
                await writer.write(piece)
        except BaseException:
            await writer.abort()
            raise
        await writer.finish([mailbox_reference(reference, self.name)])
        summary = await self.environment.run_in_thread(summarize, bytes(head), writer.size)
        yield NewEntry(writer.message_id, writer.message_id, summary, reference=reference)
        await writer.settle()

    async def folders(self) -> list[FolderStatus]:
        """Return all folders in the order of their creation."""
        return (await self.overview()).folders

    async def overview(self, *, with_groups: bool = False) -> Overview:
        """Return the folders and the webmail display settings, with one read.

        `with_groups` costs a cell for each mailbox that is shared with the owner.
        """
        loaded = await self._load_overview(with_groups)
        if not loaded[FOLDERS]:
            await self.row.open()
            loaded = await self._load_overview(with_groups)
        versions = [each.version for each in loaded.within(OVERVIEW)]
        version = max(versions)
        return Overview(
            [_status(each, loaded, version) for each in loaded[FOLDERS].value or ()],
            has_reading_pane=not loaded[READING_PANE],
            shows_conversations=not loaded[CONVERSATIONS],
            groups=loaded.within(SHARED).keys() if with_groups else (),
            labels=loaded[LABELS].value or (),
            stamp=overview_stamp(versions) if with_groups else "",
            delegates=loaded[DELEGATES].value or (),
            was_delegated=bool(loaded[DELEGATES]),
            inbox_view=loaded[INBOX_VIEW].value_or(""),
        )

    async def _load_overview(self, with_groups: bool) -> Loaded:
        if with_groups:
            return await self.row.load_all(OVERVIEW)
        return await self.row.load_around(OVERVIEW, SHARED)

    async def inbox_overview(self) -> Overview:
        """Like `overview` with groups, but labels and other folders may be left out to save time."""
        counters = counters_of(INBOX)
        loaded = await self.row.load(
            [FOLDERS, READING_PANE, CONVERSATIONS, INBOX_VIEW, *counters],
            [SHARED.first(PAGE_CELLS)],
        )
        folders, groups = loaded[FOLDERS].value, loaded.page(SHARED)
        if folders is None or groups.more:
            return await self.overview(with_groups=True)
        version = max(loaded[each].version for each in counters)
        return Overview(
            [_status(find_folder(folders, INBOX), loaded, version)],
            has_reading_pane=not loaded[READING_PANE],
            shows_conversations=not loaded[CONVERSATIONS],
            groups=groups.keys(),
            inbox_view=loaded[INBOX_VIEW].value_or(""),
        )

    async def labels(self) -> Sequence[Label]:
        return await self.row.get(LABELS) or ()

    async def folder(self, folder_id: str) -> FolderStatus:
        """Return the status of the folder with this id. Raises NoSuchFolder."""
        return find_status(await self.folders(), folder_id)

    async def page(
        self, folder_id: str, *, before: str = "", limit: int = 50
    ) -> tuple[list[MailboxMessage], bool]:
        """Return the newest messages by date, and whether there are more.

        `before` is the `position` of a message: return those that follow it in the list.
        """
        span = BY_POSITION.under(folder_id).before(before or None)
        page = await self.row.page(span, limit, reverse=True)
        messages = [
            MailboxMessage(folder_id, uid_at(position), entry, flags)
            for position, (flags, entry) in zip(page.keys(), page.values(), strict=True)
        ]
        return messages, page.more

    async def listed(
        self, places: Sequence[tuple[str, str]]
    ) -> dict[tuple[str, str], MailboxMessage]:
        """Fetch messages by (folder, date sort key) pairs, for a message list. Omit missing ones.

        They have the same form as those from `page`.
        """
        found = await self.row.get_many([BY_POSITION[each] for each in places])
        return {
            at: _message(at[0], uid_at(at[1]), stored)
            for at, stored in zip(places, found, strict=True)
            if stored
        }

    async def get(self, folder_id: str, uid: int) -> MailboxMessage:
        """Return a message. Raises NoSuchEntry."""
        stored = await self.row.get(MESSAGES[folder_id, uid])
        if stored is None:
            raise NoSuchEntry(tr("this message has been deleted"))
        return _message(folder_id, uid, stored)

    async def get_many(self, folder_id: str, uids: Sequence[int]) -> list[MailboxMessage]:
        """Return the messages with a few sorted `uids`, skipping messages that do not exist."""
        found = await self.row.select(MESSAGES.under(folder_id), uids)
        return [_message(folder_id, uid, stored) for uid, stored, _ in found]

    async def find(
        self, folder_id: str, message_id: str, kind: ReferenceKind = "inbox"
    ) -> list[int]:
        """Return the UIDs of the message with this Message-ID header in a folder. It may have copies."""
        threaded = await self.row.get(BY_MESSAGE_ID[message_id])
        return await uids_of(self.row, threaded, folder_id, kind)

    async def places(self, message_id: str) -> dict[str, list[int]]:
        """Return the UIDs of the message with this Message-ID header in all folders, by folder."""
        found: dict[str, list[int]] = {}
        if threaded := await self.row.get(BY_MESSAGE_ID[message_id]):
            for _, folder_id, uid in await self.row.keys(PLACES.under(threaded.id)):
                found.setdefault(folder_id, []).append(uid)
        return found

    async def unread(
        self, limit: int, among: int = _SEARCHED_FOR_UNREAD, inbox_view: str = ""
    ) -> list[MailboxMessage]:
        """Return up to `limit` unread messages from the newest `among` messages of the inbox."""
        found: list[MailboxMessage] = []
        dated, last, size = BY_POSITION.under(INBOX), None, limit
        while len(found) < limit and among > 0:
            page = await self.row.page(dated.before(last), min(size, among), reverse=True)
            messages = (_message(INBOX, uid_at(each.key), each.value) for each in page)
            found += (x for x in messages if x.unread and not is_apart(x.flags, inbox_view))
            if not page.more:
                break
            last, among, size = page[-1], among - len(page), max(_MESSAGES_PER_PAGE, 2 * size)
        return found[:limit]

    async def all(self, folder_id: str, first: int = 0) -> AsyncIterator[MailboxMessage]:
        """Yield the messages of a folder in the order of their UIDs, from `first` on."""
        columns = MESSAGES.under(folder_id)
        async for uid, (flags, entry), _ in self._between(columns, first, MAX_UID):
            yield MailboxMessage(folder_id, uid, entry, flags)

    async def entries(
        self, folder_id: str, first: int = 0, last: int = MAX_UID
    ) -> AsyncIterator[tuple[int, Entry]]:
        """Yield UID and entry of the messages from `first` to `last`."""
        async for uid, (_, entry), _ in self._between(MESSAGES.under(folder_id), first, last):
            yield uid, entry

    async def flags(
        self, folder_id: str, first: int = 0, last: int = MAX_UID
    ) -> AsyncIterator[MessageFlags]:
        """Yield the flags of the messages from `first` to `last`, in the order of their UIDs."""
        columns = MESSAGE_FLAGS.under(folder_id)
        async for uid, flags, version in self._between(columns, first, last, _FLAGS_BYTES):
            yield await self._flags(folder_id, uid, flags, version)

    async def newest_flags(self, folder_id: str) -> AsyncIterator[MessageFlags]:
        """Yield the flags of all messages, the last one first. Stopping early reads little."""
        columns, last, limit = MESSAGE_FLAGS.under(folder_id), None, FIRST_FLAGS_PAGE
        while True:
            page = await self.row.page(
                columns.before(last), limit, reverse=True, max_value=_FLAGS_BYTES
            )
            for each in page:
                yield await self._flags(folder_id, each.key, each.value, each.version)
            if not page.more:
                return
            last, limit = page[-1].key, min(4 * limit, _MESSAGES_PER_READ)

    async def received(
        self, folder_id: str, start_s: float, stop_s: float, at_most: int
    ) -> list[int] | None:
        """Return the UIDs of the messages with dates in a closed range, or None if there are too many."""
        first, last = position_of(date_ms(start_s), 0), position_of(date_ms(stop_s), MAX_UID)
        span = BY_POSITION.under(folder_id).since(first).through(last)
        found: list[int] = []
        async for page in self.row.pages(span, max_value=1):
            found += map(uid_at, page.keys())
            if found and len(found) > at_most:
                return None
        return found

    async def flags_of(self, folder_id: str, uids: Iterable[int]) -> list[MessageFlags]:
        """Return the flags of the messages with these UIDs in UID order, skipping missing messages."""
        return [each async for each in self.stream_flags(folder_id, uids)]

    async def stream_flags(
        self, folder_id: str, uids: Iterable[int]
    ) -> AsyncIterator[MessageFlags]:
        """Like `flags_of`, but yield the flags instead of holding them all in memory."""
        columns = MESSAGE_FLAGS.under(folder_id)
        async for batch in self.batches(uids, _MESSAGES_PER_READ):
            for uid, flags, version in await self.row.select(columns, batch, _FLAGS_BYTES):
                yield await self._flags(folder_id, uid, flags, version)

    def batches(self, uids: Iterable[int], size: int) -> AsyncIterator[Sequence[int]]:
        """Yield the UIDs in ascending batches, letting other requests run between the batches."""
        return self.row.batches(uids, size)

    async def _flags(
        self, folder_id: str, uid: int, flags: frozenset[str], version: int
    ) -> MessageFlags:
        """Return a message's flags from a truncated read, rereading the cell if they were cut off."""
        if flags is CUT_OFF:
            whole = await self.row.read(MESSAGE_FLAGS[folder_id, uid])
            flags, version = whole.value_or(CUT_OFF) - CUT_OFF, whole.version or version
        return MessageFlags(uid, flags, version)

    async def messages(
        self, folder_id: str, uids: Iterable[int]
    ) -> AsyncIterator[tuple[MessageFlags, Entry]]:
        """Yield the flags and entry for each of these UIDs in UID order, skipping missing messages."""
        columns = MESSAGES.under(folder_id)
        async for batch in self.batches(uids, _MESSAGES_PER_READ):
            for uid, (flags, entry), version in await self.row.select(columns, batch):
                yield MessageFlags(uid, flags, version), entry

    async def messages_after(
        self, folder_id: str, uid: int
    ) -> AsyncIterator[tuple[MessageFlags, Entry]]:
        """Yield flags and entries of the messages with greater UIDs, in their order."""
        later = self._between(MESSAGES.under(folder_id), uid + 1, MAX_UID)
        async for each, (flags, entry), version in later:
            yield MessageFlags(each, flags, version), entry

    async def _between(
        self, columns: Columns[int, V], first: int, last: int, max_value: int | None = None
    ) -> AsyncIterator[tuple[int, V, int]]:
        """Like `MailboxRow.select`, for a closed range of UIDs."""
        async for page in self.row.pages(
            columns.since(first).before(last + 1), max_value=max_value
        ):
            for uid, each in zip(page.keys(), page, strict=True):
                yield uid, each.value, each.version

    async def modseq(self, folder_id: str) -> int | None:
        """Return the modification sequence of a folder, or None if it is deleted or was never changed."""
        counters = counters_of(folder_id)
        slots = await self.row.read_many([counters.last_uid, counters.messages, counters.unseen])
        return max(each.version for each in slots) or None

    async def last_change(self, folder_id: str) -> tuple[int, int]:
        """Return the version of a folder's last change or 0, and the largest UID that was ever used."""
        counters = counters_of(folder_id)
        messages, last_uid = await self.row.read_many((counters.messages, counters.last_uid))
        return messages.version, last_uid.value_or(0)

    async def is_unchanged(self, folder_id: str, since: int) -> bool:
        """Return whether the folder is known to have no change after a modification sequence."""
        modseq = await self.modseq(folder_id)
        return modseq is not None and modseq <= since

    async def changed_since(self, folder_id: str, since: int, at_most: int) -> set[int] | None:
        """Return the UIDs of the messages that were added or changed after a modification sequence.

        Some may have been deleted. Returns None if the log does not reach back far enough, or if more than
        about `at_most` cells would have to be read.
        """
        found: set[int] = set()
        if not await self.is_unchanged(folder_id, since):
            changes = await self.changes(folder_id, since, at_most=at_most)
            if not changes.is_complete:
                return None
            found.update(changes.changed)
        # The log has no additions. But if a message is old, those before it were added even earlier.
        async for each in self.newest_flags(folder_id):
            if each.modseq <= since or len(found) > at_most:
                break
            found.add(each.uid)
        return None if len(found) > at_most else found

    async def changes(self, folder_id: str, since: int, *, at_most: int | None = None) -> Changes:
        """Return the changes of flags and the deletions after a modification sequence.

        The result is incomplete if the log has more than `at_most` cells for them and those of other folders.
        """
        changed: set[int] = set()
        deleted: set[int] = set()
        sizes: dict[int, int] = {}
        latest, count, is_complete = since, 0, True
        page_size = PAGE_CELLS if at_most is None else min(at_most + 1, PAGE_CELLS)
        while True:
            try:
                async for logged in CHANGES.follow(self.row, latest, page_size):
                    count += 1
                    if at_most is not None and count > at_most:
                        return Changes(frozenset(), frozenset(), since, is_complete=False)
                    change, latest = logged.value, logged.version
                    if change.folder == folder_id:
                        changed.update(change.changed)
                        deleted.update(change.deleted)
                        sizes.update(zip(change.deleted, change.sizes, strict=False))
            except LogExpired as expired:
                latest, is_complete = expired.floor, False
            else:
                return Changes(
                    frozenset(changed - deleted), frozenset(deleted), latest, is_complete, sizes
                )

    async def changes_by(self, operation: str, since: int) -> list[tuple[int, Change]]:
        """Return the change log entries of a `BulkChange` after version `since`, with their versions."""
        logged = self.row.scan(CHANGES.entries.after(since))
        return [(x.version, x.value) async for x in logged if x.value.operation == operation]

    def watch(self, callback: Callable[[int], None]) -> Subscription:
        """Call `callback` at every change of this mailbox."""
        return self.row.watch(callback)


# The type of `MailFeature.mailbox`, which opens the mailbox of an owner for work without a user.
OpenMailbox = Callable[[str], Mailbox[Manage]]


def overview_stamp(versions: Iterable[int]) -> str:
    """Return a change token for a mailbox, which differs whenever a message, folder or label changes.

    Unlike their highest version, the sum also changes when a cell is deleted.

    `versions` are those of the `OVERVIEW` cells.
    """
    return str(sum(versions))


def find_status(folders: Sequence[FolderStatus], folder_id: str) -> FolderStatus:
    """Return the status of the folder with this id. Raises NoSuchFolder."""
    folder = find_folder([each.folder for each in folders], folder_id)
    return next(each for each in folders if each.folder is folder)


def _status(folder: Folder, loaded: Loaded, mailbox_version: int) -> FolderStatus:
    last_uid, messages, unseen, kept, listed = map(loaded.__getitem__, _stored_counters(folder.id))
    modseq = max(last_uid.version, messages.version, unseen.version, 1)
    count = unseen.value_or(0)
    return FolderStatus(
        folder=folder,
        last_uid=last_uid.value_or(0),
        messages=messages.value_or(0),
        unseen=count,
        listed_uid=listed.value_or(0),
        modseq=modseq,
        mailbox_version=mailbox_version,
        may_have_deleted=count > 0 and kept.value != count,
    )


def _message(folder_id: str, uid: int, stored: StoredMessage) -> MailboxMessage:
    flags, entry = stored
    return MailboxMessage(folder_id, uid, entry, flags)
