"""Lists a folder sorted by name (in natural order), size or time, without the macOS Finder's hidden files.

A page of a large folder reads its range of the `index`, and then its own entries. The sizes and times of
subfolders and of files that others share are not in the index, so a page by size or time reads all of these.
The times at which photos were taken are not in it either. That order is made from the whole folder, and
cached until the owner's files change.

The index has one order for all languages. Only folders up to `MAX_COLLATED` follow the reader's alphabet.
"""

from __future__ import annotations

import heapq
from bisect import bisect_right
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final, Literal, NamedTuple

import msgspec
from attrs import define, field

from penncloud.platform.i18n import tr
from penncloud.services.base.records import Span
from penncloud.services.base.rights import Read, Right
from penncloud.services.files.contents.photo_sizes import PhotoSizes, is_photo
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.places import Place, Places
from penncloud.services.files.shares.links import OpenLink
from penncloud.services.files.tree.entries import (
    MAX_NAME_BYTES,
    ROOT,
    Entry,
    FilesError,
    Kind,
    Location,
    NoSuchEntry,
)
from penncloud.services.files.tree.folder_sizes import name_in
from penncloud.services.files.tree.index import (
    MAX_KEY_BYTES,
    NUMBER_BYTES,
    Index,
    Order,
    name_key,
    number_key,
    ordered,
)
from penncloud.services.files.tree.lookups import read_entries
from penncloud.services.files.tree.temporary_names import is_finder_name
from penncloud.services.files.tree.tree import Listing, Storage, Tree
from penncloud.services.formats import base64url
from penncloud.services.formats.collation import is_collated, name_order

# Entries that a page can read to sort them. This takes about a second.
MAX_SORTED: Final = 100_000
MAX_COLLATED: Final = 500
# A larger folder is sorted by the time of the last change instead of the time taken.
MAX_BY_TIME_TAKEN: Final = 5000
# In the key of a cursor for the reader's alphabet, this stands before the name.
_COLLATED: Final = b" //"
_BLOCK_ENTRIES: Final = 250
# Reverses the order of bytes.
_INVERTED: Final = bytes(range(255, -1, -1))
_Filter = Callable[[Entry | Location], bool]
ListOrder = Order | Literal["taken"]


class TooManyToSort(FilesError):
    """More than `MAX_SORTED` entries would have to be read."""

    def __init__(self) -> None:
        super().__init__(tr("this folder is so large that it can be sorted by name only"))


class _Position(NamedTuple):
    """Position of an entry in a sorted folder. A cursor is the position of the last entry of a page."""

    is_file: bool  # folders come first in every order
    number: bytes  # as in the index; empty in the order by name
    key: bytes


# Returns up to so many positions after one, and whether more may follow.
_Following = Callable[[_Position | None, int], Awaitable[tuple[list[_Position], bool]]]


async def list_sorted(
    home: Home,
    folder_id: str,
    order: ListOrder,
    *,
    descending: bool = False,
    cursor: str | None = None,
    limit: int = 200,
    with_hidden: bool = False,
) -> Listing:
    """Return up to `limit` entries of a folder, folders first. Equal sizes and times are from A to Z.

    Raises NoSuchEntry, TooManyToSort.
    """
    shows: _Filter = (lambda _: True) if with_hidden else is_shown
    place = await home.places.place(folder_id)
    return await _Page(
        storage=home.places.trees.direct.storage,
        places=home.places,
        place=place,
        order="modified" if order == "taken" else order,
        prefers_time_taken=order == "taken",
        descending=descending,
        cursor=cursor,
        limit=limit,
        shows=shows,
    ).read()


async def list_for_visitor(
    opened: OpenLink[Read], folder: Entry, order: ListOrder, *, cursor: str | None, limit: int
) -> Listing:
    """Like `list_sorted`, for a folder that a link leads to."""
    place = Place(opened.tree, folder.id, right=Right.READ)
    return await _Page(
        storage=opened.tree.storage,
        places=None,
        place=place,
        order="modified" if order == "taken" else order,
        prefers_time_taken=order == "taken",
        descending=False,
        cursor=cursor,
        limit=limit,
        shows=is_shown,
    ).read()


def is_shown(entry: Entry | Location) -> bool:
    """Return whether the pages list a file or folder."""
    return entry.kind == "folder" or not is_finder_name(entry.name)


