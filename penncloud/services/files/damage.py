"""Finds the files to which damaged cells belong, see `base.damaged_items`."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from attrs import evolve, frozen
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.base.blobs import BLOB_PREVIEWS, skipping_lost
from penncloud.services.base.damaged_items import (
    CellName,
    CellVersion,
    DamagedItem,
    ItemFinder,
    ItemSearch,
    day_of,
    scan_readable,
    source,
)
from penncloud.services.base.rights import Manage
from penncloud.services.files.contents.photo_sizes import PHOTO_SIZE_ROWS
from penncloud.services.files.documents.rows import DOCUMENT_ROWS, HEAD
from penncloud.services.files.history.trash import TRASHED, Trash, TrashedEntry
from penncloud.services.files.history.versions import delete_versions, take_version
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.home.partial_uploads import PARTS
from penncloud.services.files.search.word_index import WORD_ROWS
from penncloud.services.files.service import Files
from penncloud.services.files.tree.cells import (
    ENTRIES,
    MAX_READ_DEPTH,
    NODES,
    TRASH,
    TREE,
    VERSIONS,
)
from penncloud.services.files.tree.entries import ROOT, Entry
from penncloud.services.files.tree.rows import FILE_ROWS, NAME_ROWS
from penncloud.services.files.tree.tree import Tree
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.quotas import add_to_used
from penncloud.store.table import Table


@frozen
class _Place:
    """Where a file is. If it is in the trash, `below` is its path within `trashed`."""

    path: str
    url: str
    sources: Sequence[CellVersion]
    trashed: TrashedEntry | None = None
    below: Sequence[str] = ()


@frozen
class FileFinder(ItemFinder):
    _table: Table
    _files: Files

    async def find_items(self, search: ItemSearch) -> None:
        self._find_derived(search)
        async for owner in search.owners():
            with skipping_lost():
                await self._of(owner, search).find_contents()
        for owner, (folder_id, position), cell in search.keys_in(FILE_ROWS, ENTRIES):
            with skipping_lost():
                name = position.rpartition(b"/")[2].decode()
                await self._of(owner, search).add_entry(folder_id, name, cell)
        for document_id, cells in search.rows_of(DOCUMENT_ROWS):
            with skipping_lost():
                row = DOCUMENT_ROWS.open(self._table, document_id)
                if head := await row.get(HEAD):
                    await self._of(head.owner, search).add_document(head.file_id, cells)

    def _of(self, owner: str, search: ItemSearch) -> _OwnerSearch:
        return _OwnerSearch(self._files.as_owner(owner), search)

    def _find_derived(self, search: ItemSearch) -> None:
        for _, cells in search.rows_of(BLOB_PREVIEWS):
            search.add_derived(cells)
        for owner, cells in search.rows_of(WORD_ROWS):
            search.add_derived(cells, self._files.words(owner).rebuild)
        for kind in (NAME_ROWS, PHOTO_SIZE_ROWS):
            for owner, cells in search.rows_of(kind):
                search.add_derived(cells, kind.open(self._table, owner).delete_all)


@frozen
class _OwnerSearch:
    _tree: Tree[Manage]
    _search: ItemSearch

    async def find_contents(self) -> None:
        row, search = self._tree.row, self._search
        async for entry in scan_readable(row, ENTRIES):
            if cells := await search.chunks_of(entry.value.blob):
                await self._add_file(entry.value, cells, source(row, entry))
        async for trashed in scan_readable(row, TRASHED):
            if cells := await search.chunks_of(trashed.value.entry.blob):
                await self._add_file(trashed.value.entry, cells, source(row, trashed))
        async for version in scan_readable(row, VERSIONS):
            cells = await search.chunks_of(version.value.blob)
            if cells and (place := await self._locate(version.key[0])):
                name = tr(
                    "the version of {day} of the file “{path}”",
                    day=day_of(version.value.modified),
                    path=place.path,
                )
                item = self._item(name, cells, place, source(row, version))
                remove = partial(delete_versions, self._tree, [(version.key[0], version.value)])
                search.add(evolve(item, retired_at=version.value.replaced, remove=remove))
        async for part in scan_readable(row, PARTS):
            if cells := await search.chunks_of(part.value.blob):
                await self._add_part(cells, source(row, part))
        await search.add_garbage(row)

    async def add_entry(self, folder_id: str, name: str, cell: CellName) -> None:
        if folder := await self._locate(folder_id):
            path = f"{folder.path}/{name}".removeprefix("/")
            self._search.add(self._item(tr("the file “{path}”", path=path), [cell], folder))

    async def add_document(self, file_id: str, cells: Sequence[CellName]) -> None:
        if place := await self._locate(file_id):
            name = tr("the editing history of the file “{path}”", path=place.path)
            self._search.add(self._item(name, cells, place))

    async def _add_file(self, file: Entry, cells: Sequence[CellName], entry: CellVersion) -> None:
        place = await self._locate(file.id, file.name)
        if place is None:
            self._search.add_unused(cells)
        elif place.trashed is None:
            name = tr("the file “{path}”", path=place.path)
            self._search.add(self._item(name, cells, place, entry))
        else:
            name = tr("the file “{path}” in the trash", path=place.path)
            item = self._item(name, cells, place, entry)
            remove = partial(self._remove_from_trash, place.trashed.id, place.below)
            self._search.add(evolve(item, retired_at=place.trashed.deleted, remove=remove))

    async def _add_part(self, cells: Sequence[CellName], part: CellVersion) -> None:
        # The parts of a finished upload belong to a file, which has claimed them.
        if not self._search.unclaimed.isdisjoint(cells):
            name = tr("an unfinished upload")
            self._search.add(
                DamagedItem(name=name, cells=cells, owner=self._tree.user, sources=[part])
            )

    def _item(
        self, name: str, cells: Sequence[CellName], place: _Place, *sources: CellVersion
    ) -> DamagedItem:
        return DamagedItem(
            name=name,
            cells=cells,
            owner=self._tree.user,
            url=place.url,
            sources=[*place.sources, *sources],
        )

    async def _locate(self, entry_id: str, name: str = "…") -> _Place | None:
        """Return where a file or folder is, or None if it is being deleted for good.

        `name` is used if the record of its place is lost.
        """
        row = self._tree.row
        sources = [source(row, await row.read(TREE))]
        names: list[str] = []
        current, folder_id = entry_id, ROOT
        while current != ROOT and len(names) < MAX_READ_DEPTH:
            node = await row.read(NODES[current])
            if node.value is None:
                return await self._unless_deleted(current, names or [name], sources)
            sources.append(source(row, node))
            if node.value.parent == TRASH:
                return await self._locate_in_trash(current, names, sources)
            if not names:
                folder_id = node.value.parent
            names.insert(0, node.value.name)
            current = node.value.parent
        # The page of its folder has the actions to replace and delete it.
        url = "/files/" if folder_id == ROOT else Address(self._tree.user, folder_id).url
        return _Place("/".join(names), url, sources)

    async def _unless_deleted(
        self, entry_id: str, below: Sequence[str], sources: Sequence[CellVersion]
    ) -> _Place | None:
        """Return the known part of a path that lacks a folder, unless that folder was deleted."""
        if await Trash(self._tree).is_detached(entry_id):
            return None
        return _Place("/".join(("…", *below)), "/files/", sources)

    async def _locate_in_trash(
        self, entry_id: str, below: Sequence[str], sources: Sequence[CellVersion]
    ) -> _Place | None:
        async for each in scan_readable(self._tree.row, TRASHED):
            if each.value.entry.id == entry_id:
                path = "/".join((*each.value.path, each.value.entry.name, *below))
                return _Place(path, await self._trash_url(), sources, each.value, below)
        return await self._unless_deleted(entry_id, below, sources)

    async def _trash_url(self) -> str:
        group = await find_group(self._tree.table, self._tree.user)
        return f"/file/trash?team={group.name}" if group else "/file/trash"

    async def _remove_from_trash(self, trash_id: str, below: Sequence[str]) -> None:
        """Delete the content of a file in the trash. Its latest earlier version takes its place."""
        tree, trash = self._tree, Trash(self._tree)
        trashed = await trash.find(await trash.separate(trash_id, below))
        versions = await tree.versions(trashed.entry)
        if not versions:
            await trash.delete_forever([trashed.id])
            return
        earlier = replace(trashed, entry=versions[-1].of(trashed.entry), version=0)
        await tree.mutate(
            [
                TRASHED[trashed.id].if_version(trashed.version),
                TRASHED[trashed.id].put(earlier),
                *take_version(trashed.entry.id, versions[-1]),
                *tree.blobs.delete_operations(trashed.entry.blob),
                *add_to_used(-trashed.entry.size),
            ]
        )
