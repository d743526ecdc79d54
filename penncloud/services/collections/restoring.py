"""Adds the collections and objects of a backup that an owner lacks, see `Feature.restore`.

A collection is recognized by its id, and never by its name, because a later one with that name can be shared
with others. An object is recognized by its UID, also in a collection to which it has been moved. If
the trash has a newer version of an object, that version is restored, into the collection that last had it.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Any, Final

from attrs import field, frozen

from penncloud.platform.scheduling.long_work import chunks
from penncloud.platform.stored import keep_unknown
from penncloud.services.base.blobs import skipping_lost
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.restoration import Restoration
from penncloud.services.base.trash import NotInTrash
from penncloud.services.collections.bins import CollectionBin
from penncloud.services.collections.collections import (
    BadCollection,
    BadObject,
    Collection,
    CollectionExists,
    NoSuchCollection,
    StoredObject,
)
from penncloud.services.collections.store import Collections
from penncloud.services.collections.trash import HOME, Trash, Trashed
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.store.table import SubOperation

_ORIGIN: Final = "restored-from"  # a key of `Collection.properties`: the id that it had at first
_AT_ONCE: Final = 200


@frozen
class _DeletedVersion:
    """An object in the trash. It has no `entry` of its own if it was deleted with its collection."""

    stored: StoredObject
    collection: Collection
    entry: Trashed | None = None


@frozen
class _Deletions:
    """What has gone to the trash since the backup: entries of objects by UID, and whole collections."""

    entries: dict[str, list[Trashed]] = field(factory=dict)
    collections: list[Collection] = field(factory=list)


@frozen
class FromTrash:
    """A collection that has returned from the trash: its entry, its state there, and the trash's remarks."""

    entry: Trashed
    collection: Collection
    remarks: Sequence[str]


