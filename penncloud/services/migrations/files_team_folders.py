"""Moves a group's files into its team folder, if a release before 0.7 has restored them beside it.

They are then in an ordinary folder with the name of the group, which the team folder needs.
"""

from __future__ import annotations

from penncloud.services.base.rights import Manage
from penncloud.services.files.history.trash import Trash
from penncloud.services.files.home.team_folders import ensure_team_folder
from penncloud.services.files.tree.entries import ROOT, Entry, Item, team_folder_id
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.editing import Editor
from penncloud.services.identity.rows import read_group


async def take_over_namesake(tree: Tree[Manage]) -> None:
    if not await read_group(tree.table, tree.user):
        return
    editor, name = Editor(tree), f"{tree.user} (restored)"
    namesake = await tree.find(ROOT, tree.user)
    if namesake is not None and namesake.id != team_folder_id(tree.user):
        # If this fails, another process has done it.
        await editor.move([_item(namesake)], ROOT, name)
    aside = await tree.find(ROOT, name)
    if aside is None:
        return
    team_folder = await ensure_team_folder(tree)
    while entries := (await tree.list(aside.id)).entries:
        if not (await editor.move(list(map(_item, entries)), team_folder.id)).done:
            break
    if entries or not aside.is_folder:
        free_name = await tree.free_name(team_folder.id, name)
        await editor.move([Item(ROOT, name)], team_folder.id, free_name)
    else:
        await Trash(tree).delete_forever((await editor.delete([Item(ROOT, name)])).trash_ids)


def _item(entry: Entry) -> Item:
    return Item(entry.folder, entry.name, entry.version)
