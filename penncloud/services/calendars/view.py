"""A calendar as one user sees it. All reads and writes of objects go through here.

A private object is shown in full only to the owner of the calendar; in that of a group, to the member who has
made it private. Everybody else gets its times, and cannot change it.
"""

from __future__ import annotations

import hashlib
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from datetime import UTC, tzinfo
from enum import IntEnum
from functools import cached_property
from typing import Final, Protocol

from attrs import define, field, frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.long_work import Pace, chunks, paced, paced_sorted
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.calendars.objects import KINDS, CalendarObject, UnsupportedComponent
from penncloud.services.calendars.rules import TooManyRepetitions
from penncloud.services.calendars.series import Occurrence
from penncloud.services.calendars.time_index import candidates, index_entries
from penncloud.services.identity.collections import (
    Changes,
    Collection,
    Collections,
    Delete,
    Entry,
    Put,
    StoredObject,
    UidTaken,
    UnknownToken,
    etag_of,
)
from penncloud.store.table import Conflict, SubOperation

# Keys of `Collection.properties`.
COLOR: Final = "color"  # such as #3366cc
COMPONENTS: Final = "components"  # the kinds that it takes, with commas; without it, all
SOURCE: Final = "source"  # where its objects come from, if users cannot change them
# Between the owner and the name in the key of a shared calendar.
SEPARATOR: Final = "~"
MAX_OCCURRENCES: Final = 20_000
_AUTHOR: Final = "author"  # the note that names who has made an object private
_TIMES_ONLY: Final = (
    "-t"  # ends ETags and tokens, so that apps read all again when the right changes
)
_READ_AT_ONCE: Final = 200


class Access(IntEnum):
    """What a user may do with a calendar. Each right includes those before it."""

    FREE_BUSY = 1
    READ = 2
    WRITE = 3
    MANAGE = 4  # may also rename, share and delete it


class NotAllowed(PennCloudError):
    """The user sees the calendar, but may not do this. The text gives the reason."""


class NoSuchObject(PennCloudError):
    """The event, task or occurrence does not exist."""


class ObjectChanged(PennCloudError):
    """The object does not have the ETag that the caller expects."""


@frozen(slots=False)
class Item:
    """A stored object as the user may see it. `is_masked`: it has only its times."""

    name: str
    uid: str
    etag: str
    modified: float
    data: bytes
    notes: Mapping[str, str]
    is_masked: bool = False

    @cached_property
    def content(self) -> CalendarObject:
        return CalendarObject(self.data)


@frozen
class Shown:
    """An occurrence with its object, and its times in Unix seconds."""

    item: Item
    occurrence: Occurrence
    start_s: float
    end_s: float


@define
class Change:
    """A write of one object. `old` is None if it is created, and `new` if it is deleted."""

    view: CalendarView
    name: str
    old: Item | None
    new: CalendarObject | None
    notes: dict[str, str]  # stored beside `new`; at first, those of `old`
    operations: list[SubOperation] = field(factory=list)  # on the owner's row, in the same mutation


class Scheduler(Protocol):
    async def prepare(self, change: Change) -> None:
        """Refuse or alter a change before it is stored. This is repeated after a conflict."""

    async def follow(self, change: Change) -> None:
        """Act on a change that is stored."""


def name_for(uid: str) -> str:
    """Return the name for an object that no app has named."""
    return hashlib.sha256(uid.encode()).hexdigest()[:32] + ".ics"


