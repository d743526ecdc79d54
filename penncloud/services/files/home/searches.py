"""Searches in all folders that a user sees: by name, by the time of the upload, and by a part of an id."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import gather
from penncloud.services.base.rights import Read
from penncloud.services.files.history.recent import RecentUpload, last_upload_time, recent_uploads
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.places import Place, Places, Sharer
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.search.name_search import SearchedFolders
from penncloud.services.files.tree.entries import ROOT, Entry, Folder, NoSuchEntry, if_exists
from penncloud.services.files.tree.tree import Tree

_OWNERS_AT_ONCE: Final = 16


async def search_names(
    home: Home, query: str, limit: int, *, with_hidden: bool = True, folder_id: str = ROOT
) -> Sequence[tuple[Folder, Entry]]:
    """Return entries below a folder whose names contain all words of `query`, with their folders."""
    places = [await home.places.place(folder_id)]
    if folder_id == ROOT:
        places += await shared_with_names(home.places, query)
    found: list[tuple[Folder, Entry]] = []
    for place in places:
        names = home.places.trees.memory.names
        entries = await names.search(
            place.tree, place.folder_id, query, limit - len(found), with_hidden=with_hidden
        )
        folders: dict[str, Folder] = {}
        for entry in entries:
            # It may have been deleted since it was found.
            with suppress(NoSuchEntry):
                if entry.folder not in folders:
                    folders[entry.folder] = await home.folder(place.seen_id(entry.folder))
                seen = await home.places.seen_one(place, entry)
                found += [(folders[entry.folder], seen)] if seen is not None else []
        if len(found) >= limit:
            break
    return found


async def shared_with_names(places: Places, query: str) -> list[Place[Read]]:
    """Return the shared folders that the user can see, and in which a name may match a query."""
    trees, sharers = places.trees.direct, await places.sharers()
    roots = await trees.reads.map(_root_version, [each.owner for each in sharers], trees)
    found = await trees.memory.names.folders_with(
        [SearchedFolders(*root, each.ids) for root, each in zip(roots, sharers, strict=True)], query
    )
    matching = {sharer: ids for sharer, ids in zip(sharers, found, strict=True) if ids}
    mounted = await places.mounted_from(list(matching))
    return [
        shared[each][0]
        for shared, ids in zip(mounted, matching.values(), strict=True)
        for each in ids
        if each in shared
    ]


async def _root_version(trees: Trees, owner: str) -> tuple[Tree[Read], int]:
    tree = trees.tree(owner)
    return tree, (await tree.root()).tree_version


async def recent_files(home: Home, limit: int) -> Sequence[tuple[Folder, Entry]]:
    """Return the files that were uploaded or replaced last, newest first, with their folders."""
    trees, sharers = home.places.trees.direct, await home.places.sharers()
    found = _newest(await recent_uploads(home.own, limit), limit)
    times = await trees.reads.map(_last_upload_time, [each.owner for each in sharers], trees)
    waiting = sorted((time, x) for time, x in zip(times, sharers, strict=True) if time is not None)
    # An owner whose last upload is older than a full list cannot add to it.
    while waiting and (len(found) < limit or waiting[-1][0] > found[-1].stored):
        latest = [sharer for _, sharer in reversed(waiting[-_OWNERS_AT_ONCE:])]
        del waiting[-_OWNERS_AT_ONCE:]
        found = _newest(found + await _shared_uploads(home.places, latest, limit), limit)
    return [(each.folder, each.entry) for each in found]


def _newest(uploads: Sequence[RecentUpload], limit: int) -> list[RecentUpload]:
    return sorted(uploads, key=lambda each: each.stored, reverse=True)[:limit]


async def _last_upload_time(trees: Trees, owner: str) -> float | None:
    return await last_upload_time(trees.tree(owner))


async def _shared_uploads(
    places: Places, sharers: Sequence[Sharer], limit: int
) -> list[RecentUpload]:
    """Return the last `limit` uploads in what some owners share with the user, as the user sees them."""
    trees = places.trees.direct
    mounted = zip(sharers, await places.mounted_from(sharers), strict=True)
    visible = {(sharer.owner, frozenset(mounts)): mounts for sharer, mounts in mounted if mounts}
    of_owners = await trees.reads.map(_uploads_in, visible, trees, limit)
    uploads = [
        (upload, mounts)
        for some, mounts in zip(of_owners, visible.values(), strict=True)
        for upload in some
    ]
    uploads.sort(key=lambda each: each[0].stored, reverse=True)
    found = []
    for upload, mounts in uploads[:limit]:
        above = [upload.entry.id, *upload.folder.ids]
        place, mount = next(mounts[each] for each in above if each in mounts)
        folder, entry = place.seen_with_folder(upload.folder, upload.entry, mount.name)
        found.append(RecentUpload(upload.stored, folder, entry))
    return found


async def _uploads_in(
    trees: Trees, limit: int, shared: tuple[str, frozenset[str]]
) -> list[RecentUpload]:
    owner, ids = shared
    return await recent_uploads(trees.tree(owner), limit, ids)


async def find_id_prefix(home: Home, id_prefix: str) -> tuple[Folder, Entry]:
    """Return the file or folder whose id begins with `id_prefix`, and its folder."""
    with suppress(NoSuchEntry):
        folder, entry = await home.own.find_id(await home.own.complete_id(id_prefix))
        seen = await home.places.seen_one(Place.of_owner(home.own, folder.id), entry)
        if seen is not None:
            return folder, seen
    sharers, hints = await home.places.sharers(), home.places.trees.memory.hints
    # Apps ask for many files of one folder, such as the pictures of a gallery.
    last = hints.sharer(home.own.user)
    for some in [x for x in sharers if x.owner == last], [x for x in sharers if x.owner != last]:
        trees = [home.places.trees.tree(each.owner) for each in some]
        ids = await gather(if_exists(tree.complete_id(id_prefix)) for tree in trees)
        for sharer, entry_id in zip(some, ids, strict=True):
            if entry_id and (found := await _find_shared(home, sharer, entry_id)):
                hints.set_sharer(home.own.user, sharer.owner)
                return found
    raise NoSuchEntry(tr("there is no such file or folder"))


async def _find_shared(home: Home, sharer: Sharer, entry_id: str) -> tuple[Folder, Entry] | None:
    """Return an entry of an owner and its folder, if it is in a folder that the user can see."""
    found = await if_exists(home.places.trees.tree(sharer.owner).find_id(entry_id))
    if found is None:
        return None
    folder, entry = found
    for shared in folder.ids:
        with suppress(NoSuchEntry):
            if shared in sharer.ids:
                place = await home.places.shared(shared)
                return await home.folder(place.seen_id(folder.id)), place.seen(entry)
    return None
