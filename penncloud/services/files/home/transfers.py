"""Moves and copies a user's files and folders, including between the trees of different owners.

A shared file in the user's root stands for the file of its owner. Whatever a program puts in its place has to
reach that file, or be refused. That takes several mutations, and none of them deletes a content that is not
stored elsewhere.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Final, Protocol

from attrs import evolve

from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.history.trash import Trash
from penncloud.services.files.home.places import Place, Places
from penncloud.services.files.home.transfer_records import Side, Transfer
from penncloud.services.files.home.transfer_runs import SMALL_BYTES, CompleteCopy, begin_transfer
from penncloud.services.files.shares.shares import Shares
from penncloud.services.files.tree.aside import SAVING_S, find_aside
from penncloud.services.files.tree.cells import new_id
from penncloud.services.files.tree.document_marks import MARKS
from penncloud.services.files.tree.entries import (
    ROOT,
    Backup,
    Entry,
    FilesError,
    Folder,
    IntoItself,
    Item,
    NameTaken,
    NoSuchEntry,
    SharedEntry,
    Use,
    clean_name,
    clean_new_name,
    if_exists,
)
from penncloud.services.files.tree.temporary_names import (
    is_finder_name,
    is_temporary,
    is_temporary_folder,
)
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.copying import Copier, can_share
from penncloud.services.files.writing.editing import BatchResult, Editor
from penncloud.services.files.writing.saving import (
    find_successor,
    merge_with_successor,
    previous_name,
)
from penncloud.services.files.writing.space import Space
from penncloud.services.identity.quotas import QuotaExceeded

# The name of a shared file while a program believes that it is in a temporary folder.
_PARKED: Final = ".shared-{id}.tmp"
# The latest entries of the trash among which a file is looked for that a program has deleted to replace it.
_MAX_DELETED: Final = 100
# Maximum time between the two requests of a client that deletes a file to move another one onto it.
_REPLACING_S: Final = 5.0
# A person needs longer than this to rename a file, write another one and delete the first.
_BY_PROGRAM_S: Final = 15.0
# How long a request works on transfers before it leaves them to the job. Clients wait a minute or more.
WAIT_S: Final = 45.0


class SaveEdits(Protocol):
    async def __call__(self, owner: str, entry: Entry, *, is_copy: bool) -> None:
        """Write the waiting edits of an owner's file or folder, see `WaitingEdits`."""


