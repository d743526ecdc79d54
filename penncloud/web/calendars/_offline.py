"""The agenda and the open tasks, for reading offline."""

from __future__ import annotations

from datetime import date, datetime, timedelta
from typing import Final

from penncloud.web.calendars._listing import EventLists, version_of
from penncloud.web.calendars._results import TASKS_PATH
from penncloud.web.calendars._task_lists import TaskLists
from penncloud.web.calendars._task_rows import ordered
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.offline import OfflineItem
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone

AGENDA_DAYS: Final = 35
MAX_TASKS: Final = 500


class CalendarCopies(Pages):
    def __init__(self, context: WebContext) -> None:
        super().__init__(context)
        self._events = EventLists(context, with_details=True)
        self._tasks = TaskLists(context)

    async def items(self, request: WebRequest) -> list[OfflineItem]:
        version = version_of(await self._cloud.calendars.of(request.login.name))
        return [
            OfflineItem("agenda", (version, self._today(request)), ["/calendar"]),
            OfflineItem("tasks", version, [TASKS_PATH]),
        ]

    async def render(self, request: WebRequest, key: str) -> str:
        html = await (self._task_list(request) if key == "tasks" else self._agenda(request))
        return html.decode()

    async def _agenda(self, request: WebRequest) -> bytes:
        views = await self._cloud.calendars.of(request.login.name)
        first = self._today(request)
        stop = first + timedelta(AGENDA_DAYS)
        listing = await self._events.between(views, first, stop, time_zone(request))
        return await self._context.long_page(
            request, "calendars/offline_agenda.html", listing=listing, last=stop - timedelta(1)
        )

    async def _task_list(self, request: WebRequest) -> bytes:
        overview = await self._tasks.overview(request)
        rows = ordered(row for some in overview.rows.values() for row in some)
        return await self._context.long_page(
            request,
            "calendars/offline_tasks.html",
            rows=rows[:MAX_TASKS],
            titles={each.id: each.title for each in rows},
            is_cut=len(rows) > MAX_TASKS,
        )

    def _today(self, request: WebRequest) -> date:
        return datetime.fromtimestamp(self._context.environment.now(), time_zone(request)).date()
