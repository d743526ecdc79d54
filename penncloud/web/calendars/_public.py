"""The public link of a calendar: a page for each month, and an iCalendar feed for apps."""

from __future__ import annotations

from datetime import UTC, date, datetime, timedelta, tzinfo
from functools import partial
from typing import Final, NamedTuple

from penncloud.platform.i18n import tr
from penncloud.services.calendars.busy import busy_kind
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.locations import location_of
from penncloud.services.calendars.ical.rules import TooManyRepetitions
from penncloud.services.calendars.ical.times import instant, zone_of
from penncloud.services.calendars.links import LINK_PATH
from penncloud.services.calendars.sharing import feed, feed_etag
from penncloud.services.calendars.view import BusyTimes, CalendarView, ShownOccurrence, event_title
from penncloud.services.collections.collections import NoSuchCollection
from penncloud.services.identity.profiles import find_zone
from penncloud.web.calendars._dates import date_text
from penncloud.web.calendars._transfer import hold_view
from penncloud.web.core.application import Application
from penncloud.web.core.conditions import has_etag
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.gates import STATUS_FOR_APPS
from penncloud.web.core.request import WebRequest

MAX_PUBLIC_EVENTS: Final = 500
_MAX_TEXT_CHARACTERS: Final = 1000


class _Row(NamedTuple):
    day: date
    time: str
    title: str
    place: str
    description: str


def mount_public(app: Application, context: WebContext) -> None:
    cloud, sharing = context.cloud, context.cloud.feature(CalendarsFeature).sharing
    route = partial(
        app.route, access="public", errors={NoSuchCollection: 404, TooManyRepetitions: 422}
    )

    @route(LINK_PATH + "<owner>/<name>", off_status=STATUS_FOR_APPS)
    async def show(request: WebRequest, owner: str, name: str) -> bytes | None:
        owner = cloud.renamed.key(owner)
        view = await sharing.open_link(owner, name.removesuffix(".ics"))
        request.setHeader("x-robots-tag", "noindex")
        if name.endswith(".ics"):
            hold_view(request, view, partial(sharing.open_link, owner, name.removesuffix(".ics")))
            return await _send_feed(request, view)
        person = await cloud.people.get(owner)
        zone = find_zone(person.time_zone or person.browser_zone)
        first = _month(request, datetime.fromtimestamp(cloud.environment.now(), zone or UTC).date())
        following = (first + timedelta(days=31)).replace(day=1)
        events = await _events(view, first, following, zone or UTC)
        # A group has no zone, so the page takes that of its events.
        named = (find_zone(str(zone_of(each.occurrence.start))) for each in events)
        if zone is None and (zone := next((x for x in named if x and str(x) != "UTC"), None)):
            events = await _events(view, first, following, zone)
        return context.page(
            request,
            "calendars/public.html",
            title=view.shown_title,
            month=first,
            previous=first - timedelta(days=1),
            following=following,
            zone=str(zone or UTC),
            rows=[_row(view, each, first, zone or UTC) for each in events[:MAX_PUBLIC_EVENTS]],
            has_more=len(events) > MAX_PUBLIC_EVENTS,
        )


async def _send_feed(request: WebRequest, view: CalendarView[BusyTimes]) -> bytes | None:
    etag = feed_etag(view)
    request.setHeader("etag", f'"{etag}"')
    request.setHeader("cache-control", "private, no-cache")
    request.setHeader("content-type", "text/calendar; charset=utf-8")
    if has_etag((request.getHeader("if-none-match") or "").replace("W/", ""), etag):
        request.setResponseCode(304)
        return b""
    await request.send_all(feed(view))
    return None


def _month(request: WebRequest, today: date) -> date:
    try:
        month = date.fromisoformat(request.query.text("month", f"{today:%Y-%m}") + "-01")
    except ValueError:
        month = date.min
    if not 1900 <= month.year < 3000:
        raise WebError(400, tr("Enter a month such as 2026-03."))
    return month


async def _events(
    view: CalendarView[BusyTimes], first: date, following: date, zone: tzinfo
) -> list[ShownOccurrence]:
    return [
        each
        for each in await view.occurrences(instant(first, zone), instant(following, zone), zone)
        if each.occurrence.component.word("STATUS") != "CANCELLED"
        and (busy_kind(each.occurrence.component) or not each.item.is_masked)
    ]


def _row(view: CalendarView[BusyTimes], shown: ShownOccurrence, first: date, zone: tzinfo) -> _Row:
    start, end = (datetime.fromtimestamp(each, zone) for each in (shown.start_s, shown.end_s))
    day = max(start.date(), first)
    begin = date_text(start, "jm" if day == start.date() else "MMMdjm")
    time: str
    if shown.occurrence.is_all_day:
        last = end - timedelta(days=1)
        time = (
            tr("All day")
            if last.date() <= day
            else tr("Until {date}", date=date_text(last, "MMMd"))
        )
    elif end == start:
        time = begin
    else:
        time = tr(
            "{start} to {end}",
            start=begin,
            end=date_text(end, "jm" if end.date() == day else "MMMdjm"),
        )
    event = shown.occurrence.component
    title = event_title(view, shown.item, event, _MAX_TEXT_CHARACTERS)
    place = location_of(event)[:_MAX_TEXT_CHARACTERS]
    text = event.text("DESCRIPTION")[:_MAX_TEXT_CHARACTERS]
    return _Row(day, time, title, place, text)
