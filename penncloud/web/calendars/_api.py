"""The endpoints for calendars and their events."""

from __future__ import annotations

from datetime import date, datetime, tzinfo
from functools import partial
from typing import Annotated, Final, Literal

import msgspec
from msgspec import UNSET, Meta, UnsetType
from msgspec.structs import replace

from penncloud.services.base.records import AccountKey
from penncloud.services.base.rights import NotAllowed
from penncloud.services.calendars.busy import Busy, busy_times
from penncloud.services.calendars.editing import Editor, RoomTaken, Scope
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.calendar_files import MAX_FILE_BYTES
from penncloud.services.calendars.ical.fields import (
    Alarm,
    Attendee,
    BadEvent,
    EventFields,
    alarms_of,
    attendees_of,
    rule_of,
    written_address,
)
from penncloud.services.calendars.ical.locations import location_of, place_of
from penncloud.services.calendars.ical.rules import TooManyRepetitions
from penncloud.services.calendars.ical.series import Occurrence
from penncloud.services.calendars.ical.times import Time, instant, zone_of
from penncloud.services.calendars.importing import BadImport, import_file
from penncloud.services.calendars.preferences import default_alarms
from penncloud.services.calendars.scheduling.participants import Answer
from penncloud.services.calendars.scheduling.versions import taken_occurrences
from penncloud.services.calendars.view import (
    COLOR,
    HIDDEN,
    BusyTimes,
    CalendarView,
    Item,
    NoSuchObject,
    ObjectChanged,
    ShownOccurrence,
)
from penncloud.services.collections.collections import (
    BadCollection,
    BadObject,
    CollectionExists,
    NoSuchCollection,
)
from penncloud.services.collections.file_ledger import FileLedger
from penncloud.services.formats.addresses import comparable
from penncloud.services.formats.readings import chosen_codec
from penncloud.services.formats.times import utc_time
from penncloud.services.formats.zone_names import find_named_zone
from penncloud.services.identity.accounts import NoSuchAccount
from penncloud.web.calendars._transfer import send_calendar
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.encodings import UNKNOWN_ENCODING, Encoding
from penncloud.web.core.endpoints import (
    Body,
    FileBody,
    FileResponse,
    IdempotencyKey,
    Page,
    Paging,
    Refusal,
    matching,
)

api = Endpoints("calendars")

_CALENDAR: Final = "/calendars/{calendar}"
_EVENT: Final = _CALENDAR + "/events/{name}"
_REFUSALS: Final = (
    Refusal(404, "no_such_calendar", NoSuchCollection),
    Refusal(404, "no_such_event", NoSuchObject),
    Refusal(403, "not_allowed", NotAllowed),
    Refusal(409, "bad_calendar", BadCollection),
    Refusal(409, "event_changed", ObjectChanged),
    Refusal(409, "too_many_events", TooManyRepetitions),
    Refusal(409, "bad_event", BadObject),
)
_BAD_FILE: Final = Refusal(409, "bad_file", BadImport)

_Time = Annotated[
    str,
    matching(
        "[0-9]{4}-[0-9]{2}-[0-9]{2}(T[0-9]{2}:[0-9]{2}(:[0-9]{2}([.][0-9]{1,9})?)?(Z|[+-][0-9]{2}:[0-9]{2})?)?",
        "a date or time such as 2026-01-31, 2026-01-31T09:00 or 2026-01-31T09:00:00+01:00",
    ),
]
_Zone = Annotated[str, Meta(max_length=100, description="such as Europe/Berlin")]
_Key = Annotated[str, Meta(max_length=100, description="`occurrence` of an event in a series")]
_Line = Annotated[str, Meta(max_length=1000)]


class Calendar(msgspec.Struct):
    """A calendar.

    `key` identifies it in paths. `access` is your access level; `writable` can be false even so.
    """

    key: str
    title: str
    description: str
    color: str
    hidden: bool
    owner: AccountKey
    access: Literal["free_busy", "read", "write", "manage"]
    writable: bool


class NewCalendar(Body, frozen=True):
    title: _Line
    description: _Line = ""
    color: _Line = ""


class CalendarChange(Body, frozen=True):
    """Changes to a calendar's settings. For somebody else's calendar, they affect only your own view."""

    title: _Line | None = None
    description: _Line | None = None
    color: _Line | None = None
    hidden: bool | None = None