class Transfers:
    """Moves and copies entries between the folders that one user sees."""

    def __init__(
        self,
        places: Places,
        complete_copy: CompleteCopy | None = None,
        save_edits: SaveEdits | None = None,
    ) -> None:
        self._save_edits = save_edits
        self._complete_copy = complete_copy
        self._places = places
        self._own = places.own
        self._deadline: float | None = None

    def wait_at_most(self, wait_s: float) -> None:
        """Set one deadline for all further transfers. After it, the job completes the large ones."""
        self._deadline = self._own.now() + wait_s

    async def move(
        self,
        items: Sequence[Item],
        target_id: str,
        new_name: str | None = None,
        *,
        overwrite: bool = False,
    ) -> BatchResult:
        """Move entries. Between different owners, that is a transfer, which can fail with StillRunning."""
        target = (await self._places.place(target_id)).require(Edit)
        if new_name is not None:
            new_name = clean_new_name(new_name)
        copiers: list[Copier] = []

        async def move(source: Place[Edit], same_folder: Sequence[Item]) -> BatchResult:
            is_plain = source.tree.user == target.tree.user and not (source.denied or target.denied)
            is_batch = is_plain and len(same_folder) > 1 and not overwrite
            if is_batch and not await _may_reveal(source, target):
                return target.seen_result(
                    await Editor(source.tree).move(same_folder, target.folder_id)
                )
            result = BatchResult()
            for item in same_folder:
                try:
                    name = new_name or clean_name(item.name)
                    result.extend(
                        await self._move(source, item, target, name, overwrite, copiers=copiers)
                    )
                except FilesError as error:
                    result.failed.append((item, error))
            return result

        moved = await self._places.by_folder(items, move)
        # Last, because a later item may hold the pictures that this would copy.
        await self._complete(copiers)
        return moved

    async def copy(
        self, item: Item, target_id: str, new_name: str | None = None, *, overwrite: bool = False
    ) -> Entry:
        """Copy a file, or a folder with its contents, into the folder `target_id`.

        With `overwrite`, a file becomes the new content of a file with that name. Other entries with that
        name are moved to the trash.

        Raises BadName, NameTaken, NoSuchEntry, Changed, IntoItself, TooDeep, QuotaExceeded, StillRunning.
        Raises DamagedFile after it has copied all other files.
        """
        name = clean_name(item.name) if new_name is None else clean_new_name(new_name)
        target = (await self._places.place(target_id)).require(Edit)
        source, original = await self._places.locate(item)
        _, entry = await source.tree.find_item(original)
        if source.shared != target.shared:
            source.check("download")
        source.check_new_name(entry, name)
        if not entry.is_folder and target_id == ROOT and await self.put_back(name):
            overwrite = True
            source, original = await self._places.locate(Item(item.folder, item.name))
        place, destination = await self._destination(entry, target, name, overwrite)
        overwrite = await _check_arrival(entry, place, destination, overwrite, "add")
        if entry.is_folder or await source.tree.row.get(MARKS[entry.id]) is not None:
            original = await self._with_edits(source.tree, original, entry, is_copy=True)
        with place.errors_as_seen():
            copy, copier = await self._transfer(source, original, place, destination, overwrite)
        await self._complete([copier])
        return place.seen_at(copy, target_id, name)

    async def _transfer(
        self,
        source: Place[Read],
        item: Item,
        target: Place[Edit],
        destination: Item,
        overwrite: bool,
        *,
        is_move: bool = False,
    ) -> tuple[Entry, Copier]:
        """Copy an entry, or move it to another owner. Return the copy, and a `Copier` for `_complete`."""
        tree, now = target.tree, self._own.now()
        folder, entry = await source.tree.find_item(item)
        replaced = await _find_replaced(tree, destination, folder, entry, overwrite)
        is_save = not entry.is_folder and await _is_save(tree, destination, replaced)
        is_one_step = not entry.is_folder and not is_move and (is_save or replaced is None)
        if is_one_step and (entry.size <= SMALL_BYTES or await can_share(tree)):
            copier = Copier(source.tree, tree)
            folder_id, name = destination.folder, destination.name
            return await copier.copy_file(
                entry, folder_id, name, overwrite=is_save and overwrite
            ), copier
        if entry.size or not entry.is_folder:
            await Space(tree).check(entry.size)
        transfer = Transfer(
            actor=await self._own.author(),
            source=Side.of(source, item),
            target=Side.of(target, destination),
            entry_id=entry.id,
            is_move=is_move,
            stage_id=new_id(tree.environment),
            started=now,
            handed_over=now + WAIT_S if self._deadline is None else self._deadline,
            total_bytes=entry.size,
            entry_version=None if item.version is None else entry.version,
            replaced_id=replaced.id if replaced else "",
            is_save=is_save,
        )
        try:
            run = await begin_transfer(self._places.trees.direct, transfer)
            return await run.in_request(), run.copier
        finally:
            tree.forget()

    async def _with_edits(
        self, tree: Tree[Read], item: Item, entry: Entry, *, is_copy: bool = False
    ) -> Item:
        """Write the waiting edits of an item, and return it with its new version. Raises CannotShare."""
        if self._save_edits is None:
            return item
        await self._save_edits(tree.user, entry, is_copy=is_copy)
        tree.forget()
        _, saved = await tree.find_id(entry.id)
        return item if item.version is None else evolve(item, version=saved.version)

    async def _complete(self, copiers: Sequence[Copier]) -> None:
        if self._complete_copy:
            for copier in copiers:
                await self._complete_copy(copier)

    async def merge_with_successor(self, item: Item) -> bool:
        """Merge a just-renamed file with the new file under its old name. Return whether that was done."""
        place = (await self._places.place(item.folder)).require(Edit)
        if "delete" in place.denied or "change" in place.denied:
            return False
        original = evolve(item, folder=place.folder_id)
        entry = await place.tree.find(original.folder, original.name)
        if entry is None or (successor := await find_successor(place.tree, entry)) is None:
            return False
        if not entry.owner:
            # A person can take the same steps, and then expects the file in the trash.
            shares = Shares(place.tree)
            if not (
                entry.has_versions
                or entry.id in await shares.shared_ids()
                or await place.tree.row.get(MARKS[entry.id]) is not None
            ):
                return False
            with place.errors_as_seen():
                return await merge_with_successor(place.tree, original)
        # A person who removes a share in this way must not send a private file to its owner.
        if entry.renamed is None or abs(place.tree.now() - entry.renamed.time) > _BY_PROGRAM_S:
            return False
        if await if_exists(self._places.locate(item)) is None:
            return False  # The share has ended.
        copiers: list[Copier] = []
        await self._move(
            place, Item(ROOT, successor.name), place, entry.name, overwrite=True, copiers=copiers
        )
        await self._complete(copiers)
        await Editor(place.tree).rename(Item(ROOT, entry.name), successor.name)
        return True

    async def undelete_target(self, item: Item, target_id: str, name: str) -> bool:
        """Restore the file that a client just deleted to move `item` onto it. Return whether it did."""
        source = (await self._places.place(item.folder)).require(Edit)
        target = (await self._places.place(target_id)).require(Edit)
        _, file = await source.tree.find_item(evolve(item, folder=source.folder_id))
        return file.is_own_file and await self._undelete(
            source, file, target, clean_name(name), _REPLACING_S
        )

    async def put_back(self, name: str) -> bool:
        """Rename back a shared file that a saving program gave a temporary name. Return whether it did.

        The program expects the old content under the temporary name, so a copy is left there.
        """
        own = self._own
        aside = await find_aside(own, ROOT, name, await own.author(), own.now())
        if aside is None or not aside.entry.owner or await own.find(ROOT, name) is not None:
            return False
        if await self._places.find_shared(aside.entry.id) is None:
            await own.writable_row().mutate([aside.forget()])
            return False
        await Editor(own).rename(Item(ROOT, aside.entry.name), name)
        if aside.entry.name != _PARKED.format(id=aside.entry.id):
            # Saving must neither need space nor delete versions of a user who does not own the file.
            place, original = await self._places.locate(Item(ROOT, name))
            _, file = await place.tree.find_item(original)
            if "download" not in place.denied and (await Space(own).room_for(file.size)).can_store(
                file.size
            ):
                with suppress(QuotaExceeded):
                    await self._back_up(name, Item(ROOT, aside.entry.name))
        return True

    async def _move(
        self,
        source: Place[Edit],
        item: Item,
        target: Place[Edit],
        name: str,
        overwrite: bool,
        *,
        copiers: list[Copier],
    ) -> BatchResult:
        """Move one file or folder.

        A move to another owner appends its `Copier` to `copiers`, for `_complete`.
        """
        folder, entry = await source.tree.find_item(item)
        target_id = target.seen_id(target.folder_id)
        if entry.owner:
            return await self._move_shared(entry, target, name, overwrite)
        use: Use = "change" if source.shared == target.shared else "add"
        if use == "change":
            source.check("change")
            source.check_new_name(entry, name)
            if is_finder_name(name) and not is_finder_name(entry.name):
                source.check("delete")  # It would vanish from the pages.
        else:
            source.check("delete", "download")
        if not entry.is_folder and await target.tree.find(target.folder_id, name) is None:
            is_back = target_id == ROOT and await self.put_back(name)
            if not is_back and is_temporary(folder.names, entry.name, name):
                is_back = await self._undelete(source, entry, target, name, SAVING_S)
            overwrite = overwrite or is_back
        place, destination = await self._destination(entry, target, name, overwrite)
        overwrite = await _check_arrival(entry, place, destination, overwrite, use)
        if overwrite and not (
            entry.author == await self._own.author()
            and is_temporary(folder.names, entry.name, name)
        ):
            source.check("delete")  # One of two files is gone afterwards.
        if await _needs_edits(source, entry, place, destination):
            item = await self._with_edits(source.tree, item, entry)
        if place.tree.user == source.tree.user:
            result = await Editor(place.tree).move(
                [item], destination.folder, destination.name, overwrite=overwrite
            )
        else:
            with place.errors_as_seen():
                copy, copier = await self._transfer(
                    source, item, place, destination, overwrite, is_move=True
                )
            result = BatchResult([copy])
            copiers.append(copier)
        with place.errors_as_seen():
            moved = place.seen_at(result.single(), target_id, name)
        return BatchResult([moved], [], [place.seen_id(each) for each in result.trash_ids])

    async def _move_shared(
        self, shared: Entry, target: Place[Edit], name: str, overwrite: bool
    ) -> BatchResult:
        """Rename a file or folder that is shared with the user; it has to stay in the user's root.

        As an exception, a program that saves a shared file may move it to a temporary folder.
        """
        own, item = self._own, Item(ROOT, shared.name)
        if target.shared:
            raise SharedEntry(shared)
        folders = (await own.folder(target.folder_id)).names
        if not shared.is_folder and is_temporary(folders, name, shared.name):
            # Refuse a reader now. The program's next step would create a separate file with this name.
            (await self._places.shared(shared.id)).require(Edit)
            if any(map(is_temporary_folder, folders)):
                copy = await self._back_up(shared.name, Item(target.folder_id, name))
                await Editor(own).rename(item, _PARKED.format(id=shared.id))
                return BatchResult([copy])
        if name != shared.name:
            await self._destination(shared, target, name, overwrite)
        return await Editor(own).move([item], target.folder_id, name, overwrite=overwrite)

    async def _back_up(self, name: str, copy: Item) -> Entry:
        """Copy a shared file from the user's root to the user's own files, marked as a backup of it."""
        own = self._own
        place, original = await self._places.locate(Item(ROOT, name))
        _, file = await place.tree.find_item(original)
        place.check("download")
        backup = Backup(file.id, own.now())
        return await Copier(place.tree, own).copy_file(file, copy.folder, copy.name, backup=backup)

    async def _undelete(
        self, source: Place[Edit], file: Entry, target: Place[Edit], name: str, within_s: float
    ) -> bool:
        """Restore a file that a program just deleted to rename `file` to its name. Return whether it did.

        Such a program writes `file` first. One that arrives after the deletion is unrelated.
        """
        if "add" in target.denied or "change" in target.denied:
            return False
        tree = target.tree
        for trashed in (await Trash(tree).entries(limit=_MAX_DELETED)).entries:
            old = trashed.entry
            names = old.name, await previous_name(tree, old)
            if old.folder != target.folder_id or name not in names:
                continue
            if source.tree.user == tree.user:
                is_older = file.version < trashed.version
            else:
                is_older = (file.uploaded or 0) <= trashed.deleted
            is_recent = abs(tree.now() - trashed.deleted) <= within_s
            if (
                old.is_folder
                or trashed.actor != await tree.author()
                or not (is_older and is_recent)
            ):
                return False
            if old.owner and await self._places.find_shared(old.id) is None:
                return False
            # Another request can restore it or take the name at the same time.
            with suppress(NoSuchEntry, NameTaken):
                await Trash(tree).restore(trashed.id, needs_name=True)
                await Editor(tree).rename(Item(old.folder, old.name), name)
                return True
        return False

    async def _destination(
        self, entry: Entry, target: Place[Edit], name: str, overwrite: bool
    ) -> tuple[Place[Edit], Item]:
        """Return where to store an entry under a name: in the target, or as the content of a shared file."""
        target_id = target.seen_id(target.folder_id)
        await self._places.release_name(target_id, name)
        existing = await target.tree.find(target.folder_id, name) if overwrite else None
        if existing is None or not existing.owner:
            return target, Item(target.folder_id, name)
        place, original = await self._places.locate(Item(target_id, name))
        editable = place.require(Edit)
        if existing.is_folder or not entry.is_own_file:
            raise SharedEntry(existing, is_replaced=True)
        return editable, original


