"""Lists, opens, creates and deletes the calendars of users and groups, and checks access to them.

A grant names a calendar by its id, so it does not pass to a later one with the same name. `Grants` knows the
rights to read and to edit; the right to see only busy times is a grant of a second item, see `busy_item`.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from datetime import tzinfo
from functools import partial
from typing import Final, NamedTuple

import msgspec
from attrs import evolve, field, frozen

from penncloud.platform.cache import ENTRY_BYTES
from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import both, gather, retry_on_conflict
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import Row, RowCache
from penncloud.services.base.rights import Manage, Right
from penncloud.services.calendars.cells import (
    CALENDAR_ROWS,
    LINK_ROW,
    LINKS,
    PERSONAL,
    PERSONAL_ROWS,
    VISITED,
)
from penncloud.services.calendars.ical.components import clean_text
from penncloud.services.calendars.kept_shares import share_notes
from penncloud.services.calendars.links import CALENDAR_LINK, link_of
from penncloud.services.calendars.notes_index import audiences_of_owner
from penncloud.services.calendars.view import (
    COLOR,
    DESCRIPTION,
    LINK,
    LINK_RIGHT,
    SEPARATOR,
    TITLE,
    BusyTimes,
    CalendarView,
    Item,
    NoSuchObject,
    Scheduler,
)
from penncloud.services.collections.collections import (
    DEFAULT,
    BadCollection,
    Collection,
    Label,
    NoSuchCollection,
    check_settings,
)
from penncloud.services.collections.store import Collections
from penncloud.services.common import Common
from penncloud.services.cooperation import SharedDocuments
from penncloud.services.identity.accounts import is_valid_name
from penncloud.services.identity.grants import Grant
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.profiles import find_zone
from penncloud.services.identity.rows import is_guest

FEATURE: Final = "calendars"
CLEANUP: Final = JobKind(
    "calendars-cleanup", "Removes deleted calendars, and forgets old deletions.", is_per_owner=True
)
# No key of a shared calendar is one of these, because it begins with the name of an owner.
_OWN: Final = "/own"
_SHARED: Final = "/shared"
ROOMS: Final = "_rooms"  # owns the calendars of rooms, which every user can read
SHOWN_ROOMS: Final = "rooms"  # a property of a user's default calendar: names, with spaces
# Keys of a calendar's `Label.notes`.
LAST_CHANGE: Final = "last-change"  # its `sequence` before its meetings were canceled
SHARED: Final = "shared"  # "1" if it had shares
MAX_TITLE_CHARACTERS: Final = 200
MAX_PERSONAL_BYTES: Final = 16_000
_LINKING_S: Final = 600  # the longest time from the entry of a link to the link itself
_KEPT_BYTES: Final = 8 * 1024 * 1024
_COLOR: Final = re.compile(r"#[0-9a-fA-F]{6}(?:[0-9a-fA-F]{2})?")


def busy_item(collection: Collection) -> str:
    """Return the item name under which grants of free/busy access to a calendar are stored."""
    return f"{collection.id}:busy"


@frozen
class SettingsChange:
    """A change of a calendar's title, description or properties, as passed to `Calendars.update`."""

    title: str | None = None
    description: str | None = None
    properties: Mapping[str, str | None] = field(factory=dict)


_Decide = Callable[[CalendarView[BusyTimes]], SettingsChange]


class _SharedCalendar(NamedTuple):
    collection: Collection
    right: Right
    is_of_group: bool
    is_of_own_group: bool


