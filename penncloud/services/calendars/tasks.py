"""Adding, changing and ticking off tasks. What is not changed stays as an app has written it."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, tzinfo
from math import inf
from typing import Final

import msgspec
from attrs import frozen
from msgspec import UNSET, UnsetType

from penncloud.platform.i18n import tr
from penncloud.services.base.records import AccountKey
from penncloud.services.base.rights import Edit, NotAllowed, Read
from penncloud.services.calendars.ical import todos
from penncloud.services.calendars.ical.cards import Place, placed
from penncloud.services.calendars.ical.components import (
    PRODUCT,
    Component,
    Property,
    new_calendar,
    text_property,
)
from penncloud.services.calendars.ical.fields import person_property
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
from penncloud.services.calendars.ical.todo_details import (
    keep_reminder_clocks,
    set_assignee,
    set_reminder,
)
from penncloud.services.calendars.scheduling.assignments import tell_assignees
from penncloud.services.calendars.view import (
    BusyTimes,
    CalendarView,
    Item,
    NoSuchObject,
    ObjectChanged,
    name_for,
)
from penncloud.services.collections.collections import BadObject, new_uid
from penncloud.services.common import Common
from penncloud.services.identity.groups import find_group

MAX_LISTED_TASKS: Final = 500


class BadTask(BadObject):
    """The fields do not describe a valid task. The message gives the reason."""


class TaskFields(msgspec.Struct, frozen=True):
    """The fields to set in a task. Those that are UNSET do not change.

    `rule` is the value of RRULE, or "". `assignee` is a user or "", and `link` a URL.
    In `zone`, the reminders keep their time of day when `due` changes.
    """

    title: str | UnsetType = UNSET
    notes: str | UnsetType = UNSET
    due: Time | UnsetType | None = UNSET
    rule: str | UnsetType = UNSET
    link: str | UnsetType = UNSET
    priority: int | UnsetType = UNSET
    parent: Item | UnsetType = UNSET
    assignee: AccountKey | UnsetType = UNSET
    reminder: datetime | UnsetType | None = UNSET
    zone: tzinfo = UTC
    place: Place | UnsetType = UNSET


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
        """The string that identifies this occurrence of a repeating task."""
        return time_text(self.due) if self.due and self.item.content.series.repeats else ""

    @property
    def is_last(self) -> bool:
        """Whether this is the task's last occurrence."""
        return len(todos.open_occurrences(self.item.content)) < 2

    def due_s(self, zone: tzinfo) -> float:
        """Return the Unix time after which the task is overdue."""
        if self.due is None:
            return inf
        return instant(self.due, zone) + (0 if isinstance(self.due, datetime) else DAY_S - 1)


