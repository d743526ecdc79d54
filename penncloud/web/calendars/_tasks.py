"""The page of a task, and adding, changing and ticking off tasks."""

from __future__ import annotations

import uuid
from collections.abc import Sequence
from datetime import datetime
from typing import Final
from urllib.parse import quote

from msgspec.structs import replace

from penncloud.platform.i18n import tr, translate
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.rights import Edit, NotAllowed
from penncloud.services.calendars.boards import place_in
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.links import link_of
from penncloud.services.calendars.ical.todo_details import parent_of, reminder_times
from penncloud.services.calendars.scheduling.texts import NO_TITLE
from penncloud.services.calendars.subtasks import (
    delete_with_subtasks,
    move_with_subtasks,
    subtasks_of,
    tick_with_subtasks,
)
from penncloud.services.calendars.tasks import Task, TaskFields
from penncloud.services.calendars.undo import Step, steps_back
from penncloud.services.calendars.view import Item, ObjectChanged
from penncloud.services.collections.collections import DEFAULT, BadObject, new_uid
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.store.table import Conflict
from penncloud.web.calendars._merging import merge_task
from penncloud.web.calendars._repetition import repetition_text
from penncloud.web.calendars._results import ERRORS, TASKS_PATH, done, undo_text
from penncloud.web.calendars._task_form import TypedTask
from penncloud.web.calendars._task_lists import TaskLists
from penncloud.web.calendars._task_rows import families, fingerprint_of
from penncloud.web.calendars._typed import read_json
from penncloud.web.core.application import Application
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import uid_of
from penncloud.web.core.offline import is_from_outbox
from penncloud.web.core.request import WebRequest
from penncloud.web.core.security import local_path
from penncloud.web.core.time_zones import time_zone

_TASK: Final = "/calendar/<key>/tasks/<path:name>"


