"""Stores the collections (calendars or address books) of one feature, with their objects and change logs.

All collections of an owner in one feature share a row, so an object, its index entries, the log and the quota
change in one mutation. Every change is conditional on the collection's cell. So whatever a caller has read
after that cell, such as an ETag or a free time, still holds when the change is made.

The log has one entry for each object, at the number of its last change, and one for each deletion. It is both
the listing of a collection and the answer to "what has changed since this token".

One scan gives all sync tokens, and one watch all changes. The price: an owner's collections have to fit on
one server, as do all rooms together. Deleting a collection moves its cell to the trash, and a job later
removes the rest. Columns and grants have its random id, so a new one with its name inherits nothing.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

from attrs import field, frozen
from msgspec.structs import replace

from penncloud.platform.cache import Cache
from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr, trc
from penncloud.platform.stored import keep_unknown
from penncloud.services.base.concurrency import both, retry_on_conflict
from penncloud.services.base.jobs.queue import JobKind, Jobs
from penncloud.services.base.records import Record, Row, RowKind
from penncloud.services.base.trash import NotInTrash
from penncloud.services.collections.cells import (
    APP_PROPERTIES,
    COLLECTIONS,
    GONE,
    INDEX,
    LOG,
    NAMES,
    OBJECTS,
    TRASHED_COLLECTIONS,
)
from penncloud.services.collections.collections import (
    DEFAULT,
    MAX_COLLECTIONS,
    MAX_NAME_BYTES,
    TOMBSTONE_DAYS,
    BadCollection,
    Collection,
    CollectionExists,
    Delete,
    Entry,
    Header,
    Label,
    NoSuchCollection,
    Put,
    UidTaken,
    check_put,
    check_settings,
    etag_of,
    is_name,
)
from penncloud.services.collections.contents import Contents
from penncloud.services.collections.trash import Trash, Trashed
from penncloud.services.identity.quotas import Quotas, add_to_used
from penncloud.store.damage import DAMAGED
from penncloud.store.table import (
    Conflict,
    LimitExceeded,
    StorageFailed,
    StorageFull,
    SubOperation,
    Table,
)
from penncloud.store.wire.limits import MAX_MUTATIONS


@frozen
class _LostObject:
    """The facts about a damaged or missing object that the other cells of its collection have.

    `header` lacks the UID, so `uids` has the cells that lead from a UID to the object.
    """

    header: Header
    size: int
    uids: Sequence[Record[Any, str]]

    @property
    def stand_in(self) -> tuple[Header, bytes]:
        return self.header, bytes(self.size)


_POSITIONS_BYTES: Final = 1024 * 1024


async def _unchanged(contents: Contents, _name: str) -> Collection:
    return contents.collection


@frozen
class Collections:
    """Stores calendars or address books and their items, without access checks. Methods raise Unavailable.

    rows: counted, and with `COLLECTION_CELLS`. cleanup: a job per owner, whose handler is `clean_up`.
    uncount: returns a collection whose properties no longer count a lost object, which is being deleted.
    """

    _table: Table
    environment: Environment
    _quotas: Quotas
    jobs: Jobs
    feature: str
    rows: RowKind
    cleanup: JobKind
    default_title: str
    _uncount: Callable[[Contents, str], Awaitable[Collection]] = _unchanged
    # By owner, id and epoch: a log position before which there is no tombstone. New ones are appended.
    _without_tombstones: Cache[tuple[str, str, str], int] = field(
        factory=lambda: Cache("logs_without_tombstones", _POSITIONS_BYTES), eq=False
    )

    def contents(self, collection: Collection) -> Contents:
        return Contents(self._row(collection.owner), collection)

    def trash(self, owner: str) -> Trash:
        return Trash(self._row(owner), owner, self.environment.now())

    def app_properties(self, user: str) -> AppProperties:
        return AppProperties(self._row(user))

    async def all(self, owner: str) -> list[Collection]:
        """Return the collections of an owner, the default one first."""
        stored = await self._row(owner).values(COLLECTIONS)
        found = {each.name: replace(each, owner=owner) for each in stored}
        return list(({DEFAULT: self._default(owner)} | found).values())

    async def get(self, owner: str, name: str) -> Collection:
        """Return an owner's collection by name. The default one always exists. Raises NoSuchCollection."""
        if is_name(name) and (found := await self._row(owner).get(COLLECTIONS[name])):
            return replace(found, owner=owner)
        if name != DEFAULT:
            raise NoSuchCollection(tr("“{name}” does not exist", name=name))
        return self._default(owner)

    async def refreshed(self, collection: Collection) -> Collection:
        """Read a collection again. Raises NoSuchCollection, also if another one has its name now."""
        if collection.is_trashed:
            present = await self.trash(collection.owner).collection(collection.id)
        else:
            present = await self.get(collection.owner, collection.name)
        if present is None or present.id != collection.id:
            raise NoSuchCollection(tr("“{title}” has been deleted", title=collection.title))
        return present

    async def create(
        self, owner: str, name: str = "", *, source: Collection | None = None, **settings: Any
    ) -> Collection:
        """Create a collection with `title`, `description` and `properties`. Raises BadCollection.

        A copy gets the unknown fields of its `source`.
        """
        new_id = self.environment.entropy(8).hex()
        if not is_name(name or new_id):
            raise BadCollection(
                tr("a name must have 1 to {limit} bytes, and no slash", limit=MAX_NAME_BYTES)
            )
        await self._check_number(owner)
        if name != DEFAULT:
            with suppress(Conflict):
                new = Collection(new_id, owner=owner, name=name or new_id, **settings)
                return await self._store(keep_unknown(source, new))
        raise CollectionExists(tr("“{name}” exists already", name=name))

    async def update(self, collection: Collection, **settings: Any) -> Collection:
        """Change a collection's title, description or properties. Raises BadCollection and Conflict."""
        return await self._store(replace(collection, **settings))

    @retry_on_conflict
    async def delete(self, collection: Collection, label: Label | None = None) -> str:
        """Delete a calendar or address book: to the trash if `label` is given, otherwise permanently.

        `label` describes it in the trash. Return its key there, or "".
        Raises BadCollection, NoSuchCollection.
        """
        if collection.name == DEFAULT:
            raise BadCollection(
                tr("“{title}” is the default, and cannot be deleted", title=collection.title)
            )
        present = await self.refreshed(collection)
        column = COLLECTIONS[present.name]
        remains: Sequence[SubOperation] = [GONE[present.id].mark()]
        trash = self.trash(present.owner)
        if label is not None:
            remains = trash.collection_operations(present, label)
        operations = [
            column.if_version(present.version),
            column.delete(),
            *remains,
            *add_to_used(-present.size),
        ]
        await self.jobs.mutate(self._row(present.owner), operations, self.cleanup, present.owner)
        return trash.collection_key(present) if label else ""

    async def restorable(self, trashed: Trashed) -> Collection:
        """Return a collection in the trash. Raises NotInTrash, BadCollection and QuotaExceeded."""
        collection = await self.trash(trashed.owner).collection(trashed.collection_id)
        if collection is None:
            raise NotInTrash
        await self._check_number(trashed.owner)
        if collection.size:
            await self._quotas.check(trashed.owner, collection.size)
        return collection

    async def restore(self, trashed: Trashed, **settings: Any) -> Collection:
        """Take a collection out of the trash. Its earlier tokens are invalid.

        It gets another name if its own is taken. Raises Conflict, and what `restorable` does.
        """
        old = await self.restorable(trashed)
        name = trashed.entry.name
        if await self._row(old.owner).read(COLLECTIONS[name]):
            name = self.environment.entropy(8).hex()
        operations = [
            TRASHED_COLLECTIONS[old.id].if_version(old.version),
            *trashed.take_operations(),
        ]
        if old.size:
            usage = await self._quotas.room(old.owner)
            operations += add_to_used(old.size, usage.maximum(self.feature))
        new = replace(old, name=name, version=0, epoch="", is_trashed=False, **settings)
        return await self._store(new, operations)

    async def change(
        self,
        collection: Collection,
        changes: Sequence[Put | Delete],
        operations: Sequence[SubOperation] = (),
        *,
        ignores_quota: bool = False,
    ) -> Collection:
        """Store and delete several objects, each name once, in one mutation with additional `operations`.

        A damaged object is replaced or deleted like any other, but does not go to the trash.
        Raises Conflict if the collection has changed since it was read, BadObject and QuotaExceeded.
        """
        owner, puts = collection.owner, [each for each in changes if isinstance(each, Put)]
        for put in puts:
            check_put(put)
        row, objects = self._row(owner), OBJECTS.under(collection.id)
        uids = [NAMES[collection.id, put.uid] for put in puts]
        columns = {each.name: objects[each.name] for each in changes}
        lost: dict[str, _LostObject] = {}
        try:
            loaded, usage = await both(
                row.load([*columns.values(), *uids]), self._quotas.room(owner)
            )
        except StorageFailed as error:
            if error.code != DAMAGED:
                raise
            lost = await self._find_damaged(collection, list(columns))
            readable = [column for name, column in columns.items() if name not in lost]
            loaded, usage = await both(row.load([*readable, *uids]), self._quotas.room(owner))
        names, taken = {each.name for each in changes}, dict[str, str]()
        for put, column in zip(puts, uids, strict=True):
            if (holder := loaded[column].value) is not None and holder not in names:
                raise UidTaken(holder)
            if taken.setdefault(put.uid, put.name) != put.name:
                raise UidTaken(taken[put.uid])
        old_objects = [None if name in lost else loaded[x].value for name, x in columns.items()]
        replaced = [
            lost[name].stand_in if name in lost else old
            for name, old in zip(columns, old_objects, strict=True)
        ]
        changed, written = _apply(collection, changes, replaced, self.environment.now())
        kept_uids = {column.name for column in uids}
        old_uids = [uid for each in lost.values() for uid in each.uids]
        written += [each.delete() for each in old_uids if each.column.name not in kept_uids]
        added = 0 if collection.is_trashed else changed.size - collection.size
        if added > 0 and not ignores_quota:
            usage.check(added)
            counting = add_to_used(added, usage.maximum(self.feature))
        else:
            counting = add_to_used(added)
        if len(puts) < len(changes) or any(each.labels for each in puts):
            await self.jobs.expect_change(self.cleanup, owner)
        # Users have to be able to make room on a full disk. The trash then tells what it has not kept.
        for is_lost in (False, True):
            if kept := self._trash_operations(collection, changes, old_objects, is_lost=is_lost):
                with suppress(StorageFull):
                    return await self._store(changed, [*written, *kept, *counting, *operations])
        return await self._store(changed, [*written, *counting, *operations])

    @retry_on_conflict
    async def delete_damaged(self, collection: Collection, name: str) -> None:
        """Delete an unreadable object for good. Raises NoSuchCollection."""
        contents = self.contents(await self.refreshed(collection))
        await self.change(await self._uncount(contents, name), [Delete(name)])

    async def _find_damaged(
        self, collection: Collection, names: Sequence[str]
    ) -> dict[str, _LostObject]:
        """Return those of some objects that are listed, but cannot be read."""
        readable = await self.contents(collection).readable_objects(names)
        unreadable = set(names) - {each.name for each in readable}
        log = self._row(collection.owner).scan(LOG.under(collection.id))
        return {
            logged.value.name: await self._describe_lost(collection, logged)
            async for logged in log
            if logged.value.etag and logged.value.name in unreadable
        }

    async def _describe_lost(
        self, collection: Collection, logged: Record[int, Entry]
    ) -> _LostObject:
        """Find the other cells of an object by scanning the collection, because its header is lost."""
        row, entry = self._row(collection.owner), logged.value
        index = [each.partition("\0") for each in await row.keys(INDEX.under(collection.id))]
        header = Header(
            uid="",
            etag=entry.etag,
            modified=entry.modified,
            sequence=logged.key,
            keys=tuple(key for key, _, name in index if name == entry.name),
            notes={},
        )
        uids = [x async for x in row.scan(NAMES.under(collection.id)) if x.value == entry.name]
        return _LostObject(header, entry.size, uids)

    def _trash_operations(
        self,
        collection: Collection,
        changes: Sequence[Put | Delete],
        old_objects: Sequence[tuple[Header, bytes] | None],
        *,
        is_lost: bool,
    ) -> list[SubOperation]:
        trash = self.trash(collection.owner)
        existing = [(x, old) for x, old in zip(changes, old_objects, strict=True) if old]
        operations = []
        for number, (change, old) in enumerate(existing, collection.sequence + 1):
            for part, label in enumerate(change.labels):
                operations += trash.object_operations(
                    collection.id, number, change.name, old, label, part=part, is_lost=is_lost
                )
        return operations

    async def move_in_index(
        self, collection: Collection, old_key: str, entries: Mapping[str, Mapping[str, bytes]]
    ) -> Collection:
        """Replace the index entry `old_key` of some objects by new `entries`. Apps notice no change.

        With an empty `old_key`, the entries are only added. Raises Conflict like `change`.
        """
        objects, index = OBJECTS.under(collection.id), INDEX.under(collection.id)
        found = await self._row(collection.owner).get_many([objects[name] for name in entries])
        operations: list[SubOperation] = []
        for (name, new), stored in zip(entries.items(), found, strict=True):
            if stored is not None:
                header, data = stored
                keys = (
                    *(each for each in header.keys if each != old_key and each not in new),
                    *new,
                )
                operations.append(objects[name].put((replace(header, keys=keys), data)))
                operations += [index[f"{old_key}\0{name}"].delete()] if old_key else []
                operations += [index[f"{key}\0{name}"].put(value) for key, value in new.items()]
        return await self._store(collection, operations)

    async def empty_trash(self, owner: str) -> None:
        """Empty an owner's trash. Call `clean_up` afterwards."""
        trash = self.trash(owner)
        for place in await trash.places():
            await trash.empty(place)

    async def clean_up(self, owner: str) -> float | None:
        """Remove old items of the trash and the cells of removed collections, and forget old deletions."""
        row = self._row(owner)
        trash = self.trash(owner)
        expiry = await trash.expire(await self.jobs.retention.timeline())
        async for mark in row.scan(GONE):
            await trash.empty(mark.key)
            for columns in (OBJECTS, NAMES, INDEX, LOG):
                await row.delete_all(columns.under(mark.key))
            await row.delete(mark.column)
        due = [
            await self._forget_deletions(each) for each in await self.all(owner) if each.sequence
        ]
        return min(filter(None, [expiry, *due]), default=None)

    async def repair_restored(self, owner: str) -> None:
        """Adapt an owner's collections to a restore or a recovery."""
        for collection in (*await self.all(owner), *await self.trash(owner).collections()):
            await self._unlist_missing(collection)
        await self.invalidate_tokens(owner)

    @retry_on_conflict
    async def _unlist_missing(self, collection: Collection) -> None:
        """Delete the log and index entries of the objects that a backup has lacked."""
        if not collection.count:
            return
        row, collection = self._row(collection.owner), await self.refreshed(collection)
        objects = row.pages(OBJECTS.under(collection.id), max_value=0)
        names = {name async for page in objects for name in page.keys()}  # noqa: SIM118
        log = row.scan(LOG.under(collection.id))
        for logged in [x async for x in log if x.value.etag and x.value.name not in names]:
            # After a lost write, the count can be without the object already.
            collection = await self._unlist(replace(collection, count=len(names) + 1), logged)

    async def _unlist(self, collection: Collection, logged: Record[int, Entry]) -> Collection:
        name, lost = logged.value.name, await self._describe_lost(collection, logged)
        collection = await self._uncount(self.contents(collection), name)
        changed, operations = _apply(
            collection, [Delete(name)], [lost.stand_in], self.environment.now()
        )
        operations += [each.delete() for each in lost.uids]
        freed = 0 if collection.is_trashed else lost.size
        return await self._store(changed, [*operations, *add_to_used(-freed)])

    @retry_on_conflict
    async def invalidate_tokens(self, owner: str) -> None:
        """Invalidate all sync tokens, because after a restore the same numbers stand for other changes."""
        for collection in await self.all(owner):
            if collection.version:
                await self.update(collection, epoch="")

    @retry_on_conflict
    async def _forget_deletions(self, collection: Collection) -> float | None:
        """Remove expired tombstones from a collection's log. Return when the next one expires."""
        kept_s, due = TOMBSTONE_DAYS * 24 * 3600, None
        expired: list[Record[int, Entry]] = []
        key = collection.owner, collection.id, collection.epoch
        checked = max(collection.floor, self._without_tombstones.get(key) or 0)
        log = LOG.under(collection.id).since(checked)
        async for record in self._row(collection.owner).scan(log):
            if not (entry := record.value).etag:
                if (
                    entry.modified + kept_s > self.environment.now()
                    or len(expired) == MAX_MUTATIONS - 16
                ):
                    due = entry.modified + kept_s
                    break
                expired.append(record)
            elif not expired:
                checked = record.key
        self._without_tombstones.put(key, checked)
        if expired:
            with suppress(NoSuchCollection):
                present = replace(await self.refreshed(collection), floor=expired[-1].key)
                await self._store(present, [each.delete() for each in expired])
        return due

    async def _check_number(self, owner: str) -> None:
        if len(await self.all(owner)) >= MAX_COLLECTIONS:
            refusals = {
                "calendars": tr("there can be at most {limit} calendars", limit=MAX_COLLECTIONS),
                "contacts": trc(
                    "they are address books",
                    "there can be at most {limit} contacts",
                    limit=MAX_COLLECTIONS,
                ),
            }
            other = tr(
                "there can be at most {limit} {things}", limit=MAX_COLLECTIONS, things=self.feature
            )
            raise BadCollection(refusals.get(self.feature, other))

    async def _store(
        self, collection: Collection, operations: Sequence[SubOperation] = ()
    ) -> Collection:
        epoch = collection.epoch or self.environment.entropy(6).hex()
        columns = TRASHED_COLLECTIONS if collection.is_trashed else COLLECTIONS
        column = columns[collection.name]
        put = column.put(replace(collection, epoch=epoch))
        if not operations:
            check_settings(put.value)
        row = self._row(collection.owner)
        try:
            result = await row.mutate([column.if_version(collection.version), put, *operations])
        except LimitExceeded as error:
            raise Conflict(0, None) from error  # Another write has taken the space.
        return replace(collection, epoch=epoch, version=result.version)

    def _row(self, owner: str) -> Row:
        return self.rows.open(self._table, owner)

    def _default(self, owner: str) -> Collection:
        return Collection(DEFAULT, self.default_title, owner=owner, name=DEFAULT)


