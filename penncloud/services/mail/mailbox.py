"""Changes of mailboxes: deliveries, flags, moved and deleted messages, folders, imports."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Final

import msgspec
from attrs import frozen
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.services.base.concurrency import gather, retry_on_conflict
from penncloud.services.base.idempotency import IdempotencyMarks, day_of
from penncloud.services.identity.quotas import add_to_used
from penncloud.services.mail import tombstones
from penncloud.services.mail.bodies import Bodies
from penncloud.services.mail.folders import (
    DEFAULT_FOLDERS,
    JUNK,
    TRASH,
    Folder,
    NoSuchFolder,
    add_folder,
    find_folder,
    remove_folder,
    rename_folder,
)
from penncloud.services.mail.mailbox_cells import (
    CHANGE,
    CHANGE_START,
    DELETED_FOLDER,
    FOLDERS,
    FORMAT,
    FORMAT_VERSION,
    LAST_CREATED,
    MAX_UID,
    READING_PANE,
    RECIPIENTS,
    RELEASED,
    SEEN,
    Change,
    Entry,
    ReferenceKind,
    ThreadedMessage,
    add_message,
    at_column,
    at_prefix,
    change_counters,
    change_message,
    counter_column,
    decode_message,
    delete_message,
    flags_of,
    imported_column,
    message_column,
    mid_column,
    released_column,
    uid_of,
)
from penncloud.services.mail.mailbox_reader import (
    MailboxReader,
    MessageFlags,
    batches,
    decode_folders,
)
from penncloud.services.mail.summary import Summary
from penncloud.services.mail.training import TrainingRequests
from penncloud.store.table import (
    AppendCell,
    Cell,
    Conflict,
    DeleteCell,
    IfValue,
    IfVersion,
    PutCell,
    SubOperation,
    Table,
    delete_all,
    prefix_stop,
    scan_all,
)

# Messages that are delivered or imported at once. One mutation may have 256 sub-operations.
MAX_ADDED: Final = 15
MAX_IMPORTED: Final = 25

# Messages that one mutation changes.
_FLAGS_PER_MUTATION: Final = 80
_ENTRIES_PER_MUTATION: Final = 19
# Message-IDs that are looked up to find the parent of a message.
_MAX_PARENT_LOOKUPS: Final = 6
# Programs that were offline for longer have to compare all messages.
_KEEP_CHANGES_S: Final = 30 * 86400.0
_CHANGES_PER_CLEANUP: Final = 200
# Messages are deleted this time after they were added to Junk or Trash.
EXPIRE_DAYS: Final = 30


@frozen
class RecipientCount:
    """Number of recipients of a user's mail on one day, and the version of the cell."""

    day: int
    count: int
    version: int


@frozen
class NewEntry:
    """A message to add to a mailbox.

    `token` identifies the delivery, so that repeating it does not add a second entry. `token_is_digest`: it
    is derived from the content, so another message can have the same one. `reference` is the kind of the
    reference to the body, see `mailbox_reference`: the author's copy has one of its own, because the same
    message may also be delivered to the author.
    """

    token: str
    id: str  # of the message in `bodies`
    summary: Summary
    return_path: str | None = None
    token_is_digest: bool = False
    reference: ReferenceKind = "inbox"
    flags: frozenset[str] = frozenset()
    date: float | None = None  # Unix seconds; None: now


