"""The trash logic shared by calendars and contacts: listing deleted objects, and hiding merely moved ones.

Apps move an object by a PUT and a DELETE, in either order. So a deleted object can have a *successor*: one
with its UID in the same collection, or one that was written to another collection of the owner at that time
or later. It cannot be restored while it has one. If both have the same content, it is not listed, and a job
removes it. A restored object keeps the time of its last change, so it does not pass for a successor.
"""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from collections.abc import Collection as Keys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

from attrs import evolve, frozen

from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.long_work import chunks
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import CachedReads
from penncloud.services.base.trash import (
    AlreadyBack,
    CannotRemove,
    CannotRestore,
    NotInTrash,
    Restored,
    TrashItem,
)
from penncloud.services.collections.collections import (
    BadCollection,
    BadObject,
    Collection,
    NoSuchCollection,
    StoredObject,
    new_uid,
)
from penncloud.services.collections.store import Collections
from penncloud.services.collections.trash import HOME, Position, Trashed, split_key

_MOVE_S: Final = 600  # the longest time from the PUT of a move to its DELETE
_RECENT_S: Final = 1800  # The job looks for moves among the deletions of this time.
_MIN_PAGE: Final = 20
_COMPARED_AT_ONCE: Final = 50
_LOST: Final = tr(
    "It was not kept, because a disk of the server was full. Only a backup can have it."
)
_FOLD: Final = re.compile(rb"\r?\n[ \t]")
_REWRITTEN: Final = re.compile(
    rb"(?:DTSTAMP|CREATED|LAST-MODIFIED|SEQUENCE|PRODID|REV|X-MOZ-GENERATION)[:;]"
)


@frozen
class Place:
    """A section of the trash from which a user may restore items.

    It has the deleted objects of one collection or, with the id `HOME`, an owner's deleted collections.

    can_remove: the user may delete its items forever.
    deleted: the entry of a collection that is in the trash itself.
    since_s: the Unix time at which the user got access. What was deleted earlier is hidden.
    """

    owner: str
    id: str
    title: str = ""
    can_manage: bool = True
    can_remove: bool = True
    deleted: Trashed | None = None
    since_s: float = 0


Places = Mapping[tuple[str, str], Place]  # by owner and id


@frozen
class Successor:
    """An existing object with the UID of a deleted one."""

    trashed: Trashed
    collection: Collection
    stored: StoredObject


