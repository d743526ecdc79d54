"""Prepares tasks for display in the task lists, the home page and the calendar grid. No I/O."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping, Sequence
from datetime import date, datetime, timedelta, tzinfo
from typing import Any, Final

import msgspec
from attrs import field, frozen

from penncloud.platform.i18n import tr, translate
from penncloud.platform.scheduling.long_work import paced
from penncloud.services.base.rights import Read
from penncloud.services.calendars.ical import todo_details, todos
from penncloud.services.calendars.ical.times import Time, wall_clock
from penncloud.services.calendars.scheduling.texts import NO_TITLE
from penncloud.services.calendars.tasks import Task
from penncloud.services.calendars.view import BusyTimes, CalendarView, Item, event_url
from penncloud.services.common import Common

PRIORITIES: Final = {
    todo_details.HIGH: tr("High priority"),
    todo_details.MEDIUM: tr("Medium priority"),
    todo_details.LOW: tr("Low priority"),
    0: tr("No priority"),
}
# What a `TaskRow` takes in a cache.
_ROW_BYTES: Final = 2000
# Of one day, and of the overdue ones. More would push the hours of the grid out of sight.
_MOST_ALL_DAY: Final = 4
_MORE_URL: Final = "/tasks"
_LENGTH_IN_GRID: Final = timedelta(minutes=30)


class TaskRow(msgspec.Struct, frozen=True):
    """A task, ready for display. `due` is a date, or a time in the reader's zone. `calendar` is a title.

    id, parent: digests of the calendar and a UID. position, age: the keys for sorting.
    fingerprint: see `fingerprint_of`.
    """

    id: str
    parent: str
    position: tuple[bool, float, int]
    age: tuple[str, float]
    url: str
    tick_url: str
    key: str
    title: str
    notes: str
    due: Time | None
    due_s: float
    priority: int
    assignees: tuple[str, ...]
    calendar: str
    color: str
    is_done: bool
    is_private: bool
    repeats: bool
    has_reminder: bool
    can_tick: bool
    fingerprint: str

    @property
    def day(self) -> date:
        return wall_clock(self.due).date() if self.due else date.max

    def concerns(self, user: str) -> bool:
        return not self.assignees or user in self.assignees


# A task at the depth 0, and its subtasks with theirs.
Family = list[tuple[int, TaskRow]]


def row_of(task: Task, zone: tzinfo, color: str, common: Common) -> TaskRow:
    view, item, content, due = task.view, task.item, task.item.content, task.due
    if isinstance(due, datetime):
        due = due.astimezone(zone) if due.tzinfo else due.replace(tzinfo=zone)
    priority, due_s = todo_details.priority_of(task.component), task.due_s(zone)
    time_s = -todos.completed_s(content) if task.is_done else due_s
    rank, created = priority or todo_details.LOW + 1, task.component.text("CREATED")[:20]
    return TaskRow(
        id=_digest(view.key, item.uid),
        parent=_digest(view.key, todo_details.parent_of(content)),
        position=(task.is_done, time_s, rank),
        age=(created, item.modified),
        url=event_url(view, item.name, action="tasks"),
        tick_url=event_url(view, item.name, action="tick"),
        key=task.key,
        title=task.title[:200] or NO_TITLE,
        notes=task.component.text("DESCRIPTION")[:200],
        due=due,
        due_s=due_s,
        priority=priority,
        assignees=tuple(
            todo_details.assignees_of(content, common.cluster.domain, common.renamed.key)
            if view.is_of_group
            else ()
        ),
        calendar=view.list_title,
        color=color,
        is_done=task.is_done,
        is_private=content.is_private,
        repeats=content.series.repeats,
        has_reminder=bool(task.component.named("VALARM")),
        can_tick=view.can_write,
        fingerprint=fingerprint_of(task),
    )


def display_version(view: CalendarView[BusyTimes], common: Common) -> object:
    """Return what the display of a calendar's events and tasks depends on, besides these themselves."""
    renames = common.renamed.version
    return view.collection.id, view.shown_key, view.can_write, view.title, view.color, renames


