"""Lists the events and tasks of a date range in the reader's time zone, for grids, agenda and home page."""

from __future__ import annotations

import hashlib
from collections.abc import Hashable, Sequence
from datetime import date, datetime, time, timedelta, tzinfo
from math import inf
from typing import Any, Final, NamedTuple
from urllib.parse import quote

import msgspec
from attrs import frozen

from penncloud.platform.cache import Cache
from penncloud.platform.i18n import Number, as_sentence, reader_locale, tr, translate, trc
from penncloud.platform.scheduling.long_work import paced, paced_sorted
from penncloud.services.base.concurrency import gather
from penncloud.services.base.records import valid_until
from penncloud.services.base.rights import Read
from penncloud.services.calendars.ical.components import Component
from penncloud.services.calendars.ical.links import attachments_of, meeting_of, without_meeting
from penncloud.services.calendars.ical.locations import location_of
from penncloud.services.calendars.ical.rules import TooManyRepetitions
from penncloud.services.calendars.ical.times import instant
from penncloud.services.calendars.scheduling.participants import (
    address_of,
    answer_of,
    find_attendee,
)
from penncloud.services.calendars.scheduling.texts import NO_TITLE
from penncloud.services.calendars.view import (
    BOARD_COLUMNS,
    INVITED,
    BusyTimes,
    CalendarView,
    Item,
    ShownOccurrence,
    event_title,
    event_url,
)
from penncloud.web.calendars._task_rows import TaskRow, TaskRows, display_version, ordered
from penncloud.web.core.context import WebContext

MAX_SHOWN: Final = 2000
MAX_DESCRIPTION_CHARS: Final = 2000
LASTING_PATH: Final = "/calendar/event"
COLORS: Final = {
    "#2f66e8": tr("Blue"),
    "#0f8a8a": tr("Teal"),
    "#2f8f46": tr("Green"),
    "#b7791f": tr("Yellow"),
    "#d9600f": tr("Orange"),
    "#d13b3b": tr("Red"),
    "#c43d8f": tr("Pink"),
    "#8250df": tr("Purple"),
    "#6b7688": tr("Gray"),
}
_KEPT_BYTES: Final = 8 * 1024 * 1024
# What a `Listed` takes besides its texts.
_LISTED_BYTES: Final = 700
_STATE_TEXTS: Final = {
    "unanswered": trc("event", "not responded"),
    "declined": trc("event", "declined"),
    "cancelled": trc("event", "canceled"),
}
_STATES: Final = {"NEEDS-ACTION": "unanswered", "DECLINED": "declined"}


def lasting_path(uid: str, key: str = "") -> str:
    """Return the permalink of an event or occurrence. It works for everybody who has it in a calendar."""
    return f"{LASTING_PATH}?uid={quote(uid, safe='@')}" + (f"&at={key}" if key else "")


def color_of(view: CalendarView[BusyTimes]) -> str:
    """Return a calendar's chosen color without opacity, or a default derived from its key."""
    offset = 0 if view.key == "default" else 1 + sum(view.key.encode()) % (len(COLORS) - 1)
    return view.color[:7].lower() or list(COLORS)[offset]


def version_of(views: Sequence[CalendarView[BusyTimes]]) -> str:
    """Return a string that changes whenever anything that pages show of these calendars changes."""
    # All frontends have to get the same text, so rights count from 1 here.
    state: list[object] = [
        (x.key, x.title, x.color, x.is_hidden, x.right + 1, x.token) for x in views
    ]
    state += filter(None, (x.collection.properties.get(BOARD_COLUMNS) for x in views if x.can_read))
    return hashlib.sha256(repr(state).encode()).hexdigest()[:20]


def clock_text(moment: datetime) -> str:
    return moment.replace(tzinfo=None).isoformat(timespec="minutes")


class Listed(msgspec.Struct, frozen=True):
    """An event occurrence, ready for display.

    `calendar` is a title, and `grid_json` the data for the grid's script.
    """

    id: str
    url: str
    title: str
    place: str
    meeting: str
    state: str
    answer: str
    calendar: str
    color: str
    start: datetime
    end: datetime
    is_all_day: bool
    # Unlike `start` and `end`, these differ within the hour that the clock repeats in autumn.
    start_s: float
    end_s: float
    grid_json: bytes
    is_invitation: bool
    copy_key: str  # the same for an invitation and the copies that it stands for, else ""
    # Only in lists `with_details`:
    description: str = ""
    has_attachments: bool = False

    @property
    def last_day(self) -> date:
        return max(self.start.date(), (self.end - timedelta(seconds=1)).date())

    @property
    def for_grid(self) -> msgspec.Raw:
        return msgspec.Raw(self.grid_json)


def is_invitation(view: CalendarView[BusyTimes], item: Item) -> bool:
    return view.is_own and INVITED in item.notes