@frozen
class CollectionRestore(ABC):
    """Restores one owner's collections from a backup, which `_saved` reads."""

    _bin: CollectionBin
    _saved: Collections
    _restoration: Restoration

    @abstractmethod
    def properties(self, saved: Collection) -> dict[str, str]:
        """Return the properties to restore for a collection from the backup."""

    @abstractmethod
    def title(self, stored: StoredObject) -> str: ...

    @abstractmethod
    async def add(
        self, collection: Collection, stored: StoredObject, operations: Sequence[SubOperation]
    ) -> Sequence[str]:
        """Store an object with further operations; return remarks. Raises as `Collections.change` does."""

    def is_whole(self, trashed: Trashed) -> bool:
        """Return whether a trash entry stands for a whole object, and not for a part of one."""
        return True

    async def remarks(
        self, saved: Collection, present: Collection, from_trash: FromTrash | None
    ) -> Sequence[str]:
        """Return sentences about what was not restored with a collection, unless the trash has said it."""
        return ()

    async def run(self) -> None:
        # Collections return from the trash first, because objects may have been moved into them.
        wanted = []
        for saved in await self._saved.all(self._restoration.owner):
            if saved.version and not self._bin.is_mirror(saved):
                with self._reporting_failure(saved):
                    wanted.append((saved, await self._restore_from_trash(saved)))
        deletions = await self._find_deletions()
        for saved, from_trash in wanted:
            with self._reporting_failure(saved):
                await self._restore(saved, from_trash, deletions)

    @contextmanager
    def _reporting_failure(self, saved: Collection) -> Iterator[None]:
        try:
            yield
        except (BadCollection, NoSuchCollection, QuotaExceeded) as error:
            self._restoration.add(_title(saved), str(error))

    async def _restore(
        self, saved: Collection, from_trash: FromTrash | None, deletions: _Deletions
    ) -> None:
        remarks = list(from_trash.remarks) if from_trash else []
        target = await self._target(saved)
        contents = self._saved.contents(saved)
        for names in chunks([each.name async for each in contents.entries()], _AT_ONCE):
            objects = await contents.objects(names)
            if self._restoration.checks_contents:
                await self._delete_damaged(target, [each.uid for each in objects])
            present = await self._present(target, [each.uid for each in objects])
            self._restoration.present += len(present)
            for each in objects:
                if each.uid not in present:
                    remarks += await self._add(target, each, deletions)
        for text in dict.fromkeys([*remarks, *await self.remarks(saved, target, from_trash)]):
            self._restoration.remark(_title(saved), str(text))

    @retry_on_conflict
    async def _restore_from_trash(self, saved: Collection) -> FromTrash | None:
        """Restore a collection from the trash if it is there.

        The trash has a later state of it than the backup.
        """
        trash = self._bin.collections.trash(saved.owner)
        deleted = {x.id: x for x in await trash.collections() if _origin(x) == _origin(saved)}
        async for page in trash.pages(HOME):
            for trashed in (each for each in page if each.collection_id in deleted):
                with suppress(NotInTrash):
                    restored = await self._bin.restore_collection(saved.owner, trashed)
                    self._restoration.add(_title(saved))
                    return FromTrash(trashed, deleted[trashed.collection_id], restored.remarks)
        return None

    @retry_on_conflict
    async def _target(self, saved: Collection) -> Collection:
        """Return the live collection that corresponds to one in the backup, creating it if necessary."""
        collections = self._bin.collections
        settings: dict[str, Any] = {
            "title": saved.title,
            "description": saved.description,
            "properties": {**self.properties(saved), _ORIGIN: _origin(saved)},
        }
        for each in await collections.all(saved.owner):
            if _origin(each) == _origin(saved):
                if each.version:
                    return each
                # The default collection of a new account has no settings yet.
                return await collections.update(keep_unknown(saved, each), **settings)
        try:
            created = await collections.create(saved.owner, saved.name, source=saved, **settings)
        except CollectionExists:
            created = await collections.create(saved.owner, source=saved, **settings)
        self._restoration.add(_title(saved))
        return created

    async def _delete_damaged(self, target: Collection, uids: Sequence[str]) -> None:
        """Delete the unreadable objects with these UIDs, so that they count as missing."""
        collections = self._bin.collections
        contents = collections.contents(target)
        names = list((await contents.names_of(uids)).values())
        readable = {each.name for each in await contents.readable_objects(names)}
        for name in sorted(set(names) - readable):
            await collections.delete_damaged(target, name)

    async def _present(self, target: Collection, uids: Sequence[str]) -> set[str]:
        """Return the UIDs that are in a collection, or have come into another one since the backup."""
        collections = self._bin.collections
        earlier = {_origin(each): each for each in await self._saved.all(target.owner)}
        present: set[str] = set()
        for each in await collections.all(target.owner):
            if not each.count or self._bin.is_mirror(each):
                continue
            found = set(await collections.contents(each).names_of(uids))
            if each.id != target.id and (saved := earlier.get(_origin(each))):
                found -= set(await self._saved.contents(saved).names_of(sorted(found)))
            present |= found
        return present

    async def _find_deletions(self) -> _Deletions:
        owner = self._restoration.owner
        trash, saved_trash = self._bin.collections.trash(owner), self._saved.trash(owner)
        earlier = {each.key async for each in _entries(saved_trash)}
        deletions = _Deletions()
        async for each in _entries(trash):
            if each.key in earlier or each.entry.is_lost:
                continue
            if each.is_collection:
                collection = await trash.collection(each.collection_id)
                if collection and not self._bin.is_mirror(collection):
                    deletions.collections.append(collection)
            elif self.is_whole(each):
                deletions.entries.setdefault(each.entry.uid, []).append(each)
        return deletions

    async def _deleted_versions(self, uid: str, deletions: _Deletions) -> list[_DeletedVersion]:
        """Return the objects with a UID that have gone to the trash since the backup."""
        collections, owner = self._bin.collections, self._restoration.owner
        versions = []
        if entries := deletions.entries.get(uid):
            places = {x.id: x for x in (*await collections.all(owner), *deletions.collections)}
            for entry in sorted(entries, key=lambda each: each.position):
                if entry.place in places:
                    with suppress(NotInTrash), skipping_lost():
                        stored = await collections.trash(owner).object(entry)
                        versions.append(_DeletedVersion(stored, places[entry.place], entry))
        for collection in deletions.collections:
            contents = collections.contents(collection)
            if names := await contents.names_of([uid]):
                found = await contents.readable_objects(list(names.values()))
                versions += [_DeletedVersion(each, collection) for each in found]
        return versions

    async def _find_newer(
        self, target: Collection, saved: StoredObject, deletions: _Deletions
    ) -> _DeletedVersion | None:
        """Return the latest version of an object in the trash, if it has changed since the backup."""
        latest = None
        for each in await self._deleted_versions(saved.uid, deletions):
            if each.collection.id != target.id and await self._was_in(each.collection, saved.uid):
                continue  # It is another object with the same UID.
            if each.stored.modified >= (latest.stored if latest else saved).modified:
                latest = each
        return latest if latest and latest.stored.data != saved.data else None

    async def _was_in(self, collection: Collection, uid: str) -> bool:
        """Return whether a collection has an object with a UID in the backup."""
        for saved in await self._saved.all(collection.owner):
            if _origin(saved) == _origin(collection):
                return bool(await self._saved.contents(saved).names_of([uid]))
        return False

    @retry_on_conflict
    async def _add(
        self, target: Collection, stored: StoredObject, deletions: _Deletions
    ) -> Sequence[str]:
        newer = await self._find_newer(target, stored, deletions)
        title = stored.name
        operations: Sequence[SubOperation] = ()
        try:
            title = self.title(stored)
            if newer and newer.entry and newer.collection not in deletions.collections:
                # The collection of the backup may be shared with people who have never seen this version.
                target, stored = newer.collection, newer.stored
                operations = newer.entry.take_operations()
                title = self.title(stored)
            elif newer:
                place = _title(newer.collection)
                return [
                    f"A newer version of “{title}” is in the trash with “{place}”. Restore it there."
                ]
            collection = await self._bin.collections.refreshed(target)
            stored = await self._bin.with_free_name(collection, stored)
            remarks = await self.add(collection, stored, operations)
        except (BadObject, QuotaExceeded) as error:
            self._restoration.add(f"{_title(target)}/{title}", str(error))
            return ()
        self._restoration.add(f"{_title(target)}/{title}")
        if newer:
            return [*remarks, f"“{title}” comes from the trash, which had a newer version."]
        return remarks


async def _entries(trash: Trash) -> AsyncIterator[Trashed]:
    for place in await trash.places():
        async for page in trash.pages(place):
            for each in page:
                yield each


def _origin(collection: Collection) -> str:
    return collection.properties.get(_ORIGIN, collection.id)


def _title(collection: Collection) -> str:
    return collection.title or collection.name
