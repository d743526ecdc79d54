"""Total sizes of folders, which also tell whether anything below a folder has changed.

The row of a user's files has a counter for the root and for each folder:

    size                    total size of all files in the tree
    size/FOLDER/KEY/NAME    total size below the folder NAME in FOLDER; ordered like the entries of FOLDER

Every mutation that changes a file or folder adds to the counters of all folders above it, even if the sizes
stay the same. So the version of a counter is the version of everything below the folder: a synchronization
client compares one number to learn that nothing is new. Additions never conflict, so uploads at the same time
do not slow each other down.

Version 0.2 had no such counters. `count_folder_sizes` adds them at the next cleanup.
"""

from __future__ import annotations

import itertools
from collections import defaultdict
from collections.abc import Sequence
from typing import Final

import msgspec

from penncloud.services.files.entries import ROOT, Entry, Folder
from penncloud.store.table import (
    AddToCell,
    Cell,
    Conflict,
    IfVersion,
    PutCell,
    SubOperation,
    Table,
    scan_all,
)

ROOT_SIZE: Final = b"size"
_IS_COUNTED: Final = b"sizes-counted"
_KEY_BYTES: Final = 255
# One mutation may have 256 sub-operations.
_COUNTED_AT_ONCE: Final = 250


def sort_key(name: str) -> bytes:
    """Return the name and its case-folded prefix, by which the entries of a folder are ordered."""
    return name.casefold().encode()[:_KEY_BYTES] + b"/" + name.encode()


def size_column(folder_id: str, name: str) -> bytes:
    """Return the counter of the folder `name` in the folder `folder_id`."""
    return f"size/{folder_id}/".encode() + sort_key(name)


def add_to_sizes(*changes: tuple[Folder, int]) -> list[SubOperation]:
    """Return operations that count the bytes added below each folder, and change the ETags above it."""
    added: defaultdict[bytes, int] = defaultdict(int)
    for folder, size_bytes in changes:
        added[ROOT_SIZE] += size_bytes
        for parent, (_, name) in zip(_ids_above(folder), folder.path, strict=True):
            added[size_column(parent, name)] += size_bytes
    return [AddToCell(column, size_bytes) for column, size_bytes in added.items()]


def with_size(folder: Entry, counter: Cell | None) -> Entry:
    """Return the folder with the total size and version that its counter has."""
    if counter is None:
        return folder
    size = max(0, int(counter.value))
    return msgspec.structs.replace(folder, size=size, tree_version=counter.version)


async def with_sizes(
    table: Table, row: bytes, folder_id: str, entries: Sequence[Entry]
) -> tuple[Entry, ...]:
    """Return the entries of a folder in the same order, with the sizes of subfolders filled in."""
    folders = list(itertools.takewhile(lambda entry: entry.is_folder, entries))
    if not folders:
        return tuple(entries)
    first, last = (size_column(folder_id, entry.name) for entry in (folders[0], folders[-1]))
    counters = {
        cell.col: cell async for cell in scan_all(table, row, start=first, stop=last + b"\0")
    }
    sized = (
        with_size(folder, counters.get(size_column(folder_id, folder.name))) for folder in folders
    )
    return (*sized, *entries[len(folders) :])


async def count_folder_sizes(table: Table, row: bytes) -> None:
    """Write the counters of all folders, unless that was done before.

    Does nothing if files are changed meanwhile. Then the next cleanup does it.
    """
    if await table.get(row, _IS_COUNTED) is not None:
        return
    root = await table.get(row, ROOT_SIZE)
    version = 0 if root is None else root.version
    total, counters = await _sum_sizes(table, row)
    cells = [PutCell(column, str(size).encode()) for column, size in counters.items()]
    cells.append(PutCell(_IS_COUNTED, b""))
    for start in range(0, len(cells), _COUNTED_AT_ONCE):
        operations: list[SubOperation] = [
            IfVersion(ROOT_SIZE, version),
            PutCell(ROOT_SIZE, str(total).encode()),
            *cells[start : start + _COUNTED_AT_ONCE],
        ]
        try:
            version = (await table.mutate(row, operations)).version
        except Conflict:
            return


async def _sum_sizes(table: Table, row: bytes) -> tuple[int, dict[bytes, int]]:
    """Return the total size of the tree, and the values of all other counters."""
    files: defaultdict[str, int] = defaultdict(int)
    folders: defaultdict[str, list[Entry]] = defaultdict(list)
    async for cell in scan_all(table, row, b"e/"):
        folder_id = cell.col.split(b"/", 2)[1].decode()
        entry = msgspec.json.decode(cell.value, type=Entry)
        if entry.is_folder:
            folders[folder_id].append(entry)
        else:
            files[folder_id] += entry.size
    # Every folder comes after the one that contains it.
    found = [("", Entry(ROOT, "", "folder", 0.0))]
    for _, folder in found:
        found += [(folder.id, child) for child in folders[folder.id]]
    counters: dict[bytes, int] = {}
    for parent, folder in reversed(found[1:]):
        counters[size_column(parent, folder.name)] = files[folder.id]
        files[parent] += files[folder.id]
    return files[ROOT], counters


def _ids_above(folder: Folder) -> list[str]:
    """Return the ids of the folders that contain those of `folder.path`."""
    return [ROOT, *(folder_id for folder_id, _ in folder.path[:-1])] if folder.path else []
