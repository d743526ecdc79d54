"""Event attendees in the calendar pages: parsing the attendee field, and showing replies and free times."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import Listed, message_of, reader_locale, tr, trc
from penncloud.platform.i18n.formats import hour_text
from penncloud.services.base.concurrency import gather
from penncloud.services.calendars.busy import Busy
from penncloud.services.calendars.ical.components import Component
from penncloud.services.calendars.ical.fields import (
    OPTIONAL,
    REQUIRED,
    Attendee,
    BadEvent,
    attendees_of,
)
from penncloud.services.calendars.ical.rules import TooManyRepetitions
from penncloud.services.calendars.ical.times import instant
from penncloud.services.calendars.preferences import preferences_of
from penncloud.services.calendars.scheduling.availability import OFF, SEARCHED_DAYS, free_starts
from penncloud.services.calendars.scheduling.participants import (
    address_of,
    attendees,
    is_optional,
    participants,
)
from penncloud.services.calendars.view import BUSY
from penncloud.services.formats.addresses import NamedAddress, comparable
from penncloud.services.identity.profiles import Person
from penncloud.services.mail.message.typed_addresses import as_typed
from penncloud.services.mail.sending.sending import InvalidMessage
from penncloud.web.calendars._dates import date_text
from penncloud.web.calendars._listing import local
from penncloud.web.calendars._typed import Typed, When
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone
from penncloud.web.mail import ATTENDEES, read_recipients

MAX_FREE_TIMES: Final = 20
_MAX_DAYS: Final = 31
_STATES: Final = {"off": tr("Unknown"), "bad": BUSY, "good": trc("has time", "Free")}
# The text and the class of `.state` for each answer.
_ANSWERS: Final = {
    "ACCEPTED": (tr("Yes"), "good"),
    "TENTATIVE": (tr("Maybe"), "warn"),
    "DECLINED": (tr("No"), "bad"),
    "DELEGATED": (tr("Delegated"), "off"),
}
_WAITING: Final = tr("No response yet"), "off"
_UNDELIVERED: Final = tr("Not delivered"), "bad"


@frozen
class Guest:
    person: Person
    address: str
    answer: str
    tone: str
    problem: str = ""
    is_optional: bool = False


async def guests_of(context: WebContext, event: Component) -> list[Guest]:
    """Return an event's organizer and the invited people. Local users get their current names.

    The list is empty if only rooms are invited.
    """
    organizer, everybody = event.get("ORGANIZER"), participants(event)
    host = address_of(organizer)
    invited = [each for each in everybody if each.address != host and not each.is_room]
    if not invited and any(each.is_room for each in everybody):
        return []
    optional = {address for address, line in attendees(event).items() if is_optional(line)}
    lines = [(host, organizer.parameter("CN"), tr("Organizer"), "good", "")] if organizer else []
    lines += [
        (
            x.address,
            x.name,
            *_ANSWERS.get(x.answer, _UNDELIVERED if x.problem else _WAITING),
            x.problem,
        )
        for x in invited
    ]
    names = [context.cloud.renamed.parse(each[0]) for each in lines]
    people = await context.cloud.people.get_many(names)
    return [
        Guest(
            person=replace(people[name], full_name=people[name].full_name or full_name),
            address=context.cloud.renamed.with_username(address),
            answer=answer,
            tone=tone,
            problem=problem,
            is_optional=address in optional,
        )
        for name, (address, full_name, answer, tone, problem) in zip(names, lines, strict=True)
    ]


async def rooms_by_address(context: WebContext) -> dict[str, str]:
    return {each.address: each.title for each in await context.cloud.scheduling.rooms.all()}


def _is_in_form(event: Component, attendee: Attendee) -> bool:
    is_host = comparable(attendee.address) == address_of(event.get("ORGANIZER"))
    return "@" in attendee.address and not is_host


def with_attendees(typed: Typed, event: Component, rooms: Mapping[str, str]) -> Typed:
    listed = [each for each in attendees_of(event) if _is_in_form(event, each)]
    people = [each for each in listed if comparable(each.address) not in rooms]
    return replace(
        typed,
        attendees=as_typed(NamedAddress(x.name, x.address) for x in people if x.role != OPTIONAL),
        optional=as_typed(NamedAddress(x.name, x.address) for x in people if x.role == OPTIONAL),
        rooms=tuple(sorted({comparable(each.address) for each in listed} & rooms.keys())),
    )


async def read_addresses(context: WebContext, text: str) -> dict[str, NamedAddress]:
    """Parse the attendee field into its entries, keyed by normalized address. Raises BadEvent."""
    if not text.strip(" ,;"):
        return {}
    try:
        recipients = await read_recipients(context, [text], (), (), limits=ATTENDEES)
    except InvalidMessage as error:
        raise BadEvent(message_of(error)) from None
    return {comparable(each.address): each for each in recipients.to}


async def typed_attendees(
    context: WebContext, typed: Typed, event: Component, rooms: Mapping[str, str]
) -> list[Attendee]:
    """Return an event's attendees after an edit. Raises BadEvent.

    Somebody in both fields belongs to the field to which the user has just added them.
    """
    required = await read_addresses(context, typed.attendees)
    optional = await read_addresses(context, typed.optional)
    required |= {x: NamedAddress(rooms[x], x) for x in typed.rooms if x in rooms}
    present = {comparable(each.address): each for each in attendees_of(event)}
    found = [each for each in present.values() if not _is_in_form(event, each)]
    for key, named in (required | optional).items():
        attendee = present.get(key) or Attendee(named.address, named.name)
        was_required = key in present and attendee.role != OPTIONAL
        if key in optional and (key not in required or was_required):
            attendee = replace(attendee, role=OPTIONAL)
        elif not was_required and key not in rooms:
            attendee = replace(attendee, role=REQUIRED)
        found.append(attendee)
    return found


@frozen
class _Bar:
    """The time range of the free/busy bar: the hours or days around an event."""

    start: datetime
    end: datetime

    @classmethod
    def around(cls, start: datetime, end: datetime) -> _Bar:
        midnight = start.replace(hour=0, minute=0)
        morning, evening = midnight + timedelta(hours=6), midnight + timedelta(hours=22)
        if morning <= start and end <= evening:
            return cls(morning, evening)
        days = (end - timedelta(seconds=1) - midnight).days + 1
        return cls(midnight, midnight + timedelta(min(max(days, 1), _MAX_DAYS)))

    def part(self, start_s: float, end_s: float) -> tuple[float, float]:
        """Return the left edge and the width of a time span on the bar, in percent."""
        first_s, length_s = self.start.timestamp(), self.end.timestamp() - self.start.timestamp()
        left, right = (min(max((x - first_s) / length_s, 0), 1) * 100 for x in (start_s, end_s))
        if reader_locale.get().direction == "rtl":
            left, right = 100 - right, 100 - left
        return round(left, 2), round(max(right - left, 0.3), 2)

    def marks(self) -> list[tuple[float, str, str]]:
        """Return the ticks of the time axis as (position, label, time). The time is "" for a day."""
        days = (self.end - self.start).days
        step = timedelta(days // 5 + 1) if days > 1 else timedelta(hours=3)
        moments = [self.start + step * n for n in range(1, -((self.start - self.end) // step))]
        return [
            (
                self.part(x.timestamp(), x.timestamp())[0],
                date_text(x, "Ed") if days > 1 else hour_text(x),
                "" if days > 1 else x.isoformat()[:16],
            )
            for x in moments
        ]


@frozen
class _Suggestions:
    """Suggested (start, end) times at which all attendees are free.

    unknown: the number of attendees whose busy times were not read.
    ignores_hours: no time is within everybody's working hours, so these are within the organizer's.
    ignores_optional: no time suits the optional attendees too.
    """

    times: Sequence[tuple[datetime, datetime]]
    unknown: int
    ignores_hours: bool
    ignores_optional: bool


def _row(label: str, busy: Sequence[Busy] | None, bar: _Bar, span: Sequence[float]) -> object:
    is_busy = any(x.start_s < span[1] and x.end_s > span[0] for x in busy or ())
    spans = (
        [date_text(datetime.fromtimestamp(x, bar.start.tzinfo), "Ejm") for x in each[:2]]
        for each in (busy or ())[:10]
    )
    times = Listed.of((tr("{start} to {end}", start=x, end=y) for x, y in spans), ", ")
    tone = "off" if busy is None else "bad" if is_busy else "good"
    state = _STATES[tone]
    return {
        "label": label,
        "state": state,
        "tone": tone,
        "text": tr("Busy: {times}", times=times) if times else state,
        "busy": [bar.part(each.start_s, each.end_s) for each in (busy or ())[:200]],
    }


async def _with_members(
    context: WebContext, user: str, invited: Mapping[str, NamedAddress]
) -> dict[str, str]:
    """Return {address: label} for the attendees, with the user's groups expanded to their members."""
    addresses, labels = context.cloud.scheduling.addresses, dict[str, str]()
    routes = await addresses.routes(list(invited)[:MAX_FREE_TIMES], user)
    for key, each in invited.items():
        route = routes.get(key)
        members = route.members if route else ()
        labels |= {addresses.main(name): name for name in members}
        if not members or (route and route.is_mailed):
            labels[key] = each.name or context.cloud.renamed.parse(each.address)
    return labels


