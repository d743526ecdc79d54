"""Copies a departing owner's mailbox to a new owner (the new owner), and deletes it. Bodies are shared.

The new owner's row records how far each folder is copied, in the mutations that add the messages. So a
transfer can be interrupted and repeated. It cannot be given up: the leaver's mailbox is closed before it
begins.

The new owner's references are added after the entries, while those of the closed mailbox keep the bodies. In
the other order, a new owner who deletes their own copy of the same message would release the new reference.

Junk and what the leaver has deleted are not copied.

A deletion can be interrupted and repeated, too.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from itertools import accumulate
from typing import Any, Final

import msgspec
from attrs import frozen

from penncloud.platform.i18n import Number, account_name, tr
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import gather, retry_on_conflict
from penncloud.services.base.records import MARK, TEXT, Layout, Span, json_of
from penncloud.services.base.rights import Edit, Manage
from penncloud.services.identity.quotas import add_to_used
from penncloud.services.identity.renamed_users import shown_name
from penncloud.services.mail.mailbox.apart import KEYWORDS, MUTED
from penncloud.services.mail.mailbox.cells import (
    DELETED,
    FOLDERS,
    FORMAT,
    MAILBOX_ROWS,
    MESSAGES,
    Entry,
    StoredMessage,
    add_message,
    change_counters,
    reference_kind,
)
from penncloud.services.mail.mailbox.editor import ENTRIES_PER_MUTATION
from penncloud.services.mail.mailbox.folders import (
    JUNK,
    MAX_FOLDERS,
    MAX_NAME_CHARS,
    SEPARATOR,
    TRASH,
    BadFolder,
    Folder,
    FolderExists,
    NoSuchFolder,
    default_folders,
    normal_name,
    unused_name,
)
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.mailbox.references import RELEASED, mailbox_reference
from penncloud.services.mail.mailbox.threads import Threads, find_threaded
from penncloud.store.table import Conflict, SubOperation

_CONCURRENT_RELEASES: Final = 32


class _Progress(Stored, frozen=True):
    """How far a folder has been copied to the receiving mailbox.

    Messages up to UID `added` are in `target`, and those up to `held` have body references.
    """

    target: str
    added: int = 0
    held: int = 0


NEW_OWNERS: Final = MAILBOX_ROWS.columns(
    "heir/OWNER", MARK, "the messages are being copied to this owner"
)
_ROOTS: Final = MAILBOX_ROWS.columns(
    "transfer/LEAVER/", TEXT, "name of the folder with the mail of an owner who leaves"
)
# The range of a leaver includes the cell of `_ROOTS`.
TRANSFERS: Final = MAILBOX_ROWS.columns(
    "transfer/LEAVER/FOLDER",
    json_of(_Progress),
    "how far this folder of the leaver has been copied",
    key=(TEXT, TEXT),
)
_PLACES: Final = Layout().columns("at/ID/REST", MARK, "the cells of `PLACES`", key=(TEXT, TEXT))


@frozen
class MailTransfer:
    """Copies a departing owner's mailbox into the mailbox of the new owner."""

    _leaver: Mailbox[Edit]
    _new_owner: Mailbox[Edit]

    async def check(self) -> None:
        """Raise BadFolder if the transfer would give the receiving mailbox too many folders."""
        folders, new_owner = await self._folders(), self._new_owner
        if not folders:
            return
        present = default_folders(0)
        if await new_owner.row.exists():
            present = [each.folder for each in await new_owner.folders()]
        names = {normal_name(each.name) for each in present}
        root = self._new_root(present)
        for each in folders:
            levels = _name_below(root, each.name).split(SEPARATOR)
            names.update(accumulate(levels, lambda parent, name: parent + SEPARATOR + name))
        if len(names) > MAX_FOLDERS:
            raise BadFolder(
                tr(
                    "with those of {leaver}, {new_owner} would have {number} mail folders, but a mailbox can "
                    "have at most {limit}; choose somebody else",
                    leaver=account_name(self._leaver.name),
                    new_owner=account_name(new_owner.name),
                    number=Number(len(names), has_commas=True),
                    limit=Number(MAX_FOLDERS, has_commas=True),
                )
            )

    async def run(self) -> None:
        """Copy all folders and messages that are not copied yet. Raises MailboxClosed."""
        folders = await self._folders()
        if not folders:
            return
        # The deletion of the leaver has to find the cells in the new owner's row.
        await self._leaver.row.even_if_closed.mark(NEW_OWNERS[self._new_owner.name])
        root = await self._root()
        await self._new_owner.label_list.include(await self._leaver.labels())
        for folder in folders:
            while await self._continue(folder, root):
                pass

    async def _folders(self) -> list[Folder]:
        """Return the folders to copy, parents first, without the default ones that are empty."""
        if not await self._leaver.row.exists():
            return []
        folders = [
            each.folder
            for each in await self._leaver.folders()
            if each.folder.is_selectable
            and (each.messages or not each.folder.role)
            and not await self._is_left_out(each.folder)
        ]
        return sorted(folders, key=lambda each: each.name)

    async def _is_left_out(self, folder: Folder) -> bool:
        if folder.role not in (JUNK, TRASH) and not folder.is_in_trash:
            return False
        # A copy that an earlier release has begun can still lack its references.
        return await self._new_owner.row.get(TRANSFERS[self._leaver.name, folder.id]) is None

    async def left_out_bytes(self) -> int:
        """Return the size of the messages in the folders that are not copied."""
        if not await self._leaver.row.exists():
            return 0
        size_bytes = 0
        for each in await self._leaver.folders():
            if each.messages and await self._is_left_out(each.folder):
                async for _, entry in self._leaver.entries(each.folder.id):
                    size_bytes += entry.size
        return size_bytes

    def _new_root(self, present: Sequence[Folder]) -> str:
        taken = {each.name.casefold() for each in present}
        return unused_name(shown_name(self._leaver.name), taken)

    @retry_on_conflict
    async def _root(self) -> str:
        """Return the name of the folder that receives all transferred folders. Create it the first time."""
        stored = await self._new_owner.row.read(_ROOTS[self._leaver.name])
        if stored.value is not None:
            return stored.value
        root = self._new_root([each.folder for each in await self._new_owner.folders()])
        _, operations = await self._creation(root)
        await self._new_owner.row.write([*stored.replace(root), *operations])
        return root

    @retry_on_conflict
    async def _continue(self, folder: Folder, root: str) -> bool:
        """Copy the next batch of a folder's messages to the new owner. Return False if none are left."""
        new_owner = self._new_owner
        stored = await new_owner.row.read(TRANSFERS[self._leaver.name, folder.id])
        progress = stored.value or _Progress("")
        if progress.held < progress.added:
            entries = self._leaver.entries(folder.id, progress.held + 1, progress.added)
            await gather([self._hold(entry) async for _, entry in entries])
        try:
            conditions = await new_owner.folder_list.conditions(progress.target)
        except NoSuchFolder:
            # It is new, or the new owner has deleted it before it was complete.
            target, operations = await self._target(_name_below(root, folder.name), folder)
            progress = _Progress(target)
        else:
            later = MESSAGES.under(folder.id).after(progress.added)
            page = await self._leaver.row.page(later, ENTRIES_PER_MUTATION)
            if not page and progress.held == progress.added:
                return False
            kept = [(flags, entry) for flags, entry in page.values() if DELETED not in flags]
            operations = [*conditions, *await self._additions(progress.target, kept)]
            added = page[-1].key if page else progress.added
            progress = msgspec.structs.replace(progress, added=added, held=progress.added)
        await new_owner.row.change([*stored.replace(progress), *operations])
        return True

    async def _target(self, name: str, original: Folder) -> tuple[str, list[SubOperation]]:
        """Return the id of the new owner's folder with this name, and the operations that create it."""
        for each in await self._new_owner.folders():
            if each.folder.is_selectable and normal_name(each.folder.name) == name:
                return each.folder.id, []
        return await self._creation(name, original)

    async def _creation(
        self, name: str, original: Folder | None = None
    ) -> tuple[str, list[SubOperation]]:
        try:
            folder, operations = await self._new_owner.folder_list.creation(name, original=original)
        except FolderExists as error:
            raise Conflict(0, None) from error  # The new owner has just created it.
        except BadFolder:
            # The new owner has reached the limit since the check, and it is too late to refuse.
            return "archive", []
        return folder.id, operations

    async def _additions(
        self, target: str, messages: Sequence[StoredMessage]
    ) -> list[SubOperation]:
        """Return the operations that add messages. Replies keep threading to the new owner's own messages."""
        row = self._new_owner.row
        known = await find_threaded(row, (entry.message_id for _, entry in messages))
        operations: list[SubOperation] = []
        for flags, entry in messages:
            # A release that is in progress would take the reference that is added next.
            operations.append(RELEASED[entry.id, entry.reference].if_missing())
            copy = msgspec.structs.replace(entry, added=row.now(), moved=None, former_places=())
            # The new owner's new mail would inherit the muting.
            operations += add_message(target, copy, flags - {KEYWORDS[MUTED]})
            if entry.message_id not in known:
                operations += Threads(known).add(entry, revision=None)
        operations += change_counters(target, [flags for flags, _ in messages])
        return operations + add_to_used(sum(entry.size for _, entry in messages))

    async def _hold(self, entry: Entry) -> None:
        old, new = (
            mailbox_reference(entry.reference, x.name) for x in (self._leaver, self._new_owner)
        )
        if await self._new_owner.bodies.share(entry.id, old, new):
            # The new owner may have deleted the entry already.
            await self._new_owner.references.release_unused(entry.reference, entry.id)


