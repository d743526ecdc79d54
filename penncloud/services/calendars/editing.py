"""Creating, changing, moving and deleting events, for pages and the API.

An *object* is one stored event, which can be a recurring series. A series has a master component with the
recurrence rule, and an override for each occurrence that was edited on its own. The *scope* of an edit is
"this" occurrence, this and the "following" ones, or "all". An object's *notes* are metadata that the server
stores beside it, and that apps cannot write.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta, timezone
from math import inf
from typing import Literal, Protocol, TypeAlias

from attrs import frozen
from msgspec import UNSET, structs

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.rights import Edit, NotAllowed
from penncloud.services.calendars.alarms_of_others import AlarmsOfOthers
from penncloud.services.calendars.ical import series_changes
from penncloud.services.calendars.ical.components import Component, Property, new_calendar
from penncloud.services.calendars.ical.fields import (
    BadEvent,
    EventFields,
    person_property,
    rule_of,
    write_details,
    written_address,
)
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.rules import parse_rule, rule_parts
from penncloud.services.calendars.ical.series import Occurrence, sequence_of
from penncloud.services.calendars.ical.series_changes import rebuilt, set_rule, set_times
from penncloud.services.calendars.ical.times import (
    EARLIEST,
    LATEST,
    Time,
    instant,
    later,
    stamp_property,
    time_property,
    wall_clock,
    zone_of,
)
from penncloud.services.calendars.notes_index import AUDIENCE_KEY, audience_name
from penncloud.services.calendars.view import (
    BINDINGS,
    FIRST_UID,
    INVITED,
    ORGANIZER,
    STAMP,
    BusyTimes,
    CalendarView,
    Item,
    NoSuchObject,
    ObjectChanged,
    name_for,
    retry_on_change,
)
from penncloud.services.collections.collections import etag_of, new_uid
from penncloud.services.common import Common
from penncloud.services.cooperation import SharedDocuments
from penncloud.services.formats.addresses import comparable
from penncloud.store.table import Unavailable

Scope: TypeAlias = Literal["this", "following", "all"]


class RoomTaken(BadEvent):
    """An edit needs a confirmation, because the event would lose a room that it has booked."""


class RoomGuard(Protocol):
    """Keeps an edit from giving up a booked room unnoticed."""

    def booked(self, events: Sequence[Component], fields: EventFields) -> list[str]:
        """Return the addresses of the rooms that have accepted an event, and that an edit does not remove."""

    async def check(
        self, user: str, addresses: Sequence[str], planned: CalendarObject, *, is_moved: bool
    ) -> None:
        """Raise RoomTaken if one of these rooms would decline the planned times."""


@frozen
class Editor:
    """Creates, changes, moves and deletes events.

    The methods raise what `CalendarView.put` raises, and NoSuchObject. Common arguments:
    key: the `Occurrence.key` of the occurrence that the user has opened; "" for the first.
    etag: the ETag of the object as the user has seen it. Without it, the present version is changed.
    """

    _common: Common
    _alarms: AlarmsOfOthers
    _rooms: RoomGuard

    async def create(
        self, view: CalendarView[BusyTimes], fields: EventFields, uid: str = ""
    ) -> Item:
        """Create an event, or return the existing one with `uid`. The default length is a day or an hour."""
        uid, now = uid or new_uid(self._common.environment), self._common.environment.now()
        event = Component("VEVENT", [Property("UID", uid), stamp_property("CREATED", now)])
        _set_first_times(event, fields)
        await self._write_details(view, [event], fields, Component("VEVENT"))
        self._stamp([event], None)
        _set_privacy([event], fields, None)
        content = _not_empty(CalendarObject.build(new_calendar([event])))
        try:
            return await view.require(Edit).put(name_for(uid), content, "")
        except ObjectChanged:
            return await view.get(name_for(uid))

    async def update(
        self,
        opened: CalendarView[BusyTimes],
        name: str,
        fields: EventFields,
        *,
        key: str = "",
        scope: Scope = "all",
        etag: str | None = None,
        target: CalendarView[BusyTimes] | None = None,
        release_rooms: bool = False,
    ) -> Item:
        """Change the given fields of an event, and return the object that now contains the occurrence.

        The times in the fields are those of the occurrence. `target` is a calendar to move the object to.
        Raises RoomTaken if a booked room is not free at the new times, unless `release_rooms`.
        """
        view = opened.require(Edit)
        destination = target.require(Edit) if target and target.key != view.key else None
        update = self._update if etag is not None else retry_on_change(self._update)
        item = await update(
            view,
            name,
            fields,
            key=key,
            scope=scope,
            etag=etag,
            destination=destination,
            release_rooms=release_rooms,
        )
        if destination is None:
            return item
        moved = await _move(view, item.name, destination, self._alarms)
        if audience := item.notes.get(AUDIENCE_KEY):
            await self._common.offered(SharedDocuments).audience_changed(audience_name(audience))
        return moved

    async def delete(
        self,
        opened: CalendarView[BusyTimes],
        name: str,
        *,
        key: str = "",
        scope: Scope = "all",
        etag: str | None = None,
    ) -> None:
        view = opened.require(Edit)
        if scope == "all":
            await view.delete(name, etag)
            return
        delete = self._delete_part if etag is not None else retry_on_change(self._delete_part)
        await delete(view, name, key, scope, etag)

    async def _update(
        self,
        view: CalendarView[Edit],
        name: str,
        fields: EventFields,
        *,
        key: str,
        scope: Scope,
        etag: str | None,
        destination: CalendarView[Edit] | None,
        release_rooms: bool,
    ) -> Item:
        """Change an event in its present calendar, if `destination` will take the result."""
        item, occurrence = await _open(view, name, key, etag)
        content = item.content
        view.check_guest(content)
        if content.kind != "VEVENT":
            raise BadEvent(tr("tasks and journal entries are edited in apps"))
        if occurrence is None:
            raise NoSuchObject(tr("the event does not exist"))
        scope, earlier = _effective(content, occurrence, scope), None
        if scope == "following" and INVITED in item.notes:
            raise BadEvent(
                tr("only the organizer can split a series; change this event or all events")
            )
        if not release_rooms:
            await self._check_rooms(view.user, content, occurrence, fields, scope)
        if scope == "following":
            earlier = self._stamped(content, series_changes.before(content, occurrence))
            content = self._with_new_uid(content, series_changes.following(content, occurrence))
            if fields.rule is not UNSET and _is_same_rule(fields.rule, item.content):
                fields = structs.replace(fields, rule=UNSET)
            occurrence = content.find(key) or occurrence
        new = await self._changed(view, content, occurrence, fields, is_single=scope == "this")
        if destination:
            _check_move(view, destination, new, is_invitation=INVITED in item.notes)
        if earlier is not None:
            return await _split(view, item, earlier, new)
        return item if new is content else await view.put(name, new, item.etag)

    async def _delete_part(
        self, view: CalendarView[Edit], name: str, key: str, scope: Scope, etag: str | None
    ) -> None:
        item, occurrence = await _open(view, name, key, etag)
        content, left = item.content, []
        if occurrence is not None and content.series.repeats:
            change = series_changes.without_occurrence if scope == "this" else series_changes.before
            left = change(content, occurrence)
        if left and any((rest := self._stamped(content, left)).occurrences(-inf, inf)):
            deleted_from = occurrence.key if occurrence and scope == "following" else ""
            await view.put(name, rest, item.etag, deleted_from=deleted_from)
        else:
            await view.delete(name, item.etag)

    async def _check_rooms(
        self,
        user: str,
        content: CalendarObject,
        occurrence: Occurrence,
        fields: EventFields,
        scope: Scope,
    ) -> None:
        """Raise RoomTaken if a room would decline the new times, which also ends its booking."""
        events = [occurrence.component] if scope == "this" else content.components
        booked = self._rooms.booked(events, fields)
        if not booked:
            return
        is_moved = _written(*_new_times(fields, occurrence)) != _written(
            occurrence.start, occurrence.end
        )
        if not is_moved and (fields.rule is UNSET or _is_same_rule(fields.rule, content)):
            return
        planned = planned_times(fields, content, occurrence, scope)
        await self._rooms.check(user, booked, planned, is_moved=is_moved)

    async def _changed(
        self,
        view: CalendarView[BusyTimes],
        content: CalendarObject,
        occurrence: Occurrence,
        fields: EventFields,
        *,
        is_single: bool,
    ) -> CalendarObject:
        """Return the object with `fields` applied, or `content` itself if nothing changes."""
        start, end = _new_times(fields, occurrence)
        is_moved = _written(start, end) != _written(occurrence.start, occurrence.end)
        rule = (
            None
            if fields.rule is UNSET or _is_same_rule(fields.rule, content)
            else fields.rule.strip()
        )
        if is_single:
            if rule is not None:
                raise BadEvent(
                    tr(
                        "repeat settings can be changed only for all events, or for this and "
                        "following events"
                    )
                )
            edited = [series_changes.as_override(occurrence)]
            components = series_changes.without_override(content, occurrence) + edited
        else:
            components = edited = [each.copy() for each in content.components]
        unchanged = [each.copy() for each in components]
        if is_single and is_moved:
            set_times(edited[0], start, end)
        elif (is_moved or rule is not None) and not is_single:
            if content.series.first is None:
                raise BadEvent(tr("this calendar has only individual occurrences of the series"))
            components = edited = series_changes.moved(content, occurrence, start, end, rule)
        await self._write_details(view, edited, fields, occurrence.component)
        if components == unchanged and fields.is_private in (UNSET, content.is_private):
            return content
        self._stamp(edited, content if is_moved or rule is not None else None)
        _set_privacy(components, fields, content)
        return _not_empty(rebuilt(content, components))

    async def _write_details(
        self,
        view: CalendarView[BusyTimes],
        events: list[Component],
        fields: EventFields,
        shown: Component,
    ) -> None:
        domain, host = self._common.cluster.domains[0], view.host
        full_name = (await self._common.people.get(host)).full_name if fields.attendees else ""
        organizer = person_property("ORGANIZER", self._common.renamed.address(host), full_name)
        for event in events:
            write_details(event, fields, shown, organizer, f"{view.user}@{domain}")

    def _stamp(self, events: list[Component], rescheduled: CalendarObject | None) -> None:
        """Update DTSTAMP and LAST-MODIFIED, and increment SEQUENCE if the event was rescheduled.

        `rescheduled` is the object before the change, if times have changed (RFC 5546, 2.1.4).
        """
        now = self._common.environment.now()
        sequence = max(map(sequence_of, rescheduled.components)) + 1 if rescheduled else 0
        for event in events:
            event.set(stamp_property("DTSTAMP", now))
            event.set(stamp_property("LAST-MODIFIED", now))
            if rescheduled:
                event.set(Property("SEQUENCE", str(sequence)))

    def _stamped(self, content: CalendarObject, components: list[Component]) -> CalendarObject:
        """Build the next revision of a series from the components left after deleting occurrences."""
        masters = [each for each in components if each.get("RECURRENCE-ID") is None]
        self._stamp(masters, content)
        return rebuilt(content, components)

    def _with_new_uid(self, content: CalendarObject, components: list[Component]) -> CalendarObject:
        uid = new_uid(self._common.environment)
        for each in components:
            each.set(Property("UID", uid))
        return rebuilt(content, components)


def dropped_overrides(
    content: CalendarObject, occurrence: Occurrence, fields: EventFields, scope: Scope
) -> list[Occurrence]:
    """Return the individually edited occurrences that a new recurrence rule would remove."""
    if fields.rule is UNSET or _is_same_rule(fields.rule, content):
        return []
    scope = _effective(content, occurrence, scope)
    if scope == "this" or content.series.first is None:
        return []
    if scope == "following":
        content = rebuilt(content, series_changes.following(content, occurrence))
    start, end = _new_times(fields, occurrence)
    new = rebuilt(content, series_changes.moved(content, occurrence, start, end, fields.rule))
    days = {wall_clock(each.original).date() for each in new.series.overrides.values()}
    overrides = content.series.overrides.values()
    return [each for each in overrides if wall_clock(each.original).date() not in days]


def planned_times(
    fields: EventFields,
    content: CalendarObject | None = None,
    occurrence: Occurrence | None = None,
    scope: Scope = "all",
) -> CalendarObject:
    """Return an object with the times that a new event, or the edited part of `content`, would have.

    Raises BadObject.
    """
    event = Component("VEVENT", [Property("UID", content.uid if content else "")])
    if content is None or occurrence is None:
        _set_first_times(event, fields)
        return CalendarObject.build(new_calendar([event]))
    start, end = _new_times(fields, occurrence)
    scope = _effective(content, occurrence, scope)
    if scope == "this" or content.series.first is None:
        set_times(event, start, end)
        return rebuilt(content, [event])
    rule = None if fields.rule is UNSET or _is_same_rule(fields.rule, content) else fields.rule
    if scope == "following":
        content = rebuilt(content, series_changes.following(content, occurrence))
    return rebuilt(content, series_changes.moved(content, occurrence, start, end, rule))


def _set_first_times(event: Component, fields: EventFields) -> None:
    """Give a new event its times and its recurrence rule."""
    if fields.start is UNSET:
        raise BadEvent(tr("an event needs a start"))
    start, end = _new_times(fields, None)
    if fields.rule:
        first = series_changes.first_of_rule(fields.rule, start)
        start, end = first, end if first == start else later(first, end - start)
    set_times(event, start, end)
    set_rule(event, fields.rule or "", start)


async def _open(
    view: CalendarView[Edit], name: str, key: str, etag: str | None
) -> tuple[Item, Occurrence | None]:
    item = await view.get(name)
    if item.is_masked:
        raise NotAllowed(tr("this event is private"))
    if etag not in (None, item.etag):
        raise ObjectChanged(tr("the event has been changed in the meantime"))
    series = item.content.series
    if series.first is not None and series.repeats and not key:
        return item, series.find(series.first.start) or series.first
    if (occurrence := item.content.find(key)) is None and key:
        raise NoSuchObject(tr("the series has no event at this time"))
    return item, occurrence


def _effective(content: CalendarObject, occurrence: Occurrence, scope: Scope) -> Scope:
    """Return the simplest scope (this, following or all occurrences) that has the requested effect."""
    series = content.series
    if series.first is None:
        return "this" if len(series.overrides) == 1 or scope == "following" else scope
    if not series.repeats:
        return "all"
    if scope == "following":
        left = series_changes.before(content, occurrence)
        if not left or not any(rebuilt(content, left).occurrences(-inf, inf)):
            return "all"
    return scope


def _new_times(fields: EventFields, old: Occurrence | None) -> tuple[Time, Time]:
    """Return an event's start and end after an edit. If no end is given, it keeps its length."""
    if fields.start is UNSET:
        assert old is not None
        start = old.start
    else:
        start = _in_zone(fields.start, old.start if old else None)
    has_clock = isinstance(start, datetime)
    if fields.end is not UNSET:
        end = _in_zone(fields.end, old.end if old and start == old.start else start)
    elif old is not None and old.is_all_day != has_clock:
        end = old.end if start is old.start else later(start, old.end - old.start)
    else:
        end = later(start, timedelta(hours=1) if has_clock else timedelta(days=1))
    if isinstance(end, datetime) != has_clock or (zone_of(start) is None) != (zone_of(end) is None):
        raise BadEvent(tr("start and end must both be dates, or both be times"))
    if instant(end) < instant(start):
        raise BadEvent(tr("the event ends before it starts"))
    return start, later(start, timedelta(days=1)) if end == start and not has_clock else end