def mount(app: Application, context: WebContext) -> None:
    @app.route("/calendar/free-times", methods=["POST"])
    async def free_times(request: WebRequest) -> bytes:
        """Respond with each attendee's busy times and suggested alternatives.

        The response is empty while the form is incomplete.
        """
        form, login = request.form(), request.login
        when = When.read(form)
        try:
            zone = when.time_zone(time_zone(request))
            start, end = (local(each, zone) for each in when.times(zone))
            invited = await read_addresses(context, form.text("attendees", ""))
            optional = await read_addresses(context, form.text("optional", ""))
        except BadEvent:
            return b""
        rooms = await rooms_by_address(context) if form.all("rooms") else {}
        labels: dict[str, str] = {context.cloud.renamed.address(login.name): tr("You")}
        labels |= {x: rooms[x] for x in form.all("rooms") if x in rooms}
        named = await _with_members(context, login.name, invited)
        labels |= {key: label for key, label in named.items() if key not in labels}
        required = set(labels)
        named = await _with_members(context, login.name, optional)
        labels |= {
            key: tr("{name} (optional)", name=label)
            for key, label in named.items()
            if key not in required
        }
        bar, span = _Bar.around(start, end), (instant(start), instant(end))

        shown = list(labels)[:MAX_FREE_TIMES]

        async def busy(
            address: str, first: datetime, stop: datetime, *, with_time_off: bool = False
        ) -> list[Busy] | None:
            try:
                return await context.cloud.scheduling.availability.busy(
                    login.name,
                    address,
                    instant(first),
                    instant(stop),
                    zone,
                    without_uid=form.text("uid", ""),
                    with_time_off=with_time_off,
                )
            except TooManyRepetitions:
                return None

        on_bar = await gather(busy(each, bar.start, bar.end) for each in shown)
        suggestions = None
        if not when.all_day and timedelta() < end - start < timedelta(1):
            now = datetime.fromtimestamp(context.environment.now(), zone)
            earliest = max(now, start + timedelta(minutes=1))
            stop = earliest + timedelta(SEARCHED_DAYS)
            coming = await gather(busy(x, earliest, stop, with_time_off=True) for x in shown)
            hours = await preferences_of(context.cloud.calendars, login.name)
            of_all = [each for some in coming for each in some or ()]
            of_required = [
                each
                for address, some in zip(shown, coming, strict=True)
                if address in required
                for each in some or ()
            ]
            of_events = [each for each in of_required if each.kind != OFF]
            for_all = free_starts(of_all, earliest, end - start, hours)
            common = for_all or free_starts(of_required, earliest, end - start, hours)
            starts = common or free_starts(of_events, earliest, end - start, hours)
            suggestions = _Suggestions(
                [(x, x + (end - start)) for x in starts],
                len(labels) - sum(each is not None for each in coming),
                ignores_hours=not common,
                ignores_optional=not for_all and len(required) < len(labels),
            )
        return context.page(
            request,
            "calendars/free_times.html",
            rows=[_row(labels[x], y, bar, span) for x, y in zip(shown, on_bar, strict=True)],
            suggestions=suggestions,
            omitted=max(0, len(labels) - MAX_FREE_TIMES),
            marks=bar.marks(),
            chosen=bar.part(*span),
        )
