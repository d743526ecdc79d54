"""Computes the counters of files that release 0.2 did not have.

The conversion of a counter sums up the whole tree, and writes the result on the condition that the counter is
unchanged. Every change adds to that counter, if only 0. An empty cell records that this is complete.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator
from typing import Final, Literal

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import (
    MARK,
    USED,
    WHOLE_ROW,
    Column,
)
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.history.trash import all_trashed
from penncloud.services.files.history.versions import all_versions
from penncloud.services.files.home.partial_uploads import PARTS, UPLOADS
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.files.tree.folder_sizes import ROOT_SIZE, size_columns
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.files.tree.tree import Tree

_USED_IS_COUNTED: Final = FILE_ROWS.column(
    "counted", MARK, "`used` includes what version 0.2 has stored"
)
_SIZES_ARE_COUNTED: Final = FILE_ROWS.column(
    "sizes-counted", MARK, "`size` includes what version 0.2 has stored"
)
# One mutation may have 256 sub-operations.
_COUNTED_AT_ONCE: Final = 250


@retry_on_conflict
async def count_used(tree: Tree[Edit]) -> None:
    """Compute and store an owner's counter of used quota, unless that was done before."""
    if not await _is_converted(tree, _USED_IS_COUNTED):
        used = await tree.row.read(USED)
        await tree.writable_row().mutate(
            [*used.replace(await sum_used(tree)), _USED_IS_COUNTED.mark()]
        )


@retry_on_conflict
async def count_folder_sizes(tree: Tree[Edit]) -> None:
    """Compute the sizes of all folders, unless that was done before."""
    if await _is_converted(tree, _SIZES_ARE_COUNTED):
        return
    version = (await tree.root()).tree_version
    total, counters = await _sum_sizes(tree)
    # Writing a counter changes an ETag, and version 0.3 has kept the counters right without the mark.
    stored = await tree.row.load_all(WHOLE_ROW.starting_with("size"))
    wrong = [column.put(size) for column, size in counters if stored[column].value != size]
    roots = [ROOT_SIZE.put(total)] if wrong or stored[ROOT_SIZE].value_or(0) != total else []
    cells = [*wrong, _SIZES_ARE_COUNTED.mark()]
    for start in range(0, len(cells), _COUNTED_AT_ONCE):
        changes = [*roots, *cells[start : start + _COUNTED_AT_ONCE]]
        result = await tree.writable_row().mutate([ROOT_SIZE.if_version(version), *changes])
        version = result.version


async def sum_used(tree: Tree[Read]) -> int:
    """Return the size of everything that counts towards the quota, by reading all of it."""
    total = 0
    async for entry in tree.all_entries():
        total += entry.size
    async for trashed in all_trashed(tree):
        total += 0 if trashed.entry.is_folder else trashed.entry.size
    async for _, version in all_versions(tree):
        total += version.size
    async for size in _part_sizes(tree):
        total += size
    return total


async def _part_sizes(tree: Tree[Read]) -> AsyncIterator[int]:
    """Yield the sizes of the upload parts that count in a user's quota but are in none of their files."""
    async for each in tree.row.scan(UPLOADS):
        upload = each.value
        if upload.state != "stored" or upload.owner:
            async for part in tree.row.scan(PARTS.under(upload.key)):
                if not part.value.is_waiting:
                    yield part.value.blob.size


async def _is_converted(tree: Tree[Read], mark: Column[Literal[True]]) -> bool:
    return await tree.row.get(mark) is not None or not await tree.exists()


async def _sum_sizes(tree: Tree[Read]) -> tuple[int, list[tuple[Column[int], int]]]:
    """Return the total size of the tree, and the counters of all subfolders."""
    sizes: defaultdict[str, int] = defaultdict(int)
    subfolders: defaultdict[str, list[tuple[str, str, str]]] = defaultdict(list)
    async for entry in tree.all_entries():
        if entry.is_folder:
            subfolders[entry.folder].append((entry.folder, entry.id, entry.name))
        else:
            sizes[entry.folder] += entry.size
    # Every folder comes after its parent.
    found = subfolders[ROOT]
    for _, folder_id, _ in found:
        found += subfolders[folder_id]
    counters = []
    for parent, folder_id, name in reversed(found):
        counters.append((size_columns(parent, name).counter, sizes[folder_id]))
        sizes[parent] += sizes[folder_id]
    return sizes[ROOT], counters
