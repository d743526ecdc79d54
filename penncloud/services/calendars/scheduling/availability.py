"""When users and rooms are busy, and the next times at which all of them are free.

Every user may ask, and learns only the times (RFC 6638, 5).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import UTC, datetime, timedelta, tzinfo
from itertools import islice
from math import inf
from typing import Final

from attrs import frozen

from penncloud.services.calendars.busy import Busy, RoomBookings, merged_times, personal_busy_events
from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.preferences import Preferences, opaque_calendars, preferences_of
from penncloud.services.calendars.scheduling.addresses import Addresses
from penncloud.services.calendars.view import BusyTimes, CalendarView
from penncloud.services.formats.addresses import comparable
from penncloud.services.identity.people import People

SEARCHED_DAYS: Final = 28
OFF: Final = "BUSY-UNAVAILABLE"  # the `Busy.kind` of times outside the working hours
_SUGGESTED: Final = 4
_PER_DAY: Final = 2
_STEP: Final = timedelta(minutes=15)


@frozen
class Availability:
    _calendars: Calendars
    _addresses: Addresses
    _people: People
    _bookings: Callable[[], RoomBookings]  # It is lazy, because booking pages need calendars.

    async def busy(
        self,
        user: str,
        address: str,
        start_s: float,
        end_s: float,
        zone: tzinfo = UTC,
        *,
        without_uid: str = "",
        with_time_off: bool = False,
        with_open_mail: bool = True,
    ) -> list[Busy] | None:
        """Return the busy times at an address, or None unless it is that of one user or of a room.

        `zone` applies to whole days if the person has chosen none. Raises TooManyRepetitions.
        with_time_off: adds the `time_off` of another user whose profile has a zone.
        with_open_mail: see `personal_busy_events`.
        """
        address = comparable(address)
        route = await self._addresses.route(address, user)
        views: Sequence[CalendarView[BusyTimes]]
        off = list[Busy]()
        if route.room:
            views, own = [await self._addresses.rooms.calendar(route.room.name)], []
        elif route.user:
            person = await self._people.get(route.user)
            views = await opaque_calendars(self._calendars, route.user)
            own = self._addresses.personal(route.user)
            zone = person.zone if person.time_zone else zone
            if with_time_off and person.time_zone and route.user != user:
                hours = await preferences_of(self._calendars, route.user)
                off += time_off(hours, datetime.fromtimestamp(start_s, zone))
        else:
            return None
        events = personal_busy_events(
            views,
            start_s,
            end_s,
            zone,
            [*own, address],
            bookings=self._bookings(),
            with_open_mail=with_open_mail,
        )
        found = [(each, kind) async for _, each, kind in events if each.item.uid != without_uid]
        return off + merged_times(found, start_s, end_s)


def free_starts(
    busy: Iterable[Busy], earliest: datetime, length: timedelta, hours: Preferences
) -> list[datetime]:
    """Suggest free start times for a meeting, within the working hours in the zone of `earliest`."""
    taken, found = sorted(busy), list[datetime]()
    for day in (earliest.date() + timedelta(offset) for offset in range(SEARCHED_DAYS)):
        if day.weekday() in hours.work_days and len(found) < _SUGGESTED:
            opening, closing = (
                datetime.combine(day, each, earliest.tzinfo)
                for each in (hours.work_start, hours.work_end)
            )
            found += islice(_within(taken, max(opening, earliest), closing, length), _PER_DAY)
    return found[:_SUGGESTED]


def time_off(hours: Preferences, earliest: datetime) -> Iterator[Busy]:
    """Yield the times outside working hours in the zone of `earliest`, for all searched days."""
    first, zone, since_s = earliest.date(), earliest.tzinfo, -inf
    for day in (first + timedelta(offset) for offset in range(SEARCHED_DAYS + 1)):
        if day.weekday() in hours.work_days:
            yield Busy(since_s, datetime.combine(day, hours.work_start, zone).timestamp(), OFF)
            since_s = datetime.combine(day, hours.work_end, zone).timestamp()
    yield Busy(since_s, inf, OFF)


def _within(
    taken: list[Busy], start: datetime, closing: datetime, length: timedelta
) -> Iterator[datetime]:
    """Yield non-overlapping free start times, on quarter hours, between `start` and `closing`."""
    taken = [x for x in taken if x.end_s > start.timestamp() and x.start_s < closing.timestamp()]
    start += (start.replace(minute=0, second=0, microsecond=0) - start) % _STEP
    while start + length <= closing:
        first_s, last_s = start.timestamp(), (start + length).timestamp()
        if any(each.start_s < last_s and each.end_s > first_s for each in taken):
            start += _STEP
        else:
            yield start
            start += max(length + -length % _STEP, 2 * _STEP)
