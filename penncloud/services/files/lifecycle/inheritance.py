"""Transfers all files of a departing owner to a new owner (the new owner), and deletes the rest.

The entries and versions are copied to the new owner's row with their ids, and refer to the same blobs. So
this cannot be undone: from the first step on, the leaver's tree is closed and has a `NewOwner` cell, which
keeps `delete_owner` away from these blobs. The trash is not handed over.

The copy grows below a folder that has no entry yet, so nobody sees or changes it. Each folder that is not
completely copied has a mark in the new owner's row. A mutation copies some entries and advances their mark,
on the condition that it is unchanged. So each step takes effect once, whichever servers repeat it. At the
end, one mutation puts the folder into the new owner's root.

For a group, its team folder takes the place of the root, as the source and as the target. Unlike a root, it
can have shares and links, so the transfer is refused while it has any.

The leaver's row can be kept for weeks, while the new owner deletes blobs. So the copied entries are then
dropped from it, and only the trash remains for exports and backups.

A deletion removes the cells that lead to something only after that thing, so it can go on after a crash.
What the owner has put into the folders of others belongs to them, and stays.
"""

from __future__ import annotations

import itertools
import math
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

import msgspec
from attrs import frozen

from penncloud.platform.i18n import Listed, Number, account_name, tr
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import gather, retry_on_conflict
from penncloud.services.base.records import TEXT, Column, Record, json_of
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.history.trash import Trash
from penncloud.services.files.history.versions import append_version
from penncloud.services.files.home.partial_uploads import PartialUploads, end_uploads_of_others
from penncloud.services.files.home.team_folders import ensure_team_folder, top_folder_id
from penncloud.services.files.home.transfer_records import transfers_into
from penncloud.services.files.home.transfer_runs import continue_transfer
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.lifecycle.documents import OwnedDocuments
from penncloud.services.files.shares.shares import Shares, unmount
from penncloud.services.files.tree.cells import (
    MAX_DEPTH,
    VERSIONS,
    delete_entry,
    new_id,
    put_entry,
    put_new_folder,
)
from penncloud.services.files.tree.entries import (
    ROOT,
    Entry,
    FilesError,
    FileVersion,
    Folder,
    team_folder_id,
)
from penncloud.services.files.tree.folder_sizes import put_counter
from penncloud.services.files.tree.index import MAX_INDEX_CELLS
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.files.tree.tree import Tree
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.quotas import add_to_used
from penncloud.services.identity.renamed_users import shown_name
from penncloud.store.table import (
    Conflict,
    PutCell,
    SubOperation,
)

_COPYING: Final = "copying"
_VISIBLE: Final = "visible"
# Each entry takes up to four of the 256 sub-operations of a mutation, and its index.
_COPIED_AT_ONCE: Final = 250 // (4 + MAX_INDEX_CELLS)


class CannotTransfer(FilesError):
    """The new owner cannot take the files. The message is for an administrator."""


class NewOwner(Stored, frozen=True):
    """The user or group that takes over a departing owner's files, and the id of the folder for them."""

    name: str
    folder_id: str
    is_complete: bool = False


class _Progress(Stored, frozen=True, omit_defaults=True):
    """How far a folder is copied: the entries up to `cursor`, and `versions` versions of each next file."""

    cursor: str | None = None
    versions: int = 0


NEW_OWNER: Final = FILE_ROWS.column(
    "heir", json_of(NewOwner), "who gets the files of this owner, who leaves"
)
_STATES: Final = FILE_ROWS.columns(
    "inheriting/ID", TEXT, "`copying` or `visible`: the folder for the files of an owner who leaves"
)
_MARKS: Final = FILE_ROWS.columns(
    "inheriting/ID/FOLDER",
    json_of(_Progress),
    "how far a folder of that owner is copied",
    key=(TEXT, TEXT),
)


async def find_new_owner(tree: Tree[Read]) -> NewOwner | None:
    return await tree.row.get(NEW_OWNER)


