"""Listing a folder by name in natural order, by size or by time.

The store keeps the entries of a folder in the order of their bytes, with `run10` before `run2`. So the first
page reads the whole folder, in blocks, and keeps only its own entries. `KnownOrders` remembers which blocks
have the entries of each page, until the folder changes.
"""

from __future__ import annotations

import heapq
from bisect import bisect_right
from collections import OrderedDict
from collections.abc import Iterable, Sequence
from contextlib import suppress
from itertools import chain
from operator import itemgetter
from typing import Final, Literal, NamedTuple

import msgspec
from attrs import frozen

from penncloud.services.base import base64url
from penncloud.services.base.natural_order import natural_key
from penncloud.services.files.entries import Entry, FilesError, NoSuchEntry
from penncloud.services.files.home import Home
from penncloud.services.files.tree import Listing, Tree

Order = Literal["name", "size", "modified"]

# A page of a folder with so many entries takes about a second.
MAX_SORTED: Final = 100_000
# Larger folders are listed from A to Z in the order of the store, so that they open quickly.
MAX_NATURAL: Final = 20_000
_BLOCK_ENTRIES: Final = 500
_RUN_ENTRIES: Final = 100
_MAX_KNOWN_ORDERS: Final = 50
# Reverses the order of bytes.
_INVERTED: Final = bytes(range(255, -1, -1))


class TooManyToSort(FilesError):
    """The folder has more than `MAX_SORTED` entries."""

    def __init__(self) -> None:
        super().__init__(
            f"folders with more than {MAX_SORTED:,} files can be sorted by name only, from A to Z"
        )


class _Position(NamedTuple):
    """Position of an entry in a sorted folder. A cursor is the position of the last entry of a page."""

    is_file: bool  # folders come first in every order
    value: float
    name: bytes


