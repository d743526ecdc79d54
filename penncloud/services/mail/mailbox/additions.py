"""Adds delivered and imported messages to a mailbox, each exactly once."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from attrs import field, frozen

from penncloud.platform.stored import keep_unknown
from penncloud.services.base.concurrency import gather, retry_on_conflict
from penncloud.services.base.idempotency import DAY_AND_ID, IdempotencyMarks
from penncloud.services.base.records import TEXT
from penncloud.services.base.rights import Edit
from penncloud.services.identity.quotas import add_to_used
from penncloud.services.mail.mailbox.cells import (
    MAILBOX_ROWS,
    MAX_UID,
    Entry,
    ReferenceKind,
    Revision,
    add_message,
    change_counters,
    counters_of,
)
from penncloud.services.mail.mailbox.delegates import DELEGATES
from penncloud.services.mail.mailbox.folder_list import FolderList
from penncloud.services.mail.mailbox.folders import DRAFTS, INBOX
from penncloud.services.mail.mailbox.import_marks import IMPORTED, ImportedCopy, digest_of_flags
from penncloud.services.mail.mailbox.labels import LabelList
from penncloud.services.mail.mailbox.references import RELEASED, References
from penncloud.services.mail.mailbox.row import LATER, MailboxRow
from penncloud.services.mail.mailbox.sorting_requests import request_sorting
from penncloud.services.mail.mailbox.threads import Threads
from penncloud.services.mail.mailbox.withheld import WithheldMessage, Withholding
from penncloud.services.mail.message.mime import Structure
from penncloud.services.mail.message.summary import Summary
from penncloud.services.mail.storage.bodies import TOMBSTONES, Bodies, MessageExpired
from penncloud.store.table import Conflict, StorageFailed, SubOperation, Unavailable

# Messages that are delivered or imported at once. One mutation may have 256 sub-operations.
MAX_ADDED: Final = 15
MAX_IMPORTED: Final = 25

DELIVERED: Final = MAILBOX_ROWS.columns(
    "delivered/DAY/TOKEN",
    TEXT,
    "idempotency mark of a delivery: the id of the message",
    key=DAY_AND_ID,
)


@frozen(eq=False)
class Evidence:
    """The beginning of a message from another server and the checks of its sender, for the spam filter.

    `is_unproven`: the sender was checked, and neither SPF nor DKIM confirms the address in From.
    `failed_check` is "SPF" or "DMARC" if, moreover, the sender's domain disowns the message.
    `start` is the position of `head` in the stored body, after the results of the checks.
    """

    head: bytes = field(repr=False)
    structure: Structure = field(repr=False)  # from `parse_head`
    is_unproven: bool = False
    failed_check: str = ""
    start: int = 0


@frozen
class NewEntry:
    """A message to add to a mailbox.

    `token` identifies the delivery, so that repeating it does not add a second entry. `token_is_digest`: it
    is derived from the content, so another message can have the same one. `reference` is the kind of the
    reference to the body, see `mailbox_reference`: the author's copy has one of its own, because the same
    message may also be delivered to the author.
    """

    token: str
    id: str  # id of the message in `bodies`
    summary: Summary
    return_path: str | None = None
    token_is_digest: bool = False
    reference: ReferenceKind = "inbox"
    flags: frozenset[str] = frozenset()
    date: float | None = None  # Unix seconds; None: now
    arrived: float | None = None  # for a delivery: when the provider that it is fetched from got it
    moved: tuple[str, str] | None = None  # see `Entry`
    author: str = ""  # the address of the user who has sent it, or that in From if it is proven
    named: frozenset[str] | None = None  # for an invitation, see `named_owners`; None: all owners
    evidence: Evidence | None = None
    junk_reason: str = ""  # see `Entry`
    revision: Revision | None = None  # only for drafts
    delivered_to: Mapping[str, str] = field(factory=dict, hash=False)  # by owner, see `Entry`
    is_filtered: bool = False  # A filter has chosen its folder, which must not be in the trash.
    original: Entry | None = None  # for a copy: the entry whose unknown fields it inherits

    @property
    def is_delivery(self) -> bool:
        """Whether the message was delivered, and not imported, restored or stored by a mail client."""
        return self.return_path is not None and self.date is None

    def recipient(self, owner: str, domain: str) -> str:
        """Return the address at which the message has reached an owner. `domain` is the main one."""
        return self.delivered_to.get(owner) or f"{owner}@{domain}"


class Additions:
    """Adds messages to one mailbox, which must already hold a body reference (see `mailbox_reference`).

    The methods that add raise NoSuchFolder, MessageExpired and MailboxClosed.
    """

    def __init__(
        self, row: MailboxRow[Edit], folder_list: FolderList, references: References, bodies: Bodies
    ) -> None:
        self._row = row
        self._folder_list = folder_list
        self._references = references
        self.withholding = Withholding(row, bodies)
        self.delivered = IdempotencyMarks(row.even_if_closed, DELIVERED, row.now)

    @retry_on_conflict
    async def add(self, folder_id: str, new_entry: NewEntry, *more: SubOperation) -> int | None:
        """Add a message to a folder and return its UID, or None if the delivery was completed before.

        `more` are additional operations of the same mutation.
        """
        try:
            return (await self.add_all([(folder_id, new_entry)], *more))[0]
        except Conflict:
            if await self._is_repeated(new_entry):
                return None
            await self.check_not_expired([new_entry])
            raise

    async def add_all(
        self, new_entries: Sequence[tuple[str, NewEntry]], *conditions: SubOperation
    ) -> Sequence[int]:
        """Add up to `MAX_ADDED` messages with different tokens to folders, and return their UIDs.

        All are added or none. Raises Conflict if one of the `conditions` fails, or if a message cannot be
        added; `add` tells why.
        """
        marks = [
            operation
            for _, each in new_entries
            for operation in self.delivered.put(each.token, each.id)
        ]
        return await self._add(new_entries, [*conditions, *marks])

    async def add_imported(self, folder_id: str, new_entries: Sequence[NewEntry]) -> set[str]:
        """Add up to `MAX_IMPORTED` messages to a folder, in this order. Return the ids of the added ones.

        The others were imported before: unlike deliveries, imports are never forgotten, even if the message
        is deleted.
        """
        with suppress(Conflict):  # Callers leave out what they know to be imported.
            return await self._add_with_marks(folder_id, new_entries)
        return await self._add_not_imported(folder_id, new_entries)

    @retry_on_conflict
    async def _add_not_imported(self, folder_id: str, new_entries: Sequence[NewEntry]) -> set[str]:
        marks = await self._row.get_many([IMPORTED[each.token] for each in new_entries])
        new = [each for each, mark in zip(new_entries, marks, strict=True) if mark is None]
        try:
            return await self._add_with_marks(folder_id, new)
        except Conflict:
            await self.check_not_expired(new)
            raise

    async def _add_with_marks(self, folder_id: str, new_entries: Sequence[NewEntry]) -> set[str]:
        new = {each.token: each for each in new_entries}
        if not new:
            return set()
        marks: list[SubOperation] = []
        for token, each in new.items():
            copy = ImportedCopy(each.id, folder_id, digest_of_flags(each.flags))
            marks += [IMPORTED[token].if_missing(), IMPORTED[token].put(copy)]
        await self._add([(folder_id, each) for each in new.values()], marks)
        return {each.id for each in new.values()}

    async def was_imported(self, token: str) -> bool:
        """Return whether a message with this import token was already imported into the mailbox.

        A token that is "" or ends in "/" is a prefix.
        """
        if token and not token.endswith("/"):
            # Unlike a range, a missing cell mostly takes no read from the disk.
            return bool(await self._row.get(IMPORTED[token]))
        return await self._row.has_any(IMPORTED.starting_with(token))

    async def _add(
        self, new_entries: Sequence[tuple[str, NewEntry]], marks: Sequence[SubOperation]
    ) -> Sequence[int]:
        try:  # Most mailboxes have never had a delegate, and need no read for that.
            return await self._add_or_withhold(new_entries, [*marks, DELEGATES.if_missing()], ())
        except Conflict as conflict:
            # Repeated deliveries and imports fail at their marks, which are no JSON lists.
            is_list = (conflict.value or b"").startswith(b"[")
            if not is_list or not (delegates := await self._row.read(DELEGATES)):
                raise
        checked = [each.id for _, each in new_entries] if delegates.value else []
        withheld = [each for each in checked if await self.withholding.is_private(each)]
        return await self._add_or_withhold(
            new_entries, [*marks, delegates.if_unchanged()], withheld
        )

    async def _add_or_withhold(
        self,
        new_entries: Sequence[tuple[str, NewEntry]],
        marks: Sequence[SubOperation],
        withheld: Sequence[str],
    ) -> Sequence[int]:
        threads = await Threads.of(self._row, [each.summary for _, each in new_entries])
        waking = threads.wake(
            (folder_id, each.summary)
            for folder_id, each in new_entries
            if each.return_path and each.date is None
        )
        operations = list(marks)
        flags: dict[str, list[frozenset[str]]] = {}
        for folder_id, each in new_entries:
            added = flags.setdefault(folder_id, [])
            if each.id in withheld:
                operations += await self._withhold(folder_id, each, threads)
            else:
                operations += self.operations(folder_id, each, threads)
                added.append(each.flags)
        is_filtered = any(each.is_filtered for _, each in new_entries)
        for folder_id, added in flags.items():
            operations += await self._folder_list.conditions(folder_id, outside_trash=is_filtered)
            operations += change_counters(folder_id, added)
        operations += add_to_used(sum(each.summary.size for _, each in new_entries))
        result = await self._row.change([*operations, *waking])
        if waking:
            with suppress(Unavailable, StorageFailed):  # Maintenance requests it, too.
                await self._row.jobs.schedule(LATER, self._row.owner)
        # The labels of filters exist already.
        if given := [flag for _, x in new_entries if not x.is_filtered for flag in x.flags]:
            await LabelList(self._row).adopt(given)
        uids = result.sums[: len(new_entries)]
        unsorted = [
            uid
            for uid, (folder_id, each) in zip(uids, new_entries, strict=True)
            if folder_id == INBOX and not each.is_delivery
        ]
        await request_sorting(self._row, unsorted)
        for folder_id, each in new_entries:
            if folder_id != DRAFTS:
                await self._row.log_action("added", folder_id, [each.summary.subject])
        return uids

    async def _withhold(
        self, folder_id: str, new_entry: NewEntry, threads: Threads
    ) -> list[SubOperation]:
        """Like `operations`, but the UID stays unused, as if the message had been deleted at once."""
        entry = self._entry(folder_id, new_entry, threads)
        message = WithheldMessage(folder_id, sorted(new_entry.flags), entry)
        return [
            TOMBSTONES[entry.id].if_missing(),
            counters_of(folder_id).last_uid.add(1, MAX_UID),
            await self.withholding.store(message, new_entry.token),
            RELEASED[entry.id, entry.reference].mark(),
        ]

    def operations(
        self, folder_id: str, new_entry: NewEntry, threads: Threads
    ) -> list[SubOperation]:
        """Return the store operations that add a message to a folder, except for the counter updates.

        The first sum in their result is its UID.
        """
        entry = self._entry(folder_id, new_entry, threads)
        return [
            TOMBSTONES[entry.id].if_missing(),
            *add_message(folder_id, entry, new_entry.flags),
            *threads.add(entry, new_entry.revision),
        ]

    def _entry(self, folder_id: str, new_entry: NewEntry, threads: Threads) -> Entry:
        summary, id_ = new_entry.summary, new_entry.id
        ancestors = threads.ancestors(summary)
        now = self._row.now()
        date = now if new_entry.date is None else new_entry.date
        arrived = new_entry.arrived or 0.0
        is_late = 0 < arrived < now  # Another clock can be wrong.
        entry = Entry(
            id=id_,
            parent=ancestors[0].id if ancestors else "0",
            thread=threads.thread_of(summary, id_, is_draft=folder_id == DRAFTS),
            sender=summary.sender,
            to=summary.to,
            subject=summary.subject,
            date=arrived if is_late else date,
            fetched=now if is_late else None,
            snippet=summary.snippet,
            preview=None if summary.preview == summary.snippet else summary.preview,
            size=summary.size,
            message_id=summary.message_id,
            has_attachments=summary.has_attachments,
            return_path=new_entry.return_path,
            is_external=summary.is_external,
            reference=new_entry.reference,
            sent=summary.sent,
            added=None if new_entry.date is None else now,
            moved=new_entry.moved,
            fields=summary.fields,
            junk_reason=new_entry.junk_reason,
            delivered_to=new_entry.delivered_to.get(self._row.owner, ""),
        )
        return keep_unknown(new_entry.original, entry)

    async def check_not_expired(self, new_entries: Iterable[NewEntry]) -> None:
        """Raise MessageExpired if one of the messages has a tombstone."""
        if any(await gather(self._row.get(TOMBSTONES[each.id]) for each in new_entries)):
            raise MessageExpired from None

    async def _is_repeated(self, new_entry: NewEntry) -> bool:
        mark = await self.delivered.find(new_entry.token)
        if mark is None:
            return False
        if not new_entry.token_is_digest or await self._references.has("inbox", mark.value_or("")):
            return True
        # The user has deleted the message. A duplicate is better than a lost message.
        await self._row.even_if_closed.delete(mark.column)
        return False
