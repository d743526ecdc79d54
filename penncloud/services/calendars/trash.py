"""The trash of events, tasks and calendars.

Users who can change a calendar see its deleted objects, unless `originals` hides them. Guests see none.
A share shows only what was deleted after it.
A deleted calendar gives no access, so only its owner sees it, or the managers of its group.
"""

from __future__ import annotations

from collections.abc import Collection as Keys
from collections.abc import Sequence
from contextlib import suppress
from math import inf
from typing import Final

from attrs import evolve

from penncloud.platform.i18n import tr, trn
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import TEXT
from penncloud.services.base.rights import Manage, Right
from penncloud.services.base.trash import (
    LINK_ACCESS,
    CannotRestore,
    NotInTrash,
    Restored,
    TrashItem,
    returning,
)
from penncloud.services.calendars.calendars import FEATURE, LAST_CHANGE, SHARED, Calendars
from penncloud.services.calendars.cells import PERSONAL_ROWS, VISITED
from penncloud.services.calendars.deleted_occurrences import (
    has_all,
    keys_of,
    rest_of_series,
    with_occurrences,
)
from penncloud.services.calendars.ical.alarms import OWNER, REMIND, SERIES, SINGLE, index_key
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.times import DAY_S, parse_time
from penncloud.services.calendars.kept_access import KeptAccess
from penncloud.services.calendars.kept_shares import kept_shares
from penncloud.services.calendars.leaving import remove_personal
from penncloud.services.calendars.links import with_link
from penncloud.services.calendars.notes_index import AUDIENCE_KEY, names_with_notes
from penncloud.services.calendars.originals import (
    Original,
    deleted_originals,
    is_hidden,
    present_title,
)
from penncloud.services.calendars.reader_reminders import resume_reminders
from penncloud.services.calendars.revival import NOTES_ENDED, RestorePreparer
from penncloud.services.calendars.scheduling.texts import NO_TITLE
from penncloud.services.calendars.subtasks import MAX_SUBTASKS
from penncloud.services.calendars.view import (
    ANNOUNCED,
    AUTHOR,
    LINK,
    PARENT,
    REMINDED,
    SOURCE,
    START,
    WITH_FOLLOWING,
    CalendarView,
    calendar_path,
    event_url,
    is_private,
)
from penncloud.services.collections.bins import CollectionBin, Place, Places
from penncloud.services.collections.collections import (
    DEFAULT,
    BadObject,
    Collection,
    NoSuchCollection,
    StoredObject,
)
from penncloud.services.collections.trash import HOME, Trashed
from penncloud.services.common import Common
from penncloud.services.identity.grants import may_purge, member_right
from penncloud.services.identity.groups import group_members
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.identity.rows import is_guest

SHARES_ENDED: Final = tr(
    "Some shares of the calendar were not kept. Share it again in its settings."
)
LINK_ENDED: Final = tr(
    "The public link to the calendar no longer works. Create a new one in its settings."
)
_KINDS: Final = {
    "VEVENT": ("event", tr("Event"), "calendar"),
    "VTODO": ("task", tr("Task"), "tasks"),
    "VJOURNAL": ("journal", tr("Journal entry"), "calendar"),
    "VCALENDAR": ("calendar", tr("Calendar"), "calendar"),
}
_TOGETHER_S: Final = 30  # A subtask that is deleted so close to its task comes back with it.


