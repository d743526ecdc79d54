"""Looks up a path in a team folder once for all members, whose sync clients ask for it at the same time.

A result is kept in a `RowCache` together with the group. So each use asks the store whether the files, the
group or its quota have changed, and then checks the user's membership. No right outlives its cause.

Only a team folder that is not itself shared is looked up here. Where a function has no result, the caller
uses `Places`, which also gives the reason.
"""

from __future__ import annotations

from collections.abc import Coroutine, Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple

from penncloud.services.base.concurrency import both
from penncloud.services.base.rights import Read
from penncloud.services.files.home.places import Place, Places
from penncloud.services.files.home.trees import TeamEntry, Trees
from penncloud.services.files.tree.cells import MOUNTS, entry_column
from penncloud.services.files.tree.entries import (
    ROOT,
    BadName,
    Entry,
    NoSuchEntry,
    clean_name,
    is_team_folder_id,
)
from penncloud.services.files.tree.paths import PrefetchOptions
from penncloud.services.files.tree.rows import FILES
from penncloud.services.files.writing.space import Space
from penncloud.services.identity.grants import Access, member_right
from penncloud.services.identity.quotas import Usage


class Found(NamedTuple):
    """An entry as it is in the group's tree, with the place of the team folder for one member."""

    place: Place[Read]
    entry: Entry
    room: Usage | None  # see `Space.room`; only for a folder


async def find_in_team(
    places: Places, names: Sequence[str], needs: PrefetchOptions
) -> Found | None:
    """Return the entry at a path from the user's root, if the path is known to lead into a team folder."""
    own, trees = places.own, places.trees
    hint = trees.memory.hints.entry(own.user, ROOT, names[0]) if names else None
    if hint is None or not hint.owner or not is_team_folder_id(hint.id):
        return None
    try:
        top_name, *below = map(clean_name, names)
    except BadName:
        return None

    async def read() -> TeamEntry | None:
        return await _read(trees, hint.owner, hint.id, below, own.read_ahead(names, needs))

    common, (mounted, mount) = await both(
        trees.memory.team_entries.get((hint.owner, hint.id, *below), read),
        own.row.read_many((entry_column(ROOT, "folder", top_name), MOUNTS[hint.id])),
    )
    entry = mounted.value
    if entry is None or entry.id != hint.id or not entry.owner or mount.value != hint.owner:
        return None
    return _for_member(places, hint.id, common)


async def find_team_folders(places: Places, mounts: Mapping[str, str]) -> dict[str, Found]:
    """Return the team folders among the user's `Tree.mounts`, by their ids."""
    trees = places.trees.direct
    owners = {each: owner for each, owner in mounts.items() if is_team_folder_id(each)}

    async def read(owner: str, folder_id: str) -> TeamEntry | None:
        # Use a separate view, because the request's view would lose its prefetched cells.
        view = trees.for_request()
        prefetch = view.tree(owner).read_ahead_shared(folder_id, places.own.user)
        return await _read(view, owner, folder_id, (), prefetch)

    entries = await trees.memory.team_entries.get_many(
        {(owner, each): partial(read, owner, each) for each, owner in owners.items()}
    )
    return {
        folder_id: found
        for folder_id, common in zip(owners, entries, strict=True)
        if (found := _for_member(places, folder_id, common))
    }


async def _read(
    trees: Trees,
    owner: str,
    folder_id: str,
    below: Sequence[str],
    prefetch: Coroutine[Any, Any, None],
) -> TeamEntry | None:
    _, has_grants = await both(prefetch, trees.grants.has_grants(FILES, owner, folder_id))
    group = None if has_grants else await trees.grants.owning_group(FILES, owner)
    if group is None:
        return None
    tree = trees.tree(owner)
    try:
        _, top = await tree.find_id(folder_id)
        _, inner = await tree.walk(below, folder_id)
    except NoSuchEntry:
        return None
    entry = await tree.with_size(inner or top)
    return TeamEntry(group, entry, await Space(tree).room() if entry.is_folder else None)


def _for_member(places: Places, folder_id: str, common: TeamEntry | None) -> Found | None:
    user = places.own.user
    if common is None or not (right := member_right(common.group, user)):
        return None
    tree = places.trees.tree(common.group.name, user)
    return Found(Place.of_share(tree, folder_id, Access(right)), common.entry, common.room)
