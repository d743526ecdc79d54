"""A calendar as one user sees it. All reads and writes of objects go through here.

A private object is shown in full only to the owner of the calendar; in that of a group, to the member who has
made it private. Everybody else gets its times, and cannot change it. Each user has their own `alarms`.
Before these go into another owner's row, the user's own row names that owner, for export and deletion.

Calendars have a level below those of `base.rights`: a `CalendarView[BusyTimes]` may be that of somebody who
sees only when events take place. It masks what it returns; the stored objects need a `CalendarView[Read]`.

An *object* is one event, task or journal entry with all its occurrences. Its *notes* are metadata that the
server stores beside it. A calendar with a `SOURCE`, such as a subscription, is read-only for users.
"""

from __future__ import annotations

import re
from collections.abc import (
    AsyncIterator,
    Awaitable,
    Callable,
    Container,
    Coroutine,
    Iterable,
    Mapping,
    Sequence,
)
from contextlib import suppress
from datetime import UTC, tzinfo
from functools import cached_property, wraps
from math import inf
from typing import Any, Final, Generic, Protocol, TypeAlias, TypeVar, cast
from urllib.parse import quote

from attrs import define, evolve, field, frozen

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, Number, tr, trc
from penncloud.platform.scheduling.long_work import Pace, chunks, paced, paced_sorted
from penncloud.services.base.concurrency import gather, retry_on_conflict
from penncloud.services.base.rights import Edit, Level, Manage, NotAllowed, Read, Right
from penncloud.services.calendars.booked import without_visitor
from penncloud.services.calendars.cells import PERSONAL_ROWS, VISITED
from penncloud.services.calendars.ical.alarms import (
    OWNER,
    REMIND,
    alarm_entries,
    coming,
    displaced_alarms,
    has_alarms_of,
    may_have_others,
    seen_by,
    to_store,
)
from penncloud.services.calendars.ical.cards import keeping_place
from penncloud.services.calendars.ical.components import Component
from penncloud.services.calendars.ical.exclusions import deleted_keys, first_cut_off
from penncloud.services.calendars.ical.objects import KINDS, CalendarObject, UnsupportedComponent
from penncloud.services.calendars.ical.rules import TooManyRepetitions
from penncloud.services.calendars.ical.series import Occurrence
from penncloud.services.calendars.ical.times import parse_time, time_text
from penncloud.services.calendars.ical.todo_details import keep_clock_of_other, parent_of
from penncloud.services.calendars.notes_index import (
    AUDIENCE_KEY,
    document_urls,
    index_key,
    owner_of,
)
from penncloud.services.calendars.time_index import (
    candidates,
    first_tasks,
    index_entries,
    marked_if_empty,
    task_entries,
)
from penncloud.services.calendars.word_index import word_entries
from penncloud.services.collections.collections import (
    DEFAULT,
    MAX_OBJECT_BYTES,
    BadObject,
    Changes,
    Collection,
    Delete,
    Entry,
    Header,
    Label,
    Put,
    StoredObject,
    UidTaken,
    UnknownToken,
    etag_of,
)
from penncloud.services.collections.contents import Contents
from penncloud.services.collections.store import Collections
from penncloud.services.collections.trash import Trashed
from penncloud.services.identity.renamed_users import shown_name
from penncloud.services.identity.rows import is_guest
from penncloud.store.table import Conflict, StorageFailed, SubOperation, Table, Unavailable

