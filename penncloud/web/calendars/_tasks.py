"""The list of tasks, and the form of one."""

from __future__ import annotations

import uuid
from collections.abc import Sequence
from datetime import date, datetime, tzinfo
from itertools import groupby
from typing import Any, Final
from urllib.parse import quote

import msgspec
from attrs import frozen

from penncloud.platform.i18n import tr, translate, trc
from penncloud.services.base.rights import NotAllowed
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.times import Time
from penncloud.services.calendars.scheduling.texts import NO_TITLE
from penncloud.services.calendars.tasks import MAX_LISTED_TASKS, BadTask, Task, TaskFields
from penncloud.services.calendars.undo import steps_back
from penncloud.services.calendars.view import BusyTimes, CalendarView, ObjectChanged, event_url
from penncloud.services.collections.collections import DEFAULT, BadObject
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.web.calendars._listing import color_of, local
from penncloud.web.calendars._repetition import KEPT, Repetition, repetition_of, repetition_text
from penncloud.web.calendars._results import ERRORS, TASKS_PATH, done
from penncloud.web.calendars._typed import When, in_zone_of, one_line, read_day, read_json
from penncloud.web.core.application import Application
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import Form, uid_of
from penncloud.web.core.request import WebRequest
from penncloud.web.core.security import local_path
from penncloud.web.core.time_zones import time_zone

_DONE: Final = trc("task", "Done")
_UNDATED: Final = tr("No due date")
_OVERDUE: Final = tr("Overdue")
_TODAY: Final = tr("Today")
_LATER: Final = trc("tasks that are due later", "Later")
_TASK: Final = "/calendar/<key>/tasks/<path:name>"


@frozen
class TaskRow:
    """`due` is a day, or a time in the reader's zone. `calendar` is a title."""

    url: str
    tick_url: str
    key: str
    title: str
    notes: str
    due: Time | None
    calendar: str
    color: str
    repeats: bool
    can_tick: bool


@frozen
class TaskList:
    """`groups` has the rows under their headings. `limit` is their number if there are more tasks, or 0.

    `targets` are the calendars that are offered for a new task.
    """

    are_done: bool
    groups: Sequence[tuple[str, Sequence[TaskRow]]]
    limit: int
    targets: Sequence[CalendarView[BusyTimes]]


async def task_list(
    context: WebContext, request: WebRequest, views: Sequence[CalendarView[BusyTimes]]
) -> TaskList:
    """Return the tasks of the calendars that are not hidden."""
    zone, are_done = time_zone(request), bool(request.query.text("done", ""))
    now = datetime.fromtimestamp(context.environment.now(), zone)
    shown = [each for each in views if not each.is_hidden]
    tasks, has_more = await context.cloud.feature(CalendarsFeature).tasks.listed(
        shown, zone, are_done=are_done
    )

    def heading(task: Task) -> str:
        if are_done:
            return _DONE
        if task.due is None:
            return _UNDATED
        if task.due_s(zone) < now.timestamp():
            return _OVERDUE
        return _TODAY if local(task.due, zone).date() == now.date() else _LATER

    groups = [(text, [_row(x, zone) for x in some]) for text, some in groupby(tasks, heading)]
    targets = [each for each in shown if each.can_write and "VTODO" in each.kinds]
    return TaskList(are_done, groups, MAX_LISTED_TASKS if has_more else 0, targets)


def _row(task: Task, zone: tzinfo) -> TaskRow:
    view, name = task.view, task.item.name
    return TaskRow(
        event_url(view, name, action="tasks"),
        event_url(view, name, action="tick"),
        task.key,
        task.title[:200] or NO_TITLE,
        task.component.text("DESCRIPTION")[:200],
        local(task.due, zone) if isinstance(task.due, datetime) else task.due,
        view.shown_title,
        color_of(view),
        task.item.content.series.repeats,
        view.can_write,
    )


class _TypedTask(msgspec.Struct, frozen=True):
    """The form of a task. Like that of an event, it also carries the values with which it was opened."""

    title: str = ""
    notes: str = ""
    due_date: str = ""
    due_time: str = ""
    repeat: str = ""

    @classmethod
    def of(cls, task: Task, zone: tzinfo) -> _TypedTask:
        due = local(task.due, zone) if task.due else None
        repetition = repetition_of(task.item.content.series, due.date() if due else date.min)
        plain = Repetition(repetition.repeat, month_day=repetition.month_day)
        is_offered = repetition in (plain, Repetition("monthly", monthly="last_day"))
        return cls(
            one_line(task.title),
            task.component.text("DESCRIPTION").strip(),
            due.date().isoformat() if due else "",
            f"{due:%H:%M}" if isinstance(task.due, datetime) else "",
            repetition.repeat if is_offered else KEPT,
        )

    @classmethod
    def read(cls, form: Form) -> _TypedTask:
        return cls(*(form.text(name, "").strip() for name in cls.__struct_fields__))

    def fields(self, opened: _TypedTask, old_due: Time | None, zone: tzinfo) -> TaskFields:
        """Return what differs from `opened`. Raises BadObject."""
        texts = {"title": self.title, "notes": self.notes}
        fields: dict[str, Any] = {x: y for x, y in texts.items() if y != getattr(opened, x)}
        if (self.due_date, self.due_time) != (opened.due_date, opened.due_time):
            due = self._due(zone)
            fields["due"] = in_zone_of(old_due, due) if due and old_due else due
        if self.repeat not in (opened.repeat, KEPT):
            fields["rule"] = Repetition(self.repeat).rule(date.min)
        return TaskFields(**fields)

    def _due(self, zone: tzinfo) -> Time | None:
        if not self.due_date and not self.due_time:
            return None
        if (day := read_day(self.due_date)) is None:
            raise BadTask(tr("enter the day on which the task is due, such as 2027-01-31"))
        if not self.due_time:
            return day
        return When(self.due_date, self.due_time, "", self.due_time, False, "").times(zone)[0]


