"""Stores changes to a mailbox's list of folders. The rules for these changes are in `folders`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

import msgspec
from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.platform.stored import keep_unknown
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.records import INTEGER, MARK, Column, Slot
from penncloud.services.base.rights import Edit
from penncloud.services.mail.mailbox.cells import (
    CONVERSATIONS,
    FOLDERS,
    MAILBOX_ROWS,
    READING_PANE,
    counters_of,
)
from penncloud.services.mail.mailbox.folders import (
    DEFAULT_FOLDERS,
    ID_DIGITS,
    Folder,
    NoSuchFolder,
    Purpose,
    add_folder,
    find_folder,
    remove_folder,
    rename_folder,
    unused_name,
)
from penncloud.services.mail.mailbox.row import MailboxRow
from penncloud.store.table import SubOperation

DELETED_FOLDERS: Final = MAILBOX_ROWS.columns(
    "deleted-folder/FOLDER", MARK, "the folder is deleted, but not yet its messages"
)
_LAST_CREATED: Final = MAILBOX_ROWS.column(
    "last-created", INTEGER, "`Folder.created` of the newest folder, which may have been deleted"
)


@frozen
class FolderList:
    """Creates, renames and removes the folders of one mailbox."""

    _row: MailboxRow[Edit]

    @retry_on_conflict
    async def create(
        self, name: str, *, is_subscribed: bool = True, original: Folder | None = None
    ) -> Folder:
        """Create a folder and return it. Raises BadFolder."""
        folder, operations = await self.creation(
            name, is_subscribed=is_subscribed, original=original
        )
        await self._row.write(operations)
        return folder

    @retry_on_conflict
    async def for_purpose(self, purpose: Purpose, *, original: Folder | None = None) -> Folder:
        """Return the Snoozed or Scheduled folder, created or taken out of the trash. Raises BadFolder."""
        stored = await self._stored()
        folders = stored.value or []
        folder = next((each for each in folders if each.purpose == purpose), None)
        name = unused_name(purpose.title(), {each.name.casefold() for each in folders})
        if folder is None:
            folder, operations = await self.creation(
                name, purpose=purpose, known=stored, original=original
            )
            await self._row.write(operations)
        elif folder.is_in_trash:
            await self._row.write(stored.replace(rename_folder(folders, folder.id, name)))
            folder = msgspec.structs.replace(folder, name=name)
        return folder

    async def creation(
        self,
        name: str,
        *,
        is_subscribed: bool = True,
        purpose: Purpose = "",
        known: Slot[list[Folder]] | None = None,
        original: Folder | None = None,
    ) -> tuple[Folder, list[SubOperation]]:
        """Return a new folder, and the operations that add it to the `known` list. Raises BadFolder.

        A copy gets the unknown fields of its `original`.
        """
        # A folder that gets the name of an earlier one needs a greater UIDVALIDITY (RFC 9051, 2.3.1.1).
        last = await self._row.read(_LAST_CREATED)
        created = max(int(self._row.now()), last.value_or(-1) + 1)
        id_ = purpose + self._row.environment.entropy(ID_DIGITS // 2).hex()
        new = keep_unknown(original, Folder(id_, name, created, is_subscribed=is_subscribed))
        stored = known or await self._stored()
        return new, [*stored.replace(add_folder(stored.value or [], new)), *last.replace(created)]

    @retry_on_conflict
    async def rename(self, folder_id: str, name: str, base: Base = NO_BASE) -> None:
        """Rename a folder and the folders in it. Raises NoSuchFolder, BadFolder, EditConflict."""

        def change(folders: Sequence[Folder]) -> list[Folder]:
            merged = base.merge({"name": name}, {"name": find_folder(folders, folder_id).name})
            return rename_folder(folders, folder_id, merged["name"])

        await self._row.write(await self._replacement(change))

    @retry_on_conflict
    async def remove(self, folder_id: str) -> None:
        """Remove a folder from the list, and mark its messages as deleted, see `Editor.delete_folder`."""
        removal = await self._replacement(lambda folders: remove_folder(folders, folder_id))
        await self._row.change([*removal, DELETED_FOLDERS[folder_id].mark()])

    @retry_on_conflict
    async def subscribe(self, folder_id: str, *, is_subscribed: bool) -> None:
        """Set whether mail clients show the folder. Raises NoSuchFolder."""

        def change(folders: Sequence[Folder]) -> list[Folder]:
            find_folder(folders, folder_id)
            return [
                msgspec.structs.replace(each, is_subscribed=is_subscribed)
                if each.id == folder_id
                else each
                for each in folders
            ]

        await self._row.write(await self._replacement(change))

    @retry_on_conflict
    async def set_listed(self, folder_id: str, uid: int) -> int:
        """Record that a mail client has listed a folder up to this UID. Return the previous value."""
        listed = await self._row.read(counters_of(folder_id).listed_uid)
        if uid > listed.value_or(0):
            await self._row.write(listed.replace(uid))
        return listed.value_or(0)

    async def set_reading_pane(self, *, is_shown: bool) -> None:
        """Set whether webmail shows messages next to the list. One read returns this and the folders."""
        await self._switch(READING_PANE, is_on=is_shown)

    async def set_conversations(self, *, are_shown: bool) -> None:
        """Set whether webmail lists conversations for the owner, also in the mailboxes of groups."""
        await self._switch(CONVERSATIONS, is_on=are_shown)

    async def _switch(self, column: Column[str], *, is_on: bool) -> None:
        await self._row.write([column.delete() if is_on else column.put("off")])

    async def conditions(
        self, folder_id: str, *, outside_trash: bool = False
    ) -> list[SubOperation]:
        """Return the conditions for adding messages to a folder. Raises NoSuchFolder."""
        if folder_id in DEFAULT_FOLDERS:
            return []
        stored = await self._stored()
        folder = find_folder(stored.value or [], folder_id)
        if not folder.is_selectable or (outside_trash and folder.is_in_trash):
            raise NoSuchFolder(tr("this folder cannot contain messages"))
        return [stored.if_unchanged()]

    async def invalidate_uids(self) -> None:
        """Change each folder's UIDVALIDITY, so that clients resync: UIDs may now mean other messages.

        UIDs are valid together with the time when the folder was created (RFC 9051, 2.3.1.1).
        """
        row = self._row
        old = await row.get(FOLDERS)
        if old is None:
            return  # The mailbox is new.
        folders = [
            msgspec.structs.replace(each, created=max(int(row.now()), each.created + 1))
            for each in old
        ]
        await row.even_if_closed.put(FOLDERS, folders)

    async def _replacement(
        self, change: Callable[[Sequence[Folder]], list[Folder]]
    ) -> list[SubOperation]:
        """Return the operations that change the list, unless it has changed since."""
        stored = await self._stored()
        return stored.replace(change(stored.value or []))

    async def _stored(self) -> Slot[list[Folder]]:
        if stored := await self._row.read(FOLDERS):
            return stored
        await self._row.open()
        return await self._row.read(FOLDERS)
