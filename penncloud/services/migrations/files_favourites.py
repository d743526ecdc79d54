"""Converts the favourites of release 0.3, which stored them as a WebDAV property of the entry.

The property counted only for the owner of the entry. Releases 0.4 to 0.8 index the entries that have it.
"""

from __future__ import annotations

from functools import partial
from typing import Final

from msgspec.structs import replace

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import MARK, Column
from penncloud.services.base.rights import Edit
from penncloud.services.files.history.trash import TRASHED, TrashedEntry
from penncloud.services.files.home.favourites import FAVOURITES
from penncloud.services.files.tree.cells import NODES, entry_column
from penncloud.services.files.tree.entries import FAVOURITE, Entry
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.files.tree.tree import Tree
from penncloud.services.migrations.failures import convert_each
from penncloud.store.table import SubOperation

STARRED: Final = FILE_ROWS.columns(
    "starred/ID", MARK, "written by 0.4 to 0.8: the entry has the property of a favourite"
)


async def convert_favourites(tree: Tree[Edit], *, is_indexed: bool) -> None:
    """Replace the properties by marks. All entries must have their nodes."""
    ids = await tree.row.keys(STARRED)
    if not is_indexed:
        ids += [each.id async for each in tree.all_entries() if _is_starred(each)]
    await convert_each(ids, partial(_convert_entry, tree))
    trashed = [
        each.column async for each in tree.row.scan(TRASHED) if _is_starred(each.value.entry)
    ]
    await convert_each(trashed, partial(_convert_trashed, tree))


@retry_on_conflict
async def _convert_entry(tree: Tree[Edit], entry_id: str) -> None:
    node = await tree.row.read(NODES[entry_id])
    operations: list[SubOperation] = [node.if_unchanged(), STARRED[entry_id].delete()]
    if node.value is not None:
        slot = await tree.row.read(
            entry_column(node.value.parent, node.value.kind, node.value.name)
        )
        if slot.value is not None and slot.value.id == entry_id and _is_starred(slot.value):
            operations += slot.replace(_without_property(slot.value))
            operations += _mark(slot.value)
    await tree.writable_row().mutate(operations)


@retry_on_conflict
async def _convert_trashed(tree: Tree[Edit], column: Column[TrashedEntry]) -> None:
    slot = await tree.row.read(column)
    if slot.value is not None and _is_starred(entry := slot.value.entry):
        converted = replace(slot.value, entry=_without_property(entry))
        await tree.writable_row().mutate([*slot.replace(converted), *_mark(entry)])


def _is_starred(entry: Entry) -> bool:
    return ">1<" in entry.properties.get(FAVOURITE, "")


def _without_property(entry: Entry) -> Entry:
    others = {name: text for name, text in entry.properties.items() if name != FAVOURITE}
    return replace(entry, properties=others)


def _mark(entry: Entry) -> list[SubOperation]:
    return [] if entry.owner else [FAVOURITES[entry.id].mark()]