class Calendars:
    """The service that opens and manages calendars. Every method raises Unavailable.

    `scheduler` returns the hook of each view's `put` and `delete`. It is lazy, as it opens calendars itself.
    """

    def __init__(self, common: Common, scheduler: Callable[[], Scheduler]) -> None:
        self._common = common
        self._scheduler = scheduler
        self.collections = Collections(
            table=common.table,
            environment=common.environment,
            quotas=common.quotas,
            jobs=common.jobs,
            feature=FEATURE,
            rows=CALENDAR_ROWS,
            cleanup=CLEANUP,
            default_title="Calendar",
        )
        # By the user, and by the key of one shared calendar, `_OWN` or `_SHARED`.
        self._seen: RowCache[tuple[str, str], Sequence[CalendarView[BusyTimes]]] = RowCache(
            "visible_calendars", common.table, _KEPT_BYTES, common.environment.now, _size_of
        )

    async def of(self, user: str) -> list[CalendarView[BusyTimes]]:
        """Return all calendars that a user sees: the default one, the user's others, then shared ones."""
        # Cached apart, so that a change of an own event does not check the calendars of all groups again.
        own_and_rooms, shared = await self._seen.get_many(
            {
                (user, _OWN): partial(self._read_own_and_rooms, user),
                (user, _SHARED): partial(self._shared_with, user),
            }
        )
        own = [each for each in own_and_rooms if each.owner == user]
        views = [*own, *shared, *own_and_rooms[len(own) :]]
        if not self._common.parts.is_on("contacts"):
            views = [each for each in views if not each.has_birthdays]
        # Copies, because a view follows its own writes.
        return [evolve(each) for each in views]

    async def of_owner(self, user: str, owner: str) -> list[CalendarView[BusyTimes]]:
        """Return the calendars of one user or group that a user sees."""
        if owner == user and not is_guest(user):
            return [*await self.owned_by(user)]
        if not is_valid_name(owner):
            return []
        (shared,) = await self._common.reads.map(self._shared_by, [(owner, None)], user)
        return await self._with_personal(user, shared)

    async def _read_own_and_rooms(self, user: str) -> list[CalendarView[BusyTimes]]:
        if is_guest(user):
            return []
        own = await self.owned_by(user)
        shown = own[0].collection.properties.get(SHOWN_ROOMS, "").split()
        rooms = [x for x in await self.collections.all(ROOMS) if x.name in shown] if shown else []
        return [*own, *await gather(self._room(user, each) for each in rooms)]

    async def reminder_zone(self, user: str) -> tzinfo:
        """Return the zone in which a user's alarms for dates and floating times are due."""
        settings = await self._common.notifications.settings(user)
        person = await self._common.people.get(user)
        return find_zone(person.time_zone or settings.browser_zone) or person.zone

    async def shows_events(self, view: CalendarView[Manage]) -> bool:
        """Return whether a calendar is shared or published with more than free/busy access."""
        calendar = view.collection
        if LINK in calendar.properties and calendar.properties.get(LINK_RIGHT) == "read":
            return True
        return await self._common.grants.has_grants(FEATURE, view.owner, calendar.id)

    async def owned_by(self, owner: str) -> list[CalendarView[Manage]]:
        """Return the calendars of a user or group with all rights, as their owner sees them."""
        return [self.owned(x) for x in await self.collections.all(owner)]

    async def deleted_of(self, owner: str) -> list[CalendarView[Manage]]:
        """Return an owner's calendars that are in the trash, in the same form as `owned_by`."""
        return [self.owned(x) for x in await self.collections.trash(owner).collections()]

    async def as_owner(self, owner: str, name: str = DEFAULT) -> CalendarView[Manage]:
        """Open a calendar with its owner's rights, as jobs and commands do. Raises NoSuchCollection."""
        return self.owned(await self.collections.get(owner, name))

    def for_visitor(
        self, collection: Collection, *, shows_details: bool, is_of_group: bool
    ) -> CalendarView[BusyTimes]:
        """Return a calendar for somebody whose public link has been checked."""
        right = Right.READ if shows_details else Right.NONE
        return self._view("", collection, right, is_of_group=is_of_group)

    async def visited(self, user: str) -> AsyncIterator[CalendarView[Manage]]:
        """Yield other owners' calendars that may hold a user's alarms or private events, like `owned_by`."""
        async for mark in self._personal_row(user).scan(VISITED):
            for view in await self.owned_by(mark.key):
                yield view

    async def open(self, user: str, key: str = DEFAULT) -> CalendarView[BusyTimes]:
        """Return the calendar with a `CalendarView.key`. Raises NoSuchCollection."""
        owner, separator, name = key.partition(SEPARATOR)
        owner = self._common.renamed.key(owner)
        is_user = user and not is_guest(user)
        if is_user and not separator:
            return await self.as_owner(user, key)
        if is_user and owner == ROOMS and name != DEFAULT:
            return await self._room(user, await self.collections.get(ROOMS, name))
        if owner != user and is_valid_name(owner):
            read = partial(self._read_shared, user, owner, name)
            for view in await self._seen.get((user, key), read):
                return evolve(view)
        raise NoSuchCollection(tr("“{key}” does not exist", key=key))

    async def find(self, user: str, uid: str) -> tuple[CalendarView[BusyTimes], Item]:
        """Return the copy of an event that reveals the most details to a user. Raises NoSuchObject."""
        views = [each for each in await self.of(user) if each.collection.count]
        items = await gather(each.find(uid) for each in views)
        found = [(view, item) for view, item in zip(views, items, strict=True) if item]
        if not found:
            raise NoSuchObject(
                tr("this event does not exist, or is in no calendar that you can see")
            )
        return min(found, key=lambda each: each[1].is_masked)

    async def _read_shared(self, user: str, owner: str, name: str) -> list[CalendarView[BusyTimes]]:
        try:
            collection = await self.collections.get(owner, name)
        except NoSuchCollection:
            return []  # The error is the same as for a user without access.
        return [view] if (view := await self.seen_by(user, collection)) else []

    async def create(
        self,
        user: str,
        title: str,
        *,
        name: str = "",
        description: str = "",
        properties: Mapping[str, str] | None = None,
        source: Collection | None = None,
    ) -> CalendarView[Manage]:
        """Create a calendar of the user. Raises BadCollection."""
        if SEPARATOR in name:
            raise BadCollection(
                tr("the name of a calendar cannot contain “{separator}”", separator=SEPARATOR)
            )
        collection = await self.collections.create(
            user,
            name,
            source=source,
            title=_checked_title(title or name),
            description=clean_text(description),
            properties=_checked_properties(properties or {}),
        )
        return self.owned(collection)

    async def update(
        self,
        view: CalendarView[BusyTimes],
        *,
        title: str | None = None,
        description: str | None = None,
        properties: Mapping[str, str | None] | None = None,
    ) -> None:
        """Change the given settings of a calendar; None removes a property. Raises BadCollection.

        For the calendar of somebody else, this changes only what the user sees.
        """
        await self.edit(view, lambda _: SettingsChange(title, description, properties or {}))

    @retry_on_conflict
    async def edit(self, view: CalendarView[BusyTimes], decide: _Decide) -> None:
        """Like `update`, but `decide` computes the change from the calendar's current settings."""
        if not view.is_own:
            await self._update_personal(view, decide)
            return
        old = await view.refresh()
        change = decide(view)
        title, description = change.title, change.description
        await view.require(Manage).configure(
            title=old.title if title is None else _checked_title(title),
            description=old.description if description is None else clean_text(description),
            properties=_checked_properties({**old.properties, **change.properties}),
        )

    async def delete(self, opened: CalendarView[BusyTimes]) -> str:
        """Move a calendar to the trash, end its shares, and cancel its meetings.

        Rooms and calendars with a `SOURCE` are not kept. Return its key in the trash, or "".
        Raises NotAllowed, BadCollection.
        """
        view = opened.require(Manage)
        label = None
        if view.can_write and view.collection.name != DEFAULT:
            present = await self.collections.refreshed(view.collection)
            await self._scheduler().forget(self.owned(present))
            if view.owner != ROOMS:
                label = await self._label(view.user, present)
        key = await view.remove(label)
        if not key:
            await self.unlist_link(view.collection)
        await self.end_shares(view.collection)
        await self.report_ended_rights(view.owner)
        return key

    async def _label(self, user: str, calendar: Collection) -> Label:
        notes = {LAST_CHANGE: str(calendar.sequence)}
        if grants := await self.grants_of(calendar):
            notes[SHARED] = "1"
        if grants or LINK in calendar.properties:
            notes |= await share_notes(self._common, user, grants)
        return Label("VCALENDAR", calendar.title or calendar.name, notes)

    async def grants_of(self, calendar: Collection) -> list[Grant]:
        items = calendar.id, busy_item(calendar)
        return await self._common.grants.given_for(FEATURE, calendar.owner, items)

    async def unlist_link(self, calendar: Collection) -> None:
        """Remove a calendar's link from the list for administrators."""
        if item := link_of(calendar):
            await CALENDAR_LINK.unlist(self._common.table, item)

    async def end_shares(self, deleted: Collection) -> None:
        for grant in await self.grants_of(deleted):
            await self._common.grants.revoke(FEATURE, deleted.owner, grant.item, grant.grantee)

    async def report_ended_rights(self, owner: str) -> None:
        """Make the open meeting notes of an owner's events recheck who may edit those events."""
        await self._common.offered(SharedDocuments).audience_changed(audiences_of_owner(owner))

    async def clean_up(self, owner: str) -> float | None:
        """Run the `CLEANUP` job: clean up an owner's collections and the list of links."""
        due = await self.collections.clean_up(owner)
        await self._remove_stale_links(owner)
        return due

    async def _remove_stale_links(self, owner: str) -> None:
        """Delete the entries of the links whose calendars have been deleted forever."""
        links = LINK_ROW.open(self._common.table)
        until_s = self._common.environment.now() - _LINKING_S
        entries = [
            x async for x in links.scan(LINKS.starting_with(f"{owner} ")) if x.value < until_s
        ]
        if not entries:
            return
        # The trash is read twice, so that a calendar that is just being deleted or restored is not missed.
        views = (
            await self.deleted_of(owner) + await self.owned_by(owner) + await self.deleted_of(owner)
        )
        used = [CALENDAR_LINK.entry_of(item) for x in views if (item := link_of(x.collection))]
        for each in entries:
            if each.column not in used:
                await links.delete(each.column)

    async def _update_personal(self, view: CalendarView[BusyTimes], decide: _Decide) -> None:
        column = PERSONAL[view.owner, view.collection.id]

        def changed(old: dict[str, str] | None) -> dict[str, str]:
            present = evolve(view, personal=old or {})
            changes = _as_personal(present, decide(present))
            personal = _checked_properties({**(old or {}), **changes})
            check_settings(column.encode(personal), MAX_PERSONAL_BYTES)
            return personal

        view.personal = await self._personal_row(view.user).update(column, changed) or {}

    async def _shared_with(self, user: str) -> list[CalendarView[BusyTimes]]:
        groups, grants = await both(
            self._common.groups.joined(user), self._common.grants.received(FEATURE, user)
        )
        granted = defaultdict(set)
        for grant in grants:
            granted[grant.owner].add(grant.item.partition(":")[0])
        owners: dict[str, frozenset[str] | None] = {x: frozenset(granted[x]) for x in granted}
        owners |= {each.name: None for each in groups if each.has_calendar}
        asked = [(owner, owners[owner]) for owner in sorted(owners) if owner != user]
        found = await self._common.reads.map(self._shared_by, asked, user)
        return await self._with_personal(user, [each for some in found for each in some])

    async def _shared_by(
        self, user: str, source: tuple[str, frozenset[str] | None]
    ) -> list[_SharedCalendar]:
        """Return the calendars of an owner that a user sees, among those with some ids, or among all."""
        owner, ids = source
        collections = [x for x in await self.collections.all(owner) if ids is None or x.id in ids]
        return await self._check(user, owner, collections) if collections else []

    async def seen_by(self, user: str, collection: Collection) -> CalendarView[BusyTimes] | None:
        """Return another owner's calendar with a user's right, or None if the user has no access."""
        shared = await self._check(user, collection.owner, [collection])
        return (await self._with_personal(user, shared))[0] if shared else None

    async def _check(
        self, user: str, owner: str, collections: Sequence[Collection]
    ) -> list[_SharedCalendar]:
        """Decide every access to an owner's shared calendars, and what the lists of shares say about it."""
        items = [item for each in collections for item in (each.id, busy_item(each))]
        accesses, group = await both(
            self._common.grants.accesses(FEATURE, {owner: items}, user),
            find_group(self._common.table, owner),
        )
        is_member = group is not None and user in group.members
        shared = []
        for collection in collections:
            right = accesses[owner, collection.id].right
            if right >= Right.EDIT:
                right = Right.MANAGE if group and user in group.managers else Right.EDIT
            if right or accesses[owner, busy_item(collection)].right:
                shared.append(_SharedCalendar(collection, right, bool(group), is_member))
        return shared

    async def _with_personal(
        self, user: str, calendars: Sequence[_SharedCalendar]
    ) -> list[CalendarView[BusyTimes]]:
        columns = [PERSONAL[each.collection.owner, each.collection.id] for each in calendars]
        settings = await self._personal_row(user).get_many(columns)
        views = []
        for each, personal in zip(calendars, settings, strict=True):
            view = self._view(
                user, each.collection, each.right, personal, is_of_group=each.is_of_group
            )
            view.is_of_own_group = each.is_of_own_group
            views.append(view)
        return views

    async def _room(self, user: str, collection: Collection) -> CalendarView[BusyTimes]:
        personal = await self._personal_row(user).get(PERSONAL[ROOMS, collection.id], {})
        return self._view(user, collection, Right.READ, {TITLE: collection.title} | personal)

    def owned(self, collection: Collection) -> CalendarView[Manage]:
        """Return the owner's view of an already loaded calendar, like `as_owner`."""
        return self._view(collection.owner, collection, Right.MANAGE).require(Manage)

    def _view(
        self,
        user: str,
        collection: Collection,
        right: Right,
        personal: dict[str, str] | None = None,
        *,
        is_of_group: bool = False,
    ) -> CalendarView[BusyTimes]:
        table, scheduler = self._common.table, self._scheduler()
        return CalendarView(
            collections=self.collections,
            table=table,
            scheduler=scheduler,
            reminder_zone=self.reminder_zone,
            owner_username=self._common.renamed.username(collection.owner),
            user=user,
            collection=collection,
            right=right,
            is_of_group=is_of_group,
            personal=personal or {},
        )

    def _personal_row(self, user: str) -> Row:
        return PERSONAL_ROWS.open(self._common.table, user)


def _as_personal(view: CalendarView[BusyTimes], change: SettingsChange) -> dict[str, str | None]:
    properties = dict(change.properties)
    if change.title is not None and change.title != view.title:
        properties[TITLE] = _checked_title(change.title) if change.title.strip() else None
    if change.description is not None and change.description != view.description:
        properties[DESCRIPTION] = clean_text(change.description) or None
    return properties


def _size_of(views: Sequence[CalendarView[BusyTimes]]) -> int:
    return sum(
        2 * (ENTRY_BYTES + len(msgspec.json.encode((x.collection, x.personal)))) for x in views
    )


def _checked_title(text: str) -> str:
    title = " ".join(clean_text(text).split())
    if not 0 < len(title) <= MAX_TITLE_CHARACTERS:
        raise BadCollection(
            tr("a calendar name must have 1 to {limit} characters", limit=MAX_TITLE_CHARACTERS)
        )
    return title


def _checked_properties(properties: Mapping[str, str | None]) -> dict[str, str]:
    if (color := properties.get(COLOR)) and not _COLOR.fullmatch(color):
        raise BadCollection(tr("enter a color such as #3366cc"))
    return {key: value for key, value in properties.items() if value is not None}
