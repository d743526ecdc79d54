"""The endpoints of the API for booking pages."""

from __future__ import annotations

from datetime import date, datetime
from typing import Annotated, Final, Literal

import msgspec

from penncloud.services.base.records import AccountKey
from penncloud.services.base.rights import NotAllowed
from penncloud.services.calendars.booking.feature import BookingFeature
from penncloud.services.calendars.booking.pages import BookingPages, NoSuchBookingPage
from penncloud.services.calendars.booking.rows import BookingPage
from penncloud.services.calendars.booking.settings import BOOKING_FIELDS, BadBookingPage
from penncloud.services.calendars.ical.rules import TooManyRepetitions
from penncloud.services.calendars.ical.times import DAY_S
from penncloud.services.collections.collections import DEFAULT, NoSuchCollection
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.links.limits import limits_of
from penncloud.services.identity.links.link import LinkState
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Body, Name, Page, Paging, Refusal
from penncloud.web.core.fields import with_fields
from penncloud.web.core.links import LinkLimits

api: Final = Endpoints("calendars")

_MISSING: Final = Refusal(404, "no_such_booking_page", NoSuchBookingPage)
_INVALID: Final = Refusal(409, "bad_booking_page", BadBookingPage)
_REFUSALS: Final = (
    Refusal(404, "no_such_calendar", NoSuchCollection),
    Refusal(403, "not_allowed", NotAllowed),
    _INVALID,
)
_SLOT_DAYS: Final = 31


@with_fields(BOOKING_FIELDS, "body")
class BookingPageFields(Body, frozen=True, kw_only=True):
    """The settings of a booking page. The owner of `calendar` owns the page."""

    calendar: str = DEFAULT


class BookingPageInfo(msgspec.Struct, frozen=True):
    """A booking page. Its URL ends with `path`, which is empty while its link is `off`.

    A link is `suspended` if its maker no longer manages the calendar, or the calendar or room is gone.
    `subject` tells whose time visitors book. It follows from the owner and the settings.
    """

    key: str
    owner: AccountKey
    path: str
    link: LinkState | Literal["off"]
    settings: BookingPageFields
    has_password: bool
    last_day: date | None
    subject: Literal["person", "group", "instrument"]


class FreeSlots(msgspec.Struct, frozen=True):
    """The starts of a booking page's free slots."""

    starts: list[datetime]


@api.route("GET", "/booking-pages", items="pages")
async def list_booking_pages(call: Call, paging: Paging) -> Page[BookingPageInfo]:
    """List your booking pages, and those of the groups that you manage."""
    calendars = await _calendar_keys(call)
    found = [await _info(call, each, calendars) for each in await _pages(call).of(call.user)]
    return paging.cut(sorted(found, key=lambda each: each.key), lambda each: each.key)


@api.route("POST", "/booking-pages", *_REFUSALS, status=201)
async def create_booking_page(call: Call, body: BookingPageFields) -> BookingPageInfo:
    """Create a booking page with a public link."""
    page = await _pages(call).create(call.user, body.calendar, BOOKING_FIELDS.read(body))
    return await _info(call, page, await _calendar_keys(call, page.owner))


@api.route("PUT", "/booking-pages/{key}", _MISSING, *_REFUSALS)
async def replace_booking_page(call: Call, key: Name, body: BookingPageFields) -> BookingPageInfo:
    """Replace the settings of a booking page. Its link and its bookings stay."""
    page = await _pages(call).edit(call.user, key, body.calendar, BOOKING_FIELDS.read(body))
    return await _info(call, page, await _calendar_keys(call, page.owner))


@api.route("DELETE", "/booking-pages/{key}", _MISSING)
async def delete_booking_page(call: Call, key: Name) -> None:
    """Delete a booking page. Its bookings stay in the calendar."""
    await _pages(call).delete(call.user, key)


@api.route("PUT", "/booking-pages/{key}/link", _MISSING, _INVALID)
async def start_booking_link(call: Call, key: Name) -> BookingPageInfo:
    """Give a booking page a new link, unless its link is active."""
    page = await _pages(call).start_link(call.user, key)
    return await _info(call, page, await _calendar_keys(call, page.owner))


@api.route("PATCH", "/booking-pages/{key}/link", _MISSING, _INVALID)
async def change_booking_link(call: Call, key: Name, body: LinkLimits) -> BookingPageInfo:
    """Change the password or expiry of a booking page's link, and take it over if its maker has left."""
    page = await _pages(call).change_link(call.user, key, body.limits)
    return await _info(call, page, await _calendar_keys(call, page.owner))


@api.route("DELETE", "/booking-pages/{key}/link", _MISSING)
async def end_booking_link(call: Call, key: Name) -> None:
    """Revoke the link of a booking page."""
    await _pages(call).end_link(call.user, key)


@api.route(
    "GET",
    "/booking-pages/{key}/slots",
    _MISSING,
    Refusal(404, "no_such_room", NoSuchCollection),
    Refusal(409, "too_many_repetitions", TooManyRepetitions),
)
async def list_booking_slots(
    call: Call, key: Name, start: Annotated[datetime, msgspec.Meta(tz=True)] | None = None
) -> FreeSlots:
    """List the free slots of the 31 days from `start`, or from now."""
    page = await _pages(call).get(call.user, key)
    first_s = start.timestamp() if start else call.cloud.environment.now()
    slots = call.cloud.feature(BookingFeature).slots
    return FreeSlots(
        [*map(utc_time, await slots.free(page, first_s, first_s + _SLOT_DAYS * DAY_S))]
    )


def _pages(call: Call) -> BookingPages:
    return call.cloud.feature(BookingFeature).pages


async def _calendar_keys(call: Call, owner: str = "") -> dict[tuple[str, str], str]:
    calendars = await _pages(call).calendars_of(call.user, owner)
    return {(x.owner, x.collection.id): x.key for x in calendars}


async def _info(
    call: Call, page: BookingPage, calendars: dict[tuple[str, str], str]
) -> BookingPageInfo:
    calendar = calendars.get((page.owner, page.calendar), "")
    fields = BookingPageFields(calendar=calendar, **BOOKING_FIELDS.read(page.settings))
    limits = limits_of(page.linked.link if page.linked else None)
    return BookingPageInfo(
        key=page.key,
        owner=page.owner,
        path=page.path,
        link=await _pages(call).link_state(page),
        settings=fields,
        has_password=bool(limits["password"]),
        last_day=limits["last_day"],
        subject=(await call.cloud.feature(BookingFeature).subjects.of(page)).kind,
    )