def _in_zone(value: Time, model: Time | None) -> Time:
    if not EARLIEST <= wall_clock(value) <= LATEST:
        raise BadEvent(tr("the year {year} is out of range", year=value.year))
    if not isinstance(value, datetime):
        return value
    if isinstance(value.tzinfo, timezone):
        value = value.astimezone((zone_of(model) if model else None) or UTC)
    return value.replace(microsecond=0)


def _written(start: Time, end: Time) -> tuple[Property, float]:
    return time_property("DTSTART", start), instant(end)


def _is_same_rule(rule: str, content: CalendarObject) -> bool:
    old, first = rule_of(content), content.series.first
    if not rule.strip() or not old or first is None:
        return rule_parts(rule) == rule_parts(old)
    new_rule, old_rule = (
        parse_rule(x.upper().removeprefix("RRULE:"), first.start) for x in (rule, old)
    )
    return new_rule == old_rule


def _set_privacy(events: list[Component], fields: EventFields, old: CalendarObject | None) -> None:
    if fields.is_private is not UNSET and fields.is_private != bool(old and old.is_private):
        for event in events:
            event.set_text("CLASS", "PRIVATE" if fields.is_private else "")


def _not_empty(content: CalendarObject) -> CalendarObject:
    content.check()
    if not any(content.occurrences(-inf, inf)):
        raise BadEvent(tr("the series ends before the event starts"))
    return content


