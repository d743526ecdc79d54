"""Stores deleted objects and collections in their owner's row. No access checks happen here.

Each has a small entry, by *place* and *stamp*. The place of an object is the id of its collection, and
that of a collection is `HOME`. Stamps sort by time. An object's cell moves beside its entry. Of a collection
only its own cell moves, so its size does not matter. See docs/decisions/trash.md.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.services.base.concurrency import gather_limited, retry_on_conflict
from penncloud.services.base.jobs.retention import Timeline
from penncloud.services.base.records import Row, Span
from penncloud.services.base.trash import KEPT_S, NotInTrash
from penncloud.services.collections.cells import (
    GONE,
    TRASH,
    TRASH_SIZE,
    TRASHED_COLLECTIONS,
    TRASHED_OBJECTS,
    TrashEntry,
)
from penncloud.services.collections.collections import (
    Collection,
    Header,
    Label,
    StoredObject,
    etag_of,
)
from penncloud.store.table import SubOperation

HOME: Final = "home"
MAX_TRASH_BYTES: Final = 500_000_000
# The least that an item counts, which bounds their number.
MIN_OBJECT_BYTES: Final = 2000
MIN_COLLECTION_BYTES: Final = 1_000_000
# The most that it counts, so that a collection of any size fits.
MAX_COLLECTION_BYTES: Final = MAX_TRASH_BYTES // 2
READS_AT_ONCE: Final = 8
_REMOVED_AT_ONCE: Final = 50  # each takes up to five operations
# An undo usually concerns one of the last deletions.
_UNDONE_AMONG: Final = (5, 200)
_KEY: Final = re.compile(r"([0-9a-f]{24,40})\.([0-9a-z]{1,16})\.([!-~]{1,100})")

Position = tuple[float, str]  # see `TrashItem.position`


@frozen
class Trashed:
    """A trash entry, with its location and the version at which it was read."""

    owner: str
    place: str
    stamp: str
    entry: TrashEntry
    version: int

    @property
    def key(self) -> str:
        return f"{self.stamp}.{self.place}.{self.owner}"

    @property
    def label(self) -> Label:
        return self.entry.label

    @property
    def deleted_at(self) -> float:
        return int(self.stamp[:12], 16) / 1000

    @property
    def existed_at(self) -> float:
        """An upper bound for the time of the deletion, because `deleted_at` is rounded."""
        return self.deleted_at + 0.001

    @property
    def sequence(self) -> int:
        """The number of the collection's change that deleted the object."""
        return int(self.stamp[12:24], 16)

    @property
    def position(self) -> Position:
        return self.deleted_at, self.key

    @property
    def is_collection(self) -> bool:
        return self.place == HOME

    @property
    def collection_id(self) -> str:
        return self.entry.uid if self.is_collection else self.place

    def take_operations(self) -> list[SubOperation]:
        """Return the operations that remove this entry from the trash. They fail if it is already gone."""
        column = TRASH[self.place, self.stamp]
        if self.is_collection:
            content = TRASHED_COLLECTIONS[self.collection_id].delete()
        else:
            content = TRASHED_OBJECTS[self.place, self.stamp].delete()
        counting = TRASH_SIZE.add(-self.entry.size)
        return [column.if_version(self.version), column.delete(), content, counting]


def split_key(key: str) -> tuple[str, str, str]:
    """Split a trash item's key into owner, collection id and time-ordered id. Raises NotInTrash."""
    match = _KEY.fullmatch(key)
    if match is None:
        raise NotInTrash
    return match[3], match[2], match[1]


