"""Computing the counters that version 0.2 did not have.

Each conversion sums up the whole tree, and writes the result on the condition that the counter is unchanged.
Every change adds to that counter, if only 0. An empty cell records that the conversion is complete.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Final

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.declarations import USED
from penncloud.services.files.entries import ROOT
from penncloud.services.files.folder_sizes import ROOT_SIZE, size_column
from penncloud.services.files.partial_uploads import part_sizes
from penncloud.services.files.trash import all_trashed
from penncloud.services.files.tree import Tree
from penncloud.services.files.versions import all_versions
from penncloud.store.table import IfVersion, PutCell, scan_all

_USED_IS_COUNTED: Final = b"counted"
_SIZES_ARE_COUNTED: Final = b"sizes-counted"
# One mutation may have 256 sub-operations.
_COUNTED_AT_ONCE: Final = 250


@retry_on_conflict
async def count_used(tree: Tree) -> None:
    """Compute what counts towards the quota, unless that was done before."""
    table, row = tree.table, tree.row
    if await _is_converted(tree, _USED_IS_COUNTED):
        return
    used = await table.get(row, USED)
    total = await sum_used(tree)
    unchanged = IfVersion(USED, 0 if used is None else used.version)
    await table.mutate(
        row, [unchanged, PutCell(USED, b"%d" % total), PutCell(_USED_IS_COUNTED, b"")]
    )


@retry_on_conflict
async def count_folder_sizes(tree: Tree) -> None:
    """Compute the sizes of all folders, unless that was done before."""
    if await _is_converted(tree, _SIZES_ARE_COUNTED):
        return
    version = (await tree.root()).tree_version
    total, counters = await _sum_sizes(tree)
    # Writing a counter changes an ETag, and version 0.3 has kept the counters right without the mark.
    stored = {cell.col: cell.value async for cell in scan_all(tree.table, tree.row, ROOT_SIZE)}
    wrong = [each for each in counters if stored.get(each.col) != each.value]
    root = PutCell(ROOT_SIZE, b"%d" % total)
    roots = [root] if wrong or stored.get(ROOT_SIZE, b"0") != root.value else []
    cells = [*wrong, PutCell(_SIZES_ARE_COUNTED, b"")]
    for start in range(0, len(cells), _COUNTED_AT_ONCE):
        changes = [*roots, *cells[start : start + _COUNTED_AT_ONCE]]
        result = await tree.table.mutate(tree.row, [IfVersion(ROOT_SIZE, version), *changes])
        version = result.version


async def sum_used(tree: Tree) -> int:
    """Return the size of everything that counts towards the quota, by reading all of it."""
    total = 0
    async for entry in tree.all_entries():
        total += entry.size
    async for trashed in all_trashed(tree):
        total += 0 if trashed.entry.is_folder else trashed.entry.size
    async for _, version in all_versions(tree):
        total += version.size
    async for size in part_sizes(tree.table, tree.row):
        total += size
    return total


async def _is_converted(tree: Tree, mark: bytes) -> bool:
    return await tree.table.get(tree.row, mark) is not None or not await tree.exists()


async def _sum_sizes(tree: Tree) -> tuple[int, list[PutCell]]:
    """Return the total size of the tree, and the counters of all subfolders."""
    sizes: defaultdict[str, int] = defaultdict(int)
    subfolders: defaultdict[str, list[tuple[str, str, str]]] = defaultdict(list)
    async for entry in tree.all_entries():
        if entry.is_folder:
            subfolders[entry.folder].append((entry.folder, entry.id, entry.name))
        else:
            sizes[entry.folder] += entry.size
    # Every folder comes after the one that contains it.
    found = subfolders[ROOT]
    for _, folder_id, _ in found:
        found += subfolders[folder_id]
    counters = []
    for parent, folder_id, name in reversed(found):
        counters.append(PutCell(size_column(parent, name), b"%d" % sizes[folder_id]))
        sizes[parent] += sizes[folder_id]
    return sizes[ROOT], counters
