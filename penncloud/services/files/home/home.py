"""The files that a user sees: the user's own, and those that others share with the user.

Each owner has a *tree* of files. What others share is mounted in the user's root. A *place* is a folder in
its owner's tree, together with the user's right to it, see `places`.
"""

from __future__ import annotations

import hashlib
from collections.abc import AsyncGenerator, AsyncIterator, Mapping, Sequence
from typing import Unpack

import msgspec
from attrs import evolve, frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import both
from penncloud.services.base.rights import Edit, Manage, Read
from penncloud.services.files.history.past import visible_versions
from penncloud.services.files.history.trash import Trash, TrashPage
from penncloud.services.files.history.versions import delete_file_versions, restore_version
from penncloud.services.files.home.addresses import Address, addresses_of, find_address
from penncloud.services.files.home.places import Place, Places, Shared
from penncloud.services.files.home.restored_folders import restore_and_reunite
from penncloud.services.files.home.teams import Teams
from penncloud.services.files.home.transfer_runs import CompleteCopy
from penncloud.services.files.home.transfers import SaveEdits, Transfers
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.home.upload_rights import start_upload, upload_content
from penncloud.services.files.tree.entries import (
    ROOT,
    SEPARATOR,
    Entry,
    FileVersion,
    Folder,
    Item,
    NoSuchEntry,
)
from penncloud.services.files.tree.tree import Listing, Tree
from penncloud.services.files.writing.editing import BatchResult, Editor
from penncloud.services.files.writing.locked_files import check_unlocked
from penncloud.services.files.writing.script_values import write_script_values
from penncloud.services.files.writing.space import Space
from penncloud.services.files.writing.uploads import FileOptions, Upload
from penncloud.store.table import PAGE_CELLS


@frozen
class NameInFolder:
    """A name in a folder, and the entry that has it."""

    folder: Folder
    existing: Entry | None


