"""The views of the calendar: month, week, day, agenda and tasks."""

from __future__ import annotations

from datetime import date, datetime, timedelta
from typing import Any, Final

from penncloud.platform.i18n import reader_locale, tr, trc
from penncloud.platform.i18n.formats import first_weekday
from penncloud.web.calendars._listing import EventLists, version_of
from penncloud.web.calendars._tasks import task_list
from penncloud.web.calendars._typed import read_day
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone

VIEWS: Final = {
    "day": tr("Day"),
    "week": tr("Week"),
    "month": tr("Month"),
    "agenda": trc("list of coming events", "Agenda"),
    "tasks": tr("Tasks"),
}
# The script writes both. That of the day soon expires, so the next morning begins with today.
_VIEW_COOKIE: Final = "penncloud_calendar"
_DAY_COOKIE: Final = "penncloud_calendar_day"
_DAYS: Final = {"day": 1, "week": 7, "agenda": 30, "tasks": 0}


def _days(view: str, day: date) -> tuple[date, date]:
    """Return the first day to list and the one after the last. They suffice wherever weeks begin."""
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

    @app.route("/calendar")
    async def show(request: WebRequest) -> bytes:
        zone = time_zone(request)
        now = datetime.fromtimestamp(context.environment.now(), zone)
        view = request.query.text("view", "") or request.cookie(_VIEW_COOKIE)
        view = view if view in VIEWS else "week"
        left_at = "" if request.query.text("view", "") else request.cookie(_DAY_COOKIE)
        day = read_day(request.query.text("date", left_at)) or now.date()
        calendars = await context.cloud.calendars.of(request.login.name)
        tasks = await task_list(context, request, calendars) if view == "tasks" else None
        listing = await events.between([] if tasks else calendars, *_days(view, day), zone)
        in_grid = () if view == "agenda" else listing.events
        state: dict[str, Any] = {
            "view": view,
            "date": day,
            "today": now.date(),
            "zone": str(zone),
            "offset": _offset_text(now),
            "version": version_of(calendars),
            "events": [each.for_grid for each in in_grid],
        }
        previous, following = _neighbours(view, day)
        return await context.long_page(
            request,
            "calendars/calendar.html",
            state=state,
            views=VIEWS,
            first_weekday=(first_weekday() + 1) % 7 if reader_locale.get().region else "",
            today=now.date(),
            previous=previous,
            following=following,
            calendars=calendars,
            listing=listing,
            tasks=tasks,
            nonce=context.environment.entropy(16).hex() if tasks else "",
        )
