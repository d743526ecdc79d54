"""Creating the folder of a group, and mounting it for the members.

The team folder is the only entry in the root of the group's tree, and is mounted like a shared folder, see
`shares`. The rights to it follow from the cell of the group. So nothing is written when a role changes or the
folder is switched off: the mounts stay, and are not shown while they give no access.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import MARK, name_of
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.cells import NODES, TREE, put_new_folder
from penncloud.services.files.tree.entries import (
    ROOT,
    Entry,
    Folder,
    NoSuchEntry,
    if_exists,
    team_folder_id,
)
from penncloud.services.files.tree.rows import FILE_ROWS, FILES
from penncloud.services.files.tree.tree import Tree
from penncloud.services.identity.groups import find_group

_MOUNTED: Final = FILE_ROWS.column(
    "mounted", MARK, "the team folder has been mounted for all members of this group"
)


async def follow_group(trees: Trees, name: str) -> None:
    """Create a group's team folder if it should have one, and add it once to each member's root."""
    group, tree = await find_group(trees.table, name), trees.as_owner(name)
    if group is None or not group.has_folder or await tree.row.get(_MOUNTED):
        return
    # NoSuchEntry: the group is being deleted.
    with suppress(NoSuchEntry):
        folder = await ensure_team_folder(tree)
        # This reads the members again. Later members get the folder from `follow_member`.
        await trees.shares(name).mount_for_group(folder.id, name)
        await tree.writable_row().mark(_MOUNTED)


async def follow_member(trees: Trees, group: str, user: str, *, is_member: bool) -> None:
    """Add a group's team folder to a user's root on joining, or remove it on leaving, if it exists."""
    shares, folder_id = trees.shares(group), team_folder_id(group)
    if is_member:
        # The user may have had a share of it, and have put that into the trash.
        await shares.mount_for_member(folder_id, user, restores=True)
    else:
        grants = await trees.grants.given(FILES, group)
        made = {each.item for each in grants if user in map(name_of, each.makers)}
        for entry_id in sorted({folder_id, *made}):
            await shares.unmount_if_ended(entry_id, user)


@retry_on_conflict
async def ensure_team_folder(tree: Tree[Edit]) -> Folder:
    """Return the team folder in the tree of a group, and create it if necessary. Raises NoSuchEntry."""
    folder_id = team_folder_id(tree.user)
    tree_version = await tree.version()
    if await top_folder_id(tree) == ROOT:
        now = tree.now()
        entry = Entry(folder_id, tree.user, "folder", now, folder=ROOT, created=now)
        conditions = TREE.if_version(tree_version), NODES[folder_id].if_missing()
        await tree.mutate([*conditions, *put_new_folder(entry, Folder(ROOT, ()), now)])
    return Folder(folder_id, ((folder_id, tree.user),))


async def top_folder_id(tree: Tree[Read]) -> str:
    """Return the folder with all files of an owner: the team folder if there is one, or else the root."""
    folder = await if_exists(tree.outline(team_folder_id(tree.user)))
    return ROOT if folder is None else folder.id
