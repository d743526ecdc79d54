"""Recognizes the moves and deletions that are really steps of a program saving a file.

The saved file then keeps its id, shares, links and versions. The functions that take a `tree_version`
raise Conflict if it or the entries have changed since they were read.
"""

from __future__ import annotations

from typing import Final

import msgspec

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.history.past import visible_versions
from penncloud.services.files.history.trash import move_to_trash
from penncloud.services.files.history.versions import retire_content, take_version
from penncloud.services.files.tree.aside import SAVING_S, find_aside
from penncloud.services.files.tree.cells import (
    TREE,
    delete_entry,
    delete_node,
    if_name_unchanged,
    if_unchanged,
    new_id,
    put_entry,
)
from penncloud.services.files.tree.changes import RECENT, UploadedFile
from penncloud.services.files.tree.document_marks import MARKS
from penncloud.services.files.tree.entries import (
    Entry,
    FileVersion,
    Folder,
    Item,
    Moment,
    if_exists,
)
from penncloud.services.files.tree.folder_sizes import add_to_sizes
from penncloud.services.files.tree.temporary_names import (
    is_backup_name,
    is_temporary,
    is_temporary_folder,
)
from penncloud.services.files.tree.tree import Tree
from penncloud.services.identity.quotas import add_to_used
from penncloud.store.table import SubOperation

# Entries of a temporary folder among which backups are looked for.
_MAX_TEMPORARY_ENTRIES: Final = 20


async def previous_name(tree: Tree[Read], file: Entry) -> str | None:
    """Return the name that a file had, if the actor has just renamed it."""
    renamed = file.renamed
    if renamed is None or abs(tree.now() - renamed.time) > SAVING_S:
        return None
    return renamed.name if renamed.actor == await tree.author() else None


async def find_successor(tree: Tree[Read], file: Entry) -> Entry | None:
    """Return the file that the same user has just written under this renamed file's old name, or None."""
    name = await previous_name(tree, file)
    if name is None or is_temporary((), name, file.name):
        return None
    found = await tree.find(file.folder, name)
    if found is None or not found.is_own_file or found.id == file.id:
        return None
    if found.author != await tree.author() or await _has_document(tree, found):
        return None
    return found if abs(tree.now() - (found.uploaded or 0)) <= SAVING_S else None


@retry_on_conflict
async def merge_with_successor(tree: Tree[Edit], item: Item) -> bool:
    """Merge a just-renamed file with the new file that a program has saved under its old name.

    The file gets that name and content. Return whether such a new file exists. Raises NoSuchEntry, Changed.
    """
    tree_version = await tree.version()
    folder, file = await tree.find_item(item)
    successor = await find_successor(tree, file)
    if successor is None or not file.is_own_file:
        return False
    await _merge(tree, folder, file, successor, tree_version)
    return True


async def _merge(
    tree: Tree[Edit], folder: Folder, file: Entry, successor: Entry, tree_version: int
) -> None:
    """Give `file` the name and content of another file in its folder. Its old content becomes a version."""
    now = tree.now()
    new = msgspec.structs.replace(
        successor,
        id=file.id,
        created=file.created,
        has_versions=True,
        backup=None,
        renamed=None,
    )
    operations = [
        TREE.if_version(tree_version),
        if_unchanged(file),
        *delete_entry(file),
        *await retire_content(tree, folder, file, await _differs(tree, file, successor)),
        *await _end_file(tree, folder, successor),
        *put_entry(new),
        RECENT.append(UploadedFile.of(new, now)),
        *add_to_sizes((folder, -file.size), now=now),
        *add_to_used(0),
    ]
    await tree.mutate(operations)


