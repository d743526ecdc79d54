"""When users and rooms are busy. Every user may ask, and learns only the times (RFC 6638, 5)."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, tzinfo

from attrs import frozen

from penncloud.services.calendars.busy import Busy, busy_times
from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.preferences import opaque_calendars, preferences_of
from penncloud.services.calendars.scheduling.addresses import Addresses
from penncloud.services.calendars.scheduling.suggestions import time_off
from penncloud.services.calendars.view import BusyTimes, CalendarView
from penncloud.services.formats.addresses import comparable
from penncloud.services.identity.people import People


@frozen
class Availability:
    _calendars: Calendars
    _addresses: Addresses
    _people: People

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
    ) -> list[Busy] | None:
        """Return the busy times at an address, or None unless it is that of one user or of a room.

        `zone` applies to whole days if the person has chosen none. Raises TooManyRepetitions.
        with_time_off: adds the `time_off` of another user whose profile has a zone.
        """
        address = comparable(address)
        route = await self._addresses.route(address, user)
        views: Sequence[CalendarView[BusyTimes]]
        off = list[Busy]()
        if route.room:
            views, own = [await self._addresses.rooms.calendar(route.room.name)], []
        elif route.user:
            person = await self._people.get(route.user)
            views, own = await self.calendars_of(route.user), [self._addresses.main(route.user)]
            zone = person.zone if person.time_zone else zone
            if with_time_off and person.time_zone and route.user != user:
                hours = await preferences_of(self._calendars, route.user)
                off += time_off(hours, datetime.fromtimestamp(start_s, zone))
        else:
            return None
        return off + await busy_times(
            views, start_s, end_s, zone, [*own, address], without_uid=without_uid
        )

    async def calendars_of(self, user: str) -> list[CalendarView[BusyTimes]]:
        """Return the calendars whose events make a user busy."""
        return await opaque_calendars(self._calendars, user)