async def _split(
    view: CalendarView[Edit], item: Item, earlier: CalendarObject, new: CalendarObject
) -> Item:
    """Split a series in two at an occurrence, for an edit of "this and following events".

    The new series is stored before the old one is shortened, so that a crash in between loses nothing.
    Its attendees are added last, because a room would decline while the old series has its time.
    """
    name, events = name_for(new.uid), [each.copy() for each in new.components]
    for event in events:
        event.remove("ATTENDEE", "ORGANIZER")
    has_attendees = events != new.components
    await view.put(name, rebuilt(new, events) if has_attendees else new, "")
    # `ORGANIZER` lets other members of a group send the invitations in the name of the organizer.
    inherited = ORGANIZER, BINDINGS, STAMP, AUDIENCE_KEY
    notes = {key: item.notes[key] for key in inherited if key in item.notes}
    notes[FIRST_UID] = item.notes.get(FIRST_UID, item.uid)
    stored = await _inherit(view, name, await view.stored().data_of(item.name), notes)
    try:
        await view.put(item.name, earlier, item.etag, deleted_from="")
    except Unavailable:
        raise  # It may have been shortened.
    except PennCloudError:
        await view.delete(name, stored.etag, is_final=True)
        raise
    return await view.put(name, new, stored.etag) if has_attendees else stored


