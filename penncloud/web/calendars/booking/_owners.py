"""The pages on which owners list, create and change their booking pages."""

from __future__ import annotations

from functools import partial
from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.base.edits import Base
from penncloud.services.base.migrations import UpgradePending
from penncloud.services.base.rights import NotAllowed
from penncloud.services.calendars.booking.feature import BookingFeature
from penncloud.services.calendars.booking.pages import NoSuchBookingPage
from penncloud.services.calendars.booking.rows import BookingPage
from penncloud.services.calendars.booking.settings import (
    BOOKING_FIELDS,
    BadBookingPage,
    BookingSettings,
    hours_text,
)
from penncloud.services.calendars.preferences import preferences_of
from penncloud.services.collections.collections import DEFAULT, NoSuchCollection
from penncloud.services.identity.links.limits import limits_of
from penncloud.services.identity.profiles import city_zones
from penncloud.web.calendars._sidebar import read_sidebar
from penncloud.web.calendars.booking._hours import ChosenHours, read_hours
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.edits import Shown, ask_on_conflict, read_base
from penncloud.web.core.errors import sentence
from penncloud.web.core.fields import Inputs, conflict_labels
from penncloud.web.core.forms import Form
from penncloud.web.core.links import LIMIT_LABELS, read_limits
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone

_LIST: Final = "/calendar/booking"
_FORM: Final = "/calendar/booking-page"
_DONE: Final = {
    "saved": tr("Booking page saved."),
    "linked": tr("Link saved."),
    "deleted": tr("Booking page deleted. Its bookings stay in the calendar."),
}
_LABELS: Final[dict[str, str | Shown]] = {
    **conflict_labels(BOOKING_FIELDS),
    "calendar": tr("Calendar"),
}


class OwnerPages:
    def __init__(self, context: WebContext) -> None:
        self._context = context
        self._pages = context.cloud.feature(BookingFeature).pages

    def mount(self, app: Application) -> None:
        errors = {
            NoSuchBookingPage: 404,
            NoSuchCollection: 404,
            NotAllowed: 403,
            BadBookingPage: 409,
        }
        route = partial(app.route, errors=errors)
        route(_LIST)(self.list_booking_pages)
        route(_LIST, methods=["POST"])(self.act_on_booking_page)
        route(_FORM)(self.show_booking_settings)
        route(_FORM, methods=["POST"])(self.save_booking_settings)

    async def list_booking_pages(self, request: WebRequest, problem: str = "") -> bytes:
        pages = await self._pages.of(request.login.name)
        return self._context.page(
            request,
            "calendars/booking_list.html",
            problem,
            422,
            now=self._context.environment.now(),
            base_of=lambda link: Base.of(limits_of(link)),
            sidebar=await read_sidebar(self._context, request),
            done=_DONE.get(request.query.text("done", ""), ""),
            pages=[
                (x, await self._pages.link_state(x), await self._pages.is_orphaned(x))
                for x in pages
            ],
        )

    async def act_on_booking_page(self, request: WebRequest) -> bytes:
        user, form = request.login.name, request.form()
        key, action = form.text("key"), form.text("action")
        if action == "delete":
            await self._pages.delete(user, key)
            return see_other(request, f"{_LIST}?done=deleted")
        if action == "end":
            await self._pages.end_link(user, key)
        elif action == "start":
            await self._pages.start_link(user, key)
        elif action == "save-link":
            try:
                with ask_on_conflict(LIMIT_LABELS, form):
                    await self._pages.change_link(user, key, read_limits(form, time_zone(request)))
            except (BadBookingPage, UpgradePending) as error:
                return await self.list_booking_pages(request, sentence(error))
            return see_other(request, f"{_LIST}?done=linked")
        return see_other(request, _LIST)

    async def show_booking_settings(self, request: WebRequest) -> bytes:
        return await self._form(request, await self._opened(request))

    async def save_booking_settings(self, request: WebRequest) -> bytes:
        user, form, page = request.login.name, request.form(), await self._opened(request)
        calendar = form.text("calendar", DEFAULT)
        try:
            values = BOOKING_FIELDS.parse(form.fields) | read_hours(form)
            if page is None:
                await self._pages.create(user, calendar, values)
            else:
                with ask_on_conflict(_LABELS, form):
                    await self._pages.edit(user, page.key, calendar, values, read_base(form))
        except (BadBookingPage, UpgradePending) as error:
            return await self._form(request, page, form, sentence(error))
        return see_other(request, f"{_LIST}?done=saved")

    async def _opened(self, request: WebRequest) -> BookingPage | None:
        key = request.query.text("key", "")
        return await self._pages.get(request.login.name, key) if key else None

    async def _suggested(self, request: WebRequest) -> BookingSettings:
        """Return the settings of a new page, which has the user's working hours."""
        chosen = await preferences_of(self._context.cloud.calendars, request.login.name)
        start, end = (each.hour * 60 + each.minute for each in (chosen.work_start, chosen.work_end))
        hours = tuple(
            hours_text([(start, end)]) if day in chosen.work_days else "" for day in range(7)
        )
        zone = str(time_zone(request))
        return BookingSettings(title="", time_zone=zone, hours=hours, reminder_hours=24)

    async def _form(
        self,
        request: WebRequest,
        page: BookingPage | None,
        sent: Form | None = None,
        problem: str = "",
    ) -> bytes:
        settings = page.settings if page else await self._suggested(request)
        inputs = Inputs.of(BOOKING_FIELDS, settings, sent)
        calendars = await self._pages.calendars_of(request.login.name, page.owner if page else "")
        calendar, base = DEFAULT, inputs.base
        if page:
            calendar = next((x.key for x in calendars if x.collection.id == page.calendar), DEFAULT)
            base = base.with_defaults({"calendar": page.calendar})
        rooms = await self._context.cloud.scheduling.rooms.all()
        return self._context.page(
            request,
            "calendars/booking_form.html",
            problem,
            422,
            sidebar=await read_sidebar(self._context, request),
            key=page.key if page else "",
            inputs=inputs,
            base=base,
            hours=ChosenHours.read(sent) if sent else ChosenHours.of(settings),
            calendar=sent.text("calendar", calendar) if sent else calendar,
            calendars=calendars,
            rooms=[(each.name, each.title) for each in rooms],
            zones=city_zones(),
        )
