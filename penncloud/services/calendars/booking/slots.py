"""Finds the free slots of a booking page in the calendars of its subject.

Nothing here is cached, so an event blocks its time as soon as it is stored.

A room is in another row than the event, and gets its booking afterwards. Until then, a *claim* keeps the
visitors of other owners away from it.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, tzinfo
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo

from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import Row, name_of
from penncloud.services.calendars.booking.hours import Taken, bookable_period, free_starts
from penncloud.services.calendars.booking.rows import (
    CLAIM_ROW,
    CLAIMS,
    UID_PREFIX,
    BookingPage,
    RoomClaim,
)
from penncloud.services.calendars.booking.subjects import Subjects, is_booking
from penncloud.services.calendars.busy import busy_kind, personal_busy_events
from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.times import DAY_S
from penncloud.services.calendars.scheduling.participants import attendees, is_resource
from penncloud.services.calendars.scheduling.scheduler import Scheduling
from penncloud.services.calendars.scheduling.versions import is_cancelled
from penncloud.services.calendars.view import BusyTimes, CalendarView, ShownOccurrence
from penncloud.services.common import Common

# After a crash, the job that delivers invitations books the room within minutes.
CLAIM_S: Final = 3600
# Covers a booking with its buffer, and the whole day for the daily limit.
_MARGIN_S: Final = 2 * DAY_S

_Span = tuple[float, float]


class SlotTaken(PennCloudError):
    """The time is not a free slot."""

    def __init__(self) -> None:
        super().__init__(tr("This time is no longer available. Choose another one."))


class Wish(NamedTuple):
    """The requirements for a slot. The default is a new booking of the page's length.

    uid: that of the booking's own event, which blocks nothing.
    others: the addresses of further attendees and rooms that have to be free.
    """

    uid: str = ""
    length_s: int = 0
    others: tuple[str, ...] = ()


NEW_BOOKING: Final = Wish()


def uid_prefix(page: BookingPage) -> str:
    """Return the start of the UIDs of a page's events."""
    return f"{UID_PREFIX}{page.id}-"


