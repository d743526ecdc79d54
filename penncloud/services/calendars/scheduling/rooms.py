"""Bookable rooms and equipment: attendees that accept an invitation automatically if they are free.

Each is a calendar of the owner `ROOMS`, which is no valid name of a user. A booking is conditional on the
calendar's cell, so of two at once, the second sees the first. It stores only the times and who has booked,
because every user can read it.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from datetime import tzinfo
from typing import Final, Literal

import msgspec

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import Base, values_of
from penncloud.services.base.rights import Manage
from penncloud.services.calendars.calendars import ROOMS, SHOWN_ROOMS, Calendars, SettingsChange
from penncloud.services.calendars.ical.components import Component, Property, new_calendar
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.times import time_property
from penncloud.services.calendars.scheduling.collisions import Taken, Verdict, find_collisions
from penncloud.services.calendars.scheduling.incoming import method_of
from penncloud.services.calendars.scheduling.participants import answer_of, attendees, label_of
from penncloud.services.calendars.scheduling.versions import (
    RULES,
    organizer_of,
    stamp_of,
)
from penncloud.services.calendars.view import BusyTimes, CalendarView, name_for
from penncloud.services.collections.collections import (
    DEFAULT,
    BadCollection,
    Collection,
    Delete,
    NoSuchCollection,
)
from penncloud.services.common import Common
from penncloud.services.identity.accounts import is_valid_name

RoomKind = Literal["room", "instrument"]
_PREFIX: Final = "room+"
_KIND: Final = "room-kind"
_STORED: Final = ("UID", "DTSTAMP", "DTSTART", "DTEND", "DURATION", "RECURRENCE-ID", *RULES)


class Room(msgspec.Struct, frozen=True):
    """A room or instrument. It is booked by inviting its `address`."""

    name: str
    title: str
    description: str
    kind: RoomKind
    address: str


class RoomHasBookings(PennCloudError):
    """Deleting a room needs a confirmation, because its bookings cannot be restored."""


def is_room_address(address: str) -> bool:
    """Return whether a local address has the form of a room's. The room need not exist."""
    return address.startswith(_PREFIX)


