"""Finds the files, messages and other items to which cells belong, see `base.damaged_items`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import partial

from penncloud.platform.i18n import tr
from penncloud.services.base.blobs import Blobs, skipping_lost
from penncloud.services.base.damaged_items import (
    CellName,
    DamagedItem,
    ItemFinder,
    ItemSearch,
)
from penncloud.services.base.jobs.migrator import all_owners
from penncloud.services.common import Common
from penncloud.services.damage.cells import find_present, is_missing
from penncloud.services.identity.rows import next_owners
from penncloud.store.damage import DamagedCell
from penncloud.store.wire.fields import quote


async def find_items(common: Common, cells: Iterable[CellName]) -> list[DamagedItem]:
    """Return the items that have the cells. A cell that no feature knows is an item of its own.

    Every cell is in at least one item. For chunks of blobs, this can scan the list of all files and messages.
    Raises Unavailable.
    """
    return _items_of(await _search(common, cells))


async def find_listed_items(
    common: Common, cells: Mapping[CellName, DamagedCell]
) -> list[DamagedItem]:
    """Like `find_items`, for the result of `list_cells`.

    A missing cell is not needed any more if it is back, or if nothing refers to it.
    """
    missing = {name for name, cell in cells.items() if is_missing(cell)}
    present = await find_present(common.table, missing)
    search = await _search(common, cells.keys() - present)
    if settled := present | (missing & search.unclaimed):
        search.add_derived(sorted(settled))
    return _items_of(search)


async def _search(common: Common, cells: Iterable[CellName]) -> ItemSearch:
    owners = partial(all_owners, partial(next_owners, common.table))
    search = ItemSearch(cells, Blobs(common.table, common.environment), owners)
    for finder in common.all_offered(ItemFinder):
        with skipping_lost():
            await finder.find_items(search)
    search.finish()
    return search


def _items_of(search: ItemSearch) -> list[DamagedItem]:
    return search.items + [_as_item(*each) for each in sorted(search.unclaimed)]


def _as_item(row: bytes, column: bytes) -> DamagedItem:
    name = tr(
        "the column “{column}” of the row “{row}”",
        column=quote(column).decode(),
        row=quote(row).decode(),
    )
    return DamagedItem(name=name, cells=[(row, column)])
