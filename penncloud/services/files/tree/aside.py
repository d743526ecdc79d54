"""Files that a program has set aside while it saves a new content under their name.

Many programs rename the old file, put a new one in its place, and delete the old one. At the first step this
is a rename, so id, shares and versions go along. If the new name is a temporary one, it also leaves a mark.

If the same user soon creates a file with that name, it takes the id back. The old content stays where it is,
with a new id, as a `Backup`. It becomes a version when the program deletes it, see `saving`. So after each
step, every content is in a file that the user can see.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

import msgspec
from attrs import frozen

from penncloud.services.base.records import Column, Identity
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.tree.cells import ASIDE, AsideMark, if_unchanged, put_entry, put_tree
from penncloud.services.files.tree.entries import (
    Backup,
    Entry,
    Folder,
    Moment,
    NoSuchEntry,
    with_unknown_of,
)
from penncloud.services.files.tree.tree import Tree
from penncloud.store.table import Conflict, DeleteCell, SubOperation

# Maximum time between two steps of a program that saves a file.
SAVING_S: Final = 120.0
# The time in which a program usually writes the new content of a text.
_REPLACING_S: Final = 15.0
# Marks are kept for uploads that began in time.
_KEPT_S: Final = 86_400.0


@frozen
class SetAsideFile:
    """A file that a program renamed to a temporary name while saving it, and its current folder."""

    folder: Folder
    entry: Entry
    _column: Column[AsideMark]

    def hand_over(self, new: Entry, backup_id: str, now: float) -> tuple[Entry, list[SubOperation]]:
        """Return a newly saved file with this old file's id, and operations that make the old one its backup.

        The caller stores the new file, and changes the ETag of `folder`.
        """
        old = self.entry
        mark = Backup(old.id, now, Moment.at(self.folder, old.id, old.version))
        backup = msgspec.structs.replace(
            old, id=backup_id, has_versions=False, backup=mark, renamed=None
        )
        file = msgspec.structs.replace(new, id=old.id, created=old.created, has_versions=True)
        file = with_unknown_of(old, file)
        return file, [if_unchanged(old), *put_entry(backup, old), self.forget()]

    def forget(self) -> DeleteCell:
        """Return the operation that deletes the record of this file's temporary rename."""
        return self._column.delete()


def mark_aside(old: Entry, renamed: Entry, actor: Identity, now: float) -> list[SubOperation]:
    """Return the operations that record that a file was renamed to a temporary name."""
    mark = AsideMark(old.id, renamed.folder, renamed.name, actor, now)
    return [ASIDE[old.folder, old.name].put(mark), put_tree(now)]


async def find_aside(
    tree: Tree[Read], folder_id: str, name: str, actor: Identity, time: float
) -> SetAsideFile | None:
    """Find the file that `actor` just renamed from `name` to a temporary name while saving it.

    "Just" is relative to `time`. Return None if the file is no longer there.
    """
    column = ASIDE[folder_id, name]
    mark = await tree.row.get(column)
    if mark is not None and mark.actor == actor and time - mark.time <= SAVING_S:
        entry = await tree.find(mark.folder, mark.name)
        if entry is not None and entry.id == mark.entry_id:
            with suppress(NoSuchEntry):
                return SetAsideFile(await tree.folder(mark.folder), entry, column)
    return None


async def is_being_replaced(tree: Tree[Read], file: Entry) -> bool:
    """Return whether a program is in the middle of saving a file, and has given it a temporary name.

    The program would not notice a change of the file.
    """
    renamed, now = file.renamed, tree.now()
    if renamed is None or abs(now - renamed.time) > _REPLACING_S:
        return False
    return await find_aside(tree, file.folder, renamed.name, renamed.actor, now) is not None


async def delete_old_marks(tree: Tree[Edit], now: float) -> float | None:
    """Delete expired records of temporary renames. Return the Unix time of the next expiry, if any."""
    expiries = []
    async for mark in tree.row.scan(ASIDE):
        expiry = mark.value.time + _KEPT_S
        if expiry > now:
            expiries.append(expiry)
            continue
        # Conflict: the name has been used again.
        with suppress(Conflict):
            await tree.writable_row().mutate(mark.replace(None))
    return min(expiries, default=None)