@frozen
class TaskRows:
    """The rows of some tasks of a calendar, by the name, ETag and time of their objects.

    Parsing takes most of the time of a row. So after a change, only the changed tasks are parsed again.
    """

    _by_source: Mapping[tuple[str, str, float], TaskRow] = field(factory=dict)

    @property
    def all(self) -> list[TaskRow]:
        return list(self._by_source.values())

    @property
    def etags(self) -> set[str]:
        return {etag for _, etag, _ in self._by_source}

    @property
    def size_bytes(self) -> int:
        return _ROW_BYTES * len(self._by_source)

    async def replaced_by(
        self,
        items: Iterable[Item],
        view: CalendarView[Read],
        zone: tzinfo,
        color: str,
        common: Common,
    ) -> TaskRows:
        """Return the rows of the unmasked `items`. The zone and `display_version` must be as before."""
        rows = {}
        async for item in paced(view.environment, items):
            if not item.is_masked:
                source = item.name, item.etag, item.modified
                known = self._by_source.get(source)
                rows[source] = known or row_of(Task.of(view, item), zone, color, common)
        return TaskRows(rows)


def fingerprint_of(task: Task) -> str:
    """Return a digest of what a task asks for. A queued tick names the tasks that its author saw by it."""
    return _digest(task.item.uid, repr((task.title, task.component.text("DESCRIPTION"), task.key)))


def ordered(rows: Iterable[TaskRow]) -> list[TaskRow]:
    return sorted(rows, key=lambda row: (row.position, row.age))


def families(rows: Sequence[TaskRow]) -> list[Family]:
    """Group tasks into families: a top-level task followed by its subtasks.

    A family takes the position of its earliest row, so that an urgent subtask is not overlooked.

    Each row appears once, also if its parent is missing or it is part of a cycle.
    """
    left, children, found = {row.id: row for row in rows}, dict[str, list[TaskRow]](), []
    for row in rows:
        children.setdefault(row.parent, []).append(row)
    for row in rows:
        top, passed = row, set[str]()
        while top.parent in left and top.id not in passed:
            passed.add(top.id)
            top = left[top.parent]
        family, waiting = Family(), [(0, top)]
        while waiting:
            depth, each = waiting.pop()
            if left.pop(each.id, None):
                family.append((depth, each))
                waiting += [(depth + 1, x) for x in reversed(children.get(each.id, ()))]
        found += [family] if family else []
    return found


def tasks_for_grid(rows: Sequence[TaskRow], today: date) -> list[dict[str, Any]]:
    """Convert sorted tasks to the grid's event format. Overdue tasks are placed on today."""
    entries, by_day = [], dict[date, list[dict[str, Any]]]()
    for row in rows:
        day = row.day
        is_overdue = day < today
        due = row.due if row.due and not is_overdue else today
        is_timed = isinstance(due, datetime)
        same = [] if is_timed else by_day.setdefault(date.min if is_overdue else day, [])
        if len(same) < _MOST_ALL_DAY:
            same.append(_entry(row, due, is_overdue=is_overdue))
            entries.append(same[-1])
        elif same[-1]["url"] != _MORE_URL:
            title = tr("More overdue tasks") if is_overdue else tr("More tasks")
            same[-1].update(title=translate(title), url=_MORE_URL, canReschedule=False)
    return entries


def _entry(row: TaskRow, due: Time, *, is_overdue: bool) -> dict[str, Any]:
    start, is_timed = wall_clock(due), isinstance(due, datetime)
    midnight = wall_clock(start.date() + timedelta(1))
    end = min(start + _LENGTH_IN_GRID, midnight) if is_timed else midnight
    kind = tr("Overdue task") if is_overdue else tr("Task")
    return {
        "id": row.id,
        "title": translate(row.title),
        "place": "",
        "start": start.isoformat(timespec="minutes"),
        "end": end.isoformat(timespec="minutes"),
        "allDay": not is_timed,
        "color": row.color,
        "state": "overdue-task" if is_overdue else "due-task",
        "note": ", ".join(map(translate, (kind, row.calendar))),
        "repeats": False,
        "canMove": False,
        "canReschedule": row.can_tick and not row.repeats,
        "isTask": True,
        "url": row.url,
    }


def _digest(key: str, uid: str) -> str:
    return hashlib.sha256(f"{key}/{uid}".encode()).hexdigest()[:16]