class Mailbox(MailboxReader):
    """Reads and changes one user's mailbox."""

    log = Logger()

    def __init__(self, table: Table, bodies: Bodies, environment: Environment, name: str) -> None:
        super().__init__(table, environment, name)
        self._bodies = bodies
        self._delivered = IdempotencyMarks(table, self._row, b"delivered/", environment.now)
        self._answered = IdempotencyMarks(table, self._row, b"answered/", environment.now)
        self.training = TrainingRequests(table, self._row, environment.now)

    # -- folders ---------------------------------------------------------------------------------

    @retry_on_conflict
    async def create_folder(self, name: str, *, is_subscribed: bool = True) -> Folder:
        """Raises BadFolder."""
        # A folder that gets the name of an earlier one needs a greater UIDVALIDITY (RFC 9051, 2.3.1.1).
        last = await self._table.get(self._row, LAST_CREATED)
        created = max(int(self._environment.now()), int(last.value) + 1 if last else 0)
        new = Folder(self._environment.entropy(5).hex(), name, created, is_subscribed=is_subscribed)
        await self._try_to_change_folders(
            lambda folders: add_folder(folders, new),
            IfVersion(LAST_CREATED, last.version if last else 0),
            PutCell(LAST_CREATED, b"%d" % created),
        )
        return new

    async def rename_folder(self, folder_id: str, name: str) -> None:
        """Rename a folder and the folders in it. Raises NoSuchFolder, BadFolder."""
        await self._change_folders(lambda folders: rename_folder(folders, folder_id, name))

    @retry_on_conflict
    async def set_listed(self, folder_id: str, uid: int) -> int:
        """Record that a mail program has listed a folder up to this UID. Return the previous one."""
        column = counter_column(folder_id, "listed-uid")
        cell = await self._table.get(self._row, column)
        previous = 0 if cell is None else int(cell.value)
        if uid > previous:
            await self._table.put_if_version(
                self._row, column, cell.version if cell else 0, b"%d" % uid
            )
        return previous

    async def subscribe(self, folder_id: str, *, is_subscribed: bool) -> None:
        """Set whether mail programs show the folder. Raises NoSuchFolder."""

        def change(folders: Sequence[Folder]) -> list[Folder]:
            find_folder(folders, folder_id)
            return [
                msgspec.structs.replace(each, is_subscribed=is_subscribed)
                if each.id == folder_id
                else each
                for each in folders
            ]

        await self._change_folders(change)

    async def set_reading_pane(self, *, is_shown: bool) -> None:
        """Set whether webmail shows messages next to the list, on wide screens."""
        if is_shown:
            await self._table.delete(self._row, READING_PANE)
        else:
            await self._table.put(self._row, READING_PANE, b"off")

    async def delete_folder(self, folder_id: str) -> None:
        """Delete a folder with its messages, but not the folders in it. Raises NoSuchFolder, BadFolder."""
        await self._change_folders(
            lambda folders: remove_folder(folders, folder_id),
            PutCell(DELETED_FOLDER + folder_id.encode(), b""),
        )
        await self._empty_deleted_folder(folder_id)

    async def _empty_deleted_folder(self, folder_id: str) -> None:
        uids = [each.uid async for each in self.flags(folder_id)]
        await self.delete(folder_id, uids)
        counters = counter_column(folder_id, "")
        await delete_all(self._table, self._row, counters, prefix_stop(counters))
        await self._table.delete(self._row, DELETED_FOLDER + folder_id.encode())

    @retry_on_conflict
    async def _change_folders(
        self, change: Callable[[Sequence[Folder]], list[Folder]], *operations: SubOperation
    ) -> None:
        await self._try_to_change_folders(change, *operations)

    async def _try_to_change_folders(
        self, change: Callable[[Sequence[Folder]], list[Folder]], *operations: SubOperation
    ) -> None:
        """Raises Conflict."""
        cell = await self._folders_cell()
        folders = msgspec.json.encode(change(decode_folders(cell)))
        await self._table.mutate(
            self._row,
            [IfVersion(FOLDERS, cell.version), PutCell(FOLDERS, folders), *operations],
        )

    async def _folder_condition(self, folder_id: str) -> SubOperation:
        """Return a condition for adding messages to a folder. Raises NoSuchFolder."""
        if folder_id in DEFAULT_FOLDERS:
            return IfValue(FORMAT, FORMAT_VERSION)
        cell = await self._folders_cell()
        if not find_folder(decode_folders(cell), folder_id).is_selectable:
            raise NoSuchFolder("this folder cannot contain messages")
        return IfVersion(FOLDERS, cell.version)

    # -- deliveries ------------------------------------------------------------------------------

    @retry_on_conflict
    async def add(self, folder_id: str, new_entry: NewEntry) -> int | None:
        """Add a message to a folder and return its UID, or None if the delivery was completed before.

        The body needs a reference, see `mailbox_reference`. Raises NoSuchFolder, MessageExpired.
        """
        try:
            return (await self.add_all([(folder_id, new_entry)]))[0]
        except Conflict:
            if await self._is_repeated(new_entry):
                return None
            if await tombstones.has_tombstone(self._table, self._row, new_entry.id):
                raise tombstones.MessageExpired from None
            await self._upgrade()
            raise

    async def add_all(self, new_entries: Sequence[tuple[str, NewEntry]]) -> Sequence[int]:
        """Add up to `MAX_ADDED` messages with different tokens to folders, and return their UIDs.

        All are added or none. Raises Conflict if one of them cannot be added; `add` tells why. Raises
        NoSuchFolder.
        """
        ancestors = await self._find_ancestors(each.summary for _, each in new_entries)
        operations: list[SubOperation] = []
        unread: dict[str, list[bool]] = {}
        for folder_id, each in new_entries:
            operations += self._delivered.put(each.token, each.id.encode())
            operations += self._add_entry(folder_id, each, ancestors)
            unread.setdefault(folder_id, []).append(SEEN not in each.flags)
        for folder_id, messages in unread.items():
            operations.append(await self._folder_condition(folder_id))
            operations += change_counters(folder_id, len(messages), sum(messages))
        operations += add_to_used(sum(each.summary.size for _, each in new_entries))
        return (await self._table.mutate(self._row, operations)).sums[: len(new_entries)]

    @retry_on_conflict
    async def replace(self, folder_id: str, new_entry: NewEntry) -> int:
        """Add a message to a folder and delete the previous one with this Message-ID. Return the new UID.

        Both happen in one mutation. The body needs a reference, see `mailbox_reference`. Raises NoSuchFolder,
        MessageExpired.
        """
        message_id = new_entry.summary.message_id
        threaded = await self._table.get(self._row, mid_column(message_id))
        uids = await self._uids_of(folder_id, threaded)
        cells = await self._selected(folder_id, uids)
        deleted, operations = self._delete_operations(folder_id, cells)
        unread = (SEEN not in new_entry.flags) - _unread(cells)
        freed = sum(entry.size for entry in deleted.values())
        ancestors = await self._find_ancestors([new_entry.summary])
        operations = [
            await self._folder_condition(folder_id),
            IfVersion(mid_column(message_id), threaded.version if threaded else 0),
            *self._add_entry(folder_id, new_entry, ancestors),
            *operations,
            *change_counters(folder_id, 1 - len(deleted), unread),
            *add_to_used(new_entry.summary.size - freed),
        ]
        if deleted:
            operations.append(self._log_change(folder_id, deleted=list(deleted)))
        try:
            result = await self._table.mutate(self._row, operations)
        except Conflict:
            if await tombstones.has_tombstone(self._table, self._row, new_entry.id):
                raise tombstones.MessageExpired from None
            await self._upgrade()
            raise
        await self._try_release_bodies(deleted.values())
        return result.sums[0]

    def _add_entry(
        self, folder_id: str, new_entry: NewEntry, ancestors: dict[str, ThreadedMessage]
    ) -> list[SubOperation]:
        """Return the operations that add an entry. Add the message to `ancestors`, see `_find_ancestors`."""
        summary, id_ = new_entry.summary, new_entry.id
        parent = next((ancestors[each] for each in _parents(summary) if each in ancestors), None)
        now = self._environment.now()
        entry = Entry(
            id=id_,
            parent=parent.id if parent else "0",
            thread=parent.thread if parent else id_,
            sender=summary.sender,
            to=summary.to,
            subject=summary.subject,
            date=now if new_entry.date is None else new_entry.date,
            snippet=summary.snippet,
            size=summary.size,
            message_id=summary.message_id,
            has_attachments=summary.has_attachments,
            return_path=new_entry.return_path,
            is_external=summary.is_external,
            reference=new_entry.reference,
            sent=summary.sent,
            added=None if new_entry.date is None else now,
            fields=summary.fields,
        )
        operations = [
            tombstones.if_no_tombstone(id_),
            *add_message(folder_id, entry, new_entry.flags),
        ]
        if summary.message_id:
            threaded = ancestors[summary.message_id] = ThreadedMessage(id_, entry.thread)
            operations.append(
                PutCell(mid_column(summary.message_id), msgspec.json.encode(threaded))
            )
        return operations

    async def _is_repeated(self, new_entry: NewEntry) -> bool:
        mark = await self._delivered.find(new_entry.token)
        if mark is None:
            return False
        if not new_entry.token_is_digest or await self.has_reference("inbox", mark.value.decode()):
            return True
        # The user has deleted the message. A duplicate is better than a lost message.
        await self._table.delete(self._row, mark.col)
        return False

    async def forget_deliveries(self, tokens: Collection[str]) -> None:
        """Treat further deliveries with these tokens as new ones."""
        await self._delivered.delete(tokens)

    async def _find_ancestors(self, summaries: Iterable[Summary]) -> dict[str, ThreadedMessage]:
        """Return the messages that these reply to and that are in this mailbox, by Message-ID."""
        ids = list(dict.fromkeys(each for summary in summaries for each in _parents(summary)))
        cells = await gather(self._table.get(self._row, mid_column(each)) for each in ids)
        return {
            id_: msgspec.json.decode(cell.value, type=ThreadedMessage)
            for id_, cell in zip(ids, cells, strict=True)
            if cell is not None
        }

    async def was_added(self, token: str) -> bool:
        """Return whether a delivery with this token was completed in the last days."""
        return await self._delivered.find(token) is not None

    async def has_reference(self, reference: ReferenceKind, message_id: str) -> bool:
        """Return whether an entry has this reference to the body of a message."""
        prefix = at_prefix(message_id, reference)
        page = await self._table.scan(self._row, prefix, prefix_stop(prefix), limit=1)
        return bool(page.cells)

    async def put_tombstone(self, message_id: str) -> None:
        """Prevent that this message is added from now on. `has` tells whether it was added before."""
        await tombstones.put_tombstone(self._table, self._row, message_id)

    # -- imports ---------------------------------------------------------------------------------

    @retry_on_conflict
    async def add_imported(self, folder_id: str, new_entries: Sequence[NewEntry]) -> set[str]:
        """Add up to `MAX_IMPORTED` messages to a folder, in this order. Return the ids of the added ones.

        The others were imported before: unlike deliveries, imports are never forgotten, even if the message
        is deleted. Raises NoSuchFolder, MessageExpired.
        """
        were_imported = await gather(self.was_imported(each.token) for each in new_entries)
        new = {
            each.token: each
            for each, was_imported in zip(new_entries, were_imported, strict=True)
            if not was_imported
        }
        if not new:
            return set()
        ancestors = await self._find_ancestors(each.summary for each in new.values())
        operations = [await self._folder_condition(folder_id)]
        for each in new.values():
            mark = imported_column(each.token)
            operations += [IfVersion(mark, 0), PutCell(mark, b"")]
            operations += self._add_entry(folder_id, each, ancestors)
        unread = sum(SEEN not in each.flags for each in new.values())
        operations += change_counters(folder_id, len(new), unread)
        operations += add_to_used(sum(each.summary.size for each in new.values()))
        ids = {each.id for each in new.values()}
        try:
            await self._table.mutate(self._row, operations)
        except Conflict:
            if any(
                await gather(tombstones.has_tombstone(self._table, self._row, id_) for id_ in ids)
            ):
                raise tombstones.MessageExpired from None
            await self._upgrade()
            raise
        return ids

    async def was_imported(self, token: str) -> bool:
        """Return whether a message whose token is or begins with `token` was ever imported."""
        start = imported_column(token)
        page = await self._table.scan(self._row, start, prefix_stop(start), limit=1)
        return bool(page.cells)

    # -- changes ---------------------------------------------------------------------------------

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
        for batch in batches(uids, _FLAGS_PER_MUTATION):
            batch_changed, batch_refused = await self._change_flags(
                folder_id, batch, change, unchanged_since, operation
            )
            changed += batch_changed
            refused += batch_refused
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
        unread = 0
        for cell in await self._selected(folder_id, uids):
            uid, (old, entry) = uid_of(cell), decode_message(cell)
            if unchanged_since is not None and cell.version > unchanged_since:
                refused.append(uid)
                continue
            new = change(old)
            if new == old:
                unchanged.append(MessageFlags(uid, old, cell.version))
                continue
            changed[uid] = new
            unread += (SEEN not in new) - (SEEN not in old)
            operations += change_message(folder_id, cell, entry, new)
        if not changed:
            return unchanged, refused
        operations += change_counters(folder_id, 0, unread)
        operations.append(self._log_change(folder_id, changed=list(changed), operation=operation))
        version = (await self._table.mutate(self._row, operations)).version
        found = [*unchanged, *(MessageFlags(uid, new, version) for uid, new in changed.items())]
        return sorted(found, key=lambda each: each.uid), refused

    async def mark(self, folder_id: str, uids: Iterable[int], *, unread: bool) -> None:
        """Mark messages as unread or read."""
        seen = frozenset({SEEN})
        await self.change_flags(
            folder_id, uids, lambda flags: flags - seen if unread else flags | seen
        )

    async def move(
        self, folder_id: str, uids: Iterable[int], target: str, *, operation: str = ""
    ) -> dict[int, int]:
        """Move messages to another folder. Return the new UIDs by the old ones. Raises NoSuchFolder.

        `operation`: see `Change`.
        """
        return await self._transfer(folder_id, uids, target, is_copy=False, operation=operation)

    async def copy(self, folder_id: str, uids: Iterable[int], target: str) -> dict[int, int]:
        """Copy messages to a folder. Return the new UIDs by the old ones. Raises NoSuchFolder."""
        return await self._transfer(folder_id, uids, target, is_copy=True)

    async def _transfer(
        self,
        folder_id: str,
        uids: Iterable[int],
        target: str,
        *,
        is_copy: bool,
        operation: str = "",
    ) -> dict[int, int]:
        new_uids: dict[int, int] = {}
        for batch in batches(uids, _ENTRIES_PER_MUTATION):
            new_uids |= await self._transfer_batch(folder_id, batch, target, is_copy, operation)
        return new_uids

    @retry_on_conflict
    async def _transfer_batch(
        self, folder_id: str, uids: Sequence[int], target: str, is_copy: bool, operation: str
    ) -> dict[int, int]:
        operations = [await self._folder_condition(target)]
        cells = await self._selected(folder_id, uids)
        now = self._environment.now()
        moved_by = (operation, folder_id) if operation else None
        size = 0
        for cell in cells:
            flags, entry = decode_message(cell)
            if is_copy:
                operations.append(IfVersion(cell.col, cell.version))
            else:
                operations += delete_message(folder_id, cell, entry)
            moved_entry = msgspec.structs.replace(entry, added=now, moved=moved_by)
            operations += add_message(target, moved_entry, flags)
            if JUNK in (folder_id, target) and target not in (folder_id, TRASH):
                operations.append(self.training.put(entry.id, is_spam=target == JUNK))
            size += entry.size
        if not cells:
            return {}
        moved, unread = list(map(uid_of, cells)), _unread(cells)
        operations += change_counters(target, len(cells), unread)
        if is_copy:
            operations += add_to_used(size)
        else:
            operations += change_counters(folder_id, -len(cells), -unread)
            operations.append(self._log_change(folder_id, deleted=moved, operation=operation))
        sums = (await self._table.mutate(self._row, operations)).sums
        return dict(zip(moved, sums, strict=False))

    async def delete(self, folder_id: str, uids: Iterable[int]) -> list[int]:
        """Delete messages, and the bodies that nothing else uses. Return the deleted UIDs."""
        deleted: list[int] = []
        for batch in batches(uids, _ENTRIES_PER_MUTATION):
            entries = await self._delete_batch(folder_id, batch)
            deleted += entries
            await self._try_release_bodies(entries.values())
        return deleted

    @retry_on_conflict
    async def _delete_batch(self, folder_id: str, uids: Sequence[int]) -> dict[int, Entry]:
        cells = await self._selected(folder_id, uids)
        if not cells:
            return {}
        deleted, operations = self._delete_operations(folder_id, cells)
        operations += await self._stop_threading(folder_id, deleted)
        operations += change_counters(folder_id, -len(deleted), -_unread(cells))
        operations += add_to_used(-sum(entry.size for entry in deleted.values()))
        operations.append(self._log_change(folder_id, deleted=list(deleted)))
        await self._table.mutate(self._row, operations)
        return deleted

    def _delete_operations(
        self, folder_id: str, cells: Iterable[Cell]
    ) -> tuple[dict[int, Entry], list[SubOperation]]:
        """Return the entries of messages by UID, and the operations that delete the messages."""
        operations: list[SubOperation] = []
        deleted: dict[int, Entry] = {}
        for cell in cells:
            _, entry = decode_message(cell)
            deleted[uid_of(cell)] = entry
            operations += delete_message(folder_id, cell, entry)
            operations.append(PutCell(released_column(entry.id, entry.reference), b""))
        return deleted, operations

    async def _stop_threading(
        self, folder_id: str, deleted: Mapping[int, Entry]
    ) -> list[SubOperation]:
        """Return the operations that remove deleted messages as parents of later replies.

        A message stays a parent while the mailbox contains another copy.
        """
        deleted_columns = {at_column(folder_id, uid, entry) for uid, entry in deleted.items()}
        by_id = {entry.id: entry for entry in deleted.values() if entry.message_id}
        cells = await gather(
            self._table.get(self._row, mid_column(entry.message_id)) for entry in by_id.values()
        )
        operations: list[SubOperation] = []
        for cell in cells:
            if cell is None:
                continue
            threaded = msgspec.json.decode(cell.value, type=ThreadedMessage)
            if threaded.id not in by_id:
                continue
            copies = scan_all(self._table, self._row, at_prefix(threaded.id))
            if all([copy.col in deleted_columns async for copy in copies]):
                operations.append(DeleteCell(cell.col))
        return operations

    def _log_change(
        self,
        folder_id: str,
        *,
        changed: list[int] | None = None,
        deleted: list[int] | None = None,
        operation: str = "",
    ) -> SubOperation:
        now = self._environment.now()
        change = Change(folder_id, now, changed or [], deleted or [], operation)
        return AppendCell(CHANGE, msgspec.json.encode(change))

    # -- limits ----------------------------------------------------------------------------------

    async def recipients_today(self) -> RecipientCount:
        """Return the number of recipients of the user's mail today (UTC)."""
        day = day_of(self._environment.now())
        cell = await self._table.get(self._row, RECIPIENTS)
        if cell is None:
            return RecipientCount(day, 0, 0)
        counted_day, count = msgspec.json.decode(cell.value, type=tuple[int, int])
        # The clock of another frontend may be ahead at midnight.
        return RecipientCount(
            max(day, counted_day), count if counted_day >= day else 0, cell.version
        )

    async def add_recipients(self, counted: RecipientCount, more: int) -> None:
        """Add to a result of `recipients_today`. Raises Conflict if the count has changed since."""
        value = msgspec.json.encode((counted.day, counted.count + more))
        await self._table.put_if_version(self._row, RECIPIENTS, counted.version, value)

    async def may_answer(self, address: str) -> bool:
        """Return whether an automatic reply can be sent to this address: one in two days."""
        try:
            await self._table.mutate(self._row, self._answered.put(address.lower(), b""))
        except Conflict:
            return False
        return True

    # -- cleanup ---------------------------------------------------------------------------------

    async def clean_up(self) -> None:
        """Complete interrupted deletions, and delete old marks and expired messages.

        If some messages cannot be released, release the others and then raise the first error.
        """
        await self._upgrade()
        await self._delivered.delete_expired()
        await self._answered.delete_expired()
        await tombstones.delete_old_tombstones(self._table, self._row, self._environment.now())
        await self._delete_old_changes()
        await self.training.delete_expired()
        for folder_id in (JUNK, TRASH):
            await self._delete_expired(folder_id)
        async for cell in scan_all(self._table, self._row, DELETED_FOLDER):
            await self._empty_deleted_folder(cell.col.removeprefix(DELETED_FOLDER).decode())
        errors: list[PennCloudError] = []
        async for cell in scan_all(self._table, self._row, RELEASED):
            message_id, _, reference = cell.col[len(RELEASED) :].decode().partition("/")
            try:
                await self._release_body(message_id, "sent" if reference == "sent" else "inbox")
            except PennCloudError as error:
                errors.append(error)
        if errors:
            raise errors[0]

    async def _delete_expired(self, folder_id: str) -> None:
        """Delete the messages that were added to a folder too long ago."""
        cutoff = self._environment.now() - EXPIRE_DAYS * 86400
        start, stop = (message_column(folder_id, uid) for uid in (0, MAX_UID + 1))
        while True:
            page = await self._table.scan(self._row, start, stop, limit=_ENTRIES_PER_MUTATION)
            expired = []
            for cell in page.cells:
                _, entry = decode_message(cell)
                if (entry.date if entry.added is None else entry.added) >= cutoff:
                    break  # The others have been added later.
                expired.append(uid_of(cell))
            await self.delete(folder_id, expired)
            if len(expired) < _ENTRIES_PER_MUTATION:
                return

    async def _delete_old_changes(self) -> None:
        page = await self._table.scan(
            self._row, CHANGE, prefix_stop(CHANGE), limit=_CHANGES_PER_CLEANUP
        )
        cutoff = self._environment.now() - _KEEP_CHANGES_S
        old = [
            cell
            for cell in page.cells
            if msgspec.json.decode(cell.value, type=Change).time < cutoff
        ]
        if old:
            start = PutCell(CHANGE_START, b"%d" % old[-1].version)
            await self._table.mutate(self._row, [start, *(DeleteCell(cell.col) for cell in old)])

    async def _try_release_bodies(self, entries: Iterable[Entry]) -> None:
        await gather(self._try_release_body(each.id, each.reference) for each in entries)

    async def _try_release_body(self, message_id: str, reference: ReferenceKind) -> None:
        try:
            await self._release_body(message_id, reference)
        except PennCloudError as error:
            # The entry is deleted. The periodic cleanup will find its mark and release the body.
            self.log.info(
                "message {id} will be released later: {error}", id=message_id, error=str(error)
            )

    async def _release_body(self, message_id: str, reference: ReferenceKind) -> None:
        if not await self.has_reference(reference, message_id):
            await self._bodies.release(message_id, mailbox_reference(reference, self.name))
        await self._table.delete(self._row, released_column(message_id, reference))


async def invalidate_uids(table: Table, row: bytes, now: float) -> None:
    """Tell mail programs to read all messages again, because UIDs may belong to other messages now.

    `row` is the row of a mailbox, see `mailbox_row`. UIDs are valid together with the time when the folder
    was created (RFC 9051, 2.3.1.1).
    """
    cell = await table.get(row, FOLDERS)
    if cell is None:
        return  # The mailbox is new or has the format of version 0.2.
    folders = [
        msgspec.structs.replace(each, created=max(int(now), each.created + 1))
        for each in decode_folders(cell)
    ]
    await table.put(row, FOLDERS, msgspec.json.encode(folders))


def mailbox_reference(kind: ReferenceKind, name: str) -> str:
    """Return the name of a reference from a user's mailbox to a body."""
    return f"{kind}/{name}"


def _unread(cells: Iterable[Cell]) -> int:
    return sum(SEEN not in flags_of(cell) for cell in cells)


def _parents(summary: Summary) -> list[str]:
    """Return possible parents of a message, nearest first: by In-Reply-To and then References in reverse."""
    references = dict.fromkeys((*reversed(summary.in_reply_to), *reversed(summary.references)))
    return list(references)[:_MAX_PARENT_LOOKUPS]
