"""Total sizes and times of folders, and whether anything below a folder has changed.

The root and each folder have a counter. Those of subfolders are ordered like their entries.

Every mutation that changes a file or folder adds to the counters of all folders above it, even if the sizes
stay the same. So the version of a counter is the version of everything below the folder: a synchronization
client compares one number to learn that nothing is new. Additions never conflict, so uploads at the same time
do not slow each other down.

The column after a counter, with a zero byte added, has the Unix time at which something below the folder was
last added, replaced, moved or deleted. It takes precedence over the time in the folder's entry. A client
that sets a time deletes it, so that time is valid until the contents change again.
"""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from typing import Final, NamedTuple

import msgspec

from penncloud.platform.cache import memoized
from penncloud.services.base.records import BYTES, COUNTER, TEXT, Codec, Column, ReadOnlyRow, Slot
from penncloud.services.files.tree.entries import ROOT, Entry, Folder
from penncloud.services.files.tree.rows import FILE_ROWS, REMEMBERED_COLUMNS
from penncloud.store.table import (
    DeleteCell,
    PutCell,
    SubOperation,
)

_TIME: Final = Codec[float]("Unix seconds", lambda time: repr(time).encode(), float)
ROOT_SIZE: Final = FILE_ROWS.column("size", COUNTER, "the size of all files")
ROOT_TIME: Final = FILE_ROWS.column("size\0", _TIME, "when the files were last changed")
# The ranges of these two contain each other's cells.
SIZES: Final = FILE_ROWS.columns(
    "size/FOLDER/KEY",
    COUNTER,
    "the size of everything below a subfolder. KEY is its case-folded name, a slash and its name",
    key=(TEXT, BYTES),
)
_TIMES: Final = FILE_ROWS.columns(
    "size/FOLDER/KEY\0",
    _TIME,
    "when something below a subfolder was last changed",
    key=(TEXT, BYTES),
)
_KEY_BYTES: Final = 255
# A mutation has at most 256 sub-operations, so it sets only this many times at each end of a long path.
TIMED_LEVELS: Final = 12


def sort_key(name: str) -> bytes:
    """Return the name and its case-folded prefix, by which the entries of a folder are ordered."""
    return name.casefold().encode()[:_KEY_BYTES] + b"/" + name.encode()


def name_in(key: bytes) -> str:
    """Return the entry name at the end of a column key."""
    return key.rpartition(b"/")[2].decode()


class SizeColumns(NamedTuple):
    """The two columns of a folder: its size counter, and the time of its last change."""

    counter: Column[int]
    time: Column[float]


ROOT_COLUMNS: Final = SizeColumns(ROOT_SIZE, ROOT_TIME)


@memoized(REMEMBERED_COLUMNS)
def size_columns(folder_id: str, name: str) -> SizeColumns:
    """Return the columns that store the total size and modification time of the subfolder `name`."""
    key = folder_id, sort_key(name)
    return SizeColumns(SIZES[key], _TIMES[key])


def add_to_sizes(*changes: tuple[Folder, int], now: float | None = None) -> list[SubOperation]:
    """Return operations that add bytes to the sizes of folders and their ancestors, changing their ETags.

    With `now`, they also set the time of these folders.
    """
    added: dict[Column[int], int] = {}
    timed: list[SizeColumns] = []
    for folder, size_bytes in changes:
        levels = [
            ROOT_COLUMNS,
            *map(size_columns, (ROOT, *folder.ids)[:-1], folder.names, strict=False),
        ]
        for counter, _ in levels:
            added[counter] = added.get(counter, 0) + size_bytes
        timed += levels[:TIMED_LEVELS] + levels[TIMED_LEVELS:][-TIMED_LEVELS:]
    operations: list[SubOperation] = [counter.add(amount) for counter, amount in added.items()]
    if now is not None:
        operations += [time.put(now) for time in dict.fromkeys(each.time for each in timed)]
    return operations


def put_counter(folder: Entry) -> PutCell:
    """Return the operation that stores a folder's total size under its current parent and name."""
    return size_columns(folder.folder, folder.name).counter.put(folder.size)


def delete_counter(folder: Entry) -> list[SubOperation]:
    """Return operations that delete the size and time of a folder, if nothing below it has changed."""
    counter, time = size_columns(folder.folder, folder.name)
    return [counter.if_version(folder.tree_version), counter.delete(), time.delete()]


def delete_time(folder: Entry) -> DeleteCell:
    """Return the operation that deletes a folder's time cell, so that the time in its entry applies."""
    return size_columns(folder.folder, folder.name).time.delete()


def with_size(folder: Entry, counter: Slot[int], time: Slot[float] | None = None) -> Entry:
    """Return a folder with its total size, version and modification time filled in from stored cells."""
    size = counter.value_or(None)
    if size is None:
        return folder
    return msgspec.structs.replace(
        folder,
        size=max(0, size),
        tree_version=counter.version,
        modified=folder.modified if time is None else time.value_or(folder.modified),
    )


async def with_sizes(
    row: ReadOnlyRow, folder_id: str, entries: Sequence[Entry]
) -> tuple[Entry, ...]:
    """Return the entries of a folder in the same order, with the sizes of subfolders filled in."""
    folders = list(itertools.takewhile(lambda entry: entry.is_folder, entries))
    if not folders:
        return tuple(entries)
    keys = [sort_key(folder.name) for folder in folders]
    counters, times = SIZES.under(folder_id), _TIMES.under(folder_id)
    loaded = await row.load_all(counters.since(keys[0]).through(keys[-1] + b"\0"))
    sized = [
        with_size(folder, loaded[counters[key]], loaded[times[key]])
        for folder, key in zip(folders, keys, strict=True)
    ]
    return (*sized, *entries[len(folders) :])


async def changed_subfolders(row: ReadOnlyRow, folder_id: str, since: float) -> list[str]:
    """Return the names of the subfolders whose contents have changed since a time, or at an unknown one."""
    counters = SIZES.under(folder_id)
    loaded = await row.load_all(counters)
    unchanged = {each.key for each in loaded.within(_TIMES.under(folder_id)) if each.value < since}
    keys = loaded.within(counters).keys()
    return [name_in(key) for key in keys if not key.endswith(b"\0") and key not in unchanged]


async def counter_versions(row: ReadOnlyRow, folder_id: str) -> dict[Column[int], int]:
    """Return the versions of the counters of the subfolders of a folder, or with "" of all folders."""
    span = SIZES.starting_with(f"{folder_id}/") if folder_id else SIZES
    return {each.column: each.version async for each in row.scan(span)}
