"""The views of the calendar (month, week, day and agenda), and the topic that reloads them."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import date, datetime, timedelta
from typing import Any, Final

from attrs import field, frozen

from penncloud.platform.i18n import tr, trc
from penncloud.services.calendars.calendars import FEATURE
from penncloud.services.calendars.cells import CALENDAR_ROWS, PERSONAL_ROWS
from penncloud.services.calendars.view import BusyTimes, CalendarView
from penncloud.services.cloud import Cloud
from penncloud.services.identity.group_changes import NO_STAMP, AccessStamp
from penncloud.services.identity.logins.sessions import Session
from penncloud.services.identity.rows import USER_ROWS, is_guest
from penncloud.web.calendars._attendees import rooms_by_address
from penncloud.web.calendars._listing import EventLists, version_of
from penncloud.web.calendars._sidebar import Sidebar
from penncloud.web.calendars._task_rows import tasks_for_grid
from penncloud.web.calendars._typed import read_day
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone
from penncloud.web.core.topics import Batch, Event, Feed, SelfWatchingFeed

VIEWS: Final = {
    "day": tr("Day"),
    "week": tr("Week"),
    "month": tr("Month"),
    "agenda": trc("list of coming events", "Agenda"),
}
# The script writes both. That of the day soon expires, so the next morning begins with today.
_VIEW_COOKIE: Final = "penncloud_calendar"
_DAY_COOKIE: Final = "penncloud_calendar_day"
_DAYS: Final = {"day": 1, "week": 7, "agenda": 30}
# A user's calendars, and the titles of the rooms by address.
type _Sources = tuple[list[CalendarView[BusyTimes]], dict[str, str]]


def _days(view: str, day: date) -> tuple[date, date]:
    """Return the first day to list and the exclusive end.

    The range is wide enough for any first day of the week.
    """
    if view == "month":
        return day.replace(day=1) - timedelta(6), day.replace(day=1) + timedelta(37)
    return day - timedelta(6 if view == "week" else 0), day + timedelta(_DAYS[view])


def _neighbours(view: str, day: date) -> tuple[date, date]:
    if view == "month":
        first = day.replace(day=1)
        return (first - timedelta(1)).replace(day=1), (first + timedelta(31)).replace(day=1)
    return day - timedelta(_DAYS[view]), day + timedelta(_DAYS[view])


def _offset_text(now: datetime) -> str:
    return f"{now:%z}"[:3] + ":" + f"{now:%z}"[3:5]


def mount(app: Application, context: WebContext) -> None:
    events = EventLists(context)

    async def read_sources(_with_birthdays: bool, user: str) -> _Sources:
        rooms = {} if is_guest(user) else await rooms_by_address(context)
        return await context.cloud.calendars.of(user), rooms

    @app.route("/calendar", guests=True)
    async def show(request: WebRequest) -> bytes:
        if request.query.text("view", "") == "tasks":
            return see_other(request, "/tasks")  # Reminders were once sent with this link.
        zone = time_zone(request)
        now = datetime.fromtimestamp(context.environment.now(), zone)
        view = request.query.text("view", "") or request.cookie(_VIEW_COOKIE)
        view = view if view in VIEWS else "week"
        left_at = "" if request.query.text("view", "") else request.cookie(_DAY_COOKIE)
        day = read_day(request.query.text("date", left_at)) or now.date()
        # Cached together, so that one request validates both.
        [(calendars, rooms)] = await context.cloud.reads.map(
            read_sources, [request.login.name], context.cloud.parts.is_on("contacts")
        )
        shows_tasks = view in ("day", "week") and not request.login.is_guest
        today = now.date() if shows_tasks else None
        listing = await events.between(calendars, *_days(view, day), zone, today)
        tasks = tasks_for_grid(listing.tasks, now.date())
        state: dict[str, Any] = {
            "view": view,
            "date": day,
            "today": now.date(),
            "zone": str(zone),
            "offset": _offset_text(now),
            "version": version_of(calendars),
            "events": [*(each.for_grid for each in listing.events), *tasks],
        }
        previous, following = _neighbours(view, day)
        return await context.long_page(
            request,
            "calendars/calendar.html",
            state=state,
            views=VIEWS,
            view_names=tuple(VIEWS.items()),
            today=now.date(),
            previous=previous,
            following=following,
            sidebar=Sidebar(calendars, now.date()),
            listing=listing,
            rooms=tuple(rooms.items()),
            writable=tuple(
                (x.key, x.shown_title) for x in calendars if x.can_write and "VEVENT" in x.kinds
            ),
        )


@frozen
class CalendarsTopic:
    """The live update topic for changes to any of the user's calendars, or to the list of calendars.

    Its events only tell the page to reload. Their data is {"version": TEXT}.
    """

    _cloud: Cloud

    async def feed(self, session: Session, parameter: str) -> Feed | None:
        if parameter:
            return None
        views = await self._cloud.calendars.of(session.name)
        return await _feed(self._cloud, session.name, views)


@frozen
class _CalendarsFeed(SelfWatchingFeed):
    """Produces a live update event whenever one of a user's calendars changes.

    Each read checks the user's rights. The stamp changes when other rows or groups have to be watched.
    """

    _user: str
    _rows: tuple[bytes, ...]
    _groups: frozenset[str]
    _cloud: Cloud = field(eq=False)

    @property
    def rows(self) -> Sequence[bytes]:
        return self._rows

    def start(self, changed: Callable[[], None]) -> Callable[[], None]:
        return self._cloud.group_watches.watch_user(self._user, self._groups, changed).stop

    async def read(self, cursor: str, version: int) -> Batch:
        views = await self._cloud.calendars.of(self._user)
        current, needed = version_of(views), await _feed(self._cloud, self._user, views)
        events = [] if current == cursor else [Event(current, {"version": current})]
        return Batch(events, stamp=NO_STAMP if needed == self else AccessStamp(current))


async def _feed(
    cloud: Cloud, user: str, views: Sequence[CalendarView[BusyTimes]]
) -> _CalendarsFeed:
    rows, groups = await cloud.grants.sources_of_received(FEATURE, user)
    rows |= {PERSONAL_ROWS.row(user), *(CALENDAR_ROWS.row(each.owner) for each in views)}
    # Other owners can be disabled.
    rows |= {USER_ROWS.row(each.owner) for each in views if not each.is_own}
    return _CalendarsFeed(user, tuple(sorted(rows)), frozenset(groups), cloud)
