"""Lets visitors request a slot, confirm it, reschedule and cancel.

A request holds no slot. Its mail has a secret link, at which the visitor confirms and later changes it. A
logged-in user needs no request.

A booking is an event with the visitor as an attendee, so scheduling sends all invitations, also when the
owner moves or deletes the event. One mutation writes the event, the `Booking` and the news for the host. It
is conditional on `LAST_BOOKING`, which was read before the slot was checked. So of two bookings with one
owner, the second sees the first, and a crash leaves all or nothing.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from datetime import UTC, datetime
from functools import partial
from typing import Final, Literal
from zoneinfo import ZoneInfo

from attrs import evolve, frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import reader_locale, tr, translate, trn
from penncloud.platform.i18n.locales import language_tag
from penncloud.services.base.fields import clean_line, clean_text
from penncloud.services.base.records import UNKNOWN, Identity, Row, name_of
from penncloud.services.base.rights import Edit, Level, Manage
from penncloud.services.base.throttle import Limit
from penncloud.services.calendars.booking.mails import USE_ANOTHER_ADDRESS, VisitorMails
from penncloud.services.calendars.booking.maintenance import KEPT_S, BookingMaintenance
from penncloud.services.calendars.booking.pages import (
    NoSuchBookingPage,
    OpenPage,
)
from penncloud.services.calendars.booking.rows import (
    BOOKINGS,
    LAST_BOOKING,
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
from penncloud.services.calendars.booking.slots import Slots, SlotTaken
from penncloud.services.calendars.booking.visits import Visit, Visits, digest, for_user, unconfirmed
from penncloud.services.calendars.cells import CALENDAR_ROWS
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.fields import Attendee, EventFields, Visitor
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.series_changes import set_times
from penncloud.services.calendars.ical.times import DAY_S
from penncloud.services.calendars.preferences import default_alarms
from penncloud.services.calendars.revival import SlotGuard
from penncloud.services.calendars.scheduling import texts
from penncloud.services.calendars.scheduling.participants import (
    answer_of,
    attendees,
)
from penncloud.services.calendars.scheduling.versions import draft_of, organizer_of
from penncloud.services.calendars.view import (
    CalendarView,
    Change,
    NoSuchObject,
    ObjectChanged,
    Scheduler,
    ShownOccurrence,
)
from penncloud.services.common import Common
from penncloud.services.cooperation import ReplyListener
from penncloud.services.formats.addresses import comparable, parse_address, parse_address_list
from penncloud.services.identity.accounts import find_identity
from penncloud.services.identity.stranger_mail import mailbox_of
from penncloud.store.table import Unavailable

CONFIRM_WITHIN_S: Final = 3600
MAX_NAME_CHARS: Final = 100
MAX_ANSWER_CHARS: Final = 1000
# Each change sends a mail in the host's name, and notifies the host.
MAX_MOVES_PER_DAY: Final = 10
MOVES: Final = Limit("booking-moves", MAX_MOVES_PER_DAY, DAY_S)
_PURPOSE: Final = "booking"


class CannotBook(PennCloudError):
    """The visitor's input is invalid, or the booking can no longer change. The message gives the reason."""


class _AlreadyConfirmed(PennCloudError):
    """Another request has confirmed the booking."""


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