def _name_below(root: str, name: str) -> str:
    """Return the new owner's name for a folder. If it is too long, a digest replaces its end."""
    full = normal_name(root + SEPARATOR + name)
    if len(full) <= MAX_NAME_CHARS:
        return full
    ending = "~" + hashlib.sha256(name.encode()).hexdigest()[:8]
    return full[: MAX_NAME_CHARS - len(ending)] + ending


async def delete_mailbox(mailbox: Mailbox[Manage]) -> None:
    """Delete a mailbox, and the bodies that have no other reference."""
    row = mailbox.row.even_if_closed
    if not await row.has_any():
        return
    await mailbox.row.close()
    # Without folders nothing can be read, so a repeated transfer finds nothing to copy.
    await row.delete(FOLDERS)
    for marks in (_PLACES, RELEASED):
        await _release_all(mailbox, marks)
    for new_owner in await row.keys(NEW_OWNERS):
        await MAILBOX_ROWS.open(row.table, new_owner).delete_all(TRANSFERS.under(mailbox.name))
    # The mailbox has to stay closed until it is empty.
    await row.delete_all_but(FORMAT)
    await row.delete(FORMAT)


async def _release_all(mailbox: Mailbox[Manage], marks: Span[tuple[str, str], Any]) -> None:
    """Release a deleted mailbox's references to the message bodies listed in `marks`, and delete the list.

    `marks` is a range of marker cells.
    """
    row = mailbox.row.even_if_closed
    while page := await row.page(marks, _CONCURRENT_RELEASES):
        keys = page.keys()
        await gather(
            mailbox.bodies.release(id_, mailbox_reference(kind, mailbox.name))
            for id_, kind in dict.fromkeys((id_, reference_kind(rest)) for id_, rest in keys)
        )
        await row.mutate([each.delete() for each in page])
        marks = marks.after(page[-1])