@frozen
class AppProperties:
    """The properties that a user's apps set on something other than a stored collection.

    Apple's apps keep default alarms on the home of the calendars, working hours on the inbox, and the user's
    own card on the home of the address books. Only this user sees them. The methods raise Unavailable.
    """

    _row: Row

    async def read(self) -> dict[str, dict[str, str]]:
        """Return a user's app properties, keyed by the resource (place) on which they are set."""
        return await self._row.get(APP_PROPERTIES, {})

    async def change(self, place: str, changes: Mapping[str, str | None]) -> None:
        """Set properties; None removes one. Raises BadCollection."""

        def changed(old: dict[str, dict[str, str]] | None) -> dict[str, dict[str, str]]:
            places = dict(old or {})
            merged = {**places.get(place, {}), **changes}
            places[place] = {name: value for name, value in merged.items() if value is not None}
            check_settings(APP_PROPERTIES.encode(places))
            return places

        await self._row.update(APP_PROPERTIES, changed)


def _apply(
    collection: Collection,
    changes: Sequence[Put | Delete],
    old_objects: Sequence[tuple[Header, bytes] | None],
    now: float,
) -> tuple[Collection, list[SubOperation]]:
    """Return the collection after some changes, and the operations on the cells of its objects."""
    sequence, count, size = collection.sequence, collection.count, collection.size
    objects, names = OBJECTS.under(collection.id), NAMES.under(collection.id)
    index, log = INDEX.under(collection.id), LOG.under(collection.id)
    kept_uids = {each.uid for each in changes if isinstance(each, Put)}
    removed: list[SubOperation] = []
    written: list[SubOperation] = []
    for change, stored in zip(changes, old_objects, strict=True):
        name, put = change.name, change if isinstance(change, Put) else None
        if stored is not None:
            (old, data), kept_keys = stored, put.index if put else {}
            removed += [] if put else [objects[name].delete()]
            removed += [] if old.uid in kept_uids else [names[old.uid].delete()]
            removed.append(log[old.sequence].delete())
            removed += [index[f"{x}\0{name}"].delete() for x in old.keys if x not in kept_keys]
            count, size = count - 1, size - len(data)
        elif put is None:
            continue
        sequence += 1
        entry = Entry(name, "", 0, now)
        if put is not None:
            entry = Entry(name, etag_of(put.data), len(put.data), put.modified or now)
            header = Header(
                uid=put.uid,
                etag=entry.etag,
                modified=entry.modified,
                sequence=sequence,
                keys=tuple(put.index),
                notes={**put.notes},
            )
            replaced = stored[0] if stored else None
            header = keep_unknown(put.source or replaced, header)
            written += [objects[name].put((header, put.data)), names[put.uid].put(name)]
            written += [index[f"{key}\0{name}"].put(value) for key, value in put.index.items()]
            count, size = count + 1, size + entry.size
        written.append(log[sequence].put(entry))
    return replace(collection, sequence=sequence, count=count, size=size), removed + written