async def check_transfer(trees: Trees, owner: str, new_owner: str) -> int:
    """Check that an owner's files can be transferred to a new owner, and return their size in bytes.

    Raises CannotTransfer if they would be nested too deeply, or be visible to others than the new owner.
    """
    tree = trees.tree(owner)
    if await _chosen_new_owner(tree, new_owner) is not None:
        return 0
    if await has_own_entries(tree):
        await _check_not_shared(trees.tree(new_owner), owner)
    size_bytes = 0
    max_depth = MAX_DEPTH - 1 if await find_group(trees.table, new_owner) else MAX_DEPTH
    async for names, entry in tree.descendants(await top_folder_id(tree)):
        if not entry.is_folder:
            size_bytes += entry.size + sum(each.size for each in await tree.versions(entry))
        elif len(names) >= max_depth:
            raise CannotTransfer(
                tr(
                    "in a folder of {new_owner}, “{path}” would be nested more than {limit} deep",
                    new_owner=account_name(new_owner),
                    path="/".join(names),
                    limit=Number(MAX_DEPTH),
                )
            )
    return size_bytes


async def _check_not_shared(target: Tree[Read], owner: str) -> None:
    """Raise CannotTransfer if a share or link of a whole team folder would show an owner's files."""
    new_owner, now = target.user, target.now()
    folder_id, shares = team_folder_id(new_owner), Shares(target)
    grants = [each for each in await shares.grants(folder_id) if not each.terms.has_expired(now)]
    # Suspended and expired links count, because a member can make them work again.
    links = [x for x in await shares.links() if x.entry_id == folder_id and not x.can_upload]
    if links:
        raise CannotTransfer(
            tr(
                "The team folder of {new_owner} has a public link, which would show the files of {name}."
                " Revoke the link, or choose another new owner.",
                new_owner=account_name(new_owner),
                name=account_name(owner),
            )
        )
    if outsiders := [each.user for each in grants if each.user != owner]:
        addresses = await target.storage.common.guests.addresses(outsiders)
        raise CannotTransfer(
            tr(
                "The team folder of {new_owner} is shared with {others}, who would see the files of {name}."
                " End these shares, or choose another new owner.",
                new_owner=account_name(new_owner),
                others=Listed.of(
                    [addresses.get(each) or account_name(each) for each in outsiders], ", "
                ),
                name=account_name(owner),
            )
        )


@retry_on_conflict
async def hand_over(trees: Trees, owner: str, new_owner_name: str) -> None:
    """Transfer all of an owner's files, shares and links to a new owner, ignoring quota and depth limits.

    Raises CannotTransfer if the new owner's team folder has been shared since the check.
    """
    source, target = trees.as_owner(owner), trees.as_owner(new_owner_name)
    if not await source.exists():
        return
    new_owner = await _chosen_new_owner(source, new_owner_name)
    if new_owner is None:
        await source.close()
        if not await has_own_entries(source):
            return
        new_owner = NewOwner(new_owner_name, new_id(trees.environment))
        await source.writable_row().put_if_version(NEW_OWNER, 0, new_owner)
    top_id = await top_folder_id(source)
    if not new_owner.is_complete:
        await _Copy(source, top_id, target, new_owner.folder_id).complete(
            OwnedDocuments(trees, owner)
        )
        await trees.shares(owner).hand_over(new_owner_name, {top_id: new_owner.folder_id})
        complete = msgspec.structs.replace(new_owner, is_complete=True)
        await source.writable_row().mutate([NEW_OWNER.if_value(new_owner), NEW_OWNER.put(complete)])
    await trees.shares(owner).delete_all()
    await _drop_contents(source, top_id)