@frozen
class Trash:
    """One owner's deleted calendars or address books and their items, as of `_now`. Raises Unavailable."""

    _row: Row
    _owner: str
    _now: float

    def object_operations(
        self,
        place: str,
        sequence: int,
        name: str,
        stored: tuple[Header, bytes],
        label: Label,
        *,
        part: int,
        is_lost: bool,
    ) -> list[SubOperation]:
        """Return the operations that put an object into the trash; with `is_lost`, only its entry.

        `part` numbers the entries of one change, from 0.
        """
        header, data = stored
        suffix = f"{part:02x}" if part else ""
        key = place, f"{_time_text(self._now)}{sequence:012x}{suffix}"
        if is_lost:
            entry = TrashEntry(name, header.uid, MIN_OBJECT_BYTES, label, is_lost=True)
            return [TRASH[key].put(entry), TRASH_SIZE.add(entry.size)]
        size = max(len(data), MIN_OBJECT_BYTES)
        return [
            TRASH[key].put(TrashEntry(name, header.uid, size, label)),
            TRASHED_OBJECTS[key].put((replace(header, keys=()), data)),
            TRASH_SIZE.add(size),
        ]

    def collection_operations(self, collection: Collection, label: Label) -> list[SubOperation]:
        """Return the operations that put a collection into the trash."""
        stamp = self._stamp(collection)
        size = min(max(collection.size, MIN_COLLECTION_BYTES), MAX_COLLECTION_BYTES)
        return [
            TRASH[HOME, stamp].put(TrashEntry(collection.name, collection.id, size, label)),
            TRASHED_COLLECTIONS[collection.id].put(collection),
            TRASH_SIZE.add(size),
        ]

    def collection_key(self, collection: Collection) -> str:
        """Return the `Trashed.key` that a collection gets from `collection_operations`."""
        return f"{self._stamp(collection)}.{HOME}.{self._owner}"

    def _stamp(self, collection: Collection) -> str:
        return f"{_time_text(self._now)}{collection.sequence + 1:012x}{collection.id}"

    async def get(self, place: str, stamp: str) -> Trashed:
        """Return the deleted item with this collection id (`place`) and id (`stamp`). Raises NotInTrash."""
        slot = await self._row.read(TRASH[place, stamp])
        if slot.value is None:
            raise NotInTrash
        return Trashed(self._owner, place, stamp, slot.value, slot.version)

    async def object(self, trashed: Trashed) -> StoredObject:
        """Return the deleted object of a trash entry. Raises NotInTrash."""
        stored = await self._row.get(TRASHED_OBJECTS[trashed.place, trashed.stamp])
        if stored is None:
            raise NotInTrash
        header, data = stored
        name = trashed.entry.name
        return StoredObject(
            name=name,
            uid=header.uid,
            etag=header.etag,
            modified=header.modified,
            data=data,
            notes=header.notes,
            header=header,
        )

    async def rewrite(
        self, trashed: Trashed, stored: StoredObject, data: bytes, notes: Mapping[str, str]
    ) -> None:
        """Replace the data of a deleted object, and add notes to it and to its label. Raises Conflict."""
        assert stored.header is not None
        key = trashed.place, trashed.stamp
        label = replace(trashed.label, notes={**trashed.label.notes, **notes})
        header = replace(stored.header, etag=etag_of(data), notes={**stored.notes, **notes})
        await self._row.mutate(
            [
                TRASH[key].if_version(trashed.version),
                TRASH[key].put(replace(trashed.entry, label=label)),
                TRASHED_OBJECTS[key].put((header, data)),
            ]
        )

    async def collection(self, collection_id: str) -> Collection | None:
        found = await self._row.get(TRASHED_COLLECTIONS[collection_id])
        return found and replace(found, owner=self._owner)

    async def collections(self) -> list[Collection]:
        return [replace(x, owner=self._owner) for x in await self._row.values(TRASHED_COLLECTIONS)]

    async def latest(self, place: str, limit: int, before: Position | None = None) -> list[Trashed]:
        """Return the items deleted from one collection, newest first, continuing from the cursor `before`."""
        span: Span[str, TrashEntry] = TRASH.under(place)
        if before is not None:
            time = _time_text(before[0])
            # The position can be that of an item in another feature.
            span = span.through(before[1] if before[1].startswith(time) else f"{time}~")
        found: list[Trashed] = []
        while len(found) < limit:
            page = await self._row.page(span, min(limit + 1, 500), reverse=True)
            read = (Trashed(self._owner, place, x.key, x.value, x.version) for x in page)
            found += [each for each in read if before is None or each.position < before]
            if not page.more:
                break
            span = span.before(page[-1])
        return found[:limit]

    async def last_named(self, place: str, name: str) -> Trashed | None:
        """Return the trash entry of a recently deleted object with this name, or None."""
        for limit in _UNDONE_AMONG:
            for each in await self.latest(place, limit):
                if each.entry.name == name:
                    return each
        return None

    async def around(self, trashed: Trashed, limit: int) -> list[Trashed]:
        """Return up to `limit` trash entries on each side of a given entry."""
        later = await self.later(trashed, limit)
        return later + await self.latest(trashed.place, limit, trashed.position)

    async def later(self, trashed: Trashed, limit: int) -> list[Trashed]:
        """Return up to `limit` trash entries that follow a given entry, oldest first."""
        place = trashed.place
        return await self._first(place, TRASH.under(place).after(trashed.stamp), limit)

    async def pages(self, place: str, since_s: float = 0) -> AsyncIterator[list[Trashed]]:
        """Yield the items deleted from one collection, oldest first, in pages that fit into one `remove`."""
        span = TRASH.under(place).since(_time_text(since_s))
        while page := await self._first(place, span, _REMOVED_AT_ONCE):
            yield page
            span = span.after(page[-1].stamp)

    async def places(self) -> list[str]:
        """Return the ids of the collections that have deleted items, and `HOME` for deleted collections."""
        places = []
        span: Span[tuple[str, str], TrashEntry] = TRASH
        while first := await self._row.first(span, max_value=0):
            places.append(first.key[0])
            span = TRASH.from_end_of(TRASH.under(places[-1]))
        return places

    @retry_on_conflict
    async def remove(self, items: Sequence[Trashed]) -> None:
        """Permanently delete a few entries, if still in the trash. Call `Collections.clean_up` afterwards."""
        slots = await self._row.read_many([TRASH[each.place, each.stamp] for each in items])
        left = [x for x, slot in zip(items, slots, strict=True) if slot.version == x.version]
        operations = [operation for each in left for operation in each.take_operations()]
        operations += [GONE[each.collection_id].mark() for each in left if each.is_collection]
        if operations:
            await self._row.mutate(operations)

    async def empty(self, place: str) -> None:
        async for page in self.pages(place):
            await self.remove(page)

    async def expire(self, timeline: Timeline) -> float | None:
        """Remove what is too old, and the oldest items of a full trash. Return when the next one is due."""
        places, limit = await self.places(), 1  # Most runs find that nothing is due.
        while oldest := await self._oldest(places, limit):
            limit = _REMOVED_AT_ONCE
            excess = await self._row.get(TRASH_SIZE, 0) - MAX_TRASH_BYTES
            ended = []
            for each in oldest:
                if excess > 0 or timeline.end(each.deleted_at, KEPT_S) <= timeline.now:
                    ended.append(each)
                    excess -= each.entry.size
            await self.remove(ended)
            if len(ended) < len(oldest):
                return timeline.end(oldest[len(ended)].deleted_at, KEPT_S)
        return None

    async def _oldest(self, places: Sequence[str], limit: int) -> list[Trashed]:
        reads = (self._first(each, TRASH.under(each), limit) for each in places)
        found = [each for page in await gather_limited(READS_AT_ONCE, reads) for each in page]
        return sorted(found, key=lambda each: each.position)[:limit]

    async def _first(self, place: str, span: Span[str, TrashEntry], limit: int) -> list[Trashed]:
        page = await self._row.take(span, limit)
        return [Trashed(self._owner, place, x.key, x.value, x.version) for x in page]


def _time_text(unix_s: float) -> str:
    return f"{round(min(max(0.0, unix_s * 1000), 16**12 - 1)):012x}"
