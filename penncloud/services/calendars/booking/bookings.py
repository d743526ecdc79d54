"""Lets visitors request a slot, confirm it, reschedule and cancel.

A request holds no slot. Its mail has a secret link, at which the visitor confirms and later changes it.

A booking is an event with the visitor as an attendee, so scheduling sends all invitations, also when the
owner moves or deletes the event. One mutation writes the event, the `Booking` and the news for the host. It
is conditional on `LAST_BOOKING`, which was read before the slot was checked. So of two bookings with one
owner, the second sees the first, and a crash leaves all or nothing.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Container, Sequence
from contextlib import asynccontextmanager, suppress
from datetime import UTC, datetime
from functools import partial
from typing import Final, Literal
from zoneinfo import ZoneInfo

from attrs import evolve, frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, reader_locale, tr, translate
from penncloud.platform.i18n.locales import language_tag
from penncloud.services.base.fields import clean_line
from penncloud.services.base.mail_causes import MailCause
from penncloud.services.base.records import Identity, Row, name_of
from penncloud.services.base.rights import Edit, Level, Manage
from penncloud.services.base.throttle import Limit
from penncloud.services.calendars.booking.maintenance import KEPT_S, BookingMaintenance, find_event
from penncloud.services.calendars.booking.pages import (
    BookingPages,
    NoSuchBookingPage,
    OpenPage,
)
from penncloud.services.calendars.booking.rows import (
    BOOKINGS,
    LAST_BOOKING,
    LINK_PATH,
    MAINTENANCE,
    NEWS,
    OWNER_ROWS,
    REQUESTS,
    UID_PREFIX,
    Booking,
    BookingNews,
    BookingPage,
    BookingRequest,
)
from penncloud.services.calendars.booking.slots import Slots, uid_prefix
from penncloud.services.calendars.cells import CALENDAR_ROWS
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.components import Property
from penncloud.services.calendars.ical.fields import Attendee, EventFields, Visitor
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.series_changes import set_times
from penncloud.services.calendars.ical.times import DAY_S
from penncloud.services.calendars.preferences import default_alarms
from penncloud.services.calendars.revival import SlotGuard
from penncloud.services.calendars.scheduling import texts
from penncloud.services.calendars.scheduling.participants import (
    address_of,
    answer_of,
    attendees,
    is_uninvited,
    label_of,
)
from penncloud.services.calendars.scheduling.versions import draft_of, is_cancelled
from penncloud.services.calendars.view import (
    LINK,
    CalendarView,
    Change,
    Item,
    NoSuchObject,
    ObjectChanged,
    Scheduler,
)
from penncloud.services.common import Common
from penncloud.services.cooperation import NoticeSender, ReplyListener
from penncloud.services.formats.addresses import comparable, parse_address, parse_address_list
from penncloud.services.identity.accounts import is_valid_name
from penncloud.services.identity.renamed_users import shown_name
from penncloud.store.table import Unavailable

CONFIRM_WITHIN_S: Final = 3600
MAX_NAME_CHARS: Final = 100
# Each change sends a mail in the host's name, and notifies the host.
MAX_MOVES_PER_DAY: Final = 10
MOVES: Final = Limit("booking-moves", MAX_MOVES_PER_DAY, DAY_S)
_USE_ANOTHER_ADDRESS: Final = tr(
    "Nothing was booked, because invitations cannot be sent to this address. "
    "Book again with another email address."
)
_IF_UNASKED: Final = tr("If you did not ask for this booking, you can ignore this email.")
_DIGEST: Final = re.compile("[0-9a-f]{32}")


class NoSuchBooking(PennCloudError):
    def __init__(self) -> None:
        super().__init__(tr("This link has expired, or it is incomplete."))


class CannotBook(PennCloudError):
    """The visitor's input is invalid, or the booking can no longer change. The message gives the reason."""


class _AlreadyConfirmed(PennCloudError):
    """Another request has confirmed the booking."""


@frozen(kw_only=True)
class Visit:
    """A booking as its visitor sees it.

    page: where the visitor can choose another time, or None.
    event: that of a confirmed booking, with its calendar as the host sees it.
    """

    id: str
    owner: str
    state: Literal["unconfirmed", "confirmed", "over", "canceled"]
    title: str
    uid: str
    host: Identity
    time_zone: str
    start_s: int = 0
    end_s: int = 0
    name: str = ""
    address: str = ""
    page: OpenPage | None = None
    event: tuple[CalendarView[Manage], Item] | None = None