# Keys of `Collection.properties`.
COLOR: Final = "color"  # such as #3366cc
ORDER: Final = "order"  # its position in the lists of apps
HIDDEN: Final = "hidden"  # "1" if the pages do not show its events
COMPONENTS: Final = "components"  # the kinds that it takes, with commas; without it, all
BOARD_COLUMNS: Final = "board-columns"  # see `board_columns`
SOURCE: Final = "source"  # where its objects come from, if users cannot change them
LINK: Final = "link"  # the secret of its public link
LINK_RIGHT: Final = "link-right"
REMINDED: Final = "reminded"  # "1" once somebody has `reader_reminders` in it
TITLE: Final = "title"  # only in `CalendarView.personal`, like the next
DESCRIPTION: Final = "description"
BOOKING_PREFIX: Final = "booking-"  # of the UID of an event that a visitor has booked
# Between the owner and the name in the key of a shared calendar.
SEPARATOR: Final = "~"
MAX_OCCURRENCES: Final = 20_000
# Keys of `Item.notes`.
ALIASES: Final = "aliases"  # with spaces: the addresses under which the owner replies to it
AUTHOR: Final = "author"  # who has made an object private
INVITED: Final = "invited"  # an attendee's copy, from `mail` or from the `cloud`
ORGANIZER: Final = "organizer"  # the address under which all who can change it send its messages
BINDINGS: Final = (
    "bindings"  # with spaces: who its local participants are, see `scheduling.bindings`
)
STAMP: Final = "stamp"  # the DTSTAMP of its last message, in Unix seconds
FIRST_UID: Final = "first-uid"  # that of the series from which it was split off
UNTOUCHED: Final = "untouched"  # the time at which mail has added it, until the user changes it
# Keys of `Label.notes`, besides `AUTHOR`.
PARENT: Final = "parent"  # the UID of the task whose subtask it is
ANNOUNCED: Final = "announced"  # "1" if its deletion has sent messages
START: Final = "start"  # that of an event, see `time_text`
OCCURRENCES: Final = "occurrences"  # their keys, with spaces, if the series itself has stayed
WITH_FOLLOWING: Final = "following"  # "1" if all later occurrences were deleted too
_TIMES_ONLY: Final = (
    "-t"  # ends ETags and tokens, so that apps read all again when the right changes
)
_READ_AT_ONCE: Final = 200
# For the occurrences that one change excludes. Each trash entry holds a copy of the series.
_KEYS_PER_ENTRY: Final = 100
_MAX_ENTRIES: Final = 9
_MAY_REPEAT: Final = re.compile(rb"^R(?:RULE|DATE)", re.IGNORECASE | re.MULTILINE)
FROM_CONTACTS: Final = "contacts"  # the `SOURCE` of birthdays
_DEFAULT_TITLE: Final = tr("Calendar")
BIRTHDAYS_TITLE: Final = tr("Birthdays")


# In a type, tells that no more than the right to see busy times has been checked.
BusyTimes: TypeAlias = object
_Checked_co = TypeVar("_Checked_co", bound=BusyTimes, covariant=True)
BIRTHDAY_OF: Final = "Birthday of "  # The titles that the cloud writes are stored in English.
BUSY: Final = trc("has no time", "Busy")


class NoSuchObject(PennCloudError):
    """The event, task or occurrence does not exist."""


class ObjectChanged(PennCloudError):
    """The object does not have the ETag that the caller expects."""


@frozen(slots=False)
class Item:
    """A stored calendar object as the user may see it. `is_masked`: everything but its times is hidden."""

    name: str
    uid: str
    etag: str
    modified: float
    data: bytes
    notes: Mapping[str, str]
    is_masked: bool = False
    header: Header | None = field(default=None, eq=False)  # for `Put.source`

    @cached_property
    def content(self) -> CalendarObject:
        return CalendarObject(self.data)

    def with_aliases(self, addresses: Iterable[str]) -> list[str]:
        """Add to a user's addresses the aliases under which the calendar's owner is invited."""
        return [*addresses, *self.notes.get(ALIASES, "").split()]


@frozen
class ShownOccurrence:
    """An occurrence with its object, and its times in Unix seconds."""

    item: Item
    occurrence: Occurrence
    start_s: float
    end_s: float


@define
class Change:
    """A write of one object. `old` is None for a new or damaged object. `new` is None for a deletion."""

    view: CalendarView[Edit]
    name: str
    old: Item | None
    new: CalendarObject | None
    notes: dict[str, str]  # stored beside `new`; at first, those of `old`
    operations: list[SubOperation] = field(factory=list)  # on the owner's row, in the same mutation
    stored: Put | None = None  # once `new` is written


class Scheduler(Protocol):
    async def prepare(self, change: Change) -> None:
        """Refuse or alter a change before it is stored. This is repeated after a conflict."""

    async def follow(self, change: Change) -> None:
        """React to a stored calendar change, for example by delivering its invitations or replies."""

    async def forget(self, view: CalendarView[Manage]) -> None:
        """Prepare the deletion of a whole calendar."""


