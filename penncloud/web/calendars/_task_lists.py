"""The page /tasks with its views and its sidebar."""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta, tzinfo
from itertools import groupby
from typing import Any, Final

from attrs import frozen

from penncloud.platform.cache import Cache
from penncloud.platform.i18n import tr, translate, trc
from penncloud.platform.scheduling.long_work import paced
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.rights import Read
from penncloud.services.calendars.board_columns import MAX_COLUMNS, MAX_NAME_CHARS
from penncloud.services.calendars.boards import Card, read_board
from penncloud.services.calendars.tasks import MAX_LISTED_TASKS, Task
from penncloud.services.calendars.view import COMPONENTS, CalendarView, calendar_path
from penncloud.services.collections.collections import CollectionExists, new_uid
from penncloud.services.identity.accounts import is_person_name
from penncloud.services.identity.profiles import Person
from penncloud.web.calendars._listing import color_of, version_of
from penncloud.web.calendars._results import TASKS_PATH
from penncloud.web.calendars._task_rows import (
    Family,
    TaskRow,
    TaskRows,
    display_version,
    families,
    ordered,
    row_of,
)
from penncloud.web.core.application import see_other
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.forms import uid_of
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone

_VIEWS: Final = {"today": tr("Today"), "all": tr("All tasks"), "assigned": tr("Assigned to me")}
_KEPT_BYTES: Final = 16 * 1024 * 1024
_SUBTASKS_ON_CARD: Final = 5


@frozen
class Overview:
    """A user's calendars that can hold tasks, and the open tasks by calendar key."""

    user: str
    now: datetime
    version: str
    calendars: Sequence[CalendarView[Read]]
    rows: Mapping[str, Sequence[TaskRow]]

    @property
    def targets(self) -> list[CalendarView[Read]]:
        return [each for each in self.calendars if each.can_write]

    def is_in(self, view: str, row: TaskRow) -> bool:
        if view == "today":
            return row.day <= self.now.date() and row.concerns(self.user)
        return view != "assigned" or self.user in row.assignees

    def count(self, view: str) -> int:
        return sum(self.is_in(view, row) for rows in self.rows.values() for row in rows)

    def heading(self, family: Family) -> str:
        first = ordered(row for _, row in family)[0]
        if first.is_done:
            return trc("task", "Done")
        if first.due is None:
            return tr("No due date")
        if first.due_s < self.now.timestamp():
            return tr("Overdue")
        is_today = first.day == self.now.date()
        return tr("Today") if is_today else trc("tasks that are due later", "Later")


@frozen
class ShownCard:
    """A card of a board. `name` is its task's object name."""

    name: str
    row: TaskRow
    subtasks: Sequence[TaskRow]


