"""Decides which part of a file's past a person may see: versions, a document's history, comments, activity.

Whatever keeps old content stores a `Moment`: where the file was when it last had that content. A person sees
the content if one of their present rights already covered the file at that moment, so they could have read it
then. Sharing a file, or moving it into a shared folder, therefore reveals nothing that was removed before.

Moments and grants are compared by the versions of the owner's row, not by clocks. A member of a group has the
past of the group, however late they joined.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Sequence

from msgspec.structs import replace

from penncloud.services.base.records import UNKNOWN, Identity, name_of
from penncloud.services.base.rights import Read
from penncloud.services.files.tree.audience_index import find_moved
from penncloud.services.files.tree.entries import Entry, FileVersion, Folder, Moment
from penncloud.services.files.tree.rows import FILES
from penncloud.services.files.tree.tree import Tree
from penncloud.services.identity.accounts import find_identity
from penncloud.services.identity.grants import Access


def access_began(access: Access) -> float:
    """Return the version of the owner's row after which a user sees an item's past; infinity for none."""
    if access.inherent:
        return -math.inf
    return min((each.since for each in access.grants), default=math.inf)


async def may_see(tree: Tree[Read], file_id: str, moments: Sequence[Moment]) -> list[bool]:
    """Return for each moment of a file whether the tree's actor may see what the file held then."""
    owners = {x: await _present_name(tree, x) for x in {each.owner for each in moments}}
    items: dict[str, set[str]] = defaultdict(set)
    placed: list[tuple[str, Moment]] = []
    passed_on = await _passed_on_folders(tree, [x for x in moments if x.ids[-1] != file_id])
    for moment in moments:
        owner = owners[moment.owner]
        if successor := next((passed_on[x] for x in moment.ids if x in passed_on), None):
            placed.append(successor)
        elif owner != tree.user and moment.ids[-1] == file_id:
            # Only an inheritance keeps the id. The new owner gets the past, but its recipients do not.
            placed.append((tree.user, Moment.for_owner(file_id)))
        else:
            placed.append((owner, moment))
    for owner, moment in placed:
        if owner and owner != tree.actor:
            items[owner].update(moment.ids)
    asked = {owner: sorted(ids) for owner, ids in items.items()}
    accesses = await tree.storage.grants.accesses(FILES, asked, tree.actor)

    def had_access(owner: str, moment: Moment) -> bool:
        if owner not in asked:
            return owner == tree.actor
        return any(access_began(accesses[owner, each]) < moment.version for each in moment.ids)

    return [had_access(*each) for each in placed]


async def visible_versions(tree: Tree[Read], file: Entry) -> list[FileVersion]:
    """Return the versions of a file that the tree's actor may see, oldest first."""
    versions = await tree.versions(file)
    answers = await may_see(tree, file.id, [each.moment_in(file.id) for each in versions])
    return [each for each, is_visible in zip(versions, answers, strict=True) if is_visible]


async def present_moment(tree: Tree[Read], folder: Folder, file_id: str) -> Moment:
    """Return a moment that follows the file's present grants, for something that is stored in another row."""
    grants = await tree.storage.grants.given_for(FILES, tree.user, (*folder.ids, file_id))
    latest = max((each.since for each in grants), default=0)
    return await with_owner(tree, Moment.at(folder, file_id, latest + 1))


async def with_owner(tree: Tree[Read], moment: Moment) -> Moment:
    """Return a moment of a tree with its owner, so that it stays right if the file gets another one."""
    if moment.owner:
        return moment
    is_own = tree.actor == tree.user
    owner = await tree.author() if is_own else await find_identity(tree.table, tree.user)
    return replace(moment, owner=owner)


async def _passed_on_folders(
    tree: Tree[Read], moments: Sequence[Moment]
) -> dict[str, tuple[str, Moment]]:
    """Return the present owner and a moment of the folders of channels and events that have moved.

    Such a folder was shared from its creation, so its members see all that happened in it.
    """
    found = {}
    for folder_id in sorted({each for moment in moments for each in moment.ids[:-1]}):
        if moved := await find_moved(tree.table, folder_id):
            owner, new_id = moved
            grants = await tree.storage.grants.given(FILES, owner, new_id)
            since = max((each.since for each in grants if each.audience), default=0)
            found[folder_id] = owner, Moment((new_id,), since + 1)
    return found


async def _present_name(tree: Tree[Read], owner: Identity) -> str:
    """Return the name of a moment's owner, or "" if somebody else has that name now."""
    if owner == UNKNOWN:
        return tree.user
    name = name_of(owner)
    return name if await find_identity(tree.table, name) == owner else ""
