"""The requests that change the board of a task list. `_task_lists` shows it."""

from __future__ import annotations

from typing import Final
from urllib.parse import urlencode

from penncloud.platform.i18n import tr
from penncloud.services.base.rights import Edit
from penncloud.services.calendars.board_columns import MAX_COLUMNS, BoardColumns
from penncloud.services.calendars.boards import move_card
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.view import CalendarView, ObjectChanged
from penncloud.web.calendars._results import ERRORS, TASKS_PATH, done
from penncloud.web.core.application import Application
from penncloud.web.core.context import Pages
from penncloud.web.core.errors import sentence
from penncloud.web.core.forms import uid_of
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone

_COLUMNS: Final = "/calendar/<key>/columns"


class BoardRoutes(Pages):
    def mount(self, app: Application) -> None:
        for path, handler in (
            ("/calendar/<key>/cards/<path:name>", self.move_card),
            (_COLUMNS, self.add_column),
            (_COLUMNS + "/<column>", self.change_column),
        ):
            app.route(path, methods=["POST"], errors=ERRORS, guests=True)(handler)

    async def move_card(self, request: WebRequest, key: str, name: str) -> bytes:
        view, form = await self._open(request, key), request.form()
        steps = await move_card(
            self._cloud.feature(CalendarsFeature).tasks,
            view,
            name,
            form.text("column"),
            after=form.text("after") if "after" in form.fields else None,
            key=form.text("at", ""),
            zone=time_zone(request),
        )
        unchanged = ObjectChanged(tr("the task has been changed in the meantime"))
        message = tr("Task saved") if steps else sentence(unchanged)
        return done(request, message, None, steps, url=_url_of(view))

    async def add_column(self, request: WebRequest, key: str) -> bytes:
        view, form = await self._open(request, key), request.form()
        await self._columns.add(view, form.text("name"), uid_of(form, form.text("name")))
        return done(request, tr("Column added"), None, url=_url_of(view))

    async def change_column(self, request: WebRequest, key: str, column: str) -> bytes:
        view, form = await self._open(request, key), request.form()
        if form.text("delete", ""):
            await self._columns.remove(view, column)
            return done(request, tr("Column deleted"), None, url=_url_of(view))
        name = form.text("name") if "name" in form.fields else None
        position = None
        if "position" in form.fields:
            position = form.integer("position", 0, 0, MAX_COLUMNS)
        await self._columns.update(view, column, name=name, position=position)
        return done(request, tr("Column saved"), None, url=_url_of(view))

    @property
    def _columns(self) -> BoardColumns:
        return BoardColumns(self._cloud.calendars.collections)

    async def _open(self, request: WebRequest, key: str) -> CalendarView[Edit]:
        return (await self._cloud.calendars.open(request.login.name, key)).require(Edit)


def _url_of(view: CalendarView[Edit]) -> str:
    return f"{TASKS_PATH}?{urlencode({'list': view.shown_key, 'board': 1})}"