def retry_on_change[**P, T](
    function: Callable[P, Coroutine[Any, Any, T]],
) -> Callable[P, Coroutine[Any, Any, T]]:
    """Decorate a function that reads an object and writes it with that ETag, to repeat it on ObjectChanged.

    Replies change a meeting at any time, which must not fail a request that names no ETag.
    """

    @wraps(function)
    @retry_on_conflict
    async def retrying(*args: P.args, **kwargs: P.kwargs) -> T:
        try:
            return await function(*args, **kwargs)
        except ObjectChanged as error:
            raise Conflict(0, None) from error

    return retrying


def calendar_path(view: CalendarView[BusyTimes]) -> str:
    return f"/calendar/{quote(view.shown_key, safe='')}"


def event_url(
    view: CalendarView[BusyTimes], name: str, key: str = "", action: str = "events"
) -> str:
    """Return the URL of an event, of its occurrence `key`, or of an action on it."""
    path = f"{calendar_path(view)}/{action}/{quote(name, safe='')}"
    return f"{path}?at={key}" if key else path


def event_title(
    view: CalendarView[BusyTimes], item: Item, event: Component, max_chars: int | None = None
) -> str:
    """Return the title to show: a translatable message, the author's text, or "" for an untitled event."""
    if item.is_masked:
        return BUSY
    title = event.text("SUMMARY")[:max_chars].strip()
    if title.startswith(BIRTHDAY_OF) and view.has_birthdays:
        return tr("Birthday of {name}", name=title.removeprefix(BIRTHDAY_OF))
    return title


def name_for(uid: str) -> str:
    """Return the resource name for an object that was not created by a CalDAV client."""
    return etag_of(uid.encode()) + ".ics"