class TaskPages(Pages):
    def __init__(self, context: WebContext) -> None:
        super().__init__(context)
        self._tasks = context.cloud.feature(CalendarsFeature).tasks
        self._alarms = context.cloud.feature(CalendarsFeature).alarms
        self._lists = TaskLists(context)

    def mount(self, app: Application) -> None:
        app.route(TASKS_PATH, errors=ERRORS, guests=True)(self._lists.show)
        app.route(TASKS_PATH, methods=["POST"], errors=ERRORS)(self._lists.create)
        app.route("/calendar/tasks", methods=["POST"], errors=ERRORS, guests=True)(self.create)
        app.route("/tasks/from-message", methods=["POST"], errors=ERRORS)(self.from_message)
        app.route(_TASK, errors=ERRORS, guests=True)(self.show)
        app.route(_TASK, methods=["POST"], errors=ERRORS, guests=True)(self.save)
        tick = "/calendar/<key>/tick/<path:name>"
        app.route(tick, methods=["POST"], errors=ERRORS, guests=True)(self.tick)

    async def create(self, request: WebRequest) -> bytes:
        form = request.form()
        view = await self._cloud.calendars.open(request.login.name, form.text("calendar", DEFAULT))
        typed, parent = TypedTask.read(form, TypedTask()), form.text("parent", "")
        fields = replace(typed.fields(TypedTask(), None, self._now(request)), title=typed.title)
        if parent:
            fields = replace(fields, parent=(await self._tasks.open(view, parent)).item)
        uid = uid_of(form, view.key, parent, typed) or new_uid(self._context.environment)
        if column := form.text("column", ""):
            fields = replace(fields, place=await place_in(view.require(Edit), column, uid, None))
        item = await self._tasks.create(view, fields, uid)
        return _done(request, tr("Task added"), await steps_back(view, None, item))

    async def from_message(self, request: WebRequest) -> bytes:
        """Create a task from a message. If the message has a task already, reopen it if it is done."""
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
            return _done(request, tr("This message is already in your tasks"), [])
        return _done(request, tr("Task added"), await steps_back(view, old, item))

    async def show(self, request: WebRequest, key: str, name: str) -> bytes:
        task = await self._open(request, key, name)
        typed = self._stored(request, task)
        return await self._page(request, task, typed, typed)

    @retry_on_conflict
    async def save(self, request: WebRequest, key: str, name: str) -> bytes:
        task, form = await self._open(request, key, name), request.form()
        if form.text("delete", ""):
            return await self._delete(request, task)
        opened = read_json(form, "opened", TypedTask)
        typed = TypedTask.read(form, opened)
        chosen, user = form.text("calendar", key), request.login.name
        target = task.view if chosen == key else await self._cloud.calendars.open(user, chosen)
        try:
            target.require(Edit)
            if "base" in form.fields:  # The menu of a task sets single fields, and sends none.
                task.view.require(Edit)
                present = self._stored(request, task)
                typed = merge_task(form, opened, typed, present)
                opened = present
            elif form.text("keeps_time", ""):
                typed = replace(typed, due_time=self._stored(request, task).due_time)
            item = await self._update(task, typed.fields(opened, task.due, self._now(request)))
            if target.key == task.view.key:
                steps = await steps_back(task.view, task.item, item)
            else:
                saved = Task.of(task.view, item)
                steps = await move_with_subtasks(self._alarms, saved, task.item, target)
        except (BadObject, NotAllowed, ObjectChanged, QuotaExceeded) as error:
            if not request.wants_page:
                raise WebError(400, sentence(error)) from None
            return await self._page(request, task, typed, opened, sentence(error))
        return _done(request, tr("Task saved"), steps)

    async def _update(self, task: Task, fields: TaskFields) -> Item:
        try:
            return await self._tasks.update(task, fields)
        except ObjectChanged as error:
            raise Conflict(0, None) from error

    def _stored(self, request: WebRequest, task: Task) -> TypedTask:
        zone = time_zone(request)
        return TypedTask.of(task, self._lists.row(task, zone), zone)

    async def tick(self, request: WebRequest, key: str, name: str) -> bytes:
        task, form = await self._open(request, key, name), request.form()
        is_done, at = bool(form.text("is_done", "")), form.text("at", "")
        is_queued, seen = is_from_outbox(request), form.text("seen", "").split()

        def was_seen(each: Task) -> bool:
            return not is_queued or fingerprint_of(each) in seen

        is_other_date = is_done and at != task.key
        is_rewritten = bool(seen) and not was_seen(task)
        if is_done != task.is_done and (is_other_date or is_rewritten):
            task.view.require(Edit)
            error = ObjectChanged(tr("the task has been changed in the meantime"))
            # An outbox shows only refusals. Other clients may repeat a tick without getting one.
            if is_queued:
                raise error
            return _done(request, sentence(error), [])
        if is_done and form.text("subtasks", ""):
            steps = await tick_with_subtasks(self._tasks, task, at, time_zone(request), was_seen)
        else:
            item = await self._tasks.set_done(task, at, is_done=is_done, zone=time_zone(request))
            steps = await steps_back(task.view, task.item, item)
        return _done(request, tr("Task done") if is_done else tr("Task reopened"), steps)

    async def _delete(self, request: WebRequest, task: Task) -> bytes:
        steps = await delete_with_subtasks(self._alarms, task)
        if not request.wants_page:
            return _done(request, tr("Task deleted"), steps)
        frame = await self._lists.frame(await self._lists.overview(request), [])
        template, undo = "calendars/task_deleted.html", undo_text(steps)
        return self._context.page(request, template, view="", key=task.view.key, undo=undo, **frame)

    async def _open(self, request: WebRequest, key: str, name: str) -> Task:
        view = await self._cloud.calendars.open(request.login.name, key)
        if not view.shows_tasks:
            raise NotAllowed(tr("Guests cannot do this."))
        return await self._tasks.open(view, name)

    def _now(self, request: WebRequest) -> datetime:
        return datetime.fromtimestamp(self._context.environment.now(), time_zone(request))

    async def _page(
        self,
        request: WebRequest,
        task: Task,
        typed: TypedTask,
        opened: TypedTask,
        problem: str = "",
    ) -> bytes:
        lists, zone, view, content = self._lists, time_zone(request), task.view, task.item.content
        row, members = lists.row(task, zone), await self._tasks.members(view)
        subtasks = [lists.row(each, zone) for each in await subtasks_of(task)]
        subtasks.sort(key=lambda each: each.age)  # A tick must not move the next one away.
        parent = await view.find(uid) if (uid := parent_of(content)) else None
        if parent and (parent.is_masked or parent.content.kind != "VTODO"):
            parent = None
        return self._context.page(
            request,
            "calendars/task.html",
            problem,
            **await lists.frame(await lists.overview(request), [row, *subtasks], members),
            view="",
            key=view.key,
            shown_key=view.shown_key,
            name=task.item.name,
            row=row,
            typed=typed,
            opened=opened,
            members=members,
            subtasks=families(subtasks),
            parent=parent and lists.row(Task.of(view, parent), zone),
            link=self._link(link_of(content.main)),
            further_reminders=len(reminder_times(content, zone)[1:]),
            repetition=repetition_text(content.series, content.find(""), zone),
        )

    def _link(self, url: str) -> str:
        """Reduce a URL of this cloud to its path, because the user may be using another host name."""
        path = url.removeprefix(self._context.config.lb_url.rstrip("/"))
        return path if local_path(path) == path else url


def _done(request: WebRequest, message: str, steps: Sequence[Step]) -> bytes:
    url = local_path(request.form().text("next", TASKS_PATH))
    return done(request, message, None, steps, url=url)
