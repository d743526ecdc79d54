"""The pages on which visitors choose a slot, and confirm, reschedule or cancel their booking.

No GET changes anything, because mail scanners open links.
"""

from __future__ import annotations

from datetime import datetime, tzinfo
from functools import partial
from typing import Any, Final
from urllib.parse import quote, urlencode
from zoneinfo import ZoneInfo

from penncloud.platform.i18n import tr
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.calendars.booking.bookings import CannotBook
from penncloud.services.calendars.booking.feature import BookingFeature
from penncloud.services.calendars.booking.hours import bookable_period
from penncloud.services.calendars.booking.pages import NoSuchBookingPage, OpenPage
from penncloud.services.calendars.booking.rows import LINK_PATH, BookingPage
from penncloud.services.calendars.booking.slots import NEW_BOOKING, SlotTaken
from penncloud.services.calendars.booking.visits import (
    LoginNeeded,
    NoSuchBooking,
    Visit,
    booking_path,
)
from penncloud.services.calendars.ical.rules import TooManyRepetitions
from penncloud.services.calendars.view import ObjectChanged
from penncloud.services.collections.collections import BadObject, NoSuchCollection
from penncloud.services.formats.addresses import BadAddress
from penncloud.services.identity.profiles import Person, find_zone
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.identity.stranger_mail import MailedLately
from penncloud.web.calendars._dates import date_text
from penncloud.web.calendars.booking._month import month_values, start_of, time_text
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import Form
from penncloud.web.core.links import PasswordPage
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import browser_zone, time_zone

# The reasons are about the owner's calendar, which visitors must not learn about.
_CLOSED: Final = tr("This page cannot take bookings at the moment. Please contact its owner.")
_MAILED_LATELY: Final = tr(
    "Several emails have gone to this address already. Use the link in one of them, or try again later."
)
_TOO_MANY: Final = tr("There have been too many requests. Try again tomorrow.")
_UNWRITABLE: Final = BadObject, NoSuchCollection, QuotaExceeded, TooManyRepetitions


