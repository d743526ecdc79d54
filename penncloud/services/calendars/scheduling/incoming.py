"""Applies a REQUEST, CANCEL or REPLY to a stored event (RFC 5546, 2.1.5 and 3.2).

Each function returns the changed event, or None if the message is outdated or was applied before. Whether its
sender may change the event is decided elsewhere. They raise BadObject.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.calendars.busy import UNNAMED, is_unnamed_and_open
from penncloud.services.calendars.ical.components import (
    Component,
    Property,
    clean_lines,
    new_calendar,
)
from penncloud.services.calendars.ical.locations import is_room, write_rooms
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.series import Occurrence, sequence_of
from penncloud.services.calendars.ical.times import instant, stamp_property
from penncloud.services.calendars.scheduling.participants import (
    ANSWERED,
    COMMENT,
    REPLY_STAMP,
    UNANSWERED,
    address_of,
    answer_of,
    comment_of,
    find_attendee,
    new_attendee,
    set_attendees,
    without_bookkeeping,
)
from penncloud.services.calendars.scheduling.versions import (
    as_private,
    counterpart,
    draft_of,
    is_cancelled,
    is_moved,
    own_component,
    recurrence_id_of,
    revision_of,
    stamp_of,
    written,
)
from penncloud.services.collections.collections import MAX_OBJECT_BYTES, BadObject, ObjectTooLarge

# What attendees set for themselves, besides alarms.
_PERSONAL: Final = ("TRANSP", "CATEGORIES", "COLOR", "X-MOZ-LASTACK", "X-MOZ-SNOOZE-TIME")
_ANSWERS: Final = ("ACCEPTED", "TENTATIVE", "DECLINED", "DELEGATED", UNANSWERED)
_MAX_RANGES: Final = 20


def read_message(text: str) -> CalendarObject:
    """Parse the iCalendar part of a mail."""
    return CalendarObject(clean_lines(text).encode())


def method_of(message: CalendarObject) -> str:
    return message.calendar.word("METHOD")


def replying_attendee(message: CalendarObject, sender: str) -> str:
    """Return the attendee who sent a REPLY. Some programs list all attendees in it."""
    event = message.components[0]
    return address_of(find_attendee(event, [sender]) or event.get("ATTENDEE"))


def apply_request(
    stored: CalendarObject | None,
    message: CalendarObject,
    own: list[str],
    *,
    is_complete: bool,
    is_named: bool = True,
    elsewhere: Collection[str] = (),
) -> CalendarObject | None:
    """Apply a REQUEST (an invitation or update) to the recipient's copy of an event.

    own: the recipient's addresses.
    is_complete: what the message leaves out no longer exists.
    is_named: false if the message was sent only to a group of the recipient, whatever it says itself.
    elsewhere: the recipient's addresses at other providers, which calendar apps do not know.
    """
    draft = draft_of(message)
    news = written(draft)
    kept = written(stored) if stored else []
    if stored and is_complete:
        is_later = max(map(stamp_of, message.components)) > max(map(stamp_of, stored.components))
        # A restored event can have an earlier DTSTAMP than its cancellation, so SEQUENCE counts, too.
        if not is_later and sequence_of(message.main) <= sequence_of(stored.main):
            return None
        kept = []
    elif stored:
        _check_cost(stored, message)
        first, former = draft.series.first, stored.series.first
        news = [each for each in news if _is_newer(each, stored)]
        if not news or (first and news[0] is not first and not _is_same(first, former)):
            return None
        if first and former and news[0] is first:
            kept = [] if is_moved(former, first) else _within_series(kept, stored, draft)
        replaced = {_position(stored, each) for each in news}
        kept = [each for each in kept if _position(stored, each) not in replaced]
    for each in news:
        is_listed = find_attendee(each.component, [*own, *elsewhere]) is not None
        _make_own(
            each,
            counterpart(stored, each.recurrence_id),
            own,
            is_complete=is_complete,
            is_named=is_named and is_listed,
        )
    ordered = sorted(kept + news, key=lambda each: each.recurrence_id is not None)
    zones = [zone for x in (stored, message) if x for zone in x.calendar.named("VTIMEZONE")]
    return CalendarObject.build(new_calendar(zones + [each.component for each in ordered]))


def apply_cancel(stored: CalendarObject, message: CalendarObject) -> CalendarObject | None:
    """Apply a CANCEL by marking the event as canceled.

    The event is kept, so that the user notices, and a late REQUEST cannot restore it.
    """
    _check_cost(stored, message)
    draft, has_changed = draft_of(stored), False
    for event in message.components:
        original = recurrence_id_of(message, event)
        found = counterpart(draft, original)
        if found and revision_of(event) < revision_of(found.component):
            continue
        line = event.get("RECURRENCE-ID")
        has_range = line is not None and line.parameter("RANGE").upper() == "THISANDFUTURE"
        if original is None:
            ended = written(draft)
        else:
            ended = [found] if found else []
            position = draft.series.position(original)
            ended += [x for at, x in draft.series.overrides.items() if has_range and at > position]
        for each in ended:
            if not is_cancelled(each.component):
                target, has_changed = own_component(draft, each), True
                target.set(Property("STATUS", "CANCELLED"))
                target.set(Property("SEQUENCE", str(sequence_of(event))))
                target.set(stamp_property("DTSTAMP", stamp_of(event)))
                if has_range and each is found and (name := target.get("RECURRENCE-ID")):
                    target.set(name.with_parameters(range="THISANDFUTURE"))
    if not has_changed:
        return None
    cancelled = CalendarObject.build(draft.calendar)
    return as_private(cancelled) if message.is_private else cancelled


def apply_reply(
    stored: CalendarObject, message: CalendarObject, address: str, *, adds_attendee: bool = False
) -> CalendarObject | None:
    """Apply an attendee's REPLY to the organizer's event.

    `adds_attendee`: also accept an address that is not invited, because the invitation was forwarded.
    """
    _check_cost(stored, message)
    draft, has_changed = draft_of(stored), False
    # The master comes last, so that new overrides start from the previous answer.
    for event in sorted(message.components, key=lambda x: x.get("RECURRENCE-ID") is None):
        line = find_attendee(event, [address])
        found = counterpart(draft, recurrence_id_of(message, event))
        if not line or not found or answer_of(line) not in _ANSWERS:
            continue
        known = find_attendee(found.component, [address])
        if not (known or adds_attendee) or _is_for_another_time(message, event, found):
            continue
        state = {
            "PARTSTAT": answer_of(line),
            COMMENT: comment_of(line, event),
            REPLY_STAMP: stamp_property("DTSTAMP", stamp_of(event)).value,
        }
        if known and not _is_later_reply(state, known):
            continue
        targets, has_changed = [own_component(draft, found)], True
        if known is None:
            targets[0].properties.append(new_attendee(address, line.parameter("CN")))
        elif found.recurrence_id is None:
            targets += [
                each.component
                for each in draft.series.overrides.values()
                if (other := find_attendee(each.component, [address]))
                and other.parameter(REPLY_STAMP) == known.parameter(REPLY_STAMP)
                and answer_of(other) == answer_of(known)
            ]
        for target in targets:
            set_attendees(target, [address], rsvp="", schedule_status=ANSWERED, **state)
            if known and is_room(known):
                write_rooms(target)
    return CalendarObject.build(draft.calendar) if has_changed else None


def _within_series(
    occurrences: list[Occurrence], stored: CalendarObject, updated: CalendarObject
) -> list[Occurrence]:
    """Leave out the overrides that an update has removed from the series, such as by an earlier end."""
    positions = set(stored.series.overrides)
    ended = stored.series.given_among(positions) - updated.series.given_among(positions)
    return [each for each in occurrences if _position(stored, each) not in ended]


def _check_cost(stored: CalendarObject, message: CalendarObject) -> None:
    """Reject a message that would copy the master for too many occurrences, or scan overrides too often."""
    lines = [each.get("RECURRENCE-ID") for each in message.components]
    if sum(line is None or bool(line.parameter("RANGE")) for line in lines) > _MAX_RANGES:
        raise BadObject(tr("it changes the whole series too often"))
    positions = [stored.series.position(message.zones.time(line)) for line in lines if line]
    if added := sum(each not in stored.series.overrides for each in positions):
        largest = max(len(each.encode()) for each in stored.components)
        if added * largest > MAX_OBJECT_BYTES:
            raise ObjectTooLarge(tr("it changes too many occurrences at once"))


def _is_later_reply(state: dict[str, str], known: Property) -> bool:
    if state[REPLY_STAMP] == known.parameter(REPLY_STAMP):
        return state["PARTSTAT"] != answer_of(known)
    return state[REPLY_STAMP] > known.parameter(REPLY_STAMP)


def _is_for_another_time(message: CalendarObject, event: Component, found: Occurrence) -> bool:
    """Return whether a message refers to an earlier time of the occurrence.

    The dates decide, since apps also increment SEQUENCE for changes that an attendee is not sent.
    """
    if sequence_of(event) >= sequence_of(found.component):
        return False
    start, end = event.get("DTSTART"), event.get("DTEND")
    if start is None or instant(message.zones.time(start)) != instant(found.start):
        return True
    return end is not None and instant(message.zones.time(end)) != instant(found.end)


def _position(stored: CalendarObject, each: Occurrence) -> float | None:
    return None if each.recurrence_id is None else stored.series.position(each.recurrence_id)


def _is_same(first: Occurrence, former: Occurrence | None) -> bool:
    return former is not None and revision_of(first.component) == revision_of(former.component)


def _is_newer(each: Occurrence, stored: CalendarObject) -> bool:
    position, master = _position(stored, each), stored.series.first
    before = master if position is None else stored.series.overrides.get(position)
    event = each.component
    if before is None:
        # Occurrences count their revisions on their own.
        return master is None or (
            stamp_of(event) >= stamp_of(master.component)
            or sequence_of(event) >= sequence_of(master.component)
        )
    if is_cancelled(before.component) and stamp_of(event) > stamp_of(before.component):
        return True
    return revision_of(event) > revision_of(before.component)


def _make_own(
    each: Occurrence,
    before: Occurrence | None,
    own: list[str],
    *,
    is_complete: bool,
    is_named: bool,
) -> None:
    """Replace the alarms and the reply status in a received component by the recipient's own."""
    event = each.component
    event.properties = list(map(without_bookkeeping, event.properties))
    event.children = [child for child in event.children if child.name != "VALARM"]
    if find_attendee(event, own) is None:  # It has come through a list, or was passed on.
        event.properties.append(new_attendee(own[0]))
    if not is_named:
        set_attendees(event, own, **{UNNAMED: "TRUE"})
    if not is_complete:
        set_attendees(event, own, partstat=UNANSWERED)
    if before is None:
        return
    model = before.component
    event.children += model.named("VALARM")
    personal = [line for line in model.properties if line.name in _PERSONAL]
    if is_unnamed_and_open(model):  # The busy times must not depend on what only members have got.
        personal = [line for line in personal if line.name != "TRANSP"]
    event.remove(*(line.name for line in personal))
    event.properties += personal
    line = find_attendee(model, own)
    if line is None or is_moved(before, each) or is_cancelled(model):
        return
    # An organizer who replaces the recipient by a group drops the answer.
    is_replaced = is_complete and not is_named and not line.parameter(UNNAMED)
    if not is_replaced or answer_of(line) == "DECLINED":
        set_attendees(event, own, partstat=answer_of(line), rsvp=line.parameter("RSVP"))


def has_declined(content: CalendarObject, own: Collection[str]) -> bool:
    lines = [find_attendee(each, own) for each in content.components]
    return all(line and answer_of(line) == "DECLINED" for line in lines)