@frozen
class Tasks:
    """Opens, creates, changes and completes tasks. Writing methods raise what `CalendarView.put` raises."""

    _common: Common

    async def open(self, view: CalendarView[BusyTimes], name: str) -> Task:
        """Return the task with this object name. Raises NoSuchObject and NotAllowed."""
        for item in await view.get_many([name]):
            if item.content.kind == "VTODO":
                if item.is_masked:
                    raise NotAllowed(tr("this task is private"))
                return Task.of(view.require(Read), item)
        raise NoSuchObject(tr("the task does not exist"))

    async def create(
        self, view: CalendarView[BusyTimes], fields: TaskFields, uid: str = ""
    ) -> Item:
        """Create a task, or return the existing task with `uid`."""
        uid = uid or new_uid(self._common.environment)
        created = stamp_property("CREATED", self._common.environment.now())
        task = Component(
            "VTODO", [Property("UID", uid), created, Property("STATUS", "NEEDS-ACTION")]
        )
        content = await self._changed(
            view.require(Edit), CalendarObject.build(new_calendar([task])), fields
        )
        try:
            return await view.require(Edit).put(name_for(uid), content, "")
        except ObjectChanged:
            item = await view.get(name_for(uid))
        await tell_assignees(self._common, view, item.name, item.content, item.notes)
        return item

    async def update(self, task: Task, fields: TaskFields) -> Item:
        view = task.view.require(Edit)
        if fields == TaskFields():
            return task.item
        return await self._put(view, task, await self._changed(view, task.item.content, fields))

    async def set_done(self, task: Task, key: str, *, is_done: bool, zone: tzinfo = UTC) -> Item:
        """Complete or reopen a task.

        `key` is the `Task.key` that the user has seen, so that a double click does not skip an occurrence.
        """
        view, content = task.view.require(Edit), task.item.content
        if is_done == task.is_done or (is_done and key != task.key):
            return task.item
        now = self._common.environment.now()
        if is_done:
            components = todos.ticked(_with_short_months(content), now, zone)
        else:
            components = todos.reopened(content)
        return await self._put(view, task, self._stamped(content, components))

    async def set_place(self, task: Task, place: Place) -> Item:
        """Give a task a place on the board, and reopen it if it is done."""
        view, old = task.view.require(Edit), task.item.content
        draft = rebuilt(old, todos.reopened(old)) if task.is_done else old
        return await self._put(view, task, self._stamped(old, placed(draft, place).components))

    async def _put(self, view: CalendarView[Edit], task: Task, content: CalendarObject) -> Item:
        try:
            return await view.put(task.item.name, content, task.item.etag)
        except ObjectChanged:
            raise ObjectChanged(tr("the task has been changed in the meantime")) from None

    async def members(self, view: CalendarView[BusyTimes]) -> Sequence[str]:
        """Return the users to whom the user can assign a task. Only members may know who is in a group."""
        group = await find_group(self._common.table, view.owner) if view.is_of_group else None
        return group.members if group and view.user in group.members else ()

    async def _assign(self, view: CalendarView[Edit], draft: CalendarObject, user: str) -> None:
        domain, line = self._common.cluster.domain, None
        if user:
            if user not in await self.members(view):
                raise BadTask(tr("a task can be assigned only to a member of its group"))
            if draft.is_private and user != view.user:
                raise BadTask(tr("this task is private"))
            name = (await self._common.people.get(user)).full_name
            # Apps must not send invitations for it (RFC 6638, 7.1).
            line = person_property("ATTENDEE", self._common.renamed.address(user), name)
            line = line.with_parameters(schedule_agent="NONE")
        for task in _edited(draft):
            set_assignee(task, line, domain)

    async def _changed(
        self, view: CalendarView[Edit], old: CalendarObject, fields: TaskFields
    ) -> CalendarObject:
        if fields.title is not UNSET and not fields.title.strip():
            raise BadTask(tr("a task needs a title"))
        due = todos.due_of(old) if fields.due is UNSET else fields.due
        if due is None and (old.series.repeats if fields.rule is UNSET else fields.rule):
            raise BadTask(tr("a task that repeats needs a due date"))
        if fields.due is UNSET and fields.rule is UNSET:
            draft = rebuilt(old, [each.copy() for each in old.components])
        else:
            draft = rebuilt(old, todos.rescheduled(old, due))
            keep_reminder_clocks(old, draft, fields.zone)
        _write_details(draft, fields)
        if fields.assignee is not UNSET:
            await self._assign(view, draft, self._common.renamed.key(fields.assignee))
        if fields.rule is not UNSET:
            draft = rebuilt(old, [_with_rule(draft, fields.rule)])
        if fields.reminder is not UNSET:
            set_reminder(draft, fields.reminder)
        if fields.place is not UNSET:
            draft = placed(draft, fields.place)
        return self._stamped(old, draft.components)

    def _stamped(self, old: CalendarObject, components: list[Component]) -> CalendarObject:
        for task in [each for each in components if each not in old.components]:
            for name in ("DTSTAMP", "LAST-MODIFIED"):
                task.set(stamp_property(name, self._common.environment.now()))
        return rebuilt(old, components)


def _with_short_months(content: CalendarObject) -> CalendarObject:
    """Keep an imported task from skipping the months that lack its day. Rules from apps are not changed."""
    first = content.series.first
    if first is None or content.calendar.text("PRODID") != PRODUCT:
        return content
    components = [each.copy() for each in content.components]
    task = components[content.components.index(first.component)]
    todos.change_rule(task, without_gaps, first.start)
    return rebuilt(content, components)


def _edited(draft: CalendarObject) -> tuple[Component, Component]:
    """Return the components that a task edit changes: the master, and that of the next occurrence.

    They can be the same component.
    """
    shown = todos.current(draft)
    return draft.main, shown.component if shown else draft.main


def _write_details(draft: CalendarObject, fields: TaskFields) -> None:
    priority = UNSET if fields.priority is UNSET else str(fields.priority or "")
    texts = {"SUMMARY": fields.title, "DESCRIPTION": fields.notes, "PRIORITY": priority}
    for task in _edited(draft):
        for name, text in texts.items():
            if text is not UNSET:
                task.set_text(name, text.strip())
    if fields.notes is not UNSET:
        draft.main.remove("X-ALT-DESC")  # Apps would show it instead.
    if fields.link is not UNSET:
        draft.main.set(Property("URL", fields.link))
    if fields.parent is not UNSET:
        relation = text_property("RELATED-TO", fields.parent.uid)
        draft.main.set(relation.with_parameters(reltype="PARENT"))
        if fields.parent.content.is_private:
            draft.main.set(Property("CLASS", "PRIVATE"))


def _with_rule(content: CalendarObject, rule: str) -> Component:
    """Return the only component of a task with another rule. The exceptions of the old rule end with it."""
    shown = todos.current(content)
    task = (shown.component if shown else content.main).copy()
    task.remove("RRULE", "RDATE", "EXRULE", "EXDATE", "RECURRENCE-ID")
    if shown and rule:
        task.set(time_property("DTSTART", shown.start))  # RFC 5545, 3.8.2.4
        set_rule(task, without_gaps(rule, shown.start), shown.start)
    return task