@define
class _Page:
    """The first `_limit` entries of a sorted folder after `_cursor`."""

    _storage: Storage  # outlives the request, because it is part of a cache key
    _places: Places | None  # None for a visitor, with whom nobody shares
    _place: Place[Read]
    _order: Order
    _prefers_time_taken: bool  # of a photo, to the time of its last change
    _descending: bool
    _cursor: str | None
    _limit: int
    _shows: _Filter
    # The first entries that have been read, in their order. One more tells that there is another page.
    _chosen: list[tuple[_Position, Entry]] = field(factory=list)
    _collate: Callable[[str], bytes] | None = None

    async def read(self) -> Listing:
        place, cursor = self._place, self._cursor
        if self._prefers_time_taken and (keys := await self._keys_by_time_taken()) is not None:
            await self._read_with_index(partial(self._following_in, keys))
            return self._listing()
        if cursor is None:
            # Most folders fit on one page, which then takes one request.
            collate = name_order() if is_collated() else None
            first = await place.tree.list(
                place.folder_id, None, MAX_COLLATED if collate else self._limit
            )
            if first.cursor is None:
                self._collate = collate
                await self._add(first.entries)
                return self._listing()
        elif (start := _decode(cursor)) and _COLLATED in start.key:
            self._collate = name_order()
            await self._read_all(None)
            return self._listing()
        index = ordered(place.folder_id, self._order)
        await self._read_with_index(partial(self._following, "file", index))
        return self._listing()

    async def _seen(self, entries: Sequence[Entry | None]) -> Sequence[Entry | None]:
        return entries if self._places is None else await self._places.seen(self._place, entries)

    def _listing(self) -> Listing:
        shown = self._chosen[: self._limit]
        cursor = _encode(shown[-1][0]) if len(self._chosen) > self._limit else None
        return Listing(tuple(entry for _, entry in shown), cursor)

    async def _add(self, stored: Iterable[Entry]) -> None:
        seen = await self._seen(list(stored))
        self._choose((self._position(entry), entry) for entry in seen if entry is not None)

    async def _read_all(self, kind: Kind | None) -> None:
        """Read all entries of a kind, or of both. Raises TooManyToSort."""
        async for block in _blocks(self._place.tree, self._place.folder_id, kind, MAX_SORTED):
            await self._add(block)

    async def _keys_by_time_taken(self) -> list[bytes] | None:
        folder = self._place.tree.user, self._place.folder_id
        [packed] = await self._storage.common.reads.map(
            _index_by_time_taken, [folder], self._storage, self._descending
        )
        return msgspec.msgpack.decode(packed, type=list[bytes]) if packed else None

    async def _following_in(
        self, keys: Sequence[bytes], start: _Position | None, count: int
    ) -> tuple[list[_Position], bool]:
        """Like `_following`, for an index of files that is in memory, and in the requested order."""
        first = 0
        if start is not None:
            first = bisect_right(keys, self._rank(start), key=lambda x: self._rank(_numbered(x)))
        return list(map(_numbered, keys[first : first + count])), first + count < len(keys)

    async def _read_with_index(self, following_files: _Following) -> None:
        folder_id, start = self._place.folder_id, _decode(self._cursor)
        if start is None or not start.is_file:
            if self._order == "name":
                following = partial(self._following, "folder", ordered(folder_id, "d"))
                await self._read_index("folder", following, start)
            else:
                await self._read_all("folder")
            start = None
        await self._read_index("file", following_files, start)
        if self._places and folder_id == ROOT and self._order != "name":
            shared = [entry for _, entry in await self._places.mounted() if not entry.is_folder]
            self._choose((self._position(entry), entry) for entry in shared)

    async def _read_index(self, kind: Kind, following: _Following, start: _Position | None) -> None:
        """Fill the page from a range of the index."""
        place, has_more, hidden = self._place, True, 0
        while has_more and (count := self._limit + 1 - len(self._chosen)) > 0:
            # Hidden files come in long runs, because they have similar names and sizes.
            count = min(count + hidden, max(count, _BLOCK_ENTRIES))
            scanned, has_more = await following(start, count)
            positions = [
                each
                for each in scanned
                if self._shows(Location(place.folder_id, kind, name_in(each.key)))
            ]
            hidden += len(scanned) - len(positions)
            locations = [Location(place.folder_id, kind, name_in(each.key)) for each in positions]
            stored = await read_entries(place.tree, locations)
            # An entry that has just changed keeps its position, or the next page would leave out others.
            found = zip(positions, await self._seen(stored), strict=True)
            self._choose((position, entry) for position, entry in found if entry is not None)
            start = scanned[-1] if scanned else start

    async def _following(
        self, kind: Kind, index: Index, start: _Position | None, count: int
    ) -> tuple[list[_Position], bool]:
        """Read up to `count` sort keys after `start` from the index; also return whether more may follow."""
        tree = self._place.tree
        width = 0 if self._order == "name" else NUMBER_BYTES

        async def scan(
            span: Span[bytes, Any], limit: int, reverse: bool = False
        ) -> tuple[list[_Position], bool]:
            page = await tree.row.page(span, limit, reverse=reverse)
            rests = page.keys()
            return [_Position(kind == "file", r[:width], r[width:]) for r in rests], page.more

        def with_number(number: bytes) -> Span[bytes, Any]:
            return index.starting_with(number.decode(errors="replace"))

        key = start and start.number + start.key
        if not self._descending:
            return await scan(index.after(key), count)
        if not width:
            return await scan(index.before(key), count, reverse=True)
        # The numbers descend, but the names with the same number ascend.
        found: list[_Position] = []
        if start:
            found, has_more = await scan(with_number(start.number).after(key), count)
            if has_more or len(found) == count:
                return found, True
        lower, has_more = await scan(
            index.before(start and start.number), count - len(found), reverse=True
        )
        if has_more:
            # Of the entries with the lowest number, the scan has found the last ones instead of the first.
            lowest = lower[-1].number
            complete = [each for each in lower if each.number != lowest]
            firsts, _ = await scan(with_number(lowest), len(lower) - len(complete))
            lower = complete + firsts
        return found + sorted(lower, key=self._rank), has_more

    def _choose(self, found: Iterable[tuple[_Position, Entry]]) -> None:
        after = _decode(self._cursor)
        start = after and self._rank(after)
        shown = (each for each in found if self._shows(each[1]))
        following = [each for each in shown if start is None or self._rank(each[0]) > start]
        # An entry that changes between two scans can be in both.
        by_name = {entry.name: (position, entry) for position, entry in following + self._chosen}
        self._chosen = heapq.nsmallest(
            self._limit + 1, by_name.values(), key=lambda each: self._rank(each[0])
        )

    def _position(self, entry: Entry) -> _Position:
        number = b""
        if self._order != "name":
            number = number_key(entry.size if self._order == "size" else entry.modified)
        key = name_key(entry.name)
        if self._collate:
            # With the beginning of the key, a request without collation continues near this entry.
            key = key.rpartition(b"/")[0][:MAX_NAME_BYTES] + _COLLATED + entry.name.encode()
        return _Position(not entry.is_folder, number, key)

    def _rank(self, position: _Position) -> tuple[bool, bytes, bytes]:
        """Return the sort key of a position, which ascends in the requested order."""
        is_file, number, key = position
        if self._collate:
            key = self._collate(key.rpartition(b"/")[2].decode(errors="replace"))
        if not self._descending:
            return is_file, number, key
        if self._order == "name":
            # The zero byte puts a key behind the longer ones that begin with it.
            return is_file, b"", (key + b"\0").translate(_INVERTED)
        return is_file, number.translate(_INVERTED), key