class Home:
    """One user's file operations, on own and shared files. Folders are given by id.

    Each method finds the place of its owner, checks the right, and calls a part such as `Editor`, which has
    its documentation. It also raises NoSuchEntry if a share has ended, and ReadOnly.

    `own` is the user's own tree, and `places` leads to those of others. The modules `searches`, `sorting`
    and `activity` have more views.
    """

    def __init__(
        self,
        trees: Trees,
        user: str,
        complete_copy: CompleteCopy | None = None,
        save_edits: SaveEdits | None = None,
    ) -> None:
        self.own = trees.as_owner(user)
        self.blobs = trees.blobs
        self.places = Places(self.own, trees)
        self.transfers = Transfers(self.places, complete_copy, save_edits)

    @property
    def trash(self) -> Trash[Manage]:
        """The user's own trash. What is deleted in a shared folder is in the trash of its owner."""
        return Trash(self.own)

    @property
    def space(self) -> Space[Manage]:
        """The object that checks and frees the storage space of the user's own files."""
        return Space(self.own)

    @property
    def teams(self) -> Teams:
        return Teams(self.places)

    # -- reading ---------------------------------------------------------------------------------------

    async def root(self, shared: Shared | None = None) -> Entry:
        """Return the root with its total size, and an ETag that includes everything shared with the user.

        This takes two reads, and those of `Places.shared_etags`. `lookup` also returns its time.
        `shared` is everything that is shared with the user, if the caller has just read it.
        """
        root, etags = await both(self.own.root(), self.places.shared_etags(shared))
        if not etags:
            return root
        digest = hashlib.sha256(repr((root.tree_version, etags)).encode()).digest()
        return msgspec.structs.replace(root, tree_version=int.from_bytes(digest[:7], "big"))

    async def folder(self, folder_id: str) -> Folder:
        """Return a folder with the path on which the user sees it."""
        if SEPARATOR not in folder_id:
            return await self.own.folder(folder_id)
        place = await self.places.place(folder_id)
        folder = await place.tree.folder(place.folder_id)
        _, mounted = await self.own.find_id(place.shared)
        return place.seen_folder(folder, mounted.name)

    async def resolve(self, names: Sequence[str]) -> Folder | Entry:
        """Return the folder or file at a path from the root."""
        if not names:
            return Folder(ROOT, ())
        place, folder, entry = await self.places.walk(names)
        return folder if entry.is_folder else place.seen_on_path(entry, names)

    async def lookup(self, names: Sequence[str], shared: Shared | None = None) -> Entry:
        """Return the file or folder at a path, folders with size and ETag. For `shared`, see `root`."""
        if not names:
            root, modified = await both(self.root(shared), self.own.root_time())
            return msgspec.structs.replace(root, modified=modified)
        place, _, entry = await self.places.walk(names)
        return place.seen_on_path(await place.tree.with_size(entry), names)

    async def slot(self, names: Sequence[str]) -> NameInFolder:
        """Return the parent folder of a path, and the file or folder at that path if it exists.

        The path must not be the root. Raises NoSuchEntry if the parent is missing.
        """
        place = Place.of_owner(self.own, ROOT)
        folder, folder_id = Folder(ROOT, ()), ROOT
        if len(names) > 1:
            place, folder, parent = await self.places.walk(names[:-1], "folder")
            folder_id = parent.id
        entry = await place.tree.find(folder_id, names[-1])
        return NameInFolder(folder, entry and await self.places.seen_one(place, entry))

    async def find(self, folder_id: str, name: str) -> Entry | None:
        """Return the file or folder with this name, or None. Raises BadName."""
        place = await self.places.place(folder_id)
        entry = await place.tree.find(place.folder_id, name)
        return entry and await self.places.seen_one(place, entry)

    async def address(self, entry: Entry) -> str:
        """Return the permalink of a file or folder: the URL path that works for everybody with access."""
        return (await addresses_of(self.places, [entry]))[0].url

    async def find_address(self, address: Address) -> tuple[Folder, Entry]:
        """Return the file or folder that a permalink points to, and its parent. Raises NoSuchEntry."""
        return await find_address(self.places, address)

    async def list(
        self,
        folder_id: str,
        cursor: str | None = None,
        limit: int = 200,
        shared: Shared | None = None,
    ) -> Listing:
        """Return up to `limit` entries: folders first, then files, by name. For `shared`, see `root`."""
        place = await self.places.place(folder_id)
        listing = await place.tree.list(place.folder_id, cursor, limit)
        seen = await self.places.seen(place, listing.entries, shared)
        return Listing(tuple(filter(None, seen)), listing.cursor)

    def read(
        self, entry: Entry, offset: int = 0, length: int | None = None
    ) -> AsyncGenerator[bytes]:
        """Yield the content of a file, see `Blobs.read`."""
        return self.own.read(entry, offset, length)

    async def charset(self, text: Entry) -> str:
        return await self.own.charset(text)

    # -- changes ---------------------------------------------------------------------------------------

    async def create_folder(
        self,
        folder_id: str,
        name: str,
        *,
        modified: float | None = None,
        created: float | None = None,
    ) -> Entry:
        place = (await self.places.place(folder_id)).require(Edit, "add")
        await self.places.release_name(folder_id, name)
        with place.errors_as_seen():
            folder = await Editor(place.tree).create_folder(
                place.folder_id, name, modified=modified, created=created
            )
        return place.seen(folder)

    async def upload(
        self,
        folder_id: str,
        name: str,
        *,
        upload_id: str = "",
        size_bytes: int = 0,
        **options: Unpack[FileOptions],
    ) -> Upload:
        """Start an upload, see `Uploads.start`. The file belongs to the owner of the folder."""
        return await start_upload(
            self.places, folder_id, name, upload_id=upload_id, size_bytes=size_bytes, **options
        )

    async def create_file(
        self,
        folder_id: str,
        name: str,
        content: bytes,
        *,
        upload_id: str = "",
        **options: Unpack[FileOptions],
    ) -> Entry:
        """Create a file with this content. Repeating it with the same `upload_id` returns the first file."""
        return await upload_content(self.places, folder_id, name, content, upload_id, **options)

    async def move(
        self,
        items: Sequence[Item],
        target_id: str,
        new_name: str | None = None,
        *,
        overwrite: bool = False,
    ) -> BatchResult:
        return await self.transfers.move(items, target_id, new_name, overwrite=overwrite)

    async def rename(self, item: Item, new_name: str, target_id: str | None = None) -> Entry:
        target_id = item.folder if target_id is None else target_id
        return (await self.move([item], target_id, new_name)).single()

    async def copy(
        self, item: Item, target_id: str, new_name: str | None = None, *, overwrite: bool = False
    ) -> Entry:
        return await self.transfers.copy(item, target_id, new_name, overwrite=overwrite)

    async def change(
        self,
        item: Item,
        *,
        modified: float | None = None,
        created: float | None = None,
        properties: Mapping[str, str | None] | None = None,
    ) -> Entry:
        place, original = await self.places.locate(item)
        changed = await Editor(place.require(Edit, "change").tree).change(
            original, modified=modified, created=created, properties=properties
        )
        return place.seen(changed)

    # -- the trash -------------------------------------------------------------------------------------

    async def delete(self, items: Sequence[Item]) -> BatchResult:
        """Move files and folders to the trash. `restore` accepts the `trash_ids` of the result."""

        async def delete(place: Place[Edit], same_folder: Sequence[Item]) -> BatchResult:
            return place.seen_result(await Editor(place.tree).delete(same_folder))

        return await self.places.by_folder(items, delete, "delete")

    async def delete_replaced(self, item: Item) -> None:
        """Delete an entry for a sync client or app, for which this may be the last step of saving a file.

        If the user has just renamed a file with shares or versions, and a new one has its previous name, they
        become one file.
        """
        if not await self.transfers.merge_with_successor(item):
            (await self.delete([item])).single()

    async def delete_forever(self, item: Item) -> None:
        """Delete an entry, and remove it from the trash if the user may empty that."""
        result = await self.delete([item])
        result.single()
        for trash_id in result.trash_ids:
            shared, _, own_id = trash_id.rpartition(SEPARATOR)
            if not shared:
                await self.trash.delete_forever([own_id])
            elif (team := await self.teams.containing(trash_id)) and team.can_purge:
                await team.delete_forever([own_id])

    async def trashed(self, cursor: str | None = None, limit: int = 200) -> TrashPage:
        """Return a page of the user's trash, without what is no longer shared with the user."""
        page = await self.trash.entries(cursor, limit)
        seen = await self.places.seen(
            Place.of_owner(self.own, ROOT), [e.entry for e in page.entries]
        )
        entries = (each for each, entry in zip(page.entries, seen, strict=True) if entry)
        return evolve(page, entries=tuple(entries))

    async def restore(self, trash_id: str) -> Entry:
        """Restore a deleted entry, also one of a team folder or that was deleted in a shared folder."""
        shared, _, own_id = trash_id.rpartition(SEPARATOR)
        if not shared:
            return await restore_and_reunite(self.own, trash_id)
        if team := await self.teams.containing(trash_id):
            return await team.restore(own_id)
        place = (await self.places.shared(shared)).require(Edit, "add")
        trashed = await Trash(place.tree).find(own_id)
        if trashed.actor != await self.own.author():
            # The recipient of a share does not see the trash, and can only undo their own deletions.
            raise NoSuchEntry(tr("this is no longer in the trash"))
        await self.places.place(place.seen_id(trashed.entry.folder))
        return place.seen(await Trash(place.tree).restore(own_id))

    # -- versions --------------------------------------------------------------------------------------

    async def versions(self, file: Entry) -> Sequence[FileVersion]:
        """Return the earlier contents of a file that the user may see, oldest first."""
        place, _ = await self.places.locate(Item(file.folder, file.name))
        return await visible_versions(place.tree, file)

    async def restore_version(self, item: Item, number: int) -> Entry:
        place, original = await self.places.locate(item)
        tree = place.require(Edit, "change").tree
        _, file = await tree.find_item(original)
        await check_unlocked(tree, file.id)
        await write_script_values(tree, file)
        return place.seen(await restore_version(tree, original, number))

    async def delete_versions(self, item: Item, number: int | None = None) -> None:
        """Delete one version of a file, or all of them.

        Also raises NotOwner, so that nothing that others delete is lost for the owner.
        """
        place, original = await self.places.locate(item)
        team = await self.teams.at(place)
        tree = team.tree_to_purge() if team else place.require(Manage).tree
        await write_script_values(tree, (await tree.find_item(original))[1])
        await delete_file_versions(tree, original, number)


async def list_all(files: Tree[Read] | Home, folder_id: str) -> AsyncIterator[Entry]:
    """Yield all entries of a folder, in the order of `list`."""
    cursor: str | None = None
    while True:
        listing = await files.list(folder_id, cursor, PAGE_CELLS)
        for entry in listing.entries:
            yield entry
        cursor = listing.cursor
        if cursor is None:
            return