@define
class CalendarView:
    """Made by `Calendars`, for one request. Every method raises Unavailable.

    collection: as it was last read or written. is_of_group: its owner is a group.
    """

    collections: Collections
    scheduler: Scheduler | None
    user: str
    collection: Collection
    access: Access
    is_of_group: bool = False

    @property
    def owner(self) -> str:
        return self.collection.owner

    @property
    def is_own(self) -> bool:
        return self.owner == self.user

    @property
    def key(self) -> str:
        """Names it among the user's calendars, as one segment of a path."""
        return ("" if self.is_own else self.owner + SEPARATOR) + self.collection.name

    @property
    def title(self) -> str:
        return self.collection.title or self.collection.name

    @property
    def color(self) -> str:
        return self.collection.properties.get(COLOR, "")

    @property
    def kinds(self) -> Sequence[str]:
        return self.collection.properties.get(COMPONENTS, ",".join(KINDS)).split(",")

    @property
    def can_write(self) -> bool:
        return self.access >= Access.WRITE and SOURCE not in self.collection.properties

    @property
    def token(self) -> str:
        """The sync token of its present objects."""
        return self.collection.token + self._suffix

    async def get(self, name: str) -> Item:
        """Raises NoSuchObject."""
        for item in await self.get_many([name]):
            return item
        raise NoSuchObject("the event does not exist")

    async def get_many(self, names: Iterable[str]) -> list[Item]:
        """Return those of some objects that exist."""
        return [item async for item in self._read(names)]

    async def find(self, uid: str) -> Item | None:
        names = await self.collections.names_of(self.collection, [uid])
        return next(iter(await self.get_many(names.values())), None)

    async def items(self) -> AsyncIterator[Item]:
        pace = Pace(self.collections.environment, free_steps=20)
        async for stored in self.collections.all_objects(self.collection):
            await pace.step()
            if item := self._item(stored):
                yield item

    async def entries(self) -> AsyncIterator[Entry]:
        """Yield name and ETag of each object. For one that is masked, `size` can be that of the whole."""
        if self.access > Access.FREE_BUSY:
            async for entry in self.collections.entries(self.collection):
                yield entry
        else:
            async for item in self.items():
                yield _entry(item)

    async def changes(self, token: str, limit: int) -> Changes:
        """See `Collections.changes`."""
        if token and not token.endswith(self._suffix):
            raise UnknownToken("the sync token is unknown")
        found = await self.collections.changes(
            self.collection, token.removesuffix(self._suffix), limit
        )
        if self.access > Access.FREE_BUSY:
            return found
        seen = {x.name: _entry(x) for x in await self.get_many(x.name for x in found.entries)}
        entries = [seen.get(x.name) or Entry(x.name, "", 0, x.modified) for x in found.entries]
        return Changes(
            [x for x in entries if x.etag or token], found.token + self._suffix, found.more
        )

    async def between(
        self, start_s: float, end_s: float, zone: tzinfo = UTC, kind: str = ""
    ) -> AsyncIterator[Item]:
        """Yield the objects that match a time range, which can be infinite. Only series and tasks are parsed.

        `zone` applies to dates and floating times. `kind` is one of `KINDS`, or "" for all.
        """
        found = await candidates(
            self.collections, self.collection, start_s, end_s, zone=zone, kind=kind
        )
        async for item in self._read(found):
            try:
                is_in_range = found[item.name] or item.content.overlaps(start_s, end_s, zone)
            except TooManyRepetitions:
                is_in_range = True
            if is_in_range:
                yield item

    async def occurrences(
        self, start_s: float, end_s: float, zone: tzinfo = UTC, kind: str = "VEVENT"
    ) -> list[Shown]:
        """Return the occurrences in a range in order, also cancelled ones. Raises TooManyRepetitions."""
        environment, shown = self.collections.environment, list[Shown]()
        found = await candidates(
            self.collections, self.collection, start_s, end_s, zone=zone, kind=kind
        )
        async for item in self._read(found):
            async for each in paced(environment, item.content.occurrences(start_s, end_s, zone)):
                shown.append(Shown(item, each, *each.span(zone)))
                if len(shown) > MAX_OCCURRENCES:
                    raise TooManyRepetitions(f"this time has more than {MAX_OCCURRENCES:,} events")
        return await paced_sorted(environment, shown, lambda x: (x.start_s, x.end_s, x.item.name))

    async def put(
        self, name: str, content: CalendarObject, etag: str | None = None, *, schedules: bool = True
    ) -> Item:
        """Store an object, and return it. Its `data` differs from that of `content` if scheduling changed it.

        etag: what the present object has to have; "" if there must be none, "*" for any.
        Raises NotAllowed, ObjectChanged, BadObject, NoSuchCollection and QuotaExceeded.
        """
        self.require_writing()
        self.check(content)
        change = await self._change(name, content, etag, schedules)
        data, now = (change.new or content).data, self.collections.environment.now()
        return Item(name, content.uid, etag_of(data), now, data, change.notes)

    async def delete(self, name: str, etag: str | None = None, *, schedules: bool = True) -> None:
        """Raises NotAllowed, NoSuchObject, ObjectChanged and NoSuchCollection."""
        self.require_writing()
        await self._change(name, None, etag, schedules)

    def require_writing(self) -> None:
        if not self.can_write:
            raise NotAllowed(f"you cannot change the calendar “{self.title}”")

    def check(self, content: CalendarObject) -> None:
        """Raise BadObject or NotAllowed unless the user can store an object here."""
        content.check()
        if content.kind not in self.kinds:
            raise UnsupportedComponent(f"the calendar “{self.title}” takes no {content.kind}")
        if content.is_private and not self.is_own and not self.is_of_group:
            raise NotAllowed("only the owner of a calendar can have private events in it")

    def as_put(
        self, name: str, content: CalendarObject, notes: Mapping[str, str] | None = None
    ) -> Put:
        """Return a checked object with its entries in the index, for `write`."""
        kept = {key: value for key, value in (notes or {}).items() if key != _AUTHOR}
        if content.is_private:
            kept[_AUTHOR] = self.user if not self.is_own else (notes or {}).get(_AUTHOR, self.user)
        return Put(name, content.uid, content.data, index_entries(content), kept)

    async def write(
        self,
        changes: Sequence[Put | Delete],
        operations: Sequence[SubOperation] = (),
        *,
        ignores_quota: bool = False,
    ) -> None:
        """Make changes without checking rights and without scheduling. Every write of objects ends here.

        After a Conflict, `collection` is the present one, and the caller reads again what it relies on.
        """
        try:
            self.collection = await self.collections.change(
                self.collection, changes, operations, ignores_quota=ignores_quota
            )
        except Conflict:
            self.collection = await self.collections.refreshed(self.collection)
            raise

    async def _change(
        self, name: str, new: CalendarObject | None, etag: str | None, schedules: bool
    ) -> Change:
        scheduler = self.scheduler if schedules else None
        change = await self._store(name, new, etag, scheduler)
        if scheduler is not None:
            await scheduler.follow(change)
        return change

    @retry_on_conflict
    async def _store(
        self, name: str, new: CalendarObject | None, etag: str | None, scheduler: Scheduler | None
    ) -> Change:
        old = next(iter(await self.get_many([name])), None)
        if old is None and new is None:
            raise NoSuchObject("the event does not exist")
        if etag is not None and etag not in ((old.etag, "*") if old else ("",)):
            raise ObjectChanged("the event has been changed meanwhile")
        # Otherwise nobody could remove what a former member has left in the calendar of a group.
        if old and old.is_masked and (new or self.access < Access.MANAGE):
            raise NotAllowed("this event is private")
        if old and new and old.uid != new.uid:
            raise UidTaken(name)  # RFC 4791, 5.3.2.1
        change = Change(self, name, old, new, dict(old.notes if old else {}))
        if scheduler is not None:
            await scheduler.prepare(change)
        written = self.as_put(name, change.new, change.notes) if change.new else Delete(name)
        await self.write([written], change.operations)
        return change

    async def _read(self, names: Iterable[str]) -> AsyncIterator[Item]:
        pace = Pace(self.collections.environment, free_steps=20)
        for some in chunks(names, _READ_AT_ONCE):
            for stored in await self.collections.objects(self.collection, some):
                await pace.step()
                if item := self._item(stored):
                    yield item

    def _item(self, stored: StoredObject) -> Item | None:
        data = stored.data
        is_private = not self.is_own and stored.notes.get(_AUTHOR, self.user) != self.user
        is_masked = is_private or self.access == Access.FREE_BUSY
        if is_masked:
            content = CalendarObject(data)
            if content.kind != "VEVENT" and self.access == Access.FREE_BUSY:
                return None
            data = content.times_only().data
        etag, notes = stored.etag + self._suffix, {} if is_masked else stored.notes
        return Item(stored.name, stored.uid, etag, stored.modified, data, notes, is_masked)

    @property
    def _suffix(self) -> str:
        return _TIMES_ONLY if self.access == Access.FREE_BUSY else ""


def _entry(item: Item) -> Entry:
    return Entry(item.name, item.etag, len(item.data), item.modified)
