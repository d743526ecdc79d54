"""Writes the values that scripts have set in a spreadsheet to its file, before that is replaced or locked.

These values wait in the spreadsheet's log, so that many requests share one save. Their author was told that
they are stored. So a later upload must replace them, and one that depends on an earlier ETag must fail.
The edits of people are not written first, because they are merged with an upload.
"""

from __future__ import annotations

from typing import Protocol

from penncloud.services.base.rights import Read
from penncloud.services.files.tree.document_marks import MARKS
from penncloud.services.files.tree.entries import Entry
from penncloud.services.files.tree.tree import Tree
from penncloud.services.sheets.spreadsheets import kind_of


class ScriptValues(Protocol):
    async def write_script_values(self, document_id: str) -> bool:
        """Save a spreadsheet if values from a script wait. Return whether any were written."""


async def write_script_values(tree: Tree[Read], file: Entry) -> bool:
    """Write the waiting values of a file in its owner's tree. Return whether `file` may be outdated now."""
    if not kind_of(file.name):
        return False
    mark = await tree.row.get(MARKS[file.id])
    offered = tree.storage.common.offered
    if mark is None or not await offered(ScriptValues).write_script_values(mark.document_id):
        return False
    tree.forget()
    return True


async def before_replacing(tree: Tree[Read], folder_id: str, name: str) -> None:
    """Call `write_script_values` for the file with a name, if there is one."""
    if kind_of(name) and (file := await tree.find(folder_id, name)):
        await write_script_values(tree, file)
