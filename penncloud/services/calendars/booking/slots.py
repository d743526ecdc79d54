"""Finds the free slots of a booking page in the calendars of its owner and its room.

Nothing here is cached, so an event blocks its time as soon as it is stored.

A room is in another row than the event, and gets its booking afterwards. Until then, a *claim* keeps the
visitors of other owners away from it.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, tzinfo
from typing import Final
from zoneinfo import ZoneInfo

from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import Row
from penncloud.services.calendars.booking.hours import Taken, bookable_period, free_starts
from penncloud.services.calendars.booking.rows import (
    CLAIM_ROW,
    CLAIMS,
    UID_PREFIX,
    BookingPage,
    RoomClaim,
)
from penncloud.services.calendars.busy import busy_times
from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.ical.times import DAY_S
from penncloud.services.calendars.preferences import OPAQUE, opaque_calendars, transparency_of
from penncloud.services.calendars.scheduling.scheduler import Scheduling
from penncloud.services.calendars.scheduling.versions import is_cancelled
from penncloud.services.calendars.view import ORGANIZER, BusyTimes, CalendarView, ShownOccurrence
from penncloud.services.collections.collections import NoSuchCollection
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


def uid_prefix(page: BookingPage) -> str:
    """Return the start of the UIDs of a page's events."""
    return f"{UID_PREFIX}{page.id}-"


@frozen
class Slots:
    """Finds free slots, and claims rooms for them. The event `without_uid` blocks nothing.

    Every method raises Unavailable and TooManyRepetitions.
    """

    _common: Common
    _calendars: Calendars
    _scheduling: Scheduling

    async def free(
        self, page: BookingPage, first_s: float, stop_s: float, without_uid: str = ""
    ) -> list[int]:
        """Return the starts of the free slots from `first_s` on and before `stop_s`."""
        earliest_s, horizon_s = bookable_period(page.settings, self._common.environment.now())
        first_s, stop_s = max(first_s, earliest_s), min(stop_s, horizon_s)
        if first_s >= stop_s:
            return []
        span, zone = (first_s - _MARGIN_S, stop_s + _MARGIN_S), ZoneInfo(page.settings.time_zone)
        owned = await self._calendars.owned_by(page.owner)
        found = await busy_times(
            await self._opaque(page, owned),
            *span,
            zone,
            self._scheduling.addresses.personal(page.owner),
            without_uid=without_uid,
            is_for_person=True,
        )
        # A booking counts even in a calendar that does not make its owner busy.
        booked = await _bookings(owned, span, zone, without_uid)
        busy = [(x.start_s, x.end_s) for x in found] + [(x.start_s, x.end_s) for x in booked]
        if page.settings.room:
            claims = await self._claims.get(CLAIMS[page.settings.room], [])
            busy += await self._busy_room(page, claims, span, without_uid)
        starts = [each.start_s for each in booked if each.item.uid.startswith(uid_prefix(page))]
        length_s = page.settings.duration_minutes * 60
        taken = [Taken(*each) for each in busy]
        return free_starts(page.settings, (first_s, stop_s), length_s, taken, starts)

    async def check(self, page: BookingPage, start_s: int, without_uid: str = "") -> None:
        """Raise SlotTaken unless a free slot begins at this time."""
        if not await self.free(page, start_s, start_s + 1, without_uid):
            raise SlotTaken

    async def is_booked(self, owner: str, span: _Span, without_uid: str) -> bool:
        """Return whether a booking with an owner overlaps a time."""
        return bool(await _bookings(await self._calendars.owned_by(owner), span, UTC, without_uid))

    @retry_on_conflict
    async def claim_room(self, page: BookingPage, start_s: int, uid: str, attempt: str) -> None:
        """Claim the page's room for a slot. Raises SlotTaken."""
        settings, now = page.settings, int(self._common.environment.now())
        end_s, buffer_s = start_s + settings.duration_minutes * 60, settings.buffer_minutes * 60
        # Claims are read first, because one is released only when the room's calendar has the booking.
        stored = await self._claims.read(CLAIMS[settings.room])
        claims = [x for x in stored.value or () if x.expires_s > now and x.attempt != attempt]
        if await self._busy_room(page, claims, (start_s - buffer_s, end_s + buffer_s), uid):
            raise SlotTaken
        claim = RoomClaim(
            attempt=attempt, uid=uid, start_s=start_s, end_s=end_s, expires_s=now + CLAIM_S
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

    async def _opaque(
        self, page: BookingPage, owned: Sequence[CalendarView[BusyTimes]]
    ) -> list[CalendarView[BusyTimes]]:
        """Return the calendars whose events block slots: the page's, and all that make its owner busy."""
        views = [
            x for x in owned if x.collection.id == page.calendar or transparency_of(x) == OPAQUE
        ]
        if await self._common.accounts.exists(page.owner):
            for view in await opaque_calendars(self._calendars, page.owner):
                if not view.is_own:
                    with suppress(NoSuchCollection):
                        await view.refresh()
                        views.append(view)
        return views

    async def _busy_room(
        self, page: BookingPage, claims: Sequence[RoomClaim], span: _Span, without_uid: str
    ) -> list[_Span]:
        view = await self._scheduling.rooms.calendar(page.settings.room)
        zone, now = ZoneInfo(page.settings.time_zone), self._common.environment.now()
        found = await busy_times([view], *span, zone, without_uid=without_uid)
        return [(each.start_s, each.end_s) for each in found] + [
            (x.start_s, x.end_s)
            for x in claims
            if x.uid != without_uid
            and x.expires_s > now
            and x.start_s < span[1]
            and x.end_s > span[0]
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
        if _is_booking(each) and each.item.uid != without_uid
    ]


def _is_booking(shown: ShownOccurrence) -> bool:
    event = shown.occurrence.component
    # An invitation from somebody else can have any UID. A booking by the host has no organizer.
    is_own = ORGANIZER in shown.item.notes or event.get("ORGANIZER") is None
    return shown.item.uid.startswith(UID_PREFIX) and is_own and not is_cancelled(event)
