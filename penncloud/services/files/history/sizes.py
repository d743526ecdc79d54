"""Computes the total size of versions and trash, and finds the oldest versions, avoiding full scans.

No counter has these sizes. A process remembers its last count, and
adds the new entries of the trash and the new versions of the files in the log of uploads. The counter `used`
has to have grown by just as much more than the files. Otherwise, as after a removal, all is counted again.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from penncloud.platform.scheduling.long_work import chunks, paced, paced_sorted
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.records import USED, ReadOnlyRow
from penncloud.services.base.rights import Read
from penncloud.services.files.history.trash import TRASHED, Trash
from penncloud.services.files.history.versions import GUARDED_S
from penncloud.services.files.tree.cells import VERSIONS
from penncloud.services.files.tree.changes import KEPT_RECORDS, RECENT
from penncloud.services.files.tree.entries import FileVersion
from penncloud.services.files.tree.folder_sizes import ROOT_SIZE
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.files.tree.tree import HistorySizes, Tree

# Versions among which a write looks for the oldest. They are held in memory.
_MAX_COMPARED: Final = 50_000
_MAX_REMEMBERED: Final = 5000
_REMEMBERED_BYTES: Final = 200
# A new version is younger than the remembered ones, unless it is a copy from another owner.
_REMEMBERED_S: Final = 3600
_SHORTFALL_S: Final = 60
_VERSIONS_PER_READ: Final = 16
_READS_AT_ONCE: Final = 8

Versions = Sequence[tuple[str, FileVersion]]  # with the ids of their files


async def history_sizes(tree: Tree[Read]) -> HistorySizes:
    row, kept = _row(tree), tree.storage.history.sizes
    used, files = await row.read_many((USED, ROOT_SIZE))
    beside_files = used.value_or(0) - files.value_or(0)
    empty = HistorySizes(used.version, int(tree.now()), beside_files)
    old = kept.get(tree.user)
    if old and (old.version, old.beside_files) == (empty.version, beside_files):
        return old
    new = (old and await _with_additions(row, old, empty)) or await _count(tree, empty)
    if used and (await row.read(USED)).version == used.version:
        kept.put(tree.user, new)
    return new


async def oldest_versions(tree: Tree[Read], size_bytes: int) -> Versions | None:
    """Return the oldest versions that total at least `size_bytes`, in order; None if all fall short.

    It leaves out each author's latest version of a file while that is recent: it may be the only way back.
    """
    if not size_bytes:
        return []
    row, kept, period = _row(tree), tree.storage.history.oldest, tree.now() // _REMEMBERED_S
    keys = kept.get(tree.user, period) or {}
    found: list[tuple[str, FileVersion]] = []
    found_bytes = 0
    for some in chunks(list(keys) if sum(keys.values()) >= size_bytes else (), _VERSIONS_PER_READ):
        for key, version in zip(some, await row.get_many([VERSIONS[x] for x in some]), strict=True):
            if version is None:
                keys.pop(key, None)
            else:
                found.append((key[0], version))
                found_bytes += version.size
        # An upload of an unknown size asks again when it has outgrown the result.
        if found_bytes >= 2 * size_bytes:
            break
    if found_bytes < size_bytes <= await _may_be_deletable(tree):
        found = await _deletable(tree, row)
        if (deletable_bytes := sum(each.size for _, each in found)) < size_bytes:
            tree.storage.history.shortfalls.put(tree.user, (tree.now(), deletable_bytes))
        keys = {(file_id, each.number): each.size for file_id, each in found[:_MAX_REMEMBERED]}
        kept.put(tree.user, keys, period, size_bytes=_REMEMBERED_BYTES * len(keys))
    return found if sum(each.size for _, each in found) >= size_bytes else None


async def _may_be_deletable(tree: Tree[Read]) -> int:
    """Return how many bytes are worth looking for. A refused upload that is repeated causes no scan."""
    shortfall = tree.storage.history.shortfalls.get(tree.user)
    if shortfall and 0 <= tree.now() - shortfall[0] < _SHORTFALL_S:
        return shortfall[1]
    return (await history_sizes(tree)).versions


async def _deletable(tree: Tree[Read], row: ReadOnlyRow) -> list[tuple[str, FileVersion]]:
    """Return the versions that may make room, oldest first."""
    cells = await row.take(VERSIONS, _MAX_COMPARED)
    timeline = await tree.storage.common.jobs.retention.timeline()
    latest, recent_from = {}, timeline.cutoff(GUARDED_S)
    async for cell in paced(tree.environment, cells):
        if cell.value.replaced > recent_from:
            latest[cell.key[0], cell.value.author] = cell.key
    reserved = set(latest.values())
    stored = ((each.key[0], each.value) for each in cells if each.key not in reserved)
    return await paced_sorted(tree.environment, stored, lambda x: (x[1].replaced, x[1].number))


async def _with_additions(
    row: ReadOnlyRow, old: HistorySizes, empty: HistorySizes
) -> HistorySizes | None:
    """Update the cached sizes of old file versions and the trash with what was added since.

    Return None if the total does not add up.
    """
    uploads, trash = RECENT.after(old.version), TRASHED.since(f"{old.time:011}")
    loaded = await row.load((), [uploads.first(KEPT_RECORDS), trash.first(KEPT_RECORDS)])
    uploaded, trashed = loaded.page(uploads), loaded.page(trash)
    if empty.version < old.version or uploaded.more or trashed.more:
        return None
    files = (each.record for newest in uploaded.values() for each in newest.with_earlier)
    file_ids = sorted({each.id for each in files if each.has_versions})
    reads = (row.values(VERSIONS.under(each).after(old.version)) for each in file_ids)
    versions = sum(x.size for some in await gather_limited(_READS_AT_ONCE, reads) for x in some)
    deleted = sum(each.entry.size for each in trashed.values() if each.version > old.version)
    if old.beside_files + versions + deleted != empty.beside_files:
        return None
    return empty._replace(versions=old.versions + versions, trash=old.trash + deleted)


async def _count(tree: Tree[Read], empty: HistorySizes) -> HistorySizes:
    sizes = [sum([x.size for x in page.values()]) async for page in _row(tree).pages(VERSIONS)]
    return empty._replace(versions=sum(sizes), trash=await Trash(tree).size())


def _row(tree: Tree[Read]) -> ReadOnlyRow:
    """Return a tree's row without the request's read-ahead cache, whose cells can be outdated."""
    return FILE_ROWS.open(tree.storage.common.table, tree.user)
