"""Undoes a change of events, unless they were changed again since.

The client keeps the steps. They need no protection, because they do only what the user may do with `put`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import msgspec

from penncloud.platform.i18n import tr
from penncloud.services.base.rights import Edit
from penncloud.services.calendars.alarms_of_others import AlarmsOfOthers
from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.ical.components import Property
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.series import sequence_of
from penncloud.services.calendars.scheduling.scheduler import Scheduling
from penncloud.services.calendars.view import (
    BusyTimes,
    CalendarView,
    Item,
    ObjectChanged,
    is_private,
)


class Step(msgspec.Struct, frozen=True):
    """One undo step: restore an event's or task's `earlier` data if its ETag is still `etag`.

    An empty `etag` or `earlier` means that the object does not exist.
    """

    calendar: str
    name: str
    etag: str
    earlier: bytes


async def steps_back(
    view: CalendarView[BusyTimes], old: Item | None, new: Item | None
) -> list[Step]:
    """Return the steps that undo a change within a calendar. A series that was split has two objects."""
    if old is not None and old.is_masked:
        return []
    earlier = {each.name: b"" for each in (old, new) if each} | (
        {old.name: old.data} if old else {}
    )
    # They are read again, because the reply of a room has changed them since.
    etags = {each.name: each.etag for each in await view.get_many(earlier)}
    steps = [Step(view.key, name, etags.get(name, ""), data) for name, data in earlier.items()]
    # The old series is restored first, so that a crash in between loses nothing. With attendees it comes
    # last, because a room would decline it while the new series is booked.
    return steps[::-1] if old is not None and old.content.main.get("ATTENDEE") else steps


async def undo(
    calendars: Calendars,
    scheduling: Scheduling,
    alarms: AlarmsOfOthers,
    user: str,
    steps: Sequence[Step],
    *,
    guarded: Callable[[CalendarView[Edit]], CalendarView[Edit]] = lambda view: view,
) -> str:
    """Execute undo steps. Return the ETag of the restored object, or "".

    guarded: returns a view that refuses to restore an event to a time that is no longer available.
    Raises ObjectChanged before the first step if it can, and what `CalendarView.put` raises.
    """
    found, etag = [], ""
    for step in steps:
        view = await calendars.open(user, step.calendar)
        present = next(iter(await view.get_many([step.name])), None)
        if step.etag != (present.etag if present else ""):
            raise ObjectChanged(tr("the event has been changed in the meantime"))
        found.append((step, view, present))
    for step, view, present in found:
        if not step.earlier:
            # The steps come from the client, and editors cannot delete anything forever.
            await view.require(Edit).delete(step.name, step.etag, is_final=view.can_manage)
            continue
        content = CalendarObject(step.earlier)
        if present is None and content.main.get("ORGANIZER"):
            item = Item(
                name=step.name, uid=content.uid, etag="", modified=0, data=step.earlier, notes={}
            )
            if not await scheduling.own_answer(view, item, content.main):
                content = after_cancellation(content)
        if present is None:
            await alarms.restore(guarded(view.require(Edit)), step.name, content)
            await _remove_from_trash(calendars, view, step.name, content.uid)
        else:
            await guarded(view.require(Edit)).put(step.name, content, step.etag)
        # The reply of a room has changed it since.
        etag = next((each.etag for each in await view.get_many([step.name])), "")
    return etag


async def _remove_from_trash(
    calendars: Calendars, view: CalendarView[BusyTimes], name: str, uid: str
) -> None:
    if not view.can_manage:
        return  # A job removes it if it has come back unchanged.
    trash = calendars.collections.trash(view.owner)
    trashed = await trash.last_named(view.collection.id, name)
    if trashed and trashed.entry.uid == uid and not is_private(trashed, view.user):
        await trash.remove([trashed])


def after_cancellation(content: CalendarObject) -> CalendarObject:
    """Return the object with SEQUENCE above its cancellation's, or attendees ignore it (RFC 5546, 2.1.5)."""
    calendar, last = content.calendar.copy(), max(map(sequence_of, content.components))
    for event in calendar.named(content.kind):
        event.set(Property("SEQUENCE", str(last + 2)))
    return CalendarObject.build(calendar)