async def _drop_contents(tree: Tree[Edit], folder_id: str) -> None:
    """Delete the cells of the transferred entries below a folder, but not their blobs."""
    row = tree.writable_row()
    cursor = None
    while True:
        listing = await tree.list(folder_id, cursor, _COPIED_AT_ONCE)
        operations: list[SubOperation] = []
        for entry in (each for each in listing.entries if not each.owner):
            if entry.is_folder:
                await _drop_contents(tree, entry.id)
            elif entry.has_versions:
                await row.delete_all(VERSIONS.under(entry.id))
            operations += delete_entry(entry)
        if operations:
            await row.mutate(operations)
        if (cursor := listing.cursor) is None:
            return


async def _chosen_new_owner(tree: Tree[Read], name: str) -> NewOwner | None:
    """Return the new owner to whom these files are already being transferred, or None.

    Raises CannotTransfer if that is not `name`.
    """
    new_owner = await find_new_owner(tree)
    if new_owner is not None and new_owner.name != name:
        raise CannotTransfer(
            tr(
                "the files of {user} are already being transferred to {new_owner}",
                user=account_name(tree.user),
                new_owner=account_name(new_owner.name),
            )
        )
    return new_owner


async def received_folders(tree: Tree[Read]) -> list[Entry]:
    """Return the folders that transfers have added to an owner's files, unless they have been deleted."""
    states = [each async for each in tree.row.scan(_STATES) if each.value == _VISIBLE]
    found = await Locator(tree).entries({each.key for each in states})
    return [entry for _, entry in found]


async def has_own_entries(tree: Tree[Read]) -> bool:
    async for entry in tree.children(await top_folder_id(tree)):
        if not entry.owner:
            return True
    return False


