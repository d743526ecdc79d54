"""Checks the rights of an upload. It can take hours, so a share is checked at its start and at its end."""

from __future__ import annotations

from functools import partial
from typing import Unpack

from attrs import evolve, frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.blobs import INLINE_BYTES, BlobRef, BlobWriter
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.home.places import Place, Places
from penncloud.services.files.home.transfers import Transfers
from penncloud.services.files.tree.entries import (
    ROOT,
    Destination,
    Entry,
    Item,
    NameTaken,
    NoSuchEntry,
    clean_name,
)
from penncloud.services.files.tree.paths import UPLOAD
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.space import bytes_freed_by_replacing
from penncloud.services.files.writing.uploads import (
    FileOptions,
    NewFile,
    Upload,
    Uploads,
    scanner_for,
    upload_whole,
)


async def find_destination(places: Places, folder_id: str, name: str = "") -> Destination:
    """Return whose quota a new file uses. `name` is given if it may replace a file. Raises ReadOnly."""
    if not name:
        return Destination((await places.place(folder_id)).require(Edit).tree.user)
    await places.release_name(folder_id, name)
    place, item = await places.locate(Item(folder_id, name))
    place.require(Edit)
    replaced = await place.tree.find(item.folder, item.name)
    place.check("add" if replaced is None else "change")
    return Destination(place.tree.user, await bytes_freed_by_replacing(place.tree, replaced))


async def editable_trees(places: Places) -> dict[str, Tree[Edit]]:
    """Return the trees in which this user may change some files, keyed by owner name."""
    shared = await places.read_shared(await places.own.mounts())
    return {x.tree.user: x.require(Edit).tree for x, _ in shared.values() if x.can_edit}


async def start_upload(
    places: Places,
    folder_id: str,
    name: str,
    *,
    upload_id: str = "",
    size_bytes: int = 0,
    is_at_hand: bool = False,
    **options: Unpack[FileOptions],
) -> Upload:
    """Call `Uploads.start` in the tree of the owner of a folder, or of a shared file in the root."""
    if folder_id == ROOT:
        await places.release_name(ROOT, name)
        if not options.get("keep_both") and await Transfers(places).put_back(clean_name(name)):
            options["overwrite"] = True
    may_replace = bool(options.get("overwrite")) or options.get("replace") is not None
    if may_replace:
        place, item = await places.locate(Item(folder_id, name))
    else:
        place = await places.place(folder_id)
        item = Item(place.folder_id, name)
    uploads = Uploads(place.require(Edit).tree)
    if place.denied:
        await _check_upload(place, item, may_replace)
    store = None
    if place.shared:
        store = _SharedTarget(places, place, name if folder_id == ROOT else "").store
    with place.errors_as_seen():
        return await uploads.start(
            item.folder,
            item.name,
            upload_id=upload_id,
            size_bytes=size_bytes,
            is_at_hand=is_at_hand,
            store=store,
            **options,
        )


async def upload_content(
    places: Places,
    folder_id: str,
    name: str,
    content: bytes,
    upload_id: str,
    **options: Unpack[FileOptions],
) -> Entry:
    """Store a file. Up to `INLINE_BYTES` need one write, unless they replace a shared file in the root."""
    may_be_inline = len(content) <= INLINE_BYTES and scanner_for(places.own) is None
    if may_be_inline and (place := await places.place(folder_id)).can_edit and not place.denied:
        try:
            with place.errors_as_seen():
                file = await Uploads(place.require(Edit).tree).create_file(
                    place.folder_id, name, content, upload_id=upload_id, **options
                )
            return place.seen(file)
        except NameTaken as error:
            if not error.entry.owner:
                raise
    start = partial(start_upload, places, folder_id, name, upload_id=upload_id, **options)
    return await upload_whole(start, content)


@frozen
class _SharedTarget:
    """A shared folder that gets a file, or a shared file that gets a new content."""

    _places: Places
    _place: Place[Read]  # at the start
    _root_name: str  # of a shared file in the user's root; "" for a file in a shared folder

    async def store(
        self, file: NewFile, upload_id: str, content: BlobRef, writer: BlobWriter
    ) -> Entry:
        """Store the upload with `Uploads.store`, if the user still has the right."""
        places, place = self._places, self._place
        if self._root_name:
            await places.own.read_ahead([self._root_name], UPLOAD)
        else:
            await places.own.read_ahead([file.name], UPLOAD, place.seen_id(file.folder_id))
        current = await places.shared(place.shared)
        if current.tree.user != place.tree.user:
            raise NoSuchEntry(tr("this has a different owner now"))
        tree = current.require(Edit).tree
        if self._root_name:
            # The owner can have renamed or moved the file.
            _, original = await tree.find_id(place.shared)
            file = evolve(file, folder_id=original.folder, name=original.name)
        elif not (await tree.folder(file.folder_id)).is_within(place.shared):
            raise NoSuchEntry(tr("this folder is no longer shared with you"))
        if current.denied:
            may_replace = file.overwrite or file.replace is not None
            if not await _check_upload(current, Item(file.folder_id, file.name), may_replace):
                file = evolve(file, overwrite=False)
        with place.errors_as_seen():
            entry = await Uploads(tree).store(file, upload_id, content, writer)
        return place.seen_at(entry, ROOT, self._root_name) if self._root_name else place.seen(entry)


async def _check_upload(place: Place[Read], item: Item, may_replace: bool) -> bool:
    """Check that the share allows an upload, and return whether it replaces a file. Raises Denied."""
    replaces = may_replace and await place.tree.find(item.folder, item.name) is not None
    place.check("change" if replaces else "add")
    return replaces