class CollectionBin(ABC):
    """Base class that lists and restores deleted events or contacts for the trash page (a `TrashBin`).

    A subclass knows the rights, and how to store an object again.
    """

    def __init__(self, collections: Collections, reads: CachedReads) -> None:
        self.collections = collections
        self._reads = reads

    @abstractmethod
    async def places(self, user: str) -> list[Place]:
        """Return the sections of the trash for the calendars or address books where a user may delete."""

    @abstractmethod
    async def describe(
        self, user: str, places: Places, entries: Sequence[Trashed]
    ) -> list[TrashItem]:
        """Return what the trash page shows for deleted items, without those that the user must not see."""

    @abstractmethod
    async def restore_object(self, user: str, collection: Collection, trashed: Trashed) -> Restored:
        """Restore a deleted object. This can raise Conflict.

        Store what `restorable` returns, together with the `take_operations`.
        """

    @abstractmethod
    async def restore_collection(
        self, user: str, trashed: Trashed, access: Keys[str] = ()
    ) -> Restored:
        """Restore a deleted collection with `Collections.restore`. This can raise Conflict."""

    def is_mirror(self, collection: Collection) -> bool:
        """Return whether a collection only mirrors objects from elsewhere, as a subscription does."""
        return False

    async def dependents(self, trashed: Trashed) -> list[Trashed]:
        """Return the other trash entries that are deleted forever together with one."""
        return []

    def is_back(self, trashed: Trashed, stored: StoredObject, successor: StoredObject) -> bool:
        """Return whether the existing object `successor` has all the content of a deleted one."""
        return _content_lines(stored.data) == _content_lines(successor.data)

    async def items(self, user: str, limit: int, before: Position | None) -> Sequence[TrashItem]:
        places = await self._all_places(user)
        count = max(limit, _MIN_PAGE)
        items: list[TrashItem] = []
        while len(items) < limit:
            latest = await self._latest(list(places.values()), count, before)
            for some in chunks(latest, _COMPARED_AT_ONCE):
                moved = {each.key for each in await self._moved(some)}
                lost = {each.key for each in some if each.entry.is_lost}
                kept = [each for each in some if each.key not in moved]
                for item in await self.describe(user, places, kept):
                    items.append(evolve(item, problem=_LOST) if item.key in lost else item)
            if len(latest) < count:
                break
            before = latest[-1].position
        return items[:limit]

    @retry_on_conflict
    async def restore(self, user: str, key: str, access: Keys[str] = ()) -> Restored:
        place, trashed, item = await self._open(user, key)
        if trashed.entry.is_lost:
            raise CannotRestore(_LOST)
        try:
            return evolve(await self._restore(user, place, trashed, access), title=item.title)
        except CannotRestore:
            if await self._moved([trashed]):
                raise AlreadyBack from None
            raise

    async def _restore(
        self, user: str, place: Place, trashed: Trashed, access: Keys[str]
    ) -> Restored:
        try:
            if trashed.is_collection:
                return await self.restore_collection(user, trashed, access)
            for collection in await self.collections.all(place.owner):
                if collection.id == place.id:
                    return await self.restore_object(user, collection, trashed)
        except (BadCollection, BadObject, NoSuchCollection) as error:
            raise CannotRestore(*error.args) from error
        raise CannotRestore(tr("restore “{title}” first, which is deleted too", title=place.title))

    async def remove(self, user: str, key: str) -> None:
        place, trashed, _ = await self._open(user, key)
        if not place.can_remove:
            raise CannotRemove
        await self.collections.jobs.expect_change(self.collections.cleanup, trashed.owner)
        # The entry itself goes last, so that an interrupted removal can be repeated.
        for some in chunks([*await self.dependents(trashed), trashed], _COMPARED_AT_ONCE):
            await self.collections.trash(trashed.owner).remove(some)

    async def restorable(self, collection: Collection, trashed: Trashed) -> StoredObject:
        """Return a deleted object under a name that is free. Raises NotInTrash and CannotRestore."""
        stored = await self.collections.trash(trashed.owner).object(trashed)
        if await self.successors(trashed.owner, [trashed]):
            raise CannotRestore(
                tr(
                    "it has been moved or added again; to restore this version, delete that one first"
                )
            )
        return await self.with_free_name(collection, stored)

    async def with_free_name(self, collection: Collection, stored: StoredObject) -> StoredObject:
        if not await self.collections.contents(collection).objects([stored.name]):
            return stored
        # Some apps need the extension.
        return evolve(stored, name=f"{new_uid(self.collections.environment)}-{stored.name[-20:]}")

    async def remove_moved(self, owner: str) -> None:
        """Remove from the trash the objects that apps have recently deleted only to move them."""
        trash = self.collections.trash(owner)
        since_s = self.collections.environment.now() - _RECENT_S
        for place in await trash.places():
            async for page in trash.pages(place, since_s):
                await trash.remove(await self._moved(page))

    async def _all_places(self, user: str) -> Places:
        """Return the user's trash sections, for existing and deleted collections, keyed by owner and id."""
        places = await self.places(user)
        owners = [each.owner for each in places if each.id == HOME]
        for deleted in await self._reads.map(self._deleted_places, owners):
            places += deleted
        return {(each.owner, each.id): each for each in places}

    async def _deleted_places(self, owner: str) -> list[Place]:
        return [
            Place(owner, each.collection_id, each.label.title, deleted=each)
            async for page in self.collections.trash(owner).pages(HOME)
            for each in page
        ]

    async def _open(self, user: str, key: str) -> tuple[Place, Trashed, TrashItem]:
        owner, place_id, stamp = split_key(key)
        places = await self._all_places(user)
        place = places.get((owner, place_id))
        if place is None:
            raise NotInTrash
        trashed = await self.collections.trash(owner).get(place_id, stamp)
        if trashed.existed_at < place.since_s:
            raise NotInTrash
        for item in await self.describe(user, places, [trashed]):
            return place, trashed, item
        raise NotInTrash

    async def _latest(
        self, places: Sequence[Place], limit: int, before: Position | None
    ) -> list[Trashed]:
        keys = [(each.owner, each.id) for each in places]
        pages = await self._reads.map(self._latest_in, keys, limit, before)
        found = [
            each
            for place, page in zip(places, pages, strict=True)
            for each in page
            if each.existed_at >= place.since_s
        ]
        return sorted(found, key=lambda each: each.position, reverse=True)[:limit]

    async def _latest_in(
        self, limit: int, before: Position | None, place: tuple[str, str]
    ) -> list[Trashed]:
        owner, place_id = place
        return await self.collections.trash(owner).latest(place_id, limit, before)

    async def _moved(self, items: Sequence[Trashed]) -> list[Trashed]:
        """Return the trash items that were only moved, since an existing object has the same content."""
        objects = [each for each in items if not each.is_collection]
        moved = {}
        for owner in sorted({each.owner for each in objects}):
            owned = [each for each in objects if each.owner == owner]
            for successor in await self.successors(owner, owned):
                trashed = successor.trashed
                with suppress(NotInTrash):
                    stored = await self.collections.trash(owner).object(trashed)
                    if self.is_back(trashed, stored, successor.stored):
                        moved[trashed.key] = trashed
        return list(moved.values())

    async def successors(self, owner: str, objects: Sequence[Trashed]) -> list[Successor]:
        found = []
        uids = sorted({each.entry.uid for each in objects})
        for collection in await self.collections.all(owner):
            if not collection.count or self.is_mirror(collection):
                continue
            contents = self.collections.contents(collection)
            names = await contents.names_of(uids)
            present = {each.uid: each for each in await contents.objects(list(names.values()))}
            for each in objects:
                if other := present.get(each.entry.uid):
                    is_later = other.modified >= each.deleted_at - _MOVE_S
                    if is_later or each.place == collection.id:
                        found.append(Successor(each, collection, other))
        return found


def _content_lines(data: bytes) -> list[bytes]:
    """Return the lines of an event or card, without those that apps change whenever they store it."""
    lines = _FOLD.sub(b"", data).splitlines()
    return sorted(line for line in lines if not _REWRITTEN.match(line))
