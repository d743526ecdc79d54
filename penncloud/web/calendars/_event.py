"""The event page, event permalinks, and the actions on an event: moving, replying, deleting."""

from __future__ import annotations

from datetime import date, datetime, tzinfo
from typing import Final, get_args
from urllib.parse import SplitResult, parse_qs, unquote
from zoneinfo import ZoneInfo

from attrs import frozen

from penncloud.platform.i18n import tr, translate, trc
from penncloud.services.base.concurrency import gather
from penncloud.services.base.rights import Edit
from penncloud.services.calendars.editing import Scope
from penncloud.services.calendars.event_notes import can_add_notes
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.components import Component
from penncloud.services.calendars.ical.fields import BadEvent, EventFields, alarms_of
from penncloud.services.calendars.ical.links import attachments_of, meeting_of, without_meeting
from penncloud.services.calendars.ical.series import Occurrence
from penncloud.services.calendars.ical.times import Time
from penncloud.services.calendars.reader_reminders import offered_choice
from penncloud.services.calendars.scheduling.participants import Answer
from penncloud.services.calendars.scheduling.proposals import open_proposals
from penncloud.services.calendars.scheduling.reception import UNPROVEN, Copy
from penncloud.services.calendars.scheduling.texts import NO_TITLE, title_of, when
from penncloud.services.calendars.undo import steps_back
from penncloud.services.calendars.view import (
    BusyTimes,
    CalendarView,
    Item,
    NoSuchObject,
    ShownOccurrence,
    event_title,
    event_url,
)
from penncloud.services.cooperation import CannotCreateDocument
from penncloud.web.calendars._attendees import guests_of
from penncloud.web.calendars._listing import (
    LASTING_PATH,
    is_invitation,
    lasting_path,
    listed_of,
    local,
    shown_location,
    yields_to_invitations,
)
from penncloud.web.calendars._repetition import repetition_text
from penncloud.web.calendars._results import ERRORS, TASKS_PATH, day_path, done, undo_text
from penncloud.web.calendars._room_states import booking_states, with_refusals
from penncloud.web.calendars._sidebar import read_sidebar
from penncloud.web.calendars._successors import successor_in_place, successors_of_update
from penncloud.web.calendars._typed import (
    REMINDER_LABELS,
    When,
    chosen_minutes,
    in_zone_of,
    read_choice,
)
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import LinkPreview, Pages, WebContext
from penncloud.web.core.edits import ask_on_conflict, read_base
from penncloud.web.core.errors import WebError, offering_deletion
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone

EVENT_PATH: Final = "/calendar/<key>/events/<path:name>"


@frozen
class Opened:
    """The event that a request's URL refers to. `occurrence` is None for a task without dates."""

    view: CalendarView[BusyTimes]
    item: Item
    occurrence: Occurrence | None
    answer: str

    @property
    def key(self) -> str:
        return self.occurrence.key if self.occurrence else ""

    @property
    def component(self) -> Component:
        return self.occurrence.component if self.occurrence else self.item.content.main

    def path(self, action: str) -> str:
        return event_url(self.view, self.item.name, self.key, action)

    def day(self, zone: tzinfo) -> date | None:
        return local(self.occurrence.start, zone).date() if self.occurrence else None


async def open_event(context: WebContext, request: WebRequest, key: str, name: str) -> Opened:
    """Load the event and occurrence that a request's URL refers to.

    Raises NoSuchCollection, NoSuchObject and BadObject.
    """
    view = await context.cloud.calendars.open(request.login.name, key)
    with offering_deletion(event_url(view, name, action="delete") if view.can_manage else ""):
        item = await view.get(name)
    at = request.query.text("at", "")
    occurrence = item.content.find(at if item.content.series.repeats else "")
    if occurrence is None and at:
        raise NoSuchObject(tr("the series no longer has an event at this time"))
    if occurrence is not None and not occurrence.key and item.content.series.repeats:
        occurrence = item.content.series.find(occurrence.start) or occurrence
    event = occurrence.component if occurrence else item.content.main
    return Opened(
        view, item, occurrence, await context.cloud.scheduling.own_answer(view, item, event)
    )