class TaskLists(Pages):
    """Serves the task lists, and caches the tasks of each calendar until the calendar changes."""

    def __init__(self, context: WebContext) -> None:
        super().__init__(context)
        self._kept: Cache[Hashable, tuple[str, TaskRows]] = Cache("task_lists", _KEPT_BYTES)

    async def show(self, request: WebRequest) -> bytes:
        query, zone, overview = request.query, time_zone(request), await self.overview(request)
        key, view, are_done = query.text("list", ""), query.text("view", ""), query.text("done", "")
        view = "" if key else view if view in _VIEWS else "all"
        shown = [each for each in overview.calendars if key in ("", each.key, each.shown_key)]
        if key and not shown:
            raise WebError(404, tr("This list does not exist, or you cannot see it."))
        if key and query.text("board", ""):
            return await self._show_board(request, overview, shown[0])
        reads = (self._rows(each, zone, are_done=bool(are_done)) for each in shown)
        lists = await gather_limited(8, reads)
        rows = ordered(row for some in lists for row in some if overview.is_in(view, row))
        listed = rows[:MAX_LISTED_TASKS]
        return await self._context.long_page(
            request,
            "calendars/task_list.html",
            **await self.frame(overview, listed),
            view=view,
            key=key,
            heading=shown[0].list_title if key else _VIEWS[view],
            are_done=bool(are_done),
            board=None,
            groups=[(x, list(some)) for x, some in groupby(families(listed), overview.heading)],
            parents={row.id: row.title for some in overview.rows.values() for row in some},
            limit=MAX_LISTED_TASKS if max(map(len, [rows, *lists])) > MAX_LISTED_TASKS else 0,
            targets=[x for x in shown if x.can_write and (x.is_of_group or view != "assigned")],
            tomorrow=overview.now.date() + timedelta(1),
        )

    async def _show_board(
        self, request: WebRequest, overview: Overview, view: CalendarView[Read]
    ) -> bytes:
        board, zone = await read_board(view), time_zone(request)
        cards = {
            column: [self._card(each, zone) async for each in paced(view.environment, some)]
            for column, some in board.cards.items()
        }
        rows = [row for some in cards.values() for x in some for row in (x.row, *x.subtasks)]
        return await self._context.long_page(
            request,
            "calendars/task_list.html",
            **await self.frame(overview, rows),
            view="",
            key=view.shown_key,
            list_path=calendar_path(view),
            heading=view.list_title,
            are_done=False,
            board=board,
            cards_by_column=cards,
            shown_subtasks=_SUBTASKS_ON_CARD,
            max_columns=MAX_COLUMNS,
            max_name_chars=MAX_NAME_CHARS,
            limit=MAX_LISTED_TASKS,
            targets=[view] if view.can_write else [],
            tomorrow=overview.now.date() + timedelta(1),
        )

    def _card(self, card: Card, zone: tzinfo) -> ShownCard:
        subtasks = [self.row(each, zone) for each in card.subtasks]
        subtasks.sort(key=lambda each: (each.is_done, each.age))
        return ShownCard(card.task.item.name, self.row(card.task, zone), subtasks)

    async def create(self, request: WebRequest) -> bytes:
        """Create a calendar that takes only tasks."""
        form, user = request.form(), request.login.name
        title = form.text("title") or translate(tr("Tasks"))
        name = uid_of(form, title) or new_uid(self._context.environment)
        with suppress(CollectionExists):  # The form was sent twice.
            properties = {COMPONENTS: "VTODO"}
            await self._cloud.calendars.create(user, title, name=name, properties=properties)
        return see_other(request, f"{TASKS_PATH}?list={name}")

    async def overview(self, request: WebRequest) -> Overview:
        user, zone = request.login.name, time_zone(request)
        seen = await self._cloud.calendars.of(user)
        views = [each.require(Read) for each in seen if each.can_read and "VTODO" in each.kinds]
        views = [each for each in views if each.shows_tasks]
        if request.login.is_guest and not views:
            raise WebError(403, tr("Guests cannot do this."))
        lists = await gather_limited(8, (self._rows(each, zone, are_done=False) for each in views))
        now = datetime.fromtimestamp(self._context.environment.now(), zone)
        rows = {view.key: some for view, some in zip(views, lists, strict=True)}
        return Overview(user, now, version_of(seen), views, rows)

    async def frame(
        self, overview: Overview, rows: Sequence[TaskRow], names: Sequence[str] = ()
    ) -> dict[str, Any]:
        """Return the template values that all task pages share, for `task_frame.html`.

        `people` has the profiles of `names`, and of the assignees of `rows`.
        """
        wanted = sorted({*names, *(name for row in rows for name in row.assignees[:1])})
        people = await self._cloud.people.get_many(list(filter(is_person_name, wanted)))
        return {
            "path": TASKS_PATH,
            "overview": overview,
            "people": {name: people.get(name, Person(name)) for name in wanted},
            "nonce": self._context.environment.entropy(16).hex(),
        }

    def row(self, task: Task, zone: tzinfo) -> TaskRow:
        return row_of(task, zone, color_of(task.view), self._context.cloud)

    async def _rows(
        self, view: CalendarView[Read], zone: tzinfo, *, are_done: bool
    ) -> Sequence[TaskRow]:
        key, version = (view.user, view.key, zone, are_done), display_version(view, self._cloud)
        token, rows = self._kept.get(key, version) or (None, TaskRows())
        if token != view.token:
            token, items = view.token, await view.tasks(MAX_LISTED_TASKS + 1, are_done=are_done)
            rows = await rows.replaced_by(items, view, zone, color_of(view), self._cloud)
            self._kept.put(key, (token, rows), version, size_bytes=rows.size_bytes)
        return rows.all