class Rooms:
    """Manages rooms and their bookings. Every method raises Unavailable.

    Changes are recorded in the audit log under the name `actor`.
    """

    def __init__(self, common: Common, calendars: Calendars) -> None:
        self._common = common
        self._calendars = calendars

    async def all(self) -> list[Room]:
        found = await self._calendars.collections.all(ROOMS)
        return [self._room(each) for each in found if each.name != DEFAULT]

    async def at(self, address: str) -> Room | None:
        """Return the room with a local address."""
        local = address.rpartition("@")[0]
        if is_room_address(address):
            with suppress(NoSuchCollection):
                return self._room((await self.calendar(local.removeprefix(_PREFIX))).collection)
        return None

    async def calendar(self, name: str) -> CalendarView[Manage]:
        """Return a room's calendar with full rights. Raises NoSuchCollection."""
        if name == DEFAULT or not is_valid_name(name):
            raise NoSuchCollection(tr("“{name}” does not exist", name=name[:100]))
        return await self._calendars.as_owner(ROOMS, name)

    async def put(
        self,
        actor: str,
        name: str,
        title: str | None = None,
        description: str | None = None,
        kind: RoomKind | None = None,
        *,
        is_new: bool = False,
    ) -> Room:
        """Create a room, or change the given fields of an existing room. Raises BadCollection."""
        if name == DEFAULT or not is_valid_name(name):
            raise BadCollection(
                tr(
                    "a short name begins with a letter, has up to 32 lowercase letters, digits, “.”, “_” "
                    "and “-”, and is not “{default}”",
                    default=DEFAULT,
                )
            )
        properties = {_KIND: kind} if kind else {}
        view = None
        with suppress(NoSuchCollection):
            view = None if is_new else await self.calendar(name)
        if view is None:
            view = await self._calendars.create(
                ROOMS,
                title or name,
                name=name,
                description=description or "",
                properties=properties,
            )
        else:
            await self._calendars.update(
                view, title=title, description=description, properties=properties
            )
        await self._record(actor, name)
        return self._room(view.collection)

    async def edit(self, actor: str, name: str, typed: Mapping[str, str], base: Base) -> None:
        """Store the room's fields that the author changed. Also raises NoSuchCollection, EditConflict."""

        def merge(view: CalendarView[BusyTimes]) -> SettingsChange:
            merged = base.merge(typed, values_of(self._room(view.collection), typed))
            properties = {_KIND: merged["kind"]} if merged.get("kind") else {}
            return SettingsChange(merged.get("title"), merged.get("description"), properties)

        await self._calendars.edit(await self.calendar(name), merge)
        await self._record(actor, name)

    async def _record(self, actor: str, name: str) -> None:
        room = self._room((await self.calendar(name)).collection)
        await self._common.audit.record(actor, "set room", name, f"{room.kind}: {room.title}")

    async def delete(self, actor: str, name: str, *, with_bookings: bool = False) -> None:
        """Delete a room permanently. Raises NoSuchCollection, and RoomHasBookings unless `with_bookings`."""
        view = await self.calendar(name)
        if view.collection.count and not with_bookings:
            raise RoomHasBookings(
                f"deleting {name} also deletes its bookings ({view.collection.count}) permanently"
            )
        await self._calendars.delete(view)
        await self._common.audit.record(actor, "delete room", name)

    async def shown(self, user: str) -> list[str]:
        """Return the names of the rooms that are among a user's calendars."""
        default = await self._calendars.as_owner(user)
        return default.properties.get(SHOWN_ROOMS, "").split()

    @retry_on_conflict
    async def show(self, user: str, name: str, *, is_shown: bool) -> None:
        """Add a room to a user's calendars, or remove it. Raises NoSuchCollection."""
        await self.calendar(name)
        default = await self._calendars.as_owner(user)
        names = set(default.properties.get(SHOWN_ROOMS, "").split()) - {name}
        text = " ".join(sorted(names | {name} if is_shown else names))
        await default.configure(properties={**default.properties, SHOWN_ROOMS: text})

    @retry_on_conflict
    async def book(
        self,
        name: str,
        message: CalendarObject,
        zone: tzinfo,
        is_due: Callable[[], Awaitable[bool]],
        former: str,
    ) -> Verdict | None:
        """Apply a complete REQUEST or a CANCEL to a room's calendar. Raises NoSuchCollection.

        Return None if there is nothing to answer. A series gets the room for the occurrences at which it is
        free. A cancelled booking leaves nothing that would make a late message outdated, so `is_due` is asked
        whether another server has delivered it. `former` is as in `Reception.receive`.
        """
        view = await self.calendar(name)
        stored = await view.find(message.uid)
        if not await is_due():
            return None
        if stored and organizer_of(stored.content) not in (organizer_of(message), former):
            return Verdict(tr("Somebody else has booked it for an event with the same UID."))
        if stored and stamp_of(stored.content.main) > stamp_of(message.components[0]):
            return None
        verdict = None
        if method_of(message) == "REQUEST":
            verdict = await find_collisions(self._common.environment, view, message, zone)
            past = _declined_before(self._common.environment.now(), name, message, zone)
            verdict = Verdict(verdict.refusal, [*past, *verdict.taken])
        if verdict and (booking := _booking(message, verdict)):
            put = view.as_put(name_for(message.uid), booking)
            await view.write([put], ignores_quota=True)
        elif stored:
            await view.write([Delete(stored.name)])
        return verdict

    async def check(self, name: str, event: CalendarObject, zone: tzinfo) -> Verdict:
        """Return what a room would answer to an event, without booking it. Raises NoSuchCollection."""
        view = await self.calendar(name)
        return await find_collisions(self._common.environment, view, event, zone)

    def _room(self, collection: Collection) -> Room:
        is_instrument = collection.properties.get(_KIND) == "instrument"
        return Room(
            collection.name,
            collection.title,
            collection.description,
            "instrument" if is_instrument else "room",
            f"{_PREFIX}{collection.name}@{self._common.cluster.domain}",
        )


def _declined_before(now_s: float, name: str, message: CalendarObject, zone: tzinfo) -> list[Taken]:
    """Return the past occurrences that a room has declined. They are not compared again."""
    return [
        Taken(each, tr("It was already booked."))
        for each in message.series.overrides.values()
        if each.span(zone)[1] <= now_s
        for address, line in attendees(each.component).items()
        if address.startswith(f"{_PREFIX}{name}@") and answer_of(line) == "DECLINED"
    ]


def _booking(message: CalendarObject, verdict: Verdict) -> CalendarObject | None:
    """Return the event as the room's calendar stores it, or None if the room has declined all of it."""
    taken, series = [each.occurrence for each in verdict.taken], message.series
    declined = [each.component for each in taken if each.position in series.overrides]
    if verdict.refusal or len(declined) == len(message.components):
        return None
    calendar = new_calendar(message.calendar.named("VTIMEZONE"))
    for source in message.components:
        kept = [line for line in source.properties if line.name in (*_STORED, "ORGANIZER")]
        calendar.children.append(event := Component("VEVENT", kept))
        event.set_text("SUMMARY", label_of(source.get("ORGANIZER")))
        if any(source is each for each in declined):
            event.set(Property("STATUS", "CANCELLED"))
        if source is series.master:
            event.properties += [
                time_property("EXDATE", each.original)
                for each in taken
                if each.position not in series.overrides
            ]
    return CalendarObject.build(calendar)
