"""Total sizes and times of folders, and whether anything below a folder has changed.

The root and each folder have a counter. Those of subfolders are ordered like their entries.

Every mutation that changes a file or folder adds to the counters of all folders above it, even if the sizes
stay the same. So the version of a counter is the version of everything below the folder: a synchronization
client compares one number to learn that nothing is new. Additions never conflict, so uploads at the same time
do not slow each other down.

The column after a counter, with a zero byte added, has the Unix time at which something below the folder was
last added, replaced, moved or deleted. It counts only if it was written after the folder's entry. So a time
that a client sets in the entry is valid until the contents change again.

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
    DeleteCell,
    IfVersion,
    PutCell,
    SubOperation,
    Table,
    after,
    scan_all,
)

ROOT_SIZE: Final = b"size"
_IS_COUNTED: Final = b"sizes-counted"
_KEY_BYTES: Final = 255
# One mutation may have 256 sub-operations.
_COUNTED_AT_ONCE: Final = 250
# For the same reason, a change sets the time of only so many folders at each end of a long path.
TIMED_LEVELS: Final = 12


def sort_key(name: str) -> bytes:
    """Return the name and its case-folded prefix, by which the entries of a folder are ordered."""
    return name.casefold().encode()[:_KEY_BYTES] + b"/" + name.encode()


def size_column(folder_id: str, name: str) -> bytes:
    """Return the counter of the folder `name` in the folder `folder_id`."""
    return f"size/{folder_id}/".encode() + sort_key(name)


def time_column(counter: bytes) -> bytes:
    """Return the column with the time of the folder that has this counter."""
    return counter + b"\0"


def add_to_sizes(*changes: tuple[Folder, int], now: float | None = None) -> list[SubOperation]:
    """Return operations that count the bytes added below each folder, and change the ETags above it.

    With `now`, they also set the time of these folders.
    """
    added: defaultdict[bytes, int] = defaultdict(int)
    times: dict[bytes, bytes] = {}
    for folder, size_bytes in changes:
        above = zip(_ids_above(folder), folder.names, strict=True)
        counters = [ROOT_SIZE, *(size_column(parent, name) for parent, name in above)]
        for counter in counters:
            added[counter] += size_bytes
        if now is not None:
            for counter in counters[:TIMED_LEVELS] + counters[-TIMED_LEVELS:]:
                times[time_column(counter)] = repr(now).encode()
    return [
        *(AddToCell(column, size_bytes) for column, size_bytes in added.items()),
        *(PutCell(column, time) for column, time in times.items()),
    ]


def delete_counter(folder: Entry) -> list[SubOperation]:
    """Return operations that delete the size and time of a folder, if nothing below it has changed."""
    counter = size_column(folder.folder, folder.name)
    return [
        IfVersion(counter, folder.tree_version),
        DeleteCell(counter),
        DeleteCell(time_column(counter)),
    ]


def with_size(folder: Entry, counter: Cell | None, time: Cell | None = None) -> Entry:
    """Return the folder with the total size, version and time that these cells have."""
    if counter is None:
        return folder
    is_newer = time is not None and time.version > folder.version
    return msgspec.structs.replace(
        folder,
        size=max(0, int(counter.value)),
        tree_version=counter.version,
        modified=float(time.value) if time and is_newer else folder.modified,
    )


async def with_sizes(
    table: Table, row: bytes, folder_id: str, entries: Sequence[Entry]
) -> tuple[Entry, ...]:
    """Return the entries of a folder in the same order, with the sizes of subfolders filled in."""
    folders = list(itertools.takewhile(lambda entry: entry.is_folder, entries))
    if not folders:
        return tuple(entries)
    counters = [size_column(folder_id, folder.name) for folder in folders]
    stop = after(time_column(counters[-1]))
    cells = {cell.col: cell async for cell in scan_all(table, row, start=counters[0], stop=stop)}
    sized = (
        with_size(folder, cells.get(counter), cells.get(time_column(counter)))
        for folder, counter in zip(folders, counters, strict=True)
    )
    return (*sized, *entries[len(folders) :])


async def counter_versions(table: Table, row: bytes, folder_id: str) -> dict[bytes, int]:
    """Return the versions of the counters of the subfolders of a folder, or with "" of all folders."""
    prefix = f"size/{folder_id}/".encode() if folder_id else b"size/"
    return {cell.col: cell.version async for cell in scan_all(table, row, prefix)}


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