@frozen
class _GuardedScheduler(Scheduler):
    """A scheduler that lets `guard` refuse each attempt of a write, or add operations to it."""

    _scheduler: Scheduler
    _guard: Callable[[Change], Awaitable[None]]

    async def prepare(self, change: Change) -> None:
        await self._guard(change)
        await self._scheduler.prepare(change)

    async def follow(self, change: Change) -> None:
        await self._scheduler.follow(change)

    async def forget(self, view: CalendarView[Manage]) -> None:
        await self._scheduler.forget(view)


@frozen
class Bookings(ReplyListener, SlotGuard):
    """Requests, confirms, moves and cancels visitors' bookings.

    Every method raises Unavailable. Writing an event also raises the errors of `CalendarView.put`.
    """

    _common: Common
    _feature: CalendarsFeature
    _pages: BookingPages
    _slots: Slots
    _maintenance: BookingMaintenance

    async def request(
        self,
        opened: OpenPage,
        start_s: int,
        *,
        name: str,
        address: str,
        time_zone: str,
        client: str,
    ) -> str:
        """Mail the link that confirms a slot, and return the address that it goes to.

        Raises BadAddress, CannotBook, SlotTaken and TooManyAttempts.
        """
        common, page = self._common, opened.page
        name, address = clean_line(name), _typed_address(address)
        if not 0 < len(name) <= MAX_NAME_CHARS:
            raise CannotBook(
                tr("Enter a name of at most {limit} characters.", limit=MAX_NAME_CHARS)
            )
        await self._slots.check(page, start_s)
        await common.stranger_mail.admit("booking", page.id, address, client)
        # One mail to a group would become many. The page does not tell which addresses exist.
        if not await self._is_personal(opened, address):
            if await self._is_personal(opened, address, if_unknown=True):
                await self._mail_refusal(page, address)
            return address
        secret = common.environment.entropy(16).hex()
        request = BookingRequest(
            secret=page.secret,
            start_s=start_s,
            name=name,
            address=address,
            time_zone=time_zone,
            expires_s=int(common.environment.now()) + CONFIRM_WITHIN_S,
        )
        row, column = OWNER_ROWS.open(common.table, page.owner), REQUESTS[_digest(secret)]
        await common.jobs.mutate(row, [column.put(request)], MAINTENANCE, page.owner)
        await self._mail_link(page, request, secret)
        return address

    async def open(self, owner: str, secret: str) -> Visit:
        """Return the booking with a secret. Raises NoSuchBooking and NoSuchBookingPage."""
        if not is_valid_name(owner):
            raise NoSuchBooking
        owner, booking_id = self._common.renamed.key(owner), _digest(secret)
        # The request is read first, because it is deleted after the booking is written.
        request = await OWNER_ROWS.open(self._common.table, owner).get(REQUESTS[booking_id])
        if booking := await self._row(owner).get(BOOKINGS[booking_id]):
            if booking.is_link_ended:
                raise NoSuchBooking
            return await self._confirmed(owner, booking_id, booking)
        if request is None or request.expires_s <= self._common.environment.now():
            raise NoSuchBooking
        opened = await self._pages.open_link(owner, request.secret)
        page = opened.page
        return Visit(
            id=booking_id,
            owner=owner,
            state="unconfirmed",
            title=page.settings.title,
            uid=uid_prefix(page) + booking_id,
            host=page.host,
            time_zone=request.time_zone,
            start_s=request.start_s,
            end_s=_end_of(page, request.start_s),
            name=request.name,
            address=request.address,
            page=opened,
        )

    async def book(self, visit: Visit, start_s: int) -> None:
        """Confirm a booking for a slot, or move it there. Raises CannotBook, SlotTaken, TooManyAttempts."""
        if visit.state == "confirmed" and start_s == visit.start_s:
            return
        if visit.page is None:
            raise _unchangeable()
        if visit.event is None and not await self._is_personal(visit.page, visit.address):
            raise CannotBook(_USE_ANOTHER_ADDRESS)
        page = visit.page.page
        attempt = self._common.environment.entropy(8).hex()
        guard = partial(self._take_slot, visit, page, start_s, attempt)
        if visit.event:
            await self._common.throttle.take(MOVES, visit.id)
        with suppress(_AlreadyConfirmed):
            async with self._releasing_room(page, visit.uid, start_s, attempt):
                if visit.event:
                    view, item = visit.event
                    draft = draft_of(item.content)
                    set_times(draft.main, *_event_times(page, start_s, visit.time_zone))
                    moved = CalendarObject.build(draft.calendar)
                    await self._guarded(view, guard).put(item.name, moved, item.etag)
                else:
                    fields = await self._new_event(visit, visit.page, start_s)
                    view = self._guarded(visit.page.view, guard)
                    await self._feature.editor.create(view, fields, visit.uid)
        with suppress(Unavailable):  # The booking is stored, and the job does the rest.
            await OWNER_ROWS.open(self._common.table, visit.owner).delete(REQUESTS[visit.id])
            await self._maintenance.notify(visit.owner)

    async def cancel(self, visit: Visit) -> None:
        """Cancel a confirmed booking that has not begun. Raises CannotBook."""
        if visit.state == "canceled":
            return
        if visit.event is None:
            raise _unchangeable()
        view, item = visit.event
        token = self._common.environment.entropy(8).hex()
        guard = partial(self._add_news, visit, "canceled", (visit.start_s, visit.end_s), token)
        with suppress(NoSuchObject):
            await self._guarded(view, guard).delete(item.name)
        with suppress(Unavailable):
            await self._maintenance.notify(view.owner)

    def guarding_slots(self, view: CalendarView[Edit]) -> CalendarView[Edit]:
        """Return a view that raises ObjectChanged instead of putting a booking at the time of another."""
        return self._guarded(view, self.take_slot_back)

    async def take_slot_back(self, change: Change) -> None:
        if change.new is None or not change.new.uid.startswith(UID_PREFIX):
            return
        occurrence = change.new.find("")
        before = change.old.content.find("") if change.old else None
        if occurrence is None or (before and before.span() == occurrence.span()):
            return
        owner = change.view.owner
        last = await self._row(owner).read(LAST_BOOKING)
        if await self._slots.is_booked(owner, occurrence.span(), change.new.uid):
            raise ObjectChanged(tr("somebody else has booked this time in the meantime"))
        change.operations += last.replace(self._common.environment.entropy(8).hex())

    async def count_changeable(self, owner: str, hosts: Container[str] | None) -> int:
        """Count the bookings that visitors can still cancel. `hosts` selects those of some users."""
        count = 0
        async for record in self._row(owner).scan(BOOKINGS):
            booking = record.value
            if not booking.is_link_ended and (hosts is None or name_of(booking.host) in hosts):
                with suppress(NoSuchBookingPage, NoSuchObject):
                    visit = await self._confirmed(owner, record.key, booking)
                    count += visit.state == "confirmed"
        return count

    async def reply_received(self, owner: str, uid: str) -> None:
        """Cancel a booking whose visitor has declined it, unless the owner has made it a series."""
        if not uid.startswith(UID_PREFIX):
            return
        booking_id = uid.rpartition("-")[2]
        if not _DIGEST.fullmatch(booking_id):
            return
        booking = await self._row(owner).get(BOOKINGS[booking_id])
        if booking is None or booking.uid != uid:
            return
        with suppress(NoSuchBookingPage, NoSuchObject):
            visit = await self._confirmed(owner, booking_id, booking)
            if visit.event and _has_declined(visit.event[1].content, visit.address):
                await self.cancel(visit)

    async def _confirmed(self, owner: str, booking_id: str, booking: Booking) -> Visit:
        visit = Visit(
            id=booking_id,
            owner=owner,
            state="canceled",
            title=booking.title,
            uid=booking.uid,
            host=booking.host,
            time_zone=booking.time_zone,
        )
        found = await find_event(self._common.table, self._feature, owner, booking)
        if found is None:
            return visit
        calendar, item = found
        view = await self._pages.as_host(booking.host, calendar.owner, calendar.id)
        if view is None:
            raise NoSuchBookingPage
        lines = attendees(item.content.main)
        # A host who books the own page does not become an attendee.
        known = [*lines, *self._feature.scheduling.addresses.personal(view.user)]
        address = next((each for each in known if _digest(each) == booking.visitor), "")
        occurrence = item.content.find("")
        if not address or occurrence is None or is_cancelled(item.content.main):
            return visit
        start_s, end_s = map(int, occurrence.span(ZoneInfo(booking.time_zone)))
        line = lines.get(address)
        is_over = start_s <= self._common.environment.now()
        if line and not is_over and await self._has_only_cancellation(view, line):
            return visit
        name = label_of(line) or address
        visit = evolve(visit, start_s=start_s, end_s=end_s, address=address, name=name)
        if is_over:
            return evolve(visit, state="over")
        opened = None
        # One free slot is not enough to move a series, or an event in the calendar of another owner.
        if calendar.owner == owner and not item.content.main.get("RRULE"):
            opened = await self._page_for_moves(owner, booking, item.content)
        return evolve(
            visit, state="confirmed", page=opened, event=(view, await view.get(item.name))
        )

    async def _has_only_cancellation(self, view: CalendarView[Manage], visitor: Property) -> bool:
        """Return whether a booking is restored, and its visitor has not been invited again."""
        if not is_uninvited(visitor):
            return False
        route = await self._feature.scheduling.addresses.route(address_of(visitor), view.user)
        return route.user != view.user  # An alias of the host gets no invitation.

    async def _page_for_moves(
        self, owner: str, booking: Booking, content: CalendarObject
    ) -> OpenPage | None:
        """Open a booking's page with the room of its event. The page may have another room by now."""
        page = next((x for x in await self._pages.owned_by(owner) if x.id == booking.page), None)
        opened = await self._pages.find_open(page) if page else None
        if opened is None:
            return None
        invited = attendees(content.main)
        if opened.room and comparable(opened.room.address) in invited:
            return opened
        rooms = await self._feature.scheduling.rooms.all()
        room = next((each for each in rooms if comparable(each.address) in invited), None)
        settings = replace(opened.page.settings, room=room.name if room else "")
        return evolve(opened, page=replace(opened.page, settings=settings), room=room)

    async def _take_slot(
        self, visit: Visit, page: BookingPage, start_s: int, attempt: str, change: Change
    ) -> None:
        """Check a slot, and make the write of its event fail if the owner gets another booking first."""
        last, stored = await self._row(visit.owner).read_many((LAST_BOOKING, BOOKINGS[visit.id]))
        if stored and visit.event is None:
            raise _AlreadyConfirmed
        await self._slots.check(page, start_s, visit.uid)
        if page.settings.room:
            await self._slots.claim_room(page, start_s, visit.uid, attempt)
        end_s = _end_of(page, start_s)
        change.operations += last.replace(attempt)
        if not stored:
            booking = Booking(
                page=page.id,
                title=visit.title,
                uid=visit.uid,
                host=visit.host,
                visitor=_digest(comparable(visit.address)),
                time_zone=visit.time_zone,
                review_s=end_s + KEPT_S,
            )
            change.operations += stored.replace(booking)
        kind: Literal["booked", "moved"] = "moved" if visit.event else "booked"
        await self._add_news(visit, kind, (start_s, end_s), attempt, change)

    async def _add_news(
        self,
        visit: Visit,
        kind: Literal["booked", "moved", "canceled"],
        span: tuple[int, int],
        token: str,
        change: Change,
    ) -> None:
        news = BookingNews(
            kind=kind,
            host=visit.host,
            calendar=change.view.key,
            event=change.name,
            visitor=visit.name,
            title=visit.title,
            start_s=span[0],
            end_s=span[1],
        )
        change.operations.append(NEWS[token].put(news))
        await self._common.jobs.expect_change(MAINTENANCE, change.view.owner)

    @asynccontextmanager
    async def _releasing_room(
        self, page: BookingPage, uid: str, start_s: int, attempt: str
    ) -> AsyncIterator[None]:
        """Release an attempt's claim once the outcome is certain. Otherwise the claim expires."""
        room = page.settings.room
        try:
            yield
        except Unavailable:
            raise
        except PennCloudError:
            if room:
                await self._slots.release_room(room, attempt)
            raise
        with suppress(Unavailable):
            if room and await self._slots.has_room(room, uid, start_s):
                await self._slots.release_room(room, attempt)

    async def _new_event(self, visit: Visit, opened: OpenPage, start_s: int) -> EventFields:
        settings, room, host = opened.page.settings, opened.room, opened.view.user
        start, end = _event_times(opened.page, start_s, visit.time_zone)
        # A calendar's public link must show neither who has booked nor what a stranger has typed.
        is_published = LINK in opened.view.collection.properties
        # The secret link stays out of the event, which the readers of the calendar see.
        advice = translate(
            tr("To reschedule or cancel, open the link in the email with which you confirmed.")
        )
        # Scheduling writes a room into the location while it is booked.
        instrument = room.title if room and room.kind != "room" else ""
        return EventFields(
            title=settings.title if is_published else f"{settings.title}: {visit.name}",
            start=start,
            end=end,
            place=settings.location or instrument,
            description=f"{settings.description}\n\n{advice}".strip(),
            attendees=[
                Visitor(visit.address, visit.name, language=language_tag(reader_locale.get())),
                *([Attendee(room.address)] if room else []),
            ],
            alarms=await default_alarms(self._feature.calendars, host),
        )

    async def _is_personal(
        self, opened: OpenPage, address: str, *, if_unknown: bool = False
    ) -> bool:
        """Return whether an address is one person's. One that only the old server knows can be a list."""
        post = self._feature.scheduling.addresses.post
        return await post.is_personal(address, opened.view.user, if_unknown=if_unknown)

    async def _mail_refusal(self, page: BookingPage, address: str) -> None:
        subject = tr("Your booking of “{title}” was not possible", title=page.settings.title)
        await self._mail(page, address, subject, (_USE_ANOTHER_ADDRESS, _IF_UNASKED))

    async def _mail_link(self, page: BookingPage, request: BookingRequest, secret: str) -> None:
        """Send the mail that asks for a confirmation. It has nothing that the visitor has typed."""
        common = self._common
        subject = tr("Confirm your booking of “{title}”", title=page.settings.title)
        zone = ZoneInfo(request.time_zone)
        span = request.start_s, _end_of(page, request.start_s)
        start, end = (datetime.fromtimestamp(each, zone) for each in span)
        paragraphs = (
            subject,
            tr("When: {time}", time=texts.time_span(start, end)),
            tr("Open this link within an hour. The time is not reserved until you confirm it."),
            common.http.lb_url.rstrip("/") + booking_path(page.owner, secret),
            tr("Keep this email. The same link lets you reschedule or cancel."),
            _IF_UNASKED,
        )
        await self._mail(page, request.address, subject, paragraphs)

    async def _mail(
        self, page: BookingPage, address: str, subject: str, paragraphs: Sequence[str]
    ) -> None:
        host = name_of(page.host)
        cause = MailCause((host,), "/calendar/booking", host, reader_locale.get())
        await self._common.offered(NoticeSender).send(
            address, subject, Listed.of(paragraphs, "\n\n"), cause=cause
        )

    def _guarded(
        self, view: CalendarView[Level], guard: Callable[[Change], Awaitable[None]]
    ) -> CalendarView[Level]:
        return evolve(view, scheduler=_GuardedScheduler(self._feature.scheduling, guard))

    def _row(self, owner: str) -> Row:
        return CALENDAR_ROWS.open(self._common.table, owner)