def read_scope(request: WebRequest) -> Scope:
    scopes: tuple[Scope, ...] = get_args(Scope)
    refusal = tr("Choose this event, the following ones or all.")
    return read_choice(request.form().text("scope", "all"), scopes, refusal)


def _elsewhere(start: Time, zone: tzinfo) -> datetime | None:
    """Return an event's start if its time zone has a different offset from the reader's, else None."""
    if isinstance(start, datetime) and isinstance(start.tzinfo, ZoneInfo):
        return start if start.utcoffset() != start.astimezone(zone).utcoffset() else None
    return None


class EventPages(Pages):
    def mount(self, app: Application) -> None:
        self._context.link_previews.add("/calendar/", self._preview)
        app.route(LASTING_PATH, errors=ERRORS, guests=True)(self.open_link)
        app.route(EVENT_PATH, errors=ERRORS, guests=True)(self.show)
        for action in (self.move, self.answer, self.proposal, self.reminders, self.delete):
            path = f"/calendar/<key>/{action.__name__}/<path:name>"
            app.route(
                path, methods=["POST"], errors=ERRORS, guests=action in (self.move, self.delete)
            )(action)
        errors = {**ERRORS, CannotCreateDocument: 409}
        app.route("/calendar/<key>/notes/<path:name>", methods=["POST"], errors=errors)(self.notes)
        path = "/calendar/<key>/notes-guests/<path:name>"
        app.route(path, methods=["POST"], errors=ERRORS)(self.notes_guests)

    async def show(self, request: WebRequest, key: str, name: str) -> bytes:
        opened, zone = await open_event(self._context, request, key, name), time_zone(request)
        view, item, occurrence = opened.view, opened.item, opened.occurrence
        event, listed = opened.component, None
        if occurrence is not None:
            shown = ShownOccurrence(item, occurrence, *occurrence.span(zone))
            listed = listed_of(view, shown, zone, opened.answer)
        meeting = meeting_of(event)
        place = shown_location(event, meeting)
        description = without_meeting("", event.text("DESCRIPTION"), meeting)[1]
        can_edit = view.can_change(item) and item.content.kind == "VEVENT"
        feature, may_add_notes = self._cloud.feature(CalendarsFeature), can_add_notes(view, item)
        has_notes = may_add_notes and await feature.notes.find(item) is not None
        return self._context.page(
            request,
            "calendars/event.html",
            sidebar=await read_sidebar(self._context, request),
            title=event_title(view, item, event) or NO_TITLE,
            back=day_path(opened.day(zone)),
            view=view,
            item=item,
            event=event,
            listed=listed,
            copies=await self._copies(opened),
            place=place,
            description=description,
            meeting=meeting,
            attachments=attachments_of(event),
            offers_notes=may_add_notes and not has_notes,
            outside_attendees=await feature.notes_guests.count(view, item) if has_notes else None,
            link=lasting_path(item.uid, opened.key),
            elsewhere=occurrence and _elsewhere(occurrence.start, zone),
            repetition=repetition_text(item.content.series, occurrence, zone),
            repeats=bool(opened.key),
            reminders=alarms_of(event),
            choice=None if request.login.is_guest else offered_choice(view, item),
            proposals=open_proposals(item, opened.key, zone) if can_edit else [],
            guests=await guests_of(self._context, event),
            bookings=booking_states(item.content, event, zone),
            can_duplicate=item.content.kind == "VEVENT"
            and not item.is_masked
            and (can_edit or not request.login.is_guest),
            is_unproven=UNPROVEN in item.notes and not item.is_masked,
            path_of=opened.path,
            can_edit=can_edit and bool(occurrence),
            can_answer=can_edit and bool(opened.answer) and event.word("STATUS") != "CANCELLED",
            can_delete=view.can_change(item) or (view.can_write and view.can_manage),
        )

    async def _copies(self, opened: Opened) -> list[tuple[CalendarView[BusyTimes], str]]:
        """Return (calendar, URL) for the copies of an invitation in other calendars, which lists hide."""
        if not is_invitation(opened.view, opened.item):
            return []
        seen = filter(yields_to_invitations, await self._cloud.calendars.of(opened.view.user))
        views = [each for each in seen if each.collection.count and each.key != opened.view.key]
        items = await gather(each.find(opened.item.uid) for each in views)
        return [
            (view, event_url(view, item.name, opened.key))
            for view, item in zip(views, items, strict=True)
            if item and not item.is_masked
        ]

    async def open_link(self, request: WebRequest) -> bytes:
        """Redirect an event's permalink, which works for all who may see it, to the user's event page."""
        view, item = await self._cloud.calendars.find(request.login.name, request.query.text("uid"))
        found = _linked_occurrence(item, request.query.text("at", ""))
        return see_other(request, event_url(view, item.name, found.key if found else ""))

    async def _preview(self, request: WebRequest, url: SplitResult) -> LinkPreview | None:
        calendars, user = self._cloud.calendars, request.login.name
        query = {name: values[0] for name, values in parse_qs(url.query).items()}
        match url.path.split("/", 4)[2:]:
            case ["event"]:
                _, item = await calendars.find(user, query.get("uid", ""))
            case [key, "events", name]:
                item = await (await calendars.open(user, unquote(key))).get(unquote(name))
            case _:
                return None
        found = _linked_occurrence(item, query.get("at", ""))
        if found is None or item.is_masked or item.content.kind != "VEVENT":
            return None
        is_cancelled = found.component.word("STATUS") == "CANCELLED"
        detail = trc("event", "Canceled") if is_cancelled else when(found, time_zone(request))
        return LinkPreview("calendar", translate(title_of(found.component)), translate(detail))

    async def move(self, request: WebRequest, key: str, name: str) -> bytes:
        """Move an event to the form's `start` and `end`, which are in the reader's time zone.

        `end` is exclusive, even for all-day events.
        """
        opened, form = await open_event(self._context, request, key, name), request.form()
        view, old, zone = opened.view, opened.occurrence, time_zone(request)
        if old is None:
            raise BadEvent(tr("a task without dates cannot be moved"))
        (first, start_time), (last, end_time) = (
            form.text(x).partition("T")[::2] for x in ("start", "end")
        )
        start, end = When(
            start_date=first,
            start_time=start_time,
            end_date=last,
            end_time=end_time,
            all_day=False,
            zone="",
        ).times(zone)
        if old.is_all_day:
            start, end = date.fromordinal(start.toordinal()), date.fromordinal(end.toordinal())
        new_start, scope = in_zone_of(old.start, start), read_scope(request)
        item = await self._cloud.feature(CalendarsFeature).editor.update(
            view,
            name,
            EventFields(start=new_start, end=in_zone_of(old.end, end)),
            key=opened.key,
            scope=scope,
            etag=form.text("etag"),
        )
        steps = await steps_back(view, opened.item, item)
        message = await with_refusals(tr("Event moved"), view, item, zone)
        moved = None if scope == "this" else (old, new_start)
        successors = await successors_of_update(view, opened.item, view, item, moved)
        day = local(start, zone).date()
        return done(request, message, day, steps, item.etag, successors=successors)

    async def answer(self, request: WebRequest, key: str, name: str) -> bytes:
        opened = await open_event(self._context, request, key, name)
        refusal = tr("Respond with Yes, Maybe or No.")
        answer = read_choice(request.form().text("answer"), get_args(Answer), refusal)
        at = opened.key if read_scope(request) == "this" else ""
        await self._cloud.scheduling.answer(opened.view, name, answer, at)
        return done(request, tr("Response sent"), opened.day(time_zone(request)))

    async def proposal(self, request: WebRequest, key: str, name: str) -> bytes:
        opened, form = await open_event(self._context, request, key, name), request.form()
        if (decision := form.text("decision")) not in ("accept", "decline"):
            raise WebError(400, tr("Accept or decline the proposed time."))
        view, day = opened.view, opened.day(time_zone(request))
        await self._cloud.scheduling.proposals.decide(
            Copy(view.require(Edit), opened.item),
            form.text("proposal"),
            accepts=decision == "accept",
        )
        successors = [await successor_in_place(view, opened.item)]
        if decision == "decline":
            return done(request, tr("Proposal declined"), day, successors=successors)
        item = await view.get(name)
        steps = await steps_back(view, opened.item, item)
        message = await with_refusals(tr("Event moved"), view, item, time_zone(request))
        return done(request, message, day, steps, successors=successors)

    async def reminders(self, request: WebRequest, key: str, name: str) -> bytes:
        opened = await open_event(self._context, request, key, name)
        readers = self._cloud.feature(CalendarsFeature).reminders.of_readers
        form = request.form()
        with ask_on_conflict(REMINDER_LABELS, form):
            await readers.choose(opened.view, opened.item, chosen_minutes(form), read_base(form))
        return done(request, tr("Reminders saved"), opened.day(time_zone(request)))

    async def notes(self, request: WebRequest, key: str, name: str) -> bytes:
        view = await self._cloud.calendars.open(request.login.name, key)
        document = await self._cloud.feature(CalendarsFeature).notes.create(view, name)
        return see_other(request, document.path)

    async def notes_guests(self, request: WebRequest, key: str, name: str) -> bytes:
        """Give an event's notes to its outside attendees, or take them away."""
        view = await self._cloud.calendars.open(request.login.name, key)
        guests, url = self._cloud.feature(CalendarsFeature).notes_guests, event_url(view, name)
        if request.form().text("withdraw", ""):
            await guests.withdraw(view, name)
            return done(request, tr("Notes no longer shared with outside attendees"), None, url=url)
        await guests.give(view, name)
        return done(request, tr("Notes shared with outside attendees"), None, url=url)

    async def delete(self, request: WebRequest, key: str, name: str) -> bytes:
        view = await self._cloud.calendars.open(request.login.name, key)
        if read_scope(request) == "all" and (damaged := await view.damaged_entry(name)):
            await view.require(Edit).delete(name, damaged.etag)
            return done(request, tr("Event deleted"), None)
        opened = await open_event(self._context, request, key, name)
        feature = self._cloud.feature(CalendarsFeature)
        opened.view.check_guest(opened.item.content)
        await feature.alarms.keep(opened.view.require(Edit), [opened.item])
        await feature.editor.delete(
            opened.view,
            name,
            key=opened.key,
            scope=read_scope(request),
            etag=request.form().text("etag"),
        )
        steps = await steps_back(opened.view, opened.item, None)
        day = opened.day(time_zone(request))
        is_gone = any(not each.etag for each in steps)
        if is_gone and not await self._cloud.scheduling.can_restore(opened.view, opened.item):
            steps = []
        is_task = opened.item.content.kind == "VTODO"
        message, back = (
            (tr("Task deleted"), TASKS_PATH) if is_task else (tr("Event deleted"), day_path(day))
        )
        if request.wants_page and steps:
            return self._context.page(
                request,
                "calendars/done.html",
                sidebar=await read_sidebar(self._context, request),
                message=message,
                undo=undo_text(steps),
                back=back,
            )
        successors = [await successor_in_place(opened.view, opened.item)]
        return done(request, message, day, steps, url=back, successors=successors)


def _linked_occurrence(item: Item, key: str) -> Occurrence | None:
    """Return the occurrence that a link names, or the series if it is gone. Raises BadObject."""
    return (item.content.series.repeats and item.content.find(key)) or item.content.find("")