class TaskPages(Pages):
    def __init__(self, context: WebContext) -> None:
        super().__init__(context)
        self._tasks = context.cloud.feature(CalendarsFeature).tasks

    def mount(self, app: Application) -> None:
        app.route("/calendar/tasks", methods=["POST"], errors=ERRORS)(self.create)
        app.route("/tasks/from-message", methods=["POST"], errors=ERRORS)(self.from_message)
        app.route(_TASK, errors=ERRORS)(self.show)
        app.route(_TASK, methods=["POST"], errors=ERRORS)(self.save)
        app.route("/calendar/<key>/tick/<path:name>", methods=["POST"], errors=ERRORS)(self.tick)

    async def create(self, request: WebRequest) -> bytes:
        form = request.form()
        view = await self._cloud.calendars.open(request.login.name, form.text("calendar", DEFAULT))
        typed = _TypedTask.read(form)
        fields = typed.fields(_TypedTask(), None, time_zone(request))
        item = await self._tasks.create(
            view, msgspec.structs.replace(fields, title=typed.title), uid_of(form, view.key, typed)
        )
        return done(
            request, tr("Task added"), None, await steps_back(view, None, item), url=TASKS_PATH
        )

    async def from_message(self, request: WebRequest) -> bytes:
        """A message has one task. If that is done, it is opened again."""
        form, view = request.form(), await self._cloud.calendars.open(request.login.name)
        title, path = " ".join(form.text("title", "").split())[:200], form.text("link")
        if local_path(path) != path:
            raise WebError(400, tr("The link has to be a path in this cloud."))
        uid = str(uuid.uuid5(uuid.NAMESPACE_URL, repr((view.user, path, title))))
        if (old := await view.find(uid)) is None:
            link = self._context.config.lb_url.rstrip("/") + quote(path, safe="/?#&=%+@:")
            fields = TaskFields(title or translate(NO_TITLE), link=link)
            item = await self._tasks.create(view, fields, uid)
        elif (task := await self._tasks.open(view, old.name)).is_done:
            item = await self._tasks.set_done(task, "", is_done=False)
        else:
            return done(request, tr("This message is already in your tasks"), None, url=TASKS_PATH)
        steps = await steps_back(view, old, item)
        return done(request, tr("Task added"), None, steps, url=TASKS_PATH)

    async def show(self, request: WebRequest, key: str, name: str) -> bytes:
        task = await self._open(request, key, name)
        typed = _TypedTask.of(task, time_zone(request))
        return self._page(request, task, typed, typed)

    async def save(self, request: WebRequest, key: str, name: str) -> bytes:
        task, typed = await self._open(request, key, name), _TypedTask.read(request.form())
        opened = read_json(request.form(), "opened", _TypedTask)
        try:
            item = await self._tasks.update(
                task, typed.fields(opened, task.due, time_zone(request))
            )
        except (BadObject, NotAllowed, ObjectChanged, QuotaExceeded) as error:
            return self._page(request, task, typed, opened, sentence(error))
        steps = await steps_back(task.view, task.item, item)
        return done(request, tr("Task saved"), None, steps, url=TASKS_PATH)

    async def tick(self, request: WebRequest, key: str, name: str) -> bytes:
        task, form = await self._open(request, key, name), request.form()
        is_done = bool(form.text("is_done", ""))
        item = await self._tasks.set_done(task, form.text("at", ""), is_done=is_done)
        steps = await steps_back(task.view, task.item, item)
        message = tr("Task done") if is_done else tr("Task reopened")
        return done(request, message, None, steps, url=TASKS_PATH)

    async def _open(self, request: WebRequest, key: str, name: str) -> Task:
        view = await self._cloud.calendars.open(request.login.name, key)
        return await self._tasks.open(view, name)

    def _page(
        self,
        request: WebRequest,
        task: Task,
        typed: _TypedTask,
        opened: _TypedTask,
        problem: str = "",
    ) -> bytes:
        return self._context.page(
            request,
            "calendars/task.html",
            problem,
            back=TASKS_PATH,
            task=task,
            row=_row(task, time_zone(request)),
            typed=typed,
            opened=opened,
            repetition=repetition_text(task.item.content.series),
            delete_url=event_url(task.view, task.item.name, action="delete"),
        )