async def _needs_edits(
    source: Place[Read], entry: Entry, target: Place[Read], destination: Item
) -> bool:
    """Return whether an entry may have waiting edits, and may get new readers by a move."""
    tree = target.tree
    # A file that replaces another one gets its readers.
    replaces = not entry.is_folder and await tree.find(destination.folder, destination.name)
    is_rename = (source.tree.user, entry.folder) == (tree.user, destination.folder)
    if is_rename and not replaces:
        return False
    if not entry.is_folder and await source.tree.row.get(MARKS[entry.id]) is None:
        return False
    return bool(replaces) or await _may_reveal(source, target)


async def _may_reveal(source: Place[Read], target: Place[Read]) -> bool:
    """Return whether somebody may read the target folder who cannot read the source folder."""
    tree, is_same_owner = target.tree, source.tree.user == target.tree.user
    if target.shared and not is_same_owner:
        return True
    if target.folder_id == ROOT:
        return False
    entered = set((await tree.folder(target.folder_id)).ids)
    if is_same_owner:
        entered -= set((await tree.folder(source.folder_id)).ids)
    return bool(entered) and await Shares(tree).is_any_shared(entered)


async def _check_arrival(
    entry: Entry, place: Place[Edit], destination: Item, overwrite: bool, use: Use
) -> bool:
    """Check that a share allows a move or copy to a destination. Return whether it may overwrite.

    If the name is free, the share has to allow `use`. Raises Denied.
    """
    if not place.denied:
        return overwrite
    existing = await place.tree.find(destination.folder, destination.name) if overwrite else None
    if existing is None:
        place.check(use)
    elif existing.is_folder or entry.is_folder:
        place.check(use, "delete")
    else:
        place.check("change")
    return existing is not None


async def _find_replaced(
    tree: Tree[Read], destination: Item, folder: Folder, entry: Entry, overwrite: bool
) -> Entry | None:
    """Return what a copy of `entry` from `folder` replaces. Raises NameTaken, IntoItself."""
    if entry.is_folder and (await tree.folder(destination.folder)).is_within(entry.id):
        raise IntoItself(entry)
    existing = await tree.find(destination.folder, destination.name)
    if existing is not None and not overwrite:
        raise NameTaken(existing)
    if existing is not None and (existing.id == entry.id or folder.is_within(existing.id)):
        raise IntoItself(entry)
    return existing


async def _is_save(tree: Tree[Read], destination: Item, replaced: Entry | None) -> bool:
    """Return whether a file at a destination continues another one, see `aside`."""
    if replaced is not None:
        return replaced.is_own_file
    author = await tree.author()
    aside = await find_aside(tree, destination.folder, destination.name, author, tree.now())
    return aside is not None
