"""Restores deleted occurrences into a recurring series, keeping all later changes of the series.

The trash holds the series as it was, and the keys of the deleted occurrences. An occurrence that had its
own changes gets them back. An occurrence of a meeting becomes an override, because its attendees' replies
have lapsed while those for the series have not. For the same reason, the deleted rest of a series becomes
a new series.
"""

from __future__ import annotations

from collections.abc import Sequence

from attrs import evolve

from penncloud.platform.i18n import tr
from penncloud.services.base.rights import Manage
from penncloud.services.base.trash import AlreadyBack, CannotRestore
from penncloud.services.calendars.ical.alarms import OWNER, seen_by
from penncloud.services.calendars.ical.components import Component, Property
from penncloud.services.calendars.ical.exclusions import without_exclusions
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.series import Occurrence, sequence_of
from penncloud.services.calendars.ical.series_changes import as_override, following, rebuilt
from penncloud.services.calendars.notes_index import AUDIENCE_KEY, document_urls
from penncloud.services.calendars.revival import RestorePreparer
from penncloud.services.calendars.scheduling.participants import attendees
from penncloud.services.calendars.scheduling.reception import TAG
from penncloud.services.calendars.view import (
    ANNOUNCED,
    AUTHOR,
    FIRST_UID,
    INVITED,
    OCCURRENCES,
    WITH_FOLLOWING,
    CalendarView,
    name_for,
)
from penncloud.services.collections.collections import BadObject, Put, StoredObject, new_uid
from penncloud.services.collections.trash import Trashed


def keys_of(trashed: Trashed) -> list[str]:
    """Return the keys of the deleted occurrences; none if a whole object was deleted."""
    return trashed.label.notes.get(OCCURRENCES, "").split()


def has_all(stored: StoredObject, keys: Sequence[str]) -> bool:
    try:
        return all(map(CalendarObject(stored.data).find, keys))
    except BadObject:
        return False


def has_own_content(trashed: Trashed, old: StoredObject) -> bool:
    """Return whether deleted occurrences bring back text of their own, and not only that of their series."""
    if WITH_FOLLOWING in trashed.label.notes:
        return True
    try:
        earlier = CalendarObject(old.data)
        found = [earlier.find(each) for each in keys_of(trashed)]
        return any(each is None or each.position in earlier.series.overrides for each in found)
    except BadObject:
        return True


async def with_occurrences(
    revival: RestorePreparer,
    view: CalendarView[Manage],
    user: str,
    trashed: Trashed,
    old: StoredObject,
) -> tuple[Put, list[str]]:
    """Return the write that puts deleted occurrences back into their series, and remarks for the user.

    See `RestorePreparer.prepare`. Raises CannotRestore and BadObject.
    """
    stored = await _present_series(view, user, trashed, old)
    present = CalendarObject(stored.data)
    keys = [each for each in keys_of(trashed) if present.find(each) is None]
    content = without_exclusions(present, keys)
    returned = [found for each in keys if (found := content.find(each))]
    if len(returned) < len(keys):
        raise CannotRestore(tr("the series has no event at this time"))
    notes = dict(stored.notes)
    notes.pop(TAG, None)
    if not document_urls(present):
        notes.pop(AUDIENCE_KEY, None)
    remarks: list[str] = []
    was_announced = ANNOUNCED in trashed.label.notes
    earlier = CalendarObject(old.data)
    if overrides := _overrides(earlier, content, returned, for_all=was_announced):
        own_notes = {**old.notes, **notes}
        own_notes.pop(AUDIENCE_KEY, None)
        put, remarks = await revival.prepare(
            view,
            user,
            evolve(old, data=rebuilt(content, overrides).data, notes=own_notes),
            existed_at=trashed.existed_at,
            was_announced=was_announced,
        )
        content = _with_overrides(content, CalendarObject(put.data))
        if AUTHOR in put.notes:
            notes[AUTHOR] = put.notes[AUTHOR]
    content.check()
    of_owner = CalendarObject(seen_by(content.data, OWNER))
    return view.as_put(stored.name, of_owner, notes, content.data), remarks


async def rest_of_series(
    revival: RestorePreparer,
    view: CalendarView[Manage],
    user: str,
    trashed: Trashed,
    old: StoredObject,
) -> tuple[Put, list[str]]:
    """Return the write that restores a deleted occurrence and all later ones as a new series.

    The result and errors are as for `with_occurrences`. Also raises AlreadyBack.
    """
    [key] = keys_of(trashed)
    stored = await _present_series(view, user, trashed, old)
    if has_all(stored, [key]):
        raise AlreadyBack
    if INVITED in old.notes:
        raise CannotRestore(tr("ask the organizer to invite you again"))
    earlier = CalendarObject(old.data)
    first = earlier.find(key)
    if first is None:
        raise CannotRestore(tr("the series has no event at this time"))
    uid = new_uid(view.environment)
    events = following(earlier, first)
    for each in events:
        each.set(Property("UID", uid))
    notes = {FIRST_UID: old.uid, **old.notes}
    if AUTHOR in stored.notes:  # The series may have become private since.
        notes.setdefault(AUTHOR, stored.notes[AUTHOR])
        for each in events:
            each.set(Property("CLASS", "PRIVATE"))
    put, remarks = await revival.prepare(
        view,
        user,
        evolve(old, name=name_for(uid), data=rebuilt(earlier, events).data, notes=notes),
        existed_at=trashed.existed_at,
        was_announced=ANNOUNCED in trashed.label.notes,
    )
    return put, [*remarks, tr("The restored events are now a series of their own.")]


async def _present_series(
    view: CalendarView[Manage], user: str, trashed: Trashed, old: StoredObject
) -> StoredObject:
    names = await view.stored().names_of([old.uid])
    for stored in await view.stored().objects(list(names.values())):
        authors = {stored.notes.get(AUTHOR, user)}
        if has_own_content(trashed, old):
            authors.add(old.notes.get(AUTHOR, user))
        if user != view.owner and authors != {user}:
            raise CannotRestore(tr("this event is private"))
        return stored
    raise CannotRestore(tr("its series has been deleted or moved; restore the series first"))


def _overrides(
    earlier: CalendarObject,
    content: CalendarObject,
    returned: Sequence[Occurrence],
    *,
    for_all: bool,
) -> list[Component]:
    """Return the overrides for restored occurrences, without attendees who have since left the series."""
    removed = attendees(earlier.main).keys() - attendees(content.main).keys()
    sequence = max(map(sequence_of, content.components))
    overrides = []
    for each in returned:
        changed = earlier.series.overrides.get(each.position)
        if changed is None and not for_all:
            continue
        event = as_override(changed or each)
        event.set(Property("SEQUENCE", str(sequence)))
        kept = [line for address, line in attendees(event).items() if address not in removed]
        event.remove("ATTENDEE")
        event.properties += kept
        if organizer := content.main.get("ORGANIZER"):
            event.set(organizer)
        overrides.append(event)
    return overrides


def _with_overrides(content: CalendarObject, added: CalendarObject) -> CalendarObject:
    overrides = content.series.overrides | added.series.overrides
    return rebuilt(content, [content.main, *(each.component for each in overrides.values())])