def booking_path(owner: str, secret: str) -> str:
    return f"{LINK_PATH}{shown_name(owner)}/booking/{secret}"


def is_ambiguous(moment: datetime) -> bool:
    """Return whether the clocks show this time twice, because daylight saving time ends."""
    return moment.replace(fold=0).utcoffset() != moment.replace(fold=1).utcoffset()


def _event_times(page: BookingPage, start_s: int, time_zone: str) -> tuple[datetime, datetime]:
    """Return the times of an event in the visitor's zone, which the invitation then uses."""
    zone = ZoneInfo(time_zone)
    start, end = (datetime.fromtimestamp(x, zone) for x in (start_s, _end_of(page, start_s)))
    # iCalendar cannot name the second of two equal local times (RFC 5545, 3.3.5).
    if is_ambiguous(start) or is_ambiguous(end) or start.utcoffset() != end.utcoffset():
        return start.astimezone(UTC), end.astimezone(UTC)
    return start, end


def _has_declined(content: CalendarObject, address: str) -> bool:
    line = attendees(content.main).get(address)
    return line is not None and answer_of(line) == "DECLINED" and not content.main.get("RRULE")


def _end_of(page: BookingPage, start_s: int) -> int:
    return start_s + page.settings.duration_minutes * 60


def _typed_address(text: str) -> str:
    """Return the address in a text such as "Kim <kim@example.org>". Raises BadAddress and CannotBook."""
    text = clean_line(text).removeprefix("mailto:")
    found = [each.address for each in parse_address_list(text) if each.address]
    if len(found) > 1:
        raise CannotBook(tr("Enter only one email address."))
    return str(parse_address(found[0] if found else text))


def _unchangeable() -> CannotBook:
    return CannotBook(tr("This booking can no longer be changed here."))


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:32]