@define
class CalendarView(Generic[_Checked_co]):
    """One user's access to one calendar, for one request. Every method raises Unavailable.

    collection: as it was last read or written. is_of_group: its owner is a group.
    right: `NONE` for a user who sees only busy times.
    personal: the properties that the user has chosen for the calendar of somebody else.
    """

    _collections: Collections
    _table: Table
    _scheduler: Scheduler | None
    _reminder_zone: Callable[[str], Awaitable[tzinfo]]
    _owner_username: str
    user: str
    collection: Collection
    right: Right
    is_of_group: bool = False
    personal: dict[str, str] = field(factory=dict)
    is_of_own_group: bool = False  # The user is a member of the group whose calendar it is.

    @property
    def owner(self) -> str:
        return self.collection.owner

    @property
    def is_own(self) -> bool:
        return self.collection.owner == self.user

    @property
    def key(self) -> str:
        """The calendar's name in the user's URLs. It is one path segment."""
        return ("" if self.is_own else self.owner + SEPARATOR) + self.collection.name

    @property
    def shown_key(self) -> str:
        """The `key` with the owner's current username, for the URLs of pages. Apps keep the `key`."""
        return ("" if self.is_own else shown_name(self.owner) + SEPARATOR) + self.collection.name

    @property
    def title(self) -> str:
        """The calendar's title. For a shared calendar it includes the owner, as apps show only titles."""
        title = self.collection.title or self.collection.name
        if self.is_own or TITLE in self.personal:
            return self.personal.get(TITLE, title)
        is_plain = self.collection.name == DEFAULT and title == self._collections.default_title
        return self.owner if self.is_of_group and is_plain else f"{title} ({self._owner_username})"

    @property
    def shown_title(self) -> str:
        """The `title` for pages. A default title is a translatable message."""
        given, title = BIRTHDAYS_TITLE if self.has_birthdays else _DEFAULT_TITLE, self.title
        if self.collection.name != DEFAULT and not self.has_birthdays:
            return title
        if title == f"{given} ({self._owner_username})":
            return Listed.of((given, f"({self._owner_username})"), " ")
        return given if title == given else title

    @property
    def list_title(self) -> str:
        """The calendar's title when it is shown as a task list."""
        is_first = self.is_own and self.collection.name == DEFAULT
        return tr("My tasks") if is_first and self.title == _DEFAULT_TITLE else self.shown_title

    @property
    def has_birthdays(self) -> bool:
        return self.collection.properties.get(SOURCE) == FROM_CONTACTS

    @property
    def description(self) -> str:
        return self.personal.get(DESCRIPTION, self.collection.description if self.can_read else "")

    @property
    def properties(self) -> Mapping[str, str]:
        """The properties that apply to the user. Only the owner sees secrets such as `LINK` and `SOURCE`."""
        stored = self.collection.properties
        if self.is_own:
            return stored
        return {key: stored[key] for key in (COLOR, COMPONENTS) if key in stored} | {
            **self.personal
        }

    @property
    def color(self) -> str:
        return self.properties.get(COLOR, "")

    @property
    def is_hidden(self) -> bool:
        return bool(self.properties.get(HIDDEN))

    @property
    def whose(self) -> str:
        """The name that tags the user's alarms in stored events: `OWNER` in the user's own calendar.

        In other calendars, it is the username. See `alarms`.
        """
        return OWNER if self.is_own else self.user

    @property
    def host(self) -> str:
        """The organizer of the meetings that the user creates here."""
        return self.user if self.is_of_group else self.owner

    @property
    def kinds(self) -> Sequence[str]:
        return self.collection.properties.get(COMPONENTS, ",".join(KINDS)).split(",")

    @property
    def environment(self) -> Environment:
        return self._collections.environment

    @property
    def can_read(self) -> bool:
        return self.right >= Right.READ

    @property
    def can_manage(self) -> bool:
        return self.right >= Right.MANAGE

    @property
    def can_write(self) -> bool:
        return self.right >= Right.EDIT and SOURCE not in self.collection.properties

    @property
    def token(self) -> str:
        """The current sync token of the calendar."""
        return self.collection.token + self._suffix

    def require(self, level: type[Level]) -> CalendarView[Level]:
        """Check that the user has a right, and return the view typed with it. Raises NotAllowed.

        `Edit` is also refused if the calendar has a `SOURCE`.
        """
        if self.right < level.right or (level.right == Right.EDIT and not self.can_write):
            title = self.shown_title
            refusals = {
                Right.READ: tr(
                    "you see only free/busy information for the calendar “{title}”", title=title
                ),
                Right.EDIT: tr("you cannot change the calendar “{title}”", title=title),
                Right.MANAGE: tr(
                    "only its owner can do this with the calendar “{title}”", title=title
                ),
            }
            raise NotAllowed(refusals[level.right])
        return cast("CalendarView[Level]", self)

    def stored(self: CalendarView[Read]) -> Contents:
        """Return the unmasked objects and indexes, with the private events and alarms of all users."""
        return self._contents

    async def refresh(self) -> Collection:
        """Read the collection again. Raises NoSuchCollection."""
        self.collection = await self._collections.refreshed(self.collection)
        return self.collection

    async def configure(self: CalendarView[Manage], **settings: Any) -> None:
        """Change the calendar's settings, see `Collections.update`."""
        self.collection = await self._collections.update(self.collection, **settings)

    async def remove(self: CalendarView[Manage], label: Label | None = None) -> str:
        """Delete the calendar's stored collection only. `Calendars.delete` also ends shares and meetings."""
        return await self._collections.delete(self.collection, label)

    async def get(self, name: str) -> Item:
        """Return the object with this name. Raises NoSuchObject."""
        for item in await self.get_many([name]):
            return item
        raise NoSuchObject(tr("the event does not exist"))

    async def get_many(self, names: Iterable[str]) -> list[Item]:
        """Return the objects with these names, skipping missing ones. See `Contents.objects`."""
        names = list(names)
        if len(names) == 1:
            found = map(self._item, await self._contents.objects(names))
            return [each for each in found if each]
        return [item async for item in self._read(names)]

    async def damaged_entry(self, name: str) -> Entry | None:
        """Return the entry of an object if it is damaged, and the user may read the calendar."""
        return await self._contents.damaged_entry(name) if self.can_read else None

    async def find(self, uid: str) -> Item | None:
        names = await self._contents.names_of([uid])
        return next(iter(await self.get_many(names.values())), None)

    async def items(self) -> AsyncIterator[Item]:
        pace = Pace(self.environment, free_steps=20)
        async for stored in self._contents.all_objects():
            await pace.step()
            if item := self._item(stored):
                yield item

    async def of_kind(self, kind: str, zone: tzinfo) -> AsyncIterator[Item]:
        """Yield the objects of one of the `KINDS`, also those without any occurrence."""
        found = await self._candidates(-inf, inf, zone, kind)
        async for item in self._read(found):
            yield item

    async def tasks(self: CalendarView[Read], limit: int, *, are_done: bool) -> list[Item]:
        """Return up to `limit` open tasks by due date or, with `are_done`, the latest completed tasks.

        Some can be masked.
        """
        if not self.collection.count:
            return []
        return [
            x async for x in self._read(await first_tasks(self._contents, limit, are_done=are_done))
        ]

    async def entries(self) -> AsyncIterator[Entry]:
        """Yield name and ETag of each object. The `size` of a private object includes its hidden parts."""
        if self.can_read:
            async for entry in self._contents.entries():
                yield entry
        else:
            async for item in self.items():
                yield _entry(item)

    async def changes(self, token: str, limit: int) -> Changes:
        """Return the changes since a sync token, as the user may see them. See `Contents.changes`."""
        if token and not token.endswith(self._suffix):
            raise UnknownToken(tr("the sync token is unknown"))
        found = await self._contents.changes(token.removesuffix(self._suffix), limit)
        if self.can_read:
            return found
        seen = {x.name: _entry(x) async for x in self._read(x.name for x in found.entries)}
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
        found = await self._candidates(start_s, end_s, zone, kind)
        async for item in self._read(found):
            try:
                is_in_range = found[item.name] or item.content.overlaps(start_s, end_s, zone)
            except TooManyRepetitions:
                is_in_range = True
            if is_in_range:
                yield item

    async def occurrences(
        self, start_s: float, end_s: float, zone: tzinfo = UTC
    ) -> list[ShownOccurrence]:
        """Return the occurrences in a range in order, also cancelled ones. Raises TooManyRepetitions."""
        return (await self.occurrences_and_tasks(start_s, end_s, zone, ()))[0]

    async def occurrences_and_tasks(
        self,
        start_s: float,
        end_s: float,
        zone: tzinfo,
        due: Sequence[tuple[float, float]],
        task_etags: Container[str] = (),
    ) -> tuple[list[ShownOccurrence], list[Item]]:
        """Return the event occurrences in a time range, and the first open tasks due in each range of `due`.

        For these ranges, dates and floating times count as UTC. `task_etags` are known to be those of
        tasks, which then are not parsed.
        """
        environment, shown, tasks = self.environment, list[ShownOccurrence](), list[Item]()
        found = await self._candidates(start_s, end_s, zone, "VEVENT", due if self.can_read else ())
        async for item in self._read(found):
            if item.etag in task_etags or item.content.kind == "VTODO":
                tasks += [] if item.is_masked else [item]
                continue
            async for each in paced(environment, item.content.occurrences(start_s, end_s, zone)):
                shown.append(ShownOccurrence(item, each, *each.span(zone)))
                if len(shown) > MAX_OCCURRENCES:
                    raise TooManyRepetitions(
                        tr(
                            "this period has more than {limit} events",
                            limit=Number(MAX_OCCURRENCES, has_commas=True),
                        )
                    )
        shown = await paced_sorted(environment, shown, lambda x: (x.start_s, x.end_s, x.item.name))
        return shown, tasks

    async def put(
        self: CalendarView[Edit],
        name: str,
        content: CalendarObject,
        etag: str | None = None,
        *,
        schedules: bool = True,
        moved: StoredObject | None = None,
        source: Header | None = None,
        deleted_from: str | None = None,
    ) -> Item:
        """Store an object, and return it. Its `data` differs from that of `content` if scheduling changed it.

        etag: the ETag that the stored object must have; "" if there must be none, "*" for any.
        moved: the same object at its former place with this owner, whose notes and alarms it keeps.
        source: see `Put.source`.
        deleted_from: the key of the occurrence from which on the series goes to the trash, or ""
            for none. By default, it is the first one that an earlier end removes.
        Raises NotAllowed, ObjectChanged, BadObject, NoSuchCollection and QuotaExceeded.
        """
        self.require(Edit)  # Not even a manager can change a calendar with a `SOURCE`.
        self.check(content)
        change = await self._change(
            name, content, etag, schedules, moved, source=source, deleted_from=deleted_from
        )
        # A room has answered by now.
        for item in await self.get_many([name]) if change.operations else ():
            return item
        assert change.stored is not None
        stored, now = change.stored.data, self.environment.now()
        data = seen_by(stored, self.whose)
        header = change.old.header if change.old else None
        return Item(
            name=name,
            uid=content.uid,
            etag=etag_of(stored),
            modified=now,
            data=data,
            notes=change.notes,
            header=header,
        )

    async def delete(
        self: CalendarView[Edit],
        name: str,
        etag: str | None = None,
        *,
        schedules: bool = True,
        is_final: bool = False,
    ) -> None:
        """Move an object to the trash. `is_final`: keep nothing, as after a move.

        Raises NotAllowed, NoSuchObject, ObjectChanged and NoSuchCollection.
        """
        self.require(Edit)  # Not even a manager can change a calendar with a `SOURCE`.
        await self._change(name, None, etag, schedules, is_final=is_final)

    def can_change(self, item: Item) -> bool:
        """Return whether the user can change an object. Only the rights of a guest need it parsed."""
        is_withheld = item.is_masked or (
            is_guest(self.user) and not self._suits_guest(item.content)
        )
        return self.can_write and not is_withheld

    @property
    def shows_tasks(self) -> bool:
        """Whether the user can open its tasks. Guests can only open those of their own groups."""
        return self.is_of_own_group or not is_guest(self.user)

    def _suits_guest(self, content: CalendarObject) -> bool:
        if content.kind != "VTODO":
            return _is_plain(content)
        # Without an organizer, its attendees are assignees, who get no mail.
        sends_mail = any(x.get("ORGANIZER") or x.named("VALARM") for x in content.components)
        return self.is_of_own_group and not content.is_private and not sends_mail

    def check_guest(self, content: CalendarObject) -> None:
        """Raise NotAllowed if a guest writes others' tasks, or anything with invitations, alarms or privacy.

        Otherwise a guest could send mail in the owner's name, and learn who has an account or time.
        """
        if is_guest(self.user) and not self._suits_guest(content):
            raise NotAllowed(
                tr(
                    "guests cannot change tasks outside their groups,"
                    " or items that have attendees or reminders or are private"
                )
            )

    def check(self, content: CalendarObject) -> None:
        """Raise BadObject or NotAllowed unless the user can store an object here."""
        content.check()
        self.check_guest(content)
        if content.kind not in self.kinds:
            raise UnsupportedComponent(
                tr(
                    "the calendar “{title}” does not accept {kind}",
                    title=self.shown_title,
                    kind=content.kind,
                )
            )
        if content.is_private and not self.is_own and not self.is_of_group:
            raise NotAllowed(tr("only the owner of a calendar can have private events in it"))

    def as_put(
        self,
        name: str,
        content: CalendarObject,
        notes: Mapping[str, str] | None = None,
        replaced: bytes = b"",
        *,
        source: Header | None = None,
    ) -> Put:
        """Prepare an event or task for `write`: return it as a validated `Put` with its index entries.

        replaced: the stored data with this name, from which it takes the alarms of other users.
        """
        content = to_store(content, self.whose, replaced)
        kept = {key: value for key, value in (notes or {}).items() if key != AUTHOR}
        if content.is_private:
            kept[AUTHOR] = self.user if not self.is_own else (notes or {}).get(AUTHOR, self.user)
        index = (
            index_entries(content)
            | alarm_entries(content)
            | task_entries(content)
            | word_entries(content, kept.get(AUTHOR, ""))
        )
        if AUDIENCE_KEY in kept and owner_of(kept[AUDIENCE_KEY]) != self.owner:
            del kept[AUDIENCE_KEY]
        if AUDIENCE_KEY in kept and document_urls(content):
            index[index_key(kept[AUDIENCE_KEY])] = b""
        return Put(name, content.uid, content.data, index, kept, source=source)

    async def write(
        self: CalendarView[Edit],
        changes: Sequence[Put | Delete],
        operations: Sequence[SubOperation] = (),
        *,
        ignores_quota: bool = False,
    ) -> None:
        """Write changes without scheduling, even if the calendar has a `SOURCE`. All writes end up here.

        After a Conflict, `collection` is the current one, and the caller reads again what it relies on.
        """
        jobs, now = self._collections.jobs, self.environment.now()
        indexes = (each.index for each in changes if isinstance(each, Put))
        alarms = {(self.owner if x == OWNER else x, due_s) for x, due_s in coming(indexes, now)}
        if REMINDED in self.collection.properties:
            alarms.add((self.owner, inf))
        await gather(jobs.expect_change(REMIND, user) for user in sorted({x for x, _ in alarms}))
        if not self.is_own and any(map(self._is_personal, changes)):
            await PERSONAL_ROWS.open(self._table, self.user).mark(VISITED[self.owner])
        try:
            self.collection = await self._collections.change(
                marked_if_empty(self.collection), changes, operations, ignores_quota=ignores_quota
            )
        except Conflict:
            await self.refresh()
            raise
        for user in sorted({x for x, due_s in alarms if now <= due_s < now + REMIND.delay_s}):
            with suppress(Unavailable, StorageFailed):  # Then the run above sends it a little late.
                await jobs.schedule(REMIND, user)

    def _is_personal(self, change: Put | Delete) -> bool:
        """Return whether a change stores a private event or alarms, which are deleted with the user."""
        return isinstance(change, Put) and (
            AUTHOR in change.notes or has_alarms_of(change.data, self.user)
        )

    async def _change(
        self: CalendarView[Edit],
        name: str,
        new: CalendarObject | None,
        etag: str | None,
        schedules: bool,
        moved: StoredObject | None = None,
        *,
        source: Header | None = None,
        is_final: bool = False,
        deleted_from: str | None = None,
    ) -> Change:
        scheduler = self._scheduler if schedules else None
        change = await self._store(
            name,
            new,
            etag,
            scheduler,
            moved,
            source=source,
            is_final=is_final,
            deleted_from=deleted_from,
        )
        if scheduler is not None and (change.old or change.new):
            await scheduler.follow(change)
        return change

    @retry_on_conflict
    async def _store(
        self: CalendarView[Edit],
        name: str,
        new: CalendarObject | None,
        etag: str | None,
        scheduler: Scheduler | None,
        moved: StoredObject | None,
        *,
        source: Header | None,
        is_final: bool,
        deleted_from: str | None,
    ) -> Change:
        found = await self._contents.find(name)
        stored = found if isinstance(found, StoredObject) else None
        damaged = found if isinstance(found, Entry) else None
        old = self._item(stored) if stored else None
        present = old or damaged
        if present is None and new is None:
            raise NoSuchObject(tr("the event does not exist"))
        if etag is not None and etag not in ((present.etag, "*") if present else ("",)):
            raise ObjectChanged(tr("the event has been changed in the meantime"))
        if damaged:
            self.require(Manage)  # It may be private.
        # Managers can delete private events, because their authors may have left the group.
        if old and old.is_masked and (new or not self.can_manage):
            raise NotAllowed(tr("this event is private"))
        if old and is_guest(self.user):
            self.check_guest(old.content)
        if old and new and old.uid != new.uid:
            raise UidTaken(name)  # RFC 4791, 5.3.2.1
        if old and new:
            new = keeping_place(old.data, new)
        change = Change(self, name, old, new, dict(old.notes if old else {}))
        if moved is not None:
            change.notes = {key: each for key, each in moved.notes.items() if key != UNTOUCHED}
        if scheduler is not None and (old or new):
            await scheduler.prepare(change)
        if change.new:
            earlier = moved or stored
            replaced = await self._keeping_clocks(earlier.data, change.new) if earlier else b""
            source = moved.header if moved else source
            change.stored = self.as_put(name, change.new, change.notes, replaced, source=source)
            if stored:
                labels = _deleted_parts(change, stored, deleted_from)
                change.stored = evolve(change.stored, labels=labels)
        label = None
        if stored and not new and not is_final:
            label = _label(stored, is_announced=bool(change.operations))
        await self.write([change.stored or Delete(name, label)], change.operations)
        return change

    async def _keeping_clocks(self, replaced: bytes, new: CalendarObject) -> bytes:
        """Return a task's stored data with other users' alarms adjusted to keep their time of day.

        That is needed when a task gains or loses a time.

        The result is the `replaced` argument of `as_put`.
        """
        if new.kind != "VTODO" or not may_have_others(replaced, self.whose):
            return replaced
        # It is read again, because its components can share their alarms.
        merged = CalendarObject(to_store(new, self.whose, replaced).data)
        for user, alarms in displaced_alarms(CalendarObject(replaced), merged, self.whose).items():
            zone = await self._reminder_zone(self.owner if user == OWNER else user)
            for each in alarms:
                keep_clock_of_other(each, zone)
        return merged.calendar.encode()

    async def _candidates(
        self,
        start_s: float,
        end_s: float,
        zone: tzinfo,
        kind: str,
        due: Sequence[tuple[float, float]] = (),
    ) -> dict[str, bool]:
        return await candidates(self._contents, start_s, end_s, zone=zone, kind=kind, due=due)

    async def _read(self, names: Iterable[str]) -> AsyncIterator[Item]:
        """Yield the objects with these names, skipping missing and damaged ones."""
        pace = Pace(self.environment, free_steps=20)
        for some in chunks(names, _READ_AT_ONCE):
            for stored in await self._contents.readable_objects(some):
                await pace.step()
                if item := self._item(stored):
                    yield item

    def _item(self, stored: StoredObject) -> Item | None:
        if not self.user and UNTOUCHED in stored.notes:
            return None  # Otherwise anybody could publish a text at a public link by sending mail.
        data = stored.data
        is_private = not self.is_own and stored.notes.get(AUTHOR, self.user) != self.user
        is_masked = is_private or not self.can_read
        if is_masked:
            content = CalendarObject(data)
            if content.kind != "VEVENT" and not self.can_read:
                return None
            data = content.times_only().data
        else:
            data = seen_by(data, self.whose)
            if not self.user and stored.uid.startswith(BOOKING_PREFIX):
                data = without_visitor(data)
        etag, notes = stored.etag + self._suffix, {} if is_masked else stored.notes
        header = None if is_masked else stored.header
        return Item(
            name=stored.name,
            uid=stored.uid,
            etag=etag,
            modified=stored.modified,
            data=data,
            notes=notes,
            is_masked=is_masked,
            header=header,
        )

    @property
    def _contents(self) -> Contents:
        return self._collections.contents(self.collection)

    @property
    def _suffix(self) -> str:
        return "" if self.can_read else _TIMES_ONLY


