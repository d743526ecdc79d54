"""The form that creates or changes an event."""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime, timedelta, tzinfo
from typing import Any, Final
from urllib.parse import urlencode

from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.rights import Edit, NotAllowed
from penncloud.services.calendars.editing import RoomTaken, dropped_overrides, planned_times
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.components import Component
from penncloud.services.calendars.ical.fields import Alarm, BadEvent, EventFields, written_address
from penncloud.services.calendars.ical.links import attachments_of, with_meeting
from penncloud.services.calendars.ical.locations import place_of
from penncloud.services.calendars.ical.series import Occurrence
from penncloud.services.calendars.preferences import default_alarms
from penncloud.services.calendars.scheduling.participants import address_of
from penncloud.services.calendars.undo import steps_back
from penncloud.services.calendars.view import NoSuchObject, ObjectChanged
from penncloud.services.collections.collections import DEFAULT, BadObject, NoSuchCollection
from penncloud.services.identity.profiles import city_zones
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.identity.renamed_users import RenamedUsers
from penncloud.store.table import Conflict
from penncloud.web.calendars._attendees import (
    read_addresses,
    rooms_by_address,
    typed_attendees,
    with_attendees,
)
from penncloud.web.calendars._event import Opened, open_event, read_scope
from penncloud.web.calendars._merging import merge_event
from penncloud.web.calendars._repetition import KEPT, Repetition, repetition_text
from penncloud.web.calendars._results import ERRORS, day_path, done
from penncloud.web.calendars._room_states import free_rooms, with_refusals
from penncloud.web.calendars._series_edits import confirmed_changes, series_base
from penncloud.web.calendars._sidebar import read_sidebar
from penncloud.web.calendars._successors import successors_of_new, successors_of_update
from penncloud.web.calendars._typed import (
    PEOPLE_FIELDS,
    Typed,
    When,
    in_zone_of,
    one_line,
    read_day,
    read_json,
)
from penncloud.web.core.application import Application
from penncloud.web.core.context import Pages
from penncloud.web.core.errors import sentence
from penncloud.web.core.forms import Form, uid_of
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone

_NEW: Final = "/calendar/new"
_FREE_ROOMS: Final = "/calendar/free-rooms"
_EDIT: Final = "/calendar/<key>/edit/<path:name>"
# After these, the form is shown again with what the user has typed.
_REFUSALS: Final = (
    BadObject,
    NotAllowed,
    ObjectChanged,
    NoSuchObject,
    NoSuchCollection,
    QuotaExceeded,
)
# The fields that the form's URL can prefill.
_PREFILLED: Final = ("title", "description", "attendees", "place")


def _proposed(query: Form, now: datetime, zone: tzinfo) -> When:
    """Return the times that the user has chosen in a grid, or else the next full hour on the chosen day."""
    try:
        start = datetime.fromisoformat(query.text("start", ""))
        end = datetime.fromisoformat(
            query.text("end", "") or (start + timedelta(hours=1)).isoformat()
        )
        if query.text("all_day", ""):
            return When.of(start.date(), end.date(), zone)
        return When.of(start, end, zone)
    except ValueError, OverflowError:
        day = read_day(query.text("date", "")) or now.date()
        start = datetime(day.year, day.month, day.day, min(now.hour + 1, 23))
        return When.of(start, start + timedelta(hours=1), zone)


def _texts(typed: Typed, changed: Collection[str], old: Occurrence | None) -> dict[str, str]:
    """Return the location and description to store, with the form's meeting URL merged into them."""
    place, description = with_meeting(typed.place, typed.description, typed.meeting)
    is_same_place = old and "place" not in changed and place == one_line(place_of(old.component))
    return {"description": description} | ({} if is_same_place else {"place": place})


def _read_form(request: WebRequest) -> tuple[Typed, Typed]:
    """Return the form's original values and its submitted values. Raises NotAllowed."""
    form = request.form()
    is_quick = "quick" in form.fields
    opened = Typed(DEFAULT, When.read(form)) if is_quick else read_json(form, "opened", Typed)
    typed = opened.edited(form)
    # Before they are looked up, because an error would tell which of them exist.
    if request.login.is_guest and typed.has_attendees:
        raise NotAllowed(tr("Guests cannot invite others."))
    return (replace(opened, attendees="", optional="") if request.login.is_guest else opened), typed


