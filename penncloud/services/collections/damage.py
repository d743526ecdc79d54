"""Finds the events and contacts to which damaged cells belong, see `base.damaged_items`."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress
from functools import partial

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.blobs import skipping_lost
from penncloud.services.base.damaged_items import (
    CellName,
    DamagedItem,
    ItemFinder,
    ItemSearch,
)
from penncloud.services.base.declarations import LostContent
from penncloud.services.base.trash import NotInTrash
from penncloud.services.collections.cells import OBJECTS, TRASHED_OBJECTS
from penncloud.services.collections.collections import Collection
from penncloud.services.collections.contents import Contents
from penncloud.services.collections.store import Collections

TitleOf = Callable[[Contents, str], Awaitable[str]]


async def with_losses(
    exported: AsyncIterator[bytes], contents: Contents, title_of: TitleOf | None = None
) -> AsyncIterator[bytes | LostContent]:
    """Yield the export of a collection, and then the damaged objects that it lacks."""
    async for piece in exported:
        yield piece
    async for name in contents.damaged_names():
        title = await title_of(contents, name) if title_of else ""
        yield LostContent(f"“{title or name}” is missing")


@frozen
class ObjectFinder(ItemFinder):
    """`title_of` finds what users call an object whose cell is unreadable. `url_of` returns its page."""

    _collections: Collections
    _url_of: Callable[[Collection, str], Awaitable[str]]
    _title_of: TitleOf | None = None

    async def find_items(self, search: ItemSearch) -> None:
        rows = self._collections.rows
        for owner, (collection_id, name), cell in search.keys_in(rows, OBJECTS):
            with skipping_lost():
                await self._add_object(search, owner, collection_id, name, cell)
        for owner, (place, stamp), cell in search.keys_in(rows, TRASHED_OBJECTS):
            with skipping_lost(), suppress(NotInTrash):
                trashed = await self._collections.trash(owner).get(place, stamp)
                item = DamagedItem(
                    name=tr("“{title}” in the trash", title=trashed.label.title),
                    cells=[cell],
                    owner=owner,
                    url="/trash",
                    retired_at=trashed.deleted_at,
                    remove=partial(self._collections.trash(owner).remove, [trashed]),
                )
                search.add(item)

    async def _add_object(
        self, search: ItemSearch, owner: str, collection_id: str, name: str, cell: CellName
    ) -> None:
        found = [each for each in await self._collections.all(owner) if each.id == collection_id]
        collection = found[0] if found else None
        collection = collection or await self._collections.trash(owner).collection(collection_id)
        if collection is None:
            return
        contents = self._collections.contents(collection)
        title = await self._title_of(contents, name) if self._title_of else ""
        item = DamagedItem(
            name=tr("“{title}” in “{place}”", title=title or name, place=collection.title),
            cells=[cell],
            owner=owner,
            url="/trash" if collection.is_trashed else await self._url_of(collection, name),
            remove=partial(self._collections.delete_damaged, collection, name),
        )
        search.add(item)
