"""Binds the local participants of a meeting to the users and groups that were meant, see `identity.bindings`.

The line of somebody who has left stays in the event. Its address gets no message, until the organizer removes
it and invites it again.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import filterfalse
from typing import Final

from penncloud.services.base.records import Identity
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.scheduling.participants import UNKNOWN, attendees
from penncloud.services.calendars.scheduling.rooms import is_room_address
from penncloud.services.calendars.scheduling.versions import organizer_of, stamp_of
from penncloud.services.calendars.view import BINDINGS, STAMP, Change, Item
from penncloud.services.identity.bindings import Bindings
from penncloud.services.identity.references import References

_NEVER: Final = 0.0


async def rebind(
    references: References, change: Change, old: CalendarObject | None, new: CalendarObject | None
) -> set[str]:
    """Update the bindings in the notes of a changed meeting. Return the addresses that have changed hands."""
    notes = change.notes
    before, after = _participants(old), _participants(new)
    made_s = _made_s(notes, change.old.modified if change.old else _NEVER)
    ended: set[str] = set()
    if old is None and new is not None:
        # An undo or a split stores a meeting like a new one. Only the statuses tell that it was sent before.
        statuses = _statuses(new)
        before = set(statuses)
        made_s = _made_s(notes, stamp_of(new.main))
        unknown = [address for address, status in statuses.items() if status == UNKNOWN]
        ended = await references.ended(unknown, _stored(notes))
    released, bindings = await references.rebind(before, after - ended, _stored(notes), made_s)
    notes[BINDINGS] = " ".join(bindings)
    return ended | released


async def bind_organizer(references: References, content: CalendarObject) -> dict[str, str]:
    """Return the notes with which the replies to an invitation reach only its present organizer."""
    return {BINDINGS: " ".join(await references.bind([organizer_of(content)]))}


async def has_changed_hands(references: References, item: Item, address: str) -> bool:
    made_s = _made_s(item.notes, item.modified)
    return bool(await references.ended([address], _stored(item.notes), made_s))


async def add_bindings(
    references: References, notes: dict[str, str], addresses: Iterable[str]
) -> None:
    """Bind further addresses of a meeting to their present owners."""
    bindings = dict.fromkeys([*_stored(notes), *await references.bind(addresses)])
    notes[BINDINGS] = " ".join(bindings)


def _stored(notes: Mapping[str, str]) -> Bindings:
    return tuple(map(Identity, notes.get(BINDINGS, "").split()))


def _made_s(notes: Mapping[str, str], modified_s: float) -> float:
    """Return the time whose owners a meeting without bindings means: that of its last message."""
    return _NEVER if BINDINGS in notes else float(notes.get(STAMP, modified_s))


def _participants(content: CalendarObject | None) -> set[str]:
    if content is None:
        return set()
    listed = (x for event in content.components for x in attendees(event))
    return {organizer_of(content), *filterfalse(is_room_address, listed)}


def _statuses(content: CalendarObject) -> dict[str, str]:
    return {
        address: status
        for event in content.components
        for address, line in attendees(event).items()
        if not is_room_address(address) and (status := line.parameter("SCHEDULE-STATUS"))
    }