@retry_on_conflict
async def _inherit(
    view: CalendarView[Edit], name: str, source: bytes, notes: dict[str, str]
) -> Item:
    """Give a newly created event the metadata `notes`, and other users' alarms from the event `source`.

    `source` is stored iCalendar data.
    """
    item = await view.get(name)
    put = view.as_put(name, item.content, {**item.notes, **notes}, source)
    if etag_of(put.data) == item.etag and not notes:
        return item
    await view.write([put], ignores_quota=True)
    return await view.get(name)


def _check_move(
    view: CalendarView[BusyTimes],
    target: CalendarView[BusyTimes],
    content: CalendarObject,
    *,
    is_invitation: bool,
) -> None:
    target.check(content)
    if not is_invitation:
        content = _without_lone_organizer(content)
    if target.owner != view.owner and any(each.get("ATTENDEE") for each in content.components):
        raise NotAllowed(
            tr("an event with attendees moves only between calendars of the same owner")
        )


def _without_lone_organizer(content: CalendarObject) -> CalendarObject:
    """Turn a meeting that only its organizer attends into a plain event, to which any owner can invite."""
    organizers, attendees = (_addresses(content, name) for name in ("ORGANIZER", "ATTENDEE"))
    if len(organizers) != 1 or attendees != organizers:
        return content
    events = [each.copy() for each in content.components]
    for event in events:
        event.remove("ATTENDEE", "ORGANIZER")
    return rebuilt(content, events)