def _with_other_people(event: Component, own: Collection[str], renamed: RenamedUsers) -> Component:
    """Return a component whose attendees are an event's organizer and attendees, except the user.

    Renamed users have their current addresses.
    """
    people = {address_of(x): x for name in ("ORGANIZER", "ATTENDEE") for x in event.all(name)}
    others = [
        line._replace(
            name="ATTENDEE", value=f"mailto:{renamed.with_username(written_address(line))}"
        )
        for address, line in people.items()
        if address not in own
    ]
    return Component("VEVENT", others)


def _free_rooms_url(event: Opened | None) -> str:
    if event is None:
        return _FREE_ROOMS
    query = {"calendar": event.view.key, "name": event.item.name, "at": event.key}
    return f"{_FREE_ROOMS}?{urlencode(query)}"


class EventForm(Pages):
    def mount(self, app: Application) -> None:
        app.route(_NEW, errors=ERRORS, guests=True)(self.show_new)
        app.route(_NEW, methods=["POST"], errors=ERRORS, guests=True)(self.create)
        app.route(_EDIT, errors=ERRORS, guests=True)(self.show)
        app.route(_EDIT, methods=["POST"], errors=ERRORS, guests=True)(self.save)
        app.route("/calendar/<key>/duplicate/<path:name>", errors=ERRORS, guests=True)(
            self.duplicate
        )
        app.route(_FREE_ROOMS, methods=["POST"], errors=ERRORS)(self.show_free_rooms)

    async def show_new(self, request: WebRequest) -> bytes:
        zone = time_zone(request)
        now = datetime.fromtimestamp(self._context.environment.now(), zone)
        texts: dict[str, Any] = {x: request.query.text(x, "").strip() for x in _PREFILLED}
        when = _proposed(request.query, now, zone)
        reminders = await self._default_reminders(request, when)
        calendar = request.query.text("calendar", DEFAULT)
        rooms = tuple(request.query.all("rooms"))
        typed = Typed(calendar, when, reminders=reminders, rooms=rooms, **texts)
        return await self._page(request, typed, typed)

    async def _default_reminders(self, request: WebRequest, when: When) -> tuple[Alarm, ...]:
        if request.login.is_guest or when.all_day:
            return ()
        return tuple(await default_alarms(self._cloud.calendars, request.login.name))

    async def duplicate(self, request: WebRequest, key: str, name: str) -> bytes:
        """Show the form of a new event with the values of another. Nothing is stored or sent yet."""
        event, login = await open_event(self._context, request, key, name), request.login
        if event.item.is_masked:
            raise NotAllowed(tr("this event is private"))
        if event.occurrence is None or event.item.content.kind != "VEVENT":
            raise BadEvent(tr("only events can be duplicated"))
        calendar = event.view.key if event.view.can_write else DEFAULT
        typed = Typed.of(calendar, event.item.content, event.occurrence, time_zone(request))
        if typed.repetition.repeat == KEPT:
            typed = replace(typed, repetition=Repetition())
        if not login.is_guest:
            own = self._cloud.scheduling.addresses.personal(login.name)
            source = _with_other_people(event.component, own, self._cloud.renamed)
            typed = with_attendees(typed, source, await rooms_by_address(self._context))
        return await self._page(request, typed, typed)

    async def show_free_rooms(self, request: WebRequest) -> bytes:
        """Respond with the availability of each room at the form's times, or nothing if they are invalid."""
        opened, typed = _read_form(request)
        times = replace(opened, when=typed.when, repetition=typed.repetition)
        key, name = request.query.text("calendar", ""), request.query.text("name", "")
        event = await open_event(self._context, request, key, name) if name else None
        try:
            if event is None:
                bare = Typed(DEFAULT, times.when, repetition=times.repetition)
                planned = planned_times(await self._fields(request, bare, None, None))
            else:
                fields = await self._fields(request, times, opened, event.occurrence)
                content, scope = event.item.content, read_scope(request)
                planned = planned_times(fields, content, event.occurrence, scope)
            states = await free_rooms(self._cloud.scheduling.rooms, planned, time_zone(request))
        except BadObject:
            return b""
        return self._context.page(request, "calendars/free_rooms.html", states=states)

    async def create(self, request: WebRequest) -> bytes:
        opened, typed = _read_form(request)
        if "quick" in request.form().fields:
            typed = replace(typed, reminders=await self._default_reminders(request, typed.when))
        try:
            view = await self._cloud.calendars.open(request.login.name, typed.calendar)
            fields = await self._fields(request, typed, None, None)
            uid = uid_of(request.form(), typed.calendar, fields)
            item = await self._cloud.feature(CalendarsFeature).editor.create(view, fields, uid)
        except _REFUSALS as error:
            return await self._page(request, typed, opened, problem=sentence(error))
        day = read_day(typed.when.start_date)
        message = await with_refusals(tr("Event created"), view, item, time_zone(request))
        steps = await steps_back(view, None, item)
        successors = await successors_of_new(view, item, request.form().text("nonce", ""))
        return done(request, message, day, steps, successors=successors)

    async def show(self, request: WebRequest, key: str, name: str) -> bytes:
        event = await open_event(self._context, request, key, name)
        event.view.require(Edit)
        typed = await self._stored(request, event)
        return await self._page(request, typed, typed, event)

    @retry_on_conflict
    async def save(self, request: WebRequest, key: str, name: str) -> bytes:
        opened, typed = _read_form(request)
        try:
            event = await open_event(self._context, request, key, name)
        except NoSuchObject, NoSuchCollection:
            problem = tr(
                "While you were editing, this event was deleted or moved. Save to add it as a new one."
            )
            if typed.repetition.repeat == KEPT or request.form().text("scope", "") == "this":
                typed = replace(typed, repetition=Repetition())
            return await self._page(request, typed, typed, problem=problem, status=409)
        present = await self._stored(request, event)
        try:
            mine = await self._changes(typed, opened)
            typed = await merge_event(self._context, request.form(), opened, mine, present)
            dropped = await self._dropped(request, event, typed, present)
            confirmed = confirmed_changes(request.form(), event, typed, present, dropped)
            typed = replace(present, **confirmed)
            opened = present
            return await self._update(request, event, typed, present)
        except ObjectChanged as error:
            raise Conflict(0, None) from error
        except RoomTaken as error:
            return await self._page(
                request, typed, opened, event, sentence(error), is_room_taken=True
            )
        except _REFUSALS as error:
            return await self._page(request, typed, opened, event, sentence(error))

    async def _dropped(
        self, request: WebRequest, event: Opened, typed: Typed, present: Typed
    ) -> list[Occurrence]:
        if typed.repetition == present.repetition or event.occurrence is None:
            return []
        content = event.item.content
        if not content.series.overrides:
            return []
        fields = await self._fields(request, typed, present, event.occurrence)
        return dropped_overrides(content, event.occurrence, fields, read_scope(request))

    async def _update(
        self, request: WebRequest, event: Opened, typed: Typed, present: Typed
    ) -> bytes:
        view, scope = event.view, read_scope(request)
        is_same_calendar = typed.calendar == view.key
        if scope == "this" and event.key and typed.repetition != present.repetition:
            raise BadEvent(
                tr(
                    "to change how the event repeats, choose “This and following events” or “All events”"
                )
            )
        if scope == "this" and event.key and not is_same_calendar:
            raise BadEvent(
                tr("to change the calendar, choose “This and following events” or “All events”")
            )
        target = (
            view
            if is_same_calendar
            else await self._cloud.calendars.open(view.user, typed.calendar)
        )
        fields = await self._fields(request, typed, present, event.occurrence)
        item = await self._cloud.feature(CalendarsFeature).editor.update(
            view,
            event.item.name,
            fields,
            key=event.key,
            scope=scope,
            etag=event.item.etag,
            target=target,
            release_rooms=bool(request.form().text("release_rooms", "")),
        )
        steps = await steps_back(view, event.item, item) if is_same_calendar else []
        message = await with_refusals(tr("Event saved"), target, item, time_zone(request))
        moved = None
        if event.occurrence and scope != "this" and typed.repetition == present.repetition:
            moved = event.occurrence, fields.start or event.occurrence.start
        successors = await successors_of_update(view, event.item, target, item, moved)
        day = read_day(typed.when.start_date)
        return done(request, message, day, steps, item.etag, successors=successors)

    async def _changes(self, typed: Typed, opened: Typed) -> dict[str, Any]:
        """Return the fields that the user changed since the form was opened.

        The attendee field rewrites its own text, so it counts as changed only if its addresses differ.
        """
        changes = typed.changes(opened)
        for name in changes.keys() & set(PEOPLE_FIELDS):
            now = await read_addresses(self._context, changes[name])
            try:
                before = await read_addresses(self._context, getattr(opened, name))
            except BadEvent:
                continue  # The user has corrected an address that an app had stored.
            if now.keys() == before.keys():
                del changes[name]
        return changes

    async def _stored(self, request: WebRequest, event: Opened) -> Typed:
        if event.item.is_masked:
            raise NotAllowed(tr("this event is private"))
        event.view.check_guest(event.item.content)
        if event.occurrence is None or event.item.content.kind != "VEVENT":
            raise BadEvent(
                tr(
                    "this is not an event. Edit tasks in their list, and journal entries in a "
                    "calendar app"
                )
            )
        typed = Typed.of(event.view.key, event.item.content, event.occurrence, time_zone(request))
        return with_attendees(
            typed, event.occurrence.component, await rooms_by_address(self._context)
        )

    async def _fields(
        self, request: WebRequest, typed: Typed, present: Typed | None, old: Occurrence | None
    ) -> EventFields:
        """Return the fields that differ from the stored event (`present`), or all for a new event.

        Raises BadEvent.
        """
        changed = typed.changes(present).keys() if present else set(typed.__struct_fields__)
        plain = ("title", "place", "description", "is_private", "attachments")
        fields: dict[str, Any] = {name: getattr(typed, name) for name in plain if name in changed}
        if changed & {"meeting", "place", "description"} and (
            typed.meeting or "meeting" in changed
        ):
            fields["meeting_url"] = typed.meeting
            fields |= _texts(typed, changed, old)
        if "is_free" in changed:
            fields["is_busy"] = not typed.is_free
        if "reminders" in changed:
            fields["alarms"] = typed.reminders
        if changed & {"when", "repetition"}:
            start, end = typed.when.times(time_zone(request))
            if present and old and typed.when.zone == present.when.zone:
                start, end = in_zone_of(old.start, start), in_zone_of(old.end, end)
            if "when" in changed:
                fields |= {"start": start, "end": end}
            if "repetition" in changed and typed.repetition.repeat != KEPT:
                fields["rule"] = typed.repetition.rule(start, read_day(typed.repetition.until))
        if changed & {*PEOPLE_FIELDS, "rooms"} and (present or typed.has_attendees):
            event = old.component if old else Component("VEVENT")
            rooms = await rooms_by_address(self._context)
            fields["attendees"] = await typed_attendees(self._context, typed, event, rooms)
        return EventFields(**fields)

    async def _page(
        self,
        request: WebRequest,
        typed: Typed,
        opened: Typed,
        event: Opened | None = None,
        problem: str = "",
        *,
        status: int = 400,
        is_room_taken: bool = False,
    ) -> bytes:
        views = await self._cloud.calendars.of(request.login.name)
        is_invitation = bool(event and event.answer)
        scope = request.form().text("scope", "") if problem else ""
        series = ""
        if event and event.key:
            series = request.form().text("series", "") if problem else str(series_base(event))
        return self._context.page(
            request,
            "calendars/form.html",
            problem,
            status,
            sidebar=await read_sidebar(self._context, request, views),
            action=event.path("edit") if event else _NEW,
            back=day_path(read_day(opened.when.start_date)),
            free_rooms_url=_free_rooms_url(event),
            typed=typed,
            opened=opened,
            series=series,
            uid=event.item.uid if event else "",
            nonce=self._context.environment.entropy(16).hex(),
            calendars=[each for each in views if each.can_write and "VEVENT" in each.kinds],
            rooms={} if request.login.is_guest else await rooms_by_address(self._context),
            has_other_zone=typed.when.zone != str(time_zone(request)) and not typed.when.all_day,
            zones=city_zones(),
            has_meetings=not request.login.is_guest and await self._cloud.meetings.is_offered(),
            embedded=[x for x in attachments_of(event.component) if not x.url] if event else [],
            is_invitation=is_invitation,
            is_room_taken=is_room_taken,
            repeats=bool(event and event.key),
            repetition_text=repetition_text(event.item.content.series) if event else "",
            scope=scope or ("all" if is_invitation else "this"),
        )
