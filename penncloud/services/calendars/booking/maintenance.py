"""Notifies hosts, reminds visitors, and removes expired requests and the records of past bookings."""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.base.notifications import Notification
from penncloud.services.base.records import name_of
from penncloud.services.calendars.booking.mails import VisitorMails
from penncloud.services.calendars.booking.pages import NoSuchBookingPage
from penncloud.services.calendars.booking.rows import (
    BOOKINGS,
    NEWS,
    OWNER_ROWS,
    REQUESTS,
    Booking,
    BookingNews,
)
from penncloud.services.calendars.booking.subjects import Subjects, is_booking
from penncloud.services.calendars.booking.visits import Visit, Visits, for_user
from penncloud.services.calendars.calendars import FEATURE
from penncloud.services.calendars.cells import CALENDAR_ROWS
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.rules import TooManyRepetitions
from penncloud.services.calendars.ical.times import DAY_S
from penncloud.services.calendars.notifications import INVITATION, problem_key
from penncloud.services.calendars.scheduling import texts
from penncloud.services.calendars.view import (
    STAMP,
    BusyTimes,
    CalendarView,
    NoSuchObject,
    ShownOccurrence,
    event_url,
)
from penncloud.services.collections.collections import NoSuchCollection
from penncloud.services.common import Common
from penncloud.services.identity.accounts import find_identity
from penncloud.store.table import Conflict

# How long after its event a visitor can still open a booking.
KEPT_S: Final = 7 * DAY_S
_MAX_REVIEW_INTERVAL_S: Final = 366 * DAY_S