class CalendarEvent(msgspec.Struct):
    """An event, or one occurrence of a series. All-day events have dates, and `end` is exclusive.

    A `masked` event has only its times, because it is private or you see only when the owner is busy.
    `rule` is an RRULE of iCalendar. `location` has the booked rooms, and then `place`. A room answers for
    each occurrence; `occurrences_without_room` names those that a room has declined apart from the series.
    If there are any, that room's `status` is DECLINED, except in a list or with the parameter `occurrence`.
    """

    name: str
    uid: str
    etag: str
    occurrence: str | None
    title: str
    start: str
    end: str
    time_zone: str | None
    place: str
    location: str
    description: str
    rule: str
    organizer: str | None
    attendees: list[Attendee]
    alarms: list[Alarm]
    private: bool
    busy: bool
    cancelled: bool
    masked: bool
    occurrences_without_room: list[str]


class EventAttendee(Body, frozen=True):
    address: _Line
    name: _Line = ""
    role: Literal["REQ-PARTICIPANT", "OPT-PARTICIPANT", "NON-PARTICIPANT", "CHAIR"] = (
        "REQ-PARTICIPANT"
    )


class EventAlarm(Body, frozen=True):
    minutes_before: Annotated[int, Meta(ge=-1_000_000, le=1_000_000)]
    action: Literal["DISPLAY", "EMAIL"] = "DISPLAY"


class EventChange(Body, frozen=True):
    """The fields to set on an event.

    Dates without times make an all-day event. `end` is exclusive; if it is omitted, the duration stays the
    same. A series keeps its local time in `time_zone`, which also applies to times without an offset. That
    zone defaults to the event's zone, or for a new event to your profile's.
    """

    title: _Line | UnsetType = UNSET
    start: _Time | UnsetType = UNSET
    end: _Time | UnsetType = UNSET
    time_zone: _Zone = ""
    place: _Line | UnsetType = UNSET
    description: str | UnsetType = UNSET
    rule: _Line | UnsetType = UNSET
    attendees: list[EventAttendee] | UnsetType = UNSET
    alarms: list[EventAlarm] | UnsetType = UNSET
    private: bool | UnsetType = UNSET
    busy: bool | UnsetType = UNSET


class EventAnswer(Body, frozen=True):
    answer: Answer


class BusyTime(msgspec.Struct):
    start: datetime
    end: datetime
    tentative: bool


@api.route("GET", "/calendars")
async def list_calendars(call: Call, paging: Paging) -> Page[Calendar]:
    """List your calendars, those of your groups, and those that are shared with you."""
    views = await call.cloud.calendars.of(call.user)
    return paging.cut(map(_calendar, views), lambda each: each.key)


@api.route("POST", "/calendars", *_REFUSALS, status=201)
async def create_calendar(
    call: Call, body: NewCalendar, idempotency_key: IdempotencyKey = ""
) -> Calendar:
    """Create a calendar, only once for each Idempotency-Key."""
    calendars, name = call.cloud.calendars, call.uid(idempotency_key)
    properties = {COLOR: body.color} if body.color else {}
    try:
        view: CalendarView[BusyTimes] = await calendars.create(
            call.user, body.title, name=name, description=body.description, properties=properties
        )
    except CollectionExists:
        view = await calendars.open(call.user, name)
    return _calendar(view)


@api.route("PATCH", _CALENDAR, *_REFUSALS)
async def change_calendar(call: Call, calendar: str, body: CalendarChange) -> Calendar:
    """Change the settings of a calendar."""
    view = await call.cloud.calendars.open(call.user, calendar)
    properties = {} if body.color is None else {COLOR: body.color or None}
    if body.hidden is not None:
        properties[HIDDEN] = "1" if body.hidden else None
    await call.cloud.calendars.update(
        view, title=body.title, description=body.description, properties=properties
    )
    return _calendar(view)


@api.route("DELETE", _CALENDAR, *_REFUSALS)
async def delete_calendar(call: Call, calendar: str) -> None:
    """Move a calendar with its events to the trash. Its coming meetings are canceled."""
    await call.cloud.calendars.delete(await call.cloud.calendars.open(call.user, calendar))


