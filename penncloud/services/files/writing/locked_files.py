"""Keeps writers without a lock from changing a locked file. The lock holder's next save would erase that."""

from __future__ import annotations

from penncloud.platform.i18n import tr
from penncloud.services.base.locks import LOCK_LIST, Locked, Locks, check_locks
from penncloud.services.base.rights import Manage, Read
from penncloud.services.files.shares.shares import Shares
from penncloud.services.files.tree.entries import FilesError
from penncloud.services.files.tree.tree import Tree


class FileLocked(FilesError):
    """An app, or the editor of Word files, has locked the file."""


async def check_unlocked(tree: Tree[Read], file_id: str) -> None:
    """Raise FileLocked if somebody has a lock on a file, or on a folder around it."""
    stored = await tree.row.get(LOCK_LIST) or ()
    if all(each.expires <= tree.now() for each in stored):
        return
    folder, file = await tree.find_id(file_id)
    owners_tree: Tree[Manage] = Tree(tree.storage, tree.user)
    remove_ended = Shares(owners_tree).remove_ended_locks
    locks = Locks(owners_tree.writable_row(), tree.now, remove_ended=remove_ended)

    async def check() -> None:
        check_locks(await locks.all(), (), (*folder.names, file.name))

    try:
        await locks.despite_ended(check)
    except Locked as error:
        # The name of a locked folder may be unknown to somebody with whom only the file is shared.
        raise FileLocked(tr("“{name}” is locked by another app", name=file.name)) from error