async def move_content(
    tree: Tree[Edit],
    folders: tuple[Folder, Folder],
    file: Entry,
    name: str,
    existing: Entry | None,
    *,
    tree_version: int,
) -> Entry | None:
    """Treat a rename as a save: put the content of `file` into the file that has, or just had, this name.

    `folders` are source and target. Return the result, or None if this is an ordinary move.
    """
    source, target = folders
    if not file.is_own_file:
        return None
    now = tree.now()
    new = msgspec.structs.replace(
        file,
        folder=target.id,
        name=name,
        backup=None,
        renamed=None,
        uploaded=now,
        author=await tree.author(),
    )
    sizes = [(source, -file.size), (target, file.size)]
    if existing is None:
        aside = await find_aside(tree, target.id, name, await tree.author(), now)
        if aside is None or aside.entry.owner or aside.entry.id == file.id:
            return None
        new, operations = aside.hand_over(new, new_id(tree.environment), now)
        sizes.append((aside.folder, 0))
    elif existing.is_own_file and not is_backup_name(name, file.name):
        keeps_version = await _differs(tree, existing, file)
        operations = await retire_content(tree, target, existing, keeps_version)
        new = msgspec.structs.replace(
            new, id=existing.id, created=existing.created, has_versions=True
        )
        sizes.append((target, -existing.size))
    else:
        return None
    if await _has_document(tree, file):
        return None
    operations += [
        TREE.if_version(tree_version),
        *await _end_file(tree, source, file),
        *if_name_unchanged(target.id, name, existing),
        *put_entry(new, existing),
        RECENT.append(UploadedFile.of(new, now)),
        *add_to_sizes(*sizes, now=now),
        *add_to_used(0),
    ]
    result = await tree.mutate(operations)
    return msgspec.structs.replace(new, version=result.version)


async def _differs(tree: Tree[Read], old: Entry, new: Entry) -> bool:
    """Return whether an old content is worth a version. A typed one always is, because it is guarded."""
    return old.size > 0 and (old.is_typed or not await tree.blobs.is_equal(old.blob, new.blob))


async def _has_document(tree: Tree[Read], file: Entry) -> bool:
    """Return whether the collaborative editor has stored a document for this file.

    Such a file keeps its id, for its comments and unsaved edits.
    """
    return await tree.row.get(MARKS[file.id]) is not None


async def _end_file(tree: Tree[Edit], folder: Folder, file: Entry) -> list[SubOperation]:
    """Return operations that remove a file after its content has been moved into another file.

    Its versions go to the trash, so that those who can see the other file cannot read them.
    """
    versions = await tree.versions(file)
    if not versions:
        return [if_unchanged(file), *delete_entry(file), delete_node(file)]
    now, author = tree.now(), await tree.author()
    visible = await visible_versions(tree, file)
    if visible:
        _, operations = move_to_trash(file, folder, now, author, visible[-1])
        return [*operations, *take_version(file.id, visible[-1])]
    # Whoever restores the file gets its content, so that cannot be a version that they may not see.
    empty = tree.blobs.create_inline(tree.writable_row(), b"")
    _, operations = move_to_trash(file, folder, now, author, FileVersion(now, now, 0, empty.ref))
    return [*operations, *empty.publish_operations()]


async def absorb_backups(
    tree: Tree[Edit], folder: Folder, deleted: Entry, tree_version: int
) -> bool:
    """Turn a deleted backup file, or those in a deleted folder, into versions. Return whether any were."""
    entries: tuple[Entry, ...] = (deleted,)
    if deleted.is_folder and is_temporary_folder(deleted.name):
        folder = await tree.folder(deleted.id)
        entries = (await tree.list(deleted.id, limit=_MAX_TEMPORARY_ENTRIES)).entries
    now = tree.now()
    new = [each for each in entries if each.backup and abs(now - each.backup.replaced) <= SAVING_S]
    return any([await absorb_backup(tree, folder, each, tree_version) for each in new])


async def absorb_backup(tree: Tree[Edit], folder: Folder, entry: Entry, tree_version: int) -> bool:
    """If a file is a program's backup of an existing file, make it an old version of that and return True."""
    backup = entry.backup
    found = await if_exists(tree.find_id(backup.file_id)) if backup else None
    if not (backup and found):
        return False
    _, file = found
    moment = backup.moment or Moment.for_owner(file.id)
    # The owner of a shared file already has this content.
    keeps_version = not file.owner and await _differs(tree, entry, file)
    old = msgspec.structs.replace(entry, id=file.id, has_versions=file.has_versions)
    operations = [
        TREE.if_version(tree_version),
        if_unchanged(file),
        if_unchanged(entry),
        *delete_entry(entry),
        delete_node(entry),
        *await retire_content(tree, folder, old, keeps_version, moment=moment),
        *add_to_sizes((folder, -entry.size), now=tree.now()),
        *add_to_used(0),
    ]
    await tree.mutate(operations)
    return True