class CalendarBin(CollectionBin):
    def __init__(self, common: Common, calendars: Calendars, revival: RestorePreparer) -> None:
        super().__init__(calendars.collections, common.reads)
        self._common = common
        self._calendars = calendars
        self._revival = revival
        self._access = KeptAccess(common)

    async def places(self, user: str) -> list[Place]:
        if is_guest(user):
            return []
        places = []
        groups = {each.name: each for each in await self._common.groups.joined(user)}
        for view in await self._calendars.of(user):
            group = groups.get(view.owner) if view.is_of_own_group else None
            if view.can_write:
                can_remove = view.can_manage or may_purge(group, user)
                place = Place(view.owner, view.collection.id, view.shown_title, view.can_manage)
                is_editor = member_right(group, user) >= Right.EDIT
                since_s = 0 if is_editor else await self._editor_since(user, view.collection)
                places.append(evolve(place, can_remove=can_remove, since_s=since_s))
            if view.can_manage and view.collection.name == DEFAULT:
                places.append(Place(view.owner, HOME, "" if view.is_own else view.owner))
        return places

    async def _editor_since(self, user: str, calendar: Collection) -> float:
        """Return the Unix time since which shares let a user edit a calendar, or 0 if none is needed."""
        access = await self._common.grants.access(FEATURE, calendar.owner, calendar.id, user)
        if access.inherent >= Right.EDIT:
            return 0
        return min((each.opened for each in access.grants if each.can_edit), default=inf)

    async def describe(
        self, user: str, places: Places, entries: Sequence[Trashed]
    ) -> list[TrashItem]:
        by_place: dict[tuple[str, str], list[Trashed]] = {}
        for each in entries:
            by_place.setdefault((each.owner, each.place), []).append(each)
        has_objects = any(place_id != HOME for _, place_id in by_place)
        views = await self._calendars.of(user) if has_objects else []
        items = []
        for key, some in by_place.items():
            place = places[key]
            if place.id == HOME:
                items += [await self._describe_calendar(place, each) for each in some]
            else:
                readable = {x.collection.id for x in views if x.owner == place.owner and x.can_read}
                items += await self._describe_objects(user, place, some, readable | {place.id})
        return sorted(items, key=lambda each: each.position, reverse=True)

    async def _describe_calendar(self, place: Place, trashed: Trashed) -> TrashItem:
        item = _item(place, trashed, trashed.label.title)
        trash = self.collections.trash(trashed.owner)
        if kept_shares(trashed) and (calendar := await trash.collection(trashed.collection_id)):
            return evolve(item, access=tuple(await self._access.of(trashed, calendar)))
        return item

    async def _describe_objects(
        self, user: str, place: Place, entries: Sequence[Trashed], readable: set[str]
    ) -> list[TrashItem]:
        """`readable` has the ids of the owner's calendars that the user may read."""
        trash = self.collections.trash(place.owner)
        entries = [x for x in entries if not (place.deleted and _went_with(place.deleted, x))]
        # Nothing is hidden from the owner, who needs only the titles of series.
        copies = [each for each in entries if user != place.owner or keys_of(each)]
        originals = await self._originals(place, copies) if copies else {}
        items = []
        for each in entries:
            original = originals.get(each.key)
            if original is None and keys_of(each):
                continue  # Its series is gone, so it cannot be restored.
            if not await is_hidden(trash, user, each, original, readable):
                items.append(_item(place, each, present_title(each, original)))
            elif place.can_manage:
                items.append(_item(place, each, tr("Private")))
        return items

    async def _originals(self, place: Place, entries: Sequence[Trashed]) -> dict[str, Original]:
        """Return the originals of a calendar's entries, by their keys. One in the same calendar wins."""
        trash = self.collections.trash(place.owner)
        successors = await self.successors(place.owner, entries)
        successors.sort(key=lambda each: each.collection.id == place.id)
        found = {x.trashed.key: Original.of(x.collection, x.stored) for x in successors}
        if place.deleted and (calendar := await trash.collection(place.id)):
            contents = self.collections.contents(calendar)
            names = await contents.names_of([each.entry.uid for each in entries])
            stored = {each.uid: each for each in await contents.objects(list(names.values()))}
            for each in entries:
                if each.entry.uid in stored:
                    found[each.key] = Original.of(calendar, stored[each.entry.uid])
        if rest := [each for each in entries if each.key not in found]:
            found |= await deleted_originals(trash, rest)
        return found

    def is_back(self, trashed: Trashed, stored: StoredObject, successor: StoredObject) -> bool:
        if keys := keys_of(trashed):
            return has_all(successor, keys)
        return super().is_back(trashed, stored, successor)

    async def dependents(self, trashed: Trashed) -> list[Trashed]:
        """Return the deleted occurrences of a deleted series, which cannot be restored without it."""
        if trashed.label.kind != "VEVENT" or keys_of(trashed):
            return []
        trash = self.collections.trash(trashed.owner)
        with suppress(NotInTrash, BadObject):
            event = CalendarObject((await trash.object(trashed)).data).main
            if not (event.get("RRULE") or event.get("RDATE")):
                return []  # This spares single events the search.
        if await self.successors(trashed.owner, [trashed]):
            return []
        found = []
        for place in await trash.places():
            async for page in trash.pages(place):
                found += [x for x in page if x.entry.uid == trashed.entry.uid and x != trashed]
        # Another deleted version of the series can still take them back.
        return found if all(map(keys_of, found)) else []

    def is_mirror(self, collection: Collection) -> bool:
        return SOURCE in collection.properties

    async def restore_object(self, user: str, collection: Collection, trashed: Trashed) -> Restored:
        view = self._calendars.owned(collection)
        is_task = trashed.label.kind == "VTODO"
        subtasks = await self._subtasks(user, collection, trashed) if is_task else []
        name, remarks = await self._put_back(view, user, trashed)
        remarks += await self._put_back_all(view, user, subtasks)
        key = next(iter(keys_of(trashed)), "")
        path = event_url(evolve(view, user=user), name, key, "tasks" if is_task else "events")
        return Restored(path, tuple(dict.fromkeys(remarks)), tuple(x.key for x in subtasks))

    async def restore_collection(
        self, user: str, trashed: Trashed, access: Keys[str] = ()
    ) -> Restored:
        deleted = self._calendars.owned(await self.collections.restorable(trashed))
        former = await self._access.of(trashed, deleted.collection)
        keys = returning(former, access)
        remarks = _not_kept(trashed, deleted.collection)
        # The deletion can have been interrupted.
        await self._calendars.end_shares(deleted.collection)
        for name in await names_with_notes(deleted.stored()):
            await _end_audience(deleted, name)
            remarks.append(NOTES_ENDED)
        await self._expect_reminders(deleted)
        # The shares come first, so that an interruption loses none. They give no access yet.
        problems = await self._access.restore_shares(trashed, keys)
        former = [evolve(each, problem=problems.get(each.key, each.problem)) for each in former]
        properties = deleted.collection.properties
        if LINK_ACCESS not in keys:
            properties = with_link(properties, None)
        view = self._calendars.owned(await self.collections.restore(trashed, properties=properties))
        if LINK_ACCESS not in keys:
            await self._calendars.unlist_link(deleted.collection)
        async for page in self.collections.trash(view.owner).pages(view.collection.id):
            meetings = [each for each in page if _went_with(trashed, each)]
            remarks += await self._put_back_all(view, user, meetings)
        if REMINDED in properties:
            members = await group_members(self._common.table, view.owner)
            for reader in sorted({*members, *await self._access.readers(trashed, keys)}):
                await resume_reminders(self._common, reader)
        path = f"{calendar_path(evolve(view, user=user))}/settings"
        return Restored(path, tuple(dict.fromkeys(remarks))).with_access(former, access)

    async def forget(self, user: str) -> None:
        """Remove a deleted user's data from others' trashes. `RestorePreparer` handles single alarms."""
        async for mark in PERSONAL_ROWS.open(self._common.table, user).scan(VISITED):
            for view in await self._calendars.deleted_of(mark.key):
                await remove_personal(self._common, view, user)
            trash = self.collections.trash(mark.key)
            for place in await trash.places():
                async for page in trash.pages(place):
                    await trash.remove([x for x in page if x.label.notes.get(AUTHOR) == user])

    @retry_on_conflict
    async def _put_back(
        self, view: CalendarView[Manage], user: str, trashed: Trashed
    ) -> tuple[str, list[str]]:
        """Restore a deleted object or deleted occurrences. Return the object's name, and remarks."""
        operations = list(trashed.take_operations())
        if keys_of(trashed):
            old = await self.collections.trash(trashed.owner).object(trashed)
            prepare = rest_of_series if WITH_FOLLOWING in trashed.label.notes else with_occurrences
            put, remarks = await prepare(self._revival, view, user, trashed, old)
        else:
            put, remarks = await self._revival.prepare(
                view,
                user,
                await self.restorable(view.collection, trashed),
                existed_at=trashed.existed_at,
                was_announced=ANNOUNCED in trashed.label.notes,
            )
            operations += await self._revival.claim_slot(view, put)
        await view.write([put], operations)
        return put.name, remarks

    async def _put_back_all(
        self, view: CalendarView[Manage], user: str, objects: Sequence[Trashed]
    ) -> list[str]:
        remarks = []
        for each in objects:
            try:
                remarks += (await self._put_back(view, user, each))[1]
            except NotInTrash:
                continue
            except CannotRestore, BadObject, NoSuchCollection, QuotaExceeded:
                remarks.append(tr("Some of what was deleted with it is still in the trash."))
        return remarks

    async def _subtasks(self, user: str, calendar: Collection, task: Trashed) -> list[Trashed]:
        """Return the subtasks at any depth that were deleted together with a task."""
        by_parent: dict[str, list[Trashed]] = {}
        since_s = await self._editor_since(user, calendar)
        for each in await self.collections.trash(task.owner).around(task, MAX_SUBTASKS):
            is_close = abs(each.deleted_at - task.deleted_at) <= _TOGETHER_S
            if is_close and each.existed_at >= since_s and not is_private(each, user):
                by_parent.setdefault(each.label.notes.get(PARENT, ""), []).append(each)
        subtasks = []
        parents = [task]
        while parents:
            children = by_parent.pop(parents.pop().entry.uid, [])
            subtasks += children
            parents += children
        return subtasks

    async def _expect_reminders(self, view: CalendarView[Manage]) -> None:
        users = {OWNER}
        since_s = self._common.environment.now() - DAY_S
        for prefix in (SINGLE, SERIES):
            coming = view.stored().index(TEXT, index_key(prefix, since_s), f"{prefix}~")
            users |= {user async for _, _, names in coming for user in names.split()}
        for user in sorted(users):
            await self._common.jobs.expect_change(REMIND, view.owner if user == OWNER else user)


