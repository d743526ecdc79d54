"""The priority, parent, assignees and reminder of a task. Writing one leaves all other lines as they are."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Final

from penncloud.services.calendars.ical.alarms import (
    MAX_ALARMS,
    MAX_LEAD_DAYS,
    MovedAlarm,
    alarms_of,
)
from penncloud.services.calendars.ical.components import Component, Property
from penncloud.services.calendars.ical.fields import written_address
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.series import Occurrence
from penncloud.services.calendars.ical.times import (
    duration_text,
    instant,
    stamp_property,
    wall_clock,
    zone_of,
)
from penncloud.services.calendars.ical.todos import current, due_of, is_at_place
from penncloud.services.formats.addresses import comparable
from penncloud.services.identity.profiles import former_member

# The values that apps with three levels write (RFC 5545, 3.8.1.9).
HIGH: Final = 1
MEDIUM: Final = 5
LOW: Final = 9
MAX_ASSIGNEES: Final = 20
# A parameter of an attendee whose account is deleted. The address can get a new owner.
_FORMER: Final = "X-PENNCLOUD-FORMER"
_SHORT_LEAD: Final = timedelta(hours=2)
_LEVELS: Final = dict.fromkeys("1234", HIGH) | {"5": MEDIUM} | dict.fromkeys("6789", LOW)


def priority_of(task: Component) -> int:
    """Return a task's priority as one of the three levels, or 0 if it has none."""
    return _LEVELS.get(task.word("PRIORITY").lstrip("+0"), 0)


def parent_of(content: CalendarObject) -> str:
    """Return the UID of the parent task, or "".

    A relation without a type names the parent (RFC 5545, 3.2.15).
    """
    for line in content.main.all("RELATED-TO"):
        if line.parameter("RELTYPE").upper() in ("", "PARENT") and line.text != content.uid:
            return line.text
    return ""


def assignees_of(content: CalendarObject, domain: str, key: Callable[[str], str]) -> list[str]:
    """Return the attendees whose addresses are in a domain. `key` gives the account that has a name."""
    names = (_name_in(line, domain, key) for line in content.main.all("ATTENDEE"))
    return list(dict.fromkeys(filter(None, names)))[:MAX_ASSIGNEES]


def set_assignee(task: Component, attendee: Property | None, domain: str) -> None:
    """Replace a task's attendees in the local mail domain by `attendee`, keeping external ones."""
    kept = [x for x in task.properties if x.name != "ATTENDEE" or not _name_in(x, domain)]
    task.properties = [*kept, attendee] if attendee else kept


def with_replaced_assignee(
    content: CalendarObject, name: str, domain: str, attendee: Property | None
) -> CalendarObject:
    """Return the task with the assignee `name` replaced by `attendee`, or removed if that is None."""
    calendar = content.calendar.copy()
    for task in calendar.named("VTODO"):
        kept = [x for x in task.properties if x.name != "ATTENDEE" or _name_in(x, domain) != name]
        was_assigned = len(kept) < len(task.properties)
        task.properties = [*kept, attendee] if attendee and was_assigned else kept
    return CalendarObject(calendar.encode())


def with_former_assignee(
    content: CalendarObject, user: str, domain: str, key: Callable[[str], str], username: str = ""
) -> CalendarObject | None:
    """Return the task with the user marked as a former member, or None if they are not assigned.

    A `username` replaces the name under which the user was assigned.
    """

    def is_theirs(line: Property) -> bool:
        return line.name == "ATTENDEE" and _name_in(line, domain, key) == user

    def marked(line: Property) -> Property:
        value = f"mailto:{username}@{domain}" if username else line.value
        return line._replace(value=value).with_parameters(x_penncloud_former="TRUE")

    if not any(is_theirs(line) for task in content.components for line in task.properties):
        return None
    calendar = content.calendar.copy()
    for task in calendar.named("VTODO"):
        task.properties = [marked(x) if is_theirs(x) else x for x in task.properties]
    return CalendarObject(calendar.encode())


def reminder_times(content: CalendarObject, zone: tzinfo) -> list[float]:
    """Return when the alarms of the next occurrence are due, in the order in which they are written."""
    shown = current(content)
    return [due_s for _, due_s in _timed(shown.component if shown else content.main, shown, zone)]