async def _blocks(
    tree: Tree[Read], folder_id: str, kind: Kind | None, limit: int
) -> AsyncIterator[Sequence[Entry]]:
    """Yield all entries of a kind, or of both. Raises TooManyToSort after `limit` of them."""
    cursor, count = None, 0
    while True:
        block = await tree.list(folder_id, cursor, _BLOCK_ENTRIES, kind)
        count += len(block.entries)
        if count > limit:
            raise TooManyToSort
        yield block.entries
        cursor = block.cursor
        if cursor is None:
            return


async def _index_by_time_taken(
    storage: Storage, descending: bool, folder: tuple[str, str]
) -> bytes:
    """Return the sorted index keys of the own files in an owner's folder, or b"" if they are too many.

    They are packed, because the cache would estimate the size of a list from all cells that were read.
    """
    owner, folder_id = folder
    tree: Tree[Read] = Tree(storage, owner)
    try:
        blocks = [each async for each in _blocks(tree, folder_id, "file", MAX_BY_TIME_TAKEN)]
    except TooManyToSort:
        return b""
    measured, is_complete = PhotoSizes(tree), True
    keys = []
    for block in blocks:
        files = [each for each in block if each.is_own_file]
        photos = list(filter(is_photo, files))
        times = await measured.times_taken(photos)
        is_complete &= len(times) == len(photos)
        keys += [number_key(times.get(x.id) or x.modified) + name_key(x.name) for x in files]
    if not is_complete:
        await measured.report_missing()
    keys.sort()
    if descending:
        # The sort is stable, so the names with the same time still ascend.
        keys.sort(key=lambda each: each[:NUMBER_BYTES], reverse=True)
    return msgspec.msgpack.encode(keys)


def _numbered(key: bytes) -> _Position:
    return _Position(True, key[:NUMBER_BYTES], key[NUMBER_BYTES:])


def _encode(position: _Position) -> str:
    return base64url.encode(msgspec.msgpack.encode(position))


def _decode(cursor: str | None) -> _Position | None:
    if cursor is None:
        return None
    with suppress(ValueError, msgspec.DecodeError):
        position = msgspec.msgpack.decode(base64url.decode(cursor), type=_Position)
        if len(position.number) in (0, NUMBER_BYTES) and len(position.key) <= MAX_KEY_BYTES:
            return position
    raise NoSuchEntry(tr("there is no such page of the folder"))