@frozen
class Slots:
    """Finds free slots, and claims rooms for them.

    Every method raises Unavailable and TooManyRepetitions.
    """

    _common: Common
    _calendars: Calendars
    _scheduling: Scheduling
    _subjects: Subjects

    async def free(
        self, page: BookingPage, first_s: float, stop_s: float, wish: Wish = NEW_BOOKING
    ) -> list[int]:
        """Return the starts of the free slots from `first_s` on and before `stop_s`."""
        settings = page.settings
        earliest_s, horizon_s = bookable_period(settings, self._common.environment.now())
        first_s, stop_s = max(first_s, earliest_s), min(stop_s, horizon_s)
        if first_s >= stop_s:
            return []
        span, zone = (first_s - _MARGIN_S, stop_s + _MARGIN_S), ZoneInfo(settings.time_zone)
        owned = await self._calendars.owned_by(page.owner)
        booked = await _bookings(owned, span, zone, wish.uid)
        busy = await self._busy_subject(page, owned, booked, span, wish.uid)
        if settings.room:
            claims = await self._claims.get(CLAIMS[settings.room], [])
            busy += await self._busy_room(page, claims, span, wish.uid)
        for address in wish.others:
            found = await self._scheduling.availability.busy(
                name_of(page.host), address, *span, zone, without_uid=wish.uid, with_open_mail=False
            )
            busy += [Taken(each.start_s, each.end_s) for each in found or ()]
        starts = [each.start_s for each in booked if each.item.uid.startswith(uid_prefix(page))]
        length_s = wish.length_s or settings.duration_minutes * 60
        return free_starts(settings, (first_s, stop_s), length_s, busy, starts)

    async def check(self, page: BookingPage, start_s: int, wish: Wish = NEW_BOOKING) -> None:
        """Raise SlotTaken unless a free slot begins at this time."""
        if not await self.free(page, start_s, start_s + 1, wish):
            raise SlotTaken

    async def coming(self, page: BookingPage) -> list[ShownOccurrence]:
        """Return the bookings of a page that are not over, up to the end of what it offers."""
        now, zone = self._common.environment.now(), ZoneInfo(page.settings.time_zone)
        span = now, bookable_period(page.settings, now)[1] + _MARGIN_S
        booked = await _bookings(await self._calendars.owned_by(page.owner), span, zone, "")
        return [each for each in booked if each.item.uid.startswith(uid_prefix(page))]

    async def is_booked(self, owner: str, booking: CalendarObject, span: _Span) -> bool:
        """Return whether another booking with an owner needs the same person, group or room at a time."""
        known = await self._subjects.pages_of(owner)
        needs_owner, rooms = not known.needs_only_room(booking), _rooms_of(booking)
        others = await _bookings(await self._calendars.owned_by(owner), span, UTC, booking.uid)
        return any(
            (needs_owner and not known.is_for_room(x.item)) or rooms & _rooms_of(x.item.content)
            for x in others
        )

    @retry_on_conflict
    async def claim_room(self, page: BookingPage, start_s: int, wish: Wish, attempt: str) -> None:
        """Claim the page's room for a slot. Raises SlotTaken."""
        settings, now = page.settings, int(self._common.environment.now())
        end_s, buffer_s = start_s + wish.length_s, settings.buffer_minutes * 60
        # Claims are read first, because one is released only when the room's calendar has the booking.
        stored = await self._claims.read(CLAIMS[settings.room])
        claims = [x for x in stored.value or () if x.expires_s > now and x.attempt != attempt]
        for each in await self._busy_room(page, claims, (start_s - DAY_S, end_s + DAY_S), wish.uid):
            gap_s = max(buffer_s, each.buffer_s)
            if each.start_s - gap_s < end_s and start_s < each.end_s + gap_s:
                raise SlotTaken
        claim = RoomClaim(
            attempt=attempt,
            uid=wish.uid,
            start_s=start_s,
            end_s=end_s,
            expires_s=now + CLAIM_S,
            buffer_s=buffer_s,
        )
        await self._claims.mutate(stored.replace([*claims, claim]))

    async def release_room(self, room: str, attempt: str) -> None:
        def without(claims: list[RoomClaim] | None) -> list[RoomClaim] | None:
            return [each for each in claims or () if each.attempt != attempt] or None

        await self._claims.update(CLAIMS[room], without)

    async def has_room(self, room: str, uid: str, start_s: int) -> bool:
        """Return whether a room's calendar has an event's booking for this time."""
        view = await self._scheduling.rooms.calendar(room)
        return any(each.item.uid == uid for each in await view.occurrences(start_s, start_s + 1))

    async def _busy_subject(
        self,
        page: BookingPage,
        owned: Sequence[CalendarView[BusyTimes]],
        booked: Sequence[ShownOccurrence],
        span: _Span,
        without_uid: str,
    ) -> list[Taken]:
        """Return the busy times of a page's subject, apart from those in the calendar of its room."""
        subjects, zone = self._subjects, ZoneInfo(page.settings.time_zone)
        subject = await subjects.of(page)
        own = await subjects.pages_of(page.owner)
        # A booking counts even in a calendar that does not make its owner busy.
        busy = [
            Taken(each.start_s, each.end_s, own.buffer_s(each.item.uid))
            for each in booked
            if subject.kind != "instrument" and not own.is_for_room(each.item)
        ]
        views = await subjects.busy_calendars(page, subject, owned)
        addresses, known = self._scheduling.addresses.personal(page.owner), {page.owner: own}
        events = personal_busy_events(
            views, *span, zone, addresses, bookings=subjects, with_open_mail=False
        )
        async for view, each, _ in events:
            if view.owner not in known:
                known[view.owner] = await subjects.pages_of(view.owner)
            if each.item.uid != without_uid:
                buffer_s = known[view.owner].buffer_s(each.item.uid)
                busy.append(Taken(each.start_s, each.end_s, buffer_s))
        return busy

    async def _busy_room(
        self, page: BookingPage, claims: Sequence[RoomClaim], span: _Span, without_uid: str
    ) -> list[Taken]:
        view = await self._scheduling.rooms.calendar(page.settings.room)
        zone, now = ZoneInfo(page.settings.time_zone), self._common.environment.now()
        found = [
            each
            for each in await view.occurrences(*span, zone)
            if each.item.uid != without_uid
            and each.end_s > each.start_s
            and busy_kind(each.occurrence.component)
        ]
        known = await self._subjects.pages_in_room(page.owner, [each.item for each in found])
        return [Taken(x.start_s, x.end_s, known.buffer_s(x.item.uid)) for x in found] + [
            Taken(x.start_s, x.end_s, x.buffer_s)
            for x in claims
            if x.uid != without_uid and x.expires_s > now
        ]

    @property
    def _claims(self) -> Row:
        return CLAIM_ROW.open(self._common.table)


async def _bookings(
    views: Sequence[CalendarView[BusyTimes]], span: _Span, zone: tzinfo, without_uid: str
) -> list[ShownOccurrence]:
    return [
        each
        for view in views
        if view.can_write and view.collection.count
        for each in await view.occurrences(*span, zone)
        if is_booking(each.item)
        and each.item.uid != without_uid
        and not is_cancelled(each.occurrence.component)
    ]


def _rooms_of(content: CalendarObject) -> set[str]:
    return {address for address, line in attendees(content.main).items() if is_resource(line)}