def _addresses(content: CalendarObject, name: str) -> set[str]:
    lines = (line for each in content.components for line in each.all(name))
    return {comparable(written_address(line).strip()) for line in lines}


@retry_on_change
async def _move(
    view: CalendarView[Edit], name: str, target: CalendarView[Edit], alarms: AlarmsOfOthers
) -> Item:
    """Move an object to another calendar by copying and deleting it, without notifying attendees."""
    item = await view.get(name)
    copy = await _copy(item, target, is_same_owner=target.owner == view.owner)
    if target.owner == view.owner:
        copy = await _inherit(target, copy.name, await view.stored().data_of(item.name), {})
    elif of_readers := await alarms.for_move(view, item.name, target):
        copy = await _inherit(target, copy.name, of_readers, {})
    try:
        with suppress(NoSuchObject):
            await view.delete(
                item.name, item.etag, schedules=False, is_final=target.owner == view.owner
            )
    except ObjectChanged:
        await target.delete(copy.name, copy.etag, schedules=False, is_final=True)
        raise
    return copy


@retry_on_conflict
async def _copy(item: Item, target: CalendarView[Edit], *, is_same_owner: bool) -> Item:
    content = item.content if is_same_owner else _without_lone_organizer(item.content)
    if present := await target.find(item.uid):
        if present.data not in (item.data, content.data):
            raise BadEvent(
                tr("the calendar “{title}” has this event already", title=target.shown_title)
            )
        return present
    name = name_for(item.uid) if await target.get_many([item.name]) else item.name
    if name != item.name and await target.get_many([name]):
        raise BadEvent(
            tr(
                "the calendar “{title}” has another event with the name of this one",
                title=target.shown_title,
            )
        )
    # The right to send messages under the organizer's address does not pass to another owner.
    notes = {key: x for key, x in item.notes.items() if is_same_owner or key != ORGANIZER}
    put = target.as_put(name, content, notes, source=item.header)
    await target.write([put], ignores_quota=is_same_owner)
    return await target.get(name)