@frozen(kw_only=True)
class Bookings(ReplyListener, SlotGuard):
    """Requests, confirms, moves and cancels visitors' bookings.

    Every method raises Unavailable. Writing an event also raises the errors of `CalendarView.put`.
    """

    _common: Common
    _feature: CalendarsFeature
    _visits: Visits
    _mails: VisitorMails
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
        answer: str = "",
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
        answer = _checked_answer(page, answer)
        await self._slots.check(page, start_s)
        await common.stranger_mail.admit(_PURPOSE, page.id, address, client)
        # One mail to a group would become many. The page does not tell which addresses exist.
        if not await self._is_personal(opened, address):
            if await self._is_personal(opened, address, if_unknown=True):
                await self._mails.refuse(page, address)
            return address
        secret = common.environment.entropy(16).hex()
        request = BookingRequest(
            secret=page.secret,
            start_s=start_s,
            name=name,
            address=address,
            time_zone=time_zone,
            expires_s=int(common.environment.now()) + CONFIRM_WITHIN_S,
            answer=answer,
            client=client,
        )
        visit = unconfirmed(opened, digest(secret), request)
        row = OWNER_ROWS.open(common.table, page.owner)
        await common.jobs.mutate(row, [REQUESTS[visit.id].put(request)], MAINTENANCE, page.owner)
        await self._mails.ask_to_confirm(visit, self._visits.url_of(page.owner, secret))
        return address

    async def book_as(
        self, user: str, opened: OpenPage, start_s: int, *, time_zone: str, answer: str = ""
    ) -> str:
        """Book a slot for a logged-in user, and return the last part of its link.

        Raises CannotBook and SlotTaken.
        """
        common, page = self._common, opened.page
        address = self._feature.scheduling.addresses.main(user)
        request = BookingRequest(
            secret=page.secret,
            start_s=start_s,
            name=(await common.people.get(user)).label,
            address=address,
            time_zone=time_zone,
            expires_s=0,
            answer=_checked_answer(page, answer),
        )
        visit = unconfirmed(opened, common.environment.entropy(16).hex(), request)
        try:
            await self._write(visit, opened, start_s, await find_identity(common.table, user))
        except SlotTaken:
            # The form may have been sent twice.
            for each in await self._coming_of(page, address):
                found = await self._visits.find(page.owner, each.item.uid)
                if found and each.start_s == start_s and name_of(found[1].user) == user:
                    return for_user(found[0])
            raise
        return for_user(visit.id)

    async def book(self, visit: Visit, start_s: int) -> None:
        """Confirm a booking for a slot, or move it there. Raises CannotBook, SlotTaken, TooManyAttempts."""
        common, opened = self._common, visit.page
        if visit.state == "confirmed" and start_s == visit.start_s:
            return
        if opened is None:
            raise _unchangeable()
        if visit.request is None:
            await common.throttle.check(MOVES, visit.id)
            await self._write(visit, opened, start_s, UNKNOWN)
            with suppress(Unavailable):
                await common.throttle.add(MOVES, visit.id)
            return
        if not await self._is_personal(opened, visit.address):
            raise CannotBook(USE_ANOTHER_ADDRESS)
        route = await self._feature.scheduling.addresses.route(visit.address, opened.view.user)
        user = await find_identity(common.table, route.user) if route.user else UNKNOWN
        with suppress(_AlreadyConfirmed):
            await self._write(visit, opened, start_s, user)
            client = visit.request.client
            await common.stranger_mail.refund(_PURPOSE, opened.page.id, visit.address, client)
        with suppress(Unavailable):  # The booking is stored, and the job does the rest.
            await OWNER_ROWS.open(common.table, visit.owner).delete(REQUESTS[visit.id])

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
        if await self._slots.is_booked(owner, change.new, occurrence.span()):
            raise ObjectChanged(tr("somebody else has booked this time in the meantime"))
        change.operations += last.replace(self._common.environment.entropy(8).hex())

    async def coming(self, owner: str) -> AsyncIterator[Visit]:
        """Yield the bookings with an owner that have not begun."""
        async for record in self._row(owner).scan(BOOKINGS):
            try:
                visit = await self._visits.confirmed(owner, record.key, record.value)
            except NoSuchBookingPage, NoSuchObject:
                continue
            if visit.state == "confirmed":
                yield visit

    async def reply_received(self, owner: str, uid: str) -> None:
        """Cancel a booking whose visitor has declined it, unless the owner has made it a series."""
        if found := await self._visits.find(owner, uid):
            with suppress(NoSuchBookingPage, NoSuchObject):
                visit = await self._visits.confirmed(owner, *found)
                if visit.event and _has_declined(visit.event[1].content, visit.address):
                    await self.cancel(visit)

    async def _write(self, visit: Visit, opened: OpenPage, start_s: int, user: Identity) -> None:
        """Create or move a booking's event. `user` is the account of a new booking's visitor."""
        page, attempt = opened.page, self._common.environment.entropy(8).hex()
        guard = partial(self._take_slot, visit, page, start_s, attempt, user=user)
        times = _event_times(page, start_s, start_s + visit.wish.length_s)
        async with self._releasing_room(page, visit.uid, start_s, attempt):
            if visit.event:
                view, item = visit.event
                draft = draft_of(item.content)
                set_times(draft.main, *times)
                moved = CalendarObject.build(draft.calendar)
                await self._guarded(view, guard).put(item.name, moved, item.etag)
            else:
                fields = await self._new_event(visit, opened, times, is_of_user=bool(user))
                view = self._guarded(opened.view, guard)
                await self._feature.editor.create(view, fields, visit.uid)
        with suppress(Unavailable):  # The booking is stored, and the job does the rest.
            await self._maintenance.notify(visit.owner)

    async def _take_slot(
        self,
        visit: Visit,
        page: BookingPage,
        start_s: int,
        attempt: str,
        change: Change,
        *,
        user: Identity,
    ) -> None:
        """Check a slot, and make the write of its event fail if the owner gets another booking first."""
        last, stored = await self._row(visit.owner).read_many((LAST_BOOKING, BOOKINGS[visit.id]))
        if stored and visit.event is None:
            raise _AlreadyConfirmed
        await self._slots.check(page, start_s, visit.wish)
        if visit.event is None:
            await self._check_person_limit(page, visit.address)
        if page.settings.room:
            await self._slots.claim_room(page, start_s, visit.wish, attempt)
        end_s = start_s + visit.wish.length_s
        change.operations += last.replace(attempt)
        if not stored:
            booking = Booking(
                page=page.id,
                title=visit.title,
                uid=visit.uid,
                host=visit.host,
                visitor=digest(comparable(visit.address)),
                time_zone=visit.time_zone,
                review_s=end_s + KEPT_S,
                user=user,
            )
            change.operations += stored.replace(booking)
        kind: Literal["booked", "moved"] = "moved" if visit.event else "booked"
        await self._add_news(visit, kind, (start_s, end_s), attempt, change)

    async def _check_person_limit(self, page: BookingPage, address: str) -> None:
        limit = page.settings.person_limit
        if limit and len(await self._coming_of(page, address)) >= limit:
            raise CannotBook(
                trn(
                    "Each person can have {count} upcoming booking here. Reschedule or cancel yours instead.",
                    "Each person can have {count} upcoming bookings here. Reschedule or cancel one of yours.",
                    limit,
                )
            )

    async def _coming_of(self, page: BookingPage, address: str) -> list[ShownOccurrence]:
        """Return a person's bookings at a page that are not over, under any spelling of the address."""
        addresses = self._feature.scheduling.addresses
        user = (await addresses.route(address, name_of(page.host))).user
        of_user = set()
        if user:
            identity = await find_identity(self._common.table, user)
            records = self._row(page.owner).scan(BOOKINGS)
            of_user = {each.value.uid async for each in records if each.value.user == identity}
        found = {}
        for each in await self._slots.coming(page):
            content = each.item.content
            guests = attendees(content.main).keys() - {organizer_of(content)}
            if content.uid in of_user or mailbox_of(address) in map(mailbox_of, guests):
                found[content.uid] = each
        return list(found.values())

    async def _add_news(
        self,
        visit: Visit,
        kind: Literal["booked", "moved", "canceled"],
        span: tuple[int, int],
        token: str,
        change: Change,
    ) -> None:
        if not visit.host:
            return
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

    async def _new_event(
        self, visit: Visit, opened: OpenPage, times: tuple[datetime, datetime], *, is_of_user: bool
    ) -> EventFields:
        settings, room, host = opened.page.settings, opened.room, opened.view.user
        paragraphs = [settings.description]
        if visit.request and visit.request.answer:
            paragraphs.append(f"{settings.question}\n{visit.request.answer}".strip())
        # The readers of the calendar see the event, so only mails get a link that needs no login.
        if is_of_user:
            url = self._visits.url_of(visit.owner, for_user(visit.id))
            paragraphs.append(translate(texts.link_to_booking(url)))
        # Scheduling writes a room into the location while it is booked.
        instrument = room.title if room and room.kind != "room" else ""
        return EventFields(
            title=f"{settings.title}: {visit.name}",
            start=times[0],
            end=times[1],
            place=settings.location or instrument,
            description="\n\n".join(filter(None, paragraphs)),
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

    def _guarded(
        self, view: CalendarView[Level], guard: Callable[[Change], Awaitable[None]]
    ) -> CalendarView[Level]:
        return evolve(view, scheduler=_GuardedScheduler(self._feature.scheduling, guard))

    def _row(self, owner: str) -> Row:
        return CALENDAR_ROWS.open(self._common.table, owner)


def is_ambiguous(moment: datetime) -> bool:
    """Return whether the clocks show this time twice, because daylight saving time ends."""
    return moment.replace(fold=0).utcoffset() != moment.replace(fold=1).utcoffset()


def _event_times(page: BookingPage, start_s: int, end_s: int) -> tuple[datetime, datetime]:
    """Return the times of an event in the page's zone. Only the texts of mails use that of the visitor."""
    zone = ZoneInfo(page.settings.time_zone)
    start, end = (datetime.fromtimestamp(each, zone) for each in (start_s, end_s))
    # iCalendar cannot name the second of two equal local times (RFC 5545, 3.3.5).
    if is_ambiguous(start) or is_ambiguous(end) or start.utcoffset() != end.utcoffset():
        return start.astimezone(UTC), end.astimezone(UTC)
    return start, end


def _has_declined(content: CalendarObject, address: str) -> bool:
    line = attendees(content.main).get(address)
    return line is not None and answer_of(line) == "DECLINED" and not content.main.get("RRULE")


def _checked_answer(page: BookingPage, text: str) -> str:
    """Return the answer to a page's question. Raises CannotBook."""
    if not page.settings.question:
        return ""
    answer = clean_text(text)
    if not 0 < len(answer) <= MAX_ANSWER_CHARS:
        raise CannotBook(
            tr("Answer the question in at most {limit} characters.", limit=MAX_ANSWER_CHARS)
        )
    return answer


def _typed_address(text: str) -> str:
    """Return the address in a text such as "Kim <kim@example.org>". Raises BadAddress and CannotBook."""
    text = clean_line(text).removeprefix("mailto:")
    found = [each.address for each in parse_address_list(text) if each.address]
    if len(found) > 1:
        raise CannotBook(tr("Enter only one email address."))
    return str(parse_address(found[0] if found else text))


def _unchangeable() -> CannotBook:
    return CannotBook(tr("This booking can no longer be changed here."))