@frozen
class BookingMaintenance:
    """The job that follows up on an owner's bookings. Every method raises Unavailable."""

    _common: Common
    _feature: CalendarsFeature
    _subjects: Subjects
    _visits: Visits
    _mails: VisitorMails

    async def run(self, owner: str) -> float | None:
        await self.notify(owner)
        reviews = await self._expire_bookings(owner)
        times = await self._expire_requests(owner) + reviews
        if reviews and self._common.parts.is_on(FEATURE):
            await self._tell_of_absence(owner)
        if reviews:
            times += await self._send_reminders(owner)
        return min(times, default=None)

    async def notify(self, owner: str) -> None:
        """Tell the hosts of an owner's pages what visitors have done. The call is idempotent."""
        row = CALENDAR_ROWS.open(self._common.table, owner)
        async for record in row.scan(NEWS):
            host = record.value.host
            if await find_identity(self._common.table, name_of(host)) == host:
                with suppress(NoSuchCollection):
                    await self._notify(name_of(host), record.key, record.value)
            await row.delete(record.column)

    async def _notify(self, user: str, token: str, news: BookingNews) -> None:
        view = await self._feature.calendars.open(user, news.calendar)
        zone = await self._feature.calendars.reminder_zone(user)
        start, end = (datetime.fromtimestamp(each, zone) for each in (news.start_s, news.end_s))
        time, period = texts.notified_time(start, end, texts.time_span(start, end, zone))
        key, url = f"{FEATURE}/booking/{token}", event_url(view, news.event)
        if news.kind == "booked":
            title = tr("{name} has booked “{title}”", name=news.visitor, title=news.title)
        elif news.kind == "moved":
            title = tr("{name} has rescheduled “{title}”", name=news.visitor, title=news.title)
        else:
            title = tr("{name} has canceled “{title}”", name=news.visitor, title=news.title)
            # Without an event, the key has to name the calendar whose readers may see the notification.
            key, url = problem_key(token, None if view.is_own else view.collection), "/calendar#top"
        notification = Notification(key, INVITATION.name, title, time, url, period=period)
        await self._common.notifications.add(user, notification)

    async def _tell_of_absence(self, owner: str) -> None:
        """Tell the visitors of coming bookings that their host is disabled, or is back."""
        account = await self._common.accounts.get(owner)
        if account is None or account.new_owner:  # The new owner takes over the events.
            return
        row = CALENDAR_ROWS.open(self._common.table, owner)
        async for record in row.scan(BOOKINGS):
            booking = record.value
            if booking.is_told_of_absence == account.disabled:
                continue
            visit = await self._coming(owner, record.key, booking)
            if visit and visit.is_host_absent != booking.is_told_of_absence:
                token = f"booking-absence/{record.key}/{record.version}"
                await self._mails.tell_of_absence(visit, await self._url(visit, booking), token)
                await self._note(visit, is_told_of_absence=visit.is_host_absent)

    async def _send_reminders(self, owner: str) -> list[float]:
        """Send the reminders that are due, and return when to look again."""
        known, now = await self._subjects.pages_of(owner), self._common.environment.now()
        longest_s = 3600 * max((x.settings.reminder_hours for x in known.pages.values()), default=0)
        if not longest_s:
            return []
        times = [now + DAY_S]
        for view in await self._calendars_with_bookings(owner):
            coming: list[ShownOccurrence] = []
            if view.can_write and view.collection.count:
                with suppress(TooManyRepetitions, NoSuchCollection):
                    coming = await view.occurrences(now, now + longest_s + DAY_S)
            for each in coming:
                page = known.page_of(each.item.uid)
                if page is None or not page.settings.reminder_hours or not is_booking(each.item):
                    continue
                due_s = each.start_s - 3600 * page.settings.reminder_hours
                # An invitation that was sent since then is reminder enough.
                invited_s = float(each.item.notes.get(STAMP, each.item.modified))
                if due_s > now:
                    times.append(due_s)
                elif invited_s < due_s:
                    await self._remind(owner, each)
        return times

    async def _calendars_with_bookings(self, owner: str) -> list[CalendarView[BusyTimes]]:
        """Return an owner's calendars, and those to which the hosts can have moved a booking."""
        calendars, table = self._feature.calendars, self._common.table
        views: list[CalendarView[BusyTimes]] = [*await calendars.owned_by(owner)]
        hosts = {each.value.host async for each in CALENDAR_ROWS.open(table, owner).scan(BOOKINGS)}
        for host in sorted(hosts):
            if await find_identity(table, name_of(host)) == host:
                views += [x for x in await calendars.of(name_of(host)) if x.owner != owner]
        return views

    async def _remind(self, owner: str, shown: ShownOccurrence) -> None:
        booking_id, booking = await self._visits.find(owner, shown.item.uid) or ("", None)
        start_s = int(shown.start_s)
        if booking is None or booking.reminded_s == start_s:
            return
        visit = await self._coming(owner, booking_id, booking)
        if visit and not visit.is_host_absent:
            token = f"booking-reminder/{booking_id}/{start_s}"
            await self._mails.remind(visit, await self._url(visit, booking), token)
            await self._note(visit, reminded_s=start_s)

    async def _coming(self, owner: str, booking_id: str, booking: Booking) -> Visit | None:
        """Return a booking that has not begun, and whose visitor can get mail."""
        with suppress(NoSuchBookingPage, NoSuchObject):
            visit = await self._visits.confirmed(owner, booking_id, booking)
            if await self._visits.is_reachable(visit):
                return visit
        return None

    async def _url(self, visit: Visit, booking: Booking) -> str:
        if booking.user:
            return self._visits.url_of(visit.owner, for_user(visit.id))
        return "" if booking.is_link_ended else await self._visits.url(visit.owner, visit.id)

    async def _note(self, visit: Visit, **fields: int) -> None:
        row = CALENDAR_ROWS.open(self._common.table, visit.owner)
        await row.update(BOOKINGS[visit.id], lambda old: old and replace(old, **fields))

    async def _expire_requests(self, owner: str) -> list[float]:
        """Delete the expired requests, and return when the others expire."""
        row = OWNER_ROWS.open(self._common.table, owner)
        times: list[float] = []
        async for record in row.scan(REQUESTS):
            if record.value.expires_s > self._common.environment.now():
                times.append(record.value.expires_s)
            else:
                await row.delete(record.column)
        return times

    async def _expire_bookings(self, owner: str) -> list[float]:
        """Delete the records of past and canceled bookings, and return when to review the others."""
        row = CALENDAR_ROWS.open(self._common.table, owner)
        times: list[float] = []
        now = self._common.environment.now()
        async for record in row.scan(BOOKINGS):
            review_s: float = record.value.review_s
            if review_s <= now:
                stored = await row.read(record.column)
                found = await self._visits.find_event(owner, record.value)
                if found:
                    review_s = min(
                        found[1].content.bounds[1] + KEPT_S, now + _MAX_REVIEW_INTERVAL_S
                    )
                kept = replace(record.value, review_s=int(review_s)) if review_s > now else None
                with suppress(Conflict):  # The other change has requested its own run.
                    await row.mutate(stored.replace(kept))
            if review_s > now:
                times.append(review_s)
        return times