@api.route("GET", _CALENDAR + "/events", *_REFUSALS)
async def list_calendar_events(
    call: Call, calendar: str, start: _Time, end: _Time, paging: Paging, *, time_zone: _Zone = ""
) -> Page[CalendarEvent]:
    """List the events between two times, ordered by start, with each series expanded into occurrences."""
    view, zone = await call.cloud.calendars.open(call.user, calendar), await _zone(call, time_zone)
    shown = await view.occurrences(instant(_time(start), zone), instant(_time(end), zone), zone)
    page = paging.cut(shown, _position)
    return Page([_event(each.item, each.occurrence) for each in page.items], page.after)


@api.route("GET", _CALENDAR + "/busy-times", *_REFUSALS, items="busy_times")
async def list_busy_times(
    call: Call, calendar: str, start: _Time, end: _Time, paging: Paging, *, time_zone: _Zone = ""
) -> Page[BusyTime]:
    """List the times that the events of a calendar occupy."""
    view, zone = await call.cloud.calendars.open(call.user, calendar), await _zone(call, time_zone)
    addresses = list(map(comparable, call.cloud.renamed.all_addresses(view.owner)))
    start_s, end_s = instant(_time(start), zone), instant(_time(end), zone)
    return _busy_page(paging, await busy_times([view], start_s, end_s, zone, addresses))


@api.route(
    "GET",
    "/busy-times/{address}",
    Refusal(404, "no_such_attendee", NoSuchAccount),
    *_REFUSALS,
    items="busy_times",
)
async def list_attendee_busy_times(
    call: Call, address: _Line, start: _Time, end: _Time, paging: Paging, *, time_zone: _Zone = ""
) -> Page[BusyTime]:
    """List the times at which the user or room with a mail address is busy."""
    zone = await _zone(call, time_zone)
    start_s, end_s = instant(_time(start), zone), instant(_time(end), zone)
    found = await call.cloud.scheduling.availability.busy(call.user, address, start_s, end_s, zone)
    if found is None:
        raise NoSuchAccount("no user or room of this cloud has this address")
    return _busy_page(paging, found)


def _busy_page(paging: Paging, found: list[Busy]) -> Page[BusyTime]:
    times = (BusyTime(utc_time(x.start_s), utc_time(x.end_s), x.kind != "BUSY") for x in found)
    return paging.cut(times, lambda each: f"{each.start.isoformat()} {each.tentative}")


@api.route("POST", _CALENDAR + "/events", *_REFUSALS, status=201)
async def create_calendar_event(
    call: Call, calendar: str, body: EventChange, idempotency_key: IdempotencyKey = ""
) -> CalendarEvent:
    """Create an event, and invite its attendees, only once for each Idempotency-Key. It needs a `start`.

    Without `alarms`, an event with a time gets your default reminder.
    """
    view = await call.cloud.calendars.open(call.user, calendar)
    fields = _fields(body, await _zone(call, body.time_zone))
    if body.alarms is UNSET and isinstance(fields.start, datetime):
        fields = replace(fields, alarms=await default_alarms(call.cloud.calendars, call.user))
    item = await _editor(call).create(view, fields, call.uid(idempotency_key))
    return _found_event(item, "")


@api.route("GET", _EVENT, *_REFUSALS)
async def get_calendar_event(
    call: Call, calendar: str, name: str, occurrence: _Key = ""
) -> CalendarEvent:
    """Return an event. For a series, that is by default its first occurrence."""
    item = await (await call.cloud.calendars.open(call.user, calendar)).get(name)
    return _found_event(item, occurrence)