def set_reminder(draft: CalendarObject, time: datetime | None) -> None:
    """Set the time of a task's first alarm in `draft`, adding the alarm if needed; None removes it."""
    shown = current(draft)
    is_override = shown is not None and shown.component is not draft.main
    for task in (draft.main, shown.component) if shown and is_override else (draft.main,):
        alarm = next((each for each, _ in _timed(task, shown, UTC)), None)
        if time is None:
            task.children = [each for each in task.children if each is not alarm]
            continue
        if alarm is None:
            lines = [Property("ACTION", "DISPLAY"), Property("DESCRIPTION", "Reminder")]
            task.children.insert(0, alarm := Component("VALARM", lines))
        alarm.set(_trigger(time, shown if draft.series.repeats else None))


def keep_reminder_clocks(old: CalendarObject, draft: CalendarObject, zone: tzinfo) -> None:
    """Keep each alarm at its time of day when a task's due date moves from or to an all-day date.

    The alarms are changed in `draft`.
    """
    before, after = current(old), current(draft)
    if before is None or after is None or not (before.is_all_day or after.is_all_day):
        return
    if due_of(old) is None or due_of(draft) is None:
        return
    pairs = zip(
        _timed(before.component, before, zone), _timed(after.component, after, zone), strict=False
    )
    for (earlier, _), (source, _) in pairs:
        [alarm] = alarms_of(Component("VTODO", [], [earlier]))
        _keep_clock(MovedAlarm(alarm, source, before, after), zone, zone)


def keep_clock_of_other(moved: MovedAlarm, zone: tzinfo) -> None:
    """Keep the time of day of another user's alarm, in that user's `zone`, when a task's due date changes."""
    written = zone_of(moved.before.end) or zone_of(moved.after.end) or UTC
    _keep_clock(moved, zone, zone if written is UTC else written)


def _keep_clock(moved: MovedAlarm, zone: tzinfo, due_zone: tzinfo) -> None:
    alarm, source, before, after = moved
    line = source.all("TRIGGER")[0]
    with suppress(OverflowError, ValueError):  # in the years 1 and 9999
        first, last = (
            datetime.fromtimestamp(instant(x.end, due_zone), due_zone) for x in (before, after)
        )
        old = datetime.fromtimestamp(alarm.due_s(before, zone), zone)
        wanted_s = (old + (last.date() - first.date())).timestamp()
        if isinstance(alarm.trigger, datetime):
            source.set(line._replace(value=stamp_property("", wanted_s).value))
        elif (alarm.is_from_end or before.start == before.end) and (
            not before.is_all_day or (not after.is_all_day and _is_time_of_day(alarm.trigger))
        ):
            distance = alarm.trigger + timedelta(seconds=wanted_s - alarm.due_s(after, zone))
            source.set(line._replace(value=duration_text(distance)))


def _is_time_of_day(distance: timedelta) -> bool:
    """Return whether an alarm's offset from an all-day date stands for a time of day.

    "15 hours before" means 9:00. "15 minutes before" and "a day before" mean no particular time.
    """
    day = timedelta(days=1)
    return timedelta() < distance < day or -distance % day > _SHORT_LEAD


def _trigger(time: datetime, repeating: Occurrence | None) -> Property:
    """Return the TRIGGER property for an alarm at `time`.

    All apps agree on an absolute trigger. But that fires only once, so a recurring task gets a relative one.
    """
    if repeating is not None:
        task, due = repeating.component, repeating.end
        distance = wall_clock(time.astimezone(zone_of(due) or time.tzinfo)) - wall_clock(due)
        if abs(distance.days) < MAX_LEAD_DAYS:
            related = ";RELATED=END" if task.get("DUE") or task.get("DURATION") else ""
            return Property("TRIGGER", duration_text(distance), related)
    return stamp_property("TRIGGER", time.timestamp()).with_parameters(value="DATE-TIME")


def _timed(
    task: Component, shown: Occurrence | None, zone: tzinfo
) -> list[tuple[Component, float]]:
    """Return the alarms that have a time, with that time."""
    found = []
    for source in task.named("VALARM")[:MAX_ALARMS]:
        for alarm in () if is_at_place(source) else alarms_of(Component(task.name, [], [source])):
            if shown is not None:
                found.append((source, alarm.due_s(shown, zone)))
            elif isinstance(alarm.trigger, datetime):
                found.append((source, alarm.trigger.timestamp()))
    return found


def _name_in(attendee: Property, domain: str, key: Callable[[str], str] = str) -> str:
    address = comparable(written_address(attendee))
    name = address.partition("@")[0]
    if address != comparable(f"{name}@{domain}"):
        return ""
    return former_member(name) if attendee.parameter(_FORMER) else key(name)
