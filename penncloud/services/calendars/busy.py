"""Computes free/busy times from calendars (RFC 4791, 7.10)."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Collection, Iterable
from datetime import UTC, tzinfo
from typing import Final, NamedTuple, Protocol

from penncloud.services.calendars.ical.components import Component
from penncloud.services.calendars.ical.fields import answers_of, written_address
from penncloud.services.calendars.view import (
    BOOKING_PREFIX,
    INVITED,
    SOURCE,
    UNTOUCHED,
    BusyTimes,
    CalendarView,
    Item,
    ShownOccurrence,
)
from penncloud.services.formats.addresses import comparable

# A parameter of the owner's ATTENDEE line: the invitation has come only through a group or a list.
UNNAMED: Final = "X-PENNCLOUD-UNNAMED"


class Busy(NamedTuple):
    start_s: float
    end_s: float
    kind: str  # BUSY or BUSY-TENTATIVE


class RoomBookings(Protocol):
    async def room_bookings(self, owner: str) -> Callable[[Item], bool]:
        """Return a test for the events of an owner with which visitors have booked only an instrument."""


def busy_kind(event: Component, addresses: Collection[str] = ()) -> str:
    """Return an event's free/busy type for the person with these `comparable` addresses; "" if free."""
    answers, status = answers_of(event, addresses), event.word("STATUS")
    if event.word("TRANSP") == "TRANSPARENT" or status == "CANCELLED" or "DECLINED" in answers:
        return ""
    is_open = status == "TENTATIVE" or answers & {"TENTATIVE", "NEEDS-ACTION"}
    return "BUSY-TENTATIVE" if is_open else "BUSY"


def is_unnamed_and_open(event: Component) -> bool:
    """Return whether a user is invited to an event only as a group member, and has not replied."""
    return any(
        line.parameter(UNNAMED) and line.parameter("PARTSTAT").upper() == "NEEDS-ACTION"
        for line in event.all("ATTENDEE")
    )


def is_of_other_member(view: CalendarView[BusyTimes], item: Item) -> bool:
    """Return whether an event in a group's calendar is private to a member other than the user."""
    return view.is_of_own_group and item.is_masked


async def personal_busy_events(
    views: Iterable[CalendarView[BusyTimes]],
    start_s: float,
    end_s: float,
    zone: tzinfo,
    addresses: Collection[str],
    *,
    bookings: RoomBookings,
    with_open_mail: bool,
) -> AsyncIterator[tuple[CalendarView[BusyTimes], ShownOccurrence, str]]:
    """Yield the occurrences that occupy the user of the views, with their free/busy types.

    The views are those that show the user as busy. Raises TooManyRepetitions.
    with_open_mail: unanswered invitations by mail count, although anybody can send them.
    """
    for view in views:
        is_for_room = None
        for each in await view.occurrences(start_s, end_s, zone):
            own = each.item.with_aliases(addresses)
            kind = _personal_kind(view, each, own)
            if not kind or (not with_open_mail and _is_open_mail(each, own)):
                continue
            if each.item.uid.startswith(BOOKING_PREFIX):
                is_for_room = is_for_room or await bookings.room_bookings(view.owner)
                if is_for_room(each.item) and not _is_alone(each.occurrence.component, addresses):
                    continue
            yield view, each, kind


def _is_open_mail(shown: ShownOccurrence, addresses: Collection[str]) -> bool:
    notes, answers = shown.item.notes, answers_of(shown.occurrence.component, addresses)
    return notes.get(INVITED) == "mail" and (UNTOUCHED in notes or "NEEDS-ACTION" in answers)


def _is_alone(event: Component, addresses: Collection[str]) -> bool:
    """Return whether only one person attends. A host who books the own instrument has no other copy."""
    people = (
        x
        for x in event.all("ATTENDEE")
        if x.parameter("CUTYPE").upper() not in ("ROOM", "RESOURCE")
    )
    return all(comparable(written_address(each)) in addresses for each in people)


def _personal_kind(
    view: CalendarView[BusyTimes], shown: ShownOccurrence, addresses: Collection[str]
) -> str:
    event = shown.occurrence.component
    if is_of_other_member(view, shown.item):
        return ""
    # Feeds mark their holidays as free, and a subscriber cannot change that in the event.
    is_feed = SOURCE in view.collection.properties and not view.has_birthdays
    if is_feed and shown.occurrence.is_all_day and event.word("STATUS") != "CANCELLED":
        return "BUSY"
    return _kind_of(shown, addresses)


def _kind_of(shown: ShownOccurrence, addresses: Collection[str]) -> str:
    event = shown.occurrence.component
    # An open invitation through a group would tell the organizer who is in the group.
    if is_unnamed_and_open(event) or shown.end_s <= shown.start_s:
        return ""
    return busy_kind(event, addresses)


async def busy_times(
    views: Iterable[CalendarView[BusyTimes]],
    start_s: float,
    end_s: float,
    zone: tzinfo = UTC,
    addresses: Collection[str] = (),
) -> list[Busy]:
    """Return the times that the events of calendars occupy, see `merged_times`. Raises TooManyRepetitions."""
    found = [
        (each, _kind_of(each, each.item.with_aliases(addresses)))
        for view in views
        for each in await view.occurrences(start_s, end_s, zone)
    ]
    return merged_times(found, start_s, end_s)


def merged_times(
    events: Iterable[tuple[ShownOccurrence, str]], start_s: float, end_s: float
) -> list[Busy]:
    """Return the busy times of occurrences with their free/busy types within a range, in order and merged."""
    found = [Busy(max(x.start_s, start_s), min(x.end_s, end_s), kind) for x, kind in events if kind]
    merged: list[Busy] = []
    for busy in sorted(found, key=lambda each: (each.kind, each.start_s)):
        if merged and merged[-1].kind == busy.kind and busy.start_s <= merged[-1].end_s:
            merged[-1] = merged[-1]._replace(end_s=max(busy.end_s, merged[-1].end_s))
        else:
            merged.append(busy)
    return sorted(merged)
