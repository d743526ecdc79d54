"""Trash: deleted files and folders, which can be restored for 30 days.

A deleted folder keeps its contents: only its entry moves here. Only `separate` can change anything below
it, because its node says that it is in the trash. Deleted entries count in the user's quota.

Deleting a folder permanently replaces its entry by `detached/ID`. Its contents are deleted in batches, now
or by the next cleanup.
"""

from __future__ import annotations

import contextlib
import math
import re
from collections.abc import AsyncIterator, Iterable, Sequence
from itertools import pairwise
from typing import Final, Generic, Literal

import msgspec
from attrs import evolve, frozen

from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.long_work import chunks
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import (
    MARK,
    UNKNOWN,
    USED,
    Identity,
    Record,
    json_of,
)
from penncloud.services.base.rights import Checked, Edit, Manage, Read
from penncloud.services.files.history.versions import delete_version
from penncloud.services.files.tree.cells import (
    TRASH,
    TREE,
    delete_entry,
    delete_node,
    if_name_unchanged,
    if_unchanged,
    new_id,
    put_entry,
    put_new_folder,
    put_node,
    set_mount,
)
from penncloud.services.files.tree.changes import Change, record
from penncloud.services.files.tree.entries import (
    ROOT,
    Entry,
    FileVersion,
    Folder,
    NameTaken,
    NoSuchEntry,
    if_exists,
    numbered_name,
)
from penncloud.services.files.tree.folder_sizes import (
    add_to_sizes,
    delete_counter,
    put_counter,
    size_columns,
)
from penncloud.services.files.tree.index import MAX_INDEX_CELLS
from penncloud.services.files.tree.lookups import Locator, read_entries
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.files.tree.tree import Tree
from penncloud.services.identity.quotas import add_to_used
from penncloud.store.table import (
    PAGE_CELLS,
    Conflict,
    SubOperation,
)

KEPT_S: Final = 30 * 86_400
_MAX_SUBSTITUTE_NUMBER: Final = 10
_LATEST_TIME: Final = 10**11 - 2  # that fits into an id
_ID: Final = re.compile(r"\d{11}/[0-9a-z]{1,64}")
# Entries deleted permanently by one mutation, which may have 256 sub-operations.
_DELETED_AT_ONCE: Final = 40
# The same for the contents of a deleted folder, which still have their index.
_CONTENTS_AT_ONCE: Final = 250 // (6 + MAX_INDEX_CELLS)
# A cleanup deletes the contents of deleted folders in at most this many mutations.
_MAX_CLEAN_UP_BATCHES: Final = 1000


class TrashedEntry(Stored, frozen=True, omit_defaults=True):
    """A deleted file or folder. `path` has the names of the folders in which it was."""

    entry: Entry
    path: tuple[str, ...]
    deleted: float  # Unix seconds
    actor: Identity = UNKNOWN  # who deleted it
    version: int = 0  # not stored

    @property
    def id(self) -> str:
        return f"{int(self.deleted):011}/{self.entry.id}"


TRASHED: Final = FILE_ROWS.columns(
    "trash/ID",
    json_of(TrashedEntry),
    "a deleted file or folder. ID is the time, a slash and the id of the entry",
    complete=lambda trashed, _, version: msgspec.structs.replace(trashed, version=version),
)
_DETACHED: Final = FILE_ROWS.columns(
    "detached/FOLDER", MARK, "the folder is deleted permanently, but not yet its contents"
)


@frozen
class TrashPage:
    """A page of trash entries. `cursor` is the position of the next page, or None at the end."""

    entries: tuple[TrashedEntry, ...]
    cursor: str | None


@frozen
class _Detached:
    """A permanently deleted folder whose contents are still being removed, and the cursor to continue at.

    A scan from the beginning would step over all entries that have been deleted so far.
    """

    id: str
    version: int
    cursor: str | None = None


def move_to_trash(
    entry: Entry, folder: Folder, now: float, actor: Identity, content: FileVersion | None = None
) -> tuple[TrashedEntry, list[SubOperation]]:
    """Return the deleted entry, and operations that move it from `folder` to the trash if it is unchanged.

    A folder must have its size and ETag. The caller subtracts the size from the folders above. With
    `content`, the deleted file has that one instead of its own.
    """
    trashed = TrashedEntry(content.of(entry) if content else entry, folder.names, now, actor)
    operations: list[SubOperation] = [
        if_unchanged(entry),
        *delete_entry(entry),
        put_node(entry, TRASH),
        TRASHED[trashed.id].put(trashed),
    ]
    if entry.is_folder:
        operations += delete_counter(entry)
    return trashed, operations


