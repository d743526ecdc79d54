"""Changing the files that belong to one user: creating folders, moving, renaming and deleting.

Each change reads the affected entries and then executes one mutation on the condition that they are
unchanged. If that condition fails, the change starts again from the beginning.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from itertools import groupby
from typing import Final

import msgspec
from attrs import field, frozen

from penncloud.platform.i18n import Number, tr
from penncloud.platform.stored import keep_unknown
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.rights import Edit
from penncloud.services.files.history.trash import move_to_trash
from penncloud.services.files.tree.aside import mark_aside
from penncloud.services.files.tree.cells import (
    MAX_DEPTH,
    TREE,
    delete_entry,
    if_name_unchanged,
    if_unchanged,
    new_id,
    put_entry,
    put_new_folder,
    put_tree,
)
from penncloud.services.files.tree.changes import Change, record
from penncloud.services.files.tree.entries import (
    MAX_PROPERTIES_BYTES,
    ROOT,
    Entry,
    FilesError,
    Folder,
    IntoItself,
    Item,
    NameTaken,
    Renaming,
    SharedEntry,
    TeamFolderStays,
    TooDeep,
    TooManyProperties,
    clean_name,
    clean_new_name,
)
from penncloud.services.files.tree.folder_sizes import (
    add_to_sizes,
    delete_counter,
    delete_time,
    put_counter,
)
from penncloud.services.files.tree.temporary_names import is_temporary
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.saving import absorb_backup, absorb_backups, move_content
from penncloud.services.identity.groups import group_members
from penncloud.services.identity.quotas import add_to_used
from penncloud.store.table import (
    SubOperation,
)
from penncloud.store.wire.limits import MAX_MUTATIONS

# Operations of a mutation that moves or deletes: at most this many for each item, and for all together.
_OPERATIONS_PER_ITEM: Final = 19
_OTHER_OPERATIONS: Final = 9


@frozen
class BatchResult:
    """Result of changing several items: the changed entries, and the errors of the other items.

    `trash_ids` has the ids with which deleted entries can be restored.
    """

    done: list[Entry] = field(factory=list)
    failed: list[tuple[Item, FilesError]] = field(factory=list)
    trash_ids: list[str] = field(factory=list)

    def extend(self, other: BatchResult) -> None:
        self.done.extend(other.done)
        self.failed.extend(other.failed)
        self.trash_ids.extend(other.trash_ids)

    def single(self) -> Entry:
        """Return the entry of a batch with one item, or raise its error."""
        if self.failed:
            raise self.failed[0][1]
        return self.done[0]


@frozen
class Editor:
    """Creates folders in a tree, and moves, changes and deletes its entries."""

    _tree: Tree[Edit]

    @retry_on_conflict
    async def create_folder(
        self,
        folder_id: str,
        name: str,
        *,
        modified: float | None = None,
        created: float | None = None,
        original: Entry | None = None,
    ) -> Entry:
        """Create an empty folder. The default for both times is the current time.

        A copy gets the unknown fields of its `original`.
        Raises BadName, NameTaken, NoSuchEntry, TooDeep.
        """
        tree = self._tree
        name = clean_name(name) if original else clean_new_name(name)
        tree_version = await tree.version()
        folder = await tree.folder(folder_id)
        if folder.depth >= MAX_DEPTH:
            raise TooDeep(
                tr("folders can be nested up to {limit} levels deep", limit=Number(MAX_DEPTH))
            )
        existing = await tree.find(folder_id, name)
        if existing is not None:
            raise NameTaken(existing)
        now = tree.now()
        entry = Entry(
            new_id(tree.environment),
            name,
            "folder",
            now if modified is None else modified,
            folder=folder_id,
            created=now if created is None else created,
        )
        entry = keep_unknown(original, entry)
        operations = [
            TREE.if_version(tree_version),
            *put_new_folder(entry, folder, now),
            record([Change.of("added", entry, await tree.author(), now)]),
        ]
        version = (await tree.mutate(operations)).version
        tree.remember(entry)
        return msgspec.structs.replace(entry, version=version, tree_version=version)

    async def move(
        self,
        items: Sequence[Item],
        target_id: str,
        new_name: str | None = None,
        *,
        overwrite: bool = False,
    ) -> BatchResult:
        """Move entries into the folder `target_id`. `new_name` and `overwrite` need a single item.

        With `overwrite`, a file becomes the new content of a file with that name, see `saving`. Other entries
        with that name are moved to the trash.

        Raises NoSuchEntry if the target does not exist. Errors of single items are in the result.
        """
        if new_name is not None:
            new_name = clean_name(new_name)
        return await self._in_batches(
            items,
            await self._tree.folder(target_id),
            lambda batch: self._move_batch(batch, target_id, new_name, overwrite),
        )

    async def rename(self, item: Item, new_name: str) -> Entry:
        """Rename an entry. Raises BadName, NameTaken, NoSuchEntry, Changed."""
        return (await self.move([item], item.folder, new_name)).single()

    async def delete(self, items: Sequence[Item]) -> BatchResult:
        """Move files and folders to the trash. Errors of single items are in the result."""
        return await self._in_batches(items, None, self._delete_batch)

    @retry_on_conflict
    async def change(
        self,
        item: Item,
        *,
        modified: float | None = None,
        created: float | None = None,
        properties: Mapping[str, str | None] | None = None,
    ) -> Entry:
        """Change the times and WebDAV properties (None: delete) of an entry.

        Raises NoSuchEntry, Changed, TooManyProperties.
        """
        tree_version = await self._tree.version()
        folder, entry = await self._tree.find_item(item)
        changes = properties or {}
        kept = {name: text for name, text in entry.properties.items() if name not in changes}
        kept |= {name: text for name, text in changes.items() if text is not None}
        if sum(len(name.encode()) + len(text.encode()) for name, text in kept.items()) > (
            MAX_PROPERTIES_BYTES
        ):
            raise TooManyProperties
        new = msgspec.structs.replace(
            entry,
            modified=entry.modified if modified is None else modified,
            created=entry.created if created is None else created,
            properties=kept,
        )
        operations = [
            TREE.if_version(tree_version),
            if_unchanged(entry),
            *put_entry(new, entry),
            *add_to_sizes((folder, 0)),
        ]
        if entry.is_folder and modified is not None:
            operations.append(delete_time(entry))
        result = await self._tree.mutate(operations)
        return msgspec.structs.replace(new, version=result.version)

    @retry_on_conflict
    async def _move_batch(
        self, items: Sequence[Item], target_id: str, new_name: str | None, overwrite: bool
    ) -> BatchResult:
        tree = self._tree
        tree_version = await tree.version()
        target = await tree.folder(target_id)
        source, found, result = await self._find_items(items)
        operations: list[SubOperation] = [TREE.if_version(tree_version)]
        moved: list[Entry] = []
        overwritten: list[Entry] = []
        changes: list[Change] = []
        for item, entry in found:
            new = msgspec.structs.replace(entry, folder=target_id, name=new_name or entry.name)
            if new == entry:
                result.done.append(entry)
                continue
            try:
                if any(other.name == new.name for other in moved):
                    raise NameTaken(new)
                existing = await self._check_move(source, entry, target, new.name, overwrite)
            except FilesError as error:
                result.failed.append((item, error))
                continue
            if len(items) == 1:
                saved = await move_content(
                    tree, (source, target), entry, new.name, existing, tree_version=tree_version
                )
                if saved is not None:
                    return BatchResult([saved])
                if existing is not None and await absorb_backup(
                    tree, target, existing, tree_version
                ):
                    existing = None
            if existing is not None:
                trashed, steps = move_to_trash(existing, target, tree.now(), await tree.author())
                operations += steps
                overwritten.append(existing)
                changes.append(Change.of("deleted", existing, await tree.author(), tree.now()))
                result.trash_ids.append(trashed.id)
            if not entry.is_folder and _is_set_aside(source, entry, target, new.name):
                operations += mark_aside(entry, new, await tree.author(), tree.now())
            is_renamed = not entry.is_folder and source.id == target.id
            renamed = Renaming(entry.name, await tree.author(), tree.now()) if is_renamed else None
            new = msgspec.structs.replace(new, backup=None, renamed=renamed)
            moved.append(new)
            changes.append(Change.of_move(entry, new, await tree.author(), tree.now()))
            operations += [
                if_unchanged(entry),
                *if_name_unchanged(target_id, new.name, existing),
                *delete_entry(entry),
                *put_entry(new),
            ]
            if entry.is_folder:
                operations += [*delete_counter(entry), put_counter(new)]
        if not moved:
            return result
        moved_bytes = sum(entry.size for entry in moved)
        overwritten_bytes = sum(entry.size for entry in overwritten)
        operations += add_to_sizes(
            (source, -moved_bytes),
            (target, moved_bytes - overwritten_bytes),
            now=tree.now(),
        )
        operations += [*add_to_used(0), record(changes)]
        if any(entry.is_folder for entry in [*moved, *overwritten]):
            operations.append(put_tree(tree.now()))
        version = (await tree.mutate(operations)).version
        tree.remember(*moved)
        result.done.extend(msgspec.structs.replace(entry, version=version) for entry in moved)
        return result

    async def _check_move(
        self, source: Folder, entry: Entry, target: Folder, name: str, overwrite: bool
    ) -> Entry | None:
        """Return the entry that a moved one replaces, or None. Raises the error if it cannot be moved."""
        if entry.owner and target.id != ROOT:
            raise SharedEntry(entry)
        if entry.is_folder and target.id != source.id:
            if target.is_within(entry.id):
                raise IntoItself(entry)
            if target.depth >= MAX_DEPTH:
                raise TooDeep(
                    tr("folders can be nested up to {limit} levels deep", limit=Number(MAX_DEPTH))
                )
        existing = await self._tree.find_with_size(target.id, name)
        if existing is not None:
            if not overwrite:
                raise NameTaken(existing)
            if source.is_within(existing.id):
                raise IntoItself(entry)
        return existing

    @retry_on_conflict
    async def _delete_batch(self, items: Sequence[Item]) -> BatchResult:
        tree = self._tree
        tree_version = await tree.version()
        folder, found, result = await self._find_items(items)
        for item, entry in [each for each in found if each[1].is_team_folder]:
            # For others than the members, it is a share like any other.
            if tree.user in await group_members(tree.table, entry.owner):
                result.failed.append((item, TeamFolderStays(entry)))
                found.remove((item, entry))
        if not found:
            return result
        if len(items) == 1 and await absorb_backups(tree, folder, found[0][1], tree_version):
            if not found[0][1].is_folder:
                return BatchResult([found[0][1]])
            return await self._delete_batch(items)  # The folder has another size now.
        operations: list[SubOperation] = [TREE.if_version(tree_version)]
        for _, entry in found:
            trashed, steps = move_to_trash(entry, folder, tree.now(), await tree.author())
            operations += steps
            result.trash_ids.append(trashed.id)
        deleted_bytes = sum(entry.size for _, entry in found)
        operations += add_to_sizes((folder, -deleted_bytes), now=tree.now())
        changes = [
            Change.of("deleted", entry, await tree.author(), tree.now()) for _, entry in found
        ]
        operations += [*add_to_used(0), record(changes)]
        if any(entry.is_folder for _, entry in found):
            operations.append(put_tree(tree.now()))
        await tree.mutate(operations)
        result.done.extend(entry for _, entry in found)
        return result

    async def _in_batches(
        self,
        items: Sequence[Item],
        target: Folder | None,
        change: Callable[[Sequence[Item]], Awaitable[BatchResult]],
    ) -> BatchResult:
        """Call `change` for batches of items that are in one folder and fit into one mutation."""
        result = BatchResult()
        target_depth = 0 if target is None else target.depth
        for folder_id, group in groupby(dict.fromkeys(items), key=lambda item: item.folder):
            same_folder = list(group)
            try:
                folder = await self._tree.folder(folder_id)
            except FilesError as error:
                result.failed.extend((item, error) for item in same_folder)
                continue
            other_operations = _OTHER_OPERATIONS + 2 * (folder.depth + target_depth)
            size = max(1, (MAX_MUTATIONS - other_operations) // _OPERATIONS_PER_ITEM)
            for start in range(0, len(same_folder), size):
                result.extend(await change(same_folder[start : start + size]))
        return result

    async def _find_items(
        self, items: Sequence[Item]
    ) -> tuple[Folder, list[tuple[Item, Entry]], BatchResult]:
        """Return the folder, the items that exist with the expected version, and errors for the rest."""
        folder = await self._tree.folder(items[0].folder)
        found: list[tuple[Item, Entry]] = []
        result = BatchResult()
        for item in items:
            try:
                found.append((item, await self._tree.current(item)))
            except FilesError as error:
                result.failed.append((item, error))
        return folder, found, result


def _is_set_aside(source: Folder, file: Entry, target: Folder, name: str) -> bool:
    """Return whether a move gives a normal file a temporary name or folder, as programs do when saving."""
    was_temporary = is_temporary(source.names, file.name, file.name)
    return is_temporary(target.names, name, file.name) and not was_temporary