@frozen
class _Copy:
    """Copies a departing owner's files into a new folder of the new owner, in resumable steps.

    It copies the contents of `_top_id` in the closed `_source` to `_folder_id` of `_target`.
    """

    _source: Tree[Read]
    _top_id: str
    _target: Tree[Edit]
    _folder_id: str

    @property
    def _column(self) -> Column[str]:
        """The column that records the state of this copy of a departing owner's files.

        It stays, so that a delayed server cannot begin again.
        """
        return _STATES[self._folder_id]

    async def complete(self, documents: OwnedDocuments) -> None:
        """Copy the departing owner's remaining files. Raises Conflict if another server is at this step."""
        row = self._target.row
        state = await row.get(self._column)
        if state is None:
            await self._begin()
        elif state == _VISIBLE:
            return
        marks, start = _MARKS.under(self._folder_id), ""
        while True:
            found = await row.first(marks.since(start))
            if not found and not start:
                break
            # A step can add marks anywhere. Starting anew each time would step over all deleted ones.
            start = found.key if found else ""
            if found:
                # Conflict: another server has made this step.
                with suppress(Conflict):
                    await self._advance(found)
        await documents.hand_over(self._target.user, self._column.if_value(_COPYING))
        await self._show()

    async def _begin(self) -> None:
        # What the leaver shares with the new owner has the same id in the new owner's tree as its copy will.
        owner = self._source.user
        for entry_id, sharer in (await self._target.mounts()).items():
            if sharer == owner:
                await unmount(self._target, entry_id)
        if owner in (await self._target.mounts()).values():
            raise Conflict(0, None)  # The new owner has changed one at the same time.
        start = [self._column.put(_COPYING), self._put_mark(self._top_id, _Progress())]
        await self._target.mutate([self._column.if_missing(), *start])

    async def _advance(self, mark: Record[str, _Progress]) -> None:
        """Copy the next batch of a folder's entries to the new owner, their old versions first."""
        folder_id, progress = mark.key, mark.value
        listing = await self._source.list(folder_id, progress.cursor, _COPIED_AT_ONCE)
        entries = [entry for entry in listing.entries if not entry.owner]
        versions = await gather(map(self._source.versions, entries))
        mark_version = mark.version

        async def write(steps: Sequence[list[SubOperation]], new_mark: SubOperation) -> int:
            operations = [mark.column.if_version(mark_version), new_mark, *itertools.chain(*steps)]
            return (await self._target.mutate(operations)).version

        # A version gets its number from its mutation, so each mutation can add one version to a file.
        for done in range(progress.versions, max(map(len, versions), default=0)):
            steps = await gather(
                self._copy_version(file, each[done])
                for file, each in zip(entries, versions, strict=True)
                if done < len(each)
            )
            advanced = self._put_mark(folder_id, _Progress(progress.cursor, done + 1))
            mark_version = await write(steps, advanced)
        steps = await gather(map(self._copy_entry, entries))
        if listing.cursor is None:
            await write(steps, mark.delete())
        else:
            await write(steps, self._put_mark(folder_id, _Progress(listing.cursor)))

    async def _copy_version(self, file: Entry, version: FileVersion) -> list[SubOperation]:
        blob, operations = await self._target.blobs.adopt(self._target.writable_row(), version.blob)
        old = msgspec.structs.replace(version.of(file), blob=blob)
        # What somebody else has moved in stays theirs to see.
        moment = version.moment if version.moment and version.moment.owner else None
        kept = append_version(old, version.replaced, moment=moment)
        return [*operations, kept, *add_to_used(version.size)]

    async def _copy_entry(self, entry: Entry) -> list[SubOperation]:
        parent = self._folder_id if entry.folder == self._top_id else entry.folder
        copy = msgspec.structs.replace(entry, folder=parent, backup=None, renamed=None)
        if entry.is_folder:
            return [*put_entry(copy), put_counter(copy), self._put_mark(entry.id, _Progress())]
        blob, operations = await self._target.blobs.adopt(self._target.writable_row(), entry.blob)
        copy = msgspec.structs.replace(copy, blob=blob)
        return [*operations, *put_entry(copy), *add_to_used(entry.size)]

    async def _show(self) -> None:
        parent = Folder(ROOT, ())
        if await find_group(self._target.table, self._target.user):
            await _check_not_shared(self._target, self._source.user)
            parent = await ensure_team_folder(self._target)
        name = owner = shown_name(self._source.user)
        numbers = itertools.count(2)
        while await self._target.find_in_any_case(parent.id, name) is not None:
            name = f"{owner} ({next(numbers)})"
        now, size = self._target.now(), (await self._source.root()).size
        folder = Entry(self._folder_id, name, "folder", now, size, folder=parent.id, created=now)
        operations = [
            self._column.if_value(_COPYING),
            self._column.put(_VISIBLE),
            *put_new_folder(folder, parent, now),
        ]
        await self._target.mutate(operations)

    def _put_mark(self, folder_id: str, progress: _Progress) -> PutCell:
        return _MARKS[self._folder_id, folder_id].put(progress)


async def delete_owner(trees: Trees, owner: str) -> None:
    """Delete all files of a user or group, but keep the contents that were transferred to a new owner."""
    tree = trees.as_owner(owner)
    await trees.memory.names.forget(tree)
    if not await tree.exists():
        return
    new_owner = await find_new_owner(tree)
    if new_owner is not None:
        # Only a complete copy tells which blobs are the new owner's.
        await hand_over(trees, owner, new_owner.name)
    await tree.close()
    async for key in transfers_into(tree):
        await continue_transfer(trees, key)  # It fails, and gives up what it has copied.
    for sharer in sorted(set((await tree.mounts()).values())):
        await trees.locks(sharer, can_edit=True).remove_user(owner)
    await trees.shares(owner).delete_all()
    await end_uploads_of_others(trees, owner)
    await PartialUploads(trees, owner).delete_all()
    await OwnedDocuments(trees, owner).delete_all()
    await Trash(tree).delete_all(with_tree=new_owner is None)
    row = tree.writable_row()
    # Deleting a joined blob makes garbage of its parts.
    while await trees.blobs.collect(row, grace_s=-math.inf, expire_s=-math.inf):
        pass
    await row.delete_all_but(NEW_OWNER)
    await row.delete(NEW_OWNER)