def detach(folder_id: str) -> SubOperation:
    """Return the operation that has the contents of a folder without an entry deleted permanently."""
    return _DETACHED[folder_id].mark()


async def take_from_trash(tree: Tree[Read], entry_id: str) -> list[SubOperation]:
    """Return operations that remove an entry from the trash, if it is there, but not its content."""
    operations: list[SubOperation] = []
    async for trashed in all_trashed(tree):
        if trashed.entry.id == entry_id:
            column = TRASHED[trashed.id]
            operations += [
                column.if_version(trashed.version),
                column.delete(),
                delete_node(trashed.entry),
            ]
    return operations


async def find_substitute(tree: Tree[Read], folder_id: str, name: str) -> Entry | None:
    """Return the folder that was created in place of a deleted one, when its contents were restored."""
    for number in range(1, _MAX_SUBSTITUTE_NUMBER + 1):
        entry = await tree.find(folder_id, name if number == 1 else numbered_name(name, number))
        if entry is None or (entry.is_folder and entry.awaits_folder):
            return entry
    return None


async def all_trashed(tree: Tree[Read]) -> AsyncIterator[TrashedEntry]:
    """Yield the entries of the trash, the oldest first."""
    async for each in tree.row.scan(TRASHED):
        yield each.value


class Trash(Generic[Checked]):
    """The deleted files and folders of a tree."""

    def __init__(self, tree: Tree[Checked]) -> None:
        self._tree = tree

    async def entries(self, cursor: str | None = None, limit: int = 200) -> TrashPage:
        """Return up to `limit` deleted entries, the latest first. Raises NoSuchEntry for a bad cursor."""
        span = TRASHED if cursor is None else TRASHED.before(_checked(cursor))
        page = await self._tree.row.page(span, limit, reverse=True)
        entries = tuple(page.values())
        return TrashPage(entries, entries[-1].id if page.more and entries else None)

    async def find(self, trash_id: str) -> TrashedEntry:
        """Return a deleted entry. Raises NoSuchEntry."""
        trashed = await self._tree.row.get(TRASHED[_checked(trash_id)])
        if trashed is None:
            raise NoSuchEntry(tr("this is no longer in the trash"))
        return trashed

    async def find_id_prefix(self, id_prefix: str, limit: int) -> Entry | None:
        """Find an entry by an id prefix, among the last `limit` deleted entries or in a deleted folder."""
        tree = self._tree
        entry_id = await if_exists(tree.complete_id(id_prefix))
        if entry_id is None:
            return None
        locator = Locator(tree)
        if location := (await locator.locations([entry_id])).get(entry_id):
            is_deleted = not await locator.folders([location.folder_id])
            return (await read_entries(tree, [location]))[0] if is_deleted else None
        cursor = None
        for _ in range(0, limit, PAGE_CELLS):
            page = await self.entries(cursor, PAGE_CELLS)
            found = next((each.entry for each in page.entries if each.entry.id == entry_id), None)
            cursor = page.cursor
            if found or cursor is None:
                return found
        return None

    @retry_on_conflict
    async def restore(self: Trash[Edit], trash_id: str, *, needs_name: bool = False) -> Entry:
        """Put a deleted entry back into its folder. If that no longer exists, its path is created again.

        If the name is taken, a number is added, or with `needs_name` NameTaken is raised. Raises NoSuchEntry.
        """
        trashed = await self.find(trash_id)
        tree_version = await self._tree.version()
        try:
            folder = await self._tree.folder(trashed.entry.folder)
        except NoSuchEntry:
            folder = await self._create_path(trashed.path, tree_version)
        name = await self._free_name(folder.id, trashed.entry.name)
        if needs_name and name != trashed.entry.name:
            raise NameTaken(trashed.entry)
        entry = msgspec.structs.replace(
            trashed.entry,
            folder=folder.id,
            name=name,
            awaits_folder=folder.id != trashed.entry.folder,
        )
        operations = [
            TREE.if_version(tree_version),
            TRASHED[trash_id].if_version(trashed.version),
            TRASHED[trash_id].delete(),
            *if_name_unchanged(folder.id, name, None),
            *put_entry(entry),
            *add_to_sizes((folder, entry.size), now=self._tree.now()),
            *add_to_used(0),
            record([Change.of("restored", entry, await self._tree.author(), self._tree.now())]),
        ]
        if entry.is_folder:
            operations.append(put_counter(entry))
        result = await self._tree.mutate(operations)
        return msgspec.structs.replace(entry, version=result.version)

    @retry_on_conflict
    async def separate(self: Trash[Edit], trash_id: str, names: Sequence[str]) -> str:
        """Turn an item inside a deleted folder into its own trash entry; return its id. Raises NoSuchEntry.

        `names` is its path in that folder. If it is empty, the result is `trash_id`.
        """
        if not names:
            return trash_id
        trashed = await self.find(trash_id)
        top = trashed.entry
        below, found = await self._tree.walk(names, top.id)
        assert found is not None
        entry = await self._tree.with_size(found)
        between = below.path[: len(names) - 1]
        above = [*(("", name) for name in trashed.path), (top.id, top.name), *between]
        separated, operations = move_to_trash(
            entry, Folder(entry.folder, tuple(above)), trashed.deleted, trashed.actor
        )
        smaller = msgspec.structs.replace(top, size=max(0, top.size - entry.size))
        rest = msgspec.structs.replace(trashed, entry=smaller, version=0)
        operations += [
            TRASHED[trash_id].if_version(trashed.version),
            TRASHED[trash_id].put(rest),
            *(
                size_columns(parent, name).counter.add(-entry.size)
                for (parent, _), (_, name) in pairwise([(top.id, top.name), *between])
            ),
            *add_to_used(0),
        ]
        await self._tree.mutate(operations)
        return separated.id

    async def delete_forever(self: Trash[Manage], trash_ids: Iterable[str]) -> None:
        """Permanently delete entries of the trash. Missing entries are ignored."""
        columns = [TRASHED[_checked(trash_id)] for trash_id in trash_ids]
        for some in chunks(columns, _DELETED_AT_ONCE):
            if found := list(filter(None, await self._tree.row.get_many(some))):
                await self._delete(found)

    async def version(self) -> int:
        """Return a number for `empty` that stands for what is in the trash now."""
        return (await self._tree.row.read(USED)).version

    async def empty(self: Trash[Manage], version: float = math.inf) -> None:
        """Permanently delete everything that is in the trash now, or that was there at a `version`."""
        await self._delete_until(self._tree.now(), version)

    async def delete_expired(self: Trash[Manage]) -> float | None:
        """Permanently delete entries older than `KEPT_S`. Return the Unix time when the next one expires."""
        timeline = await self._tree.storage.common.jobs.retention.timeline()
        await self._delete_until(timeline.cutoff(KEPT_S))
        oldest = await self._tree.row.first(TRASHED)
        return None if oldest is None else timeline.end(oldest.value.deleted, KEPT_S)

    async def has_detached(self) -> bool:
        """Return whether permanently deleted folders still have contents for `delete_detached` to remove."""
        return await self._tree.row.has_any(_DETACHED)

    async def is_detached(self, folder_id: str) -> bool:
        """Return whether a folder is deleted permanently, but not yet its contents."""
        return bool(await self._tree.row.read(_DETACHED[folder_id]))

    async def delete_detached(self: Trash[Edit]) -> bool:
        """Delete the contents of folders that were deleted permanently. Return whether all are gone."""
        # Conflict: another server is cleaning up the same folder.
        with contextlib.suppress(Conflict):
            # A stack, so it holds at most one batch of folders for each level.
            begun: list[_Detached] = []
            position = None
            for _ in range(_MAX_CLEAN_UP_BATCHES):
                if not begun:
                    mark = await self._next_mark(position)
                    if mark is None:
                        return True
                    position = mark.key
                    begun.append(_Detached(mark.key, mark.version))
                begun += await self._delete_contents(begun.pop())
        return False

    async def delete_all(self: Trash[Manage], *, with_tree: bool) -> None:
        """Permanently delete a departing owner's trash, and if `with_tree` is set, all their files too."""
        await self._delete_until(_LATEST_TIME)
        if with_tree:
            await self._tree.mutate([detach(ROOT)])
        while not await self.delete_detached():
            pass

    async def size(self) -> int:
        """Return the total size of the deleted files, without their versions."""
        pages = self._tree.row.pages(TRASHED)
        return sum([each.entry.size async for page in pages for each in page.values()])

    async def _create_path(self: Trash[Edit], names: Sequence[str], tree_version: int) -> Folder:
        """Return the user's own folder at a path, and create the missing ones. Raises Conflict."""
        folder = Folder(ROOT, ())
        for name in names:
            entry = await self._tree.find(folder.id, name)
            if entry is not None and (not entry.is_folder or entry.owner):
                entry = await find_substitute(self._tree, folder.id, name)
            if entry is None:
                now = self._tree.now()
                entry = Entry(
                    new_id(self._tree.environment),
                    await self._free_name(folder.id, name),
                    "folder",
                    now,
                    folder=folder.id,
                    created=now,
                    awaits_folder=True,
                )
                operations = [TREE.if_version(tree_version), *put_new_folder(entry, folder, now)]
                await self._tree.mutate(operations)
            folder = folder.subfolder(entry)
        return folder

    async def _free_name(self, folder_id: str, name: str) -> str:
        try:
            return await self._tree.free_name(folder_id, name)
        except NameTaken:
            return numbered_name(name, int.from_bytes(self._tree.environment.entropy(4), "big"))

    async def _delete_until(self: Trash[Manage], time: float, version: float = math.inf) -> None:
        """Permanently delete entries that were deleted at this time or before."""
        span = TRASHED.before(f"{int(time) + 1:011}/")
        while page := await self._tree.row.page(span, _DELETED_AT_ONCE):
            if chosen := [each for each in page.values() if each.version <= version]:
                await self._delete(chosen)
            span = span.after(page[-1])

    async def _delete(self: Trash[Manage], trashed: Sequence[TrashedEntry]) -> None:
        """Permanently delete entries, except those that are restored meanwhile."""
        for each in trashed:
            await self._delete_versions(each.entry)
        try:
            await self._tree.mutate(
                [step for each in trashed for step in self._deletion_operations(each)]
            )
        except Conflict:
            if len(trashed) > 1:
                for each in trashed:
                    await self._delete([each])
        else:
            if any(each.entry.is_folder for each in trashed):
                await self._tree.clean_up_soon()

    def _deletion_operations(self, trashed: TrashedEntry) -> list[SubOperation]:
        column = TRASHED[trashed.id]
        return [
            column.if_version(trashed.version),
            column.delete(),
            *self._discard_operations(trashed.entry),
        ]

    def _discard_operations(self, entry: Entry) -> list[SubOperation]:
        """Return operations that delete the content of an entry. That of a folder is deleted later."""
        if entry.owner:
            return [delete_node(entry), *set_mount(entry.id, None)]
        if entry.is_folder:
            return [delete_node(entry), detach(entry.id)]
        return [
            delete_node(entry),
            *self._tree.blobs.delete_operations(entry.blob),
            *add_to_used(-entry.size),
        ]

    async def _delete_versions(self: Trash[Edit], entry: Entry) -> None:
        for version in await self._tree.versions(entry):
            # Conflict: another server has deleted it.
            with contextlib.suppress(Conflict):
                await self._tree.mutate(delete_version(entry.id, version, self._tree.blobs))

    async def _next_mark(self, folder_id: str | None) -> Record[str, Literal[True]] | None:
        """Return the record of the next deleted folder whose contents await removal, in round-robin order."""
        following = await self._tree.row.first(_DETACHED.after(folder_id)) if folder_id else None
        return following or await self._tree.row.first(_DETACHED)

    async def _delete_contents(self: Trash[Edit], folder: _Detached) -> list[_Detached]:
        """Delete a batch of a folder's entries. Return the rest and its subfolders. Raises Conflict."""
        contents = await self._tree.list(folder.id, folder.cursor, _CONTENTS_AT_ONCE)
        operations: list[SubOperation] = [_DETACHED[folder.id].if_version(folder.version)]
        for entry in contents.entries:
            await self._delete_versions(entry)
            operations += [
                if_unchanged(entry),
                *delete_entry(entry),
                *self._discard_operations(entry),
            ]
            if entry.is_folder:
                counter, time = size_columns(folder.id, entry.name)
                operations += [counter.delete(), time.delete()]
        if contents.cursor is None:
            operations.append(_DETACHED[folder.id].delete())
        version = (await self._tree.mutate(operations)).version
        rest = [] if contents.cursor is None else [evolve(folder, cursor=contents.cursor)]
        return rest + [
            _Detached(entry.id, version)
            for entry in contents.entries
            if entry.is_folder and not entry.owner
        ]


def _checked(trash_id: str) -> str:
    if not _ID.fullmatch(trash_id):
        raise NoSuchEntry(tr("this is no longer in the trash"))
    return trash_id