def is_private(trashed: Trashed, user: str) -> bool:
    """Return whether a deleted object is somebody else's private event."""
    return user not in (trashed.owner, trashed.label.notes.get(AUTHOR, user))


def _deleted_parts(change: Change, stored: StoredObject, deleted_from: str | None) -> list[Label]:
    """Return the labels of the trash entries for the occurrences that a change removes from a series."""
    old, new = change.old, change.new
    if old is None or new is None or new.kind != "VEVENT":
        return []
    # This spares the edit of a single event from parsing the old version.
    if not (deleted_from or new.main.get("EXDATE") or _MAY_REPEAT.search(old.data)):
        return []
    entries = min(_MAX_ENTRIES, max(1, MAX_OBJECT_BYTES // len(stored.data)))
    keys = deleted_keys(old.content, new, entries * _KEYS_PER_ENTRY)
    if deleted_from is None:
        deleted_from = first_cut_off(old.content, new)
    is_announced = bool(change.operations)
    labels = []
    if deleted_from:
        position = old.content.series.position
        keys = [x for x in keys if position(parse_time(x)) < position(parse_time(deleted_from))]
        labels.append(
            _label(stored, [deleted_from], is_announced=is_announced, with_following=True)
        )
    for some in chunks(keys, _KEYS_PER_ENTRY):
        labels.append(_label(stored, some, is_announced=is_announced))
    return labels


def _label(
    stored: StoredObject,
    keys: Sequence[str] = (),
    *,
    is_announced: bool,
    with_following: bool = False,
) -> Label:
    content = CalendarObject(stored.data)
    first = None
    if content.kind == "VEVENT":
        with suppress(BadObject):  # Whatever is stored can be deleted.
            first = content.find(keys[0] if keys else "")
    notes = {
        START: time_text(first.start) if first else "",
        OCCURRENCES: " ".join(keys),
        WITH_FOLLOWING: "1" if with_following else "",
        AUTHOR: stored.notes.get(AUTHOR, ""),
        PARENT: parent_of(content)[:1000],
        ANNOUNCED: "1" if is_announced else "",
    }
    kept = {key: value for key, value in notes.items() if value}
    return Label(content.kind, label_title(content), kept)


def label_title(content: CalendarObject) -> str:
    """Return the title under which the trash lists an object."""
    return " ".join(content.main.text("SUMMARY")[:200].split())


def _entry(item: Item) -> Entry:
    return Entry(item.name, item.etag, len(item.data), item.modified)


def _is_plain(content: CalendarObject) -> bool:
    involves_people = any(
        x.get("ATTENDEE") or x.get("ORGANIZER") or x.named("VALARM") for x in content.components
    )
    return content.kind == "VEVENT" and not content.is_private and not involves_people