def yields_to_invitations(view: CalendarView[BusyTimes]) -> bool:
    """Return whether lists hide this calendar's copy of a meeting in favour of the user's invitation."""
    return view.is_own or view.is_of_group


def shown_location(event: Component, meeting: str) -> str:
    """Return an event's location without the URL of its video call, which pages show as a button."""
    return without_meeting(location_of(event).removesuffix(f", {meeting}"), "", meeting)[0]


def listed_of(
    view: CalendarView[BusyTimes],
    shown: ShownOccurrence,
    zone: tzinfo,
    answer: str,
    calendar: str = "",
) -> Listed:
    """Convert an occurrence of an event to the values that calendar pages display.

    `answer` is the calendar owner's reply if it is an invitation, else "". `calendar` is the calendar's
    translated title, if the caller has it.
    """
    item, occurrence, event = shown.item, shown.occurrence, shown.occurrence.component
    start, end = local(occurrence.start, zone), local(occurrence.end, zone)
    key, calendar = occurrence.key, calendar or translate(view.shown_title)
    url = event_url(view, item.name, key)
    state = "cancelled" if event.word("STATUS") == "CANCELLED" else _STATES.get(answer, "")
    meeting = meeting_of(event)
    title = event_title(view, item, event, 200)
    grid: dict[str, Any] = {
        "id": hashlib.sha256(url.encode()).hexdigest()[:12],
        "title": translate(title or NO_TITLE),
        "place": shown_location(event, meeting)[:200],
        "start": clock_text(start),
        "end": clock_text(end),
        "allDay": occurrence.is_all_day,
        "color": color_of(view),
        "state": state,
        "note": ", ".join(filter(None, (calendar, state and translate(_STATE_TEXTS[state])))),
        "repeats": bool(key),
        "canMove": view.can_change(item) and not answer,
        "etag": item.etag,
        "url": url,
        "moveUrl": event_url(view, item.name, key, "move"),
    }
    if not title:
        grid["isUntitled"] = True
    has_copies = yields_to_invitations(view) and event.get("ORGANIZER") is not None
    facts = item.uid, title, grid["place"], shown.start_s, shown.end_s, state == "cancelled"
    return Listed(
        id=grid["id"],
        url=url,
        title=grid["title"],
        place=grid["place"],
        meeting=meeting,
        state=state,
        answer=answer,
        calendar=calendar,
        color=grid["color"],
        start=start,
        end=end,
        is_all_day=occurrence.is_all_day,
        start_s=shown.start_s,
        end_s=shown.end_s,
        grid_json=msgspec.json.encode(grid),
        is_invitation=is_invitation(view, item),
        copy_key=hashlib.sha256(repr(facts).encode()).hexdigest()[:20] if has_copies else "",
    )


def _with_details(listed: Listed, event: Component) -> Listed:
    description = event.text("DESCRIPTION").strip()
    if len(description) > MAX_DESCRIPTION_CHARS:
        description = description[:MAX_DESCRIPTION_CHARS] + "…"
    return msgspec.structs.replace(
        listed, description=description, has_attachments=bool(attachments_of(event))
    )


@frozen
class Listing:
    """The calendar events to show for the days from `first` up to, but excluding, `stop`.

    `problems` has messages about events that are missing.
    """

    first: date
    stop: date
    events: Sequence[Listed]
    problems: Sequence[str]
    tasks: Sequence[TaskRow] = ()

    def by_day(self) -> list[tuple[date, list[Listed]]]:
        """Return the days that have events. An event of several days is on each of them, within the limit."""
        days: dict[date, list[Listed]] = {}
        spare = MAX_SHOWN
        for each in self.events:
            first, last = max(each.start.date(), self.first), each.last_day
            further = min(spare, max(0, min((last - first).days, (self.stop - first).days - 1)))
            spare -= further
            for offset in range(further + 1):
                days.setdefault(first + timedelta(offset), []).append(each)
        return sorted(days.items())


_Contents = tuple[Sequence[Listed], Sequence[TaskRow]]


class _Kept(NamedTuple):
    token: str | None = None  # of the calendar
    events: Sequence[Listed] = ()
    tasks: TaskRows = TaskRows()


