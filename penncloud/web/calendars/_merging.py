"""Merges a submitted event or task form with the changes that others saved since it was opened.

These forms carry their original values (`opened`), from which the merge base is derived. Their `base` field
has only the author's conflict resolutions.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from datetime import datetime
from typing import Any, Final

from msgspec.structs import asdict, replace

from penncloud.platform.i18n import Listed, tr, translate, trc
from penncloud.services.base.edits import Base, values_of
from penncloud.services.base.list_edits import base_with_items, merge_with_items
from penncloud.services.calendars.ical.fields import Alarm, BadEvent
from penncloud.services.formats.addresses import NamedAddress
from penncloud.services.mail.message.typed_addresses import as_typed
from penncloud.web.calendars._attendees import read_addresses
from penncloud.web.calendars._dates import date_text
from penncloud.web.calendars._repetition import Repetition
from penncloud.web.calendars._task_form import TypedTask
from penncloud.web.calendars._task_rows import PRIORITIES
from penncloud.web.calendars._typed import PEOPLE_FIELDS, Typed, When, read_day, reminder_text
from penncloud.web.core.context import WebContext
from penncloud.web.core.edits import Shown, ask_on_conflict, read_base
from penncloud.web.core.forms import Form

_MOMENTS: Final = ("due", "reminder")  # of a task, each with a date and a time


def _moment_text(day: str, clock: str) -> str:
    """Format a typed date and time for display, or return the input if it cannot be parsed."""
    typed = f"{day} {clock}".strip()
    try:
        return date_text(datetime.fromisoformat(typed), "yMMMdjm" if clock else "yMMMd")
    except ValueError, OverflowError:
        return typed


def _when_text(when: When) -> str:
    start = _moment_text(when.start_date, "" if when.all_day else when.start_time)
    end = _moment_text(when.end_date, "" if when.all_day else when.end_time)
    span = tr("{start} to {end}", start=start, end=end)
    return span if when.all_day else Listed.of((span, when.zone), " ")


def _alarms_text(alarms: Iterable[Alarm]) -> str:
    mail = trc("way to reach somebody", "Email")
    lines = []
    for each in alarms:
        way = mail if each.action == "EMAIL" else tr("Notification")
        lines.append(Listed.of((reminder_text(each.minutes_before), way), ", "))
    return "\n".join(map(translate, lines))


def _priority_text(typed: str) -> str:
    return next((text for number, text in PRIORITIES.items() if str(number) == typed), typed)


_TASK_LABELS: Final = {
    "title": Shown(tr("Title")),
    "notes": Shown(tr("Notes"), is_long=True),
    "due": Shown(tr("Due"), lambda moment: _moment_text(*moment)),
    "repeat": Shown(trc("repetition", "Repeat"), lambda repeat: Repetition(repeat).text()),
    "priority": Shown(tr("Priority"), _priority_text),
    "assignee": Shown(tr("Assigned to")),
    "reminder": Shown(tr("Remind me"), lambda moment: _moment_text(*moment)),
}


def event_labels(event: Typed) -> dict[str, Shown]:
    start = read_day(event.when.start_date)
    return {
        "calendar": Shown(tr("Calendar")),
        "title": Shown(tr("Title")),
        "when": Shown(tr("When"), _when_text),
        "repetition": Shown(
            trc("repetition", "Repeat"), lambda x: x.text(start, read_day(x.until))
        ),
        "place": Shown(trc("of an event", "Location")),
        "description": Shown(tr("Description"), is_long=True),
        "attendees": Shown(tr("Attendees")),
        "optional": Shown(tr("Optional attendees")),
        "rooms": Shown(tr("Rooms and equipment")),
        "reminders": Shown(tr("Reminders"), _alarms_text),
        "attachments": Shown(
            tr("Attachments"), lambda files: "\n".join(x.name or x.url for x in files)
        ),
        "is_private": Shown(tr("Private")),
        "is_free": Shown(tr("Show as free")),
        "meeting": Shown(tr("Video call")),
    }


def _base(form: Form, opened: Mapping[str, object]) -> Base:
    return Base.parse(f"{base_with_items(opened)} {read_base(form)}")


async def merge_event(
    context: WebContext, form: Form, opened: Typed, changes: Mapping[str, Any], present: Typed
) -> Typed:
    """Apply the author's changes to the current event (`present`). Raises ConflictQuestion."""
    seen = _with_lists(values_of(opened, changes))
    mine = _with_lists(changes)
    theirs = _with_lists(values_of(present, changes))
    people: dict[str, NamedAddress] = {}
    for name in PEOPLE_FIELDS:
        if name in changes and getattr(present, name) != getattr(opened, name):
            with suppress(
                BadEvent
            ):  # An app has stored a bad address. The texts are compared then.
                people |= await _list_attendees(context, name, seen, mine, theirs)
    with ask_on_conflict(event_labels(present), form):
        merged = merge_with_items(_base(form, seen), mine, theirs)
    for name in PEOPLE_FIELDS:
        if isinstance(merged.get(name), tuple):
            merged[name] = as_typed(people[each] for each in merged[name])
    return replace(present, **merged)


def _with_lists(values: Mapping[str, Any]) -> dict[str, Any]:
    return {name: list(x) if isinstance(x, tuple) else x for name, x in values.items()}


async def _list_attendees(
    context: WebContext, name: str, *versions: dict[str, Any]
) -> dict[str, NamedAddress]:
    """Replace each version's text in the field `name` with its sorted addresses.

    Return all attendees by address. Raises BadEvent.
    """
    found = [await read_addresses(context, each[name]) for each in versions]
    people: dict[str, NamedAddress] = {}
    for version, addresses in zip(versions, found, strict=True):
        version[name] = sorted(addresses)
        people |= addresses
    return people


def merge_task(form: Form, opened: TypedTask, typed: TypedTask, present: TypedTask) -> TypedTask:
    """Apply the author's changes to the current task (`present`). Raises ConflictQuestion."""
    base = _base(form, _task_values(opened))
    with ask_on_conflict(_TASK_LABELS, form):
        merged = base.merge(_task_values(typed), _task_values(present))
    for name in _MOMENTS:
        merged[f"{name}_date"], merged[f"{name}_time"] = merged.pop(name)
    return TypedTask(**merged)


def _task_values(task: TypedTask) -> dict[str, Any]:
    values = asdict(task)
    for name in _MOMENTS:
        values[name] = values.pop(f"{name}_date"), values.pop(f"{name}_time")
    return values
