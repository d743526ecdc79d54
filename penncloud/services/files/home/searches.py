"""Searches in all folders that a user sees: by name, by the time of the upload, and by a part of an id."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import gather
from penncloud.services.base.rights import Read
from penncloud.services.files.history.recent import RecentUpload, recent_uploads
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.places import Place
from penncloud.services.files.tree.entries import ROOT, Entry, Folder, NoSuchEntry, if_exists


async def search_names(
    home: Home, query: str, limit: int, *, with_hidden: bool = True, folder_id: str = ROOT
) -> Sequence[tuple[Folder, Entry]]:
    """Return entries below a folder whose names contain all words of `query`, with their folders."""
    places = [await home.places.place(folder_id)]
    if folder_id == ROOT:
        places += [place for place, entry in await home.places.mounted() if entry.is_folder]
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


async def recent_files(home: Home, limit: int) -> Sequence[tuple[Folder, Entry]]:
    """Return the files that were uploaded or replaced last, newest first, with their folders."""
    found = await recent_uploads(home.own, limit)
    by_owner: defaultdict[str, dict[str, tuple[Place[Read], str]]] = defaultdict(dict)
    for place, entry in await home.places.mounted():
        by_owner[place.tree.user][place.shared] = place, entry.name
    shared = await gather(
        recent_uploads(home.places.trees.tree(owner), limit, mounts)
        for owner, mounts in by_owner.items()
    )
    for mounts, uploads in zip(by_owner.values(), shared, strict=True):
        for upload in uploads:
            above = [upload.entry.id, *upload.folder.ids]
            place, name = next(mounts[each] for each in above if each in mounts)
            folder, entry = place.seen_with_folder(upload.folder, upload.entry, name)
            found.append(RecentUpload(upload.stored, folder, entry))
    found.sort(key=lambda each: each.stored, reverse=True)
    return [(each.folder, each.entry) for each in found[:limit]]


async def find_id_prefix(home: Home, id_prefix: str) -> tuple[Folder, Entry]:
    """Return the file or folder whose id begins with `id_prefix`, and its folder."""
    with suppress(NoSuchEntry):
        folder, entry = await home.own.find_id(await home.own.complete_id(id_prefix))
        seen = await home.places.seen_one(Place.of_owner(home.own, folder.id), entry)
        if seen is not None:
            return folder, seen
    mounts = await home.own.mounts()
    trees = [home.places.trees.tree(owner) for owner in sorted(set(mounts.values()))]
    ids = await gather(if_exists(tree.complete_id(id_prefix)) for tree in trees)
    for tree, entry_id in zip(trees, ids, strict=True):
        found = await if_exists(tree.find_id(entry_id)) if entry_id else None
        if found is None:
            continue
        folder, entry = found
        for shared in folder.ids:
            with suppress(NoSuchEntry):
                if mounts.get(shared) == tree.user:
                    place = await home.places.shared(shared)
                    return await home.folder(place.seen_id(folder.id)), place.seen(entry)
    raise NoSuchEntry(tr("there is no such file or folder"))