class EventLists:
    """Lists the events of calendars for display, and caches them until the calendar changes.

    All calendars of an owner share a row in the store.
    """

    def __init__(self, context: WebContext, *, with_details: bool = False) -> None:
        self._context = context
        self._has_details = with_details
        self._kept: Cache[Hashable, _Kept] = Cache("event_lists", _KEPT_BYTES)

    async def today(self, user: str, zone: tzinfo, day: date, csrf: str) -> str:
        """Render today's events and tasks for the home page."""
        context, views = self._context, await self._context.cloud.calendars.of(user)
        listing = await self.between(views, day, day + timedelta(1), zone, today=day)
        now_s = context.environment.now()
        valid_until(min((x.due_s for x in listing.tasks if x.due_s >= now_s), default=inf))
        now = datetime.fromtimestamp(now_s, zone)
        return context.part("calendars/today.html", today=listing, now=now, csrf=csrf)

    async def between(
        self,
        views: Sequence[CalendarView[BusyTimes]],
        first: date,
        stop: date,
        zone: tzinfo,
        today: date | None = None,
    ) -> Listing:
        """Return the events of the calendars that are not hidden.

        With `today`, add the open tasks that are not assigned to others. Overdue ones count for today.
        """
        problems: list[str] = []

        async def read(view: CalendarView[BusyTimes]) -> _Contents:
            try:
                return await self._of_calendar(view, first, stop, zone, today)
            except TooManyRepetitions as error:
                problems.append(
                    as_sentence(
                        tr(
                            "“{title}” cannot be shown: {reason}",
                            title=view.shown_title,
                            reason=error,
                        )
                    )
                )
                return [], []

        lists = await gather(read(x) for x in views if x.collection.count and not x.is_hidden)
        invited = {x.copy_key for some, _ in lists for x in some if x.is_invitation} - {""}
        found = await paced_sorted(
            self._context.environment,
            [x for some, _ in lists for x in some if x.is_invitation or x.copy_key not in invited],
            lambda each: (each.start_s, not each.is_all_day),
        )
        if len(found) > MAX_SHOWN:
            problems.append(
                tr(
                    "Only the first {limit} events are shown. Hide a calendar, or choose a shorter view.",
                    limit=Number(MAX_SHOWN, has_commas=True),
                )
            )
        tasks = ordered(row for _, rows in lists for row in rows)
        return Listing(first, stop, found[:MAX_SHOWN], problems, tasks[:MAX_SHOWN])

    async def _of_calendar(
        self,
        view: CalendarView[BusyTimes],
        first: date,
        stop: date,
        zone: tzinfo,
        today: date | None,
    ) -> _Contents:
        context = self._context
        key = view.user, view.key, first, stop, zone, today, reader_locale.get()
        token, version = view.token, display_version(view, context.cloud)
        kept = self._kept.get(key, version) or _Kept()
        if kept.token != token:
            due = _due_ranges(first, stop, zone, today) if today and today < stop else []
            span, tasks = (instant(first, zone), instant(stop, zone)), TaskRows()
            found, items = await view.occurrences_and_tasks(*span, zone, due, kept.tasks.etags)
            if items:
                readable, color = view.require(Read), color_of(view)
                tasks = await kept.tasks.replaced_by(items, readable, zone, color, context.cloud)
            title = translate(view.shown_title)
            events = [
                listed_of(view, x, zone, _answer(context, view.owner, x), title)
                async for x in paced(context.environment, found[: MAX_SHOWN + 1])
            ]
            if self._has_details:
                pairs = paced(context.environment, zip(events, found, strict=False))
                events = [_with_details(x, shown.occurrence.component) async for x, shown in pairs]
            size_bytes = sum(
                _LISTED_BYTES + 2 * len(each.grid_json) + len(each.meeting) + len(each.description)
                for each in events
            )
            kept = _Kept(token, events, tasks)
            self._kept.put(key, kept, version, size_bytes=size_bytes + tasks.size_bytes)
        since = first if today and today < first else date.min
        rows = [x for x in kept.tasks.all if since <= x.day < stop and x.concerns(view.user)]
        return kept.events, rows


def _due_ranges(first: date, stop: date, zone: tzinfo, today: date) -> list[tuple[float, float]]:
    """Return the ranges of due times in which to look for the tasks of some days.

    Overdue tasks have a range of their own, so that many of them do not displace those of today.
    """
    start_s = min(instant(max(first, today), zone), instant(max(first, today)))
    coming = start_s, max(instant(stop, zone), instant(stop))
    return [coming] if today < first else [(-inf, start_s), coming]


def _answer(context: WebContext, owner: str, shown: ShownOccurrence) -> str:
    """Return the calendar owner's reply to an invitation. One to an alias counts once it has a reply."""
    event = shown.occurrence.component
    own = shown.item.with_aliases(context.cloud.scheduling.addresses.personal(owner))
    organizer = event.get("ORGANIZER")
    line = find_attendee(event, own) if organizer and address_of(organizer) not in own else None
    return answer_of(line) if line else ""


def local(value: date, zone: tzinfo) -> datetime:
    """Convert an event's time to a time zone. Dates and floating times are the same in all zones."""
    if not isinstance(value, datetime):
        return datetime.combine(value, time(), zone)
    return value.astimezone(zone) if value.tzinfo else value.replace(tzinfo=zone)
