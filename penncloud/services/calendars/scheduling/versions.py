"""Compares two versions of an event, occurrence by occurrence.

The *master* component has the recurrence rule, and an *override* replaces one occurrence, see
`ical.series`.
"""

from __future__ import annotations

from datetime import timedelta
from typing import Final

from penncloud.services.calendars.ical.components import Component, Property
from penncloud.services.calendars.ical.exclusions import exclusions_of
from penncloud.services.calendars.ical.locations import location_of
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.rules import rule_parts
from penncloud.services.calendars.ical.series import Occurrence, sequence_of
from penncloud.services.calendars.ical.series_changes import as_override
from penncloud.services.calendars.ical.times import Time, instant, later, read_stamp, zone_of
from penncloud.services.calendars.scheduling.participants import (
    address_of,
    answer_of,
    find_attendee,
    is_resource,
    set_attendees,
)

RULES: Final = ("RRULE", "RDATE", "EXRULE", "EXDATE")
PRIVATE: Final = Property("CLASS", "PRIVATE")
_TOLD: Final = ("SUMMARY", "DESCRIPTION", "URL", "ATTACH", "CONFERENCE")
_WEEKS_OF_YEAR: Final = 53


def draft_of(content: CalendarObject) -> CalendarObject:
    """Return a mutable copy of an object. `CalendarObject.build` turns the edited draft into a new object."""
    return CalendarObject(content.data, content.calendar.copy())


def organizer_of(content: CalendarObject) -> str:
    lines = (each.get("ORGANIZER") for each in content.components)
    return next(filter(None, map(address_of, lines)), "")


def organizer_line(content: CalendarObject) -> Property:
    return next(filter(None, (each.get("ORGANIZER") for each in content.components)))


def with_organizer(content: CalendarObject, organizer: Property) -> CalendarObject:
    """Return the next revision with another organizer, and without the former one (RFC 5546, 3.2.2.4)."""
    draft, former = draft_of(content), organizer_of(content)
    for event in draft.components:
        event.set(organizer)
        event.set(Property("SEQUENCE", str(sequence_of(event) + 1)))
        if line := find_attendee(event, [former]):
            event.properties.remove(line)
        set_attendees(event, [address_of(organizer)], role="CHAIR", partstat="ACCEPTED", rsvp="")
    return CalendarObject.build(draft.calendar)


def as_private(content: CalendarObject) -> CalendarObject:
    """Return an event that is private. If it is already, the same object is returned."""
    if content.is_private:
        return content
    draft = draft_of(content)
    for event in draft.components:
        event.set(PRIVATE)
    return CalendarObject.build(draft.calendar)


def written(content: CalendarObject) -> list[Occurrence]:
    """Return the occurrences that have a component: the master (`recurrence_id` None) and the overrides."""
    series = content.series
    return [each for each in (series.first, *series.overrides.values()) if each]


def counterpart(other: CalendarObject | None, recurrence_id: Time | None) -> Occurrence | None:
    """Return the occurrence with `recurrence_id` in another version of an event; for None, its master."""
    if other is None:
        return None
    return other.series.first if recurrence_id is None else other.series.find(recurrence_id)


def recurrence_id_of(message: CalendarObject, event: Component) -> Time | None:
    """Return a component's RECURRENCE-ID or None. It needs no DTSTART, which replies and cancels can lack."""
    line = event.get("RECURRENCE-ID")
    return None if line is None else message.zones.time(line)


def as_component(occurrence: Occurrence) -> Component:
    """Return a copy of the master, or an override that describes only this occurrence."""
    return (
        occurrence.component.copy() if occurrence.recurrence_id is None else as_override(occurrence)
    )


def own_component(draft: CalendarObject, occurrence: Occurrence) -> Component:
    """Return the component to edit to change one occurrence, adding an override to `draft` if needed.

    If the occurrence has no RECURRENCE-ID, that is the master.
    """
    original = occurrence.recurrence_id
    if original is None or draft.series.position(original) in draft.series.overrides:
        return occurrence.component
    draft.calendar.children.append(event := as_component(occurrence))
    return event


def taken_occurrences(content: CalendarObject) -> dict[str, list[Occurrence]]:
    """Return the single occurrences of a series that rooms and equipment have declined, by address."""
    taken: dict[str, list[Occurrence]] = {}
    for each in content.series.overrides.values():
        for line in each.component.all("ATTENDEE"):
            if (
                "DECLINED" in line.parameters
                and answer_of(line) == "DECLINED"
                and is_resource(line)
            ):
                taken.setdefault(address_of(line), []).append(each)
    return taken


def is_cancelled(event: Component) -> bool:
    return event.word("STATUS") == "CANCELLED"


def stamp_of(event: Component) -> float:
    return read_stamp(event, "DTSTAMP", 0.0)


def revision_of(event: Component) -> tuple[int, float]:
    """Return a component's SEQUENCE and DTSTAMP. Later revisions compare greater (RFC 5546, 2.1.5)."""
    return sequence_of(event), stamp_of(event)


def is_moved(before: Occurrence, after: Occurrence) -> bool:
    """Return whether times changed so that attendees must reply again. A series' new end does not count."""
    if before.span() != after.span():
        return True
    if after.recurrence_id is not None:
        return False
    if _rules(before, "UNTIL", "COUNT") != _rules(after, "UNTIL", "COUNT"):
        return True
    return after.component.get("RRULE") is not None and _follows_other_clock(before, after)


def _follows_other_clock(before: Occurrence, after: Occurrence) -> bool:
    """Return whether two series differ in their zones, and not only in the names of these."""
    if str(zone_of(before.start)) == str(zone_of(after.start)):
        return False
    weeks = (timedelta(weeks=number) for number in range(_WEEKS_OF_YEAR))
    return any(instant(later(before.start, x)) != instant(later(after.start, x)) for x in weeks)


def differs(before: Occurrence, after: Occurrence) -> bool:
    """Return whether a change matters to attendees. Apps rewrite many other lines when they save an alarm."""
    if is_moved(before, after) or (after.recurrence_id is None and _rules(before) != _rules(after)):
        return True
    return _texts(before.component) != _texts(after.component)


def changed_exclusions(old: CalendarObject | None, new: CalendarObject) -> list[Time]:
    """Return the values of EXDATE that only one of two versions has."""
    before, after = exclusions_of(old), exclusions_of(new)
    return [(before | after)[each] for each in sorted(before.keys() ^ after.keys())]


def _rules(master: Occurrence, *ignored: str) -> tuple[object, ...]:
    event = master.component
    rules = [
        sorted(
            (name, value)
            for name, value in rule_parts(line.value).items()
            if name not in ignored and (name, value) not in (("INTERVAL", "1"), ("WKST", "MO"))
        )
        for line in event.all("RRULE")
    ]
    dates = {text for line in event.all("RDATE") for text in line.value.split(",")}
    return rules, dates, {line.value for line in event.all("EXRULE")}


def _texts(event: Component) -> set[tuple[str, str]]:
    told = {(x.name, x.text.strip()) for x in event.properties if x.name in _TOLD and x.value}
    if event.word("STATUS") == "TENTATIVE":  # Apps add and drop CONFIRMED.
        told.add(("STATUS", "TENTATIVE"))
    return told | {("LOCATION", location_of(event).strip())}
