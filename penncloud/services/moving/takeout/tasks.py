"""Converts Tasks.json to iCalendar.

It has the fields of Google's Tasks API, and the undocumented `starred`, `scheduled_time` and `recurrences`.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime, time
from typing import Final, Literal

import msgspec
from msgspec.structs import replace

from penncloud.platform.i18n import Number, tr
from penncloud.platform.scheduling.long_work import CHUNK_ITEMS
from penncloud.platform.text.decoding import decode
from penncloud.services.calendars.ical.components import Component, Property, new_calendar
from penncloud.services.calendars.ical.rules import Budget
from penncloud.services.calendars.ical.times import time_property
from penncloud.services.collections.collections import BadObject
from penncloud.services.formats.archive_members import Member
from penncloud.services.formats.sources import Skipped, Unreadable
from penncloud.services.moving.takeout.calendars_and_cards import read_whole
from penncloud.services.moving.takeout.task_series import continuation

_MAX_BYTES: Final = 50_000_000
# Google allows 100,000 tasks. Each value takes memory, however short it is.
_MAX_VALUES: Final = 1_500_000
_MAX_RULE_STEPS: Final = 1_000_000
_MAX_BATCH_ITEMS: Final = 10 * CHUNK_ITEMS


class _Link(msgspec.Struct):
    link: str | None = None


class _Schedule(msgspec.Struct):
    start: str | None = None
    current: bool = True


class _Identified(msgspec.Struct):
    id: str | None = None


class _Task(msgspec.Struct):
    id: str | None = None
    title: str | None = None
    notes: str | None = None
    status: Literal["needsAction", "completed"] | None = None
    parent: str | None = None
    due: str | None = None
    created: str | None = None
    updated: str | None = None
    completed: str | None = None
    deleted: bool | None = None
    starred: bool | None = None
    links: list[_Link] | None = None
    scheduled_time: list[_Schedule] | None = None
    task_recurrence_id: str | None = None
    recurrence: object = None

    @property
    def date(self) -> str:
        scheduled = (each.start for each in self.scheduled_time or () if each.current)
        return self.due or next(scheduled, None) or ""


class _Series(msgspec.Struct):
    id: str | None = None
    title: str | None = None
    stopped: bool | None = None
    schedule: object = None


class _List(msgspec.Struct):
    """A list of tasks, or the list of these lists. A bad item does not spoil the others."""

    kind: str | None = None
    title: str | None = None
    items: list[msgspec.Raw] | None = None
    recurrences: list[_Series] | None = None


def task_batches(member: Member, position: str) -> Iterator[tuple[str, bytes] | Skipped]:
    """Yield batches of tasks with the title of their list, and what is left out. Raises Unreadable."""
    budget = Budget(_MAX_RULE_STEPS)
    for each in _lists(member):
        for items in _batches(_convert(each, position, budget)):
            yield from (item for item in items if isinstance(item, Skipped))
            if todos := [item for item in items if isinstance(item, Component)]:
                yield each.title or "", new_calendar(todos).encode()


def _batches(items: Iterable[Component | Skipped]) -> Iterator[list[Component | Skipped]]:
    """Split tasks into batches, keeping those with the same UID together.

    In a later batch, a task would count as a change of the earlier one.
    """
    batch: list[Component | Skipped] = []
    uid = ""
    for item in items:
        previous_uid = uid
        if isinstance(item, Component):
            uid = item.text("UID")
        limit = _MAX_BATCH_ITEMS if uid == previous_uid else CHUNK_ITEMS
        if len(batch) >= limit:
            yield batch
            batch = []
        batch.append(item)
    yield batch


def _grouped_by_id(items: Iterable[msgspec.Raw]) -> Iterator[tuple[int, msgspec.Raw]]:
    """Yield the tasks with their numbers, reordered so that tasks with the same id are adjacent."""
    groups: dict[str | int, list[tuple[int, msgspec.Raw]]] = {}
    for number, item in enumerate(items, 1):
        try:
            task_id = msgspec.json.decode(item, type=_Identified).id
        except msgspec.DecodeError, ValueError:
            task_id = None
        groups.setdefault(task_id or number, []).append((number, item))
    for group in groups.values():
        yield from group


def _convert(tasks: _List, position: str, budget: Budget) -> Iterator[Component | Skipped]:
    title, deleted = (tasks.title or "")[:100], 0
    repeated: dict[str, list[_Task]] = {}
    for number, item in _grouped_by_id(tasks.items or ()):
        try:
            task = msgspec.json.decode(item, type=_Task, strict=False)
            if task.task_recurrence_id:
                repeated.setdefault(task.task_recurrence_id, []).append(task)
            elif task.recurrence and not task.deleted:
                yield _without_rule(position, task.title)
            if task.deleted:
                deleted += 1
            else:
                yield _todo(task)
        except (msgspec.DecodeError, ValueError, OverflowError) as error:
            problem = tr(
                "task {number} of “{title}” cannot be read: {reason}",
                number=number,
                title=title,
                reason=str(error)[:200],
            )
            yield Skipped(position, problem)
    for series in tasks.recurrences or ():
        try:
            if todo := _repeating_todo(series, repeated.pop(series.id or "", []), budget):
                yield todo
        except msgspec.ValidationError, ValueError, OverflowError, BadObject:
            yield _without_rule(position, series.title)
    yield from (_without_rule(position, each[0].title) for each in repeated.values())
    if deleted:
        problem = tr("deleted tasks in “{title}”: {number}", title=title, number=Number(deleted))
        yield Skipped(position, problem, is_failure=False)


def _repeating_todo(series: _Series, listed: list[_Task], budget: Budget) -> Component | None:
    """Return a recurring VTODO for a series' occurrences after the exported ones, or None if it has ended.

    Raises the errors of `continuation`.
    """
    if series.stopped or (listed and all(each.deleted for each in listed)):
        return None
    dates = [each.date for each in listed if each.date]
    if (rest := continuation(series.schedule, dates, budget)) is None:
        return None
    (start, rule), last = rest, max(listed, key=lambda each: each.date)
    title = series.title or last.title
    todo = _todo(replace(last, id=f"series-{series.id}", title=title, status="needsAction"))
    todo.set(time_property("DTSTART", start))
    todo.set(time_property("DUE", start))
    todo.set(Property("RRULE", rule))
    return todo


def _without_rule(position: str, title: str | None) -> Skipped:
    problem = tr(
        "the task “{title}” has its dates so far, but does not repeat here",
        title=(title or "")[:100],
    )
    return Skipped(position, problem, is_failure=False, is_warning=True)


def _lists(member: Member) -> Iterator[_List]:
    text = decode(read_whole(member, _MAX_BYTES)).text
    if text.count(",") + text.count("{") > _MAX_VALUES:
        raise Unreadable(tr("it has too many tasks"))
    try:
        top = msgspec.json.decode(text, type=_List)
        if top.kind in ("tasks#taskList", "tasks#tasks"):
            yield top
        elif top.kind == "tasks#taskLists" or top.items is not None:
            yield from (
                msgspec.json.decode(each, type=_List, strict=False) for each in top.items or ()
            )
        else:
            raise _not_tasks("items")
    except (msgspec.DecodeError, ValueError, RecursionError) as error:
        raise _not_tasks(str(error)) from error


def _not_tasks(detail: str) -> Unreadable:
    return Unreadable(tr("it is damaged, or is not a Google Tasks file ({detail})", detail=detail))


def _todo(task: _Task) -> Component:
    todo = Component("VTODO")
    todo.set_text("UID", _uid(task.id or hashlib.sha256(msgspec.json.encode(task)).hexdigest()))
    todo.set_text("SUMMARY", task.title or "")
    texts = (task.notes, *(each.link for each in task.links or ()))
    todo.set_text("DESCRIPTION", "\n".join(filter(None, texts)))
    todo.set_text("STATUS", "COMPLETED" if task.status == "completed" else "NEEDS-ACTION")
    todo.set_text("PRIORITY", "1" if task.starred else "")
    todo.set_text("RELATED-TO", _uid(task.parent) if task.parent else "")
    for name, text in (
        ("DTSTAMP", task.updated or task.created or "1970-01-01"),
        ("CREATED", task.created),
        ("LAST-MODIFIED", task.updated),
        ("COMPLETED", task.completed if task.status == "completed" else None),
        ("DUE", task.date),
    ):
        if text:
            todo.set(_time(name, text))
    return todo


def _uid(task_id: str) -> str:
    return f"{task_id}@tasks.google.com"


def _time(name: str, text: str) -> Property:
    moment = datetime.fromisoformat(text.strip())
    # Google writes a day as its midnight in UTC, which is the day before in America.
    if name == "DUE" and moment.time() == time():
        return Property(name, f"{moment:%Y%m%d}", ";VALUE=DATE")
    return Property(name, f"{moment.astimezone(UTC) if moment.tzinfo else moment:%Y%m%dT%H%M%SZ}")