@api.route("PATCH", _EVENT, Refusal(409, "room_taken", RoomTaken), *_REFUSALS)
async def change_calendar_event(
    call: Call,
    calendar: str,
    name: str,
    body: EventChange,
    *,
    occurrence: _Key = "",
    scope: Scope | None = None,
    etag: _Line | None = None,
    move_to: _Line = "",
    release_rooms: bool = False,
) -> CalendarEvent:
    """Change an event if it still has `etag`, and move it to the calendar `move_to`.

    The times are the new ones of `occurrence`. The `scope` is by default `this` with an occurrence, and
    otherwise `all`. With `following`, the result has a new name. Of a series, it is the first occurrence
    unless the scope is `this`. If a booked room is taken at the new time, the change needs `release_rooms`,
    and the event loses that room.
    """
    view = await call.cloud.calendars.open(call.user, calendar)
    target = await call.cloud.calendars.open(call.user, move_to) if move_to else None
    old = _occurrence(await view.get(name), occurrence)
    zone = (None if body.time_zone else zone_of(old.start)) or await _zone(call, body.time_zone)
    if body.time_zone and body.start is UNSET and not old.is_all_day:
        body = msgspec.structs.replace(body, start=old.start.isoformat())
    scope = scope or ("this" if occurrence else "all")
    try:
        item = await _editor(call).update(
            view,
            name,
            _fields(body, zone),
            key=occurrence,
            scope=scope,
            etag=etag,
            target=target,
            release_rooms=release_rooms,
        )
    except RoomTaken as error:
        raise RoomTaken(f"{error} with ?release_rooms=true") from error
    return _found_event(item, occurrence if scope == "this" and old.key else "")


@api.route("PUT", _EVENT + "/answer", *_REFUSALS)
async def answer_calendar_event(
    call: Call, calendar: str, name: str, body: EventAnswer, occurrence: _Key = ""
) -> CalendarEvent:
    """Answer an invitation, for one occurrence or for all. The organizer is told."""
    view = await call.cloud.calendars.open(call.user, calendar)
    item = await call.cloud.scheduling.answer(view, name, body.answer, occurrence)
    return _found_event(item, occurrence)


@api.route("DELETE", _EVENT, *_REFUSALS)
async def delete_calendar_event(
    call: Call,
    calendar: str,
    name: str,
    *,
    occurrence: _Key = "",
    scope: Scope | None = None,
    etag: _Line | None = None,
) -> None:
    """Delete an event, or some occurrences of a series.

    The parameters are the same as for changing an event.
    """
    view = await call.cloud.calendars.open(call.user, calendar)
    scope = scope or ("this" if occurrence else "all")
    await _editor(call).delete(view, name, key=occurrence, scope=scope, etag=etag)


class NotesGuests(msgspec.Struct):
    """The outside attendees who can edit the notes of an event."""

    addresses: list[str]


@api.route("PUT", _EVENT + "/notes/guests", *_REFUSALS)
async def share_event_notes(call: Call, calendar: str, name: str) -> NotesGuests:
    """Let an event's current outside attendees edit its notes. They become guests, and get a link."""
    view = await call.cloud.calendars.open(call.user, calendar)
    return NotesGuests(await call.cloud.feature(CalendarsFeature).notes_guests.give(view, name))


@api.route("DELETE", _EVENT + "/notes/guests", *_REFUSALS)
async def unshare_event_notes(call: Call, calendar: str, name: str) -> None:
    """End the access of an event's outside attendees to its notes."""
    view = await call.cloud.calendars.open(call.user, calendar)
    await call.cloud.feature(CalendarsFeature).notes_guests.withdraw(view, name)


@api.route("GET", _CALENDAR + "/export", *_REFUSALS)
async def export_calendar(call: Call, calendar: str) -> FileResponse:
    """Download a calendar as an iCalendar file."""
    return FileResponse(partial(send_calendar, calendars=call.cloud.calendars, key=calendar))


class CalendarImport(msgspec.Struct):
    """The event counts of a calendar import.

    `present` counts the events that already existed. `problems` describes the first failures. `notes` says
    what was guessed, repaired or left out in the other events.
    """

    added: int = 0
    present: int = 0
    failed: int = 0
    calendars: list[str] = []  # the names of the target calendars
    problems: list[str] = []
    notes: list[str] = []