@frozen
class _Index:
    """The blocks of the store that contain each run of `_RUN_ENTRIES` entries of a sorted folder."""

    cursors: Sequence[str | None]  # before and after each block
    run_starts: Sequence[_Position]
    run_blocks: Sequence[frozenset[int]]

    def blocks(self, start: _Position | None, count: int) -> list[int]:
        """Return the blocks with the first `count` entries after `start`."""
        first = 0 if start is None else max(0, bisect_right(self.run_starts, start) - 1)
        runs = self.run_blocks[first : first + count // _RUN_ENTRIES + 2]
        return sorted(frozenset[int]().union(*runs))


class KnownOrders(OrderedDict[tuple[object, ...], _Index | None]):
    """Indexes of the large folders that were listed last; None if there are more than `MAX_NATURAL`."""

    def remember(self, key: tuple[object, ...], index: _Index | None) -> None:
        self[key] = index
        if len(self) > _MAX_KNOWN_ORDERS:
            self.popitem(last=False)


async def list_sorted(
    files: Home | Tree,
    folder_id: str,
    order: Order,
    *,
    descending: bool = False,
    cursor: str | None = None,
    limit: int = 200,
    known: KnownOrders | None = None,
    user: str = "",
) -> Listing:
    """Return up to `limit` entries of a folder, folders first. Raises NoSuchEntry, TooManyToSort.

    With `known`, later pages of a large folder read only a part of it. `user` is the user of `files`.
    """
    is_a_to_z = order == "name" and not descending
    if is_a_to_z and cursor is not None and _is_cursor_of_store(cursor):
        return await files.list(folder_id, cursor, limit)
    page = _Page(files, folder_id, order, descending, _decode(cursor), limit)
    block = await files.list(folder_id, None, _BLOCK_ENTRIES)
    if block.cursor is None:
        return page.choose(page.positioned(block.entries))
    known = KnownOrders() if known is None else known
    folder = await files.lookup((await files.folder(folder_id)).names)
    key = (user, folder.etag, order, descending)
    index = known.get(key)
    listing = None if index is None else await page.read_blocks(index)
    # A folder that has grown while the user scrolls keeps its order.
    can_give_up = is_a_to_z and cursor is None
    if listing is None and not (can_give_up and key in known and index is None):
        listing, index = await page.read_all(MAX_NATURAL if can_give_up else MAX_SORTED)
        known.remember(key, index)
    if listing is None and not can_give_up:
        raise TooManyToSort
    return listing or await files.list(folder_id, None, limit)


@frozen
class _Page:
    """The first `limit` entries of a sorted folder after `start`."""

    files: Home | Tree
    folder_id: str
    order: Order
    descending: bool
    start: _Position | None
    limit: int

    async def read_all(self, max_entries: int) -> tuple[Listing | None, _Index | None]:
        """Read the whole folder. Return the page and an index, unless it is too large for them."""
        chosen: list[tuple[_Position, Entry]] = []
        blocks: list[tuple[_Position, int]] = []
        cursors: list[str | None] = [None]
        count = 0
        while len(cursors) == 1 or cursors[-1] is not None:
            block = await self.files.list(self.folder_id, cursors[-1], _BLOCK_ENTRIES)
            count += len(block.entries)
            if count > max_entries:
                return None, None
            found = self.positioned(block.entries)
            chosen = self._first(chain(chosen, found))
            if count <= MAX_NATURAL:
                blocks += [(position, len(cursors) - 1) for position, _ in found]
            cursors.append(block.cursor)
        if count > MAX_NATURAL:
            return self.choose(chosen), None
        blocks.sort()
        runs = [blocks[first : first + _RUN_ENTRIES] for first in range(0, count, _RUN_ENTRIES)]
        starts = [run[0][0] for run in runs]
        numbers = [frozenset(number for _, number in run) for run in runs]
        return self.choose(chosen), _Index(cursors, starts, numbers)

    async def read_blocks(self, index: _Index) -> Listing | None:
        """Read only the blocks with entries of this page. Return None if they have just changed."""
        chosen: list[tuple[_Position, Entry]] = []
        for number in index.blocks(self.start, self.limit + 1):
            block = await self.files.list(self.folder_id, index.cursors[number], _BLOCK_ENTRIES)
            if block.cursor != index.cursors[number + 1]:
                return None
            chosen = self._first(chain(chosen, self.positioned(block.entries)))
        return self.choose(chosen)

    def positioned(self, entries: Iterable[Entry]) -> list[tuple[_Position, Entry]]:
        return [(_position(entry, self.order, self.descending), entry) for entry in entries]

    def choose(self, found: Iterable[tuple[_Position, Entry]]) -> Listing:
        chosen = self._first(found)
        cursor = _encode(chosen[self.limit - 1][0]) if len(chosen) > self.limit else None
        return Listing(tuple(entry for _, entry in chosen[: self.limit]), cursor)

    def _first(self, found: Iterable[tuple[_Position, Entry]]) -> list[tuple[_Position, Entry]]:
        """Return the entries of the page, and the next one."""
        following = (each for each in found if self.start is None or each[0] > self.start)
        return heapq.nsmallest(self.limit + 1, following, key=itemgetter(0))


def _position(entry: Entry, order: Order, descending: bool) -> _Position:
    name = natural_key(entry.name)
    if order == "name":
        value = 0.0
        name = (name + b"\0").translate(_INVERTED) if descending else name
    else:
        value = entry.size if order == "size" else entry.modified
    return _Position(not entry.is_folder, -value if descending else value, name)


def _is_cursor_of_store(cursor: str) -> bool:
    """Return whether a cursor is one of `Tree.list`, which begins with the kind of an entry."""
    with suppress(ValueError):
        return base64url.decode(cursor).startswith((b"d/", b"f/"))
    return False


def _encode(position: _Position) -> str:
    return base64url.encode(msgspec.msgpack.encode(position))


def _decode(cursor: str | None) -> _Position | None:
    if cursor is None:
        return None
    try:
        return msgspec.msgpack.decode(base64url.decode(cursor), type=_Position)
    except (ValueError, msgspec.DecodeError) as error:
        raise NoSuchEntry("there is no such page of the folder") from error