class VisitorPages:
    def __init__(self, context: WebContext) -> None:
        self._context = context
        feature = context.cloud.feature(BookingFeature)
        self._pages, self._slots, self._bookings = feature.pages, feature.slots, feature.bookings
        self._visits, self._subjects = feature.visits, feature.subjects
        self._password = PasswordPage(context)

    def mount(self, app: Application) -> None:
        route = partial(
            app.route, access="public", errors={NoSuchBookingPage: 404, NoSuchBooking: 404}
        )
        page, booking = LINK_PATH + "<owner>/<secret>", LINK_PATH + "<owner>/booking/<secret>"
        route(page)(self.show_slots)
        route(page, methods=["POST"])(self.request_slot)
        route(booking)(self.show_booking)
        route(booking, methods=["POST"])(self.change_booking)

    async def show_slots(self, request: WebRequest, owner: str, secret: str) -> bytes:
        opened = await self._pages.open_link(owner, secret)
        if await self._password.is_due(request, opened.link):
            return await self._password.ask(request, opened.link, opened.page.path)
        if request.query.text("photo", ""):
            return await self._photo(request, opened)
        zone = _zone(request, request.query, opened.page)
        if start_s := start_of(request.query):
            return await self._show_contact_form(request, opened, start_s, zone)
        return await self._show_free_slots(request, opened, zone)

    async def request_slot(self, request: WebRequest, owner: str, secret: str) -> bytes:
        opened, form = await self._pages.open_link(owner, secret), request.form()
        if await self._password.is_due(request, opened.link):
            return await self._password.ask(request, opened.link, opened.page.path)
        start_s, zone = start_of(form), _zone(request, form, opened.page)
        ask_again = partial(self._show_contact_form, request, opened, start_s, zone)
        answer, booker = form.text("answer", ""), _booker(request)
        try:
            if booker and "address" not in form.fields:
                link = await self._bookings.book_as(
                    booker.name, opened, start_s, time_zone=str(zone), answer=answer
                )
                return see_other(request, booking_path(opened.page.owner, link))
            address = await self._bookings.request(
                opened,
                start_s,
                name=form.text("name", ""),
                address=form.text("address", ""),
                time_zone=str(zone),
                client=request.client_address,
                answer=answer,
            )
        except SlotTaken, TooManyRepetitions:
            return await self._show_free_slots(request, opened, zone, problem=sentence(SlotTaken()))
        except _UNWRITABLE as error:
            raise WebError(409, _CLOSED) from error
        except (BadAddress, CannotBook) as error:
            return await ask_again(sentence(error))
        except MailedLately:
            return await ask_again(_MAILED_LATELY, status=429)
        except TooManyAttempts:
            return await ask_again(_TOO_MANY, status=429)
        return await ask_again(sent_to=address)

    async def show_booking(self, request: WebRequest, owner: str, secret: str) -> bytes:
        visit, query = await self._open(request, owner, secret), request.query
        if visit.page and query.text("photo", ""):
            return await self._photo(request, visit.page)
        zone = find_zone(query.text("zone", "")) or ZoneInfo(visit.time_zone)
        start_s = start_of(query)
        if visit.page and query.text("choose", ""):
            return await self._show_free_slots(request, visit.page, zone, visit)
        if visit.page and (start_s or visit.state == "unconfirmed"):
            start_s = start_s or visit.start_s
            if not await self._free(visit.page.page, start_s, start_s + 1, visit):
                return await self._show_free_slots(
                    request, visit.page, zone, visit, sentence(SlotTaken())
                )
            return await self._booking(request, visit, zone, offered_s=start_s)
        return await self._booking(request, visit, zone)

    async def change_booking(self, request: WebRequest, owner: str, secret: str) -> bytes:
        visit, form = await self._open(request, owner, secret), request.form()
        zone = find_zone(form.text("zone", "")) or ZoneInfo(visit.time_zone)
        try:
            if form.text("cancel", ""):
                await self._bookings.cancel(visit)
            else:
                await self._bookings.book(visit, start_of(form))
        except SlotTaken as error:
            assert visit.page is not None
            return await self._show_free_slots(request, visit.page, zone, visit, sentence(error))
        except (CannotBook, ObjectChanged) as error:
            visit = await self._open(request, owner, secret)
            return await self._booking(request, visit, zone, sentence(error))
        except TooManyAttempts as error:
            raise WebError(429, _TOO_MANY) from error
        except _UNWRITABLE as error:
            raise WebError(409, _CLOSED) from error
        return see_other(
            request, f"{LINK_PATH}{owner}/booking/{secret}?{urlencode({'zone': zone})}"
        )

    async def _open(self, request: WebRequest, owner: str, secret: str) -> Visit:
        user = request.session.name if request.session else ""
        try:
            return await self._visits.open(owner, secret, user)
        except LoginNeeded as error:
            login = "/login?next=" + quote(booking_path(owner, secret), safe="")
            raise WebError(303, tr("Please log in."), {"location": login}) from error

    async def _host(self, opened: OpenPage) -> Person | None:
        """Return the person or group whom visitors meet, or None for an instrument."""
        if (await self._subjects.of(opened.page)).kind == "instrument":
            return None
        return await self._context.cloud.people.get(opened.page.owner)

    async def _photo(self, request: WebRequest, opened: OpenPage) -> bytes:
        host = await self._host(opened)
        photo = await self._context.cloud.people.photo(host.name, is_large=True) if host else None
        if photo is None:
            raise WebError(404, tr("There is no such photo."))
        request.setHeader("content-type", photo.content_type)
        request.setHeader("cache-control", "private, max-age=3600")
        request.setHeader("x-robots-tag", "noindex")
        return photo.content

    async def _free(
        self, page: BookingPage, first_s: int, stop_s: int, visit: Visit | None = None
    ) -> list[int]:
        try:
            return await self._slots.free(
                page, first_s, stop_s, visit.wish if visit else NEW_BOOKING
            )
        except (NoSuchCollection, TooManyRepetitions) as error:
            raise WebError(409, _CLOSED) from error

    async def _show_free_slots(
        self,
        request: WebRequest,
        opened: OpenPage,
        zone: tzinfo,
        visit: Visit | None = None,
        problem: str = "",
    ) -> bytes:
        """Show a month, and the free slots of one day. The days are those of the visitor's zone."""
        page = opened.page
        earliest_s, horizon_s = bookable_period(page.settings, self._context.environment.now())
        earliest, last = (
            datetime.fromtimestamp(x, zone).date() for x in (earliest_s, horizon_s - 1)
        )
        free = partial(self._free, page, visit=visit)
        return await self._page(
            request,
            "slots",
            opened,
            problem,
            status=409,
            zone=str(zone),
            visit=visit,
            **await month_values(request.query, zone, earliest, last, free),
        )

    async def _show_contact_form(
        self,
        request: WebRequest,
        opened: OpenPage,
        start_s: int,
        zone: tzinfo,
        problem: str = "",
        *,
        status: int = 422,
        sent_to: str = "",
    ) -> bytes:
        if not sent_to and not await self._free(opened.page, start_s, start_s + 1):
            return await self._show_free_slots(request, opened, zone, problem=sentence(SlotTaken()))
        is_for_other = request.query.text("other", "") or "address" in request.form().fields
        end_s = start_s + opened.page.settings.duration_minutes * 60
        return await self._page(
            request,
            "details",
            opened,
            problem,
            status=status,
            zone=str(zone),
            start_s=start_s,
            when=_span_text(start_s, end_s, zone),
            day=datetime.fromtimestamp(start_s, zone).date(),
            entered=request.form(),
            booker=None if is_for_other else _booker(request),
            sent_to=sent_to,
        )

    async def _page(
        self,
        request: WebRequest,
        name: str,
        opened: OpenPage | None,
        problem: str,
        *,
        status: int,
        **values: Any,
    ) -> bytes:
        request.setHeader("x-robots-tag", "noindex")
        host = await self._host(opened) if opened else None
        room = opened.room.title if opened and opened.room else ""
        shared = {
            "settings": opened.page.settings if opened else None,
            "host": host,
            "host_label": host.label if host else room,
            "photo_url": f"?photo={quote(host.photo)}" if host and host.photo else "",
            "location": opened.location if opened else "",
        }
        template = f"calendars/booking_{name}.html"
        return self._context.page(request, template, problem, status, **(shared | values))

    async def _booking(
        self,
        request: WebRequest,
        visit: Visit,
        zone: tzinfo,
        problem: str = "",
        *,
        offered_s: int = 0,
    ) -> bytes:
        """Show a booking, and ask whether to confirm it for the time `offered_s`, if there is one."""
        return await self._page(
            request,
            "visit",
            visit.page,
            problem,
            status=409,
            location=visit.location,
            visit=visit,
            zone=str(zone),
            when=_span_text(visit.start_s, visit.end_s, zone),
            offered_s=offered_s,
            offered=_span_text(offered_s, offered_s + visit.wish.length_s, zone),
            asks_to_cancel=bool(request.query.text("cancel", "")),
        )


def _zone(request: WebRequest, fields: Form, page: BookingPage) -> tzinfo:
    """Return the zone that the visitor has chosen, else that of the profile or browser, else the page's."""
    reported = time_zone(request) if request.session else browser_zone(request)
    return find_zone(fields.text("zone", "")) or reported or ZoneInfo(page.settings.time_zone)


def _booker(request: WebRequest) -> Person | None:
    """Return the logged-in user, who needs to confirm no address."""
    return request.session.person if request.session and not request.session.is_guest else None


def _span_text(start_s: int, end_s: int, zone: tzinfo) -> tuple[str, str]:
    """Return the day and the times of a slot."""
    start, end = (datetime.fromtimestamp(each, zone) for each in (start_s, end_s))
    until = time_text(end, "jm" if end.date() == start.date() else "MMMdjm")
    times = tr("{start} to {end}", start=time_text(start), end=until)
    return date_text(start, "yMMMMEEEEd"), times