@api.route(
    "POST",
    "/calendar-imports",
    _BAD_FILE,
    *_REFUSALS,
    UNKNOWN_ENCODING,
    max_body_bytes=lambda _: MAX_FILE_BYTES,
)
async def import_calendar(
    call: Call, file: FileBody, calendar: _Line = "", encoding: Encoding = ""
) -> CalendarImport:
    """Import an iCalendar file, or a zip file with several. Repeating it adds nothing.

    Without `calendar`, each goes into your calendar with its name, which is created if necessary. If
    others can see the events there, it fails instead.
    """
    codec = chosen_codec(encoding)
    if calendar:
        await call.cloud.calendars.open(call.user, calendar)
    data = b"".join([piece async for piece in file.pieces])
    # The right can have ended during the upload.
    target = await call.cloud.calendars.open(call.user, calendar) if calendar else None
    ledger = FileLedger()
    titles = await import_file(call.cloud.calendars, call.user, data, ledger, target, codec=codec)
    total = ledger.total
    return CalendarImport(
        added=total.added,
        present=total.present,
        failed=total.failed,
        calendars=titles,
        problems=ledger.problems,
        notes=ledger.remarks,
    )


def _editor(call: Call) -> Editor:
    return call.cloud.feature(CalendarsFeature).editor


async def _zone(call: Call, name: str) -> tzinfo:
    if not name:
        return (await call.cloud.people.get(call.user)).zone
    if (zone := find_named_zone(name)) is None:
        raise BadEvent(f"the time zone “{name}” is unknown")
    return zone


def _time(text: str, zone: tzinfo | None = None) -> Time:
    try:
        value = datetime.fromisoformat(text) if "T" in text else date.fromisoformat(text)
        if zone is None or not isinstance(value, datetime):
            return value
        return value.astimezone(zone) if value.tzinfo else value.replace(tzinfo=zone)
    except ValueError, OverflowError:
        raise BadEvent(f"“{text}” is not a date or time") from None


def _fields(body: EventChange, zone: tzinfo) -> EventFields:
    people, alarms = body.attendees, body.alarms
    return EventFields(
        title=body.title,
        start=UNSET if body.start is UNSET else _time(body.start, zone),
        end=UNSET if body.end is UNSET else _time(body.end, zone),
        place=body.place,
        description=body.description,
        rule=body.rule,
        attendees=UNSET
        if people is UNSET
        else [Attendee(x.address, x.name, x.role) for x in people],
        alarms=UNSET if alarms is UNSET else [Alarm(x.minutes_before, x.action) for x in alarms],
        is_private=body.private,
        is_busy=body.busy,
    )


def _occurrence(item: Item, key: str) -> Occurrence:
    found = item.content.find(key) if item.content.kind == "VEVENT" else None
    if found is None:
        raise NoSuchObject("the event does not exist")
    return found


def _position(shown: ShownOccurrence) -> str:
    return f"{shown.start_s + 1e11:012.0f} {shown.item.name} {shown.occurrence.key}"


def _calendar(view: CalendarView[BusyTimes]) -> Calendar:
    access: Final = ("free_busy", "read", "write", "manage")
    return Calendar(
        key=view.key,
        title=view.title,
        description=view.description,
        color=view.color,
        hidden=view.is_hidden,
        owner=view.owner,
        access=access[view.right],
        writable=view.can_write,
    )


def _found_event(item: Item, key: str) -> CalendarEvent:
    """Return an occurrence, or without a key the series, which has a room only if all occurrences have."""
    event = _event(item, _occurrence(item, key))
    taken = {} if key else taken_occurrences(item.content)
    event.attendees = [
        msgspec.structs.replace(x, status="DECLINED") if comparable(x.address) in taken else x
        for x in event.attendees
    ]
    return event


def _event(item: Item, occurrence: Occurrence) -> CalendarEvent:
    event, zone = occurrence.component, zone_of(occurrence.start)
    organizer = event.get("ORGANIZER")
    return CalendarEvent(
        name=item.name,
        uid=item.uid,
        etag=item.etag,
        occurrence=occurrence.key or None,
        title=event.text("SUMMARY"),
        start=occurrence.start.isoformat(),
        end=occurrence.end.isoformat(),
        time_zone=str(zone) if zone else None,
        place=place_of(event),
        location=location_of(event),
        description=event.text("DESCRIPTION"),
        rule=rule_of(item.content),
        organizer=written_address(organizer) if organizer else None,
        attendees=attendees_of(event),
        alarms=alarms_of(event),
        private=item.content.is_private,
        busy=event.word("TRANSP") != "TRANSPARENT",
        cancelled=event.word("STATUS") == "CANCELLED",
        masked=item.is_masked,
        occurrences_without_room=sorted(
            {each.key for taken in taken_occurrences(item.content).values() for each in taken}
        ),
    )
