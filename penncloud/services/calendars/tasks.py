"""Listing, adding, changing and ticking off tasks. What is not changed stays as an app has written it."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, tzinfo
from math import inf
from typing import Final

import msgspec
from attrs import frozen
from msgspec import UNSET, UnsetType

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.long_work import paced, paced_sorted
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.rights import Edit, NotAllowed, Read
from penncloud.services.calendars.ical import todos
from penncloud.services.calendars.ical.components import Component, Property, new_calendar
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.rules import without_gaps
from penncloud.services.calendars.ical.series_changes import rebuilt, set_rule
from penncloud.services.calendars.ical.times import (
    DAY_S,
    Time,
    instant,
    stamp_property,
    time_property,
    time_text,
)
from penncloud.services.calendars.legacy import with_short_months
from penncloud.services.calendars.view import (
    BusyTimes,
    CalendarView,
    Item,
    NoSuchObject,
    ObjectChanged,
    name_for,
)
from penncloud.services.collections.collections import BadObject, new_uid

MAX_LISTED_TASKS: Final = 500


class BadTask(BadObject):
    """The fields do not make a task. The text gives the reason."""


class TaskFields(msgspec.Struct, frozen=True):
    """`rule` is the value of RRULE, or ""."""

    title: str | UnsetType = UNSET
    notes: str | UnsetType = UNSET
    due: Time | UnsetType | None = UNSET
    rule: str | UnsetType = UNSET
    link: str | UnsetType = UNSET


@frozen
class Task:
    """A task with its next occurrence, which `component` describes."""

    view: CalendarView[Read]
    item: Item
    component: Component
    due: Time | None
    is_done: bool

    @classmethod
    def of(cls, view: CalendarView[Read], item: Item) -> Task:
        content, shown = item.content, todos.current(item.content)
        component = shown.component if shown else content.main
        return cls(view, item, component, todos.due_of(content), todos.is_done(content))

    @property
    def title(self) -> str:
        return self.component.text("SUMMARY").strip()

    @property
    def key(self) -> str:
        """Tells the occurrences of a repeating task apart."""
        return time_text(self.due) if self.due and self.item.content.series.repeats else ""

    def due_s(self, zone: tzinfo) -> float:
        """Return the last moment at which it is not overdue."""
        if self.due is None:
            return inf
        return instant(self.due, zone) + (0 if isinstance(self.due, datetime) else DAY_S - 1)


@frozen
class Tasks:
    """The methods that write raise what `CalendarView.put` raises."""

    _environment: Environment

    async def listed(
        self, seen: Sequence[CalendarView[BusyTimes]], zone: tzinfo, *, are_done: bool
    ) -> tuple[list[Task], bool]:
        """Return the first open tasks, or those that were done last, and whether there are more."""
        views = [each.require(Read) for each in seen if each.can_read and "VTODO" in each.kinds]
        reads = (each.tasks(MAX_LISTED_TASKS + 1, are_done=are_done) for each in views)
        found = [
            Task.of(view, item)
            for view, items in zip(views, await gather_limited(8, reads), strict=True)
            async for item in paced(self._environment, items)
            if not item.is_masked
        ]

        def position(task: Task) -> tuple[float, str]:
            time_s = -todos.completed_s(task.item.content) if are_done else task.due_s(zone)
            return time_s, task.component.text("CREATED")

        ordered = await paced_sorted(self._environment, found, position)
        return ordered[:MAX_LISTED_TASKS], len(ordered) > MAX_LISTED_TASKS

    async def open(self, view: CalendarView[BusyTimes], name: str) -> Task:
        """Raises NoSuchObject and NotAllowed."""
        for item in await view.get_many([name]):
            if item.content.kind == "VTODO":
                if item.is_masked:
                    raise NotAllowed(tr("this task is private"))
                return Task.of(view.require(Read), item)
        raise NoSuchObject(tr("the task does not exist"))

    async def create(
        self, view: CalendarView[BusyTimes], fields: TaskFields, uid: str = ""
    ) -> Item:
        """Create a task, or return that with `uid`."""
        uid = uid or new_uid(self._environment)
        created = stamp_property("CREATED", self._environment.now())
        task = Component(
            "VTODO", [Property("UID", uid), created, Property("STATUS", "NEEDS-ACTION")]
        )
        content = self._changed(CalendarObject.build(new_calendar([task])), fields)
        try:
            return await view.require(Edit).put(name_for(uid), content, "")
        except ObjectChanged:
            return await view.get(name_for(uid))

    async def update(self, task: Task, fields: TaskFields) -> Item:
        view = task.view.require(Edit)
        if fields == TaskFields():
            return task.item
        return await self._put(view, task, self._changed(task.item.content, fields))

    async def set_done(self, task: Task, key: str, *, is_done: bool) -> Item:
        """`key` is the `Task.key` that the user has seen, so two ticks do not skip an occurrence."""
        view, content = task.view.require(Edit), task.item.content
        if is_done == task.is_done or (is_done and key != task.key):
            return task.item
        now = self._environment.now()
        components = (
            todos.ticked(with_short_months(content), now) if is_done else todos.reopened(content)
        )
        return await self._put(view, task, self._stamped(content, components))

    async def _put(self, view: CalendarView[Edit], task: Task, content: CalendarObject) -> Item:
        try:
            return await view.put(task.item.name, content, task.item.etag)
        except ObjectChanged:
            raise ObjectChanged(tr("the task has been changed meanwhile")) from None

    def _changed(self, old: CalendarObject, fields: TaskFields) -> CalendarObject:
        if fields.title is not UNSET and not fields.title.strip():
            raise BadTask(tr("a task needs a title"))
        due = todos.due_of(old) if fields.due is UNSET else fields.due
        if due is None and (old.series.repeats if fields.rule is UNSET else fields.rule):
            raise BadTask(tr("a task that repeats needs a due date"))
        if fields.due is UNSET and fields.rule is UNSET:
            draft = rebuilt(old, [each.copy() for each in old.components])
        else:
            draft = rebuilt(old, todos.rescheduled(old, due))
        shown = todos.current(draft)
        for name, text in (("SUMMARY", fields.title), ("DESCRIPTION", fields.notes)):
            if text is not UNSET:
                for each in (draft.main, shown.component if shown else draft.main):
                    each.set_text(name, text.strip())
        if fields.link is not UNSET:
            draft.main.set(Property("URL", fields.link))
        if fields.notes is not UNSET:
            draft.main.remove("X-ALT-DESC")  # Apps would show it instead.
        if fields.rule is UNSET:
            return self._stamped(old, draft.components)
        return self._stamped(old, [_with_rule(draft, fields.rule)])

    def _stamped(self, old: CalendarObject, components: list[Component]) -> CalendarObject:
        for task in [each for each in components if each not in old.components]:
            for name in ("DTSTAMP", "LAST-MODIFIED"):
                task.set(stamp_property(name, self._environment.now()))
        return rebuilt(old, components)


def _with_rule(content: CalendarObject, rule: str) -> Component:
    """Return the only component of a task with another rule. The exceptions of the old rule end with it."""
    shown = todos.current(content)
    task = (shown.component if shown else content.main).copy()
    task.remove("RRULE", "RDATE", "EXRULE", "EXDATE", "RECURRENCE-ID")
    if shown and rule:
        task.set(time_property("DTSTART", shown.start))  # RFC 5545, 3.8.2.4
        set_rule(task, without_gaps(rule, shown.start), shown.start)
    return task