def _item(place: Place, trashed: Trashed, title: str) -> TrashItem:
    notes = trashed.label.notes
    kind, label, icon = _KINDS[trashed.label.kind]
    if WITH_FOLLOWING in notes:
        label = tr("This and following events")
    elif keys := keys_of(trashed):
        label = trn("{count} event of a series", "{count} events of a series", len(keys))
    return TrashItem(
        key=trashed.key,
        kind=kind,
        label=label,
        icon=icon,
        title=title or NO_TITLE,
        deleted_at=trashed.deleted_at,
        place=place.title,
        start=parse_time(notes[START]) if START in notes else None,
        can_remove=place.can_remove,
    )


def _not_kept(trashed: Trashed, calendar: Collection) -> list[str]:
    """Return remarks on the shares and the link that the trash has no record of."""
    kept = kept_shares(trashed)
    remarks: list[str] = []
    if SHARED in trashed.label.notes and not (kept and kept.is_complete):
        remarks.append(SHARES_ENDED)
    if LINK in calendar.properties and kept is None:
        remarks.append(LINK_ENDED)
    return remarks


def _went_with(calendar: Trashed, meeting: Trashed) -> bool:
    """Return whether a meeting was canceled because its calendar was deleted."""
    return meeting.sequence > int(calendar.label.notes[LAST_CHANGE])


async def _end_audience(view: CalendarView[Manage], name: str) -> None:
    for item in await view.get_many([name]):
        notes = {key: value for key, value in item.notes.items() if key != AUDIENCE_KEY}
        put = view.as_put(name, item.content, notes, await view.stored().data_of(name))
        await view.write([put])
