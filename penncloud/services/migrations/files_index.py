"""Builds the indexes of files that release 0.3 did not have, and deletes old copies of the names."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, Final

from penncloud.platform.scheduling.long_work import Pace
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import (
    BYTES,
    INTEGER,
    WHOLE_ROW,
    Column,
    Records,
    Span,
    digits,
)
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.contents.photo_sizes import PhotoSizes
from penncloud.services.files.search.word_index import WordIndex
from penncloud.services.files.tree.cells import ENTRIES, NODES, entry_column, if_unchanged, put_node
from penncloud.services.files.tree.entries import Entry, Location
from penncloud.services.files.tree.folder_sizes import name_in
from penncloud.services.files.tree.index import (
    LATEST,
    MAX_INDEX_CELLS,
    ORDER,
    index_columns,
    latest_location,
)
from penncloud.services.files.tree.lookups import read_entries
from penncloud.services.files.tree.rows import NAME_ROWS
from penncloud.services.files.tree.tree import Tree
from penncloud.store.table import (
    SubOperation,
)
from penncloud.store.wire.limits import MAX_MUTATIONS

NAME_ROWS.column("v2/saved", BYTES, "versions 0.4 and 0.5: `v2/NUMBER` of the latest copy")
NAME_ROWS.columns(
    "v2/NUMBER/OFFSET",
    BYTES,
    "versions 0.4 and 0.5: a part of a copy",
    key=(digits(20), digits(12)),
)
NAME_ROWS.column(
    "saved", INTEGER, "version 0.3: like `v2/saved`, with names that are folded differently"
)
NAME_ROWS.columns(
    "NUMBER/OFFSET", BYTES, "version 0.3: like `v2/NUMBER/OFFSET`", key=(digits(20), digits(12))
)
_OLD_NAMES: Final = WHOLE_ROW.before(b"v3/")


async def delete_old_names(tree: Tree[Read]) -> None:
    await NAME_ROWS.open(tree.table, tree.user).delete_all(_OLD_NAMES)


async def build_indexes(tree: Tree[Edit]) -> None:
    await build_index(tree)
    await PhotoSizes(tree).scan_again()
    await WordIndex(tree).scan_again()


async def build_index(tree: Tree[Edit]) -> None:
    """Build the sort index and id lookup for all of an owner's files, and delete stale index cells.

    Those are left if a server of version 0.3 changes what a later one has written. Each write has the
    condition that the entry is as it was read. All other changes keep the index right once it is.
    """
    # A stray cell takes two sub-operations, and so does an entry besides its index.
    await _repair(tree, ENTRIES, 2 + MAX_INDEX_CELLS, partial(_add_missing, tree))
    await _repair(tree, ORDER, 2, lambda page: _delete_stray(tree, page, _ordered_location))
    await _repair(
        tree, LATEST, 2, lambda page: _delete_stray(tree, page, lambda key: latest_location(key[1]))
    )


async def _repair[K, V](
    tree: Tree[Edit],
    span: Span[K, V],
    steps: int,
    check: Callable[[Records[K, V]], Awaitable[list[SubOperation]]],
) -> None:
    """Scan a range of cells page by page, and execute the repairs that `check` returns for each page.

    `check` may return up to `steps` operations per cell.
    """

    @retry_on_conflict
    async def repair_page(rest: Span[K, V]) -> Records[K, V]:
        page = await tree.row.page(rest, MAX_MUTATIONS // steps)
        if operations := await check(page):
            await tree.writable_row().mutate(operations)
        return page

    pace = Pace(tree.environment)
    while (page := await repair_page(span)).more:
        span = span.after(page[-1])
        await pace.step()


def _ordered_location(key: tuple[str, str, bytes]) -> Location:
    folder_id, order, rest = key
    return Location(folder_id, "folder" if order == "d" else "file", name_in(rest))


async def _add_missing(tree: Tree[Read], page: Records[Any, Entry]) -> list[SubOperation]:
    needed: list[tuple[Entry, Column[Any], SubOperation]] = []
    for entry in page.values():
        needed.append((entry, NODES[entry.id], put_node(entry, entry.folder)))
        needed += [(entry, each, each.mark()) for each in index_columns(entry)]
    stored = await tree.row.load([column for _, column, _ in needed], max_value=0)
    missing = [(entry, put) for entry, column, put in needed if not stored[column]]
    conditions = dict.fromkeys(if_unchanged(entry) for entry, _ in missing)
    return [*conditions, *(put for _, put in missing)]


async def _delete_stray[K](
    tree: Tree[Read], page: Records[K, Any], locate: Callable[[K], Location]
) -> list[SubOperation]:
    locations = list(map(locate, page.keys()))
    operations: list[SubOperation] = []
    entries = await read_entries(tree, locations)
    for mark, location, entry in zip(page, locations, entries, strict=True):
        if entry is None or mark.column not in index_columns(entry):
            version = 0 if entry is None else entry.version
            operations += [entry_column(*location).if_version(version), mark.delete()]
    return operations
