"""Marks, moves, copies, replaces and deletes the messages in a mailbox."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Final

import msgspec
from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.idempotency import day_of
from penncloud.services.base.records import Slot
from penncloud.services.base.rights import Edit
from penncloud.services.identity.quotas import add_to_used
from penncloud.services.mail.mailbox.additions import Additions, NewEntry
from penncloud.services.mail.mailbox.cells import (
    ALL_COUNTERS,
    BY_MESSAGE_ID,
    CHANGES,
    DELETED,
    MESSAGES,
    SEEN,
    UNDO,
    Change,
    Entry,
    MessageFlags,
    ReadMessage,
    ReferenceKind,
    Revision,
    StoredMessage,
    ThreadedMessage,
    add_message,
    change_counters,
    change_message,
    delete_message,
    message_size,
)
from penncloud.services.mail.mailbox.delegates import ActionKind
from penncloud.services.mail.mailbox.folder_list import DELETED_FOLDERS, FolderList
from penncloud.services.mail.mailbox.folders import DRAFTS, INBOX, JUNK, purpose_of
from penncloud.services.mail.mailbox.former_places import forget_places, leave_place
from penncloud.services.mail.mailbox.labels import LabelList
from penncloud.services.mail.mailbox.marks import (
    TRAINING,
    TRAINING_JOB,
    SpamMarking,
    filed,
    judges,
    marked,
)
from penncloud.services.mail.mailbox.references import RELEASED, References
from penncloud.services.mail.mailbox.row import LATER, MailboxRow
from penncloud.services.mail.mailbox.sorting_requests import request_sorting
from penncloud.services.mail.mailbox.threads import Threads, stop_threading, uids_of
from penncloud.store.table import AppendCell, Conflict, StorageFailed, SubOperation, Unavailable

# Messages that one mutation changes. Moving so many out of Junk can take all of its operations.
FLAGS_PER_MUTATION: Final = 80
ENTRIES_PER_MUTATION: Final = 19
_LOOKUPS: Final = 10

_Rewrite = Callable[[frozenset[str], Entry], StoredMessage]


class OutdatedRevision(PennCloudError):
    """A newer save of this draft from the same browser has already arrived."""

    def __init__(self, stored: Revision) -> None:
        super().__init__("a newer version of the draft is stored")
        self.stored = stored


class ReplacedMeanwhile(PennCloudError):
    """The draft was replaced by another version after it was read."""

    def __init__(self) -> None:
        super().__init__(tr("this draft has just been saved elsewhere; please try again"))


@frozen
class StoredVersion:
    """The copies in a folder of the latest message with a Message-ID. There may be none."""

    threaded: Slot[ThreadedMessage]
    messages: Sequence[ReadMessage]

    @property
    def uids(self) -> list[int]:
        return [uid for uid, _, _ in self.messages]

    @property
    def uid(self) -> int | None:
        """The newest copy that no mail client has marked as deleted."""
        return max(
            (uid for uid, (flags, _), _ in self.messages if DELETED not in flags), default=None
        )

    @property
    def revision(self) -> Revision | None:
        return self.threaded.value.revision if self.threaded.value else None

    def check_revision(self, new: Revision | None) -> None:
        """Raise OutdatedRevision if the same form has saved a later version."""
        old = self.revision
        if old is None or new is None or (old.session, old.window) != (new.session, new.window):
            return
        if 0 < new.changed_ms < old.changed_ms:
            raise OutdatedRevision(old)


@frozen
class Editor:
    """Changes the messages of one mailbox. Each mutation also updates the counters and the change log."""

    _row: MailboxRow[Edit]
    _folder_list: FolderList
    _references: References
    _additions: Additions

    async def find_version(
        self, folder_id: str, message_id: str, kind: ReferenceKind = "inbox"
    ) -> StoredVersion:
        """Find the current version of a draft, by Message-ID, in a folder. Raises ReplacedMeanwhile.

        The result has the folder's copies of the latest message with this Message-ID.
        """
        threaded = await self._row.read(BY_MESSAGE_ID[message_id])
        for _ in range(_LOOKUPS):
            uids = await uids_of(self._row, threaded.value, folder_id, kind)
            messages = await self._row.select(MESSAGES.under(folder_id), uids)
            if messages or threaded.value is None:
                return StoredVersion(threaded, messages)
            # A message that is replaced between the reads must not appear to be gone.
            before, threaded = threaded, await self._row.read(BY_MESSAGE_ID[message_id])
            if threaded.version == before.version:
                return StoredVersion(threaded, ())
        raise ReplacedMeanwhile

    @retry_on_conflict
    async def replace(
        self,
        folder_id: str,
        new_entry: NewEntry,
        kind: ReferenceKind = "inbox",
        expected: StoredVersion | None = None,
    ) -> int:
        """Add a message to a folder and delete the previous one with this Message-ID. Return the new UID.

        Both happen in one mutation. `kind` is the reference of the previous one.
        Raises OutdatedRevision, the errors of `Additions`, and ReplacedMeanwhile if the previous one is not
        the `expected` one. Raises PrivateLink.
        """
        await self._additions.withholding.refuse_private(new_entry.id)
        previous = expected or await self.find_version(
            folder_id, new_entry.summary.message_id, kind
        )
        previous.check_revision(new_entry.revision)
        messages = previous.messages
        deleted, operations = self._delete_operations(folder_id, messages)
        freed = sum(entry.size for entry in deleted.values())
        threads = await Threads.of(self._row, [new_entry.summary])
        operations = [
            *await self._folder_list.conditions(folder_id),
            previous.threaded.if_unchanged(),
            *self._additions.operations(folder_id, new_entry, threads),
            *operations,
            *change_counters(folder_id, [new_entry.flags], _flags(messages)),
            *add_to_used(new_entry.summary.size - freed),
        ]
        if deleted:
            operations.append(self._log_removal(folder_id, deleted))
        try:
            result = await self._row.change(operations)
        except Conflict:
            await self._additions.check_not_expired([new_entry])
            if expected:
                raise ReplacedMeanwhile from None
            raise
        if folder_id == DRAFTS:
            await self._log_loss("edited", folder_id, deleted.values())
        await self._references.release_deleted(deleted.values())
        return result.sums[0]

    async def change_flags(
        self,
        folder_id: str,
        uids: Iterable[int],
        change: Callable[[frozenset[str]], frozenset[str]],
        *,
        unchanged_since: int | None = None,
        operation: str = "",
    ) -> tuple[list[MessageFlags], list[int]]:
        """Replace the flags of messages by the result of `change`. Return the flags of the existing messages.

        Messages that were changed after `unchanged_since` stay as they are. Their UIDs are returned, too.
        `operation`: see `Change`.
        """
        changed: list[MessageFlags] = []
        refused: list[int] = []
        added: set[str] = set()

        def noting_added(old: frozenset[str]) -> frozenset[str]:
            new = change(old)
            added.update(new - old)
            return new

        async for batch in self._row.batches(uids, FLAGS_PER_MUTATION):
            batch_changed, batch_refused = await self._change_flags(
                folder_id, batch, noting_added, unchanged_since, operation
            )
            changed += batch_changed
            refused += batch_refused
        await LabelList(self._row).adopt(added)
        return changed, refused

    @retry_on_conflict
    async def _change_flags(
        self,
        folder_id: str,
        uids: Sequence[int],
        change: Callable[[frozenset[str]], frozenset[str]],
        unchanged_since: int | None,
        operation: str,
    ) -> tuple[list[MessageFlags], list[int]]:
        unchanged: list[MessageFlags] = []
        refused: list[int] = []
        changed: dict[int, frozenset[str]] = {}
        operations: list[SubOperation] = []
        replaced: list[frozenset[str]] = []
        subjects: dict[ActionKind, list[str]] = {"read": [], "marked": []}
        for message in await self._row.select(MESSAGES.under(folder_id), uids):
            uid, (old, entry), modseq = message
            if unchanged_since is not None and modseq > unchanged_since:
                refused.append(uid)
                continue
            new = change(old)
            if new == old:
                unchanged.append(MessageFlags(uid, old, modseq))
                continue
            changed[uid] = new
            replaced.append(old)
            subjects["read" if new - old == {SEEN} else "marked"].append(entry.subject)
            operations += change_message(folder_id, message, new)
        if not changed:
            return unchanged, refused
        operations += change_counters(folder_id, changed.values(), replaced)
        operations.append(_log(Change(folder_id, self._row.now(), list(changed), [], operation)))
        version = (await self._row.change(operations)).version
        for kind, some in subjects.items():
            await self._row.log_action(kind, folder_id, some)
        found = [*unchanged, *(MessageFlags(uid, new, version) for uid, new in changed.items())]
        return sorted(found, key=lambda each: each.uid), refused

    async def mark(self, folder_id: str, uids: Iterable[int], *, unread: bool) -> None:
        """Mark messages as unread or read."""
        await self.change_flags(
            folder_id, uids, lambda flags: marked(flags, SEEN, is_set=not unread)
        )

    async def move(
        self,
        folder_id: str,
        uids: Iterable[int],
        target: str,
        *,
        operation: str = "",
        adapts_flags: bool = False,
        rewrite: _Rewrite | None = None,
    ) -> dict[int, int]:
        """Move messages to another folder. Return a map from old to new UIDs. Raises NoSuchFolder.

        `operation`: see `Change`. `adapts_flags`: see `filed`; mail clients do that themselves.
        `rewrite` returns the flags and the entry that a message has in the target.
        """
        new_uids: dict[int, int] = {}
        async for batch in self._row.batches(uids, ENTRIES_PER_MUTATION):
            new_uids |= await self._transfer(
                folder_id,
                batch,
                target,
                operation,
                is_copy=False,
                adapts_flags=adapts_flags,
                rewrite=rewrite,
            )
        await self._follow_scheduled(folder_id, target)
        return new_uids

    async def copy(
        self, folder_id: str, uids: Iterable[int], target: str, rewrite: _Rewrite | None = None
    ) -> dict[int, int]:
        """Copy messages to a folder. Return a map from old to new UIDs. Raises NoSuchFolder."""
        new_uids: dict[int, int] = {}
        async for batch in self._row.batches(uids, ENTRIES_PER_MUTATION):
            new_uids |= await self._transfer(
                folder_id, batch, target, "", is_copy=True, rewrite=rewrite
            )
        return new_uids

    @retry_on_conflict
    async def _transfer(
        self,
        folder_id: str,
        uids: Sequence[int],
        target: str,
        operation: str,
        *,
        is_copy: bool,
        adapts_flags: bool = False,
        rewrite: _Rewrite | None = None,
    ) -> dict[int, int]:
        operations = await self._folder_list.conditions(target)
        messages = await self._row.select(MESSAGES.under(folder_id), uids)
        now = self._row.now()
        moved_by = (operation, folder_id) if operation else None
        moved: dict[int, Entry] = {}
        added: list[frozenset[str]] = []
        is_undo = operation == UNDO
        teaches = judges(target, folder_id) if is_undo else judges(folder_id, target)
        for message in messages:
            uid, (flags, entry), version = message
            if is_copy:
                operations.append(MESSAGES[folder_id, uid].if_version(version))
                entry = msgspec.structs.replace(entry, former_places=())
            else:
                entry, recorded = leave_place(entry, folder_id, uid)
                operations += delete_message(folder_id, message) + recorded
            moved_entry = msgspec.structs.replace(entry, added=now, moved=moved_by)
            if adapts_flags:
                flags = filed(flags, folder_id, target, is_undo=is_undo)
            if rewrite is not None:
                flags, moved_entry = rewrite(flags, moved_entry)
            added.append(flags)
            operations += add_message(target, moved_entry, flags)
            if teaches:
                operations.append(
                    TRAINING[day_of(now), entry.id].put(SpamMarking(target == JUNK, is_undo))
                )
            moved[uid] = entry
        if not messages:
            return {}
        operations += change_counters(target, added)
        if is_copy:
            operations += add_to_used(sum(entry.size for entry in moved.values()))
        else:
            operations += change_counters(folder_id, removed=_flags(messages))
            operations.append(self._log_removal(folder_id, moved, operation, is_move=True))
        sums = (await self._row.change(operations)).sums
        subjects = [each.subject for each in moved.values()]
        await self._row.log_action("copied" if is_copy else "moved", target, subjects)
        if teaches:
            await self._row.jobs.report_change(TRAINING_JOB, self._row.owner)
        if target == INBOX and not is_undo:
            await request_sorting(self._row, sums[: len(moved)])
        return dict(zip(moved, sums, strict=False))

    async def delete(self, folder_id: str, uids: Iterable[int]) -> list[int]:
        """Delete messages, and the bodies that nothing else uses. Return the deleted UIDs."""
        deleted: list[int] = []
        async for batch in self._row.batches(uids, ENTRIES_PER_MUTATION):
            entries = await self._delete_batch(folder_id, batch)
            deleted += entries
            await self._references.release_deleted(entries.values())
        await self._follow_scheduled(folder_id)
        return deleted

    async def take_out(self, folder_id: str, uid: int, *more: SubOperation) -> None:
        """Delete a message and apply `more` in one mutation. If the message is gone, do nothing."""
        entries = await self._delete_batch(folder_id, [uid], *more)
        await self._references.release_deleted(entries.values())

    async def _follow_scheduled(self, *changed_folders: str) -> None:
        """Let a group's members see at once that a scheduled reply is canceled, or waits again."""
        if "scheduled" in map(purpose_of, changed_folders):
            with suppress(Unavailable, StorageFailed):  # Maintenance requests it, too.
                await self._row.jobs.schedule(LATER, self._row.owner)

    @retry_on_conflict
    async def _delete_batch(
        self, folder_id: str, uids: Sequence[int], *more: SubOperation
    ) -> dict[int, Entry]:
        messages = await self._row.select(MESSAGES.under(folder_id), uids)
        if not messages:
            return {}
        deleted, operations = self._delete_operations(folder_id, messages)
        operations += await stop_threading(self._row, folder_id, deleted)
        operations += change_counters(folder_id, removed=_flags(messages))
        operations += add_to_used(-sum(entry.size for entry in deleted.values()))
        operations.append(self._log_removal(folder_id, deleted))
        await self._row.change([*operations, *more])
        await self._log_loss("deleted", folder_id, deleted.values())
        return deleted

    async def _log_loss(self, kind: ActionKind, folder_id: str, entries: Iterable[Entry]) -> None:
        """Log the messages that a delegate has replaced or deleted, except for the saves of new drafts."""
        if delegate := self._row.delegate:
            lost = [x.subject for x in entries if folder_id != DRAFTS or x.filed < delegate.since]
            await self._row.log_action(kind, folder_id, lost)

    async def delete_folder(self, folder_id: str) -> None:
        """Delete a folder with its messages, but not the folders in it. Raises NoSuchFolder, BadFolder."""
        await self._folder_list.remove(folder_id)
        await self.empty_removed_folder(folder_id)

    async def empty_removed_folder(self, folder_id: str) -> None:
        remaining = self._row.scan(MESSAGES.under(folder_id), max_value=0)
        await self.delete(folder_id, [each.key async for each in remaining])
        await self._row.even_if_closed.delete_all(ALL_COUNTERS.under(folder_id))
        await self._row.even_if_closed.delete(DELETED_FOLDERS[folder_id])

    def _delete_operations(
        self, folder_id: str, messages: Iterable[ReadMessage]
    ) -> tuple[dict[int, Entry], list[SubOperation]]:
        """Return the entries of messages by UID, and the operations that delete the messages."""
        operations: list[SubOperation] = []
        deleted: dict[int, Entry] = {}
        for message in messages:
            uid, (_, entry), _ = message
            deleted[uid] = entry
            operations += delete_message(folder_id, message) + forget_places(entry)
            operations.append(RELEASED[entry.id, entry.reference].mark())
        return deleted, operations

    def _log_removal(
        self,
        folder_id: str,
        entries: Mapping[int, Entry],
        operation: str = "",
        *,
        is_move: bool = False,
    ) -> AppendCell:
        sizes = list(map(message_size, entries.values()))
        return _log(
            Change(
                folder=folder_id,
                time=self._row.now(),
                changed=[],
                deleted=list(entries),
                operation=operation,
                sizes=sizes,
                is_move=is_move,
            )
        )


def _log(change: Change) -> AppendCell:
    return CHANGES.entries.append(change)


def _flags(messages: Iterable[ReadMessage]) -> list[frozenset[str]]:
    return [flags for _, (flags, _), _ in messages]
